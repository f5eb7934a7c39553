/* Repairs a corrupt store by deleting the entries that fail their checksums, so that it opens
 * again. A "stand-in" is a safe substitute for a lost metadata value, such as etcd's users. */
#include "base/error.h"
#include "base/escape.h"
#include "store/mvcc/internal.h"
#include "store/mvcc/leap.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

struct salvage {
	struct backend backend;
	const struct mvcc_salvage_events *events;
	const struct mvcc_stand_in *stand_in;
	struct state state;
	bool drops_own_tables; /* The tables that mvcc_open decodes go, even if they look intact. */
	bool needs_stand_in;
	bool lost_cuts;
	uint64_t dropped;
};

static void salvage_report(struct salvage *s, const char *what, struct span name)
{
	char line[512];
	snprintf(line, sizeof line, "%s%.*s", what, (int)name.size, (const char *)name.data);
	escape_message(line);
	s->events->lost(s->events->ctx, line);
	s->dropped++;
}

/* Reports a corrupt record by revision and key. The key comes from the corrupt record, so it may be
 * wrong. */
static void salvage_report_record(struct salvage *s, const uint8_t *key, struct span stored)
{
	char what[64];
	struct record_outline r = {.key = {"?", 1}};
	record_peek(stored, &r);
	snprintf(what, sizeof what, "revision %" PRIu64 " of ", backend_key_u64(key));
	salvage_report(s, what, r.key);
}

static bool salvage_record_is_usable(const struct salvage *s, const MDB_val *key,
				     struct span stored)
{
	const uint8_t *k = key->mv_data;
	struct record_outline r;
	struct span bytes;
	if (key->mv_size != RECORD_KEY_BYTES || backend_check_record(stored, &bytes) != 0)
		return false;
	const struct rev rev = {backend_key_u64(k), backend_key_u32(k + 8)};
	return record_is_possible(&s->state, rev, bytes, &r);
}

/* Returns true for the metadata that describes the history, or is local to this node. */
static bool is_own_table(struct span key)
{
	return *(const char *)key.data == 'l' || span_equal(key, span_of_string("u" CUTS_META)) ||
	       span_equal(key, span_of_string("u" LEAPS_META));
}

/* Returns true if mvcc_open refuses an entry, and reports it as lost. For a metadata value, also
 * notes whether it needs the stand-in. */
static bool salvage_is_corrupt(struct salvage *s, MDB_dbi dbi, const MDB_val *key,
			       const MDB_val *value)
{
	struct span stored = {value->mv_data, value->mv_size}, rest;
	const char *name = key->mv_data;
	if (dbi == s->backend.stages) /* Only an unfinished write uses them. */
		return key->mv_size != STAGE_KEY_BYTES;
	if (dbi == s->backend.records) {
		if (salvage_record_is_usable(s, key, stored))
			return false;
		salvage_report_record(s, key->mv_data, stored);
		return true;
	}
	if (key->mv_size == strlen(META_STATE) && memcmp(name, META_STATE, key->mv_size) == 0)
		/* backend_open has already verified the global counters. */
		return false;
	if (backend_check_keyed(name, key->mv_size, stored, &rest) == 0)
		return s->drops_own_tables && is_own_table((struct span){name, key->mv_size});
	const struct span noted = {name + 1, key->mv_size - 1}; /* Without the prefix byte. */
	salvage_report(s, "the metadata entry ", noted);
	/* If only its name is corrupt, the table of cuts passes the check under the right name. */
	s->lost_cuts |=
		span_equal(noted, span_of_string(CUTS_META)) ||
		backend_check_keyed("u" CUTS_META, 1 + strlen(CUTS_META), stored, &rest) == 0;
	rest = (struct span){stored.data, stored.size - MIN(stored.size, sizeof(uint32_t))};
	s->needs_stand_in |= s->stand_in && s->stand_in->replaces(noted, rest);
	return true;
}

