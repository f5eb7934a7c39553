/* Tests the transfer of a snapshot between two members. The network loses, duplicates and reorders
 * frames, and either end may go away and return. Both ends are state machines that run in simulated
 * time.
 *
 * The sender offers a snapshot, the receiver pulls its chunks, and either side ends the transfer
 * with TRANSFER_OVER and an outcome. w->ready is the received store, and run_ms returns early once
 * it is set. sender_retain_index is the index after which the sender's log must be kept. A sender
 * numbers its snapshots from (seed << 20) + 1.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. begin_command and end_command
 * enclose a command of several changes. mvcc_flush commits the write buffer to LMDB. */
#include "tests/unit/fixtures/mvcc.h"

#include "store/datadir.h"
#include "store/mvcc/internal.h"
#include "store/snapshot/receive.h"
#include "store/snapshot/send.h"
#include "tests/lib/shorthand.h"
#include "tests/lib/files.h"

#include <sys/param.h>

#define SENDER 1u
#define BYTES_PER_S (32u << 20)
#define RECEIVER 2u
#define OTHER_SENDER 3u
#define OTHER_RECEIVER 9u
#define RETAINS_NOTHING UINT64_MAX
#define NO_OUTCOME (-1)
#define MS INT64_C(1000000)
#define FRAMES_MAX 256

struct frame {
	uint64_t from, to;
	int64_t due_ns;
	struct writer bytes;
};

struct world {
	struct fixture a; /* The store that is sent. */
	char data[256];   /* The receiver's data directory. */
	int64_t now_ns;
	uint64_t random;
	int loss_percent;
	int64_t delay_ns; /* The maximum delay of a frame. */
	int64_t chunk_ns; /* If set, each chunk occupies the line for this long. */
	int64_t line_free_ns;
	struct frame frames[FRAMES_MAX];
	int frames_count;
	struct sender *sender;
	struct receiver *receiver;
	uint64_t applied; /* The receiver's applied index. */
	struct mvcc *ready;
	uint64_t ready_index;
	int transfers_ended;
	int damaged;
	int readies;
	int pulls, chunks;
	uint64_t chunk_bytes;
	int outcome; /* The outcome in the receiver's last TRANSFER_OVER, or NO_OUTCOME. */
	uint64_t seed;
	uint64_t segment_bytes; /* See struct receiver_config. */
	char last_log_line[700];
	/* Tampers with the sender's frames. */
	void (*tamper)(struct world *w, struct transfer_frame *f);
};

static struct world *world_of(void **state)
{
	return *state;
}

static uint64_t draw(struct world *w)
{
	w->random ^= w->random << 13;
	w->random ^= w->random >> 7;
	w->random ^= w->random << 17;
	return w->random;
}

static void note_frame(struct world *w, uint64_t from, const struct transfer_frame *f)
{
	w->pulls += f->kind == TRANSFER_PULL;
	if (f->kind == TRANSFER_CHUNK) {
		w->chunks++;
		w->chunk_bytes += f->chunk.size;
	}
	if (from == RECEIVER && f->kind == TRANSFER_OVER)
		w->outcome = f->outcome;
}

static void put_on_wire(struct world *w, uint64_t from, uint64_t to, struct span payload)
{
	struct transfer_frame f;
	assert_int_equal(transfer_decode(payload, &f), 0);
	note_frame(w, from, &f);
	int copies = w->loss_percent > 0 && draw(w) % 10 == 0 ? 2 : 1;
	for (;
	     copies > 0 && (int)(draw(w) % 100) >= w->loss_percent && w->frames_count < FRAMES_MAX;
	     copies--) {
		struct frame *x = &w->frames[w->frames_count++];
		*x = (struct frame){.from = from,
				    .to = to,
				    .due_ns = w->now_ns +
					      (int64_t)(draw(w) % (uint64_t)(w->delay_ns + 1))};
		if (w->chunk_ns > 0 && f.kind == TRANSFER_CHUNK)
			x->due_ns = w->line_free_ns = MAX(w->line_free_ns, w->now_ns) + w->chunk_ns;
		if (w->tamper && from == SENDER)
			w->tamper(w, &f);
		transfer_encode(&x->bytes, &f);
	}
}

