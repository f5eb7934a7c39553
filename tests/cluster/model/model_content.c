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
	CONTENT_PART,  /* The records of the writer up to the close of a duplicate. */
	CONTENT_MIXED, /* Later records of the writer, on top of what another writer has left. */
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
	if (model_fault_during(OP_KILL, open->machine, open->begin, close->end))
		return true;
	return (end ? end->end : close->end) - open->begin > SILENCE_SECONDS;
}

static bool a_write_was_refused(const struct call *open)
{
	for (const struct call *c = open; c; c = c->next)
		if (c->op == OP_WRITE && !call_succeeded(c) && c->result != UNSEEN)
			return true;
	return false;
}

static void add_save(struct versions *vs, struct uses file, const struct call *open)
{
	const struct call *hold = call_find(call_find(open, OP_WRITE), OP_CLOSE);
	const double acknowledged = model_acknowledged(open);
	struct version v = {CONTENT_WHOLE,           open,
			    .begins = open->begin,   .shows = publication(open),
			    .settled = acknowledged, .certain = acknowledged};

	if (!a_write_was_refused(open))
		add(vs, v);
	if (!may_have_been_silent(open))
		return;
	/* The close of a duplicate can have held a new file while that was still empty. */
	const struct call *first = call_find(open, OP_CLOSE);
	if ((open->flags & O_EXCL) && first != hold)
		add(vs, (struct version){CONTENT_EMPTY, open, .shows = first->begin,
					 .certain = INFINITY});
	if (!hold->next)
		return;
	v.content = CONTENT_PART;
	v.shows = hold->begin;
	v.certain = INFINITY;
	add(vs, v);
	v.content = CONTENT_MIXED;
	if (!(open->flags & O_TRUNC) && call_find(hold, OP_WRITE) &&
	    model_has_rival(file, open, hold->begin, acknowledged))
		add(vs, v);
}

/* A rename that has failed may show the file too, but only as a whole. */
static void add_replacement(struct versions *vs, const struct call *rename)
{
	const double done = call_succeeded(rename) ? rename->end : INFINITY;
	add(vs, (struct version){CONTENT_WHOLE, rename->source, .begins = rename->begin,
				 .shows = rename->begin, .settled = done, .certain = done});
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
	if (!call_succeeded(open) && !open->cut && open->result != -ETIMEDOUT)
		return;
	if (locks || !writes)
		add_empty(vs, open);
	if (writes && locks)
		add_update(vs, file, open);
	else if (writes)
		add_save(vs, file, open);
}

/* --- what a read may find --- */

/* Returns true if the read has the records that were written before the call `end`, and nothing
 * else. Of a write that has not succeeded, any beginning will do. */
static bool has_records_until(const struct call *read, const struct call *open,
			      const struct call *end)
{
	const struct piece *p = read->pieces, *after = p + read->piece_count;
	for (const struct call *c = open; c != end; c = c->next) {
		if (c->op != OP_WRITE)
			continue;
		const bool begins = p < after && p->write == call_number(c) && p->from == 0;
		if (call_succeeded(c) && !(begins && p->to == c->size))
			return false;
		p += begins;
	}
	return p == after;
}

static bool is_held_part(const struct call *read, const struct call *open)
{
	for (const struct call *c = call_find(open, OP_WRITE); c->next; c = c->next)
		if (c->op == OP_CLOSE && has_records_until(read, open, c))
			return true;
	return false;
}

/* Returns true if the read has bytes of the call `first`, or of a later one on its open file. */
static bool has_record_from(const struct call *read, const struct call *first)
{
	for (int i = 0; i < read->piece_count; i++) {
		const struct call *write = model_write_of(&read->pieces[i], read->file);
		if (write && write->open == first->open && write >= first)
			return true;
	}
	return false;
}

static bool looks_like(const struct sight *s, const struct version *v)
{
	if (s->absent || v->content == CONTENT_ABSENT)
		return s->absent && v->content == CONTENT_ABSENT;
	if (v->content == CONTENT_EMPTY || s->call->piece_count == 0)
		return v->content == CONTENT_EMPTY && s->call->piece_count == 0;
	if (v->content == CONTENT_PART) /* The rest of the save follows. */
		return s->begin < v->settled && is_held_part(s->call, v->open);
	if (v->content == CONTENT_MIXED)
		return has_record_from(s->call, call_find(call_find(v->open, OP_WRITE), OP_CLOSE));
	return has_records_until(s->call, v->open, NULL);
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
		if (s->call->piece_count
			    ? has_record_from(s->call, open) && publication(open) > end->end
			    : !replacement(vs, end->end, s))
			return open;
	}
	return NULL;
}

