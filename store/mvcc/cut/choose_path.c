/* choose_path.c: chooses the cuts that erase the history of one path (cuts_for_path). The path's
 * "own" names are those at or below it, the names that its files had earlier, and editors' copies
 * of all these. An "alias" is any other name that one of their files has had. A name is own up to
 * the revision `own_until`, and `left` is when a file of the path last moved away. Its cut ends at
 * `until`. It has "lasted" unless it was temporary. */
#include "store/mvcc/cut/catalog.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/numbers.h"
#include "store/mvcc/internal.h"

#include <errno.h>
#include <search.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

/* If the exact names need a longer list, the cuts also cover the temporary names between them. */
#define EXACT_BYTES_MAX (16u << 10)
#define LIST_BYTES_MAX (CUTS_BYTES_MAX / 2)
/* If so many reads of all records have not completed an excerpt, the whole catalog is used. */
#define EXCERPT_READS_MAX 6u

static bool is_in_path(struct span path, struct span key)
{
	return key_shared_bytes(path, key) == path.size &&
	       (key.size == path.size || ((const char *)key.data)[path.size] == '/');
}

/* How editors name their copies of a file. The last suffix byte of a swap file varies, and vim adds
 * no second dot to a name that begins with one. */
static const struct {
	const char *prefix, *suffix;
	size_t any_bytes;
} copy_names[] = {{"", "~", 0}, {"#", "#", 0}, {".", ".sw", 1}, {"", ".sw", 1}};

/* If `key` has the form copy_names[form], returns the key of its original, in `to`. Otherwise
 * returns an empty span. */
static struct span original_of(struct span key, size_t form, char to[MVCC_KEY_MAX])
{
	const char *prefix = copy_names[form].prefix, *suffix = copy_names[form].suffix;
	const char *text = key.data, *slash = memrchr(text, '/', key.size);
	const size_t dir = slash ? (size_t)(slash + 1 - text) : 0, start = dir + strlen(prefix);
	const size_t end = sub_or_zero(key.size, strlen(suffix) + copy_names[form].any_bytes);
	if (end <= start || memcmp(text + dir, prefix, strlen(prefix)) != 0 ||
	    memcmp(text + end, suffix, strlen(suffix)) != 0 ||
	    (copy_names[form].any_bytes > 0 && text[dir] != '.'))
		return (struct span){0};
	memcpy(mempcpy(to, text, dir), text + start, end - start);
	return (struct span){to, dir + end - start};
}

static struct catalog_name *find_name(const struct catalog *c, struct span key)
{
	const size_t at = BISECT(i, c->names_count, key_compare(c->names[i]->key, key) < 0);
	return at < c->names_count && span_equal(c->names[at]->key, key) ? c->names[at] : NULL;
}

/* Returns the revision up to which a name is in the path, or is the copy of one of its names. */
static uint64_t own_until(const struct catalog *c, struct span path, struct span key)
{
	char text[MVCC_KEY_MAX];
	uint64_t until = is_in_path(path, key) ? c->horizon : 0;
	for (size_t form = 0; form < sizeof copy_names / sizeof *copy_names; form++) {
		const struct span original = original_of(key, form, text);
		if (original.size == 0)
			continue;
		const struct catalog_name *n = find_name(c, original);
		if (n)
			until = MAX(until, n->left);
		if (span_equal(original, path))
			until = c->horizon;
	}
	return until;
}

/* Raises `own_until` of all names, and returns true if that has changed anything. */
static bool find_own_names(struct catalog *c, struct span path)
{
	bool changed = false;
	for (size_t i = 0; i < c->names_count; i++) {
		struct catalog_name *n = c->names[i];
		const uint64_t until = own_until(c, path, n->key);
		changed |= until > n->own_until;
		n->own_until = MAX(n->own_until, until);
		n->until_max = MAX(n->until_max, until);
	}
	return changed;
}

/* Makes the names in `renamed` (struct cut_target) own names up to their rename. Returns -EINVAL if
 * that list is malformed. */
static int add_renamed_names(struct catalog *c, struct span renamed)
{
	struct reader r = reader_over(renamed.data, renamed.size);
	while (reader_left(&r) > 0 && !r.failed) {
		const struct span key = reader_bytes(&r, MVCC_KEY_MAX);
		const uint64_t revision = reader_u64(&r), until = MIN(revision, c->horizon);
		struct catalog_name *n = find_name(c, key);
		if (!n)
			continue;
		n->own_until = MAX(n->own_until, until);
		n->until_max = MAX(n->until_max, until);
		n->left = MAX(n->left, until);
	}
	return r.failed ? -EINVAL : 0;
}

