/* The in-memory table behind `tallyctl mirror list`, with one row per mirror. A mirror reports the
 * rows of those it feeds to its upstream. A row's `reached` is the revision up to which the mirror
 * lacks nothing, and its `copies` report on its adopted paths. Its label names its secret. Mirrors
 * with equal paths share a `progress`: the latest revisions that change nothing in those paths.
 * `shares` picks the row to evict. The index of an entry's fixed slot is the cursor for paging.
 *
 * The hash tables compare only hashes. This is safe because a mirror can't choose values whose
 * hashes collide. */
#include "ext/mirror/fleet/fleet.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/hash_table.h"
#include "ext/mirror/fleet/shares.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* A listing releases the mutex after this many slots, so that mirrors never wait long. */
#define SLOTS_AT_ONCE 4096u
#define NO_SLOT UINT32_MAX

/* The newest run of revisions that change nothing in one set of paths. It begins above `after`, and
 * ends with `last`. */
struct progress {
	struct hash_link link;
	uint64_t after;
	uint64_t last;
	size_t references;
};

#define LONG_COPIES_BYTES_MAX (64u << 20)

struct entry {
	struct hash_link link;
	struct share_seat seat;
	uint32_t slot;
	struct fleet_row row; /* The age in this row is as of the time `stored_ns`. */
	int64_t stored_ns;
	/* The newest revisions that change nothing in the mirror's paths. If another mirror has
	 * reported the row, that mirror's paths are used, which cover those of the row. */
	struct progress *progress;
	uint64_t report_sequence; /* The sequence number of the mirror's own last FEED_REPORT. */
	/* True if this node has reported the row's current flags to its upstream, together with the
	 * revision `reported_reached`. */
	bool reported;
	uint64_t reported_reached;
	bool seen; /* True once the mirror is recorded in the cluster's registry. */
	/* The copies arrive separately from `row`, which has none. The entry owns their bytes. */
	struct span copies;
	uint64_t copies_sequence;
	bool copies_reported;
};

struct slot {
	struct entry *entry; /* The entry in this slot, or NULL if the slot is free. */
	uint32_t next_free;
};

struct fleet {
	pthread_mutex_t mutex;
	size_t rows_max;
	struct hash_table entries;
	struct hash_table progresses;
	struct shares shares;
	struct slot *slots;
	uint32_t slots_count;
	uint32_t slots_capacity;
	uint32_t first_free;
	/* Each request checks one slot for an expired entry. This is the slot that was checked
	 * last. */
	uint32_t sweep;
	uint32_t first_unseen; /* fleet_find_unseen has nothing to find below this slot. */
	size_t copies_bytes;   /* The size of all entries' copies. */
	struct copy_reports own_copies;
};

/* --- sets of paths --- */

static uint64_t progress_hash(const struct mirror_paths *paths)
{
	return hash_bytes((struct span){paths->bytes, paths->size});
}

static struct progress *progress_acquire(struct fleet *f, uint64_t hash)
{
	struct progress *p = HASH_FIRST(&f->progresses, hash, struct progress, link);

	if (!p) {
		p = xcalloc(1, sizeof(*p));
		hash_table_add(&f->progresses, &p->link, hash);
	}
	p->references++;
	return p;
}

static void progress_release(struct fleet *f, struct progress *p)
{
	ASSERT(!p || p->references > 0);
	if (!p || --p->references > 0)
		return;
	hash_table_remove(&f->progresses, &p->link);
	free(p);
}

/* Records that no revision in (after, last] changes these paths. */
void fleet_note_quiet(struct fleet *f, const struct mirror_paths *paths, uint64_t after,
		      uint64_t last)
{
	const uint64_t hash = progress_hash(paths);

	ASSERT(after <= last);
	pthread_mutex_lock(&f->mutex);
	struct progress *p = HASH_FIRST(&f->progresses, hash, struct progress, link);
	if (p && last >= p->after) {
		p->after = after <= p->last ? MIN(after, p->after) : after;
		p->last = MAX(last, p->last);
	}
	pthread_mutex_unlock(&f->mutex);
}

/* --- entries --- */

