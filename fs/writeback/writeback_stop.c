/* writeback_stop.c: sends, drops or logs the changes that are still pending at shutdown. */
#include "fs/writeback/writeback_internal.h"

#include "base/log.h"
#include "fs/fuse/connection.h"
#include "fs/writeback/writeback_unsaved.h"
#include "fs/writeback/writeback_drop.h"

#include <stdlib.h>

/* Calls `visit` for each dirty file, without its lock. */
static void each_dirty(struct fs *fs, void (*visit)(struct fs *fs, struct inode *n))
{
	struct inode **dirty;
	size_t count = inodes_changed(&fs->inodes, &dirty);

	for (size_t i = 0; i < count; i++) {
		visit(fs, dirty[i]);
		inode_put(&fs->inodes, dirty[i]);
	}
	free(dirty);
}

/* Returns whether the save is safe to commit: it only appends, or was closed without error. */
static bool is_complete_save(const struct request *rq)
{
	const struct inode *n = rq->inode;

	return writeback_only_appends(n) || (!n->open.writers && !writeback_has_failed(n));
}

static void send_if_complete(struct fs *fs, struct inode *n)
{
	writeback_background_if(fs, n, is_complete_save);
}

void writeback_send_complete(struct fs *fs)
{
	each_dirty(fs, send_if_complete);
}

/* Logs what becomes of the file's pending changes. The caller holds n->file.lock. */
static void log_save(struct fs *fs, struct inode *n, const char *fate)
{
	char path[INODE_KEY_SIZE];

	writeback_path(fs, n, path);
	log_warn("a save by user %u %s: %s/%s", writeback_user(n), fate, fs->config.mountpoint,
		 path);
}

static void log_if_left_to_keeper(struct fs *fs, struct inode *n, uint64_t kept_mount)
{
	pthread_mutex_lock(&n->file.lock);
	if (writeback_state_of(n) != WRITEBACK_CLEAN)
		log_save(fs, n, "waits for the next daemon, or else for `tallyctl unsaved`");
	unsaved_copy_for_keeper(fs, n, kept_mount);
	pthread_mutex_unlock(&n->file.lock);
}

void writeback_log_kept(struct fs *fs, uint64_t kept_mount)
{
	struct inode **dirty;
	size_t count = inodes_changed(&fs->inodes, &dirty);

	for (size_t i = 0; i < count; i++) {
		log_if_left_to_keeper(fs, dirty[i], kept_mount);
		inode_put(&fs->inodes, dirty[i]);
	}
	free(dirty);
}

/* Drops the file's changes at unmount. A command in flight may still commit, so is no loss yet. */
static void drop_or_log_at_unmount(struct fs *fs, struct inode *n)
{
	bool connected = connection_is_open(fs);

	pthread_mutex_lock(&n->file.lock);
	if (writeback_in_flight(n)) {
		log_save(fs, n,
			 "may be lost, because the cluster has not answered; check the file");
		unsaved_copy(fs, n, LOSS_UNKNOWN, NULL);
	} else {
		writeback_drop_at_unmount(fs, n, connected);
	}
	pthread_mutex_unlock(&n->file.lock);
}

void writeback_stop(struct fs *fs)
{
	each_dirty(fs, drop_or_log_at_unmount);
}
