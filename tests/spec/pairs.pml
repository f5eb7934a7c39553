/* pairs.pml: a Spin model of a cluster of two, in which one member may continue alone. raft.pml
 * explains the notation. Start at `proctype member` near the end.
 *
 * A message is a step that changes both members. Any step may be put off for ever, which covers
 * loss, partitions and machines that stay off. A leader sends entries before it has synced them,
 * and a follower syncs them at once. A run starts with member 0 leading term 1. */

/* --- The rules. run.sh removes one at a time, and Spin must then find a violation. --- */

/* acknowledge() and caught_up(): a member that hands its vote over is not promoted again as it
 * stops. It does not acknowledge the new configuration, and a promotion needs that. */
#define leaver_is_silent 1
#define promote_after_ack 2
/* raft_change(): a change from two voters to one is joint. */
#define joint_hand_over 3
#define joint_removal 4
/* raft_may_go_alone(): `member down` needs a vote in every configuration from the last committed
 * one on. raft_go_alone(): it starts a new term. */
#define down_checks_all 5
#define down_in_new_term 6
/* membership_awaited(): after a start, an only voter waits for its partner's hello. */
#define start_waits 7
/* receive_hello(): "I vote without you" neither ends that wait nor shows a rollback. A joint
 * configuration does not say it. raft_step(): an only voter ignores another leader. */
#define split_keeps_waiting 8
#define split_keeps_data 9
#define joint_is_no_split 10
#define ignore_rival 11
/* check_own_record(): an only voter was rolled back if it lacks a committed entry of its partner,
 * or if the partner has an entry of a later term. */
#define hello_checks_commit 12
#define hello_checks_term 13
/* survivor_note_vote(): `recover` needs --force after a hand-over, until the member knows that
 * its promotion is committed. */
#define recover_needs_vote 14
#define recover_checks_all 15
/* shows_fork(): a forced member that lacks changes of its partner reports a split brain, unless
 * the partner's log continues its own. mark_force(): a force skips to a term that nobody has used,
 * and the mark shows missing entries even if the log is trimmed. */
#define fork_keeps_data 16
#define fork_is_no_descendant 17
#define force_skips_terms 18
#define fork_checks_mark 19

/* --- Bounds and state --- */

/* These come from the environment. With ALONE=1, member 0 begins as the only voter. */
byte TERMS, ENTRIES, ALONE, FAULT, WITHOUT;
#define ROLLBACK 1   /* FAULT: a disk returns, once, to a time when it had the only vote. */
#define FORCE_BOTH 2 /* FAULT: the operator forces both members in the same outage. */
#define FORCE_OLD 3  /* FAULT: a disk returns, once, to any time in the pair, and is forced. */
#define LOG_SIZE 7   /* Index 0 holds the first configuration. ENTRIES must be smaller. */

/* The kinds of entry. From HANDING_OVER on, they name the member that keeps its vote. */
#define WRITE 0
#define BOTH_VOTE 1
#define HANDING_OVER 2 /* A joint configuration, which HANDED_OVER follows. */
#define REMOVING 3     /* A joint configuration, which REMOVED follows. */
#define HANDED_OVER 4
#define REMOVED 5
#define FORCED 6 /* Like HANDED_OVER, but written by `member down`. */
#define ENTRY(term, kind, keeper) ((term) << 4 | (kind) << 1 | (keeper))
#define TERM(entry) ((entry) >> 4)
#define KIND(entry) ((entry) >> 1 & 7)
#define KEEPER(entry) ((entry) & 1)

