/* erased_paths.c: remembers the cuts that name erased paths (cut.h), for a node that crashes after
 * an erasure, or gets it in a snapshot. Each is a metadata value "erased/SLOT", with these fields:
 *
 *   u64  the log index of the erasure
 *   u64  the store's revision at that time
 *        the cut */
#include "store/mvcc/cut/table.h"

#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define SLOTS 256u
#define NAME_BYTES 16u

static struct span name_of(uint64_t serial, char name[NAME_BYTES])
{
	snprintf(name, NAME_BYTES, "erased/%u", (unsigned)(serial % SLOTS));
	return span_of_string(name);
}

void erased_paths_add(struct mvcc *m, struct span cuts)
{
	struct reader r = reader_over(cuts.data, cuts.size);
	struct writer value = {0};
	char name[NAME_BYTES];
	struct cut first;

	if (m->state.format < FORMAT_ERASED_PATHS || !cut_next(&r, &first) || first.until > 0)
		return;
	writer_u64(&value, m->writing.index);
	writer_u64(&value, m->state.revision);
	cut_encode(&value, &first);
	mvcc_put_meta(m, name_of(m->cuts.serial, name), span_of_writer(&value));
	writer_free(&value);
}

int mvcc_each_erased_path(struct mvcc *m, void (*fn)(void *ctx, const struct erased_path *e),
			  void *ctx)
{
	int failure = 0;

	for (unsigned slot = 0; slot < SLOTS; slot++) {
		char name[NAME_BYTES];
		void *value;
		size_t size;
		const int error = mvcc_get_meta(m, name_of(slot, name), &value, &size);
		if (error && error != -ENOENT)
			failure = error;
		if (error)
			continue;
		struct reader r = reader_over(value, size);
		struct erased_path e = {.index = reader_u64(&r)};
		e.revision = reader_u64(&r);
		e.cut = reader_raw(&r, reader_left(&r));
		fn(ctx, &e);
		free(value);
	}
	return failure;
}
