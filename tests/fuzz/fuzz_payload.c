/* Fuzzes the payloads that members exchange, other than Raft messages.
 *
 * These are proposals to a leader, join requests and answers, member tables, member requests, clock
 * messages, lease renewals, pages of mirrors and snapshot transfers. The target also covers
 * stored dedup windows, and file names with the '@' mark. */
#include "base/error.h"
#include "tests/fuzz/fuzz.h"

#include "base/clock.h"
#include "fs/inode/path.h"
#include "store/members/bootstrap.h"
#include "store/members/member_request.h"
#include "ext/mirror/fleet/fleet.h"
#include "store/health/clock_skew.h"
#include "store/replica/lease_renewal.h"
#include "store/replica/replica.h"
#include "store/snapshot/receive.h"
#include "store/tables/dedup.h"

#include <errno.h>

static void same(const struct writer *w, struct span bytes)
{
	FUZZ_CHECK(w->size == bytes.size && memcmp(w->data, bytes.data, w->size) == 0);
}

/* For a message whose decoder ignores later bytes. */
static void same_start(const struct writer *w, struct span bytes)
{
	FUZZ_CHECK(w->size <= bytes.size && memcmp(w->data, bytes.data, w->size) == 0);
}

static void join(struct span bytes)
{
	struct join_request ask;
	struct join_answer answer;
	struct writer w = {0};

	if (join_request_decode(bytes, &ask) == 0) {
		join_request_encode(&ask, &w);
		same_start(&w, bytes);
	}
	writer_clear(&w);
	if (join_answer_decode(bytes, &answer) == 0) {
		join_answer_encode(&answer, &w);
		same_start(&w, bytes);
	}
	writer_free(&w);
}

static void members(struct span bytes)
{
	struct raft_members raft;
	struct members m, again;
	struct writer w = {0};

	if (raft_members_decode(bytes, &raft) != 0 || members_decode(&raft, &m) != 0)
		return;
	FUZZ_CHECK(m.count <= STORE_MEMBERS_MAX);
	raft = members_raft(&m, &w);
	FUZZ_CHECK(members_decode(&raft, &again) == 0 && again.count == m.count &&
		   again.version == m.version);
	writer_free(&w);
}

static void request(struct span bytes)
{
	struct reader in = reader_over(bytes.data, bytes.size);
	struct member_request q;
	struct writer w = {0};

	if (member_request_decode(&in, &q) != 0)
		return;
	FUZZ_CHECK(member_request_valid(&q));
	member_request_encode(&q, &w);
	FUZZ_CHECK(w.size <= bytes.size && memcmp(w.data, bytes.data, w.size) == 0);
	writer_free(&w);
}

static void clock_note(struct span bytes)
{
	struct clocks_note note;
	struct writer w = {0};

	if (clocks_decode(bytes, &note) != 0)
		return;
	clocks_encode(&w, &note);
	same(&w, bytes);
	writer_free(&w);
}

static void session(struct span bytes)
{
	struct dedup_window s = {0};
	struct writer w = {0}, again = {0};

	if (dedup_decode(bytes, &s) != 0)
		return;
	dedup_encode(&s, &w);
	FUZZ_CHECK(dedup_decode((struct span){w.data, w.size}, &s) == 0);
	dedup_encode(&s, &again);
	same(&again, (struct span){w.data, w.size});
	writer_free(&w);
	writer_free(&again);
}

/* --- a node that receives a snapshot --- */

static void sink_send(void *ctx, uint64_t to, struct span payload)
{
	struct transfer_frame f;
	(void)ctx, (void)to;
	FUZZ_CHECK(transfer_decode(payload, &f) == 0);
}

static uint64_t sink_applied(void *ctx)
{
	(void)ctx;
	return 0;
}

static void sink_ready(void *ctx, struct mvcc *store, uint64_t index, uint64_t term)
{
	bool *ready = ctx;
	FUZZ_CHECK(!*ready && mvcc_applied(store) == index);
	(void)term;
	*ready = true;
	mvcc_close(store);
}

static void sink_say(void *ctx, const char *line)
{
	(void)ctx;
	FUZZ_CHECK(line[0] && !strchr(line, '\n'));
}

