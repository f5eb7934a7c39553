/* mvcc.h: this node's multi-version store, which has every key at every retained revision.
 *
 * As in etcd, the store has three parts. The index is a B+ tree in memory that maps each key to the
 * revisions that changed it. The write buffer holds changes that are applied but not yet on disk.
 * LMDB maps each revision to its record. A backend thread commits the buffer to LMDB, together with
 * the applied index. So apply waits for the disk only if the buffer is full. The caller's log keeps
 * the changes durable meanwhile, and replays them after a crash.
 *
 * A key is a path without a leading slash. The key "" is the root directory, which exists from
 * revision 1. Callers must ensure that paths have no NUL, and no empty, "." or ".." component.
 *
 * A file of at most MVCC_INLINE_MAX bytes is stored in its record. A larger file is stored in
 * blocks of MVCC_BLOCK_BYTES, keyed by inode number, block number and revision. A new version
 * stores only the changed blocks, and a rename stores none. A replaced block becomes a delta.
 *
 * Compaction: a command raises the compact revision, which is the oldest readable revision. Each
 * node's backend thread later deletes the unreachable data in small steps. A record that was read
 * pins the blocks of its content until record_done.
 *
 * Threads: only the apply thread writes, between mvcc_begin and mvcc_end. Any thread may read at
 * any time, and never sees a partly applied command.
 *
 * Errors are negative errnos, and outputs are untouched on failure:
 *   -ENOENT   The key does not exist at that revision, or the revision is in the future.
 *   -ENODATA  The revision was compacted, or a cut has deleted this part of it (cut.h).
 *   -EIO      The disk failed, or the data is corrupt. */
#ifndef TALLY_STORE_MVCC_MVCC_H
#define TALLY_STORE_MVCC_MVCC_H

#include "base/codec.h"
#include "base/error.h"
#include "base/histogram.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define MVCC_INLINE_MAX 4096u
/* A file block is eight LMDB pages minus the page header, so it fills its pages exactly. */
#define MVCC_BLOCK_BYTES (8u * 4096u - 16u)
/* Buffered changes may wait this long for their LMDB commit, while they total less than this. */
#define MVCC_COMMIT_LAZY_MS 30000
#define MVCC_COMMIT_LAZY_BYTES (1u << 20)
/* Larger changes wait this long. At this many commands or bytes, the commit starts immediately. */
#define MVCC_COMMIT_MS 100
#define MVCC_COMMIT_COMMANDS 10000
#define MVCC_COMMIT_BYTES (16u << 20)
/* The chunks of unfinished large writes are counted separately, and have this limit. */
#define MVCC_STAGE_WAIT_BYTES (72u << 20)
#define MVCC_NEWEST 0 /* In place of a revision to read at. */
#define MVCC_KEY_MAX 4095u
#define MVCC_XATTRS_MAX 65536u
/* Extended attributes above this size are stored in blocks, which all hard links of the file
 * share. */
#define MVCC_XATTRS_INLINE_MAX 512u
#define MVCC_ROOT_INO 1u
/* The format versions of the LMDB file. A new store has MVCC_FORMAT, until a command of a later
 * format raises it (mvcc_raise_format). */
#define MVCC_FORMAT 2u
/* The format of release 0.2.0, which a store gets with its first author. Its tombstones have no
 * file type, and its records hold even large attributes inline. */
#define FORMAT_AUTHORS 3u
/* The format of release 0.3.0. The store of a mirror has it too, until it gets a message. */
#define MVCC_FORMAT_CHECKS 4u
/* The format of release 0.4.0. Its commands name a directory by its inode number. */
#define MVCC_FORMAT_INODES 5u
/* The format of release 0.5.0, in which an expired lease can keep its file locks. A new 0.6.0
 * cluster also starts in this format. */
#define MVCC_FORMAT_6 6u
/* From the same format on, the history of a member may be packed (pack/pack.h). */
#define MVCC_FORMAT_PACKED MVCC_FORMAT_6
/* From the same format on, etcd's clients can have users and roles. */
#define MVCC_FORMAT_AUTH MVCC_FORMAT_6
/* The format of release 0.6.0. All commands and records that are new in it need this format. */
#define MVCC_FORMAT_7 7u
/* The format of release 0.7.0. Editors' swap files are hidden from etcd's API, and the history of a
 * member can have gaps (leap.h). */
