/* Handles SNAPSHOT requests, with which a client downloads a snapshot page by page. */
#include "base/clock.h"
#include "store/datadir.h"
#include "store/endpoint/handler.h"
#include "store/snapshot/export.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

_Static_assert(DUMP_CHUNK_BYTES_MAX <= PROTOCOL_PAGE_BYTES &&
		       DUMP_POSITION_BYTES_MAX <= PROTOCOL_KEY_MAX,
	       "a page is a response");

/* Adds the secret file's path and the shared mount options, for the backup, if they fit. */
static void answer_backup_settings(const struct store_config *config, struct answer *out)
{
	struct writer w = {0};

	writer_string(&w, config->secret_file ? config->secret_file : "");
	writer_string(&w, config->shared_options ? config->shared_options : "");
	if (w.size <= sizeof(out->extra))
		out->head.backup_settings =
			(struct span){memcpy(out->extra, w.data, w.size), w.size};
	writer_free(&w);
}

/* Opens a snapshot, and returns its manifest and the id by which the client requests its pages. */
static void answer_snapshot_begin(struct store *s, struct answer *out)
{
	uint64_t id = 0;
	int rc = export_begin(store_dumps(s), clock_mono_ns(), &id, &out->text);
	if (rc == -EBUSY) {
		answer_refuse(
			out, rc,
			"snapshot: %u snapshots are being fetched from this node: try again later",
			EXPORT_MAX);
		return;
	}
	if (rc == -EINPROGRESS) {
		answer_refuse(out, rc,
			      "snapshot: this node is still erasing the history of a path: "
			      "try again later, or see tallyctl doctor");
		return;
	}
	if (rc) {
		answer_refuse(out, rc, "snapshot: %s", strerror(-rc));
		return;
	}
	answer_backup_settings(store_settings(s), out);
	out->head.snapshot_id = id;
	out->head.flags = PROTOCOL_MORE;
	out->head.revision = mvcc_revision(store_mvcc(s));
}

static void refuse_damaged_store(struct store *s, struct answer *out)
{
	struct store_status status;
	store_note_damage(s);
	store_status(s, &status);
	answer_refuse(out, -EIO,
		      "snapshot: the store of %s is damaged: use another endpoint, and run "
		      "tallyctl doctor on that node",
		      status.name);
}

/* Sends the page at the position in `from`, with its checksum and the position of the next page. */
static void answer_snapshot_page(struct store *s, const struct rpc_request *r, struct answer *out)
{
	struct dump_position at = {0};
	struct writer next = {0};
	uint32_t sum = 0;
	struct reader in = reader_over(r->from.data, r->from.size);
	dump_position_decode(&in, &at);
	bool valid = r->from.size == 0 || reader_done(&in);
	int rc = valid ? export_page(store_dumps(s), clock_mono_ns(), r->snapshot_id,
				     r->page_number, &at, &out->text, &sum)
		       : -EINVAL;
	if (rc == -EIO) {
		refuse_damaged_store(s, out);
		return;
	}
	if (rc == -ENOSPC) {
		answer_refuse(
			out, rc,
			"snapshot: the node has too little free space to hold the snapshot while "
			"writes continue: free some space there, or use another endpoint");
		return;
	}
	if (rc < 0) {
		answer_refuse(out, rc, "snapshot: %s",
			      rc == -ENOENT ? "it has expired on the node (after a minute idle, or "
					      "an hour in total)"
					    : strerror(-rc));
		return;
	}
	dump_position_encode(&at, &next);
	memcpy(out->extra, next.data, next.size);
	out->head.next = (struct span){out->extra, next.size};
	writer_free(&next);
	out->head.checksum = sum;
	out->head.flags = rc ? PROTOCOL_MORE : 0; /* rc is 1 if more pages follow. */
}

/* A client releases a snapshot once it has all of it. A file's mtime then records this backup. */
static void answer_snapshot_release(struct store *s, uint64_t id)
{
	char stamp[DATADIR_PATH_BYTES];

	export_end(store_dumps(s), id);
	datadir_path(store_settings(s)->data, DATADIR_LAST_BACKUP, stamp);
	if (mknod(stamp, S_IFREG | 0600, 0) != 0)
		utimensat(AT_FDCWD, stamp, NULL, AT_SYMLINK_NOFOLLOW);
}

void handler_snapshot(struct store *s, const struct rpc_request *r, struct answer *out)
{
	if (r->snapshot_id == 0)
		answer_snapshot_begin(s, out);
	else if (r->releases)
		answer_snapshot_release(s, r->snapshot_id);
	else
		answer_snapshot_page(s, r, out);
}
