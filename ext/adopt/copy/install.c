/* Writes the local files of a copy. Each file, link and directory is completed under a temporary
 * name, and then renamed. Owners and modes are set through descriptors, because a user who owns the
 * directory can replace any name at any time.
 *
 * An install writes and syncs all temporary files before it deletes or renames anything. So a power
 * cut tears no file, and old and new files are mixed only briefly. Only new directories and mount
 * points are not deferred. A directory's mode is narrowed first, to protect the temporary files,
 * and widened last, when the old files that it has protected are gone.
 *
 * A rollback deletes first, and then syncs and renames one file at a time. So it works on a nearly
 * full disk, and neither waits for the data of other programs nor fails with their errors. */
#include "ext/adopt/copy/install.h"

#include "base/alloc.h"
#include "ext/adopt/copy/content.h"
#include "ext/adopt/copy/local.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "store/command/acl.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#define OPEN_FLAGS (O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)
#define CLOCK_POLL_MS 5
#define CLOCK_POLLS_MAX 400
#define HASH_BYTES 16

struct install {
	const struct copy *copy;
	const struct copy_files *changes;
	const struct copy_files *seen;
	bool rollback;
	/* For each change, true if its temporary file is ready to be renamed. A rollback defers no
	 * rename, so it leaves this NULL. */
	bool *written;
	int error; /* The last error, which `why` describes. */
	struct error *why;
};

enum order { PARENTS_FIRST, PARENTS_LAST };
enum write_place { TO_TEMPORARY, IN_PLACE };

/* One local file. */
struct target {
	const struct install *install; /* It is set only for the steps of install_each. */
	int dir;
	const char *name;
	char temporary[sizeof(".tallyfs-new-~") + 2 * HASH_BYTES];
	int old;                      /* An O_PATH descriptor of the present file, or -1. */
	struct stat st;               /* The present file. It is zeroed if there is none. */
	const struct copy_file *seen; /* What the caller has found under this name, or NULL. */
	bool syncs;                   /* False if a sync of the file system will follow. */
};

/* Opens the directory of `path` and the existing file, if any, and derives the temporary name. Call
 * target_close even after an error. */
static int target_open(const char *path, struct target *t)
{
	uint8_t hash[HASH_BYTES];
	char hex[2 * HASH_BYTES + 1];

	*t = (struct target){.old = -1};
	/* A directory can hold thousands of temporary files, so a checksum would collide. */
	crypto_generichash(hash, sizeof(hash), (const uint8_t *)path, strlen(path), NULL, 0);
	snprintf(t->temporary, sizeof(t->temporary), ".tallyfs-new-%s~",
		 sodium_bin2hex(hex, sizeof(hex), hash, sizeof(hash)));
	if ((t->dir = copy_local_parent(path, &t->name)) < 0)
		return t->dir;
	t->old = openat(t->dir, t->name, O_PATH | OPEN_FLAGS);
	return (t->old < 0 || fstat(t->old, &t->st) < 0) && errno != ENOENT ? -errno : 0;
}

static void target_close(const struct target *t)
{
	if (t->dir >= 0)
		close(t->dir);
	if (t->old >= 0)
		close(t->old);
}

/* Removes the temporary file or directory, if there is one. */
static void target_clean(const struct target *t)
{
	if (unlinkat(t->dir, t->temporary, 0) < 0 && errno == EISDIR)
		unlinkat(t->dir, t->temporary, AT_REMOVEDIR);
}

enum mount_point { MOUNT_POINT_NO, MOUNT_POINT_YES, MOUNT_POINT_UNKNOWN };

/* Tells whether the target is a bind-mounted file. Before Linux 5.8, that is unknown. */
static enum mount_point target_mount_point(const struct target *t)
{
	struct statx st;

	if (!S_ISREG(t->st.st_mode))
		return MOUNT_POINT_NO;
	if (statx(t->old, "", AT_EMPTY_PATH, 0, &st) < 0 ||
	    !(st.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT))
		return MOUNT_POINT_UNKNOWN;
	return st.stx_attributes & STATX_ATTR_MOUNT_ROOT ? MOUNT_POINT_YES : MOUNT_POINT_NO;
}

/* Waits until the files would get an mtime in a later second than they have. Some programs compare
 * whole seconds, and would miss the change. time(2) reads the kernel's clock for mtimes. */
