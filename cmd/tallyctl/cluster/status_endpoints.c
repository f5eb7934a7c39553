/* tallyctl status --health, --hash and --raw. */
#include "cmd/tallyctl/cluster/status_endpoints.h"

#include "cmd/tallyctl/table.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* The arguments of "%.*s" for a span. */
#define SPAN_ARGS(s) (int)(s).size, (s).size ? (const char *)(s).data : ""

static void call_all_endpoints(struct ctl *ctl, struct client_call *calls, uint8_t type)
{
	const struct rpc_request r = {.type = type};
	unsigned count = client_endpoints(ctl->client);
	unsigned done = 0;

	for (unsigned i = 0; i < count; i++) {
		calls[i] = (struct client_call){.endpoint = (int)i, .no_failover = true};
		/* This cannot fail: there are fewer endpoints than CLIENT_CALLS_MAX. */
		client_submit(ctl->client, &calls[i], &r);
	}
	while (done < count)
		done += client_run(ctl->client, ctl->options->timeout_ns);
}

/* Returns the error text of a failed call, without the name of the endpoint in front. */
static struct span endpoint_error_text(const struct client_call *call, const char *name)
{
	const char *why = call->why;

	if (!call->error)
		return call->response.text;
	if (strncmp(why, name, strlen(name)) == 0 && why[strlen(name)] == ':')
		why += strlen(name) + 2;
	return span_of_string(why);
}

/* Returns the members that the node has not heard from. They follow "ok " in a health answer. */
static struct span silent_members(struct span text)
{
	return text.size > 3 ? (struct span){(const char *)text.data + 3, text.size - 3}
			     : (struct span){"", 0};
}

/* Adds the fields of a node's hash response, "HASH REVISION INDEX", to a JSON object. The hash is a
 * string, because most JSON parsers cannot hold 64-bit numbers. */
static void hash_add_json(json_t *object, const struct response *r)
{
	char hash[17];
	uint64_t revision, index;
	char line[128];

	snprintf(line, sizeof(line), "%.*s", SPAN_ARGS(r->text));
	if (sscanf(line, "%16[0-9a-f] %" SCNu64 " %" SCNu64, hash, &revision, &index) != 3)
		return;
	json_object_set_new(object, "hash", json_string(hash));
	json_object_set_new(object, "revision", ctl_json_u64(revision));
	json_object_set_new(object, "applied_index", ctl_json_u64(index));
}

/* Prints one endpoint's answer as a list item. */
static void endpoint_print_json(uint8_t type, const struct client_call *call, const char *name,
				bool first)
{
	const struct response *r = &call->response;
	json_t *object = json_pack("{s:o}", "endpoint", ctl_json_string_or_null(name));

	if (type == REQUEST_HEALTH)
		json_object_set_new(object, "healthy", json_boolean(!call->error && !r->error));
	if (call->error || r->error) {
		json_object_set_new(object, "error",
				    ctl_json_string(endpoint_error_text(call, name)));
	} else if (type == REQUEST_STATUS) {
		json_object_set_new(object, "status", ctl_status_json(r->text));
	} else if (type == REQUEST_HASH) {
		hash_add_json(object, r);
	} else {
		if (silent_members(r->text).size > 0)
			ctl_json_set_text(object, "silent", silent_members(r->text));
		if (r->warning.size > 0)
			json_object_set_new(object, "warning", ctl_json_string(r->warning));
	}
	ctl_json_list_item(object, first);
}

static void endpoint_print_text(uint8_t type, const struct client_call *call, const char *name,
				bool first)
{
	const struct response *r = &call->response;
	const struct span why = endpoint_error_text(call, name), silent = silent_members(r->text);
	const bool failed = call->error || r->error;

	if (failed && type == REQUEST_HEALTH)
		printf("%s %sunhealthy%s: %.*s\n", name, colour_code(COLOUR_RED),
		       colour_code(COLOUR_NONE), SPAN_ARGS(why));
	else if (failed)
		ctl_message("%s: %.*s", name, SPAN_ARGS(why));
	else if (type == REQUEST_STATUS)
		printf("%sendpoint: %s\n%.*s", first ? "" : "\n", name, SPAN_ARGS(r->text));
	else if (type == REQUEST_HASH)
		printf("%s %.*s\n", name, SPAN_ARGS(r->text));
	else
		printf("%s %shealthy%s%s%.*s%s%.*s\n", name, colour_code(COLOUR_GREEN),
		       colour_code(COLOUR_NONE),
		       silent.size > 0 ? ", but gets no messages from " : "", SPAN_ARGS(silent),
		       r->warning.size > 0 ? "; warning: " : "", SPAN_ARGS(r->warning));
}

int status_endpoints(struct ctl *ctl, uint8_t type)
{
	static struct client_call calls[BALANCE_ENDPOINTS_MAX];
	const bool health = type == REQUEST_HEALTH, json = ctl->options->json;
	int status = CTL_DONE;

	call_all_endpoints(ctl, calls, type);
	if (json)
		ctl_json_list_begin(NULL, NULL);
	for (unsigned i = 0; i < client_endpoints(ctl->client); i++) {
		struct client_stats stats;
		client_stats(ctl->client, i, &stats);
		(json ? endpoint_print_json : endpoint_print_text)(type, &calls[i], stats.name,
								   i == 0);
		if (calls[i].error || calls[i].response.error)
			status = calls[i].error && calls[i].error != -EACCES && !health
					 ? CTL_NO_ANSWER
					 : CTL_REFUSED;
		client_call_done(&calls[i]);
	}
	if (json)
		ctl_json_list_end(NULL);
	if (health && status && json)
		ctl_message("an endpoint is unhealthy");
	return status;
}
