/* Connects the command line of `on-change --copy-to` with the passes of a copy. */
#include "cmd/tallyctl/copy/follow.h"

#include "base/alloc.h"

#include <stdlib.h>
#include <string.h>

/* A process follows one copy. If its state was there and is gone, the copy was ended. */
static bool was_recorded, has_ended;

bool copy_follow_has_ended(void)
{
	return has_ended;
}

int copy_follow_prepare(const struct ctl_options *o)
{
	struct copy c;

	if (!o->copy_to && (o->once || o->force || o->override.has_uid || o->override.has_gid)) {
		ctl_message("--once, --force and --chown need --copy-to");
		return CTL_USAGE;
	}
	if (!o->copy_to)
		return o->args_count > 2 ? CTL_DONE : ctl_usage(o);
	if (o->once && o->rolling) {
		ctl_message("--once takes no turn: leave out --once or --rolling");
		return CTL_USAGE;
	}
	int status = copy_open(o->copy_to, &c);
	if (status == CTL_DONE)
		status = copy_recover(o, &c);
	was_recorded = c.recorded;
	copy_close(&c);
	return status;
}

static void follow_print_json(const struct copy_pass *p, int status)
{
	static const char *const events[] = {[COPY_OK] = "copied",
					     [COPY_DRIFT] = "drift",
					     [COPY_CONFLICT] = "conflict",
					     [COPY_REFUSED] = "refused",
					     [COPY_FAILED] = "failed"};

	ctl_json_print_line(json_pack("{s:o, s:s, s:i, s:o, s:o}", "revision",
				      ctl_json_u64(p->revision), "event", events[p->outcome],
				      "status", status, "installed", ctl_json_u64(p->installed),
				      "message", ctl_json_string_or_null(p->message)));
	fflush(stdout);
}

int copy_follow_pass(struct ctl *ctl, struct span key, struct copy *c, struct copy_pass *p)
{
	const struct ctl_options *o = ctl->options;
	char *text = xstrndup(key.size ? key.data : "", key.size);
	int status = CTL_REFUSED;

	p->force = o->force;
	if (c && was_recorded && !c->recorded) {
		has_ended = true;
		p->outcome = COPY_REFUSED;
		snprintf(p->message, sizeof(p->message), "%s is no longer a copy", o->copy_to);
		if (!p->only_look)
			ctl_message("on-change: %s", p->message);
	} else if (c) {
		const struct copy_options old = c->options;
		c->options = copy_options_given(ctl, text, ctl->args + 1);
		/* The unit gives only the key, but messages should name the path in the mount. */
		if (c->recorded && c->options.shared[0] != '/' && strcmp(old.key, text) == 0)
			c->options.shared = old.shared;
		status = copy_pass(ctl, c, p);
		/* `adopt --force` and `publish --force` need the options to end the conflict. */
		if (p->outcome == COPY_CONFLICT && !p->only_look)
			copy_save(c);
		was_recorded = c->recorded;
	} else {
		p->outcome = COPY_REFUSED;
		snprintf(p->message, sizeof(p->message), "the state of %s can't be used",
			 o->copy_to);
	}
	if (o->json && !p->only_look && p->outcome != COPY_UNREAD)
		follow_print_json(p, status);
	free(text);
	return status;
}
