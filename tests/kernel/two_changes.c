/* two_changes.c: the first change can make the kernel repeat an open or a link. The second change
 * must not fail that repetition. */
#include "tests/kernel/two_changes.h"

#include "tests/kernel/order.h"
#include "tests/kernel/walk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

/* No real process has such an id. */
#define FIRST_PID 5000000
#define PATH_BYTES 32

static char dir[PATH_BYTES], file[PATH_BYTES], spare_dir[PATH_BYTES], spare_file[PATH_BYTES];

static void save(void)
{
	remote_save(file, "saved");
}

static void replace(void)
{
	remote_save(spare_file, "replaced");
	remote_rename(spare_file, file, 0);
}

static void save_and_replace(void)
{
	save();
	task_sleep(10 * MS);
	replace();
}

static void exchange_directory(void)
{
	remote_save(spare_file, "exchanged");
	remote_rename(spare_dir, dir, RENAME_EXCHANGE);
}

static const struct race {
	int flags;
	void (*changes[2])(void);
} races[] = {
	{O_WRONLY | O_CREAT, {save, replace}},
	{O_WRONLY | O_CREAT, {save, exchange_directory}},
	{O_RDONLY, {save_and_replace, exchange_directory}},
};

static struct plan {
	const struct race *race;
	unsigned at[2]; /* The occasion of each change. */
	unsigned occasions;
} plan;

static void change_if_due(void)
{
	for (size_t i = 0; i < COUNT(plan.at); i++)
		if (plan.at[i] == plan.occasions)
			plan.race->changes[i]();
	plan.occasions++;
}

static void make_directories(unsigned number)
{
	snprintf(dir, sizeof(dir), "d%u", number);
	snprintf(file, sizeof(file), "d%u/f", number);
	snprintf(spare_dir, sizeof(spare_dir), "s%u", number);
	snprintf(spare_file, sizeof(spare_file), "s%u/f", number);
	remote_mkdir(dir);
	remote_mkdir(spare_dir);
}

/* Returns whether the open has lasted until the second change. */
static bool play(const struct race *race, unsigned first, unsigned second, unsigned *count)
{
	const unsigned number = ++*count;
	const struct caller racer = {'a', FIRST_PID + number, OWNER, change_if_due, NULL};
	const struct caller closer = {'a', racer.pid, OWNER, NULL, NULL};
	struct open_file f;

	trace_clear();
	plan = (struct plan){.race = race, .at = {first, second}};
	make_directories(number);
	if (!(race->flags & O_CREAT))
		remote_save(file, "first");
	MUST(sys_open(&racer, file, race->flags, &f));
	MUST(sys_close(&closer, &f));
	wire_drain();
	cache_drop();
	wire_drain();
	return plan.occasions > second;
}

static void replace_by_read_only(void)
{
	remote_save(spare_file, "replaced");
	remote_chmod(spare_file, 0400);
	remote_rename(spare_file, file, 0);
}

/* Opens a new file by its cached name, after `change` has replaced it. */
static int open_replaced(const char *name, void (*change)(void), struct open_file *f)
{
	const struct caller racer = {'a', FIRST_PID, OWNER, change_if_due, NULL};
	const struct caller quiet = {'a', FIRST_PID, OWNER, NULL, NULL};
	static struct race race;
	struct fuse_attr attr;

	snprintf(file, sizeof(file), "denied/%s", name);
	remote_save(file, "first");
	task_sleep(100 * MS);
	MUST(sys_stat(&quiet, file, &attr));
	race.changes[0] = change;
	/* The change comes after the walk's first request, and before the OPEN. */
	plan = (struct plan){.race = &race, .at = {2, UINT32_MAX}};
	return sys_open(&racer, file, O_WRONLY, f);
}

/* The daemon does not learn that the kernel has denied a repeated open. The thread's next open must
 * not pass for that repetition. */
static void play_denied_retry(void)
{
	const struct caller closer = {'a', FIRST_PID, OWNER, NULL, NULL};
	struct open_file f;

	remote_mkdir("denied");
	snprintf(spare_file, sizeof(spare_file), "denied/spare");
	REQUIRE(open_replaced("f", replace_by_read_only, &f) == -EACCES,
		"a opens a read-only file");
	MUST(open_replaced("g", replace, &f));
	REQUIRE(f.dentry->node->attr.ino == remote_read(file, 0).ino, "a opens a replaced file");
	MUST(sys_close(&closer, &f));
}

