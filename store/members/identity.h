/* identity.h: this node's identity, which is stored in the data directory. Private to store/.
 *
 * The daemon holds a flock(2) on DATA/lock. DATA/node is a text file:
 *
 *   tallyfs-node 2
 *   cluster 5f3a...                cluster id, 16 hex digits; missing until the node has joined
 *   id 81c0... only-voter 7014 52  member id; missing until the node has joined. The word is an
 *                                  enum identity_voting, and the numbers are a struct force_marks.
 *                                  Both are optional, as is "unheard" after them.
 *   name n1
 *   incarnation 93ab...            random number, drawn when DATA was new (bootstrap.h)
 *   unused                         present until the log exists: the id has promised nothing
 *   member n1 10.0.0.1:7701        an initial member, from cluster=
 *   address 10.1.0.1:7701          this node's address, if it has changed since
 *   renumbered n2 10.1.0.2:7701    from `tallyctl renumber`, until the configuration has it
 *   peer 77de... n2 10.0.0.2:7701  another member, in the latest configuration
 *   admitted 7                     the version of the configuration that admitted this node
 *   former 5f3a... n2              a voter of the cluster from which this node was recovered
 *   noted n2 4be1... founder       another node's incarnation; "founder" is optional
 *
 * The initial members are the Raft configuration until the store holds one. They all derive the
 * same cluster id from cluster=, and the same initial ids from the names. A single node draws a
 * random cluster id.
 *
 * The file is replaced atomically when the node gets its id, for each new note, and when the
 * members change. A node that has used its id but finds neither log nor store has lost its data
 * (identity_forget). `tallyctl snapshot restore` writes only the cluster id, and the first start
 * adds the rest. Format 1 has no id, incarnation or notes, so the id is derived from the name. */
#ifndef TALLY_STORE_MEMBERS_IDENTITY_H
#define TALLY_STORE_MEMBERS_IDENTITY_H

#include "base/error.h"
#include "store/members/bootstrap.h"
#include "store/members/rollback_guard.h"
#include "store/config.h"

struct identity_peer {
	uint64_t id;
	struct store_member who;
};

/* Whether this node can commit by itself. If so, its data may be the only copy of some changes. */
enum identity_voting {
	VOTING_UNRECORDED, /* The node has always been standalone, or 0.8.0 wrote the file. */
	VOTING_ALONE,      /* "only-voter" */
	VOTING_SHARED      /* "shared": another member votes. */
};

struct identity {
	int lock_fd;         /* The descriptor of DATA/lock. Closing it releases the lock. */
	uint64_t cluster_id; /* The cluster id, or 0 until the node has joined a cluster. */
	uint64_t id;         /* The member id, or 0 until the node has joined a cluster. */
	uint64_t incarnation;
	/* The hash of the members in cluster=, which is the id of any cluster that they found. */
	uint64_t origin;
	char name[STORE_NAME_MAX];
	/* The address at which other members reach this node. It comes from cluster=, or from
	 * listen= for a single node. It is empty if there is none. */
	char address[STORE_ADDRESS_MAX];
	/* True if this node's address has changed since it was set up. DATA/node then records the
	 * new address. */
	bool moved;
	/* The addresses from `tallyctl renumber` that no committed configuration has yet. */
	struct store_member renumbered[STORE_MEMBERS_MAX];
	uint32_t renumbered_count;
	struct store_member first[STORE_MEMBERS_MAX]; /* The initial members, sorted by name. */
	uint32_t first_count;
	struct identity_peer peers[STORE_MEMBERS_MAX];
	uint32_t peers_count;
	enum identity_voting voting;
	struct force_marks forced;
	/* The version of the configuration when the leader admitted this node; 0 for an initial
	 * member. */
	uint64_t admitted;
	struct join_notes notes;
	bool fresh; /* True if this start of the daemon has created the identity file DATA/node. */
	/* True if the node has not voted or acknowledged entries under its member id yet. A missing
	 * log is then no data loss. */
	bool unused;
	/* True if the node has lost its data, and waits to be admitted again. DATA/node still
	 * holds the old identity. */
	bool lost;
	/* With `lost`: the last change of the data that the node has given up, if it has any. */
	struct last_change last;
	/* True in the identity that such a node is about to get, if the cluster has that change. */
	bool cluster_has_last_change;
	char data[JOIN_DATA_BYTES]; /* The path of DATA for messages, or empty if it is too long. */
	/* After `tallyctl recover`: the former cluster, and the names of its other voters. */
	uint64_t former_cluster_id;
	char former[STORE_MEMBERS_MAX][STORE_NAME_MAX];
	uint32_t former_count;
	bool existing; /* A copy of store_config.existing. DATA/node does not record it. */
};

/* Creates DATA if it is missing, locks it, and reads or creates DATA/node. If config->name is
 * NULL, the stored name or the host name is used. On failure, returns a negative errno with one
 * line in `why`, and holds no lock. */
int identity_open(const struct store_config *config, struct identity *out, struct error *why);
/* Locks DATA and reads DATA/node, for `tallyctl recover`. Creates no node file, and fails with
 * -ENOENT if there is none. Other errors are those of identity_open. */
int identity_read(const char *data, struct identity *out, struct error *why);
/* Returns the cluster id in DATA/node, or 0 if it can't be read. The node may be running. */
uint64_t identity_read_cluster_id(const char *data);
/* Reads the node's own address from DATA/node, without locking DATA. Leaves `address` unchanged on
 * failure. */
void identity_read_address(const char *data, char address[STORE_ADDRESS_MAX]);
/* Reads the name in DATA/node, like store_read_name. */
bool identity_read_name(const char *data, char name[STORE_NAME_MAX]);
/* Removes the files that a failed first start has created, so that the user can still correct
 * cluster=. Call it while DATA is locked, because another start may be waiting for the lock. */
void identity_withdraw(const struct identity *i, const char *data);
void identity_close(struct identity *i);
/* Records in DATA/node that the Raft log now exists durably. From then on, a missing log means data
 * loss. */
int identity_use(struct identity *i, const char *data);
/* Gives up the member id after log and store were lost, because the node has forgotten its votes
 * and acknowledgements. The node draws a new random ID (incarnation), under which the leader must
 * admit it (bootstrap.h). DATA/node stays unchanged until then, because the data may come back. If
 * no other member is known, returns -ENODATA with one line in `why`, and leaves *i unchanged. */
int identity_forget(struct identity *i, const struct store_config *config, struct error *why);
/* Durably writes the node file of a restored data directory, which holds only the cluster id. */
int identity_write_unnamed(const char *data, uint64_t cluster_id);
/* Writes the identity to the file DATA/node, atomically and durably. Does nothing if that file has
 * the old format 1, or after the node has lost its data (i->notes.lost). */
int identity_persist(const struct identity *i, const char *data);
/* Returns true if this node still has the member id derived from its name, in the cluster that the
 * members in cluster= founded. */
bool identity_is_initial(const struct identity *i);

#endif
