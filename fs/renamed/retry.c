/* retry.c: tracks, per calling thread, the retry that the kernel makes after ESTALE (a "refusal").
 * The kernel walks the path again only once, so a second ESTALE would reach the program. FUSE does
 * not mark retries, so they are recognised by thread and time. Events older than `limit_ns` don't
 * count. A "deferred" refusal is one that a LOOKUP leaves to the call's next request. */
#include "fs/renamed/retry.h"

#include "base/clock.h"

#include <errno.h>

static struct retry *find_retry(struct fs *fs, pid_t thread)
{
	struct calling_thread *c = calling_thread_find(&fs->callers, thread);

	return c ? &c->retry : NULL;
}

static struct retry *find_or_add(struct fs *fs, pid_t thread)
{
	return &calling_thread_protect(&fs->callers, thread)->retry;
}

static bool is_within(int64_t at_ns, int64_t limit_ns)
{
	return clock_mono_ns() - at_ns < limit_ns;
}

static void event_set(struct inode_event *e, uint64_t inode, int64_t at_ns)
{
	e->at_ns = at_ns;
	e->inode = inode;
}

/* Returns whether the kernel is retrying after an ESTALE within limit_ns. `r` may be NULL. */
static bool is_walking(const struct retry *r, int64_t limit_ns)
{
	return r && r->state != RETRY_IDLE && is_within(r->refused_ns, limit_ns);
}

/* Returns what the thread got ESTALE for, or zeros if `state` is not directly after a refusal. */
static struct refusal refusal_in(const struct retry *r, enum retry_state state)
{
	if (state == RETRY_REFUSED_FILE)
		return (struct refusal){.file = r->file.inode};
	if (state == RETRY_REFUSED_DIR)
		return (struct refusal){.name_hash = r->name_hash, .node_id = r->node_id};
	return (struct refusal){0};
}

/* Records that the thread is refused because of `what`, and returns -ESTALE for the reply. */
int retry_refuse(struct fs *fs, pid_t thread, struct refusal what)
{
	struct retry *r = find_or_add(fs, thread);
	int64_t now_ns = clock_mono_ns();

	if (what.file)
		event_set(&r->file, what.file, now_ns);
	r->name_hash = what.name_hash;
	r->node_id = what.node_id;
	r->deferred.inode = 0;
	r->dirs_count = 0;
	r->has_opened = false;
	r->refused_ns = now_ns;
	r->state = what.file ? RETRY_REFUSED_FILE : RETRY_REFUSED_DIR;
	return -ESTALE;
}

/* Notes a request of the retry. For the first one, returns what was refused; otherwise zeros. */
struct refusal retry_advance(struct fs *fs, pid_t thread)
{
	struct retry *r = find_retry(fs, thread);

	if (!r || r->state == RETRY_IDLE)
		return (struct refusal){0};
	return refusal_in(r, atomic_exchange(&r->state, RETRY_WALKING));
}

void retry_renew(struct fs *fs, pid_t thread)
{
	struct retry *r = find_retry(fs, thread);

	if (r)
		r->refused_ns = clock_mono_ns();
}

/* Records which file the retry's LOOKUP has found, and under which name. */
void retry_note_file(struct fs *fs, pid_t thread, const struct inode *dir, const char *name,
		     uint64_t node_id)
{
	struct retry *r = find_retry(fs, thread);

	if (!r || (r->state == RETRY_IDLE && !r->name_hash))
		return;
	uint64_t name_hash = inode_name_hash(dir, name);
	/* The kernel repeats the last LOOKUP of a walk if the name has got another inode. */
	if (r->state != RETRY_IDLE || r->name_hash == name_hash) {
		r->name_hash = name_hash;
		r->node_id = node_id;
	} else {
		r->name_hash = 0;
	}
}

bool retry_may_repeat_lookup(struct fs *fs, pid_t thread, uint64_t name_hash, int64_t limit_ns)
{
	const struct retry *r = find_retry(fs, thread);

	return r && r->name_hash == name_hash && !r->has_opened &&
	       is_within(r->refused_ns, limit_ns);
}

bool retry_may_have_found(struct fs *fs, pid_t thread, uint64_t node_id)
{
	const struct retry *r = find_retry(fs, thread);

	/* All callers of other PID namespaces are thread 0. On a kept mount, the previous daemon
	 * may have answered the LOOKUP. */
	return r && (r->node_id == node_id || thread == 0 || (fs->keep && !r->node_id));
}

