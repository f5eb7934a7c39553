/* command.h: what the cluster agrees on. A command is one atomic change of the store: one log
 * entry, at most one revision.
 *
 * Everything that could differ between nodes is stamped into the command before it is proposed: who
 * asks, the time, the identity. The wire format stands as a table in command.c. */
#ifndef TALLY_STORE_COMMAND_COMMAND_H
#define TALLY_STORE_COMMAND_COMMAND_H

#include "store/command/author.h"
#include "store/command/file_lock.h"
#include "store/command/rights.h"
#include "store/mvcc/mvcc.h"

enum command_type {
	/* a handle's changes to a file, which it may create: see the fields below */
	COMMAND_WRITE = 1,
	COMMAND_MKDIR = 2,   /* key, mode */
	COMMAND_RMDIR = 3,   /* key */
	COMMAND_UNLINK = 4,  /* key */
	COMMAND_RENAME = 5,  /* key -> key2, rename_flags */
	COMMAND_SYMLINK = 6, /* key, target in key2 */
	/* key, mode (fifo, socket, device, empty regular file), rdev; exclusive */
	COMMAND_MKNOD = 7,
	COMMAND_SETATTR = 8, /* set_mask and its fields; size too. An empty mask is chown(-1, -1) */
	COMMAND_SETXATTR = 9,     /* key2: name; value; xattr_flags */
	COMMAND_REMOVEXATTR = 10, /* key2: name */
	/* value: the next chunk of a write too large for one entry; stage, stage_chunk */
	COMMAND_STAGE = 11,
	COMMAND_PUT = 12, /* key, value: the whole file; makes missing parents */
	/* key: a file, link or empty directory; with recursive, a directory and all below it,
	 * too */
	COMMAND_DELETE = 13,
	/* value: pairs of (key, value), each a length-prefixed string: many puts in one revision */
	COMMAND_LOAD = 14,
	COMMAND_RESERVE =
		/* key: it is absent, and the issuer alone may make it exclusively; or, with
		 * reservation, gives that one back */
	15,
	COMMAND_COMPACT =
		/* revision: history below it goes; -ENODATA if that is so already, -ENOENT if it is
		 * still to come, -EALREADY if a draft needs it */
	16,
	COMMAND_TXN = 17,         /* value: a transaction, txn.h */
	COMMAND_LEASE_GRANT = 18, /* lease, ttl_s; -EEXIST, -ENOSPC: there are LEASES_MAX */
	COMMAND_LEASE_REVOKE =
		/* lease: it ends, and all keys attached to it are deleted. renewals: -ESTALE if it
		 * has another number; 0: whatever */
	19,
	COMMAND_LEASE_KEEPALIVE = 20, /* lease: its time begins anew */
	/* Of locks (lock.h): lock, lock_flags, lock_request; -EIO if there is no such session. */
	/* count: 1 if it is granted, 0 if it waits as lock_request; -EAGAIN without LOCK_WAITS;
	 * -EDEADLK, -ENOLCK */
	COMMAND_LOCK = 21,
	COMMAND_UNLOCK = 22, /* count: how many locks of that handle are left; -ENOLCK */
	/* what waits as lock_request does so no longer; count: 1 if the lock is held, 0 if not */
	COMMAND_LOCK_CANCEL = 23,
	COMMAND_LINK = 24, /* key: a new name of the file `ino`; -ESTALE, -EPERM, -EMLINK */
	/* numbers: so many inode numbers for the issuer to use; count tells the first */
	COMMAND_NUMBERS = 30,
	COMMAND_DRAFT = 31, /* lease: the draft; value: a step, draft.h; quota, room */
	/* hold, hold_index, hold_publishes: the held save ends, if it is still there */
	COMMAND_HOLD_END = 40,
};

enum command_set {
	SET_MODE = 1,
	SET_UID = 2,
	SET_GID = 4,
	SET_SIZE = 8,
	SET_ATIME = 16,
	SET_MTIME = 32,
	SET_ATIME_NOW = 64, /* clock_ns */
	SET_MTIME_NOW = 128
};

#define SET_PERMISSIONS (SET_MODE | SET_UID | SET_GID)

enum command_write_flag {
	WRITE_CREATE = 1, /* make the file if it is not there */
	WRITE_EXCL = 2,   /* ... and fail with -EEXIST if it is */
	/* the last range lands at the end as it is at commit, after all else; its offset is
	 * ignored */
	WRITE_APPEND = 4,
	/* PUT: the key is attached to the lease; without it, it is detached from the one it has */
	WRITE_LEASED = 16,
	WRITE_NUMBERED =
		32, /* with WRITE_CREATE: the target is found by key; if it is made, it gets the number `ino`, if the issuer was given it (NUMBERS) in
				the same boot and has not used it yet, else a fresh one. Its group is `gid`, as the issuer made it earlier: the
				directory may have got the set-group-ID bit since. If another file has the key, the two
				merge or the result is -EEXIST (merge.c) */
	/* WRITE: -EIO if there is no such lease: what it held locked may be another's by now */
	WRITE_FENCED = 64,
	/* the ranges are in the stage, encoded as below, cut into chunks; of a PUT: the value is */
	WRITE_STAGED = 8
};

