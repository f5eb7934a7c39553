/* catalog.c: reads the catalog, a list of all names and their versions up to the revision
 * `horizon`, and turns the chosen names into cuts. A name needs a cut up to the revision `until`,
 * and may share one up to `until_max`. It has "lasted" if it exists, or once did for a day. A
 * version is current from revision `main` to `end`, and "hollow" if a cut has deleted its
 * content. */
#include "store/mvcc/cut/catalog.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/numbers.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <search.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#define BATCH_RECORDS 1024u
#define BATCH_BLOCKS 4096u
#define RESIDENT_BYTES_MAX (4u << 20)
#define LASTING_NS (86400 * NS_PER_S)
/* An editor renames a file only a few times, on its way to its name and away from it. */
#define RENAMES_MAX 4u

static bool is_cancelled(const struct catalog *c)
{
	return c->cancelled && atomic_load(c->cancelled);
}

/* --- Records --- */

static int order_names(const void *a, const void *b)
{
	return key_compare(((const struct catalog_name *)a)->key,
			   ((const struct catalog_name *)b)->key);
}

struct catalog_name *catalog_add_name(struct catalog *c, struct span key)
{
	struct catalog_name **found =
		tfind(&(struct catalog_name){.key = key}, &c->tree, order_names);
	if (found)
		return *found;
	struct catalog_name *n = arena_alloc(&c->memory, sizeof *n + key.size);
	*n = (struct catalog_name){.key = {memcpy(n + 1, key.data, key.size), key.size},
				   .first = UINT64_MAX};
	if (!tsearch(n, &c->tree, order_names))
		abort_because("out of memory for the names in the history");
	c->names_count++;
	return n;
}

/* Makes the version at position `at` the newest of its name. */
static void follow_name(struct catalog *c, size_t at, const struct record_outline *r)
{
	const struct catalog_version *v = &c->versions[at];
	struct catalog_name *n = v->name;
	struct catalog_version *before = n->first != UINT64_MAX ? &c->versions[n->last] : NULL;
	if (before && !before->deletion)
		before->end = v->main;
	if (before && ++c->replaced == c->replaced_max)
		c->horizon = v->main;
	if (!before || before->deletion)
		n->born_ns = r->time_ns;
	n->uid = v->author;
	n->lasted |= r->time_ns - n->born_ns >= LASTING_NS;
	n->first = MIN(n->first, v->main);
	n->last = at;
}

/* Returns the user who has made the next version. */
static uint32_t author_of(const struct catalog *c, const struct catalog_name *n,
			  const struct mvcc_event *e)
{
	const struct catalog_version *last = c->versions + c->versions_count;
	struct mvcc_commit commit;
	if (c->author_of && c->versions_count > 0 && last[-1].main == e->rev.main)
		return last[-1].author;
	if (c->author_of && mvcc_commit_of(c->m, e->rev.main, &commit) == 0 &&
	    commit.author_size > 0)
		return c->author_of(&commit);
	return e->type == MVCC_EVENT_DELETE ? n->uid : e->outline->uid;
}

static void add_record(void *ctx, const struct mvcc_event *e)
{
	struct catalog *c = ctx;
	const struct record_outline *r = e->outline;
	const uint64_t main = e->rev.main, cost = cost_of_record(r->inline_bytes);
	const bool deletion = r->flags & RECORD_TOMBSTONE;
	if ((c->resident += cost) >= RESIDENT_BYTES_MAX) {
		mvcc_release_pages(c->m);
		c->resident = 0;
	}
	if (main > c->horizon || (c->keeps && !c->keeps(c, e)))
		return;
	struct catalog_name *n = e->key.size > 0 ? catalog_add_name(c, e->key) : NULL;
	if (!n || (e->touch && n->first != UINT64_MAX)) {
		/* The entry whose change has updated the directory pays for that. */
		if (c->versions_count > 0 && c->versions[c->versions_count - 1].main == main)
			c->versions[c->versions_count - 1].cost += cost;
		return;
	}
	ARRAY_RESERVE(c->versions, c->versions_capacity, c->versions_count + 1);
	c->versions[c->versions_count] = (struct catalog_version){
		.name = n,
		.ino = r->ino,
		.main = main,
		.end = deletion && main < c->horizon ? main + 1 : STILL_CURRENT,
		.cost = cost,
		.author = author_of(c, n, e),
		.deletion = deletion,
		.directory = S_ISDIR(r->mode),
		.has_blocks = record_has_blocks(r),
		.hollow = r->flags & RECORD_HOLLOW};
	if (!(r->flags & RECORD_HOLLOW))
		follow_name(c, c->versions_count, r);
	else if (n->first == UINT64_MAX)
		n->uid = c->versions[c->versions_count].author;
	c->versions_count++;
}

