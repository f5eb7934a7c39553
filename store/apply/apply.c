/* apply.c: takes one log entry through decoding, deduplication, planning and commit. Planning
 * collects a command's changes without writing any. A node's "window" records which of its commands
 * were applied, and its "low-water mark" is the sequence number below which all have finished. A
 * "hold" is a held save, and a "stage" is the chunks of a staged write. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "raft/raft.h"
#include "store/apply/apply.h"
#include "store/apply/commands.h"
#include "store/ext.h"
#include "store/owners/legacy.h"
#include "store/tables/draft.h"
#include "store/tables/lock.h"
#include "store/tables/reservation.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

struct apply {
	struct mvcc *m;
	struct dedup_table dedup;
	struct reservations reservations;
	/* The tables that apply_close must free. Each is NULL once the caller has supplied its own
	 * (apply_share_leases, apply_share_locks). */
	struct leases *own_leases;
	struct locks *own_locks;
	struct draft_cache drafts;
	struct hold_table holds;
	struct ledger ledger;
	/* The total bytes that commands have ever stored, copied from the ledger for other threads
	 * to read. It is updated only once a command's revision is visible. */
	_Atomic uint64_t written;
	struct plan plan;
	struct writer window_bytes;
	struct writer author_bytes;
	/* The current paths of the two names in the command that is being applied. */
	char paths[2][MVCC_KEY_MAX + 1];
	/* The voters and learners of the last applied Raft configuration, without their names and
	 * addresses. It is empty until a configuration entry has been applied. */
	struct raft_members members;
};

static int (*const commands[])(struct plan *p, const struct command *c) = {
	[COMMAND_WRITE] = apply_write,
	[COMMAND_MKDIR] = apply_mkdir,
	[COMMAND_RMDIR] = apply_rmdir,
	[COMMAND_UNLINK] = apply_unlink,
	[COMMAND_RENAME] = apply_rename,
	[COMMAND_SYMLINK] = apply_symlink,
	[COMMAND_MKNOD] = apply_mknod,
	[COMMAND_SETATTR] = apply_setattr,
	[COMMAND_SETXATTR] = apply_setxattr,
	[COMMAND_REMOVEXATTR] = apply_removexattr,
	[COMMAND_PUT] = apply_put,
	[COMMAND_DELETE] = apply_delete,
	[COMMAND_RESERVE] = apply_reserve,
	[COMMAND_COMPACT] = apply_compact,
	[COMMAND_LEASE_GRANT] = apply_lease_grant,
	[COMMAND_LEASE_REVOKE] = apply_lease_revoke,
	[COMMAND_LEASE_KEEPALIVE] = apply_lease_keepalive,
	[COMMAND_LOCK] = apply_lock,
	[COMMAND_UNLOCK] = apply_unlock,
	[COMMAND_LOCK_CANCEL] = apply_lock_cancel,
	[COMMAND_NUMBERS] = apply_numbers,
	[COMMAND_LINK] = apply_link,
	[COMMAND_DRAFT] = apply_draft,
	[COMMAND_HOLD_END] = apply_hold_end,
	[COMMAND_DELEGATE] = apply_delegate,
	[COMMAND_LEASE_EXPIRE] = apply_lease_revoke,
	[COMMAND_COMPACT_EARLY] = apply_compact,
	[COMMAND_CUT] = apply_cut,
	[COMMAND_ACCOUNTS] = apply_accounts,
	[COMMAND_CONVERT_OWNERS] = apply_convert_owners,
	[COMMAND_LEASED_FILE] = apply_leased_file,
};

static int load_members(struct apply *a)
{
	void *value;
	size_t size;
	int err = mvcc_get_meta(a->m, span_of_string(APPLY_MEMBERS), &value, &size);
	if (err < 0)
		return err == -ENOENT ? 0 : err;
	err = raft_members_decode((struct span){value, size}, &a->members);
	free(value);
	return err;
}

static int load_drafts(struct apply *a)
{
	struct drafts drafts;
	int err = drafts_load(a->m, &drafts);
	draft_cache_set(&a->drafts, &drafts);
	drafts_done(&drafts);
	return err;
}

/* Loads all replicated in-memory tables from the store. */
static int load_tables(struct apply *a)
{
	int err = dedup_table_load(&a->dedup, a->m);
	if (err == 0)
		err = reservations_load(&a->reservations, a->m);
	if (err == 0)
		err = load_members(a);
	if (err == 0)
		err = load_drafts(a);
	if (err == 0)
		err = hold_table_load(&a->holds, a->m);
	if (err == 0)
		err = leases_load(a->plan.leases, a->m);
	if (err == 0)
		err = locks_load(a->plan.locks, a->m);
	if (err == 0)
		err = ext_tables_load(a->plan.ext, a->m);
	if (err == 0)
		err = ledger_load(a->m, &a->ledger);
	atomic_store(&a->written, a->ledger.written);
	return err;
}