/* These write_flags of a WRITE concern held saves (hold.h). Each needs WRITE_NAMES_HOLD. */
enum command_hold_flag {
	/* The command has hold.number and hold_parts. If it is applied, it ends that hold. */
	WRITE_NAMES_HOLD = 1 << 12,
	/* The command is checked and stored as that hold, and not applied. -EBUSY: holds have no
	 * room. */
	WRITE_HOLD = 1 << 13,
	/* With WRITE_HOLD: nothing was written yet. Only the holder can publish such a hold. */
	WRITE_MARK = 1 << 14,
	/* The command publishes exactly what is held. If another node has published that already,
	 * the result is the file as it is now, and `merged`. */
	WRITE_AS_HELD = 1 << 15
};

/* The holder chooses the number, which is not 0 and unique in its boot. */
struct hold_id {
	uint64_t origin;
	uint64_t epoch;
	uint64_t number;
};

enum command_lock_flag {
	LOCK_WAITS = 1, /* LOCK: until it is granted */
	/* UNLOCK: whatever was set on the file through the handle, by any owner, of either kind */
	LOCK_BY_HANDLE = 2
};

/* Identifies an operation for exactly-once application (dissertation, 6.3): applied the first time
 * it is met, skipped after that. */
struct command_id {
	uint64_t origin;   /* the node that took the operation from a client */
	uint64_t epoch;    /* that node's boot */
	uint64_t sequence; /* counts its operations from 1 */
	uint64_t floor;    /* the origin waits for no operation below this one any more */
};
/* sequence - floor stays below this (the origin holds back), so a session's memory is bounded. */
#define COMMAND_WINDOW 4096u

/* Names that a file can have. Each change of the file puts a record under every one of them. A LOAD
 * or TXN that puts a file by two of them is -EINVAL. */
#define COMMAND_LINKS_MAX 1000u

/* Inode numbers that are given out at a time. */
#define COMMAND_NUMBERS_COUNT 256u

struct command_range {
	uint64_t offset;
	struct span data;
};

/* SETXATTR of an access ACL: who asks is not in the file's group, so set-group-ID goes, as with
 * chmod(2). */
#define COMMAND_XATTR_OUTSIDER (1u << 16)

#define COMMAND_RANGES_MAX 65536u
#define COMMAND_NO_TRUNCATE UINT64_MAX

/* Limits in bytes, by which apply refuses a command with -ENOSPC (docs/internals/room.md).
 * A limit of 0 allows any amount. */
struct command_budget {
	uint64_t live_max; /* the live data may grow up to this */
	/* the live data that the user shares with the others, as in store/state/user_share.h */
	uint64_t shared;
	uint64_t revision_max; /* the records of the command's revision */
	/* the sum that all commands have stored (ledger.h) may rise to this */
	uint64_t written_max;
	/* Live data and history take this much before history goes. 0: the user has no account. */
	uint64_t capacity;
	uint64_t written_free; /* until the sum reaches this, the user's account is not looked at */
};

