/* A record has three strings, each with a final NUL: the link, its target, and the identity of the
 * original directory. The name of its file is a hash of the link's path. */
#include "cmd/tallyctl/setup/adopted.h"

#include "base/dir_sync.h"
#include "cmd/tallyctl/locate/path_walk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define SYMLINKS_MAX 40
#define IDENTITY_BYTES 64
#define RECORD_BYTES (2 * PATH_MAX + IDENTITY_BYTES)

static bool is_shared(const struct mount_table *t, const char *path)
{
	const struct mount_entry *m = mount_table_find(t, path);

	return m && m->tallyfs;
}

bool adopted_resolve(const struct mount_table *t, const char *path, char out[PATH_MAX])
{
	char rest[PATH_MAX], next[PATH_MAX];
	const char *at = rest;
	size_t size = 0;
	int links = 0;

	if (snprintf(rest, sizeof(rest), "%s", path) >= PATH_MAX)
		return false;
	for (out[0] = '\0'; *(at += strspn(at, "/")); out[size] = '\0') {
		const char *name = at;
		const size_t length = strcspn(at, "/");

		at += length;
		if (length == 2 && memcmp(name, "..", 2) == 0 && size > 0)
			size = (size_t)(strrchr(out, '/') - out);
		if (length <= 2 && memcmp(name, "..", length) == 0)
			continue;
		if (size + length + 1 >= PATH_MAX)
			return false;
		snprintf(out + size, PATH_MAX - size, "/%.*s", (int)length, name);
		ssize_t read = is_shared(t, out) ? -1 : readlink(out, next, sizeof(next));
		if (read <= 0) {
			size += length + 1;
			continue;
		}
		if (++links > SYMLINKS_MAX || (size_t)read + strlen(at) >= PATH_MAX)
			return false;
		memcpy(next + read, at, strlen(at) + 1);
		at = memcpy(rest, next, strlen(next) + 1);
		size = rest[0] == '/' ? 0 : size;
	}
	return true;
}

/* Resolves all of `path` but its last name. Returns false if that name is in a tallyfs mount. */
static bool resolve_parent(const struct mount_table *t, const char *path, char out[PATH_MAX])
{
	char whole[2 * PATH_MAX] = "";

	if (path[0] != '/' && !path_working_directory(t, whole))
		return false;
	snprintf(whole + strlen(whole), PATH_MAX, "/%s", path);
	for (size_t size = strlen(whole); size > 1 && whole[size - 1] == '/';)
		whole[--size] = '\0';
	char *name = strrchr(whole, '/');
	*name++ = '\0';
	if (!adopted_resolve(t, whole, out))
		return false;
	const size_t size = strlen(out);
	return (size_t)snprintf(out + size, PATH_MAX - size, "/%s", name) < PATH_MAX - size &&
	       !is_shared(t, out);
}

/* The inode number alone is no identity, because the next new directory may get it again. */
static void identify(const char *path, char out[IDENTITY_BYTES])
{
	struct statx st;

	out[0] = '\0';
	if (statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_INO | STATX_BTIME, &st) != 0)
		return;
	if (!(st.stx_mask & STATX_BTIME))
		st.stx_btime = (struct statx_timestamp){0};
	snprintf(out, IDENTITY_BYTES, "%llu %lld.%09u", (unsigned long long)st.stx_ino,
		 (long long)st.stx_btime.tv_sec, st.stx_btime.tv_nsec);
}

bool adopted_file(const char *data, const char *link, char out[ADOPTED_FILE_BYTES])
{
	unsigned char hash[crypto_hash_sha256_BYTES];
	char name[17];

	crypto_hash_sha256(hash, (const unsigned char *)link, strlen(link));
	sodium_bin2hex(name, sizeof(name), hash, sizeof(name) / 2);
	snprintf(out, ADOPTED_FILE_BYTES, "%s/" DATADIR_ADOPTED "/%s", data, name);
	return access(out, F_OK) == 0;
}

