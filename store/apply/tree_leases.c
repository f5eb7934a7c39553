/* tree_leases.c: finds the entries of a draft (the tree prepared by a publish or rollback) that its
 * commit must skip ("leave") because of a lease. A "living" key is one that has a lease now. `left`
 * marks a skipped file, in the entry of its first hard link (w->first). A TREE_PAST entry refers to
 * an old revision; others were uploaded.
 *
 * A key with a lease shows that its owner is alive. A commit that deleted a living key would give
 * its lock to a second holder. A commit that stored such a key would store it without the lease,
 * and nobody would ever delete it. */
#include "store/apply/tree.h"

#include "store/command/key_spelling.h"

static struct wanted *swap_parent_of(struct swap *s, struct span key)
{
	const struct wanted *parent = key.size > 0 ? swap_find(s, key_parent(key)) : NULL;
	return parent ? &s->wanted[parent - s->wanted] : NULL;
}

static bool swap_key_exists(const struct swap *s, struct span key, struct rev *stored)
{
	return mvcc_locate(s->p->m, key, &(uint64_t){0}, stored) == 0;
}

/* Returns the record of a key at a revision, or a zeroed record. A disk error sets p->broken. */
static struct record swap_record_at(struct swap *s, struct span key, uint64_t revision)
{
	struct record r = {0};
	swap_get(s, key, revision, &r);
	return r;
}

/* Returns true if the entry would bring back a state in which the key had a lease. */
static bool swap_would_revive(struct swap *s, const struct wanted *w)
{
	struct rev stored;
	if (!S_ISREG(w->entry.mode))
		return false;
	if (w->entry.source != TREE_PAST)
		return plan_check_read(s->p, tree_is_leased_copy(s->p->m, &w->entry,
								 &s->versions_read)) > 0;
	if (swap_key_exists(s, w->entry.key, &stored) && stored.main <= w->revision)
		return false;
	struct record r = swap_record_at(s, w->entry.key, w->revision);
	bool leased = r.lease != 0;
	record_done(&r);
	return leased;
}

static void swap_report_left(struct swap *s, struct span key)
{
	if (s->outcome.leased++ < DRAFT_LEASED_KEYS_MAX)
		writer_bytes(&s->leased_keys, key.data, key.size);
	s->outcome.leased_keys = span_of_writer(&s->leased_keys);
}

/* Reports a living key that the draft lacks. No file may replace a directory above it. */
static void swap_protect_ancestors(struct swap *s, struct span key)
{
	struct wanted *above = NULL;
	swap_report_left(s, key);
	for (; key.size > 0 && !above; key = key_parent(key))
		above = swap_parent_of(s, key);
	if (above && !S_ISDIR(above->entry.mode))
		s->wanted[above->first].left = true;
}

/* Skips the directories that an etcd put had created, if they would be restored empty. */
static void swap_leave_empty_directories(struct swap *s)
{
	for (uint32_t i = s->count; i-- > 0;) {
		struct wanted *w = &s->wanted[i], *parent = swap_parent_of(s, w->entry.key);
		if (S_ISDIR(w->entry.mode) && !w->has_entries &&
		    !swap_key_exists(s, w->entry.key, &(struct rev){0})) {
			struct record r = swap_record_at(s, w->entry.key, w->revision);
			w->left |= r.implicit_entries > 0;
			record_done(&r);
		}
		if (parent && !swap_leaves(s, w))
			parent->has_entries = true;
	}
}

struct living_search {
	struct leases *leases;
	bool found;
};

static int swap_stop_at_leased(void *ctx, const struct record *r)
{
	struct living_search *search = ctx;
	return search->found = leases_has_key(search->leases, r->key);
}

/* Returns true if a path has the file type of `mode` now, and stays because of a lease. */
static bool swap_is_kept_by_lease(struct swap *s, struct span key, uint32_t mode)
{
	struct living_search search = {.leases = s->p->leases};
	struct record now = swap_record_at(s, key, MVCC_NEWEST);
	bool same_type = (now.mode & S_IFMT) == (mode & S_IFMT);
	record_done(&now);
	if (!same_type)
		return false;
	const struct wanted *w = swap_find(s, key);
	plan_check_read(s->p, tree_each(s->p->m, key, (struct span){0}, MVCC_NEWEST,
					swap_stop_at_leased, &search));
	return search.found || (w && swap_leaves(s, w));
}

/* An etcd key has a plain and an escaped path ("spellings"). Skips the entries whose other spelling
 * stays, as they could hide a living key. spelling.c would refuse them, but an automatic rollback
 * must not fail. */
static void swap_leave_second_spellings(struct swap *s)
{
	struct writer other = {0};
	for (size_t i = 0; i < s->count; i++) {
		const struct wanted *w = &s->wanted[i];
		const struct wanted *parent = swap_parent_of(s, w->entry.key);
		const uint32_t mode = w->entry.mode;
		writer_clear(&other);
		bool has_other = w->entry.key.size > 0 && (S_ISREG(mode) || S_ISDIR(mode)) &&
				 kv_other_spelling(w->entry.key, mode & S_IFMT, &other) &&
				 other.size <= MVCC_KEY_MAX;
		if ((parent && parent->left) ||
		    (has_other && swap_is_kept_by_lease(s, span_of_writer(&other), mode)))
			s->wanted[w->first].left = true;
	}
	writer_free(&other);
}

void swap_leave_leased(struct swap *s)
{
	for (struct reader r = reader_over(s->unwanted.data, s->unwanted.size); reader_left(&r);) {
		const struct span key = reader_bytes(&r, MVCC_KEY_MAX);
		if (leases_has_key(s->p->leases, key))
			swap_protect_ancestors(s, key);
	}
	for (size_t i = 0; i < s->count; i++) {
		const struct wanted *w = &s->wanted[i];
		const struct wanted *parent = swap_parent_of(s, w->entry.key);
		if ((parent && parent->left) || leases_has_key(s->p->leases, w->entry.key) ||
		    swap_would_revive(s, w))
			s->wanted[w->first].left = true;
	}
	/* If the first round leaves out the file `a`, a directory `a` stays in its place. The
	 * second round then leaves out the directory `%a`. */
	for (int round = 0; round < 2 && s->draft->undo_ns != 0; round++)
		swap_leave_second_spellings(s);
	for (size_t i = 0; i < s->count; i++)
		if (swap_leaves(s, &s->wanted[i]))
			swap_report_left(s, s->wanted[i].entry.key);
	if (s->draft->restores)
		swap_leave_empty_directories(s);
}
