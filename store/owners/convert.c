/* convert.c: all members have recorded their accounts before the start, so any of them can tell
 * what a number meant to the one that set it, even if that is down. All IDs of a file change in one
 * step. Otherwise the entries of an ACL that two members have set could not be told apart. */
#include "store/owners/convert.h"

#include "base/crc32c.h"
#include "store/command/tree.h"
#include "store/config.h"
#include "store/owners/id_map.h"
#include "store/owners/legacy.h"

#include <sys/stat.h>

#define BATCH_NAMES_MAX 256u
#define BATCH_BYTES_MAX (128u << 10)

struct writing_member {
	struct span name;
	uint64_t switched; /* Its changes up to this revision have local IDs. */
	struct id_map *map;
};

struct conversion {
	struct mvcc *m;
	const struct accounts *table;
	struct writing_member members[STORE_MEMBERS_MAX];
	size_t members_count;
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

/* Only a cluster that had nothing to convert can have a member without recorded accounts. */
static int load_member(struct conversion *v, struct span name)
{
	const struct account *recorded = accounts_find(v->table, ACCOUNT_RECORDED, name);
	const struct account *switched = accounts_find(v->table, ACCOUNT_SWITCHED, name);
	struct accounts *local;

	if (!recorded || v->members_count == STORE_MEMBERS_MAX)
		return 0;
	const int error = accounts_load_member(v->m, name, &local);
	if (error)
		return error;
	v->members[v->members_count++] =
		(struct writing_member){name, switched ? switched->number : UINT64_MAX,
					id_map_new(v->table, local, recorded->number)};
	accounts_free(local);
	return 0;
}

/* Without a known writer, a number goes to the only account that the members mean by it. */
static uint32_t guess_id(struct conversion *v, const struct id_place *at)
{
	uint32_t meant = 0;

	for (const struct writing_member *s = v->members; s < v->members + v->members_count; s++) {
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
	for (const struct writing_member *s = v->members; s < v->members + v->members_count; s++)
		if (span_is(s->name, origin->node))
			return origin->revision <= s->switched
				       ? id_map_to_cluster(s->map, at->kind, at->id)
				       : at->id;
	/* A member that has not recorded its accounts yet will convert its own IDs. */
	if (accounts_find(v->table, ACCOUNT_MEMBER, span_of_string(origin->node)))
		return at->id;
	/* The first conversion may have known a writer that has been compacted since. */
	if (v->table->is_converted || origin->revision > v->table->start)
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
	int error = 0;

	for (const struct account *a = table->all; a < table->all + table->count && !error; a++)
		if (a->kind == ACCOUNT_MEMBER)
			error = load_member(&v, a->name);
	if (!error && table->has_disputes)
		error = convert_batches(&v, submit, ctx);
	for (size_t i = 0; i < v.members_count; i++)
		id_map_free(v.members[i].map);
	writer_free(&v.batch);
	writer_free(&v.next_key);
	*out = v.counts;
	return error;
}
