/* Tests the whole path of a request: a client, an endpoint and a single-node store.
 *
 * setup starts all three, connected by the unix socket DATA/ctl. The tests that start them
 * themselves use setup_bare, which only makes the data directory. */
#include "base/error.h"
#include "store/endpoint/endpoint.h"
#include "store/replica/internal.h"

#include "store/client/client.h"
#include "tests/lib/port.h"
#include "tests/lib/shorthand.h"
#include "tests/lib/files.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

enum { LATEST_REVISION = 0, NO_FLAGS = 0 };

#define SECOND INT64_C(1000000000)
#define LONG_NAME                                                                                  \
	"a-directory-whose-path-is-longer-than-the-107-bytes-that-the-address-of-a-unix-socket-"   \
	"may-have-on-linux-or-elsewhere"

static char base_dir[64];
static char data[256];
static struct store *store;
static struct endpoint *endpoint;
static struct client *client;
static struct secret *secret; /* The secret for TCP clients, or NULL if there are none. */
static struct error why;

static void start_store(void)
{
	const struct store_config config = {.data = data,
					    .name = "n1",
					    .timeout_ns = 5 * SECOND,
					    .heartbeat_ms = 20,
					    .election_ms = 100,
					    .max_file = 8u << 20,
					    .quota = 1u << 30,
					    .witness = true, /* It has no mount. */
					    .secret = secret};
	int rc = store_open(&config, &store, &why);
	if (rc)
		fprintf(stderr, "store: %s\n", why.text);
	assert_int_equal(rc, 0);
	store_settle(store);
}

/* `tcp` is an additional HOST:PORT to listen on, or NULL. */
static void start_endpoint(const char *tcp)
{
	int rc = endpoint_start(store, data, tcp, &endpoint, &why);
	if (rc)
		fprintf(stderr, "endpoint: %s\n", why.text);
	assert_int_equal(rc, 0);
}

static void open_client(const char *endpoints)
{
	const struct client_config config = {
		.endpoints = endpoints, .timeout_ns = 10 * SECOND, .secret = secret};
	assert_int_equal(client_open(&config, &client, &why), 0);
}

static int make_data(const char *name)
{
	const char *tmp = getenv("TMPDIR");

	store = NULL;
	endpoint = NULL;
	client = NULL;
	snprintf(base_dir, sizeof(base_dir), "%.40s/endpoint-XXXXXX", tmp ? tmp : "/tmp");
	if (!mkdtemp(base_dir))
		return -1;
	snprintf(data, sizeof(data), "%s/%s", base_dir, name);
	return mkdir(data, 0700);
}

static int setup_bare(void **state)
{
	(void)state;
	return make_data("n1");
}

static int setup(void **state)
{
	if (setup_bare(state))
		return -1;
	start_store();
	start_endpoint(/*tcp=*/NULL);
	open_client(data);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	client_close(client);
	endpoint_stop(endpoint);
	if (store)
		store_close(store);
	secret_free(secret);
	secret = NULL;
	dir_remove(base_dir);
	return 0;
}

static struct span span_of(const char *text)
{
	return (struct span){text, strlen(text)};
}

/* Makes a call and returns the error of its response. The response is left in *call. */
static int ask(struct client_call *call, const struct rpc_request *r)
{
	*call = (struct client_call){.endpoint = CLIENT_ANY};
	int rc = client_call(client, call, r);
	if (rc)
		fprintf(stderr, "%s: %s\n", request_type_name(r->type), call->why);
	assert_int_equal(rc, 0);
	return call->response.error;
}

/* Returns the revision of the put. */
static uint64_t put(const char *key, const char *value)
{
	struct client_call call;

	assert_int_equal(ask(&call, &(struct rpc_request){.type = REQUEST_PUT,
							  .key = span_of(key),
							  .value = span_of(value)}),
			 0);
	uint64_t revision = call.response.revision;
	client_call_done(&call);
	return revision;
}

static void assert_value(const char *key, uint64_t rev, uint8_t flags, const char *value)
{
	struct client_call call;

	assert_int_equal(ask(&call, &(struct rpc_request){.type = REQUEST_GET,
							  .flags = flags,
							  .rev = rev,
							  .key = span_of(key)}),
			 0);
	assert_int_equal(call.response.kvs_count, 1);
	assert_int_equal(call.response.kvs[0].value.size, strlen(value));
	assert_memory_equal(call.response.kvs[0].value.data, value, strlen(value));
	client_call_done(&call);
}

