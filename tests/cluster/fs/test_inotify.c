/* Tests -o inotify. A change on another node raises the same events as on a local file system. A
 * change on this node raises them only once.
 *
 * Most tests have two nodes. They watch the directory d on the first ("here"), and change files
 * through the second ("there"). Events are compared as text, such as "create:f open:f". A prefix
 * such as "1." marks an event of another watch that the test has added. The daemon raises a remote
 * change's events by replaying the change as system calls on its own mount. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/linux.h"
#include "tests/lib/run.h"

#include "base/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/pidfd.h>
#include <sys/stat.h>
#include <unistd.h>

#define WATCHED_EVENTS                                                                             \
	(IN_CREATE | IN_OPEN | IN_MODIFY | IN_CLOSE_WRITE | IN_ATTRIB | IN_DELETE |                \
	 IN_DELETE_SELF | IN_MOVED_FROM | IN_MOVED_TO | IN_MOVE_SELF)
#define WATCHES_MAX 10

static const struct {
	uint32_t bit;
	const char *name;
} kinds[] = {{IN_CREATE, "create"},           {IN_OPEN, "open"},
	     {IN_MODIFY, "modify"},           {IN_CLOSE_WRITE, "close_write"},
	     {IN_ATTRIB, "attrib"},           {IN_DELETE, "delete"},
	     {IN_DELETE_SELF, "delete_self"}, {IN_MOVED_FROM, "moved_from"},
	     {IN_MOVED_TO, "moved_to"},       {IN_MOVE_SELF, "move_self"},
	     {IN_Q_OVERFLOW, "overflow"}};

/* An inotify descriptor and the events that it has seen. Each event is one word, KIND:NAME, with a
 * trailing slash for a directory. */
struct watcher {
	int fd;
	int watches[WATCHES_MAX]; /* Events begin with the index of their watch, unless it is 0. */
	char seen[1 << 17];
	size_t size;
	uint32_t cookie; /* the cookie of the last moved_from */
};

static void watcher_open(struct watcher *w)
{
	*w = (struct watcher){.fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC)};
	assert_true(w->fd >= 0);
}

static void watcher_add(struct watcher *w, int number, const char *name)
{
	w->watches[number] = inotify_add_watch(w->fd, name, WATCHED_EVENTS);
	assert_true(w->watches[number] > 0);
}

static const char *kind_of(uint32_t mask)
{
	for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++)
		if (mask & kinds[i].bit)
			return kinds[i].name;
	return "?";
}

static void record_event(struct watcher *w, const struct inotify_event *e)
{
	char number[8] = "";

	/* Ignore opens of directories. Any process may cause them, for example by searching
	 * /tmp. */
	if (e->mask & IN_IGNORED || (e->mask & IN_OPEN && e->mask & IN_ISDIR))
		return;
	for (int i = 1; i < WATCHES_MAX; i++)
		if (w->watches[i] && w->watches[i] == e->wd)
			snprintf(number, sizeof(number), "%d.", i);
	if (e->mask & IN_MOVED_FROM)
		w->cookie = e->cookie;
	/* Check the cookie only for a pair of events, and not for a move from an unwatched
	 * directory. */
	if (e->mask & IN_MOVED_TO && w->cookie) {
		assert_int_equal(e->cookie, w->cookie);
		w->cookie = 0;
	}
	w->size += (size_t)snprintf(w->seen + w->size, sizeof(w->seen) - w->size, "%s%s%s%s%s ",
				    number, kind_of(e->mask), e->len ? ":" : "",
				    e->len ? e->name : "", e->mask & IN_ISDIR ? "/" : "");
}

/* Records the events that are queued. Returns false if there were none. */
static bool read_events(struct watcher *w)
{
	char buffer[8192] __attribute__((aligned(__alignof__(struct inotify_event))));
	ssize_t size = read(w->fd, buffer, sizeof(buffer));

	for (ssize_t at = 0; at < size;) {
		const struct inotify_event *e = (const struct inotify_event *)(buffer + at);
		record_event(w, e);
		at += (ssize_t)(sizeof(*e) + e->len);
	}
	return size > 0;
}

static bool ends_with(const struct watcher *w, const char *end)
{
	return w->size >= strlen(end) && strcmp(w->seen + w->size - strlen(end), end) == 0;
}

static bool contains(const struct watcher *w, const char *word)
{
	return strstr(w->seen, word) != NULL;
}

static void wait_until_events(struct watcher *w,
			      bool (*are)(const struct watcher *w, const char *words),
			      const char *words)
{
	int64_t until = clock_mono_ns() + CLUSTER_WAIT_MS * INT64_C(1000000);
	struct pollfd p = {.fd = w->fd, .events = POLLIN};

	for (;;) {
		while (read_events(w))
			;
		if (are(w, words))
			return;
		if (clock_mono_ns() > until)
			cluster_fail("waiting for '%s', but the events are:\n%s", words, w->seen);
		poll(&p, 1, 100);
	}
}

/* Waits until the recorded events end with `end`. */
static void wait_for(struct watcher *w, const char *end)
{
	wait_until_events(w, ends_with, end);
}

struct world {
	struct cluster *c;
	const char *here;
	const char *there;
	struct watcher w;
};

