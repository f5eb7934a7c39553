/* admission.c: turns quota= and the members' free disk space into limits for one command (its
 * budget). Live data is the current files, and history is their old versions. Pinned bytes are old
 * versions that open files keep alive. A draft is a pending `tallyctl publish` or `rollback`.
 * Staged bytes are chunks of unfinished large writes. sub_or_zero(a, b) is a - b, but at least 0.
 *
 * Apply compares the limits with what the command really costs (store/apply/budget.c). The
 * checks here only give a caller an early error. */
#include "store/space/admission.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/numbers.h"
#include "store/config.h"
#include "store/ext.h"
#include "store/mvcc/cost.h"
#include "store/mvcc/cut.h"
#include "store/owners/id_map.h"
#include "store/retention/retention.h"
#include "store/tables/draft.h"
#include "store/tables/ledger.h"
#include "store/tables/user_share.h"

#include <errno.h>
#include <sys/param.h>

/* These limits bound the records of one revision, because apply holds several copies of them in
 * memory. */
#define REVISION_BYTES_USER (UINT64_C(32) << 20)
#define REVISION_BYTES_ROOT (UINT64_C(256) << 20)
/* Until compaction has freed space, the store may exceed quota= by 1/8 for users and 1/6 for
 * root. */
#define EXCESS_PART_USER 8u
#define EXCESS_PART_ROOT 6u
/* This many bytes of the LMDB file do not count towards quota=, so that LMDB's own bookkeeping
 * pages do not use up a tiny quota. */
#define OVERHEAD_BYTES (256u << 10)
/* Root may always write this much, so it can rename files and change attributes on a full disk. */
#define ROOT_BYTES_MIN (128u << 10)
/* See replacement_bytes. */
#define REPLACEMENT_BYTES (ROOT_BYTES_MIN / 2)
#define REPLACEMENTS_MAX 8u
/* A save stores at most this much besides its file: a directory's record, and a tombstone. */
#define SAVE_OVERHEAD_BYTES 1024u
/* A write that lacks space waits for compaction only if old versions take more than 1/16 of the
 * store's capacity. Otherwise compaction would free too little. */
#define WAIT_PART 16u
/* Deleted or overwritten files that users still have open may always take 1/8 of the store's
 * capacity. Beyond that, a full store may revoke access to them. */
#define HELD_PART 8u
/* This node can't see the writes that other members have just accepted. So its check of disk space
 * assumes that this many members each accept as much as this node. */
#define MEMBERS 3u
/* The last 1/32 of a disk's usable space is reserved for root. */
#define ROOT_SHARE 32u
/* A log entry leaves this much space for the keys, names and fixed fields of a command. */
#define ENTRY_OVERHEAD (64u << 10)
/* A command with less content is never split, because that would cost a round trip. */
#define SPLIT_BYTES_MIN (96u << 10)
/* Between two disk measurements, this node's writes may take 1/8 of the free space on its disk. */
#define LOG_PART 8u
/* Root's writes of up to this size never wait for the Raft log to be trimmed, unless they are steps
 * of a `tallyctl publish` or `rollback`. */
#define SMALL_BYTES (128u << 10)

/* Returns true for root and for the user who runs the node. These two have no per-user limit, and
 * their writes may force history to be compacted. */
static bool quota_is_privileged(const struct admission *a, uint32_t uid)
{
	return uid == 0 || uid == uid_to_cluster(a->own_uid);
}

/* --- disk space --- */

/* Returns the bytes of the fullest disk that this user must leave free for root. */
static uint64_t disk_reserve(const struct admission *a, uint32_t uid)
{
	return uid == 0 ? 0 : atomic_load(&a->disks->fullest_size) / ROOT_SHARE;
}

/* Returns how far the disks let this user raise the store's count of bytes ever written. */
uint64_t admission_disk_limit(const struct admission *a, uint32_t uid)
{
	if (!atomic_load(&a->disks->known))
		return UINT64_MAX;
	return sub_or_zero(atomic_load(&a->disks->written_max), disk_reserve(a, uid));
}