static int write_record(const char *data, const char *file, const char *bytes, size_t size)
{
	char folder[DATADIR_PATH_BYTES], draft[ADOPTED_FILE_BYTES + 16];

	datadir_path(data, DATADIR_ADOPTED, folder);
	if (mkdir(folder, 0700) != 0 && errno != EEXIST)
		return -errno;
	snprintf(draft, sizeof(draft), "%s.%d", file, (int)getpid());
	int fd = open(draft, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (fd < 0)
		return -errno;
	errno = ENOSPC; /* A short write sets no errno. */
	bool failed = write(fd, bytes, size) != (ssize_t)size || fsync(fd) || rename(draft, file);
	int error = failed ? -errno : dir_sync_entries(folder);
	close(fd);
	if (failed)
		unlink(draft);
	return error ? error : dir_sync_entries(data);
}

/* The three strings of a record lie in `bytes`. */
struct adopted_fields {
	char bytes[RECORD_BYTES];
	const char *target;
	const char *identity;
};

/* Returns 1 for a record, 0 for an empty file, or a negative errno. */
static int read_record(const char *file, struct adopted_fields *out)
{
	int fd = open(file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	memset(out->bytes, 0, sizeof(out->bytes));
	ssize_t size = read(fd, out->bytes, sizeof(out->bytes) - 3);
	int error = size < 0 ? -errno : 0;
	close(fd);
	if (size <= 0)
		return error;
	out->target = out->bytes + strlen(out->bytes) + 1;
	out->identity = out->target + strlen(out->target) + 1;
	return out->bytes[0] == '/' && out->target[0] == '/' ? 1 : -EBADMSG;
}

int adopted_record(const char *data, const char *link, const char *original)
{
	char path[PATH_MAX], target[PATH_MAX], identity[IDENTITY_BYTES];
	char file[ADOPTED_FILE_BYTES], bytes[RECORD_BYTES];
	struct adopted_fields old;
	struct mount_table t;
	struct stat st;

	mount_table_read(&t);
	bool is_link = resolve_parent(&t, link, path) && lstat(path, &st) == 0 &&
		       S_ISLNK(st.st_mode) && adopted_resolve(&t, path, target) &&
		       is_shared(&t, target);
	mount_table_free(&t);
	if (!is_link)
		return 0;
	identify(original, identity);
	if (adopted_file(data, path, file) && !identity[0] && read_record(file, &old) > 0)
		snprintf(identity, sizeof(identity), "%s", old.identity);
	int size = snprintf(bytes, sizeof(bytes), "%s%c%s%c%s", path, 0, target, 0, identity);
	return write_record(data, file, bytes, (size_t)size + 1);
}

/* Returns false if the link is no longer expected: its original is back, or its parent has been
 * adopted since. */
static bool is_expected(const struct mount_table *t, const struct adopted_fields *r, bool *in_place)
{
	char path[PATH_MAX], target[PATH_MAX], identity[IDENTITY_BYTES];

	if (!resolve_parent(t, r->bytes, path))
		return false;
	*in_place = adopted_resolve(t, path, target) && strcmp(target, r->target) == 0;
	identify(path, identity);
	return *in_place || !identity[0] || strcmp(identity, r->identity) != 0;
}

int adopted_each(const char *data, void (*fn)(void *ctx, const struct adopted_link *l), void *ctx)
{
	char folder[DATADIR_PATH_BYTES], file[DATADIR_PATH_BYTES + NAME_MAX + 1];
	struct adopted_fields r;
	struct mount_table t;
	bool in_place;
	int error = 0;

	datadir_path(data, DATADIR_ADOPTED, folder);
	DIR *dir = opendir(folder);
	if (!dir)
		return errno == ENOENT ? 0 : -errno;
	mount_table_read(&t);
	for (const struct dirent *e; (e = readdir(dir));) {
		snprintf(file, sizeof(file), "%s/%s", folder, e->d_name);
		int found = strchr(e->d_name, '.') ? 0 : read_record(file, &r);
		if (found < 0)
			error = found;
		else if (found && is_expected(&t, &r, &in_place))
			fn(ctx, &(struct adopted_link){r.bytes, r.target, file, in_place});
	}
	mount_table_free(&t);
	closedir(dir);
	return error;
}
