/* Probes whether the node can serve reads, for /readyz and systemd. If readiness needs a quorum,
 * the probe is a real read with a one-second timeout. */
#include "store/endpoint/readiness.h"

#include "base/clock.h"
#include "store/command/blocking_op.h"

#include <errno.h>
#include <stdio.h>

#define PROBE_TIMEOUT_NS NS_PER_S

static bool readiness_started(struct readiness *r)
{
	return r->serves && store_complete(r->store);
}

/* Completes `op` with 0 if reads work. Without a quorum, that needs serial reads. */
void readiness_probe(struct readiness *r, struct store_op *op)
{
	struct store *s = r->store;
	bool readable = readiness_started(r) && store_readable(s) == 0;

	if (readable && r->needs_quorum && !store_cut_off(s)) {
		store_await_readable(s, op);
		store_interrupt(s, op, clock_mono_ns() + PROBE_TIMEOUT_NS);
		return;
	}
	bool reads_alone = !r->needs_quorum || store_settings(s)->degraded_serial;
	op->result.error = readable && reads_alone ? 0 : -EAGAIN;
	op->done(op);
}

bool readiness_evaluate(struct readiness *r, int probe_error, char why[STORE_HEALTH_BYTES])
{
	struct store_status status;

	if (probe_error == 0)
		return true;
	store_status(r->store, &status);
	const char *otherwise =
		readiness_started(r) ? "the cluster did not confirm a read in time" : "starting";
	snprintf(why, STORE_HEALTH_BYTES, "%s",
		 !health_is_ok(status.health_code) ? status.health : otherwise);
	return false;
}

bool readiness_check(struct readiness *r, char why[STORE_HEALTH_BYTES])
{
	struct blocking_op p;

	readiness_probe(r, blocking_op_init(&p));
	blocking_op_wait(&p, INT64_MAX);
	return readiness_evaluate(r, p.op.result.error, why);
}
