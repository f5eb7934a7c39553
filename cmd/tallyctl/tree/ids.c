/* Fetches the table of accounts, and combines it with this machine's /etc/passwd and /etc/group. */
#include "cmd/tallyctl/tree/ids.h"

#include "base/clock.h"
#include "store/owners/passwd.h"

#include <errno.h>

#define FRESH_NS NS_PER_S

static struct accounts *table, *local;
static enum owners_mode mode;
static int64_t fetched_ns;
/* True if the cluster has begun to go by names, which gave earlier IDs another meaning. */
static bool has_switched;

static int install(const struct response *response)
{
	struct accounts *got = accounts_decode(response->error ? (struct span){0} : response->text);
	bool whole = true;

	if (!got)
		return ctl_refuse("the node sent a malformed table of accounts");
	const bool had_numbers = table && !table->start;
	accounts_free(table);
	accounts_free(local);
	table = got;
	local = got->count ? passwd_read(passwd_paths, &whole) : accounts_decode((struct span){0});
	mode = response->count == OWNERS_BY_NUMBER ? OWNERS_BY_NUMBER : OWNERS_BY_NAME;
	has_switched |= ids_install(id_map_new(table, local, mode)) && had_numbers;
	fetched_ns = clock_mono_ns();
	return CTL_DONE;
}

int ids_fetch(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};

	if (table && clock_mono_ns() - fetched_ns < FRESH_NS)
		return CTL_DONE;
	/* A node of 0.9.0 rejects the request, and has no table. */
	const bool fails = ctl_call_quietly(ctl, &call,
					    &(struct rpc_request){.type = REQUEST_ACCOUNTS}) != 0 ||
			   call.response.error == -EIO;
	const int status = fails ? ctl_report_failure(ctl, &call) : install(&call.response);
	client_call_done(&call);
	return status;
}

int ids_localize(struct ctl *ctl, struct tree_entry *e)
{
	const int status = e->uid || e->gid ? ids_fetch(ctl) : CTL_DONE;

	e->uid = uid_to_local(e->uid);
	e->gid = gid_to_local(e->gid);
	return status;
}

/* The daemon binds the names too, but may not have noticed a new one yet, or may run elsewhere. */
static int bind_used(struct ctl *ctl, const struct id_set *used)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct writer missing = {0};
	int status = CTL_DONE;

	for (const struct account *a = local->all; a < local->all + local->count; a++)
		if (id_set_has(used, a->kind, a->number) && !accounts_find(table, a->kind, a->name))
			accounts_add(&missing, a->kind, a->number, a->name);
	const struct rpc_request r = {.type = REQUEST_BIND, .value = span_of_writer(&missing)};
	if (missing.size > 0 && (status = ctl_call(ctl, &call, &r)) == CTL_DONE)
		status = install(&call.response);
	client_call_done(&call);
	writer_free(&missing);
	return status;
}

int ids_bind(struct ctl *ctl, const struct listing *l)
{
	struct id_set used = {0};
	bool only_root = true;

	for (const struct listing_item *item = l->items; item < l->items + l->count; item++) {
		id_set_add(&used, ACCOUNT_USER, item->entry.uid);
		id_set_add(&used, ACCOUNT_GROUP, item->entry.gid);
		only_root &= item->entry.uid == 0 && item->entry.gid == 0;
	}
	if (only_root)
		return CTL_DONE;
	const int status = ids_fetch(ctl);
	return status == CTL_DONE && mode == OWNERS_BY_NAME ? bind_used(ctl, &used) : status;
}

int ids_confirm(struct ctl *ctl, const struct listing *l)
{
	if (table && !table->start)
		fetched_ns = clock_mono_ns() - FRESH_NS;
	else if (!has_switched)
		return CTL_DONE;
	const int status = ids_bind(ctl, l);
	if (status != CTL_DONE || !has_switched)
		return status;
	has_switched = false;
	return ctl_refuse("owners have just begun to go by name, so nothing was saved: try again");
}
