/* rename.c: plans rename(2) and renameat2(2). A directory moves with its subtree in one
 * revision. */
#include "base/assertion.h"
#include "store/apply/commands.h"
#include "store/command/tree.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

struct rename {
	struct change *from;
	struct change *from_parent;
	struct change *to;
	struct change *to_parent;
};

/* Plans to store the record `moved` under the key of `at`. */
static void place_record(struct plan *p, struct change *at, const struct record *moved)
{
	at->record = *moved;
	at->record.ctime_ns = plan_ctime(p, moved->ctime_ns);
	at->live = at->created = true;
	plan_unreserve(p, at->key);
	plan_put(p, at);
}

/* If the moved file has no owner name (an xattr, see command/tree.h), gives it that of the file
 * that has or had the target path, as `sed -i` needs. A file with hard links stays as it is,
 * because its other names would change too. */
static void rename_inherit_owner(struct plan *p, struct rename *r)
{
	const struct record *moved = &r->from->record;
	struct writer xattrs = {0};
	if (S_ISDIR(moved->mode) || moved->nlink != 1 ||
	    tree_owner_is_name(tree_owner(moved->xattrs)))
		return;
	writer_raw(&xattrs, moved->xattrs.data, moved->xattrs.size);
	if (r->to->live)
		tree_set_owner(&xattrs, tree_owner(r->to->record.xattrs));
	else
		plan_recall_owner(p, r->to->key, moved->mode, &xattrs);
	if (!span_equal(span_of_writer(&xattrs), moved->xattrs))
		plan_set_xattrs(r->from, &xattrs);
	writer_free(&xattrs);
}

/* Plans an ordinary rename: the record moves to the target key, replacing any file there. */
static void rename_replace(struct plan *p, struct rename *r)
{
	ASSERT(r->from != r->to);
	bool dir = change_is_dir(r->from);
	bool replaces_dir = r->to->live && change_is_dir(r->to);
	if (r->to->live)
		plan_note_link(p, &r->to->record, NULL);
	rename_inherit_owner(p, r);
	plan_delete(p, r->from_parent, r->from);
	record_done(&r->to->record);
	place_record(p, r->to, &r->from->record);
	memset(&r->from->record, 0, sizeof(r->from->record)); /* `to` owns the memory now. */
	plan_touch(r->to_parent, (int32_t)dir - (int32_t)replaces_dir);
}

/* Swaps both records. A directory that changes parents takes its ".." link along. */
static void rename_exchange(struct plan *p, struct rename *r)
{
	ASSERT(r->from->live);
	ASSERT(r->to->live);
	int32_t links = (int32_t)change_is_dir(r->from) - (int32_t)change_is_dir(r->to);
	struct record old = r->to->record;
	place_record(p, r->to, &r->from->record);
	place_record(p, r->from, &old);
	plan_touch(r->from_parent, -links);
	plan_touch(r->to_parent, links);
}

struct moving {
	struct plan *p;
	struct span from;
	struct span to;
	int err;
};

/* Appends the old and new path of one key below a renamed directory to plan->moves. */
static int move_one(void *ctx, const struct record *r)
{
	struct moving *m = ctx;
	struct writer *moves = &m->p->moves;
	size_t rest = r->key.size - m->from.size;
	if (m->to.size + rest > MVCC_KEY_MAX) {
		m->err = -ENAMETOOLONG;
		return 1;
	}
	m->err = plan_cost_move(m->p, r, m->to.size + rest);
	if (m->err < 0)
		return 1;
	plan_note_link(m->p, r, NULL);
	writer_bytes(moves, r->key.data, r->key.size);
	writer_u32(moves, (uint32_t)(m->to.size + rest));
	writer_raw(moves, m->to.data, m->to.size);
	writer_raw(moves, (const char *)r->key.data + m->from.size, rest);
	return 0;
}