/* The set of inodes is a tree of tsearch(3), whose items are versions. */
static int order_inodes(const void *a, const void *b)
{
	return compare_u64(&((const struct catalog_version *)a)->ino,
			   &((const struct catalog_version *)b)->ino);
}

/* Adds the inodes of the path's files to the set, going back in time. If a file had another name
 * before, the files that it replaced there are older versions of it. A directory's inode says
 * nothing about the content, which is in its files. */
static void trace_files(struct catalog *c, void **inodes)
{
	for (size_t i = c->versions_count; i-- > 0;) {
		const struct catalog_version *v = &c->versions[i];
		struct catalog_name *n = v->name;
		if (v->directory)
			continue;
		/* A sweep may have removed a deletion that followed a hollow version. */
		n->traced = !v->deletion &&
			    ((n->traced && !v->hollow) || tfind(v, inodes, order_inodes));
		if (n->traced && v->end != STILL_CURRENT)
			n->left = MAX(n->left, v->end);
		if (n->traced || v->main <= n->own_until)
			alloc_check(tsearch(v, inodes, order_inodes));
	}
	for (size_t i = 0; i < c->names_count; i++)
		c->names[i]->traced = false;
}

static void free_nothing(void *version)
{
	(void)version; /* The catalog owns it. */
}

/* Adds a revision to the set `messages`, if it has a message or may have one. */
static void add_message(struct mvcc *m, uint64_t revision, struct writer *messages)
{
	struct mvcc_commit commit;
	if (revision <= mvcc_compact_revision(m) ||
	    revision == messages_last(span_of_writer(messages)))
		return;
	if (mvcc_commit_of(m, revision, &commit) != 0 || commit.message[0])
		messages_add(messages, revision);
}

/* Sets `until` for the own names and their aliases, and collects the messages of their versions. */
static void cut_files(struct catalog *c, struct span path, struct writer *messages)
{
	void *inodes = NULL;
	trace_files(c, &inodes);
	if (find_own_names(c, path)) { /* The copies of earlier names have files of their own. */
		tdestroy(inodes, free_nothing);
		inodes = NULL;
		trace_files(c, &inodes);
	}
	for (const struct catalog_version *v = c->versions; v < c->versions + c->versions_count;
	     v++) {
		struct catalog_name *n = v->name;
		if (v->main > n->own_until && !tfind(v, &inodes, order_inodes))
			continue;
		add_message(c->m, v->main, messages);
		if (v->hollow)
			continue;
		if (version_is_cut_by(v, c->horizon))
			n->until = v->end;
		n->remains |= v->end == STILL_CURRENT && !v->deletion && !is_in_path(path, n->key);
		n->until_max = n->lasted ? n->until_max : c->horizon;
	}
	tdestroy(inodes, free_nothing);
}

/* Encodes exact cuts, or wider ones if those are too many. Returns -E2BIG if even they are. Wider
 * ones take versions of other names, so an excerpt gives -EAGAIN instead. */
static int encode_cuts(struct catalog *c, struct writer *list)
{
	struct cut_style style = {CUT_ERASE, BOUND_BYTES_USUAL, EXACT_BYTES_MAX};
	const bool fits = catalog_encode(c, &style, list);
	if (fits || c->keeps)
		return fits ? 0 : -EAGAIN;
	for (size_t i = 0; i < c->names_count; i++)
		c->names[i]->until_max = c->names[i]->lasted ? c->names[i]->until_max : c->horizon;
	writer_clear(list);
	style.list_bytes = LIST_BYTES_MAX;
	return catalog_encode(c, &style, list) ? 0 : -E2BIG;
}

