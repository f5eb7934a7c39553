/* bookmark.c: a ring of bookmarks. A bookmark remembers how many keys follow one page of an etcd
 * range request, so that the next page need not count them again. */
#include "ext/etcd/keys/bookmark.h"

#include "base/assertion.h"

void kv_bookmark_done(struct kv_bookmark *b)
{
	writer_free(&b->end);
	writer_free(&b->last);
	writer_free(&b->runs);
	*b = (struct kv_bookmark){0};
}

/* Returns the number of keys from `key` on, if `key` is the previous page's last key or its direct
 * successor (that key plus a zero byte). Otherwise returns 0. */
static uint64_t bookmark_count_from(const struct kv_bookmark *b, struct span key)
{
	const struct span last = {b->last.data, b->last.size};
	if (span_equal(key, last))
		return b->count + 1;
	bool follows = key.size == last.size + 1 && ((const char *)key.data)[last.size] == '\0' &&
		       span_equal((struct span){key.data, last.size}, last);
	return follows ? b->count : 0;
}

/* Moves the bookmark that `range` continues to *out. Returns the keys left in the range, or 0. */
uint64_t kv_bookmarks_take(struct kv_bookmarks *t, const struct kv_range *range, uint64_t revision,
			   struct kv_bookmark *out)
{
	for (struct kv_bookmark *b = t->all; b < t->all + KV_BOOKMARKS_MAX; b++) {
		if (b->revision != revision || !span_equal(range->end, span_of_writer(&b->end)))
			continue;
		uint64_t count = bookmark_count_from(b, range->key);
		if (count > 0) {
			*out = *b;
			*b = (struct kv_bookmark){0};
			return count;
		}
	}
	return 0;
}

void kv_bookmarks_add(struct kv_bookmarks *t, struct kv_bookmark *b)
{
	ASSERT(b->count > 0);
	kv_bookmark_done(&t->all[t->next]);
	t->all[t->next] = *b;
	t->next = (t->next + 1) % KV_BOOKMARKS_MAX;
	*b = (struct kv_bookmark){0};
}

void kv_bookmarks_done(struct kv_bookmarks *t)
{
	for (uint32_t i = 0; i < KV_BOOKMARKS_MAX; i++)
		kv_bookmark_done(&t->all[i]);
}
