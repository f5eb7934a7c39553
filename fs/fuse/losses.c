/* losses.c: counts and logs saves whose data was dropped. It also "marks" their files as incomplete
 * in a fixed table, so that rename(2) and link(2) fail and a script can't install a partial file. A
 * mark's `bars` says which of those calls it blocks. A slot with ino 0 is free. A lost new file's
 * mark also has a digest of its `name`. KEEP records a change for a restarted daemon. */
#include "fs/fuse/losses.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "fs/fuse/internal.h"
#include "store/command/author.h"
#include "store/command/tree.h"
#include "store/owners/id_map.h"
#include "store/tables/user_share.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const struct {
	const char *name, *text;
} reasons[LOSS_REASONS] = {
	[LOSS_REFUSED] = {"refused", "a write was refused"},
	[LOSS_TIMEOUT] = {"timeout", "the cluster did not answer in time"},
	[LOSS_LOCK] = {"lock", "its lock was lost"},
	[LOSS_NAME] = {"name", "another machine has taken its name or its directory"},
	[LOSS_KEEPER] = {"keeper", "no daemon started within keep_mount="},
	[LOSS_CRASH] = {"crash", "it can't be recovered from the previous daemon"},
	[LOSS_UNMOUNT] = {"unmount", "the file was still open at unmount"},
	[LOSS_DELETED] = {"deleted", "another machine has deleted or replaced the file"},
	[LOSS_UNKNOWN] = {"unknown", "it may have taken effect already"},
};

const char *loss_reason_name(enum loss_reason reason)
{
	return reasons[reason].name;
}

static const char *advice_for(enum loss_reason reason)
{
	if (reason == LOSS_LOCK)
		return "the lock's next holder may own the file now";
	if (reason == LOSS_DELETED)
		return "later writes are lost too, so make the writer reopen the file";
	if (reason == LOSS_UNKNOWN)
		return "check the file before you write it again";
	return "write the file again";
}

void losses_report(struct fs *fs, const char *path, uint32_t uid, uint64_t bytes,
		   enum loss_reason reason, int error)
{
	char size[40] = "";

	fs->fuse->losses.reported_ns = clock_mono_ns();
	fs->fuse->losses.counts[reason]++;
	/* The daemon has no bytes of a write that was refused, or of a damaged journal. */
	if (bytes)
		snprintf(size, sizeof(size), " of %llu bytes", (unsigned long long)bytes);
	log_error("a save%s by user %u is dropped, because %s (%s); %s: %s/%s", size,
		  uid_to_local(uid), reasons[reason].text, strerror(-error), advice_for(reason),
		  fs->config.mountpoint, path);
}

void losses_report_unnamed(struct fs *fs, uint64_t count)
{
	fs->fuse->losses.counts[LOSS_UNMOUNT] += count;
	fs->fuse->losses.reported_ns = clock_mono_ns();
	log_error("%llu saves are dropped with the old mount on %s; restore the files that were "
		  "open there with `tallyctl unsaved`, or rewrite them",
		  (unsigned long long)count, fs->config.mountpoint);
}

/* The caller of the next four functions holds the table's lock. */

/* Returns the slot of the file's mark, or t->end. For the number 0, it finds a free slot. */
static uint32_t slot_of(const struct losses *t, uint64_t ino)
{
	uint32_t slot = 0;

	while (slot < t->end && t->marks[slot].ino != ino)
		slot++;
	return slot;
}

/* Returns whether `a` is evicted before `b`: marks on names first, and then the oldest. */
static bool is_evicted_before(const struct loss_mark *a, const struct loss_mark *b)
{
	return !a->name == !b->name ? a->made_ns < b->made_ns : a->name != 0;
}

/* Returns a slot for another mark of this user, or LOSSES_MARKS_MAX. If the user's share is full,
 * the slot is that of the user's oldest mark. For root, it is that of the oldest mark of all. */
static uint32_t slot_for(const struct losses *t, uint32_t uid)
{
	uint32_t own = 0, oldest = LOSSES_MARKS_MAX;

	for (uint32_t slot = 0; slot < t->end; slot++) {
		const struct loss_mark *m = &t->marks[slot];
		if (!m->ino || (uid && m->uid != uid))
			continue;
		own++;
		if (own == 1 || is_evicted_before(m, &t->marks[oldest]))
			oldest = slot;
	}
	return user_share_allows(uid, own, t->marked, LOSSES_MARKS_MAX, 1) ? slot_of(t, 0) : oldest;
}

