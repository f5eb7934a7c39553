/* Tests that each field of the client protocol has its fixed place on the wire, so that older and
 * newer programs understand each other. The bytes are in hex, with a space between wire fields.
 *
 * A request is: version, type, flags, two numbers and three strings. A response is: version, type,
 * flags, error, revision, count, text, one more string, and the number of keys. Numbers are
 * little-endian, and a string follows its u32 length. Newer fields "travel" in the place of older
 * ones, because the layout can't grow. */
#include "store/protocol/protocol.h"

#include <setjmp.h>
#include <sodium.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static const struct {
	struct rpc_request request;
	const char *hex;
} requests[] = {
	{{.type = REQUEST_GET,
	  .key = {"k", 1},
	  .flags = REQUEST_PREFIX,
	  .rev = 1,
	  .limit = 2,
	  .from = {"f", 1}},
	 "0100 01 01 0100000000000000 0200000000000000 010000006b 0100000066 00000000"},
	{{.type = REQUEST_GET, .key = {"k", 1}, .needs_quorum = true},
	 "0100 01 00 0000000000000000 0000000000000000 010000006b 00000000 "
	 "0c0000006c696e656172697a61626c65"},
	{{.type = REQUEST_GET, .key = {"k", 1}, .reads_part = true, .offset = 5},
	 "0100 01 00 0000000000000000 0000000000000000 010000006b "
	 "080000000500000000000000 00000000"},
	{{.type = REQUEST_PUT,
	  .key = {"k", 1},
	  .lease_id = 1,
	  .author = {.known = true, .uid = 7, .user = "u"},
	  .value = {"v", 1}},
	 "0100 02 00 0100000000000000 0000000000000000 010000006b "
	 "0d00000007000000010000007500000000 0100000076"},
	{{.type = REQUEST_DELETE, .key = {"k", 1}, .flags = REQUEST_RECURSIVE},
	 "0100 03 10 0000000000000000 0000000000000000 010000006b 00000000 00000000"},
	{{.type = REQUEST_STATUS, .detail = STATUS_CUTS},
	 "0100 05 00 0000000000000000 0500000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_LEASE_GRANT, .lease_id = 1, .ttl_s = 2},
	 "0100 09 00 0100000000000000 0200000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_LEASE_REVOKE, .lease_id = 1},
	 "0100 0a 00 0100000000000000 0000000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_LEASE_KEEPALIVE, .lease_id = 1},
	 "0100 0b 00 0100000000000000 0000000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_WATCH, .rev = 1, .wait_ms = 2},
	 "0100 0e 00 0100000000000000 0200000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_WATCH, .rev = 1, .sub = 3},
	 "0100 0e 00 0100000000000000 0000000000000000 00000000 00000000 0400000003000000"},
	{{.type = REQUEST_MEMBER_LIST, .wants_report = true},
	 "0100 11 00 0000000000000000 0100000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_MEMBER_ADD, .key = {"k", 1}, .stays_learner = true, .address = {"v", 1}},
	 "0100 12 00 0000000000000000 0100000000000000 010000006b 00000000 0100000076"},
	{{.type = REQUEST_MEMBER_UPDATE, .key = {"k", 1}, .address = {"v", 1}},
	 "0100 1c 00 0000000000000000 0000000000000000 010000006b 00000000 0100000076"},
	{{.type = REQUEST_MEMBER_DOWN, .key = {"k", 1}, .force = true},
	 "0100 28 00 0000000000000000 0100000000000000 010000006b 00000000 00000000"},
	{{.type = REQUEST_SNAPSHOT, .snapshot_id = 1, .page_number = 2, .from = {"f", 1}},
	 "0100 16 00 0100000000000000 0200000000000000 00000000 0100000066 00000000"},
	{{.type = REQUEST_SNAPSHOT, .snapshot_id = 1, .releases = true},
	 "0100 16 08 0100000000000000 0000000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_TOKEN, .ttl_s = 2},
	 "0100 17 00 0100000000000000 0200000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_LOG,
	  .rev = 1,
	  .limit = 2,
	  .query = {.sub = 1, .since = 2, .since_ns = 3}},
	 "0100 18 00 0100000000000000 0200000000000000 00000000 00000000 "
	 "140000000100000003000000000000000200000000000000"},
	{{.type = REQUEST_LOG, .omits_query = true},
	 "0100 18 00 0000000000000000 0000000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_SAVES,
	  .query = {.question = ASK_CONTENTS, .sub = 1, .since = 2, .since_ns = 3}},
	 "0100 1d 10 0000000000000000 0000000000000000 00000000 00000000 "
	 "15000000020100000002000000000000000300000000000000"},
	{{.type = REQUEST_TREE, .rev = 1, .other_rev = 2, .entries = {"v", 1}},
	 "0100 19 10 0100000000000000 0200000000000000 00000000 00000000 0100000076"},
	{{.type = REQUEST_REVISION, .rev = 1, .time_ns = 2},
	 "0100 1a 00 0100000000000000 0200000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_DRAFT, .lease_id = 1, .step = {"v", 1}},
	 "0100 1b 00 0100000000000000 0000000000000000 00000000 00000000 0100000076"},
	{{.type = REQUEST_MIRROR_RESET, .wait_ms = 2},
	 "0100 1e 00 0000000000000000 0200000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_MIRROR_ISSUE, .paths = {"v", 1}},
	 "0100 1f 00 0000000000000000 0000000000000000 00000000 00000000 0100000076"},
	{{.type = REQUEST_MIRROR_KEY, .ttl_s = 2, .paths = {"v", 1}},
	 "0100 20 00 0100000000000000 0200000000000000 00000000 00000000 0100000076"},
	{{.type = REQUEST_FLEET, .member_id = 1, .cursor = 2},
	 "0100 22 00 0100000000000000 0200000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_REGISTER, .expires_ns = 2, .value = {"v", 1}},
	 "0100 23 00 0000000000000000 0200000000000000 00000000 00000000 0100000076"},
	{{.type = REQUEST_REGISTRY, .first_page = 1, .end_page = 2},
	 "0100 24 00 0100000000000000 0200000000000000 00000000 00000000 00000000"},
	{{.type = REQUEST_CUT, .rev = 1, .cuts = {"v", 1}},
	 "0100 2a 00 0100000000000000 0000000000000000 00000000 00000000 0100000076"},
};

