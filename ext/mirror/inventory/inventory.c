/* Builds the inventory, a list of all mirrors. Each member has a table of the mirrors that it
 * feeds, and this file fetches those page by page, from the other members in parallel. It also
 * fetches the roster: the mirrors that the cluster remembers, even if no table has them. */
#include "ext/mirror/inventory/inventory.h"

#include <string.h>
#include <sys/param.h>

/* The download of another member's table. */
struct download {
	struct client_call call; /* This field must be first. */
	struct client *client;
	struct inventory *inventory;
	struct inventory_member *member;
	uint64_t id;
	uint32_t cursor;
	bool runs;
};

/* Adds the rows of a finished RPC to the inventory. Returns false if the RPC has failed. */
static bool inventory_take_page(struct inventory *c, const struct client_call *call,
				struct fleet_page *page)
{
	if (call->error || call->response.error || fleet_page_decode(call->response.text, page))
		return false;
	inventory_add(c, page->rows);
	return true;
}

/* Returns the next page's cursor, or 0 at the end. After the rows of the mirrors come the pages of
 * the reports of their copies. */
static uint32_t inventory_next_cursor(uint32_t cursor, const struct fleet_page *page)
{
	if (page->next != 0 || (cursor & FLEET_CURSOR_COPIES) ||
	    (cursor == 0 && page->rows.size == 0))
		return page->next;
	return FLEET_CURSOR_COPIES;
}

static void download_ask(struct download *d, uint32_t cursor)
{
	const struct rpc_request r = {.type = REQUEST_FLEET, .member_id = d->id, .cursor = cursor};

	d->cursor = cursor;
	d->runs = client_submit(d->client, &d->call, &r) == 0;
}

static void download_page_done(struct client_call *call)
{
	struct download *d = (struct download *)call;
	struct fleet_page page;
	const bool taken = inventory_take_page(d->inventory, call, &page);

	client_call_done(call);
	d->runs = false;
	if (!taken)
		return;
	page.next = inventory_next_cursor(d->cursor, &page);
	d->member->answered = page.next == 0;
	if (page.next != 0)
		download_ask(d, page.next);
}

/* Downloads the tables of the other live members in parallel, relayed through `endpoint`. */
static void inventory_fetch_others(struct ctl *ctl, int endpoint, const struct overview *v,
				   struct inventory *c)
{
	struct download downloads[STORE_MEMBERS_MAX + 1];

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		if (m == overview_self(v))
			continue;
		struct download *d = &downloads[c->members_count];
		*d = (struct download){.call = {.done = download_page_done,
						.endpoint = endpoint,
						.no_failover = true},
				       .client = ctl->client,
				       .inventory = c,
				       .member = &c->members[c->members_count++],
				       .id = m->id};
		memcpy(d->member->name, m->who.name, sizeof(d->member->name));
		d->member->up = overview_is_up(m);
		if (d->member->up)
			download_ask(d, 0);
	}
	for (unsigned i = 0; i < c->members_count; i++)
		while (downloads[i].runs)
			client_run(ctl->client, ctl->options->timeout_ns);
}

/* Fetches the table of the node that tallyctl is connected to. `page` gets the header of the last
 * page. */
static bool inventory_fetch_own(struct ctl *ctl, struct client_call *call, struct inventory *c,
				struct fleet_page *page)
{
	uint32_t cursor = 0;

	do {
		client_call_done(call);
		client_call(ctl->client, call,
			    &(struct rpc_request){.type = REQUEST_FLEET, .cursor = cursor});
		if (!inventory_take_page(c, call, page))
			return false;
		if (cursor == 0)
			c->revision = page->revision;
		call->no_failover = true; /* All pages must come from the same node. */
		cursor = inventory_next_cursor(cursor, page);
	} while (cursor != 0);
	return true;
}

/* Appends the registry's records of mirrors. Returns false if the node does not answer. */
static bool inventory_fetch_roster(struct ctl *ctl, struct client_call *call,
				   struct writer *records)
{
	struct rpc_request r = {.type = REQUEST_REGISTRY,
				.flags = REQUEST_SERIAL,
				.first_page = REGISTRY_TOKEN_PAGE + 1,
				.end_page = REGISTRY_PAGES};

	while (r.first_page < r.end_page) {
		client_call_done(call);
		if (client_call(ctl->client, call, &r) != 0 || call->response.error)
			return false;
		writer_raw(records, call->response.text.data, call->response.text.size);
		r.first_page = MAX(r.first_page + 1, call->response.next_page);
	}
	return true;
}

/* Fills `out` with the members and all mirrors. After a failure, `call` has the error. */
bool inventory_fetch(struct ctl *ctl, struct client_call *call, struct inventory *out)
{
	const struct rpc_request members = {.type = REQUEST_MEMBER_LIST, .wants_report = true};
	struct fleet_page page;
	struct writer records = {0};

	*out = (struct inventory){0};
	bool fetched = inventory_fetch_own(ctl, call, out, &page);
	out->of_mirror = fetched && page.of_mirror;
	if (fetched) {
		client_call_done(call);
		fetched = client_call(ctl->client, call, &members) == 0 &&
			  call->response.error == 0 &&
			  overview_decode(call->response.text, &out->overview) == 0;
	}
	if (fetched && !page.of_mirror && !page.unused) {
		inventory_fetch_others(ctl, call->endpoint, &out->overview, out);
		fetched = inventory_fetch_roster(ctl, call, &records);
	}
	call->no_failover = false;
	inventory_merge(out);
	inventory_apply_roster(out, span_of_writer(&records));
	writer_free(&records);
	return fetched;
}

int inventory_report_failure(struct ctl *ctl, const struct client_call *call)
{
	if (call->error || call->response.error)
		return ctl_report_failure(ctl, call);
	return ctl_refuse(
		"the node's list of machines is malformed; if it is older than 0.9.0, upgrade "
		"and restart it");
}
