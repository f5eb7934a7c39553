/* Tests the missing names that a mirror's kernel caches. n1 is the member, and n2 its mirror.
 *
 * The kernel remembers for up to two seconds that a name does not exist. The mirror must invalidate
 * that, or wait for it to expire, before it reports a revision that creates the name. listing_stall
 * holds the kernel's lock of a directory, which blocks invalidations in it. Names are relative to
 * etc.
 *
 * - In scripts, $m1 is the mount of node n1, and ctl1 runs tallyctl on it.
 * - assert_script_prints requires success and exactly the given output.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - mirror_sync waits until a mirror has every write.
 * - node_pause sends SIGSTOP.
 * - keep_mount= keeps the mount while its daemon restarts. */
#include "base/clock.h"
#include "fs/fs.h"
#include "tests/lib/files.h"
#include "tests/lib/linux.h"
#include "tests/lib/listing.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"
#include "tests/lib/script.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum { N1, N2, N3 }; /* Node indexes. */

#define OPENS 100
#define ROUNDS 10

static struct cluster *c;
static const char *key_file;
static struct listing listing = {.faults = -1};
/* This thread opens one name again and again, so that its LOOKUPs race with the expiry. */
static struct {
	pthread_t thread;
	const char *_Atomic name;
} prober;

static const char *on_member(const char *name)
{
	return path("%s/etc/%s", c->nodes[N1].mount, name);
}

static const char *on_mirror(const char *name)
{
	return path("%s/etc/%s", c->nodes[N2].mount, name);
}

static void start_member_and_mirror(const char *options)
{
	c = mirrors_cluster(/*members=*/1, DEFAULT_OPTIONS);
	assert_script_prints(c, "mkdir -p $m1/etc/d/sub $m1/etc/other", "");
	key_file = mirror_key_file(c, N1, "web --only etc");
	mirror_up(c, key_file, /*upstreams=*/"1", options);
	mirror_sync(c, N2);
}

static void *probe(void *unused)
{
	for (const char *name; (name = prober.name); sched_yield())
		try_open(name, O_RDONLY);
	return unused;
}

/* Makes the prober open this name from now on, and starts its thread the first time. */
static void probe_for(const char *name)
{
	if (!atomic_exchange(&prober.name, name))
		assert_int_equal(pthread_create(&prober.thread, NULL, probe, NULL), 0);
}

static int teardown(void **state)
{
	listing_end(&listing);
	if (atomic_exchange(&prober.name, NULL))
		pthread_join(prober.thread, NULL);
	return cluster_teardown(state);
}

/* Returns the number of LOOKUPs that the mirror has received. */
static long lookups(void)
{
	static const char line[] = "\ntallyfs_fuse_requests_total{op=\"lookup\"} ";
	size_t size;
	char *text = file_load(path("%s/@metrics", c->nodes[N2].mount), &size);

	assert_non_null(text);
	assert_non_null(strstr(text, line));
	const long count = strtol(strstr(text, line) + strlen(line), NULL, 10);
	free(text);
	return count;
}

/* Returns the LOOKUPs that OPENS opens of a missing name send. */
static long lookups_sent_by_opens(const char *name)
{
	const long before = lookups();

	for (int i = 0; i < OPENS; i++)
		assert_int_equal(try_open(name, O_RDONLY), -ENOENT);
	return lookups() - before;
}

static bool is_cached(void *name)
{
	return lookups_sent_by_opens(name) == 0;
}

/* The mirror caches no names for a while after it has waited for the kernel. */
static void await_cached_as_missing(const char *name)
{
	assert_true(wait_until(is_cached, (void *)on_mirror(name), CLUSTER_WAIT_MS));
}

static void create(const char *name)
{
	assert_int_equal(file_write(on_member(name), "x"), 0);
}

static void assert_found(const char *name)
{
	assert_int_equal(try_open(on_mirror(name), O_RDONLY), 0);
}

