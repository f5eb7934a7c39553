/* tallyctl lease: lists and revokes leases. */
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/paste.h"
#include "cmd/tallyctl/question.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Parses a lease ID of up to 16 hex digits. The ID 0 is invalid. */
static bool lease_parse(const char *text, uint64_t *id)
{
	char *end;

	if (!text[0] || strspn(text, "0123456789abcdefABCDEF") != strlen(text))
		return false;
	errno = 0;
	*id = strtoull(text, &end, 16);
	return errno == 0 && *id != 0;
}

static int lease_revoke_command(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	uint64_t id;

	if (ctl->args_count != 2 || !lease_parse(ctl->args[1], &id))
		return ctl_misuse("usage: tallyctl lease revoke ID, which is up to 16 hex digits");
	if (question_ask(ctl,
			 "The lease's holder loses its locks and keys permanently.\n"
			 "Revoke %016" PRIx64 "?",
			 id) != CTL_DONE)
		return CTL_REFUSED;
	int status = ctl_call(ctl, &call,
			      &(struct rpc_request){.type = REQUEST_LEASE_REVOKE, .lease_id = id});

	if (status == CTL_DONE && ctl->options->json)
		ctl_json_changed("{s:o, s:o, s:o}", "id", ctl_json_hex(id), "revision",
				 ctl_json_u64(call.response.revision), "deleted",
				 ctl_json_u64(call.response.count));
	else if (status == CTL_DONE)
		printf("lease %016" PRIx64 " revoked\n", id);
	client_call_done(&call);
	return status;
}

static bool lease_is_among(struct span ids, uint64_t id)
{
	for (struct reader r = reader_over(ids.data, ids.size); reader_left(&r) >= sizeof(id);)
		if (reader_u64(&r) == id)
			return true;
	return false;
}

static json_t *lease_ids_json(struct span ids)
{
	json_t *array = json_array();
	for (struct reader r = reader_over(ids.data, ids.size);
	     reader_left(&r) >= sizeof(uint64_t);)
		json_array_append_new(array, ctl_json_hex(reader_u64(&r)));
	return array;
}

/* Prints all leases. The response has their IDs in `text`, and repeats the expired ones. */
static int lease_list_command(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = ctl_call(ctl, &call, &(struct rpc_request){.type = REQUEST_LEASE_LIST});
	struct reader ids = reader_over(call.response.text.data, call.response.text.size);

	if (status == CTL_DONE && ctl->options->json) {
		ctl_json_print_line(json_pack("{s:o, s:o}", "leases",
					      lease_ids_json(call.response.text), "expired",
					      lease_ids_json(call.response.expired_leases)));
	} else if (status == CTL_DONE) {
		printf("found %" PRIu64 " leases\n", call.response.count);
		while (reader_left(&ids) > 0 && !ids.failed) {
			uint64_t id = reader_u64(&ids);
			printf("%016" PRIx64 "%s\n", id,
			       lease_is_among(call.response.expired_leases, id) ? " expired" : "");
		}
		if (call.response.count > 0 && isatty(STDOUT_FILENO))
			printf("`tallyctl locks%s` shows the path, machine and user of each "
			       "lock.\n",
			       paste_node());
	}
	client_call_done(&call);
	return status;
}

static int ctl_lease(struct ctl *ctl)
{
	const char *what = ctl->args[0];

	if (strcmp(what, "revoke") == 0)
		return lease_revoke_command(ctl);
	if (strcmp(what, "list") == 0 && ctl->args_count == 1)
		return lease_list_command(ctl);
	return ctl_misuse("lease: expected list or revoke ID");
}

const struct ctl_command lease_command = {
	.name = "lease",
	.arguments = "list | revoke ID",
	.arguments_min = 1,
	.arguments_max = 2,
	.run = ctl_lease,
	.summary = "list or revoke leases",
	.help = "\"lease list\" prints the IDs of all leases. They belong to locks, unconfirmed\n"
		"publishes, on-change --rolling, and etcd clients. \"lease revoke\" cancels a\n"
		"lease and deletes its keys.\n",
	.example = "  tallyctl lease list\n",
};
