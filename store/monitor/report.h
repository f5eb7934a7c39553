/* report.h: the state of all members as one node knows it, for `tallyctl status`.
 *
 * Each member sends a report about itself to all others twice a second. So every node can answer at
 * once, with or without a leader. Nothing in the cluster acts on a report. The formats stand in
 * report.c. */
#ifndef TALLY_STORE_MONITOR_REPORT_H
#define TALLY_STORE_MONITOR_REPORT_H

#include "store/cluster/members.h"
#include "store/command/op.h"
#include "store/config.h"
#include "store/monitor/peers.h"

#include <pthread.h>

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

/* A status report shares its frame kind with the message about free space, and is always longer.
 * Older versions ignore such a frame, whereas they would count a new kind as malformed. */
#define PEER_REPORT PEER_ROOM

/* The last status report of another member. */
struct reporter {
	uint64_t id;   /* The id of the member, or 0 if the slot is free. */
	int64_t at_ns; /* The monotonic time at which the report arrived. */
	struct survey_report report;
};

/* The monitor sends this node's status reports, and stores those of the other members. Only the
 * loop thread changes it. */
struct report_monitor {
	const struct peers *peers;
	pthread_mutex_t *status_mutex; /* This mutex protects `reporters` and `reported_to`. */
	struct reporter reporters[STORE_MEMBERS_MAX];
	struct members reported_to; /* The members that were sent the last report. */
	int64_t due_ns;             /* The monotonic time of the next report. */
	uint64_t reported_leader;   /* The leader at the time of the last report, or 0. */
};

/* Returns true if a report is due, which it is at once when `leader` changes. The caller then calls
 * report_monitor_send. `members` is the newest known list, which may be ahead of Raft's. */
bool report_monitor_begin(struct report_monitor *monitor, const struct members *members,
			  uint64_t leader, int64_t now_ns);
void report_monitor_send(struct report_monitor *monitor, const struct survey_report *own);
/* Stores the report in a PEER_REPORT frame. A malformed report is ignored. */
void reporting_heard(struct report_monitor *monitor, uint64_t from, struct span payload,
		     int64_t now_ns);
/* Returns a member's last report, or NULL. Threads other than the loop must hold the status mutex. */
struct reporter *reporting_find(struct report_monitor *monitor, uint64_t id);

#endif
