/* Tests permissions against a local directory. Root and two users make random calls on three
 * mounts, and hold descriptors of files and directories across each other's changes. The same calls
 * run on the local directory.
 *
 * tallyfs must never allow what the local disk refuses. It may refuse more through a descriptor
 * whose file has changed elsewhere, and the local disk is then left alone. A call by path that the
 * local disk allows must succeed once the kernel has been notified of the last change. Periodically
 * and at the end, both trees must have the same names, modes, owners and ACLs.
 *
 * RIGHTS_CALLS=n sets the number of calls, and SEED=n repeats a run. */
#include "tests/lib/files.h"
#include "tests/lib/posix.h"
#include "tests/lib/run.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#define NODES 3
#define USERS 3
#define SLOTS 3    /* How many files, and directories, each user keeps open on each node. */
#define RECENT 100 /* A failure prints this many calls. */
#define PATH_SIZE 256
#define STAFF 61000u
#define ACL "system.posix_acl_access"
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static const uid_t uids[USERS] = {0, 61001, 61002};
static const gid_t gids[] = {0, 61001, 61002, STAFF};
static const mode_t file_modes[] = {0600, 0644,  0660,  0666,  0604, 0640,
				    0444, 04755, 02775, 04777, 06777};
static const mode_t dir_modes[] = {0700, 0755, 0777, 0777, 01777, 0770, 02777, 0711, 0707, 0733};
static const char *const dir_names_used[] = {"a", "b"};
static const char *const file_names[] = {"f", "g"};

enum kind {
	/* These act on a name. */
	OPEN,
	CREATE,
	MKDIR,
	REMOVE,
	RENAME,
	LINK,
	/* These act on a name or on a descriptor. */
	CHMOD,
	CHOWN,
	TOUCH,
	UTIMES,
	SETXATTR,
	SETACL,
	/* These act on the descriptor of a file. */
	REOPEN,
	WRITE,
	TRUNCATE,
	KINDS
};

static const char *const kind_names[KINDS] = {"open",     "create", "mkdir",  "remove", "rename",
					      "link",     "chmod",  "chown",  "touch",  "utimes",
					      "setxattr", "setacl", "reopen", "write",  "truncate"};

enum side { TALLY, LOCAL };

/* One descriptor on each side, or -1 on both. */
struct held {
	int fd[2];
};

struct call {
	enum kind kind;
	int user;
	int node;
	bool dir;           /* The call acts on a directory. */
	struct held *from;  /* the base directory of the names, or NULL for the top */
	struct held *by;    /* the descriptor to act on, or NULL to act on `name` */
	struct held *keeps; /* receives the descriptor that the call opens */
	char name[16];
	char name2[16];
	int flags;
	mode_t mode;
	uid_t uid;
	gid_t gid;
	int opened[2];
};

/* The state of the run. `top` is the tree's root on each node and side. The counters are for the
 * final note: "held" calls use a descriptor, and "late" ones have succeeded only on a retry. */
static struct {
	struct cluster *c;
	unsigned seed;
	const char *top[NODES][2];
	struct held files[USERS][NODES][SLOTS];
	struct held dirs[USERS][NODES][SLOTS];
	char recent[RECENT][512];
	unsigned allowed, allowed_held, refused, refused_held, late;
} t;

static unsigned pick(size_t count)
{
	return (unsigned)rand_r(&t.seed) / 16 % (unsigned)count;
}

static void pick_name(char name[16], bool dir, unsigned depth)
{
	size_t at = 0;

	for (; depth > 0; depth--)
		at += (size_t)snprintf(name + at, 16 - at, "%s/", dir_names_used[pick(2)]);
	snprintf(name + at, 16 - at, "%s", dir ? dir_names_used[pick(2)] : file_names[pick(2)]);
}

static struct held *open_or_null(struct held *h)
{
	return h->fd[TALLY] >= 0 ? h : NULL;
}

