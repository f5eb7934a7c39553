/* Tests that the same random calls have the same results on a mount and on a local file system.
 * SEED=N selects other calls, and TRACE=1 prints each call.
 *
 * On one node, two files are open at a time, or one file twice. Other processes read the data
 * before the file is closed. On several nodes, one file is open at a time. Each write is synced at
 * once, because other nodes see it only then. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

enum callers { ONLY_ROOT, SEVERAL_USERS };

#define SOON_MS 2000
#define SAID 2048
#define OPEN_MAX 2

/* clang-format off */
enum kind {
	MKDIR, RMDIR, UNLINK, RENAME, EXCHANGE, SYMLINK, READLINK, CHMOD, CHOWN, TRUNCATE, STAT,
	LSTAT, TIMES, LIST, ACCESS, MKFIFO, SET_XATTR, GET_XATTR,
	REMOVE_XATTR, LINK, READ, PUT, OPEN, /* by path; the rest by descriptor */
	CLOSE, PWRITE, PREAD, FTRUNCATE, FALLOCATE, FSTAT, FCHMOD, FCHOWN, FTIMES, MAP_READ,
	MAP_WRITE, KINDS
};

static const char *const kind_names[KINDS] = {
	"mkdir", "rmdir", "unlink", "rename", "exchange", "symlink", "readlink", "chmod", "chown",
	"truncate", "stat", "lstat", "utimensat", "list", "access",
	"mkfifo", "setxattr", "getxattr", "removexattr", "link", "read", "put", "open", "close",
	"pwrite", "pread", "ftruncate", "fallocate", "fstat", "fchmod", "fchown",
	"futimens", "read of a mapping", "write to a mapping"};

/* clang-format on */

/* One call, and the user that makes it. */
struct step {
	enum kind kind;
	unsigned which; /* the index of the descriptor */
	uid_t uid;
	gid_t gid;
	char name[16];
	char other[16]; /* the new name, the link's target, or the name of the xattr */
	int flags;
	mode_t mode;
	unsigned size;
	struct timespec times[2];
};

/* One side of the comparison, in memory that child processes share. */
struct side {
	const char *root;
	int fds[OPEN_MAX]; /* -1 if not open */
	bool synced;       /* Each write is synced at once. */
	char said[SAID];   /* The result of the last call as text, which is what is compared. */
};

static unsigned random_below(unsigned short state[3], unsigned limit)
{
	return (unsigned)nrand48(state) % limit;
}

/* Picks a path of one to three one-letter names. Few letters make the calls collide often. */
static void pick_name(unsigned short state[3], char name[16])
{
	static const char *const ends[] = {"/", "/.", "/.."};
	size_t size = 0;
	unsigned parts = 1 + random_below(state, 5) / 4 + random_below(state, 10) / 9;

	for (unsigned i = 0; i < parts; i++)
		size += (size_t)snprintf(name + size, 16 - size, "%s%c", i ? "/" : "",
					 'a' + (char)random_below(state, 6));
	if (parts > 1 && random_below(state, 15) == 0)
		snprintf(name + size, 16 - size, "%s", ends[random_below(state, 3)]);
}

/* Picks a random call. If the descriptor `which` is `open`, three of four calls use it. */
static struct step pick(unsigned short state[3], enum callers callers, unsigned which, bool open)
{
	static const mode_t modes[] = {0644, 0755, 0600, 01777, 02755, 0444, 06755};
	static const unsigned sizes[] = {0, 1, 100, 4096, 5000, 70000};
	static const uid_t ids[][2] = {{0, 0},       {0, 0},       {1000, 1000},
				       {1000, 1000}, {2000, 1000}, {1000, 2000}};
	static const int more[] = {0,
				   O_CREAT,
				   O_CREAT,
				   O_CREAT | O_EXCL,
				   O_TRUNC,
				   O_CREAT | O_TRUNC,
				   O_NOFOLLOW,
				   O_DIRECTORY,
				   O_CREAT | O_APPEND,
				   O_APPEND};
	unsigned who = callers == SEVERAL_USERS ? random_below(state, 6) : 0;
	struct step s = {.kind = (enum kind)(open && random_below(state, 4)
						     ? CLOSE + random_below(state, KINDS - CLOSE)
						     : random_below(state, CLOSE)),
			 .which = which,
			 .uid = ids[who][0],
			 .gid = ids[who][1],
			 .mode = modes[random_below(state, 7)],
			 .size = sizes[random_below(state, 6)]};

	pick_name(state, s.name);
	pick_name(state, s.other);
	s.flags = (int)random_below(state, 3) | more[random_below(state, 10)];
	for (int i = 0; i < 2; i++)
		s.times[i] = (struct timespec){random_below(state, 1000000000),
					       random_below(state, 1000000000)};
	return s;
}

