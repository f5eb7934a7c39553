/* events.h: the changes of a few revisions, as puts and deletions of etcd's keys.
 *
 * A rename is a deletion and a put. Directories and symbolic links make no events. A batch holds no
 * values, so many watchers can share it, whatever keys they watch. */
#ifndef TALLY_EXT_ETCD_KEYS_EVENTS_H
#define TALLY_EXT_ETCD_KEYS_EVENTS_H

#include "ext/etcd/keys/space.h"

struct kv_event {
	struct span key;
	struct rev stored; /* The revision of the change. A put's record is stored there. */
	bool deletes;
	size_t rank; /* The position of the event in kv_batch.by_key. */
};

struct kv_batch {
	uint64_t from; /* The batch has all events of the revisions in [from, end). */
	uint64_t end;
	/* The events in order of revision. Within a revision, deletions come first. */
	struct kv_event *events;
	struct kv_event **by_key;
	size_t count;
	struct writer keys;
};

/* Reads whole revisions from `from` on, with about a thousand changes. `from` must not be in the
 * future. Returns 0 or an error of mvcc.h. The batch needs kv_batch_done in either case. */
int kv_batch_read(const struct kv_space *s, uint64_t from, struct kv_batch *out);
/* Reads only the events of one range, from `from` up to at most `end` (exclusive). It takes them
 * from the index, so the cost does not depend on other keys. `from` must be above the view's floor.
 * Returns false if kv_batch_read would be cheaper, or after an error. *steps grows by the number of
 * keys and events visited. The batch needs kv_batch_done in either case. */
bool kv_batch_read_range(const struct kv_space *s, struct kv_range range, uint64_t from,
			 uint64_t end, size_t *steps, struct kv_batch *out);
/* Finds the events of a range. They are those with *first <= rank < *end. */
void kv_batch_find(const struct kv_batch *b, const struct kv_range *range, size_t *first,
		   size_t *end);
void kv_batch_done(struct kv_batch *b);

/* Reads the pair that the key had before an event. *out stays untouched if the key did not exist,
 * or if that revision is compacted. */
int kv_event_previous(const struct kv_space *s, const struct kv_event *e, struct kv_pair *out);

#endif
