/* kv.c: plans an etcd transaction (ext/etcd/keys/txn.h). Keys are files below a root directory,
 * and each segment of a key has a plain or an escaped name ("spelling"). The reply holds only the
 * outcome; the node that was asked reads the results from the revisions before and after.
 *
 * A transaction changes only regular files below its root, and the directories above these files.
 * Besides the errors of ext/etcd/keys/txn.h and -ENOSPC, it can fail with:
 *
 *   -EACCES        The client lacks a right.
 *   -ENOENT        The lease of a put does not exist in the client's scope.
 *   KV_NO_SUCH_KEY A put that keeps the value or the lease finds no key.
 *   -ENAMETOOLONG  The path of a new key would exceed MVCC_KEY_MAX.
 *   -EEXIST        Files of other types have taken both spellings of a segment.
 *   -ENOTDIR       The root, or a path above it, is no directory.
 *   -EBUSY         An open(O_EXCL) has reserved the name of a new key.
 *   -E2BIG         The transaction deletes too many keys. */
#include "ext/etcd/apply/commands.h"
#include "store/apply/content.h"
#include "ext/etcd/apply/import.h"
#include "store/command/acl.h"
#include "ext/etcd/keys/floor.h"
#include "ext/etcd/keys/txn.h"
#include "store/mvcc/cut.h"
#include "store/tables/user_share.h"

#include <errno.h>
#include <string.h>

/* These limits bound the time and the memory of a deletion. The second counts directories and
 * files with hard links, whose records stay in memory. */
#define DELETED_KEYS_MAX (2u << 20)
#define CHANGES_MAX (1u << 18)
/* An imported revision has no budget, so this bounds the paths that its plan holds. */
#define IMPORT_PATH_BYTES_MAX (64u << 20)

struct transaction {
	struct plan *p;
	const struct command *c;
	struct kv_txn txn;
	struct kv_space space;
	uint64_t revision; /* The revision before the transaction. */
	uint32_t visited;  /* The number of keys that the deletions have visited. */
	struct writer path;
};

static struct span kv_path(const struct transaction *t)
{
	return span_of_writer(&t->path);
}

/* Gives a new file or directory the owner, group and permissions of its directory. A file gets no
 * execute bits. Without a default ACL, the directory's access ACL can only narrow the mode. */
static void kv_create(struct transaction *t, struct change *parent, struct change *at,
		      uint32_t type)
{
	struct span xattrs = parent->record.xattrs, acl = acl_access(xattrs), unused;
	const struct span default_name = {ACL_DEFAULT, sizeof(ACL_DEFAULT) - 1};
	uint32_t mode = parent->record.mode;
	if (acl.size > 0 && xattrs_find(xattrs, default_name, &unused) < 0)
		mode = acl_narrow(acl, mode);
	plan_create(t->p, t->c, parent, at,
		    type | (mode & (type == S_IFDIR ? S_ISVTX | 0777 : 0666)), 0);
	at->record.uid = parent->record.uid;
	at->record.gid = parent->record.gid;
}

/* Creates the directory that holds the keys (etcd_root=) if it is missing. It gets mode 0700, so
 * that other users can't read the keys by default. */
static int kv_make_root(struct transaction *t, struct change **root)
{
	struct change *parent;
	int err = plan_at(t->p, t->space.root, root);
	if (err < 0 || (*root)->live)
		return err < 0 ? err : change_is_dir(*root) ? 0 : -ENOTDIR;
	if (plan_reserved(t->p, t->c, t->space.root))
		return -ENOTDIR;
	/* A user of etcd's API pays under its own uid, but must own nothing. */
	struct command maker = *t->c;
	if (maker.format >= MVCC_FORMAT_7 && user_is_of_etcd(maker.uid))
		maker.uid = 0;
	if ((err = plan_make_parent(t->p, &maker, t->space.root, &parent)) < 0)
		return err;
	plan_create(t->p, &maker, parent, *root, S_IFDIR | 0700, 0);
	return 0;
}

/* Finds the file type that t->path has in the plan, or 0 if the path is free. A path that this plan
 * deletes gets S_IFMT (unusable), because a command stores each path only once. */
static int kv_planned_type(struct transaction *t, uint32_t *type)
{
	struct mvcc_entry entry = {0};
	const struct change *at = plan_find(t->p, kv_path(t));
	int err = at ? 0 : mvcc_view_find(&t->space.view, kv_path(t), t->revision, &entry);
	*type = !at                         ? entry.type
		: at->live                  ? at->record.mode & S_IFMT
		: at->action == CHANGE_NONE ? 0
					    : S_IFMT;
	return plan_check_read(t->p, err);
}

