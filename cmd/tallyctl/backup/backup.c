/* Encodes the settings of a backup: a key file and the options, each with a u32 length. The key
 * file is empty, except in backups of 0.9.0 and earlier, and is never used. */
#include "cmd/tallyctl/backup/backup.h"

#include "cmd/tallyctl/ext.h"
#include "cmd/tallyctl/service/node_config.h"
#include "store/snapshot/backup_file.h"

#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The file whose settings backup_read has read. It stays open for the restore, because a pipe can
 * be read only once. */
static struct backup_file *already_open;

int backup_collect(const struct client_call *begun, struct writer *out)
{
	const struct span settings = begun->response.backup_settings;
	struct reader r = reader_over(settings.data, settings.size);
	char key_file[PATH_MAX], options[BACKUP_OPTIONS_BYTES];

	reader_text(&r, key_file, sizeof(key_file));
	reader_text(&r, options, sizeof(options));
	if (!reader_done(&r))
		return ctl_refuse("backup: the node's answer is malformed: check its version");
	writer_string(out, "");
	writer_string(out, options);
	return CTL_DONE;
}

bool backup_is_of_etcd(const char *path)
{
	return !backup_path_is_stream(path) && etcd_snapshot_detect(path);
}

const char *backup_name(const char *path)
{
	return backup_path_is_stream(path) ? "the backup on standard input" : path;
}

int backup_open(const char *path, struct backup_file **out)
{
	struct error why;

	*out = already_open;
	already_open = NULL;
	if (*out)
		return CTL_DONE;
	if (backup_path_is_stream(path) && isatty(STDIN_FILENO))
		return ctl_misuse(
			"standard input is a terminal: pipe the backup in, or give its file name");
	if (backup_file_open(path, out, &why) == 0)
		return CTL_DONE;
	return ctl_refuse("%s", why.text);
}

int backup_read(const char *path, char options[BACKUP_OPTIONS_BYTES])
{
	struct backup_file *file;

	if (backup_is_of_etcd(path))
		return CTL_DONE;
	const int status = backup_open(path, &file);
	if (status != CTL_DONE)
		return status;
	const struct span settings = backup_file_settings(file);
	struct reader r = reader_over(settings.data, settings.size);
	reader_bytes(&r, SECRET_FILE_MAX + 1);
	reader_text(&r, options, BACKUP_OPTIONS_BYTES);
	/* Reject quotes and newlines, because the options go into a file that a shell may read. */
	const bool valid = settings.size == 0 || (reader_done(&r) && !strpbrk(options, "'\n"));
	if (!valid)
		ctl_message("%s: its options are malformed", backup_name(path));
	already_open = file;
	return valid ? CTL_DONE : CTL_REFUSED;
}

int backup_begin_on_data(struct ctl *ctl)
{
	if (access_is_denied(ctl->args[0]))
		return ctl_refuse("%s needs root, or the user who owns %s", ctl->options->args[0],
				  ctl->args[0]);
	umask(077); /* These commands write DATA/node, which must be closed to other users. */
	return CTL_CONTINUE;
}
