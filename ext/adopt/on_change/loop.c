/* The main loop of `on-change` and of a copy's service: calls a handler once changed files have
 * stayed unchanged for a quiet period. In a rollout (--rolling), machines take turns, and a failure
 * records a stop that holds back the others until the next change.
 *
 * The watch is a position in the history, so no change is lost while a command runs or the cluster
 * is down. An endpoint that reports no changes may be lagging or partitioned. So a linearizable
 * read confirms the quiet period before each run. l->changed is the newest revision that still
 * needs a run, or 0, and l->next is the next revision to read. */
#include "ext/adopt/on_change/loop.h"

#include "base/clock.h"
#include "cmd/tallyctl/paste.h"
#include "store/command/author.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define LOG_PAGE 256
#define RETRY_MS 100
#define POLL_MS 2000
/* The node treats a request that waits for 0 ms as a new watch. */
#define WAIT_MS_SHORTEST 1
/* A stream of publishes causes one run in this time. The command may restart a unit, and systemd
 * allows five starts in ten seconds by default. */
#define PUBLISH_DELAY_MAX_NS (3 * NS_PER_S)
/* Ordinary writes postpone a run by at most this time, or by this many quiet periods if that is
 * longer. Otherwise a file that is touched constantly would hold back all changes. */
#define WRITES_DELAY_MAX_NS (20 * NS_PER_S)
#define WRITES_DELAY_SETTLES 5
/* A stream of ordinary writes causes one lookup in the history in this time. */
#define LOOKUP_PAUSE_NS (100 * NS_PER_MS)
/* An idle loop with one endpoint checks for a quorum after this many times --timeout. */
#define QUORUM_CHECK_TIMEOUTS 2
/* A loop that runs once waits at most this long for its turn. */
#define TURN_WAIT_NS (1800 * NS_PER_S)
/* With --rolling, a machine checks at these intervals whether it may run the command: while another
 * machine runs it, and after it has failed on a machine. */
#define TURN_POLL_NS (200 * NS_PER_MS)
#define STOP_POLL_NS NS_PER_S

static __attribute__((format(printf, 2, 3))) void loop_print(const struct change_loop *l,
							     const char *format, ...)
{
	char text[2 * PATH_MAX];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	ctl_message("%s: %s", l->handler->name, text);
}

/* Marks `revision` as pending, and restarts the quiet period. */
static void loop_mark_pending(struct change_loop *l, uint64_t revision)
{
	l->changed = revision;
	l->settled_ns = clock_mono_ns() + l->settle_ns;
	l->limit_ns = 0;
}

/* Does the same for an ordinary write, but only up to the limit that the first write has set. */
static void loop_note_write(struct change_loop *l, uint64_t revision, int64_t now_ns)
{
	if (!l->limit_ns)
		l->limit_ns =
			now_ns + MAX(WRITES_DELAY_MAX_NS, WRITES_DELAY_SETTLES * l->settle_ns);
	l->changed = revision;
	if (now_ns + l->settle_ns <= l->limit_ns) {
		l->settled_ns = now_ns + l->settle_ns;
	} else if (l->settled_ns < l->limit_ns) {
		loop_print(l, "the files keep changing, so not waiting for a quiet period");
		l->settled_ns = l->limit_ns;
	}
}

/* Schedules a run. It is no change, so it must not resume a stopped rollout. `missed` makes the
 * loop look up the last real change before it asks for its turn; until then, 1 is a placeholder. */
void change_loop_request(struct change_loop *l)
{
	l->missed = l->rolls;
	loop_mark_pending(l, l->missed ? MAX(l->changed, 1) : l->next - 1);
}

/* Moves the watch past revisions that cannot be read. The gap counts as a change, because an extra
 * run of the user's command is safer than a missed run. */
static void loop_skip_to(struct change_loop *l, uint64_t next, const char *why)
{
	loop_print(l, "%s; treating that as a change", why);
	l->next = next;
	l->sub = 0;
	/* After a restore, the current revision can be lower than before. */
	l->changed = MIN(l->changed, next - 1);
	l->seen = next - 1;
	l->handled = 0;
	change_loop_request(l);
}

