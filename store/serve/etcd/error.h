/* error.h: the errors of etcd's API. Clients recognize an error by its gRPC code and exact text. */
#ifndef TALLY_STORE_SERVE_ETCD_ERROR_H
#define TALLY_STORE_SERVE_ETCD_ERROR_H

#include "base/codec.h"

enum etcd_error {
	ETCD_OK,
	ETCD_EMPTY_KEY,
	ETCD_KEY_NOT_FOUND,
	ETCD_KEY_TOO_LONG,
	ETCD_VALUE_PROVIDED,
	ETCD_LEASE_PROVIDED,
	ETCD_DUPLICATE_KEY,
	ETCD_TOO_MANY_OPS,
	ETCD_INVALID_SORT,
	ETCD_COMPACTED,
	ETCD_FUTURE_REVISION,
	ETCD_LEASE_NOT_FOUND,
	ETCD_LEASE_EXISTS,
	ETCD_LEASE_TTL_TOO_LARGE,
	ETCD_NO_SPACE,
	ETCD_PERMISSION_DENIED,
	ETCD_CORRUPT,
	ETCD_TOO_MANY_KEYS,
	ETCD_TOO_MUCH_WORK,
	ETCD_PATH_TAKEN,
	ETCD_ROOT_TAKEN,
	ETCD_NAME_RESERVED,
	ETCD_AUTH_NOT_ENABLED,
	ETCD_UNKNOWN_SERVICE,
	ETCD_SESSION_EXPIRED,
	ETCD_ELECTION_NOT_LEADER,
	ETCD_ELECTION_NO_LEADER,
	ETCD_ELECTION_KEY_MISSING,

	ETCD_MALFORMED,
	ETCD_REQUEST_TOO_LARGE,
	ETCD_RESPONSE_TOO_LARGE,
	ETCD_TOO_MANY_REQUESTS,
	ETCD_UNIMPLEMENTED,
	ETCD_NO_LEADER,
	ETCD_TIMEOUT,
	ETCD_STOPPED,
	ETCD_CANCELED,
	ETCD_INTERNAL,

	/* Each of these names the way in tallyfs for a part of the API that is left out. */
	ETCD_NO_SNAPSHOT,
	ETCD_NO_DEFRAGMENT,
	ETCD_NO_HASH,
	ETCD_NO_MOVE_LEADER,
	ETCD_NO_DOWNGRADE,
	ETCD_NO_MEMBER_CHANGES,
	ETCD_NO_ALARM_CHANGES,
	ETCD_NO_USERS,
	ETCD_NO_V2,
	ETCD_NO_COMPRESSION,
};

struct etcd_error_info {
	unsigned grpc_code;
	unsigned http_status;
	/* The error's text. It is printable ASCII without '%', '"' or '\\', so neither gRPC nor
	 * JSON must escape it. */
	const char *text;
};
const struct etcd_error_info *etcd_error_info(enum etcd_error error);
/* Translates a negative errno of the store that means the same for every method. */
enum etcd_error etcd_error_from_errno(int error);
/* Returns the answer to a path of gRPC or HTTP that no method has. */
enum etcd_error etcd_error_for_path(struct span path);

#endif
