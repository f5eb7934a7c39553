/* draft.c: applies the steps of a draft, which is a tree prepared for an atomic publish or rollback
 * (store/tables/draft.h). A draft is begun, filled, and then swapped in or dropped. It is
 * identified by its lease. A draft with undo_ns is the pending automatic rollback of a publish that
 * has not been confirmed. A draft that `restores` takes its tree from an old revision: it is a
 * rollback or, with `by_name`, an undo of listed paths. "Definitions" are the files in which
 * `tallyctl adopt` stores its settings. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/apply/commands.h"
#include "store/apply/tree.h"
#include "store/command/definitions.h"
#include "store/mvcc/leap.h"
#include "store/owners/accounts.h"
#include "store/tables/lock.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

/* A deadline (draft.undo_ns) far in the past. An automatic rollback may take several commands, and
 * this makes it continue immediately once it has started. */
#define UNDO_NOW_NS 1

enum drafting_action {
	DRAFTING_NOTHING,
	DRAFTING_BEGIN,
	DRAFTING_FILL,
	DRAFTING_SWAP,
	DRAFTING_DROP
};

/* The planned effect of one step on the table of drafts. */
struct drafting {
	uint8_t action; /* enum drafting_action */
	/* A copy of the table of drafts, which is saved only if the command succeeds. */
	struct drafts drafts;
	struct draft *draft;
	struct draft_step step;
	/* The encoded entries and file blocks that this command adds to the draft. */
	struct span entries;
	struct span blocks;
	struct swap swap;
};

/* Copies the table of drafts into the plan, and selects the draft of `lease` if there is one. */
static int drafting_load(struct plan *p, uint64_t lease)
{
	ASSERT(!p->drafting);
	struct drafting *g = p->drafting = xcalloc(1, sizeof(*g));
	int err = plan_check_read(p, drafts_load(p->m, &g->drafts));
	for (uint32_t i = 0; i < g->drafts.count; i++)
		if (g->drafts.all[i].lease == lease)
			g->draft = &g->drafts.all[i];
	return err;
}

void plan_reset_draft(struct plan *p)
{
	if (!p->drafting)
		return;
	swap_done(&p->drafting->swap);
	drafts_done(&p->drafting->drafts);
	free(p->drafting);
	p->drafting = NULL;
}

/* --- planning --- */

static bool drafting_fits_quota(struct plan *p, const struct command *c, uint64_t growth)
{
	struct mvcc_stats stats;
	mvcc_stats(p->m, &stats);
	return growth == 0 || c->space.quota == 0 ||
	       (growth <= c->space.quota && stats.nominal_bytes <= c->space.quota - growth);
}

static int drafting_count_key(void *ctx, const struct record *r)
{
	(void)r;
	++*(uint32_t *)ctx;
	return 0;
}

/* Returns true if restoring `path` to `revision` makes a pending automatic rollback unnecessary.
 * `undo` is that rollback, which would revert an unconfirmed `tallyctl publish`. */
static bool drafting_supersedes_undo(struct span path, uint64_t revision, const struct draft *undo)
{
	return undo->lease != 0 && undo->undo_ns != 0 && revision <= undo->revision &&
	       tree_has(path, undo->path);
}

static bool drafting_cancels_undo(const struct drafting *g)
{
	for (uint32_t i = 0; i < g->drafts.count; i++)
		if (drafting_supersedes_undo(g->draft->path, g->draft->revision, &g->drafts.all[i]))
			return true;
	return false;
}

/* Validates the first step and adds the new draft to the table. A rollback counts its entries at
 * the old revision, whereas other drafts announce their count. */
