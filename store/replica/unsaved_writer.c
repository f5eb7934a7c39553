/* unsaved_writer.c: the queue of entries for DATA/unsaved, their limits, and their erasure. */
#include "store/replica/unsaved_writer.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "store/tables/user_share.h"
#include "store/health/disk_space.h"
#include "store/store.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <sys/statvfs.h>

#define FLUSH_NS (30 * NS_PER_S)
/* tallyctl removes entries by itself, so they are counted this often while there are any. */
#define RECOUNT_NS NS_PER_S
/* An entry takes about this much disk space besides its content: a directory and two files. */
#define ENTRY_OVERHEAD_BYTES (12u << 10)

struct job {
	STAILQ_ENTRY(job) link;
	struct unsaved entry;
	enum { JOB_ADD, JOB_REMOVE, JOB_ERASE } kind;
	void *content;
	uint64_t erasure; /* The log index of the erasure that has the `cuts`. */
	struct writer cuts;
};

struct unsaved_writer {
	struct store *store;
	uint64_t erasure_seen; /* The last mvcc_erasure that the thread has looked for. */
	int erasure_error;     /* Why the thread must look for it again, or 0. */
	pthread_mutex_t mutex; /* This guards the other fields. */
	pthread_cond_t changed;
	STAILQ_HEAD(, job) jobs; /* The first job stays here while it runs. */
	uint32_t stored, queued, refused;
	bool started, ending;
	pthread_t thread;
};

static const char *data_of(const struct unsaved_writer *w)
{
	return store_settings(w->store)->data;
}

/* --- The limits --- */

struct usage {
	uint64_t entries, bytes, own_entries, own_bytes;
};

static void usage_add(struct usage *used, const struct unsaved *u, uint32_t writer)
{
	used->entries++;
	used->bytes += u->size + ENTRY_OVERHEAD_BYTES;
	used->own_entries += u->writer == writer;
	used->own_bytes += u->writer == writer ? u->size + ENTRY_OVERHEAD_BYTES : 0;
}

static bool usage_allows(const struct usage *used, const struct unsaved *u, uint64_t bytes_max)
{
	return user_share_allows(u->writer, used->own_entries, used->entries, UNSAVED_ENTRIES_MAX,
				 1) &&
	       user_share_allows(u->writer, used->own_bytes, used->bytes, bytes_max,
				 u->size + ENTRY_OVERHEAD_BYTES);
}

/* Returns -EDQUOT if the entry exceeds its writer's share of DATA/unsaved. */
static int check_disk(const char *data, const struct unsaved *u)
{
	struct unsaved *all = NULL;
	struct usage used = {0};
	struct statvfs disk;

	if (statvfs(data, &disk) != 0)
		return -errno;
	/* A failed listing is no reason to lose the file. The free space still limits it. */
	const int count = unsaved_list(data, &all);
	for (int i = 0; i < count; i++)
		if (strcmp(all[i].id, u->id) != 0)
			usage_add(&used, &all[i], u->writer);
	free(all);
	const struct disk_measurement measured = {.size = disk.f_blocks * disk.f_frsize,
						  .free = disk.f_bavail * disk.f_frsize};
	const uint64_t usable = (used.bytes + disk_space_of(&measured).left) / 2;
	return usage_allows(&used, u, MIN(usable, UNSAVED_BYTES_MAX)) ? 0 : -EDQUOT;
}

static void log_refusal(const struct unsaved *u, int error)
{
	log_error("the unsaved file %s of user %u is not kept: %s", u->key, u->writer,
		  error == -EDQUOT ? "it exceeds that user's share of the space for unsaved files; "
				     "free disk space, or discard entries of `tallyctl unsaved`"
				   : strerror(-error));
}

/* --- The thread --- */

static int write_entry(const char *data, const struct job *j)
{
	const struct unsaved *u = &j->entry;
	int error = check_disk(data, u);

	if (!error)
		error = unsaved_write(data, u, (struct span){j->content, u->size});
	if (error)
		log_refusal(u, error);
	else if (!u->kept_mount)
		log_warn("the unsaved file %s is kept as %s; see `tallyctl unsaved`", u->key,
			 u->id);
	return error;
}

static void remove_entry(const char *data, const struct unsaved *u)
{
	const int error = unsaved_remove(data, u);

	if (error)
		log_error("cannot remove the unsaved file %s: %s", u->id, strerror(-error));
	else
		log_info("the unsaved file %s is no longer needed, and is removed", u->id);
}

/* Only the first attempt at an erasure logs each entry that it cannot remove. */
enum attempt { FIRST_ATTEMPT, LATER_ATTEMPT };

/* The entries on the disk, during an erasure. */
struct listed {
	const char *data;
	struct unsaved *all;
	int count;
	int error; /* The error of a removal that has failed. */
	enum attempt attempt;
};

