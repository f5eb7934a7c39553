/* Tests the encoding of client requests and responses, and the refusal of malformed ones. */
#include "store/protocol/protocol.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static struct span span_of(const char *text)
{
	return (struct span){text, strlen(text)};
}

static struct span bytes_of(const struct writer *w)
{
	return (struct span){w->data, w->size};
}

static void assert_span(struct span s, const char *text)
{
	assert_int_equal(s.size, strlen(text));
	assert_memory_equal(s.size ? s.data : "", text, s.size);
}

static void sample_request(struct writer *w)
{
	request_encode(w, &(struct rpc_request){.type = REQUEST_GET,
						.flags = REQUEST_PREFIX | REQUEST_SERIAL,
						.rev = 120,
						.limit = UINT64_MAX,
						.key = span_of("config/"),
						.from = span_of("config/app"),
						.needs_quorum = true});
}

static void sample_response(struct writer *w)
{
	struct writer kvs = {0};
	const struct kv kv = {.key = span_of("config/app"),
			      .create_revision = 3,
			      .mod_revision = 9,
			      .version = 2,
			      .mode = 0100644,
			      .size = 5,
			      .mtime_ns = -1};
	const struct kv gone = {
		.key = span_of("config/old"), .mod_revision = 10, .flags = KV_DELETED};

	memcpy(kv_encode(&kvs, &kv, /*value_size=*/5), "hello", 5);
	kv_encode(&kvs, &gone, /*value_size=*/0);
	response_encode_head(w, &(struct response){.type = REQUEST_GET,
						   .flags = PROTOCOL_MORE,
						   .error = -ENODATA,
						   .revision = 12,
						   .count = 2,
						   .text = span_of("why"),
						   .next = span_of("config/x"),
						   .kvs_count = 2});
	writer_raw(w, kvs.data, kvs.size);
	writer_free(&kvs);
}

static void request_survives_encoding_and_decoding(void **state)
{
	(void)state;
	struct writer w = {0};
	struct rpc_request r;

	sample_request(&w);
	assert_int_equal(request_decode(bytes_of(&w), &r), 0);
	assert_int_equal(r.type, REQUEST_GET);
	assert_int_equal(r.flags, REQUEST_PREFIX | REQUEST_SERIAL);
	assert_int_equal(r.rev, 120);
	assert_true(r.limit == UINT64_MAX);
	assert_span(r.key, "config/");
	assert_span(r.from, "config/app");
	assert_true(r.needs_quorum);
	writer_free(&w);
}

static void response_survives_encoding_and_decoding(void **state)
{
	(void)state;
	struct writer w = {0};
	struct response r;

	sample_response(&w);
	assert_int_equal(response_decode(bytes_of(&w), &r), 0);
	assert_int_equal(r.type, REQUEST_GET);
	assert_int_equal(r.flags, PROTOCOL_MORE);
	assert_int_equal(r.error, -ENODATA);
	assert_int_equal(r.revision, 12);
	assert_int_equal(r.count, 2);
	assert_span(r.text, "why");
	assert_span(r.next, "config/x");
	assert_int_equal(r.kvs_count, 2);
	assert_span(r.kvs[0].key, "config/app");
	assert_span(r.kvs[0].value, "hello");
	assert_int_equal(r.kvs[0].create_revision, 3);
	assert_int_equal(r.kvs[0].mod_revision, 9);
	assert_int_equal(r.kvs[0].version, 2);
	assert_int_equal(r.kvs[0].mode, 0100644);
	assert_true(r.kvs[0].mtime_ns == -1);
	assert_int_equal(r.kvs[1].flags, KV_DELETED);
	response_done(&r);
	writer_free(&w);
}

enum message_kind { AS_REQUEST, AS_RESPONSE };

/* Decodes from a copy of exactly `size` bytes, so that a sanitizer sees a read past the end. */
static int decode_first_bytes(const struct writer *w, size_t size, enum message_kind kind)
{
	struct rpc_request q;
	struct response r = {0};
	void *copy = malloc(size ? size : 1);

	assert_non_null(copy);
	memcpy(copy, w->data, size);
	int rc = kind == AS_RESPONSE ? response_decode((struct span){copy, size}, &r)
				     : request_decode((struct span){copy, size}, &q);
	response_done(&r);
	free(copy);
	return rc;
}