/* Calls `fn` for the names that lose a version to the list, or that remain. */
static void report_names(struct catalog *c, struct span list,
			 void (*fn)(void *ctx, const struct cut_name *n), void *ctx)
{
	struct reader r = reader_over(list.data, list.size);
	struct catalog_name **n = c->names, **const end = n + c->names_count;
	for (struct cut cut; cut_next(&r, &cut);)
		for (; n < end && key_compare((*n)->key, cut.end) < 0; n++)
			if (key_compare((*n)->key, cut.start) >= 0)
				(*n)->until = cut.until;
	for (const struct catalog_version *v = c->versions; v < c->versions + c->versions_count;
	     v++)
		v->name->versions += !v->deletion && version_is_cut_by(v, v->name->until);
	for (n = c->names; n < end; n++)
		if ((*n)->versions > 0 || (*n)->remains)
			fn(ctx, &(struct cut_name){(*n)->key, (*n)->versions, (*n)->remains});
}

/* Encodes the empty cut that names the path (cut.h). It also starts the erasure if no version is
 * left to cut, because the files may still have the bytes of deleted ones. */
static void encode_naming_cut(const struct cut_target *target, struct writer *list)
{
	struct writer start = {0}, end = {0};
	writer_u16(&start, 0);
	writer_u64(&start, target->revision);
	writer_u8(&end, 0);
	writer_raw(&end, target->path.data, target->path.size);
	cut_encode(list, &(struct cut){span_of_writer(&start), span_of_writer(&end),
				       .reason = CUT_ERASE});
	writer_free(&start);
	writer_free(&end);
}

/* Returns false for any other cut. */
static bool decode_naming_cut(const struct cut *c, struct cut_target *out)
{
	struct reader start = reader_over(c->start.data, c->start.size);
	const bool has_mark = reader_u16(&start) == 0;
	*out = (struct cut_target){.path = {(const char *)c->end.data + 1, c->end.size - 1},
				   .revision = reader_u64(&start)};
	return has_mark && reader_done(&start) && out->path.size > 0;
}

void cuts_name_all_revisions(struct span list, struct writer *out)
{
	struct reader r = reader_over(list.data, list.size);
	struct cut_target target;
	struct cut first;
	if (cut_next(&r, &first) && decode_naming_cut(&first, &target)) {
		target.revision = UINT64_MAX;
		encode_naming_cut(&target, out);
		list = reader_raw(&r, reader_left(&r));
	}
	writer_raw(out, list.data, list.size);
}

bool cut_names_path_of(const struct cut *c, struct span key, uint64_t revision)
{
	struct cut_target target;
	char text[MVCC_KEY_MAX];
	if (!decode_naming_cut(c, &target) || target.revision < revision)
		return false;
	for (size_t form = 0; form < sizeof copy_names / sizeof *copy_names; form++)
		if (span_equal(original_of(key, form, text), target.path))
			return true;
	return is_in_path(target.path, key);
}

/* The part of the catalog that is linked to the path by shared inodes and editors' copies. It keeps
 * the memory for erasing one file from growing with the history of all others. */
struct excerpt {
	struct catalog c;     /* It comes first, so that excerpt_keeps can find the rest. */
	struct catalog known; /* The result of the previous read. */
	struct span path;
	void *inodes; /* The inodes of all kept files, in a tree of tsearch(3). */
	/* The lowest and the highest other name before each known name, and after the last one. */
	struct writer (*gaps)[2];
	bool grew; /* True if this read has found a name or an inode, so it may have missed some. */
};

/* Returns true if a name is in the path, or is an editor's copy of the path or a known name. */
static bool may_be_own(const struct excerpt *x, struct span key)
{
	char text[MVCC_KEY_MAX];
	for (size_t form = 0; form < sizeof copy_names / sizeof *copy_names; form++) {
		const struct span original = original_of(key, form, text);
		if (original.size > 0 &&
		    (span_equal(original, x->path) || find_name(&x->known, original)))
			return true;
	}
	return is_in_path(x->path, key);
}

static bool excerpt_keeps(struct catalog *c, const struct mvcc_event *e)
{
	struct excerpt *x = (struct excerpt *)c;
	struct catalog_name *const *names = x->known.names;
	const size_t at = BISECT(i, x->known.names_count, key_compare(names[i]->key, e->key) < 0);
	const bool is_known = at < x->known.names_count && span_equal(names[at]->key, e->key);
	const bool has_inode = tfind(&e->ino, &x->inodes, compare_u64);
	if (e->key.size > 0 && (is_known || has_inode || may_be_own(x, e->key))) {
		const bool adds = !has_inode && !S_ISDIR(e->outline->mode);
		if (adds)
			alloc_check(tsearch(memcpy(xmalloc(sizeof e->ino), &e->ino, sizeof e->ino),
					    &x->inodes, compare_u64));
		x->grew |= adds || !is_known;
		return true;
	}
	struct writer *low = x->gaps[at], *high = low + 1;
	if (e->key.size == 0 || e->outline->flags & RECORD_HOLLOW) /* It has nothing to lose. */
		return false;
	if (low->size == 0 || key_compare(e->key, span_of_writer(low)) < 0)
		writer_set(low, e->key.data, e->key.size);
	if (key_compare(e->key, span_of_writer(high)) > 0)
		writer_set(high, e->key.data, e->key.size);
	return false;
}

