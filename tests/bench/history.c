/* history.c: implements the benchmark that history.h describes. */
#include "tests/bench/history.h"
#include "base/error.h"
#include "store/client/client.h"
#include "tests/bench/report.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <math.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#define IN_FLIGHT 128u
#define TRIES 5
#define WAIT_NS (CLUSTER_WAIT_MS * INT64_C(1000000))

/* Puts `key` so many times. The content is `value`, or a counter if that is NULL. */
static void put_often(struct client *client, const char *key, const char *value, unsigned count)
{
	static struct client_call calls[IN_FLIGHT];
	char text[16];
	for (unsigned done = 0, batch; done < count; done += batch) {
		batch = count - done < IN_FLIGHT ? count - done : IN_FLIGHT;
		for (unsigned i = 0; i < batch; i++) {
			snprintf(text, sizeof(text), "%08u\n", done + i);
			const char *content = value ? value : text;
			calls[i] = (struct client_call){.endpoint = CLIENT_ANY};
			if (client_submit(
				    client, &calls[i],
				    &(struct rpc_request){.type = REQUEST_PUT,
							  .key = {key, strlen(key)},
							  .value = {content, strlen(content)}}))
				cluster_fail("too many calls");
		}
		for (unsigned i = 0; i < batch; i++) {
			while (!calls[i].finished)
				client_run(client, WAIT_NS);
			if (calls[i].error || calls[i].response.error)
				cluster_fail("%s: a put has failed: %s", key, calls[i].why);
			client_call_done(&calls[i]);
		}
	}
}

/* Reports the best of several runs, including the start of the program. */
static void measure(const char *name, const char *const argv[])
{
	double best = INFINITY, worst = 0;
	for (int i = 0; i < TRIES; i++) {
		struct run_result r;
		run_command(&r, argv, NULL, 0, CLUSTER_WAIT_MS);
		if (r.status != 0 || r.out_size == 0)
			cluster_fail("%s: status %d: %s", name, r.status, r.err);
		best = fmin(best, r.seconds * 1000);
		worst = fmax(worst, r.seconds * 1000);
		run_result_free(&r);
	}
	bench_report_line("bench history_%s best_ms=%.1f worst_ms=%.1f", name, best, worst);
	bench_floor_most(path("history_%s_ms", name), best, 100);
}

unsigned bench_history_run(unsigned revisions)
{
	static const char *const files[] = {"quiet", "busy", "equal"};
	struct cluster *c = cluster_up(1, NULL);
	const struct client_config config = {.endpoints = c->nodes[0].data, .timeout_ns = WAIT_NS};
	const char *ctl = tallyctl_binary();
	struct error why;
	struct client *client;
	struct rusage children;
	if (client_open(&config, &client, &why))
		cluster_fail("%s", why.text);
	put_often(client, "d/quiet", NULL, 10);
	put_often(client, "d/equal", NULL, 1);
	put_often(client, "d/equal", "the same\n", revisions / 10);
	put_often(client, "d/busy", NULL, revisions - revisions / 10);
	client_close(client);
	if (node_status_number(c, 0, "compact_revision") > 0)
		cluster_fail("the history has been compacted");
	measure("log_limit_20",
		(const char *[]){ctl, "log", c->nodes[0].mount, "--limit", "20", NULL});
	for (size_t i = 0; i < sizeof(files) / sizeof(*files); i++) {
		const char *file = path("%s/d/%s", c->nodes[0].mount, files[i]);
		measure(path("log_%s", files[i]), (const char *[]){ctl, "log", file, NULL});
		measure(path("previous_%s", files[i]),
			(const char *[]){"cat", path("%s@-1", file), NULL});
		measure(path("undo_dry_run_%s", files[i]),
			(const char *[]){ctl, "undo", "--dry-run", file, NULL});
		measure(path("undo_%s", files[i]), (const char *[]){ctl, "undo", file, NULL});
	}
	/* The daemon still runs, so the largest child that has ended is a tallyctl. */
	getrusage(RUSAGE_CHILDREN, &children);
	bench_floor_most("history_tallyctl_mb", (double)children.ru_maxrss * 1024 / 1e6, 50);
	return cluster_teardown(NULL) != 0;
}