void copy_install_await(const struct copy_files *changes)
{
	const time_t limit = time(NULL) + 1;

	for (size_t i = 0; i < changes->count; i++) {
		struct target t;
		target_open(changes->items[i].path, &t);
		target_close(&t);
		if (!S_ISREG(changes->items[i].mode) || t.st.st_mtime > limit)
			continue;
		for (int polls = 0; polls < CLOCK_POLLS_MAX && time(NULL) <= t.st.st_mtime; polls++)
			poll(NULL, 0, CLOCK_POLL_MS);
	}
}

/* Returns true if the file has changed since the caller saw it. An install can take seconds, so
 * this is checked just before each file is replaced or removed. */
static bool target_is_edited(const struct target *t)
{
	if (!t->seen)
		return false;
	struct copy_file now = {.path = t->seen->path};
	return copy_local_look(&now, NULL) < 0 || (now.mode && !copy_file_same(&now, t->seen));
}

/* Removes the existing file if `f` is a deletion (mode 0), or if only one of the two is a
 * directory, which rename can't handle. A deleted directory that still holds files stays. */
static int remove_old(const struct target *t, const struct copy_file *f)
{
	const bool directory = S_ISDIR(t->st.st_mode);

	if (t->old < 0 || (f->mode && directory == S_ISDIR(f->mode)))
		return 0;
	if (target_is_edited(t))
		return -ESTALE;
	if (unlinkat(t->dir, t->name, directory ? AT_REMOVEDIR : 0) < 0)
		return errno == ENOENT || (errno == ENOTEMPTY && !f->mode) ? 0 : -errno;
	return 0;
}

static int set_owner(const struct copy_file *f, int fd)
{
	return fchownat(fd, "", f->uid, f->gid, AT_EMPTY_PATH) < 0 ? -errno : 0;
}

static int remove_acl(int fd, const char *name)
{
	return fremovexattr(fd, name) < 0 && errno != ENODATA && errno != ENOTSUP ? -errno : 0;
}

static int remove_acls(int fd)
{
	const int error = remove_acl(fd, ACL_ACCESS);

	return error ? error : remove_acl(fd, ACL_DEFAULT);
}

/* Copies the old file's xattrs to `fd`, except capabilities and integrity signatures. */
static int keep_xattrs(const struct target *t, const struct copy_file *f, int fd)
{
	char path[32], names[XATTR_LIST_MAX], value[XATTR_SIZE_MAX];

	/* The directory's default ACL must not widen the access to a replaced file. */
	const int error = remove_acl(fd, ACL_ACCESS);
	if (error)
		return error;
	snprintf(path, sizeof(path), "/proc/self/fd/%d", t->old);
	const ssize_t end = listxattr(path, names, sizeof(names));
	if (end < 0)
		return errno == ENOTSUP ? 0 : -errno;
	for (const char *name = names; name < names + end; name += strlen(name) + 1) {
		if (strcmp(name, "security.capability") == 0 || strcmp(name, "security.ima") == 0 ||
		    strcmp(name, "security.evm") == 0)
			continue;
		/* A user who does not own the new file must not choose its ACL. */
		if (strcmp(name, ACL_ACCESS) == 0 && t->st.st_uid != 0 && t->st.st_uid != f->uid)
			continue;
		const ssize_t size = getxattr(path, name, value, sizeof(value));
		if (size < 0 ||
		    (fsetxattr(fd, name, value, (size_t)size, 0) < 0 && errno != ENOTSUP))
			return -errno;
	}
	return 0;
}

/* Sets the mode of `f`, plus the bits `set_id`. In a rollback, f->extras holds the file's old
 * set-ID bits and xattrs, and those are restored instead. */
static int set_mode(const struct copy_file *f, int fd, uint32_t set_id, bool syncs)
{
	struct reader r = reader_over(f->extras.data, f->extras.size);
	char name[XATTR_NAME_MAX + 1];

	if (f->extras.size > 0) {
		set_id = reader_u32(&r);
		/* A failure here must not keep a bad file in place. */
		remove_acls(fd);
	}
	while (reader_left(&r) > 0 && reader_text(&r, name, sizeof(name))) {
		const struct span value = reader_bytes(&r, XATTR_SIZE_MAX);
		/* An xattr that this process may not set must not keep a bad file in place. */
		if (fsetxattr(fd, name, value.data, value.size, 0) < 0 && errno != ENOTSUP &&
		    errno != EPERM && errno != EACCES)
			return -errno;
	}
	return fchmod(fd, (f->mode & ALLPERMS) | set_id) < 0 || (syncs && fsync(fd) < 0) ? -errno
											 : 0;
}

