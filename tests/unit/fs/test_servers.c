/* Tests which callers count as servers. Each test runs in a child process that has a session of its
 * own and no inherited socket. A `caller` is a process below it, which waits to be judged. */
#include "base/log.h"
#include "fs/virtual/servers.h"
#include "fs/virtual/sockets.h"
#include "tests/lib/cluster.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/netlink.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define SKIPPED 77
#define MPTCP 262 /* IPPROTO_MPTCP, which older C libraries lack. */
#define FAILURE_SIZE 256
#define USER 61001

/* cmocka's assertions don't work in a child process. */
#define CHECK(condition) check((condition), __LINE__, #condition)

static struct servers *servers;
static char *failure; /* The first process shares this text with all others. */

static void check(bool holds, int line, const char *text)
{
	if (holds)
		return;
	snprintf(failure, FAILURE_SIZE, "line %d: %s (%s)", line, text, strerror(errno));
	_exit(1);
}

static void skip_unless(bool available)
{
	if (!available)
		_exit(SKIPPED);
}

struct scene {
	void (*play)(void);
};

static void run_scene(void **state)
{
	const struct scene *scene = *state;
	int status;

	failure =
		mmap(NULL, FAILURE_SIZE, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	const pid_t child = fork();
	if (child == 0) {
		dup2(open("/dev/null", O_WRONLY), STDOUT_FILENO);
		dup2(open("/dev/null", O_RDONLY), STDIN_FILENO);
		dup2(memfd_create("log", 0), STDERR_FILENO);
		for (int fd = 3; fd < 1024; fd++)
			close(fd);
		CHECK(setsid() > 0);
		log_setup("n1", LOG_LEVEL_WARN, LOG_TO_STDERR);
		servers = servers_new();
		scene->play();
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_string_equal(failure, "");
	munmap(failure, FAILURE_SIZE);
	assert_true(WIFEXITED(status));
	if (WEXITSTATUS(status) == SKIPPED)
		skip();
	assert_int_equal(WEXITSTATUS(status), 0);
}

static bool admitted(void)
{
	return servers_admit(servers, gettid());
}

/* Starts a process that runs `prepare`, and then lives as long as this one. Returns the id of the
 * process in which `prepare` has returned. */
static pid_t start_caller(void (*prepare)(void))
{
	int ready[2], alive[2];
	pid_t pid;

	CHECK(pipe(ready) == 0 && pipe(alive) == 0);
	if (fork() == 0) {
		close(alive[1]);
		prepare();
		pid = getpid();
		CHECK(write(ready[1], &pid, sizeof(pid)) == sizeof(pid));
		_exit((int)read(alive[0], &pid, 1));
	}
	close(ready[1]);
	CHECK(read(ready[0], &pid, sizeof(pid)) == sizeof(pid));
	return pid;
}

struct address {
	struct sockaddr_storage storage;
	socklen_t size;
};

static int bound_to(const void *address, socklen_t size, int type, int protocol)
{
	const int fd = socket(((const struct sockaddr *)address)->sa_family, type, protocol);

	if (fd >= 0 && bind(fd, address, size) != 0) {
		close(fd);
		return -1;
	}
	return fd;
}

/* Binds a socket to a port of loopback, or to a free one for 0. */
static int bound(int family, int type, int protocol, uint16_t port)
{
	const struct sockaddr_in v4 = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {0}};
	const struct sockaddr_in6 v6 = {AF_INET6, htons(port), 0, IN6ADDR_LOOPBACK_INIT, 0};

	return family == AF_INET ? bound_to(&v4, sizeof(v4), type, protocol)
				 : bound_to(&v6, sizeof(v6), type, protocol);
}

static int listening(int fd)
{
	CHECK(listen(fd, 1024) == 0);
	return fd;
}

static int tcp_listener(void)
{
	return listening(bound(AF_INET, SOCK_STREAM, 0, 0));
}

/* An address that has only a family gets an abstract name from the kernel. */
static int abstract_socket(void)
{
	return bound_to(&(struct sockaddr_un){.sun_family = AF_UNIX}, sizeof(sa_family_t),
			SOCK_STREAM, 0);
}

static struct address address_of(int fd)
{
	struct address a = {.size = sizeof(a.storage)};

	CHECK(getsockname(fd, (struct sockaddr *)&a.storage, &a.size) == 0);
	return a;
}

static int connected(int fd, struct address to)
{
	CHECK(connect(fd, (struct sockaddr *)&to.storage, to.size) == 0);
	return fd;
}

static int client_of(struct address to, int type)
{
	return connected(socket(to.storage.ss_family, type, 0), to);
}

static void leave_session(void)
{
	CHECK(setsid() > 0);
}

/* Leaves a listener to a process in another session, and returns its address. */
static struct address hand_over(int listener)
{
	const struct address a = address_of(listener);

	start_caller(leave_session);
	close(listener);
	return a;
}

/* A client is admitted. The other end is refused without a listener, as a child of inetd is. */
static void check_connection(int listener, int client)
{
	connected(client, address_of(listener));
	const int accepted = accept(listener, NULL, NULL);
	hand_over(listener);
	CHECK(!admitted());
	close(accepted);
	servers = servers_new();
	CHECK(admitted());
}

static void check_listeners(int family)
{
	int fd = bound(family, SOCK_STREAM, 0, 0);

	skip_unless(fd >= 0);
	CHECK(admitted());
	listening(fd);
	CHECK(!admitted());
	CHECK(!admitted()); /* This verdict comes from the cache. */
	check_connection(fd, socket(family, SOCK_STREAM, 0));
	fd = bound(family, SOCK_DGRAM, 0, 0);
	CHECK(!admitted());
	client_of(hand_over(fd), SOCK_DGRAM);
	CHECK(admitted());
}

static void tcp_and_udp_servers_are_refused_and_their_clients_admitted(void)
{
	check_listeners(AF_INET);
}

static void ipv6_servers_are_refused_and_their_clients_admitted(void)
{
	check_listeners(AF_INET6);
}

/* Go's listeners use this protocol by default. */
static void a_multipath_tcp_listener_is_refused(void)
{
	const int fd = bound(AF_INET, SOCK_STREAM, MPTCP, 0);

	skip_unless(fd >= 0);
	listening(fd);
	CHECK(!admitted());
}

static void a_server_that_has_closed_its_listener_is_refused(void)
{
	int fd = -1;

	for (uint16_t port = 26900; fd < 0 && port < 27000; port++)
		fd = bound(AF_INET, SOCK_STREAM, 0, port);
	const int client = client_of(address_of(listening(fd)), SOCK_STREAM);
	const struct address from = address_of(client);
	skip_unless(ntohs(((const struct sockaddr_in *)&from.storage)->sin_port) >= 32768);
	const int accepted = accept(fd, NULL, NULL);
	close(fd);
	CHECK(!admitted());
	close(accepted);
	CHECK(admitted());
}

static void a_unix_listener_counts_only_with_an_accepted_connection(void)
{
	const struct sockaddr_un a = {AF_UNIX, "a relative name"};
	char dir[] = "/tmp/tally-servers.XXXXXX";

	CHECK(mkdtemp(dir) && chdir(dir) == 0);
	const int fd = listening(bound_to(&a, sizeof(a), SOCK_STREAM, 0));
	CHECK(admitted());
	check_connection(fd, socket(AF_UNIX, SOCK_STREAM, 0));
	CHECK(unlink(a.sun_path) == 0 && rmdir(dir) == 0);
}

static void an_abstract_name_counts_only_at_the_accepted_end(void)
{
	check_connection(listening(abstract_socket()), abstract_socket());
}

static void a_tool_with_many_connections_and_other_sockets_is_admitted(void)
{
	const struct address server = hand_over(tcp_listener());
	int pair[2];

	for (int i = 0; i < 300; i++)
		client_of(server, SOCK_STREAM);
	CHECK(dup(client_of(server, SOCK_STREAM)) >= 0);
	CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0);
	CHECK(socket(AF_NETLINK, SOCK_RAW, NETLINK_ROUTE) >= 0);
	CHECK(admitted());
	tcp_listener();
	CHECK(!admitted());
}

