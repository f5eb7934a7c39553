/* The three-way comparison of a pass. */
#include "cmd/tallyctl/copy/plan.h"

#include "base/alloc.h"
#include "cmd/tallyctl/copy/local.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* Returns true if the directory of `name` will exist after the changes that are planned so far. */
static bool plan_has_parent(const struct copy_plan *p, const char *name)
{
	if (!name[0])
		return true;
	char *parent = xstrndup(name, (size_t)(strrchr(name, '/') - name));
	const struct copy_file *f = copy_files_find(&p->changes, parent);
	if (!f)
		f = copy_files_find(&p->have, parent);
	free(parent);
	return f && S_ISDIR(f->mode);
}

/* The owner is that of the compared file, so a file that a user swaps in later passes none on. */
static void keep_owner(struct copy_file *f, const struct copy_file *have)
{
	const bool same_type = (f->mode & S_IFMT) == (have->mode & S_IFMT);

	f->uid = same_type ? have->uid : COPY_SAME_ID;
	f->gid = same_type ? have->gid : COPY_SAME_ID;
}

static void plan_way_back(struct copy_plan *p, const struct copy_file *have,
			  const struct copy_file *old, const struct copy_file *want)
{
	struct copy_file *f = copy_files_add(&p->before, have->name, old);

	if (!S_ISDIR(f->mode) && !copy_has_content(f->mode))
		f->mode = 0;
	keep_owner(f, have);
	copy_files_add(&p->after, have->name, want);
}

static void plan_name(const struct copy *c, struct copy_plan *p, const struct copy_file *have,
		      const struct copy_file *want, bool force)
{
	const char *name = have->name;
	const struct override *owner = &c->options.owner;
	const struct copy_file *base = copy_files_find(&c->base, name);
	const struct copy_file *good = copy_files_find(&c->good, name);
	const bool differs = !copy_file_same(have, want);
	const bool edited = differs && !copy_file_same(have, base);
	const bool in_the_way = copy_files_find(&p->in_the_way, name);
	const bool changes = differs && (force || in_the_way || !copy_file_same(want, base));
	const bool published =
		c->good.count > 0 && copy_file_same(have, base) && !copy_file_same(base, good);

	if (!want && !in_the_way && copy_excludes(c->options.excludes, name))
		return;
	p->runs |= changes || (c->good.count > 0 && !copy_file_same(want, good));
	if (edited)
		copy_files_add(&p->edits, name, have);
	if (changes || published)
		plan_way_back(p, have, published ? good : have, want);
	if (!changes)
		return;
	if (edited || p->foreign || (want && !plan_has_parent(p, name)))
		copy_files_add(&p->conflicts, name, have);
	struct copy_file *f = copy_files_add(&p->changes, name, want);
	keep_owner(f, have);
	if (owner->has_uid)
		f->uid = owner->uid;
	if (owner->has_gid)
		f->gid = owner->gid;
}

/* A directory can only become a file or link if it is empty, so its local files are conflicts. */
static int plan_find_in_the_way(const struct copy *c, const struct copy_source *s, bool force,
				struct copy_plan *p)
{
	int status = CTL_DONE;

	/* The top never changes its type. */
	for (size_t i = 1; i < p->have.count && status == CTL_DONE; i++) {
		const struct copy_file *have = &p->have.items[i];
		const struct copy_file *want =
			S_ISDIR(have->mode) ? copy_files_find(&s->files, have->name) : NULL;
		if (want && !S_ISDIR(want->mode) &&
		    (force || !copy_file_same(want, copy_files_find(&c->base, have->name))))
			status = copy_local_scan_all(c, have->name, &p->in_the_way);
	}
	const size_t known = p->have.count;
	for (size_t i = 0; i < p->in_the_way.count; i++) {
		const struct copy_file *f = &p->in_the_way.items[i];
		if (!copy_files_find(&(struct copy_files){.items = p->have.items, .count = known},
				     f->name))
			copy_files_add(&p->have, f->name, f);
	}
	if (p->have.count > known)
		copy_files_sort(&p->have);
	return status;
}

int copy_plan_make(const struct copy *c, const struct copy_source *s, bool force,
		   struct copy_plan *p)
{
	p->foreign = c->origin && c->origin != s->origin;
	copy_files_update(&p->have, &c->good);
	copy_files_update(&p->have, &c->base);
	copy_files_update(&p->have, &s->files);
	int status = copy_local_look(c, &p->have);
	if (status == CTL_DONE)
		status = plan_find_in_the_way(c, s, force, p);
	for (size_t i = 0; i < p->have.count && status == CTL_DONE; i++) {
		const struct copy_file *have = &p->have.items[i];
		plan_name(c, p, have, copy_files_find(&s->files, have->name), force);
	}
	return status;
}

void copy_plan_free(struct copy_plan *p)
{
	copy_files_free(&p->have);
	copy_files_free(&p->edits);
	copy_files_free(&p->changes);
	copy_files_free(&p->conflicts);
	copy_files_free(&p->in_the_way);
	copy_files_free(&p->before);
	copy_files_free(&p->after);
}
