/* Tests crash safety of the log on a simulated disk. Before each disk operation in turn, the
 * process is killed or the power is cut. The power is cut again before each operation of the
 * recovery. Each time, the log must open with everything that it acknowledged.
 *
 * An effect is one write, sync or rename on that disk (wal_memory.h). memory_cut takes the
 * percentage of unsynced sectors that survive, and `dice` chooses them. */
#include "base/error.h"
#include "raft/wal/internal.h"
#include "tests/unit/fixtures/wal_memory.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <inttypes.h>
#include <string.h>
#include <cmocka.h>

#define SEGMENT 12288u
#define LAST_MAX 512u

/* What the log must hold: the terms of its entries, and the hard state. */
struct promise {
	uint64_t terms[LAST_MAX];
	uint64_t last;
	uint64_t trimmed; /* Entries below this index may be gone. */
	struct raft_hard_state hard;
	uint64_t epoch;
};

static struct promise kept;      /* The state after the saves that returned. */
static struct promise attempted; /* Also includes the save that did not return. */
static struct wal *w;
static struct error why;
static uint64_t dice;

/* Builds an entry whose data is derived from its index and term. */
static struct raft_entry entry_of(uint64_t index, uint64_t term, uint8_t *buffer)
{
	uint32_t size = (uint32_t)((index * 37 + term * 11) % 1500);
	for (uint32_t i = 0; i < size; i++)
		buffer[i] = (uint8_t)(index + term * 3 + i);
	return (struct raft_entry){.term = term,
				   .index = index,
				   .type = RAFT_ENTRY_COMMAND,
				   .size = size,
				   .data = buffer};
}

/* Appends as the writer thread does: a write that failed with ENOSPC is retried. */
static int append(const struct raft_hard_state *hard, const struct raft_entry *entries,
		  uint32_t count)
{
	struct writer records = {0};
	size_t done = 0;
	int rc;
	wal_record_save(&records, hard, entries, count);
	do
		rc = wal_append(w, records.data, records.size, &done);
	while (rc == -ENOSPC);
	writer_free(&records);
	return rc;
}

/* Saves `count` entries from `index` on, of `term`, with a hard state of that term. */
static bool save(uint64_t index, uint64_t term, uint32_t count)
{
	static uint8_t buffer[8][1500];
	struct raft_entry entries[8];
	attempted.hard = (struct raft_hard_state){
		.term = term, .vote = term % 3 + 1, .commit = kept.hard.commit};
	for (uint32_t i = 0; i < count; i++) {
		entries[i] = entry_of(index + i, term, buffer[i]);
		attempted.terms[index + i] = term;
	}
	if (count > 0)
		attempted.last = index + count - 1;
	if (append(&attempted.hard, entries, count) != 0)
		return false;
	kept = attempted;
	return true;
}

static bool trim(uint64_t index)
{
	attempted.trimmed = kept.trimmed = index;
	return wal_trim(w, index) == 0;
}

/* Removes all entries, as after an erasure. A split that failed with ENOSPC is retried. */
static bool erase(void)
{
	int rc;
	attempted.trimmed = kept.trimmed = kept.last;
	do
		rc = wal_split_after(w, kept.last);
	while (rc == -ENOSPC);
	return rc == 0 && wal_trim(w, kept.last + 1) == 0;
}

static int check_entry(void *ctx, const struct raft_entry *e)
{
	static uint8_t buffer[1500];
	const struct promise *p = ctx;
	struct raft_entry expected = entry_of(e->index, p->terms[e->index], buffer);
	return e->term == expected.term && e->size == expected.size &&
			       memcmp(e->data, buffer, e->size) == 0
		       ? 0
		       : 1;
}

/* Returns true if the open log has exactly this state, in a later epoch. */
static bool holds(struct promise *p)
{
	struct raft_hard_state hard = wal_hard_state(w);
	if (wal_last(w) != p->last || hard.term != p->hard.term || hard.vote != p->hard.vote ||
	    wal_epoch(w) <= p->epoch)
		return false;
	if (wal_first(w) > p->trimmed + 1 && wal_first(w) > 1)
		return false;
	return p->last < wal_first(w) ||
	       wal_read(w, wal_first(w), p->last + 1, SIZE_MAX, check_entry, p) == 0;
}

/* Replaces the log up to `index` with a snapshot. */
static bool reset(uint64_t index, uint64_t term)
{
	attempted.last = attempted.trimmed = index;
	int rc;
	do
		rc = wal_reset(w, index, term);
	while (rc == -ENOSPC);
	if (rc != 0)
		return false;
	kept = attempted;
	return true;
}

/* The log must hold the acknowledged state, with or without the save in flight. What it holds
 * counts as acknowledged from now on. The arguments only describe the crash for a failure
 * message. */
