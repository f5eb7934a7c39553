/* replay_window.h: detects replayed frames of one sender, with a boot epoch and a sliding window
 * of sequence numbers (RFC 6479). Private to raft/transport.
 *
 * Sequence numbers have gaps, because a sender uses one counter for all peers. Reconnecting can
 * reorder frames. So an unseen number is accepted if it is less than PEER_WINDOW_FRAMES below
 * the highest. */
#ifndef TALLY_RAFT_TRANSPORT_REPLAY_WINDOW_H
#define TALLY_RAFT_TRANSPORT_REPLAY_WINDOW_H

#include <stdint.h>

#define PEER_WINDOW_FRAMES 4096u
#define PEER_WINDOW_WORDS (PEER_WINDOW_FRAMES / 64u + 1u)

struct peer_window {
	uint64_t epoch;
	/* The highest frame sequence number accepted since the sender last started. */
	uint64_t top;
	uint64_t seen[PEER_WINDOW_WORDS];
};

enum peer_window_verdict {
	PEER_WINDOW_NEW,       /* The frame is new, and is now marked as seen. */
	PEER_WINDOW_OLD_EPOCH, /* The frame comes from an earlier boot of the sender. */
	/* The frame was received before, or is too old for the window. */
	PEER_WINDOW_SEEN
};

/* Checks a frame's sequence number, and marks it as seen. Pass only authenticated frames, because a
 * forged number could advance the sliding window of accepted numbers. A zeroed window has seen no
 * frames. */
enum peer_window_verdict replay_window_accept(struct peer_window *w, uint64_t epoch, uint64_t seq);

#endif
