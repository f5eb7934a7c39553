/* inode.h: the table of inodes: what the kernel's node ids stand for.
 *
 * 	INODE_DIR       a directory of the live tree, by its path. It is stale once another than `ino` is there
 * 	INODE_FILE      anything else in the live tree: one version of it, and what is written to it here (file.h). A version that was made elsewhere gets
 * 	                another inode, so sizes, pages and attributes that the kernel keeps always belong together
 * 	INODE_PAST      a key as it was at a revision
 * 	INODE_VERSIONS  NAME@
 * 	INODE_CONTROL   @status, @watch and their like
 *
 * A path is a chain of names up to the root, so renaming a directory moves all below it by changing
 * one inode. A file has a place in the tree only until it is published; then its number in the
 * store finds it.
 *
 * An inode lives until the kernel has forgotten it and nobody here holds it. Its id is never
 * reused; that of the root is FUSE_ROOT_ID. Any thread may call the functions here. The table's
 * lock is taken last. */
#ifndef TALLY_FS_INODE_INODE_H
#define TALLY_FS_INODE_INODE_H

#include "fs/inode/file.h"
#include "fs/inode/node_ids.h"
#include "fs/inode/path.h"

#include <stdatomic.h>
#include <sys/queue.h>

#define INODE_KEY_SIZE (MVCC_KEY_MAX + 1)
/* The memory for inodes that users other than root share. */
#define INODES_BYTES_MAX (UINT64_C(320) << 20)

enum inode_kind { INODE_DIR, INODE_FILE, INODE_PAST, INODE_VERSIONS, INODE_CONTROL };

struct handle;
struct request;

/* The permissions that the kernel has for an inode (permission.h). */
struct cached_permissions {
	struct permissions permissions; /* zeroed: they are not known */
	int64_t changed_ns; /* when another machine last changed them (clock_mono_ns), or 0 */
};

/* The state of the shared mappings of a file (mapping.h, mapping_claim.h). */
struct mapping {
	uint64_t writebacks; /* This counts the kernel's writes of mapped pages. */
	uint8_t **bases;     /* Each page has its malloc'ed base here, or NULL. */
	size_t bases_count;
	struct budget_part part; /* The bases count as unpublished data. */
	int error;               /* A base is missing, so page writes fail with this error. */
	bool grown;         /* Another machine made the file longer since pages were dropped. */
	bool shared_memory; /* Programs change the pages without a write lock. */
	bool refusal_logged;
};

/* The held save of a file (held_save.h). */
struct held {
	uint64_t number;         /* 0: the file has no hold */
	const struct handle *by; /* the open file whose closes hold it; NULL after its RELEASE */
	uint32_t parts;          /* how many parts the cluster has stored */
	bool changed;            /* what is pending differs from what is held */
	uint32_t flags;          /* the command_hold_flag of the command in flight */
	/* The hold of the next save, sent while the last one is being published; or NULL. */
	struct request *next;
	uint64_t from; /* that command leaves out the bytes before this offset */
};

struct inode {
	enum inode_kind kind;
	mode_t type;     /* S_IFMT bits */
	uint64_t id;     /* the kernel's node id (node_ids.h) */
	uint64_t number; /* counts inodes */
	/* in the store. Of a file that is not there yet: the number that it is to have */
	_Atomic uint64_t ino;

	/* under the table's lock */
	uint64_t lookups; /* by the kernel, not forgotten yet */
	uint64_t refs;    /* by this process */
	struct inode *next;
	struct inode **at;    /* in its hash chain; NULL: in none */
	struct inode *parent; /* held; NULL: it has no place in the tree */
	char *name;
	bool found; /* a directory: its place leads to it */
	/* a directory that was removed or replaced on this mount: nothing is in it any more.
	 * Anybody may read it */
	atomic_bool gone;
	/* of a directory: when a file that is not in the store yet came or went. Anybody may use
	 * it */
	_Atomic int64_t names_ns;
	/* of a directory, as last shown: for when it is gone. Anybody may use them */
	_Atomic uint32_t mode, uid, gid;
	struct cached_permissions cached;
	/* when it last passed a check. permission.c owns it, without the lock */
	_Atomic uint64_t checked;
	struct inode *changed_next;
	/* among the files with changes to publish; NULL: not among them */
	struct inode **changed_at;

	/* INODE_PAST, INODE_VERSIONS and INODE_CONTROL; these do not change */
	char *key;
	size_t key_size;
	uint64_t rev; /* 0: the present */
	uint64_t via; /* of a past directory: the `number` of the inode in which it was found */
	enum path_shape shape; /* of a control file */
	bool below;            /* of an @watch: DIR/@watch */

