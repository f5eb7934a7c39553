/* Stress test for growing files. Readers keep descriptors open and read on, while writers append to
 * the files and rewrite them.
 *
 * Generation g of a file consists of lines that hold g and a counter from 0. It grows by appends.
 * The next generation replaces it, either in place or by a rename.
 *
 * Whatever a descriptor returns by read, pread or a mapping must be whole lines of one generation,
 * without gaps. On a linearizable mount, it includes all that was there at the open. A descriptor
 * of the last generation must eventually reach the end.
 *
 * Node i never writes file i. On the other nodes these rules hold only until the next generation
 * begins. A write in place is visible at once on the same machine. */
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum mount_consistency { SERIAL, LINEARIZABLE };

#define NODES 3
#define FILES NODES
#define READERS 2 /* on each mount */
#define LINE 16
#define PART 6000 /* the most lines in one call */
#define LAST_MS 10000

/* The state that all processes share. */
struct hunt {
	struct cluster *c;
	bool linearizable;
	double until;
	_Atomic long done[FILES];  /* generation and line count, as written back */
	_Atomic long begun[FILES]; /* the newest generation, written back or not */
	atomic_int writing;        /* the number of running writers */
	/* This counter rises before and after each append, so it is odd during one. */
	atomic_uint appends[NODES][FILES];
	atomic_uint grown;
	atomic_uint mapped;
	atomic_uint replaced;
	atomic_uint ends; /* how often a reader reached the end */
	atomic_flag told;
	atomic_bool failed;
	char why[512];
};

/* One writing or reading process, and the file that it currently works on. */
struct actor {
	struct hunt *h;
	int node;
	int file;
	/* True for one reader per mount, because mappings of descriptors that were opened earlier
	 * share their pages. */
	bool maps;
	unsigned seed;
	char name[192];
	char text[(size_t)LINE * PART + LINE];
};

/* A descriptor that a reader keeps open. */
struct held {
	int fd;
	long generation; /* -1 if not known yet */
	long lines;      /* the lines read in sequence so far */
	long floor;      /* generation and line count, as written back at the open */
	bool over;       /* The next generation was written in place. */
};

/* `done` and `floor` pack two numbers into one: generation * lines_per_generation + lines. */
static const long lines_per_generation = 10000000;

static void record_failure(struct actor *a, const char *what, long value, long other)
{
	if (!atomic_flag_test_and_set(&a->h->told))
		snprintf(a->h->why, sizeof(a->h->why), "n%d, f%d: %s: %ld, %ld", a->node + 1,
			 a->file, what, value, other);
	a->h->failed = true;
}

static void pause_up_to(struct actor *a, long ns)
{
	const struct timespec pause = {.tv_nsec = rand_r(&a->seed) % ns};
	nanosleep(&pause, NULL);
}

static void set_path(struct actor *a, int node)
{
	snprintf(a->name, sizeof(a->name), "%s/f%d", a->h->c->nodes[node].mount, a->file);
}

/* --- the writer --- */

static void line_of(char line[LINE + 1], long generation, long number)
{
	char text[48];
	snprintf(text, sizeof(text), "%06ld %08ld\n", generation, number);
	memcpy(line, text, LINE + 1);
}

/* Fills `text` with `count` lines of a generation, from the line number `from`. Returns their size
 * in bytes. */
static size_t compose(char *text, long generation, long from, long count)
{
	for (long i = 0; i < count; i++)
		line_of(text + i * LINE, generation, from + i);
	return (size_t)count * LINE;
}

static int begin_generation(struct actor *a, long generation, long count)
{
	char temporary[224];
	size_t size = compose(a->text, generation, 0, count);
	if (rand_r(&a->seed) % 2)
		return file_put(a->name, O_TRUNC, a->text, size);
	snprintf(temporary, sizeof(temporary), "%s.new", a->name);
	int error = file_put(temporary, O_TRUNC, a->text, size);
	return error ? error : rename(temporary, a->name) == 0 ? 0 : -errno;
}

/* Appends to the actor's file through changing nodes, and begins a new generation at every 15th
 * write. */
static void writer_loop(struct actor *a)
{
	struct hunt *h = a->h;
	long generation = h->done[a->file] / lines_per_generation,
	     lines = h->done[a->file] % lines_per_generation;
	/* Go on until at least one generation was replaced, however slow the machine is. */
	for (int writes = 0; !h->failed && (now_seconds() < h->until || h->replaced == 0);
	     writes++) {
		int error;
		long count = rand_r(&a->seed) % 16 ? 1 + rand_r(&a->seed) % 30
						   : 1 + rand_r(&a->seed) % PART;
		a->node = (a->file + 1 + (int)(rand_r(&a->seed) % (NODES - 1))) % NODES;
		set_path(a, a->node);
		if (writes % 15 == 5) {
			lines = 0;
			h->begun[a->file] = ++generation;
			error = begin_generation(a, generation, count);
			h->replaced++;
		} else {
			size_t size = compose(a->text, generation, lines, count);
			h->appends[a->node][a->file]++;
			error = file_put(a->name, O_APPEND, a->text, size);
			h->appends[a->node][a->file]++;
		}
		if (error)
			record_failure(a, "cannot be written", error, generation);
		lines += count;
		h->done[a->file] = generation * lines_per_generation + lines;
		pause_up_to(a, 10000000);
	}
	h->writing--;
}

