/* spool.c: moves a snapshot that is read slowly from LMDB to a temporary file. The open snapshot
 * (the dump) keeps LMDB from reusing pages, so the store's file would keep growing. */
#include "store/snapshot/spool.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define WATCH_NS INT64_C(100000000)
/* The copy begins once the store's file has grown by this much, or after this many commits. */
#define GROWTH_BYTES (4u << 20)
#define COMMITS_MAX 32u
/* The copy leaves this much of the disk free, or a quarter of the disk if that is less. */
#define LEFT_FREE_BYTES (256u << 20)

struct spooled_chunk {
	struct dump_position end;
	uint64_t offset;
	size_t size;
};

struct spool {
	char *dir;
	struct writer manifest;
	uint64_t bytes; /* The approximate size of the snapshot. */
	/* The next two fields belong to the spool's thread until it has closed the dump. */
	int fd;
	struct writer chunks; /* An array of struct spooled_chunk. */

	pthread_mutex_t mutex; /* The mutex guards all fields below. */
	pthread_cond_t closing;
	struct mvcc_dump *dump; /* The dump, or NULL once it was copied, given up or closed. */
	int given_up;           /* The error for which the snapshot was given up, or 0. */
	bool closed;
};

static void spool_end_dump(struct spool *s)
{
	mvcc_dump_close(s->dump);
	s->dump = NULL;
}

static void spool_free(struct spool *s)
{
	spool_end_dump(s);
	if (s->fd >= 0)
		close(s->fd);
	pthread_cond_destroy(&s->closing);
	pthread_mutex_destroy(&s->mutex);
	writer_free(&s->manifest);
	writer_free(&s->chunks);
	free(s->dir);
	free(s);
}

/* Returns true if the rest of the snapshot fits on the disk, and leaves a reserve free. */
static bool spool_has_space(const struct spool *s, uint64_t written)
{
	struct statvfs disk;
	if (fstatvfs(s->fd, &disk) != 0)
		return false;
	uint64_t left = MIN((uint64_t)disk.f_blocks * disk.f_frsize / 4, LEFT_FREE_BYTES);
	return (uint64_t)disk.f_bavail * disk.f_frsize + written >= s->bytes + left;
}

/* Copies all chunks to the file, locking for only one at a time. Returns 0 or an error. */
static int spool_write_chunks(struct spool *s)
{
	struct spooled_chunk c = {0};
	struct writer w = {0};
	int more = 1;
	while (more > 0 && spool_has_space(s, c.offset)) {
		writer_clear(&w);
		pthread_mutex_lock(&s->mutex);
		more = s->dump ? mvcc_dump_read(s->dump, &c.end, &w) : -ECANCELED;
		pthread_mutex_unlock(&s->mutex);
		const ssize_t written = write(s->fd, w.data, w.size);
		if (written != (ssize_t)w.size)
			more = written < 0 ? -errno : -ENOSPC;
		c.size = w.size;
		writer_raw(&s->chunks, &c, sizeof c);
		c.offset += c.size;
	}
	writer_free(&w);
	return more > 0 ? -ENOSPC : more;
}

/* Copies the snapshot to an unlinked file. Returns 0 or an error. Call without the mutex. */
static int spool_copy(struct spool *s)
{
	char path[PATH_MAX];
	snprintf(path, sizeof path, "%s/snapshot.XXXXXX", s->dir);
	s->fd = mkostemp(path, O_CLOEXEC);
	if (s->fd < 0)
		return -errno;
	const int error = unlink(path) == 0 ? spool_write_chunks(s) : -errno;
	if (error) {
		close(s->fd);
		s->fd = -1;
	}
	return error;
}

static bool spool_should_copy(const struct spool *s)
{
	const struct dump_cost cost = mvcc_dump_cost(s->dump);
	return cost.grown_bytes >= GROWTH_BYTES || cost.commits >= COMMITS_MAX;
}

/* Returns true if a snapshot that could not be copied has let the store's file grow too large. The
 * limit is on total size, not growth, so that repeated attempts do not add up. */
static bool spool_should_give_up(const struct spool *s)
{
	const struct dump_cost cost = mvcc_dump_cost(s->dump);
	return cost.grown_bytes > 0 && cost.file_bytes > s->bytes + s->bytes / 2 + GROWTH_BYTES;
}

