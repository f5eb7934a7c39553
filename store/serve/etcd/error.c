/* The codes and texts of etcd's errors. */
#include "store/serve/etcd/error.h"

#include <errno.h>

/* Each of these is a gRPC status code, and the HTTP status that the JSON gateway sends for it. */
#define CANCELLED 1, 408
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
	[ETCD_TOO_MUCH_WORK] = {INVALID_ARGUMENT,
				"tallyfs: the request is too much work at once; split it"},
	[ETCD_PATH_TAKEN] = {FAILED_PRECONDITION,
			     "tallyfs: files of another type have taken the key's path"},
	[ETCD_ROOT_TAKEN] = {FAILED_PRECONDITION, "tallyfs: etcd_root is not a directory"},
	[ETCD_NAME_RESERVED] = {UNAVAILABLE,
				"tallyfs: a mount is creating the key's file; try again"},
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
};

const struct etcd_error_info *etcd_error_info(enum etcd_error error)
{
	return &errors[error];
}

enum etcd_error etcd_error_from_errno(int error)
{
	switch (-error) {
	case 0:
		return ETCD_OK;
	case ETIMEDOUT:
		return ETCD_TIMEOUT;
	case EINTR:
	case ESHUTDOWN:
		return ETCD_STOPPED;
	case ENOSPC:
	case EDQUOT:
		return ETCD_NO_SPACE;
	case EACCES:
	case EPERM:
		return ETCD_PERMISSION_DENIED;
	case EFBIG:
	case E2BIG:
		return ETCD_REQUEST_TOO_LARGE;
	case ENAMETOOLONG:
		return ETCD_KEY_TOO_LONG;
	case EBUSY:
		return ETCD_TOO_MANY_REQUESTS;
	default:
		return ETCD_INTERNAL;
	}
}