/* Reads x->c. Once that is complete, it also gets the names at the ends of each gap, without their
 * versions, so that no cut reaches over them. */
static int excerpt_read_once(struct excerpt *x)
{
	const size_t ends = 2 * (x->known.names_count + 1);
	x->gaps = xcalloc(ends / 2, sizeof *x->gaps);
	x->grew = false;
	const int error = catalog_read(&x->c);
	for (size_t i = 0; i < ends; i++) {
		struct writer *key = &x->gaps[i / 2][i % 2];
		if (key->size > 0 && !x->grew)
			catalog_add_name(&x->c, span_of_writer(key))->first = 0;
		writer_free(key);
	}
	free(x->gaps);
	catalog_list_names(&x->c);
	return error;
}

/* Works like catalog_read, for the excerpt. Returns -EAGAIN if that keeps growing. */
static int excerpt_read(struct catalog *c, const struct cut_target *target)
{
	struct excerpt x = {.c = *c, .path = target->path, .grew = true};
	struct reader r = reader_over(target->renamed.data, target->renamed.size);
	int error = 0;
	for (struct span key; (key = reader_bytes(&r, MVCC_KEY_MAX)).size > 0; reader_u64(&r))
		catalog_add_name(&x.c, key);
	catalog_list_names(&x.c);
	for (unsigned reads = 0; x.grew && !error && reads < EXCERPT_READS_MAX; reads++) {
		x.known = x.c;
		x.c = (struct catalog){.m = c->m, .horizon = c->horizon, .keeps = excerpt_keeps};
		error = excerpt_read_once(&x);
		catalog_free(&x.known);
	}
	tdestroy(x.inodes, free);
	*c = x.c;
	return !error && x.grew ? -EAGAIN : error;
}

enum source { FROM_EXCERPT, FROM_WHOLE_CATALOG };

static int choose_cuts(struct mvcc *m, enum source source, const struct cut_target *target,
		       struct writer *out, void (*fn)(void *ctx, const struct cut_name *n),
		       void *ctx)
{
	const struct span path = target->path;
	ASSERT(path.size > 0 && path.size <= MVCC_KEY_MAX);
	struct catalog c = {.m = m, .horizon = target->revision};
	struct writer list = {0}, cuts = {0}, messages = {0};
	int error = source == FROM_EXCERPT ? excerpt_read(&c, target) : catalog_read(&c);
	if (!error)
		error = add_renamed_names(&c, target->renamed);
	mvcc_cuts_below(m, path, &cuts);
	if (!error && !find_own_names(&c, path) && cuts.size == 0)
		error = -ENOENT;
	writer_clear(&cuts);
	if (!error) {
		cut_files(&c, path, &messages);
		error = encode_cuts(&c, &cuts);
	}
	encode_naming_cut(target, &list);
	writer_raw(&list, cuts.data, cuts.size);
	if (!error && (messages.size > 0 || mvcc_compact_revision(m) > 0))
		messages_unite(span_of_writer(&messages), (struct span){0}, 0, &list);
	if (!error && !(error = mvcc_cut_check(m, span_of_writer(&list))))
		writer_raw(out, list.data, list.size);
	if (!error && fn)
		report_names(&c, span_of_writer(&list), fn, ctx);
	writer_free(&list);
	writer_free(&cuts);
	writer_free(&messages);
	catalog_free(&c);
	return error;
}

int cuts_for_path(struct mvcc *m, const struct cut_target *target, struct writer *out,
		  void (*fn)(void *ctx, const struct cut_name *n), void *ctx)
{
	const int error = choose_cuts(m, FROM_EXCERPT, target, out, fn, ctx);
	return error == -EAGAIN ? choose_cuts(m, FROM_WHOLE_CATALOG, target, out, fn, ctx) : error;
}
