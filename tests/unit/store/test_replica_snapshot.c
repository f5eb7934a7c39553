/* Tests how a snapshot passes through the replica. It keeps its place in the order of saves, and is
 * used only once it is durable.
 *
 * This node is follower 1. replica_stored reports that a save is durable, and w->saves is the
 * number of the last save. A snapshot resets the log, and has a save of its own without entries. */
#include "store/replica/log_trim.h"
#include "store/replica/replica.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define SECOND INT64_C(1000000000)

struct world {
	struct raft *raft;
	struct inflight *pending;
	struct replica *replica;
	char trace[512]; /* A trace of the callbacks, in order. */
	uint64_t saves;
	int sent;
};

static void add_to_trace(struct world *w, const char *format, uint64_t a, uint64_t b)
{
	size_t at = strlen(w->trace);
	snprintf(w->trace + at, sizeof(w->trace) - at, format, (unsigned long long)a,
		 (unsigned long long)b);
}

static void port_send(void *ctx, uint64_t to, enum peer_kind kind, struct span payload)
{
	struct world *w = ctx;
	(void)to, (void)kind, (void)payload;
	w->sent++;
}

static void port_save(void *ctx, uint64_t save, const struct raft_hard_state *hard,
		      const struct raft_entry *entries, uint32_t count)
{
	struct world *w = ctx;
	(void)hard, (void)entries;
	w->saves = save;
	add_to_trace(w, "save %llu ", count, 0);
}

static void port_reset(void *ctx, uint64_t index, uint64_t term)
{
	add_to_trace(ctx, "reset %llu,%llu ", index, term);
}

static void port_installed(void *ctx)
{
	add_to_trace(ctx, "installed ", 0, 0);
}

static void port_apply(void *ctx, const struct raft_entry *entries, uint32_t count)
{
	add_to_trace(ctx, "apply %llu+%llu ", entries[0].index, count);
}

static void port_members(void *ctx, const struct raft_members *m)
{
	(void)ctx, (void)m;
}

static void port_nothing(void *ctx)
{
	(void)ctx;
}

static bool port_never_full(void *ctx)
{
	(void)ctx;
	return false;
}

static bool port_date(void *ctx, struct span command)
{
	(void)ctx, (void)command;
	return true;
}

static const struct raft_members three = {.voters = {1, 2, 3}, .voters_count = 3};

static int setup(void **state)
{
	struct world *w = calloc(1, sizeof(*w));
	const struct raft_config config = {.id = 1,
					   .members = &three,
					   .election_ms = 1000,
					   .heartbeat_ms = 100,
					   .seed = 1,
					   .log_first = 1,
					   .cache_bytes_max = 1 << 20,
					   .inflight_max = 8,
					   .uncommitted_bytes_max = 1 << 20};
	const struct replica_callbacks ports = {
		.ctx = w,
		.send = port_send,
		.save = port_save,
		.reset = port_reset,
		.installed = port_installed,
		.apply = port_apply,
		.reads_confirmed = port_nothing,
		.members = port_members,
		.members_committed = port_members,
		.is_backlogged = port_never_full,
		.stamp_time = port_date,
	};
	assert_int_equal(raft_new(&config, &w->raft), 0);
	w->pending = inflight_new(/*origin=*/1, /*epoch=*/1, 5 * SECOND, /*numbered=*/NULL);
	w->replica = replica_new(w->raft, w->pending, &ports);
	*state = w;
	return 0;
}

static int teardown(void **state)
{
	struct world *w = *state;
	replica_free(w->replica);
	raft_free(w->raft);
	inflight_free(w->pending);
	free(w);
	return 0;
}

/* Leader 2 sends the entries from..to of term 4, with the commit index `commit`. */
static void leader_appends(struct world *w, uint64_t from, uint64_t to, uint64_t before_term,
			   uint64_t commit)
{
	struct raft_entry entries[16];
	struct writer bytes = {0};
	for (uint64_t i = from; i <= to; i++)
		entries[i - from] = (struct raft_entry){.term = 4, .index = i};
	struct raft_message m = {.type = RAFT_APPEND,
				 .from = 2,
				 .to = 1,
				 .term = 4,
				 .log_index = from - 1,
				 .log_term = before_term,
				 .commit = commit,
				 .entries = entries,
				 .entries_count = (uint32_t)(to + 1 - from)};
	raft_message_encode(&bytes, &m);
	replica_frame(w->replica, 2, PEER_RAFT, (struct span){bytes.data, bytes.size});
	writer_free(&bytes);
	replica_run(w->replica);
}

/* The trace shows "save COUNT", "apply FIRST+COUNT" and "reset INDEX,TERM". A second snapshot is
 * refused meanwhile with -EBUSY, and an outdated one with -EALREADY. */