#define MVCC_FORMAT_8 8u
/* The format of release 0.8.0. A revision can have a message. */
#define MVCC_FORMAT_9 9u
/* The format of release 0.9.0. A chmod or chown that changes nothing makes no revision, single
 * paths can lose their history (cut.h), and the definitions of copies are protected. */
#define MVCC_FORMAT_10 10u
/* The format of release 0.10.0. Each feature that needs it defines its own FORMAT_ name with this
 * value, so that a condition says what it tests. */
#define MVCC_FORMAT_11 11u
/* The oldest and the newest format that this release issues. */
#define MVCC_FORMAT_OLDEST MVCC_FORMAT_10
#define MVCC_FORMAT_LATEST MVCC_FORMAT_11
/* The error text for a command of a removed kind (command_decode). Print it after the data's
 * name. */
#define MVCC_TOO_OLD_TEXT                                                                          \
	"in a format that needs tallyfs 0.3.0 for a conditional chmod, or 0.4.0 for a txn: start " \
	"that release on all members, list the mount, and stop them cleanly"
#define MVCC_AUTHOR_MAX 255u
#define MVCC_MESSAGE_MAX 200u
/* The store remembers the hash of its changes for each recent log index. It remembers the hash for
 * longer at indexes that are multiples of these numbers. */
#define MVCC_HASH_STEP 256u
#define MVCC_HASH_STRIDE 16384u

/* A revision, as in etcd. All changes of one command share `main`, and `sub` numbers them. */
struct rev {
	uint64_t main;
	uint32_t sub;
};

/* Returns true if the record at `a` comes before the record at `b`. */
static inline bool rev_less(struct rev a, struct rev b)
{
	return a.main < b.main || (a.main == b.main && a.sub < b.sub);
}

enum record_flag {
	RECORD_TOMBSTONE = 1, /* The key was deleted at this revision. */
	/* Only a directory's times or link count changed, because a child was added or removed. A
	 * record with this flag does not count as a new version of the directory. */
	RECORD_TOUCH = 2,
	/* Only the file's attributes changed in this record. The content and the name are those of
	 * the previous version. */
	RECORD_ATTRIBUTES = 4,
	/* The file was once written while a byte range of it was locked for writing, as a database
	 * is. Unlike the other flags, this one passes to all later records of the file. */
	RECORD_DATABASE = 8
};
#define FORMAT_DATABASES MVCC_FORMAT_11 /* Writes of this format set RECORD_DATABASE. */

/* The state of one key at one revision. Keys with the same inode number are hard links to one file.
 * Their records differ only in key, created, version, flags and sub-revisions. */
struct record {
	/* The revision of the key's last change. Adding or removing a child of a directory
	 * (RECORD_TOUCH) does not count. */
	struct rev modified;
	struct rev created; /* The revision that created the key. */
	/* The number of changes to the key, starting at 1 for its creation. Adding or removing a
	 * child of a directory (RECORD_TOUCH) does not count. */
	uint32_t version;
	uint8_t flags;
	/* The inode number. It is the same on all nodes, survives a rename, and is never reused. */
	uint64_t ino;
	uint32_t mode; /* The file type (S_IFMT) and the permission bits. */
	uint32_t uid;
	uint32_t gid;
	uint32_t nlink;
	uint64_t rdev; /* The device number. It is 0 for a regular file. */
	/* The last main revision that changed a regular file's content other than by appending. It
	 * is 0 if no such change was recorded. */
	uint64_t rewritten;
	/* The lease of a regular file, or 0. Before format 5, a record names a lease only if a
	 * client of etcd's API has granted it. */
	uint64_t lease;
	/* The number of entries of an implicit directory, or 0 for any other. A put of etcd's API
	 * makes such a directory, which is removed with its last entry
	 * (ext/etcd/README.md). */
	uint64_t implicit_entries;
	uint64_t size;
	int64_t atime_ns;
	int64_t mtime_ns;
	int64_t ctime_ns;
	struct span key;
	/* The extended attributes, in the encoding of command.h. The store does not parse them. */
	struct span xattrs;
	/* The target of a symlink, or the content of a file of at most MVCC_INLINE_MAX bytes.
	 * Otherwise this span is empty. */
	struct span data;
	/* The revision under which this record is stored. Unlike `modified`, it also advances when
	 * a directory gains or loses a child (RECORD_TOUCH). */
	struct rev stored;
	/* The allocation that the record's spans point into. record_done frees it. */
	void *memory;
	/* A reference that keeps compaction from deleting the blocks of this file version.
	 * record_done releases it. */
	struct pin *hold;
};

