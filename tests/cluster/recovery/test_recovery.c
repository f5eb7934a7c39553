/* Tests that real programs recover from a fault. All programs run side by side on one machine,
 * each in a directory of its own. When the fault has ended, the same processes must work, also in
 * turn with a new one. Another machine must then find each record that was accepted, exactly once
 * and in an intact database. Busy logs must reach that machine while they are still open.
 *
 * Each test names its exceptions, and docs/troubleshooting.md has the same list. A record may
 * be missing only if the daemon has logged that it dropped it. NOTES=1 prints the exceptions that a
 * run has used. To add a program, add a row to the table in programs.c. */
#include "tests/cluster/recovery/service.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#define OPTIONS "keep_mount=60s,timeout=30s,lock_ttl=60s,quota=64M"
#define STREAK 4            /* A program works if it accepts so many records in a row. */
#define BEYOND_IDLE_MS 1500 /* Longer than the default of writeback_idle=, one second. */

/* Node indexes. The programs run HERE, and their records are checked THERE. */
enum { HERE, THERE, THIRD };

/* Each field names programs, as in "lmdb|sqlite-*". */
static struct exceptions {
	/* These may refuse all records until they are restarted. */
	const char *restart;
	/* If this is set, they may do so only with a message that contains it. */
	const char *restart_message;
	/* These may lose records from before the fault's end. The daemon must log that. */
	const char *drop;
	/* These may leave a lock file, because the fault fails their unlink(2). */
	const char *lock_file;
} allowed;

static struct cluster *c;
static struct service services[PROGRAMS];
static struct progress {
	int goal;        /* The count of requests, or the record, that the test waits for. */
	int first_after; /* The first record that began after the fault. */
	int lock;        /* The descriptor of a neighbour's lock, or 0. */
	bool failed;
} progress[PROGRAMS];

static struct progress *progress_of(const struct service *s)
{
	return &progress[s - services];
}

/* True if the program's name matches one of the patterns in `names`. "!(x)" matches all but x. */
static bool is_among(const struct service *s, const char *names)
{
	return names && fnmatch(path("@(%s)", names), s->program->name, FNM_EXTMATCH) == 0;
}

static const char *directory(const struct service *s, int node)
{
	return path("%s/apps/%s", c->nodes[node].mount, s->program->name);
}

static void run_in(const char *dir, const char *command)
{
	struct run_result r;

	run_shell(&r, "cd %s && %s", dir, command);
	if (r.status != 0)
		cluster_fail("`%s` failed: %s", command, r.err);
	run_result_free(&r);
}

/* The test continues with the other programs, so that one run names all that fail. */
static void blame(const struct service *s, const char *what)
{
	print_error("%s %s; its last message: %s\n", s->program->name, what, s->message);
	progress_of(s)->failed = true;
}

static void fail_if_blamed(void)
{
	for (struct service *s = services; s < services + PROGRAMS; s++)
		if (progress_of(s)->failed)
			cluster_fail("the programs above have not recovered");
}

/* --- Waiting --- */

/* Waits until the condition holds for each program, and blames those for which it never does with
 * the words `otherwise`. */
static void await_all(bool (*condition)(void *service), const char *otherwise)
{
	const double end = now_seconds() + CLUSTER_WAIT_MS / 1000.0;

	for (struct service *s = services; s < services + PROGRAMS; s++)
		if (!progress_of(s)->failed &&
		    !wait_until(condition, s, (int)((end - now_seconds()) * 1000)))
			blame(s, otherwise);
}

static bool works(void *service)
{
	return ((struct service *)service)->streak >= STREAK;
}

static bool is_paused(void *service)
{
	return ((struct service *)service)->is_paused;
}

static bool has_reached_goal(void *service)
{
	return ((struct service *)service)->requests >= progress_of(service)->goal;
}

/* Until its restart, SQLite in WAL mode can take ten seconds to fail each request. */
static bool may_be_slow(const struct service *s)
{
	return is_among(s, "sqlite-wal*") && is_among(s, allowed.restart);
}

/* Waits until each program has answered `count` more requests, with or without success. */
static void await_requests(int count)
{
	for (struct service *s = services; s < services + PROGRAMS; s++)
		progress_of(s)->goal = may_be_slow(s) ? 0 : s->requests + count;
	await_all(has_reached_goal, "hangs");
}

/* --- Checking --- */

