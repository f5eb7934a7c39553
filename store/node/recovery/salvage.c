/* salvage.c: drops the damaged parts of a node's store and log, and reports each loss. */
#include "store/node/recovery/salvage.h"

#include "base/alloc.h"
#include "raft/wal/wal.h"
#include "store/node/cluster/identity.h"
#include "store/datadir.h"
#include "store/machine/auth/state.h"
#include "store/machine/mvcc/cut.h"
#include "store/machine/mvcc/dump.h"
#include "store/machine/state/draft.h"
#include "store/node/recovery/startup_check.h"
#include "store/node/recovery/too_old.h"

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
	uint8_t *buffer;
	struct error *why;
};

/* Moves the log and the store back to their usual directories. A node that found damage at startup
 * has renamed both, to wait for a copy from other members. */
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

/* Opens the store. If it is damaged, first deletes the records that fail their checksums. Lost
 * authentication settings are replaced by ones that admit nobody (auth_stand_in). */
static int salvage_open_store(struct salvage *s)
{
	char dir[DATADIR_PATH_BYTES];
	datadir_path(s->data, DATADIR_STORE, dir);
	const struct mvcc_config config = {.dir = dir, .cluster_id = s->cluster_id};
	int rc = mvcc_open(&config, &s->store, s->why);
	if (rc != -EBADMSG)
		return rc;
	char name[AUTH_META_NAME_BYTES];
	const struct mvcc_stand_in closed = auth_stand_in(name);
	const int salvaged = mvcc_salvage(&config, &closed, s->events, s->why);
	rc = salvaged < 0 ? salvaged : mvcc_open(&config, &s->store, s->why);
	if (rc < 0 || salvaged != MVCC_LOST_CUTS)
		return rc;
	salvage_drop_history(s);
	mvcc_stop_waiting(s->store); /* A full disk must fail the salvage, and not make it wait. */
	rc = mvcc_flush(s->store);
	return rc < 0 ? error_fail(s->why, rc, "%s: %s", dir, strerror(-rc)) : 0;
}

static int salvage_check_data(const struct salvage *s)
{
	int rc = startup_check_data(s->store, s->data, s->why);
	if (rc == -ENODATA)
		error_set(s->why,
			  "%s: has neither a log nor a store, so there is nothing to recover",
			  s->data);
	return rc;
}

/* Truncates a damaged log. The store has all changes but those of about the last 30
 * seconds (MVCC_COMMIT_LAZY_MS), so only these can be lost. */
static int salvage_log(struct salvage *s)
{
	char dir[DATADIR_PATH_BYTES], line[160];
	struct wal *log = NULL;
	datadir_path(s->data, DATADIR_LOG, dir);
	struct wal_config config = {.dir = dir, .cluster_id = s->cluster_id, .node_id = s->id};
	int rc = wal_open(&config, &log, s->why);
	config.salvage = rc == -EBADMSG;
	if (!config.salvage) {
		wal_close(log);
		return rc;
	}
	rc = wal_open(&config, &log, s->why);
	if (rc < 0)
		return rc;
	uint64_t applied = mvcc_applied(s->store);
	if (wal_last(log) < applied)
		rc = wal_reset(log, applied, mvcc_applied_term(s->store));
	snprintf(line, sizeof(line),
		 "the log from entry %llu on: changes of up to 30 s before the node crashed",
		 (unsigned long long)wal_last(log) + 1);
	s->events->lost(s->events->ctx, line);
	wal_close(log);
	if (rc < 0)
		error_set(s->why, "%s: %s", dir, strerror(-rc));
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
		rc = salvage_open_store(&s);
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
