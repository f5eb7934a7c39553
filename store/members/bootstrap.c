/* bootstrap.c: encodes join requests and their answers, and decides how a new node gets its id. An
 * incarnation is the random ID of a data directory, and the origin is a hash of cluster=. Nodes
 * note which incarnation first used each name, to recognize a member that lost its data. A founder
 * is an empty node that creates the cluster. A node that `needs_slot` must be admitted by a leader.
 *
 * Both messages are payloads of PEER_JOIN. Integers are little-endian, and `bytes` is a u32
 * length followed by the data.
 *
 *   request  u8 JOIN_REQUEST, u64 incarnation, u64 origin, u64 cluster id, u64 id, u64 challenge,
 *            u8 needs_slot (0 or 1), bytes name, bytes address;
 *            optionally u64 cluster id, term, index and time of the last change,
 *            u8 is_partial, bytes DATA
 *   answer   u8 JOIN_ANSWER, u64 requester's incarnation, u64 incarnation, u64 cluster id,
 *            u64 challenge, u8 verdict, bytes name, bytes members;
 *            optionally u8 has_last_change
 *
 * In a valid message, the requester's incarnation is not 0, and the name has 1 to STORE_NAME_MAX
 * - 1 bytes. The verdict is known. Later bytes are ignored. */
#include "store/members/bootstrap.h"

#include "base/assertion.h"
#include "base/shell_word.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

void join_request_encode(const struct join_request *a, struct writer *w)
{
	writer_u8(w, JOIN_REQUEST);
	writer_u64(w, a->incarnation);
	writer_u64(w, a->origin);
	writer_u64(w, a->cluster_id);
	writer_u64(w, a->id);
	writer_u64(w, a->challenge);
	writer_u8(w, a->needs_slot);
	writer_string(w, a->who.name);
	writer_string(w, a->who.address);
	if (a->last.cluster_id == 0)
		return;
	writer_u64(w, a->last.cluster_id);
	writer_u64(w, a->last.at.term);
	writer_u64(w, a->last.at.index);
	writer_u64(w, (uint64_t)a->last.time_ns);
	writer_u8(w, a->last.is_partial);
	writer_string(w, a->data);
}

/* Reads the optional end of a request. Bytes that don't form one are ignored. */
static void read_last_change(struct reader *r, struct join_request *a)
{
	struct last_change last = {.cluster_id = reader_u64(r)};
	char data[JOIN_DATA_BYTES];
	last.at.term = reader_u64(r);
	last.at.index = reader_u64(r);
	last.time_ns = (int64_t)reader_u64(r);
	const uint8_t is_partial = reader_u8(r);
	last.is_partial = is_partial == 1;
	if (!reader_text(r, data, sizeof(data)) || r->failed || last.cluster_id == 0 ||
	    is_partial > 1)
		return;
	a->last = last;
	snprintf(a->data, sizeof(a->data), "%s", data);
}

int join_request_decode(struct span bytes, struct join_request *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct join_request a = {0};
	if (reader_u8(&r) != JOIN_REQUEST)
		reader_fail(&r);
	a.incarnation = reader_u64(&r);
	a.origin = reader_u64(&r);
	a.cluster_id = reader_u64(&r);
	a.id = reader_u64(&r);
	a.challenge = reader_u64(&r);
	uint8_t wants = reader_u8(&r);
	a.needs_slot = wants == 1;
	if (!reader_text(&r, a.who.name, sizeof(a.who.name)) ||
	    !reader_text(&r, a.who.address, sizeof(a.who.address)))
		return -EBADMSG;
	if (r.failed || wants > 1 || a.incarnation == 0 || a.who.name[0] == '\0')
		return -EBADMSG;
	read_last_change(&r, &a);
	*out = a;
	return 0;
}

void join_answer_encode(const struct join_answer *a, struct writer *w)
{
	writer_u8(w, JOIN_ANSWER);
	writer_u64(w, a->asked);
	writer_u64(w, a->incarnation);
	writer_u64(w, a->cluster_id);
	writer_u64(w, a->challenge);
	writer_u8(w, a->verdict);
	writer_string(w, a->name);
	writer_bytes(w, a->members.data, a->members.size);
	if (a->has_last_change)
		writer_u8(w, 1);
}

int join_answer_decode(struct span bytes, struct join_answer *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct join_answer a = {0};
	if (reader_u8(&r) != JOIN_ANSWER)
		reader_fail(&r);
	a.asked = reader_u64(&r);
	a.incarnation = reader_u64(&r);
	a.cluster_id = reader_u64(&r);
	a.challenge = reader_u64(&r);
	a.verdict = reader_u8(&r);
	if (!reader_text(&r, a.name, sizeof(a.name)))
		return -EBADMSG;
	a.members = reader_bytes(&r, bytes.size);
	if (r.failed || a.asked == 0 || a.name[0] == '\0' || a.verdict == 0 ||
	    a.verdict > JOIN_LAST)
		return -EBADMSG;
	a.has_last_change = reader_u8(&r) == 1;
	*out = a;
	return 0;
}

