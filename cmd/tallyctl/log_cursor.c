/* The query and the entries of REQUEST_LOG, whose formats store/wire/rpc/protocol.h describes. */
#include "cmd/tallyctl/log_cursor.h"

#include "store/machine/mvcc/mvcc.h"

struct rpc_request log_cursor_request(struct log_cursor *c)
{
	struct writer query = {0};

	writer_u32(&query, c->sub);
	writer_u64(&query, (uint64_t)c->since_ns);
	writer_u64(&query, c->since);
	memcpy(c->query, query.data, sizeof(c->query));
	writer_free(&query);
	return (struct rpc_request){.type = REQUEST_LOG,
				    .key = c->path,
				    .rev = c->revision,
				    .limit = c->limit,
				    .value = {c->query, sizeof(c->query)}};
}

bool log_cursor_advance(struct log_cursor *c, const struct response *page)
{
	c->revision = page->revision;
	c->sub = (uint32_t)page->next_sub;
	return page->flags & PROTOCOL_MORE;
}

struct log_event log_event_decode(const struct kv *kv)
{
	struct reader r = reader_over(kv->value.data, kv->value.size);
	struct log_event e = {.revision = kv->mod_revision,
			      .time_ns = kv->mtime_ns,
			      .key = kv->key,
			      .to = reader_bytes(&r, PROTOCOL_KEY_MAX)};

	author_decode_all(&r, &e.author);
	e.message = reader_bytes(&r, MVCC_MESSAGE_MAX); /* Empty if the value ends here. */
	return e;
}
