/* plan.c: the plan, which collects a command's changes so that an error can simply discard them.
 * Lookups see the planned state, in which a key is `live` if it exists. A "touch" updates only a
 * directory's times and link count. An "owner" is the user:group name that is stored in an xattr,
 * for the copies of a file on local disks (command/tree.h). */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/apply/content.h"
#include "store/apply/plan.h"
#include "store/command/acl.h"
#include "store/command/tree.h"
#include "store/ext.h"
#include "store/mvcc/cut.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* A plan with more changes than this finds them through a hash table. */
#define LINEAR_MAX 8u
/* A file that is created this soon after its name was deleted gets the old file's owner. */
#define OWNER_RECALL_NS INT64_C(60000000000)
#define CLOCKS_DIFFER_NS INT64_C(1000000000)

struct change *plan_change(const struct plan *p, size_t i)
{
	ASSERT(i < p->count);
	return &p->chunks[i / CHANGES_PER_CHUNK][i % CHANGES_PER_CHUNK];
}

struct change *plan_find(const struct plan *p, struct span key)
{
	if (p->count <= LINEAR_MAX) {
		for (size_t i = p->count; i-- > 0;)
			if (span_equal(plan_change(p, i)->key, key))
				return plan_change(p, i);
		return NULL;
	}
	struct change *at = HASH_FIRST(&p->by_key, hash_bytes(key), struct change, by_key);
	while (at && !span_equal(at->key, key))
		at = HASH_NEXT(at, by_key);
	return at;
}

/* Adds an empty change for `key`. Changes lie in chunks, so their addresses are stable. */
static struct change *append_change(struct plan *p, struct span key)
{
	size_t chunk = p->count / CHANGES_PER_CHUNK;
	if (chunk == p->chunks_count) {
		p->chunks = xrealloc(p->chunks, (chunk + 1) * sizeof(struct change *));
		p->chunks[p->chunks_count++] = xmalloc(CHANGES_PER_CHUNK * sizeof(struct change));
	}
	struct change *made = plan_change(p, p->count++);
	*made = (struct change){.key = key};
	/* The change that exceeds LINEAR_MAX also adds all earlier ones to the hash table. */
	while (p->count > LINEAR_MAX && p->by_key.count < p->count) {
		struct change *at = plan_change(p, p->by_key.count);
		hash_table_add(&p->by_key, &at->by_key, hash_bytes(at->key));
	}
	return made;
}

/* Discards the plan, and keeps its smaller buffers for the next command. */
void plan_reset(struct plan *p)
{
	for (size_t i = 0; i < p->count; i++) {
		content_done(&plan_change(p, i)->content);
		writer_free(&plan_change(p, i)->xattrs);
		record_done(&plan_change(p, i)->record);
	}
	while (p->chunks_count > 1 && p->count > CHANGES_PER_CHUNK)
		free(p->chunks[--p->chunks_count]);
	hash_table_free(&p->by_key);
	p->count = 0;
	struct writer *kept[] = {&p->to_delete,  &p->prefixes,       &p->reply,  &p->moves,
				 &p->unreserved, &p->reserved_moves, &p->staged, &p->followers};
	for (size_t i = 0; i < sizeof(kept) / sizeof(kept[0]); i++) {
		writer_clear(kept[i]);
		if (kept[i]->capacity > MVCC_XATTRS_MAX)
			writer_free(kept[i]);
	}
	for (size_t i = 0; i < p->copies.size / sizeof(void *); i++)
		free(((void **)p->copies.data)[i]);
	writer_free(&p->copies);
	free(p->ranges);
	p->ranges = NULL;
	p->swap = p->merged = false;
	p->moved[0] = p->moved[1] = (struct span){NULL, 0};
	free(p->linked);
	p->linked = NULL;
	p->linked_count = p->linked_capacity = 0;
	p->reserve = NULL;
	p->reserved_file = (struct permissions){0};
	p->renewed = NULL;
	p->lease = NULL;
	p->expires = 0;
	free(p->ended.ids);
	p->ended = (struct lease_set){0};
	p->lock = NULL;
	p->first_put = p->last_put = NULL;
	p->target = NULL;
	p->done = p->undone = p->left_alone = p->abandoned = p->number = 0;
	p->compact_rev = 0;
	p->cuts = (struct span){0};
	writer_free(&p->accounts);
	p->recording = NULL;
	p->early.revision = 0;
	p->budget = NULL;
	p->cost = (struct plan_cost){0};
	plan_reset_draft(p);
	ext_plan_reset(p);
	plan_reset_hold(p);
}