/* Watches the directory d on the first of two running nodes. */
static void world_watch(struct world *x, struct cluster *c)
{
	*x = (struct world){.c = c};
	x->here = x->c->nodes[0].mount;
	x->there = x->c->nodes[1].mount;
	assert_int_equal(mkdir(path("%s/d", x->there), 0755), 0);
	cluster_settle(x->c);
	watcher_open(&x->w);
	watcher_add(&x->w, 0, path("%s/d", x->here));
}

static void start_and_watch_d(struct world *x, const char *options)
{
	world_watch(x, cluster_up(2, options));
}

/* Records all events that the changes so far raise. */
static void collect_events(struct world *x)
{
	cluster_settle(x->c);
	while (read_events(&x->w))
		;
}

static void forget_events(struct world *x)
{
	x->w.size = 0;
	x->w.seen[0] = '\0';
}

/* Exactly these events must have been raised since the last call. */
static void assert_events(struct world *x, const char *expected)
{
	const char *whole = formatted("%s%s", expected, *expected ? " " : "");

	collect_events(x);
	if (strcmp(x->w.seen, whole) != 0)
		cluster_fail("the events are:\n%s\nand not:\n%s", x->w.seen, whole);
	forget_events(x);
}

/* Runs a script, which must succeed, in the directory `mount`. */
static void run_in(const char *mount, const char *script)
{
	struct run_result r;

	run_shell(&r, "cd %s && %s", mount, script);
	if (r.status != 0)
		cluster_fail("%s: status %d: %s", script, r.status, r.err);
	run_result_free(&r);
}

static void close_watch(struct world *x)
{
	close(x->w.fd);
}

/* Makes every kind of change on the mount `by`. The events must be the same for either mount. */
static void assert_events_of_each_change(struct world *x, const char *by)
{
	run_in(by, "echo one > d/f");
	assert_events(x, "create:f open:f modify:f close_write:f");
	run_in(by, "echo two >> d/f");
	assert_events(x, "open:f modify:f close_write:f");
	run_in(by, "truncate -s 0 d/f");
	assert_events(x, "open:f modify:f close_write:f");
	run_in(by, "chmod 600 d/f");
	assert_events(x, "attrib:f");
	run_in(by, "mv d/f d/g");
	assert_events(x, "moved_from:f moved_to:g");
	run_in(by, "rm d/g");
	assert_events(x, "delete:g");
	run_in(by, "mkdir d/sub");
	assert_events(x, "create:sub/");
	run_in(by, "mv d/sub d/bus");
	assert_events(x, "moved_from:sub/ moved_to:bus/");
	run_in(by, "rmdir d/bus");
	assert_events(x, "delete:bus/");
	run_in(by, "ln -s nowhere d/link");
	assert_events(x, "create:link");
	run_in(by, "mkfifo d/fifo");
	assert_events(x, "create:fifo");
	run_in(by, "rm d/link d/fifo");
	assert_events(x, "delete:link delete:fifo");
	run_in(by, "echo out > out");
	run_in(by, "mv out d/in");
	assert_events(x, "moved_to:in");
	run_in(by, "mv d/in out && rm out");
	assert_events(x, "moved_from:in");
}

static void assert_remote_events_match_local_ones(const char *options)
{
	struct world x;

	start_and_watch_d(&x, options);
	/* Run the mount's own changes first. They show which events a local file system raises. */
	assert_events_of_each_change(&x, x.here);
	assert_events_of_each_change(&x, x.there);
	/* The kernel's cache must still be correct afterwards. */
	run_in(x.there, "echo last > d/f");
	assert_events(&x, "create:f open:f modify:f close_write:f");
	assert_true(file_is(path("%s/d/f", x.here), "last\n"));
	close_watch(&x);
}

static void changes_made_elsewhere_raise_the_same_events_as_local_ones(void **state)
{
	(void)state;
	assert_remote_events_match_local_ones("inotify");
}

static void remote_changes_raise_events_on_a_serial_mount(void **state)
{
	(void)state;
	assert_remote_events_match_local_ones("inotify,consistency=serial");
}

/* The daemon replays events through a private, writable clone of the mount. Programs must not be
 * able to write, not even by a remount in a user namespace. */
static void a_read_only_mount_has_events_and_stays_read_only(void **state)
{
	struct world x;

	(void)state;
	linux_require(LINUX_MOUNT_SETATTR);
	struct cluster *c = cluster_new(2, "inotify");
	snprintf(c->nodes[0].options, sizeof(c->nodes[0].options), "ro");
	cluster_start(c);
	world_watch(&x, c);
	assert_events_of_each_change(&x, x.there);
	run_in(x.there, "echo one > d/f");
	assert_events(&x, "create:f open:f modify:f close_write:f");
	assert_int_equal(file_write(path("%s/d/f", x.here), "two\n"), -EROFS);
	assert_true(mkdir(path("%s/d/sub", x.here), 0755) == -1 && errno == EROFS);
	assert_true(access(path("%s/d/f", x.here), W_OK) == -1 && errno == EROFS);
	run_in(x.here,
	       "unshare -Urm sh -c 'test -r d/f && ! mount -i -o remount,bind,rw \"$PWD\"'");
	assert_events(&x, "");
	/* The daemon's writable clone of the mount must not keep the file system alive after the
	 * unmount. */
	int daemon = pidfd_open(c->nodes[0].pid, 0);
	run_in("/", formatted("umount --lazy %s", x.here));
	assert_int_equal(poll(&(struct pollfd){.fd = daemon, .events = POLLIN}, 1, CLUSTER_WAIT_MS),
			 1);
	close(daemon);
	assert_int_equal(node_terminate(c, /*node=*/0), 0);
	close_watch(&x);
}