/* Frees a record that the store returned, and lets compaction delete the blocks of its file
 * version. The record may be zeroed. */
void record_done(struct record *r);

struct mvcc;

struct mvcc_config {
	/* The store's directory, which is created if it is missing. The path is needed only during
	 * the call. */
	const char *dir;
	/* The id of this node's cluster. mvcc_open refuses a store of another cluster. Pass 0 if
	 * the id is not known yet, and call mvcc_adopt later. */
	uint64_t cluster_id;
	/* The size of LMDB's memory map, which limits the size of the store. 0 means 1 TiB. The map
	 * takes address space, not memory. */
	uint64_t map_bytes;
	bool no_sync; /* If true, nothing is synced to disk. Only tests set this flag. */
	/* True for a mirror's store (copy.h). It may belong to any cluster. */
	bool sparse;
};

/* Opens or creates the store, rebuilds the index by one scan, and starts the backend thread. On
 * failure, writes a message to `why` and returns a negative errno. -EBADMSG means corruption,
 * -EPROTONOSUPPORT an unknown format, and -EPERM a store of another cluster. -EUCLEAN means that a
 * value passes its checksum but looks impossible, which may be a mistake of this program. */
#define MVCC_IMPOSSIBLE_TEXT                                                                       \
	"this version of tallyfs cannot decode a record that passes its checksum"
int mvcc_open(const struct mvcc_config *config, struct mvcc **out, struct error *why);
struct mvcc_summary {
	uint32_t format;
	uint64_t revision;
	uint64_t applied; /* The log index of the last applied command. */
};
/* Reads the summary of the store in `dir`, and changes no file. No process may have that store
 * open. Returns -ENOENT if there is no store, and otherwise the errors of mvcc_open. Only
 * -EPROTONOSUPPORT is always explained in `why`. */
int mvcc_peek(const char *dir, struct mvcc_summary *out, struct error *why);
/* The callback through which mvcc_salvage describes each deleted entry, in one line of text. */
struct mvcc_salvage_events {
	void *ctx;
	void (*lost)(void *ctx, const char *line);
};
/* A replacement for corrupt metadata values that would be unsafe simply to delete. It is written in
 * the transaction that deletes them, so an interrupted salvage can't leave it out. */
struct mvcc_stand_in {
	uint32_t format; /* A store of an older format never gets the stand-in. */
	/* Returns true if a corrupt value requires the stand-in. Its name may be corrupt too. */
	bool (*replaces)(struct span name, struct span value);
	struct span name;
	/* Appends the stand-in to `out`. `present` is the intact value of its name, or empty. */
	void (*encode)(struct span present, struct writer *out);
	const char *loss; /* This line is reported if the stand-in was written. */
};
/* Deletes the records and metadata values that mvcc_open refuses, so that it accepts the store
 * again. Corrupt file blocks stay, and reading them returns -EIO. If LMDB can't read the store,
 * returns -EBADMSG or -EIO, and writes a message to `why`; see rescue.h. `stand_in` may be NULL.
 * Returns MVCC_LOST_CUTS if it has deleted the table of cuts (cut.h). Reads of the past can then be
 * wrong, so the caller must compact all history. */
#define MVCC_LOST_CUTS 1
int mvcc_salvage(const struct mvcc_config *config, const struct mvcc_stand_in *stand_in,
		 const struct mvcc_salvage_events *events, struct error *why);
/* Sets the store's cluster id, which the next commit persists. Use it for a store that was opened
 * before its cluster was known, or that starts a new cluster (force_new_cluster.h). */
void mvcc_adopt(struct mvcc *m, uint64_t cluster_id);
/* Returns the id of the store's cluster. Any thread may call this function. */
uint64_t mvcc_cluster_id(struct mvcc *m);
/* Commits the buffered changes to LMDB, and closes the store. */
void mvcc_close(struct mvcc *m);
/* Commits the buffered changes, and waits until they are durable. Returns -ENOSPC if the disk is
 * full, and -ETIMEDOUT if the log does not catch up (mvcc_note_logged). */
int mvcc_flush(struct mvcc *m);
/* Asks the backend thread to commit and sync the buffered changes, without waiting for it. */
void mvcc_flush_soon(struct mvcc *m);
/* Reports the size of the next command in the caller's log, before mvcc_begin. A large command may
 * change little, but the log can't be trimmed until it is committed, and a restart replays it. */
void mvcc_note_command_size(struct mvcc *m, size_t bytes);
/* Commits the current command within MVCC_COMMIT_MS, however small it is. Use it for changes that
 * the next start reads before it replays the log. Call it between mvcc_begin and mvcc_end. */
