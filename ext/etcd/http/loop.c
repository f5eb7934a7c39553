/* The event loop of the etcd= or metrics= port. Each turn reads the sockets, runs the tasks that
 * were posted to it and the calls that are ready, and then writes. Newcomers are connections that
 * are still in their handshake. */
#include "base/clock.h"
#include "store/health/report.h"
#include "ext/etcd/http/internal.h"

#include <errno.h>
#include <netdb.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#define TICK_NS (1000 * NS_PER_MS)
#define EVENTS_MAX 64
/* Accepting connections and TLS handshakes get at most 1/NEWCOMERS_SHARE of the thread's time,
 * after an initial burst. */
#define NEWCOMERS_SHARE 4
#define NEWCOMERS_BURST_NS (400 * NS_PER_MS)
#define NEWCOMER_EVENTS_MAX 4
/* As in etcd, a stream that requires a leader outlasts this many election timeouts without one. */
#define LEADERLESS_ELECTIONS 3
/* After back-to-back reads, the thread busy-polls for this long before it sleeps. */
#define BUSY_POLL_NS 100000
/* During a stop, a connection without calls is closed after this time without traffic. HTTP/1 can
 * announce the end only in a response, and the client's next request may be on its way. */
#define DRAIN_IDLE_NS (250 * NS_PER_MS)
#define DRAIN_TICK_NS (20 * NS_PER_MS)

void etcd_post(struct etcd_service *service, struct etcd_task *task)
{
	struct http_server *s = CONTAINER_OF(service, struct http_server, service);

	pthread_mutex_lock(&s->lock);
	if (!task->queued) {
		task->queued = true;
		task->next = NULL;
		*s->tasks_end = task;
		s->tasks_end = &task->next;
	}
	bool wake = s->asleep;
	s->asleep = false;
	if (wake) /* server_free waits for `wakers`, so wake_fd stays open for the write. */
		atomic_fetch_add(&s->wakers, 1);
	pthread_mutex_unlock(&s->lock);
	if (wake) {
		eventfd_write(s->wake_fd, 1);
		atomic_fetch_sub(&s->wakers, 1);
	}
}

/* Runs the tasks that are queued now. Those that they post wait for the next turn. */
static void loop_run_tasks(struct http_server *s)
{
	pthread_mutex_lock(&s->lock);
	struct etcd_task *next = s->tasks;
	s->tasks = NULL;
	s->tasks_end = &s->tasks;
	while (next) {
		struct etcd_task *task = next;
		next = task->next;
		task->queued = false; /* So it can be posted again while it runs. */
		pthread_mutex_unlock(&s->lock);
		task->run(task);
		limits_enforce_memory(s);
		pthread_mutex_lock(&s->lock);
	}
	pthread_mutex_unlock(&s->lock);
}

/* Runs the calls that are ready now. A call that becomes ready again waits for the next turn. */
static void loop_run_calls(struct http_server *s)
{
	struct call_list calls = TAILQ_HEAD_INITIALIZER(calls);

	TAILQ_CONCAT(&calls, &s->ready, ready_link);
	for (struct call *call; (call = TAILQ_FIRST(&calls));) {
		TAILQ_REMOVE(&calls, call, ready_link);
		call->ready = false;
		call_run(call);
		limits_enforce_memory(s);
	}
}

static void loop_flush(struct http_server *s)
{
	struct conn_list connections = TAILQ_HEAD_INITIALIZER(connections);

	TAILQ_CONCAT(&connections, &s->flushing, flush_link);
	for (struct conn *c; (c = TAILQ_FIRST(&connections));) {
		TAILQ_REMOVE(&connections, c, flush_link);
		c->flushing = false;
		conn_flush(c);
	}
}

/* Reloads changed certificates. Runs before each new connection, and once per second so that errors
 * get reported. Only the latter tries unusable files again. */
static void loop_refresh_tls(struct http_server *s, enum tls_refresh when)
{
	if (!s->tls)
		return;
	tls_credentials_refresh(&s->tls, when);
	store_set_certificate_expiry(s->service.store, tls_credentials_expiry(s->tls));
}

/* Accepts one connection, or returns false. If descriptors or memory run out, pauses accepting to
 * avoid spinning. */
static bool loop_accept(struct http_server *s)
{
	struct sockaddr_storage address;
	socklen_t size = sizeof(address);
	char host[HOST_PORT_NUMERIC_BYTES] = "";
	int fd = accept4(s->listen_fd, (struct sockaddr *)&address, &size,
			 SOCK_NONBLOCK | SOCK_CLOEXEC);

	if (fd >= 0) {
		getnameinfo((struct sockaddr *)&address, size, host, sizeof(host), NULL, 0,
			    NI_NUMERICHOST);
		loop_refresh_tls(s, TLS_IF_CHANGED);
		conn_open(s, fd, host);
	} else if (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS) {
		s->newcomers_due_ns = s->now_ns + 100 * NS_PER_MS;
	}
	return fd >= 0;
}

