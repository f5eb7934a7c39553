/* Tests that a user gains no access by exchanging a directory of their own, "b", with root's "a".
 *
 * The store exchanges two directories a moment before the mount exchanges their inodes' paths. The
 * user's other threads make calls in that moment.
 *
 * Each test is a "rule" of posix.h. It starts as root in a new working directory on a single node,
 * first on a linearizable mount and then on a serial one. The expect_ macros record a failure and
 * go on. A descriptor stays with its directory, whichever name that has. */
#include "tests/lib/files.h"
#include "tests/lib/posix.h"

#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#define BOB 61002
#define ACCESS "system.posix_acl_access"
#define INTRUDERS 4

static const struct posix_acl for_bob = POSIX_ACL_FOR(BOB);

static atomic_bool exchanging;

static void become_bob(void)
{
	expect_ok(chmod(".", 0777));
	posix_as(BOB, BOB, BOB);
}

/* Fetches the ACL of a directory until there is one. Before each attempt, a forced statx(2) makes
 * the kernel forget the last answer. */
static void *fetch_acl(void *arg)
{
	int fd = *(int *)arg;

	do
		statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_MODE, &(struct statx){0});
	while (fgetxattr(fd, ACCESS, NULL, 0) < 0 && exchanging);
	return NULL;
}

/* Bob has a descriptor of root's "a", and an ACL on his "b". If the kernel ever got that ACL for
 * root's directory, he could open the key. */
static void racing_exchange_does_not_apply_the_other_directorys_acl(void)
{
	int opened = -1;

	expect_ok(mkdir("a", 0750));
	expect_equal(file_write("a/key", "secret"), 0);
	int fd = (int)expect_ok(open("a", O_RDONLY));
	become_bob();
	expect_ok(mkdir("b", 0770));
	expect_ok(setxattr("b", ACCESS, &for_bob, sizeof(for_bob), 0));
	expect_errno(EACCES, openat(fd, "key", O_RDONLY));
	for (int i = 0; i < scaled_count(300) && opened < 0; i++) {
		pthread_t thread;
		exchanging = true;
		expect_equal(pthread_create(&thread, NULL, fetch_acl, &fd), 0);
		expect_ok(renameat2(AT_FDCWD, "a", AT_FDCWD, "b", RENAME_EXCHANGE));
		exchanging = false;
		pthread_join(thread, NULL);
		opened = openat(fd, "key", O_RDONLY);
	}
	expect_equal(opened, -1);
	expect_ok(close(fd));
}

struct intruder {
	int dir;    /* the directory in which the intruder looks */
	int gained; /* a descriptor that the intruder must not have, or -1 */
};

/* Exchanges "a" and "b" until a thread that runs `attack` in `dir` gains a descriptor. Returns
 * that descriptor, or -1. */
static int exchange_under_attack(int dir, void *(*attack)(void *))
{
	struct intruder intruders[INTRUDERS];
	pthread_t threads[INTRUDERS];
	int gained = -1, exchanges = 0;

	exchanging = true;
	for (int i = 0; i < INTRUDERS; i++) {
		intruders[i] = (struct intruder){.dir = dir, .gained = -1};
		expect_equal(pthread_create(&threads[i], NULL, attack, &intruders[i]), 0);
	}
	for (int i = 0; i < scaled_count(1500) && exchanging; i++)
		exchanges += renameat2(AT_FDCWD, "a", AT_FDCWD, "b", RENAME_EXCHANGE) == 0;
	exchanging = false;
	for (int i = 0; i < INTRUDERS; i++) {
		pthread_join(threads[i], NULL);
		gained = intruders[i].gained >= 0 ? intruders[i].gained : gained;
	}
	expect_true(exchanges > 0);
	return gained;
}

static void *look_for_subdirectory(void *arg)
{
	struct intruder *in = arg;

	while (exchanging && (in->gained = openat(in->dir, "sub", O_PATH)) < 0)
		continue;
	exchanging = false;
	return NULL;
}

