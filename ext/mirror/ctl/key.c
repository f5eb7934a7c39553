/* tallyctl mirror key and mirror revoke. A key lets mirrors read from the cluster. It is issued for
 * a label, such as web/eu, and revoking a label also revokes the labels below it. */
#include "cmd/lib/suggest.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/locate/outside.h"
#include "ext/mirror/ctl/mirror.h"
#include "ext/mirror/tables/labels.h"
#include "cmd/tallyctl/question.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

static int check_label(const char *label)
{
	if (label_valid(label))
		return CTL_DONE;
	return ctl_misuse("\"%.200s\" is not a label: use letters, digits, '.', '_' and '-', in up "
			  "to %u parts separated by slashes, such as web or web/eu",
			  label, LABEL_DEPTH_MAX);
}

/* Tells the user of each path that does not exist, because it may be mistyped. */
static void note_missing_paths(struct ctl *ctl)
{
	size_t at = 0;

	for (const char *path; (path = paths_next(&ctl->location->only, &at));) {
		const struct rpc_request r = {.type = REQUEST_GET,
					      .flags = REQUEST_KEYS_ONLY | REQUEST_SERIAL,
					      .key = span_of_string(path)};
		struct client_call call = {.endpoint = CLIENT_ANY};

		if (client_call(ctl->client, &call, &r) == 0 && call.response.kvs_count == 0 &&
		    (call.response.error == 0 || call.response.error == -ENOENT))
			ctl_message("note: %s does not exist yet; the mirrors will receive it when "
				    "it is created",
				    path);
		client_call_done(&call);
	}
}

/* Gets a key for `label` into call->response, or a token for that key if `ttl_s` is not 0. */
int mirror_issue(struct ctl *ctl, const char *label, uint64_t ttl_s, struct client_call *call)
{
	struct rpc_request r = {
		.type = REQUEST_MIRROR_KEY, .key = span_of_string(label), .ttl_s = ttl_s};
	struct client_call record = {.endpoint = CLIENT_ANY};
	struct writer paths = {0};
	int status = check_label(label);

	paths_encode(&paths, &ctl->location->only);
	r.paths = span_of_writer(&paths);
	if (status == CTL_DONE)
		status = ctl_call(ctl, call, &r);
	writer_free(&paths);
	/* The key is printed only after the cluster has recorded its label. Otherwise a key could
	 * be in use that can't be revoked. */
	r = (struct rpc_request){.type = REQUEST_MIRROR_ISSUE,
				 .key = span_of_string(label),
				 .paths = call->response.paths_to_record};
	if (status == CTL_DONE && r.paths.size > 0)
		status = ctl_call(ctl, &record, &r);
	client_call_done(&record);
	if (status == CTL_DONE)
		note_missing_paths(ctl);
	return status;
}

int ctl_mirror_key(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = mirror_issue(ctl, ctl->args[1], 0, &call); /* 0: a key, not a token. */
	const struct span lines = call.response.text;

	if (status == CTL_DONE)
		outside_warn_of_output("the key");
	if (status == CTL_DONE && ctl->options->json)
		ctl_json_changed(
			"{s:s, s:o}", "label", ctl->args[1], "key",
			ctl_json_string((struct span){lines.data, lines.size - (lines.size > 0)}));
	else if (status == CTL_DONE)
		fwrite(lines.data, 1, lines.size, stdout);
	client_call_done(&call);
	return status;
}

/* Reports that the cluster has never issued `label`, and suggests a similar label. `known` holds
 * the issued labels, each followed by a NUL. */
static int refuse_unknown(const char *label, struct span known)
{
	struct suggestion s = {.typed = label};
	const char *at = known.data;

	for (size_t left = known.size, size; left > 0 && (size = strnlen(at, left)) < left;) {
		suggestion_consider(&s, at);
		at += size + 1;
		left -= size + 1;
	}
	if (s.best)
		return ctl_refuse("no key was made for the label %s: did you mean %s?", label,
				  s.best);
	return ctl_refuse("no key was made for the label %s: see tallyctl mirror list; if a "
			  "restore has lost the label, run tallyctl mirror key %s first",
			  label, label);
}

int ctl_mirror_revoke(struct ctl *ctl)
{
	const char *label = ctl->args[1];
	const struct rpc_request r = {.type = REQUEST_MIRROR_REVOKE, .key = span_of_string(label)};
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = check_label(label);

	if (status != CTL_DONE)
		return status;
	if (question_ask(ctl,
			 "All mirrors with this label, or one below it, will need new keys.\n"
			 "Revoke %s?",
			 label) != CTL_DONE)
		return CTL_REFUSED;
	int error = client_call(ctl->client, &call, &r);
	if (!error && call.response.error == -ENOENT)
		status = refuse_unknown(label, call.response.text);
	else if (error || call.response.error)
		status = ctl_report_failure(ctl, &call);
	else if (ctl->options->json)
		ctl_json_changed("{s:s}", "revoked", label);
	else
		printf("revoked %s\n", label);
	client_call_done(&call);
	return status;
}
