/* remote.c: submits commands to the daemon's store, and waits for them. */
#include "tests/kernel/remote.h"

#include "tests/kernel/tasks.h"
#include "tests/kernel/trace.h"

#include <string.h>
#include <sys/stat.h>

/* A change of another machine takes at least a round trip and a sync. */
#define COMMIT_NS (200 * US)

struct waiter {
	struct store_op op;
	bool done;
};

static struct span span_from(const char *text)
{
	return (struct span){text, text ? strlen(text) : 0};
}

static void finished(struct store_op *op)
{
	((struct waiter *)op)->done = true;
	tasks_wake(op);
}

static int await(struct waiter *w)
{
	while (!w->done)
		task_wait(w, NEVER);
	record_done(&w->op.result.attr);
	writer_free(&w->op.result.reply);
	return w->op.result.error;
}

int remote_submit(const char *key, struct command c)
{
	struct waiter w = {.op.done = finished};

	c.key = span_from(key);
	c.uid = c.gid = OWNER;
	task_sleep(COMMIT_NS);
	store_submit(store, &c, &w.op);
	return await(&w);
}

static void must(int error)
{
	REQUIRE(!error, "the other machine gets %s", result_name(error));
}

int remote_write(const char *key, const char *text, uint32_t flags)
{
	const struct command_range range = {0, span_from(text)};
	const struct command_write write = {.flags = WRITE_CREATE | flags,
					    .truncate_to =
						    flags & WRITE_APPEND ? COMMAND_NO_TRUNCATE : 0,
					    .ranges = &range,
					    .ranges_count = 1};
	int error = remote_submit(
		key,
		(struct command){.type = COMMAND_WRITE, .mode = S_IFREG | 0666, .write = write});

	trace("R wrote %s to %s: %s", text, key, result_name(error));
	return error;
}

void remote_save(const char *key, const char *text)
{
	must(remote_write(key, text, 0));
}

void remote_mkdir(const char *key)
{
	must(remote_submit(key, (struct command){.type = COMMAND_MKDIR, .mode = 0777}));
}

void remote_chmod(const char *key, uint32_t mode)
{
	must(remote_submit(
		key,
		(struct command){.type = COMMAND_SETATTR, .mode = mode, .set.mask = SET_MODE}));
	trace("R gave %s the mode %o", key, mode);
}

void remote_rename(const char *from, const char *to, uint32_t flags)
{
	must(remote_submit(from, (struct command){.type = COMMAND_RENAME,
						  .key2 = span_from(to),
						  .rename.flags = flags}));
	trace("R renamed %s to %s", from, to);
}

void remote_barrier(void)
{
	struct waiter w = {.op.done = finished};

	store_barrier(store, &w.op);
	must(await(&w));
}

uint64_t remote_revision(void)
{
	return mvcc_revision(store_mvcc(store));
}

struct version remote_read(const char *key, uint64_t revision)
{
	struct record r = {0};

	if (mvcc_get(store_mvcc(store), span_from(key), revision, &r) != 0)
		return (struct version){0};
	struct version v = {.ino = r.ino,
			    .modified = r.modified.main,
			    .mode = r.mode & ALLPERMS,
			    .size = r.size,
			    .xattrs_size = r.xattrs.size};
	REQUIRE(r.data.size < TEXT_BYTES && r.xattrs.size < TEXT_BYTES, "%s is too large", key);
	if (r.data.size)
		memcpy(v.text, r.data.data, r.data.size);
	if (r.xattrs.size)
		memcpy(v.xattrs, r.xattrs.data, r.xattrs.size);
	record_done(&r);
	return v;
}
