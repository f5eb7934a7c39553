/* Opens and validates the LMDB file, or creates it atomically. */
#include "base/error.h"
#include "base/path_trust.h"
#include "store/mvcc/backend/backend.h"
#include "store/mvcc/backend/directory.h"
#include "store/mvcc/backend/empty_file.h"
#include "store/mvcc/backend/page_walk.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAP_BYTES_DEFAULT ((uint64_t)1 << 40)
#define MAP_BYTES_MIN ((uint64_t)1 << 28)
/* The space to preallocate for lock.mdb, which is more than LMDB's reader table needs. */
#define LOCK_BYTES 65536
#define ALIAS_TEMPLATE "/dev/shm/tallyfs-lock.XXXXXX"
#define OTHER_LMDB_TEXT                                                                            \
	"made by another version of LMDB than 0.9, which this tallyfs needs; start the tallyfs "   \
	"that wrote it, make a backup, and restore that backup with this one"

struct opening {
	const struct backend_config *config;
	char file[PATH_MAX];
	char alias[sizeof ALIAS_TEMPLATE]; /* The directory from make_shm_alias, or "". */
	struct error *why;
	bool peeks; /* The opening writes nothing, not even to LMDB's lock file. */
};

static int open_fail(const struct opening *o, int error, const char *what)
{
	return error_fail(o->why, error, "%s: %s", o->file, what);
}

/* Makes one attempt to open LMDB with this map size, and returns an LMDB code. Pooled read
 * transactions move between threads (MDB_NOTLS), and backend_sync syncs the meta page. */
static int env_try(struct backend *b, const struct opening *o, uint64_t map_bytes)
{
	unsigned flags = MDB_NOTLS | (o->config->no_sync ? MDB_NOSYNC : MDB_NOMETASYNC);
	if (o->peeks)
		flags |= MDB_RDONLY | MDB_NOLOCK;
	int rc = mdb_env_create(&b->env);
	if (rc)
		return rc;
	mdb_env_set_maxdbs(b->env, 8); /* Four are in use. */
	mdb_env_set_maxreaders(b->env, BACKEND_READERS_MAX + 8);
	mdb_env_set_mapsize(b->env, map_bytes);
	if (o->alias[0])
		rc = mdb_env_open(b->env, o->alias, flags, 0600); /* Lock file in /dev/shm. */
	else if (o->config->file)
		rc = mdb_env_open(b->env, o->file, flags | MDB_NOSUBDIR, 0600);
	else
		rc = mdb_env_open(b->env, o->config->dir, flags, 0600);
	if (rc) {
		mdb_env_close(b->env);
		b->env = NULL;
	}
	return rc == MDB_INVALID && backend_file_is_of_lmdb_1(o->file) ? MDB_VERSION_MISMATCH : rc;
}

/* Opens the LMDB environment, and creates its file if needed. If address space is short, as under
 * ulimit -v or a sanitizer, it halves the map size and retries. */
static int env_open(struct backend *b, const struct opening *o)
{
	uint64_t map_bytes = o->config->map_bytes ? o->config->map_bytes : MAP_BYTES_DEFAULT;
	int error = backend_empty_file_write(o->file);
	if (error)
		return error_fail(o->why, error, "%s: cannot open: %s", o->file, strerror(-error));
	int rc = env_try(b, o, map_bytes);
	while (rc == ENOMEM && map_bytes > MAP_BYTES_MIN) {
		map_bytes /= 2;
		rc = env_try(b, o, map_bytes);
	}
	if (rc == MDB_VERSION_MISMATCH)
		return open_fail(o, -EPROTONOSUPPORT, OTHER_LMDB_TEXT);
	if (rc == MDB_INVALID)
		return open_fail(o, -EBADMSG,
				 "not an LMDB file, or its header is damaged; " BACKEND_REMEDY);
	if (rc) {
		error_set(o->why, "%s: cannot open: %s", o->file, mdb_strerror(rc));
		return backend_errno(rc);
	}
	return 0;
}

/* Rejects a truncated LMDB file, because reading the map beyond its end would raise SIGBUS.
 *
 * A short file alone proves nothing: LMDB never writes pages that one transaction allocates and
 * frees again, so a sound file can end any number of pages before its last one. Such a file is
 * extended, which spares the next start this check. */
