/* tallyctl pull, and the service that keeps a copy (adopted local files) in sync. A pass (pass.h)
 * updates the local files, and a look is a pass that only compares them. The service watches the
 * cluster (on_change/loop.h), and polls a fingerprint of the files' attributes for local edits,
 * because inotify(7) needs a watch per directory and can overflow. Files are at rest once it stops
 * changing, and `dirty` means that a look is due. With `rolls`, machines update one at a time. The
 * definition is the cluster's record of the copy's options, and of the members that follow it. */
#include "ext/adopt/copy/pull.h"

#include "base/clock.h"
#include "base/shell_word.h"
#include "ext/adopt/copy/definitions.h"
#include "ext/adopt/copy/load.h"
#include "ext/adopt/copy/local.h"
#include "ext/adopt/copy/policy.h"
#include "ext/adopt/copy/send.h"
#include "ext/adopt/on_change/loop.h"
#include "cmd/tallyctl/service/service.h"
#include "store/protocol/address.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* Fingerprints take at most 1/SCAN_SHARE of the time, however large the copy is. */
#define SCAN_SHARE 20
/* The intervals of looks while files keep changing or a conflict lasts, and otherwise. A failure
 * that may be temporary is retried at the second interval. */
#define LOOK_SOON_NS (10 * NS_PER_S)
#define LOOK_NS (60 * NS_PER_S)
/* Asking systemd about a unit takes a few milliseconds of processor time. */
#define UNITS_CHECK_NS (5 * NS_PER_S)
#define UNREAD_RETRY_MS 1000
/* An idle service notices a manual pull within two seconds, and then has to look at the files. */
#define REPORT_WAIT_NS (5 * NS_PER_S)
#define REPORT_POLL_MS 20
#define NO_FINGERPRINT UINT64_MAX

struct pull_service {
	struct change_loop loop;
	struct copy_options first;   /* The options at the start, which the watch relies on. */
	struct copy_options options; /* The last valid options, for use without the lock. */
	const struct copy_files *force;
	struct copy_pass pass; /* The last outcome. */
	struct copy_pace pace;
	uint64_t fingerprint;
	uint64_t failed_revert; /* The fingerprint after a revert that is not to be retried. */
	char newest[PATH_MAX];  /* The local file that has changed last. */
	uint64_t state_stamp;
	bool dirty;      /* True if something has changed since the last look at rest. */
	int64_t scan_ns; /* The times of the next fingerprint, look, retry and unit check. */
	int64_t look_ns;
	int64_t retry_ns;
	int64_t units_ns;
	/* The copy's definition, and the revision of its last change if it lists this member. */
	struct definitions definitions;
	uint64_t definition_revision;
	int64_t definition_ns; /* The earliest time to fetch it again. */
	unsigned differing;    /* The keys in which the options differ from it. */
};

void copy_print_pass(const struct copy_pass *p)
{
	static const char *const states[] = {[COPY_OK] = "ok",
					     [COPY_DRIFT] = "drift",
					     [COPY_CONFLICT] = "conflict",
					     [COPY_REFUSED] = "refused",
					     [COPY_FAILED] = "failed"};

	if (p->outcome == COPY_PENDING || p->outcome == COPY_UNREAD)
		return;
	ctl_json_result(p->installed > 0, "{s:o, s:s, s:i, s:o, s:o}", "revision",
			ctl_json_u64(p->revision), "state", states[p->outcome], "exit_status",
			!copy_is_up_to_date(p->outcome) ? CTL_REFUSED : CTL_DONE, "installed",
			ctl_json_u64(p->installed), "message", ctl_json_string_or_null(p->message));
	fflush(stdout);
}

/* Adds to the report that a unit is down. A pass watches the units for only three seconds, and
 * skips those that are stopped. The cause is unknown, so nothing is restarted or rolled back. */