static const struct caller holder = {'b', FIRST_PID - 1, 0, NULL, NULL};
static struct open_file held;

static void refresh_held(void)
{
	struct fuse_attr attr;

	held.dentry->node->outdated = ATTR_ALL;
	MUST(walk_attributes(&holder, held.dentry->node, ATTR_ALL, NULL, &attr));
}

/* A LOOKUP comes through a stale name, and another caller's GETATTR overtakes its reply. */
static void play_overtaken_stat(void)
{
	static const struct race race = {.changes = {exchange_directory, refresh_held}};
	const struct caller racer = {'a', FIRST_PID, 0, change_if_due, NULL};
	struct fuse_attr attr;

	make_directories(0);
	remote_save(file, "first");
	task_sleep(100 * MS);
	MUST(sys_open(&holder, file, O_RDONLY, &held));
	MUST(sys_stat(&holder, file, &attr));
	plan = (struct plan){.race = &race, .at = {0, 1}};
	MUST(sys_stat(&racer, file, &attr));
	REQUIRE(attr.ino == remote_read(file, 0).ino, "a finds the file of the old directory");
	MUST(sys_close(&holder, &held));
}

/* A rename holds the lock that the expiry of its target's directory needs. Other callers wait for
 * that lock too, so only one of its requests may wait in vain. Returns whether the rename has
 * lasted until the change. */
static bool play_blocked_expiry(unsigned occasion, unsigned *count)
{
	static const struct race race = {.changes = {exchange_directory}};
	unsigned number = ++*count;
	const struct caller racer = {'a', FIRST_PID + number, 0, change_if_due, NULL};
	struct fuse_attr attr;

	trace_clear();
	make_directories(number);
	remote_save(file, "first");
	remote_save("source", "renamed");
	task_sleep(100 * MS);
	MUST(sys_stat(&holder, file, &attr));
	plan = (struct plan){.race = &race, .at = {occasion, UINT32_MAX}};
	int64_t began_ns = now_ns;
	MUST(sys_rename(&racer, "source", file));
	REQUIRE(now_ns - began_ns < SECOND, "a waits twice for an expiry that it blocks");
	return plan.occasions > occasion;
}

static void touch_directory(void)
{
	char name[2 * PATH_BYTES];

	snprintf(name, sizeof(name), "%s/%u", dir, plan.occasions++);
	remote_mkdir(name);
	task_sleep(20 * MS);
}

/* A directory was closed long ago, and an event of it overtakes each reply with its new mode. */
static void play_overtaken_mode(unsigned number)
{
	struct caller stranger = {'a', FIRST_PID + number, OWNER + 1, NULL, NULL};
	struct open_file f;

	trace_clear();
	make_directories(number);
	remote_save(file, "first");
	task_sleep(100 * MS);
	MUST(sys_open(&stranger, file, O_RDONLY, &f));
	MUST(sys_close(&stranger, &f));
	remote_chmod(dir, 0700);
	task_sleep(3 * SECOND);
	stranger.between = touch_directory;
	REQUIRE(sys_open(&stranger, file, O_RDONLY, &f) == -EACCES,
		"a passes a directory by its old mode");
}

static void append(void)
{
	MUST(remote_write(file, "+", WRITE_APPEND));
}

/* A file has been open for long. If the thread that follows the events is slow, a LOOKUP is the
 * first to see an append. */
static void play_overtaken_append(unsigned number)
{
	const struct caller racer = {'a', FIRST_PID + number, 0, append, NULL};
	struct open_file f;

	trace_clear();
	tasks_shuffle();
	make_directories(number);
	remote_save(file, "first");
	MUST(sys_open(&holder, file, O_RDONLY, &held));
	task_sleep(3 * SECOND);
	MUST(sys_open(&racer, file, O_RDONLY, &f));
	REQUIRE(f.dentry->node == held.dentry->node, "a gets a second inode for an open file");
	MUST(sys_close(&racer, &f));
	MUST(sys_close(&holder, &held));
}

