/* plan.h: what one command is going to change. Private to store/apply*.c.
 *
 * A command is applied in two steps. First it is checked against the store, and its effects are
 * gathered here: nothing is put, readers are not held off, and an error simply drops the plan. Then
 * plan_commit puts everything, which cannot fail. Each key is put once: the changes of one
 * directory by several of its children fold together.
 *
 * Functions that look into the store return 0 or a negative errno. -EIO from the store itself sets
 * p->broken: the disk failed, and the command must be applied on no account, as other nodes do not
 * fail with it. */
#ifndef TALLY_STORE_APPLY_PLAN_H
#define TALLY_STORE_APPLY_PLAN_H

#include "store/state/hold.h"
#include "store/state/lease.h"
#include "store/state/ledger.h"
#include "store/state/reservation.h"

#include <stdbool.h>
#include <sys/stat.h>

#define CHANGES_PER_CHUNK 16u

/* Of files and directories that no system call makes. */
#define PLAN_UMASK 022u

enum change_action {
	CHANGE_NONE,
	CHANGE_TOUCH, /* a directory, because of a child */
	CHANGE_PUT,
	CHANGE_DELETE
};

/* A block of a file's new content; data NULL: as it was. */
struct block {
	const uint8_t *data; /* borrowed from the command, or `owned` */
	uint8_t *owned;
};

/* The new content of a regular file. Inline content is record.data itself. */
struct content {
	bool changed;
	struct block *blocks; /* block first + i */
	uint64_t first;
	uint64_t count;
	/* stored blocks from this one on are dropped unless they are among `blocks` */
	uint64_t dead_from;
	void *memory; /* of inline content */
	void *kept;   /* the old end of the file, which is put at another place */
};

struct change {
	struct span key;
	uint8_t action;  /* enum change_action */
	bool live;       /* as the plan leaves it */
	bool created;    /* by this command, which starts its version at 1 */
	bool attributes; /* nothing else of it changes */
	/* its content is: it leaves the lease that it was attached to, unless `lease` is that
	 * one */
	bool replaced;
	bool spared;            /* a draft does not delete it */
	int32_t links;          /* what record.nlink changes by */
	uint64_t stored_blocks; /* of the file as the store has it; 0 if inline */
	struct record record;   /* as the store has it, then as it is to be put */
	struct content content;
	struct writer xattrs; /* record.xattrs, if this command changes them */
	uint64_t lease;       /* to be attached to this one; 0: none */
	/* its new content, if all of it is put at once; borrowed from the command */
	struct span whole;
	/* in the order in which they are put: what is made after what it is in */
	struct change *next_put;
};

/* A file with several names of which the command changes one, takes it away or adds it. */
struct linked {
	uint64_t ino;
	size_t order;      /* in which they were noted */
	struct change *at; /* the name that is put; NULL: it goes, or is among the moves */
};

/* What a plan takes, in bytes as store/mvcc/cost.h counts them. */
struct plan_cost {
	uint64_t records; /* that it stores, with tombstones and touches */
	uint64_t touches; /* the part of them for directories that only get new times */
	uint64_t blocks;
	uint64_t holes; /* that mark blocks as cut off */
	uint64_t read;  /* stands for the extended attributes that it reads, and does not store */
	uint64_t freed_names; /* the live records of the keys that it deletes */
	int64_t growth;       /* of the live data */
	int64_t tombstones;   /* growth of what it takes to delete all keys */
	bool replaces;        /* a version of a file becomes history */
	bool moves;           /* the plan renames keys below a directory */
};

/* The part of a held save in a plan (hold.c). */
struct plan_hold {
	struct hold_entry *entry;     /* the hold that the command names, or NULL */
	struct hold_part part;        /* what a WRITE_HOLD adds */
	struct command forced;        /* the WRITE that a HOLD_END stands for */
	struct writer content;        /* the parts of the hold */
	struct command_range *joined; /* the ranges of the hold and of the command */
};

