/* former_jobs.c: DATA/lock_jobs is an array of struct job_record. It is never synced, because no
 * job outlives a reboot. The first DESCRIPTORS_MAX records are of earlier mounts, and each handle
 * of the current mount has one after those. */
#include "fs/locks/former_jobs.h"

#include "base/alloc.h"
#include "base/log.h"
#include "base/read_whole.h"
#include "fs/locks/internal.h"
#include "store/datadir.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define DESCRIPTORS_MAX 256u

struct job_record {
	struct job job;
	uint64_t device, st_ino; /* The locked file, as its descriptors show it. */
	uint64_t ino;            /* Its inode number in the store. */
};

/* A descriptor of a locked file on a dead mount. */
struct descriptor {
	struct job_record record;
	int dir; /* Its process's /proc/PID/fd, which no successor to that id can take over. */
	char name[12];
};

struct former_jobs {
	pthread_mutex_t lock; /* Guards `all`. */
	atomic_uint count;    /* Write paths read this without the mutex. */
	struct descriptor all[DESCRIPTORS_MAX];
	atomic_int logged_error;
};

struct former_jobs *former_jobs_new(void)
{
	struct former_jobs *t = xcalloc(1, sizeof(*t));

	pthread_mutex_init(&t->lock, NULL);
	return t;
}

static void drop(struct former_jobs *t, unsigned i)
{
	close(t->all[i].dir);
	t->all[i] = t->all[--t->count];
}

void former_jobs_free(struct former_jobs *t)
{
	while (t->count > 0)
		drop(t, 0);
	pthread_mutex_destroy(&t->lock);
	free(t);
}

static void write_record(struct fs *fs, uint64_t slot, const struct job_record *r)
{
	char path[DATADIR_PATH_BYTES];

	datadir_path(fs->settings->data, DATADIR_LOCK_JOBS, path);
	const int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	const int error =
		fd < 0 || pwrite(fd, r, sizeof(*r), (off_t)(slot * sizeof(*r))) < 0 ? errno : 0;
	if (fd >= 0)
		close(fd);
	if (atomic_exchange(&fs->locks->former->logged_error, error) != error && error)
		log_warn("%s: %s; a job with a lock will not be fenced if the mount is replaced",
			 path, strerror(error));
}

static int by_file(const void *a, const void *b)
{
	const struct job_record *x = a, *y = b;

	return x->device != y->device ? (x->device > y->device) - (x->device < y->device)
				      : (x->st_ino > y->st_ino) - (x->st_ino < y->st_ino);
}

/* Keeps the descriptor /proc/PID/fd/N for each of the sorted records that names its file. */
static void match_descriptor(struct fs *fs, char *path, const struct job_record *records,
			     size_t count)
{
	struct former_jobs *t = fs->locks->former;
	char *name = strrchr(path, '/');
	struct statx st;

	if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, &st) != 0)
		return;
	const struct job_record file = {.device = makedev(st.stx_dev_major, st.stx_dev_minor),
					.st_ino = st.stx_ino};
	const struct job_record *r = bsearch(&file, records, count, sizeof(file), by_file);
	while (r && r > records && by_file(r - 1, &file) == 0)
		r--;
	*name++ = '\0';
	for (; r && r < records + count && by_file(r, &file) == 0; r++) {
		struct descriptor d = {.record = *r};
		snprintf(d.name, sizeof(d.name), "%s", name);
		if (t->count < DESCRIPTORS_MAX && (d.dir = open(path, O_PATH | O_CLOEXEC)) >= 0)
			t->all[t->count++] = d;
	}
}

static bool is_recorded_before(const struct former_jobs *t, unsigned i)
{
	for (unsigned k = 0; k < i; k++)
		if (memcmp(&t->all[k].record, &t->all[i].record, sizeof(struct job_record)) == 0)
			return true;
	return false;
}

void former_jobs_load(struct fs *fs)
{
	struct former_jobs *t = fs->locks->former;
	char path[DATADIR_PATH_BYTES];
	struct writer bytes = {0};
	glob_t open_files = {0};
	size_t count = 0;

	datadir_path(fs->settings->data, DATADIR_LOCK_JOBS, path);
	read_whole(AT_FDCWD, path, &bytes);
	struct job_record *records = (void *)bytes.data;
	for (size_t i = 0; i < bytes.size / sizeof(*records); i++)
		if (records[i].job.holder > 0)
			records[count++] = records[i];
	if (count > 0) {
		qsort(records, count, sizeof(*records), by_file);
		glob("/proc/[0-9]*/fd/*", GLOB_NOSORT, NULL, &open_files);
	}
	for (size_t i = 0; i < open_files.gl_pathc; i++)
		match_descriptor(fs, open_files.gl_pathv[i], records, count);
	globfree(&open_files);
	writer_free(&bytes);
	unlink(path);
	for (unsigned i = 0; i < t->count; i++) {
		if (is_recorded_before(t, i))
			continue;
		write_record(fs, i, &t->all[i].record);
		log_warn("process %d has lost its lock with the previous mount, so its job's "
			 "changes "
			 "fail with EIO: stop the process and its children",
			 (int)t->all[i].record.job.holder);
	}
}

void former_jobs_record(struct fs *fs, const struct handle *h, struct job job)
{
	struct former_jobs *t = fs->locks->former;
	const struct job_record r = {job, fs->device, h->inode->file.st.st_ino, h->inode->ino};

	/* The low half of an id is an index (node_ids.h). */
	write_record(fs, (uint64_t)DESCRIPTORS_MAX + (uint32_t)h->id, &r);
	pthread_mutex_lock(&t->lock);
	for (unsigned i = t->count; i-- > 0;)
		if (t->all[i].record.job.holder == job.holder && t->all[i].record.ino == r.ino)
			drop(t, i);
	pthread_mutex_unlock(&t->lock);
}

bool former_jobs_include(struct fs *fs, struct job_cache *callers, pid_t thread)
{
	struct former_jobs *t = fs->locks->former;
	struct job jobs[DESCRIPTORS_MAX];
	unsigned count = 0;
	struct stat st;

	if (t->count == 0 || thread <= 0)
		return false;
	pthread_mutex_lock(&t->lock);
	/* Unlike following the link, looking it up never waits for the process. */
	for (unsigned i = t->count; i-- > 0;)
		if (fstatat(t->all[i].dir, t->all[i].name, &st, AT_SYMLINK_NOFOLLOW) != 0)
			drop(t, i);
		else
			jobs[count++] = t->all[i].record.job;
	pthread_mutex_unlock(&t->lock);
	while (count > 0 && !job_includes(callers, jobs[count - 1], thread))
		count--;
	return count > 0;
}
