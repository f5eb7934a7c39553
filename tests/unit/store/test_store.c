/* Tests a whole node with its log, store and threads, but without a mounted file system.
 *
 * Each test gets an empty data directory, DATA. start() opens it as a cluster of one node.
 * `tallyctl recover` makes a new cluster from one member's data, and its "salvage" deletes what
 * fails its checksum. A member of a larger cluster instead gives damaged data up, and fetches a
 * copy. */
#include "base/error.h"
#include "store/members/identity.h"

#include "raft/wal/wal.h"
#include "store/endpoint/handler.h"
#include "store/apply/apply.h"
#include "store/members/members.h"
#include "store/mvcc/dump.h"
#include "store/recovery/force_new_cluster.h"
#include "store/recovery/salvage.h"
#include "store/replica/internal.h"
#include "store/tables/lease.h"
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/port.h"
#include "tests/lib/run.h"
#include "tests/lib/shorthand.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <lmdb.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

struct waiting {
	struct store_op op;
	pthread_mutex_t mutex;
	pthread_cond_t done;
	bool over;
};

static char base[120];
static char data[128]; /* Equal to `base`, or a directory in it. */
static struct error why;

static uint64_t disk_bytes; /* If not 0, the disk appears empty and has this size. */

/* Overrides libc's function. The linker finds the test program's definition first. */
int statvfs(const char *path, struct statvfs *out)
{
	static int (*real)(const char *, struct statvfs *);
	if (!real)
		*(void **)&real = dlsym(RTLD_NEXT, "statvfs");
	int rc = real(path, out);
	if (disk_bytes > 0)
		*out = (struct statvfs){
			.f_frsize = 1, .f_blocks = disk_bytes, .f_bavail = disk_bytes};
	return rc;
}

static atomic_uint loop_reads; /* Counts LMDB reads by the thread that sends heartbeats. */

int mdb_get(MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value)
{
	int (*real)(MDB_txn *, MDB_dbi, MDB_val *, MDB_val *);
	char name[16] = "";
	*(void **)&real = dlsym(RTLD_NEXT, "mdb_get");
	pthread_getname_np(pthread_self(), name, sizeof(name));
	loop_reads += strcmp(name, "replica") == 0;
	return real(txn, dbi, key, value);
}

static void wake_waiter(struct store_op *op)
{
	struct waiting *w = (struct waiting *)op;
	pthread_mutex_lock(&w->mutex);
	w->over = true;
	pthread_cond_signal(&w->done);
	pthread_mutex_unlock(&w->mutex);
}

static struct waiting new_waiting(void)
{
	return (struct waiting){.op = {.done = wake_waiter},
				.mutex = PTHREAD_MUTEX_INITIALIZER,
				.done = PTHREAD_COND_INITIALIZER};
}

static struct command_result await(struct waiting *w)
{
	struct timespec until;
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += 60; /* This is longer than the timeout of the store. */
	pthread_mutex_lock(&w->mutex);
	while (!w->over)
		assert_int_equal(pthread_cond_timedwait(&w->done, &w->mutex, &until), 0);
	pthread_mutex_unlock(&w->mutex);
	return w->op.result;
}

static struct command_result put_as(struct store *s, uint32_t uid, const char *key,
				    const void *value, size_t size)
{
	struct waiting w = new_waiting();
	struct command c = {.type = COMMAND_PUT,
			    .uid = uid,
			    .key = {key, strlen(key)},
			    .value = {value, size},
			    .write.truncate_to = COMMAND_NO_TRUNCATE};
	store_submit(s, &c, &w.op);
	return await(&w);
}

static struct command_result put(struct store *s, const char *key, const void *value, size_t size)
{
	return put_as(s, /*uid=*/0, key, value, size);
}

/* Waits until the node has applied all that is committed, and returns the error. */
static int barrier(struct store *s)
{
	struct waiting w = new_waiting();
	store_barrier(s, &w.op);
	return await(&w).error;
}

static struct store_config one_node(void)
{
	static struct secret *secret;
	if (!secret)
		assert_int_equal(secret_new(span_of_string("what all of us know"), &secret), 0);
	return (struct store_config){.data = data,
				     .secret = secret,
				     .name = "n1",
				     /* A slow disk must not fail these tests. */
				     .timeout_ns = 30000000000,
				     .heartbeat_ms = 50,
				     .election_ms = 500,
				     .max_file = 64 << 20,
				     .quota = 1ull << 30};
}

static struct store *start(void)
{
	struct store *s = NULL;
	struct store_config config = one_node();
	int rc = store_open(&config, &s, &why);
	if (rc < 0)
		fail_msg("%s", why.text);
	return s;
}

