/* Tests the encoding of configurations, and the rules that make one valid. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "raft/raft.h"

static const struct raft_members joint = {.voters = {1, 2, 3},
					  .voters_count = 3,
					  .outgoing = {3, 4},
					  .outgoing_count = 2,
					  .learners = {4, 5},
					  .learners_count = 2,
					  .context = "names",
					  .context_size = 5};

/* Decodes from a copy of exactly `size` bytes, so that a sanitizer sees a read past the end. */
static int decode(const void *bytes, size_t size)
{
	struct raft_members out;
	uint8_t *copy = malloc(size ? size : 1);
	memcpy(copy, bytes, size);
	int rc = raft_members_decode((struct span){copy, size}, &out);
	free(copy);
	return rc;
}

static int encode_and_decode(struct raft_members m)
{
	struct writer w = {0};
	raft_members_encode(&w, &m);
	int rc = decode(w.data, w.size);
	writer_free(&w);
	return rc;
}

/* The encoding has a header of 4 bytes, seven ids, and the context with its length. */
static void a_configuration_is_read_as_it_was_written(void **unused)
{
	(void)unused;
	struct writer w = {0};
	struct raft_members out;
	raft_members_encode(&w, &joint);
	assert_int_equal(w.size, 4 + 7 * 8 + 4 + 5);
	assert_int_equal(raft_members_decode((struct span){w.data, w.size}, &out), 0);
	assert_int_equal(out.voters_count, 3);
	assert_int_equal(out.outgoing_count, 2);
	assert_int_equal(out.learners_count, 2);
	assert_memory_equal(out.voters, joint.voters, sizeof(out.voters));
	assert_memory_equal(out.outgoing, joint.outgoing, sizeof(out.outgoing));
	assert_memory_equal(out.learners, joint.learners, sizeof(out.learners));
	assert_int_equal(out.context_size, 5);
	assert_memory_equal(out.context, "names", 5);
	writer_free(&w);
}

static void raft_members_has_finds_voters_outgoing_voters_and_learners(void **unused)
{
	(void)unused;
	for (uint64_t id = 1; id <= 5; id++)
		assert_true(raft_members_has(&joint, id));
	assert_false(raft_members_has(&joint, 6));
	assert_false(raft_members_has(&joint, 0));
}

/* One byte too many is refused too. */
static void a_configuration_cut_short_anywhere_is_refused(void **unused)
{
	(void)unused;
	struct writer w = {0};
	raft_members_encode(&w, &joint);
	for (size_t size = 0; size < w.size; size++)
		assert_int_equal(decode(w.data, size), -EBADMSG);
	writer_u8(&w, 0);
	assert_int_equal(decode(w.data, w.size), -EBADMSG);
	writer_free(&w);
}

static void raft_members_decode_refuses_invalid_member_sets(void **unused)
{
	(void)unused;
	struct raft_members m = joint;
	assert_int_equal(encode_and_decode(m), 0);
	m = joint, m.voters[1] = 0;
	assert_int_equal(encode_and_decode(m), -EBADMSG);
	m = joint, m.voters[1] = 1; /* A voter is listed twice. */
	assert_int_equal(encode_and_decode(m), -EBADMSG);
	m = joint, m.outgoing[1] = 3;
	assert_int_equal(encode_and_decode(m), -EBADMSG);
	m = joint, m.learners[0] = 2; /* A member is both voter and learner. */
	assert_int_equal(encode_and_decode(m), -EBADMSG);
	m = joint, m.voters_count = 0;
	assert_int_equal(encode_and_decode(m), -EBADMSG);
	m = (struct raft_members){0};
	/* A node that has not joined yet has no members. */
	assert_int_equal(encode_and_decode(m), 0);
	m = joint, m.voters_count = 1;
	for (uint32_t i = 0; i < 12; i++)
		m.learners[i] = 100 + i;
	m.learners_count = 12;
	assert_int_equal(encode_and_decode(m), 0);
	/* 3 voters, 12 learners and outgoing member 4 make the maximum of 16. */
	m.voters_count = 3;
	assert_int_equal(encode_and_decode(m), 0);
	m.learners[12] = 200, m.learners_count = 13;
	assert_int_equal(encode_and_decode(m), -EBADMSG);
}

/* The first four bytes are the format and the three counts. */
static void counts_and_sizes_out_of_range_are_refused(void **unused)
{
	(void)unused;
	for (size_t at = 0; at < 4; at++) {
		struct writer w = {0};
		raft_members_encode(&w, &joint);
		w.data[at] = at == 0 ? 2 : RAFT_MEMBERS_MAX + 1;
		assert_int_equal(decode(w.data, w.size), -EBADMSG);
		w.data[at] = 255;
		assert_int_equal(decode(w.data, w.size), -EBADMSG);
		writer_free(&w);
	}
	static char context[RAFT_CONTEXT_BYTES_MAX + 1];
	struct raft_members m = joint;
	m.context = context, m.context_size = RAFT_CONTEXT_BYTES_MAX;
	assert_int_equal(encode_and_decode(m), 0);
	m.context_size++;
	assert_int_equal(encode_and_decode(m), -EBADMSG);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_configuration_is_read_as_it_was_written),
		cmocka_unit_test(raft_members_has_finds_voters_outgoing_voters_and_learners),
		cmocka_unit_test(a_configuration_cut_short_anywhere_is_refused),
		cmocka_unit_test(raft_members_decode_refuses_invalid_member_sets),
		cmocka_unit_test(counts_and_sizes_out_of_range_are_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
