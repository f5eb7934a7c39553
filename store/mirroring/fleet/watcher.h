/* watcher.h: the status that a watcher (a running `tallyctl on-change`) reports to the cluster.
 *
 * Reports are only displayed. A message can quote a secret, so it must not reach @status or the
 * metrics. Texts may hold any byte but NUL, and must be escaped. The functions are pure. */
#ifndef TALLY_STORE_MIRRORING_FLEET_WATCHER_H
#define TALLY_STORE_MIRRORING_FLEET_WATCHER_H

#include "base/codec.h"

#define WATCHER_MESSAGE_MAX 200u
#define WATCHER_FILE_BYTES 1024u
#define WATCHERS_BYTES_MAX 1024u
#define WATCHERS_MAX 256u

/* The outcomes from WATCHER_DRIFT on are problems, which need an operator. */
enum watcher_outcome {
	WATCHER_OK,
	WATCHER_WAITING, /* A change is not handled yet. */
	WATCHER_DRIFT,   /* The change is installed, but the adopted path has local edits. */
	WATCHER_DIFFERS, /* The change is installed, but the options are not the definition's. */
	WATCHER_STOPPED, /* The process has died. */
	WATCHER_MISSING, /* A definition lists this member, but it has not adopted the copy. */
	WATCHER_CONFLICT,
	WATCHER_FAILED,
};

/* These numbers are sent. The copies of version 0.8.0 use 2 to 4. */
enum watcher_kind {
	WATCHER_KIND_UNKNOWN, /* The path left no space for the kind. */
	WATCHER_ON_CHANGE,
	WATCHER_COPY = 5,
};

struct watcher {
	char path[512];    /* The watched key, which is empty for the whole tree. */
	uint64_t revision; /* The outcome covers all changes of the path up to this revision. */
	enum watcher_outcome outcome;
	char message[WATCHER_MESSAGE_MAX + 1];
	enum watcher_kind kind;
	uint64_t good_revision; /* With WATCHER_FAILED: the last revision that worked, or 0. */
};

/* The encoded watchers of one machine. */
struct watchers {
	uint16_t size;
	uint8_t bytes[WATCHERS_BYTES_MAX];
};

static inline struct span watchers_span(const struct watchers *all)
{
	return (struct span){all->bytes, all->size};
}

static inline bool watcher_is_running(enum watcher_outcome outcome)
{
	return outcome != WATCHER_STOPPED && outcome != WATCHER_MISSING;
}

const char *watcher_outcome_name(enum watcher_outcome outcome);
/* Returns how much of a message to keep in `max` bytes. A suggested command is never cut, because
 * the rest could name a parent directory. */
size_t watcher_message_size(const char *message, size_t max);
/* Sorts and encodes a list. If it is too long, messages are truncated. If that is not enough, the
 * healthiest watchers are replaced by one placeholder: a stopped watcher of the whole tree, whose
 * message says that some were omitted. */
void watchers_encode(struct watcher *list, size_t count, struct watchers *out);
/* Decodes the next watcher. Returns false at the end, or at a malformed one. */
bool watcher_next(struct reader *r, struct watcher *out);
unsigned watchers_count_problems(struct span watchers);

void watcher_file_encode(const struct watcher *w, uint8_t out[WATCHER_FILE_BYTES]);
/* Returns false if the file is damaged or half written. */
bool watcher_file_decode(const uint8_t bytes[WATCHER_FILE_BYTES], struct watcher *out);

#endif
