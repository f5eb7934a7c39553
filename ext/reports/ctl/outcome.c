/* Reports the result of an `on-change` or a copy to the local node, through a file in
 * DATA/watchers. The process holds a lock on the file, so an unlocked file means that it has
 * stopped.
 *
 * The name of an `on-change` is a hash of the key, and the lowest number whose file is not locked.
 * So a restarted process takes its old file over. A copy has one name only. The file has a fixed
 * size and is written in place, so a full disk can be reported. */
#include "ext/reports/ctl/outcome.h"

#include "base/crc32c.h"
#include "store/datadir.h"
#include "store/protocol/address.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define NAME_FORMAT "%08x.%u"

static const char *name_of_copy(const char *id, char out[OUTCOME_NAME_BYTES])
{
	snprintf(out, OUTCOME_NAME_BYTES, COPY_REPORT_ADOPTED_PREFIX "%08x",
		 crc32c(0, id, strlen(id)));
	return out;
}

static bool outcome_prepare(struct outcome_file *f, struct span key, const char *copy_id)
{
	*f = (struct outcome_file){.copy_id = copy_id,
				   .written.kind =
					   copy_id ? COPY_KIND_ADOPTED : COPY_KIND_ON_CHANGE};
	if (key.size >= sizeof(f->written.path))
		return false;
	span_copy(f->written.path, key);
	return true;
}

void outcome_begin(struct outcome_file *f, struct ctl *ctl, struct span key, const char *copy_id)
{
	struct client_stats endpoint;

	if (!outcome_prepare(f, key, copy_id)) {
		ctl_message("warning: the path is too long to report outcomes to the cluster");
		return;
	}
	for (unsigned i = 0; i < client_endpoints(ctl->client) && !f->data; i++) {
		client_stats(ctl->client, i, &endpoint);
		if (address_is_local(endpoint.name))
			f->data = endpoint.name;
	}
}

/* Opens DATA/watchers. It must not be a symlink, because DATA may belong to another user. */
static int open_directory(const char *data)
{
	char path[DATADIR_PATH_BYTES];

	datadir_path(data, DATADIR_COPY_REPORTS, path);
	return open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
}

static void outcome_close(struct outcome_file *f)
{
	if (f->is_open) {
		close(f->fd);
		close(f->directory);
	}
	f->is_open = false;
}

/* Opens and locks the report file, creating it if needed. An `on-change` takes the first unlocked
 * number. Hard links are refused, because DATA may belong to another user. */
