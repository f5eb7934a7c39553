/* inode.h: the inode table, which maps the kernel's node ids to files and directories.
 *
 * A directory's inode stands for an inode number, and only the store knows its path. Its parent and
 * name in this table say where the kernel has its dentry, which can be out of date. A file has a
 * parent and a name only until its first writeback. After that it is found by its inode number.
 *
 * An inode lives until the kernel has forgotten it and the daemon has dropped all references. Node
 * ids are never reused. The root has FUSE_ROOT_ID.
 *
 * Any thread may call these functions. Take the table's lock after a file's lock. */
#ifndef TALLY_FS_INODE_INODE_H
#define TALLY_FS_INODE_INODE_H

#include "base/hash_table.h"
#include "fs/inode/aliases.h"
#include "fs/inode/file.h"
#include "fs/inode/held_state.h"
#include "fs/inode/node_ids.h"
#include "fs/inode/path.h"
#include "fs/inode/writeback_state.h"

#include <limits.h>
#include <stdatomic.h>
#include <sys/queue.h>

#define INODE_KEY_SIZE (MVCC_KEY_MAX + 1)
#define INODE_NO_THREAD (-1)
/* Identifies the thread that moves dentries, which retries if the kernel refuses a move. */
#define INODE_DIR_MOVER (-2)
/* Users other than root share this much memory for inodes. */
#define INODES_BYTES_MAX (UINT64_C(320) << 20)
/* The most bytes in one file's list of names. Each takes 12 more than its length. */
#define INODE_NAMES_BYTES_MAX 4096u

enum inode_kind {
	/* A directory of the current tree (not of an old revision), wherever it is moved. */
	INODE_DIR,
	/* One version of a non-directory in the current tree, with its local changes (file.h). A
	 * version that another machine made gets a new inode, so the kernel's cached size, pages
	 * and attributes always match. */
	INODE_FILE,
	INODE_PAST,     /* A file or directory as it was at an old revision. */
	INODE_VERSIONS, /* The directory NAME@, which lists the versions of a file. */
	INODE_CONTROL   /* A control file, such as @status or @watch. */
};

struct handle;
struct file_journal;
struct request;

/* The permissions that the kernel has cached for an inode (fs/cache/permission.h). */
struct cached_permissions {
	/* The cached permissions are zeroed if they are unknown. */
	struct permissions permissions;
	/* The monotonic time when another machine last changed the permissions, or 0. */
	int64_t changed_ns;
};

/* The state of the shared mappings of a file (mapping.h, mapping_claim.h). */
struct mapping {
	uint64_t writebacks; /* This counts the kernel's writes of mapped pages. */
	/* The sequence number (writeback_next) of the writeback that includes the last mapped
	 * page. The kernel does not tell through which handle that page was mapped. */
	uint64_t wrote;
	/* For each page, a malloc'ed copy of the content that the kernel still caches from an older
	 * version of the file, or NULL. Comparing a written page with this copy shows which bytes a
	 * program has changed. */
	uint8_t **bases;
	size_t bases_count;
	/* The memory of the page copies in `bases`, which counts as dirty data. */
	struct budget_part part;
	/* The kernel's writes of mapped pages fail with this error until it has dropped its pages.
	 * A page could not be copied to `bases`, or was changed under a lock that is lost. */
	int error;
	/* True if another machine has made the file longer since the kernel's pages were last
	 * invalidated. */
	bool grown;
	/* True if programs change mapped pages without holding a write lock. */
	bool shared_memory;
	bool refusal_logged;
};

