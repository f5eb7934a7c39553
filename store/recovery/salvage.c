/* salvage.c: drops the damaged parts of a node's store and log, and reports each loss. */
#include "store/recovery/salvage.h"

#include "base/alloc.h"
#include "base/random.h"
#include "raft/wal/wal.h"
#include "store/members/identity.h"
#include "store/datadir.h"
#include "store/ext.h"
#include "store/mvcc/cut.h"
#include "store/mvcc/dump.h"
#include "store/mvcc/rescue.h"
#include "store/owners/accounts.h"
#include "store/tables/draft.h"
#include "store/recovery/salvage_tables.h"
#include "store/recovery/startup_check.h"
#include "store/recovery/too_old.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define READ_BYTES (1u << 20)

struct salvage {
	const char *data;
	uint64_t cluster_id;
	uint64_t id;
	const struct mvcc_salvage_events *events;
	struct mvcc *store;
	bool lacks_pages;
	uint8_t *buffer;
	struct error *why;
};

/* Moves the log and the store back to their usual directories. A node that waits for a copy from
 * other members may have set both aside. */
static int salvage_settle(const struct salvage *s)
{
	char dir[DATADIR_PATH_BYTES];
	datadir_path(s->data, DATADIR_LOG, dir);
	int rc = datadir_settle(s->data);
	if (rc == 0 && (rc = wal_exists(dir)) == 0)
		rc = datadir_put_back(s->data);
	if (rc < 0)
		error_set(s->why, "%s: cannot move the log and the store into place: %s", s->data,
			  strerror(-rc));
	return rc < 0 ? rc : 0;
}

/* Deletes all history, because only the table of cuts knew which parts of it are missing. Drafts
 * depend on the history, so they go too. An erasure may have been running, so this starts one. */
static void salvage_drop_history(struct salvage *s)
{
	struct mvcc *m = s->store;
	mvcc_begin(m, mvcc_applied(m), mvcc_applied_term(m));
	if (mvcc_revision(m) > mvcc_compact_revision(m))
		mvcc_compact(m, mvcc_revision(m));
	drafts_save(m, &(struct drafts){0});
	mvcc_erase(m, mvcc_applied(m));
	mvcc_end(m, 0);
	s->events->lost(s->events->ctx, "the history of all files");
}

static struct mvcc_log_range readable_log(const struct salvage *s)
{
	char dir[DATADIR_PATH_BYTES];
	struct wal *log;
	bool whole;
	datadir_path(s->data, DATADIR_LOG, dir);
	if (wal_inspect(dir, &log, &whole) < 0)
		return (struct mvcc_log_range){0};
	const struct mvcc_log_range range = {wal_first(log), wal_last(log), wal_last_term(log)};
	wal_close(log);
	return range;
}

/* Opens the store. If it is refused, first rebuilds its file, since LMDB can't delete entries from
 * malformed pages, and then deletes the damaged entries. */
static int salvage_open_store(struct salvage *s, const struct mvcc_stand_in *closed)
{
	char dir[DATADIR_PATH_BYTES];
	datadir_path(s->data, DATADIR_STORE, dir);
	const struct mvcc_config config = {.dir = dir, .cluster_id = s->cluster_id};
	int rc = mvcc_rescue_has_bad_pages(dir) ? -EBADMSG : mvcc_open(&config, &s->store, s->why);
	if (rc != -EBADMSG && rc != -EUCLEAN)
		return rc;
	const struct mvcc_log_range log = readable_log(s);
	const int rescued = mvcc_rescue(&config, &log, closed, s->events, s->why);
	s->lacks_pages = rescued == MVCC_LOST_CUTS;
	const int salvaged = rescued < 0 || !datadir_has(s->data, DATADIR_STORE)
				     ? rescued
				     : mvcc_salvage(&config, closed, s->events, s->why);
	rc = salvaged < 0 ? salvaged : mvcc_open(&config, &s->store, s->why);
	if (rc == 0 && (rescued == MVCC_LOST_CUTS || salvaged == MVCC_LOST_CUTS))
		salvage_drop_history(s);
	return rc;
}

/* Returns whether a table of accounts may have been deleted: its stamp is left, or pages of
 * metadata are missing, for which mvcc_rescue has stored `closed`. */
static bool may_have_had_accounts(const struct salvage *s, const struct mvcc_stand_in *closed)
{
	uint64_t stamp = 0;
	void *value = NULL;
	size_t size;
	const bool lacks_metas =
		s->lacks_pages && mvcc_get_meta(s->store, closed->name, &value, &size) == 0;
	free(value);
	return lacks_metas || accounts_stamp(s->store, &stamp) != 0 || stamp != 0;
}

/* Renews the stamp of the table of accounts. A lost table is replaced by one that gives none of the
 * files' IDs to a name, because a new table would give them to other names than before. */