/* Deleting must work on full disks, and install(1) deletes its target first. So for each file that
 * root deletes, root may create one of this size, whatever the disks report. */
static uint64_t replacement_bytes(const struct admission *a, uint32_t uid)
{
	return uid == 0 && atomic_load(&a->replacements) > 0 ? REPLACEMENT_BYTES : 0;
}

/* Counts the files that root may recreate on full disks (replacement_bytes). Only deletions on full
 * disks count, or an old one would admit saves in a later outage. Races here are harmless. */
static void count_replacements(struct admission *a, const struct command *c, uint64_t bytes)
{
	const uint32_t count = atomic_load(&a->replacements);

	if (atomic_load(&a->disks->left_with_reserve) >= REPLACEMENT_BYTES)
		atomic_store(&a->replacements, 0);
	else if (c->uid == 0 && c->type == COMMAND_UNLINK && count < REPLACEMENTS_MAX)
		atomic_store(&a->replacements, count + 1);
	else if (c->uid == 0 && c->type == COMMAND_WRITE && c->key.size > 0 && bytes > 0 &&
		 count > 0)
		atomic_store(&a->replacements, count - 1);
}

/* Returns the limit on live data: quota=, or less if the disks are too small. 0 means none, so
 * the + 1 keeps a full disk from yielding 0. `left` is how much more the fullest disk can take,
 * without the reserve of space that only root may use. */
uint64_t admission_quota(const struct admission *a, uint32_t uid)
{
	uint64_t quota = a->config->quota;
	uint64_t free = atomic_load(uid == 0 ? &a->disks->left_with_reserve : &a->disks->left);
	uint64_t most = atomic_load(&a->disks->live) + MAX(free, replacement_bytes(a, uid)) + 1;
	return atomic_load(&a->disks->known) && (quota == 0 || most < quota) ? most : quota;
}

/* Returns whether a majority's disks have space for a write of `bytes`. `staged` is the space that
 * other large writes in progress still need. */
static bool disks_have_space(const struct admission *a, uint64_t bytes, uint64_t staged,
			     uint32_t uid)
{
	/* Count the writes accepted here that are too recent for the disk measurements to show. For
	 * users other than root, assume that the other members have each accepted as much. */
	uint64_t in_flight =
		atomic_load(&a->disks->admitted_before) + atomic_load(&a->disks->admitted) + staged;
	uint64_t held = uid == 0 ? 0 : disk_reserve(a, uid) + MEMBERS * in_flight;
	return !atomic_load(&a->disks->known) ||
	       bytes + held <= atomic_load(&a->disks->left_with_reserve);
}

/* Adds a command's `bytes` of new content to the count of accepted writes, or returns -ENOSPC if a
 * majority's disks have no space for them. */
static int admit_disk_space(struct admission *a, const struct command *c, uint64_t bytes)
{
	/* A small write was checked at write(2), and a shell would ignore an error at close(2). So
	 * it is refused now only if it is not root's and really does not fit. */
	const bool fits =
		c->type == COMMAND_WRITE && bytes <= REPLACEMENT_BYTES
			? c->uid == 0 || bytes <= atomic_load(&a->disks->left_with_reserve)
			: disks_have_space(a, bytes, atomic_load(&a->disks->staged), c->uid);

	if (bytes > 0 && !fits)
		return -ENOSPC;
	count_replacements(a, c, bytes);
	atomic_fetch_add(&a->disks->admitted, bytes);
	return 0;
}

/* Returns -ENOSPC if this node or too many others are full, and -ETIMEDOUT while commits stall. */
int admission_check_quorum(const struct admission *a)
{
	if (atomic_load(&a->disks->left_out) || atomic_load(&a->disks->lacks_quorum))
		return -ENOSPC;
	return atomic_load(&a->stall->state) == STALL_NONE ? 0 : -ETIMEDOUT;
}

