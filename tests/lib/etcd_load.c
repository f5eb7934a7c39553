/* etcd_load.c: implements the functions that etcd_load.h describes.
 *
 * Twelve decimal digits are valid base64. So keys and values are numbers here, and binary strings
 * in the store. Each write has a unique value. */
#include "tests/lib/etcd_load.h"

#include "base/clock.h"
#include "tests/lib/etcd_json.h"
#include "tests/lib/lincheck.h"
#include "tests/lib/run.h"

#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#define CLIENTS 6
#define WATCHERS 3
#define KEYS 4
#define KEYS_OF_ROUND 1000u
#define CALLS_MAX 16384u
#define EVENTS_MAX (CLIENTS * CALLS_MAX)
#define PAUSE_MS 10
#define PAUSE_AFTER_FAILURE_MS 200
#define BYTES "\"%012" PRIu64 "\""

struct call {
	struct lin_op op;
	uint64_t seen;
	uint64_t revision; /* The revision in the response's header. */
};

struct client {
	struct etcd_load *load;
	pthread_t thread;
	uint32_t number;
	uint32_t count;
	struct call calls[CALLS_MAX];
};

struct event {
	uint64_t revision, key, version;
	uint64_t value; /* 0 for a deletion. */
};

struct watcher {
	struct etcd_load *load;
	pthread_t thread;
	int node;
	uint32_t streams;
	uint32_t count;
	bool complete; /* True once the watcher has seen the last put. */
	bool canceled;
	struct event events[EVENTS_MAX];
};

struct etcd_load {
	const struct cluster *cluster;
	uint64_t first_key; /* The last put of the round goes to first_key + KEYS. */
	uint64_t first_revision;
	uint64_t marked; /* The revision of the latest put_mark. */
	atomic_bool stop;
	_Atomic int64_t deadline_ns; /* The time at which the watchers give up. */
	struct client clients[CLIENTS];
	struct watcher watchers[WATCHERS];
};

/* --- clients --- */

/* Writes the request of a call to `body`, and returns the method. */
static const char *call_request(const struct call *c, char *body, size_t size)
{
	const struct lin_op *op = &c->op;
	if (op->kind == LIN_SWAP) {
		snprintf(body, size,
			 "{\"compare\":[{\"target\":\"VALUE\",\"key\":" BYTES ",\"value\":" BYTES
			 "}],\"success\":[{\"request_put\":{\"key\":" BYTES ",\"value\":" BYTES
			 "}}]}",
			 op->key, c->seen, op->key, op->value);
		return "kv/txn";
	}
	if (op->kind == LIN_WRITE) {
		snprintf(body, size, "{\"key\":" BYTES ",\"value\":" BYTES "}", op->key, op->value);
		return "kv/put";
	}
	snprintf(body, size, "{\"key\":" BYTES "}", op->key);
	return op->kind == LIN_READ ? "kv/range" : "kv/deleterange";
}

static void call_run(struct call *c, const struct cluster_node *node)
{
	char body[256];
	struct lin_op *op = &c->op;
	const char *method = call_request(c, body, sizeof(body));
	op->called = clock_mono_ns();
	FILE *connection = etcd_json_post(node, method, body);
	json_t *response = connection ? etcd_json_next(connection) : NULL;
	op->returned = clock_mono_ns();
	c->revision = etcd_json_number(json_object_get(response, "header"), "revision");
	if (op->kind == LIN_READ)
		c->seen = etcd_json_number(json_array_get(json_object_get(response, "kvs"), 0),
					   "value");
	op->seen = &c->seen;
	op->seen_count = op->kind == LIN_READ ? (c->seen ? 1 : LIN_ABSENT) : op->kind == LIN_SWAP;
	if (c->revision == 0)
		op->outcome = connection && op->kind != LIN_READ ? LIN_UNKNOWN : LIN_FAILED;
	else if ((op->kind == LIN_SWAP && !json_is_true(json_object_get(response, "succeeded"))) ||
		 (op->kind == LIN_DELETE && etcd_json_number(response, "deleted") == 0))
		op->outcome = LIN_REFUSED;
	json_decref(response);
	if (connection)
		fclose(connection);
}

