/* export.c: the table of snapshots that clients are downloading, page by page, as for a backup. */
#include "store/snapshot/export.h"

#include "base/alloc.h"
#include "base/crc32c.h"
#include "store/mvcc/cut.h"
#include "store/snapshot/spool.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

struct slot {
	/* The id by which the client names this download, or 0 if the slot is free. */
	uint64_t id;
	struct spool *dump;
	int64_t begun_ns;
	int64_t used_ns;
	uint64_t pages; /* The number of snapshot pages that have been sent to the client. */
	uint32_t sum;   /* The checksum of all pages sent. */
	/* The checksum without the last page, in case the client requests that page again. */
	uint32_t before;
};

struct exports {
	struct mvcc *mvcc;
	const char *dir;
	pthread_mutex_t mutex;
	uint64_t last_id;
	struct slot slots[EXPORT_MAX];
};

struct exports *export_new(struct mvcc *m, const char *dir, uint64_t seed)
{
	struct exports *d = xcalloc(1, sizeof(*d));
	d->mvcc = m;
	d->dir = dir;
	d->last_id = seed << 20; /* Each start of the node gets its own range of ids. */
	pthread_mutex_init(&d->mutex, NULL);
	return d;
}

static void end_slot(struct slot *s)
{
	spool_close(s->dump);
	*s = (struct slot){0};
}

void export_free(struct exports *d)
{
	if (!d)
		return;
	for (unsigned i = 0; i < EXPORT_MAX; i++)
		end_slot(&d->slots[i]);
	pthread_mutex_destroy(&d->mutex);
	free(d);
}

static struct slot *find_export(struct exports *d, uint64_t id)
{
	for (unsigned i = 0; i < EXPORT_MAX; i++)
		if (d->slots[i].id == id)
			return &d->slots[i];
	return NULL;
}

/* Opens a snapshot, and appends its description to `manifest`. Returns -EINPROGRESS while erased
 * history could still be in it. */
int export_begin(struct exports *d, int64_t now_ns, uint64_t *id, struct writer *manifest)
{
	struct spool *dump;
	if (mvcc_erasure(d->mvcc).state == ERASURE_SWEEPING)
		return -EINPROGRESS;
	int rc = mvcc_flush(d->mvcc);
	if (rc < 0)
		return rc;
	export_expire(d, now_ns);
	pthread_mutex_lock(&d->mutex);
	struct slot *s = find_export(d, 0); /* A free slot has the id 0. */
	rc = s ? spool_open(d->mvcc, d->dir, &dump) : -EBUSY;
	if (rc == 0) {
		*s = (struct slot){
			.id = ++d->last_id, .dump = dump, .begun_ns = now_ns, .used_ns = now_ns};
		*id = s->id;
		writer_raw(manifest, spool_manifest(dump).data, spool_manifest(dump).size);
	}
	pthread_mutex_unlock(&d->mutex);
	return rc;
}

/* Reads the next page, or the last one again for a retry, and updates the running checksum. */
static int read_page(struct slot *s, uint64_t number, struct dump_position *at,
		     struct writer *chunk)
{
	size_t from = chunk->size;
	if (number != s->pages && number + 1 != s->pages)
		return -EINVAL;
	int rc = spool_read(s->dump, at, chunk);
	if (rc < 0)
		return rc;
	if (number == s->pages) {
		s->before = s->sum;
		s->pages++;
	}
	s->sum = crc32c(s->before, chunk->data + from, chunk->size - from);
	return rc;
}

/* Appends page `number`, which begins at *at, and advances *at. *sum is the checksum so far.
 * Returns 1 if more pages follow, and 0 after the last. */
int export_page(struct exports *d, int64_t now_ns, uint64_t id, uint64_t number,
		struct dump_position *at, struct writer *chunk, uint32_t *sum)
{
	int rc = -ENOENT;
	pthread_mutex_lock(&d->mutex);
	struct slot *s = id ? find_export(d, id) : NULL;
	if (s) {
		s->used_ns = now_ns;
		rc = read_page(s, number, at, chunk);
		*sum = s->sum;
	}
	pthread_mutex_unlock(&d->mutex);
	return rc;
}

void export_end(struct exports *d, uint64_t id)
{
	pthread_mutex_lock(&d->mutex);
	struct slot *s = id ? find_export(d, id) : NULL;
	if (s)
		end_slot(s);
	pthread_mutex_unlock(&d->mutex);
}

void export_expire(struct exports *d, int64_t now_ns)
{
	if (pthread_mutex_trylock(&d->mutex) != 0)
		return;
	for (unsigned i = 0; i < EXPORT_MAX; i++) {
		struct slot *s = &d->slots[i];
		if (s->id && (now_ns - s->used_ns >= EXPORT_IDLE_NS ||
			      now_ns - s->begun_ns >= EXPORT_LIFE_NS))
			end_slot(s);
	}
	pthread_mutex_unlock(&d->mutex);
}