/* Sends a request. Returns true if l->call holds a successful response. A failure is fatal before
 * the watch has begun and in a one-shot loop. Otherwise it warns once, and the caller retries. */
static bool loop_call(struct change_loop *l, const struct rpc_request *r)
{
	client_call_done(&l->call);
	int rc = ctl_call_interruptible(l->ctl, &l->call, r);
	if (ctl_interrupted())
		return false;
	if (rc == 0 && l->call.response.error == 0)
		return true;
	if (rc == 0 && l->call.response.error == -ENODATA) {
		if (r->type == REQUEST_WATCH)
			loop_skip_to(l, l->call.response.revision,
				     "history was compacted before it was read");
	} else if (l->next == 0 || l->once) {
		l->status = ctl_report_failure(l->ctl, &l->call);
	} else {
		/* Retry the request after any error. Even the node's data directory is missing
		 * while the node is being restored. */
		if (!l->unanswered) {
			ctl_report_failure(l->ctl, &l->call);
			loop_print(l, "waiting for the cluster");
		}
		l->unanswered = true;
		l->call.endpoint = CLIENT_ANY;
		ctl_pause(RETRY_MS);
	}
	return false;
}

/* Returns true if an event calls for a run. `to` is the new key of a rename, or else empty. */
static bool loop_event_triggers_run(const struct change_loop *l, struct span key, struct span to)
{
	return l->handler->counts(l, key) || (to.size > 0 && l->handler->counts(l, to));
}

/* Returns the author of `revision`, which is zeroed if the log does not tell. */
static struct author loop_read_author(struct change_loop *l, uint64_t revision)
{
	struct rpc_request r = {
		.type = REQUEST_LOG, .flags = REQUEST_SERIAL, .rev = revision, .limit = 1};
	struct client_call call = {.endpoint = l->call.endpoint};
	struct author author = {0};

	if (ctl_call_interruptible(l->ctl, &call, &r) == 0 && call.response.kvs_count > 0 &&
	    call.response.kvs[0].mod_revision == revision)
		author = log_event_decode(&call.response.kvs[0]).author;
	client_call_done(&call);
	return author;
}

/* Returns true if the history shows that a publish, rollback or undo has made the revision. */
static bool loop_is_publish(struct change_loop *l, uint64_t revision)
{
	if (clock_mono_ns() < l->lookup_ns)
		return false;
	const struct author author = loop_read_author(l, revision);
	if (!author.own_save)
		l->lookup_ns = clock_mono_ns() + LOOKUP_PAUSE_NS;
	return author.own_save;
}

/* Schedules the run for a change. A publish is complete, so a copy installs it immediately, unless
 * it closely follows another change. It never shortens the quiet period of ordinary writes. */
static void loop_note_change(struct change_loop *l, uint64_t revision)
{
	const int64_t now_ns = clock_mono_ns();

	if (l->fresh && revision == l->changed)
		return;
	if (!l->changed || !l->fresh)
		l->latest_ns = now_ns + PUBLISH_DELAY_MAX_NS;
	l->fresh = true;
	if (!l->copy_id || !loop_is_publish(l, revision)) {
		loop_note_write(l, revision, now_ns);
		return;
	}
	if (!l->changed && now_ns > MAX(l->calm_ns, l->settled_ns))
		l->latest_ns = now_ns;
	l->changed = revision;
	l->settled_ns = MAX(l->settled_ns, MIN(now_ns + l->settle_ns, l->latest_ns));
}

/* Reads the next changes from the watch, waiting at most `wait_ms`. l->seen tracks the revision to
 * report to `publish --wait`. On a mirror with only part of the path, every revision counts. */
