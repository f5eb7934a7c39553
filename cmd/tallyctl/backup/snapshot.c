/* tallyctl snapshot and backup: download the store of a running node page by page into a file, and
 * check or restore such a file offline. A backup also has the mount options. */
#include "base/clock.h"
#include "base/error.h"
#include "cmd/tallyctl/backup/backup.h"
#include "cmd/tallyctl/backup/nightly.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/ext.h"
#include "cmd/tallyctl/locate/outside.h"
#include "cmd/tallyctl/progress.h"
#include "store/recovery/restore.h"
#include "store/snapshot/backup_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PAGE_ATTEMPTS 5
/* How long a download waits for a node that is erasing history, and how often it asks. */
#define ERASURE_WAIT_NS (60 * NS_PER_S)
#define ERASURE_POLL_MS 200
#define STORE_SECRETS "all files and the hashes of passwords"

static struct etcd_restore_options given;

struct snapshot_summary {
	uint64_t revision;
	uint64_t keys;
	uint64_t size;
	uint64_t hash; /* The hash of all applied changes, as `tallyctl status --hash` prints it. */
	bool saved;    /* True if this command has written the file. */
};

static struct snapshot_summary summarize(struct backup_file *file, struct dump_count *count)
{
	return (struct snapshot_summary){.revision = backup_file_manifest(file)->revision,
					 .keys = dump_count_keys(count),
					 .size = backup_file_progress(file)->bytes,
					 .hash = backup_file_manifest(file)->hash};
}

static void print_snapshot_summary(const struct ctl *ctl, const struct snapshot_summary *d)
{
	progress_finish();
	if (ctl->options->json)
		ctl_json_result(d->saved, "{s:o, s:o, s:o, s:o, s:s}", "revision",
				ctl_json_u64(d->revision), "keys", ctl_json_u64(d->keys), "size",
				ctl_json_u64(d->size), "hash", ctl_json_hex(d->hash), "checksum",
				"ok");
	else
		printf("revision: %" PRIu64 "\nkeys: %" PRIu64 "\nsize: %" PRIu64
		       "\nhash: %016" PRIx64 "\nchecksum: ok\n",
		       d->revision, d->keys, d->size, d->hash);
}

enum download_kind {
	DOWNLOAD_SNAPSHOT,
	DOWNLOAD_BACKUP /* The file also gets the mount options. */
};

/* A snapshot download in progress. All pages must come from the node that took the snapshot. */
struct download {
	struct ctl *ctl;
	enum download_kind kind;
	struct client_call call;
	struct rpc_request request;
	struct backup_file *file;
	struct dump_count *count;
	struct snapshot_summary got;
	uint8_t from[DUMP_POSITION_BYTES_MAX];
	struct error why;
};

static int download_failed(struct download *f)
{
	return ctl_refuse("%s: %s", f->kind == DOWNLOAD_BACKUP ? "backup" : "snapshot save",
			  f->why.text);
}

/* Sends the current request, and repeats it while the node is erasing history that the snapshot
 * must not contain. Returns true if the node has answered. */
static bool download_ask(struct download *f)
{
	const int64_t until_ns = clock_mono_ns() + ERASURE_WAIT_NS;
	for (;;) {
		client_call_done(&f->call);
		if (ctl_call_quietly(f->ctl, &f->call, &f->request) != 0)
			return false;
		if (f->call.response.error != -EINPROGRESS || clock_mono_ns() >= until_ns)
			return true;
		progress_line("waiting for the node to erase history");
		ctl_pause(ERASURE_POLL_MS);
		progress_line("");
	}
}

/* Sends the current request. A page request is retried after a timeout or -EBUSY, since the node
 * can resend its last page. The first request, which has no snapshot_id yet, is not retried. */
static int download_call(struct download *f)
{
	for (int attempt = 1;; attempt++) {
		const bool answered = download_ask(f);
		if (answered && f->call.response.error == 0)
			return CTL_DONE;
		if (attempt == PAGE_ATTEMPTS || f->request.snapshot_id == 0 ||
		    (answered && f->call.response.error != -EBUSY))
			return ctl_report_failure(f->ctl, &f->call);
	}
}