static void source_sends(void *ctx, uint64_t to, struct span payload)
{
	put_on_wire(ctx, SENDER, to, payload);
}

static void sink_sends(void *ctx, uint64_t to, struct span payload)
{
	put_on_wire(ctx, RECEIVER, to, payload);
}

static void source_is_over(void *ctx, uint64_t to)
{
	struct world *w = ctx;
	(void)to;
	w->transfers_ended++;
}

static void source_is_damaged(void *ctx)
{
	((struct world *)ctx)->damaged++;
}

static uint64_t sink_applied(void *ctx)
{
	return ((struct world *)ctx)->applied;
}

static void sink_is_ready(void *ctx, struct mvcc *store, uint64_t index, uint64_t term)
{
	struct world *w = ctx;
	assert_null(w->ready);
	assert_int_equal(term, 1);
	w->ready = store;
	w->ready_index = index;
	w->readies++;
}

static void sink_says(void *ctx, const char *line)
{
	struct world *w = ctx;
	snprintf(w->last_log_line, sizeof w->last_log_line, "%s", line);
}

static void start_sender(struct world *w)
{
	const struct sender_callbacks ports = {w, source_sends, source_is_over, source_is_damaged};
	w->sender = sender_new(w->a.m, w->a.dir, ++w->seed, BYTES_PER_S, &ports);
}

static void start_receiver(struct world *w)
{
	const struct receiver_callbacks ports = {w, sink_sends, sink_applied, sink_is_ready,
						 sink_says};
	const struct receiver_config config = {.data = w->data,
					       .cluster_id = CLUSTER,
					       .map_bytes = 1 << 28,
					       .segment_bytes = w->segment_bytes,
					       .no_sync = true};
	w->receiver = receiver_new(&config, &ports);
}

static void stop_receiver(struct world *w)
{
	receiver_free(w->receiver);
	if (w->ready)
		mvcc_close(w->ready);
	w->ready = NULL;
}

/* Creates a store of about 4 MB, which makes about sixteen chunks. */
static int setup(void **state)
{
	static char content_of[MVCC_INLINE_MAX];
	struct world *w = calloc(1, sizeof *w);
	void *a;
	assert_int_equal(fixture_setup(&a), 0);
	w->a = *(struct fixture *)a;
	free(a);
	for (int i = 0; i < 1000; i++) {
		char key[32];
		snprintf(key, sizeof key, "file %d", i % 700);
		memset(content_of, 'a' + i % 26, sizeof content_of);
		begin_command(&w->a);
		put_key(&w->a, key, S_IFREG | 0644, content_of, sizeof content_of);
		end_command(&w->a);
	}
	begin_command(&w->a);
	mvcc_put_meta(w->a.m, text("other"), text("meta"));
	end_command(&w->a);
	assert_int_equal(mvcc_flush(w->a.m), 0);
	snprintf(w->data, sizeof w->data, "%.200s.sink", w->a.dir);
	assert_int_equal(mkdir(w->data, 0700), 0);
	w->random = 88172645463325252u;
	w->delay_ns = MS;
	w->outcome = NO_OUTCOME;
	w->now_ns = 1000 * MS;
	start_sender(w);
	start_receiver(w);
	*state = w;
	return 0;
}

static int teardown(void **state)
{
	struct world *w = *state;
	stop_receiver(w);
	sender_free(w->sender);
	for (int i = 0; i < w->frames_count; i++)
		writer_free(&w->frames[i].bytes);
	mvcc_close(w->a.m);
	store_remove(&w->a);
	dir_remove(w->data);
	free(w);
	return 0;
}

static void deliver(struct world *w)
{
	for (int i = 0; i < w->frames_count; i++) {
		struct frame x = w->frames[i];
		struct transfer_frame f;
		if (x.due_ns > w->now_ns)
			continue;
		w->frames[i--] = w->frames[--w->frames_count];
		assert_int_equal(transfer_decode((struct span){x.bytes.data, x.bytes.size}, &f), 0);
		if (x.to == RECEIVER)
			receiver_frame(w->receiver, x.from, &f, w->now_ns);
		else if (x.to == SENDER)
			sender_frame(w->sender, x.from, &f, w->now_ns);
		writer_free(&x.bytes);
	}
}

