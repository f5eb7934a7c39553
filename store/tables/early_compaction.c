/* early_compaction.c: records the last compaction for lack of space, which explains a short
 * history. The metadata value is: u64 revision, i64 time_ns, u64 quota, u64 limit. */
#include "store/tables/early_compaction.h"

#include <errno.h>
#include <stdlib.h>

static const struct span meta_name = {EARLY_COMPACTION_META, sizeof(EARLY_COMPACTION_META) - 1};

int early_compaction_get(struct mvcc *m, struct early_compaction *out)
{
	struct early_compaction e;
	void *value;
	size_t size;
	int error = mvcc_get_meta(m, meta_name, &value, &size);
	if (error)
		return error;
	struct reader r = reader_over(value, size);
	e.revision = reader_u64(&r);
	e.time_ns = (int64_t)reader_u64(&r);
	e.quota = reader_u64(&r);
	e.limit = reader_u64(&r);
	bool valid = reader_done(&r) && e.time_ns >= 0;
	free(value);
	if (valid)
		*out = e;
	return valid ? 0 : -EIO;
}

void early_compaction_set(struct mvcc *m, const struct early_compaction *e)
{
	struct writer value = {0};
	writer_u64(&value, e->revision);
	writer_u64(&value, (uint64_t)e->time_ns);
	writer_u64(&value, e->quota);
	writer_u64(&value, e->limit);
	mvcc_put_meta(m, meta_name, span_of_writer(&value));
	writer_free(&value);
}
