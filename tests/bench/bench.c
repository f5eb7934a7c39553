/* bench.c: the program that `make bench` runs.
 *
 * Usage: bench [PART]...
 *
 * The parts are serial, linearizable, failover, inotify, cache, keys, publish, history, snapshot,
 * compaction and copy. Without an argument, all parts run.
 *
 * Each case prints a line `bench NAME ...`. Each baseline of the machine prints `limit NAME ...`.
 * Each performance target then prints `floor NAME value=X bound=X met|MISSED`. A missed target is a
 * result, not a failure: the exit status is 0 if everything could be measured.
 *
 * Environment variables, with their defaults:
 *   BENCH_SECONDS       The duration of each case (2).
 *   BENCH_KEYS          The number of keys (1000000).
 *   BENCH_VERSIONS      The number of versions (1000000).
 *   BENCH_SNAPSHOT_MIB  The size of a snapshot (1024). */
#include "tests/bench/cache.h"
#include "tests/bench/cases.h"
#include "tests/bench/compaction.h"
#include "tests/bench/failover.h"
#include "tests/bench/guard.h"
#include "tests/bench/history.h"
#include "tests/bench/inotify.h"
#include "tests/bench/keys.h"
#include "tests/bench/publish.h"
#include "tests/bench/report.h"
#include "tests/bench/snapshot.h"
#include "tests/lib/intern.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PART_SECONDS_MAX 400u

static double setting(const char *name, double value)
{
	const char *text = getenv(name);
	double given = text ? strtod(text, NULL) : 0;
	return given > 0 ? given : value;
}

/* Returns the path of emptyfs, which is in the same directory as this program. */
static const char *empty_program(void)
{
	char out[PATH_MAX + 16];
	ssize_t length = readlink("/proc/self/exe", out, PATH_MAX - 1);
	while (length > 0 && out[length - 1] != '/')
		length--;
	snprintf(out + (length > 0 ? length : 0), 16, "emptyfs");
	return intern(out);
}

static int end_part(unsigned failed)
{
	bench_floors_print();
	return failed != 0;
}

static int work_cases(const char *root, const char *consistency)
{
	struct bench_machine m = {.root = root, .seconds = setting("BENCH_SECONDS", 2)};
	char mount[256];
	unsigned failed = 1;
	snprintf(mount, sizeof(mount), "%s/empty", root);
	int error = bench_echo_start(&m.echo);
	if (!error)
		error = bench_empty_start(empty_program(), mount, &m.empty);
	if (error)
		fprintf(stderr, "bench: the limits cannot be measured: %s\n", strerror(-error));
	else
		failed = bench_cases_run(&m, consistency);
	bench_empty_stop(&m.empty);
	bench_echo_stop(&m.echo);
	return end_part(failed);
}

static int work_serial(const char *root)
{
	return work_cases(root, "serial");
}

static int work_linearizable(const char *root)
{
	return work_cases(root, "linearizable");
}

static int work_failover(const char *root)
{
	(void)root;
	return end_part(bench_failover_run());
}

static int work_inotify(const char *root)
{
	(void)root;
	return end_part(bench_inotify_run());
}

static int work_cache(const char *root)
{
	(void)root;
	return end_part(bench_cache_run());
}

static int work_keys(const char *root)
{
	(void)root;
	return end_part(bench_keys_run((unsigned)setting("BENCH_KEYS", 1000000)));
}

static int work_copy(const char *root)
{
	(void)root;
	return end_part(bench_copy_run());
}

static int work_publish(const char *root)
{
	(void)root;
	return end_part(bench_publish_run());
}

static int work_history(const char *root)
{
	(void)root;
	return end_part(bench_history_run((unsigned)setting("BENCH_VERSIONS", 1000000)));
}

static int work_snapshot(const char *root)
{
	(void)root;
	return end_part(bench_snapshot_run((unsigned)setting("BENCH_SNAPSHOT_MIB", 1024)));
}

static int work_compaction(const char *root)
{
	(void)root;
	return end_part(bench_compaction_run((unsigned)setting("BENCH_VERSIONS", 1000000),
					     2 * setting("BENCH_SECONDS", 2)));
}

/* Each part runs in its own processes, so a part that fails does not affect the others. */
static const struct part {
	const char *name;
	int (*work)(const char *root);
} parts[] = {
	{"serial", work_serial},     {"linearizable", work_linearizable},
	{"failover", work_failover}, {"inotify", work_inotify},
	{"cache", work_cache},       {"keys", work_keys},
	{"snapshot", work_snapshot}, {"compaction", work_compaction},
	{"publish", work_publish},   {"history", work_history},
	{"copy", work_copy},
};
#define PARTS (sizeof(parts) / sizeof(parts[0]))

static bool known(const char *name)
{
	for (size_t i = 0; i < PARTS; i++)
		if (strcmp(parts[i].name, name) == 0)
			return true;
	return false;
}

static bool wanted(const struct part *p, char **given)
{
	for (char **g = given; *g; g++)
		if (strcmp(*g, p->name) == 0)
			return true;
	return !*given;
}

int main(int argc, char **argv)
{
	int rc = 0;
	for (int i = 1; i < argc; i++) {
		if (!known(argv[i])) {
			fprintf(stderr, "usage: bench "
					"[serial|linearizable|failover|inotify|cache|keys|publish|"
					"history|snapshot|compaction|copy]...\n");
			return 2;
		}
	}
	for (size_t i = 0; i < PARTS && rc != BENCH_GUARD_INTERRUPTED; i++) {
		if (!wanted(&parts[i], argv + 1))
			continue;
		int part = bench_guard_run(parts[i].work, PART_SECONDS_MAX);
		if (part != 0)
			fprintf(stderr, "bench: %s: not everything could be measured (%d)\n",
				parts[i].name, part);
		rc = part == BENCH_GUARD_INTERRUPTED || rc == 0 ? part : rc;
	}
	return rc;
}