static void slot_set(struct fs *fs, uint32_t slot, struct loss_mark mark)
{
	struct losses *t = &fs->fuse->losses;

	ASSERT(slot < LOSSES_MARKS_MAX);
	t->marked += (mark.ino != 0) - (t->marks[slot].ino != 0);
	t->marks[slot] = mark;
	if (slot >= t->end)
		t->end = slot + 1;
	KEEP(fs, mark_changed, fs, slot, &mark);
}

void losses_mark(struct fs *fs, struct loss_mark mark)
{
	struct losses *t = &fs->fuse->losses;

	ASSERT(mark.ino != 0 && mark.error < 0);
	mark.made_ns = clock_mono_ns();
	mark.revision = mvcc_revision(fs->mvcc);
	pthread_mutex_lock(&t->lock);
	uint32_t slot = slot_of(t, mark.ino);
	if (slot == t->end) {
		slot = slot_for(t, mark.uid);
	} else {
		enum loss_bars had = t->marks[slot].bars;
		mark.bars = had == BARS_ALL || mark.bars == BARS_ALL ? BARS_ALL : had | mark.bars;
		mark.is_partial |= t->marks[slot].is_partial;
		mark.name = mark.name ? mark.name : t->marks[slot].name;
	}
	if (slot < LOSSES_MARKS_MAX)
		slot_set(fs, slot, mark);
	pthread_mutex_unlock(&t->lock);
}

void losses_restore(struct fs *fs, uint32_t slot, struct loss_mark mark)
{
	pthread_mutex_lock(&fs->fuse->losses.lock);
	slot_set(fs, slot, mark);
	pthread_mutex_unlock(&fs->fuse->losses.lock);
}

void losses_unmark(struct fs *fs, uint64_t ino)
{
	struct losses *t = &fs->fuse->losses;

	if (!t->marked)
		return;
	pthread_mutex_lock(&t->lock);
	uint32_t slot = slot_of(t, ino);
	if (slot < t->end)
		slot_set(fs, slot, (struct loss_mark){0});
	pthread_mutex_unlock(&t->lock);
}

struct loss_mark losses_get(struct fs *fs, uint64_t ino)
{
	struct losses *t = &fs->fuse->losses;

	if (!t->marked)
		return (struct loss_mark){0};
	pthread_mutex_lock(&t->lock);
	uint32_t slot = slot_of(t, ino);
	const struct loss_mark mark = slot < t->end ? t->marks[slot] : (struct loss_mark){0};
	pthread_mutex_unlock(&t->lock);
	return mark;
}

/* Returns whether the file's last rewrite may come from this mount. It could then be the first part
 * of the lost save, committed late, and must not clear the mark. Clients such as tallyctl on this
 * node have the same author, but either set `own_save` or (for a put) an mtime later than the mark.
 * A save through the mount has the mtime of its last write(2), which precedes `made_ns`. */
static bool may_be_rewritten_here(struct fs *fs, const struct record *r, int64_t made_ns)
{
	struct store_status node;
	struct mvcc_commit commit;
	struct author author;

	if (mvcc_commit_of(fs->mvcc, r->rewritten, &commit) != 0 || commit.author_size == 0)
		return true;
	struct reader in = reader_over(commit.author, commit.author_size);
	author_decode_all(&in, &author);
	store_status(fs->store, &node);
	int64_t age_ns = clock_mono_ns() - made_ns;
	bool is_put = r->modified.main == r->rewritten && r->mtime_ns == r->ctime_ns &&
		      r->mtime_ns > clock_wall_ns() - age_ns;
	return strcmp(author.node, node.name) == 0 && !author.own_save && !is_put;
}

/* Clears the file's mark if another machine or a client has rewritten the file since. */
void losses_review(struct fs *fs, uint64_t ino)
{
	struct losses *t = &fs->fuse->losses;
	const struct loss_mark mark = losses_get(fs, ino);
	struct record r = {0};

	if (mark.ino && file_newest_record(fs->mvcc, ino, &r) == 0 &&
	    !may_be_rewritten_here(fs, &r, mark.made_ns)) {
		pthread_mutex_lock(&t->lock);
		uint32_t slot = slot_of(t, ino);
		if (slot < t->end && t->marks[slot].revision < r.rewritten)
			slot_set(fs, slot, (struct loss_mark){0});
		pthread_mutex_unlock(&t->lock);
	}
	record_done(&r);
}