static void salvage_accounts(struct salvage *s, const struct mvcc_stand_in *closed)
{
	struct mvcc *m = s->store;
	struct accounts *old = NULL;
	struct writer table = {0};
	if (accounts_load(m, &old) == 0 && old->count > 0) {
		writer_raw(&table, old->bytes.data, old->bytes.size);
	} else if (!old || may_have_had_accounts(s, closed)) {
		accounts_add(&table, ACCOUNT_LOST,
			     ID_AFTER_LOSS + random_nonzero() % ID_AFTER_LOSS_COUNT,
			     span_of_string(""));
		s->events->lost(s->events->ctx,
				"the names of the owners: give files to their accounts again with "
				"chown and setfacl; `tallyctl doctor` lists them");
	}
	if (table.size > 0) {
		mvcc_begin(m, mvcc_applied(m), mvcc_applied_term(m));
		accounts_store(m, span_of_writer(&table));
		mvcc_end(m, 0);
	}
	accounts_free(old);
	writer_free(&table);
}

/* Makes the store usable. Lost authentication settings are replaced by ones that admit nobody
 * (ext_stand_in). */
static int salvage_store(struct salvage *s)
{
	const struct mvcc_stand_in *closed = ext_stand_in();
	int rc = salvage_open_store(s, closed);
	if (rc < 0)
		return rc;
	mvcc_stop_waiting(s->store); /* A full disk must fail the salvage, and not make it wait. */
	rc = salvage_tables(s->store, closed, s->events);
	if (rc == 0) {
		salvage_accounts(s, closed);
		rc = mvcc_flush(s->store);
	}
	return rc < 0 ? error_fail(s->why, rc, "%s/store: %s", s->data, strerror(-rc)) : 0;
}

static int salvage_check_data(const struct salvage *s)
{
	if (startup_check_data(s->store, s->data, NULL) != -ENODATA)
		return 0;
	return error_fail(s->why, -ENODATA,
			  "%s: has neither a log nor a store, so there is nothing to recover",
			  s->data);
}

/* Truncates a damaged log, and empties one that does not continue the store. The store has all
 * changes but those of about the last 30 seconds (MVCC_COMMIT_LAZY_MS), so only these can be lost,
 * unless it is an old copy. */
static int salvage_log(struct salvage *s)
{
	char dir[DATADIR_PATH_BYTES], line[160];
	struct wal *log = NULL;
	datadir_path(s->data, DATADIR_LOG, dir);
	struct wal_config config = {.dir = dir, .cluster_id = s->cluster_id, .node_id = s->id};
	const uint64_t applied = mvcc_applied(s->store);
	int rc = wal_open(&config, &log, s->why);
	config.salvage = rc == -EBADMSG || rc == -EUCLEAN;
	if (config.salvage)
		rc = wal_open(&config, &log, s->why);
	if (rc < 0)
		return rc;
	const bool store_is_old = wal_first(log) > applied + 1;
	rc = startup_check_log(log, s->store, s->data, s->why);
	const bool resets = rc == -EBADMSG && applied > 0;
	if (resets && (rc = wal_reset(log, applied, mvcc_applied_term(s->store))) < 0)
		error_set(s->why, "%s: %s", dir, strerror(-rc));
	snprintf(line, sizeof(line), "the log from entry %llu on: %s",
		 (unsigned long long)wal_last(log) + 1,
		 store_is_old ? "all changes that are newer than the store"
			      : "changes of up to 30 s before the node crashed");
	if (rc == 0 && (config.salvage || resets))
		s->events->lost(s->events->ctx, line);
	wal_close(log);
	return rc;
}

/* Reads a file to its end, and reports it as lost if that fails. Returns 0 to continue the scan. */
static int salvage_read(void *ctx, const struct record *r)
{
	struct salvage *s = ctx;
	char line[300];
	ssize_t n = S_ISREG(r->mode) ? 1 : 0; /* Only regular files are read. */
	for (uint64_t at = 0; n > 0; at += (uint64_t)n)
		n = mvcc_read(s->store, r, at, s->buffer, READ_BYTES);
	if (n == 0)
		return 0;
	snprintf(line, sizeof(line),
		 "the content of %.*s: reading it gives an error until the file is replaced",
		 (int)r->key.size, (const char *)r->key.data);
	s->events->lost(s->events->ctx, line);
	return 0;
}

/* Reads the current version of every file, to report those that are unreadable. */
static int salvage_read_all(struct salvage *s)
{
	s->buffer = xmalloc(READ_BYTES);
	int rc = mvcc_range(s->store, (struct span){NULL, 0}, (struct span){NULL, 0}, MVCC_NEWEST,
			    0, salvage_read, s);
	free(s->buffer);
	if (rc < 0)
		error_set(s->why, "%s/store: %s", s->data, strerror(-rc));
	return rc;
}

int store_salvage(const char *data, const struct mvcc_salvage_events *events, struct error *why)
{
	struct identity me;
	int rc = too_old_check(data, why);
	if (rc == 0)
		rc = identity_read(data, &me, why);
	if (rc < 0)
		return rc;
	struct salvage s = {.data = data,
			    .cluster_id = me.cluster_id,
			    .id = me.id,
			    .events = events,
			    .why = why};
	/* A node without an id has not joined a cluster yet, so it has nothing to salvage. */
	if (s.id != 0)
		rc = salvage_settle(&s);
	if (rc == 0 && s.id != 0)
		rc = salvage_store(&s);
	if (rc == 0 && s.store)
		rc = salvage_check_data(&s);
	if (rc == 0 && s.store)
		rc = salvage_log(&s);
	if (rc == 0 && s.store)
		rc = salvage_read_all(&s);
	if (s.store)
		mvcc_close(s.store);
	identity_close(&me);
	return rc;
}