/* Counts how often the other machine has each record. Returns NULL, or the program's complaint. */
static const char *count_records(const struct service *s, int *counts)
{
	struct run_result r;

	run_shell(&r, "cd %s && { %s; }", directory(s, THERE), s->program->list);
	const char *complaint = r.status ? formatted("status %d, %.300s", r.status, r.err) : NULL;
	for (char *rest = r.out, *line; (line = strsep(&rest, "\n")) && *line;)
		counts[strtoul(line, NULL, 10) % SERVICE_RECORDS_MAX]++;
	run_result_free(&r);
	return complaint;
}

/* True if the other machine has a record from after the fault, or if the program is no log. */
static bool log_has_arrived(void *service)
{
	const struct service *s = service;
	int counts[SERVICE_RECORDS_MAX] = {0};

	if (!s->program->is_log)
		return true;
	count_records(s, counts);
	for (int n = progress_of(s)->first_after; n < s->requests; n++)
		if (counts[n])
			return true;
	poll(NULL, 0, 200);
	return false;
}

static bool drop_is_logged(const struct service *s)
{
	struct run_result r;

	run_shell(&r, "grep -q 'dropped.*/%s/' %s", s->program->name, c->nodes[HERE].log);
	const bool logged = r.status == 0;
	run_result_free(&r);
	return logged;
}

/* Blames the program if the other machine finds its files damaged, or a record twice or missing,
 * unless `allowed` excuses that. */
static void check_records(const struct service *s)
{
	int counts[SERVICE_RECORDS_MAX] = {0}, lost = 0, lost_after = 0, repeated = 0;
	const char *complaint = count_records(s, counts);

	for (int n = 0; n < s->requests; n++) {
		const bool is_lost = s->accepted[n] && !counts[n];
		lost += is_lost;
		lost_after += is_lost && n >= progress_of(s)->first_after;
		repeated += counts[n] > 1;
	}
	if (complaint)
		blame(s, formatted("has damaged files: %s", complaint));
	else if (repeated)
		blame(s, formatted("has %d records twice", repeated));
	else if (lost_after || (lost && !is_among(s, allowed.drop)))
		blame(s,
		      formatted("has lost %d records, %d from after the fault", lost, lost_after));
	else if (lost && !drop_is_logged(s))
		blame(s, formatted("has lost %d records, and the daemon has not logged it", lost));
	else if (lost)
		note("%s has lost %d records, as the log says", s->program->name, lost);
}

static void end_service(struct service *s)
{
	if (!service_end(s))
		cluster_fail("%s does not exit", s->program->name);
}

/* --- The course of each test --- */

/* Returns once all programs work, and have been told that a fault is coming. `options` is empty or
 * begins with a comma. */
static void start_cluster_and_programs(const char *options)
{
	c = cluster_up(3, formatted(OPTIONS "%s", options));
	allowed = (struct exceptions){0};
	setenv("local", c->dir, 1);
	for (struct service *s = services; s < services + PROGRAMS; s++) {
		*progress_of(s) = (struct progress){0};
		*s = (struct service){.program = &programs[s - services], .message = "none"};
		s->directory = directory(s, HERE);
		run_in(c->dir, formatted("mkdir -p %s", s->directory));
		if (s->program->prepare)
			run_in(s->directory, s->program->prepare);
	}
	for (struct service *s = services; s < services + PROGRAMS; s++)
		service_start(s);
	await_all(works, "does not work before the fault");
	for (struct service *s = services; s < services + PROGRAMS; s++)
		s->in_trouble = true;
	await_requests(1);
	fail_if_blamed();
	for (struct service *s = services; s < services + PROGRAMS; s++)
		s->failures = 0;
}

static bool has_failed(void *service)
{
	return ((struct service *)service)->failures > 0;
}

/* Lets the fault last for this time, and until each of the `victims` has got an error. */
static void wait_until_programs_fail(int ms, const char *victims)
{
	poll(NULL, 0, ms);
	for (struct service *s = services; s < services + PROGRAMS; s++)
		if (is_among(s, victims) && !may_be_slow(s) &&
		    !wait_until(has_failed, s, CLUSTER_WAIT_MS))
			blame(s, "has not met the fault");
}

/* Makes each program try three records of 100 kB. */
static void write_large_records(void)
{
	for (struct service *s = services; s < services + PROGRAMS; s++)
		s->large = 3;
	await_requests(4);
}

/* Does what an operator would: restarts a program that is marked to end, or deletes its stale lock
 * files. */
static void repair_if_allowed(struct service *s)
{
	if (s->ends) {
		end_service(s);
		note("%s needs a restart: %s", s->program->name, s->message);
		check_records(s);
		/* A second `>` empties the file. */
		for (int n = 0; n < s->requests && is_among(s, "redirect*"); n++)
			s->accepted[n] = false;
		service_start(s);
	} else if (s->streak == 0 && is_among(s, allowed.lock_file)) {
		note("%s needs its lock files removed: %s", s->program->name, s->message);
		s->pauses = true;
		assert_true(wait_until(is_paused, s, CLUSTER_WAIT_MS));
		run_in(s->directory, "find . -name '*.lock' -delete");
		s->pauses = false;
	}
}

