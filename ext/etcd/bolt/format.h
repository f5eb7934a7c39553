/* format.h: the format of etcd's database and snapshots, which are files of bbolt.
 *
 * A file is an array of pages. The numbers of bbolt are little-endian. Each page has a header:
 *
 *   u64 id, u16 flags, u16 count of elements, u32 count of overflow pages that follow
 *
 * Pages 0 and 1 are meta pages. The valid one with the higher transaction id is current:
 *
 *   u32 magic, u32 version, u32 page size, u32 flags, u64 root page, u64 sequence,
 *   u64 page of the free list, u64 count of pages, u64 transaction id, u64 FNV-1a of all before
 *
 * The elements of other pages follow the header. A position counts from its element:
 *
 *   branch  u32 position, u32 key size, u64 page of the child
 *   leaf    u32 flags, u32 position, u32 key size, u32 value size; the value follows the key
 *
 * The root tree maps the name of each bucket to a u64 root page and a u64 sequence. If that page is
 * 0, the bucket's only leaf follows in the same value. `etcdctl snapshot save` appends a SHA-256.
 *
 * The numbers of etcd are big-endian. A revision is a u64, '_', and a u64 sub-revision:
 *
 *   key        revision, and 't' for a deletion -> KeyValue; a deletion has only the key
 *   meta       scheduledCompactRev, finishedCompactRev -> revision
 *   lease      u64 id -> protobuf: id (1), TTL (2)
 *   auth       authEnabled -> u8; authRevision -> u64
 *   authUsers  name -> protobuf: name (1), hash (2), roles (3), options (4)
 *   authRoles  name -> protobuf: name (1), permissions (2) */
#ifndef TALLY_EXT_ETCD_BOLT_FORMAT_H
#define TALLY_EXT_ETCD_BOLT_FORMAT_H

#include <stddef.h>
#include <stdint.h>

#define BOLT_MAGIC 0xed0cdaedu
#define BOLT_VERSION 2u
#define BOLT_HEADER_BYTES 16u
#define BOLT_ELEMENT_BYTES 16u
#define BOLT_META_BYTES 64u
#define BOLT_BUCKET_BYTES 16u
#define BOLT_NO_FREELIST UINT64_MAX

enum bolt_page_flag { BOLT_PAGE_BRANCH = 1, BOLT_PAGE_LEAF = 2, BOLT_PAGE_META = 4 };
/* This flag marks a leaf element whose value is a bucket. */
#define BOLT_LEAF_BUCKET 1u

#define ETCD_DIGEST_BYTES 32u
#define ETCD_REVISION_BYTES 17u
#define ETCD_REVISION_SEPARATOR '_'
#define ETCD_TOMBSTONE_MARK 't'

#define ETCD_BUCKET_KEY "key"
#define ETCD_BUCKET_META "meta"
#define ETCD_BUCKET_LEASE "lease"
#define ETCD_BUCKET_AUTH "auth"
#define ETCD_BUCKET_USERS "authUsers"
#define ETCD_BUCKET_ROLES "authRoles"
#define ETCD_SCHEDULED_COMPACT "scheduledCompactRev"
#define ETCD_FINISHED_COMPACT "finishedCompactRev"
#define ETCD_AUTH_ENABLED "authEnabled"
#define ETCD_AUTH_REVISION "authRevision"

/* Returns the checksum of a meta page. `meta` points behind the page's header. */
static inline uint64_t bolt_meta_checksum(const uint8_t *meta)
{
	uint64_t hash = UINT64_C(0xcbf29ce484222325);
	for (size_t i = 0; i < BOLT_META_BYTES - sizeof(hash); i++)
		hash = (hash ^ meta[i]) * UINT64_C(0x100000001b3);
	return hash;
}

#endif