static int new_data(void **state)
{
	(void)state;
	snprintf(base, sizeof(base), "%s/tallyfs-store-XXXXXX",
		 getenv("TMPDIR") ? getenv("TMPDIR") : "/tmp");
	bool made = mkdtemp(base);
	snprintf(data, sizeof(data), "%s", base);
	return made ? 0 : -1;
}

static int remove_data(void **state)
{
	(void)state;
	dir_remove(base);
	return 0;
}

static void assert_value(struct store *s, const char *key, const char *value)
{
	struct record r = {0};
	assert_int_equal(mvcc_get(store_mvcc(s), (struct span){key, strlen(key)}, /*rev=*/0, &r),
			 0);
	assert_int_equal(r.size, strlen(value));
	assert_memory_equal(r.data.data, value, r.size);
	record_done(&r);
}

static void a_put_is_readable_after_a_barrier_and_after_a_restart(void **state)
{
	struct store *s = start();
	(void)state;

	struct command_result first = put(s, "config/app", "one", 3);
	assert_int_equal(first.error, 0);
	assert_int_equal(put(s, "config/app", "two", 3).revision, first.revision + 1);
	assert_int_equal(barrier(s), 0);
	assert_value(s, "config/app", "two");
	store_close(s);
	s = start();
	assert_int_equal(barrier(s), 0);
	assert_value(s, "config/app", "two");
	assert_int_equal(mvcc_revision(store_mvcc(s)), first.revision + 1);
	store_close(s);
}

static void a_value_larger_than_a_log_entry_takes_one_revision(void **state)
{
	size_t size = 5 << 20;
	uint8_t *value = malloc(size), *back = malloc(size);
	struct store *s = start();
	struct record r = {0};
	(void)state;

	for (size_t i = 0; i < size; i++)
		value[i] = (uint8_t)(i * 2654435761u >> 13);
	uint64_t before = mvcc_revision(store_mvcc(s));
	assert_int_equal(put(s, "large", value, size).error, 0);
	assert_int_equal(mvcc_revision(store_mvcc(s)), before + 1);
	assert_int_equal(mvcc_get(store_mvcc(s), (struct span){"large", 5}, /*rev=*/0, &r), 0);
	assert_int_equal(r.size, size);
	assert_int_equal(mvcc_read(store_mvcc(s), &r, /*offset=*/0, back, size), size);
	assert_memory_equal(back, value, size);
	record_done(&r);
	store_close(s);
	free(value);
	free(back);
}

/* The large write takes a slot in the window of sequence numbers when it starts. Meanwhile, batches
 * of 300 small writes would fill the window many times. */
static void small_writes_succeed_during_a_large_write(void **state)
{
	size_t size = 48 << 20;
	struct store *s = start();
	struct waiting large = new_waiting(), *small = calloc(300, sizeof(*small));
	struct command c = {.type = COMMAND_PUT,
			    .key = {"large", 5},
			    .value = {calloc(1, size), size},
			    .write.truncate_to = COMMAND_NO_TRUNCATE};
	struct command tiny = {.type = COMMAND_PUT,
			       .key = {"small", 5},
			       .value = {"x", 1},
			       .write.truncate_to = COMMAND_NO_TRUNCATE};
	(void)state;

	store_submit(s, &c, &large.op);
	for (int round = 0; round < 20; round++) {
		for (int i = 0; i < 300; i++) {
			small[i] = new_waiting();
			store_submit(s, &tiny, &small[i].op);
		}
		for (int i = 0; i < 300; i++)
			assert_int_equal(await(&small[i]).error, 0);
	}
	assert_int_equal(await(&large).error, 0);
	store_close(s);
	free(small);
	free((void *)(uintptr_t)c.value.data);
}

/* The second file of 1000 bytes exceeds the quota because of each key's overhead. */
static void a_value_over_max_file_or_quota_is_refused(void **state)
{
	struct store *s = NULL;
	struct store_config config = one_node();
	(void)state;

	config.max_file = 1000;
	config.quota = 2000;
	assert_int_equal(store_open(&config, &s, &why), 0);
	char *value = calloc(1, 1001);
	assert_int_equal(put(s, "a", value, 1001).error, -EFBIG);
	assert_int_equal(put(s, "a", value, 1000).error, 0);
	assert_int_equal(put(s, "b", value, 1000).error, -ENOSPC);
	free(value);
	store_close(s);
}

