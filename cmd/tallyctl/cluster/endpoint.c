/* tallyctl endpoint status, health and hash: these commands query all endpoints in parallel. */
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/table.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void call_all_endpoints(struct ctl *ctl, struct client_call *calls, uint8_t type)
{
	struct rpc_request r = {.type = type, .flags = ctl->options->serial ? REQUEST_SERIAL : 0};
	unsigned count = client_endpoints(ctl->client);
	unsigned done = 0;

	for (unsigned i = 0; i < count; i++) {
		calls[i] = (struct client_call){.endpoint = (int)i, .only = true};
		/*
		 * Submitting the request cannot fail: each endpoint gets one call, and there are
		 * fewer endpoints than the client's limit, CLIENT_CALLS_MAX.
		 */
		client_submit(ctl->client, &calls[i], &r);
	}
	while (done < count)
		done += client_run(ctl->client, ctl->options->timeout_ns);
}

static struct span endpoint_name(struct ctl *ctl, unsigned i)
{
	struct client_stats stats;

	client_stats(ctl->client, i, &stats);
	return (struct span){stats.name, strlen(stats.name)};
}

/* Returns the error text of a failed call, without the name of the endpoint in front. */
static struct span endpoint_error_text(const struct client_call *call, struct span name)
{
	const char *why = call->why;

	if (!call->error)
		return call->response.text;
	if (strncmp(why, name.data, name.size) == 0 && why[name.size] == ':')
		why += name.size + 2;
	return (struct span){why, strlen(why)};
}

/*
 * A subcommand of `tallyctl endpoint`: its request type, and how a successful response is printed.
 */
struct endpoint_query {
	const char *name;
	uint8_t type;
	void (*json)(json_t *object, const struct response *r);
	void (*plain)(struct span name, const struct response *r, bool first);
};

static void status_add_json(json_t *object, const struct response *r)
{
	json_object_set_new(object, "status", ctl_status_json(r->text));
}

static void status_plain(struct span name, const struct response *r, bool first)
{
	printf("%sendpoint: %s\n%.*s", first ? "" : "\n", (const char *)name.data,
	       (int)r->text.size, r->text.data ? (const char *)r->text.data : "");
}

/*
 * Returns the names of the members that the node has not heard from recently. They follow "ok" in a
 * health response.
 */
static struct span silent_members(struct span text)
{
	return text.size > 3 ? (struct span){(const char *)text.data + 3, text.size - 3}
			     : (struct span){"", 0};
}

static void health_add_json(json_t *object, const struct response *r)
{
	struct span silent = silent_members(r->text);

	json_object_set_new(object, "healthy", json_true());
	if (silent.size > 0)
		json_object_set_new(object, "silent", ctl_json_string(silent));
	if (r->next.size > 0)
		json_object_set_new(object, "warning", ctl_json_string(r->next));
}

static void health_plain(struct span name, const struct response *r, bool first)
{
	struct span silent = silent_members(r->text);

	(void)first;
	printf("%s %shealthy%s%s%.*s", (const char *)name.data, colour_code(COLOUR_GREEN),
	       colour_code(COLOUR_NONE), silent.size > 0 ? ", but does not hear " : "",
	       (int)silent.size, (const char *)silent.data);
	if (r->next.size > 0)
		printf("; warning: %.*s", (int)r->next.size, (const char *)r->next.data);
	putchar('\n');
}

/*
 * Adds the fields of a node's hash response, "HASH REVISION INDEX", to a JSON object. The hash is a
 * string, because most JSON parsers cannot hold 64-bit numbers.
 */
static void hash_add_json(json_t *object, const struct response *r)
{
	char hash[17];
	uint64_t revision, index;
	char line[128];

	snprintf(line, sizeof(line), "%.*s", (int)r->text.size,
		 r->text.data ? (const char *)r->text.data : "");
	if (sscanf(line, "%16[0-9a-f] %" SCNu64 " %" SCNu64, hash, &revision, &index) != 3)
		return;
	json_object_set_new(object, "hash", json_string(hash));
	json_object_set_new(object, "revision", ctl_json_u64(revision));
	json_object_set_new(object, "applied_index", ctl_json_u64(index));
}

static void hash_plain(struct span name, const struct response *r, bool first)
{
	(void)first;
	printf("%s %.*s\n", (const char *)name.data, (int)r->text.size,
	       r->text.data ? (const char *)r->text.data : "");
}

static void endpoint_print_json(const struct endpoint_query *q, const struct client_call *call,
				struct span name, bool first)
{
	json_t *object = json_pack("{s:o}", "endpoint", ctl_json_string(name));

	if (!call->error && !call->response.error) {
		q->json(object, &call->response);
	} else {
		if (q->type == REQUEST_HEALTH)
			json_object_set_new(object, "healthy", json_false());
		json_object_set_new(object, "error",
				    ctl_json_string(endpoint_error_text(call, name)));
	}
	ctl_json_list_item(object, first);
}

static void endpoint_print_text(const struct endpoint_query *q, const struct client_call *call,
				struct span name, bool first)
{
	struct span why = endpoint_error_text(call, name);

	if (!call->error && !call->response.error)
		q->plain(name, &call->response, first);
	else if (q->type == REQUEST_HEALTH)
		printf("%s %sunhealthy%s: %.*s\n", (const char *)name.data, colour_code(COLOUR_RED),
		       colour_code(COLOUR_NONE), (int)why.size,
		       why.data ? (const char *)why.data : "");
	else
		ctl_message("%s: %.*s", (const char *)name.data, (int)why.size,
			    why.data ? (const char *)why.data : "");
}

static const struct endpoint_query *endpoint_query_find(const char *name)
{
	static const struct endpoint_query queries[] = {
		{"status", REQUEST_STATUS, status_add_json, status_plain},
		{"health", REQUEST_HEALTH, health_add_json, health_plain},
		{"hash", REQUEST_HASH, hash_add_json, hash_plain}};

	for (size_t i = 0; i < sizeof(queries) / sizeof(queries[0]); i++)
		if (strcmp(queries[i].name, name) == 0)
			return &queries[i];
	return NULL;
}

int ctl_endpoint(struct ctl *ctl)
{
	static struct client_call calls[BALANCE_ENDPOINTS_MAX];
	const struct endpoint_query *query = endpoint_query_find(ctl->args[0]);
	int status = CTL_DONE;
	bool first = true;

	if (!query) {
		ctl_message("endpoint %s: expected status, health or hash", ctl->args[0]);
		return CTL_USAGE;
	}
	bool health = query->type == REQUEST_HEALTH;
	call_all_endpoints(ctl, calls, query->type);
	if (ctl->options->json)
		ctl_json_list_begin(NULL, NULL);
	for (unsigned i = 0; i < client_endpoints(ctl->client); i++) {
		struct span name = endpoint_name(ctl, i);
		(ctl->options->json ? endpoint_print_json : endpoint_print_text)(query, &calls[i],
										 name, first);
		if (calls[i].error || calls[i].response.error)
			status = calls[i].error && calls[i].error != -EACCES && !health
					 ? CTL_NO_ANSWER
					 : CTL_REFUSED;
		first = false;
		client_call_done(&calls[i]);
	}
	if (ctl->options->json)
		ctl_json_list_end(NULL);
	if (health && status && ctl->options->json)
		ctl_message("an endpoint is unhealthy");
	return status;
}