/* Changes a chunked write's reservation of disk space from *counted to `bytes`, if that fits. */
int admission_reserve_disk(struct admission *a, uint64_t bytes, uint64_t *counted, uint32_t uid)
{
	uint64_t others = atomic_fetch_add(&a->disks->staged, bytes - *counted) - *counted;
	if (!disks_have_space(a, bytes, others, uid)) {
		atomic_fetch_sub(&a->disks->staged, bytes - *counted);
		return -ENOSPC;
	}
	*counted = bytes;
	return 0;
}

void admission_release_disk(struct admission *a, uint64_t counted)
{
	ASSERT(atomic_load(&a->disks->staged) >= counted);
	atomic_fetch_add(&a->disks->admitted, counted);
	atomic_fetch_sub(&a->disks->staged, counted);
}

bool admission_disk_is_full(const struct admission *a)
{
	uint64_t left = atomic_load(&a->disks->left);
	return atomic_load(&a->disks->known) &&
	       (left == 0 || left < atomic_load(&a->refused_bytes));
}

/* --- live data --- */

/* Returns the bytes of the quota that are reserved for root, and that this user therefore must
 * leave free. */
static uint64_t quota_reserve(const struct admission *a, uint32_t uid)
{
	return uid == 0 ? 0 : admission_quota(a, uid) / STORE_RESERVE;
}

/* Returns the size of the old file versions that open files keep alive, which count as live data.
 * For root, only root's own open files count. */
static uint64_t quota_held(struct admission *a, const struct mvcc_stats *stats, uint32_t uid)
{
	return uid == 0 && stats->pinned_bytes > 0 ? mvcc_pinned_bytes(a->mvcc, 0)
						   : stats->pinned_bytes;
}

/* Returns the user's limit for live data. The smallest limit is 1, because 0 means no limit. */
static uint64_t quota_live_max(struct admission *a, const struct mvcc_stats *stats, uint32_t uid)
{
	uint64_t taken = quota_reserve(a, uid) + quota_held(a, stats, uid);
	return a->config->quota == 0 ? 0 : MAX(sub_or_zero(a->config->quota, taken), 1);
}

/* Returns the total space from which each user may take a share (user_share.h), or 0 for no limit.
 * History counts as free, because compaction can delete it. Old file versions that this user keeps
 * open are subtracted twice, because the share rule counts a user's data both as that user's own
 * and as used space. */
static uint64_t quota_shared(struct admission *a, const struct mvcc_stats *stats, uint32_t uid)
{
	uint64_t total = admission_quota(a, uid);
	if (total == 0 || quota_is_privileged(a, uid))
		return 0;
	total += sub_or_zero(stats->used_bytes, stats->live_bytes);
	if (a->config->quota > 0)
		total = MIN(total, a->config->quota);
	/* A user of etcd's API owns no files, so the share rule would leave nothing to others. */
	if (user_is_of_etcd(uid))
		total -= total / 4;
	uint64_t own = stats->pinned_bytes > 0 ? mvcc_pinned_bytes(a->mvcc, uid) : 0;
	return MAX(sub_or_zero(total, quota_reserve(a, uid) + stats->pinned_bytes + own), 1);
}

/* Returns whether `bytes` more of live data fit into the quota, less root's reserve. */
static bool quota_fits(struct admission *a, const struct mvcc_stats *stats, uint64_t bytes,
		       uint32_t uid)
{
	uint64_t quota = admission_quota(a, uid), live = stats->live_bytes;
	if (quota > 0 && (live > quota || bytes + quota_reserve(a, uid) > quota - live))
		return false;
	return a->config->quota == 0 || live + bytes <= quota_live_max(a, stats, uid);
}

