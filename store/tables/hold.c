/* hold.c: the table of "holds" (held saves): writes that are durable but not yet visible, because
 * their file may still be open. Each command that adds data to a hold is a "part".
 *
 *   name   hold/SLOT in decimal. A new hold takes the lowest free slot.
 *   value  u64 index, u64 stage, u32 chunks, u32 parts, u32 ranges, u64 bytes, u64 growth, u64
 *          cost, then the last command of the hold, without ranges. Valid: the command is a WRITE
 *          with WRITE_HOLD.
 *
 * The written data is kept in a "stage", the chunk storage for large writes, under node id 0. */
#include "store/tables/hold.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define PREFIX "hold/"
#define NAME_BYTES 24
/* Held data is stored in chunks of this size. Each takes as many LMDB pages as a file block, so
 * freed pages can be reused. */
#define CHUNK_BYTES (MVCC_BLOCK_BYTES - 4)

static struct hold_entry *hold_new(uint32_t slot)
{
	struct hold_entry *h = xcalloc(1, sizeof(*h));
	h->slot = slot;
	return h;
}

static void hold_free(struct hold_entry *h)
{
	command_done(&h->command);
	writer_free(&h->encoded);
	free(h);
}

/* Sets h->command and h->id from h->encoded, which must be a WRITE with WRITE_HOLD. */
static int hold_decode_command(struct hold_entry *h)
{
	const struct command *c = &h->command;
	int err = command_decode(span_of_writer(&h->encoded), &h->command);
	if (err < 0)
		return err;
	if (c->type != COMMAND_WRITE || !(c->write.flags & WRITE_HOLD))
		return -EBADMSG;
	h->id = (struct hold_id){c->id.origin, c->id.epoch, c->hold.id.number};
	return 0;
}

/* An mvcc_each_meta callback that adds each "hold/SLOT" value to the table. */
static int hold_load(void *ctx, struct span name, struct span value)
{
	struct hold_table *t = ctx;
	char text[NAME_BYTES] = {0}, *end;
	size_t prefix = strlen(PREFIX);
	if (name.size < prefix || memcmp(name.data, PREFIX, prefix) != 0)
		return 0;
	memcpy(text, name.data, MIN(name.size, sizeof(text) - 1));
	unsigned long slot = strtoul(text + prefix, &end, 10);
	if (*end || slot >= STORE_HOLDS_MAX || t->count == STORE_HOLDS_MAX)
		return -EBADMSG;
	struct reader r = reader_over(value.data, value.size);
	struct hold_entry *h = hold_new((uint32_t)slot);
	h->index = reader_u64(&r);
	h->stage = reader_u64(&r);
	h->chunks = reader_u32(&r);
	h->parts = reader_u32(&r);
	h->ranges = reader_u32(&r);
	h->bytes = reader_u64(&r);
	h->growth = reader_u64(&r);
	h->cost = reader_u64(&r);
	if (!r.failed)
		writer_raw(&h->encoded, (const char *)value.data + value.size - reader_left(&r),
			   reader_left(&r));
	int err = r.failed ? -EBADMSG : hold_decode_command(h);
	if (err < 0) {
		hold_free(h);
		return err;
	}
	pthread_mutex_lock(&t->mutex);
	t->entries[t->count++] = h;
	pthread_mutex_unlock(&t->mutex);
	return 0;
}

void hold_table_clear(struct hold_table *t)
{
	pthread_mutex_lock(&t->mutex);
	while (t->count > 0)
		hold_free(t->entries[--t->count]);
	pthread_mutex_unlock(&t->mutex);
}

int hold_table_load(struct hold_table *t, struct mvcc *m)
{
	hold_table_clear(t);
	return mvcc_each_meta(m, hold_load, t);
}

struct hold_entry *hold_find(const struct hold_table *t, const struct hold_id *id)
{
	for (uint32_t i = 0; i < t->count; i++)
		if (memcmp(&t->entries[i]->id, id, sizeof(*id)) == 0)
			return t->entries[i];
	return NULL;
}

/* --- the files and commands that a held save affects --- */

static struct span hold_last_name(struct span key)
{
	const char *slash = key.size ? memrchr(key.data, '/', key.size) : NULL;
	if (!slash)
		return key;
	return (struct span){slash + 1, key.size - (size_t)(slash + 1 - (const char *)key.data)};
}