/* Makes a call, asserts that the text of its response contains `says`, and returns its error. */
static int error_with_message(const struct rpc_request *r, const char *says)
{
	struct client_call call;
	int error = ask(&call, r);
	char text[512];

	snprintf(text, sizeof(text), "%.*s", (int)call.response.text.size,
		 call.response.text.data ? (const char *)call.response.text.data : "");
	if (!strstr(text, says))
		fail_msg("\"%s\" does not say \"%s\"", text, says);
	client_call_done(&call);
	return error;
}

/* The endpoint's metrics must count these requests too. */
static void get_returns_the_value_at_each_revision(void **state)
{
	(void)state;
	uint64_t first = put("config/app", "one");
	uint64_t second = put("config/app", "two");

	assert_true(second == first + 1);
	assert_value("config/app", LATEST_REVISION, NO_FLAGS, "two");
	assert_value("config/app", LATEST_REVISION, REQUEST_SERIAL, "two");
	assert_value("config/app", first, NO_FLAGS, "one");
	struct endpoint_metrics metrics;
	assert_true(endpoint_metrics(endpoint, REQUEST_PUT, &metrics));
	assert_int_equal(metrics.requests, 2);
	assert_true(endpoint_metrics(endpoint, REQUEST_GET, &metrics));
	assert_int_equal(metrics.errors, 0);
}

static void invalid_requests_get_an_errno_and_an_explanation(void **state)
{
	(void)state;
	uint64_t revision = put("dir/file", "x");

	assert_int_equal(error_with_message(&(struct rpc_request){.type = REQUEST_GET,
								  .key = span_of("nothing")},
					    "nothing: no such key"),
			 -ENOENT);
	assert_int_equal(error_with_message(
				 &(struct rpc_request){.type = REQUEST_GET, .key = span_of("dir")},
				 "--prefix dir/"),
			 -EISDIR);
	assert_int_equal(error_with_message(&(struct rpc_request){.type = REQUEST_GET,
								  .key = span_of("dir/file"),
								  .rev = revision + 9},
					    "does not exist yet"),
			 -ENOENT);
	assert_int_equal(error_with_message(
				 &(struct rpc_request){.type = REQUEST_GET, .key = span_of("/etc")},
				 "not a valid key"),
			 -EINVAL);
	assert_int_equal(error_with_message(&(struct rpc_request){.type = REQUEST_PUT,
								  .key = span_of("a/../b")},
					    "not a valid key"),
			 -EINVAL);
	assert_int_equal(error_with_message(
				 &(struct rpc_request){.type = REQUEST_PUT, .key = span_of("dir")},
				 "directory"),
			 -EISDIR);
	assert_int_equal(error_with_message(&(struct rpc_request){.type = REQUEST_PUT,
								  .key = span_of("dir/file/x")},
					    "file"),
			 -ENOTDIR);
	assert_int_equal(error_with_message(&(struct rpc_request){.type = REQUEST_DELETE,
								  .key = span_of("gone")},
					    "no such key"),
			 -ENOENT);
	assert_int_equal(error_with_message(&(struct rpc_request){.type = REQUEST_DELETE,
								  .key = span_of("dir")},
					    "use --recursive"),
			 -ENOTEMPTY);
	assert_int_equal(error_with_message(&(struct rpc_request){.type = REQUEST_DELETE,
								  .flags = REQUEST_RECURSIVE},
					    "not a valid key"),
			 -EINVAL);
	assert_int_equal(error_with_message(&(struct rpc_request){.type = REQUEST_DELETE,
								  .flags = REQUEST_PREFIX,
								  .key = span_of("dir")},
					    "use --recursive"),
			 -EINVAL);
}

static void a_put_with_a_lease_is_refused_and_changes_nothing(void **state)
{
	(void)state;
	const struct rpc_request leased = {.type = REQUEST_PUT, .lease_id = 7, .key = {"k", 1}};
	const struct rpc_request grant = {.type = REQUEST_LEASE_GRANT, .lease_id = 7, .ttl_s = 600};

	put("k", "v");
	assert_int_equal(error_with_message(&grant, ""), 0);
	assert_int_equal(error_with_message(&leased, "support leases"), -EOPNOTSUPP);
	assert_value("k", LATEST_REVISION, NO_FLAGS, "v");
}