typedef Member {
	byte term, log[LOG_SIZE], last, commit;
	byte config;                /* The index of the log's last configuration. */
	byte stored, stored_commit; /* The values of `last` and `commit` that survive a crash. */
	byte match;                 /* What the partner has acknowledged to this leader. */
	byte mark_term, mark_index; /* struct force_mark, which is durable. */
	bool leads, leaving, waits;
	bool outdated; /* It was rolled back, and has not passed a hello since. */
	bool gone      /* It has set its data aside, or become a new cluster. */
};
Member m[N], backup;
byte chosen[LOG_SIZE], chosen_last; /* What any member has ever committed. */
bool rolled_back, recovered;
bool apart;    /* With FORCE_OLD: no hello has passed since the rollback, so no message does. */
bool diverged; /* Member 0 was forced while it was outdated. */
byte lost_term; /* The term that member 0 had reached before the rollback. */
hidden byte i, same, bound, kept_vote, rival, behind; /* Temporary values within one step. */

#define RULE(name, condition) (WITHOUT == name || (condition))
#define BY_RULE(name, right, wrong) (WITHOUT == name -> (wrong) : (right))
#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define OTHER (1 - id)
#define me m[id]
#define partner m[OTHER]
#define CONFIG(n) m[n].log[m[n].config]
#define JOINT(n) (KIND(CONFIG(n)) == HANDING_OVER || KIND(CONFIG(n)) == REMOVING)
#define KEEPS_VOTE(entry, n) (KIND(entry) <= BOTH_VOTE || KEEPER(entry) == n)
#define VOTES(n) (KEEPS_VOTE(CONFIG(n), n) || JOINT(n))
#define ONLY_VOTER(n) (KIND(CONFIG(n)) >= HANDED_OVER && KEEPER(CONFIG(n)) == n)
#define HAS_LEARNER(n) (ONLY_VOTER(n) && KIND(CONFIG(n)) != REMOVED)
#define POSITION(n) (TERM(m[n].log[m[n].last]) * LOG_SIZE + m[n].last)
#define ACTIVE(n) (!m[n].waits && !m[n].gone)
#define ROOM (me.last < ENTRIES)
#define SETTLED (me.leads && me.config <= me.commit && TERM(me.log[me.commit]) == me.term)
#define REACHES (ACTIVE(OTHER) && !apart)
#define FOLLOWED (me.leads && REACHES && partner.term <= me.term && \
	RULE(ignore_rival, !ONLY_VOTER(OTHER)))

/* --- The main properties. Forcing both members, or an old disk, gives up the first two. --- */

#define TWO_HISTORIES (FAULT == FORCE_BOTH || FAULT == FORCE_OLD)

/* Members never commit different entries at one index. */
inline commit_to(n, index) {
	m[n].commit = MAX(m[n].commit, index);
	for (i : 1 .. (TWO_HISTORIES -> 0 : m[n].commit)) {
		assert(i > chosen_last || chosen[i] == m[n].log[i]);
		chosen[i] = m[n].log[i];
		chosen_last = MAX(chosen_last, i)
	}
	skip
}

/* A member that asks nobody has every committed entry, so its reads are not stale either. */
inline assert_complete() {
	for (i : 1 .. chosen_last) { assert(me.log[i] == chosen[i]) }
	skip
}

/* Two histories are never mixed: entries that Raft takes to be the same are the same. */
inline compare_logs() {
	same = MIN(partner.commit, me.last);
	do
	:: same < me.last && TERM(me.log[same + 1]) == TERM(partner.log[same + 1]) -> same++
	:: else -> break
	od;
	for (i : 1 .. same) { assert(me.log[i] == partner.log[i]) }
	skip
}

/* --- Raft --- */

inline append(n, entry) {
	m[n].last++;
	m[n].log[m[n].last] = entry;
	m[n].config = (KIND(m[n].log[m[n].last]) == WRITE -> m[n].config : m[n].last)
}
#define propose(kind, keeper) bound = ENTRY(me.term, kind, keeper); append(id, bound)

inline truncate(n, index) {
	for (i : 0 .. LOG_SIZE - 1) {
		m[n].log[i] = (i > index -> 0 : m[n].log[i]);
		m[n].config = (KIND(m[n].log[i]) == WRITE -> m[n].config : i)
	}
	m[n].last = index
}

