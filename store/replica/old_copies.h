/* old_copies.h: renames a user's top-level "@copies", which dates from before that name was
 * reserved (store/command/definitions.h). */
#ifndef TALLY_STORE_REPLICA_OLD_COPIES_H
#define TALLY_STORE_REPLICA_OLD_COPIES_H

#include "store/store.h"

#include <stdatomic.h>

/* A zeroed struct is ready for use. */
struct old_copies {
	/* This must be the first field, because its callback casts it to struct old_copies. */
	struct store_op op;
	atomic_bool is_renaming; /* A command is in flight. */
	bool is_absent;          /* The store has no such entry, and can never get one again. */
	int64_t due_ns;          /* The earliest time for the next attempt. */
	int logged_error;
	char name[32]; /* The new name in the command. */
};

/* Proposes the rename if it is needed and all members can apply it, and logs the result. The
 * leader's loop calls this in each turn. `now_ns` is the monotonic time. */
void old_copies_tick(struct old_copies *o, struct store *s, int64_t now_ns);

#endif
