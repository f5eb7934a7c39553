/* Reads DATA/watchers, where each copy (an adopted path or an `on-change`) keeps a status file, and
 * passes the results to the node's table (ext/mirror/fleet). A copy locks its file, so a
 * file without a lock belongs to a process that has died. A member also reports each copy that has
 * no file, although its definition (the stored options of `tallyctl adopt`) lists this member. */
#include "ext/mirror/endpoint/copy_report_thread.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/thread.h"
#include "store/datadir.h"
#include "store/command/definitions.h"
#include "store/command/tree.h"
#include "ext/mirror/follow/reporter.h"
#include "store/health/report.h"
#include "ext/mirror/endpoint/fleet_io.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>

/* The poll finds copies that have died, and all changes if inotify is unavailable. */
#define PAUSE_MS 250
/* inotify is ignored after this many events in a row. Each quiet PAUSE_MS allows one more. */
#define BURST_MAX 8
/* A read can overlap a write, and then fails the checksum. */
#define READS_MAX 3
/* A copy's service can't start before the node, and systemd tries it only every two seconds. */
#define SERVICES_START_NS (10 * NS_PER_S)

struct copy_report_thread {
	struct store *store;
	char directory[DATADIR_PATH_BYTES];
	pthread_t thread;
	int stop_fd; /* This eventfd is readable once the thread must end. */
	int inotify_fd;
	unsigned burst; /* The events that count against BURST_MAX. */
	int64_t started_ns;
};

/* Reads one status file, or returns false. Retries, because a concurrent write can break the
 * checksum. A dead copy is reported as stopped, with advice for the operator. */