/* A type that lacks a function in the table of handlers would end the process. The number of a
 * retired type has the same request_info as 0, and is answered with type 0. */
static void each_type_of_request_is_answered(void **state)
{
	(void)state;
	struct client_call call;

	for (uint8_t type = 1; type < REQUEST_TYPES; type++) {
		const bool known = request_info(type) != request_info(0);
		ask(&call, &(struct rpc_request){.type = type, .key = span_of("k")});
		assert_int_equal(call.response.type, known ? type : 0);
		client_call_done(&call);
	}
}

/* The other two requests ask only for the count, and for two keys without their values. */
static void a_prefix_lists_files_and_no_directories(void **state)
{
	(void)state;
	struct client_call call;

	put("a/b/c", "1");
	put("a/d", "22");
	put("ab", "3");
	assert_int_equal(ask(&call, &(struct rpc_request){.type = REQUEST_GET,
							  .flags = REQUEST_PREFIX,
							  .key = span_of("a/")}),
			 0);
	assert_int_equal(call.response.kvs_count, 2);
	assert_int_equal(call.response.count, 2);
	assert_memory_equal(call.response.kvs[0].key.data, "a/b/c", 5);
	assert_memory_equal(call.response.kvs[1].key.data, "a/d", 3);
	assert_memory_equal(call.response.kvs[1].value.data, "22", 2);
	assert_int_equal(call.response.flags, 0);
	client_call_done(&call);
	assert_int_equal(
		ask(&call, &(struct rpc_request){.type = REQUEST_GET,
						 .flags = REQUEST_PREFIX | REQUEST_COUNT_ONLY,
						 .key = span_of("a")}),
		0);
	assert_int_equal(call.response.kvs_count, 0);
	assert_int_equal(call.response.count, 3);
	client_call_done(&call);
	assert_int_equal(
		ask(&call, &(struct rpc_request){.type = REQUEST_GET,
						 .flags = REQUEST_PREFIX | REQUEST_KEYS_ONLY,
						 .limit = 2,
						 .key = span_of("")}),
		0);
	assert_int_equal(call.response.kvs_count, 2);
	assert_int_equal(call.response.flags, PROTOCOL_MORE);
	assert_int_equal(call.response.kvs[1].value.size, 0);
	client_call_done(&call);
}

/* Stores 300 keys of 8 KiB, which fill several pages of a range response. */
static void load_pages(void)
{
	static char value[8192 + 1];
	char key[16];

	for (int i = 0; i < 300; i++) {
		snprintf(key, sizeof(key), "page/%03d", i);
		memset(value, 'a' + i % 26, sizeof(value) - 1);
		put(key, value);
	}
}

static void a_long_listing_comes_in_pages_of_one_revision(void **state)
{
	(void)state;
	struct rpc_request r = {
		.type = REQUEST_GET, .flags = REQUEST_PREFIX, .key = span_of("page/")};
	char from[PROTOCOL_KEY_MAX];
	unsigned pages = 0, keys = 0;
	bool more = true;

	load_pages();
	while (more) {
		struct client_call call;
		char key[16];
		assert_int_equal(ask(&call, &r), 0);
		for (uint32_t i = 0; i < call.response.kvs_count; i++, keys++) {
			snprintf(key, sizeof(key), "page/%03u", keys);
			assert_memory_equal(call.response.kvs[i].key.data, key, 8);
			assert_int_equal(call.response.kvs[i].value.size, 8192);
			assert_int_equal(*(const char *)call.response.kvs[i].value.data,
					 'a' + keys % 26);
		}
		more = call.response.flags & PROTOCOL_MORE;
		r.rev = call.response.revision;
		memcpy(from, call.response.next.data ? call.response.next.data : "",
		       call.response.next.size);
		r.from = (struct span){from, call.response.next.size};
		client_call_done(&call);
		/* Writes between two pages do not show in the later pages. */
		if (pages++ == 0) {
			put("page/zzz", "new");
			put("page/299", "changed");
		}
	}
	assert_int_equal(keys, 300);
	assert_true(pages >= 4);
}

