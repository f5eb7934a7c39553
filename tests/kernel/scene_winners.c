/* scene_winners.c: a lock has one holder, and an exclusive create or a rename has one winner. */
#include "tests/kernel/order.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <stdlib.h>
#include <sys/file.h>

/* --- Locks --- */

#define REMOTE_LEASE 77

static bool held;
static long counter;

static void begin_locks(void)
{
	const struct command grant = {.type = COMMAND_LEASE_GRANT,
				      .lease = {.id = REMOTE_LEASE, .ttl_s = 3600}};

	MUST(remote_submit(NULL, grant));
	remote_save(order.file, "0");
	counter = 0;
}

static void enter(void)
{
	REQUIRE(!held, "a lock has two holders");
	held = true;
}

/* Checks what a holder has read, and returns what it writes. */
static const char *next_count(const char *text)
{
	REQUIRE(strtol(text, NULL, 10) == counter, "a holder reads %s, not %ld", text, counter);
	return order_format("%ld", ++counter);
}

static long read_count(const struct caller *c)
{
	struct open_file f;
	char text[PAGE_BYTES];

	MUST(sys_open(c, order.file, O_RDONLY, &f));
	MUST(sys_read(c, &f, text));
	MUST(sys_close(c, &f));
	return strtol(text, NULL, 10);
}

/* The first read can give an inode to the version to which the lock then switches `f`. The close of
 * a duplicate makes the last close a held save. */
static void count_and_read_back(const struct caller *c)
{
	struct open_file f;
	char text[PAGE_BYTES];

	MUST(sys_open(c, order.file, O_RDWR, &f));
	read_count(c);
	MUST(sys_flock(c, &f, LOCK_EX));
	MUST(sys_read(c, &f, text));
	const char *next = next_count(text);
	f.descriptors++;
	MUST(sys_close(c, &f));
	MUST(sys_write(c, &f, next, strlen(next)));
	MUST(sys_close(c, &f));
	REQUIRE(read_count(c) >= strtol(next, NULL, 10), "%c misses its own %s", c->name, next);
}

static void count_here(const struct caller *c)
{
	struct open_file f;
	char text[PAGE_BYTES];

	MUST(sys_open(c, order.file, O_RDWR, &f));
	int error = draw(2) ? sys_flock(c, &f, LOCK_EX | LOCK_NB) : -EAGAIN;
	order_require_success(error == -EAGAIN ? sys_flock(c, &f, LOCK_EX) : error, "sys_flock");
	enter();
	MUST(sys_read(c, &f, text));
	const char *next = next_count(text);
	MUST(sys_write(c, &f, next, strlen(next)));
	held = false;
	if (draw(2))
		MUST(sys_flock(c, &f, LOCK_UN));
	MUST(sys_close(c, &f));
}

static bool try_to_count_there(void)
{
	const struct lock lock = {.lease = REMOTE_LEASE,
				  .ino = remote_read(order.file, 0).ino,
				  .owner = 1,
				  .handle = 1,
				  .end = INT64_MAX,
				  .kind = LOCK_KIND_FLOCK,
				  .exclusive = true};
	int error =
		remote_submit(NULL, (struct command){.type = COMMAND_LOCK, .locking.lock = lock});

	if (error == -EAGAIN)
		return false;
	order_require_success(error, "the other machine's lock");
	enter();
	remote_barrier();
	struct version v = remote_read(order.file, 0);
	remote_save(order.file, next_count(v.text));
	held = false;
	MUST(remote_submit(NULL, (struct command){.type = COMMAND_UNLOCK, .locking.lock = lock}));
	return true;
}

static void count_there(void)
{
	try_to_count_there();
}

static void end_locks(void)
{
	REQUIRE(try_to_count_there(), "a lock outlasts its file");
	MUST(remote_submit(
		NULL, (struct command){.type = COMMAND_LEASE_REVOKE, .lease.id = REMOTE_LEASE}));
}

const struct scene scene_locks = {
	.name = "locks",
	.programs = {count_here},
	.changes = {count_there},
	.begin = begin_locks,
	.end = end_locks,
};

const struct scene scene_held_counts = {
	.name = "held counts",
	.programs = {count_and_read_back},
	.changes = {count_there},
	.begin = begin_locks,
	.end = end_locks,
};

/* --- O_EXCL --- */

static const char *contested, *winning_text;

static void begin_creates(void)
{
	contested = order_new_name(order.dir);
	winning_text = NULL;
}

static bool wins(int error, const char *text)
{
	if (error == -EEXIST)
		return false;
	order_require_success(error, "an exclusive create");
	REQUIRE(!winning_text, "an exclusive create has two winners");
	winning_text = text;
	return true;
}

static void create_here(const struct caller *c)
{
	const char *text = order_new_text();
	struct open_file f;

	if (!wins(sys_open(c, contested, O_WRONLY | O_CREAT | O_EXCL, &f), text))
		return;
	MUST(sys_write(c, &f, text, strlen(text)));
	if (draw(2))
		MUST(sys_chmod(c, contested, 0640));
	MUST(sys_close(c, &f));
}

static void create_there(void)
{
	const char *text = order_new_text();

	wins(remote_write(contested, text, WRITE_EXCL), text);
}

static void end_creates(void)
{
	struct version v = remote_read(contested, 0);

	REQUIRE(winning_text && strcmp(v.text, winning_text) == 0, "no winner wrote %s", v.text);
}

const struct scene scene_creates = {
	.name = "creates",
	.programs = {create_here},
	.changes = {create_there},
	.begin = begin_creates,
	.end = end_creates,
};

/* --- Renames ---
 *
 * Workers claim a job by renaming it. The kernel reports success without a RENAME if both names
 * give one inode, and the winner's rename can land between the two lookups of a loser. */

static const char *job, *claimed;
static unsigned claims;

static void begin_renames(void)
{
	job = order_new_name(order.dir);
	claimed = order_new_name(order.dir);
	claims = 0;
	remote_save(job, "job");
}

static void count_claim(int error)
{
	if (error == -ENOENT)
		return;
	order_require_success(error, "a rename");
	claims++;
}

static void claim_here(const struct caller *c)
{
	struct open_file f;
	/* An open file keeps its inode through a rename, with or without unsent writes. */
	const bool opened = draw(3) && sys_open(c, job, O_RDWR, &f) == 0;

	if (opened && draw(2))
		MUST(sys_write(c, &f, "JOB", 3));
	count_claim(sys_rename(c, job, claimed));
	if (opened)
		MUST(sys_close(c, &f));
}

static void claim_there(void)
{
	const struct command rename = {.type = COMMAND_RENAME, .key2 = {claimed, strlen(claimed)}};
	int error = remote_submit(job, rename);

	trace("R renames %s: %s", job, result_name(error));
	count_claim(error);
}

static void end_renames(void)
{
	REQUIRE(claims == 1, "a rename has %u winners", claims);
}

const struct scene scene_renames = {
	.name = "renames",
	.programs = {claim_here},
	.changes = {claim_there},
	.begin = begin_renames,
	.end = end_renames,
};
