/* restore.c: loads a snapshot file into a temporary directory, and renames that to DATA. */
#include "store/recovery/restore.h"

#include "base/clock.h"
#include "base/cow.h"
#include "base/dir_sync.h"
#include "base/path_trust.h"
#include "base/random.h"
#include "store/members/identity.h"
#include "store/snapshot/backup_file.h"
#include "store/apply/apply.h"
#include "store/members/members.h"
#include "store/owners/accounts.h"
#include "store/mvcc/leap.h"
#include "store/tables/early_compaction.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The suffix of the data directory's name until the restore is complete. */
#define PART ".restoring"

struct restoring {
	char part[PATH_MAX];
	char store[PATH_MAX + 8];
	struct error *why;
};

struct loading {
	const char *store;
	struct error *why;
	struct backup_file *file;
	struct mvcc_load *load;
	struct dump_count *count;
	void (*progress)(uint64_t done_bytes, uint64_t total_bytes);
};

static bool meta_has_prefix(struct span name, const char *prefix)
{
	return name.size >= strlen(prefix) && memcmp(name.data, prefix, strlen(prefix)) == 0;
}

/* Selects the metadata to restore. The records that detect duplicate commands are dropped, because
 * a new node may reuse an old name and number its commands from 1. So is what belongs to the old
 * cluster: its processes' locks, O_EXCL name reservations and writes that wait for a last close
 * (held saves), and the record of its last compaction for lack of space. */
static bool restores_meta(struct span name)
{
	return !meta_has_prefix(name, "session/") && !meta_has_prefix(name, "reserve/") &&
	       !meta_has_prefix(name, "lock/") && !meta_has_prefix(name, "hold/") &&
	       !meta_has_prefix(name, EARLY_COMPACTION_META);
}

/* Removes the temporary directory of a failed or interrupted restore. */
static int remove_temporary_dir(const struct restoring *r)
{
	char node[PATH_MAX + 8];
	int rc = mvcc_load_remove(r->store);
	snprintf(node, sizeof(node), "%s/node", r->part);
	if (unlink(node) < 0 && errno != ENOENT && rc == 0)
		rc = -errno;
	if (rmdir(r->part) < 0 && errno != ENOENT && rc == 0)
		rc = -errno;
	return rc;
}

/* Returns true if the path is missing or an empty directory, so that rename(2) can replace it. */
static bool path_is_vacant(const char *path)
{
	struct stat st;
	if (lstat(path, &st) < 0)
		return errno == ENOENT;
	DIR *folder = S_ISDIR(st.st_mode) ? opendir(path) : NULL;
	if (!folder)
		return false;
	const struct dirent *e;
	while ((e = readdir(folder)) &&
	       (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0))
		;
	closedir(folder);
	return !e;
}

/* Creates DATA.restoring for a vacant DATA, after removing what an interrupted restore left. */
static int create_temporary_dir(struct restoring *r, const char *data)
{
	struct stat st;
	size_t size = strlen(data);
	while (size > 1 && data[size - 1] == '/')
		size--;
	if (!path_is_vacant(data))
		return error_at_path(r->why, -EEXIST, data,
				     "already exists, and is not an empty directory: give the name "
				     "of a new data directory");
	if ((size_t)snprintf(r->part, sizeof(r->part), "%.*s" PART, (int)size, data) >=
	    sizeof(r->part))
		return error_at_path(r->why, -ENAMETOOLONG, data, "the path is too long");
	snprintf(r->store, sizeof(r->store), "%s/store", r->part);
	int rc = path_trust_parents(r->part, r->why);
	if (rc < 0)
		return rc;
	/* Another user's directory of this name is not emptied, because symlinks in it could lead
	 * to the store of a running node. */
	bool own = lstat(r->part, &st) == 0 && S_ISDIR(st.st_mode) && st.st_uid == geteuid();
	rc = own ? remove_temporary_dir(r) : 0;
	if (rc == 0 && mkdir(r->part, 0700) < 0)
		rc = -errno;
	if (rc == 0)
		cow_disable(r->part);
	return rc < 0 ? error_at_path(r->why, rc, r->part, strerror(-rc)) : 0;
}

