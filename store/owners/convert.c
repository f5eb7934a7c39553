/* convert.c: each member has recorded its accounts when it switched, so any member can tell what a
 * number meant to the one that set it. All IDs of a file change in one step. Otherwise the entries
 * of an ACL that two members have set could not be told apart. */
#include "store/owners/convert.h"

#include "base/crc32c.h"
#include "store/command/tree.h"
#include "store/config.h"
#include "store/owners/id_map.h"
#include "store/owners/legacy.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define BATCH_NAMES_MAX 256u
#define BATCH_BYTES_MAX (128u << 10)

struct switched {
	const struct account *entry;
	struct id_map *map;
};

struct conversion {
	struct mvcc *m;
	const struct accounts *table;
	struct switched members[STORE_MEMBERS_MAX];
	size_t members_count;
	bool repeated; /* True if another member has completed a conversion. */
	struct writer batch;
	uint32_t batch_names;
	struct writer next_key;
	struct convert_counts counts;
};

uint32_t convert_checksum(const struct record *r)
{
	struct writer w = {0};

	writer_u32(&w, r->uid);
	writer_u32(&w, r->gid);
	writer_raw(&w, r->xattrs.data, r->xattrs.size);
	const uint32_t sum = crc32c(0, w.data, w.size);
	writer_free(&w);
	return sum;
}

static int load_member(struct conversion *v, const struct account *entry)
{
	char name[sizeof(ACCOUNTS_OF_MEMBER) + ACCOUNT_NAME_MAX];
	struct writer value = {0};

	snprintf(name, sizeof(name), ACCOUNTS_OF_MEMBER "%.*s", (int)entry->name.size,
		 (const char *)entry->name.data);
	const int error = accounts_read_meta(v->m, name, &value);
	struct accounts *local =
		value.size ? accounts_decode(span_suffix(span_of_writer(&value), 1)) : NULL;
	if (local && v->members_count < STORE_MEMBERS_MAX)
		v->members[v->members_count++] =
			(struct switched){entry, id_map_new(v->table, local, value.data[0])};
	accounts_free(local);
	writer_free(&value);
	return error;
}

/* Without a known writer, a number goes to the only account that the members mean by it. */
static uint32_t guess_id(struct conversion *v, const struct id_place *at)
{
	uint32_t meant = 0;

	for (const struct switched *s = v->members; s < v->members + v->members_count; s++) {
		if (!id_map_has_name(s->map, at->kind, at->id))
			continue;
		const uint32_t id = id_map_to_cluster(s->map, at->kind, at->id);
		if (meant && id != meant) {
			v->counts.undecided++;
			return ID_UNDECIDED + at->id;
		}
		meant = id;
	}
	return meant ? meant : at->id;
}

static uint32_t decide_id(struct conversion *v, const struct id_place *at,
			  const struct id_origin *origin)
{
	if (origin->converted)
		return at->id;
	for (const struct switched *s = v->members; s < v->members + v->members_count; s++)
		if (span_is(s->entry->name, origin->node))
			return origin->revision <= s->entry->number
				       ? id_map_to_cluster(s->map, at->kind, at->id)
				       : at->id;
	/* The first conversion may have known a writer that has been compacted since. */
	if (v->repeated || origin->revision > accounts_revision(v->table, ACCOUNT_START))
		return at->id;
	return guess_id(v, at);
}

/* Returns the position of an ID in a file's item, whose xattrs begin at `xattrs_offset`. */
static size_t offset_in_item(const struct record *r, const struct id_place *at,
			     size_t xattrs_offset)
{
	if (at->part <= PART_GROUP)
		return xattrs_offset - (at->part == PART_OWNER ? 3 : 2) * sizeof(uint32_t);
	const char *acl = id_part_acl(r, at->part).data;
	return xattrs_offset + (size_t)(acl - (const char *)r->xattrs.data) + at->offset;
}

/* Adds a file to the batch if one of its IDs changes. */
static int convert_record(struct conversion *v, const struct record *r)
{
	const size_t start = v->batch.size;
	bool changes = false;

	writer_u64(&v->batch, r->ino);
	writer_u32(&v->batch, convert_checksum(r));
	writer_u32(&v->batch, r->uid);
	writer_u32(&v->batch, r->gid);
	writer_bytes(&v->batch, r->xattrs.data, r->xattrs.size);
	const size_t xattrs_offset = v->batch.size - r->xattrs.size;
	for (struct id_place at = {0}; id_place_next(r, &at);) {
		struct id_origin origin;
		if (!id_set_has(&v->table->disputed, at.kind, at.id))
			continue;
		const int error = legacy_trace(v->m, r, &at, &origin);
		if (error)
			return error;
		const uint32_t id = decide_id(v, &at, &origin);
		writer_patch_u32(&v->batch, offset_in_item(r, &at, xattrs_offset), id);
		changes |= id != at.id;
	}
	if (!changes)
		v->batch.size = start;
	v->counts.files += changes;
	v->batch_names += changes * (S_ISDIR(r->mode) ? 1 : r->nlink);
	return 0;
}

/* Of a file's hard links, only the first is converted. The others follow. */
static bool is_further_link(struct mvcc *m, const struct record *r)
{
	char key[MVCC_KEY_MAX];
	const int size = S_ISDIR(r->mode) || r->nlink == 1 ? -1 : mvcc_key_of(m, r->ino, key);

	return size >= 0 && !span_equal(r->key, (struct span){key, (size_t)size});
}

/* Returns 1 to interrupt the scan when the batch is full. */
static int visit_record(void *ctx, const struct record *r)
{
	struct conversion *v = ctx;

	if (v->batch_names >= BATCH_NAMES_MAX || v->batch.size >= BATCH_BYTES_MAX) {
		writer_set(&v->next_key, r->key.data, r->key.size);
		return 1;
	}
	if (!legacy_has_any(r, &v->table->disputed) || is_further_link(v->m, r))
		return 0;
	return convert_record(v, r);
}

static int convert_batches(struct conversion *v, convert_submit *submit, void *ctx)
{
	struct writer from = {0};
	int error;

	do {
		writer_set(&from, v->next_key.data, v->next_key.size);
		writer_clear(&v->next_key);
		writer_clear(&v->batch);
		v->batch_names = 0;
		error = tree_each(v->m, span_of_string(""), span_of_writer(&from), MVCC_NEWEST,
				  visit_record, v);
		struct command c = {.type = COMMAND_CONVERT_OWNERS,
				    .author = {.known = true, .uid = AUTHOR_NOBODY},
				    .value = span_of_writer(&v->batch)};
		if (error >= 0)
			error = c.value.size ? submit(ctx, &c) : 0;
	} while (!error && v->next_key.size > 0);
	writer_free(&from);
	return error;
}

int convert_files(struct mvcc *m, const struct accounts *table, convert_submit *submit, void *ctx,
		  struct convert_counts *out)
{
	struct conversion v = {.m = m, .table = table};
	bool disputes = false;
	int error = 0;

	for (const struct account *a = table->all; a < table->all + table->count && !error; a++) {
		v.repeated |= a->kind == ACCOUNT_CONVERTED;
		disputes |= a->kind >= ACCOUNT_DISPUTED_USER;
		if (a->kind == ACCOUNT_SWITCHED)
			error = load_member(&v, a);
	}
	if (!error && disputes)
		error = convert_batches(&v, submit, ctx);
	for (size_t i = 0; i < v.members_count; i++)
		id_map_free(v.members[i].map);
	writer_free(&v.batch);
	writer_free(&v.next_key);
	*out = v.counts;
	return error;
}
