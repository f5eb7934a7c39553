/* message.h: the requests of a mirror, and the answers of its upstream. message.c has the formats.
 *
 * Each request gets one answer, and changes nothing in the store. The paths are not part of a
 * request: the server takes them from the tickets of the mirror's secret (keyring.h). Decoded spans
 * point into the message. The functions are pure. */
#ifndef TALLY_EXT_MIRROR_FEED_MESSAGE_H
#define TALLY_EXT_MIRROR_FEED_MESSAGE_H

#include "store/config.h"
#include "store/mvcc/mvcc.h"

#define FEED_FORMAT 1u
/* Revisions and inode numbers stay below this limit, so adding to them never overflows. */
#define FEED_NUMBER_MAX (UINT64_C(1) << 62)
#define FEED_VERSION_BYTES 16u
/* The soft limit on the items of one answer, which may be slightly exceeded. */
#define FEED_PAGE_BYTES (256u << 10)
/* Without the table of accounts, which mirrors of 0.9.0 never get, an answer is below 1 MiB. */
#define FEED_ANSWER_BYTES_MAX (3u << 20)
#define FEED_MEMBERS_BYTES (STORE_UPSTREAMS_MAX * STORE_ADDRESS_MAX)
#define FEED_REPORT_BYTES_MAX (48u << 10)

enum feed_request_type {
	/* Asks for the revisions after `position`. Without any, the server waits up to wait_ms. */
	FEED_FOLLOW = 1,
	/* Asks for a snapshot of the mirror's paths at the revision cursor.rev.main, or with 0 at
	 * the newest. A file that has not changed since `position` comes as a checksum, unless
	 * `everything` is set. */
	FEED_JUMP = 2,
	/* Asks the upstream to pass a read barrier. The answer has the upstream's position after
	 * the barrier, and in `needs` the revision that readers must wait for. */
	FEED_BARRIER = 3,
	/* Tells the upstream about the mirrors that the sender feeds. */
	FEED_REPORT = 4
};

enum feed_status {
	FEED_OK,
	/* The upstream has no data yet, is overloaded, or could not pass a read barrier. */
	FEED_UNAVAILABLE,
	FEED_OTHER_FORMAT,  /* The upstream can't decode the request. */
	FEED_OLD_MEMBERS,   /* No supported version sends this. */
	FEED_REVOKED,       /* The mirror's secret is revoked. */
	FEED_OTHER_CLUSTER, /* The position names another cluster, or another birth number. */
	/* The upstream has another time for the position's revision, so the two histories have
	 * diverged. */
	FEED_OTHER_HISTORY,
	FEED_BEHIND,    /* The upstream does not have the position's revision yet. */
	FEED_COMPACTED, /* The upstream has deleted the history that the request needs. */
	FEED_STATUSES
};

/* A revision in the history of one cluster. A zeroed position matches any cluster. */
struct feed_position {
	uint64_t cluster_id;
	/* A random number that distinguishes a cluster from one that was wiped and recreated with
	 * the same members (ext/mirror/tables/labels.h). */
	uint64_t birth;
	uint64_t revision;
	int64_t time_ns; /* The time at which the revision was made. */
};

/* Where to resume a revision or a jump that spans several answers. The mirror sends the cursor back
 * unchanged. A zeroed cursor stands for the beginning. Only a jump can continue at another
 * upstream, because upstreams may number the records of a revision differently. */
struct feed_cursor {
	struct rev rev;  /* The next record of a revision, or in `main` the revision of a jump. */
	struct span key; /* The next key of a jump. */
	/* 0 if the record comes next. Otherwise the number of its next block, plus 1. */
	uint32_t part;
};

/* What a mirror reports about itself in each request, for `tallyctl mirror list`. */
struct feed_sender {
	uint64_t id; /* A random number, drawn when the mirror's data directory was new. */
	/* This number grows with each request. It starts at the wall-clock time in nanoseconds. */
	uint64_t sequence;
	uint64_t revision; /* The revision that the mirror serves, or 0 before its initial sync. */
	char name[STORE_NAME_MAX];
	char version[FEED_VERSION_BYTES];
};

struct feed_request {
	uint8_t type; /* An enum feed_request_type. */
	struct feed_sender sender;
	struct feed_position position;
	uint64_t labels_version; /* The version of the mirror's table of revoked labels. */
	uint32_t wait_ms;
	bool everything;
	bool rejects_database_flag; /* True for a mirror of 0.9.0 (RECORD_DATABASE). */
	struct feed_cursor cursor;
	struct span report; /* The content of a FEED_REPORT. */
	/* True if the mirror wants the table of accounts, unless that has this stamp. */
	bool wants_accounts;
	uint64_t accounts_stamp;
};

struct feed_answer {
	uint8_t status; /* An enum feed_status. */
	/* True if the mirror should ask again immediately. If `cursor` is not zeroed, the items end
	 * within a revision or a jump. */
	bool more;
	/* True if the upstream has lost touch with the cluster, so another one may know more. */
	bool stale;
	/* The position of the mirror once it has applied the items, or has finished the jump. With
	 * another status than FEED_OK, only the cluster id and the birth number are set. */
	struct feed_position position;
	uint64_t compact_revision;
	/* The id of the upstream's last erasure (store/mvcc/cut.h), or 0. All versions that
	 * it has erased were replaced by compact_revision. */
	uint64_t erasure_id;
	/* After a barrier, the revision that a reader must wait for. No later revision up to
	 * `position` concerns the mirror's paths. */
	uint64_t needs;
	/* The time at which the upstream last knew that it had every completed write. It is
	 * relative to the request's arrival, and so often negative. */
	int64_t current_ns;
	struct feed_cursor cursor;
	/* The table of revoked labels (labels_encode_for), or nothing if the mirror has it. */
	struct span labels;
	/* The client= addresses of the members, in the form of mirror=, or nothing. Only a member
	 * sends them: at the start of a connection, and after they have changed. */
	struct span members;
	/* The table of accounts (store/owners/accounts.h), which covers the items, and may be
	 * empty. */
	bool has_accounts;
	struct span accounts;
	struct span items; /* The records and blocks (item.h). */
};

void feed_request_encode(struct writer *w, const struct feed_request *r);
/* Encodes all of an answer but a->items, which the caller sends directly after these bytes. */
void feed_answer_encode_head(struct writer *w, const struct feed_answer *a);
/* Like reader_text, but fails the reader unless the text is printable ASCII without spaces. */
void feed_word_decode(struct reader *r, char *out, size_t size);
/* The decoders return -EPROTONOSUPPORT for an unsupported version, and -EBADMSG if malformed. */
int feed_request_decode(struct span bytes, struct feed_request *out);
int feed_answer_decode(struct span bytes, struct feed_answer *out);

#endif
