/* The state directory of a copy (an adopted path). It holds "index", "contents" (content.c),
 * "replaced" (replaced.c), a journal (rollback_journal.c) and "rejected". Each of its own files
 * ends with a CRC-32C. The index has these fields, which state.h explains:
 *
 *	u32    the version of this format
 *	u32    a checksum of the PATHs and the name
 *	u64    origin, installs, in_doubt_lease
 *	u8     in_doubt_confirms
 *	u32    unused
 *	list   good, base, sent, in_doubt (files.c)
 *
 * "rejected" has a u32 checksum of the files that have last failed, a u8 that is 1 if they must not
 * be tried again, and the message. */
#include "ext/adopt/copy/state.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/crc32c.h"
#include "base/dir_sync.h"
#include "base/durable_file.h"
#include "base/path_trust.h"
#include "base/read_whole.h"
#include "ext/adopt/copy/content.h"

#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define INDEX_VERSION 4
#define REJECTED_FILE "rejected"
#define MANUAL_RUN_FILE "manual-run" /* An empty file. */
#define NEW_FILE "new"
#define LOCK_WAIT_NS (600 * NS_PER_S)
#define LOCK_POLL_MS 20
#define LOCK_QUIET_POLLS 150

const char *copy_state_directory(const char *id, char out[COPY_FILE_BYTES])
{
	snprintf(out, COPY_FILE_BYTES, "%s/%s.state", copy_state_root(), id);
	return out;
}

/* Returns a number that changes whenever the copy's state is saved, or 0 if it has none. */
uint64_t copy_state_stamp(const char *id)
{
	char directory[COPY_FILE_BYTES], index[COPY_FILE_BYTES + sizeof(COPY_INDEX)];
	struct stat st;

	snprintf(index, sizeof(index), "%s/" COPY_INDEX, copy_state_directory(id, directory));
	if (stat(index, &st) < 0)
		return 0;
	return (uint64_t)st.st_ctim.tv_sec * NS_PER_S + (uint64_t)st.st_ctim.tv_nsec + st.st_ino;
}

int copy_record_read(const struct copy *c, const char *name, struct writer *out)
{
	int error = read_whole(c->fd, name, out);

	if (error || out->size < sizeof(uint32_t))
		return error ? error : -EBADMSG;
	out->size -= sizeof(uint32_t);
	struct reader sum = reader_over(out->data + out->size, sizeof(uint32_t));
	return reader_u32(&sum) == crc32c(0, out->data, out->size) ? 0 : -EBADMSG;
}

int copy_record_write(const struct copy *c, const char *name, struct writer *bytes)
{
	writer_u32(bytes, crc32c(0, bytes->data, bytes->size));
	int error = durable_file_replace(c->fd, NEW_FILE, name, 0600, span_of_writer(bytes));
	bytes->size -= sizeof(uint32_t);
	return error;
}

/* --- the index --- */

/* Detects a change of the copy's paths or name, after which every file would look edited. */
static uint32_t identity_checksum(const struct copy_options *o)
{
	uint32_t sum = crc32c(0, o->name, strlen(o->name) + 1);

	for (const char *const *path = o->paths; *path; path++)
		sum = crc32c(sum, *path, strlen(*path) + 1);
	return sum;
}

/* Reads the index into `c`. Returns -EBADMSG if it is damaged, or of another version. */
static int index_load(struct copy *c)
{
	char file[COPY_FILE_BYTES];
	const int error = copy_record_read(c, COPY_INDEX, &c->saved);
	struct reader r = reader_over(c->saved.data, c->saved.size);

	if (error || reader_u32(&r) != INDEX_VERSION)
		return error ? error : -EBADMSG;
	const uint32_t identity = reader_u32(&r);
	c->origin = reader_u64(&r);
	c->installs = reader_u64(&r);
	c->in_doubt_lease = reader_u64(&r);
	c->in_doubt_confirms = reader_u8(&r);
	reader_u32(&r); /* The unused field. */
	copy_files_decode(&r, &c->good);
	copy_files_decode(&r, &c->base);
	copy_files_decode(&r, &c->sent);
	copy_files_decode(&r, &c->in_doubt);
	if (!c->options.problem[0] && identity != identity_checksum(&c->options))
		copy_options_fail(&c->options,
				  "%s: a path or the name was changed; change it back, or unadopt "
				  "the copy and adopt it again",
				  copy_options_file(c->options.id, file));
	return reader_done(&r) ? 0 : -EBADMSG;
}

