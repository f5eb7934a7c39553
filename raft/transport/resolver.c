#include "raft/transport/resolver.h"

#include "base/thread.h"

#include <assert.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct peer_lookup {
	char address[PEER_URL_BYTES];
	char url[PEER_URL_BYTES];
	atomic_int result; /* -EAGAIN until `url` is written */
	atomic_uint users; /* whoever asked, and the thread */
};

static void release(struct peer_lookup *l)
{
	if (atomic_fetch_sub(&l->users, 1) == 1)
		free(l);
}

static void *look_up(void *arg)
{
	struct peer_lookup *l = arg;

	atomic_store(&l->result, peer_address_url(l->address, l->url));
	release(l);
	return NULL;
}

struct peer_lookup *peer_lookup_begin(const char *address)
{
	struct peer_lookup *l = calloc(1, sizeof(*l));
	pthread_t thread;

	if (!l)
		abort();
	assert(strlen(address) < sizeof(l->address));
	memcpy(l->address, address, strlen(address) + 1);
	atomic_init(&l->users, 2);
	atomic_init(&l->result, -EAGAIN);
	if (peer_address_is_numeric(address)) {
		look_up(l);
	} else if (thread_start(&thread, "lookup", look_up, l) == 0) {
		pthread_detach(thread);
	} else {
		atomic_store(&l->result, -ENOENT);
		release(l);
	}
	return l;
}

int peer_lookup_url(struct peer_lookup *l, char url[PEER_URL_BYTES])
{
	int rc = atomic_load(&l->result);

	if (rc == 0)
		memcpy(url, l->url, PEER_URL_BYTES);
	return rc;
}

void peer_lookup_end(struct peer_lookup *l)
{
	if (l)
		release(l);
}
