/* Decides which connection is closed when connections or memory run out.
 *
 * At a limit, the server still accepts new clients. If there are too many connections, it closes
 * one from the host that has the most. If memory runs out, it closes the connection that uses the
 * most memory. A newcomer is still in its handshake, and pages_only marks the metrics= port. */
#include "base/fd_limit.h"
#include "base/clock.h"
#include "base/log.h"
#include "ext/etcd/http/internal.h"

void limits_init(struct http_server *s)
{
	unsigned quarter = fd_limit_get() / 4;
	unsigned max = quarter < ETCD_CONNECTIONS_MAX ? quarter : ETCD_CONNECTIONS_MAX;
	/* Newcomers have a separate limit, so they cannot displace an authenticated client. */
	unsigned newcomers = max / 4 + 1;

	if (s->pages_only) {
		max = PAGES_CONNECTIONS_MAX;
		newcomers = max / 2;
	}
	s->connections[CONNECTION_NEWCOMER].max = newcomers;
	s->connections[CONNECTION_ESTABLISHED].max = max - newcomers;
}

void limits_warn(struct conn *c, const char *reason)
{
	if (c->server->now_ns < c->server->warn_due_ns)
		return;
	c->server->warn_due_ns = c->server->now_ns + 10 * NS_PER_S;
	log_warn("%s: closing a connection from %s: %s", c->server->name, c->host, reason);
}

/* Returns true if `a` should be closed rather than `b`. It prefers the host with more connections,
 * then a connection without calls, and then the one that has been idle longer. */
static bool limits_closes_first(const struct conn_set *set, const struct conn *a,
				const struct conn *b)
{
	if (set->per_host[a->host_bucket] != set->per_host[b->host_bucket])
		return set->per_host[a->host_bucket] > set->per_host[b->host_bucket];
	if ((a->calls_count == 0) != (b->calls_count == 0))
		return a->calls_count == 0;
	return a->active_ns < b->active_ns;
}

void limits_make_room(struct http_server *s, enum conn_state state)
{
	const struct conn_set *set = &s->connections[state];
	struct conn *victim = TAILQ_FIRST(&set->list), *c;

	if (set->count < set->max || !victim)
		return;
	TAILQ_FOREACH(c, &set->list, state_link)
	{
		if (limits_closes_first(set, c, victim))
			victim = c;
	}
	limits_warn(victim, state == CONNECTION_NEWCOMER
				    ? "too many connections are in their handshake"
				    : "there are too many connections");
	conn_close(victim);
}

void limits_enforce_memory(struct http_server *s)
{
	const struct conn_set *set = &s->connections[CONNECTION_ESTABLISHED];

	while (s->memory > ETCD_MEMORY_MAX && set->count > 0) {
		struct conn *victim = TAILQ_FIRST(&set->list), *c;
		TAILQ_FOREACH(c, &set->list, state_link)
		{
			if (c->memory > victim->memory)
				victim = c;
		}
		limits_warn(victim, "its requests and unread responses take too much memory");
		conn_close(victim);
	}
}

bool etcd_memory_is_short(const struct etcd_service *service)
{
	return CONTAINER_OF(service, struct http_server, service)->memory >= ETCD_MEMORY_MAX / 4;
}

/* Closes connections idle for `seconds`. An etcd client may idle, unless it is being closed. */
static void limits_expire_set(struct http_server *s, enum conn_state state, int64_t seconds)
{
	for (struct conn *c, *next = TAILQ_FIRST(&s->connections[state].list); (c = next);) {
		next = TAILQ_NEXT(c, state_link);
		bool may_idle = state == CONNECTION_ESTABLISHED && !s->pages_only && !c->lingers;
		if (!may_idle && s->now_ns - c->active_ns > seconds * NS_PER_S)
			conn_close(c);
	}
}

void limits_expire(struct http_server *s)
{
	limits_expire_set(s, CONNECTION_NEWCOMER, s->pages_only ? PAGES_IDLE_S : ETCD_HANDSHAKE_S);
	limits_expire_set(s, CONNECTION_ESTABLISHED, PAGES_IDLE_S);
}
