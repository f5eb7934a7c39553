/* Takes LMDB's pages out of the process's resident set. */
#include "store/mvcc/backend/backend.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>

/* LMDB does not expose the address of its map, so find the mapping that contains a known value. It
 * must be shared ("r--s"), because MADV_DONTNEED would lose data in any other. */
void backend_release_pages(struct backend *b, MDB_txn *txn)
{
	struct span value;
	uintptr_t start, end;
	char access[5];
	if (backend_find_internal(b, txn, META_STATE, &value))
		return;
	FILE *maps = fopen("/proc/self/maps", "re");
	if (!maps)
		return;
	while (fscanf(maps, "%" SCNxPTR "-%" SCNxPTR " %4s%*[^\n]", &start, &end, access) == 3)
		if (start <= (uintptr_t)value.data && (uintptr_t)value.data < end &&
		    strcmp(access, "r--s") == 0)
			madvise((void *)start, end - start, MADV_DONTNEED);
	fclose(maps);
}
