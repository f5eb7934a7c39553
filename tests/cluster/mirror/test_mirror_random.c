/* Changes a member's tree at random, across the border of the paths of two levels of mirrors. Each
 * round also kills or freezes a node. Then trees and old revisions must equal the member's, and
 * neither the disk of a mirror nor the answers to its key may hold anything from outside.
 *
 * MIRROR_ROUNDS=n sets the number of rounds, and SEED=n chooses other changes.
 *
 * - In scripts, $m1 is the mount of node n1, $d1 its data directory, and ctl1 runs tallyctl on it.
 * - assert_script_prints requires success and exactly the given output.
 * - mirrors_cluster starts only members, which mirrors can then follow.
 * - Each mirror becomes the next node, and the upstreams "1" mean that it follows n1.
 * - A mirror's key is made from "LABEL --only PATH", and limits it to that path.
 * - cluster_settle waits until all nodes have applied everything and are idle.
 * - node_pause sends SIGSTOP.
 * - scaled_count reduces a count in slow builds. */
#include "base/error.h"
#include "ext/mirror/follow/upstream.h"
#include "tests/lib/files.h"
#include "tests/lib/mirror_tree.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/script.h"

#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define BLOCK MVCC_BLOCK_BYTES
#define ROUND_CHANGES 40
#define USAGE_ERROR 2 /* An exit status of tallyctl. */

/* The member feeds the site's mirror, which feeds the leaf. These are the indexes of the nodes. */
enum { MEMBER, SITE, LEAF, NODES };

/* The file `counter` holds a growing number, and is never renamed. */
static const char *const paths[NODES][5] = {
	[SITE] = {"a", "b/a/a", "counter"}, [LEAF] = {"a/a", "a/b/b", "b/a/a", "counter"}};
/* Each mirror has a marker word, which the test writes only outside that mirror's paths. */
static const char *const words[NODES] = {[SITE] = "HIDDEN", [LEAF] = "SITEONLY"};

static struct {
	struct cluster *c;
	unsigned seed;
	int counter;
	const char *keys[NODES];
	struct feed_position overheard[NODES]; /* The position up to which answers were searched. */
	uint64_t marked; /* The last revision that has removed a marker word from the tree. */
	unsigned trees, undos, compared, kills, kills_in_jumps;
} t;

static unsigned pick(unsigned count)
{
	return (unsigned)rand_r(&t.seed) / 16 % count;
}

static const char *at(int node, const char *name)
{
	return path("%s/%s", t.c->nodes[node].mount, name);
}

/* --- changes; many of these calls fail, which does no harm --- */

/* The 14 names have up to three components, and each component is `a` or `b`. */
static const char *any_name(void)
{
	const char *name = pick(2) ? "a" : "b";

	for (unsigned more = pick(3); more > 0; more--)
		name = path("%s/%c", name, 'a' + pick(2));
	return name;
}

enum { DIRECTORIES = 1, FILES = 2 };

/* Tries to find an entry of one of the given types. */
static const char *existing_name(unsigned types)
{
	const char *name = any_name();
	struct stat st;

	for (int tries = 0; tries < 20; tries++, name = any_name())
		if (lstat(at(MEMBER, name), &st) == 0 &&
		    (S_ISDIR(st.st_mode) ? types & DIRECTORIES
					 : types & FILES && S_ISREG(st.st_mode)))
			break;
	return name;
}

static size_t any_size(void)
{
	static const unsigned limits[] = {100, 2 * MVCC_INLINE_MAX, 3 * BLOCK, 12 * BLOCK};

	return pick(8) == 0 ? BLOCK * pick(4) : pick(limits[pick(4)]);
}

static const char *any_bytes(size_t size)
{
	static char bytes[12 * BLOCK];

	return memset(bytes, '0' + (int)pick(10), size);
}

