/* The feed: the server that supplies mirrors with changes. It queues their requests, and decides
 * when each is answered. A mirror long-polls for new revisions, or jumps: it fetches the full state
 * of its paths at one revision. Answers come in pages, and a round is one pass over all long polls.
 * A label is the name of a mirror's secret, by which that secret can be revoked. `birth` is a
 * random number that tells a cluster from a recreated one. `ports` are the callbacks of the feed's
 * owner. */
#include "ext/mirror/feed/feed.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/crc32c.h"
#include "store/mvcc/cut.h"
#include "ext/mirror/feed/page.h"
#include "store/mvcc/copy.h"
#include "store/owners/accounts.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/queue.h>

#define MS INT64_C(1000000)
/* While it has mirrors, a member passes a read barrier this often, to learn that it is current. */
#define PROBE_NS (1000 * MS)
#define STALE_NS (3000 * MS)
/* Without a request for this long, a member stops these barriers. */
#define IDLE_NS (30000 * MS)
/* Long polls time out at multiples of this time, so that one pass over the queue answers many. */
#define POLL_GRID_NS (100 * MS)
/* After a change, all waiting long polls are served in one round. The next round waits for this
 * many times the CPU time that the last one took. */
#define ROUND_PAUSES 10
#define ROUND_PAUSE_NS_MIN (5 * MS)
#define ROUND_PAUSE_NS_MAX (300 * MS)
/* Jumps and catch-up reads (bulk requests) may use half of a CPU, after an initial burst. */
#define BULK_PAUSES 2
#define BULK_BURST_NS (200 * MS)
#define BULK_SLICE_NS (2 * MS)
/* Answers carry changed members for this long. A mirror that is connected asks within this time. */
#define MEMBERS_NEWS_NS (10000 * MS)
#define JUMPS_MAX 256u
/* A mirror's periodic comparison of checksums can be repeated later. So it is refused if this many
 * jump requests are queued. */
#define JUMPS_MAX_FOR_CHECK 4u
#define SHARED_PAGES 64u
#define LABEL_BUCKETS 1024u

/* A request that has not been answered yet. */
struct waiter {
	TAILQ_ENTRY(waiter) link;
	struct exchange exchange;
	struct grant grant;
	struct feed_request request;
	struct span route;
	uint32_t paths_hash;
	unsigned *label_count; /* The entry of feed.label_counts that counts this request. */
	/* No revision after the mirror's own, up to this one, changes the mirror's paths. The value
	 * is 0 until the request's position has been verified. */
	uint64_t scanned;
	int64_t arrived_ns;
	int64_t due_ns;
	uint8_t bytes[]; /* The return address of the request, and then its message. */
};
TAILQ_HEAD(queue, waiter);

/* An answer that is cached for one round of long polls. All mirrors with the same paths and
 * position get the same page. */
struct shared_page {
	bool valid;
	uint64_t after;
	struct mirror_paths paths;
	int error;
	struct page page;
};

struct feed {
	struct mvcc *m;
	struct keyring *keyring;
	struct feed_ports ports;
	int64_t now_ns;

	/* The state of this node, as of the start of feed_run. */
	struct feed_source source;
	struct feed_position head;
	struct labels labels;
	uint64_t labels_applied; /* The applied index at which `labels` was read, plus 1. */
	struct writer accounts;  /* The table of accounts, which is as new as `head`. */
	uint64_t accounts_stamp;

	char members[FEED_MEMBERS_BYTES];
	int64_t members_changed_ns;

	struct queue arrived;
	struct queue polls;
	struct queue catch_ups; /* The FEED_FOLLOW requests that do not wait. */
	struct queue jumps;
	struct queue barriers_next;
	struct queue barriers_running;
	unsigned count;
	unsigned label_counts[LABEL_BUCKETS]; /* The open requests, by a hash of their label. */
	unsigned jumps_count;
	int64_t heard_ns; /* The time of the last request, or 0. */

