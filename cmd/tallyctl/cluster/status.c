/* tallyctl status: shows all members in one table, as one node sees them. A copy is an adopted path
 * or an `on-change` command. A pending rollback is that of an unconfirmed `publish --confirm`. */
#include "cmd/tallyctl/cluster/status.h"

#include "base/clock.h"
#include "base/escape.h"
#include "cmd/lib/quantity.h"
#include "base/timestamp.h"
#include "cmd/tallyctl/cluster/status_endpoints.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/ext.h"
#include "cmd/tallyctl/paste.h"
#include "cmd/tallyctl/service/node_config.h"
#include "cmd/tallyctl/table.h"
#include "cmd/tallyctl/tree/changes.h"
#include "cmd/tallyctl/tree/cuts.h"
#include "store/health/report.h"
#include "store/protocol/address.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#define WATCH_MS 1000
#define CLEAR_SCREEN "\033[H\033[J"

/* The options. Each selects another display, so at most one may be set. */
static struct {
	bool watch;
	bool health;
	bool hash;
	bool raw;
} given;

/* Returns the health problem that a member has reported about itself. The text is empty if the
 * member is down, because its last report is stale. */
static const char *status_health(const struct overview_member *m)
{
	return overview_is_up(m) ? m->report.health : "";
}

static bool status_is_unhealthy(const struct overview_member *m)
{
	return *status_health(m) && m->report.health_code != HEALTH_OK;
}

/* --- the verdict --- */

enum verdict { VERDICT_HEALTHY, VERDICT_DEGRADED, VERDICT_DOWN };

static const struct {
	const char *name;
	enum colour colour;
	int exit_status;
} verdicts[] = {
	[VERDICT_HEALTHY] = {"healthy", COLOUR_GREEN, CTL_DONE},
	[VERDICT_DEGRADED] = {"degraded", COLOUR_YELLOW, CTL_REFUSED},
	[VERDICT_DOWN] = {"down", COLOUR_RED, CTL_NO_ANSWER},
};

/* Returns the verdict if the node reports an outage that never ends by itself, or else NULL. */
static const char *status_needs_operator(const struct overview_member *self)
{
	if (self->report.health_code == HEALTH_SPLIT_BRAIN)
		return "Down: split brain. The members share no changes.";
	if (self->report.health_code == HEALTH_QUORUM_LOST)
		return "Down: too many members have lost their data for a quorum.";
	return NULL;
}

/* Judges the members, or the mirror that was asked, and writes one sentence about them. */
static enum verdict status_verdict(const struct overview *v, char *text, size_t size)
{
	const struct overview_member *self = overview_self(v), *alone = overview_alone(v);
	unsigned voters = 0, voters_up = 0, down = 0, unhealthy = 0;

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		voters += m->voter;
		voters_up += m->voter && overview_is_up(m);
		down += !overview_is_up(m);
		unhealthy +=
			status_is_unhealthy(m) || (overview_is_up(m) && followers_have_problem(m));
	}
	if (strcmp(self->report.role, "mirror") == 0) {
		snprintf(text, size,
			 unhealthy ? "Degraded: this mirror reports a problem."
				   : "Healthy: this mirror follows its upstream.");
		return unhealthy ? VERDICT_DEGRADED : VERDICT_HEALTHY;
	}
	if (status_needs_operator(self)) {
		snprintf(text, size, "%s", status_needs_operator(self));
		return VERDICT_DOWN;
	}
	if (voters > 0 && voters_up <= voters / 2) {
		snprintf(text, size,
			 "Down: no majority. This node reaches %u of %u voters, and needs %u.",
			 voters_up, voters, voters / 2 + 1);
		return VERDICT_DOWN;
	}
	if (v->leader == 0) {
		snprintf(text, size, "Down: this node knows no leader.");
		return VERDICT_DOWN;
	}
	if (overview_lacks_space(v)) {
		snprintf(text, size,
			 "Down: the running voters with free disk space do not form a majority.");
		return VERDICT_DOWN;
	}
	if (self->report.commits_stalled) {
		snprintf(text, size, "Down: no majority stores writes, so changes are refused.");
		return VERDICT_DOWN;
	}
	if (alone)
		snprintf(text, size, "Degraded: %s works alone, so changes are on one disk only.",
			 alone->who.name);
	else if (down)
		snprintf(text, size, "Degraded: %u of %u members %s down. A majority is up.", down,
			 v->count, down == 1 ? "is" : "are");
	else if (unhealthy)
		snprintf(text, size, "Degraded: %u %s a problem.", unhealthy,
			 unhealthy == 1 ? "member reports" : "members report");
	else
		snprintf(text, size, "Healthy: %s up.",
			 v->count == 1 ? "the only member is" : "all members are");
	return alone || down || unhealthy ? VERDICT_DEGRADED : VERDICT_HEALTHY;
}

