/* raft.pml: a Spin model of four departures from standard Raft: early commit, follower reads,
 * applying ahead of the disk, and dropping abandoned entries. leases.pml has the fifth.
 *
 * Start at `proctype member` near the end, which lists all that a member can do. Spin tries these
 * steps in every order. A step is `d_step { CONDITION -> ACTIONS }`, and `(c -> a : b)` is C's
 * `c ? a : b`. A step or rule names the function of raft/core that it stands for.
 *
 * There are no channels. `sent` records the highest value of each kind that was sent in each term,
 * and any value up to it may arrive at any later time. That covers loss, delay and duplicates.
 * An entry is represented by its term. A run starts with member 0 leading term 1. */

/* --- The rules. run.sh removes one at a time, and Spin must then find a violation. --- */

/* early_commit_announce(): a follower may commit by itself only if it and the leader are a quorum,
 * and only what the leader has stored. */
#define pair_is_majority 1
#define leader_synced 2
/* early_commit_follow(): it commits only what it has stored, and only an entry of this term. */
#define follower_synced 3
#define entry_of_this_term 4
/* enter_role(): a new term ends that permission. */
#define announcement_expires 5
/* core_drop_abandoned(): a re-elected leader keeps what it has announced, and what other leaders
 * have written. After a restart it has forgotten its announcements, so it drops nothing. */
#define keep_announced 6
#define drop_only_own 7
#define restart_drops_nothing 8
/* raft_logged(): LMDB commits nothing that is not durable in this member's log. */
#define store_waits_for_log 9
/* core_handle_append(): a follower commits only entries that it has compared with the leader's. */
#define compare_before_commit 10
/* commit_covers() and needs_no_round(): a read waits if a follower may have committed early. */
#define round_covers_early 11
#define request_covers_early 12
/* core_term_committed(): a leader serves reads only after a commit in its own term. */
#define read_after_own_term 13
/* read_poll_handle_reply() and adopt_term(): a follower's poll needs a quorum in its term. */
#define poll_needs_majority 14
#define echo_in_same_term 15

/* --- Bounds and state --- */

/* N, the number of voters, is set at compile time. The other bounds come from the environment, so
 * that one program serves all searches. TERMS + COMMANDS must not exceed 5, nor TERMS 3. */
byte TERMS, COMMANDS, CRASHES, READS, WITHOUT;
#define READS_BY_LEADER 1
#define READS_BY_POLL 2
#define LOG_SIZE 6 /* Index 0 is unused. */

typedef Member {
	byte term, log[LOG_SIZE], last, commit;
	byte stored;        /* The last index that is durable. */
	byte leader_stored; /* The index that the leader has announced for an early commit. */
	byte led_term;      /* The last term in which this member led, since its start. */
	byte disk_term, disk_log[LOG_SIZE], disk_last; /* What survives a crash. */
	bool leads
};
/* The messages of one term: the leader's appends and announcements, and the acknowledgements. */
typedef Messages { byte log[LOG_SIZE], last, commit, announced[N], acked[N] };

Member m[N];
Messages sent[4];
byte newest_term = 1, proposed;
byte chosen[LOG_SIZE], chosen_last = 1; /* What any member has ever committed. */
/* One read is enough, because it may begin at any time and on any member. */
byte reader, read_term, reader_stored, must_see;
byte round_index, round_acked, round_stored[N]; /* The leader's heartbeats for that read. */
byte poll_index, echoed;                        /* The follower's poll for that read. */
hidden byte i, j, voters, bound, covered;       /* Temporary values within one step. */

#define RULE(name, condition) (WITHOUT == name || (condition))
#define BY_RULE(name, right, wrong) (WITHOUT == name -> (wrong) : (right))
#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define MAX(a, b) ((a) > (b) -> (a) : (b))
/* A set of members is a bit mask. */
#define ONLY(n) (1 << (n))
#define HAS(set, n) ((set) >> (n) & 1)
#define MAJORITY(set) (2 * (HAS(set, 0) + HAS(set, 1) + HAS(set, 2) + HAS(set, 3)) > N)
#define OTHER(k) ((id + k) % N)
#define me m[id]
#define this_term sent[me.term]
#define TERM_COMMITTED (me.log[me.commit] == me.term)

