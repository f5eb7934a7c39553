/* blocking_op.h: an operation of the store whose caller waits for the result. */
#ifndef TALLY_STORE_COMMAND_BLOCKING_OP_H
#define TALLY_STORE_COMMAND_BLOCKING_OP_H

#include "store/command/op.h"

#include <pthread.h>

struct blocking_op {
	struct store_op op; /* This field must be first. */
	pthread_mutex_t mutex;
	pthread_cond_t over;
	bool done;
};

/* Prepares `w`, and returns the operation to pass to the store. */
struct store_op *blocking_op_init(struct blocking_op *w);
/* Waits for the result. Returns false at the monotonic time `until_ns`, which may be INT64_MAX. The
 * caller must then wait again. */
bool blocking_op_wait(struct blocking_op *w, int64_t until_ns);

#endif
