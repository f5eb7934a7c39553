/* fleet_io.c: connects the table of mirrors (ext/mirror/fleet) to the store and to the other
 * members. */
#include "base/clock.h"
#include "store/replica/internal.h"

#include <errno.h>
#include <sys/eventfd.h>
#include <unistd.h>

/* A question that waits for the copies to change ends with their first reading after this. */
#define HOLD_NS (100 * NS_PER_MS)

struct fleet *store_fleet(struct store *s)
{
	return s->loop.fleet;
}

int store_copy_reports_fd(struct store *s)
{
	return s->loop.copies_fd;
}

void store_set_copy_reports(struct store *s, const struct copy_reports *own, int64_t began_ns)
{
	fleet_set_own_copies(s->loop.fleet, own);
	s->loop.copies_read_ns = began_ns;
	if (atomic_exchange(&s->loop.copies_awaited, false))
		waker_wake(&s->waker);
}

/* If the table of revoked labels can't be read, it stays empty, and all mirrors are shown. */
void store_fleet_page(struct store *s, uint32_t cursor, struct writer *out)
{
	struct fleet_page page = {.revision = mvcc_revision(s->mvcc)};
	struct labels labels = {0};
	struct writer rows = {0};

	labels_load(s->mvcc, &labels);
	page.of_mirror = s->mirror != NULL;
	page.unused = labels.birth == 0; /* No mirror has ever connected. */
	page.next = fleet_list(s->loop.fleet, &(struct fleet_view){&labels, clock_mono_ns()},
			       cursor, &rows);
	page.rows = span_of_writer(&rows);
	fleet_page_encode(out, &page);
	writer_free(&rows);
	labels_done(&labels);
}

void store_fleet_ask(struct store *s, uint64_t member, uint32_t cursor, struct store_op *op)
{
	op->kind = OP_FLEET;
	if (!s->net && member != RELAY_SELF) {
		op->result = (struct command_result){.error = -EOPNOTSUPP};
		op->done(op);
		return;
	}
	relay_ask(&s->loop.relay, member, cursor, op, clock_mono_ns());
	waker_wake(&s->waker);
}

struct fleet_counts store_fleet_counts(struct store *s)
{
	struct labels labels = {0};

	if (fleet_is_empty(s->loop.fleet))
		return (struct fleet_counts){0};
	const uint64_t revision = mvcc_revision(s->mvcc);
	labels_load(s->mvcc, &labels);
	const struct fleet_counts counts = fleet_count(
		s->loop.fleet, &(struct fleet_view){&labels, clock_mono_ns()}, revision);
	labels_done(&labels);
	return counts;
}

static void relay_cb_send(void *ctx, uint64_t to, struct span payload)
{
	struct store *s = ctx;

	peers_send(&s->monitors.peers, to, PEER_FLEET, payload);
}

/* Answers a request for a fresh report on this node's adopted paths (copies), once another thread
 * has read their state again. While `cursor` shows no change, it waits up to HOLD_NS. */
static void answer_fresh(struct store *s, uint32_t cursor, int64_t asked_ns, struct writer *out)
{
	struct copy_reports own;

	s->loop.copies_awaited = true;
	if (asked_ns > s->loop.copies_asked_ns) {
		s->loop.copies_asked_ns = asked_ns;
		eventfd_write(s->loop.copies_fd, 1);
	}
	const int64_t held_ns = s->loop.copies_read_ns - asked_ns;
	fleet_own_copies(s->loop.fleet, &own);
	if (held_ns > (fleet_cursor_of(&own) == cursor ? HOLD_NS : 0))
		fleet_page_encode(out, &(struct fleet_page){.next = loop_send_fresh_report(s)});
}

static void relay_cb_page(void *ctx, uint32_t cursor, int64_t asked_ns, struct writer *out)
{
	if (cursor & FLEET_CURSOR_FRESH)
		answer_fresh(ctx, cursor, asked_ns, out);
	else
		store_fleet_page(ctx, cursor, out);
}

void store_fleet_open(struct store *s)
{
	s->loop.fleet = fleet_new(FLEET_ROWS_MAX);
	s->loop.copies_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	relay_init(&s->loop.relay, &(struct relay_ports){s, relay_cb_send, relay_cb_page},
		   (uint64_t)clock_wall_ns());
}

void store_fleet_close(struct store *s)
{
	if (s->loop.copies_fd >= 0)
		close(s->loop.copies_fd);
	relay_done(&s->loop.relay);
	fleet_free(s->loop.fleet);
}
