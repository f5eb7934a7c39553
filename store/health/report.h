/* report.h: the members' status reports, which `tallyctl status` shows.
 *
 * Each member sends a report about itself to all others twice a second. An overview is the set of
 * reports that one node has. So every node can answer immediately, even without a leader. Reports
 * can be late, so safety never depends on them. report.c describes the formats. */
#ifndef TALLY_STORE_HEALTH_REPORT_H
#define TALLY_STORE_HEALTH_REPORT_H

#include "base/codec.h"
#include "store/config.h"
#include "store/command/op.h"
#include "store/members/members.h"
#include "store/health/contacts.h"
#include "store/health/links.h"
#include "store/health/liveness.h"
#include "store/health/peers.h"

#include <pthread.h>

#define COPY_REPORTS_BYTES_MAX (32u << 10)

/* The reports of all copies on one machine. The store only carries them, and ext/ encodes them. */
struct copy_reports {
	uint16_t size;
	uint8_t bytes[COPY_REPORTS_BYTES_MAX];
};

/* A member counts as down after this time without a frame. */
#define OVERVIEW_DOWN_NS INT64_C(3000000000)
#define OVERVIEW_UNKNOWN INT64_MIN

/* The status report that a member sends about itself. */
struct member_report {
	/* The member's software version. An empty string means that there is no report. */
	char version[32];
	char role[16];
	char health[STORE_HEALTH_BYTES];
	enum health_code health_code;
	bool complete; /* The member has caught up with the cluster. */
	uint64_t revision;
	uint64_t commit_index;
	uint64_t applied_index;
	uint64_t snapshot_taken_bytes;
	uint64_t snapshot_bytes; /* The size of the snapshot that the member is receiving, or 0. */
	uint64_t data_bytes;     /* The size of the member's store plus its log. */
	uint64_t disk_free_bytes;
	uint64_t disk_bytes; /* The size of the member's disk, or 0 if it is unknown. */
	/* Only a leader fills `matches`, with the last log index that each member has stored. */
	uint8_t matches_count;
	struct {
		uint64_t id;
		uint64_t index;
	} matches[STORE_MEMBERS_MAX];
	/* The mount options that all members should share, as "quota=8G,...". */
	char options[160];
	uint8_t links_count;
	struct link_report links[STORE_MEMBERS_MAX]; /* The member's links to the other members. */
	char etcd_url[STORE_URL_MAX];                /* The member's store_config.etcd_url. */
	char client[STORE_ADDRESS_MAX];              /* The value of the member's option client=. */
	/* The earliest expiry in the member's etcd_tls=, in seconds since 1970, or 0 for none. */
	uint64_t certificate_expires_s;
	uint32_t timer_delay_ms;    /* How late the timers of the member's loop usually run. */
	uint32_t disk_delay_ms;     /* How long its log has usually been waiting for the disk. */
	struct copy_reports copies; /* The reports of the copies on its machine. */
	uint32_t majority_us;       /* Its usual round trip to a majority, or 0 if unknown. */
	bool commits_stalled;       /* It knows a leader, but nothing commits (STALL_CLUSTER). */
	bool alone;                 /* It has the only vote until its partner returns. */
	uint64_t backup_s;          /* When it last served a backup, in seconds since 1970, or 0. */
	char consistency[16];       /* The consistency= of its mount. It may be empty. */
};

struct overview_member {
	uint64_t id;
	struct store_member who;
	bool voter;
	/* The time since the member's last frame, or OVERVIEW_UNKNOWN if none has arrived. */
	int64_t heard_ns;
	/* How far the member's clock is ahead of the majority's time, or OVERVIEW_UNKNOWN. Without
	 * a majority, this node's clock is the reference. */
	int64_t clock_ahead_ns;
	struct member_report report; /* The member's latest report. */
};

struct overview {
	char node[STORE_NAME_MAX]; /* The name of the node that collected these status reports. */
	uint64_t cluster_id;
	uint64_t leader; /* The id of the leader, or 0 for none. */
	uint8_t count;
	/* The members, sorted by name. The list includes this node, even if it is not a member. */
	struct overview_member members[STORE_MEMBERS_MAX + 1];
};

struct store;

/* Collects the latest reports of all members, without waiting. Any thread may call it. The result
 * is too large for a thread's stack, so it is malloc'd. Only its first `count` members are set. */
