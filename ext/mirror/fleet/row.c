/* Encodes and compares the rows of the table of mirrors. A row's level is the number of hops to its
 * mirror. Integers are little-endian, and `text` has a u32 length prefix. A FEED_REPORT holds only
 * rows.
 *
 *   page  u64 revision, u32 next, u8 flags (1 of_mirror, 2 unused), rows up to the end
 *   row   u64 id, u64 sequence, u64 revision, u64 reached, u32 age_ms, u8 level,
 *         u8 flags (1 old_key, 2 refused, 4 copies), text name, text version, text label,
 *         a u64 stamp for each component of the label,
 *         and with the flag 4: u64 copies_sequence, text copies (copy_report.c)
 *
 * In a valid row, the flags are known, revisions are below FEED_NUMBER_MAX, and the level is from 1
 * to FLEET_LEVEL_MAX. Texts are printable words. A label has 1 to LABEL_DEPTH_MAX components, and
 * none is empty. */
#include "ext/mirror/fleet/row.h"

#include "base/crc32c.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define ROW_OLD_KEY 1u
#define ROW_REFUSED 2u
#define ROW_COPIES 4u
#define PAGE_OF_MIRROR 1u
#define PAGE_UNUSED 2u
#define MILLISECOND_NS INT64_C(1000000)

_Static_assert(50 + STORE_NAME_MAX + FEED_VERSION_BYTES + LABEL_BYTES + 8 * LABEL_DEPTH_MAX <=
		       FLEET_ROW_BYTES_MAX,
	       "the largest row fits");

bool fleet_row_is_silent(const struct fleet_row *row)
{
	return row->age_ns >= FLEET_SILENT_NS + (row->level - 1) * FLEET_REFRESH_NS;
}

/* A lower sequence number normally marks a replay or a late report. But a mirror also starts at a
 * lower number after its clock was set back. So after a long silence, the later contact counts. */
bool fleet_row_is_newer(const struct fleet_row *a, const struct fleet_row *b)
{
	if (a->sender.sequence != b->sender.sequence &&
	    llabs(a->age_ns - b->age_ns) >= FLEET_SILENT_NS)
		return a->age_ns < b->age_ns;
	return a->sender.sequence > b->sender.sequence;
}

uint64_t fleet_row_lag(const struct fleet_row *row, uint64_t revision)
{
	return revision > row->reached ? revision - row->reached : 0;
}

/* Returns the number of components of a label, or 0 if one of them is empty. */
static unsigned row_label_depth(const char *name)
{
	for (unsigned depth = 1;; depth++) {
		size_t size = strcspn(name, "/");
		if (size == 0)
			return 0;
		if (name[size] == '\0')
			return depth;
		name += size + 1;
	}
}

void fleet_row_encode(struct writer *w, const struct fleet_row *row)
{
	writer_u64(w, row->sender.id);
	writer_u64(w, row->sender.sequence);
	writer_u64(w, row->sender.revision);
	writer_u64(w, row->reached);
	writer_u32(w, (uint32_t)MIN(row->age_ns / MILLISECOND_NS, UINT32_MAX));
	writer_u8(w, row->level);
	writer_u8(w, (row->old_key ? ROW_OLD_KEY : 0) | (row->refused ? ROW_REFUSED : 0) |
			     (row->copies_sequence ? ROW_COPIES : 0));
	writer_string(w, row->sender.name);
	writer_string(w, row->sender.version);
	writer_string(w, row->label.name);
	for (unsigned i = 0; i < MIN(row_label_depth(row->label.name), LABEL_DEPTH_MAX); i++)
		writer_u64(w, row->label.stamps[i]);
	if (row->copies_sequence) {
		writer_u64(w, row->copies_sequence);
		writer_bytes(w, row->copies.data, row->copies.size);
	}
}

static void row_decode_label(struct reader *r, struct label *out)
{
	feed_word_decode(r, out->name, sizeof(out->name));
	const unsigned depth = r->failed ? 0 : row_label_depth(out->name);
	if (depth == 0 || depth > LABEL_DEPTH_MAX)
		reader_fail(r);
	for (unsigned i = 0; i < depth && !r->failed; i++)
		out->stamps[i] = reader_u64(r);
}

bool fleet_row_next(struct reader *r, struct fleet_row *out)
{
	if (r->failed || reader_left(r) == 0)
		return false;
	*out = (struct fleet_row){.sender.id = reader_u64(r)};
	out->sender.sequence = reader_u64(r);
	out->sender.revision = reader_u64(r);
	out->reached = reader_u64(r);
	out->age_ns = reader_u32(r) * MILLISECOND_NS;
	out->level = reader_u8(r);
	const uint8_t flags = reader_u8(r);
	out->old_key = flags & ROW_OLD_KEY;
	out->refused = flags & ROW_REFUSED;
	feed_word_decode(r, out->sender.name, sizeof(out->sender.name));
	feed_word_decode(r, out->sender.version, sizeof(out->sender.version));
	row_decode_label(r, &out->label);
	if (flags & ROW_COPIES) {
		out->copies_sequence = reader_u64(r);
		out->copies = reader_bytes(r, COPY_REPORTS_BYTES_MAX);
		if (out->copies_sequence == 0)
			reader_fail(r);
	}
	if (flags > (ROW_OLD_KEY | ROW_REFUSED | ROW_COPIES) || out->level == 0 ||
	    out->level > FLEET_LEVEL_MAX ||
	    MAX(out->sender.revision, out->reached) >= FEED_NUMBER_MAX)
		reader_fail(r);
	return !r->failed;
}

/* Returns a cursor that asks a member for fresh reports, with a hash that detects a change. */
uint32_t fleet_cursor_of(const struct copy_reports *all)
{
	return FLEET_CURSOR_FRESH | crc32c(1, all->bytes, all->size) >> 2 | 1;
}

void fleet_page_encode(struct writer *w, const struct fleet_page *page)
{
	writer_u64(w, page->revision);
	writer_u32(w, page->next);
	writer_u8(w, (page->of_mirror ? PAGE_OF_MIRROR : 0) | (page->unused ? PAGE_UNUSED : 0));
	writer_raw(w, page->rows.data, page->rows.size);
}

int fleet_page_decode(struct span bytes, struct fleet_page *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct fleet_page page = {.revision = reader_u64(&r)};
	struct fleet_row row;

	page.next = reader_u32(&r);
	const uint8_t flags = reader_u8(&r);
	page.of_mirror = flags & PAGE_OF_MIRROR;
	page.unused = flags & PAGE_UNUSED;
	page.rows = reader_raw(&r, reader_left(&r));
	struct reader rows = reader_over(page.rows.data, page.rows.size);
	while (fleet_row_next(&rows, &row))
		;
	if (!reader_done(&r) || !reader_done(&rows) || flags > (PAGE_OF_MIRROR | PAGE_UNUSED))
		return -EBADMSG;
	*out = page;
	return 0;
}
