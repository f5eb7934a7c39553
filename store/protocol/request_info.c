/* The table that describes each type of request. store/endpoint/handler.c has their handlers. */
#include "store/protocol/protocol.h"

#define USE_A_MEMBER ": run this on a member, or name one with --endpoints"
#define NO_WRITES "it can't write, lock or use leases" USE_A_MEMBER
#define NO_MEMBERS "it does not know the members" USE_A_MEMBER
#define NO_TOKENS "it can't make tokens or revoke keys" USE_A_MEMBER
#define NO_USERS "it does not know etcd's users" USE_A_MEMBER
#define NO_LOCKS "it does not know the cluster's locks" USE_A_MEMBER
#define NO_BACKUP "a backup of its copy would be partial" USE_A_MEMBER
#define NO_HASH                                                                                    \
	"its hash is not comparable with other nodes; it verifies its own copy, see `tallyctl "    \
	"status --health`"

static const struct request_info types[REQUEST_TYPES] = {
	[0] = {"malformed", READS_NODE, BARRIER_NEVER, NULL},

	[REQUEST_GET] = {"get", READS_FILES, BARRIER_UNLESS_SERIAL, NULL},
	[REQUEST_LOG] = {"log", READS_FILES, BARRIER_UNLESS_SERIAL, NULL},
	[REQUEST_SAVES] = {"saves", READS_FILES, BARRIER_UNLESS_SERIAL, NULL},
	[REQUEST_VERSIONS] = {"versions", READS_FILES, BARRIER_UNLESS_SERIAL, NULL},
	[REQUEST_TREE] = {"tree", READS_FILES, BARRIER_UNLESS_SERIAL, NULL},
	[REQUEST_REVISION] = {"revision", READS_FILES, BARRIER_UNLESS_SERIAL, NULL},

	[REQUEST_WATCH] = {"watch", READS_STORE, BARRIER_NEVER, NULL},
	[REQUEST_SNAPSHOT] = {"snapshot", READS_STORE, BARRIER_UNLESS_SERIAL, NO_BACKUP},
	[REQUEST_LOCKS] = {"locks", READS_STORE, BARRIER_UNLESS_SERIAL, NO_LOCKS},
	[REQUEST_LEASE_LIST] = {"lease list", READS_STORE, BARRIER_UNLESS_SERIAL, NO_WRITES},
	[REQUEST_CUT_PLAN] = {"cut plan", READS_STORE, BARRIER_ALWAYS, NO_WRITES},

	[REQUEST_STATUS] = {"status", READS_NODE, BARRIER_NEVER, NULL},
	[REQUEST_HEALTH] = {"health", READS_NODE, BARRIER_ALWAYS, NULL},
	[REQUEST_HASH] = {"hash", READS_NODE, BARRIER_NEVER, NO_HASH},
	[REQUEST_MEMBER_LIST] = {"member list", READS_NODE, BARRIER_NEVER, NO_MEMBERS},
	[REQUEST_TOKEN] = {"token", READS_NODE, BARRIER_NEVER, NO_TOKENS},
	[REQUEST_MIRROR_KEY] = {"mirror key", READS_NODE, BARRIER_ALWAYS, NO_TOKENS},
	[REQUEST_MIRROR_RESET] = {"mirror reset", READS_NODE, BARRIER_NEVER, NULL},
	[REQUEST_FLEET] = {"mirror list", READS_NODE, BARRIER_NEVER, NULL},
	[REQUEST_REGISTRY] = {"registry", READS_NODE, BARRIER_UNLESS_SERIAL, NO_TOKENS},
	[REQUEST_ACCOUNTS] = {"accounts", READS_NODE, BARRIER_NEVER, NULL},
	[REQUEST_OWNER_SURVEY] = {"owner survey", READS_NODE, BARRIER_NEVER, NULL},
	[REQUEST_ETCD_AUTH] = {"etcd-auth", READS_NODE, BARRIER_UNLESS_SERIAL, NO_USERS},

	[REQUEST_PUT] = {"put", WRITES_FILES, BARRIER_NEVER, NO_WRITES},
	[REQUEST_DELETE] = {"delete", WRITES_FILES, BARRIER_NEVER, NO_WRITES},
	[REQUEST_DRAFT] = {"draft", WRITES_FILES, BARRIER_NEVER, NO_WRITES},
	[REQUEST_LEASE_REVOKE] = {"lease revoke", WRITES_FILES, BARRIER_NEVER, NO_WRITES},

	[REQUEST_LEASE_GRANT] = {"lease grant", WRITES_STORE, BARRIER_NEVER, NO_WRITES},
	[REQUEST_LEASE_KEEPALIVE] = {"lease keepalive", WRITES_STORE, BARRIER_NEVER, NO_WRITES},
	[REQUEST_COMPACT] = {"compact", WRITES_STORE, BARRIER_NEVER, NO_WRITES},
	[REQUEST_CUT] = {"cut", WRITES_FILES, BARRIER_NEVER, NO_WRITES},
	[REQUEST_MIRROR_ISSUE] = {"mirror issue", WRITES_STORE, BARRIER_NEVER, NO_TOKENS},
	[REQUEST_MIRROR_REVOKE] = {"mirror revoke", WRITES_STORE, BARRIER_NEVER, NO_TOKENS},
	[REQUEST_BIND] = {"bind", WRITES_STORE, BARRIER_NEVER, NO_WRITES},
	[REQUEST_REGISTER] = {"register", WRITES_STORE, BARRIER_NEVER, NO_TOKENS},
	[REQUEST_ETCD_AUTH_DISABLE] = {"etcd-auth disable", WRITES_STORE, BARRIER_NEVER, NO_USERS},

	[REQUEST_MEMBER_ADD] = {"member add", WRITES_MEMBERS, BARRIER_NEVER, NO_MEMBERS},
	[REQUEST_MEMBER_PROMOTE] = {"member promote", WRITES_MEMBERS, BARRIER_NEVER, NO_MEMBERS},
	[REQUEST_MEMBER_REMOVE] = {"member remove", WRITES_MEMBERS, BARRIER_NEVER, NO_MEMBERS},
	[REQUEST_MEMBER_UPDATE] = {"member-update", WRITES_MEMBERS, BARRIER_NEVER, NO_MEMBERS},
	[REQUEST_MEMBER_DOWN] = {"member down", WRITES_MEMBERS, BARRIER_NEVER, NO_MEMBERS},
	[REQUEST_MOVE_LEADER] = {"move-leader", WRITES_MEMBERS, BARRIER_NEVER, NO_MEMBERS},
};

const struct request_info *request_info(uint8_t type)
{
	return type < REQUEST_TYPES && types[type].name ? &types[type] : &types[0];
}

const char *request_type_name(uint8_t type)
{
	return request_info(type)->name;
}

bool request_writes(uint8_t type)
{
	const enum request_access access = request_info(type)->access;

	return access == WRITES_FILES || access == WRITES_STORE || access == WRITES_MEMBERS;
}
