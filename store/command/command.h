/* command.h: the commands that Raft replicates. A command is one atomic change of the store. It
 * takes one log entry, and makes at most one revision.
 *
 * The issuer is the node that submits the command. All inputs that could differ between nodes
 * (user, time, id) are written into the command before it is proposed. command.c describes the
 * wire format. README.md in this folder lists what a new type of command needs. */
#ifndef TALLY_STORE_COMMAND_COMMAND_H
#define TALLY_STORE_COMMAND_COMMAND_H

#include "store/command/author.h"
#include "store/command/file_lock.h"
#include "store/command/rights.h"
#include "store/mvcc/mvcc.h"

enum command_type {
	COMMAND_INVALID = 0, /* An empty or malformed entry. */
	/* Writes an open file's changes, and may create the file. See struct command_write. */
	COMMAND_WRITE = 1,
	COMMAND_MKDIR = 2,   /* Creates the directory `key` with `mode`. */
	COMMAND_RMDIR = 3,   /* Removes the empty directory `key`. */
	COMMAND_UNLINK = 4,  /* Removes the file name `key`. */
	COMMAND_RENAME = 5,  /* Renames `key` to `key2`, according to rename.flags. */
	COMMAND_SYMLINK = 6, /* Creates the symlink `key`, whose target is `link_target`. */
	/* Creates a FIFO, socket, device or empty file at `key`, from `mode` and create.rdev. The
	 * key must not exist. */
	COMMAND_MKNOD = 7,
	/* Sets the attributes in set.mask, including the size. An empty mask acts like chown(-1,
	 * -1). */
	COMMAND_SETATTR = 8,
	/* Sets the xattr `xattr_name` to `value`, according to xattr.flags. */
	COMMAND_SETXATTR = 9,
	COMMAND_REMOVEXATTR = 10, /* Removes the xattr `xattr_name`. */
	/* Stores `value` as chunk stage.chunk of a write that is too large for one log entry. */
	COMMAND_STAGE = 11,
	/* Replaces the content of the file `key` by `value`, and creates missing parent
	 * directories. */
	COMMAND_PUT = 12,
	/* Deletes the file, symlink or empty directory `key`. With delete.recursive, it deletes a
	 * whole tree. */
	COMMAND_DELETE = 13,
	/* The command type 14 is retired. Do not assign that number again. */
	/* Reserves the name `key`, which must not exist, for an open(O_CREAT) on the issuing node.
	 * If reserve.id is reserve.ino with RESERVE_INHERITED_BIT, the reservation outlives the
	 * node's boot. Without a key, the command releases or renews the reservation reserve.id. */
	COMMAND_RESERVE = 15,
	/* Discards the history below compact.revision. Fails with -ENODATA if it is already
	 * compacted, -ENOENT for a future revision, and -EALREADY if a draft needs it. */
	COMMAND_COMPACT = 16,
	/* The number 17 is retired. */
	/* Creates the lease lease.id with a TTL of lease.ttl_s. Fails with -EEXIST, or with -ENOSPC
	 * at LEASES_MAX leases. */
	COMMAND_LEASE_GRANT = 18,
	/* Revokes lease.id, and deletes its keys. Fails with -ESTALE if lease.renewals is nonzero
	 * and differs from the lease's renewal count. */
	COMMAND_LEASE_REVOKE = 19,
	COMMAND_LEASE_KEEPALIVE = 20, /* Restarts the TTL of lease.id, and revives it if expired. */
	/* The three file lock commands (lock.h) use `locking`. They fail with -EIO if the lock's
	 * lease has ended. */
	/* Acquires a file lock. The result's count is 1 if it is granted, and 0 if it waits.
	 * Fails with -EDEADLK, -ENOLCK, or -EAGAIN without LOCK_WAITS. */
	COMMAND_LOCK = 21,
	/* Releases a file lock. The result's count is the number of locks left on the handle.
	 * Can fail with -ENOLCK. */
	COMMAND_UNLOCK = 22,
	/* Cancels the waiting lock request locking.request. The result's count is 1 if the lock is
	 * already held. */
	COMMAND_LOCK_CANCEL = 23,
	/* Creates `key` as a hard link to the file `ino`. Can fail with -ESTALE, -EPERM or
	 * -EMLINK. */
	COMMAND_LINK = 24,
	/* Allocates numbers.count inode numbers to the issuer. The result's count is the first of
	 * them. */
	COMMAND_NUMBERS = 30,
	/* Runs one step of a draft, which is a directory tree being uploaded (draft.h). `value`
	 * holds the step, lease.id identifies the draft, and `space` limits its space. */
	COMMAND_DRAFT = 31,
	/* Applies or drops the held save hold.id, if it still exists. A held save is a WRITE that
	 * is stored but not applied yet (hold.h). result.count is 1 if it was dropped. */
	COMMAND_HOLD_END = 40,
	/* Reserves all free names below the directory `key`, whose number is `ino`. Only logs of
	 * format 4 have it (store/apply/delegation.c). */
	COMMAND_DELEGATE = 47,
	/* Runs a transaction of etcd's API (ext/etcd/keys/txn.h), which is encoded in `value`.
	 * `key` is the directory that holds the keys, and may be empty. */
	COMMAND_KV = 50,
	/* Changes what the cluster remembers about mirrors (ext/mirror/tables/labels.h),
	 * according to label.action. It makes no revision, and needs no free space. */
	COMMAND_LABEL = 55,
	/* Sets the oldest revision that etcd's clients may read below the directory `key` to
	 * compact.revision (ext/etcd/keys/floor.h). Fails with -ERANGE for a future revision,
	 * and with -ENODATA unless the oldest revision rises. */
	COMMAND_KV_COMPACT = 60,
	/* Reports that the leader's timer of lease.id has run out. The lease becomes expired if it
	 * may keep its file locks (store/apply/expired_lease.c). Otherwise the command
	 * works like LEASE_REVOKE. Needs format 6. */
	COMMAND_LEASE_EXPIRE = 61,
	/* Changes the users and roles of etcd's clients below the directory `key`. `value` has the
	 * change (ext/etcd/users/change.h). Needs format 6. */
	COMMAND_AUTH = 62,
	/* Works like COMPACT, and records that lack of space was the reason. space.quota is the
	 * leader's quota=, and space.room its limit for live data plus history. Needs format 6. */
	COMMAND_COMPACT_EARLY = 63,
	/* Deletes the history of some keys. `value` is a list of cuts (mvcc/cut.h). The result is
	 * -EALREADY if a draft needs an earlier revision. Needs format 10. */
	COMMAND_CUT = 64,
	/* Adds the list `value` to the table of accounts (store/owners/accounts.h), without a
	 * revision. With `key2`, it records that `value` has this member's accounts, and
	 * `mode` its owners=. Needs format 11. */
	COMMAND_ACCOUNTS = 65,
	/* Gives the files in `value` cluster IDs (store/owners/convert.h). Needs format 11. */
	COMMAND_CONVERT_OWNERS = 66,
	/* Makes `key` a file with the content `value` that belongs to lease.id. It grants that
	 * lease with lease.ttl_s if need be, so the same command can restore an expired file. Fails
	 * with -EEXIST if the name exists without that lease. Needs FORMAT_CONDITIONS. */
	COMMAND_LEASED_FILE = 67,
};

