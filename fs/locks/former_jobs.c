/* former_jobs.c: DATA/lock_jobs is an array of struct job_record. It is never synced, because no
 * job outlives a reboot. The records with even numbers are of earlier mounts, and each handle of
 * the current mount has an odd one. So the users' shares of handles are the only limit.
 *
 * Following /proc/PID/fd/N can wait for an execve(2) that waits for this daemon. So a separate
 * thread does that, and a job stays fenced while that thread is late. */
#include "fs/locks/former_jobs.h"

#include "base/alloc.h"
#include "base/log.h"
#include "base/read_whole.h"
#include "base/thread.h"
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

#define CHECK_SECONDS 2

struct job_record {
	struct job job;          /* This is zero in an unused record. */
	uint64_t device, st_ino; /* The locked file, as its descriptors show it. */
	uint64_t ino;            /* Its inode number in the store. */
	uint64_t uid;            /* The user who has opened it. */
};

struct former_job {
	struct job_record record;
	uint64_t slot;       /* The number of the record in the file. */
	char descriptor[32]; /* /proc/PID/fd/N, by which the job last had the file open, or "". */
};

struct former_jobs {
	size_t loaded;        /* The length of both arrays. */
	pthread_mutex_t lock; /* Guards `all` and `turn`. */
	struct former_job *all;
	size_t turn;
	atomic_size_t count; /* The used records, which write paths read without the mutex. */
	atomic_int logged_error;

	pthread_mutex_t check_lock; /* Guards the rest, which a running thread borrows. */
	pthread_t thread;
	bool is_late; /* True if the thread has not been joined. */
	struct former_job *checked;
};

struct former_jobs *former_jobs_new(void)
{
	struct former_jobs *t = xcalloc(1, sizeof(*t));

	pthread_mutex_init(&t->lock, NULL);
	pthread_mutex_init(&t->check_lock, NULL);
	return t;
}

