/* lock_persist.c: maintains the lock table, and stores each entry as the metadata value
 * "lock/SLOT", with SLOT in decimal:
 *
 * u64 lease, u64 ino, u64 owner, u64 handle, u64 start, u64 end, u32 pid, u8 kind, u8 exclusive,
 * u64 request, u64 order, u32 uid (missing in older values, which means 0)
 *
 * The rules of struct lock apply. `request` and `order` are both 0 for a held lock, and both
 * nonzero for a waiter. No two waiters of a file have the same order. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/tables/lock_internal.h"
#include "base/numbers.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PREFIX "lock/"
#define NAME_BYTES 24

static uint32_t file_position(const struct lock_table *t, uint64_t ino)
{
	return BISECT(i, t->files_count, t->files[i]->ino < ino);
}

struct locked_file *table_file(const struct lock_table *t, uint64_t ino)
{
	uint32_t at = file_position(t, ino);
	return at < t->files_count && t->files[at]->ino == ino ? t->files[at] : NULL;
}

/* Returns the file's entry, and creates it if the file has no locks yet. */
static struct locked_file *file_of(struct lock_table *t, uint64_t ino)
{
	uint32_t at = file_position(t, ino);
	if (at < t->files_count && t->files[at]->ino == ino)
		return t->files[at];
	ARRAY_RESERVE(t->files, t->files_capacity, t->files_count + 1);
	memmove(&t->files[at + 1], &t->files[at],
		(t->files_count - at) * sizeof(struct locked_file *));
	struct locked_file *f = xcalloc(1, sizeof(*f));
	f->ino = ino;
	t->files[at] = f;
	t->files_count++;
	return f;
}

static void free_file_if_unused(struct lock_table *t, struct locked_file *f)
{
	uint32_t at = file_position(t, f->ino);
	if (f->held.count + f->waiting.count > 0)
		return;
	ASSERT(t->files[at] == f);
	memmove(&t->files[at], &t->files[at + 1],
		(t->files_count - at - 1) * sizeof(struct locked_file *));
	t->files_count--;
	free(f->held.items);
	free(f->waiting.items);
	free(f);
}

static uint64_t rank(const struct entry *e)
{
	return e->request ? e->order : e->slot;
}

/* Inserts in an order that all nodes share: held locks by slot, and waiters by arrival. */
static void list_add(struct list *list, struct entry *e)
{
	uint32_t at = list->count;
	ARRAY_RESERVE(list->items, list->capacity, list->count + 1);
	for (; at > 0 && rank(list->items[at - 1]) > rank(e); at--)
		list->items[at] = list->items[at - 1];
	list->items[at] = e;
	list->count++;
}

static void list_remove(struct list *list, struct entry *e)
{
	uint32_t at = 0;
	while (list->items[at] != e)
		at++;
	memmove(&list->items[at], &list->items[at + 1],
		(list->count - at - 1) * sizeof(struct entry *));
	list->count--;
}

/* Returns the counter for the lock's lease and user, and creates it if needed. */
static struct lock_count *count_of(struct lock_table *t, const struct lock *lock)
{
	for (uint32_t i = 0; i < t->counts_count; i++)
		if (t->counts[i].lease == lock->lease && t->counts[i].uid == lock->uid)
			return &t->counts[i];
	ARRAY_RESERVE(t->counts, t->counts_capacity, t->counts_count + 1);
	t->counts[t->counts_count] = (struct lock_count){.lease = lock->lease, .uid = lock->uid};
	return &t->counts[t->counts_count++];
}

uint32_t table_count_of(const struct lock_table *t, uint64_t lease)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < t->counts_count; i++)
		if (t->counts[i].lease == lease)
			count += t->counts[i].count;
	return count;
}

