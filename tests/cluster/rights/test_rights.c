/* Tests that no user gets access that a local disk would refuse, whatever other machines do
 * meanwhile.
 *
 * Each test has its own directory on a cluster of two. Root acts on the first machine, "there", and
 * a user on the second, "here". Nothing waits for the change to arrive, unless the test says so.
 *
 * A test starts as root, with umask 0, in a directory that all may write. as_alice() switches to
 * Alice, who is also in the group STAFF, and root_puts_there() and assert_file_there() switch back
 * to root. The expect_ macros record a failure and continue (posix.h). run_on_two() closes what a
 * test leaves open. No timer publishes an open file, so its writes and fchmod(2) stay "pending" on
 * its own machine until a sync or the close. A file or directory is "held" if the test has a
 * descriptor of it. */
#include "fs/cache/permission.h"
#include "tests/lib/files.h"
#include "tests/lib/posix.h"
#include "tests/lib/run.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/userfaultfd.h>
#include <poll.h>
#include <pthread.h>
#include <sys/fsuid.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ROOT 0
#define ALICE 61001
#define BOB 61002
#define STAFF 61000
#define ACCESS "system.posix_acl_access"
#define DEFAULT "system.posix_acl_default"
#define FDS_MAX 256

static struct cluster *cluster;
static bool serial;
static int number; /* the number of the running test, which names its directory */
static bool was_open[FDS_MAX];

static const char *there(const char *name)
{
	return path("%s/%d/%s", cluster->nodes[0].mount, number, name);
}

static const char *here(const char *name)
{
	return path("%s/%d/%s", cluster->nodes[1].mount, number, name);
}

/* Returns a path that reaches the descriptor's inode without a LOOKUP, and so with the attributes
 * that the kernel has cached. */
static const char *proc_fd_path(int fd)
{
	return path("/proc/self/fd/%d", fd);
}

/* Returns the mode that the daemon reports, whatever the kernel has cached. */
static mode_t mode_of(int fd)
{
	struct statx st;

	expect_ok(statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_MODE, &st));
	return st.stx_mode & 07777;
}

static void as_alice(void)
{
	posix_as(ALICE, ALICE, STAFF);
}

/* Root gives the file this content, owner and mode on the other machine. */
static void root_puts_there(const char *name, const char *text, uid_t owner, mode_t mode)
{
	posix_as_root();
	expect_equal(file_write(there(name), text), 0);
	expect_ok(chown(there(name), owner, owner));
	expect_ok(chmod(there(name), mode));
}

static void assert_file_there(const char *name, const char *text, uid_t owner, mode_t mode)
{
	posix_as_root();
	expect_true(file_is(there(name), text));
	expect_equal(posix_stat(there(name)).st_uid, owner);
	expect_equal(posix_mode(there(name)), mode);
}

/* An ACL that lets the owner and Bob do everything. It makes the mode 0770. */
static const struct posix_acl for_bob = POSIX_ACL_FOR(BOB);

/* --- old attributes --- */

static void a_descriptor_gives_no_rights_to_a_file_that_root_took_over(void)
{
	const struct timespec times[2] = {{1, 0}, {1, 0}};

	root_puts_there("f", "draft", ALICE, 0644);
	as_alice();
	int fd = (int)expect_ok(open(here("f"), O_RDONLY));
	root_puts_there("f", "reviewed", ROOT, 0600);
	as_alice();
	expect_errno(EPERM, fchmod(fd, 04755));
	expect_errno(EPERM, fchmod(fd, 0666));
	expect_errno(EPERM, fchown(fd, ALICE, STAFF));
	expect_errno(EPERM, futimens(fd, times));
	expect_errno(EACCES, futimens(fd, NULL));
	expect_errno(EACCES, fsetxattr(fd, "user.a", "1", 1, 0));
	expect_errno(EPERM, fsetxattr(fd, ACCESS, &for_bob, sizeof(for_bob), 0));
	expect_errno(EPERM,
		     linkat(AT_FDCWD, proc_fd_path(fd), AT_FDCWD, here("g"), AT_SYMLINK_FOLLOW));
	/* These come last, because an open switches the inode to root's version. */
	expect_errno(EACCES, open(proc_fd_path(fd), O_WRONLY | O_TRUNC));
	expect_errno(EACCES, open(proc_fd_path(fd), O_RDONLY));
	expect_errno(EACCES, truncate(proc_fd_path(fd), 0));
	assert_file_there("f", "reviewed", ROOT, 0600);
}

/* Alice's "f" replaces the first byte of root's "new". */
static void open_descriptor_stays_writable_after_chown_and_clears_setuid(void)
{
	root_puts_there("f", "old", ALICE, 0644);
	as_alice();
	int fd = (int)expect_ok(open(here("f"), O_WRONLY));
	root_puts_there("f", "new", ROOT, 04711);
	as_alice();
	expect_ok(write(fd, "f", 1));
	expect_ok(close(fd));
	assert_file_there("f", "few", ROOT, 0711);
}

/* Alice's buffered "a" reaches root's "new", but her fchmod(2) does not. */
static void a_pending_mode_does_not_land_on_a_file_that_root_took_over(void)
{
	root_puts_there("f", "old", ALICE, 0644);
	as_alice();
	int fd = (int)expect_ok(open(here("f"), O_WRONLY));
	expect_ok(write(fd, "a", 1));
	expect_ok(fchmod(fd, 0666));
	root_puts_there("f", "new", ROOT, 0600);
	as_alice();
	expect_errno(EPERM, fchmod(fd, 0777));
	expect_ok(fsync(fd));
	expect_errno(EACCES, open(proc_fd_path(fd), O_RDONLY));
	assert_file_there("f", "aew", ROOT, 0600);
}

/* The close writes its one byte into the newer content, but must not restore mode and owner. */
static void a_pending_mode_does_not_undo_a_later_one(void)
{
	root_puts_there("f", "old", ALICE, 0644);
	int fd = (int)expect_ok(open(here("f"), O_WRONLY));
	expect_ok(write(fd, "n", 1));
	expect_ok(fchmod(fd, 0644));
	expect_ok(fchown(fd, ALICE, ALICE));
	root_puts_there("f", "secret", ROOT, 0600);
	expect_ok(close(fd));
	assert_file_there("f", "necret", ROOT, 0600);
}

/* The fchmod(2) looks like no change here, where the file still has 0600. It must reach the cluster
 * immediately all the same. */
static void fchmod_to_the_cached_mode_overrides_a_remote_chmod(void)
{
	root_puts_there("f", "old", ROOT, 0600);
	int fd = (int)expect_ok(open(here("f"), O_WRONLY));
	expect_ok(write(fd, "n", 1));
	root_puts_there("f", "new", ROOT, 0666);
	expect_ok(fchmod(fd, 0600));
	as_alice();
	expect_equal(try_open(there("f"), O_RDONLY), -EACCES);
}

/* Alice's "a" and root's "r" share one writeback, and both must reach the content "new". */
static void pending_futimens_of_a_former_owner_does_not_fail_roots_write(void)
{
	root_puts_there("f", "old", ALICE, 0600);
	int roots = (int)expect_ok(open(here("f"), O_WRONLY));
	as_alice();
	int fd = (int)expect_ok(open(here("f"), O_WRONLY));
	expect_ok(write(fd, "a", 1));
	expect_ok(futimens(fd, NULL));
	root_puts_there("f", "new", ROOT, 0644);
	expect_ok(fchown(roots, ROOT, ROOT));
	expect_ok(pwrite(roots, "r", 1, 1));
	expect_ok(fsync(roots));
	assert_file_there("f", "arw", ROOT, 0644);
}

/* Root creates f first, so Alice's fsync merges her new file into root's. After the unlink, no
 * store could check her fchmod(2), and the mount must refuse it. */
static void user_cannot_make_a_deleted_file_of_root_setuid(void)
{
	as_alice();
	int fd = (int)expect_ok(open(here("f"), O_RDWR | O_CREAT, 0666));
	expect_ok(write(fd, "a", 1));
	root_puts_there("f", "", ROOT, 0666);
	as_alice();
	expect_ok(fsync(fd));
	expect_ok(unlink(there("f")));
	expect_true(fchmod(fd, 04755) < 0);
	struct stat st;
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_mode & S_ISUID, 0);
}

/* Alice's new file merges into one that she owns, but whose group is BOB. She is not in that group,
 * so she may not set the bit after the unlink either. */
