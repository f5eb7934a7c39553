/* Implements remains.h by looking up the model's deleted versions in the traces of a file
 * (lmdb_file.h). */
#include "store/mvcc/internal.h"
#include "tests/sim/admin.h"
#include "tests/sim/checks_view.h"
#include "tests/sim/cut_model.h"
#include "tests/sim/heap.h"
#include "tests/sim/lmdb_file.h"
#include "tests/sim/past_reads.h"
#include "tests/sim/remains.h"

#include <sys/stat.h>

/* The backend thread pauses for 20 times as long as its last pass took, which faults prolong. */
#define SETTLE_NS (600 * SECOND)
#define POLL_NS (100 * MS)

struct file_version {
	uint64_t ino;
	uint64_t revision;
	bool deleted;
};

struct search {
	const struct backend *backend;
	const struct file *file;
	const char *when; /* The end of the message. */
	struct file_version *versions;
	size_t count;
	size_t capacity;
	uint64_t deleted;
};

static void search_record(struct search *s, struct span key, const struct key_version *v)
{
	uint8_t stored[RECORD_KEY_BYTES];

	backend_record_key(stored, (struct rev){v->revision, v->sub});
	if (lmdb_find_cell(&s->file->traces[s->backend->records - FIRST_DBI],
			   &(MDB_val){sizeof(stored), stored}))
		violated("machine %u has the content of '%.*s' of revision %llu %s",
			 machine_now()->number, (int)key.size, (const char *)key.data,
			 (unsigned long long)v->revision, s->when);
}

/* Returns true if `v` differs from the readable version `kept` only by the times of a directory. A
 * sweep may remove the records of such times, and compaction must then keep `v` in their place. */
static bool stands_in_for(const struct key_version *v, const struct key_version *kept)
{
	return kept && S_ISDIR(v->mode) && v->ino == kept->ino && v->modified == kept->modified;
}

/* Also collects the versions for search_blocks. */
static void search_records(struct search *s, struct position p)
{
	for (const struct key_history *h = revisions_keys(); h; h = h->next) {
		const struct key_version *kept = NULL;
		uint64_t end = UINT64_MAX;
		for (const struct key_version *v = h->newest; v; end = v->revision, v = v->older) {
			if (v->mode == 0)
				continue;
			const bool deleted = cut_model_deletes(p, h, v, end);
			if (!deleted)
				kept = v;
			else if (!stands_in_for(v, kept))
				search_record(s, h->key, v);
			s->deleted += deleted;
			s->versions = checks_reach(s->versions, &s->capacity, s->count,
						   sizeof(*s->versions));
			s->versions[s->count++] =
				(struct file_version){v->ino, v->revision, deleted};
		}
	}
}

static struct stored_block block_of(const struct cell *c)
{
	const uint32_t crc = backend_key_u32(c->key + 20);
	return (struct stored_block){.id = {.ino = backend_key_u64(c->key),
					    .block = backend_key_u32(c->key + 8),
					    .main = backend_key_u64(c->key + 12)},
				     .crc = crc,
				     .hole = crc == 0};
}

/* Returns true if the versions that read a block before `end` are all deleted. A block without any
 * reader belongs to a draft. */
static bool block_is_deleted(const struct search *s, const struct block_id *id, uint64_t end)
{
	bool some = false;
	for (const struct file_version *v = s->versions; v < s->versions + s->count; v++) {
		if (v->ino != id->ino || v->revision < id->main || v->revision >= end)
			continue;
		if (!v->deleted)
			return false;
		some = true;
	}
	return some;
}

/* Members may or may not store a block again that has not changed, so only another content ends a
 * block. */
static void search_blocks(const struct search *s)
{
	const struct map *blocks = &s->file->traces[s->backend->blocks - FIRST_DBI];
	struct stored_block next = {0};
	uint64_t end = UINT64_MAX;

	for (size_t i = blocks->count; i-- > 0;) {
		const struct stored_block b = block_of(blocks->cells[i]);
		if (b.id.ino != next.id.ino || b.id.block != next.id.block)
			end = UINT64_MAX;
		else if (b.crc != next.crc)
			end = next.id.main;
		if (!b.hole && b.id.block != PACK_NOTE_BLOCK && block_is_deleted(s, &b.id, end))
			violated("machine %u has block %u of inode %llu of revision %llu %s",
				 machine_now()->number, b.id.block, (unsigned long long)b.id.ino,
				 (unsigned long long)b.id.main, s->when);
		next = b;
	}
}

/* Returns the number of deleted versions. */
static uint64_t search(struct search s, struct position p)
{
	search_records(&s, p);
	search_blocks(&s);
	heap_free(s.versions);
	return s.deleted;
}

void remains_check_erasure(struct machine *m)
{
	struct mvcc *store = store_mvcc(m->store);
	const uint64_t snapshots = atomic_load(&store->replacements);
	const struct mvcc_erasure e = mvcc_erasure(store);

	mvcc_lock_shared(store);
	if (e.id != 0 && e.state == ERASURE_DONE && !m->damaged &&
	    snapshots == atomic_load(&store->replacements)) {
		search((struct search){store->backend, store->backend->env->file,
				       .when = "in its file, after an erasure"},
		       position_of_erasure(e.id));
		happened(HAPPENED_erased, m->number, e.id, 0);
	}
	mvcc_unlock_shared(store);
}

/* --- the audit --- */

static bool is_settled(struct mvcc *store)
{
	/* A sweep also follows when an old version is closed. */
	return !mvcc_sweep_is_pending(store) && !sweep_pending(&store->committer.sweep) &&
	       mvcc_erasure(store).state == ERASURE_DONE &&
	       atomic_load(&store->compacted) == mvcc_compact_revision(store);
}

static void *audit_main(void *arg)
{
	struct machine *m = arg;
	struct mvcc *store = store_mvcc(m->store);
	struct position p;

	do {
		fiber_sleep(POLL_NS);
		p = position_of(store);
	} while (!is_settled(store));
	/* A copy has only the traces of what the store holds now. */
	mvcc_lock_shared(store);
	struct file *copy = lmdb_copy(store->backend->env->file);
	const uint64_t deleted =
		search((struct search){store->backend, copy, .when = "after its sweep"}, p);
	lmdb_free(copy);
	mvcc_unlock_shared(store);
	remains_check_erasure(m);
	past_reads_all(m);
	happened(HAPPENED_swept, m->number, deleted, 0);
	return NULL;
}

bool remains_audit(void)
{
	const int64_t until_ns = world_now() + SETTLE_NS;
	uint64_t started = 0;

	for (struct machine *m = machines; m < machines + machines_count; m++)
		if (m->store && !m->damaged && !m->idle && admin_is_member(m)) {
			fiber_start(m, audit_main, m);
			started++;
		}
	while (world_count(HAPPENED_swept) < started && world_run(world_now() + POLL_NS))
		if (world_now() > until_ns)
			violated("a sweep or an erasure does not end, long after all has been "
				 "healed");
	return !world_is_violated();
}