/* Prints the verdict. A terminal also gets the node that was asked, if that may matter. */
static void status_print_verdict(struct ctl *ctl, int endpoint, const struct overview *v,
				 enum verdict verdict, const char *summary)
{
	struct node_config config = {0};
	struct client_stats asked;
	char text[PATH_MAX + 128];

	printf("%s%s%s\n", colour_code(verdicts[verdict].colour), summary,
	       colour_code(COLOUR_NONE));
	if (verdict == VERDICT_DOWN && !status_needs_operator(overview_self(v)))
		terminal_print_wrapped(
			0, paste_add_node((char[PATH_MAX]){SERIAL_READ_ADVICE}, PATH_MAX));
	if (!isatty(STDOUT_FILENO) || (verdict == VERDICT_HEALTHY && !ctl->options->verbose))
		return;
	client_stats(ctl->client, (unsigned)endpoint, &asked);
	if (address_is_local(asked.name))
		node_config_read(asked.name, &config);
	snprintf(text, sizeof(text), "This is node %s, %s %s.%s", v->node,
		 config.mounted ? "mounted on" : "at",
		 config.mounted ? config.mountpoint : asked.name,
		 verdict == VERDICT_HEALTHY ? "" : " Run `tallyctl doctor` for advice.");
	escape_message(paste_add_node(text, sizeof(text)));
	terminal_print_wrapped(0, text);
	putchar('\n');
}

/* --- table output --- */

static void status_number_cell(struct table *t, enum colour colour, int64_t number,
			       const char *unit)
{
	if (number == OVERVIEW_UNKNOWN)
		table_cell(t, COLOUR_DIM, "-");
	else
		table_cell(t, colour, "%" PRId64 "%s", number, unit);
}

static void status_clock_cell(struct table *t, int64_t ahead_ns)
{
	if (ahead_ns == OVERVIEW_UNKNOWN)
		table_cell(t, COLOUR_DIM, "-");
	else if (llabs(ahead_ns) < NS_PER_S)
		table_cell(t, COLOUR_NONE, "%+" PRId64 "ms", ahead_ns / NS_PER_MS);
	else
		table_cell(t, COLOUR_YELLOW, "%+.1fs", (double)ahead_ns / 1e9);
}

/* Adds a time in ms, with one decimal if it rounds to less than 10. 0 means unknown. */
static void status_round_trip_cell(struct table *t, enum colour colour, uint32_t trip_us)
{
	if (trip_us == 0)
		table_cell(t, COLOUR_DIM, "-");
	else
		table_cell(t, colour, "%.*fms", trip_us < 9950 ? 1 : 0, trip_us / 1e3);
}