/* Watches the files themselves while the mount `by` changes them. */
static void assert_events_of_watched_files(struct world *x, const char *by)
{
	run_in(by, "echo 1 > d/f && echo 1 > d/old");
	assert_events(x, "create:f open:f modify:f close_write:f create:old open:old modify:old "
			 "close_write:old");
	watcher_add(&x->w, 1, path("%s/d/f", x->here));
	watcher_add(&x->w, 2, path("%s/d/old", x->here));
	run_in(by, "echo 2 >> d/f");
	assert_events(x, "open:f 1.open modify:f 1.modify close_write:f 1.close_write");
	/* An atomic save renames another file over the watched file. */
	run_in(by, "echo 3 > d/.new && mv d/.new d/old");
	assert_events(
		x,
		"create:.new open:.new modify:.new close_write:.new moved_from:.new moved_to:old "
		"2.attrib 2.delete_self");
	run_in(by, "mv d/f d/g");
	assert_events(x, "moved_from:f moved_to:g 1.move_self");
	run_in(by, "rm d/g");
	assert_events(x, "1.attrib 1.delete_self delete:g");
	run_in(by, "rm d/old");
	assert_events(x, "delete:old");
}

static void a_watched_file_gets_move_self_and_delete_self(void **state)
{
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify");
	assert_events_of_watched_files(&x, x.here);
	assert_events_of_watched_files(&x, x.there);
	close_watch(&x);
}

/* Gives each of the watches 1 to 3 the inode of another version of d/f. */
static void watch_three_versions(struct world *x)
{
	int kept[3];

	for (int watch = 1; watch <= 3; watch++) {
		run_in(x->there, formatted("seq %d 9 > d/f", watch));
		cluster_settle(x->c);
		/* An open inode keeps its version, so the name gets a new inode. */
		kept[watch - 1] = open(path("%s/d/f", x->here), O_RDONLY | O_CLOEXEC);
		watcher_add(&x->w, watch, path("%s/d/f", x->here));
	}
	assert_true(x->w.watches[1] != x->w.watches[2] && x->w.watches[2] != x->w.watches[3]);
	for (int i = 0; i < 3; i++)
		assert_int_equal(close(kept[i]), 0);
}

static int occurrences(const char *text, const char *word)
{
	int count = 0;

	for (const char *at = strstr(text, word); at; at = strstr(at + 1, word))
		count++;
	return count;
}

/* The script must raise `event` once on each of the watches 1 to 3, and `in_directory` once. */
static void assert_each_watch_gets(struct world *x, const char *by, const char *script,
				   const char *event, const char *in_directory)
{
	collect_events(x);
	forget_events(x);
	run_in(by, script);
	collect_events(x);
	for (int watch = 1; watch <= 3; watch++)
		if (occurrences(x->w.seen, formatted("%d.%s ", watch, event)) != 1)
			cluster_fail("%s: watch %d needs one %s: %s", script, watch, event,
				     x->w.seen);
	assert_int_equal(occurrences(x->w.seen, in_directory), 1);
}

static void assert_all_versions_get_events(struct world *x, const char *by)
{
	watch_three_versions(x);
	assert_each_watch_gets(x, by, "echo new > d/f", "close_write", "close_write:f ");
	assert_each_watch_gets(x, by, "echo more >> d/f", "close_write", "close_write:f ");
	assert_each_watch_gets(x, by, "chmod 600 d/f", "attrib", "attrib:f ");
	assert_each_watch_gets(x, by, "mv d/f d/g", "move_self", "moved_to:g ");
	run_in(by, "ln d/g d/f && rm d/g && mv d/f d/g");
	collect_events(x);
	if (contains(&x->w, "delete_self"))
		cluster_fail("%s: a watch has ended although the file exists: %s", by, x->w.seen);
	assert_each_watch_gets(x, by, "rm d/g", "delete_self", "delete:g ");
	watch_three_versions(x);
	assert_each_watch_gets(x, by, "sed -i s/9/0/ d/f", "delete_self", "moved_to:f ");
	assert_true(file_is(path("%s/d/f", x->here), "3\n4\n5\n6\n7\n8\n0\n"));
}

static void a_watch_on_an_old_version_gets_each_later_event_once(void **state)
{
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify");
	assert_all_versions_get_events(&x, x.there);
	assert_all_versions_get_events(&x, x.here);
	close_watch(&x);
}

static void a_watch_on_an_old_version_gets_events_on_a_serial_kept_mount(void **state)
{
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify,consistency=serial,keep_mount=5s");
	assert_all_versions_get_events(&x, x.there);
	assert_all_versions_get_events(&x, x.here);
	close_watch(&x);
}

