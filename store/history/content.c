/* content.c: compares versions of a file, and walks back to its previous different content. "Work"
 * counts the reads of a request, so that its cost can be limited. A walk's `position` is the
 * revision of the version that it visits, and `revision` that of its result. */
#include "store/history/content.h"

#include "store/mvcc/copy.h"
#include "store/mvcc/cut.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

/* Once a request has made this many reads of history, it compares no more file content. The search
 * for a file's previous content gives up at half this number. */
#define COMPARE_WORK_MAX (2 * HISTORY_WORK_MAX)
/* Programs create a file and fill it a moment later. So an empty version counts as one of the
 * file's past contents only if it lasted this long. */
#define EMPTY_LASTS_NS INT64_C(1000000000)

/* Returns true if two versions of one file have the very same stored block. */
static bool content_shares_block(struct mvcc *m, const struct record *a, const struct record *b,
				 uint32_t block)
{
	struct mvcc_block x, y;

	return a->ino == b->ino && mvcc_get_block(m, a, block, NULL, &x) == 0 &&
	       mvcc_get_block(m, b, block, NULL, &y) == 0 && x.main == y.main;
}

/* `b` is read first, because an older block is stored as a delta against the newer one. */
static int content_compare_blocks(struct mvcc *m, const struct record *a, const struct record *b,
				  uint64_t *work)
{
	uint8_t x[MVCC_BLOCK_BYTES], y[MVCC_BLOCK_BYTES];

	for (uint64_t at = 0; at < a->size; at += sizeof(x)) {
		*work += 2 * (MIN(a->size - at, sizeof(x)) / HISTORY_BYTES_PER_WORK + 1);
		if (content_shares_block(m, a, b, (uint32_t)(at / sizeof(x))))
			continue;
		ssize_t size = mvcc_read(m, b, at, y, sizeof(y));
		if (size < 0 || (size = mvcc_read(m, a, at, x, sizeof(x))) < 0)
			return (int)size;
		if (memcmp(x, y, (size_t)size) != 0)
			return 0;
	}
	return 1;
}

static bool content_same_shape(const struct record *a, const struct record *b)
{
	return ((a->mode ^ b->mode) & S_IFMT) == 0 && a->size == b->size && a->rdev == b->rdev;
}

/* Returns true if two versions of equal size are one file that was not rewritten in between. */
static bool content_not_rewritten(const struct record *a, const struct record *b)
{
	return a->ino == b->ino && a->rewritten > 0 && a->rewritten == b->rewritten;
}

/* Returns 1 if the content is equal, 0 if it differs or is too costly to compare, or an error. */
int history_same_content(struct mvcc *m, const struct record *a, const struct record *b,
			 uint64_t *work)
{
	if (S_ISDIR(a->mode) && S_ISDIR(b->mode))
		return 1;
	if (!content_same_shape(a, b))
		return 0;
	if (!S_ISREG(a->mode) || a->size <= MVCC_INLINE_MAX)
		return span_equal(a->data, b->data);
	if (content_not_rewritten(a, b))
		return 1;
	if (a->size > HISTORY_COMPARE_BYTES_MAX || *work > COMPARE_WORK_MAX)
		return 0;
	return content_compare_blocks(m, a, b, work);
}

/* Notes that the visited version `r` has the same content as the walk's current result. */
static void content_walk_note_equal(struct content_walk *w, const struct record *r)
{
	w->equal = true;
	w->equal_by_attributes = r->flags & RECORD_ATTRIBUTES;
	w->equal_ino = r->ino;
}

/* Makes the visited version `r` the current result of the walk back through a file's contents. */
static void content_walk_set_result(struct content_walk *w, const struct record *r)
{
	record_done(&w->record);
	w->record = *r;
	w->revision = w->position;
	w->readable = 0;
	content_walk_note_equal(w, r);
}

int content_walk_begin(struct content_walk *w, uint64_t revision)
{
	struct mvcc_version v;
	struct record r;
	int error = mvcc_version_at(w->m, w->key, revision, &v);

	if (error)
		return error;
	w->position = v.rev.main;
	if (!v.tombstone && !(error = mvcc_get(w->m, w->key, w->position, &r)))
		content_walk_set_result(w, &r);
	return error;
}

static bool content_walk_may_read(struct content_walk *w, uint64_t revision)
{
	return !w->may_read || w->may_read(w, revision);
}

/* Returns 1 if the older version `r` has the same content as the walk's current result. Bytes are
 * compared only if the caller may read both versions. */
static int content_walk_repeats(struct content_walk *w, const struct record *r)
{
	if (S_ISDIR(r->mode) || !content_same_shape(r, &w->record))
		return 0;
	/* No bytes are compared if the next newer version matched and changed only attributes. */
	if ((w->equal && w->equal_by_attributes && w->equal_ino == r->ino) ||
	    content_not_rewritten(r, &w->record))
		return 1;
	if (w->readable == 0) /* The permission is not checked yet. */
		w->readable = content_walk_may_read(w, w->revision) ? 1 : -1;
	if (w->readable < 0 || !content_walk_may_read(w, w->position))
		return 0;
	return history_same_content(w->m, r, &w->record, &w->work);
}

/* Returns 1 if `r` is an empty file that revision `end` replaced within a second. Programs create a
 * file and then fill it, so such a version does not count as a past content. */
static int content_walk_was_brief(struct content_walk *w, const struct record *r, uint64_t end)
{
	struct mvcc_commit from, to;

	if (!S_ISREG(r->mode) || r->size > 0 || w->position <= mvcc_key_floor(w->m, w->key))
		return 0;
	w->work += 2; /* For the two reads below. */
	int error = mvcc_commit_of(w->m, w->position, &from);
	if (error || (error = mvcc_commit_of(w->m, end, &to)))
		return error;
	return to.time_ns - from.time_ns < EMPTY_LASTS_NS && content_walk_may_read(w, w->position);
}

/* Visits the next older version of the file. Returns 1 if that version is skipped: a deletion, a
 * repeat of the same content, or a file that was briefly empty. */
static int content_walk_visit(struct content_walk *w)
{
	uint64_t end = w->position;
	struct mvcc_version v;
	struct record r;

	if (end <= w->floor || end <= 1) /* The caller's lower bound, or the empty store. */
		return -ENOENT;
	if (++w->work > HISTORY_WORK_MAX)
		return -E2BIG;
	int result = mvcc_version_at(w->m, w->key, end - 1, &v);
	if (result)
		return result;
	w->position = v.rev.main;
	if (v.tombstone) {
		w->equal = false;
		return 1;
	}
	if ((result = mvcc_get(w->m, w->key, w->position, &r)))
		return result;
	result = content_walk_repeats(w, &r);
	w->equal = false;
	if (result == 1) {
		content_walk_note_equal(w, &r);
		w->left_since = w->position;
	} else if (result == 0 && (result = content_walk_was_brief(w, &r, end)) == 0) {
		content_walk_set_result(w, &r);
		return 0;
	}
	record_done(&r);
	return result;
}

int content_walk_step(struct content_walk *w)
{
	int result;

	w->left_since = w->revision;
	while ((result = content_walk_visit(w)) == 1)
		continue;
	return result;
}

void content_walk_done(struct content_walk *w)
{
	record_done(&w->record);
}