/* From format 8 on, clients don't see files with the name of an editor's swap file. Sets *type to
 * S_IFMT (unusable) for such a t->path, unless an older key has it. */
static int kv_avoid_swap_name(struct transaction *t, uint32_t *type)
{
	struct mvcc_entry entry;
	if (!kv_is_swap_path(kv_path(t)) ||
	    (t->c->format < MVCC_FORMAT_8 && mvcc_format(t->p->m) < MVCC_FORMAT_8))
		return 0;
	int hidden = 1;
	if (*type == S_IFREG &&
	    (hidden = mvcc_view_find(&t->space.view, kv_path(t), t->revision, &entry)) == 0)
		hidden = kv_is_hidden(&t->space, kv_path(t), entry.stored);
	if (hidden > 0)
		*type = S_IFMT;
	return hidden < 0 ? plan_check_read(t->p, hidden) : 0;
}

/* Appends to t->path the file name for one segment of a key. An existing entry of the wanted type
 * keeps its name, plain or escaped. A new entry takes the plain name if that is free. `plain` and
 * `escaped` are the file types found under each name: 0 if free, S_IFMT if unusable. */
static int kv_append_segment(struct transaction *t, struct span segment, uint32_t type)
{
	uint32_t plain = S_IFMT, escaped;
	size_t base = t->path.size;
	int err;
	/* "@copies" holds the settings of `tallyctl adopt`, so such a key is escaped. */
	if (kv_segment_is_plain(segment) &&
	    !(base == 0 && plan_protects_key(t->p, t->c, segment))) {
		writer_raw(&t->path, segment.data, segment.size);
		if ((err = kv_planned_type(t, &plain)) == 0 && type == S_IFREG)
			err = kv_avoid_swap_name(t, &plain);
		if (err < 0 || plain == type)
			return err;
		if (kv_segment_is_reserved(segment) ||
		    (type == S_IFDIR && plan_reserved(t->p, t->c, kv_path(t))))
			plain = S_IFMT;
		t->path.size = base;
	}
	kv_segment_escape(segment, type, &t->path);
	if ((err = kv_planned_type(t, &escaped)) < 0 || escaped == type || plain != 0)
		return err;
	t->path.size = base;
	writer_raw(&t->path, segment.data, segment.size);
	return 0;
}

/* Finds or creates the entry of `parent` whose path is the first `size` bytes of t->path. A new
 * directory counts its entries, so that it can be removed once it is empty (implicit.c). */
static int kv_find_or_create_entry(struct transaction *t, struct change *parent, size_t size,
				   uint32_t type, struct change **out)
{
	int err = plan_at_copy(t->p, (struct span){t->path.data, size}, out);
	if (err < 0)
		return err;
	struct change *at = *out;
	if (at->live || at->action != CHANGE_NONE)
		return at->live && (at->record.mode & S_IFMT) == type ? 0 : -EEXIST;
	if (plan_reserved(t->p, t->c, at->key))
		return -EBUSY;
	kv_create(t, parent, at, type);
	at->counted = type == S_IFDIR;
	implicit_count(parent, 1);
	return 0;
}

/* Finds or creates the file of a key, and all directories above it. The inner loop is needed
 * because a long escaped segment is split over several nested directories. */
static int kv_find_or_create_file(struct transaction *t, struct span key, struct change **parent,
				  struct change **at)
{
	int err = key.size > MVCC_KEY_MAX ? -ENAMETOOLONG : kv_make_root(t, at);
	writer_set(&t->path, t->space.root.data, t->space.root.size);
	for (const char *from = key.data, *end = from + key.size; err == 0;) {
		const char *slash = memchr(from, '/', (size_t)(end - from));
		uint32_t type = slash ? S_IFDIR : S_IFREG;
		if (t->path.size > 0)
			writer_u8(&t->path, '/');
		size_t size = t->path.size;
		err = kv_append_segment(
			t, (struct span){from, (size_t)((slash ? slash : end) - from)}, type);
		if (err == 0 && t->path.size > MVCC_KEY_MAX)
			err = -ENAMETOOLONG;
		for (; err == 0 && size <= t->path.size; size++)
			if (size == t->path.size || t->path.data[size] == '/')
				err = kv_find_or_create_entry(t, *parent = *at, size,
							      size == t->path.size ? type : S_IFDIR,
							      at);
		if (!slash)
			break;
		from = slash + 1;
	}
	return err;
}

/* Returns true if a put must replace a file instead of writing into it. A hard link can lead out of
 * the root. In a sticky directory, another user may have planted the file to read the value. */
static bool kv_must_replace(const struct change *parent, const struct change *at)
{
	return at->record.nlink > 1 ||
	       (parent->record.mode & S_ISVTX && at->record.uid != parent->record.uid);
}