int copy_write_index(struct copy *c)
{
	struct writer w = {0};
	/* Before the first save, make the new state directory itself durable. */
	int error = c->saved.size > 0 ? 0 : dir_sync_parent(c->directory);

	writer_u32(&w, INDEX_VERSION);
	writer_u32(&w, identity_checksum(&c->options));
	writer_u64(&w, c->origin);
	writer_u64(&w, c->installs);
	writer_u64(&w, c->in_doubt_lease);
	writer_u8(&w, c->in_doubt_confirms);
	writer_u32(&w, 0);
	copy_files_encode(&w, &c->good);
	copy_files_encode(&w, &c->base);
	copy_files_encode(&w, &c->sent);
	copy_files_encode(&w, &c->in_doubt);
	if (!error && !span_equal(span_of_writer(&w), span_of_writer(&c->saved)))
		error = copy_record_write(c, COPY_INDEX, &w);
	if (error) {
		writer_free(&w);
		return error;
	}
	writer_free(&c->saved);
	c->saved = w;
	return 0;
}

int copy_save(struct copy *c)
{
	const int error = copy_write_index(c);

	if (error)
		ctl_message("cannot write to %s: %s", c->directory, strerror(-error));
	return error ? CTL_REFUSED : CTL_DONE;
}

int copy_clear_in_doubt(struct copy *c)
{
	copy_files_free(&c->in_doubt);
	c->in_doubt_lease = 0;
	c->in_doubt_confirms = false;
	return copy_save(c);
}

/* Tells the copy's service that a person has run a command, so it stops delaying local edits. */
void copy_note_manual_run(const struct copy *c)
{
	mknodat(c->fd, MANUAL_RUN_FILE, S_IFREG | 0600, 0);
}

/* Returns true once after each copy_note_manual_run. */
bool copy_take_manual_run(const char *id)
{
	char directory[COPY_FILE_BYTES], file[COPY_FILE_BYTES + sizeof(MANUAL_RUN_FILE)];

	snprintf(file, sizeof(file), "%s/" MANUAL_RUN_FILE, copy_state_directory(id, directory));
	return unlink(file) == 0;
}

/* --- rejected files --- */

/* Identifies an install by its files and options, so that a change of either allows a retry. */
static uint32_t attempt_checksum(const struct copy *c, const struct copy_files *files)
{
	struct writer w = {0};

	copy_options_encode(&c->options, OPTIONS_FILE, &w);
	copy_files_encode(&w, files);
	const uint32_t sum = crc32c(0, w.data, w.size);
	writer_free(&w);
	return sum;
}

/* Returns RETRY_LATER if no failure of `files` is recorded, and otherwise whether it was final. */
enum copy_retry copy_read_failure(const struct copy *c, const struct copy_files *files,
				  struct error *why)
{
	struct writer w = {0};
	const int error = copy_record_read(c, REJECTED_FILE, &w);
	struct reader r = reader_over(w.data, w.size);
	const bool failed = !error && reader_u32(&r) == attempt_checksum(c, files);
	const bool final =
		failed && reader_u8(&r) && (!why || reader_text(&r, why->text, sizeof(why->text)));

	writer_free(&w);
	return final ? RETRY_NEVER : failed ? RETRY_SOON : RETRY_LATER;
}

bool copy_note_failure(const struct copy *c, const struct copy_files *files, bool final,
		       const char *message)
{
	struct writer w = {0};

	writer_u32(&w, attempt_checksum(c, files));
	writer_u8(&w, final);
	writer_string(&w, message);
	const int error = copy_record_write(c, REJECTED_FILE, &w);
	writer_free(&w);
	return !error;
}

void copy_forget_rejection(const struct copy *c)
{
	unlinkat(c->fd, REJECTED_FILE, 0);
}

/* --- opening and closing --- */

