/* daemon.c: starts and stops the daemon as cmd/tallyfs does, with wire.c in place of a mount. */
#include "tests/kernel/daemon.h"

#include "base/log.h"
#include "fs/cache/moved_dirs.h"
#include "fs/fuse/workers.h"
#include "fs/inode/aliases.h"
#include "fs/inode/node_ids.h"
#include "tests/kernel/cache.h"
#include "tests/kernel/wrap.h"
#include "tests/lib/files.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

struct setup setup;
struct store *store;

static struct fs *fs;
static void *shared_result;
/* The number of the daemon's inodes and handles. */
static int ids_count;

/* The inode number in the store of each alias, in the order in which they were issued. */
static uint64_t aliased[1024];

WRAP(uint64_t, aliases_number_for, struct aliases *t, uint64_t ino, uint64_t version)
{
	uint64_t st_ino = __real_aliases_number_for(t, ino, version);

	if (st_ino != ino)
		aliased[(UINT32_MAX - st_ino) % COUNT(aliased)] = ino;
	return st_ino;
}

WRAP(void, aliases_renew, struct aliases *t, uint64_t ino, uint64_t since)
{
	aliased[t->issued % COUNT(aliased)] = ino;
	__real_aliases_renew(t, ino, since);
}

uint64_t daemon_stored_ino(uint64_t st_ino)
{
	return st_ino > INT32_MAX ? aliased[(UINT32_MAX - st_ino) % COUNT(aliased)] : st_ino;
}

WRAP(uint64_t, node_ids_add, struct node_ids *t, void *object)
{
	ids_count++;
	return __real_node_ids_add(t, object);
}

WRAP(void, node_ids_remove, struct node_ids *t, uint64_t id)
{
	ids_count--;
	__real_node_ids_remove(t, id);
}

WRAP(int, mvcc_open, const struct mvcc_config *config, struct mvcc **out, struct error *why)
{
	struct mvcc_config quick = *config;

	quick.no_sync = true;
	return __real_mvcc_open(&quick, out, why);
}

/* fs/inotify does not run, so nothing would empty its queue of moved directories. */
WRAP(void, moved_dirs_add, struct fs *mount, struct inode *n)
{
	(void)mount, (void)n;
}

WRAP(void, moved_dirs_check, struct fs *mount, struct inode *n)
{
	(void)mount, (void)n;
}

static void require_zero(const char *metric)
{
	struct writer text = {0};

	fs_metrics(store, fs, NULL, &text);
	writer_u8(&text, 0);
	REQUIRE(strstr((char *)text.data, formatted("\ntallyfs_%s 0\n", metric)),
		"%s is not 0 on an idle mount", metric);
	writer_free(&text);
}

WRAP(int, workers_serve, const struct workers_config *config)
{
	/* config->started would give the root to the test's user, whose orders would differ. */
	wire_start(config->session);
	setup.play(shared_result);
	cache_drop();
	task_sleep(15 * SECOND);
	wire_stop();
	REQUIRE(ids_count == 0, "the daemon keeps %d inodes or handles", ids_count);
	require_zero("fuse_requests_in_flight");
	require_zero("dirty_files");
	return 0;
}

static void *daemon_main(void *data)
{
	const struct store_config node = {.data = data,
					  .name = "n1",
					  .timeout_ns = DAEMON_TIMEOUT_NS,
					  .heartbeat_ms = 100,
					  .election_ms = 1000,
					  .max_file = DAEMON_MAX_FILE,
					  .quota = 1 << 30,
					  .serial = setup.serial};
	const struct fs_config mount = {.mountpoint = data,
					.fsname = "model",
					.linearizable = !setup.serial,
					.allow_other = true,
					.acl = true,
					.rev_mark = '@',
					.max_threads = 1,
					.lock_ttl_s = 15,
					.writeback_idle_ns = SECOND};
	struct error why = {0};
	sigset_t ends;

	sigemptyset(&ends);
	REQUIRE(store_open(&node, &store, &why) == 0, "%s", why.text);
	store_settle(store);
	REQUIRE(fs_mount(store, &mount, &fs, &why) == 0, "%s", why.text);
	REQUIRE(fs_serve(fs, &ends) == 0, "the daemon can't serve");
	fs_keep_mountpoint(fs);
	fs_unmount(fs);
	store_stop(store);
	fs_free(fs);
	store_close(store);
	return NULL;
}

WRAP(void, log_event, enum log_level level, const char *format, ...)
{
	/* The arguments can differ between two runs, as the name of the data directory does. */
	if (level <= LOG_LEVEL_WARN)
		trace("the daemon logs: %s", format);
}

bool daemon_run(const struct setup *s, void *result, size_t size)
{
	char data[PATH_MAX];
	int status = -1;

	snprintf(data, sizeof(data), "%s/tally-kernel.XXXXXX", getenv("TMPDIR") ?: "/tmp");
	shared_result = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (shared_result == MAP_FAILED || !mkdtemp(data))
		abort();
	memcpy(shared_result, result, size);
	fflush(stdout);
	pid_t child = fork();
	if (child == 0) {
		setup = *s;
		trace_setup(s->seed);
		tasks_run(s->seed, daemon_main, data);
		trace_clear();
		exit(0);
	}
	if (child > 0)
		waitpid(child, &status, 0);
	memcpy(result, shared_result, size);
	munmap(shared_result, size);
	dir_remove(data);
	return status == 0;
}