/* Writes content, owner and mode to the temporary file. IN_PLACE overwrites the target
 * itself, which is needed for a mount point because rename can't replace one. */
static int write_file(const struct target *t, const struct copy_file *f, const struct writer *bytes,
		      enum write_place place)
{
	const bool in_place = place == IN_PLACE;
	int fd = in_place ? openat(t->dir, t->name, O_WRONLY | OPEN_FLAGS)
			  : openat(t->dir, t->temporary, O_WRONLY | O_CREAT | O_EXCL | OPEN_FLAGS,
				   0600);

	if (fd < 0)
		return -errno;
	int error = copy_write_all(fd, bytes);
	if (!error && in_place && ftruncate(fd, (off_t)bytes->size) < 0)
		error = -errno;
	if (!error)
		error = set_owner(f, fd);
	if (!error && !in_place && S_ISREG(t->st.st_mode) && f->extras.size == 0)
		error = keep_xattrs(t, f, fd);
	if (!error)
		error = set_mode(f, fd, 0, t->syncs || in_place);
	close(fd);
	return error;
}

static bool is_empty(int fd)
{
	DIR *entries = fdopendir(openat(fd, ".", O_DIRECTORY | O_CLOEXEC));
	const unsigned dots = 2; /* "." and ".." */
	unsigned count = 0;

	if (!entries)
		return false;
	while (count <= dots && readdir(entries))
		count++;
	closedir(entries);
	return count <= dots;
}

/* Checks that `fd` is our new, empty directory, or the one that the caller saw. The owner of the
 * parent could otherwise swap in a private directory of root, and have us give access to it. */
static bool is_expected_directory(const struct target *t, const char *name, int fd,
				  const struct stat *st)
{
	const struct copy_file now = {
		.mode = copy_mode(st->st_mode), .uid = st->st_uid, .gid = st->st_gid};

	return name == t->temporary ? is_empty(fd) : !t->seen || copy_file_same(&now, t->seen);
}

/* Sets the owner and mode of a directory or link. A directory keeps its set-group-ID bit. */
static int set_attributes(const struct target *t, const struct copy_file *f, const char *name)
{
	struct stat st;
	int error,
		fd = openat(t->dir, name, OPEN_FLAGS | (S_ISDIR(f->mode) ? O_DIRECTORY : O_PATH));

	if (fd < 0)
		return -errno;
	if (fstat(fd, &st) < 0 || (st.st_mode & S_IFMT) != (f->mode & S_IFMT) ||
	    (S_ISDIR(f->mode) && !is_expected_directory(t, name, fd, &st)))
		error = -ESTALE;
	else
		error = set_owner(f, fd);
	/* With an ACL, a user would keep access to a directory after losing it. */
	if (!error && S_ISDIR(f->mode) && !owner_trusted(st.st_uid) && st.st_uid != f->uid)
		error = remove_acls(fd);
	/* An existing directory may be the root of a file system that nothing else syncs. */
	if (!error && S_ISDIR(f->mode))
		error = set_mode(f, fd, st.st_mode & S_ISGID, t->syncs || name == t->name);
	close(fd);
	return error;
}

/* Returns the directory `f` without the access that the mode `old` denies to other users. */
static struct copy_file with_narrowed_mode(const struct copy_file *f, uint32_t old)
{
	struct copy_file narrow = *f;

	narrow.mode &= old | ~(uint32_t)(S_IRWXG | S_IRWXO);
	narrow.mode |= copy_mode(old) & S_ISVTX;
	return narrow;
}

/* Gives a directory its final mode. write_new has only removed permissions from it so far, so that
 * intermediate mode is the one to expect when checking for local edits. */
static int set_final_mode(const struct target *t, const struct copy_file *f)
{
	if (!S_ISDIR(f->mode) || !S_ISDIR(t->st.st_mode) || copy_mode(t->st.st_mode) == f->mode)
		return 0;
	const struct copy_file narrow =
		with_narrowed_mode(f, t->seen ? t->seen->mode : t->st.st_mode);
	struct target expected = *t;
	expected.seen = t->seen ? &narrow : NULL;
	return set_attributes(&expected, f, expected.name);
}

