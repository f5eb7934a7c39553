/* Fetches announced versions in batches. As with a file system's readahead, a batch is twice what
 * was used of the previous one, so a caller that stops early or skips most wastes little. */
#include "cmd/tallyctl/tree/prefetch.h"

#include "base/alloc.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#define CONTENTS_MIN 4u
/* The node reads a large file once for each batch that it searches, so those begin larger. */
#define COUNTS_MIN 128u

struct prefetch_item {
	struct span key;
	uint64_t revision;
};

void prefetch_add(struct prefetch *p, struct span key, uint64_t revision)
{
	ARRAY_RESERVE(p->items, p->capacity, p->count + 1);
	p->items[p->count++] = (struct prefetch_item){key, revision};
}

/* Replaces the batch by one that begins with the item `first`. */
static int prefetch_batch(struct ctl *ctl, struct prefetch *p, size_t first)
{
	const size_t least = p->text.size > 0 ? COUNTS_MIN : CONTENTS_MIN;
	const size_t end = MIN(first + MIN(least + 2 * p->used, PROTOCOL_PAGE_KEYS), p->count);
	struct rpc_request r = {.type = REQUEST_VERSIONS, .key = p->text};
	struct writer list = {0};

	for (const struct prefetch_item *item = p->items + first; item < p->items + end; item++) {
		writer_bytes(&list, item->key.data, item->key.size);
		writer_u64(&list, item->revision);
		r.rev = MAX(r.rev, item->revision);
	}
	r.versions = span_of_writer(&list);
	client_call_done(&p->call);
	p->call = (struct client_call){.endpoint = CLIENT_ANY};
	p->first = first;
	p->used = 0;
	const int error = ctl_call_quietly(ctl, &p->call, &r);
	writer_free(&list);
	p->refused = p->call.response.error != 0;
	/* A GET would only wait just as long again. */
	return error || p->call.response.error == -ETIMEDOUT ? ctl_report_failure(ctl, &p->call)
							     : CTL_DONE;
}

int prefetch_get(struct ctl *ctl, struct prefetch *p, struct span key, uint64_t revision,
		 const struct kv **out)
{
	*out = NULL;
	if (!p || p->refused)
		return CTL_DONE;
	const struct response *batch = &p->call.response;
	size_t at = p->next;
	while (at < p->count &&
	       (p->items[at].revision != revision || !span_equal(p->items[at].key, key)))
		at++;
	if (at == p->count)
		return CTL_DONE;
	const int status = at - p->first < batch->kvs_count ? CTL_DONE : prefetch_batch(ctl, p, at);
	const struct kv *kv = batch->kvs_count > 0 ? &batch->kvs[at - p->first] : NULL;
	if (kv && (kv->mode != 0 || kv->flags & KV_DELETED))
		*out = kv;
	p->next = at + 1;
	p->used++;
	return status;
}

void prefetch_clear(struct prefetch *p)
{
	client_call_done(&p->call);
	free(p->items);
	*p = (struct prefetch){.text = p->text, .used = p->used, .refused = p->refused};
}
