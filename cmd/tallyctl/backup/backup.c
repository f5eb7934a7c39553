/* Encodes the settings of a backup: the key file and the options, each with a u32 length. */
#include "cmd/tallyctl/backup/backup.h"

#include "store/machine/bolt/read.h"
#include "store/node/snapshot/backup_file.h"
#include "store/wire/rpc/address.h"

#include <limits.h>
#include <string.h>
#include <unistd.h>

/* The file whose settings backup_read has read. It stays open for the restore, because a pipe can
 * be read only once. */
static struct backup_file *already_open;

int backup_collect(const struct ctl *ctl, const struct client_call *begun, struct writer *out)
{
	const struct span settings = begun->response.backup_settings;
	struct reader r = reader_over(settings.data, settings.size);
	struct client_stats node;
	char own_file[PATH_MAX], options[BACKUP_OPTIONS_BYTES];
	struct span key = {0};
	struct error why;

	reader_text(&r, own_file, sizeof(own_file));
	reader_text(&r, options, sizeof(options));
	if (!reader_done(&r))
		return ctl_refuse("backup: the node's answer is malformed: check its version");
	/* A remote node has answered, which proves that --secret is the cluster's key. A local node
	 * does not check --secret, so read the key file that it names. */
	client_stats(ctl->client, (unsigned)begun->endpoint, &node);
	const char *file = ctl->options->secret && !address_is_local(node.name)
				   ? ctl->options->secret
				   : own_file;
	if (file[0] && secret_file_read(file, &key, &why) != 0)
		return ctl_refuse("backup: %s", why.text);
	writer_bytes(out, key.data, key.size);
	writer_string(out, options);
	secret_file_free(key);
	return CTL_DONE;
}

bool backup_is_of_etcd(const char *path)
{
	return !backup_path_is_stream(path) && bolt_detect(path);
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

int backup_read(const char *path, struct backup_settings *out)
{
	struct backup_file *file;

	if (backup_is_of_etcd(path))
		return CTL_DONE;
	const int status = backup_open(path, &file);
	if (status != CTL_DONE)
		return status;
	const struct span settings = backup_file_settings(file);
	struct reader r = reader_over(settings.data, settings.size);
	const struct span key = reader_bytes(&r, SECRET_FILE_MAX + 1);
	reader_text(&r, out->options, sizeof(out->options));
	/* Reject quotes and newlines, because the options go into a file that a shell may read. */
	const bool valid = settings.size == 0 || (reader_done(&r) && !strpbrk(out->options, "'\n"));
	if (!valid)
		ctl_message("%s: its key and options are malformed", backup_name(path));
	else if (key.size > 0)
		writer_raw(&out->secret, key.data, key.size);
	already_open = file;
	return valid ? CTL_DONE : CTL_REFUSED;
}
