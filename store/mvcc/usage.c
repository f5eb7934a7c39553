/* Implements the byte counts of users as a sorted array. */
#include "store/mvcc/usage.h"

#include "base/alloc.h"
#include "base/numbers.h"

#include <stdlib.h>
#include <string.h>

struct usage_owner {
	uint32_t uid;
	uint64_t bytes;
};

/* Returns the first position in the sorted table whose uid is not less than `uid`. */
static size_t usage_position(const struct usage *u, uint32_t uid)
{
	return BISECT(i, u->count, u->owners[i].uid < uid);
}

uint64_t usage_of(const struct usage *u, uint32_t uid)
{
	size_t at = usage_position(u, uid);
	return at < u->count && u->owners[at].uid == uid ? u->owners[at].bytes : 0;
}

static void usage_insert(struct usage *u, size_t at, uint32_t uid)
{
	ARRAY_RESERVE(u->owners, u->capacity, u->count + 1);
	memmove(&u->owners[at + 1], &u->owners[at], (u->count++ - at) * sizeof(*u->owners));
	u->owners[at] = (struct usage_owner){.uid = uid};
}

void usage_add(struct usage *u, uint32_t uid, uint64_t bytes)
{
	if (bytes == 0)
		return;
	size_t at = usage_position(u, uid);
	if (at == u->count || u->owners[at].uid != uid)
		usage_insert(u, at, uid);
	u->owners[at].bytes += bytes;
	if (u->owners[at].bytes == 0) /* usage_subtract adds a negated count. */
		memmove(&u->owners[at], &u->owners[at + 1], (--u->count - at) * sizeof(*u->owners));
}

void usage_subtract(struct usage *u, uint32_t uid, uint64_t bytes)
{
	usage_add(u, uid, -bytes);
}

uint32_t usage_largest_user(const struct usage *u)
{
	struct usage_owner largest = {0};
	for (size_t i = 0; i < u->count; i++)
		if (u->owners[i].uid != 0 && u->owners[i].bytes > largest.bytes)
			largest = u->owners[i];
	return largest.uid;
}

void usage_free(struct usage *u)
{
	free(u->owners);
	*u = (struct usage){0};
}