	/* INODE_FILE, under file.lock. An INODE_PAST has `file` and `handles` as well */
	struct file file;
	uint32_t handles;         /* open file descriptions */
	_Atomic uint32_t writers; /* those of them that may write. Anybody may read it */
	uint32_t executors;       /* those by which a program runs */
	/* of its name, if it was made with O_EXCL and is not published; or 0 */
	uint64_t reservation;
	/* Of a file that is not in the store yet: */
	struct permissions made_in; /* its directory at its creation */
	pid_t creator_thread;
	struct credentials *creator; /* malloc'ed; NULL for root */
	int64_t made_ns;             /* its creation, by the monotonic clock */
	bool shared; /* a user other than its creator has opened it, or set attributes */
	/* of locks, under which it was written to: what is published lands while that lasts; or
	 * 0 */
	uint64_t session;
	uint64_t sent_session;  /* the same of what is on its way */
	uint64_t generation;    /* counts publications */
	uint64_t published;     /* the last of them that succeeded */
	atomic_bool publishing; /* one is on its way. Anybody may read it */
	bool failed;            /* the last one did, and its caller was told */
	bool owed;              /* one failed, and nobody was told: it is tried again */
	bool unreported;        /* A writer has gone, and can't be told if its changes fail. */
	bool abandoned; /* All writers of the publication in flight were told that it failed. */
	/* why bytes were dropped of which nobody knows whether they were appended. fsync(2) and
	 * close(2) say so while somebody writes to the file */
	int lost;
	struct request *waiting; /* for the end of the publication */
	/* waits for its outcome when no caller does any more; NULL: none is under way */
	struct request *heir;
	/* when the kernel was last given a name of it to keep (entry.c), by the monotonic clock */
	_Atomic int64_t named_ns;
	atomic_bool apart;  /* names lead to another inode (inode_set_apart). Anybody may read it */
	atomic_bool opened; /* changes_opened has seen it. Anybody may use it */
	atomic_bool superseded; /* the store has another version by now. Anybody may read it */
	int64_t superseded_ns;  /* since when, by the monotonic clock */
	struct held held;
	/* when it was opened with O_TRUNC, by the monotonic clock; 0 after a publication */
	int64_t emptied_ns;
	bool marked;  /* among the files with changes to publish */
	bool put_off; /* a close returned without a publication, and nothing was written since */
	int64_t written_ns; /* the last write, by the monotonic clock */
	bool dropping; /* the kernel is to drop its pages, and has not done so yet (page_inval.h) */
	struct request *answers; /* those with attributes wait for that */

	struct mapping mapping;          /* file.lock guards it. */
	_Atomic uint32_t direct_handles; /* This many handles were opened with O_DIRECT. */

	/* under the lock of page_inval.c */
	struct inode *drop_next;
	bool drop_queued;

	/* Set once by inode_charge, under the table's lock. */
	_Atomic uint32_t bytes;
	struct budget_part charged;

	LIST_HEAD(, handle) of_users; /* the open files of users other than root, under file.lock */
	uint32_t of_root;             /* how many root has open, under file.lock */
	struct handle *writing;       /* those that were opened for writing, under file.lock */

	/* A second walk last found this directory then. permission.c owns it, without a lock. */
	_Atomic int64_t rewalked_ns;

	/* stale_name.c reads these two of a file, without a lock. */
	/* The name that the kernel got last was right at this revision. */
	_Atomic uint64_t named_revision;
	atomic_bool named_linked; /* The file had several names when the kernel got one. */

	/* of a directory: the file in it that is not pruned, or 0. prune.c owns it */
	uint64_t spared_ino;
};

struct inodes {
	pthread_mutex_t lock;
	struct inode **buckets;
	size_t buckets_count; /* a power of two */
	size_t count;         /* in them */
	struct inode *changed;
	uint64_t numbered;
	struct node_ids ids;
	uint32_t sweep_slot;    /* where inodes_sweep goes on */
	_Atomic uint64_t bytes; /* of all that were charged. Anybody may read it */
	struct budget budget;   /* of those that users other than root were charged for */

	struct budget unpublished; /* of all files in it; has a lock of its own */
	struct inode root;
};

/* unpublished_max: how much may be written to its files before it is published. */
void inodes_init(struct inodes *t, uint64_t unpublished_max);
/* Frees all that is left; nothing may use the table any more. */
void inodes_done(struct inodes *t);

struct inode *inode_from_id(struct inodes *t, uint64_t id);
uint64_t inode_id(const struct inodes *t, const struct inode *n);
void inode_hold(struct inodes *t, struct inode *n);
/* NULL is fine. */
void inode_put(struct inodes *t, struct inode *n);
/* One more lookup, for an answer to the kernel. */
void inode_remember(struct inodes *t, struct inode *n);
/* How many lookups the kernel has not forgotten yet. */
uint64_t inode_lookups(struct inodes *t, const struct inode *n);
/* Counts the memory of an inode for the user who looks it up first. */
void inode_charge(struct inodes *t, struct inode *n, uint32_t uid);
/* Writes the ids of up to `count` charged inodes, going round the table from call to call. Unless
 * `uid` is 0, they are this user's. Looks at 64 slots for each at most. Returns how many. */