int apply_load_auth(struct apply *a, struct mvcc *next)
{
	return ext_tables_load(a->plan.ext, next);
}

/* Reads the tables again after a snapshot has replaced the store. A failure stops all applying. */
int apply_reload(struct apply *a)
{
	reservations_done(&a->reservations);
	dedup_table_done(&a->dedup);
	a->members = (struct raft_members){0};
	int err = load_tables(a);
	a->plan.broken |= err < 0;
	return err;
}

void apply_stop(struct apply *a)
{
	a->plan.broken = true; /* apply_entry then refuses every entry. */
}

bool apply_has_seen(struct apply *a, uint64_t origin, uint64_t epoch, uint64_t sequence)
{
	const struct dedup_window *one = dedup_table_find(&a->dedup, origin);
	return one && dedup_has_seen(one, epoch, sequence);
}

int apply_open(struct mvcc *m, struct apply **out)
{
	struct apply *a = xcalloc(1, sizeof(*a));
	a->m = a->plan.m = m;
	a->plan.reservations = &a->reservations;
	a->plan.dedup = &a->dedup;
	a->plan.drafts = &a->drafts;
	a->plan.ledger = &a->ledger;
	a->plan.holds = &a->holds;
	a->plan.ext = ext_tables_new();
	pthread_mutex_init(&a->holds.mutex, NULL);
	pthread_mutex_init(&a->drafts.mutex, NULL);
	a->plan.leases = a->own_leases = leases_new();
	a->plan.locks = a->own_locks = locks_new();
	int err = load_tables(a);
	if (err < 0) {
		apply_close(a);
		return err;
	}
	*out = a;
	return 0;
}

void apply_close(struct apply *a)
{
	if (!a)
		return;
	plan_free(&a->plan);
	hold_table_clear(&a->holds);
	ext_tables_free(a->plan.ext);
	pthread_mutex_destroy(&a->holds.mutex);
	pthread_mutex_destroy(&a->drafts.mutex);
	reservations_done(&a->reservations);
	dedup_table_done(&a->dedup);
	leases_free(a->own_leases);
	locks_free(a->own_locks);
	writer_free(&a->window_bytes);
	writer_free(&a->author_bytes);
	free(a);
}

struct plan *apply_plan(struct apply *a)
{
	return &a->plan;
}

struct draft_cache *apply_drafts(struct apply *a)
{
	return &a->drafts;
}

struct hold_table *apply_holds(struct apply *a)
{
	return &a->holds;
}

uint64_t apply_written(struct apply *a)
{
	return atomic_load(&a->written);
}

int apply_share_leases(struct apply *a, struct leases *l)
{
	int err = leases_load(l, a->m);
	if (err < 0)
		return err;
	leases_free(a->own_leases);
	a->own_leases = NULL;
	a->plan.leases = l;
	return 0;
}

int apply_share_locks(struct apply *a, struct locks *l)
{
	int err = locks_load(l, a->m);
	if (err < 0)
		return err;
	locks_free(a->own_locks);
	a->own_locks = NULL;
	a->plan.locks = l;
	return 0;
}

/* The state of one decoded command while it is being applied. */
struct step {
	struct apply *a;
	const struct command *c;
	/* The command whose changes are computed. Usually this is the log entry's command `c`. If
	 * `c` publishes a write that was stored earlier but not applied (a held save), it is that
	 * write. */
	const struct command *planned;
	struct dedup_window *window;
	bool fresh; /* False if the command is a duplicate of one that was applied before. */
	/* True if the command shows that its node has restarted, or has finished more of its
	 * operations. In the node's dedup window, the boot epoch or the low-water mark has then
	 * advanced. */
	bool window_advanced;
	int error;
};

/* Validates one chunk of a staged write. The write's sequence number (stage.id) must be in its
 * node's window, or the chunk might never be deleted. COMMAND_WINDOW also limits their number. */
static int check_stage(const struct dedup_window *window, const struct command *c)
{
	if (c->stage.id < window->low_water || c->stage.id - window->low_water >= COMMAND_WINDOW)
		return -EINVAL;
	return c->stage.chunk >= COMMAND_WINDOW ? -EINVAL : 0;
}

