/* Tests the missing names that a mirror's kernel caches. n1 is the member, and n2 its mirror. */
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

static const char *on(int node, const char *name)
{
	return path("%s/etc/%s", c->nodes[node].mount, name);
}

static void start(const char *options)
{
	c = mirrors_cluster(1, NULL);
	script_says(c, "mkdir -p $m1/etc/d/sub $m1/etc/other", "");
	key_file = mirror_key_file(c, 0, "web --only etc");
	mirror_up(c, key_file, "1", options);
	mirror_sync(c, 1);
}

static void *probe(void *unused)
{
	for (const char *name; (name = prober.name); sched_yield())
		try_open(name, O_RDONLY);
	return unused;
}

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

static long lookups(void)
{
	static const char line[] = "\ntallyfs_fuse_requests_total{op=\"lookup\"} ";
	size_t size;
	char *text = file_load(path("%s/@metrics", c->nodes[1].mount), &size);

	assert_non_null(text);
	assert_non_null(strstr(text, line));
	const long count = strtol(strstr(text, line) + strlen(line), NULL, 10);
	free(text);
	return count;
}

/* Returns the LOOKUPs that OPENS opens of a missing name send. */
static long lookups_of(const char *name)
{
	const long before = lookups();

	for (int i = 0; i < OPENS; i++)
		assert_int_equal(try_open(name, O_RDONLY), -ENOENT);
	return lookups() - before;
}

static bool is_cached(void *name)
{
	return lookups_of(name) == 0;
}

/* The mirror caches no names for a while after it has waited for the kernel. */
static void cache(const char *name)
{
	assert_true(wait_until(is_cached, (void *)on(1, name), CLUSTER_WAIT_MS));
}

static void create(const char *name)
{
	assert_int_equal(file_write(on(0, name), "x"), 0);
}

static void assert_found(const char *name)
{
	assert_int_equal(try_open(on(1, name), O_RDONLY), 0);
}

/* Returns as soon as the @status of this mirror shows the member's revision. */
static void await_status(int node)
{
	/* A save can be published just after close(2) has returned. The listing waits for that. */
	char names[256];
	dir_names(on(0, "."), names, sizeof(names));
	const uint64_t revision = node_number(c, 0, "revision");
	const time_t end = time(NULL) + CLUSTER_WAIT_MS / 1000;

	while (node_number(c, node, "revision") < revision)
		assert_true(time(NULL) < end);
}

static void a_missing_name_sends_no_request(void **state)
{
	(void)state;
	start(NULL);
	cache("none");
	cache("d/sub/none");
	assert_true(lookups_of(on(1, "none@10m")) >= OPENS);
	assert_true(lookups_of(on(1, path("none@%d", (int)node_number(c, 1, "revision")))) >=
		    OPENS);
	script_says(c, "cd $m1/etc; ln -s d link", "");
	cache("new");
	script_says(c, "mv $m1/etc/link $m1/etc/new", "");
	await_status(1);
	assert_found("new");
}

static void linearizable_and_inotify_mirrors_cache_none(void **state)
{
	(void)state;
	start("consistency=linearizable");
	assert_true(lookups_of(on(1, "none")) >= OPENS);
	assert_int_equal(node_end(c, 1), 0);
	mirror_configure(c, 1, key_file, "1", "inotify");
	node_start(c, 1);
	assert_true(lookups_of(on(1, "none")) >= OPENS);
}

/* --- Each of these functions creates d/NAME, and returns once the mirror has reported that. --- */

static void by_status(const char *name)
{
	create(name);
	await_status(1);
}

static void by_relay(const char *name)
{
	create(name);
	await_status(2);
}

static void create_and_read(const char *name, int fd)
{
	char event[4096];

	create(name);
	assert_int_equal(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, CLUSTER_WAIT_MS), 1);
	assert_true(read(fd, event, sizeof(event)) > 0);
	assert_found(name);
	close(fd);
}

static void by_watch_file(const char *name)
{
	create_and_read(name, open(on(1, "@watch"), O_RDONLY | O_CLOEXEC));
}

static void by_inotify(const char *name)
{
	const int fd = inotify_init1(IN_CLOEXEC);

	assert_true(inotify_add_watch(fd, on(1, "d"), IN_CREATE) >= 0);
	create_and_read(name, fd);
}

static void by_barrier(const char *name)
{
	create(name);
	mirror_sync(c, 1);
}

static void by_publish(const char *name)
{
	script_says(c,
		    path("rm -rf tree; mkdir -p tree/d; echo x >tree/%s; "
			 "ctl1 publish tree/d etc/d --wait >/dev/null 2>&1; test -e %s",
			 name, on(1, name)),
		    "");
}

static void by_on_change(const char *name)
{
	script_says(c,
		    path("rm -f said seen; $ctl --endpoints $d2 on-change etc/d --settle 1ms -- "
			 "sh -c 'test -e %s; echo $? >>seen' 2>said & trap \"kill $!\" EXIT; "
			 "until grep -qs watching said; do sleep 0.01; done; ln -s . %s; "
			 "until [ -s seen ]; do sleep 0.01; done; head -1 seen",
			 on(1, name), on(0, name)),
		    "0\n");
}

static void race(const char *way, void (*create_and_await)(const char *name))
{
	for (int round = 0; round < ROUNDS; round++) {
		const char *name = path("d/%s%d", way, round);
		assert_int_equal(try_open(on(1, name), O_RDONLY), -ENOENT);
		probe_for(on(1, name));
		create_and_await(name);
		assert_found(name);
	}
}