static void truncated_message_is_refused_and_later_bytes_are_ignored(void **state)
{
	(void)state;
	struct writer w = {0};

	sample_request(&w);
	for (size_t size = 0; size < w.size; size++)
		assert_int_equal(decode_first_bytes(&w, size, AS_REQUEST), -EBADMSG);
	writer_u8(&w, 0);
	assert_int_equal(decode_first_bytes(&w, w.size, AS_REQUEST), 0);
	writer_clear(&w);
	sample_response(&w);
	for (size_t size = 0; size < w.size; size++)
		assert_int_equal(decode_first_bytes(&w, size, AS_RESPONSE), -EBADMSG);
	writer_u8(&w, 0);
	assert_int_equal(decode_first_bytes(&w, w.size, AS_RESPONSE), 0);
	writer_free(&w);
}

static void any_flipped_bit_decodes_or_is_refused_within_bounds(void **state)
{
	(void)state;
	struct writer w = {0};

	for (enum message_kind kind = AS_REQUEST; kind <= AS_RESPONSE; kind++) {
		writer_clear(&w);
		if (kind == AS_RESPONSE)
			sample_response(&w);
		else
			sample_request(&w);
		for (size_t at = 0; at < w.size * 8; at++) {
			w.data[at / 8] ^= (uint8_t)(1u << at % 8);
			int rc = decode_first_bytes(&w, w.size, kind);
			assert_true(rc == 0 || rc == -EBADMSG);
			w.data[at / 8] ^= (uint8_t)(1u << at % 8);
		}
	}
	writer_free(&w);
}

/* The version of the format is at offset 0, the type at 2, and the flags at 3. */
static void unknown_formats_types_and_flags_are_refused(void **state)
{
	(void)state;
	static const struct {
		size_t offset;
		uint8_t value;
	} wrong[] = {{0, 9}, {2, 0}, {2, REQUEST_TYPES}, {3, 0x80}};
	struct writer w = {0};

	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		writer_clear(&w);
		sample_request(&w);
		w.data[wrong[i].offset] = wrong[i].value;
		assert_int_equal(decode_first_bytes(&w, w.size, AS_REQUEST), -EBADMSG);
	}
	writer_free(&w);
}

/* The decoder must not allocate memory for that count. */
static void key_count_larger_than_the_message_is_refused(void **state)
{
	(void)state;
	struct writer w = {0};

	response_encode_head(&w, &(struct response){.type = REQUEST_GET, .kvs_count = UINT32_MAX});
	assert_int_equal(decode_first_bytes(&w, w.size, AS_RESPONSE), -EBADMSG);
	writer_free(&w);
}

static void request_writes_is_true_only_for_modifying_requests(void **state)
{
	(void)state;
	static const bool writes[REQUEST_TYPES] = {
		[REQUEST_PUT] = true,
		[REQUEST_DELETE] = true,
		[REQUEST_MEMBER_ADD] = true,
		[REQUEST_MEMBER_PROMOTE] = true,
		[REQUEST_MEMBER_REMOVE] = true,
		[REQUEST_MOVE_LEADER] = true,
		[REQUEST_MEMBER_UPDATE] = true,
		[REQUEST_MEMBER_DOWN] = true,
		[REQUEST_COMPACT] = true,
		[REQUEST_CUT] = true,
		[REQUEST_BIND] = true,
		[REQUEST_LEASE_GRANT] = true,
		[REQUEST_LEASE_REVOKE] = true,
		[REQUEST_LEASE_KEEPALIVE] = true,
		[REQUEST_DRAFT] = true,
		[REQUEST_MIRROR_ISSUE] = true,
		[REQUEST_MIRROR_REVOKE] = true,
		[REQUEST_REGISTER] = true,
		[REQUEST_ETCD_AUTH_DISABLE] = true,
	};
	for (uint8_t type = 0; type < REQUEST_TYPES; type++)
		assert_int_equal(request_writes(type), writes[type]);
	assert_string_equal(request_type_name(REQUEST_DELETE), "delete");
	assert_string_equal(request_type_name(99), "malformed");
}

