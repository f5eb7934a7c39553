/* tallyctl check perf: tests whether the cluster sustains 150 writes a second for five seconds. */
#include "cmd/tallyctl/ctl.h"

#include "base/clock.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CLIENTS 50u
#define RATE 150
#define SECONDS 5
#define WRITES ((unsigned)(RATE * SECONDS))
#define VALUE_BYTES 1024u
#define SECOND_NS INT64_C(1000000000)
/*
 * The thresholds that `tallyctl check perf` must meet to pass. They are the same as in `etcdctl
 * check perf`.
 */
#define SLOWEST_S_MAX 0.5
#define STDDEV_S_MAX 0.1
#define THROUGHPUT_MIN (0.9 * RATE)

struct perf_load;

struct perf_client {
	/* This field must be first: the completion callback casts it to the whole struct. */
	struct client_call call;
	struct perf_load *load;
	int64_t began_ns;
	bool busy;
};

struct perf_load {
	struct ctl *ctl;
	char prefix[64];
	int64_t began_ns;
	int64_t ended_ns;
	unsigned sent;
	unsigned answered;
	unsigned failed;
	double took_s[WRITES];
	struct perf_client clients[CLIENTS];
	char why[CLIENT_WHY_MAX];
};

static void perf_write_done(struct client_call *call)
{
	struct perf_client *o = (struct perf_client *)call;
	struct perf_load *l = o->load;

	l->ended_ns = clock_mono_ns();
	if (call->error == 0 && call->response.error == 0) {
		l->took_s[l->answered++] = (double)(l->ended_ns - o->began_ns) / 1e9;
	} else {
		l->failed++;
		const struct span text = call->response.text;
		if (call->error)
			snprintf(l->why, sizeof(l->why), "%s", call->why);
		else
			snprintf(l->why, sizeof(l->why), "%.*s", (int)text.size,
				 text.data ? (const char *)text.data : "");
	}
	client_call_done(call);
	o->busy = false;
}

static void perf_send_write(struct perf_load *l, struct perf_client *o)
{
	static const char value[VALUE_BYTES];
	char key[128];

	snprintf(key, sizeof(key), "%s%u", l->prefix, l->sent);
	*o = (struct perf_client){.call = {.done = perf_write_done, .endpoint = CLIENT_ANY},
				  .load = l,
				  .began_ns = clock_mono_ns(),
				  .busy = true};
	const struct rpc_request r = {
		.type = REQUEST_PUT, .key = {key, strlen(key)}, .value = {value, sizeof(value)}};
	/*
	 * Submitting the write cannot fail, because the test's CLIENTS concurrent calls are fewer
	 * than the client's limit, CLIENT_CALLS_MAX.
	 */
	client_submit(l->ctl->client, &o->call, &r);
	l->sent++;
}

static struct perf_client *perf_idle_client(struct perf_load *l)
{
	for (unsigned i = 0; i < CLIENTS; i++)
		if (!l->clients[i].busy)
			return &l->clients[i];
	return NULL;
}

static int64_t perf_next_write_ns(const struct perf_load *l)
{
	return l->began_ns + (int64_t)l->sent * SECOND_NS / RATE;
}

static void perf_run(struct perf_load *l)
{
	l->began_ns = clock_mono_ns();
	while (l->sent < WRITES && !ctl_interrupted()) {
		int64_t now = clock_mono_ns();
		struct perf_client *o = perf_idle_client(l);
		if (o && now >= perf_next_write_ns(l)) {
			perf_send_write(l, o);
			continue;
		}
		int64_t left = o ? perf_next_write_ns(l) - now : SECOND_NS;
		if (l->answered + l->failed == l->sent)
			ctl_pause(left / 1000000 + 1);
		else
			client_run(l->ctl->client, left);
	}
	while (l->answered + l->failed < l->sent)
		client_run(l->ctl->client, SECOND_NS);
}

struct perf_result {
	double throughput;
	double slowest_s;
	double stddev_s;
};

static struct perf_result perf_measure(const struct perf_load *l)
{
	struct perf_result f = {0};
	double sum = 0;
	double squares = 0;

	for (unsigned i = 0; i < l->answered; i++) {
		sum += l->took_s[i];
		f.slowest_s = l->took_s[i] > f.slowest_s ? l->took_s[i] : f.slowest_s;
	}
	double mean = l->answered ? sum / l->answered : 0;
	for (unsigned i = 0; i < l->answered; i++)
		squares += (l->took_s[i] - mean) * (l->took_s[i] - mean);
	f.stddev_s = l->answered ? sqrt(squares / l->answered) : 0;
	f.throughput = l->ended_ns > l->began_ns
			       ? l->answered / ((double)(l->ended_ns - l->began_ns) / 1e9)
			       : 0;
	return f;
}

static bool perf_print_check(const struct ctl *ctl, bool good, const char *format, double figure)
{
	if (!ctl->options->json) {
		printf("%s: ", good ? "PASS" : "FAIL");
		printf(format, figure);
		putchar('\n');
	}
	return good;
}

static int perf_report(const struct ctl *ctl, const struct perf_load *l)
{
	const struct perf_result f = perf_measure(l);

	bool pass = perf_print_check(ctl, f.throughput >= THROUGHPUT_MIN,
				     "Throughput is %.0f writes/s", f.throughput);
	pass &= perf_print_check(ctl, f.slowest_s <= SLOWEST_S_MAX, "Slowest request took %.6fs",
				 f.slowest_s);
	pass &= perf_print_check(ctl, f.stddev_s <= STDDEV_S_MAX, "Stddev is %.6fs", f.stddev_s);
	pass &= perf_print_check(ctl, l->failed == 0, "%.0f requests failed", l->failed);
	if (ctl->options->json)
		ctl_json_print_line(json_pack("{s:b, s:f, s:f, s:f, s:o}", "pass", pass,
					      "throughput", round(f.throughput * 10) / 10,
					      "slowest_s", round(f.slowest_s * 1e6) / 1e6,
					      "stddev_s", round(f.stddev_s * 1e6) / 1e6, "failed",
					      ctl_json_u64(l->failed)));
	else
		printf("%s\n", pass ? "PASS" : "FAIL");
	if (!pass)
		ctl_message("check perf: the cluster is not fast enough%s%s", l->failed ? ": " : "",
			    l->why);
	return pass ? CTL_DONE : CTL_REFUSED;
}

static int perf_delete_keys(struct perf_load *l)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const struct rpc_request r = {.type = REQUEST_DELETE,
				      .flags = REQUEST_RECURSIVE,
				      .key = {l->prefix, strlen(l->prefix) - 1}};

	int status = ctl_call(l->ctl, &call, &r);
	client_call_done(&call);
	return status;
}

int ctl_check(struct ctl *ctl)
{
	if (strcmp(ctl->args[0], "perf") != 0) {
		ctl_message("check %s: expected perf", ctl->args[0]);
		return CTL_USAGE;
	}
	struct perf_load *l = calloc(1, sizeof(*l));
	if (!l)
		abort();
	l->ctl = ctl;
	/* The test writes into a new directory with a unique name. */
	snprintf(l->prefix, sizeof(l->prefix), "tallyctl-check-perf-%d-%" PRIx64 "/", (int)getpid(),
		 (uint64_t)clock_wall_ns());
	ctl_catch_interrupts();
	perf_run(l);
	int status = ctl_interrupted() ? CTL_REFUSED : perf_report(ctl, l);
	if (l->answered > 0 && perf_delete_keys(l) != CTL_DONE)
		status = CTL_REFUSED;
	free(l);
	return status;
}
