/* peer.c: the connections between members. Each nanomsg message is one frame, in little-endian:
 *
 *  0  u32  magic "tlyP"
 *  4  u8   format (1)
 *  5  u8   seal: 1 for XChaCha20-Poly1305 (base/secret.h); 0, for none, is refused
 *  6  u8   kind
 *  7  u8   upgrades of the store format that the sender has made (0 to PEER_UPGRADES_MAX)
 *  8  u32  payload size
 * 12  u32  zero
 * 16  u64  cluster id
 * 24  u64  sender
 * 32  u64  receiver
 * 40  u64  the sender's boot epoch
 * 48  u64  seq, which rises with each frame of the sender in that epoch
 * 56  u64  zero
 * 64       a random nonce of 24 bytes
 * 88       the encrypted payload, and a tag of 16 bytes that also covers the header
 *
 * A frame with an unknown seal, kind or format is malformed.
 *
 * A frame is accepted only once (replay_window.h). raft/transport/DESIGN.md has the exceptions.
 *
 * Frames for a busy connection wait in a short queue per member. They are dropped if the queue is
 * full or there is no connection. A link reconnects after 2 s of sending without any reply. */
#include "raft/transport/peer.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/host_port.h"
#include "base/tcp_url.h"
#include "base/clock.h"
#include "base/conn_limit.h"
#include "base/listen_port.h"
#include "raft/transport/address.h"
#include "raft/transport/frame.h"
#include "raft/transport/outbound.h"
#include "raft/transport/replay_window.h"

#include <errno.h>
#include <nanomsg/nn.h>
#include <nanomsg/pipeline.h>
#include <nanomsg/tcp.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <unistd.h>

/* The limit on connections to nodes that are not members, such as joining ones. */
#define NONMEMBERS_MAX 4
#define LINKS_MAX (PEER_MEMBERS_MAX + NONMEMBERS_MAX)
/* The limit on inbound connections. Each member needs up to three, and more while it reconnects. */
#define INBOUND_MAX (4u * PEER_MEMBERS_MAX)
#define BACKLOG_FRAMES_MAX 512u
#define BACKLOG_BYTES_MAX (4u << 20)
#define BUFFER_BYTES (4 << 20)
#define RECONNECT_MS 20
#define RECONNECT_MAX_MS 250
#define BAD_FRAMES_PER_CALL 256
/* A link reconnects after sending for this long without any reply. */
#define SILENCE_NS INT64_C(2000000000)
/* This node reconnects to a peer that does not reply, but a large frame on a slow link delays
 * replies too. So a frame of this size or more postpones the reconnect by its transfer time at 256
 * kbit/s, up to BUSY_NS_MAX in total. */
#define LARGE_FRAME_BYTES (16u << 10)
#define SLOW_BYTE_NS INT64_C(31250)
#define BUSY_NS_MAX INT64_C(10000000000)
#define SOURCE_CHECK_NS NS_PER_S
#define TCP_CHECK_NS NS_PER_S
#define JOINING_SILENCE_NS INT64_C(10000000000)
/* For host_port_source, whose result depends only on the host. */
#define ANY_PORT 1

struct queued {
	void *message;
	size_t size;
};

struct link {
	/* The peer's member id, or 0 for a non-member that is known only by its address. */
	uint64_t id;
	/* For a connection to a non-member, a counter value that tells how recently it was used.
	 * The least recently used such connection is closed first. */
	uint64_t used;
	char address[PEER_ADDRESS_BYTES];
	int socket;  /* The nanomsg PUSH socket to the peer. */
	int send_fd; /* This descriptor is readable when the socket can accept a frame. */
	/* The sliding window that detects replayed frames from this peer. */
	struct peer_window window;
	/* The nanomsg endpoint id of the connection, or -1 before the first connect. */
	int connection;
	/* The running DNS lookup of the peer's name, which precedes each reconnect, or NULL. */
	struct host_lookup *lookup;
	char url[PEER_URL_BYTES]; /* The URL of the connection, or an empty string. */
	/* The local address from which the connection was opened, or an empty string. */
	char source[HOST_PORT_NUMERIC_BYTES];
	/* The time of the last check that the peer is still reached from `source`. */
	int64_t source_checked_ns;
	bool unresolved; /* True if the last DNS lookup failed. */
	int64_t sent_ns; /* The time at which this node last sent a frame to the peer. */
	/* The time since which this node has been sending without any reply, or 0 after a reply. */
	int64_t unanswered_ns;
	int64_t connected_ns; /* The time of the last connection attempt. */
	/* Until this time, large frames may still be in transit to the peer. So this node does not
	 * reconnect even if the peer is silent. */
	int64_t busy_until_ns;
	int tcp_fd;               /* The result of outbound_set_timeout, or -1. */
	uint64_t tcp_connections; /* The number of connections made until tcp_fd was found. */
	int64_t tcp_checked_ns;
	struct queued backlog[BACKLOG_FRAMES_MAX];
	uint32_t backlog_first;
	uint32_t backlog_count;
	size_t backlog_bytes;
};