static void write_somewhere(const char *file)
{
	const int fd = open(file, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0644);
	const size_t size = any_size(), offset = pick(2) ? any_size() : 0;

	if (fd < 0)
		return;
	assert_int_equal(pwrite(fd, any_bytes(size), size, (off_t)offset), size);
	assert_int_equal(close(fd), 0);
}

static void change_attributes(const char *file)
{
	/* This is an access ACL with an entry for one user, in the kernel's format. */
	const uint32_t acl[] = {2,       0x70001, ~0u,  0x50002, 1000 + pick(9), 0x50004, ~0u,
				0x50010, ~0u,     0x20, ~0u};
	const size_t size = any_size() % 40000;
	const unsigned what = pick(7);

	if (what < 3)
		lsetxattr(file, "user.a", any_bytes(size), size, 0);
	else if (what == 3)
		lremovexattr(file, "user.a");
	else if (what == 4)
		lsetxattr(file, "system.posix_acl_access", acl, sizeof(acl), 0);
	else if (what == 5)
		chmod(file, 0700 | pick(64));
	else
		(void)!lchown(file, pick(3), pick(3));
}

/* Returns the marker word of the mirror nearest to the member that must not see `name`, or NULL. */
static const char *word_for(const char *name)
{
	return !mirror_tree_inside(paths[SITE], name)   ? words[SITE]
	       : !mirror_tree_inside(paths[LEAF], name) ? words[LEAF]
							: NULL;
}

static uint64_t revision_of(int node)
{
	return node_status_number(t.c, node, "revision");
}

/* Puts a marker word into a name, an xattr or a file outside the paths, and removes it again. The
 * same inode may enter the paths later. */
static void mark_briefly(void)
{
	const char *name = existing_name(DIRECTORIES | FILES), *word = word_for(name);
	const char *file = at(MEMBER, name);
	struct stat st;

	if (!word || lstat(file, &st) != 0 || (!S_ISDIR(st.st_mode) && st.st_nlink > 1))
		return;
	const char *sibling = formatted("%s%s", file, word);
	assert_int_equal(file_write(sibling, word), 0);
	assert_int_equal(unlink(sibling), 0);
	if (lsetxattr(file, "user.b", word, strlen(word), 0) == 0)
		assert_int_equal(lremovexattr(file, "user.b"), 0);
	if (S_ISREG(st.st_mode)) {
		assert_int_equal(file_append(file, word), 0);
		assert_int_equal(truncate(file, st.st_size), 0);
	}
	t.marked = revision_of(MEMBER);
}

/* Compacts the member's history up to `back` revisions before the newest. */
static void compact(unsigned back)
{
	const uint64_t newest = revision_of(MEMBER), oldest = newest - MIN(back, newest);

	if (oldest > node_status_number(t.c, MEMBER, "compact_revision"))
		assert_script_succeeds(t.c, formatted("ctl1 compact %d", (int)oldest));
}

/* Publishes a copy of some directory or rolls one back, and may undo that. No revision with a
 * marker word is restored, since that word might then enter the paths. */
static void change_tree(void)
{
	const char *name = existing_name(DIRECTORIES), *file = at(MEMBER, name);
	const uint64_t oldest =
		MAX(t.marked, node_status_number(t.c, MEMBER, "compact_revision")) + 1;
	const uint64_t newest = revision_of(MEMBER);
	struct run_result r;

	if (newest > oldest && pick(2))
		script_run(t.c, &r,
			   formatted("ctl1 rollback %s %d", file,
				     (int)(oldest + pick((unsigned)(newest - oldest)))));
	else
		script_run(
			t.c, &r,
			formatted("rm -rf copy; cp -a %s copy; seq %u >copy/b || :; ctl1 publish "
				  "copy --to %s --no-wait",
				  at(MEMBER, existing_name(DIRECTORIES)), pick(20000), file));
	/* Random paths are often refused, but the command line itself must be valid. */
	if (r.status == USAGE_ERROR)
		cluster_fail("tallyctl said: %s", r.err);
	run_result_free(&r);
	if (revision_of(MEMBER) == newest)
		return;
	t.trees++;
	if (pick(3) == 0) {
		script_run(t.c, &r, formatted("ctl1 undo %d", (int)revision_of(MEMBER)));
		t.undos += r.status == 0;
		run_result_free(&r);
	}
}