/* The kernel has cached the name "sub", so only its own check keeps Bob out. */
static void racing_exchange_does_not_apply_the_other_directorys_mode(void)
{
	expect_ok(mkdir("a", 0700));
	expect_ok(mkdir("a/sub", 0755));
	become_bob();
	expect_ok(mkdir("b", 0700));
	int fd = (int)expect_ok(open("a", O_PATH));
	expect_equal(exchange_under_attack(fd, look_for_subdirectory), -1);
	expect_ok(close(fd));
}

static void *look_for_key(void *arg)
{
	struct intruder *in = arg;

	while (exchanging && (in->gained = openat(in->dir, "key", O_RDONLY)) < 0)
		continue;
	exchanging = false;
	return NULL;
}

/* A LOOKUP on a serial mount passes no barrier, so an exchange can overlap it. Bob keeps opening
 * "key" in his own empty directory, and must never get root's. */
static void lookup_racing_an_exchange_finds_no_file_of_the_other_directory(void)
{
	expect_ok(mkdir("a", 0700));
	expect_equal(file_write("a/key", "secret"), 0);
	expect_ok(chmod("a/key", 0644));
	become_bob();
	expect_ok(mkdir("b", 0700));
	int fd = (int)expect_ok(open("b", O_RDONLY));
	expect_equal(exchange_under_attack(fd, look_for_key), -1);
	expect_ok(close(fd));
}

static void *look_for_watch(void *arg)
{
	struct intruder *in = arg;

	while (exchanging && (in->gained = openat(in->dir, "key@watch", O_PATH)) < 0)
		continue;
	exchanging = false;
	return NULL;
}

/* NAME@watch shows the owner, the group and the read permissions of NAME. */
static void lookup_racing_an_exchange_finds_no_watch_of_the_other_directory(void)
{
	expect_ok(mkdir("a", 0700));
	expect_equal(file_write("a/key", "secret"), 0);
	become_bob();
	expect_ok(mkdir("b", 0700));
	int fd = (int)expect_ok(open("b", O_RDONLY));
	expect_equal(exchange_under_attack(fd, look_for_watch), -1);
	expect_ok(close(fd));
}

static void a_held_watch_shows_no_attributes_of_the_file_that_takes_its_path(void)
{
	struct stat st = {0};

	expect_ok(mkdir("a", 0700));
	expect_equal(file_write("a/key", "secret"), 0);
	become_bob();
	expect_ok(mkdir("b", 0700));
	expect_equal(file_write("b/key", "bait"), 0);
	int fd = (int)expect_ok(open("b/key@watch", O_PATH));
	expect_ok(renameat2(AT_FDCWD, "a", AT_FDCWD, "b", RENAME_EXCHANGE));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_uid, BOB);
	expect_ok(close(fd));
}

/* Lists the directory until a listing has other names than "key". */
static void *list_own_key(void *arg)
{
	struct intruder *in = arg;

	while (exchanging) {
		DIR *listing = fdopendir(openat(in->dir, ".", O_RDONLY));
		int keys = 0, names = 0;
		if (!listing)
			continue;
		for (struct dirent *e; (e = readdir(listing)); names++)
			keys += strcmp(e->d_name, "key") == 0;
		closedir(listing);
		if (keys != 1 || names != 3) {
			in->gained = in->dir;
			exchanging = false;
		}
	}
	return NULL;
}

/* Bob's new file is not in the store while it is open. If a listing left it out, Bob would learn
 * that root's directory has that name. */
static void readdir_racing_an_exchange_reveals_nothing_of_the_other_directory(void)
{
	expect_ok(mkdir("a", 0700));
	expect_equal(file_write("a/key", "secret"), 0);
	expect_equal(file_write("a/other", "secret"), 0);
	become_bob();
	expect_ok(mkdir("b", 0700));
	int fd = (int)expect_ok(open("b", O_RDONLY));
	int key = (int)expect_ok(open("b/key", O_WRONLY | O_CREAT, 0600));
	expect_equal(exchange_under_attack(fd, list_own_key), -1);
	expect_ok(close(key));
	expect_ok(close(fd));
}

