/* Tests the FUSE worker threads with a real libfuse session. A socket stands in for the kernel.
 *
 * Each request is a READLINK. For the inode QUICK it is answered immediately, and for STUCK it
 * occupies its worker until the test releases it. */
#include "fs/fuse/workers.h"

#include "tests/lib/files.h"

#include <errno.h>
#include <linux/fuse.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#define WORKERS 8
#define PATIENCE_S 20

enum { QUICK = 1, STUCK };

/* `thread` runs workers_serve(), and stores its `result`. `kernel` is the test's end of the socket,
 * and a write to `end_fd` asks the workers to stop. */
struct rig {
	struct fuse_session *session;
	pthread_t thread;
	int kernel;
	int end_fd;
	int starts;
	int result;
	sem_t entered; /* Posted when a worker begins a STUCK request. */
	sem_t released;
};

static struct timespec deadline(void)
{
	return (struct timespec){.tv_sec = time(NULL) + PATIENCE_S};
}

static void on_readlink(fuse_req_t req, fuse_ino_t ino)
{
	struct rig *r = fuse_req_userdata(req);
	if (ino == STUCK) {
		sem_post(&r->entered);
		sem_wait(&r->released);
	}
	fuse_reply_readlink(req, "target");
}

static void send_request(struct rig *r, uint32_t opcode, uint64_t ino)
{
	struct {
		struct fuse_in_header head;
		struct fuse_init_in init;
	} m = {{.len = sizeof(m), .opcode = opcode, .unique = ino, .nodeid = ino},
	       {.major = 7, .minor = 31}};
	assert_int_equal(write(r->kernel, &m, sizeof(m)), sizeof(m));
}

static void assert_answer(struct rig *r, uint64_t ino)
{
	struct fuse_out_header head;
	assert_int_equal(
		poll(&(struct pollfd){.fd = r->kernel, .events = POLLIN}, 1, PATIENCE_S * 1000), 1);
	assert_int_equal(read(r->kernel, &head, sizeof(head)), sizeof(head));
	assert_int_equal(head.error, 0);
	assert_int_equal(head.unique, ino);
}

static void count_start(void *ctx)
{
	struct rig *r = ctx;
	r->starts++;
}

static int receive(void *ctx, struct fuse_buf *request)
{
	return fuse_session_receive_buf(((struct rig *)ctx)->session, request);
}

static void process(void *ctx, const struct fuse_buf *request)
{
	fuse_session_process_buf(((struct rig *)ctx)->session, request);
}

static void *serve(void *ctx)
{
	struct rig *r = ctx;
	r->result = workers_serve(&(struct workers_config){.session = r->session,
							   .count = WORKERS,
							   .end_fd = r->end_fd,
							   .ordered = &(atomic_uint){1},
							   .started = count_start,
							   .receive = receive,
							   .process = process,
							   .ctx = r});
	return NULL;
}

static struct rig *rig_start(void)
{
	const struct fuse_lowlevel_ops operations = {.readlink = on_readlink};
	struct fuse_args args = FUSE_ARGS_INIT(1, (char *[]){"test"});
	struct rig *r = malloc(sizeof(*r));
	int pair[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK, 0, pair), 0);
	*r = (struct rig){.kernel = pair[0], .end_fd = eventfd(0, 0)};
	sem_init(&r->entered, 0, 0);
	sem_init(&r->released, 0, 0);
	r->session = fuse_session_new(&args, &operations, sizeof(operations), r);
	fuse_opt_free_args(&args);
	assert_int_equal(fuse_session_mount(r->session, path("/dev/fd/%d", pair[1])), 0);
	assert_int_equal(pthread_create(&r->thread, NULL, serve, r), 0);
	send_request(r, FUSE_INIT, QUICK);
	assert_answer(r, QUICK);
	return r;
}

/* Waits until workers_serve() has returned `result`, and frees the rig. */
static void assert_serve_returns(struct rig *r, int result)
{
	struct timespec until = deadline();
	assert_int_equal(pthread_timedjoin_np(r->thread, NULL, &until), 0);
	assert_int_equal(r->result, result);
	assert_int_equal(r->starts, 1);
	fuse_session_destroy(r->session);
	close(r->kernel);
	close(r->end_fd);
	free(r);
}

static void block_workers(struct rig *r, int count)
{
	struct timespec until = deadline();
	for (int i = 0; i < count; i++)
		send_request(r, FUSE_READLINK, STUCK);
	for (int i = 0; i < count; i++)
		assert_int_equal(sem_timedwait(&r->entered, &until), 0);
}

static void unblock_workers(struct rig *r, int count)
{
	for (int i = 0; i < count; i++) {
		sem_post(&r->released);
		assert_answer(r, STUCK);
	}
}

static void requests_are_served_while_any_worker_is_free(void **state)
{
	(void)state;
	struct rig *r = rig_start();
	for (int round = 0; round < 3 * WORKERS; round++) {
		block_workers(r, round % WORKERS);
		send_request(r, FUSE_READLINK, QUICK);
		assert_answer(r, QUICK);
		unblock_workers(r, round % WORKERS);
	}
	eventfd_write(r->end_fd, 1);
	assert_serve_returns(r, 0);
}

/* Bursts of up to 39 requests make the workers wake and sleep again and again. Afterwards all eight
 * must still take a request. */
static void no_request_or_worker_is_lost_between_bursts(void **state)
{
	(void)state;
	struct rig *r = rig_start();
	for (int round = 0; round < 1000; round++) {
		for (int i = 0; i < round % 40; i++)
			send_request(r, FUSE_READLINK, QUICK);
		for (int i = 0; i < round % 40; i++)
			assert_answer(r, QUICK);
	}
	block_workers(r, WORKERS);
	unblock_workers(r, WORKERS);
	eventfd_write(r->end_fd, 1);
	assert_serve_returns(r, 0);
}

static void shutdown_answers_requests_in_progress(void **state)
{
	(void)state;
	struct rig *r = rig_start();
	block_workers(r, /*count=*/3);
	eventfd_write(r->end_fd, 1);
	unblock_workers(r, /*count=*/3);
	assert_serve_returns(r, 0);
}

static void workers_serve_returns_0_on_unmount_and_eio_on_a_read_error(void **state)
{
	(void)state;
	struct rig *r = rig_start();
	/* libfuse does this when a read of /dev/fuse fails with ENODEV. */
	fuse_session_exit(r->session);
	shutdown(r->kernel, SHUT_WR);
	assert_serve_returns(r, 0);
	r = rig_start();
	shutdown(r->kernel, SHUT_WR);
	assert_serve_returns(r, -EIO);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(requests_are_served_while_any_worker_is_free),
		cmocka_unit_test(no_request_or_worker_is_lost_between_bursts),
		cmocka_unit_test(shutdown_answers_requests_in_progress),
		cmocka_unit_test(workers_serve_returns_0_on_unmount_and_eio_on_a_read_error),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
