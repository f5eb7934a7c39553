/* error.h: the errors of etcd's API. Clients recognize an error by its gRPC code and exact text. */
#ifndef TALLY_EXT_ETCD_API_ERROR_H
#define TALLY_EXT_ETCD_API_ERROR_H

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
	ETCD_USER_EMPTY,
	ETCD_INVALID_TOKEN,
	ETCD_AUTH_FAILED,
	ETCD_NO_PASSWORD_USER,
	ETCD_NO_ROOT_USER,
	ETCD_NO_ROOT_ROLE,
	ETCD_USER_EXISTS,
	ETCD_USER_NOT_FOUND,
	ETCD_ROLE_EMPTY,
	ETCD_ROLE_EXISTS,
	ETCD_ROLE_NOT_FOUND,
	ETCD_ROLE_NOT_GRANTED,
	ETCD_PERMISSION_NOT_GIVEN,
	ETCD_PERMISSION_NOT_GRANTED,
	ETCD_INVALID_AUTH_CHANGE,
	ETCD_PASSWORD_EMPTY,
	ETCD_PASSWORD_TOO_LONG,
	ETCD_PASSWORD_HASHED,
	ETCD_NAME_TOO_LONG,
	ETCD_AUTH_FULL,
	ETCD_ROOT_CLOSED,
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
	ETCD_SNAPSHOT_TOO_LARGE,
	ETCD_SNAPSHOT_NO_SPACE,

	/* Each of these names the way in tallyfs for a part of the API that is left out. */
	ETCD_NO_DEFRAGMENT,
	ETCD_NO_HASH,
	ETCD_NO_MOVE_LEADER,
	ETCD_NO_DOWNGRADE,
	ETCD_NO_MEMBER_CHANGES,
	ETCD_NO_ALARM_CHANGES,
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
/* Returns the error for an unsupported gRPC or HTTP path, naming an alternative if one exists. */
enum etcd_error etcd_error_for_path(struct span path);

#endif
