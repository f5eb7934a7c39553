/* rewalks.c: records and restores the threads that have got ESTALE, or are yet to get it
 * (fs/stale/rewalk.h). One system call can span two daemons, and must get ESTALE exactly once. */
#include "fs/keep/internal.h"

static void rewalk_fields(struct fields *c, struct rewalk *r)
{
	FIELD(c, r->thread);
	FIELD_TIME(c, r->used_ns);
	FIELD_TIME(c, r->sent_ns);
	FIELD(c, r->ended);
	FIELD(c, r->number);
	FIELD(c, r->owed);
	FIELD_TIME(c, r->owed_ns);
	FIELD(c, r->dirs_count);
	for (uint32_t i = 0; i < REWALK_DIRS; i++) {
		FIELD(c, r->dirs[i].number);
		FIELD_TIME(c, r->dirs[i].found_ns);
	}
}

/* Records a slot of the table `t`, unless it is NULL or unused. */
static void slot_record(struct fs *fs, enum kept_kind kind, struct rewalks *t, struct rewalk *slot)
{
	struct fields c;

	if (!slot || !slot->used_ns)
		return;
	fields_encode(&c);
	rewalk_fields(&c, slot);
	kept_put(fs, kind, (uint64_t)(slot - t->slots), &c);
}

static bool has_recent_refusal(const struct request *rq, struct rewalks *t)
{
	int64_t sent_ns = rewalk_last(t, rq->pid);

	return sent_ns && rq->arrived_ns - sent_ns < rq->fs->settings->timeout_ns;
}

void kept_rewalks_follow(const struct request *rq)
{
	struct fs *fs = rq->fs;

	if (rq->defers_refusal || has_recent_refusal(rq, &fs->rewalks))
		slot_record(fs, KEPT_REWALK, &fs->rewalks, rewalk_find(&fs->rewalks, rq->pid));
	if (has_recent_refusal(rq, &fs->walks))
		slot_record(fs, KEPT_WALK, &fs->walks, rewalk_find(&fs->walks, rq->pid));
}

void kept_rewalks_record(struct fs *fs)
{
	for (uint32_t i = 0; i < REWALK_SLOTS; i++) {
		slot_record(fs, KEPT_REWALK, &fs->rewalks, &fs->rewalks.slots[i]);
		slot_record(fs, KEPT_WALK, &fs->walks, &fs->walks.slots[i]);
	}
}

static void table_restore(struct fs *fs, enum kept_kind kind, struct rewalks *t)
{
	struct fields c;

	for (uint32_t i = 0; i < REWALK_SLOTS; i++) {
		if (kept_get(fs, kind, i, &c))
			rewalk_fields(&c, &t->slots[i]);
		kept_delete(fs, kind, i);
	}
}

void kept_rewalks_restore(struct fs *fs)
{
	table_restore(fs, KEPT_REWALK, &fs->rewalks);
	table_restore(fs, KEPT_WALK, &fs->walks);
}
