/* cut.h: deletes the history of some keys, and keeps that of all others.
 *
 * A "cut" is a range of keys and a range of revisions. Reading one of those keys at one of those
 * revisions gives -ENODATA, and so does a listing or a range that could contain such a key. There
 * is one exception: the version of a file that is current at the end of the cut stays, and can be
 * read from its own revision on.
 *
 * The table of cuts is replicated, and it alone decides what can be read. Each node deletes the
 * data later, at its own pace. That is called the "sweep". README.md explains the design.
 *
 * The "whole revision" is the end of the newest cut, or the compact revision if that is later. Only
 * the history after it is complete. So it takes the place of the compact revision for views,
 * events and mirrors. Before it, revisions whose keys were all cut are missing, as in a mirror's
 * store (copy.h).
 *
 * Errors are as in mvcc.h. Any thread may call the functions, unless they say otherwise. */
#ifndef TALLY_STORE_MVCC_CUT_H
#define TALLY_STORE_MVCC_CUT_H

#include "store/mvcc/mvcc.h"

#include <stdatomic.h>

/* The size limit of the encoded cuts. Automatic cuts leave a quarter of it for CUT_ERASE. */
#define CUTS_BYTES_MAX (384u << 10)
/* The metadata value that holds the table. A store that loses it would give wrong answers. */
#define CUTS_META "cuts"

/* These values are stored, and are part of the wire format. */
enum cut_reason {
	CUT_BUDGET = 1, /* The history older than a week has exceeded its budget. */
	CUT_SPACE,      /* The store has come near its quota, or the size that the disks allow. */
	CUT_ERASE /* `tallyctl compact REV PATH`. The bytes must leave the nodes' files too. */
};

struct cut {
	struct span start, end; /* The keys in [start, end). The root is never among them. */
	/* The revisions in [from, until). None of the keys loses a record from before `from`. An
	 * empty range hides nothing, but with CUT_ERASE it still starts an erasure. */
	uint64_t from, until;
	uint8_t reason; /* enum cut_reason */
};

/* From this format on, a list of cuts may end with the revisions whose messages are erased
 * (cut/messages.h). */
#define FORMAT_ERASES_MESSAGES MVCC_FORMAT_11

/* Appends a cut to a list. */
void cut_encode(struct writer *w, const struct cut *c);
/* Decodes the next cut of a list, which borrows from it. Returns false at the end of the list, and
 * if the list is malformed. The reader has then failed. */
bool cut_next(struct reader *r, struct cut *out);
/* Returns a list without the revisions whose messages it erases. */
struct span cuts_without_messages(struct span list);
/* Returns the highest `until` in a list of cuts, or 0. */
uint64_t cuts_until(struct span cuts);
#define CUT_TEXT_BYTES 256u
/* Writes the keys of a cut for people to read: "app/log", "app/sed*" for keys that begin so, or
 * "a ... b" for keys without a common prefix. */
void cut_describe(const struct cut *c, char text[CUT_TEXT_BYTES]);

/* --- Making cuts --- */

/* Checks a list of cuts for mvcc_cut. Returns -EINVAL if it is empty, malformed, not sorted by key
 * or reaches into the future, and -E2BIG if the table has no room for it. */
int mvcc_cut_check(struct mvcc *m, struct span cuts);
/* Adds a checked list of cuts to the table. Call it between mvcc_begin and mvcc_end. The caller
 * must keep cuts from passing an orphan block, as it does for the compact revision. */
void mvcc_cut(struct mvcc *m, struct span cuts);

/* --- Reading around cuts --- */

/* Returns the revision after which no cut has deleted anything. */
uint64_t mvcc_whole_revision(const struct mvcc *m);
/* Returns the last revision whose message has been erased, or 0. */
uint64_t mvcc_last_erased_message(struct mvcc *m);
/* Returns the revision at which the history of a key begins: the end of its cut, or the compact
 * revision if that is later. It is 0 if no history was deleted. */
uint64_t mvcc_key_floor(struct mvcc *m, struct span key);
/* Returns the latest floor of the keys at or below `path`, which may be empty. */
uint64_t mvcc_tree_floor(struct mvcc *m, struct span path);
/* Returns true if the directory can't be listed at this revision. Its record can still be read, but
 * may then be that of an earlier revision, with other times and counts. Nodes differ in this. */
bool mvcc_entries_are_cut(struct mvcc *m, struct span dir, uint64_t revision);
/* Appends the cuts that may have a key at or below `path`, in the order of their keys. An empty
 * path gives the whole table. The cuts of the table never overlap. */
void mvcc_cuts_below(struct mvcc *m, struct span path, struct writer *out);
/* Works like mvcc_events, but goes back to the compact revision. It still reports a cut key if its
 * revision has another key that stays, but reading that version gives -ENODATA. */
