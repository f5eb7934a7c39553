/* fleet_io.c: connects the table of mirrors (ext/mirror/fleet) to the store and to the other
 * members. */
#include "base/alloc.h"
#include "base/clock.h"
#include "ext/mirror/endpoint/fleet_io.h"
#include "ext/mirror/fleet/relay.h"
#include "ext/mirror/fleet/roster.h"
#include "store/health/report.h"
#include "store/replica/ext_io.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

/* A question that waits for the copies to change ends with their first reading after this. */
#define HOLD_NS (100 * NS_PER_MS)

struct ext_node {
	struct fleet *fleet; /* The table of mirrors, which the loop shows to other members. */
	struct relay relay;
	int copies_fd;                  /* See store_copy_reports_fd. */
	int64_t copies_asked_ns;        /* The time of the last question that has written it. */
	_Atomic int64_t copies_read_ns; /* When the last reading of DATA/watchers began. */
	atomic_bool copies_awaited;     /* The next reading must wake the loop. */
};

struct fleet *store_fleet(struct store *s)
{
	return store_ext(s)->fleet;
}

int store_copy_reports_fd(struct store *s)
{
	return store_ext(s)->copies_fd;
}

void store_set_copy_reports(struct store *s, const struct copy_reports *own, int64_t began_ns)
{
	fleet_set_own_copies(store_ext(s)->fleet, own);
	store_ext(s)->copies_read_ns = began_ns;
	if (atomic_exchange(&store_ext(s)->copies_awaited, false))
		store_wake(s);
}

/* If the table of revoked labels can't be read, it stays empty, and all mirrors are shown. */
void store_fleet_page(struct store *s, uint32_t cursor, struct writer *out)
{
	struct fleet_page page = {.revision = mvcc_revision(store_mvcc(s))};
	struct labels labels = {0};
	struct writer rows = {0};

	labels_load(store_mvcc(s), &labels);
	page.of_mirror = store_mirror(s) != NULL;
	page.unused = labels.birth == 0; /* No mirror has ever connected. */
	page.next = fleet_list(store_ext(s)->fleet, &(struct fleet_view){&labels, clock_mono_ns()},
			       cursor, &rows);
	page.rows = span_of_writer(&rows);
	fleet_page_encode(out, &page);
	writer_free(&rows);
	labels_done(&labels);
}

void store_fleet_ask(struct store *s, uint64_t member, uint32_t cursor, struct store_op *op)
{
	op->kind = OP_EXT;
	if (!store_has_network(s) && member != RELAY_SELF) {
		op->result = (struct command_result){.error = -EOPNOTSUPP};
		op->done(op);
		return;
	}
	relay_ask(&store_ext(s)->relay, member, cursor, op, clock_mono_ns());
	store_wake(s);
}

struct fleet_counts store_fleet_counts(struct store *s)
{
	struct labels labels = {0};

	if (fleet_is_empty(store_ext(s)->fleet))
		return (struct fleet_counts){0};
	const uint64_t revision = mvcc_revision(store_mvcc(s));
	labels_load(store_mvcc(s), &labels);
	const struct fleet_counts counts = fleet_count(
		store_ext(s)->fleet, &(struct fleet_view){&labels, clock_mono_ns()}, revision);
	labels_done(&labels);
	return counts;
}

bool ext_find_old_mirror(struct store *s, char name[STORE_NAME_MAX])
{
	struct labels labels = {0};
	struct writer records = {0};
	struct registry_record record;
	struct fleet_row row;
	bool found = false;

	labels_load(store_mvcc(s), &labels);
	for (unsigned page = REGISTRY_TOKEN_PAGE + 1; labels.birth && page < REGISTRY_PAGES; page++)
		registry_load(store_mvcc(s), page, &records);
	for (struct reader r = reader_over(records.data, records.size);
	     !found && registry_next(&r, &record);)
		found = record.expires_ns == 0 && roster_runs_0_9_0(&record) &&
			roster_row(&record, &row) && !labels_revoked(&labels, &row.label);
	if (found)
		memcpy(name, row.sender.name, STORE_NAME_MAX);
	writer_free(&records);
	labels_done(&labels);
	return found;
}

static void relay_cb_send(void *ctx, uint64_t to, struct span payload)
{
	store_send_ext(ctx, to, payload);
}

/* Answers a request for a fresh report on this node's adopted paths (copies), once another thread
 * has read their state again. While `cursor` shows no change, it waits up to HOLD_NS. */
static void answer_fresh(struct store *s, uint32_t cursor, int64_t asked_ns, struct writer *out)
{
	struct copy_reports own;

	store_ext(s)->copies_awaited = true;
	if (asked_ns > store_ext(s)->copies_asked_ns) {
		store_ext(s)->copies_asked_ns = asked_ns;
		eventfd_write(store_ext(s)->copies_fd, 1);
	}
	const int64_t held_ns = store_ext(s)->copies_read_ns - asked_ns;
	fleet_own_copies(store_ext(s)->fleet, &own);
	if (held_ns > (fleet_cursor_of(&own) == cursor ? HOLD_NS : 0)) {
		struct member_report sent;
		store_send_report(s, &sent);
		fleet_page_encode(out, &(struct fleet_page){.next = fleet_cursor_of(&sent.copies)});
	}
}

static void relay_cb_page(void *ctx, uint32_t cursor, int64_t asked_ns, struct writer *out)
{
	if (cursor & FLEET_CURSOR_FRESH)
		answer_fresh(ctx, cursor, asked_ns, out);
	else
		store_fleet_page(ctx, cursor, out);
}

struct ext_node *ext_node_new(struct store *s)
{
	struct ext_node *x = xcalloc(1, sizeof(*x));

	x->fleet = fleet_new(FLEET_ROWS_MAX);
	x->copies_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	relay_init(&x->relay, &(struct relay_ports){s, relay_cb_send, relay_cb_page},
		   (uint64_t)clock_wall_ns());
	return x;
}

void ext_node_free(struct ext_node *x)
{
	if (x->copies_fd >= 0)
		close(x->copies_fd);
	relay_done(&x->relay);
	fleet_free(x->fleet);
	free(x);
}

void ext_node_frame(struct ext_node *x, uint64_t from, struct span payload)
{
	relay_frame(&x->relay, from, payload, clock_mono_ns());
}

int64_t ext_node_run(struct ext_node *x, int64_t now_ns)
{
	return relay_run(&x->relay, now_ns);
}

void ext_node_report(struct ext_node *x, struct member_report *r)
{
	fleet_own_copies(x->fleet, &r->copies);
}
