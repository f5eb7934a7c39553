/* mixed_actor.c: implements the functions that mixed_actor.h describes. */
#include "tests/lib/mixed_actor.h"

#include "base/alloc.h"
#include "base/burst.h"
#include "base/clock.h"
#include "base/error.h"
#include "tests/lib/files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#define FUSE_MAGIC 0x65735546
#define NAP_NS 5000000
#define BURST_NAP_NS 1000000
#define SERIAL_TIMEOUT_NS INT64_C(1000000000)
#define TEXT_MAX (1u << 20)

static void nap(int64_t ns)
{
	const struct timespec t = {.tv_sec = ns / 1000000000, .tv_nsec = ns % 1000000000};
	nanosleep(&t, NULL);
}

static uint32_t draw(struct actor *a, uint32_t below)
{
	a->random ^= a->random << 13;
	a->random ^= a->random >> 17;
	a->random ^= a->random << 5;
	return a->random % below;
}

void actor_complains(struct actor *a, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	if (!a->first[0])
		vsnprintf(a->first, sizeof(a->first), format, args);
	va_end(args);
}

static void *grown(void *items, uint32_t count, uint32_t *capacity, size_t size)
{
	if (count < *capacity)
		return items;
	*capacity = *capacity ? 2 * *capacity : 1024;
	items = reallocarray(items, *capacity, size);
	if (!items)
		abort();
	return items;
}

static uint64_t new_id(struct actor *a)
{
	return (uint64_t)(a->number + 1) << 32 | ++a->last_id;
}

/* --- recording operations --- */

static void remember(struct actor *a, const struct lin_op *op)
{
	a->ops = grown(a->ops, a->ops_count, &a->ops_capacity, sizeof(*a->ops));
	a->ops[a->ops_count] = *op;
	a->ops[a->ops_count].client = (uint32_t)a->number;
	a->ops[a->ops_count++].returned = op->returned ? op->returned : clock_mono_ns();
}

static void acknowledge(struct actor *a)
{
	struct mixed_load *l = a->load;
	int64_t now = clock_mono_ns();
	int64_t gap = now - atomic_exchange(&l->acknowledged_ns, now);
	int64_t longest = atomic_load(&l->longest_gap_ns);

	atomic_fetch_add(&a->writes, 1);
	/* Writes that finish after the load has stopped do not count toward a gap. */
	while (gap > longest && !atomic_load(&l->stop) &&
	       !atomic_compare_exchange_weak(&l->longest_gap_ns, &longest, gap))
		;
}

static void settle(struct actor *a, enum lin_outcome outcome)
{
	if (outcome == LIN_OK)
		acknowledge(a);
	a->unknown += outcome == LIN_UNKNOWN;
	a->failed += outcome == LIN_FAILED;
}

/* --- forks of the test --- */

/* The test forks to run commands, and each child inherits the actors' open files. If the child
 * closes one first, the actor's close only holds the save. No other machine need show it until the
 * child's close has ended. */
static atomic_uint forks_begun, forks_ended;

static void fork_begins(void)
{
	forks_begun++;
}

static void fork_ends(void)
{
	forks_ended++;
}

__attribute__((constructor)) static void count_forks(void)
{
	pthread_atfork(fork_begins, fork_ends, NULL);
}

/* --- operations on files --- */

/* These errors mean a full disk or a wrong clock. The node has not even proposed the change. */
static bool is_refusal(int error)
{
	return error == -ENOSPC || error == -EDQUOT || error == -EIO;
}

/* Opens, writes and closes a file. Returns LIN_FAILED only if the write certainly had no effect. An
 * append that close refuses may still be written back with another local thread's append. All ids
 * have the same length, so any id fits in the space of another. */
static enum lin_outcome put(struct actor *a, const char *name, int flags, uint64_t id)
{
	char text[32];
	int size = snprintf(text, sizeof(text), "%012" PRIu64 "\n", id);
	unsigned forks = forks_ended;
	int fd = openat(a->dir_fd, name, O_WRONLY | O_CLOEXEC | flags, 0644);

	if (fd < 0)
		return LIN_FAILED;
	int error = write(fd, text, (size_t)size) == size ? 0 : errno;
	bool refused = is_refusal(-error);
	/* After a fork, the close may not be the last one. */
	if (!error && forks_begun != forks && fsync(fd) != 0) {
		close(fd);
		return LIN_UNKNOWN;
	}
	if (close(fd) != 0) {
		error = errno;
		refused = refused || (is_refusal(-error) && !(flags & O_APPEND));
	}
	return refused ? LIN_FAILED : error ? LIN_UNKNOWN : LIN_OK;
}

