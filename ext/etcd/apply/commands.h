/* commands.h: etcd's commands in the state machine. store/apply/commands.h has the rules. */
#ifndef TALLY_EXT_ETCD_APPLY_COMMANDS_H
#define TALLY_EXT_ETCD_APPLY_COMMANDS_H

#include "ext/etcd/users/rights.h"
#include "ext/tables.h"
#include "store/apply/commands.h"

struct plan_etcd {
	struct auth_table table; /* The users and roles. Any thread may read them. */
	/* The other fields belong to the command that is being applied. */
	struct auth_view view;
	struct auth_rights rights; /* The rights of the command's client (plan_check_client). */
	struct writer changed; /* The encoded state that a COMMAND_AUTH leaves, if it differs. */
	const struct command *compact; /* The command, if it is a KV_COMPACT; else NULL. */
};

/* Checks the etcd client's rights before a command is planned, if any root has authentication
 * enabled. Sets `rights`, against which apply_kv checks the steps of a transaction. */
int plan_check_client(struct plan *p, const struct command *c);
/* Decodes an etcd transaction, checks the client's rights, and plans its changes and reply. */
int apply_kv(struct plan *p, const struct command *c);
/* Plans etcd's Compact. Fails for a future revision, or one that is already hidden or deleted. */
int apply_kv_compact(struct plan *p, const struct command *c);
/* Plans a change to etcd's users or roles. All but a forced disable need full rights. */
int apply_auth(struct plan *p, const struct command *c);
/* Stores the users and roles that a COMMAND_AUTH has planned, or the floor of a KV_COMPACT. */
void plan_commit_etcd(struct plan *p);
void plan_reset_etcd(struct plan *p);

struct import_revision;
/* Plans the puts and deletes of one imported etcd revision. See apply_import for the errors. */
int kv_import(struct plan *p, const struct command *c, const struct import_revision *r,
	      size_t *failed);

struct store;
/* Returns the users and roles of etcd's clients, for reading only. Returns NULL on a mirror. */
struct auth_table *store_auth(struct store *s);

#endif
