/* Tests that reading an old revision also needs today's permissions. A user who has since lost
 * access, in whatever way, cannot reach the old content. Also tests the option history=.
 *
 * NAME@REV and @REV/PATH name a file at a revision, NAME@ lists its versions, and @watch streams
 * changes. Root makes all changes on the first node. MAY and MAY_NOT then try an access as a user
 * on every node: see assert_access(). allow_other lets users into the mount. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/mirrors.h"
#include "tests/lib/run.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <sys/mount.h>
#include <unistd.h>

#define ALICE 1001
#define BOB 1002
#define TEAM 2000 /* a group that Bob is in */
#define WWW_DATA 33

/* The access to try: read the file, list the directory, lstat(2), readlink(2), getxattr(2), or open
 * a watch. */
enum way { READ, LIST, LOOK, FOLLOW, VALUE, WATCH };

/* Switches the file system user. Only root can reach a mount by its path, so callers first make the
 * mount their working directory. */
static void become(uid_t uid)
{
	const gid_t team = TEAM;

	if (uid == 0)
		setfsuid(0);
	assert_int_equal(setgroups(uid == BOB, &team), 0);
	setfsgid(uid);
	if (uid != 0)
		setfsuid(uid);
}

static int list(const char *name)
{
	DIR *d = opendir(name);
	int error = d ? 0 : errno;

	if (d)
		closedir(d);
	return error;
}

static int watch(const char *name)
{
	int fd = open(name, O_RDONLY | O_CLOEXEC), error = fd < 0 ? errno : 0;

	if (fd >= 0)
		close(fd);
	return error;
}

/* Returns 0 or a positive errno. */
static int try_access(enum way way, const char *name)
{
	char text[64];
	struct stat st;
	ssize_t size;

	switch (way) {
	case READ:
		size = file_read(name, text, sizeof(text));
		return size < 0 ? (int)-size : 0;
	case LIST:
		return list(name);
	case WATCH:
		return watch(name);
	case LOOK:
		return lstat(name, &st) < 0 ? errno : 0;
	case FOLLOW:
		return readlink(name, text, sizeof(text)) < 0 ? errno : 0;
	case VALUE:
		return getxattr(name, "user.tallyfs.version", text, sizeof(text)) < 0 ? errno : 0;
	}
	return EINVAL;
}

/* Accesses a path as `uid` on each node. The result must be `error`. `format` and the arguments
 * after it give the path within the mount, and `line` is for the failure message. */
static void assert_access(struct cluster *c, int line, int error, uid_t uid, enum way way,
			  const char *format, ...)
{
	char name[64];
	va_list args;

	va_start(args, format);
	vsnprintf(name, sizeof(name), format, args);
	va_end(args);
	cluster_settle(c);
	for (int i = 0; i < c->count; i++) {
		assert_int_equal(chdir(c->nodes[i].mount), 0);
		become(uid);
		int got = try_access(way, name);
		become(0);
		assert_int_equal(chdir("/"), 0);
		if (got != error)
			cluster_fail("line %d: %s, user %d on n%d: %s, not %s", line, name,
				     (int)uid, i + 1, strerror(got), strerror(error));
	}
}

#define MAY(...) assert_access(c, __LINE__, 0, __VA_ARGS__)
#define MAY_NOT(...) assert_access(c, __LINE__, EACCES, __VA_ARGS__)

/* Runs a script as root on the first node. Returns the revision after the script. */
static int run_as_root(struct cluster *c, const char *script)
{
	struct run_result r;

	run_shell(&r, "umask 022; cd '%s' && { %s; }", c->nodes[0].mount, script);
	if (r.status != 0)
		cluster_fail("%s: %s", script, r.err);
	run_result_free(&r);
	return (int)node_status_number(c, 0, "revision");
}

/* Each form of path to an old version follows today's mode, ACL and group of k. After a deletion,
 * its last permissions count. */