static void run_one_ms(struct world *w)
{
	w->now_ns += MS;
	deliver(w);
	if (w->now_ns >= sender_deadline_ns(w->sender))
		sender_run(w->sender, w->now_ns);
	if (w->now_ns >= receiver_deadline_ns(w->receiver))
		receiver_run(w->receiver, w->now_ns);
}

static void run_ms(struct world *w, int64_t ms)
{
	for (; ms > 0 && !w->ready; ms--)
		run_one_ms(w);
}

/* The setup's last put, number 999, went to "file 299". */
static void assert_snapshot_received(struct world *w)
{
	void *meta;
	size_t size;
	uint64_t keys;
	struct record r = {0};
	assert_non_null(w->ready);
	assert_int_equal(w->ready_index, w->a.index);
	assert_int_equal(mvcc_revision(w->ready), mvcc_revision(w->a.m));
	assert_int_equal(mvcc_count(w->ready, (struct span){NULL, 0}, (struct span){NULL, 0},
				    /*rev=*/0, &keys),
			 0);
	assert_int_equal(keys, 700);
	assert_int_equal(mvcc_get(w->ready, text("file 299"), LATEST_REVISION, &r), 0);
	assert_int_equal(*(const char *)r.data.data, 'a' + 999 % 26);
	record_done(&r);
	assert_int_equal(mvcc_get_meta(w->ready, text("other"), &meta, &size), 0);
	free(meta);
}

/* Pretends that the received snapshot is installed, and tells the receiver. */
static void finish_install(struct world *w)
{
	mvcc_close(w->ready);
	w->ready = NULL;
	w->applied = w->ready_index;
	/* This test has no old store to replace. */
	assert_int_equal(datadir_switch(w->data), -ENOENT);
	receiver_settled(w->receiver, TRANSFER_TAKEN);
}

static void a_snapshot_is_transferred_and_the_log_retained_meanwhile(void **state)
{
	struct world *w = world_of(state);
	assert_int_equal(sender_retain_index(w->sender), RETAINS_NOTHING);
	sender_want(w->sender, RECEIVER);
	run_ms(w, /*ms=*/3000);
	assert_snapshot_received(w);
	assert_int_equal(sender_retain_index(w->sender), w->a.index);
	assert_int_equal(w->transfers_ended, 0);
	finish_install(w);
	for (int i = 0; i < 10; i++)
		run_one_ms(w);
	assert_int_equal(w->transfers_ended, 1);
	assert_int_equal(w->outcome, TRANSFER_TAKEN);
	/* No chunk was sent twice, and the sender retains the log for a while longer. */
	assert_in_range(w->chunks, 12, 20);
	assert_int_equal(sender_retain_index(w->sender), w->a.index);
	w->now_ns += SENDER_IDLE_NS;
	run_one_ms(w);
	assert_int_equal(sender_retain_index(w->sender), RETAINS_NOTHING);
	assert_int_equal(w->transfers_ended, 1);
}

static void the_sender_retains_the_log_until_the_receiver_catches_up(void **state)
{
	struct world *w = world_of(state);
	sender_want(w->sender, RECEIVER);
	while (w->chunks < 3)
		run_one_ms(w);
	/* The member caught up from its old log. The transfer continues. */
	sender_caught_up(w->sender, RECEIVER);
	run_ms(w, /*ms=*/3000);
	assert_snapshot_received(w);
	finish_install(w);
	for (int i = 0; i < 10; i++)
		run_one_ms(w);
	assert_int_equal(sender_retain_index(w->sender), w->a.index);
	sender_caught_up(w->sender, OTHER_RECEIVER);
	assert_int_equal(sender_retain_index(w->sender), w->a.index);
	sender_caught_up(w->sender, RECEIVER);
	assert_int_equal(sender_retain_index(w->sender), RETAINS_NOTHING);
}