static bool loop_read(struct change_loop *l, uint64_t wait_ms)
{
	const struct rpc_request r = {.type = REQUEST_WATCH,
				      .flags = REQUEST_PREFIX,
				      .key = l->key,
				      .rev = l->next,
				      .sub = l->sub,
				      .wait_ms = wait_ms};
	const struct response *answer = &l->call.response;
	if (!loop_call(l, &r))
		return false;
	for (uint32_t i = 0; i < answer->kvs_count; i++)
		if (loop_event_triggers_run(l, answer->kvs[i].key, answer->kvs[i].renamed_to))
			loop_note_change(l, answer->kvs[i].mod_revision);
	if (answer->kvs_count > 0)
		l->seen = answer->kvs[answer->kvs_count - 1].mod_revision;
	else if (l->next == 0 || l->partial)
		l->seen = answer->revision - 1;
	l->next = answer->revision;
	l->sub = (uint32_t)answer->next_sub;
	return true;
}

/* Requests a run if reads of the mount have failed since the last check, because a service may have
 * mistaken such an error for a missing file. */
static void loop_check_reads(struct change_loop *l, const struct response *status)
{
	const uint64_t count = ctl_status_number(status->text, "failed_reads");

	if (l->next != 0 && !l->changed &&
	    count > (status->mount_id == l->mount ? l->failed_reads : 0)) {
		loop_print(l, "some reads of the mount have failed; treating that as a change");
		change_loop_request(l);
	}
	l->failed_reads = count;
}

/* Returns true if the node is a mirror that may have only a part of the watched path. */
static bool loop_is_partial(const struct change_loop *l, struct span status)
{
	char paths[4 * PROTOCOL_KEY_MAX], below[PROTOCOL_KEY_MAX + 2];

	if (l->key.size == 0)
		return ctl_status_is_mirror(status);
	ctl_status_field(status, "paths", paths, sizeof(paths));
	snprintf(below, sizeof(below), "%.*s/", (int)l->key.size, (const char *)l->key.data);
	return strstr(paths, below);
}

/* Fetches the node's status, or returns false. A new mount or cluster can schedule a run. */
bool change_loop_check_node(struct change_loop *l)
{
	const struct response *answer = &l->call.response;
	if (!loop_call(l, &(struct rpc_request){.type = REQUEST_STATUS, .detail = STATUS_MOUNT_ID}))
		return false;
	if (l->rolls && ctl_status_is_mirror(answer->text)) {
		loop_print(l,
			   "this machine is a mirror, so it can't take turns: omit --rolling, or "
			   "run this on a member");
		l->status = CTL_REFUSED;
		return false;
	}
	l->partial = loop_is_partial(l, answer->text);
	if (l->handler->reads_mount)
		loop_check_reads(l, answer);
	if (l->handler->reads_mount && answer->mount_id != l->mount) {
		l->mount = answer->mount_id;
		loop_mark_pending(l, l->changed ? l->changed : l->ran);
		if (l->mount == PROTOCOL_UNMOUNTED)
			loop_print(l, "waiting for the mount");
	}
	l->ran = 0;
	uint64_t id = ctl_status_cluster_id(answer->text);
	if (id && l->cluster_id && id != l->cluster_id)
		loop_skip_to(l, answer->revision + 1, "the cluster was restored or recovered");
	if (id)
		l->cluster_id = id;
	return true;
}

/* Reads the watch up to the newest committed revision, which a linearizable GET finds. Returns true
 * if the mount is up and no new change has appeared, which would have moved l->settled_ns away
 * from the caller's earlier value `settled_ns`. */
