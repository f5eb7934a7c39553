/* Fuzzes a mirror's store with the answers of an upstream that lies.
 *
 * The mirror begins with an honest copy. The input is a sequence of steps, each with an enum
 * mirror_step and a length-prefixed answer. Afterwards the store is read, passed on to another
 * mirror, compacted and opened again. It must hold nothing from outside its paths. All checksums
 * are 0, since a liar can compute them. */
#include "base/error.h"
#include "tests/fuzz/fuzz.h"

#include "store/datadir.h"
#include "ext/mirror/feed/page.h"
#include "ext/mirror/follow/check.h"
#include "ext/mirror/follow/jump.h"
#include "ext/mirror/follow/replay.h"
#include "store/mvcc/copy.h"
#include "ext/mirror/tables/labels.h"
#include "tests/fuzz/feed_store.h"

#include <sys/param.h>
#include <time.h>

#define STEPS_MAX 8u
#define PAUSE_NS 100000
#define READ_BYTES (2 * MVCC_BLOCK_BYTES)

static struct mirror_paths paths;
static struct page first_copy;
static struct feed_position first_position;

struct copy {
	const char *data;
	struct mvcc *m;
	struct journal journal;
	struct jump *jump;
};

static void setup(void)
{
	fuzz_weak_crc = true;
	struct mvcc *member = feed_store_open();
	paths = feed_store_paths();
	first_position = feed_store_position(member, FEED_STORE_FIRST);
	FUZZ_CHECK(page_jump(member, &paths, 0, &(struct feed_cursor){.rev.main = FEED_STORE_FIRST},
			     &first_copy) == 0);
	mvcc_close(member);
}

static int open_store(struct copy *c)
{
	char dir[DATADIR_PATH_BYTES];
	struct error why;

	datadir_path(c->data, DATADIR_STORE, dir);
	return mvcc_open(&(struct mvcc_config){.dir = dir, .sparse = true}, &c->m, &why);
}

/* --- the steps, which do what ext/mirror/follow/follow*.c do with an answer --- */

static void compact_to(struct mvcc *m, uint64_t revision)
{
	const uint64_t oldest = mvcc_last_stored(m, revision);

	if (oldest <= mvcc_compact_revision(m))
		return;
	mvcc_begin(m, mvcc_applied(m) + 1, 0);
	mvcc_compact(m, oldest);
	mvcc_end(m, 0);
}

static void follow(struct copy *c, const struct feed_answer *a)
{
	FUZZ_CHECK(journal_append(&c->journal, a->items,
				  a->cursor.rev.main == 0 ? JOURNAL_LAST : JOURNAL_MORE) == 0);
	if (!c->journal.sealed)
		return;
	const int error = replay_journal(c->m, &paths, &c->journal);
	FUZZ_CHECK(journal_clear(&c->journal, JOURNAL_NO_SYNC) == 0 && mvcc_flush(c->m) == 0);
	if (error)
		return;
	if (a->position.revision > mvcc_revision(c->m))
		mvcc_skip(c->m, a->position.revision, a->position.time_ns);
	compact_to(c->m, MIN(a->compact_revision, a->position.revision));
}

static void drop_jump(struct copy *c)
{
	jump_free(c->jump);
	c->jump = NULL;
}

static void jump(struct copy *c, const struct feed_answer *a, enum mirror_step kind)
{
	struct mvcc *next;

	if (!c->jump && a->position.revision <= mvcc_revision(c->m))
		return;
	if (!c->jump)
		FUZZ_CHECK(jump_begin(c->m, c->data, &paths, &a->position,
				      kind == MIRROR_STEP_COPY ? JUMP_FETCH_ALL : JUMP_REUSE_OLD,
				      &c->jump) == 0);
	const int error = jump_add(c->jump, a->items);
	if (!error && a->more)
		return;
	if (!error && jump_finish(c->jump, &next) == 0) {
		FUZZ_CHECK(datadir_switch(c->data) == 0);
		mvcc_replace(c->m, next);
	}
	drop_jump(c);
}

