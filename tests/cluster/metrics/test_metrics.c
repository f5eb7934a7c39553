/* Tests @metrics: Prometheus accepts its text, and each metric changes by the work that was
 * done. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

enum { N1 }; /* The index of the first node. */

#define TEXT_MAX (256 << 10)

static char *read_metrics(const struct cluster *c, int node)
{
	char *text = malloc(TEXT_MAX);
	assert_non_null(text);
	ssize_t size = file_read(path("%s/@metrics", c->nodes[node].mount), text, TEXT_MAX);
	if (size < 0 || size == TEXT_MAX - 1)
		cluster_fail("@metrics cannot be read: %zd", size);
	return text;
}

/* Returns the sample with this full name, labels included, or -1 if there is none. */
static double sample(const char *text, const char *name)
{
	size_t size = strlen(name);
	for (const char *at = text; at; at = strchr(at, '\n')) {
		at += *at == '\n';
		if (strncmp(at, name, size) == 0 && at[size] == ' ')
			return strtod(at + size + 1, NULL);
	}
	return -1;
}

static double metric(const struct cluster *c, int node, const char *name)
{
	char *text = read_metrics(c, node);
	double value = sample(text, name);
	free(text);
	if (value < 0)
		cluster_fail("@metrics has no %s", name);
	return value;
}

/* --- the text format --- */

static bool is_metric_name(const char *s, size_t size)
{
	if (size == 0 || isdigit((unsigned char)*s))
		return false;
	for (size_t i = 0; i < size; i++) {
		if (!isalnum((unsigned char)s[i]) && s[i] != '_' && s[i] != ':')
			return false;
	}
	return true;
}

struct reading {
	char family[128];
	char type[16];
	char families[4096]; /* the families seen so far, each between blanks */
	char series[128];    /* the labels of the current histogram, without le */
	double last;         /* the value of its latest bucket */
	bool ended;          /* its +Inf bucket was seen */
	int samples;
};

/* Checks a "# TYPE" line. It must follow its family's HELP, appear once, and fit the family's
 * name. */
static void take_type(struct reading *r, const char *line)
{
	char family[128], type[16], name[160];
	if (sscanf(line, "# TYPE %127s %15s", family, type) != 2)
		cluster_fail("no type: %s", line);
	if (strcmp(family, r->family) != 0)
		cluster_fail("help and type are of two families: %s", line);
	snprintf(name, sizeof(name), " %s ", family);
	if (strstr(r->families, name))
		cluster_fail("a second time: %s", line);
	snprintf(r->families + strlen(r->families), sizeof(r->families) - strlen(r->families),
		 " %s ", family);
	snprintf(r->type, sizeof(r->type), "%s", type);
	bool counter = strcmp(type, "counter") == 0,
	     total = strlen(family) > 6 && strcmp(family + strlen(family) - 6, "_total") == 0;
	if (counter != total)
		cluster_fail("counters end in _total, and nothing else does: %s", line);
	assert_true(counter || strcmp(type, "gauge") == 0 || strcmp(type, "histogram") == 0);
	assert_true(strcmp(type, "histogram") != 0 || strstr(family, "_seconds"));
}

/* The buckets of a histogram must never decrease, and the last must equal the count. */
static void take_bucket(struct reading *r, const char *suffix, const char *labels, double value)
{
	if (strcmp(suffix, "_bucket") == 0) {
		const char *le = strstr(labels, "le=\"");
		assert_non_null(le);
		if (r->ended || strncmp(r->series, labels, (size_t)(le - labels)) != 0)
			r->last = 0;
		snprintf(r->series, sizeof(r->series), "%.*s", (int)(le - labels), labels);
		assert_true(value >= r->last);
		r->last = value;
		r->ended = strncmp(le, "le=\"+Inf\"", 9) == 0;
	} else if (strcmp(suffix, "_count") == 0) {
		assert_true(r->ended);
		assert_true(value == r->last);
	} else {
		assert_string_equal(suffix, "_sum");
	}
}

/* Checks a line with a sample, which must belong to the current family. */
static void take_sample(struct reading *r, const char *line)
{
	size_t name = strcspn(line, "{ ");
	char labels[256] = "", *end;
	const char *value = line + name;
	if (!is_metric_name(line, name) || strncmp(line, r->family, strlen(r->family)) != 0)
		cluster_fail("not of %s: %s", r->family, line);
	if (*value == '{') {
		const char *close = strchr(value, '}');
		assert_non_null(close);
		snprintf(labels, sizeof(labels), "%.*s", (int)(close - value - 1), value + 1);
		value = close + 1;
	}
	double number = strtod(value, &end);
	if (*value != ' ' || *end || end == value || number < 0)
		cluster_fail("no value: %s", line);
	char suffix[32];
	snprintf(suffix, sizeof(suffix), "%.*s", (int)(name - strlen(r->family)),
		 line + strlen(r->family));
	if (strcmp(r->type, "histogram") == 0)
		take_bucket(r, suffix, labels, number);
	else
		assert_string_equal(suffix, "");
	r->samples++;
}

