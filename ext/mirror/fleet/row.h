/* row.h: what the fleet table knows about one mirror, and the pages in which such rows travel.
 *
 * Pages go from a mirror to its upstream, between members, and to tallyctl. row.c has the format.
 * The functions are pure. */
#ifndef TALLY_EXT_MIRROR_FLEET_ROW_H
#define TALLY_EXT_MIRROR_FLEET_ROW_H

#include "ext/mirror/tables/labels.h"
#include "ext/mirror/feed/message.h"
#include "ext/reports/copy_report.h"

/* A node reports each mirror that it knows to its upstream at least this often. */
#define FLEET_REFRESH_NS INT64_C(5000000000)
/* A mirror counts as silent after this time without a request. An idle mirror asks more than three
 * times in this period. */
#define FLEET_SILENT_NS INT64_C(10000000000)
/* A row is reported upstream through at most this many mirrors. So it does not circulate forever if
 * mirrors follow each other in a circle. */
#define FLEET_LEVEL_MAX 16u
#define FLEET_PAGE_BYTES_MAX FEED_REPORT_BYTES_MAX
#define FLEET_ROW_BYTES_MAX 320u /* This is without copies. */
/* A cursor with this bit lists the rows that have copies, with them. Other cursors list all rows
 * without copies. */
#define FLEET_CURSOR_COPIES 0x80000000u
/* A cursor with this bit asks a member to read DATA/watchers again, and to send its status report.
 * The page has no rows, and its `next` is the fleet_cursor_of those copies. If
 * the question had that same cursor, the member first waits briefly for a change. */
#define FLEET_CURSOR_FRESH 0x40000000u
/* In a FEED_REPORT, a row with this label only carries the copies of the report's sender. */
#define FLEET_LABEL_SENDER "*"

struct fleet_row {
	/* The name, version and revision that the mirror has sent in its last request. */
	struct feed_sender sender;
	struct label label;
	/* The mirror has every change in its paths up to this revision. This can exceed
	 * sender.revision, because an idle mirror learns of revisions outside its paths only when
	 * its long poll ends. */
	uint64_t reached;
	int64_t age_ns; /* The time since the mirror's last request. */
	uint8_t level; /* 1 if the node feeds the mirror itself, 2 through one mirror, and so on. */
	/* True if the mirror still uses the old secret during a rotation, which is the second one
	 * in its upstream's keyring. */
	bool old_key;
	bool refused; /* The mirror has another history than its upstream, and does not follow. */
	/* The sequence number of the request in which the mirror has sent `copies`, or 0 if the
	 * row has no information on copies. */
	uint64_t copies_sequence;
	struct span copies; /* See copy_report.h. The bytes are borrowed. */
};

/* Returns true if the mirror has made no request for too long. Each level adds FLEET_REFRESH_NS. */
bool fleet_row_is_silent(const struct fleet_row *row);
/* Returns true if `a` reflects a later request than `b`. Both must be rows of the same mirror. */
bool fleet_row_is_newer(const struct fleet_row *a, const struct fleet_row *b);
/* Returns by how many revisions the mirror is behind `revision`. */
uint64_t fleet_row_lag(const struct fleet_row *row, uint64_t revision);

void fleet_row_encode(struct writer *w, const struct fleet_row *row);
/* Decodes the next row. Returns false at the end, or after it has put `r` into its error state. */
bool fleet_row_next(struct reader *r, struct fleet_row *out);

/* A part of one node's table. */
struct fleet_page {
	uint64_t revision; /* The node's own revision. */
	uint32_t next;     /* The cursor of the next page, or 0 after the last page. */
	/* True if the node is a mirror. tallyctl then asks no other node for its table. */
	bool of_mirror;
	/* True if the cluster has never had a mirror, so all tables are empty. */
	bool unused;
	struct span rows;
};

/* Returns a checksum of the copies that has the bit FLEET_CURSOR_FRESH. */
uint32_t fleet_cursor_of(const struct copy_reports *all);
void fleet_page_encode(struct writer *w, const struct fleet_page *page);
/* Returns -EBADMSG unless the page and all its rows are valid. out->rows points into `bytes`. */
int fleet_page_decode(struct span bytes, struct fleet_page *out);

#endif
