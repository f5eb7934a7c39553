/* receive.c: pulls a snapshot from another member in chunks, and loads it into DATA/store.new. The
 * finished store is "handed over" to the loop thread, which decides whether to install it. */
#include "store/snapshot/receive.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/error.h"
#include "store/apply/apply.h"
#include "store/datadir.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>

enum receiver_state { IDLE, PULLING, HANDED_OVER };

struct receiver {
	struct receiver_config config;
	struct receiver_callbacks callbacks;
	char dir[DATADIR_PATH_BYTES];
	enum receiver_state state;
	uint64_t from;
	uint64_t id;
	/* The description (manifest) of the incoming snapshot. Its `state` field is cleared,
	 * because it would point into a received frame. */
	struct dump_manifest manifest;
	/* The loader that writes the received chunks into the new store. It exists only while
	 * chunks are being requested (state PULLING). */
	struct mvcc_load *load;
	/* The receiver has requested all snapshot chunks with numbers below this value. */
	uint64_t until;
	uint64_t resumed_bytes;
	/* The time at which the receiver repeats its request for chunks, if no chunk arrives. */
	int64_t again_ns;
	int64_t heard_ns; /* The time of the last chunk, or of the start of the transfer. */
	int64_t chunk_ns; /* How long the last chunk took to arrive, or -1 before the first. */
	/* How many bytes the disk lacked when the last transfer failed, or 0. While this is set,
	 * the idle receiver declines offers, and measures the disk at again_ns. */
	uint64_t lacked_bytes;
	uint32_t attempts;
	bool gap; /* True if a lost chunk has been requested again, and has not arrived yet. */
	bool drops_partial; /* Delete a partial download when idle, for an erasure. */
	uint64_t stuck_at;  /* The first unapplied index when a transfer last failed. */
	struct error why;
	struct writer payload; /* A reusable buffer for encoding frames. */
};

struct receiver *receiver_new(const struct receiver_config *config,
			      const struct receiver_callbacks *callbacks)
{
	struct receiver *k = xcalloc(1, sizeof(*k));
	k->config = *config;
	k->callbacks = *callbacks;
	datadir_path(config->data, DATADIR_NEW, k->dir);
	return k;
}

void receiver_free(struct receiver *k)
{
	if (!k)
		return;
	mvcc_load_close(k->load);
	writer_free(&k->payload);
	free(k);
}

static void send_to_sender(struct receiver *k, uint64_t to, const struct transfer_frame *f)
{
	writer_clear(&k->payload);
	transfer_encode(&k->payload, f);
	k->callbacks.send(k->callbacks.ctx, to, span_of_writer(&k->payload));
}

static void send_over(struct receiver *k, uint64_t to, uint64_t id, uint8_t outcome)
{
	send_to_sender(
		k, to,
		&(struct transfer_frame){.kind = TRANSFER_OVER, .id = id, .outcome = outcome});
}

static void receiver_log(struct receiver *k, const char *format, ...)
{
	char line[700];
	va_list args;
	va_start(args, format);
	vsnprintf(line, sizeof(line), format, args);
	va_end(args);
	k->callbacks.say(k->callbacks.ctx, line);
}

static int64_t retry_timeout_ns(const struct receiver *k)
{
	return MIN(MAX(2 * k->chunk_ns, RECEIVER_AGAIN_NS), RECEIVER_AGAIN_NS_MAX);
}

/* Returns how much free space is missing for `bytes` of a snapshot plus the log segment that its
 * installation starts. Returns 0 if there is enough, or if the disk can't be measured. */
static uint64_t lacking_bytes(const struct receiver *k, uint64_t bytes)
{
	const uint64_t needed = bytes + k->config.segment_bytes;
	struct statvfs disk;
	if (statvfs(k->config.data, &disk) != 0)
		return 0;
	bool no_inodes = disk.f_files > 0 && disk.f_favail == 0;
	uint64_t room = no_inodes ? 0 : (uint64_t)disk.f_bavail * disk.f_frsize;
	return needed - MIN(room, needed);
}

/* Returns true while offers are declined because a transfer ran out of space; each futile attempt
 * fills the disk for other programs too. Snapshot sizes are estimates, so a retry is allowed once
 * half of the missing space has been freed. */
static bool still_lacks_space(struct receiver *k)
{
	if (k->lacked_bytes > 0 && lacking_bytes(k, k->manifest.bytes) <= k->lacked_bytes / 2)
		k->lacked_bytes = 0;
	return k->lacked_bytes > 0;
}

enum pull_from { PULL_NEXT, PULL_MISSING };

/* Requests the next chunks, but only one until the first has shown how fast the link is. With
 * PULL_MISSING, the sender restarts at the first missing chunk. */
