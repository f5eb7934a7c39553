/* applied.c: after a restart, finds out from the store's history whether a request that the
 * previous daemon left unanswered has already taken effect. Its slot is its copy in shared memory.
 *
 * The kernel keeps the directory or the inode locked until the reply. So if this node has made just
 * that change since the request began, the request has made it. Running the request again would
 * fail with EEXIST or ENOENT, or would undo what other machines have done since. */
#include "ext/keep_mount/internal.h"

#include "fs/cache/entry.h"
#include "fs/fuse/own_revisions.h"
#include "fs/writeback/revalidate.h"
#include "store/owners/id_map.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#define BATCH_RECORDS 4096u

/* The change that a request asks for, and the search for it. */
struct change {
	struct fs *fs;
	const struct request_slot *slot;
	enum { NO_CHANGE, MAKES, REMOVES, RENAMES, SETS } what;
	struct inode *inode, *new_parent;
	const char *name, *new_name;
	char base[NAME_MAX + 1]; /* Holds new_name if the target is NAME@if@REV. */
	bool exchanges;
	/* The revision that has made the change, or 0, and the inode number of its file. */
	struct rev found;
	uint64_t ino;
};

/* Reads the kind of change, and its inodes and names, from the raw FUSE request. */
static void change_parse(struct change *c)
{
	static const struct {
		uint32_t opcode;
		int what;
		size_t name_offset;
	} changes[] = {{FUSE_MKDIR, MAKES, sizeof(struct fuse_mkdir_in)},
		       {FUSE_MKNOD, MAKES, sizeof(struct fuse_mknod_in)},
		       {FUSE_LINK, MAKES, sizeof(struct fuse_link_in)},
		       {FUSE_SYMLINK, MAKES, 0},
		       {FUSE_UNLINK, REMOVES, 0},
		       {FUSE_RMDIR, REMOVES, 0},
		       {FUSE_RENAME, RENAMES, sizeof(struct fuse_rename_in)},
		       {FUSE_RENAME2, RENAMES, sizeof(struct fuse_rename2_in)},
		       {FUSE_SETATTR, SETS, 0},
		       {FUSE_SETXATTR, SETS, FUSE_COMPAT_SETXATTR_IN_SIZE},
		       {FUSE_REMOVEXATTR, SETS, 0}};
	const struct fuse_rename2_in *rename = (const void *)c->slot->body;

	for (size_t i = 0; i < sizeof(changes) / sizeof(*changes); i++) {
		if (changes[i].opcode != c->slot->in.opcode)
			continue;
		c->what = changes[i].what;
		c->name = c->slot->body + changes[i].name_offset;
		c->new_name = c->name + strlen(c->name) + 1;
	}
	c->inode = kept_inode_find(c->fs, c->slot->in.nodeid);
	c->new_parent = c->what == RENAMES ? kept_inode_find(c->fs, rename->newdir) : NULL;
	if (c->new_parent && entry_parse(c->fs, c->new_parent, c->new_name).shape == PATH_IF) {
		snprintf(c->base, sizeof(c->base), "%s", c->new_name);
		entry_cut_to_base(c->fs, c->new_parent, c->base);
		c->new_name = c->base;
	}
	c->exchanges = c->slot->in.opcode == FUSE_RENAME2 && rename->flags & RENAME_EXCHANGE;
}

/* Returns whether the record has all the attributes that the SETATTR asks for. A time of "now" is
 * unknown, so a record passes for ATIME_NOW if its atime equals its mtime. */
static bool has_attributes(const struct fuse_setattr_in *set, const struct record *r)
{
	int64_t atime_ns = attr_time_ns((struct timespec){(time_t)set->atime, set->atimensec});
	int64_t mtime_ns = attr_time_ns((struct timespec){(time_t)set->mtime, set->mtimensec});
	uint32_t differs = ((set->mode ^ r->mode) & 07777 ? FATTR_MODE : 0) |
			   (set->uid != uid_to_local(r->uid) ? FATTR_UID : 0) |
			   (set->gid != gid_to_local(r->gid) ? FATTR_GID : 0) |
			   (set->size != r->size ? FATTR_SIZE : 0);

	if (set->valid & FATTR_ATIME_NOW ? r->atime_ns != r->mtime_ns : atime_ns != r->atime_ns)
		differs |= FATTR_ATIME;
	/* Any save sets the mtime to now, so accept only a truncation or an attribute change. */
	if (set->valid & FATTR_MTIME_NOW
		    ? !(set->valid & FATTR_SIZE) && !(r->flags & RECORD_ATTRIBUTES)
		    : mtime_ns != r->mtime_ns)
		differs |= FATTR_MTIME;
	return !(set->valid & differs);
}

