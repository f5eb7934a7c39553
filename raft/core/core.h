/* core.h: the state of one Raft member, and the functions that the files of raft/core share.
 * README.md describes the rules. */
#ifndef TALLY_RAFT_CORE_CORE_H
#define TALLY_RAFT_CORE_CORE_H

#include "raft/core/log_view.h"
#include "raft/core/members.h"
#include "raft/core/quorum.h"
#include "raft/raft.h"

/* The size of the array that holds each member's replication state. It has slots for current
 * members, for recently removed members, and for this node even if it is no member. */
#define MEMBER_SLOTS_MAX (2 * RAFT_MEMBERS_MAX + 1)
/* For this many election timeouts, a leader tries to notify a member of its removal. */
#define DEPARTURE_ELECTIONS_MAX 2
/* The maximum number of heartbeat rounds or read index requests in flight. Further linearizable
 * reads wait, and share the next round or request. */
#define READ_ROUNDS_MAX 8
/* The size of an entry's header in an append message (see message.c). */
#define ENTRY_HEADER_BYTES 13

/* Heartbeat rounds are numbered from 1. A heartbeat outside any round needs no reply. */
#define ROUND_NONE 0

enum progress_state {
	/* The follower's match index is unknown, so the leader sends one append at a time. */
	PROGRESS_PROBE,
	/* The follower's log matches up to `match`, so the leader pipelines appends. */
	PROGRESS_REPLICATE,
	/* The follower needs entries that were trimmed from the leader's log. It gets only
	 * heartbeats until it has a snapshot. */
	PROGRESS_SNAPSHOT
};

/* A request for a read lease that the leader has not granted yet. */
struct lease_request {
	/* Identifies the run of the process that requests the read lease, and changes with each
	 * restart. The leader's grant echoes this value and the request's timestamp `stamp`. */
	uint64_t boot;
	uint64_t stamp;
	/* The number of the leader's heartbeat round when the read lease request arrived. The lease
	 * is granted once a majority has answered a later round with a promise not to vote. */
	uint64_t round;
	uint64_t last; /* The leader's last log index when the lease request arrived. */
	/* The time at which the requested lease expires, or 0 if there is no request. */
	uint64_t end_ms;
};

struct inflight {
	uint64_t last; /* The index of the last log entry in this unacknowledged append message. */
	uint64_t bytes;
};

/* Measures how fast a member receives the log (catch_up.c). */
struct catch_up_round {
	uint64_t end_index; /* The round ends when the member has this entry. 0 if none runs. */
	uint64_t began_ms;
	uint64_t bytes;      /* What the member has acknowledged in this round. */
	uint64_t last_bytes; /* The same for the last complete round. */
	/* Of the latest rounds in a row that exceeded the election timeout, this counts the first,
	 * and those that were no smaller than the one before. */
	uint64_t slow_count;
};