/* Older and newer programs talk to each other, so a number never changes its meaning. Retired
 * numbers are named "malformed". */
static void request_type_numbers_are_stable(void **state)
{
	(void)state;
	struct writer names = {0};

	for (uint8_t type = 1; type < REQUEST_TYPES; type++) {
		writer_raw(&names, request_type_name(type), strlen(request_type_name(type)));
		writer_u8(&names, ',');
	}
	assert_span(
		bytes_of(&names),
		"get,put,delete,malformed,status,health,malformed,malformed,lease grant,"
		"lease revoke,lease keepalive,malformed,lease list,watch,compact,hash,member list,"
		"member add,member promote,member remove,move-leader,snapshot,token,log,tree,"
		"revision,draft,member-update,saves,mirror reset,mirror issue,mirror key,"
		"mirror revoke,mirror list,register,registry,etcd-auth,etcd-auth disable,locks,"
		"member down,cut plan,cut,accounts,bind,owner survey,versions,");
	writer_free(&names);
}

/* `refusal` is the message with which a mirror refuses the type. Retired types are skipped. */
static void mirror_serves_only_reads_and_its_own_reset(void **state)
{
	(void)state;
	static const bool served[REQUEST_TYPES] = {
		[REQUEST_GET] = true,      [REQUEST_LOG] = true,
		[REQUEST_SAVES] = true,    [REQUEST_TREE] = true,
		[REQUEST_WATCH] = true,    [REQUEST_STATUS] = true,
		[REQUEST_REVISION] = true, [REQUEST_FLEET] = true,
		[REQUEST_HEALTH] = true,   [REQUEST_MIRROR_RESET] = true,
		[REQUEST_ACCOUNTS] = true, [REQUEST_OWNER_SURVEY] = true,
		[REQUEST_VERSIONS] = true,
	};
	for (uint8_t type = 1; type < REQUEST_TYPES; type++)
		if (request_info(type) != request_info(0))
			assert_int_equal(request_info(type)->refusal == NULL, served[type]);
}

static void prefix_is_validated_like_a_key_except_for_its_last_segment(void **state)
{
	(void)state;
	static const char *const good[] = {"", "a", "a/", "a/b", ".", "a/..", "a/.h"};
	static const char *const bad[] = {"/", "/a", "a//", "a//b", "./a", "a/../b", "../"};
	char long_segment[300];

	for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++)
		assert_true(prefix_valid(span_of(good[i])));
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++)
		assert_false(prefix_valid(span_of(bad[i])));
	memset(long_segment, 'x', sizeof(long_segment));
	assert_true(prefix_valid((struct span){long_segment, 255}));
	assert_false(prefix_valid((struct span){long_segment, 256}));
	assert_false(prefix_valid((struct span){"a\0b", 3}));
}

/* prefix_end returns the length of that key, or 0 if no key follows. */
static void prefix_end_returns_the_first_key_after_the_prefix(void **state)
{
	(void)state;
	char end[16];

	assert_int_equal(prefix_end(span_of("config/"), end), 7);
	assert_memory_equal(end, "config0", 7);
	assert_int_equal(prefix_end(span_of("a\xff\xff"), end), 1);
	assert_memory_equal(end, "b", 1);
	assert_int_equal(prefix_end(span_of("\xff\xff"), end), 0);
	assert_int_equal(prefix_end(span_of(""), end), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(request_survives_encoding_and_decoding),
		cmocka_unit_test(response_survives_encoding_and_decoding),
		cmocka_unit_test(truncated_message_is_refused_and_later_bytes_are_ignored),
		cmocka_unit_test(any_flipped_bit_decodes_or_is_refused_within_bounds),
		cmocka_unit_test(unknown_formats_types_and_flags_are_refused),
		cmocka_unit_test(key_count_larger_than_the_message_is_refused),
		cmocka_unit_test(request_writes_is_true_only_for_modifying_requests),
		cmocka_unit_test(request_type_numbers_are_stable),
		cmocka_unit_test(mirror_serves_only_reads_and_its_own_reset),
		cmocka_unit_test(prefix_is_validated_like_a_key_except_for_its_last_segment),
		cmocka_unit_test(prefix_end_returns_the_first_key_after_the_prefix),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
