/*
 * tallyctl on-change: runs a command when files below a path have changed, and have then stayed
 * unchanged for a quiet period.
 *
 * The watch is a position in the history, so no change is lost while a command runs or the cluster
 * is down. An endpoint that reports no changes may be lagging or partitioned. So a linearizable
 * read confirms the quiet period before each run.
 */
#include "base/clock.h"
#include "cmd/tallyctl/child.h"
#include "cmd/tallyctl/copy/follow.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/on_change/rolling.h"
#include "cmd/tallyctl/mirror/outcome.h"
#include "store/machine/history/change.h"

#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* vim creates and deletes a file of this name, to learn whether it may write to a directory. */
#define VIM_PROBE "4913"
#define LOG_PAGE 256
#define RETRY_MS 100
/* A copy looks for local edits, and retries what was held back, at this interval. */
#define LOOK_NS INT64_C(60000000000)
#define UNREAD_RETRY_MS 1000
/* With --rolling, a machine checks at these intervals whether it may run the command: while another
 * machine runs it, and after it has failed on a machine. */
#define TURN_POLL_NS INT64_C(200000000)
#define STOP_POLL_NS INT64_C(1000000000)

struct on_change {
	struct ctl *ctl;
	struct span key; /* The watched path. An empty key means the whole tree. */
	struct client_call call;
	/* The revision at which the watch continues, or 0 before the watch has begun. */
	uint64_t next;
	/*
	 * The events of revision `next` can span several responses. This is then the sub-revision
	 * at which the watch continues, as the u32 that the next request carries.
	 */
	struct writer sub;
	/* The revision of the last change for which the command has not run yet, or 0. */
	uint64_t changed;
	/* With --rolling, true if the watch has missed revisions, so that `changed` may be too
	 * old. */
	bool missed;
	/*
	 * The revision for which the user's command last ran, or 0. The command runs again if the
	 * node's mount went away or was replaced during that run.
	 */
	uint64_t ran;
	/*
	 * The random ID of the watched node's FUSE mount, from its last status response. A
	 * different ID shows that the mount has changed.
	 */
	uint64_t mount;
	uint64_t cluster_id; /* The ID of the watched cluster, or 0 while it is unknown. */
	int64_t settled_ns;
	/* True while the cluster does not answer. The user has then been warned. */
	bool unanswered;
	/* The exit status of `tallyctl on-change`. Any value but CTL_DONE ends the main loop. */
	int status;
	struct rolling rolling;
	/* With --rolling, the last result of asking for this machine's turn, and its revision. They
	 * keep the same message from being printed twice. */
	enum rolling_verdict told;
	uint64_t told_revision;
	struct copy_pass pass; /* The last outcome, also without a copy. */
	int64_t look_ns;       /* With --copy-to, the time of the next look without a change. */
	uint64_t failed_reads; /* The mount's count of them, in the node's last status. */
	struct outcome_file report;
	uint64_t seen;    /* The revision of the watch's last event, even of an excluded name. */
	uint64_t handled; /* The value of `seen` when no run was last due. */
	/* True on a mirror that has only a part of the path. `publish --wait` then also waits for
	 * changes that the watch never shows, so each revision counts as seen. */
	bool partial;
	bool asked; /* True if the watch has shown a change since the last pass of a copy. */
};

static void on_change_note(struct on_change *w, uint64_t revision)
{
	w->changed = revision;
	w->settled_ns = clock_mono_ns() + w->ctl->options->settle_ns;
}

/*
 * Calls for a run, because the revisions before w->next are unknown. That alone must not end the
 * stop of a roll. So a roll looks up the last real change before it asks for its turn.
 */
static void on_change_note_missed(struct on_change *w)
{
	w->missed = w->ctl->options->rolling;
	on_change_note(w, w->missed ? MAX(w->changed, 1) : w->next - 1);
}

/*
 * Moves the watch past revisions that cannot be read. The gap counts as a change, because an extra
 * run of the user's command is safer than a missed run.
 */