/* Makes one change on the member. Many kinds may move a file across the border of the mirrored
 * paths. */
static void change_at_random(void)
{
	const char *old = at(MEMBER, existing_name(DIRECTORIES | FILES)),
		   *any = at(MEMBER, any_name());
	const char *file = at(MEMBER, existing_name(FILES));
	const unsigned what = pick(64);

	if (what < 12) {
		write_somewhere(what < 6 ? any : file);
	} else if (what < 17) {
		(void)!truncate(file, (off_t)any_size());
	} else if (what < 23) {
		change_attributes(old);
	} else if (what < 33) {
		/* The compaction comes just after an inode may have left the paths, or returned. */
		if (rename(old, any) == 0 && what < 25)
			compact(pick(3));
	} else if (what < 38) {
		renameat2(AT_FDCWD, old, AT_FDCWD, at(MEMBER, existing_name(DIRECTORIES | FILES)),
			  RENAME_EXCHANGE);
	} else if (what < 43) {
		(void)!link(file, any);
	} else if (what < 53) {
		mkdir(any, 0755);
	} else if (what < 57) {
		remove(old);
	} else if (what < 58) {
		(void)!symlink("nowhere/target", any);
	} else if (what < 61) {
		mark_briefly();
	} else if (what < 63) {
		change_tree();
	} else {
		compact(pick(40));
	}
}

static void make_changes(int count)
{
	while (count-- > 0)
		change_at_random();
}

/* --- comparing --- */

static int counter_of(int node)
{
	char text[32] = "";

	assert_true(file_read(at(node, "counter"), text, sizeof(text)) > 0);
	return (int)strtol(text, NULL, 10);
}

static bool has_counter(void *node)
{
	return counter_of(*(int *)node) == t.counter;
}

/* Increments the file "counter", which both mirrors have. */
static void count(void)
{
	assert_int_equal(file_write(at(MEMBER, "counter"), formatted("%d VISIBLE", ++t.counter)),
			 0);
}

/* Makes a revision that concerns both mirrors, and waits until `node` has it. */
static void count_and_await(int node)
{
	count();
	if (!wait_until(has_counter, &node, CLUSTER_WAIT_MS))
		cluster_fail("n%d does not follow", node + 1);
}

/* The tree at `top` on this mirror must equal the mirrored part of the member's. */
static void compare(int node, const char *top)
{
	char *member = mirror_tree_describe(at(MEMBER, top), paths[node], ONLY_MIRRORED_ENTRIES);
	char *mirror = mirror_tree_describe(at(node, top), paths[node], ALL_ENTRIES);

	if (strcmp(member, mirror) != 0 || strstr(member, "failed")) {
		printf("the member has:\n%s\nthe mirror has:\n%s", member, mirror);
		cluster_fail("%s differs on n%d", top, node + 1);
	}
	free(member);
	free(mirror);
	t.compared++;
}

/* Compares the current tree, the oldest that both nodes have, and three random ones. */
static void compare_with_history(int node)
{
	const uint64_t newest = revision_of(node);
	const uint64_t own = node_status_number(t.c, node, "compact_revision");
	const uint64_t oldest = MAX(own, node_status_number(t.c, MEMBER, "compact_revision"));

	compare(node, ".");
	compare(node, path("@%d", (int)oldest));
	for (int i = 0; i < 3; i++)
		compare(node, path("@%d", (int)(oldest + pick((unsigned)(newest - oldest + 1)))));
}

/* --- searching for the marker words --- */

/* Sends a request and those that continue it. Returns true if the counter was in an answer. *a gets
 * the last answer, whose spans are invalid. */