void plan_free(struct plan *p)
{
	plan_reset(p);
	while (p->chunks_count > 0)
		free(p->chunks[--p->chunks_count]);
	free(p->chunks);
	writer_free(&p->to_delete);
	writer_free(&p->prefixes);
	writer_free(&p->reply);
	writer_free(&p->moves);
	writer_free(&p->unreserved);
	writer_free(&p->reserved_moves);
	writer_free(&p->staged);
	writer_free(&p->followers);
}

int64_t plan_time(const struct plan *p, const struct command *c)
{
	int64_t after_last = mvcc_last_time(p->m) + 1;
	return c->time_ns > after_last ? c->time_ns : after_last;
}

/* Passes on the result of a read from the store, if every node gets the same. Any other error is
 * this node's own, so it marks the plan as broken, which stops the state machine. */
int plan_check_read(struct plan *p, int err)
{
	if (err >= 0 || err == -ENOENT || err == -ENODATA) /* All nodes have the same cuts. */
		return err;
	p->broken = true;
	return -EIO;
}

struct span key_parent(struct span key)
{
	const char *slash = key.size ? memrchr(key.data, '/', key.size) : NULL;
	return (struct span){key.data, slash ? (size_t)(slash - (const char *)key.data) : 0};
}

bool key_is_below(struct span key, struct span dir)
{
	return key.size > dir.size && ((const char *)key.data)[dir.size] == '/' &&
	       memcmp(key.data, dir.data, dir.size) == 0;
}

/* Gets the change for `key`, reading the key on first use. `ino` is a hint for speed, or 0. */
int plan_at_hinted(struct plan *p, struct span key, uint64_t ino, struct change **out)
{
	struct change *at = plan_find(p, key);
	if (!at) {
		struct record r = {0};
		int err = plan_check_read(p, mvcc_get_hinted(p->m, key, ino, MVCC_NEWEST, &r));
		if (err < 0 && err != -ENOENT)
			return err;
		at = append_change(p, key);
		at->record = r;
		at->live = err == 0;
		at->absent = !at->live;
		at->stored_blocks = at->live ? content_blocks(&r) : 0;
	}
	*out = at;
	return 0;
}

int plan_at(struct plan *p, struct span key, struct change **out)
{
	return plan_at_hinted(p, key, 0, out);
}

int plan_at_copy(struct plan *p, struct span key, struct change **out)
{
	if ((*out = plan_find(p, key)))
		return 0;
	void *copy = xmalloc(key.size + 1);
	span_copy(copy, key);
	writer_raw(&p->copies, &copy, sizeof(copy));
	return plan_at(p, (struct span){copy, key.size}, out);
}

/* Returns the error for the missing `key`: -ENOTDIR if an ancestor is a file, else -ENOENT. */
int plan_absent(struct plan *p, struct span key)
{
	struct change *at;
	do {
		if (key.size == 0)
			return -ENOENT;
		key = key_parent(key);
		int err = plan_at(p, key, &at);
		if (err < 0)
			return err;
	} while (!at->live);
	return change_is_dir(at) ? -ENOENT : -ENOTDIR;
}

/* Finds the existing file that the command names, by inode number if it has one, or else by key. */
int plan_target(struct plan *p, const struct command *c, struct change **out)
{
	struct span key = c->key;
	if (c->ino != 0) {
		int size = plan_check_read(p, mvcc_key_of(p->m, c->ino, p->ino_key));
		if (size < 0)
			return size == -ENOENT ? -ESTALE : size;
		key = (struct span){p->ino_key, (size_t)size};
	}
	int err = plan_at_hinted(p, key, c->ino, out);
	if (err < 0)
		return err;
	return (*out)->live ? 0 : plan_absent(p, key);
}

int plan_parent(struct plan *p, struct span key, struct change **out)
{
	struct change *at;
	int err = plan_at(p, key_parent(key), &at);
	if (err < 0)
		return err;
	if (!at->live)
		return plan_absent(p, at->key);
	if (!change_is_dir(at))
		return -ENOTDIR;
	*out = at;
	return 0;
}

/* Counts the parent directories of `key` that do not exist yet. Returns -ENOTDIR if one of them is
 * a file, or is a name that open(O_EXCL) has reserved for a file. */
