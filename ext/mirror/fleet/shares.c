/* Chooses the row that a full table of mirrors evicts, so that one label can't crowd out others.
 * Labels such as site/web form a tree. A share is a node of that tree, and counts the rows at and
 * below it. A seat is one row's place in its share's least-recently-used list. */
#include "ext/mirror/fleet/shares.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <stdlib.h>
#include <string.h>

void shares_done(struct shares *s)
{
	ASSERT(s->labels.count == 0);
	hash_table_free(&s->labels);
}

/* Returns the tree node for the full label `name`, and creates it below `parent` if it is new. */
static struct share *share_get(struct shares *s, struct share *parent, struct span name)
{
	const uint64_t hash = hash_bytes(name);
	struct share *share = HASH_FIRST(&s->labels, hash, struct share, link);

	if (share)
		return share;
	share = xcalloc(1, sizeof(*share));
	share->parent = parent;
	TAILQ_INIT(&share->seats);
	if (LIST_EMPTY(&parent->children))
		LIST_INSERT_HEAD(&parent->children, share, sibling);
	else /* The first place belongs to the child with the most rows. */
		LIST_INSERT_AFTER(LIST_FIRST(&parent->children), share, sibling);
	hash_table_add(&s->labels, &share->link, hash);
	return share;
}

/* Keeps the label with the most rows first among its siblings, where eviction looks. Checks this
 * label and each of its ancestors. */
static void share_promote(struct share *share)
{
	for (; share->parent; share = share->parent) {
		if (share->total_count <= LIST_FIRST(&share->parent->children)->total_count)
			continue;
		LIST_REMOVE(share, sibling);
		LIST_INSERT_HEAD(&share->parent->children, share, sibling);
	}
}

void shares_add(struct shares *s, struct share_seat *seat, const char *label)
{
	struct share *share = &s->root;
	size_t size = 0;

	do {
		size += strcspn(label + size, "/");
		share = share_get(s, share, (struct span){label, size});
		share->total_count++;
	} while (label[size++] != '\0');
	seat->share = share;
	share->seats_count++;
	TAILQ_INSERT_TAIL(&share->seats, seat, link);
	share_promote(share);
}

void shares_remove(struct shares *s, struct share_seat *seat)
{
	ASSERT(seat->share->seats_count > 0 &&
	       seat->share->seats_count <= seat->share->total_count);
	TAILQ_REMOVE(&seat->share->seats, seat, link);
	seat->share->seats_count--;
	for (struct share *share = seat->share, *parent; share != &s->root; share = parent) {
		parent = share->parent;
		if (--share->total_count > 0)
			continue;
		ASSERT(TAILQ_EMPTY(&share->seats) && LIST_EMPTY(&share->children));
		LIST_REMOVE(share, sibling);
		hash_table_remove(&s->labels, &share->link);
		free(share);
	}
}

void shares_touch(struct share_seat *seat)
{
	TAILQ_REMOVE(&seat->share->seats, seat, link);
	TAILQ_INSERT_TAIL(&seat->share->seats, seat, link);
	share_promote(seat->share);
}

/* Follows the labels with the most rows down the tree, and returns the least recently used row. */
struct share_seat *shares_victim(struct shares *s)
{
	struct share *share = &s->root, *child;

	while ((child = LIST_FIRST(&share->children)) && child->total_count > share->seats_count)
		share = child;
	ASSERT(share->seats_count > 0);
	return TAILQ_FIRST(&share->seats);
}
