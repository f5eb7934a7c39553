/* Implements tree_versions.h: generates each version of the tree, and compares a store with it. */
#include "tests/sim/tree_versions.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#define KEYS_MAX 7u
#define WORD sizeof(uint32_t)
/* A file of this size has two blocks. */
#define LARGE_BYTES (MVCC_BLOCK_BYTES + 64u)

/* A file's content is `word`, repeated. */
struct tree_key {
	const char *name;
	uint32_t mode;
	uint32_t size;
	uint32_t word;
};

/* Lists the keys of a version in their byte order. Between versions, keys come and go, change their
 * type, keep or lose their inode, and stay as they are. */
static uint32_t keys_of(uint32_t version, struct tree_key keys[KEYS_MAX])
{
	uint32_t count = 0;
	if (version == TREE_ABSENT)
		return 0;
	keys[count++] = (struct tree_key){"tree", S_IFDIR | 0755, 0, 0};
	keys[count++] = (struct tree_key){"tree/a", S_IFREG | 0644, WORD, version};
	if (version % 4 == 1)
		keys[count++] = (struct tree_key){"tree/d", S_IFREG | 0644, WORD, version};
	if (version % 4 > 1) {
		keys[count++] = (struct tree_key){"tree/d", S_IFDIR | 0755, 0, 0};
		keys[count++] = (struct tree_key){"tree/d/x", S_IFREG | 0600, 2 * WORD, version};
	}
	if (version % 5 < 2)
		keys[count++] = (struct tree_key){
			"tree/large", S_IFREG | (version % 3 ? 0644 : 0600), LARGE_BYTES, version};
	keys[count++] = (struct tree_key){"tree/same", S_IFREG | 0644, WORD, 1};
	keys[count++] = (struct tree_key){"tree/z", S_IFREG | 0644, WORD, version};
	return count;
}

static void encode_key(const struct tree_key *k, uint32_t index, struct writer *entries,
		       struct writer *blocks)
{
	uint32_t *words = malloc(k->size + WORD);
	bool large = k->size > MVCC_INLINE_MAX;
	for (size_t i = 0; i < k->size / WORD; i++)
		words[i] = k->word;
	tree_entry_encode(entries,
			  &(struct tree_entry){.key = {k->name, strlen(k->name)},
					       .mode = k->mode,
					       .source = large ? TREE_BLOCKS : TREE_INLINE,
					       .size = k->size,
					       .owner = span_of_string(k->word % 2 ? "a:a" : "b:b"),
					       .data = {words, large ? 0 : k->size}});
	for (uint32_t from = 0; large && from < k->size; from += MVCC_BLOCK_BYTES) {
		const struct span data = {words, MIN(k->size - from, MVCC_BLOCK_BYTES)};
		draft_block_encode(blocks,
				   &(struct draft_block){index, from / MVCC_BLOCK_BYTES, data});
	}
	free(words);
}

uint32_t tree_version_encode(uint32_t version, struct writer *entries, struct writer *blocks)
{
	struct tree_key keys[KEYS_MAX];
	uint32_t count = keys_of(version, keys);
	for (uint32_t i = 0; i < count; i++)
		encode_key(&keys[i], i, entries, blocks);
	return count;
}

struct comparison {
	struct mvcc *mvcc;
	struct tree_key keys[KEYS_MAX];
	uint32_t count;
	uint32_t matched; /* The number of keys that have matched the version so far. */
	bool differs;
	int error;
};

static bool has_word(struct comparison *c, const struct record *r, uint64_t offset, uint32_t wanted)
{
	uint32_t word = 0;
	ssize_t size = mvcc_read(c->mvcc, r, offset, &word, WORD);
	if (size < 0)
		c->error = (int)size;
	return word == wanted;
}

static int compare_key(void *ctx, const struct record *r)
{
	struct comparison *c = ctx;
	const struct tree_key *k = &c->keys[c->matched];
	bool same = !c->differs && c->matched < c->count &&
		    span_equal(r->key, (struct span){k->name, strlen(k->name)}) &&
		    r->mode == k->mode;
	if (same && S_ISREG(k->mode))
		same = r->size == k->size && has_word(c, r, 0, k->word) &&
		       has_word(c, r, k->size - WORD, k->word);
	c->matched += same;
	c->differs = !same;
	return 0;
}

int tree_version_read(struct machine *m, uint64_t revision, uint32_t *version)
{
	struct comparison c = {.mvcc = store_mvcc(m->store)};
	struct record r = {0};
	int error = mvcc_get(c.mvcc, (struct span){"tree/a", 6}, revision, &r);
	*version = TREE_ABSENT;
	if (error == 0 && r.data.size == WORD)
		memcpy(version, r.data.data, WORD);
	record_done(&r);
	if (error != 0 && error != -ENOENT)
		return error;
	c.count = keys_of(*version, c.keys);
	error = tree_each(c.mvcc, TREE_PATH, (struct span){0}, revision, compare_key, &c);
	if (error != 0 || c.error != 0)
		return error ? error : c.error;
	if (c.differs || c.matched != c.count)
		violated("machine %u sees half a tree at revision %llu: only %u keys are those of "
			 "version %d",
			 m->number, (unsigned long long)revision, c.matched, (int)*version);
	return 0;
}