/* The format that adds checks.conditional and COMMAND_LEASED_FILE. */
#define FORMAT_CONDITIONS MVCC_FORMAT_11

enum command_label_action {
	LABEL_BIRTH = 1, /* Sets the cluster's birth number (labels.h), unless it has one. */
	/* Records that the label `label_name` has a key for the encoded paths in `value`. Fails
	 * with -ENOSPC at LABELS_ISSUED_MAX labels. */
	LABEL_ISSUE = 2,
	/* Revokes the keys of the label `label_name`. Fails with -ENOENT unless that label or a
	 * label above it is issued, and with -ENOSPC if the table is full. */
	LABEL_REVOKE = 3,
	/* Stores the record `label_name` in the registry (ext/mirror/tables/registry.h), or
	 * deletes it if `value` is empty. */
	LABEL_REGISTER = 4
};

enum command_set {
	SET_MODE = 1,
	SET_UID = 2,
	SET_GID = 4,
	SET_SIZE = 8,
	SET_ATIME = 16,
	SET_MTIME = 32,
	/* SET_ATIME_NOW and SET_MTIME_NOW set the file's timestamp to the command's clock_ns. */
	SET_ATIME_NOW = 64,
	SET_MTIME_NOW = 128
};

#define SET_PERMISSIONS (SET_MODE | SET_UID | SET_GID)

