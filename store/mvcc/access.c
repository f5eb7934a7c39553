/* Takes the store's lock for readers, and accesses the few fields that all modules here need. The
 * writer thread already holds the lock exclusively, so it skips it. */
#include "base/assertion.h"
#include "base/escape.h"
#include "store/mvcc/internal.h"

#include <stdio.h>

_Thread_local const struct mvcc *mvcc_writer_in;

bool mvcc_is_writer(const struct mvcc *m)
{
	return mvcc_writer_in == m;
}

void mvcc_lock_shared(struct mvcc *m)
{
	if (!mvcc_is_writer(m))
		pthread_rwlock_rdlock(&m->lock);
}

void mvcc_unlock_shared(struct mvcc *m)
{
	if (!mvcc_is_writer(m))
		pthread_rwlock_unlock(&m->lock);
}

uint64_t mvcc_next_revision(const struct mvcc *m)
{
	ASSERT(mvcc_is_writer(m));
	return m->writing.main;
}

uint64_t mvcc_compact_revision(const struct mvcc *m)
{
	return atomic_load(&m->compact_revision);
}

/* Remembers the first key that has failed its checksum, so that the node can report it. */
void mvcc_note_damage(struct mvcc *m, struct span key)
{
	pthread_mutex_lock(&m->committer.lock);
	if (!atomic_load(&m->damaged)) {
		snprintf(m->damaged_key, sizeof m->damaged_key, "%.*s", (int)key.size,
			 (const char *)key.data);
		escape_message(m->damaged_key);
	}
	atomic_store(&m->damaged, true);
	pthread_mutex_unlock(&m->committer.lock);
}
