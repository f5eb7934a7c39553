/* lost_locks.c: reports, in the log and to tallyctl doctor (store/protocol/protocol.h), which
 * processes have lost a lock because the mount's lease ended. Their writes fail until they close
 * the file. */
#include "fs/locks/lost_locks.h"

#include "base/escape.h"
#include "base/log.h"
#include "fs/fuse/caller.h"
#include "fs/locks/fence.h"
#include "fs/locks/former_jobs.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define LOCKS_SHOWN 10u

/* Appends the path of the locked file. For a file that is gone, it names the directory. */
static void write_path(struct fs *fs, const struct lost_fence *lost, struct writer *out)
{
	char key[INODE_KEY_SIZE];
	int size = mvcc_key_of(fs->mvcc, lost->lock.ino, key);
	bool gone = size < 0;

	if (gone)
		size = mvcc_key_in(fs->mvcc, lost->dir, "(deleted)", key, NULL);
	escape_name(out, span_of_string(fs->config.mountpoint));
	writer_u8(out, '/');
	escape_name(out, size > 0 ? (struct span){key, (size_t)size} : span_of_string("(deleted)"));
}

/* Replaces `out` with the C string "process P of user U has lost its lock on PATH". */
static void describe(struct fs *fs, const struct lost_fence *lost, struct writer *out)
{
	pid_t process = caller_process((pid_t)lost->lock.pid);
	char who[96];

	if (process)
		snprintf(who, sizeof(who), "process %d", (int)process);
	else if (lost->lock.pid)
		snprintf(who, sizeof(who), "a child of the exited process %u", lost->lock.pid);
	else
		snprintf(who, sizeof(who), "a process in another PID namespace");
	snprintf(who + strlen(who), sizeof(who) - strlen(who), " of user %u", lost->lock.uid);
	writer_set(out, who, strlen(who));
	writer_raw(out, " has lost its lock on ", strlen(" has lost its lock on "));
	write_path(fs, lost, out);
	writer_u8(out, 0);
}

void lost_locks_log(struct fs *fs)
{
	struct lost_fence lost[LOCKS_SHOWN];
	struct writer text = {0};
	size_t count = fence_list_lost(fs, lost, LOCKS_SHOWN);

	for (size_t i = 0; i < MIN(count, LOCKS_SHOWN); i++) {
		describe(fs, &lost[i], &text);
		log_warn("%s; that user's changes in its directory fail with EIO, as do all of the "
			 "job's if the lock was exclusive: stop the "
			 "process, its children, and all that have the file open",
			 (const char *)text.data);
	}
	if (count > LOCKS_SHOWN)
		log_warn("%zu more locks are lost; tallyctl doctor lists them once these processes "
			 "exit",
			 count - LOCKS_SHOWN);
	writer_free(&text);
}

void fs_lost_locks_text(struct fs *fs, struct writer *out)
{
	struct lost_fence lost[LOCKS_SHOWN];
	struct writer text = {0};
	size_t count = fence_list_lost(fs, lost, LOCKS_SHOWN);
	const size_t listed = MIN(count, LOCKS_SHOWN);

	count += former_jobs_list(fs, lost + listed, LOCKS_SHOWN - listed);
	/* Omit a count of 0 if this node has locks but no quorum, as it may have lost them. */
	if (count || !fence_any(fs) || !store_cut_off(fs->store))
		writer_line(out, "lost_locks: %zu", count);
	for (size_t i = 0; i < MIN(count, LOCKS_SHOWN); i++) {
		describe(fs, &lost[i], &text);
		writer_line(out, "lost_lock_%zu: %.400s%s", i, (const char *)text.data,
			    text.size > 401 ? "..." : "");
	}
	writer_free(&text);
}
