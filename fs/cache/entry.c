/* entry.c: builds the replies that give the kernel a dentry, and chooses their cache timeouts. A
 * key is a path in the store. An unhashed inode is one that later lookups do not find. A name is
 * stale if another machine has moved the directory; calls through it get ESTALE, sometimes only at
 * the request after the LOOKUP (defers_refusal). To raise inotify events, the thread replay_tid
 * replays remote changes as system calls. */
#include "fs/cache/entry.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "fs/cache/dentry_inval.h"
#include "fs/cache/last_lookup.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/cache/prune.h"
#include "fs/renamed/stale_dir.h"
#include "store/command/definitions.h"
#include "store/command/key_spelling.h"

#include <errno.h>
#include <limits.h>
#include <string.h>

struct path_name entry_parse(const struct fs *fs, const struct inode *parent, const char *name)
{
	return path_parse(name, parent == &fs->inodes.root ? IN_ROOT : IN_SUBDIR,
			  fs->config.rev_mark);
}

int entry_admissible(const struct fs *fs, const struct inode *parent, const char *name)
{
	if (parent->kind != INODE_DIR)
		return -EROFS;
	if (strlen(name) > NAME_MAX)
		return -ENAMETOOLONG;
	return entry_parse(fs, parent, name).shape == PATH_PLAIN ? 0 : -EINVAL;
}

int entry_cut_to_base(const struct fs *fs, const struct inode *parent, char *name)
{
	name[entry_parse(fs, parent, name).base_len] = '\0';
	return command_key_valid(span_of_string(name)) ? entry_admissible(fs, parent, name)
						       : -EINVAL;
}

/* Returns whether a regular file has this path. The key must be followed by a NUL. */
static bool is_regular_file(struct fs *fs, struct span key, enum spelling_scope scope)
{
	const char *text = key.data, *slash = memrchr(text, '/', key.size);
	struct inode *dir = inode_find_dir(&fs->inodes, entry_parent_at(fs, key, MVCC_NEWEST));
	struct inode *new_file =
		dir ? inode_created_at(&fs->inodes, dir, slash ? slash + 1 : text) : NULL;
	struct record r = {0};
	bool found = new_file || (scope == AMONG_ALL_FILES &&
				  mvcc_get(fs->mvcc, key, MVCC_NEWEST, &r) == 0 && S_ISREG(r.mode));

	record_done(&r);
	inode_put(&fs->inodes, new_file);
	inode_put(&fs->inodes, dir);
	return found;
}

/* An etcd key has a plain and an escaped file name. Returns -EEXIST if a file has the other one. */
int entry_check_spelling(struct fs *fs, struct inode *parent, const char *name,
			 enum spelling_scope scope)
{
	char key[INODE_KEY_SIZE];
	struct writer other = {0};
	int size = entry_key(fs, parent, name, key);
	bool has_other = size > 0 &&
			 kv_other_spelling((struct span){key, (size_t)size}, S_IFREG, &other) &&
			 other.size <= MVCC_KEY_MAX;

	writer_u8(&other, 0);
	bool taken =
		has_other && is_regular_file(fs, (struct span){other.data, other.size - 1}, scope);
	writer_free(&other);
	return taken ? -EEXIST : 0;
}

/* Returns -EPERM for a path in the hidden directory that has the definitions of adopted copies. */
int entry_check_protected(struct fs *fs, const struct inode *parent, const char *name)
{
	char key[INODE_KEY_SIZE];
	const int size = entry_key(fs, parent, name, key);

	return size > 0 && definitions_hide(fs->mvcc, (struct span){key, (size_t)size}) ? -EPERM
											: 0;
}

/* Writes the path of `name` in `parent` (NULL: of `parent` itself), and returns its length. */
int entry_key(struct fs *fs, const struct inode *parent, const char *name, char key[INODE_KEY_SIZE])
{
	int size = mvcc_key_in(fs->mvcc, parent->ino, name, key, NULL);

	return size == -ESTALE ? -ENOENT : size;
}

int entry_get(struct fs *fs, struct inode *parent, const char *name, struct record *r)
{
	int error = mvcc_get_in(fs->mvcc, parent->ino, name, r);

	return error == -ESTALE ? -ENOENT : error;
}

uint64_t entry_ino(struct fs *fs, const struct inode *parent, const char *name)
{
	struct rev stored;
	uint64_t ino;

	return mvcc_locate_in(fs->mvcc, parent->ino, name, &ino, &stored) == 0 ? ino : 0;
}

bool entry_is_taken(struct fs *fs, struct inode *parent, const char *name)
{
	/* New files come first, so one that is written back meanwhile is not missed. */
	struct inode *new_file = inode_created_at(&fs->inodes, parent, name);
	const bool taken = new_file || entry_ino(fs, parent, name) != 0;

	inode_put(&fs->inodes, new_file);
	return taken;
}