/* Returns as soon as the @status of this mirror shows the member's revision. */
static void await_caught_up(int node)
{
	/* A save can be published just after close(2) has returned. The listing waits for that. */
	char names[256];
	dir_names(on_member("."), names, sizeof(names));
	const uint64_t revision = node_status_number(c, N1, "revision");
	const time_t end = time(NULL) + CLUSTER_WAIT_MS / 1000;

	while (node_status_number(c, node, "revision") < revision)
		assert_true(time(NULL) < end);
}

static void a_mirror_caches_a_missing_name_until_it_is_created(void **state)
{
	(void)state;
	start_member_and_mirror(DEFAULT_OPTIONS);
	await_cached_as_missing("none");
	await_cached_as_missing("d/sub/none");
	/* History names are never cached as missing. */
	assert_true(lookups_sent_by_opens(on_mirror("none@10m")) >= OPENS);
	assert_true(lookups_sent_by_opens(on_mirror(
			    path("none@%d", (int)node_status_number(c, N2, "revision")))) >= OPENS);
	assert_script_prints(c, "cd $m1/etc; ln -s d link", "");
	await_cached_as_missing("new");
	assert_script_prints(c, "mv $m1/etc/link $m1/etc/new", "");
	await_caught_up(N2);
	assert_found("new");
}

static void linearizable_and_inotify_mirrors_do_not_cache_missing_names(void **state)
{
	(void)state;
	start_member_and_mirror("consistency=linearizable");
	assert_true(lookups_sent_by_opens(on_mirror("none")) >= OPENS);
	assert_int_equal(node_terminate(c, N2), 0);
	mirror_configure(c, N2, key_file, /*upstreams=*/"1", "inotify");
	node_start(c, N2);
	assert_true(lookups_sent_by_opens(on_mirror("none")) >= OPENS);
}

/* --- Each of these functions creates d/NAME, and returns once the mirror has reported that. --- */

static void create_and_await_status(const char *name)
{
	create(name);
	await_caught_up(N2);
}

static void create_and_await_downstream(const char *name)
{
	create(name);
	await_caught_up(N3);
}

/* Creates the name, and waits for an event on `fd`, which it closes. */
static void create_and_read(const char *name, int fd)
{
	char event[4096];

	create(name);
	assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, CLUSTER_WAIT_MS), 1);
	assert_true(read(fd, event, sizeof(event)) > 0);
	assert_found(name);
	close(fd);
}

static void create_and_await_watch(const char *name)
{
	create_and_read(name, open(on_mirror("@watch"), O_RDONLY | O_CLOEXEC));
}

static void create_and_await_inotify(const char *name)
{
	const int fd = inotify_init1(IN_CLOEXEC);

	assert_true(inotify_add_watch(fd, on_mirror("d"), IN_CREATE) >= 0);
	create_and_read(name, fd);
}

static void create_and_await_barrier(const char *name)
{
	create(name);
	mirror_sync(c, N2);
}

static void create_with_publish_wait(const char *name)
{
	assert_script_prints(
		c,
		formatted("rm -rf tree; mkdir -p tree/d; echo x >tree/%s; "
			  "ctl1 publish tree/d --to etc/d --wait >/dev/null 2>&1; test -e %s",
			  name, on_mirror(name)),
		"");
}

static void create_and_await_on_change(const char *name)
{
	assert_script_prints(c, formatted("assert_on_change_sees_new_file %s", name), "");
}

/* In each round, the kernel caches a new name as missing. The name must open as soon as
 * `create_and_await` returns. `way` makes the names unique. */
static void assert_new_files_are_found(const char *way, void (*create_and_await)(const char *name))
{
	for (int round = 0; round < ROUNDS; round++) {
		const char *name = path("d/%s%d", way, round);
		assert_int_equal(try_open(on_mirror(name), O_RDONLY), -ENOENT);
		probe_for(on_mirror(name));
		create_and_await(name);
		assert_found(name);
	}
}

/* The mirror can report it in @status, in @watch, by a barrier, to its own mirror n3, or to
 * on-change. */