static bool loop_is_quiet(struct change_loop *l, int64_t settled_ns)
{
	const struct rpc_request r = {.type = REQUEST_GET,
				      .flags = REQUEST_PREFIX | REQUEST_KEYS_ONLY,
				      .key = l->key,
				      .limit = 1};
	if (!loop_call(l, &r))
		return false;
	uint64_t newest = l->call.response.revision;
	l->quorum_check_ns = clock_mono_ns() + QUORUM_CHECK_TIMEOUTS * l->ctl->options->timeout_ns;
	if (l->unanswered) {
		loop_print(l, "the cluster is reachable again");
		l->unanswered = false;
		/* Restart the quiet period before the next run, because writers that the outage has
		 * blocked may continue now. */
		loop_mark_pending(l, l->changed);
	}
	if (l->next > newest + 1)
		loop_skip_to(l, newest + 1, "the cluster was restored to an earlier revision");
	while (l->next <= newest)
		if (!loop_read(l, WAIT_MS_SHORTEST))
			return false;
	/* Check the node's mount and cluster ID again, because the node may have restarted while
	 * the watch was read. */
	if (l->changed && !change_loop_check_node(l))
		return false;
	if (l->mount == PROTOCOL_UNMOUNTED)
		ctl_pause(RETRY_MS);
	return l->mount != PROTOCOL_UNMOUNTED && l->settled_ns == settled_ns;
}

bool change_loop_is_quiet(struct change_loop *l)
{
	const int64_t settled_ns = l->settled_ns; /* The node's status can postpone the run too. */

	return change_loop_check_node(l) && loop_is_quiet(l, settled_ns);
}

void change_loop_end_run(struct change_loop *l, bool succeeded)
{
	if (succeeded)
		rolling_lift_stop(&l->rolling);
	else
		loop_print(l,
			   "revision %" PRIu64
			   ": the rollout is paused on all machines until the next change",
			   l->changed);
}

bool change_loop_is_paused(const struct change_loop *l)
{
	return l->changed && l->last_verdict == ROLLING_STOPPED &&
	       l->verdict_revision == l->changed;
}

/* Says that a failure on another machine holds this one back, and how to resume. */
static void loop_print_rollout_stop(const struct change_loop *l)
{
	const struct rolling *r = &l->rolling;

	if (l->ctl->options->json && !l->once) {
		json_t *event = json_pack("{s:o, s:s, s:i}", "revision", ctl_json_u64(l->changed),
					  "event", "stopped", "exit_status", CTL_REFUSED);
		json_object_set_new(event, "node", ctl_json_string_or_null(r->failed));
		json_object_set_new(event, "lease", ctl_json_hex(r->stop));
		ctl_json_print_line(event);
		fflush(stdout);
		return;
	}
	loop_print(l,
		   "revision %" PRIu64 ": stopped, because the run on %s failed or did not finish; "
		   "change the files again, or resume with `tallyctl lease revoke %016" PRIx64
		   "%s`",
		   l->changed, r->failed[0] ? r->failed : "another machine", r->stop, paste_node());
}

/* Stores the last change that the history has in *found, if any. Returns false after a failure. */
static bool loop_search_log(struct change_loop *l, uint64_t *found)
{
	struct rpc_request r = {
		.type = REQUEST_LOG, .key = l->key, .rev = l->next - 1, .limit = LOG_PAGE};
	const struct response *page = &l->call.response;

	do {
		if (!loop_call(l, &r))
			return false;
		for (uint32_t i = 0; i < page->kvs_count && !*found; i++) {
			const struct log_event e = log_event_decode(&page->kvs[i]);
			if (loop_event_triggers_run(l, e.key, e.to))
				*found = e.revision;
		}
	} while (!*found && log_request_advance(&r, page));
	return true;
}

/* Raises *found to the revision of the newest watched file. Returns false after a failure. */
static bool loop_search_files(struct change_loop *l, uint64_t *found)
{
	char from[PROTOCOL_KEY_MAX];
	struct rpc_request r = {
		.type = REQUEST_GET, .flags = REQUEST_PREFIX | REQUEST_KEYS_ONLY, .key = l->key};
	const struct response *page = &l->call.response;

	while (loop_call(l, &r)) {
		for (uint32_t i = 0; i < page->kvs_count; i++)
			if (l->handler->counts(l, page->kvs[i].key))
				*found = MAX(*found, page->kvs[i].mod_revision);
		if (!(page->flags & PROTOCOL_MORE) || page->next.size == 0)
			return true;
		span_copy(from, page->next);
		r.from = (struct span){from, page->next.size};
	}
	return false;
}