	bool barrier_runs;
	bool barrier_ended; /* feed_run has not yet handled the result in barrier_error. */
	int barrier_error;
	int64_t barrier_began_ns;
	int64_t confirmed_ns; /* The start of the last barrier that has succeeded. */
	/* True if a read barrier has ended since the feed was last idle. Until then, confirmed_ns
	 * is out of date. */
	bool probed;

	bool round_wanted;
	int64_t round_ns;     /* The earliest time of the next round. */
	int64_t polls_due_ns; /* The time at which the next long poll times out. */
	/* The rate limit for jumps and catch-up reads: none is served before this time. */
	int64_t bulk_ns;

	struct shared_page *shared; /* SHARED_PAGES pages, or NULL until the first round. */
	struct delta_cache *deltas; /* The cache is NULL until a mirror follows. */
	struct page page;
	struct writer labels_bytes;
	struct writer answer_head;
	struct writer message;
};

struct feed *feed_new(struct mvcc *m, struct keyring *keyring, const struct feed_ports *ports)
{
	struct feed *f = xcalloc(1, sizeof(*f));

	f->m = m;
	f->keyring = keyring;
	f->ports = *ports;
	f->polls_due_ns = INT64_MAX;
	TAILQ_INIT(&f->arrived);
	TAILQ_INIT(&f->polls);
	TAILQ_INIT(&f->catch_ups);
	TAILQ_INIT(&f->jumps);
	TAILQ_INIT(&f->barriers_next);
	TAILQ_INIT(&f->barriers_running);
	return f;
}

static struct waiter *take_first(struct queue *q)
{
	struct waiter *w = TAILQ_FIRST(q);

	if (w)
		TAILQ_REMOVE(q, w, link);
	return w;
}

void feed_free(struct feed *f)
{
	if (!f)
		return;
	struct queue *const queues[] = {&f->arrived, &f->polls,         &f->catch_ups,
					&f->jumps,   &f->barriers_next, &f->barriers_running};
	unsigned freed = 0;
	for (size_t i = 0; i < sizeof(queues) / sizeof(queues[0]); i++)
		for (struct waiter *w; (w = take_first(queues[i])); freed++)
			free(w);
	ASSERT(freed == f->count);
	free(f->shared);
	delta_cache_free(f->deltas);
	page_free(&f->page);
	labels_done(&f->labels);
	writer_free(&f->labels_bytes);
	writer_free(&f->accounts);
	writer_free(&f->answer_head);
	writer_free(&f->message);
	free(f);
}

/* --- answers --- */

/* Members are sent after a change, and for a connection's first request (labels_version 0). */
static bool needs_members(const struct feed *f, const struct feed_request *r)
{
	return r->labels_version == 0 || f->now_ns - f->members_changed_ns < MEMBERS_NEWS_NS;
}

/* A mirror whose table shows an unfinished conversion serves no user, so it must not wait long. */
static bool lacks_accounts(const struct feed *f, const struct waiter *w)
{
	return w->request.wants_accounts && w->request.accounts_stamp != f->accounts_stamp;
}

/* Completes an answer with this node's state and any revocations or addresses that the mirror
 * lacks, and sends it. Frees the request, which must be in no queue (type 0 if undecodable). */
static void reply(struct feed *f, struct waiter *w, struct feed_answer *a)
{
	ASSERT(*w->label_count > 0 && *w->label_count <= f->count);
	ASSERT(a->status < FEED_STATUSES);
	a->position.cluster_id = f->head.cluster_id;
	a->position.birth = f->head.birth;
	a->stale = f->source.stale;
	a->current_ns = f->source.current_ns - w->arrived_ns;
	if (w->request.labels_version < f->labels.version) {
		writer_clear(&f->labels_bytes);
		labels_encode_for(&f->labels_bytes, &f->labels, w->grant.label.name);
		a->labels = span_of_writer(&f->labels_bytes);
	}
	if (a->status != FEED_REVOKED && w->request.type != 0 && needs_members(f, &w->request))
		a->members = span_of_string(f->members);
	a->has_accounts = a->status == FEED_OK && lacks_accounts(f, w);
	a->accounts = span_of_writer(&f->accounts);
	writer_clear(&f->answer_head);
	feed_answer_encode_head(&f->answer_head, a);
	exchange_seal_answer(&w->exchange, span_of_writer(&f->answer_head), a->items, &f->message);
	/* A mirror refuses a larger answer, and would ask for it again and again. */
	ASSERT(f->message.size < FEED_ANSWER_BYTES_MAX);
	f->ports.reply(f->ports.ctx, w->route, span_of_writer(&f->message));
	f->count--;
	--*w->label_count;
	free(w);
}

