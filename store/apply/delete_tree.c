/* delete_tree.c: plans the recursive delete of a directory. */
#include "base/assertion.h"
#include "store/apply/plan.h"

#include <string.h>

struct deletion {
	struct plan *p;
	uint64_t count;
	/* The path length of the deleted tree's parent directory, which remains. */
	size_t parent_size;
	/* The number of that parent's deleted subdirectories, which lowers its link count. */
	int32_t dirs;
};

/* Queues one key for deletion, and counts it in the totals and the cost. */
static int add_to_delete(void *ctx, const struct record *r)
{
	struct deletion *d = ctx;
	writer_bytes(&d->p->to_delete, r->key.data, r->key.size);
	plan_note_link(d->p, r, NULL);
	plan_cost_deleted(d->p, r->key);
	d->count++;
	if (S_ISDIR(r->mode) && key_parent(r->key).size == d->parent_size)
		d->dirs++;
	return 0;
}

/* Returns the first key that sorts after all keys with this prefix, or an empty span if there is
 * none. The result lies in `end`, which must be as large as the prefix. */
static struct span after_prefix(struct span prefix, uint8_t *end)
{
	const uint8_t *from = prefix.data;
	size_t size = prefix.size;
	while (size > 0 && from[size - 1] == 0xff)
		size--;
	for (size_t i = 0; i < size; i++)
		end[i] = from[i];
	if (size > 0)
		end[size - 1]++;
	return (struct span){end, size};
}

int plan_delete_tree(struct plan *p, struct change *parent, struct change *dir, uint64_t *count)
{
	ASSERT(dir->live);
	ASSERT(change_is_dir(dir));
	ASSERT(dir->action == CHANGE_NONE);
	uint8_t below[MVCC_KEY_MAX + 1], end[MVCC_KEY_MAX + 1];
	struct span prefix = {below, dir->key.size + 1};
	struct deletion d = {.p = p, .parent_size = parent->key.size};
	memcpy(below, dir->key.data, dir->key.size);
	below[dir->key.size] = '/';
	/* Watchers expect the event for a directory before the events for its children. */
	add_to_delete(&d, &dir->record);
	int err = plan_check_read(p, mvcc_range(p->m, prefix, after_prefix(prefix, end),
						MVCC_NEWEST, 0, add_to_delete, &d));
	if (err < 0)
		return err;
	plan_touch(parent, -d.dirs);
	if (prefix.size <= MVCC_KEY_MAX) /* A longer prefix can match no key. */
		writer_bytes(&p->prefixes, prefix.data, prefix.size);
	dir->live = false;
	*count += d.count;
	return 0;
}

bool plan_deletes_key(const struct plan *p, struct span key)
{
	struct reader prefixes = reader_over(p->prefixes.data, p->prefixes.size);
	while (reader_left(&prefixes) > 0) {
		struct span prefix = reader_bytes(&prefixes, MVCC_KEY_MAX);
		if (key.size >= prefix.size && memcmp(key.data, prefix.data, prefix.size) == 0)
			return true;
	}
	return false;
}