static void on_change_skip_to(struct on_change *w, uint64_t next, const char *why)
{
	ctl_message("on-change: %s; that counts as a change", why);
	w->next = next;
	writer_clear(&w->sub);
	/* A restore can take revisions back. */
	w->changed = MIN(w->changed, next - 1);
	w->seen = next - 1;
	w->handled = 0;
	on_change_note_missed(w);
}

/*
 * Sends a request. Returns true if w->call holds a successful response. Otherwise the failure has
 * already been handled.
 */
static bool on_change_call(struct on_change *w, const struct rpc_request *r)
{
	client_call_done(&w->call);
	int rc = ctl_call_interruptible(w->ctl, &w->call, r);
	if (ctl_interrupted())
		return false;
	if (rc == 0 && w->call.response.error == 0)
		return true;
	if (rc == 0 && w->call.response.error == -ENODATA) {
		if (r->type == REQUEST_WATCH)
			on_change_skip_to(w, w->call.response.revision,
					  "history was compacted before it was read");
	} else if (w->next == 0) {
		w->status = ctl_report_failure(w->ctl, &w->call);
	} else {
		/*
		 * Retry the request after any error. Even the node's data directory is missing
		 * while the node is being restored.
		 */
		if (!w->unanswered) {
			ctl_report_failure(w->ctl, &w->call);
			ctl_message("on-change: waiting for the cluster");
		}
		w->unanswered = true;
		w->call.endpoint = CLIENT_ANY;
		ctl_pause(RETRY_MS);
	}
	return false;
}

/*
 * Returns true if `key` is at or below the watched path. This filter is needed because a watch of
 * the prefix "conf" also reports "config".
 */
static bool on_change_covers(const struct on_change *w, struct span key)
{
	size_t size = w->key.size;
	/* The variants of a single file lie beside it. */
	if (w->ctl->options->copy_to && key.size > size + strlen(COPY_VARIANT) &&
	    memcmp((const char *)key.data + size, COPY_VARIANT, strlen(COPY_VARIANT)) == 0)
		key.size = size;
	return size == 0 || (key.size >= size && memcmp(key.data, w->key.data, size) == 0 &&
			     (key.size == size || ((const char *)key.data)[size] == '/'));
}

static bool on_change_excludes(const struct on_change *w, const char *name)
{
	for (const char *const *pattern = w->ctl->options->excludes; *pattern; pattern++)
		if (fnmatch(*pattern, name, 0) == 0)
			return true;
	return false;
}

/* Returns true if `key` is watched. Only the names below the watched path can be left out. */
static bool on_change_watches(const struct on_change *w, struct span key)
{
	char below[PROTOCOL_KEY_MAX], *rest = NULL;
	const char *last = NULL;

	if (!on_change_covers(w, key))
		return false;
	snprintf(below, sizeof(below), "%.*s", (int)(key.size - w->key.size),
		 key.size > 0 ? (const char *)key.data + w->key.size : "");
	if (w->ctl->options->copy_to)
		return !copy_excludes(w->ctl->options->excludes, below);
	for (char *name = below; (name = strtok_r(name, "/", &rest)); name = NULL) {
		if (on_change_excludes(w, name))
			return false;
		last = name;
	}
	return !last || !(strcmp(last, VIM_PROBE) == 0 ||
			  change_name_is_temporary((struct span){last, strlen(last)}));
}

/* Returns true if an event calls for a run. `to` is the new key of a rename, or else empty. */
static bool on_change_counts(const struct on_change *w, const struct kv *event, struct span to)
{
	return on_change_watches(w, event->key) || (to.size > 0 && on_change_watches(w, to));
}

