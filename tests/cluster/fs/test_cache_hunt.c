/* Stress test for the caches. Three mounts write and read the same files, and no reader may see
 * mixed versions, a wrong size, or stale data.
 *
 * Version v of a file repeats a line that contains v. No nearby version has the same length. Each
 * file has one writer at a time, so versions rise.
 *
 * Node i never writes file i, so every read of that file is checked there. On other nodes, reads
 * are checked while the file is not being written. During a write, readers on the same machine may
 * see a half-written file, but no byte that was never written.
 *
 * The floor of a read is the oldest version that it may return. On a linearizable mount, that is
 * the last write completed on any node before the read began. On a serial mount, it is the newest
 * version that this mount has shown or written. */
#include "base/burst.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/leased_reads.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define NODES 3
#define FILES NODES
#define READERS 2 /* on each mount */
#define LINE 16
#define LINES_MAX 1500
#define PART (LINE * 312) /* bytes per write */
#define BYTES_MAX ((size_t)LINE * (LINES_MAX + 1))

/* The state that all processes share. `begun` and `done` are each file's newest version whose write
 * has begun or has completed. `shown` is the newest that a node has shown under a name. */
struct hunt {
	struct cluster *c;
	bool linearizable;
	bool leased;
	atomic_int writers; /* writers that have not ended */
	double until;
	_Atomic long begun[FILES];
	_Atomic long done[FILES];
	/* The last column is for the second name of the first file. */
	_Atomic long shown[NODES][FILES + 1];
	atomic_uint reads; /* reads that were checked */
	/* Reads that were not fully checked, because the same machine wrote the file meanwhile. */
	atomic_uint halves;
	atomic_uint mapped;
	atomic_flag told;
	atomic_bool failed;
	char why[512];
};

/* One writing or reading process, and the file that it currently works on. */
struct actor {
	struct hunt *h;
	int node;
	int file;
	int name_of; /* FILES for the second name of the first file */
	unsigned seed;
	char name[192];
	char text[BYTES_MAX + LINE];
};

/* What a reader knows when its read begins. */
struct read_start {
	long floor;
	long begun; /* the newest version if it is complete, or else -1 */
};

static size_t length_of(long version)
{
	return (size_t)LINE * (1 + (size_t)(version * 601) % LINES_MAX);
}

/* Stops the run. Only the first failure is described; `value` and `other` are details for its
 * message. */
static void record_failure(struct actor *a, const char *what, long value, long other)
{
	if (!atomic_flag_test_and_set(&a->h->told))
		snprintf(a->h->why, sizeof(a->h->why), "n%d, %s: %s: %ld, %ld", a->node + 1,
			 a->name, what, value, other);
	a->h->failed = true;
}

static bool should_continue(const struct hunt *h)
{
	/* A slow machine gets more time to do enough reads. */
	bool enough = h->reads > 100 && h->mapped > 0;
	for (int f = 0; h->leased && f < FILES; f++)
		enough = enough && h->done[f] > 5;
	return !h->failed && now_seconds() < h->until + (enough ? 0 : CLUSTER_WAIT_MS / 1e3);
}

/* --- writers --- */

static size_t fill_version(char *text, long version)
{
	size_t size = length_of(version);
	for (size_t at = 0; at < size; at += LINE)
		snprintf(text + at, LINE + 1, "%015ld\n", version);
	return size;
}

static void raise_to(_Atomic long *at, long value)
{
	long now = *at;
	while (now < value && !atomic_compare_exchange_weak(at, &now, value))
		;
}

/* True if both the size and the bytes of the file match `text`. */
static bool holds(const char *name, const char *text, size_t size)
{
	static char there[BYTES_MAX + LINE];
	struct stat st = {0};
	int fd = open(name, O_RDONLY | O_CLOEXEC);
	bool well = fd >= 0 && fstat(fd, &st) == 0 && st.st_size == (off_t)size &&
		    read(fd, there, sizeof(there)) == (ssize_t)size;
	if (fd >= 0)
		close(fd);
	return well && memcmp(there, text, size) == 0;
}