static void *client_run(void *ctx)
{
	static const enum lin_kind kinds[] = {LIN_READ,  LIN_READ,  LIN_READ,  LIN_READ,
					      LIN_WRITE, LIN_WRITE, LIN_DELETE};
	struct client *a = ctx;
	const struct etcd_load *l = a->load;
	unsigned random = (unsigned)l->first_key + a->number;
	for (; !l->stop && a->count < CALLS_MAX; a->count++) {
		struct call *c = &a->calls[a->count];
		c->op = (struct lin_op){
			.kind = kinds[(size_t)rand_r(&random) % (sizeof(kinds) / sizeof(*kinds))],
			.client = a->number,
			.key = l->first_key + (uint64_t)rand_r(&random) % KEYS,
			.value = 1 + a->number * CALLS_MAX + a->count};
		if (a->count > 0 && c[-1].op.kind == LIN_READ && c[-1].seen &&
		    rand_r(&random) % 2) {
			c->op.kind = LIN_SWAP;
			c->op.key = c[-1].op.key;
			c->seen = c[-1].seen;
		}
		call_run(c, &l->cluster->nodes[a->number % (uint32_t)l->cluster->count]);
		poll(NULL, 0, c->revision ? PAUSE_MS : PAUSE_AFTER_FAILURE_MS);
	}
	return NULL;
}

/* Tries a put on the key after the clients' keys. */
static bool put_mark(void *ctx)
{
	struct etcd_load *l = ctx;
	struct call c = {.op = {.kind = LIN_WRITE, .key = l->first_key + KEYS, .value = 1}};
	call_run(&c, &l->cluster->nodes[0]);
	l->marked = c.revision;
	return c.revision > 0;
}

/* --- watchers --- */

static bool watcher_is_done(const struct watcher *w)
{
	return w->complete || w->canceled || clock_mono_ns() > w->load->deadline_ns;
}

static void watcher_take(struct watcher *w, const json_t *result)
{
	const json_t *events = json_object_get(result, "events");
	w->canceled = json_is_true(json_object_get(result, "canceled"));
	for (size_t i = 0; i < json_array_size(events) && !w->complete; i++) {
		const json_t *kv = json_object_get(json_array_get(events, i), "kv");
		const struct event e = {.revision = etcd_json_number(kv, "mod_revision"),
					.key = etcd_json_number(kv, "key"),
					.version = etcd_json_number(kv, "version"),
					.value = etcd_json_number(kv, "value")};
		w->complete = e.key == w->load->first_key + KEYS;
		if (!w->complete && w->count < EVENTS_MAX)
			w->events[w->count++] = e;
	}
}

static void *watcher_run(void *ctx)
{
	struct watcher *w = ctx;
	const struct etcd_load *l = w->load;
	char body[256];
	for (; !watcher_is_done(w); w->node++) {
		snprintf(body, sizeof(body),
			 "{\"create_request\":{\"key\":" BYTES ",\"range_end\":" BYTES
			 ",\"start_revision\":%" PRIu64 "}}",
			 l->first_key, l->first_key + KEYS + 1,
			 w->count ? w->events[w->count - 1].revision + 1 : l->first_revision);
		FILE *stream = etcd_json_post(&l->cluster->nodes[w->node % l->cluster->count],
					      "watch", body);
		for (json_t *m; stream && !watcher_is_done(w) && (m = etcd_json_next(stream));) {
			watcher_take(w, json_object_get(m, "result"));
			json_decref(m);
		}
		w->streams += stream != NULL;
		if (stream)
			fclose(stream);
		poll(NULL, 0, PAUSE_MS);
	}
	return NULL;
}

struct etcd_load *etcd_load_begin(const struct cluster *c, int round)
{
	struct etcd_load *l = calloc(1, sizeof(*l));
	assert_non_null(l);
	l->cluster = c;
	l->deadline_ns = INT64_MAX;
	/* The first put only finds out the revision. Its key is outside the watched range. */
	if (!wait_until(put_mark, l, CLUSTER_WAIT_MS))
		cluster_fail("etcd's API takes no put");
	l->first_revision = l->marked + 1;
	l->first_key = (uint64_t)(round + 1) * KEYS_OF_ROUND;
	for (uint32_t i = 0; i < CLIENTS; i++) {
		struct client *a = &l->clients[i];
		a->load = l;
		a->number = i;
		assert_int_equal(pthread_create(&a->thread, NULL, client_run, a), 0);
	}
	for (int i = 0; i < WATCHERS; i++) {
		struct watcher *w = &l->watchers[i];
		w->load = l;
		w->node = i;
		assert_int_equal(pthread_create(&w->thread, NULL, watcher_run, w), 0);
	}
	return l;
}