static void refuse(struct feed *f, struct waiter *w, uint8_t status)
{
	reply(f, w, &(struct feed_answer){.status = status});
}

/* Sends a page, or a refusal if reading it failed with `error`. */
static void reply_page(struct feed *f, struct waiter *w, int error, const struct page *p,
		       struct feed_position position)
{
	ASSERT(!labels_revoked(&f->labels, &w->grant.label));
	if (error) {
		refuse(f, w, error == -ENODATA ? FEED_COMPACTED : FEED_UNAVAILABLE);
		return;
	}
	/* Read this first, so that the compact revision below covers the erasure. */
	const uint64_t erasure_id = w->request.type == FEED_FOLLOW ? mvcc_erasure(f->m).id : 0;
	/* A mirror erases the messages of the revisions that it has compacted. */
	const uint64_t erased = MAX(mvcc_whole_revision(f->m), mvcc_last_erased_message(f->m));
	reply(f, w,
	      &(struct feed_answer){.more = p->more,
				    .erasure_id = erasure_id,
				    .position = position,
				    .compact_revision = MAX(erased, f->source.keep_from),
				    .cursor = p->cursor,
				    .items = {p->items.data, p->items.size}});
}

/* Sends a page of changes with the mirror's new position: this node's newest revision if no page
 * follows, or else the page's last complete revision. A partial revision leaves it unchanged. */
static void reply_history(struct feed *f, struct waiter *w, int error, const struct page *p)
{
	struct feed_position position = p->more ? w->request.position : f->head;
	struct mvcc_commit last;

	if (!error && p->more && p->cursor.rev.main == 0 &&
	    !(error = mvcc_commit_of(f->m, p->revision, &last)))
		position = (struct feed_position){.revision = p->revision, .time_ns = last.time_ns};
	reply_page(f, w, error, p, position);
}

/* Returns the cache of deltas (differences of blocks). */
static struct delta_cache *deltas_of(struct feed *f)
{
	if (!f->deltas)
		f->deltas = delta_cache_new();
	return f->deltas;
}

/* --- admission --- */

/* Returns false if the mirror and this node have different times for the mirror's revision, so
 * their histories have diverged. A revision that can't be looked up passes. If this node
 * has skipped or cut the revision, it knows only an upper bound of the time. */
static bool has_same_history(struct feed *f, const struct feed_position *p)
{
	struct mvcc_commit c, next;

	if (p->revision == f->head.revision)
		return p->time_ns == f->head.time_ns;
	if (p->revision < MAX(2, mvcc_compact_revision(f->m)) ||
	    mvcc_commit_of(f->m, p->revision, &c) != 0 || c.time_ns == p->time_ns)
		return true;
	/* Only a revision without records has the same time as the next one. */
	return p->time_ns < c.time_ns && mvcc_commit_of(f->m, p->revision + 1, &next) == 0 &&
	       next.time_ns == c.time_ns;
}

/* Returns FEED_OK if the request may be answered now, or else the reason to refuse it. This locks
 * out revoked mirrors, and prevents a mirror from mixing the histories of two clusters. It runs on
 * the `feed` thread when a request is admitted and again before data is sent, because a secret can
 * be revoked while its request waits. The mirror's position is verified only once; as a side
 * effect, success is remembered in w->scanned. */
