/* etcd_db.h: decodes and checks the buckets of etcd's snapshot. Private to ext/etcd/import/.
 *
 * Errors are as in ext/etcd/bolt/read.h. A callback's error ends the walk, and is returned. */
#ifndef TALLY_EXT_ETCD_IMPORT_ETCD_DB_H
#define TALLY_EXT_ETCD_IMPORT_ETCD_DB_H

#include "ext/etcd/apply/import.h"
#include "ext/etcd/users/state.h"
#include "ext/etcd/bolt/read.h"
#include "ext/etcd/import/move_in.h"

struct etcd_db {
	const struct move_in *request;
	struct error *why;
	struct bolt *bolt;
	struct move_in_summary summary;
	uint64_t row_bytes; /* The size of all rows of the bucket `key`. */
	uint64_t gaps;      /* The number of revisions above the compact one that have no row. */
	/* The keys that the compact revision deletes, each with a length prefix. */
	struct writer deleted_at_compaction;
	struct auth_state auth;
};

struct etcd_db_row {
	uint64_t revision;
	struct import_change change; /* The key is empty in a row that only raises the revision. */
	size_t size;
};

/* Opens the file, and checks all of it. Call etcd_db_close also after an error. */
int etcd_db_open(struct etcd_db *s, const struct move_in *request, struct error *why);
void etcd_db_close(struct etcd_db *s);
/* Reports progress. Returns -EINTR if the caller of move_in wants to stop. */
int etcd_db_progress(const struct etcd_db *s, const char *step, uint64_t done, uint64_t total);

int etcd_db_each_row(struct etcd_db *s, int (*fn)(void *ctx, const struct etcd_db_row *row),
		     void *ctx);
int etcd_db_each_lease(struct etcd_db *s, int (*fn)(void *ctx, const struct command_lease *lease),
		       void *ctx);
/* Fills s->auth. It is implemented in users.c. */
int etcd_db_read_users(struct etcd_db *s);

/* Writes the line "FILE: KIND NAME WHAT", with the name escaped and cut. Returns `error`. */
int etcd_db_refuse(const struct etcd_db *s, int error, const char *kind, struct span name,
		   const char *what);

#endif