inline find_voters_that_stored(wanted) {
	voters = 0;
	for (i : 0 .. N - 1) { voters = voters | (this_term.acked[i] >= wanted) << i }
	skip
}

/* --- The properties --- */

/* No two members commit different entries at one index, and an entry is on a quorum of disks when
 * it is first committed. */
inline commit_to(index) {
	me.commit = MAX(me.commit, index);
	for (i : 1 .. me.commit) {
		assert(me.log[i] != 0 && (chosen[i] == 0 || chosen[i] == me.log[i]));
		chosen[i] = me.log[i]
	}
	find_voters_that_stored(me.commit);
	assert(me.commit <= chosen_last || MAJORITY(voters));
	chosen_last = MAX(chosen_last, me.commit)
}

/* A committed entry is never removed. */
inline truncate_after(index) {
	assert(index >= me.commit);
	for (i : index + 1 .. LOG_SIZE - 1) { me.log[i] = 0 }
	me.last = index;
	me.stored = MIN(me.stored, index)
}

/* A read index is committed, and covers all that any member had committed when the read began. */
#define answer_read(index) assert(index >= must_see && index <= chosen_last)

/* --- The disk --- */

/* Makes all pending writes durable, and acknowledges them. A search without crashes leaves the
 * disk empty, which saves states. */
inline sync(n) {
	for (i : 1 .. LOG_SIZE - 1) { m[n].disk_log[i] = (CRASHES -> m[n].log[i] : 0) }
	m[n].disk_last = (CRASHES -> m[n].last : 0);
	m[n].disk_term = (CRASHES -> m[n].term : 0);
	m[n].stored = m[n].last;
	if
	:: m[n].log[m[n].last] == m[n].term -> sent[m[n].term].acked[n] = m[n].last
	:: else
	fi
}

/* After a restart, all that LMDB has counts as committed. commit_to checks that the log has it. */
#define LMDB_NEWEST BY_RULE(store_waits_for_log, MIN(me.commit, me.stored), me.commit)
inline crash(lmdb_is_recent) { d_step {
	CRASHES ->
	me.commit = (lmdb_is_recent -> LMDB_NEWEST : 1);
	for (i : 1 .. LOG_SIZE - 1) { me.log[i] = me.disk_log[i] }
	me.last = me.disk_last;
	me.stored = me.last;
	me.term = me.disk_term;
	me.leads = false;
	me.leader_stored = 0;
	me.led_term = BY_RULE(restart_drops_nothing, 0, me.led_term);
	commit_to(me.commit)
} }

/* --- Replication --- */

inline adopt_term(n, t) {
	if
	:: t > m[n].term ->
		m[n].term = t;
		m[n].leads = false;
		m[n].leader_stored = BY_RULE(announcement_expires, 0, m[n].leader_stored)
	:: else
	fi
}

inline append_and_send() {
	me.last++;
	me.log[me.last] = me.term;
	for (i : 1 .. me.last) { this_term.log[i] = me.log[i] }
	this_term.last = me.last
}

inline raft_propose() { d_step {
	me.leads && proposed < COMMANDS ->
	proposed++;
	append_and_send()
} }

/* The entries of term t's leader arrive, up to the index `upto`. The second part of the condition
 * only skips messages that would change nothing. */
inline core_handle_append(t, upto, with_commit) { d_step {
	t <= TERMS && t >= me.term && t != me.led_term && upto <= sent[t].last &&
	(with_commit -> sent[t].commit > me.commit :
	                t > me.term || me.log[upto] != sent[t].log[upto]) ->
	adopt_term(id, t);
	for (j : 1 .. upto) {
		if
		:: me.log[j] != sent[t].log[j] ->
			truncate_after(j - 1);
			me.log[j] = sent[t].log[j];
			me.last = j
		:: else
		fi
	}
	j = MIN(sent[t].commit, BY_RULE(compare_before_commit, upto, me.last));
	j = (with_commit -> j : 0);
	commit_to(j)
} }

