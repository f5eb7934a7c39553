/* servers.c: judges a caller and its relatives by their sockets, and logs the refusals. */
#include "fs/virtual/servers.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/fuse/caller.h"
#include "fs/virtual/sockets.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ANCESTORS_MAX 128u
#define ADMISSION_SLOTS 64u
#define ADMISSION_NS (100 * NS_PER_MS)
/* A caller with more descriptors is not searched again within ADMISSION_NS. Otherwise, opening many
 * old versions would take quadratic time. */
#define MANY_FILES 512u
#define LOGGED_MAX 256u

enum server_use { SERVER_READS, SERVER_WRITES };

struct admission {
	pid_t thread; /* This is 0 after a refusal. */
	int64_t at_ns;
	bool has_many_files;
};

struct servers {
	pthread_mutex_t lock; /* A leaf, which guards the admissions. */
	struct admission admissions[ADMISSION_SLOTS];
	struct sockets_cache sockets;
	unsigned logged_count;
	char logged[LOGGED_MAX][CALLER_NAME_SIZE];
};

struct servers *servers_new(void)
{
	struct servers *s = xcalloc(1, sizeof(*s));

	pthread_mutex_init(&s->lock, NULL);
	return s;
}

void servers_free(struct servers *s)
{
	pthread_mutex_destroy(&s->lock);
	free(s);
}

/* A /proc of another PID namespace would show other processes under the callers' ids. */
static bool proc_is_ours(void)
{
	char own[16] = "";

	return readlink("/proc/self", own, sizeof(own) - 1) > 0 &&
	       strtol(own, NULL, 10) == getpid();
}

/* Judges the ancestors in the session of *at, and its leader, which an orphan has no other link to.
 * *at ends as the process that has decided. A hidden one is ignored, because an unprivileged daemon
 * can't inspect the login(1) or su(1) above its own user's shell. */
static enum sockets_verdict judge_session(struct sockets_search *search, struct caller_family *at)
{
	const pid_t session = at->session;

	for (unsigned depth = 0; at->process != session; depth++) {
		*at = caller_family(at->parent);
		if (!at->process || at->session != session)
			*at = caller_family(session);
		if (!at->process)
			break;
		const enum sockets_verdict verdict = depth < ANCESTORS_MAX
							     ? sockets_judge(search, at->process)
							     : SOCKETS_TOO_MANY;
		if (verdict != SOCKETS_IDLE && verdict != SOCKETS_HIDDEN)
			return verdict;
	}
	return SOCKETS_IDLE;
}

/* Sets *culprit to the process that has caused a refusal. */
static enum sockets_verdict judge(struct sockets_search *search, pid_t thread,
				  struct caller_family *culprit)
{
	*culprit = caller_family(thread);
	/* A thread of the kernel, as in a file server, has neither memory nor descriptors. */
	if (!culprit->has_memory || !proc_is_ours())
		return SOCKETS_HIDDEN;
	search->launcher = caller_family(culprit->session).parent;
	enum sockets_verdict verdict = sockets_judge(search, thread);
	/* A thread can have descriptors of its own. The main thread is hidden if it has exited. */
	if (verdict == SOCKETS_IDLE && thread != culprit->process &&
	    sockets_judge(search, culprit->process) == SOCKETS_SERVE)
		return SOCKETS_SERVE;
	return verdict == SOCKETS_IDLE ? judge_session(search, culprit) : verdict;
}

/* A server's clients can cause any number of refusals, and a user can invent many names. */
static bool is_first_refusal(struct servers *s, const char name[CALLER_NAME_SIZE])
{
	for (unsigned i = 0; i < s->logged_count; i++)
		if (strcmp(s->logged[i], name) == 0)
			return false;
	if (s->logged_count == LOGGED_MAX)
		return false;
	memcpy(s->logged[s->logged_count++], name, CALLER_NAME_SIZE);
	return true;
}

static void log_refusal(struct servers *s, pid_t thread, pid_t culprit,
			enum sockets_verdict verdict, enum server_use use)
{
	static const char *const reasons[] = {
		[SOCKETS_SERVE] = "listens on a port or has accepted a connection; start a trusted "
				  "program with setsid",
		[SOCKETS_HIDDEN] =
			"can't be inspected; run the daemon as root, in a container with "
			"SYS_PTRACE and the host's PIDs",
		[SOCKETS_TOO_MANY] = "has too many descriptors, sockets or ancestors to inspect; "
				     "use tallyctl"};
	/* Threads have names of their own, so these are the names of the processes. */
	const struct caller_family caller = caller_family(caller_process(thread));
	const struct caller_family cause = caller_family(culprit);
	char program[CALLER_NAME_SIZE];

	snprintf(program, sizeof(program), "%.15s%c%.15s", caller.name,
		 use == SERVER_READS ? '/' : '+', cause.name);
	if (is_first_refusal(s, program))
		log_warn("%s (pid %d) was refused %s, because %s (pid %d) %s, or %s (logged once "
			 "per program)",
			 caller.process ? caller.name : "a program", (int)caller.process,
			 use == SERVER_READS ? "an old version or a watch" : "an entry or a swap",
			 cause.process ? cause.name : "it", (int)cause.process, reasons[verdict],
			 use == SERVER_READS ? "set history=all" : "add it to app_group=");
}

static bool find_admission(struct servers *s, pid_t thread, struct admission *out)
{
	pthread_mutex_lock(&s->lock);
	*out = s->admissions[(unsigned)thread % ADMISSION_SLOTS];
	pthread_mutex_unlock(&s->lock);
	return thread && out->thread == thread && clock_mono_ns() - out->at_ns < ADMISSION_NS;
}

bool servers_just_admitted(struct servers *s, pid_t thread)
{
	struct admission last;

	return find_admission(s, thread, &last);
}

static bool admit(struct servers *s, pid_t thread, enum server_use use)
{
	struct sockets_search search = {.cache = &s->sockets};
	struct caller_family culprit;
	struct admission last;

	if (find_admission(s, thread, &last) && last.has_many_files)
		return true;
	const enum sockets_verdict verdict = judge(&search, thread, &culprit);
	pthread_mutex_lock(&s->lock);
	s->admissions[(unsigned)thread % ADMISSION_SLOTS] =
		(struct admission){.thread = verdict == SOCKETS_IDLE ? thread : 0,
				   .at_ns = clock_mono_ns(),
				   .has_many_files = search.files > MANY_FILES};
	pthread_mutex_unlock(&s->lock);
	if (verdict != SOCKETS_IDLE)
		log_refusal(s, thread, culprit.process, verdict, use);
	return verdict == SOCKETS_IDLE;
}

bool servers_admit(struct servers *s, pid_t thread)
{
	return admit(s, thread, SERVER_READS);
}

bool servers_admit_writer(struct servers *s, pid_t thread)
{
	return admit(s, thread, SERVER_WRITES);
}
