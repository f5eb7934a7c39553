/* renumber.c: implements `tallyctl renumber`, which records new member addresses in DATA/node of a
 * stopped node. It also reads the members of a stopped node for other commands. */
#include "store/recovery/renumber.h"

#include "raft/wal/wal.h"
#include "store/apply/apply.h"
#include "store/members/membership.h"
#include "store/datadir.h"
#include "store/recovery/too_old.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* Reads the last configuration that the node has applied, or else its initial members. */
static int read_members(const char *data, const struct identity *me, struct members *out,
			struct error *why)
{
	char dir[DATADIR_PATH_BYTES];
	struct mvcc *store;
	struct raft_members raft;
	void *value = NULL;
	size_t size = 0;
	datadir_path(data, DATADIR_STORE, dir);
	const struct mvcc_config config = {.dir = dir, .cluster_id = me->cluster_id};
	int rc = datadir_settle(data);
	if (rc == 0 && (rc = mvcc_open(&config, &store, why)) < 0)
		return rc;
	if (rc == 0) {
		rc = mvcc_get_meta(store, span_of_string(APPLY_MEMBERS), &value, &size);
		mvcc_close(store);
	}
	if (rc == -ENOENT) {
		membership_initial(me, out);
		return 0;
	}
	if (rc == 0 && (rc = raft_members_decode((struct span){value, size}, &raft)) == 0)
		rc = members_decode(&raft, out);
	free(value);
	if (rc < 0)
		error_set(why, "%s: the members cannot be read: %s", dir, strerror(-rc));
	return rc;
}

/* Rejects unknown member names, and new addresses that two members would share. */
static int check_moves(const struct members *now, const struct store_member *moves, uint32_t count,
		       struct error *why)
{
	struct members next;
	for (uint32_t i = 0; i < count; i++) {
		if (members_named(now, moves[i].name))
			continue;
		return error_fail(why, -ENOENT, "this node knows no member named %s",
				  moves[i].name);
	}
	if (members_move(now, moves, count, &next) != -EEXIST)
		return 0;
	return error_fail(why, -EEXIST,
			  "two members would have the same address: name both of them");
}

/* Saves the new addresses in DATA/node, including this node's own if it is among them. */
static int record_moves(const char *data, struct identity *me, const struct store_member *moves,
			uint32_t count, struct error *why)
{
	memcpy(me->renumbered, moves, count * sizeof(*moves));
	me->renumbered_count = count;
	for (uint32_t i = 0; i < count; i++) {
		if (strcmp(moves[i].name, me->name) != 0)
			continue;
		memcpy(me->address, moves[i].address, sizeof(me->address));
		me->moved = true;
	}
	int rc = identity_persist(me, data);
	if (rc < 0)
		error_set(why, "%s/node: %s", data, strerror(-rc));
	return rc;
}

int store_renumber(const char *data, const struct store_member *moves, uint32_t count,
		   struct error *why)
{
	struct identity me;
	struct members now;
	int rc = too_old_check(data, why);
	if (rc == 0)
		rc = identity_read(data, &me, why);
	if (rc < 0)
		return rc;
	if (me.id == 0) {
		error_set(why, "%s: this node is in no cluster yet", data);
		rc = -ENODATA;
	} else if (me.notes.lost) {
		error_set(why,
			  "%s/node: its format is too old: use tallyctl recover DATA --address "
			  "HOST:PORT",
			  data);
		rc = -ENOTSUP;
	}
	if (rc == 0)
		rc = read_members(data, &me, &now, why);
	if (rc == 0)
		rc = check_moves(&now, moves, count, why);
	if (rc == 0)
		rc = record_moves(data, &me, moves, count, why);
	identity_close(&me);
	return rc;
}

int store_read_other_voters(const char *data, struct store_member out[STORE_MEMBERS_MAX],
			    uint32_t *count, struct error *why)
{
	struct identity me;
	struct members now;
	int rc = too_old_check(data, why);
	if (rc == 0)
		rc = identity_read(data, &me, why);
	if (rc < 0)
		return rc;
	rc = read_members(data, &me, &now, why);
	*count = 0;
	for (uint32_t i = 0; rc == 0 && i < now.count; i++)
		if (now.table[i].flags & MEMBER_VOTES &&
		    strcmp(now.table[i].who.name, me.name) != 0)
			out[(*count)++] = now.table[i].who;
	identity_close(&me);
	return rc;
}

static int decode_config_entry(void *members, const struct raft_entry *e)
{
	struct raft_members raft;
	if (e->type != RAFT_ENTRY_CONFIG)
		return 0;
	int rc = raft_members_decode((struct span){e->data, e->size}, &raft);
	return rc < 0 ? rc : members_decode(&raft, members);
}

/* Replaces *members by the last configuration in the log, if the log has one. */
static int read_logged_members(const char *data, const struct identity *me, struct members *members,
			       struct error *why)
{
	char dir[DATADIR_PATH_BYTES];
	struct wal *log;
	datadir_path(data, DATADIR_LOG, dir);
	const struct wal_config config = {
		.dir = dir, .cluster_id = me->cluster_id, .node_id = me->id};
	int rc = wal_open(&config, &log, why);
	if (rc < 0)
		return rc;
	if (wal_first(log) <= wal_last(log))
		rc = wal_read(log, wal_first(log), wal_last(log) + 1, SIZE_MAX, decode_config_entry,
			      members);
	wal_close(log);
	return rc < 0 ? error_fail(why, rc, "%s: %s", dir, strerror(-rc)) : 0;
}

int store_is_only_member(const char *data, struct error *why)
{
	struct identity me;
	struct members now = {0};
	int rc = too_old_check(data, why);
	if (rc == 0)
		rc = identity_read(data, &me, why);
	if (rc < 0)
		return rc;
	/* Opening would create a missing store or log, and so hide the loss from the next start. */
	if (me.id == 0 || !datadir_has(data, DATADIR_STORE) || !datadir_has(data, DATADIR_LOG))
		rc = error_fail(why, -ENODATA, "%s: this node does not know its members", data);
	if (rc == 0)
		rc = read_members(data, &me, &now, why);
	/* After a crash, the store can lack a member that has just joined. */
	if (rc == 0 && now.count == 1)
		rc = read_logged_members(data, &me, &now, why);
	identity_close(&me);
	return rc < 0 ? rc : now.count == 1 && members_named(&now, me.name);
}
