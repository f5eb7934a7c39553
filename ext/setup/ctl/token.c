/* tallyctl token: prints the command with which another machine joins, and lists and revokes
 * tokens. That command has the token on standard input, because every user can see the arguments
 * of a sudo or ssh in front of it. */
#include "base/clock.h"
#include "base/timestamp.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/locate/outside.h"
#include "ext/mirror/ctl/mirror.h"
#include "ext/mirror/ctl/registry.h"
#include "ext/setup/ctl/setup.h"
#include "cmd/tallyctl/table.h"
#include "ext/setup/join/token.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#define PREFIX_BYTES (sizeof(REGISTRY_TOKEN_PREFIX) - 1)

/* The options. Each is zero or NULL if it was not given. */
static struct {
	bool once;
	uint64_t ttl_s;
	const char *mirror; /* The label of the mirrors that may join, or NULL for members. */
} given;

/* Records a new token under `name`, so that it can be listed, revoked or limited to one use. The
 * value is a --once byte and any mirror label. */
static int token_record(struct ctl *ctl, struct span text, char name[TOKEN_RECORD_NAME_BYTES])
{
	const bool once = given.once;
	char word[TOKEN_TEXT_BYTES], value[1 + LABEL_BYTES] = {once};
	struct token t;

	snprintf(word, sizeof(word), "%.*s", (int)text.size, (const char *)text.data);
	if (token_parse(word, &t) != 0)
		return ctl_refuse("the node has sent a malformed token: check its version");
	snprintf(value + 1, LABEL_BYTES, "%s", given.mirror ? given.mirror : "");
	const struct registry_record record = {token_record_name(&t.terms, name),
					       t.terms.expires_s * NS_PER_S,
					       {value, 1 + strlen(value + 1)}};
	return ctl_register(ctl, &record, "the token was not recorded");
}

int setup_print_token(struct ctl *ctl, uint64_t ttl_s, enum token_occasion occasion)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const struct rpc_request r = {.type = REQUEST_TOKEN, .ttl_s = ttl_s};
	const char *label = given.mirror;
	int status = label ? mirror_issue(ctl, label, ttl_s, &call) : ctl_call(ctl, &call, &r);
	struct span text = call.response.text;
	char name[TOKEN_RECORD_NAME_BYTES] = "";

	if (status == CTL_DONE)
		status = token_record(ctl, text, name);
	if (status == CTL_DONE)
		outside_warn_of_output("the token");
	if (status == CTL_DONE && ctl->options->json)
		ctl_json_changed("{s:o, s:o, s:o, s:o*}", "token", ctl_json_string(text), "expires",
				 ctl_json_time((int64_t)(call.response.expires_s * NS_PER_S)), "id",
				 ctl_json_string_or_null(name + PREFIX_BYTES), "created",
				 occasion == TOKEN_AFTER_INIT ? json_true() : NULL);
	else if (status == CTL_DONE)
		printf("tallyctl join - <<< %.*s\n", (int)text.size, (const char *)text.data);
	client_call_done(&call);
	return status;
}

/* Adds a token to `list`, or to `t` if that is NULL. Its value is a --once byte and a label. */
static void token_list_add(const struct registry_record *record, struct table *t, json_t *list)
{
	const char *value = record->value.data;
	const time_t expires = (time_t)(record->expires_ns / NS_PER_S);
	char id[TOKEN_RECORD_NAME_BYTES], label[LABEL_BYTES], when[TIMESTAMP_BYTES];

	snprintf(id, sizeof(id), "%.*s", (int)(record->name.size - PREFIX_BYTES),
		 (const char *)record->name.data + PREFIX_BYTES);
	snprintf(label, sizeof(label), "%.*s", (int)record->value.size - 1, value + 1);
	const char *role = label[0] ? "mirror" : "member";
	if (list) {
		json_array_append_new(list, json_pack("{s:o, s:s, s:o, s:b, s:o}", "id",
						      ctl_json_string_or_null(id), "role", role,
						      "label", ctl_json_string_or_null(label),
						      "once", value[0] == 1, "expires",
						      ctl_json_time(expires * NS_PER_S)));
		return;
	}
	terminal_format_time(expires * NS_PER_S, when);
	table_cell(t, COLOUR_NONE, "%s", id);
	table_cell(t, COLOUR_NONE, "%s", role);
	table_cell(t, COLOUR_NONE, "%s", label[0] ? label : "-");
	table_cell(t, COLOUR_NONE, "%s", value[0] == 1 ? "once" : "many");
	table_cell(t, COLOUR_NONE, "%s", when);
	table_row(t);
}