/* The C library would change the user of all threads. */
static void become_bob_in_thread(void)
{
	if (syscall(SYS_setresuid, -1, BOB, -1) != 0)
		abort();
}

/* Adds the number of successful exchanges to the int at `count`. */
static void *exchange_as_bob(void *count)
{
	become_bob_in_thread();
	do
		*(int *)count += renameat2(AT_FDCWD, "a", AT_FDCWD, "b", RENAME_EXCHANGE) == 0;
	while (exchanging);
	return NULL;
}

static void *open_as_bob(void *name)
{
	become_bob_in_thread();
	while (exchanging)
		close(open(name, O_RDONLY));
	return NULL;
}

/* Root closes new files in its directory `roots`, while Bob exchanges "a" and "b" and opens both
 * `roots` and `bobs`. */
static void assert_roots_saves_survive_exchanges(char *roots, char *bobs)
{
	int fds[8], lost = 0, exchanges = 0;
	pthread_t threads[1 + INTRUDERS];

	expect_ok(chmod(".", 0777));
	expect_ok(mkdir("a", 0755));
	expect_ok(mkdir("a/sub", 0755));
	expect_ok(mkdir("b", 0755));
	expect_ok(mkdir("b/sub", 0755));
	expect_ok(chown("b", BOB, BOB));
	int dir = (int)expect_ok(open(roots, O_RDONLY));
	for (int i = 0; i < scaled_count(30) && !lost; i++) {
		for (int j = 0; j < 8; j++) {
			fds[j] = openat(dir, formatted("%d.%d", i, j), O_WRONLY | O_CREAT, 0600);
			expect_ok(write(fds[j], "data", 4));
		}
		exchanging = true;
		expect_equal(pthread_create(&threads[INTRUDERS], NULL, exchange_as_bob, &exchanges),
			     0);
		for (int j = 0; j < INTRUDERS; j++)
			expect_equal(pthread_create(&threads[j], NULL, open_as_bob,
						    j % 2 ? roots : bobs),
				     0);
		for (int j = 0; j < 8; j++)
			lost += expect_ok(close(fds[j])) < 0;
		exchanging = false;
		for (int j = 0; j <= INTRUDERS; j++)
			pthread_join(threads[j], NULL);
		for (int j = 0; j < 8; j++)
			lost += expect_ok(faccessat(dir, formatted("%d.%d", i, j), F_OK, 0)) < 0;
	}
	expect_true(exchanges > 0);
	expect_ok(close(dir));
}

/* Each close must succeed, and put the file into root's directory, whichever name that has by
 * then. */
static void root_loses_no_new_file_in_a_directory_that_is_exchanged(void)
{
	assert_roots_saves_survive_exchanges((char[]){"a"}, (char[]){"b"});
}

static void root_loses_no_new_file_below_a_directory_that_is_exchanged(void)
{
	assert_roots_saves_survive_exchanges((char[]){"a/sub"}, (char[]){"b/sub"});
}

struct creator {
	int dir;          /* a descriptor of root's directory */
	ino_t other;      /* the file "key" of Bob's directory */
	atomic_int left;  /* the number of creates that remain */
	atomic_int wrong; /* the number of creates that opened `other` */
};

static void *create_key(void *arg)
{
	struct creator *c = arg;
	struct stat st;

	while (c->left-- > 0 && !c->wrong) {
		int fd = openat(c->dir, "key", O_WRONLY | O_CREAT, 0600);
		c->wrong += fd >= 0 && fstat(fd, &st) == 0 && st.st_ino == c->other;
		unlinkat(c->dir, "key", 0);
		close(fd);
	}
	return NULL;
}