/* The first two files leave space for the third only within that reserve. */
static void the_last_twentieth_of_the_quota_is_for_root(void **state)
{
	struct store *s = NULL;
	struct store_config config = one_node();
	static const char value[16368]; /* This fills four pages. */
	(void)state;

	config.quota = 19800;
	assert_int_equal(store_open(&config, &s, &why), 0);
	assert_int_equal(put_as(s, /*uid=*/1, "d/a", value, 1000).error, 0);
	assert_int_equal(put(s, "b", value, sizeof(value)).error, 0);
	assert_int_equal(put_as(s, /*uid=*/1, "d/c", value, 1000).error, -ENOSPC);
	assert_int_equal(put_as(s, /*uid=*/2, "d/c", value, 1000).error, -ENOSPC);
	assert_int_equal(put(s, "d/c", value, 1000).error, 0);
	store_close(s);
}

/* The write is sent in many chunks, but is charged as one write. */
static void a_large_write_reserves_only_its_own_size(void **state)
{
	size_t size = 48 << 20;
	char *value = calloc(1, size);
	(void)state;

	disk_bytes = UINT64_C(1) << 30;
	struct store *s = start();
	assert_int_equal(barrier(s), 0);
	assert_int_equal(put_as(s, /*uid=*/1, "d/large", value, size).error, 0);
	store_close(s);
	free(value);
	disk_bytes = 0;
}

/* The user's share of the disk of 64 MiB is too small for 30 MiB. */
static void a_refused_large_write_releases_its_reserved_space(void **state)
{
	size_t size = 30 << 20;
	char *value = calloc(1, size);
	(void)state;

	disk_bytes = UINT64_C(64) << 20;
	struct store *s = start();
	assert_int_equal(barrier(s), 0);
	assert_int_equal(put_as(s, /*uid=*/1, "d/large", value, size).error, -ENOSPC);
	assert_int_equal(put_as(s, /*uid=*/1, "d/small", value, 2 << 20).error, 0);
	store_close(s);
	free(value);
	disk_bytes = 0;
}

struct measurements {
	atomic_uint_fast64_t *limit;
	atomic_bool running;
};

/* Acts as measurements of the disks that alternate between full and almost empty. */
static void *alternate_limit(void *ctx)
{
	struct measurements *m = ctx;
	m->running = true;
	while (m->running) {
		*m->limit = 1;
		*m->limit = UINT64_C(1) << 40;
	}
	return NULL;
}

/* A write waits if the disks have no space yet, and fits if they have. So it must not be refused,
 * whichever measurement it meets. The larger size is sent in chunks. */
static void a_new_disk_measurement_fails_no_write(void **state)
{
	static char value[RAFT_ENTRY_BYTES_MAX];
	(void)state;

	struct store *s = start();
	assert_int_equal(barrier(s), 0);
	for (size_t i = 0; i < 60; i++) {
		struct measurements m = {.limit = &s->monitors.disks.written_max};
		struct waiting w = new_waiting();
		struct command c = {.type = COMMAND_PUT,
				    .key = {"k", 1},
				    .value = {value, sizeof(value) / (1 + i % 2)},
				    .write.truncate_to = COMMAND_NO_TRUNCATE};
		pthread_t thread;
		noise_fill(value, sizeof(value), i);
		assert_int_equal(pthread_create(&thread, NULL, alternate_limit, &m), 0);
		while (!m.running)
			sched_yield();
		store_submit(s, &c, &w.op);
		m.running = false;
		pthread_join(thread, NULL);
		assert_int_equal(await(&w).error, 0);
	}
	store_close(s);
}

static void a_second_daemon_on_the_same_data_is_refused(void **state)
{
	struct store *s = start(), *second = NULL;
	struct store_config config = one_node();
	(void)state;

	assert_int_equal(store_open(&config, &second, &why), -EBUSY);
	assert_non_null(strstr(why.text, "in use by another tallyfs"));
	store_close(s);
}

/* Returns the last name in DATA that the inotify descriptor `watch` has reported. */
static const char *last_event(int watch)
{
	union {
		struct inotify_event event;
		char bytes[65536];
	} told;
	const struct inotify_event *e = NULL;
	ssize_t size = read(watch, &told, sizeof(told));
	assert_true(size > 0);
	for (ssize_t at = 0; at < size; at += (ssize_t)(sizeof(*e) + e->len))
		e = (const struct inotify_event *)(told.bytes + at);
	return intern(e->name);
}

/* The start fails because its listen= address does not resolve. */
static void a_failed_first_start_leaves_the_data_directory_reusable(void **state)
{
	struct store *s = NULL;
	int watch = inotify_init1(IN_NONBLOCK);
	struct store_config config = one_node();
	(void)state;

	config.members_count = 2;
	config.members[0] = (struct store_member){"n1", "127.0.0.1:1"};
	config.members[1] = (struct store_member){"n2", "127.0.0.1:2"};
	config.listen = "no-such-host.invalid:1";
	assert_true(inotify_add_watch(watch, data, IN_DELETE | IN_CLOSE_WRITE) >= 0);
	assert_true(store_open(&config, &s, &why) < 0);
	assert_true(strlen(why.text) > 0);
	/* The lock file goes last. Another start may be waiting for the lock, and must not find
	 * files that are about to be removed. */
	assert_string_equal(last_event(watch), "lock");
	close(watch);
	store_close(start()); /* The node now starts as a single-node cluster. */
}

