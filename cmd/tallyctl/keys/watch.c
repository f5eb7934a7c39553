/* tallyctl watch: prints a line for each change as it happens, until the user interrupts it. */
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/revision_arg.h"
#include "store/command/command.h"
#include "store/command/tree.h"
#include "store/watch/watch.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Converts an entry of a WATCH response. */
static struct mvcc_event event_from_kv(const struct kv *kv)
{
	struct mvcc_event e = {.type = MVCC_EVENT_PUT,
			       .rev = {kv->mod_revision, 0},
			       .key = kv->key,
			       .to = kv->renamed_to};
	if (kv->flags & KV_DELETED)
		e.type = MVCC_EVENT_DELETE;
	else if (kv->flags & KV_RENAMED)
		e.type = MVCC_EVENT_RENAME;
	return e;
}

static void event_json(const struct mvcc_event *e)
{
	static const char *const names[] = {[MVCC_EVENT_PUT] = "put",
					    [MVCC_EVENT_DELETE] = "delete",
					    [MVCC_EVENT_RENAME] = "rename"};
	json_t *event = json_pack("{s:o, s:s}", "revision", ctl_json_u64(e->rev.main), "event",
				  names[e->type]);

	ctl_json_set_bytes(event, "key", e->key);
	if (e->type == MVCC_EVENT_RENAME)
		ctl_json_set_bytes(event, "to", e->to);
	ctl_json_print_line(event);
}

/* Returns true if two keys are equal, or one is a directory above the other. */
static bool keys_nest(struct span a, struct span b)
{
	return tree_has(a, b) || tree_has(b, a);
}

/* Prints the events of a response, and flushes them. Returns false if stdout cannot be written. */
static bool print_watch_events(const struct ctl *ctl, struct span key, const struct response *r)
{
	struct writer lines = {0};

	for (uint32_t i = 0; i < r->kvs_count; i++) {
		const struct mvcc_event e = event_from_kv(&r->kvs[i]);
		/* The node also reports "config" for the prefix "conf". */
		if (!ctl->options->key.prefix && !keys_nest(key, e.key) &&
		    !(e.type == MVCC_EVENT_RENAME && keys_nest(key, e.to)))
			continue;
		if (ctl->options->json)
			event_json(&e);
		else
			watch_format_line(&lines, &e);
	}
	if (lines.size > 0)
		fwrite(lines.data, 1, lines.size, stdout);
	writer_free(&lines);
	return fflush(stdout) == 0;
}

/* Returns true if a retry may succeed, on another endpoint or after this one has recovered. */
static bool is_transient_error(const struct client_call *call)
{
	int error = call->error ? call->error : call->response.error;

	return error == -ETIMEDOUT || error == -ESHUTDOWN || error == -EIO || error == -EBUSY;
}

/* Polls and prints events. Transient errors are retried, but only once the watch has begun. */
static int watch_until_interrupted(struct ctl *ctl, struct rpc_request *r)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	bool begun = false;
	bool warned = false;
	int status = CTL_DONE;

	while (status == CTL_DONE) {
		/* The first request does not wait: it only fetches the current revision. */
		r->wait_ms = begun ? ctl_watch_wait_ms(ctl) : 0;
		call.endpoint = CLIENT_ANY;
		int rc = ctl_call_interruptible(ctl, &call, r);
		if (rc == -EINTR)
			break;
		if (rc == 0 && call.response.error == 0) {
			begun = true;
			warned = false;
			r->rev = call.response.revision;
			r->sub = (uint32_t)call.response.next_sub;
			if (!print_watch_events(ctl, r->key, &call.response))
				status = CTL_REFUSED;
		} else if (!begun || !is_transient_error(&call)) {
			status = ctl_report_failure(ctl, &call);
		} else {
			if (!warned)
				ctl_message("no node answers; the watch will resume from revision "
					    "%" PRIu64 " when one does",
					    r->rev);
			warned = true;
			ctl_pause(100);
		}
		client_call_done(&call);
	}
	client_call_done(&call);
	return status;
}

/* Extends a watch to the keys below its key, which may become a directory later. An invalid key is
 * left unchanged, so that the node refuses it. */
static void watch_whole_tree(const struct ctl *ctl, struct rpc_request *r)
{
	const char *text = strcmp(ctl->args[0], ".") == 0 ? ctl->location->directory : ctl->args[0];
	struct span key = span_of_string(text);

	while (key.size > 0 && text[key.size - 1] == '/')
		key.size--;
	if (key.size == 0 || command_key_valid(key)) {
		r->key = key;
		r->flags = REQUEST_PREFIX;
	}
}

static int ctl_watch(struct ctl *ctl)
{
	const struct ctl_key_options *o = &ctl->options->key;
	struct rpc_request r = {.type = REQUEST_WATCH,
				.flags = o->prefix ? REQUEST_PREFIX : 0,
				.key = span_of_string(ctl->args[0])};
	int status = revision_arg_first(ctl, o->rev, &r.rev);

	if (status != CTL_DONE)
		return status;
	if (ctl->location->revision)
		r.rev = ctl->location->revision + 1;
	/* An empty key is probably an unset shell variable, unless it comes from a mount point. */
	if (!o->prefix && (r.key.size > 0 || ctl->args[0] == ctl->location->argument))
		watch_whole_tree(ctl, &r);
	ctl_catch_interrupts();
	return watch_until_interrupted(ctl, &r);
}

static const struct ctl_option watch_options[] = {
	{"prefix", NULL,
	 "match all keys that start with KEY; for a directory, add a trailing slash",
	 FIELD(key.prefix)},
	{"rev", "N", "start at a revision (120), a time, or an age (10m)",
	 FIELD_AS(key.rev, revision_or_zero)},
	{0},
};
const struct ctl_command watch_command = {
	.name = "watch",
	.arguments = "KEY",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = watch_options,
	.run = ctl_watch,
	.reads_keys = true,
	.path = MARK_KEY_FIRST,
	.summary = "print changes as they happen",
	.help = "Prints one line per change at or below KEY, until you interrupt it.\n",
	.example = "  tallyctl watch nginx\n",
};