static void no_open_misses_a_reported_file(void **state)
{
	(void)state;
	/* Without a delay, the thread that expires the names would usually win the race, even if
	 * the mirror did not wait for it. This test runs last, since the delay stays. */
	preload_require();
	setenv("TEST_LAG_MS", "50", 1);
	start(NULL);
	mirror_sync(c, mirror_up(c, key_file, "2", NULL));
	race("status", by_status);
	race("watch", by_watch_file);
	race("barrier", by_barrier);
	race("relay", by_relay);
	race("on-change", by_on_change);
}

static void nor_after_publish_has_waited(void **state)
{
	(void)state;
	start(NULL);
	race("publish", by_publish);
}

static void nor_after_an_inotify_event(void **state)
{
	(void)state;
	linux_require(LINUX_MOUNT_SETATTR);
	start("inotify");
	race("inotify", by_inotify);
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
	struct opener o = {.name = on(1, name), .result = 1};
	pthread_t thread;

	assert_int_equal(pthread_create(&thread, NULL, opener_run, &o), 0);
	const bool past = wait_until(opener_is_past_the_cache, &o, CLUSTER_WAIT_MS);
	listing_end(&listing);
	pthread_join(thread, NULL);
	assert_true(past);
	assert_int_equal(o.result, 0);
}

static void a_locked_directory_delays_the_mirror_until_the_timeout(void **state)
{
	(void)state;
	start(NULL);
	cache("d/new");
	listing_stall(&listing, on(1, "d"));
	by_status("d/new");
	assert_true(lookups_of(on(1, "other/new")) >= OPENS);
	by_status("other/new");
	assert_found("other/new");
	assert_found_despite_lock("d/new");
}

/* The user has asked for the coming names in advance, and locks the directory anew for each. */
static void names_that_have_timed_out_delay_the_mirror_no_more(void **state)
{
	const int names = 6;

	(void)state;
	start(NULL);
	for (int i = 0; i < names; i++)
		cache(path("d/new%d", i));
	const int64_t began_ns = clock_mono_ns();
	for (int i = 0; i < names; i++) {
		listing_stall(&listing, on(1, "d"));
		by_status(path("d/new%d", i));
		assert_found_despite_lock(path("d/new%d", i));
	}
	assert_in_range(clock_mono_ns() - began_ns, 0, (names - 1) * FS_MISSING_NAME_NS);
}

/* The lock of etc keeps the old directory's name in the kernel. */
static void a_replaced_directory_loses_its_missing_names(void **state)
{
	(void)state;
	start(NULL);
	script_says(c, "mkdir $m1/etc/other/sub; echo x >$m1/etc/other/sub/new", "");
	await_status(1);
	cache("d/sub/new");
	listing_stall(&listing, on(1, "."));
	script_says(c, "cd $m1/etc; mv d old; mv other d", "");
	await_status(1);
	assert_found_despite_lock("d/sub/new");
}

static void a_jump_expires_all_missing_names(void **state)
{
	(void)state;
	start(NULL);
	const uint64_t jumps = node_number(c, 1, "jumps");
	cache("d/new");
	listing_stall(&listing, on(1, "d"));
	node_stop(c, 1);
	/* The member may answer an open long poll with the first change. */
	create("first");
	script_says(c,
		    "cd $m1/etc; mkdir second d/new third; "
		    "ctl1 compact $(sed -n 's/^revision: //p' $m1/@status) >/dev/null",
		    "");
	node_continue(c, 1);
	await_status(1);
	assert_found_despite_lock("d/new");
	mirror_await(c, 1, "jumps", path("%d", (int)jumps + 1));
}

/* The next daemon does not know which names the kernel has. */
static void a_kept_mount_misses_nothing_after_a_restart(void **state)
{
	(void)state;
	start("keep_mount=60s");
	for (int crashes = 0; crashes < 2; crashes++) {
		const char *name = path("d/new%d", crashes);
		cache(name);
		listing_stall(&listing, on(1, "d"));
		kill(c->nodes[1].pid, crashes ? SIGKILL : SIGTERM);
		assert_int_equal(waitpid(c->nodes[1].pid, NULL, 0), c->nodes[1].pid);
		c->nodes[1].pid = 0;
		create(name);
		node_start(c, 1);
		await_status(1);
		assert_found_despite_lock(name);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_missing_name_sends_no_request, teardown),
		cmocka_unit_test_teardown(linearizable_and_inotify_mirrors_cache_none, teardown),
		cmocka_unit_test_teardown(nor_after_publish_has_waited, teardown),
		cmocka_unit_test_teardown(nor_after_an_inotify_event, teardown),
		cmocka_unit_test_teardown(a_locked_directory_delays_the_mirror_until_the_timeout,
					  teardown),
		cmocka_unit_test_teardown(names_that_have_timed_out_delay_the_mirror_no_more,
					  teardown),
		cmocka_unit_test_teardown(a_replaced_directory_loses_its_missing_names, teardown),
		cmocka_unit_test_teardown(a_jump_expires_all_missing_names, teardown),
		cmocka_unit_test_teardown(a_kept_mount_misses_nothing_after_a_restart, teardown),
		cmocka_unit_test_teardown(no_open_misses_a_reported_file, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