static int check_length(struct backend *b, const struct opening *o)
{
	struct stat st;
	mdb_filehandle_t fd;
	if (mdb_env_get_fd(b->env, &fd) || fstat(fd, &st))
		return open_fail(o, -EIO, "cannot determine its size");
	const uint64_t bytes = backend_file_bytes(b);
	if ((uint64_t)st.st_size >= bytes)
		return 0;
	const int error = page_walk_check(fd);
	if (error == -EBADMSG)
		return error_fail(o->why, error,
				  "%s: truncated: %" PRIu64 " bytes long, but %" PRIu64
				  " are in use; " BACKEND_REMEDY,
				  o->file, (uint64_t)st.st_size, bytes);
	if (error)
		return open_fail(o, error, strerror(-error));
	if (!o->peeks)
		backend_extend(b);
	return 0;
}

/* Rejects a file whose malformed pages would crash LMDB at every start. A start reads the databases
 * that are checked anyway. The blocks are left out, because they can be many times as large. */
static int check_pages(struct backend *b, const struct opening *o)
{
	static const char *const peeked[] = {"metas", NULL};
	static const char *const loaded[] = {"metas", "records", "stages", NULL};
	mdb_filehandle_t fd;
	int error = backend_errno(mdb_env_get_fd(b->env, &fd));
	if (!error)
		error = page_walk_check_databases(fd, o->peeks ? peeked : loaded);
	if (error == -EBADMSG)
		return open_fail(o, error, "some of its pages are damaged; " BACKEND_REMEDY);
	return error ? open_fail(o, error, strerror(-error)) : 0;
}

/* Decodes the store's global counters, and refuses an unknown format or another cluster's store. */
static int check_state(const struct opening *o, MDB_val stored, struct state *out)
{
	if (state_decode((struct span){stored.mv_data, stored.mv_size}, out))
		return open_fail(o, -EBADMSG, "its state is damaged; " BACKEND_REMEDY);
	if (!state_is_known(out))
		return error_fail(
			o->why, -EPROTONOSUPPORT,
			"%s: in format %" PRIu32
			", this tallyfs reads up to format %u; start the tallyfs that wrote it",
			o->file, out->format, MVCC_FORMAT_LATEST);
	if (o->config->cluster_id == BACKEND_ANY_CLUSTER)
		return 0;
	/* A store that has applied no log entry takes the configured cluster id. The store may have
	 * been created before the node learned that id. */
	if (out->applied == 0)
		out->cluster_id = o->config->cluster_id;
	if (out->cluster_id != o->config->cluster_id)
		return error_fail(o->why, -EPERM,
				  "%s: belongs to cluster %016" PRIx64 ", not %016" PRIx64
				  "; use the data directory of this cluster",
				  o->file, out->cluster_id, o->config->cluster_id);
	return 0;
}

/* Opens the four LMDB databases. `create` is MDB_CREATE or 0. */
static int open_databases(struct backend *b, MDB_txn *txn, unsigned create)
{
	int rc = mdb_dbi_open(txn, "metas", create, &b->metas);
	if (rc == 0)
		rc = mdb_dbi_open(txn, "records", create, &b->records);
	if (rc == 0)
		rc = mdb_dbi_open(txn, "blocks", create, &b->blocks);
	if (rc == 0)
		rc = mdb_dbi_open(txn, "stages", create, &b->stages);
	return rc;
}

/* Validates an existing store in a read transaction, so that a refused file stays unmodified.
 * Returns -ENOENT if the LMDB file is empty. */
