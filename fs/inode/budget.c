/* budget.c: a memory limit that users share, with an account per user so that none can take it all.
 * A budget_part is the number of bytes charged to one user, in total or for one object. */
#include "fs/inode/budget.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "store/tables/user_share.h"

#include <stdlib.h>

void budget_init(struct budget *b, uint64_t bytes_max)
{
	*b = (struct budget){.bytes_max = bytes_max};
	pthread_mutex_init(&b->lock, NULL);
}

void budget_done(struct budget *b)
{
	free(b->users);
	pthread_mutex_destroy(&b->lock);
}

/* Returns the user's entry, or NULL if the user is charged nothing. The caller holds b->lock. */
static struct budget_part *budget_find(const struct budget *b, uint32_t uid)
{
	for (size_t i = 0; i < b->count; i++)
		if (b->users[i].uid == uid)
			return &b->users[i];
	return NULL;
}

/* Checks the user's share. Root always gets a fraction, even if others have filled the budget. */
static bool budget_has_room(const struct budget *b, uint32_t uid, uint64_t more)
{
	const struct budget_part *user = budget_find(b, uid);
	uint64_t own = user ? user->bytes : 0;

	if (uid == 0 && own + more <= b->bytes_max / BUDGET_ROOT_DIVISOR)
		return true;
	return user_share_allows(uid, own, b->bytes, b->bytes_max, more);
}

bool budget_allows(struct budget *b, uint32_t uid, uint64_t more)
{
	uint64_t used = b->bytes;

	/* Fast path: assume that all used memory is charged to this user. If the user's share of
	 * the budget allows even that, the lock is not needed. */
	if (user_share_allows(uid, used, used, b->bytes_max, more))
		return true;
	pthread_mutex_lock(&b->lock);
	bool allows = budget_has_room(b, uid, more);
	pthread_mutex_unlock(&b->lock);
	return allows;
}

static void budget_add(struct budget *b, const struct budget_part *part)
{
	struct budget_part *user = budget_find(b, part->uid);

	if (part->bytes == 0)
		return;
	if (!user) {
		ARRAY_RESERVE(b->users, b->capacity, b->count + 1);
		user = &b->users[b->count++];
		*user = (struct budget_part){.uid = part->uid};
	}
	user->bytes += part->bytes;
	b->bytes += part->bytes;
}

static void budget_subtract(struct budget *b, const struct budget_part *part)
{
	struct budget_part *user = budget_find(b, part->uid);

	if (part->bytes == 0)
		return;
	ASSERT(user->bytes >= part->bytes);
	b->bytes -= part->bytes;
	user->bytes -= part->bytes;
	if (user->bytes == 0)
		*user = b->users[--b->count]; /* Fill the gap with the last entry. */
	ASSERT((b->count == 0) == (b->bytes == 0));
}

/* Sets the charge of `part` to `bytes` for `uid`, without checking the limit. */
void budget_count(struct budget *b, struct budget_part *part, uint32_t uid, uint64_t bytes)
{
	if (part->uid == uid && part->bytes == bytes)
		return;
	pthread_mutex_lock(&b->lock);
	budget_subtract(b, part);
	*part = (struct budget_part){uid, bytes};
	budget_add(b, part);
	pthread_mutex_unlock(&b->lock);
}

/* Like budget_count, but returns false if the user's share is exceeded. Root is not charged. */
bool budget_take(struct budget *b, struct budget_part *part, uint32_t uid, uint64_t bytes)
{
	if (uid == 0)
		return true;
	pthread_mutex_lock(&b->lock);
	ASSERT(part->bytes == 0 || part->uid == uid);
	bool allows = bytes <= part->bytes || budget_has_room(b, uid, bytes - part->bytes);
	if (allows) {
		budget_subtract(b, part);
		*part = (struct budget_part){uid, bytes};
		budget_add(b, part);
	}
	pthread_mutex_unlock(&b->lock);
	return allows;
}