static int assert_valid_and_count_samples(char *text)
{
	static struct reading r;
	r = (struct reading){0};
	assert_true(strlen(text) > 0 && text[strlen(text) - 1] == '\n');
	for (char *rest = text, *line; (line = strsep(&rest, "\n")) && rest;) {
		if (strncmp(line, "# HELP ", 7) == 0) {
			assert_int_equal(sscanf(line, "# HELP %127s", r.family), 1);
			assert_int_equal(strncmp(r.family, "tallyfs_", 8), 0);
			assert_true(strlen(line) > strlen(r.family) + 12);
		} else if (strncmp(line, "# TYPE ", 7) == 0) {
			take_type(&r, line);
		} else {
			take_sample(&r, line);
		}
	}
	return r.samples;
}

static void metrics_file_is_valid_prometheus_text(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	struct run_result r;

	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "x"), 0);
	tallyctl(c, N1, &r, "get", "f", NULL);
	run_result_free(&r);
	for (int node = 0; node < 3; node++) {
		char *text = read_metrics(c, node);
		assert_true(assert_valid_and_count_samples(text) > 100);
		free(text);
	}
	/* The leader reports its role and knows the other members. */
	int leader = cluster_leader(c);
	assert_true(metric(c, leader, "tallyfs_raft_role{role=\"leader\"}") == 1);
	assert_true(metric(c, leader, "tallyfs_raft_peer_heard{peer=\"n1\"}") == 1);
	assert_true(metric(c, leader, "tallyfs_raft_members") == 3);
	assert_true(metric(c, leader, "tallyfs_healthy") == 1);
	assert_true(metric(c, (leader + 1) % 3, "tallyfs_raft_role{role=\"follower\"}") == 1);
	assert_true(metric(c, (leader + 1) % 3, "tallyfs_peer_frames_sent_total") > 0);
	/* @metrics is hidden and read-only. */
	char names[256];
	dir_names(c->nodes[N1].mount, names, sizeof(names));
	assert_string_equal(names, "f ");
	assert_int_equal(try_open(path("%s/@metrics", c->nodes[N1].mount), O_WRONLY), -EROFS);
}

/* --- the values --- */

/* Measures how a script or a function changes the metrics of one node. */
struct measurement {
	const struct cluster *c;
	int node;
	/* Nothing happens between `first` and `before`. Their difference is the cost of reading
	 * @metrics itself. */
	char *first;
	char *before;
	char *after;
};

static void measure_begin(struct measurement *a, const struct cluster *c, int node)
{
	free(read_metrics(c, node));
	*a = (struct measurement){.c = c, .node = node, .first = read_metrics(c, node)};
	a->before = read_metrics(c, node);
}

static void measure_end(struct measurement *a)
{
	free(a->after);
	a->after = read_metrics(a->c, a->node);
}

static void measure_free(struct measurement *a)
{
	free(a->first);
	free(a->before);
	free(a->after);
}

static double value_of(const char *text, const char *name)
{
	double value = sample(text, name);
	return value < 0 ? 0 : value;
}

/* Returns by how much the metric has risen during the measurement, without the cost of reading
 * @metrics. */
static double increase_of(const struct measurement *a, const char *name)
{
	double own = value_of(a->before, name) - value_of(a->first, name);
	return value_of(a->after, name) - value_of(a->before, name) - own;
}

static void assert_increase(const struct measurement *a, const char *name, double by)
{
	if (sample(a->after, name) < 0 || increase_of(a, name) != by)
		cluster_fail("%s moved by %.0f, not %.0f", name, increase_of(a, name), by);
}

/* Allows one GETATTR. After a file is created, the kernel requests the attributes of its directory
 * once more, at an unpredictable time. */
static void assert_one_getattr_at_most(const struct measurement *a)
{
	double asked = increase_of(a, "tallyfs_fuse_requests_total{op=\"getattr\"}");
	if (asked > 1 || asked < -1)
		cluster_fail("%.0f GETATTRs, not one at most", asked);
}

/* Reads a cached file ten times on the leader's mount. Each read must cost one LOOKUP, one OPEN,
 * one barrier and one round of heartbeats, and no READ. */