inline sync(n) { m[n].stored = m[n].last; m[n].stored_commit = m[n].commit }
inline follow(n, new_term) { m[n].term = new_term; m[n].leads = false; m[n].match = 0 }

inline lead() {
	assert(!recovered); /* The old cluster does not come back beside a recovered one. */
	me.term++;
	me.leads = true;
	sync(id);
	propose(WRITE, 0)
}

/* The partner gets the next entry that it lacks, if any, and the commit index. */
inline replicate() {
	compare_logs();
	follow(OTHER, me.term);
	if
	:: same < me.last ->
		truncate(OTHER, same);
		same++;
		append(OTHER, me.log[same])
	:: else
	fi;
	bound = MIN(me.commit, same);
	commit_to(OTHER, bound);
	sync(OTHER)
}

inline restart(n) {
	truncate(n, m[n].stored);
	follow(n, m[n].term);
	m[n].commit = m[n].stored_commit;
	m[n].leaving = false;
	m[n].waits = BY_RULE(start_waits, HAS_LEARNER(n), false)
}

/* --- Pairs --- */

inline hand_over(leaver) {
	m[leaver].leaving = true;
	propose(BY_RULE(joint_hand_over, HANDING_OVER, HANDED_OVER), 1 - leaver)
}

/* Sets `kept_vote` if no configuration from the last committed one on takes this member's vote.
 * Sets `rival` if the partner was forced in this outage, which only the operator can know. */
inline examine_logs() {
	rival = false;
	for (i : 0 .. LOG_SIZE - 1) {
		if
		:: KIND(me.log[i]) != WRITE ->
			kept_vote = (i <= me.commit || kept_vote) && KEEPS_VOTE(me.log[i], id)
		:: else
		fi;
		rival = rival || (KIND(partner.log[i]) == FORCED && partner.log[i] != me.log[i])
	}
	skip
}

/* The random skip is modelled as one to the first unused term. Only FORCE_OLD needs it. */
#define WAS_FORCED (me.mark_term && TERM(me.log[me.last]) >= me.mark_term)
#define USED_TERM BY_RULE(force_skips_terms, MAX(me.term, MAX(partner.term, lost_term)), me.term)
#define MAY_SKIP (FAULT != FORCE_OLD || USED_TERM < TERMS)
inline mark_force() {
	if
	:: FAULT == FORCE_OLD ->
		me.term = USED_TERM;
		me.mark_index = (WAS_FORCED -> me.mark_index : me.last);
		me.mark_term = (WAS_FORCED -> me.mark_term : me.term + 1);
		diverged = diverged || me.outdated
	:: else
	fi
}

inline member_down() {
	examine_logs();
	if
	:: BY_RULE(down_checks_all, kept_vote, KEEPS_VOTE(CONFIG(id), id)) &&
	   (!rival || FAULT == FORCE_BOTH) ->
		mark_force();
		follow(id, me.term + (WITHOUT != down_in_new_term));
		propose(FORCED, id);
		sync(id)
	:: else
	fi
}

/* Wherever `recover` needs no --force, it loses nothing, and the partner cannot work. This
 * leaves out a member that knows that it was removed, which needs no --force either. */
inline check_plain_recover() {
	examine_logs();
	kept_vote = BY_RULE(recover_checks_all, kept_vote, KEEPS_VOTE(CONFIG(id), id));
	if
	:: RULE(recover_needs_vote, kept_vote) && !rival ->
		assert(!(ONLY_VOTER(OTHER) && partner.leads));
		assert_complete()
	:: else
	fi
}

/* A sound pair never reports a split brain, and only a rolled-back member gives up its data. */
#define WITHOUT_YOU (!KEEPS_VOTE(CONFIG(OTHER), id) && RULE(joint_is_no_split, !JOINT(OTHER)))
#define LACKS_COMMIT (TERM(me.log[partner.commit]) != TERM(partner.log[partner.commit]))
#define BEHIND (BY_RULE(hello_checks_commit, LACKS_COMMIT, false) || \
	BY_RULE(hello_checks_term, TERM(partner.log[partner.last]) > me.term, false))