/* Reads the next changes from the watch, and waits at most `wait_ms` for them. */
static bool on_change_read(struct on_change *w, uint64_t wait_ms)
{
	const struct rpc_request r = {.type = REQUEST_WATCH,
				      .flags = REQUEST_PREFIX,
				      .key = w->key,
				      .rev = w->next,
				      .value = {w->sub.data, w->sub.size},
				      .wait_ms = wait_ms};
	const struct response *answer = &w->call.response;
	if (!on_change_call(w, &r))
		return false;
	for (uint32_t i = 0; i < answer->kvs_count; i++)
		if (on_change_counts(w, &answer->kvs[i], answer->kvs[i].value)) {
			on_change_note(w, answer->kvs[i].mod_revision);
			w->asked = true;
		}
	if (answer->kvs_count > 0)
		w->seen = answer->kvs[answer->kvs_count - 1].mod_revision;
	else if (w->next == 0 || w->partial)
		w->seen = answer->revision - 1;
	w->next = answer->revision;
	writer_clear(&w->sub);
	if (answer->next_sub > 0)
		writer_u32(&w->sub, (uint32_t)answer->next_sub);
	return true;
}

/* A service may have taken a failed read for a missing file, so such an outage calls for a run. */
static void on_change_check_reads(struct on_change *w, const struct response *status)
{
	char text[32];

	ctl_status_field(status->text, "failed_reads", text, sizeof(text));
	const uint64_t count = strtoull(text, NULL, 10);
	if (w->next != 0 && !w->changed &&
	    count > (status->mount_id == w->mount ? w->failed_reads : 0)) {
		ctl_message("on-change: the mount has failed reads; that counts as a change");
		on_change_note_missed(w);
	}
	w->failed_reads = count;
}

/* Returns true if one of a mirror's paths may lie below the watched path. */
static bool on_change_is_partial(const struct on_change *w, struct span status)
{
	char paths[4 * PROTOCOL_KEY_MAX], below[PROTOCOL_KEY_MAX + 2];

	if (w->key.size == 0)
		return ctl_status_is_mirror(status);
	ctl_status_field(status, "paths", paths, sizeof(paths));
	snprintf(below, sizeof(below), "%.*s/", (int)w->key.size, (const char *)w->key.data);
	return strstr(paths, below);
}

/*
 * Checks whether the node's mount ID or cluster ID has changed since the last check. Returns true
 * if the node has answered.
 */
static bool on_change_check_node(struct on_change *w)
{
	const struct response *answer = &w->call.response;
	if (!on_change_call(w, &(struct rpc_request){.type = REQUEST_STATUS, .wants_mount_id = 1}))
		return false;
	if (w->ctl->options->rolling && ctl_status_is_mirror(answer->text)) {
		ctl_message("on-change: this machine is a mirror, so it can't take turns: leave "
			    "out --rolling, or run this on a member");
		w->status = CTL_REFUSED;
		return false;
	}
	w->partial = on_change_is_partial(w, answer->text);
	if (!w->ctl->options->copy_to)
		on_change_check_reads(w, answer);
	/* A copy reads through the node, and needs no mount. */
	if (!w->ctl->options->copy_to && answer->mount_id != w->mount) {
		w->mount = answer->mount_id;
		on_change_note(w, w->changed ? w->changed : w->ran);
		if (w->mount == PROTOCOL_UNMOUNTED)
			ctl_message("on-change: waiting for the mount");
	}
	w->ran = 0;
	uint64_t id = ctl_status_cluster_id(answer->text);
	if (id && w->cluster_id && id != w->cluster_id)
		on_change_skip_to(w, answer->revision + 1, "the cluster was restored or recovered");
	if (id)
		w->cluster_id = id;
	return true;
}

/*
 * Reads the watch up to the cluster's newest committed revision. Returns true if the watched path
 * had no new change, and the node's mount exists.
 */
