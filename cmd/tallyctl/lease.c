/* tallyctl lease: grants, revokes, renews, inspects and lists leases. */
#include "cmd/lib/quantity.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/table.h"
#include "store/machine/state/lease.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool ctl_lease_parse(const char *text, uint64_t *id)
{
	char *end;

	if (!text[0] || strspn(text, "0123456789abcdefABCDEF") != strlen(text))
		return false;
	errno = 0;
	*id = strtoull(text, &end, 16);
	return errno == 0 && *id != 0;
}

static int lease_run_with_id(struct ctl *ctl, int (*run)(struct ctl *ctl, uint64_t id))
{
	uint64_t id;

	if (ctl->args_count != 2 || !ctl_lease_parse(ctl->args[1], &id)) {
		ctl_message("usage: tallyctl lease %s ID, which is up to 16 hex digits",
			    ctl->args[0]);
		return CTL_USAGE;
	}
	return run(ctl, id);
}

static bool ttl_parse(const char *text, uint64_t *seconds)
{
	int64_t ns;

	if (quantity_duration(text, &ns) || ns < 1000000000 || ns % 1000000000 != 0)
		return false;
	*seconds = (uint64_t)(ns / 1000000000);
	return true;
}

int ctl_lease_grant(struct ctl *ctl, uint64_t ttl_s, uint64_t *id)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = ctl_call(
		ctl, &call,
		&(struct rpc_request){.type = REQUEST_LEASE_GRANT, .rev = *id, .limit = ttl_s});

	if (status == CTL_DONE) {
		struct reader in = reader_over(call.response.text.data, call.response.text.size);
		*id = reader_u64(&in);
	}
	client_call_done(&call);
	return status;
}

static json_t *lease_json(uint64_t id, uint64_t ttl_s)
{
	return json_pack("{s:o, s:o}", "id", ctl_json_hex(id), "ttl", ctl_json_u64(ttl_s));
}

static int lease_grant_command(struct ctl *ctl)
{
	uint64_t ttl_s;
	uint64_t id = 0;

	if (ctl->args_count != 2 || !ttl_parse(ctl->args[1], &ttl_s)) {
		ctl_message(
			"usage: tallyctl lease grant TTL, which is a number of seconds, from 1 to "
			"%u",
			LEASE_TTL_S_MAX);
		return CTL_USAGE;
	}
	int status = ctl_lease_grant(ctl, ttl_s, &id);
	if (status != CTL_DONE)
		return status;
	if (ctl->options->json)
		ctl_json_print_line(lease_json(id, ttl_s));
	else
		printf("lease %016" PRIx64 " granted with TTL(%" PRIu64 "s)\n", id, ttl_s);
	return CTL_DONE;
}

static int lease_revoke_command(struct ctl *ctl, uint64_t id)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = ctl_call(ctl, &call,
			      &(struct rpc_request){.type = REQUEST_LEASE_REVOKE, .rev = id});

	if (status == CTL_DONE && ctl->options->json)
		ctl_json_print_line(json_pack("{s:o, s:o, s:o}", "id", ctl_json_hex(id), "revision",
					      ctl_json_u64(call.response.revision), "deleted",
					      ctl_json_u64(call.response.count)));
	else if (status == CTL_DONE)
		printf("lease %016" PRIx64 " revoked\n", id);
	client_call_done(&call);
	return status;
}

static void keepalive_print(const struct ctl *ctl, uint64_t id, uint64_t ttl_s)
{
	if (ctl->options->json)
		ctl_json_print_line(lease_json(id, ttl_s));
	else
		printf("lease %016" PRIx64 " keepalived with TTL(%" PRIu64 ")\n", id, ttl_s);
	fflush(stdout);
}

/*
 * Renews a lease each time a third of its TTL has passed. After the first success, failed renewals
 * are retried until the lease has expired.
 */