enum command_write_flag {
	WRITE_CREATE = 1, /* Creates the file if it does not exist. */
	WRITE_EXCL = 2,   /* With WRITE_CREATE, fails with -EEXIST if the file exists. */
	/* Appends the last range to the file after all other changes, and ignores that range's
	 * offset. */
	WRITE_APPEND = 4,
	/* A PUT attaches the key to lease.id. A PUT without this flag detaches the key from its
	 * lease. */
	WRITE_LEASED = 16,
	/* Used with WRITE_CREATE: the mount has already chosen the new file's inode number, `ino`.
	 * The number must be unused, and allocated to the issuing node by COMMAND_NUMBERS since its
	 * last start. Otherwise the file gets a fresh number. The file's group is `gid`, even if
	 * the directory has become set-group-ID since the open. If another file has taken `key`
	 * meanwhile, the data goes into that file or the result is -EEXIST (merge.c). */
	WRITE_NUMBERED = 32,
	/* The WRITE fails with -EIO if lease.id has ended, because the writer's file locks are
	 * then lost. */
	WRITE_FENCED = 64,
	/* The file was opened without O_EXCL. So although its name is reserved (reserve.id), its
	 * data may go into another file that was created under that name. */
	WRITE_MERGES = 1 << 16,
	/* The ranges of a WRITE, or the value of a PUT or KV, were sent earlier in COMMAND_STAGE
	 * chunks. */
	WRITE_STAGED = 8
};

/* These flags of a WRITE concern held saves, which are writes that are stored but not applied yet
 * (hold.h). The other flags here are valid only together with WRITE_NAMES_HOLD. */
enum command_hold_flag {
	/* The WRITE refers to a stored but unapplied write (a held save), through hold.id.number
	 * and hold.parts. Applying the WRITE removes that save from the table. */
	WRITE_NAMES_HOLD = 1 << 12,
	/* The command is checked and stored as a held save, and is not applied yet. Fails with
	 * -EBUSY if the table of held saves is full. */
	WRITE_HOLD = 1 << 13,
	/* Together with WRITE_HOLD, stores only a placeholder that announces a pending write,
	 * without its data. Only the writing node has the data, so no other node can have that
	 * write applied. */
	WRITE_MARK = 1 << 14,
	/* The WRITE applies a previously stored write (a held save) without adding to it. If
	 * another node has already had it applied, the result describes the current file and has
	 * `merged` set. */
	WRITE_AS_HELD = 1 << 15
};

/* Identifies a held save, which is a WRITE that is stored but not applied yet. The writing node
 * chooses `number`, which is nonzero and unique until that node restarts. */
struct hold_id {
	uint64_t origin;
	uint64_t epoch;
	uint64_t number;
};

enum command_lock_flag {
	LOCK_WAITS = 1, /* A COMMAND_LOCK waits until the lock is granted. */
	/* A COMMAND_UNLOCK releases all locks that were set through the file handle, of any
	 * owner and kind. */
	LOCK_BY_HANDLE = 2
};

/* Identifies an operation, so that it is applied exactly once even if it is in the log twice
 * (Raft dissertation, 6.3). */
struct command_id {
	uint64_t origin;   /* The id of the node that issued the command. */
	uint64_t epoch;    /* The boot epoch of the issuing node. */
	uint64_t sequence; /* The operation's number within that boot, starting at 1. */
	/* The low-water mark: the issuing node no longer waits for operations with a lower
	 * sequence. */
	uint64_t low_water;
};
/* A node keeps sequence - low_water below this limit, which bounds the size of its dedup window. */
#define COMMAND_WINDOW 4096u

