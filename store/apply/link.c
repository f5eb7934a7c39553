/* link.c: plans link(2), and keeps all hard links of a file identical.
 *
 * A command is first planned as if each name were a separate file, and notes the files with
 * several names. plan_links then stores the new record under all remaining names. So content,
 * attributes and link count are equal under each name, at every revision. History, compaction
 * and watchers rely on this: a file ends only in a revision that has no record of it.
 *
 * Each item of plan->followers describes one of those other names:
 *
 *   u32    index in plan->linked of the name with the new record, or UINT32_MAX if there is none
 *   u32    new link count
 *   bytes  key */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/apply/commands.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static void note_linked(struct plan *p, uint64_t ino, struct change *at)
{
	ARRAY_RESERVE(p->linked, p->linked_capacity, p->linked_count + 1);
	p->linked[p->linked_count] = (struct linked){ino, p->linked_count, at};
	p->linked_count++;
}

static bool has_links(const struct record *r)
{
	return r->nlink > 1 && !S_ISDIR(r->mode);
}

/* Notes a file with hard links for plan_links. `at` is NULL if this name is deleted or moved. */
void plan_note_link(struct plan *p, const struct record *r, struct change *at)
{
	if (has_links(r))
		note_linked(p, r->ino, at);
}

int apply_link(struct plan *p, const struct command *c)
{
	struct change *from;
	struct change *at;
	struct change *parent;
	int err = plan_target(p, c, &from);
	if (err < 0 || (err = name_check_available(p, c, &parent, &at)) < 0)
		return err;
	if (change_is_dir(from))
		return -EPERM;
	if (from->record.nlink >= COMMAND_LINKS_MAX)
		return -EMLINK;
	at->record = from->record;
	/* This is a shallow copy. `from` still owns the memory, and the reference that protects the
	 * file version from compaction. */
	at->record.memory = NULL;
	at->record.hold = NULL;
	at->record.ctime_ns = plan_ctime(p, at->record.ctime_ns);
	at->live = at->created = true;
	plan_unreserve(p, c->key);
	plan_put(p, at);
	if (at->record.nlink == 1) /* plan_put notes only files that already have several names. */
		note_linked(p, at->record.ino, at);
	plan_touch(parent, 0);
	p->target = at;
	return 0;
}

/* One file with hard links, and all its names. */
struct group {
	struct plan *p;
	uint64_t ino;
	/* The hard link through which the command modifies the file, or NULL if the command only
	 * removes or moves links. */
	const struct linked *put;
	struct mvcc_list names; /* The names of the file before the command. */
	uint32_t nlink;         /* The number of names that the file has after the command. */
};

static bool is_moved(const struct plan *p, struct span key)
{
	return (p->moved[0].data && key_is_below(key, p->moved[0])) ||
	       (p->moved[1].data && key_is_below(key, p->moved[1]));
}

/* Returns true if a name of the file survives the command, perhaps below a renamed directory. */
static bool name_survives(const struct group *g, struct span key)
{
	const struct change *at = plan_find(g->p, key);
	return !plan_deletes_key(g->p, key) && (!at || (at->live && at->record.ino == g->ino));
}

static struct span link_name_key(const struct mvcc_name *name)
{
	return (struct span){name->name, name->size};
}

/* Lists in plan->followers the file's hard links that the command does not name, but that must be
 * updated too. Their records are read here only to count their space and to detect disk errors
 * early. plan_commit reads them again, because there may be too many to keep in memory. */
static int plan_followers(const struct group *g)
{
	struct plan *p = g->p;
	for (size_t i = 0; i < g->names.count; i++) {
		struct span key = link_name_key(&g->names.names[i]);
		const struct change *at = plan_find(p, key);
		struct record r = {0};
		if (is_moved(p, key) || !name_survives(g, key) || (at && at->action == CHANGE_PUT))
			continue;
		int err = plan_check_read(p, mvcc_get(p->m, key, MVCC_NEWEST, &r));
		if (err == 0)
			err = plan_cost_follower(p, g->put ? &g->put->at->record : &r, key);
		record_done(&r);
		if (err < 0)
			return err;
		writer_u32(&p->followers, g->put ? (uint32_t)(g->put - p->linked) : UINT32_MAX);
		writer_u32(&p->followers, g->nlink);
		writer_bytes(&p->followers, key.data, key.size);
	}
	return 0;
}

