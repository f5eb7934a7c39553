/* service.h: keeps one program running, and remembers which records it has accepted.
 *
 * A thread sends some requests a second. Only the main thread may call these functions. */
#ifndef TALLY_TESTS_CLUSTER_RECOVERY_SERVICE_H
#define TALLY_TESTS_CLUSTER_RECOVERY_SERVICE_H

#include "tests/cluster/recovery/programs.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#define SERVICE_RECORDS_MAX 8192
#define SERVICE_LARGE_BYTES 100000

struct service {
	const struct program *program;
	const char *directory;
	struct process {
		int pid; /* The process leads a group of its own. */
		FILE *socket;
	} processes[2];
	atomic_int process_count; /* The processes get the requests in turn. */
	pthread_t thread;

	/* The test sets these fields. */
	atomic_bool pauses, ends, in_trouble;
	atomic_int large; /* So many of the next records are large. */

	/* The thread sets these fields. */
	atomic_bool is_paused;
	atomic_int requests; /* The count of finished requests, and the next record's number. */
	atomic_int failures;
	atomic_int streak; /* So many records were accepted since the last failure. */
	atomic_bool accepted[SERVICE_RECORDS_MAX];
	const char *_Atomic message; /* The last line of the program that was no answer. */
};

/* Starts one more process. The first one also starts the thread. */
void service_start(struct service *s);
/* Lets the processes close their files and exit. Returns false if one hangs. */
bool service_end(struct service *s);
/* Sends SIGKILL to all processes. service_end must follow. */
void service_kill(struct service *s);

#endif