int admission_check_bytes(struct admission *a, uint64_t bytes, uint32_t uid)
{
	struct mvcc_stats stats;
	mvcc_stats(a->mvcc, &stats);
	if (!quota_fits(a, &stats, bytes, uid)) {
		/* Remember the size of the refused write, for quota_is_reached. The size is capped,
		 * so that one huge refused file does not make the store look full. */
		uint64_t most = admission_quota(a, uid) / 8;
		atomic_store(&a->refused_bytes, MIN(bytes, most) + quota_reserve(a, uid));
		return -ENOSPC;
	}
	uint64_t shared = quota_shared(a, &stats, uid);
	if (shared == 0)
		return 0;
	uint64_t own = mvcc_owned_bytes(a->mvcc, uid);
	return user_share_allows(uid, own, stats.live_bytes, shared, bytes) ? 0 : -ENOSPC;
}

int admission_check_value(struct admission *a, struct span key, uint64_t size, uint32_t uid)
{
	struct record r = {0};
	struct mvcc_stats stats;
	mvcc_stats(a->mvcc, &stats);
	if (quota_is_privileged(a, uid) && quota_fits(a, &stats, size, uid))
		return 0;
	int error = mvcc_get(a->mvcc, key, MVCC_NEWEST, &r);
	uint64_t was = error ? 0 : r.size; /* Only growth is checked. */
	record_done(&r);
	return !error && size <= was ? 0 : admission_check_bytes(a, size - was, uid);
}

bool quota_is_reached(struct admission *a, const struct mvcc_stats *stats)
{
	uint64_t wanted = stats->live_bytes + stats->pinned_bytes + atomic_load(&a->refused_bytes);
	return a->config->quota > 0 && wanted > a->config->quota;
}

/* --- live data and history --- */

/* Returns the size of live data plus history. Chunks of large writes are temporary, and do not
 * count. */
static uint64_t quota_used_bytes(const struct mvcc_stats *stats)
{
	return sub_or_zero(stats->used_bytes, stats->staged_bytes + OVERHEAD_BYTES) +
	       stats->buffered_bytes - stats->buffered_staged_bytes;
}

/* Returns the largest size that the store may have after a command of this user. */
static uint64_t quota_store_max(const struct admission *a, uint32_t uid)
{
	uint64_t quota = a->config->quota;
	uint64_t excess =
		quota / (quota_is_privileged(a, uid) ? EXCESS_PART_ROOT : EXCESS_PART_USER);
	return quota == 0 || quota > INT64_MAX / 2 ? INT64_MAX : quota + excess + OVERHEAD_BYTES;
}

/* Returns whether the command may replace a whole directory tree, for `tallyctl publish`,
 * `rollback` or an automatic undo. For such a command only live data counts against quota=, because
 * the old tree may have to be retained too. */
static bool quota_swaps_trees(const struct command *c)
{
	return c->type == COMMAND_DRAFT || command_may_revoke(c->type);
}

/* Returns the value that the store's counter of written bytes may reach with this command. `disks`
 * is the limit that the disks set on it, and `kept` the size of live data plus history. */
static uint64_t quota_written_max(struct admission *a, const struct command *c, uint64_t disks,
				  uint64_t written, uint64_t kept)
{
	if (quota_swaps_trees(c))
		return disks;
	if (c->uid == 0)
		disks = MAX(disks, written + ROOT_BYTES_MIN);
	/* Root and the user who runs the node may exceed quota= as far as the disks allow, because
	 * compaction then deletes history to make room. They may not while a pending publish or
	 * rollback (a draft) keeps history from being compacted. */
	if (quota_is_privileged(a, c->uid) &&
	    draft_cache_oldest(apply_drafts(a->apply)) == UINT64_MAX)
		return disks;
	return MIN(disks, written + sub_or_zero(quota_store_max(a, c->uid), kept));
}

/* Returns the limit on the bytes of the command's revision, or 0 for no limit. */
static uint64_t quota_revision_max(struct admission *a, const struct command *c, uint64_t live)
{
	uint64_t memory =
		quota_is_privileged(a, c->uid) ? REVISION_BYTES_ROOT : REVISION_BYTES_USER;
	uint64_t room = MAX(sub_or_zero(quota_store_max(a, c->uid), live), ROOT_BYTES_MIN);
	return quota_swaps_trees(c) ? 0 : MIN(memory, room);
}

