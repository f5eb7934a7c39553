/* Writes the keys, leases and users of etcd_root= as an etcd database
 * (ext/etcd/bolt/format.h). A bucket is one of its tables, and a row is one version of a key.
 * Numbers passed to proto_* are the field numbers of etcd's protobuf messages.
 *
 * The bucket `key` gets the pairs that are older than the oldest readable revision, and then the
 * events that a watcher would get from that revision on. */
#include "ext/etcd/api/snapshot/export.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "ext/etcd/users/state.h"
#include "ext/etcd/bolt/format.h"
#include "ext/etcd/bolt/write.h"
#include "ext/etcd/keys/events.h"
#include "ext/etcd/keys/floor.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>

/* The free space of the disk is measured each time the file has grown by this much. */
#define MEASURE_BYTES (256u << 10)
#define CAPTURE_ATTEMPTS 16u

struct export_lease {
	uint64_t id;
	uint32_t ttl_s;
	bool wanted; /* True if the lease is of this root, or if a row names it. */
};

struct exporter {
	struct export_job *job;
	struct kv_space space;
	uint64_t compacted; /* The compact revision that clients see, or 0. */
	struct auth_state auth;
	struct export_lease *leases; /* The leases are sorted by id. */
	size_t leases_count;
	struct bolt_writer file;
	uint64_t measured;   /* The size of the file when the disk was last measured. */
	struct rev last_row; /* The revision of the newest row of the bucket `key`. */
	struct writer value;
	uint8_t piece[MVCC_BLOCK_BYTES];
};

static void proto_number(struct writer *w, unsigned field, uint64_t number)
{
	if (number == 0)
		return;
	writer_varint(w, field << 3); /* Wire type 0: a varint. */
	writer_varint(w, number);
}

/* Appends the head of a field whose `size` bytes follow. */
static void proto_length(struct writer *w, unsigned field, uint64_t size)
{
	writer_varint(w, field << 3 | 2); /* Wire type 2: length-delimited. */
	writer_varint(w, size);
}

static void proto_bytes(struct writer *w, unsigned field, struct span bytes)
{
	if (bytes.size == 0)
		return;
	proto_length(w, field, bytes.size);
	writer_raw(w, bytes.data, bytes.size);
}

/* Keeps the first error, which stops all further work. */
static void export_set_error(struct exporter *x, int error)
{
	if (!x->file.error)
		x->file.error = error;
}

/* Returns false once the export has failed, was canceled, is too large, or exceeds the remaining
 * free space, which means that it has taken half of what was free. */
static bool export_can_continue(struct exporter *x)
{
	struct statvfs disk;
	if (atomic_load(&x->job->canceled))
		export_set_error(x, -ECANCELED);
	if (x->file.size > EXPORT_BYTES_MAX)
		export_set_error(x, -EFBIG);
	if (!x->file.error && x->file.size >= x->measured + MEASURE_BYTES) {
		x->measured = x->file.size;
		if (fstatvfs(x->job->fd, &disk) != 0)
			export_set_error(x, -errno);
		else if (disk.f_bavail * disk.f_frsize < x->file.size)
			export_set_error(x, -ENOSPC);
	}
	return !x->file.error;
}

/* Adds a key to the current bucket. Its value is x->value, which is empty afterwards. */
static void export_put(struct exporter *x, struct span key)
{
	bolt_put(&x->file, key, writer_span(&x->value, 0, x->value.size));
	writer_clear(&x->value);
}

static int lease_order(const void *left, const void *right)
{
	const struct export_lease *a = left, *b = right;
	return (a->id > b->id) - (a->id < b->id);
}