static int missing_above(struct plan *p, const struct command *c, struct span key, uint32_t *out)
{
	struct change *at;
	uint32_t missing = 0;
	for (;; missing++) {
		/* Only a salvaged store can lack its root directory. */
		if (key.size == 0)
			return -ENOENT;
		key = key_parent(key);
		int err = plan_at(p, key, &at);
		if (err < 0)
			return err;
		if (at->live)
			break;
		if (plan_reserved(p, c, key))
			return -ENOTDIR;
	}
	*out = missing;
	return change_is_dir(at) ? 0 : -ENOTDIR;
}

/* Gets the parent directory of `key`, and plans to create missing ancestors from the top down. */
int plan_make_parent(struct plan *p, const struct command *c, struct span key, struct change **out)
{
	uint32_t missing;
	int err = missing_above(p, c, key, &missing);
	if (err < 0)
		return err;
	for (; missing > 0; missing--) {
		struct span dir = key;
		for (uint32_t i = 0; i < missing; i++)
			dir = key_parent(dir);
		struct change *at;
		struct change *parent;
		if ((err = plan_at(p, dir, &at)) < 0 ||
		    (err = plan_at(p, key_parent(dir), &parent)) < 0)
			return err;
		if (at->action != CHANGE_NONE) /* This plan deletes it. */
			return -EINVAL;
		plan_create(p, c, parent, at, S_IFDIR | 0777, PLAN_UMASK);
	}
	return plan_at(p, key_parent(key), out);
}

void plan_touch(struct change *dir, int32_t links)
{
	ASSERT(dir->live);
	ASSERT(change_is_dir(dir));
	if (dir->action == CHANGE_NONE)
		dir->action = CHANGE_TOUCH;
	dir->links += links;
}

void plan_set_xattrs(struct change *at, struct writer *xattrs)
{
	writer_free(&at->xattrs);
	at->xattrs = *xattrs;
	at->record.xattrs = span_of_writer(xattrs);
	*xattrs = (struct writer){0};
}

/* Every change advances the ctime, even if the machines' clocks differ slightly, so programs can
 * detect changes by it. A ctime over a second in the future came from a wrong clock, and is
 * reset. */
int64_t plan_ctime(const struct plan *p, int64_t ctime_ns)
{
	if (p->changed_ns > ctime_ns || ctime_ns - p->clock_ns > CLOCKS_DIFFER_NS)
		return p->changed_ns;
	return p->clock_ns > ctime_ns ? p->clock_ns : ctime_ns + 1;
}

/* Returns true if a file that the revision `deleted` has removed from `dir` passes its owner on. It
 * does not if `dir` has changed hands since, or its former user would get what root puts there. */
static bool owner_lingers(struct plan *p, struct span dir, uint64_t deleted)
{
	struct record then = {0}, now = {0};
	struct mvcc_commit commit;
	bool lingers = plan_check_read(p, mvcc_commit_of(p->m, deleted, &commit)) == 0 &&
		       p->time_ns - commit.time_ns < OWNER_RECALL_NS &&
		       plan_check_read(p, mvcc_get(p->m, dir, deleted - 1, &then)) == 0 &&
		       plan_check_read(p, mvcc_get(p->m, dir, MVCC_NEWEST, &now)) == 0 &&
		       span_equal(tree_owner(then.xattrs), tree_owner(now.xattrs));
	record_done(&then);
	record_done(&now);
	return lingers;
}

/* Gives a new file the owner name of the file that last had its path, because editors save by
 * deleting a file and creating it again. The name is added to `xattrs`. */
void plan_recall_owner(struct plan *p, struct span key, uint32_t mode, struct writer *xattrs)
{
	struct mvcc_version last;
	struct record was = {0};
	/* Nodes sweep history up to the key's floor at different times, so it must not be read. */
	if (mvcc_version_at(p->m, key, mvcc_revision(p->m), &last) < 0 || !last.tombstone ||
	    last.rev.main <= mvcc_key_floor(p->m, key) || mvcc_format(p->m) < MVCC_FORMAT_10)
		return;
	plan_check_read(p, mvcc_get(p->m, key, last.rev.main - 1, &was));
	struct span owner = tree_owner(was.xattrs);
	/* Root's name stays root's, or the file would go to the owner of its directory. */
	if (owner.size > 0 && !span_is(owner, "root:root") &&
	    ((was.mode ^ mode) & S_IFMT || !owner_lingers(p, key_parent(key), last.rev.main)))
		owner = span_of_string(TREE_OWNER_NONE);
	tree_set_owner(xattrs, owner);
	record_done(&was);
}