/* The window is the RECEIVER_AHEAD chunks that a receiver may request in advance. */
static void a_transfer_honours_its_rate_limit_and_window(void **state)
{
	struct world *w = world_of(state);
	w->delay_ns = 0;
	sender_want(w->sender, RECEIVER);
	int64_t began = w->now_ns;
	while (!w->ready) {
		run_one_ms(w);
		assert_in_range(w->frames_count, 0, RECEIVER_AHEAD + 2);
		int64_t due = (int64_t)(w->chunk_bytes * 1000000000u / BYTES_PER_S);
		/* The margin allows for the last chunk, which was just sent, for the size of a
		 * time step, and for the 5 ms that a sender may make up. */
		assert_true(w->now_ns - began + 15 * MS >= due);
		assert_true(w->now_ns - began < 3000 * MS);
	}
	assert_snapshot_received(w);
}

static void a_transfer_completes_despite_33_percent_frame_loss(void **state)
{
	struct world *w = world_of(state);
	for (uint64_t seed = 1; seed <= 10; seed++) {
		w->random = seed * UINT64_C(0x9e3779b97f4a7c15);
		w->loss_percent = 33;
		w->delay_ns = 30 * MS;
		w->applied = 0;
		sender_want(w->sender, RECEIVER);
		run_ms(w, /*ms=*/120000);
		assert_snapshot_received(w);
		finish_install(w);
		mvcc_load_remove(w->data);
		char dir[300];
		snprintf(dir, sizeof dir, "%s/" DATADIR_NEW, w->data);
		assert_int_equal(mvcc_load_remove(dir), 0);
		w->loss_percent = 0;
		for (int i = 0; i < 100; i++)
			run_one_ms(w);
		w->now_ns += SENDER_IDLE_NS;
		run_one_ms(w);
		assert_int_equal(sender_retain_index(w->sender), RETAINS_NOTHING);
	}
}

/* The receiver restarts after every four chunks, and must keep more bytes each time. */
static void a_restarted_receiver_resumes_the_transfer(void **state)
{
	struct world *w = world_of(state);
	struct receiver_stats stats = {0};
	uint64_t last = 0;
	sender_want(w->sender, RECEIVER);
	for (int round = 0; round < 4; round++) {
		w->chunks = 0;
		while (w->chunks < 4)
			run_one_ms(w);
		assert_null(w->ready);
		stop_receiver(w);
		start_receiver(w);
		do {
			run_one_ms(w);
			receiver_stats(w->receiver, &stats);
		} while (stats.id == 0);
		assert_true(stats.resumed_bytes > last);
		assert_int_equal(stats.bytes, stats.resumed_bytes);
		last = stats.resumed_bytes;
	}
	run_ms(w, /*ms=*/10000);
	assert_snapshot_received(w);
}

static void a_complete_snapshot_is_not_resent_after_a_receiver_restart(void **state)
{
	struct world *w = world_of(state);
	sender_want(w->sender, RECEIVER);
	run_ms(w, /*ms=*/3000);
	assert_snapshot_received(w);
	stop_receiver(w);
	start_receiver(w);
	w->chunks = 0;
	run_ms(w, /*ms=*/3000);
	assert_snapshot_received(w);
	assert_int_equal(w->chunks, 0);
}

/* A whole snapshot has about 16 chunks. */
static void a_restarted_sender_starts_the_transfer_again(void **state)
{
	struct world *w = world_of(state);
	sender_want(w->sender, RECEIVER);
	while (w->chunks < 8)
		run_one_ms(w);
	sender_free(w->sender);
	start_sender(w);
	sender_want(w->sender, RECEIVER);
	w->chunks = 0;
	run_ms(w, /*ms=*/10000);
	assert_snapshot_received(w);
	assert_in_range(w->chunks, 12, 24);
}

/* A whole snapshot has about 16 chunks. stats.id is 0 once the receiver has given up. */
static void a_receiver_times_out_but_keeps_its_chunks_for_resuming(void **state)
{
	struct world *w = world_of(state);
	struct receiver_stats stats;
	sender_want(w->sender, RECEIVER);
	while (w->chunks < 8)
		run_one_ms(w);
	w->loss_percent = 100;
	for (int i = 0; i < 20000; i++)
		run_one_ms(w);
	receiver_stats(w->receiver, &stats);
	assert_int_equal(stats.id, 0);
	w->loss_percent = 0;
	w->chunks = 0;
	run_ms(w, /*ms=*/5000);
	assert_snapshot_received(w);
	assert_in_range(w->chunks, 1, 12);
}