static void assert_history_follows_file_mode(struct cluster *c)
{
	static const char *const names[] = {"k@%d", "@%d/k", "k@/%d", "k@-1"};
	int then = run_as_root(c, "echo KEY >k; echo KEY2 >>k");

	for (size_t i = 0; i < 4; i++)
		MAY(BOB, READ, names[i], then);
	run_as_root(c, "chmod 600 k");
	for (size_t i = 0; i < 4; i++) {
		MAY_NOT(BOB, READ, names[i], then);
		MAY_NOT(BOB, VALUE, names[i], then);
		MAY(BOB, LOOK, names[i], then);
		MAY(0, READ, names[i], then);
	}
	MAY_NOT(BOB, LIST, "k@");
	run_as_root(c, "setfacl -m u:1002:r k");
	MAY(BOB, READ, "k@%d", then);
	MAY(BOB, WATCH, "k@watch");
	MAY_NOT(ALICE, WATCH, "k@watch");
	run_as_root(c, "setfacl -b k; chgrp 2000 k; chmod 640 k");
	MAY(BOB, READ, "k@%d", then);
	MAY_NOT(ALICE, READ, "k@%d", then);
	run_as_root(c, "rm k");
	for (size_t i = 0; i < 4; i++)
		MAY_NOT(BOB, READ, names[i], then);
	/* A new file of the same name does not open the old file to users whom its last permissions
	 * shut out. */
	run_as_root(c, "echo PUBLIC >k");
	MAY(BOB, READ, "k@%d", then);
	MAY_NOT(ALICE, READ, "k@%d", then);
}

static void assert_history_follows_directory_mode(struct cluster *c)
{
	int then = run_as_root(c, "mkdir -p closed/in; echo s >closed/s; echo s >closed/in/s");

	MAY(BOB, READ, "@%d/closed/s", then);
	MAY(BOB, READ, "closed/@%d/in/s", then);
	MAY(BOB, LIST, "@%d/closed", then);
	int closed = run_as_root(c, "chmod 700 closed");
	MAY_NOT(BOB, READ, "@%d/closed/s", then);
	MAY_NOT(BOB, READ, "closed/@%d/in/s", then);
	MAY_NOT(BOB, LIST, "@%d/closed", then);
	MAY_NOT(BOB, LOOK, "@%d/closed/s", then);
	MAY_NOT(BOB, LOOK, "@%d/closed/nothing", then);
	/* The directory is open again, but the revisions from its closed period stay closed. */
	run_as_root(c, "chmod 755 closed");
	MAY(BOB, READ, "@%d/closed/s", then);
	MAY_NOT(BOB, READ, "closed/s@%d", closed);
	run_as_root(c, "chmod 700 closed; rm -r closed");
	MAY_NOT(BOB, LOOK, "@%d/closed/s", then);
	MAY_NOT(BOB, LIST, "@%d/closed", then);
}

static void assert_only_owner_reads_deleted_files(struct cluster *c)
{
	int then = run_as_root(
		c, "mkdir -m 777 d; echo a >d/f; ln -s /a/secret d/l; chown -h 1001:1001 d/f d/l");

	MAY(BOB, READ, "@%d/d/f", then);
	MAY(BOB, FOLLOW, "@%d/d/l", then);
	run_as_root(c, "rm d/f d/l");
	MAY(ALICE, READ, "@%d/d/f", then);
	MAY(ALICE, FOLLOW, "@%d/d/l", then);
	MAY_NOT(BOB, READ, "@%d/d/f", then);
	MAY_NOT(BOB, FOLLOW, "@%d/d/l", then);
	/* Bob owns a new file of that name, which gives him no access to the old file. */
	run_as_root(c, "echo b >d/f; chown 1002 d/f");
	MAY_NOT(BOB, READ, "@%d/d/f", then);
	MAY(ALICE, READ, "@%d/d/f", then);
	run_as_root(c, "rm -r d");
	MAY(ALICE, READ, "@%d/d/f", then);
	MAY_NOT(BOB, READ, "@%d/d/f", then);
	MAY_NOT(BOB, LIST, "@%d/d", then);
}

static void assert_history_follows_moved_files(struct cluster *c)
{
	run_as_root(c, "echo 1 >app; mkdir -m 700 private");
	/* Save by rename, as editors do. */
	int then = run_as_root(c, "echo 2 >new; mv new app");
	MAY(BOB, READ, "app@-1");
	MAY(BOB, READ, "app@%d", then);
	/* The old file moves to a directory that Bob cannot enter. */
	run_as_root(c, "mv app private/app; echo 3 >app");
	MAY_NOT(BOB, READ, "app@%d", then);
	run_as_root(c, "chmod 755 private");
	MAY(BOB, READ, "app@%d", then);
	run_as_root(c, "chmod 600 private/app");
	MAY_NOT(BOB, READ, "app@%d", then);
	/* A whole directory moves. */
	then = run_as_root(c, "mkdir one; echo x >one/f");
	run_as_root(c, "mv one two; chmod 700 two; mkdir one; echo y >one/f");
	MAY_NOT(BOB, READ, "@%d/one/f", then);
}