static void a_name_that_is_not_a_member_is_refused(void **state)
{
	struct store *s = NULL;
	struct store_config config = one_node();
	(void)state;

	config.name = "n9";
	config.members_count = 1;
	config.members[0] = (struct store_member){"n1", "127.0.0.1:1"};
	assert_int_equal(store_open(&config, &s, &why), -EINVAL);
	assert_non_null(strstr(why.text, "name=n9"));
}

/* Renames a part of DATA, such as "wal", as if it were lost. */
static void move_part_away(const char *part)
{
	char here[256], away[256];
	snprintf(here, sizeof(here), "%s/%s", data, part);
	snprintf(away, sizeof(away), "%s/%s.away", data, part);
	assert_int_equal(rename(here, away), 0);
}

/* Replaces whatever is there now. */
static void move_part_back(const char *part)
{
	char here[256], away[256];
	snprintf(here, sizeof(here), "%s/%s", data, part);
	snprintf(away, sizeof(away), "%s/%s.away", data, part);
	dir_remove(here);
	assert_int_equal(rename(away, here), 0);
}

static void assert_open_fails(int error, const char *words)
{
	struct store *s = NULL;
	struct store_config config = one_node();
	assert_int_equal(store_open(&config, &s, &why), error);
	assert_null(s);
	if (!strstr(why.text, words) || strchr(why.text, '\n'))
		fail_msg("\"%s\" does not say \"%s\" in one line", why.text, words);
}

/* An empty store would hide the loss, so the node refuses to start. It runs as before once the data
 * is back. The failed start must not create files that would let the second attempt succeed. */
static void a_single_node_refuses_to_start_if_its_data_is_missing(void **state)
{
	struct store *s = start();
	(void)state;

	put(s, "a", "1", 1);
	store_close(s);
	move_part_away("wal");
	assert_open_fails(-EBADMSG, "the log is missing");
	move_part_away("store");
	for (int again = 0; again < 2; again++)
		assert_open_fails(-ENODATA,
				  "this node had data, but its log and store are missing");
	move_part_back("wal");
	move_part_back("store");
	s = start();
	assert_int_equal(barrier(s), 0);
	assert_value(s, "a", "1");
	store_close(s);
}

/* A restore writes an identity without a name, which the first start fills in. */
static void a_restored_node_refuses_to_start_if_its_store_is_missing(void **state)
{
	(void)state;
	assert_int_equal(identity_write_unnamed(data, /*cluster_id=*/5), 0);
	for (int again = 0; again < 2; again++)
		assert_open_fails(-ENODATA, "restore it again");
}

static void a_missing_store_is_rebuilt_from_a_complete_log(void **state)
{
	struct store *s = start();
	(void)state;

	put(s, "a", "1", 1);
	store_close(s);
	move_part_away("store");
	s = start();
	assert_int_equal(barrier(s), 0);
	assert_value(s, "a", "1");
	store_close(s);
}

/* --- the majority is lost for good --- */

static struct identity identity_now(void)
{
	struct identity i;
	assert_int_equal(identity_read(data, &i, &why), 0);
	identity_close(&i);
	return i;
}

/* Two members join and are then lost. One of them has sent an entry, and this node does not know
 * whether the entry is committed. */
static void lose_the_majority(const struct identity *me)
{
	char dir[256];
	struct wal *w;
	struct members m;
	struct writer context = {0}, bytes = {0}, put_bytes = {0};
	const struct store_member list[] = {{"n1", "h:1"}, {"n2", "h:2"}, {"n3", "h:3"}};
	snprintf(dir, sizeof(dir), "%s/wal", data);
	assert_int_equal(wal_open(&(struct wal_config){.dir = dir,
						       .cluster_id = me->cluster_id,
						       .node_id = me->id},
				  &w, &why),
			 0);
	members_initial(list, 3, &m);
	struct raft_members raft = members_raft(&m, &context);
	raft_members_encode(&bytes, &raft);
	struct command late = {.type = COMMAND_PUT,
			       .id = {members_initial_id("n2"), 1, 1, 1},
			       .key = {"late", 4},
			       .value = {"2", 1},
			       .write.truncate_to = COMMAND_NO_TRUNCATE};
	command_encode(&put_bytes, &late);
	uint64_t last = wal_last(w), term = wal_last_term(w);
	const struct raft_entry entries[] = {{.term = term,
					      .index = last + 1,
					      .type = RAFT_ENTRY_CONFIG,
					      .size = (uint32_t)bytes.size,
					      .data = bytes.data},
					     {.term = term,
					      .index = last + 2,
					      .type = RAFT_ENTRY_COMMAND,
					      .size = (uint32_t)put_bytes.size,
					      .data = put_bytes.data}};
	assert_int_equal(wal_save(w, /*hard=*/NULL, entries, 2), 0);
	wal_close(w);
	writer_free(&context);
	writer_free(&bytes);
	writer_free(&put_bytes);
}

