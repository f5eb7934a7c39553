/* Encodes the settings of a backup: the key file and the options, each with a u32 length. */
#include "cmd/tallyctl/backup.h"

#include "store/node/snapshot/file.h"

#include <limits.h>
#include <string.h>

int backup_collect(const struct ctl *ctl, struct span told, struct writer *out)
{
	struct reader r = reader_over(told.data, told.size);
	char own_file[PATH_MAX], options[BACKUP_OPTIONS_BYTES];
	struct span key = {0};
	struct error why;

	reader_text(&r, own_file, sizeof(own_file));
	reader_text(&r, options, sizeof(options));
	if (!reader_done(&r)) {
		ctl_message("backup: the node runs an older version: restart it with this one");
		return CTL_REFUSED;
	}
	/* A node on another machine answers only with --secret, which is then the cluster's key. */
	const char *file = ctl->options->secret ? ctl->options->secret : own_file;
	if (file[0] && secret_file_read(file, &key, &why) != 0) {
		ctl_message("backup: %s", why.text);
		return CTL_REFUSED;
	}
	writer_bytes(out, key.data, key.size);
	writer_string(out, options);
	secret_file_free(key);
	return CTL_DONE;
}

int backup_read(const char *path, struct backup_settings *out)
{
	struct snapshot_file *file;
	struct error why;

	if (snapshot_file_open(path, &file, &why) != 0) {
		ctl_message("%s", why.text);
		return CTL_REFUSED;
	}
	const struct span settings = snapshot_file_settings(file);
	struct reader r = reader_over(settings.data, settings.size);
	const struct span key = reader_bytes(&r, SECRET_FILE_MAX + 1);
	reader_text(&r, out->options, sizeof(out->options));
	/* The options go into a file that a shell may read. */
	const bool valid = settings.size == 0 || (reader_done(&r) && !strpbrk(out->options, "'\n"));
	if (!valid)
		ctl_message("%s: its key and options are malformed", path);
	else if (key.size > 0)
		writer_raw(&out->key, key.data, key.size);
	snapshot_file_close(file);
	return valid ? CTL_DONE : CTL_REFUSED;
}