static void reading_old_revisions_requires_current_permissions(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "allow_other");
	assert_history_follows_file_mode(c);
	assert_history_follows_directory_mode(c);
	assert_only_owner_reads_deleted_files(c);
	assert_history_follows_moved_files(c);
}

/* Reads a watch up to the line for the key "end". Without their revisions, the lines must equal
 * `expected`. */
static void assert_watch_lines(int fd, const char *expected)
{
	char text[1024];
	size_t size = 0;

	do {
		struct pollfd p = {.fd = fd, .events = POLLIN};
		assert_int_equal(poll(&p, 1, CLUSTER_WAIT_MS), 1);
		ssize_t n = read(fd, text + size, sizeof(text) - 1 - size);
		assert_true(n > 0);
		size += (size_t)n;
		text[size] = '\0';
	} while (!strstr(text, "\tend\n"));
	char names[1024] = "";
	for (char *line = text, *end; (end = strchr(line, '\n')) != NULL; line = end + 1)
		snprintf(names + strlen(names), sizeof(names) - strlen(names), "%.*s\n",
			 (int)(end - strchr(line, '\t') - 1), strchr(line, '\t') + 1);
	assert_string_equal(names, expected);
}

/* Bob watches the whole mount, and must see nothing of "closed". So a move out of that directory
 * looks like a put, and a move into it like a delete. */
static void a_watch_hides_names_that_its_reader_may_not_list(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "allow_other");
	const char *const changes = "echo 1 >closed/s; echo 1 >open/o; mv closed/s open/s; mv "
				    "open/s closed/t; rm open/o; echo >end";
	int then = run_as_root(c, "mkdir open; mkdir -m 700 closed");

	assert_int_equal(chdir(c->nodes[0].mount), 0);
	become(BOB);
	int fd = open("@watch", O_RDONLY | O_CLOEXEC);
	become(0);
	assert_true(fd >= 0);
	run_as_root(c, changes);
	assert_watch_lines(fd,
			   "put\topen/o\nput\topen/s\ndelete\topen/s\ndelete\topen/o\nput\tend\n");
	close(fd);
	/* Past events are filtered by the same rule. */
	run_as_root(c, "chmod 700 open; chmod 755 closed");
	become(BOB);
	fd = open(path("@%d/@watch", then), O_RDONLY | O_CLOEXEC);
	become(0);
	assert_true(fd >= 0);
	assert_watch_lines(fd, "put\tend\nput\topen\nput\tclosed\n");
	close(fd);
	/* Events of a renamed file are hidden from users who cannot reach its new location. */
	then = run_as_root(c, "mkdir -p -m 700 private");
	run_as_root(c,
		    "mkdir moved; echo >moved/m; mv moved private/moved; mkdir moved; echo >end");
	become(BOB);
	fd = open(path("@%d/@watch", then), O_RDONLY | O_CLOEXEC);
	become(0);
	assert_true(fd >= 0);
	assert_watch_lines(fd, "put\tmoved\ndelete\tmoved\nput\tmoved\nput\tend\n");
	close(fd);
	assert_int_equal(chdir("/"), 0);
}

/* Returns a descriptor that Bob has opened. The working directory is in the mount afterwards. */
static int open_as_bob(struct cluster *c, int node, const char *name, int flags)
{
	assert_int_equal(chdir(c->nodes[node].mount), 0);
	become(BOB);
	int fd = open(name, flags | O_CLOEXEC);
	become(0);
	assert_true(fd >= 0);
	return fd;
}

/* Returns errno, or 0. */
static int bob_opens_at(int dir, const char *name)
{
	become(BOB);
	int fd = openat(dir, name, O_RDONLY | O_CLOEXEC), error = fd < 0 ? errno : 0;
	become(0);
	if (fd >= 0)
		close(fd);
	return error;
}

/* Bob opens both before root closes the directory. Afterwards the watch has no more events, and the
 * listing fails. */
