/* keys.c: implements the benchmark that keys.h describes. */
#include "base/codec.h"
#include "tests/bench/keys.h"
#include "tests/bench/report.h"
#include "tests/lib/cluster.h"
#include "tests/lib/etcdctl.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <jansson.h>
#include <math.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

/* Each list of a transaction has at most 128 operations, nested ones included. */
#define NESTED_PUTS 100u
#define KEYS_IN_DIR 1000u
#define KEY_BYTES 32u
#define VALUE_BYTES 256u
#define START_SECONDS_MAX 60.0

static void key_of(unsigned i, char key[KEY_BYTES + 1])
{
	int n = snprintf(key, KEY_BYTES + 1, "load/%04u/key-%018u", i / KEYS_IN_DIR, i);
	if (n != (int)KEY_BYTES)
		abort();
}

/* Fills `value` with pseudorandom bytes that differ for each key. */
static void value_of(unsigned i, char value[VALUE_BYTES])
{
	uint64_t x = UINT64_C(0x9e3779b97f4a7c15) * (i + 1);
	for (unsigned at = 0; at < VALUE_BYTES; at += 8) {
		x ^= x << 13;
		x ^= x >> 7;
		x ^= x << 17;
		memcpy(value + at, &x, 8);
	}
}

static void encode_batch(struct writer *w, unsigned first, unsigned count)
{
	char key[KEY_BYTES + 1], value[VALUE_BYTES];
	writer_clear(w);
	for (unsigned i = first; i < first + count; i++) {
		key_of(i, key);
		value_of(i, value);
		writer_bytes(w, key, KEY_BYTES);
		writer_bytes(w, value, VALUE_BYTES);
	}
}

static json_t *base64_json(struct span bytes)
{
	char text[sodium_base64_ENCODED_LEN(VALUE_BYTES, sodium_base64_VARIANT_ORIGINAL)];
	return json_string(sodium_bin2base64(text, sizeof(text), bytes.data, bytes.size,
					     sodium_base64_VARIANT_ORIGINAL));
}

/* Returns an operation of etcd's JSON API: a nested transaction that puts the next pairs. */
static json_t *nested_puts(struct reader *pairs)
{
	json_t *puts = json_array();
	while (reader_left(pairs) > 0 && json_array_size(puts) < NESTED_PUTS) {
		json_t *key = base64_json(reader_bytes(pairs, VALUE_BYTES));
		json_t *value = base64_json(reader_bytes(pairs, VALUE_BYTES));
		json_array_append_new(puts, json_pack("{s:{s:o, s:o}}", "request_put", "key", key,
						      "value", value));
	}
	return json_pack("{s:{s:o}}", "request_txn", "success", puts);
}

void bench_keys_put(const struct writer *pairs)
{
	const char *url = path("http://127.0.0.1:%d/v3/kv/txn", etcdctl_port(0));
	const char *const argv[] = {"curl",      "-sS",  "--noproxy", "*",
				    "-HExpect:", "-d@-", url,         NULL};
	json_t *nested = json_array(), *txn = json_pack("{s:o}", "success", nested);
	struct run_result r;
	for (struct reader in = reader_over(pairs->data, pairs->size); reader_left(&in) > 0;)
		json_array_append_new(nested, nested_puts(&in));
	char *body = json_dumps(txn, JSON_COMPACT);
	run_command(&r, argv, body, strlen(body), CLUSTER_WAIT_MS);
	if (r.status != 0 || !strstr(r.out, "\"succeeded\":true"))
		cluster_fail("the keys could not be loaded: %s%s", r.out, r.err);
	run_result_free(&r);
	free(body);
	json_decref(txn);
}

void bench_keys_load(unsigned count)
{
	struct writer pairs = {0};
	for (unsigned first = 0; first < count; first += BENCH_KEYS_BATCH) {
		encode_batch(&pairs, first, MIN(count - first, BENCH_KEYS_BATCH));
		bench_keys_put(&pairs);
	}
	writer_free(&pairs);
}

static bool key_is_right(const struct cluster *c, unsigned i)
{
	char key[KEY_BYTES + 1], wanted[VALUE_BYTES], got[VALUE_BYTES + 2];
	key_of(i, key);
	value_of(i, wanted);
	ssize_t n = file_read(path("%s/%s", c->nodes[0].mount, key), got, sizeof(got));
	return n == VALUE_BYTES && memcmp(wanted, got, VALUE_BYTES) == 0;
}

double bench_keys_anonymous_mb(const struct cluster *c)
{
	char line[256];
	unsigned long long kib;
	double mb = NAN;
	FILE *f = fopen(path("/proc/%d/status", c->nodes[0].pid), "re");
	while (f && fgets(line, sizeof(line), f))
		if (sscanf(line, "RssAnon: %llu kB", &kib) == 1)
			mb = (double)kib * 1024 / 1e6;
	if (f)
		fclose(f);
	return mb;
}

/* Starts the node. Returns the seconds from exec to the first read of a key through the mount. */
static double start_and_read(struct cluster *c, unsigned key)
{
	const struct timespec nap = {.tv_nsec = 1000000};
	double begin = now_seconds();
	node_spawn(c, 0);
	while (!key_is_right(c, key)) {
		if (now_seconds() - begin > START_SECONDS_MAX)
			return NAN;
		nanosleep(&nap, NULL);
	}
	double took = now_seconds() - begin;
	node_await_mount(c, 0);
	return took;
}

static unsigned measure(struct cluster *c, unsigned count, double before_mb)
{
	node_terminate(c, 0);
	double seconds = start_and_read(c, count / 2);
	double mb = bench_keys_anonymous_mb(c);
	node_kill(c, 0);
	double seconds_killed = start_and_read(c, count - 1);
	double mb_killed = bench_keys_anonymous_mb(c);
	bench_report_line("bench keys_%u anonymous_mb=%.1f bound=200 before_restart_mb=%.1f "
			  "after_kill_mb=%.1f",
			  count, mb, before_mb, mb_killed);
	bench_report_line("bench start_%u seconds=%.3f bound=3 after_kill_seconds=%.3f", count,
			  seconds, seconds_killed);
	bench_floor_most(path("keys_%u_anonymous_mb", count), mb, 200);
	bench_floor_most(path("start_%u_seconds", count), seconds, 3);
	return isnan(seconds) + isnan(seconds_killed);
}

unsigned bench_keys_run(unsigned count)
{
	struct cluster *c = etcdctl_cluster_up(1, NULL);
	double begin = now_seconds();
	bench_keys_load(count);
	double took = now_seconds() - begin;
	bench_report_line("bench load_%u seconds=%.1f keys_per_s=%.0f", count, took, count / took);
	for (unsigned i = 0; i < count; i += count / 10 + 1)
		if (!key_is_right(c, i))
			cluster_fail("key %u was loaded and is not there", i);
	unsigned failed = measure(c, count, bench_keys_anonymous_mb(c));
	return failed + (cluster_teardown(NULL) != 0);
}