/* Sets l->changed to the last change in the history, or else to the newest file. A compacted
 * deletion leaves no trace, so it can't resume a stopped rollout. Returns false after a failure. */
static bool loop_find_last(struct change_loop *l)
{
	uint64_t found = 0;

	if (!loop_search_log(l, &found) || (!found && !loop_search_files(l, &found)))
		return false;
	l->changed = MAX(l->changed, found);
	l->missed = false;
	return true;
}

/* Calls the handler if it is this machine's turn. Otherwise the change stays pending, and the main
 * loop retries. */
static void loop_act_in_turn(struct change_loop *l)
{
	if (l->missed && !loop_find_last(l))
		return;
	/* No stop holds back an `urgent` revision. The rollback of `publish --confirm` is one, as
	 * the operator may be locked out (of SSH, say), and unable to resume the rollout. This is
	 * safe only for a copy, which restores its files if the rollback fails here too. */
	if (l->copy_id && loop_read_author(l, l->changed).undoes_unconfirmed)
		l->rolling.urgent = l->changed;
	enum rolling_verdict verdict = rolling_try_turn(&l->rolling, l->cluster_id, l->changed);
	bool is_new_verdict = verdict != l->last_verdict || l->changed != l->verdict_revision;

	l->last_verdict = verdict;
	l->verdict_revision = l->changed;
	if (verdict == ROLLING_GO) {
		l->handler->handle(l);
		rolling_end_turn(&l->rolling);
		return;
	}
	if (is_new_verdict && verdict == ROLLING_STOPPED)
		loop_print_rollout_stop(l);
	else if (is_new_verdict)
		loop_print(l, "revision %" PRIu64 ": waiting for this machine's turn", l->changed);
	if (l->once && verdict == ROLLING_STOPPED)
		l->status = CTL_REFUSED;
	l->settled_ns =
		clock_mono_ns() + (verdict == ROLLING_STOPPED ? STOP_POLL_NS : TURN_POLL_NS);
}

/* Returns the timeout for the next long poll, which ends no later than the quiet period. */
static uint64_t loop_wait_ms(const struct change_loop *l)
{
	uint64_t most_ms = MIN(ctl_watch_wait_ms(l->ctl), l->handler->poll ? POLL_MS : UINT64_MAX);
	int64_t left_ns = l->settled_ns - clock_mono_ns();
	uint64_t left_ms = left_ns > 0 ? (uint64_t)left_ns / NS_PER_MS + 1 : WAIT_MS_SHORTEST;
	return l->changed && left_ms < most_ms ? left_ms : most_ms;
}

/* Reports the loop's outcome to the node. A problem stays reported until the next run has ended, so
 * that a retry does not interrupt an alert. A node that fails reads, for example because it is full
 * and has fallen behind, may be missing changes, so the loop then counts as waiting. */
static void loop_report_outcome(struct change_loop *l)
{
	const bool waits = l->outcome == COPY_REPORT_OK && (l->changed || l->unanswered);
	char stop[COPY_REPORT_MESSAGE_MAX];

	if (!l->changed && l->sub == 0)
		l->handled = l->seen;
	l->report.only_installed = l->only_installed;
	if (change_loop_is_paused(l)) {
		snprintf(stop, sizeof(stop), "a failure on %s has paused the rollout",
			 l->rolling.failed[0] ? l->rolling.failed : "another machine");
		outcome_report(&l->report, l->seen, COPY_REPORT_FAILED, stop);
	} else if (l->failed_later) {
		outcome_report_later_failure(&l->report, l->handled, l->message);
	} else {
		outcome_report(&l->report, l->handled, waits ? COPY_REPORT_WAITING : l->outcome,
			       l->message);
	}
}

/* Starts the watch at the current revision. A copy's service waits for a quorum, as after a boot,
 * and reports that it does, because it would otherwise count as stopped. */