/* The state of a directory of the current tree. */
struct inode_dir {
	/* The link in inodes.dirs. The table's lock guards it. */
	struct hash_link by_ino;
	/* True until another directory takes this one's name in the table. The table's lock guards
	 * it. */
	bool found;
	/* True if lookups get another inode for this directory (inode_dir). It is set under the
	 * table's lock. */
	atomic_bool unhashed;
	/* One plus the id of the thread whose LOOKUP gave the directory a new parent. It is 0 once
	 * the kernel is known to have moved the dentry, and -1 if it will try at the next
	 * LOOKUP. */
	_Atomic pid_t moved_by;
	/* True if this mount has removed or replaced the directory. It is set under the table's
	 * lock. */
	atomic_bool gone;
	/* The time when a file not yet in the store entered or left this directory. */
	_Atomic int64_t names_ns;
	/* After new permissions, the kernel caches no attributes until this monotonic time, and
	 * gets only one invalidation (page_inval_new_permissions). */
	_Atomic int64_t uncached_until_ns;
	atomic_bool invalidated;
	/* While this mount renames the directory, its malloc'ed destination, and otherwise NULL.
	 * The table's lock guards it. */
	struct inode_place *renamed_to;
	/* The next four fields describe the last time that the directory left a name which the
	 * kernel had cached (fs/renamed/stale_dir.h). They are set under the table's lock. */
	_Atomic int64_t left_ns;    /* The monotonic time when the daemon noticed it, or 0. */
	char *left_path;            /* The malloc'ed path that the kernel had for the directory. */
	atomic_uint expiring;       /* The number of queued expiries of that name. */
	_Atomic int64_t expired_ns; /* The monotonic time when the last of them was done. */
	/* The number of running grace periods (DENTRY_GRACE_NS), and when one last ended. */
	atomic_uint graces;
	_Atomic int64_t grace_ended_ns;
	/* The monotonic time when a LOOKUP last let the kernel cache a dentry that it may have had
	 * already, or 0. */
	_Atomic int64_t renewed_ns;
	/* The time of the last reply that may have renewed a file's dentry in it, or 0. */
	_Atomic int64_t file_renewed_ns;
	/* Caches the state of the tree at which stale_dir.c last found no stale name at or above
	 * this directory, to avoid repeating the check. */
	_Atomic uint64_t placed;
	/* The inode number of one file in this directory that is never pruned, or 0. The kernel
	 * would forget the directory with its last child. Only the thread that calls
	 * prune_superseded uses this field. */
	uint64_t exempt_ino;
	/* These link the queue of fs/cache/moved_dirs.h, whose lock guards them. */
	STAILQ_ENTRY(inode) moved;
	bool queued;
	/* True while fs/inotify/dir_mover.c tries to move the dentry. Only its thread uses this. */
	bool attempted;
};

/* What an old revision, a list of versions or a control file shows. These fields are constant. */
struct inode_virtual {
	char *key;
	size_t key_size;
	/* The revision that the inode shows, or 0 for the present. */
	uint64_t rev;
	/* For a directory of an old revision, the serial `number` of the parent inode in which it
	 * was looked up. */
	uint64_t via;
	/* This says which control file the inode is. */
	enum path_shape shape;
	/* True for DIR/@watch, which reports changes below a directory. False for NAME@watch, which
	 * reports changes of one name. */
	bool below;
	/* True if the path to the inode has led through DIR/@now, which app_group= may use. */
	bool is_now;
	/* The handles of a control file, the newest first. The lock of all handles guards them. */
	LIST_HEAD(, handle) readers;
};

/* The attributes that an inode shows if the store has no record for it. A directory keeps its last
 * known attributes here, for the time after its removal. A @watch file keeps the attributes of its
 * LOOKUP. */
struct inode_shown {
	_Atomic uint32_t mode, uid, gid;
};

/* The open handles of a file. file.lock guards all but reads of atomics. */
struct inode_open {
	/* The number of open handles. */
	uint32_t handles;
	/* The number of handles that may write. */
	_Atomic uint32_t writers;
	/* The number of handles that execve(2) opened. */
	uint32_t executors;
	/* The number of handles that were opened with O_DIRECT. */
	_Atomic uint32_t direct_handles;
	/* The number of handles that have locked a part of the file before FORMAT_DATABASES. */
	uint32_t range_lockers;
	/* True once any handle has requested a lock (fs/writeback/renumber.h). */
	bool was_locked;
	/* The open handles of users other than root. One of these users is charged for keeping the
	 * file's version from compaction. */
	LIST_HEAD(, handle) of_users;
	/* The number of handles that root has open. */
	uint32_t of_root;
	/* The list of handles that were opened for writing. */
	LIST_HEAD(, handle) writing;
	/* True if another machine has changed the content since the first of those was opened. */
	bool merged;
};