/* Plans to make `value` the file's whole content, in a new inode if reusing the old is unsafe. */
static int kv_write(struct transaction *t, struct change *parent, struct change *at,
		    struct span value)
{
	const struct command_range range = {.data = value};
	const struct edit whole = {.truncate_to = 0, .ranges = &range, .count = 1};
	bool changed;
	if (kv_must_replace(parent, at)) {
		plan_note_link(t->p, &at->record, NULL);
		record_done(&at->record);
		at->live = false;
		at->stored_blocks = 0;
		kv_create(t, parent, at, S_IFREG);
		implicit_count(parent, 0); /* Keep the directory's entry count valid. */
	}
	int err = content_edit(t->p, at, &whole, &changed);
	plan_update(t->p, at);
	at->record.mtime_ns = at->record.ctime_ns;
	at->record.mode &= ~(uint32_t)(S_ISUID | S_ISGID);
	return err;
}

/* Plans one put, which may keep the key's lease or value. s->number is the new lease's id. */
static int kv_put(struct transaction *t, const struct kv_step *s)
{
	struct change *parent = NULL, *at = NULL;
	int err = kv_find_or_create_file(t, s->range.key, &parent, &at);
	if (err < 0)
		return err;
	at->lease = s->flags & KV_KEEP_LEASE ? at->record.lease : (uint64_t)s->number;
	at->replaced = !(s->flags & KV_KEEP_LEASE);
	if (!(s->flags & KV_KEEP_VALUE))
		return kv_write(t, parent, at, s->value);
	plan_update(t->p, at);
	return 0;
}

/* Plans to delete one key's file. Only a file with hard links gets a struct change. Others are just
 * listed in p->to_delete, so that a large deletion takes little memory. */
static int kv_delete_file(struct transaction *t, const struct mvcc_entry *entry)
{
	struct plan *p = t->p;
	struct change *parent, *at;
	struct record r = {0};
	int err = plan_check_read(p, mvcc_view_load(&t->space.view, entry->stored, &r));
	bool linked = r.nlink > 1;
	record_done(&r);
	if (err < 0 || (err = plan_at_copy(p, key_parent(entry->path), &parent)) < 0)
		return err;
	/* Only a store that was salvaged can have a file without its directory. */
	if (!parent->live || !change_is_dir(parent))
		return -ENOTDIR;
	implicit_count(parent, -1);
	if (linked && (err = plan_at_copy(p, entry->path, &at)) == 0)
		plan_delete(p, parent, at);
	if (linked)
		return err;
	writer_bytes(&p->to_delete, entry->path.data, entry->path.size);
	plan_cost_deleted(p, entry->path);
	plan_touch(parent, 0);
	return 0;
}

/* Plans the delete step `index`. Keys that an earlier step has already deleted are skipped. */
static int kv_delete(struct transaction *t, uint32_t index)
{
	struct kv_step *s = &t->txn.steps[index];
	struct kv_scan scan;
	int found = 0, err = 0;
	kv_scan_begin(&scan, &t->space, &s->range, t->revision);
	while (err == 0 && (found = kv_scan_next(&scan)) > 0) {
		if (found != KV_SCAN_KEY)
			continue;
		if (++t->visited > DELETED_KEYS_MAX || t->p->count > CHANGES_MAX) {
			err = -E2BIG;
		} else if (!kv_txn_covers(&t->txn, index, KV_DELETE, scan.key)) {
			err = kv_delete_file(t, &scan.entry);
			s->deleted++;
		}
	}
	kv_scan_done(&scan);
	return found < 0 ? plan_check_read(t->p, found) : err;
}

/* Checks that a put's lease (s->number) exists, and also its key if the put keeps the old value or
 * lease (s->flags). As in etcd, a missing lease is reported first for a lone put, and last within a
 * Txn. */
static int kv_check_put(struct transaction *t, const struct kv_step *s)
{
	struct mvcc_entry entry = {.type = S_IFREG};
	bool lease_exists = s->number == 0 || leases_scope(t->p->leases, (uint64_t)s->number) ==
						      kv_lease_scope(t->space.root);
	writer_clear(&t->path);
	int err = s->flags ? kv_find(&t->space, s->range.key, t->revision, &t->path, &entry) : 0;
	if (err < 0)
		return plan_check_read(t->p, err);
	if (entry.type == 0 && (lease_exists || t->txn.count > 1))
		return KV_NO_SUCH_KEY;
	return lease_exists ? 0 : -ENOENT;
}

/* Evaluates the comparisons, validates the chosen steps, and plans their puts and deletes. -E2BIG,
 * -ERANGE and -ENODATA are the client's errors, so plan_check_read must not take them for disk
 * errors. */
