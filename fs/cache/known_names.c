/* known_names.c: finds what has changed when the change events were lost. It lists, in the store,
 * each directory that the kernel knows, and makes up an event for each newer entry. Deleted names
 * are found in the inodes' own lists. */
#include "fs/cache/known_names.h"

#include "fs/cache/entry.h"
#include "fs/fuse/connection.h"

#include <stdlib.h>

/* Directories are listed in batches of this size, so that the store's lock is held briefly. */
#define NAMES_AT_ONCE 256u

struct visit {
	struct fs *fs;
	uint64_t since;
	void (*fn)(void *ctx, const struct mvcc_event *e);
	void *ctx;
};

/* Reports a made-up put event if the entry has changed after the revision v->since. */
static void known_names_visit_name(const struct visit *v, struct inode *dir, const char *name)
{
	struct record r = {0};

	if (entry_get(v->fs, dir, name, &r) == 0 && file_version_of(&r) > v->since)
		v->fn(v->ctx, &(struct mvcc_event){.type = MVCC_EVENT_PUT,
						   .mode = r.mode,
						   .ino = r.ino,
						   .rev = {file_version_of(&r), 0},
						   .key = r.key});
	record_done(&r);
}

static void known_names_visit_dir(const struct visit *v, struct inode *dir)
{
	char key[INODE_KEY_SIZE];
	struct writer after = {0};
	int size = entry_key(v->fs, dir, NULL, key);

	for (bool more = size >= 0; more;) {
		struct mvcc_list list = {0};
		struct writer last = {0};
		int error = mvcc_list_part(v->fs->mvcc, (struct span){key, (size_t)size}, 0,
					   span_of_writer(&after), NAMES_AT_ONCE, &list, &last);
		for (size_t i = 0; i < list.count; i++)
			known_names_visit_name(v, dir, list.names[i].name);
		mvcc_list_done(&list);
		writer_free(&after);
		after = last;
		more = !error && after.size > 0;
	}
	writer_free(&after);
}

void known_names_changed(struct fs *fs, uint64_t since,
			 void (*fn)(void *ctx, const struct mvcc_event *e), void *ctx)
{
	const struct visit v = {fs, since, fn, ctx};
	struct inode **live;
	size_t count = inodes_live(&fs->inodes, &live);

	for (size_t i = 0; i < count; i++) {
		if (live[i]->kind == INODE_DIR && !live[i]->dir.unhashed)
			known_names_visit_dir(&v, live[i]);
		inode_put(&fs->inodes, live[i]);
	}
	free(live);
}

/* Drops the dentry `name` in `dir`, unless a file has that name now, and releases `dir`. */
static void drop_if_deleted(struct fs *fs, struct inode *dir, const char *name)
{
	if (!entry_is_taken(fs, dir, name))
		connection_expire_entry(fs, inode_id(&fs->inodes, dir), name, DENTRY_DROP);
	inode_put(&fs->inodes, dir);
}

void known_names_drop_deleted(struct fs *fs, const struct inode *n)
{
	struct writer list = {0};

	inode_copy_names(&fs->inodes, n, &list);
	struct reader names = reader_over(list.data, list.size);
	for (struct inode_place place; inode_next_name(&names, &place);) {
		struct inode **dirs;
		const size_t count = inodes_of_dir(&fs->inodes, place.dir, &dirs);
		for (size_t i = 0; i < count; i++)
			drop_if_deleted(fs, dirs[i], place.name);
		free(dirs);
	}
	writer_free(&list);
}