static uint64_t entry_hash(const struct fleet_row *row)
{
	char key[sizeof(uint64_t) + STORE_NAME_MAX + LABEL_BYTES];
	char *end = mempcpy(key, &row->sender.id, sizeof(row->sender.id));

	end = stpcpy(stpcpy(end, row->sender.name) + 1, row->label.name);
	return hash_bytes((struct span){key, (size_t)(end - key)});
}

static struct entry *entry_find(const struct fleet *f, const struct fleet_row *row)
{
	return HASH_FIRST(&f->entries, entry_hash(row), struct entry, link);
}

static uint32_t slot_take(struct fleet *f)
{
	const uint32_t slot = f->first_free;

	if (slot != NO_SLOT) {
		ASSERT(slot < f->slots_count && !f->slots[slot].entry);
		f->first_free = f->slots[slot].next_free;
		return slot;
	}
	ARRAY_RESERVE(f->slots, f->slots_capacity, f->slots_count + 1);
	return f->slots_count++;
}

static struct entry *entry_add(struct fleet *f, uint64_t hash, const char *label)
{
	struct entry *e = xcalloc(1, sizeof(*e));

	e->slot = slot_take(f);
	f->slots[e->slot].entry = e;
	f->first_unseen = MIN(f->first_unseen, e->slot);
	hash_table_add(&f->entries, &e->link, hash);
	shares_add(&f->shares, &e->seat, label);
	return e;
}

static void entry_drop(struct fleet *f, struct entry *e)
{
	ASSERT(f->slots[e->slot].entry == e);
	f->slots[e->slot] = (struct slot){.next_free = f->first_free};
	f->first_free = e->slot;
	hash_table_remove(&f->entries, &e->link);
	shares_remove(&f->shares, &e->seat);
	progress_release(f, e->progress);
	f->copies_bytes -= e->copies.size;
	free((void *)e->copies.data);
	free(e);
}

/* Returns the row, aged to `now_ns`, with `reached` advanced over irrelevant revisions. */
static struct fleet_row entry_row(const struct entry *e, int64_t now_ns)
{
	struct fleet_row row = e->row;

	row.age_ns += MAX(0, now_ns - e->stored_ns);
	if (row.reached > 0 && row.reached >= e->progress->after)
		row.reached = MAX(row.reached, e->progress->last);
	return row;
}

/* Overwrites an entry's row. A lower sequence number means that the mirror has restarted its
 * numbering, so the sequence numbers of its reports are reset too. */
static void entry_store(struct fleet *f, struct entry *e, const struct fleet_row *row,
			uint64_t paths_hash, int64_t now_ns)
{
	struct progress *before = e->progress;

	/* An upstream refuses a whole report if one row has another level. */
	ASSERT(row->level >= 1 && row->level <= FLEET_LEVEL_MAX);
	if (row->old_key != e->row.old_key || row->refused != e->row.refused)
		e->reported = false;
	if (row->sender.sequence < e->row.sender.sequence)
		e->report_sequence = e->copies_sequence = 0;
	e->row = *row;
	e->stored_ns = now_ns;
	e->progress = progress_acquire(f, paths_hash);
	progress_release(f, before);
	shares_touch(&e->seat);
}

/* --- taking requests --- */

/* Adds a row, evicting one if the table is full, or updates it if it is newer. A mirror that
 * returns after a silence, or with a reissued secret, is reported and registered again. */
static void fleet_merge(struct fleet *f, const struct fleet_row *row, uint64_t paths_hash,
			int64_t now_ns)
{
	const uint64_t hash = entry_hash(row);
	struct entry *e = HASH_FIRST(&f->entries, hash, struct entry, link);

	if (!e) {
		entry_store(f, entry_add(f, hash, row->label.name), row, paths_hash, now_ns);
		if (f->entries.count > f->rows_max)
			entry_drop(f, (struct entry *)((char *)shares_victim(&f->shares) -
						       offsetof(struct entry, seat)));
		return;
	}
	const struct fleet_row known = entry_row(e, now_ns);
	if (fleet_row_is_newer(row, &known)) {
		if (fleet_row_is_silent(&known) ||
		    strcmp(row->sender.version, known.sender.version) != 0 ||
		    memcmp(row->label.stamps, known.label.stamps, sizeof(known.label.stamps))) {
			e->reported = e->seen = false;
			f->first_unseen = MIN(f->first_unseen, e->slot);
		}
		entry_store(f, e, row, paths_hash, now_ns);
	} else if (row->sender.sequence == known.sender.sequence && !known.refused) {
		/* The row shows no new request. But the reporting mirror may have learned that
		 * later revisions change nothing in the paths, which raises `reached`. */
		e->row.reached = MAX(e->row.reached, row->reached);
	}
}

