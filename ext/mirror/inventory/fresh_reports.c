/* Asks the members for fresh reports, for `publish --wait`, `status` and `doctor`. */
#include "ext/mirror/inventory/fresh_reports.h"

#include "base/clock.h"
#include "ext/mirror/fleet/relay.h"
#include "ext/mirror/fleet/row.h"

#define PAUSE_MS 50

/* Has each live member report now, or with holds[i], once its copies have changed. answers[i]
 * identifies the copies that it has reported, or is FRESH_UNANSWERED. */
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
			.cursor =
				holds[i] ? fleet_cursor_of(&m->report.copies) : FLEET_CURSOR_FRESH};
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

/* A copy that has just started reports that it waits at revision 0, whatever its problems. */
static bool has_starting_copy(const struct overview_member *m)
{
	const struct copy_reports *all = &m->report.copies;
	struct copy_report w;

	for (struct reader r = reader_over(all->bytes, all->size); copy_report_next(&r, &w);)
		if (w.outcome == COPY_REPORT_WAITING && w.revision == 0)
			return true;
	return false;
}

/* Returns true if the verdict on a member may be about to change. */
static bool is_unsettled(const struct overview *v, const int64_t answers[])
{
	for (unsigned i = 0; i < v->count; i++) {
		const struct overview_member *m = &v->members[i];
		if (overview_is_up(m) &&
		    (answers[i] == FRESH_UNANSWERED || (v->leader && has_starting_copy(m))))
			return true;
	}
	return false;
}

void fresh_reports_await(struct ctl *ctl, int endpoint, struct overview *v)
{
	const struct rpc_request r = {.type = REQUEST_MEMBER_LIST, .wants_report = true};
	const int64_t began_ns = clock_mono_ns(), end_ns = began_ns + OVERVIEW_DOWN_NS;
	int64_t answers[STORE_MEMBERS_MAX + 1] = {0};

	for (;; ctl_pause_for("the other members", began_ns, PAUSE_MS)) {
		struct client_call call = {.endpoint = endpoint, .no_failover = true};
		fresh_reports_ask(ctl, endpoint, v, (bool[STORE_MEMBERS_MAX + 1]){0}, answers);
		/* By then, a member that had died before the first question counts as down. */
		const bool is_last = clock_mono_ns() >= end_ns || ctl_interrupted();
		const bool updated = client_call(ctl->client, &call, &r) == 0 &&
				     call.response.error == 0 &&
				     overview_decode(call.response.text, v) == 0;
		client_call_done(&call);
		if (!updated || is_last || !is_unsettled(v, answers))
			return;
	}
}
