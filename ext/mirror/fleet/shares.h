/* shares.h: chooses the row that a full fleet table drops, so that no label can crowd out another.
 *
 * The labels form a tree, and each label counts the rows at and below it. The choice starts at the
 * root, and always descends to the child with the most rows. So a label gains nothing by inventing
 * labels below itself. Each call takes constant time. The caller serializes all calls. */
#ifndef TALLY_EXT_MIRROR_FLEET_SHARES_H
#define TALLY_EXT_MIRROR_FLEET_SHARES_H

#include "base/hash_table.h"

#include <sys/queue.h>

/* The place of one row among the rows of its label. The row's struct embeds it. */
struct share_seat {
	struct share *share;
	TAILQ_ENTRY(share_seat) link;
};

/* One label in the tree of labels. Only shares.c uses the fields. */
struct share {
	struct hash_link link;
	struct share *parent;
	/* The first child is the one with the most rows. The order is updated only when a child's
	 * mirror makes a request. */
	LIST_HEAD(, share) children;
	LIST_ENTRY(share) sibling;
	TAILQ_HEAD(, share_seat) seats; /* The label's own rows, the longest silent one first. */
	size_t seats_count;
	size_t total_count; /* The number of rows at and below the label. */
};

/* A zeroed tree is empty and ready for use. */
struct shares {
	struct share root;
	struct hash_table labels; /* Labels with equal hashes count as equal, as in fleet.c. */
};

/* Frees the tree. Each row must have been removed with shares_remove. */
void shares_done(struct shares *s);
void shares_add(struct shares *s, struct share_seat *seat, const char *label);
void shares_remove(struct shares *s, struct share_seat *seat);
/* Notes that the mirror of this row has just made a request, so the row is the last of its label to
 * be dropped. */
void shares_touch(struct share_seat *seat);
/* Returns the seat of the row that a full table should drop. The tree must hold at least one
 * row. */
struct share_seat *shares_victim(struct shares *s);

#endif