/* The maximum number of hard links to a file. Each change writes a record under every name. */
#define COMMAND_LINKS_MAX 1000u

/* The number of inode numbers that one COMMAND_NUMBERS allocates. */
#define COMMAND_NUMBERS_COUNT 256u
/* A command without effect, for waiting until the earlier commands of a node are applied. It
 * releases a reservation that never exists, and so fails with -ENOENT. */
#define COMMAND_NOTHING ((const struct command){.type = COMMAND_RESERVE, .reserve.id = UINT64_MAX})

struct command_range {
	uint64_t offset;
	struct span data;
};

/* A flag for setting a file's access ACL. It says that the caller is not in the file's group, so
 * the file's set-group-ID bit is cleared as in chmod(2). It counts only if the file still has the
 * permissions that the caller's kernel had cached (rights_still_valid). */
#define COMMAND_XATTR_OUTSIDER (1u << 16)

#define COMMAND_RANGES_MAX 65536u
#define COMMAND_NO_TRUNCATE UINT64_MAX

/* Limits in bytes, beyond which apply refuses a command with -ENOSPC. A limit of 0 allows any
 * amount. */
struct command_budget {
	uint64_t live_max; /* The limit on the store's total live data. */
	/* The space for live data that all users share, in bytes. One user may take only a part of
	 * it (store/tables/user_share.h). */
	uint64_t shared;
	/* The limit on the size of the records in this command's revision. */
	uint64_t revision_max;
	/* The store counts all bytes that commands have ever stored (ledger.h). The command is
	 * refused if it would raise that count above this value, where a disk or the quota is
	 * full. */
	uint64_t written_max;
	/* The bytes that live data and old versions (history) may take before compaction starts.
	 * With 0, the history that the command creates is not charged to its user. */
	uint64_t capacity;
	/* Users may create old versions (history) without a per-user limit while space is
	 * plentiful. The limit applies once the count of all bytes ever stored (ledger.h) exceeds
	 * this value. */
	uint64_t written_free;
};

/* What apply checks before it runs a command. */
struct command_checks {
	/* The space limits for this command, which the store fills in. */
	struct command_budget budget;
	/* The caller's credentials. In a WRITE, the caller is the user who created the file or
	 * set its attributes. */
	struct rights rights;
	/* True if the caller is not in the file's group, so a write or a chown clears
	 * set-group-ID. */
	bool outsider;
	/* The id of the lease behind the caller's file locks, or 0. The command fails with -EIO if
	 * that lease has ended, because the locks are then lost. A WRITE uses WRITE_FENCED
	 * instead. */
	uint64_t fence;
	/* If true, the command fails with -ECANCELED unless its target exists and has not changed
	 * after the revision `since`. With 0, the target must not exist. The target is `key2` in a
	 * RENAME, and `key` in a PUT, DELETE or LEASED_FILE. Needs FORMAT_CONDITIONS. */
	bool conditional;
	uint64_t since;
};

/* What a new file or directory needs besides its mode. */
struct command_create {
	/* The bits to clear from `mode`. A default ACL on the parent overrides the umask
	 * (acl.h). */
	uint64_t umask;
	uint64_t rdev; /* The device number in a MKNOD. */
};

/* The attributes that a command sets. SET_MODE takes the command's `mode`. */
struct command_attributes {
	/* The attributes to set (enum command_set). A WRITE sets them after the content, and
	 * ignores SET_SIZE. */
	uint32_t mask;
	uint32_t uid;
	uint32_t gid;
	uint64_t size;
	int64_t atime_ns;
	int64_t mtime_ns;
};

/* The changes to a file's content. A WRITE first shrinks the file to truncate_to, unless that is
 * COMMAND_NO_TRUNCATE. It then writes the ranges in order, and pads the file with zeros to
 * extend_to. With WRITE_APPEND, the last range is appended after all of that.
 *
 * A WRITE without ranges may be sent after its close(2) has returned, so it must not undo a later
 * save: it does not change the size of a file that was rewritten since `base`. */