/* Accepts connections and continues handshakes. Anybody can cause this work, so it is rationed:
 * each unit of CPU time used moves newcomers_due_ns ahead by NEWCOMERS_SHARE units, and the work
 * pauses while that time is in the future. Idle time earns at most NEWCOMERS_BURST_NS of credit. */
static void loop_serve_newcomers(struct http_server *s)
{
	struct epoll_event events[NEWCOMER_EVENTS_MAX];
	int64_t began_ns = clock_thread_ns();
	int count = epoll_wait(s->newcomers_fd, events, NEWCOMER_EVENTS_MAX, 0);

	for (int i = 0; i < count; i++) {
		if (events[i].data.ptr == &s->listen_fd)
			loop_accept(s);
		else
			conn_handle_event(events[i].data.ptr);
	}
	if (s->newcomers_due_ns < s->now_ns - NEWCOMERS_BURST_NS)
		s->newcomers_due_ns = s->now_ns - NEWCOMERS_BURST_NS;
	s->newcomers_due_ns += NEWCOMERS_SHARE * (clock_thread_ns() - began_ns);
}

static void loop_pause_newcomers(struct http_server *s, bool paused)
{
	struct epoll_event event = {.events = paused ? 0 : EPOLLIN, .data.ptr = &s->newcomers_fd};

	if (paused != s->newcomers_paused)
		epoll_ctl(s->epoll_fd, EPOLL_CTL_MOD, s->newcomers_fd, &event);
	s->newcomers_paused = paused;
}

/* Marks the thread as asleep, and returns true, unless a task is queued. */
static bool loop_fall_asleep(struct http_server *s)
{
	pthread_mutex_lock(&s->lock);
	const bool asleep = s->asleep = !s->tasks;
	pthread_mutex_unlock(&s->lock);
	return asleep;
}

/* Waits for events until `due_ns`. While a client sends reads back to back (a burst), it busy-polls
 * briefly first, because the next request usually follows immediately. */
static int loop_wait(struct http_server *s, struct epoll_event *events, int64_t due_ns)
{
	const int timeout_ms = (int)((due_ns - s->now_ns) / NS_PER_MS) + 1;
	int count = 0;

	if (!s->in_burst)
		return epoll_wait(s->epoll_fd, events, EVENTS_MAX, timeout_ms);
	s->in_burst = false;
	for (bool again = busy_poll_begin(&s->polling, BUSY_POLL_NS); again;
	     again = count == 0 && busy_poll_again(&s->polling))
		count = epoll_wait(s->epoll_fd, events, EVENTS_MAX, 0);
	if (count == 0)
		count = epoll_wait(s->epoll_fd, events, EVENTS_MAX, timeout_ms);
	busy_poll_end(&s->polling);
	return count;
}

/* Handles socket events. Sleeps only if no call, task or output is waiting, and at most until the
 * next tick, or until newcomers, which are paused when over their CPU share, may run again. */
static void loop_poll(struct http_server *s)
{
	struct epoll_event events[EVENTS_MAX];
	int64_t due_ns = s->draining_ns ? s->now_ns + DRAIN_TICK_NS : s->tick_due_ns;

	loop_pause_newcomers(s, s->stopping || s->newcomers_due_ns > s->now_ns);
	if (s->newcomers_due_ns > s->now_ns && s->newcomers_due_ns < due_ns)
		due_ns = s->newcomers_due_ns;
	bool idle = TAILQ_EMPTY(&s->ready) && TAILQ_EMPTY(&s->flushing) && due_ns > s->now_ns &&
		    loop_fall_asleep(s);
	int count = idle ? loop_wait(s, events, due_ns)
			 : epoll_wait(s->epoll_fd, events, EVENTS_MAX, 0);
	pthread_mutex_lock(&s->lock);
	s->asleep = false;
	pthread_mutex_unlock(&s->lock);
	s->now_ns = clock_mono_ns();
	for (int i = 0; i < count; i++) {
		if (events[i].data.ptr == &s->newcomers_fd)
			loop_serve_newcomers(s);
		else if (events[i].data.ptr != &s->wake_fd)
			conn_handle_event(events[i].data.ptr);
		limits_enforce_memory(s);
	}
}

/* Returns true if this node can't keep up to date, or has had no leader for several elections. */
static bool loop_leader_is_lost(struct http_server *s)
{
	struct store *store = s->service.store;
	int64_t election_ns = store_settings(store)->election_ms * NS_PER_MS;

	if (store_cannot_follow(store))
		return true;
	if (store_ids(store).leader != 0) {
		s->leaderless_ns = 0;
		return false;
	}
	if (s->leaderless_ns == 0)
		s->leaderless_ns = s->now_ns;
	return s->now_ns - s->leaderless_ns >= LEADERLESS_ELECTIONS * election_ns;
}

