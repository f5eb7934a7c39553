/* Predicts which keys a commit skips because of a lease, and sets `left` for them, as
 * store/apply/tree_leases.c would. `now` is the current tree, and `wanted` its replacement.
 * A listing's "marked" keys are its files with a lease, and its implicit directories, which exist
 * only to hold their entries. item->first is a file's first hard link. */
#include "cmd/tallyctl/tree/listing.h"

#include "base/alloc.h"

#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

static struct listing_item *item_of(struct listing *l, struct span key)
{
	const struct listing_item *item = listing_find(l, key);

	return item ? &l->items[item - l->items] : NULL;
}

enum marked { LEASED_FILE, IMPLICIT_DIRECTORY };

/* Returns the next item of that kind in `keys`, or NULL. */
static struct listing_item *next_marked(struct listing *l, struct reader *keys, enum marked kind)
{
	while (reader_left(keys) > 0) {
		struct listing_item *item = item_of(l, reader_bytes(keys, MVCC_KEY_MAX));
		if (item && S_ISDIR(item->entry.mode) == (kind == IMPLICIT_DIRECTORY))
			return item;
	}
	return NULL;
}

static void report_skipped(struct span key)
{
	ctl_note("would skip %.*s because of a lease", (int)MIN(key.size, 300),
		 (const char *)key.data);
}

/* Leaves alone a key that has a lease now, and the directories above it that `wanted` would delete
 * or replace. */
static void skip_leased_key(struct listing *now, struct listing *wanted, struct listing_item *item,
			    enum leased_output output)
{
	for (; item; item = listing_parent(now, item)) {
		struct listing_item *other = item_of(wanted, item->entry.key);
		if (other && S_ISDIR(other->entry.mode) && S_ISDIR(item->entry.mode))
			return;
		if (output == LEASED_REPORT && !other && !S_ISDIR(item->entry.mode))
			report_skipped(item->entry.key);
		if (other)
			wanted->items[other->first - wanted->items].left = true;
		item->left = true;
	}
}

/* Leaves out the implicit directories that the commit would restore without any entry. */
static void leave_empty_directories(struct listing *now, struct listing *wanted)
{
	struct reader keys = reader_over(wanted->marked.data, wanted->marked.size);
	bool *empty = xcalloc(wanted->count + 1, sizeof(*empty));

	for (const struct listing_item *item;
	     (item = next_marked(wanted, &keys, IMPLICIT_DIRECTORY));)
		empty[item - wanted->items] = !listing_find(now, item->entry.key);
	for (size_t i = wanted->count; i-- > 0;) {
		const struct listing_item *parent = listing_parent(wanted, &wanted->items[i]);
		wanted->items[i].left |= empty[i];
		if (parent && !wanted->items[i].left)
			empty[parent - wanted->items] = false;
	}
	free(empty);
}

void listing_leave_leased(struct listing *now, struct listing *wanted, enum leased_output output)
{
	struct reader keys = reader_over(now->marked.data, now->marked.size);
	struct listing_item *item;

	while ((item = next_marked(now, &keys, LEASED_FILE)))
		skip_leased_key(now, wanted, item, output);
	keys = reader_over(wanted->marked.data, wanted->marked.size);
	while ((item = next_marked(wanted, &keys, LEASED_FILE)))
		wanted->items[item->first - wanted->items].left = true;
	for (item = wanted->items; item < wanted->items + wanted->count; item++) {
		const struct listing_item *parent = listing_parent(wanted, item);
		item->left = item->first->left || (parent && parent->left);
		if (output == LEASED_REPORT && item->left)
			report_skipped(item->entry.key);
	}
	leave_empty_directories(now, wanted);
}
