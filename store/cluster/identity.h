/* identity.h: who this node is: the lock and the node file under DATA. Private to store/.
 *
 * DATA/lock is held (flock) by the one daemon that uses DATA. DATA/node is text:
 *
 *	tallyfs-node 2
 *	cluster 5f3a...                16 hex digits; missing while the node has no identity yet
 *	id 81c0...                     likewise
 *	former 77a1... 04be...         only while `tallyctl recover` is under way: the cluster and id under which store and log still are
 *	name n1
 *	incarnation 93ab...            drawn when DATA was new (bootstrap.h)
 *	unused                         only until the log is there: nothing was promised under this id
 *	member n1 10.0.0.1:7701        the first members, from cluster=; the configuration until the store holds one
 *	peer 77de... n2 10.0.0.2:7701  of a node that was let in: the members then, so that it finds them
 *	admitted 7                     likewise: the version of the configuration then
 *	noted n2 4be1... founder       what bootstrap.h notes of the others; "founder" may be missing
 *
 * A node that finds neither log nor store, although it has used its id, has lost its data
 * (identity_forget).
 *
 * What `tallyctl snapshot restore` made has a cluster and no more: its name, and that it is alone,
 * are added when it first starts.
 *
 * It is written anew, and synced, when the node gets its identity and for each new note. Format 1
 * had neither id nor incarnation nor notes: the id is that of the name, and other nodes'
 * incarnations are not known.
 *
 * All first members derive the same cluster id from the same cluster= (a cluster of one draws it),
 * and the same first ids from the names. */
#ifndef TALLY_STORE_CLUSTER_IDENTITY_H
#define TALLY_STORE_CLUSTER_IDENTITY_H

#include "store/cluster/bootstrap.h"
#include "store/command/op.h"
#include "store/config.h"

struct identity_peer {
	uint64_t id;
	struct store_member who;
};

struct identity {
	int lock_fd;         /* closing it gives the lock back */
	uint64_t cluster_id; /* 0: this node has no identity yet */
	uint64_t id;         /* likewise */
	uint64_t incarnation;
	/* of a recovery that is not complete (force_new_cluster.h); 0: there is none */
	uint64_t former_cluster_id;
	uint64_t former_id; /* likewise */
	uint64_t origin;    /* the cluster id that the first members amount to */
	char name[STORE_NAME_MAX];
	/* where the others reach this node, from cluster= or, of a node alone, from listen=; empty:
	 * nowhere */
	char address[128];
	struct store_member first[STORE_MEMBERS_MAX]; /* sorted by name */
	uint32_t first_count;
	struct identity_peer peers[STORE_MEMBERS_MAX];
	uint32_t peers_count;
	/* the version of the configuration when this node was let in; 0: a first member */
	uint64_t admitted;
	struct join_notes notes;
	bool fresh;  /* DATA was new */
	bool unused; /* nothing was promised under `id` yet, so the log may be missing */
	/* of a node that took part: it looks for a new place, and DATA/node still has its old
	 * identity */
	bool lost;
};

/* Makes DATA if it is missing, locks it, reads or writes DATA/node. config->name NULL: the name
 * that DATA has, or the host name. On failure a negative errno, one line in `why`, and nothing
 * held. */
int identity_open(const struct store_config *config, struct identity *out, char *why,
		  size_t why_size);
/* Locks DATA and reads DATA/node as it stands, for `tallyctl recover`. It makes nothing: -ENOENT if
 * there is no node. Else as identity_open. */
int identity_read(const char *data, struct identity *out, char *why, size_t why_size);
/* If DATA was new, removes what this start made in it: a start that failed must not fix a cluster=
 * that the user may yet correct. DATA is still locked, as another start may be waiting for it. */
void identity_withdraw(const struct identity *i, const char *data);
void identity_close(struct identity *i);
/* The log is there, durably: without it, a later start has lost its data. */
int identity_use(struct identity *i, const char *data);
/* The log and the store are gone, and with them what this node promised under its id: it must not
 * act under that again. It gets a new incarnation, which wants a place (bootstrap.h). DATA/node
 * stays as it is until it has one, for the data may come back. -ENODATA and one line in `why` if it
 * knows of nobody to ask: then *i is as it was. */
int identity_forget(struct identity *i, const struct store_config *config, char *why,
		    size_t why_size);
/* The number of a new cluster of one, or of a node. */
uint64_t identity_draw(void);
/* Writes the node file of a restored DATA, durably. */
int identity_write_unnamed(const char *data, uint64_t cluster_id);
/* Writes DATA/node anew; durable when it returns. */
int identity_keep(const struct identity *i, const char *data);
/* Does this node act under its name's first id, in the cluster of its first members? */
bool identity_is_first(const struct identity *i);

#endif