static const char *local_path(const struct held *h, char out[PATH_SIZE])
{
	ssize_t size = readlink(path("/proc/self/fd/%d", h->fd[LOCAL]), out, PATH_SIZE - 1);

	if (size < 0)
		abort();
	out[size] = '\0';
	return out;
}

/* Picks a random call with its user, node and arguments. A call that needs a descriptor becomes an
 * open if its slot is empty. */
static struct call pick_call(void)
{
	static const int flags[] = {O_RDONLY, O_RDONLY, O_WRONLY, O_RDWR};
	struct call c = {.kind = pick(KINDS + 2) % KINDS,
			 .user = (int)pick(USERS),
			 .node = (int)pick(NODES),
			 .opened = {-1, -1}};

	c.dir = c.kind == MKDIR ||
		(c.kind != CREATE && c.kind != LINK && c.kind < REOPEN && pick(5) < 2);
	c.keeps = &(c.dir ? t.dirs : t.files)[c.user][c.node][pick(SLOTS)];
	if (c.kind >= REOPEN || (c.kind >= CHMOD && pick(2)))
		c.by = open_or_null(c.keeps);
	if (!c.by && c.kind >= REOPEN)
		c.kind = OPEN;
	if (!c.by && pick(3) == 0)
		c.from = open_or_null(&t.dirs[c.user][c.node][pick(SLOTS)]);
	pick_name(c.name, c.dir, pick(c.from || c.dir ? 2 : 3));
	pick_name(c.name2, c.dir, pick(2));
	c.flags = c.dir ? O_RDONLY | O_DIRECTORY : flags[pick(COUNT(flags))];
	c.mode = c.dir ? dir_modes[pick(COUNT(dir_modes))] : file_modes[pick(COUNT(file_modes))];
	c.uid = pick(3) ? uids[pick(USERS)] : (uid_t)-1;
	c.gid = pick(2) ? gids[pick(COUNT(gids))] : (gid_t)-1;
	return c;
}

/* --- the calls: each returns 0 or -1 --- */

/* A file that is written is synced, so that the next call on another mount comes after it. */
static int write_and_sync(int fd)
{
	return pwrite(fd, "x", 1, 0) == 1 ? fsync(fd) : -1;
}

/* Sets an ACL with one named user, whose identity and permissions come from the call's random mode.
 * The tags are the owner, a user, the group, the mask and others. */
static int set_acl(const struct call *c, int fd, const char *name)
{
	const struct __attribute__((packed)) {
		uint32_t version;
		struct {
			uint16_t tag, permissions;
			uint32_t id;
		} entries[5];
	} acl = {2,
		 {{0x01, 7, ~0u},
		  {0x02, c->mode >> 3 & 7, uids[1 + (c->mode >> 1 & 1)]},
		  {0x04, 0, ~0u},
		  {0x10, 7, ~0u},
		  {0x20, c->mode & 7, ~0u}}};

	return fd >= 0 ? fsetxattr(fd, ACL, &acl, sizeof(acl), 0)
		       : setxattr(name, ACL, &acl, sizeof(acl), 0);
}

static int call_on_file(const struct call *c, int fd, const char *name)
{
	const struct timespec times[2] = {{1000, 0}, {2000, 0}};

	switch (c->kind) {
	case CHMOD:
		return fd >= 0 ? fchmod(fd, c->mode) : chmod(name, c->mode);
	case CHOWN:
		return fd >= 0 ? fchown(fd, c->uid, c->gid) : chown(name, c->uid, c->gid);
	case TOUCH:
		return fd >= 0 ? futimens(fd, NULL) : utimensat(AT_FDCWD, name, NULL, 0);
	case UTIMES:
		return fd >= 0 ? futimens(fd, times) : utimensat(AT_FDCWD, name, times, 0);
	case SETXATTR:
		return fd >= 0 ? fsetxattr(fd, "user.a", "1", 1, 0)
			       : setxattr(name, "user.a", "1", 1, 0);
	case SETACL:
		return set_acl(c, fd, name);
	case WRITE:
		return write_and_sync(fd);
	default:
		return truncate(path("/proc/self/fd/%d", fd), 0) == 0 ? fsync(fd) : -1;
	}
}