/* Corrupts the first occurrence of `words` in the first file below DATA that matches the
 * pattern. */
static void damage(const char *pattern, const char *words)
{
	char name[256];
	size_t size;
	glob_t files;
	snprintf(name, sizeof(name), "%s/%s", data, pattern);
	assert_int_equal(glob(name, 0, NULL, &files), 0);
	snprintf(name, sizeof(name), "%s", files.gl_pathv[0]);
	globfree(&files);
	char *bytes = file_load(name, &size);
	assert_non_null(bytes);
	const char *at = memmem(bytes, size, words, strlen(words));
	assert_non_null(at);
	int fd = open(name, O_WRONLY | O_CLOEXEC);
	assert_int_equal(pwrite(fd, "!", 1, at - bytes), 1);
	close(fd);
	free(bytes);
}

struct losses {
	char lines[1000];
};

static void note_loss(void *ctx, const char *line)
{
	struct losses *l = ctx;
	size_t used = strlen(l->lines);
	snprintf(l->lines + used, sizeof(l->lines) - used, "%s\n", line);
}

/* Asserts that the node refuses to start, and then recovers it. */
static void recover_with_salvage(struct losses *lost)
{
	struct store *s = NULL;
	struct store_config config = one_node();
	const struct mvcc_salvage_events events = {lost, note_loss};
	struct restored got;
	assert_int_equal(store_open(&config, &s, &why), -EBADMSG);
	assert_non_null(strstr(why.text, "tallyctl recover"));
	if (store_recover(data, &(struct recover_options){.salvage = &events}, &got, &why) < 0)
		fail_msg("%s", why.text);
}

/* First a record of the store is damaged, and then the header of the log. */
static void recover_salvages_the_undamaged_data_of_a_single_node(void **state)
{
	struct losses lost = {""};
	struct store *s = start();
	(void)state;
	put(s, "a", "value of a", 10);
	put(s, "b", "value of b", 10);
	store_close(s);
	damage("store/data.mdb", "value of b");
	recover_with_salvage(&lost);
	assert_string_equal(lost.lines, "revision 3 of b\n");
	s = start();
	assert_int_equal(barrier(s), 0);
	assert_value(s, "a", "value of a");
	put(s, "b", "c", 1);
	store_close(s);
	damage("wal/*.wal", "tallywal");
	lost.lines[0] = '\0';
	recover_with_salvage(&lost);
	assert_non_null(strstr(lost.lines, "the log from entry "));
	s = start();
	assert_int_equal(barrier(s), 0);
	assert_value(s, "a", "value of a");
	assert_value(s, "b", "c");
	store_close(s);
}

/* Stores a value that passes its checksum, but that no decoder accepts. */
static void plant_undecodable(const char *name)
{
	char dir[256];
	struct mvcc *m;
	struct store *s = start();
	const struct mvcc_config config = {.dir = dir,
					   .cluster_id = mvcc_cluster_id(store_mvcc(s))};
	assert_int_equal(barrier(s), 0);
	store_close(s);
	snprintf(dir, sizeof(dir), "%s/store", data);
	assert_int_equal(mvcc_open(&config, &m, &why), 0);
	mvcc_begin(m, mvcc_applied(m) + 1, mvcc_applied_term(m));
	mvcc_put_meta(m, (struct span){name, strlen(name)}, (struct span){"?", 1});
	mvcc_end(m, /*time_ns=*/1);
	mvcc_close(m);
}

static void assert_open_reports_undecodable(const struct store_config *config)
{
	struct store *s;
	assert_int_equal(store_open(config, &s, &why), -EUCLEAN);
	assert_string_equal(why.text,
			    formatted("%s/store/data.mdb: this version of tallyfs cannot decode a "
				      "record that passes its checksum; "
				      "see \"Damaged data\" in tallyctl help failures",
				      data));
	assert_int_equal(access(path("%s/store.damaged", data), F_OK), -1);
}

/* The other members probably hold the same record. If all set their data aside, none could lead.
 * The start is tried as a single node, and as one of two members. */