/* For one file with hard links, computes the new link count, and plans to update the links that the
 * command does not name. `items` lists the command's changes to that file (plan_note_link). */
static int plan_link_group(struct plan *p, const struct linked *items, size_t count)
{
	struct group g = {.p = p, .ino = items[0].ino};
	for (size_t i = 0; i < count; i++) {
		if (items[i].at && g.put) /* A command may write through only one name. */
			return -EINVAL;
		if (items[i].at)
			g.put = &items[i];
	}
	int err = plan_check_read(p, mvcc_names_of(p->m, g.ino, &g.names));
	if (err < 0)
		return err;
	for (size_t i = 0; i < g.names.count; i++)
		g.nlink += name_survives(&g, link_name_key(&g.names.names[i]));
	if (g.put) {
		g.nlink += g.put->at->created;
		g.put->at->record.nlink = g.nlink;
	}
	err = plan_followers(&g);
	mvcc_list_done(&g.names);
	return err;
}

static int compare_linked(const void *a, const void *b)
{
	const struct linked *x = a, *y = b;
	if (x->ino != y->ino)
		return x->ino > y->ino ? 1 : -1;
	return (x->order > y->order) - (x->order < y->order);
}

int plan_links(struct plan *p)
{
	const struct linked *items = p->linked;
	size_t count = p->linked_count;
	int err = 0;
	if (count > 1)
		qsort(p->linked, count, sizeof(*items), compare_linked);
	for (size_t from = 0, to; from < count && err == 0; from = to) {
		for (to = from + 1; to < count && items[to].ino == items[from].ino;)
			to++;
		err = plan_link_group(p, &items[from], to - from);
	}
	return err;
}

/* Updates `r`, the old record of a hard link that the command did not name, with the new link
 * count. If `put` is set, the link also gets that change's content and attributes. */
static void commit_follower(struct plan *p, const struct change *put, uint32_t nlink,
			    struct record *r)
{
	struct record next = put ? put->record : *r;
	next.key = r->key;
	next.created = r->created;
	next.version = r->version;
	next.nlink = nlink;
	next.lease = put && put->replaced ? 0 : r->lease;
	if (!put && nlink != r->nlink)
		next.ctime_ns = plan_ctime(p, r->ctime_ns);
	next.flags &= RECORD_DATABASE;
	next.flags |= !put || put->created || put->attributes ? RECORD_ATTRIBUTES : 0;
	plan_commit_record(p, &next, KEY_NEXT_VERSION);
	if (put && put->replaced)
		leases_detach(p->leases, p->m, r->key);
}

void plan_commit_links(struct plan *p)
{
	uint64_t before = mvcc_revision(p->m);
	struct reader in = reader_over(p->followers.data, p->followers.size);
	while (reader_left(&in) > 0) {
		struct record r = {0};
		uint32_t put = reader_u32(&in);
		uint32_t nlink = reader_u32(&in);
		ASSERT(put == UINT32_MAX || put < p->linked_count);
		ASSERT(nlink > 0);
		/* This record was readable when the command was planned, so an error means that the
		 * disk has just failed. The command is half stored by now. So abort, and restart
		 * from the last LMDB commit. */
		if (mvcc_get(p->m, reader_bytes(&in, MVCC_KEY_MAX), before, &r) < 0)
			abort_because("the store cannot be read; check the disk, and start again");
		commit_follower(p, put == UINT32_MAX ? NULL : p->linked[put].at, nlink, &r);
		record_done(&r);
	}
}
