/* ext_io.c: lets ext/ use the replica loop. */
#include "store/replica/ext_io.h"

#include "store/apply/commands.h"
#include "store/replica/internal.h"

struct ext_node *store_ext(struct store *s)
{
	return s->loop.ext;
}

void store_wake(struct store *s)
{
	waker_wake(&s->waker);
}

bool store_has_network(struct store *s)
{
	return s->net != NULL;
}

void store_send_ext(struct store *s, uint64_t to, struct span payload)
{
	peers_send(&s->monitors.peers, to, PEER_FLEET, payload);
}

struct ext_tables *store_ext_tables(struct store *s)
{
	return s->apply ? apply_plan(s->apply)->ext : NULL;
}