struct command_write {
	uint32_t flags; /* enum command_write_flag and enum command_hold_flag */
	uint64_t truncate_to;
	uint64_t extend_to;
	const struct command_range *ranges;
	uint32_t ranges_count;
	/* The revision (modified.main) of the file that the writer saw, or 0 if unknown. If other
	 * writers have only appended to the file since then, the WRITE's truncation preserves their
	 * bytes. These bytes go after the written ranges and the zero padding, and before any data
	 * that the WRITE appends. After any other change, the truncation cuts as usual. The WRITE
	 * fails with -EFBIG if others have appended more than 64 MiB. */
	uint64_t base;
	/* The size of the file when the writer saw it, at revision `base`. A WRITE assumes that
	 * other writers have appended any bytes after this offset. */
	uint64_t base_size;
	/* The time of the last write(2). It becomes the file's ctime, and the directory's times if
	 * the file is new. So these times do not jump at commit. The command's clock_ns is used
	 * instead if this is 0 or not later than the stored times. */
	int64_t changed_ns;
	/* With WRITE_NUMBERED: true if users other than the creator have already used the new
	 * file, while it existed only in the creator's mount. */
	bool shared;
	/* With WRITE_NUMBERED, the access ACL that the new file inherited, or an empty span. */
	struct span acl;
};

/* Identifies a large write that is sent as chunks in several log entries. */
struct command_stage {
	/* The sequence number of the final command. The chunks are deleted once the issuing node
	 * has finished that command, or has restarted. */
	uint64_t id;
	/* In a STAGE, the chunk's index from 0. With WRITE_STAGED, the expected number of
	 * chunks, or 0 for no check. A mismatch fails with -EIO. */
	uint32_t chunk;
};

/* Refers to a write that is stored but not applied yet (a held save). */
struct command_hold {
	/* If id.origin is 0, the issuing node stored that write since its last start. A WRITE
	 * encodes only id.number. */
	struct hold_id id;
	/* In a WRITE, the number of earlier commands that have stored data for the held save, or 0.
	 * Their byte ranges are written before the WRITE's own. If the count is wrong or the save
	 * is full, the WRITE fails with -ERANGE, and its node must resend all ranges. */
	uint32_t parts;
	/* If nonzero, a HOLD_END takes effect only if no data was added to the held save after this
	 * log index. */
	uint64_t index;
	/* In a HOLD_END, true to apply the held save, and false to discard it. */
	bool commits;
};

/* Refers to the reservation of a name. A reservation lasts 60 s, or until its node restarts.
 * Meanwhile RESERVE, WRITE_EXCL, MKDIR, SYMLINK, MKNOD and RENAME_NOREPLACE fail on its key with
 * -EEXIST. Putting a directory there fails with -ENOTDIR. Any other command that creates the key
 * ends the reservation. RESERVE fails with -EBUSY when the user has used up their share of the 4096
 * slots.
 *
 * A reservation also has the inode number and the permissions of its file. A mount's WRITE that
 * creates the reserved key creates that file first, and then merges into it. */
struct command_reserve {
	/* The sequence number of an earlier RESERVE from the same boot of the issuer, or 0. A
	 * WRITE creates the reserved key and ends the reservation. If the reservation is gone or
	 * the key exists, it is an ordinary WRITE. A RESERVE with an empty key releases the
	 * reservation, or fails with -ENOENT. A RESERVE with a key has the id 0. */
	uint64_t id;
	/* In a RESERVE, the number that the new file has on its mount. Its permissions follow from
	 * `mode` and create.umask. */
	uint64_t ino;
	uint8_t flags; /* enum command_reserve_flag, in a RESERVE */
};