/* Adds a member's row. An empty version means that there is no report from that member. */
static void status_row(struct table *t, const struct overview *v, const struct overview_member *m,
		       const struct ctl_options *o)
{
	const struct member_report *r = &m->report;
	const bool verbose = o->verbose;
	bool up = overview_is_up(m);
	enum colour plain = up ? COLOUR_NONE : COLOUR_DIM;
	enum colour health = status_is_unhealthy(m) ? COLOUR_YELLOW : COLOUR_GREEN;
	char size[QUANTITY_TEXT_BYTES];

	table_cell(t, COLOUR_NONE, "%s", m->who.name);
	const int64_t percent = overview_catch_up_percent(v, m);
	if (up && !verbose && percent != OVERVIEW_UNKNOWN)
		table_cell(t, COLOUR_YELLOW, "catching up, %" PRId64 "%%", percent);
	else
		table_cell(t, up ? health : COLOUR_RED, up ? "up" : "down");
	table_cell(t, up && m->id == v->leader ? COLOUR_BOLD : plain, "%s", overview_role(v, m));
	if (verbose) {
		status_number_cell(t, plain, overview_lag(v, m), "");
		status_number_cell(t, COLOUR_YELLOW, percent, "%");
		status_clock_cell(t, m->clock_ahead_ns);
	} else {
		table_cell(t, plain, "%s", r->consistency[0] ? r->consistency : "-");
	}
	table_cell(t, plain, "%s", r->version[0] ? r->version : "-");
	if (verbose)
		table_cell(t, plain, "%s",
			   r->version[0] ? quantity_size_text(r->data_bytes, size) : "-");
	table_cell(t, r->disk_free_bytes < r->disk_bytes / 10 ? COLOUR_YELLOW : plain, "%s",
		   r->disk_bytes ? quantity_size_text(r->disk_free_bytes, size) : "-");
	if (verbose) {
		const int64_t heard_s =
			m->heard_ns == OVERVIEW_UNKNOWN ? OVERVIEW_UNKNOWN : m->heard_ns / NS_PER_S;
		status_number_cell(t, COLOUR_NONE, heard_s, "s");
		status_round_trip_cell(t, plain, r->majority_us);
	}
	table_row(t);
}

/* Prints the members, and a note for each with a problem. */
static void status_table(const struct overview *v, const struct ctl_options *o)
{
	struct table t = table_begin(
		o->verbose ? "NAME STATE ROLE >LAG >CATCH-UP >CLOCK VERSION >DATA >FREE >HEARD >RTT"
			   : "MEMBER STATE ROLE READS VERSION >FREE");
	struct table notes = table_begin(NULL);
	bool needs_gap = o->verbose;

	t.aligned = true; /* Even in a pipe. */
	for (unsigned i = 0; i < v->count; i++)
		status_row(&t, v, &v->members[i], o);
	table_end(&t);
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		const char *reason = overview_down_reason(v, m);
		if (!status_is_unhealthy(m) && !*reason)
			continue;
		if (needs_gap)
			putchar('\n');
		needs_gap = false;
		char health[512];
		snprintf(health, sizeof(health), "%s", m->report.health);
		if (*reason)
			table_cell(&notes, COLOUR_RED, "%s: down: %s", m->who.name, reason);
		else
			table_cell(&notes, COLOUR_YELLOW, "%s: %s", m->who.name,
				   paste_add_node(health, sizeof(health) - STORE_NAME_MAX - 2));
		table_row(&notes);
	}
	table_end(&notes);
}

/* --- JSON output: a field is null if its value is unknown; only a down member has "reason" --- */

static void status_set_text(json_t *object, const char *name, const char *text)
{
	json_object_set_new(object, name, ctl_json_string_or_null(text));
}

static void status_set_number(json_t *object, const char *name, int64_t number, int64_t unit)
{
	json_object_set_new(object, name,
			    number == OVERVIEW_UNKNOWN ? json_null() : json_integer(number / unit));
}

static void status_set_round_trip(json_t *object, const char *name, int64_t trip_us)
{
	status_set_number(object, name, trip_us ? trip_us : OVERVIEW_UNKNOWN, 1);
}

