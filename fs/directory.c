#include "fs/directory.h"

#include "fs/revision.h"

#include <errno.h>
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Names that are read from the store at a time. */
#define PART_NAMES 64u
/* A directory can be renamed between two looks at it. */
#define LOOKS_MAX 8

struct directory *directory_open(struct fs *fs, struct inode *n, uint32_t uid)
{
	struct directory *d = calloc(1, sizeof(*d));

	if (!d)
		abort();
	if (!budget_take(&fs->open_budget, &d->part, uid, DIRECTORY_COST)) {
		free(d);
		return NULL;
	}
	d->inode = n;
	d->uid = uid;
	pthread_mutex_init(&d->lock, NULL);
	inode_hold(&fs->inodes, n);
	pthread_mutex_lock(&fs->open_lock);
	d->next = fs->directories;
	d->at = &fs->directories;
	if (d->next)
		d->next->at = &d->next;
	fs->directories = d;
	pthread_mutex_unlock(&fs->open_lock);
	return d;
}

static void empty(struct directory *d)
{
	mvcc_list_done(&d->created);
	free(d->versions);
	writer_free(&d->key);
	writer_free(&d->start.after);
	writer_free(&d->end.after);
	d->start.index = d->end.index = 0;
	d->versions = NULL;
	d->versions_count = 0;
	d->filled = false;
}

void directory_close(struct fs *fs, struct directory *d)
{
	pthread_mutex_lock(&fs->open_lock);
	*d->at = d->next;
	if (d->next)
		d->next->at = d->at;
	pthread_mutex_unlock(&fs->open_lock);
	empty(d);
	budget_count(&fs->open_budget, &d->part, d->part.uid, 0);
	inode_put(&fs->inodes, d->inode);
	pthread_mutex_destroy(&d->lock);
	free(d);
}

void directories_drop(struct fs *fs)
{
	while (fs->directories)
		directory_close(fs, fs->directories);
}

static struct span span_of(const struct writer *w)
{
	return (struct span){w->size ? (const void *)w->data : "", w->size};
}

static void set_text(struct writer *w, const void *data, size_t size)
{
	writer_clear(w);
	writer_raw(w, data, size);
}

static int by_name(const void *a, const void *b)
{
	return strcmp(((const struct mvcc_name *)a)->name, ((const struct mvcc_name *)b)->name);
}

static bool is_stored(struct fs *fs, struct inode *dir, const char *name)
{
	char key[INODE_KEY_SIZE];
	int size = inode_key(&fs->inodes, dir, name, key, NULL);
	uint64_t ino;
	struct rev stored;

	return size >= 0 && mvcc_look(fs->mvcc, (struct span){key, (size_t)size}, &ino, &stored) == 0;
}

/* Lists the files that programs on this mount are making. Call it before the revision is chosen,
 * so that a file that is published meanwhile is not missed. Returns the memory that it takes. */
static size_t list_created(struct fs *fs, struct directory *d)
{
	struct inode **changed;
	struct writer text = {0}, names = {0};
	size_t count = inodes_changed(&fs->inodes, &changed);

	for (size_t i = 0; i < count; i++) {
		inode_created_name(&fs->inodes, changed[i], d->inode, &text);
		inode_put(&fs->inodes, changed[i]);
	}
	free(changed);
	for (size_t at = 0; at < text.size;) {
		struct mvcc_name n = {.mode = S_IFREG, .name = (const char *)text.data + at + sizeof(n.ino)};
		memcpy(&n.ino, text.data + at, sizeof(n.ino));
		at += sizeof(n.ino) + strlen(n.name) + 1;
		if (!is_stored(fs, d->inode, n.name))
			writer_raw(&names, &n, sizeof(n));
	}
	d->created = (struct mvcc_list){(void *)names.data, names.size / sizeof(struct mvcc_name), text.data};
	if (d->created.count)
		qsort(d->created.names, d->created.count, sizeof(struct mvcc_name), by_name);
	return text.capacity + names.capacity;
}

static bool is_created(const struct directory *d, const struct mvcc_name *n)
{
	return d->created.count && bsearch(n, d->created.names, d->created.count, sizeof(*n), by_name);
}

/* Chooses the present revision. The listing is that of the directory which was opened, wherever it
 * is by now. Another directory in its place may be closed to the reader. */
static int find_live(struct fs *fs, struct directory *d)
{
	char key[INODE_KEY_SIZE];
	int size = inode_key(&fs->inodes, d->inode, NULL, key, &d->parent_ino);

	for (int looks = 0; size >= 0 && looks < LOOKS_MAX; looks++) {
		struct record r = {0};
		uint64_t rev = mvcc_revision(fs->mvcc);
		int error = mvcc_get(fs->mvcc, (struct span){key, (size_t)size}, rev, &r);
		bool same = !error && r.ino == d->inode->ino;
		record_done(&r);
		if (same) {
			d->rev = rev;
			set_text(&d->key, key, (size_t)size);
			return 0;
		}
		if (error == -EIO)
			return error;
		if (size > 0)
			size = mvcc_key_of(fs->mvcc, d->inode->ino, key);
	}
	return size < 0 ? size : -ESTALE;
}