static void open_watch_and_version_list_honour_a_later_chmod(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "allow_other");
	char names[256];
	run_as_root(c, "mkdir d; echo 1 >d/f");
	int versions = open_as_bob(c, /*node=*/0, "d/f@", O_RDONLY),
	    file = open_as_bob(c, /*node=*/0, "d/f@watch", O_RDONLY | O_NONBLOCK);
	run_as_root(c, "echo 2 >d/f");
	assert_true(read(file, names, sizeof(names)) > 0);
	run_as_root(c, "chmod 700 d; echo 3 >d/f");
	assert_int_equal(read(file, names, sizeof(names)), -1);
	assert_int_equal(errno, EAGAIN);
	become(BOB);
	int error = getdents64(versions, names, sizeof(names)) < 0 ? errno : 0;
	become(0);
	assert_int_equal(error, EACCES);
	close(versions);
	close(file);
	assert_int_equal(chdir("/"), 0);
}

/* A node without a majority can't know whether the permissions have changed. */
static void a_users_openat_in_an_old_revision_needs_a_quorum(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "allow_other,timeout=1s");
	int then = run_as_root(c, "mkdir d; echo 1 >d/f");
	int dir = open_as_bob(c, /*node=*/0, path("@%d/d", then), O_PATH);
	assert_int_equal(chdir("/"), 0);
	assert_int_equal(bob_opens_at(dir, "f"), 0);
	node_pause(c, 1);
	int error = bob_opens_at(dir, "f");
	int without_lookup = bob_opens_at(dir, ".");
	node_resume(c, 1);
	close(dir);
	assert_int_equal(error, ETIMEDOUT);
	assert_int_equal(without_lookup, ETIMEDOUT);
}

static unsigned long barriers_of(struct cluster *c, int node)
{
	static const char name[] = "\ntallyfs_raft_read_index_requests_total ";
	static char metrics[1 << 17];

	assert_true(file_read(path("%s/@metrics", c->nodes[node].mount), metrics,
			      sizeof(metrics) - 1) > 0);
	assert_non_null(strstr(metrics, name));
	return strtoul(strstr(metrics, name) + strlen(name), NULL, 10);
}

/* A barrier for each name and for the open would make 600. */
static void a_users_open_in_an_old_revision_takes_one_barrier(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(3, "allow_other");
	int then = run_as_root(c, "mkdir -p d/a/b/c; echo 1 >d/a/b/c/f");
	const int node = cluster_leader(c) == 1 ? 2 : 1;
	int top = open_as_bob(c, node, ".", O_PATH);
	assert_int_equal(chdir("/"), 0);
	const unsigned long before = barriers_of(c, node);
	for (int i = 0; i < 100; i++)
		assert_int_equal(bob_opens_at(top, path("d@%d/a/b/c/f", then)), 0);
	assert_in_range(barriers_of(c, node) - before, 100, 199);
	for (int i = 0; i < 40; i++) {
		const char *dir = path("%s/%.*s", c->nodes[0].mount, 1 + i / 2 % 4 * 2, "d/a/b/c");
		assert_int_equal(chmod(dir, i % 2 ? 0755 : 0700), 0);
		assert_int_equal(bob_opens_at(top, path("d@%d/a/b/c/f", then)), i % 2 ? 0 : EACCES);
	}
	close(top);
}

/* The LOOKUP of an old directory relies on another call's barrier for at most a second. */
static void a_users_stat_of_an_old_directory_soon_needs_a_quorum(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(2, "allow_other,timeout=1s");
	int then = run_as_root(c, "mkdir -p d/e; echo 1 >d/f");
	int dir = open_as_bob(c, /*node=*/0, path("@%d/d", then), O_PATH);
	struct stat st;
	assert_int_equal(chdir("/"), 0);
	node_pause(c, 1);
	int file_error = bob_opens_at(dir, "f"); /* This waits for that second. */
	become(BOB);
	int error = fstatat(dir, "e", &st, 0) < 0 ? errno : 0;
	become(0);
	node_resume(c, 1);
	close(dir);
	assert_int_equal(file_error, ETIMEDOUT);
	assert_int_equal(error, ETIMEDOUT);
}

/* Bob may not see 60 events at a depth of 100 directories. The permission checks take many passes,
 * and no line may be lost between them. */
static void a_watch_continues_after_many_hidden_events(void **state)
{
	(void)state;
	struct cluster *c = cluster_up(1, "allow_other");
	int then = run_as_root(c, "mkdir -p $(printf 'a/%.0s' $(seq 100))");
	run_as_root(c,
		    "(cd $(printf 'a/%.0s' $(seq 100)); chmod 700 .; mkdir $(seq 60)); echo >end");
	int fd = open_as_bob(c, /*node=*/0, path("@%d/@watch", then + 1), O_RDONLY);
	assert_watch_lines(fd, "put\tend\n");
	close(fd);
	assert_int_equal(chdir("/"), 0);
}

