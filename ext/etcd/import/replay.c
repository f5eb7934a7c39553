/* replay.c: imports the history in an etcd snapshot. Each row is one change of a key. The rows of a
 * revision are gathered, and then applied as one revision with the same number. */
#include "ext/etcd/import/replay.h"

#include "base/clock.h"
#include "ext/etcd/keys/space.h"
#include "store/retention/retention.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

/* Each revision without a row takes a record, so a small file could otherwise ask for any work. */
#define GAPS_MAX (1u << 20)
#define REVISION_BYTES_MAX (512u << 20)
/* Keys with thousands of slashes take far more space as directories than as rows. */
#define GROWTH_FACTOR_MAX 64u
#define GROWTH_FREE_BYTES (256u << 20)
/* The work is counted in records, and in values of this size. */
#define WORK_BYTES 256u
#define CHECK_WORK 1024u
#define RELEASE_WORK 32768u
#define ADVICE "in etcd, run `etcdctl compact --physical REVISION`, and save again"

struct etcd_replay {
	struct etcd_db *s;
	struct mvcc *m;
	struct apply *apply;
	struct leases *leases;
	struct command like;
	/* The revision that is being gathered. `changes` is an array of struct import_change, whose
	 * spans have only their sizes yet. `bytes` has their keys and values. */
	uint64_t number;
	struct writer changes;
	struct writer bytes;
	bool revived;      /* True once replay_revive has run. */
	bool lease_missed; /* True if a row has named a lease that has ended. */
	uint64_t done_bytes;
	uint64_t unchecked;
	uint64_t unreleased;
};

/* Fails if the new store has failed or grows too large, after `done_bytes` of etcd's rows. */
int replay_check_store(const struct etcd_db *s, struct mvcc *m, uint64_t done_bytes)
{
	const uint64_t quota = s->request->quota;
	struct mvcc_stats stats;
	mvcc_stats(m, &stats);
	if (stats.error)
		return error_fail(s->why, stats.error, "cannot store %s: %s", s->request->file,
				  strerror(-stats.error));
	const uint64_t used = MAX(stats.used_bytes, stats.live_bytes);
	if (used > GROWTH_FREE_BYTES + GROWTH_FACTOR_MAX * s->row_bytes)
		return error_fail(s->why, -E2BIG,
				  "%s: its keys need too many directories, because they have too "
				  "many slashes",
				  s->request->file);
	if (quota == 0 || used <= retention_tight_bytes(quota))
		return 0;
	/* Extrapolate the final size. The message suggests twice that as the quota. */
	const double whole = (double)(used + stats.buffered_bytes) * (double)(s->row_bytes + 1) /
			     (double)(done_bytes + 1);
	return error_fail(s->why, -EDQUOT,
			  "%s needs more than 7/8 of the quota, so the node would delete history: "
			  "give %s%.0fG, or compact etcd first",
			  s->request->file, s->request->quota_option, whole * 2 / (1 << 30) + 1);
}

/* Keeps LMDB's pages out of the resident set. */
static void replay_release(struct etcd_replay *r, uint64_t work)
{
	if ((r->unreleased += work) < RELEASE_WORK)
		return;
	r->unreleased = 0;
	mvcc_release_pages(r->m);
}

/* Counts work, and periodically checks the store's size and reports progress. */
static int replay_account(struct etcd_replay *r, uint64_t work)
{
	replay_release(r, work);
	if ((r->unchecked += work) < CHECK_WORK)
		return 0;
	r->unchecked = 0;
	int error = replay_check_store(r->s, r->m, r->done_bytes);
	return error ? error : etcd_db_progress(r->s, "restoring", r->done_bytes, r->s->row_bytes);
}

static int replay_too_large(const struct etcd_replay *r, uint64_t number)
{
	return error_fail(r->s->why, -E2BIG,
			  "%s: revision %" PRIu64 " changes too much at once: " ADVICE,
			  r->s->request->file, number);
}

