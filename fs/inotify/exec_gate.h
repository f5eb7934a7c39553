/* exec_gate.h: keeps a replay from having a file open for writing while a program starts it.
 *
 * execve(2) fails with ETXTBSY if the file has a writer. The kernel checks that just after the
 * daemon has answered the OPEN, and without telling the daemon. So the OPEN waits for the replay,
 * and a replay waits until earlier OPENs have had time for that check. */
#ifndef TALLY_FS_INOTIFY_EXEC_GATE_H
#define TALLY_FS_INOTIFY_EXEC_GATE_H

#include "base/clock.h"

#include <pthread.h>

/* The time that execve(2) gets from its OPEN to the kernel's check. */
#define EXEC_GATE_START_NS (20 * NS_PER_MS)
/* An OPEN waits at most this long, because it occupies a worker that the replay may need. */
#define EXEC_GATE_WAIT_NS (200 * NS_PER_MS)
#define EXEC_GATE_SLOTS 64

struct exec_gate {
	pthread_mutex_t mutex;
	pthread_cond_t opened;
	uint64_t closed_ino;                 /* The file that the replay writes, or 0. */
	int64_t started_ns[EXEC_GATE_SLOTS]; /* The last start of a file, by inode number. */
};

void exec_gate_init(struct exec_gate *g);
void exec_gate_done(struct exec_gate *g);
/* Returns once the replay thread may open the file `ino` for writing. */
void exec_gate_close(struct exec_gate *g, uint64_t ino);
/* Lets the file start again, after the replay thread has closed it. */
void exec_gate_open(struct exec_gate *g);
/* Returns once a worker may answer an OPEN that executes the file `ino`. */
void exec_gate_pass(struct exec_gate *g, uint64_t ino);

#endif