static uint8_t check_request(struct feed *f, struct waiter *w)
{
	const struct feed_position *p = &w->request.position;

	if (labels_revoked(&f->labels, &w->grant.label))
		return FEED_REVOKED;
	if (f->source.status != FEED_OK)
		return f->source.status;
	if (f->head.birth == 0 || !paths_cover(&f->source.paths, &w->grant.paths))
		return FEED_UNAVAILABLE;
	if (w->scanned != 0 || (p->revision == 0 && w->request.type == FEED_JUMP))
		return FEED_OK;
	if (p->cluster_id != f->head.cluster_id || p->birth != f->head.birth)
		return FEED_OTHER_CLUSTER;
	if (p->revision == 0)
		return FEED_COMPACTED; /* An empty mirror must start with a jump. */
	if (p->revision > f->head.revision)
		return FEED_BEHIND;
	if (!has_same_history(f, p))
		return FEED_OTHER_HISTORY;
	w->scanned = p->revision;
	return FEED_OK;
}

/* Returns true if check_request has found the request's position in this node's history. */
static bool is_verified(const struct feed *f, const struct waiter *w)
{
	return w->scanned != 0 && w->scanned >= w->request.position.revision &&
	       w->scanned <= f->head.revision;
}

/* Returns the counter for the open requests of a label. A mirror can make any number of labels
 * below its own, so only the first component below this node's label counts. */
static unsigned *label_count_of(struct feed *f, const char *label)
{
	char name[LABEL_BYTES];
	struct grant own;

	keyring_grant(f->keyring, &own);
	label_prefix(label, label_depth(own.label.name) + 1, name);
	return &f->label_counts[crc32c(0, name, strlen(name)) % LABEL_BUCKETS];
}

/* Copies and queues a request; `route` is its return address. Returns false for a wrong secret. */
bool feed_receive(struct feed *f, struct span route, struct span message, int64_t now_ns)
{
	struct waiter *w = xmalloc(sizeof(*w) + route.size + message.size);
	struct span body;

	*w = (struct waiter){.route = {w->bytes, route.size}, .arrived_ns = now_ns};
	uint8_t *copy = mempcpy(w->bytes, route.data, route.size);
	memcpy(copy, message.data, message.size);
	if (exchange_open_request(f->keyring, copy, message.size, &w->exchange, &w->grant, &body)) {
		exchange_deny(&f->message);
		f->ports.reply(f->ports.ctx, route, span_of_writer(&f->message));
		free(w);
		return false;
	}
	ASSERT(f->count < FEED_REQUESTS_MAX);
	f->count++;
	w->label_count = label_count_of(f, w->grant.label.name);
	++*w->label_count;
	f->heard_ns = now_ns;
	w->paths_hash = crc32c(0, w->grant.paths.bytes, w->grant.paths.size);
	/* A label may hold no more requests than there are free slots, so it can't starve
	 * others. */
	if (feed_request_decode(body, &w->request) != 0)
		refuse(f, w, FEED_OTHER_FORMAT);
	else if (f->count + *w->label_count > FEED_REQUESTS_MAX ||
		 (w->request.type != FEED_REPORT && w->request.report.size > 0))
		refuse(f, w, FEED_UNAVAILABLE);
	else
		TAILQ_INSERT_TAIL(&f->arrived, w, link);
	return true;
}

/* Queues a long poll, and asks for a round if there may already be something to send. Timeouts are
 * rounded down to POLL_GRID_NS, so that one pass answers many. */
static void park_poll(struct feed *f, struct waiter *w)
{
	const int64_t wait_ns = MIN(w->request.wait_ms * MS, FEED_WAIT_NS_MAX);

	w->due_ns = (w->arrived_ns + wait_ns) / POLL_GRID_NS * POLL_GRID_NS;
	f->polls_due_ns = MIN(f->polls_due_ns, w->due_ns);
	f->round_wanted |= w->scanned != f->head.revision ||
			   w->request.labels_version < f->labels.version || lacks_accounts(f, w);
	TAILQ_INSERT_TAIL(&f->polls, w, link);
}

/* Queues a jump request. One for the mirror's own revision is only a periodic comparison of
 * checksums, which can wait, so it is refused much sooner under load. */
static void queue_jump(struct feed *f, struct waiter *w)
{
	const struct feed_request *r = &w->request;
	const bool is_check =
		r->position.revision != 0 && r->cursor.rev.main == r->position.revision;

	ASSERT((f->jumps_count == 0) == TAILQ_EMPTY(&f->jumps));
	if (f->jumps_count >= (is_check ? JUMPS_MAX_FOR_CHECK : JUMPS_MAX)) {
		refuse(f, w, FEED_UNAVAILABLE);
		return;
	}
	f->jumps_count++;
	TAILQ_INSERT_TAIL(&f->jumps, w, link);
}