/* An erasure removes history from all files, and the chunks may contain some of it. */
static void an_erasure_drops_the_chunks_once_the_transfer_has_ended(void **state)
{
	struct world *w = world_of(state);
	sender_want(w->sender, RECEIVER);
	while (w->chunks < 8)
		run_one_ms(w);
	w->loss_percent = 100;
	receiver_drop_partial(w->receiver);
	assert_true(datadir_has(w->data, DATADIR_NEW));
	for (int i = 0; i < 20000; i++)
		run_one_ms(w);
	assert_false(datadir_has(w->data, DATADIR_NEW));
}

static void a_sender_abandons_a_receiver_after_a_minute_of_silence(void **state)
{
	struct world *w = world_of(state);
	w->loss_percent = 100;
	sender_want(w->sender, RECEIVER);
	for (int i = 0; i < 59000; i++)
		run_one_ms(w);
	assert_int_equal(w->transfers_ended, 0);
	assert_int_equal(sender_retain_index(w->sender), w->a.index);
	for (int i = 0; i < 2000; i++)
		run_one_ms(w);
	assert_int_equal(w->transfers_ended, 1);
	assert_int_equal(sender_retain_index(w->sender), RETAINS_NOTHING);
	assert_int_equal(sender_deadline_ns(w->sender), INT64_MAX);
}

static void an_up_to_date_receiver_declines_the_snapshot(void **state)
{
	struct world *w = world_of(state);
	w->applied = w->a.index;
	sender_want(w->sender, RECEIVER);
	run_ms(w, /*ms=*/100);
	assert_int_equal(w->outcome, TRANSFER_NEEDLESS);
	assert_int_equal(w->chunks, 0);
	assert_int_equal(w->transfers_ended, 1);
}

/* The receiver is busy until the first snapshot is installed, and then no longer needs the
 * second. */
static void a_receiver_refuses_a_second_offer_during_a_transfer(void **state)
{
	struct world *w = world_of(state);
	struct mvcc_dump *d;
	sender_want(w->sender, RECEIVER);
	while (w->chunks < 4)
		run_one_ms(w);
	assert_int_equal(mvcc_dump_open(w->a.m, &d), 0);
	struct transfer_frame f = {
		.kind = TRANSFER_OFFER, .id = 77, .manifest = mvcc_dump_manifest(d)};
	receiver_frame(w->receiver, OTHER_SENDER, &f, w->now_ns);
	assert_int_equal(w->outcome, TRANSFER_BUSY);
	run_ms(w, /*ms=*/3000);
	assert_snapshot_received(w);
	w->outcome = NO_OUTCOME;
	receiver_frame(w->receiver, OTHER_SENDER, &f, w->now_ns);
	assert_int_equal(w->outcome, TRANSFER_BUSY);
	finish_install(w);
	receiver_frame(w->receiver, OTHER_SENDER, &f, w->now_ns);
	assert_int_equal(w->outcome, TRANSFER_NEEDLESS);
	mvcc_dump_close(d);
}

static void a_busy_receiver_is_offered_a_newer_snapshot_later(void **state)
{
	struct world *w = world_of(state);
	sender_want(w->sender, RECEIVER);
	run_one_ms(w);
	struct transfer_frame busy = {
		.kind = TRANSFER_OVER, .id = w->seed * (1 << 20) + 1, .outcome = TRANSFER_BUSY};
	sender_frame(w->sender, RECEIVER, &busy, w->now_ns);
	assert_int_equal(sender_retain_index(w->sender), RETAINS_NOTHING);
	assert_int_equal(w->transfers_ended, 0);
	put_file(&w->a, "one more", "x");
	assert_int_equal(mvcc_flush(w->a.m), 0);
	run_ms(w, /*ms=*/5000);
	assert_non_null(w->ready);
	assert_int_equal(w->ready_index, w->a.index);
}

