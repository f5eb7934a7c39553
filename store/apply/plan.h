/* plan.h: the plan, which lists all changes that one command will make. Private to
 * store/apply/.
 *
 * A command is applied in two steps. Planning validates the command against the store, and
 * collects its effects here. Planning stores nothing and blocks no reader, so an error simply
 * drops the plan. Then plan_commit stores everything, and can't fail. Each key is stored once,
 * even if several children change the same directory.
 *
 * Functions that read the store return 0 or a negative errno. A disk error returns -EIO and sets
 * p->broken. The command must then not be applied at all, because other nodes do not see that
 * error. */
#ifndef TALLY_STORE_APPLY_PLAN_H
#define TALLY_STORE_APPLY_PLAN_H

#include "base/hash_table.h"
#include "store/tables/early_compaction.h"
#include "store/tables/hold.h"
#include "store/tables/lease.h"
#include "store/tables/ledger.h"
#include "store/tables/lock.h"
#include "store/tables/reservation.h"

#include <stdbool.h>
#include <sys/stat.h>

#define CHANGES_PER_CHUNK 16u

/* The umask for files and directories that are created through tallyctl, not by a system call. */
#define PLAN_UMASK 022u

enum change_action {
	CHANGE_NONE,
	CHANGE_TOUCH, /* A directory gets new times, because a child was added or removed. */
	CHANGE_PUT,
	CHANGE_DELETE
};

/* One block of a file's new content. If `data` is NULL, the block is unchanged. */
struct block {
	const uint8_t *data; /* The bytes are borrowed from the command, or lie in `owned`. */
	uint8_t *owned;
	bool equal; /* True if the store already has these bytes in this block of the file. */
};

/* The new content of a regular file. Inline content is in record.data instead. */
struct content {
	bool changed;
	struct block *blocks; /* blocks[i] is block number `first + i` of the file. */
	uint64_t first;
	uint64_t count;
	/* The first block number that a truncation cuts off. The file's stored blocks from here on
	 * are dropped, unless `blocks` has new content for them. */
	uint64_t dead_from;
	void *memory; /* The allocation that holds new inline content. */
	/* A copy of the bytes that other writers have appended to the file. The write puts them
	 * back at the file's new end (edit.kept). */
	void *kept;
};

/* The planned state of one key. */
struct change {
	struct span key;
	struct hash_link by_key;
	uint8_t action;  /* enum change_action */
	bool live;       /* True if the key exists once the changes planned so far are made. */
	bool created;    /* True if this command creates the key, whose version then starts at 1. */
	bool absent;     /* True if the plan has read the key, and the store does not have it. */
	bool attributes; /* True if only the attributes of the file change. */
	/* True if the command replaces the file's whole content. As with a put in etcd, the key
	 * then loses its lease, unless the field `lease` attaches it to one. */
	bool replaced;
	/* True if `tallyctl publish` or `rollback` must not delete this key, although the new tree
	 * lacks it. That applies to keys with a lease, and to their ancestors. */
	bool exempt;
	/* The amount by which the command changes this key's link count (record.nlink). */
	int32_t links;
	/* True if the command keeps count of the entries of this implicit directory, in
	 * record.implicit_entries. Any other change makes the directory an ordinary one. */
	bool counted;
	/* The number of blocks that the file has before the command; 0 if its content is inline. */
	uint64_t stored_blocks;
	/* The record, which is read from the store and then edited in place. */
	struct record record;
	struct content content;
	/* The memory behind record.xattrs, if this command changes the extended attributes. */
	struct writer xattrs;
	uint64_t lease; /* The lease to attach the key to, or 0. */
	/* The file's new content, if the command replaces all of it, as `tallyctl put` does. The
	 * bytes are borrowed from the command. */
	struct span whole;
	/* The next changed key, in the order in which the keys are stored. A directory comes before
	 * its children. */
	struct change *next_put;
};

/* A note that the command changes a file with hard links, or adds or removes one of its names. */
struct linked {
	uint64_t ino;
	/* The position of this item in plan->linked before sorting, which makes the sort stable. */
	size_t order;
	/* The planned change of the hard link through which the file is modified. It is NULL if the
	 * link is deleted, or moves with a renamed directory. */
	struct change *at;
};