static void follow_report_unit(struct pull_service *f, const char *unit)
{
	struct change_loop *l = &f->loop;
	const enum service_health health = service_health(unit);

	l->only_installed &= health == SERVICE_STOPPED || health == SERVICE_STANDBY;
	if (health == SERVICE_FAILED) {
		l->outcome = COPY_REPORT_FAILED;
		l->failed_later = true;
		snprintf(l->message, sizeof(l->message),
			 "the unit %.60s has failed (see journalctl -u %.100s)%s%.300s", unit,
			 shell_word(unit).text, f->pass.message[0] ? ", and " : "",
			 f->pass.message);
	} else if (health == SERVICE_STOPPED && l->outcome == COPY_REPORT_OK) {
		snprintf(l->message, sizeof(l->message),
			 "the files are installed, but the unit %.60s is not running", unit);
	}
}

/* Sets the loop's report from the last outcome, and from the present state of the units. */
static void follow_update_report(struct pull_service *f)
{
	static const enum copy_report_outcome outcomes[COPY_UNREAD + 1] = {
		[COPY_DRIFT] = COPY_REPORT_DRIFT,
		[COPY_CONFLICT] = COPY_REPORT_CONFLICT,
		[COPY_REFUSED] = COPY_REPORT_FAILED,
		[COPY_FAILED] = COPY_REPORT_FAILED};
	struct change_loop *l = &f->loop;
	const char *unit;

	l->outcome = outcomes[f->pass.outcome];
	l->failed_later = false;
	/* With units, COMMAND only prepares their reload. daemon-reload changes no process. */
	l->only_installed = copy_options_unit(&f->options, 0) || !f->options.command ||
			    strcmp(f->options.command, "systemctl daemon-reload") == 0;
	snprintf(l->message, sizeof(l->message), "%s", f->pass.message);
	for (size_t i = 0; (unit = copy_options_unit(&f->options, i)); i++)
		if (l->outcome <= COPY_REPORT_DRIFT && !l->once)
			follow_report_unit(f, unit);
	if (f->differing && l->outcome == COPY_REPORT_OK) {
		l->outcome = COPY_REPORT_DIFFERS;
		snprintf(l->message, sizeof(l->message),
			 "its options (%.100s) are not the definition's; to take that, or with "
			 "--all to replace it, run there: tallyctl adopt %.300s",
			 copy_options_names(f->differing).text,
			 shell_word(f->options.paths[0]).text);
	}
	f->units_ns = clock_mono_ns() + UNITS_CHECK_NS;
}

/* Adds this member to the definition. It is missing there if the copy was adopted with 0.8.0, or
 * after the backup from which the cluster was restored. */
static int follow_enlist(struct pull_service *f)
{
	struct copy c;
	int status = CTL_DONE;

	if (copy_lock(f->loop.copy_id, &c) && c.recorded && !c.options.problem[0])
		status = definitions_enlist(f->loop.ctl, &c.options);
	copy_close(&c);
	return status;
}

/* Fetches the definition, which has last changed in `revision`, and enlists if necessary. */
static void follow_fetch_definition(struct pull_service *f, uint64_t revision)
{
	struct ctl serial = *f->loop.ctl;

	serial.serial = true;
	int status = definitions_fetch(&serial, f->first.name, &f->definitions);
	const struct definition *d = definitions_find(&f->definitions, f->first.name);
	f->definition_revision = status == CTL_DONE && d && d->listed ? revision : 0;
	if (status == CTL_DONE && !f->definition_revision && f->definitions.writable)
		status = follow_enlist(f);
	if (status != CTL_DONE || !f->definitions.member[0])
		f->definition_ns = clock_mono_ns() + LOOK_NS;
}

/* Returns a mask of the options that differ from `d`. It rereads them, as `adopt` changes both. */
static unsigned follow_differing_options(const struct pull_service *f, const struct definition *d)
{
	struct copy_options now;

	copy_options_read(f->loop.copy_id, &now);
	const unsigned keys = now.problem[0] ? 0 : copy_options_differ(&now, &d->wanted);
	copy_options_free(&now);
	return keys & ~OPTIONS_PLACE;
}