static int drafting_begin(struct plan *p, const struct command *c, struct drafting *g)
{
	const struct draft_step *s = &g->step;
	if (plan_check_lease(p, c->lease.id) == 0)
		return -EEXIST;
	if (g->drafts.count == DRAFTS_MAX || !expired_lease_find_slot(p))
		return -EMFILE;
	if (s->revision == 0 || s->revision > mvcc_revision(p->m))
		return -ERANGE;
	if (s->revision < mvcc_compact_revision(p->m))
		return -ENODATA;
	/* The client has listed the tree before a restore or recovery (a leap in revisions). This
	 * needs no format flag: such a store has format 8, so no older version applies its log. */
	if (s->verb == DRAFT_PUBLISH && s->revision < mvcc_last_leap(p->m))
		return -ESTALE;
	struct draft *d = g->draft = &g->drafts.all[g->drafts.count++];
	*d = (struct draft){.lease = c->lease.id,
			    .restores = s->verb != DRAFT_PUBLISH,
			    .by_name = s->verb == DRAFT_REVERT,
			    .revision = s->revision,
			    .path = s->path};
	d->cluster_id = mvcc_cluster_id(p->m);
	g->action = DRAFTING_BEGIN;
	if (d->restores && !d->by_name) {
		struct change *now;
		int err = plan_check_read(p, tree_each(p->m, d->path, (struct span){0}, d->revision,
						       drafting_count_key, &d->count));
		if (err < 0 || (err = plan_at(p, d->path, &now)) < 0)
			return err;
		return d->count > 0 || now->live || (!c->bare && drafting_cancels_undo(g))
			       ? 0
			       : -ENOENT;
	}
	d->count = s->count;
	if (d->count == 0 || d->count > DRAFT_RECORDS_BYTES_MAX / TREE_ENTRY_BYTES_MIN)
		return -EINVAL;
	if (d->by_name)
		return d->path.size == 0 ? 0 : -EINVAL;
	if (drafts_unconfirmed(&g->drafts, d->path))
		return -EALREADY;
	return drafting_fits_quota(p, c, s->growth) ? 0 : -ENOSPC;
}

static int drafting_add_entries(struct drafting *g)
{
	g->action = DRAFTING_FILL;
	g->entries = g->step.data;
	g->draft->entries_bytes += g->entries.size;
	return g->draft->entries_bytes > DRAFT_RECORDS_BYTES_MAX ? -E2BIG : 0;
}

/* Accepts uploaded file blocks, which must arrive in order and without gaps within each file. */
static int drafting_add_blocks(const struct command *c, struct drafting *g)
{
	struct draft *d = g->draft;
	struct draft_block b;
	g->action = DRAFTING_FILL;
	g->blocks = g->step.data;
	for (struct reader r = reader_over(g->blocks.data, g->blocks.size); reader_left(&r) > 0;) {
		draft_block_decode(&r, &b);
		if (r.failed || b.entry >= d->count || b.entry < d->block_entry ||
		    b.number != (b.entry == d->block_entry ? d->block_number : 0))
			return -EINVAL;
		d->block_entry = b.entry;
		d->block_number = b.number + 1;
		d->blocks_bytes += b.data.size;
	}
	return c->space.quota > 0 && d->blocks_bytes > c->space.quota ? -ENOSPC : 0;
}

/* Checks that the swap fits the quota and the free disk space (space.room). If the publish needs
 * confirming, its automatic rollback must fit too. */
static int drafting_admit(struct plan *p, const struct command *c, struct drafting *g)
{
	struct swap *s = &g->swap;
	/* A swap that only deletes keys needs no free disk space. */
	uint64_t disk_bytes =
		s->puts ? s->records_bytes + s->edited_bytes + s->outcome.left_bytes : 0;
	/* The user relies on the automatic rollback of an unconfirmed `tallyctl publish`. So no
	 * quota applies to it, and only a full disk delays it. Commands of the oldest format have
	 * no author and do not state the free disk space, so they skip this check. */
	if (g->draft->undo_ns != 0)
		return c->author.known && disk_bytes > c->space.room ? -ENOSPC : 0;
	if (s->records_bytes > DRAFT_RECORDS_BYTES_MAX)
		return -E2BIG;
	if (s->growth > 0 && !drafting_fits_quota(p, c, (uint64_t)s->growth))
		return -ENOSPC;
	if (disk_bytes > c->space.room)
		return -ENOSPC;
	if (g->step.confirm_s == 0)
		return 0;
	int err = swap_diff_undo(s);
	bool undoable = s->undo_records_bytes <= DRAFT_RECORDS_BYTES_MAX &&
			s->undo_records_bytes + s->undo_blocks_bytes <= c->space.room - disk_bytes;
	return err < 0 || undoable ? err : -EDQUOT;
}