size_t inodes_sweep(struct inodes *t, uint32_t uid, uint64_t *ids, size_t count);
/* The kernel forgets so many lookups. */
void inode_forget(struct inodes *t, struct inode *n, uint64_t lookups);

/* These return an inode with one more lookup, for an answer to the kernel. */
struct inode *inode_dir(struct inodes *t, struct inode *parent, const char *name, uint64_t ino);
/* The one that stands for this version of a file, of several one that is written to. `mine`: or one
 * that is being published, as this version may be what it has become, and who looks it up is to
 * share it with its writers. */
struct inode *inode_file(struct inodes *t, const struct record *r, bool mine);
/* What the store had under a key at a revision: the same inode for as long as the kernel knows it.
 * A directory has one for each `parent` that it is found in. The kernel would move it otherwise,
 * which fails with ESTALE while the other parent is locked. */
struct inode *inode_past(struct inodes *t, const struct inode *parent, const struct record *r,
			 uint64_t rev);
/* An INODE_VERSIONS or INODE_CONTROL; the caller fills in what else there is. */
struct inode *inode_new(struct inodes *t, enum inode_kind kind, mode_t type, struct span key,
			uint64_t rev);
/* The same if there is one; else NULL. */
struct inode *inode_known(struct inodes *t, uint64_t ino, uint64_t version);
/* A new file, not in the store yet. `r` has its attributes and its number. */
struct inode *inode_create(struct inodes *t, struct inode *parent, const char *name,
			   const struct record *r);

/* The directory, or the file that is not published yet, at that place, held; or NULL. */
struct inode *inode_at(struct inodes *t, struct inode *parent, const char *name);
/* The same for a file alone. The inode of a directory can outlive it, if another machine removes
 * it. */
struct inode *inode_created_at(struct inodes *t, struct inode *parent, const char *name);
/* The inode of the directory with this path ("": the root), held; or NULL if the kernel does not
 * know it. */
struct inode *inode_walk(struct inodes *t, const char *path, size_t size);
/* Has the path of this directory, or of one above it, led to another inode since? The kernel is no
 * longer told of its changes then, even if the directory has come back. */
bool inode_is_replaced(struct inodes *t, const struct inode *n);
/* The directory that has the inode in it, held; or NULL. */
struct inode *inode_parent(struct inodes *t, struct inode *n);
struct cached_permissions inode_permissions(struct inodes *t, const struct inode *n);
void inode_set_permissions(struct inodes *t, struct inode *n,
			   const struct cached_permissions *cached);
/* A file was published, and got this number: usually the one that it was to have. */
void inode_set_ino(struct inodes *t, struct inode *n, uint64_t ino);
/* The file is about to stand for a record that others made. The kernel takes no attributes that it
 * asked for before a write to the same inode. While somebody writes all the time, it would go on to
 * let in whoever was allowed before. So if the record changes who is, names lead to another inode
 * from now on. n->file.lock is held. */
void inode_set_apart(struct inode *n, const struct record *newer);
/* It leaves its place. A directory is gone for good. */
void inode_remove(struct inodes *t, struct inode *n);
/* What is at one place moves to the other, where whatever was there is removed, or with `exchange`
 * comes here. */
void inode_rename(struct inodes *t, struct inode *parent, const char *name, struct inode *parent2,
		  const char *name2, bool exchange);

/* The path of `name` in a directory, or with NULL of the inode itself, NUL-terminated; returns its
 * length. *dir (NULL is fine) is the number of the directory that it is meant to be in.
 * -ENAMETOOLONG; -ENOENT if a directory on the way is gone. */
int inode_key(struct inodes *t, struct inode *n, const char *name, char key[INODE_KEY_SIZE],
	      uint64_t *dir);

/* All inodes of the file with this number, held, malloc'ed into *out. Returns how many; 0 allocates
 * nothing. */
size_t inodes_of(struct inodes *t, uint64_t ino, struct inode ***out);
/* The same for all files with changes to publish. */
size_t inodes_changed(struct inodes *t, struct inode ***out);
/* The same for all directories and files of the live tree. */
size_t inodes_live(struct inodes *t, struct inode ***out);
/* Is a file that is not in the store yet in this directory? */
bool inode_has_created(struct inodes *t, const struct inode *dir);
/* Writes the number (8 bytes) and the name, with a NUL, of a file that is not in the store yet, if
 * it is in this directory. */
void inode_created_name(struct inodes *t, const struct inode *n, const struct inode *dir,
			struct writer *out);
/* Enters the file among those, which holds it, or takes it out. Returns whether it was the first to
 * be entered. */
bool inode_mark_changed(struct inodes *t, struct inode *n);
void inode_clear_changed(struct inodes *t, struct inode *n);

#endif
