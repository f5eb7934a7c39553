/* Tests WATCH through a client and an endpoint. A WATCH request waits for future changes.
 *
 * Each test has a store of one node, its endpoint and a client. The revision in a response is the
 * one from which to watch next. */
#include "base/error.h"
#include "store/endpoint/endpoint.h"
#include "store/client/client.h"
#include "store/replica/internal.h"
#include "tests/lib/files.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

enum { NO_FLAGS = 0, FROM_NOW = 0, NO_WAIT = 0, LONG_WAIT_MS = 60000 };

#define SECOND INT64_C(1000000000)
#define WATCHES 100

static char data[64];
static struct store *store;
static struct endpoint *endpoint;
static struct client *client;

static int setup(void **state)
{
	(void)state;
	struct error why = {0};
	const char *tmp = getenv("TMPDIR");
	snprintf(data, sizeof(data), "%.40s/watch-XXXXXX", tmp ? tmp : "/tmp");
	if (!mkdtemp(data))
		return -1;
	const struct store_config config = {.data = data,
					    .name = "n1",
					    .timeout_ns = 5 * SECOND,
					    .heartbeat_ms = 20,
					    .election_ms = 100,
					    .max_file = 64u << 20,
					    .quota = 1u << 30};
	const struct client_config client_config = {.endpoints = data, .timeout_ns = 10 * SECOND};
	if (store_open(&config, &store, &why) ||
	    endpoint_start(store, data, /*client_address=*/NULL, &endpoint, &why) ||
	    client_open(&client_config, &client, &why))
		fail_msg("%s", why.text);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	client_close(client);
	endpoint_stop(endpoint);
	store_close(store);
	dir_remove(data);
	return 0;
}

static struct span text(const char *s)
{
	return (struct span){s, strlen(s)};
}

/* Returns the revision of the put. */
static uint64_t put(const char *key)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	assert_int_equal(client_call(client, &call,
				     &(struct rpc_request){.type = REQUEST_PUT,
							   .key = text(key),
							   .value = text("v")}),
			 0);
	assert_int_equal(call.response.error, 0);
	uint64_t revision = call.response.revision;
	client_call_done(&call);
	return revision;
}

/* Submits a WATCH for the changes from the revision `rev` on, without waiting for the response. */
static void start_watch(struct client_call *call, const char *key, uint8_t flags, uint64_t rev,
			uint64_t wait_ms)
{
	*call = (struct client_call){.endpoint = CLIENT_ANY};
	const struct rpc_request r = {.type = REQUEST_WATCH,
				      .flags = flags,
				      .rev = rev,
				      .wait_ms = wait_ms,
				      .key = text(key)};
	assert_int_equal(client_submit(client, call, &r), 0);
}

static void wait_for(struct client_call *call)
{
	while (!call->finished)
		client_run(client, SECOND);
	assert_int_equal(call->error, 0);
}

/* A response may stop where the store's write buffer begins. The client then continues from the
 * revision in the response. */
static void watch_returns_past_events_immediately(void **state)
{
	(void)state;
	static const char *const keys[] = {"d/a", "d/b"};
	struct client_call call;
	uint64_t first = put(keys[0]), next = first, received = 0;
	put(keys[1]);
	put("x");
	while (received < 2) {
		start_watch(&call, "d/", REQUEST_PREFIX, next, LONG_WAIT_MS);
		wait_for(&call);
		assert_int_equal(call.response.error, 0);
		assert_in_range(call.response.kvs_count, 1, 2 - received);
		for (uint32_t i = 0; i < call.response.kvs_count; i++, received++) {
			assert_int_equal(call.response.kvs[i].mod_revision, first + received);
			assert_memory_equal(call.response.kvs[i].key.data, keys[received], 3);
		}
		next = call.response.revision;
		assert_in_range(next, first + received, first + 3);
		assert_int_equal(call.response.next_sub, 0);
		client_call_done(&call);
	}
}

static void watch_waits_for_the_next_change_of_its_key(void **state)
{
	(void)state;
	struct client_call call;
	put("k");
	start_watch(&call, "k", NO_FLAGS, FROM_NOW, LONG_WAIT_MS);
	assert_int_equal(client_run(client, SECOND / 20), 0);
	put("other");
	assert_false(call.finished);
	uint64_t revision = put("k");
	wait_for(&call);
	assert_int_equal(call.response.kvs_count, 1);
	assert_int_equal(call.response.kvs[0].mod_revision, revision);
	assert_int_equal(call.response.revision, revision + 1);
	client_call_done(&call);
}

/* The last part checks that an invalid key is refused. */
static void watch_that_times_out_returns_the_revision_to_resume_from(void **state)
{
	(void)state;
	struct client_call call;
	uint64_t revision = put("k");
	start_watch(&call, "k", NO_FLAGS, FROM_NOW, NO_WAIT);
	wait_for(&call);
	assert_int_equal(call.response.kvs_count, 0);
	assert_int_equal(call.response.revision, revision + 1);
	client_call_done(&call);
	start_watch(&call, "k", NO_FLAGS, FROM_NOW, /*wait_ms=*/30);
	wait_for(&call);
	assert_int_equal(call.response.kvs_count, 0);
	client_call_done(&call);
	start_watch(&call, "a//b", NO_FLAGS, FROM_NOW, /*wait_ms=*/30);
	wait_for(&call);
	assert_int_equal(call.response.error, -EINVAL);
	client_call_done(&call);
}