/* Compares the options with the definition. That only changes the report, and never the options. */
static void follow_check_definition(struct pull_service *f)
{
	uint64_t revision;

	if (address_is_local(f->first.node) && clock_mono_ns() >= f->definition_ns &&
	    definitions_revision(f->loop.ctl, f->first.name, &revision) &&
	    (revision == 0 || revision != f->definition_revision))
		follow_fetch_definition(f, revision);
	const struct definition *d = definitions_find(&f->definitions, f->first.name);
	const unsigned differing = d && d->listed ? follow_differing_options(f, d) : 0;
	if (differing != f->differing)
		f->units_ns = 0; /* Update the report now. */
	f->differing = differing;
}

static void follow_set_outcome(struct pull_service *f, const struct copy_pass *p)
{
	f->pass = *p;
	follow_update_report(f);
}

/* Returns true if a change of `key` in the cluster can affect the copy. */
static bool follow_key_matters(const struct change_loop *l, struct span key)
{
	const struct pull_service *f = l->ctx;
	char path[COPY_KEY_BYTES];

	if (tree_is_owners_record(key))
		return true;
	if (copy_path_of_key(&f->options, key, path, NULL))
		return !copy_excludes(&f->options, path);
	/* With several PATHs, the directories above them can be renamed. */
	for (const char *const *top = f->options.paths; *top; top++)
		if (tree_has(key,
			     (struct span){path, strlen(copy_key(&f->options, *top, NULL, path))}))
			return true;
	return false;
}

/* Schedules a look, because a local file, the state or the options have changed. */
static void follow_note_change(struct pull_service *f)
{
	const int64_t now_ns = clock_mono_ns();
	/* The copy must not look healthy at the start of a long rest. */
	const bool urgent = !f->pace.waiting_ns && policy_is_slowed(&f->pace, now_ns);

	f->dirty = true;
	f->look_ns = MIN(f->look_ns, now_ns + (urgent ? 0 : LOOK_SOON_NS));
}

/* Takes a fingerprint. Returns true if the files have changed since the last one. */
static bool follow_scan(struct pull_service *f)
{
	const int64_t began_ns = clock_mono_ns();
	const uint64_t fingerprint = copy_local_fingerprint(&f->options, f->newest);
	const int64_t now_ns = clock_mono_ns();

	f->scan_ns = now_ns + MAX(NS_PER_S, SCAN_SHARE * (now_ns - began_ns));
	if (fingerprint == f->fingerprint)
		return false;
	f->fingerprint = fingerprint;
	f->pace.changed_ns = now_ns;
	follow_note_change(f);
	return true;
}

/* Returns true if nobody seems to be changing the files. A manual command ends any slowdown,
 * and may have solved the reported problem. */
static bool follow_is_at_rest(struct pull_service *f)
{
	if (copy_take_manual_run(f->loop.copy_id)) {
		f->pace.actions = 0;
		f->look_ns = f->pass.outcome == COPY_OK ? f->look_ns : 0;
	}
	follow_scan(f);
	return policy_is_at_rest(&f->pace, f->options.edits, clock_mono_ns()) &&
	       !copy_local_packages_are_changing() && !copy_local_certbot_is_running(&f->options);
}

/* Makes a pass, and counts it if it reverts edits. */
static void follow_run_pass(struct pull_service *f, struct copy *c, struct copy_pass *p)
{
	const int64_t began_ns = clock_mono_ns();

	copy_pass(f->loop.ctl, c, p);
	if (p->overwrites)
		policy_note_action(&f->pace, began_ns);
	if (p->mode != PASS_LOOK)
		f->pace.acted_ns += clock_mono_ns() - began_ns; /* A reload is no quiet time. */
	if (p->retry == RETRY_NEVER && !p->has_changes) {
		follow_scan(f);
		f->failed_revert = f->fingerprint;
	}
}

