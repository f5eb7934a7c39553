/* revisions.h: the content of the cluster at each revision, as a hash for each version of a key.
 *
 * A member adds each revision before any reader can see it. Nothing is ever compacted or cut here,
 * and the feed has no part in it. So any store can be compared with it at any revision. */
#ifndef TALLY_TESTS_SIM_REVISIONS_H
#define TALLY_TESTS_SIM_REVISIONS_H

#include "store/command/paths.h"
#include "tests/sim/machine.h"

/* These values stand in for the hash of a version. */
#define VERSION_ABSENT 0u
#define VERSION_UNREADABLE 2u /* The member's disk was damaged, so any content is accepted. */

/* One record of a key. A deletion has only the first two fields. */
struct key_version {
	struct key_version *older;
	uint64_t revision;
	uint32_t sub;
	uint32_t mode;
	uint64_t ino;
	uint64_t modified; /* It is below `revision` if a directory has only changed for a child. */
	uint64_t content_hash;
	uint64_t hash; /* It covers the content and the attributes. */
	/* The hash of what a mirror sees if the key is an ancestor directory of its paths, or
	 * VERSION_ABSENT. */
	uint64_t directory_hash;
};

struct key_history {
	struct key_history *next; /* The next key in byte order. */
	struct key_version *newest;
	struct span key;
};

/* Forgets the last run. */
void revisions_begin(void);
/* Adds the changes of the command that a member is applying. Call it just before mvcc_end. */
void revisions_add(struct mvcc *store, int64_t time_ns);
/* Returns the first of all keys that have ever existed, without the root. */
const struct key_history *revisions_keys(void);
/* Returns NULL if the key had no record yet. */
const struct key_version *revisions_version_at(const struct key_history *h, uint64_t revision);
/* Returns the time of a revision from 2 to revisions_newest. */
int64_t revisions_time(uint64_t revision);
/* Reads the content of a record, and fills in all but out->older. Returns the error of the read. */
int revisions_describe(struct mvcc *store, const struct record *r, struct key_version *out);
/* Returns the newest revision that any member has applied. */
uint64_t revisions_newest(void);
/* Returns the last revision up to `revision` that has changed a key inside the paths, or 0. */
uint64_t revisions_last_change(const struct mirror_paths *paths, uint64_t revision);
/* Checks that a mirror has exactly the cluster's keys and contents at this revision, within the
 * paths. Returns 0, or the error of a read. Call it on a thread of the mirror. */
int revisions_compare(struct machine *m, const struct mirror_paths *paths, uint64_t revision);

#endif