static const struct {
	struct response response;
	const char *hex;
} responses[] = {
	{{.type = REQUEST_GET, .count = 3, .next = {"v", 1}},
	 "0100 01 00 00000000 0000000000000000 0300000000000000 00000000 0100000076 "
	 "00000000"},
	{{.type = REQUEST_STATUS, .mount_id = 3},
	 "0100 05 00 00000000 0000000000000000 0300000000000000 00000000 00000000 "
	 "00000000"},
	{{.type = REQUEST_HEALTH, .warning = {"v", 1}},
	 "0100 06 00 00000000 0000000000000000 0000000000000000 00000000 0100000076 "
	 "00000000"},
	{{.type = REQUEST_LEASE_GRANT, .ttl_s = 3},
	 "0100 09 00 00000000 0000000000000000 0300000000000000 00000000 00000000 "
	 "00000000"},
	{{.type = REQUEST_LEASE_KEEPALIVE, .ttl_s = 3},
	 "0100 0b 00 00000000 0000000000000000 0300000000000000 00000000 00000000 "
	 "00000000"},
	{{.type = REQUEST_LEASE_LIST, .count = 3, .expired_leases = {"v", 1}},
	 "0100 0d 00 00000000 0000000000000000 0300000000000000 00000000 0100000076 "
	 "00000000"},
	{{.type = REQUEST_WATCH, .next_sub = 3},
	 "0100 0e 00 00000000 0000000000000000 0300000000000000 00000000 00000000 "
	 "00000000"},
	{{.type = REQUEST_LOG, .next_sub = 3},
	 "0100 18 00 00000000 0000000000000000 0300000000000000 00000000 00000000 "
	 "00000000"},
	{{.type = REQUEST_SAVES, .next_sub = 3},
	 "0100 1d 00 00000000 0000000000000000 0300000000000000 00000000 00000000 "
	 "00000000"},
	{{.type = REQUEST_SNAPSHOT, .snapshot_id = 3, .backup_settings = {"v", 1}},
	 "0100 16 00 00000000 0000000000000000 0300000000000000 00000000 0100000076 "
	 "00000000"},
	{{.type = REQUEST_SNAPSHOT, .checksum = 3, .next = {"v", 1}},
	 "0100 16 00 00000000 0000000000000000 0300000000000000 00000000 0100000076 "
	 "00000000"},
	{{.type = REQUEST_TOKEN, .expires_s = 3},
	 "0100 17 00 00000000 0000000000000000 0300000000000000 00000000 00000000 "
	 "00000000"},
	{{.type = REQUEST_MIRROR_KEY, .expires_s = 3, .paths_to_record = {"v", 1}},
	 "0100 20 00 00000000 0000000000000000 0300000000000000 00000000 0100000076 "
	 "00000000"},
	{{.type = REQUEST_REGISTRY, .next_page = 3},
	 "0100 24 00 00000000 0000000000000000 0300000000000000 00000000 00000000 "
	 "00000000"},
};

