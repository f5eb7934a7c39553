/* history.c: checks, before a restarted daemon takes over the mount, that the store still has all
 * the revisions that programs have seen ("shown"). DATA is the node's data directory.
 *
 * If DATA or the whole cluster is put back to other data, revisions and inode numbers are given out
 * again. A descriptor of the kept mount would then lead to another file. Three checks prevent that:
 *
 * 1. Each daemon gives the mount a new random id, which DATA must have too. A copy of DATA from
 *    another daemon's time has another id. A mirror removes the id when it is reset.
 * 2. DATA must have all that was shown from its log or journal when the store is opened, or it is
 *    an earlier copy. What a member has shown ahead of its log, it gets from the cluster again.
 * 3. On a member, the newest revision that was shown must still have its time, unless it is
 *    compacted. That finds a cluster which has replaced the end of this node's log. */
#include "ext/keep_mount/internal.h"

#include "base/random.h"
#include "store/datadir.h"
#include "store/mvcc/cut.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

static int id_open(const char *data, int flags)
{
	char path[DATADIR_PATH_BYTES];

	datadir_path(data, DATADIR_KEPT_MOUNT, path);
	return open(path, flags | O_NOFOLLOW | O_CLOEXEC, 0600);
}

static uint64_t id_read(const char *data)
{
	uint64_t id = 0;
	int fd = id_open(data, O_RDONLY);

	if (fd < 0)
		return 0;
	bool whole = read(fd, &id, sizeof(id)) == sizeof(id);
	close(fd);
	return whole ? id : 0;
}

void kept_history_begin(struct fs *fs)
{
	struct kept_state *state = fs->keep->state;
	int fd = id_open(fs->settings->data, O_WRONLY | O_CREAT);

	/* On a full disk, the mount keeps its old id, or relies on checks 2 and 3. */
	if (fd < 0)
		return;
	/* If the last daemon was killed in this function, DATA may already have next_id. */
	if (state->id)
		state->id = id_read(fs->settings->data);
	const uint64_t id = random_nonzero();
	state->next_id = id;
	if (write(fd, &id, sizeof(id)) == sizeof(id))
		state->id = id;
	close(fd);
}

void kept_history_note(struct fs *fs)
{
	struct kept_state *state = fs->keep->state;
	uint64_t index = store_index(fs->store), noted = state->shown_index;
	int64_t time_ns = mvcc_last_time(fs->mvcc), noted_ns = state->shown_ns;

	while (noted < index && !atomic_compare_exchange_weak(&state->shown_index, &noted, index))
		;
	while (noted_ns < time_ns &&
	       !atomic_compare_exchange_weak(&state->shown_ns, &noted_ns, time_ns))
		;
}

/* Returns whether check 1 or 2 fails. */
bool kept_history_went_back(struct store *s, const struct kept_state *state)
{
	const struct store_opening opened = store_opening(s);
	uint64_t id = id_read(store_settings(s)->data);

	if (state->id && id != state->id && id != state->next_id)
		return true;
	return opened.index + opened.unapplied < state->shown_index;
}

void fs_check_kept_mount(struct store *s)
{
	const char *data = store_settings(s)->data;
	struct keeper_message held;

	if (!keeper_ask(data, &held))
		return;
	struct handover *memory = handover_map(held.memory_fd);
	const struct kept_state *state = memory ? (const void *)memory->state : NULL;
	if (state && kept_is_readable(state) && kept_history_went_back(s, state))
		datadir_forget_mount(data);
	handover_unmap(memory);
	keeper_message_close(&held);
}

bool kept_history_is_reached(const struct fs *fs)
{
	const struct kept_state *state = fs->keep->state;

	/* A mirror that has passed the second check lacks only revisions of other paths. */
	if (store_mirror(fs->store) && state->shown_index)
		return true;
	return mvcc_revision(fs->mvcc) >= state->shown &&
	       (store_mirror(fs->store) || mvcc_last_time(fs->mvcc) >= state->shown_ns);
}

/* Returns whether check 3 passes. */
bool kept_history_is_same(const struct fs *fs)
{
	const int64_t shown_ns = fs->keep->state->shown_ns;
	struct mvcc_commit commit;
	uint64_t revision;

	if (!shown_ns || store_mirror(fs->store))
		return true;
	int error = mvcc_revision_at(fs->mvcc, shown_ns, &revision);
	if (!error)
		error = mvcc_commit_of(fs->mvcc, revision, &commit);
	if (error)
		return error == -ENODATA;
	/* A cut may have deleted the revision that was shown. */
	return commit.time_ns == shown_ns || revision < mvcc_whole_revision(fs->mvcc);
}
