/* held_state.h: the state of a file's held save, which is a copy of the pending changes that the
 * cluster stores but does not show yet.
 *
 * fs/writeback/held_save.c owns a held save, and makes each change to it. All other code asks the
 * functions below. The caller of each function holds the file's lock. */
#ifndef TALLY_FS_INODE_HELD_STATE_H
#define TALLY_FS_INODE_HELD_STATE_H

#include <stdbool.h>
#include <stdint.h>

struct handle;
struct inode;
struct request;

/* held_state.c lists the allowed transitions, and fs/writeback/README.md draws them. A "mark" is a
 * hold without content, sent after a bare truncation, which only flags the file as being saved. */
enum held_state {
	HELD_NONE, /* The file has no held save. */
	/* In the next three states, the handle whose close(2) has begun the save is still open. */
	HELD_STORING,    /* The command in flight stores a part of the save, or a mark. */
	HELD_OPEN,       /* The save waits for another part, or for RELEASE. */
	HELD_COMMITTING, /* The command in flight commits the save as it is stored. */
	/* The three states above become these at the RELEASE of the save's handle. */
	HELD_STORING_CLOSED,
	HELD_CLOSED,
	HELD_COMMITTING_CLOSED,
	HELD_STATES
};

struct held_save {
	enum held_state state;   /* Only held_save_move sets this field. */
	uint64_t number;         /* The id by which commands name the save. */
	const struct handle *by; /* The handle that has begun the save, until its RELEASE. */
	/* True if the file's pending changes differ from those that were sent last. */
	bool changed;
	bool cut_short; /* The rest of the save was dropped, so it must never be committed. */

	/* --- What the cluster has stored. --- */
	uint32_t parts;    /* Each close can add a part. A mark is no part. */
	uint64_t revision; /* The store's revision when it last accepted the save. */
	/* The times of the last change in the stored parts. If the cluster commits them because
	 * this daemon is unresponsive, the mtime identifies the resulting version, or the ctime
	 * does if a program has set the mtime. */
	int64_t mtime_ns, ctime_ns;
	uint64_t forced; /* The revision of the last such version that was noticed, or 0. */
	/* The size and CRC of the stored content. The size is 0 unless that is one range at 0. */
	uint64_t size;
	uint32_t crc;

	/* --- The command in flight. --- */
	bool only_marks; /* True if the command only marks the file as being saved. */
	bool probes;     /* True if the command is a probe (held_save_is_probing). */
	bool may_resend; /* True if the next command needs no probe. */
	uint64_t from;   /* The command omits the bytes before this offset, which are stored. */
	/* In HELD_COMMITTING_CLOSED, this request may already carry the file's next held save. */
	struct request *next;
};

/* Gives the save another state, and asserts that the move is allowed. */
void held_save_move(struct inode *n, enum held_state to);
bool held_save_may_move(enum held_state from, enum held_state to);
const char *held_state_name(enum held_state state);

bool held_save_exists(const struct inode *n);
/* These return whether the command in flight stores the save, and whether it commits the stored
 * save unchanged. Neither is true of a writeback that carries newer changes. */
bool held_save_is_storing(const struct inode *n);
bool held_save_is_committing(const struct inode *n);
/* Returns whether the file has a held save whose handle has had its RELEASE. */
bool held_save_is_closed(const struct inode *n);
/* Returns the handle that has begun the save, or NULL if there is no save or it is closed. */
const struct handle *held_save_handle(const struct inode *n);
/* Returns whether the file has a held save that stands for exactly its pending changes. */
bool held_save_is_current(const struct inode *n);
/* Returns whether the rest of the save was dropped while a part of it was in flight. */
bool held_save_is_cut_short(const struct inode *n);
/* Returns whether the cluster has stored content, which it can commit without this mount. */
bool held_save_has_parts(const struct inode *n);
/* Returns the id by which commands name the save, or 0 if there is none. */
uint64_t held_save_number(const struct inode *n);
/* Returns the store's revision when it last accepted the save. */
uint64_t held_save_revision(const struct inode *n);
/* Returns whether the command in flight leaves out the file's content. A mark does, and so does the
 * commit of stored parts. */
bool held_save_omits_content(const struct inode *n);
/* Returns the request that carries the file's next held save (held_save_send_next), or NULL. */
struct request *held_save_next(const struct inode *n);

#endif
