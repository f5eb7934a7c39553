/* realm.c: a realm is a read-only, reference-counted copy of the etcd users and roles of one key
 * directory. Each role's grants are merged into sorted intervals, for fast permission checks. A
 * range is "open" if it has no upper end. */
#include "ext/etcd/users/realm.h"

#include "base/alloc.h"

#include <stdlib.h>

/* The keys from `key` on, and before `end`. An empty `end` means no end. */
struct auth_interval {
	struct span key;
	struct span end;
};

static bool ends_after(const struct auth_interval *i, struct span key)
{
	return i->end.size == 0 || span_compare(i->end, key) > 0;
}

/* Converts a grant to an interval. A single key ends at that key plus a zero byte. */
static struct auth_interval interval_of(struct auth_state *s, const struct auth_grant *g)
{
	struct auth_interval i = {g->key, g->end};
	if (kv_range_is_open(&(struct kv_range){g->key, g->end})) {
		i.end.size = 0;
	} else if (g->end.size == 0) {
		struct writer next = {0};
		writer_raw(&next, g->key.data, g->key.size);
		writer_u8(&next, 0);
		i.end = auth_state_keep(s, writer_span(&next, 0, next.size));
		writer_free(&next);
	}
	return i;
}

/* Merges the role's grants of this access, which are sorted by key, into disjoint intervals. */
static void key_set_fill(struct auth_key_set *set, struct auth_state *s, const struct auth_role *r,
			 enum auth_access access)
{
	set->intervals = xcalloc(r->grants_count + 1, sizeof(*set->intervals)); /* Never size 0. */
	for (uint32_t k = 0; k < r->grants_count; k++) {
		const struct auth_grant *g = &r->grants[k];
		if (g->access != access && g->access != AUTH_READ_WRITE)
			continue;
		/* Old versions of etcd have stored grants without a key, and empty ranges. */
		const struct auth_interval next = interval_of(s, g);
		if (next.key.size == 0 || !ends_after(&next, next.key))
			continue;
		struct auth_interval *last =
			set->count > 0 ? &set->intervals[set->count - 1] : NULL;
		if (!last || (last->end.size > 0 && span_compare(last->end, next.key) < 0))
			set->intervals[set->count++] = next;
		else if (last->end.size > 0 && ends_after(&next, last->end))
			last->end = next.end;
	}
}

int auth_realm_new(struct span encoded, struct auth_realm **out)
{
	struct auth_realm *r = xcalloc(1, sizeof(*r));
	int error = auth_state_decode(encoded, &r->state);
	if (error) {
		free(r);
		return error;
	}
	atomic_init(&r->references, 1);
	r->keys = xcalloc(r->state.roles_count + 1, sizeof(*r->keys));
	for (uint32_t i = 0; i < r->state.roles_count; i++) {
		key_set_fill(&r->keys[i][AUTH_READ], &r->state, &r->state.roles[i], AUTH_READ);
		key_set_fill(&r->keys[i][AUTH_WRITE], &r->state, &r->state.roles[i], AUTH_WRITE);
	}
	*out = r;
	return 0;
}

struct auth_realm *auth_realm_hold(struct auth_realm *r)
{
	if (r)
		atomic_fetch_add(&r->references, 1);
	return r;
}

void auth_realm_release(struct auth_realm *r)
{
	if (!r || atomic_fetch_sub(&r->references, 1) > 1)
		return;
	for (uint32_t i = 0; i < r->state.roles_count; i++) {
		free(r->keys[i][AUTH_READ].intervals);
		free(r->keys[i][AUTH_WRITE].intervals);
	}
	free(r->keys);
	auth_state_done(&r->state);
	free(r);
}

/* Returns the interval that has the key, or NULL. */
static const struct auth_interval *key_set_find(const struct auth_key_set *set, struct span key)
{
	uint32_t low = 0, high = set->count;
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;
		if (span_compare(set->intervals[middle].key, key) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	const struct auth_interval *i = low > 0 ? &set->intervals[low - 1] : NULL;
	return i && ends_after(i, key) ? i : NULL;
}

/* Returns true if a grant of the user begins at or after `from`, and before `to`. */
static bool has_grant_between(const struct auth_realm *r, const struct auth_user *u,
			      struct span from, struct span to)
{
	for (uint32_t k = 0; k < u->roles_count; k++) {
		const struct auth_role *role = auth_find_role(&r->state, u->roles[k]);
		for (uint32_t i = 0; role && i < role->grants_count; i++)
			if (span_compare(role->grants[i].key, from) >= 0 &&
			    span_compare(role->grants[i].key, to) < 0)
				return true;
	}
	return false;
}

/* Returns true if the user's roles together grant `access` to the whole range. Each round extends
 * the covered part by the intervals that contain its end. */
bool auth_realm_covers(const struct auth_realm *r, const struct auth_user *u,
		       enum auth_access access, const struct kv_range *range)
{
	const bool open = kv_range_is_open(range);
	struct span next = range->key; /* The first key that is not known to be covered. */
	/* A range that ends before its key is empty. With a grant between its two ends, etcd's
	 * answer depends on the shape of its tree of grants. So such a range is denied. */
	if (!open && range->end.size > 0 && span_compare(range->end, range->key) < 0 &&
	    has_grant_between(r, u, range->end, range->key))
		return false;
	for (bool advanced = true; advanced;) {
		advanced = false;
		for (uint32_t k = 0; k < u->roles_count; k++) {
			const struct auth_role *role = auth_find_role(&r->state, u->roles[k]);
			const struct auth_interval *i =
				role ? key_set_find(&r->keys[role - r->state.roles][access], next)
				     : NULL;
			if (!i)
				continue;
			if (i->end.size == 0 || (!open && span_compare(i->end, range->end) >= 0))
				return true;
			next = i->end;
			advanced = true;
		}
	}
	return false;
}
