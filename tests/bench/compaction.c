/* compaction.c: implements the benchmark that compaction.h describes. */
#include "tests/bench/compaction.h"

#include "tests/bench/keys.h"
#include "tests/bench/report.h"
#include "tests/lib/cluster.h"
#include "tests/lib/etcdctl.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <string.h>

#define CLIENTS 8u
#define ROUNDS 10u
#define PIECE_SECONDS 1.0
#define COMPACTION_SECONDS_MAX 200.0

static void compact_now(struct cluster *c, uint64_t revision)
{
	struct run_result r;
	tallyctl(c, 0, &r, "compact", formatted("%llu", (unsigned long long)revision), NULL);
	if (r.status != 0)
		cluster_fail("compact: %s", r.err);
	run_result_free(&r);
}

/* Runs the load in short intervals until compaction has deleted the old data. Returns the seconds
 * that this took. */
static double load_meanwhile(struct cluster *c, uint64_t revision, struct bench_result *r)
{
	double begin = now_seconds();
	do {
		int error = bench_load_run(c->nodes[0].mount, BENCH_OVERWRITE, CLIENTS,
					   PIECE_SECONDS, r);
		if (error)
			cluster_fail("the load failed: %s", strerror(-error));
	} while (node_status_number(c, 0, "deleted_revision") < revision &&
		 now_seconds() - begin < COMPACTION_SECONDS_MAX);
	return now_seconds() - begin;
}

unsigned bench_compaction_run(unsigned versions, double seconds)
{
	struct cluster *c = etcdctl_cluster_up(1, NULL);
	struct bench_result without = {0}, with = {0};
	for (unsigned round = 0; round < ROUNDS; round++)
		bench_keys_load(versions / ROUNDS);
	int error = bench_load_prepare(c->nodes[0].mount);
	if (!error)
		error = bench_load_run(c->nodes[0].mount, BENCH_OVERWRITE, CLIENTS, seconds,
				       &without);
	if (error)
		cluster_fail("the load failed: %s", strerror(-error));
	uint64_t revision = node_status_number(c, 0, "revision");
	compact_now(c, revision);
	double took = load_meanwhile(c, revision, &with);
	double ratio = bench_result_us(&with, 0.99) / bench_result_us(&without, 0.99);
	bool over = node_status_number(c, 0, "deleted_revision") >= revision;
	bench_report_line("bench compaction_%u clients=%u seconds=%.1f p50_us=%.0f "
			  "p50_meanwhile_us=%.0f p99_us=%.0f p99_meanwhile_us=%.0f "
			  "ratio=%.2f",
			  versions / ROUNDS * (ROUNDS - 1), CLIENTS, took,
			  bench_result_us(&without, 0.5), bench_result_us(&with, 0.5),
			  bench_result_us(&without, 0.99), bench_result_us(&with, 0.99), ratio);
	bench_floor_most("compaction_p99_ratio", ratio, 2);
	return !over + (cluster_teardown(NULL) != 0);
}