/* Refuses a new request, or queues it by its type. A report is answered immediately. */
static void admit(struct feed *f, struct waiter *w)
{
	const struct feed_request *r = &w->request;
	const bool polls = r->type == FEED_FOLLOW && r->wait_ms > 0 && r->cursor.rev.main == 0;
	uint8_t status = check_request(f, w);
	/* A mirror that is ahead of this node is refused, unless its request can wait. This node
	 * may catch up during a long poll, and does so in a read barrier. */
	const bool may_be_ahead = polls || r->type == FEED_BARRIER || r->type == FEED_REPORT;
	const bool admitted = status == FEED_OK || (status == FEED_BEHIND && may_be_ahead);
	const bool foreign = status == FEED_OTHER_CLUSTER || status == FEED_OTHER_HISTORY;

	/* Only a barrier shows whether this member lags, or the mirror has discarded changes. */
	if (status == FEED_BEHIND && r->type == FEED_FOLLOW && !polls && !f->source.is_mirror &&
	    !f->source.stale) {
		TAILQ_INSERT_TAIL(&f->barriers_next, w, link);
		return;
	}
	if (f->ports.heard && (admitted || foreign))
		f->ports.heard(f->ports.ctx, r, &w->grant, &w->exchange,
			       foreign ? FEED_REFUSED_HISTORY : FEED_ADMITTED, f->now_ns);
	if (!admitted)
		refuse(f, w, status);
	else if (polls)
		park_poll(f, w);
	else if (r->type == FEED_FOLLOW)
		TAILQ_INSERT_TAIL(&f->catch_ups, w, link);
	else if (r->type == FEED_JUMP)
		queue_jump(f, w);
	else if (r->type == FEED_BARRIER)
		TAILQ_INSERT_TAIL(&f->barriers_next, w, link);
	else
		reply(f, w, &(struct feed_answer){.position = f->head});
}

/* --- long polls --- */

static bool has_no_changes(const struct shared_page *s)
{
	return !s->error && !s->page.more && s->page.items.size == 0;
}

/* Returns the page of changes after w->scanned for a long poll. It is cached for this round, so
 * mirrors with the same paths and position share it. */
static const struct shared_page *read_shared(struct feed *f, const struct waiter *w)
{
	const uint64_t slot = w->paths_hash + w->scanned;
	struct shared_page *s = &f->shared[slot % SHARED_PAGES];

	ASSERT(is_verified(f, w));
	if (!s->valid || s->after != w->scanned || !paths_equal(&s->paths, &w->grant.paths) ||
	    s->page.omits_database_flag != w->request.rejects_database_flag) {
		s->valid = true;
		s->page.omits_database_flag = w->request.rejects_database_flag;
		s->after = w->scanned;
		s->paths = w->grant.paths;
		s->error = page_history(f->m, &s->paths, s->after, f->head.revision,
					&(struct feed_cursor){0}, deltas_of(f), &s->page);
		if (f->ports.quiet && has_no_changes(s))
			f->ports.quiet(f->ports.ctx, &s->paths, s->after, f->head.revision);
	}
	return s;
}

/* Answers a long poll if the mirror's paths or the revocations have changed, if it must be refused,
 * or if it has timed out. Otherwise notes in w->scanned how far nothing has changed. */
static void serve_poll(struct feed *f, struct waiter *w)
{
	const bool due = f->now_ns >= w->due_ns || w->request.labels_version < f->labels.version;
	const uint8_t status = check_request(f, w);
	const struct shared_page *s = status == FEED_OK ? read_shared(f, w) : NULL;
	const bool quiet = s ? has_no_changes(s) && !lacks_accounts(f, w) : status == FEED_BEHIND;

	if (quiet && !due) {
		w->scanned = s ? f->head.revision : 0;
		return;
	}
	TAILQ_REMOVE(&f->polls, w, link);
	if (s)
		reply_history(f, w, s->error, &s->page);
	else
		refuse(f, w, status);
}

