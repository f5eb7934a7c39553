/* publish.c: implements the benchmark that publish.h describes. */
#include "tests/bench/publish.h"
#include "tests/bench/report.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define FILES 5000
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
	run_done(&r);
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
				       "tree",
				       NULL};
	const char *const rollback[] = {
		tallyctl_binary(), "--endpoints", c->nodes[0].data, "rollback", "tree",
		revision,          NULL};
	uint64_t before = node_number(c, 0, "revision");
	double ours = seconds_of(revision ? rollback : publish);
	unsigned revisions = (unsigned)(node_number(c, 0, "revision") - before);
	seconds_of(
		(const char *[]){"diff", "-r", source, path("%s/tree", c->nodes[1].mount), NULL});
	double rsync = seconds_of((const char *[]){"rsync", "-a", "--delete", source,
						   path("%s/copy", c->nodes[0].mount), NULL});
	bench_report_line(
		"bench %s files=%d revisions=%u seconds=%.3f rsync_seconds=%.3f ratio=%.1f", name,
		FILES, revisions, ours, rsync, rsync / ours);
	bench_floor_least(floor, rsync / ours, 10);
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