void mvcc_commit_soon(struct mvcc *m);
/* Reports that the log is durable up to `index`. From the first call on, a commit to LMDB waits
 * until the log has all of its entries. The reporting thread must not call mvcc_flush. */
void mvcc_note_logged(struct mvcc *m, uint64_t index);
/* Returns the last index that is both applied and durable in the log. Any thread may call it. */
uint64_t mvcc_logged(const struct mvcc *m);
/* Makes later commits preallocate up to `bytes` beyond the end of LMDB's file, if the disk allows.
 * Even deleting needs free pages, which other programs could otherwise use up. Any thread may call
 * this function. */
void mvcc_allocate_ahead(struct mvcc *m, uint64_t bytes);
/* Commits the write buffer and starts a pending compaction pass immediately, even if it frees
 * little. Call it when space is short. */
void mvcc_compact_soon(struct mvcc *m);
/* Takes the pages of the LMDB file out of the resident set, and leaves them in the page cache. Call
 * it after reading most of the store once. Any thread may call this function. */
void mvcc_release_pages(struct mvcc *m);
/* Stops the store from waiting for free disk space or for the log, in preparation for mvcc_close.
 * If the disk is full or the log is behind, nothing more is committed. */
void mvcc_stop_waiting(struct mvcc *m);

/* --- Writes. Only the apply thread may call these functions. --- */

/* Begins to apply the command in the log entry (index, term). Its changes get the revision
 * mvcc_revision() + 1. If the write buffer is full, this call waits for a commit to LMDB.
 *
 * Other threads cannot read until mvcc_end, so be quick. The calling thread may read, and sees its
 * own changes. */
void mvcc_begin(struct mvcc *m, uint64_t index, uint64_t term);
/* Returns the main revision that the changes of the current command get. */
uint64_t mvcc_next_revision(const struct mvcc *m);
/* Allocates the next unused inode number. */
uint64_t mvcc_next_ino(struct mvcc *m);
/* Allocates `count` consecutive inode numbers, and returns the first. */
uint64_t mvcc_next_inos(struct mvcc *m, uint32_t count);
/* Sets the author (the encoded node and user) that is stored with the current command's revision.
 * Call it before the command's first change. The bytes must stay valid until mvcc_end. */
void mvcc_set_author(struct mvcc *m, struct span author);
/* Likewise sets the revision's message, which may be empty. A message raises the format to 9. */
void mvcc_set_message(struct mvcc *m, struct span message);
/* Raises the store's format version to at least `format`, so that older programs refuse the
 * data. */
void mvcc_raise_format(struct mvcc *m, uint32_t format);
/* Gets the first revision that the store made in format 8, or UINT64_MAX if it has an older format.
 * Any thread may call this. */
int mvcc_format8_since(struct mvcc *m, uint64_t *out);
/* Stores a copy of a record at the next sub-revision, and sets r->stored to that revision. The
 * caller fills in all other fields. If `modified` or `created` has this command's main revision,
 * this function sets its sub-revision. A command may put each key at most once. */
void mvcc_put(struct mvcc *m, struct record *r);
/* Deletes an existing key by storing a tombstone. */
void mvcc_tombstone(struct mvcc *m, struct span key);
/* Stores one block of a file at the current command's revision. Empty data makes the block a
 * hole. */
void mvcc_put_block(struct mvcc *m, uint64_t ino, uint32_t block, struct span data);
/* Use this instead of mvcc_put_block if the file's current version already has `data` in this
 * block. It stores nothing, but gives the same reads and the same hash, so nodes may choose
 * differently. */
void mvcc_keep_block(struct mvcc *m, uint64_t ino, uint32_t block, struct span data);
/* Stores an orphan block: a block of a file that gets its first record only in a later command.
 * Each block of the file must be stored once, in order and without gaps. */
void mvcc_put_orphan_block(struct mvcc *m, uint64_t ino, uint32_t block, struct span data);
/* Counts the blocks that were stored in advance for an inode that has no record yet, up to `most`.
 * This call is also allowed outside of a command. */
int mvcc_count_orphan_blocks(struct mvcc *m, uint64_t ino, uint32_t most, uint32_t *out);
/* Deletes all blocks of the inode numbers in [from, end). These inodes must never have had a
 * record, and must never be used again. */
