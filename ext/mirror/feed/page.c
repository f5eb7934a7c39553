/* Reads from the store one page (one answer of limited size) for a mirror. A page holds either the
 * next revisions, or a piece of a jump: the full state of the mirror's paths at one revision.
 * Within a file, `part` is the position to resume at: 0 for its record, and N + 1 for block N.
 * `known` is the version of a file that the mirror has. PATH_ABOVE is an ancestor of its paths. */
#include "ext/mirror/feed/page.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "ext/mirror/feed/item.h"
#include "store/mvcc/copy.h"

#include <errno.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define BATCH_RECORDS 256u
/* A page ends after about this many records and blocks were looked at, even if it has room. */
#define HISTORY_WORK_MAX 32768u
#define JUMP_WORK_MAX 4096u

/* The state of reading one page from the store. */
struct reading {
	struct mvcc *m;
	const struct mirror_paths *paths;
	struct page *page;
	const struct feed_cursor *from;
	uint64_t base;     /* The revision that the mirror has already. */
	uint64_t last;     /* No later revision is read. */
	uint64_t revision; /* The revision whose records are being read, or 0. */
	/* True once the ITEM_REVISION that begins `revision` has been written. */
	bool announced;
	uint64_t message_of; /* The last revision whose message was looked up for this page. */
	size_t whole_size;   /* The size of the items that belong to earlier revisions. */
	/* A tsearch(3) tree of struct first_name for the revision names_of, or NULL. */
	void *first_names;
	uint64_t names_of;
	struct deltas deltas;
	uint64_t work;
	bool over;
	int error;
};

/* The version of a file that a mirror has. A zeroed struct stands for none. */
struct known {
	uint64_t revision;
	uint32_t blocks;
	bool linked; /* True if all blocks were just sent under another hard link of the file. */
};

/* The first record of an inode within one revision and within the paths. */
struct first_name {
	uint64_t ino;
	uint32_t sub;
};

void page_free(struct page *p)
{
	writer_free(&p->items);
	writer_free(&p->key);
	writer_free(&p->scratch);
}

static void page_clear(struct page *p)
{
	writer_clear(&p->items);
	p->more = false;
	p->revision = 0;
	p->cursor = (struct feed_cursor){0};
}

static bool is_full(const struct reading *r)
{
	return r->page->items.size >= FEED_PAGE_BYTES || r->deltas.count >= DELTAS_PER_PAGE_MAX;
}

/* Returns the page's error, or -ENODATA if its revision is gone, as after a Raft snapshot. */
static int finish(const struct reading *r)
{
	return r->error == -ESTALE || r->error == -ENOENT ? -ENODATA : r->error;
}

/* Adds a block, unless the mirror has it. A hole is always added: compaction deletes holes, so
 * their age is unknown. */
static void add_block(struct reading *r, const struct record *file, uint32_t index,
		      struct known known)
{
	struct writer *data = &r->page->scratch;
	struct mvcc_block b;

	ASSERT(index < record_blocks(file));
	r->work++;
	if (index < known.blocks) {
		r->error = mvcc_get_block(r->m, file, index, NULL, &b);
		if (r->error || (!b.hole && b.main <= known.revision))
			return;
	}
	if (deltas_add(&r->deltas, file, index, &r->page->items))
		return;
	writer_clear(data);
	r->error = mvcc_get_block(r->m, file, index, data, &b);
	item_encode(&r->page->items, &(struct item){.type = ITEM_BLOCK,
						    .block = index,
						    .data = {data->data, data->size}});
}

/* Adds a record and its blocks, from *part on (struct feed_cursor). Returns false if the page is
 * full first, and then *part is where to resume. */
static bool add_file(struct reading *r, const struct item *file, struct known known, uint32_t *part)
{
	if (*part == 0) {
		if (is_full(r))
			return false;
		struct item sent = *file;
		if (r->page->omits_database_flag)
			sent.record.flags &= (uint8_t)~RECORD_DATABASE;
		item_encode(&r->page->items, &sent);
		*part = 1;
	}
	for (; !r->error && !known.linked && *part <= record_blocks(&file->record); ++*part) {
		if (is_full(r))
			return false;
		add_block(r, &file->record, *part - 1, known);
	}
	return true;
}

/* --- history --- */

/* Reads a key as it was before the current revision. A missing key gives a zeroed record. */
static void get_before(struct reading *r, struct span key, struct record *out)
{
	int error = mvcc_get(r->m, key, r->revision - 1, out);

	if (error && error != -ENOENT)
		r->error = error;
}

/* Finds the version of a file that the mirror has: under the same key, or under the old key of a
 * rename within the paths. A rename stores the old key's tombstone directly before the record. */
