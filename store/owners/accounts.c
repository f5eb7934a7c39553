/* accounts.c: encodes and searches lists of accounts. The table is the metadata value "accounts".
 * Its stamp has a value of its own, because mounts and the feed poll that. */
#include "store/owners/accounts.h"

#include "base/alloc.h"
#include "base/crc32c.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TABLE_META "accounts"
#define STAMP_META "accounts-stamp"
#define EXPECTED_META "accounts-expected"
#define MEMBER_META "accounts/"
#define MEMBER_META_BYTES (sizeof(MEMBER_META) + ACCOUNT_NAME_MAX)
#define ENTRY_BYTES_MIN 3u

void id_set_add(struct id_set *s, enum account_kind kind, uint64_t id)
{
	if (id_is_translated(id))
		s->bits[kind][id / 8] |= (uint8_t)(1 << id % 8);
}

void accounts_add(struct writer *list, enum account_kind kind, uint64_t number, struct span name)
{
	writer_u8(list, (uint8_t)kind);
	writer_varint(list, number);
	writer_varint(list, name.size);
	writer_raw(list, name.data, name.size);
}

static int by_name(const void *a, const void *b)
{
	const struct account *x = a, *y = b;

	if (x->kind != y->kind)
		return x->kind < y->kind ? -1 : 1;
	return span_compare(x->name, y->name);
}

static int by_name_and_position(const void *a, const void *b)
{
	const char *x = ((const struct account *)a)->name.data;
	const char *y = ((const struct account *)b)->name.data;
	const int order = by_name(a, b);

	return order ? order : (x > y) - (x < y);
}

static void summarize(struct accounts *a, const struct account *one)
{
	if (one->kind <= ACCOUNT_GROUP) {
		id_set_add(&a->numbers, one->kind, one->number);
	} else if (one->kind == ACCOUNT_MEMBER) {
		a->start = a->settled = one->number;
	} else if (one->kind == ACCOUNT_CONVERTED) {
		a->is_converted = true;
	} else if (one->kind == ACCOUNT_RECORDED && one->number == OWNERS_BY_NUMBER) {
		memset(&a->disputed, 0xff, sizeof(a->disputed));
		a->has_disputes = true;
	} else if (one->kind == ACCOUNT_SETTLED) {
		a->settled = one->number;
	} else if (one->kind == ACCOUNT_LOST) {
		memset(&a->numbers, 0xff, sizeof(a->numbers));
		a->start = 1;
		a->spare = one->number;
	} else if (one->kind >= ACCOUNT_DISPUTED_USER) {
		id_set_add(&a->disputed, one->kind - ACCOUNT_DISPUTED_USER, one->number);
		a->has_disputes = true;
	}
}

struct accounts *accounts_decode(struct span list)
{
	struct accounts *a = xcalloc(1, sizeof(*a));
	size_t count = 0;

	a->spare = ID_SPARE;
	writer_raw(&a->bytes, list.data, list.size);
	a->all = xcalloc(list.size / ENTRY_BYTES_MIN + 1, sizeof(*a->all));
	for (struct reader r = reader_over(a->bytes.data, list.size); reader_left(&r) > 0;) {
		struct account *one = &a->all[count++];
		one->kind = reader_u8(&r);
		one->number = reader_varint(&r);
		one->name = reader_raw(&r, reader_varint(&r));
		if (r.failed || one->kind >= ACCOUNT_KINDS || one->name.size > ACCOUNT_NAME_MAX) {
			accounts_free(a);
			return NULL;
		}
	}
	qsort(a->all, count, sizeof(*a->all), by_name_and_position);
	for (size_t i = 0; i < count; i++) {
		if (a->count > 0 && by_name(&a->all[a->count - 1], &a->all[i]) == 0)
			continue;
		summarize(a, &a->all[i]);
		a->all[a->count++] = a->all[i];
	}
	return a;
}

void accounts_free(struct accounts *a)
{
	if (!a)
		return;
	writer_free(&a->bytes);
	free(a->all);
	free(a);
}