/* Asserts that `w` holds the bytes that `hex` spells. */
static void assert_bytes(const struct writer *w, const char *hex)
{
	uint8_t bytes[256];
	size_t size;

	assert_int_equal(sodium_hex2bin(bytes, sizeof(bytes), hex, strlen(hex), " ", &size, NULL),
			 0);
	assert_int_equal(w->size, size);
	assert_memory_equal(w->data, bytes, size);
}

/* Decoding and encoding again must give the same bytes, which shows that the decoder agrees. */
static void each_request_field_has_its_place(void **state)
{
	(void)state;
	for (size_t i = 0; i < sizeof(requests) / sizeof(*requests); i++) {
		struct writer sent = {0}, again = {0};
		struct rpc_request decoded;
		request_encode(&sent, &requests[i].request);
		assert_bytes(&sent, requests[i].hex);
		assert_int_equal(request_decode(span_of_writer(&sent), &decoded), 0);
		request_encode(&again, &decoded);
		assert_bytes(&again, requests[i].hex);
		writer_free(&sent);
		writer_free(&again);
	}
}

/* The request is encoded as a GET of the dummy key "-" (2d). */
static void check_of_the_quorum_travels_as_a_get(void **state)
{
	(void)state;
	struct writer w = {0};
	struct rpc_request decoded;

	request_encode(&w, &(struct rpc_request){.type = REQUEST_GET, .only_checks_quorum = true});
	assert_bytes(&w,
		     "0100 01 04 0000000000000000 0000000000000000 010000002d 00000000 010000002d");
	assert_int_equal(request_decode(span_of_writer(&w), &decoded), 0);
	assert_true(decoded.needs_quorum);
	writer_free(&w);
}

static void each_response_field_has_its_place(void **state)
{
	(void)state;
	for (size_t i = 0; i < sizeof(responses) / sizeof(*responses); i++) {
		struct writer sent = {0}, again = {0};
		struct response decoded;
		response_encode_head(&sent, &responses[i].response);
		assert_bytes(&sent, responses[i].hex);
		assert_int_equal(response_decode(span_of_writer(&sent), &decoded), 0);
		response_encode_head(&again, &decoded);
		assert_bytes(&again, responses[i].hex);
		writer_free(&sent);
		writer_free(&again);
	}
}

static void message_of_a_save_travels_as_the_key(void **state)
{
	(void)state;
	struct writer w = {0};

	kv_encode(&w, &(struct kv){.message = {"m", 1}}, /*value_size=*/0);
	assert_bytes(&w, "010000006d 0000000000000000 0000000000000000 00000000 00000000 00 "
			 "0000000000000000 0000000000000000 00000000");
	writer_free(&w);
}

/* The flag is encoded as a login name of the single byte 1, at the end. It must not show as a name
 * after decoding. */
static void rollback_of_an_unconfirmed_publish_travels_as_a_login_name(void **state)
{
	(void)state;
	struct author a = {
		.uid = 7, .user = "u", .node = "n", .own_save = true, .undoes_unconfirmed = true};
	struct writer w = {0};

	author_encode(&w, &a);
	assert_bytes(&w, "07000000 0100000075 010000006e 01 00000000 0100000001");
	struct reader in = reader_over(w.data, w.size);
	author_decode_all(&in, &a);
	assert_true(a.undoes_unconfirmed);
	assert_string_equal(a.login, "");
	writer_free(&w);
}