/* Records the revision and all leases. It runs between two Raft commands, so that they match. */
static void capture_leases(void *ctx)
{
	struct exporter *x = ctx;
	struct leases *table = x->job->leases;
	const uint64_t scope = kv_lease_scope(x->space.root);
	struct writer ids = {0};
	int64_t remaining_ns; /* Unused, so the time passed to leases_get does not matter. */
	x->job->revision = mvcc_revision(x->job->mvcc);
	leases_list(table, &ids);
	free(x->leases);
	x->leases = xcalloc(ids.size / sizeof(uint64_t) + 1, sizeof(*x->leases));
	x->leases_count = 0;
	for (struct reader r = reader_over(ids.data, ids.size); reader_left(&r) > 0;) {
		struct export_lease *lease = &x->leases[x->leases_count];
		lease->id = reader_u64(&r);
		lease->wanted = leases_scope(table, lease->id) == scope;
		if (leases_get(table, lease->id, 0, &lease->ttl_s, &remaining_ns, NULL) == 0)
			x->leases_count++;
	}
	writer_free(&ids);
}

/* Chooses the snapshot's revision, and reads the state that has no history: leases, users, roles
 * and the revision of the last Compact call (`floor`). Users and roles are read before and after
 * choosing the revision. If they changed in between, returns -EBUSY, and the caller retries. */
static int capture_state(struct exporter *x)
{
	struct mvcc *m = x->job->mvcc;
	struct auth_state before = {0};
	int64_t floor = 0;
	auth_state_done(&x->auth);
	x->auth = (struct auth_state){0};
	int error = auth_state_load(m, x->space.root, &before);
	if (!error)
		error = kv_floor_get(m, x->space.root, &floor);
	if (!error)
		error = mvcc_view_between_commands(&x->space.view, capture_leases, x);
	if (!error)
		error = auth_state_load(m, x->space.root, &x->auth);
	if (!error && (before.revision != x->auth.revision || before.enabled != x->auth.enabled))
		error = -EBUSY;
	if (!error)
		qsort(x->leases, x->leases_count, sizeof(*x->leases), lease_order);
	x->compacted = MAX((uint64_t)MAX(floor, 0), x->space.view.floor); /* floor may be -1. */
	auth_state_done(&before);
	return error;
}

static void export_role(struct exporter *x, const struct auth_role *role)
{
	struct writer permission = {0};
	proto_bytes(&x->value, 1, role->name);
	for (uint32_t i = 0; i < role->grants_count; i++) {
		writer_clear(&permission);
		proto_number(&permission, 1, role->grants[i].access);
		proto_bytes(&permission, 2, role->grants[i].key);
		proto_bytes(&permission, 3, role->grants[i].end);
		proto_bytes(&x->value, 2, writer_span(&permission, 0, permission.size));
	}
	writer_free(&permission);
	export_put(x, role->name);
}

static void export_user(struct exporter *x, const struct auth_user *user)
{
	proto_bytes(&x->value, 1, user->name);
	proto_bytes(&x->value, 2, user->hash);
	for (uint32_t i = 0; i < user->roles_count; i++)
		proto_bytes(&x->value, 3, user->roles[i]);
	/* The options are a message with the one field no_password, which takes 2 bytes if set. */
	proto_length(&x->value, 4, user->no_password ? 2 : 0);
	proto_number(&x->value, 1, user->no_password);
	export_put(x, user->name);
}

static void export_auth(struct exporter *x)
{
	bolt_write_bucket(&x->file, ETCD_BUCKET_AUTH);
	writer_u8(&x->value, x->auth.enabled);
	export_put(x, span_of_string(ETCD_AUTH_ENABLED));
	writer_raw(&x->value, &(uint64_t){htobe64(x->auth.revision)}, sizeof(uint64_t));
	export_put(x, span_of_string(ETCD_AUTH_REVISION));
	bolt_write_bucket(&x->file, ETCD_BUCKET_ROLES);
	for (uint32_t i = 0; i < x->auth.roles_count; i++)
		export_role(x, &x->auth.roles[i]);
	bolt_write_bucket(&x->file, ETCD_BUCKET_USERS);
	for (uint32_t i = 0; i < x->auth.users_count; i++)
		export_user(x, &x->auth.users[i]);
}