/* The watching node is paused, so it replays the unlink when f is again the file's only name. The
 * restart makes its kernel forget e, because a dentry of the other name could hide the event. */
static void a_late_replay_ends_no_watch_on_a_file_that_survives(void **state)
{
	struct cluster *c = cluster_up(3, "inotify,timeout=30s");
	struct world x;

	(void)state;
	run_in(c->nodes[1].mount, "mkdir e");
	cluster_settle(c);
	assert_int_equal(node_terminate(c, /*node=*/0), 0);
	node_start(c, /*node=*/0);
	world_watch(&x, c);
	watch_three_versions(&x);
	collect_events(&x);
	node_pause(x.c, /*i=*/0);
	run_in(x.there, "ln d/f e/g && rm d/f && mv e/g d/f");
	node_resume(x.c, /*i=*/0);
	assert_each_watch_gets(&x, x.there, "echo more >> d/f", "close_write", "close_write:f ");
	close_watch(&x);
}

/* The watching node is paused, so the file is gone when it replays the first unlink. */
static void a_late_replay_ends_a_watch_only_with_the_last_link(void **state)
{
	static const char *const scripts[] = {
		"rm d/g && echo more >> d/f && rm d/f", "rm d/f && echo more >> d/g && rm d/g",
		": > d/h && mv d/h d/g && echo more >> d/f && rm d/f d/g"};
	struct world x;

	(void)state;
	world_watch(&x, cluster_up(3, "inotify,timeout=30s"));
	for (size_t i = 0; i < sizeof(scripts) / sizeof(*scripts); i++) {
		watch_three_versions(&x);
		run_in(x.there, "ln d/f d/g");
		collect_events(&x);
		forget_events(&x);
		node_pause(x.c, /*i=*/0);
		run_in(x.there, scripts[i]);
		node_resume(x.c, /*i=*/0);
		collect_events(&x);
		for (int watch = 1; watch <= 3; watch++)
			if (occurrences(x.w.seen, formatted("%d.close_write ", watch)) != 1 ||
			    occurrences(x.w.seen, formatted("%d.delete_self ", watch)) != 1)
				cluster_fail("%s: watch %d needs one write and its end: %s",
					     scripts[i], watch, x.w.seen);
	}
	close_watch(&x);
}

#define LINK_ROUNDS 40

/* The watched inodes are of versions with one link. A change invalidates them, and the kernel then
 * ignores the link count in a LOOKUP that is under way. */
static void a_watch_outlasts_the_other_links_of_its_file(void **state)
{
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify,consistency=serial");
	for (int round = 0; round < LINK_ROUNDS; round++) {
		watch_three_versions(&x);
		forget_events(&x);
		run_in(x.there,
		       "cd d && ln f g && rm f && mv g f && ln f g && : > h && mv h g && rm g");
		collect_events(&x);
		if (contains(&x.w, "delete_self") || !contains(&x.w, "delete:f "))
			cluster_fail("round %d must delete only names: %s", round, x.w.seen);
		assert_each_watch_gets(&x, x.there, "rm d/f", "delete_self", "delete:f ");
	}
	close_watch(&x);
}

/* The watched inode is of a version with two links, which the kernel must not go by. */
static void a_watch_ends_with_the_last_link_of_its_file(void **state)
{
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify,consistency=serial");
	for (int round = 0; round < LINK_ROUNDS; round++) {
		run_in(x.there,
		       round % 2 ? "echo 1 > d/f && ln d/f d/g" : "mkfifo d/f && ln d/f d/g");
		collect_events(&x);
		forget_events(&x);
		watcher_add(&x.w, 1, path("%s/d/f", x.here));
		run_in(x.there, "rm d/g");
		collect_events(&x);
		assert_true(contains(&x.w, "1.attrib ") && !contains(&x.w, "delete_self"));
		run_in(x.there, "rm d/f");
		collect_events(&x);
		if (occurrences(x.w.seen, "1.delete_self ") != 1)
			cluster_fail("round %d needs one delete_self: %s", round, x.w.seen);
	}
	close_watch(&x);
}

/* A watch on a file keeps no directory in the kernel's cache. The prefix "1." marks the events of
 * watch 1. */
static void a_file_is_watched_without_its_directory(void **state)
{
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify");
	run_in(x.there, "mkdir e && echo 1 > e/f");
	assert_events(&x, "");
	watcher_add(&x.w, 1, path("%s/e/f", x.here));
	for (int i = 0; i < 5; i++) {
		run_in(x.there, "echo 2 >> e/f");
		assert_events(&x, "1.open 1.modify 1.close_write");
	}
	close_watch(&x);
}