/* The state of a new file that is not in the store yet. file.lock guards these fields. */
struct inode_creation {
	/* The id under which the open has reserved the file's name in the cluster, or 0. */
	uint64_t reservation;
	/* The monotonic time at which the reservation was made or last renewed. */
	int64_t reserved_ns;
	int flags; /* The flags of the open(2) that created the file. */
	/* The parent directory's permissions when the file was created. */
	struct permissions made_in;
	pid_t creator_thread;
	/* The creator's malloc'ed credentials, or NULL for root. */
	struct credentials *creator;
	/* The monotonic time at which the file was created. */
	int64_t made_ns;
	/* True if a user other than the creator has opened the file or set attributes. */
	bool shared;
};

/* Tracks whether a file's inode is still the newest version. file.lock guards superseded_ns. */
struct inode_version {
	/* True if lookups must not return this inode any more (inode_unhash). */
	atomic_bool unhashed;
	/* True once the inode has been opened. Only the first open asks the store whether a newer
	 * version exists (fs/writeback/revalidate.c). */
	atomic_bool opened;
	/* True if the next open must invalidate the kernel's attributes (revalidate_forget). */
	atomic_bool recreated;
	/* True once the cached permissions have had a set-ID bit, which the kernel may keep. */
	atomic_bool had_set_id;
	/* True if the store has a newer version of the file. */
	atomic_bool superseded;
	/* True if the inode has switched to a shorter version while it was not open. The kernel may
	 * still have the old size (fs/cache/README.md). Such an inode is also unhashed. */
	atomic_bool shrunk;
	/* The monotonic time of the last SETATTR, or 0. The kernel accepts the size in that reply
	 * however late it arrives, so growing soon afterwards also sets `shrunk`. */
	_Atomic int64_t setattr_ns;
	/* The monotonic time at which `superseded` was set. */
	int64_t superseded_ns;
};

/* The invalidation of the pages that the kernel caches for a file. file.lock guards all fields but
 * the last. */
struct inode_pages {
	/* True while a page invalidation is outstanding (page_inval.h). */
	bool dropping;
	/* True if a page invalidation was requested, and has not started yet. */
	bool drop_due;
	/* The requests whose attribute replies wait for the page invalidation. */
	struct request *answers;
	/* Links the queue of page invalidations. The lock in page_inval.c guards this field. */
	struct inode *drop_next;
};

/* Identifies a name in a directory, wherever that directory is moved. */
struct entry_id {
	uint64_t dir; /* The inode number of the directory, or 0 if the name is unknown. */
	uint64_t name_digest;
};

/* What the kernel was told about an inode's names. These fields need no lock. */
struct inode_dentry {
	/* The monotonic time when the kernel last got any dentry for this inode. */
	_Atomic int64_t looked_up_ns;
	/* REPEAT_NS after the last LOOKUP by a thread whose next OPEN may be a retry, or 0. */
	_Atomic int64_t retry_until_ns;
	/* The thread that has last looked the inode up, or 0 if an open has followed since. */
	_Atomic pid_t looked_up_by;
	/* The monotonic times of the first and last LOOKUP by a program, or 0. An open resets the
	 * last. fs/inotify uses them to leave alone a dentry that a call may still be using. */
	_Atomic int64_t first_walked_ns;
	_Atomic int64_t walked_ns;
	/* The monotonic time when the kernel last got a cacheable dentry for this inode. It is 0
	 * after this mount has deleted the file. */
	_Atomic int64_t named_ns;
	/* The revision at which the file's name was valid when the kernel last got a dentry for it.
	 * A later rename makes that dentry stale. */
	_Atomic uint64_t named_revision;
	/* The store's revision before the last LOOKUP that returned the inode. */
	_Atomic uint64_t found_revision;
	/* The inode_name_hash of the name under which the kernel last got the inode. */
	_Atomic uint64_t name_hash;
	/* These are the fields of the struct entry_id of that name. */
	_Atomic uint64_t dir;
	_Atomic uint64_t name_digest;
	/* True if the file had several hard links when the kernel got a dentry. */
	atomic_bool named_linked;
	/* The monotonic time when this inode was last looked up by a system call that the
	 * kernel was retrying after ESTALE. */
	_Atomic int64_t rewalked_ns;
	/* The inotify watches on this inode need no event for the file's changes up to this
	 * revision, because they have had one, or the inode is newer (fs/inotify). */
	_Atomic uint64_t notified_revision;
	/* The store's revision after the last replay of a change of this file by its name. Only the
	 * thread of fs/inotify uses this field. */
	uint64_t replayed_revision;
};