static void a_snapshot_is_installed_only_after_its_save_is_durable(void **state)
{
	struct world *w = *state;
	replica_tick(w->replica, SECOND / 10);
	leader_appends(w, /*from=*/1, /*to=*/3, /*before_term=*/0, /*commit=*/2);
	replica_stored(w->replica, w->saves);
	replica_run(w->replica);
	assert_string_equal(w->trace, "save 3 apply 1+2 ");
	w->trace[0] = 0;
	assert_int_equal(replica_install(w->replica, /*index=*/100, /*term=*/4, &three), 0);
	assert_int_equal(replica_install(w->replica, /*index=*/200, /*term=*/4, &three), -EBUSY);
	replica_run(w->replica);
	assert_string_equal(w->trace, "reset 100,4 save 0 ");
	assert_int_equal(replica_install(w->replica, /*index=*/200, /*term=*/4, &three), -EBUSY);
	/* Later entries arrive before the snapshot is durable. They are still applied after it. */
	leader_appends(w, /*from=*/101, /*to=*/102, /*before_term=*/4, /*commit=*/102);
	assert_string_equal(w->trace, "reset 100,4 save 0 save 2 ");
	int before = w->sent;
	replica_stored(w->replica, w->saves - 1);
	replica_run(w->replica);
	assert_string_equal(w->trace, "reset 100,4 save 0 save 2 installed ");
	assert_true(w->sent > before);
	replica_stored(w->replica, w->saves);
	replica_run(w->replica);
	assert_string_equal(w->trace, "reset 100,4 save 0 save 2 installed apply 101+2 ");
	assert_int_equal(replica_install(w->replica, /*index=*/90, /*term=*/4, &three), -EALREADY);
	assert_int_equal(replica_install(w->replica, /*index=*/200, /*term=*/4, &three), 0);
}

static void a_snapshot_is_acknowledged_only_once_it_is_durable(void **state)
{
	struct world *w = *state;
	replica_tick(w->replica, SECOND / 10);
	leader_appends(w, /*from=*/1, /*to=*/1, /*before_term=*/0, /*commit=*/0);
	replica_stored(w->replica, w->saves);
	replica_run(w->replica);
	int before = w->sent;
	assert_int_equal(replica_install(w->replica, /*index=*/100, /*term=*/4, &three), 0);
	replica_run(w->replica);
	assert_int_equal(w->sent, before);
	replica_stored(w->replica, w->saves);
	assert_int_equal(w->sent, before + 1);
}

static void a_replica_with_a_failed_disk_refuses_snapshots(void **state)
{
	struct world *w = *state;
	replica_fail(w->replica);
	assert_int_equal(replica_install(w->replica, /*index=*/100, /*term=*/4, &three), -EBUSY);
}

/* trim_point returns the index below which the log may be deleted. `everywhere` is the last index
 * that all members have, `recent` the first in the newest segments, and `held` that of a snapshot
 * in flight. */
static void trim_point_retains_entries_that_are_still_needed(void **state)
{
	(void)state;
	struct trim_facts f = {.last = 50000,
			       .durable = 49000,
			       .everywhere = 48000,
			       .recent = 100,
			       .held = UINT64_MAX,
			       .bytes = 1 << 20};
	assert_int_equal(trim_point(&f), 48000);
	/* A member is down, so ten thousand entries are retained for it. */
	f.everywhere = 7;
	assert_int_equal(trim_point(&f), 40000);
	/* They are retained only up to 64 MiB. */
	f.recent = 47000;
	assert_int_equal(trim_point(&f), 47000);
	/* A snapshot in flight retains the entries after it, unless the log has grown very
	 * large. */
	f.held = 20000;
	assert_int_equal(trim_point(&f), 20000);
	f.bytes = TRIM_HELD_BYTES + 1;
	assert_int_equal(trim_point(&f), 47000);
	f.store_bytes = TRIM_HELD_BYTES_MAX;
	assert_int_equal(trim_point(&f), 20000);
	f.bytes = TRIM_HELD_BYTES_MAX + 1;
	assert_int_equal(trim_point(&f), 47000);
	/* Entries that the store would lose in a power cut are always retained. */
	f.durable = 1000;
	assert_int_equal(trim_point(&f), 1000);
	/* Nor does a snapshot retain a log that is about to fill the disk. */
	f = (struct trim_facts){.durable = 50, .everywhere = 40, .held = 20, .cramped = true};
	assert_int_equal(trim_point(&f), 40);
	f = (struct trim_facts){
		.last = 500, .durable = 400, .everywhere = 0, .recent = 1, .held = UINT64_MAX};
	assert_int_equal(trim_point(&f), 1);
	/* An erasure that is due waits for no member, but still for the store. */
	f.held = 20;
	f.erasure_is_due = true;
	assert_int_equal(trim_point(&f), 400);
}

#define story(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		story(a_snapshot_is_installed_only_after_its_save_is_durable),
		story(a_snapshot_is_acknowledged_only_once_it_is_durable),
		story(a_replica_with_a_failed_disk_refuses_snapshots),
		cmocka_unit_test(trim_point_retains_entries_that_are_still_needed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