/* A leader's replication state for one member. A candidate also records the member's vote here. */
struct progress {
	uint64_t id;
	bool voter;    /* True if the member votes in the current configuration. */
	bool outgoing; /* True if the member votes in the old half of a joint configuration. */
	/* True if the member was removed, and the leader still sends it the entry that removes
	 * it. The member counts in no majority. */
	bool departing;
	uint64_t departed_ms;
	enum quorum_vote vote;
	enum progress_state state;
	uint64_t match; /* The last log index known to be durable on the member. */
	uint64_t next;  /* The index of the next entry to send to the member. */
	/* The highest log index sent to the member since the leader last began to probe for its
	 * match index. */
	uint64_t sent;
	uint64_t sent_ms;     /* The time at which the last append was sent to the member. */
	uint64_t commit_sent; /* The highest commit index sent to the member. */
	uint64_t heard_ms;    /* The time of the member's last reply. */
	/* True while the leader awaits the reply to an append that probes for the member's match
	 * index. */
	bool paused;
	/* True if the member's acknowledgement of an append seems lost. The leader then sends an
	 * empty append to get a new acknowledgement. */
	bool nudge;
	/* True while a snapshot transfer to this member is requested or running. raft_snapshot_over
	 * clears the flag. */
	bool snapshot_asked;
	/* True while the calling code reads entries for this member from the durable log. */
	bool fetching;
	uint64_t fetch_due_ms;
	/* A ring buffer of inflight_max slots that tracks the appends which the member has not
	 * acknowledged yet. */
	struct inflight *inflight;
	uint64_t inflight_bytes;
	uint32_t inflight_head;
	uint32_t inflight_count;
	struct catch_up_round catch_up;
	/* The leader detects lost appends by a heartbeat that it sends after them: the reply shows
	 * whether they arrived. This is the round number of that heartbeat, or 0. The appends reach
	 * up to index sample_sent. */
	uint64_t sample_round;
	uint64_t sample_sent;
	/* True if the member was in the majority that completed the last commit or heartbeat round.
	 * Under load, the leader sends to such members first. */
	bool quick;
	/* Until this time, clients on the member may be waiting for a write or read. So the leader
	 * does not delay messages to the member for batching. */
	uint64_t attended_ms;
	/* True if the latest heartbeat round has not been sent to the member yet. */
	bool round_deferred;
	uint64_t round_acked; /* The last heartbeat round that the member has answered. */
	/* The last durable index that the member named in its reply to round_acked, or 0. */
	uint64_t round_stored;
	uint64_t forwarded;      /* The index of the last command that came from the member. */
	uint64_t announced;      /* The member may commit up to this index by itself. */
	uint64_t round_promised; /* The last round that it answered with a promise not to vote. */
	struct lease_request lease_request;
	/* The time at which the member's read lease ends. Until then, the leader commits only
	 * entries that the member has stored. */
	uint64_t lease_end_ms;
	/* The id of the member's newest linearizable read that still waits for a heartbeat round to
	 * start, or 0. */
	uint64_t read_waiting;
	/* On a follower, the id of its newest read that the member has echoed in this term. */
	uint64_t poll_echoed;
	bool poll_chosen; /* True if this follower polls the member for each read. */
};

/* The state of a follower that polls the voters to confirm its reads. */
struct read_poll {
	uint64_t read_id;        /* The id of the newest read that the leader has echoed, or 0. */
	uint64_t index;          /* The leader's commit index in that answer. */
	uint64_t choice_read_id; /* The id of the last read that polled all voters. */
	uint64_t choice_due_ms;  /* The first read after this time polls all voters again. */
};

/* A round of heartbeats that confirms leadership for a batch of reads. */
struct read_round {
	uint64_t round;
	/* At the start of the round, no member had committed an entry after this index. */
	uint64_t index;
	struct {
		uint64_t id;
		/* The id of the member's newest linearizable read that this heartbeat round
		 * confirms. */
		uint64_t read_id;
	} askers[MEMBER_SLOTS_MAX];
	uint32_t askers_count;
};

/* A configuration, and the index of the log entry that introduced it. */
struct configuration {
	uint64_t index;
	/* The member ids. Their opaque data, members.context, points into the buffer in the next
	 * field. */
	struct raft_members members;
	struct writer context;
};

struct message_queue {
	struct raft_message *items;
	uint32_t count;
	uint32_t capacity;
};

/* A log write that the calling code has not yet reported as durable. */
struct pending_save {
	uint64_t number;
	/* The index of the last entry that this log write makes durable, or 0. If the log is
	 * truncated while the write is pending, the removed entries no longer count. */
	uint64_t last;
	uint64_t term;
	uint64_t vote;
	uint64_t listed_ms;
};

struct raft {
	uint64_t id;
	/* The position of this node in the array of per-member replication states. */
	uint32_t self;
	uint32_t members_count;
	struct progress members[MEMBER_SLOTS_MAX];
	/* The membership configurations in log order. The first is committed, and the last is
	 * current. Truncating the log can remove all but the first. */
	struct configuration *configurations;
	size_t configurations_count;
	size_t configurations_capacity;
	bool members_changed;
	uint32_t election_ms;
	uint32_t heartbeat_ms;
	uint32_t pace_ms;
	uint32_t inflight_max;
	uint64_t abandon_ms;
	uint64_t cache_bytes_max;
	uint64_t uncommitted_bytes_max;