/* Makes the call on one side. The random uid and gid double as coin flips for O_EXCL and
 * RENAME_EXCHANGE. */
static int call_as_user(struct call *c, enum side side)
{
	const char *name = c->from ? c->name : path("%s/%s", t.top[c->node][side], c->name);
	const char *name2 = c->from ? c->name2 : path("%s/%s", t.top[c->node][side], c->name2);
	int fd = c->by ? c->by->fd[side] : -1, *opened = &c->opened[side];

	switch (c->kind) {
	case OPEN:
		return (*opened = open(name, c->flags)) < 0 ? -1 : 0;
	case REOPEN:
		return (*opened = open(path("/proc/self/fd/%d", fd), c->flags)) < 0 ? -1 : 0;
	case CREATE:
		*opened = open(name, O_RDWR | O_CREAT | (c->uid % 2 ? O_EXCL : 0), c->mode);
		return *opened < 0 ? -1 : write_and_sync(*opened);
	case MKDIR:
		return mkdir(name, c->mode);
	case REMOVE:
		return c->dir ? rmdir(name) : unlink(name);
	case RENAME:
		return renameat2(AT_FDCWD, name, AT_FDCWD, name2,
				 c->gid == 0 ? RENAME_EXCHANGE : 0);
	case LINK:
		return link(name, name2);
	default:
		return call_on_file(c, fd, name);
	}
}

/* Returns 0 or an errno. The second user is in STAFF by a supplementary group. */
static int call_on(struct call *c, enum side side)
{
	if (c->from && fchdir(c->from->fd[side]) != 0)
		return errno;
	posix_as(uids[c->user], uids[c->user], c->user == 1 ? STAFF : uids[c->user]);
	int error = call_as_user(c, side) == 0 ? 0 : errno;
	posix_as_root();
	return error;
}

/* --- comparing --- */

/* Writes a file's mode, owner and ACL as text, and for a directory also its names. */
static void describe(const char *name, char *out, size_t size)
{
	uint8_t acl[64] = {0};
	struct stat st = {0};
	ssize_t acl_size = lstat(name, &st) == 0 ? getxattr(name, ACL, acl, sizeof(acl)) : 0;
	size_t at = (size_t)snprintf(out, size, "%o %u:%u acl ", st.st_mode, st.st_uid, st.st_gid);

	for (ssize_t i = 0; i < acl_size; i++)
		at += (size_t)snprintf(out + at, size - at, "%02x", acl[i]);
	if (S_ISDIR(st.st_mode))
		dir_names(name, out + at, size - at);
}

static char difference[1024];

static bool trees_are_equal(int node, const char *below)
{
	const char *local = formatted("%s%s", t.top[node][LOCAL], below);
	char a[256], b[256];
	bool same = true;

	describe(formatted("%s%s", t.top[node][TALLY], below), a, sizeof(a));
	describe(local, b, sizeof(b));
	if (strcmp(a, b) != 0) {
		snprintf(difference, sizeof(difference), "%s on n%d is %s, and locally %s", below,
			 node + 1, a, b);
		return false;
	}
	DIR *dir = opendir(local);
	for (struct dirent *e; dir && same && (e = readdir(dir));)
		same = e->d_name[0] == '.' ||
		       trees_are_equal(node, path("%s/%s", below, e->d_name));
	if (dir)
		closedir(dir);
	return same;
}

/* stat(2) of a directory may lag, so the cluster must have settled. */
static bool all_are_equal(void)
{
	return trees_are_equal(0, "") && trees_are_equal(1, "") && trees_are_equal(2, "");
}

static void close_both(int fd[2])
{
	for (int side = TALLY; side <= LOCAL; side++) {
		if (fd[side] >= 0)
			close(fd[side]);
		fd[side] = -1;
	}
}

static bool succeeds(void *ctx)
{
	return call_on(ctx, TALLY) == 0;
}