/* Returns whether the version that `e` wrote reflects the SETATTR, SETXATTR or REMOVEXATTR. */
static bool reflects_attr_change(const struct change *c, const struct mvcc_event *e)
{
	const struct fuse_setxattr_in *xattr = (const void *)c->slot->body;
	size_t room = (size_t)((const char *)(c->slot + 1) - c->new_name);
	uint32_t op = c->slot->in.opcode;
	struct record r = {0};
	struct span value;

	if (mvcc_get_stored(c->fs->mvcc, e->rev, &r) != 0)
		return false;
	bool has = xattrs_find(r.xattrs, span_of_string(c->name), &value) == 0;
	bool set = op == FUSE_SETATTR ? has_attributes((const void *)c->slot->body, &r)
		   : op == FUSE_REMOVEXATTR
			   ? !has
			   : has && xattr->size <= room &&
				     span_equal(value, (struct span){c->new_name, xattr->size});
	record_done(&r);
	return set;
}

static bool replaces_file(struct fs *fs, const struct mvcc_event *e)
{
	struct record before = {0};
	bool replaces =
		mvcc_get(fs->mvcc, e->key, e->rev.main - 1, &before) == 0 && before.ino != e->ino;

	record_done(&before);
	return replaces;
}

/* Returns whether the event is exactly the change that the request asks for. */
static bool is_change(const struct change *c, const struct mvcc_event *e)
{
	uint64_t revision = e->rev.main;

	switch (c->what) {
	case MAKES:
		return e->type == MVCC_EVENT_PUT && e->created &&
		       S_ISDIR(e->mode) == (c->slot->in.opcode == FUSE_MKDIR) &&
		       entry_was_at(c->fs, e->key, revision, c->inode->ino, c->name);
	case REMOVES:
		return e->type == MVCC_EVENT_DELETE &&
		       entry_was_at(c->fs, e->key, revision - 1, c->inode->ino, c->name);
	case RENAMES:
		/* The history shows an exchange as new files under both names. */
		if (c->exchanges)
			return e->type == MVCC_EVENT_PUT &&
			       entry_was_at(c->fs, e->key, revision, c->new_parent->ino,
					    c->new_name) &&
			       replaces_file(c->fs, e);
		return e->type == MVCC_EVENT_RENAME &&
		       entry_was_at(c->fs, e->key, revision - 1, c->inode->ino, c->name) &&
		       entry_was_at(c->fs, e->to, revision, c->new_parent->ino, c->new_name);
	default:
		return e->type == MVCC_EVENT_PUT && e->ino == c->inode->ino &&
		       reflects_attr_change(c, e);
	}
}

/* Remembers the first matching event that this node has made for the requesting user. */
static void change_compare(void *ctx, const struct mvcc_event *e)
{
	struct change *c = ctx;
	const uint32_t uid = uid_to_cluster(c->slot->in.uid);

	if (c->found.main || !is_change(c, e) ||
	    !own_revisions_is_of_node(c->fs, e->rev.main, &uid))
		return;
	c->found = e->rev;
	c->ino = e->ino;
}

/* Sets c->found if the change was made. Returns -ETIMEDOUT if that is unknown: the history is
 * unreadable, or the old command could still commit (the store is not `settled`). */
static int change_search(struct change *c)
{
	struct rev from = {c->slot->revision + 1, 0};
	uint64_t end = mvcc_revision(c->fs->mvcc);
	int error = 0;

	while (!error && !c->found.main && from.main <= end)
		error = mvcc_events(c->fs->mvcc, &from, BATCH_RECORDS, change_compare, c);
	return c->found.main || (!error && c->fs->keep->settled) ? 0 : -ETIMEDOUT;
}

