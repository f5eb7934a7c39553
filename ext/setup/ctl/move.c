/* "Moves" an existing member, that is, changes its network address: in its configuration, in its
 * data directory (DATA), and in the cluster's membership. --foreground implies a container. s->who
 * has the new address, and s->moves is true until the cluster knows it. */
#include "base/clock.h"
#include "base/error.h"
#include "base/host_port.h"
#include "cmd/lib/cluster_option.h"
#include "ext/setup/ctl/setup.h"
#include "store/members/identity.h"
#include "store/recovery/renumber.h"
#include "ext/setup/join/client.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define RETRY_MS 1000
/* While the daemon has the member's port, the answer comes to a port that is this much higher. */
#define TEMPORARY_PORT_OFFSET 1000u

/* The voters that this node knew when it stopped. Only a stopped node's store can be read, so
 * setup_move_stopped leaves them here for setup_move_late. */
static struct store_member others[STORE_MEMBERS_MAX];
static uint32_t others_count;

static bool parse_cluster_option(const struct setup *s, struct store_config *out)
{
	char list[PATH_MAX];

	return option_list_get(s->config.options, "cluster", list) &&
	       cluster_option_parse(list, out, NULL) == 0;
}

/* Writes the new address into cluster=, which the node needs after it has lost its data. */
static void update_cluster_option(struct setup *s)
{
	char option[PATH_MAX] = "cluster";
	struct store_config initial = {0};

	if (!parse_cluster_option(s, &initial))
		return;
	for (uint32_t i = 0; i < initial.members_count; i++) {
		const struct store_member *m = &initial.members[i];
		const bool own = strcmp(m->name, s->who.name) == 0;
		/* Drop another member's entry with the same address, which must be outdated. */
		if (!own && strcmp(m->address, s->who.address) == 0)
			continue;
		snprintf(option + strlen(option), sizeof(option) - strlen(option), "%c%s=%s",
			 strchr(option, '=') ? '/' : '=', m->name,
			 own ? s->who.address : m->address);
	}
	option_list_merge(s->config.options, option);
	s->unsaved = true;
}

/* Returns true if the address does not resolve, or does not belong to this machine. */
static bool is_nonlocal_address(const char *address)
{
	char numeric[HOST_PORT_NUMERIC_BYTES];

	return host_port_resolve_local(address, numeric) != 0 ||
	       host_port_can_bind(numeric) == -EADDRNOTAVAIL;
}

bool setup_has_lost_address(const struct setup *s, const char *address)
{
	/* Without --foreground, the machine may only be waiting for its network. */
	return setup_in_foreground(s) && !option_list_has(s->config.options, "listen") &&
	       host_port_is_numeric(address) && is_nonlocal_address(address);
}

/* Takes the address on the default route, with the port of `old`. */
static int choose_default(struct setup *s, const char *old)
{
	char chosen[STORE_ADDRESS_MAX];
	const int status = setup_choose_address(s, old);

	memcpy(chosen, s->who.address, sizeof(chosen));
	if (status == CTL_DONE)
		host_port_join(chosen, strrchr(old, ':'), s->who.address, sizeof(s->who.address));
	return status;
}

/* Sets s->moves if --address is new, or if a container no longer has its old address. */
int setup_choose_move(struct setup *s)
{
	char old[STORE_ADDRESS_MAX] = "";
	const bool listens = option_list_has(s->config.options, "listen");
	struct store_config initial = {0};
	const struct store_member *own = parse_cluster_option(s, &initial)
						 ? cluster_option_find(&initial, s->who.name)
						 : NULL;

	if (own)
		memcpy(old, own->address, sizeof(old));
	identity_read_address(s->config.data, old);
	if (!s->given->address && !setup_has_lost_address(s, old))
		return CTL_DONE;
	int status = s->given->address ? setup_choose_address(s, NULL) : choose_default(s, old);
	if (status != CTL_DONE)
		return status;
	if (strcmp(old, s->who.address) == 0) {
		/* An earlier run may have moved the member without saving the configuration. */
		if (own && strcmp(own->address, old) != 0)
			update_cluster_option(s);
		return CTL_DONE;
	}
	if ((status = setup_await_name(s)) != CTL_DONE)
		return status;
	setup_choose_listen(s, s->config.options);
	if (is_nonlocal_address(s->listen))
		return ctl_refuse("cannot move %s from %s: this machine does not have the address "
				  "%s%s; check `ip address`",
				  s->who.name, old, s->listen, listens ? " given in listen=" : "");
	update_cluster_option(s);
	/* A node that has never started takes its address from cluster= alone. */
	char name[STORE_NAME_MAX];
	s->moves = identity_read_name(s->config.data, name);
	return CTL_DONE;
}

/* Records that the move is complete, and tells the user. */
static void report_move(struct setup *s)
{
	s->moves = false;
	s->changed = true;
	ctl_print_step(&s->ctl, "%s now has the address %s.", s->who.name, s->who.address);
}

