/* txn.c: the wire format of transactions on etcd's keys, and their rule against duplicate keys.
 *
 * A transaction is a sequence of steps. Each begins with a u8 type:
 *
 *   KV_IF       u16 success, u16 failure, u16 end
 *   KV_COMPARE  u8 target, u8 relation, bytes key, bytes end, bytes value, i64 number
 *   KV_RANGE    i64 number
 *   KV_PUT      u8 flags, bytes key, bytes value, i64 number
 *   KV_DELETE   bytes key, bytes end
 *
 * The type of the last three may have the bit READS. A KV_RANGE then has bytes key and bytes end
 * before its number.
 *
 * Keys are not empty. A KV_IF lies wholly within the branch that contains it. Comparisons are the
 * steps between a KV_IF and its success branch, and no others.
 *
 * An outcome has for each step: u8 (1 runs, 2 succeeded), and for a KV_DELETE u64 deleted. */
#include "ext/etcd/keys/txn.h"

#include "base/alloc.h"

#include <errno.h>
#include <stdlib.h>

#define READS 0x80u

uint32_t kv_txn_add(struct kv_txn *t, const struct kv_step *step)
{
	ARRAY_RESERVE(t->steps, t->capacity, t->count + 1);
	t->steps[t->count] = *step;
	return t->count++;
}

void kv_txn_done(struct kv_txn *t)
{
	free(t->steps);
	*t = (struct kv_txn){0};
}

static void step_encode(struct writer *w, const struct kv_step *s)
{
	const bool range_has_keys = s->type == KV_RANGE && s->reads;
	writer_u8(w, s->type | (s->reads ? READS : 0));
	if (s->type == KV_IF) {
		writer_u16(w, s->success);
		writer_u16(w, s->failure);
		writer_u16(w, s->end);
		return;
	}
	if (s->type == KV_COMPARE) {
		writer_u8(w, s->target);
		writer_u8(w, s->relation);
	}
	if (s->type == KV_PUT)
		writer_u8(w, s->flags);
	if (s->type != KV_RANGE || range_has_keys)
		writer_bytes(w, s->range.key.data, s->range.key.size);
	if (s->type == KV_COMPARE || s->type == KV_DELETE || range_has_keys)
		writer_bytes(w, s->range.end.data, s->range.end.size);
	if (s->type == KV_COMPARE || s->type == KV_PUT)
		writer_bytes(w, s->value.data, s->value.size);
	if (s->type != KV_DELETE)
		writer_u64(w, (uint64_t)s->number);
}

void kv_txn_encode(struct writer *w, const struct kv_txn *t)
{
	for (uint32_t i = 0; i < t->count; i++)
		step_encode(w, &t->steps[i]);
}

static void step_decode(struct reader *r, struct kv_step *s)
{
	const uint8_t type = reader_u8(r);
	s->type = type & (uint8_t)~READS;
	s->reads = type & READS;
	const bool range_has_keys = s->type == KV_RANGE && s->reads;
	if (s->reads && s->type < KV_RANGE)
		reader_fail(r);
	if (s->type == KV_IF) {
		s->success = reader_u16(r);
		s->failure = reader_u16(r);
		s->end = reader_u16(r);
		return;
	}
	if (s->type == KV_COMPARE) {
		s->target = reader_u8(r);
		s->relation = reader_u8(r);
	}
	if (s->type == KV_PUT)
		s->flags = reader_u8(r);
	if ((s->type != KV_RANGE || range_has_keys) &&
	    (s->range.key = reader_bytes(r, UINT32_MAX)).size == 0)
		reader_fail(r);
	if (s->type == KV_COMPARE || s->type == KV_DELETE || range_has_keys)
		s->range.end = reader_bytes(r, UINT32_MAX);
	if (s->type == KV_COMPARE || s->type == KV_PUT)
		s->value = reader_bytes(r, UINT32_MAX);
	if (s->type != KV_DELETE)
		s->number = (int64_t)reader_u64(r);
	if (s->type < KV_IF || s->type > KV_DELETE || s->target > KV_LEASE ||
	    s->relation > KV_NOT_EQUAL || s->flags > (KV_KEEP_VALUE | KV_KEEP_LEASE))
		reader_fail(r);
}

