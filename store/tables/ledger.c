/* ledger.c: counts the bytes ever stored, and the history that each user has recently created, so
 * that no user can push out the history of others. The metadata value "ledger" is: u64 written, i64
 * decayed_ns, u64 replaced_revision, u32 replaced_uid, u64 other_revision, u32 count; then count
 * times: u32 uid, u64 bytes, u64 revision.
 *
 * It is valid if the count is at most LEDGER_ACCOUNTS_MAX, and no byte is missing or left over. */
#include "store/tables/ledger.h"

#include "base/assertion.h"
#include "store/tables/user_share.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#define SECOND_NS INT64_C(1000000000)
/* However full the store is, users may together create old file versions (history) of up to 1/16 of
 * the store's capacity. */
#define HISTORY_PART_MIN 16u

static const struct span ledger_name = {"ledger", 6};

int ledger_load(struct mvcc *m, struct ledger *out)
{
	void *value;
	size_t size;
	struct ledger l = {0};
	int err = mvcc_get_meta(m, ledger_name, &value, &size);
	if (err == -ENOENT)
		*out = l;
	if (err < 0)
		return err == -ENOENT ? 0 : err;
	struct reader r = reader_over(value, size);
	l.written = reader_u64(&r);
	l.decayed_ns = (int64_t)reader_u64(&r);
	l.replaced_revision = reader_u64(&r);
	l.replaced_uid = reader_u32(&r);
	l.other_revision = reader_u64(&r);
	l.count = reader_u32(&r);
	for (uint32_t i = 0; i < MIN(l.count, LEDGER_ACCOUNTS_MAX); i++) {
		l.accounts[i].uid = reader_u32(&r);
		l.accounts[i].bytes = reader_u64(&r);
		l.accounts[i].revision = reader_u64(&r);
	}
	bool valid = reader_done(&r) && l.count <= LEDGER_ACCOUNTS_MAX && l.decayed_ns >= 0;
	free(value);
	if (valid)
		*out = l;
	return valid ? 0 : -EBADMSG;
}

void ledger_save(struct mvcc *m, const struct ledger *l)
{
	ASSERT(l->count <= LEDGER_ACCOUNTS_MAX);
	ASSERT(l->decayed_ns >= 0);
	struct writer w = {0};
	writer_u64(&w, l->written);
	writer_u64(&w, (uint64_t)l->decayed_ns);
	writer_u64(&w, l->replaced_revision);
	writer_u32(&w, l->replaced_uid);
	writer_u64(&w, l->other_revision);
	writer_u32(&w, l->count);
	for (uint32_t i = 0; i < l->count; i++) {
		writer_u32(&w, l->accounts[i].uid);
		writer_u64(&w, l->accounts[i].bytes);
		writer_u64(&w, l->accounts[i].revision);
	}
	mvcc_put_meta(m, ledger_name, span_of_writer(&w));
	writer_free(&w);
}

/* Forgives each account half of `capacity` per LEDGER_PERIOD_S. Drops empty or compacted ones. */
void ledger_decay(struct ledger *l, int64_t now_ns, uint64_t capacity, uint64_t compact_rev)
{
	int64_t seconds = now_ns > l->decayed_ns ? (now_ns - l->decayed_ns) / SECOND_NS : 0;
	uint64_t forgiven;
	uint32_t kept = 0;
	if (__builtin_mul_overflow(capacity / 2 / LEDGER_PERIOD_S + 1, (uint64_t)seconds,
				   &forgiven))
		forgiven = UINT64_MAX;
	l->decayed_ns += seconds * SECOND_NS;
	for (uint32_t i = 0; i < l->count; i++) {
		struct ledger_account a = l->accounts[i];
		if (a.bytes <= forgiven || a.revision <= compact_rev)
			continue;
		a.bytes -= forgiven;
		l->accounts[kept++] = a;
	}
	l->count = kept;
}

/* Returns the index of the user's account, or l->count if new. Excess users share the last one. */
static uint32_t ledger_slot(const struct ledger *l, uint32_t uid)
{
	uint32_t i = 0;
	while (i < l->count && i < LEDGER_ACCOUNTS_MAX - 1 && l->accounts[i].uid != uid)
		i++;
	return i;
}

/* Returns true if the user may create `bytes` more of old file versions (history). Each other
 * user's history counts for at most half of the space that is still left. Otherwise one user who
 * has deleted much data would block all others. Users share `capacity` bytes by the rule in
 * user_share.h. */
static bool ledger_allows(const struct ledger *l, uint32_t uid, uint64_t bytes, uint64_t capacity)
{
	uint32_t slot = ledger_slot(l, uid);
	uint64_t own = slot < l->count ? l->accounts[slot].bytes : 0, others = 0;
	for (uint32_t i = 0; i < l->count; i++)
		others += i == slot ? 0 : MIN(l->accounts[i].bytes, (capacity - others) / 2);
	return user_share_allows(uid, own, own + others, capacity, bytes);
}

void ledger_charge(struct ledger *l, uint32_t uid, uint64_t bytes, uint64_t most, uint64_t revision)
{
	uint32_t slot = ledger_slot(l, uid);
	if (bytes == 0)
		return;
	if (slot == l->count)
		l->accounts[l->count++] = (struct ledger_account){.uid = uid};
	l->accounts[slot].bytes = MIN(l->accounts[slot].bytes + bytes, most);
	l->accounts[slot].revision = revision;
}

void ledger_note_replaced(struct ledger *l, uint32_t uid, uint64_t revision)
{
	if (l->replaced_uid != uid)
		l->other_revision = l->replaced_revision;
	l->replaced_uid = uid;
	l->replaced_revision = revision;
}

/* Returns true if a user other than `uid` has replaced or deleted a file after the compact revision
 * `compact_rev`. */
static bool ledger_others_have_history(const struct ledger *l, uint32_t uid, uint64_t compact_rev)
{
	return (l->replaced_uid == uid ? l->other_revision : l->replaced_revision) > compact_rev;
}

uint64_t ledger_history_bytes(uint64_t capacity, uint64_t live)
{
	return MAX(capacity - MIN(live, capacity), capacity / HISTORY_PART_MIN);
}

bool ledger_admits(const struct ledger *l, uint32_t uid, uint64_t bytes, struct ledger_state state)
{
	if (state.capacity == 0 || !ledger_others_have_history(l, uid, state.compact_rev))
		return true;
	const uint64_t room = ledger_history_bytes(state.capacity, state.live);
	struct ledger now = *l;
	ledger_decay(&now, state.now_ns, room, state.compact_rev);
	return ledger_allows(&now, uid, bytes, room);
}