static void too_many_descriptors_are_refused(void)
{
	const rlim_t count = SOCKETS_FILES_MAX + 1, limit = count + 100;

	skip_unless(setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit, limit}) == 0);
	for (rlim_t i = 0; i < count; i++)
		CHECK(dup(STDIN_FILENO) >= 0);
	CHECK(!admitted());
}

static int shared_listener;

static void close_listener(void)
{
	close(shared_listener);
}

static void *judge_thread_with_own_descriptors(void *verdict)
{
	CHECK(unshare(CLONE_FILES) == 0);
	close_listener();
	*(bool *)verdict = admitted();
	return NULL;
}

static void a_thread_of_a_server_is_refused(void)
{
	pthread_t thread;
	bool verdict = true;

	shared_listener = tcp_listener();
	CHECK(pthread_create(&thread, NULL, judge_thread_with_own_descriptors, &verdict) == 0);
	pthread_join(thread, NULL);
	CHECK(!verdict);
}

/* Returns in a child, while the parent waits for it. */
static void descend(void)
{
	if (fork() != 0)
		_exit(wait(NULL) < 0);
}

static void listen_and_descend(void)
{
	shared_listener = tcp_listener();
	descend();
	close_listener();
}

static void close_and_descend(void)
{
	close_listener();
	descend();
}

/* Returns in a child whose parent has exited. */
static void become_orphan(void)
{
	const pid_t parent = getpid();

	close_listener();
	if (fork() != 0)
		_exit(0);
	while (getppid() == parent)
		sched_yield();
}

static void begin_login(void)
{
	leave_session();
	close_and_descend();
}

static void a_servers_descendants_are_refused_until_they_begin_a_session(void)
{
	CHECK(!servers_admit(servers, start_caller(listen_and_descend)));
	CHECK(admitted()); /* It has only started a server. */
	shared_listener = tcp_listener();
	CHECK(!servers_admit(servers, start_caller(close_listener)));
	CHECK(!servers_admit(servers, start_caller(close_and_descend)));
	CHECK(!servers_admit(servers, start_caller(become_orphan)));
	CHECK(servers_admit(servers, start_caller(begin_login)));
}

