/* history.c: resolves NAME@120 or NAME@-2 to a read-only inode for the file at that revision, and
 * NAME@ to a directory of its versions. A key is a path in the store; a tombstone is a deletion. */
#include "fs/virtual/history.h"

#include "base/clock.h"
#include "fs/cache/entry.h"
#include "fs/cache/last_lookup.h"
#include "fs/fuse/offload.h"
#include "fs/virtual/history_access.h"
#include "store/history/change.h"
#include "store/history/content.h"
#include "store/mvcc/cut.h"
#include "store/mvcc/leap.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define VERSIONS_MODE (S_IFDIR | 0555)
#define SAVE_BYTES_MAX (64u << 20)
/* cp(1) first opens without O_CREAT, so a name must stay free for the thread's next call too. */
#define GIVE_WAY_NS (10 * NS_PER_S)

static void drop_tombstones(struct mvcc_version *v, size_t *count)
{
	size_t kept = 0;

	for (size_t i = 0; i < *count; i++) {
		if (!v[i].tombstone)
			v[kept++] = v[i];
	}
	*count = kept;
}

/* Returns whether the caller may read this version. The check counts towards the walk's limit. */
static bool step_may_read(struct content_walk *w, uint64_t revision)
{
	struct past_reader *reader = w->ctx;
	struct record r = {0};
	uint64_t before = reader->reads;
	bool may = past_read(reader, w->key, revision, R_OK, &r) == 0;

	w->work += reader->reads - before;
	record_done(&r);
	return may;
}

/* Returns 1 if a save has changed more than times and temporary files, else 0 or an error. The
 * answer would reveal whether two contents are equal, so `reader` must be allowed to read both. */
static int save_is_edit(struct save_walk *w, const struct save *s, struct past_reader *reader)
{
	for (size_t i = 0; i < s->count; i++) {
		const struct save_name *n = s->names[i];
		struct name_change c;
		int result = change_of(w->m, s, n, &c, &w->work);
		for (int side = OLD; !result && reader && side < SIDES &&
				     S_ISREG(c.entry[OLD].mode) && S_ISREG(c.entry[NEW].mode);
		     side++) {
			struct record r = {0};
			result = past_read(reader, n->key, c.revision[side], R_OK, &r);
			record_done(&r);
		}
		if (result ||
		    (c.aspects && (result = change_is_temporary(w->m, w->path, n, &c)) <= 0))
			return result < 0 ? result : 1;
		if (w->work > w->work_max)
			return -E2BIG;
	}
	return 0;
}

/* Finds the revision before the last `back` edits below a directory, as `tallyctl rollback`
 * does. */
static int revision_saves_back(const struct request *rq, struct span key, uint64_t back,
			       uint64_t *rev)
{
	struct past_reader reader = past_reader_of(rq);
	struct save_walk w = {.m = rq->fs->mvcc,
			      .path = key,
			      .at = {mvcc_revision(rq->fs->mvcc), 0},
			      .bytes_max = SAVE_BYTES_MAX,
			      .work_max = HISTORY_WORK_MAX};
	int result = 0;

	while (result >= 0 && back > 0) {
		struct save s;
		if ((result = save_read(&w, &s)) == 0)
			result = s.cut          ? -E2BIG
				 : s.count == 0 ? -ENOENT
						: save_is_edit(&w, &s, rq->uid ? &reader : NULL);
		back -= result == 1;
		*rev = s.first - 1;
		save_done(&s);
		w.work += reader.reads;
		reader.reads = 0;
	}
	past_reader_done(&reader);
	/* Before the end of a cut, edits are missing, so the count would be wrong. */
	return result < 0 ? result : *rev < mvcc_tree_floor(w.m, key) ? -ENODATA : 0;
}

/* Finds the revision that is `back` different contents before the present. For a deleted key, one
 * step back is its last content. Only versions that the caller may read are compared. */