/* --- recording which data directory (incarnation) first used each member name --- */

static struct join_note *note_of(struct join_notes *n, const char *name)
{
	for (uint32_t i = 0; i < n->count; i++)
		if (strcmp(n->of[i].name, name) == 0)
			return &n->of[i];
	return NULL;
}

static struct join_note *note_add(struct join_notes *n, const char *name, uint64_t incarnation)
{
	ASSERT(n->count < STORE_MEMBERS_MAX);
	struct join_note *made = &n->of[n->count++];
	*made = (struct join_note){.incarnation = incarnation};
	snprintf(made->name, sizeof(made->name), "%s", name);
	return made;
}

/* Notes the incarnation under `name`, unless that is taken. If *added, save `n` before replying. */
enum join_verdict join_notes_take(struct join_notes *n, const char *name, uint64_t incarnation,
				  bool *added)
{
	const struct join_note *known = note_of(n, name);
	*added = false;
	if (n->lost || (known && known->incarnation != incarnation) ||
	    (!known && n->count == STORE_MEMBERS_MAX))
		return JOIN_TAKEN;
	if (known)
		return known->founder ? JOIN_FOUNDED : JOIN_NOTED;
	note_add(n, name, incarnation);
	*added = true;
	return JOIN_NOTED;
}

/* Records that the node with this incarnation (data directory ID) is a founder of the cluster that
 * this node is founding. */
static void join_notes_add_founder(struct join_notes *n, const char *name, uint64_t incarnation)
{
	struct join_note *known = note_of(n, name);
	if (!known && n->count < STORE_MEMBERS_MAX)
		known = note_add(n, name, incarnation);
	if (known && known->incarnation == incarnation)
		known->founder = true;
}

/* --- the node that requests to join --- */

void join_begin(struct join *j, const struct store_member *list, uint32_t count, const char *name,
		uint64_t incarnation, uint64_t origin)
{
	*j = (struct join){.incarnation = incarnation, .origin = origin, .majority = count / 2 + 1};
	for (uint32_t i = 0; i < count; i++) {
		if (strcmp(list[i].name, name) == 0)
			j->self = list[i];
		else
			memcpy(j->others[j->others_count++].name, list[i].name,
			       sizeof(list[i].name));
	}
}

void join_make_request(const struct join *j, struct join_request *out)
{
	*out = (struct join_request){.incarnation = j->incarnation,
				     .origin = j->origin,
				     .challenge = j->challenge,
				     .needs_slot = j->needs_slot,
				     .who = j->self};
}

static bool is_founder(const struct join_heard *o)
{
	return o->answered && o->noted && !o->runs;
}

/* Decides whether an empty node may use the member id derived from its name, unless it needs the
 * leader's admission (needs_slot). The danger is a member that lost its disk, and would vote again
 * under its old id. So a founder counts itself towards the majority, but a node that finds the
 * cluster running without it needs a majority of others (README.md has the proof). Founding waits
 * for all answers or a timeout (`waited`), in case a slow member has data. */
enum join_outcome join_decide(const struct join *j, bool waited)
{
	uint32_t founders = 0, running = 0, noted = 0, noted_running = 0;
	bool founded = false;
	if (j->needs_slot)
		return JOIN_GO_ON;
	for (uint32_t i = 0; i < j->others_count; i++) {
		const struct join_heard *o = &j->others[i];
		founders += is_founder(o);
		running += o->answered && o->runs;
		noted += o->answered && o->noted;
		founded |= o->founded;
		noted_running += o->answered && o->runs && o->noted;
	}
	/* A node uses the member id derived from its name only after a majority has recorded its
	 * incarnation, the random ID of its data directory. So the node is recognized if it later
	 * returns without its data. */
	if (founded && noted + 1 >= j->majority)
		return JOIN_INITIAL;
	if (running > 0)
		return noted_running >= j->majority ? JOIN_INITIAL : JOIN_GO_ON;
	bool all = founders == j->others_count;
	return founders + 1 >= j->majority && (all || waited) ? JOIN_INITIAL : JOIN_GO_ON;
}

static struct join_heard *find_heard(struct join *j, const char *name)
{
	for (uint32_t i = 0; i < j->others_count; i++)
		if (strcmp(j->others[i].name, name) == 0)
			return &j->others[i];
	return NULL;
}