static void undecodable_state_fails_startup_and_is_not_moved_aside(void **state)
{
	static const char *const names[] = {"session/7", "lease/7", "drafts", "lock/7"};
	(void)state;
	for (unsigned i = 0; i < sizeof(names) / sizeof(*names); i++) {
		struct store_config config = one_node();
		char address[64];
		dir_remove(data);
		assert_int_equal(mkdir(data, 0700), 0);
		plant_undecodable(names[i]);
		assert_open_reports_undecodable(&config);
		free_address(address);
		config.listen = address;
		config.members_count = 2;
		config.members[0] = (struct store_member){"n1", ""};
		config.members[1] = (struct store_member){"n2", "127.0.0.1:1"};
		assert_open_reports_undecodable(&config);
	}
}

/* The member waits with its damaged data, and no other member is left to send it a copy. */
static void recover_salvages_data_that_startup_has_given_up(void **state)
{
	struct losses lost = {""};
	const struct mvcc_salvage_events events = {&lost, note_loss};
	struct store_config config = one_node();
	struct restored got;
	char address[64];
	struct store *s = start();
	(void)state;
	put(s, "a", "value of a", 10);
	put(s, "b", "value of b", 10);
	store_close(s);
	damage("store/data.mdb", "value of b");
	free_address(address);
	config.listen = address;
	config.members_count = 2;
	config.members[0] = (struct store_member){"n1", ""};
	config.members[1] = (struct store_member){"n2", "127.0.0.1:1"};
	for (int again = 0; again < 2; again++) {
		if (store_open(&config, &s, &why) < 0)
			fail_msg("%s", why.text);
		store_close(s);
	}
	if (store_recover(data, &(struct recover_options){.salvage = &events}, &got, &why) < 0)
		fail_msg("%s", why.text);
	assert_string_equal(lost.lines, "revision 3 of b\n");
	assert_int_equal(got.keys, 1);
	s = start();
	assert_int_equal(barrier(s), 0);
	assert_value(s, "a", "value of a");
	store_close(s);
}

static void a_node_without_any_data_is_not_recovered(void **state)
{
	struct losses lost = {""};
	const struct mvcc_salvage_events events = {&lost, note_loss};
	struct store *s = start();
	(void)state;
	put(s, "a", "1", 1);
	store_close(s);
	move_part_away("wal");
	move_part_away("store");
	assert_int_equal(store_salvage(data, &events, &why), -ENODATA);
	assert_non_null(strstr(why.text, "nothing to recover"));
	move_part_back("wal");
	move_part_back("store");
	s = start();
	assert_int_equal(barrier(s), 0);
	assert_value(s, "a", "1");
	store_close(s);
}

static void a_file_that_cannot_be_read_shows_in_health(void **state)
{
	static char large[40000];
	struct store *s = start();
	struct store_status status;
	struct record r;
	(void)state;
	memset(large, 'x', sizeof(large));
	put(s, "large", large, sizeof(large));
	store_close(s);
	damage("store/data.mdb", "xxxxxxxx");
	s = start();
	assert_int_equal(barrier(s), 0);
	store_status(s, &status);
	assert_string_equal(status.health, "ok");
	assert_int_equal(mvcc_get(store_mvcc(s), (struct span){"large", 5}, /*rev=*/0, &r), 0);
	assert_int_equal(mvcc_read(store_mvcc(s), &r, /*offset=*/0, large, sizeof(large)), -EIO);
	record_done(&r);
	store_status(s, &status);
	assert_string_equal(status.health, "this node's store is damaged: 'large' fails its "
					   "checks; delete or rewrite it");
	store_close(s);
}

/* Fetches all pages of a snapshot. Returns 0, or the error of the page that is refused. The text of
 * the last answer is left in `why`. */
static int fetch_snapshot(struct store *s)
{
	static char from[PROTOCOL_KEY_MAX];
	struct rpc_request r = {.type = REQUEST_SNAPSHOT, .flags = REQUEST_SERIAL};
	struct answer a = {0};
	handler_read(s, &r, &a);
	assert_int_equal(a.head.error, 0);
	r.snapshot_id = a.head.snapshot_id;
	while (!a.head.error && (a.head.flags & PROTOCOL_MORE)) {
		handler_read(s, &r, &a);
		r.from = (struct span){from, a.head.next.size};
		if (a.head.next.size > 0) /* The last page has no such position. */
			memcpy(from, a.head.next.data, a.head.next.size);
		r.page_number++;
	}
	error_set(&why, "%.*s", (int)a.text.size, (const char *)a.text.data);
	answer_free(&a);
	return a.head.error;
}

