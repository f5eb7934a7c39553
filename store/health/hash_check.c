/* hash_check.c: detects that this node's data differs from the majority's. Members exchange
 * "points": a log index, with the hash of their data as of that index.
 *
 * The payload of a PEER_HASH frame (little-endian):
 *
 *	u32  points, 1 to DIVERGENCE_POINTS_MAX, then for each:
 *	  u64  index of a log entry, not 0
 *	  u64  hash as of that entry
 *
 * Valid if no byte is left over. */
#include "store/health/hash_check.h"

#include "base/assertion.h"
#include "base/numbers.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>

#define POINT_BYTES 16u

void divergence_encode(struct writer *w, const struct divergence_point *points, uint32_t count)
{
	writer_u32(w, count);
	for (uint32_t i = 0; i < count; i++) {
		writer_u64(w, points[i].index);
		writer_u64(w, points[i].hash);
	}
}

int divergence_decode(struct span frame, struct divergence_point points[DIVERGENCE_POINTS_MAX],
		      uint32_t *count)
{
	struct reader r = reader_over(frame.data, frame.size);
	uint32_t n = reader_u32(&r);
	if (n == 0 || n > DIVERGENCE_POINTS_MAX || reader_left(&r) != n * POINT_BYTES)
		return -EBADMSG;
	for (uint32_t i = 0; i < n; i++) {
		points[i].index = reader_u64(&r);
		points[i].hash = reader_u64(&r);
		if (points[i].index == 0)
			reader_fail(&r);
	}
	if (!reader_done(&r))
		return -EBADMSG;
	*count = n;
	return 0;
}

/* Returns a member's slot, and takes a free one for a new member. Returns NULL if none is free. */
static struct divergence_member *member_of(struct divergence *d, uint64_t id)
{
	struct divergence_member *vacant = NULL;
	for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
		if (d->members[i].id == id)
			return &d->members[i];
		if (d->members[i].id == 0 && !vacant)
			vacant = &d->members[i];
	}
	if (vacant)
		*vacant = (struct divergence_member){.id = id};
	return vacant;
}

void divergence_record(struct divergence *d, uint64_t from, const struct divergence_point *point)
{
	struct divergence_member *m = member_of(d, from);
	if (!m)
		return;
	for (uint32_t i = 0; i < DIVERGENCE_REMEMBERED; i++) {
		if (m->points[i].index == point->index) {
			m->points[i] = *point;
			return;
		}
	}
	m->points[m->next++ % DIVERGENCE_REMEMBERED] = *point;
}

void divergence_retain(struct divergence *d, const uint64_t *ids, uint32_t count)
{
	for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
		if (!is_among(d->members[i].id, ids, count))
			d->members[i].id = 0;
}

static bool has_reported(const struct divergence_member *m, const struct divergence_point *point)
{
	for (uint32_t i = 0; i < DIVERGENCE_REMEMBERED; i++)
		if (m->points[i].index == point->index)
			return m->points[i].hash == point->hash;
	return false;
}

static bool majority_has_hash(const struct divergence *d, const uint64_t *voters,
			      uint32_t voters_count, const struct divergence_point *point)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
		if (d->members[i].id != 0 && is_among(d->members[i].id, voters, voters_count) &&
		    has_reported(&d->members[i], point))
			count++;
	return count > voters_count / 2;
}

/* Returns a log index at which a majority has another hash than `own` gives, or 0. */
uint64_t divergence_find(const struct divergence *d, const uint64_t *voters, uint32_t voters_count,
			 int (*own)(void *ctx, uint64_t index, uint64_t *hash), void *ctx)
{
	for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++) {
		for (uint32_t p = 0; d->members[i].id != 0 && p < DIVERGENCE_REMEMBERED; p++) {
			const struct divergence_point *point = &d->members[i].points[p];
			uint64_t mine;
			if (point->index == 0 || own(ctx, point->index, &mine) != 0 ||
			    mine == point->hash)
				continue;
			if (majority_has_hash(d, voters, voters_count, point))
				return point->index;
		}
	}
	return 0;
}

/* --- the hash monitor --- */

#define POINTS_OF_A_KIND 4u

static int own_hash(void *ctx, uint64_t index, uint64_t *hash)
{
	struct hash_monitor *m = ctx;
	return mvcc_hash_at(m->mvcc, index, hash);
}

/* Adds this node's hashes at the last few log indexes that are multiples of `step`. */
static uint32_t add_points(struct hash_monitor *m, uint64_t applied, uint64_t step,
			   struct divergence_point *points, uint32_t count)
{
	uint64_t index = applied - applied % step;
	for (uint32_t i = 0; i < POINTS_OF_A_KIND && index > 0; i++, index -= step) {
		ASSERT(count < DIVERGENCE_POINTS_MAX);
		points[count].index = index;
		if (mvcc_hash_at(m->mvcc, index, &points[count].hash) == 0)
			count++;
	}
	return count;
}

/* Chooses the log indexes for which this node sends its data hash. Members can compare hashes only
 * at the same index. So it sends the latest index, where all idle members stop, and multiples of
 * fixed steps, which all busy members pass. */
static uint32_t own_points(struct hash_monitor *m,
			   struct divergence_point points[DIVERGENCE_POINTS_MAX])
{
	struct mvcc_hash now;
	uint32_t count = 0;
	mvcc_hash_now(m->mvcc, &now);
	if (now.index > 0)
		points[count++] = (struct divergence_point){now.index, now.hash};
	count = add_points(m, now.index, MVCC_HASH_STEP, points, count);
	return add_points(m, now.index, MVCC_HASH_STRIDE, points, count);
}

static void broadcast_hashes(struct hash_monitor *m)
{
	struct divergence_point points[DIVERGENCE_POINTS_MAX];
	struct writer w = {0};
	uint32_t count = own_points(m, points);
	/* Even a frame without hashes is sent, because it shows that this node is alive. */
	divergence_encode(&w, points, count);
	peers_broadcast(m->peers, PEER_HASH, span_of_writer(&w));
	writer_free(&w);
}

void hash_monitor_receive(struct hash_monitor *m, uint64_t from, struct span payload)
{
	struct divergence_point points[DIVERGENCE_POINTS_MAX];
	uint32_t count;
	if (divergence_decode(payload, points, &count) < 0)
		return;
	for (uint32_t i = 0; i < count; i++)
		divergence_record(&m->divergence, from, &points[i]);
}

uint64_t hash_monitor_tick(struct hash_monitor *m)
{
	const struct raft_members *members = peers_members(m->peers);
	if (!m->peers->net || atomic_load(&m->diverged) != 0)
		return 0;
	divergence_retain(&m->divergence, members->voters, members->voters_count);
	broadcast_hashes(m);
	uint64_t index = divergence_find(&m->divergence, members->voters, members->voters_count,
					 own_hash, m);
	atomic_store(&m->diverged, index);
	return index;
}
