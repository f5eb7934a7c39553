/* accounts.c: encodes and searches lists of accounts. The table is the metadata value "accounts".
 * Its stamp has a value of its own, because mounts and the feed poll that. */
#include "store/owners/accounts.h"

#include "base/alloc.h"
#include "base/crc32c.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define TABLE_META "accounts"
#define STAMP_META "accounts-stamp"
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
	if (x->kind >= ACCOUNT_DISPUTED_USER) /* These have no name. */
		return (x->number > y->number) - (x->number < y->number);
	return span_compare(x->name, y->name);
}

static int by_name_and_position(const void *a, const void *b)
{
	const char *x = ((const struct account *)a)->name.data;
	const char *y = ((const struct account *)b)->name.data;
	const int order = by_name(a, b);

	return order ? order : (x > y) - (x < y);
}

static void note_number(struct accounts *a, const struct account *one)
{
	const enum account_kind kind =
		one->kind == ACCOUNT_DISPUTED_USER ? ACCOUNT_USER : ACCOUNT_GROUP;

	if (one->kind <= ACCOUNT_GROUP)
		id_set_add(&a->numbers, one->kind, one->number);
	else if (one->kind == ACCOUNT_LOST)
		memset(&a->numbers, 0xff, sizeof(a->numbers));
	else if (one->kind >= ACCOUNT_DISPUTED_USER && one->number == 0)
		memset(a->disputed.bits[kind], 0xff, sizeof(a->disputed.bits[kind]));
	else if (one->kind >= ACCOUNT_DISPUTED_USER)
		id_set_add(&a->disputed, kind, one->number);
}

struct accounts *accounts_decode(struct span list)
{
	struct accounts *a = xcalloc(1, sizeof(*a));
	size_t count = 0;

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
		note_number(a, &a->all[i]);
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

uint64_t accounts_revision(const struct accounts *table, enum account_kind kind)
{
	const struct account *found = accounts_find(table, kind, (struct span){0});

	return found ? found->number : 0;
}

bool accounts_all_members_have(const struct accounts *table, enum account_kind kind)
{
	for (const struct account *a = table->all; a < table->all + table->count; a++)
		if (a->kind == ACCOUNT_MEMBER && !accounts_find(table, kind, a->name))
			return false;
	return true;
}

bool accounts_translate_on(const struct accounts *table, const char *node)
{
	return table->count > 0 && (!accounts_find(table, ACCOUNT_MEMBER, span_of_string(node)) ||
				    accounts_find(table, ACCOUNT_SWITCHED, span_of_string(node)));
}

void accounts_missing(const struct accounts *table, const struct accounts *wanted,
		      struct writer *out)
{
	for (const struct account *a = wanted->all; a < wanted->all + wanted->count; a++)
		if (out->size < ACCOUNTS_COMMAND_BYTES_MAX &&
		    !accounts_find(table, a->kind, a->name))
			accounts_add(out, a->kind, a->number, a->name);
}

int accounts_read_meta(struct mvcc *m, const char *name, struct writer *out)
{
	void *value = NULL;
	size_t size = 0;
	const int error = mvcc_get_meta(m, span_of_string(name), &value, &size);

	writer_raw(out, value, size);
	free(value);
	return error == -ENOENT ? 0 : error;
}

int accounts_load(struct mvcc *m, struct accounts **out)
{
	struct writer bytes = {0};
	const int error = accounts_read_meta(m, TABLE_META, &bytes);
	struct accounts *table = error ? NULL : accounts_decode(span_of_writer(&bytes));

	writer_free(&bytes);
	if (!table)
		return error ? error : -EBADMSG;
	*out = table;
	return 0;
}

uint64_t accounts_stamp_of(struct span table)
{
	return table.size ? (uint64_t)table.size << 32 | crc32c(0, table.data, table.size) : 0;
}

void accounts_store(struct mvcc *m, struct span table)
{
	struct writer stamp = {0};

	writer_u64(&stamp, accounts_stamp_of(table));
	mvcc_put_meta(m, span_of_string(TABLE_META), table);
	mvcc_put_meta(m, span_of_string(STAMP_META), span_of_writer(&stamp));
	writer_free(&stamp);
}

int accounts_stamp(struct mvcc *m, uint64_t *out)
{
	struct writer bytes = {0};
	const int error = accounts_read_meta(m, STAMP_META, &bytes);
	struct reader r = reader_over(bytes.data, bytes.size);

	if (!error)
		*out = reader_u64(&r);
	writer_free(&bytes);
	return error;
}