struct peer_net {
	uint64_t cluster_id;
	uint64_t self;
	uint64_t epoch;
	uint64_t seq; /* The sequence number of the last frame sent. */
	uint8_t upgrades;
	const struct secret *secret;
	bool (*accepts)(void *ctx, uint64_t from, uint64_t epoch);
	void *ctx;
	bool (*other_message)(void *ctx, struct span message);
	void *other_ctx;
	char listen[PEER_ADDRESS_BYTES];
	struct listen_port port;
	/* The URL at which this node receives its peers' messages, or an empty string. */
	char listen_url[PEER_URL_BYTES];
	/* The DNS lookup in progress for a new address to listen at, or NULL. */
	struct host_lookup *listen_lookup;
	/* The new address to listen at, whose DNS lookup is in progress. */
	char listen_wanted[PEER_ADDRESS_BYTES];
	/* The address at which peers can reach this node (see peer_net_address). */
	char address[PEER_ADDRESS_BYTES];
	int socket; /* The nanomsg PULL socket that receives all frames, or -1. */
	/* Polls the receiving socket, and the sending socket of each peer with queued frames. */
	int epoll_fd;
	struct conn_limit inbound;
	struct exit_watch watch;
	struct link *links;
	uint32_t links_count;
	/* The number of peer connections that have frames in their send queue. */
	uint32_t backlogs;
	uint64_t nonmember_clock;
	_Atomic uint64_t sent;
	_Atomic uint64_t received;
	_Atomic uint64_t dropped;
	_Atomic uint64_t foreign;
	_Atomic uint64_t malformed;
	_Atomic uint64_t stale;
	_Atomic uint64_t unsealed;
	_Atomic uint64_t forged;
	_Atomic uint64_t replayed;
};

static void count(_Atomic uint64_t *counter)
{
	atomic_fetch_add_explicit(counter, 1, memory_order_relaxed);
}

static void set_option(int socket, int level, int option, int value)
{
	int rc = nn_setsockopt(socket, level, option, &value, sizeof(value));
	ASSERT(rc == 0);
}

static int get_fd(int socket, int option)
{
	int fd = -1;
	size_t size = sizeof(fd);
	int rc = nn_getsockopt(socket, NN_SOL_SOCKET, option, &fd, &size);
	ASSERT(rc == 0);
	return fd;
}

static int address_error(struct error *why, int error, const char *option, const char *address,
			 const char *what)
{
	return error_fail(why, error, "%s%s: %s", option, address, what);
}

static int epoll_update(struct peer_net *n, int operation, int fd)
{
	struct epoll_event event = {.events = EPOLLIN};
	return epoll_ctl(n->epoll_fd, operation, fd, &event) != 0 ? -errno : 0;
}

static int refuse_bind(const char *listen, int error, struct error *why)
{
	const char *what = strerror(error);
	if (error == EADDRINUSE)
		what = "the port is in use by another program; stop it or choose another port";
	else if (error == EADDRNOTAVAIL || error == ENODEV)
		what = "this machine does not have that address";
	else if (error == ENOENT)
		what = "the name has no address";
	else if (error == EACCES)
		what = "binding this port is not permitted; choose one above 1023";
	return address_error(why, -error, "listen=", listen, what);
}

static void close_listener(struct peer_net *n)
{
	if (n->socket < 0)
		return;
	epoll_update(n, EPOLL_CTL_DEL, get_fd(n->socket, NN_RCVFD));
	nn_close(n->socket);
	n->socket = -1;
	memset(n->listen_url, 0, sizeof(n->listen_url));
}

