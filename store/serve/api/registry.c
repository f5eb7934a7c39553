/* Handles the requests that read and change the registry of tokens and mirrors. */
#include "store/machine/state/registry.h"
#include "store/serve/api/handler.h"

#include <errno.h>
#include <string.h>

int handler_register_command(struct store *s, const struct rpc_request *r, struct command *c,
			     struct answer *out)
{
	struct command made;

	if (store_format(s) < MVCC_FORMAT_INODES) {
		answer_refuse(out, -EOPNOTSUPP, "this needs version 0.4.0 on all members");
		return -EOPNOTSUPP;
	}
	if (r->key.size == 0 || r->key.size > REGISTRY_NAME_BYTES ||
	    memchr(r->key.data, 0, r->key.size) || r->value.size > REGISTRY_PAGE_BYTES_MAX) {
		answer_refuse(out, -EINVAL, "not a valid record of a token or a mirror");
		return -EINVAL;
	}
	registry_command(&made, &(struct registry_record){r->key, r->limit, r->value});
	c->type = made.type;
	c->label = made.label;
	c->key2 = made.key2;
	c->value = made.value;
	return 0;
}

void handler_registry(struct store *s, const struct rpc_request *r, struct answer *out)
{
	uint64_t page = r->rev;
	int error = 0;

	while (!error && page < r->limit && page < REGISTRY_PAGES &&
	       out->text.size + REGISTRY_PAGE_BYTES_MAX <= PROTOCOL_PAGE_BYTES)
		error = registry_load(store_mvcc(s), (unsigned)page++, &out->text);
	out->head.count = page;
	if (error)
		answer_refuse(out, error, "cannot read the tokens and mirrors: %s",
			      strerror(-error));
}
