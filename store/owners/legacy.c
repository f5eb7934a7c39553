/* legacy.c: an ACL is a u32 version, and then entries of: u16 tag, u16 rights, u32 ID. */
#include "store/owners/legacy.h"

#include "store/command/acl.h"
#include "store/command/command.h"
#include "store/command/tree.h"
#include "store/mvcc/copy.h"

#include <errno.h>
#include <linux/posix_acl.h>
#include <string.h>

#define ACL_ENTRY_BYTES 8u
#define ID_BYTES 4u
/* A revision begins with the event of a rename or link, so a search reads only this many. */
#define EVENTS_MAX 256u
/* A cluster stores fewer records than this while its members start. */
#define FIRST_RECORDS_MAX 1024u

bool id_place_next_in_acl(struct span acl, struct id_place *at)
{
	while ((at->offset += ACL_ENTRY_BYTES) + ID_BYTES <= acl.size) {
		struct reader r = reader_over((const char *)acl.data + at->offset - ID_BYTES,
					      ACL_ENTRY_BYTES);
		const uint16_t tag = (uint16_t)reader_u32(&r);
		at->id = reader_u32(&r);
		at->kind = tag == ACL_USER ? ACCOUNT_USER : ACCOUNT_GROUP;
		if (tag == ACL_USER || tag == ACL_GROUP)
			return true;
	}
	return false;
}

struct span id_part_acl(const struct record *r, enum id_part part)
{
	struct span acl = {0};

	xattrs_find(r->xattrs, span_of_string(part == PART_ACCESS_ACL ? ACL_ACCESS : ACL_DEFAULT),
		    &acl);
	return acl;
}

bool id_place_next(const struct record *r, struct id_place *at)
{
	if (at->part == PART_NONE) {
		*at = (struct id_place){.part = PART_OWNER, .kind = ACCOUNT_USER, .id = r->uid};
		return true;
	}
	if (at->part == PART_OWNER) {
		*at = (struct id_place){.part = PART_GROUP, .kind = ACCOUNT_GROUP, .id = r->gid};
		return true;
	}
	while (at->part == PART_GROUP || !id_place_next_in_acl(id_part_acl(r, at->part), at)) {
		if (at->part == PART_DEFAULT_ACL)
			return false;
		*at = (struct id_place){.part = at->part + 1};
	}
	return true;
}

static bool has_id(const struct record *r, const struct id_place *wanted)
{
	for (struct id_place at = {0}; id_place_next(r, &at);)
		if (at.part == wanted->part && at.kind == wanted->kind && at.id == wanted->id)
			return true;
	return false;
}

bool legacy_has_any(const struct record *r, const struct id_set *ids)
{
	for (struct id_place at = {0}; id_place_next(r, &at);)
		if (id_set_has(ids, at.kind, at.id))
			return true;
	return false;
}

struct survey {
	struct mvcc *m;
	uint32_t records;
	bool found; /* True if a record has an ID that can be translated, or is unreadable. */
};

static void survey_record(void *ctx, const struct mvcc_event *e)
{
	struct survey *s = ctx;
	struct record r = {0};

	s->records++;
	if (s->found || e->type != MVCC_EVENT_PUT)
		return;
	s->found = mvcc_get_stored(s->m, e->rev, &r) != 0;
	for (struct id_place at = {0}; !s->found && id_place_next(&r, &at);)
		s->found = id_is_translated(at.id);
	record_done(&r);
}

bool legacy_is_absent(struct mvcc *m)
{
	const uint64_t revision = mvcc_revision(m);
	struct survey s = {.m = m};
	struct rev from = {.main = 1};

	if (revision <= 1) /* The root directory belongs to the user of the first daemon. */
		return true;
	if (revision > FIRST_RECORDS_MAX)
		return false;
	/* A batch also ends where the write buffers begin. */
	while (from.main <= revision && s.records <= FIRST_RECORDS_MAX)
		if (mvcc_records(m, &from, FIRST_RECORDS_MAX, survey_record, &s) != 0 || s.found)
			return false;
	return s.records <= FIRST_RECORDS_MAX;
}

