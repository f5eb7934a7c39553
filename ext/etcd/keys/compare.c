/* compare.c: evaluates the comparisons of a transaction, and so chooses its branches. The steps
 * form a flat array. An IF is followed by its comparisons, and `success`, `failure` and `end` are
 * the indexes at which its two branches begin and end. A step's `number` is the operand of a
 * comparison, or the revision of a range. */
#include "base/alloc.h"
#include "ext/etcd/keys/txn.h"

#include "ext/etcd/keys/floor.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

struct choice {
	struct kv_txn *txn;
	const struct kv_space *space;
	uint64_t revision;
	uint32_t keys; /* The number of keys that the comparisons have examined so far. */
};

static bool compare_accepts(const struct kv_step *s, int order)
{
	switch (s->relation) {
	case KV_EQUAL:
		return order == 0;
	case KV_GREATER:
		return order > 0;
	case KV_LESS:
		return order < 0;
	default:
		return order != 0;
	}
}

static int compare_number(const struct kv_step *s, const struct record *r)
{
	const uint64_t fields[] = {[KV_VERSION] = r->version,
				   [KV_CREATE] = r->created.main,
				   [KV_MOD] = r->modified.main,
				   [KV_LEASE] = r->lease};
	int64_t number = (int64_t)fields[s->target];
	return (number > s->number) - (number < s->number);
}

/* Orders a file's content against the step's value. One byte more than that value is enough. */
static int compare_value(struct choice *c, const struct kv_step *s, const struct record *r,
			 int *order)
{
	size_t size = MIN(r->size, s->value.size + 1), done = 0;
	char *bytes = xmalloc(size + 1);
	for (ssize_t got; done < size; done += (size_t)got)
		if ((got = mvcc_read(c->space->view.m, r, done, bytes + done, size - done)) <= 0)
			break;
	*order = span_compare((struct span){bytes, done}, s->value);
	free(bytes);
	/* Each block counts like a key, which bounds the bytes that are read. */
	c->keys += (uint32_t)(size / MVCC_BLOCK_BYTES);
	return done == size ? 0 : -EIO;
}

/* Evaluates the comparison `s` for the record at `stored`. Returns -E2BIG after too many keys. */
static int compare_key(struct choice *c, const struct kv_step *s, struct rev stored, bool *holds)
{
	struct record r = {0};
	int order = 0;
	int error = ++c->keys > KV_COMPARED_KEYS_MAX ? -E2BIG
						     : mvcc_view_load(&c->space->view, stored, &r);
	if (!error && s->target == KV_VALUE)
		error = compare_value(c, s, &r, &order);
	else if (!error)
		order = compare_number(s, &r);
	*holds = compare_accepts(s, order);
	record_done(&r);
	return error;
}

/* A comparison must hold for each key of its range. Without any key, all numbers count as 0, and
 * no comparison of a value holds. */
static int compare_range(struct choice *c, const struct kv_step *s, bool *holds)
{
	struct kv_scan scan;
	int found = 0, error = 0;
	*holds =
		s->target != KV_VALUE && compare_accepts(s, compare_number(s, &(struct record){0}));
	kv_scan_begin(&scan, c->space, &s->range, c->revision);
	while (!error && (found = kv_scan_next(&scan)) > 0) {
		if (found != KV_SCAN_KEY)
			continue;
		error = compare_key(c, s, scan.entry.stored, holds);
		if (!*holds)
			break;
	}
	kv_scan_done(&scan);
	return found < 0 ? found : error;
}

/* Marks the steps of the branch [from, end) as running. KV_DEPTH_MAX bounds the recursion. */
static int choose_in_branch(struct choice *c, uint32_t from, uint32_t end)
{
	int error = 0;
	for (uint32_t i = from; i < end && !error;) {
		struct kv_step *s = &c->txn->steps[i++];
		s->runs = true;
		if (s->type != KV_IF)
			continue;
		for (s->succeeded = true; i < s->success && s->succeeded && !error; i++)
			error = compare_range(c, &c->txn->steps[i], &s->succeeded);
		if (!error)
			error = s->succeeded ? choose_in_branch(c, s->success, s->failure)
					     : choose_in_branch(c, s->failure, s->end);
		i = s->end;
	}
	return error;
}

int kv_txn_choose(struct kv_txn *t, const struct kv_space *s, uint64_t revision)
{
	return choose_in_branch(&(struct choice){t, s, revision, 0}, 0, t->count);
}

int kv_txn_check_revisions(const struct kv_txn *t, const struct kv_space *space, uint64_t revision)
{
	uint64_t oldest = 0;
	for (size_t i = 0; i < t->count; i++) {
		const struct kv_step *s = &t->steps[i];
		if (!s->runs || s->type != KV_RANGE || s->number <= 0)
			continue;
		if ((uint64_t)s->number > revision)
			return -ERANGE;
		int error =
			oldest == 0 ? kv_oldest_revision(space->view.m, space->root, &oldest) : 0;
		if (error || (uint64_t)s->number < oldest)
			return error ? error : -ENODATA;
	}
	return 0;
}
