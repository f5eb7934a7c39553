/* Handles the requests that read and change the registry: the replicated records of join tokens and
 * known mirrors, which are stored in numbered pages. */
#include "ext/mirror/endpoint/handlers.h"
#include "ext/mirror/fleet/roster.h"

#include <errno.h>
#include <string.h>

/* Builds the command that stores a record. Copies single fields, to keep the author in *c. */
int handler_register_command(struct store *s, const struct rpc_request *r, struct command *c,
			     struct answer *out)
{
	struct command made;

	(void)s;
	if (r->key.size == 0 || r->key.size > REGISTRY_NAME_BYTES ||
	    memchr(r->key.data, 0, r->key.size) || r->value.size > REGISTRY_PAGE_BYTES_MAX) {
		answer_refuse(out, -EINVAL, "not a valid record of a token or a mirror");
		return -EINVAL;
	}
	registry_command(&made, &(struct registry_record){r->key, r->expires_ns, r->value});
	c->type = made.type;
	c->label = made.label;
	c->label_name = made.label_name;
	c->value = made.value;
	return 0;
}

/* Appends the records of a page, except for the mirrors whose secrets are revoked. */
static int add_page(struct mvcc *m, unsigned number, const struct labels *labels,
		    struct writer *out)
{
	struct registry_record record;
	struct writer page = {0};
	struct fleet_row row;
	int error = registry_load(m, number, &page);

	for (struct reader r = reader_over(page.data, page.size); registry_next(&r, &record);)
		if (number == REGISTRY_TOKEN_PAGE || /* All other pages hold mirrors. */
		    (roster_row(&record, &row) && !labels_revoked(labels, &row.label)))
			registry_encode(out, &record);
	writer_free(&page);
	return error;
}

/* Returns the records of as many requested pages as fit, and the page at which to continue. */
void handler_registry(struct store *s, const struct rpc_request *r, struct answer *out)
{
	uint64_t page = r->first_page;
	struct labels labels = {0};
	int error = labels_load(store_mvcc(s), &labels);

	while (!error && page < r->end_page && page < REGISTRY_PAGES &&
	       out->text.size + REGISTRY_PAGE_BYTES_MAX <= PROTOCOL_PAGE_BYTES)
		error = add_page(store_mvcc(s), (unsigned)page++, &labels, &out->text);
	labels_done(&labels);
	out->head.next_page = page;
	if (error)
		answer_refuse(out, error, "cannot read the tokens and mirrors: %s",
			      strerror(-error));
}