/* The response then names the first revision that can be watched. */
static void watch_from_a_compacted_revision_fails_even_if_cached(void **state)
{
	(void)state;
	struct client_call call;
	uint64_t first = put("k");
	/* This read makes the node cache the event outside the store. */
	start_watch(&call, "k", NO_FLAGS, first, NO_WAIT);
	wait_for(&call);
	assert_int_equal(call.response.kvs_count, 1);
	client_call_done(&call);
	/* The store was empty at revision 1, so a watch from there starts with the first change. */
	start_watch(&call, "k", NO_FLAGS, /*rev=*/1, NO_WAIT);
	wait_for(&call);
	assert_int_equal(call.response.error, 0);
	client_call_done(&call);
	uint64_t last = put("k");
	call = (struct client_call){.endpoint = CLIENT_ANY};
	assert_int_equal(client_call(client, &call,
				     &(struct rpc_request){.type = REQUEST_COMPACT, .rev = last}),
			 0);
	assert_int_equal(call.response.error, 0);
	client_call_done(&call);
	start_watch(&call, "k", NO_FLAGS, first, NO_WAIT);
	wait_for(&call);
	assert_int_equal(call.response.error, -ENODATA);
	assert_int_equal(call.response.revision, last + 1);
	client_call_done(&call);
	start_watch(&call, "k", NO_FLAGS, last + 1, NO_WAIT);
	wait_for(&call);
	assert_int_equal(call.response.error, 0);
	client_call_done(&call);
	start_watch(&call, "k", NO_FLAGS, /*rev=*/1, NO_WAIT);
	wait_for(&call);
	assert_int_equal(call.response.error, -ENODATA);
	client_call_done(&call);
}

/* Every second watch is on another key, and times out empty. */
static void put_wakes_all_watches_of_its_key(void **state)
{
	(void)state;
	static struct client_call calls[WATCHES];
	uint64_t first = put("k");
	for (int i = 0; i < WATCHES; i++)
		start_watch(&calls[i], i % 2 ? "k" : "never", NO_FLAGS, first + 1,
			    i % 2 ? 60000 : 300);
	client_run(client, SECOND / 20);
	uint64_t revision = put("k");
	for (int i = 0; i < WATCHES; i++) {
		wait_for(&calls[i]);
		assert_int_equal(calls[i].response.kvs_count, i % 2);
		/* The watches on the key "never" may time out before the put. */
		assert_in_range(calls[i].response.revision, i % 2 ? revision + 1 : first + 1,
				revision + 1);
		client_call_done(&calls[i]);
	}
	struct endpoint_metrics metrics;
	assert_true(endpoint_metrics(endpoint, REQUEST_WATCH, &metrics));
	assert_int_equal(metrics.requests, WATCHES);
}

static void stopping_the_endpoint_fails_pending_watches(void **state)
{
	(void)state;
	struct client_call call;
	start_watch(&call, "k", NO_FLAGS, FROM_NOW, LONG_WAIT_MS);
	assert_int_equal(client_run(client, SECOND / 20), 0);
	endpoint_stop(endpoint);
	endpoint = NULL;
	while (!call.finished)
		client_run(client, SECOND);
	/* The client gets -ESHUTDOWN, or times out if the connection closed before the response
	 * arrived. */
	assert_true(call.error == -ETIMEDOUT || call.response.error == -ESHUTDOWN);
	client_call_done(&call);
}

/* The test pretends that the store's hash has differed from the other members' at log index 7. */
static void pending_watch_fails_when_the_node_diverges(void **state)
{
	(void)state;
	struct client_call call;
	start_watch(&call, "k", NO_FLAGS, FROM_NOW, LONG_WAIT_MS);
	assert_int_equal(client_run(client, SECOND / 20), 0);
	atomic_store(&store->monitors.hashes.diverged, 7);
	/* There is no other endpoint to try, so the client returns this error. */
	wait_for(&call);
	assert_int_equal(call.response.error, -EIO);
	client_call_done(&call);
}

static void cancelling_a_watch_does_not_affect_other_watches(void **state)
{
	(void)state;
	struct client_call cancelled, kept;
	start_watch(&cancelled, "k", NO_FLAGS, FROM_NOW, LONG_WAIT_MS);
	start_watch(&kept, "k", NO_FLAGS, FROM_NOW, LONG_WAIT_MS);
	assert_int_equal(client_run(client, SECOND / 20), 0);
	client_cancel(client, &cancelled);
	client_call_done(&cancelled);
	uint64_t revision = put("k");
	wait_for(&kept);
	assert_int_equal(kept.response.kvs[0].mod_revision, revision);
	client_call_done(&kept);
}

static void call_that_failed_on_submit_can_be_cancelled(void **state)
{
	(void)state;
	const struct client_config config = {.endpoints = "/no/such/data", .timeout_ns = SECOND};
	struct client_call call;
	struct error why;
	client_close(client);
	assert_int_equal(client_open(&config, &client, &why), 0);
	start_watch(&call, "k", NO_FLAGS, FROM_NOW, LONG_WAIT_MS);
	client_cancel(client, &call);
	assert_int_equal(client_run(client, /*timeout_ns=*/0), 0);
	client_call_done(&call);
}

int main(void)
{
#define STORY(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
	const struct CMUnitTest tests[] = {
		STORY(watch_returns_past_events_immediately),
		STORY(watch_waits_for_the_next_change_of_its_key),
		STORY(watch_that_times_out_returns_the_revision_to_resume_from),
		STORY(watch_from_a_compacted_revision_fails_even_if_cached),
		STORY(put_wakes_all_watches_of_its_key),
		STORY(stopping_the_endpoint_fails_pending_watches),
		STORY(pending_watch_fails_when_the_node_diverges),
		STORY(cancelling_a_watch_does_not_affect_other_watches),
		STORY(call_that_failed_on_submit_can_be_cancelled),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
