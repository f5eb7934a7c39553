/* spelling.c: keeps one key of etcd's API from getting two paths (store/kv/README.md).
 *
 * The rule holds in the whole store, because any directory can become a node's etcd_root=. */
#include "store/apply/commands.h"
#include "store/kv/key.h"

#include <errno.h>

/* Returns -EEXIST if the other spelling of `path` exists with this type after the plan. */
static int spelling_check_path(struct plan *p, struct span path, uint32_t type,
			       struct writer *other)
{
	uint64_t ino;
	struct rev stored;
	struct change *at;
	writer_clear(other);
	if ((type != S_IFREG && type != S_IFDIR) ||
	    !kv_other_spelling(path, type == S_IFDIR, other))
		return 0;
	const struct span key = {other->data, other->size};
	if (!plan_find(p, key) &&
	    (mvcc_locate(p->m, key, &ino, &stored) < 0 || plan_deletes_key(p, key)))
		return 0;
	int err = plan_at_copy(p, key, &at);
	return err < 0 ? err : at->live && (at->record.mode & S_IFMT) == type ? -EEXIST : 0;
}

static bool spelling_continues(struct span path)
{
	size_t begin = key_parent(path).size;
	begin += begin > 0;
	return kv_name_continues((struct span){(const char *)path.data + begin, path.size - begin});
}

int spelling_check(struct plan *p, const struct command *c)
{
	struct writer other = {0};
	int err = 0;
	/* A put of etcd's API has chosen its spellings itself. The undo of an unconfirmed publish,
	 * which a LEASE_REVOKE runs, must not fail for a name. */
	if (!c->checked || c->type == COMMAND_KV || c->type == COMMAND_LEASE_REVOKE)
		return 0;
	/* Moving a part of a long name would respell all entries below it. */
	if (p->moves.size > 0 && (spelling_continues(c->key) || spelling_continues(c->key2)))
		return -EINVAL;
	if (p->reserve && c->type == COMMAND_RESERVE)
		err = spelling_check_path(p, c->key, S_IFREG, &other);
	for (const struct change *at = p->first_put; at && err == 0; at = at->next_put)
		if (at->created)
			err = spelling_check_path(p, at->key, at->record.mode & S_IFMT, &other);
	writer_free(&other);
	return err;
}
