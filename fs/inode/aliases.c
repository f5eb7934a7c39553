/* aliases.c: a hash table from inode numbers in the store to their aliases, with a queue that
 * decides which entry is forgotten next. */
#include "fs/inode/aliases.h"

#include "base/alloc.h"
#include "fs/inode/attr.h"

#include <stdlib.h>

/* The top two bits of an alias are 01. The store's numbers have 00, and attr_ino sets the first. */
#define ALIAS_SHIFT 62

struct alias_entry {
	struct hash_link by_ino;
	TAILQ_ENTRY(alias_entry) by_age;
	uint64_t ino;
	struct alias alias;
};

void aliases_init(struct aliases *t)
{
	*t = (struct aliases){0};
	pthread_mutex_init(&t->lock, NULL);
	TAILQ_INIT(&t->by_age);
}

static void remove_entry(struct aliases *t, struct alias_entry *e)
{
	hash_table_remove(&t->by_ino, &e->by_ino);
	TAILQ_REMOVE(&t->by_age, e, by_age);
	free(e);
}

void aliases_done(struct aliases *t)
{
	while (!TAILQ_EMPTY(&t->by_age))
		remove_entry(t, TAILQ_FIRST(&t->by_age));
	hash_table_free(&t->by_ino);
	pthread_mutex_destroy(&t->lock);
}

struct alias alias_of(uint64_t ino, uint64_t rewritten)
{
	const uint64_t mark = UINT64_C(1) << ALIAS_SHIFT;

	return (struct alias){mark | (attr_ino(ino, rewritten) & (mark - 1)), rewritten};
}

bool st_ino_is_alias(uint64_t st_ino)
{
	return st_ino >> ALIAS_SHIFT == 1;
}

static struct alias_entry *find_entry(const struct aliases *t, uint64_t ino)
{
	struct alias_entry *e =
		HASH_FIRST(&t->by_ino, hash_number(ino), struct alias_entry, by_ino);

	while (e && e->ino != ino)
		e = HASH_NEXT(e, by_ino);
	return e;
}

struct alias aliases_get(struct aliases *t, uint64_t ino)
{
	struct alias alias = {.st_ino = ino};

	if (!t->used)
		return alias;
	pthread_mutex_lock(&t->lock);
	const struct alias_entry *e = find_entry(t, ino);
	if (e)
		alias = e->alias;
	pthread_mutex_unlock(&t->lock);
	return alias;
}

static void add_entry(struct aliases *t, uint64_t ino, struct alias alias)
{
	struct alias_entry *e = xmalloc(sizeof(*e));

	if (t->by_ino.count == ALIASES_MAX)
		remove_entry(t, TAILQ_FIRST(&t->by_age));
	*e = (struct alias_entry){.ino = ino, .alias = alias};
	hash_table_add(&t->by_ino, &e->by_ino, hash_number(ino));
	TAILQ_INSERT_TAIL(&t->by_age, e, by_age);
	t->used = true;
}

void aliases_set(struct aliases *t, uint64_t ino, struct alias alias)
{
	pthread_mutex_lock(&t->lock);
	struct alias_entry *e = find_entry(t, ino);
	bool replaces = e && (e->alias.st_ino == alias.st_ino ? alias.since < e->alias.since
							      : alias.since > e->alias.since);
	if (replaces)
		remove_entry(t, e);
	if (replaces || !e)
		add_entry(t, ino, alias);
	pthread_mutex_unlock(&t->lock);
}