#define DESCENDS BY_RULE(fork_is_no_descendant, \
	TERM(partner.log[partner.last]) >= TERM(me.log[me.last]), false)
#define PAST_MARK BY_RULE(fork_checks_mark, \
	TERM(partner.log[partner.last]) < me.mark_term && partner.commit > me.mark_index, false)
#define FORKED BY_RULE(fork_keeps_data, \
	WAS_FORCED && !DESCENDS && (behind || PAST_MARK), false)
#define WORKED_SINCE (id == 0 && diverged && TERM(me.log[me.last]) > lost_term)
inline receive_hello() {
	if
	:: FORKED -> assert(diverged || WITHOUT_YOU)
	:: !FORKED && behind && RULE(split_keeps_data, !WITHOUT_YOU) ->
		assert(me.outdated && !WORKED_SINCE);
		me.gone = true
	:: else ->
		assert(!WITHOUT_YOU || rolled_back || FAULT == FORCE_BOTH);
		/* No commit of the partner is overwritten without a word. */
		assert(FAULT != FORCE_OLD || WITHOUT_YOU || !LACKS_COMMIT);
		apart = apart && WITHOUT_YOU;
		me.waits = me.waits && BY_RULE(split_keeps_waiting, WITHOUT_YOU, false);
		me.outdated = me.outdated && (me.waits || apart)
	fi
}

inline copy_disk(source, target) {
	for (i : 0 .. LOG_SIZE - 1) { target.log[i] = source.log[i] }
	target.term = source.term;
	target.mark_term = source.mark_term;
	target.mark_index = source.mark_index;
	target.stored = source.stored;
	target.stored_commit = source.stored_commit
}

/* A rollback may lose the entries that neither disk now records as committed, and no others. */
inline roll_back() {
	if
	:: FAULT == FORCE_OLD -> lost_term = me.term; apart = true; restart(OTHER)
	:: else
	fi;
	copy_disk(backup, me);
	restart(id);
	me.outdated = true;
	rolled_back = true;
	chosen_last = (TWO_HISTORIES -> 0 : MAX(me.commit, partner.stored_commit));
	for (i : chosen_last + 1 .. LOG_SIZE - 1) { chosen[i] = 0 }
	skip
}

#define MAY_CAMPAIGN (ACTIVE(id) && !me.leads && me.term < TERMS && ROOM)
#define MAY_SHRINK (SETTLED && ROOM && KIND(CONFIG(id)) == BOTH_VOTE)
#define AFTER_JOINT (KIND(CONFIG(id)) == REMOVING -> REMOVED : HANDED_OVER)
#define ON_A_QUORUM (ONLY_VOTER(id) -> me.stored : \
	(VOTES(id) -> MIN(me.stored, me.match) : me.match))