static void a_snapshot_of_a_damaged_store_fails_and_shows_in_health(void **state)
{
	static char large[40000];
	struct store *s = start();
	struct store_status status;
	(void)state;
	memset(large, 'x', sizeof(large));
	put(s, "large", large, sizeof(large));
	assert_int_equal(fetch_snapshot(s), 0);
	store_close(s);
	damage("store/data.mdb", "xxxxxxxx");
	s = start();
	assert_int_equal(barrier(s), 0);
	assert_int_equal(fetch_snapshot(s), -EIO);
	assert_non_null(strstr(why.text, "is damaged: use another endpoint"));
	store_status(s, &status);
	assert_non_null(strstr(status.health,
			       "this node's store is damaged: part of it fails its checks; "));
	assert_non_null(strstr(status.health, "tallyctl recover"));
	store_close(s);
}

/* The recovered store has the key "a", and "late" from lose_the_majority. */
static void assert_recovers_and_accepts_writes(void)
{
	struct restored got;
	if (store_recover(data, &(struct recover_options){0}, &got, &why) < 0)
		fail_msg("%s", why.text);
	assert_int_equal(got.keys, 2);
	struct store *s = start();
	assert_int_equal(barrier(s), 0);
	assert_value(s, "a", "1");
	assert_value(s, "late", "2");
	assert_int_equal(put(s, "a", "3", 1).revision, got.revision + 1);
	store_close(s);
}

static uint64_t members_version(struct store *s)
{
	struct raft_members raft;
	struct members members;
	void *value;
	size_t size;
	assert_int_equal(mvcc_get_meta(store_mvcc(s),
				       (struct span){APPLY_MEMBERS, strlen(APPLY_MEMBERS)}, &value,
				       &size),
			 0);
	assert_int_equal(raft_members_decode((struct span){value, size}, &raft), 0);
	assert_int_equal(members_decode(&raft, &members), 0);
	free(value);
	return members.version;
}

/* Recovery is refused without a data directory, and while the node runs. */
static void recover_creates_a_new_cluster_from_the_survivors_whole_log(void **state)
{
	struct restored got;
	(void)state;

	snprintf(data, sizeof(data), "%s/d", base);
	assert_int_equal(store_recover(data, &(struct recover_options){0}, &got, &why), -ENOENT);
	struct store *s = start();
	put(s, "a", "1", 1);
	assert_int_equal(store_recover(data, &(struct recover_options){0}, &got, &why), -EBUSY);
	uint64_t old_entries = mvcc_applied(store_mvcc(s));
	store_close(s);
	struct identity was = identity_now();
	lose_the_majority(&was);
	assert_int_equal(store_recover(data, &(struct recover_options){0}, &got, &why), 0);
	struct identity now = identity_now();
	assert_int_not_equal(now.cluster_id, was.cluster_id);
	assert_int_not_equal(now.id, was.id);
	assert_int_equal(now.cluster_id, got.cluster_id);
	assert_recovers_and_accepts_writes();
	s = start();
	assert_int_equal(barrier(s), 0);
	/* A joining node trusts the configuration with the highest version. Each old entry could
	 * have raised the version. */
	assert_true(members_version(s) > old_entries);
	assert_value(s, "a", "3");
	store_close(s);
}

/* Appends to the log of the stopped n1 that it hands its vote over to n2, and is promoted again.
 * The first `committed` of these two entries are known to be committed. Returns the first index. */
static uint64_t log_hand_over_and_promotion(uint64_t committed)
{
	char dir[256];
	struct wal *w;
	struct members pair, steps[2];
	const struct identity me = identity_now();
	const struct store_member list[] = {{"n1", "h:1"}, {"n2", "h:2"}};
	const struct wal_config log = {.dir = dir, .cluster_id = me.cluster_id, .node_id = me.id};
	snprintf(dir, sizeof(dir), "%s/wal", data);
	assert_int_equal(wal_open(&log, &w, &why), 0);
	members_initial(list, 2, &pair);
	members_demote(&pair, me.id, &steps[0]);
	assert_int_equal(members_promote(&steps[0], me.id, &steps[1]), 0);
	const uint64_t last = wal_last(w);
	struct raft_hard_state hard = wal_hard_state(w);
	for (size_t i = 0; i < 2; i++) {
		struct writer context = {0}, bytes = {0};
		const struct raft_members raft = members_raft(&steps[i], &context);
		raft_members_encode(&bytes, &raft);
		const struct raft_entry entry = {.term = hard.term,
						 .index = last + 1 + i,
						 .type = RAFT_ENTRY_CONFIG,
						 .size = (uint32_t)bytes.size,
						 .data = bytes.data};
		assert_int_equal(wal_save(w, /*hard=*/NULL, &entry, 1), 0);
		writer_free(&context);
		writer_free(&bytes);
	}
	hard.commit = last + committed;
	assert_int_equal(wal_save(w, &hard, NULL, 0), 0);
	wal_close(w);
	return last + 1;
}