struct overview *store_overview(struct store *s);
/* These functions set and get certificate_expires_s of this node. Any thread may call them. */
void store_set_certificate_expiry(struct store *s, uint64_t expires_s);
uint64_t store_certificate_expiry(struct store *s);
void store_set_backup_time(struct store *s, uint64_t backup_s); /* Likewise for backup_s. */

/* Returns the member's link to the member `id`. The result is zeroed if the report lacks it. */
struct link_report member_report_link(const struct member_report *r, uint64_t id);
/* Fills r->options from the node's settings. */
void member_report_set_options(struct member_report *r, const struct store_config *config);
/* A member's retain=. The fields are those of struct store_config. All 0 means no limit. */
struct retain_option {
	int64_t ns;
	uint64_t revisions;
	bool extra;
};
/* Reads retain= from r->options. `extra` marks the default. */
struct retain_option member_report_retain(const struct member_report *r);

/* Returns the entry of the node that has collected the overview. */
const struct overview_member *overview_self(const struct overview *v);
/* Returns the running member that has the only vote until its partner returns, or NULL. */
const struct overview_member *overview_alone(const struct overview *v);
/* Returns the member with the newest backup. Its backup_s is 0 if nobody reports one. */
const struct overview_member *overview_last_backup(const struct overview *v);
/* Returns why a member is down, or "" if the member is up or the reason is unknown. */
const char *overview_down_reason(const struct overview *v, const struct overview_member *m);
bool overview_is_up(const struct overview_member *m);
/* Returns whether the reporting node says that too many voters are full or down for a quorum. */
bool overview_lacks_space(const struct overview *v);
/* Returns "leader", "follower", "candidate" or "learner". A voter that is down gives "voter". */
const char *overview_role(const struct overview *v, const struct overview_member *m);
/* Returns how many committed entries the member has not applied, or OVERVIEW_UNKNOWN. */
int64_t overview_lag(const struct overview *v, const struct overview_member *m);
/* Returns the progress from 0 to 99 while the member receives a snapshot or lags, or else
 * OVERVIEW_UNKNOWN. Once it has caught up (`complete`), a small lag does not count. */
int64_t overview_catch_up_percent(const struct overview *v, const struct overview_member *m);

/* The decode functions return -EBADMSG for malformed input. */
void member_report_encode(struct writer *w, const struct member_report *r);
int member_report_decode(struct span bytes, struct member_report *out);
void overview_encode(struct writer *w, const struct overview *v);
int overview_decode(struct span bytes, struct overview *out);

/* Status reports reuse the frame kind of the message about free disk space, and are told apart by
 * their greater length. */
#define PEER_REPORT PEER_DISK_SPACE

/* The last status report of another member. */
struct reporter {
	uint64_t id;   /* The id of the member, or 0 if the slot is free. */
	int64_t at_ns; /* The monotonic time at which the report arrived. */
	struct member_report report;
};

/* The report monitor sends this node's status reports, and stores those of the other members. Only
 * the loop thread changes it. */
struct report_monitor {
	const struct peers *peers;
	pthread_mutex_t *status_mutex; /* This mutex protects the next four fields. */
	struct reporter reporters[STORE_MEMBERS_MAX];
	struct members reported_to; /* The members that were sent the last report. */
	struct link_report links[STORE_MEMBERS_MAX]; /* This node's links at the last report. */
	uint8_t links_count;
	struct link_monitor link_monitor;
	int64_t due_ns;           /* The monotonic time of the next report. */
	uint64_t reported_leader; /* The leader at the time of the last report, or 0. */
};

/* Returns true if a report is due, because of the interval or because `leader` changed. The caller
 * then calls report_monitor_send. `members` is the newest known member list, which may be newer
 * than Raft's configuration. */
bool report_monitor_begin(struct report_monitor *monitor, const struct members *members,
			  uint64_t leader, int64_t now_ns);
/* Updates `links` with the state of each connection. Call it after report_monitor_begin. */
void report_monitor_sample_links(struct report_monitor *monitor, struct contacts *contacts,
				 int64_t now_ns);
void report_monitor_send(struct report_monitor *monitor, const struct member_report *own);
/* Stores the report in a PEER_REPORT frame. A malformed report is ignored. */
void report_monitor_receive(struct report_monitor *monitor, uint64_t from, struct span payload,
			    int64_t now_ns);
/* Returns a member's last report, or NULL. Outside the loop thread, hold the status mutex. */
struct reporter *report_monitor_find(struct report_monitor *monitor, uint64_t id);

#endif