/* The space that a plan needs, in bytes as store/mvcc/cost.h counts them. */
struct plan_cost {
	/* The size of all new records, including tombstones and touched directories. */
	uint64_t records;
	/* The bytes within `records` that are for parent directories which are rewritten only
	 * because a child was added or removed. */
	uint64_t touches;
	uint64_t blocks;
	/* The bytes needed for the empty blocks (holes) that replace the blocks which a truncation
	 * cuts off. */
	uint64_t holes;
	/* A nominal number of bytes for the large extended attributes that the command only reads.
	 * It counts towards the revision's size limit, which bounds the command's run time. */
	uint64_t read;
	uint64_t freed_names; /* The size of the live records of the keys that the plan deletes. */
	int64_t growth;       /* The change in the size of the live data. */
	/* The change in the space that tombstones would take if all keys in the store were
	 * deleted. */
	int64_t tombstones;
	/* True if the command overwrites or deletes a file, whose old version then becomes
	 * history. */
	bool replaces;
	bool moves; /* True if the plan renames the keys below a directory. */
};

/* The part of a plan that concerns a held save, which is a WRITE that is stored but not applied yet
 * (hold.c). */
struct plan_hold {
	/* The stored but unapplied write (held save) that the command extends, applies or drops, or
	 * NULL. */
	struct hold_entry *entry;
	/* The data that the command stores without applying it yet, if the command has the flag
	 * WRITE_HOLD. */
	struct hold_part part;
	/* The WRITE to apply if the command is a HOLD_END, which makes a previously stored write (a
	 * held save) take effect. */
	struct command forced;
	/* The encoded byte ranges that earlier commands have stored for this write without applying
	 * them (its held save), concatenated. */
	struct writer content;
	/* All byte ranges to write to the file: first those that earlier commands have stored (the
	 * held save), then those of the current command. */
	struct command_range *joined;
};

struct plan {
	struct ext_tables *ext; /* See store/ext.h. */
	struct hold_table *holds;
	struct plan_hold hold;
	struct mvcc *m;
	/* The names reserved by open(O_EXCL). Planning does not change this table. */
	struct reservations *reservations;
	struct dedup_table *dedup;
	struct leases *leases;
	struct locks *locks;
	struct draft_cache *drafts;
	struct ledger *ledger;
	/* The quota and disk space limits that the command carries. */
	const struct command_budget *budget;
	struct plan_cost cost;
	/* The time of the new revision, which is later than that of all earlier revisions. */
	int64_t time_ns;
	/* The time when the command was issued, by the clock of the node that issued it. */
	int64_t clock_ns;
	/* The time when the caller made the change on the issuing node. It is at most clock_ns. */
	int64_t changed_ns;
	/* Old logs are replayed under the rules of the version that wrote them (README.md). These
	 * repeat `bare` and command_is_before_format_5 of the planned command. */
	bool bare;
	bool before_format_5;
	int64_t delegation_ns; /* The result of delegation_time for the command. */
	bool broken;
	/* The changes, in arrays of CHANGES_PER_CHUNK. The next command reuses the first array. */
	struct change **chunks;
	size_t chunks_count;
	size_t count;
	/* Finds the changes by key. It is empty unless the plan has many changes. */
	struct hash_table by_key;
	struct change *first_put;
	struct change *last_put;
	/* The keys that a recursive delete removes, each with a length prefix. */
	struct writer to_delete;
	/* The key prefixes that are deleted recursively, each with a length prefix. */
	struct writer prefixes;
	/* The old and new key of each entry below a renamed directory, each with a length
	 * prefix. */
	struct writer moves;
	bool swap;            /* True for RENAME_EXCHANGE, where keys move in both directions. */
	uint64_t compact_rev; /* The new compact revision, or 0 if the command does not compact. */
	struct span cuts;     /* The list of a CUT, or else empty. */
	struct writer accounts;          /* The new table of accounts, or nothing if it stays. */
	const struct command *recording; /* The command, if it records a member's accounts. */
	struct early_compaction early;   /* early.revision is 0, except in a COMPACT_EARLY. */
	/* The command, if it grants, renews or revokes a lease; else NULL. */
	const struct command *lease;
	uint64_t expires;           /* The lease that becomes expired and keeps its locks, or 0. */
	struct lease_set ended;     /* The expired leases that end to make way for the command. */
	const struct command *lock; /* The command, if it changes the lock table; else NULL. */
	const struct command *reserve;     /* The command, if it reserves a name; else NULL. */
	struct permissions reserved_file;  /* The file for which `reserve` reserves the name. */
	const struct reservation *renewed; /* The reservation that the command renews, or NULL. */
	bool bequeaths;                    /* True if that renewal has RESERVE_BEQUEATHS. */
	struct writer unreserved; /* The slot numbers (u32) of the name reservations that end. */
	/* The name reservations that a rename moves. Each is a u32 slot number and the new key. */
	struct writer reserved_moves;
	/* A buffer for the path of the command's file, used if the command names the file by inode
	 * number. */
	char ino_key[MVCC_KEY_MAX];
	struct writer staged;
	/* Copies of keys that no field of the command holds, as an array of pointers. */
	struct writer copies;
	/* The byte ranges of a write that arrived in several log entries, decoded from its
	 * concatenated chunks in `staged`. */
	struct command_range *ranges;
	/* The file or directory whose new attributes the command returns to its caller
	 * (command_result.attr). */
	struct change *target;
	/* True if the file has changed since the revision on which the writer based this WRITE. The
	 * writer learns this through command_result.merged. */
	bool merged;
	/* The count that the command returns, such as the number of deleted keys
	 * (command_result.count). */
	uint64_t done;
	/* Set if the command gives up the automatic rollback of an unconfirmed `tallyctl publish`,
	 * because the rollback can never succeed: the revision of that publish. Otherwise 0. */
	uint64_t abandoned;
	/* If this command automatically rolls back a `tallyctl publish` that was not confirmed in
	 * time: the revision of that publish. Otherwise 0. */
	uint64_t undone;
	uint64_t left_alone; /* The number of keys that this rollback skips because of leases. */
	/* The inode number that the command's new file takes from those preallocated to the node
	 * `number_origin`, or 0. */
	uint64_t number;
	uint64_t number_origin;
	/* The encoded data that the command returns to its caller (command_result.reply). */
	struct writer reply;
	/* The planned step of a `tallyctl publish` or `rollback`, or NULL for other commands. Only
	 * draft.c looks inside. */
	struct drafting *drafting;
	/* The remaining fields serve link.c, which handles hard links. */
	struct span moved[2]; /* The old keys of the directories that the command renames. */
	struct linked *linked;
	size_t linked_count;
	size_t linked_capacity;
	/* The other names of changed files with hard links. link.c describes the format. */
	struct writer followers;
};