/* An inode never changes its kind. The parts that belong to other kinds stay zero. They form no
 * union, because code that serves several kinds reads those zeros. */
struct inode {
	/* --- All kinds: identity. These fields need no lock. --- */
	enum inode_kind kind;
	/* The file type, as S_IFMT bits. */
	mode_t type;
	/* The kernel's node id and generation (node_ids.h). */
	uint64_t id;
	uint32_t generation;
	/* A serial number that is unique on this mount. */
	uint64_t number;
	/* The inode number in the store. A new file has a preallocated number. */
	_Atomic uint64_t ino;

	/* --- All kinds: the inode table. Its lock guards all but reads of atomics. --- */
	/* The number of lookups that the kernel has not forgotten. */
	uint64_t lookups;
	/* The number of references that the daemon holds. */
	uint64_t refs;
	/* The link in inodes.table. */
	struct hash_link link;
	/* The inode's memory use, which inode_charge sets once. */
	_Atomic uint32_t bytes;
	struct budget_part charged;

	/* --- All kinds: the kernel's dentries. --- */
	struct inode_dentry dentry;

	/* --- INODE_DIR and INODE_FILE. The table's lock guards these fields. --- */
	/* A reference to the parent directory, or NULL if the inode has no name. */
	struct inode *parent;
	char *name;
	struct cached_permissions cached;

	/* --- INODE_DIR, INODE_FILE and @watch files. This field needs no lock. --- */
	/* The revision at which permission.c last found the file or directory unchanged in the
	 * store. It saves repeated permission checks. For a @watch file, it is the revision from
	 * before LOOKUP checked the parent directory. */
	_Atomic uint64_t checked;

	/* --- INODE_DIR and @watch files. --- */
	struct inode_shown shown;

	/* --- INODE_DIR. --- */
	struct inode_dir dir;

	/* --- INODE_PAST, INODE_VERSIONS and INODE_CONTROL. --- */
	struct inode_virtual virt;

	/* --- INODE_FILE and INODE_PAST. --- */
	struct file file;
	struct inode_open open;
	/* Flags that say what ext/keep_mount has recorded of the file. file.lock guards them. */
	uint16_t recorded;
	/* The malloc'ed state of the file's journal (ext/keep_mount), or NULL. file.lock guards
	 * it. */
	struct file_journal *journal;

	/* --- INODE_FILE. --- */
	struct inode_creation creation;
	struct inode_writeback writeback;
	struct held_save held;
	struct inode_version version;
	struct inode_pages pages;
	struct mapping mapping;
	/* Links the list of dirty files. le_prev is NULL while the inode is not in that list. The
	 * table's lock guards it. */
	LIST_ENTRY(inode) changed;
	/* The names under which the kernel may have a dentry (inode_add_name), oldest first. The
	 * table's lock guards them. */
	struct writer names;
};

LIST_HEAD(inode_list, inode);

struct inodes {
	pthread_mutex_t lock;
	struct hash_table table;   /* All inodes but the root. */
	struct hash_table dirs;    /* The directories among them, by inode number. */
	struct inode_list changed; /* The dirty files. */
	uint64_t numbered;
	bool lists_names; /* Enables inode_add_name. It is set before the first request. */
	/* This counts how often a directory has moved in the table, or has left a cached name.
	 * Reading it needs no lock. */
	_Atomic uint64_t moves;
	struct node_ids ids;
	/* The slot of the node id table at which inodes_sweep continues its search for inodes to
	 * prune. */
	uint32_t sweep_slot;
	/* The memory of all inodes counted by inode_charge. Reading it needs no lock. */
	_Atomic uint64_t bytes;
	/* The memory of inodes that is charged to users other than root. */
	struct budget budget;

	/* The budget for the dirty data of all files. It has its own lock. */
	struct budget dirty_budget;
	struct aliases aliases; /* This has its own lock too. */
	struct file_observer edits;
	struct inode root;
	/* This optional callback runs under the lock, when an inode's lookups, name or cached
	 * permissions have changed. An inode without lookups and references is about to be
	 * freed. */
	void (*observer)(struct inodes *t, struct inode *n);
};