static bool on_change_is_quiet(struct on_change *w)
{
	const struct rpc_request r = {.type = REQUEST_GET,
				      .flags = REQUEST_PREFIX | REQUEST_KEYS_ONLY,
				      .key = w->key,
				      .limit = 1};
	int64_t settled_ns = w->settled_ns;
	if (!on_change_check_node(w) || !on_change_call(w, &r))
		return false;
	uint64_t newest = w->call.response.revision;
	if (w->unanswered) {
		ctl_message("on-change: the cluster answers again");
		w->unanswered = false;
		/*
		 * Restart the quiet period before the next run, because writers that the outage has
		 * blocked may continue now.
		 */
		on_change_note(w, w->changed);
	}
	if (w->next > newest + 1)
		on_change_skip_to(w, newest + 1, "the cluster was restored to an earlier revision");
	while (w->next <= newest)
		if (!on_change_read(w, 1))
			return false;
	/*
	 * Check the node's mount and cluster ID again, because the node may have restarted while
	 * the watch was read.
	 */
	if (w->changed && !on_change_check_node(w))
		return false;
	if (w->mount == PROTOCOL_UNMOUNTED)
		ctl_pause(RETRY_MS);
	return w->mount != PROTOCOL_UNMOUNTED && w->settled_ns == settled_ns;
}

static int on_change_spawn(const struct on_change *w, char *const argv[])
{
	const struct ctl_options *o = w->ctl->options;
	int64_t limit_ns = child_limit_ns(o->rolling, o->max_time_ns);

	return child_run(argv, o->json, limit_ns, o->timeout_ns);
}

static int on_change_shell(const struct on_change *w, const char *script)
{
	return on_change_spawn(w, (char *const[]){"/bin/sh", "-c", (char *)script, NULL});
}

static json_t *on_change_event(const struct on_change *w, const char *event, int status)
{
	return json_pack("{s:o, s:s, s:i}", "revision", ctl_json_u64(w->changed), "event", event,
			 "status", status);
}

static void on_change_report(const struct on_change *w, bool ran, int status)
{
	const char *name = w->ctl->args[1];
	if (w->ctl->options->json)
		ctl_json_print_line(on_change_event(w, ran ? "ran" : "test_failed", status));
	else if (!ran)
		ctl_message("on-change: revision %" PRIu64
			    ": the test failed with status %d, so %s does not run",
			    w->changed, status, name);
	else if (status != 0)
		ctl_message("on-change: revision %" PRIu64 ": %s failed with status %d", w->changed,
			    name, status);
	else
		ctl_message("on-change: revision %" PRIu64 ": ran %s", w->changed, name);
	fflush(stdout);
}

/* Runs the command of --verify, and reports and returns its status. */
static int on_change_verify(const struct on_change *w)
{
	int status = on_change_shell(w, w->ctl->options->verify);

	if (w->ctl->options->json)
		ctl_json_print_line(
			on_change_event(w, status ? "verify_failed" : "verified", status));
	else if (status)
		ctl_message("on-change: revision %" PRIu64
			    ": the verification failed with status %d",
			    w->changed, status);
	else
		ctl_message("on-change: revision %" PRIu64 ": verified", w->changed);
	fflush(stdout);
	return status;
}

static void on_change_set_outcome(struct on_change *w, const char *what, int status)
{
	w->pass = (struct copy_pass){.outcome = status ? COPY_FAILED : COPY_OK};
	if (status)
		snprintf(w->pass.message, sizeof(w->pass.message), "%s failed with status %d%s%s",
			 what, status, *child_last_output() ? ": " : "", child_last_output());
}

/* Runs --test, the user's command, and --verify. With --rolling, it must be this machine's turn to
 * run them. */
