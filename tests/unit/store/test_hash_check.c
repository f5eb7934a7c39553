/* Tests the detection of divergence: how members exchange hashes, and find that their own differs
 * from a majority's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <string.h>

#include "store/health/hash_check.h"

enum { WRONG_HASH = 77, OTHER_WRONG_HASH = 78, OWN_HASH_AT_512 = 1512 };

/* This node's hash at entry i is 1000 + i, for the entries that it has applied. */
static uint64_t applied = 5000;

static int own_hash(void *ctx, uint64_t index, uint64_t *hash)
{
	(void)ctx;
	if (index > applied)
		return -ENOENT;
	*hash = 1000 + index;
	return 0;
}

static void receive_hash(struct divergence *d, uint64_t from, uint64_t index, uint64_t hash)
{
	divergence_record(d, from, &(struct divergence_point){index, hash});
}

/* Returns the log index at which this node (member 1) has diverged, or 0. The voters are the
 * members 1 to `voters`. */
static uint64_t diverged_index(const struct divergence *d, uint32_t voters)
{
	static const uint64_t ids[] = {1, 2, 3, 4, 5};
	return divergence_find(d, ids, voters, own_hash, NULL);
}

static void no_divergence_if_all_hashes_match(void **state)
{
	struct divergence d = {0};
	(void)state;
	for (uint64_t index = 256; index < 4000; index += 256) {
		receive_hash(&d, /*from=*/2, index, 1000 + index);
		receive_hash(&d, /*from=*/3, index, 1000 + index);
	}
	assert_int_equal(diverged_index(&d, /*voters=*/3), 0);
}

static void node_has_diverged_if_a_majority_shares_another_hash(void **state)
{
	struct divergence d = {0};
	(void)state;
	receive_hash(&d, /*from=*/2, /*index=*/512, WRONG_HASH);
	assert_int_equal(diverged_index(&d, /*voters=*/3), 0); /* One of three is not a majority. */
	receive_hash(&d, /*from=*/3, /*index=*/512, WRONG_HASH);
	assert_int_equal(diverged_index(&d, /*voters=*/3), 512);
	assert_int_equal(diverged_index(&d, /*voters=*/5),
			 0); /* Two of five is not a majority either. */
}

static void one_differing_member_does_not_prove_divergence(void **state)
{
	struct divergence d = {0};
	(void)state;
	receive_hash(&d, /*from=*/2, /*index=*/512, WRONG_HASH);
	receive_hash(&d, /*from=*/3, /*index=*/512, OWN_HASH_AT_512);
	assert_int_equal(diverged_index(&d, /*voters=*/3), 0);
}

static void members_with_different_wrong_hashes_are_not_a_majority(void **state)
{
	struct divergence d = {0};
	(void)state;
	receive_hash(&d, /*from=*/2, /*index=*/512, WRONG_HASH);
	receive_hash(&d, /*from=*/3, /*index=*/512, OTHER_WRONG_HASH);
	assert_int_equal(diverged_index(&d, /*voters=*/3), 0);
	/* Equal hashes of different entries do not make a majority either. */
	receive_hash(&d, /*from=*/3, /*index=*/768, WRONG_HASH);
	assert_int_equal(diverged_index(&d, /*voters=*/3), 0);
}

static void hash_of_an_unapplied_entry_is_compared_once_it_is_applied(void **state)
{
	struct divergence d = {0};
	(void)state;
	receive_hash(&d, /*from=*/2, /*index=*/6000, WRONG_HASH);
	receive_hash(&d, /*from=*/3, /*index=*/6000, WRONG_HASH);
	assert_int_equal(diverged_index(&d, /*voters=*/3), 0);
	applied = 6000;
	assert_int_equal(diverged_index(&d, /*voters=*/3), 6000);
	applied = 5000;
}

