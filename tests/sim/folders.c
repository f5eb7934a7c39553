/* Simulates the file system calls on a machine's DATA, which is named m1, m2 and so on. DATA
 * contains a directory for each store, the log's directory and the node file. A mirror has a
 * journal in place of the log. */
#include "tests/sim/checks.h"
#include "tests/sim/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define FD_DATA 19000
#define FD_FOLDER 19001 /* Any directory below DATA. */
#define FD_STORE 19002  /* Any of LMDB's files. */
#define FD_JOURNAL 19003
#define FD_RESERVE 19004
#define FD_PARENT 19006 /* The directory that contains DATA. */
#define DISK_PAGES (UINT64_C(1) << 28)
#define STORE_FILE "/data.mdb"
#define PATH_BYTES 64

int __real_open(const char *path, int flags, ...);
int __real_openat(int dir, const char *path, int flags, ...);
int __real_renameat(int from_dir, const char *from, int to_dir, const char *to);
int __real_unlinkat(int dir, const char *path, int flags);
int __real_fstat(int fd, struct stat *st);
int __wrap_access(const char *path, int mode);
int __wrap_rename(const char *from, const char *to);
int __wrap_link(const char *from, const char *to);
int __wrap_open(const char *path, int flags, ...);
int __wrap_openat(int dir, const char *path, int flags, ...);
int __wrap_renameat(int from_dir, const char *from, int to_dir, const char *to);
int __wrap_unlinkat(int dir, const char *path, int flags);
char *__wrap_mkdtemp(char *template);
int __wrap_fsync(int fd);
int __wrap_unlink(const char *path);
int __wrap_rmdir(const char *path);
int __wrap_mkdir(const char *path, mode_t mode);
int __wrap_stat(const char *path, struct stat *st);
int __wrap_fstat(int fd, struct stat *st);
int __wrap_statvfs(const char *path, struct statvfs *st);
int __wrap_fstatvfs(int fd, struct statvfs *st);
int __wrap_fallocate(int fd, int mode, off_t offset, off_t size);

/* Returns true if the path below DATA (such as "m1/") equals `name`. */
static bool is_called(const char *path, const char *name)
{
	const char *slash = strchr(path, '/');
	return slash && strcmp(slash + 1, name) == 0;
}

/* Extracts the directory from a path to data.mdb. Returns false for any other path. */
static bool folder_of(const char *path, char folder[PATH_BYTES])
{
	const char *slash = strrchr(path, '/');
	if (!slash || strcmp(slash, STORE_FILE) != 0)
		return false;
	snprintf(folder, PATH_BYTES, "%.*s", (int)(slash - path), path);
	return true;
}

static bool exists(const char *path)
{
	struct machine *m = machine_now();
	char folder[PATH_BYTES];
	if (folder_of(path, folder))
		return store_disk_is_begun(m, folder);
	if (is_called(path, "wal"))
		return log_disk_exists(m);
	if (is_called(path, "wal.damaged"))
		return m->log_aside;
	if (is_called(path, "node.damaged"))
		return m->aside_is_replaceable;
	if (is_called(path, "node"))
		return node_file_exists(m) && !m->is_mirror;
	return store_disk_has(m, path);
}

static int result(int error)
{
	if (error == 0)
		return 0;
	errno = error;
	return -1;
}

int __wrap_access(const char *path, int mode)
{
	(void)mode;
	return result(exists(path) ? 0 : ENOENT);
}

/* From now on, the machine counts as having lost its data. */
static void set_log_aside(struct machine *m)
{
	happened(HAPPENED_set_aside, m->number, 0, 0);
	log_disk_clear(m);
	checks_forget(m);
	m->damaged = false;
	m->log_aside = m->rejoins = true;
}

int __wrap_rename(const char *from, const char *to)
{
	struct machine *m = machine_now();
	machine_effect(m);
	if (is_called(to, "node") || is_called(to, "mirror")) {
		node_file_renamed(m);
		return 0;
	}
	if (is_called(from, "wal")) {
		set_log_aside(m);
		return 0;
	}
	if (is_called(from, "wal.damaged")) {
		m->log_aside = false;
		return 0;
	}
	if (!store_disk_has(m, from))
		return result(ENOENT);
	if (store_disk_has(m, to))
		return result(ENOTEMPTY);
	store_disk_rename(m, from, to);
	return 0;
}

/* Only the node file of old data is linked, and nothing here reads it again. */
int __wrap_link(const char *from, const char *to)
{
	(void)from;
	machine_effect(machine_now());
	machine_now()->aside_is_replaceable |= is_called(to, "node.damaged");
	return 0;
}

/* The daemon may open only directories (to sync them), the lock file, the journal, the reserve
 * and LMDB's files. The simulator itself reads its keys from real files. */
int __wrap_open(const char *path, int flags, ...)
{
	const char *name = strrchr(path, '/');
	if (!machine_now())
		return __real_open(path, flags);
	if (is_called(path, "journal")) {
		journal_file_create();
		return FD_JOURNAL;
	}
	if (is_called(path, "reserve"))
		return FD_RESERVE;
	if (name && (strcmp(name, STORE_FILE) == 0 || strcmp(name, "/lock.mdb") == 0))
		return FD_STORE;
	if (!(flags & O_DIRECTORY) && !is_called(path, "lock"))
		violated("the daemon opens %s", path);
	if (strcmp(path, ".") == 0)
		return FD_PARENT;
	return strchr(path, '/') ? FD_FOLDER : FD_DATA;
}