/* Runs the checks that all commands share, and then the planning function of the command's type. */
static int plan_command(struct plan *p, const struct command *c)
{
	const bool is_own = c->type < sizeof(commands) / sizeof(commands[0]) && commands[c->type];
	int err = name_check_dirs(p, c);
	if (err == 0)
		err = rights_check(p, c);
	if (err == 0)
		err = ext_check_command(p, c);
	if (err == 0 && c->checks.fence) /* The caller relies on file locks. */
		err = plan_check_fence(p, c);
	if (err == 0 && c->checks.conditional)
		err = name_check_unchanged(p, c);
	if (err == 0)
		err = is_own ? commands[c->type](p, c) : ext_plan_command(p, c);
	return err != 0 ? err : spelling_check(p, c);
}

/* Records the command in its node's window and, unless it is a duplicate, plans its changes. */
static void step_plan(struct step *s)
{
	struct plan *p = &s->a->plan;
	s->window = dedup_table_get(&s->a->dedup, s->c->id.origin);
	bool seen = dedup_has_seen(s->window, s->c->id.epoch, s->c->id.sequence);
	/* Preallocated inode numbers survive a node's restart, unless its first command is "bare"
	 * (has no format mark) or has format 4. All versions must agree on that. */
	if (s->c->id.epoch > s->window->epoch && command_is_before_format_5(s->c))
		memset(s->window->numbers, 0, sizeof(s->window->numbers));
	s->fresh = dedup_admit(s->window, &s->c->id, &s->window_advanced);
	if (!s->fresh)
		return;
	/* A command is applied at most once. */
	ASSERT(!seen);
	ASSERT(s->window->epoch == s->c->id.epoch);
	ASSERT(plan_is_empty(p));
	p->time_ns = plan_time(p, s->c);
	const struct command *c = s->planned = plan_hold_begin(p, s->c);
	p->clock_ns = c->clock_ns > 0 ? c->clock_ns : p->time_ns;
	/* A file's times are those of the write(2) call, if the command has an earlier one. */
	p->changed_ns = c->write.changed_ns > 0 && c->write.changed_ns < p->clock_ns
				? c->write.changed_ns
				: p->clock_ns;
	p->budget = &c->checks.budget;
	p->bare = c->bare;
	p->before_format_5 = command_is_before_format_5(c);
	p->delegation_ns = delegation_time(p, s->c);
	s->error = c->type == COMMAND_STAGE ? check_stage(s->window, c) : plan_command(p, c);
	if (s->error == 0)
		s->error = plan_links(p);
	if (s->error == 0)
		s->error = plan_check_definitions(p, c);
	if (s->error == 0)
		s->error = plan_check_budget(p, c);
	if (s->error == 0)
		s->error = plan_check_hold_room(p, c);
}

/* Stores one chunk of a large write, and notes in the node's window that chunks await cleanup. */
static void store_stage_chunk(struct step *s)
{
	const struct stage_id id = {s->c->id.origin, s->c->id.epoch, s->c->stage.id};
	mvcc_stage_put(s->a->m, &id, s->c->stage.chunk, s->c->value);
	s->window->stages = true;
	if (s->window->stages_end <= id.number)
		s->window->stages_end = id.number + 1;
}

/* Drops a large write's chunks with its final command, so that buffered ones never reach LMDB. */
static void drop_own_stage(struct step *s)
{
	mvcc_stage_drop_one(s->a->m,
			    &(struct stage_id){s->c->id.origin, s->c->id.epoch, s->c->stage.id});
}

/* Drops the chunks of a node's finished staged writes, and notes whether any others may remain. */
static void drop_stages(struct step *s)
{
	struct dedup_window *window = s->window;
	const struct stage_id below = {window->origin, window->epoch, window->low_water};
	mvcc_stage_drop(s->a->m, &below);
	window->stages = window->low_water < window->stages_end;
}

/* Stores a node's window, so that duplicates are also detected after a restart. */
static void store_window(struct apply *a, const struct dedup_window *window)
{
	writer_clear(&a->window_bytes);
	dedup_encode(window, &a->window_bytes);
	mvcc_put_meta(a->m, span_of_string(window->name), span_of_writer(&a->window_bytes));
}

/* Each node gets batches of inode numbers in advance, for the files that its mount creates. Marks
 * the number that this command has used, or allocates a new batch if the command asks for one. */
static void commit_numbers(struct step *s)
{
	struct plan *p = &s->a->plan;
	if (p->number > 0) {
		struct dedup_window *owner = dedup_table_find(p->dedup, p->number_origin);
		dedup_use_ino(owner, p->number);
		if (owner != s->window)
			store_window(s->a, owner);
	}
	if (s->c->type != COMMAND_NUMBERS)
		return;
	p->done = mvcc_next_inos(s->a->m, DEDUP_RANGE_INOS); /* The first number of the batch. */
	dedup_allocate_inos(s->window, p->done);
}

