/*
 * Scans a local directory for `tallyctl publish`. The scan follows no symlink, even if a symlink
 * replaces a directory meanwhile. The owner, mode and content of a file come from one descriptor.
 * So a rename during the scan can't give one file's content the owner or mode of another file.
 */
#include "cmd/tallyctl/tree/listing.h"

#include "base/assertion.h"
#include "store/machine/command/acl.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

struct scan {
	const struct local_tree *tree;
	struct listing *out;
	char key[MVCC_KEY_MAX + NAME_MAX + 2];
};

/*
 * The state of reading one local file. Its content is hashed, and also passed to `fn` if that is
 * set.
 */
struct reading {
	const struct local_tree *tree;
	const struct tree_entry *entry;
	int (*fn)(void *ctx, struct span block);
	void *ctx;
	uint8_t digests[2 * TREE_DIGEST_BYTES];
};

/* Converts a key into a path relative to the local directory. */
static void local_path(const struct local_tree *tree, struct span key, char out[PATH_MAX])
{
	size_t skip = tree->path.size + (tree->path.size > 0 && key.size > tree->path.size);

	*(char *)mempcpy(out, (const char *)key.data + skip, key.size - skip) = '\0';
}

static int local_refuse(const struct local_tree *tree, struct span key, const char *why)
{
	char path[PATH_MAX];

	local_path(tree, key, path);
	ctl_message("%.200s/%.300s: %s; nothing was published", tree->name, path, why);
	return CTL_REFUSED;
}

static int local_changed(const struct local_tree *tree, struct span key)
{
	return local_refuse(tree, key, "it changed while it was read");
}

/* Reads `size` bytes, and returns fewer only at the end of the file. */
static ssize_t local_read_block(int fd, char *block, size_t size)
{
	size_t have = 0;

	while (have < size) {
		ssize_t got = read(fd, block + have, size - have);
		if (got <= 0)
			return got < 0 ? got : (ssize_t)have;
		have += (size_t)got;
	}
	return (ssize_t)have;
}

static int local_open(int dir, const char *name, mode_t mode)
{
	int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;

	return openat(dir, name, flags | (S_ISDIR(mode) ? O_DIRECTORY : 0));
}

/* Reads the open file `fd`, or the symlink `name` if `fd` is -1. */
static int local_read(struct reading *r, int dir, const char *name, int fd)
{
	char block[MVCC_BLOCK_BYTES];
	const struct tree_entry *e = r->entry;
	crypto_generichash_state state;
	int status = CTL_DONE;

	crypto_generichash_init(&state, NULL, 0, TREE_DIGEST_BYTES);
	for (uint64_t at = 0; at < e->size && status == CTL_DONE; at += sizeof(block)) {
		size_t size = e->size - at < sizeof(block) ? e->size - at : sizeof(block);
		ssize_t got = fd < 0 ? readlinkat(dir, name, block, sizeof(block))
				     : local_read_block(fd, block, sizeof(block));
		if (got != (ssize_t)size) {
			status = got < 0 ? local_refuse(r->tree, e->key, strerror(errno))
					 : local_changed(r->tree, e->key);
			break;
		}
		crypto_generichash_update(&state, (const uint8_t *)block, size);
		if (r->fn)
			status = r->fn(r->ctx, (struct span){block, size});
	}
	crypto_generichash_final(&state, r->digests, TREE_DIGEST_BYTES);
	return status;
}

int listing_read(const struct local_tree *tree, const struct tree_entry *e,
		 int (*fn)(void *ctx, struct span block), void *ctx)
{
	struct reading r = {.tree = tree, .entry = e, .fn = fn, .ctx = ctx};
	char path[PATH_MAX];
	int fd = -1;

	local_path(tree, e->key, path);
	/* The path is empty if the tree is a single file. Its name is then absolute. */
	if (S_ISREG(e->mode) &&
	    (fd = local_open(tree->fd, path[0] ? path : tree->name, e->mode)) < 0)
		return local_refuse(tree, e->key, strerror(errno));
	int status = local_read(&r, tree->fd, path, fd);
	if (fd >= 0)
		close(fd);
	return status == CTL_DONE && memcmp(r.digests, e->data.data, TREE_DIGEST_BYTES) != 0
		       ? local_changed(tree, e->key)
		       : status;
}

/*
 * Returns an ID that all hard links to a file share, or 0 for a file with one link. The ID mixes
 * device and inode number, and is unique within one device.
 */
static uint64_t local_file_number(const struct stat *st)
{
	return st->st_nlink > 1 && !S_ISDIR(st->st_mode)
		       ? st->st_ino ^ (st->st_dev + 1) * UINT64_C(0x9e3779b97f4a7c15)
		       : 0;
}

