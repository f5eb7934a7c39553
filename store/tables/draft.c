/* draft.c: encodes and stores drafts. A draft is a tree that a publish, rollback or undo prepares
 * in several steps, and then commits atomically. The formats are:
 *
 * step     u8 verb, u32 count, u32 confirm_s, u64 revision, u64 growth, bytes path, bytes data;
 *          unless it is empty: bytes message
 * block    u32 entry, u32 number, bytes data
 * name     bytes key, u64 revision, u64 expected
 * outcome  u64 left_bytes, added, changed, deleted; unless `leased` is 0: u64 leased, bytes keys
 * drafts   the metadata value "drafts": the fields of each struct draft in order; `restores` and
 *          `by_name` are bits 0 and 1 of one u8
 *
 * The verb must be known, and the path a valid key or empty. Oversized fields and trailing bytes
 * are invalid. */
#include "store/tables/draft.h"

#include "base/assertion.h"
#include "store/command/command.h"
#include "store/tables/lease.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static const struct span meta_name = {"drafts", 6};

static struct span draft_path_decode(struct reader *r)
{
	struct span path = reader_bytes(r, MVCC_KEY_MAX);
	if (path.size > 0 && !command_key_valid(path))
		reader_fail(r);
	return path;
}

/* A message is the reason that the user gives with -m. It is one line, for `tallyctl log`. */
bool draft_message_valid(struct span message)
{
	const char *text = message.data;
	for (size_t i = 0; i < message.size; i++)
		if (text[i] == '\0' || text[i] == '\n' || text[i] == '\r')
			return false;
	return message.size > 0 && message.size <= MVCC_MESSAGE_MAX;
}

void draft_step_encode(struct writer *w, const struct draft_step *s)
{
	writer_u8(w, s->verb);
	writer_u32(w, s->count);
	writer_u32(w, s->confirm_s);
	writer_u64(w, s->revision);
	writer_u64(w, s->growth);
	writer_bytes(w, s->path.data, s->path.size);
	writer_bytes(w, s->data.data, s->data.size);
	if (s->message.size > 0)
		writer_bytes(w, s->message.data, s->message.size);
}

int draft_step_decode(struct span bytes, struct draft_step *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct draft_step s = {.verb = reader_u8(&r)};
	s.count = reader_u32(&r);
	s.confirm_s = reader_u32(&r);
	s.revision = reader_u64(&r);
	s.growth = reader_u64(&r);
	s.path = draft_path_decode(&r);
	s.data = reader_bytes(&r, DRAFT_DATA_MAX);
	if (reader_left(&r) > 0 && !draft_message_valid(s.message = reader_bytes(&r, UINT32_MAX)))
		reader_fail(&r);
	if (!reader_done(&r) || s.verb < DRAFT_PUBLISH || s.verb > DRAFT_COMMIT_IF_UNCHANGED ||
	    s.confirm_s > LEASE_TTL_S_MAX)
		return -EBADMSG;
	*out = s;
	return 0;
}

void draft_name_encode(struct writer *w, const struct draft_name *n)
{
	writer_bytes(w, n->key.data, n->key.size);
	writer_u64(w, n->revision);
	writer_u64(w, n->expected);
}

void draft_name_decode(struct reader *r, struct draft_name *out)
{
	out->key = draft_path_decode(r);
	out->revision = reader_u64(r);
	out->expected = reader_u64(r);
}

void draft_block_encode(struct writer *w, const struct draft_block *b)
{
	const uint8_t *data = b->data.data;
	bool hole = b->data.size == 0 || /* A block of zeros is sent empty. */
		    (data[0] == 0 && memcmp(data, data + 1, b->data.size - 1) == 0);
	writer_u32(w, b->entry);
	writer_u32(w, b->number);
	writer_bytes(w, data, hole ? 0 : b->data.size);
}

void draft_block_decode(struct reader *r, struct draft_block *out)
{
	out->entry = reader_u32(r);
	out->number = reader_u32(r);
	out->data = reader_bytes(r, MVCC_BLOCK_BYTES);
}

void draft_outcome_encode(struct writer *w, const struct draft_outcome *o)
{
	writer_u64(w, o->left_bytes);
	writer_u64(w, o->added);
	writer_u64(w, o->changed);
	writer_u64(w, o->deleted);
	if (o->leased == 0)
		return;
	writer_u64(w, o->leased);
	writer_bytes(w, o->leased_keys.data, o->leased_keys.size);
}

void draft_outcome_decode(struct reader *r, struct draft_outcome *out)
{
	out->left_bytes = reader_u64(r);
	out->added = reader_u64(r);
	out->changed = reader_u64(r);
	out->deleted = reader_u64(r);
	out->leased = reader_left(r) > 0 ? reader_u64(r) : 0;
	out->leased_keys = out->leased > 0 ? reader_bytes(r, DRAFT_DATA_MAX) : (struct span){0};
}

