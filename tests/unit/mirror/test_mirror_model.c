/* Applies random commands to a member's store, and feeds two levels of mirrors from it, in one
 * process. Each revision that a mirror can read must equal the member's.
 *
 * MIRROR_STEPS=n sets the number of commands, and SEED=n chooses other commands.
 *
 * A mirror follows its upstream's revisions, or "jumps" to the current state if those were
 * compacted. Its "check" compares its files with the upstream's. */
#include "tests/unit/fixtures/mirror_store.h"

#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <sys/param.h>

#define BLOCK MVCC_BLOCK_BYTES
#define KEYS_MAX 64

struct model {
	struct world *member;
	struct mirror_store
		mirrors[2]; /* The member feeds the first mirror, which feeds the second. */
	unsigned seed;
	unsigned jumps;
	unsigned keys_count;
	const char *keys[KEYS_MAX];
};

static unsigned pick(struct model *t, unsigned count)
{
	return (unsigned)rand_r(&t->seed) / 16 % count;
}

/* The 14 names have up to three components, and each component is `a` or `b`. */
static const char *any_name(struct model *t)
{
	const char *name = pick(t, 2) ? "a" : "b";

	for (unsigned more = pick(t, 3); more > 0; more--)
		name = path("%s/%c", name, 'a' + pick(t, 2));
	return name;
}

static int note_key(void *ctx, const struct record *r)
{
	struct model *t = ctx;

	t->keys[t->keys_count++] = formatted("%.*s", (int)r->key.size, (const char *)r->key.data);
	return 0;
}

static const char *existing_name(struct model *t)
{
	t->keys_count = 0;
	assert_int_equal(mvcc_range(t->member->m, text(""), text(""), LATEST_REVISION, KEYS_MAX,
				    note_key, t),
			 0);
	return t->keys_count > 0 ? t->keys[pick(t, t->keys_count)] : "a";
}

/* Returns a size around the limits of inline content and of blocks. */
static size_t any_size(struct model *t)
{
	static const unsigned limits[] = {100, 2 * MVCC_INLINE_MAX, 3 * BLOCK, 10 * BLOCK};

	return pick(t, 8) == 0 ? BLOCK * pick(t, 4) : pick(t, limits[pick(t, 4)]);
}

/* Many of these commands fail, which does no harm. */
static void run_command_at_random(struct model *t)
{
	struct world *w = t->member;
	const char *old = existing_name(t), *any = any_name(t);
	const size_t size = any_size(t), offset = any_size(t);
	const char byte = (char)pick(t, 3);
	const unsigned what = pick(t, 32);

	if (what < 3)
		fill_at(w, any, /*offset=*/0, size + 1, byte);
	else if (what < 7)
		fill_at(w, old, offset, size + 1, byte);
	else if (what < 10)
		set_size(w, old, size);
	else if (what < 12)
		fill_xattr(w, old, size % 40000, byte);
	else if (what < 18)
		rename_with_flags(w, old, any, NO_FLAGS);
	else if (what < 21)
		rename_with_flags(w, old, any, RENAME_EXCHANGE);
	else if (what < 24 && key_exists(w, old))
		APPLY(w, .type = COMMAND_LINK, .key = text(any), .ino = record_of(w, old).ino);
	else if (what < 28)
		make_dir(w, any);
	else if (what < 29)
		APPLY(w, .type = COMMAND_SETATTR, .key = text(old), .set.mask = SET_MODE,
		      .mode = 0700 | (size & 077));
	else
		APPLY(w, .type = COMMAND_DELETE, .key = text(old), .delete.recursive = what == 31);
}

static struct mvcc *upstream_of(struct model *t, unsigned level)
{
	return level == 0 ? t->member->m : t->mirrors[0].m;
}

static void compare_history(struct model *t, struct mirror_store *c)
{
	const uint64_t oldest =
		MAX(mvcc_compact_revision(c->m), mvcc_compact_revision(t->member->m));

	for (uint64_t revision = oldest; revision <= mvcc_revision(c->m); revision++)
		assert_mirror_equals_member(c, t->member->m, revision);
}

/* A jump must succeed by reusing the mirror's files, and a check must find no difference. */
static void catch_up(struct model *t, unsigned level)
{
	struct mirror_store *c = &t->mirrors[level];
	struct mvcc *from = upstream_of(t, level);

	if (mvcc_revision(from) < mvcc_revision(c->m))
		return;
	const int error = mirror_store_follow(c, from);
	if (error) {
		assert_int_equal(error, -ENODATA);
		assert_int_equal(mirror_store_jump(c, from, FETCH_CHANGES), 0);
		t->jumps++;
	}
	mirror_store_compact(c, mvcc_compact_revision(from));
	assert_int_equal(mirror_store_check(c, from), 0);
	compare_history(t, c);
}

static void compact_at_random(struct model *t)
{
	const uint64_t newest = mvcc_revision(t->member->m);
	const uint64_t back = pick(t, 20);

	member_compact(t->member, newest - MIN(back, newest));
}

enum feed_content { WITHOUT_DELTAS, WITH_DELTAS };

/* The run must have needed at least one jump, or it has not tested them. */
static void assert_mirrors_follow_random_commands(void **state, enum feed_content content)
{
	const char *steps = getenv("MIRROR_STEPS"), *seed = getenv("SEED");
	struct model t = {.member = &((struct pair *)*state)->member,
			  .seed = seed ? (unsigned)strtoul(seed, NULL, 10) : 1};

	mirror_store_make(&t.mirrors[0], "a b/a/a");
	mirror_store_make(&t.mirrors[1], "a/a a/b/b b/a/a");
	for (unsigned level = 0; level < 2; level++) {
		assert_int_equal(mirror_store_jump(&t.mirrors[level], upstream_of(&t, level),
						   FETCH_EVERYTHING),
				 0);
		t.mirrors[level].deltas = content == WITH_DELTAS ? delta_cache_new() : NULL;
	}
	for (long left = steps ? strtol(steps, NULL, 10) : 1500; left > 0; left--) {
		run_command_at_random(&t);
		if (pick(&t, 25) == 0)
			compact_at_random(&t);
		for (unsigned level = 0; level < 2; level++) {
			if (pick(&t, 15) == 0)
				catch_up(&t, level);
			if (pick(&t, 200) == 0)
				mirror_store_restart(&t.mirrors[level]);
		}
	}
	note("%d revisions, %u jumps", (int)mvcc_revision(t.member->m), t.jumps);
	assert_true(t.jumps > 0);
	mirror_store_end(&t.mirrors[0]);
	mirror_store_end(&t.mirrors[1]);
}

static void mirrors_equal_the_member_at_each_revision(void **state)
{
	assert_mirrors_follow_random_commands(state, WITHOUT_DELTAS);
}

static void mirrors_equal_the_member_with_deltas(void **state)
{
	assert_mirrors_follow_random_commands(state, WITH_DELTAS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, pair_setup, pair_teardown)
		TEST(mirrors_equal_the_member_at_each_revision),
		TEST(mirrors_equal_the_member_with_deltas),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
