/* The gRPC codes, HTTP statuses and texts of etcd's errors. Clients compare the texts, so those
 * that come from etcd must match it exactly. */
#include "ext/etcd/api/error.h"

#include "ext/etcd/users/rights.h"

#include <errno.h>
#include <string.h>

/* Each of these is a gRPC status code, and the HTTP status that the JSON gateway sends for it. */
#define CANCELLED 1, 408
#define UNKNOWN 2, 500
#define INVALID_ARGUMENT 3, 400
#define NOT_FOUND 5, 404
#define PERMISSION_DENIED 7, 403
#define RESOURCE_EXHAUSTED 8, 429
#define FAILED_PRECONDITION 9, 400
#define OUT_OF_RANGE 11, 400
#define UNIMPLEMENTED 12, 501
#define INTERNAL 13, 500
#define UNAVAILABLE 14, 503
#define DATA_LOSS 15, 500
#define UNAUTHENTICATED 16, 401

static const struct etcd_error_info errors[] = {
	[ETCD_OK] = {0, 200, ""},
	[ETCD_EMPTY_KEY] = {INVALID_ARGUMENT, "etcdserver: key is not provided"},
	[ETCD_KEY_NOT_FOUND] = {INVALID_ARGUMENT, "etcdserver: key not found"},
	[ETCD_KEY_TOO_LONG] = {INVALID_ARGUMENT, "tallyfs: the key's path exceeds 4095 bytes"},
	[ETCD_VALUE_PROVIDED] = {INVALID_ARGUMENT, "etcdserver: value is provided"},
	[ETCD_LEASE_PROVIDED] = {INVALID_ARGUMENT, "etcdserver: lease is provided"},
	[ETCD_DUPLICATE_KEY] = {INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request"},
	[ETCD_TOO_MANY_OPS] = {INVALID_ARGUMENT, "etcdserver: too many operations in txn request"},
	[ETCD_INVALID_SORT] = {INVALID_ARGUMENT, "etcdserver: invalid sort option"},
	[ETCD_COMPACTED] = {OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted"},
	[ETCD_FUTURE_REVISION] = {OUT_OF_RANGE,
				  "etcdserver: mvcc: required revision is a future revision"},
	[ETCD_LEASE_NOT_FOUND] = {NOT_FOUND, "etcdserver: requested lease not found"},
	[ETCD_LEASE_EXISTS] = {FAILED_PRECONDITION, "etcdserver: lease already exists"},
	[ETCD_LEASE_TTL_TOO_LARGE] = {OUT_OF_RANGE, "etcdserver: too large lease TTL"},
	[ETCD_NO_SPACE] = {RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded"},
	[ETCD_PERMISSION_DENIED] = {PERMISSION_DENIED, "etcdserver: permission denied"},
	[ETCD_CORRUPT] = {DATA_LOSS, "etcdserver: corrupt cluster"},
	[ETCD_TOO_MANY_KEYS] = {INVALID_ARGUMENT,
				"tallyfs: the request compares or deletes too many keys"},
	[ETCD_TOO_MUCH_WORK] =
		{INVALID_ARGUMENT,
		 "tallyfs: the request is too expensive; split it into smaller requests"},
	[ETCD_PATH_TAKEN] =
		{FAILED_PRECONDITION,
		 "tallyfs: the key's path conflicts with an existing file of a different type"},
	[ETCD_ROOT_TAKEN] = {FAILED_PRECONDITION, "tallyfs: etcd_root is not a directory"},
	[ETCD_NAME_RESERVED] = {UNAVAILABLE,
				"tallyfs: a mount is creating the key's file; try again"},
	[ETCD_AUTH_NOT_ENABLED] = {FAILED_PRECONDITION,
				   "etcdserver: authentication is not enabled"},
	[ETCD_USER_EMPTY] = {INVALID_ARGUMENT, "etcdserver: user name is empty"},
	[ETCD_INVALID_TOKEN] = {UNAUTHENTICATED, "etcdserver: invalid auth token"},
	[ETCD_AUTH_FAILED] = {INVALID_ARGUMENT,
			      "etcdserver: authentication failed, invalid user ID or password"},
	[ETCD_NO_PASSWORD_USER] =
		{UNKNOWN, "auth: authentication failed, password was given for no password user"},
	[ETCD_NO_ROOT_USER] = {FAILED_PRECONDITION, "etcdserver: root user does not exist"},
	[ETCD_NO_ROOT_ROLE] = {FAILED_PRECONDITION,
			       "etcdserver: root user does not have root role"},
	[ETCD_USER_EXISTS] = {FAILED_PRECONDITION, "etcdserver: user name already exists"},
	[ETCD_USER_NOT_FOUND] = {FAILED_PRECONDITION, "etcdserver: user name not found"},
	[ETCD_ROLE_EMPTY] = {INVALID_ARGUMENT, "etcdserver: role name is empty"},
	[ETCD_ROLE_EXISTS] = {FAILED_PRECONDITION, "etcdserver: role name already exists"},
	[ETCD_ROLE_NOT_FOUND] = {FAILED_PRECONDITION, "etcdserver: role name not found"},
	[ETCD_ROLE_NOT_GRANTED] = {FAILED_PRECONDITION,
				   "etcdserver: role is not granted to the user"},
	[ETCD_PERMISSION_NOT_GIVEN] = {INVALID_ARGUMENT, "etcdserver: permission not given"},
	[ETCD_PERMISSION_NOT_GRANTED] = {FAILED_PRECONDITION,
					 "etcdserver: permission is not granted to the role"},
	[ETCD_INVALID_AUTH_CHANGE] = {INVALID_ARGUMENT, "etcdserver: invalid auth management"},
	[ETCD_PASSWORD_EMPTY] = {INVALID_ARGUMENT,
				 "tallyfs: the password is empty; give one, or no_password"},
	[ETCD_PASSWORD_TOO_LONG] = {INVALID_ARGUMENT, "tallyfs: the password exceeds 72 bytes"},
	[ETCD_PASSWORD_HASHED] = {INVALID_ARGUMENT,
				  "tallyfs accepts no hashedPassword; send the password"},
	[ETCD_NAME_TOO_LONG] = {INVALID_ARGUMENT, "tallyfs: the name exceeds 255 bytes"},
	[ETCD_AUTH_FULL] = {RESOURCE_EXHAUSTED,
			    "tallyfs: there is no space for more users, roles or grants"},
	[ETCD_ROOT_CLOSED] = {PERMISSION_DENIED,
			      "tallyfs: authentication is on above or below this etcd_root"},
	[ETCD_UNKNOWN_SERVICE] = {NOT_FOUND, "unknown service"},
	[ETCD_SESSION_EXPIRED] = {UNKNOWN, "mutex: session is expired"},
	[ETCD_ELECTION_NOT_LEADER] = {UNKNOWN, "election: not leader"},
	[ETCD_ELECTION_NO_LEADER] = {UNKNOWN, "election: no leader"},
	[ETCD_ELECTION_KEY_MISSING] = {UNKNOWN, "'leader' field must be provided"},
	[ETCD_MALFORMED] = {INVALID_ARGUMENT, "tallyfs: the request is malformed"},
	[ETCD_REQUEST_TOO_LARGE] = {INVALID_ARGUMENT, "etcdserver: request is too large"},
	[ETCD_RESPONSE_TOO_LARGE] = {RESOURCE_EXHAUSTED,
				     "tallyfs: the response is too large; set a limit"},
	[ETCD_TOO_MANY_REQUESTS] = {RESOURCE_EXHAUSTED, "etcdserver: too many requests"},
	[ETCD_UNIMPLEMENTED] = {UNIMPLEMENTED, "tallyfs does not serve this part of etcd's API"},
	[ETCD_NO_LEADER] = {UNAVAILABLE, "etcdserver: no leader"},
	[ETCD_TIMEOUT] = {UNAVAILABLE, "etcdserver: request timed out"},
	[ETCD_STOPPED] = {UNAVAILABLE, "etcdserver: server stopped"},
	[ETCD_CANCELED] = {CANCELLED, "etcdserver: request canceled"},
	[ETCD_INTERNAL] = {INTERNAL, "tallyfs: the request failed; see tallyctl status"},
	[ETCD_SNAPSHOT_TOO_LARGE] =
		{RESOURCE_EXHAUSTED,
		 "tallyfs: the snapshot is too large for etcd; try etcdctl compact REV"},
	[ETCD_SNAPSHOT_NO_SPACE] = {RESOURCE_EXHAUSTED,
				    "tallyfs: the snapshot needs over half of this node's free "
				    "disk; try etcdctl compact REV"},
	[ETCD_NO_DEFRAGMENT] =
		{UNIMPLEMENTED,
		 "tallyfs needs no Defragment; retain= and tallyctl compact REV free space"},
	[ETCD_NO_HASH] = {UNIMPLEMENTED, "tallyfs does not serve Hash; use tallyctl status --hash"},
	[ETCD_NO_MOVE_LEADER] =
		{UNIMPLEMENTED, "tallyfs does not serve MoveLeader; use tallyctl move-leader NAME"},
	[ETCD_NO_DOWNGRADE] = {UNIMPLEMENTED,
			       "tallyfs does not serve Downgrade; see tallyctl help upgrade"},
	[ETCD_NO_MEMBER_CHANGES] = {UNIMPLEMENTED,
				    "tallyfs changes members with tallyctl join, leave and member"},
	[ETCD_NO_ALARM_CHANGES] =
		{UNIMPLEMENTED,
		 "tallyfs clears an alarm when its cause is gone; see tallyctl doctor"},
	[ETCD_NO_V2] = {UNIMPLEMENTED, "tallyfs does not serve the v2 API; use the v3 API"},
	[ETCD_NO_COMPRESSION] = {UNIMPLEMENTED,
				 "tallyfs accepts no compressed requests; turn compression off"},
};

const struct etcd_error_info *etcd_error_info(enum etcd_error error)
{
	return &errors[error];
}

enum etcd_error etcd_error_from_errno(int error)
{
	switch (error) {
	case 0:
		return ETCD_OK;
	case -ETIMEDOUT:
		return ETCD_TIMEOUT;
	case -EINTR:
	case -ESHUTDOWN:
		return ETCD_STOPPED;
	case -ENOSPC:
	case -EDQUOT:
		return ETCD_NO_SPACE;
	case -EACCES:
	case -EPERM:
		return ETCD_PERMISSION_DENIED;
	case AUTH_USER_REQUIRED:
		return ETCD_USER_EMPTY;
	case AUTH_TOKEN_INVALID:
		return ETCD_INVALID_TOKEN;
	case AUTH_ROOT_CLOSED:
		return ETCD_ROOT_CLOSED;
	case -EFBIG:
	case -E2BIG:
		return ETCD_REQUEST_TOO_LARGE;
	case -ENAMETOOLONG:
		return ETCD_KEY_TOO_LONG;
	case -EBUSY:
		return ETCD_TOO_MANY_REQUESTS;
	default:
		return ETCD_INTERNAL;
	}
}

enum etcd_error etcd_error_for_path(struct span path)
{
	static const struct {
		const char *parts[2]; /* A part of the path in gRPC, and one in HTTP. */
		enum etcd_error error;
	} hints[] = {
		{{"Maintenance/Defragment", "/maintenance/defragment"}, ETCD_NO_DEFRAGMENT},
		{{"Maintenance/Hash", "/maintenance/hash"}, ETCD_NO_HASH},
		{{"Maintenance/MoveLeader", "/maintenance/transfer-leader"}, ETCD_NO_MOVE_LEADER},
		{{"Maintenance/Downgrade", "/maintenance/downgrade"}, ETCD_NO_DOWNGRADE},
		{{"Cluster/Member", "/cluster/member/"}, ETCD_NO_MEMBER_CHANGES},
		{{NULL, "/v2/"}, ETCD_NO_V2},
	};

	for (size_t i = 0; i < sizeof(hints) / sizeof(*hints); i++)
		for (size_t k = 0; k < 2; k++) {
			const char *part = hints[i].parts[k];
			if (part && memmem(path.data, path.size, part, strlen(part)))
				return hints[i].error;
		}
	return ETCD_UNIMPLEMENTED;
}
