/* Tests a client against fake endpoints that answer, stall or die on demand.
 *
 * With round robin and no seed, a client tries server 0 first. `may_have_applied` says that a write
 * was sent but not answered. call.endpoint is the server that answered. */
#include "base/clock.h"
#include "base/error.h"
#include "store/endpoint/listener.h"
#include "store/client/client.h"
#include "store/protocol/address.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#define SERVERS 3u
#define MS INT64_C(1000000)
#define SECOND (1000 * MS)
#define HELD_MAX 64

/* A request that a slow server holds back. */
struct held {
	struct listener_route route;
	uint8_t type;
	int64_t due_ns;
};

struct server {
	char dir[128];
	struct listener listener;
	pthread_t thread;
	bool running;
	int64_t delay_ns;     /* The delay of each answer. */
	bool dies_on_request; /* The server closes without answering. */
	int error;            /* The error in each answer. */
	atomic_bool stop;
	atomic_uint gets;
	atomic_uint puts;
	struct held held[HELD_MAX];
	unsigned held_count;
};

static char base_dir[64];
static struct server servers[SERVERS];

/* Each answer has the arbitrary revision 7. */
static void server_answer(struct server *s, const struct held *h)
{
	struct writer w = {0};

	response_encode_head(&w,
			     &(struct response){.type = h->type, .error = s->error, .revision = 7});
	listener_reply(&s->listener, &h->route, (struct span){w.data, w.size},
		       (struct span){NULL, 0});
	writer_free(&w);
}

static void server_answer_due(struct server *s, int64_t now)
{
	unsigned kept = 0;

	for (unsigned i = 0; i < s->held_count; i++) {
		if (s->held[i].due_ns <= now)
			server_answer(s, &s->held[i]);
		else
			s->held[kept++] = s->held[i];
	}
	s->held_count = kept;
}

/* Receives one request, and holds it until its answer is due. Returns false if there is none. */
static bool server_take(struct server *s, int64_t now)
{
	struct held *h = &s->held[s->held_count];
	struct rpc_request r;
	void *body;
	size_t size;

	if (s->held_count == HELD_MAX ||
	    listener_receive(&s->listener, &h->route, &body, &size) != 1)
		return false;
	assert_int_equal(request_decode((struct span){body, size}, &r), 0);
	h->type = r.type;
	h->due_ns = now + s->delay_ns;
	atomic_fetch_add(request_writes(r.type) ? &s->puts : &s->gets, 1);
	listener_message_free(body);
	s->held_count++;
	return true;
}

static void *server_run(void *ctx)
{
	struct server *s = ctx;

	while (!atomic_load(&s->stop)) {
		struct pollfd fd = {.fd = s->listener.receive_fd, .events = POLLIN};
		poll(&fd, 1, 1);
		int64_t now = clock_mono_ns();
		while (server_take(s, now)) {
			if (s->dies_on_request)
				goto out;
		}
		server_answer_due(s, now);
	}
out:
	listener_close(&s->listener);
	return NULL;
}

static void server_start(unsigned i)
{
	struct server *s = &servers[i];
	char url[ADDRESS_URL_MAX];
	int dir_fd;

	atomic_store(&s->stop, false);
	s->held_count = 0;
	assert_int_equal(address_ipc_url(s->dir, url, &dir_fd), 0);
	assert_int_equal(dir_fd, -1);
	assert_int_equal(listener_open(url, PROTOCOL_MESSAGE_MAX, &s->listener), 0);
	assert_int_equal(pthread_create(&s->thread, NULL, server_run, s), 0);
	s->running = true;
}

static void server_kill(unsigned i)
{
	if (!servers[i].running)
		return;
	atomic_store(&servers[i].stop, true);
	pthread_join(servers[i].thread, NULL);
	servers[i].running = false;
}

static int setup(void **state)
{
	(void)state;
	const char *tmp = getenv("TMPDIR");

	snprintf(base_dir, sizeof(base_dir), "%.40s/client-XXXXXX", tmp ? tmp : "/tmp");
	if (!mkdtemp(base_dir))
		return -1;
	for (unsigned i = 0; i < SERVERS; i++) {
		memset(&servers[i], 0, sizeof(servers[i]));
		servers[i].listener.socket = -1;
		snprintf(servers[i].dir, sizeof(servers[i].dir), "%s/n%u", base_dir, i);
		if (mkdir(servers[i].dir, 0700) < 0)
			return -1;
	}
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	char path[160];

	for (unsigned i = 0; i < SERVERS; i++) {
		server_kill(i);
		snprintf(path, sizeof(path), "%.100s/ctl", servers[i].dir);
		unlink(path);
		rmdir(servers[i].dir);
	}
	return rmdir(base_dir);
}