static int open_existing(struct backend *b, const struct opening *o, struct state *out)
{
	MDB_txn *txn;
	MDB_stat stat;
	MDB_val key = {strlen(META_STATE), META_STATE};
	MDB_val value;
	int rc = mdb_env_stat(b->env, &stat);
	if (rc == 0 && stat.ms_entries == 0)
		return -ENOENT;
	int error = check_pages(b, o);
	if (error)
		return error;
	if (rc == 0)
		rc = mdb_txn_begin(b->env, NULL, MDB_RDONLY, &txn);
	if (rc)
		return open_fail(o, backend_errno(rc), mdb_strerror(rc));
	rc = mdb_dbi_open(txn, "metas", 0, &b->metas);
	if (rc == 0)
		rc = mdb_get(txn, b->metas, &key, &value);
	if (rc)
		error = open_fail(o, -EBADMSG, "not a tallyfs store; " BACKEND_REMEDY);
	else
		error = check_state(o, value, out);
	if (!error && open_databases(b, txn, 0))
		error = open_fail(o, -EBADMSG, "parts of it are missing; " BACKEND_REMEDY);
	/* LMDB retains the database handles only if the transaction is committed. */
	if (error)
		mdb_txn_abort(txn);
	else
		mdb_txn_commit(txn);
	return error;
}

/* Creates the databases of a new store, with the counters `fresh` and the records in `first`. */
static int create_databases(struct backend *b, const struct opening *o, const struct state *fresh,
			    const struct buffer *first)
{
	MDB_txn *txn;
	int rc = mdb_txn_begin(b->env, NULL, 0, &txn);
	if (rc == 0) {
		rc = open_databases(b, txn, MDB_CREATE);
		if (rc == 0)
			rc = backend_write(b, txn, first, fresh);
		if (rc)
			mdb_txn_abort(txn);
		else
			rc = mdb_txn_commit(txn);
	}
	return rc ? open_fail(o, backend_errno(rc), mdb_strerror(rc)) : 0;
}

static void pool_init(struct backend *b)
{
	pthread_mutex_init(&b->pool_lock, NULL);
	pthread_cond_init(&b->pool_returned, NULL);
}

static int make_folder(const struct opening *o)
{
	if (mkdir(o->config->dir, 0700) == 0 || errno == EEXIST)
		return 0;
	int error = -errno;
	return error_fail(o->why, error, "%s: cannot be created: %s", o->config->dir,
			  strerror(-error));
}

/* Preallocates lock.mdb. LMDB maps this sparse file, and a write to a hole on a full disk would
 * raise SIGBUS. */
static int allocate_lock(const struct opening *o)
{
	char path[PATH_MAX + 8];
	if (o->config->file)
		snprintf(path, sizeof path, "%s-lock", o->file);
	else
		snprintf(path, sizeof path, "%s/lock.mdb", o->config->dir);
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		return 0; /* mdb_env_open will report the error. */
	bool full = fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, LOCK_BYTES) && errno == ENOSPC;
	close(fd);
	return full ? open_fail(o, -ENOSPC, strerror(ENOSPC)) : 0;
}

/* Makes a directory in /dev/shm through which LMDB opens the store, with a lock file and a symlink
 * to the data. Each reader writes to the lock file, and on disk would block if that is frozen, or
 * get SIGBUS if it has failed. No other process uses the store, so the directory can be removed
 * once LMDB is open. Returns false if /dev/shm is missing, full, unsafe, or mounted with
 * nosymfollow. The lock file is then kept next to the data. */
static bool make_shm_alias(struct opening *o)
{
	char dir[] = ALIAS_TEMPLATE, path[sizeof dir + 16], target[PATH_MAX + 16];
	if (!mkdtemp(dir))
		return false;
	/* A user who can swap the directory could plant a store, or have the real one deleted. */
	if (path_trust_content(dir, NULL) != 0) {
		rmdir(dir);
		return false;
	}
	snprintf(path, sizeof path, "%s/lock.mdb", dir);
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	snprintf(path, sizeof path, "%s/data.mdb", dir);
	snprintf(target, sizeof target, "%s%s", o->file[0] == '/' ? "" : "/proc/self/cwd/",
		 o->file);
	bool made = fd >= 0 && fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, LOCK_BYTES) == 0 &&
		    symlink(target, path) == 0 && (access(path, F_OK) == 0 || errno == ENOENT);
	if (fd >= 0)
		close(fd);
	if (made)
		memcpy(o->alias, dir, sizeof dir);
	else
		backend_folder_clear(dir);
	return made;
}

/* Creates the directory if needed, and opens LMDB without looking at its databases. The lock file
 * goes into a temporary directory in /dev/shm (`alias`) if possible, or else next to the data. */
