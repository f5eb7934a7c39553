/* Tests that messages can grow: a decoder ignores bytes after the last field that it knows, but
 * still refuses a message that lacks a byte. test_client_protocol.c, test_report.c, test_contacts.c
 * and test_boots.c do the same for their messages. */
#include "store/history/change.h"
#include "ext/mirror/feed/message.h"
#include "store/members/bootstrap.h"
#include "ext/setup/join/message.h"
#include "store/protocol/protocol.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define NEW_FIELD "a field of a later version"

/* Checks `decode` on the message in `w` without its last byte, and then with a new field. */
#define ASSERT_GROWS(w, decode, out)                                                               \
	do {                                                                                       \
		assert_int_equal(decode((struct span){(w)->data, (w)->size - 1}, out), -EBADMSG);  \
		writer_string(w, NEW_FIELD);                                                       \
		assert_int_equal(decode(span_of_writer(w), out), 0);                               \
		writer_free(w);                                                                    \
	} while (0)

static void join_request_and_answer_can_grow(void **state)
{
	struct writer request = {0}, answer = {0};
	struct join_request asked;
	struct join_answer answered;
	(void)state;
	join_request_encode(&(struct join_request){.incarnation = 7, .who = {"n2", "b:1"}},
			    &request);
	ASSERT_GROWS(&request, join_request_decode, &asked);
	assert_string_equal(asked.who.address, "b:1");
	join_answer_encode(&(struct join_answer){.asked = 7, .verdict = JOIN_NOTED, .name = "n1"},
			   &answer);
	ASSERT_GROWS(&answer, join_answer_decode, &answered);
	assert_int_equal(answered.members.size, 0);
}

static void a_join_request_with_an_unknown_flag_has_no_last_change(void **state)
{
	struct writer w = {0};
	struct join_request asked = {.incarnation = 7, .who = {"n2", "b:1"}, .last.cluster_id = 1};
	(void)state;
	join_request_encode(&asked, &w);
	w.data[w.size - sizeof(uint32_t) - 1] = 2; /* is_partial, before the empty DATA. */
	assert_int_equal(join_request_decode(span_of_writer(&w), &asked), 0);
	assert_int_equal(asked.last.cluster_id, 0);
	writer_free(&w);
}

static void request_and_reply_of_tallyctl_join_can_grow(void **state)
{
	struct writer request = {0}, reply = {0};
	struct admit_request asked;
	struct admit_reply replied;
	(void)state;
	admit_request_encode(&request, &(struct admit_request){{"n2", "b:1"}, "n3"});
	ASSERT_GROWS(&request, admit_request_decode, &asked);
	assert_string_equal(asked.replaces, "n3");
	admit_reply_encode(&reply, &(struct admit_reply){.cluster_id = 7});
	ASSERT_GROWS(&reply, admit_reply_decode, &replied);
	assert_int_equal(replied.cluster_id, 7);
}

static void history_query_can_grow(void **state)
{
	struct writer w = {0};
	struct change_query query;
	(void)state;
	change_query_encode(&w, &(struct change_query){.since_ns = 7});
	ASSERT_GROWS(&w, change_query_decode, &query);
	assert_int_equal(query.since_ns, 7);
}

static const struct feed_request follow = {.type = FEED_FOLLOW,
					   .sender = {.name = "web1", .version = "0.9.0"}};

static void mirror_request_can_grow(void **state)
{
	struct writer w = {0};
	struct feed_request request;
	(void)state;
	feed_request_encode(&w, &follow);
	ASSERT_GROWS(&w, feed_request_decode, &request);
	assert_int_equal(request.report.size, 0);
}

/* Version 0.8.0 does not ask for erasures, in the byte of "wishes". An upstream of 0.9.0 needs the
 * first three wishes. */
static void mirror_of_0_8_0_is_refused_as_another_version(void **state)
{
	enum { CURSOR_BYTES = 20, REPORT_BYTES = 4 };
	enum { DELTAS = 2, MESSAGES = 4, ERASURES = 8, DATABASE_FLAG = 16 };
	struct writer w = {0};
	struct feed_request request;
	(void)state;
	feed_request_encode(&w, &follow);
	uint8_t *wishes = w.data + w.size - REPORT_BYTES - CURSOR_BYTES - 1;
	assert_int_equal(*wishes, DELTAS | MESSAGES | ERASURES | DATABASE_FLAG);
	*wishes = DELTAS | MESSAGES;
	assert_int_equal(feed_request_decode(span_of_writer(&w), &request), -EPROTONOSUPPORT);
	writer_free(&w);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(join_request_and_answer_can_grow),
		cmocka_unit_test(a_join_request_with_an_unknown_flag_has_no_last_change),
		cmocka_unit_test(request_and_reply_of_tallyctl_join_can_grow),
		cmocka_unit_test(history_query_can_grow),
		cmocka_unit_test(mirror_request_can_grow),
		cmocka_unit_test(mirror_of_0_8_0_is_refused_as_another_version),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
