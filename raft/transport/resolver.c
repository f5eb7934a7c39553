/* resolver.c: runs DNS lookups in background threads. */
#include "raft/transport/resolver.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/host_port.h"
#include "base/thread.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

struct peer_lookup {
	char address[PEER_URL_BYTES];
	bool listening;
	char url[PEER_URL_BYTES];
	/* The result of the lookup, which is -EAGAIN until the lookup has finished. */
	atomic_int result;
	/* The reference count. The caller and the lookup thread each hold one reference. */
	atomic_uint users;
};

static void lookup_unref(struct peer_lookup *l)
{
	if (atomic_fetch_sub(&l->users, 1) == 1)
		free(l);
}

static void *lookup_thread(void *arg)
{
	struct peer_lookup *l = arg;

	atomic_store(&l->result, l->listening ? peer_address_listen_url(l->address, l->url)
					      : peer_address_url(l->address, l->url));
	lookup_unref(l);
	return NULL;
}

struct peer_lookup *resolver_start(const char *address, bool listening)
{
	struct peer_lookup *l = xcalloc(1, sizeof(*l));
	pthread_t thread;

	ASSERT(strlen(address) < sizeof(l->address));
	memcpy(l->address, address, strlen(address) + 1);
	l->listening = listening;
	atomic_init(&l->users, 2); /* The caller and the lookup thread. */
	atomic_init(&l->result, -EAGAIN);
	if (host_port_is_numeric(address)) {
		lookup_thread(l);
	} else if (thread_start(&thread, "lookup", lookup_thread, l) == 0) {
		pthread_detach(thread);
	} else {
		atomic_store(&l->result, -ENOENT); /* No thread: report a failed lookup. */
		lookup_unref(l);
	}
	return l;
}

int resolver_poll(struct peer_lookup *l, char url[PEER_URL_BYTES])
{
	int rc = atomic_load(&l->result);

	if (rc == 0)
		memcpy(url, l->url, PEER_URL_BYTES);
	return rc;
}

void resolver_release(struct peer_lookup *l)
{
	if (l)
		lookup_unref(l);
}
