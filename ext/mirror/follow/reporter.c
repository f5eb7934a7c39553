/* The thread that reports this mirror's copies (its adopted paths), and the mirrors
 * that it feeds, to its upstream, for `tallyctl mirror list` (ext/mirror/README.md).
 *
 * It has a connection of its own, so a report delays neither changes nor read barriers. */
#include "ext/mirror/follow/reporter.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/thread.h"
#include "ext/mirror/follow/internal.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#define PAUSE_MS 200
#define FAILED_PAUSE_MS 1000
#define PATIENCE_NS (3000 * MS)
/* A full report begins a little early, so that it arrives within FLEET_REFRESH_NS. */
#define FULL_REPORT_NS (FLEET_REFRESH_NS - 1000 * MS)

struct fleet_reporter {
	struct mirror *m;
	struct fleet *fleet;
	pthread_t thread;
	int stop_fd; /* This eventfd is readable once the thread must end. */
	int wake_fd; /* The eventfd of reporter_wake. */
	struct upstream upstream;
	struct route route;
	int64_t full_ns;          /* The time from which the next report must hold all rows. */
	struct copy_reports sent; /* The copies of this mirror in its last report. */
};

static bool reporter_send(struct fleet_reporter *r, struct span rows)
{
	struct feed_request request = mirror_request(r->m, FEED_REPORT, r->route.birth);
	struct feed_answer answer;

	if (!r->upstream.link.is_open && link_open(&r->upstream.link, r->route.address) != 0)
		return false;
	request.report = rows;
	r->upstream.second_secret = r->route.second_secret;
	upstream_send(&r->upstream, r->m->config->keyring, &request, PATIENCE_NS);
	return upstream_receive(&r->upstream, r->stop_fd, INT64_MAX, &answer) == 0 &&
	       answer.status == FEED_OK;
}

/* Sends the table's changed rows, or `all`, from `cursor` on. Returns false on failure. Rows of
 * revoked secrets are sent too, because each node filters them out when it lists its table. */
static bool reporter_send_table(struct fleet_reporter *r, bool all, uint32_t cursor)
{
	const struct labels none = {0};
	struct writer rows = {0};
	bool sent;

	do {
		writer_clear(&rows);
		cursor = fleet_report(r->fleet, &(struct fleet_view){&none, clock_mono_ns()}, all,
				      cursor, &rows);
		sent = rows.size == 0 || reporter_send(r, span_of_writer(&rows));
	} while (sent && cursor != 0);
	writer_free(&rows);
	return sent;
}

/* Sends the status of this mirror's own copies, if it has changed or `all` is set. The row has a
 * special label that means "the sender", and a nonzero sequence to show that it has copies. */
static bool reporter_send_own(struct fleet_reporter *r, const struct copy_reports *own, bool all)
{
	struct fleet_row row = {.label.name = FLEET_LABEL_SENDER, .level = 1, .copies_sequence = 1};
	struct writer rows = {0};

	row.copies = copy_reports_span(own);
	if (!all && span_equal(row.copies, copy_reports_span(&r->sent)))
		return true;
	r->sent = *own;
	fleet_row_encode(&rows, &row);
	const bool sent = reporter_send(r, span_of_writer(&rows));
	writer_free(&rows);
	return sent;
}

/* Sends what has changed, or periodically everything. Copies go in separate requests. This
 * mirror's own go last, because they can end a `publish --wait`, which must know all mirrors. */
static bool reporter_send_due(struct fleet_reporter *r)
{
	const bool all = clock_mono_ns() >= r->full_ns;
	struct copy_reports own;

	fleet_own_copies(r->fleet, &own);
	if (all)
		r->full_ns = clock_mono_ns() + FULL_REPORT_NS;
	return reporter_send_table(r, all, 0) && reporter_send_table(r, all, FLEET_CURSOR_COPIES) &&
	       reporter_send_own(r, &own, all);
}

/* Makes the next report a full one, on a new connection. */
static void reporter_start_over(struct fleet_reporter *r)
{
	link_close(&r->upstream.link);
	r->full_ns = 0;
}

/* Reports to the current upstream, if any. Returns the milliseconds until the next report. */
static int reporter_turn(struct fleet_reporter *r)
{
	pthread_mutex_lock(&r->m->lock);
	const struct route route = r->m->route;
	pthread_mutex_unlock(&r->m->lock);
	if (route.serial != r->route.serial)
		reporter_start_over(r);
	r->route = route;
	if (route.serial == 0 || reporter_send_due(r))
		return PAUSE_MS;
	reporter_start_over(r);
	return FAILED_PAUSE_MS;
}

static void *reporter_run(void *ctx)
{
	struct fleet_reporter *r = ctx;
	struct pollfd fds[] = {{.fd = r->stop_fd, .events = POLLIN},
			       {.fd = r->wake_fd, .events = POLLIN}};

	while (poll(fds, 2, reporter_turn(r)) <= 0 || !fds[0].revents)
		eventfd_read(r->wake_fd, &(eventfd_t){0});
	link_close(&r->upstream.link);
	return NULL;
}

struct fleet_reporter *reporter_start(struct mirror *m, struct fleet *fleet)
{
	struct fleet_reporter *r = xmalloc(sizeof(*r));

	*r = (struct fleet_reporter){.m = m, .fleet = fleet, .stop_fd = eventfd(0, EFD_CLOEXEC)};
	r->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (r->stop_fd >= 0 && r->wake_fd >= 0 &&
	    thread_start(&r->thread, "report", reporter_run, r) == 0)
		return r;
	if (r->stop_fd >= 0)
		close(r->stop_fd);
	if (r->wake_fd >= 0)
		close(r->wake_fd);
	free(r);
	return NULL;
}

void reporter_wake(struct fleet_reporter *r)
{
	eventfd_write(r->wake_fd, 1);
}

void reporter_stop(struct fleet_reporter *r)
{
	if (!r)
		return;
	(void)!write(r->stop_fd, &(uint64_t){1}, sizeof(uint64_t));
	pthread_join(r->thread, NULL);
	close(r->stop_fd);
	close(r->wake_fd);
	free(r);
}
