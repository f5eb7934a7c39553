/* delegation.c: asks for delegations, remembers the files that were created under them, and gives
 * them back. The table's lock is taken before the lock of any file. */
#include "fs/sync/delegation.h"

#include "base/clock.h"
#include "fs/cache/event_thread.h"
#include "fs/sync/writeback.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define DELEGATIONS_MAX 8u
/* A delegation lets this mount decide O_EXCL creates in one directory tree. It covers at most this
 * many files that are not in the store yet. */
#define FILES_MAX 8u
/* The mount creates files under a delegation (delegation.h) for this long after requesting it. The
 * rest of the delegation's lifetime is left for reserving the names of uncommitted files one by
 * one. */
#define USE_NS (COMMAND_DELEGATION_NS / 3)
/* A mount asks to decide O_EXCL creates by itself only in a directory that it made at most this
 * long ago. Lock files that machines compete for are normally in older directories. */
#define NEW_DIRECTORY_NS INT64_C(60000000000)
/* The mount asks for the right to decide O_EXCL creates by itself (a delegation) after this many
 * such creates in a directory tree that it has just made. */
#define CREATES_MIN 8u

enum delegation_state { DELEGATION_FREE, DELEGATION_ASKED, DELEGATION_HELD, DELEGATION_ENDING };

struct delegation {
	enum delegation_state state;
	/* The sequence number of the DELEGATE command that requested this delegation. */
	uint64_t id;
	uint32_t uid;
	/* The mount creates no more files under the delegation after this CLOCK_BOOTTIME time. */
	int64_t until_ns;
	char key[INODE_KEY_SIZE];
	size_t key_size;
	/* References to the files that were last created under the delegation, or NULL. */
	struct inode *files[FILES_MAX];
	/* The number of commands in flight that reserve the names of single files. The delegation
	 * is given back only after they have all completed. */
	uint32_t reserving;
};

struct delegations {
	pthread_mutex_t lock;
	/* The mount asks for delegations only of directories made after this monotonic time. When
	 * the cluster recalls a delegation for a conflicting command, this time moves into the
	 * future. New delegations then can't starve that command. */
	_Atomic int64_t made_after_ns;
	struct delegation slots[DELEGATIONS_MAX];
};

/* Creates a background request for a command about the delegation `d`. The request's field `number`
 * holds the index of `d` in the table of delegations. */
static struct request *request_for(struct fs *fs, const struct delegation *d)
{
	struct request *rq = request_new(fs, NULL);

	rq->uid = d->uid;
	rq->number = (uint64_t)(d - fs->delegations->slots);
	return rq;
}

/* A file created with O_EXCL has its name reserved in the cluster until its first commit. Returns
 * the id of that reservation, or 0 if the file is already committed or deleted. */
static uint64_t reservation_of(struct inode *n)
{
	pthread_mutex_lock(&n->file.lock);
	uint64_t reservation = n->reservation;
	pthread_mutex_unlock(&n->file.lock);
	return reservation;
}

/* --- giving back --- */

static void release_done(struct request *rq, int error)
{
	struct delegations *all = rq->fs->delegations;

	pthread_mutex_lock(&all->lock);
	all->slots[rq->number].state = DELEGATION_FREE;
	pthread_mutex_unlock(&all->lock);
	request_reply(rq, error);
}

static void release(struct fs *fs, struct delegation *d)
{
	struct request *rq = request_for(fs, d);
	struct command c = request_command(rq, COMMAND_RESERVE);

	c.reservation = d->id;
	/* The delegation expires by itself. Without a quorum, a longer wait for the release would
	 * only delay the daemon's exit. */
	rq->interrupt_at_ns = clock_mono_ns() + COMMAND_DELEGATION_NS;
	request_submit(rq, &c, release_done);
}

static void reserve_done(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	struct delegation *d = &fs->delegations->slots[rq->number];

	/* Committing or deleting a new file ends the reservation of its name. If either happened
	 * before this reservation was granted, nothing else would end it. It is released here. */
	if (!error && !reservation_of(rq->held))
		writeback_release_name(fs, COMMAND_RESERVATION_OF(rq->held->ino));
	pthread_mutex_lock(&fs->delegations->lock);
	if (--d->reserving == 0 && error != -ESHUTDOWN)
		release(fs, d);
	pthread_mutex_unlock(&fs->delegations->lock);
	request_reply(rq, error);
}

