/* spelling.c: keeps an etcd key from existing under both of its "spellings", the plain and the
 * escaped path (ext/etcd/README.md).
 *
 * The rule holds in the whole store, because any directory can become a node's etcd_root=. */
#include "store/apply/commands.h"
#include "store/command/key_spelling.h"

#include <errno.h>

/* Returns true if a file is about to be created at `key`: another user has reserved it with O_EXCL,
 * or a held save (a stored write that is not visible yet) creates it. */
static bool spelling_is_claimed(struct plan *p, struct span key, uint32_t uid)
{
	struct hold_target target = {0};
	if (p->holds->count > 0)
		hold_target_find(p->m, key, &target);
	for (uint32_t i = 0; i < p->holds->count; i++)
		if (target.ino == 0 && hold_affects(p->holds->entries[i], &target))
			return true;
	return plan_reserved_by_other_user(p, key, AT_KEY, uid);
}

/* Returns -EEXIST if the other spelling of `path` exists with this file type after the command.
 * Except for root, a file that is about to be created counts too, as its save would then fail. */
static int spelling_check_path(struct plan *p, const struct command *c, struct span path,
			       uint32_t type, struct writer *other)
{
	uint64_t ino;
	struct rev stored;
	struct change *at;
	writer_clear(other);
	if ((type != S_IFREG && type != S_IFDIR) || !kv_other_spelling(path, type, other))
		return 0;
	const struct span key = {other->data, other->size};
	/* The files of `tallyctl adopt` are no etcd keys, so an escaped name can't block them. */
	if (plan_protects_key(p, c, path) || plan_protects_key(p, c, key))
		return 0;
	uint32_t uid = c->checks.rights.caller.uid;
	if (uid != 0 && type == S_IFREG && spelling_is_claimed(p, key, uid))
		return -EEXIST;
	if (!plan_find(p, key) &&
	    (mvcc_locate(p->m, key, &ino, &stored) < 0 || plan_deletes_key(p, key)))
		return 0;
	int err = plan_at_copy(p, key, &at);
	return err < 0 ? err : at->live && (at->record.mode & S_IFMT) == type ? -EEXIST : 0;
}

/* Returns true if the path's last name is a non-final piece of a long escaped segment. */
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
	/* A transaction of etcd's API needs no check for duplicate keys, because it has chosen its
	 * file names itself. A LEASE_REVOKE may roll back an unconfirmed publish, which must not
	 * fail because of a name. */
	if (c->bare || c->type == COMMAND_KV || command_may_revoke(c->type))
		return 0;
	/* A long escaped key is split over nested directories. Renaming one of them is refused,
	 * because it would change how all paths below it decode into keys. */
	if (p->moves.size > 0 && (spelling_continues(c->key) || spelling_continues(c->key2)))
		return -EINVAL;
	if (p->reserve && c->type == COMMAND_RESERVE)
		err = spelling_check_path(p, c, c->key, S_IFREG, &other);
	for (const struct change *at = p->first_put; at && err == 0; at = at->next_put)
		if (at->created)
			err = spelling_check_path(p, c, at->key, at->record.mode & S_IFMT, &other);
	writer_free(&other);
	return err;
}