/* Answers the long polls that have timed out. If a change is pending, serves all others too, but
 * pauses between such rounds in proportion to their CPU time, to limit the load. */
static void serve_polls(struct feed *f)
{
	const bool round = f->round_wanted && f->now_ns >= f->round_ns;

	if (!round && f->now_ns < f->polls_due_ns)
		return;
	const int64_t began_ns = f->ports.cpu_ns(f->ports.ctx);
	if (!f->shared)
		f->shared = xcalloc(SHARED_PAGES, sizeof(*f->shared));
	f->polls_due_ns = INT64_MAX;
	for (struct waiter *w = TAILQ_FIRST(&f->polls), *next; w; w = next) {
		next = TAILQ_NEXT(w, link);
		if (w->due_ns > f->now_ns)
			f->polls_due_ns = MIN(f->polls_due_ns, w->due_ns);
		if (round || w->due_ns <= f->now_ns)
			serve_poll(f, w);
	}
	for (struct shared_page *s = f->shared; s < f->shared + SHARED_PAGES; s++) {
		if (s->valid)
			page_free(&s->page);
		s->valid = false;
	}
	if (!round)
		return;
	const int64_t pause_ns = ROUND_PAUSES * (f->ports.cpu_ns(f->ports.ctx) - began_ns);
	f->round_ns = f->now_ns + MIN(MAX(pause_ns, ROUND_PAUSE_NS_MIN), ROUND_PAUSE_NS_MAX);
	f->round_wanted = false;
}

/* Makes the long polls of the mirror that sent `of`, or all if `of` is NULL, time out now. */
static void end_polls(struct feed *f, const struct waiter *of)
{
	for (struct waiter *w = TAILQ_FIRST(&f->polls); w; w = TAILQ_NEXT(w, link))
		if (!of || w->request.sender.id == of->request.sender.id)
			w->due_ns = f->polls_due_ns = f->now_ns;
}

void feed_set_members(struct feed *f, const char *members, int64_t now_ns)
{
	if (strcmp(members, f->members) == 0)
		return;
	snprintf(f->members, sizeof(f->members), "%s", members);
	f->members_changed_ns = f->now_ns = now_ns;
	end_polls(f, NULL);
}

/* --- bulk requests: jumps and catch-up reads --- */

/* Sends one page of a jump. The first page picks the revision; the cursor carries it onward. */
static void serve_jump(struct feed *f, struct waiter *w)
{
	const struct feed_request *r = &w->request;
	struct feed_position position = f->head;
	struct feed_cursor from = r->cursor;

	if (from.rev.main > f->head.revision) {
		refuse(f, w, FEED_BEHIND);
		return;
	}
	if (from.rev.main == 0)
		from.rev.main = f->head.revision;
	else
		position = (struct feed_position){.revision = from.rev.main};
	int error = page_jump(f->m, &w->grant.paths, r->everything ? 0 : r->position.revision,
			      &from, &f->page);
	reply_page(f, w, error, &f->page, position);
}

/* Answers a jump or catch-up request with one page, or refuses it if it has queued too long. */
static void serve_bulk_request(struct feed *f, struct waiter *w)
{
	const bool late = f->now_ns - w->arrived_ns > FEED_WAIT_NS_MAX;
	const uint8_t status = late ? FEED_UNAVAILABLE : check_request(f, w);

	f->page.omits_database_flag = w->request.rejects_database_flag;
	if (status != FEED_OK) {
		refuse(f, w, status);
	} else if (w->request.type == FEED_JUMP) {
		serve_jump(f, w);
	} else {
		ASSERT(is_verified(f, w));
		int error = page_history(f->m, &w->grant.paths, w->scanned, f->head.revision,
					 &w->request.cursor, deltas_of(f), &f->page);
		reply_history(f, w, error, &f->page);
	}
}

static bool has_bulk(const struct feed *f)
{
	return !TAILQ_EMPTY(&f->catch_ups) || !TAILQ_EMPTY(&f->jumps);
}