/* True if the call changes nothing and sends no request that passes a barrier. Its result may then
 * be out of date. */
static bool may_lag(const struct call *c)
{
	struct stat st;

	if (c->kind == CHOWN && c->uid == (uid_t)-1 && c->gid == (gid_t)-1)
		return true;
	if (c->kind == RENAME && strcmp(c->name, c->name2) == 0)
		return true;
	if (c->by && fstat(c->by->fd[LOCAL], &st) == 0 && st.st_nlink == 0)
		return true;
	return c->kind == REOPEN && c->flags == O_RDONLY;
}

/* True if a call can get this error until the kernel has been notified of the last change. */
static bool may_refuse_at_first(int error)
{
	return error == EACCES || error == EPERM || error == ESTALE;
}

/* A process that has a moved directory open can change its attributes through its old name, until
 * the notification arrives (docs/semantics.md). An open gets past the cached name. This
 * function opens the name in that case only. */
static void renew_name_of_held_dir(const struct call *c)
{
	int dir[2];
	const char *name[2];
	struct stat named[2] = {{0}}, held[2];

	if (c->by || !c->dir || c->kind < CHMOD)
		return;
	for (int side = TALLY; side <= LOCAL; side++) {
		dir[side] = c->from ? c->from->fd[side] : AT_FDCWD;
		name[side] = c->from ? c->name : path("%s/%s", t.top[c->node][side], c->name);
		fstatat(dir[side], name[side], &named[side], 0);
	}
	for (int i = 0; i < USERS * SLOTS; i++) {
		const int *fd = t.dirs[i % USERS][c->node][i / USERS].fd;
		if (fstat(fd[LOCAL], &held[LOCAL]) == 0 && fstat(fd[TALLY], &held[TALLY]) == 0 &&
		    held[TALLY].st_ino == named[TALLY].st_ino &&
		    held[LOCAL].st_ino != named[LOCAL].st_ino)
			close(openat(dir[TALLY], name[TALLY], O_RDONLY));
	}
}

/* The kernel takes set-group-ID out of a user's chmod by the group that it has cached, which may be
 * out of date (fs/DESIGN.md). This function takes the bit out on both sides then. */
static void follow_cached_group(struct call *c)
{
	const struct held *h = c->by ? c->by : c->from;
	struct statx st[2];

	if (c->kind != CHMOD || c->user == 0 || !(c->mode & S_ISGID))
		return;
	for (int side = TALLY; side <= LOCAL; side++) {
		const char *name = c->by ? ""
				   : h   ? c->name
					 : path("%s/%s", t.top[c->node][side], c->name);
		if (statx(h ? h->fd[side] : AT_FDCWD, name, AT_EMPTY_PATH | AT_STATX_DONT_SYNC,
			  STATX_GID, &st[side]) != 0)
			return;
	}
	gid_t cached = st[TALLY].stx_gid;
	bool member = cached == uids[c->user] || (c->user == 1 && cached == STAFF);
	if (cached != st[LOCAL].stx_gid && !member)
		c->mode &= ~(mode_t)S_ISGID;
}

/* Adds a line to the recent calls. A descriptor is named by its path on the local disk. */
static void remember(const struct call *c, unsigned number)
{
	const struct held *h = c->by ? c->by : c->from;
	char held[PATH_SIZE];
	const char *name = c->by ? "" : c->name;
	const char *base = h ? local_path(h, held) + strlen(t.top[0][LOCAL]) : "";

	snprintf(t.recent[number % RECENT], sizeof(t.recent[0]),
		 "%u: user %d on n%d: %s [%s] %s %s, mode %o, owner %d:%d, flags %o", number,
		 c->user, c->node + 1, kind_names[c->kind], h && !*base ? "/" : base, name,
		 c->name2, c->mode, (int)c->uid, (int)c->gid, c->flags);
}