static bool search_answers(int node, struct keyring *key, struct feed_request r,
			   struct feed_answer *a)
{
	struct upstream u = {0};
	char cursor_key[MVCC_KEY_MAX];
	bool visible = false;

	assert_int_equal(
		link_open(&u.link, formatted("127.0.0.1:%d", t.c->nodes[node - 1].client_port)), 0);
	do {
		upstream_send(&u, key, &r, CLUSTER_WAIT_MS * INT64_C(1000000));
		assert_int_equal(upstream_receive(&u, -1, INT64_MAX, a), 0);
		/* The link has decrypted the whole message in place. */
		for (int level = SITE; level <= node; level++)
			if (memmem(u.link.in.data, u.link.in.size, words[level],
				   strlen(words[level])))
				cluster_fail("the key of n%d gets %s", node + 1, words[level]);
		visible |= memmem(u.link.in.data, u.link.in.size, "VISIBLE", 7) != NULL;
		if (r.type == FEED_JUMP && r.cursor.rev.main == 0)
			t.overheard[node] = a->position;
		r.cursor = a->cursor;
		if (a->cursor.key.size > 0)
			r.cursor.key.data =
				memcpy(cursor_key, a->cursor.key.data, a->cursor.key.size);
		if (r.type == FEED_FOLLOW)
			r.position = a->position;
	} while (a->status == FEED_OK && a->more);
	link_close(&u.link);
	return visible;
}

/* Asks the mirror's upstream with the mirror's key: for the history, for a jump, and for a jump
 * that goes on at an outside key. */
static void search_traffic(int node)
{
	struct feed_request r = {.type = FEED_FOLLOW,
				 .sender = {.id = 1, .name = "test", .version = "0"},
				 .position = t.overheard[node]};
	struct feed_answer a;
	struct keyring *key;
	struct error why;

	assert_int_equal(keyring_load(t.keys[node], &key, &why), 0);
	if (r.position.revision != 0)
		assert_true(search_answers(node, key, r, &a) || a.status == FEED_COMPACTED);
	r.type = FEED_JUMP;
	r.everything = pick(2);
	assert_true(search_answers(node, key, r, &a));
	r.everything = true;
	r.cursor = (struct feed_cursor){
		.rev.main = revision_of(node - 1), .key = {"aHIDDEN", 7}, .part = pick(2)};
	assert_true(search_answers(node, key, r, &a));
	keyring_free(key);
}

/* The mirror's data must contain the counter's word, which proves that the search works, and no
 * marker word. */
static void search_disk(int node)
{
	assert_script_prints(
		t.c,
		formatted("grep -rqa VISIBLE $d%d; grep -rlas -e %s -e %s $d%d log%d || :",
			  node + 1, words[SITE], words[node], node + 1, node + 1),
		"");
}

/* --- faults --- */

/* The upstream is frozen during the start, so the mirror has nothing but its own disk. Its counter
 * must not be older than `counter_seen`, which it has shown before the kill. */
static void restart_alone(int node, int counter_seen)
{
	node_pause(t.c, node - 1);
	node_start(t.c, node);
	assert_in_range(counter_of(node), counter_seen, t.counter);
	node_resume(t.c, node - 1);
}

static void kill_while_following(int node)
{
	count_and_await(node);
	make_changes((int)pick(5));
	count();
	const int seen = counter_of(node);
	node_kill(t.c, node);
	t.kills++;
	make_changes((int)pick(ROUND_CHANGES / 2));
	restart_alone(node, seen);
}