proctype member(byte id) {
end:	do
	:: d_step { ACTIVE(id) && ONLY_VOTER(id) -> assert_complete() }
	:: d_step { !me.gone -> sync(id) }
	:: d_step { !me.gone -> restart(id) }
	:: d_step { /* adopt_term() */
		ACTIVE(id) && REACHES && partner.term > me.term ->
		follow(id, partner.term);
		sync(id) }
	:: d_step { /* It elects itself. */
		MAY_CAMPAIGN && ONLY_VOTER(id) -> lead() }
	:: d_step { /* It is elected with its partner's vote. */
		MAY_CAMPAIGN && !ONLY_VOTER(id) && (VOTES(id) || me.config > me.commit) &&
		REACHES && partner.term <= me.term && POSITION(id) >= POSITION(OTHER) ->
		lead();
		follow(OTHER, me.term);
		sync(OTHER) }
	:: d_step { /* raft_propose(): one write stands for a run of them. */
		me.leads && ROOM && KIND(me.log[me.last]) != WRITE -> propose(WRITE, 0) }
	:: d_step { /* core_handle_append() */
		FOLLOWED -> replicate() }
	:: d_step { /* acknowledge() */
		FOLLOWED && partner.term == me.term &&
		RULE(leaver_is_silent, VOTES(OTHER) || !partner.leaving) ->
		compare_logs();
		me.match = MIN(same, partner.stored) }
	:: d_step { /* core_advance_commit() */
		me.leads && TERM(me.log[ON_A_QUORUM]) == me.term ->
		bound = ON_A_QUORUM;
		commit_to(id, bound) }

	:: d_step { MAY_SHRINK -> hand_over(id) }
	:: d_step { MAY_SHRINK -> hand_over(OTHER) }
	:: d_step { /* `member remove` */
		MAY_SHRINK -> propose(BY_RULE(joint_removal, REMOVING, REMOVED), id) }
	:: d_step { /* `member remove` while alone */
		SETTLED && ROOM && HAS_LEARNER(id) -> propose(REMOVED, id) }
	:: d_step { /* configuration_leave_joint() */
		me.leads && ROOM && JOINT(id) && me.config <= me.commit ->
		propose(AFTER_JOINT, KEEPER(CONFIG(id))) }
	:: d_step { /* It promotes its partner, which must not be about to exit. */
		SETTLED && ROOM && HAS_LEARNER(id) &&
		RULE(promote_after_ack, me.match >= me.config) ->
		assert(!partner.leaving || rolled_back);
		propose(BOTH_VOTE, 0) }
	:: d_step { ONLY_VOTER(id) && !me.gone && !partner.gone ->
		behind = BEHIND; receive_hello() }
	:: d_step { /* After its first force, it has trimmed its log, and can't look an entry up. */
		ONLY_VOTER(id) && !me.gone && !partner.gone && WORKED_SINCE && !backup.mark_term ->
		behind = false; receive_hello() }

	:: d_step { /* `member down --force` */
		!me.gone && !recovered && !ONLY_VOTER(id) && me.term < TERMS && ROOM && MAY_SKIP ->
		member_down() }
	:: d_step { /* The same command ends the wait. */
		me.waits && (!me.outdated || FAULT == FORCE_OLD) && !recovered && MAY_SKIP ->
		mark_force();
		me.waits = false }
	:: d_step { /* update_voting() */
		!ONLY_VOTER(id) && me.config <= me.commit && me.mark_term ->
		me.mark_term = 0;
		me.mark_index = 0 }
	:: d_step { /* `recover` */
		!FAULT && !recovered && me.stored == me.last -> check_plain_recover() }
	:: d_step { /* `recover --force` while the partner is off. The partner then starts again. */
		!FAULT && !recovered && KIND(CONFIG(OTHER)) != REMOVED ->
		restart(id);
		restart(OTHER);
		me.gone = true;
		recovered = true }
	:: d_step { /* Member 0's disk is backed up. */
		id == 0 && !backup.term && me.stored == me.last &&
		(FAULT == FORCE_OLD -> KIND(CONFIG(id)) != REMOVED :
		 (FAULT == ROLLBACK && HAS_LEARNER(id))) ->
		copy_disk(me, backup) }
	:: d_step { id == 0 && backup.term && !rolled_back -> roll_back() }
	od
}

init { atomic {
	c_code {
		now.TERMS = atoi(getenv("TERMS"));
		now.ENTRIES = atoi(getenv("ENTRIES"));
		now.ALONE = atoi(getenv("ALONE"));
		now.FAULT = atoi(getenv("FAULT"));
		now.WITHOUT = atoi(getenv("WITHOUT"));
	};
	m[0].log[0] = ENTRY(1, (ALONE -> HANDED_OVER : BOTH_VOTE), 0);
	m[1].log[0] = m[0].log[0];
	m[0].term = 1; m[1].term = 1;
	m[0].leads = true;
	run member(0); run member(1)
} }