/* The next three calls are simulated only for node.new, which durable_file_replace writes. */
int __wrap_openat(int dir, const char *path, int flags, ...)
{
	if (!is_called(path, "node.new"))
		return __real_openat(dir, path, flags, 0600);
	node_file_create(machine_now());
	return FD_NODE_NEW;
}

int __wrap_renameat(int from_dir, const char *from, int to_dir, const char *to)
{
	return is_called(from, "node.new") ? __wrap_rename(from, to)
					   : __real_renameat(from_dir, from, to_dir, to);
}

int __wrap_unlinkat(int dir, const char *path, int flags)
{
	return is_called(path, "node.new") ? 0 : __real_unlinkat(dir, path, flags);
}

/* A simulated machine has no /dev/shm. */
char *__wrap_mkdtemp(char *template)
{
	(void)template;
	errno = ENOENT;
	return NULL;
}

int __wrap_fsync(int fd)
{
	struct machine *m = machine_now();
	if (fd == FD_STORE && disk_mood(m)->lost) {
		disk_mood(m)->lost = false;
		return result(EIO);
	}
	if (fd == FD_FOLDER || fd == FD_STORE || fd == FD_PARENT)
		return result(-disk_sync_takes(m));
	if (fd == FD_NODE_NEW)
		return result(-node_file_sync(m));
	if (fd != FD_DATA)
		violated("the daemon syncs the unknown descriptor %d", fd);
	uint32_t changes = store_disk_name_changes(m);
	int error = m->is_mirror ? journal_file_sync_name() : disk_sync_takes(m);
	if (error == 0) {
		store_disk_names_synced(m, changes);
		node_file_names_synced(m);
	}
	return result(-error);
}

/* Unlinking data.mdb empties the store, but keeps its directory. */
int __wrap_unlink(const char *path)
{
	char folder[PATH_BYTES];
	machine_effect(machine_now());
	if (is_called(path, "node")) {
		node_file_removed(machine_now());
		return 0;
	}
	if (is_called(path, "node.damaged")) {
		machine_now()->aside_is_replaceable = false;
		return 0;
	}
	if (is_called(path, "snapshot.XXXXXX"))
		return 0;
	/* Another program takes the freed space at once, so a full disk stays full. */
	if (is_called(path, "reserve")) {
		disk_mood(machine_now())->reserve_bytes = 0;
		return 0;
	}
	if (!folder_of(path, folder) || !store_disk_is_begun(machine_now(), folder))
		return result(ENOENT);
	store_disk_empty(machine_now(), folder);
	return 0;
}

int __wrap_rmdir(const char *path)
{
	machine_effect(machine_now());
	if (is_called(path, "wal"))
		log_disk_clear(machine_now());
	if (is_called(path, "wal.damaged"))
		machine_now()->log_aside = false;
	if (!store_disk_has(machine_now(), path))
		return result(ENOENT);
	store_disk_rename(machine_now(), path, "");
	return 0;
}

int __wrap_mkdir(const char *path, mode_t mode)
{
	(void)path, (void)mode;
	return result(EEXIST); /* Opening a store creates its directory. */
}

int __wrap_stat(const char *path, struct stat *st)
{
	*st = (struct stat){.st_mode = S_IFDIR | 0700};
	if (is_called(path, "reserve"))
		*st = (struct stat){.st_mode = S_IFREG | 0600,
				    .st_size = disk_mood(machine_now())->reserve_bytes};
	return 0;
}

/* The daemon needs only the length of a store's file. A huge length never looks truncated. */
int __wrap_fstat(int fd, struct stat *st)
{
	if (!machine_now())
		return __real_fstat(fd, st);
	*st = (struct stat){.st_size = (off_t)1 << 40};
	return 0;
}

int __wrap_fstatvfs(int fd, struct statvfs *st)
{
	const struct disk_mood *mood = disk_mood(machine_now());
	(void)fd;
	*st = (struct statvfs){.f_frsize = 4096,
			       .f_blocks = DISK_PAGES,
			       .f_bavail = mood->full && !mood->hides_full ? 0 : DISK_PAGES / 2};
	return 0;
}

int __wrap_statvfs(const char *path, struct statvfs *st)
{
	(void)path;
	return __wrap_fstatvfs(FD_DATA, st);
}

/* Only the reserve takes space. The simulated LMDB has no pages to preallocate or to punch. */
int __wrap_fallocate(int fd, int mode, off_t offset, off_t size)
{
	struct machine *m = machine_now();
	(void)mode;
	if (fd != FD_RESERVE)
		return 0;
	machine_effect(m);
	if (disk_mood(m)->full)
		return result(ENOSPC);
	disk_mood(m)->reserve_bytes = offset + size;
	happened(HAPPENED_mirror_reserve, m->number, (uint64_t)(offset + size), 0);
	return 0;
}