struct account *accounts_find(const struct accounts *a, enum account_kind kind, struct span name)
{
	const struct account key = {.kind = kind, .name = name};

	return bsearch(&key, a->all, a->count, sizeof(key), by_name);
}

bool accounts_all_members_have(const struct accounts *table, enum account_kind kind)
{
	for (const struct account *a = table->all; a < table->all + table->count; a++)
		if (a->kind == ACCOUNT_MEMBER && !accounts_find(table, kind, a->name))
			return false;
	return true;
}

bool accounts_are_mixed(const struct accounts *table, struct span node, uint64_t revision)
{
	if (accounts_find(table, ACCOUNT_MEMBER, node))
		return !accounts_find(table, ACCOUNT_CONVERTED, node);
	return table->start && table->has_disputes &&
	       (!table->is_converted || revision < table->settled);
}

void accounts_missing(const struct accounts *table, const struct accounts *wanted,
		      struct writer *out)
{
	for (const struct account *a = wanted->all; a < wanted->all + wanted->count; a++)
		if (out->size < ACCOUNTS_COMMAND_BYTES_MAX &&
		    !(table && accounts_find(table, a->kind, a->name)))
			accounts_add(out, a->kind, a->number, a->name);
}

/* Gets the number that a metadata value holds, or 0 if there is none. */
static int load_number(struct mvcc *m, const char *name, uint64_t *out)
{
	void *value = NULL;
	size_t size = 0;
	const int error = mvcc_get_meta(m, span_of_string(name), &value, &size);
	struct reader r = reader_over(value, size);

	*out = reader_u64(&r);
	free(value);
	return error == -ENOENT ? 0 : error;
}

static void store_number(struct mvcc *m, const char *name, uint64_t number)
{
	struct writer value = {0};

	writer_u64(&value, number);
	mvcc_put_meta(m, span_of_string(name), span_of_writer(&value));
	writer_free(&value);
}

static int load_list(struct mvcc *m, struct span name, struct accounts **out)
{
	void *value = NULL;
	size_t size = 0;
	const int error = mvcc_get_meta(m, name, &value, &size);

	if (error && error != -ENOENT)
		return error;
	struct accounts *list = accounts_decode((struct span){value, size});
	free(value);
	if (list)
		*out = list;
	return list ? 0 : -EBADMSG;
}

int accounts_load(struct mvcc *m, struct accounts **out)
{
	return load_list(m, span_of_string(TABLE_META), out);
}

uint64_t accounts_stamp_of(struct span table)
{
	return table.size ? (uint64_t)table.size << 32 | crc32c(0, table.data, table.size) : 0;
}

void accounts_store(struct mvcc *m, struct span table)
{
	mvcc_put_meta(m, span_of_string(TABLE_META), table);
	store_number(m, STAMP_META, accounts_stamp_of(table));
}

int accounts_stamp(struct mvcc *m, uint64_t *out)
{
	return load_number(m, STAMP_META, out);
}

static struct span member_meta(struct span member, char name[MEMBER_META_BYTES])
{
	snprintf(name, MEMBER_META_BYTES, MEMBER_META "%.*s", (int)member.size,
		 (const char *)member.data);
	return span_of_string(name);
}

int accounts_load_member(struct mvcc *m, struct span member, struct accounts **out)
{
	return load_list(m, member_meta(member, (char[MEMBER_META_BYTES]){0}), out);
}

void accounts_store_member(struct mvcc *m, struct span member, struct span list)
{
	mvcc_put_meta(m, member_meta(member, (char[MEMBER_META_BYTES]){0}), list);
}

void accounts_expect_members(struct mvcc *m, uint8_t count)
{
	if (count > 1 && count > accounts_expected_members(m))
		store_number(m, EXPECTED_META, count);
}

uint8_t accounts_expected_members(struct mvcc *m)
{
	uint64_t count;

	load_number(m, EXPECTED_META, &count);
	return (uint8_t)count;
}
