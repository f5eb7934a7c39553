/* Lists the children of a directory and the hard links of an inode. */
#include "base/alloc.h"
#include "base/assertion.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* A directory entry that was found in the index and will be part of the listing. */
struct found {
	struct index_view view;
	size_t name; /* The offset of the entry's name in the listing's `text` buffer. */
	uint32_t size;
};

struct listing {
	uint64_t bound; /* The revision that is listed. */
	struct found *found;
	size_t count;
	size_t capacity;
	struct writer text;
	/* The number of entries whose inode number and type must be read from their records. */
	size_t unknown;
	/* The number of children that may still be visited under the caller's limit. */
	size_t left;
	/* The name of the child at which the listing reached that limit. */
	struct writer last;
};

/* Adds a child if it exists at the listed revision. Returns true at the visit limit, and then saves
 * the name in l->last for the next call to resume from. */
static bool add_child(void *ctx, const struct index_node *n, struct span name)
{
	struct listing *l = ctx;
	struct index_view view;
	ASSERT(l->left > 0);
	if (--l->left == 0)
		writer_raw(&l->last, name.data, name.size);
	if (!index_view_at(n, l->bound, &view))
		return l->left == 0;
	ARRAY_RESERVE(l->found, l->capacity, l->count + 1);
	l->unknown += !view.known;
	l->found[l->count++] = (struct found){view, l->text.size, (uint32_t)name.size};
	char *copy = writer_reserve(&l->text, name.size + 1);
	span_copy_string(copy, name);
	return l->left == 0;
}

/* Fills in the inode number and type of a directory entry from its record, if the in-memory index
 * lacks them. The index caches them only for a key's newest version. */
static int complete_view(struct mvcc *m, struct span dir, struct span name, uint64_t bound,
			 struct index_view *view)
{
	char key[MVCC_KEY_MAX + 1];
	struct record r;
	if (view->known)
		return 0;
	int error = mvcc_load(m, mark_rev(view->mark), bound, &r);
	/* A sweep may just have deleted this update of a directory's times. */
	if (error == -ENODATA) {
		const size_t skip = dir.size > 0 ? dir.size + 1 : 0;
		span_copy(key, dir);
		key[dir.size] = '/';
		span_copy(key + skip, name);
		error = mvcc_get(m, (struct span){key, skip + name.size}, bound, &r);
	}
	if (error)
		return error;
	view->ino = r.ino;
	view->type = r.mode & S_IFMT;
	view->known = true;
	record_done(&r);
	return 0;
}

/* Resolves `rev_main` (0 is the newest) into *bound, and checks that `dir` is a directory then. */
static int check_listed_dir(struct mvcc *m, struct span dir, uint64_t rev_main, uint64_t *bound)
{
	struct index_view view;
	mvcc_lock_shared(m);
	int error = mvcc_resolve_revision(m, rev_main, bound);
	if (!error) {
		const struct index_node *n = index_find(&m->index, dir);
		if (!n || !index_view_at(n, *bound, &view))
			error = -ENOENT;
		if (cuts_hide_key(&m->cuts, dir, *bound))
			error = -ENODATA;
	}
	mvcc_unlock_shared(m);
	if (!error)
		error = complete_view(m, (struct span){0}, dir, *bound, &view);
	return error ? error : S_ISDIR(view.type) ? 0 : -ENOTDIR;
}

/* Builds the result, which takes ownership of the buffer of names. */
static void listing_finish(struct listing *l, struct mvcc_list *out)
{
	struct mvcc_name *names = xreallocarray(NULL, l->count + 1, sizeof *names);
	for (size_t i = 0; i < l->count; i++) {
		const struct found *f = &l->found[i];
		names[i] = (struct mvcc_name){f->view.ino, f->view.type, f->size,
					      (const char *)l->text.data + f->name};
	}
	*out = (struct mvcc_list){names, l->count, l->text.data};
	l->text = (struct writer){0};
}

int mvcc_list_part(struct mvcc *m, struct span dir, uint64_t rev_main, struct span after,
		   size_t limit, struct mvcc_list *out, struct writer *last)
{
	ASSERT(limit > 0);
	struct listing l = {.left = limit};
	uint64_t bound;
	int error = check_listed_dir(m, dir, rev_main, &l.bound);
	if (error)
		return error;
	mvcc_lock_shared(m);
	error = mvcc_resolve_revision(m, l.bound, &bound); /* Compacted meanwhile? */
	if (!error && cuts_hide_entries(&m->cuts, dir, l.bound))
		error = -ENODATA;
	if (!error)
		index_children(&m->index, dir, after, l.bound, add_child, &l);
	mvcc_unlock_shared(m);
	for (size_t i = 0; i < l.count && l.unknown > 0 && !error; i++)
		error = complete_view(m, dir,
				      writer_span(&l.text, l.found[i].name, l.found[i].size),
				      l.bound, &l.found[i].view);
	if (!error)
		listing_finish(&l, out);
	if (!error && last)
		writer_raw(last, l.last.data, l.last.size);
	writer_free(&l.last);
	free(l.found);
	writer_free(&l.text);
	return error;
}

int mvcc_list(struct mvcc *m, struct span dir, uint64_t rev_main, struct mvcc_list *out)
{
	int error;
	/* The newest revision may become old and get compacted during the listing. In that case,
	 * retry at the revision that is now the newest. */
	do {
		error = mvcc_list_part(m, dir, rev_main, (struct span){0}, SIZE_MAX, out, NULL);
	} while (error == -ENODATA && rev_main == MVCC_NEWEST);
	return error;
}

void mvcc_list_done(struct mvcc_list *l)
{
	free(l->names);
	free(l->memory);
	*l = (struct mvcc_list){0};
}

/* Builds the list of a file's hard links from their index nodes. Needs the store's lock. */
static void copy_names(struct index_node *const *nodes, size_t count, struct mvcc_list *out)
{
	struct writer text = {0};
	struct mvcc_name *names = xcalloc(count, sizeof *names);
	for (size_t i = 0; i < count; i++) {
		writer_raw(&text, nodes[i]->key, nodes[i]->key_size);
		writer_u8(&text, 0);
	}
	const char *at = (const char *)text.data;
	for (size_t i = 0; i < count; at += nodes[i++]->key_size + 1u)
		names[i] = (struct mvcc_name){nodes[i]->ino,
					      (uint32_t)(nodes[i]->bits & NODE_TYPE) << 12,
					      nodes[i]->key_size, at};
	*out = (struct mvcc_list){names, count, text.data};
}

int mvcc_names_of(struct mvcc *m, uint64_t ino, struct mvcc_list *out)
{
	size_t count;
	mvcc_lock_shared(m);
	struct index_node *const *nodes = ino_index_names(&m->index.inodes, ino, &count);
	if (count > 0)
		copy_names(nodes, count, out);
	mvcc_unlock_shared(m);
	return count > 0 ? 0 : -ENOENT;
}

static bool stop_at_live(void *ctx, const struct index_node *n, struct span name)
{
	(void)name;
	*(bool *)ctx = index_node_live(n);
	return *(bool *)ctx;
}

/* Checking the directory's direct children is enough, because a deeper key can exist only if its
 * parent directory exists. */
bool mvcc_has_children(struct mvcc *m, struct span dir)
{
	bool live = false;
	mvcc_lock_shared(m);
	index_children(&m->index, dir, (struct span){0}, INDEX_NOW, stop_at_live, &live);
	mvcc_unlock_shared(m);
	return live;
}
