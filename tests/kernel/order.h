/* order.h: plays orders. In an order, two callers run programs of one scene in a new directory,
 * while another machine makes changes between their requests. */
#ifndef TALLY_TESTS_KERNEL_ORDER_H
#define TALLY_TESTS_KERNEL_ORDER_H

#include "tests/kernel/calls.h"
#include "tests/kernel/remote.h"

#define ORDERS_PER_SEED 100
#define CHOICES_MAX 12

/* Requires that a system call succeeds. */
#define MUST(call) order_require_success(call, #call)

struct scene {
	const char *name;
	/* Each program checks its own results. Both lists end at the first NULL. */
	void (*programs[CHOICES_MAX])(const struct caller *c);
	void (*changes[CHOICES_MAX])(void);
	/* If not 0, both callers are this user. Otherwise each is root or OWNER. */
	uint32_t uid;
	/* These optional functions run before and after the callers. */
	void (*begin)(void);
	void (*end)(void);
};
extern const struct scene scene_files, scene_directories, scene_saves, scene_appends, scene_rights,
	scene_locks, scene_creates, scene_outage, scene_renames, scene_labels, scene_reopens,
	scene_held_counts, scene_numbers, scene_stable_numbers;

/* The order that is being played. */
extern struct order {
	const char *top;         /* The directory that has all of the order's names. */
	const char *live;        /* TOP/live */
	const char *dir;         /* TOP/live or TOP/live/sub */
	const char *file;        /* DIR/f, which always exists. */
	uint64_t first_revision; /* The revision that created the file. */
} order;

struct totals {
	unsigned orders;
	unsigned requests;
	unsigned changes;
	uint32_t checksum; /* It covers the trace of the last seed. */
};

/* Plays the orders of one seed, and adds them to `totals`. Returns false after a violation. */
bool orders_play(uint64_t seed, struct totals *totals);

/* Returns a string that lasts until the order ends. */
const char *order_format(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Returns a number that is new in this order, from 1 on. */
unsigned order_number(void);
/* Returns an unused name in this directory. */
const char *order_new_name(const char *dir);
/* Returns new content of a random size. No part or mixture of such texts is whole. */
const char *order_new_text(void);
bool text_is_whole(const char *text, size_t size);
/* Returns the oldest revision that a read may show if it begins now. */
uint64_t order_read_floor(void);
/* Returns whether the file had this content at the revision `since` or later. */
bool order_file_had(const char *text, size_t size, uint64_t since);
int order_require_success(int result, const char *call);

/* Several scenes have these changes. One keeps the file's inode, and the other replaces it. */
void change_rewrite(void);
void change_replace(void);
/* Each read barrier that begins between these two calls will time out. */
void outage_begin(void);
void outage_heal(void);
/* Heals the outage, and waits for those timeouts. */
void outage_end(void);

#endif