static int revision_contents_back(const struct request *rq, struct span key, uint64_t back,
				  uint64_t *rev)
{
	struct past_reader reader = past_reader_of(rq);
	struct content_walk w = {.m = rq->fs->mvcc,
				 .key = key,
				 .may_read = rq->uid ? step_may_read : NULL,
				 .ctx = &reader};
	int error = content_walk_begin(&w, mvcc_revision(w.m));

	const bool steps_first = !error && w.record.mode == 0 && back > 0;
	if (steps_first)
		error = content_walk_step(&w);
	const bool is_tree = key.size == 0 || S_ISDIR(w.record.mode);
	for (uint64_t done = steps_first; !error && !is_tree && done < back; done++)
		error = content_walk_step(&w);
	*rev = w.revision;
	content_walk_done(&w);
	past_reader_done(&reader);
	return is_tree && back > 0 ? revision_saves_back(rq, key, back, rev) : error;
}

/* Reads a key at a revision. Revision 0 gives -ENOENT, because the store would read the present. */
static int read_at_revision(const struct request *rq, struct span key, uint64_t rev,
			    struct record *out)
{
	if (mvcc_is_lost(rq->fs->mvcc, rev)) /* Its history was deleted. */
		return -ENODATA;
	return rev ? past_get(rq, key, rev, 0, out) : -ENOENT;
}

/* Answers the lookup of NAME@ with a directory, if the key has at least one retained version. */
static void reply_versions(struct request *rq, struct span key)
{
	struct mvcc_version *v;
	size_t count;
	struct stat st;
	int error = mvcc_history_part(rq->fs->mvcc, key, 1, &v, &count);

	if (error) {
		request_reply(rq, error);
		return;
	}
	free(v);
	struct inode *n = inode_new(&rq->fs->inodes, INODE_VERSIONS, VERSIONS_MODE, key, 0);
	attr_synthetic(n->number, VERSIONS_MODE, &st);
	entry_reply(rq, n, &st, 0, 0);
}

/* Returns whether the store has a revision with a time after `time_ns`. Until it has, a future
 * commit could still get a timestamp at or before `time_ns`. */
static bool time_passed(struct fs *fs, int64_t time_ns)
{
	return time_ns < mvcc_last_time(fs->mvcc);
}

/* Returns whether this node has the revision or time that `p` names, and so needs no barrier. */
bool history_reached(struct fs *fs, const struct path_name *p)
{
	if (p->shape == PATH_REVISION)
		return p->number <= mvcc_revision(fs->mvcc);
	return p->shape == PATH_TIME && (p->no_date || time_passed(fs, p->end_ns));
}

/* Finds the revision that was current at the name's time. An invalid or future time has none. */
static int find_time(struct fs *fs, const struct path_name *p, uint64_t *rev)
{
	if (p->no_date)
		return -ENOENT;
	if (p->now) {
		*rev = mvcc_revision(fs->mvcc);
		return 0;
	}
	if (!time_passed(fs, p->time_ns) && p->time_ns > clock_wall_ns())
		return -ENOENT;
	return mvcc_revision_at(fs->mvcc, p->end_ns, rev);
}

static int find_revision(const struct request *rq, const struct path_name *p, struct span key,
			 uint64_t *rev)
{
	*rev = p->number;
	if (p->shape == PATH_REVISION)
		return 0;
	return p->shape == PATH_BACK ? revision_contents_back(rq, key, p->number, rev)
				     : find_time(rq->fs, p, rev);
}

/* Replies with an inode of an old revision. The dentry is not cached, because each caller needs its
 * own check against the current permissions. */
static void reply_inode(struct request *rq, struct inode *n)
{
	if (rq->uid && n->type == S_IFREG) /* The LOOKUP has passed a barrier for the OPEN. */
		last_lookup_note(rq, n);
	entry_reply(rq, n, &n->file.st, 0, ATTR_FOREVER_SECONDS);
}

static void reply_past(struct request *rq, const struct record *r, uint64_t rev)
{
	reply_inode(rq, inode_past(&rq->fs->inodes, rq->inode, r, rev));
}