static void a_deleted_file_gets_no_setgid_for_another_group(void)
{
	struct stat st;

	as_alice();
	int fd = (int)expect_ok(open(here("f"), O_RDWR | O_CREAT, 0755));
	expect_ok(write(fd, "a", 1));
	root_puts_there("f", "", ALICE, 0755);
	expect_ok(chown(there("f"), ALICE, BOB));
	as_alice();
	expect_ok(fsync(fd));
	expect_ok(unlink(there("f")));
	expect_true(fchmod(fd, 02755) < 0);
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_mode & S_ISGID, 0);
}

/* The write beyond max_file= makes the close drop the content. If the chgrp were discarded, the
 * kernel would still cache the new group, and allow set-group-ID for it. */
static void a_writers_chgrp_is_not_discarded_with_its_content(void)
{
	root_puts_there("f", "1", ALICE, 0755);
	expect_ok(chown(there("f"), ALICE, BOB));
	as_alice();
	int fd = (int)expect_ok(open(here("f"), O_WRONLY)),
	    other = (int)expect_ok(open(here("f"), O_RDONLY));
	expect_ok(write(fd, "2", 1));
	expect_ok(fchown(fd, (uid_t)-1, ALICE));
	expect_ok(ftruncate(fd, 0));
	expect_errno(EFBIG, pwrite(fd, "3", 1, (off_t)1 << 40));
	expect_errno(EFBIG, close(fd));
	expect_ok(fchmod(other, 02755));
	expect_equal(posix_stat(there("f")).st_gid, ALICE);
}

static void writers_last_fchmod_overrides_an_earlier_remote_chmod(void)
{
	root_puts_there("f", "old", ROOT, 0644);
	int fd = (int)expect_ok(open(here("f"), O_WRONLY));
	expect_ok(write(fd, "new", 3));
	expect_ok(fchown(fd, ROOT, ROOT));
	expect_ok(fchmod(fd, 0744));
	expect_ok(chmod(there("f"), 0664));
	expect_ok(fchmod(fd, 0700));
	expect_ok(close(fd));
	assert_file_there("f", "new", ROOT, 0700);
}

/* Alice could only write the secret. The file is then rewritten and made readable, but her
 * descriptor still has the old version. Reopening it must not show that. */
static void wider_mode_does_not_expose_earlier_content(void)
{
	root_puts_there("f", "secret", ROOT, 0622);
	as_alice();
	int fd = (int)expect_ok(open(here("f"), O_WRONLY));
	root_puts_there("f", "public text", ROOT, 0666);
	as_alice();
	expect_ok(futimens(fd, NULL));
	expect_true(!file_is(proc_fd_path(fd), "secret"));
}

static bool is_empty(int fd)
{
	struct statx st;

	expect_ok(statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_SIZE, &st));
	return st.stx_size == 0;
}

/* Alice's write clears the bit, and the last close discards her data. The kernel's pages still hold
 * what the user wrote, and an O_PATH descriptor can execute them. */
static void a_deleted_file_gets_no_setuid_back_at_its_last_close(void)
{
	root_puts_there("f", "", ROOT, 04777);
	as_alice();
	int fd = (int)expect_ok(open(here("f"), O_WRONLY)),
	    held = (int)expect_ok(open(here("f"), O_PATH));
	posix_as_root();
	expect_ok(unlink(here("f")));
	as_alice();
	expect_ok(write(fd, "a", 1));
	expect_ok(close(fd));
	cluster_settle(cluster);
	expect_true(is_empty(held));
	expect_equal(mode_of(held), 0777);
}

/* Both files lose permissions after their unlink. The last close discards pending changes, but must
 * not bring the old modes back for an O_PATH descriptor. */
static void deleted_file_keeps_its_narrowed_mode_after_its_last_close(void)
{
	root_puts_there("f", "", ROOT, 0644);
	root_puts_there("g", "", ROOT, 04755);
	int fd = (int)expect_ok(open(here("f"), O_WRONLY)),
	    held = (int)expect_ok(open(here("f"), O_PATH));
	int program = (int)expect_ok(open(here("g"), O_RDONLY)),
	    held_program = (int)expect_ok(open(here("g"), O_PATH));
	expect_ok(unlink(here("f")));
	expect_ok(unlink(here("g")));
	expect_ok(fchmod(program, 0755));
	expect_ok(close(program));
	expect_ok(fchmod(fd, 0600));
	expect_ok(write(fd, "secret", 6));
	expect_ok(close(fd));
	cluster_settle(cluster);
	expect_true(is_empty(held));
	expect_equal(mode_of(held), 0600);
	expect_equal(mode_of(held_program), 0755);
}

/* Copies sleep(1) to the other machine, with `last` as one more byte. */
static void put_program_there(const char *name, char last, uid_t owner, mode_t mode)
{
	size_t size;
	char *program = file_load("/bin/sleep", &size);

	program[size] = last;
	expect_equal(file_put(there(name), O_TRUNC, program, size + 1), 0);
	free(program);
	expect_ok(chown(there(name), owner, owner));
	expect_ok(chmod(there(name), mode));
}

static bool runs_from_here(void *ctx)
{
	char name[4096] = "";

	return readlink(path("/proc/%d/exe", *(int *)ctx), name, sizeof(name) - 1) > 0 &&
	       strstr(name, here("sleep"));
}

/* Alice's program runs while root replaces its content and makes it set-user-ID. A lock would
 * refresh the inode, which must keep the mode 0755. The daemon cannot distinguish a running program
 * from an execve(2) that has yet to read the mode. */
static void a_program_that_runs_gets_no_setuid_of_later_content(void)
{
	int status;

	put_program_there("sleep", 'a', ALICE, 0755);
	int fd = (int)expect_ok(open(here("sleep"), O_RDONLY));
	int pid = run_spawn((const char *const[]){here("sleep"), "60", NULL}, "/dev/null");
	expect_true(wait_until(runs_from_here, &pid, /*limit_ms=*/30000));
	put_program_there("sleep", 'b', ROOT, 04755);
	expect_ok(flock(fd, LOCK_SH));
	mode_t held = mode_of(fd), named = posix_mode(here("sleep"));
	kill(pid, SIGKILL);
	expect_true(await_child_exit(pid, /*limit_ms=*/30000, &status));
	expect_equal(held, 0755);
	expect_equal(named, 04755);
}

/* The file is no valid program, so ENOEXEC shows that the kernel has opened it. */
static void exec_of_an_outdated_setuid_program_fails_with_estale(void)
{
	root_puts_there("f", "no program", ROOT, 04755);
	int fd = (int)expect_ok(open(here("f"), O_RDONLY));
	root_puts_there("f", "mended", ROOT, 04755);
	expect_ok(access(here("f"), F_OK));
	as_alice();
	expect_errno(ESTALE, execl(proc_fd_path(fd), "f", (char *)NULL));
	expect_errno(ENOEXEC, execl(here("f"), "f", (char *)NULL));
}

/* Makes a private file, and begins to overwrite it with "public". Returns the open descriptor. */
static int overwrite_secret(const char *name)
{
	root_puts_there(name, "secret", ROOT, 0600);
	int fd = (int)expect_ok(open(here(name), O_WRONLY | O_TRUNC));
	expect_ok(write(fd, "public", 6));
	return fd;
}

static void chmod_and_chown(void)
{
	expect_ok(chmod(here("mode"), 0644));
	expect_ok(chown(here("owner"), BOB, BOB));
}

/* cp -p sets the mode through an ACL. In a shell, a process other than the writer sets the mode.
 * Each file is opened up while its new content is still pending. Bob must read only that content,
 * and no secret in NAME@-1, the previous version. */
static void wider_permissions_do_not_expose_overwritten_content(void)
{
	const char *const names[] = {"acl", "mode", "owner"};

	expect_ok(fsetxattr(overwrite_secret("acl"), ACCESS, &for_bob, sizeof(for_bob), 0));
	overwrite_secret("mode");
	overwrite_secret("owner");
	posix_in_child(chmod_and_chown);
	posix_as(BOB, BOB, BOB);
	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
		posix_failure_context("%s", names[i]);
		expect_true(file_is(there(names[i]), "public"));
		expect_true(!file_is(path("%s@-1", there(names[i])), "secret"));
	}
}

/* The descriptor still has "a secret", which was replaced there. Making the file readable must not
 * let Alice reopen that version. */
static void writers_fchmod_does_not_expose_an_old_version(void)
{
	root_puts_there("f", "a secret", ROOT, 0600);
	int fd = (int)expect_ok(open(here("f"), O_WRONLY));
	root_puts_there("f", "a public", ROOT, 0600);
	expect_ok(write(fd, "A", 1));
	expect_ok(fchmod(fd, 0644));
	as_alice();
	expect_true(!file_is(proc_fd_path(fd), "A secret"));
}