/* Returns the writer of the first piece that a sight has, or else the file's first writer. */
static const struct call *likely_writer(const struct versions *vs, const struct sight *s)
{
	const struct piece *p = s->call->pieces;
	if (s->call->piece_count && p->write >= 0 && p->write < history_count())
		return history_call(p->write)->open;
	return vs->count > 1 ? vs->all[1].open : NULL;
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
		verdict_broken(s->call->file.kind == KIND_REPLACED ? RENAME_IS_WHOLE : WHOLE,
			       s->call, saved, likely_writer(vs, s));
	else if (stale->content == CONTENT_EMPTY && stale->settled > 0)
		verdict_broken(TRUNCATION_YIELDS, s->call, stale->open, saved);
	else
		model_save_missed(s, saved, stale->open);
}

/* Returns false if it has reported the sight. */
static bool check_sight(struct uses file, const struct versions *vs, const struct sight *s)
{
	const struct version *stale = NULL;
	for (const struct version *v = vs->all; v < vs->all + vs->count; v++) {
		if (!looks_like(s, v) || v->shows > s->call->end)
			continue;
		if (!replacement(vs, v->settled, s))
			return true;
		stale = v;
	}
	report(file, vs, s, stale);
	return false;
}

/* A save that another machine has seen whole has taken effect, whatever its writer was told. */
static void learn_from(struct versions *vs, const struct sight *s)
{
	for (struct version *v = vs->all; v < vs->all + vs->count; v++) {
		if (v->content != CONTENT_WHOLE || v->open->machine == s->call->machine ||
		    !call_wrote_all(v->open) || !looks_like(s, v))
			continue;
		v->certain = fmin(v->certain, s->call->end);
		v->settled = fmin(v->settled, s->call->end);
	}
}

/* An unfinished save is sent as a whole, though a part has shown. That save is then the later one.
 * After a kill, only the rest may follow, unless the save replaces the file. */
static bool may_send_again(const struct call *open, const struct call *read)
{
	const bool finished = call_wrote_all(open) && has_records_until(read, open, NULL);
	return !finished &&
	       (open->flags & O_TRUNC ||
		!model_fault_during(OP_KILL, open->machine, open->begin, call_last(open)->end));
}

/* Once another machine has seen a write, it is published. So it must go with the next save. */
static void check_sent_once(struct uses file, const struct versions *vs, const struct sight *s)
{
	struct sight earlier;
	for (int i = 0; i < file.count; i++) {
		if (!model_sight(file.calls[i], &earlier) || !earlier.call->piece_count)
			continue;
		const struct call *write = model_write_of(earlier.call->pieces, s->call->file);
		const struct version *newer = replacement(vs, earlier.call->end, s);
		if (write && write->machine != earlier.call->machine && newer &&
		    s->call->piece_count && s->call->pieces[0].write == call_number(write) &&
		    !may_send_again(write->open, earlier.call))
			verdict_broken(SENT_ONCE, s->call, earlier.call, write);
	}
}

/* The reader of a temporary file has opened it before its generator, and reads after that. A move
 * of the directory makes a new version of the file, so the two opens can get different ones. */
void model_check_temporary(struct uses file)
{
	const struct call *writer = file.calls[file.count - 1];
	struct sight s;

	if (file.count != 3 ||
	    (writer->file.directory != 0 && model_rename_during(file.calls[1]->begin, writer->end)))
		return;
	if (model_sight(file.calls[1], &s) &&
	    (s.absent || !has_records_until(s.call, writer, NULL)))
		verdict_broken(READS_ALL, s.call, writer, NULL);
}

void model_check_content(struct uses file)
{
	struct versions vs = {.count = 0};
	struct sight s;

	add(&vs, (struct version){CONTENT_ABSENT, .settled = -INFINITY, .certain = INFINITY});
	for (int i = 0; i < file.count; i++)
		if (call_opens_for_writing(file.calls[i]))
			add_writer(&vs, file, file.calls[i]);
		else if (file.calls[i]->op == OP_REPLACE)
			add_replacement(&vs, file.calls[i]);
	for (int i = 0; i < file.count; i++)
		if (model_sight(file.calls[i], &s))
			learn_from(&vs, &s);
	for (int i = 0; i < file.count; i++)
		if (model_sight(file.calls[i], &s) && !meets_local_writer(file, &s) &&
		    check_sight(file, &vs, &s))
			check_sent_once(file, &vs, &s);
}