/* The value has the target of a rename ("t"), the author, and the message ("m"). */
static void details_of_a_log_entry_travel_in_its_value(void **state)
{
	(void)state;
	struct writer author = {0}, w = {0};

	author_encode(&author, &(struct author){.uid = 7, .own_save = true});
	log_value_encode(&w, span_of_string("t"), span_of_writer(&author), "m");
	assert_bytes(&w, "0100000074 07000000 00000000 00000000 01 00000000 00000000 010000006d");
	const struct log_event e = log_event_decode(&(struct kv){.value = span_of_writer(&w)});
	assert_true(span_is(e.to, "t"));
	assert_int_equal(e.author.uid, 7);
	assert_true(span_is(e.message, "m"));
	writer_free(&author);
	writer_free(&w);
}

static struct rpc_request decode_frame(struct request_frame frame)
{
	struct writer w = {0};
	struct rpc_request r;

	request_frame_encode(&w, &frame);
	assert_int_equal(request_decode(span_of_writer(&w), &r), 0);
	writer_free(&w);
	return r;
}

/* The handler refuses such a request, with the error that belongs to its type. So decoding
 * succeeds, and only sets is_malformed. A WATCH has its revision in `first`, and may have a u32
 * sub-revision in `value`, but not with revision 0. SAVES needs a query, and LOG does not. */
static void bad_position_or_query_is_left_to_the_handler(void **state)
{
	(void)state;
	const struct span sub = {"\1\0\0\0", 4}, too_short = {"\1", 1};
	struct request_frame watch = {.type = REQUEST_WATCH, .first = 5, .value = sub};

	assert_false(decode_frame(watch).is_malformed);
	watch.value = too_short;
	assert_true(decode_frame(watch).is_malformed);
	watch = (struct request_frame){.type = REQUEST_WATCH, .first = 0, .value = sub};
	assert_true(decode_frame(watch).is_malformed);
	assert_true(decode_frame((struct request_frame){.type = REQUEST_SAVES}).is_malformed);
	assert_false(decode_frame((struct request_frame){.type = REQUEST_LOG, .value = too_short})
			     .is_malformed);
}

/* Version 0.9.0 probes paths without the flag that asks for owners. */
static void only_a_client_older_than_0_9_0_is_marked_as_old(void **state)
{
	struct writer contents = {0};

	(void)state;
	change_query_encode(&contents, &(struct change_query){.question = ASK_CONTENTS});
	const struct span query = span_of_writer(&contents);
	const struct request_frame of_0_9_0[] = {
		{.type = REQUEST_TREE, .flags = REQUEST_RECURSIVE},
		{.type = REQUEST_TREE, .flags = REQUEST_KEYS_ONLY},
		{.type = REQUEST_TREE, .value = {"entries", 7}},
		{.type = REQUEST_SAVES, .flags = REQUEST_RECURSIVE, .value = query},
		{.type = REQUEST_SAVES, .second = 1, .value = query},
		{.type = REQUEST_TOKEN, .first = 1, .second = 60},
		{.type = REQUEST_MIRROR_KEY},
	};
	const struct request_frame older[] = {
		{.type = REQUEST_TREE},
		{.type = REQUEST_SAVES, .value = query},
		{.type = REQUEST_TOKEN, .second = 60},
		{.type = REQUEST_MIRROR_KEY, .second = 60},
	};
	for (size_t i = 0; i < sizeof(of_0_9_0) / sizeof(*of_0_9_0); i++)
		assert_false(decode_frame(of_0_9_0[i]).is_from_old_client);
	for (size_t i = 0; i < sizeof(older) / sizeof(*older); i++)
		assert_true(decode_frame(older[i]).is_from_old_client);
	writer_free(&contents);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_request_field_has_its_place),
		cmocka_unit_test(only_a_client_older_than_0_9_0_is_marked_as_old),
		cmocka_unit_test(check_of_the_quorum_travels_as_a_get),
		cmocka_unit_test(each_response_field_has_its_place),
		cmocka_unit_test(message_of_a_save_travels_as_the_key),
		cmocka_unit_test(rollback_of_an_unconfirmed_publish_travels_as_a_login_name),
		cmocka_unit_test(details_of_a_log_entry_travel_in_its_value),
		cmocka_unit_test(bad_position_or_query_is_left_to_the_handler),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