static void a_sender_runs_at_most_two_transfers_at_a_time(void **state)
{
	struct world *w = world_of(state);
	w->loss_percent = 100;
	for (uint64_t to = 10; to < 14; to++)
		sender_want(w->sender, to);
	run_one_ms(w);
	uint64_t first = sender_retain_index(w->sender);
	put_file(&w->a, "one more", "x");
	assert_int_equal(mvcc_flush(w->a.m), 0);
	for (int i = 0; i < 1000; i++)
		run_one_ms(w);
	assert_int_equal(sender_retain_index(w->sender), first);
	/* The first two transfers are abandoned after a minute. The other members then get a
	 * snapshot of the newer state. */
	for (int i = 0; i < 61000; i++)
		run_one_ms(w);
	assert_int_equal(w->transfers_ended, 2);
	assert_int_equal(sender_retain_index(w->sender), first + 1);
}

/* OTHER_RECEIVER does not exist, so its transfer never gets beyond the offer. */
static void losing_leadership_cancels_only_unstarted_transfers(void **state)
{
	struct world *w = world_of(state);
	sender_want(w->sender, RECEIVER);
	while (w->chunks < 2)
		run_one_ms(w);
	sender_want(w->sender, OTHER_RECEIVER);
	run_one_ms(w);
	sender_step_down(w->sender);
	run_ms(w, /*ms=*/3000);
	assert_snapshot_received(w);
	finish_install(w);
	for (int i = 0; i < 100; i++)
		run_one_ms(w);
	assert_int_equal(w->transfers_ended, 1);
}

/* A later snapshot holds entries that other leaders have committed, in terms that the receiver may
 * not know. Only the current leader may send it. */
static void a_former_leader_takes_no_new_snapshot(void **state)
{
	struct world *w = world_of(state);
	sender_want(w->sender, RECEIVER);
	while (w->chunks < 2)
		run_one_ms(w);
	sender_step_down(w->sender);
	struct transfer_frame busy = {
		.kind = TRANSFER_OVER, .id = w->seed * (1 << 20) + 1, .outcome = TRANSFER_BUSY};
	sender_frame(w->sender, RECEIVER, &busy, w->now_ns);
	assert_int_equal(w->transfers_ended, 1);
	run_ms(w, /*ms=*/5000);
	assert_null(w->ready);
	assert_int_equal(sender_retain_index(w->sender), RETAINS_NOTHING);
	/* Once the sender leads again, it takes a new snapshot. */
	sender_want(w->sender, RECEIVER);
	run_ms(w, /*ms=*/5000);
	assert_snapshot_received(w);
}

/* Members come and go. A member for which only the log is retained gives up its slot. Otherwise a
 * new member would wait forever for a snapshot. */
static void finished_transfers_do_not_block_a_new_one(void **state)
{
	struct world *w = world_of(state);
	for (uint64_t n = 1; n <= 16; n++) {
		struct transfer_frame taken = {.kind = TRANSFER_OVER,
					       .id = w->seed * (1 << 20) + n,
					       .outcome = TRANSFER_TAKEN};
		sender_want(w->sender, 100 + n);
		run_one_ms(w);
		sender_frame(w->sender, 100 + n, &taken, w->now_ns);
		assert_int_equal(w->transfers_ended, n);
	}
	sender_want(w->sender, RECEIVER);
	run_ms(w, /*ms=*/5000);
	assert_snapshot_received(w);
}

static void spoil_seventh(struct world *w, struct transfer_frame *f)
{
	static uint8_t spoilt[DUMP_CHUNK_BYTES_MAX];
	(void)w;
	if (f->kind != TRANSFER_CHUNK || f->number != 7)
		return;
	memcpy(spoilt, f->chunk.data, f->chunk.size);
	spoilt[f->chunk.size / 2] ^= 1;
	f->chunk.data = spoilt;
}

static void spoil_sum(struct world *w, struct transfer_frame *f)
{
	(void)w;
	f->sum ^= 1;
}