struct plan {
	struct hold_table *holds;
	struct plan_hold hold;
	struct mvcc *m;
	struct reservations *reservations; /* as before the command */
	struct sessions *sessions;
	struct leases *leases;
	struct locks *locks;
	struct draft_cache *drafts;
	struct ledger *ledger;
	const struct command_budget *budget; /* of the command; NULL if it is not `checked` */
	struct plan_cost cost;
	int64_t time_ns;    /* of the revision: later than those of all before */
	int64_t clock_ns;   /* when it was issued, by its issuer's clock */
	int64_t changed_ns; /* when its issuer changed what it changes, at the latest at clock_ns */
	bool broken;
	struct change **chunks; /* of CHANGES_PER_CHUNK each, kept from command to command */
	size_t chunks_count;
	size_t count;
	uint32_t *slots; /* change number + 1, by hash of the key; only used once there are many */
	size_t slots_count;
	struct change *first_put;
	struct change *last_put;
	struct writer doomed;   /* keys to be deleted, each as bytes */
	struct writer prefixes; /* those whose keys are in `doomed`, likewise */
	/* pairs (from, to) of keys, likewise: what lies below a renamed directory */
	struct writer moves;
	bool swap;                     /* the moves go both ways: what is at `to` moves to `from` */
	uint64_t floor;                /* the store's history below it goes; 0: stays */
	const struct command *lease;   /* which is to be granted, renewed or revoked; or NULL */
	const struct command *lock;    /* which changes the table of locks; or NULL */
	const struct command *reserve; /* whose key is to be reserved; or NULL */
	struct writer unreserved;      /* slots of reservations that end, each a u32 */
	/* slots of reservations that go on under another key: u32, bytes */
	struct writer reserved_moves;
	char ino_key[MVCC_KEY_MAX]; /* of a command that names its target by number */
	struct writer staged;
	struct command_range *ranges; /* decoded from `staged` */
	struct change *target;        /* whose record becomes the result's */
	bool merged;                  /* likewise */
	uint64_t done;                /* the result's count */
	uint64_t abandoned;           /* likewise */
	uint64_t undone;              /* likewise */
	uint64_t number;     /* the inode number that the origin was given, and uses now; or 0 */
	struct writer reply; /* becomes the result's */
	struct drafting *drafting; /* of draft.c; or NULL */
	/* Of link.c: */
	struct span moved[2]; /* the directories that the moves are from */
	struct linked *linked;
	size_t linked_count;
	size_t linked_capacity;
	struct writer followers; /* the other names of those files */
};

void plan_reset(struct plan *p);
void plan_free(struct plan *p);

/* The change of a key, made from what the store has if it is new to the plan. Lives until
 * plan_reset; borrows `key`. */
int plan_at(struct plan *p, struct span key, struct change **out);
/* The same if the plan has it already; else NULL. */
struct change *plan_find(const struct plan *p, struct span key);
/* The live target of a command that names it by ino or key: -ESTALE, -ENOENT, -ENOTDIR. */
int plan_target(struct plan *p, const struct command *c, struct change **out);
/* Why a key is not there: -ENOENT, or -ENOTDIR if something on its path is no directory. */
int plan_absent(struct plan *p, struct span key);
/* The directory that a key is in; -ENOENT or -ENOTDIR. */
int plan_parent(struct plan *p, struct span key, struct change **out);
/* The same, made with those above it if missing (mode 0755, owner of the command). -EINVAL: one of
 * them is deleted by the same command. */
int plan_make_parent(struct plan *p, const struct command *c, struct span key, struct change **out);

/* A child of `dir` came or went, with `links` subdirectories. */
void plan_touch(struct change *dir, int32_t links);
/* The key is made, owned by who asks or as a setgid directory says. `mode` with S_IFMT; `umask`
 * counts unless the directory has a default ACL. */
void plan_create(struct plan *p, const struct command *c, struct change *parent, struct change *at,
		 uint32_t mode, uint32_t umask);
/* The record gets these extended attributes, which are taken over. */
void plan_set_xattrs(struct change *at, struct writer *xattrs);
void plan_delete(struct plan *p, struct change *parent, struct change *at);
/* The key is to be put as its record stands at the end. Once or more. */
void plan_put(struct plan *p, struct change *at);
/* The ctime of a file or directory that had this one until now. */
int64_t plan_ctime(const struct plan *p, int64_t ctime_ns);
/* An existing key gets a new version. */
void plan_update(struct plan *p, struct change *at);

/* If this is the record of a file with several names: the command changes the file through `at`, or
 * with NULL takes one of its names away. */
void plan_note_link(struct plan *p, const struct record *r, struct change *at);
/* The change that has the file at a live name as the plan leaves it so far: `at`, or that of
 * another of its names. *changes: a new version comes of it. */
const struct change *plan_file(const struct plan *p, const struct change *at, bool *changes);
/* The last step of planning: what the command does to a file with several names is done under each
 * of them. -EINVAL: it writes the file under two. */
int plan_links(struct plan *p);
/* Part of plan_commit: after the puts. */
void plan_commit_links(struct plan *p);