/* Unknown values become null. An empty version means that there is no report from the member. */
static json_t *status_member_json(const struct overview *v, const struct overview_member *m)
{
	const struct member_report *r = &m->report;
	json_t *object = json_pack("{s:o}", "id", ctl_json_hex(m->id));

	status_set_text(object, "name", m->who.name);
	status_set_text(object, "address", m->who.address);
	status_set_text(object, "state", overview_is_up(m) ? "up" : "down");
	status_set_text(object, "role", overview_role(v, m));
	status_set_text(object, "health", status_health(m));
	status_set_text(object, "health_code",
			*status_health(m) ? health_name(r->health_code) : "");
	status_set_number(object, "revision",
			  r->version[0] ? (int64_t)r->revision : OVERVIEW_UNKNOWN, 1);
	status_set_number(object, "lag", overview_lag(v, m), 1);
	status_set_number(object, "catch_up_percent", overview_catch_up_percent(v, m), 1);
	status_set_number(object, "clock_offset_ms", m->clock_ahead_ns, NS_PER_MS);
	status_set_text(object, "version", r->version);
	status_set_number(object, "data_bytes",
			  r->version[0] ? (int64_t)r->data_bytes : OVERVIEW_UNKNOWN, 1);
	status_set_number(object, "disk_free_bytes",
			  r->disk_bytes ? (int64_t)r->disk_free_bytes : OVERVIEW_UNKNOWN, 1);
	status_set_number(object, "disk_bytes",
			  r->disk_bytes ? (int64_t)r->disk_bytes : OVERVIEW_UNKNOWN, 1);
	status_set_number(object, "heard_ms", m->heard_ns, NS_PER_MS);
	status_set_round_trip(object, "round_trip_us",
			      member_report_link(&overview_self(v)->report, m->id).round_trip_us);
	status_set_round_trip(object, "majority_round_trip_us", r->majority_us);
	if (!overview_is_up(m))
		status_set_text(object, "reason", overview_down_reason(v, m));
	return object;
}

static json_t *status_json(const struct overview *v, const struct followers *followers)
{
	const char *leader = "";
	json_t *members = json_array();

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		if (m->id == v->leader)
			leader = m->who.name;
		json_array_append_new(members, status_member_json(v, m));
	}
	json_t *object = json_pack("{s:o}", "cluster_id", ctl_json_hex(v->cluster_id));
	status_set_text(object, "node", v->node);
	status_set_text(object, "leader", leader);
	json_object_set_new(object, "members", members);
	followers_add_json(followers, v, object);
	return object;
}

/* --- fetching the status --- */

/* Fetches the status of all members from one node. The function prefers an endpoint that knows a
 * leader, because a partitioned node reports all other members as down. If it returns false, `call`
 * holds the error. Otherwise call->endpoint is the node whose status was fetched. */
static bool status_fetch(struct ctl *ctl, struct client_call *call, struct overview *v)
{
	const struct rpc_request r = {.type = REQUEST_MEMBER_LIST, .wants_report = true};
	int count = (int)client_endpoints(ctl->client);
	int answered = CLIENT_ANY;

	for (int i = 0; i < count; i++) {
		client_call_done(call);
		if (ctl_call_interruptible(ctl, call, &r) != 0)
			break;
		if (call->response.error == 0 && overview_decode(call->response.text, v) == 0)
			answered = call->endpoint;
		if (answered != CLIENT_ANY && v->leader != 0)
			break;
		call->endpoint = (call->endpoint + 1) % count;
	}
	if (answered != CLIENT_ANY)
		call->endpoint = answered;
	return answered != CLIENT_ANY;
}

static int status_unreachable(const struct ctl_options *o)
{
	if (o->json)
		ctl_json_print_line(json_pack("{s:s, s:[], s:n, s:n, s:n, s:[], s:n}", "verdict",
					      verdicts[VERDICT_DOWN].name, "pending_rollbacks",
					      "cluster_id", "node", "leader", "members",
					      "history_bytes"));
	return verdicts[VERDICT_DOWN].exit_status;
}

static int status_report_failure(struct ctl *ctl, const struct client_call *call)
{
	if (call->error && node_config_report_stopped(ctl->options->endpoints))
		return CTL_NO_ANSWER;
	if (call->error || call->response.error)
		return ctl_report_failure(ctl, call);
	return ctl_refuse(
		"status: the node's answer is malformed; if it is older than 0.9.0, upgrade "
		"and restart it");
}

/* Prints the pending rollback of an unconfirmed revision, or appends it to `list` unless that is
 * NULL. The path and the deadline are missing if the node could not read its drafts. */