static bool can_write(void *name)
{
	return file_write(name, "probe") == 0;
}

static bool may_restart(const struct service *s)
{
	const char *required = allowed.restart_message, *message = s->message;

	return is_among(s, allowed.restart) &&
	       (!required || (message && strstr(message, required)));
}

/* Call this after the fault has ended. It makes all the checks that the head of this file
 * describes. */
static void assert_programs_recover(void)
{
	if (!wait_until(can_write, (void *)path("%s/probe", c->nodes[HERE].mount), CLUSTER_WAIT_MS))
		cluster_fail("the fault does not end");
	for (struct service *s = services; s < services + PROGRAMS; s++) {
		progress_of(s)->first_after = s->requests + 1;
		s->in_trouble = false;
		s->streak = 0;
	}
	await_requests(STREAK);
	for (struct service *s = services; s < services + PROGRAMS; s++)
		s->ends = s->streak == 0 && may_restart(s);
	for (struct service *s = services; s < services + PROGRAMS; s++)
		repair_if_allowed(s);
	await_all(works, "does not work after the fault");
	for (struct service *s = services; s < services + PROGRAMS; s++)
		if (s->program->shares)
			service_start(s);
	await_all(works, "does not work in turn with a new process");
	await_all(log_has_arrived, "does not reach the other machines while it runs");
	for (struct service *s = services; s < services + PROGRAMS; s++)
		s->ends = true;
	for (struct service *s = services; s < services + PROGRAMS; s++) {
		end_service(s);
		check_records(s);
	}
	fail_if_blamed();
}

static void release_locks(void)
{
	for (struct progress *p = progress; p < progress + PROGRAMS; p++) {
		if (p->lock > 0)
			close(p->lock);
		p->lock = 0;
	}
}

static int teardown(void **state)
{
	for (struct service *s = services; s < services + PROGRAMS; s++)
		service_kill(s);
	int bad = cluster_teardown(state);
	release_locks();
	for (struct service *s = services; s < services + PROGRAMS; s++)
		if (!service_end(s))
			bad = -1;
	return bad;
}

/* --- The faults --- */

