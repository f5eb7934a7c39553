/* posix.h: checks a mount against the POSIX rules for file systems.
 *
 * A rule is a function that runs as root in its own empty directory. It checks the results and
 * effects of system calls. A failed check is reported with its line number, and the rule continues
 * and fails at its end. All rules of a program run on a linearizable mount, then on a serial
 * mount. */
#ifndef TALLY_TESTS_LIB_POSIX_H
#define TALLY_TESTS_LIB_POSIX_H

#include "tests/lib/cluster.h"

#include <errno.h>
#include <sys/stat.h>

struct posix_rule {
	const char *name;
	void (*check)(void);
};

#define POSIX_RULE(function)                                                                       \
	{                                                                                          \
		.name = #function, .check = function                                               \
	}

/* Runs each rule as a test, on a single node of each consistency. Returns main's exit status. */
int posix_run(const struct posix_rule *rules, size_t count);
/* Returns the cluster, for rules that need more than their directory. */
struct cluster *posix_cluster(void);
bool posix_is_serial(void);

/* These functions let an ordinary test use the checks. posix_start resets the failure count and
 * sets umask 0. posix_finish switches back to root, and fails the test if any check failed.
 * posix_teardown is the teardown for such a test. */
void posix_start(void);
void posix_finish(void);
int posix_teardown(void **state);
/* Like posix_teardown, but leaves the cluster running. */
int posix_leave(void **state);

/* All file types. A hard link is not a type of its own. */
enum posix_type {
	REGULAR,
	DIRECTORY,
	FIFO,
	BLOCK_DEVICE,
	CHAR_DEVICE,
	SOCKET,
	SYMLINK,
	POSIX_TYPES
};

const char *posix_type_name(enum posix_type type);
mode_t posix_type_mode(enum posix_type type); /* Returns S_IFREG, S_IFDIR and so on. */
/* These functions create or remove a file of this type, and count as checks. The mode is 0644, or
 * 0755 for a directory. A device has the numbers 1,2, and a symlink points to "nowhere". */
void posix_make(enum posix_type type, const char *name);
void posix_remove(enum posix_type type, const char *name);
/* Creates a regular file with this content. */
void posix_create_file(const char *name, const void *data, size_t size);
bool posix_file_is(const char *name, const void *data, size_t size);

/* An ACL with one named user, in the format of its extended attribute. */
struct posix_acl {
	uint32_t version;
	struct {
		uint16_t tag, permissions;
		uint32_t id;
	} entries[5];
};

/* The ACL that lets the owner and the user `uid` do everything. */
#define POSIX_ACL_FOR(uid)                                                                         \
	{                                                                                          \
		2,                                                                                 \
		{                                                                                  \
			{0x01, 7, ~0u}, {0x02, 7, uid}, {0x04, 0, ~0u}, {0x10, 7, ~0u},            \
			{                                                                          \
				0x20, 0, ~0u                                                       \
			}                                                                          \
		}                                                                                  \
	}

/* Switches to this effective user and these two groups. */
void posix_as(uid_t uid, gid_t gid, gid_t also);
void posix_as_root(void);
/* Runs `check` in a child process. A failed check in the child fails the rule. */
void posix_in_child(void (*check)(void));

/* Calls lstat as a check. Returns a zeroed struct on failure. */
struct stat posix_stat(const char *name);
mode_t posix_mode(const char *name);   /* Returns the lower 12 bits. */
int64_t posix_atime(const char *name); /* The times are in nanoseconds. */
int64_t posix_mtime(const char *name);
int64_t posix_ctime(const char *name);

/* The checks. Unlike an assertion, a failed check lets the rule continue.
 *   expect_ok     The call's result is not negative. The macro returns that result.
 *   expect_errno  The call fails with `error`.
 *   expect_equal  The two numbers are equal.
 *   expect_true   The condition is true. */
#define expect_ok(call) posix_works((errno = 0, (long)(call)), #call, __FILE__, __LINE__)
#define expect_errno(error, call)                                                                  \
	posix_refused((errno = 0, (long)(call)), error, #error, #call, __FILE__, __LINE__)
#define expect_equal(a, b)                                                                         \
	posix_equal((long long)(a), (long long)(b), #a " is " #b, __FILE__, __LINE__)
#define expect_true(condition) posix_true(condition, #condition, __FILE__, __LINE__)

long posix_works(long result, const char *what, const char *file, int line);
void posix_refused(long result, int error, const char *error_name, const char *what,
		   const char *file, int line);
void posix_equal(long long a, long long b, const char *what, const char *file, int line);
void posix_true(bool so, const char *what, const char *file, int line);
/* Sets a context that failure messages include until the end of the rule. NULL clears it. */
void posix_failure_context(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