/* Stores the plan if the command succeeded and is not a held save. Even after a failure, drops the
 * chunks of finished large writes ("stages"), and stores the node's window if it has changed. */
static void step_commit(struct step *s)
{
	struct apply *a = s->a;
	struct dedup_window *window = s->window;
	if (!s->c->bare)
		mvcc_raise_format(a->m, s->c->format);
	else if (s->c->author.known)
		mvcc_raise_format(a->m, FORMAT_AUTHORS);
	if (s->planned->author.known) {
		writer_clear(&a->author_bytes);
		author_encode(&a->author_bytes, &s->planned->author);
		mvcc_set_author(a->m, span_of_writer(&a->author_bytes));
	}
	if (s->fresh && s->error == 0 && !command_holds(s->c)) {
		struct draft_step draft;
		if (s->c->type == COMMAND_DRAFT && draft_step_decode(s->c->value, &draft) == 0)
			mvcc_set_message(a->m, draft.message);
		if (s->c->type == COMMAND_CONVERT_OWNERS)
			mvcc_set_message(a->m, span_of_string(LEGACY_MESSAGE));
		plan_commit_budget(&a->plan, s->planned);
		plan_commit(&a->plan);
		commit_numbers(s);
		if (s->c->type == COMMAND_STAGE)
			store_stage_chunk(s);
	}
	if (s->fresh && !s->c->bare && s->c->write.flags & WRITE_STAGED)
		drop_own_stage(s);
	if (s->window_advanced && window->stages)
		drop_stages(s);
	if (s->fresh || s->window_advanced)
		store_window(a, window);
}

static void outcome_stop(struct apply_outcome *out, int error)
{
	out->stopped = true;
	out->result = (struct command_result){.error = error};
}

/* Copies the command's results to `out`, without any pointer to memory that the plan will free. */
static void outcome_fill(const struct step *s, struct apply_outcome *out)
{
	struct plan *p = &s->a->plan;
	out->fresh = s->fresh;
	out->id = s->c->id;
	out->clock_ns = s->c->clock_ns;
	out->type = s->c->type;
	out->result.error = s->error;
	if (!s->fresh || s->error < 0)
		return;
	out->result.merged = p->merged;
	out->result.count = p->done;
	out->result.undone = p->undone;
	out->result.left_alone = p->left_alone;
	out->result.abandoned = p->abandoned;
	out->result.lease = s->c->lease.id;
	out->result.reply = p->reply;
	p->reply = (struct writer){0};
	if (p->target) {
		out->result.attr = p->target->record;
		out->result.attr.key = out->result.attr.xattrs = out->result.attr.data =
			(struct span){NULL, 0};
		out->result.attr.memory = NULL;
		out->result.attr.hold = NULL;
	}
}

/* Asserts what must hold for a command that is about to make a revision. */
static void assert_may_change(struct plan *p, const struct command *c)
{
	/* Revision times always increase, unless a snapshot has set the time to INT64_MAX. */
	ASSERT(p->time_ns > mvcc_last_time(p->m) || mvcc_last_time(p->m) == INT64_MAX);
	/* No change that was made under a lock is applied after the lock's lease has ended. */
	ASSERT(plan_check_lease(p, c->checks.fence) == 0);
}

/* Runs a command for apply_entry, in two phases. Planning does the validation and nearly all of the
 * reading before mvcc_begin, so it does not block readers, and an error leaves nothing to roll
 * back. A failed command still goes through the commit phase, because its id must be stored in the
 * dedup window. Returns false if the disk failed before anything was stored. */
static bool step_run(struct step *s, uint64_t index, uint64_t term, struct apply_outcome *out)
{
	struct plan *p = &s->a->plan;
	step_plan(s);
	if (p->broken)
		return false;
	mvcc_begin(s->a->m, index, term);
	bool changes = s->fresh && s->error == 0 && !plan_is_empty(p) && !command_holds(s->c);
	uint64_t before = mvcc_revision(p->m);
	if (changes)
		assert_may_change(p, s->planned);
	step_commit(s);
	if (s->fresh)
		plan_commit_hold(p, s->c, s->error, index);
	uint64_t revision = mvcc_end(s->a->m, changes ? p->time_ns : mvcc_last_time(s->a->m));
	ASSERT(revision == before + changes);
	ASSERT(!p->broken);
	atomic_store(&s->a->written, s->a->ledger.written);
	outcome_fill(s, out);
	out->result.changed = changes;
	out->result.revision = revision;
	return true;
}