static void enter_new_network(void)
{
	leave_session();
	CHECK(unshare(CLONE_NEWNET) == 0);
}

static void listen_in_new_network(void)
{
	enter_new_network();
	listening(socket(AF_INET, SOCK_STREAM, 0));
}

static void connect_from_new_network(void)
{
	const struct address server = address_of(shared_listener);

	close_listener();
	enter_new_network();
	client_of(server, SOCK_STREAM);
}

static void sockets_of_other_network_namespaces_are_found(void)
{
	char dir[] = "/tmp/tally-servers.XXXXXX";
	const struct sockaddr_un a = {AF_UNIX, "socket"};

	skip_unless(unshare(CLONE_NEWNET) == 0);
	CHECK(servers_admit(servers, start_caller(enter_new_network)));
	CHECK(!servers_admit(servers, start_caller(listen_in_new_network)));
	shared_listener = listening(socket(AF_INET, SOCK_STREAM, 0));
	CHECK(!servers_admit(servers, start_caller(enter_new_network)));
	close_listener();

	CHECK(mkdtemp(dir) && chdir(dir) == 0);
	shared_listener = listening(bound_to(&a, sizeof(a), SOCK_STREAM, 0));
	const pid_t proxy = start_caller(connect_from_new_network);
	CHECK(unlink(a.sun_path) == 0 && rmdir(dir) == 0);
	CHECK(accept(shared_listener, NULL, NULL) >= 0);
	CHECK(!admitted());
	CHECK(servers_admit(servers, proxy));
}

static void hide(void)
{
	CHECK(prctl(PR_SET_DUMPABLE, 0) == 0);
}

static void descend_from_hidden(void)
{
	hide();
	descend();
	CHECK(prctl(PR_SET_DUMPABLE, 1) == 0);
}

static void an_unprivileged_daemon_refuses_a_hidden_caller_but_not_its_child(void)
{
	skip_unless(geteuid() != 0 || setuid(USER) == 0);
	CHECK(prctl(PR_SET_DUMPABLE, 1) == 0);
	CHECK(admitted());
	CHECK(!servers_admit(servers, 0)); /* A caller outside the PID namespace. */
	CHECK(!servers_admit(servers, start_caller(hide)));
	CHECK(servers_admit(servers, start_caller(descend_from_hidden)));
}

static void a_refusal_ends_the_last_admission(void)
{
	CHECK(!servers_just_admitted(servers, 0));
	CHECK(!servers_just_admitted(servers, getpid()));
	CHECK(admitted());
	tcp_listener();
	CHECK(!admitted());
	CHECK(!servers_just_admitted(servers, getpid()));
}

static int count_in_log(const char *text)
{
	char log[4096] = "";
	int count = 0;

	CHECK(pread(STDERR_FILENO, log, sizeof(log) - 1, 0) >= 0);
	for (const char *at = log; (at = strstr(at, text)); at++)
		count++;
	return count;
}

static void become_script(void)
{
	close_listener();
	prctl(PR_SET_NAME, "script");
}

static void each_programs_first_refusal_is_logged(void)
{
	prctl(PR_SET_NAME, "httpd");
	shared_listener = tcp_listener();
	for (int i = 0; i < 2; i++)
		CHECK(!admitted() && !servers_admit(servers, start_caller(become_script)));
	CHECK(count_in_log("script (pid") == 1);
	CHECK(count_in_log("because httpd (pid") == 2);
	CHECK(count_in_log("listens on a port") == 2);
	CHECK(count_in_log("set history=all") == 2);
}

#define SCENE(f)                                                                                   \
	{                                                                                          \
#f, run_scene, NULL, NULL, &(struct scene)                                         \
		{                                                                                  \
			f                                                                          \
		}                                                                                  \
	}

int main(void)
{
	const struct CMUnitTest tests[] = {
		SCENE(tcp_and_udp_servers_are_refused_and_their_clients_admitted),
		SCENE(ipv6_servers_are_refused_and_their_clients_admitted),
		SCENE(a_multipath_tcp_listener_is_refused),
		SCENE(a_server_that_has_closed_its_listener_is_refused),
		SCENE(a_unix_listener_counts_only_with_an_accepted_connection),
		SCENE(an_abstract_name_counts_only_at_the_accepted_end),
		SCENE(a_tool_with_many_connections_and_other_sockets_is_admitted),
		SCENE(too_many_descriptors_are_refused),
		SCENE(a_thread_of_a_server_is_refused),
		SCENE(a_servers_descendants_are_refused_until_they_begin_a_session),
		SCENE(sockets_of_other_network_namespaces_are_found),
		SCENE(an_unprivileged_daemon_refuses_a_hidden_caller_but_not_its_child),
		SCENE(a_refusal_ends_the_last_admission),
		SCENE(each_programs_first_refusal_is_logged),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