/* Serves catch-up reads, then jumps, for one time slice. f->bulk_ns limits their CPU share. */
static void serve_bulk(struct feed *f)
{
	if (!has_bulk(f) || f->now_ns < f->bulk_ns)
		return;
	const int64_t began_ns = f->ports.cpu_ns(f->ports.ctx);
	int64_t used_ns = 0;
	while (has_bulk(f) && used_ns < BULK_SLICE_NS) {
		struct waiter *w = take_first(&f->catch_ups);
		if (!w) {
			w = take_first(&f->jumps);
			ASSERT(w && f->jumps_count > 0);
			f->jumps_count--;
		}
		serve_bulk_request(f, w);
		used_ns = f->ports.cpu_ns(f->ports.ctx) - began_ns;
	}
	f->bulk_ns = MAX(f->bulk_ns, f->now_ns - BULK_BURST_NS) + BULK_PAUSES * used_ns;
}

/* --- read barriers --- */

void feed_barrier_done(struct feed *f, int error)
{
	ASSERT(f->barrier_runs && !f->barrier_ended);
	f->barrier_ended = f->probed = true;
	f->barrier_error = error;
	if (!error)
		f->confirmed_ns = f->barrier_began_ns;
}

/* After a read barrier, tells a mirror which revision it needs before it may serve its reads. */
static void answer_barrier(struct feed *f, struct waiter *w)
{
	const uint8_t status = f->barrier_error ? FEED_UNAVAILABLE : check_request(f, w);
	struct feed_answer a = {.position = f->head, .needs = f->head.revision};

	if (status != FEED_OK) {
		refuse(f, w, status);
		return;
	}
	ASSERT(is_verified(f, w));
	/* If the last change in the mirror's paths can't be found, the mirror must wait for the
	 * newest revision. Time out its long poll, so that it learns that revision even if its
	 * paths are unchanged. */
	if (page_last_change(f->m, &w->grant.paths, w->scanned, f->head.revision, &a.needs) != 0)
		end_polls(f, w);
	reply(f, w, &a);
}

/* After a read barrier, judges a mirror that was ahead of this member. If it still is, it has
 * revisions that the cluster lacks, as after a restore or a split brain. */
static void judge_mirror_ahead(struct feed *f, struct waiter *w)
{
	const uint8_t status = check_request(f, w);

	if (status == FEED_OK) {
		TAILQ_INSERT_TAIL(&f->catch_ups, w, link);
		return;
	}
	if (status == FEED_BEHIND && !f->barrier_error && f->ports.heard)
		f->ports.heard(f->ports.ctx, &w->request, &w->grant, &w->exchange,
			       FEED_REFUSED_HISTORY, f->now_ns);
	refuse(f, w, status);
}

static bool is_probing(const struct feed *f)
{
	return !f->source.is_mirror && f->heard_ns != 0 && f->now_ns - f->heard_ns < IDLE_NS;
}

static void end_barrier(struct feed *f)
{
	if (!f->barrier_ended)
		return;
	for (struct waiter *w; (w = take_first(&f->barriers_running));) {
		if (w->request.type == FEED_BARRIER)
			answer_barrier(f, w);
		else
			judge_mirror_ahead(f, w);
	}
	f->barrier_runs = f->barrier_ended = false;
}

/* Starts a read barrier if requests wait for one, or if a member is due to check that it is current
 * (a probe). If the cluster has no birth number (a random id) yet, this also sets one. */
static void begin_barrier(struct feed *f)
{
	const bool probe =
		is_probing(f) && (!f->probed || f->now_ns - f->barrier_began_ns >= PROBE_NS);

	if (f->barrier_runs || (!probe && TAILQ_EMPTY(&f->barriers_next)))
		return;
	/* A barrier answers only the requests that have arrived before it began. */
	ASSERT(TAILQ_EMPTY(&f->barriers_running) && !f->barrier_ended);
	TAILQ_CONCAT(&f->barriers_running, &f->barriers_next, link);
	f->barrier_runs = true;
	f->barrier_began_ns = f->now_ns;
	f->ports.barrier(f->ports.ctx, !f->source.is_mirror && f->head.birth == 0);
}