/* The reason also comes first, because a report may show only the beginning of the output. */
static void fail_call(unsigned number, const char *what, int error)
{
	fprintf(stderr, "call %u: %s: %s. The last calls were:\n", number, what, strerror(error));
	for (unsigned i = 1; i <= RECENT; i++)
		fprintf(stderr, "%s\n", t.recent[(number + i) % RECENT]);
	cluster_fail("call %u: %s: %s", number, what, strerror(error));
}

/* Makes one random call on tallyfs and then on the local disk, and applies the rules at the head of
 * this file. A descriptor that both sides have opened replaces the one in its slot. */
static void assert_random_call_matches_local_disk(unsigned number)
{
	struct call c = pick_call();
	bool held = c.by || c.from, lags = may_lag(&c);

	follow_cached_group(&c);
	remember(&c, number);
	renew_name_of_held_dir(&c);
	int error = call_on(&c, TALLY);
	int local = error && held ? error : call_on(&c, LOCAL);

	if (error && !local && !may_refuse_at_first(error))
		fail_call(number, "tallyfs fails", error);
	if (!error && local && !lags)
		fail_call(number, "tallyfs allows it, and the local disk says", local);
	if (error && !local && !wait_until(succeeds, &c, CLUSTER_WAIT_MS))
		fail_call(number, "the local disk allows it, and tallyfs says", error);
	t.late += error && !local;
	*(local ? (held ? &t.refused_held : &t.refused) : (held ? &t.allowed_held : &t.allowed)) +=
		1;
	if (!local && c.opened[TALLY] >= 0) {
		close_both(c.keeps->fd);
		memcpy(c.keeps->fd, c.opened, sizeof(c.opened));
	} else {
		close_both(c.opened);
	}
	if (local)
		snprintf(strchr(t.recent[number % RECENT], 0), 16, ": error %d", local);
}

static void each_held(void (*fn)(int fd[2]))
{
	for (int i = 0; i < USERS * NODES * SLOTS; i++) {
		fn(t.files[i % USERS][i / USERS % NODES][i / USERS / NODES].fd);
		fn(t.dirs[i % USERS][i / USERS % NODES][i / USERS / NODES].fd);
	}
}

static void set_closed(int fd[2])
{
	fd[TALLY] = fd[LOCAL] = -1;
}

static void random_calls_get_no_access_that_a_local_disk_refuses(void **state)
{
	const char *asked = getenv("RIGHTS_CALLS"), *seed = getenv("SEED");
	unsigned calls = asked ? (unsigned)strtoul(asked, NULL, 10) : (unsigned)scaled_count(20000);

	(void)state;
	each_held(set_closed);
	posix_start();
	t.seed = seed ? (unsigned)strtoul(seed, NULL, 10) : (unsigned)time(NULL);
	note("SEED=%u", t.seed);
	skip_unless_mounts_work();
	t.c = cluster_new(NODES, "allow_other,timeout=30s,election=2s");
	cluster_start(t.c);
	for (int node = 0; node < NODES; node++) {
		t.top[node][TALLY] = path("%s/top", t.c->nodes[node].mount);
		t.top[node][LOCAL] = path("%s/local", t.c->dir);
	}
	assert_int_equal(chmod(t.c->dir, 0755) + mkdir(t.top[0][TALLY], 0777) +
				 mkdir(t.top[0][LOCAL], 0777),
			 0);
	for (unsigned number = 1; number <= calls; number++) {
		assert_random_call_matches_local_disk(number);
		if (number % 100 != 0 && number != calls)
			continue;
		cluster_settle(t.c);
		if (!all_are_equal())
			fail_call(number, difference, 0);
	}
	note("by path: %u allowed (%u of them late), %u refused; by descriptor: %u allowed, %u "
	     "refused",
	     t.allowed, t.late, t.refused, t.allowed_held, t.refused_held);
	assert_true(t.allowed > calls / 20 && t.allowed_held > calls / 20);
}

static int teardown(void **state)
{
	each_held(close_both);
	return posix_teardown(state);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test_teardown(
		random_calls_get_no_access_that_a_local_disk_refuses, teardown)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
