#include "fs/directory.h"

#include "fs/revision.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct directory *directory_open(struct fs *fs, struct inode *n)
{
	struct directory *d = calloc(1, sizeof(*d));

	if (!d)
		abort();
	d->inode = n;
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
	mvcc_list_done(&d->list);
	free(d->versions);
	writer_clear(&d->created);
	d->list = (struct mvcc_list){0};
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
	writer_free(&d->created);
	inode_put(&fs->inodes, d->inode);
	pthread_mutex_destroy(&d->lock);
	free(d);
}

void directories_drop(struct fs *fs)
{
	while (fs->directories)
		directory_close(fs, fs->directories);
}

/* Files that programs on this mount are making. Asked for before the store's, which may have one of them by then. */
static void add_created(struct fs *fs, struct directory *d)
{
	struct inode **changed;
	size_t count = inodes_changed(&fs->inodes, &changed);

	for (size_t i = 0; i < count; i++) {
		inode_created_name(&fs->inodes, changed[i], d->inode, &d->created);
		inode_put(&fs->inodes, changed[i]);
	}
	free(changed);
}

static int compare(const void *name, const void *listed)
{
	return strcmp(name, ((const struct mvcc_name *)listed)->name);
}

/* The next name of those from *at on that the store does not have; NULL at the end. */
static const char *next_created(const struct directory *d, size_t *at, uint64_t *ino)
{
	while (*at < d->created.size) {
		const char *name = (const char *)d->created.data + *at + sizeof(*ino);
		memcpy(ino, d->created.data + *at, sizeof(*ino));
		*at += sizeof(*ino) + strlen(name) + 1;
		if (!d->list.count || !bsearch(name, d->list.names, d->list.count, sizeof(*d->list.names), compare))
			return name;
	}
	return NULL;
}

static int fill_live(struct fs *fs, struct directory *d)
{
	char key[INODE_KEY_SIZE];
	int size = inode_key(&fs->inodes, d->inode, NULL, key, &d->parent_ino);

	if (size < 0)
		return size;
	add_created(fs, d);
	return mvcc_list(fs->mvcc, (struct span){key, (size_t)size}, 0, &d->list);
}

int directory_fill(struct fs *fs, struct directory *d)
{
	struct inode *n = d->inode;
	int error;

	empty(d);
	if (n->kind == INODE_VERSIONS)
		error = revision_list(fs, n, &d->versions, &d->versions_count);
	else if (n->kind == INODE_PAST)
		error = mvcc_list(fs->mvcc, (struct span){n->key, n->key_size}, n->rev, &d->list);
	else
		error = fill_live(fs, d);
	d->filled = !error;
	return error;
}

static bool version_entry(const struct directory *d, size_t index, char text[32], const char **name, struct stat *st)
{
	if (index >= d->versions_count)
		return false;
	snprintf(text, 32, "%" PRIu64, d->versions[index].rev.main);
	*name = text;
	st->st_ino = attr_ino(d->inode->number, d->versions[index].rev.main);
	st->st_mode = 0; /* whatever it was then */
	return true;
}

static bool created_entry(const struct directory *d, size_t index, const char **name, struct stat *st)
{
	size_t at = 0;
	uint64_t ino = 0;

	do {
		*name = next_created(d, &at, &ino);
	} while (*name && index-- > 0);
	*st = (struct stat){.st_mode = S_IFREG, .st_ino = ino};
	return *name != NULL;
}

bool directory_entry(const struct directory *d, size_t index, char text[32], const char **name, struct stat *st)
{
	const struct inode *n = d->inode;

	*st = (struct stat){.st_mode = S_IFDIR};
	if (index < 2) {
		uint64_t ino = index == 1 && d->parent_ino ? d->parent_ino : n->ino;
		*name = index ? ".." : ".";
		st->st_ino = attr_ino(ino ? ino : n->number, n->rev);
		return true;
	}
	index -= 2;
	if (n->kind == INODE_VERSIONS)
		return version_entry(d, index, text, name, st);
	if (index >= d->list.count)
		return created_entry(d, index - d->list.count, name, st);
	*name = d->list.names[index].name;
	st->st_ino = attr_ino(d->list.names[index].ino, n->rev);
	st->st_mode = d->list.names[index].mode;
	return true;
}