/* Ends the pass `p` as refused, because the copy's options or state are unusable or gone. */
static void refuse_for_problem(const struct copy *c, struct copy_pass *p)
{
	p->outcome = COPY_REFUSED;
	snprintf(p->message, sizeof(p->message), "%.500s",
		 c->recorded || !c->locked ? c->options.problem : "the copy was unadopted");
	if (!p->quiet)
		ctl_message("%s", p->message);
}

/* Publishes the local edits that a look has found, for `--edits publish`. */
static void follow_publish(struct pull_service *f, struct copy *c, struct copy_pass *look)
{
	struct copy_send request = {.unattended = true,
				    .list = f->loop.ctl->options->json ? json_array() : NULL};
	const int status = copy_send(f->loop.ctl, c, &request);

	json_decref(request.list);
	/* A test that modifies the copy counts too, because it triggers the next attempt. */
	if (request.count > 0 || (status == CTL_REFUSED && follow_scan(f)))
		policy_note_action(&f->pace, clock_mono_ns());
	if (status == CTL_REFUSED && look->outcome == COPY_DRIFT)
		snprintf(look->message, sizeof(look->message), "not published: %s",
			 request.message[0] ? request.message
					    : "the node refused it; see the service's journal");
	if (request.count > 0)
		look->outcome = COPY_PENDING;
	/* A failed publish also saves the state, which must not cause an immediate retry. */
	if (status != CTL_DONE)
		f->state_stamp = copy_state_stamp(f->loop.copy_id);
	/* After an outage, the next look tries again. A node that refuses is usually full. */
	f->dirty |= status == CTL_NO_ANSWER;
	if (status == CTL_REFUSED && !request.message[0])
		look->retry = RETRY_SOON;
}

/* For `--edits revert`: restores the last good files while ordinary passes can't. */
static void follow_revert(struct pull_service *f, struct copy *c)
{
	struct copy_pass pass = {.mode = PASS_REVERT, .revision = f->pass.revision};

	if (c->good.count == 0 || f->fingerprint == f->failed_revert)
		return;
	follow_run_pass(f, c, &pass);
	if (copy_is_up_to_date(pass.outcome))
		return;
	/* Try again after a longer rest. In an outage, nothing else would cause that. */
	if (!pass.overwrites)
		policy_note_action(&f->pace, clock_mono_ns());
	f->dirty |= f->loop.unanswered;
}

/* Publishes or reverts the local edits that `p` has found, or reports why they have to wait. */
static void follow_treat_edits(struct pull_service *f, struct copy *c, struct copy_pass *p)
{
	const bool blocked = f->loop.unanswered || change_loop_is_paused(&f->loop);
	const enum copy_action action = policy_action(c->options.edits, f->pass.outcome, blocked);
	const bool acts = p->mode == PASS_LOOK && !p->keeps_edits;
	const bool waits = !acts && p->has_edits && c->options.edits != EDITS_KEEP;

	if (acts && action == ACTION_PUBLISH && p->has_edits)
		follow_publish(f, c, p);
	else if (acts && action == ACTION_REVERT)
		follow_revert(f, c);
	/* A revert that is pending must still find its series of actions unbroken. */
	if (p->outcome != COPY_PENDING)
		policy_note_waiting(&f->pace, waits, clock_mono_ns());
	if (waits && p->outcome == COPY_DRIFT && policy_is_slowed(&f->pace, clock_mono_ns()) &&
	    !copy_local_packages_are_changing() && !copy_local_certbot_is_running(&c->options))
		snprintf(p->message, sizeof(p->message),
			 "%.300s keeps changing, so local edits are %s later; if a program writes "
			 "it, use adopt --exclude",
			 f->newest, action == ACTION_PUBLISH ? "published" : "reverted");
}

/* Reverts local edits while the cluster is unreachable, when no looks are made. A cluster of two is
 * in that state whenever one machine is down. */
static void follow_revert_in_outage(struct pull_service *f)
{
	struct copy c;

	if (clock_mono_ns() < f->scan_ns)
		return;
	if (follow_is_at_rest(f) && f->dirty) {
		f->dirty = false;
		if (copy_lock(f->loop.copy_id, &c) && !c.options.problem[0])
			follow_revert(f, &c);
		copy_close(&c);
	}
	policy_note_waiting(&f->pace, f->dirty, clock_mono_ns());
}

