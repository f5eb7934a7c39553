/* model_content.c: judges what programs read from files whose writers replace the content.
 *
 * Each writer makes versions of the file. A read must find a version that was allowed to show, and
 * that no later version had replaced for certain. Writers that overlap may land in any order. */
#include "tests/cluster/model/model.h"
#include "base/assertion.h"

#include <fcntl.h>
#include <math.h>
#include <stddef.h>

#define VERSIONS_MAX 64
/* The others publish what a daemon holds once it has not answered for a second. Load alone can
 * cause that, so the model goes by the time for which the file was open. */
#define SILENCE_SECONDS 0.9

enum content {
	CONTENT_ABSENT,
	CONTENT_EMPTY,
	CONTENT_WHOLE, /* All records of the writer, and no others. */
	CONTENT_PART,  /* Any mixture with a record of the writer. */
};

/* A time that never comes is INFINITY. */
struct version {
	enum content content;
	const struct call *open; /* The writer, or NULL for the state before the first one. */
	double begins;           /* It replaces the versions that were settled before this time. */
	double shows;            /* No other machine may see it before this time. */
	double settled;          /* It never replaces a version that begins after this time. */
	double certain;          /* It has taken effect by this time. */
};

struct versions {
	struct version all[VERSIONS_MAX];
	int count;
};

/* --- the versions that a writer makes --- */

static void add(struct versions *vs, struct version v)
{
	ASSERT(vs->count < VERSIONS_MAX);
	vs->all[vs->count++] = v;
}

/* Returns when the writer asked its daemon to publish the file, by fsync(2) or the last close. */
static double publication(const struct call *open)
{
	const struct call *fsync = call_find(open, OP_FSYNC), *end = model_daemon_end(open);
	const double asked = (fsync ? fsync : call_last(open))->begin;
	return end && end->end < asked ? INFINITY : asked;
}

/* Returns true if the others may have taken the writer's daemon for silent. */
static bool may_have_been_silent(const struct call *open)
{
	const struct call *close = call_last(open);
	const struct call *end = call_succeeded(close) ? NULL : model_daemon_end(open);
	if (end && end->op == OP_KILL)
		return true;
	return (end ? end->end : close->end) - open->begin > SILENCE_SECONDS;
}

static bool all_writes_succeeded(const struct call *open)
{
	for (const struct call *c = open; c; c = c->next)
		if (c->op == OP_WRITE && !call_succeeded(c))
			return false;
	return true;
}

static void add_save(struct versions *vs, const struct call *open)
{
	const struct call *hold = call_find(call_find(open, OP_WRITE), OP_CLOSE);
	const double acknowledged = model_acknowledged(open);
	struct version v = {CONTENT_WHOLE,           open,
			    .begins = open->begin,   .shows = publication(open),
			    .settled = acknowledged, .certain = acknowledged};

	if (all_writes_succeeded(open))
		add(vs, v);
	if (!may_have_been_silent(open))
		return;
	/* The close of a duplicate can have held a new file while that was still empty. */
	const struct call *first = call_find(open, OP_CLOSE);
	if ((open->flags & O_EXCL) && first != hold)
		add(vs, (struct version){CONTENT_EMPTY, open, .shows = first->begin,
					 .certain = INFINITY});
	if (hold->next) {
		v.content = CONTENT_PART;
		v.shows = hold->begin;
		v.certain = INFINITY;
		add(vs, v);
	}
}

/* A truncation without a write may be published late, unless fsync(2) waits for it. It still takes
 * the place in the order that its call had. A creation alone replaces no content. */
static void add_empty(struct versions *vs, const struct call *open)
{
	const struct call *truncation = open->flags & O_TRUNC ? open : call_find(open, OP_TRUNCATE);
	struct version v = {CONTENT_EMPTY, open, .shows = open->begin, .certain = INFINITY};

	if (truncation) {
		v.begins = truncation->begin;
		v.settled = call_succeeded(truncation) ? truncation->end : INFINITY;
	}
	if (truncation == open && call_succeeded(open))
		v.shows = publication(open);
	if (!truncation || call_succeeded(call_find(open, OP_FSYNC)))
		v.certain = model_acknowledged(open);
	add(vs, v);
}

/* A write under a lock is settled when the next program has the lock, even if the writer failed. */
static void add_update(struct versions *vs, struct uses file, const struct call *open)
{
	const struct call *lock = call_find(open, OP_LOCK), *write = call_find(open, OP_WRITE);
	const double acknowledged = model_acknowledged(open);
	struct version v = {CONTENT_WHOLE,           open,
			    .begins = write->begin,  .shows = write->begin,
			    .settled = acknowledged, .certain = acknowledged};

	for (int i = 0; i < file.count; i++) {
		const struct call *next = call_find(file.calls[i], OP_LOCK);
		if (call_succeeded(next) && next->begin > lock->end)
			v.settled = fmin(v.settled, next->end);
	}
	add(vs, v);
}

static void add_writer(struct versions *vs, struct uses file, const struct call *open)
{
	const bool locks = open->file.kind == KIND_LOCKED, writes = call_find(open, OP_WRITE);
	if (!call_succeeded(open) && !open->cut)
		return;
	if (locks || !writes)
		add_empty(vs, open);
	if (writes && locks)
		add_update(vs, file, open);
	else if (writes)
		add_save(vs, open);
}