void retry_end_walk(struct fs *fs, pid_t thread)
{
	struct retry *r = find_retry(fs, thread);

	if (r && r->state != RETRY_IDLE)
		r->state = RETRY_IDLE;
}

void retry_end_call(struct fs *fs, pid_t thread)
{
	struct retry *r = find_retry(fs, thread);

	retry_end_walk(fs, thread);
	if (r && r->file.inode)
		r->file.inode = 0;
}

void retry_note_open(struct fs *fs, pid_t thread)
{
	struct retry *r = find_retry(fs, thread);

	/* All callers of other PID namespaces are thread 0, so each open may be a retry. */
	if (r && thread != 0)
		r->has_opened = true;
}

void retry_note_call(struct fs *fs, pid_t thread)
{
	struct retry *r = find_retry(fs, thread);

	if (r && r->dirs_count && r->state == RETRY_IDLE)
		r->call_began_ns = clock_mono_ns();
}

int64_t retry_call_began_ns(struct fs *fs, pid_t thread)
{
	const struct retry *r = find_retry(fs, thread);

	return r ? r->call_began_ns : 0;
}

int64_t retry_refused_ns(struct fs *fs, pid_t thread)
{
	const struct retry *r = find_retry(fs, thread);

	return r ? r->refused_ns : 0;
}

bool retry_was_for_dir(struct fs *fs, pid_t thread)
{
	const struct retry *r = find_retry(fs, thread);

	return r && r->refused_ns > r->file.at_ns;
}

bool retry_may_open(struct fs *fs, pid_t thread, int64_t limit_ns)
{
	const struct retry *r = find_retry(fs, thread);

	return r && r->refused_ns > r->file.at_ns && !r->has_opened &&
	       is_within(r->refused_ns, limit_ns);
}

bool retry_is_walking(struct fs *fs, pid_t thread, int64_t limit_ns)
{
	return is_walking(find_retry(fs, thread), limit_ns);
}

struct refusal retry_peek(struct fs *fs, pid_t thread)
{
	const struct retry *r = find_retry(fs, thread);

	return r ? refusal_in(r, r->state) : (struct refusal){0};
}

uint64_t retry_refused_file(struct fs *fs, pid_t thread, int64_t limit_ns, int64_t *at_ns)
{
	const struct retry *r = find_retry(fs, thread);

	if (!r || !r->file.inode || !is_within(r->file.at_ns, limit_ns))
		return 0;
	if (at_ns)
		*at_ns = r->file.at_ns;
	return r->file.inode;
}

void retry_defer(struct fs *fs, pid_t thread, uint64_t node_id)
{
	event_set(&find_or_add(fs, thread)->deferred, node_id, clock_mono_ns());
}

bool retry_is_deferred(struct fs *fs, pid_t thread, uint64_t node_id)
{
	const struct retry *r = find_retry(fs, thread);

	return r && node_id && r->deferred.inode == node_id;
}

bool retry_has_deferred(struct fs *fs, pid_t thread, int64_t limit_ns)
{
	const struct retry *r = find_retry(fs, thread);

	return r && r->deferred.inode && is_within(r->deferred.at_ns, limit_ns);
}

void retry_note_gave_up(struct fs *fs, pid_t thread)
{
	find_or_add(fs, thread)->gave_up_ns = clock_mono_ns();
}

/* Returns whether, after `since_ns`, a wait for an expiry has timed out, and no ESTALE was sent. */
bool retry_gave_up(struct fs *fs, pid_t thread, int64_t since_ns)
{
	const struct retry *r = find_retry(fs, thread);

	return r && r->gave_up_ns > since_ns && r->refused_ns <= since_ns;
}

void retry_note_dir(struct fs *fs, pid_t thread, uint64_t number)
{
	struct retry *r = find_or_add(fs, thread);

	event_set(&r->dirs[r->dirs_count++ % RETRY_DIRS], number, clock_mono_ns());
}

/* Returns whether the directory `number` is among the last `count` noted after `since_ns`. */
bool retry_has_dir(struct fs *fs, pid_t thread, uint64_t number, unsigned count, int64_t since_ns)
{
	const struct retry *r = find_retry(fs, thread);
	unsigned noted = r ? r->dirs_count : 0;

	for (unsigned back = 1; back <= noted && back <= count; back++) {
		const struct inode_event *dir = &r->dirs[(noted - back) % RETRY_DIRS];
		if (dir->inode == number && dir->at_ns > since_ns)
			return true;
	}
	return false;
}