int directory_fill(struct fs *fs, struct directory *d)
{
	struct inode *n = d->inode;
	size_t bytes = 0;
	int error = 0;

	empty(d);
	if (n->kind == INODE_VERSIONS) {
		error = revision_list(fs, n, &d->versions, &d->versions_count);
		bytes = d->versions ? malloc_usable_size(d->versions) : 0;
	} else if (n->kind == INODE_PAST) {
		d->rev = n->rev;
		set_text(&d->key, n->key, n->key_size);
	} else {
		bytes = list_created(fs, d);
		error = find_live(fs, d);
	}
	if (!error && !budget_take(&fs->open_budget, &d->part, d->uid, DIRECTORY_COST + d->key.capacity + bytes))
		error = -ENOMEM;
	if (error)
		empty(d);
	d->filled = !error;
	return error;
}

/* One directory_read on its way. */
struct reading {
	struct directory *d;
	size_t index; /* of the next entry to be given */
	directory_take *take;
	void *ctx;
	bool full;
};

static void give(struct reading *r, const char *name, uint64_t ino, uint64_t rev, mode_t mode)
{
	const struct stat st = {.st_ino = attr_ino(ino, rev), .st_mode = mode};

	r->full = !r->take(r->ctx, name, &st, (off_t)r->index + 1);
	r->index += !r->full;
}

static void give_versions(struct reading *r)
{
	const struct directory *d = r->d;
	char text[32];

	while (!r->full && r->index - 2 < d->versions_count) {
		uint64_t rev = d->versions[r->index - 2].rev.main;
		snprintf(text, sizeof(text), "%" PRIu64, rev);
		give(r, text, d->inode->number, rev, 0); /* whatever type it had then */
	}
}

static void set_place(struct directory_place *p, const struct directory_place *to)
{
	p->index = to->index;
	set_text(&p->after, to->after.data, to->after.size);
}

/* Moves d->end over the names, and gives those from the stored name number `wanted` on. */
static void give_part(struct reading *r, const struct mvcc_list *part, size_t wanted)
{
	struct directory *d = r->d;

	for (const struct mvcc_name *n = part->names; n < part->names + part->count; n++) {
		if (is_created(d, n))
			continue;
		if (d->end.index == wanted)
			set_place(&d->start, &d->end);
		if (d->end.index >= wanted)
			give(r, n->name, n->ino, d->inode->rev, n->mode);
		if (r->full)
			return;
		d->end.index++;
		set_text(&d->end.after, n->name, strlen(n->name));
	}
}

static int give_stored(struct fs *fs, struct reading *r)
{
	struct directory *d = r->d;
	size_t wanted = r->index - 2 - d->created.count;
	struct writer last = {0};
	int error = 0;

	if (wanted < d->end.index)
		set_place(&d->end, wanted < d->start.index ? &(struct directory_place){0} : &d->start);
	for (bool more = true; more && !error && !r->full;) {
		struct mvcc_list part = {0};
		writer_clear(&last);
		error = mvcc_list_part(fs->mvcc, span_of(&d->key), d->rev, span_of(&d->end.after), PART_NAMES, &part, &last);
		if (error == -ENODATA && d->inode->kind == INODE_DIR) {
			error = find_live(fs, d);
		} else if (!error) {
			give_part(r, &part, wanted);
			more = last.size > 0;
			if (more && !r->full)
				set_text(&d->end.after, last.data, last.size);
		}
		mvcc_list_done(&part);
	}
	writer_free(&last);
	return error;
}

bool directory_is_near(const struct directory *d, size_t index)
{
	size_t before = 2 + d->created.count;

	if (d->inode->kind == INODE_VERSIONS || index <= before)
		return true;
	return index - before >= d->start.index && index - before <= d->end.index;
}

int directory_read(struct fs *fs, struct directory *d, size_t index, directory_take *take, void *ctx)
{
	const struct inode *n = d->inode;
	struct reading r = {.d = d, .index = index, .take = take, .ctx = ctx};

	while (!r.full && r.index < 2) {
		uint64_t ino = r.index == 1 && d->parent_ino ? d->parent_ino : n->ino;
		give(&r, r.index ? ".." : ".", ino ? ino : n->number, n->rev, S_IFDIR);
	}
	if (n->kind == INODE_VERSIONS) {
		give_versions(&r);
		return 0;
	}
	while (!r.full && r.index - 2 < d->created.count) {
		const struct mvcc_name *created = &d->created.names[r.index - 2];
		give(&r, created->name, created->ino, 0, created->mode);
	}
	return r.full ? 0 : give_stored(fs, &r);
}