static void new_owner_of_a_truncated_deleted_file_cannot_read_its_old_content(void)
{
	root_puts_there("f", "secret", ROOT, 0600);
	int fd = (int)expect_ok(open(here("f"), O_WRONLY)),
	    held = (int)expect_ok(open(here("f"), O_PATH));
	expect_ok(unlink(here("f")));
	expect_ok(ftruncate(fd, 0));
	expect_ok(fchown(fd, ALICE, ALICE));
	expect_ok(close(fd));
	/* This write gives the RELEASE time to arrive. A stat of the file would tell the kernel its
	 * owner. */
	expect_equal(file_write(here("g"), "1"), 0);
	as_alice();
	chmod(proc_fd_path(held), 0644);
	expect_true(!file_is(proc_fd_path(held), "secret"));
}

/* The kernel copies a write into its pages first. A refused write clears no set-ID bit. So no
 * reader may get the refused bytes from those pages. */
static void a_refused_write_is_not_read(void)
{
	static char page[4096], got[sizeof(page)];

	root_puts_there("f", "", ROOT, 0666);
	expect_ok(truncate(there("f"), 1 << 20));
	as_alice();
	int reader = (int)expect_ok(open(here("f"), O_RDONLY)),
	    other = (int)expect_ok(open(here("f"), O_WRONLY));
	int fd = (int)expect_ok(open(here("f"), O_WRONLY));
	/* One writeback holds a limited number of separate ranges. */
	for (off_t at = 2 * sizeof(page); at < 1 << 20 && pwrite(fd, "", 1, at) == 1;)
		at += 2;
	memset(page, 'a', sizeof(page));
	expect_errno(EFBIG, pwrite(fd, page, sizeof(page), 0));
	expect_ok(fsync(other));
	/* The reply to this GETATTR waits until the old pages are dropped. */
	mode_of(reader);
	expect_ok(read(reader, got, sizeof(got)));
	expect_equal(got[0], 0);
}

static void a_held_directory_gives_no_rights_after_root_took_it_over(void)
{
	expect_ok(mkdir(there("d"), 0777));
	root_puts_there("d/f", "1", ROOT, 0644);
	expect_ok(chown(there("d"), ALICE, ALICE));
	as_alice();
	int dir = (int)expect_ok(open(here("d"), O_RDONLY));
	posix_as_root();
	expect_ok(chown(there("d"), ROOT, ROOT));
	expect_ok(chmod(there("d"), 0755));
	as_alice();
	expect_errno(EPERM, fchmod(dir, 0777));
	expect_errno(EACCES, mkdirat(dir, "sub", 0755));
	expect_errno(EACCES, openat(dir, "new", O_WRONLY | O_CREAT, 0644));
	expect_errno(EACCES, unlinkat(dir, "f", 0));
	posix_as_root();
	expect_ok(rename(there("d"), there("moved")));
	as_alice();
	expect_true(fchmod(dir, 0777) < 0);
	expect_true(fsetxattr(dir, DEFAULT, &for_bob, sizeof(for_bob), 0) < 0);
	expect_equal(posix_mode(there("moved")), 0755);
}

/* The kernel's owner checks use cached attributes, even after an invalidation. So this test waits
 * out the period in which the daemon checks every call. */
static void former_owner_is_still_refused_after_the_settle_period(void)
{
	root_puts_there("f", "1", ALICE, 0644);
	expect_ok(mkdir(there("d"), 0755));
	expect_ok(chown(there("d"), ALICE, ALICE));
	as_alice();
	const int fds[] = {(int)expect_ok(open(here("f"), O_RDONLY)),
			   (int)expect_ok(open(here("d"), O_RDONLY))};
	posix_as_root();
	expect_ok(chown(there("f"), BOB, BOB));
	expect_ok(chown(there("d"), BOB, BOB));
	nanosleep(&(struct timespec){.tv_sec = PERMISSION_SETTLE_NS / 1000000000,
				     .tv_nsec = 500000000},
		  NULL);
	as_alice();
	for (int i = 0; i < 2; i++) {
		expect_errno(EPERM, fchmod(fds[i], 06777));
		expect_errno(EPERM, fchown(fds[i], ALICE, ALICE));
		expect_errno(EPERM, fsetxattr(fds[i], ACCESS, &for_bob, sizeof(for_bob), 0));
	}
	assert_file_there("f", "1", BOB, 0644);
}

struct slow_write {
	int fd;
	void *page;
};

static void *write_slowly(void *ctx)
{
	const struct slow_write *w = ctx;

	return pwrite(w->fd, w->page, 1, 1) == 1 ? ctx : NULL;
}

/* The kernel takes no attributes during a write that extends the file. This write waits for its
 * buffer until the period has passed in which the daemon checks every call. */
static void an_old_owner_does_not_reopen_a_busy_file(void)
{
	const size_t size = (size_t)getpagesize();
	struct pollfd fault = {(int)syscall(SYS_userfaultfd, O_CLOEXEC | O_NONBLOCK), POLLIN, 0};
	pthread_t writer;

	if (fault.fd < 0) {
		note("userfaultfd(2) is not available");
		skip();
	}
	root_puts_there("f", "1", ALICE, 0600);
	struct slow_write w = {(int)expect_ok(open(here("f"), O_WRONLY)),
			       mmap(NULL, size, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)};
	struct uffdio_register range = {.range = {(uintptr_t)w.page, size},
					.mode = UFFDIO_REGISTER_MODE_MISSING};
	expect_ok(ioctl(fault.fd, UFFDIO_API, &(struct uffdio_api){.api = UFFD_API}));
	expect_ok(ioctl(fault.fd, UFFDIO_REGISTER, &range));
	assert_int_equal(pthread_create(&writer, NULL, write_slowly, &w), 0);
	expect_equal(poll(&fault, 1, 30000), 1);
	expect_ok(chown(there("f"), BOB, BOB));
	expect_equal(posix_stat(here("f")).st_uid, BOB);
	nanosleep(&(struct timespec){.tv_sec = PERMISSION_SETTLE_NS / 1000000000,
				     .tv_nsec = 200000000},
		  NULL);
	/* seteuid(3) would wait for the other thread. */
	setfsuid(ALICE);
	expect_errno(EACCES, open(proc_fd_path(w.fd), O_RDWR));
	expect_errno(EACCES, open(proc_fd_path(w.fd), O_RDONLY));
	setfsuid(0);
	close(fault.fd);
	pthread_join(writer, NULL);
	munmap(w.page, size);
}

/* Root's descriptors stay open there. Their changes of permissions must bind Alice here
 * immediately, although the truncation of "closed" is still pending. */
static void writers_fchown_and_fchmod_revoke_access_before_its_close(void)
{
	root_puts_there("given", "old", ALICE, 0644);
	root_puts_there("closed", "old", ROOT, 0666);
	int given = (int)expect_ok(open(there("given"), O_WRONLY)),
	    closed = (int)expect_ok(open(there("closed"), O_WRONLY | O_TRUNC));
	expect_ok(write(given, "new", 3));
	expect_ok(fchown(given, ROOT, ROOT));
	expect_ok(fchmod(closed, 0644));
	as_alice();
	expect_errno(EPERM, chmod(here("given"), 0666));
	expect_equal(try_open(here("closed"), O_WRONLY), -EACCES);
	expect_true(file_is(here("closed"), "old"));
}

/* The kernel opens a FIFO without a request, so the daemon must tell it the new mode, even after
 * the unlink. */
static void a_held_fifo_gets_new_permissions(void)
{
	expect_ok(mkfifo(there("fifo"), 0666));
	as_alice();
	int fd = (int)expect_ok(open(here("fifo"), O_PATH));
	posix_as_root();
	expect_ok(chmod(there("fifo"), 0600));
	expect_ok(unlink(there("fifo")));
	cluster_settle(cluster);
	as_alice();
	expect_equal(try_open(proc_fd_path(fd), O_RDWR), -EACCES);
}

static void a_supplementary_group_counts_right_after_a_change(void)
{
	expect_ok(mkdir(there("d"), 0777));
	as_alice();
	expect_equal(file_write(here("d/f"), "1"), 0);
	posix_as_root();
	expect_ok(chown(there("d"), ROOT, STAFF));
	expect_ok(chmod(there("d"), 0770));
	as_alice();
	expect_equal(file_write(here("d/g"), "2"), 0);
	expect_ok(mkdir(here("d/sub"), 0755));
	expect_ok(unlink(here("d/f")));
}