static void *refresh_held_in_task(void *ctx)
{
	refresh_held();
	return ctx;
}

/* A file grows while its page is locked, so the invalidation waits. With the new size, a reader of
 * that page would see zeros after the old end. */
static void play_locked_page(unsigned number)
{
	char text[PAGE_BYTES];

	trace_clear();
	make_directories(number);
	remote_save(file, "first");
	task_sleep(100 * MS);
	MUST(sys_open(&holder, file, O_RDONLY, &held));
	MUST(sys_read(&holder, &held, text));
	struct node *n = held.dentry->node;
	const uint64_t size = n->attr.size;
	task_lock(&n->page_lock);
	append();
	task_sleep(100 * MS);
	struct task *asker = task_start(refresh_held_in_task, NULL);
	task_sleep(SECOND);
	REQUIRE(n->attr.size == size, "b gets a new size while the old page is cached");
	task_unlock(&n->page_lock);
	task_join(asker);
	REQUIRE(n->attr.size == size + 1, "b misses an append");
	MUST(sys_close(&holder, &held));
}

static void append_and_evict(void)
{
	if (plan.occasions++ != plan.at[0])
		return;
	append();
	task_sleep(100 * MS);
	MUST(sys_close(&holder, &held));
	task_sleep(100 * MS);
	cache_drop();
	task_sleep(100 * MS);
}

/* The kernel evicts an inode that has grown, and creates it again from a late reply with the old
 * size. The file was open under another name. Returns false if the stat(2) has no such occasion. */
static bool play_evicted_inode(unsigned occasion, unsigned *count)
{
	const unsigned number = ++*count;
	const struct caller racer = {'a', FIRST_PID + number, 0, append_and_evict, NULL};
	char text[PAGE_BYTES];
	struct fuse_attr attr;

	trace_clear();
	make_directories(number);
	remote_save(file, "first");
	MUST(sys_link(&holder, file, spare_file));
	/* Without a LOOKUP since the link, the file would pass for the source of a rename. */
	cache_drop();
	MUST(sys_open(&holder, spare_file, O_RDONLY, &held));
	cache_drop();
	plan = (struct plan){.at = {occasion}};
	MUST(sys_stat(&racer, file, &attr));
	if (plan.occasions > occasion) {
		MUST(sys_open(&holder, file, O_RDONLY, &held));
		MUST(sys_read(&holder, &held, text));
		REQUIRE(strcmp(text, "first+") == 0, "b reads %s after an append", text);
	}
	MUST(sys_close(&holder, &held));
	return plan.occasions > occasion;
}

static char other_file[PATH_BYTES];

static void rename_spare_file(void)
{
	remote_rename(spare_file, file, 0);
}

static void rename_other_file(void)
{
	remote_rename(other_file, file, 0);
}

/* Two open files are renamed over a third. The kernel repeats the last LOOKUP of its retry, which
 * then looks like that of a rename's target. Returns whether the open has lasted until the second
 * change. */
static bool play_cached_replacements(unsigned first, unsigned second, unsigned *count)
{
	static const struct race race = {.changes = {rename_spare_file, rename_other_file}};
	const unsigned number = ++*count;
	const struct caller racer = {'a', FIRST_PID + number, OWNER, change_if_due, NULL};
	const struct caller closer = {'a', racer.pid, OWNER, NULL, NULL};
	const char *const paths[] = {file, spare_file, other_file};
	struct open_file f, kept[COUNT(paths)];

	trace_clear();
	make_directories(number);
	snprintf(other_file, sizeof(other_file), "d%u/other", number);
	for (size_t i = 0; i < COUNT(paths); i++) {
		remote_save(paths[i], "text");
		task_sleep(100 * MS);
		MUST(sys_open(&holder, paths[i], O_RDONLY, &kept[i]));
	}
	plan = (struct plan){.race = &race, .at = {first, second}};
	MUST(sys_open(&racer, file, O_RDONLY, &f));
	MUST(sys_close(&closer, &f));
	for (size_t i = 0; i < COUNT(paths); i++)
		MUST(sys_close(&holder, &kept[i]));
	wire_drain();
	cache_drop();
	wire_drain();
	return plan.occasions > second;
}