inline core_advance_commit(upto) { d_step {
	me.leads && upto > me.commit && upto <= me.last && me.log[upto] == me.term ->
	find_voters_that_stored(upto);
	if
	:: MAJORITY(voters) -> commit_to(upto); this_term.commit = upto
	:: else
	fi
} }

/* --- Early commit (raft/core/DESIGN.md) --- */

#define ANNOUNCEABLE BY_RULE(leader_synced, me.stored, me.last)
inline early_commit_announce(to) { d_step {
	me.leads && TERM_COMMITTED && RULE(pair_is_majority, MAJORITY(ONLY(id) | ONLY(to))) &&
	ANNOUNCEABLE > MAX(me.commit, this_term.announced[to]) ->
	this_term.announced[to] = ANNOUNCEABLE
} }

inline early_commit_follow() {
	j = MIN(me.leader_stored, BY_RULE(follower_synced, me.stored, me.last));
	if
	:: j > me.commit && RULE(entry_of_this_term, me.log[j] == me.term) -> commit_to(j)
	:: else
	fi
}

inline receive_announcement(upto) { d_step {
	upto > MAX(me.leader_stored, me.commit) && upto <= this_term.announced[id] ->
	me.leader_stored = upto;
	early_commit_follow()
} }

/* Sets `bound` to the highest index that any member may have committed under this leader. */
inline early_commit_bound() {
	bound = me.commit;
	for (i : 0 .. N - 1) { bound = MAX(bound, sent[me.led_term].announced[i]) }
	skip
}

/* --- Elections --- */

#define IS_COMMAND(at) (me.log[at - 1] == me.log[at]) /* A term begins with a no-op. */
inline drop_abandoned() {
	early_commit_bound();
	bound = BY_RULE(keep_announced, bound, me.commit);
	j = me.last;
	do
	:: j > bound && RULE(drop_only_own, me.log[j] == me.led_term) && IS_COMMAND(j) -> j--
	:: else -> break
	od;
	truncate_after(j)
}

/* An election is one step, in which this member gets the votes of a and b. */
#define LAST_TERM(n) m[n].log[m[n].last]
#define GRANTS_VOTE(n) \
	(LAST_TERM(id) > LAST_TERM(n) || LAST_TERM(id) == LAST_TERM(n) && me.last >= m[n].last)
inline core_begin_leading(a, b, deposed_long_ago) { d_step {
	newest_term < TERMS && GRANTS_VOTE(a) && GRANTS_VOTE(b) ->
	newest_term++;
	sync(a); sync(b); sync(id); /* Acknowledgements of the old term still go out. */
	adopt_term(a, newest_term); adopt_term(b, newest_term); adopt_term(id, newest_term);
	sync(a); sync(b); sync(id); /* Votes are durable. */
	if
	:: deposed_long_ago -> drop_abandoned()
	:: else
	fi;
	me.leads = true;
	me.led_term = me.term;
	append_and_send()
} }

inline win_election(first, second) {
	if
	:: core_begin_leading(first, second, false)
	:: core_begin_leading(first, second, true)
	fi
}

/* --- Reads through the leader --- */

#define SERVES_READ (me.leads && me.term == read_term && RULE(read_after_own_term, TERM_COMMITTED))
/* `known` is the durable index that member p has reported since the read began, or 0. */
#define early_commit_possible(p, known) \
	(this_term.announced[p] > me.commit && ((known) == 0 || (known) > me.commit))

inline raft_read() { d_step {
	READS && read_term == 0 ->
	reader = id;
	read_term = me.term;
	reader_stored = me.stored;
	must_see = chosen_last;
	echoed = ONLY(id)
} }

inline needs_no_round() { d_step {
	READS == READS_BY_LEADER && SERVES_READ && MAJORITY(ONLY(id) | ONLY(reader)) ->
	covered = true;
	for (i : 0 .. N - 1) {
		covered = covered && !early_commit_possible(i, (i == reader -> reader_stored : 0))
	}
	if
	:: RULE(request_covers_early, covered) -> answer_read(me.commit)
	:: else
	fi
} }