void plan_create(struct plan *p, const struct command *c, struct change *parent, struct change *at,
		 uint32_t mode, uint32_t umask)
{
	ASSERT(!at->live);
	ASSERT(at->action == CHANGE_NONE);
	ASSERT(mode & S_IFMT);
	ASSERT(parent->key.size < at->key.size);
	struct writer xattrs = {0};
	acl_inherit(parent->record.xattrs, umask, &mode, &xattrs);
	plan_recall_owner(p, at->key, mode, &xattrs);
	plan_set_xattrs(at, &xattrs);
	struct record *r = &at->record;
	bool setgid_parent = parent->record.mode & S_ISGID;
	bool dir = S_ISDIR(mode);
	r->mode = setgid_parent && dir ? mode | S_ISGID : mode;
	r->uid = c->uid;
	r->gid = setgid_parent ? parent->record.gid : c->gid;
	r->nlink = dir ? 2 : 1;
	r->atime_ns = r->mtime_ns = r->ctime_ns = p->changed_ns;
	r->rewritten = S_ISREG(mode) ? mvcc_revision(p->m) + 1 : 0;
	at->live = at->created = true;
	plan_unreserve(p, at->key);
	plan_put(p, at);
	plan_touch(parent, dir);
}

/* Plans to store a new version of a key. The puts are committed in the order of these calls. */
void plan_put(struct plan *p, struct change *at)
{
	if (at->action == CHANGE_PUT)
		return;
	ASSERT(at->action != CHANGE_DELETE);
	plan_note_link(p, &at->record, at);
	at->action = CHANGE_PUT;
	*(p->last_put ? &p->last_put->next_put : &p->first_put) = at;
	p->last_put = at;
}

void plan_delete(struct plan *p, struct change *parent, struct change *at)
{
	ASSERT(at->live);
	ASSERT(at->action == CHANGE_NONE);
	ASSERT(parent->key.size == key_parent(at->key).size);
	plan_note_link(p, &at->record, NULL);
	at->live = false;
	at->action = CHANGE_DELETE;
	plan_touch(parent, -(int32_t)change_is_dir(at));
}

void plan_update(struct plan *p, struct change *at)
{
	ASSERT(at->live);
	plan_put(p, at);
	if (!at->created)
		at->record.ctime_ns = plan_ctime(p, at->record.ctime_ns);
}

void plan_each_change(struct plan *p, void (*fn)(struct plan *p, const struct change *at))
{
	for (size_t i = 0; i < p->count; i++)
		fn(p, plan_change(p, i));
}

bool plan_is_empty(const struct plan *p)
{
	for (size_t i = 0; i < p->count; i++)
		if (plan_change(p, i)->action != CHANGE_NONE)
			return false;
	return p->to_delete.size == 0 && p->moves.size == 0;
}

/* Stores a record with its revisions and version number. Only the main revision is set here, and
 * mvcc_put fills in the sub-revision. */
void plan_commit_record(struct plan *p, struct record *r, enum version_kind version)
{
	r->modified = (struct rev){.main = mvcc_next_revision(p->m)};
	if (version == KEY_FIRST_VERSION)
		r->created = r->modified;
	r->version = version == KEY_FIRST_VERSION ? 1 : r->version + 1;
	mvcc_put(p->m, r);
}

/* Stores a directory's new times and link count. An implicit directory (one made by an etcd put)
 * becomes an ordinary one, unless the command has maintained its entry count. */
static void commit_touch(struct plan *p, struct change *at)
{
	ASSERT(at->live);
	ASSERT(change_is_dir(at));
	struct record *r = &at->record;
	r->key = at->key;
	r->nlink += (uint32_t)at->links;
	r->mtime_ns = r->ctime_ns = plan_ctime(p, r->ctime_ns);
	r->flags = RECORD_TOUCH;
	if (!at->counted)
		r->implicit_entries = 0;
	mvcc_put(p->m, r);
}