static void status_rollback(struct span status, uint64_t revision, json_t *list)
{
	char name[32], line[512], when[TIMESTAMP_BYTES] = "its deadline", *rest;

	snprintf(name, sizeof(name), "rollback_%" PRIu64, revision);
	ctl_status_field(status, name, line, sizeof(line));
	escape_message(line);
	const int64_t deadline_ns = strtoll(line, &rest, 10);
	const char *path = *rest ? rest + 1 : NULL;
	const char *shown = !path ? "" : *path ? path : "/";
	if (path)
		terminal_format_time(deadline_ns, when);
	if (list)
		json_array_append_new(list,
				      json_pack("{s:s?, s:o, s:o}", "path", path, "revision",
						ctl_json_u64(revision), "deadline",
						path ? ctl_json_time(deadline_ns) : json_null()));
	else if (path && deadline_ns < clock_wall_ns())
		printf("\n%s: the rollback of revision %" PRIu64 " has been due since %s.\n"
		       "It needs a quorum, and free space.\n",
		       shown, revision, when);
	else
		printf("\n%s%srevision %" PRIu64 " is unconfirmed, and will be rolled back at %s.\n"
		       "To keep it, run `tallyctl confirm %" PRIu64 "%s`.\n",
		       shown, path ? ": " : "", revision, when, revision, paste_node());
}

/* Asks the node for its status text, which has the size of its history. STATUS_ROLLBACKS adds the
 * pending rollbacks. After a failure, the text of the response has neither. */
static void status_fetch_details(struct ctl *ctl, struct client_call *call)
{
	const struct rpc_request r = {.type = REQUEST_STATUS, .detail = STATUS_ROLLBACKS};

	client_call_done(call); /* Frees the previous response, so that `call` can be reused. */
	ctl_call_interruptible(ctl, call, &r);
}

/* Shows each pending rollback in the response of status_fetch_details, or adds it to `list`. */
static void status_rollbacks(const struct client_call *call, json_t *list)
{
	char revisions[512] = "", *at = revisions;

	ctl_status_field(call->response.text, "unconfirmed", revisions, sizeof(revisions));
	for (uint64_t revision; (revision = strtoull(at, &at, 10)) != 0;)
		status_rollback(call->response.text, revision, list);
}

/* Shows the size of the history from the response of status_fetch_details, or sets it in
 * `object` unless that is NULL. */
static void status_history(const struct client_call *call, json_t *object)
{
	char digits[24], size[QUANTITY_TEXT_BYTES];
	uint64_t bytes = 0;

	ctl_status_field(call->response.text, "history_bytes", digits, sizeof(digits));
	const bool known = ctl_number_parse(digits, &bytes);
	if (object)
		json_object_set_new(object, "history_bytes",
				    known ? ctl_json_u64(bytes) : json_null());
	else if (known)
		printf("\nThe history takes about %s.\n", quantity_size_text(bytes, size));
}

/* Writes the short verdict of a healthy cluster, in which `count` copies are in sync. */
static void status_count_healthy(size_t count, const struct overview *v, char *text, size_t size)
{
	char copies[64] = "";

	if (count > 0)
		snprintf(copies, sizeof(copies), ", and %zu %s in sync", count,
			 count == 1 ? "copy is" : "copies are");
	snprintf(text, size, "Healthy: %u %s up%s.", v->count,
		 v->count == 1 ? "member is" : "members are", copies);
}

/* Prints the start of a sentence such as "Last backup: 7 hours ago". */
static void status_print_age(const char *what, int64_t time_s)
{
	const int64_t age = MAX(clock_wall_ns() / NS_PER_S - time_s, 0);
	const int64_t n = age / (age < 60 ? 1 : age < 3600 ? 60 : age < 86400 ? 3600 : 86400);
	const char *unit = age < 60      ? "second"
			   : age < 3600  ? "minute"
			   : age < 86400 ? "hour"
					 : "day";

	printf("Last %s: %" PRId64 " %s%s ago", what, n, unit, n == 1 ? "" : "s");
}