/* --- set-user-ID and set-group-ID --- */

/* The kernel passes chown(-1, -1) on without a check, although it clears set-ID bits. Alice's calls
 * must neither clear root's bits nor restore the cached mode 0666. */
static void chown_without_ids_changes_no_file_of_another_user(void)
{
	root_puts_there("program", "1", ROOT, 06755);
	root_puts_there("f", "1", ROOT, 0666);
	as_alice();
	expect_errno(EPERM, chown(here("program"), (uid_t)-1, (gid_t)-1));
	int fd = (int)expect_ok(open(here("f"), O_RDONLY));
	root_puts_there("f", "2", ROOT, 0600);
	as_alice();
	expect_ok(fchown(fd, (uid_t)-1, (gid_t)-1));
	assert_file_there("program", "1", ROOT, 06755);
	assert_file_there("f", "2", ROOT, 0600);
}

/* The kernel here has cached 0666. The call must only clear the set-user-ID bit of the newest
 * mode. */
static void chown_without_ids_by_root_restores_no_cached_mode(void)
{
	root_puts_there("f", "1", ROOT, 0666);
	int fd = (int)expect_ok(open(here("f"), O_RDONLY));
	root_puts_there("f", "2", ROOT, 04700);
	expect_ok(fchown(fd, (uid_t)-1, (gid_t)-1));
	assert_file_there("f", "2", ROOT, 0700);
}

static void write_from_outside_the_files_group_clears_setgid(void)
{
	root_puts_there("outsider", "1", ROOT, 02666);
	root_puts_there("member", "1", STAFF, 02666);
	root_puts_there("program", "1", ROOT, 04777);
	as_alice();
	expect_equal(file_append(here("outsider"), "2"), 0);
	expect_equal(file_append(here("member"), "2"), 0);
	int fd = (int)expect_ok(open(here("program"), O_WRONLY | O_APPEND));
	expect_ok(write(fd, "2", 1));
	struct statx cached;
	expect_ok(statx(fd, "", AT_EMPTY_PATH, STATX_MODE, &cached));
	expect_equal(cached.stx_mode & 07777, 0777);
	expect_ok(close(fd));
	assert_file_there("outsider", "12", ROOT, 0666);
	assert_file_there("member", "12", STAFF, 02666);
	assert_file_there("program", "12", ROOT, 0777);
}

static void truncating_an_empty_file_from_outside_its_group_clears_setgid(void)
{
	root_puts_there("f", "", ROOT, 02666);
	as_alice();
	expect_ok(truncate(here("f"), 0));
	assert_file_there("f", "", ROOT, 0666);
}

/* Root sets the ACL through a descriptor from before the rename. It changes the permission bits to
 * 0770, and must keep the set-group-ID bit. */
static void an_acl_leaves_setgid_on_a_directory_that_has_moved(void)
{
	expect_ok(mkdir(there("d"), 0777));
	expect_ok(chown(there("d"), ALICE, STAFF));
	expect_ok(chmod(there("d"), 02777));
	int fd = (int)expect_ok(open(here("d"), O_PATH));
	expect_ok(rename(there("d"), there("e")));
	expect_equal(posix_mode(here("e")), 02777);
	expect_ok(setxattr(proc_fd_path(fd), ACCESS, &for_bob, sizeof(for_bob), 0));
	expect_equal(mode_of((int)expect_ok(open(there("e"), O_RDONLY))), 02770);
}

/* Returns the mode after Alice has set an ACL through a descriptor that is older than a chgrp. */
static mode_t mode_after_chgrp_and_acl(const char *name, gid_t before, gid_t after)
{
	root_puts_there(name, "1", ALICE, 0755);
	expect_ok(chown(there(name), ALICE, before));
	int fd = (int)expect_ok(open(here(name), O_RDONLY));
	expect_equal(file_write(there(name), "2"), 0);
	expect_ok(chown(there(name), ALICE, after));
	expect_ok(chmod(there(name), 02755));
	as_alice();
	expect_ok(fsetxattr(fd, ACCESS, &for_bob, sizeof(for_bob), 0));
	posix_as_root();
	return posix_mode(there(name));
}

/* Returns the mode after Alice has called fchown(2) on a descriptor that is older than a chgrp. */
static mode_t mode_after_chgrp_and_chown(const char *name, gid_t before, gid_t after)
{
	root_puts_there(name, "1", ALICE, 0644);
	expect_ok(chown(there(name), ALICE, before));
	expect_ok(chmod(there(name), 02644));
	int fd = (int)expect_ok(open(here(name), O_RDONLY));
	expect_equal(file_write(there(name), "2"), 0);
	expect_ok(chown(there(name), ALICE, after));
	as_alice();
	expect_ok(fchown(fd, ALICE, (gid_t)-1));
	posix_as_root();
	return posix_mode(there(name));
}

/* Returns the mode after Alice has truncated a file through a descriptor older than a chgrp. */
static mode_t mode_after_chgrp_and_truncate(const char *name, gid_t before, gid_t after)
{
	root_puts_there(name, "1", ROOT, 0666);
	expect_ok(chown(there(name), ROOT, before));
	expect_ok(chmod(there(name), 02666));
	int fd = (int)expect_ok(open(here(name), O_WRONLY));
	expect_equal(file_write(there(name), "2"), 0);
	expect_ok(chown(there(name), ROOT, after));
	expect_true(file_is(here(name), "2"));
	as_alice();
	expect_ok(ftruncate(fd, 0));
	expect_ok(fsync(fd));
	posix_as_root();
	return posix_mode(there(name));
}

/* The arguments are the file's old and new group. Alice is in STAFF, but not in BOB. */
static void the_newest_group_decides_whether_a_call_takes_setgid_away(void)
{
	expect_equal(mode_after_chgrp_and_acl("member", BOB, STAFF), 02770);
	expect_equal(mode_after_chgrp_and_acl("outsider", STAFF, BOB), 0770);
	expect_equal(mode_after_chgrp_and_chown("member2", BOB, STAFF), 02644);
	expect_equal(mode_after_chgrp_and_chown("outsider2", STAFF, BOB), 0644);
	expect_equal(mode_after_chgrp_and_truncate("member3", BOB, STAFF), 02666);
	expect_equal(mode_after_chgrp_and_truncate("outsider3", STAFF, BOB), 0666);
}

static void group_member_can_link_a_file_after_its_write_cleared_setgid(void)
{
	root_puts_there("f", "1", ROOT, 0775);
	expect_ok(chown(there("f"), ROOT, STAFF));
	expect_ok(chmod(there("f"), 02775));
	as_alice();
	int fd = (int)expect_ok(open(here("f"), O_WRONLY));
	expect_ok(write(fd, "2", 1));
	expect_ok(fsync(fd));
	expect_ok(link(here("f"), here("g")));
}

/* --- new files --- */

/* When two machines create one name, the later file's writes normally go into the earlier file.
 * Here Alice may not write root's file, so she gets EEXIST, and reads only her own data. */
static void a_users_new_file_does_not_merge_into_roots(void)
{
	as_alice();
	int fd = (int)expect_ok(open(here("f"), O_RDWR | O_CREAT | O_APPEND, 0644));
	expect_ok(write(fd, "alice", 5));
	expect_ok(fchmod(fd, 0666));
	root_puts_there("roots", "secret", ROOT, 0600);
	expect_ok(rename(there("roots"), there("f")));
	as_alice();
	expect_errno(EEXIST, fsync(fd));
	char text[16] = "";
	expect_ok(pread(fd, text, sizeof(text) - 1, 0));
	expect_true(strcmp(text, "alice") == 0);
	expect_errno(EEXIST, close(fd));
	assert_file_there("f", "secret", ROOT, 0600);
}

/* Root's open reserves the name, so Alice's create fails. Her rename does take the name, and root's
 * secret must then not land in her file. */
static void roots_new_file_does_not_merge_into_a_users(void)
{
	int fd = (int)expect_ok(open(there("f"), O_WRONLY | O_CREAT, 0600));
	expect_ok(write(fd, "secret", 6));
	as_alice();
	expect_equal(file_write(here("f"), "alice"), -EACCES);
	expect_equal(file_write(here("own"), "alice"), 0);
	expect_ok(rename(here("own"), here("f")));
	posix_as_root();
	expect_errno(EEXIST, close(fd));
	assert_file_there("f", "alice", ALICE, 0644);
}

/* Alice has opened the new file while it was readable. A merge would let her descriptor read the
 * private key. */
