/* The check of doctor for files whose owner, group or ACL stands for no account of this machine. */
#include "ext/doctor/checks.h"

#include <inttypes.h>

#define LISTED_MAX 20u

static const struct {
	const char *problem, *remedy;
} texts[OWNER_FINDINGS] = {
	[OWNER_STAND_IN] = {"a stand-in ID from 2102000000 on, because this machine lacks the "
			    "account, and another one has its number",
			    "add the account here if it needs the files; if it was renamed, use "
			    "`chown -R --from=ID NAME` with the ID that `ls -ln` shows"},
	[OWNER_UNDECIDED] = {"an ID from 2104000000 on, because the upgrade could not tell which "
			     "account was meant",
			     "give each file to the right account with chown or setfacl"},
	[OWNER_UNTRACED] = {"an ID that was set by a former member or before the history begins, "
			    "so the upgrade leaves it to root if the members name it differently",
			    "note the owners now with `ls -l`, and restore them with chown or "
			    "setfacl once `tallyctl status --raw` shows \"owners: names\""},
};

struct found {
	uint64_t count;
	struct writer paths;
};

static void take_page(struct span page, struct found found[OWNER_FINDINGS])
{
	for (struct reader r = reader_over(page.data, page.size); reader_left(&r) > 0;) {
		const uint8_t kind = reader_u8(&r);
		const struct span key = reader_bytes(&r, PROTOCOL_KEY_MAX);
		if (r.failed || kind >= OWNER_FINDINGS)
			return;
		struct found *f = &found[kind];
		if (f->count++ >= LISTED_MAX)
			continue;
		writer_raw(&f->paths, ", ", f->count > 1 ? 2 : 0);
		writer_raw(&f->paths, key.size ? key.data : ".", key.size ? key.size : 1);
	}
}

void check_owners(struct findings *f, struct ctl *ctl)
{
	struct found found[OWNER_FINDINGS] = {0};
	struct writer from = {0};

	do {
		struct client_call call = {.endpoint = 0, .no_failover = true};
		const struct rpc_request r = {.type = REQUEST_OWNER_SURVEY,
					      .key = span_of_writer(&from)};
		if (client_call(ctl->client, &call, &r) != 0 || call.response.error)
			findings_skip(f, "owners", "the node does not list them");
		else
			take_page(call.response.text, found);
		writer_set(&from, call.response.next.data, call.response.next.size);
		client_call_done(&call);
	} while (from.size > 0);
	writer_free(&from);
	for (int i = OWNER_FINE + 1; i < OWNER_FINDINGS; i++) {
		if (found[i].count == 0)
			continue;
		findings_add(f, FINDING_WARNING, "owners", "%" PRIu64 " %s %s: %.*s%s",
			     found[i].count, found[i].count == 1 ? "file has" : "files have",
			     texts[i].problem, (int)found[i].paths.size,
			     (const char *)found[i].paths.data,
			     found[i].count > LISTED_MAX ? ", ..." : "");
		findings_remedy(f, "%s", texts[i].remedy);
		writer_free(&found[i].paths);
	}
	findings_pass(f, "owners", "no file has a stand-in for its owner");
}