static void say_stat(struct side *x, const struct stat *st)
{
	bool sized = S_ISREG(st->st_mode) || S_ISLNK(st->st_mode);
	int size = snprintf(x->said, SAID, "type %o links %u size %lld", st->st_mode & S_IFMT,
			    (unsigned)st->st_nlink, sized ? (long long)st->st_size : 0);

	/* Skip the other attributes of an unlinked file, because other nodes may have changed
	 * them. */
	if (st->st_nlink > 0)
		snprintf(x->said + size, SAID - (size_t)size, " mode %o owner %u group %u",
			 st->st_mode & 07777, st->st_uid, st->st_gid);
}

/* Describes the file's content from an offset on, by its size and a checksum. Returns 0 or -1. */
static int say_content(struct side *x, int fd, off_t from)
{
	static char content[200000];
	ssize_t got = fd < 0 ? -1 : pread(fd, content, sizeof(content), from);
	unsigned sum = 0;

	for (ssize_t i = 0; i < got; i++)
		sum = sum * 31 + (unsigned char)content[i];
	snprintf(x->said, SAID, "%zd bytes, sum %u", got, sum);
	return got < 0 ? -1 : 0;
}

static int write_pattern(int fd, unsigned size, off_t at)
{
	static char content[70000];

	memset(content, 'a' + (int)(size % 7), sizeof(content));
	return fd < 0 || pwrite(fd, content, size, at) != (ssize_t)size ? -1 : 0;
}

/* Keeps the descriptor only if it belongs to a regular file. Returns 0 or -1. */
static int open_file(struct side *x, const struct step *s, const char *name)
{
	struct stat st;

	int fd = open(name, s->flags | O_NONBLOCK | O_CLOEXEC, s->mode);
	if (fd < 0)
		return -1;
	if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode))
		x->fds[s->which] = fd;
	else
		close(fd);
	return 0;
}

/* Reads or writes a whole file at once. */
static int whole_file(struct side *x, const struct step *s, const char *name)
{
	int fd = open(name,
		      (s->kind == READ ? O_RDONLY : O_WRONLY | O_CREAT | O_TRUNC) | O_NONBLOCK |
			      O_CLOEXEC,
		      0644);

	if (fd < 0)
		return -1;
	int rc = s->kind == READ ? say_content(x, fd, 0) : write_pattern(fd, s->size, 0),
	    error = errno;
	if (x->synced)
		fsync(fd);
	close(fd);
	errno = error;
	return rc;
}

/* Reads the file in a child process, which then closes its inherited descriptors. */
static int read_in_child(struct side *x, const struct step *s, const char *name)
{
	int status = 0;
	pid_t child = fork();

	if (child == 0)
		_exit(whole_file(x, s, name) < 0 ? errno : 0);
	if (child < 0 || waitpid(child, &status, 0) != child)
		return -1;
	errno = WIFEXITED(status) ? WEXITSTATUS(status) : EIO;
	return errno ? -1 : 0;
}

static int stat_by_path(struct side *x, const struct step *s, const char *name)
{
	struct stat st;

	if (s->kind == TIMES && utimensat(AT_FDCWD, name, s->times, 0) != 0)
		return -1;
	if ((s->kind == LSTAT ? lstat(name, &st) : stat(name, &st)) != 0)
		return -1;
	if (s->kind == TIMES)
		snprintf(x->said, SAID, "mtime %lld.%09ld", (long long)st.st_mtim.tv_sec,
			 st.st_mtim.tv_nsec);
	else
		say_stat(x, &st);
	return 0;
}

/* Makes a call that takes a path, and returns 0 or -1. Any further result to compare goes into
 * `said`. */
static int by_path(struct side *x, const struct step *s, const char *name)
{
	switch (s->kind) {
	case MKDIR:
		return mkdir(name, s->mode);
	case RMDIR:
		return rmdir(name);
	case UNLINK:
		return unlink(name);
	case RENAME:
		return renameat2(AT_FDCWD, name, AT_FDCWD, path("%s/%s", x->root, s->other),
				 s->flags & 1 ? RENAME_NOREPLACE : 0);
	case EXCHANGE:
		return renameat2(AT_FDCWD, name, AT_FDCWD, path("%s/%s", x->root, s->other),
				 RENAME_EXCHANGE);
	case SYMLINK:
		return symlink(s->other, name);
	case READLINK:
		return readlink(name, x->said, SAID - 1) < 0 ? -1 : 0;
	case CHMOD:
		return chmod(name, s->mode);
	case CHOWN:
		return lchown(name, s->size % 3 ? 1000 : (uid_t)-1, s->size % 2 ? 1000 : (gid_t)-1);
	case TRUNCATE:
		return truncate(name, s->size);
	case STAT:
	case LSTAT:
	case TIMES:
		return stat_by_path(x, s, name);
	case LIST:
		dir_names(name, x->said, SAID);
		return 0;
	case ACCESS:
		return access(name, s->flags & 7);
	case MKFIFO:
		return mkfifo(name, s->mode);
	case SET_XATTR:
		return setxattr(name, path("user.%c", s->other[0]), "value", s->size % 6,
				s->flags & 1   ? XATTR_CREATE
				: s->flags & 2 ? XATTR_REPLACE
					       : 0);
	case GET_XATTR:
		return getxattr(name, path("user.%c", s->other[0]), x->said, SAID - 1) < 0 ? -1 : 0;
	case REMOVE_XATTR:
		return removexattr(name, path("user.%c", s->other[0]));
	case LINK:
		return link(name, path("%s/%s", x->root, s->other));
	case READ:
		return read_in_child(x, s, name);
	case PUT:
		return whole_file(x, s, name);
	default: /* OPEN */
		return open_file(x, s, name);
	}
}