/* Creates `f` under its temporary name. `bytes` is a file's content, or a link's target. */
static int write_temporary(const struct target *t, const struct copy_file *f, struct writer *bytes)
{
	target_clean(t);
	if (S_ISREG(f->mode))
		return write_file(t, f, bytes, TO_TEMPORARY);
	writer_u8(bytes, '\0');
	int rc = S_ISDIR(f->mode) ? mkdirat(t->dir, t->temporary, 0700)
				  : symlinkat((const char *)bytes->data, t->dir, t->temporary);
	return rc < 0 ? -errno : set_attributes(t, f, t->temporary);
}

/* Renames the temporary file over the target, or removes it if that fails. A target that is a mount
 * point, such as a file bind-mounted into a container, is overwritten in place. */
static int put_in_place(const struct target *t, const struct copy_file *f)
{
	struct writer bytes = {0};
	int error = target_is_edited(t) ? -ESTALE : 0;

	if (!error && renameat(t->dir, t->temporary, t->dir, t->name) < 0)
		error = errno == ENOENT ? -ECANCELED : -errno;
	/* EBUSY can also mean that a user has mounted something on the temporary name. */
	const bool in_place =
		error == -EBUSY && S_ISREG(f->mode) && target_mount_point(t) != MOUNT_POINT_NO;
	/* Until the overwrite is complete, the temporary file marks the target as torn. */
	if (in_place)
		error = fsync(t->dir) < 0 ? -errno : copy_content_get(t->install->copy, f, &bytes);
	if (in_place && !error)
		error = write_file(t, f, &bytes, IN_PLACE);
	if (!in_place || !error)
		target_clean(t);
	writer_free(&bytes);
	return error;
}

/* Writes the new version of a file under its temporary name, for rename_written to rename later.
 * Directories, mount points and the files of a rollback are put in place immediately. */
static int write_new(const struct target *t, const struct copy_file *f)
{
	const struct install *in = t->install;
	struct writer bytes = {0};

	if (!f->mode)
		return 0;
	if (S_ISDIR(t->st.st_mode) && S_ISDIR(f->mode)) {
		const struct copy_file narrow = with_narrowed_mode(f, t->st.st_mode);
		return set_attributes(t, &narrow, t->name);
	}
	/* A rollback has already tried and failed to remove this directory. */
	if (S_ISDIR(t->st.st_mode) && in->rollback)
		return -ENOTEMPTY;
	int error = S_ISDIR(f->mode) ? remove_old(t, f) : copy_content_get(in->copy, f, &bytes);
	if (!error)
		error = write_temporary(t, f, &bytes);
	writer_free(&bytes);
	if (error) {
		target_clean(t);
		return error;
	}
	/* Don't defer a mount point: while its temporary file exists, a rollback would mistake a
	 * local edit for an unfinished write. */
	if (in->rollback || S_ISDIR(f->mode) || target_mount_point(t) == MOUNT_POINT_YES)
		return put_in_place(t, f);
	in->written[f - in->changes->items] = true;
	return 0;
}

static bool is_written(const struct install *in, const struct copy_file *f)
{
	return in->written[f - in->changes->items];
}

static int check_written(const struct target *t, const struct copy_file *f)
{
	return is_written(t->install, f) ? copy_check_written(t->dir, t->temporary) : 0;
}

static int rename_written(const struct target *t, const struct copy_file *f)
{
	return is_written(t->install, f) ? put_in_place(t, f) : 0;
}

/* Returns true if there are too many files to sync each by itself. */
static bool syncs_file_systems(const struct copy_files *files)
{
	return files->count > COPY_SINGLE_SYNCS_MAX;
}

/* Calls `step` for each change. An install stops at the first error. A rollback
 * continues, and ignores errors that only mean that a file was edited or removed locally. */
