/* dentry.c: tracks the name under which the kernel caches an inode (its dentry). When a directory
 * moves, it "leaves" its old name, which the daemon must then expire in the kernel's cache. That is
 * needed if the kernel got the name (named_ns) after the directory last left one (left_ns). */
#include "fs/inode/inode.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct entry_id entry_id_of(uint64_t dir, struct span name)
{
	/* The key is fixed, because a digest outlives the daemon. A CRC would let a user construct
	 * a name with the same digest as another user's file. */
	static const uint8_t key[crypto_shorthash_KEYBYTES];
	struct entry_id id = {.dir = dir};

	crypto_shorthash((uint8_t *)&id.name_digest, name.data, name.size, key);
	return id;
}

void inode_note_name(struct inode *n, const struct inode *parent, const char *name)
{
	const struct entry_id id = entry_id_of(parent->ino, span_of_string(name));

	n->dentry.name_hash = inode_name_hash(parent, name);
	n->dentry.dir = id.dir;
	n->dentry.name_digest = id.name_digest;
}

struct entry_id inode_entry(const struct inode *n)
{
	return (struct entry_id){n->dentry.dir, n->dentry.name_digest};
}

bool inode_next_name(struct reader *names, struct inode_place *out)
{
	out->dir = reader_u64(names);
	return reader_text(names, out->name, sizeof(out->name));
}

static bool is_listed(const struct writer *list, uint64_t dir, const char *name)
{
	struct reader names = reader_over(list->data, list->size);

	for (struct inode_place place; inode_next_name(&names, &place);)
		if (place.dir == dir && strcmp(place.name, name) == 0)
			return true;
	return false;
}

static void drop_oldest_names(struct writer *list)
{
	struct reader names = reader_over(list->data, list->size);
	struct inode_place dropped;

	while (reader_left(&names) > INODE_NAMES_BYTES_MAX)
		inode_next_name(&names, &dropped);
	const size_t left = reader_left(&names);
	memmove(list->data, list->data + list->size - left, left);
	list->size = left;
}

void inode_add_name(struct inodes *t, struct inode *n, uint64_t dir, const char *name)
{
	if (!t->lists_names || n->kind != INODE_FILE)
		return;
	pthread_mutex_lock(&t->lock);
	if (!is_listed(&n->names, dir, name)) {
		writer_u64(&n->names, dir);
		writer_string(&n->names, name);
		drop_oldest_names(&n->names);
		inode_observe(t, n);
	}
	pthread_mutex_unlock(&t->lock);
}

void inode_copy_names(struct inodes *t, const struct inode *n, struct writer *out)
{
	pthread_mutex_lock(&t->lock);
	writer_set(out, n->names.data, n->names.size);
	pthread_mutex_unlock(&t->lock);
}

void inode_begin_rename(struct inodes *t, struct inode *n, const struct inode *parent,
			const char *name)
{
	struct inode_place *to = xmalloc(sizeof(*to));

	to->dir = parent->ino;
	snprintf(to->name, sizeof(to->name), "%s", name);
	pthread_mutex_lock(&t->lock);
	free(n->dir.renamed_to);
	n->dir.renamed_to = to;
	pthread_mutex_unlock(&t->lock);
}

void inode_end_rename(struct inodes *t, struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	if (n->dir.expiring)
		n->dentry.named_ns = clock_mono_ns(); /* The kernel moved the dentry. */
	free(n->dir.renamed_to);
	n->dir.renamed_to = NULL;
	t->moves++;
	pthread_mutex_unlock(&t->lock);
}

bool inode_destination(struct inodes *t, const struct inode *n, struct inode_place *out)
{
	pthread_mutex_lock(&t->lock);
	bool renaming = n->dir.renamed_to;
	if (renaming)
		*out = *n->dir.renamed_to;
	pthread_mutex_unlock(&t->lock);
	return renaming;
}