bool setup_move_running(struct setup *s)
{
	const struct rpc_request r = {.type = REQUEST_MEMBER_UPDATE,
				      .key = span_of_string(s->who.name),
				      .address = span_of_string(s->who.address)};
	struct client_call call = {.endpoint = CLIENT_ANY};
	const bool done = ctl_call_interruptible(&s->ctl, &call, &r) == 0 && !call.response.error;

	client_call_done(&call);
	return done;
}

/* Makes a join token from the node's own key, valid without a record in the cluster. It lists the
 * other voters, starting at index `first`, so that retries can rotate through them. */
static int issue_token(const struct setup *s, unsigned first, struct token *out, struct error *why)
{
	char file[PATH_MAX] = "";
	struct secret *key = NULL;

	option_list_get(s->config.options, "secret", file);
	const int error = secret_load(file, &key, why);
	if (error)
		return error;
	token_issue(key, (uint32_t)(clock_wall_ns() / NS_PER_S) + TOKEN_TTL_S_DEFAULT, out);
	token_set_needs_record(key, TOKEN_NEEDS_NO_RECORD, out);
	secret_free(key);
	for (unsigned i = 0; i < others_count && i < TOKEN_ADDRESSES_MAX; i++)
		snprintf(out->addresses[out->addresses_count++], TOKEN_ADDRESS_BYTES, "%s",
			 others[(first + i) % others_count].address);
	return 0;
}

/* Moves this member by a join request that replaces the member of the same name. The node can't ask
 * through Raft, because the others ignore it at an address that they don't know. */
static int ask_others(const struct setup *s, unsigned first, const char *answer_at,
		      const char *listen, struct error *why)
{
	struct join_conn c = {.fd = -1, .cancelled = setup_is_interrupted};
	struct admit_request q = {.who = s->who};
	struct admit_reply reply;
	struct token token;
	int error = issue_token(s, first, &token, why);

	memcpy(q.replaces, s->who.name, sizeof(s->who.name));
	if (!error)
		error = join_connect(&c, &token, answer_at, listen, s->options.timeout_ns, why);
	if (!error)
		error = join_admit(&c, &q, &reply, why);
	/* If this member had been removed, the request has added it as a learner, which must not
	 * happen with its old data. join_undo reverts that, but leaves a move in place. */
	if (!error && !join_undo(&c))
		error = error_fail(why, -ETIMEDOUT, "the cluster did not confirm the move");
	join_conn_close(&c);
	return error;
}

/* Writes the new address into the stopped node's data directory. */
static int record_address(struct setup *s, struct error *why)
{
	/* DATA/node must be closed to other users. */
	const mode_t mask = umask(077);
	const int error = store_renumber(s->config.data, &s->who, 1, why);

	umask(mask);
	return error;
}

/* Tells the other members, unless s->announced, and writes the address into the stopped node's
 * DATA. In a container, no answer is no error, because setup_move_late keeps asking. */
int setup_move_stopped(struct setup *s)
{
	struct error why;
	int error = store_read_other_voters(s->config.data, others, &others_count, &why);
	const bool asks = !error && !s->announced && others_count > 0;

	if (asks)
		error = ask_others(s, 0, s->who.address, s->listen, &why);
	if (!error && (error = record_address(s, &why)) == 0)
		report_move(s);
	if (!error || ctl_interrupted())
		return error ? CTL_REFUSED : CTL_DONE;
	char old[STORE_ADDRESS_MAX] = "";
	identity_read_address(s->config.data, old);
	ctl_message("%s can't move from %s to %s yet: %s. On another member, run tallyctl member "
		    "update NAME HOST:PORT, or without a majority see tallyctl renumber --help",
		    s->who.name, old, s->who.address, why.text);
	if (asks && setup_in_foreground(s))
		return CTL_DONE;
	return error == -ETIMEDOUT ? CTL_NO_ANSWER : CTL_REFUSED;
}

/* Derives an address on another port, for use while the daemon occupies the member's port. */
static void temporary_address(const char *address, char out[STORE_ADDRESS_MAX])
{
	char host[HOST_BYTES], suffix[16];
	uint16_t port = 0;

	host_port_split(address, host, &port);
	snprintf(suffix, sizeof(suffix), ":%u",
		 port + TEMPORARY_PORT_OFFSET > UINT16_MAX ? port - TEMPORARY_PORT_OFFSET
							   : port + TEMPORARY_PORT_OFFSET);
	host_port_join(address, suffix, out, STORE_ADDRESS_MAX);
}

int setup_move_late(struct setup *s)
{
	char answer_at[STORE_ADDRESS_MAX] = "", listen[STORE_ADDRESS_MAX] = "";
	struct error why;

	temporary_address(s->who.address, answer_at);
	temporary_address(s->listen, listen);
	/* This process dies with the daemon, which bounds the loop. If the node starts serving, an
	 * operator has updated its address, and it can make the request itself. */
	for (unsigned first = 0; ask_others(s, first, answer_at, listen, &why) != 0; first++) {
		if (setup_member_serves(s) && setup_move_running(s))
			break;
		ctl_pause(RETRY_MS);
	}
	report_move(s);
	return CTL_DONE;
}