/* Plans to move every key below the directory `from` to the same place below `to`. */
static int move_below(struct plan *p, struct span from, struct span to)
{
	char start[MVCC_KEY_MAX + 1];
	char end[MVCC_KEY_MAX + 1];
	const struct span first = {start, from.size + 1};
	const struct span last = {end, from.size + 1};
	struct moving m = {.p = p, .from = from, .to = to};
	memcpy(start, from.data, from.size);
	memcpy(end, from.data, from.size);
	start[from.size] = '/';
	end[from.size] = '/' + 1; /* The range ends just after all keys with the prefix "from/". */
	ASSERT(!p->moved[1].data);
	p->moved[p->moved[0].data ? 1 : 0] = from;
	int err = plan_check_read(p, mvcc_range(p->m, first, last, MVCC_NEWEST, 0, move_one, &m));
	return err < 0 ? err : m.err;
}

static int check_flags(uint32_t flags)
{
	if (flags & ~(uint32_t)(RENAME_NOREPLACE | RENAME_EXCHANGE))
		return -EINVAL;
	return flags == (RENAME_NOREPLACE | RENAME_EXCHANGE) ? -EINVAL : 0;
}

/* Looks up both names and their parents, and checks them against the rename flags. */
static int find_both(struct plan *p, const struct command *c, struct rename *r)
{
	int err;
	if ((err = plan_parent(p, c->key, &r->from_parent)) < 0 ||
	    (err = plan_parent(p, c->key2, &r->to_parent)) < 0 ||
	    (err = plan_at(p, c->key, &r->from)) < 0 || (err = plan_at(p, c->key2, &r->to)) < 0)
		return err;
	if (!r->from->live)
		return -ENOENT;
	if (r->to->live && (c->rename.flags & RENAME_NOREPLACE))
		return -EEXIST;
	if (!r->to->live && (c->rename.flags & RENAME_EXCHANGE))
		return -ENOENT;
	if (!r->to->live && plan_reserved(p, c, c->key2)) {
		if (c->rename.flags & RENAME_NOREPLACE)
			return -EEXIST;
		/* An open(O_EXCL) has reserved the target name, so that name will become a file. A
		 * directory can't replace a file. */
		return change_is_dir(r->from) ? -ENOTDIR : 0;
	}
	return 0;
}

/* Applies the rules of rename(2) for an existing target. */
static int check_replace(struct plan *p, const struct rename *r)
{
	if (!r->to->live)
		return 0;
	if (change_is_dir(r->from) && !change_is_dir(r->to))
		return -ENOTDIR;
	if (!change_is_dir(r->from) && change_is_dir(r->to))
		return -EISDIR;
	return change_is_dir(r->to) && mvcc_has_children(p->m, r->to->key) ? -ENOTEMPTY : 0;
}

int apply_rename(struct plan *p, const struct command *c)
{
	struct rename r = {0};
	bool exchange = c->rename.flags & RENAME_EXCHANGE;
	int err;
	if ((err = check_flags(c->rename.flags)) < 0 || (err = find_both(p, c, &r)) < 0)
		return err;
	p->target = r.to;
	/* If both names are hard links to the same file, rename(2) does nothing. */
	if (r.from == r.to || (r.to->live && r.from->record.ino == r.to->record.ino))
		return 0;
	if ((err = name_removable(c, r.from_parent, r.from)) < 0 ||
	    (r.to->live && (err = name_removable(c, r.to_parent, r.to)) < 0))
		return err;
	if (key_is_below(c->key2, c->key))
		return -EINVAL;
	if (key_is_below(c->key, c->key2))
		return exchange ? -EINVAL : -ENOTEMPTY;
	if (!exchange && (err = check_replace(p, &r)) < 0)
		return err;
	if (change_is_dir(r.from) && (err = move_below(p, c->key, c->key2)) < 0)
		return err;
	if (exchange && change_is_dir(r.to) && (err = move_below(p, c->key2, c->key)) < 0)
		return err;
	p->swap = exchange;
	if (change_is_dir(r.from) || (exchange && change_is_dir(r.to)))
		plan_move_reserved(p, c->key, c->key2);
	if (exchange)
		rename_exchange(p, &r);
	else
		rename_replace(p, &r);
	return 0;
}