/* Binds a new receiving socket, and closes the previous one. `listen` is for error messages. */
static int bind_listener(struct peer_net *n, const char *listen, const char *url, struct error *why)
{
	int rc = host_port_can_bind(peer_url_address(url));
	if (rc != 0)
		return refuse_bind(listen, -rc, why);
	int socket = nn_socket(AF_SP, NN_PULL);
	if (socket < 0)
		return address_error(why, -errno, "listen=", listen, nn_strerror(errno));
	set_option(socket, NN_SOL_SOCKET, NN_RCVBUF, BUFFER_BYTES);
	/* nanomsg buffers a message of up to this size for each connection, even an
	 * unauthenticated one. */
	set_option(socket, NN_SOL_SOCKET, NN_RCVMAXSIZE, (int)PEER_FRAME_BYTES(PEER_PAYLOAD_MAX));
	set_option(socket, NN_TCP, NN_TCP_NODELAY, 1);
	tcp_url_set_family(socket, url);
	rc = nn_bind(socket, url) < 0 ? -errno
				      : epoll_update(n, EPOLL_CTL_ADD, get_fd(socket, NN_RCVFD));
	if (rc != 0) {
		nn_close(socket);
		return refuse_bind(listen, -rc, why);
	}
	close_listener(n);
	n->socket = socket;
	snprintf(n->listen_url, sizeof(n->listen_url), "%s", url);
	conn_limit_close(&n->inbound);
	conn_limit_open(&n->inbound, url, INBOUND_MAX);
	conn_limit_tune_listener(&n->inbound);
	return 0;
}

static void note_listener(struct peer_net *n, const char *address)
{
	snprintf(n->listen, sizeof(n->listen), "%.*s", PEER_ADDRESS_BYTES - 1, address);
	memcpy(n->address, n->listen, sizeof(n->address));
}

/* The `bind` callback of n->port. Moves the listener to the address `numeric`, or to all addresses
 * ("wide") if `state` says that the configured one is missing or only a local alias. */
static int bind_port(void *ctx, const char *numeric, enum port_state state)
{
	struct peer_net *n = ctx;
	char url[PEER_URL_BYTES];

	peer_address_listen_url(numeric, url);
	if (port_state_is_wide(state))
		peer_url_widen(url);
	if (strcmp(url, n->listen_url) == 0)
		return 0;
	if (state == PORT_WIDE_MISSING)
		snprintf(n->listen, sizeof(n->listen), "*%s", strrchr(numeric, ':'));
	else if (n->port.state != PORT_AS_CONFIGURED)
		note_listener(n, n->port.address);
	close_listener(n); /* A listener on all addresses occupies the port on each of them. */
	return bind_listener(n, numeric, url, NULL);
}

/* Binds the listen address, or starts waiting for it. */
static int open_listener(struct peer_net *n, const struct peer_config *config, struct error *why)
{
	const char *listen = config->listen;
	char numeric[HOST_PORT_NUMERIC_BYTES];

	if (!peer_address_valid(listen))
		return address_error(why, -EINVAL, "listen=", listen,
				     "not an address of the form HOST:PORT");
	int rc = 0;
	n->port = (struct listen_port){.kind = PORT_MEMBER,
				       .may_widen = config->is_member_address,
				       .bind = bind_port,
				       .ctx = n};
	if (!config->address_may_be_late && (rc = host_port_resolve_local(listen, numeric)) == 0)
		rc = host_port_can_bind(numeric);
	if (rc == 0)
		rc = listen_port_open(&n->port, listen);
	return rc == 0 ? 0 : refuse_bind(listen, -rc, why);
}

/* If the machine has lost the address of the listener, moves the listener to the address from which
 * this node now connects to its peers. The port stays the same. */
static void replace_lost_listener(struct peer_net *n)
{
	char all[HOST_PORT_NUMERIC_BYTES], source[HOST_PORT_NUMERIC_BYTES], url[PEER_URL_BYTES];

	if (n->links_count == 0 || !n->links[0].url[0] ||
	    host_port_can_bind(peer_url_address(n->listen_url)) != -EADDRNOTAVAIL)
		return;
	snprintf(all, sizeof(all), "*%s", strrchr(n->listen_url, ':'));
	peer_address_toward(all, n->links[0].url, source, sizeof(source));
	if (host_port_is_numeric(source) && peer_address_listen_url(source, url) == 0 &&
	    bind_listener(n, source, url, NULL) == 0)
		note_listener(n, source);
}

