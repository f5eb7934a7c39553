/* Reads local files and directory trees without following links. */
#include "cmd/tallyctl/tree/local_walk.h"

#include "store/command/acl.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>
#include <unistd.h>

int local_file_open_as(int dir, const char *name, mode_t type, struct stat *st)
{
	const int kind = type == S_IFREG ? O_RDONLY : type == S_IFDIR ? O_DIRECTORY : O_PATH;
	const int fd = openat(dir, name, kind | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
	if (fd < 0)
		return errno == ELOOP || errno == ENOTDIR ? -ESTALE : -errno;
	if (fstat(fd, st) == 0 && (st->st_mode & S_IFMT) == type)
		return fd;
	close(fd);
	return -ESTALE;
}

int local_file_open(int dir, const char *name, struct stat *st)
{
	if (fstatat(dir, name, st, AT_SYMLINK_NOFOLLOW) < 0)
		return -errno;
	return local_file_open_as(dir, name, st->st_mode & S_IFMT, st);
}

/* Reads at most `size` bytes, and returns fewer than `expected` only at the end of the file. */
static ssize_t read_block(int fd, char *block, size_t size, size_t expected)
{
	size_t have = 0;

	while (have < expected) {
		ssize_t got = read(fd, block + have, size - have);
		if (got <= 0)
			return got < 0 ? got : (ssize_t)have;
		have += (size_t)got;
	}
	return (ssize_t)have;
}

/* Hashes a file or a link's target, and passes each block to `fn`. Another size gives -ESTALE. */
int local_file_digest(int fd, uint32_t mode, uint64_t size, uint8_t digest[TREE_DIGEST_BYTES],
		      int (*fn)(void *ctx, struct span block), void *ctx)
{
	char block[MVCC_BLOCK_BYTES];
	crypto_generichash_state state;
	int result = 0;

	crypto_generichash_init(&state, NULL, 0, TREE_DIGEST_BYTES);
	for (uint64_t at = 0; at < size && result == 0; at += sizeof(block)) {
		const size_t expected = MIN(size - at, sizeof(block));
		const ssize_t got = S_ISLNK(mode) ? readlinkat(fd, "", block, sizeof(block))
						  : read_block(fd, block, sizeof(block), expected);
		if (got != (ssize_t)expected) {
			result = got < 0 ? -errno : -ESTALE;
			break;
		}
		crypto_generichash_update(&state, (const uint8_t *)block, expected);
		if (fn)
			result = fn(ctx, (struct span){block, expected});
	}
	crypto_generichash_final(&state, digest, TREE_DIGEST_BYTES);
	return result;
}

uint32_t local_file_mode_without_acl(int fd, uint32_t mode)
{
	char path[32], acl[ACL_BYTES_MAX];
	ssize_t size = fgetxattr(fd, ACL_ACCESS, acl, sizeof(acl));

	/* A descriptor with O_PATH can be used only through /proc. */
	if (size < 0 && errno == EBADF && !S_ISLNK(mode)) {
		snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
		size = getxattr(path, ACL_ACCESS, acl, sizeof(acl));
	}
	if (size < 0 && errno != ERANGE) /* An oversized ACL counts as invalid: owner only. */
		return mode;
	return acl_narrow((struct span){acl, size < 0 ? 0 : (size_t)size}, mode);
}

static int walk_file(struct local_walk *w, int dir, const char *name, unsigned char type);

/* Walks each entry, with its name appended to w->path. At the end, errno and the result are 0. */
static int walk_entries(struct local_walk *w, DIR *entries)
{
	const size_t size = strlen(w->path);
	int result = 0;

	while (result == 0) {
		w->path[size] = '\0';
		errno = 0;
		const struct dirent *d = readdir(entries);
		if (!d)
			return -errno;
		if (strcmp(d->d_name, ".") == 0 || strcmp(d->d_name, "..") == 0 ||
		    (w->skips && w->skips(w->ctx, d->d_name)))
			continue;
		if (size + (size > 0) + strlen(d->d_name) >= sizeof(w->path))
			return -ENAMETOOLONG;
		stpcpy(stpcpy(w->path + size, size ? "/" : ""), d->d_name);
		result = walk_file(w, dirfd(entries), d->d_name, d->d_type);
	}
	return result;
}

/* `type` is what readdir(3) has reported, which usually saves a stat(2). */
static int walk_file(struct local_walk *w, int dir, const char *name, unsigned char type)
{
	struct stat st;
	DIR *entries = NULL;

	if (w->only_stat && fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) == 0 &&
	    !S_ISDIR(st.st_mode))
		return w->visit(w->ctx, w->path, -1, &st);
	int fd = type == DT_REG ? local_file_open_as(dir, name, S_IFREG, &st) : -ESTALE;
	if (fd < 0)
		fd = local_file_open(dir, name, &st);
	if (fd < 0)
		return fd == -ENOENT ? 0 : fd;
	int result = w->visit(w->ctx, w->path, fd, &st);
	if (result == 0 && S_ISDIR(st.st_mode))
		result = (entries = fdopendir(fd)) ? walk_entries(w, entries) : -errno;
	if (entries)
		closedir(entries);
	else
		close(fd);
	return result;
}

int local_walk(struct local_walk *w, int dir, const char *name)
{
	return walk_file(w, dir, name, DT_UNKNOWN);
}