/* The prefix "1." marks the events of watch 1. */
static void a_watch_follows_a_remote_rename_of_its_parent(void **state)
{
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify");
	run_in(x.there, "mkdir d/a d/a/b && echo 1 > d/a/b/f && echo 2 > d/a/g");
	assert_events(&x, "create:a/");
	watcher_add(&x.w, 1, path("%s/d/a/b", x.here));
	assert_events(&x, "");
	run_in(x.there, "mv d/a d/z");
	assert_events(&x, "moved_from:a/ moved_to:z/");
	/* The watch follows the directory when it moves. */
	run_in(x.there, "echo 3 > d/z/b/f");
	assert_events(&x, "1.open:f 1.modify:f 1.close_write:f");
	assert_true(file_is(path("%s/d/z/b/f", x.here), "3\n"));
	assert_int_equal(try_open(path("%s/d/a/b/f", x.here), O_RDONLY), -ENOENT);
	assert_events(&x, "1.open:f");
	run_in(x.there, "rm -r d/z");
	assert_events(&x, "1.delete:f 1.delete_self delete:z/");
	close_watch(&x);
}

/* Runs `tallyctl VERB KEY LAST` for a node. `last` may be NULL. */
static void ctl(struct world *x, int node, const char *verb, const char *key, const char *last)
{
	struct run_result r;

	tallyctl(x->c, node, &r, verb, key, last, NULL);
	if (r.status != 0)
		cluster_fail("%s %s: %s", verb, key, r.err);
	run_result_free(&r);
}

/* A change by tallyctl bypasses this node's kernel, whichever node receives the request. The prefix
 * "1." marks the events of watch 1. */
static void changes_by_tallyctl_raise_events(void **state)
{
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify");
	ctl(&x, /*node=*/0, "put", "d/k", "1");
	assert_events(&x, "create:k open:k modify:k close_write:k");
	ctl(&x, /*node=*/1, "put", "d/k", "2");
	assert_events(&x, "open:k modify:k close_write:k");
	ctl(&x, /*node=*/0, "put", "d/t/k", "1");
	assert_events(&x, "create:t/");
	watcher_add(&x.w, 1, path("%s/d/t", x.here));
	ctl(&x, /*node=*/0, "del", "d/t/k", NULL);
	assert_events(&x, "1.delete:k");
	ctl(&x, /*node=*/0, "put", "d/t/u/k", "1");
	assert_events(&x, "1.create:u/");
	/* A tree is deleted in one revision. Its events come from the leaves up. */
	ctl(&x, /*node=*/1, "del", "d/t", "--recursive");
	assert_events(&x, "1.delete:u/ 1.delete_self delete:t/");
	close_watch(&x);
}

enum absence { PAUSED, RESTARTED };

/* Runs a script on another node, and compacts it away before the watching node has seen it. Returns
 * whether that node has ever lost events, because it may replay them before it compacts. */
static bool run_unseen(struct world *x, enum absence absence, const char *script)
{
	char log[16384];

	collect_events(x);
	forget_events(x);
	if (absence == PAUSED)
		node_pause(x->c, /*i=*/0);
	else
		assert_int_equal(node_terminate(x->c, /*i=*/0), 0);
	run_in(x->there, script);
	ctl(x, /*node=*/1, "compact", "now", NULL);
	if (absence == PAUSED)
		node_resume(x->c, /*i=*/0);
	else
		node_start(x->c, /*i=*/0);
	collect_events(x);
	assert_true(file_read(x->c->nodes[0].log, log, sizeof(log)) > 0);
	return strstr(log, "were compacted before their events") != NULL;
}

/* Each watch from `first` to `last` must have ended `times` times. */
static void assert_watches_ended(const struct world *x, int first, int last, int times)
{
	for (int watch = first; watch <= last; watch++)
		if (occurrences(x->w.seen, formatted("%d.delete_self ", watch)) != times)
			cluster_fail("watch %d needs %d delete_self: %s", watch, times, x->w.seen);
}

/* The kernel gets the names of the watched files in different ways. The last three files survive
 * the compacted changes under other names. */
static void assert_watches_end_after_compaction(struct world *x, enum absence absence)
{
	static const char *const names[] = {"replaced", "s/below", "made",    "a",        "b",
					    "aliased",  "linked",  "renamed", "last_here"};
	bool lost = false;

	for (int round = 0; round < 10 && !lost; round++) {
		run_in(x->there, "cd d && mkdir s && touch replaced s/below a b aliased linked "
				 "renamed && ln linked link && ln aliased s/alias");
		run_in(x->here, "cd d && ls -l s && echo 1 > made && echo 1 > last_here");
		collect_events(x);
		for (int i = 0; i < 9; i++)
			watcher_add(&x->w, i + 1, path("%s/d/%s", x->here, names[i]));
		run_in(x->here, "mv d/a d/moved_here");
		run_in(x->there, "mv d/b d/moved");
		lost = run_unseen(x, absence,
				  "cd d && echo 2 > new && mv new replaced && "
				  "rm -r s made moved_here moved aliased linked && "
				  "mkdir far && mv renamed far && echo 2 >> far/renamed && "
				  "mv last_here new2");
		if (!contains(&x->w, "8.close_write"))
			cluster_fail("the write in an unknown directory is missing: %s", x->w.seen);
		assert_watches_ended(x, /*first=*/1, /*last=*/6, /*times=*/1);
		assert_watches_ended(x, /*first=*/7, /*last=*/9, /*times=*/0);
		run_in(x->there, "cd d && rm -r replaced link far");
		run_in(x->here, "rm d/new2");
		collect_events(x);
		assert_watches_ended(x, /*first=*/1, /*last=*/9, /*times=*/1);
	}
	assert_true(lost);
}