/* Asks a node to take a snapshot, creates the file, and prepares the request for the first page. */
static int download_begin(struct download *f, const char *path)
{
	f->request = (struct rpc_request){.type = REQUEST_SNAPSHOT,
					  .flags = f->ctl->options->serial ? REQUEST_SERIAL : 0};
	int status = download_call(f);
	if (f->call.response.error == -ETIMEDOUT && !f->ctl->options->serial)
		ctl_message("add --consistency serial to save this node's possibly stale data");
	if (status)
		return status;
	const struct response *r = &f->call.response;
	struct writer settings = {0};
	if (f->kind == DOWNLOAD_BACKUP)
		status = backup_collect(&f->call, &settings);
	if (!status &&
	    backup_file_create(path, r->text, span_of_writer(&settings), &f->file, &f->why))
		status = download_failed(f);
	writer_free(&settings);
	if (status)
		return status;
	/* The snapshot goes to a duplicate of stdout, so send the summary to stderr. */
	if (backup_path_is_stream(path) && dup2(STDERR_FILENO, STDOUT_FILENO) < 0) {
		error_set(&f->why, "standard error: %s", strerror(errno));
		return download_failed(f);
	}
	f->request.flags = 0;
	f->request.snapshot_id = r->snapshot_id;
	f->request.from = (struct span){f->from, 0};
	f->call.no_failover = true; /* Only this node has the snapshot. */
	return CTL_DONE;
}

/* Appends the received page to the file, and prepares the request for the next page. */
static int download_store_page(struct download *f, bool *more)
{
	const struct response *r = &f->call.response;
	if (r->text.size > 0 && backup_file_add(f->file, r->text, &f->why))
		return download_failed(f);
	if (backup_file_progress(f->file)->sum != r->checksum || r->next.size > sizeof(f->from)) {
		error_set(&f->why, "the received data is damaged");
		return download_failed(f);
	}
	dump_count_add(f->count, r->text);
	progress_show("saving", backup_file_progress(f->file)->bytes,
		      backup_file_manifest(f->file)->bytes);
	span_copy(f->from, r->next);
	f->request.from.size = r->next.size;
	f->request.page_number++;
	*more = r->flags & PROTOCOL_MORE;
	return CTL_DONE;
}

static int download_pages(struct download *f)
{
	bool more = true;
	while (more) {
		int status = download_call(f);
		if (status == CTL_DONE)
			status = download_store_page(f, &more);
		if (status)
			return status;
	}
	return CTL_DONE;
}

/* If stdout is a regular file, removes access for group and others. The shell creates the file of
 * `backup - >FILE` with its umask, which usually lets all users read the files. */
static int make_output_private(void)
{
	struct stat st;

	if (fstat(STDOUT_FILENO, &st) < 0 || !S_ISREG(st.st_mode) || !(st.st_mode & 077) ||
	    fchmod(STDOUT_FILENO, st.st_mode & 0700) == 0)
		return CTL_DONE;
	return ctl_refuse("standard output is a file that other users can access, and chmod "
			  "failed: %s; use umask 077",
			  strerror(errno));
}

/* Refuses a terminal, or a file in a tallyfs mount. */
static int check_destination(const struct ctl *ctl, const char *path)
{
	if (!backup_path_is_stream(path))
		return outside_require(ctl->options, path, STORE_SECRETS);
	if (!isatty(STDOUT_FILENO))
		return outside_require_output(STORE_SECRETS) == CTL_DONE ? make_output_private()
									 : CTL_REFUSED;
	return ctl_misuse(
		"standard output is a terminal: pipe it into a command, or give a file name");
}

static int snapshot_save_command(struct ctl *ctl, const char *path, enum download_kind kind)
{
	int status = check_destination(ctl, path);
	if (status != CTL_DONE)
		return status;
	struct download f = {.ctl = ctl,
			     .kind = kind,
			     .call = {.endpoint = CLIENT_ANY},
			     .count = dump_count_new()};
	status = download_begin(&f, path);
	if (status == CTL_DONE)
		status = download_pages(&f);
	if (status == CTL_DONE) {
		f.got = summarize(f.file, f.count);
		f.got.saved = true;
		if (backup_file_finish(f.file, &f.why))
			status = download_failed(&f);
		f.file = NULL; /* backup_file_finish has released it. */
	}
	/* Release it only after success, because the node then records a backup. */
	f.request.releases = true;
	client_call_done(&f.call);
	if (status == CTL_DONE)
		client_call(ctl->client, &f.call, &f.request);
	backup_file_abandon(f.file);
	client_call_done(&f.call);
	dump_count_free(f.count);
	if (status == CTL_DONE)
		print_snapshot_summary(ctl, &f.got);
	return status;
}

