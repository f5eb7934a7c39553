/* renumber.c: gives a rewritten file a new inode number (an alias, valid from revision `since`)
 * while a reader has the old content open, so that one number never stands for two contents. A file
 * has one inode per version in use. Locked files (fence_exists) keep their number. */
#include "fs/sync/renumber.h"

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
};

static void note_usage(struct usage *u, struct inode *n, struct alias current)
{
	pthread_mutex_lock(&n->file.lock);
	if (n->open.handles && n->file.version && n->file.version >= current.since)
		u->oldest_open = MIN(u->oldest_open, n->file.version);
	/* An inode with a writeback is about to get the version that it has written. */
	u->needs_stable_number |= n->open.writers || n->open.range_lockers ||
				  writeback_state_of(n) != WRITEBACK_CLEAN;
	pthread_mutex_unlock(&n->file.lock);
}

/* SQLite identifies a file by the number that it has at open(2), long before its first lock. If two
 * connections of one process saw different numbers, each would release the other's locks, and
 * updates would be lost. A connection that has not been used yet looks like any other reader, so
 * only the file's header can tell. */
static bool is_sqlite_database(struct fs *fs, const struct record *r)
{
	static const char magic[] = "SQLite format 3";
	char head[sizeof(magic)];

	return mvcc_read(fs->mvcc, r, 0, head, sizeof(head)) == sizeof(head) &&
	       memcmp(head, magic, sizeof(magic)) == 0;
}

static void renumber_if_rewritten(struct fs *fs, uint64_t ino, struct usage u)
{
	struct record r = {0};

	if (u.oldest_open == UINT64_MAX || u.needs_stable_number)
		return;
	if (file_newest_record(fs->mvcc, ino, &r) == 0 && r.rewritten > u.oldest_open &&
	    !fence_exists(fs, ino) && !mirror_locks_exist(fs, ino) && !is_sqlite_database(fs, &r))
		aliases_renew(&fs->inodes.aliases, ino, r.rewritten);
	record_done(&r);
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
	renumber_if_rewritten(fs, ino, usage);
	for (size_t i = 0; i < count; i++) {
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
