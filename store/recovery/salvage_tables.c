/* salvage_tables.c: finds the metadata values that apply_open refuses, without knowing their
 * formats. It deletes all values, and puts them back by halves for as long as apply_open works. */
#include "store/recovery/salvage_tables.h"

#include "base/alloc.h"
#include "base/escape.h"
#include "store/apply/apply.h"
#include "store/mvcc/dump.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

struct meta {
	struct span name;
	struct span value;
};

struct search {
	struct mvcc *m;
	const struct mvcc_stand_in *stand_in;
	const struct mvcc_salvage_events *events;
	struct writer bytes; /* The names and values, to which the metas point. */
	size_t count;
	bool needs_stand_in;
};

static int try_apply(struct mvcc *m)
{
	struct apply *a;
	const int rc = apply_open(m, &a);
	if (rc == 0)
		apply_close(a);
	return rc;
}

static int collect(void *ctx, struct span name, struct span value)
{
	struct search *s = ctx;
	writer_bytes(&s->bytes, name.data, name.size);
	writer_bytes(&s->bytes, value.data, value.size);
	s->count++;
	return 0;
}

enum presence { ABSENT, PRESENT };

static void set_metas(struct mvcc *m, const struct meta *metas, size_t count, enum presence to)
{
	mvcc_begin(m, mvcc_applied(m), mvcc_applied_term(m));
	for (size_t i = 0; i < count; i++)
		mvcc_put_meta(m, metas[i].name, to == PRESENT ? metas[i].value : (struct span){0});
	mvcc_end(m, 0);
}

/* Puts back those of the absent `metas` that apply_open accepts. */
static void put_back(struct search *s, const struct meta *metas, size_t count)
{
	char line[600];
	set_metas(s->m, metas, count, PRESENT);
	if (try_apply(s->m) != -EBADMSG)
		return;
	set_metas(s->m, metas, count, ABSENT);
	if (count > 1) {
		put_back(s, metas, count / 2);
		put_back(s, metas + count / 2, count - count / 2);
		return;
	}
	snprintf(line, sizeof(line), "the metadata entry %.*s", (int)metas->name.size,
		 (const char *)metas->name.data);
	escape_message(line);
	s->events->lost(s->events->ctx, line);
	s->needs_stand_in |= s->stand_in->replaces(metas->name, metas->value);
}

static void put_stand_in(const struct search *s)
{
	struct writer value = {0};
	void *present = NULL;
	size_t size = 0;
	mvcc_get_meta(s->m, s->stand_in->name, &present, &size);
	s->stand_in->encode((struct span){present, size}, &value);
	set_metas(s->m, &(struct meta){s->stand_in->name, span_of_writer(&value)}, 1, PRESENT);
	s->events->lost(s->events->ctx, s->stand_in->loss);
	writer_wipe(&value);
	free(present);
}

int salvage_tables(struct mvcc *m, const struct mvcc_stand_in *stand_in,
		   const struct mvcc_salvage_events *events)
{
	struct search s = {.m = m, .stand_in = stand_in, .events = events};
	int rc = try_apply(m);
	if (rc != -EBADMSG)
		return rc;
	rc = mvcc_each_meta(m, collect, &s);
	struct meta *metas = xcalloc(s.count + 1, sizeof(*metas));
	struct reader r = reader_over(s.bytes.data, s.bytes.size);
	for (size_t i = 0; i < s.count; i++) {
		metas[i].name = reader_bytes(&r, s.bytes.size);
		metas[i].value = reader_bytes(&r, s.bytes.size);
	}
	if (rc == 0 && s.count > 0) {
		set_metas(m, metas, s.count, ABSENT);
		put_back(&s, metas, s.count);
	}
	if (s.needs_stand_in)
		put_stand_in(&s);
	free(metas);
	writer_wipe(&s.bytes); /* It may hold credentials. */
	return rc;
}