/* Makes a pass at the newest revision, and after a look publishes or reverts local edits as
 * configured. Returns false if the cluster is still changing or silent, or the rollout turn is
 * lost. The revision is chosen under the copy's lock, because its last holder may have published or
 * installed newer files, which a pass at an older revision would revert. */
static bool follow_pass(struct pull_service *f, struct copy_pass *p)
{
	struct change_loop *l = &f->loop;
	struct copy c;

	copy_lock(l->copy_id, &c);
	/* A rollout records a failure in advance, so that a crash stops the other machines. */
	const bool settled =
		change_loop_is_quiet(l) && (!l->rolls || p->mode == PASS_LOOK ||
					    rolling_record_stop(&l->rolling, l->next - 1));
	p->revision = l->next - 1;
	if (settled && c.options.problem[0]) {
		refuse_for_problem(&c, p);
	} else if (settled) {
		const bool at_rest = l->once || follow_is_at_rest(f);
		/* The edits of a failed revert must not pass for ordinary ones. */
		p->keeps_edits = !at_rest && f->fingerprint != f->failed_revert;
		f->dirty &= !(at_rest && p->mode == PASS_LOOK);
		follow_run_pass(f, &c, p);
		follow_treat_edits(f, &c, p);
	}
	copy_close(&c);
	return settled;
}

/* During a boot, lets the units start with the old files, if the pass `next` would change those.
 * Other outcomes, such as a conflict, are not delayed. Returns false like follow_pass. */
static bool follow_await_units(struct pull_service *f, const struct copy_pass *next)
{
	struct copy_pass look = {
		.mode = PASS_LOOK, .quiet = true, .skips_rejected = next->skips_rejected};

	if (f->loop.once || !copy_find_queued_unit(&f->options))
		return true;
	if (!follow_pass(f, &look))
		return false;
	if (look.outcome == COPY_PENDING || look.outcome == COPY_UNREAD)
		copy_await_queued_units(&f->options);
	return true;
}

/* Returns true if the pass must pause the rollout, because its new shared files have failed. A
 * signal, as in a shutdown, says nothing about them, unless they have already failed once. */
static bool follow_pauses_rollout(const struct change_loop *l, const struct copy_pass *p)
{
	const bool stopped = ctl_interrupted() && p->retry == RETRY_LATER && !l->rolling.retries;

	return p->outcome == COPY_FAILED && p->has_changes && !stopped;
}

/* Called by the watch loop to update the copy. Leaving l->changed set makes the loop call again. */
static void follow_handle(struct change_loop *l)
{
	struct pull_service *f = l->ctx;
	/* Retry rejected files after a new change, or in a rollout, where the operator asked. */
	struct copy_pass pass = {.force = f->force, .skips_rejected = !l->fresh && !l->rolls};

	if (!follow_await_units(f, &pass) || !follow_pass(f, &pass))
		return;
	if (l->rolls)
		change_loop_end_run(l, !follow_pauses_rollout(l, &pass));
	if (pass.outcome == COPY_UNREAD) {
		l->status = l->once ? CTL_NO_ANSWER : CTL_DONE;
		ctl_pause(UNREAD_RETRY_MS);
		return;
	}
	follow_set_outcome(f, &pass);
	if (l->ctl->options->json && !l->once)
		copy_print_pass(&pass);
	l->fresh = false;
	/* The loop calls again as soon as the cluster answers. */
	l->rolling.retries = pass.retry == RETRY_SOON;
	if (pass.retry != RETRY_SOON || l->once)
		l->changed = 0;
	f->retry_ns = clock_mono_ns() + LOOK_NS;
	f->look_ns = MIN(f->look_ns, clock_mono_ns() + LOOK_SOON_NS);
}

/* Looks for local edits and cleared problems while the cluster is unchanged. It requests a pass if
 * there is something to install or load, and otherwise reports any new outcome. */