/* Writes the limits that apply enforces into `c`. `disk_limit` is from admission_disk_limit. */
void quota_stamp_budget(struct admission *a, struct command *c, uint64_t disk_limit)
{
	struct mvcc_stats stats;
	/* Read this first: a command applied between the two reads counts twice, which is safe. */
	uint64_t written = apply_written(a->apply);
	mvcc_stats(a->mvcc, &stats);
	uint64_t kept = quota_used_bytes(&stats), capacity = atomic_load(&a->disks->capacity);
	c->space.quota = admission_quota(a, 0);
	c->space.room = atomic_load(&a->disks->known) ? atomic_load(&a->disks->left_with_reserve)
						      : UINT64_MAX;
	c->checks.budget = (struct command_budget){
		.live_max = command_may_revoke(c->type) ? 0 : quota_live_max(a, &stats, c->uid),
		.shared = quota_shared(a, &stats, c->uid),
		.revision_max = quota_revision_max(a, c, stats.live_bytes),
		.written_max = MAX(quota_written_max(a, c, disk_limit, written, kept), 1),
	};
	if (quota_is_privileged(a, c->uid))
		return;
	/* Limit the user's history once the store, with space to delete all keys, is 3/4 full. */
	c->checks.budget.capacity = retention_tight_bytes(capacity);
	c->checks.budget.written_free =
		written + sub_or_zero(capacity / 4 * 3, kept + 2 * stats.delete_bytes);
}

bool quota_allows_stage(struct admission *a, uint64_t bytes, uint32_t uid)
{
	struct mvcc_stats stats;
	uint64_t others = atomic_load(&a->disks->staged);
	if (quota_is_privileged(a, uid))
		return true;
	mvcc_stats(a->mvcc, &stats);
	return quota_used_bytes(&stats) + others + 2 * bytes <= quota_store_max(a, uid);
}

bool quota_needs_compaction(struct admission *a, const struct mvcc_stats *stats)
{
	uint64_t capacity = atomic_load(&a->disks->capacity), kept = quota_used_bytes(stats);
	uint64_t history = sub_or_zero(kept, stats->live_bytes + stats->pinned_bytes);
	if (capacity == 0 || history <= capacity / WAIT_PART)
		return false;
	const uint64_t disk_size = atomic_load(&a->disks->fullest_size);
	uint64_t upto = MIN(mvcc_revision(a->mvcc), draft_cache_oldest(apply_drafts(a->apply)));
	/* On full disks, the capacity follows the store's size down, but one measurement later. */
	bool tight = kept > retention_tight_bytes(capacity) ||
		     (capacity != a->config->quota && atomic_load(&a->disks->left) == 0);
	/* Either a compaction or a sweep is still deleting, or more history can go. */
	return tight && (stats->reclaimed < mvcc_whole_revision(a->mvcc) ||
			 (upto > mvcc_compact_revision(a->mvcc) &&
			  retention_has_excess(stats, a->disks->config->quota, disk_size)));
}

/* Returns whether a write of this size should wait until compaction has freed space. */
static bool quota_awaits_compaction(struct admission *a, uint64_t bytes, uint32_t uid,
				    uint64_t disk_limit)
{
	struct mvcc_stats stats;
	uint64_t capacity = atomic_load(&a->disks->capacity);
	uint64_t written = apply_written(a->apply), on_disks = sub_or_zero(disk_limit, written);
	mvcc_stats(a->mvcc, &stats);
	/* A large write is briefly stored twice: as chunks, and as the file. */
	bytes = 2 * bytes + atomic_load(&a->disks->staged);
	/* If the write does not fit on the disks but data was stored since they were last measured,
	 * wait. Only the next measurement shows whether compaction can free enough. */
	if (bytes > on_disks && written != atomic_load(&a->disks->written_last))
		return true;
	/* The write also waits if only recent writes make it too large. Another member's next disk
	 * report may show that it fits. */
	if (bytes > on_disks &&
	    bytes + disk_reserve(a, uid) <= atomic_load(&a->disks->left_with_reserve))
		return true;
	bool fits = quota_used_bytes(&stats) + bytes <= capacity &&
		    bytes + capacity / WAIT_PART <= on_disks;
	return !fits && quota_needs_compaction(a, &stats);
}