static void a_watch_ends_with_its_file_after_events_were_compacted(void **state)
{
	struct world x;

	(void)state;
	world_watch(&x, cluster_up(3, "inotify,timeout=30s"));
	assert_watches_end_after_compaction(&x, PAUSED);
	close_watch(&x);
}

static void a_watch_ends_after_a_compaction_during_a_restart(void **state)
{
	struct world x;

	(void)state;
	world_watch(&x, cluster_up(3, "inotify,timeout=30s,keep_mount=60s"));
	assert_watches_end_after_compaction(&x, RESTARTED);
	close_watch(&x);
}

/* The kernel moves the dentry to the name with the condition, which no deletion ever names. */
static void a_watch_ends_with_a_file_from_a_compare_and_swap(void **state)
{
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify");
	run_in(x.here, "echo 1 > d/new");
	watcher_add(&x.w, 1, path("%s/d/new", x.here));
	assert_int_equal(rename(path("%s/d/new", x.here), path("%s/d/f@if@0", x.here)), 0);
	collect_events(&x);
	assert_watches_ended(&x, /*first=*/1, /*last=*/1, /*times=*/0);
	run_in(x.there, "rm d/f");
	collect_events(&x);
	assert_watches_ended(&x, /*first=*/1, /*last=*/1, /*times=*/1);
	close_watch(&x);
}

/* Returns whether the last event with a name is a deletion. */
static bool ends_in_deletion(const struct watcher *w)
{
	const size_t size = strlen("delete");

	return strncmp(strrchr(w->seen, ':') - size, "delete", size) == 0;
}

/* A swap is replayed like a remote change, and that waits because the name was just looked up. So
 * the replay brings back a name that this mount has already removed. */
static void a_watch_ends_if_a_local_removal_overtakes_a_replay(void **state)
{
	static const char *const scripts[] = {"rm d/f", ": > d/g && mv d/g d/f && rm d/f",
					      "mv d/f d/g && rm d/g"};
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify");
	for (size_t i = 0; i < sizeof(scripts) / sizeof(*scripts); i++) {
		run_in(x.here, "echo 1 > d/new");
		watcher_add(&x.w, 1, path("%s/d/new", x.here));
		run_in(x.here, formatted("mv d/new d/f@if@0 && %s", scripts[i]));
		collect_events(&x);
		assert_watches_ended(&x, /*first=*/1, /*last=*/1, /*times=*/1);
		if (!ends_in_deletion(&x.w))
			cluster_fail("%s: the last name must be deleted: %s", scripts[i], x.w.seen);
		forget_events(&x);
	}
	run_in(x.here, "echo 1 > d/new");
	watcher_add(&x.w, 1, path("%s/d/new", x.here));
	run_in(x.here, "mv d/new d/f@if@0 && rm d/f && echo 2 > d/f");
	collect_events(&x);
	if (ends_in_deletion(&x.w))
		cluster_fail("a name that exists again must not seem deleted: %s", x.w.seen);
	close_watch(&x);
}

static void a_watch_ends_if_all_links_go_in_one_revision(void **state)
{
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify");
	watch_three_versions(&x);
	run_in(x.there, "mkdir t && mv d/f t && ln t/f t/g");
	collect_events(&x);
	forget_events(&x);
	ctl(&x, /*node=*/1, "del", "t", "--recursive");
	collect_events(&x);
	for (int watch = 1; watch <= 3; watch++)
		if (occurrences(x.w.seen, formatted("%d.delete_self ", watch)) != 1)
			cluster_fail("watch %d needs one delete_self: %s", watch, x.w.seen);
	close_watch(&x);
}

/* A symbolic link or a bind mount leads out of the mount. The daemon must never touch its
 * target. */
