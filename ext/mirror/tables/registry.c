/* registry.c: the registry holds the cluster's join tokens and known mirrors. A mirror's label
 * names its access key. Page N is the metadata value "registry/N", a list of records:
 *
 *   bytes name, u64 expires_ns, bytes value
 *
 * Except for tokens, the CRC32C of the name chooses the page. */
#include "ext/mirror/tables/registry.h"

#include "base/crc32c.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define META_NAME_BYTES 24

static unsigned registry_page_of(struct span name)
{
	const size_t prefix = strlen(REGISTRY_TOKEN_PREFIX);

	if (name.size >= prefix && memcmp(name.data, REGISTRY_TOKEN_PREFIX, prefix) == 0)
		return REGISTRY_TOKEN_PAGE;
	return 1 + crc32c(0, name.data, name.size) % (REGISTRY_PAGES - 1);
}

static struct span registry_meta_name(unsigned page, char out[META_NAME_BYTES])
{
	return (struct span){out, (size_t)snprintf(out, META_NAME_BYTES, "registry/%u", page)};
}

int registry_load(struct mvcc *m, unsigned page, struct writer *out)
{
	char name[META_NAME_BYTES];
	void *value;
	size_t size;
	int error = mvcc_get_meta(m, registry_meta_name(page, name), &value, &size);

	if (error)
		return error == -ENOENT ? 0 : error;
	writer_raw(out, value, size);
	free(value);
	return 0;
}

void registry_encode(struct writer *w, const struct registry_record *record)
{
	writer_bytes(w, record->name.data, record->name.size);
	writer_u64(w, record->expires_ns);
	writer_bytes(w, record->value.data, record->value.size);
}

bool registry_next(struct reader *r, struct registry_record *out)
{
	if (r->failed || reader_left(r) == 0)
		return false;
	out->name = reader_bytes(r, REGISTRY_NAME_BYTES);
	out->expires_ns = reader_u64(r);
	out->value = reader_bytes(r, REGISTRY_PAGE_BYTES_MAX);
	return !r->failed;
}

int registry_find(struct mvcc *m, struct span name, struct writer *page,
		  struct registry_record *out)
{
	int error = registry_load(m, registry_page_of(name), page);

	for (struct reader r = reader_over(page->data, page->size); registry_next(&r, out);)
		if (span_equal(out->name, name))
			return 0;
	return error ? error : -ENOENT;
}

void registry_encode_label(struct writer *w, const struct label *label)
{
	writer_string(w, label->name);
	for (unsigned i = 0; i < label_depth(label->name) && i < LABEL_DEPTH_MAX; i++)
		writer_u64(w, label->stamps[i]);
}

bool registry_decode_label(struct reader *r, struct label *out)
{
	*out = (struct label){0};
	if (!reader_text(r, out->name, sizeof(out->name)) || !label_valid(out->name))
		return false;
	for (unsigned i = 0; i < label_depth(out->name); i++)
		out->stamps[i] = reader_u64(r);
	return !r->failed;
}

/* Returns true if a record has expired, or is for a mirror whose label is invalid or revoked. */
static bool registry_is_obsolete(const struct registry_record *record, const struct labels *labels,
				 uint64_t now_ns)
{
	struct reader value = reader_over(record->value.data, record->value.size);
	struct label label;

	if (record->expires_ns != 0 && record->expires_ns <= now_ns)
		return true;
	return registry_page_of(record->name) != REGISTRY_TOKEN_PAGE &&
	       (!registry_decode_label(&value, &label) || labels_revoked(labels, &label));
}

void registry_command(struct command *c, const struct registry_record *change)
{
	*c = (struct command){.type = COMMAND_LABEL,
			      .label_name = change->name,
			      .value = change->value,
			      .write.truncate_to = COMMAND_NO_TRUNCATE,
			      .label.action = LABEL_REGISTER,
			      .label.expires_ns = change->expires_ns};
}

/* Builds in `page` the page after `change`, without obsolete records. An empty value deletes. */
int registry_plan(struct mvcc *m, const struct registry_record *change, const struct labels *labels,
		  uint64_t now_ns, struct writer *page)
{
	struct registry_record record;
	struct writer old = {0};
	bool found = false;
	int error = registry_load(m, registry_page_of(change->name), &old);

	for (struct reader r = reader_over(old.data, old.size); registry_next(&r, &record);) {
		if (span_equal(record.name, change->name))
			found = true;
		else if (!registry_is_obsolete(&record, labels, now_ns))
			registry_encode(page, &record);
	}
	writer_free(&old);
	if (error)
		return error;
	if (change->value.size == 0)
		return found ? 0 : -ENOENT;
	registry_encode(page, change);
	return page->size <= REGISTRY_PAGE_BYTES_MAX ? 0 : -ENOSPC;
}

void registry_store(struct mvcc *m, struct span name, const struct writer *page)
{
	char meta[META_NAME_BYTES];

	mvcc_put_meta(m, registry_meta_name(registry_page_of(name), meta),
		      (struct span){page->size > 0 ? page->data : (const uint8_t *)"", page->size});
}
