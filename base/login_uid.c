/* login_uid.c: reads /proc/PID/loginuid.
 *
 * Opening the file costs more than reading it, so the descriptors of recent callers stay open. A
 * descriptor refers to one thread, not to its number. Reads fail once that thread has exited. */
#include "base/login_uid.h"

#include "base/fd_limit.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

/* The size of the cache. Threads that share a slot evict each other's file. */
#define SLOTS_MAX 128u
/* The cache takes at most this fraction of the process's limit on open files. */
#define FD_LIMIT_PART 32u

static struct slot {
	pthread_mutex_t lock;
	/* The thread whose /proc/PID/loginuid is open in this cache slot, or 0. */
	pid_t thread;
	int fd;
} slots[SLOTS_MAX];
static unsigned slots_count;
static pthread_once_t once = PTHREAD_ONCE_INIT;
static bool proc_is_ours;

/* Sets up the cache, and checks that /proc shows our PID namespace: NSpid then has one number. */
static void login_uid_init(void)
{
	FILE *status = fopen("/proc/self/status", "re");
	char *line = NULL;
	size_t size = 0;

	while (status && getline(&line, &size, status) > 0)
		if (strncmp(line, "NSpid:\t", 7) == 0)
			proc_is_ours = !strchr(line + 7, '\t');
	free(line);
	if (status)
		fclose(status);
	slots_count = MAX(MIN(fd_limit_get() / FD_LIMIT_PART, SLOTS_MAX), 1);
	for (unsigned i = 0; i < slots_count; i++)
		pthread_mutex_init(&slots[i].lock, NULL);
}

static bool login_uid_read(int fd, uint32_t *out)
{
	char text[16] = {0};

	if (fd < 0 || pread(fd, text, sizeof(text) - 1, 0) <= 0)
		return false;
	unsigned long uid = strtoul(text, NULL, 10);
	*out = uid < UINT32_MAX ? (uint32_t)uid : 0; /* The kernel reports "unset" as UINT32_MAX. */
	return true;
}

uint32_t login_uid_of(pid_t thread)
{
	uint32_t uid = 0;
	char name[32];

	pthread_once(&once, login_uid_init);
	if (thread <= 0 || !proc_is_ours)
		return 0;
	struct slot *s = &slots[(unsigned)thread % slots_count];
	pthread_mutex_lock(&s->lock);
	if (s->thread != thread || !login_uid_read(s->fd, &uid)) {
		if (s->thread)
			close(s->fd);
		snprintf(name, sizeof(name), "/proc/%d/loginuid", (int)thread);
		s->fd = open(name, O_RDONLY | O_CLOEXEC);
		s->thread = s->fd >= 0 ? thread : 0;
		login_uid_read(s->fd, &uid);
	}
	pthread_mutex_unlock(&s->lock);
	return uid;
}

uint32_t login_uid_of_self(void)
{
	int fd = open("/proc/self/loginuid", O_RDONLY | O_CLOEXEC);
	uint32_t uid = 0;

	login_uid_read(fd, &uid);
	if (fd >= 0)
		close(fd);
	return uid;
}