/* --- what a read may find --- */

static bool is_whole(const struct call *read, const struct call *open)
{
	int count = 0;
	for (const struct call *c = open; (c = call_find(c->next, OP_WRITE)) != NULL; count++)
		if (count == read->record_count || read->records[count] != call_number(c))
			return false;
	return count == read->record_count;
}

static bool has_record_of(const struct call *read, const struct call *open)
{
	for (int i = 0; i < read->record_count; i++) {
		const struct call *write = model_write_of(read->records[i], read->file);
		if (write && write->open == open)
			return true;
	}
	return false;
}

static bool looks_like(const struct sight *s, const struct version *v)
{
	if (s->absent || v->content == CONTENT_ABSENT)
		return s->absent && v->content == CONTENT_ABSENT;
	if (v->content == CONTENT_EMPTY)
		return s->call->record_count == 0;
	if (v->content == CONTENT_PART)
		return has_record_of(s->call, v->open);
	return is_whole(s->call, v->open);
}

/* Returns the last version that had replaced one which was `settled`, before the sight began. */
static const struct version *replacement(const struct versions *vs, double settled,
					 const struct sight *s)
{
	for (int i = vs->count - 1; i >= 0; i--)
		if (vs->all[i].begins > settled && vs->all[i].certain < s->begin)
			return &vs->all[i];
	return NULL;
}

/* Programs on the writer's machine see each write(2) at once. */
static bool meets_local_writer(struct uses file, const struct sight *s)
{
	for (int i = 0; i < file.count; i++) {
		const struct call *open = file.calls[i];
		if (call_opens_for_writing(open) && open != s->call->open &&
		    open->machine == s->call->machine && open->begin < s->call->end &&
		    call_last(open)->end > s->begin)
			return true;
	}
	return false;
}

/* Returns a writer whose daemon was stopped under it, and whose file the sight may show. */
static const struct call *stopped_writer(struct uses file, const struct versions *vs,
					 const struct sight *s)
{
	for (int i = 0; i < file.count && !s->absent; i++) {
		const struct call *open = file.calls[i], *end = model_daemon_end(open);
		if (!call_opens_for_writing(open) || !call_succeeded(open) || !end ||
		    end->op != OP_STOP || end->begin > s->call->end)
			continue;
		if (s->call->record_count
			    ? has_record_of(s->call, open) && publication(open) > end->end
			    : !replacement(vs, end->end, s))
			return open;
	}
	return NULL;
}

static const struct call *first_writer(struct uses file)
{
	for (int i = 0; i < file.count; i++)
		if (call_opens_for_writing(file.calls[i]))
			return file.calls[i];
	return NULL;
}

/* Names the guarantee that an impossible sight breaks. `stale` is a replaced version that looks
 * like the sight, or NULL. */
static void report(struct uses file, const struct versions *vs, const struct sight *s,
		   const struct version *stale)
{
	const struct call *stopped = stopped_writer(file, vs, s);
	const struct version *newest = replacement(vs, stale ? stale->settled : -INFINITY, s);
	const struct call *saved = newest ? newest->open : NULL;

	if (stopped)
		verdict_broken(STOP_PUBLISHES_NOTHING, s->call, stopped, saved);
	else if (!stale)
		verdict_broken(WHOLE, s->call, saved ? saved : first_writer(file), NULL);
	else if (stale->content == CONTENT_EMPTY && stale->settled > 0)
		verdict_broken(TRUNCATION_YIELDS, s->call, stale->open, saved);
	else
		model_save_missed(s, saved, stale->open);
}

static void check_sight(struct uses file, const struct versions *vs, const struct sight *s)
{
	const struct version *stale = NULL;
	for (const struct version *v = vs->all; v < vs->all + vs->count; v++) {
		if (!looks_like(s, v) || v->shows > s->call->end)
			continue;
		if (!replacement(vs, v->settled, s))
			return;
		stale = v;
	}
	report(file, vs, s, stale);
}

/* A save that another machine has seen whole has taken effect, whatever its writer was told. */
static void learn_from(struct versions *vs, const struct sight *s)
{
	for (struct version *v = vs->all; v < vs->all + vs->count; v++) {
		if (v->content != CONTENT_WHOLE || v->open->machine == s->call->machine ||
		    !looks_like(s, v))
			continue;
		v->certain = fmin(v->certain, s->call->end);
		v->settled = fmin(v->settled, s->call->end);
	}
}

void model_check_content(struct uses file)
{
	struct versions vs = {.count = 0};
	struct sight s;

	add(&vs, (struct version){CONTENT_ABSENT, .settled = -INFINITY, .certain = INFINITY});
	for (int i = 0; i < file.count; i++)
		if (call_opens_for_writing(file.calls[i]))
			add_writer(&vs, file, file.calls[i]);
	for (int i = 0; i < file.count; i++)
		if (model_sight(file.calls[i], &s))
			learn_from(&vs, &s);
	for (int i = 0; i < file.count; i++)
		if (model_sight(file.calls[i], &s) && !meets_local_writer(file, &s))
			check_sight(file, &vs, &s);
}