static void draft_encode(struct writer *w, const struct draft *d)
{
	writer_u64(w, d->lease);
	writer_u64(w, d->cluster_id);
	writer_u8(w, (uint8_t)(d->restores | d->by_name << 1));
	writer_u64(w, d->revision);
	writer_u64(w, (uint64_t)d->undo_ns);
	writer_u64(w, d->first_ino);
	writer_u32(w, d->count);
	writer_u32(w, d->chunks);
	writer_u64(w, d->entries_bytes);
	writer_u64(w, d->blocks_bytes);
	writer_u32(w, d->block_entry);
	writer_u32(w, d->block_number);
	writer_bytes(w, d->path.data, d->path.size);
}

static void draft_decode(struct reader *r, struct draft *d)
{
	d->lease = reader_u64(r);
	d->cluster_id = reader_u64(r);
	uint8_t kind = reader_u8(r);
	d->restores = kind & 1;
	d->by_name = kind & 2;
	d->revision = reader_u64(r);
	d->undo_ns = (int64_t)reader_u64(r);
	d->first_ino = reader_u64(r);
	d->count = reader_u32(r);
	d->chunks = reader_u32(r);
	d->entries_bytes = reader_u64(r);
	d->blocks_bytes = reader_u64(r);
	d->block_entry = reader_u32(r);
	d->block_number = reader_u32(r);
	d->path = draft_path_decode(r);
}

int drafts_load(struct mvcc *m, struct drafts *out)
{
	size_t size;
	uint32_t count = 0;
	out->count = 0;
	out->memory = NULL;
	int err = mvcc_get_meta(m, meta_name, &out->memory, &size);
	if (err < 0)
		return err == -ENOENT ? 0 : err;
	struct reader r = reader_over(out->memory, size);
	while (reader_left(&r) > 0 && count < DRAFTS_MAX)
		draft_decode(&r, &out->all[count++]);
	if (!reader_done(&r))
		return -EBADMSG;
	for (struct draft *d = out->all; d < out->all + count; d++) {
		if (d->undo_ns == 0 || d->cluster_id == mvcc_cluster_id(m))
			continue;
		d->undo_ns = 0;           /* The draft is from before a restore: cancel its undo. */
		d->revision = UINT64_MAX; /* It no longer holds back compaction. */
	}
	out->count = count;
	return 0;
}

void drafts_done(struct drafts *d)
{
	free(d->memory);
}

void drafts_save(struct mvcc *m, const struct drafts *d)
{
	ASSERT(d->count <= DRAFTS_MAX);
	struct writer w = {0};
	for (uint32_t i = 0; i < d->count; i++)
		if (d->all[i].lease != 0) /* A lease of 0 marks a deleted draft. */
			draft_encode(&w, &d->all[i]);
	mvcc_put_meta(m, meta_name, span_of_writer(&w));
	writer_free(&w);
}

/* Returns the pending rollback of an unconfirmed publish that overlaps `path`, or NULL. */
const struct draft *drafts_unconfirmed(const struct drafts *d, struct span path)
{
	for (const struct draft *one = d->all; one < d->all + d->count; one++)
		if (one->undo_ns != 0 && (tree_has(one->path, path) || tree_has(path, one->path)))
			return one;
	return NULL;
}

void draft_cache_set(struct draft_cache *c, const struct drafts *d)
{
	pthread_mutex_lock(&c->mutex);
	c->drafts.count = 0;
	for (uint32_t i = 0; i < d->count; i++) {
		struct draft one = d->all[i];
		one.path = (struct span){0};
		if (one.lease != 0) /* A lease of 0 marks a deleted draft. */
			c->drafts.all[c->drafts.count++] = one;
	}
	pthread_mutex_unlock(&c->mutex);
}

void draft_cache_get(struct draft_cache *c, struct drafts *out)
{
	pthread_mutex_lock(&c->mutex);
	*out = c->drafts;
	pthread_mutex_unlock(&c->mutex);
}

bool draft_cache_has(struct draft_cache *c, uint64_t lease)
{
	bool found = false;
	pthread_mutex_lock(&c->mutex);
	for (uint32_t i = 0; i < c->drafts.count; i++)
		found |= c->drafts.all[i].lease == lease;
	pthread_mutex_unlock(&c->mutex);
	return found;
}

uint64_t draft_cache_oldest(struct draft_cache *c)
{
	uint64_t oldest = UINT64_MAX;
	pthread_mutex_lock(&c->mutex);
	for (uint32_t i = 0; i < c->drafts.count; i++)
		if (c->drafts.all[i].revision < oldest)
			oldest = c->drafts.all[i].revision;
	pthread_mutex_unlock(&c->mutex);
	return oldest;
}