static void adopt(const char *when, uint64_t first, uint64_t second)
{
	if (holds(&attempted))
		kept = attempted;
	else if (!holds(&kept))
		fail_msg("%s at effect %" PRIu64 ", then at %" PRIu64 ": entries to %" PRIu64
			 " where %" PRIu64 " were promised",
			 when, first, second, wal_last(w), kept.last);
	kept.epoch = wal_epoch(w);
	attempted = kept;
}

static bool open_log(void)
{
	struct wal_config config = {
		.dir = "wal", .cluster_id = 7, .node_id = 3, .segment_bytes = SEGMENT};
	return wal_open(&config, &w, &why) == 0;
}

static void close_log(void)
{
	wal_close(w);
	w = NULL;
}

static void assert_acknowledged_saves_kept(const char *when, uint64_t first, uint64_t second)
{
	if (!open_log())
		fail_msg("%s at effect %" PRIu64 ", then at %" PRIu64 ": %s", when, first, second,
			 why.text);
	adopt(when, first, second);
	close_log();
}

/* Runs a sample workload: a few segments, replaced tails, votes, a trim, an erasure and a reset.
 * It stops at the first call that fails. */
static void run_workload(void)
{
	bool ok = open_log();
	uint64_t term = 1;
	for (uint32_t i = 0; ok && i < 24; i++) {
		term += i % 3 == 0;
		ok = i % 5 == 4 && kept.last > kept.trimmed + 3
			     ? save(kept.last - 1, term, /*count=*/3)
			     : save(kept.last + 1, term, 1 + i % 4);
		if (ok && i % 4 == 1)
			ok = save(/*index=*/0, ++term, /*count=*/0);
		while (ok && wal_prepare(w) == 1)
			continue;
		if (ok && i == 11)
			ok = trim(kept.last / 2);
		if (ok && i == 14)
			ok = erase();
		if (ok && i == 17)
			ok = reset(kept.last + 7, term);
	}
	close_log();
}

/* Opens the log after a kill, checks it, and saves some more, until the disk dies again. */
static void recover(uint64_t first, uint64_t second)
{
	bool ok = open_log();
	if (ok)
		adopt("killed", first, second);
	ok = ok && save(kept.last + 1, kept.hard.term + 1, 2);
	ok = ok && save(kept.last, kept.hard.term + 1, 1);
	close_log();
}

/* Runs the workload on an empty disk, which is full at effect `full_at`, and dead from effect
 * `dies_at` on. UINT64_MAX means never. */
static void run_workload_with_enospc(uint64_t full_at, uint64_t dies_at)
{
	memory_format();
	memset(&kept, 0, sizeof(kept));
	attempted = kept;
	memory.full_at = full_at;
	memory.dies_at = dies_at;
	run_workload();
}

static void run_workload_until(uint64_t dies_at)
{
	run_workload_with_enospc(UINT64_MAX, dies_at);
}

static uint64_t count_disk_operations(void)
{
	run_workload_until(UINT64_MAX);
	return memory.effects;
}

static void acknowledged_saves_survive_a_power_cut_at_any_disk_operation(void **state)
{
	static const uint32_t surviving_percents[] = {0, 100, 50, 20, 80};
	(void)state;
	uint64_t effects = count_disk_operations();
	assert_true(effects > 100);
	for (uint64_t at = 0; at <= effects; at++)
		for (uint32_t k = 0; k < 5; k++) {
			dice = at * 5 + k;
			run_workload_until(at);
			memory_cut(surviving_percents[k], &dice);
			assert_acknowledged_saves_kept("power cut", at, 0);
		}
}

/* The next process sees what a killed process left in the page cache. A power cut then loses that
 * data. */
static void acknowledged_saves_survive_a_power_cut_during_recovery(void **state)
{
	(void)state;
	uint64_t effects = count_disk_operations();
	for (uint64_t at = 0; at <= effects; at++)
		for (uint64_t second = 0, more = 1; more; second++) {
			dice = at * 1000 + second;
			run_workload_until(at);
			memory_kill();
			memory.dies_at = second;
			recover(at, second);
			more = memory.effects > second;
			memory_cut(second % 3 == 0 ? 0 : 50, &dice);
			assert_acknowledged_saves_kept("killed", at, second);
		}
}

/* The log continues unharmed, whichever part of the failed write had reached the disk. The power is
 * cut one to eight effects later, or at the end. */
static void acknowledged_saves_survive_enospc_followed_by_a_power_cut(void **state)
{
	(void)state;
	uint64_t effects = count_disk_operations();
	for (uint64_t at = 0; at <= effects; at++)
		for (uint64_t later = 1; later <= 9; later++) {
			dice = at * 10 + later;
			run_workload_with_enospc(at, later < 9 ? at + later : UINT64_MAX);
			memory_cut(later % 3 * 50, &dice);
			assert_acknowledged_saves_kept("full", at, later);
		}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(acknowledged_saves_survive_a_power_cut_at_any_disk_operation),
		cmocka_unit_test(acknowledged_saves_survive_a_power_cut_during_recovery),
		cmocka_unit_test(acknowledged_saves_survive_enospc_followed_by_a_power_cut),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