void mvcc_drop_orphan_blocks(struct mvcc *m, uint64_t from, uint64_t end);
/* Stores a small named metadata value, such as a lease. It is committed together with the applied
 * index. An empty value deletes the name. */
void mvcc_put_meta(struct mvcc *m, struct span name, struct span value);
/* Raises the compact revision. `revision` must be above the current compact revision, and at most
 * mvcc_revision. */
void mvcc_compact(struct mvcc *m, uint64_t revision);
/* Identifies a staged write: a large write whose chunks arrive in several log entries (command.h).
 * The store retains the chunks until mvcc_stage_drop. */
struct stage_id {
	uint64_t origin;
	uint64_t epoch;
	uint64_t number;
};
void mvcc_stage_put(struct mvcc *m, const struct stage_id *id, uint32_t chunk, struct span data);
/* Calls `fn` for each stored chunk of a large write that spans several log entries, in order.
 * Returns -ENOENT if the write is unknown, or at the first missing chunk. The apply thread may also
 * call it outside of a command. */
int mvcc_stage_read(struct mvcc *m, const struct stage_id *id,
		    int (*fn)(void *ctx, struct span data), void *ctx);
/* Gets a large write of `chunks` chunks without a copy, or returns false if its chunks are not
 * contiguous in memory. *out is valid until the next mvcc_end, and mvcc_put_block does not copy
 * from it. Only the apply thread may call this, before mvcc_begin. */
bool mvcc_stage_borrow(struct mvcc *m, const struct stage_id *id, uint32_t chunks,
		       struct span *out);
/* Deletes the stored chunks of a node's earlier large writes. The node is below->origin, and a
 * write is earlier if its (boot epoch, sequence number) is less than that in `below`. The call is
 * cheap if there are none. */
void mvcc_stage_drop(struct mvcc *m, const struct stage_id *below);
/* Deletes the stored chunks of one large write that spans several log entries, if there are any. */
void mvcc_stage_drop_one(struct mvcc *m, const struct stage_id *id);
/* Ends the command and releases the store's lock. If the command changed a key, it creates a
 * revision with the time `time_ns` (see mvcc_last_time). Returns the store's revision. */
uint64_t mvcc_end(struct mvcc *m, int64_t time_ns);

/* Replaces the content of `m` with the store `with`, which was loaded from a snapshot. Each read
 * sees either the old or the new content, and the revision jumps ahead. Call it on the apply
 * thread, outside of a command.
 *
 * `with` must be an open, unused and newer store of the same cluster. Its directory must already
 * have the final name. This call frees `with`. */
void mvcc_replace(struct mvcc *m, struct mvcc *with);

/* --- Reads. Any thread may call these functions. --- */

/* Returns the current revision, which is that of the last command that changed a key. */
uint64_t mvcc_revision(const struct mvcc *m);
/* Returns the oldest readable revision, or 0 if the store was never compacted. */
uint64_t mvcc_compact_revision(const struct mvcc *m);
/* Returns the log index of the last applied command. */
uint64_t mvcc_applied(const struct mvcc *m);
/* Returns the highest applied log index whose effects in LMDB would survive a power cut now. */
uint64_t mvcc_durable(const struct mvcc *m);
/* Returns the time of the newest revision. The next revision must get a later time. */
int64_t mvcc_last_time(const struct mvcc *m);
/* Returns the last revision that created or moved a directory, or changed its attributes. Changes
 * from before mvcc_open do not count. The result may be the revision of a command that is still
 * being applied. */
uint64_t mvcc_directories_revision(const struct mvcc *m);
/* Returns the newest revision made at or before `time_ns`, or a slightly older one. Returns 0 if no
 * such revision is known. This estimate needs no disk access. */
uint64_t mvcc_revision_by(struct mvcc *m, int64_t time_ns);

/* Finds exactly the newest revision made at or before `time_ns`, with a few LMDB lookups. If the
 * result is the current revision, a future revision may still get a time at or before `time_ns`.
 *
 * Returns -ENODATA if the revision was compacted, and -ENOENT if there is none. Revision 1, the
 * empty tree, has no time. */
int mvcc_revision_at(struct mvcc *m, int64_t time_ns, uint64_t *out);

struct mvcc_commit {
	int64_t time_ns;
	/* The length in bytes of the revision's author (the encoded node and user), or 0 if none
	 * was recorded. */
	uint8_t author_size;
	uint8_t author[MVCC_AUTHOR_MAX];
	char message[MVCC_MESSAGE_MAX + 1]; /* Why the change was made, or an empty string. */
};
/* Reads when a revision was made, and by which node and user. `revision` must not be above
 * mvcc_revision. A gap in the history (copy.h) has no author, and the time of the next revision. */