static struct known find_known(struct reading *r, const struct record *file)
{
	const struct rev previous = {file->stored.main, file->stored.sub - 1};
	struct record before = {0}, left = {0};
	struct known known = {0};

	get_before(r, file->key, &before);
	if (before.ino != file->ino && file->stored.sub > 0 &&
	    mvcc_load(r->m, previous, previous.main, &left) == 0 &&
	    (left.flags & RECORD_TOMBSTONE) && paths_place(r->paths, left.key) == PATH_INSIDE) {
		record_done(&before);
		get_before(r, left.key, &before);
	}
	if (before.ino == file->ino)
		known = (struct known){.revision = before.stored.main,
				       .blocks = record_blocks(&before)};
	record_done(&before);
	record_done(&left);
	return known;
}

/* Calls `fn` for each record from `at` on, until the page ends or r->last is passed. */
static void scan_records(struct reading *r, struct rev at,
			 void (*fn)(void *ctx, const struct mvcc_event *e))
{
	while (!r->over && !r->error && at.main <= r->last) {
		const struct rev before = at;
		int error = mvcc_records(r->m, &at, BATCH_RECORDS, fn, r);
		if (!error && at.main == before.main && at.sub == before.sub)
			/* No progress: the records are missing. */
			error = -ENOENT;
		r->error = r->error ? r->error : error;
	}
}

static int by_ino(const void *a, const void *b)
{
	const struct first_name *x = a, *y = b;

	return (x->ino > y->ino) - (x->ino < y->ino);
}

/* Remembers the first hard link under which the revision stores each file in the mirror's paths. */
static void note_first_name(void *ctx, const struct mvcc_event *e)
{
	const struct first_name name = {e->ino, e->rev.sub};
	struct reading *r = ctx;

	if (e->rev.main != r->last || !S_ISREG(e->mode) ||
	    paths_place(r->paths, e->key) != PATH_INSIDE || tfind(&name, &r->first_names, by_ino))
		return;
	struct first_name *copy = xmalloc(sizeof(*copy));
	alloc_check(tsearch(memcpy(copy, &name, sizeof(name)), &r->first_names, by_ino));
}

/* Returns true if the revision has stored the same file under another hard link before. That record
 * may be on an earlier page, so each page reads the names of the whole revision once. */
static bool is_repeated_in_revision(struct reading *r, const struct record *file)
{
	if (r->names_of != r->revision) {
		struct reading scan = {.m = r->m, .paths = r->paths, .last = r->revision};
		scan_records(&scan, (struct rev){r->revision, 0}, note_first_name);
		tdestroy(r->first_names, free);
		r->first_names = scan.first_names;
		r->names_of = r->revision;
		r->error = scan.error;
	}
	struct first_name **first =
		tfind(&(struct first_name){.ino = file->ino}, &r->first_names, by_ino);
	return first && (*first)->sub < file->stored.sub;
}

/* Returns true if the mirror must get this change. An ancestor of the mirror's paths counts only if
 * it is or was a directory, and not if only its entries have changed. */
static bool concerns_mirror(struct reading *r, const struct mvcc_event *e)
{
	const enum path_place place = paths_place(r->paths, e->key);
	struct record before = {0};

	if (place != PATH_ABOVE || e->touch)
		return place == PATH_INSIDE;
	if (S_ISDIR(e->mode))
		return true;
	get_before(r, e->key, &before);
	const bool was_directory = S_ISDIR(before.mode);
	record_done(&before);
	return was_directory;
}

/* Adds the item that begins the current revision, with its time and author. */
static void announce_revision(struct reading *r)
{
	struct mvcc_commit c = {0};

	r->error = mvcc_commit_of(r->m, r->revision, &c);
	item_encode(&r->page->items, &(struct item){.type = ITEM_REVISION,
						    .revision = r->revision,
						    .time_ns = c.time_ns,
						    .data = {c.author, c.author_size}});
	r->announced = true;
}

/* Adds the current revision's message, once per page. A revision that changes other paths can still
 * touch a directory above the mirror's. Its message is not for this mirror. */
static void add_message(struct reading *r, struct span key)
{
	struct mvcc_commit c;

	if (r->message_of == r->revision || is_full(r) || paths_place(r->paths, key) != PATH_INSIDE)
		return;
	r->message_of = r->revision;
	r->error = mvcc_commit_of(r->m, r->revision, &c);
	if (!r->error && c.message[0])
		item_encode(&r->page->items, &(struct item){.type = ITEM_MESSAGE,
							    .data = span_of_string(c.message)});
}

/* Ends a full page after its last whole revision. If the page holds no whole revision, it ends
 * within the current one, and gets a cursor. */