/* --- readers --- */

/* True if this machine may have written the next generation in place. Then only bytes that were
 * never written are an error. */
static bool is_over(struct actor *a, struct held *d)
{
	if (a->file != a->node && a->h->begun[a->file] != d->generation)
		d->over = true;
	return d->over;
}

/* Checks only that the bytes are plausible. During a truncation, bytes after the new end may read
 * as zeros, as in the last page of a mapping. */
static void check_half_written(struct actor *a, const char *text, size_t size, const char *how)
{
	while (size > 0 && !text[size - 1])
		size--;
	for (size_t at = 0; at < size; at++) {
		if ((text[at] < '0' || text[at] > '9') && text[at] != ' ' && text[at] != '\n') {
			record_failure(a, how, text[at], (long)at);
			return;
		}
	}
}

/* True if `text` matches the descriptor's generation from `line` on. */
static bool fits(struct actor *a, struct held *d, const char *text, size_t size, long line,
		 const char *how)
{
	char expected[LINE + 1];
	if (d->generation < 0 && size >= LINE)
		d->generation = strtol(text, NULL, 10);
	if (is_over(a, d)) {
		check_half_written(a, text, size, how);
		return false;
	}
	if (size % LINE != 0)
		record_failure(a, how, (long)size, line);
	for (size_t at = 0; at + LINE <= size; at += LINE, line++) {
		line_of(expected, d->generation, line);
		if (memcmp(text + at, expected, LINE) != 0) {
			record_failure(a, how, d->generation, line);
			return false;
		}
	}
	return size % LINE == 0;
}

/* Reads on to the current end of the file. */
static void read_to_end(struct actor *a, struct held *d)
{
	struct hunt *h = a->h;
	long before = d->lines;
	for (;;) {
		size_t room = rand_r(&a->seed) % 2 ? (size_t)LINE * PART : 1024;
		ssize_t got = pread(d->fd, a->text, room, d->lines * LINE);
		if (got < 0)
			record_failure(a, "cannot be read", errno, d->lines);
		if (got < 0 || !fits(a, d, a->text, (size_t)got, d->lines, "read on"))
			return;
		d->lines += got / LINE;
		if (got == 0)
			break;
	}
	h->ends++;
	h->grown += before > 0 && d->lines > before;
	bool same = d->generation == d->floor / lines_per_generation;
	if (h->linearizable && same && d->lines < d->floor % lines_per_generation && !is_over(a, d))
		record_failure(a, "lacks what was there before it was opened", d->lines,
			       d->floor % lines_per_generation);
}

/* Checks that lines which were read earlier are still there. */
static void read_back(struct actor *a, struct held *d)
{
	if (!d->lines)
		return;
	long line = rand_r(&a->seed) % d->lines,
	     count = d->lines - line < PART ? d->lines - line : PART;
	ssize_t got = pread(d->fd, a->text, (size_t)count * LINE, line * LINE);
	if (fits(a, d, a->text, got < 0 ? 0 : (size_t)got, line, "read back") &&
	    got != count * LINE)
		record_failure(a, "what was read is there no more", got, count * LINE);
}

/* Maps the file at its current size, and checks the content. */
static void check_mapping(struct actor *a, struct held *d)
{
	struct stat st;
	unsigned appends = a->h->appends[a->node][a->file];
	if (fstat(d->fd, &st) != 0) {
		record_failure(a, "has no attributes", errno, d->lines);
		return;
	}
	/* During a write(2) on the same mount, Linux reports a size that mappings do not have yet
	 * (tests/assumptions/fuse-fstat-runs-ahead-of-mappings.sh). */
	if (appends % 2 || appends != a->h->appends[a->node][a->file])
		return;
	size_t size = (size_t)st.st_size;
	if (size == 0 || size > sizeof(a->text))
		return;
	char *map = mmap(NULL, size, PROT_READ, rand_r(&a->seed) % 2 ? MAP_SHARED : MAP_PRIVATE,
			 d->fd, 0);
	if (map == MAP_FAILED) {
		record_failure(a, "cannot be mapped", errno, 0);
		return;
	}
	bool whole = copy_mapped(map, size, a->text);
	if (!whole && !is_over(a, d))
		record_failure(a, "is not as long as it said", (long)size, d->lines);
	if (whole && fits(a, d, a->text, size, 0, "mapped"))
		a->h->mapped++;
	munmap(map, size);
}