inline core_read_begin_round() { d_step {
	READS == READS_BY_LEADER && SERVES_READ && round_index == 0 ->
	early_commit_bound();
	round_index = bound;
	round_acked = ONLY(id);
	reader = id; reader_stored = 0; echoed = 0 /* Who has asked no longer matters. */
} }

inline answer_heartbeat() { d_step {
	round_index != 0 && me.term == read_term && !me.leads ->
	round_acked = round_acked | ONLY(id);
	round_stored[id] = me.stored
} }

inline core_read_confirm() { d_step {
	SERVES_READ && MAJORITY(round_acked) ->
	covered = true;
	for (i : 0 .. N - 1) { covered = covered && !early_commit_possible(i, round_stored[i]) }
	if
	:: RULE(round_covers_early, round_index <= me.commit || covered) ->
		answer_read(MIN(round_index, me.commit))
	:: else
	fi
} }

/* --- Reads by a follower's poll (raft/core/DESIGN.md) --- */

inline read_poll_answer() { d_step {
	READS == READS_BY_POLL && read_term != 0 && !me.leads &&
	RULE(echo_in_same_term, me.term == read_term) ->
	echoed = echoed | ONLY(id)
} }

inline read_poll_answer_as_leader() { d_step {
	READS == READS_BY_POLL && SERVES_READ && poll_index == 0 ->
	early_commit_bound();
	if
	:: bound == me.commit -> poll_index = me.commit; echoed = echoed | ONLY(id)
	:: else
	fi
} }

inline read_poll_handle_reply() { d_step {
	reader == id && poll_index != 0 && RULE(poll_needs_majority, MAJORITY(echoed)) ->
	answer_read(poll_index)
} }

/* --- A member --- */

/* Any message about index x arrives. An append has one of three terms, and may lack the commit. */
inline receive(x) {
	if
	:: core_handle_append(1, x, false) :: core_handle_append(1, x, true)
	:: core_handle_append(2, x, false) :: core_handle_append(2, x, true)
	:: core_handle_append(3, x, false) :: core_handle_append(3, x, true)
	:: core_advance_commit(x)
	:: receive_announcement(x)
	fi
}

proctype member(byte id) {
end:	do
#if N == 3 /* One more vote makes a quorum. */
	:: win_election(OTHER(1), OTHER(1))
	:: win_election(OTHER(2), OTHER(2))
#else
	:: win_election(OTHER(1), OTHER(2))
	:: win_election(OTHER(1), OTHER(3))
	:: win_election(OTHER(2), OTHER(3))
#endif
	:: raft_propose()
	:: d_step { sync(id); early_commit_follow() }
	:: receive(1) :: receive(2) :: receive(3) :: receive(4) :: receive(5)
	:: early_commit_announce(OTHER(1)) :: early_commit_announce(OTHER(2))
	:: crash(false) :: crash(true)
	:: raft_read()
	:: needs_no_round()
	:: core_read_begin_round()
	:: answer_heartbeat()
	:: core_read_confirm()
	:: read_poll_answer()
	:: read_poll_answer_as_leader()
	:: read_poll_handle_reply()
	od
}

init { atomic {
	c_code {
		now.TERMS = atoi(getenv("TERMS"));
		now.COMMANDS = atoi(getenv("COMMANDS"));
		now.CRASHES = atoi(getenv("CRASHES"));
		now.READS = atoi(getenv("READS"));
		now.WITHOUT = atoi(getenv("WITHOUT"));
	};
	for (j : 0 .. N - 1) {
		m[j].term = 1; m[j].log[1] = 1; m[j].last = 1; m[j].commit = 1;
		sync(j);
		run member(j)
	}
	m[0].leads = true; m[0].led_term = 1;
	sent[1].log[1] = 1; sent[1].last = 1; sent[1].commit = 1;
	chosen[1] = 1
} }