static void transfer(struct reader in)
{
	bool ready = false;
	const char *data = fuzz_path("data");
	struct receiver_config config = {
		.data = data, .cluster_id = 7, .map_bytes = 64u << 20, .no_sync = true};
	struct receiver_callbacks ports = {.ctx = &ready,
					   .send = sink_send,
					   .applied = sink_applied,
					   .ready = sink_ready,
					   .say = sink_say};
	int64_t now = 1;

	fuzz_remove(data);
	fuzz_make(data);
	struct receiver *k = receiver_new(&config, &ports);
	while (reader_left(&in) > 0) {
		uint64_t from = 1 + reader_u8(&in) % 2;
		struct span bytes = reader_bytes(&in, 1 << 16);
		struct transfer_frame f;
		now += reader_u8(&in) * INT64_C(10000000);
		if (!in.failed && transfer_decode(bytes, &f) == 0) {
			struct writer w = {0};
			transfer_encode(&w, &f);
			same(&w, bytes);
			writer_free(&w);
			receiver_frame(k, from, &f, now);
		}
		receiver_run(k, now);
		if (ready)
			receiver_settled(k, TRANSFER_NEEDLESS);
		ready = false;
	}
	receiver_free(k);
}

/* --- a replica that is the leader --- */

struct leading {
	struct raft *raft;
	struct replica *replica;
	uint64_t saved;
};

static void port_send(void *ctx, uint64_t to, enum peer_kind kind, struct span payload)
{
	(void)ctx, (void)kind;
	FUZZ_CHECK(to != 1 && payload.size <= PEER_PAYLOAD_MAX);
}

static void port_save(void *ctx, uint64_t save, const struct raft_hard_state *hard,
		      const struct raft_entry *entries, uint32_t count)
{
	(void)hard, (void)entries, (void)count;
	((struct leading *)ctx)->saved = save;
}

static void port_index(void *ctx, uint64_t index, uint64_t term)
{
	(void)ctx, (void)index, (void)term;
}

static void port_nothing(void *ctx)
{
	(void)ctx;
}

static void port_snapshot(void *ctx, uint64_t to)
{
	(void)ctx, (void)to;
}

static void port_fetch(void *ctx, uint64_t to, uint64_t lo, uint64_t hi)
{
	(void)ctx, (void)to, (void)lo, (void)hi;
}

static void port_apply(void *ctx, const struct raft_entry *entries, uint32_t count)
{
	(void)ctx;
	for (uint32_t i = 1; i < count; i++)
		FUZZ_CHECK(entries[i].index == entries[i - 1].index + 1);
}

static void port_members(void *ctx, const struct raft_members *m)
{
	(void)ctx, (void)m;
}

static bool port_is_full(void *ctx)
{
	(void)ctx;
	return false;
}

static bool port_date(void *ctx, struct span command)
{
	(void)ctx, (void)command;
	return true;
}

static struct raft_config raft_config_of(const struct raft_members *all)
{
	return (struct raft_config){.id = 1,
				    .members = all,
				    .election_ms = 100,
				    .heartbeat_ms = 10,
				    .seed = 1,
				    .now_ms = 1,
				    .read_id_base = 1000,
				    .log_first = 1,
				    .cache_bytes_max = 4096,
				    .inflight_max = 4,
				    .uncommitted_bytes_max = 1 << 20};
}

/* The cluster has one member, so the replica leads at once and commits whatever it stores. */
static void proposals(struct reader in)
{
	static const struct raft_members alone = {.voters = {1}, .voters_count = 1};
	struct leading l = {0};
	const struct raft_config config = raft_config_of(&alone);
	struct replica_callbacks ports = {.ctx = &l,
					  .send = port_send,
					  .save = port_save,
					  .reset = port_index,
					  .installed = port_nothing,
					  .snapshot = port_snapshot,
					  .fetch = port_fetch,
					  .apply = port_apply,
					  .reads_confirmed = port_nothing,
					  .members = port_members,
					  .members_committed = port_members,
					  .is_backlogged = port_is_full,
					  .stamp_time = port_date};
	int64_t now = 1000000;

	FUZZ_CHECK(raft_new(&config, &l.raft) == 0);
	struct inflight *pending = inflight_new(1, 1, INT64_C(1000000000), NULL);
	l.replica = replica_new(l.raft, pending, &ports);
	while (reader_left(&in) > 0) {
		uint64_t from = 1 + reader_u8(&in) % 3;
		uint8_t kind = reader_u8(&in) % 8;
		struct span bytes = reader_bytes(&in, 1 << 16);
		now += INT64_C(1000000) * reader_u8(&in);
		replica_tick(l.replica, now);
		replica_frame(l.replica, from, kind, bytes);
		replica_run(l.replica);
		if (l.saved)
			replica_stored(l.replica, l.saved);
		replica_run(l.replica);
	}
	replica_free(l.replica);
	raft_free(l.raft);
	inflight_free(pending);
}

/* --- a node that gets a PEER_LEASE frame, and knows the lease 1 --- */

static struct lease_renewal renewal;

static void renewal_close(void)
{
	leases_free(renewal.leases);
	mvcc_close(renewal.mvcc);
}