static void start_all(void)
{
	for (unsigned i = 0; i < SERVERS; i++)
		server_start(i);
}

/* Opens a client of the first `count` servers. The weighted policy uses the weights 3, 2 and 1. */
static struct client *open_client(unsigned count, enum balance_policy policy, int64_t timeout_ns)
{
	char endpoints[512] = "";
	struct error why;
	struct client *c = NULL;

	for (unsigned i = 0; i < count; i++) {
		size_t at = strlen(endpoints);
		snprintf(endpoints + at, sizeof(endpoints) - at, "%s%.100s*%u", i ? "," : "",
			 servers[i].dir, 3 - i);
	}
	assert_int_equal(client_open(&(struct client_config){.endpoints = endpoints,
							     .policy = policy,
							     .timeout_ns = timeout_ns},
				     &c, &why),
			 0);
	return c;
}

static const struct rpc_request a_get = {.type = REQUEST_GET, .key = {"k", 1}};
static const struct rpc_request a_put = {.type = REQUEST_PUT, .key = {"k", 1}, .value = {"v", 1}};

static struct client_call any_call(void)
{
	return (struct client_call){.endpoint = CLIENT_ANY};
}

/* A load of read requests, of which `parallel` are in flight at a time. */
struct load {
	struct client *client;
	unsigned left;
	unsigned failed;
};
static struct load load;

/* The completion callback of the load. It reuses the finished call for the next read. */
static void load_next(struct client_call *call)
{
	if (call->error || call->response.error)
		load.failed++;
	client_call_done(call);
	if (load.left == 0)
		return;
	load.left--;
	*call = any_call();
	call->done = load_next;
	assert_int_equal(client_submit(load.client, call, &a_get), 0);
}

/* Runs `count` reads, `parallel` at a time, and returns how many have failed. */
static unsigned count_failed_reads(struct client *c, unsigned count, unsigned parallel)
{
	static struct client_call calls[32];
	unsigned done = 0;

	load = (struct load){.client = c, .left = count - parallel};
	for (unsigned i = 0; i < parallel; i++) {
		calls[i] = any_call();
		calls[i].done = load_next;
		assert_int_equal(client_submit(c, &calls[i], &a_get), 0);
	}
	while (done < count)
		done += client_run(c, 10 * SECOND);
	return load.failed;
}

static uint64_t answers_from(struct client *c, unsigned i)
{
	struct client_stats stats;

	client_stats(c, i, &stats);
	assert_int_equal(stats.outstanding, 0);
	return stats.answered;
}

/* The three endpoints have the weights 3, 2 and 1. */
static void reads_are_distributed_according_to_the_policy(void **state)
{
	(void)state;
	start_all();
	struct client *c = open_client(/*count=*/3, BALANCE_ROUND_ROBIN, /*timeout_ns=*/5 * SECOND);
	assert_int_equal(count_failed_reads(c, /*count=*/3000, /*parallel=*/16), 0);
	for (unsigned i = 0; i < 3; i++)
		assert_in_range(answers_from(c, i), 950, 1050);
	client_close(c);

	c = open_client(/*count=*/3, BALANCE_WEIGHTED, /*timeout_ns=*/5 * SECOND);
	assert_int_equal(count_failed_reads(c, /*count=*/600, /*parallel=*/8), 0);
	assert_in_range(answers_from(c, 0), 285, 315);
	assert_in_range(answers_from(c, 1), 190, 210);
	assert_in_range(answers_from(c, 2), 95, 105);
	client_close(c);
}

static void a_slowed_endpoint_gets_fewer_under_least_connections(void **state)
{
	(void)state;
	/* This server is so slow that the others are much faster even on a busy machine. */
	servers[1].delay_ns = 300 * MS;
	start_all();
	struct client *c =
		open_client(/*count=*/3, BALANCE_LEAST_CONNECTIONS, /*timeout_ns=*/5 * SECOND);
	assert_int_equal(count_failed_reads(c, /*count=*/3000, /*parallel=*/9), 0);
	assert_true(answers_from(c, 1) * 3 < answers_from(c, 0));
	assert_true(answers_from(c, 1) * 3 < answers_from(c, 2));
	client_close(c);
}

