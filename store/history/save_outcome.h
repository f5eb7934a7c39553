/* save_outcome.h: finds out whether a WRITE took effect, although the node that sent it got no
 * result. That happens if a Raft snapshot has replaced the command's log entry, if the daemon has
 * restarted, or if the cluster has published a held save (store/tables/hold.h) while the
 * node was silent.
 *
 * A save that is sent twice undoes what others have done in between. So each answer but
 * SAVE_UNKNOWN rests on a proof. That the history has no such version proves nothing by itself,
 * because compaction or a cut (mvcc/cut.h) may have deleted it. */
#ifndef TALLY_STORE_HISTORY_SAVE_OUTCOME_H
#define TALLY_STORE_HISTORY_SAVE_OUTCOME_H

#include "store/mvcc/mvcc.h"

enum save_outcome {
	SAVE_UNKNOWN,       /* The save may have been committed, so it must never be sent again. */
	SAVE_COMMITTED,     /* The save has made a version of the file. */
	SAVE_NOT_COMMITTED, /* It has made none so far. */
	SAVE_STILL_HELD     /* The cluster holds the save's data, and may publish it at any time. */
};

/* Identifies the version that a save makes. */
struct save_trace {
	uint64_t ino;
	/* A new file's directory and name, or 0 and NULL. The save may have merged into another
	 * file there, in a revision whose author is `author_uid`. */
	uint64_t dir;
	const char *name;
	uint32_t author_uid;
	uint64_t after; /* The version has a higher revision than this. */
	/* The version has this ctime, unless the store has raised it, and this mtime. Either may be
	 * 0. If a program has chosen the mtime, it identifies no other file than `ino`, because the
	 * writer could otherwise get access to that file. */
	int64_t ctime_ns, mtime_ns;
	bool is_mtime_chosen;
	uint64_t hold; /* The number of the file's held save, or 0. */
	/* True if the cluster has stored the save as `hold`, and the existence of the file `ino`
	 * rules out that its publication has failed. */
	bool is_published_if_file_exists;
	/* The search of the history ends after about this many records, or never with 0. */
	uint64_t records_max;
};

/* Returns what has become of a save that the node with this name has sent, but never
 * SAVE_STILL_HELD. For SAVE_COMMITTED, `version` gets the version that the save has made, or the
 * file's newest one if that is gone. The caller frees it with record_done. Any thread may call
 * this. It reads the disk, and a failed read gives SAVE_UNKNOWN. */
enum save_outcome save_outcome_find(struct mvcc *m, const char *node,
				    const struct save_trace *trace, struct record *version);

#endif
