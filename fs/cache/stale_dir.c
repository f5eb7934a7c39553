/* stale_dir.c: resolves a directory's path in the store, as the kernel would, after another machine
 * has moved or replaced the directory. */
#include "fs/cache/stale_dir.h"

#include "fs/cache/permission.h"
#include "fs/fuse/caller.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

/* One path walk in the store reads at most this many records. The longest path without symbolic
 * links needs half as many. */
#define STEPS_MAX 4096
#define LINKS_MAX 8
/* The lookup of a directory by inode number is tried this often, because a rename can race with
 * it. */
#define LOOKS_MAX 8

/* A walk of a path in the store, at one revision. */
struct walk {
	const struct request *rq;
	struct credentials caller;
	uint64_t revision;
	/* The path, as a key of the store, that the path walk has resolved so far. */
	char key[INODE_KEY_SIZE];
	size_t size;
	struct record at; /* The record stored under `key`. */
	int steps;
	int links; /* The number of symbolic links that the walk has met. */
};

static int walk_read(struct walk *w)
{
	record_done(&w->at);
	w->at = (struct record){0};
	int error = mvcc_get(w->rq->fs->mvcc, (struct span){w->key, w->size}, w->revision, &w->at);
	return error && error != -ENOENT ? -ESTALE : error;
}

/* Advances a path walk in the store by one path component, `name`, without following a symbolic
 * link. */
static int walk_step(struct walk *w, const char *name, size_t size)
{
	size_t from = w->size + (w->size > 0);

	if (!S_ISDIR(w->at.mode))
		return -ENOTDIR;
	if (w->rq->uid && permission_decide(w->rq, &w->caller, &w->at, X_OK) != 0)
		return -ESTALE;
	if (from + size > MVCC_KEY_MAX || ++w->steps > STEPS_MAX)
		return -ESTALE;
	w->key[w->size] = '/';
	memcpy(w->key + from, name, size);
	w->size = from + size;
	return walk_read(w);
}

static int walk_path(struct walk *w, struct span path);

/* Follows the symbolic link that the walk has reached. The key of its directory has `dir_size`
 * bytes. Links that are absolute or contain ".." give -ESTALE, because bind mounts can change their
 * meaning. So do links to old revisions, such as NAME@120. */
static int walk_link(struct walk *w, size_t dir_size)
{
	struct record link = w->at;
	const char *target = link.data.data;
	size_t size = link.data.size;
	bool plain = size > 0 && target[0] != '/' && !memmem(target, size, "..", 2) &&
		     !memchr(target, w->rq->fs->config.rev_mark, size);

	w->at = (struct record){0};
	w->size = dir_size;
	int error = ++w->links <= LINKS_MAX && plain ? walk_read(w) : -ESTALE;
	if (!error)
		error = walk_path(w, link.data);
	record_done(&link);
	return error;
}

static int walk_path(struct walk *w, struct span path)
{
	const char *text = path.data;
	int error = 0;

	for (size_t from = 0, size; from < path.size && !error; from += size + 1) {
		const char *slash = memchr(text + from, '/', path.size - from);
		size_t dir_size = w->size;
		size = slash ? (size_t)(slash - text) - from : path.size - from;
		if (size == 0 || (size == 1 && text[from] == '.'))
			continue;
		error = walk_step(w, text + from, size);
		if (!error && S_ISLNK(w->at.mode))
			error = walk_link(w, dir_size);
	}
	return error;
}

/* Prepares a path walk with the rights of the request's caller. End it with walk_end. */
static void walk_begin(struct walk *w, const struct request *rq)
{
	*w = (struct walk){.rq = rq};
	caller_init(&w->caller, rq->fs, rq->uid, rq->gid);
}

/* Walks the path of rq->inode from the root, in the newest revision. */
static int walk_to_dir(struct walk *w)
{
	char path[INODE_KEY_SIZE];
	int size = inode_key(&w->rq->fs->inodes, w->rq->inode, NULL, path, NULL);

	w->revision = mvcc_revision(w->rq->fs->mvcc);
	w->size = 0;
	int error = size < 0 ? -ESTALE : walk_read(w);
	return error ? error : walk_path(w, (struct span){path, (size_t)size});
}

/* Continues the path walk at the current path of the directory rq->inode, which may have been
 * renamed. As on a local disk, a process that has just looked a directory up may still use it after
 * a rename. */
static int walk_to_moved(struct walk *w)
{
	struct mvcc *m = w->rq->fs->mvcc;
	uint64_t ino = w->rq->inode->ino;

	for (int looks = 0; looks < LOOKS_MAX; looks++) {
		w->revision = mvcc_revision(m);
		int size = mvcc_key_of(m, ino, w->key);
		if (size < 0)
			break;
		w->size = (size_t)size;
		if (walk_read(w) == 0 && w->at.ino == ino)
			return 0;
	}
	return -ESTALE;
}

/* Ends a path walk, and returns `error`. On success *out receives the record that the walk has
 * reached. Otherwise that record is freed. */
static int walk_end(struct walk *w, int error, struct record *out)
{
	if (error)
		record_done(&w->at);
	else
		*out = w->at;
	return error;
}

/* Looks rq->name up at the old path of rq->inode, only to learn whether a new path walk would fail.
 * What lies there is never returned, because another user may have put it there. */
static int walk_to_missing(struct walk *w)
{
	int error = walk_to_dir(w);

	if (!error)
		error = walk_step(w, w->rq->name, strlen(w->rq->name));
	return error ? error : -ESTALE;
}

/* Returns whether a replay for inotify has ever moved rq->inode, and the directory has rq->name. A
 * late replay can give the inode a path that the caller never used. */
static bool is_in_replayed_dir(struct walk *w)
{
	const struct request *rq = w->rq;

	return inode_is_replayed_since(&rq->fs->inodes, rq->inode, 1) && walk_to_moved(w) == 0 &&
	       walk_step(w, rq->name, strlen(rq->name)) == 0;
}

int stale_dir_lookup(const struct request *rq, bool rewalked, struct record *out)
{
	struct walk w;

	walk_begin(&w, rq);
	if (rewalked && walk_to_moved(&w) == 0)
		return walk_end(&w, walk_step(&w, rq->name, strlen(rq->name)), out);
	int error = walk_to_missing(&w);
	/* A directory also looks stale while this mount renames it. Its old path must not decide
	 * that a name is missing, because the caller may have come through a descriptor. */
	if (!rewalked && error != -ESTALE &&
	    inode_is_renamed_since(&rq->fs->inodes, rq->inode, rq->arrived_ns)) {
		error = walk_to_moved(&w);
		if (!error)
			error = walk_step(&w, rq->name, strlen(rq->name));
	} else if (error != -ESTALE && is_in_replayed_dir(&w)) {
		error = -ESTALE;
	}
	return walk_end(&w, error ? error : -ESTALE, out);
}

int stale_dir_record(const struct request *rq, struct record *out)
{
	struct walk w;
	struct rev stored;

	if (mvcc_locate_inode(rq->fs->mvcc, rq->inode->ino, &stored) == 0)
		return mvcc_get_stored(rq->fs->mvcc, stored, out) == 0 ? 0 : -ESTALE;
	walk_begin(&w, rq);
	int error = walk_to_dir(&w);
	return walk_end(&w, error || w.links > 0 || !S_ISDIR(w.at.mode) ? -ESTALE : 0, out);
}
