/* resolver.c: runs DNS lookups in background threads. */
#include "base/resolver.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/thread.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

struct host_lookup {
	char address[HOST_BYTES + 8];
	int (*resolve)(const char *address, char *numeric);
	char numeric[HOST_PORT_NUMERIC_BYTES];
	/* The result of the lookup, which is -EAGAIN until the lookup has finished. */
	atomic_int result;
	/* The reference count. The caller and the lookup thread each hold one reference. */
	atomic_uint users;
};

static void lookup_unref(struct host_lookup *l)
{
	if (atomic_fetch_sub(&l->users, 1) == 1)
		free(l);
}

static void *lookup_thread(void *arg)
{
	struct host_lookup *l = arg;

	atomic_store(&l->result, l->resolve(l->address, l->numeric));
	lookup_unref(l);
	return NULL;
}

struct host_lookup *resolver_start(const char *address,
				   int (*resolve)(const char *address, char *numeric))
{
	struct host_lookup *l = xcalloc(1, sizeof(*l));
	pthread_t thread;

	ASSERT(strlen(address) < sizeof(l->address));
	memcpy(l->address, address, strlen(address) + 1);
	l->resolve = resolve;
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

int resolver_poll(struct host_lookup *l, char numeric[HOST_PORT_NUMERIC_BYTES])
{
	int rc = atomic_load(&l->result);

	if (rc == 0)
		memcpy(numeric, l->numeric, HOST_PORT_NUMERIC_BYTES);
	return rc;
}

void resolver_release(struct host_lookup *l)
{
	if (l)
		lookup_unref(l);
}
