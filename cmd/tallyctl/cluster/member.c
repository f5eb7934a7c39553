/* tallyctl member and move-leader: these commands list and change the members of the cluster. */
#include "base/host_port.h"
#include "cmd/lib/cluster_option.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/table.h"
#include "cmd/tallyctl/question.h"
#include "store/health/report.h"

#include <stdio.h>
#include <string.h>

#define FIELDS_MAX 6

/* The options. Each is zero or NULL if it was not given. */
static struct {
	bool learner; /* member add: the member does not vote until it is promoted. */
	bool force;   /* member down: the user says that the other has not continued alone. */
} given;

/* Converts a line of @members to JSON. The line is: ID NAME ADDRESS voter|learner HEARD [MATCH]. */
static json_t *member_json(const char *line, size_t size)
{
	static const char *const names[FIELDS_MAX] = {"id",   "name",          "address",
						      "role", "heard_seconds", "match"};
	const char *end = line + size;
	json_t *member = json_object();

	for (int i = 0; i < FIELDS_MAX && line < end; i++) {
		const char *blank = memchr(line, ' ', (size_t)(end - line));
		struct span field = {line, (size_t)((blank ? blank : end) - line)};
		ctl_json_set_text(member, names[i], field);
		line = blank ? blank + 1 : end;
	}
	return member;
}

/* Prints the lines of @members as a table, with one cell per space-separated field. */
static void member_list_table(const char *at, const char *end)
{
	struct table t = table_begin("ID NAME ADDRESS ROLE >HEARD >MATCH");
	int column = 0;
	for (const char *field = at; at < end; at++) {
		bool last = *at == '\n' || at + 1 == end;
		if (!last && (*at != ' ' || column == FIELDS_MAX - 1))
			continue;
		table_cell(&t, COLOUR_NONE, "%.*s", (int)(at - field), field);
		field = at + 1;
		column = last ? 0 : column + 1;
		if (last)
			table_row(&t);
	}
	table_end(&t);
}

static void member_list_print(const struct ctl *ctl, struct span text)
{
	const char *at = text.data;
	const char *end = at + text.size;
	if (!ctl->options->json) {
		member_list_table(at, end);
		return;
	}
	ctl_json_list_begin(NULL, NULL);
	for (bool first = true; at < end; first = false) {
		const char *line_end = memchr(at, '\n', (size_t)(end - at));
		line_end = line_end ? line_end : end;
		ctl_json_list_item(member_json(at, (size_t)(line_end - at)), first);
		at = line_end + 1;
	}
	ctl_json_list_end(NULL);
}

static int member_list_command(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int rc = ctl_call(ctl, &call, &(struct rpc_request){.type = REQUEST_MEMBER_LIST});
	if (rc == CTL_DONE && call.response.text.size > 0)
		member_list_print(ctl, call.response.text);
	client_call_done(&call);
	return rc;
}

/* Returns true if the node already sees the state that `r` asks for. Such a request succeeds, and
 * its answer does not say that there was nothing to do. */
static bool is_in_effect(struct ctl *ctl, const struct rpc_request *r)
{
	struct overview v;

	if (!ctl_overview(ctl, &v) || v.leader == 0)
		return false;
	for (unsigned i = 0; i < v.count; i++) {
		const struct overview_member *m = &v.members[i];
		if (span_is(r->key, m->who.name))
			return (r->type == REQUEST_MOVE_LEADER && m->id == v.leader) ||
			       (r->type == REQUEST_MEMBER_DOWN && !m->voter) ||
			       (r->type == REQUEST_MEMBER_UPDATE &&
				span_is(r->address, m->who.address));
	}
	return false;
}

/* Sends a membership request for the member that r->key names. On success, prints the verb in
 * `done` and the member's name. */
static int request_member_change(struct ctl *ctl, const struct rpc_request *r, const char *done)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	if (r->type == REQUEST_MEMBER_REMOVE &&
	    question_ask(ctl,
			 "A removed member can only rejoin as a new member, without its data.\n"
			 "Remove %s?",
			 ctl->args[1]) != CTL_DONE)
		return CTL_REFUSED;
	const bool changes = ctl->options->json && !is_in_effect(ctl, r);
	int rc = ctl_call(ctl, &call, r);
	client_call_done(&call);
	if (rc != CTL_DONE)
		return rc;
	if (ctl->options->json)
		ctl_json_result(changes, "{s:o}",
				r->type == REQUEST_MOVE_LEADER ? "leader" : "name",
				ctl_json_string(r->key));
	else
		printf("%s %.*s\n", done, (int)r->key.size, (const char *)r->key.data);
	if (r->type == REQUEST_MEMBER_ADD)
		print_undo_hint(ctl, "member remove %s", ctl->args[1]);
	return CTL_DONE;
}

