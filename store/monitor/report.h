/* report.h: the state of all members as one node knows it, for `tallyctl status`.
 *
 * Each member sends a report about itself to all others twice a second. So every node can answer at
 * once, with or without a leader. Nothing in the cluster acts on a report. The formats stand in
 * report.c. */
#ifndef TALLY_STORE_MONITOR_REPORT_H
#define TALLY_STORE_MONITOR_REPORT_H

#include "store/command/op.h"
#include "store/config.h"

/* A member that has sent nothing for so long is down. */
#define SURVEY_DOWN_NS INT64_C(3000000000)
#define SURVEY_UNKNOWN INT64_MIN

/* What a member says about itself. */
struct survey_report {
	char version[32]; /* empty: there is no report */
	char role[16];
	char health[STORE_HEALTH_BYTES];
	bool complete; /* store_complete */
	uint64_t revision;
	uint64_t commit_index;
	uint64_t applied_index;
	uint64_t snapshot_taken_bytes;
	uint64_t snapshot_bytes; /* 0: it takes no snapshot */
	uint64_t data_bytes;     /* store and log */
	uint64_t disk_free_bytes;
	uint64_t disk_bytes; /* 0: unknown */
	/* From a leader: the last entry that each member has stored. */
	uint8_t matches_count;
	struct {
		uint64_t id;
		uint64_t index;
	} matches[STORE_MEMBERS_MAX];
};

struct survey_member {
	uint64_t id;
	struct store_member who;
	bool voter;
	int64_t heard_ns; /* how long ago, or SURVEY_UNKNOWN: not since this node started */
	/* of the time of a majority, or of this node if it knows none; or SURVEY_UNKNOWN */
	int64_t clock_ahead_ns;
	struct survey_report report; /* the last one */
};

struct survey {
	char node[STORE_NAME_MAX]; /* which made the survey */
	uint64_t cluster_id;
	uint64_t leader; /* 0: none */
	uint8_t count;
	/* by name; with this node, even if it is no member */
	struct survey_member members[STORE_MEMBERS_MAX + 1];
};

struct store;

/* Waits for nothing. Any thread. */
void store_survey(struct store *s, struct survey *out);

bool survey_is_up(const struct survey_member *m);
/* leader, follower, candidate or learner. A member that is down is a voter or a learner. */
const char *survey_role(const struct survey *v, const struct survey_member *m);
/* The committed log entries that the member has not applied, or SURVEY_UNKNOWN. */
int64_t survey_lag(const struct survey *v, const struct survey_member *m);
/* From 0 to 99 while the member catches up; else SURVEY_UNKNOWN. */
int64_t survey_catch_up_percent(const struct survey *v, const struct survey_member *m);

/* Decoding gives -EBADMSG for what is malformed. */
void survey_report_encode(struct writer *w, const struct survey_report *r);
int survey_report_decode(struct span bytes, struct survey_report *out);
void survey_encode(struct writer *w, const struct survey *v);
int survey_decode(struct span bytes, struct survey *out);

#endif