enum command_reserve_flag {
	/* The open has no O_EXCL. If the name is reserved, the command fails with -EEXIST if the
	 * caller may write into the reserved file, and otherwise with -EACCES. */
	RESERVE_MERGES = 1,
	/* A RESERVE with an empty key restarts the reservation's 60 s instead of releasing it. */
	RESERVE_RENEWS = 2,
	/* With RESERVE_RENEWS, the reservation survives restarts of its node. Its id becomes the
	 * inode number of its file, with RESERVE_INHERITED_BIT. */
	RESERVE_BEQUEATHS = 4
};
#define RESERVE_INHERITED_BIT (UINT64_C(1) << 63)

struct command_rename {
	uint32_t flags; /* RENAME_NOREPLACE or RENAME_EXCHANGE, as in renameat2(2). */
};

struct command_xattr {
	/* XATTR_CREATE or XATTR_REPLACE as in setxattr(2), and COMMAND_XATTR_OUTSIDER. */
	uint32_t flags;
};

struct command_delete {
	bool recursive; /* Removes the whole tree below `key` too. */
};

struct command_compact {
	uint64_t revision; /* The oldest revision that stays readable. It is not 0 in a COMPACT. */
};

struct command_lease {
	/* A PUT fails with -ENOENT if this lease does not exist, or is expired. */
	uint64_t id;
	/* If nonzero, a LEASE_GRANT gives the lease this scope (store/tables/lease.h). A
	 * LEASE_REVOKE then fails with -ENOENT for a lease of another scope. */
	uint64_t scope;
	uint32_t ttl_s; /* The TTL in a LEASE_GRANT or LEASED_FILE. */
	/* The renewal count that a LEASE_REVOKE or LEASE_EXPIRE expects, or 0 for no check. */
	uint64_t renewals;
};

struct command_locking {
	struct lock lock;
	uint8_t flags;    /* enum command_lock_flag */
	uint64_t request; /* Identifies a request that waits. LOCK_WAITS needs a nonzero value. */
};

struct command_numbers {
	/* How many inode numbers to allocate, which must be COMMAND_NUMBERS_COUNT. */
	uint32_t count;
};

/* The space for a command that may replace a whole tree. The store fills in both fields. */
struct command_space {
	/* The limit on live data for a step of `tallyctl publish` or `rollback`, or 0 for no
	 * limit. */
	uint64_t quota;
	uint64_t room; /* The free disk space in bytes. */
};

struct command_label {
	uint8_t action; /* enum command_label_action */
	union {
		uint64_t birth;      /* The cluster's birth number, for LABEL_BIRTH. */
		uint64_t expires_ns; /* The expiry of the record, for LABEL_REGISTER. */
	};
};

/* The client of etcd's API for which a command is issued. Apply checks the client's rights
 * (ext/etcd/users/rights.h). */
struct command_client {
	/* False if the command has none of these fields, and so names no user. True needs format
	 * 6. */
	bool known;
	struct span root; /* The directory of the client's keys. */
	struct span name; /* The user that the issuer has verified, or an empty span. */
	/* The auth revision at which the client's token was issued, or 0 for a certificate. */
	uint64_t token_revision;
};

/* A command sets only the parts that its type uses. The others stay zero, except for
 * write.truncate_to, which is COMMAND_NO_TRUNCATE in a decoded command. The parts are not a union,
 * because a WRITE uses several, and code shared between types relies on the zeros. */
struct command {
	/* --- All types: who issued the command, and when. --- */
	uint8_t type; /* enum command_type */
	struct command_id id;
	/* The cluster time at which the leader proposed the command. It becomes the revision's
	 * time. */
	int64_t time_ns;
	/* The issuing node's clock, which sets file timestamps. With 0, they get the revision's
	 * time. */
	int64_t clock_ns;
	/* The uid of the calling user. The command counts against this user's quota, and new files
	 * belong to this user. */
	uint32_t uid;
	uint32_t gid;
	/* The author of the change. The store fills in the node, and derives the user from `uid`
	 * unless `known` is set. */
	struct author author;
	struct command_checks checks;
	/* The newest format (mvcc.h) that the issuer knew all members to apply. store_submit sets
	 * it, and an old log can hold any format from 4 on. 0 is encoded as 5, and a `bare` command
	 * is decoded with 0. */
	uint32_t format;
	/* True if the command is encoded without `checks`, and without a mark of its format. This
	 * applies to STAGE, to the no-op that replaces a timed-out command (COMMAND_NOTHING), and
	 * to all commands of format 3, which version 0.2.0 wrote. */
	bool bare;
	/* Apply skips a command that conflicts with a stored but unapplied write (a held save). The
	 * issuing node then waits for that save (hold_sync.h), and resends the command with this
	 * flag, so that it is not skipped again. */
	bool settled;