/* Reads or writes the beginning of the file through a shared mapping. */
static int map(struct side *x, const struct step *s, int fd)
{
	struct stat st;
	bool writes = s->kind == MAP_WRITE;

	if (fstat(fd, &st) != 0 || st.st_size == 0)
		return -1;
	size_t size = st.st_size < 5000 ? (size_t)st.st_size : 5000;
	unsigned char *bytes =
		mmap(NULL, size, writes ? PROT_READ | PROT_WRITE : PROT_READ, MAP_SHARED, fd, 0);
	if (bytes == MAP_FAILED)
		return -1;
	unsigned sum = 0;
	for (size_t i = 0; i < size; i++)
		sum = sum * 31 + bytes[i];
	if (writes)
		memset(bytes + size / 2, 'A' + (int)(s->size % 7), size - size / 2);
	snprintf(x->said, SAID, "%zu bytes, sum %u", size, sum);
	return munmap(bytes, size);
}

static int by_descriptor(struct side *x, const struct step *s)
{
	struct stat st;
	int rc, fd = x->fds[s->which];

	switch (s->kind) {
	case CLOSE:
		x->fds[s->which] = -1;
		return close(fd);
	case PWRITE:
		return write_pattern(fd, s->size, s->times[0].tv_sec % 10000);
	case PREAD:
		return say_content(x, fd, s->times[0].tv_sec % 5000);
	case FTRUNCATE:
		return ftruncate(fd, s->size);
	case FALLOCATE:
		return fallocate(fd, 0, s->times[0].tv_sec % 10000, s->size);
	case FCHMOD:
		return fchmod(fd, s->mode);
	case FCHOWN:
		return fchown(fd, 1000, (gid_t)-1);
	case FTIMES:
		return futimens(fd, s->times);
	case MAP_READ:
	case MAP_WRITE:
		return map(x, s, fd);
	default: /* FSTAT */
		rc = fstat(fd, &st);
		if (rc == 0)
			say_stat(x, &st);
		return rc;
	}
}

/* Makes one call on one side as the step's user, and leaves its result in x->said. */
static void perform(struct side *x, const struct step *s)
{
	char said[64];

	memset(x->said, 0, SAID);
	setfsgid(s->gid);
	setfsuid(s->uid);
	int rc = s->kind < CLOSE ? by_path(x, s, path("%s/%s", x->root, s->name))
				 : by_descriptor(x, s);
	snprintf(said, sizeof(said), rc < 0 ? "%s" : "", strerror(errno));
	setfsuid(0);
	setfsgid(0);
	if (rc < 0)
		snprintf(x->said, SAID, "error: %s", said);
	if (x->synced && x->fds[0] >= 0)
		fsync(x->fds[0]);
}

struct retry {
	struct side *here;
	const struct side *local;
	const struct step *step;
};

/* True if the result may be briefly out of date. Another node may have replaced a directory or
 * created a missing name. This kernel then refuses calls by its cache for a moment. It also learns
 * a directory's new attributes a moment later. */
static bool may_lag(const struct side *here)
{
	return strncmp(here->said, "error: ", 7) == 0 || strncmp(here->said, "type 40000", 10) == 0;
}

static bool agrees(void *ctx)
{
	struct retry *r = ctx;

	perform(r->here, r->step);
	return strcmp(r->here->said, r->local->said) == 0 || !may_lag(r->here);
}

static void trace_step(int number, const struct step *s, const char *said)
{
	fprintf(stderr, "%d: %s %s %s descriptor %u flags %o mode %o size %u user %u: %s\n", number,
		kind_names[s->kind], s->name, s->other, s->which, s->flags, s->mode, s->size,
		s->uid, said);
}

/* Gives a change from another node time to arrive, if this result is allowed to lag. */
static void await_same_result(struct side *here, const struct side *local, const struct step *s)
{
	struct retry r = {here, local, s};

	if (strcmp(here->said, local->said) != 0 && may_lag(here))
		wait_until(agrees, &r, SOON_MS);
}