static void once_readable_new_file_does_not_merge_into_a_private_file(void)
{
	root_puts_there("key", "a secret", ROOT, 0600);
	int fd = (int)expect_ok(open(here("f"), O_WRONLY | O_CREAT, 0644));
	expect_ok(write(fd, "A", 1));
	as_alice();
	expect_ok(open(here("f"), O_RDONLY));
	posix_as_root();
	expect_ok(fchmod(fd, 0600));
	expect_ok(rename(there("key"), there("f")));
	expect_errno(EEXIST, close(fd));
	assert_file_there("f", "a secret", ROOT, 0600);
}

static void user_cannot_take_a_name_that_root_reserved_with_o_excl(void)
{
	expect_ok(chmod(there(""), 01777));
	int fd = (int)expect_ok(open(there("f"), O_WRONLY | O_CREAT | O_EXCL, 0600));
	as_alice();
	expect_equal(file_write(here("f"), "alice"), -EACCES);
	expect_equal(file_write(here("g"), "alice"), 0);
	expect_errno(EPERM, rename(here("g"), here("f")));
	posix_as_root();
	expect_ok(write(fd, "secret", 6));
	expect_ok(close(fd));
	assert_file_there("f", "secret", ROOT, 0600);
}

static void an_exclusive_file_never_merges(void)
{
	root_puts_there("g", "the renamed file", ROOT, 0644);
	int fd = (int)expect_ok(open(here("f"), O_WRONLY | O_CREAT | O_EXCL, 0644));
	expect_ok(write(fd, "old", 3));
	expect_ok(rename(there("g"), there("f")));
	expect_errno(EEXIST, close(fd));
	assert_file_there("f", "the renamed file", ROOT, 0644);
}

static void two_new_files_of_one_user_merge(void)
{
	as_alice();
	int fd = (int)expect_ok(open(here("log"), O_WRONLY | O_CREAT | O_APPEND, 0666));
	expect_ok(write(fd, "b", 1));
	expect_equal(file_append(there("log"), "a"), 0);
	expect_ok(close(fd));
	expect_true(file_is(there("log"), "ab"));
}

static void members_of_a_group_append_to_one_new_file(void)
{
	expect_ok(chown(there(""), ROOT, STAFF));
	expect_ok(chmod(there(""), 02770));
	as_alice();
	int alice = (int)expect_ok(open(here("log"), O_WRONLY | O_CREAT | O_APPEND, 0660));
	expect_ok(write(alice, "a", 1));
	posix_as(BOB, BOB, STAFF);
	int bob = (int)expect_ok(open(there("log"), O_WRONLY | O_CREAT | O_APPEND, 0660));
	expect_ok(write(bob, "b", 1));
	expect_ok(close(bob));
	as_alice();
	expect_ok(close(alice));
	expect_true(file_is(there("log"), "ba"));
}

static void a_new_file_does_not_appear_in_a_directory_that_root_took_over(void)
{
	expect_ok(mkdir(there("d"), 0777));
	as_alice();
	int fd = (int)expect_ok(open(here("d/job"), O_WRONLY | O_CREAT, 0644));
	expect_ok(write(fd, "1", 1));
	posix_as_root();
	expect_ok(chmod(there("d"), 0755));
	as_alice();
	expect_errno(EACCES, close(fd));
	expect_errno(ENOENT, access(there("d/job"), F_OK));
}

static void a_harmless_change_of_its_directory_keeps_a_new_file(void)
{
	expect_ok(mkdir(there("d"), 0770));
	expect_ok(chown(there("d"), ROOT, STAFF));
	as_alice();
	int fd = (int)expect_ok(open(here("d/f"), O_WRONLY | O_CREAT, 0644));
	expect_ok(write(fd, "1", 1));
	posix_as_root();
	expect_ok(chmod(there("d"), 0775));
	as_alice();
	expect_ok(close(fd));
	assert_file_there("d/f", "1", ALICE, 0644);
}

/* The file is not published yet, but O_EXCL has reserved its name in the cluster. */
static void a_directory_with_roots_new_file_is_not_empty(void)
{
	expect_ok(mkdir(there("d"), 0755));
	int fd = (int)expect_ok(open(there("d/f"), O_WRONLY | O_CREAT | O_EXCL, 0600));
	as_alice();
	expect_errno(ENOTEMPTY, rmdir(here("d")));
	expect_ok(fsync(fd));
}

/* "plain" is created without a default ACL, and published with one. For "heir" it is the
 * reverse. */
static void a_new_file_has_the_default_acl_of_its_creation(void)
{
	int plain = (int)expect_ok(open(here("plain"), O_WRONLY | O_CREAT, 0660));
	expect_ok(setxattr(there(""), DEFAULT, &for_bob, sizeof(for_bob), 0));
	int heir = (int)expect_ok(open(here("heir"), O_WRONLY | O_CREAT, 0660));
	expect_ok(fsync(plain));
	expect_ok(removexattr(there(""), DEFAULT));
	expect_ok(fsync(heir));
	posix_as(BOB, BOB, BOB);
	expect_equal(try_open(there("plain"), O_RDONLY), -EACCES);
	expect_equal(try_open(there("heir"), O_RDWR), 0);
}

/* --- directories --- */

static void chmod_of_the_mount_root_is_enforced_on_other_nodes(void)
{
	root_puts_there("f", "1", ROOT, 0644);
	as_alice();
	expect_true(file_is(here("f"), "1"));
	posix_as_root();
	expect_ok(chmod(cluster->nodes[0].mount, 0700));
	as_alice();
	expect_equal(try_open(here("f"), O_RDONLY), -EACCES);
	posix_as_root();
	cluster_settle(cluster);
	expect_equal(posix_mode(cluster->nodes[1].mount), 0700);
	expect_ok(chmod(cluster->nodes[1].mount, 0755));
	expect_ok(chmod(cluster->nodes[0].mount, 0755));
}

static void chmod_700_of_a_directory_is_enforced_immediately_on_other_nodes(void)
{
	expect_ok(mkdir(there("a"), 0755));
	expect_ok(mkdir(there("a/b"), 0755));
	root_puts_there("a/b/f", "1", ROOT, 0644);
	for (int i = 0; i < scaled_count(400); i++) {
		expect_ok(chmod(here("a"), 0755));
		as_alice();
		expect_equal(try_open(here("a/b/f"), O_RDONLY), 0);
		posix_as_root();
		expect_ok(chmod(there("a"), 0700));
		as_alice();
		expect_equal(try_open(here(i % 2 ? "a/b/f" : "a/b"), O_RDONLY), -EACCES);
		posix_as_root();
	}
}

/* Alice makes a call in "a/b" after root has closed "a" on the other machine. The descriptor
 * `below` stands for a call by path, which the kernel has let pass "a" by its old mode. The kernel
 * has the directory "a/b/c" cached, so a call on it sends no LOOKUP. The daemon checks ancestors
 * only for a while after a change, so a late call says nothing. */
static void assert_eacces_after_chmod_700_of_ancestor(int (*call)(int below))
{
	static const char *const names[] = {"a/b", "a/b/c", "open", "open/c"};
	bool in_time = false;
	int result = 0;

	expect_ok(mkdir(there("a"), 0755));
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		expect_ok(mkdir(there(names[i]), 0755));
		expect_ok(chown(there(names[i]), ALICE, ALICE));
	}
	root_puts_there("a/b/f", "1", ROOT, 0644);
	int below = (int)expect_ok(open(here("a/b"), O_PATH));
	for (int i = 0; i < 20 && !in_time; i++) {
		expect_ok(chmod(here("a"), 0755));
		posix_stat(here("a/b/c"));
		double began = now_seconds();
		expect_ok(chmod(there("a"), 0700));
		as_alice();
		result = call(below) < 0 ? -errno : 0;
		in_time = now_seconds() - began < PERMISSION_SETTLE_NS / 1e9;
		posix_as_root();
	}
	expect_true(in_time);
	expect_equal(result, -EACCES);
}

static int open_a_file(int below)
{
	return openat(below, "f", O_RDONLY);
}

static int chmod_a_directory(int below)
{
	return fchmodat(below, "c", 0777, 0);
}

static int set_an_acl_of_a_directory(int below)
{
	return setxattr(path("%s/c", proc_fd_path(below)), ACCESS, &for_bob, sizeof(for_bob), 0);
}

/* The kernel looks up the target of each rename, except that of an exchange. */
static int exchange_with_a_directory(int below)
{
	return renameat2(AT_FDCWD, here("open/c"), below, "c", RENAME_EXCHANGE);
}