bool history_give_way(const struct request *rq)
{
	struct calling_thread *caller = calling_thread_find(&rq->fs->callers, rq->pid);

	if (!caller || atomic_exchange(&caller->giving_way.number, 0) != rq->inode->number)
		return false;
	caller->giving_way.until_ns = clock_mono_ns() + GIVE_WAY_NS;
	return true;
}

/* Replies to the lookup of a name that gives way to a new file, as in `cp app app@$(date -Is)`. */
static void reply_giving_way(struct request *rq, const struct record *r, uint64_t rev)
{
	struct giving_way *way = &calling_thread_protect(&rq->fs->callers, rq->pid)->giving_way;
	const uint64_t name = inode_name_hash(rq->inode, rq->name);

	if (atomic_exchange(&way->name, name) == name && clock_mono_ns() < way->until_ns) {
		request_reply(rq, -ENOENT);
		return;
	}
	struct inode *n = inode_past(&rq->fs->inodes, rq->inode, r, rev);
	way->until_ns = 0;
	way->number = n->number;
	reply_inode(rq, n);
}

/* Answers the LOOKUP of a name such as NAME@120, NAME@10m or NAME@ in the current tree. */
void history_lookup(struct request *rq, int error)
{
	struct path_name p = entry_parse(rq->fs, rq->inode, rq->name);
	char base[NAME_MAX + 1], text[INODE_KEY_SIZE];
	struct record r = {0};
	uint64_t rev, newest;

	bool may_be_file = p.shape == PATH_PLAIN;
	if (may_be_file)
		p = path_parse_unreserved(rq->name, rq->fs->config.rev_mark, clock_wall_ns());
	snprintf(base, sizeof(base), "%.*s", (int)p.base_len, rq->name);
	int size =
		mvcc_key_in(rq->fs->mvcc, rq->inode->ino, p.base_len ? base : NULL, text, &newest);
	if (!error && size < 0)
		error = size == -ESTALE ? -ENOENT : size;
	struct span key = {text, size < 0 ? 0 : (size_t)size};
	if (!error && p.shape == PATH_VERSIONS) {
		if (p.base_len)
			reply_versions(rq, key);
		else
			request_reply(rq, -ENOENT); /* A bare "@" names no file. */
		return;
	}
	if (!error)
		error = find_revision(rq, &p, key, &rev);
	/* After the revision `newest`, another directory may have this one's path. */
	if (!error && rev > newest && p.shape != PATH_REVISION)
		rev = newest;
	if (!error)
		error = read_at_revision(rq, key, rev, &r);
	if (error) {
		/* Names such as NAME@10m are also allowed for real files. If such a name selects no
		 * readable old version, the error must be ENOENT, so that it can be created. */
		bool absent = error == -ESTALE ||
			      (may_be_file && (error == -ENODATA || error == -EACCES));
		request_reply(rq, absent ? -ENOENT : error);
		return;
	}
	if (p.now && p.base_len == 0)
		reply_inode(rq, inode_now(&rq->fs->inodes, rq->inode, &r, rev));
	else if (may_be_file && fnmatch("?*[:.A-Z]*", rq->name + p.base_len, 0) == 0)
		reply_giving_way(rq, &r, rev); /* It has an offset, a fraction or a capital unit. */
	else
		reply_past(rq, &r, rev);
	record_done(&r);
}

/* Writes the path of `name` (NULL: of `n` itself) in an old directory. Returns its length. */
int revision_key(const struct inode *n, const char *name, char key[INODE_KEY_SIZE])
{
	int size = snprintf(key, INODE_KEY_SIZE, "%s%s%s", n->virt.key,
			    n->virt.key_size && name ? "/" : "", name ? name : "");

	return size < (int)INODE_KEY_SIZE ? size : -ENAMETOOLONG;
}

/* Writes the key that a LOOKUP asks for, and returns its length. Sets *rev only if the name selects
 * a revision that later commits can't change. */