static void request_chunks(struct receiver *k, enum pull_from from, int64_t now_ns)
{
	ASSERT(k->state == PULLING);
	const struct load_progress *p = mvcc_load_progress(k->load);
	k->until = p->chunks + (k->chunk_ns < 0 ? 1 : RECEIVER_AHEAD);
	k->again_ns = now_ns + retry_timeout_ns(k);
	send_to_sender(k, k->from,
		       &(struct transfer_frame){.kind = TRANSFER_PULL,
						.id = k->id,
						.number = p->chunks,
						.until = k->until,
						.again = from == PULL_MISSING,
						.at = p->at});
}

static void become_idle(struct receiver *k)
{
	mvcc_load_close(k->load);
	k->load = NULL;
	k->state = IDLE;
	k->id = 0;
	if (k->drops_partial)
		mvcc_load_remove(k->dir);
	k->drops_partial = false;
}

/* Logs and discards a failed transfer. Records the first unapplied index for health reports, and
 * any missing disk space, which delays the next transfer. */
static void fail_transfer(struct receiver *k, int error)
{
	const char *what =
		error == -EBADMSG ? "the received data fails its checks" : strerror(-error);
	receiver_log(k, "a snapshot could not be received: %s",
		     k->why.text[0] ? k->why.text : what);
	k->stuck_at = k->callbacks.applied(k->callbacks.ctx) + 1;
	send_over(k, k->from, k->id, TRANSFER_FAILED);
	become_idle(k);
	mvcc_load_remove(k->dir);
	k->lacked_bytes = error == -EBADMSG ? 0 : lacking_bytes(k, k->manifest.bytes);
}

/* Checks that the state machine can load its in-memory tables from the received store. A failure
 * must show before that store replaces this node's store. */
static int try_apply(struct mvcc *m)
{
	struct apply *a;
	int rc = apply_open(m, &a);
	if (rc == 0)
		apply_close(a);
	return rc;
}

/* Opens and checks the received store, and passes it to the loop thread for installation. */
static void hand_over(struct receiver *k)
{
	struct mvcc_config config = {.dir = k->dir,
				     .cluster_id = k->config.cluster_id,
				     .map_bytes = k->config.map_bytes,
				     .no_sync = k->config.no_sync};
	struct mvcc *store = NULL;
	ASSERT(k->state == PULLING);
	mvcc_load_close(k->load);
	k->load = NULL;
	int rc = mvcc_open(&config, &store, &k->why);
	if (rc == 0) {
		rc = try_apply(store);
		if (rc < 0)
			mvcc_close(store);
	}
	if (rc < 0) {
		fail_transfer(k, rc);
		return;
	}
	k->state = HANDED_OVER;
	k->callbacks.ready(k->callbacks.ctx, store, k->manifest.index, k->manifest.term);
}

/* Verifies the fully received snapshot against the checksum `sum`, and hands it over. */
static void complete_transfer(struct receiver *k, uint32_t sum)
{
	int rc = mvcc_load_finish(k->load, sum);
	/* Installing starts a log segment, and would wait forever if there is no space for it. */
	if (rc == 0 && lacking_bytes(k, 0) > 0)
		rc = -ENOSPC;
	if (rc < 0)
		fail_transfer(k, rc);
	else
		hand_over(k);
}

/* Starts loading a snapshot that another member has offered, or resumes an interrupted transfer of
 * the same snapshot. */
static void begin_transfer(struct receiver *k, uint64_t from, const struct transfer_frame *f,
			   int64_t now_ns)
{
	struct writer name = {0};
	struct mvcc_load_config config = {.dir = k->dir,
					  .cluster_id = k->config.cluster_id,
					  .map_bytes = k->config.map_bytes,
					  .no_sync = k->config.no_sync};
	ASSERT(k->state == IDLE);
	ASSERT(!k->load);
	k->id = f->id;
	k->heard_ns = now_ns;
	k->chunk_ns = -1;
	k->attempts = 0;
	k->gap = false;
	k->why.text[0] = '\0';
	writer_u64(&name, from); /* Sender and id identify a partial download to resume. */
	writer_u64(&name, f->id);
	int rc = mvcc_load_open(&config, span_of_writer(&name), f->manifest, &k->load, &k->why);
	writer_free(&name);
	if (rc < 0) {
		fail_transfer(k, rc);
		return;
	}
	k->state = PULLING;
	k->resumed_bytes = mvcc_load_progress(k->load)->bytes;
	receiver_log(k, "receiving a snapshot as of entry %llu, about %llu bytes, from offset %llu",
		     (unsigned long long)k->manifest.index, (unsigned long long)k->manifest.bytes,
		     (unsigned long long)k->resumed_bytes);
	if (mvcc_load_is_complete(k->load))
		complete_transfer(k, mvcc_load_progress(k->load)->sum);
	else
		request_chunks(k, PULL_MISSING, now_ns);
}

