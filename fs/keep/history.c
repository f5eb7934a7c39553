/* history.c: finds out whether the store still has the history that the mount has shown.
 *
 * If DATA or the whole cluster is put back to older data, revisions and inode numbers are given out
 * again. A descriptor of the kept mount would then lead to another file. Two checks prevent that:
 *
 * 1. DATA must have all that was shown when the store is opened. That is true after any stop or
 *    crash, because a node applies only what its log or journal has.
 * 2. On a member, the newest revision that was shown must still have its time. Another history has
 *    other times, whatever has brought it here. An upstream makes this check for its mirrors. */
#include "fs/keep/internal.h"

#include <errno.h>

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

bool kept_history_went_back(const struct fs *fs)
{
	const struct kept_state *state = fs->keep->state;
	const struct store_opening opened = store_opening(fs->store);

	if (state->shown_index)
		return opened.index < state->shown_index;
	/* Release 0.4.0 has noted only the revision. A mirror that crashes can lose that number. */
	return opened.revision_max < state->shown && (state->stopped || !store_mirror(fs->store));
}

bool kept_history_is_reached(const struct fs *fs)
{
	const struct kept_state *state = fs->keep->state;

	return mvcc_revision(fs->mvcc) >= state->shown &&
	       (store_mirror(fs->store) || mvcc_last_time(fs->mvcc) >= state->shown_ns);
}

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
	/* The first check must do if the revision was compacted while the node was away. That check
	 * proves nothing for DATA that has gone beyond the revision without this mount. */
	if (error == -ENODATA)
		return store_opening(fs->store).time_ns <= shown_ns;
	return !error && commit.time_ns == shown_ns;
}