static enum lin_outcome put_and_remember(struct actor *a, enum lin_kind kind, uint64_t key,
					 const char *name, int flags, uint64_t id)
{
	struct lin_op op = {.kind = kind, .key = key, .value = id, .called = clock_mono_ns()};

	op.outcome = put(a, name, flags, id);
	remember(a, &op);
	settle(a, op.outcome);
	return op.outcome;
}

static int parse_ids(char *text, ssize_t size, uint64_t *ids)
{
	int count = 0;

	for (char *line = text, *end; line < text + size; line = end + 1) {
		char *stop;
		end = memchr(line, '\n', (size_t)(text + size - line));
		if (!end || end == line || count == MIXED_IDS_MAX)
			return -EBADMSG;
		ids[count++] = strtoull(line, &stop, 10);
		if (stop != end)
			return -EBADMSG;
	}
	return count;
}

int mixed_read(int dir_fd, const char *name, uint64_t *ids)
{
	static _Thread_local char text[TEXT_MAX];
	ssize_t at = 0, got = 1;
	int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	while (got > 0 && at < (ssize_t)sizeof(text)) {
		got = read(fd, text + at, sizeof(text) - (size_t)at);
		at += got > 0 ? got : 0;
	}
	int error = got < 0 ? -errno : at == (ssize_t)sizeof(text) ? -EFBIG : 0;
	close(fd);
	return error ? error : parse_ids(text, at, ids);
}

/* Reads a file and records the operation. Returns the number of ids, or a negative errno. */
static int read_and_remember(struct actor *a, uint64_t key, const char *name, uint64_t *ids)
{
	struct lin_op op = {
		.kind = LIN_READ, .outcome = LIN_OK, .key = key, .called = clock_mono_ns()};
	int count = mixed_read(a->dir_fd, name, ids);

	if (count == -EBADMSG || count == -EFBIG)
		actor_complains(a, "%s on n%d is not made of lines with numbers, or has too many",
				name, a->node + 1);
	if (count == -ENOENT) {
		op.seen_count = LIN_ABSENT;
	} else if (count < 0) {
		a->failed++;
		return count;
	} else if (count > 0) {
		uint64_t *seen = malloc((size_t)count * sizeof(*seen));
		if (!seen)
			abort();
		memcpy(seen, ids, (size_t)count * sizeof(*seen));
		op.seen = seen;
		op.seen_count = (uint32_t)count;
	}
	atomic_fetch_add(&a->reads, 1);
	remember(a, &op);
	return count;
}

/* --- the kinds of files --- */

static void name_of(char name[MIXED_NAME_MAX], char kind, uint32_t number, uint64_t generation)
{
	if (kind == 'c' || kind == 'u' || kind == 't')
		snprintf(name, MIXED_NAME_MAX, "%c%u-%" PRIu64, kind, number, generation);
	else
		snprintf(name, MIXED_NAME_MAX, "%c%u", kind, number);
}

/* Increases the actor's own counter. After an unknown outcome the actor starts a new file, because
 * the old file may still change. */
static void count_up(struct actor *a)
{
	char name[MIXED_NAME_MAX];
	uint64_t id = new_id(a);
	_Atomic uint64_t *acked = &a->load->counters[a->number].acked;

	name_of(name, 'c', (uint32_t)a->number, a->generation);
	uint64_t key = MIXED_KEY('c', a->number, a->generation);
	unsigned forks = forks_ended;
	enum lin_outcome outcome = put_and_remember(a, LIN_WRITE, key, name, O_CREAT | O_TRUNC, id);
	if (outcome == LIN_OK) {
		a->counted = id;
		if (forks_begun == forks)
			a->published = id;
		atomic_store(acked, (uint64_t)a->generation << 32 | (uint32_t)id);
	} else if (outcome == LIN_UNKNOWN) {
		atomic_store(acked, 0);
		a->generation++;
		a->counted = a->published = 0;
	}
}

static void create_unique(struct actor *a)
{
	char name[MIXED_NAME_MAX];
	uint64_t id = new_id(a);

	name_of(name, 'u', (uint32_t)a->number, id);
	enum lin_outcome outcome = put(a, name, O_CREAT | O_EXCL, id);
	settle(a, outcome);
	if (outcome == LIN_FAILED)
		return;
	a->uniques = grown(a->uniques, a->uniques_count, &a->uniques_capacity, sizeof(*a->uniques));
	a->uniques[a->uniques_count++] = (struct mixed_unique){id, outcome == LIN_OK};
}