/* Returns the inode number that the directory of the path `key` had at `revision`, or 0. */
uint64_t entry_parent_at(struct fs *fs, struct span key, uint64_t revision)
{
	const char *slash = key.size ? memrchr(key.data, '/', key.size) : NULL;
	struct record r = {0};
	struct rev stored;
	uint64_t ino = 0;

	if (!slash)
		return MVCC_ROOT_INO;
	key.size = (size_t)(slash - (const char *)key.data);
	mvcc_locate(fs->mvcc, key, &ino, &stored);
	/* The index suffices if the directory has not changed after `revision`. */
	if (revision == MVCC_NEWEST || (ino && stored.main <= revision))
		return ino;
	int error = mvcc_get(fs->mvcc, key, revision, &r);
	if (error != -ENODATA) /* If `revision` was compacted, keep the newest. */
		ino = r.ino;
	record_done(&r);
	return ino;
}

bool entry_was_at(struct fs *fs, struct span key, uint64_t revision, uint64_t dir, const char *name)
{
	const char *text = key.data, *slash = memrchr(text, '/', key.size);
	size_t from = slash ? (size_t)(slash - text) + 1 : 0;

	return span_equal((struct span){text + from, key.size - from}, span_of_string(name)) &&
	       entry_parent_at(fs, key, revision) == dir;
}

struct fuse_entry_param entry_param(struct fs *fs, struct inode *n, const struct stat *st,
				    double name_seconds, double attr_seconds)
{
	int64_t now_ns = clock_mono_ns();

	n->dentry.looked_up_ns = now_ns;
	/* stale_dir_found sets named_ns for a directory, which may have moved since then. */
	if (name_seconds > 0 && n->kind != INODE_DIR)
		n->dentry.named_ns = now_ns;
	/* An OPEN that passes as a retry accepts an old version. The retried call may have been a
	 * stat(2), so each later call must look the name up itself. */
	if (now_ns < n->dentry.retry_until_ns)
		name_seconds = 0;
	if (n->kind == INODE_FILE && st->st_nlink > 1)
		n->dentry.named_linked = true;
	KEEP(fs, looked_up, fs, n);
	return (struct fuse_entry_param){.ino = inode_id(&fs->inodes, n),
					 .generation = n->generation,
					 .attr = attr_for_kernel(st),
					 .entry_timeout = name_seconds,
					 .attr_timeout = attr_seconds};
}

/* Replies with `n`, whose lookup the caller has counted, and with these cache timeouts. */
void entry_reply(struct request *rq, struct inode *n, const struct stat *st, double name_seconds,
		 double attr_seconds)
{
	if (rq->name) {
		inode_note_name(n, rq->inode, rq->name);
		inode_add_name(&rq->fs->inodes, n, rq->inode->ino, rq->name);
	}
	if (rq->name && name_seconds > 0 && n->kind == INODE_FILE && n->dentry.named_ns)
		rq->inode->dir.file_renewed_ns = clock_mono_ns();
	struct fuse_entry_param e = entry_param(rq->fs, n, st, name_seconds, attr_seconds);
	n->dentry.looked_up_by = rq->pid;
	if (rq->pid != rq->fs->replay_tid) { /* Only lookups by real programs count. */
		if (!n->dentry.first_walked_ns)
			n->dentry.first_walked_ns = n->dentry.looked_up_ns;
		n->dentry.walked_ns = n->dentry.looked_up_ns;
	}
	/* A temporary inode does not count, because the kernel may repeat this LOOKUP. */
	if (n->kind == INODE_FILE && rq->fs->config.linearizable && !rq->stale_dir.defers_refusal)
		last_lookup_note(rq, n);
	prune_charge(rq, n);
	request_record_reply(rq, 0);
	/* ENOENT: the kernel has aborted the request, so no FORGET will come for this lookup. */
	if (fuse_reply_entry(rq->req, &e) == -ENOENT)
		inode_forget(&rq->fs->inodes, n, 1);
	request_end(rq);
}

/* Returns whether the kernel's cached name of `n` has at least half of its timeout left. */
bool entry_is_kept(const struct inode *n)
{
	return n->dentry.named_ns &&
	       clock_mono_ns() - n->dentry.named_ns < (int64_t)(ENTRY_NAME_SECONDS / 2 * 1e9);
}

double entry_name_seconds(const struct fs *fs, const struct inode *n)
{
	bool cached = n->kind == INODE_DIR ? stale_dir_may_cache(n)
					   : !fs->config.linearizable && n->file.version;

	return cached ? ENTRY_NAME_SECONDS : 0;
}