/* Empties the plan for the next command. Small buffers are kept for reuse. */
void plan_reset(struct plan *p);
void plan_free(struct plan *p);
/* Returns the time at which the command takes effect, which is later than all revisions. */
int64_t plan_time(const struct plan *p, const struct command *c);

/* Returns the plan's change for a key, and reads the key from the store on first use. The change
 * borrows `key`, and lives until plan_reset. */
int plan_at(struct plan *p, struct span key, struct change **out);
/* Gives the same result as plan_at, but faster if `ino` is the key's current inode number. */
int plan_at_hinted(struct plan *p, struct span key, uint64_t ino, struct change **out);
/* Works like plan_at, but the change has its own copy of `key`. */
int plan_at_copy(struct plan *p, struct span key, struct change **out);
/* Returns the change number `i`, which must be below p->count. */
struct change *plan_change(const struct plan *p, size_t i);
/* Returns the plan's change for a key, or NULL if the plan has not read the key yet. */
struct change *plan_find(const struct plan *p, struct span key);
/* Finds the existing file that a command names by inode number or key. Returns -ESTALE for an
 * unknown inode number, and -ENOENT or -ENOTDIR for a missing key. */
int plan_target(struct plan *p, const struct command *c, struct change **out);
/* Returns the error for a missing key: -ENOTDIR if an ancestor is not a directory, else -ENOENT. */
int plan_absent(struct plan *p, struct span key);
/* Finds the parent directory of a key. Returns 0, -ENOENT or -ENOTDIR. */
int plan_parent(struct plan *p, struct span key, struct change **out);
/* Finds the parent directory of a key, and creates missing ancestors with mode 0755 for the
 * caller. Returns -EINVAL if the same command deletes an ancestor. */
int plan_make_parent(struct plan *p, const struct command *c, struct span key, struct change **out);

/* Records that `dir` gains or loses a child. `links` is the change in its number of
 * subdirectories. */
void plan_touch(struct change *dir, int32_t links);
/* Plans to create a key that the caller owns. A set-group-ID parent passes on its group. `mode`
 * includes the file type. `umask` applies unless the parent has a default ACL. */
void plan_create(struct plan *p, const struct command *c, struct change *parent, struct change *at,
		 uint32_t mode, uint32_t umask);
/* Editors move a file away, and create a new one. So the `xattrs` of a file that takes the vacant
 * `key` get the last file's owner for a minute, and later TREE_OWNER_NONE, unless it had none or
 * was root's. */
void plan_recall_owner(struct plan *p, struct span key, uint32_t mode, struct writer *xattrs);
/* Gives the record new extended attributes, and takes ownership of the buffer. */
void plan_set_xattrs(struct change *at, struct writer *xattrs);
void plan_delete(struct plan *p, struct change *parent, struct change *at);
/* Marks a key to be stored with the record that it has when planning ends. Repeated calls are
 * fine. */
