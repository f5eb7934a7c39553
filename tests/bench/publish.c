/* publish.c: implements the benchmark that publish.h describes. */
#include "tests/bench/publish.h"
#include "tests/bench/report.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <utime.h>

#define FILES 5000
#define COPY_FILES 10000
#define COPY_ROUNDS 5
#define DIRECTORIES 50
#define COMMAND_MS_MAX 180000

/* Every file differs between the two versions, and a tenth of the files have different names. Every
 * tenth file is too large to be stored inline in its record. */
static void make_tree(const struct cluster *c, int version)
{
	char content[8192];
	memset(content, 'a' + version, sizeof(content));
	mkdir(path("%s/v%d", c->dir, version), 0755);
	for (int i = version * FILES / 10, end = i + FILES; i < end; i++) {
		const char *dir = path("%s/v%d/%d", c->dir, version, i % DIRECTORIES);
		mkdir(dir, 0755);
		if (file_put(path("%s/%d.conf", dir, i), 0, content,
			     (size_t)(i % 10 ? 1000 : 8000) + (size_t)version) != 0)
			cluster_fail("%s cannot be filled", dir);
	}
}

static double seconds_of(const char *const argv[])
{
	struct run_result r;
	run_command(&r, argv, NULL, 0, COMMAND_MS_MAX);
	if (r.status != 0)
		cluster_fail("%s: status %d: %s%s", argv[0], r.status, r.out, r.err);
	double seconds = r.seconds;
	run_result_free(&r);
	return seconds;
}

/* Installs this version once with tallyctl and once with rsync, and compares the times. If
 * `revision` is given, tallyctl rolls back instead of publishing. */
static void compare(struct cluster *c, const char *name, const char *floor, int version,
		    const char *revision)
{
	char source[128];
	snprintf(source, sizeof(source), "%s/v%d/", c->dir, version);
	const char *const publish[] = {tallyctl_binary(),
				       "--endpoints",
				       c->nodes[0].data,
				       "publish",
				       source,
				       "--to",
				       "tree",
				       NULL};
	const char *const rollback[] = {
		tallyctl_binary(), "--endpoints", c->nodes[0].data, "rollback", "tree",
		revision,          NULL};
	uint64_t before = node_status_number(c, 0, "revision");
	double ours = seconds_of(revision ? rollback : publish);
	unsigned revisions = (unsigned)(node_status_number(c, 0, "revision") - before);
	seconds_of(
		(const char *[]){"diff", "-r", source, path("%s/tree", c->nodes[1].mount), NULL});
	double rsync = seconds_of((const char *[]){"rsync", "-a", "--delete", source,
						   path("%s/copy", c->nodes[0].mount), NULL});
	bench_report_line(
		"bench %s files=%d revisions=%u seconds=%.3f rsync_seconds=%.3f ratio=%.1f", name,
		FILES, revisions, ours, rsync, rsync / ours);
	bench_floor_least(floor, rsync / ours, 10);
}

/* Installs one changed file in a local copy and with rsync, and compares their best times. */
unsigned bench_copy_run(void)
{
	struct cluster *c = cluster_up(1, NULL);
	char shared[256], local[256], synced[256], content[1000] = "";
	const char *const pass[] = {tallyctl_binary(), "pull", local, NULL};
	const char *const sync[] = {"rsync", "-rlc", "--delay-updates", shared, synced, NULL};
	double ours = COMMAND_MS_MAX, rsync = COMMAND_MS_MAX;

	snprintf(shared, sizeof(shared), "%s/many/", c->nodes[0].mount);
	snprintf(local, sizeof(local), "%s/local", c->dir);
	snprintf(synced, sizeof(synced), "%s/synced", c->dir);
	setenv("TALLYCTL_STATE", path("%s/state", c->dir), 1);
	mkdir(synced, 0755);
	for (int i = 0; i < COPY_FILES; i++) {
		const char *dir = path("%s/%d", synced, i % DIRECTORIES);
		mkdir(dir, 0755);
		snprintf(content, sizeof(content), "%d", i);
		if (file_put(path("%s/%d.conf", dir, i), 0, content, sizeof(content)) != 0)
			cluster_fail("%s cannot be filled", dir);
	}
	seconds_of((const char *[]){tallyctl_binary(), "publish", synced, "--to", shared, NULL});
	seconds_of((const char *[]){"cp", "-a", synced, local, NULL});
	seconds_of((const char *[]){tallyctl_binary(), "--endpoints", c->nodes[0].data, "adopt",
				    local, "--name", "many", NULL});
	for (int i = 0; i < COPY_ROUNDS; i++) {
		/* A file that was written in this second would make the pass wait for the next. */
		utime(path("%s/%d/%d.conf", local, i, i), &(struct utimbuf){0});
		if (file_put(path("%s%d/%d.conf", shared, i, i), 0, "new", 3) != 0)
			cluster_fail("%s cannot be changed", shared);
		const double by_pass = seconds_of(pass), by_rsync = seconds_of(sync);
		ours = MIN(ours, by_pass);
		rsync = MIN(rsync, by_rsync);
	}
	seconds_of((const char *[]){"diff", "-r", synced, local, NULL});
	bench_report_line("bench copy files=%d seconds=%.3f rsync_seconds=%.3f ratio=%.1f",
			  COPY_FILES, ours, rsync, rsync / ours);
	bench_floor_least("copy_times_rsync", rsync / ours, 1);
	return cluster_teardown(NULL) != 0;
}

unsigned bench_publish_run(void)
{
	struct cluster *c = cluster_up(3, NULL);
	make_tree(c, 0);
	make_tree(c, 1);
	compare(c, "publish_new", "publish_new_times_rsync", 0, NULL);
	compare(c, "publish_changed", "publish_changed_times_rsync", 1, NULL);
	compare(c, "rollback", "rollback_times_rsync", 0, "2");
	return cluster_teardown(NULL) != 0;
}
