/* stale_name.c: detects calls that reached a file through a cached name after another machine
 * renamed, deleted or replaced it. Such a call is "refused" with ESTALE, which makes the kernel
 * look the path up again. That works once per system call, so the retry must always pass. */
#include "fs/renamed/stale_name.h"

#include "fs/cache/entry.h"
#include "fs/cache/last_lookup.h"
#include "fs/fuse/handle.h"
#include "fs/renamed/retry.h"
#include "fs/renamed/stale_dir.h"
#include "fs/writeback/revalidate.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Returns whether the kernel may have reached the file through a cached name. */
static bool stale_name_is_cached(const struct request *rq)
{
	return rq->inode->kind == INODE_FILE && entry_may_be_cached(rq, rq->inode);
}

/* Returns whether the file's path changed to `key` only because an ancestor was renamed, and the
 * caller did not use the old path. The cached name is then valid. Hard-linked files never
 * qualify. */
static bool stale_name_moved_with_parent(const struct request *rq, struct span key)
{
	const char *text = key.data, *slash = memrchr(text, '/', key.size);
	char name[NAME_MAX + 1];

	if (!slash || rq->inode->dentry.named_linked)
		return false;
	snprintf(name, sizeof(name), "%.*s", (int)(text + key.size - slash - 1), slash + 1);
	struct inode *dir =
		inode_find_dir(&rq->fs->inodes, entry_parent_at(rq->fs, key, MVCC_NEWEST));
	bool same_entry = dir && inode_name_hash(dir, name) == rq->inode->dentry.name_hash &&
			  !stale_dir_is_possible(rq, dir);
	inode_put(&rq->fs->inodes, dir);
	return same_entry;
}

/* Returns whether the call may have passed a stale name of the file's directory. */
static bool stale_name_is_in_stale_dir(const struct request *rq)
{
	struct inode *dir = inode_find_dir(&rq->fs->inodes, rq->inode->dentry.dir);
	bool stale = stale_dir_is_possible(rq, dir);

	inode_put(&rq->fs->inodes, dir);
	return stale;
}

/* Returns whether the file may have been renamed or unlinked since the kernel cached its name. A
 * rename shows as a newer `created` revision in the store. For a file with hard links, any new
 * version may mean that a name was removed. */
static bool stale_name_is_lost(const struct request *rq)
{
	const struct inode *n = rq->inode;
	struct record r = {0};

	if (!stale_name_is_cached(rq))
		return false;
	int error = file_newest_record(rq->fs->mvcc, n->ino, &r);
	uint64_t changed = n->dentry.named_linked ? r.modified.main : r.created.main;
	bool lost = error == -ENOENT || (changed > n->dentry.named_revision &&
					 !stale_name_moved_with_parent(rq, r.key));
	record_done(&r);
	/* Even a freshly looked-up name is wrong if the path to its directory was stale. */
	return lost || stale_name_is_in_stale_dir(rq);
}

/* Returns the serial number of the file for which this call has already got ESTALE, or 0. */
static uint64_t refused_file(const struct request *rq, int64_t *at_ns)
{
	return retry_refused_file(rq->fs, rq->pid, REPEAT_NS + request_age_ns(rq), at_ns);
}

/* Returns -ESTALE if the file was reached through an outdated dentry, but only once in a system
 * call. The kernel's retry has looked the name up after the read barrier, so a later replacement of
 * the file is ordered after the call. A retry through a path such as /proc/self/fd/3 reaches the
 * same inode again, and passes too. */
static int stale_name_refuse(const struct request *rq, bool stale)
{
	const struct inode *n = rq->inode;
	int64_t sent_ns = 0; /* When this thread got ESTALE for a file. */
	uint64_t refused = refused_file(rq, &sent_ns);
	bool found = refused && n->dentry.looked_up_ns > sent_ns &&
		     retry_may_have_found(rq->fs, rq->pid, n->id);
	bool repeated = found || n->number == refused;

	if (stale && !repeated)
		return retry_refuse(rq->fs, rq->pid, (struct refusal){.file = n->number});
	retry_end_call(rq->fs, rq->pid);
	return 0;
}

/* Returns whether the kernel's retry after ESTALE has reached the same inode again, as it does
 * through a bind mount. The caller then can't get another inode. */
static bool stale_name_is_pinned(const struct request *rq)
{
	return refused_file(rq, NULL) == rq->inode->number;
}

/* Returns whether the inode is pinned, and no LOOKUP has returned it since the ESTALE. */
static bool stale_name_lacks_lookup(const struct request *rq)
{
	int64_t refused_ns = 0;

	return refused_file(rq, &refused_ns) == rq->inode->number &&
	       rq->inode->dentry.looked_up_ns < refused_ns;
}

/* Returns whether the open inode may switch to a newer version. A running program would crash, and
 * the kernel could apply a set-ID bit of the old version to the new content. */
static bool may_switch(const struct request *rq)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	const bool may = !n->open.executors && !n->file.lost_size &&
			 !(n->file.st.st_mode & (S_ISUID | S_ISGID));
	pthread_mutex_unlock(&n->file.lock);
	return may && !revalidate_is_deleted(rq->fs, n);
}

/* Returns whether the thread has just got ESTALE, and the file `n` was looked up since. */
static bool stale_name_follows_refusal(const struct request *rq, const struct inode *n)
{
	int64_t refused_ns = retry_refused_ns(rq->fs, rq->pid);

	return refused_ns && rq->arrived_ns - refused_ns < REPEAT_NS &&
	       n->dentry.looked_up_ns > refused_ns;
}

bool stale_name_is_found_by_retry(const struct request *rq)
{
	return refused_file(rq, NULL) && stale_name_follows_refusal(rq, rq->inode) &&
	       retry_may_have_found(rq->fs, rq->pid, rq->inode->id);
}

