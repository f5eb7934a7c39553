/* copy_report.h: the status that a copy reports to the cluster. A copy is an adopted path. A
 * running `tallyctl on-change` reports in the same way, and counts as a copy too.
 *
 * Reports are only displayed. A message can quote a secret, so it must not reach @status or the
 * metrics. Texts may hold any byte but NUL, and must be escaped. The functions are pure. */
#ifndef TALLY_EXT_REPORTS_COPY_REPORT_H
#define TALLY_EXT_REPORTS_COPY_REPORT_H

#include "store/health/report.h"

/* The file name prefix for the report of an adopted path, as opposed to an `on-change`. */
#define COPY_REPORT_ADOPTED_PREFIX "copy-"
#define COPY_REPORT_MESSAGE_MAX 200u
#define COPY_REPORT_FILE_BYTES 1024u
/* A machine can adopt this many copies, with names of this total length. Their reports always fit
 * into COPY_REPORTS_BYTES_MAX, and leave some space for messages and `on-change` commands. */
#define COPIES_MAX 256u
#define COPIES_NAME_BYTES_MAX (24u << 10)
#define COPY_NAME_BYTES_MAX 511u
#define COPY_REPORTS_MAX 512u
/* Before this format, some nodes may reject a list above COPY_REPORTS_SHORT_BYTES. */
#define FORMAT_LONG_COPY_REPORTS MVCC_FORMAT_11
#define COPY_REPORTS_SHORT_BYTES 1024u

/* The outcomes from COPY_REPORT_DRIFT on are problems, which need an operator. */
enum copy_report_outcome {
	COPY_REPORT_OK,
	COPY_REPORT_WAITING, /* A change is not handled yet. */
	COPY_REPORT_DRIFT,   /* The change is installed, but the adopted path has local edits. */
	COPY_REPORT_DIFFERS, /* It is installed, but the options are not the definition's. */
	COPY_REPORT_STOPPED, /* The process has died. */
	COPY_REPORT_MISSING, /* A definition lists this member, but it has not adopted the copy. */
	COPY_REPORT_CONFLICT,
	COPY_REPORT_FAILED,
};

/* These numbers are sent. A stored report of 0.8.0 has 2 to 4 for an adopted copy. */
enum copy_kind {
	COPY_KIND_UNKNOWN, /* The path left no space for the kind. */
	COPY_KIND_ON_CHANGE,
	COPY_KIND_ADOPTED = 5,
};

struct copy_report {
	char path[COPY_NAME_BYTES_MAX + 1]; /* The watched key. The whole tree's is empty. */
	uint64_t revision; /* The outcome covers all changes of the path up to this revision. */
	enum copy_report_outcome outcome;
	char message[COPY_REPORT_MESSAGE_MAX + 1];
	enum copy_kind kind;
	uint64_t good_revision; /* With COPY_REPORT_FAILED: the last revision that worked, or 0. */
	bool only_installed;    /* No service was reloaded, as the copy has none or it is down. */
};

static inline struct span copy_reports_span(const struct copy_reports *all)
{
	return (struct span){all->bytes, all->size};
}

static inline bool copy_report_is_running(enum copy_report_outcome outcome)
{
	return outcome != COPY_REPORT_STOPPED && outcome != COPY_REPORT_MISSING;
}

const char *copy_report_outcome_name(enum copy_report_outcome outcome);
/* Returns true for the placeholder of omitted reports. */
static inline bool copy_report_is_overflow(const struct copy_report *w)
{
	return w->kind == COPY_KIND_UNKNOWN && w->outcome == COPY_REPORT_STOPPED && !w->path[0];
}
/* Copies a message to `out`, and ends it with "..." if it does not fit. A suggested command is
 * dropped rather than cut, because the rest could name a parent directory. */
void copy_report_fit_message(char *out, size_t out_size, const char *message);
/* Sorts and encodes a list. If it exceeds `bytes_max`, messages are truncated. If that is not
 * enough, the healthiest copies are replaced by one placeholder: a stopped copy of the whole tree,
 * whose message says that some were omitted. A list of COPY_REPORTS_MAX gets it too. */
void copy_reports_encode(struct copy_report *list, size_t count, size_t bytes_max,
			 struct copy_reports *out);
/* Decodes the next report. Returns false at the end, or at a malformed one. */
bool copy_report_next(struct reader *r, struct copy_report *out);
unsigned copy_reports_count_problems(struct span copies);

void copy_report_file_encode(const struct copy_report *w, uint8_t out[COPY_REPORT_FILE_BYTES]);
/* Returns false if the file is damaged or half written. */
bool copy_report_file_decode(const uint8_t bytes[COPY_REPORT_FILE_BYTES], struct copy_report *out);

#endif