static void no_read_fails_when_an_endpoint_is_killed(void **state)
{
	(void)state;
	/* The servers are slow enough to have requests in flight when one of them dies. */
	servers[0].delay_ns = 2 * MS;
	servers[2].delay_ns = 2 * MS;
	/* Server 1 will not have answered yet, however late it is killed. */
	servers[1].delay_ns = 60 * SECOND;
	start_all();
	struct client *c =
		open_client(/*count=*/3, BALANCE_ROUND_ROBIN, /*timeout_ns=*/30 * SECOND);
	static struct client_call calls[12];
	unsigned done = 0;
	int64_t begin = clock_mono_ns();

	for (unsigned i = 0; i < 12; i++) {
		calls[i] = any_call();
		assert_int_equal(client_submit(c, &calls[i], &a_get), 0);
	}
	while (atomic_load(&servers[1].gets) == 0)
		done += client_run(c, 5 * MS);
	server_kill(1);
	while (done < 12)
		done += client_run(c, SECOND);
	for (unsigned i = 0; i < 12; i++) {
		assert_int_equal(calls[i].error, 0);
		assert_int_not_equal(calls[i].endpoint, 1);
		client_call_done(&calls[i]);
	}
	assert_int_equal(count_failed_reads(c, /*count=*/300, /*parallel=*/8), 0);
	/* The client notices the dead server immediately, not by a timeout. */
	assert_true(clock_mono_ns() - begin < 8 * SECOND);
	assert_int_equal(answers_from(c, 1), 0);
	client_close(c);
}

static void read_skips_dead_endpoints_without_waiting_for_the_timeout(void **state)
{
	(void)state;
	server_start(2);
	struct client *c =
		open_client(/*count=*/3, BALANCE_ROUND_ROBIN, /*timeout_ns=*/30 * SECOND);
	struct client_call call = any_call();
	int64_t begin = clock_mono_ns();

	assert_int_equal(client_call(c, &call, &a_get), 0);
	assert_int_equal(call.endpoint, 2);
	assert_true(clock_mono_ns() - begin < 8 * SECOND);
	client_call_done(&call);
	client_close(c);
}

static void an_endpoint_that_came_back_is_used_again(void **state)
{
	(void)state;
	server_start(0);
	struct client *c = open_client(/*count=*/2, BALANCE_ROUND_ROBIN, /*timeout_ns=*/5 * SECOND);
	assert_int_equal(count_failed_reads(c, /*count=*/20, /*parallel=*/4), 0);
	assert_int_equal(answers_from(c, 1), 0);
	server_start(1);
	int64_t begin = clock_mono_ns();
	while (answers_from(c, 1) == 0) {
		assert_true(clock_mono_ns() - begin < 20 * SECOND);
		assert_int_equal(count_failed_reads(c, /*count=*/1, /*parallel=*/1), 0);
	}
	client_close(c);
}

static void read_fails_over_from_a_stalled_endpoint(void **state)
{
	(void)state;
	servers[0].delay_ns = 60 * SECOND;
	server_start(0);
	server_start(1);
	/* Each endpoint gets half of the timeout, including the time to connect. */
	struct client *c = open_client(/*count=*/2, BALANCE_ROUND_ROBIN, /*timeout_ns=*/4 * SECOND);
	struct client_call call = any_call();

	assert_int_equal(client_call(c, &call, &a_get), 0);
	assert_int_equal(call.endpoint, 1);
	assert_int_equal(atomic_load(&servers[0].gets), 1);
	client_call_done(&call);
	client_close(c);
}

/* The server dies after receiving the write. It may have applied it, so a retry could apply it
 * twice. */
static void a_write_that_was_sent_is_never_sent_again(void **state)
{
	(void)state;
	servers[0].dies_on_request = true;
	start_all();
	struct client *c =
		open_client(/*count=*/3, BALANCE_ROUND_ROBIN, /*timeout_ns=*/30 * SECOND);
	struct client_call call = any_call();
	int64_t begin = clock_mono_ns();

	assert_int_equal(client_call(c, &call, &a_put), -ETIMEDOUT);
	assert_true(call.may_have_applied);
	assert_non_null(strstr(call.why, servers[0].dir));
	assert_int_equal(atomic_load(&servers[0].puts), 1);
	assert_int_equal(atomic_load(&servers[1].puts) + atomic_load(&servers[2].puts), 0);
	assert_true(clock_mono_ns() - begin < 8 * SECOND);
	client_call_done(&call);
	/* Later requests of the same client do not cause the write to be sent again. */
	assert_int_equal(count_failed_reads(c, /*count=*/30, /*parallel=*/4), 0);
	assert_int_equal(atomic_load(&servers[1].puts) + atomic_load(&servers[2].puts), 0);
	client_close(c);
}

