/* Tests a file that is replaced between the LOOKUP and the OPEN of one open(2), and again when the
 * kernel retries the call. The program must get a whole version, and no ESTALE.
 *
 * A permission event of fanotify(7) holds the caller between the two requests. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/fanotify.h>
#include <sys/pidfd.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { MAY_RETRY = 1, MUST_RETRY = 2 }; /* the kernel's least number of attempts */

#define USER 54321
/* The caller exits with this status if it reads something other than a version. */
#define WRONG 200
/* This is longer than the daemon waits for the kernel's retry of a call. */
static const struct timespec outage_time = {.tv_sec = 5, .tv_nsec = 500000000};

struct scene {
	struct cluster *c;
	int caller;   /* This node opens the file. */
	int replacer; /* This node replaces the file. */
	uid_t uid;
	int flags;
	bool outage; /* The cluster has no quorum for a while during the retry. */
};

/* The fanotify group. The teardown closes it, which releases a caller that is still held. */
static int group = -1;

static int teardown(void **state)
{
	if (group >= 0)
		close(group);
	group = -1;
	return cluster_teardown(state);
}

static const char *file_on(const struct scene *s, int node)
{
	return path("%s/d/f", s->c->nodes[node].mount);
}

/* The new version is written outside the watched directory, so that its open is not held. */
static void replace(const struct scene *s)
{
	const char *fresh = path("%s/fresh", s->c->nodes[s->replacer].mount);

	assert_int_equal(file_write(fresh, "version"), 0);
	assert_int_equal(chmod(fresh, 0666), 0);
	assert_int_equal(rename(fresh, file_on(s, s->replacer)), 0);
	cluster_settle(s->c);
}

static int open_and_read(const struct scene *s)
{
	char text[16] = "";

	close(group);
	if (s->uid && (setgid(s->uid) < 0 || setuid(s->uid) < 0))
		return WRONG;
	int fd = open(file_on(s, s->caller), s->flags);
	if (fd < 0 || read(fd, text, sizeof(text) - 1) < 0)
		return errno;
	return strcmp(text, "version") == 0 ? 0 : WRONG;
}

/* Replaces the file while one attempt to open it is held, and then lets the attempt go on. */
static void replace_during_attempt(const struct scene *s, bool outage)
{
	struct fanotify_event_metadata event;

	assert_int_equal(read(group, &event, sizeof(event)), sizeof(event));
	close(event.fd);
	replace(s);
	for (int i = 1; outage && i < s->c->count; i++)
		node_pause(s->c, (s->caller + i) % s->c->count);
	const struct fanotify_response allow = {event.fd, FAN_ALLOW};
	assert_int_equal(write(group, &allow, sizeof(allow)), sizeof(allow));
	if (outage)
		nanosleep(&outage_time, NULL);
	for (int i = 1; outage && i < s->c->count; i++)
		node_resume(s->c, (s->caller + i) % s->c->count);
}

static void watch_opens(const char *dir)
{
	group = fanotify_init(FAN_CLASS_CONTENT | FAN_CLOEXEC, O_RDONLY);
	if (group < 0 || fanotify_mark(group, FAN_MARK_ADD, FAN_OPEN_PERM | FAN_EVENT_ON_CHILD,
				       AT_FDCWD, dir) < 0) {
		printf("# skip: the kernel has no permission events of fanotify\n");
		skip();
	}
}

/* A child opens and reads d/f, and the file is replaced during each attempt. Returns the number of
 * the kernel's attempts to open the file. */
static int assert_opens(const struct scene *s)
{
	int attempts = 0, status;
	struct stat here, there;

	replace(s);
	assert_int_equal(stat(file_on(s, s->caller), &here), 0);
	assert_int_equal(stat(file_on(s, s->replacer), &there), 0);
	assert_int_equal(here.st_ino, there.st_ino);
	watch_opens(path("%s/d", s->c->nodes[s->caller].mount));
	pid_t pid = fork();
	if (pid == 0)
		_exit(open_and_read(s));
	struct pollfd waits[] = {{group, POLLIN, 0}, {pidfd_open(pid, 0), POLLIN, 0}};
	while (poll(waits, 2, CLUSTER_WAIT_MS) > 0 && waits[0].revents)
		replace_during_attempt(s, ++attempts == 2 && s->outage);
	close(waits[1].fd);
	close(group);
	group = -1;
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	if (status != 0)
		fail_msg("user %d, flags %d, replaced on n%d, opened on n%d: %s", (int)s->uid,
			 s->flags, s->replacer + 1, s->caller + 1, strerror(status));
	return attempts;
}

static struct cluster *start_cluster(const char *options)
{
	struct cluster *c = cluster_up(3, formatted("timeout=30s,allow_other,%s", options));

	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(mkdir(path("%s/d", c->nodes[0].mount), 0755), 0);
	cluster_settle(c);
	return c;
}

/* Tries all eight combinations of a local or remote replacement, root or a user, and reading or
 * writing. */
static void assert_opens_succeed_while_replaced(const char *options, int attempts_min)
{
	struct scene s = {.c = start_cluster(options)};

	for (int i = 0; i < 8; i++) {
		s.replacer = i & 1;
		s.uid = i & 2 ? USER : 0;
		s.flags = i & 4 ? O_RDWR : O_RDONLY;
		assert_in_range(assert_opens(&s), attempts_min, 2);
	}
}

static void linearizable_open_succeeds_if_the_file_is_replaced_after_lookup(void **state)
{
	(void)state;
	assert_opens_succeed_while_replaced("consistency=linearizable", MAY_RETRY);
}

static void serial_open_succeeds_if_the_file_is_replaced_after_lookup(void **state)
{
	(void)state;
	assert_opens_succeed_while_replaced("consistency=serial", MUST_RETRY);
}

/* The file is replaced during each attempt to open it. The kernel's second attempt must succeed. */
static void an_open_retried_after_estale_survives_a_quorum_outage(void **state)
{
	const struct scene s = {.c = start_cluster("consistency=serial"),
				.replacer = 1,
				.flags = O_RDWR,
				.outage = true};

	(void)state;
	assert_int_equal(assert_opens(&s), 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(
			linearizable_open_succeeds_if_the_file_is_replaced_after_lookup, teardown),
		cmocka_unit_test_teardown(serial_open_succeeds_if_the_file_is_replaced_after_lookup,
					  teardown),
		cmocka_unit_test_teardown(an_open_retried_after_estale_survives_a_quorum_outage,
					  teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