/* Stores one revision, and turns an error into advice for the user. */
static int replay_apply(struct etcd_replay *r, const struct import_revision *revision)
{
	size_t failed = 0;
	r->like.time_ns = clock_wall_ns();
	const int64_t result = apply_import(r->apply, &r->like, revision, &failed);
	if (result == -ENAMETOOLONG)
		return etcd_db_refuse(r->s, -ENAMETOOLONG, "the key", revision->changes[failed].key,
				      "needs a path of over 4095 bytes: delete it " ADVICE);
	if (result == -E2BIG)
		return replay_too_large(r, revision->number);
	if (result < 0)
		return error_fail(r->s->why, (int)result,
				  "cannot store revision %" PRIu64 " of %s: %s", revision->number,
				  r->s->request->file, strerror((int)-result));
	return replay_account(r, (uint64_t)result);
}

/* Stores an empty revision for each readable one up to `last` that had no row. */
static int replay_fill(struct etcd_replay *r, uint64_t last)
{
	int error = 0;
	for (uint64_t number = MAX(mvcc_revision(r->m) + 1, r->s->summary.compact_revision);
	     number <= last && !error; number++)
		error = replay_apply(r, &(struct import_revision){.number = number});
	return error;
}

/* The address of a key tells the order in which the changes were gathered. */
static int changes_by_order(const void *left, const void *right)
{
	const struct import_change *a = left, *b = right;
	return (a->key.data > b->key.data) - (a->key.data < b->key.data);
}

static int changes_by_key(const void *left, const void *right)
{
	const struct import_change *a = left, *b = right;
	const int order = span_compare(a->key, b->key);
	return order ? order : changes_by_order(a, b);
}

/* Keeps only the last change of each key, and returns the number of changes that remain. */
static size_t changes_keep_last(struct import_change *changes, size_t count)
{
	size_t kept = 0;
	if (count < 2)
		return count;
	qsort(changes, count, sizeof(*changes), changes_by_key);
	for (size_t i = 0; i < count; i++)
		if (i + 1 == count || !span_equal(changes[i].key, changes[i + 1].key))
			changes[kept++] = changes[i];
	qsort(changes, kept, sizeof(*changes), changes_by_order);
	return kept;
}

/* Stores the gathered revision, and empty ones for any gap up to `next`, which is gathered next.
 * The changes get their pointers only now, because the buffer may move while it grows. */
static int replay_advance(struct etcd_replay *r, uint64_t next)
{
	struct import_change *changes = (struct import_change *)r->changes.data;
	const size_t count = r->changes.size / sizeof(*changes);
	const uint8_t *at = r->bytes.data;
	if (next == r->number)
		return 0;
	for (size_t i = 0; i < count; i++) {
		changes[i].key.data = at;
		changes[i].value.data = at += changes[i].key.size;
		at += changes[i].value.size;
	}
	const struct import_revision revision = {r->number, changes,
						 changes_keep_last(changes, count)};
	int error = count > 0 ? replay_apply(r, &revision) : 0;
	if (!error)
		error = replay_account(r, r->bytes.size / WORK_BYTES);
	writer_clear(&r->changes);
	writer_clear(&r->bytes);
	r->number = next;
	return error ? error : replay_fill(r, next - 1);
}

static int replay_gather(struct etcd_replay *r, const struct import_change *change)
{
	if (change->key.size == 0)
		return 0;
	if (r->changes.size + r->bytes.size > REVISION_BYTES_MAX)
		return replay_too_large(r, r->number);
	writer_raw(&r->changes, change, sizeof(*change));
	writer_raw(&r->bytes, change->key.data, change->key.size);
	writer_raw(&r->bytes, change->value.data, change->value.size);
	r->lease_missed |= change->lease != 0 && leases_scope(r->leases, change->lease) == 0;
	return 0;
}