static bool read_report(const struct copy_report_thread *t, DIR *directory, const char *name,
			struct copy_report *out)
{
	const int fd =
		openat(dirfd(directory), name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	struct flock lock = {.l_type = F_RDLCK};
	uint8_t bytes[COPY_REPORT_FILE_BYTES];
	const bool is_early = clock_mono_ns() - t->started_ns < SERVICES_START_NS;
	bool valid = false;

	if (fd < 0)
		return false;
	for (int i = 0; i < READS_MAX && !valid; i++)
		valid = pread(fd, bytes, sizeof(bytes), 0) == (ssize_t)sizeof(bytes) &&
			copy_report_file_decode(bytes, out);
	if (valid && fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type == F_UNLCK) {
		out->outcome = COPY_REPORT_STOPPED;
		if (strncmp(name, COPY_REPORT_ADOPTED_PREFIX, strlen(COPY_REPORT_ADOPTED_PREFIX)) ==
		    0)
			snprintf(out->message, sizeof(out->message),
				 "its service is not running; %sadopt its path again to start it, "
				 "or unadopt the copy",
				 is_early ? "the node has just started, so wait ten seconds, and "
					    "only then "
					  : "");
		else
			snprintf(out->message, sizeof(out->message),
				 "start it again, or remove %.150s/%.20s", t->directory, name);
	}
	close(fd);
	return valid;
}

struct reports {
	struct store *store;
	struct copy_report *list;
	size_t count, capacity;
};

static void reports_add(struct reports *all, const struct copy_report *report)
{
	ARRAY_RESERVE(all->list, all->capacity, all->count + 1);
	all->list[all->count++] = *report;
}

/* Reports the copy that the definition `r` describes as missing, if `r` lists this member and no
 * report has the copy's name (report.path). Returns nonzero to stop, once the list is full. */
static int report_if_missing(void *ctx, const struct record *r)
{
	struct reports *all = ctx;
	struct copy_report report = {.outcome = COPY_REPORT_MISSING, .kind = COPY_KIND_ADOPTED};
	char *text = definition_read(store_mvcc(all->store), r), path[PATH_MAX] = "";
	struct span member_lines;
	bool missing =
		text &&
		definition_member_lines(text, store_settings(all->store)->name, &member_lines) &&
		definition_value(definition_common_lines(text), "name", report.path,
				 sizeof(report.path));

	for (size_t i = 0; missing && i < all->count; i++)
		missing = all->list[i].kind == COPY_KIND_ON_CHANGE ||
			  strcmp(all->list[i].path, report.path);
	if (missing && !definition_value(member_lines, "path", path, sizeof(path)))
		definition_value(definition_common_lines(text), "path", path, sizeof(path));
	snprintf(report.message, sizeof(report.message),
		 "this member should follow %.100s%s: run tallyctl join there, or adopt or unadopt "
		 "that path",
		 path, strlen(path) > 100 ? "..." : "");
	if (missing)
		reports_add(all, &report);
	free(text);
	return all->count >= COPY_REPORTS_MAX;
}

/* Encodes the status of all copies into *out. Returns false if the directory can't be opened. */
static bool read_reports(const struct copy_report_thread *t, struct copy_reports *out)
{
	DIR *dir = opendir(t->directory);
	struct reports all = {.store = t->store};
	struct copy_report report;

	if (!dir && errno != ENOENT)
		return false;
	for (const struct dirent *e; dir && all.count < COPY_REPORTS_MAX && (e = readdir(dir));)
		if (e->d_name[0] != '.' && read_report(t, dir, e->d_name, &report))
			reports_add(&all, &report);
	if (!store_mirror(t->store) && store_readable(t->store) == 0)
		tree_each(store_mvcc(t->store), span_of_string(DEFINITIONS_DIR), (struct span){0},
			  MVCC_NEWEST, report_if_missing, &all);
	/* A mirror is upgraded after its upstreams. */
	const bool is_long = store_mirror(t->store) ||
			     mvcc_format(store_mvcc(t->store)) >= FORMAT_LONG_COPY_REPORTS;
	copy_reports_encode(all.list, all.count,
			    is_long ? COPY_REPORTS_BYTES_MAX : COPY_REPORTS_SHORT_BYTES, out);
	free(all.list);
	return dir && closedir(dir) == 0;
}

/* Waits for a reason to read the directory again. Returns false if the thread must end. */
static bool copy_report_thread_wait(struct copy_report_thread *t)
{
	enum { STOP, REREAD_REQUEST, CHANGE, COUNT };
	struct pollfd fds[] = {{.fd = t->stop_fd, .events = POLLIN},
			       {.fd = store_copy_reports_fd(t->store), .events = POLLIN},
			       {.fd = t->burst < BURST_MAX ? t->inotify_fd : -1, .events = POLLIN}};
	char events[4096];

	if (poll(fds, COUNT, PAUSE_MS) == 0 && t->burst > 0)
		t->burst--;
	if (fds[CHANGE].revents && read(t->inotify_fd, events, sizeof(events)) > 0)
		t->burst++;
	if (fds[REREAD_REQUEST].revents &&
	    eventfd_read(fds[REREAD_REQUEST].fd, &(eventfd_t){0}) == 0)
		t->burst = 0;
	return !fds[STOP].revents;
}

/* Runs until stopped. It also reads the time of the last backup, and on a mirror starts reporting
 * upstream once there is something to say. */
static void *copy_report_thread_run(void *ctx)
{
	struct copy_report_thread *t = ctx;
	struct fleet *fleet = store_fleet(t->store);
	struct fleet_reporter *reporter = NULL;
	struct copy_reports own = {0};
	char backup_stamp[DATADIR_PATH_BYTES];
	struct stat file;

	datadir_path(store_settings(t->store)->data, DATADIR_LAST_BACKUP, backup_stamp);
	do {
		if (stat(backup_stamp, &file) == 0)
			store_set_backup_time(t->store, (uint64_t)file.st_mtime);
		const int64_t began_ns = clock_mono_ns();
		const uint32_t old_checksum = fleet_cursor_of(&own);
		const bool has_directory = read_reports(t, &own);
		const bool changed = fleet_cursor_of(&own) != old_checksum;
		if (has_directory && t->inotify_fd < 0)
			t->inotify_fd = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
		if (has_directory)
			inotify_add_watch(t->inotify_fd, t->directory, IN_MODIFY | IN_DELETE);
		/* Read again: `publish --wait` dates the whole list by its newest entry, so no
		 * entry may have been read before that one was written. */
		if (changed && store_mirror(t->store))
			read_reports(t, &own);
		store_set_copy_reports(t->store, &own, began_ns);
		if (changed && reporter)
			reporter_wake(reporter);
		if (!reporter && store_mirror(t->store) &&
		    (has_directory || !fleet_is_empty(fleet)))
			reporter = reporter_start(store_mirror(t->store), fleet);
	} while (copy_report_thread_wait(t));
	if (t->inotify_fd >= 0)
		close(t->inotify_fd);
	reporter_stop(reporter);
	return NULL;
}

int copy_report_thread_start(struct store *s, const char *data, struct copy_report_thread **out)
{
	struct copy_report_thread *t = xcalloc(1, sizeof(*t));

	t->store = s;
	t->started_ns = clock_mono_ns();
	t->inotify_fd = -1;
	datadir_path(data, DATADIR_COPY_REPORTS, t->directory);
	t->stop_fd = eventfd(0, EFD_CLOEXEC);
	const int rc = t->stop_fd < 0
			       ? -errno
			       : thread_start(&t->thread, "watchers", copy_report_thread_run, t);
	if (rc == 0) {
		*out = t;
		return 0;
	}
	if (t->stop_fd >= 0)
		close(t->stop_fd);
	free(t);
	return rc;
}

void copy_report_thread_stop(struct copy_report_thread *t)
{
	if (!t)
		return;
	(void)!write(t->stop_fd, &(uint64_t){1}, sizeof(uint64_t));
	pthread_join(t->thread, NULL);
	close(t->stop_fd);
	free(t);
}