/* Moves the listener to `address`. Returns -EAGAIN while its DNS lookup runs; call again then. */
int peer_net_listen(struct peer_net *n, const char *address, struct error *why)
{
	char url[PEER_URL_BYTES], all[PEER_URL_BYTES];

	if (!n->listen_lookup || strcmp(n->listen_wanted, address) != 0) {
		resolver_release(n->listen_lookup);
		n->listen_lookup = resolver_start(address, host_port_resolve_local);
		snprintf(n->listen_wanted, sizeof(n->listen_wanted), "%s", address);
	}
	int rc = peer_lookup_url(n->listen_lookup, url);
	if (rc == -EAGAIN)
		return rc;
	resolver_release(n->listen_lookup);
	n->listen_lookup = NULL;
	if (rc != 0)
		return refuse_bind(address, -rc, why);
	memcpy(all, url, sizeof(all));
	peer_url_widen(all);
	if (strcmp(n->listen_url, all) == 0) { /* The listener already covers the address. */
		listen_port_move(&n->port, address);
		return 0;
	}
	const char *numeric = peer_url_address(url);
	if (strcmp(n->listen_url, url) != 0 || host_port_can_bind(numeric) == -EADDRNOTAVAIL)
		rc = bind_listener(n, address, host_port_is_own_alias(address, numeric) ? all : url,
				   why);
	if (rc != 0) {
		replace_lost_listener(n);
		return rc;
	}
	note_listener(n, address);
	listen_port_move(&n->port, address);
	return 0;
}

/* Removes and returns the oldest frame in the send queue of a peer connection. */
static struct queued backlog_shift(struct peer_net *n, struct link *l)
{
	struct queued q = l->backlog[l->backlog_first];

	ASSERT(l->backlog_count > 0);
	ASSERT(n->backlogs > 0);
	l->backlog_first = (l->backlog_first + 1) % BACKLOG_FRAMES_MAX;
	l->backlog_count--;
	l->backlog_bytes -= q.size;
	ASSERT((l->backlog_count == 0) == (l->backlog_bytes == 0));
	if (l->backlog_count == 0) {
		n->backlogs--;
		epoll_update(n, EPOLL_CTL_DEL, l->send_fd);
	}
	return q;
}

static void backlog_drop(struct peer_net *n, struct link *l)
{
	while (l->backlog_count > 0) {
		nn_freemsg(backlog_shift(n, l).message);
		count(&n->dropped);
	}
}

/* If the DNS lookup of the peer has finished, replaces the connection with one to the result. */
static void finish_lookup(struct peer_net *n, struct link *l)
{
	char url[PEER_URL_BYTES];
	int rc = l->lookup ? peer_lookup_url(l->lookup, url) : -EAGAIN;

	if (rc == -EAGAIN)
		return;
	resolver_release(l->lookup);
	l->lookup = NULL;
	l->unresolved = rc != 0;
	if (rc != 0)
		return;
	backlog_drop(n, l);
	if (l->connection >= 0)
		nn_shutdown(l->socket, l->connection);
	tcp_url_set_family(l->socket, url);
	l->connection = nn_connect(l->socket, url);
	memcpy(l->url, url, sizeof(url));
	if (!host_port_source(peer_url_address(url), ANY_PORT, l->source))
		l->source[0] = '\0';
	peer_address_toward(n->listen, url, n->address, sizeof(n->address));
}

/* Resolves the peer's name again, and reconnects. After a network outage, TCP's exponential backoff
 * could delay recovery by a minute. Live members reply within a heartbeat, so a connection without
 * replies is safe to replace. */
static void reconnect_link(struct peer_net *n, struct link *l, int64_t now)
{
	l->connected_ns = now;
	if (!l->lookup)
		l->lookup = resolver_start(l->address, host_port_resolve);
	finish_lookup(n, l);
}

/* Reconnects if this machine now reaches the peer from another address. A connection from a lost
 * address delivers nothing, even while the peer's frames still arrive. */
static void watch_source(struct peer_net *n, struct link *l, int64_t now)
{
	char source[HOST_PORT_NUMERIC_BYTES];

	if (!l->source[0] || now - l->source_checked_ns < SOURCE_CHECK_NS)
		return;
	l->source_checked_ns = now;
	if (host_port_source(peer_url_address(l->url), ANY_PORT, source) &&
	    strcmp(source, l->source) != 0)
		reconnect_link(n, l, now);
}

/* Sets TCP_USER_TIMEOUT on each new connection. If a firewall blocks only this direction, the peer
 * does not seem silent, and TCP would otherwise back off for up to two minutes. */
static void watch_tcp(const struct peer_net *n, struct link *l, int64_t now)
{
	if (now - l->tcp_checked_ns < TCP_CHECK_NS)
		return;
	l->tcp_checked_ns = now;
	uint64_t connections = nn_get_statistic(l->socket, NN_STAT_ESTABLISHED_CONNECTIONS);
	if (connections != l->tcp_connections)
		l->tcp_fd = outbound_set_timeout(peer_url_address(l->url), n->watch.fd);
	l->tcp_connections = connections;
}