/* Returns how often this thread has gone to sleep so far. */
static long count_sleeps(void)
{
	struct rusage usage;

	assert_int_equal(getrusage(RUSAGE_THREAD, &usage), 0);
	return usage.ru_nvcsw;
}

/* Polling would show as many sleeps in 200 ms. */
static void a_waiting_call_sleeps_until_its_connection_is_lost(void **state)
{
	(void)state;
	struct client_call call = any_call();

	servers[0].delay_ns = 3600 * SECOND;
	server_start(0);
	struct client *c =
		open_client(/*count=*/1, BALANCE_ROUND_ROBIN, /*timeout_ns=*/20 * SECOND);
	assert_int_equal(client_submit(c, &call, &a_put), 0);
	while (atomic_load(&servers[0].puts) == 0)
		assert_int_equal(client_run(c, MS), 0);
	const long sleeps = count_sleeps();
	assert_int_equal(client_run(c, 200 * MS), 0);
	assert_in_range(count_sleeps() - sleeps, 0, 5);
	server_kill(0);
	assert_int_equal(client_run(c, 10 * SECOND), 1);
	assert_non_null(strstr(call.why, "connection lost"));
	client_call_done(&call);
	client_close(c);
}

static void unanswered_write_times_out_and_is_not_retried(void **state)
{
	(void)state;
	servers[0].delay_ns = 60 * SECOND;
	server_start(0);
	server_start(1);
	struct client *c = open_client(/*count=*/2, BALANCE_ROUND_ROBIN, /*timeout_ns=*/200 * MS);
	struct client_call call = any_call();
	int64_t begin = clock_mono_ns();

	assert_int_equal(client_call(c, &call, &a_put), -ETIMEDOUT);
	assert_true(call.may_have_applied);
	assert_in_range(clock_mono_ns() - begin, 200 * MS, 2 * SECOND);
	assert_int_equal(atomic_load(&servers[1].puts), 0);
	client_call_done(&call);
	client_close(c);
}

static void unsent_write_fails_over_to_another_endpoint(void **state)
{
	(void)state;
	server_start(1);
	struct client *c = open_client(/*count=*/2, BALANCE_ROUND_ROBIN, /*timeout_ns=*/5 * SECOND);
	struct client_call call = any_call();

	assert_int_equal(client_call(c, &call, &a_put), 0);
	assert_int_equal(call.endpoint, 1);
	assert_int_equal(call.response.revision, 7);
	assert_int_equal(atomic_load(&servers[1].puts), 1);
	client_call_done(&call);
	client_close(c);
}

/* -EBUSY guarantees that the write was not applied. */
static void write_fails_over_from_a_busy_endpoint(void **state)
{
	(void)state;
	servers[0].error = -EBUSY;
	server_start(0);
	server_start(1);
	struct client *c = open_client(/*count=*/2, BALANCE_ROUND_ROBIN, /*timeout_ns=*/5 * SECOND);
	struct client_call call = any_call();

	assert_int_equal(client_call(c, &call, &a_put), 0);
	assert_int_equal(call.endpoint, 1);
	assert_int_equal(atomic_load(&servers[0].puts), 1);
	client_call_done(&call);
	client_close(c);
}

/* The cluster may still apply such a write. */
static void a_write_that_timed_out_in_the_cluster_is_not_tried_elsewhere(void **state)
{
	(void)state;
	servers[0].error = -ETIMEDOUT;
	server_start(0);
	server_start(1);
	struct client *c = open_client(/*count=*/2, BALANCE_ROUND_ROBIN, /*timeout_ns=*/5 * SECOND);
	struct client_call call = any_call();

	assert_int_equal(client_call(c, &call, &a_put), 0);
	assert_int_equal(call.response.error, -ETIMEDOUT);
	assert_int_equal(atomic_load(&servers[1].puts), 0);
	client_call_done(&call);
	/* A read that timed out is retried on another endpoint. */
	call = (struct client_call){.endpoint = 0};
	assert_int_equal(client_call(c, &call, &a_get), 0);
	assert_int_equal(call.response.error, 0);
	assert_int_equal(call.endpoint, 1);
	client_call_done(&call);
	client_close(c);
}

static void call_times_out_with_a_reason_if_no_endpoint_is_up(void **state)
{
	(void)state;
	struct client *c = open_client(/*count=*/2, BALANCE_ROUND_ROBIN, /*timeout_ns=*/150 * MS);
	struct client_call call = any_call();
	int64_t begin = clock_mono_ns();

	assert_int_equal(client_call(c, &call, &a_put), -ETIMEDOUT);
	assert_false(call.may_have_applied);
	assert_non_null(strstr(call.why, "connection refused"));
	assert_in_range(clock_mono_ns() - begin, 150 * MS, 2 * SECOND);
	client_call_done(&call);
	client_close(c);
}