/* Returns true if the write must wait, because the Raft log is too long, or has grown too fast
 * since the last disk measurement (log_taken). Root's small writes never wait. */
static bool awaits_log_trim(struct admission *a, const struct space_need *need)
{
	const struct disk_monitor *disks = a->disks;
	uint64_t taken = atomic_load(&disks->log_taken), bytes = need->content;
	if (!atomic_load(&disks->known) || (need->uid == 0 && bytes <= SMALL_BYTES && !need->draft))
		return false;
	bool too_much = taken + bytes > atomic_load(&disks->own_free) / LOG_PART;
	return atomic_load(&disks->log_is_long) || (taken > SMALL_BYTES && too_much);
}

/* Returns false if a write must wait. Otherwise counts its content against the log's space. */
bool admission_claim_space(struct admission *a, const struct space_need *need, uint64_t disk_limit)
{
	if (awaits_log_trim(a, need))
		return false;
	/* A tree upload (draft) may itself block compaction, so it never waits for one. */
	if (!need->draft &&
	    quota_awaits_compaction(a, need->content + need->records, need->uid, disk_limit))
		return false;
	atomic_fetch_add(&a->disks->log_taken, need->content);
	return true;
}

/* If deleted files that users keep open fill the store, revokes one user's access to them. */
void quota_limit_holds(struct admission *a, const struct mvcc_stats *stats)
{
	uint64_t capacity = atomic_load(&a->disks->capacity),
		 tight = retention_tight_bytes(capacity);
	uint64_t of_users = sub_or_zero(stats->pinned_bytes, mvcc_pinned_bytes(a->mvcc, 0));
	uint64_t needed = MIN(stats->live_bytes + stats->pinned_bytes, stats->used_bytes);
	if (capacity == 0 || of_users <= capacity / HELD_PART || needed <= tight)
		return;
	uint32_t uid = mvcc_revoke_pins(a->mvcc);
	if (uid != 0)
		log_warn("the store is full: discarding the deleted or replaced files that user %u "
			 "still has open",
			 uid);
}

/* --- whole commands --- */

/* Estimates the size of the records that a command rewrites, from this node's index of keys. The
 * command's space limits must be filled in. */
static uint64_t quota_estimate(struct admission *a, const struct command *c)
{
	uint64_t most = c->checks.budget.revision_max;
	struct cost_live file =
		c->ino ? cost_at_inode(a->mvcc, c->ino) : cost_at_key(a->mvcc, c->key, 0);
	/* Each key below a renamed directory takes a new record and a tombstone. */
	if (c->type == COMMAND_RENAME && (file.directory || c->rename.flags != 0))
		return 2 * (cost_below(a->mvcc, c->key, most) + cost_below(a->mvcc, c->key2, most));
	return file.names * file.name;
}

/* Returns the encoded size of the command's ranges and value. */
static size_t admission_content_bytes(const struct command *c)
{
	size_t bytes = c->value.size;
	for (uint32_t i = 0; i < c->write.ranges_count; i++)
		bytes += c->write.ranges[i].data.size + ADMISSION_RANGE_BYTES;
	return bytes;
}

static bool can_be_staged(const struct command *c)
{
	return c->type == COMMAND_WRITE || c->type == COMMAND_PUT || c->type == COMMAND_KV;
}

static bool admission_needs_chunks(const struct command *c)
{
	return can_be_staged(c) &&
	       admission_content_bytes(c) > RAFT_ENTRY_BYTES_MAX - ENTRY_OVERHEAD;
}

