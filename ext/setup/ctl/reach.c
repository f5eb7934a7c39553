/* Reaches the node that is being set up: waits for its name, connects, and tries a read. */
#include "cmd/lib/foreground.h"
#include "ext/setup/ctl/setup.h"

bool setup_is_interrupted(void *ctx)
{
	(void)ctx;
	return ctl_interrupted();
}

int setup_await_name(const struct setup *s)
{
	return !setup_in_foreground(s) ||
			       foreground_await_name(s->who.address, setup_is_interrupted, NULL)
		       ? CTL_DONE
		       : CTL_REFUSED;
}

int setup_connect(struct setup *s)
{
	struct error why;

	client_close(s->ctl.client);
	s->ctl.client = NULL;
	if (ctl_connect(&s->ctl, &s->ctl.client, &why) == 0)
		return CTL_DONE;
	return ctl_refuse("%s", why.text);
}

/* The probe lists the leases, because that read is small and needs no key to exist. */
bool setup_member_serves(struct setup *s)
{
	const struct rpc_request read = {.type = REQUEST_LEASE_LIST};
	struct client_call call = {.endpoint = CLIENT_ANY};
	bool serves = ctl_call_interruptible(&s->ctl, &call, &read) == 0 && !call.response.error;

	client_call_done(&call);
	return serves;
}