/* Recreates the keys that the compact revision deletes, in the revision before it. A watch from the
 * compact revision must see those deletions, but etcd has dropped the keys' earlier rows. Clients
 * can't see the added puts, because their revision is compacted. */
static int replay_revive(struct etcd_replay *r)
{
	const struct writer *keys = &r->s->deleted_at_compaction;
	const uint64_t before = r->s->summary.compact_revision - 1;
	r->revived = true;
	int error = keys->size > 0 && before > 1 ? replay_advance(r, before) : 0;
	for (struct reader in = reader_over(keys->data, keys->size);
	     !error && before > 1 && reader_left(&in) > 0;)
		error = replay_gather(r, &(struct import_change){.key = reader_bytes(&in, SIZE_MAX),
								 .create_revision = before,
								 .version = 1});
	return error;
}

/* Adds a row to its revision, after storing the previous revision if this row begins a new one.
 * Just before the compact revision, it first recreates the keys which that revision deletes. */
static int replay_row(void *ctx, const struct etcd_db_row *row)
{
	struct etcd_replay *r = ctx;
	int error = 0;
	if (row->revision > r->s->summary.revision)
		return bolt_damaged(r->s->bolt, "it changed while it was read");
	if (!r->revived && row->revision + 1 >= r->s->summary.compact_revision)
		error = replay_revive(r);
	if (!error && row->revision > r->number)
		error = replay_advance(r, row->revision);
	r->done_bytes += row->size;
	return error ? error : replay_gather(r, &row->change);
}

/* Refuses a current key whose lease does not exist. Only old rows may name such a lease. */
static int replay_check_lease(void *ctx, const struct record *record)
{
	struct etcd_replay *r = ctx;
	char key[MVCC_KEY_MAX];
	if (record->lease == 0 || leases_scope(r->leases, record->lease) != 0)
		return replay_account(r, 1 + record->data.size / WORK_BYTES);
	const size_t size = kv_key_below(r->like.key, record->key, key);
	return etcd_db_refuse(r->s, -ENOENT, "the key", (struct span){key, size},
			      "has a lease that does not exist: put or delete it in etcd, and save "
			      "again");
}

struct lease_check {
	struct etcd_replay *replay;
	int error;
};

static int replay_visit_key(void *ctx, const struct record *record)
{
	struct lease_check *c = ctx;
	return (c->error = replay_check_lease(c->replay, record)) != 0;
}

/* Checks that no current key names a missing lease. The empty range covers all keys. */
static int replay_check_leases(struct etcd_replay *r)
{
	const struct span all = {"", 0};
	struct lease_check c = {.replay = r};
	int error = mvcc_range(r->m, all, all, MVCC_NEWEST, 0, replay_visit_key, &c);
	if (error && !c.error)
		return error_fail(r->s->why, error, "cannot read the new store: %s",
				  strerror(-error));
	return c.error;
}

int replay_rows(struct etcd_db *s, struct mvcc *m, struct apply *a, struct leases *leases)
{
	struct etcd_replay r = {.s = s,
				.m = m,
				.apply = a,
				.leases = leases,
				.like = {.type = COMMAND_KV,
					 .key = s->request->root,
					 .uid = geteuid(),
					 .gid = geteuid() == 0 ? 0 : getegid(),
					 .author = {.known = true,
						    .uid = AUTHOR_NOBODY,
						    .user = "etcd",
						    .node = "snapshot"}},
				.number = 1};
	if (s->gaps > GAPS_MAX)
		return error_fail(s->why, -E2BIG,
				  "%s: %" PRIu64 " revisions of its history are missing: " ADVICE,
				  s->request->file, s->gaps);
	int error = etcd_db_each_row(s, replay_row, &r);
	if (!error)
		error = replay_advance(&r, s->summary.revision + 1);
	if (!error && r.lease_missed)
		error = replay_check_leases(&r);
	writer_free(&r.changes);
	writer_free(&r.bytes);
	return error;
}
