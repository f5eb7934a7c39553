/* service.c: implements the functions that service.h describes. */
#include "tests/cluster/recovery/service.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PACE_MS 350 /* A log with this pace is never idle for writeback_idle=. */
#define SMALL_BYTES 20

static bool service_send(const struct process *p, const char *request, int number, int size)
{
	char text[512];
	size_t at = 0;

	for (const char *r = request; *r && at < sizeof(text) - 16; r++)
		if (r[0] == '@' && (r[1] == 'N' || r[1] == 'S'))
			at += (size_t)snprintf(text + at, 16, "%d", *++r == 'N' ? number : size);
		else
			text[at++] = *r;
	text[at++] = '\n';
	return send(fileno(p->socket), text, at, MSG_NOSIGNAL) == (ssize_t)at;
}

/* Returns true if the process has accepted the record. */
static bool service_ask(struct service *s, const char *request, int size)
{
	const struct process *p = &s->processes[s->requests % s->process_count];
	bool accepted = false;

	if (!service_send(p, request, s->requests, size)) {
		s->message = "the process has died";
		return false;
	}
	for (char line[256]; fgets(line, sizeof(line), p->socket) && !strstr(line, "READY");)
		if (strstr(line, "ACCEPTED"))
			accepted = true;
		else if (line[0] != '+')
			s->message = formatted("%.*s", (int)strcspn(line, "\n"), line);
	return accepted;
}

static void service_step(struct service *s)
{
	const bool large = s->large > 0;

	s->large -= large;
	if (s->in_trouble && s->program->read) {
		service_ask(s, s->program->read, 0);
	} else if (service_ask(s, s->program->store, large ? SERVICE_LARGE_BYTES : SMALL_BYTES)) {
		s->accepted[s->requests] = true;
		s->streak++;
	} else {
		s->failures++;
		s->streak = 0;
	}
	s->requests++;
}

static void *service_run(void *arg)
{
	struct service *s = arg;

	for (; !s->ends && s->requests < SERVICE_RECORDS_MAX; poll(NULL, 0, PACE_MS)) {
		s->is_paused = s->pauses;
		if (!s->is_paused)
			service_step(s);
	}
	for (int i = 0; i < s->process_count; i++)
		shutdown(fileno(s->processes[i].socket), SHUT_WR);
	return NULL;
}

void service_start(struct service *s)
{
	const char *script = formatted("cd %s || exit\n%s", s->directory, s->program->start);
	const char *argv[] = {"setsid", "sh", "-c", script, NULL};
	struct process *p = &s->processes[s->process_count];
	posix_spawn_file_actions_t actions;
	int ends[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends), 0);
	posix_spawn_file_actions_init(&actions);
	for (int fd = 0; fd < 3; fd++)
		posix_spawn_file_actions_adddup2(&actions, ends[1], fd);
	assert_int_equal(posix_spawnp(&p->pid, argv[0], &actions, NULL, (char **)argv, environ), 0);
	posix_spawn_file_actions_destroy(&actions);
	close(ends[1]);
	p->socket = fdopen(ends[0], "r");
	s->ends = false;
	s->streak = 0;
	if (s->process_count++ == 0)
		assert_int_equal(pthread_create(&s->thread, NULL, service_run, s), 0);
}

bool service_end(struct service *s)
{
	int status = 0;

	s->ends = true;
	for (int i = 0; i < s->process_count; i++) {
		struct process *p = &s->processes[i];
		if (p->pid && !await_child_exit(p->pid, CLUSTER_WAIT_MS, &status))
			return false;
		if (p->pid && status > 128)
			s->message = formatted("the process has ended with status %d", status);
		p->pid = 0;
	}
	if (s->process_count)
		pthread_join(s->thread, NULL);
	while (s->process_count)
		fclose(s->processes[--s->process_count].socket);
	return true;
}

void service_kill(struct service *s)
{
	s->ends = true;
	for (int i = 0; i < s->process_count; i++)
		if (s->processes[i].pid)
			kill(-s->processes[i].pid, SIGKILL);
}
