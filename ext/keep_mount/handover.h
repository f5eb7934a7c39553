/* handover.h: the shared memory that the keeper holds from one daemon to the next.
 *
 * The memory is a sparse memfd of mode 0600, so only the parts in use take space. One process uses
 * it at a time: the daemon, or else the keeper. A process can be killed between any two writes to
 * it.
 *
 * A keeper may be older than the daemon. So `struct handover` must never change, except for its
 * last field, whose layout has a version of its own. */
#ifndef TALLY_EXT_KEEP_MOUNT_HANDOVER_H
#define TALLY_EXT_KEEP_MOUNT_HANDOVER_H

#include <linux/fuse.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define HANDOVER_SLOT_BYTES 8192u
/* A thread waits for one request at a time, and Linux has at most this many threads. */
#define HANDOVER_REQUESTS (1u << 22)
/* The limit for the low half of node ids and of the ids of open files (node_ids.h). */
#define HANDOVER_IDS (1u << 24)
#define HANDOVER_STATE_BYTES (UINT64_C(32) << 30)

/* The keeper has answered this unlock with success, and the next daemon must carry it out. */
#define SLOT_UNLOCKED 2u

/* The kernel copies each request straight into a slot, so no kill can lose one. */
struct request_slot {
	/* The store's revision when a daemon began to work on the request, or 0 if none has. */
	_Atomic uint64_t revision;
	atomic_uint refs; /* The daemon frees the slot when this count drops to 0. */
	_Atomic uint32_t
		refused; /* This is 1 if the keeper has failed the request, or SLOT_UNLOCKED. */
	struct fuse_in_header in; /* Its field `unique` is 0 if the slot is free. */
	/* The arguments. Those of a large WRITE or SETXATTR are cut off. */
	char body[HANDOVER_SLOT_BYTES - 16 - sizeof(struct fuse_in_header)];
};
_Static_assert(sizeof(struct request_slot) == HANDOVER_SLOT_BYTES, "slots fill whole pages");

struct handover {
	_Atomic uint32_t slots_count; /* The slots from this index on were never used. */
	/* The keeper fills the next three arrays while it refuses requests. The index is the low
	 * half of an id. */
	_Atomic uint64_t forgotten[HANDOVER_IDS]; /* The lookups that the kernel has forgotten. */
	_Atomic uint64_t released[HANDOVER_IDS];  /* The id of a handle that was closed. */
	/* The id of a handle whose write or close has failed. Its bits are inverted if no mapped
	 * page was refused. */
	_Atomic uint64_t refused[HANDOVER_IDS];
	_Alignas(HANDOVER_SLOT_BYTES / 2) struct request_slot slots[HANDOVER_REQUESTS];
	char state[HANDOVER_STATE_BYTES]; /* Only daemons use this part (internal.h). */
};

/* Returns the descriptor of new, zeroed memory, or a negative errno. */
int handover_create(void);
/* Maps the memory. Returns NULL if that fails, or if it has another size. */
struct handover *handover_map(int fd);
/* Unmaps the memory. `h` may be NULL. */
void handover_unmap(struct handover *h);

/* Returns whether the kernel waits for a reply to this kind of request. */
bool handover_needs_reply(const struct fuse_in_header *in);
/* Returns the id of the open file or directory that a request names, or 0. */
uint64_t handover_handle_of(const struct fuse_in_header *in);
/* Answers a request with 0 or a negative errno. Returns false if it was answered before. */
bool handover_reply(int device, uint64_t unique, int error);

#endif