/* Writes all bytes before it truncates the file to its size, so the file never has a hole. */
static int write_whole(int fd, const char *text, size_t size)
{
	for (size_t at = 0; at < size; at += PART) {
		size_t part = size - at < PART ? size - at : PART;
		if (pwrite(fd, text + at, part, (off_t)at) != (ssize_t)part)
			return -EIO;
	}
	return ftruncate(fd, (off_t)size) == 0 ? 0 : -errno;
}

/* Overwrites the file. Other programs on the same machine must see the data before the close. */
static int put_in_place(struct actor *a, int flags, size_t size)
{
	int fd = open(a->name, O_WRONLY | O_CLOEXEC | flags);
	if (fd < 0)
		return -errno;
	int error = write_whole(fd, a->text, size);
	if (!error && a->h->linearizable && !holds(a->name, a->text, size))
		record_failure(a, "does not show what is being written", a->h->begun[a->file],
			       (long)size);
	if (close(fd) != 0 && !error)
		error = -errno;
	return error;
}

/* Saves a->text with O_TRUNC, by overwriting, or by a rename. Returns 0 or a negative errno. */
static int save_in_random_way(struct actor *a, size_t size)
{
	char temporary[224];
	/* The first file has two names, and is never replaced. */
	switch (rand_r(&a->seed) % (a->file ? 3 : 2)) {
	case 0:
		return put_in_place(a, O_TRUNC, size);
	case 1:
		return put_in_place(a, 0, size);
	default:
		/* A serial mount may still cache a name that another machine has renamed. So no
		 * temporary name is used twice. */
		snprintf(temporary, sizeof(temporary), "%s.%ld", a->name, a->h->begun[a->file]);
		int error = file_put(temporary, O_TRUNC, a->text, size);
		return error ? error : rename(temporary, a->name) == 0 ? 0 : -errno;
	}
}

/* Sets a->name to the path of a->file on `node`. For the first file, it picks one of the two hard
 * links. */
static void choose_name(struct actor *a, int node)
{
	bool other = a->file == 0 && rand_r(&a->seed) % 2;
	a->name_of = other ? FILES : a->file;
	snprintf(a->name, sizeof(a->name), "%s/f%d%s", a->h->c->nodes[node].mount, a->file,
		 other ? ".link" : "");
}

static void writer_loop(struct actor *a)
{
	struct hunt *h = a->h;
	while (should_continue(h)) {
		/* Steady writes would keep all leases away. So each write waits for one. */
		if (h->leased && !leased_reads_await(h->c, a->file)) {
			record_failure(a, "is not read under a lease", h->done[a->file], 0);
			break;
		}
		/* Pick the writing node: any node except the one that only reads this file. */
		int node = (a->file + 1 + (int)(rand_r(&a->seed) % (NODES - 1))) % NODES;
		long version = ++h->begun[a->file];
		const struct timespec pause = {.tv_nsec = rand_r(&a->seed) % 8000000};
		a->node = node;
		choose_name(a, node);
		size_t size = fill_version(a->text, version);
		int error = save_in_random_way(a, size);
		if (error) {
			record_failure(a, "cannot be written", version, error);
			break;
		}
		if (!holds(a->name, a->text, size))
			record_failure(a, "does not show what was written", version, (long)size);
		raise_to(&h->shown[node][a->name_of], version);
		raise_to(&h->done[a->file], version);
		if (version % 2 == 0 && chmod(a->name, version % 4 ? 0600 : 0644) != 0)
			record_failure(a, "cannot be changed", version, -errno);
		nanosleep(&pause, NULL);
	}
	h->writers--;
}

/* --- readers --- */

static struct read_start begin_read(const struct actor *a)
{
	const struct hunt *h = a->h;
	long done = h->done[a->file], begun = h->begun[a->file];
	long floor = h->linearizable ? done : h->shown[a->node][a->name_of];
	return (struct read_start){floor, begun == done ? begun : -1};
}

/* True if this machine cannot have written the file since the read began. */
static bool undisturbed(const struct actor *a, const struct read_start *l)
{
	return a->file % NODES == a->node || l->begun == a->h->begun[a->file];
}

/* Returns the version of a complete text. If it matches no version, records a failure and returns
 * -1. */
