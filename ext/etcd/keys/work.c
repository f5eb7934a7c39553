/* work.c: estimates the work that a transaction would cause, before the transaction is submitted.
 *
 * Apply cannot count this work itself. A scan may also visit some deleted keys, and which ones
 * differs between nodes. */
#include "ext/etcd/keys/txn.h"

#include <errno.h>
#include <sys/param.h>

/* The paths in one transaction have at most this many bytes in all. Each step counts the path of
 * its key, and that of every directory above the key. A single key always fits. */
#define PATH_BYTES_MAX (16u << 20)
/* The limit on the index entries that the scans of comparisons and deletions visit. */
#define VISITS_MAX (256u << 10)
/* A transaction with at most this many steps may scan ranges of any size. */
#define FEW_STEPS 8u
/* A deletion compares each key with all earlier steps. This many of them count as one visit. */
#define STEPS_PER_VISIT 8u

/* Returns the total length of a key and of all the directory paths above it. */
static uint64_t work_path_bytes(struct span key)
{
	size_t size = MIN(key.size, MVCC_KEY_MAX);
	uint64_t bytes = size;
	for (size_t i = 0; i < size; i++)
		bytes += ((const char *)key.data)[i] == '/' ? i : 0;
	return bytes;
}

/* Scans a range, adding `weight` per key and 1 per skipped entry to *visits, up to the limit. */
static int work_count_visits(const struct kv_space *s, const struct kv_range *range,
			     uint32_t weight, uint64_t *visits)
{
	struct kv_scan scan;
	int found = 0;
	kv_scan_begin(&scan, s, range, mvcc_revision(s->view.m));
	while (*visits <= VISITS_MAX && (found = kv_scan_next(&scan)) > 0)
		*visits += found == KV_SCAN_KEY ? weight : 1;
	kv_scan_done(&scan);
	return MIN(found, 0);
}

int kv_txn_check_work(const struct kv_txn *t, const struct kv_space *s)
{
	uint64_t path_bytes = 0, visits = 0;
	int error = 0;
	for (uint32_t i = 0; i < t->count && !error; i++) {
		const struct kv_step *step = &t->steps[i];
		bool deletes = step->type == KV_DELETE;
		path_bytes += work_path_bytes(step->range.key);
		if (t->count > FEW_STEPS && step->range.end.size > 0 &&
		    (deletes || step->type == KV_COMPARE))
			error = work_count_visits(s, &step->range,
						  1 + (deletes ? i / STEPS_PER_VISIT : 0), &visits);
		if (path_bytes > PATH_BYTES_MAX || visits > VISITS_MAX)
			error = KV_TOO_MUCH_WORK;
	}
	return error;
}
