/* Finds the blocks that open files need as bases, so that compaction spares them. That takes no
 * write, so an open file outlives a compaction also on a full disk.
 *
 * The set stays right for a whole pass. A later pin is for a readable revision, whose bases the
 * pass keeps anyway. A chain that grows later gets a current base, which the pass keeps too. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/machine/mvcc/internal.h"
#include "store/machine/mvcc/pack/entry.h"

#include <errno.h>
#include <search.h>
#include <stdlib.h>

static int by_block_id(const void *a, const void *b)
{
	const struct block_id *x = a, *y = b;
	if (x->ino != y->ino)
		return x->ino < y->ino ? -1 : 1;
	if (x->main != y->main)
		return x->main < y->main ? -1 : 1;
	return (x->block > y->block) - (x->block < y->block);
}

bool pack_bases_has(const struct pack_bases *bases, const struct block_id *id)
{
	return tfind(id, &bases->tree, by_block_id) != NULL;
}

void pack_bases_free(struct pack_bases *bases)
{
	tdestroy(bases->tree, free);
	bases->tree = NULL;
}

static void bases_add(struct pack_bases *bases, const struct block_id *id)
{
	struct block_id *copy = xmalloc(sizeof *copy);
	*copy = *id;
	if (!tsearch(copy, &bases->tree, by_block_id))
		abort_because("there is no memory for the bases of open files");
}

/* Adds the chain of one block, as far as it can be read. Sets *some if the block has a base. */
static int bases_add_chain(struct pack_bases *bases, struct backend *b, MDB_txn *txn,
			   const struct block_id *id, bool *some)
{
	struct block_entry e;
	struct packed p;
	int error = backend_find_block_entry(b, txn, id, &e);
	while (!error && entry_decode(&e, &p) && p.base.main != 0) {
		*some = true;
		if (pack_bases_has(bases, &p.base))
			break;
		bases_add(bases, &p.base);
		error = entry_find_base(b, txn, &p, &e);
	}
	return error == -ENOENT || error == -EIO ? 0 : error;
}

static int bases_add_pin(struct pack_bases *bases, struct mvcc *m, MDB_txn *txn,
			 const struct pinned_version *pin)
{
	struct block_id id = {.ino = pin->ino, .main = pin->main};
	bool some = false;
	int error = 0;
	for (; !error && (uint64_t)id.block * MVCC_BLOCK_BYTES < pin->size; id.block++)
		error = bases_add_chain(bases, m->backend, txn, &id, &some);
	if (some && !pins_await_version(&m->pins, pin))
		committer_unpinned(m);
	return error;
}

int pack_bases_find(struct mvcc *m, uint64_t compact_rev, struct pack_bases *bases)
{
	size_t count;
	MDB_txn *txn;
	int error = backend_begin(m->backend, &txn);
	if (error)
		return error;
	struct pinned_version *pins = pins_before(&m->pins, compact_rev, &count);
	pack_bases_free(bases);
	for (size_t i = 0; i < count && !error; i++)
		error = bases_add_pin(bases, m, txn, &pins[i]);
	free(pins);
	backend_end(m->backend, txn);
	return error;
}