static bool loop_start_watch(struct change_loop *l)
{
	const bool is_service = l->copy_id && !l->once;

	while (change_loop_check_node(l)) {
		if (is_service && !l->report.copy_id) {
			outcome_begin(&l->report, l->ctl, l->key, l->copy_id);
			outcome_report(&l->report, 0, COPY_REPORT_WAITING, "");
		}
		if (loop_read(l, 0))
			return true;
		if (!is_service || l->status != CTL_NO_ANSWER)
			return false;
		l->status = CTL_DONE;
		ctl_pause(POLL_MS);
	}
	return false;
}

/* Starts the watch. Unless the loop runs once, it starts reporting too. */
static void loop_begin(struct change_loop *l, const char *shown)
{
	l->call.endpoint = CLIENT_ANY;
	l->rolling = (struct rolling){.ctl = l->ctl, .path = l->key};
	if (!loop_start_watch(l))
		return;
	if (l->initial && !l->changed)
		change_loop_request(l);
	if (l->once)
		return;
	if (!l->copy_id)
		outcome_begin(&l->report, l->ctl, l->key, NULL);
	loop_report_outcome(l);
	loop_print(l, "watching %s", shown);
}

/* Confirms that the watch has missed nothing, like change_loop_is_quiet. An idle loop skips some
 * requests, because each causes about five context switches. It skips the status unless the watch
 * has failed or was retried, since a node must restart to change clusters. With one endpoint, it
 * makes the linearizable read only now and then: there is no other endpoint to fail over to, so a
 * partition would only cause a warning. */
static bool loop_confirm(struct change_loop *l)
{
	if (l->changed || l->handler->reads_mount || l->unanswered || l->call.why[0])
		return change_loop_is_quiet(l);
	if (client_endpoints(l->ctl->client) == 1 && clock_mono_ns() < l->quorum_check_ns)
		return true;
	return loop_is_quiet(l, l->settled_ns);
}

static bool loop_continues(const struct change_loop *l)
{
	return l->status == CTL_DONE && !l->done && !ctl_interrupted();
}

/* Waits for changes once, and calls the handler if the quiet period is over. */
static void loop_step(struct change_loop *l)
{
	if (!loop_read(l, loop_wait_ms(l)))
		return;
	loop_report_outcome(l);
	if (l->changed && clock_mono_ns() < l->settled_ns)
		return;
	/* A publish may get here straight from a long wait, during which the options changed. */
	if (l->changed && l->handler->poll)
		l->handler->poll(l);
	if (!loop_continues(l) || !loop_confirm(l))
		return;
	const bool is_due = l->changed, has_news = is_due && l->fresh;
	if (is_due)
		(l->rolls ? loop_act_in_turn : l->handler->handle)(l);
	if (is_due)
		l->limit_ns = 0;
	if (has_news)
		l->calm_ns = clock_mono_ns() + l->settle_ns;
	loop_report_outcome(l);
	if (l->handler->idle && !ctl_interrupted()) {
		l->handler->idle(l);
		loop_report_outcome(l);
	}
	l->done |= l->once && !l->changed;
}

int change_loop_run(struct change_loop *l, const char *shown)
{
	const int64_t limit_ns = clock_mono_ns() + TURN_WAIT_NS;

	ctl_catch_interrupts();
	loop_begin(l, shown);
	while (loop_continues(l)) {
		loop_step(l);
		if (l->handler->poll)
			l->handler->poll(l);
		if (l->once && loop_continues(l) && clock_mono_ns() > limit_ns) {
			loop_print(l,
				   "timed out waiting for this machine's turn in the rollout: see "
				   "tallyctl status");
			l->status = CTL_NO_ANSWER;
		}
	}
	/* A copy stays on record as stopped until it is unadopted, which sets `done`. */
	outcome_end(&l->report, l->copy_id ? l->done : ctl_interrupted() != 0);
	client_call_done(&l->call);
	return l->status;
}