bool entry_may_be_cached(const struct request *rq, const struct inode *n)
{
	int64_t named_ns = n->dentry.named_ns;

	/* The extra second is for the request to arrive. */
	return named_ns && rq->arrived_ns - named_ns < (int64_t)((ENTRY_NAME_SECONDS + 1) * 1e9);
}

double entry_attr_seconds(const struct inode *n)
{
	if (n->kind != INODE_DIR)
		return ATTR_DAY_SECONDS;
	/* After a move, force a GETATTR, which shows that the kernel has moved the dentry. */
	return n->dir.moved_by || page_inval_attr_is_paused(n) ? 0 : ENTRY_DIR_ATTR_SECONDS;
}

void entry_stat_dir(struct inode *n, const struct record *r, struct stat *st)
{
	int64_t names_ns = n->dir.names_ns;

	attr_from_record(r, 0, st);
	n->shown.mode = r->mode;
	n->shown.uid = r->uid;
	n->shown.gid = r->gid;
	/* names_ns is when a file that is not in the store yet last entered or left this directory.
	 * If that time is in the future, the clock has since been set back, so it is ignored. */
	if (names_ns > r->ctime_ns && names_ns <= clock_wall_ns())
		st->st_mtim = st->st_ctim = attr_time(names_ns);
}

/* The directory gets a separate, unhashed inode if moving its usual one here would hide a stale
 * name, or confuse a rename in progress (stale_dir.h). */
struct inode *entry_dir(struct fs *fs, struct inode *parent, const char *name, uint64_t ino,
			pid_t thread)
{
	struct inodes *t = &fs->inodes;
	struct inode *known = inode_find_dir(t, ino), *here = inode_at(t, parent, name);

	dentry_inval_dir(fs, known);
	/* A replay for inotify moves a directory in the table before the kernel does. So the kernel
	 * may still use a name that is expiring, wherever the table has the directory. */
	bool unhashed = known && (known != here || known->dir.expiring) &&
			thread != INODE_NO_THREAD &&
			(stale_dir_may_be_source(fs, known, thread) ||
			 stale_dir_must_stay(fs, known, parent));
	if (!unhashed && (!known || known != here) && thread != INODE_NO_THREAD)
		unhashed = stale_dir_stays_unhashed(fs, parent, thread);
	inode_put(t, known);
	inode_put(t, here);
	return unhashed ? inode_dir_unhashed(t, parent, name, ino)
			: inode_dir(t, parent, name, ino, thread);
}

/* Returns the inode for `r`, a record of the current tree, with a lookup counted, and fills *st. */
struct inode *entry_live(struct request *rq, const char *name, const struct record *r,
			 struct stat *st)
{
	struct inodes *t = &rq->fs->inodes;

	ASSERT(rq->inode->kind == INODE_DIR);
	if (S_ISDIR(r->mode)) {
		struct inode *n = entry_dir(rq->fs, rq->inode, name, r->ino, rq->pid);
		permission_note_sent(rq->fs, n, r);
		entry_stat_dir(n, r, st);
		return n;
	}
	attr_from_record(r, 0, st);
	/* The caller's next request must get ESTALE, but for a shared inode the kernel may send
	 * none: it caches link targets, and attributes from replies to other callers. */
	if (rq->stale_dir.defers_refusal)
		return inode_file_unhashed(t, r);
	/* A lookup may find a version of a file that this mount has just committed, while that
	 * writeback still counts as in flight. The lookup must then return the writer's inode. The
	 * case can't arise after a read barrier that a quorum has confirmed. */
	bool confirmed = rq->fs->config.linearizable && !rq->op.unconfirmed;
	return inode_file(t, r, confirmed ? VERSION_EXACT : VERSION_MAY_BE_IN_FLIGHT);
}

/* Replies with the file rq->reply.file, once the kernel has dropped its stale pages. */
static void reply_file(struct request *rq, int error)
{
	struct inode *n = rq->reply.file;

	(void)error;
	if (rq->stale_dir.defers_refusal) {
		/* Without cached attributes, stat(2) sends a request that can be refused. */
		stale_dir_defer(rq, n);
		entry_reply(rq, n, &rq->reply.attr, 0, 0);
	} else {
		entry_reply(rq, n, &rq->reply.attr, entry_name_seconds(rq->fs, n),
			    entry_attr_seconds(n));
	}
}

void entry_reply_live(struct request *rq, struct inode *n)
{
	if (n->kind == INODE_DIR) {
		entry_reply(rq, n, &rq->reply.attr, stale_dir_found(rq, n) ? ENTRY_NAME_SECONDS : 0,
			    entry_attr_seconds(n));
		return;
	}
	ASSERT(n->kind == INODE_FILE);
	ASSERT(!rq->reply.file);
	rq->reply.file = n;
	inode_hold(&rq->fs->inodes, n);
	page_inval_await(rq, n, reply_file);
}