/* Runs before each send, and reconnects if the peer has not replied for too long. */
static void reconnect_if_silent(struct peer_net *n, struct link *l, size_t bytes)
{
	int64_t now = clock_mono_ns();

	/* Postpone reconnecting while large frames are in transit. They delay the peer's replies,
	 * and a reconnect would lose them. */
	if (bytes >= LARGE_FRAME_BYTES &&
	    (l->unanswered_ns == 0 || now - l->unanswered_ns < SILENCE_NS))
		l->busy_until_ns = MIN(MAX(l->busy_until_ns, now) + (int64_t)bytes * SLOW_BYTE_NS,
				       now + BUSY_NS_MAX);
	/* Restart the timer after a pause in sending, as an occasional frame may need no reply. */
	if (l->unanswered_ns == 0 || now - l->sent_ns > SILENCE_NS)
		l->unanswered_ns = now;
	l->sent_ns = now;
	watch_source(n, l, now);
	watch_tcp(n, l, now);
	/* Wait longer while this node has no cluster yet. Replies then carry member ids that match
	 * none of its connections, so even a peer that answers seems silent. */
	int64_t silence_ns = n->cluster_id == 0 ? JOINING_SILENCE_NS : SILENCE_NS;
	if (now - l->unanswered_ns > silence_ns && now - l->connected_ns > silence_ns &&
	    now >= l->busy_until_ns)
		reconnect_link(n, l, now);
}

/* Opens a connection to the member `m`, and appends it to the array of peer connections. */
static int open_link(struct peer_net *n, const struct peer_member *m, struct error *why)
{
	struct link *l = &n->links[n->links_count];

	ASSERT(n->links_count < LINKS_MAX);
	if (!peer_address_valid(m->address) || strlen(m->address) >= sizeof(l->address))
		return address_error(why, -EINVAL, "member address ", m->address,
				     "not of the form HOST:PORT");
	*l = (struct link){.id = m->id, .connection = -1, .tcp_fd = -1};
	memcpy(l->address, m->address, strlen(m->address) + 1);
	l->socket = nn_socket(AF_SP, NN_PUSH);
	if (l->socket < 0)
		return address_error(why, -errno, "member address ", m->address,
				     nn_strerror(errno));
	set_option(l->socket, NN_SOL_SOCKET, NN_SNDBUF, BUFFER_BYTES);
	set_option(l->socket, NN_SOL_SOCKET, NN_RECONNECT_IVL, RECONNECT_MS);
	set_option(l->socket, NN_SOL_SOCKET, NN_RECONNECT_IVL_MAX, RECONNECT_MAX_MS);
	set_option(l->socket, NN_TCP, NN_TCP_NODELAY, 1);
	l->send_fd = get_fd(l->socket, NN_SNDFD);
	reconnect_link(n, l, clock_mono_ns());
	n->links_count++;
	return 0;
}

static int open_all(struct peer_net *n, const struct peer_config *config, struct error *why)
{
	n->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (n->epoll_fd < 0)
		return address_error(why, -errno, "listen=", config->listen, strerror(errno));
	int rc = open_listener(n, config, why);
	for (uint32_t i = 0; rc == 0 && i < config->members_count; i++)
		if (config->members[i].id != config->self)
			rc = open_link(n, &config->members[i], why);
	return rc;
}

int peer_net_open(const struct peer_config *config, struct peer_net **out, struct error *why)
{
	ASSERT(config->members_count <= PEER_MEMBERS_MAX);
	if (!config->secret)
		return address_error(why, -EACCES, "listen=", config->listen, "it needs secret=");
	struct peer_net *n = xcalloc(1, sizeof(*n));
	n->links = xcalloc(LINKS_MAX, sizeof(*n->links));
	n->cluster_id = config->cluster_id;
	n->self = config->self;
	n->epoch = config->epoch;
	n->secret = config->secret;
	n->accepts = config->accepts;
	n->ctx = config->ctx;
	n->other_message = config->other_message;
	n->other_ctx = config->other_ctx;
	snprintf(n->listen, sizeof(n->listen), "%s", config->listen);
	n->socket = n->epoll_fd = n->watch.fd = -1;
	int rc = open_all(n, config, why);
	if (rc != 0) {
		peer_net_close(n);
		return rc;
	}
	*out = n;
	return 0;
}

/* Queues a frame, and polls the socket until the queue is empty. Returns false if it is full. */
static bool backlog_push(struct peer_net *n, struct link *l, struct queued q)
{
	if (l->backlog_count == BACKLOG_FRAMES_MAX || l->backlog_bytes + q.size > BACKLOG_BYTES_MAX)
		return false;
	if (l->backlog_count == 0) {
		if (epoll_update(n, EPOLL_CTL_ADD, l->send_fd) != 0)
			return false;
		n->backlogs++;
	}
	l->backlog[(l->backlog_first + l->backlog_count++) % BACKLOG_FRAMES_MAX] = q;
	l->backlog_bytes += q.size;
	return true;
}