static void a_new_file_opens_as_soon_as_the_mirror_reports_its_revision(void **state)
{
	(void)state;
	/* TEST_LAG_MS preloads lag.so, which delays the daemons' background threads by up to 50 ms.
	 * Otherwise the thread that expires the names would usually win the race, even if the
	 * mirror did not wait for it. This test runs last, since the variable stays set. */
	skip_unless_preload_works();
	setenv("TEST_LAG_MS", "50", 1);
	start_member_and_mirror(DEFAULT_OPTIONS);
	mirror_sync(c, mirror_up(c, key_file, /*upstreams=*/"2", DEFAULT_OPTIONS));
	assert_new_files_are_found("status", create_and_await_status);
	assert_new_files_are_found("watch", create_and_await_watch);
	assert_new_files_are_found("barrier", create_and_await_barrier);
	assert_new_files_are_found("relay", create_and_await_downstream);
	assert_new_files_are_found("on-change", create_and_await_on_change);
}

/* A thread keeps opening the name beforehand, so that the kernel caches it as missing. */
static void a_new_file_opens_on_the_mirror_once_publish_wait_returns(void **state)
{
	(void)state;
	start_member_and_mirror(DEFAULT_OPTIONS);
	assert_new_files_are_found("publish", create_with_publish_wait);
}

/* A thread keeps opening the name beforehand, to race with its creation. */
static void a_new_file_opens_on_the_mirror_once_inotify_reports_it(void **state)
{
	(void)state;
	linux_require(LINUX_MOUNT_SETATTR);
	start_member_and_mirror("inotify");
	assert_new_files_are_found("inotify", create_and_await_inotify);
}

/* --- While a listing holds the lock of a directory, no notification for it gets through. --- */

struct opener {
	const char *name;
	_Atomic pid_t thread;
	atomic_int result; /* This is 1 until the open has returned. */
};

static void *opener_run(void *ctx)
{
	struct opener *o = ctx;

	o->thread = gettid();
	o->result = try_open(o->name, O_RDONLY);
	return NULL;
}

static bool opener_is_past_the_cache(void *ctx)
{
	struct opener *o = ctx;
	char line[512];

	return o->result != 1 ||
	       (file_read(path("/proc/self/task/%d/stat", o->thread), line, sizeof(line)) > 0 &&
		strstr(line, ") D "));
}

/* An open that does not end in the kernel's cache waits for the directory's lock. The listing ends
 * only then, so that no late notification can help the open. */
static void assert_found_despite_lock(const char *name)
{
	struct opener o = {.name = on_mirror(name), .result = 1};
	pthread_t thread;

	assert_int_equal(pthread_create(&thread, NULL, opener_run, &o), 0);
	const bool past = wait_until(opener_is_past_the_cache, &o, CLUSTER_WAIT_MS);
	listing_end(&listing);
	pthread_join(thread, NULL);
	assert_true(past);
	assert_int_equal(o.result, 0);
}

/* A stalled listing holds the kernel's lock on d, which blocks the invalidation of d/new. */
static void a_mirror_waits_out_a_missing_name_that_it_cannot_invalidate(void **state)
{
	(void)state;
	start_member_and_mirror(DEFAULT_OPTIONS);
	await_cached_as_missing("d/new");
	listing_stall(&listing, on_mirror("d"));
	create_and_await_status("d/new");
	/* After such a wait, the mirror stops caching missing names for a while. */
	assert_true(lookups_sent_by_opens(on_mirror("other/new")) >= OPENS);
	create_and_await_status("other/new");
	assert_found("other/new");
	assert_found_despite_lock("d/new");
}

/* The user has asked for the coming names in advance, and locks the directory again for each. */
static void expired_missing_names_do_not_delay_the_mirror_again(void **state)
{
	const int names = 6;

	(void)state;
	start_member_and_mirror(DEFAULT_OPTIONS);
	for (int i = 0; i < names; i++)
		await_cached_as_missing(path("d/new%d", i));
	const int64_t began_ns = clock_mono_ns();
	for (int i = 0; i < names; i++) {
		listing_stall(&listing, on_mirror("d"));
		create_and_await_status(path("d/new%d", i));
		assert_found_despite_lock(path("d/new%d", i));
	}
	/* The mirror has not waited one cache timeout per name. */
	assert_in_range(clock_mono_ns() - began_ns, 0, (names - 1) * FS_MISSING_NAME_NS);
}