/* Adds a file that is one hole, which counts towards the quota. Returns false after ENOSPC. */
static bool add_ballast(int number, off_t size)
{
	const int fd = open(path("%s/ballast%d", c->nodes[THERE].mount, number),
			    O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	const int error = fd < 0 || ftruncate(fd, size) < 0 || fsync(fd) < 0 ? errno : 0;

	if (fd >= 0)
		close(fd);
	assert_true(error == 0 || error == ENOSPC);
	return !error;
}

/* Ever smaller holes fill the quota to its last page. The fault ends when they are deleted. */
static void programs_recover_from_a_full_store(void **state)
{
	(void)state;
	start_cluster_and_programs("");
	allowed = (struct exceptions){.restart = "redirect", .drop = "redirect"};
	for (int size = 16 << 20, count = 0; size >= 4096; size /= 4)
		while (add_ballast(count++, size))
			continue;
	write_large_records();
	wait_until_programs_fail(BEYOND_IDLE_MS,
				 "sqlite-delete|sqlite-wal|lmdb|append-children|git");
	run_in(c->nodes[THERE].mount, "rm ballast*");
	assert_programs_recover();
}

/* The fault ends with a rolling restart that removes the limit. */
static void programs_recover_from_exceeding_max_file(void **state)
{
	(void)state;
	start_cluster_and_programs(",max_file=256K");
	allowed = (struct exceptions){.restart = "redirect", .drop = "redirect"};
	write_large_records();
	wait_until_programs_fail(BEYOND_IDLE_MS, "!(sqlite-off)");
	snprintf(c->options, sizeof(c->options), OPTIONS);
	for (int node = THIRD; node >= HERE; node--) {
		assert_int_equal(node_terminate(c, node), 0);
		node_start(c, node);
	}
	assert_programs_recover();
}

static void programs_recover_from_a_lost_majority(void **state)
{
	(void)state;
	start_cluster_and_programs(",timeout=3s,lock_ttl=5s");
	/* LMDB gives up for good if the outage fails the write of its meta page. */
	allowed = (struct exceptions){
		.restart = "lmdb", .restart_message = "MDB_PANIC", .lock_file = "git"};
	node_pause(c, THERE);
	node_pause(c, THIRD);
	/* A command expires after twice timeout=. */
	wait_until_programs_fail(7000, "sqlite-!(off)|lmdb|append-children|git");
	node_resume(c, THERE);
	node_resume(c, THIRD);
	assert_programs_recover();
}

static void programs_recover_from_a_stop_longer_than_keep_mount(void **state)
{
	(void)state;
	start_cluster_and_programs(",keep_mount=1s");
	/* A page fault that the keeper refuses kills a program with SIGBUS. */
	allowed = (struct exceptions){.restart = "sqlite-wal*|lmdb|redirect",
				      .drop = "sqlite-wal-normal|redirect",
				      .lock_file = "git"};
	assert_int_equal(node_terminate(c, HERE), 0);
	wait_until_programs_fail(1000 + BEYOND_IDLE_MS, "!(sqlite-off)");
	node_start(c, HERE);
	assert_programs_recover();
}

/* The test locks a file in each program's directory, and pauses the daemon until another machine
 * has taken one of these locks. Changes in those directories then fail until the test unlocks. A
 * machine loses all its locks at once. The programs rest between two records meanwhile, so only
 * those that always hold a lock lose one of their own. */
static void programs_recover_after_another_process_loses_its_lock(void **state)
{
	(void)state;
	start_cluster_and_programs(",lock_ttl=2s");
	/* A new file that was never published would vanish with the lock, as the manual says. */
	await_all(log_has_arrived, "does not reach the other machines while it runs");
	allowed = (struct exceptions){.restart = "sqlite-wal*|lmdb|redirect*",
				      .drop = "sqlite-wal-normal|append|redirect*|rsyslog"};
	for (struct service *s = services; s < services + PROGRAMS; s++) {
		const char *name = path("%s/job", s->directory);
		progress_of(s)->lock = open(name, O_RDONLY | O_CREAT | O_CLOEXEC, 0644);
		assert_int_equal(flock(progress_of(s)->lock, LOCK_EX), 0);
	}
	for (struct service *s = services; s < services + PROGRAMS; s++)
		s->pauses = true;
	await_all(is_paused, "hangs");
	node_pause(c, HERE);
	const int rival = open(path("%s/job", directory(services, THERE)), O_RDONLY | O_CLOEXEC);
	assert_int_equal(flock(rival, LOCK_EX), 0);
	close(rival);
	node_resume(c, HERE);
	for (struct service *s = services; s < services + PROGRAMS; s++)
		s->pauses = false;
	wait_until_programs_fail(BEYOND_IDLE_MS, "!(sqlite-off)");
	for (struct service *s = services; s < services + PROGRAMS; s++)
		flock(progress_of(s)->lock, LOCK_UN);
	release_locks();
	assert_programs_recover();
}

static void programs_survive_a_remote_chmod_of_their_files(void **state)
{
	(void)state;
	start_cluster_and_programs("");
	/* Journals and lock files come and go, so chmod(1) can miss one. */
	run_in(c->nodes[THERE].mount,
	       "chmod -R g+w apps; find apps/lmdb/lock.mdb -perm -g+w | grep .");
	await_requests(2);
	assert_programs_recover();
}

/* SQLite and git use absolute paths. So the fault lasts until a link has the old name. */
static void programs_recover_from_a_remote_move_of_their_directory(void **state)
{
	(void)state;
	start_cluster_and_programs("");
	allowed = (struct exceptions){.lock_file = "git"};
	run_in(c->nodes[THERE].mount, "mv apps moved");
	wait_until_programs_fail(BEYOND_IDLE_MS, "sqlite-delete");
	run_in(c->nodes[THERE].mount, "ln -sT moved apps");
	assert_programs_recover();
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(programs_recover_from_a_full_store, teardown),
		cmocka_unit_test_teardown(programs_recover_from_exceeding_max_file, teardown),
		cmocka_unit_test_teardown(programs_recover_from_a_lost_majority, teardown),
		cmocka_unit_test_teardown(programs_recover_from_a_stop_longer_than_keep_mount,
					  teardown),
		cmocka_unit_test_teardown(programs_recover_after_another_process_loses_its_lock,
					  teardown),
		cmocka_unit_test_teardown(programs_survive_a_remote_chmod_of_their_files, teardown),
		cmocka_unit_test_teardown(programs_recover_from_a_remote_move_of_their_directory,
					  teardown),
	};
	char name[PATH_MAX];

	if (argc > 1)
		return programs_lmdb_main(argv[1]);
	setenv("self", realpath("/proc/self/exe", name), 1);
	setenv("top", realpath(".", name), 1);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