/* Returns true if the steps in [from, end) are well nested, with comparisons only after a KV_IF. */
static bool txn_is_branch(const struct kv_txn *t, uint32_t from, uint32_t end, uint32_t depth)
{
	for (uint32_t i = from; i < end;) {
		const struct kv_step *s = &t->steps[i++];
		if (s->type == KV_COMPARE)
			return false;
		if (s->type != KV_IF)
			continue;
		if (s->success < i || s->failure < s->success || s->end < s->failure ||
		    s->end > end || depth == KV_DEPTH_MAX)
			return false;
		for (; i < s->success; i++)
			if (t->steps[i].type != KV_COMPARE)
				return false;
		if (!txn_is_branch(t, s->success, s->failure, depth + 1) ||
		    !txn_is_branch(t, s->failure, s->end, depth + 1))
			return false;
		i = s->end;
	}
	return true;
}

int kv_txn_decode(struct span bytes, struct kv_txn *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	while (!r.failed && reader_left(&r) > 0 && out->count < KV_STEPS_MAX) {
		struct kv_step step = {0};
		step_decode(&r, &step);
		kv_txn_add(out, &step);
	}
	if (!reader_done(&r) || !txn_is_branch(out, 0, out->count, 0))
		return -EBADMSG;
	return kv_txn_has_duplicate(out) ? -EINVAL : 0;
}

size_t kv_txn_put_bytes(struct span bytes)
{
	size_t sum = 0;
	for (struct reader r = reader_over(bytes.data, bytes.size);
	     !r.failed && reader_left(&r) > 0;) {
		struct kv_step step = {0};
		step_decode(&r, &step);
		sum += step.type == KV_PUT ? step.range.key.size + step.value.size : 0;
	}
	return sum;
}

void kv_outcome_encode(struct writer *w, const struct kv_txn *t)
{
	for (size_t i = 0; i < t->count; i++) {
		const struct kv_step *s = &t->steps[i];
		writer_u8(w, (uint8_t)(s->runs | s->succeeded << 1));
		if (s->type == KV_DELETE)
			writer_u64(w, s->deleted);
	}
}

int kv_outcome_decode(struct span bytes, struct kv_txn *t)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	for (size_t i = 0; i < t->count; i++) {
		struct kv_step *s = &t->steps[i];
		uint8_t flags = reader_u8(&r);
		s->runs = flags & 1;
		s->succeeded = flags & 2;
		if (s->type == KV_DELETE)
			s->deleted = reader_u64(&r);
	}
	return reader_done(&r) ? 0 : -EBADMSG;
}

/* Returns true if one step puts a key that the other puts or deletes, which etcd forbids. */
static bool steps_collide(const struct kv_step *a, const struct kv_step *b)
{
	if (a->type == KV_PUT && (b->type == KV_PUT || b->type == KV_DELETE))
		return kv_range_has(&b->range, a->range.key);
	return a->type == KV_DELETE && b->type == KV_PUT && kv_range_has(&a->range, b->range.key);
}

/* Returns true if a step collides with an earlier step that can run together with it. Those are
 * all earlier steps, except the success branches of the KV_IFs in whose failure branch it lies. */
static bool txn_step_is_duplicate(const struct kv_txn *t, uint32_t index)
{
	for (uint32_t i = 0; i < index;) {
		const struct kv_step *s = &t->steps[i];
		if (steps_collide(s, &t->steps[index]))
			return true;
		i = s->type == KV_IF && s->failure <= index && index < s->end ? s->failure : i + 1;
	}
	return false;
}

bool kv_txn_has_duplicate(const struct kv_txn *t)
{
	for (uint32_t i = 1; i < t->count; i++)
		if (txn_step_is_duplicate(t, i))
			return true;
	return false;
}

/* Returns true if a step of this type before `index` runs, and has `key` in its range. */
bool kv_txn_covers(const struct kv_txn *t, uint32_t index, enum kv_step_type type, struct span key)
{
	for (uint32_t i = 0; i < index; i++)
		if (t->steps[i].runs && t->steps[i].type == type &&
		    kv_range_has(&t->steps[i].range, key))
			return true;
	return false;
}
