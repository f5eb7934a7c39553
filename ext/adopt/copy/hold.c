/* Finds the local edits that `--edits publish` "holds" back as likely accidents: a file that is
 * suddenly empty, or an adopted directory (a `top`) that was replaced, as by a reinstalled package.
 * `base` lists the files that were last in sync. No hold is stored: each follows from the local
 * files, and from COPY_DIRECTORIES, a list (files.c) of the adopted directories and their direct
 * subdirectories. So a hold survives a reboot, and needs no service to witness its cause. */
#include "ext/adopt/copy/hold.h"

#include "base/shell_word.h"
#include "ext/adopt/copy/local.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

/* Sets the mode and the identity of an existing directory, and returns its birth time in seconds,
 * or 0. The identity is that time, or else the inode's number and generation. Device numbers change
 * at a reboot, and on overlayfs inode numbers do too. */
static int64_t read_identity(struct copy_file *f, bool first_time)
{
	char inside[PATH_MAX + 1];
	struct statx st = {0};

	snprintf(inside, sizeof(inside), "%s/", f->path);
	const int fd = copy_local_parent(inside, NULL);
	if (fd < 0)
		return 0;
	statx(fd, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &st);
	const int64_t born_s = st.stx_btime.tv_sec;
	/* overlayfs changes the birth time at the first write (copy-up), so cause that now. */
	if (first_time && fchown(fd, COPY_UNKNOWN_ID, COPY_UNKNOWN_ID) == 0)
		statx(fd, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &st);
	uint64_t identity[] = {(uint64_t)st.stx_btime.tv_sec, st.stx_btime.tv_nsec};
	if (!(st.stx_mask & STATX_BTIME)) {
		identity[0] = st.stx_ino;
		ioctl(fd, FS_IOC_GETVERSION, &identity[1]);
	}
	close(fd);
	f->mode = S_IFREG; /* Comparisons ignore the digest of an S_IFDIR. */
	memcpy(f->digest, identity, sizeof(identity));
	return born_s;
}

/* Lists the directories as recorded, and as they are. One without a record, as in a copy of version
 * 0.7.0, is the original unless it is younger than the index. Returns true if all had a record. */
static bool list_directories(const struct copy *c, struct copy_files *known, struct copy_files *now)
{
	struct copy_files recorded = {0};
	struct writer bytes = {0};
	struct stat index = {0};
	bool complete = true;

	const int error = copy_record_read(c, COPY_DIRECTORIES, &bytes);
	struct reader r = reader_over(bytes.data, error ? 0 : bytes.size);
	copy_files_decode(&r, &recorded);
	fstatat(c->fd, COPY_INDEX, &index, 0);
	for (size_t i = 0; i < c->base.count && c->options.edits == EDITS_PUBLISH; i++) {
		const char *path = c->base.items[i].path;
		if (!S_ISDIR(c->base.items[i].mode) ||
		    strchr(path_below(copy_top(&c->options, path), path), '/'))
			continue;
		const struct copy_file *was = copy_files_find(&recorded, path);
		struct copy_file *f = copy_files_add(now, path, NULL);
		const bool younger = read_identity(f, !was && c->locked) > index.st_mtime;
		copy_files_add(known, path, was || younger ? was : f);
		complete &= was != NULL;
	}
	copy_files_free(&recorded);
	writer_free(&bytes);
	return complete;
}

/* Returns true if `top` itself was created again, or most of its subdirectories and at least two.
 * Both lists come from list_directories, so they have the same paths. */
bool copy_hold_is_replaced(const struct copy_files *known, const struct copy_files *now,
			   const char *top)
{
	size_t all = 0, recreated = 0;

	for (size_t i = 0; i < now->count; i++) {
		const char *below = path_below(top, now->items[i].path);
		if (!below || !below[0])
			continue;
		all++;
		recreated +=
			now->items[i].mode && !copy_file_same(&known->items[i], &now->items[i]);
	}
	return !copy_file_same(copy_files_find(known, top), copy_files_find(now, top)) ||
	       (recreated >= 2 && 2 * recreated > all);
}

size_t copy_hold_find(const struct copy *c, const struct copy_files *shared,
		      const struct copy_files *edits, struct copy_files *held, struct error *why)
{
	struct copy_files known = {0}, now = {0};
	size_t count = 0;

	list_directories(c, &known, &now);
	for (size_t i = 0; i < edits->count && c->options.edits == EDITS_PUBLISH; i++) {
		const struct copy_file *f = &edits->items[i];
		const struct copy_file *there = copy_files_find(shared, f->path);
		const char *top = copy_top(&c->options, f->path);
		if (copy_hold_is_replaced(&known, &now, top))
			error_set(why,
				  "%s was removed or replaced; to restore it: tallyctl pull %s "
				  "--force; to send it to all machines: tallyctl publish %s",
				  top, shell_word(top).text, shell_word(top).text);
		else if (S_ISREG(f->mode) && f->size == 0 && there && there->size > 0)
			error_set(why, "%s is now empty; if that is intended: tallyctl publish %s",
				  f->path, shell_word(f->path).text);
		else
			continue;
		count++;
		if (held)
			copy_files_add(held, f->path, NULL);
	}
	copy_files_free(&known);
	copy_files_free(&now);
	return count;
}

/* Returns true if each file of `some` below `top` is the same in `others`. */
static bool all_match(const struct copy *c, const struct copy_files *some,
		      const struct copy_files *others, const char *top)
{
	for (size_t i = 0; i < some->count; i++) {
		const struct copy_file *f = &some->items[i];
		if (path_below(top, f->path) && !copy_excludes(&c->options, f->path) &&
		    !copy_file_same(f, copy_files_find(others, f->path)))
			return false;
	}
	return true;
}

/* Records the directories. A replaced `top` keeps its old record, and so its hold, until its files
 * equal `base` again. */
void copy_hold_update(const struct copy *c)
{
	struct copy_files known = {0}, now = {0}, local = {0};
	struct writer bytes = {0};
	bool changed = !list_directories(c, &known, &now);

	for (const char *const *top = c->options.paths; *top; top++) {
		/* Scan again, because a reinstall may have followed the caller's scan. */
		const bool is_released =
			!all_match(c, &now, &known, *top) &&
			copy_local_scan(&c->options, &c->base, &local, NULL) == 0 &&
			all_match(c, &local, &c->base, *top) &&
			all_match(c, &c->base, &local, *top);
		for (size_t i = 0; i < now.count; i++)
			if (!is_released && path_below(*top, now.items[i].path)) {
				now.items[i].mode = known.items[i].mode;
				memcpy(now.items[i].digest, known.items[i].digest,
				       TREE_DIGEST_BYTES);
			}
		changed |= is_released;
		copy_files_free(&local);
	}
	copy_files_encode(&bytes, &now);
	if (changed)
		copy_record_write(c, COPY_DIRECTORIES, &bytes);
	writer_free(&bytes);
	copy_files_free(&known);
	copy_files_free(&now);
}