/* Tells the observer of a change. The caller holds the table's lock. */
static inline void inode_observe(struct inodes *t, struct inode *n)
{
	if (t->observer && n != &t->root)
		t->observer(t, n);
}

/* Initializes the table. `dirty_max` limits the dirty data of all files, in bytes. */
void inodes_init(struct inodes *t, uint64_t dirty_max);
/* Frees the table and all remaining inodes. No other thread may use the table. */
void inodes_done(struct inodes *t);

struct inode *inode_from_id(struct inodes *t, uint64_t id);
uint64_t inode_id(const struct inodes *t, const struct inode *n);
void inode_hold(struct inodes *t, struct inode *n);
/* Drops a reference taken by inode_hold or by a function below. `n` may be NULL. */
void inode_put(struct inodes *t, struct inode *n);
/* Increments the lookup count. Call it before a reply gives the inode to the kernel. */
void inode_remember(struct inodes *t, struct inode *n);
/* Returns the lookup count: the number of lookups that the kernel has not forgotten yet. */
uint64_t inode_lookups(struct inodes *t, const struct inode *n);
/* Charges the inode's memory to `uid`. Only the first call for an inode has an effect. */
void inode_charge(struct inodes *t, struct inode *n, uint32_t uid);
/* Selects up to `count` inodes that the kernel should forget, and writes their node ids to `ids`.
 * It goes round-robin through the inodes that inode_charge has counted. Unless `uid` is 0, it
 * selects only that user's inodes. It scans at most 64 * `count` slots. Returns the number of
 * ids. */
size_t inodes_sweep(struct inodes *t, uint32_t uid, uint64_t *ids, size_t count);
/* Decrements the lookup count, as for a FORGET request. This may free the inode. */
void inode_forget(struct inodes *t, struct inode *n, uint64_t lookups);

/* The functions from here to inode_create return an inode with its lookup count incremented.
 *
 * inode_dir finds or creates the inode of the directory `ino`, and gives it `name` in `parent`. The
 * kernel moves its dentry there when it gets the reply, unless that would create a cycle or the
 * caller is in a rename(2) between directories. The latter shows as `thread` repeating its LOOKUP
 * without having used the directory. In both cases the result is a new inode, and processes that
 * hold the old one can keep using it. `thread` may be INODE_NO_THREAD or INODE_DIR_MOVER. */
struct inode *inode_dir(struct inodes *t, struct inode *parent, const char *name, uint64_t ino,
			pid_t thread);
/* Creates another inode for the directory `ino` as `name` in `parent`. No later lookup gets it. */
struct inode *inode_dir_unhashed(struct inodes *t, struct inode *parent, const char *name,
				 uint64_t ino);
enum version_match {
	VERSION_EXACT,
	/* The version may be the result of a writeback that is still in flight on this mount, so an
	 * inode with such a writeback also matches. */
	VERSION_MAY_BE_IN_FLIGHT
};
/* Finds or creates the inode for the file version `r`. Of several matches, it picks the inode with
 * the most writers. */
struct inode *inode_file(struct inodes *t, const struct record *r, enum version_match match);
/* Creates an inode for the file version `r` that no other lookup returns. */
struct inode *inode_file_unhashed(struct inodes *t, const struct record *r);
/* Finds or creates the inode for the record `r` at the old revision `rev`. A directory gets a
 * separate inode for each `parent`. Otherwise the kernel would move its dentry, which fails with
 * ESTALE while the other parent is locked. */
struct inode *inode_past(struct inodes *t, const struct inode *parent, const struct record *r,
			 uint64_t rev);
/* Works like inode_past for DIR/@now, whose inodes are not those of DIR/@120 (virt.is_now). */
struct inode *inode_now(struct inodes *t, const struct inode *parent, const struct record *r,
			uint64_t rev);
/* Creates the inode of a version list (NAME@) or of a control file such as @status. The caller sets
 * the remaining fields. */
struct inode *inode_new(struct inodes *t, enum inode_kind kind, mode_t type, struct span key,
			uint64_t rev);
/* Finds the inode for this version of a file. Returns NULL if the table has none. */
struct inode *inode_known(struct inodes *t, uint64_t ino, uint64_t version);
/* Creates the inode of a file that is not in the store yet. `r` has its attributes and inode
 * number. */