static int remote_claim;

static void claim_spare_file(void)
{
	const struct command rename = {.type = COMMAND_RENAME, .key2 = {file, strlen(file)}};

	remote_claim = remote_submit(spare_file, rename);
}

static void touch(void)
{
	remote_chmod(file, 0640);
}

/* Two machines rename an open file over another, whose change makes the kernel repeat the LOOKUP of
 * the target. Returns whether the rename has lasted until the second change. */
static bool play_changed_target(unsigned first, unsigned second, unsigned *count)
{
	static const struct race race = {.changes = {touch, claim_spare_file}};
	const unsigned number = ++*count;
	const struct caller racer = {'a', FIRST_PID + number, OWNER, change_if_due, NULL};
	struct fuse_attr attr;

	trace_clear();
	make_directories(number);
	remote_save(file, "target");
	remote_save(spare_file, "job");
	task_sleep(100 * MS);
	MUST(sys_stat(&holder, file, &attr));
	MUST(sys_open(&holder, spare_file, O_RDONLY, &held));
	plan = (struct plan){.race = &race, .at = {first, second}};
	remote_claim = -ENOENT;
	const int error = sys_rename(&racer, spare_file, file);
	REQUIRE(error + remote_claim == -ENOENT, "the renames give %s and %s", result_name(error),
		result_name(remote_claim));
	MUST(sys_close(&holder, &held));
	wire_drain();
	cache_drop();
	wire_drain();
	return plan.occasions > second;
}

void two_changes_play(void *count)
{
	if (setup.serial)
		play_denied_retry();
	else
		play_overtaken_stat();
	for (const struct race *race = races; race < races + COUNT(races); race++)
		for (unsigned first = 0; play(race, first, first, count); first++)
			for (unsigned second = first + 1; play(race, first, second, count);)
				second++;
	for (unsigned occasion = 0; play_blocked_expiry(occasion, count);)
		occasion++;
	for (unsigned occasion = 0; play_evicted_inode(occasion, count);)
		occasion++;
	unsigned number = *(unsigned *)count;
	play_overtaken_mode(++number);
	play_locked_page(++number);
	for (int i = 0; i < 30; i++)
		play_overtaken_append(++number);
	*(unsigned *)count = number;
	for (unsigned first = 0; play_cached_replacements(first, first, count); first++)
		for (unsigned second = first + 1; play_cached_replacements(first, second, count);)
			second++;
	for (unsigned first = 0; play_changed_target(first, first, count); first++)
		for (unsigned second = first + 1; play_changed_target(first, second, count);)
			second++;
}

/* The old file keeps a name, so a link(2) that has found it can still succeed. */
static void exchange_file(void)
{
	remote_rename(spare_file, file, RENAME_EXCHANGE);
}

/* A repeated link(2) finds its file, and then looks up the new name. That LOOKUP fails, but does
 * not end the call. Returns whether the link has lasted until the second change. */
static bool play_link(unsigned first, unsigned second, unsigned *count)
{
	static const struct race race = {.changes = {exchange_file, exchange_file}};
	const unsigned number = ++*count;
	const struct caller racer = {'a', FIRST_PID + number, OWNER, change_if_due, NULL};
	char new_name[PATH_BYTES];
	struct fuse_attr attr;

	trace_clear();
	make_directories(number);
	snprintf(new_name, sizeof(new_name), "d%u/link", number);
	remote_save(file, "first");
	remote_save(spare_file, "second");
	task_sleep(100 * MS);
	MUST(sys_stat(&holder, file, &attr));
	plan = (struct plan){.race = &race, .at = {first, second}};
	MUST(sys_link(&racer, file, new_name));
	REQUIRE(remote_read(new_name, 0).ino, "a has made no link");
	wire_drain();
	cache_drop();
	wire_drain();
	return plan.occasions > second;
}

void two_changes_play_links(void *count)
{
	for (unsigned first = 0; play_link(first, first, count); first++)
		for (unsigned second = first + 1; play_link(first, second, count);)
			second++;
}
