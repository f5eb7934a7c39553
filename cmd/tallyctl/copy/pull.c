/* tallyctl pull, and the service that keeps a copy (adopted local files) in sync. A pass (pass.h)
 * updates the local files, and a look is a pass that only compares them. The service watches the
 * cluster (on_change/loop.h), and polls a fingerprint of the files' attributes for local edits,
 * because inotify(7) needs a watch per directory and can overflow. Files are at rest once it stops
 * changing, and `dirty` means that a look is due. With `rolls`, machines update one at a time. */
#include "cmd/tallyctl/copy/pull.h"

#include "base/clock.h"
#include "cmd/tallyctl/copy/local.h"
#include "cmd/tallyctl/copy/send.h"
#include "cmd/tallyctl/on_change/loop.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* Edits are published or reverted only after the files have been unchanged for this long. */
#define REST_NS (2 * NS_PER_S)
/* Fingerprints take at most 1/SCAN_SHARE of the time, however large the copy is. */
#define SCAN_SHARE 20
/* The intervals of looks while files keep changing or a conflict lasts, and otherwise. A failure
 * that may be temporary is retried at the second interval. */
#define LOOK_SOON_NS (10 * NS_PER_S)
#define LOOK_NS (60 * NS_PER_S)
#define UNREAD_RETRY_MS 1000

struct pull_service {
	struct change_loop loop;
	struct copy_options first;   /* The options at the start, which the watch relies on. */
	struct copy_options options; /* The last valid options, for use without the lock. */
	const char *force;
	struct copy_pass pass; /* The last outcome. */
	uint64_t fingerprint;
	uint64_t state_stamp;
	bool dirty;         /* True if something has changed since the last look at rest. */
	int64_t changed_ns; /* When the fingerprint was first seen. */
	int64_t scan_ns; /* The times of the next fingerprint, look, retry and separate revert. */
	int64_t look_ns;
	int64_t retry_ns;
	int64_t revert_ns;
};

void copy_print_pass(const struct copy_pass *p)
{
	static const char *const events[] = {[COPY_OK] = "copied",
					     [COPY_DRIFT] = "drift",
					     [COPY_CONFLICT] = "conflict",
					     [COPY_REFUSED] = "refused",
					     [COPY_FAILED] = "failed"};

	if (p->outcome == COPY_PENDING || p->outcome == COPY_UNREAD)
		return;
	ctl_json_print_line(json_pack("{s:o, s:s, s:i, s:o, s:o}", "revision",
				      ctl_json_u64(p->revision), "event", events[p->outcome],
				      "status", p->outcome > COPY_DRIFT ? CTL_REFUSED : CTL_DONE,
				      "installed", ctl_json_u64(p->installed), "message",
				      ctl_json_string_or_null(p->message)));
	fflush(stdout);
}

static void follow_set_outcome(struct pull_service *f, const struct copy_pass *p)
{
	static const enum watcher_outcome outcomes[COPY_UNREAD + 1] = {
		[COPY_DRIFT] = WATCHER_DRIFT,
		[COPY_CONFLICT] = WATCHER_CONFLICT,
		[COPY_REFUSED] = WATCHER_FAILED,
		[COPY_FAILED] = WATCHER_FAILED};

	f->pass = *p;
	f->loop.outcome = outcomes[p->outcome];
	snprintf(f->loop.message, sizeof(f->loop.message), "%s", p->message);
}

/* Returns true if a change of `key` in the cluster can affect the copy. */
static bool follow_key_matters(const struct change_loop *l, struct span key)
{
	const struct pull_service *f = l->ctx;
	char path[COPY_KEY_BYTES];

	if (copy_is_owners_key(&f->options, key))
		return true;
	if (copy_path_of_key(&f->options, key, path, &(const char *){NULL}))
		return !copy_excludes(&f->options, path);
	/* With several PATHs, the directories above them can be renamed. */
	for (const char *const *top = f->options.paths; *top; top++)
		if (tree_has(key,
			     (struct span){path, strlen(copy_key(&f->options, *top, NULL, path))}))
			return true;
	return false;
}