static void assert_same_result(const struct side *here, const struct side *local,
			       const struct step *s, int number)
{
	if (strcmp(here->said, local->said) != 0)
		cluster_fail("call %d, %s: here '%s', locally '%s'", number, kind_names[s->kind],
			     here->said, local->said);
}

static struct side *side_new(bool synced)
{
	struct side *x =
		mmap(NULL, sizeof(*x), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	assert_true(x != MAP_FAILED);
	x->synced = synced;
	for (int i = 0; i < OPEN_MAX; i++)
		x->fds[i] = -1;
	return x;
}

static void close_both(struct side *here, struct side *local, unsigned which)
{
	if (local->fds[which] >= 0) {
		close(local->fds[which]);
		close(here->fds[which]);
	}
	local->fds[which] = here->fds[which] = -1;
}

/* After any call, fstat(2) of each open descriptor must agree on both sides. */
static void compare_open(struct side *here, struct side *local, int number)
{
	for (unsigned i = 0; i < OPEN_MAX; i++) {
		const struct step look_at = {.kind = FSTAT, .which = i};
		if (local->fds[i] < 0)
			continue;
		perform(local, &look_at);
		perform(here, &look_at);
		assert_same_result(here, local, &look_at, number);
	}
}

/* Makes each random call in a local directory and then on a random node's mount, and compares the
 * results. */
static void assert_random_calls_match_local_disk(struct cluster *c, enum callers callers)
{
	bool trace = getenv("TRACE");
	const char *given = getenv("SEED");
	unsigned seed = given ? (unsigned)strtoul(given, NULL, 10) : 1;
	unsigned short state[3] = {(unsigned short)seed, (unsigned short)(seed >> 16), 0};
	bool others = c->count > 1;
	struct side *here = side_new(others), *local = side_new(others);
	int calls = scaled_count(6000);

	/* The root is nested, because symbolic links can lead a few levels out of it. */
	local->root = strdup(path("%s/local/x/y/z", c->dir));
	for (int i = 0; i < c->count + 1; i++) {
		struct run_result r;
		const char *top = i < c->count ? c->nodes[i].mount : path("%s/local", c->dir);
		run_shell(&r, "mkdir -p %s/x/y/z && chmod 1777 %s/x/y/z", top, top);
		assert_int_equal(r.status, 0);
		run_result_free(&r);
	}
	note("SEED=%u", seed);
	for (int i = 0; i < calls; i++) {
		unsigned which = others ? 0 : random_below(state, OPEN_MAX);
		struct step s = pick(state, callers, which, local->fds[which] >= 0);
		/* An open file keeps its revision when other nodes change it, so close it first. */
		if (s.kind == OPEN || (others && (s.kind == PUT || s.kind == TRUNCATE)))
			close_both(here, local, which);
		here->root =
			path("%s/x/y/z", c->nodes[random_below(state, (unsigned)c->count)].mount);
		perform(local, &s);
		perform(here, &s);
		if (trace)
			trace_step(i, &s, local->said);
		if (others)
			await_same_result(here, local, &s);
		assert_same_result(here, local, &s, i);
		if (!others)
			compare_open(here, local, i);
	}
	for (unsigned i = 0; i < OPEN_MAX; i++)
		close_both(here, local, i);
	free((void *)local->root);
	munmap(here, sizeof(*here));
	munmap(local, sizeof(*local));
}

static void random_calls_on_a_linearizable_mount_match_a_local_disk(void **state)
{
	(void)state;
	assert_random_calls_match_local_disk(cluster_up(1, DEFAULT_OPTIONS), ONLY_ROOT);
}

static void random_calls_on_a_serial_mount_match_a_local_disk(void **state)
{
	(void)state;
	assert_random_calls_match_local_disk(cluster_up(1, "consistency=serial"), ONLY_ROOT);
}

static void random_calls_by_several_users_match_a_local_disk(void **state)
{
	(void)state;
	assert_random_calls_match_local_disk(cluster_up(1, "allow_other"), SEVERAL_USERS);
}

static void random_calls_across_three_nodes_match_a_local_disk(void **state)
{
	(void)state;
	assert_random_calls_match_local_disk(cluster_up(3, "allow_other"), SEVERAL_USERS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(random_calls_on_a_linearizable_mount_match_a_local_disk,
					  cluster_teardown),
		cmocka_unit_test_teardown(random_calls_on_a_serial_mount_match_a_local_disk,
					  cluster_teardown),
		cmocka_unit_test_teardown(random_calls_by_several_users_match_a_local_disk,
					  cluster_teardown),
		cmocka_unit_test_teardown(random_calls_across_three_nodes_match_a_local_disk,
					  cluster_teardown),
	};
	umask(022);
	setgroups(0, NULL);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