static void take_answer(struct copy *c, uint8_t kind, struct span bytes)
{
	struct feed_answer a;
	struct labels labels;
	struct check check;

	if (feed_answer_decode(bytes, &a) != 0)
		return;
	if (labels_decode(a.labels, &labels) == 0)
		labels_done(&labels);
	if (kind == MIRROR_STEP_FOLLOW) {
		drop_jump(c);
		follow(c, &a);
	} else if (kind == MIRROR_STEP_CHECK) {
		check_begin(&check, c->m, mvcc_revision(c->m));
		check_add(&check, c->m, &paths, a.items, a.more);
	} else {
		jump(c, &a, kind);
	}
}

/* --- using the store --- */

static int read_file(void *ctx, const struct record *r)
{
	static uint8_t bytes[READ_BYTES];
	struct mvcc_version *versions;
	struct mvcc_list list;
	struct mvcc *m = ctx;
	size_t count;

	FUZZ_CHECK(paths_place(&paths, r->key) != PATH_OUTSIDE);
	mvcc_read(m, r, 0, bytes, sizeof(bytes));
	mvcc_read(m, r, r->size - MIN(r->size, 100), bytes, sizeof(bytes));
	if (mvcc_list(m, r->key, r->stored.main, &list) == 0)
		mvcc_list_done(&list);
	if (mvcc_names_of(m, r->ino, &list) == 0)
		mvcc_list_done(&list);
	if (mvcc_history(m, r->key, &versions, &count) == 0)
		free(versions);
	return 0;
}

static void on_event(void *ctx, const struct mvcc_event *e)
{
	(void)ctx;
	FUZZ_CHECK(paths_place(&paths, e->key) != PATH_OUTSIDE);
}

/* A watcher must come to an end, also across gaps. */
static void watch(struct mvcc *m)
{
	struct rev from = {mvcc_compact_revision(m) + 1, 0};

	while (from.main <= mvcc_revision(m) && mvcc_events(m, &from, 4, on_event, NULL) == 0)
		continue;
}

static void use_store(struct mvcc *m)
{
	const uint64_t oldest = mvcc_compact_revision(m), newest = mvcc_revision(m);
	const struct span none = {NULL, 0};
	struct mvcc_list list;
	struct delta_cache *deltas = delta_cache_new();
	struct page page = {0};
	uint64_t revision;

	mvcc_range(m, none, none, oldest, 0, read_file, m);
	mvcc_range(m, none, none, newest, 0, read_file, m);
	if (mvcc_list(m, (struct span){"", 0}, 0, &list) == 0)
		mvcc_list_done(&list);
	mvcc_revision_at(m, mvcc_last_time(m) - 1, &revision);
	watch(m);
	page_history(m, &paths, oldest, newest, &(struct feed_cursor){0}, deltas, &page);
	delta_cache_free(deltas);
	page_jump(m, &paths, oldest, &(struct feed_cursor){.rev.main = newest}, &page);
	page_free(&page);
}

static void compact_all(struct mvcc *m)
{
	struct mvcc_stats stats;

	compact_to(m, mvcc_revision(m));
	FUZZ_CHECK(mvcc_flush(m) == 0);
	for (;; nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL)) {
		mvcc_compact_soon(m);
		mvcc_stats(m, &stats);
		FUZZ_CHECK(stats.error == 0);
		if (stats.compacted >= mvcc_compact_revision(m))
			return;
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct reader in = reader_over(data, size);
	struct copy c = {.data = fuzz_path("mirror")};

	if (paths.size == 0)
		setup();
	fuzz_make(c.data);
	FUZZ_CHECK(open_store(&c) == 0 && journal_open(&c.journal, c.data) == 0);
	jump(&c,
	     &(struct feed_answer){.position = first_position,
				   .items = {first_copy.items.data, first_copy.items.size}},
	     MIRROR_STEP_COPY);
	FUZZ_CHECK(mvcc_revision(c.m) == FEED_STORE_FIRST);
	for (unsigned step = 0; step < STEPS_MAX && !in.failed; step++) {
		const uint64_t before = mvcc_revision(c.m);
		const uint8_t kind = reader_u8(&in) % MIRROR_STEPS;
		take_answer(&c, kind, reader_bytes(&in, FEED_ANSWER_BYTES_MAX));
		FUZZ_CHECK(mvcc_revision(c.m) >= before);
	}
	drop_jump(&c);
	journal_close(&c.journal);
	use_store(c.m);
	compact_all(c.m);
	mvcc_close(c.m);
	FUZZ_CHECK(open_store(&c) == 0);
	use_store(c.m);
	mvcc_close(c.m);
	fuzz_remove(c.data);
	return 0;
}