/* Checks that the target of an import (DRAFT_COMMIT_NEW) is missing, or is an empty directory that
 * has not changed since the import began. swap_diff must have counted the keys there. */
static int drafting_check_vacant(struct plan *p, const struct drafting *g)
{
	struct change *top;
	int err = plan_at(p, g->draft->path, &top);
	if (err < 0 || !top->live)
		return err;
	bool unchanged = top->record.modified.main <= g->draft->revision;
	return g->swap.present == 1 && change_is_dir(top) && unchanged ? 0 : -EEXIST;
}

struct old_keys {
	uint64_t revision;
	uint32_t count;
};

static int drafting_count_old(void *ctx, const struct record *r)
{
	struct old_keys *old = ctx;
	old->count += r->stored.main <= old->revision;
	return 0;
}

/* Checks that the tree has the keys that it had at the draft's revision, and that none of them was
 * stored since. swap_diff must have counted the present keys. */
static int drafting_check_unchanged(struct plan *p, const struct drafting *g)
{
	const struct draft *d = g->draft;
	struct old_keys old = {.revision = d->revision};
	uint32_t then = 0;
	int err = tree_each(p->m, d->path, (struct span){0}, MVCC_NEWEST, drafting_count_old, &old);
	if (err == 0)
		err = tree_each(p->m, d->path, (struct span){0}, d->revision, drafting_count_key,
				&then);
	if ((err = plan_check_read(p, err)) < 0)
		return err;
	return old.count == then && old.count == g->swap.present ? 0 : -ESTALE;
}

/* Plans to replace the present tree with the draft. If old content remains to be copied into the
 * draft, this command only copies the next portion. */
static int drafting_swap(struct plan *p, const struct command *c, struct drafting *g)
{
	struct swap *s = &g->swap;
	struct draft *d = g->draft;
	if (!d->restores && drafts_unconfirmed(&g->drafts, d->path))
		return -EALREADY;
	*s = (struct swap){.p = p, .draft = d};
	if (d->by_name && g->step.confirm_s > 0)
		return -EINVAL;
	int err = d->by_name ? swap_read_names(s, &g->drafts) : swap_read(s, c);
	if (err == 0)
		err = swap_diff(s);
	if (err == 0 && c->format >= FORMAT_OWNER_NAMES)
		err = swap_check_owners(s);
	if (err == 0 && g->step.verb == DRAFT_COMMIT_NEW)
		err = drafting_check_vacant(p, g);
	if (err == 0 && g->step.verb == DRAFT_COMMIT_IF_UNCHANGED)
		err = drafting_check_unchanged(p, g);
	if (err < 0 || (err = drafting_admit(p, c, g)) < 0)
		return err;
	/* Refuse further uploads of blocks, which must not follow those that the commit copies. */
	d->block_entry = d->count;
	g->blocks = span_of_writer(&s->blocks);
	g->action = s->outcome.left_bytes > 0 ? DRAFTING_FILL : DRAFTING_SWAP;
	if (g->action == DRAFTING_SWAP)
		err = swap_plan(s, c);
	if (c->type == COMMAND_DRAFT)
		draft_outcome_encode(&p->reply, &s->outcome);
	return err;
}

/* Confirms the publish at step.revision by dropping its rollback to the revision before. */
static int drafting_confirm(struct drafting *g)
{
	g->action = DRAFTING_DROP;
	for (uint32_t i = 0; i < g->drafts.count; i++) {
		g->draft = &g->drafts.all[i];
		if (g->draft->undo_ns != 0 && g->draft->revision + 1 == g->step.revision)
			return 0;
	}
	return DRAFT_NOT_FOUND;
}

