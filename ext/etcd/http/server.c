/* Starts and stops the server: its socket, its certificates, its thread, and its hooks, which run
 * around each call to count, trace and limit it. pages_only marks the metrics= port. Newcomers are
 * connections in their handshake. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "base/error.h"
#include "base/thread.h"
#include "ext/etcd/keys/origin.h"
#include "store/health/report.h"
#include "ext/etcd/http/internal.h"

#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

static void server_add_hooks(struct http_server *s, struct hook_counters *counters)
{
	/* Calls of etcd's API are counted under request types that follow those of tallyctl. The
	 * first of these types counts the calls of unknown methods. */
	unsigned type = REQUEST_TYPES;

	counters->types[type++].name = "etcd_unimplemented";
	for (const struct etcd_method *m = etcd_methods; m->name; m++) {
		ASSERT(type < HOOK_TYPES);
		counters->types[type++].name = m->name;
	}
	/* The number of streams has no limit here. The memory limit ETCD_MEMORY_MAX bounds it, by
	 * closing a connection of the client that uses the most. */
	s->limit = (struct hook_limit){.in_flight_max = ETCD_IN_FLIGHT_MAX,
				       .bytes_max = ETCD_MEMORY_MAX / 4,
				       .watches_max = UINT32_MAX};
	hooks_add(&s->hooks, hook_count(counters));
	hooks_add(&s->hooks, hook_trace());
	hooks_add(&s->hooks, hook_limit(&s->limit));
}

static struct http_server *server_new(struct store *store, const struct http_config *config)
{
	struct http_server *s = xcalloc(1, sizeof(*s));
	char *root = xstrdup(config->pages_only ? "" : config->root);

	s->service = (struct etcd_service){.store = store, .root = {root, strlen(root)}};
	s->pages = config->pages;
	s->pages_only = config->pages_only;
	s->name = s->pages_only ? "metrics" : "etcd";
	s->epoll_fd = s->newcomers_fd = s->listen_fd = s->wake_fd = -1;
	for (unsigned state = 0; state <= CONNECTION_CLOSED; state++)
		TAILQ_INIT(&s->connections[state].list);
	TAILQ_INIT(&s->flushing);
	TAILQ_INIT(&s->ready);
	TAILQ_INIT(&s->barrier_wanted);
	pthread_mutex_init(&s->lock, NULL);
	s->tasks_end = &s->tasks;
	limits_init(s);
	if (!s->pages_only)
		server_add_hooks(s, config->counters);
	return s;
}

/* Frees the server, after waiting for threads that are about to write to wake_fd in etcd_post. */
static void server_free(struct http_server *s)
{
	const int fds[] = {s->epoll_fd, s->newcomers_fd, s->listen_fd, s->wake_fd};

	while (atomic_load(&s->wakers) > 0)
		sched_yield();
	for (size_t i = 0; i < sizeof(fds) / sizeof(*fds); i++)
		if (fds[i] >= 0)
			close(fds[i]);
	listen_port_close(&s->port);
	tls_credentials_free(s->tls);
	writer_free(&s->decrypted);
	writer_free(&s->to_encrypt);
	pthread_mutex_destroy(&s->lock);
	free((void *)s->service.root.data);
	free(s);
}

/* Adds one of the server's own descriptors to epoll. Its events are recognized by the address of
 * the struct field that holds the descriptor. */
static bool server_watch(int epoll_fd, int *fd, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.ptr = fd};

	return epoll_ctl(epoll_fd, EPOLL_CTL_ADD, *fd, &event) == 0;
}

/* The `bind` callback of s->port. It binds once, and never falls back to all addresses ("wide"). */
static int server_bind(void *ctx, const char *numeric, enum port_state state)
{
	struct http_server *s = ctx;

	ASSERT(!port_state_is_wide(state));
	if (s->listen_fd >= 0)
		return 0;
	int fd = host_port_listen(numeric, ETCD_CONNECTIONS_MAX);
	if (fd < 0)
		return fd;
	s->listen_fd = fd;
	if (server_watch(s->newcomers_fd, &s->listen_fd, EPOLLIN))
		return 0;
	int error = -errno;
	close(fd);
	s->listen_fd = -1;
	return error;
}

/* An IP address is bound even if this machine lacks it so far. A name waits until it resolves to an
 * address of this machine, because DNS may still have the previous address of a container. */
static int server_listen(struct http_server *s, const char *address)
{
	int error = host_port_is_numeric(address) ? server_bind(s, address, PORT_AS_CONFIGURED) : 0;

	s->port = (struct listen_port){
		.kind = s->pages_only ? PORT_METRICS : PORT_ETCD, .bind = server_bind, .ctx = s};
	return error ? error : listen_port_open(&s->port, address);
}

static int server_open_epoll(struct http_server *s)
{
	/* wake_fd is edge-triggered, which saves the read that would reset it. */
	if ((s->epoll_fd = epoll_create1(EPOLL_CLOEXEC)) < 0 ||
	    (s->newcomers_fd = epoll_create1(EPOLL_CLOEXEC)) < 0 ||
	    (s->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) < 0 ||
	    !server_watch(s->epoll_fd, &s->wake_fd, EPOLLIN | EPOLLET) ||
	    !server_watch(s->epoll_fd, &s->newcomers_fd, EPOLLIN))
		return -errno;
	return 0;
}

int http_server_start(struct store *store, const struct http_config *config,
		      struct http_server **out, struct error *why)
{
	struct http_server *s = server_new(store, config);
	int error = 0;

	if (config->tls_dir)
		error = tls_credentials_load(config->tls_dir, config->client_certs_optional,
					     &s->tls, why);
	if (error)
		goto out;
	if (!s->pages_only) /* Warn if a restored etcd snapshot is under another root. */
		kv_origin_check(store_mvcc(store), s->service.root);
	if (s->tls)
		store_set_certificate_expiry(store, tls_credentials_expiry(s->tls));
	error = server_open_epoll(s);
	if (!error && (error = server_listen(s, config->address)))
		error_set(why, "%s=%s: %s; give a free port on an address of this machine", s->name,
			  config->address, strerror(-error));
	else if (error || (error = thread_start(&s->thread, s->name, http_loop_run, s)))
		error_set(why, "%s=%s: cannot start the server: %s", s->name, config->address,
			  strerror(-error));
out:
	if (error)
		server_free(s);
	else
		*out = s;
	return error;
}

void http_server_stop(struct http_server *s)
{
	if (!s)
		return;
	http_loop_stop(s);
	pthread_join(s->thread, NULL);
	server_free(s);
}
