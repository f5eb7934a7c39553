/* leap.c: a "leap" advances the revision far ahead after a restore or recovery, so that lost
 * revision numbers are not reused. The metadata value "leaps" has, for each leap, oldest first, the
 * u64 revisions before and after it. */
#include "store/mvcc/leap.h"

#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

/* The distance of a leap if the clock is behind the revision. etcd's manual recommends it. */
#define FALLBACK_REVISIONS UINT64_C(1000000000)
/* Clients in Lua write numbers with 14 significant digits, and can't name a larger revision. */
#define LUA_REVISION_MAX UINT64_C(99999999999999)

static const struct span name = {LEAPS_META, sizeof LEAPS_META - 1};

int leaps_load(struct mvcc *m)
{
	void *value;
	size_t size;
	int error = mvcc_get_meta(m, name, &value, &size);
	if (error)
		return error == -ENOENT ? 0 : error;
	writer_raw(&m->leaps, value, size);
	free(value);
	return size % (2 * sizeof(uint64_t)) == 0 ? 0 : -EIO;
}

uint64_t mvcc_last_leap(struct mvcc *m)
{
	uint64_t last = 0;
	mvcc_lock_shared(m);
	for (struct reader r = reader_over(m->leaps.data, m->leaps.size); reader_left(&r) > 0;)
		last = reader_u64(&r);
	mvcc_unlock_shared(m);
	return last;
}

/* Returns the number that `revision` would have without leaps. mvcc_with_gaps is the inverse. */
uint64_t mvcc_without_gaps(struct mvcc *m, uint64_t revision)
{
	uint64_t count = revision;
	mvcc_lock_shared(m);
	for (struct reader r = reader_over(m->leaps.data, m->leaps.size); reader_left(&r) > 0;) {
		const uint64_t before = reader_u64(&r), after = reader_u64(&r);
		if (revision > before)
			count -= MIN(revision, after - 1) - before;
	}
	mvcc_unlock_shared(m);
	return count;
}

uint64_t mvcc_with_gaps(struct mvcc *m, uint64_t count)
{
	uint64_t revision = count;
	mvcc_lock_shared(m);
	for (struct reader r = reader_over(m->leaps.data, m->leaps.size); reader_left(&r) > 0;) {
		const uint64_t before = reader_u64(&r), after = reader_u64(&r);
		if (revision > before)
			revision += after - 1 - before;
	}
	mvcc_unlock_shared(m);
	return revision;
}

bool mvcc_is_lost(struct mvcc *m, uint64_t revision)
{
	/* Version 0.7.0 can compact into a gap. Listings then give the oldest state that number. */
	return mvcc_before_gap(m, revision) != revision && revision != mvcc_compact_revision(m);
}

/* A revision needs a record, so a leap stores the root directory's again, unchanged (RECORD_TOUCH).
 * If a salvage has dropped that record, this builds a new one with mode 0700, to be safe. */
static int leap_read_top(struct mvcc *m, struct record *out)
{
	int error = mvcc_get(m, (struct span){"", 0}, MVCC_NEWEST, out);
	out->flags = RECORD_TOUCH;
	if (error == -ENOENT)
		*out = (struct record){.modified = {1, 0},
				       .created = {1, 0},
				       .version = 1,
				       .ino = MVCC_ROOT_INO,
				       .mode = S_IFDIR | 0700,
				       .nlink = 2};
	return error == -ENOENT ? 0 : error;
}

/* Returns the revision that follows `before`: the clock in units of 100 microseconds, which has 14
 * digits until the year 2286. Version 0.7.0 counted microseconds. A store with such a number keeps
 * that unit, because the fallback would give two restores of one backup the same revisions. */
static uint64_t leap_target(uint64_t before, int64_t now_ns)
{
	const uint64_t unit_ns = before > LUA_REVISION_MAX ? 1000 : 100000;
	const uint64_t now = (uint64_t)MAX(now_ns, 0) / unit_ns;
	return now > before ? now : before + FALLBACK_REVISIONS;
}

/* Makes the leap's revision by storing the root record `top`. The revision's time is not from the
 * clock, since a wrong time would stay in later revisions. */
static void leap_commit(struct mvcc *m, struct record *top, int64_t now_ns)
{
	const uint64_t before = mvcc_revision(m);
	const int64_t last_ns = mvcc_last_time(m);
	mvcc_begin(m, mvcc_applied(m), m->state.term);
	m->writing.main = leap_target(before, now_ns);
	mvcc_raise_format(m, MVCC_FORMAT_8);
	writer_u64(&m->leaps, before);
	writer_u64(&m->leaps, m->writing.main);
	mvcc_put_meta(m, name, span_of_writer(&m->leaps));
	mvcc_put(m, top);
	mvcc_end(m, last_ns > 0 ? last_ns + 1 : 0);
}

int mvcc_leap(struct mvcc *m, int64_t now_ns)
{
	struct record top = {0};
	int error = leap_read_top(m, &top);
	if (!error)
		leap_commit(m, &top, now_ns);
	record_done(&top);
	return error;
}