static void list_name(const void *node, VISIT visit, void *ctx)
{
	struct catalog *c = ctx;
	struct catalog_name *n = *(struct catalog_name *const *)node;
	if (visit != postorder && visit != leaf) /* twalk(3) means in order by "postorder". */
		return;
	n->floor = mvcc_key_floor(c->m, n->key);
	if (n->first == UINT64_MAX) /* It has nothing to lose. */
		n->until_max = c->horizon;
	else if (n->first > 0) /* Otherwise its versions are not listed. */
		n->exists = !c->versions[n->last].deletion;
	n->lasted |= n->exists;
	c->names[c->names_count++] = n;
}

void catalog_list_names(struct catalog *c)
{
	c->names = xreallocarray(c->names, c->names_count + 1, sizeof(struct catalog_name *));
	c->names_count = 0;
	twalk_r(c->tree, list_name, c);
}

int catalog_read(struct catalog *c)
{
	ASSERT(c->horizon <= mvcc_revision(c->m));
	int error = 0;
	for (struct rev at = {1, 0}; at.main <= c->horizon && !error;)
		error = is_cancelled(c)
				? -ECANCELED
				: mvcc_stored_records(c->m, &at, BATCH_RECORDS, add_record, c);
	catalog_list_names(c);
	return error;
}

static void free_nothing(void *name)
{
	(void)name; /* The arena owns it. */
}

void catalog_free(struct catalog *c)
{
	tdestroy(c->tree, free_nothing);
	arena_free(&c->memory);
	free(c->names);
	free(c->versions);
}

/* --- Blocks --- */

struct charging {
	struct catalog_version **readers; /* The versions with blocks, by inode and revision. */
	size_t count;
	unsigned visits;
	struct stored_block last; /* The block that was seen last. id.ino is 0 if there is none. */
};

static int order_readers(const void *a, const void *b)
{
	const struct catalog_version *x = *(void *const *)a, *y = *(void *const *)b;
	return x->ino != y->ino ? compare_u64(&x->ino, &y->ino) : compare_u64(&x->main, &y->main);
}

/* Charges a block that was current until `end` to its last reader. If that is a temporary name,
 * such as f~, the name under which users know the file pays instead. */
static void charge_block(const struct charging *g, uint64_t end)
{
	const struct block_id *id = &g->last.id;
	struct catalog_version *const *r = g->readers, *payer = NULL;
	size_t at = BISECT(i, g->count,
			   r[i]->ino < id->ino || (r[i]->ino == id->ino && r[i]->main < end));
	if (at > 0 && r[at - 1]->end == STILL_CURRENT)
		return;
	for (unsigned left = RENAMES_MAX; left > 0 && at > 0; left--, at--) {
		if (r[at - 1]->ino != id->ino || r[at - 1]->main < id->main)
			break;
		if (!payer || (!payer->name->lasted && r[at - 1]->name->lasted))
			payer = r[at - 1];
	}
	if (payer)
		payer->cost += cost_of_entry(g->last.bytes);
}

static int visit_block(void *ctx, const struct stored_block *b)
{
	struct charging *g = ctx;
	const bool follows = b->id.ino == g->last.id.ino && b->id.block == g->last.id.block;
	if (g->visits++ > 0) /* A batch begins with the last block of the one before. */
		charge_block(g, follows ? b->id.main : UINT64_MAX);
	g->last = *b;
	return g->visits == BATCH_BLOCKS ? SCAN_BATCH_FULL : SCAN_CONTINUE;
}