static void assert_leader_read_costs_one_round(struct cluster *c)
{
	struct measurement a;
	int leader = cluster_leader(c);
	const char *name = path("%s/known", c->nodes[leader].mount);
	char text[16];

	assert_int_equal(file_write(name, "text"), 0);
	assert_int_equal(file_read(name, text, sizeof(text)), 4);
	measure_begin(&a, c, leader);
	for (int i = 0; i < 10; i++) {
		int fd = open(name, O_RDONLY | O_CLOEXEC);
		assert_true(fd >= 0);
		assert_int_equal(read(fd, text, sizeof(text)), 4);
		close(fd);
	}
	measure_end(&a);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"open\"}", 10);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"lookup\"}", 10);
	assert_one_getattr_at_most(&a);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"read\"}", 0);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"flush\"}", 0);
	assert_increase(&a, "tallyfs_read_barriers_total", 10);
	assert_increase(&a, "tallyfs_raft_read_rounds_total", 10);
	assert_increase(&a, "tallyfs_commands_total", 0);
	assert_increase(&a, "tallyfs_fuse_request_duration_seconds_count{op=\"open\"}", 10);
	assert_increase(&a, "tallyfs_fuse_errors_total{op=\"open\"}", 0);
	measure_free(&a);
}

static void linearizable_read_costs_one_barrier_on_leader_and_follower(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, DEFAULT_OPTIONS);
	assert_leader_read_costs_one_round(c);
	/* A follower's mount needs as many barriers, and each of them sends a request to the
	 * leader. */
	struct measurement a;
	int other = (cluster_leader(c) + 1) % 3;
	const char *name = path("%s/known", c->nodes[other].mount);
	assert_true(file_is(name, "text"));
	measure_begin(&a, c, other);
	for (int i = 0; i < 10; i++)
		assert_int_equal(try_open(name, O_RDONLY), 0);
	measure_end(&a);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"open\"}", 10);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"lookup\"}", 10);
	assert_increase(&a, "tallyfs_read_barriers_total", 10);
	assert_increase(&a, "tallyfs_raft_read_rounds_total", 0);
	assert_true(value_of(a.after, "tallyfs_raft_read_index_requests_total") >=
		    value_of(a.before, "tallyfs_raft_read_index_requests_total") + 10);
	measure_free(&a);
}

/* When the kernel checks permissions, it has cached the attributes of each directory in the path.
 * It sends requests only for the file. So each of the 30 calls passes one barrier: 20 in the LOOKUP
 * of f, and 10 in OPENDIR. */
static void call_on_a_deep_path_costs_one_read_barrier(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "allow_other");
	const char *m = c->nodes[N1].mount, *name = path("%s/a/b/c/f", m);
	struct measurement a;
	struct stat st;

	assert_int_equal(mkdir(path("%s/a", m), 0755), 0);
	assert_int_equal(mkdir(path("%s/a/b", m), 0755), 0);
	assert_int_equal(mkdir(path("%s/a/b/c", m), 0755), 0);
	assert_int_equal(file_write(name, "text"), 0);
	assert_int_equal(lstat(name, &st), 0);
	measure_begin(&a, c, N1);
	for (int i = 0; i < 10; i++) {
		assert_int_equal(try_open(name, O_RDONLY), 0);
		assert_int_equal(lstat(name, &st), 0);
		assert_int_equal(try_open(path("%s/a/b/c", m), O_RDONLY | O_DIRECTORY), 0);
	}
	measure_end(&a);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"open\"}", 10);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"opendir\"}", 10);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"lookup\"}", 20);
	assert_increase(&a, "tallyfs_read_barriers_total", 30);
	measure_free(&a);
}

/* Five new files, a mkdir, an unlink and a rename make eight commands, and add five keys. */
static void assert_writes_are_counted_once(struct cluster *c)
{
	struct measurement a;
	const char *m = c->nodes[N1].mount;

	measure_begin(&a, c, N1);
	for (int i = 0; i < 5; i++)
		assert_int_equal(file_write(path("%s/w%d", m, i), "text"), 0);
	assert_int_equal(mkdir(path("%s/d", m), 0755), 0);
	assert_int_equal(unlink(path("%s/w0", m)), 0);
	assert_int_equal(rename(path("%s/w1", m), path("%s/d/w1", m)), 0);
	measure_end(&a);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"create\"}", 5);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"write\"}", 5);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"flush\"}", 5);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"mkdir\"}", 1);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"unlink\"}", 1);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"rename\"}", 1);
	assert_increase(&a, "tallyfs_commands_total", 8);
	assert_increase(&a, "tallyfs_store_revision", 8);
	assert_increase(&a, "tallyfs_store_keys", 5);
	assert_increase(&a, "tallyfs_store_apply_duration_seconds_count", 8);
	measure_free(&a);
}