static void on_change_act(struct on_change *w)
{
	const struct ctl_options *o = w->ctl->options;
	int status = o->test ? on_change_shell(w, o->test) : 0;
	/*
	 * Start again if watched files have changed during the user's --test command, or while this
	 * machine got its turn.
	 */
	if ((o->test || o->rolling) && !on_change_is_quiet(w))
		return;
	if (o->rolling && !rolling_record_stop(&w->rolling, w->next - 1))
		return;
	bool runs = status == 0;
	if (runs)
		status = on_change_spawn(w, w->ctl->args + 1);
	on_change_report(w, runs, status);
	on_change_set_outcome(w, runs ? w->ctl->args[1] : "the test", status);
	if (status == 0 && o->verify) {
		status = on_change_verify(w);
		on_change_set_outcome(w, "the verification", status);
	}
	if (o->rolling && status == 0)
		rolling_lift_stop(&w->rolling);
	else if (o->rolling)
		ctl_message("on-change: revision %" PRIu64
			    ": all machines stop until the next change",
			    w->changed);
	w->ran = w->changed;
	w->changed = 0;
	on_change_check_node(w);
}

/*
 * Makes a pass of the copy, at the revision that has settled. Returns false if none has settled.
 * The revision is chosen under the copy's lock. The last holder may have published or installed
 * newer files, and a pass at an older revision would take them back.
 */
static bool on_change_pass(struct on_change *w, struct copy_pass *pass)
{
	const struct ctl_options *o = w->ctl->options;
	const bool takes_turn = o->rolling && !pass->only_look;
	struct copy copy;
	const bool usable = copy_open(o->copy_to, &copy) == CTL_DONE;
	const bool settled = on_change_is_quiet(w) &&
			     (!takes_turn || rolling_record_stop(&w->rolling, w->next - 1));

	pass->revision = w->next - 1;
	if (settled)
		copy_follow_pass(w->ctl, w->key, usable ? &copy : NULL, pass);
	copy_close(&copy);
	return settled;
}

/* Makes the only pass of --once, at the newest revision. Returns an enum ctl_exit. */
static int on_change_once(struct on_change *w)
{
	struct copy copy;
	const bool usable = copy_open(w->ctl->options->copy_to, &copy) == CTL_DONE;
	const int status = copy_follow_pass(w->ctl, w->key, usable ? &copy : NULL, &w->pass);

	copy_close(&copy);
	return status;
}

/* Brings the copy up to date. Only a failure stops a roll. */
static void on_change_copy(struct on_change *w)
{
	const bool rolling = w->ctl->options->rolling;
	/* After a failure, a roll gives no turn until the operator asks for one. */
	struct copy_pass pass = {.unasked = !w->asked && !rolling};

	if (!on_change_pass(w, &pass))
		return;
	if (rolling && pass.outcome != COPY_FAILED)
		rolling_lift_stop(&w->rolling);
	else if (rolling)
		ctl_message("on-change: revision %" PRIu64
			    ": all machines stop until the next change",
			    w->changed);
	if (pass.outcome == COPY_UNREAD) {
		ctl_pause(UNREAD_RETRY_MS);
		return;
	}
	w->pass = pass;
	w->asked = false;
	w->changed = 0;
	w->look_ns = clock_mono_ns() + LOOK_NS;
}

/* Compares the copy though nothing has changed, and calls for a pass if that could get further. */
static void on_change_look(struct on_change *w)
{
	struct copy_pass look = {.only_look = true};
	const bool stays_failed =
		w->pass.outcome == COPY_FAILED && (w->pass.final || w->ctl->options->rolling);

	if (!on_change_pass(w, &look))
		return;
	w->look_ns = clock_mono_ns() + LOOK_NS;
	if (look.outcome == COPY_UNREAD || (stays_failed && look.outcome > COPY_DRIFT))
		return;
	if (look.outcome == COPY_PENDING) {
		on_change_note_missed(w);
	} else if (look.outcome != w->pass.outcome || strcmp(look.message, w->pass.message) != 0) {
		ctl_message("on-change: %s",
			    look.message[0] ? look.message : "the copy is in step again");
		w->pass = look;
	}
}

static void on_change_handle(struct on_change *w)
{
	(w->ctl->options->copy_to ? on_change_copy : on_change_act)(w);
}