/* Links a held lock, or a waiter (nonzero `request`), into its slot and its file's list. */
static void insert_lock_entry(struct lock_table *t, struct entry *e)
{
	struct locked_file *f = file_of(t, e->lock.ino);
	ARRAY_RESERVE(t->slots, t->slots_capacity, (size_t)e->slot + 1);
	for (; t->slots_count <= e->slot; t->slots_count++)
		t->slots[t->slots_count] = NULL;
	ASSERT(!t->slots[e->slot]);
	t->slots[e->slot] = e;
	list_add(e->request ? &f->waiting : &f->held, e);
	count_of(t, &e->lock)->count++;
	if (e->request)
		t->waiting_count++;
	else
		t->held_count++;
}

static void remove_lock_entry(struct lock_table *t, struct entry *e)
{
	struct locked_file *f = table_file(t, e->lock.ino);
	struct lock_count *c = count_of(t, &e->lock);
	ASSERT(t->slots[e->slot] == e);
	ASSERT(c->count > 0);
	ASSERT((e->request ? t->waiting_count : t->held_count) > 0);
	list_remove(e->request ? &f->waiting : &f->held, e);
	free_file_if_unused(t, f);
	if (--c->count == 0)
		*c = t->counts[--t->counts_count];
	if (e->request)
		t->waiting_count--;
	else
		t->held_count--;
	t->slots[e->slot] = NULL;
	if (e->slot < t->free_from)
		t->free_from = e->slot;
	while (t->slots_count > 0 && !t->slots[t->slots_count - 1])
		t->slots_count--;
	free(e);
}

void table_clear(struct lock_table *t)
{
	while (t->slots_count > 0)
		remove_lock_entry(t, t->slots[t->slots_count - 1]);
	ASSERT(t->files_count == 0);
	ASSERT(t->counts_count == 0);
	free(t->files);
	free(t->slots);
	free(t->counts);
	*t = (struct lock_table){0};
}

static void note_changed(struct locks *l, uint32_t slot)
{
	ARRAY_RESERVE(l->changed, l->changed_capacity, l->changed_count + 1);
	l->changed[l->changed_count++] = slot;
}

static struct entry *new_lock_entry(const struct lock *lock, uint64_t request, uint64_t order,
				    uint32_t slot)
{
	struct entry *e = xmalloc(sizeof(*e));
	*e = (struct entry){.lock = *lock, .request = request, .order = order, .slot = slot};
	return e;
}

struct entry *table_add(struct locks *l, const struct lock *lock, uint64_t request, uint64_t order)
{
	struct lock_table *t = &l->has;
	uint32_t slot = t->free_from;
	while (slot < t->slots_count && t->slots[slot])
		slot++;
	t->free_from = slot + 1;
	struct entry *e = new_lock_entry(lock, request, order, slot);
	insert_lock_entry(t, e);
	note_changed(l, slot);
	return e;
}

void table_drop(struct locks *l, struct entry *e)
{
	note_changed(l, e->slot);
	remove_lock_entry(&l->has, e);
}

static void encode_lock_entry(struct writer *w, const struct entry *e)
{
	ASSERT(e->lock.lease != 0);
	ASSERT(e->lock.ino != 0);
	ASSERT(e->lock.start <= e->lock.end);
	ASSERT(e->lock.kind == LOCK_KIND_FLOCK || e->lock.kind == LOCK_KIND_POSIX);
	writer_u64(w, e->lock.lease);
	writer_u64(w, e->lock.ino);
	writer_u64(w, e->lock.owner);
	writer_u64(w, e->lock.handle);
	writer_u64(w, e->lock.start);
	writer_u64(w, e->lock.end);
	writer_u32(w, e->lock.pid);
	writer_u8(w, e->lock.kind);
	writer_u8(w, e->lock.exclusive);
	writer_u64(w, e->request);
	writer_u64(w, e->order);
	writer_u32(w, e->lock.uid);
}

static int by_number(const void *a, const void *b)
{
	uint32_t x = *(const uint32_t *)a;
	uint32_t y = *(const uint32_t *)b;
	return (x > y) - (x < y);
}

/* Writes each changed slot once. Reading needs no mutex here, because only this thread changes
 * the table. */