static bool outcome_open(struct outcome_file *f)
{
	char path[DATADIR_PATH_BYTES];
	struct stat data, file;

	datadir_path(f->data, DATADIR_COPY_REPORTS, path);
	if (stat(f->data, &data) != 0 || (mkdir(path, 0700) != 0 && errno != EEXIST) ||
	    (f->directory = open_directory(f->data)) < 0)
		return false;
	for (unsigned i = 0; i < (f->copy_id ? 1 : COPY_REPORTS_MAX); i++) {
		if (f->copy_id)
			name_of_copy(f->copy_id, f->name);
		else
			snprintf(f->name, sizeof(f->name), NAME_FORMAT,
				 crc32c(0, f->written.path, strlen(f->written.path)), i);
		f->fd = openat(f->directory, f->name,
			       O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
		if (f->fd < 0)
			break;
		if (fcntl(f->fd, F_OFD_SETLK, &(struct flock){.l_type = F_WRLCK}) == 0 &&
		    fstat(f->fd, &file) == 0 && S_ISREG(file.st_mode) && file.st_nlink == 1) {
			/* The node must be able to read the file. */
			(void)!fchown(f->directory, data.st_uid, (gid_t)-1);
			(void)!fchown(f->fd, data.st_uid, (gid_t)-1);
			return f->is_open = true;
		}
		close(f->fd);
	}
	close(f->directory);
	return false;
}

static bool outcome_file_still_linked(const struct outcome_file *f)
{
	char path[DATADIR_PATH_BYTES];
	struct stat named, held;

	snprintf(path, sizeof(path), "%s/" DATADIR_COPY_REPORTS "/%s", f->data, f->name);
	return f->is_open && lstat(path, &named) == 0 && fstat(f->fd, &held) == 0 &&
	       named.st_dev == held.st_dev && named.st_ino == held.st_ino;
}

void outcome_report(struct outcome_file *f, uint64_t revision, enum copy_report_outcome outcome,
		    const char *message)
{
	char text[COPY_REPORT_MESSAGE_MAX + 1];
	struct copy_report *w = &f->written;
	uint8_t bytes[COPY_REPORT_FILE_BYTES];

	if (!f->data)
		return;
	copy_report_fit_message(text, sizeof(text), message);
	if (!outcome_file_still_linked(f))
		outcome_close(f);
	else if (!f->warned && w->revision == revision && w->outcome == outcome &&
		 w->only_installed == f->only_installed && strcmp(text, w->message) == 0)
		return;
	w->revision = revision;
	w->outcome = outcome;
	w->only_installed = f->only_installed;
	w->good_revision = outcome == COPY_REPORT_OK ? revision : w->good_revision;
	snprintf(w->message, sizeof(w->message), "%s", text);
	copy_report_file_encode(w, bytes);
	const bool failed = !(f->is_open || outcome_open(f)) ||
			    pwrite(f->fd, bytes, sizeof(bytes), 0) != (ssize_t)sizeof(bytes);
	if (failed && !f->warned)
		ctl_message("warning: cannot report to the cluster: %s/" DATADIR_COPY_REPORTS
			    ": %s",
			    f->data, strerror(errno));
	f->warned = failed;
}

void outcome_report_later_failure(struct outcome_file *f, uint64_t revision, const char *message)
{
	f->written.good_revision = revision;
	outcome_report(f, revision, COPY_REPORT_FAILED, message);
}

/* Deletes the report if the exit was `wanted`. One that is left over shows as "stopped". */
void outcome_end(struct outcome_file *f, bool wanted)
{
	if (wanted && f->is_open)
		unlinkat(f->directory, f->name, 0);
	outcome_close(f);
}

/* Reads a copy's report, if there is one. An unlocked file gives COPY_REPORT_STOPPED. */
bool outcome_of_copy(const char *data, const char *copy_id, struct copy_report *out)
{
	char name[OUTCOME_NAME_BYTES];
	const int directory = open_directory(data);
	struct flock lock = {.l_type = F_RDLCK};
	uint8_t bytes[COPY_REPORT_FILE_BYTES];

	if (directory < 0)
		return false;
	const int fd = openat(directory, name_of_copy(copy_id, name),
			      O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	const bool valid = fd >= 0 && read(fd, bytes, sizeof(bytes)) == (ssize_t)sizeof(bytes) &&
			   copy_report_file_decode(bytes, out);
	if (valid && fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type == F_UNLCK)
		*out = (struct copy_report){.outcome = COPY_REPORT_STOPPED};
	if (fd >= 0)
		close(fd);
	close(directory);
	return valid;
}

void outcome_register_copy(const char *data, const char *copy_id, const char *key)
{
	struct outcome_file f;

	if (data[0] != '/' || outcome_of_copy(data, copy_id, &(struct copy_report){0}) ||
	    !outcome_prepare(&f, span_of_string(key), copy_id))
		return;
	f.data = data;
	/* If the service has just locked the file, its own report is as good. */
	if (outcome_open(&f))
		outcome_report(&f, 0, COPY_REPORT_WAITING, "");
	outcome_close(&f);
}

void outcome_forget_copy(const char *data, const char *copy_id)
{
	char name[OUTCOME_NAME_BYTES];
	const int directory = open_directory(data);

	if (directory < 0)
		return;
	unlinkat(directory, name_of_copy(copy_id, name), 0);
	close(directory);
}
