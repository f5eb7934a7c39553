/* catalog.h: a list of all names and versions up to one revision, in which cuts are chosen.
 *
 * It is a private copy, so choosing takes no lock. It needs 48 bytes for each version, and about
 * 120 bytes and the key for each name. */
#ifndef TALLY_STORE_MVCC_CUT_CATALOG_H
#define TALLY_STORE_MVCC_CUT_CATALOG_H

#include "store/mvcc/arena.h"
#include "store/mvcc/cut.h"

#define STILL_CURRENT UINT64_MAX

struct catalog_name {
	struct span key;
	/* The revision of its oldest record, or UINT64_MAX if it has only hollow ones, or 0 if
	 * its versions are left out. */
	uint64_t first;
	uint64_t floor;  /* See mvcc_key_floor. */
	size_t last;     /* The position of its newest version that is not hollow. */
	int64_t born_ns; /* When it was last created. */
	/* The user who has caused most of its cost, or else has made its newest version. */
	uint32_t uid;
	uint64_t votes; /* By how much that user leads. */
	bool exists;    /* It exists at the horizon. */
	bool lasted;    /* It exists, or has once existed for a day. */
	uint64_t cost;  /* The sum of the costs of its versions. */
	/* The chooser sets the remaining fields. The name needs a cut that ends at `until`, unless
	 * that is 0. It may share a cut with its neighbours that ends as late as `until_max`. */
	uint64_t until;
	uint64_t until_max;
	uint64_t versions;  /* See cut_name. */
	uint64_t own_until; /* Its versions up to this revision belong to the erased path. */
	uint64_t left; /* The revision at which a file of that path last left this name, or 0. */
	bool remains;
	bool chosen; /* It is a culprit of the current round (choose_costly.c). */
	bool traced; /* Its earlier versions belong to the erased file (choose_path.c). */
};

/* A record, apart from those that only update the times of a directory. */
struct catalog_version {
	struct catalog_name *name;
	uint64_t ino;
	uint64_t main;
	/* The earliest end of a cut that deletes it, or STILL_CURRENT if that is past the
	 * horizon. */
	uint64_t end;
	uint64_t cost; /* The bytes that deleting it would free. */
	uint32_t author;
	bool deletion, directory, has_blocks;
	bool hollow;
};

struct catalog {
	struct mvcc *m;
	uint64_t horizon;
	const atomic_bool *cancelled;
	uint32_t (*author_of)(const struct mvcc_commit *commit); /* See cut_goal. */
	/* Unless this is 0, the horizon is lowered once so many versions have been replaced. */
	size_t replaced_max;
	/* Unless this is NULL, only the records for which it returns true are listed. */
	bool (*keeps)(struct catalog *c, const struct mvcc_event *e);
	size_t replaced;
	size_t resident; /* The bytes that were read since LMDB's pages were last released. */
	struct catalog_name **names; /* They are in the order of their keys. */
	size_t names_count;
	struct catalog_version *versions; /* They are in the order of their revisions. */
	size_t versions_count, versions_capacity;
	void *tree; /* The names again, for tsearch(3). */
	struct arena memory;
};

/* Reads the catalog. The caller sets the first six fields, and always calls catalog_free. */
int catalog_read(struct catalog *c);
/* Finds or adds a name. A new one is in c->names only after catalog_list_names. */
struct catalog_name *catalog_add_name(struct catalog *c, struct span key);
void catalog_list_names(struct catalog *c);
/* Adds the blocks to the costs of the versions that read them last, and sums up each name. */
int catalog_count_costs(struct catalog *c);
void catalog_free(struct catalog *c);

/* Returns true if a version can still be read, and a cut that ends at `until` would delete it. */
static inline bool version_is_cut_by(const struct catalog_version *v, uint64_t until)
{
	return !v->hollow && v->end > v->name->floor && v->end <= until;
}

/* A bound of a cut is shortened to this length if no name comes between. So long names can't fill
 * the table. */
#define BOUND_BYTES_USUAL 128u
struct cut_style {
	uint8_t reason;
	size_t bound_bytes;
	size_t list_bytes; /* No cut is added once the list has this size. */
};
/* Appends cuts for the names that need one. Returns false if the list is incomplete. */
bool catalog_encode(const struct catalog *c, const struct cut_style *style, struct writer *out);

#endif