struct command {
	uint8_t type; /* enum command_type */
	struct command_id id;
	/* when the leader proposed it, by the clocks of a majority: dates the revision */
	int64_t time_ns;
	/* the issuer's clock: dates the files. 0, in log entries of older versions: the revision's
	 * time does */
	int64_t clock_ns;
	uint32_t uid; /* who asks: the owner of what it makes */
	uint32_t gid;
	struct span key;
	struct span key2;
	struct span value;
	/* The inode numbers of the directories that must be the parents of `key` and `key2` when
	 * the command is applied. 0: not checked. -ESTALE if another directory, a file or nothing
	 * is there by then, whatever else would be wrong. A WRITE that finds its file by `ino`
	 * ignores them. */
	uint64_t dir_ino;
	uint64_t dir2_ino;
	/* If not 0, the target is the file with this number wherever it is now (it may have been
	 * renamed since); -ESTALE if it is gone. If 0, the target is found by key. */
	uint64_t ino;
	uint32_t mode;
	/* MKDIR, MKNOD and a WRITE that makes its file: taken away from `mode`, unless the
	 * directory has a default ACL (acl.h). */
	uint64_t umask;
	uint64_t rdev;
	uint32_t
		/* enum command_set; WRITE applies it too, except SET_SIZE, after the content
		 * (attributes set on a file not yet published) */
		set_mask;
	uint32_t set_uid;
	uint32_t set_gid;
	uint64_t size;
	int64_t atime_ns;
	int64_t mtime_ns;
	uint32_t rename_flags; /* RENAME_NOREPLACE, RENAME_EXCHANGE of renameat2(2) */
	/* XATTR_CREATE, XATTR_REPLACE of setxattr(2); COMMAND_XATTR_OUTSIDER */
	uint32_t xattr_flags;
	bool recursive;
	/* of a DELETE in logs of older versions: every key that begins with `key` goes */
	bool prefix;
	/* WRITE: the file is first cut to truncate_to (unless COMMAND_NO_TRUNCATE, or it is shorter
	 * already), then the ranges are laid over it in order, then it grows with zeros to
	 * extend_to if it is shorter. With WRITE_APPEND the last range comes after all that, at the
	 * end. */
	uint32_t write_flags;
	uint64_t truncate_to;
	uint64_t extend_to;
	const struct command_range *ranges;
	uint32_t ranges_count;
	/* WRITE: the revision (modified.main) of the version of the file that the writers started
	 * from; 0: not known. If since then others did nothing to its content but append
	 * (WRITE_APPEND), truncate_to does not remove what they appended. Those bytes follow the
	 * other ranges and the zeros, and the last range of a WRITE_APPEND follows them. If the
	 * content was changed in another way, truncate_to removes everything behind it, as with 0.
	 * -EFBIG if more than 64 MiB were appended. */
	uint64_t base;
	/* WRITE: when the writers made their last change. That becomes the file's ctime, and if the
	 * file is made, its directory's times, so that they don't move when the change is
	 * committed. Times that are there and are not earlier make way for clock_ns, as with 0. */
	int64_t changed_ns;
	/* The stage's number, which is the sequence of the operation that it belongs to; origin and
	 * epoch as in id. A stage is dropped once its origin's floor has passed that number, or a
	 * newer epoch has come. */
	uint64_t stage;
	/* STAGE: which chunk this is, from 0. With WRITE_STAGED: how many chunks there must be
	 * (-EIO if there are not); 0: not checked. */
	uint32_t stage_chunk;
	/* The sequence of a RESERVE of the same origin and epoch. WRITE: makes the key that was
	 * reserved, which ends the reservation; if it is gone, or the key has been made by somebody
	 * else meanwhile, this is a WRITE like any other. RESERVE: that reservation ends; key is
	 * empty; -ENOENT if there is none. 0: none. While a reservation lasts (60 s, and no longer
	 * than its origin's boot), another RESERVE, a WRITE with WRITE_EXCL, MKDIR, SYMLINK, MKNOD
	 * and RENAME with RENAME_NOREPLACE fail on its key with -EEXIST, and a directory cannot
	 * come there (-ENOTDIR); whatever else makes the key succeeds, and ends it. A RESERVE fails
	 * with -EBUSY when the user has its share of 4096. */
	uint64_t reservation;
	uint64_t revision; /* COMPACT: not 0 */
	/* LEASE_*; PUT with WRITE_LEASED: -ENOENT if there is none; WRITE with WRITE_FENCED */
	uint64_t lease;
	uint32_t ttl_s;
	uint64_t renewals;
	uint32_t numbers; /* NUMBERS: COMMAND_NUMBERS_COUNT */
	struct lock lock;
	uint8_t lock_flags; /* enum command_lock_flag */
	uint64_t lock_request;
	/* WRITE: the size of the file as of `base`: what lies behind that was appended since */
	uint64_t base_size;
	/* DRAFT: the most live data that it may lead to; 0: any. The store stamps it, like the
	 * next */
	uint64_t quota;
	/* DRAFT, and LEASE_REVOKE with an author: the bytes that the disks still take */
	uint64_t room;
	/* The store stamps the node, and unless it is `known`, the user by `uid`. Format 2 has no
	 * author. */
	struct author author;
	/* The store stamps this from format 4 on. Apply then checks rights and room by the fields
	 * below. Without it the fields are not encoded, and apply does exactly what version 0.2.0
	 * does. */
	bool checked;
	struct command_budget budget; /* the store stamps it */
	/* In a WRITE, the caller is the user who created the file or set its attributes. */
	struct rights rights;
	/* The caller is not in the file's group, so a write or a chown takes set-group-ID away. */
	bool outsider;
	/* With WRITE_NUMBERED: other users than its creator have used the new file. */
	bool shared;
	/* With WRITE_NUMBERED: the access ACL that the file inherited when it was created, or
	 * nothing. */
	struct span acl;
	/* WRITE: the file's permissions when its writer set the mode. If mode or ACL differ by now,
	 * another caller has set them later, and they stay. Zeroed: the command's mode counts. */
	struct permissions before;
	/* The command fails with -EIO if this session of locks has ended. 0: it depends on none.
	 * A WRITE uses WRITE_FENCED instead, which older formats have too. */
	uint64_t fence;
	/* An origin of 0 stands for the issuer and its boot. A WRITE has only the number. */
	struct hold_id hold;
	/* WRITE: if this is not 0, the ranges of the hold come before the command's own. -ERANGE:
	 * the hold does not have so many parts, or takes no more. The issuer must then send all
	 * ranges. */
	uint32_t hold_parts;
	/* HOLD_END: the hold stays unless this log entry stored its last part; 0: any */
	uint64_t hold_index;
	bool hold_publishes; /* HOLD_END: what is held is published, and not dropped */
	/* Apply skips a command that conflicts with a hold. Its issuer then settles the holds
	 * (hold_sync.h), and sends it again with this stamp. */
	bool settled;
};