/* The sender retries after five seconds. */
static void a_corrupted_transfer_is_discarded_and_retried(void **state)
{
	struct world *w = world_of(state);
	char dir[300];
	snprintf(dir, sizeof dir, "%s/" DATADIR_NEW, w->data);
	void (*const spoils[])(struct world *, struct transfer_frame *) = {spoil_seventh,
									   spoil_sum};
	for (int i = 0; i < 2; i++) {
		w->tamper = spoils[i];
		w->outcome = NO_OUTCOME;
		sender_want(w->sender, RECEIVER);
		while (w->outcome == NO_OUTCOME)
			run_one_ms(w);
		assert_int_equal(w->outcome, TRANSFER_FAILED);
		assert_null(w->ready);
		assert_int_equal(access(dir, F_OK), -1);
		assert_non_null(strstr(w->last_log_line, "could not be received"));
		w->tamper = NULL;
		run_ms(w, /*ms=*/4900);
		assert_null(w->ready);
		run_ms(w, /*ms=*/5000);
		assert_snapshot_received(w);
		finish_install(w);
		assert_int_equal(mvcc_load_remove(dir), 0);
		w->applied = 0;
		for (int n = 0; n < 100; n++)
			run_one_ms(w);
	}
}

/* A whole snapshot has about 16 chunks. Each takes 4 s here, and the receiver normally asks again
 * after 1 s. */
static void chunks_are_rarely_resent_over_a_slow_link(void **state)
{
	struct world *w = world_of(state);
	w->chunk_ns = 4000 * MS;
	sender_want(w->sender, RECEIVER);
	run_ms(w, /*ms=*/100000);
	assert_snapshot_received(w);
	assert_in_range(w->chunks, 12, 24);
}

/* Installing a snapshot begins a new log segment, and no disk has space for one of this size. */
static void a_snapshot_that_leaves_no_space_for_the_log_is_refused(void **state)
{
	struct world *w = world_of(state);
	stop_receiver(w);
	w->segment_bytes = UINT64_MAX / 2;
	start_receiver(w);
	sender_want(w->sender, RECEIVER);
	run_ms(w, /*ms=*/3000);
	assert_null(w->ready);
	assert_int_equal(w->outcome, TRANSFER_FAILED);
}

/* TRANSFER_ID_ROOM is that report. */
static void offers_back_off_until_the_receiver_reports_free_space(void **state)
{
	struct world *w = world_of(state);
	static const int64_t delays_s[] = {5, 10, 20, 20};
	struct transfer_frame over = {
		.kind = TRANSFER_OVER, .id = w->seed << 20, .outcome = TRANSFER_FAILED};
	w->loss_percent = 100;
	sender_want(w->sender, RECEIVER);
	for (size_t i = 0; i < 4; i++) {
		w->now_ns = MAX(w->now_ns, sender_deadline_ns(w->sender));
		run_one_ms(w);
		over.id++;
		sender_frame(w->sender, RECEIVER, &over, w->now_ns);
		assert_int_equal(sender_deadline_ns(w->sender) - w->now_ns,
				 delays_s[i] * 1000 * MS);
	}
	w->loss_percent = 0;
	over.id = TRANSFER_ID_ROOM;
	sender_frame(w->sender, RECEIVER, &over, w->now_ns);
	run_ms(w, /*ms=*/3000);
	assert_snapshot_received(w);
}

/* Flips a bit of the last record on the sender's disk. */
static void flip_a_bit(struct mvcc *m)
{
	MDB_txn *txn;
	MDB_cursor *cursor;
	MDB_val k, v;
	uint8_t record[16384];
	assert_int_equal(mdb_txn_begin(m->backend->env, NULL, 0, &txn), 0);
	assert_int_equal(mdb_cursor_open(txn, m->backend->records, &cursor), 0);
	assert_int_equal(mdb_cursor_get(cursor, &k, &v, MDB_LAST), 0);
	assert_in_range(v.mv_size, 1, sizeof record);
	memcpy(record, v.mv_data, v.mv_size);
	record[v.mv_size / 2] ^= 1;
	MDB_val spoilt = {v.mv_size, record};
	assert_int_equal(mdb_cursor_put(cursor, &k, &spoilt, MDB_CURRENT), 0);
	mdb_cursor_close(cursor);
	assert_int_equal(mdb_txn_commit(txn), 0);
}

/* The sender tries again after five seconds. */
static void a_sender_reports_its_damaged_store_instead_of_sending_it(void **state)
{
	struct world *w = world_of(state);
	flip_a_bit(w->a.m);
	sender_want(w->sender, RECEIVER);
	run_ms(w, /*ms=*/4000);
	assert_int_equal(w->damaged, 1);
	assert_null(w->ready);
	assert_int_equal(w->outcome, NO_OUTCOME); /* The receiver has refused nothing. */
	run_ms(w, /*ms=*/5000);
	assert_int_equal(w->damaged, 2);
	assert_null(w->ready);
}