/* Sends a message without blocking. If that fails, the caller still owns the message. */
static bool try_send(struct peer_net *n, struct link *l, void *message)
{
	if (nn_send(l->socket, &message, NN_MSG, NN_DONTWAIT) < 0)
		return false;
	count(&n->sent);
	return true;
}

static bool is_connected(const struct link *l)
{
	return nn_get_statistic(l->socket, NN_STAT_CURRENT_CONNECTIONS) > 0;
}

/* Sends a link's queued frames, as many as the socket accepts now. */
static void flush_backlog(struct peer_net *n, struct link *l)
{
	while (l->backlog_count > 0 && try_send(n, l, l->backlog[l->backlog_first].message))
		backlog_shift(n, l);
	/* Drop a disconnected peer's queue, so that it gets no stale frames when it returns. */
	if (l->backlog_count > 0 && !is_connected(l))
		backlog_drop(n, l);
}

static void flush_backlogs(struct peer_net *n)
{
	for (uint32_t i = 0; n->backlogs > 0 && i < n->links_count; i++)
		if (n->links[i].backlog_count > 0)
			flush_backlog(n, &n->links[i]);
}

/* Closes a peer connection, and moves the last connection of the array into its slot. */
static void close_link(struct peer_net *n, uint32_t slot)
{
	struct link *l = &n->links[slot];

	ASSERT(slot < n->links_count);
	backlog_drop(n, l);
	resolver_release(l->lookup);
	nn_close(l->socket);
	*l = n->links[--n->links_count];
}

void peer_net_close(struct peer_net *n)
{
	if (!n)
		return;
	while (n->links_count > 0)
		close_link(n, n->links_count - 1);
	ASSERT(n->backlogs == 0);
	close_listener(n);
	peer_net_exited(n, 0); /* No member has the id 0, so this only stops the watch. */
	listen_port_close(&n->port);
	if (n->epoll_fd >= 0)
		close(n->epoll_fd);
	conn_limit_close(&n->inbound);
	resolver_release(n->listen_lookup);
	free(n->links);
	free(n);
}

int peer_net_fd(const struct peer_net *n)
{
	return n->epoll_fd;
}

static struct link *find_link(struct peer_net *n, uint64_t id)
{
	for (uint32_t i = 0; id != 0 && i < n->links_count; i++)
		if (n->links[i].id == id)
			return &n->links[i];
	return NULL;
}

/* Returns whether a connection stays open when the members change to `members`. */
static bool is_wanted(const struct link *l, const struct peer_member *members, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		if (members[i].id == l->id && strcmp(members[i].address, l->address) == 0)
			return true;
	return l->id == 0; /* Connections to non-members are kept. */
}

int peer_net_set_members(struct peer_net *n, const struct peer_member *members,
			 uint32_t members_count)
{
	int rc = 0;

	ASSERT(members_count <= PEER_MEMBERS_MAX);
	for (uint32_t i = n->links_count; i-- > 0;)
		if (n->links[i].id == n->self || !is_wanted(&n->links[i], members, members_count))
			close_link(n, i);
	for (uint32_t i = 0; i < members_count; i++) {
		if (members[i].id == n->self || find_link(n, members[i].id))
			continue;
		int error = open_link(n, &members[i], NULL);
		rc = rc ? rc : error;
	}
	return rc;
}

void peer_net_upgrade(struct peer_net *n, uint8_t upgrades)
{
	n->upgrades = upgrades;
}

void peer_net_become(struct peer_net *n, uint64_t cluster_id, uint64_t self, uint64_t epoch)
{
	n->cluster_id = cluster_id;
	n->self = self;
	n->epoch = epoch;
	n->seq = 0;
	for (uint32_t i = 0; i < n->links_count; i++)
		n->links[i].unanswered_ns = 0;
}

/* Returns the connection to an address, and opens one if needed. That may close the least recently
 * used connection to a non-member. */
static struct link *link_to(struct peer_net *n, const char *address)
{
	uint32_t nonmembers = 0, oldest = 0;

	for (uint32_t i = 0; i < n->links_count; i++) {
		struct link *l = &n->links[i];
		if (strcmp(l->address, address) == 0)
			return l;
		if (l->id != 0)
			continue;
		if (nonmembers++ == 0 || l->used < n->links[oldest].used)
			oldest = i;
	}
	if (nonmembers == NONMEMBERS_MAX)
		close_link(n, oldest);
	struct peer_member nonmember = {.id = 0, .address = address};
	return open_link(n, &nonmember, NULL) == 0 ? &n->links[n->links_count - 1] : NULL;
}