/* Reserves the name of the new file `n` in the cluster, so that the name stays taken after the
 * delegation ends. Committed and deleted files are skipped. The command needs no permission check,
 * because CREATE has checked the rights, and the writeback checks them again. */
static void reserve_singly(struct fs *fs, struct delegation *d, struct inode *n)
{
	char key[INODE_KEY_SIZE];
	uint64_t dir_ino;

	pthread_mutex_lock(&n->file.lock);
	int size = n->reservation ? inode_key(&fs->inodes, n, NULL, key, &dir_ino) : -ENOENT;
	if (size > 0) {
		struct request *rq = request_for(fs, d);
		struct command c = request_command(rq, COMMAND_RESERVE);
		c.key = (struct span){key, (size_t)size};
		c.dir_ino = dir_ino;
		c.reservation = n->reservation;
		rq->held = n;
		inode_hold(&fs->inodes, n);
		d->reserving++;
		request_submit(rq, &c, reserve_done);
	}
	pthread_mutex_unlock(&n->file.lock);
}

/* Stops creating files under a delegation, reserves the names of its uncommitted files, and then
 * returns it to the cluster. The caller holds the mutex of struct delegations. */
static void give_back(struct fs *fs, struct delegation *d)
{
	d->state = DELEGATION_ENDING;
	for (uint32_t i = 0; i < FILES_MAX; i++) {
		if (d->files[i])
			reserve_singly(fs, d, d->files[i]);
		inode_put(&fs->inodes, d->files[i]);
		d->files[i] = NULL;
	}
	if (d->reserving == 0)
		release(fs, d);
}

/* Gives all of this mount's delegations back when the cluster asks for one of them (a recall).
 * Recalls are rare, so the store does not say which delegation it needs. */
static void recall_all(void *ctx)
{
	struct fs *fs = ctx;
	struct delegations *all = fs->delegations;
	int64_t quiet_until_ns = clock_mono_ns() + COMMAND_DELEGATION_NS;

	pthread_mutex_lock(&all->lock);
	for (struct delegation *d = all->slots; d < all->slots + DELEGATIONS_MAX; d++) {
		if (d->state != DELEGATION_FREE)
			all->made_after_ns = MAX(all->made_after_ns, quiet_until_ns);
		if (d->state == DELEGATION_HELD)
			give_back(fs, d);
	}
	pthread_mutex_unlock(&all->lock);
}

int delegations_run_timer(struct fs *fs)
{
	struct delegations *all = fs->delegations;
	int64_t now_ns = clock_boot_ns(), next_ns = INT64_MAX;

	pthread_mutex_lock(&all->lock);
	for (struct delegation *d = all->slots; d < all->slots + DELEGATIONS_MAX; d++) {
		if (d->state == DELEGATION_HELD && now_ns >= d->until_ns)
			give_back(fs, d);
		if (d->state == DELEGATION_HELD)
			next_ns = MIN(next_ns, d->until_ns);
	}
	pthread_mutex_unlock(&all->lock);
	return next_ns == INT64_MAX ? -1 : (int)((next_ns - now_ns) / 1000000) + 1;
}

/* --- asking --- */

static bool is_new_directory(struct fs *fs, const struct inode *dir)
{
	int64_t made_ns = dir->mkdir_ns;

	return made_ns > fs->delegations->made_after_ns &&
	       clock_mono_ns() - made_ns < NEW_DIRECTORY_NS;
}

/* Walks up from the directory in which the caller creates a file, through directories that this
 * mount has just made. Returns a reference to the topmost of them, or NULL. */
static struct inode *new_tree_of(const struct request *rq)
{
	struct inodes *t = &rq->fs->inodes;
	struct inode *top = NULL, *dir = rq->inode;

	inode_hold(t, dir);
	while (dir && is_new_directory(rq->fs, dir) && (rq->uid == 0 || rq->uid == dir->uid)) {
		inode_put(t, top);
		top = dir;
		dir = inode_parent(t, top);
	}
	inode_put(t, dir);
	return top;
}

static void ask_done(struct request *rq, int error)
{
	struct fs *fs = rq->fs;
	struct delegation *d = &fs->delegations->slots[rq->number];

	/* If the request for a delegation has failed, the mount never repeats it for this
	 * directory. */
	if (error)
		rq->held->mkdir_ns = 0;
	pthread_mutex_lock(&fs->delegations->lock);
	d->id = rq->op.sequence;
	d->state = error ? DELEGATION_FREE : DELEGATION_HELD;
	bool maybe_granted = !error || (error == -ETIMEDOUT && d->id);
	if (maybe_granted && !is_new_directory(fs, rq->held))
		give_back(fs, d);
	else if (!error)
		event_thread_wake(fs->changes);
	pthread_mutex_unlock(&fs->delegations->lock);
	request_reply(rq, error);
}