static bool label_is_within(const char *name, const char *outer)
{
	return strcmp(name, outer) == 0 || label_is_below(name, outer);
}

/* Returns false if a FEED_REPORT is a replay. A report can be overtaken by other requests of its
 * sender, so it is compared with earlier reports only. */
static bool fleet_admit_report(struct fleet *f, const struct fleet_row *sender)
{
	struct entry *e = entry_find(f, sender);

	if (!e || sender->sender.sequence <= e->report_sequence)
		return false;
	e->report_sequence = sender->sender.sequence;
	return true;
}

/* Stores the copies of the mirror that `row` names, unless newer ones are known. */
static void fleet_merge_copies(struct fleet *f, const struct fleet_row *row, uint64_t sequence,
			       struct span copies)
{
	struct entry *e = entry_find(f, row);

	if (!e || sequence <= e->copies_sequence)
		return;
	e->copies_sequence = sequence;
	/* Mirrors are not trusted, so long lists share a budget. Beyond it, only the start of a
	 * list is kept, which has the worst reports. */
	if (f->copies_bytes - e->copies.size + copies.size > LONG_COPIES_BYTES_MAX)
		copies.size = MIN(copies.size, COPY_REPORTS_SHORT_BYTES);
	f->copies_bytes += copies.size - e->copies.size;
	if (span_equal(copies, e->copies))
		return;
	free((void *)e->copies.data);
	e->copies = (struct span){memcpy(xmalloc(copies.size + 1), copies.data, copies.size),
				  copies.size};
	e->copies_reported = false;
}

/* Merges the rows that a mirror reports, one hop (`level`) further away. Rows outside its own label
 * are ignored, so that a compromised mirror can't forge those of others. A row with
 * copies_sequence carries only copies; under FLEET_LABEL_SENDER, the sender's own. */
static void fleet_merge_report(struct fleet *f, const struct fleet_contact *c,
			       const struct fleet_row *sender, uint64_t paths_hash)
{
	struct reader r = reader_over(c->request->report.data, c->request->report.size);
	struct fleet_row row;

	while (fleet_row_next(&r, &row)) {
		if (row.copies_sequence && strcmp(row.label.name, FLEET_LABEL_SENDER) == 0)
			fleet_merge_copies(f, sender, sender->sender.sequence, row.copies);
		if (!label_is_within(row.label.name, c->grant->label.name) ||
		    row.level == FLEET_LEVEL_MAX || row.age_ns >= FLEET_FORGET_NS)
			continue;
		if (row.copies_sequence) {
			fleet_merge_copies(f, &row, row.copies_sequence, row.copies);
			continue;
		}
		row.level++;
		row.refused |= c->refused;
		if (row.refused)
			row.reached = 0;
		fleet_merge(f, &row, paths_hash, c->now_ns);
	}
}

/* Returns the entry in a slot, or NULL. Drops an entry that has been silent for too long. */
static struct entry *fleet_visit(struct fleet *f, uint32_t slot, int64_t now_ns)
{
	struct entry *e = f->slots[slot].entry;

	if (!e || e->row.age_ns + now_ns - e->stored_ns < FLEET_FORGET_NS)
		return e;
	entry_drop(f, e);
	return NULL;
}

