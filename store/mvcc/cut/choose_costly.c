/* choose_costly.c: chooses the cuts that bring the history within a budget (cuts_for_goal).
 *
 * Each round picks "culprits": the names of the costliest user that have the costliest prefix,
 * without the cheap ones that have lasted. It then cuts their oldest versions. No round covers a
 * name of another user, so a user can't steer a cut onto other people's files.
 *
 * A name has "lasted" if it exists, or once did for a day. Its cut will end at the revision
 * `until`, and may reach `until_max`. A goal's `shortage` is the bytes that waiting writes lack. */
#include "store/mvcc/cut/catalog.h"

#include "base/alloc.h"
#include "base/numbers.h"
#include "store/mvcc/internal.h"

#include <stdlib.h>
#include <sys/param.h>

/* The search narrows a prefix of names while it still takes this share of the budget. */
#define CULPRIT_SHARE 16u
/* A cut frees this share of the budget beyond the excess, so that cuts are rare. */
#define SLACK_SHARE 8u
/* What these limits leave over is up to the next search. */
#define VERSIONS_MAX (1u << 21) /* They take 160 MB of memory, and twice the largest budget. */
#define ROUNDS_MAX 32u
#define LIST_BYTES_MAX (16u << 10)

struct search {
	struct catalog catalog;
	struct catalog_version **old; /* The versions with a cost, ordered by their end. */
	size_t old_count;
	/* The table is half full. Cuts are then as wide as possible, to absorb earlier ones. */
	bool crowded;
};

/* The names of one user in a range of the catalog. */
struct culprits {
	uint32_t uid;
	struct catalog_name **low, **high;
	uint64_t cost;
	uint64_t files; /* How many of them exist and have a cost. */
};

static uint32_t costliest_user(const struct catalog *c)
{
	struct usage users = {0};
	for (size_t i = 0; i < c->names_count; i++)
		if (c->names[i]->cost > 0)
			usage_add(&users, c->names[i]->uid, c->names[i]->cost);
	const uint32_t user = usage_largest_user(&users);
	const uint32_t uid = usage_of(&users, user) >= usage_of(&users, 0) ? user : 0;
	usage_free(&users);
	return uid;
}

/* Returns the byte of the name at offset `depth`, or 0 beyond its end. */
static int byte_at(const struct catalog_name *n, size_t depth)
{
	return depth < n->key.size ? ((const uint8_t *)n->key.data)[depth] : 0;
}

/* Deleted names, such as temporary files and rotated dumps, count towards the remaining files. */
static uint64_t cost_per_file(const struct culprits *c)
{
	return c->cost / MAX(c->files, 1);
}

/* Searches the names in `c`, which share `depth` bytes, for the longest prefixes that cost at least
 * `least`. *best becomes the one with the highest cost per file. So a single costly file is chosen
 * before a directory of cheap ones, even if that takes more in all. */
static void find_prefix(const struct culprits *c, size_t depth, uint64_t least,
			struct culprits *best)
{
	bool narrows = false;
	for (struct catalog_name **n = c->low; n < c->high && c->high - c->low > 1;) {
		struct culprits part = {.uid = c->uid, .low = n};
		for (; n < c->high && byte_at(*n, depth) == byte_at(*part.low, depth); n++) {
			const uint64_t cost = (*n)->uid == c->uid ? (*n)->cost : 0;
			part.cost += cost;
			part.files += cost > 0 && (*n)->exists;
		}
		part.high = n;
		narrows |= part.cost >= least;
		if (part.cost >= least && part.cost > cost_per_file(best))
			find_prefix(&part, depth + 1, least, best);
	}
	if (!narrows && cost_per_file(c) >= cost_per_file(best))
		*best = *c;
}

/* Returns the cost below which a name that has lasted is spared. That is half of the average of
 * those names. All of them are spared if the temporary names cost more. */
static uint64_t bystander_limit(const struct culprits *c)
{
	uint64_t lasting = 0, temporary = 0, count = 0;
	for (struct catalog_name **n = c->low; n < c->high; n++) {
		if ((*n)->uid != c->uid || (*n)->cost == 0)
			continue;
		*((*n)->lasted ? &lasting : &temporary) += (*n)->cost;
		count += (*n)->lasted;
	}
	return temporary >= lasting ? UINT64_MAX : lasting / count / 2 + 1;
}

/* Sets `chosen` for the culprits of one round, whose prefix costs more than `least`. */
static void choose_culprits(struct search *s, uint64_t least)
{
	const struct catalog *all = &s->catalog;
	const struct culprits owned = {.uid = costliest_user(all),
				       .low = all->names,
				       .high = all->names + all->names_count};
	struct culprits c = owned;
	uint64_t limit = 0;
	/* A user could otherwise fill the table, by putting cheap names between costly ones. */
	if (!s->crowded || c.uid == 0) {
		find_prefix(&owned, 0, least + 1, &c);
		limit = bystander_limit(&c);
	}
	for (struct catalog_name **at = all->names; at < all->names + all->names_count; at++) {
		struct catalog_name *n = *at;
		n->chosen = n->uid == c.uid && at >= c.low && at < c.high &&
			    (!n->lasted || n->cost >= limit);
		if (n->uid == c.uid && !n->lasted) /* So one cut can cover all sedXXXXXX. */
			n->until_max = all->horizon;
	}
}