static void end_within_revision(struct reading *r, struct rev at, uint32_t part)
{
	ASSERT(is_full(r) && r->whole_size < FEED_PAGE_BYTES);
	r->over = r->page->more = true;
	if (r->whole_size > 0)
		r->page->items.size = r->whole_size;
	else
		r->page->cursor = (struct feed_cursor){.rev = at, .part = part};
}

/* Adds one changed record, and the blocks that the mirror lacks. A file that replaces a directory
 * above the mirror's paths is sent as a deletion, because the mirror may not read it. */
static void add_change(struct reading *r, const struct mvcc_event *e)
{
	const bool resumes = e->rev.main == r->from->rev.main && e->rev.sub == r->from->rev.sub;
	uint32_t part = resumes ? r->from->part : 0;
	struct item file = {.type = ITEM_RECORD};
	struct record stored = {0};
	struct known known = {0};

	ASSERT(paths_place(r->paths, e->key) != PATH_OUTSIDE);
	if (!r->announced)
		announce_revision(r);
	if (!r->error)
		add_message(r, e->key);
	if (r->error || (r->error = mvcc_load(r->m, e->rev, e->rev.main, &stored)))
		return;
	if (!S_ISDIR(e->mode) && paths_place(r->paths, e->key) == PATH_ABOVE)
		file.record = (struct record){.flags = RECORD_TOMBSTONE, .key = stored.key};
	else
		file.record = item_view(r->paths, &stored, &r->page->scratch);
	if (record_blocks(&file.record) > 0)
		known = find_known(r, &stored);
	if (record_blocks(&file.record) > 0 && stored.nlink > 1 && part == 0 && !r->error)
		known.linked = is_repeated_in_revision(r, &stored);
	if (!add_file(r, &file, known, &part))
		end_within_revision(r, e->rev, part);
	deltas_end_file(&r->deltas);
	record_done(&stored);
}

/* Starts the next revision, or ends the page if it is full, has cost too much work, or has just
 * completed a revision that an earlier page began. */
static void begin_revision(struct reading *r, uint64_t revision)
{
	const bool resumed = r->from->rev.main != 0;

	r->page->revision = r->revision;
	r->whole_size = r->page->items.size;
	r->page->more =
		revision <= r->last && (resumed || is_full(r) || r->work > HISTORY_WORK_MAX);
	r->over = revision > r->last || r->page->more;
	r->revision = revision;
	r->announced = false;
}

/* The scan_records callback that adds a changed record to the page if the mirror may see it. */
static void history_record(void *ctx, const struct mvcc_event *e)
{
	struct reading *r = ctx;

	if (!r->over && e->rev.main != r->revision)
		begin_revision(r, e->rev.main);
	r->work++;
	if (!r->over && !r->error && concerns_mirror(r, e))
		add_change(r, e);
}

/* Reads the revisions in (after, last]. `from` is zeroed, or the cursor of the previous page. */
int page_history(struct mvcc *m, const struct mirror_paths *paths, uint64_t after, uint64_t last,
		 const struct feed_cursor *from, struct delta_cache *deltas, struct page *out)
{
	const bool resumes = from->rev.main != 0;
	struct reading r = {.m = m,
			    .paths = paths,
			    .page = out,
			    .from = from,
			    .last = last,
			    .revision = from->rev.main,
			    .announced = resumes,
			    .deltas = {.m = m, .paths = paths, .cache = deltas}};

	ASSERT(from != &out->cursor);
	page_clear(out);
	if (resumes && (from->rev.main <= after || from->rev.main > last))
		return -ENODATA;
	scan_records(&r, resumes ? from->rev : (struct rev){after + 1, 0}, history_record);
	tdestroy(r.first_names, free);
	return finish(&r);
}

/* Sets r->base to the last revision that changes the mirror's paths. Fails on a long history. */
static void note_change(void *ctx, const struct mvcc_event *e)
{
	struct reading *r = ctx;

	r->revision = e->rev.main;
	if (++r->work > HISTORY_WORK_MAX)
		r->error = -ENODATA;
	else if (e->rev.main <= r->last && concerns_mirror(r, e))
		r->base = e->rev.main;
}

/* Finds the last revision in (after, last] that concerns the paths, or else `after`. */
int page_last_change(struct mvcc *m, const struct mirror_paths *paths, uint64_t after,
		     uint64_t last, uint64_t *out)
{
	struct reading r = {.m = m, .paths = paths, .base = after, .last = last};

	scan_records(&r, (struct rev){after + 1, 0}, note_change);
	if (!r.error)
		*out = r.base;
	return finish(&r);
}

/* --- jumps --- */