void former_jobs_free(struct former_jobs *t)
{
	if (t->is_late && pthread_tryjoin_np(t->thread, NULL) != 0)
		return; /* The thread keeps it until the daemon exits. */
	pthread_mutex_destroy(&t->lock);
	pthread_mutex_destroy(&t->check_lock);
	free(t->all);
	free(t->checked);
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

/* Ends a fence. The caller holds the mutex. */
static void drop(struct fs *fs, struct former_job *j)
{
	j->record = (struct job_record){0};
	fs->locks->former->count--;
	write_record(fs, j->slot, &j->record);
}

static bool is_file_of(const struct job_record *r, const struct statx *st)
{
	return r->device == makedev(st->stx_dev_major, st->stx_dev_minor) &&
	       r->st_ino == st->stx_ino;
}

static bool follow(const char *descriptor, struct statx *st)
{
	return statx(AT_FDCWD, descriptor, AT_STATX_DONT_SYNC, STATX_INO, st) == 0;
}

/* Gives each job a descriptor by which one of its processes has the locked file open, or "". */
static void find_descriptors(struct former_job *jobs, size_t count)
{
	struct job_cache *cache = job_cache_new();
	glob_t open_files = {0};
	bool any_missing = false;
	struct statx st;

	for (struct former_job *j = jobs; j < jobs + count; j++) {
		if (!j->record.job.holder ||
		    (follow(j->descriptor, &st) && is_file_of(&j->record, &st)))
			continue;
		j->descriptor[0] = '\0';
		any_missing = true;
	}
	if (any_missing)
		glob("/proc/[0-9]*/fd/*", GLOB_NOSORT, NULL, &open_files);
	for (size_t i = 0; i < open_files.gl_pathc; i++) {
		const char *path = open_files.gl_pathv[i];
		const pid_t process = (pid_t)strtol(path + strlen("/proc/"), NULL, 10);
		if (!follow(path, &st))
			continue;
		for (struct former_job *j = jobs; j < jobs + count; j++)
			if (!j->descriptor[0] && is_file_of(&j->record, &st) &&
			    job_includes(cache, j->record.job, process))
				snprintf(j->descriptor, sizeof(j->descriptor), "%s", path);
	}
	globfree(&open_files);
	job_cache_free(cache);
}

static void *run_check(void *arg)
{
	struct former_jobs *t = arg;

	find_descriptors(t->checked, t->loaded);
	return NULL;
}

/* Runs the thread on a copy of the jobs, and returns whether it has finished in time. */
static bool check_copy(struct former_jobs *t)
{
	const struct timespec until = {.tv_sec = time(NULL) + CHECK_SECONDS};

	pthread_mutex_lock(&t->lock);
	memcpy(t->checked, t->all, t->loaded * sizeof(*t->all));
	pthread_mutex_unlock(&t->lock);
	if (thread_start(&t->thread, "former-jobs", run_check, t) != 0)
		return false;
	t->is_late = pthread_timedjoin_np(t->thread, NULL, &until) != 0;
	return !t->is_late;
}

static void take_results(struct fs *fs)
{
	struct former_jobs *t = fs->locks->former;

	pthread_mutex_lock(&t->lock);
	for (size_t i = 0; i < t->loaded; i++) {
		if (t->all[i].record.job.holder && t->checked[i].descriptor[0])
			t->all[i] = t->checked[i];
		else if (t->all[i].record.job.holder)
			drop(fs, &t->all[i]);
	}
	pthread_mutex_unlock(&t->lock);
}

/* Ends the fences of the jobs that have closed their locked files. */
static void drop_closed(struct fs *fs)
{
	struct former_jobs *t = fs->locks->former;

	pthread_mutex_lock(&t->check_lock);
	if (t->is_late && pthread_tryjoin_np(t->thread, NULL) == 0) {
		t->is_late = false;
		take_results(fs);
	}
	if (!t->is_late && check_copy(t))
		take_results(fs);
	pthread_mutex_unlock(&t->check_lock);
}

static int by_holder(const void *a, const void *b)
{
	const struct former_job *x = a, *y = b;

	return x->record.job.holder - y->record.job.holder;
}

/* Keeps the loaded jobs that still have their files open, and starts a new file with them. */
static void keep_running_jobs(struct fs *fs, const char *path)
{
	struct former_jobs *t = fs->locks->former;
	size_t kept = 0;
	pid_t logged = 0;

	qsort(t->all, t->loaded, sizeof(*t->all), by_holder);
	find_descriptors(t->all, t->loaded);
	unlink(path);
	for (struct former_job *j = t->all; j < t->all + t->loaded; j++) {
		if (!j->descriptor[0])
			continue;
		j->slot = 2 * kept;
		write_record(fs, j->slot, &j->record);
		if (j->record.job.holder != logged)
			log_warn("process %d has lost its lock with the previous mount, so its "
				 "job's changes fail with EIO: stop the process and its children",
				 (int)j->record.job.holder);
		logged = j->record.job.holder;
		t->all[kept++] = *j;
	}
	t->loaded = kept;
}

void former_jobs_load(struct fs *fs, bool is_same_mount)
{
	struct former_jobs *t = fs->locks->former;
	char path[DATADIR_PATH_BYTES];
	struct writer bytes = {0};

	datadir_path(fs->settings->data, DATADIR_LOCK_JOBS, path);
	read_whole(AT_FDCWD, path, &bytes);
	const struct job_record *records = (const void *)bytes.data;
	const size_t slots = bytes.size / sizeof(*records);
	t->all = xcalloc(slots + 1, sizeof(*t->all));
	for (size_t i = 0; i < slots; i += is_same_mount ? 2 : 1)
		if (records[i].job.holder)
			t->all[t->loaded++] = (struct former_job){.record = records[i], .slot = i};
	writer_free(&bytes);
	if (!is_same_mount)
		keep_running_jobs(fs, path);
	t->checked = xcalloc(t->loaded + 1, sizeof(*t->checked));
	t->count = t->loaded;
}

void former_jobs_record(struct fs *fs, const struct handle *h, struct job job)
{
	struct former_jobs *t = fs->locks->former;
	const struct job_record r = {job, fs->device, h->inode->file.st.st_ino, h->inode->ino,
				     h->uid};

	/* The low half of an id is an index (node_ids.h). */
	write_record(fs, 2 * (uint64_t)(uint32_t)h->id + 1, &r);
	if (!job.holder || t->count == 0)
		return;
	pthread_mutex_lock(&t->lock);
	for (struct former_job *j = t->all; j < t->all + t->loaded; j++)
		if (j->record.job.holder == job.holder && j->record.ino == r.ino)
			drop(fs, j);
	pthread_mutex_unlock(&t->lock);
}

size_t former_jobs_list(struct fs *fs, struct lost_fence *out, size_t max)
{
	struct former_jobs *t = fs->locks->former;
	size_t count = 0;

	if (t->count > 0)
		drop_closed(fs);
	pthread_mutex_lock(&t->lock);
	for (const struct former_job *j = t->all; j < t->all + t->loaded; j++) {
		const struct job_record *r = &j->record;
		if (!r->job.holder)
			continue;
		if (count < max)
			out[count] = (struct lost_fence){.lock = {.ino = r->ino,
								  .pid = (uint32_t)r->job.holder,
								  .uid = (uint32_t)r->uid}};
		count++;
	}
	pthread_mutex_unlock(&t->lock);
	return count;
}

/* Returns whether `thread` belongs to any of the jobs. */
static bool any_includes(struct former_jobs *t, struct job_cache *callers, pid_t thread)
{
	struct job *jobs = xmalloc(t->loaded * sizeof(*jobs));
	size_t count = 0;

	pthread_mutex_lock(&t->lock);
	/* The records of one job are adjacent. */
	for (const struct former_job *j = t->all; j < t->all + t->loaded; j++)
		if (j->record.job.holder &&
		    (count == 0 || memcmp(&jobs[count - 1], &j->record.job, sizeof(*jobs)) != 0))
			jobs[count++] = j->record.job;
	pthread_mutex_unlock(&t->lock);
	while (count > 0 && !job_includes(callers, jobs[count - 1], thread))
		count--;
	free(jobs);
	return count > 0;
}

/* Returns whether the descriptor of the next job in turn is gone. Looking at only one keeps a job
 * with many locks from slowing down the calls of other users. */
static bool next_is_closed(struct former_jobs *t)
{
	bool is_closed = false;
	struct stat st;

	pthread_mutex_lock(&t->lock);
	if (t->count > 0) {
		do
			t->turn = (t->turn + 1) % t->loaded;
		while (!t->all[t->turn].record.job.holder);
		/* Unlike following the link, looking it up never waits for the process. */
		is_closed = lstat(t->all[t->turn].descriptor, &st) != 0;
	}
	pthread_mutex_unlock(&t->lock);
	return is_closed;
}

bool former_jobs_include(struct fs *fs, struct job_cache *callers, pid_t thread)
{
	struct former_jobs *t = fs->locks->former;

	if (t->count == 0 || thread <= 0)
		return false;
	/* A descriptor that still exists may have become another file's. */
	const bool is_suspect = any_includes(t, callers, thread);
	if (is_suspect || next_is_closed(t))
		drop_closed(fs);
	return is_suspect && any_includes(t, callers, thread);
}