/* The lock of etc keeps the old directory's name in the kernel. */
static void replacing_a_directory_invalidates_its_cached_missing_names(void **state)
{
	(void)state;
	start_member_and_mirror(DEFAULT_OPTIONS);
	assert_script_prints(c, "mkdir $m1/etc/other/sub; echo x >$m1/etc/other/sub/new", "");
	await_caught_up(N2);
	await_cached_as_missing("d/sub/new");
	listing_stall(&listing, on_mirror("."));
	assert_script_prints(c, "cd $m1/etc; mv d old; mv other d", "");
	await_caught_up(N2);
	assert_found_despite_lock("d/sub/new");
}

/* The paused mirror misses changes that are then compacted, so it must jump, and never sees the
 * creation of d/new itself. */
static void a_snapshot_transfer_invalidates_all_cached_missing_names(void **state)
{
	(void)state;
	start_member_and_mirror(DEFAULT_OPTIONS);
	const uint64_t jumps = node_status_number(c, N2, "jumps");
	await_cached_as_missing("d/new");
	listing_stall(&listing, on_mirror("d"));
	node_pause(c, N2);
	/* The member may answer an open long poll with the first change. */
	create("first");
	assert_script_prints(c,
			     "cd $m1/etc; mkdir second d/new third; "
			     "ctl1 compact $(sed -n 's/^revision: //p' $m1/@status) >/dev/null",
			     "");
	node_resume(c, N2);
	await_caught_up(N2);
	assert_found_despite_lock("d/new");
	mirror_await_status(c, N2, "jumps", formatted("%d", (int)jumps + 1));
}

/* The next daemon does not know which names the kernel has. The daemon is stopped first by SIGTERM,
 * and then by SIGKILL. */
static void a_kept_mount_finds_files_created_while_its_daemon_was_down(void **state)
{
	(void)state;
	start_member_and_mirror("keep_mount=60s");
	for (int crashes = 0; crashes < 2; crashes++) {
		const char *name = path("d/new%d", crashes);
		await_cached_as_missing(name);
		listing_stall(&listing, on_mirror("d"));
		kill(c->nodes[N2].pid, crashes ? SIGKILL : SIGTERM);
		assert_int_equal(waitpid(c->nodes[N2].pid, NULL, 0), c->nodes[N2].pid);
		c->nodes[N2].pid = 0;
		create(name);
		node_start(c, N2);
		await_caught_up(N2);
		assert_found_despite_lock(name);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_mirror_caches_a_missing_name_until_it_is_created,
					  teardown),
		cmocka_unit_test_teardown(
			linearizable_and_inotify_mirrors_do_not_cache_missing_names, teardown),
		cmocka_unit_test_teardown(a_new_file_opens_on_the_mirror_once_publish_wait_returns,
					  teardown),
		cmocka_unit_test_teardown(a_new_file_opens_on_the_mirror_once_inotify_reports_it,
					  teardown),
		cmocka_unit_test_teardown(
			a_mirror_waits_out_a_missing_name_that_it_cannot_invalidate, teardown),
		cmocka_unit_test_teardown(expired_missing_names_do_not_delay_the_mirror_again,
					  teardown),
		cmocka_unit_test_teardown(
			replacing_a_directory_invalidates_its_cached_missing_names, teardown),
		cmocka_unit_test_teardown(a_snapshot_transfer_invalidates_all_cached_missing_names,
					  teardown),
		cmocka_unit_test_teardown(
			a_kept_mount_finds_files_created_while_its_daemon_was_down, teardown),
		cmocka_unit_test_teardown(
			a_new_file_opens_as_soon_as_the_mirror_reports_its_revision, teardown),
	};
	script_use("tests/cluster/mirror/mirror_missing.sh");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