/*
 * Returns the mode that a local file gets in the cluster, where its ACL is not copied. With an ACL,
 * the group bits are the ACL mask, which may allow far more than the group has. So the mode is
 * narrowed until it gives no user more access than the ACL does.
 */
static uint32_t local_mode(int dir, const char *name, int fd, const struct stat *st)
{
	char file[NAME_MAX + 32], acl[ACL_BYTES_MAX];

	snprintf(file, sizeof(file), "/proc/self/fd/%d/%s", dir, name);
	ssize_t size = fd >= 0 ? fgetxattr(fd, ACL_ACCESS, acl, sizeof(acl))
			       : lgetxattr(file, ACL_ACCESS, acl, sizeof(acl));
	if (size < 0 && errno != ERANGE)
		return st->st_mode;
	return acl_narrow((struct span){acl, size < 0 ? 0 : (size_t)size}, st->st_mode);
}

/*
 * Adds one file to the listing. `fd` is the open regular file or directory, and -1 for other types.
 * The function is not inlined, so that its large buffers stay out of the recursive stack frames.
 */
static __attribute__((noinline)) int local_add(struct scan *s, struct span key, int dir,
					       const char *name, int fd, const struct stat *st)
{
	struct tree_entry e = {
		.key = key,
		.mode = local_mode(dir, name, fd, st),
		.uid = st->st_uid,
		.gid = st->st_gid,
		.source = TREE_DIGESTS,
		.file = local_file_number(st),
		.rdev = S_ISCHR(st->st_mode) || S_ISBLK(st->st_mode) ? st->st_rdev : 0,
		.size = S_ISREG(st->st_mode) || S_ISLNK(st->st_mode) ? (uint64_t)st->st_size : 0,
		.mtime_ns = (int64_t)((uint64_t)st->st_mtim.tv_sec * 1000000000 +
				      (uint64_t)st->st_mtim.tv_nsec)};
	struct reading r = {.tree = s->tree, .entry = &e};

	if (ctl_key_reserved(key))
		return local_refuse(s->tree, key,
				    "a name reserved for revision and control paths: rename it, or "
				    "use --exclude");
	int status = local_read(&r, dir, name, fd);
	e.data = (struct span){r.digests, sizeof(r.digests)};
	tree_entry_encode(&s->out->bytes, &e);
	return status;
}

static bool local_is_left_out(const struct local_tree *tree, const char *name)
{
	for (const char *const *pattern = tree->excludes; *pattern; pattern++)
		if (fnmatch(*pattern, name, 0) == 0)
			return true;
	return strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

static int local_scan(struct scan *s, size_t key_size, int dir, const char *name);

static int local_scan_names(struct scan *s, struct span key, DIR *dir)
{
	int status = CTL_DONE;

	while (status == CTL_DONE) {
		errno = 0;
		const struct dirent *d = readdir(dir);
		if (!d)
			return errno ? local_refuse(s->tree, key, strerror(errno)) : CTL_DONE;
		if (local_is_left_out(s->tree, d->d_name))
			continue;
		size_t size = key.size + (size_t)snprintf(s->key + key.size, NAME_MAX + 2, "%s%s",
							  key.size ? "/" : "", d->d_name);
		if (size > MVCC_KEY_MAX)
			return local_refuse(s->tree, key,
					    "a path in it would be longer than 4095 bytes");
		status = local_scan(s, size, dirfd(dir), d->d_name);
	}
	return status;
}

static int local_scan(struct scan *s, size_t key_size, int dir, const char *name)
{
	const struct span key = {s->key, key_size};
	struct stat st;

	if (fstatat(dir, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return local_refuse(s->tree, key, strerror(errno));
	if (!S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode))
		return local_add(s, key, dir, name, -1, &st);
	const mode_t type = st.st_mode & S_IFMT;
	int status, fd = local_open(dir, name, type);
	DIR *names = NULL;
	if (fd < 0 || fstat(fd, &st) < 0 || (type == S_IFDIR && !(names = fdopendir(fd))))
		status = local_refuse(s->tree, key, strerror(errno));
	else if ((st.st_mode & S_IFMT) != type)
		status = local_changed(s->tree, key);
	else
		status = local_add(s, key, dir, name, fd, &st);
	if (status == CTL_DONE && names)
		status = local_scan_names(s, key, names);
	if (names)
		closedir(names);
	else if (fd >= 0)
		close(fd);
	return status;
}

int listing_scan(const struct local_tree *tree, struct listing *out)
{
	struct scan s = {.tree = tree, .out = out};

	if (sodium_init() < 0)
		abort_because("libsodium cannot start");
	out->tree = tree;
	memcpy(s.key, tree->path.data, tree->path.size);
	int status = local_scan(&s, tree->path.size, tree->fd, ".");
	return status == CTL_DONE ? listing_index(out) : status;
}