/* Cuts the oldest versions of the culprits until `wanted` bytes are freed, and returns the sum. */
static uint64_t cut_oldest(struct search *s, uint64_t wanted)
{
	uint64_t freed = 0, until = 0;
	for (size_t i = 0; i < s->old_count && (freed < wanted || s->old[i]->end == until); i++) {
		struct catalog_version *v = s->old[i];
		if (!v->name->chosen || v->cost == 0)
			continue;
		until = v->name->until = v->end;
		freed += v->cost;
		v->name->cost -= v->cost;
		v->cost = 0;
	}
	for (size_t i = 0; i < s->catalog.names_count; i++) {
		struct catalog_name *n = s->catalog.names[i];
		if (!n->chosen)
			continue;
		n->until_max = s->crowded ? s->catalog.horizon : MAX(n->until_max, until);
		if (s->crowded) /* Then no name that is left out can force a long bound. */
			n->until = MAX(MAX(n->until, until), MIN(n->floor, s->catalog.horizon));
	}
	return freed;
}

/* A file that was written as sedXXXXXX and then renamed keeps its blocks under that name too. So
 * the temporary names of a file that loses versions go with them. */
static void cut_temporary_names(struct catalog *c)
{
	struct catalog_version *const end = c->versions + c->versions_count;
	uint64_t *inodes = xcalloc(c->versions_count + 1, sizeof *inodes), until = 0;
	size_t count = 0;
	for (const struct catalog_version *v = c->versions; v < end; v++) {
		if (!v->name->lasted || v->directory || !version_is_cut_by(v, v->name->until))
			continue;
		inodes[count++] = v->ino;
		until = MAX(until, v->end);
	}
	qsort(inodes, count, sizeof *inodes, compare_u64);
	for (const struct catalog_version *v = c->versions; v < end; v++) {
		const uint64_t since = v->deletion ? 0 : v->main;
		if (!v->name->lasted && since <= until &&
		    version_is_cut_by(v, v->name->until_max) &&
		    bsearch(&v->ino, inodes, count, sizeof *inodes, compare_u64))
			v->name->until = MAX(v->name->until, v->end);
	}
	free(inodes);
}

static int order_by_end(const void *a, const void *b)
{
	const struct catalog_version *x = *(void *const *)a, *y = *(void *const *)b;
	return compare_u64(&x->end, &y->end);
}

/* Lists the versions that can go, and returns their total cost. */
static uint64_t list_old_versions(struct search *s)
{
	const struct catalog *c = &s->catalog;
	uint64_t total = 0;
	s->old = xcalloc(c->versions_count + 1, sizeof(void *));
	for (struct catalog_version *v = c->versions; v < c->versions + c->versions_count; v++) {
		total += v->cost;
		if (v->cost > 0)
			s->old[s->old_count++] = v;
	}
	qsort(s->old, s->old_count, sizeof(void *), order_by_end);
	return total;
}

static void choose_for_goal(struct search *s, const struct cut_goal *goal)
{
	uint64_t total = list_old_versions(s);
	const uint64_t target = goal->shortage > 0
					? MAX(goal->budget, sub_or_zero(total, goal->shortage))
					: goal->budget - goal->budget / SLACK_SHARE;
	/* Writes are waiting for a shortage. Many small cuts would leave the free space
	 * scattered. */
	const uint64_t least = MAX(goal->budget / CULPRIT_SHARE, MIN(goal->shortage, total) / 2);
	/* The target has some slack, which is no reason to take the history of a further path. */
	const uint64_t enough = MAX(goal->budget, target + goal->shortage / 2);
	for (unsigned round = 0; round < ROUNDS_MAX && total > (round ? enough : goal->budget);
	     round++) {
		choose_culprits(s, least);
		total -= cut_oldest(s, total - target);
	}
	cut_temporary_names(&s->catalog);
}

int cuts_for_goal(struct mvcc *m, const struct cut_goal *goal, struct writer *out)
{
	struct search s = {.catalog = {.m = m,
				       .horizon = goal->horizon,
				       .cancelled = goal->cancelled,
				       .author_of = goal->author_of,
				       .replaced_max = VERSIONS_MAX}};
	struct writer list = {0};
	mvcc_cuts_below(m, (struct span){0}, &list);
	s.crowded = list.size > CUTS_BYTES_MAX / 2;
	writer_clear(&list);
	const struct cut_style style = {.reason = goal->shortage > 0 ? CUT_SPACE : CUT_BUDGET,
					.bound_bytes = s.crowded ? 1 : BOUND_BYTES_USUAL,
					.list_bytes = LIST_BYTES_MAX};
	int error = catalog_read(&s.catalog);
	if (!error && !(error = catalog_count_costs(&s.catalog))) {
		choose_for_goal(&s, goal);
		catalog_encode(&s.catalog, &style, &list);
	}
	if (list.size > 0 && !(error = mvcc_cut_check(m, span_of_writer(&list))))
		writer_raw(out, list.data, list.size);
	writer_free(&list);
	free(s.old);
	catalog_free(&s.catalog);
	mvcc_release_pages(m);
	return error;
}