/* Encodes a frame with the next sequence number into a nanomsg buffer, which the caller owns. */
static struct queued build_frame(struct peer_net *n, uint64_t to, enum peer_kind kind,
				 struct span payload)
{
	struct peer_frame_head head = {
		.kind = (uint8_t)kind,
		.upgrades = n->upgrades,
		.size = (uint32_t)payload.size,
		.cluster_id = n->cluster_id,
		.from = n->self,
		.to = to,
		.epoch = n->epoch,
		.seq = ++n->seq,
	};
	ASSERT(kind >= PEER_RAFT && kind <= PEER_FLEET);
	struct queued q = {.size = PEER_FRAME_BYTES(payload.size)};
	q.message = nn_allocmsg(q.size, 0);
	alloc_check(q.message);
	if (payload.size > 0)
		memcpy((uint8_t *)q.message + PEER_FRAME_PAYLOAD_AT, payload.data, payload.size);
	peer_frame_encode(&head, n->secret, q.message);
	return q;
}

/* Sends a frame, or queues it if the connection is busy. Returns -EAGAIN if it was dropped. */
static int send_over(struct peer_net *n, struct link *l, uint64_t to, enum peer_kind kind,
		     struct span payload)
{
	if (payload.size > PEER_PAYLOAD_MAX)
		return -EMSGSIZE;
	reconnect_if_silent(n, l, payload.size);
	finish_lookup(n, l);
	struct queued q = build_frame(n, to, kind, payload);
	if (l->backlog_count > 0)
		flush_backlog(n, l);
	if (l->backlog_count == 0 && try_send(n, l, q.message))
		return 0;
	bool connected = is_connected(l);
	/* Try to send the frame again, because the connection may have come up since the first
	 * attempt. If the frame were queued instead, it would wait for the next call. */
	if (connected && l->backlog_count == 0 && try_send(n, l, q.message))
		return 0;
	if (connected && backlog_push(n, l, q))
		return 0;
	nn_freemsg(q.message);
	count(&n->dropped);
	/* Resolve the name of a disconnected peer again, and reconnect. Its address may have
	 * changed, even if its frames still arrive over the connection that it opened. */
	if (!connected && l->sent_ns - l->connected_ns > SILENCE_NS)
		reconnect_link(n, l, l->sent_ns);
	return -EAGAIN;
}

int peer_net_send(struct peer_net *n, uint64_t to, enum peer_kind kind, struct span payload)
{
	struct link *l = find_link(n, to);
	return l ? send_over(n, l, to, kind, payload) : -ENOENT;
}

int peer_net_send_to(struct peer_net *n, const char *address, uint64_t to, enum peer_kind kind,
		     struct span payload)
{
	struct link *l = link_to(n, address);
	if (!l)
		return -EINVAL;
	l->used = ++n->nonmember_clock;
	return send_over(n, l, to, kind, payload);
}

void peer_net_count_foreign(struct peer_net *n)
{
	count(&n->foreign);
}

/* Returns true if the frame is neither replayed nor from an earlier boot of its sender. Otherwise
 * counts it in the statistics. */
static bool is_new(struct peer_net *n, struct link *l, const struct peer_frame_head *head)
{
	enum peer_window_verdict verdict = PEER_WINDOW_OLD_EPOCH;

	if (!n->accepts || n->accepts(n->ctx, head->from, head->epoch))
		verdict = replay_window_accept(&l->window, head->epoch, head->seq);
	if (verdict != PEER_WINDOW_NEW)
		count(verdict == PEER_WINDOW_OLD_EPOCH ? &n->stale : &n->replayed);
	return verdict == PEER_WINDOW_NEW;
}

/* Returns true if the frame is valid and meant for this node. Otherwise counts it as rejected. */
static bool is_for_us(struct peer_net *n, uint8_t *message, size_t size,
		      struct peer_frame_head *head)
{
	_Atomic uint64_t *const counters[] = {[PEER_FRAME_MALFORMED] = &n->malformed,
					      [PEER_FRAME_UNSEALED] = &n->unsealed,
					      [PEER_FRAME_FORGED] = &n->forged};
	enum peer_frame_verdict verdict = peer_frame_decode(message, size, n->secret, head);