static int salvage_database(struct salvage *s, MDB_txn *txn, MDB_dbi dbi)
{
	MDB_cursor *cursor;
	MDB_val key, value;
	int rc = mdb_cursor_open(txn, dbi, &cursor);
	if (rc)
		return rc;
	for (rc = mdb_cursor_get(cursor, &key, &value, MDB_FIRST); rc == 0;
	     rc = mdb_cursor_get(cursor, &key, &value, MDB_NEXT))
		if (salvage_is_corrupt(s, dbi, &key, &value) && (rc = mdb_cursor_del(cursor, 0)))
			break;
	mdb_cursor_close(cursor);
	return rc == MDB_NOTFOUND ? 0 : rc;
}

/* Writes the stand-in, based on the intact value of that name if any. Returns an LMDB code. */
static int salvage_put_stand_in(struct salvage *s, MDB_txn *txn)
{
	const struct mvcc_stand_in *in = s->stand_in;
	struct writer key = {0}, value = {0};
	struct span present;
	if (backend_find_meta(&s->backend, txn, in->name, &present) != 0)
		present = (struct span){0};
	in->encode(present, &value);
	writer_u8(&key, 'u'); /* The key prefix of values from mvcc_put_meta. */
	writer_raw(&key, in->name.data, in->name.size);
	int rc = backend_put_checked(txn, s->backend.metas, key.data, key.size,
				     writer_span(&value, 0, value.size));
	s->events->lost(s->events->ctx, in->loss);
	writer_free(&key);
	writer_wipe(&value); /* It may hold credentials. */
	return rc;
}

static int salvage_all(struct salvage *s)
{
	MDB_txn *txn;
	int rc = mdb_txn_begin(s->backend.env, NULL, 0, &txn);
	if (rc)
		return backend_errno(rc);
	rc = salvage_database(s, txn, s->backend.records);
	if (rc == 0)
		rc = salvage_database(s, txn, s->backend.metas);
	if (rc == 0)
		rc = salvage_database(s, txn, s->backend.stages);
	if (rc == 0 && s->needs_stand_in)
		rc = salvage_put_stand_in(s, txn);
	return backend_write_end(&s->backend, txn, rc);
}

static int salvage_pass(struct salvage *s, const struct mvcc_config *config,
			const struct mvcc_stand_in *stand_in, struct error *why)
{
	const struct backend_config backend = {.dir = config->dir,
					       .map_bytes = config->map_bytes,
					       .cluster_id = config->cluster_id,
					       .no_sync = config->no_sync};
	const struct state fresh = {.format = MVCC_FORMAT, .cluster_id = config->cluster_id};
	const struct buffer nothing = {0};
	int error = backend_open(&s->backend, &backend, &fresh, &nothing, &s->state, why);
	if (!error) {
		s->stand_in = stand_in && s->state.format >= stand_in->format ? stand_in : NULL;
		error = salvage_all(s);
		if (!error) /* Expands deltas in current files. */
			error = pack_restore_current(&s->backend);
		if (!error)
			error = backend_sync(&s->backend);
		if (error)
			error_set(why, "%s: %s", config->dir, strerror(-error));
	}
	backend_close(&s->backend);
	return error;
}

static bool has_impossible_table(const struct mvcc_config *config)
{
	struct mvcc *m;
	const int error = mvcc_open(config, &m, NULL);
	if (!error)
		mvcc_close(m);
	return error == -EUCLEAN;
}

int mvcc_salvage(const struct mvcc_config *config, const struct mvcc_stand_in *stand_in,
		 const struct mvcc_salvage_events *events, struct error *why)
{
	struct salvage s = {.events = events};
	int error = salvage_pass(&s, config, stand_in, why);
	if (!error && has_impossible_table(config)) {
		s = (struct salvage){.events = events, .drops_own_tables = true, .lost_cuts = true};
		error = salvage_pass(&s, config, stand_in, why);
	}
	return !error && s.lost_cuts ? MVCC_LOST_CUTS : error;
}
