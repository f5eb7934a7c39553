/* config.h: the limits of a cluster, and the settings of a node. */
#ifndef TALLY_STORE_CONFIG_H
#define TALLY_STORE_CONFIG_H

#include "base/secret.h"

#include <stdbool.h>
#include <stdint.h>

#define STORE_MEMBERS_MAX 16
#define STORE_HOLDS_MAX 1024u /* held saves in the cluster */
#define STORE_DEFER_NS INT64_C(10000000)
#define STORE_NAME_MAX 64
#define STORE_HEALTH_BYTES 320

struct store_member {
	char name[STORE_NAME_MAX];
	char address[128]; /* HOST:PORT; empty in a cluster of one without a network */
};

struct store_config {
	const char *data; /* DATA; strings are borrowed for the call */
	const char *name; /* this node */
	/* From cluster=; count 0: this node alone. Used when DATA is new, else what DATA says
	 * holds. */
	struct store_member members[STORE_MEMBERS_MAX];
	uint32_t members_count;
	const char *listen; /* NULL: this node's address among the members */
	int64_t timeout_ns; /* of every operation */
	uint32_t heartbeat_ms;
	uint32_t election_ms;
	uint64_t max_file;
	uint64_t quota;
	int64_t retain_ns; /* history is kept for so long; 0: as retain_revisions says */
	/* so many revisions are kept; 0: as retain_ns says, or for ever */
	uint64_t retain_revisions;
	/* NULL: nothing is sealed, and only loopback is used. Borrowed until store_close */
	const struct secret *secret;
	bool serial; /* for the status only: the mount reads without store_read */
	bool leased; /* this node holds a lease, under which store_read needs no other node */
	bool degraded_serial; /* store_read goes on without a quorum */
	/* The node has found that its data is older than it was, and takes no more part. The caller
	 * closes the store, which sets the data aside, and opens it again. Called once, on a
	 * thread of the store; it must not wait. NULL is fine. */
	void (*went_back)(void *ctx);
	void *went_back_ctx;
};

#endif