static inline bool command_holds(const struct command *c)
{
	return c->type == COMMAND_WRITE && c->write_flags & WRITE_HOLD;
}

/* The user whom the command is charged to. The daemon publishes as root what a user has only set
 * attributes of. */
static inline uint32_t command_payer(const struct command *c)
{
	return c->uid != 0 ? c->uid : c->rights.caller.uid;
}

struct command_result {
	int error;    /* 0 or a negative errno */
	bool changed; /* it made `revision` */
	bool merged; /* WRITE with `base`: the file was at another version (modified.main) when this was applied, so the writers may not know what it has become.
		      * False if this made the file */
	uint64_t revision; /* the store's revision after the command */
	uint64_t
		/* DELETE: keys deleted; LOAD: keys put; TXN: 1 if all comparisons held;
		 * LEASE_REVOKE: keys deleted; NUMBERS: the first; else of a lease: its time, in
		 * seconds; of locks, as said there */
		count;
	/* the target as the command left it; spans empty, memory NULL, ino 0 when there is none */
	struct record attr;
	uint64_t lease;      /* LEASE_*: its id */
	uint64_t undone;     /* LEASE_REVOKE: the unconfirmed revision that it took back; or 0 */
	uint64_t abandoned;  /* LEASE_REVOKE: the one that it can never take back; or 0 */
	struct writer reply; /* TXN: its results, txn.h. Owned: whoever ends the result frees it */
};

void command_encode(struct writer *w, const struct command *c);
/* Allocates out->ranges, which command_done frees; everything else is borrowed from `bytes`.
 * -EBADMSG if malformed. */
int command_decode(struct span bytes, struct command *out);
void command_done(struct command *c);
/* Only the identity, for those who route commands without reading them. */
int command_peek_id(struct span bytes, struct command_id *out);
/* The type; 0 if malformed. */
uint8_t command_peek_type(struct span bytes);
/* Stamps an encoded command's identity in place. */
void command_stamp_id(void *bytes, const struct command_id *id);
/* Sets `settled` of an encoded command in place. */
void command_stamp_settled(void *bytes);
/* Stamps an encoded command's time in place. */
void command_stamp_time(void *bytes, int64_t time_ns);

/* Is this the key of something below the root? A relative path with no empty, "." or ".." segment
 * and no NUL, segments of at most 255 bytes, 1 to MVCC_KEY_MAX bytes in all. */
bool command_key_valid(struct span key);

/* The ranges of a WRITE as they are staged: the encoding is the one that command_encode uses for
 * them. */
void command_ranges_encode(struct writer *w, const struct command_range *ranges, uint32_t count);
/* Its reverse: ranges malloc'ed into *out, their data borrowed from the reader's bytes. -EBADMSG if
 * malformed. */
int command_ranges_decode(struct reader *r, struct command_range **out, uint32_t *count);

/* Extended attributes of a record, user attributes and ACLs (acl.h): pairs (name, value) in order
 * of name, each a length-prefixed string. */
/* -ENODATA if there is no such name. The value is borrowed from `xattrs`. */
int xattrs_find(struct span xattrs, struct span name, struct span *value);
/* Calls fn for each, until it returns nonzero, which is returned then. -EBADMSG if malformed. */
int xattrs_each(struct span xattrs, int (*fn)(void *ctx, struct span name, struct span value),
		void *ctx);
/* Writes to `out` (empty before) what `xattrs` becomes when `name` is set. flags: XATTR_CREATE
 * (-EEXIST if it is there), XATTR_REPLACE (-ENODATA if it is not). -ENOSPC over MVCC_XATTRS_MAX,
 * -EBADMSG if malformed. */
int xattrs_set(struct span xattrs, struct span name, struct span value, uint32_t flags,
	       struct writer *out);
/* Writes to `out` (empty before) what `xattrs` becomes without `name`; -ENODATA if it is not
 * there. */
int xattrs_remove(struct span xattrs, struct span name, struct writer *out);
/* Adds a pair behind those in `out`, whose names all come before `name`. */
void xattrs_add(struct writer *out, struct span name, struct span value);

#endif