static int load_file_chunks(struct loading *r)
{
	struct span chunk;
	int rc;
	while ((rc = backup_file_next(r->file, &chunk, r->why)) == 1) {
		r->progress(backup_file_progress(r->file)->bytes,
			    backup_file_manifest(r->file)->bytes);
		dump_count_add(r->count, chunk);
		rc = mvcc_load_chunk(r->load, chunk);
		if (rc < 0)
			return error_fail(r->why, rc, "%s: %s", r->store, strerror(-rc));
	}
	if (rc < 0)
		return rc;
	rc = mvcc_load_finish(r->load, backup_file_progress(r->file)->sum);
	return rc < 0 ? error_fail(r->why, rc, "%s: %s", r->store, strerror(-rc)) : 0;
}

void store_forget_members(struct mvcc *m)
{
	const struct span name = span_of_string(APPLY_MEMBERS);
	struct raft_members raft;
	struct members members;
	void *value;
	size_t size;

	if (mvcc_get_meta(m, name, &value, &size) != 0)
		return;
	mvcc_begin(m, mvcc_applied(m), mvcc_applied_term(m));
	if (raft_members_decode((struct span){value, size}, &raft) == 0 &&
	    members_decode(&raft, &members) == 0)
		accounts_expect_members(m, (uint8_t)members.count);
	mvcc_put_meta(m, name, (struct span){0});
	mvcc_end(m, 0);
	free(value);
}

/* Raises the restored store's revision by a large step (mvcc_leap), so that it does not reuse
 * revision numbers that the old cluster issued after the snapshot. */
static int leap_ahead(const char *store, struct restored *out, struct error *why)
{
	struct mvcc *m;
	int rc = mvcc_open(&(struct mvcc_config){.dir = store, .cluster_id = out->cluster_id}, &m,
			   why);
	if (rc < 0)
		return rc;
	/* A full disk must fail the restore, and not make it wait. */
	mvcc_stop_waiting(m);
	store_forget_members(m);
	if ((rc = mvcc_leap(m, clock_wall_ns())) == 0)
		rc = mvcc_flush(m);
	out->revision = mvcc_revision(m);
	mvcc_close(m);
	return rc < 0 ? error_fail(why, rc, "%s: %s", store, strerror(-rc)) : 0;
}

/* Loads the snapshot file into a new store, and then raises its revision (leap_ahead). */
static int fill_store(void *ctx, const char *store, struct restored *out, struct error *why)
{
	struct loading *r = ctx;
	r->store = store;
	r->why = why;
	struct mvcc_load_config config = {
		.dir = r->store, .cluster_id = out->cluster_id, .keep = restores_meta};
	r->count = dump_count_new();
	int rc = mvcc_load_open(&config, (struct span){"restore", 7},
				backup_file_manifest_bytes(r->file), &r->load, r->why);
	if (rc == 0)
		rc = load_file_chunks(r);
	out->keys = dump_count_keys(r->count);
	mvcc_load_close(r->load);
	dump_count_free(r->count);
	return rc < 0 ? rc : leap_ahead(store, out, why);
}

static int rename_into_place(struct restoring *r, const char *data)
{
	int rc = dir_sync_entries(r->part);
	if (rc == 0 && rename(r->part, data) < 0)
		rc = -errno;
	if (rc == 0)
		rc = dir_sync_parent(data);
	return rc < 0 ? error_at_path(r->why, rc, data, strerror(-rc)) : 0;
}

/* Creates the data directory of a new cluster atomically. `fill` builds its store. */
int store_create(const char *data,
		 int (*fill)(void *ctx, const char *store, struct restored *out, struct error *why),
		 void *ctx, struct restored *out, struct error *why)
{
	struct restoring r = {.why = why};
	struct restored got = {.cluster_id = random_nonzero()};
	int rc = create_temporary_dir(&r, data);
	if (rc < 0)
		return rc;
	rc = fill(ctx, r.store, &got, why);
	if (rc == 0) {
		rc = identity_write_unnamed(r.part, got.cluster_id);
		if (rc < 0)
			error_at_path(r.why, rc, r.part, strerror(-rc));
	}
	if (rc == 0)
		rc = rename_into_place(&r, data);
	if (rc < 0) {
		remove_temporary_dir(&r);
		return rc;
	}
	*out = got;
	return 0;
}

int store_restore(struct backup_file *file, const char *data,
		  void (*progress)(uint64_t done_bytes, uint64_t total_bytes), struct restored *out,
		  struct error *why)
{
	return store_create(data, fill_store, &(struct loading){.file = file, .progress = progress},
			    out, why);
}