static int snapshot_status_command(struct ctl *ctl, const char *path)
{
	struct error why;
	struct backup_file *file;
	struct span chunk;
	if (backup_is_of_etcd(path))
		return etcd_snapshot_status(ctl, path);
	int rc = backup_open(path, &file);
	if (rc != CTL_DONE)
		return rc;
	struct dump_count *count = dump_count_new();
	while ((rc = backup_file_next(file, &chunk, &why)) == 1)
		dump_count_add(count, chunk);
	const struct snapshot_summary d = summarize(file, count);
	dump_count_free(count);
	backup_file_close(file);
	if (rc < 0)
		return ctl_refuse("%s", why.text);
	print_snapshot_summary(ctl, &d);
	return CTL_DONE;
}

static int snapshot_restore_command(struct ctl *ctl, const char *path, const char *data)
{
	const bool for_etcd = given.etcd_root || given.quota;
	struct restored got;
	if (for_etcd && backup_path_is_stream(path))
		return ctl_misuse(
			"a snapshot of etcd can't be read from standard input: give its file name");
	if (outside_refuse_dash(data))
		return CTL_USAGE;
	if (outside_require(ctl->options, data, STORE_SECRETS))
		return CTL_REFUSED;
	if (for_etcd || backup_is_of_etcd(path))
		return etcd_snapshot_restore(ctl, path, data, &given);
	int status = ctl_restore(path, data, &got);
	if (status == CTL_DONE)
		ctl_print_restored(ctl, &got);
	return status;
}

static int ctl_backup(struct ctl *ctl)
{
	return snapshot_save_command(ctl, ctl->args[0], DOWNLOAD_BACKUP);
}

static int ctl_snapshot(struct ctl *ctl)
{
	char **a = ctl->args;
	if ((given.etcd_root || given.quota) && strcmp(a[0], "restore") != 0)
		return ctl_misuse("only snapshot restore takes --etcd-root and --quota");
	if (strcmp(a[0], "save") == 0 && ctl->args_count == 2)
		return snapshot_save_command(ctl, a[1], DOWNLOAD_SNAPSHOT);
	if (strcmp(a[0], "status") == 0 && ctl->args_count == 2)
		return snapshot_status_command(ctl, a[1]);
	if (strcmp(a[0], "restore") == 0 && ctl->args_count == 3)
		return snapshot_restore_command(ctl, a[1], a[2]);
	return ctl_usage(ctl->options);
}

static const struct ctl_option backup_options[] = {
	{"consistency", "serial|linearizable",
	 "serial works without a quorum, but may save stale data", FIELD_AS(serial, consistency)},
	{0},
};
const struct ctl_command backup_command = {
	.name = "backup",
	.arguments = "FILE | list",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = backup_options,
	.begin = ctl_backup_begin,
	.run = ctl_backup,
	.heading = "Back up and recover",
	.everyday = true,
	.summary = "save the files and history; to restore, see help restore",
	.help = "Writes the files, their history, and the cluster's options to FILE, or to\n"
		"standard output if FILE is -. FILE must be outside any tallyfs mount.\n"
		"It lacks the cluster's key, but is not encrypted, so keep it secret. To\n"
		"restore it, run \"tallyctl init MOUNTPOINT --from FILE\".\n"
		"list shows the nightly backups on this machine, oldest first. To turn them on,\n"
		"run \"systemctl enable --now tallyfs-backup@shared.timer\".\n",
	.example = "  tallyctl backup /var/backups/shared.snap\n",
};

static const struct ctl_option snapshot_options[] = {
	{"consistency", "serial|linearizable",
	 "serial works without a quorum, but may save stale data", FIELD_AS(serial, consistency)},
	{"etcd-root", "DIR", "the directory for etcd's keys, as in the node's etcd_root=",
	 OWN_AS(given.etcd_root, text_or_empty), .action = "restore"},
	{"quota", "SIZE", "the node's quota=, if etcd's data needs more than 8G", OWN(given.quota),
	 .action = "restore"},
	{0},
};
const struct ctl_command snapshot_command = {
	.name = "snapshot",
	.arguments = "save FILE | restore FILE DATA | status FILE",
	.arguments_min = 2,
	.arguments_max = 3,
	.options = snapshot_options,
	.run = ctl_snapshot,
	.offline = true,
	.online_action = "save",
	.summary = "save, check or restore the data without the options",
	.help = "save     writes all files and their history to FILE.\n"
		"restore  creates the data directory DATA of a new one-node cluster from FILE.\n"
		"status   checks that FILE is intact.\n"
		"restore and status also accept etcd snapshots. For regular backups, use\n"
		"\"tallyctl backup\", which includes the options.\n"
		"Give - as FILE to use standard output or standard input.\n",
	.example = "  tallyctl snapshot save /var/backups/shared.snap\n",
};
