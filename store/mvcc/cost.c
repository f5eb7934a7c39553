/* Computes the space that records and blocks take in LMDB, from a fixed model of its pages. */
#include "store/mvcc/cost.h"

#include <sys/param.h>
#include <sys/stat.h>

#define PAGE_HEADER_BYTES 16u
/* LMDB moves the value of an entry above this size to overflow pages. */
#define LEAF_ENTRY_MAX 2038u
/* The overhead of an LMDB entry: its node header, its slot in the page, its key and the
 * checksum. */
#define ENTRY_BYTES 40u
/* The size of a record's fixed fields, plus the typical size of its author (the node and user that
 * made the change). */
#define RECORD_BYTES 128u

uint64_t cost_of_entry(uint64_t value_bytes)
{
	if (ENTRY_BYTES + value_bytes > LEAF_ENTRY_MAX)
		return ENTRY_BYTES + roundup(PAGE_HEADER_BYTES + value_bytes, COST_PAGE_BYTES);
	uint64_t in_a_page = (COST_PAGE_BYTES - PAGE_HEADER_BYTES) / (ENTRY_BYTES + value_bytes);
	return roundup(COST_PAGE_BYTES / in_a_page, COST_UNIT);
}

uint64_t cost_of_record(uint64_t bytes)
{
	return cost_of_entry(RECORD_BYTES + bytes);
}

uint64_t cost_of_blocks(uint64_t bytes)
{
	uint64_t rest = bytes % MVCC_BLOCK_BYTES;
	uint64_t full = bytes / MVCC_BLOCK_BYTES * cost_of_entry(MVCC_BLOCK_BYTES);
	return rest > 0 ? full + cost_of_entry(rest) : full;
}

uint64_t cost_of_name(const struct record *r, size_t key_size)
{
	size_t xattrs_size = r->xattrs.size > MVCC_XATTRS_INLINE_MAX ? 0 : r->xattrs.size;
	return cost_of_record(key_size + xattrs_size + r->data.size);
}

uint64_t cost_of_xattrs(const struct record *r)
{
	return r->xattrs.size > MVCC_XATTRS_INLINE_MAX ? cost_of_blocks(r->xattrs.size) : 0;
}

uint64_t cost_of_content(const struct record *r)
{
	return S_ISREG(r->mode) && r->size > MVCC_INLINE_MAX ? cost_of_blocks(r->size) : 0;
}