	uint64_t random; /* The state of the random number generator. */
	uint64_t now_ms;
	uint64_t timeout_ms; /* The current randomized election timeout. */
	/* The time at which a follower or candidate starts an election. */
	uint64_t election_due_ms;
	/* The time at which a candidate repeats its unanswered vote requests. */
	uint64_t resend_due_ms;
	/* The time at which a follower last received a message from its leader. */
	uint64_t heard_ms;
	bool leader_gone;          /* True from raft_leader_gone until the next pre-vote ends. */
	uint64_t heartbeat_due_ms; /* The time at which a leader sends its next heartbeats. */
	uint64_t idle_beats; /* The heartbeat intervals in a row at whose end a leader was idle. */
	/* After the leader's process was paused, it does not step down for lack of a quorum until
	 * this time. */
	uint64_t grace_ms;
	/* The last term in which this member was the leader, or 0 if it has not led since
	 * startup. */
	uint64_t led_term;
	uint64_t deposed_ms; /* The time at which this member last lost its leadership. */

	enum raft_role role;
	uint64_t term;
	uint64_t vote;
	uint64_t leader;
	/* The id and the term of the last leader that this member saw. They ensure that the metric
	 * of leader changes counts each change once. */
	uint64_t known_leader;
	uint64_t known_term;
	struct raft_counters counters;
	uint64_t saved_commit; /* The commit index in the newest write to the log. */
	bool apply_waits;      /* See raft_apply_waits. */
	bool hard_changed;
	bool held;              /* See raft_hold. */
	bool leaving;           /* See raft_leave. */
	bool transfer_campaign; /* True if a leadership transfer started the current election. */
	/* The id of the member to which leadership is being transferred, or 0. */
	uint64_t transfer_to;
	uint64_t transfer_due_ms;

	struct log_view log;
	uint64_t commit;
	/* The commit index that was read from disk at startup. It takes effect gradually, as
	 * raft_restore loads the log entries. */
	uint64_t commit_hint;
	/* The highest index that this member announced to any follower in led_term. */
	uint64_t announced;
	/* On a follower, the highest index that the current leader has announced to it. */
	uint64_t leader_stored;
	uint64_t applied; /* The last index that raft_ready has returned for applying. */
	/* The last index that raft_ready has returned for writing to the log. */
	uint64_t listed;
	uint64_t stored;        /* The last index that is durable on this member. */
	uint64_t stored_by_all; /* All members have stored the log up to this index. */
	/* At `aging_due_ms`, the entries up to `aging_index` leave the log cache. */
	uint64_t aging_index;
	uint64_t aging_due_ms;
	uint64_t uncommitted_bytes;
	/* True if a snapshot has reset the log, and raft_ready has not reported that yet. */
	bool install;
	uint64_t install_index;
	uint64_t install_term;

	struct pending_save *saves; /* The log writes that are not yet durable, oldest first. */
	size_t saves_count;
	size_t saves_capacity;
	uint64_t save_number;
	uint64_t durable_term;
	uint64_t durable_vote;

	/* The id of the newest linearizable read on this member. All reads with an id up to
	 * read_done are answered or cancelled. */
	uint64_t read_last;
	uint64_t read_done;
	/* The id of this member's newest linearizable read for which a heartbeat round was started
	 * or a read index request was sent. */
	uint64_t read_asked;
	/* For each unanswered read index request of a follower, the id of the newest read that it
	 * covers. */
	uint64_t asks[READ_ROUNDS_MAX];
	uint32_t asks_count;
	uint64_t ask_due_ms;
	struct read_poll poll;
	uint64_t round; /* The number of the leader's last heartbeat round in this term. */
	struct read_round rounds[READ_ROUNDS_MAX];
	uint32_t rounds_count;
	bool heartbeat_wanted;

	struct {
		/* The number of commits and read confirmations since the time counted_ms. The
		 * leader uses this rate to detect load. */
		uint32_t quorums;
		uint64_t counted_ms;
		/* Until this time, the leader considers itself under load, and batches messages
		 * that are not urgent. */
		uint64_t load_ms;
		/* True while the leader may delay messages that are not urgent. */
		bool holds;
		/* The time at which the leader must send the messages that it has delayed for
		 * batching. */
		uint64_t due_ms;
	} pace;

	uint64_t read_id_base;
	/* Until this time, the member votes for no candidate, not even for itself. This promise
	 * keeps read leases valid. */
	uint64_t promised_ms;
	struct raft_lease lease; /* The read lease that the leader last granted to this member. */