static int begin_opening(struct backend *b, struct opening *o)
{
	snprintf(o->file, sizeof o->file, "%s/%s", o->config->dir,
		 o->config->file ? o->config->file : "data.mdb");
	*b = (struct backend){.no_sync = o->config->no_sync, .fd = -1};
	int error = make_folder(o);
	if (!error && !make_shm_alias(o))
		error = allocate_lock(o);
	if (!error)
		error = env_open(b, o);
	if (o->alias[0])
		backend_folder_clear(o->alias);
	if (error)
		return error;
	pool_init(b);
	b->fd = open(o->file, O_RDONLY | O_CLOEXEC);
	if (b->fd < 0)
		return open_fail(o, -errno, strerror(errno));
	return check_length(b, o);
}

int backend_peek(const char *dir, struct state *out, struct error *why)
{
	const struct backend_config config = {.dir = dir, .cluster_id = BACKEND_ANY_CLUSTER};
	struct opening o = {.config = &config, .why = why, .peeks = true};
	struct backend b = {.env = NULL};
	snprintf(o.file, sizeof o.file, "%s/data.mdb", dir);
	/* LMDB enlarges this small map to the size of the data. */
	int rc = env_try(&b, &o, 1);
	if (rc == MDB_VERSION_MISMATCH)
		return open_fail(&o, -EPROTONOSUPPORT, OTHER_LMDB_TEXT);
	if (rc)
		return rc == ENOENT ? -ENOENT : backend_errno(rc);
	int error = check_length(&b, &o);
	if (!error)
		error = open_existing(&b, &o, out);
	mdb_env_close(b.env);
	return error;
}

int backend_open_filling(struct backend *b, const struct backend_config *config, struct error *why)
{
	struct opening o = {.config = config, .why = why};
	MDB_txn *txn;
	int error = begin_opening(b, &o);
	if (error)
		return error;
	int rc = mdb_txn_begin(b->env, NULL, 0, &txn);
	if (rc == 0) {
		rc = open_databases(b, txn, MDB_CREATE);
		if (rc)
			mdb_txn_abort(txn);
		else
			rc = mdb_txn_commit(txn);
	}
	return rc ? open_fail(&o, backend_errno(rc), mdb_strerror(rc)) : 0;
}

/* Creates a new store in a temporary directory, and renames the directory once the store is
 * durable. Otherwise a half-created store would look like a corrupt one. */
static int create_atomically(const struct backend_config *config, const struct state *fresh,
			     const struct buffer *first, struct error *why)
{
	char dir[PATH_MAX];
	struct backend b;
	struct backend_config aside = *config;
	struct opening o = {.config = &aside, .why = why};
	snprintf(dir, sizeof dir, "%s.making", config->dir);
	backend_folder_clear(dir);
	aside.dir = dir;
	int error = begin_opening(&b, &o);
	if (!error)
		error = create_databases(&b, &o, fresh, first);
	if (!error && (error = backend_sync(&b)))
		open_fail(&o, error, strerror(-error));
	backend_close(&b);
	if (!error && (error = backend_folder_rename(dir, config->dir, !config->no_sync)))
		open_fail(&o, error, strerror(-error));
	if (error)
		backend_folder_clear(dir);
	return error;
}

/* Opens the store, and puts its counters in *out. A new one starts with `fresh` and `first`. */
int backend_open(struct backend *b, const struct backend_config *config, const struct state *fresh,
		 const struct buffer *first, struct state *out, struct error *why)
{
	struct opening o = {.config = config, .why = why};
	*b = (struct backend){.env = NULL};
	int error = make_folder(&o);
	if (!error && backend_folder_is_new(config->dir))
		error = create_atomically(config, fresh, first, why);
	if (!error)
		error = begin_opening(b, &o);
	if (error)
		return error;
	error = open_existing(b, &o, out);
	if (error == -ENOENT) { /* The file exists, but has no databases yet. */
		error = create_databases(b, &o, fresh, first);
		*out = *fresh;
	}
	if (!error) {
		/* Left over from an interrupted backend_rewrite. */
		backend_remove_copy(config->dir);
		error = backend_sync(b);
		if (error)
			open_fail(&o, error, strerror(-error));
	}
	return error;
}