int apply_draft(struct plan *p, const struct command *c)
{
	int err = drafting_load(p, c->lease.id);
	struct drafting *g = p->drafting;
	if (err < 0 || (err = draft_step_decode(c->value, &g->step)) < 0)
		return err;
	/* This step is new in format 7. All members must reject it in a command of format 6. */
	if (g->step.verb == DRAFT_COMMIT_IF_UNCHANGED && c->format < MVCC_FORMAT_7)
		return -EBADMSG;
	if (g->step.message.size > 0 && c->format < MVCC_FORMAT_9)
		return -EBADMSG;
	if (g->step.verb == DRAFT_PUBLISH || g->step.verb == DRAFT_ROLLBACK ||
	    g->step.verb == DRAFT_REVERT)
		return drafting_begin(p, c, g);
	if (g->step.verb == DRAFT_CONFIRM)
		return drafting_confirm(g);
	if (!g->draft || g->draft->undo_ns != 0 || plan_check_lease(p, c->lease.id) < 0)
		return DRAFT_NOT_FOUND;
	if (g->step.verb == DRAFT_COMMIT || g->step.verb == DRAFT_COMMIT_NEW ||
	    g->step.verb == DRAFT_COMMIT_IF_UNCHANGED)
		return drafting_swap(p, c, g);
	if (g->step.verb == DRAFT_NAMES)
		return g->draft->by_name ? drafting_add_entries(g) : -EINVAL;
	if (g->draft->restores)
		return -EINVAL;
	return g->step.verb == DRAFT_ENTRIES ? drafting_add_entries(g) : drafting_add_blocks(c, g);
}

bool plan_protects_key(const struct plan *p, const struct command *c, struct span key)
{
	/* The store gets format 10 only after the first such command has been planned. */
	return c->format >= MVCC_FORMAT_10 ? key_is_definition(key) : definitions_hide(p->m, key);
}

/* Recognizes the commit of adopt, unadopt and join. `publish DIR` sends no owner for its top. */
static bool drafting_stores_definitions(const struct drafting *g)
{
	return g && g->step.verb == DRAFT_COMMIT_IF_UNCHANGED && g->step.confirm_s == 0 &&
	       !g->draft->restores && span_is(g->draft->path, DEFINITIONS_DIR) &&
	       g->swap.wanted[0].entry.owner.size > 0;
}

/* Returns true if a user's older file or directory is in the place of the definitions. */
static bool meets_old_copies(struct plan *p, const struct command *c)
{
	if (c->format < FORMAT_RENAMES_OLD_COPIES)
		return false;
	const int is_foreign = definitions_dir_is_foreign(p->m, MVCC_NEWEST);
	return is_foreign < 0 ? plan_check_read(p, is_foreign) != 0 : is_foreign;
}

/* Keys that were only read count too, or link(2) could give a definition a second name. The end of
 * a lease must not fail, and can affect only what was put there before format 10. */
int plan_check_definitions(struct plan *p, const struct command *c)
{
	if (command_may_revoke(c->type))
		return 0;
	if (drafting_stores_definitions(p->drafting))
		return meets_old_copies(p, c) ? -EPERM : 0;
	if (c->type == COMMAND_RENAME && c->rename.flags == RENAME_NOREPLACE &&
	    span_is(c->key, DEFINITIONS_DIR) && meets_old_copies(p, c))
		return 0;
	for (size_t i = 0; i < p->count; i++)
		if (plan_protects_key(p, c, plan_change(p, i)->key))
			return -EPERM;
	return 0;
}

/* Drops the draft of an ended lease, or runs its rollback: the lease of an unconfirmed publish is
 * its timer. Returns 1 if there is such a draft, 0 for an ordinary lease, or a negative errno. */
int plan_end_draft(struct plan *p, const struct command *c)
{
	int err = drafting_load(p, c->lease.id);
	struct drafting *g = p->drafting;
	if (err < 0 || !g->draft)
		return err;
	g->action = DRAFTING_DROP;
	if (g->draft->undo_ns == 0)
		return 1;
	g->draft->undo_ns = UNDO_NOW_NS;
	err = drafting_swap(p, c, g);
	p->done = g->swap.outcome.deleted;
	p->left_alone = g->swap.outcome.leased;
	/* The automatic rollback of an unconfirmed publish is abandoned if it can never succeed.
	 * Either a file has replaced an ancestor of the path, or a salvaged store lacks part of the
	 * old tree. */
	bool hopeless = err < 0 && err != -ENOSPC && !p->broken && plan_is_empty(p);
	if (hopeless)
		g->action = DRAFTING_DROP;
	p->abandoned = hopeless ? g->draft->revision + 1 : 0;
	p->undone = g->action == DRAFTING_SWAP ? g->draft->revision + 1 : 0;
	return err < 0 && !hopeless ? err : 1;
}

