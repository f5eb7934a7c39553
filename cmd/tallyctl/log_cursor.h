/* log_cursor.h: builds the requests that list single changes, newest first (REQUEST_LOG), and
 * decodes the changes. The caller sends the requests. tree/changes.h lists whole saves instead. */
#ifndef TALLY_CMD_TALLYCTL_LOG_CURSOR_H
#define TALLY_CMD_TALLYCTL_LOG_CURSOR_H

#include "store/machine/command/author.h"
#include "store/wire/rpc/protocol.h"

/* The caller sets the fields up to `limit`, where 0 sets no bound, and zeroes the rest. */
struct log_cursor {
	struct span path;  /* The changes at and below this key are listed. It is borrowed. */
	uint64_t revision; /* The newest revision that is left to list. */
	uint64_t since;    /* The oldest revision to list. */
	int64_t since_ns;  /* The oldest time to list. */
	uint64_t limit;    /* The largest number of changes in a page. */
	uint32_t sub;      /* The offset within `revision`, which can span several pages. */
	uint8_t query[sizeof(uint32_t) + 2 * sizeof(uint64_t)];
};

/* Returns the request for the next page. It points into the cursor. */
struct rpc_request log_cursor_request(struct log_cursor *c);
/* Moves the cursor past a page. Returns true if there is another. */
bool log_cursor_advance(struct log_cursor *c, const struct response *page);

/* One change of a key. The spans point into the response. */
struct log_event {
	uint64_t revision;
	int64_t time_ns;
	struct author author;
	struct span message;
	struct span key;
	/* The new key of a rename, or empty. One of the two keys may be outside the path. */
	struct span to;
};

struct log_event log_event_decode(const struct kv *kv);

#endif