/* Prints the last change and backup, and the size of the history from the node's `status`. */
static void status_print_activity(struct ctl *history, const struct overview *v, struct span status)
{
	const struct overview_member *backup = overview_last_backup(v);
	const uint64_t bytes = ctl_status_number(status, "history_bytes");
	struct changes log = {.limit = 1};
	char text[256];

	/* The log leaves out the changes of cut files, so a newer one may be missing. */
	if (history && changes_fetch(history, &log) == CTL_DONE && log.count > 0 &&
	    cuts_all_end_by(history, log.path, log.all[0].revision[NEW])) {
		status_print_age("change", log.all[0].time_ns / NS_PER_S);
		struct author a = changes_with_names(&log.all[0].author);
		const char *user = a.login[0] ? a.login : a.user;
		snprintf(text, sizeof(text), ", by %s on %s. ", *user ? user : "-", a.node);
		terminal_print_content(span_of_string(text));
	}
	changes_done(&log);
	if (backup->report.backup_s)
		status_print_age("backup", (int64_t)backup->report.backup_s);
	printf(backup->report.backup_s ? ", on %s." : "Last backup: none reported.",
	       backup->who.name);
	const int digits = (int)strlen(quantity_size_text(bytes, text)) - 1;
	printf(bytes ? " History: %.*s %s%s.\n" : "\n", digits, text, text + digits,
	       bytes < 1024 ? "" : "iB");
}

/* Says what keeps an upgraded cluster from giving files to names instead of numbers. */
static void status_print_owners(struct span status)
{
	static const char waits[] = "numbers, until ";
	char owners[256];

	ctl_status_field(status, "owners", owners, sizeof(owners));
	if (strncmp(owners, waits, strlen(waits)) == 0)
		printf("\nThe owners of files go by %s.\n", owners);
}

static void status_print_text(struct ctl *ctl, struct client_call *call, const struct overview *v,
			      const struct followers *followers)
{
	status_fetch_details(ctl, call);
	status_table(v, ctl->options);
	if (ctl->options->verbose)
		status_history(call, NULL);
	followers_print(followers, FOLLOWERS_COPIES);
	if (!ctl->options->verbose)
		status_print_activity(followers->history, v, call->response.text);
	followers_print(followers, FOLLOWERS_MIRRORS);
	status_print_owners(call->response.text);
	status_rollbacks(call, NULL);
}

/* Prints the status, with the mirrors that `endpoint` knows. */
static int status_print(struct ctl *ctl, int endpoint, struct overview *v)
{
	struct client_call call = {.endpoint = endpoint, .no_failover = true};
	struct followers followers;
	char summary[256];
	const bool json = ctl->options->json;
	enum verdict verdict = status_verdict(v, summary, sizeof(summary));
	int status = CTL_DONE;

	/* Members that answer may still be unable to agree, so let a majority confirm a read. */
	if (verdict == VERDICT_HEALTHY && v->count > 1) {
		client_call(ctl->client, &call, &(struct rpc_request){.type = REQUEST_HEALTH});
		const bool late = call.error || call.response.error == -ETIMEDOUT;
		status_fetch(ctl, &call, v);
		verdict = status_verdict(v, summary, sizeof(summary));
		if (late && verdict != VERDICT_DOWN && call.endpoint == endpoint) {
			verdict = VERDICT_DOWN;
			snprintf(summary, sizeof(summary), "Down: no majority answered in time.");
		}
		endpoint = call.endpoint;
	}
	followers_fetch(ctl, &call, v, &followers);
	if (verdict == VERDICT_HEALTHY && followers.problem[0]) {
		verdict = VERDICT_DEGRADED;
		snprintf(summary, sizeof(summary), "%s", followers.problem);
	}
	if (verdict == VERDICT_HEALTHY && !ctl->options->verbose && !followers.of_mirror)
		status_count_healthy(followers.copies_in_sync, v, summary, sizeof(summary));
	json_t *rollbacks = json_array();
	json_t *object = json_pack("{s:s, s:o}", "verdict", verdicts[verdict].name,
				   "pending_rollbacks", rollbacks);
	if (!json)
		status_print_verdict(ctl, endpoint, v, verdict, summary);
	else if (verdict != VERDICT_HEALTHY && !given.watch)
		ctl_message("%s", summary);
	if (strcmp(overview_self(v)->report.role, "mirror") == 0) {
		status = followers_print_mirror(ctl, &call, &followers, object);
	} else if (json) {
		json_object_update_new(object, status_json(v, &followers));
		status_fetch_details(ctl, &call);
		status_rollbacks(&call, rollbacks);
		status_history(&call, object);
	} else {
		status_print_text(ctl, &call, v, &followers);
	}
	if (json && status == CTL_DONE)
		ctl_json_print_line(json_incref(object));
	json_decref(object);
	followers_done(&followers);
	client_call_done(&call);
	return status == CTL_DONE ? verdicts[verdict].exit_status
				  : status_unreachable(ctl->options);
}