/* Ends a full page, with a cursor from which the next request resumes. */
static void end_within_jump(struct reading *r, struct span key, uint32_t part)
{
	struct page *p = r->page;

	writer_set(&p->key, key.data, key.size);
	p->cursor = (struct feed_cursor){
		.rev = {r->last, 0}, .key = {p->key.data, p->key.size}, .part = part};
	r->over = p->more = true;
}

/* Returns true if the jump has already sent this file under another hard link. Only the file's
 * first current name is tried, because the store lists no hard links of the past. */
static bool is_repeated_in_jump(struct reading *r, const struct record *file)
{
	struct mvcc_list names = {0};
	struct record other = {0};

	mvcc_names_of(r->m, file->ino, &names);
	for (size_t i = 0; i < names.count; i++) {
		const struct span key = {names.names[i].name, strlen(names.names[i].name)};
		if (paths_place(r->paths, key) != PATH_INSIDE)
			continue;
		if (span_compare(key, file->key) < 0)
			mvcc_get(r->m, key, r->last, &other);
		break;
	}
	const bool repeated = other.ino == file->ino && other.stored.main == file->stored.main;
	record_done(&other);
	mvcc_list_done(&names);
	return repeated;
}

/* Adds a file to a jump's page: in full, or only as a checksum if the mirror has it. The root and
 * the ancestors of the paths always go in full, because a mirror stores its own records for them.
 * Returns false if the page is full. */
static bool add_state(struct reading *r, const struct record *stored, uint32_t *part)
{
	struct item file = {.type = ITEM_RECORD,
			    .record = item_view(r->paths, stored, &r->page->scratch)};
	/* Assumes that the mirror has the old blocks of this file. If the key named another file at
	 * the mirror's revision, the mirror notices that by the checksum. */
	struct known known = {.revision = r->base,
			      .blocks = stored->created.main <= r->base ? UINT32_MAX : 0};

	ASSERT(paths_place(r->paths, stored->key) != PATH_OUTSIDE);
	if (*part == 0) {
		if (is_full(r) || r->work > JUMP_WORK_MAX)
			return false;
		r->work += 1 + record_blocks(stored);
		r->error = item_digest(r->m, &file.record, DIGEST_TRUST_BLOCKS, &file.digest);
		known.linked = stored->nlink > 1 && record_blocks(stored) > 0 &&
			       is_repeated_in_jump(r, stored);
	}
	if (*part > 0 || stored->stored.main > r->base || stored->key.size == 0 ||
	    paths_place(r->paths, stored->key) == PATH_ABOVE)
		return add_file(r, &file, known, part);
	file.type = ITEM_SAME;
	item_encode(&r->page->items, &file);
	return true;
}

/* Adds a record to a jump's page if the mirror may see it. Returns nonzero to stop the scan. */
static int jump_record(void *ctx, const struct record *stored)
{
	struct reading *r = ctx;
	const enum path_place place = paths_place(r->paths, stored->key);
	uint32_t part = span_equal(stored->key, r->from->key) ? r->from->part : 0;

	if (place == PATH_OUTSIDE || (place == PATH_ABOVE && !S_ISDIR(stored->mode)))
		return 0;
	if (!add_state(r, stored, &part))
		end_within_jump(r, stored->key, part);
	return r->over || r->error;
}

/* Reads the state at revision from->rev.main. `base` is the mirror's revision, or 0 for none. */
int page_jump(struct mvcc *m, const struct mirror_paths *paths, uint64_t base,
	      const struct feed_cursor *from, struct page *out)
{
	struct reading r = {.m = m,
			    .paths = paths,
			    .page = out,
			    .from = from,
			    .base = base,
			    .last = from->rev.main};
	struct key_range ranges[2];
	struct span at = from->key;
	struct record root = {0};

	ASSERT(from != &out->cursor);
	/* The store takes 0 for its newest revision, which can change between two reads. */
	ASSERT(r.last != 0);
	page_clear(out);
	if (at.size == 0 && !(r.error = mvcc_get(m, at, r.last, &root)))
		jump_record(&r, &root);
	record_done(&root);
	/* Two buffers alternate, because `at` points into the previous range. */
	for (int i = 0; !r.over && !r.error && paths_range(paths, at, &ranges[i]); i = !i) {
		const struct span start = {ranges[i].start, ranges[i].start_size};
		at = (struct span){ranges[i].end, ranges[i].end_size};
		int error = mvcc_range(m, start, at, r.last, 0, jump_record, &r);
		r.error = r.error ? r.error : error;
		r.over |= at.size == 0;
	}
	/* A jump of several pages may have read the whole store, so shrink the resident set. */
	if (from->key.size > 0 && !out->more)
		mvcc_release_pages(m);
	return finish(&r);
}
