/* config.h: the limits of a cluster, and the settings of a node. */
#ifndef TALLY_STORE_CONFIG_H
#define TALLY_STORE_CONFIG_H

#include "base/secret.h"

#include "store/health_code.h"

#include <stdbool.h>
#include <stdint.h>

#define STORE_MEMBERS_MAX 16
/* The maximum number of held saves in the cluster. A held save is a write that all nodes store, but
 * do not apply yet. */
#define STORE_HOLDS_MAX 1024u
#define STORE_DEFER_NS INT64_C(10000000)
#define STORE_NAME_MAX 64
#define STORE_ADDRESS_MAX 128
#define STORE_URL_MAX (STORE_ADDRESS_MAX + 8)
#define STORE_HEALTH_BYTES 320
#define STORE_UPSTREAMS_MAX 16
#define STORE_QUOTA_DEFAULT "8G"
#define STORE_RESERVE 20u /* One twentieth of store_quota is reserved for root, as on ext4. */

#define TALLYFS_VERSION "0.10.0"

struct keyring;

struct store_member {
	char name[STORE_NAME_MAX];
	/* The address as HOST:PORT. It is empty on a single node without a network. */
	char address[STORE_ADDRESS_MAX];
};

struct store_config {
	const char *data; /* The path of the data directory. store_open copies all strings. */
	const char *name; /* The name of this node. */
	/* The initial members from the option cluster=, or none for a single node. Only a new data
	 * directory uses this list. */
	struct store_member members[STORE_MEMBERS_MAX];
	uint32_t members_count;
	/* True if the cluster exists already, so that a node without data must not create one. */
	bool existing;
	const char *listen; /* The address to listen on, or NULL for this node's member address. */
	/* The URL at which this node serves etcd's API, or an empty string. The store only
	 * advertises it to the other members. */
	char etcd_url[STORE_URL_MAX];
	/* The value of client=, or an empty string. The store does not listen there, but reports
	 * the value to the other members. */
	char client[STORE_ADDRESS_MAX];
	int64_t timeout_ns; /* Each operation times out after this duration. */
	uint32_t heartbeat_ms;
	uint32_t election_ms;
	uint64_t max_file;
	uint64_t quota;
	/* The rate limit for sending snapshots, in bytes per second, or 0 for none. */
	uint64_t snapshot_rate;
	int64_t retain_ns; /* History is retained for this duration. With 0, age sets no limit. */
	/* This many revisions are retained. With 0, their number sets no limit. */
	uint64_t retain_revisions;
	/* History older than retain_ns stays, within a budget (retention.h). */
	bool retain_extra;
	/* The key that encrypts traffic, borrowed until store_close. It is NULL only on a mirror,
	 * or on a node without an address. */
	const struct secret *secret;
	/* The keys of the feed for mirrors (ext/mirror/feed/keyring.h), borrowed until
	 * store_close. It is NULL on a member without `secret`. A mirror has a keyring, and no
	 * `secret`. */
	struct keyring *keyring;
	/* The absolute path of the key file, and the mount options that do not depend on the
	 * machine. The store only names the file in messages, and passes both on to `tallyctl
	 * backup`. Each is NULL, or borrowed until store_close. */
	const char *secret_file;
	const char *shared_options;
	/* The addresses from the option mirror=. The node is a mirror if there are any. */
	char upstreams[STORE_UPSTREAMS_MAX][STORE_ADDRESS_MAX];
	uint32_t upstreams_count;
	/* A restarted mirror changes no file for this long after locking the data directory. If the
	 * mount survived the restart, the kernel may still cache negative lookups that only the
	 * previous daemon knew about and could invalidate. */
	int64_t mirror_hold_ns;
	/* A number that differs between a mirror and its clone, or 0 if that is unknown. */
	uint64_t machine;
	/* True if the mount reads this node's state without a read barrier, so reads may be stale.
	 * The store uses the flag only for its status text. */
	bool serial;
	bool witness; /* The node has no mount, so it prefers another member as leader. */
	bool leased;  /* The node takes a read lease for a burst of reads (store_op.burst_ns). */
	bool degraded_serial;  /* store_await_readable succeeds even without a quorum. */
	bool owners_by_number; /* True with owners=numbers. */
	bool owners_now;       /* True with owners=names-now. */
	bool handover;         /* In a pair, store_stop gives up the vote of this node. */
	/* The store calls this once if this node's disk or machine was rolled back to an earlier
	 * state, and then stops replicating. The owner closes the store, which moves the data
	 * aside, and opens it again. The callback runs on a thread of the store and must not block.
	 * It may be NULL. A mirror calls it when a new copy can't replace the open store, as after
	 * a reset. A member calls it to release DATA for `tallyctl recover`; the owner then waits
	 * while datadir_recovery_is_announced. */
	void (*went_back)(void *ctx);
	void *went_back_ctx;
	/* An optional callback for messages on the Raft port that are not Raft frames, such as a
	 * new machine's request to join. It must not block, and returns false if it does not
	 * recognize the message. */
	bool (*other_message)(void *ctx, struct span message);
	/* An optional callback that sees the messages on the port of client=, such as a new
	 * mirror's request to join. If it returns true, the content of `answer` is sent back. It
	 * must not block. */
	bool (*other_request)(void *ctx, struct span message, struct writer *answer);
	void *other_ctx;
};

/* Reads the name of the node that owns the data directory, without locking it. Returns false, and
 * leaves `name` unchanged, if the directory is new or unreadable. */
bool store_read_name(const char *data, char name[STORE_NAME_MAX]);

#endif
