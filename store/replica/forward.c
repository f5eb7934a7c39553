/* forward.c: the format of a PEER_PROPOSE frame, in which a follower forwards writes to the leader.
 * Expiry times are on the leader's clock. Integers are little-endian.
 *
 *   u32 0, u64 term, then for each command: i64 expires_ns, u32 length, the command
 *
 * A follower that does not know the leader's clock yet sends only the lengths and the commands. A
 * length is never 0.
 *
 * The leader's clock travels in fields that Raft does not use: `round` of an append, and `log_term`
 * of a heartbeat. */
#include "store/replica/forward.h"

#include "base/assertion.h"

/* This limit of 73 years exceeds any real monotonic clock, and keeps sums from overflowing. */
#define CLOCK_NS_MAX (INT64_MAX / 4)

void forward_clock_stamp(struct raft_message *m, int64_t now_ns)
{
	if (m->type == RAFT_APPEND)
		m->round = (uint64_t)now_ns;
	else if (m->type == RAFT_HEARTBEAT)
		m->log_term = (uint64_t)now_ns;
}

void forward_clock_note(struct forward_clock *clock, const struct raft_message *m, int64_t now_ns)
{
	uint64_t leader_ns = m->type == RAFT_APPEND      ? m->round
			     : m->type == RAFT_HEARTBEAT ? m->log_term
							 : 0;
	if (leader_ns != 0 && leader_ns <= CLOCK_NS_MAX)
		*clock = (struct forward_clock){m->term, (int64_t)leader_ns - now_ns};
}

void forward_add(struct writer *frame, const struct forward_clock *clock, uint64_t term,
		 struct span command, int64_t expires_ns)
{
	ASSERT(command.size > 0);
	if (clock->term == term && frame->size == 0) {
		writer_u32(frame, 0);
		writer_u64(frame, term);
	}
	if (clock->term == term)
		writer_u64(frame, (uint64_t)(expires_ns + clock->ahead_ns));
	writer_bytes(frame, command.data, command.size);
}

void forward_each(struct span frame, uint64_t term, int64_t now_ns,
		  bool (*take)(void *ctx, struct span command), void *ctx)
{
	struct reader r = reader_over(frame.data, frame.size);
	bool expires = reader_u32(&r) == 0; /* Only a frame with expiry times starts with 0. */
	if (!expires)
		r = reader_over(frame.data, frame.size);
	else if (reader_u64(&r) != term)
		return;
	while (reader_left(&r) > 0) {
		int64_t expires_ns = expires ? (int64_t)reader_u64(&r) : INT64_MAX;
		struct span command = reader_bytes(&r, RAFT_ENTRY_BYTES_MAX);
		if (command.size == 0 || (now_ns < expires_ns && !take(ctx, command)))
			return;
	}
}