void inode_place(struct inodes *t, const struct inode *n, struct inode_place *out)
{
	pthread_mutex_lock(&t->lock);
	out->dir = n->parent ? n->parent->ino : 0;
	snprintf(out->name, sizeof(out->name), "%s", n->parent ? n->name : "");
	pthread_mutex_unlock(&t->lock);
}

/* Writes `start`, followed by the names from below `top` down to `n`, which are first collected at
 * the buffer's end. Returns the length, or -ENAMETOOLONG. The caller holds the table's lock. */
static int path_below(const struct inode *top, const char *start, const struct inode *n,
		      char path[INODE_KEY_SIZE])
{
	size_t at = INODE_KEY_SIZE, size = strlen(start);

	for (; n != top && n->parent; n = n->parent) {
		size_t length = strlen(n->name);
		if (size + length + 2 > at)
			return -ENAMETOOLONG;
		at -= length + 1;
		path[at] = '/';
		memcpy(path + at + 1, n->name, length);
	}
	memmove(path + size, path + at, INODE_KEY_SIZE - at);
	memcpy(path, start, size);
	size += INODE_KEY_SIZE - at;
	path[size] = '\0';
	return (int)size;
}

/* Returns a reference to the parent if the kernel may cache `place`, which must then be expired. */
struct inode *inode_note_moved_away(struct inodes *t, struct inode *n,
				    const struct inode_place *place)
{
	char path[INODE_KEY_SIZE];
	struct inode *parent = NULL;

	pthread_mutex_lock(&t->lock);
	if (n->dentry.named_ns > n->dir.left_ns && !n->dir.gone && n->parent->ino == place->dir &&
	    strcmp(n->name, place->name) == 0) {
		parent = n->parent;
		parent->refs++;
		free(n->dir.left_path);
		n->dir.left_path = path_below(&t->root, "", n, path) < 0 ? NULL : xstrdup(path);
		n->dir.expiring++;
		n->dir.left_ns = clock_mono_ns();
		t->moves++;
		inode_observe(t, n);
	}
	pthread_mutex_unlock(&t->lock);
	return parent;
}

void inode_expired(struct inodes *t, struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	ASSERT(n->dir.expiring > 0);
	n->dir.expired_ns = clock_mono_ns();
	n->dir.graces++;
	n->dir.expiring--;
	inode_observe(t, n);
	pthread_mutex_unlock(&t->lock);
}

void inode_end_grace(struct inode *n)
{
	n->dir.grace_ended_ns = clock_mono_ns();
	n->dir.graces--;
}

int inode_path(struct inodes *t, const struct inode *n, char path[INODE_KEY_SIZE])
{
	pthread_mutex_lock(&t->lock);
	int size = path_below(&t->root, "", n, path);
	pthread_mutex_unlock(&t->lock);
	return size;
}

/* Writes the path that `n` had before `left`, which is `n` or above it, left its name. */
int inode_former_path(struct inodes *t, const struct inode *n, const struct inode *left,
		      char path[INODE_KEY_SIZE])
{
	pthread_mutex_lock(&t->lock);
	const char *start = left->dir.left_path;
	int size = start ? path_below(left, start, n, path) : -ENAMETOOLONG;
	pthread_mutex_unlock(&t->lock);
	return size;
}

/* Clears moved_by if it is `thread` + 1, because the move by that thread's LOOKUP has worked. */
void inode_note_reached(struct inode *n, pid_t thread)
{
	if (n->dir.moved_by == thread + 1)
		n->dir.moved_by = 0;
}

bool inode_has_name(struct inodes *t, const struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	bool has = n->dir.found;
	pthread_mutex_unlock(&t->lock);
	return has;
}

struct inode *inode_parent(struct inodes *t, struct inode *n)
{
	pthread_mutex_lock(&t->lock);
	struct inode *parent = n->parent;
	if (parent)
		parent->refs++;
	pthread_mutex_unlock(&t->lock);
	return parent;
}

void inode_note_notified(struct inode *n, uint64_t revision)
{
	uint64_t before = n->dentry.notified_revision;

	while (before < revision &&
	       !atomic_compare_exchange_weak(&n->dentry.notified_revision, &before, revision))
		;
}
