/* aliases.c: maps inode numbers in the store to aliases, which a rewritten file shows in stat(2)
 * from revision `since` on. Aliases count down from UINT32_MAX, or once `wide` from INT64_MAX. */
#include "fs/inode/aliases.h"

#include "base/alloc.h"

#include <stdlib.h>

/* The store's numbers and the aliases each have half of the 32-bit numbers. */
#define NARROW_COUNT (UINT64_C(1) << 31)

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

/* Returns a number that was never used. The caller holds the lock. */
static uint64_t issue_number(struct aliases *t)
{
	if (t->issued >= NARROW_COUNT)
		t->wide = true;
	return (t->wide ? INT64_MAX : UINT32_MAX) - t->issued++;
}

/* Returns how many aliases were issued before this one. */
static uint64_t serial_of(uint64_t st_ino)
{
	return (st_ino > UINT32_MAX ? INT64_MAX : UINT32_MAX) - st_ino;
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

	if (!t->issued)
		return alias;
	pthread_mutex_lock(&t->lock);
	const struct alias_entry *e = find_entry(t, ino);
	if (e)
		alias = e->alias;
	pthread_mutex_unlock(&t->lock);
	return alias;
}

/* Returns the st_ino that this version of the file shows. */
uint64_t aliases_number_for(struct aliases *t, uint64_t ino, uint64_t version)
{
	struct alias alias = aliases_get(t, ino);

	if (ino >= NARROW_COUNT)
		t->wide = true;
	/* A LOOKUP can find a version just before a later one gets its alias. */
	if (version < alias.since) {
		pthread_mutex_lock(&t->lock);
		alias.st_ino = issue_number(t);
		pthread_mutex_unlock(&t->lock);
	}
	return alias.st_ino;
}

/* Replaces the file's entry `old`, which may be NULL. The caller holds the lock. */
static void put_entry(struct aliases *t, struct alias_entry *old, uint64_t ino, struct alias alias)
{
	struct alias_entry *e = xmalloc(sizeof(*e));

	if (old || t->by_ino.count == ALIASES_MAX)
		remove_entry(t, old ? old : TAILQ_FIRST(&t->by_age));
	*e = (struct alias_entry){.ino = ino, .alias = alias};
	hash_table_add(&t->by_ino, &e->by_ino, hash_number(ino));
	TAILQ_INSERT_TAIL(&t->by_age, e, by_age);
}

/* Gives the file a new alias, for its versions from revision `since` on. */
void aliases_renew(struct aliases *t, uint64_t ino, uint64_t since)
{
	pthread_mutex_lock(&t->lock);
	struct alias_entry *e = find_entry(t, ino);
	if (!e || e->alias.since < since)
		put_entry(t, e, ino, (struct alias){issue_number(t), since});
	pthread_mutex_unlock(&t->lock);
}

/* Records an alias that an earlier daemon has shown, unless the file has a newer one. */
void aliases_restore(struct aliases *t, uint64_t ino, struct alias shown)
{
	const uint64_t serial = serial_of(shown.st_ino);

	pthread_mutex_lock(&t->lock);
	struct alias_entry *e = find_entry(t, ino);
	if (!e || serial > serial_of(e->alias.st_ino) ||
	    (shown.st_ino == e->alias.st_ino && shown.since < e->alias.since))
		put_entry(t, e, ino, shown);
	if (serial >= t->issued)
		t->issued = serial + 1;
	pthread_mutex_unlock(&t->lock);
}