static long version_of(struct actor *a, const char *text, size_t size, const char *how)
{
	char line[LINE + 1];
	char *end;
	memcpy(line, text, LINE);
	line[LINE] = '\0';
	long version = size >= LINE ? strtol(line, &end, 10) : 0;
	if (version < 1 || size != length_of(version)) {
		record_failure(a, how, version, (long)size);
		return -1;
	}
	for (size_t at = LINE; at < size; at += LINE) {
		if (memcmp(text + at, line, LINE) != 0) {
			record_failure(a, "a mix", version, (long)at);
			return -1;
		}
	}
	return version;
}

/* Checks that a version that was read is between the floor and the newest one, and counts the read.
 * A negative version has been reported already. */
static void accept(struct actor *a, long version, long floor, const char *how)
{
	if (version < 0)
		return;
	if (version < floor)
		record_failure(a, how, version, floor);
	else if (version > a->h->begun[a->file])
		record_failure(a, "from the future", version, a->h->begun[a->file]);
	raise_to(&a->h->shown[a->node][a->name_of], version);
	a->h->reads++;
}

static ssize_t read_all(int fd, char *text, size_t part)
{
	size_t size = 0;
	while (size < BYTES_MAX) {
		ssize_t got =
			read(fd, text + size, part < BYTES_MAX - size ? part : BYTES_MAX - size);
		if (got < 0)
			return -errno;
		if (got == 0)
			break;
		size += (size_t)got;
	}
	return (ssize_t)size;
}

static bool is_written(const char *text, size_t at)
{
	return at % LINE == LINE - 1 ? text[at] == '\n' : text[at] >= '0' && text[at] <= '9';
}

/* Returns the length of the prefix that has only bytes that a writer wrote. */
static size_t written_up_to(const char *text, size_t size)
{
	size_t at = 0;
	while (at < size && is_written(text, at))
		at++;
	return at;
}

/* Checks a read of a file that the same machine is writing. It may have only bytes that a writer
 * wrote.
 *
 * During a truncation, the kernel may briefly use the old size and show zeros after the new end.
 * Old bytes can follow them, as on ext4. The zeros must be gone when the file is read again. */
static void check_half_written(struct actor *a, size_t size, const char *how)
{
	size_t good = written_up_to(a->text, size), at = good;
	double until = now_seconds() + 1;
	while (at < size && (!a->text[at] || is_written(a->text, at)))
		at++;
	if (at < size)
		record_failure(a, how, a->text[at], (long)at);
	while (good < size && should_continue(a->h)) {
		ssize_t got = file_read(a->name, a->text, sizeof(a->text));
		size = got < 0 ? 0 : (size_t)got;
		good = written_up_to(a->text, size);
		if (good < size && now_seconds() > until)
			record_failure(a, "zeros that nobody wrote, and that stay", (long)good,
				       (long)size);
	}
	a->h->halves++;
}

/* Checks a read of the whole file. Returns its version, or 0 if the file was written meanwhile.
 * Returns -1 after a failure. `size` is the result of the read into a->text, and `how` names it in
 * a failure message. */
static long check_read(struct actor *a, const struct read_start *l, ssize_t size, const char *how)
{
	if (size < 0) {
		record_failure(a, "cannot be read", (long)size, 0);
		return -1;
	}
	if (!undisturbed(a, l)) {
		check_half_written(a, (size_t)size, "a byte that nobody wrote");
		return 0;
	}
	long version = version_of(a, a->text, (size_t)size, how);
	accept(a, version, l->floor, how);
	return version;
}