static void ignore_dropped(uint64_t index, const struct command *command)
{
	(void)index;
	(void)command;
}

/* n2 may have lost the promotion in a crash, and still work alone. Dropping the entries from the
 * hand-over on (`before`) does not help either. */
static void recover_needs_force_while_a_promotion_is_uncommitted(void **state)
{
	struct restored got;
	struct recover_options options = {.dropped = ignore_dropped};
	(void)state;
	store_close(start());
	const uint64_t hand_over = log_hand_over_and_promotion(/*committed=*/1);
	assert_int_equal(store_recover(data, &options, &got, &why), -EPERM);
	assert_non_null(strstr(why.text, "n2 had the only vote"));
	options.before = hand_over;
	assert_int_equal(store_recover(data, &options, &got, &why), -EPERM);
	options.force = true;
	assert_int_equal(store_recover(data, &options, &got, &why), 0);
}

static void recover_needs_no_force_after_a_committed_promotion(void **state)
{
	struct restored got;
	(void)state;
	store_close(start());
	log_hand_over_and_promotion(/*committed=*/2);
	assert_int_equal(store_recover(data, &(struct recover_options){0}, &got, &why), 0);
}

static bool has_no_leases(void *ctx)
{
	return !leases_any(store_leases(ctx));
}

/* The thread that expires leases also sends the heartbeats, so it must never wait for the disk. */
static void a_leader_watches_leases_without_reading_its_disk(void **state)
{
	(void)state;
	struct store *s = start();
	struct waiting w = new_waiting();
	struct command grant = {.type = COMMAND_LEASE_GRANT,
				.lease.id = 7,
				.lease.ttl_s = 1,
				.write.truncate_to = COMMAND_NO_TRUNCATE};
	assert_int_equal(barrier(s), 0);
	loop_reads = 0;
	store_submit(s, &grant, &w.op);
	assert_int_equal(await(&w).error, 0);
	assert_true(wait_until(has_no_leases, s, /*limit_ms=*/20000));
	store_close(s);
	assert_int_equal(loop_reads, 0);
}

static void a_peer_without_an_id_in_the_node_file_is_refused(void **state)
{
	char file[300];
	struct identity i;
	(void)state;
	store_close(start());
	snprintf(file, sizeof(file), "%s/node", data);
	FILE *f = fopen(file, "a");
	assert_non_null(f);
	fputs("peer 0 n2 h:2\n", f);
	fclose(f);
	assert_int_equal(identity_read(data, &i, &why), -EBADMSG);
	assert_non_null(strstr(why.text, "/node: is damaged"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, new_data, remove_data)
	const struct CMUnitTest tests[] = {
		TEST(a_put_is_readable_after_a_barrier_and_after_a_restart),
		TEST(a_value_larger_than_a_log_entry_takes_one_revision),
		TEST(small_writes_succeed_during_a_large_write),
		TEST(a_value_over_max_file_or_quota_is_refused),
		TEST(the_last_twentieth_of_the_quota_is_for_root),
		TEST(a_large_write_reserves_only_its_own_size),
		TEST(a_refused_large_write_releases_its_reserved_space),
		TEST(a_new_disk_measurement_fails_no_write),
		TEST(a_second_daemon_on_the_same_data_is_refused),
		TEST(a_failed_first_start_leaves_the_data_directory_reusable),
		TEST(a_name_that_is_not_a_member_is_refused),
		TEST(a_file_that_cannot_be_read_shows_in_health),
		TEST(a_snapshot_of_a_damaged_store_fails_and_shows_in_health),
		TEST(undecodable_state_fails_startup_and_is_not_moved_aside),
		TEST(recover_salvages_the_undamaged_data_of_a_single_node),
		TEST(recover_salvages_data_that_startup_has_given_up),
		TEST(recover_needs_force_while_a_promotion_is_uncommitted),
		TEST(recover_needs_no_force_after_a_committed_promotion),
		TEST(a_node_without_any_data_is_not_recovered),
		TEST(recover_creates_a_new_cluster_from_the_survivors_whole_log),
		TEST(a_single_node_refuses_to_start_if_its_data_is_missing),
		TEST(a_restored_node_refuses_to_start_if_its_store_is_missing),
		TEST(a_missing_store_is_rebuilt_from_a_complete_log),
		TEST(a_leader_watches_leases_without_reading_its_disk),
		TEST(a_peer_without_an_id_in_the_node_file_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