void plan_put(struct plan *p, struct change *at);
/* Returns the new ctime for a changed file or directory whose current ctime is `ctime_ns`. */
int64_t plan_ctime(const struct plan *p, int64_t ctime_ns);
/* Plans a new version of an existing key, and updates its ctime. */
void plan_update(struct plan *p, struct change *at);

/* Records that the command modifies the file `r` through the hard link `at`, so that plan_links
 * later updates the file's other links. If `at` is NULL, the command removes one link. Does nothing
 * for a file with a single name. */
void plan_note_link(struct plan *p, const struct record *r, struct change *at);
/* Extends each change of a file with hard links to all its names, after the command is planned.
 * Returns -EINVAL if the command writes one file through two names. */
int plan_links(struct plan *p);
/* Stores the other names of changed files. plan_commit calls this after storing the changed
 * keys. */
void plan_commit_links(struct plan *p);

/* Returns the reservation by which another caller will create the path `key`, or NULL. */
const struct reservation *plan_reserved(struct plan *p, const struct command *c, struct span key);
enum reserved_scope { AT_KEY, BELOW_KEY };
/* Returns true if a user other than `uid` has reserved the key, or with BELOW_KEY, a key below
 * it. */
bool plan_reserved_by_other_user(struct plan *p, struct span key, enum reserved_scope scope,
				 uint32_t uid);
/* Plans to end all reservations of a key, because the key is being created. */
void plan_unreserve(struct plan *p, struct span key);
/* Plans to release the file name that the command's caller reserved earlier with open(O_EXCL).
 * Returns false if there is no such reservation. */
bool plan_unreserve_own(struct plan *p, const struct command *c);
/* Plans to move the name reservations below a renamed directory to their new keys. */
void plan_move_reserved(struct plan *p, struct span from, struct span to);
/* Updates the table of name reservations, as a step of plan_commit. */
void plan_commit_reserved(struct plan *p);
/* Returns true if the reservation or delegation in this slot of the table has not expired. */
bool plan_slot_is_live(const struct plan *p, uint32_t slot);
/* Plans to add the reservation of `c`. Returns -EBUSY if the user's share is used up. */
int plan_add_reservation(struct plan *p, const struct command *c);

/* Returns 0 if the lease exists or `id` is 0, and -ENOENT otherwise. */
int plan_check_lease(struct plan *p, uint64_t id);
/* Returns the lease that the record of a key names, if the key is attached to the lease `id`. */
uint64_t plan_recorded_lease(struct plan *p, uint64_t id);
/* Returns the lease that the key `from` keeps when a directory above it is renamed, or 0. */
uint64_t plan_moved_lease(struct plan *p, struct span from);
/* Attaches a changed key to its lease, or detaches it if it was deleted or replaced. */
void plan_commit_lease(struct plan *p, const struct change *at);
/* Updates the leases of deleted and moved subtrees, and then grants, renews or revokes a lease. */
void plan_commit_leases(struct plan *p);
/* Returns -EIO if the command was issued under a file lock whose lease has ended. */
int plan_check_fence(struct plan *p, const struct command *c);
/* Updates the lock table. plan_commit calls this after it has updated the leases. */
void plan_commit_locks(struct plan *p);

/* Returns true if an existing lease whose timer has run out may keep its locks. */
bool expired_lease_keeps_locks(struct plan *p, uint64_t lease);
/* Works like locks_check, but adds to `ended` the expired leases that must be revoked first: those
 * with conflicting locks and, while the lock table is full (-ENOLCK), others too. */
int expired_lease_check_lock(struct plan *p, const struct command *c, struct lease_set *ended);
/* Returns true if another lease fits into the table. Plans to end an expired lease if need be. */
bool expired_lease_find_slot(struct plan *p);
/* Returns true if a LOCK or LEASE_GRANT may end an expired lease. The plan stays unchanged. */
bool expired_lease_may_be_revoked(struct plan *p, const struct command *c);
/* Revokes the leases in p->ended, and marks p->expires as expired, before anything is added. */
void plan_commit_expired_leases(struct plan *p);

/* Looks up the held save that the command refers to, if any. Returns the command to plan: `c`, or
 * the stored WRITE if `c` is a HOLD_END that publishes it. */
const struct command *plan_hold_begin(struct plan *p, const struct command *c);
/* Returns true if `c` publishes a held save unchanged, but another node has already ended it. */
bool plan_hold_was_ended(const struct plan *p, const struct command *c);
/* Returns true if `c` publishes an existing held save unchanged, which has passed the quota. */
bool plan_hold_was_checked(const struct plan *p, const struct command *c);
struct edit;
/* If the command publishes a held save, puts the save's byte ranges in front of those in `e`.
 * Returns -ERANGE if the number of stored parts is unexpected, or the save grows too large. */
