/* Asks the members for fresh reports, for `publish --wait`, `status` and `doctor`. */
#include "cmd/tallyctl/mirror/fresh_reports.h"

#include "store/mirroring/fleet/relay.h"
#include "store/mirroring/fleet/row.h"

/* After this many unanswered questions, a dead member counts as down. */
#define QUESTIONS_MAX (OVERVIEW_DOWN_NS / RELAY_TIMEOUT_NS + 1)

void fresh_reports_ask(struct ctl *ctl, int endpoint, const struct overview *v, const bool holds[],
		       int64_t answers[])
{
	struct client_call calls[STORE_MEMBERS_MAX + 1];
	bool asked[STORE_MEMBERS_MAX + 1];
	struct fleet_page page;

	for (unsigned i = 0; i < v->count; i++) {
		const struct overview_member *m = &v->members[i];
		const struct rpc_request r = {
			.type = REQUEST_FLEET,
			.member_id = m == overview_self(v) ? RELAY_SELF : m->id,
			.cursor = holds[i] ? fleet_cursor_of(&m->report.watchers)
					   : FLEET_CURSOR_FRESH};
		calls[i] = (struct client_call){.endpoint = endpoint, .no_failover = true};
		asked[i] = overview_is_up(m) && client_submit(ctl->client, &calls[i], &r) == 0;
	}
	for (unsigned i = 0; i < v->count; i++) {
		while (asked[i] && !calls[i].finished)
			client_run(ctl->client, ctl->options->timeout_ns);
		const bool answered = !calls[i].response.error &&
				      fleet_page_decode(calls[i].response.text, &page) == 0;
		answers[i] = answered ? (int64_t)page.next : FRESH_UNANSWERED;
		client_call_done(&calls[i]);
	}
}

void fresh_reports_await(struct ctl *ctl, int endpoint, struct overview *v)
{
	const struct rpc_request r = {.type = REQUEST_MEMBER_LIST, .wants_report = 1};
	int64_t answers[STORE_MEMBERS_MAX + 1];
	bool again = true;

	for (int asked = 0; again && asked < QUESTIONS_MAX && !ctl_interrupted(); asked++) {
		struct client_call call = {.endpoint = endpoint, .no_failover = true};
		fresh_reports_ask(ctl, endpoint, v, (bool[STORE_MEMBERS_MAX + 1]){0}, answers);
		again = false;
		for (unsigned i = 0; i < v->count; i++)
			again |= overview_is_up(&v->members[i]) && answers[i] == FRESH_UNANSWERED;
		again &= client_call(ctl->client, &call, &r) == 0 && call.response.error == 0 &&
			 overview_decode(call.response.text, v) == 0;
		client_call_done(&call);
	}
}
