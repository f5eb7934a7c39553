/* name.c: plans mkdir, mknod, symlink, rmdir, unlink and a client's delete. A `struct change` is
 * the planned state of one key, which is `live` if the key exists. */
#include "store/apply/commands.h"
#include "store/mvcc/leap.h"

#include <errno.h>
#include <string.h>

/* Rewrites `key` to the current path of its directory `ino`, which may have been renamed. The bytes
 * go to `path`. If the directory is gone, `key` stays, and check_dir refuses it. */
static void resolve_dir(struct mvcc *m, uint64_t ino, struct span *key, char *path)
{
	char name[MVCC_KEY_MAX + 1];
	if (ino == 0 || key->size == 0)
		return;
	size_t above = key_parent(*key).size, from = above + (above > 0);
	memcpy(name, (const char *)key->data + from, key->size - from);
	name[key->size - from] = '\0';
	int size = mvcc_key_in(m, ino, name, path, NULL);
	if (size > 0)
		*key = (struct span){path, (size_t)size};
}

void name_resolve_dirs(struct mvcc *m, struct command *c, char paths[2][MVCC_KEY_MAX + 1])
{
	if (command_is_before_format_5(c))
		return;
	resolve_dir(m, c->dir_ino, &c->key, paths[0]);
	resolve_dir(m, c->dir2_ino, &c->key2, paths[1]);
}

/* Returns -ESTALE unless the parent of `key` is still the directory `ino` that the caller meant. */
static int check_dir(struct plan *p, struct span key, uint64_t ino)
{
	struct change *at;
	if (ino == 0 || key.size == 0)
		return 0;
	int err = plan_at_hinted(p, key_parent(key), ino, &at);
	if (err < 0)
		return err;
	return at->live && at->record.ino == ino ? 0 : -ESTALE;
}

int name_check_dirs(struct plan *p, const struct command *c)
{
	if (c->type == COMMAND_WRITE && write_by_ino(c))
		return 0;
	int err = check_dir(p, c->key, c->dir_ino);
	return err < 0 ? err : check_dir(p, c->key2, c->dir2_ino);
}

int name_check_unchanged(struct plan *p, const struct command *c)
{
	const uint64_t since = c->checks.since;
	const bool renames = c->type == COMMAND_RENAME;
	struct change *source;
	struct change *at;
	int err = plan_at(p, c->key, &source);
	if (err < 0 || (err = plan_at(p, renames ? c->key2 : c->key, &at)) < 0)
		return err;
	if ((source->live && change_is_dir(source)) || (at->live && change_is_dir(at)))
		return -EISDIR;
	if (!at->live)
		return since == 0 && !plan_reserved(p, c, at->key) ? 0 : -ECANCELED;
	/* What the caller has read at a revision that this store never had says nothing. */
	if (since > mvcc_revision(p->m) || mvcc_is_lost(p->m, since))
		return -ECANCELED;
	return at->record.modified.main <= since ? 0 : -ECANCELED;
}

int name_check_available(struct plan *p, const struct command *c, struct change **parent,
			 struct change **at)
{
	int err = plan_at(p, c->key, at);
	if (err < 0)
		return err;
	if ((*at)->live)
		return -EEXIST;
	if ((err = plan_parent(p, c->key, parent)) < 0)
		return err;
	return plan_reserved(p, c, c->key) ? -EEXIST : 0;
}

/* Plans to create the command's key, which must not exist yet. */
static int plan_new_name(struct plan *p, const struct command *c, uint32_t mode)
{
	struct change *at;
	struct change *parent;
	int err = name_check_available(p, c, &parent, &at);
	if (err < 0)
		return err;
	if (parent->record.mode & S_ISGID && !rights_may_setgid(c, &parent->record))
		mode &= ~(uint32_t)S_ISGID;
	plan_create(p, c, parent, at, mode, (uint32_t)c->create.umask);
	p->target = at;
	return 0;
}

int apply_mkdir(struct plan *p, const struct command *c)
{
	return plan_new_name(p, c, S_IFDIR | (c->mode & 07777));
}

int apply_symlink(struct plan *p, const struct command *c)
{
	int err = plan_new_name(p, c, S_IFLNK | 0777);
	if (err < 0)
		return err;
	p->target->record.data = c->link_target;
	p->target->record.size = c->link_target.size;
	return 0;
}

int apply_mknod(struct plan *p, const struct command *c)
{
	uint32_t type = (c->mode & S_IFMT) ? c->mode & S_IFMT : S_IFREG;
	bool device = type == S_IFCHR || type == S_IFBLK;
	if (type == S_IFDIR)
		return -EPERM;
	if (!device && type != S_IFREG && type != S_IFIFO && type != S_IFSOCK)
		return -EINVAL;
	int err = plan_new_name(p, c, type | (c->mode & 07777));
	if (err < 0)
		return err;
	p->target->record.rdev = device ? c->create.rdev : 0;
	return 0;
}

/* Finds the command's key, which must exist, and its parent directory. */
static int find_existing_name(struct plan *p, const struct command *c, struct change **at,
			      struct change **parent)
{
	int err = plan_at(p, c->key, at);
	if (err < 0)
		return err;
	return (*at)->live ? plan_parent(p, c->key, parent) : plan_absent(p, c->key);
}

int name_removable(const struct command *c, const struct change *parent, const struct change *at)
{
	bool sticky = parent->record.mode & S_ISVTX;
	return sticky && c->uid != 0 && c->uid != at->record.uid && c->uid != parent->record.uid
		       ? -EPERM
		       : 0;
}

int apply_rmdir(struct plan *p, const struct command *c)
{
	struct change *at;
	struct change *parent;
	int err = find_existing_name(p, c, &at, &parent);
	if (err < 0 || (err = name_removable(c, parent, at)) < 0)
		return err;
	if (!change_is_dir(at))
		return -ENOTDIR;
	if (mvcc_has_children(p->m, c->key))
		return -ENOTEMPTY;
	plan_delete(p, parent, at);
	return 0;
}

int apply_unlink(struct plan *p, const struct command *c)
{
	struct change *at;
	struct change *parent;
	int err = find_existing_name(p, c, &at, &parent);
	if (err < 0 || (err = name_removable(c, parent, at)) < 0)
		return err;
	if (change_is_dir(at))
		return -EISDIR;
	plan_delete(p, parent, at);
	return 0;
}

int apply_delete(struct plan *p, const struct command *c)
{
	struct change *at;
	struct change *parent;
	int err = find_existing_name(p, c, &at, &parent);
	if (err < 0)
		return err;
	if (change_is_dir(at) && c->delete.recursive)
		return plan_delete_tree(p, parent, at, &p->done);
	if (change_is_dir(at) && mvcc_has_children(p->m, c->key))
		return -ENOTEMPTY;
	plan_delete(p, parent, at);
	p->done = 1;
	return 0;
}