/* getxattr(2) passes no barrier, so an open first makes this machine catch up. */
static int get_an_xattr_of_a_directory(int below)
{
	expect_equal(try_open(here("open"), O_RDONLY), 0);
	return (int)getxattr(path("%s/c", proc_fd_path(below)), "user.a", NULL, 0);
}

static void open_is_refused_if_an_ancestor_became_private_during_the_walk(void)
{
	assert_eacces_after_chmod_700_of_ancestor(open_a_file);
}

static void chmod_is_refused_if_an_ancestor_became_private_during_the_walk(void)
{
	assert_eacces_after_chmod_700_of_ancestor(chmod_a_directory);
}

static void setfacl_is_refused_if_an_ancestor_became_private_during_the_walk(void)
{
	assert_eacces_after_chmod_700_of_ancestor(set_an_acl_of_a_directory);
}

static void getxattr_is_refused_if_an_ancestor_became_private_during_the_walk(void)
{
	assert_eacces_after_chmod_700_of_ancestor(get_an_xattr_of_a_directory);
}

static void exchange_is_refused_if_an_ancestor_became_private_during_the_walk(void)
{
	assert_eacces_after_chmod_700_of_ancestor(exchange_with_a_directory);
}

/* Alice works in app/tls, which root renames. Root then builds a private tree at the old path. Her
 * relative calls must stay in the old, empty directory. */
static void a_working_directory_shows_nothing_of_the_tree_in_its_place(void)
{
	expect_ok(mkdir(there("app"), 0755));
	expect_ok(mkdir(there("app/tls"), 0755));
	expect_ok(chdir(here("app/tls")));
	/* The kernel now keeps the attributes and the ACL, so later calls begin with a LOOKUP. */
	as_alice();
	expect_ok(statx(AT_FDCWD, ".", AT_STATX_FORCE_SYNC, STATX_MODE, &(struct statx){0}));
	expect_errno(ENOENT, open("key", O_RDONLY));
	posix_as_root();
	expect_ok(rename(there("app"), there("old")));
	expect_ok(mkdir(there("app"), 0700));
	as_alice();
	expect_errno(ENOENT, open("key", O_RDONLY));
	posix_as_root();
	expect_ok(mkdir(there("app/tls"), 0755));
	expect_ok(setxattr(there("app/tls"), "user.a", "1", 1, 0));
	root_puts_there("app/tls/key", "secret", ROOT, 0644);
	as_alice();
	expect_errno(ENOENT, open("key", O_RDONLY));
	expect_errno(ENOENT, open("no such name", O_RDONLY));
	expect_errno(ENOENT, open("key@", O_RDONLY));
	expect_ok(open(".", O_RDONLY));
	expect_errno(ENODATA, getxattr(".", "user.a", NULL, 0));
	expect_errno(ENODATA, getxattr(".", DEFAULT, NULL, 0));
}

/* The two open directories have no ACL. Those that take their paths have one, which Alice must not
 * get. */
static void a_working_directory_shows_no_acl_of_the_tree_in_its_place(void)
{
	expect_ok(mkdir(there("app"), 0755));
	expect_ok(mkdir(there("app/moved"), 0755));
	expect_ok(mkdir(there("app/removed"), 0755));
	int moved = (int)expect_ok(open(here("app/moved"), O_RDONLY));
	int removed = (int)expect_ok(open(here("app/removed"), O_RDONLY));
	expect_ok(rmdir(there("app/removed")));
	expect_ok(rename(there("app"), there("old")));
	expect_ok(mkdir(there("app"), 0700));
	expect_ok(mkdir(there("app/moved"), 0755));
	expect_ok(mkdir(there("app/removed"), 0755));
	expect_ok(setxattr(there("app/moved"), ACCESS, &for_bob, sizeof(for_bob), 0));
	expect_ok(setxattr(there("app/removed"), ACCESS, &for_bob, sizeof(for_bob), 0));
	/* This lookup passes a read barrier, so this machine has all the changes. */
	expect_errno(ENOENT, access(here("barrier"), F_OK));
	as_alice();
	expect_true(fgetxattr(moved, ACCESS, NULL, 0) < 0);
	expect_true(fgetxattr(removed, ACCESS, NULL, 0) < 0);
}

static void chmod_is_enforced_on_a_directory_that_moved_away_and_back(void)
{
	expect_ok(mkdir(there("d"), 0755));
	expect_ok(mkdir(there("other"), 0755));
	expect_ok(chdir(here("d")));
	for (int i = 0; i < 2; i++) {
		expect_ok(
			renameat2(AT_FDCWD, there("d"), AT_FDCWD, there("other"), RENAME_EXCHANGE));
		expect_equal(try_open(here("d"), O_RDONLY), 0);
	}
	expect_ok(chmod(there("d"), 0700));
	root_puts_there("d/key", "secret", ROOT, 0644);
	as_alice();
	expect_errno(EACCES, open("key", O_RDONLY));
}

/* Each round replaces d there, and uses the cached path here. Root's chmod must make the new
 * directory sticky, so the one that has just left is sticky only from the round before. */
static void a_path_leads_into_a_directory_that_was_just_replaced(void)
{
	expect_ok(mkdir(there("d"), 0777));
	for (int i = 0; i < scaled_count(200); i++) {
		as_alice();
		expect_equal(try_open(here("d"), O_RDONLY), 0);
		posix_as_root();
		expect_ok(rename(there("d"), there(path("old%d", i))));
		expect_ok(mkdir(there("d"), 0777));
		expect_equal(file_write(there("d/f"), "1"), 0);
		as_alice();
		if (i % 3 == 0)
			expect_true(file_is(here("d/f"), "1"));
		else if (i % 3 == 1)
			expect_ok(mkdir(here("d/sub"), 0755));
		posix_as_root();
		expect_ok(chmod(here("d"), 01777));
		expect_equal(posix_mode(there(path("old%d", i))) & 01000, i ? 01000 : 0);
	}
}

/* The open, public directory swaps names with a private one. Alice can still create in it, but
 * can't reach the secret either through the descriptor or by path. */
static void a_held_directory_keeps_its_own_rights_and_names(void)
{
	expect_ok(mkdir(there("d"), 0777));
	expect_ok(mkdir(there("private"), 0700));
	root_puts_there("private/secret", "1", ROOT, 0666);
	int fd = (int)expect_ok(open(here("d"), O_PATH));
	expect_ok(renameat2(AT_FDCWD, there("d"), AT_FDCWD, there("private"), RENAME_EXCHANGE));
	as_alice();
	expect_errno(ENOENT, openat(fd, "secret", O_PATH));
	expect_ok(close((int)expect_ok(openat(fd, "new", O_WRONLY | O_CREAT | O_EXCL, 0666))));
	expect_ok(access(here("private/new"), F_OK));
	expect_errno(EACCES, open(here("d/secret"), O_PATH));
}

/* The descriptor must keep the mode 0700, after an exchange with a public directory, and after that
 * one is renamed over it. */
static void a_held_directory_shows_no_attributes_of_its_successor(void)
{
	expect_ok(mkdir(there("d"), 0700));
	expect_ok(mkdir(there("e"), 0777));
	int fd = (int)expect_ok(open(here("d"), O_PATH));
	expect_ok(renameat2(AT_FDCWD, there("d"), AT_FDCWD, there("e"), RENAME_EXCHANGE));
	expect_equal(posix_mode(here("e")), 0700);
	expect_equal(mode_of(fd), 0700);
	expect_ok(rename(there("d"), there("e")));
	expect_equal(try_open(here("e"), O_RDONLY), 0);
	expect_equal(mode_of(fd), 0700);
}

static void exchange_there(const char *name, const char *name2)
{
	expect_ok(renameat2(AT_FDCWD, there(name), AT_FDCWD, there(name2), RENAME_EXCHANGE));
	cluster_settle(cluster);
}

/* Makes "e", where any user could have put the link "f" to root's file "shadow". */
static void plant_link(void)
{
	expect_ok(mkdir(there("e"), 0777));
	root_puts_there("shadow", "secret", ROOT, 0600);
	expect_ok(symlink(there("shadow"), there("e/f")));
}

/* If root's call went to the directory that now has the old path, it would follow the planted link,
 * and make "shadow" writable for all. */
static void fchmodat_follows_its_directory_through_a_remote_exchange(void)
{
	expect_ok(mkdir(there("d"), 0755));
	root_puts_there("d/f", "own", ROOT, 0644);
	plant_link();
	int fd = (int)expect_ok(open(here("d"), O_PATH));
	exchange_there("d", "e");
	expect_ok(fchmodat(fd, "f", 0666, 0));
	expect_equal(posix_mode(there("e/f")), 0666);
	expect_equal(posix_mode(there("shadow")), 0600);
}