int stale_name_refuse_deleted(const struct request *rq, const struct inode *n)
{
	return stale_name_follows_refusal(rq, n)
		       ? -ENOENT
		       : retry_refuse(rq->fs, rq->pid, (struct refusal){.file = n->number});
}

/* Returns -ESTALE if the inode is outdated, or if a writer has reached it by a lost name. */
int stale_name_check_open(const struct request *rq, enum file_use use)
{
	const bool writes = use == FOR_WRITING;
	const bool may_be_retry = retry_may_open(rq->fs, rq->pid, REPEAT_NS + request_age_ns(rq));
	bool stale =
		(writes && stale_name_is_lost(rq)) ||
		!revalidate_newest(rq->fs, rq->inode,
				   stale_name_is_pinned(rq) ? SIZE_MAY_CHANGE : SIZE_MUST_STAY);

	retry_note_open(rq->fs, rq->pid);
	if (stale && stale_name_lacks_lookup(rq) && may_switch(rq))
		revalidate_refresh(rq->fs, rq->inode);
	/* A reader that is already retrying after ESTALE for a directory accepts the version that
	 * it found. A writer can't, because no read barrier came before its LOOKUP. */
	if (stale && !writes && may_be_retry &&
	    rq->inode->dentry.retry_until_ns - REPEAT_NS > retry_refused_ns(rq->fs, rq->pid))
		stale = false;
	return stale_name_refuse(rq, stale);
}

/* Returns whether the kernel may be repeating the call, which it does only once. The last LOOKUP of
 * a call ends its second path walk, before the OPEN comes. So any recent ESTALE for a directory
 * counts as part of this call. */
static bool stale_name_may_be_repeated(const struct request *rq)
{
	return refused_file(rq, NULL) ||
	       (retry_was_for_dir(rq->fs, rq->pid) &&
		rq->arrived_ns - retry_refused_ns(rq->fs, rq->pid) < REPEAT_NS);
}

int stale_name_check_outdated(const struct request *rq, bool by_path)
{
	if (!may_switch(rq))
		return 0;
	if (!stale_name_may_be_repeated(rq))
		return retry_refuse(rq->fs, rq->pid, (struct refusal){.file = rq->inode->number});
	if (!by_path || stale_name_lacks_lookup(rq))
		revalidate_refresh(rq->fs, rq->inode);
	return 0;
}

/* Refuses an open by path, once, if the inode has shrunk and the kernel may have its old size. */
int stale_name_check_shrunk(const struct request *rq, bool by_path)
{
	if (by_path && rq->inode->version.shrunk && !stale_name_may_be_repeated(rq))
		return retry_refuse(rq->fs, rq->pid, (struct refusal){.file = rq->inode->number});
	if (retry_refused_file(rq->fs, rq->pid, INT64_MAX, NULL))
		retry_end_call(rq->fs, rq->pid);
	return 0;
}

bool stale_name_may_be_source(const struct request *rq, const struct inode *n)
{
	if (n->kind != INODE_FILE || n->file.version <= n->dentry.found_revision)
		return false;
	const uint64_t name_hash = inode_name_hash(rq->inode, rq->name);
	const int64_t limit_ns = REPEAT_NS + request_age_ns(rq);
	/* A retry can't be refused again. Its source, if it has one, has ended the walk. */
	return n->dentry.name_hash != name_hash &&
	       (last_lookup_precedes(rq, n, name_hash) || entry_may_be_cached(rq, n)) &&
	       !retry_is_walking(rq->fs, rq->pid, limit_ns) &&
	       !retry_may_repeat_lookup(rq->fs, rq->pid, name_hash, limit_ns);
}

static void stale_name_checked(struct request *rq, int error)
{
	request_resume(rq, error ? error : stale_name_check_open(rq, FOR_WRITING));
}

void stale_name_check(struct request *rq, request_step *next)
{
	request_push(rq, next);
	if (stale_name_is_cached(rq))
		request_barrier(rq, stale_name_checked);
	else
		request_resume(rq, 0);
}

/* Refuses a lost name, unless the caller has the file open: fchmod(2) would not be retried. */
static void stale_name_attributes_checked(struct request *rq, int error)
{
	if (!error)
		error = stale_name_refuse(rq,
					  stale_name_is_lost(rq) &&
						  !handle_opened_by(rq->fs, rq->inode, rq->pid));
	request_resume(rq, error);
}

/* Returns whether the caller has the file open for writing, and so needs no read barrier. */
static bool stale_name_is_writer(const struct request *rq)
{
	struct inode *n = rq->inode;

	pthread_mutex_lock(&n->file.lock);
	bool writes = handle_writes(n, rq->pid, rq->uid);
	pthread_mutex_unlock(&n->file.lock);
	return writes;
}

void stale_name_check_attributes(struct request *rq, request_step *next)
{
	request_push(rq, next);
	if (stale_name_is_cached(rq) && !stale_name_is_writer(rq))
		request_barrier(rq, stale_name_attributes_checked);
	else
		request_resume(rq, 0);
}

/* Records that this mount has renamed or unlinked the file, so the kernel's names are current. */
void stale_name_changed_here(struct fs *fs, uint64_t ino, uint64_t revision)
{
	struct inode **found = NULL;
	size_t count = fs_caches_names(&fs->config) ? inodes_of(&fs->inodes, ino, &found) : 0;

	for (size_t i = 0; i < count; i++) {
		found[i]->dentry.named_revision = revision;
		if (revalidate_is_deleted(fs, found[i]))
			found[i]->dentry.named_ns = 0; /* The kernel has dropped the name. */
		inode_put(&fs->inodes, found[i]);
	}
	free(found);
}