/* Returns -EAGAIN if another process has the lock, or has just removed the directory. */
static int state_try_lock(struct copy *c)
{
	struct stat st;

	if (mkdir(c->directory, 0700) < 0 && errno != EEXIST)
		return -errno;
	int fd = open(c->directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT ? -EAGAIN : -errno;
	if (flock(fd, LOCK_EX | LOCK_NB) < 0 || fstat(fd, &st) < 0 || st.st_nlink == 0) {
		close(fd);
		return -EAGAIN;
	}
	c->fd = fd;
	c->locked = true;
	return 0;
}

/* Creates and locks c->directory, and sets c->fd. */
static int copy_lock_directory(struct copy *c)
{
	const int64_t end_ns = clock_mono_ns() + LOCK_WAIT_NS;
	int error;

	for (unsigned polls = 0; (error = state_try_lock(c)) == -EAGAIN; polls++) {
		if (ctl_interrupted() || clock_mono_ns() > end_ns)
			return -EBUSY;
		if (polls == LOCK_QUIET_POLLS)
			ctl_note("waiting for another process that is working on this copy");
		/* A publish still holds the lock for a moment when its service sees the change. */
		ctl_pause(polls < LOCK_POLL_MS ? polls + 1 : LOCK_POLL_MS);
	}
	return error;
}

/* Replaces c->options.problem with a message for `error` at `path`. Returns false. */
static bool state_fail(struct copy *c, const char *path, int error)
{
	c->options.problem[0] = '\0';
	if (error != -EBADMSG)
		return copy_options_fail(
			&c->options, "%s: %s%s", path, strerror(-error),
			error == -EACCES && geteuid() != 0 ? "; this command needs root" : "");
	return copy_options_fail(
		&c->options,
		"%s is damaged, or from a newer tallyctl: unadopt the copy, and adopt it again",
		path);
}

static void copy_init(struct copy *c)
{
	*c = (struct copy){.fd = -1};
	if (sodium_init() < 0)
		abort_because("cannot initialize libsodium");
}

/* Creates and checks the state root, and sets c->directory. That path is absolute, because the
 * test's thread changes its working directory (view.c). */
static bool find_directory(const char *id, struct copy *c)
{
	char root[PATH_MAX], relative[COPY_FILE_BYTES];
	struct error why;
	int error =
		mkdir(copy_state_root(), 0700) < 0 ? -errno : dir_sync_parent(copy_state_root());
	if ((error && error != -EEXIST) || (error = realpath(copy_state_root(), root) ? 0 : -errno))
		return state_fail(c, copy_state_root(), error);
	if (path_trust_content(copy_state_root(), &why) < 0)
		return copy_options_fail(&c->options, "%s", why.text);
	const char *name = strrchr(copy_state_directory(id, relative), '/');
	return snprintf(c->directory, PATH_MAX, "%s%s", root, name) < PATH_MAX ||
	       state_fail(c, root, -ENAMETOOLONG);
}

/* Reads the options and the index. Either one shows that the copy exists, because the options file
 * may be missing for a moment while an editor saves it. */
static bool load(const char *id, struct copy *c)
{
	const bool has_options = copy_options_read(id, &c->options);
	const int error = c->fd < 0 ? -ENOENT : index_load(c);

	c->recorded = has_options || error != -ENOENT;
	return !error || error == -ENOENT || state_fail(c, c->directory, error);
}

bool copy_lock(const char *id, struct copy *out)
{
	copy_init(out);
	if (!find_directory(id, out))
		return false;
	const int error = copy_lock_directory(out);
	return error ? state_fail(out, out->directory, error) : load(id, out);
}

bool copy_read(const char *id, struct copy *out)
{
	copy_init(out);
	/* A command that only reads must not create the state root. */
	const bool has_root = access(copy_state_root(), F_OK) == 0 || errno != ENOENT;
	if (has_root && !find_directory(id, out))
		return false;
	out->fd = open(out->directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	return out->fd < 0 && errno != ENOENT ? state_fail(out, out->directory, -errno)
					      : load(id, out);
}

int copy_open_to_read(const char *id, struct copy *out)
{
	copy_read(id, out);
	return copy_options_refuse(&out->options);
}

/* Removes the index first. After a crash, options without an index count as a new copy, which loses
 * no file. */
int copy_remove(struct copy *c)
{
	char file[COPY_FILE_BYTES];
	int error = 0;

	copy_options_file(c->options.id, file);
	if ((unlinkat(c->fd, COPY_INDEX, 0) < 0 && errno != ENOENT) || fsync(c->fd) < 0)
		error = -errno;
	if (!error)
		error = unlink(file) < 0 ? -errno : dir_sync_parent(file);
	if (error && error != -ENOENT)
		return ctl_refuse("cannot remove %s and %s: %s", file, c->directory,
				  strerror(-error));
	c->recorded = false;
	return CTL_DONE;
}

void copy_close(struct copy *c)
{
	copy_files_free(&c->good);
	copy_files_free(&c->base);
	copy_files_free(&c->sent);
	copy_files_free(&c->in_doubt);
	if (c->locked && !c->recorded) {
		unlinkat(c->fd, COPY_JOURNAL_RAN, 0);
		unlinkat(c->fd, COPY_JOURNAL, 0);
		unlinkat(c->fd, COPY_JOURNAL_UNITS, 0);
		copy_content_prune(c);
		unlinkat(c->fd, NEW_FILE, 0);
		unlinkat(c->fd, MANUAL_RUN_FILE, 0);
		unlinkat(c->fd, COPY_DIRECTORIES, 0);
		unlinkat(c->fd, COPY_NO_RECIPE, 0);
		unlinkat(c->fd, COPY_RELOAD_DUE, 0);
		copy_forget_rejection(c);
		rmdir(c->directory);
	}
	if (c->fd >= 0)
		close(c->fd);
	copy_options_free(&c->options);
	writer_free(&c->saved);
	*c = (struct copy){.fd = -1};
}