static int token_list(struct ctl *ctl)
{
	const struct rpc_request r = {.type = REQUEST_REGISTRY,
				      .first_page = REGISTRY_TOKEN_PAGE,
				      .end_page = REGISTRY_TOKEN_PAGE + 1};
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct registry_record record;
	const int status = ctl_call(ctl, &call, &r);

	if (status == CTL_DONE) {
		struct reader page = reader_over(call.response.text.data, call.response.text.size);
		json_t *list = ctl->options->json ? json_array() : NULL;
		struct table t =
			list ? (struct table){0} : table_begin("ID ROLE LABEL USES EXPIRES");

		while (registry_next(&page, &record))
			if (record.name.size > PREFIX_BYTES && record.value.size > 0 &&
			    record.expires_ns > (uint64_t)clock_wall_ns())
				token_list_add(&record, &t, list);
		if (list)
			ctl_json_print_line(list);
		else
			table_end(&t);
	}
	client_call_done(&call);
	return status;
}

/* Deletes a token's record by storing an empty value. `which` is the token or its ID. */
static int token_revoke(struct ctl *ctl, const char *which)
{
	char name[TOKEN_RECORD_NAME_BYTES];
	struct token t;

	if (token_parse(which, &t) == 0)
		token_record_name(&t.terms, name);
	else
		snprintf(name, sizeof(name), REGISTRY_TOKEN_PREFIX "%s", which);
	const int status =
		ctl_register(ctl, &(struct registry_record){.name = span_of_string(name)},
			     "no such token: see tallyctl token list");
	if (status == CTL_DONE && ctl->options->json)
		ctl_json_changed("{s:o}", "revoked", ctl_json_string_or_null(name + PREFIX_BYTES));
	else if (status == CTL_DONE)
		printf("revoked %s\n", name + PREFIX_BYTES);
	return status;
}

static int token_make(struct ctl *ctl)
{
	const uint64_t ttl_s = given.ttl_s ? given.ttl_s : TOKEN_TTL_S_DEFAULT;

	if (ctl->options->only[0] && !given.mirror)
		return ctl_misuse("--only needs --mirror LABEL: a member has all files");
	if (ttl_s <= TOKEN_TTL_S_MAX)
		return setup_print_token(ctl, ttl_s, TOKEN_ON_REQUEST);
	return ctl_misuse("--ttl: a token lasts at most %ud", TOKEN_TTL_S_MAX / 86400);
}

static int ctl_token(struct ctl *ctl)
{
	const struct ctl_options *o = ctl->options;

	if (ctl->args_count == 0)
		return token_make(ctl);
	/* The options describe a new token, so `list` and `revoke` take none. */
	if (given.once || given.ttl_s || given.mirror || o->only[0])
		return ctl_usage(o);
	if (ctl->args_count == 1 && strcmp(ctl->args[0], "list") == 0)
		return token_list(ctl);
	if (ctl->args_count == 2 && strcmp(ctl->args[0], "revoke") == 0)
		return token_revoke(ctl, ctl->args[1]);
	return ctl_usage(o);
}

static const struct ctl_option token_options[] = {
	{"once", NULL, "let only one machine join with the token", OWN(given.once)},
	{"ttl", "T", "how long the token is valid (default: 24h)", OWN_AS(given.ttl_s, seconds)},
	{"mirror", "LABEL", "let machines join as read-only mirrors with this label",
	 OWN_AS(given.mirror, text_or_empty)},
	{"only", "PATH", "limit the mirrors to this file or directory; may be repeated",
	 FIELD_AS(only, only)},
	{0},
};
const struct ctl_command token_command = {
	.name = "token",
	.arguments = " | list | revoke ID",
	.arguments_max = 2,
	.options = token_options,
	.run = ctl_token,
	.everyday = true,
	.summary = "print the command that lets another machine join",
	.help = "Prints \"tallyctl join - <<< TOKEN\", to run on the new machine. Keep the\n"
		"token secret: until it expires, anyone who has it can join the cluster, and\n"
		"then read and change all files.\n"
		"\"token list\" shows the valid tokens, and \"token revoke\" cancels one.\n",
	.example = "  tallyctl token --ttl 10m\n"
		   "  tallyctl token --mirror web --only nginx --only tls/web\n",
};