static void on_change_report_stop(const struct on_change *w)
{
	const struct rolling *r = &w->rolling;

	if (w->ctl->options->json) {
		json_t *event = on_change_event(w, "stopped", CTL_REFUSED);
		json_object_set_new(event, "node", ctl_json_string_or_null(r->failed));
		json_object_set_new(event, "lease", ctl_json_hex(r->stop));
		ctl_json_print_line(event);
		fflush(stdout);
		return;
	}
	ctl_message("on-change: revision %" PRIu64
		    ": stopped, because the run on %s failed or did not finish; "
		    "change the files again, or go on with `tallyctl lease revoke %016" PRIx64 "`",
		    w->changed, r->failed[0] ? r->failed : "another machine", r->stop);
}

/* Stores the last change that the history has in *found, if any. Returns false after a failure. */
static bool on_change_search_log(struct on_change *w, uint64_t *found)
{
	struct writer query = {0};
	struct rpc_request r = {
		.type = REQUEST_LOG, .key = w->key, .rev = w->next - 1, .limit = LOG_PAGE};
	const struct response *page = &w->call.response;
	bool answered = true;

	writer_u32(&query, 0);
	writer_u64(&query, 0);
	writer_u64(&query, 0);
	r.value = (struct span){query.data, query.size};
	while (!*found && (answered = on_change_call(w, &r))) {
		for (uint32_t i = 0; i < page->kvs_count && !*found; i++) {
			const struct kv *event = &page->kvs[i];
			struct reader value = reader_over(event->value.data, event->value.size);
			if (on_change_counts(w, event, reader_bytes(&value, PROTOCOL_KEY_MAX)))
				*found = event->mod_revision;
		}
		if (!(page->flags & PROTOCOL_MORE))
			break;
		r.rev = page->revision;
		writer_patch_u32(&query, 0, (uint32_t)page->next_sub);
	}
	writer_free(&query);
	return answered;
}

/* Raises *found to the revision of the newest watched file. Returns false after a failure. */
static bool on_change_search_files(struct on_change *w, uint64_t *found)
{
	char from[PROTOCOL_KEY_MAX];
	struct rpc_request r = {
		.type = REQUEST_GET, .flags = REQUEST_PREFIX | REQUEST_KEYS_ONLY, .key = w->key};
	const struct response *page = &w->call.response;

	while (on_change_call(w, &r)) {
		for (uint32_t i = 0; i < page->kvs_count; i++)
			if (on_change_watches(w, page->kvs[i].key))
				*found = MAX(*found, page->kvs[i].mod_revision);
		if (!(page->flags & PROTOCOL_MORE) || page->next.size == 0)
			return true;
		memcpy(from, page->next.data, page->next.size);
		r.from = (struct span){from, page->next.size};
	}
	return false;
}

/*
 * Sets w->changed to the last change that can be proved. A deletion leaves no trace once its
 * history is compacted, so it then ends no stop. Returns false after a failure.
 */
static bool on_change_find_last(struct on_change *w)
{
	uint64_t found = 0;

	if (!on_change_search_log(w, &found) || (!found && !on_change_search_files(w, &found)))
		return false;
	w->changed = MAX(w->changed, found);
	w->missed = false;
	return true;
}

/* With --rolling, runs the user's command if it is this machine's turn. Otherwise the change stays
 * pending, and the main loop retries. */
static void on_change_act_in_turn(struct on_change *w)
{
	if (w->missed && !on_change_find_last(w))
		return;
	enum rolling_verdict verdict = rolling_try_turn(&w->rolling, w->cluster_id, w->changed);
	bool news = verdict != w->told || w->changed != w->told_revision;

	w->told = verdict;
	w->told_revision = w->changed;
	if (verdict == ROLLING_GO) {
		on_change_handle(w);
		rolling_end_turn(&w->rolling);
		return;
	}
	if (news && verdict == ROLLING_STOPPED)
		on_change_report_stop(w);
	else if (news)
		ctl_message("on-change: revision %" PRIu64 ": waiting for this machine's turn",
			    w->changed);
	w->settled_ns =
		clock_mono_ns() + (verdict == ROLLING_STOPPED ? STOP_POLL_NS : TURN_POLL_NS);
}