int mvcc_past_events(struct mvcc *m, struct rev *from, uint32_t records_max,
		     void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx);

/* --- The sweep, and erasures. An erasure removes deleted bytes from this node's LMDB file, by
 * copying the file after the sweep. It continues after a restart. --- */

enum erasure_state {
	ERASURE_DONE,     /* The file has none of the bytes, or nothing was ever erased. */
	ERASURE_SWEEPING, /* A dump (dump.h) could still contain them. It can't in later states. */
	ERASURE_COPYING,  /* The copy is due. It needs as much free space as the store uses. */
	ERASURE_PINNED    /* A program still has a deleted version of a large file open. */
};
struct mvcc_erasure {
	/* Names the last erasure, or is 0. On a member it is the log index of that command, so the
	 * log before this index may still have the bytes. */
	uint64_t id;
	enum erasure_state state;
};
struct mvcc_erasure mvcc_erasure(struct mvcc *m);
/* Starts an erasure of all that compaction and cuts have deleted, unless the last one had this
 * `id`. mvcc_cut does that itself, so only a mirror needs it. Call it between mvcc_begin and
 * mvcc_end, together with mvcc_compact or after it. */
void mvcc_erase(struct mvcc *m, uint64_t id);
/* Returns true while this node has yet to delete the data of a cut, apart from open files. */
bool mvcc_sweep_is_pending(struct mvcc *m);

/* --- Choosing cuts. These functions read the history in small batches, and hold no lock between
 * them. They take about a second for each two million records, so the store's own threads must not
 * call them. They append a list of cuts to `out`. --- */

struct cut_goal {
	/* Only the versions that had been replaced by this revision count, and only they can go. */
	uint64_t horizon;
	uint64_t budget; /* The bytes that those versions may take. */
	/* With 0, cut down to 7/8 of the budget, for the reason CUT_BUDGET. Otherwise free only
	 * this many bytes of the excess, for the reason CUT_SPACE. */
	uint64_t shortage;
	/* Returns the user who made a revision. Each name counts as that of the user who has
	 * written most of its history. If this is NULL, or the author is unknown, the file's owner
	 * counts. */
	uint32_t (*author_of)(const struct mvcc_commit *commit);
	const atomic_bool *cancelled; /* May be NULL. The search then returns -ECANCELED. */
};
/* Picks the oldest versions of the names that cost most. Appends nothing if the history is within
 * the budget. Returns -E2BIG if it is not, but the table has no room. */
int cuts_for_goal(struct mvcc *m, const struct cut_goal *goal, struct writer *out);

/* One name that cuts_for_path has chosen. */
struct cut_name {
	struct span key;
	uint64_t versions; /* The number of versions that it loses, without deletions. */
	/* True if the name is outside of the path, and at `revision` still has one of the path's
	 * files or an editor's copy. That version stays, and may hold what was meant to go. */
	bool remains;
};
/* What an operator wants to erase. */
struct cut_target {
	struct span path; /* A file or a tree, which is not the root. */
	uint64_t revision;
	/* Earlier names that inode numbers don't reveal, because a publish has changed them. Each
	 * is a key with a u32 length, and the u64 revision of the rename. */
	struct span renamed;
};
/* Picks the history of the path before the revision. That covers each name that one of its files
 * has had, editors' copies, and the messages of the revisions that changed any of these, up to the
 * revision itself. Calls `fn`, unless it is NULL, for each name that loses a version or remains, in
 * order. Returns -ENOENT if the store knows nothing of the path, -EINVAL if `renamed` is malformed,
 * and -E2BIG if the table has no room. */
int cuts_for_path(struct mvcc *m, const struct cut_target *target, struct writer *out,
		  void (*fn)(void *ctx, const struct cut_name *n), void *ctx);
/* The list of cuts_for_path begins with a cut of no revisions, so that each node can erase its
 * unsaved files. Its `start` is two NULs and the target's u64 revision, and its `end` is a NUL and
 * the path. The table does not keep that cut. Returns whether `c` is such a cut, its target's
 * revision is at least `revision`, and `key` is at or below its path or an editor's copy of it. */
bool cut_names_path_of(const struct cut *c, struct span key, uint64_t revision);
/* Appends a copy of such a list, whose first cut takes the unsaved files of any revision. */
void cuts_name_all_revisions(struct span list, struct writer *out);

/* From this format on, the store keeps that cut for at least 256 changes of the table. */
#define FORMAT_ERASED_PATHS MVCC_FORMAT_11
struct erased_path {
	uint64_t index, revision; /* The erasure's log index, and the store's revision then. */
	struct span cut;          /* A list of only that cut. */
};
/* Calls `fn` for each of them, in no particular order. If one can't be read, it continues with the
 * others, and returns a negative errno. */
int mvcc_each_erased_path(struct mvcc *m, void (*fn)(void *ctx, const struct erased_path *e),
			  void *ctx);

#endif