/* "e", with the planted link, is renamed over the open directory. */
static void a_call_in_a_removed_directory_follows_no_link_of_its_successor(void)
{
	expect_ok(mkdir(there("d"), 0755));
	plant_link();
	int fd = (int)expect_ok(open(here("d"), O_PATH));
	expect_ok(rename(there("e"), there("d")));
	cluster_settle(cluster);
	expect_errno(ENOENT, fchmodat(fd, "f", 0666, 0));
	expect_equal(posix_mode(there("shadow")), 0600);
}

/* Only root can write "e", but any user could have put the link into its subdirectory. */
static void a_removed_directory_shows_no_name_of_the_directory_at_its_path(void)
{
	expect_ok(mkdir(there("d"), 0755));
	expect_ok(mkdir(there("e"), 0755));
	expect_ok(mkdir(there("e/sub"), 0777));
	root_puts_there("shadow", "secret", ROOT, 0600);
	expect_ok(symlink(there("shadow"), there("e/sub/f")));
	int fd = (int)expect_ok(open(here("d"), O_PATH));
	expect_ok(rename(there("e"), there("d")));
	cluster_settle(cluster);
	expect_errno(ENOENT, fchmodat(fd, "sub/f", 0666, 0));
	expect_equal(posix_mode(there("shadow")), 0600);
}

/* The open directory is empty. Names such as f@now must not lead to the planted link in the
 * directory that has taken its path. */
static void a_moved_directory_shows_no_special_name_of_the_directory_at_its_path(void)
{
	expect_ok(mkdir(there("d"), 0755));
	plant_link();
	int fd = (int)expect_ok(open(here("d"), O_RDONLY));
	exchange_there("d", "e");
	const char *numbered =
		path("f@%ld", (long)node_status_number(cluster, /*node=*/0, "revision"));
	/* "f@-1" is left out, because the past belongs to the path (docs/security.md). */
	const char *names[] = {numbered, "f@0s", "f@now", "f@watch"};
	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
		expect_errno(ENOENT, fchmodat(fd, names[i], 0666, 0));
	expect_equal(posix_mode(there("shadow")), 0600);
}

/* A rename publishes the pending writes of its files. Alice renames "f" in her directory, whose
 * path root's "closed" has just taken. Root's half-written "f" in there must stay unpublished. */
static void a_rename_publishes_no_file_of_the_directory_that_takes_its_path(void)
{
	expect_ok(mkdir(there("d"), 0777));
	expect_ok(mkdir(there("closed"), 0700));
	root_puts_there("d/f", "bait", ALICE, 0644);
	root_puts_there("d/g", "bait", ALICE, 0644);
	root_puts_there("closed/f", "old", ROOT, 0600);
	int writer = (int)expect_ok(open(here("closed/f"), O_WRONLY));
	expect_ok(write(writer, "n", 1));
	for (int exchanges = 0; exchanges < 2; exchanges++) {
		as_alice();
		int fd = (int)expect_ok(open(here("d"), O_PATH));
		posix_as_root();
		exchange_there("d", "closed");
		as_alice();
		expect_ok(exchanges ? renameat(fd, "f", fd, "g")
				    : renameat2(fd, "g", fd, "f", RENAME_EXCHANGE));
		assert_file_there("d/f", "old", ROOT, 0600);
		exchange_there("d", "closed");
	}
	expect_ok(write(writer, "ew", 2));
	expect_ok(close(writer));
	assert_file_there("closed/f", "new", ROOT, 0600);
}

/* The kernel uses READDIRPLUS at offset 0, and after a lookup in the directory. The listing starts
 * at "..", so that only its second part can make the kernel cache the name "f". */
static void a_listing_leads_to_no_file_of_the_directory_that_takes_its_path(void)
{
	struct dirent64 entry;
	const size_t dots_size = 24;

	expect_ok(mkdir(there("d"), 0755));
	expect_ok(mkdir(there("closed"), 0700));
	root_puts_there("d/f", "public", ROOT, 0644);
	root_puts_there("d/other", "public", ROOT, 0644);
	cluster_settle(cluster);
	as_alice();
	int listing = (int)expect_ok(open(here("d"), O_RDONLY));
	expect_ok(lseek(listing, 1, SEEK_SET));
	expect_ok(getdents64(listing, &entry, dots_size));
	expect_ok(openat(listing, "other", O_PATH));
	posix_as_root();
	exchange_there("d", "closed");
	expect_ok(rename(there("closed/f"), there("d/f")));
	root_puts_there("d/f", "secret", ROOT, 0644);
	cluster_settle(cluster);
	as_alice();
	expect_ok(getdents64(listing, &entry, sizeof(entry)));
	expect_equal(openat(listing, "f", O_RDONLY), -1);
}

/* NAME@watch is a virtual file that belongs to a path. After the exchange, Alice must get the same
 * error whether root's directory has that name as a public file, as a private one, or not at
 * all. */
static void reopened_watch_reveals_nothing_of_a_private_directory_at_its_path(void)
{
	const char *names[] = {"public", "private", "missing"};
	int fds[3];

	expect_ok(mkdir(there("d"), 0777));
	expect_ok(mkdir(there("closed"), 0700));
	root_puts_there("closed/public", "1", ROOT, 0644);
	root_puts_there("closed/private", "1", ROOT, 0600);
	as_alice();
	for (int i = 0; i < 3; i++) {
		expect_equal(file_write(here(path("d/%s", names[i])), "bait"), 0);
		fds[i] = (int)expect_ok(open(here(path("d/%s@watch", names[i])), O_PATH));
	}
	expect_ok(renameat2(AT_FDCWD, there("d"), AT_FDCWD, there("closed"), RENAME_EXCHANGE));
	for (int i = 0; i < 3; i++)
		expect_errno(EACCES, open(proc_fd_path(fds[i]), O_RDONLY));
}

/* The kernel does not know that the directory is removed, and so sends the CREATE. */
static void no_file_is_created_below_a_removed_directory(void)
{
	expect_ok(mkdir(here("d"), 0777));
	expect_ok(mkdir(here("d/sub"), 0777));
	int fd = (int)expect_ok(open(here("d/sub"), O_RDONLY));
	expect_equal(mode_of(fd), 0777);
	expect_ok(rmdir(there("d/sub")));
	expect_ok(rmdir(here("d")));
	expect_errno(ENOENT, openat(fd, "f", O_WRONLY | O_CREAT, 0666));
}

/* --- tallyctl publish --- */

/* Runs `tallyctl publish` as root. It makes "tls" a directory with `dir_mode`, whose only file
 * "key" has this text and mode. */
static void publish(const char *text, mode_t dir_mode, mode_t mode)
{
	const char *tree = path("%s/tree%d", cluster->dir, number);
	struct run_result r;

	posix_as_root();
	mkdir(tree, 0755);
	expect_equal(file_write(path("%s/key", tree), text), 0);
	expect_ok(chmod(path("%s/key", tree), mode));
	expect_ok(chmod(tree, dir_mode));
	tallyctl(cluster, 0, &r, "publish", tree, "--to", path("%d/tls", number), NULL);
	expect_equal(r.status, 0);
	run_result_free(&r);
}

/* Locks the file, and compares its content. Closes `fd`. */
static bool reads_under_lock(int fd, const char *expected)
{
	char text[32] = "";

	expect_ok(flock(fd, LOCK_SH));
	expect_ok(pread(fd, text, sizeof(text) - 1, 0));
	expect_ok(close(fd));
	return strcmp(text, expected) == 0;
}

/* Publishes a readable tls/key, and opens it as Alice. */
static int open_placeholder(void)
{
	publish("placeholder", 0755, 0644);
	as_alice();
	return (int)expect_ok(open(there("tls/key"), O_RDONLY));
}

/* A lock advances a descriptor to the newest version, unless the permissions were narrowed. */
static void publish_shows_no_secret_to_the_reader_of_a_placeholder(void)
{
	int fd = open_placeholder();
	publish("secret", 0755, 0600);
	expect_true(reads_under_lock(fd, "placeholder"));

	fd = open_placeholder();
	publish("placeholder", 0755, 0600);
	publish("secret", 0755, 0600);
	expect_true(reads_under_lock(fd, "placeholder"));

	fd = open_placeholder();
	publish("secret", 0700, 0644);
	expect_true(reads_under_lock(fd, "placeholder"));

	fd = open_placeholder();
	publish("public", 0755, 0644);
	expect_true(reads_under_lock(fd, "public"));
}