/*
 * Returns the timeout for the next long poll. It is never 0, because the node treats a request with
 * timeout 0 as a new watch.
 */
static uint64_t on_change_wait_ms(const struct on_change *w)
{
	uint64_t most_ms = ctl_watch_wait_ms(w->ctl);
	int64_t left_ns = w->settled_ns - clock_mono_ns();
	uint64_t left_ms = left_ns > 0 ? (uint64_t)left_ns / 1000000 + 1 : 1;
	return w->changed && left_ms < most_ms ? left_ms : most_ms;
}

/* Reports to the cluster. A problem stays until the next run has ended, so a retry does not
 * interrupt an alert. */
static void on_change_tell(struct on_change *w)
{
	static const enum watcher_outcome outcomes[COPY_UNREAD + 1] = {
		[COPY_DRIFT] = WATCHER_DRIFT,
		[COPY_CONFLICT] = WATCHER_CONFLICT,
		[COPY_REFUSED] = WATCHER_FAILED,
		[COPY_FAILED] = WATCHER_FAILED};
	const enum watcher_outcome last = outcomes[w->pass.outcome];
	char stop[WATCHER_MESSAGE_MAX];

	if (!w->changed && w->sub.size == 0)
		w->handled = w->seen;
	if (w->changed && w->told == ROLLING_STOPPED && w->told_revision == w->changed) {
		snprintf(stop, sizeof(stop), "the run on %s has stopped the roll",
			 w->rolling.failed[0] ? w->rolling.failed : "another machine");
		outcome_report(&w->report, w->seen, WATCHER_FAILED, stop);
	} else {
		outcome_report(&w->report, w->handled,
			       w->changed && last == WATCHER_OK ? WATCHER_WAITING : last,
			       w->pass.message);
	}
}

static void on_change_begin(struct on_change *w, const char *path)
{
	const struct ctl_options *o = w->ctl->options;

	if (!on_change_check_node(w) || !on_change_read(w, 0))
		return;
	if ((o->initial || o->copy_to) && !w->changed)
		on_change_note_missed(w);
	char local[PATH_MAX];
	outcome_begin(&w->report, w->ctl, w->key,
		      o->copy_to && copy_resolve(o->copy_to, local) == 0 ? local : NULL);
	on_change_tell(w);
	ctl_message("on-change: watching %s", w->key.size > 0 ? path : "everything");
}

int ctl_on_change(struct ctl *ctl)
{
	const char *path = ctl->args[0];
	struct on_change w = {.ctl = ctl, .call.endpoint = CLIENT_ANY};

	if (ctl_tree_path(path, &w.key) != CTL_DONE)
		return CTL_REFUSED;
	w.rolling = (struct rolling){.ctl = ctl, .path = w.key};
	ctl_catch_interrupts();
	if (ctl->options->once)
		return on_change_once(&w);
	on_change_begin(&w, path);
	while (w.status == CTL_DONE && !ctl_interrupted()) {
		if (!on_change_read(&w, on_change_wait_ms(&w)))
			continue;
		on_change_tell(&w);
		if (w.changed && clock_mono_ns() < w.settled_ns)
			continue;
		/*
		 * Make a linearizable read even if nothing has changed. It fails on a partitioned
		 * endpoint, and the watch then moves to another endpoint.
		 */
		if (!on_change_is_quiet(&w))
			continue;
		if (w.changed)
			(ctl->options->rolling ? on_change_act_in_turn : on_change_handle)(&w);
		else if (ctl->options->copy_to && clock_mono_ns() >= w.look_ns)
			on_change_look(&w);
		if (copy_follow_has_ended())
			break;
		on_change_tell(&w);
	}
	outcome_end(&w.report, ctl_interrupted() || copy_follow_has_ended());
	client_call_done(&w.call);
	writer_free(&w.sub);
	return w.status;
}