/* Encodes a revision as etcd does. The span points into `out`. */
static struct span revision_encode(struct rev rev, uint8_t out[ETCD_REVISION_BYTES])
{
	memcpy(out, &(uint64_t){htobe64(rev.main)}, sizeof(uint64_t));
	out[sizeof(uint64_t)] = ETCD_REVISION_SEPARATOR;
	memcpy(out + sizeof(uint64_t) + 1, &(uint64_t){htobe64(rev.sub)}, sizeof(uint64_t));
	return (struct span){out, ETCD_REVISION_BYTES};
}

/* Returns the next row's key: its revision, and a sub-revision that counts from 0 within it. */
static struct span row_next(struct exporter *x, uint64_t revision, uint8_t out[ETCD_REVISION_BYTES])
{
	ASSERT(revision >= x->last_row.main);
	x->last_row =
		(struct rev){revision, revision == x->last_row.main ? x->last_row.sub + 1 : 0};
	return revision_encode(x->last_row, out);
}

/* Writes the row of a file that is stored in blocks, without holding all of it in memory. */
static void row_put_blocks(struct exporter *x, struct span row, const struct record *r)
{
	proto_length(&x->value, 5, r->size);
	bolt_put_begin(&x->file, row, x->value.size + r->size);
	bolt_put_more(&x->file, writer_span(&x->value, 0, x->value.size));
	writer_clear(&x->value);
	for (uint64_t done = 0; done < r->size && export_can_continue(x);) {
		ssize_t count = mvcc_read(x->job->mvcc, r, done, x->piece, sizeof(x->piece));
		if (count <= 0) {
			export_set_error(x, count == -ESTALE ? -ENODATA : -EIO);
			return;
		}
		bolt_put_more(&x->file, (struct span){x->piece, (size_t)count});
		done += (uint64_t)count;
	}
}

/* Writes one stored version of a key as etcd's KeyValue, and marks its lease for export. */
static void row_put(struct exporter *x, struct rev stored)
{
	uint8_t bytes[ETCD_REVISION_BYTES];
	char key[MVCC_KEY_MAX];
	struct record r = {0};
	export_set_error(x, mvcc_view_load(&x->space.view, stored, &r));
	if (x->file.error) {
		record_done(&r);
		return;
	}
	const struct span row = row_next(x, stored.main, bytes);
	/* A key with a lease of another root would never expire in etcd without that lease. */
	struct export_lease *lease = bsearch(&(struct export_lease){.id = r.lease}, x->leases,
					     x->leases_count, sizeof(*lease), lease_order);
	if (lease)
		lease->wanted = true;
	proto_bytes(&x->value, 1, (struct span){key, kv_key_below(x->space.root, r.key, key)});
	proto_number(&x->value, 2, r.created.main);
	proto_number(&x->value, 3, r.modified.main);
	proto_number(&x->value, 4, r.version);
	proto_number(&x->value, 6, r.lease);
	if (r.size > r.data.size) { /* The content is too large to be inside the record. */
		row_put_blocks(x, row, &r);
	} else {
		proto_bytes(&x->value, 5, r.data);
		export_put(x, row);
	}
	record_done(&r);
}

/* Writes a deletion as etcd does: a KeyValue with only the key, in a row with a tombstone mark. */
static void row_delete(struct exporter *x, uint64_t revision, struct span key)
{
	uint8_t bytes[ETCD_REVISION_BYTES + 1];
	proto_bytes(&x->value, 1, key);
	struct span row = row_next(x, revision, bytes);
	bytes[row.size++] = ETCD_TOMBSTONE_MARK;
	export_put(x, row);
}

static int revision_order(const void *left, const void *right)
{
	const struct rev *a = left, *b = right;
	if (a->main != b->main)
		return a->main < b->main ? -1 : 1;
	return (a->sub > b->sub) - (a->sub < b->sub);
}

