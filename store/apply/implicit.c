/* implicit.c: removes a directory that an etcd put created implicitly, once its last entry is
 * deleted.
 *
 * The record of such an implicit directory counts its entries. Only transactions of etcd's API
 * and the end of a lease keep that count. Any other change of the directory or its entries clears
 * the count, and the directory then stays like any other. */
#include "store/apply/commands.h"

void implicit_count(struct change *dir, int entries)
{
	dir->counted |= dir->record.implicit_entries > 0;
	if (dir->counted)
		dir->record.implicit_entries += (uint64_t)entries;
}

/* Returns true if a file is being created in the directory: its write or its name is pending. */
static bool implicit_is_in_use(struct plan *p, const struct change *dir)
{
	for (uint32_t i = 0; i < p->holds->count; i++)
		if (hold_affects_ino(p->holds->entries[i], dir->record.ino))
			return true;
	return plan_reserved_by_other_user(p, dir->key, BELOW_KEY, AUTHOR_NOBODY);
}

static bool implicit_is_removable(struct plan *p, const struct change *dir, struct span root)
{
	return dir->counted && dir->action == CHANGE_TOUCH && dir->record.implicit_entries == 0 &&
	       dir->key.size > root.size && !implicit_is_in_use(p, dir);
}

int implicit_prune(struct plan *p, struct span root)
{
	for (size_t i = 0; i < p->count; i++) {
		struct change *parent;
		for (struct change *dir = plan_change(p, i); implicit_is_removable(p, dir, root);
		     dir = parent) {
			int err = plan_parent(p, dir->key, &parent);
			if (err < 0)
				return err;
			dir->action = CHANGE_NONE;
			plan_delete(p, parent, dir);
			implicit_count(parent, -1);
		}
	}
	return 0;
}