/* Names that end in a revision are reserved, and old versions are read-only. */
static void assert_errors_are_counted(struct cluster *c)
{
	struct measurement a;
	const char *m = c->nodes[N1].mount;

	assert_int_equal(file_write(path("%s/file", m), "text"), 0);
	measure_begin(&a, c, N1);
	assert_int_equal(try_open(path("%s/missing", m), O_RDONLY), -ENOENT);
	assert_int_equal(mkdir(path("%s/x@12345678", m), 0755), -1);
	assert_int_equal(link(path("%s/file", m), path("%s/y@12345678", m)), -1);
	assert_int_equal(try_open(path("%s/file@-0", m), O_WRONLY), -EROFS);
	measure_end(&a);
	/* The lookups of missing, x@12345678 and y@12345678 fail. */
	assert_increase(&a, "tallyfs_fuse_errors_total{op=\"lookup\"}", 3);
	assert_increase(&a, "tallyfs_fuse_errors_total{op=\"mkdir\"}", 1);
	assert_increase(&a, "tallyfs_fuse_errors_total{op=\"link\"}", 1);
	assert_increase(&a, "tallyfs_fuse_errors_total{op=\"open\"}", 1);
	measure_free(&a);
}

static void assert_clients_are_counted(struct cluster *c)
{
	struct measurement a;
	struct run_result r;

	measure_begin(&a, c, N1);
	for (int i = 0; i < 3; i++) {
		tallyctl(c, N1, &r, "put", "by/client", "x", NULL);
		assert_int_equal(r.status, 0);
		run_result_free(&r);
	}
	tallyctl(c, N1, &r, "get", "not/there", NULL);
	assert_int_equal(r.status, 1);
	run_result_free(&r);
	measure_end(&a);
	assert_increase(&a, "tallyfs_client_requests_total{type=\"put\"}", 3);
	assert_increase(&a, "tallyfs_client_errors_total{type=\"put\"}", 0);
	assert_increase(&a, "tallyfs_client_request_duration_seconds_count{type=\"put\"}", 3);
	assert_increase(&a, "tallyfs_client_requests_total{type=\"get\"}", 1);
	measure_free(&a);
}

static void metrics_count_reads_writes_errors_and_client_requests(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	assert_leader_read_costs_one_round(c);
	assert_writes_are_counted_once(c);
	assert_errors_are_counted(c);
	assert_clients_are_counted(c);
}

static void serial_read_needs_no_read_barrier(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "consistency=serial");
	struct measurement a;
	assert_int_equal(file_write(path("%s/f", c->nodes[N1].mount), "text"), 0);
	measure_begin(&a, c, N1);
	for (int i = 0; i < 10; i++)
		assert_true(file_is(path("%s/f", c->nodes[N1].mount), "text"));
	measure_end(&a);
	assert_increase(&a, "tallyfs_read_barriers_total", 0);
	assert_increase(&a, "tallyfs_raft_read_rounds_total", 0);
	assert_increase(&a, "tallyfs_fuse_requests_total{op=\"open\"}", 10);
	measure_free(&a);
}

/* Kills all nodes but one follower. Its @status and @metrics must answer well within timeout=. */
static void assert_control_files_need_no_quorum(const char *options)
{
	struct cluster *c = cluster_up(3, options);
	int leader = cluster_leader(c), other = (leader + 1) % 3;
	node_kill(c, leader);
	node_kill(c, (leader + 2) % 3);
	/* A child creates a file, and waits for the cluster with the directory locked. The kernel
	 * has already cached the control files, as it has after a start in the background. */
	free(read_metrics(c, other));
	assert_int_equal(try_open(path("%s/@status", c->nodes[other].mount), O_RDONLY), 0);
	const char *made = path("%s/new", c->nodes[other].mount);
	pid_t maker = fork();
	if (maker == 0)
		_exit(open(made, O_CREAT | O_WRONLY | O_CLOEXEC, 0644) < 0);
	assert_true(maker > 0);
	double began = now_seconds();
	struct stat st;
	for (int i = 0; i < 20; i++)
		assert_int_equal(try_open(path("%s/@status", c->nodes[other].mount), O_RDONLY), 0);
	for (int i = 0; i < 20; i++) {
		char *text = read_metrics(c, other);
		assert_valid_and_count_samples(text);
		free(text);
		assert_int_equal(stat(path("%s/@status", c->nodes[other].mount), &st), 0);
		assert_int_equal(getxattr(path("%s/@status", c->nodes[other].mount),
					  "security.selinux", NULL, 0),
				 -1);
	}
	assert_true(now_seconds() - began < 5);
	assert_int_equal(kill(maker, SIGKILL), 0);
	assert_int_equal(waitpid(maker, NULL, 0), maker);
	assert_int_equal(cluster_teardown(NULL), 0);
}