/* Answers a request that has created a name. The kernel may cache neither name nor attributes. */
static int reply_made(const struct change *c)
{
	struct fs *fs = c->fs;
	struct record r = {0};
	struct stat st;
	struct {
		struct fuse_out_header head;
		struct fuse_entry_out entry;
	} reply = {.head = {.len = sizeof(reply), .unique = c->slot->in.unique}};

	if (mvcc_get_stored(fs->mvcc, c->found, &r) != 0)
		return -ETIMEDOUT;
	attr_from_record(&r, 0, &st);
	struct inode *n = S_ISDIR(r.mode)
				  ? inode_dir_unhashed(&fs->inodes, c->inode, c->name, r.ino)
				  : inode_file(&fs->inodes, &r, VERSION_EXACT);
	inode_add_name(&fs->inodes, n, c->inode->ino, c->name);
	const struct fuse_entry_param e = entry_param(fs, n, &st, 0, 0);
	reply.entry = (struct fuse_entry_out){.nodeid = e.ino,
					      .generation = e.generation,
					      .attr = {.ino = st.st_ino,
						       .size = (uint64_t)st.st_size,
						       .mode = r.mode,
						       .nlink = r.nlink,
						       .uid = e.attr.st_uid,
						       .gid = e.attr.st_gid,
						       .rdev = (uint32_t)r.rdev}};
	record_done(&r);
	return write(fuse_session_fd(fs->session), &reply, sizeof(reply)) < 0 ? -EIO : 0;
}

/* Applies a removal or rename to the inode table, unless the previous daemon already has. */
static void update_inode_table(const struct change *c)
{
	struct inodes *t = &c->fs->inodes;
	struct inode *n = inode_at(t, c->inode, c->name);
	struct inode *other = c->new_parent ? inode_at(t, c->new_parent, c->new_name) : NULL;
	bool pending = n ? n->ino == c->ino : other && other->ino != c->ino;

	if (pending && c->what == REMOVES)
		inode_remove(t, n);
	else if (pending)
		inode_rename(t, c->inode, c->name, c->new_parent, c->new_name, c->exchanges);
	inode_put(t, n);
	inode_put(t, other);
}

/* Moves the file's inodes to the version that the request has made. If that version counted as
 * another machine's change, an open file would get a second inode. */
static void follow_version(const struct change *c)
{
	/* The reply to a SETATTR gives the kernel this inode's new attributes. */
	struct inode *replied = c->slot->in.opcode == FUSE_SETATTR ? c->inode : NULL;
	struct record r = {0};

	if (mvcc_get_stored(c->fs->mvcc, c->found, &r) == 0 && S_ISREG(r.mode))
		revalidate_made_here(c->fs, replied, &r);
	record_done(&r);
}

/* Returns whether a SETATTR must run again even if the history seems to have its change. That
 * version may be an unfinished save, committed after the crash, which the file's newer buffered
 * changes would overwrite. So with such changes (a journal), only a chmod or chown that they don't
 * affect is searched for. ftruncate(2) sends no command, and also changes its handle. */
static bool must_run_again(const struct change *c)
{
	const struct fuse_setattr_in *set = (const void *)c->slot->body;

	if (c->slot->in.opcode != FUSE_SETATTR || c->inode->kind != INODE_FILE)
		return false;
	if (set->valid & FATTR_SIZE && set->valid & FATTR_FH)
		return true;
	return c->inode->journal && (set->valid & (FATTR_SIZE | FATTR_ATIME | FATTR_MTIME) ||
				     c->inode->file.attr.mask & SET_PERMISSIONS ||
				     (set->valid & FATTR_MODE && set->mode & (S_ISUID | S_ISGID)));
}

/* Returns true after answering a request whose change took effect, or whose outcome is unknown. An
 * applied SETATTR is instead turned into a GETATTR, so that its reply has the attributes. */
bool kept_answer_if_applied(struct fs *fs, struct request_slot *slot)
{
	struct change c = {.fs = fs, .slot = slot};

	change_parse(&c);
	if (c.what == NO_CHANGE || (c.what != SETS && c.inode->kind != INODE_DIR))
		return false;
	if (must_run_again(&c)) {
		/* The journal may be gone after another crash, so no earlier version may count. */
		slot->revision = mvcc_revision(fs->mvcc);
		return false;
	}
	int error = change_search(&c);
	if (!error && !c.found.main)
		return false;
	if (!error && (c.what == SETS || c.what == MAKES))
		follow_version(&c);
	if (!error && slot->in.opcode == FUSE_SETATTR) {
		memset(slot->body, 0, sizeof(struct fuse_getattr_in));
		slot->in.opcode = FUSE_GETATTR;
		return false;
	}
	if (!error && c.what == MAKES)
		error = reply_made(&c);
	else if (!error && c.what != SETS)
		update_inode_table(&c);
	if (error || c.what != MAKES)
		handover_reply(fuse_session_fd(fs->session), slot->in.unique, error);
	return true;
}
