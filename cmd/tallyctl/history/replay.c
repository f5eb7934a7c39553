/* Calls `fn` for each change below a path, oldest first, from the revision `after` (exclusive) to
 * `last` (0 for now). The node lists the newest first, so all pages are fetched before that. */
#include "cmd/tallyctl/history/replay.h"

#include "base/alloc.h"

#include <stdlib.h>

int replay(struct ctl *ctl, struct span path, uint64_t after, uint64_t last, unsigned rounds,
	   int (*fn)(void *ctx, const struct log_event *e), void *ctx)
{
	struct client_call *pages = NULL;
	size_t count = 0, capacity = 0;
	struct rpc_request r = {
		.type = REQUEST_LOG, .key = path, .rev = last, .query.since = after + 1};
	int status = CTL_DONE;

	for (bool more = true; more; count++) {
		ARRAY_RESERVE(pages, capacity, count + 1);
		pages[count] = (struct client_call){.endpoint = CLIENT_ANY};
		status = ctl_call(ctl, &pages[count], &r);
		more = status == CTL_DONE && log_request_advance(&r, &pages[count].response);
	}
	for (size_t left = rounds * count; left-- > 0 && status == CTL_DONE;) {
		const struct response *page = &pages[left % count].response;
		for (uint32_t i = page->kvs_count; i > 0 && status == CTL_DONE; i--) {
			struct log_event e = log_event_decode(&page->kvs[i - 1]);
			e.author.own_save |= author_is_etcd_client(&e.author); /* Never group it. */
			status = fn(ctx, &e);
		}
		if (status == CTL_DONE && left > 0 && left % count == 0)
			status = fn(ctx, NULL);
	}
	while (count-- > 0)
		client_call_done(&pages[count]);
	free(pages);
	return status;
}
