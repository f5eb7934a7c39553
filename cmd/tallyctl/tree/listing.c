/* Fetches, sorts and compares listings. A listing has the attributes and content digest of each key
 * in a tree, so trees can be compared without downloading their files. An entry's `data` has the
 * digest of its content, and then that of its xattrs. */
#include "cmd/tallyctl/tree/listing.h"

#include "base/alloc.h"
#include "cmd/tallyctl/tree/ids.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

void listing_note_marked(struct listing *l, const struct response *response)
{
	for (uint32_t i = 0; i < response->kvs_count; i++)
		writer_bytes(&l->marked, response->kvs[i].key.data, response->kvs[i].key.size);
}

/* Lists `path` at `revision` (0 for now). It may omit keys that are equal at revision `other`. */
int listing_fetch(struct ctl *ctl, struct span path, uint64_t revision, uint64_t other,
		  struct listing *out)
{
	char next[PROTOCOL_KEY_MAX];
	struct rpc_request r = {.type = REQUEST_TREE,
				.key = path,
				.rev = revision,
				.other_rev = other,
				.from = {next, 0}};
	int status;

	do {
		struct client_call call = {.endpoint = CLIENT_ANY};
		const struct response *page = &call.response;
		status = ctl_call(ctl, &call, &r);
		writer_raw(&out->bytes, page->text.data, page->text.size);
		listing_note_marked(out, page);
		out->exists |= page->count > 0;
		out->revision = r.rev = page->revision; /* Read all pages at one revision. */
		out->stores_owners = page->flags & PROTOCOL_STORES_OWNERS;
		r.from.size = page->next.size;
		span_copy(next, page->next);
		client_call_done(&call);
	} while (status == CTL_DONE && r.from.size > 0);
	if (status == CTL_DONE)
		status = listing_index(out);
	for (size_t i = 0; i < out->count && status == CTL_DONE; i++)
		status = ids_localize(ctl, &out->items[i].entry);
	return status;
}

static int listing_by_key(const void *a, const void *b)
{
	return span_compare(((const struct listing_item *)a)->entry.key,
			    ((const struct listing_item *)b)->entry.key);
}

/* Orders item pointers by hard-link ID, and then by position, which is key order. */
static int listing_by_file(const void *a, const void *b)
{
	const struct listing_item *x = *(struct listing_item *const *)a,
				  *y = *(struct listing_item *const *)b;

	if (x->entry.file != y->entry.file)
		return x->entry.file > y->entry.file ? 1 : -1;
	return (x > y) - (x < y);
}

/* Links the items that are hard links to the same file through `first` and `next`, in key order. */
static void listing_group_hard_links(struct listing *l)
{
	struct listing_item **linked = xcalloc(l->count + 1, sizeof(*linked));
	size_t count = 0;

	for (size_t i = 0; i < l->count; i++) {
		struct listing_item *item = &l->items[i];
		item->first = item;
		if (item->entry.file != 0)
			linked[count++] = item;
	}
	qsort(linked, count, sizeof(*linked), listing_by_file);
	for (size_t i = 1; i < count; i++) {
		if (linked[i]->entry.file == linked[i - 1]->entry.file) {
			linked[i]->first = linked[i - 1]->first;
			linked[i - 1]->next = linked[i];
		}
	}
	free(linked);
}

int listing_index(struct listing *l)
{
	struct reader r = reader_over(l->bytes.data, l->bytes.size);

	l->items = xcalloc(l->bytes.size / (TREE_ENTRY_BYTES_MIN + 2 * TREE_DIGEST_BYTES) + 1,
			   sizeof(*l->items));
	for (; reader_left(&r) > 0; l->count++) {
		tree_entry_decode(&r, &l->items[l->count].entry);
		if (r.failed || l->items[l->count].entry.source != TREE_DIGESTS) {
			const struct span key = l->items[l->count].entry.key;
			return ctl_refuse("%.*s: tallyfs cannot store a file of this type or size",
					  (int)key.size, key.size ? (const char *)key.data : "");
		}
	}
	qsort(l->items, l->count, sizeof(*l->items), listing_by_key);
	listing_group_hard_links(l);
	return CTL_DONE;
}

void listing_free(struct listing *l)
{
	free(l->items);
	writer_free(&l->bytes);
	writer_free(&l->marked);
}

const struct listing_item *listing_find(const struct listing *l, struct span key)
{
	if (l->count == 0)
		return NULL; /* bsearch(3) must not get a NULL array. */
	return bsearch(&(struct listing_item){.entry.key = key}, l->items, l->count,
		       sizeof(*l->items), listing_by_key);
}

struct listing_item *listing_parent(struct listing *l, const struct listing_item *item)
{
	const struct span key = item->entry.key;
	const char *slash = key.size ? memrchr(key.data, '/', key.size) : NULL;
	const struct span above = {key.data, slash ? (size_t)(slash - (const char *)key.data) : 0};
	const struct listing_item *parent = key.size ? listing_find(l, above) : NULL;

	return parent ? &l->items[parent - l->items] : NULL;
}

bool listing_has_xattrs(const struct tree_entry *e)
{
	uint8_t none[TREE_DIGEST_BYTES];

	crypto_generichash(none, sizeof(none), NULL, 0, NULL, 0);
	return memcmp((const uint8_t *)e->data.data + TREE_DIGEST_BYTES, none, sizeof(none)) != 0;
}

bool listing_same_content(const struct listing_item *a, const struct listing_item *b)
{
	const struct tree_entry *x = &a->entry, *y = &b->entry;

	return !((x->mode ^ y->mode) & S_IFMT) && x->rdev == y->rdev &&
	       memcmp(x->data.data, y->data.data, TREE_DIGEST_BYTES) == 0;
}

bool listing_same_xattrs(const struct listing_item *a, const struct listing_item *b)
{
	const uint8_t *x = a->entry.data.data, *y = b->entry.data.data;

	return memcmp(x + TREE_DIGEST_BYTES, y + TREE_DIGEST_BYTES, TREE_DIGEST_BYTES) == 0;
}

bool listing_same_links(const struct listing_item *a, const struct listing_item *b)
{
	for (a = a->first, b = b->first; a && b; a = a->next, b = b->next)
		if (!span_equal(a->entry.key, b->entry.key))
			return false;
	return !a && !b;
}
