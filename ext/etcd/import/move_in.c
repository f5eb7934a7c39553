/* move_in.c: opens a new store, and fills it with the leases, history and users of etcd. */
#include "ext/etcd/import/move_in.h"

#include "ext/etcd/keys/origin.h"
#include "ext/etcd/keys/space.h"
#include "store/mvcc/dump.h"
#include "store/health/disk_space.h"
#include "ext/etcd/import/replay.h"
#include "store/retention/retention.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/statvfs.h>

struct moving {
	struct etcd_db db;
	struct mvcc *m;
	struct apply *apply;
	struct leases *leases;
};

static int move_in_failed(const struct moving *mv, int error)
{
	return error_fail(mv->db.why, error, "cannot store %s: %s", mv->db.request->file,
			  strerror(-error));
}

/* Imports one of etcd's leases. That fails only if there are too many, or the TTL is too long. */
static int move_in_lease(void *ctx, const struct command_lease *found)
{
	struct moving *mv = ctx;
	const struct etcd_db *s = &mv->db;
	struct command_lease lease = *found;
	lease.scope = kv_lease_scope(s->request->root);
	int error = apply_import_lease(mv->apply, &lease);
	if (error == -ENOSPC)
		return error_fail(s->why, error,
				  "%s has %" PRIu64
				  " leases, and at most 61440 fit: revoke some in "
				  "etcd, and save again",
				  s->request->file, s->summary.leases);
	if (error)
		return error_fail(s->why, error,
				  "%s: the lease %016" PRIx64 " has a TTL of over 365 days: revoke "
				  "it in etcd, and save again",
				  s->request->file, lease.id);
	return 0;
}

/* Stores etcd's users and roles (if it ever had any), the directory of its keys (root), the format
 * and the compact revision, without creating a revision. Authentication gets a new secret. */
static int move_in_settings(struct moving *mv)
{
	struct auth_state *auth = &mv->db.auth;
	const uint64_t compact_revision = mv->db.summary.compact_revision;
	char name[AUTH_META_NAME_BYTES];
	struct writer bytes = {0};
	if (auth->enabled)
		secret_random(auth->secret, sizeof(auth->secret));
	int error = auth_state_encode(auth, &bytes);
	mvcc_begin(mv->m, mvcc_applied(mv->m) + 1, APPLY_IMPORT_TERM);
	mvcc_raise_format(mv->m, MVCC_FORMAT_7);
	if (!error &&
	    (auth->enabled || auth->revision > 1 || auth->users_count || auth->roles_count))
		mvcc_put_meta(mv->m, auth_meta_name(auth->root, name), span_of_writer(&bytes));
	kv_origin_set(mv->m, mv->db.request->root);
	if (compact_revision > 0)
		mvcc_compact(mv->m, compact_revision);
	mvcc_end(mv->m, mvcc_last_time(mv->m));
	writer_wipe(&bytes);
	if (error)
		return error_fail(mv->db.why, error,
				  "%s: its users and roles take over %uK: delete some in etcd",
				  mv->db.request->file, AUTH_STATE_BYTES_MAX >> 10);
	return 0;
}

/* Refuses a disk so full that the node would delete history, if there is any, at its start. */
static int move_in_check_disk(struct moving *mv, const char *dir, const struct mvcc_stats *stats)
{
	const struct etcd_db *s = &mv->db;
	struct statvfs disk;
	if (statvfs(dir, &disk) < 0)
		return move_in_failed(mv, -errno);
	const struct disk_measurement measured = {.size = disk.f_blocks * disk.f_frsize,
						  .free = disk.f_bavail * disk.f_frsize,
						  .reusable = stats->db_bytes - stats->used_bytes,
						  .deleting = stats->delete_bytes};
	const struct store_usage usage = {stats->used_bytes, stats->live_bytes};
	const uint64_t limit = disk_history_limit(disk_space_of(&measured), usage);
	if (measured.size == 0 || s->summary.revision == s->summary.compact_revision ||
	    stats->used_bytes <= retention_tight_bytes(limit))
		return 0;
	return error_fail(
		s->why, -ENOSPC,
		"%s leaves too little of the disk free, so the node would delete history: "
		"use a larger disk, or compact etcd first",
		s->request->file);
}

/* Imports leases, history and users, and then checks that they fit the quota and the disk. */
static int move_in_fill(struct moving *mv, const char *dir, struct restored *out)
{
	struct etcd_db *s = &mv->db;
	struct mvcc_stats stats;
	int error;
	if ((error = apply_open(mv->m, &mv->apply)) ||
	    (error = apply_share_leases(mv->apply, mv->leases)))
		return move_in_failed(mv, error);
	if ((error = etcd_db_each_lease(s, move_in_lease, mv)) ||
	    (error = replay_rows(s, mv->m, mv->apply, mv->leases)) ||
	    (error = move_in_settings(mv)))
		return error;
	if ((error = mvcc_flush(mv->m)))
		return move_in_failed(mv, error);
	mvcc_stats(mv->m, &stats);
	out->revision = mvcc_revision(mv->m);
	out->keys = stats.keys;
	if ((error = replay_check_store(s, mv->m, s->row_bytes)) ||
	    (error = move_in_check_disk(mv, dir, &stats)))
		return error;
	return etcd_db_progress(s, "restoring", s->row_bytes, s->row_bytes);
}

/* The callback of store_create: builds the store in `dir`, and marks it as complete. */
static int move_in_store(void *ctx, const char *dir, struct restored *out, struct error *why)
{
	/* Below the compact revision, the history has gaps like that of a mirror. */
	const struct mvcc_config config = {
		.dir = dir, .cluster_id = out->cluster_id, .sparse = true};
	struct moving mv = {0};
	int error = etcd_db_open(&mv.db, ctx, why);
	if (!error)
		error = mvcc_open(&config, &mv.m, why);
	if (!error) {
		mvcc_stop_waiting(mv.m); /* A full disk must fail the import. */
		mv.leases = leases_new();
		error = move_in_fill(&mv, dir, out);
		apply_close(mv.apply);
		leases_free(mv.leases);
		mvcc_close(mv.m);
	}
	if (!error && (error = mvcc_mark_loaded(dir)))
		move_in_failed(&mv, error);
	etcd_db_close(&mv.db);
	return error;
}

int move_in(const struct move_in *request, const char *data, struct restored *out,
	    struct error *why)
{
	return store_create(data, move_in_store, (void *)request, out, why);
}

int move_in_inspect(const struct move_in *request, struct move_in_summary *out, struct error *why)
{
	struct etcd_db s;
	int error = etcd_db_open(&s, request, why);
	if (!error)
		*out = s.summary;
	etcd_db_close(&s);
	return error;
}
