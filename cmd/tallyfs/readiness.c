/* Probes whether the node can serve reads. */
#include "cmd/tallyfs/readiness.h"

#include "base/clock.h"

#include <semaphore.h>
#include <stdio.h>
#include <string.h>

#define PROBE_TIMEOUT_NS INT64_C(1000000000)

struct probe {
	struct store_op op;
	sem_t done;
};

static void readiness_read_done(struct store_op *op)
{
	sem_post(&((struct probe *)op)->done);
}

static bool readiness_read(struct store *s)
{
	struct probe p = {.op.done = readiness_read_done};

	if (store_cut_off(s))
		return store_settings(s)->degraded_serial;
	sem_init(&p.done, 0, 0);
	store_read(s, &p.op);
	store_interrupt(s, &p.op, clock_mono_ns() + PROBE_TIMEOUT_NS);
	while (sem_wait(&p.done) != 0)
		;
	sem_destroy(&p.done);
	return p.op.result.error == 0;
}

bool readiness_check(struct readiness *r, char why[STORE_HEALTH_BYTES])
{
	struct store_status status;
	bool started = r->serves && store_complete(r->store);

	if (started && store_readable(r->store) == 0 &&
	    (!r->needs_quorum || readiness_read(r->store)))
		return true;
	store_status(r->store, &status);
	const char *otherwise = started ? "the cluster did not confirm a read in time" : "starting";
	snprintf(why, STORE_HEALTH_BYTES, "%s",
		 strcmp(status.health, "ok") != 0 ? status.health : otherwise);
	return false;
}