/* Asks the cluster to let this mount decide O_EXCL creates below the directory `top`. `d` is a free
 * entry of the table of delegations, whose mutex the caller holds. */
static void ask(struct fs *fs, struct delegation *d, struct inode *top, uint32_t uid)
{
	int size = inode_key(&fs->inodes, top, NULL, d->key, NULL);

	if (size <= 0 || !is_new_directory(fs, top))
		return;
	d->state = DELEGATION_ASKED;
	d->key_size = (size_t)size;
	d->uid = uid;
	d->until_ns = clock_boot_ns() + USE_NS;
	struct request *rq = request_for(fs, d);
	struct command c = request_command(rq, COMMAND_DELEGATE);
	c.key = (struct span){d->key, d->key_size};
	c.ino = top->ino;
	rq->held = top;
	inode_hold(&fs->inodes, top);
	request_submit(rq, &c, ask_done);
}

/* --- creating files --- */

/* Returns whether `d` is a granted or requested delegation of this user, for a directory above the
 * path `key`. */
static bool covers(const struct delegation *d, const char *key, uint32_t uid)
{
	return (d->state == DELEGATION_ASKED || d->state == DELEGATION_HELD) && d->uid == uid &&
	       strncmp(key, d->key, d->key_size) == 0 && key[d->key_size] == '/';
}

uint64_t delegation_find(const struct request *rq)
{
	struct fs *fs = rq->fs;
	struct delegations *all = fs->delegations;
	struct delegation *found = NULL, *unused = NULL;
	char key[INODE_KEY_SIZE];
	struct inode *top = new_tree_of(rq);

	if (!top || store_format(fs->store) < MVCC_FORMAT_CHECKS ||
	    inode_key(&fs->inodes, rq->inode, rq->name, key, NULL) < 0) {
		inode_put(&fs->inodes, top);
		return 0;
	}
	pthread_mutex_lock(&all->lock);
	for (struct delegation *d = all->slots; d < all->slots + DELEGATIONS_MAX; d++) {
		found = covers(d, key, rq->uid) ? d : found;
		unused = d->state == DELEGATION_FREE ? d : unused;
	}
	if (!found && unused && ++top->exclusive_creates >= CREATES_MIN)
		ask(fs, unused, top, rq->uid);
	uint64_t id = found && found->state == DELEGATION_HELD ? found->id : 0;
	pthread_mutex_unlock(&all->lock);
	inode_put(&fs->inodes, top);
	return id;
}

/* Records that the uncommitted file `n` was created under the delegation. It reuses the entry of a
 * committed or deleted file, and returns false if all entries are in use. */
static bool remember_file(struct fs *fs, struct delegation *d, struct inode *n)
{
	for (uint32_t i = 0; i < FILES_MAX; i++) {
		if (d->files[i] && reservation_of(d->files[i]))
			continue;
		inode_put(&fs->inodes, d->files[i]);
		inode_hold(&fs->inodes, n);
		d->files[i] = n;
		return true;
	}
	return false;
}

bool delegation_add_file(struct fs *fs, uint64_t id, struct inode *n)
{
	struct delegations *all = fs->delegations;
	bool added = false;

	pthread_mutex_lock(&all->lock);
	for (struct delegation *d = all->slots; d < all->slots + DELEGATIONS_MAX; d++)
		if (d->state == DELEGATION_HELD && d->id == id && clock_boot_ns() < d->until_ns)
			added = remember_file(fs, d, n);
	pthread_mutex_unlock(&all->lock);
	return added;
}

/* --- the table --- */

void delegations_start(struct fs *fs)
{
	fs->delegations = calloc(1, sizeof(*fs->delegations));
	if (!fs->delegations)
		abort();
	pthread_mutex_init(&fs->delegations->lock, NULL);
	store_on_recall(fs->store, recall_all, fs);
}

void delegations_stop(struct fs *fs)
{
	store_on_recall(fs->store, NULL, NULL);
	fs->delegations->made_after_ns = INT64_MAX;
	recall_all(fs);
}

void delegations_free(struct fs *fs)
{
	store_on_recall(fs->store, NULL, NULL);
	pthread_mutex_destroy(&fs->delegations->lock);
	free(fs->delegations);
}