static void follow_note_change(struct pull_service *f)
{
	f->dirty = true;
	f->look_ns = MIN(f->look_ns, clock_mono_ns() + LOOK_SOON_NS);
}

/* Takes a fingerprint. Returns true if nobody seems to be in the middle of changing the files. */
static bool follow_edits_have_settled(struct pull_service *f)
{
	const int64_t began_ns = clock_mono_ns();
	const uint64_t fingerprint = copy_local_fingerprint(&f->options);
	const int64_t now_ns = clock_mono_ns();

	f->scan_ns = now_ns + MAX(NS_PER_S, SCAN_SHARE * (now_ns - began_ns));
	if (fingerprint != f->fingerprint) {
		f->fingerprint = fingerprint;
		f->changed_ns = now_ns;
		follow_note_change(f);
	}
	return now_ns - f->changed_ns >= REST_NS && !copy_local_packages_are_changing();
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
	/* Count a test that modifies the copy, or it would trigger itself forever. */
	if (status == CTL_REFUSED && copy_local_fingerprint(&c->options) != f->fingerprint) {
		c->self_edits++;
		copy_save(c);
	}
	if (status == CTL_REFUSED && look->outcome == COPY_DRIFT)
		snprintf(look->message, sizeof(look->message), "not published: %.490s",
			 request.message[0] ? request.message
					    : "the node refused it; see the service's journal");
	if (status == CTL_DONE && request.count > 0)
		look->outcome = COPY_PENDING;
	/* A failed publish also saves the state, which must not cause an immediate retry. */
	if (status != CTL_DONE)
		f->state_stamp = copy_state_stamp(f->loop.copy_id);
	/* After an outage, the next look tries again. A node that refuses is usually full. */
	f->dirty |= status == CTL_NO_ANSWER;
	look->wants_retry = status == CTL_REFUSED && !request.message[0];
}

/* For `--edits revert`: restores the last good files if ordinary passes are stalled. It skips edits
 * that the copy's own commands keep making (self_edits), and backs off after a failure. */
static void follow_revert(struct pull_service *f, struct copy *c)
{
	struct copy_pass pass = {.only_revert = true, .revision = f->pass.revision};
	const bool stalled = f->pass.outcome >= COPY_REFUSED || f->loop.unanswered ||
			     change_loop_is_paused(&f->loop);

	if (!stalled || c->good.count == 0 || c->self_edits >= COPY_SELF_EDITS_MAX ||
	    clock_mono_ns() < f->revert_ns)
		return;
	if (copy_pass(f->loop.ctl, c, &pass) == CTL_DONE)
		return;
	f->revert_ns = clock_mono_ns() + LOOK_NS;
	/* In an outage, nothing else would cause the retry. */
	f->dirty |= f->loop.unanswered;
}

/* Reverts local edits while the cluster is unreachable, when no looks are made. A cluster of two is
 * in that state whenever one machine is down. */
static void follow_revert_in_outage(struct pull_service *f)
{
	struct copy c;

	if (clock_mono_ns() < MAX(f->scan_ns, f->revert_ns) || !follow_edits_have_settled(f) ||
	    !f->dirty)
		return;
	f->dirty = false;
	if (copy_lock(f->loop.copy_id, &c) && !c.options.problem[0])
		follow_revert(f, &c);
	copy_close(&c);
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
		change_loop_is_quiet(l) &&
		(!l->rolls || p->only_look || rolling_record_stop(&l->rolling, l->next - 1));
	p->revision = l->next - 1;
	if (settled && c.options.problem[0]) {
		refuse_for_problem(&c, p);
	} else if (settled) {
		const bool at_rest = l->once || follow_edits_have_settled(f);
		p->keeps_edits = !at_rest;
		f->dirty &= !(at_rest && p->only_look);
		copy_pass(l->ctl, &c, p);
		const bool acts = p->only_look && at_rest && c.self_edits < COPY_SELF_EDITS_MAX;
		if (acts && c.options.edits == EDITS_PUBLISH && p->has_edits)
			follow_publish(f, &c, p);
		else if (acts && c.options.edits == EDITS_REVERT)
			follow_revert(f, &c);
	}
	copy_close(&c);
	return settled;
}