/* Waits until `due` holds. Returns false if the dump has ended. The caller holds the mutex. */
static bool spool_await(struct spool *s, bool (*due)(const struct spool *s))
{
	while (s->dump && !due(s))
		cond_wait_until(&s->closing, &s->mutex, clock_mono_ns() + WATCH_NS);
	return s->dump != NULL;
}

/* Copies the dump to a file once it costs too much, or gives up if that copy fails. The
 * thread also frees the spool, because freeing a large file takes long. */
static void *spool_thread_main(void *arg)
{
	struct spool *s = arg;
	pthread_mutex_lock(&s->mutex);
	if (spool_await(s, spool_should_copy)) {
		pthread_mutex_unlock(&s->mutex);
		const int error = spool_copy(s);
		pthread_mutex_lock(&s->mutex);
		s->given_up = error && spool_await(s, spool_should_give_up) ? error : 0;
		spool_end_dump(s);
	}
	if (s->given_up)
		log_warn("abandoned a slow snapshot: its %llu bytes can't be copied to %s (%s); "
			 "check that disk and its free space",
			 (unsigned long long)s->bytes, s->dir, strerror(-s->given_up));
	while (!s->closed)
		pthread_cond_wait(&s->closing, &s->mutex);
	pthread_mutex_unlock(&s->mutex);
	spool_free(s);
	return NULL;
}

int spool_open(struct mvcc *m, const char *dir, struct spool **out)
{
	struct mvcc_dump *dump;
	struct dump_manifest manifest = {0};
	pthread_t thread;
	int rc = mvcc_dump_open(m, &dump);
	if (rc < 0)
		return rc;
	rc = dump_manifest_decode(mvcc_dump_manifest(dump), &manifest);
	struct spool *s = xmalloc(sizeof *s);
	*s = (struct spool){.dir = xstrdup(dir), .bytes = manifest.bytes, .fd = -1, .dump = dump};
	writer_raw(&s->manifest, mvcc_dump_manifest(dump).data, mvcc_dump_manifest(dump).size);
	pthread_mutex_init(&s->mutex, NULL);
	cond_init_monotonic(&s->closing);
	if (rc == 0)
		rc = thread_start(&thread, "spool", spool_thread_main, s);
	if (rc != 0) {
		spool_free(s);
		return rc;
	}
	pthread_detach(thread);
	*out = s;
	return 0;
}

struct span spool_manifest(const struct spool *s)
{
	return span_of_writer(&s->manifest);
}

static bool position_equal(const struct dump_position *a, const struct dump_position *b)
{
	return a->database == b->database &&
	       span_equal((struct span){a->key, a->key_size}, (struct span){b->key, b->key_size});
}

/* Reads the chunk at `at` from the file. Returns 1 if more follow, 0 if not, or an error. */
static int spool_read_file(const struct spool *s, struct dump_position *at, struct writer *out)
{
	const struct spooled_chunk *c = (const struct spooled_chunk *)s->chunks.data;
	const struct spooled_chunk *end = c + s->chunks.size / sizeof *c;
	bool found = at->database == 0; /* A zeroed position is the start. */
	for (; !found && c < end; c++)
		found = position_equal(&c->end, at);
	if (c == end)
		return found ? 0 : -EINVAL;
	void *bytes = xmalloc(c->size);
	bool whole = pread(s->fd, bytes, c->size, (off_t)c->offset) == (ssize_t)c->size;
	if (whole) {
		writer_raw(out, bytes, c->size);
		*at = c->end;
	}
	free(bytes);
	return whole ? c + 1 < end : -ESTALE;
}

int spool_read(struct spool *s, struct dump_position *at, struct writer *out)
{
	pthread_mutex_lock(&s->mutex);
	int rc = s->given_up;
	if (s->dump)
		rc = mvcc_dump_read(s->dump, at, out);
	else if (!s->given_up)
		rc = spool_read_file(s, at, out);
	pthread_mutex_unlock(&s->mutex);
	return rc;
}

void spool_close(struct spool *s)
{
	if (!s)
		return;
	pthread_mutex_lock(&s->mutex);
	spool_end_dump(s);
	s->closed = true;
	pthread_cond_signal(&s->closing);
	pthread_mutex_unlock(&s->mutex);
}