static bool only_reads(const struct actor *a, uint32_t number)
{
	return (int)number % a->load->cluster->count == a->node;
}

enum shared_use { WRITTEN_HERE, ONLY_READ_HERE };

/* Picks a shared file that this node only reads, or one that it writes. */
static uint32_t draw_shared(struct actor *a, enum shared_use use)
{
	uint32_t number = draw(a, MIXED_SHARED);

	while (only_reads(a, number) != (use == ONLY_READ_HERE))
		number = (number + 1) % MIXED_SHARED;
	return number;
}

static void append(struct actor *a)
{
	char name[MIXED_NAME_MAX];
	uint32_t number = draw_shared(a, WRITTEN_HERE);

	name_of(name, 'a', number, 0);
	put_and_remember(a, LIN_APPEND, MIXED_KEY('a', number, 0), name, O_APPEND, new_id(a));
}

static void overwrite(struct actor *a)
{
	char name[MIXED_NAME_MAX];
	uint32_t number = draw_shared(a, WRITTEN_HERE);

	name_of(name, 'w', number, 0);
	put_and_remember(a, LIN_WRITE, MIXED_KEY('w', number, 0), name, O_TRUNC, new_id(a));
}

static enum lin_outcome outcome_of(int error)
{
	return error == 0          ? LIN_OK
	       : error == -ENOENT  ? LIN_REFUSED
	       : is_refusal(error) ? LIN_FAILED
				   : LIN_UNKNOWN;
}

static void rename_or_delete(struct actor *a, uint32_t number)
{
	char x[MIXED_NAME_MAX], y[MIXED_NAME_MAX];
	bool renames = draw(a, 2) == 0;
	struct lin_op op = {.kind = renames ? LIN_RENAME : LIN_DELETE,
			    .key = MIXED_KEY(renames ? 'x' : 'y', number, 0),
			    .other = MIXED_KEY('y', number, 0),
			    .called = clock_mono_ns()};

	name_of(x, 'x', number, 0);
	name_of(y, 'y', number, 0);
	int rc = renames ? renameat(a->dir_fd, x, a->dir_fd, y) : unlinkat(a->dir_fd, y, 0);
	op.outcome = outcome_of(rc == 0 ? 0 : -errno);
	remember(a, &op);
	settle(a, op.outcome);
}

/* A refused exclusive create tells the checker nothing. The name may be reserved for a file that is
 * not written back yet. */
static void use_exclusive(struct actor *a)
{
	char name[MIXED_NAME_MAX];
	uint32_t number = draw_shared(a, WRITTEN_HERE);

	name_of(name, 'x', number, 0);
	if (draw(a, 2) == 0)
		put_and_remember(a, LIN_CREATE, MIXED_KEY('x', number, 0), name, O_CREAT | O_EXCL,
				 new_id(a));
	else
		rename_or_delete(a, number);
}