static int lease_keepalive_command(struct ctl *ctl, uint64_t id)
{
	const struct rpc_request r = {.type = REQUEST_LEASE_KEEPALIVE, .rev = id};
	struct client_call call = {.endpoint = CLIENT_ANY};
	bool once = ctl->options->given & GIVEN_ONCE;
	int status = CTL_DONE;
	bool begun = false;

	ctl_catch_interrupts();
	while (status == CTL_DONE && !ctl_interrupted()) {
		call.endpoint = CLIENT_ANY;
		int rc = ctl_call_interruptible(ctl, &call, &r);
		if (rc == -EINTR)
			break;
		bool renewed = rc == 0 && call.response.error == 0;
		uint64_t ttl_s = renewed ? call.response.count : 0;
		if (renewed)
			keepalive_print(ctl, id, ttl_s);
		else if (once || !begun || (rc == 0 && call.response.error == -ENOENT))
			status = ctl_report_failure(ctl, &call);
		begun = true;
		client_call_done(&call);
		if (once)
			break;
		if (status == CTL_DONE)
			ctl_pause(renewed ? (int64_t)ttl_s * 1000 / 3 : 200);
	}
	client_call_done(&call);
	return status;
}

static void lease_print_keys(struct reader *in)
{
	printf(", attached keys([");
	for (bool first = true; reader_left(in) > 0 && !in->failed; first = false) {
		printf("%s", first ? "" : " ");
		terminal_print_name(reader_bytes(in, PROTOCOL_KEY_MAX));
	}
	printf("])");
}

static json_t *lease_keys_json(struct reader *in)
{
	json_t *keys = json_array();

	while (reader_left(in) > 0 && !in->failed)
		json_array_append_new(keys, ctl_json_string(reader_bytes(in, PROTOCOL_KEY_MAX)));
	return keys;
}

static void lease_print_ttl(const struct ctl *ctl, uint64_t id, const struct response *r)
{
	bool keys = ctl->options->given & GIVEN_KEYS;
	struct reader in = reader_over(r->text.data, r->text.size);
	uint64_t remaining_s = (reader_u64(&in) + 999) / 1000;

	if (ctl->options->json) {
		ctl_json_print_line(json_pack("{s:o, s:o, s:o, s:o*}", "id", ctl_json_hex(id),
					      "granted_ttl", ctl_json_u64(r->count), "ttl",
					      ctl_json_u64(remaining_s), "keys",
					      keys ? lease_keys_json(&in) : NULL));
		return;
	}
	printf("lease %016" PRIx64 " granted with TTL(%" PRIu64 "s), remaining(%" PRIu64 "s)", id,
	       r->count, remaining_s);
	if (keys)
		lease_print_keys(&in);
	putchar('\n');
}

static int lease_ttl_command(struct ctl *ctl, uint64_t id)
{
	bool keys = ctl->options->given & GIVEN_KEYS;
	struct client_call call = {.endpoint = CLIENT_ANY};
	const struct rpc_request r = {
		.type = REQUEST_LEASE_TTL, .flags = keys ? REQUEST_KEYS_ONLY : 0, .rev = id};
	int status = ctl_call(ctl, &call, &r);

	if (status == CTL_DONE)
		lease_print_ttl(ctl, id, &call.response);
	client_call_done(&call);
	return status;
}

static int lease_list_command(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = ctl_call(ctl, &call, &(struct rpc_request){.type = REQUEST_LEASE_LIST});
	struct reader ids = reader_over(call.response.text.data, call.response.text.size);

	if (status == CTL_DONE && ctl->options->json) {
		json_t *leases = json_array();
		while (reader_left(&ids) > 0 && !ids.failed)
			json_array_append_new(leases, ctl_json_hex(reader_u64(&ids)));
		ctl_json_print_line(json_pack("{s:o}", "leases", leases));
	} else if (status == CTL_DONE) {
		printf("found %" PRIu64 " leases\n", call.response.count);
		while (reader_left(&ids) > 0 && !ids.failed)
			printf("%016" PRIx64 "\n", reader_u64(&ids));
	}
	client_call_done(&call);
	return status;
}

int ctl_lease(struct ctl *ctl)
{
	const char *what = ctl->args[0];

	if (strcmp(what, "grant") == 0)
		return lease_grant_command(ctl);
	if (strcmp(what, "revoke") == 0)
		return lease_run_with_id(ctl, lease_revoke_command);
	if (strcmp(what, "keepalive") == 0)
		return lease_run_with_id(ctl, lease_keepalive_command);
	if (strcmp(what, "timetolive") == 0)
		return lease_run_with_id(ctl, lease_ttl_command);
	if (strcmp(what, "list") == 0 && ctl->args_count == 1)
		return lease_list_command(ctl);
	ctl_message("lease: expected grant TTL, revoke ID, keepalive ID, timetolive ID or list");
	return CTL_USAGE;
}
