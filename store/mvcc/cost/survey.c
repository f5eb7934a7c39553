/* Estimates the space of each path from samples of the records, and from the sizes of the blocks.
 *
 * The revisions are divided into equal ranges, and the first records of each range stand for all of
 * it. Blocks are ordered by inode number, so one scan sums them for each file. A "charge"
 * is a number of bytes attributed to a path or inode. */
#include "base/alloc.h"
#include "store/mvcc/cost.h"
#include "store/mvcc/internal.h"
#include "store/mvcc/record.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* The revisions up to the compact revision hold only live records, so they get fewer ranges. */
#define RANGES_COMPACTED 16u
#define RANGES_RETAINED 48u
#define RANGE_RECORDS_MAX 256u
#define BLOCKS_MAX 262144u
/* The blocks of at most this many files are counted, largest first. Each needs a name lookup. */
#define BLOCK_FILES_MAX 4096u

struct charge {
	char *key; /* The path, which this struct owns. It is NULL until the inode has a name. */
	uint64_t ino;
	uint64_t bytes;
};

struct charges {
	struct charge *all;
	size_t count;
	size_t capacity;
};

struct survey {
	struct charges paths;
	struct charges inodes;
	uint64_t end;     /* The revision after the range that is being read. */
	uint64_t reached; /* The revision after the part of that range that has been read. */
	size_t visited;   /* The number of entries that the running scan has read. */
};

static void charges_add(struct charges *c, struct charge one)
{
	ARRAY_RESERVE(c->all, c->capacity, c->count + 1);
	c->all[c->count++] = one;
}

static void charges_sort(struct charges *c, int (*order)(const void *, const void *))
{
	if (c->count > 0)
		qsort(c->all, c->count, sizeof(*c->all), order);
}

static void charges_free(struct charges *c)
{
	for (size_t i = 0; i < c->count; i++)
		free(c->all[i].key);
	free(c->all);
}

static int by_ino(const void *a, const void *b)
{
	const struct charge *x = a, *y = b;
	return (x->ino > y->ino) - (x->ino < y->ino);
}

static int by_key(const void *a, const void *b)
{
	const struct charge *x = a, *y = b;
	return strcmp(x->key, y->key);
}

static int largest_first(const void *a, const void *b)
{
	const struct charge *x = a, *y = b;
	return (x->bytes < y->bytes) - (x->bytes > y->bytes);
}

static char *key_copy(const void *key, size_t size)
{
	return memcpy(xcalloc(size + 1, 1), key, size);
}

/* Charges one sampled record to its path. Stops when the range or its sample is complete. */
static int survey_record(void *ctx, struct rev rev, struct span bytes)
{
	struct survey *s = ctx;
	struct record_outline o;

	if (rev.main >= s->end)
		return SCAN_STOP;
	int error = record_peek(bytes, &o);
	if (error)
		return error;
	if (!(o.flags & RECORD_TOUCH) && o.key.size > 0)
		charges_add(&s->paths, (struct charge){key_copy(o.key.data, o.key.size), o.ino,
						       cost_of_entry(bytes.size)});
	if (++s->visited < RANGE_RECORDS_MAX)
		return SCAN_CONTINUE;
	s->reached = rev.main + 1;
	return SCAN_STOP;
}

/* Samples the revisions in [from, end) in at most `ranges` ranges, and scales each sample up. */
static int survey_revisions(struct survey *s, struct backend *b, MDB_txn *txn, uint64_t from,
			    uint64_t end, unsigned ranges)
{
	for (const uint64_t step = (end - from) / ranges + 1; from < end; from += step) {
		const size_t first = s->paths.count;
		s->reached = s->end = MIN(from + step, end);
		s->visited = 0;
		int result = backend_scan_records(b, txn, (struct rev){from, 0}, survey_record, s);
		if (result < 0)
			return result;
		for (size_t i = first; i < s->paths.count; i++) {
			uint64_t *bytes = &s->paths.all[i].bytes;
			*bytes = *bytes * (s->end - from) / (s->reached - from);
		}
	}
	return 0;
}