static void publish_drops_an_acl_that_a_user_planted_on_the_file(void)
{
	expect_ok(mkdir(there("tls"), 0755));
	root_puts_there("tls/key", "", BOB, 0600);
	expect_ok(setxattr(there("tls/key"), ACCESS, &for_bob, sizeof(for_bob), 0));
	publish("secret", 0755, 0640);
	posix_as(BOB, BOB, BOB);
	expect_equal(try_open(there("tls/key"), O_RDONLY), -EACCES);
}

static void publish_drops_an_acl_that_a_user_planted_on_the_directory(void)
{
	expect_ok(mkdir(there("tls"), 0755));
	expect_ok(chown(there("tls"), BOB, BOB));
	expect_ok(setxattr(there("tls"), ACCESS, &for_bob, sizeof(for_bob), 0));
	expect_ok(setxattr(there("tls"), DEFAULT, &for_bob, sizeof(for_bob), 0));
	publish("secret", 0775, 0640);
	posix_as(BOB, BOB, BOB);
	expect_equal(try_open(there("tls/key"), O_RDONLY), -EACCES);
	expect_errno(EACCES, unlink(there("tls/key")));
}

/* With an ACL, the group bits of the mode are its mask. The owning group itself has no rights. */
static void publish_gives_a_group_no_rights_that_an_acl_denies_it(void)
{
	const char *key = path("%s/tree%d/key", cluster->dir, number);
	struct run_result r;

	publish("secret", 0755, 0600);
	expect_ok(setxattr(key, ACCESS, &for_bob, sizeof(for_bob), 0));
	expect_equal(posix_mode(key), 0770);
	tallyctl(cluster, /*node=*/0, &r, "publish", path("%s/tree%d", cluster->dir, number),
		 "--to", path("%d/tls", number), NULL);
	run_result_free(&r);
	expect_equal(posix_mode(there("tls/key")), 0700);
}

static void run_on_two(void **state)
{
	const struct posix_rule *rule = *state;

	if (!cluster)
		cluster = cluster_up(2, formatted("%sallow_other,writeback_idle=0,timeout=30s",
						  serial ? "consistency=serial," : ""));
	posix_start();
	for (int fd = 0; fd < FDS_MAX; fd++)
		was_open[fd] = fcntl(fd, F_GETFD) >= 0;
	number++;
	expect_ok(chmod(cluster->dir, 0755));
	expect_ok(mkdir(there(""), 0777));
	rule->check();
	for (int fd = 0; fd < FDS_MAX; fd++)
		if (!was_open[fd])
			close(fd);
	posix_finish();
}

#define TEST(body)                                                                                 \
	{                                                                                          \
		.name = #body, .test_func = run_on_two, .teardown_func = posix_leave,              \
		.initial_state = &(struct posix_rule)POSIX_RULE(body)                              \
	}

static const struct CMUnitTest tests[] = {
	TEST(a_descriptor_gives_no_rights_to_a_file_that_root_took_over),
	TEST(open_descriptor_stays_writable_after_chown_and_clears_setuid),
	TEST(a_pending_mode_does_not_land_on_a_file_that_root_took_over),
	TEST(a_pending_mode_does_not_undo_a_later_one),
	TEST(fchmod_to_the_cached_mode_overrides_a_remote_chmod),
	TEST(pending_futimens_of_a_former_owner_does_not_fail_roots_write),
	TEST(user_cannot_make_a_deleted_file_of_root_setuid),
	TEST(a_deleted_file_gets_no_setgid_for_another_group),
	TEST(a_writers_chgrp_is_not_discarded_with_its_content),
	TEST(writers_last_fchmod_overrides_an_earlier_remote_chmod),
	TEST(wider_mode_does_not_expose_earlier_content),
	TEST(a_deleted_file_gets_no_setuid_back_at_its_last_close),
	TEST(deleted_file_keeps_its_narrowed_mode_after_its_last_close),
	TEST(a_program_that_runs_gets_no_setuid_of_later_content),
	TEST(exec_of_an_outdated_setuid_program_fails_with_estale),
	TEST(wider_permissions_do_not_expose_overwritten_content),
	TEST(writers_fchmod_does_not_expose_an_old_version),
	TEST(new_owner_of_a_truncated_deleted_file_cannot_read_its_old_content),
	TEST(a_refused_write_is_not_read),
	TEST(a_held_directory_gives_no_rights_after_root_took_it_over),
	TEST(former_owner_is_still_refused_after_the_settle_period),
	TEST(an_old_owner_does_not_reopen_a_busy_file),
	TEST(writers_fchown_and_fchmod_revoke_access_before_its_close),
	TEST(a_held_fifo_gets_new_permissions),
	TEST(a_supplementary_group_counts_right_after_a_change),
	TEST(chown_without_ids_changes_no_file_of_another_user),
	TEST(chown_without_ids_by_root_restores_no_cached_mode),
	TEST(write_from_outside_the_files_group_clears_setgid),
	TEST(truncating_an_empty_file_from_outside_its_group_clears_setgid),
	TEST(an_acl_leaves_setgid_on_a_directory_that_has_moved),
	TEST(the_newest_group_decides_whether_a_call_takes_setgid_away),
	TEST(group_member_can_link_a_file_after_its_write_cleared_setgid),
	TEST(a_users_new_file_does_not_merge_into_roots),
	TEST(roots_new_file_does_not_merge_into_a_users),
	TEST(once_readable_new_file_does_not_merge_into_a_private_file),
	TEST(user_cannot_take_a_name_that_root_reserved_with_o_excl),
	TEST(an_exclusive_file_never_merges),
	TEST(two_new_files_of_one_user_merge),
	TEST(members_of_a_group_append_to_one_new_file),
	TEST(a_new_file_does_not_appear_in_a_directory_that_root_took_over),
	TEST(a_harmless_change_of_its_directory_keeps_a_new_file),
	TEST(a_directory_with_roots_new_file_is_not_empty),
	TEST(a_new_file_has_the_default_acl_of_its_creation),
	TEST(chmod_of_the_mount_root_is_enforced_on_other_nodes),
	TEST(chmod_700_of_a_directory_is_enforced_immediately_on_other_nodes),
	TEST(open_is_refused_if_an_ancestor_became_private_during_the_walk),
	TEST(chmod_is_refused_if_an_ancestor_became_private_during_the_walk),
	TEST(setfacl_is_refused_if_an_ancestor_became_private_during_the_walk),
	TEST(getxattr_is_refused_if_an_ancestor_became_private_during_the_walk),
	TEST(exchange_is_refused_if_an_ancestor_became_private_during_the_walk),
	TEST(a_working_directory_shows_nothing_of_the_tree_in_its_place),
	TEST(a_working_directory_shows_no_acl_of_the_tree_in_its_place),
	TEST(chmod_is_enforced_on_a_directory_that_moved_away_and_back),
	TEST(a_path_leads_into_a_directory_that_was_just_replaced),
	TEST(a_held_directory_keeps_its_own_rights_and_names),
	TEST(a_held_directory_shows_no_attributes_of_its_successor),
	TEST(fchmodat_follows_its_directory_through_a_remote_exchange),
	TEST(a_call_in_a_removed_directory_follows_no_link_of_its_successor),
	TEST(a_removed_directory_shows_no_name_of_the_directory_at_its_path),
	TEST(a_moved_directory_shows_no_special_name_of_the_directory_at_its_path),
	TEST(a_rename_publishes_no_file_of_the_directory_that_takes_its_path),
	TEST(reopened_watch_reveals_nothing_of_a_private_directory_at_its_path),
	TEST(no_file_is_created_below_a_removed_directory),
	TEST(publish_shows_no_secret_to_the_reader_of_a_placeholder),
	TEST(publish_drops_an_acl_that_a_user_planted_on_the_file),
	TEST(publish_drops_an_acl_that_a_user_planted_on_the_directory),
	TEST(publish_gives_a_group_no_rights_that_an_acl_denies_it),
};

static const struct CMUnitTest serial_tests[] = {
	TEST(a_listing_leads_to_no_file_of_the_directory_that_takes_its_path),
};

static int use_serial_mounts(void **state)
{
	(void)state;
	cluster = NULL;
	serial = true;
	return 0;
}

int main(void)
{
	int failed = cmocka_run_group_tests(tests, NULL, cluster_teardown);

	return failed + cmocka_run_group_tests(serial_tests, use_serial_mounts, cluster_teardown);
}