int plan_hold_ranges(struct plan *p, const struct command *c, struct edit *e);
/* The count and size of the writes that are stored but not applied yet (held saves), for all users
 * and for one user. The current command's own held save is not counted. */
struct hold_usage {
	struct hold_sums {
		uint64_t count;
		uint64_t bytes;
		uint64_t growth;
		uint64_t cost;
	} all, own;
};
struct hold_usage plan_hold_usage(const struct plan *p, uint32_t uid);
/* The space that held saves reserve: bytes to store, and growth of the live data. */
struct hold_room {
	uint64_t cost;
	uint64_t growth;
};
/* Checks the limits on the count and size of held saves. Call it last when planning a command. A
 * WRITE with WRITE_HOLD that exceeds a limit gets -EBUSY or -ERANGE. Any other command gets -ENOSPC
 * if it makes held saves need more space than they may reserve. */
int plan_check_hold_room(struct plan *p, const struct command *c);
/* Raises the reservations of the held saves that need more space after the command. */
void plan_commit_hold_room(struct plan *p, const struct command *c);
/* Returns whether the command's budget has space for the plan, and for `more` in addition. */
bool plan_budget_allows(struct plan *p, const struct command *c, struct hold_room more);
/* Updates the held saves after plan_commit. A successful WRITE with WRITE_HOLD is added. Any other
 * command removes the save that it refers to, if it succeeded or is a HOLD_END. */
void plan_commit_hold(struct plan *p, const struct command *c, int error, uint64_t index);
void plan_reset_hold(struct plan *p);

/* Plans to end the draft that owns a revoked lease: drops it, or runs its automatic rollback.
 * Returns 1 if there is such a draft, 0 for an ordinary lease, or a negative errno. */
int plan_end_draft(struct plan *p, const struct command *c);
/* Stores the planned step of a `tallyctl publish` or `rollback`, and saves the table of drafts. */
void plan_commit_draft(struct plan *p);
void plan_reset_draft(struct plan *p);
void plan_commit_owners(struct plan *p);

/* Plans to delete an existing directory with all keys below it, and adds their number to *count. */
int plan_delete_tree(struct plan *p, struct change *parent, struct change *dir, uint64_t *count);
/* Returns true if a recursive delete in this plan covers the key. */
bool plan_deletes_key(const struct plan *p, struct span key);

/* Counts a key below a renamed directory, whose new key has `to_size` bytes. This function and the
 * next return -ENOSPC if the revision is already too large. */
int plan_cost_move(struct plan *p, const struct record *r, size_t to_size);
/* Counts another hard link of a changed file. */
int plan_cost_follower(struct plan *p, const struct record *r, struct span key);
/* Counts a key that is deleted without a struct change, as in a recursive delete. */
void plan_cost_deleted(struct plan *p, struct span key);
/* Adds the cost of one change of the finished plan to p->cost. */
void plan_cost_change(struct plan *p, const struct change *at);
/* Returns -ENOSPC if the plan exceeds the command's budget. Call it after plan_links. */
int plan_check_budget(struct plan *p, const struct command *c);
/* Adds the bytes that the command stores to the cluster's running total, and charges its user for
 * the history that it creates (ledger.h). Call it before plan_commit. */
void plan_commit_budget(struct plan *p, const struct command *c);

void plan_each_change(struct plan *p, void (*fn)(struct plan *p, const struct change *at));
/* Returns true if the plan changes no key, and so makes no revision. */
bool plan_is_empty(const struct plan *p);
/* Stores all planned changes. Call it between mvcc_begin and mvcc_end. */
void plan_commit(struct plan *p);
enum version_kind { KEY_FIRST_VERSION, KEY_NEXT_VERSION };
/* Stores `r` as a version of its key. The caller sets r->flags: RECORD_ATTRIBUTES if neither
 * content nor name has changed, and RECORD_DATABASE if the file has it. */
void plan_commit_record(struct plan *p, struct record *r, enum version_kind version);

/* Checks the result `err` of a read from the store. Success and -ENOENT are returned unchanged. Any
 * other error is a local disk failure: it sets p->broken, and becomes -EIO. */
int plan_check_read(struct plan *p, int err);

static inline bool change_is_dir(const struct change *at)
{
	return S_ISDIR(at->record.mode);
}

/* The part of a key before its last slash; empty for a child of the root. */
struct span key_parent(struct span key);
bool key_is_below(struct span key, struct span dir);

#endif