/* The order counts, because a conversion can swap two entries of an ACL. */
static bool have_same_ids(const struct record *a, const struct record *b)
{
	struct id_place x = {0}, y = {0};

	while (id_place_next(a, &x))
		if (!id_place_next(b, &y) || x.part != y.part || x.kind != y.kind || x.id != y.id)
			return false;
	return !id_place_next(b, &y);
}

int legacy_is_ambiguous(struct mvcc *m, const struct record *r, uint64_t settled)
{
	struct record then = {0};
	const int error = mvcc_get(m, r->key, settled, &then);
	const bool kept = !error && then.ino == r->ino && have_same_ids(&then, r);

	record_done(&then);
	if (error == -ENODATA) /* `r` is still readable, so it has outlasted that revision. */
		return 0;
	return error && error != -ENOENT ? error : !kept;
}

/* The search for the version of a file before `revision`. */
struct search {
	struct mvcc *m;
	const struct record *later;
	uint64_t revision;
	struct record found;
	int error; /* -ENOENT until the search has a result. */
};

static void search_at(struct search *s, struct span key)
{
	if (s->error != -ENOENT)
		return;
	s->error = mvcc_get(s->m, key, s->revision - 1, &s->found);
	if (!s->error && s->found.ino != s->later->ino) {
		record_done(&s->found);
		s->error = -ENOENT;
	}
}

/* Tries the name that the file had if this event has moved, exchanged or linked it. */
static void search_event(void *ctx, const struct mvcc_event *e)
{
	struct search *s = ctx;
	const struct span key = s->later->key;
	struct writer old = {0};

	if (e->rev.main != s->revision)
		return;
	writer_raw(&old, e->key.data, e->key.size);
	if (e->type == MVCC_EVENT_RENAME && tree_has(e->to, key))
		writer_raw(&old, (const char *)key.data + e->to.size, key.size - e->to.size);
	if (e->type == MVCC_EVENT_RENAME || e->ino == s->later->ino || !e->created)
		search_at(s, span_of_writer(&old));
	writer_free(&old);
}

/* Reads the version before `later`. Returns -ENOENT if there is none, and -ENODATA if unknown. */
static int read_previous(struct mvcc *m, const struct record *later, struct record *out)
{
	struct search s = {
		.m = m, .later = later, .revision = later->stored.main, .error = -ENOENT};
	struct rev from = {.main = s.revision};

	if (s.revision <= 1)
		return -ENOENT;
	search_at(&s, later->key);
	const int error =
		s.error == -ENOENT ? mvcc_events(m, &from, EVENTS_MAX, search_event, &s) : 0;
	*out = s.found;
	return s.error == -ENOENT && error ? error : s.error;
}

static int read_origin(struct mvcc *m, uint64_t revision, struct id_origin *out)
{
	struct mvcc_commit commit;
	struct author author;
	const int error = mvcc_commit_of(m, revision, &commit);

	*out = (struct id_origin){.revision = revision};
	if (error || commit.author_size == 0)
		return error;
	struct reader r = reader_over(commit.author, commit.author_size);
	author_decode(&r, &author);
	memcpy(out->node, author.node, sizeof(out->node));
	out->converted = author.uid == AUTHOR_NOBODY && strcmp(commit.message, LEGACY_MESSAGE) == 0;
	return 0;
}

int legacy_trace(struct mvcc *m, const struct record *r, const struct id_place *at,
		 struct id_origin *out)
{
	struct record version = {0};
	int error = read_origin(m, r->stored.main, out);

	for (const struct record *later = r; !error && !out->converted; later = &version) {
		struct record older = {0};
		error = read_previous(m, later, &older);
		record_done(&version);
		version = older;
		if (error || !has_id(&version, at))
			break;
		error = read_origin(m, version.stored.main, out);
	}
	record_done(&version);
	if (error == -ENODATA)
		out->node[0] = '\0';
	return error == -ENOENT || error == -ENODATA ? 0 : error;
}