/* --- one turn --- */

static int refresh_accounts(struct feed *f)
{
	struct accounts *table = NULL;
	uint64_t stamp;
	int error = accounts_stamp(f->m, &stamp);

	if (error || stamp == f->accounts_stamp || (error = accounts_load(f->m, &table)))
		return error;
	writer_set(&f->accounts, table->bytes.data, table->bytes.size);
	f->accounts_stamp = accounts_stamp_of(span_of_writer(&f->accounts));
	f->round_wanted = true;
	accounts_free(table);
	return 0;
}

/* Reloads this node's status (`source`), newest revision (`head`) and revoked labels, in that
 * order. So the store is at least as new as the status says, and no revocation before `head` is
 * missed. Requests are refused while the labels can't be read. */
static void refresh(struct feed *f)
{
	const struct feed_position before = f->head;
	const uint64_t version = f->labels.version;
	const bool was_stale = f->source.stale;
	struct labels labels;

	f->ports.describe(f->ports.ctx, &f->source);
	if (!f->source.is_mirror) {
		f->probed &= is_probing(f);
		f->source.current_ns = f->confirmed_ns;
		f->source.stale = f->confirmed_ns == 0 || f->now_ns - f->confirmed_ns > STALE_NS;
	}
	mvcc_now(f->m, &f->head.revision, &f->head.time_ns);
	ASSERT(f->head.revision >= before.revision);
	const uint64_t applied = mvcc_applied(f->m) + 1; /* 0 means never loaded. */
	if (applied != f->labels_applied && labels_load(f->m, &labels) == 0) {
		labels_done(&f->labels);
		f->labels = labels;
		f->labels_applied = applied;
		f->head.cluster_id = mvcc_cluster_id(f->m);
		f->head.birth = labels.birth;
	}
	if (applied != f->labels_applied || refresh_accounts(f) != 0)
		f->source.status = FEED_UNAVAILABLE;
	f->round_wanted |= f->head.revision != before.revision || f->labels.version != version;
	f->round_wanted &= !TAILQ_EMPTY(&f->polls);
	if (f->source.stale && !was_stale)
		end_polls(f, NULL);
}

/* Returns the time at which feed_run next has work to do. */
static int64_t next_run_ns(const struct feed *f)
{
	/* A revocation creates no revision, so nothing wakes the feed for it. The feed polls
	 * instead while requests are open. */
	int64_t next_ns = f->count > 0 ? f->now_ns + PROBE_NS : INT64_MAX;

	if (is_probing(f) && !f->barrier_runs)
		next_ns = MIN(next_ns, f->barrier_began_ns + PROBE_NS);
	if (f->round_wanted)
		next_ns = MIN(next_ns, f->round_ns);
	if (has_bulk(f))
		next_ns = MIN(next_ns, f->bulk_ns);
	return MIN(next_ns, f->polls_due_ns);
}

/* The feed's scheduler, which the `feed` thread calls after each event and when the returned time
 * is reached. feed_receive only queues valid requests, so that they can be answered here in batches
 * that share pages and read barriers. Long polls are served before jumps and catch-up reads, which
 * get one short time slice per call, so that new mirrors don't starve those that are in sync. On a
 * node that has never heard from a mirror, it does nothing. */
int64_t feed_run(struct feed *f, int64_t now_ns)
{
	f->now_ns = now_ns;
	if (f->heard_ns == 0)
		return INT64_MAX;
	refresh(f);
	end_barrier(f);
	/* A member's first requests wait for a barrier, which tells whether the store is
	 * current. */
	if (f->source.is_mirror || f->probed)
		for (struct waiter *w; (w = take_first(&f->arrived));)
			admit(f, w);
	begin_barrier(f);
	serve_polls(f);
	serve_bulk(f);
	return next_run_ns(f);
}

/* Returns true if a new revision must wake the feed: long polls wait, and no round is planned. */
bool feed_has_polls(const struct feed *f)
{
	return !TAILQ_EMPTY(&f->polls) && !f->round_wanted;
}

unsigned feed_open_requests(const struct feed *f)
{
	return f->count;
}