/* Remembers an answer for the status line, as the reason why this node is still waiting to join. */
static void remember_verdict(struct join *j, const struct join_answer *a)
{
	/* Only the leader can admit a node, so an inconclusive answer from another member does not
	 * replace an earlier one, unless that was "not a member". */
	bool from_leader = a->challenge != 0 || a->verdict == JOIN_GRANTED;
	bool vague = a->verdict == JOIN_TAKEN || a->verdict == JOIN_RUNS || a->verdict == JOIN_WAIT;
	if (!from_leader && vague && j->last != 0 && j->last != JOIN_STRANGER)
		return;
	j->last = (enum join_verdict)a->verdict;
	memcpy(j->last_name, a->name, sizeof(j->last_name));
}

/* Records an answer, and decides whether this node may now start, and under which kind of id. */
enum join_outcome join_receive(struct join *j, const struct join_answer *a, bool waited)
{
	struct join_heard *o = find_heard(j, a->name);
	if (a->asked != j->incarnation)
		return JOIN_GO_ON;
	if (a->challenge) {
		j->challenge = a->challenge;
		j->needs_slot = true;
	}
	if (o) {
		o->answered = true;
		o->incarnation = a->incarnation;
		o->runs = a->cluster_id != 0;
		o->noted = a->verdict == JOIN_NOTED || a->verdict == JOIN_FOUNDED;
		o->founded |= a->verdict == JOIN_FOUNDED && a->cluster_id == j->origin;
	}
	if (a->verdict != JOIN_NOTED)
		remember_verdict(j, a);
	switch ((enum join_verdict)a->verdict) {
	case JOIN_GRANTED:
		return a->cluster_id != 0 ? JOIN_ADMITTED : JOIN_GO_ON;
	case JOIN_TAKEN:
	case JOIN_RUNS:
	case JOIN_STRANGER:
	case JOIN_ALIVE:
		/* After a refusal by an initial member, only the leader can admit this node. */
		j->needs_slot |= o != NULL;
		return JOIN_GO_ON;
	case JOIN_NOTED:
	case JOIN_FOUNDED:
	case JOIN_WAIT:
	case JOIN_DIFFERS:
		break;
	}
	return join_decide(j, waited);
}

void join_record_founders(const struct join *j, struct join_notes *notes)
{
	for (uint32_t i = 0; i < j->others_count; i++)
		if (is_founder(&j->others[i]))
			join_notes_add_founder(notes, j->others[i].name, j->others[i].incarnation);
}

bool join_heard_cluster(const struct join *j)
{
	for (uint32_t i = 0; i < j->others_count; i++)
		if (j->others[i].runs)
			return true;
	return j->needs_slot;
}

/* Lists the names of the initial members that have not answered, as far as they fit into `out`. */
static void list_silent(const struct join *j, char *out, size_t size)
{
	size_t at = 0;
	out[0] = '\0';
	for (uint32_t i = 0; i < j->others_count && at < size; i++)
		if (!j->others[i].answered)
			at += (size_t)snprintf(out + at, size - at, "%s%s", at > 0 ? ", " : "",
					       j->others[i].name);
}

void join_waits_for(const struct join *j, char *out, size_t size)
{
	char silent[120];
	list_silent(j, silent, sizeof(silent));
	if (j->last == JOIN_ALIVE)
		snprintf(out, size,
			 "refused: a member named %s is alive, according to %s; change this node's "
			 "name=",
			 j->self.name, j->last_name);
	else if (j->last == JOIN_STRANGER)
		snprintf(out, size, "not a member: waits for tallyctl member add %s %s",
			 shell_word(j->self.name).text, j->self.address);
	else if (j->last == JOIN_DIFFERS)
		snprintf(out, size,
			 "%s was started with another cluster=; use the same list on all initial "
			 "members",
			 j->last_name);
	else if (j->needs_slot && j->last == 0)
		snprintf(out, size,
			 "this node has lost its data: waiting for a leader to readmit it%s%s%s",
			 silent[0] ? " (no answer from " : "", silent, silent[0] ? ")" : "");
	else if (j->needs_slot && j->last == JOIN_WAIT)
		snprintf(out, size, "waiting to be admitted as %s", j->self.name);
	else if (j->needs_slot && j->last == JOIN_RUNS)
		snprintf(out, size,
			 "new: waiting for the leader to admit it to the cluster, according to %s",
			 j->last_name);
	else if (j->needs_slot)
		snprintf(out, size,
			 "its data is new, but %s was a member before, according to %s: waiting "
			 "for a leader to readmit it%s%s%s",
			 j->self.name, j->last_name, silent[0] ? " (no answer from " : "", silent,
			 silent[0] ? ")" : "");
	else
		snprintf(out, size, "new: waits for the other members to answer%s%s",
			 silent[0] ? ": " : "", silent);
}