/* Writes the present path of the file that `h` creates to `key`. Returns its size or an error. */
int hold_key(const struct hold_entry *h, struct mvcc *m, char *key)
{
	const struct span name = hold_last_name(h->command.key);
	int size =
		h->command.dir_ino == MVCC_ROOT_INO ? 0 : mvcc_key_of(m, h->command.dir_ino, key);
	if (size < 0)
		return size;
	if ((size_t)size + (size > 0) + name.size > MVCC_KEY_MAX)
		return -ENAMETOOLONG;
	if (size > 0)
		key[size++] = '/';
	memcpy(key + size, name.data, name.size);
	return size + (int)name.size;
}

bool hold_affects_ino(const struct hold_entry *h, uint64_t ino)
{
	return ino != 0 &&
	       (h->command.ino == ino || (hold_creates(h) && h->command.dir_ino == ino));
}

void hold_target_find(struct mvcc *m, struct span key, struct hold_target *out)
{
	struct rev stored = {0};

	*out = (struct hold_target){.name = hold_last_name(key)};
	if (key.size == 0) {
		out->ino = MVCC_ROOT_INO;
		return;
	}
	if (mvcc_locate(m, key, &out->ino, &stored) == 0)
		out->revision = stored.main;
	if (out->name.size == key.size)
		out->dir_ino = MVCC_ROOT_INO;
	else
		mvcc_locate(m, (struct span){key.data, key.size - out->name.size - 1},
			    &out->dir_ino, &stored);
}

bool hold_affects(const struct hold_entry *h, const struct hold_target *target)
{
	return hold_affects_ino(h, target->ino) ||
	       (hold_creates(h) && h->command.dir_ino == target->dir_ino &&
		span_equal(target->name, hold_last_name(h->command.key)));
}

/* Returns true if the command may depend on the held save `h`. `targets` holds the results of
 * looking up the command's two paths, `key` and `key2`. */
static bool hold_conflicts(const struct hold_entry *h, const struct command *c,
			   const struct hold_target targets[2])
{
	switch (c->type) {
	/* These commands conflict with every held save, because they can read or change any key.
	 * Revoking a lease also passes its file locks to waiters. */
	case COMMAND_KV:
	case COMMAND_DRAFT:
	case COMMAND_DELETE:
	case COMMAND_CONVERT_OWNERS:
	case COMMAND_LEASE_REVOKE:
	case COMMAND_LEASE_EXPIRE:
		return true;
	case COMMAND_LOCK:
		return h->command.ino == c->locking.lock.ino;
	/* An unlock waits for all stored but unapplied writes of its node. So the lock's next owner
	 * sees the writes made under the lock, even if its mount reads without a read barrier. */
	case COMMAND_UNLOCK:
		return h->id.origin == c->id.origin;
	case COMMAND_RENAME:
		return hold_affects(h, &targets[0]) || hold_affects(h, &targets[1]);
	default:
		return hold_affects_ino(h, c->ino) ||
		       (c->key.size > 0 && hold_affects(h, &targets[0]));
	}
}

bool hold_table_blocks(const struct hold_table *t, struct mvcc *m, const struct command *c)
{
	const struct hold_id own = {c->id.origin, c->id.epoch, c->hold.id.number};
	/* A WRITE that only applies a previously stored write (a held save) never waits for other
	 * such writes. Its place in the order of changes was fixed when it was stored. */
	if (c->type == COMMAND_WRITE && c->write.flags & WRITE_AS_HELD)
		return false;
	/* `settled`: the issuer has already waited. */
	if (c->settled || t->count == 0)
		return false;
	struct hold_target targets[2];
	hold_target_find(m, c->key, &targets[0]);
	hold_target_find(m, c->key2, &targets[1]);
	for (uint32_t i = 0; i < t->count; i++) {
		const struct hold_entry *h = t->entries[i];
		if (memcmp(&h->id, &own, sizeof(own)) != 0 && hold_conflicts(h, c, targets))
			return true;
	}
	return false;
}

/* --- the data of held saves --- */

static int hold_join_chunk(void *ctx, struct span chunk)
{
	writer_raw(ctx, chunk.data, chunk.size);
	return 0;
}

int hold_read(const struct hold_entry *h, struct mvcc *m, struct writer *out)
{
	return h->chunks ? mvcc_stage_read(m, &(struct stage_id){.number = h->stage},
					   hold_join_chunk, out)
			 : 0;
}

static void hold_put_meta(struct mvcc *m, uint32_t slot, const struct writer *value)
{
	char name[NAME_BYTES];
	snprintf(name, sizeof(name), PREFIX "%u", slot);
	mvcc_put_meta(m, span_of_string(name), span_of_writer(value));
}