static int kv_run(struct transaction *t)
{
	const struct kv_txn *txn = &t->txn;
	int err = kv_txn_choose(&t->txn, &t->space, t->revision);
	if (err != -E2BIG)
		err = plan_check_read(t->p, err);
	for (uint32_t i = 0; i < txn->count && err == 0; i++)
		if (txn->steps[i].runs && txn->steps[i].type == KV_PUT)
			err = kv_check_put(t, &txn->steps[i]);
	if (err == 0 && (err = kv_txn_check_revisions(txn, &t->space, t->revision)) != -ERANGE &&
	    err != -ENODATA)
		err = plan_check_read(t->p, err);
	for (uint32_t i = 0; i < txn->count && err == 0; i++) {
		if (txn->steps[i].runs && txn->steps[i].type == KV_PUT)
			err = t->p->count > CHANGES_MAX ? -E2BIG : kv_put(t, &txn->steps[i]);
		else if (txn->steps[i].runs && txn->steps[i].type == KV_DELETE)
			err = kv_delete(t, i);
	}
	return err < 0 ? err : implicit_prune(t->p, t->space.root);
}

int apply_kv(struct plan *p, const struct command *c)
{
	struct transaction t = {
		.p = p, .c = c, .space.root = c->key, .revision = mvcc_revision(p->m)};
	struct span bytes = c->value;
	int err = c->write.flags & WRITE_STAGED ? staged_join(p, c, &bytes) : 0;
	if (err == 0)
		err = kv_txn_decode(bytes, &t.txn);
	if (err == 0 && !auth_allows_txn(&p->ext->etcd->rights, &t.txn, p->leases))
		err = -EACCES;
	mvcc_view_open(p->m, &t.space.view);
	if (err == 0)
		err = kv_run(&t);
	if (err == 0)
		kv_outcome_encode(&p->reply, &t.txn);
	mvcc_view_close(&t.space.view);
	kv_txn_done(&t.txn);
	writer_free(&t.path);
	return err;
}

/* Plans a put that keeps the revision and version from an etcd snapshot. plan_commit adds 1 to the
 * version, and leaves the other fields alone unless the change is `created` or `replaced`. */
static int kv_import_put(struct transaction *t, const struct import_change *change)
{
	struct change *parent = NULL, *at = NULL;
	int err = kv_find_or_create_file(t, change->key, &parent, &at);
	if (err < 0 || (err = kv_write(t, parent, at, change->value)) < 0)
		return err;
	at->created = false;
	at->record.created = (struct rev){.main = change->create_revision};
	at->record.version = change->version - 1;
	at->record.lease = change->lease;
	at->lease = plan_check_lease(t->p, change->lease) == 0 ? change->lease : 0;
	return 0;
}

static int kv_import_delete(struct transaction *t, struct span key)
{
	struct mvcc_entry entry = {0};
	writer_clear(&t->path);
	int err = kv_find(&t->space, key, t->revision, &t->path, &entry);
	if (err < 0 || entry.type == 0) /* Deleting a missing key does nothing. */
		return plan_check_read(t->p, err);
	entry.path = kv_path(t);
	return kv_delete_file(t, &entry);
}

int kv_import(struct plan *p, const struct command *c, const struct import_revision *r,
	      size_t *failed)
{
	struct transaction t = {
		.p = p, .c = c, .space.root = c->key, .revision = mvcc_revision(p->m)};
	size_t counted = 0, path_bytes = 0;
	int err = 0;
	mvcc_view_open(p->m, &t.space.view);
	for (size_t i = 0; i < r->count && err == 0; i++) {
		const struct import_change *change = &r->changes[i];
		*failed = i;
		err = change->deletes ? kv_import_delete(&t, change->key)
				      : kv_import_put(&t, change);
		while (counted < p->count)
			path_bytes += plan_change(p, counted++)->key.size;
		if (err == 0 && (p->count > CHANGES_MAX || path_bytes > IMPORT_PATH_BYTES_MAX))
			err = -E2BIG;
	}
	if (err == 0)
		err = implicit_prune(p, t.space.root);
	mvcc_view_close(&t.space.view);
	writer_free(&t.path);
	return err;
}

/* Plans to raise the floor of the root c->key, unless the revision is already hidden or deleted. */
int apply_kv_compact(struct plan *p, const struct command *c)
{
	uint64_t revision = c->compact.revision, deleted_below = mvcc_whole_revision(p->m);
	int64_t floor;
	int err = plan_check_read(p, kv_floor_get(p->m, c->key, &floor));
	if (err < 0)
		return err;
	if (revision > mvcc_revision(p->m))
		return -ERANGE;
	if ((int64_t)revision <= floor || (deleted_below > 0 && revision <= deleted_below))
		return -ENODATA;
	p->ext->etcd->compact = c;
	return 0;
}