struct inode *inode_create(struct inodes *t, struct inode *parent, const char *name,
			   const struct record *r);

/* Adds a malloc'ed inode that an earlier daemon gave to the kernel, and gives the caller a
 * reference. Inodes must come in the order of their slots (node_ids_reserve). */
void inode_adopt(struct inodes *t, struct inode *n);

/* Returns a reference to the directory, or the file not yet in the store, that is `name` in
 * `parent`. Returns NULL if there is neither. */
struct inode *inode_at(struct inodes *t, struct inode *parent, const char *name);
/* Like inode_at, but ignores directories. A directory's inode may remain after another machine has
 * removed the directory. */
struct inode *inode_created_at(struct inodes *t, struct inode *parent, const char *name);
/* Returns a reference to the directory at `path` ("" is the root), or NULL if the kernel does not
 * know that directory. */
struct inode *inode_walk(struct inodes *t, const char *path, size_t size);
/* Returns a reference to the inode that lookups get for the directory `ino`, or NULL. */
struct inode *inode_find_dir(struct inodes *t, uint64_t ino);
/* Records that `thread` has reached the directory `n`, so the kernel has moved its dentry. */
void inode_note_reached(struct inode *n, pid_t thread);
/* Returns false if another directory has taken the name of the directory `n` in the table. */
bool inode_has_name(struct inodes *t, const struct inode *n);
/* Returns a reference to the parent directory, or NULL if the inode has none. */
struct inode *inode_parent(struct inodes *t, struct inode *n);
struct cached_permissions inode_permissions(struct inodes *t, const struct inode *n);
void inode_set_permissions(struct inodes *t, struct inode *n,
			   const struct cached_permissions *cached);
/* Sets n->version.had_set_id if executing a file with `mode` would change the user or group ID. */
void inode_note_set_id(struct inode *n, uint32_t mode);
/* Sets the inode number that the store gave a new file. It is usually the preallocated number. */
void inode_set_ino(struct inodes *t, struct inode *n, uint64_t ino);
/* Makes later lookups return a new inode if this one has writers, and another machine's record
 * `newer` narrows its mode or changes its owner, group or set-ID bits. The kernel discards
 * attribute replies that race with a write, so under constant writes it would otherwise keep using
 * the old permissions. Call this with n->file.lock held, before switching to `newer`. */
void inode_unhash(struct inode *n, const struct record *newer);
/* Removes the inode's name from the tree. A directory is marked as gone permanently. */
void inode_remove(struct inodes *t, struct inode *n);
/* Moves the inode at the first name to the second name. An inode at the second name is removed, or
 * with `exchange` moves to the first name. */
void inode_rename(struct inodes *t, struct inode *parent, const char *name,
		  struct inode *new_parent, const char *new_name, bool exchange);
/* Follows an earlier rename of the directory `ino` over the directory `replaced`, which may be 0.
 * The names may have been used again since, so no other inode is moved or removed. */
void inode_rename_dir(struct inodes *t, struct inode *parent, const char *name, uint64_t ino,
		      struct inode *new_parent, const char *new_name, uint64_t replaced);
/* Where the table has a directory or a new file. */
struct inode_place {
	uint64_t dir; /* The inode number of the parent, or 0 if the inode has none. */
	char name[NAME_MAX + 1];
};
/* Copies the parent's inode number and the name that the table has for `n`. */
void inode_place(struct inodes *t, const struct inode *n, struct inode_place *out);
/* Records that this mount begins to rename the directory `n` to `name` in `parent`. */
void inode_begin_rename(struct inodes *t, struct inode *n, const struct inode *parent,
			const char *name);
/* Finishes that rename. The kernel may have moved a cached dentry that was about to be expired, so
 * the name counts as cached again. */
void inode_end_rename(struct inodes *t, struct inode *n);
/* Returns whether this mount is renaming the directory, and writes its destination. */
bool inode_destination(struct inodes *t, const struct inode *n, struct inode_place *out);
/* Records that the store no longer has the directory `n` at `place`. Returns a reference to the
 * parent if the kernel may have that name cached: the caller must expire it, and then call
 * inode_expired. Returns NULL if the name is not cached, or if `place` is out of date. */
struct inode *inode_note_moved_away(struct inodes *t, struct inode *n,
				    const struct inode_place *place);