/* Moves a new file's mark to the inode number that the store has given it. */
void losses_renumber(struct fs *fs, uint64_t from, uint64_t to)
{
	struct loss_mark mark = losses_get(fs, from);

	if (!mark.ino || from == to)
		return;
	mark.ino = to;
	losses_mark(fs, mark);
	losses_unmark(fs, from);
}

uint64_t losses_name(uint64_t dir, const char *name)
{
	return UINT64_C(1) << 63 | dir << 32 |
	       crc32c(crc32c(0, &dir, sizeof(dir)), name, strlen(name));
}

/* Removes the user's mark on this name digest. Returns it, or zeros if it has expired. */
struct loss_mark losses_take_name(struct fs *fs, uint64_t name, uint32_t uid)
{
	struct losses *t = &fs->fuse->losses;
	struct loss_mark mark = {0};

	pthread_mutex_lock(&t->lock);
	for (uint32_t slot = 0; slot < t->end; slot++) {
		if (t->marks[slot].name != name || t->marks[slot].uid != uid)
			continue;
		if (clock_mono_ns() - t->marks[slot].made_ns < LOSSES_NAME_NS)
			mark = t->marks[slot];
		slot_set(fs, slot, (struct loss_mark){0});
	}
	pthread_mutex_unlock(&t->lock);
	return mark;
}

/* Returns the mark's error if the file must not be renamed or linked to an unused name, or 0. */
static int check_file(struct fs *fs, uint64_t ino)
{
	losses_review(fs, ino);
	const struct loss_mark mark = losses_get(fs, ino);
	struct record r = {0};
	bool refilled = mark.bars & BARS_WHILE_EMPTY &&
			file_newest_record(fs->mvcc, ino, &r) == 0 && r.size > 0;

	record_done(&r);
	return refilled || mark.bars == BARS_REPLACING ? 0 : mark.error;
}

/* Returns the error of a marked file below the directory with the key `dir`, or 0. */
static int check_below(struct fs *fs, struct span dir)
{
	uint64_t *inos = xcalloc(LOSSES_MARKS_MAX, sizeof(*inos));
	const uint32_t count = losses_marked(fs, inos);
	char key[MVCC_KEY_MAX];
	int error = 0;

	for (uint32_t i = 0; i < count && !error; i++) {
		const int size = mvcc_key_of(fs->mvcc, inos[i], key);
		if (size > 0 && tree_has(dir, (struct span){key, (size_t)size}))
			error = check_file(fs, inos[i]);
	}
	free(inos);
	return error;
}

int losses_check(struct fs *fs, uint64_t ino)
{
	char key[MVCC_KEY_MAX];
	struct record r = {0};
	const bool is_dir = ino && losses_has_marks(fs) &&
			    file_newest_record(fs->mvcc, ino, &r) == 0 && S_ISDIR(r.mode);
	const int size = is_dir ? mvcc_key_of(fs->mvcc, ino, key) : 0;

	record_done(&r);
	return size > 0 ? check_below(fs, (struct span){key, (size_t)size}) : check_file(fs, ino);
}

int losses_check_replacing(struct fs *fs, uint64_t ino)
{
	const int error = losses_check(fs, ino);
	const struct loss_mark mark = losses_get(fs, ino);

	return mark.bars & BARS_REPLACING ? mark.error : error;
}

uint32_t losses_marked(struct fs *fs, uint64_t inos[LOSSES_MARKS_MAX])
{
	struct losses *t = &fs->fuse->losses;
	uint32_t count = 0;

	pthread_mutex_lock(&t->lock);
	for (uint32_t slot = 0; slot < t->end; slot++)
		if (t->marks[slot].ino)
			inos[count++] = t->marks[slot].ino;
	pthread_mutex_unlock(&t->lock);
	return count;
}

bool losses_has_marks(const struct fs *fs)
{
	return fs->fuse->losses.marked != 0;
}

void losses_each(struct fs *fs,
		 void (*visit)(struct fs *fs, uint32_t slot, const struct loss_mark *mark))
{
	pthread_mutex_lock(&fs->fuse->losses.lock);
	for (uint32_t slot = 0; slot < fs->fuse->losses.end; slot++)
		visit(fs, slot, &fs->fuse->losses.marks[slot]);
	pthread_mutex_unlock(&fs->fuse->losses.lock);
}

uint64_t losses_count(const struct fs *fs, enum loss_reason reason)
{
	return fs->fuse->losses.counts[reason];
}

int64_t losses_reported_ns(const struct fs *fs)
{
	return fs->fuse->losses.reported_ns;
}