	/* True if the next raft_ready must check for appends, heartbeats or read requests to
	 * send. */
	bool flush;
	struct message_queue send;
	struct message_queue send_stored;
	struct message_queue listed_send; /* The messages that the last raft_ready returned. */
	struct message_queue listed_send_stored;
	struct raft_fetch fetch[RAFT_MEMBERS_MAX];
	uint32_t fetch_count;
	struct raft_fetch listed_fetch[RAFT_MEMBERS_MAX];
	uint64_t snapshot[RAFT_MEMBERS_MAX];
	uint32_t snapshot_count;
	uint64_t listed_snapshot[RAFT_MEMBERS_MAX];
	/* Log entries that were read back from disk for a lagging follower must stay in memory
	 * until the messages that carry them are sent. `fetched` holds the buffers of queued
	 * messages, and listed_fetched those of the messages that the last raft_ready returned. */
	void **fetched;
	size_t fetched_count;
	void **listed_fetched;
	size_t listed_fetched_count;
	bool read_ready;
	uint64_t ready_read_id;
	uint64_t ready_index;
	struct raft_ready ready;
};

static inline uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static inline uint64_t greatest(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

/* Returns the replication state of the member with this id, or NULL if the id is unknown. */
struct progress *core_member(struct raft *r, uint64_t id);
/* Returns true if this member is a voter, in the current configuration or in the old half of a
 * joint configuration. */
bool core_is_voter(const struct raft *r);
/* Returns true if this member is the only voter. */
bool core_only_voter(const struct raft *r);
/* Returns true if an entry of the current term is committed. Only then is a leader's commit
 * index up to date (6.4, step 1). */
bool core_term_committed(const struct raft *r);
/* Returns true if the member replied to this leader within the last election timeout. */
bool core_replied_recently(const struct raft *r, const struct progress *p);
/* Returns true if the leader must refuse a proposal of this size for lack of buffer space. */
bool core_log_full(const struct raft *r, uint32_t size);

/* Increments the metric of leader changes if the leader or its term is new. */
void core_note_leader(struct raft *r);

/* --- ready.c --- */
/* Queues a message. Fills in `from`, and `term` if it is 0. Votes and acknowledgements wait
 * until the state that they report is durable. */
void core_send(struct raft *r, struct raft_message m);
/* Removes the log entries from index `from` on, and stops counting them as written or durable. */
void core_truncate(struct raft *r, uint64_t from);
/* After a snapshot has replaced the log, discards the entries of pending log writes and their
 * queued acknowledgements. */
void core_forget_saved(struct raft *r);
/* Takes ownership of entries read from disk, and frees them once their messages have been sent. */
void core_keep_fetched(struct raft *r, void *memory);
void core_queues_free(struct raft *r);

/* --- election.c --- */
void core_become_follower(struct raft *r, uint64_t term, uint64_t leader);
/* Restarts the election timer with a new random timeout. */
void core_reset_election(struct raft *r);
void core_election_tick(struct raft *r);
/* Returns true if this member is the leader or has a live leader. It then ignores vote requests
 * (4.2.3). Safety must not depend on this: a transfer and raft_leader_gone override it. */
bool core_hears_leader(const struct raft *r);
/* Lets a candidate count its own vote, once it is durable and no promise not to vote remains. */
void core_vote_stored(struct raft *r);
void core_handle_vote(struct raft *r, const struct raft_message *m);
void core_handle_vote_reply(struct raft *r, struct progress *p, const struct raft_message *m);
void core_handle_timeout_now(struct raft *r);
/* Sends RAFT_TIMEOUT_NOW if `p` is the target of a leadership transfer and has the whole log. */
void core_transfer_if_ready(struct raft *r, const struct progress *p);
/* Makes a leader that is no longer a voter step down, and tells the best successor to campaign. */
void core_retire(struct raft *r);

/* Handles AppendEntries: checks that the logs match, appends, commits, and replies. */
void core_handle_append(struct raft *r, const struct raft_message *m);
/* Follows the sender, and advances the commit index. With wants_promise, the reply promises
 * not to vote for a while, which lets the leader grant read leases. */
void core_handle_heartbeat(struct raft *r, const struct raft_message *m);
/* Raises the commit index to `commit`, but not beyond the end of the log. */
void core_commit_to(struct raft *r, uint64_t commit);

/* --- replicate.c --- */
/* Starts a term as leader: resets the replication state of all members, and appends a no-op
 * entry. */
void core_begin_leading(struct raft *r);
/* Drops the uncommitted commands of a term that this member led more than abandon_ms ago. */
void core_drop_abandoned(struct raft *r);
/* Runs the leader's timers, and steps down if it has lost its quorum or its disk hangs. `slept_ms`
 * is the time since the last tick. */
void core_leader_tick(struct raft *r, uint64_t slept_ms);
/* Sends pending entries and heartbeats to the followers. raft_ready calls this, so that
 * proposals are batched. */
void core_leader_flush(struct raft *r);
/* Commits the entries that a majority has stored. Returns true if the commit index rose. */
bool core_advance_commit(struct raft *r);
/* Advances the follower's match index and the commit index, or backs off after a rejection. */
void core_handle_append_reply(struct raft *r, struct progress *p, const struct raft_message *m);
/* Detects lost appends, notes a promise not to vote (`promises`), and confirms waiting reads. */
void core_handle_heartbeat_reply(struct raft *r, struct progress *p, const struct raft_message *m);
/* Returns the highest log index that the leader knows all members to have stored. */
uint64_t core_stored_by_all(const struct raft *r);
/* Puts a follower into the probe state at index `next`. Its in-flight appends count as lost. */
void core_probe(struct progress *p, uint64_t next);

/* --- early_commit.c --- */
/* Tells each follower that forwarded commands how many of them the leader has stored. It does not
 * if another member holds a read lease, because its reads could miss the commit. */
void early_commit_announce(struct raft *r);
/* Returns the highest index that any member may have committed under this leader. */
uint64_t early_commit_bound(const struct raft *r);
/* Returns true if member `p` may have committed more than the leader, at a time when its last
 * durable index was `stored`. Pass 0 if that index is unknown. */
bool early_commit_possible(const struct raft *r, const struct progress *p, uint64_t stored);
/* Commits on a follower what the leader has announced, as far as the follower has stored it. */
void early_commit_follow(struct raft *r);

/* --- configuration.c --- */
/* Every configuration change rebuilds the array r->members, so the following functions invalidate
 * pointers into that array. */
/* Replaces all configurations by `m`, at startup or when a snapshot is installed. */
void configuration_begin(struct raft *r, uint64_t index, const struct raft_members *m);
/* Makes `m` the current configuration, after its entry was appended at `index`. */
void configuration_push(struct raft *r, uint64_t index, const struct raft_members *m);
/* Reverts the configurations whose log entries are at index `from` or later. */
void configuration_truncate(struct raft *r, uint64_t from);
/* Frees the configurations that a newer committed configuration has replaced. */
void configuration_settle(struct raft *r);
void configuration_free(struct raft *r);
/* Decodes a RAFT_ENTRY_CONFIG into `out`, which borrows from the entry. Returns false if it is
 * malformed or has no voters. */
bool configuration_decode(const struct raft_entry *e, struct raft_members *out);
/* Returns true if this member may campaign: it is a voter, or its removal is not known to be
 * committed. A member whose removal is uncommitted may have the longest log, so that no other voter
 * can win (dissertation 4.2.2, figure 4.6). Such a member does not count its own vote. */
bool configuration_eligible(const struct raft *r);
/* Returns true if the current configuration is committed. */
bool configuration_committed(const struct raft *r);
/* Returns true if the current configuration is committed, and known to begin at `index` or
 * before. */
bool configuration_committed_by(const struct raft *r, uint64_t index);
/* Appends a configuration entry for `m` to the leader's log. */
void configuration_append(struct raft *r, const struct raft_members *m);
/* If a joint configuration is committed, makes the leader append the final configuration. */
void configuration_leave_joint(struct raft *r);
/* Makes the leader forget removed members that know of their removal or have timed out. */
void configuration_dismiss(struct raft *r);
/* Returns true if the leader has committed a configuration in which it has no vote. */
bool configuration_left_out(const struct raft *r);
/* Takes one value per member, such as its match index, and returns the largest value that a
 * majority of voters has reached. `values` is indexed like r->members. A joint configuration needs
 * both majorities. */
uint64_t configuration_reached(const struct raft *r, const uint64_t *values);
/* Returns true if this member and member `p` together are a majority. */
bool configuration_majority_with(const struct raft *r, const struct progress *p);
/* Returns the outcome of the votes in r->members. A joint configuration needs both halves. */
enum quorum_outcome configuration_outcome(const struct raft *r);

/* --- catch_up.c --- */
/* Ends the member's round if it has stored that much, and begins the next if it lacks entries. */
void catch_up_advance(const struct raft *r, struct progress *p);
/* Returns true if a commit that needs this member would not have to wait for a transfer. */
bool catch_up_is_done(const struct raft *r, const struct progress *p);

/* --- snapshot.c --- */
/* Asks the calling code to send a snapshot to member `p`, which needs entries that were trimmed
 * from the log. */
void core_need_snapshot(struct raft *r, struct progress *p);

/* --- read_index.c --- */
/* Restarts all unanswered reads after a change of leader or term. */
void core_read_reset(struct raft *r);
void core_read_tick(struct raft *r);
/* Starts a heartbeat round on the leader if reads wait for one. Returns true if it did. */
bool core_read_begin_round(struct raft *r);
/* Answers the reads of all heartbeat rounds that a quorum has acknowledged, unless a follower may
 * have committed more than the leader. */
void core_read_confirm(struct raft *r);
/* Sends a follower's read index request to the leader if reads are waiting. A nonzero `commit` in
 * it says that the follower also polls the voters itself (read_poll.c). */
void core_read_ask(struct raft *r);
/* Answers a follower's read index request now if it can, or else queues it for the next round. */
void core_handle_read_index(struct raft *r, struct progress *p, const struct raft_message *m);
/* Confirms a follower's reads up to `read_id` with the read index `index`. */
void core_read_answered(struct raft *r, uint64_t read_id, uint64_t index);

/* --- read_poll.c --- */
/* Polls the voters that were fastest, or periodically all voters, for a follower's newest read.
 * Returns true if a majority is expected to answer, so the leader need not send heartbeats. */
bool read_poll_send(struct raft *r);
/* Answers the RAFT_READ_INDEX of a follower that polls (m->commit is not 0) with the commit index.
 * Returns false if that index or the follower's configuration may be stale. */
bool read_poll_answer_as_leader(struct raft *r, const struct raft_message *m);
void read_poll_answer(struct raft *r, const struct raft_message *m);
/* Records an echo, and confirms the reads that the leader and a majority have echoed. */
void read_poll_handle_reply(struct raft *r, struct progress *p, const struct raft_message *m);
/* Makes the next request ask for a round, if the voters have let a read wait. */
void read_poll_overdue(struct raft *r);
/* Forgets all answers, and which voters were the quickest. */
void read_poll_reset(struct raft *r);

/* --- pace.c: the leader delays messages under load --- */
/* Says which messages the leader sends to a member now, and which it delays for batching under
 * load. PACE_URGENT allows entries and heartbeat rounds, but no message that only carries a commit
 * index. */
enum pace { PACE_NOTHING, PACE_URGENT, PACE_ALL };
/* Counts a commit or confirmed heartbeat round, to detect load. Voters whose slot in `values` is at
 * least `reached` formed its majority, and are marked `quick`, to be served first under load. */
void core_pace_quorum(struct raft *r, const uint64_t *values, uint64_t reached);
/* Decides, before each batch of messages, whether the leader delays those that are not urgent. It
 * does so only under load, and not while a heartbeat is due or leadership or membership changes. */
void core_pace_begin(struct raft *r);
enum pace core_pace(const struct raft *r, const struct progress *p);

/* --- read_lease.c --- */
/* Makes this member promise not to vote for RAFT_PROMISE_MS, so that the leader can grant read
 * leases. Returns false if this member has no term on disk yet. */
bool core_promise(struct raft *r);
/* Returns true while this member must not vote, because it promised that to keep read leases
 * valid. */
bool core_promised(const struct raft *r);
/* Records a lease request, and brings the next heartbeat forward to collect the promises. */
void core_handle_lease(struct raft *r, struct progress *p, const struct raft_message *m);
void core_handle_lease_reply(struct raft *r, const struct raft_message *m);
/* Returns true if read lease requests are pending, so heartbeats must ask voters to promise not to
 * vote. */
bool core_lease_wanted(const struct raft *r);
/* Grants each pending read lease for which a majority has promised not to vote. */
void core_lease_grant(struct raft *r);
/* Returns the highest index that the leader may commit without violating a read lease. */
uint64_t core_lease_limit(const struct raft *r);
/* Returns the earliest time at which a read lease or this member's promise not to vote ends, or
 * UINT64_MAX. */
uint64_t core_lease_deadline_ms(const struct raft *r);

#endif
