/* floor.c: the floor is the oldest revision that the etcd clients of a root directory may read. It
 * is stored as a u64 in the metadata value "floor/SCOPE", where SCOPE is kv_lease_scope in 16 hex
 * digits. It is never below the last "leap", the jump in revisions after a restore. */
#include "ext/etcd/keys/floor.h"

#include "ext/etcd/keys/space.h"
#include "store/mvcc/cut.h"
#include "store/mvcc/leap.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define NAME_BYTES 24u

static struct span floor_name(struct span root, char name[NAME_BYTES])
{
	int size = snprintf(name, NAME_BYTES, "floor/%016" PRIx64, kv_lease_scope(root));
	return (struct span){name, (size_t)size};
}

int kv_floor_get(struct mvcc *m, struct span root, int64_t *out)
{
	char name[NAME_BYTES];
	void *value;
	size_t size;
	const uint64_t leap = mvcc_last_leap(m);
	int error = mvcc_get_meta(m, floor_name(root, name), &value, &size);
	if (error == -ENOENT)
		*out = leap > 0 ? (int64_t)leap : -1; /* -1 means no floor. */
	if (error)
		return error == -ENOENT ? 0 : error;
	struct reader r = reader_over(value, size);
	uint64_t revision = reader_u64(&r);
	bool valid = reader_done(&r) && revision <= INT64_MAX;
	free(value);
	if (valid)
		*out = (int64_t)MAX(revision, leap);
	return valid ? 0 : -EIO;
}

int kv_oldest_revision(struct mvcc *m, struct span root, uint64_t *out)
{
	uint64_t compacted = mvcc_whole_revision(m);
	int64_t floor;
	int error = kv_floor_get(m, root, &floor);
	if (!error)
		*out = MAX((uint64_t)MAX(floor, 1), compacted);
	return error;
}

void kv_floor_set(struct mvcc *m, struct span root, uint64_t revision)
{
	char name[NAME_BYTES];
	struct writer value = {0};
	writer_u64(&value, revision);
	mvcc_put_meta(m, floor_name(root, name), span_of_writer(&value));
	writer_free(&value);
}