/* Removes the entry `i` from the disk and from the list, whose last entry takes its place. */
static void erase_entry(struct listed *l, int i)
{
	const struct unsaved *u = &l->all[i];
	const int error = unsaved_remove(l->data, u);

	if (!error)
		log_info("erased the unsaved file %s (%s)", u->key, u->id);
	else if (l->attempt == FIRST_ATTEMPT)
		log_error("cannot erase the unsaved file %s (%s): %s; delete it from %s/unsaved",
			  u->key, u->id, strerror(-error), l->data);
	l->error = error ? error : l->error;
	l->all[i] = l->all[--l->count];
}

/* Log indexes start again after a restore, so the revision must show that an entry is older too. */
static void erase_path(void *listed, const struct erased_path *e)
{
	struct listed *l = listed;

	for (int i = l->count; i-- > 0;)
		if (l->all[i].applied < e->index && l->all[i].revision <= e->revision + 1 &&
		    unsaved_is_erased_by(&l->all[i], e->cut, 0))
			erase_entry(l, i);
}

/* Removes the entries from before the erasure `index` that `cuts` cover. If that is NULL, the
 * store's cuts and erased paths decide, which also show erasures that came in a snapshot.
 * It sets w->erasure_error if such an entry may be left. */
static void erase_entries(struct unsaved_writer *w, const struct writer *cuts, uint64_t index,
			  enum attempt attempt)
{
	struct listed l = {.data = data_of(w), .attempt = attempt};
	struct writer table = {0};

	l.count = unsaved_list(l.data, &l.all);
	int error = MIN(l.count, 0);
	if (!cuts && !error) {
		error = mvcc_each_erased_path(store_mvcc(w->store), erase_path, &l);
		mvcc_cuts_below(store_mvcc(w->store), span_of_string(""), &table);
	}
	for (int i = l.count; i-- > 0;)
		if (l.all[i].applied < index &&
		    unsaved_is_erased_by(&l.all[i], span_of_writer(cuts ? cuts : &table),
					 cuts ? 0 : l.all[i].floor + 1))
			erase_entry(&l, i);
	writer_free(&table);
	free(l.all);
	const bool is_logged = !error && attempt == FIRST_ATTEMPT;
	error = error ? error : l.error;
	if (error && !is_logged && error != w->erasure_error)
		log_error("cannot erase unsaved files: %s; check %s/unsaved, which may still hold "
			  "erased data",
			  strerror(-error), l.data);
	w->erasure_error = error;
}

/* Runs the job `j` if it is an erasure. Then it looks for all erasures, if the store has a new one
 * or an attempt has failed. So a failed one is repeated with each recount. */
static void apply_erasures(struct unsaved_writer *w, const struct job *j)
{
	const bool had_failed = w->erasure_error != 0, erases = j && j->kind == JOB_ERASE;

	if (erases)
		erase_entries(w, &j->cuts, j->erasure, FIRST_ATTEMPT);
	const uint64_t erasure = mvcc_erasure(store_mvcc(w->store)).id;
	const bool is_new = erasure != w->erasure_seen;
	if (had_failed || w->erasure_error || is_new)
		erase_entries(w, NULL, erasure, is_new && !erases ? FIRST_ATTEMPT : LATER_ATTEMPT);
	w->erasure_seen = erasure;
}

/* Runs the first job, if any, and counts the entries. It releases the mutex meanwhile. */
static void work(struct unsaved_writer *w)
{
	struct job *j = STAILQ_FIRST(&w->jobs);

	pthread_mutex_unlock(&w->mutex);
	const bool is_refused = j && j->kind == JOB_ADD && write_entry(data_of(w), j) != 0;
	if (j && j->kind == JOB_REMOVE)
		remove_entry(data_of(w), &j->entry);
	apply_erasures(w, j);
	const int count = unsaved_count(data_of(w));
	pthread_mutex_lock(&w->mutex);
	w->refused = (count == 0 && w->stored > 0 ? 0 : w->refused) + is_refused;
	w->stored = count >= 0 ? (uint32_t)count : w->stored;
	if (!j)
		return;
	STAILQ_REMOVE_HEAD(&w->jobs, link);
	w->queued -= j->kind == JOB_ADD;
	pthread_cond_broadcast(&w->changed);
	writer_free(&j->cuts);
	free(j->content);
	free(j);
}

static void *run(void *ctx)
{
	struct unsaved_writer *w = ctx;

	pthread_mutex_lock(&w->mutex);
	while (!w->ending || !STAILQ_EMPTY(&w->jobs)) {
		work(w);
		if (!w->ending && STAILQ_EMPTY(&w->jobs))
			cond_wait_until(&w->changed, &w->mutex,
					w->stored || w->erasure_error ? clock_mono_ns() + RECOUNT_NS
								      : INT64_MAX);
	}
	pthread_mutex_unlock(&w->mutex);
	return NULL;
}