/* An overlay reads its layers with the credentials of its mounter, as an NFS server does with those
 * of a client. /proc shows the groups of the calling thread instead. Alice mounts the overlay, and
 * is not in TEAM. So a caller in TEAM must not get the team's file through it. */
static void access_through_overlayfs_ignores_the_callers_groups(void **state)
{
	(void)state;
	const gid_t team = TEAM;
	struct cluster *c = cluster_up(1, "allow_other");
	int then = run_as_root(c, "mkdir d e; echo 1 >d/open; echo 1 >d/team");
	run_as_root(c, "chgrp 2000 d/team; chmod 640 d/team");
	const char *overlay = path("%s/overlay", c->dir);
	assert_int_equal(mkdir(overlay, 0755), 0);
	assert_int_equal(chmod(c->dir, 0755), 0);
	assert_int_equal(chdir(c->nodes[0].mount), 0);
	become(ALICE);
	int error = mount("overlay", overlay, "overlay", MS_RDONLY, "lowerdir=d:e") ? errno : 0;
	become(0);
	assert_int_equal(chdir("/"), 0);
	if (error == ENODEV)
		skip();
	assert_int_equal(error, 0);
	assert_int_equal(setgroups(1, &team), 0);
	int open_error = try_access(READ, path("%s/open@%d", overlay, then)),
	    team_error = try_access(READ, path("%s/team@%d", overlay, then));
	become(0);
	assert_int_equal(umount(overlay), 0);
	assert_int_equal(open_error, 0);
	assert_int_equal(team_error, EACCES);
}

/* --- the option history= --- */

/* Tries each form of path as `uid`, just after root has tried it and so filled the kernel's caches.
 * `then` is a revision that has www/page. Each must give `error`, which is 0 for success. */
static void assert_history_paths_give(struct cluster *c, int error, uid_t uid, int then)
{
	static const struct {
		enum way way;
		const char *name;
	} uses[] = {{READ, "www/page@-1"},  {READ, "www/page@%d"},     {READ, "www/@%d/page"},
		    {READ, "www@%d/page"},  {READ, "www/page@/%d"},    {LOOK, "www/page@%d"},
		    {VALUE, "www/page@%d"}, {LIST, "www/page@"},       {LIST, "@%d"},
		    {WATCH, "www/@watch"},  {WATCH, "www/page@watch"}, {WATCH, "@%d/@watch"},
		    {FOLLOW, "www/link@%d"}};

	for (size_t i = 0; i < sizeof(uses) / sizeof(*uses); i++) {
		try_access(uses[i].way, path("%s/%s", c->nodes[0].mount, path(uses[i].name, then)));
		assert_access(c, __LINE__, error, uid, uses[i].way, uses[i].name, then);
	}
	/* A real file could have this name. */
	try_access(READ, path("%s/www/page@now", c->nodes[0].mount));
	assert_access(c, __LINE__, error ? ENOENT : 0, uid, READ, "www/page@now");
	MAY(uid, READ, "www/page");
	MAY(uid, READ, "@status");
}

/* Saves www/page twice, and returns the revision of the first save. */
static int save_two_pages(struct cluster *c)
{
	int then = run_as_root(c, "mkdir -m 777 www; ln -s page www/link; echo draft >www/page");

	run_as_root(c, "echo final >www/page");
	return then;
}

/* System accounts have the uids 1 to 999, or 61184 to 65535 (systemd's dynamic users, and nobody).
 * The daemon logs its hint about history=all only once. */
static void by_default_system_accounts_get_no_old_version_even_on_a_serial_mount(void **state)
{
	static const uid_t people[] = {0, 1000, 61183, 65536};
	static const uid_t services[] = {1, WWW_DATA, 999, 61184, 65534};
	struct cluster *c = cluster_up(1, "consistency=serial");
	int then = save_two_pages(c);

	(void)state;
	for (size_t i = 0; i < sizeof(people) / sizeof(*people); i++)
		assert_history_paths_give(c, 0, people[i], then);
	for (size_t i = 0; i < sizeof(services) / sizeof(*services); i++)
		assert_history_paths_give(c, EACCES, services[i], then);
	run_as_root(c, formatted("test $(grep -c 'set history=all' %s) = 1", c->nodes[0].log));
}