static void follow_idle(struct change_loop *l)
{
	struct pull_service *f = l->ctx;
	struct copy_pass look = {.mode = PASS_LOOK, .quiet = true, .skips_rejected = true};
	const uint64_t stamp = copy_state_stamp(l->copy_id);

	follow_check_definition(f);
	if (clock_mono_ns() >= f->units_ns)
		follow_update_report(f);
	if (clock_mono_ns() < f->scan_ns)
		return;
	if (stamp != f->state_stamp)
		follow_note_change(f);
	f->state_stamp = stamp;
	const bool at_rest = follow_is_at_rest(f);
	if ((!(at_rest && f->dirty) && clock_mono_ns() < f->look_ns) || !follow_pass(f, &look))
		return;
	const bool held_back = look.outcome == COPY_CONFLICT || look.outcome == COPY_REFUSED;
	f->look_ns = clock_mono_ns() +
		     (f->dirty || held_back || look.retry == RETRY_SOON ? LOOK_SOON_NS : LOOK_NS);
	if (look.outcome == COPY_UNREAD || l->changed)
		return;
	if (look.outcome == COPY_PENDING) {
		const bool retries = !l->rolls && clock_mono_ns() >= f->retry_ns &&
				     (look.has_changes || f->fingerprint != f->failed_revert);
		if (f->pass.outcome != COPY_FAILED || retries)
			change_loop_request(l);
	} else if (look.outcome != f->pass.outcome || strcmp(look.message, f->pass.message) != 0) {
		ctl_message("%s", look.message[0] ? look.message : "the copy is in sync again");
		follow_set_outcome(f, &look);
	}
}

/* Rereads the options every few seconds, and exits if the copy is gone or has another name or node.
 * A change, a new problem or an outage schedules a look. It also reverts edits in an outage. */
static void follow_poll(struct change_loop *l)
{
	struct pull_service *f = l->ctx;
	struct copy_options now;

	if (!copy_options_read(l->copy_id, &now) && !copy_state_stamp(l->copy_id)) {
		ctl_message("%s is no longer a copy", f->first.paths[0]);
		l->done = true;
		return;
	}
	if (now.problem[0] ? f->pass.outcome != COPY_REFUSED
			   : !span_equal(writer_span(&now.text, 0, now.text.size),
					 writer_span(&f->options.text, 0, f->options.text.size))) {
		follow_note_change(f);
		f->retry_ns = 0;
		f->failed_revert = NO_FINGERPRINT;
	}
	if (now.problem[0]) {
		copy_options_free(&now);
		return;
	}
	copy_options_free(&f->options);
	f->options = now;
	l->rolls = now.rolling;
	/* After a split brain, the node can return with other files at the same revision. */
	if (l->unanswered)
		f->look_ns = 0;
	if (strcmp(now.name, f->first.name) != 0 || strcmp(now.node, f->first.node) != 0) {
		l->status = ctl_refuse(
			"the copy's name or node has changed, so this process must restart");
	} else if (l->unanswered && now.edits == EDITS_REVERT) {
		follow_revert_in_outage(f);
	}
}

/* Runs the watch loop. f->first keeps the initial options, while f->options is reloaded. */
static int follow_run(struct pull_service *f, struct ctl *ctl, const char *id)
{
	char shown[COPY_KEY_BYTES];
	int status = CTL_REFUSED;

	copy_options_read(id, &f->first);
	copy_options_read(id, &f->options);
	if (copy_options_refuse(&f->first) == CTL_DONE &&
	    copy_options_refuse(&f->options) == CTL_DONE) {
		f->failed_revert = NO_FINGERPRINT;
		f->loop.ctl = ctl;
		f->loop.ctx = f;
		f->loop.key = span_of_string(f->first.name);
		f->loop.copy_id = id;
		f->loop.rolls = f->first.rolling;
		f->loop.initial = true;
		status = change_loop_run(&f->loop, copy_shown_key(&f->first, f->loop.key, shown));
	}
	copy_options_free(&f->first);
	copy_options_free(&f->options);
	definitions_free(&f->definitions);
	return status;
}