/* Updates the row of a request's sender, and merges the rows that it reports. */
void fleet_heard(struct fleet *f, const struct fleet_contact *c)
{
	const uint64_t paths_hash = progress_hash(&c->grant->paths);
	/* A mirror that is refused, or that fetches all files again, counts as having no
	 * revision. */
	const bool has_nothing = c->refused || c->request->everything;
	const struct fleet_row row = {.sender = c->request->sender,
				      .label = c->grant->label,
				      .reached = has_nothing ? 0 : c->request->sender.revision,
				      .level = 1,
				      .old_key = c->old_key,
				      .refused = c->refused};

	pthread_mutex_lock(&f->mutex);
	fleet_merge(f, &row, paths_hash, c->now_ns);
	if (c->request->type == FEED_REPORT && fleet_admit_report(f, &row))
		fleet_merge_report(f, c, &row, paths_hash);
	ASSERT(f->entries.count <= f->rows_max);
	/* Each entry refers to one set of paths, and an unused set is freed. */
	ASSERT(f->progresses.count <= f->entries.count);
	f->sweep = (f->sweep + 1) % f->slots_count; /* Check one slot per request for expiry. */
	fleet_visit(f, f->sweep, c->now_ns);
	pthread_mutex_unlock(&f->mutex);
}

/* --- reading --- */

/* Passes the unrevoked rows from `cursor` on to `take`, until it returns false. Stops after
 * SLOTS_AT_ONCE slots, to release the mutex. Returns the next cursor, or 0 at the end. */
static uint32_t fleet_walk(struct fleet *f, const struct fleet_view *view, uint32_t cursor,
			   bool (*take)(void *ctx, struct entry *e, const struct fleet_row *row),
			   void *ctx)
{
	bool more = true;

	pthread_mutex_lock(&f->mutex);
	for (unsigned i = 0; more && i < SLOTS_AT_ONCE && cursor < f->slots_count; i++) {
		struct entry *e = fleet_visit(f, cursor++, view->now_ns);
		if (!e || labels_revoked(view->labels, &e->row.label))
			continue;
		const struct fleet_row row = entry_row(e, view->now_ns);
		more = take(ctx, e, &row);
	}
	if (cursor >= f->slots_count)
		cursor = 0;
	pthread_mutex_unlock(&f->mutex);
	return cursor;
}

struct listing {
	struct writer *out;
	size_t end; /* The size that `out` must not exceed. */
	bool all;
	bool for_upstream;
};

/* Appends a row to the page. Returns false once another row might not fit. */
static bool listing_take(void *ctx, struct entry *e, const struct fleet_row *row)
{
	struct listing *l = ctx;

	(void)e;
	fleet_row_encode(l->out, row);
	ASSERT(l->out->size <= l->end);
	return l->out->size + FLEET_ROW_BYTES_MAX <= l->end;
}

/* Lists a row for the upstream, unless only changes are wanted and it has none. */
static bool listing_take_changed(void *ctx, struct entry *e, const struct fleet_row *row)
{
	const struct listing *l = ctx;

	if (!l->all && e->reported && e->reported_reached == row->reached)
		return true;
	e->reported = true;
	e->reported_reached = row->reached;
	return listing_take(ctx, e, row);
}

/* Lists a row with its copies. Returns false once another such row might not fit the page. */
static bool listing_take_copies(void *ctx, struct entry *e, const struct fleet_row *row)
{
	const struct listing *l = ctx;
	struct fleet_row whole = *row;

	if (!e->copies_sequence || (!l->all && e->copies_reported))
		return true;
	e->copies_reported |= l->for_upstream;
	whole.copies = e->copies;
	whole.copies_sequence = e->copies_sequence;
	fleet_row_encode(l->out, &whole);
	ASSERT(l->out->size <= l->end);
	return l->out->size + 2 * FLEET_ROW_BYTES_MAX + COPY_REPORTS_BYTES_MAX <= l->end;
}

/* Fills one page with rows, or with copies if the cursor has FLEET_CURSOR_COPIES set. */
static uint32_t listing_fill(struct fleet *f, const struct fleet_view *view, uint32_t cursor,
			     struct listing *l)
{
	if (!(cursor & FLEET_CURSOR_COPIES))
		return fleet_walk(f, view, cursor,
				  l->for_upstream ? listing_take_changed : listing_take, l);
	cursor = fleet_walk(f, view, cursor & ~FLEET_CURSOR_COPIES, listing_take_copies, l);
	return cursor ? cursor | FLEET_CURSOR_COPIES : 0;
}

uint32_t fleet_list(struct fleet *f, const struct fleet_view *view, uint32_t cursor,
		    struct writer *out)
{
	struct listing l = {.out = out, .end = out->size + FLEET_PAGE_BYTES_MAX, .all = true};