void etcd_load_stop(struct etcd_load *l)
{
	l->stop = true;
	for (int i = 0; i < CLIENTS; i++)
		pthread_join(l->clients[i].thread, NULL);
	wait_until(put_mark, l, CLUSTER_WAIT_MS);
	l->deadline_ns = clock_mono_ns() + CLUSTER_WAIT_MS * INT64_C(1000000);
	for (int i = 0; i < WATCHERS; i++)
		pthread_join(l->watchers[i].thread, NULL);
}

/* --- checking --- */

static int event_by_revision(const void *left, const void *right)
{
	const struct event *a = left, *b = right;
	return (a->revision > b->revision) - (a->revision < b->revision);
}

/* Checks that revisions rise, that versions have no gap, and that each put is a client's. A write
 * of unknown outcome counts as acknowledged at the revision of its event. */
static void check_events(struct etcd_load *l, const struct watcher *w)
{
	uint64_t versions[KEYS] = {0};
	for (const struct event *e = w->events; e < w->events + w->count; e++) {
		if (e > w->events && e->revision <= e[-1].revision)
			cluster_fail("a watcher repeats revision %" PRIu64, e->revision);
		assert_in_range(e->key, l->first_key, l->first_key + KEYS - 1);
		uint64_t *version = &versions[e->key - l->first_key];
		if (e->value ? e->version != *version + 1 : *version == 0)
			cluster_fail("a watcher misses an event before %" PRIu64, e->revision);
		*version = e->version;
		if (e->value == 0)
			continue;
		assert_in_range(e->value, 1, EVENTS_MAX);
		struct call *c =
			&l->clients[(e->value - 1) / CALLS_MAX].calls[(e->value - 1) % CALLS_MAX];
		if (c->op.outcome == LIN_UNKNOWN && c->revision == 0)
			c->revision = e->revision;
		if (c->revision != e->revision || c->op.outcome == LIN_REFUSED)
			cluster_fail("no put accounts for the event at %" PRIu64, e->revision);
	}
}

/* Adds a call to the history, and checks that an acknowledged change has its event. */
static void check_call(const struct watcher *w, struct call *c, struct lin_history *history)
{
	struct lin_op *op = &c->op;
	const struct event *e = bsearch(&(struct event){.revision = c->revision}, w->events,
					w->count, sizeof(*e), event_by_revision);
	if (op->outcome == LIN_OK && op->kind != LIN_READ &&
	    (!e || e->key != op->key || e->value != (op->kind == LIN_DELETE ? 0 : op->value)))
		cluster_fail("the watchers miss the change at %" PRIu64, c->revision);
	/* A put without an event has had no effect. The checker fails if a read saw that value. */
	if (op->outcome == LIN_UNKNOWN && op->kind != LIN_DELETE && !e)
		op->outcome = LIN_FAILED;
	lin_add(history, op);
}

void etcd_load_check(struct etcd_load *l)
{
	static struct lin_result verdict;
	const struct watcher *first = &l->watchers[0];
	uint32_t outcomes[LIN_FAILED + 1] = {0}, streams = 0;
	for (const struct watcher *w = first; w < first + WATCHERS; streams += w++->streams) {
		if (!w->complete)
			cluster_fail("a watcher %s", w->canceled ? "is canceled" : "is stuck");
		check_events(l, w);
		if (w->count != first->count ||
		    memcmp(w->events, first->events, w->count * sizeof(*w->events)) != 0)
			cluster_fail("two watchers have seen different events");
	}
	struct lin_history *history = lin_new();
	for (struct client *a = l->clients; a < l->clients + CLIENTS; a++) {
		for (struct call *c = a->calls; c < a->calls + a->count; c++) {
			outcomes[c->op.outcome]++;
			check_call(first, c, history);
		}
	}
	lin_check(history, NULL, &verdict);
	lin_free(history);
	if (verdict.verdict != LIN_GOOD)
		cluster_fail("the history of etcd's clients is not linearizable:\n%s",
			     verdict.report);
	if (first->count == 0)
		cluster_fail("etcd's clients have changed nothing");
	note("   etcd's API: %u calls answered, %u unknown; %u events for each watcher, %u streams",
	     outcomes[LIN_OK] + outcomes[LIN_REFUSED], outcomes[LIN_UNKNOWN], first->count,
	     streams);
	free(l);
}