static int listen_on_loopback(void)
{
	const struct sockaddr_in any_port = {.sin_family = AF_INET,
					     .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(bind(fd, (const struct sockaddr *)&any_port, sizeof(any_port)), 0);
	assert_int_equal(listen(fd, 1), 0);
	return fd;
}

static void history_all_admits_system_accounts_and_servers(void **state)
{
	struct cluster *c = cluster_up(1, "history=all");
	const int listener = listen_on_loopback();

	(void)state;
	assert_history_paths_give(c, 0, WWW_DATA, save_two_pages(c));
	close(listener);
}

static void history_off_refuses_root_and_keeps_the_names_reserved(void **state)
{
	struct cluster *c = cluster_up(1, "history=off");

	(void)state;
	assert_history_paths_give(c, EACCES, /*uid=*/0, save_two_pages(c));
	run_as_root(c, "! touch www/app@120 && ! mv www/page www/page@7 && touch dump@2026-11-22");
}

/* A service that drops its privileges keeps the working directory and descriptors of root. */
static void a_system_account_gets_nothing_through_an_inherited_directory(void **state)
{
	struct cluster *c = cluster_up(1, DEFAULT_OPTIONS);
	const char *old = path("%s/www@%d", c->nodes[0].mount, save_two_pages(c));
	int page = open(path("%s/page", old), O_PATH | O_CLOEXEC);
	int changes = open(path("%s/@watch", c->nodes[0].mount), O_PATH | O_CLOEXEC);

	(void)state;
	assert_int_equal(chdir(old), 0);
	become(WWW_DATA);
	const int errors[] = {try_access(READ, "page"), try_access(LIST, "."),
			      try_access(READ, path("/proc/self/fd/%d", page)),
			      try_access(WATCH, path("/proc/self/fd/%d", changes))};
	become(0);
	assert_int_equal(chdir("/"), 0);
	close(page);
	close(changes);
	for (size_t i = 0; i < sizeof(errors) / sizeof(*errors); i++)
		assert_int_equal(errors[i], EACCES);
}

/* The test program becomes a server while it holds old inodes. A reader in another session keeps
 * its access, and fills the kernel's caches. */
static void a_server_gets_no_old_version_by_any_path(void **state)
{
	struct cluster *c = cluster_up(1, "consistency=serial");
	const int then = save_two_pages(c);
	const int old = open(path("%s/www@%d", c->nodes[0].mount, then), O_PATH | O_CLOEXEC);
	const int page = openat(old, "page", O_RDONLY | O_CLOEXEC);
	const int changes = open(path("%s/@watch", c->nodes[0].mount), O_PATH | O_CLOEXEC);
	const int listener = listen_on_loopback();

	(void)state;
	run_as_root(c, formatted("setsid -w grep -r draft www@%d www/page@ www/page@-1", then));
	run_as_root(c, "! cat www/page@-1 && echo saved >dump@2026-11-22");
	assert_history_paths_give(c, EACCES, /*uid=*/0, then);
	assert_history_paths_give(c, EACCES, ALICE, then);
	assert_int_equal(try_access(READ, path("/proc/self/fd/%d/page", old)), EACCES);
	assert_int_equal(try_access(LIST, path("/proc/self/fd/%d", old)), EACCES);
	assert_int_equal(try_access(READ, path("/proc/self/fd/%d", page)), EACCES);
	assert_int_equal(try_access(WATCH, path("/proc/self/fd/%d", changes)), EACCES);
	run_as_root(c, formatted("grep 'cat .* was refused .* listens' %s", c->nodes[0].log));
	close(listener);
	assert_history_paths_give(c, 0, /*uid=*/0, then);
	close(changes);
	close(page);
	close(old);
}

static void a_mirror_refuses_a_server_too(void **state)
{
	struct cluster *c = mirrors_cluster(1, DEFAULT_OPTIONS);

	(void)state;
	mirror_up(c, mirror_key_file(c, /*i=*/0, "web"), "1", NULL);
	save_two_pages(c);
	MAY(/*uid=*/0, READ, "www/page@-1");
	const int listener = listen_on_loopback();
	MAY_NOT(/*uid=*/0, READ, "www/page@-1");
	MAY_NOT(/*uid=*/0, WATCH, "www/@watch");
	close(listener);
}

/* Opens a file, and stops. Once continued, it closes the file in execve(2). Its child reads `old`
 * for a second from then on, and reports through `report` whether that has always worked. */
static _Noreturn void exec_above_a_reader(const char *file, const char *old, int report)
{
	int go[2];
	bool ok = pipe(go) == 0;

	if (fork() == 0) {
		ok = ok && read(go[0], &ok, 1) == 1;
		for (const double end = now_seconds() + 1; ok && now_seconds() < end;)
			ok = try_access(READ, old) == 0;
		_exit(write(report, &ok, 1) != 1);
	}
	ok = ok && write(open(file, O_CREAT | O_WRONLY | O_CLOEXEC, 0600), "x", 1) == 1;
	raise(SIGSTOP);
	if (write(go[1], &ok, 1) == 1)
		execlp("true", "true", NULL);
	_exit(1);
}

/* Some files in /proc wait for the end of an execve(2), which can itself wait for a daemon. */
static void a_server_check_does_not_wait_for_a_parent_in_execve(void **state)
{
	struct cluster *c = cluster_up(3, "consistency=serial");
	const char *old = path("%s/www/page@%d", c->nodes[0].mount, save_two_pages(c));
	int report[2], status;
	bool ok = false;

	(void)state;
	assert_int_equal(try_access(READ, old), 0);
	assert_int_equal(pipe2(report, O_CLOEXEC), 0);
	const pid_t parent = fork();
	if (parent == 0)
		exec_above_a_reader(path("%s/new", c->nodes[1].mount), old, report[1]);
	assert_int_equal(waitpid(parent, &status, WUNTRACED), parent);
	node_pause(c, /*i=*/1);
	kill(parent, SIGCONT);
	const int ready = poll(&(struct pollfd){report[0], POLLIN, 0}, 1, CLUSTER_WAIT_MS);
	const bool was_in_execve = waitpid(parent, &status, WNOHANG) == 0;
	node_resume(c, /*i=*/1);
	assert_true(ready == 1 && was_in_execve);
	assert_int_equal(waitpid(parent, &status, 0), parent);
	assert_int_equal(read(report[0], &ok, 1), 1);
	assert_true(ok);
	close(report[0]);
	close(report[1]);
}

static void an_open_watch_ends_when_a_restart_turns_history_off(void **state)
{
	struct cluster *c = cluster_up(1, "keep_mount=30s");
	int changes = open(path("%s/@watch", c->nodes[0].mount), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	char line[64];

	(void)state;
	assert_int_equal(node_terminate(c, /*node=*/0), 0);
	snprintf(c->nodes[0].options, sizeof(c->nodes[0].options), "history=off");
	node_start(c, /*node=*/0);
	run_as_root(c, "echo new >page");
	int error = read(changes, line, sizeof(line)) < 0 ? errno : 0;
	close(changes);
	assert_int_equal(error, EACCES);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(reading_old_revisions_requires_current_permissions,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_watch_hides_names_that_its_reader_may_not_list,
					  cluster_teardown),
		cmocka_unit_test_teardown(open_watch_and_version_list_honour_a_later_chmod,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_users_openat_in_an_old_revision_needs_a_quorum,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_users_open_in_an_old_revision_takes_one_barrier,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_users_stat_of_an_old_directory_soon_needs_a_quorum,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_watch_continues_after_many_hidden_events,
					  cluster_teardown),
		cmocka_unit_test_teardown(access_through_overlayfs_ignores_the_callers_groups,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			by_default_system_accounts_get_no_old_version_even_on_a_serial_mount,
			cluster_teardown),
		cmocka_unit_test_teardown(history_all_admits_system_accounts_and_servers,
					  cluster_teardown),
		cmocka_unit_test_teardown(history_off_refuses_root_and_keeps_the_names_reserved,
					  cluster_teardown),
		cmocka_unit_test_teardown(
			a_system_account_gets_nothing_through_an_inherited_directory,
			cluster_teardown),
		cmocka_unit_test_teardown(a_server_gets_no_old_version_by_any_path,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_server_check_does_not_wait_for_a_parent_in_execve,
					  cluster_teardown),
		cmocka_unit_test_teardown(a_mirror_refuses_a_server_too, cluster_teardown),
		cmocka_unit_test_teardown(an_open_watch_ends_when_a_restart_turns_history_off,
					  cluster_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
