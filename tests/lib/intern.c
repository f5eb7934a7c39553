/* intern.c: a hash table that only grows. It has no lock that a child could inherit locked. */
#include "tests/lib/intern.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#define INTERN_BUCKETS (1u << 16)

struct interned {
	struct interned *next;
	char text[];
};

/* Every string stays reachable from this table, so LeakSanitizer reports none. */
static struct interned *_Atomic buckets[INTERN_BUCKETS];

/* The hash function is FNV-1a. */
static uint32_t intern_hash(const char *text)
{
	uint32_t hash = 2166136261u;
	for (; *text; text++)
		hash = (hash ^ (uint8_t)*text) * 16777619u;
	return hash;
}

static struct interned *intern_new(const char *text, struct interned *next)
{
	int saved = errno;
	size_t size = strlen(text) + 1;
	struct interned *entry = malloc(sizeof(*entry) + size);
	if (!entry)
		abort();
	entry->next = next;
	memcpy(entry->text, text, size);
	errno = saved;
	return entry;
}

const char *intern(const char *text)
{
	struct interned *_Atomic *bucket = &buckets[intern_hash(text) % INTERN_BUCKETS];
	struct interned *head = atomic_load(bucket);

	for (;;) {
		for (const struct interned *entry = head; entry; entry = entry->next) {
			if (strcmp(entry->text, text) == 0)
				return entry->text;
		}
		struct interned *added = intern_new(text, head);
		if (atomic_compare_exchange_strong(bucket, &head, added))
			return added->text;
		/* Another thread has extended the bucket, perhaps with the same string. */
		free(added);
	}
}