static void install_each(struct install *in, enum order order,
			 int (*step)(const struct target *, const struct copy_file *))
{
	const size_t count = in->changes->count;
	const bool rollback = in->rollback;

	for (size_t i = 0; i < count && (rollback || !in->error); i++) {
		const struct copy_file *f =
			&in->changes->items[order == PARENTS_LAST ? count - 1 - i : i];
		struct target t;
		int error = target_open(f->path, &t);
		t.install = in;
		t.seen = in->seen ? copy_files_find(in->seen, f->path) : NULL;
		t.syncs = rollback || !syncs_file_systems(in->changes);
		if (!error)
			error = step(&t, f);
		target_close(&t);
		if (!error || ((error == -ENOTEMPTY || error == -ESTALE) && rollback) ||
		    (error == -ENOENT && (rollback || !f->mode)))
			continue;
		error_set(in->why, "%s: %s", f->path,
			  error == -EBADMSG     ? "its content in the state directory is damaged"
			  : error == -ESTALE    ? "it was edited during the update"
			  : error == -ECANCELED ? "its temporary file was removed during the update"
						: strerror(-error));
		in->error = error;
	}
}

/* Syncs the file system of `dir`, unless the list of devices has it. Adds it to the list. */
static int sync_file_system(int dir, struct writer *devices)
{
	struct stat st;

	if (fstat(dir, &st) < 0)
		return -errno;
	for (struct reader r = reader_over(devices->data, devices->size); reader_left(&r) > 0;)
		if (reader_u64(&r) == st.st_dev)
			return 0;
	writer_u64(devices, st.st_dev);
	return copy_sync_file_system(dir);
}

/* Syncs the directory of each file. If `devices` is not NULL, syncs its whole file system. */
static int sync_parents(const struct copy_files *files, struct writer *devices, struct error *why)
{
	int error = 0;

	for (size_t i = 0; i < files->count && !error; i++) {
		const char *path = files->items[i].path;
		const int dir = copy_local_parent(path, NULL);
		if (dir < 0) {
			error = dir == -ENOENT ? 0 : dir;
		} else {
			error = devices          ? sync_file_system(dir, devices)
				: fsync(dir) < 0 ? -errno
						 : 0;
			close(dir);
		}
		if (error)
			error_set(why, "%s: %s", path, strerror(-error));
	}
	return error;
}

int copy_install_sync(const struct copy_files *files, struct error *why)
{
	struct writer devices = {0};
	const int error = sync_parents(files, syncs_file_systems(files) ? &devices : NULL, why);

	writer_free(&devices);
	return error;
}

/* Applies `changes`, in which mode 0 is a deletion. A local file that differs from its item in
 * `seen` (may be NULL) was edited meanwhile, and gives -ESTALE. */
int copy_install(const struct copy *c, const struct copy_files *changes,
		 const struct copy_files *seen, struct error *why)
{
	struct install in = {.copy = c, .changes = changes, .seen = seen, .why = why};

	in.written = xcalloc(changes->count + 1, sizeof(bool));
	install_each(&in, PARENTS_FIRST, write_new);
	if (!in.error && syncs_file_systems(changes)) {
		in.error = copy_install_sync(changes, why);
		install_each(&in, PARENTS_FIRST, check_written);
	}
	install_each(&in, PARENTS_LAST, remove_old);
	install_each(&in, PARENTS_FIRST, rename_written);
	install_each(&in, PARENTS_LAST, set_final_mode);
	free(in.written);
	return in.error;
}

int copy_restore_sync(const struct copy_files *files, struct error *why)
{
	return sync_parents(files, NULL, why);
}

int copy_restore(const struct copy *c, const struct copy_files *changes,
		 const struct copy_files *seen, struct error *why)
{
	struct install in = {
		.copy = c, .changes = changes, .seen = seen, .rollback = true, .why = why};

	install_each(&in, PARENTS_LAST, remove_old);
	install_each(&in, PARENTS_FIRST, write_new);
	install_each(&in, PARENTS_LAST, set_final_mode);
	return in.error;
}

/* Returns true if `path` is a mount point that put_in_place has left half overwritten. */
bool copy_install_is_torn(const char *path)
{
	struct target t;
	const bool torn = target_open(path, &t) == 0 && target_mount_point(&t) == MOUNT_POINT_YES &&
			  faccessat(t.dir, t.temporary, F_OK, AT_SYMLINK_NOFOLLOW) == 0;

	target_close(&t);
	return torn;
}

void copy_install_clean(const char *path)
{
	struct target t;

	if (target_open(path, &t) == 0)
		target_clean(&t);
	target_close(&t);
}
