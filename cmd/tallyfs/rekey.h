/* rekey.h: reloads the file of secret= on SIGHUP, so that a running cluster can rotate its key. */
#ifndef TALLY_CMD_TALLYFS_REKEY_H
#define TALLY_CMD_TALLYFS_REKEY_H

#include "base/secret.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

struct rekey {
	pthread_t thread;
	bool runs;
	atomic_bool over;
	struct secret *secret;
	const char *file;
};

/* Starts the thread that waits for SIGHUP. All threads must block SIGHUP, and no other thread may
 * wait for it. It reloads `secret`, or a mirror's keys if that is NULL. The arguments are borrowed
 * until rekey_stop. Returns 0 or a negative errno. */
int rekey_start(struct rekey *r, struct secret *secret, const char *file);
/* Stops the thread that reloads the secret file. It does nothing if that never started. */
void rekey_stop(struct rekey *r);

#endif
