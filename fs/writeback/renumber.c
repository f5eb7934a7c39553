/* renumber.c: gives a rewritten file a new inode number (an alias, valid from revision `since`)
 * while a reader has the old content open, so that one number never stands for two contents. A file
 * has one inode per version in use. Locked files (fence_exists) keep their number. */
#include "fs/writeback/renumber.h"

#include "fs/cache/page_inval.h"
#include "fs/locks/fence.h"
#include "fs/locks/mirror_locks.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* How the programs on this mount use a file. */
struct usage {
	/* The oldest open version that has shown the file's current number, or UINT64_MAX. */
	uint64_t oldest_open;
	bool needs_stable_number;
	bool locks_ranges;
	bool was_locked; /* True if an open version has been locked. */
};

static void note_usage(struct usage *u, struct inode *n, struct alias current)
{
	pthread_mutex_lock(&n->file.lock);
	if (n->open.handles && n->file.version && n->file.version >= current.since)
		u->oldest_open = MIN(u->oldest_open, n->file.version);
	/* An inode with a writeback is about to get the version that it has written. */
	u->needs_stable_number |= n->open.writers || writeback_state_of(n) != WRITEBACK_CLEAN;
	u->locks_ranges |= n->open.range_lockers > 0;
	u->was_locked |= n->open.handles && n->open.was_locked;
	pthread_mutex_unlock(&n->file.lock);
}

/* SQLite identifies a file by the number that it has at open(2), long before its first lock. If two
 * connections of one process saw different numbers, each would release the other's locks, and
 * updates would be lost. A connection that has not been used yet looks like any other reader, so
 * only the file can tell. The header stands in for the flag until the first write that sets it, as
 * in a database of release 0.9.0. */
static bool is_database(struct fs *fs, const struct record *r)
{
	static const char magic[] = "SQLite format 3";
	char head[sizeof(magic)];

	return r->flags & RECORD_DATABASE ||
	       (mvcc_read(fs->mvcc, r, 0, head, sizeof(head)) == sizeof(head) &&
		memcmp(head, magic, sizeof(magic)) == 0);
}

/* Returns the revision of the file's last rewrite. It returns 0 if the file must not look replaced,
 * because it is locked here or is a database. */
static uint64_t rewrite_to_show(struct fs *fs, uint64_t ino)
{
	struct record r = {0};
	const bool shows = file_newest_record(fs->mvcc, ino, &r) == 0 && !fence_exists(fs, ino) &&
			   !mirror_locks_exist(fs, ino) && !is_database(fs, &r);
	const uint64_t revision = shows ? r.rewritten : 0;

	record_done(&r);
	return revision;
}

/* Takes the link from a version that was locked, if it is older than the revision `rewritten`. */
static void show_no_link(struct fs *fs, struct inode *n, uint64_t rewritten)
{
	pthread_mutex_lock(&n->file.lock);
	if (n->open.was_locked && n->open.handles && n->file.version < rewritten &&
	    n->file.st.st_nlink && writeback_state_of(n) == WRITEBACK_CLEAN) {
		n->file.st.st_nlink = 0;
		KEEP(fs, file_changed, fs, n);
		if (!n->version.shrunk) /* See supersede in revalidate.c. */
			page_inval_attr(fs, n);
	}
	pthread_mutex_unlock(&n->file.lock);
}

/* Makes the inode show the file's current number, unless its version is older than that. */
static void show_current_number(struct fs *fs, struct inode *n)
{
	pthread_mutex_lock(&n->file.lock);
	const struct alias current = aliases_get(&fs->inodes.aliases, n->ino);
	if (n->file.version && n->file.version >= current.since &&
	    n->file.st.st_ino != current.st_ino) {
		n->file.st.st_ino = current.st_ino;
		KEEP(fs, file_changed, fs, n);
		page_inval_attr(fs, n);
	}
	pthread_mutex_unlock(&n->file.lock);
}

static void renumber_file(struct fs *fs, uint64_t ino, struct alias current)
{
	struct usage usage = {.oldest_open = UINT64_MAX};
	struct inode **found;
	size_t count = inodes_of(&fs->inodes, ino, &found);

	for (size_t i = 0; i < count; i++)
		note_usage(&usage, found[i], current);
	const bool may_renumber = usage.oldest_open != UINT64_MAX && !usage.needs_stable_number;
	const uint64_t rewritten = (may_renumber || usage.was_locked) && !usage.locks_ranges
					   ? rewrite_to_show(fs, ino)
					   : 0;
	if (may_renumber && rewritten > usage.oldest_open)
		aliases_renew(&fs->inodes.aliases, ino, rewritten);
	for (size_t i = 0; i < count; i++) {
		show_no_link(fs, found[i], rewritten);
		show_current_number(fs, found[i]);
		inode_put(&fs->inodes, found[i]);
	}
	free(found);
}

void renumber_if_needed(struct fs *fs, struct inode *n)
{
	if (n->kind != INODE_FILE || n->type != S_IFREG)
		return;
	const struct alias current = aliases_get(&fs->inodes.aliases, n->ino);

	/* Each LOOKUP comes here, and most files have one inode, which is up to date. */
	if (current.since || n->version.superseded || inode_has_siblings(&fs->inodes, n))
		renumber_file(fs, n->ino, current);
}
