/* Implements feed_links.h, and on top of it ext/mirror/follow/link.h and listener_reply. */
#include "ext/mirror/endpoint/feed_thread.h"
#include "ext/mirror/follow/link.h"
#include "tests/sim/feed_links.h"
#include "tests/sim/heap.h"
#include "tests/sim/network.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define CONNECTIONS_MAX 16u
#define RETRANSMIT_NS (200 * MS)
/* As in link.c, a new connection gets this time for its first sign of life. */
#define GREETING_NS (2 * SECOND)

int __wrap_host_port_resolve_next(const char *text, unsigned turn, char *numeric);

/* Identifies a connection, also after its slot has been used again. */
struct connection_id {
	uint64_t slot;
	uint64_t serial;
};

struct message {
	struct message *next;
	struct connection_id id;
	struct machine *from;
	struct machine *to;
	bool is_request;
	size_t size;
	uint8_t data[];
};

struct connection {
	uint64_t serial; /* 0 in a free slot. */
	struct machine *client;
	struct machine *server;
	uint64_t server_boots; /* The boot of the server that has accepted the connection, or 0. */
	int error;
	struct message *answer;
};

static struct {
	struct connection connections[CONNECTIONS_MAX];
	uint64_t serial;
	bool listens[MACHINES_MAX];
	struct message *requests[MACHINES_MAX]; /* The requests that have arrived, in order. */
} feed_links;

void feed_links_begin(void)
{
	memset(&feed_links, 0, sizeof(feed_links));
}

/* Returns NULL if the client has closed the connection. */
static struct connection *find(struct connection_id id)
{
	struct connection *c = &feed_links.connections[id.slot];
	return c->serial == id.serial ? c : NULL;
}

static void fail(struct connection *c, int error)
{
	c->error = error;
	wake_all(&c->client->polls);
}

/* --- between the machines --- */

static void deliver_request(struct message *request, struct connection *c)
{
	struct machine *server = request->to;
	struct message **last = &feed_links.requests[server->number - 1];

	if (!feed_links.listens[server->number - 1] ||
	    (c->server_boots != 0 && c->server_boots != server->boots)) {
		fail(c, c->server_boots != 0 ? -ECONNRESET : -ECONNREFUSED);
		heap_free(request);
		return;
	}
	c->server_boots = server->boots;
	while (*last)
		last = &(*last)->next;
	*last = request;
	wake_all(&server->stop_wanted);
}

static void deliver(void *arg, uint64_t tag)
{
	struct message *message = arg;
	struct connection *c = find(message->id);
	const bool lost = network_loses();
	(void)tag;

	if (!c) {
		heap_free(message);
	} else if (lost && one_in(3)) {
		happened(HAPPENED_feed_lost, message->from->number, message->to->number, 0);
		if (one_in(2))
			fail(c, -ECONNRESET);
		heap_free(message);
	} else if (lost || network_is_cut(message->from->number, message->to->number)) {
		at(world_now() + RETRANSMIT_NS, deliver, message, 0);
	} else if (message->is_request) {
		deliver_request(message, c);
	} else {
		c->answer = message;
		wake_all(&c->client->polls);
	}
}

enum direction { TO_CLIENT, TO_SERVER };

static void transmit(struct connection_id id, enum direction direction, struct span bytes)
{
	const bool is_request = direction == TO_SERVER;
	const struct connection *c = find(id);
	if (!c)
		return;
	struct message *message = world_alloc(sizeof(*message) + bytes.size);
	*message = (struct message){.id = id,
				    .from = is_request ? c->client : c->server,
				    .to = is_request ? c->server : c->client,
				    .is_request = is_request,
				    .size = bytes.size};
	memcpy(message->data, bytes.data, bytes.size);
	happened(HAPPENED_feed_send, message->from->number, bytes.size, message->to->number);
	at(world_now() + network_delay(), deliver, message, 0);
}

/* --- the upstream --- */

void listener_reply(struct listener *l, const struct listener_route *route, struct span head,
		    struct span rest)
{
	struct connection_id id;
	(void)l, (void)rest;
	memcpy(&id, route->bytes, sizeof(id));
	transmit(id, TO_CLIENT, head);
}

void feed_links_serve(struct machine *m)
{
	struct feed_thread *t = feed_thread_new(m->store, NULL);
	struct message **first = &feed_links.requests[m->number - 1];

	feed_links.listens[m->number - 1] = true;
	while (!m->stopping) {
		struct message *request = *first;
		struct listener_route route = {.size = sizeof(request->id)};
		if (!request) {
			fiber_wait(&m->stop_wanted, NEVER);
			continue;
		}
		*first = request->next;
		memcpy(route.bytes, &request->id, sizeof(request->id));
		feed_thread_add(t, &route, (struct span){request->data, request->size});
		heap_free(request);
	}
	feed_thread_free(t);
}

void feed_links_machine_died(struct machine *m, enum death how)
{
	feed_links.listens[m->number - 1] = false;
	feed_links.requests[m->number - 1] = NULL;
	for (uint32_t i = 0; i < CONNECTIONS_MAX; i++) {
		struct connection *c = &feed_links.connections[i];
		if (c->client == m)
			*c = (struct connection){0};
		else if (c->server == m && how == DEATH_KILL)
			fail(c, -ECONNRESET);
	}
}

/* --- link.h, where a link's descriptor is the slot of its connection --- */

int __wrap_host_port_resolve_next(const char *text, unsigned turn, char *numeric)
{
	(void)turn;
	memcpy(numeric, text, strlen(text) + 1);
	return 0;
}

int link_open(struct link *l, const char *address)
{
	uint32_t slot = 0;
	while (feed_links.connections[slot].serial != 0)
		if (++slot == CONNECTIONS_MAX)
			abort();
	feed_links.connections[slot] =
		(struct connection){.serial = ++feed_links.serial,
				    .client = machine_now(),
				    .server = &machines[strtoul(address + 1, NULL, 10) - 1]};
	*l = (struct link){.is_open = true, .fd = (int)slot};
	return 0;
}

void link_close(struct link *l)
{
	if (l->is_open)
		feed_links.connections[l->fd] = (struct connection){0};
	writer_free(&l->in);
	*l = (struct link){0};
}

void link_send(struct link *l, struct span message, int64_t patience_ns)
{
	writer_free(&l->in);
	l->patience_ns = patience_ns;
	l->sent_ns = machine_mono_ns(machine_now());
	transmit((struct connection_id){(uint64_t)l->fd, feed_links.connections[l->fd].serial},
		 TO_SERVER, message);
}

int link_receive(struct link *l, int wake_fd, int64_t until_ns, uint8_t **answer, size_t *size)
{
	struct connection *c = &feed_links.connections[l->fd];
	struct pollfd wake = {.fd = wake_fd, .events = POLLIN};

	while (!c->answer) {
		const int64_t now_ns = machine_mono_ns(c->client);
		l->greeted |= c->server_boots != 0 && !machine_is_paused(c->server);
		const int64_t deadline_ns =
			l->sent_ns + (l->greeted ? l->patience_ns : GREETING_NS);
		if (c->error || now_ns >= deadline_ns)
			return c->error ? c->error : -ETIMEDOUT;
		if (wake.revents || now_ns >= until_ns)
			return -EAGAIN;
		poll(&wake, 1, (int)((MIN(until_ns, deadline_ns) - now_ns) / MS) + 1);
	}
	writer_raw(&l->in, c->answer->data, c->answer->size);
	heap_free(c->answer);
	c->answer = NULL;
	l->greeted = true;
	*answer = l->in.data;
	*size = l->in.size;
	return 0;
}