/* Returns whether a command is worth splitting, and the space allows storing its content twice. */
static bool admission_may_use_chunks(struct admission *a, const struct command *c, uint64_t bytes)
{
	return can_be_staged(c) && bytes > SPLIT_BYTES_MIN &&
	       quota_allows_stage(a, bytes, c->uid) &&
	       disks_have_space(a, 2 * bytes, atomic_load(&a->disks->staged), c->uid);
}

int admission_check_clock(const struct admission *a)
{
	return atomic_load(&a->clocks->error_ns) != 0 ? -EIO : 0;
}

/* Returns true for the steps of a draft that store nothing: `tallyctl confirm`, and the
 * empty step with which tallyctl asks whether a draft is still open. */
static bool draft_stores_nothing(struct span value)
{
	struct draft_step step;
	return draft_step_decode(value, &step) == 0 &&
	       (step.verb == DRAFT_CONFIRM || (step.verb == DRAFT_ENTRIES && step.data.size == 0));
}

/* Returns whether the command sets file timestamps from the clock of the node that issues it. */
static bool admission_sets_times(const struct command *c)
{
	switch (c->type) {
	case COMMAND_DRAFT:
		return !draft_stores_nothing(c->value);
	case COMMAND_STAGE:
	case COMMAND_RESERVE:
	case COMMAND_COMPACT:
	case COMMAND_COMPACT_EARLY:
	case COMMAND_CUT:
	case COMMAND_KV_COMPACT:
	case COMMAND_NUMBERS:
	case COMMAND_HOLD_END:
	case COMMAND_AUTH:
	case COMMAND_LABEL:
	case COMMAND_ACCOUNTS:
	case COMMAND_LEASE_GRANT:
	case COMMAND_LEASE_REVOKE:
	case COMMAND_LEASE_EXPIRE:
	case COMMAND_LEASE_KEEPALIVE:
	case COMMAND_LOCK:
	case COMMAND_UNLOCK:
	case COMMAND_LOCK_CANCEL:
		return false;
	default:
		return true;
	}
}

/* Returns the bytes of a command's content that must be checked against the free disk space now. A
 * write that spans several log entries gives 0, because admission_reserve_disk checks it. Extended
 * attributes that root sets give 0 too, so root can set ACLs on a full disk. */
static size_t content_in_one_entry(const struct command *c)
{
	struct draft_step step;
	if (c->type == COMMAND_DRAFT)
		return draft_step_decode(c->value, &step) == 0 ? step.data.size : 0;
	if (c->type == COMMAND_KV && !admission_needs_chunks(c))
		return ext_content_bytes(c);
	if (c->type == COMMAND_SETXATTR && c->uid != 0)
		return c->xattr_name.size + c->value.size;
	if (c->type == COMMAND_LEASED_FILE)
		return c->value.size;
	return (c->type == COMMAND_WRITE || c->type == COMMAND_PUT) && !admission_needs_chunks(c)
		       ? admission_content_bytes(c)
		       : 0;
}

/* Returns whether a save stays within the limits that apply sets for the store's size and for the
 * user's history. */
static bool save_fits_budget(struct admission *a, const struct store_save *save)
{
	const bool keeps_history = draft_cache_oldest(apply_drafts(a->apply)) != UINT64_MAX;
	struct command c = {.type = COMMAND_WRITE, .uid = save->uid};
	const struct command_budget *budget = &c.checks.budget;
	const uint64_t stored = save->cost + SAVE_OVERHEAD_BYTES;
	const uint64_t written = apply_written(a->apply) + stored;
	struct ledger ledger;

	if (quota_is_privileged(a, save->uid) && !keeps_history)
		return true;
	quota_stamp_budget(a, &c, UINT64_MAX);
	/* Unless a draft keeps the history, compaction makes space while the save waits. */
	if (keeps_history && written > budget->written_max)
		return false;
	/* If the record of each user's history (the ledger) can't be read, apply decides. */
	if (written <= budget->written_free || ledger_load(a->mvcc, &ledger) < 0)
		return true;
	const struct ledger_state state = {budget->capacity, atomic_load(&a->disks->live),
					   clock_wall_ns(), mvcc_compact_revision(a->mvcc)};
	return ledger_admits(&ledger, save->uid, (uint64_t)MAX((int64_t)stored - save->growth, 0),
			     state);
}