/* Starts or wakes the thread. The caller holds the mutex. */
static int wake(struct unsaved_writer *w)
{
	const int error = w->started ? 0 : thread_start(&w->thread, "unsaved", run, w);

	w->started = !error;
	pthread_cond_broadcast(&w->changed);
	return error;
}

/* --- The other threads --- */

struct unsaved_writer *unsaved_writer_new(struct store *s)
{
	struct unsaved_writer *w = xcalloc(1, sizeof(*w));

	w->store = s;
	pthread_mutex_init(&w->mutex, NULL);
	cond_init_monotonic(&w->changed);
	STAILQ_INIT(&w->jobs);
	return w;
}

void unsaved_writer_resume(struct unsaved_writer *w)
{
	const int count = unsaved_count(data_of(w));

	pthread_mutex_lock(&w->mutex);
	w->stored = (uint32_t)MAX(count, 0);
	if (count != 0)
		wake(w);
	pthread_mutex_unlock(&w->mutex);
}

void unsaved_writer_flush(struct unsaved_writer *w)
{
	const int64_t until_ns = clock_mono_ns() + FLUSH_NS;

	pthread_mutex_lock(&w->mutex);
	while (!STAILQ_EMPTY(&w->jobs))
		if (cond_wait_until(&w->changed, &w->mutex, until_ns) != 0)
			break;
	pthread_mutex_unlock(&w->mutex);
}

void unsaved_writer_free(struct unsaved_writer *w)
{
	pthread_mutex_lock(&w->mutex);
	w->ending = true;
	pthread_cond_broadcast(&w->changed);
	pthread_mutex_unlock(&w->mutex);
	if (w->started)
		pthread_join(w->thread, NULL);
	pthread_cond_destroy(&w->changed);
	pthread_mutex_destroy(&w->mutex);
	free(w);
}

static void enqueue(struct unsaved_writer *w, const struct job *job)
{
	struct job *j = memcpy(xmalloc(sizeof(*j)), job, sizeof(*j));

	STAILQ_INSERT_TAIL(&w->jobs, j, link);
	w->queued += j->kind == JOB_ADD;
}

void unsaved_writer_add(struct unsaved_writer *w, const struct unsaved *u, void *content)
{
	struct usage used = {0};

	pthread_mutex_lock(&w->mutex);
	for (const struct job *j = STAILQ_FIRST(&w->jobs); j; j = STAILQ_NEXT(j, link))
		usage_add(&used, &j->entry, u->writer);
	const int error = !usage_allows(&used, u, UNSAVED_BYTES_MAX) ? -EDQUOT
			  : content                                  ? wake(w)
								     : -ENOMEM;
	if (error)
		w->refused++;
	else
		enqueue(w, &(struct job){.kind = JOB_ADD, .entry = *u, .content = content});
	pthread_mutex_unlock(&w->mutex);
	if (error) {
		log_refusal(u, error);
		free(content);
	}
}

void unsaved_writer_remove(struct unsaved_writer *w, const struct unsaved *u)
{
	pthread_mutex_lock(&w->mutex);
	if (w->stored + w->queued > 0 && wake(w) == 0)
		enqueue(w, &(struct job){.kind = JOB_REMOVE, .entry = *u});
	pthread_mutex_unlock(&w->mutex);
}

void unsaved_writer_erase(struct unsaved_writer *w, struct span cuts, uint64_t index)
{
	struct job job = {.kind = JOB_ERASE, .erasure = index};

	pthread_mutex_lock(&w->mutex);
	if (w->stored + w->queued > 0 && wake(w) == 0) {
		writer_raw(&job.cuts, cuts.data, cuts.size);
		enqueue(w, &job);
	}
	pthread_mutex_unlock(&w->mutex);
}

void unsaved_writer_withdraw(struct unsaved_writer *w, uint64_t kept_mount)
{
	struct unsaved *all = NULL;
	const int count = unsaved_list(data_of(w), &all);
	int error = MIN(count, 0);

	for (int i = 0; i < count; i++) {
		const int failure =
			all[i].kept_mount == kept_mount ? unsaved_remove(data_of(w), &all[i]) : 0;
		error = failure ? failure : error;
	}
	if (error)
		log_error("cannot remove the unsaved files that the kept mount still has: %s; look "
			  "at each in `tallyctl unsaved` before you restore it",
			  strerror(-error));
	free(all);
	unsaved_writer_resume(w);
}

struct unsaved_counts unsaved_writer_counts(struct unsaved_writer *w)
{
	pthread_mutex_lock(&w->mutex);
	const struct unsaved_counts counts = {w->stored + w->queued, w->refused};
	pthread_mutex_unlock(&w->mutex);
	return counts;
}
