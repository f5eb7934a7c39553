/* import.c: plans and commits the revisions and leases that come from a snapshot of etcd. `like` is
 * a template command that supplies their key directory, time, owner and author. */
#include "ext/etcd/apply/import.h"

#include "ext/etcd/apply/commands.h"
#include "store/mvcc/copy.h"

/* Updates the root directory, because the search by time needs a record in each revision. */
static int import_touch_top(struct plan *p)
{
	struct change *top;
	int err = plan_at(p, (struct span){"", 0}, &top);
	if (err == 0)
		plan_touch(top, 0);
	return err;
}

/* Detaches the imported keys that have no existing lease from any lease that they had before. */
static void import_detach(struct plan *p)
{
	for (const struct change *at = p->first_put; at; at = at->next_put)
		if (at->lease == 0)
			leases_detach(p->leases, p->m, at->key);
}

/* Sets the root directory's owner now, or a non-root daemon would need a revision to do so. */
static int import_claim_top(struct plan *p, const struct command *like)
{
	int err = import_touch_top(p);
	if (err == 0) {
		plan_change(p, 0)->record.uid = like->uid;
		plan_change(p, 0)->record.gid = like->gid;
	}
	return err;
}

/* Stores the plan as if it were the next log entry, with the author of `like`. */
static void import_commit(struct plan *p, const struct command *like)
{
	struct writer author = {0};
	author_encode(&author, &like->author);
	mvcc_begin(p->m, mvcc_applied(p->m) + 1, APPLY_IMPORT_TERM);
	mvcc_set_author(p->m, span_of_writer(&author));
	plan_commit(p);
	import_detach(p);
	mvcc_end(p->m, p->time_ns);
	writer_free(&author);
}

/* Stores `r` under its own revision number, skipping any numbers before it. Returns a rough count
 * of the records stored, or a negative errno with *failed at the index of the change. */
int64_t apply_import(struct apply *a, const struct command *like, const struct import_revision *r,
		     size_t *failed)
{
	struct plan *p = apply_plan(a);
	const bool claims = like->uid != 0 && mvcc_revision(p->m) == 1; /* A new store. */
	if (r->number - 1 > mvcc_revision(p->m))
		mvcc_skip(p->m, r->number - 1, mvcc_last_time(p->m));
	p->time_ns = p->clock_ns = p->changed_ns = plan_time(p, like);
	int err = claims ? import_claim_top(p, like) : 0;
	if (err == 0)
		err = kv_import(p, like, r, failed);
	if (err == 0 && plan_is_empty(p))
		err = import_touch_top(p);
	if (err == 0)
		import_commit(p, like);
	const size_t records = p->count + r->count;
	plan_reset(p);
	return err < 0 ? err : (int64_t)records;
}

int apply_import_lease(struct apply *a, const struct command_lease *lease)
{
	const struct command c = {.type = COMMAND_LEASE_GRANT, .lease = *lease};
	struct plan *p = apply_plan(a);
	int err = apply_lease_grant(p, &c);
	if (err == 0)
		import_commit(p, &c);
	plan_reset(p);
	return err;
}
