/* leases.pml: a Spin model of a follower's read lease (raft/core/README.md). raft.pml explains
 * the notation.
 *
 * One follower of three voters asks for one lease. The model has no clock. It assumes only that a
 * promise which begins after the request outlasts the lease, and it ends when the lease expires.
 * The leader is new: an earlier leader has committed entry 1, and entry 2 is its own no-op. */

/* --- The rules. run.sh removes one at a time, and Spin must then find a violation. --- */

/* core_lease_grant(): a grant needs a commit in the leader's term, and the promises of a quorum,
 * from heartbeats that were sent after the request. */
#define grant_after_own_term 1
#define majority_promises 2
#define promise_after_request 3
/* lease_grant(): the leader promises too, and the grant's index includes early commits. */
#define leader_promises 4
#define grant_covers_early 5
/* core_promised(): a voter that has promised casts no vote, not even for itself. */
#define voter_keeps_promise 6
/* core_promise(): a promise lasts longer than a lease. */
#define lease_ends_first 7
/* raft_new(): a voter that starts acts as if it had promised. */
#define restart_promises 8
/* core_lease_limit(): the leader commits only what the holder has stored. */
#define commit_waits_for_holder 9
/* early_commit_passes_a_lease(): no other follower may commit early during the lease. */
#define no_early_commit 10
/* raft_lease(): the holder applies all that it has stored before it reads. */
#define read_covers_stored 11

/* --- State --- */

#define LEADER 0
#define HOLDER 1
#define THIRD 2
#define NOOP_INDEX 2
#define LAST_INDEX 4

#define RULE(name, condition) (WITHOUT == name || (condition))
#define BY_RULE(name, right, wrong) (WITHOUT == name -> (wrong) : (right))
#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define MAX(a, b) ((a) > (b) -> (a) : (b))

mtype = { no_promise, promised_before_request, promised_after_request };
#define NEW_PROMISE (requested -> promised_after_request : promised_before_request)

byte WITHOUT;
mtype promise[N] = no_promise;
byte stored[N];
bool voted[N];         /* The member has voted in a later term. */
byte chosen_last = 1;  /* The last index that any member has committed. */
bool leads = true, requested, granted;
bool follower_promised; /* The leader has counted a promise, so with itself it has a quorum. */
byte commit, announced, grant_index;

#define TERM_COMMITTED (commit >= NOOP_INDEX)
#define ON_A_QUORUM(x) ((stored[0] >= x) + (stored[1] >= x) + (stored[2] >= x) >= 2)

proctype voter(byte id) {
end:	do
	:: d_step { /* It stores the next entry. */
		!voted[id] && stored[id] < LAST_INDEX -> stored[id]++ }
	:: d_step { /* It answers a heartbeat with a promise. */
		id != LEADER && !voted[id] ->
		promise[id] = NEW_PROMISE;
		follower_promised = follower_promised || RULE(promise_after_request, requested) }
	:: d_step { /* Its promise expires. */
		RULE(lease_ends_first, promise[id] == promised_before_request) ->
		promise[id] = no_promise }
	:: d_step { /* It restarts. The holder would lose its lease, which ends the model. */
		id != HOLDER ->
		promise[id] = BY_RULE(restart_promises, NEW_PROMISE, no_promise);
		leads = leads && id != LEADER }
	:: d_step { /* It votes in a later term. */
		RULE(voter_keeps_promise, promise[id] == no_promise) ->
		voted[id] = true;
		leads = leads && id != LEADER }
	:: d_step { /* It wins that election, and commits without knowing of the lease. */
		voted[0] + voted[1] + voted[2] >= 2 -> chosen_last = LAST_INDEX + 1 }
	:: d_step { /* It commits early. */
		id == THIRD -> chosen_last = MAX(chosen_last, MIN(announced, stored[id])) }
	od
}

#define NEXT_COMMIT MAX(commit + 1, NOOP_INDEX)
proctype leader() {
end:	do
	:: d_step { /* core_advance_commit() */
		leads && ON_A_QUORUM(NEXT_COMMIT) &&
		RULE(commit_waits_for_holder, !granted || stored[HOLDER] >= NEXT_COMMIT) ->
		commit = NEXT_COMMIT;
		chosen_last = MAX(chosen_last, commit) }
	:: d_step { /* early_commit_announce() */
		leads && TERM_COMMITTED && RULE(no_early_commit, !granted) ->
		announced = stored[LEADER] }
	:: d_step { /* core_lease_grant() */
		leads && requested && !granted && RULE(grant_after_own_term, TERM_COMMITTED) &&
		RULE(majority_promises, follower_promised) ->
		granted = true;
		grant_index = BY_RULE(grant_covers_early, MAX(commit, announced), commit);
		promise[LEADER] = BY_RULE(leader_promises, NEW_PROMISE, promise[LEADER]) }
	od
}

/* The property: whenever the holder reads, it sees all that any member has committed. */
proctype holder() {
	requested = true;
end:	granted;
	assert(MAX(grant_index, BY_RULE(read_covers_stored, stored[HOLDER], 0)) >= chosen_last)
}

init { atomic {
	c_code { now.WITHOUT = atoi(getenv("WITHOUT")); };
	run voter(LEADER); run voter(HOLDER); run voter(THIRD);
	run leader();
	run holder()
} }