	return listing_fill(f, view, cursor, &l);
}

/* Appends a page of rows, only changed ones unless `all`. Returns the next cursor, or 0. */
uint32_t fleet_report(struct fleet *f, const struct fleet_view *view, bool all, uint32_t cursor,
		      struct writer *out)
{
	struct listing l = {.out = out,
			    .end = out->size + FLEET_PAGE_BYTES_MAX,
			    .all = all,
			    .for_upstream = true};

	return listing_fill(f, view, cursor, &l);
}

/* Finds a live mirror that is not yet marked as `seen`. Returns false if there is none. */
bool fleet_find_unseen(struct fleet *f, int64_t now_ns, struct fleet_row *out)
{
	bool found = false;

	pthread_mutex_lock(&f->mutex);
	while (!found && f->first_unseen < f->slots_count) {
		const struct entry *e = f->slots[f->first_unseen].entry;
		if (e && !e->seen) {
			*out = entry_row(e, now_ns);
			found = !fleet_row_is_silent(out);
		}
		f->first_unseen += !found;
	}
	pthread_mutex_unlock(&f->mutex);
	return found;
}

void fleet_mark_seen(struct fleet *f, const struct fleet_row *row)
{
	pthread_mutex_lock(&f->mutex);
	struct entry *e = entry_find(f, row);
	if (e)
		e->seen = true;
	pthread_mutex_unlock(&f->mutex);
}

void fleet_mark_all_unseen(struct fleet *f)
{
	pthread_mutex_lock(&f->mutex);
	for (uint32_t i = 0; i < f->slots_count; i++)
		if (f->slots[i].entry)
			f->slots[i].entry->seen = false;
	f->first_unseen = 0;
	pthread_mutex_unlock(&f->mutex);
}

void fleet_counts_add(struct fleet_counts *counts, const struct fleet_row *row, uint64_t revision)
{
	counts->mirrors++;
	if (fleet_row_is_silent(row))
		counts->silent++;
	else if (fleet_row_lag(row, revision) > 0)
		counts->behind++;
}

struct counting {
	struct fleet_counts counts;
	uint64_t revision;
};

static bool count_row(void *ctx, struct entry *e, const struct fleet_row *row)
{
	struct counting *c = ctx;

	if (!fleet_row_is_silent(row))
		c->counts.copy_problems += copy_reports_count_problems(e->copies);
	fleet_counts_add(&c->counts, row, c->revision);
	return true;
}

struct fleet_counts fleet_count(struct fleet *f, const struct fleet_view *view, uint64_t revision)
{
	struct counting c = {.revision = revision};
	uint32_t cursor = 0;

	do
		cursor = fleet_walk(f, view, cursor, count_row, &c);
	while (cursor != 0);
	return c.counts;
}

bool fleet_is_empty(struct fleet *f)
{
	pthread_mutex_lock(&f->mutex);
	const bool empty = f->entries.count == 0;
	pthread_mutex_unlock(&f->mutex);
	return empty;
}

void fleet_set_own_copies(struct fleet *f, const struct copy_reports *own)
{
	pthread_mutex_lock(&f->mutex);
	f->own_copies = *own;
	pthread_mutex_unlock(&f->mutex);
}

void fleet_own_copies(struct fleet *f, struct copy_reports *out)
{
	pthread_mutex_lock(&f->mutex);
	*out = f->own_copies;
	pthread_mutex_unlock(&f->mutex);
}

struct fleet *fleet_new(size_t rows_max)
{
	struct fleet *f = xcalloc(1, sizeof(*f));

	pthread_mutex_init(&f->mutex, NULL);
	f->rows_max = rows_max;
	f->first_free = NO_SLOT;
	return f;
}

void fleet_free(struct fleet *f)
{
	if (!f)
		return;
	for (uint32_t slot = 0; slot < f->slots_count; slot++)
		if (f->slots[slot].entry)
			entry_drop(f, f->slots[slot].entry);
	shares_done(&f->shares);
	ASSERT(f->entries.count == 0 && f->progresses.count == 0);
	hash_table_free(&f->progresses);
	hash_table_free(&f->entries);
	pthread_mutex_destroy(&f->mutex);
	free(f->slots);
	free(f);
}