/* --- committing --- */

/* Allocates an inode number for each entry, and grants the draft's lease with 1 renewal so far. */
static void drafting_open(struct plan *p, struct draft *d, uint32_t ttl_s)
{
	d->first_ino = mvcc_next_inos(p->m, d->count);
	leases_grant(p->leases, p->m, d->lease, ttl_s, 1);
}

/* Stores a draft's new entries and blocks, and renews its lease. The blocks are "orphans": no
 * record refers to their preallocated inode numbers until the draft is swapped in. */
static void drafting_fill(struct plan *p, struct drafting *g)
{
	const struct stage_id stage = draft_stage(g->draft);
	struct draft_block b;
	if (g->entries.size > 0)
		mvcc_stage_put(p->m, &stage, g->draft->chunks++, g->entries);
	for (struct reader r = reader_over(g->blocks.data, g->blocks.size); reader_left(&r) > 0;) {
		draft_block_decode(&r, &b);
		ASSERT(!r.failed);
		/* Any other number would name a file outside the draft. */
		ASSERT(b.entry < g->draft->count);
		mvcc_put_orphan_block(p->m, g->draft->first_ino + b.entry, b.number, b.data);
	}
	leases_renew(p->leases, p->m, g->draft->lease);
}

/* Frees a draft's entry list, file blocks and lease. `swapped` is NULL if the draft was abandoned.
 * Otherwise it was committed, and the blocks of its new files are retained. */
static void drafting_close(struct plan *p, struct draft *d, const struct swap *swapped)
{
	struct stage_id behind = draft_stage(d);
	ASSERT(!swapped || swapped->count <= d->count);
	uint64_t from = d->first_ino;
	for (uint32_t i = 0; swapped && i < swapped->count; i++) {
		if (swapped->wanted[i].fate != FATE_NEW)
			continue;
		mvcc_drop_orphan_blocks(p->m, from, d->first_ino + i);
		from = d->first_ino + i + 1;
	}
	mvcc_drop_orphan_blocks(p->m, from, d->first_ino + d->count);
	behind.number++; /* mvcc_stage_drop removes the chunks below this id. */
	mvcc_stage_drop(p->m, &behind);
	if (plan_check_lease(p, d->lease) == 0)
		leases_revoke(p->leases, p->m, d->lease);
	locks_end_lease(p->locks, p->m, d->lease);
	d->lease = 0; /* This frees the slot. */
}

/* Closes a committed draft. If it needs confirming, its slot becomes the pending rollback. */
static void drafting_swapped(struct plan *p, struct drafting *g)
{
	const struct draft undo = {.lease = g->draft->lease,
				   .cluster_id = g->draft->cluster_id,
				   .restores = true,
				   .revision = mvcc_revision(p->m),
				   .undo_ns = p->time_ns + g->step.confirm_s * INT64_C(1000000000),
				   .count = g->swap.present,
				   .path = g->draft->path};
	drafting_close(p, g->draft, &g->swap);
	bool changes = !plan_is_empty(p);
	/* A user's rollback cancels the automatic rollback of each unconfirmed publish that it
	 * reverts. `tallyctl undo` (by_name) can't change such a tree. */
	if (g->draft->by_name || (p->bare && !changes))
		return;
	for (struct draft *d = g->drafts.all; d < g->drafts.all + g->drafts.count; d++)
		if (drafting_supersedes_undo(undo.path, g->draft->revision, d))
			drafting_close(p, d, NULL);
	if (changes && g->step.confirm_s > 0) {
		*g->draft = undo;
		drafting_open(p, g->draft, g->step.confirm_s);
	}
}

void plan_commit_draft(struct plan *p)
{
	struct drafting *g = p->drafting;
	if (!g || g->action == DRAFTING_NOTHING)
		return;
	if (g->action == DRAFTING_BEGIN)
		drafting_open(p, g->draft, DRAFT_TTL_S);
	else if (g->action == DRAFTING_FILL)
		drafting_fill(p, g);
	else if (g->action == DRAFTING_SWAP)
		drafting_swapped(p, g);
	else
		drafting_close(p, g->draft, NULL);
	drafts_save(p->m, &g->drafts);
	draft_cache_set(p->drafts, &g->drafts);
}