/* Stores a created or changed key with its blocks, and gives a new file its inode number. */
static void commit_put(struct plan *p, struct change *at)
{
	ASSERT(at->action == CHANGE_PUT);
	ASSERT(at->live);
	struct record *r = &at->record;
	r->key = at->key;
	r->nlink += (uint32_t)at->links;
	if (r->ino == 0)
		r->ino = mvcc_next_ino(p->m);
	if (!at->counted)
		r->implicit_entries = 0;
	if (at->created || at->replaced)
		r->lease = plan_recorded_lease(p, at->lease);
	content_commit(p, at);
	r->flags = (r->flags & RECORD_DATABASE) | (at->attributes ? RECORD_ATTRIBUTES : 0);
	plan_commit_record(p, r, at->created ? KEY_FIRST_VERSION : KEY_NEXT_VERSION);
}

static bool exists_at(struct plan *p, struct span key, uint64_t revision)
{
	struct record r = {0};
	bool live = mvcc_get(p->m, key, revision, &r) == 0;
	record_done(&r);
	return live;
}

/* Moves the keys below renamed directories. Their records are read a second time, so that a
 * whole subtree need not stay in memory. If the disk fails now, the command is half stored, and
 * only a restart from the last commit is safe. */
static void commit_moves(struct plan *p)
{
	uint64_t before = mvcc_revision(p->m);
	struct reader moves = reader_over(p->moves.data, p->moves.size);
	while (reader_left(&moves) > 0) {
		struct record r = {0};
		struct span from = reader_bytes(&moves, MVCC_KEY_MAX);
		struct span to = reader_bytes(&moves, MVCC_KEY_MAX);
		ASSERT(!moves.failed);
		if (mvcc_get(p->m, from, before, &r) < 0)
			abort_because("the store cannot be read; check the disk, and start again");
		if (!p->swap || !exists_at(p, to, before)) /* In an exchange, `to` may move here. */
			mvcc_tombstone(p->m, from);
		r.key = to;
		r.lease = plan_moved_lease(p, from);
		r.implicit_entries = 0; /* A moved directory is an ordinary one (commit_touch). */
		r.flags &= RECORD_DATABASE; /* The others described the previous change. */
		plan_commit_record(p, &r, KEY_FIRST_VERSION);
		record_done(&r);
	}
}

static void commit_all(struct plan *p, enum change_action action,
		       void (*commit)(struct plan *p, struct change *at))
{
	for (size_t i = 0; i < p->count; i++)
		if (plan_change(p, i)->action == action)
			commit(p, plan_change(p, i));
}

static void commit_delete(struct plan *p, struct change *at)
{
	ASSERT(!at->live);
	mvcc_tombstone(p->m, at->key);
}

/* Attaches and detaches the changed keys in the lease table, and then applies any lease command.
 * Revoking a lease detaches all its keys at once, so they are skipped here. */
static void commit_leases(struct plan *p)
{
	bool revokes = p->lease && command_may_revoke(p->lease->type);
	for (size_t i = 0; i < p->count && !revokes; i++)
		plan_commit_lease(p, plan_change(p, i));
	plan_commit_leases(p);
}

/* Writes a validated plan to the store and to the replicated tables. The apply thread, or the
 * offline import, calls it between mvcc_begin and mvcc_end. It cannot fail, because mvcc has no
 * rollback. The order of the calls assigns the sub-revisions, which are part of the hash that nodes
 * compare, so it must be the same on all of them. */
void plan_commit(struct plan *p)
{
	ASSERT(!p->broken);
	struct reader to_delete = reader_over(p->to_delete.data, p->to_delete.size);
	while (reader_left(&to_delete) > 0)
		mvcc_tombstone(p->m, reader_bytes(&to_delete, MVCC_KEY_MAX));
	ASSERT(reader_done(&to_delete));
	commit_all(p, CHANGE_DELETE, commit_delete);
	for (struct change *at = p->first_put; at; at = at->next_put)
		commit_put(p, at);
	plan_commit_links(p);
	commit_moves(p);
	commit_all(p, CHANGE_TOUCH, commit_touch);
	plan_commit_reserved(p);
	plan_commit_expired_leases(p);
	commit_leases(p);
	plan_commit_locks(p);
	plan_commit_draft(p);
	plan_commit_owners(p);
	ext_plan_commit(p);
	if (p->compact_rev > 0)
		mvcc_compact(p->m, p->compact_rev);
	if (p->cuts.size > 0)
		mvcc_cut(p->m, p->cuts);
	if (p->early.revision > 0)
		early_compaction_set(p->m, &p->early);
}
