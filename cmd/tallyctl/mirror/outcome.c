/* Keeps the file of one `on-change` in DATA/watchers.
 *
 * The name is a hash of the copy's path or the key, and the lowest number whose file is not locked.
 * So a restarted `on-change` takes its old file over. The file has a fixed size and is written in
 * place, so a full disk can be reported. */
#include "cmd/tallyctl/mirror/outcome.h"

#include "base/crc32c.h"
#include "store/datadir.h"
#include "store/wire/rpc/address.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define NAME_FORMAT "%08x.%u"

void outcome_begin(struct outcome_file *f, struct ctl *ctl, struct span key, const char *local)
{
	struct client_stats endpoint;

	*f = (struct outcome_file){0};
	if (key.size >= sizeof(f->written.path)) {
		ctl_message("on-change: the path is too long to report outcomes to the cluster");
		return;
	}
	if (key.size > 0)
		memcpy(f->written.path, key.data, key.size);
	const char *subject = local ? local : f->written.path;
	f->hash = crc32c(0, subject, strlen(subject));
	for (unsigned i = 0; i < client_endpoints(ctl->client) && !f->data; i++) {
		client_stats(ctl->client, i, &endpoint);
		if (address_is_local(endpoint.name))
			f->data = endpoint.name;
	}
}

/* DATA can belong to another user than the caller, so no link in it is followed. */
static int open_directory(const char *data, bool create)
{
	char path[DATADIR_PATH_BYTES];

	datadir_path(data, DATADIR_WATCHERS, path);
	if (create && mkdir(path, 0700) != 0 && errno != EEXIST)
		return -1;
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

static bool outcome_open(struct outcome_file *f)
{
	struct stat data, file;

	if (stat(f->data, &data) != 0 || (f->directory = open_directory(f->data, true)) < 0)
		return false;
	for (unsigned i = 0; i < WATCHERS_MAX; i++) {
		snprintf(f->name, sizeof(f->name), NAME_FORMAT, f->hash, i);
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

static bool outcome_is_in_place(const struct outcome_file *f)
{
	char path[DATADIR_PATH_BYTES];
	struct stat named, held;

	snprintf(path, sizeof(path), "%s/" DATADIR_WATCHERS "/%s", f->data, f->name);
	return f->is_open && lstat(path, &named) == 0 && fstat(f->fd, &held) == 0 &&
	       named.st_dev == held.st_dev && named.st_ino == held.st_ino;
}

void outcome_report(struct outcome_file *f, uint64_t revision, enum watcher_outcome outcome,
		    const char *message)
{
	struct watcher *w = &f->written;
	uint8_t bytes[WATCHER_FILE_BYTES];

	if (!f->data)
		return;
	if (!outcome_is_in_place(f))
		outcome_close(f);
	else if (!f->warned && w->revision == revision && w->outcome == outcome &&
		 strncmp(w->message, message, WATCHER_MESSAGE_MAX) == 0)
		return;
	w->revision = revision;
	w->outcome = outcome;
	snprintf(w->message, sizeof(w->message), "%s", message);
	watcher_file_encode(w, bytes);
	const bool failed = !(f->is_open || outcome_open(f)) ||
			    pwrite(f->fd, bytes, sizeof(bytes), 0) != (ssize_t)sizeof(bytes);
	if (failed && !f->warned)
		ctl_message("on-change: cannot report to the cluster: %s/" DATADIR_WATCHERS ": %s",
			    f->data, strerror(errno));
	f->warned = failed;
}

void outcome_end(struct outcome_file *f, bool wanted)
{
	if (wanted && f->is_open)
		unlinkat(f->directory, f->name, 0);
	outcome_close(f);
}

void outcome_forget(const char *data, const char *local)
{
	const int directory = open_directory(data, false);
	char name[32];

	if (directory < 0)
		return;
	snprintf(name, sizeof(name), NAME_FORMAT, crc32c(0, local, strlen(local)), 0u);
	unlinkat(directory, name, 0);
	close(directory);
}
