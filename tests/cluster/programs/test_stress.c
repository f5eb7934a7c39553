/* Runs file system stress tools for a few seconds. `make stress` runs the same tools for
 * minutes. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <stdlib.h>
#include <string.h>
#include <sys/ipc.h>
#include <sys/sem.h>
#include <sys/stat.h>

static const char *const modes[] = {"consistency=linearizable", "consistency=serial"};
#define MODES (sizeof(modes) / sizeof(modes[0]))

/* The tool must succeed, and print no word such as "fail", "error" or "Error". */
static void assert_clean(const struct run_result *r)
{
	if (r->status != 0 || strstr(r->out, "fail") || strstr(r->out, "rror") || r->err_size > 0)
		cluster_fail("status %d, said: %s%s", r->status, r->out, r->err);
}

/* The work directory must be empty, and all nodes must agree and be healthy. */
static void assert_empty_and_healthy(struct cluster *c)
{
	char names[256], health[64];
	cluster_settle(c);
	for (int i = 0; i < c->count; i++) {
		dir_names(path("%s/work", c->nodes[i].mount), names, sizeof(names));
		assert_string_equal(names, "");
		assert_true(node_status_field(c, i, "health", health, sizeof(health)));
		assert_string_equal(health, "ok");
	}
}

/* These programs exit by themselves after seconds, or after half a minute on a busy machine. */
static void run_program(struct run_result *r, const char *script)
{
	const char *const argv[] = {"sh", "-c", script, NULL};
	run_command(r, argv, NULL, 0, 120000);
}

static void run_stress_ng(const char *work)
{
	static const char *const stressors =
		"--access 1 --chmod 1 --dentry 1 --dentries 64 --dir 1 --dir-dirs 64 --dirdeep 1 "
		"--dirdeep-dirs 2 --dirdeep-inodes 32 --fcntl 1 --flock 1 "
		"--fstat 1 --getdent 1 --hdd 1 --hdd-bytes 4M --lockf 1 --mknod 1 --open 1 "
		"--rename 1 --seek "
		"1 --seek-size 4M --touch 1 --utime 1";
	struct run_result r;
	run_program(&r,
		    formatted("stress-ng --temp-path %s --verify -t 2 %s 2>&1", work, stressors));
	/* Newer versions of stress-ng count the failures even if there are none. */
	char *none = strstr(r.out, " failed: 0\n");
	if (none)
		memset(none, ' ', strlen(" failed: 0"));
	assert_clean(&r);
	run_result_free(&r);
}

/* dbench mistakes semaphore ID 0, the first after a boot, for a failure. So this function takes a
 * semaphore first. */
static void run_dbench(const char *work)
{
	struct run_result r;
	int first = semget(IPC_PRIVATE, 1, 0600);
	run_program(&r, formatted("dbench -D %s -t 1 2 && rm -r %s/*", work, work));
	semctl(first, 0, IPC_RMID);
	assert_non_null(strstr(r.out, "Throughput"));
	assert_clean(&r);
	run_result_free(&r);
}

static void stress_ng_and_dbench_report_no_errors(void **state)
{
	(void)state;
	for (size_t mode = 0; mode < MODES; mode++) {
		struct cluster *c = cluster_up(3, modes[mode]);
		const char *work = path("%s/work", c->nodes[1].mount);
		assert_int_equal(mkdir(work, 0777), 0);
		run_stress_ng(work);
		run_dbench(work);
		assert_empty_and_healthy(c);
		assert_int_equal(cluster_teardown(NULL), 0);
	}
}

int main(void)
{
#define STORY(f) cmocka_unit_test_teardown(f, cluster_teardown)
	const struct CMUnitTest tests[] = {
		STORY(stress_ng_and_dbench_report_no_errors),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