int mvcc_commit_of(struct mvcc *m, uint64_t revision, struct mvcc_commit *out);
uint32_t mvcc_format(struct mvcc *m);

/* A running hash of all changes to the store (hash.h). Nodes that applied the same log entries have
 * the same hash. */
struct mvcc_hash {
	uint64_t index; /* The index of the last log entry that the hash covers. */
	uint64_t revision;
	uint64_t hash;
};
void mvcc_hash_now(struct mvcc *m, struct mvcc_hash *out);
/* Gets the hash of all changes to the store up to a recent log index. Returns -ENOENT if that hash
 * is not remembered. */
int mvcc_hash_at(struct mvcc *m, uint64_t index, uint64_t *out);

/* Reads a key at the revision `rev_main`, or MVCC_NEWEST. The caller frees the record
 * with record_done. */
int mvcc_get(struct mvcc *m, struct span key, uint64_t rev_main, struct record *out);
/* Gives the same result as mvcc_get, but faster if `ino` is the key's current inode number. */
int mvcc_get_hinted(struct mvcc *m, struct span key, uint64_t ino, uint64_t rev_main,
		    struct record *out);
/* Gets the inode number of a key that currently exists, and the revision of its current record.
 * Only the in-memory index is consulted. */
int mvcc_locate(struct mvcc *m, struct span key, uint64_t *ino, struct rev *stored);
/* Gets the revision of the current record of an inode that currently exists. Only the in-memory
 * index is consulted. */
int mvcc_locate_inode(struct mvcc *m, uint64_t ino, struct rev *stored);
/* Reads the record that is stored under exactly the revision `rev`. Returns -ENODATA if no readable
 * revision contains that record any more. */
int mvcc_get_stored(struct mvcc *m, struct rev rev, struct record *out);
/* Reads content from the file version `r`. Returns the byte count, which is 0 at the end of the
 * file. Returns -ESTALE if the version's blocks are gone, because a snapshot replaced the store or
 * mvcc_revoke_pins freed them. */
ssize_t mvcc_read(struct mvcc *m, const struct record *r, uint64_t offset, void *buffer,
		  size_t size);
/* Returns 1 if `newer` is the same file as `older`, and its content has only been appended to.
 * Attributes and names are ignored. Otherwise returns 0, or an error as mvcc_read does. A large
 * file that was rewritten with identical bytes may also give 0. */
int mvcc_extends(struct mvcc *m, const struct record *older, const struct record *newer);
/* Copies the path of an existing inode to `key`, which has MVCC_KEY_MAX bytes, and returns its
 * length. Among hard links, the first path in byte order is chosen. */
int mvcc_key_of(struct mvcc *m, uint64_t ino, char *key);
/* The next three functions find `name` in the directory with the inode number `dir`, wherever that
 * directory is now. A NULL `name` means `dir` itself, which may then be any file. They return
 * -ESTALE if the directory does not exist, and -ENAMETOOLONG if the path would be too long.
 *
 * mvcc_key_in writes the path to `key`, which has MVCC_KEY_MAX + 1 bytes, and returns its length.
 * The path ends in a NUL, and need not exist. Unless `revision` is NULL, it receives the revision
 * at which the directory had that path. */
int mvcc_key_in(struct mvcc *m, uint64_t dir, const char *name, char *key, uint64_t *revision);
/* Works like mvcc_locate. */
int mvcc_locate_in(struct mvcc *m, uint64_t dir, const char *name, uint64_t *ino,
		   struct rev *stored);
/* Works like mvcc_get at the newest revision. */
int mvcc_get_in(struct mvcc *m, uint64_t dir, const char *name, struct record *out);
/* Reads a small named value, such as a lease, that mvcc_put_meta stored. The caller frees *out. */
int mvcc_get_meta(struct mvcc *m, struct span name, void **out, size_t *size);
/* Calls `fn` for each metadata value that mvcc_put_meta stored, in no particular order. */
int mvcc_each_meta(struct mvcc *m, int (*fn)(void *ctx, struct span name, struct span value),
		   void *ctx);

