/* Looks up in the index how much space the keys that exist now take (cost.h). */
#include "store/mvcc/cost.h"
#include "store/mvcc/internal.h"

#include <string.h>
#include <sys/stat.h>

/* Returns the space that a key takes, given its index node or NULL. Needs the store's lock. */
static struct cost_live cost_at_node(const struct mvcc *m, const struct index_node *n)
{
	size_t names;
	if (!n || !index_node_live(n))
		return (struct cost_live){0};
	ino_index_names(&m->index.inodes, n->ino, &names);
	return (struct cost_live){
		.ino = n->ino,
		.names = (uint32_t)names,
		.directory = (n->bits & NODE_TYPE) == S_IFDIR >> 12, /* S_IFMT, shifted down. */
		.name = index_name_cost(n),
		.xattrs = index_xattrs_cost(n),
		.content = index_content_cost(n),
	};
}

struct cost_live cost_at_key(struct mvcc *m, struct span key, uint64_t ino)
{
	mvcc_lock_shared(m);
	struct cost_live cost = cost_at_node(m, index_find_hinted(&m->index, key, ino));
	mvcc_unlock_shared(m);
	return cost;
}

struct cost_live cost_at_inode(struct mvcc *m, uint64_t ino)
{
	mvcc_lock_shared(m);
	struct cost_live cost = cost_at_node(m, ino_index_find(&m->index.inodes, ino));
	mvcc_unlock_shared(m);
	return cost;
}

/* Sums the bytes of the records below `dir`, and stops above `most`. The root gives 0. */
uint64_t cost_below(struct mvcc *m, struct span dir, uint64_t most)
{
	char prefix[MVCC_KEY_MAX + 1];
	size_t size = dir.size + 1;
	uint64_t sum = 0;
	if (dir.size == 0 || dir.size >= MVCC_KEY_MAX)
		return 0;
	memcpy(prefix, dir.data, dir.size);
	prefix[dir.size] = '/';
	mvcc_lock_shared(m);
	struct index_cursor c = index_seek(&m->index, (struct span){prefix, size});
	for (const struct index_node *n;
	     sum <= most && (n = index_skip_deleted(&m->index, &c, INDEX_NOW)); index_next(&c)) {
		if (n->key_size < size || memcmp(n->key, prefix, size) != 0)
			break;
		sum += index_name_cost(n);
	}
	mvcc_unlock_shared(m);
	return sum;
}