/* Bob's directory holds a file of root that Bob can read. Root's secret must not go there. */
static void create_racing_an_exchange_opens_no_file_of_the_other_directory(void)
{
	pthread_t exchanger, opener, helper;
	char name[] = "a";
	int exchanges = 0;

	expect_ok(chmod(".", 0777));
	expect_ok(mkdir("a", 0755));
	expect_ok(mkdir("b", 0755));
	expect_equal(file_write("b/key", "public"), 0);
	expect_ok(chown("b", BOB, BOB));
	struct creator c = {.dir = (int)expect_ok(open("a", O_RDONLY)),
			    .other = posix_stat("b/key").st_ino,
			    .left = scaled_count(5000)};
	exchanging = true;
	expect_equal(pthread_create(&exchanger, NULL, exchange_as_bob, &exchanges), 0);
	expect_equal(pthread_create(&opener, NULL, open_as_bob, name), 0);
	expect_equal(pthread_create(&helper, NULL, create_key, &c), 0);
	create_key(&c);
	pthread_join(helper, NULL);
	exchanging = false;
	pthread_join(exchanger, NULL);
	pthread_join(opener, NULL);
	expect_equal(c.wrong, 0);
	expect_true(exchanges > 0);
	expect_ok(close(c.dir));
}

/* Root looks up each file of its directory once, because a serial mount then caches the name. Bob's
 * directory has every second name too. */
static void root_finds_its_own_files_in_a_directory_that_is_exchanged(void)
{
	int files = scaled_count(400), missed = 0, wrong = 0, exchanges = 0;
	pthread_t exchanger, opener;
	char name[] = "a";
	struct stat st;

	expect_ok(chmod(".", 0777));
	expect_ok(mkdir("a", 0755));
	expect_ok(mkdir("b", 0755));
	expect_ok(chown("b", BOB, BOB));
	for (int i = 0; i < files; i++) {
		expect_ok(close(open(path("a/%d", i), O_WRONLY | O_CREAT, 0644)));
		if (i % 2)
			expect_ok(symlink("nowhere", path("b/%d", i)));
	}
	int dir = (int)expect_ok(open("a", O_RDONLY));
	exchanging = true;
	expect_equal(pthread_create(&exchanger, NULL, exchange_as_bob, &exchanges), 0);
	expect_equal(pthread_create(&opener, NULL, open_as_bob, name), 0);
	for (int i = 0; i < files; i++) {
		int result = fstatat(dir, formatted("%d", i), &st, AT_SYMLINK_NOFOLLOW);
		missed += result < 0;
		wrong += result == 0 && !S_ISREG(st.st_mode);
		/* These requests spread the lookups over many exchanges. */
		for (int j = 0; j < 10; j++)
			fstatfs(dir, &(struct statfs){0});
	}
	exchanging = false;
	pthread_join(exchanger, NULL);
	pthread_join(opener, NULL);
	expect_equal(missed, 0);
	expect_equal(wrong, 0);
	expect_true(exchanges > 0);
	expect_ok(close(dir));
}

int main(void)
{
	static const struct posix_rule rules[] = {
		POSIX_RULE(racing_exchange_does_not_apply_the_other_directorys_acl),
		POSIX_RULE(racing_exchange_does_not_apply_the_other_directorys_mode),
		POSIX_RULE(lookup_racing_an_exchange_finds_no_file_of_the_other_directory),
		POSIX_RULE(lookup_racing_an_exchange_finds_no_watch_of_the_other_directory),
		POSIX_RULE(a_held_watch_shows_no_attributes_of_the_file_that_takes_its_path),
		POSIX_RULE(readdir_racing_an_exchange_reveals_nothing_of_the_other_directory),
		POSIX_RULE(create_racing_an_exchange_opens_no_file_of_the_other_directory),
		POSIX_RULE(root_finds_its_own_files_in_a_directory_that_is_exchanged),
		POSIX_RULE(root_loses_no_new_file_in_a_directory_that_is_exchanged),
		POSIX_RULE(root_loses_no_new_file_below_a_directory_that_is_exchanged),
	};
	size_t count = sizeof(rules) / sizeof(rules[0]);

	return posix_run(rules, count);
}