static void check_in_random_way(struct actor *a, struct held *d)
{
	switch (rand_r(&a->seed) % 4) {
	case 0:
		read_back(a, d);
		break;
	case 1:
		if (a->maps)
			check_mapping(a, d);
		break;
	default:
		read_to_end(a, d);
	}
}

static struct held hold(struct actor *a)
{
	struct held d = {.generation = -1, .floor = a->h->done[a->file]};
	d.fd = open(a->name, O_RDONLY | O_CLOEXEC);
	if (d.fd < 0)
		record_failure(a, "cannot be opened", errno, 0);
	return d;
}

/* The writers have finished, so a descriptor of the last generation must reach the end. */
static void read_to_the_last(struct actor *a, struct held *d)
{
	long done = a->h->done[a->file];
	double until = now_seconds() + LAST_MS / 1e3;
	while (!a->h->failed && !d->over && d->generation == done / lines_per_generation &&
	       d->lines < done % lines_per_generation) {
		if (now_seconds() > until)
			record_failure(a, "never sees the last of it", d->lines,
				       done % lines_per_generation);
		read_to_end(a, d);
		pause_up_to(a, 5000000);
	}
}

/* Opens a random file, checks that descriptor up to 40 times, and repeats until the writers end. */
static void reader_loop(struct actor *a)
{
	struct hunt *h = a->h;
	while (!h->failed && h->writing) {
		/* Mostly pick the file that this node never writes. */
		a->file = rand_r(&a->seed) % 2 ? a->node : (int)(rand_r(&a->seed) % FILES);
		set_path(a, a->node);
		struct held d = hold(a);
		for (int i = rand_r(&a->seed) % 40; i >= 0 && !h->failed && !d.over && h->writing;
		     i--) {
			check_in_random_way(a, &d);
			pause_up_to(a, 20000000);
		}
		if (!h->writing)
			read_to_the_last(a, &d);
		if (d.fd >= 0)
			close(d.fd);
	}
}

/* --- running the test --- */

/* Starts an actor in its own process. */
static pid_t start(struct hunt *h, int i, unsigned seed, void (*work)(struct actor *a))
{
	static struct actor actor;
	pid_t pid = fork();

	if (pid != 0)
		return pid;
	actor = (struct actor){.h = h,
			       .seed = seed + (unsigned)i,
			       .node = i % NODES,
			       .file = i % FILES,
			       .maps = i >= FILES + NODES};
	work(&actor);
	_exit(0);
}

static void assert_readers_follow_growing_files(const char *options,
						enum mount_consistency consistency)
{
	pid_t actors[FILES + NODES * READERS];
	const int count = sizeof(actors) / sizeof(actors[0]);
	unsigned seed = (unsigned)time(NULL);
	struct hunt *h =
		mmap(NULL, sizeof(*h), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	int status = 0, failed = 0;

	assert_ptr_not_equal(h, MAP_FAILED);
	h->c = cluster_up(NODES, options);
	h->linearizable = consistency == LINEARIZABLE;
	h->writing = FILES;
	for (int f = 0; f < FILES; f++) {
		h->begun[f] = 1;
		h->done[f] = lines_per_generation + 1;
		assert_int_equal(
			file_write(path("%s/f%d", h->c->nodes[0].mount, f), "000001 00000000\n"),
			0);
	}
	cluster_settle(h->c);
	note("%s: seed %u", options, seed);
	h->until = now_seconds() + scaled_count(2);
	for (int i = 0; i < count; i++)
		actors[i] = start(h, i, seed, i < FILES ? writer_loop : reader_loop);
	for (int i = 0; i < count; i++)
		failed +=
			actors[i] < 0 || waitpid(actors[i], &status, 0) != actors[i] || status != 0;
	note("%u generations, %u ends, %u reads of what was added, %u mappings", h->replaced,
	     h->ends, h->grown, h->mapped);
	if (h->failed || failed)
		cluster_fail("%s (%d of them failed)", h->why, failed);
	assert_true(h->grown > 0);
	assert_true(h->replaced > 0);
	munmap(h, sizeof(*h));
}

/* Writers on three nodes append to files and rewrite them. An open descriptor must read consecutive
 * lines of one version, including all that preceded its open. */
static void linearizable_readers_of_growing_files_miss_and_mix_no_lines(void **state)
{
	(void)state;
	assert_readers_follow_growing_files("timeout=30s", LINEARIZABLE);
}

/* Writers on three nodes append to files and rewrite them. An open descriptor must read consecutive
 * lines of one version. */
static void serial_readers_of_growing_files_mix_no_versions(void **state)
{
	(void)state;
	assert_readers_follow_growing_files("timeout=30s,consistency=serial", SERIAL);
}

#define TEST(body) cmocka_unit_test_teardown(body, cluster_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(linearizable_readers_of_growing_files_miss_and_mix_no_lines),
		TEST(serial_readers_of_growing_files_mix_no_versions),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