static int charge_batch(struct mvcc *m, struct charging *g)
{
	const struct block_id from = g->last.id;
	MDB_txn *txn;
	mvcc_lock_shared(m);
	struct backend *b = m->backend;
	int result = backend_begin(b, &txn);
	mvcc_unlock_shared(m);
	if (result)
		return result;
	g->visits = 0;
	result = backend_scan_blocks(b, txn, &from, visit_block, g);
	backend_end(b, txn);
	if (result == SCAN_CONTINUE && g->visits > 0)
		charge_block(g, UINT64_MAX);
	return result;
}

/* Adds a version's cost, and finds the user who caused most: a Boyer-Moore vote for each byte. */
static void add_cost(struct catalog_name *n, const struct catalog_version *v)
{
	n->cost += v->cost;
	if (v->author == n->uid) {
		n->votes += v->cost;
	} else if (v->cost <= n->votes) {
		n->votes -= v->cost;
	} else {
		n->votes = v->cost - n->votes;
		n->uid = v->author;
	}
}

int catalog_count_costs(struct catalog *c)
{
	struct charging g = {.readers = xcalloc(c->versions_count + 1, sizeof(void *))};
	struct catalog_version *const end = c->versions + c->versions_count;
	int result = SCAN_BATCH_FULL;
	for (struct catalog_version *v = c->versions; v < end; v++)
		if (v->has_blocks && v->end > v->name->floor)
			g.readers[g.count++] = v;
	qsort(g.readers, g.count, sizeof(void *), order_readers);
	while (result == SCAN_BATCH_FULL)
		result = is_cancelled(c) ? -ECANCELED : charge_batch(c->m, &g);
	free(g.readers);
	for (struct catalog_version *v = c->versions; v < end; v++) {
		v->cost = version_is_cut_by(v, c->horizon) ? v->cost : 0;
		add_cost(v->name, v);
	}
	return result;
}

/* --- Encoding --- */

/* Finds the last name that can share a cut with the name at `first`, and fills in the revisions of
 * that cut. Names that need no cut are included only between two that do. */
static size_t find_shared_cut(const struct catalog *c, size_t first, struct cut *cut)
{
	uint64_t from = UINT64_MAX, until = 0, until_max = UINT64_MAX;
	size_t last = first;
	for (size_t i = first; i < c->names_count; i++) {
		const struct catalog_name *n = c->names[i];
		from = MIN(from, n->first);
		until = MAX(until, n->until);
		until_max = MIN(until_max, MAX(n->until, n->until_max));
		if (until > until_max)
			break;
		if (n->until > 0) {
			last = i;
			cut->from = from;
			cut->until = until;
		}
	}
	return last;
}

/* Returns how many bytes of the name at `at` a bound needs to leave out the name at `other`. */
static size_t bound_size(const struct catalog *c, size_t at, size_t other, size_t least)
{
	const struct span key = c->names[at]->key;
	return MAX(least,
		   other < c->names_count ? key_shared_bytes(key, c->names[other]->key) + 1 : 1);
}

/* Returns the least bound above all keys that begin with the first `size` bytes of `key`. If the
 * key is shorter, the bound follows it directly. */
static struct span bound_after(struct span key, size_t size, uint8_t to[MVCC_KEY_MAX + 1])
{
	span_copy(to, key);
	while (size <= key.size && to[size - 1] == UINT8_MAX)
		size++;
	if (size > key.size)
		to[key.size] = 0;
	else
		to[size - 1]++;
	return (struct span){to, MIN(size, key.size + 1)};
}

bool catalog_encode(const struct catalog *c, const struct cut_style *style, struct writer *out)
{
	uint8_t end[MVCC_KEY_MAX + 1];
	for (size_t first = 0; first < c->names_count; first++) {
		if (c->names[first]->until == 0)
			continue;
		if (out->size >= style->list_bytes)
			return false;
		struct cut cut = {.start = c->names[first]->key, .reason = style->reason};
		const size_t last = find_shared_cut(c, first, &cut);
		cut.start.size =
			MIN(cut.start.size, bound_size(c, first, first - 1, style->bound_bytes));
		cut.end = bound_after(c->names[last]->key,
				      bound_size(c, last, last + 1, style->bound_bytes), end);
		if (cut.from < cut.until)
			cut_encode(out, &cut);
		first = last;
	}
	return true;
}