void hold_persist(const struct hold_entry *h, struct mvcc *m)
{
	ASSERT(h->slot < STORE_HOLDS_MAX);
	struct writer w = {0};
	writer_u64(&w, h->index);
	writer_u64(&w, h->stage);
	writer_u32(&w, h->chunks);
	writer_u32(&w, h->parts);
	writer_u32(&w, h->ranges);
	writer_u64(&w, h->bytes);
	writer_u64(&w, h->growth);
	writer_u64(&w, h->cost);
	writer_raw(&w, h->encoded.data, h->encoded.size);
	hold_put_meta(m, h->slot, &w);
	writer_free(&w);
}

/* Appends the byte ranges that one command writes to the hold's stored data. */
static void hold_add_ranges(struct hold_entry *h, struct mvcc *m, const struct hold_part *part)
{
	struct writer w = {0};
	command_ranges_encode(&w, part->ranges, part->ranges_count);
	for (size_t at = 0; at < w.size; at += CHUNK_BYTES)
		mvcc_stage_put(m, &(struct stage_id){.number = h->stage}, h->chunks++,
			       (struct span){w.data + at, MIN(CHUNK_BYTES, w.size - at)});
	h->parts++;
	h->ranges += part->ranges_count;
	h->bytes += w.size;
	writer_free(&w);
}

static uint32_t hold_free_slot(const struct hold_table *t)
{
	ASSERT(t->count < STORE_HOLDS_MAX);
	bool taken[STORE_HOLDS_MAX] = {0};
	uint32_t slot = 0;
	for (uint32_t i = 0; i < t->count; i++)
		taken[t->entries[i]->slot] = true;
	while (taken[slot])
		slot++;
	return slot;
}

/* Replaces the table entry `old` by `h`, and frees `old`. A NULL `old` inserts, and a NULL `h`
 * removes. */
static void hold_exchange(struct hold_table *t, struct hold_entry *old, struct hold_entry *h)
{
	uint32_t at = 0;
	pthread_mutex_lock(&t->mutex);
	while (at < t->count && t->entries[at] != old)
		at++;
	ASSERT(!old || at < t->count);
	t->entries[at] = h ? h : t->entries[t->count - 1];
	t->count = t->count + (h != NULL) - (old != NULL);
	pthread_mutex_unlock(&t->mutex);
	if (old)
		hold_free(old);
}

/* Adds a part to its hold. A command that expects no earlier parts starts the hold afresh. */
void hold_store(struct hold_table *t, struct mvcc *m, const struct hold_part *part)
{
	struct command c = *part->command;
	struct rev stored;
	struct hold_entry *old =
		hold_find(t, &(struct hold_id){c.id.origin, c.id.epoch, c.hold.id.number});
	struct hold_entry *h = hold_new(old ? old->slot : hold_free_slot(t));
	ASSERT(c.hold.parts == 0 || (old && old->parts == c.hold.parts));
	h->index = h->stage = part->index;
	h->growth = part->growth;
	h->cost = part->cost;
	if (old && c.hold.parts > 0) {
		h->stage = old->stage;
		h->chunks = old->chunks;
		h->parts = old->parts;
		h->ranges = old->ranges;
		h->bytes = old->bytes;
	} else if (old) {
		mvcc_stage_drop_one(m, &(struct stage_id){.number = old->stage});
	}
	if (!(c.write.flags & WRITE_MARK)) /* WRITE_MARK is a placeholder without data. */
		hold_add_ranges(h, m, part);
	/* A WRITE to an existing file has no base revision if it directly follows a writeback from
	 * the same mount. That writeback made the current version, so use it as the base. The
	 * maximal base_size means that no bytes count as appended by others. */
	if (c.write.base == 0 && !(c.write.flags & WRITE_NUMBERED) &&
	    mvcc_locate_inode(m, c.ino, &stored) == 0) {
		c.write.base = stored.main;
		c.write.base_size = INT64_MAX;
	}
	c.write.flags &= ~(uint32_t)WRITE_STAGED;
	c.write.ranges_count = 0; /* The data is stored separately from the command. */
	command_encode(&h->encoded, &c);
	int err = hold_decode_command(h);
	ASSERT(err == 0);
	hold_persist(h, m);
	hold_exchange(t, old, h);
}

void hold_drop(struct hold_table *t, struct mvcc *m, struct hold_entry *h)
{
	mvcc_stage_drop_one(m, &(struct stage_id){.number = h->stage});
	hold_put_meta(m, h->slot, &(struct writer){0});
	hold_exchange(t, h, NULL);
}