/* Calls the first server's directory with a very long timeout, so a call that waits hangs the test.
 * Returns the error if its message contains `words`, and otherwise 0. */
static int call_error_with_message(const char *words)
{
	struct client *c = NULL;
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct error why;
	const struct client_config config = {.endpoints = servers[0].dir,
					     .timeout_ns = 600 * SECOND};

	if (client_open(&config, &c, &why))
		return 0;
	int error = client_call(c, &call, &(struct rpc_request){.type = REQUEST_STATUS});
	bool said = strstr(call.why, words) != NULL;
	client_call_done(&call);
	client_close(c);
	return said ? error : 0;
}

/* First a child that runs as nobody (65534) is denied access. Then the directory is missing. */
static void inaccessible_data_directory_fails_the_call_immediately(void **state)
{
	int status = -1;

	(void)state;
	/* In a container, root may be unable to become another user. */
	if (geteuid() == 0 && seteuid(65534) == 0) {
		assert_int_equal(seteuid(0), 0);
		server_start(0);
		assert_int_equal(chmod(base_dir, 0755), 0);
		assert_int_equal(chmod(servers[0].dir, 0700), 0);
		pid_t child = fork();
		if (child == 0)
			_exit(setresuid(65534, 65534, 65534) == 0 &&
					      call_error_with_message("permission denied") ==
						      -EACCES
				      ? 0
				      : 1);
		assert_int_equal(waitpid(child, &status, 0), child);
		assert_int_equal(status, 0);
		server_kill(0);
	}
	assert_int_equal(rename(servers[0].dir, servers[1].dir), 0);
	assert_int_equal(call_error_with_message("no such data directory"), -EACCES);
	assert_int_equal(mkdir(servers[0].dir, 0700), 0);
}

static void one_call_too_many_is_refused(void **state)
{
	(void)state;
	static struct client_call calls[CLIENT_CALLS_MAX + 1];
	struct client *c = open_client(/*count=*/1, BALANCE_ROUND_ROBIN, /*timeout_ns=*/50 * MS);
	unsigned done = 0;

	for (unsigned i = 0; i < CLIENT_CALLS_MAX; i++) {
		calls[i] = any_call();
		assert_int_equal(client_submit(c, &calls[i], &a_get), 0);
	}
	calls[CLIENT_CALLS_MAX] = any_call();
	assert_int_equal(client_submit(c, &calls[CLIENT_CALLS_MAX], &a_get), -EBUSY);
	while (done < CLIENT_CALLS_MAX)
		done += client_run(c, SECOND);
	for (unsigned i = 0; i < CLIENT_CALLS_MAX; i++)
		client_call_done(&calls[i]);
	client_close(c);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(reads_are_distributed_according_to_the_policy,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_slowed_endpoint_gets_fewer_under_least_connections, setup, teardown),
		cmocka_unit_test_setup_teardown(no_read_fails_when_an_endpoint_is_killed, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			read_skips_dead_endpoints_without_waiting_for_the_timeout, setup, teardown),
		cmocka_unit_test_setup_teardown(an_endpoint_that_came_back_is_used_again, setup,
						teardown),
		cmocka_unit_test_setup_teardown(read_fails_over_from_a_stalled_endpoint, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_write_that_was_sent_is_never_sent_again, setup,
						teardown),
		cmocka_unit_test_setup_teardown(a_waiting_call_sleeps_until_its_connection_is_lost,
						setup, teardown),
		cmocka_unit_test_setup_teardown(unanswered_write_times_out_and_is_not_retried,
						setup, teardown),
		cmocka_unit_test_setup_teardown(unsent_write_fails_over_to_another_endpoint, setup,
						teardown),
		cmocka_unit_test_setup_teardown(write_fails_over_from_a_busy_endpoint, setup,
						teardown),
		cmocka_unit_test_setup_teardown(
			a_write_that_timed_out_in_the_cluster_is_not_tried_elsewhere, setup,
			teardown),
		cmocka_unit_test_setup_teardown(call_times_out_with_a_reason_if_no_endpoint_is_up,
						setup, teardown),
		cmocka_unit_test_setup_teardown(
			inaccessible_data_directory_fails_the_call_immediately, setup, teardown),
		cmocka_unit_test_setup_teardown(one_call_too_many_is_refused, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