static int find_fixed_key(const struct request *rq, char key[INODE_KEY_SIZE], uint64_t *rev)
{
	const struct path_name p = entry_parse(rq->fs, rq->inode, rq->name);
	char base[NAME_MAX + 1];

	if (rq->inode->kind == INODE_PAST) {
		*rev = rq->inode->virt.rev;
		return revision_key(rq->inode, rq->name, key);
	}
	if (!history_reached(rq->fs, &p) || find_revision(rq, &p, (struct span){0}, rev))
		return -ENOENT;
	snprintf(base, sizeof(base), "%.*s", (int)p.base_len, rq->name);
	return entry_key(rq->fs, rq->inode, p.base_len ? base : NULL, key);
}

enum rights_check { WITHOUT_RIGHTS, WITH_RIGHTS };

/* Returns whether a LOOKUP names an old directory. WITH_RIGHTS, the caller must reach it too. */
static bool finds_directory(const struct request *rq, enum rights_check check)
{
	char text[INODE_KEY_SIZE];
	struct record r = {0};
	uint64_t rev = 0;
	const int size = find_fixed_key(rq, text, &rev);
	const struct span key = {text, (size_t)size};
	const bool found = size >= 0 && rev != 0 &&
			   (check == WITH_RIGHTS ? read_at_revision(rq, key, rev, &r)
						 : mvcc_get(rq->fs->mvcc, key, rev, &r)) == 0 &&
			   S_ISDIR(r.mode);

	record_done(&r);
	return found;
}

/* Only a success is answered without a barrier, because a refusal could be outdated. */
static void lookup_without_barrier(struct request *rq, int error)
{
	if (error || finds_directory(rq, WITH_RIGHTS))
		request_resume(rq, error);
	else
		offload_read(rq, request_pop(rq));
}

void history_lookup_read(struct request *rq, request_step *next)
{
	if (rq->uid && offload_read_is_recent(rq) && finds_directory(rq, WITHOUT_RIGHTS)) {
		request_push(rq, next);
		offload(rq, lookup_without_barrier);
	} else {
		offload_read(rq, next);
	}
}

static void lookup_below_now(struct request *rq, int error)
{
	char text[INODE_KEY_SIZE];
	struct record r = {0};
	uint64_t rev = rq->inode->virt.rev;
	int size = revision_key(rq->inode, rq->name, text);

	if (!error)
		error = size < 0 ? size
				 : read_at_revision(rq, (struct span){text, (size_t)size}, rev, &r);
	if (error) {
		request_reply(rq, error);
		return;
	}
	reply_past(rq, &r, rev);
	record_done(&r);
}

void history_lookup_below(struct request *rq, int error)
{
	if (error || rq->uid == 0)
		lookup_below_now(rq, error ? error : store_readable(rq->fs->store));
	else
		history_lookup_read(rq, lookup_below_now);
}

int history_list(struct fs *fs, const struct inode *n, struct mvcc_version **out, size_t *count)
{
	int error =
		mvcc_history(fs->mvcc, (struct span){n->virt.key, n->virt.key_size}, out, count);

	if (!error)
		drop_tombstones(*out, count);
	return error;
}

/* Returns whether NAME@ lists this revision. As in mvcc_history, the revision must have created a
 * version, or be the oldest that the name has. */
static bool is_version(struct fs *fs, const struct record *r, uint64_t rev)
{
	return (r->stored.main == rev && !(r->flags & RECORD_TOUCH)) ||
	       rev == mvcc_key_floor(fs->mvcc, r->key);
}

void history_lookup_version(struct request *rq, int error)
{
	char *end;
	struct record r = {0};
	uint64_t rev = strtoull(rq->name, &end, 10);

	if (!error && (*end || rq->name[0] < '1' || rq->name[0] > '9'))
		error = -ENOENT; /* Only plain decimal numbers, without a sign or leading zeros. */
	if (!error)
		error = read_at_revision(
			rq, (struct span){rq->inode->virt.key, rq->inode->virt.key_size}, rev, &r);
	if (!error && !is_version(rq->fs, &r, rev))
		error = -ENOENT;
	if (error)
		request_reply(rq, error);
	else
		reply_past(rq, &r, rev);
	record_done(&r);
}