/* Writes the keys that exist at the revision `oldest` but were put earlier, in revision order. */
static void export_old_pairs(struct exporter *x, uint64_t oldest)
{
	const struct kv_range all = {{"", 1}, {"", 1}}; /* In etcd, "\0" to "\0" means all keys. */
	struct writer list = {0};                       /* An array of struct rev. */
	struct kv_scan scan;
	kv_scan_begin(&scan, &x->space, &all, oldest);
	for (int found; export_can_continue(x) && (found = kv_scan_next(&scan)) != KV_SCAN_OVER;) {
		export_set_error(x, MIN(found, 0));
		if (found == KV_SCAN_KEY && scan.entry.stored.main < oldest)
			writer_raw(&list, &scan.entry.stored, sizeof(struct rev));
	}
	kv_scan_done(&scan);
	struct rev *stored = (struct rev *)list.data;
	const size_t count = list.size / sizeof(*stored);
	if (count > 0 && export_can_continue(x))
		qsort(stored, count, sizeof(*stored), revision_order);
	for (size_t i = 0; i < count && export_can_continue(x); i++)
		row_put(x, stored[i]);
	writer_free(&list);
}

/* Writes each put and deletion from the revision `from` up to the snapshot's revision. */
static void export_events(struct exporter *x, uint64_t from)
{
	while (from <= x->job->revision && export_can_continue(x)) {
		struct kv_batch batch;
		export_set_error(x, kv_batch_read(&x->space, from, &batch));
		for (size_t i = 0; i < batch.count && export_can_continue(x); i++) {
			const struct kv_event *e = &batch.events[i];
			if (e->stored.main > x->job->revision)
				break;
			if (e->deletes)
				row_delete(x, e->stored.main, e->key);
			else
				row_put(x, e->stored);
		}
		from = batch.end;
		kv_batch_done(&batch);
	}
}

static void export_keys(struct exporter *x)
{
	uint8_t bytes[ETCD_REVISION_BYTES];
	bolt_write_bucket(&x->file, ETCD_BUCKET_KEY);
	export_old_pairs(x, MAX(x->compacted, 1));
	export_events(x, MAX(x->compacted, 1));
	/* etcd starts at the revision of the last row, or at 1. An empty row stands for a newest
	 * revision that changed no key, as after `etcdutl snapshot restore --bump-revision`. */
	if (x->job->revision > MAX(x->last_row.main, 1))
		export_put(x, row_next(x, x->job->revision, bytes));
}

static void export_leases(struct exporter *x)
{
	bolt_write_bucket(&x->file, ETCD_BUCKET_LEASE);
	for (const struct export_lease *l = x->leases; l < x->leases + x->leases_count; l++) {
		if (!l->wanted)
			continue;
		proto_number(&x->value, 1, l->id);
		proto_number(&x->value, 2, l->ttl_s);
		export_put(x, (struct span){&(uint64_t){htobe64(l->id)}, sizeof(uint64_t)});
	}
}

/* Records the compact revision, so that etcd refuses reads of the missing history. */
static void export_meta(struct exporter *x)
{
	uint8_t bytes[ETCD_REVISION_BYTES];
	const struct span revision = revision_encode((struct rev){x->compacted, 0}, bytes);
	bolt_write_bucket(&x->file, ETCD_BUCKET_META);
	if (x->compacted == 0)
		return;
	bolt_put(&x->file, span_of_string(ETCD_FINISHED_COMPACT), revision);
	bolt_put(&x->file, span_of_string(ETCD_SCHEDULED_COMPACT), revision);
}

int export_database(struct export_job *job)
{
	struct exporter *x = xcalloc(1, sizeof(*x));
	int error = -EBUSY;
	x->job = job;
	x->space.root = job->root;
	mvcc_view_open(job->mvcc, &x->space.view);
	for (unsigned i = 0; i < CAPTURE_ATTEMPTS && error == -EBUSY; i++)
		error = capture_state(x);
	if (!error) {
		bolt_write_begin(&x->file, job->fd);
		export_auth(x);
		export_keys(x);
		export_leases(x);
		export_meta(x);
		error = bolt_write_end(&x->file);
		job->size = x->file.size;
	}
	mvcc_view_close(&x->space.view);
	mvcc_release_pages(job->mvcc);
	auth_state_done(&x->auth);
	writer_wipe(&x->value);
	free(x->leases);
	free(x);
	return error;
}
