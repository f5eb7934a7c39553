/* lock_row.h: one lock or waiter in the response to REQUEST_LOCKS. */
#ifndef TALLY_STORE_PROTOCOL_LOCK_ROW_H
#define TALLY_STORE_PROTOCOL_LOCK_ROW_H

#include "base/codec.h"
#include "store/config.h"
#include "store/command/file_lock.h"
#include "store/command/users.h"

struct lock_row {
	struct lock lock; /* The fields `owner` and `handle` are not sent. */
	bool waits;
	bool expired;                /* True if the lock's lease has expired. */
	struct span key;             /* The file's path. It is empty if the file is deleted. */
	char node[STORE_NAME_MAX];   /* The member that has asked for the lock, or "" if unknown. */
	char user[USERS_NAME_BYTES]; /* The answering node's name for lock.uid, or "". */
};

void lock_row_encode(struct writer *w, const struct lock_row *row);
/* Reads the next row, whose key points into the reader's bytes. Returns false if malformed. */
bool lock_row_decode(struct reader *r, struct lock_row *out);

#endif