/* Records that expiry, which begins a grace period. The caller must end it. */
void inode_expired(struct inodes *t, struct inode *n);
void inode_end_grace(struct inode *n);
/* Writes the NUL-terminated path of the directory `n` in the table, with a slash before each name.
 * Returns the length, or -ENAMETOOLONG. */
int inode_path(struct inodes *t, const struct inode *n, char path[INODE_KEY_SIZE]);
/* Writes the NUL-terminated path that the kernel had for the directory `n`, before the directory
 * `left` left its name. `left` is `n` or above it. Returns the length, or -ENAMETOOLONG. */
int inode_former_path(struct inodes *t, const struct inode *n, const struct inode *left,
		      char path[INODE_KEY_SIZE]);
/* Identifies a name in a directory. The next daemon of a kept mount inherits these hashes, so they
 * use no secret, and must stay the same between releases. */
uint64_t inode_name_hash(const struct inode *parent, const char *name);
struct entry_id entry_id_of(uint64_t dir, struct span name);
/* Records that the kernel gets the inode as `name` in `parent`. */
void inode_note_name(struct inode *n, const struct inode *parent, const char *name);
/* Adds `name` in the directory `dir` to the names of a file's dentries, if t->lists_names is set.
 * The kernel does not report the end of a dentry, so a name leaves only when the list is full. */
void inode_add_name(struct inodes *t, struct inode *n, uint64_t dir, const char *name);
/* Copies that list to `out`. inode_next_name reads it, and returns false at its end. */
void inode_copy_names(struct inodes *t, const struct inode *n, struct writer *out);
bool inode_next_name(struct reader *names, struct inode_place *out);
/* Records that the inode gets the inotify events of `revision` (dentry.notified_revision). */
void inode_note_notified(struct inode *n, uint64_t revision);
/* Returns the name under which the kernel last got the inode from this daemon. */
struct entry_id inode_entry(const struct inode *n);
/* Like inodes_of, for the inodes that have this dentry.name_hash and a lookup count. It reads the
 * whole table. */
size_t inodes_named(struct inodes *t, uint64_t name_hash, struct inode ***out);

/* Collects references to all in-memory inodes that stand for versions of the file `ino`, in a
 * malloc'ed array *out. Returns their count. A count of 0 allocates nothing. */
size_t inodes_of(struct inodes *t, uint64_t ino, struct inode ***out);
/* Returns whether the table has another inode for the file of `n`. */
bool inode_has_siblings(struct inodes *t, const struct inode *n);
/* Like inodes_of, for the other inodes of `file` that have writers and are unhashed. */
size_t inodes_unhashed_of(struct inodes *t, const struct inode *file, struct inode ***out);
/* Collects references to the inodes of the directory `ino`. The result is as for inodes_of. */
size_t inodes_of_dir(struct inodes *t, uint64_t ino, struct inode ***out);
/* Collects references to the inodes of all dirty files. The result is as for inodes_of. */
size_t inodes_changed(struct inodes *t, struct inode ***out);
/* Works like inodes_changed, for the files that `wanted` selects. That function runs under the
 * table's lock, and may read only atomic fields. */
size_t inodes_changed_if(struct inodes *t, bool (*wanted)(const struct inode *n),
			 struct inode ***out);
/* Returns whether a lookup could miss a dirty file's inode: it is unhashed, or has a duplicate. */
bool inodes_hide_changes(struct inodes *t);
/* Collects references to the inodes of all directories and files of the current tree, without old
 * revisions and control files. The result is as for inodes_of. */
size_t inodes_live(struct inodes *t, struct inode ***out);
/* Works like inodes_live, and adds those of old revisions and control files. */
size_t inodes_with_owners(struct inodes *t, struct inode ***out);
/* Returns whether the directory contains a new file that is not in the store yet. */
bool inode_has_created(struct inodes *t, const struct inode *dir);
/* If the new file `n` is in `dir`, appends its inode number (8 bytes) and NUL-terminated name to
 * `out`. */
void inode_created_name(struct inodes *t, const struct inode *n, const struct inode *dir,
			struct writer *out);
/* These add a file to the list of dirty files, and remove it. The list holds a reference. */
void inode_mark_changed(struct inodes *t, struct inode *n);
void inode_clear_changed(struct inodes *t, struct inode *n);

#endif
