/* submitter.h: lets a part of the server propose commands without depending on server.c. */
#ifndef TALLY_STORE_RETENTION_SUBMITTER_H
#define TALLY_STORE_RETENTION_SUBMITTER_H

#include "store/command/op.h"

struct submitter {
	void *ctx;
	/* Proposes a command, with the contract of store_submit. */
	void (*submit)(void *ctx, const struct command *c, struct store_op *op);
};

#endif