	/* --- Operands. enum command_type says what they mean for each type. --- */
	struct span key;
	union {
		struct span key2;
		struct span link_target;
		struct span xattr_name;
		struct span label_name;
	};
	struct span value;
	/* The inode numbers of the parent directories of `key` and `key2`, or 0 to use the full
	 * path. If set, only the key's last component is used, so the directory may have been
	 * renamed. If it is not found, the command fails with -ESTALE, before any other error. A
	 * WRITE that finds its file by `ino` ignores them. */
	uint64_t dir_ino;
	uint64_t dir2_ino;
	/* The inode number of the target file, which finds it even after a rename. The command
	 * fails with -ESTALE if the file is gone. With 0, the target is found by key. */
	uint64_t ino;
	uint32_t mode; /* The mode of a new file or directory, or the mode for SET_MODE. */

	/* --- Parts, each with the types that use it. --- */
	struct command_create create;   /* WRITE, MKDIR, MKNOD, RESERVE, LEASED_FILE */
	struct command_attributes set;  /* WRITE, SETATTR */
	struct command_write write;     /* WRITE. PUT and KV use only `flags`. */
	struct command_stage stage;     /* STAGE; WRITE, PUT and KV with WRITE_STAGED */
	struct command_hold hold;       /* HOLD_END; WRITE with WRITE_NAMES_HOLD */
	struct command_reserve reserve; /* RESERVE, WRITE */
	struct command_rename rename;   /* RENAME */
	struct command_xattr xattr;     /* SETXATTR */
	struct command_delete delete;   /* DELETE */
	struct command_compact compact; /* COMPACT, COMPACT_EARLY, KV_COMPACT */
	/* The LEASE commands, LEASED_FILE, DRAFT; WRITE with WRITE_FENCED; PUT with WRITE_LEASED */
	struct command_lease lease;
	struct command_locking locking; /* LOCK, UNLOCK, LOCK_CANCEL */
	struct command_numbers numbers; /* NUMBERS */
	/* DRAFT; LEASE_REVOKE and LEASE_EXPIRE with an author, because they may undo a publish */
	struct command_space space;
	struct command_label label;   /* LABEL */
	struct command_client client; /* KV, KV_COMPACT, AUTH; the LEASE commands with a scope */
};

static inline bool command_holds(const struct command *c)
{
	return c->type == COMMAND_WRITE && c->write.flags & WRITE_HOLD;
}

/* Returns true if a decoded command gets the rules of the versions 0.2.0 and 0.3.0. */
static inline bool command_is_before_format_5(const struct command *c)
{
	return c->bare || c->format == MVCC_FORMAT_CHECKS;
}

/* Returns true if only members with FORMAT_CONDITIONS can decode the command. */
static inline bool command_needs_conditions(const struct command *c)
{
	return c->checks.conditional || c->type == COMMAND_LEASED_FILE;
}

/* Returns true if a command of this type can revoke the lease that it names. */
static inline bool command_may_revoke(uint8_t type)
{
	return type == COMMAND_LEASE_REVOKE || type == COMMAND_LEASE_EXPIRE;
}