	if (verdict == PEER_FRAME_MALFORMED && n->other_message &&
	    n->other_message(n->other_ctx, (struct span){message, size}))
		return false;
	if (verdict != PEER_FRAME_GOOD) {
		count(counters[verdict]);
		return false;
	}
	struct link *l = find_link(n, head->from);
	bool ours = head->cluster_id == n->cluster_id && head->to == n->self;
	/* Frames are accepted from two kinds of sender that this node does not know as members.
	 * These are a joining node, and a leader that was added while this member was down. */
	bool from_newcomer = head->kind == PEER_JOIN || (head->kind == PEER_MEMBERS && ours && !l);
	if (!from_newcomer && (!ours || !l)) {
		if (n->cluster_id != 0)
			count(&n->foreign); /* Not before joining, when they are expected. */
		return false;
	}
	if (!from_newcomer && !is_new(n, l, head))
		return false;
	if (l)
		l->unanswered_ns = 0; /* The peer is alive, so don't reconnect. */
	count(&n->received);
	return true;
}

/* Returns 1 with a frame in `out`, which peer_frame_done frees, or 0 if none is ready. */
int peer_net_receive(struct peer_net *n, struct peer_frame *out)
{
	struct peer_frame_head head;
	const int64_t now = clock_mono_ns();

	listen_port_tick(&n->port, now);
	conn_limit_enforce(&n->inbound, nn_get_statistic(n->socket, NN_STAT_ACCEPTED_CONNECTIONS),
			   now);
	flush_backlogs(n);
	/* Bound the receive loop, so that a flood of invalid frames cannot block the caller. The
	 * polled descriptor stays readable, so the caller returns for the remaining frames. */
	for (int i = 0; i < BAD_FRAMES_PER_CALL; i++) {
		void *message = NULL;
		int size = nn_recv(n->socket, &message, NN_MSG, NN_DONTWAIT);
		if (size < 0)
			return 0;
		if (!is_for_us(n, message, (size_t)size, &head)) {
			nn_freemsg(message);
			continue;
		}
		*out = (struct peer_frame){
			.from = head.from,
			.epoch = head.epoch,
			.kind = head.kind,
			.upgrades = head.upgrades,
			.known = head.kind != PEER_JOIN && find_link(n, head.from) != NULL,
			.payload = {(uint8_t *)message + PEER_FRAME_PAYLOAD_AT, head.size},
			.memory = message,
		};
		return 1;
	}
	return 0;
}

void peer_frame_done(struct peer_frame *f)
{
	ASSERT(f->memory != NULL);
	nn_freemsg(f->memory);
	f->memory = NULL;
}

const char *peer_net_unresolved(const struct peer_net *n)
{
	for (uint32_t i = 0; i < n->links_count; i++)
		if (n->links[i].id != 0 && n->links[i].unresolved)
			return n->links[i].address;
	return NULL;
}

bool peer_net_link(struct peer_net *n, uint64_t id, struct peer_link *out)
{
	const struct link *l = find_link(n, id);

	if (l)
		*out = (struct peer_link){
			.connected = is_connected(l),
			.unresolved = l->unresolved,
			.connect_errors = nn_get_statistic(l->socket, NN_STAT_CONNECT_ERRORS)};
	if (l && l->tcp_fd >= 0)
		outbound_measure(l->tcp_fd, peer_url_address(l->url), out);
	return l != NULL;
}

bool peer_net_exited(struct peer_net *n, uint64_t id)
{
	const struct link *l = find_link(n, id);

	return outbound_exited(&n->watch, l && l->url[0] ? peer_url_address(l->url) : "",
			       n->epoll_fd);
}

bool peer_net_busy_since(const struct peer_net *n, int64_t since_ns)
{
	for (uint32_t i = 0; i < n->links_count; i++)
		if (n->links[i].busy_until_ns > since_ns)
			return true;
	return false;
}

const char *peer_net_address(const struct peer_net *n)
{
	return n->address;
}

void peer_net_stats(const struct peer_net *n, struct peer_stats *out)
{
	out->sent = atomic_load_explicit(&n->sent, memory_order_relaxed);
	out->received = atomic_load_explicit(&n->received, memory_order_relaxed);
	out->dropped = atomic_load_explicit(&n->dropped, memory_order_relaxed);
	out->foreign = atomic_load_explicit(&n->foreign, memory_order_relaxed);
	out->malformed = atomic_load_explicit(&n->malformed, memory_order_relaxed);
	out->stale = atomic_load_explicit(&n->stale, memory_order_relaxed);
	out->unsealed = atomic_load_explicit(&n->unsealed, memory_order_relaxed);
	out->forged = atomic_load_explicit(&n->forged, memory_order_relaxed);
	out->replayed = atomic_load_explicit(&n->replayed, memory_order_relaxed);
}