/* Starts to fetch an offered snapshot, or tells the sender why it is declined. */
static void receive_offer(struct receiver *k, uint64_t from, const struct transfer_frame *f,
			  int64_t now_ns)
{
	struct dump_manifest m;
	if (k->state != IDLE && from == k->from && f->id == k->id)
		return;
	/* Drop the current transfer if its sender no longer answers, or now offers a different
	 * snapshot. A sender has only one snapshot open for each member, so the old one is gone. */
	bool gone = k->state == PULLING && (from == k->from || k->attempts >= RECEIVER_DOUBT);
	if (gone)
		become_idle(k);
	if (k->state != IDLE) {
		send_over(k, from, f->id, TRANSFER_BUSY);
		return;
	}
	if (dump_manifest_decode(f->manifest, &m)) {
		send_over(k, from, f->id, TRANSFER_FAILED);
		return;
	}
	if (m.index <= k->callbacks.applied(k->callbacks.ctx)) {
		send_over(k, from, f->id, TRANSFER_NEEDLESS);
		return;
	}
	k->manifest = m;
	k->manifest.state = (struct span){NULL, 0}; /* It points into the frame. */
	k->from = from;
	if (still_lacks_space(k)) {
		k->stuck_at = k->callbacks.applied(k->callbacks.ctx) + 1;
		send_over(k, from, f->id, TRANSFER_FAILED);
		return;
	}
	begin_transfer(k, from, f, now_ns);
}

/* Stores a chunk if it is the next in order, and requests more before the sender runs out. */
static void receive_chunk(struct receiver *k, const struct transfer_frame *f, int64_t now_ns)
{
	const struct load_progress *p = mvcc_load_progress(k->load);
	k->attempts = 0;
	k->chunk_ns = now_ns - k->heard_ns;
	k->heard_ns = now_ns;
	k->again_ns = now_ns + retry_timeout_ns(k);
	if (f->number != p->chunks) {
		/* The chunk is a duplicate, or an earlier chunk was lost. Drop it, and request a
		 * lost chunk only once. */
		if (f->number > p->chunks && !k->gap) {
			k->gap = true;
			request_chunks(k, PULL_MISSING, now_ns);
		} else if (k->chunk_ns >= RECEIVER_AGAIN_NS) {
			/* The sender must not give up while a slow line delivers duplicates. */
			request_chunks(k, PULL_NEXT, now_ns);
		}
		return;
	}
	k->gap = false;
	int rc = f->chunk.size > 0 ? mvcc_load_chunk(k->load, f->chunk) : f->last ? 0 : -EBADMSG;
	if (rc < 0)
		fail_transfer(k, rc);
	else if (f->last)
		complete_transfer(k, f->sum);
	else if (k->until - p->chunks <= RECEIVER_AHEAD / 2)
		request_chunks(k, PULL_NEXT, now_ns);
}

void receiver_frame(struct receiver *k, uint64_t from, const struct transfer_frame *f,
		    int64_t now_ns)
{
	bool mine = k->state == PULLING && from == k->from && f->id == k->id;
	if (f->kind == TRANSFER_OFFER)
		receive_offer(k, from, f, now_ns);
	else if (f->kind == TRANSFER_CHUNK && mine)
		receive_chunk(k, f, now_ns);
	else if (f->kind == TRANSFER_OVER && mine)
		become_idle(k);
}

void receiver_settled(struct receiver *k, enum transfer_outcome outcome)
{
	if (k->state != HANDED_OVER)
		return;
	send_over(k, k->from, k->id, outcome);
	become_idle(k);
	if (outcome == TRANSFER_TAKEN)
		datadir_drop_old(k->config.data);
	else
		mvcc_load_remove(k->dir);
}

void receiver_drop_partial(struct receiver *k)
{
	k->drops_partial = true;
	if (k->state == IDLE)
		become_idle(k);
}

/* Repeats an unanswered request, or gives up. After a full disk, reports when there is space. */
void receiver_run(struct receiver *k, int64_t now_ns)
{
	if (now_ns < receiver_deadline_ns(k))
		return;
	if (k->state == IDLE) {
		k->again_ns = now_ns + RECEIVER_AGAIN_NS;
		if (!still_lacks_space(k))
			send_over(k, k->from, TRANSFER_ID_ROOM, TRANSFER_BUSY);
		return;
	}
	if (++k->attempts < RECEIVER_ATTEMPTS) {
		request_chunks(k, PULL_MISSING, now_ns);
		return;
	}
	receiver_log(k, "the member that was sending a snapshot no longer answers: keeping the "
			"received part");
	become_idle(k);
}

int64_t receiver_deadline_ns(const struct receiver *k)
{
	return k->state == PULLING || k->lacked_bytes > 0 ? k->again_ns : INT64_MAX;
}

void receiver_stats(const struct receiver *k, struct receiver_stats *out)
{
	*out = (struct receiver_stats){
		.id = k->id, .stuck_at = k->stuck_at, .lacks_space = k->lacked_bytes > 0};
	if (k->state == IDLE)
		return;
	out->bytes = k->load ? mvcc_load_progress(k->load)->bytes : k->manifest.bytes;
	out->resumed_bytes = k->resumed_bytes;
	out->total_bytes = k->manifest.bytes;
}