static void event_replay_touches_nothing_outside_the_mount(void **state)
{
	struct world x;
	const char *outside;

	(void)state;
	start_and_watch_d(&x, "inotify");
	outside = path("%s/outside", x.c->dir);
	assert_int_equal(file_write(outside, "precious\n"), 0);
	run_in(x.there, "echo 1 > d/f && echo 1 > d/g");
	assert_events(
		&x,
		"create:f open:f modify:f close_write:f create:g open:g modify:g close_write:g");
	run_in(x.here, formatted("mount --bind %s d/f", outside));
	run_in(x.there, "echo 2 > d/f && chmod 600 d/f && rm d/f");
	run_in(x.there, formatted("ln -sf %s d/g", outside));
	run_in(x.there, "touch d/end && rm d/end");
	collect_events(&x);
	assert_true(ends_with(&x.w, "delete:end "));
	struct stat st;
	assert_int_equal(stat(outside, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0644);
	assert_true(file_is(outside, "precious\n"));
	run_in(x.c->dir, formatted("umount %s/d/f 2>/dev/null; true", x.here));
	assert_true(file_is(outside, "precious\n"));
	close_watch(&x);
}

/* After a replay, a plain unmount must succeed. It fails if the daemon still has a file open on its
 * own mount. */
static void inotify_option_does_not_keep_the_mount_busy(void **state)
{
	struct world x;
	struct run_result r;

	(void)state;
	start_and_watch_d(&x, "inotify");
	run_in(x.there, "echo 1 > d/f");
	assert_events(&x, "create:f open:f modify:f close_write:f");
	close_watch(&x);
	run_shell(&r, "fusermount3 -u %s", x.here);
	if (r.status != 0)
		cluster_fail("fusermount3: %s", r.err);
	run_result_free(&r);
	assert_int_equal(node_terminate(x.c, 1), 0);
}

/* --- under load --- */

#define LOAD_FILES 100

struct writer_thread {
	pthread_t thread;
	const char *mount;
	char prefix;
};

/* Creates, renames and deletes LOAD_FILES files in d. Returns NULL unless a call fails. */
static void *write_files(void *arg)
{
	struct writer_thread *t = arg;

	for (int i = 0; i < LOAD_FILES; i++)
		if (file_write(path("%s/d/%c%d", t->mount, t->prefix, i), "text\n") ||
		    rename(path("%s/d/%c%d", t->mount, t->prefix, i),
			   path("%s/d/%c%d-moved", t->mount, t->prefix, i)) ||
		    unlink(path("%s/d/%c%d-moved", t->mount, t->prefix, i)))
			return t;
	return NULL;
}

static int count(const char *in, const char *word)
{
	int n = 0;

	for (const char *at = in; (at = strstr(at, word)); at += strlen(word))
		n++;
	return n;
}

/* Local and remote writers run at once. Each file must raise all seven events exactly once. */
static void under_load_no_event_is_missing_or_doubled(void **state)
{
	struct world x;
	void *failed;

	(void)state;
	start_and_watch_d(&x, "inotify");
	struct writer_thread both[2] = {{.mount = x.here, .prefix = 'h'},
					{.mount = x.there, .prefix = 't'}};
	for (int i = 0; i < 2; i++)
		assert_int_equal(pthread_create(&both[i].thread, NULL, write_files, &both[i]), 0);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(pthread_join(both[i].thread, &failed), 0);
		assert_null(failed);
	}
	assert_int_equal(mkdir(path("%s/d/end", x.there), 0755), 0);
	collect_events(&x);
	assert_true(ends_with(&x.w, "create:end/ "));
	static const char *const words[][2] = {{"create", ""},      {"open", ""},
					       {"modify", ""},      {"close_write", ""},
					       {"moved_from", ""},  {"moved_to", "-moved"},
					       {"delete", "-moved"}};
	for (int i = 0; i < 2 * LOAD_FILES; i++) {
		for (size_t k = 0; k < sizeof(words) / sizeof(words[0]); k++) {
			const char *word = formatted("%s:%c%d%s ", words[k][0], i % 2 ? 'h' : 't',
						     i / 2, words[k][1]);
			if (count(x.w.seen, word) != 1)
				cluster_fail("'%s' is there %d times", word, count(x.w.seen, word));
		}
	}
	close_watch(&x);
}

/* --- programs that use inotify --- */

static void inotifywait_reacts_to_an_edit_on_another_node(void **state)
{
	struct cluster *c = cluster_up(2, "inotify");
	const char *log = path("%s/inotifywait", c->dir),
		   *file = path("%s/app.conf", c->nodes[0].mount);
	int status;

	(void)state;
	assert_int_equal(file_write(path("%s/app.conf", c->nodes[1].mount), "one\n"), 0);
	assert_true(file_is(file, "one\n"));
	/* inotifywait exits after one event. Its watch must be in place before the edit begins. */
	const char *const argv[] = {"inotifywait", "-e", "close_write", "-t", "20",
				    "--format",    "%e", file,          NULL};
	int pid = run_spawn(argv, log);
	assert_true(pid > 0);
	char said[512];
	int64_t until = clock_mono_ns() + CLUSTER_WAIT_MS * INT64_C(1000000);
	while ((file_read(log, said, sizeof(said)) <= 0 || !strstr(said, "Watches established")) &&
	       clock_mono_ns() < until)
		poll(NULL, 0, 10);
	assert_int_equal(file_write(path("%s/app.conf", c->nodes[1].mount), "two\n"), 0);
	assert_true(await_child_exit(pid, CLUSTER_WAIT_MS, &status));
	assert_int_equal(status, 0);
	file_read(log, said, sizeof(said));
	assert_non_null(strstr(said, "CLOSE_WRITE"));
}

static int by_size(const void *a, const void *b)
{
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
	return x < y ? -1 : x > y;
}

/* Measures the time from a write on one node to the event on another. It only prints the result:
 * the benchmark checks the limit. */
static void each_remote_write_raises_close_write_and_latency_is_printed(void **state)
{
	struct world x;
	int64_t took[200];
	int n = scaled_count(200);

	(void)state;
	start_and_watch_d(&x, "inotify");
	assert_int_equal(file_write(path("%s/d/f", x.there), "0\n"), 0);
	assert_events(&x, "create:f open:f modify:f close_write:f");
	for (int i = 0; i < n; i++) {
		int64_t began = clock_mono_ns();
		assert_int_equal(file_write(path("%s/d/f", x.there), i % 2 ? "1\n" : "2\n"), 0);
		wait_for(&x.w, "close_write:f ");
		took[i] = clock_mono_ns() - began;
		forget_events(&x);
	}
	qsort(took, (size_t)n, sizeof(took[0]), by_size);
	print_message("note: open, write, close on one node to IN_CLOSE_WRITE on another: median "
		      "%.2f ms, p99 %.2f ms\n",
		      (double)took[n / 2] / 1e6, (double)took[n * 99 / 100] / 1e6);
	close_watch(&x);
}

