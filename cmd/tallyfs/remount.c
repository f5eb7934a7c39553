/* Implements `mount -o remount`, which may change only the flags of the kernel, such as ro. */
#include "cmd/tallyfs/remount.h"

#include "base/log.h"
#include "base/path_trust.h"
#include "cmd/lib/pidfile.h"
#include "fs/fs.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define ARGUMENTS_MAX 64
#define COMMAND_LINE_MAX (64u << 10)

/* Reads the options of the daemon that uses DATA from /proc. Returns false if no daemon is found,
 * for example if `data` is only the fsname= of the mount. */
static bool read_running_options(const char *data, struct options *out)
{
	static char line[COMMAND_LINE_MAX];
	char path[64];
	char *argv[ARGUMENTS_MAX + 1] = {NULL};
	int argc = 0, pid = pidfile_read_pid(data);

	snprintf(path, sizeof(path), "/proc/%d/cmdline", pid);
	FILE *f = pid > 0 ? fopen(path, "re") : NULL;
	size_t size = f ? fread(line, 1, sizeof(line) - 1, f) : 0;
	if (f)
		fclose(f);
	for (char *at = line; at < line + size && argc < ARGUMENTS_MAX; at += strlen(at) + 1)
		argv[argc++] = at;
	return argc > 0 && options_read(argc, argv, out, NULL) == 0;
}

int remount(const struct options *o, int argc, char **argv, struct error *why)
{
	static struct options running;
	struct options wanted = *o;
	char words[OPTIONS_WORDS_MAX];

	/* The remount copies allow_suid from the process that DATA/lock names. So that process is
	 * ignored if another user can change DATA. */
	int untrusted = path_trust_content(o->data, why);
	if (!untrusted && read_running_options(o->data, &running)) {
		int error = options_check_remount(argc, argv, &running, why);
		if (error)
			return error;
		/* Keep the daemon's allow_suid and allow_dev. Without an fstab line, mount(8)
		 * passes only the options that the kernel knows, and so omits these two. */
		wanted.allow_suid = running.allow_suid;
		wanted.allow_dev = running.allow_dev;
		wanted.read_only |= running.store.upstreams_count > 0; /* A mirror. */
	}
	if (untrusted == -EPERM)
		log_warn("%s. Until then, a remount ignores changed options of tallyfs, and keeps "
			 "allow_suid and allow_dev only if you give them again",
			 why->text);
	log_setup(o->name, LOG_LEVEL_WARN, LOG_TO_SYSLOG);
	options_warn(&wanted);
	options_mount_words(&wanted, words);
	return mountpoint_remount(o->mountpoint, wanted.read_only, words, why);
}