/* The last two frames have an unknown kind and an unknown outcome. */
static void transfer_frames_round_trip_and_malformed_ones_are_refused(void **state)
{
	(void)state;
	struct transfer_frame f,
		in[] = {
			{.kind = TRANSFER_OFFER, .id = 5, .manifest = {"manifest", 8}},
			{.kind = TRANSFER_PULL,
			 .id = 6,
			 .number = 7,
			 .until = 11,
			 .again = true,
			 .at = {2, 3, "key"}},
			{.kind = TRANSFER_CHUNK,
			 .id = 7,
			 .number = 8,
			 .last = true,
			 .sum = 9,
			 .chunk = {"chunk", 5}},
			{.kind = TRANSFER_OVER, .id = 8, .outcome = TRANSFER_GONE},
		};
	for (size_t i = 0; i < sizeof in / sizeof in[0]; i++) {
		struct writer w = {0};
		transfer_encode(&w, &in[i]);
		assert_int_equal(transfer_decode((struct span){w.data, w.size}, &f), 0);
		assert_int_equal(f.kind, in[i].kind);
		assert_int_equal(f.id, in[i].id);
		assert_int_equal(f.number, in[i].number);
		assert_int_equal(f.until, in[i].until);
		assert_int_equal(f.again, in[i].again);
		assert_int_equal(f.last, in[i].last);
		assert_int_equal(f.sum, in[i].sum);
		assert_int_equal(f.outcome, in[i].outcome);
		assert_memory_equal(&f.at, &in[i].at, sizeof f.at);
		assert_int_equal(f.chunk.size, in[i].chunk.size);
		assert_int_equal(f.manifest.size, in[i].manifest.size);
		for (size_t size = 0; size < w.size; size++)
			assert_int_equal(transfer_decode((struct span){w.data, size}, &f),
					 -EBADMSG);
		writer_u8(&w, 0);
		assert_int_equal(transfer_decode((struct span){w.data, w.size}, &f), -EBADMSG);
		writer_free(&w);
	}
	assert_int_equal(transfer_decode((struct span){"\x05\0\0\0\0\0\0\0\0", 9}, &f), -EBADMSG);
	assert_int_equal(transfer_decode((struct span){"\x04\0\0\0\0\0\0\0\0\x06", 10}, &f),
			 -EBADMSG);
}

#define story(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		story(a_sender_reports_its_damaged_store_instead_of_sending_it),
		cmocka_unit_test(transfer_frames_round_trip_and_malformed_ones_are_refused),
		story(a_snapshot_is_transferred_and_the_log_retained_meanwhile),
		story(the_sender_retains_the_log_until_the_receiver_catches_up),
		story(a_transfer_honours_its_rate_limit_and_window),
		story(a_transfer_completes_despite_33_percent_frame_loss),
		story(a_restarted_receiver_resumes_the_transfer),
		story(a_complete_snapshot_is_not_resent_after_a_receiver_restart),
		story(a_restarted_sender_starts_the_transfer_again),
		story(a_receiver_times_out_but_keeps_its_chunks_for_resuming),
		story(an_erasure_drops_the_chunks_once_the_transfer_has_ended),
		story(a_sender_abandons_a_receiver_after_a_minute_of_silence),
		story(an_up_to_date_receiver_declines_the_snapshot),
		story(a_receiver_refuses_a_second_offer_during_a_transfer),
		story(a_busy_receiver_is_offered_a_newer_snapshot_later),
		story(chunks_are_rarely_resent_over_a_slow_link),
		story(a_snapshot_that_leaves_no_space_for_the_log_is_refused),
		story(offers_back_off_until_the_receiver_reports_free_space),
		story(a_sender_runs_at_most_two_transfers_at_a_time),
		story(losing_leadership_cancels_only_unstarted_transfers),
		story(a_former_leader_takes_no_new_snapshot),
		story(finished_transfers_do_not_block_a_new_one),
		story(a_corrupted_transfer_is_discarded_and_retried),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