/* Member 9 is no voter, and 4 and 5 are then removed. */
static void hashes_of_learners_and_removed_members_are_ignored(void **state)
{
	struct divergence d = {0};
	static const uint64_t kept[] = {1, 2, 3};
	(void)state;
	receive_hash(&d, /*from=*/2, /*index=*/512, WRONG_HASH);
	receive_hash(&d, /*from=*/9, /*index=*/512, WRONG_HASH);
	assert_int_equal(diverged_index(&d, /*voters=*/3), 0);
	receive_hash(&d, /*from=*/4, /*index=*/512, WRONG_HASH);
	receive_hash(&d, /*from=*/5, /*index=*/512, WRONG_HASH);
	divergence_retain(&d, kept, /*count=*/3);
	assert_int_equal(diverged_index(&d, /*voters=*/5), 0);
}

/* The table first overflows with members. Later, member 2's wrong hash is pushed out by its newer
 * ones, so the majority is gone. */
static void old_hashes_are_evicted_from_the_bounded_table(void **state)
{
	struct divergence d = {0};
	(void)state;
	for (uint64_t id = 2; id < 100; id++)
		for (uint64_t index = 1; index < 300; index++)
			receive_hash(&d, id, index, 1000 + index);
	receive_hash(&d, /*from=*/2, /*index=*/512, WRONG_HASH);
	receive_hash(&d, /*from=*/3, /*index=*/512, WRONG_HASH);
	assert_int_equal(diverged_index(&d, /*voters=*/3), 512);
	for (uint64_t index = 600; index < 600 + DIVERGENCE_REMEMBERED; index++)
		receive_hash(&d, /*from=*/2, index, 1000 + index);
	assert_int_equal(diverged_index(&d, /*voters=*/3), 0);
}

/* The malformed frames are truncated, padded, empty, have the index 0, or have a huge count. */
static void hash_frame_round_trips_and_malformed_frames_are_refused(void **state)
{
	const struct divergence_point points[] = {
		{256, 0xabcdef0123456789u}, {UINT64_MAX, 0}, {1, UINT64_MAX}};
	struct divergence_point got[DIVERGENCE_POINTS_MAX];
	struct writer w = {0};
	uint32_t count = 0;
	(void)state;
	divergence_encode(&w, points, /*count=*/3);
	assert_int_equal(divergence_decode((struct span){w.data, w.size}, got, &count), 0);
	assert_int_equal(count, 3);
	assert_memory_equal(got, points, sizeof(points));
	for (size_t size = 0; size < w.size; size++)
		assert_int_equal(divergence_decode((struct span){w.data, size}, got, &count),
				 -EBADMSG);
	writer_u8(&w, 0);
	assert_int_equal(divergence_decode((struct span){w.data, w.size}, got, &count), -EBADMSG);
	writer_clear(&w);
	divergence_encode(&w, points, /*count=*/0);
	assert_int_equal(divergence_decode((struct span){w.data, w.size}, got, &count), -EBADMSG);
	writer_clear(&w);
	divergence_encode(&w, &(struct divergence_point){0, 5}, /*count=*/1);
	assert_int_equal(divergence_decode((struct span){w.data, w.size}, got, &count), -EBADMSG);
	writer_clear(&w);
	writer_u32(&w, UINT32_MAX);
	assert_int_equal(divergence_decode((struct span){w.data, w.size}, got, &count), -EBADMSG);
	writer_free(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(no_divergence_if_all_hashes_match),
		cmocka_unit_test(node_has_diverged_if_a_majority_shares_another_hash),
		cmocka_unit_test(one_differing_member_does_not_prove_divergence),
		cmocka_unit_test(members_with_different_wrong_hashes_are_not_a_majority),
		cmocka_unit_test(hash_of_an_unapplied_entry_is_compared_once_it_is_applied),
		cmocka_unit_test(hashes_of_learners_and_removed_members_are_ignored),
		cmocka_unit_test(old_hashes_are_evicted_from_the_bounded_table),
		cmocka_unit_test(hash_frame_round_trips_and_malformed_frames_are_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