/* One entry of a directory listing. */
struct mvcc_name {
	uint64_t ino;
	uint32_t mode; /* The entry's file type (S_IFMT). The permission bits may be missing. */
	uint32_t size; /* The length of the name in bytes, without its NUL. */
	/* The entry's name, which ends in a NUL and is valid until mvcc_list_done. */
	const char *name;
};
struct mvcc_list {
	struct mvcc_name *names;
	size_t count;
	void *memory;
};
/* Lists the children of a directory at a revision, in byte order. The cost depends on the number of
 * children, not of all descendants. Names that were deleted before the revision cost nothing.
 * Returns -ENOTDIR if the key is not a directory. */
int mvcc_list(struct mvcc *m, struct span dir, uint64_t rev_main, struct mvcc_list *out);
/* Lists a part of a directory: the children after the name `after`, or from the start if `after` is
 * empty. It visits at most `limit` names, including some that exist only at other revisions.
 * `limit` must not be 0. If more names may follow, the `after` for the next call is appended to
 * `last`, which may be NULL. */
int mvcc_list_part(struct mvcc *m, struct span dir, uint64_t rev_main, struct span after,
		   size_t limit, struct mvcc_list *out, struct writer *last);
void mvcc_list_done(struct mvcc_list *l);
/* Lists the full paths of all hard links to an existing inode, in byte order. Returns -ENOENT if
 * there is none. */
int mvcc_names_of(struct mvcc *m, uint64_t ino, struct mvcc_list *out);

/* Calls `fn` for the keys in [start, end) that exist at a revision, in byte order. The root is
 * skipped. An empty `end` or a `limit` of 0 means no limit.
 *
 * `fn` runs without the store's lock, and returns nonzero to stop. The record is valid only during
 * the callback. Returns 0 or a negative errno. */
int mvcc_range(struct mvcc *m, struct span start, struct span end, uint64_t rev_main,
	       uint64_t limit, int (*fn)(void *ctx, const struct record *r), void *ctx);
/* Works like mvcc_range without a limit, but may leave out the keys that have the same record at
 * the revision `other`. The index knows which those are, so they cost no read. It never leaves out
 * a file with several hard links, nor any key if `other` is 0 or unreadable. */
int mvcc_range_changed(struct mvcc *m, struct span start, struct span end, uint64_t rev_main,
		       uint64_t other, int (*fn)(void *ctx, const struct record *r), void *ctx);

/* One revision in the history of a key. `tombstone` is true if the revision deleted the key. */
struct mvcc_version {
	struct rev rev;
	bool tombstone;
};
/* Lists the retained versions of a key, oldest first, without the records that only update a
 * directory for a child (RECORD_TOUCH). A version from before the key's floor (mvcc_key_floor) is
 * listed under that revision, so that each can be read. The caller frees *out. Returns -ENOENT if
 * the key has no retained version. */
int mvcc_history(struct mvcc *m, struct span key, struct mvcc_version **out, size_t *count);
/* Like mvcc_history, but lists only the first `limit` versions. `limit` must not be 0. */
int mvcc_history_part(struct mvcc *m, struct span key, size_t limit, struct mvcc_version **out,
		      size_t *count);
/* Finds the newest of the versions that mvcc_history lists, at or before `rev_main`. Only the
 * in-memory index is consulted. Returns -ENOENT if there is none. */
int mvcc_version_at(struct mvcc *m, struct span key, uint64_t rev_main, struct mvcc_version *out);
/* Returns the newest revision up to `rev_main` that made a version of `path` or of a key below it,
 * or 0. `path` must not be the root. *keys gets the number of keys below the path, including
 * deleted keys. If *keys exceeds `keys_max`, the search was abandoned, and the result is
 * meaningless. */
uint64_t mvcc_last_change(struct mvcc *m, struct span path, uint64_t rev_main, size_t keys_max,
			  size_t *keys);

/* The kinds of change that a revision can make to a key. */
enum mvcc_event_type {
	/* The key was created or changed in any way. Swapping two keys by a rename gives two such
	 * events. */
	MVCC_EVENT_PUT = 1,
	MVCC_EVENT_DELETE = 2,
	/* `key` was renamed to `to`. Renaming a directory also gives an event for each key below
	 * it. */
	MVCC_EVENT_RENAME = 3
};
struct mvcc_event {
	uint8_t type; /* The kind of change, as an enum mvcc_event_type. */
	bool created; /* True if this put event created the key. */
	/* True if this put event changed only the file's attributes, and neither its content nor
	 * its name. */
	bool attributes;
	bool touch;    /* True for a record with RECORD_TOUCH, which only mvcc_records reports. */
	uint32_t mode; /* The file type and permissions. The mode is 0 in a delete event. */
	uint64_t ino;  /* The inode number of the file that was put, deleted or renamed. */
	/* The file type (S_IFMT) of a deleted key. It is 0 in revisions before format 4. */
	uint32_t deleted_type;
	struct rev rev;
	struct span key;
	struct span to;
	const struct record_outline *outline; /* The record of `key`, for the store's own use. */
};
/* Calls `fn` for one batch of changes from the revision *from on, in order, and advances *from. If
 * there is no new change, *from stays the same. The root is skipped, as are records that only
 * update a directory for a child (RECORD_TOUCH). `fn` runs without the store's lock, and the event
 * is valid only during the callback.
 *
 * A batch has whole revisions, with at most `records_max` records. Only a larger revision is split
 * across batches, and from->sub is nonzero between them. Changes that have left the write buffer
 * cost one scan of LMDB.
 *
 * Returns -ENODATA, without any callback, if from->main is at or below the whole revision
 * (cut.h). */