/* The kill comes while the new store is built, or while it takes the place of the old one. */
static void kill_while_jumping(int node)
{
	const char *data = t.c->nodes[node].data, *step = pick(2) ? "store.new" : "store.old";
	const int seen = counter_of(node), fd = inotify_init1(IN_CLOEXEC);
	char events[4096] = "";

	node_kill(t.c, node);
	make_changes(ROUND_CHANGES / 2);
	count_and_await(node - 1);
	compact(0);
	count_and_await(node - 1);
	count_and_await(node - 1);
	assert_true(inotify_add_watch(fd, data, IN_CREATE | IN_MOVED_TO) >= 0);
	node_spawn(t.c, node);
	while (!memmem(events, sizeof(events), step, strlen(step))) {
		if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, CLUSTER_WAIT_MS) != 1)
			cluster_fail("n%d does not jump", node + 1);
		assert_true(read(fd, events, sizeof(events)) > 0);
	}
	node_kill(t.c, node);
	close(fd);
	t.kills += 2;
	t.kills_in_jumps += access(path("%s/%s", data, step), F_OK) == 0;
	restart_alone(node, seen);
}

static void freeze(int node)
{
	node_pause(t.c, node);
	make_changes(ROUND_CHANGES / 2);
	node_resume(t.c, node);
}

/* Six rounds apply each of the three faults to each of the two mirrors. */
static void inject_fault_and_assert_mirrors_match(int round)
{
	static void (*const faults[])(int node) = {kill_while_following, kill_while_jumping,
						   freeze};

	make_changes(ROUND_CHANGES / 2);
	faults[round % 3](SITE + round % 2);
	make_changes((int)pick(ROUND_CHANGES / 2));
	count_and_await(LEAF);
	cluster_settle(t.c);
	for (int node = SITE; node <= LEAF; node++) {
		compare_with_history(node);
		search_traffic(node);
		search_disk(node);
	}
}

static void start_nodes(void)
{
	t.c = mirrors_cluster(/*members=*/1, /*options=*/"");
	assert_script_prints(
		t.c,
		"cd $m1; mkdir -p a/a a/b b/a b/b HIDDEN; setfattr -n user.b -v HIDDEN .;"
		"yes HIDDEN | head -c 50000 | tee aHIDDEN counterHIDDEN >HIDDEN/f",
		"");
	count();
	t.keys[SITE] = mirror_key_file(t.c, MEMBER, "site --only a --only b/a/a --only counter");
	mirror_up(t.c, t.keys[SITE], /*upstreams=*/"1", DEFAULT_OPTIONS);
	t.keys[LEAF] = mirror_key_file(
		t.c, SITE, "site/leaf --only a/a --only a/b/b --only b/a/a --only counter");
	mirror_up(t.c, t.keys[LEAF], /*upstreams=*/"2", DEFAULT_OPTIONS);
}

/* At the end, each mirror checks its whole store against its upstream, and must never have needed a
 * repair. */
static void mirrors_match_the_member_and_leak_nothing_under_random_faults(void **state)
{
	const char *asked = getenv("MIRROR_ROUNDS"), *seed = getenv("SEED");
	const int rounds_count = asked ? (int)strtol(asked, NULL, 10) : scaled_count(6);

	(void)state;
	t.seed = seed ? (unsigned)strtoul(seed, NULL, 10) : 1;
	start_nodes();
	for (int round = 0; round < rounds_count; round++)
		inject_fault_and_assert_mirrors_match(round);
	/* A mirror checks its copy soon after each start. */
	for (int node = SITE; node <= LEAF; node++) {
		node_terminate(t.c, node);
		node_start(t.c, node);
	}
	for (int node = SITE; node <= LEAF; node++)
		mirror_await_status(t.c, node, "checks", "1");
	assert_script_prints(
		t.c, "grep -e 'copy differs' -e 'all files again' -e invalid log2 log3 || :", "");
	note("%d revisions, %u publishes and rollbacks, %u undos, %u kills, %u of them within a "
	     "jump, "
	     "%u trees compared",
	     (int)revision_of(MEMBER), t.trees, t.undos, t.kills, t.kills_in_jumps, t.compared);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test_teardown(
		mirrors_match_the_member_and_leak_nothing_under_random_faults, cluster_teardown)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