/* Advances the applied index over an entry that changes nothing. */
static void skip_entry(struct apply *a, uint64_t index, uint64_t term, struct apply_outcome *out)
{
	mvcc_begin(a->m, index, term);
	out->result.revision = mvcc_end(a->m, mvcc_last_time(a->m));
}

/* Applies a Raft configuration entry, and drops the windows of the nodes that have left. A
 * malformed entry is skipped. Returns false if the state machine has stopped. */
bool apply_members(struct apply *a, uint64_t index, uint64_t term, struct span members)
{
	struct raft_members next;
	struct apply_outcome ignored;
	if (a->plan.broken)
		return false;
	ASSERT(index == mvcc_applied(a->m) + 1);
	if (raft_members_decode(members, &next) < 0) {
		skip_entry(a, index, term, &ignored);
		return true;
	}
	mvcc_begin(a->m, index, term);
	mvcc_put_meta(a->m, span_of_string(APPLY_MEMBERS), members);
	dedup_table_retain(&a->dedup, a->m, &next);
	mvcc_commit_soon(a->m); /* Startup reads the members before it replays the log. */
	mvcc_end(a->m, mvcc_last_time(a->m));
	a->members = next;
	a->members.context = NULL; /* It points into the caller's buffer. */
	a->members.context_size = 0;
	return true;
}

/* Returns true if the issuing node is not a member. Such a node has no dedup window, so its
 * command could be applied twice. */
static bool is_from_non_member(const struct apply *a, const struct command *c)
{
	return a->members.voters_count > 0 && c->type != COMMAND_INVALID &&
	       !raft_members_has(&a->members, c->id.origin);
}

/* Returns true if the command must be resent after the held saves that it conflicts with. A
 * `settled` command has already waited for those saves. */
static bool is_blocked_by_hold(struct apply *a, const struct command *c)
{
	if (a->holds.count == 0 || c->type == COMMAND_INVALID ||
	    apply_has_seen(a, c->id.origin, c->id.epoch, c->id.sequence))
		return false;
	/* The end of a lease conflicts with every held save, whichever command causes it. */
	return hold_table_blocks(&a->holds, a->m, c) ||
	       (!c->settled && expired_lease_may_be_revoked(&a->plan, c));
}

static bool is_blocked_by_delegation(struct apply *a, const struct command *c)
{
	return command_is_before_format_5(c) &&
	       !apply_has_seen(a, c->id.origin, c->id.epoch, c->id.sequence) &&
	       delegation_blocks(&a->plan, c);
}

/* Applies one committed log entry. The apply thread calls this in log order, and so does offline
 * recovery. Every node must reach the same result, so a command that fails or is skipped still
 * advances the applied index. A command that is blocked by a held save is not recorded in the dedup
 * window, which lets its node resend it under the same id. Only a local problem, a disk error or a
 * command of a removed kind, stops the state machine: skipping such an entry would make this node
 * diverge from those that can apply it. */
void apply_entry(struct apply *a, uint64_t index, uint64_t term, struct span command,
		 struct apply_outcome *out)
{
	struct command c = {0};
	struct step s = {.a = a, .c = &c, .planned = &c};
	int err = command.size > 0 ? command_decode(command, &c) : 0;
	ASSERT(a->plan.broken || index == mvcc_applied(a->m) + 1);
	ASSERT(a->plan.count == 0);
	*out = (struct apply_outcome){.type = c.type, .result.error = err};
	out->fresh = command.size > 0 && command_peek_id(command, &out->id) == 0;
	mvcc_note_command_size(a->m, command.size);
	name_resolve_dirs(a->m, &c, a->paths);
	if (a->plan.broken) {
		outcome_stop(out, -EIO);
	} else if (err == -EPROTONOSUPPORT) {
		apply_stop(a);
		outcome_stop(out, -EPROTONOSUPPORT);
	} else if (is_from_non_member(a, &c)) {
		skip_entry(a, index, term, out);
		out->fresh = false;
	} else if (is_blocked_by_hold(a, &c)) {
		skip_entry(a, index, term, out);
		out->fresh = false;
		out->blocked = true;
		out->own_hold = c.hold.id.number;
	} else if (is_blocked_by_delegation(a, &c)) {
		skip_entry(a, index, term, out);
		out->fresh = false;
	} else if (c.type == COMMAND_INVALID) {
		skip_entry(a, index, term, out);
	} else if (!step_run(&s, index, term, out)) {
		outcome_stop(out, -EIO);
	}
	ASSERT(out->stopped || mvcc_applied(a->m) == index);
	plan_reset(&a->plan);
	command_done(&c);
}