/* Runs `member add` or `member update`, which both take a name and an address. */
static int member_address_command(struct ctl *ctl, uint8_t type, const char *verb)
{
	char address[STORE_ADDRESS_MAX];

	if (ctl->args_count != 3)
		return ctl_usage(ctl->options);
	if (!(type == REQUEST_MEMBER_ADD ? cluster_option_new_name
					 : cluster_option_name)(ctl->args[1]))
		return ctl_misuse("member %s: " CLUSTER_NAME_RULE, ctl->args[0], ctl->args[1]);
	if (host_port_parse_known(ctl->args[2], HOST_PORT_MEMBER, address, sizeof(address)))
		return ctl_misuse("member %s: '%s' is not HOST:PORT or a known host", ctl->args[0],
				  ctl->args[2]);
	const struct rpc_request r = {.type = type,
				      .key = span_of_string(ctl->args[1]),
				      .address = span_of_string(address),
				      .stays_learner = given.learner};
	return request_member_change(ctl, &r, verb);
}

/* Runs a subcommand that takes only a member's name. */
static int member_name_command(struct ctl *ctl, uint8_t type, const char *verb)
{
	const struct rpc_request r = {.type = type,
				      .key = span_of_string(ctl->args[1]),
				      .force = type == REQUEST_MEMBER_DOWN && given.force};
	return request_member_change(ctl, &r, verb);
}

static int ctl_member(struct ctl *ctl)
{
	const char *what = ctl->args[0];
	if (strcmp(what, "add") == 0)
		return member_address_command(ctl, REQUEST_MEMBER_ADD, "added");
	if (given.learner)
		return ctl_usage(ctl->options);
	if (strcmp(what, "update") == 0)
		return member_address_command(ctl, REQUEST_MEMBER_UPDATE, "updated");
	if (strcmp(what, "down") == 0 && ctl->args_count == 2)
		return member_name_command(ctl, REQUEST_MEMBER_DOWN, "down");
	if (strcmp(what, "promote") == 0 && ctl->args_count == 2)
		return member_name_command(ctl, REQUEST_MEMBER_PROMOTE, "promoted");
	if (strcmp(what, "remove") == 0 && ctl->args_count == 2)
		return member_name_command(ctl, REQUEST_MEMBER_REMOVE, "removed");
	if (strcmp(what, "list") == 0 && ctl->args_count == 1)
		return member_list_command(ctl);
	return ctl_usage(ctl->options);
}

static int ctl_move_leader(struct ctl *ctl)
{
	const struct rpc_request r = {.type = REQUEST_MOVE_LEADER,
				      .key = span_of_string(ctl->args[0])};
	return request_member_change(ctl, &r, "leader");
}

static const struct ctl_option member_options[] = {
	{"learner", NULL, "the new member does not vote until you promote it", OWN(given.learner),
	 .action = "add"},
	{"force", NULL, "the other member has not continued alone", OWN(given.force),
	 .action = "down"},
	{0},
};
const struct ctl_command member_command = {
	.name = "member",
	.arguments = "list | add NAME HOST[:PORT] | update NAME|ID HOST[:PORT] | promote NAME|ID | "
		     "remove NAME|ID | down NAME|ID",
	.arguments_min = 1,
	.arguments_max = 3,
	.options = member_options,
	.run = ctl_member,
	.heading = "Manage members and mirrors",
	.summary = "list, add, update, promote or remove members",
	.help = "Lists or changes the members of the cluster. New machines normally use\n"
		"\"tallyctl join\" instead. After \"member add\", start the new node yourself; it\n"
		"copies the data and then becomes a voter. \"member update\" changes a member's\n"
		"address, either before or after its machine has moved.\n"
		"To remove a working machine, run \"tallyctl leave\" on it. For a dead one, run\n"
		"\"member remove\" on another member, or see \"tallyctl help replace\".\n"
		"\"member down\" continues without the other member of a pair. Never force it on\n"
		"both in the same outage: see \"tallyctl help two-machines\".\n",
	.example = "  tallyctl member add n4 10.0.0.4:7701\n",
};

const struct ctl_command move_leader_command = {
	.name = "move-leader",
	.arguments = "NAME|ID",
	.arguments_min = 1,
	.arguments_max = 1,
	.run = ctl_move_leader,
	.summary = "make another member the leader",
	.help = "Transfers leadership to the given voter, for example before you stop the\n"
		"current leader. It remains the leader even if it is far from the others.\n",
	.example = "  tallyctl move-leader n2\n",
};