/* Is a key that is not there reserved by anybody else? */
bool plan_reserved(struct plan *p, const struct command *c, struct span key);
/* Does a user other than `uid` hold a reservation of the key, or with `below` of one below it? */
bool plan_reserved_by_other_user(struct plan *p, struct span key, bool below, uint32_t uid);
/* All reservations of a key end, as it is made. */
void plan_unreserve(struct plan *p, struct span key);
/* The reservation that the command names ends; false if there is none. */
bool plan_unreserve_own(struct plan *p, const struct command *c);
/* What is reserved below a directory moves with it. */
void plan_move_reserved(struct plan *p, struct span from, struct span to);
/* Part of plan_commit. */
void plan_commit_reserved(struct plan *p);

/* -ENOENT if there is no such lease; 0 is fine. */
int plan_check_lease(struct plan *p, uint64_t id);
/* Parts of plan_commit: what a change does to the leases that its key has and gets; and the rest,
 * at the very end. */
void plan_commit_lease(struct plan *p, const struct change *at);
void plan_commit_leases(struct plan *p);
/* -EIO if the session that the change is made under is over. */
int plan_check_fence(struct plan *p, const struct command *c);
/* Part of plan_commit: after the leases. */
void plan_commit_locks(struct plan *p);

/* Finds the hold that the command names. Returns the command to plan, which for a HOLD_END can be
 * the held WRITE. */
const struct command *plan_hold_begin(struct plan *p, const struct command *c);
/* These tell about a WRITE_AS_HELD: whether another node has ended its hold, and whether it
 * publishes what has passed the checks of room as a hold. */
bool plan_hold_was_ended(const struct plan *p, const struct command *c);
bool plan_hold_was_checked(const struct plan *p, const struct command *c);
/* Takes the edit with the command's own ranges, and adds those of the hold that it publishes. */
struct edit;
int plan_hold_ranges(struct plan *p, const struct command *c, struct edit *e);
/* What the holds take, all of them and those of one user. The command's own hold is left out. */
struct hold_usage {
	struct hold_sums {
		uint64_t count;
		uint64_t bytes;
		uint64_t growth;
	} all, own;
};
struct hold_usage plan_hold_usage(const struct plan *p, uint32_t uid);
/* The last step of planning a WRITE_HOLD. Returns -EBUSY or -ERANGE if holds have no room. */
int plan_hold_admit(struct plan *p, const struct command *c);
/* Stores or ends the hold of a command with this result. It is called after plan_commit. */
void plan_commit_hold(struct plan *p, const struct command *c, int error, uint64_t index);
void plan_reset_hold(struct plan *p);

/* A lease is revoked. 1: it is that of a draft, and all is planned; 0: it is not; or an error. */
int plan_end_draft(struct plan *p, const struct command *c);
/* Parts of plan_commit and plan_reset. */
void plan_commit_draft(struct plan *p);
void plan_reset_draft(struct plan *p);

/* Every key that begins with `prefix` is to be deleted; how many there are is added to *count.
 * `prefix` is borrowed. */
int plan_delete_prefix(struct plan *p, struct span prefix, uint64_t *count);
/* The same for a directory that lives, and all that is below it. */
int plan_delete_tree(struct plan *p, struct change *parent, struct change *dir, uint64_t *count);
/* Is the key among those? */
bool plan_is_doomed(const struct plan *p, struct span key);

/* These count a record that the plan stores without keeping it: one that moves to a key of
 * `to_size` bytes, one that is put under another name of its file, and a tombstone.
 * -ENOSPC: the revision is too large already. */
int plan_cost_move(struct plan *p, const struct record *r, size_t to_size);
int plan_cost_follower(struct plan *p, const struct record *r, struct span key);
void plan_cost_doomed(struct plan *p, struct span key);
/* Counts a change of the finished plan. */
void plan_cost_change(struct plan *p, const struct change *at);
/* After plan_links: -ENOSPC if the plan exceeds the budget. */
int plan_room(struct plan *p, const struct command *c);
/* Before plan_commit: enters the cost in the ledger. */
void plan_commit_room(struct plan *p, const struct command *c);

void plan_each_change(struct plan *p, void (*fn)(struct plan *p, const struct change *at));
/* No revision comes of it. */
bool plan_is_empty(const struct plan *p);
/* Between mvcc_begin and mvcc_end. */
void plan_commit(struct plan *p);
/* Part of it: the next version of a key, or the first if it is `created`. `attributes`: neither
 * content nor name changed. */
void plan_commit_record(struct plan *p, struct record *r, bool created, bool attributes);

/* Errors of the store that the rules of apply do not expect. Returns `err`, which is negative or
 * not. */
int plan_checked(struct plan *p, int err);

static inline bool change_is_dir(const struct change *at)
{
	return S_ISDIR(at->record.mode);
}

/* The part of a key before its last slash; empty for a child of the root. */
struct span key_parent(struct span key);
bool key_is_below(struct span key, struct span dir);

#endif
