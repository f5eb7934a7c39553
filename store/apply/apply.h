/* apply.h: the deterministic state machine, which applies log entries to the store.
 *
 * Apply validates each command itself, and never relies on an earlier check (etcd #18667). It
 * reads no clock and no options, so all nodes get the same result. A command makes at most one
 * revision. Its errors are those of the system call that it stands for.
 *
 * The apply thread owns struct apply. Other threads may call only the functions that say so. */
#ifndef TALLY_STORE_APPLY_APPLY_H
#define TALLY_STORE_APPLY_APPLY_H

#include "store/command/command.h"
#include "store/tables/draft.h"
#include "store/tables/lease.h"
#include "store/tables/lock.h"

struct apply;

struct apply_outcome {
	/* False if apply has ignored the command as a duplicate, or because its node has restarted
	 * since issuing it. The command's result is then meaningless. */
	bool fresh;
	/* True if the command was skipped because it conflicts with a held save, which is a write
	 * that is stored but not applied yet (store/tables/hold.h). The issuing node resends
	 * the command once each such save is applied, or its file is known to be still open.
	 * `own_hold` is the number of the command's own held save, or 0. */
	bool blocked;
	uint64_t own_hold;
	struct command_id id;
	int64_t clock_ns; /* The time on the issuing node's clock when it issued the command. */
	/* The enum command_type, or 0 if the entry can't be decoded. In that case result.error
	 * is -EBADMSG, and `id` has the fields that could be read. */
	uint8_t type;
	/* True if this node's disk has failed or is corrupt. Neither this entry nor any later
	 * entry is applied, and mvcc_applied does not advance. result.error is -EIO, or
	 * -EPROTONOSUPPORT if the cause is instead an entry that is too old (command_decode). */
	bool stopped;
	struct command_result result; /* The caller frees result.reply. */
};

/* Creates the state machine, and loads its replicated tables from the store. */
int apply_open(struct mvcc *m, struct apply **out);
void apply_close(struct apply *a);
/* Loads the users and roles of a snapshot before mvcc_replace installs it. So no reader sees the
 * new keys with the old rights. */
int apply_load_auth(struct apply *a, struct mvcc *next);
/* Reloads the replicated tables after mvcc_replace has installed a snapshot. After an error, no
 * further entry is applied. */
int apply_reload(struct apply *a);
/* Makes all further entries fail, as after a disk error (apply_outcome.stopped). */
void apply_stop(struct apply *a);
/* Returns true if the operation was applied, or if its issuing node has abandoned it. */
bool apply_has_seen(struct apply *a, uint64_t origin, uint64_t epoch, uint64_t sequence);
/* Returns the in-memory list of drafts, the directory trees that are being prepared for an atomic
 * publish or rollback. The list lives as long as `a`. Any thread may call this. */
struct draft_cache *apply_drafts(struct apply *a);
/* Returns the table of held saves, the writes that are stored but not applied yet. The table lives
 * as long as `a`. Any thread may call this. */
struct hold_table *apply_holds(struct apply *a);
/* Returns the total bytes that commands have ever stored (ledger.h). Any thread may call this. */
uint64_t apply_written(struct apply *a);
/* Makes apply use the caller's lease table `l`, so that other threads can read the leases. The
 * table is cleared and loaded from the store, and must outlive `a`. Errors are those of
 * apply_open. */
int apply_share_leases(struct apply *a, struct leases *l);
/* Makes apply use the caller's lock table `l`, under the same rules as apply_share_leases. */
int apply_share_locks(struct apply *a, struct locks *l);
/* Applies a log entry that holds an encoded Raft configuration, and stores the configuration
 * under the metadata key APPLY_MEMBERS. Removed members lose their dedup windows, and their
 * later commands are ignored. Returns false if the disk has failed (see apply_outcome.stopped). */
bool apply_members(struct apply *a, uint64_t index, uint64_t term, struct span members);
#define APPLY_MEMBERS "members"
/* Applies the log entry (index, term). An empty `command`, such as a new leader's first entry,
 * only advances the applied index. So does a malformed command, on every node alike. */
void apply_entry(struct apply *a, uint64_t index, uint64_t term, struct span command,
		 struct apply_outcome *out);

#endif
