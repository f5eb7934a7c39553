/* Answers TOKEN requests, with which `tallyctl token` and `init` get a join token. */
#include "ext/setup/join/token.h"
#include "base/clock.h"
#include "base/host_port.h"
#include "ext/mirror/endpoint/upstreams.h"
#include "ext/setup/token_request.h"
#include "store/health/report.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static void add_address(struct token *t, const char *address)
{
	if (t->addresses_count < TOKEN_ADDRESSES_MAX &&
	    host_port_parse(address, 0, t->addresses[t->addresses_count], TOKEN_ADDRESS_BYTES) == 0)
		t->addresses_count++;
}

/* Puts into a join token the addresses that the joining machine will try: this node's address
 * first, and then those of the other voters that are up. */
static void add_members(struct store *s, struct token *t)
{
	struct overview *v = store_overview(s);

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++)
		if (strcmp(m->who.name, v->node) == 0)
			add_address(t, m->who.address);
	/* A cluster of one node records its address in the membership only a moment after it
	 * starts. Until then, the token gets the address from listen=. */
	if (t->addresses_count == 0 && store_settings(s)->listen)
		add_address(t, store_settings(s)->listen);
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++)
		if (strcmp(m->who.name, v->node) != 0 && m->voter && overview_is_up(m))
			add_address(t, m->who.address);
	free(v);
}

/* Puts into a mirror's join token the addresses from which the mirror can fetch its data. */
static void add_upstreams(struct store *s, struct token *t)
{
	struct upstreams u;

	upstreams_collect(s, &u);
	for (unsigned i = 0; i < u.count; i++)
		add_address(t, u.addresses[i]);
}

/* Issues a token for a mirror with the secret `mirror`, or for a member if that is NULL. It is
 * valid only once the client has recorded it in the registry, so that it can be revoked. */
static void handler_token(struct store *s, const struct rpc_request *r,
			  const struct mirror_secret *mirror, struct answer *out)
{
	const struct secret *key = store_settings(s)->secret;
	/* Round up, so that the token lasts at least as long as requested. */
	uint64_t expires_s = (uint64_t)clock_wall_ns() / NS_PER_S + 1 + r->ttl_s;
	char text[TOKEN_TEXT_BYTES];
	struct token t = {0};

	if (r->ttl_s == 0 || r->ttl_s > TOKEN_TTL_S_MAX || expires_s > UINT32_MAX) {
		answer_refuse(out, -EINVAL, "token: not a valid lifetime");
		return;
	}
	if (store_check_clock(s) != 0) {
		answer_refuse(out, -EIO, "token: this node's clock is wrong: see tallyctl status");
		return;
	}
	if (key && mirror) {
		token_issue_mirror(key, (uint32_t)expires_s, mirror, &t);
		add_upstreams(s, &t);
	} else if (key) {
		token_issue(key, (uint32_t)expires_s, &t);
		add_members(s, &t);
	}
	if (t.addresses_count == 0) {
		answer_refuse(out, -EINVAL,
			      mirror ? "token: mirrors connect to the port of client=, which no "
				       "member has: add client=HOST:7800 to the options of the "
				       "members, and restart them"
				     : "token: start this node with secret= and listen= first");
		return;
	}
	token_set_needs_record(key, TOKEN_NEEDS_RECORD, &t);
	token_format(&t, text);
	writer_raw(&out->text, text, strlen(text));
	out->head.expires_s = expires_s;
}

void handler_member_token(struct store *s, const struct rpc_request *r, struct answer *out)
{
	handler_token(s, r, NULL, out);
}

void handler_mirror_token(struct store *s, const struct rpc_request *r, struct answer *out)
{
	handler_mirror_key(s, r, handler_token, out);
}