/* Called by the watch loop to update the copy. A failed pass pauses a rollout only if it had new
 * shared files. Leaving l->changed set makes the loop call again. */
static void follow_handle(struct change_loop *l)
{
	struct pull_service *f = l->ctx;
	/* Retry rejected files after a new change, or in a rollout, where the operator asked. */
	struct copy_pass pass = {.force = f->force, .skips_rejected = !l->fresh && !l->rolls};

	if (!follow_pass(f, &pass))
		return;
	if (l->rolls)
		change_loop_end_run(l, pass.outcome != COPY_FAILED || !pass.has_changes);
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
	l->rolling.retries = pass.wants_retry;
	if (!pass.wants_retry || l->once)
		l->changed = 0;
	f->retry_ns = clock_mono_ns() + LOOK_NS;
	f->look_ns = MIN(f->look_ns, clock_mono_ns() + LOOK_SOON_NS);
}

/* Looks for local edits and cleared problems while the cluster is unchanged. It requests a pass if
 * there is something to install or load, and otherwise reports any new outcome. */
static void follow_idle(struct change_loop *l)
{
	struct pull_service *f = l->ctx;
	struct copy_pass look = {.only_look = true, .quiet = true, .skips_rejected = true};
	const uint64_t stamp = copy_state_stamp(l->copy_id);

	if (clock_mono_ns() < f->scan_ns)
		return;
	if (stamp != f->state_stamp)
		follow_note_change(f);
	f->state_stamp = stamp;
	const bool at_rest = follow_edits_have_settled(f);
	if ((!(at_rest && f->dirty) && clock_mono_ns() < f->look_ns) || !follow_pass(f, &look))
		return;
	const bool held = look.outcome == COPY_CONFLICT || look.outcome == COPY_REFUSED;
	f->look_ns =
		clock_mono_ns() + (f->dirty || held || look.wants_retry ? LOOK_SOON_NS : LOOK_NS);
	if (look.outcome == COPY_UNREAD || l->changed)
		return;
	if (look.outcome == COPY_PENDING) {
		if (f->pass.outcome != COPY_FAILED || (!l->rolls && clock_mono_ns() >= f->retry_ns))
			change_loop_request(l);
	} else if (look.outcome != f->pass.outcome || strcmp(look.message, f->pass.message) != 0) {
		ctl_message("%s", look.message[0] ? look.message : "the copy is in sync again");
		follow_set_outcome(f, &look);
	}
}

/* Rereads the options every few seconds, and exits if the copy is gone or has another name or node.
 * A change or a new problem schedules a look. It also reverts edits during an outage. */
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
	}
	if (now.problem[0]) {
		copy_options_free(&now);
		return;
	}
	copy_options_free(&f->options);
	f->options = now;
	l->rolls = now.rolling;
	if (strcmp(now.name, f->first.name) != 0 || strcmp(now.node, f->first.node) != 0) {
		ctl_message("the copy's name or node has changed, so this process must restart");
		l->status = CTL_REFUSED;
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
	return status == CTL_DONE && pass->outcome > COPY_DRIFT ? CTL_REFUSED : status;
}

int copy_pull(struct ctl *ctl, const char *id, struct copy_pass *pass)
{
	struct copy c;
	int status = CTL_REFUSED;

	copy_lock(id, &c);
	ctl_catch_interrupts();
	if (c.options.problem[0]) {
		refuse_for_problem(&c, pass);
	} else {
		outcome_register_copy(c.options.node, id, c.options.name);
		pass->only_look = c.options.rolling;
		status = copy_pass(ctl, &c, pass);
	}
	copy_close(&c);
	return pass->outcome == COPY_PENDING ? pull_in_turn(ctl, id, pass) : status;
}