struct command_result {
	int error;    /* 0 on success, or a negative errno. */
	bool changed; /* True if the command created a new revision. */
	/* True if the file had changed since the revision on which the WRITE was based, so the
	 * writer's cached content may be stale. It is false if the WRITE created the file. */
	bool merged;
	uint64_t revision; /* The store's revision after the command. */
	/* The number of keys that DELETE or LEASE_REVOKE deleted. For other lease commands it is
	 * the TTL in seconds. enum command_type describes the remaining cases. */
	uint64_t count;
	/* The target's attributes after the command, without key or content. `ino` is 0 if there
	 * is no target. */
	struct record attr;
	uint64_t lease; /* The id of the lease that a LEASE command acted on. */
	/* The revision of an unconfirmed `tallyctl publish` that a LEASE_REVOKE rolled back, or
	 * 0. */
	uint64_t undone;
	uint64_t left_alone; /* The number of keys that this rollback skipped because of leases. */
	/* The revision of an unconfirmed `tallyctl publish` that a LEASE_REVOKE was permanently
	 * unable to roll back, or 0. */
	uint64_t abandoned;
	/* The encoded outcome of a KV or a DRAFT. The owner of this struct frees the buffer. */
	struct writer reply;
};

void command_encode(struct writer *w, const struct command *c);
/* Decodes a command, which borrows from `bytes`. Call command_done to free out->ranges. Returns
 * -EBADMSG if the input is malformed. Returns -EPROTONOSUPPORT for a command of a removed kind: a
 * `tallyctl txn`, or the conditional chmod of version 0.3.0. Other nodes may have applied that
 * command, so it must not be skipped. */
int command_decode(struct span bytes, struct command *out);
void command_done(struct command *c);
/* Decodes only the id of an encoded command. Returns -EBADMSG if the header is malformed. */
int command_peek_id(struct span bytes, struct command_id *out);
/* Returns the type of an encoded command, or 0 if the header is malformed. */
uint8_t command_peek_type(struct span bytes);
/* Returns the format of an encoded command, or 0 if it is bare or its header is malformed. */
uint32_t command_peek_format(struct span bytes);
/* Overwrites the id of an encoded command in place. */
void command_stamp_id(void *bytes, const struct command_id *id);
/* Sets `settled` of an encoded command in place. */
void command_stamp_settled(void *bytes);
/* Overwrites time_ns of an encoded command in place. */
void command_stamp_time(void *bytes, int64_t time_ns);

/* Returns true if `key` is a relative path of 1 to MVCC_KEY_MAX bytes without a NUL. Its
 * components have 1 to 255 bytes, and are not "." or "..". */
bool command_key_valid(struct span key);

/* Encodes only the byte ranges of a WRITE, in the same format as command_encode. A write that is
 * too large for one log entry sends these bytes ahead in chunks. */
void command_ranges_encode(struct writer *w, const struct command_range *ranges, uint32_t count);
/* Decodes ranges into a malloc'ed array in *out. Their data points into the reader's buffer.
 * Returns -EBADMSG if the input is malformed. */
int command_ranges_decode(struct reader *r, struct command_range **out, uint32_t *count);

/* A record's extended attributes, including ACLs, are (name, value) pairs of length-prefixed
 * strings, sorted by name. */
/* Finds an xattr, whose value points into `xattrs`. Returns -ENODATA if the name does not exist. */
int xattrs_find(struct span xattrs, struct span name, struct span *value);
/* Calls fn for each xattr. Stops at the first nonzero result, and returns it. Returns -EBADMSG
 * if `xattrs` is malformed. */
int xattrs_each(struct span xattrs, int (*fn)(void *ctx, struct span name, struct span value),
		void *ctx);
/* Copies `xattrs` to the empty `out`, with `name` set to `value`. `flags` can cause -EEXIST or
 * -ENODATA, as in setxattr(2). Returns -ENOSPC above MVCC_XATTRS_MAX, and -EBADMSG for malformed
 * input. */
int xattrs_set(struct span xattrs, struct span name, struct span value, uint32_t flags,
	       struct writer *out);
/* Copies `xattrs` to the empty `out`, without `name`. Returns -ENODATA if the name does not
 * exist. */
int xattrs_remove(struct span xattrs, struct span name, struct writer *out);
/* Appends an xattr to `out`. `name` must sort after all names that are already there. */
void xattrs_add(struct writer *out, struct span name, struct span value);

#endif