/* nanomsg's default limit for a message is 1 MiB. */
static void value_of_3_mib_can_be_put_and_read(void **state)
{
	(void)state;
	size_t size = 3u << 20;
	char *value = malloc(size);
	struct client_call call;

	assert_non_null(value);
	for (size_t i = 0; i < size; i++)
		value[i] = (char)(i * 31 + (i >> 12));
	assert_int_equal(ask(&call, &(struct rpc_request){.type = REQUEST_PUT,
							  .key = span_of("large"),
							  .value = {value, size}}),
			 0);
	client_call_done(&call);
	assert_int_equal(
		ask(&call, &(struct rpc_request){.type = REQUEST_GET, .key = span_of("large")}), 0);
	assert_int_equal(call.response.kvs[0].value.size, size);
	assert_memory_equal(call.response.kvs[0].value.data, value, size);
	client_call_done(&call);
	free(value);
}

/* start_store sets max_file to 8 MiB. */
static void a_value_over_max_file_is_refused(void **state)
{
	(void)state;
	size_t size = (8u << 20) + 1;
	char *value = calloc(1, size);

	assert_non_null(value);
	assert_int_equal(error_with_message(&(struct rpc_request){.type = REQUEST_PUT,
								  .key = span_of("huge"),
								  .value = {value, size}},
					    "max_file"),
			 -EFBIG);
	free(value);
}

static void delete_returns_its_count_and_revision(void **state)
{
	(void)state;
	struct client_call call;

	put("k", "one");
	uint64_t last = put("l", "x");
	assert_int_equal(
		ask(&call, &(struct rpc_request){.type = REQUEST_DELETE, .key = span_of("k")}), 0);
	assert_int_equal(call.response.count, 1);
	assert_int_equal(call.response.revision, last + 1);
	client_call_done(&call);
}

static void status_and_health_answer(void **state)
{
	(void)state;
	struct client_call call;

	assert_int_equal(ask(&call, &(struct rpc_request){.type = REQUEST_HEALTH}), 0);
	assert_memory_equal(call.response.text.data, "ok", 2);
	client_call_done(&call);
	assert_int_equal(
		error_with_message(&(struct rpc_request){.type = REQUEST_STATUS}, "name: n1"), 0);
}

static void concurrent_requests_are_all_answered(void **state)
{
	(void)state;
	static struct client_call calls[64];
	unsigned done = 0;
	char key[16];

	for (unsigned i = 0; i < 64; i++) {
		snprintf(key, sizeof(key), "many/%u", i);
		calls[i] = (struct client_call){.endpoint = CLIENT_ANY};
		assert_int_equal(client_submit(client, &calls[i],
					       &(struct rpc_request){.type = REQUEST_PUT,
								     .key = span_of(key),
								     .value = span_of("v")}),
				 0);
	}
	while (done < 64)
		done += client_run(client, 5 * SECOND);
	for (unsigned i = 0; i < 64; i++) {
		assert_int_equal(calls[i].error, 0);
		assert_int_equal(calls[i].response.error, 0);
		client_call_done(&calls[i]);
	}
}

static void socket_has_mode_0600_and_is_removed_on_stop(void **state)
{
	(void)state;
	char path[300];
	struct stat st;

	snprintf(path, sizeof(path), "%s/ctl", data);
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_mode & 07777, 0600);
	endpoint_stop(endpoint);
	endpoint = NULL;
	assert_int_equal(stat(path, &st), -1);
}

static void a_socket_left_over_is_replaced(void **state)
{
	(void)state;
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	int fd = socket(AF_UNIX, SOCK_STREAM, 0);

	snprintf(address.sun_path, sizeof(address.sun_path), "%.90s/ctl", data);
	assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
	close(fd);
	start_store();
	start_endpoint(/*tcp=*/NULL);
	open_client(data);
	put("k", "v");
}

static void a_data_path_too_long_for_a_socket_works(void **state)
{
	(void)state;
	assert_int_equal(rmdir(data), 0);
	snprintf(data, sizeof(data), "%s/%s", base_dir, LONG_NAME);
	assert_int_equal(mkdir(data, 0700), 0);
	start_store();
	start_endpoint(/*tcp=*/NULL);
	open_client(data);
	put("k", "v");
	assert_value("k", LATEST_REVISION, NO_FLAGS, "v");
}