/* Returns the revision of the file, or 0 if that is unknown. */
static uint64_t mod_revision(const struct actor *a, const char *name)
{
	char text[24] = "";
	const int fd = openat(a->dir_fd, name, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return 0;
	fgetxattr(fd, "user.tallyfs.mod_revision", text, sizeof(text) - 1);
	close(fd);
	return strtoull(text, NULL, 10);
}

/* Replaces a shared file if it still has the id that was read. A refusal tells the checker
 * nothing, because the revision may be older than that id. */
static void swap(struct actor *a)
{
	static _Thread_local uint64_t ids[MIXED_IDS_MAX];
	char name[MIXED_NAME_MAX], temporary[MIXED_NAME_MAX], target[2 * MIXED_NAME_MAX];
	const uint32_t number = draw(a, 2);
	struct lin_op op = {.key = MIXED_KEY('s', number, 0), .value = new_id(a)};

	name_of(name, 's', number, 0);
	name_of(temporary, 't', (uint32_t)a->number, op.value);
	const uint64_t revision = mod_revision(a, name);
	const int count = read_and_remember(a, op.key, name, ids);
	if (count != (revision ? 1 : -ENOENT) || put(a, temporary, O_CREAT, op.value) != LIN_OK)
		return;
	op.kind = revision ? LIN_SWAP : LIN_CREATE;
	if (revision) {
		op.seen = memcpy(xmalloc(sizeof(*ids)), ids, sizeof(*ids));
		op.seen_count = 1;
	}
	snprintf(target, sizeof(target), "%s@if@%" PRIu64, name, revision);
	op.called = clock_mono_ns();
	const int error = renameat(a->dir_fd, temporary, a->dir_fd, target) == 0 ? 0 : -errno;
	if (error == -EACCES) {
		a->stale++;
		actor_complains(a, "n%d refuses %s: %s", a->node + 1, target, strerror(-error));
	}
	/* The last two errors come while a member has the previous release. */
	const bool failed =
		error == -ECANCELED || error == -ENOENT || error == -EINVAL || error == -EOPNOTSUPP;
	op.outcome = failed ? LIN_FAILED : outcome_of(error);
	remember(a, &op);
	settle(a, op.outcome);
}

/* The TTL outlasts every fault. Only a stop of the daemon ends the entry early, and fails fsync. */
static void hold_entry(struct actor *a)
{
	static _Thread_local uint64_t ids[MIXED_IDS_MAX];
	char name[MIXED_NAME_MAX], special[2 * MIXED_NAME_MAX];
	const uint64_t id = new_id(a);

	snprintf(name, sizeof(name), "e%" PRIu64, id);
	snprintf(special, sizeof(special), "%s@lease@3600", name);
	const int fd = openat(a->dir_fd, special, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	if (fd < 0)
		return;
	if (dprintf(fd, "%012" PRIu64 "\n", id) > 0) {
		const int count = mixed_read(a->dir_fd, name, ids);
		if ((count == -ENOENT || (count >= 0 && (count != 1 || ids[0] != id))) &&
		    fsync(fd) == 0) {
			a->stale++;
			actor_complains(a, "the entry %s on n%d is wrong (%d)", name, a->node + 1,
					count);
		}
	}
	close(fd);
}

/* A read must show every write that was acknowledged before the read began. On the writer's own
 * node, the file may be empty during a write. */
static void read_counter(struct actor *a, uint64_t *ids)
{
	char name[MIXED_NAME_MAX];
	uint32_t whose = draw(a, (uint32_t)a->load->count);
	uint64_t acked = atomic_load(&a->load->counters[whose].acked);
	uint32_t generation = (uint32_t)(acked >> 32);
	uint64_t floor = (uint64_t)(whose + 1) << 32 | (uint32_t)acked;
	bool local = whose % (uint32_t)a->load->cluster->count == (uint32_t)a->node;

	if (acked == 0)
		return;
	name_of(name, 'c', whose, generation);
	int count = local ? mixed_read(a->dir_fd, name, ids)
			  : read_and_remember(a, MIXED_KEY('c', whose, generation), name, ids);
	if (count < 0 && count != -ENOENT)
		return;
	if ((count == 1 && ids[0] >= floor) || (local && count == 0))
		return;
	a->stale++;
	actor_complains(
		a, "stale: %s read on n%d as %" PRIu64 " (%d) after %" PRIu64 " was acknowledged",
		name, a->node + 1, count > 0 ? ids[0] : 0, count, floor);
}

static void read_something(struct actor *a)
{
	static _Thread_local uint64_t ids[MIXED_IDS_MAX];
	static const char kinds[] = {'a', 'w', 'x', 'y'};
	char name[MIXED_NAME_MAX];
	uint32_t number = draw_shared(a, ONLY_READ_HERE), what = draw(a, 8);

	if (what >= 5) {
		read_counter(a, ids);
		return;
	}
	name_of(name, kinds[what % 4], number, 0);
	read_and_remember(a, MIXED_KEY(kinds[what % 4], number, 0), name, ids);
}

/* --- serial reads, over the local endpoint --- */

static void serial_answered(struct actor *a, const struct client_call *call, uint64_t published,
			    uint32_t generation)
{
	const struct response *r = &call->response;
	uint64_t id = r->kvs_count == 1 ? strtoull(r->kvs[0].value.data, NULL, 10) : 0;

	a->serial_reads++;
	if (r->revision < a->serial_revision || id < published) {
		a->serial_broken++;
		actor_complains(a,
				"serial: c%d-%u on n%d: revision %" PRIu64 " after %" PRIu64
				", value %" PRIu64 " after %" PRIu64,
				a->number, generation, a->node + 1, r->revision, a->serial_revision,
				id, published);
	}
	a->serial_revision = r->revision;
}

/* Reads the actor's own counter through its own node. The value must not be older than the last
 * published write, and the store's revision must never decrease. */
static void read_serially(struct actor *a)
{
	char name[MIXED_NAME_MAX], key[64];
	struct error why;
	unsigned boot = atomic_load(&a->load->boots[a->node]);
	const struct client_config config = {.endpoints = a->load->cluster->nodes[a->node].data,
					     .timeout_ns = SERIAL_TIMEOUT_NS};
	struct client_call call = {.endpoint = CLIENT_ANY};

	if (a->published == 0 || (!a->client && client_open(&config, &a->client, &why) != 0))
		return;
	name_of(name, 'c', (uint32_t)a->number, a->generation);
	int size = snprintf(key, sizeof(key), "r%d/%s", a->load->round, name);
	const struct rpc_request r = {
		.type = REQUEST_GET, .flags = REQUEST_SERIAL, .key = {key, (size_t)size}};
	int rc = client_call(a->client, &call, &r);
	bool same_boot = boot == a->boot && boot == atomic_load(&a->load->boots[a->node]);
	if (!same_boot) {
		a->boot = atomic_load(&a->load->boots[a->node]);
		a->serial_revision = 0;
	} else if (rc == 0 && (call.response.error == 0 || call.response.error == -ENOENT)) {
		serial_answered(a, &call, a->published, a->generation);
	}
	client_call_done(&call);
}

/* --- the thread --- */

/* Reopens dir_fd if needed. Returns true if it refers to the round's directory on a live mount. */
static bool has_folder(struct actor *a)
{
	struct statfs st;
	const struct cluster_node *n = &a->load->cluster->nodes[a->node];

	if (a->dir_fd >= 0 && fstatfs(a->dir_fd, &st) == 0 && st.f_type == FUSE_MAGIC)
		return true;
	if (a->dir_fd >= 0)
		close(a->dir_fd);
	a->dir_fd =
		open(path("%s/r%d", n->mount, a->load->round), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return a->dir_fd >= 0 && fstatfs(a->dir_fd, &st) == 0 && st.f_type == FUSE_MAGIC;
}

static void act(struct actor *a)
{
	uint32_t dice = draw(a, 100);

	if (dice < 12)
		append(a);
	else if (dice < 28 && a->exclusive)
		dice < 20 ? overwrite(a) : use_exclusive(a);
	else if (dice < 55)
		count_up(a);
	else if (dice < 65)
		dice < 63 ? swap(a) : hold_entry(a);
	else
		create_unique(a);
	if (draw(a, 3) == 0)
		read_something(a);
	if (draw(a, 10) == 0)
		read_serially(a);
}

/* On a busy machine, each nap ends a burst. So these lookups begin a new one. */
static void begin_burst(const struct actor *a)
{
	char missing[PATH_MAX];

	snprintf(missing, sizeof(missing), "%s/missing", a->load->cluster->nodes[a->node].mount);
	for (unsigned i = 0; i < 2 * BURST_READS; i++)
		if (access(missing, F_OK) == 0 || errno != ENOENT)
			return;
}

void *actor_run(void *ctx)
{
	struct actor *a = ctx;
	int per_second = a->load->config.writes_per_second;
	int64_t pause_ns = per_second ? INT64_C(1000000000) * a->load->count / per_second : 0;
	bool bursts = a->load->config.bursts;
	bool reader = bursts && a->number >= a->load->count - a->load->cluster->count;

	while (bursts && !reader && !(atomic_load(&a->load->writing_nodes) >> a->node & 1) &&
	       !atomic_load(&a->load->stop))
		nap(NAP_NS);
	int64_t next_ns = clock_mono_ns();
	while (!atomic_load(&a->load->stop)) {
		if (!has_folder(a)) {
			nap(NAP_NS);
			continue;
		}
		if (reader) {
			begin_burst(a);
			read_something(a);
			nap(BURST_NAP_NS + a->load->config.burst_pause_ms * INT64_C(1000000));
			continue;
		}
		act(a);
		next_ns += pause_ns;
		int64_t now = clock_mono_ns();
		if (next_ns > now)
			nap(next_ns - now);
		else if (now - next_ns > 100 * pause_ns)
			next_ns = now;
	}
	if (a->dir_fd >= 0)
		close(a->dir_fd);
	client_close(a->client);
	return NULL;
}
