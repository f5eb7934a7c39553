/* cache.c: a direct-mapped cache of unpacked blocks (cache.h). */
#include "store/mvcc/pack/cache.h"

#include "base/alloc.h"
#include "base/crc32c.h"

#include <stdlib.h>
#include <string.h>

struct cached_block {
	struct block_id id;
	uint32_t crc;
	size_t size;
	uint8_t content[];
};

void pack_cache_init(struct pack_cache *c)
{
	*c = (struct pack_cache){0};
	pthread_mutex_init(&c->lock, NULL);
}

void pack_cache_clear(struct pack_cache *c)
{
	pthread_mutex_lock(&c->lock);
	for (unsigned i = 0; i < PACK_CACHE_SLOTS; i++) {
		free(c->slots[i]);
		c->slots[i] = NULL;
	}
	pthread_mutex_unlock(&c->lock);
}

void pack_cache_done(struct pack_cache *c)
{
	pack_cache_clear(c);
	pthread_mutex_destroy(&c->lock);
}

struct pack_slot pack_cache_slot(struct pack_cache *c, struct span key, uint32_t block)
{
	return (struct pack_slot){c, (crc32c(0, key.data, key.size) + block) % PACK_CACHE_SLOTS};
}

size_t pack_cache_get(const struct pack_slot *slot, const struct stored_block *block, uint8_t *to)
{
	size_t size = 0;
	pthread_mutex_lock(&slot->cache->lock);
	const struct cached_block *b = slot->cache->slots[slot->index];
	if (b && b->crc == block->crc && b->id.ino == block->id.ino &&
	    b->id.block == block->id.block && b->id.main == block->id.main) {
		size = b->size;
		memcpy(to, b->content, size);
	}
	pthread_mutex_unlock(&slot->cache->lock);
	return size;
}

void pack_cache_put(const struct pack_slot *slot, const struct stored_block *block,
		    struct span content)
{
	struct cached_block *b = xmalloc(sizeof *b + content.size);
	*b = (struct cached_block){block->id, block->crc, content.size};
	span_copy(b->content, content);
	pthread_mutex_lock(&slot->cache->lock);
	struct cached_block *replaced = slot->cache->slots[slot->index];
	slot->cache->slots[slot->index] = b;
	pthread_mutex_unlock(&slot->cache->lock);
	free(replaced);
}