/* --- exchanged directories --- */

/* Makes the directories "closed" and "open" on the other node. Returns a descriptor of "closed" on
 * this node, and watches "open". Then the other node exchanges the two. */
static int exchange_elsewhere(struct world *x)
{
	start_and_watch_d(x, "inotify");
	run_in(x->there, "mkdir -m 700 closed && touch closed/secret1 && mkdir -m 777 open");
	assert_events(x, "");
	int closed = open(path("%s/closed", x->here), O_PATH | O_CLOEXEC);
	assert_true(closed >= 0);
	watcher_add(&x->w, 1, path("%s/open", x->here));
	assert_int_equal(renameat2(AT_FDCWD, path("%s/closed", x->there), AT_FDCWD,
				   path("%s/open", x->there), RENAME_EXCHANGE),
			 0);
	return closed;
}

/* The watch is on a public directory. After the exchange, the private one has the path "open", and
 * its changes must raise no event. */
static void a_watch_leaks_no_names_after_a_directory_exchange(void **state)
{
	struct world x;

	(void)state;
	close(exchange_elsewhere(&x));
	run_in(x.there, "cd open && touch secret2 && mv secret2 secret3 && rm secret1");
	assert_events(&x, "");
	run_in(x.there, "mv open/secret3 d/shown && mv d/shown open/secret4");
	assert_events(&x, "moved_to:shown moved_from:shown");
	close_watch(&x);
}

/* `closed` is a directory of mode 0700 that was exchanged with one of mode 0777. The kernel checks
 * other users' calls by the attributes that a replay has given it. */
static void event_replay_keeps_the_mode_of_an_exchanged_directory(void **state)
{
	struct world x;
	struct statx st;

	(void)state;
	int closed = exchange_elsewhere(&x);
	run_in(x.there, "mkdir d/sub closed/in && mv d/sub closed/in/ && mkdir d/end");
	collect_events(&x);
	assert_true(ends_with(&x.w, "create:end/ "));
	assert_int_equal(statx(closed, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_MODE, &st), 0);
	close(closed);
	assert_int_equal(st.stx_mode, S_IFDIR | 0700);
	close_watch(&x);
}

/* --- shutdown --- */

static void the_daemon_stops_cleanly_while_it_replays_events(void **state)
{
	struct world x;

	(void)state;
	start_and_watch_d(&x, "inotify");
	struct writer_thread other = {.mount = x.there, .prefix = 't'};
	assert_int_equal(pthread_create(&other.thread, NULL, write_files, &other), 0);
	wait_until_events(&x.w, contains, "close_write:t0 ");
	assert_int_equal(node_terminate(x.c, /*node=*/0), 0);
	assert_int_equal(pthread_join(other.thread, NULL), 0);
	close_watch(&x);
}

#define TEST(name) cmocka_unit_test_teardown(name, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(changes_made_elsewhere_raise_the_same_events_as_local_ones),
		TEST(remote_changes_raise_events_on_a_serial_mount),
		TEST(a_read_only_mount_has_events_and_stays_read_only),
		TEST(a_watched_file_gets_move_self_and_delete_self),
		TEST(a_watch_on_an_old_version_gets_each_later_event_once),
		TEST(a_watch_on_an_old_version_gets_events_on_a_serial_kept_mount),
		TEST(a_late_replay_ends_no_watch_on_a_file_that_survives),
		TEST(a_late_replay_ends_a_watch_only_with_the_last_link),
		TEST(a_watch_outlasts_the_other_links_of_its_file),
		TEST(a_watch_ends_with_the_last_link_of_its_file),
		TEST(a_file_is_watched_without_its_directory),
		TEST(a_watch_follows_a_remote_rename_of_its_parent),
		TEST(changes_by_tallyctl_raise_events),
		TEST(a_watch_ends_with_its_file_after_events_were_compacted),
		TEST(a_watch_ends_after_a_compaction_during_a_restart),
		TEST(a_watch_ends_with_a_file_from_a_compare_and_swap),
		TEST(a_watch_ends_if_a_local_removal_overtakes_a_replay),
		TEST(a_watch_ends_if_all_links_go_in_one_revision),
		TEST(event_replay_touches_nothing_outside_the_mount),
		TEST(inotify_option_does_not_keep_the_mount_busy),
		TEST(under_load_no_event_is_missing_or_doubled),
		TEST(inotifywait_reacts_to_an_edit_on_another_node),
		TEST(each_remote_write_raises_close_write_and_latency_is_printed),
		TEST(a_watch_leaks_no_names_after_a_directory_exchange),
		TEST(event_replay_keeps_the_mode_of_an_exchanged_directory),
		TEST(the_daemon_stops_cleanly_while_it_replays_events),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