static int open_for_reading(struct actor *a)
{
	int fd = open(a->name, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		record_failure(a, "cannot be opened", errno, 0);
	return fd;
}

static off_t size_by_handle(struct actor *a, int fd)
{
	struct stat st = {0};
	if (fstat(fd, &st) != 0)
		record_failure(a, "has no attributes, by handle", errno, 0);
	return st.st_size;
}

static void read_by_path(struct actor *a)
{
	struct read_start l = begin_read(a);
	int fd = open_for_reading(a);
	if (fd < 0)
		return;
	ssize_t size = read_all(fd, a->text, rand_r(&a->seed) % 2 ? BYTES_MAX : 1000);
	off_t said = size_by_handle(a, fd);
	if (check_read(a, &l, size, "read by path") > 0 && undisturbed(a, &l) && said != size)
		record_failure(a, "not as long as it says", (long)size, (long)said);
	close(fd);
}

/* Reads like a program that allocates its buffer first: only as many bytes as fstat(2) reported. */
static void read_by_size(struct actor *a)
{
	struct read_start l = begin_read(a);
	int fd = open_for_reading(a);
	if (fd < 0)
		return;
	off_t said = size_by_handle(a, fd);
	ssize_t size = read(fd, a->text, said < (off_t)BYTES_MAX ? (size_t)said : BYTES_MAX);
	if (check_read(a, &l, size, "read by size") > 0 && size != said)
		record_failure(a, "not as long as it said", (long)size, (long)said);
	close(fd);
}

/* Returns the first version from `version` on that has this size, or 0 if there is none. */
static long version_of_size(const struct actor *a, off_t size, long version)
{
	long last = a->h->begun[a->file];
	while (version <= last && (off_t)length_of(version) != size)
		version++;
	return version <= last ? version : 0;
}

/* Checks the size from stat(2). Near the floor, a size identifies one version. */
static void stat_by_path(struct actor *a)
{
	struct stat st;
	struct read_start l = begin_read(a);
	if (stat(a->name, &st) != 0) {
		record_failure(a, "has no attributes", errno, 0);
		return;
	}
	long version = version_of_size(a, st.st_size, l.floor > 1 ? l.floor : 1);
	if (!undisturbed(a, &l))
		return;
	if (!version)
		record_failure(a, "a size of no version from the floor on", (long)st.st_size,
			       l.floor);
	else
		accept(a, version, l.floor, "old, by size");
}

/* A descriptor keeps reading the version that it opened, whatever other machines write. */
static void reread_descriptor(struct actor *a)
{
	struct read_start l = begin_read(a);
	long first = 0;
	int fd = open_for_reading(a);
	if (fd < 0)
		return;
	for (int i = 0; i < 4; i++) {
		const struct timespec pause = {.tv_nsec = rand_r(&a->seed) % 4000000};
		long version = check_read(a, &l, pread(fd, a->text, BYTES_MAX, 0), "read again");
		if (first && version > 0 && version != first && undisturbed(a, &l))
			record_failure(a, "another version, by the same handle", version, first);
		first = version > 0 ? version : 0;
		nanosleep(&pause, NULL);
	}
	close(fd);
}

static void read_by_mapping(struct actor *a)
{
	struct read_start l = begin_read(a);
	int fd = open_for_reading(a);
	if (fd < 0)
		return;
	size_t size = (size_t)size_by_handle(a, fd);
	char *map = size ? mmap(NULL, size, PROT_READ,
				rand_r(&a->seed) % 2 ? MAP_SHARED : MAP_PRIVATE, fd, 0)
			 : MAP_FAILED;
	if (map == MAP_FAILED && size)
		record_failure(a, "cannot be mapped", errno, 0);
	if (map != MAP_FAILED) {
		bool whole = copy_mapped(map, size, a->text);
		if (undisturbed(a, &l)) {
			check_read(a, &l, whole ? (ssize_t)size : -EFAULT, "mapped");
			a->h->mapped++;
		}
		munmap(map, size);
	}
	close(fd);
}

/* Reads random files in random ways. A leased mount asks for a lease only when a thread makes a
 * burst of BURST_READS reads. */
static void reader_loop(struct actor *a)
{
	/* A writer may still wait for a leased read. */
	while (should_continue(a->h) ||
	       (a->h->writers > 0 && now_seconds() < a->h->until + 2 * CLUSTER_WAIT_MS / 1e3)) {
		const struct timespec pause = {.tv_nsec = rand_r(&a->seed) % 1000000};
		/* Mostly pick the file whose reads are always checked on this node. */
		a->file = rand_r(&a->seed) % 2 ? a->node : (int)(rand_r(&a->seed) % FILES);
		choose_name(a, a->node);
		/* On a busy machine, each pause ends the burst. So these calls begin a new one. */
		for (unsigned i = 0; a->h->leased && i < 2 * BURST_READS; i++)
			stat(a->name, &(struct stat){0});
		switch (rand_r(&a->seed) % 8) {
		case 0:
			reread_descriptor(a);
			break;
		case 1:
			read_by_mapping(a);
			break;
		case 2:
			stat_by_path(a);
			break;
		case 3:
		case 4:
			read_by_size(a);
			break;
		default:
			read_by_path(a);
		}
		nanosleep(&pause, NULL);
	}
}

/* --- running the test --- */

static void make_files(struct hunt *h)
{
	static char text[BYTES_MAX + LINE];
	for (int f = 0; f < FILES; f++) {
		size_t size = fill_version(text, 1);
		assert_int_equal(file_put(path("%s/f%d", h->c->nodes[0].mount, f), 0, text, size),
				 0);
		h->begun[f] = h->done[f] = 1;
	}
	assert_int_equal(
		link(path("%s/f0", h->c->nodes[0].mount), path("%s/f0.link", h->c->nodes[0].mount)),
		0);
	cluster_settle(h->c);
}

/* Puts a writer into a container, with its own mount and PID namespaces. Returns 0 in a new child,
 * or 1 after an error. The calling process only waits for that child and exits. */
static int enter_container(void)
{
	int status;
	if (unshare(CLONE_NEWNS | CLONE_NEWPID) != 0 ||
	    mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
		return 1;
	pid_t pid = fork();
	if (pid == 0)
		return 0;
	_exit(pid < 0 || waitpid(pid, &status, 0) != pid || status != 0);
}

/* Starts actor i in its own process. Actor 1, a writer, runs in a container. */
static pid_t start(struct hunt *h, int i, unsigned seed, void (*work)(struct actor *a))
{
	static struct actor actor;
	pid_t pid = fork();

	if (pid != 0)
		return pid;
	if (i == 1 && enter_container() != 0)
		_exit(1);
	actor = (struct actor){
		.h = h, .seed = seed + (unsigned)i, .file = i % FILES, .node = i % NODES};
	work(&actor);
	_exit(0);
}

static void assert_concurrent_reads_are_consistent(struct cluster *c)
{
	pid_t actors[FILES + NODES * READERS];
	unsigned seed = (unsigned)time(NULL);
	struct hunt *h =
		mmap(NULL, sizeof(*h), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	int status = 0, failed = 0;

	assert_ptr_not_equal(h, MAP_FAILED);
	h->c = c;
	h->linearizable = !strstr(c->options, "consistency=serial");
	h->leased = strstr(c->options, "consistency=leased") != NULL;
	h->writers = FILES;
	make_files(h);
	note("%s: seed %u", c->options, seed);
	h->until = now_seconds() + scaled_count(4);
	for (int i = 0; i < FILES + NODES * READERS; i++)
		actors[i] = start(h, i, seed, i < FILES ? writer_loop : reader_loop);
	for (int i = 0; i < FILES + NODES * READERS; i++)
		failed +=
			actors[i] < 0 || waitpid(actors[i], &status, 0) != actors[i] || status != 0;
	note("%ld, %ld and %ld versions, %u reads, %u of mappings, %u of half-written files",
	     h->done[0], h->done[1], h->done[2], h->reads, h->mapped, h->halves);
	if (h->failed || failed)
		cluster_fail("%s (%d of them failed)", h->why, failed);
	assert_true(h->reads > 100);
	assert_true(h->mapped > 0);
	munmap(h, sizeof(*h));
}

/* Three nodes rewrite and read the same files. Each read must return one complete version, no older
 * than the last finished write. */
static void linearizable_reads_are_never_torn_or_stale(void **state)
{
	(void)state;
	assert_concurrent_reads_are_consistent(cluster_up(NODES, "timeout=30s"));
}

/* Three nodes rewrite and read the same files. Read leases must hide no finished write. */
static void leased_reads_are_never_torn_or_stale(void **state)
{
	(void)state;
	assert_concurrent_reads_are_consistent(cluster_up(NODES, "timeout=30s,consistency=leased"));
}

/* Three nodes rewrite and read the same files. A read may lag, but must return one complete
 * version, no older than the last that its mount returned. */
static void serial_reads_are_never_torn_and_are_monotonic(void **state)
{
	(void)state;
	assert_concurrent_reads_are_consistent(cluster_up(NODES, "timeout=30s,consistency=serial"));
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(linearizable_reads_are_never_torn_or_stale),
		TEST(leased_reads_are_never_torn_or_stale),
		TEST(serial_reads_are_never_torn_and_are_monotonic),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