int copy_follow(struct ctl *ctl, const char *id)
{
	static const struct change_handler handler = {.name = "pull",
						      .counts = follow_key_matters,
						      .handle = follow_handle,
						      .poll = follow_poll,
						      .idle = follow_idle};
	struct pull_service f = {.loop = {.handler = &handler, .settle_ns = CTL_SETTLE_DEFAULT_NS}};

	return follow_run(&f, ctl, id);
}

/* Makes one pass of a --rolling copy, after waiting for this machine's turn in the rollout. */
static int pull_in_turn(struct ctl *ctl, const char *id, struct copy_pass *pass)
{
	static const struct change_handler handler = {
		.name = "pull", .counts = follow_key_matters, .handle = follow_handle};
	struct pull_service f = {.loop = {.handler = &handler, .once = true},
				 .force = pass->force,
				 .pass.outcome = COPY_PENDING};
	const int status = follow_run(&f, ctl, id);

	*pass = f.pass;
	if (change_loop_is_paused(&f.loop)) {
		pass->outcome = COPY_FAILED;
		snprintf(pass->message, sizeof(pass->message), "a failure has paused the rollout");
	}
	return status == CTL_DONE && !copy_is_up_to_date(pass->outcome) ? CTL_REFUSED : status;
}

/* Returns true if the service reports a problem that a pass with `outcome` no longer has. A unit
 * that has failed after a good pass is not such a problem. */
static bool report_is_outdated(const char *data, const char *id, enum copy_outcome outcome)
{
	struct copy_report w;

	if (!outcome_of_copy(data, id, &w))
		return false;
	return w.outcome == COPY_REPORT_CONFLICT ||
	       (w.outcome == COPY_REPORT_DRIFT && outcome == COPY_OK) ||
	       (w.outcome == COPY_REPORT_FAILED && (!w.revision || w.good_revision != w.revision));
}

/* Waits after a good pass until `status` agrees with it. Only the service can report. */
static void pull_await_report(const char *id, enum copy_outcome outcome)
{
	const int64_t began_ns = clock_mono_ns();
	struct copy_options o;

	copy_options_read(id, &o);
	while (!o.problem[0] && !ctl_interrupted() && clock_mono_ns() - began_ns < REPORT_WAIT_NS &&
	       report_is_outdated(o.node, id, outcome))
		ctl_pause_for("the copy's service", began_ns, REPORT_POLL_MS);
	copy_options_free(&o);
}

/* Makes one pass. A --rolling copy first only looks, and waits for its turn if anything is new. */
int copy_pull(struct ctl *ctl, const char *id, struct copy_pass *pass)
{
	struct copy c;
	int status = CTL_REFUSED;

	(ctl->options->dry_run ? copy_read : copy_lock)(id, &c);
	ctl_catch_interrupts();
	if (c.options.problem[0]) {
		refuse_for_problem(&c, pass);
	} else if (pass->mode == PASS_REVERT && c.good.count == 0) {
		pass->outcome = COPY_UNREAD;
		status = ctl_give_up("%s has never been in sync, so it has no last good files",
				     c.options.paths[0]);
	} else if (ctl->options->dry_run) {
		status = copy_preview(ctl, &c, pass);
	} else if (pass->mode == PASS_REVERT) {
		status = copy_pass(ctl, &c, pass);
	} else {
		copy_note_manual_run(&c);
		outcome_register_copy(c.options.node, id, c.options.name);
		pass->mode = c.options.rolling ? PASS_LOOK : PASS_UPDATE;
		status = copy_pass(ctl, &c, pass);
	}
	copy_close(&c);
	if (pass->outcome == COPY_PENDING)
		status = pull_in_turn(ctl, id, pass);
	if (status == CTL_DONE && !ctl->options->dry_run && pass->mode != PASS_REVERT)
		pull_await_report(id, pass->outcome);
	return status;
}