static void renewal_open(void)
{
	struct error why;
	const struct mvcc_config config = {.dir = fuzz_path("leases"),
					   .cluster_id = 7,
					   .map_bytes = 64u << 20,
					   .no_sync = true};

	FUZZ_CHECK(mvcc_open(&config, &renewal.mvcc, &why) == 0);
	renewal.leases = leases_new();
	mvcc_begin(renewal.mvcc, 1, 1);
	leases_grant(renewal.leases, renewal.mvcc, 1, 60, 1);
	mvcc_end(renewal.mvcc, 1);
	atexit(renewal_close);
}

static void renewal_done(struct store_op *op)
{
	FUZZ_CHECK(op->result.error != 0 || (op->result.lease == 1 && op->result.count == 60));
}

/* The only voter is the leader, and answers questions. One of two voters is a follower in term 0,
 * and takes answers. In both cases, a renewal with the read id 1 is waiting. */
static void lease_frame(struct span bytes, uint32_t voters)
{
	const struct raft_members all = {.voters = {1, 2}, .voters_count = voters};
	const struct raft_config config = raft_config_of(&all);
	struct peers peers = {.self = 1};
	struct store_op op = {.done = renewal_done};
	int64_t remaining_ns;

	if (!renewal.mvcc)
		renewal_open();
	FUZZ_CHECK(raft_new(&config, &peers.raft) == 0);
	raft_tick(peers.raft, 2);
	while (raft_has_ready(peers.raft))
		raft_stored(peers.raft, raft_ready(peers.raft)->save);
	renewal.peers = &peers;
	renewal.pending = inflight_new(1, 1, INT64_C(1000000000), NULL);
	inflight_add_lease(renewal.pending, &op, 1, LEASE_ASK_RENEWAL, 1);
	inflight_assign_read_id(renewal.pending, 1);
	inflight_confirm_reads(renewal.pending, 1, 0);
	FUZZ_CHECK(!inflight_take_reads(renewal.pending, 0));
	lease_renewal_frame(&renewal, 2, bytes);
	FUZZ_CHECK(leases_get(renewal.leases, 1, clock_mono_ns(), &(uint32_t){0}, &remaining_ns,
			      NULL) == 0);
	FUZZ_CHECK(remaining_ns / 1000000000 <= LEASE_TTL_S_MAX);
	inflight_finish(inflight_take_all(renewal.pending, -ESHUTDOWN));
	inflight_free(renewal.pending);
	raft_free(peers.raft);
}

/* --- a small fleet table that gets a report, and then lists a valid page --- */

static void fleet_rows(struct span bytes)
{
	const struct feed_request report = {
		.type = FEED_REPORT, .sender.sequence = 1, .report = bytes};
	const struct grant grant = {.label.name = "a"};
	struct fleet *f = fleet_new(4);
	struct fleet_page page = {0};
	struct writer w = {0};

	fleet_heard(f, &(struct fleet_contact){.request = &report, .grant = &grant});
	fleet_page_encode(&w, &page);
	fleet_list(f, &(struct fleet_view){&(struct labels){0}, 0}, 0, &w);
	FUZZ_CHECK(fleet_page_decode((struct span){w.data, w.size}, &page) == 0);
	fleet_page_decode(bytes, &page);
	writer_free(&w);
	fleet_free(f);
}

static void name(struct span bytes)
{
	char text[256];
	snprintf(text, sizeof(text), "%.*s", (int)(bytes.size < 255 ? bytes.size : 255),
		 (const char *)bytes.data);
	for (int in_root = 0; in_root < 2; in_root++) {
		struct path_name p = path_parse(text, in_root ? IN_ROOT : IN_SUBDIR, PATH_MARK);
		FUZZ_CHECK(p.base_len <= strlen(text) &&
			   (p.shape != PATH_PLAIN || p.base_len == strlen(text)));
		FUZZ_CHECK(p.shape == PATH_PLAIN || text[p.base_len] == PATH_MARK);
		FUZZ_CHECK(!p.no_date || (p.shape == PATH_TIME && p.time_ns == 0));
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size < 2 || size > 1 << 16)
		return 0;
	struct span rest = {data + 1, size - 1};
	switch (data[0] % 10) {
	case 0:
		join(rest);
		break;
	case 1:
		members(rest);
		break;
	case 2:
		request(rest);
		break;
	case 3:
		session(rest);
		clock_note(rest);
		break;
	case 4:
		transfer(reader_over(rest.data, rest.size));
		break;
	case 5:
		fuzz_weak_crc = true;
		transfer(reader_over(rest.data, rest.size));
		fuzz_weak_crc = false;
		break;
	case 6:
		proposals(reader_over(rest.data, rest.size));
		break;
	case 8:
		lease_frame(rest, 1);
		lease_frame(rest, 2);
		break;
	case 9:
		fleet_rows(rest);
		break;
	default:
		name(rest);
	}
	return 0;
}