/* Fails streams and waiting calls, so that their clients try another node. ETCD_NO_LEADER is only
 * for the clients that require a leader. */
static void loop_end_streams(struct http_server *s, enum etcd_error error)
{
	struct conn *c;
	struct call *call;

	TAILQ_FOREACH(c, &s->connections[CONNECTION_ESTABLISHED].list, state_link)
	{
		TAILQ_FOREACH(call, &c->calls, connection_link)
		{
			if ((call->needs_leader || error != ETCD_NO_LEADER) && call->hook.waits)
				etcd_call_finish(&call->public, error);
		}
	}
}

static void loop_tick(struct http_server *s)
{
	s->tick_due_ns = s->now_ns + TICK_NS;
	if (!s->draining_ns)
		listen_port_tick(&s->port, s->now_ns);
	limits_expire(s);
	loop_refresh_tls(s, TLS_RETRY_UNUSABLE);
	if (loop_leader_is_lost(s))
		loop_end_streams(s, ETCD_NO_LEADER);
	etcd_methods_tick(&s->service, s->now_ns);
}

/* The task that http_loop_stop posts. Clients in the listen queue may have sent a write already, so
 * they are accepted. Later ones are refused, and so know that nothing has happened. */
static void loop_begin_stop(struct etcd_task *task)
{
	struct http_server *s = CONTAINER_OF(task, struct http_server, stop_task);
	struct conn *c;

	s->draining_ns = s->now_ns;
	if (s->listen_fd >= 0) {
		for (unsigned i = 0; i < s->connections[CONNECTION_NEWCOMER].max && loop_accept(s);
		     i++)
			continue;
		shutdown(s->listen_fd, SHUT_RD);
		epoll_ctl(s->newcomers_fd, EPOLL_CTL_DEL, s->listen_fd, NULL);
	}
	TAILQ_FOREACH(c, &s->connections[CONNECTION_ESTABLISHED].list, state_link)
	{
		conn_drain(c);
	}
}

/* Returns true while a call waits for the store. One that only waits for its client does not
 * count. */
static bool conn_owes_answer(const struct conn *c)
{
	const struct call *call;

	TAILQ_FOREACH(call, &c->calls, connection_link)
	{
		if (!call->finished && call->step != STEP_NONE)
			return true;
	}
	return c->flushing;
}

/* Continues a stop: ends the calls that could last forever, and closes idle connections. At the
 * time limit it closes all. The port of metrics= has no writes to answer, so it does not wait. */
static void loop_drain(struct http_server *s)
{
	const bool is_over = s->pages_only || s->now_ns - s->draining_ns >= ETCD_DRAIN_S * NS_PER_S;

	loop_end_streams(s, ETCD_STOPPED);
	for (unsigned state = 0; state < CONNECTION_CLOSED; state++)
		for (struct conn *next = TAILQ_FIRST(&s->connections[state].list), *c;
		     (c = next);) {
			next = TAILQ_NEXT(c, state_link);
			if (is_over ||
			    (!conn_owes_answer(c) &&
			     s->now_ns - MAX(c->active_ns, s->draining_ns) >= DRAIN_IDLE_NS))
				conn_close(c);
		}
	s->stopping = s->connections[CONNECTION_NEWCOMER].count +
			      s->connections[CONNECTION_ESTABLISHED].count ==
		      0;
}

void http_loop_stop(struct http_server *s)
{
	s->stop_task.run = loop_begin_stop;
	etcd_post(&s->service, &s->stop_task);
}

/* The thread of one etcd= or metrics= port, started by http_server_start. It runs all network I/O
 * and all methods, which therefore need no locks and must not block. The order of the phases is
 * what batches the work: all reads that arrived in one iteration share a read barrier, and each
 * socket is written once, at the end. After a stop request, the loop continues until every closed
 * connection has been freed, because pending store operations may still refer to their calls. */
void *http_loop_run(void *server)
{
	struct http_server *s = server;

	etcd_methods_start(&s->service);
	while (!s->stopping || s->connections[CONNECTION_CLOSED].count > 0) {
		loop_poll(s);
		if (s->now_ns >= s->tick_due_ns)
			loop_tick(s);
		loop_run_tasks(s);
		loop_run_calls(s);
		step_start_barrier(s);
		if (s->draining_ns)
			loop_drain(s);
		loop_flush(s);
		conn_free_closed(s);
		if (s->stopping)
			step_cancel_all(s);
	}
	etcd_methods_stop(&s->service);
	return NULL;
}