/* A failed start must leave no unix socket behind. An endpoint on TCP needs a secret. */
static void endpoint_reports_a_port_in_use_and_starts_once_it_is_free(void **state)
{
	(void)state;
	char address[64], path[300];
	struct stat st;
	int port, fd = listen_on_free_port(&port);

	assert_int_equal(secret_new(span_of("what all clients know"), &secret), 0);
	start_store();
	snprintf(address, sizeof(address), "127.0.0.1:%d", port);
	assert_int_equal(endpoint_start(store, data, address, &endpoint, &why), -EADDRINUSE);
	assert_non_null(strstr(why.text, "in use"));
	assert_non_null(strstr(why.text, address));
	snprintf(path, sizeof(path), "%s/ctl", data);
	assert_int_equal(stat(path, &st), -1);
	assert_int_equal(endpoint_start(store, data, "nonsense", &endpoint, &why), -EINVAL);
	close(fd);
	start_endpoint(address);
	open_client(address);
	put("k", "v");
	assert_value("k", LATEST_REVISION, NO_FLAGS, "v");
}

static void endpoint_restart_leaves_no_request_hanging(void **state)
{
	(void)state;
	static struct client_call calls[32];
	unsigned done = 0;

	for (unsigned i = 0; i < 32; i++) {
		calls[i] = (struct client_call){.endpoint = CLIENT_ANY};
		assert_int_equal(client_submit(client, &calls[i],
					       &(struct rpc_request){.type = REQUEST_PUT,
								     .key = span_of("k"),
								     .value = span_of("v")}),
				 0);
	}
	done += client_run(client, SECOND);
	endpoint_stop(endpoint);
	endpoint = NULL;
	store_close(store);
	store = NULL;
	start_store();
	start_endpoint(/*tcp=*/NULL);
	/* Requests that were never sent are applied now. The others are answered or have an unknown
	 * outcome. No request hangs. */
	while (done < 32)
		done += client_run(client, 5 * SECOND);
	for (unsigned i = 0; i < 32; i++) {
		assert_true(calls[i].error == 0 || calls[i].may_have_applied);
		client_call_done(&calls[i]);
	}
}

/* The test pretends that the store's hash has differed from the other members' at log index 7. */
static void diverged_node_refuses_reads_but_answers_status(void **state)
{
	(void)state;
	static const uint8_t shows[] = {REQUEST_GET, REQUEST_LOG, REQUEST_WATCH, REQUEST_SNAPSHOT,
					REQUEST_LEASE_LIST};
	struct client_call call;

	put("k", "v");
	atomic_store(&store->monitors.hashes.diverged, 7);
	for (unsigned i = 0; i < sizeof(shows); i++)
		assert_int_equal(error_with_message(&(struct rpc_request){.type = shows[i],
									  .flags = REQUEST_SERIAL,
									  .key = span_of("k")},
						    "diverged at index 7"),
				 -EIO);
	assert_int_equal(ask(&call, &(struct rpc_request){.type = REQUEST_STATUS}), 0);
	client_call_done(&call);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define TEST_BARE(name) cmocka_unit_test_setup_teardown(name, setup_bare, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(get_returns_the_value_at_each_revision),
		TEST(invalid_requests_get_an_errno_and_an_explanation),
		TEST(a_put_with_a_lease_is_refused_and_changes_nothing),
		TEST(each_type_of_request_is_answered),
		TEST(a_prefix_lists_files_and_no_directories),
		TEST(a_long_listing_comes_in_pages_of_one_revision),
		TEST(value_of_3_mib_can_be_put_and_read),
		TEST(a_value_over_max_file_is_refused),
		TEST(delete_returns_its_count_and_revision),
		TEST(status_and_health_answer),
		TEST(concurrent_requests_are_all_answered),
		TEST(socket_has_mode_0600_and_is_removed_on_stop),
		TEST_BARE(a_socket_left_over_is_replaced),
		TEST_BARE(a_data_path_too_long_for_a_socket_works),
		TEST_BARE(endpoint_reports_a_port_in_use_and_starts_once_it_is_free),
		TEST(endpoint_restart_leaves_no_request_hanging),
		TEST(diverged_node_refuses_reads_but_answers_status),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