/* Adds a block's space to its inode's charge. Stops the scan after BLOCKS_MAX blocks. */
static int survey_block(void *ctx, struct span key, struct span value)
{
	struct survey *s = ctx;
	const uint64_t ino = key.size == BLOCK_KEY_BYTES ? backend_key_u64(key.data) : 0;

	if (s->inodes.count == 0 || s->inodes.all[s->inodes.count - 1].ino != ino)
		charges_add(&s->inodes, (struct charge){.ino = ino});
	s->inodes.all[s->inodes.count - 1].bytes += cost_of_entry(value.size);
	return ++s->visited == BLOCKS_MAX;
}

/* Samples the records up to and after the compact revision, and sums the blocks per inode. */
static int survey_read(struct survey *s, struct mvcc *m)
{
	MDB_txn *txn = NULL;

	mvcc_lock_shared(m);
	struct backend *b = m->backend;
	const uint64_t retained = m->state.compact_revision + 1, end = m->state.revision + 1;
	int result = backend_begin(b, &txn);
	mvcc_unlock_shared(m);
	if (result)
		return result;
	result = survey_revisions(s, b, txn, 1, retained, RANGES_COMPACTED);
	if (!result)
		result = survey_revisions(s, b, txn, retained, end, RANGES_RETAINED);
	s->visited = 0;
	if (!result)
		result = backend_walk(b, txn, BACKEND_BLOCKS, (struct span){0}, survey_block, s);
	backend_end(b, txn);
	return MIN(result, 0); /* A positive result only means that the scan stopped early. */
}

/* Charges the blocks of each file to its path. A deleted file is named by a sampled record. */
static void survey_name_inodes(struct survey *s, struct mvcc *m)
{
	const size_t sampled = s->paths.count;
	char key[MVCC_KEY_MAX];

	charges_sort(&s->paths, by_ino);
	charges_sort(&s->inodes, largest_first);
	for (size_t i = 0; i < MIN(s->inodes.count, BLOCK_FILES_MAX); i++) {
		struct charge c = s->inodes.all[i];
		int size = mvcc_key_of(m, c.ino, key);
		const struct charge *known =
			size < 0 && sampled ? bsearch(&c, s->paths.all, sampled, sizeof(c), by_ino)
					    : NULL;
		c.key = known ? key_copy(known->key, strlen(known->key))
			      : key_copy(key, (size_t)MAX(size, 0));
		charges_add(&s->paths, c);
	}
}

enum survey_level { SURVEY_FILES, SURVEY_DIRECTORIES };

/* Merges the charges of each path, and reports the largest. */
static void survey_report(struct charges *c, enum survey_level level,
			  void (*fn)(void *ctx, const struct cost_share *share), void *ctx)
{
	const bool directories = level == SURVEY_DIRECTORIES;
	size_t kept = 0;

	charges_sort(c, by_key);
	for (size_t i = 0; i < c->count; i++) {
		if (directories && !c->all[i].key[0]) { /* The root is not reported. */
			free(c->all[i].key);
		} else if (kept > 0 && by_key(&c->all[kept - 1], &c->all[i]) == 0) {
			c->all[kept - 1].bytes += c->all[i].bytes;
			free(c->all[i].key);
		} else {
			c->all[kept++] = c->all[i];
		}
	}
	c->count = kept;
	charges_sort(c, largest_first);
	for (size_t i = 0; i < MIN(kept, COST_SURVEY_TOP); i++)
		fn(ctx, &(struct cost_share){{c->all[i].key, strlen(c->all[i].key)},
					     directories,
					     c->all[i].bytes});
}

int cost_survey(struct mvcc *m, void (*fn)(void *ctx, const struct cost_share *share), void *ctx)
{
	struct survey s = {0};
	int error = survey_read(&s, m);

	if (!error) {
		survey_name_inodes(&s, m);
		survey_report(&s.paths, SURVEY_FILES, fn, ctx);
		for (size_t i = 0; i < s.paths.count; i++) {
			char *key = s.paths.all[i].key, *slash = strrchr(key, '/');
			*(slash ? slash : key) = '\0'; /* Cut the path down to its directory. */
		}
		survey_report(&s.paths, SURVEY_DIRECTORIES, fn, ctx);
	}
	charges_free(&s.paths);
	charges_free(&s.inodes);
	return error;
}