int mvcc_events(struct mvcc *m, struct rev *from, uint32_t records_max,
		void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx);

/* Returns true if the directory currently has any entry. */
bool mvcc_has_children(struct mvcc *m, struct span dir);

#define MVCC_DAMAGED_BYTES 96u
/* Returns true if a record or block has failed its checksum since the store was opened. The first
 * affected key is then copied to `key`, truncated to fit. */
bool mvcc_damaged(struct mvcc *m, char key[MVCC_DAMAGED_BYTES]);

/* The minimum number of bytes that each existing key counts towards the quota. */
#define MVCC_KEY_COST 256u
struct mvcc_stats {
	uint64_t keys;      /* The number of keys that currently exist, not counting the root. */
	uint64_t db_bytes;  /* The size of the LMDB file. */
	uint64_t map_bytes; /* The file can't grow beyond this, however large the disk is. */
	/* The size of the LMDB file minus its free pages, as of the last commit. */
	uint64_t used_bytes;
	/* True on a copy-on-write file system (base/cow.h). Reusing LMDB's free pages then needs
	 * new disk blocks, so they do not count as free space. */
	bool copy_on_write;
	/* The part of the used LMDB space that holds chunks of large writes which span several log
	 * entries. */
	uint64_t staged_bytes;
	/* The space that the current versions of all keys take in LMDB (cost.h). */
	uint64_t live_bytes;
	/* The size of the current data as version 3 of the store format counts it: the file sizes,
	 * plus MVCC_KEY_COST for each key. */
	uint64_t nominal_bytes;
	/* The space that tombstones would take if all existing keys were deleted. */
	uint64_t delete_bytes;
	/* The space taken by old versions of files that are still open on this node. */
	uint64_t pinned_bytes;
	uint64_t commits; /* The number of LMDB commits since the store was opened. */
	/* The size of the changes that are applied but not yet committed to LMDB. */
	uint64_t buffered_bytes;
	/* The part of buffered_bytes that holds the chunks of unfinished large writes. */
	uint64_t buffered_staged_bytes;
	/* The compact revision of the last compaction pass that has finished. */
	uint64_t compacted;
	/* The whole revision (cut.h) if compaction and the sweep have finished, and less until
	 * then. */
	uint64_t reclaimed;
	/* The error that stopped the store, or 0. -ENOSPC means that LMDB's memory map is full. */
	int error;
	/* True while the disk is full. The store then buffers changes in memory, and retries the
	 * commit ten times per second. */
	bool full;
};
void mvcc_stats(struct mvcc *m, struct mvcc_stats *out);
/* Returns the LMDB space that the current versions of this user's files take. It is a part of
 * mvcc_stats.live_bytes. */
uint64_t mvcc_owned_bytes(struct mvcc *m, uint32_t uid);
/* Declares that the user `uid` has this file version open. Once the file is deleted or rewritten,
 * the old blocks that stay for this reader count towards the user's quota. Without this call they
 * are charged to root. */
void record_pin_for(const struct record *r, uint32_t uid);
/* Returns the space taken by old file versions that this user still has open. */
uint64_t mvcc_pinned_bytes(struct mvcc *m, uint32_t uid);
/* Finds the non-root user whose open files retain the most space in old file versions, and lets
 * compaction delete those versions. mvcc_read of them then returns -ESTALE. Returns the uid, or 0
 * if there is no such user. */
uint32_t mvcc_revoke_pins(struct mvcc *m);
/* Copies the histogram of the durations of LMDB commits. */
void mvcc_commit_durations(struct mvcc *m, struct histogram_snapshot *out);

#endif