/* Returns whether a save fits on the disks. A large one needs twice its size, as chunks and as the
 * file, but is also admitted if compaction is about to free space. */
static bool save_fits_disks(struct admission *a, const struct store_save *save)
{
	const bool chunked = save->bytes > RAFT_ENTRY_BYTES_MAX - ENTRY_OVERHEAD;
	struct mvcc_stats stats;

	if (save->is_new && save->bytes <= replacement_bytes(a, save->uid))
		return true;
	if (disks_have_space(a, chunked ? 2 * save->bytes : save->bytes,
			     atomic_load(&a->disks->staged), save->uid))
		return true;
	mvcc_stats(a->mvcc, &stats);
	return chunked && quota_needs_compaction(a, &stats);
}

int admission_check_save(struct admission *a, const struct store_save *save)
{
	if (save->growth > 0 && admission_check_bytes(a, (uint64_t)save->growth, save->uid) < 0)
		return -ENOSPC;
	return save->bytes == 0 || (save_fits_disks(a, save) && save_fits_budget(a, save))
		       ? 0
		       : -ENOSPC;
}

/* Returns 0 if a command may be proposed, or the negative errno for its caller. Data written to an
 * open file was checked at write(2), by admission_check_save. A new reason to refuse such data here
 * needs a check there too. */
static int admission_check(struct admission *a, const struct command *c)
{
	if (command_needs_conditions(c) && c->format < FORMAT_CONDITIONS)
		return -EOPNOTSUPP;
	/* A member that can't save refuses deletions too. Otherwise install(1) would delete its
	 * target on all machines, and then fail to write the new file. */
	bool changes = admission_sets_times(c) || (c->type == COMMAND_RESERVE && c->key.size > 0);
	int error = changes ? admission_check_quorum(a) : 0;
	/* Data that write(2) has accepted waits for the end of a stall, as it does for a quorum. */
	if (error == -ETIMEDOUT && c->type == COMMAND_WRITE)
		error = 0;
	if (!error && admission_sets_times(c))
		error = admission_check_clock(a);
	if (!error)
		error = admit_disk_space(a, c, content_in_one_entry(c));
	if (error)
		return error;
	switch (c->type) {
	case COMMAND_PUT:
	case COMMAND_LEASED_FILE:
		return c->value.size > a->config->max_file
			       ? -EFBIG
			       : admission_check_value(a, c->key, c->value.size, c->uid);
	case COMMAND_MKDIR:
	case COMMAND_SYMLINK:
	case COMMAND_MKNOD:
	case COMMAND_LINK:
	case COMMAND_RESERVE:
		return c->key.size == 0 ? 0 : admission_check_bytes(a, MVCC_KEY_COST, c->uid);
	default:
		return 0;
	}
}

/* Refuses a command, or sets its limits and says how to send it. This also claims its space. */
struct admission_verdict admission_decide(struct admission *a, struct command *c)
{
	const uint64_t disk_limit = admission_disk_limit(a, c->uid);
	const bool stores = admission_sets_times(c);
	struct admission_verdict v = {.changes_files = stores || command_may_revoke(c->type)};

	if (v.changes_files)
		quota_stamp_budget(a, c, disk_limit);
	const int error = admission_check(a, c);
	if (error)
		return (struct admission_verdict){.error = error};
	if (!stores)
		return v;
	v.needs_chunks = admission_needs_chunks(c);
	v.need = (struct space_need){.content = admission_content_bytes(c),
				     .records = quota_estimate(a, c),
				     .uid = c->uid,
				     .draft = c->type == COMMAND_DRAFT};
	v.must_wait = !v.needs_chunks && !admission_claim_space(a, &v.need, disk_limit);
	v.may_use_chunks = !v.needs_chunks && admission_may_use_chunks(a, c, v.need.content);
	return v;
}