void lock_table_persist(struct locks *l, struct mvcc *m)
{
	char name[NAME_BYTES];
	struct writer w = {0};
	if (l->changed_count > 0)
		qsort(l->changed, l->changed_count, sizeof(uint32_t), by_number);
	for (uint32_t i = 0; i < l->changed_count; i++) {
		uint32_t slot = l->changed[i];
		if (i > 0 && l->changed[i - 1] == slot)
			continue;
		writer_clear(&w);
		if (slot < l->has.slots_count && l->has.slots[slot])
			encode_lock_entry(&w, l->has.slots[slot]);
		snprintf(name, sizeof(name), PREFIX "%u", slot);
		mvcc_put_meta(m, span_of_string(name), span_of_writer(&w));
	}
	l->changed_count = 0;
	writer_free(&w);
}

/* Parses the slot number in the name "lock/SLOT". Returns false if it is malformed. */
static bool slot_of(struct span name, uint32_t *slot)
{
	char text[NAME_BYTES];
	size_t prefix = strlen(PREFIX);
	if (name.size == prefix || name.size >= sizeof(text))
		return false;
	span_copy_string(text, name);
	char *end;
	unsigned long number = strtoul(text + prefix, &end, 10);
	*slot = (uint32_t)number;
	return text[prefix] >= '0' && text[prefix] <= '9' && *end == '\0' &&
	       number < UINT32_MAX / 2;
}

static bool decode_lock_entry(struct span value, struct entry *e)
{
	struct reader in = reader_over(value.data, value.size);
	e->lock.lease = reader_u64(&in);
	e->lock.ino = reader_u64(&in);
	e->lock.owner = reader_u64(&in);
	e->lock.handle = reader_u64(&in);
	e->lock.start = reader_u64(&in);
	e->lock.end = reader_u64(&in);
	e->lock.pid = reader_u32(&in);
	e->lock.kind = reader_u8(&in);
	uint8_t exclusive = reader_u8(&in);
	e->lock.exclusive = exclusive == 1;
	e->request = reader_u64(&in);
	e->order = reader_u64(&in);
	e->lock.uid = reader_left(&in) > 0 ? reader_u32(&in) : 0;
	return reader_done(&in) && exclusive <= 1 && e->lock.lease != 0 && e->lock.ino != 0 &&
	       e->lock.start <= e->lock.end &&
	       (e->lock.kind == LOCK_KIND_FLOCK || e->lock.kind == LOCK_KIND_POSIX) &&
	       (e->request == 0) == (e->order == 0);
}

/* An mvcc_each_meta callback that validates each "lock/SLOT" value and adds it to the table. */
static int load_one(void *ctx, struct span name, struct span value)
{
	struct lock_table *t = ctx;
	struct entry e = {0};
	if (name.size < strlen(PREFIX) || memcmp(name.data, PREFIX, strlen(PREFIX)) != 0)
		return 0;
	if (!slot_of(name, &e.slot) || !decode_lock_entry(value, &e) ||
	    (e.slot < t->slots_count && t->slots[e.slot]))
		return -EBADMSG;
	const struct locked_file *f = table_file(t, e.lock.ino);
	for (uint32_t i = 0; f && e.request && i < f->waiting.count; i++)
		if (f->waiting.items[i]->order == e.order)
			return -EBADMSG;
	insert_lock_entry(t, new_lock_entry(&e.lock, e.request, e.order, e.slot));
	return 0;
}

/* The mvcc lock must be taken before the table's mutex. So load into a temporary table, and then
 * swap. */
int locks_load(struct locks *l, struct mvcc *m)
{
	ASSERT(l->changed_count == 0);
	struct lock_table loaded = {0};
	int err = mvcc_each_meta(m, load_one, &loaded);
	if (err == 0) {
		pthread_mutex_lock(&l->lock);
		struct lock_table was = l->has;
		l->has = loaded;
		loaded = was;
		l->needs_wakeup = true; /* Any waiter may have been granted, so wake them. */
		pthread_mutex_unlock(&l->lock);
	}
	table_clear(&loaded);
	return err;
}