static void metrics_and_status_are_readable_without_a_quorum(void **state)
{
	(void)state;
	assert_control_files_need_no_quorum("timeout=30s,noallow_other");
	/* With allow_other, the kernel also sends requests for the root during the path walk. */
	assert_control_files_need_no_quorum("timeout=30s,allow_other");
}

/* --- what the kernel caches of old revisions --- */

static int list(const char *name)
{
	int count = 0;
	DIR *d = opendir(name);
	assert_non_null(d);
	while (readdir(d))
		count++;
	closedir(d);
	return count;
}

/* Examines and reads five files at revision `then`, lists their directory, and tries three more
 * forms of history paths. */
static void read_old_revision(const char *m, unsigned long long then)
{
	struct stat st;
	char text[16];

	for (int i = 0; i < 5; i++) {
		assert_int_equal(stat(path("%s/@%llu/d/f%d", m, then, i), &st), 0);
		assert_int_equal(file_read(path("%s/@%llu/d/f%d", m, then, i), text, sizeof(text)),
				 4);
	}
	assert_int_equal(list(path("%s/@%llu/d", m, then)), 7);
	assert_int_equal(stat(path("%s/d/@%llu", m, then), &st), 0);
	assert_int_equal(stat(path("%s/d/f1@%llu", m, then), &st), 0);
	assert_int_equal(lstat(path("%s/@%llu/link", m, then), &st), 0);
}

/* The third identical pass is measured, on a linearizable and on a serial mount. It must need no
 * attributes, listings, content or barriers. */
static void kernel_caches_data_of_old_revisions_but_repeats_lookups(void **state)
{
	(void)state;
	static const char *const kinds[] = {NULL, "consistency=serial"};
	for (size_t kind = 0; kind < 2; kind++) {
		struct cluster *c = cluster_up(1, kinds[kind]);
		const char *m = c->nodes[N1].mount;
		struct measurement a;
		assert_int_equal(mkdir(path("%s/d", m), 0755), 0);
		for (int i = 0; i < 5; i++)
			assert_int_equal(file_write(path("%s/d/f%d", m, i), "then"), 0);
		assert_int_equal(symlink("d", path("%s/link", m)), 0);
		unsigned long long then = node_status_number(c, N1, "revision");
		assert_int_equal(file_write(path("%s/d/f0", m), "now"), 0);
		/* The daemon could otherwise invalidate attributes for these changes much later. */
		assert_int_equal(node_terminate(c, N1), 0);
		cluster_start(c);
		/* The attributes that come with the name of a directory would expire soon. */
		assert_int_equal(statx(AT_FDCWD, path("%s/d", m), AT_STATX_FORCE_SYNC, STATX_MODE,
				       &(struct statx){0}),
				 0);
		read_old_revision(m, then);
		read_old_revision(m, then);
		measure_begin(&a, c, N1);
		read_old_revision(m, then);
		measure_end(&a);
		/* Each name in an old revision is looked up again for every caller. */
		assert_increase(&a, "tallyfs_fuse_requests_total{op=\"lookup\"}", 36);
		assert_increase(&a, "tallyfs_fuse_requests_total{op=\"getattr\"}", 0);
		assert_increase(&a, "tallyfs_fuse_requests_total{op=\"readdir\"}", 0);
		assert_increase(&a, "tallyfs_fuse_requests_total{op=\"readdirplus\"}", 0);
		assert_increase(&a, "tallyfs_fuse_requests_total{op=\"open\"}", 5);
		assert_increase(&a, "tallyfs_fuse_requests_total{op=\"opendir\"}", 1);
		assert_increase(&a, "tallyfs_read_barriers_total", 0);
		assert_increase(&a, "tallyfs_fuse_requests_total{op=\"read\"}", 0);
		measure_free(&a);
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(metrics_file_is_valid_prometheus_text),
		TEST(metrics_count_reads_writes_errors_and_client_requests),
		TEST(linearizable_read_costs_one_barrier_on_leader_and_follower),
		TEST(serial_read_needs_no_read_barrier),
		TEST(metrics_and_status_are_readable_without_a_quorum),
		TEST(kernel_caches_data_of_old_revisions_but_repeats_lookups),
		TEST(call_on_a_deep_path_costs_one_read_barrier),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
