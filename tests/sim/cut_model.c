/* Implements cut_model.h. It also checks that no cut passes a draft. */
#include "store/mvcc/internal.h"
#include "store/tables/draft.h"
#include "tests/sim/checks_view.h"
#include "tests/sim/cut_model.h"
#include "tests/sim/heap.h"

#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

void __real_mvcc_cut(struct mvcc *m, struct span cuts);
void __wrap_mvcc_cut(struct mvcc *m, struct span cuts);

struct applied_cut {
	struct cut cut;
	/* The earliest revision that the store may hide, because a cut inherits the beginnings of
	 * those that it overlaps. Its keys did not exist before cut.from. */
	uint64_t earliest;
	struct position after;
};

static struct {
	struct applied_cut *all; /* They are in the order of the log. */
	size_t count;
	size_t capacity;
} model;

void cut_model_begin(void)
{
	memset(&model, 0, sizeof(model));
}

struct position position_of(const struct mvcc *store)
{
	return (struct position){mvcc_applied(store), mvcc_compact_revision(store)};
}

struct position position_of_erasure(uint64_t index)
{
	for (size_t i = 0; i < model.count; i++)
		if (model.all[i].after.applied == index && model.all[i].cut.reason == CUT_ERASE)
			return model.all[i].after;
	violated("entry %llu is no erasure", (unsigned long long)index);
	return (struct position){0};
}

static void check_drafts(struct mvcc *m, uint64_t until)
{
	struct drafts drafts;
	drafts_load(m, &drafts);
	for (uint32_t i = 0; i < drafts.count; i++)
		if (drafts.all[i].revision < until)
			violated("a cut up to revision %llu passes a draft of revision %llu",
				 (unsigned long long)until,
				 (unsigned long long)drafts.all[i].revision);
	drafts_done(&drafts);
}

/* An empty `end` means no limit. */
static bool overlaps(const struct cut *c, struct span start, struct span end)
{
	return c->from < c->until && span_compare(start, c->end) < 0 &&
	       (end.size == 0 || span_compare(c->start, end) < 0);
}

static uint64_t earliest_of(const struct cut *c)
{
	uint64_t earliest = c->from;
	for (size_t i = 0; i < model.count; i++)
		if (overlaps(&model.all[i].cut, c->start, c->end))
			earliest = MIN(earliest, model.all[i].earliest);
	return earliest;
}

static void add_cuts(struct span cuts, struct position after)
{
	struct reader r =
		reader_over(memcpy(world_alloc(cuts.size), cuts.data, cuts.size), cuts.size);
	struct cut c = {0};
	while (cut_next(&r, &c)) {
		model.all =
			checks_reach(model.all, &model.capacity, model.count, sizeof(*model.all));
		model.all[model.count] = (struct applied_cut){c, earliest_of(&c), after};
		model.count++;
	}
	happened(HAPPENED_history_cut, machine_now()->number, cuts_until(cuts), c.reason);
}

void __wrap_mvcc_cut(struct mvcc *m, struct span cuts)
{
	if (model.count == 0 || model.all[model.count - 1].after.applied < m->writing.index)
		add_cuts(cuts, (struct position){m->writing.index, m->state.compact_revision});
	check_drafts(m, cuts_until(cuts));
	__real_mvcc_cut(m, cuts);
}

/* A key loses its oldest versions first, so its cuts join into one range. A cut that compaction has
 * passed joins no later one. */
struct cut cut_model_of_key(struct position p, struct span key)
{
	struct cut joined = {0};
	for (size_t i = 0; i < model.count && model.all[i].after.applied <= p.applied; i++) {
		const struct cut *c = &model.all[i].cut;
		const uint64_t compact_rev = model.all[i].after.compact_rev;
		if (c->from == c->until || c->until <= compact_rev ||
		    span_compare(key, c->start) < 0 || span_compare(key, c->end) >= 0)
			continue;
		joined.from = joined.until <= compact_rev ? c->from : MIN(joined.from, c->from);
		joined.until = MAX(joined.until, c->until);
	}
	return joined;
}

bool cut_model_hides(struct position p, const struct key_history *h, uint64_t revision)
{
	const struct cut c = cut_model_of_key(p, h->key);
	const struct key_version *v = revisions_version_at(h, revision);

	if (revision < p.compact_rev)
		return true;
	if (revision < c.from || revision >= c.until)
		return false;
	return !v || v->mode == 0 || S_ISDIR(v->mode) || v != revisions_version_at(h, c.until);
}

bool cut_model_meets(struct position p, struct span start, struct span end, uint64_t revision)
{
	bool begun = false, lasts = false;
	for (size_t i = 0; i < model.count && model.all[i].after.applied <= p.applied; i++) {
		const struct cut *c = &model.all[i].cut;
		if (!overlaps(c, start, end))
			continue;
		begun |= model.all[i].earliest <= revision;
		lasts |= revision < c->until;
	}
	return revision < p.compact_rev || (begun && lasts);
}

bool cut_model_may_hide(struct position p, const struct key_history *h, uint64_t revision)
{
	const struct key_version *v = revisions_version_at(h, revision);
	char end[MVCC_KEY_MAX + 1];

	span_copy_string(end, h->key);
	return cut_model_hides(p, h, revision) ||
	       ((!v || v->hash == VERSION_ABSENT) &&
		cut_model_meets(p, h->key, (struct span){end, h->key.size + 1}, revision));
}

bool cut_model_deletes(struct position p, const struct key_history *h, const struct key_version *v,
		       uint64_t end)
{
	const struct cut c = cut_model_of_key(p, h->key);
	return end <= p.compact_rev || (c.from <= v->revision && end <= c.until);
}
