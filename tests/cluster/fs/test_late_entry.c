/* Tests that a late reply to a LOOKUP does not revive the name that a directory has left.
 *
 * A library that the daemons preload (tests/cluster/late_entry.c) delays one reply if it finds the
 * FIFO DATA.gate. It deletes the FIFO, and waits until the test closes its end. */
#include "tests/lib/files.h"
#include "tests/lib/notifications.h"
#include "tests/lib/run.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

enum { N1, N2 }; /* node indexes */

static struct cluster *c;
static int held = -1;
static int gate = -1; /* Closing this descriptor delivers the late reply. */
static pthread_t caller;

static const char *at(int node, const char *name)
{
	return path("%s/%s", c->nodes[node].mount, name);
}

static bool reply_is_taken(void *unused)
{
	(void)unused;
	return access(path("%s.gate", c->nodes[N2].data), F_OK) != 0;
}

static bool look_up(void *unused)
{
	close(open(at(N2, "live"), O_PATH));
	return reply_is_taken(unused);
}

static void *look_up_until_delayed(void *unused)
{
	wait_until(look_up, NULL, CLUSTER_WAIT_MS);
	return unused;
}

static void deliver_reply(void)
{
	close(gate);
	gate = -1;
	if (caller)
		pthread_join(caller, NULL);
	caller = 0;
}

static int teardown(void **state)
{
	deliver_reply();
	close(held);
	return cluster_teardown(state);
}

/* N2's reply to a LOOKUP of "live" is held at a FIFO, while N1 exchanges that directory. That reply
 * names the old directory, but "live" must lead to the new one afterwards. */
static void a_late_lookup_reply_does_not_revive_an_exchanged_name(void **state)
{
	(void)state;
	c = cluster_up_with_late_entry(2, "timeout=30s");
	const char *fifo = path("%s.gate", c->nodes[N2].data);
	assert_int_equal(mkdir(at(N1, "first"), 0755), 0);
	assert_int_equal(mkdir(at(N1, "second"), 0755), 0);
	assert_int_equal(file_write(at(N1, "first/f"), "first"), 0);
	assert_int_equal(file_write(at(N1, "second/f"), "second"), 0);
	held = open(at(N2, "first"), O_RDONLY | O_DIRECTORY);
	/* The kernel revalidates the new name of a moved directory until it may cache that name. */
	assert_int_equal(rename(at(N1, "first"), at(N1, "live")), 0);
	assert_int_equal(mkfifo(fifo, 0600), 0);
	gate = open(fifo, O_RDWR | O_CLOEXEC);
	assert_int_equal(pthread_create(&caller, NULL, look_up_until_delayed, NULL), 0);
	assert_true(wait_until(reply_is_taken, NULL, CLUSTER_WAIT_MS));

	assert_int_equal(
		renameat2(AT_FDCWD, at(N1, "second"), AT_FDCWD, at(N1, "live"), RENAME_EXCHANGE),
		0);
	/* This call waits for the expiry, and uses up the one ESTALE that a thread gets. */
	close(openat(held, "f", O_RDONLY));
	deliver_reply();
	assert_true(file_is(at(N2, "live/f"), "second"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(a_late_lookup_reply_does_not_revive_an_exchanged_name,
					  teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
