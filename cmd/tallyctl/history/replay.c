/* Fetches all pages of REQUEST_LOG, and reads them backwards. */
#include "cmd/tallyctl/history/replay.h"

#include "base/alloc.h"
#include "store/machine/mvcc/mvcc.h"

#include <stdlib.h>

static struct replay_event replay_decode(const struct kv *kv)
{
	struct reader r = reader_over(kv->value.data, kv->value.size);
	struct replay_event e = {.revision = kv->mod_revision,
				 .time_ns = kv->mtime_ns,
				 .key = kv->key,
				 .to = reader_bytes(&r, MVCC_KEY_MAX)};

	author_decode_all(&r, &e.author);
	e.author.own_save |= author_is_etcd_client(&e.author);
	e.message = reader_bytes(&r, MVCC_MESSAGE_MAX); /* Empty if the value ends here. */
	return e;
}

int replay(struct ctl *ctl, struct span path, uint64_t after, uint64_t last,
	   int (*fn)(void *ctx, const struct replay_event *e), void *ctx)
{
	struct client_call *pages = NULL;
	size_t count = 0, capacity = 0;
	struct writer query = {0};
	int status = CTL_DONE;

	writer_u32(&query, 0); /* The offset within a revision. It is updated for each page. */
	writer_u64(&query, 0); /* The earliest time. */
	writer_u64(&query, after + 1);
	struct rpc_request r = {
		.type = REQUEST_LOG, .key = path, .rev = last, .value = span_of_writer(&query)};
	for (bool more = true; more; count++) {
		ARRAY_RESERVE(pages, capacity, count + 1);
		const struct response *page = &pages[count].response;
		pages[count] = (struct client_call){.endpoint = CLIENT_ANY};
		status = ctl_call(ctl, &pages[count], &r);
		more = status == CTL_DONE && (page->flags & PROTOCOL_MORE);
		r.rev = page->revision;
		writer_patch_u32(&query, 0, (uint32_t)page->next_sub);
	}
	while (count-- > 0) {
		const struct response *page = &pages[count].response;
		for (uint32_t i = page->kvs_count; i > 0 && status == CTL_DONE; i--) {
			const struct replay_event e = replay_decode(&page->kvs[i - 1]);
			status = fn(ctx, &e);
		}
		client_call_done(&pages[count]);
	}
	writer_free(&query);
	free(pages);
	return status;
}