/* Starts a new screen of `status --watch`. `v` is NULL if no node has answered. */
static void status_title(const struct overview *v, bool first)
{
	char when[TIMESTAMP_BYTES];

	terminal_format_time(time(NULL) * NS_PER_S, when);
	const char *separator = first ? "" : "\n";
	printf("%s%s%s%s\n", terminal_capable(STDOUT_FILENO) ? CLEAR_SCREEN : separator, when,
	       v ? ", as seen by " : "", v ? v->node : "");
	if (!v)
		fflush(stdout);
}

/* Prints the status once, or every second with --watch, which gives up if the first fetch fails. */
static int status_members(struct ctl *ctl)
{
	static char screen[16384];
	bool watch = given.watch;
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct overview v;
	int status = CTL_DONE;

	/* Buffer each screen and write it in one go, so that the terminal does not flicker. */
	setvbuf(stdout, screen, _IOFBF, sizeof(screen));
	if (watch)
		ctl_catch_interrupts();
	for (bool first = true; !ctl_interrupted(); first = false) {
		bool found = status_fetch(ctl, &call, &v);
		if (ctl_interrupted())
			break;
		if (found)
			followers_refresh(ctl, call.endpoint, &v);
		if (watch && !ctl->options->json && (found || !first))
			status_title(found ? &v : NULL, first);
		status = found ? status_print(ctl, call.endpoint, &v)
			       : status_report_failure(ctl, &call);
		if (!found && status == CTL_NO_ANSWER)
			status = status_unreachable(ctl->options);
		if (!watch || (first && !found) || fflush(stdout) != 0)
			break;
		ctl_pause(WATCH_MS);
	}
	client_call_done(&call);
	return ctl_interrupted() ? CTL_DONE : status;
}

static int ctl_status(struct ctl *ctl)
{
	if (given.watch + given.health + given.hash + given.raw > 1)
		return ctl_misuse("status: give only one of --watch, --health, --hash and --raw");
	if (given.health)
		return status_endpoints(ctl, REQUEST_HEALTH);
	if (given.hash)
		return status_endpoints(ctl, REQUEST_HASH);
	return given.raw ? status_endpoints(ctl, REQUEST_STATUS) : status_members(ctl);
}

static int status_without_node(struct ctl *ctl)
{
	return given.health || given.hash || given.raw ? CTL_USAGE
						       : status_unreachable(ctl->options);
}

static const struct ctl_option status_options[] = {
	{"watch", NULL, "refresh every second until you interrupt it", OWN(given.watch)},
	{"health", NULL, "check that each endpoint can serve; exit with 1 if one can't",
	 OWN(given.health)},
	{"hash", NULL, "print each endpoint's data hash, revision and log index", OWN(given.hash)},
	{"raw", NULL, "print each endpoint's @status file, without using the mount",
	 OWN(given.raw)},
	{"verbose", NULL, "also show lag, clocks and sizes, and each copy on each machine",
	 FIELD(verbose)},
	{0},
};
const struct ctl_command status_command = {
	.name = "status",
	.arguments = "",
	.options = status_options,
	.run = ctl_status,
	.without_node = status_without_node,
	.heading = "Find faults",
	.everyday = true,
	.summary = "show the health of the cluster and of each member",
	.help = "Says whether the cluster is healthy, and shows the members, the copies, any\n"
		"problems, and the last change and backup.\n"
		"Any node can answer, even without a leader. The exit status is 0 if the cluster\n"
		"is healthy, 1 if it is degraded, and 3 if it is down or if no node answers.\n",
	.example = "  tallyctl status --watch\n",
};
