/* members.c: encodes and changes the table of members' names and addresses. Each Raft configuration
 * carries this table as opaque bytes, its context.
 *
 * Integers are little-endian, and `bytes` is a u32 length followed by the data.
 *
 *   u8   format 1
 *   u64  version
 *   u8   count, and for each member:
 *     u64    id
 *     u64    added    the id under which it was added, before its admission
 *     u8     flags    enum member_flag
 *     bytes  name     1 to STORE_NAME_MAX - 1
 *     bytes  address  HOST:PORT, or empty
 *
 * A valid table has a known format, no byte left over, and no id twice. It has an entry for
 * every id in the configuration. Entries for other ids are ignored. */
#include "store/members/members.h"

#include "base/assertion.h"
#include "base/numbers.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FORMAT 1u

static int compare_member_names(const void *a, const void *b)
{
	const struct member *x = a, *y = b;
	return strcmp(x->who.name, y->who.name);
}

void members_initial(const struct store_member *list, uint32_t count, struct members *out)
{
	*out = (struct members){.count = count};
	for (uint32_t i = 0; i < count; i++) {
		uint64_t id = members_initial_id(list[i].name);
		out->table[i] = (struct member){
			.id = id, .added = id, .flags = MEMBER_VOTES, .who = list[i]};
	}
	qsort(out->table, count, sizeof(out->table[0]), compare_member_names);
	for (uint32_t i = 0; i < count; i++)
		out->raft.voters[out->raft.voters_count++] = out->table[i].id;
}

static const struct member *entry_of(const struct members *m, uint64_t id)
{
	for (uint32_t i = 0; i < m->count; i++)
		if (m->table[i].id == id)
			return &m->table[i];
	return NULL;
}

static bool decode_member_entry(struct reader *r, struct members *m)
{
	struct member one = {.id = reader_u64(r)};
	one.added = reader_u64(r);
	one.flags = reader_u8(r);
	if (!reader_text(r, one.who.name, sizeof(one.who.name)) ||
	    !reader_text(r, one.who.address, sizeof(one.who.address)))
		return false;
	if (one.id == 0 || one.who.name[0] == '\0' || (one.flags & ~MEMBER_VOTES) ||
	    entry_of(m, one.id))
		return false;
	m->table[m->count++] = one;
	return true;
}

static bool all_listed(const struct members *m, const uint64_t *ids, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		if (!entry_of(m, ids[i]))
			return false;
	return true;
}

int members_decode(const struct raft_members *raft, struct members *out)
{
	struct reader r = reader_over(raft->context, raft->context_size);
	struct members m = {.raft = *raft};

	m.raft.context = NULL;
	m.raft.context_size = 0;
	if (raft->voters_count == 0 && raft->context_size == 0) {
		*out = m;
		return 0;
	}
	if (reader_u8(&r) != FORMAT)
		reader_fail(&r);
	m.version = reader_u64(&r);
	uint32_t count = reader_u8(&r);
	if (count > STORE_MEMBERS_MAX)
		return -EBADMSG;
	for (uint32_t i = 0; i < count; i++)
		if (!decode_member_entry(&r, &m))
			return -EBADMSG;
	if (!reader_done(&r) || !all_listed(&m, m.raft.voters, m.raft.voters_count) ||
	    !all_listed(&m, m.raft.outgoing, m.raft.outgoing_count) ||
	    !all_listed(&m, m.raft.learners, m.raft.learners_count))
		return -EBADMSG;
	*out = m;
	/* The configuration that ends a joint removal still has the leaver in its table. */
	out->count = 0;
	for (uint32_t i = 0; i < m.count; i++)
		if (raft_members_has(&m.raft, m.table[i].id))
			out->table[out->count++] = m.table[i];
	return 0;
}

struct raft_members members_raft(const struct members *m, struct writer *context)
{
	struct raft_members raft = m->raft;

	writer_clear(context);
	writer_u8(context, FORMAT);
	writer_u64(context, m->version);
	writer_u8(context, (uint8_t)m->count);
	for (uint32_t i = 0; i < m->count; i++) {
		const struct member *one = &m->table[i];
		writer_u64(context, one->id);
		writer_u64(context, one->added);
		writer_u8(context, one->flags);
		writer_string(context, one->who.name);
		writer_string(context, one->who.address);
	}
	ASSERT(context->size <= RAFT_CONTEXT_BYTES_MAX);
	raft.context = context->data;
	raft.context_size = (uint32_t)context->size;
	return raft;
}

const struct member *members_find(const struct members *m, uint64_t id)
{
	return raft_members_has(&m->raft, id) ? entry_of(m, id) : NULL;
}

/* Returns the member with this name. During a replacement two ids have it, and the new one wins. */
const struct member *members_named(const struct members *m, const char *name)
{
	const struct member *found = NULL;
	for (uint32_t i = 0; i < m->count; i++) {
		const struct member *one = &m->table[i];
		if (strcmp(one->who.name, name) != 0 || !raft_members_has(&m->raft, one->id))
			continue;
		struct raft_members stays = m->raft;
		stays.outgoing_count = 0;
		if (!found || raft_members_has(&stays, one->id))
			found = one;
	}
	return found;
}

const struct member *members_by_name_or_id(const struct members *m, const char *text)
{
	const struct member *found = members_named(m, text);
	if (found || strlen(text) != 16 || strspn(text, "0123456789abcdefABCDEF") != 16)
		return found;
	return members_find(m, strtoull(text, NULL, 16));
}

bool members_is_voter(const struct members *m, uint64_t id)
{
	return is_among(id, m->raft.voters, m->raft.voters_count);
}

bool members_has_joined(const struct members *m, const struct member *one)
{
	/* Admission changes the id. Founders, and the first entry after `recover`, need none. */
	return one->id != one->added || one == m->table ||
	       one->id == members_initial_id(one->who.name);
}

static void list_drop(uint64_t *ids, uint32_t *count, uint64_t id)
{
	uint32_t kept = 0;
	for (uint32_t i = 0; i < *count; i++)
		if (ids[i] != id)
			ids[kept++] = ids[i];
	*count = kept;
}

/* Copies the table for a change. Returns -EBUSY while a joint configuration is in force. */
static int begin_next_version(const struct members *now, struct members *next)
{
	if (now->raft.outgoing_count > 0)
		return -EBUSY;
	*next = *now;
	next->version++;
	return 0;
}

static void entry_drop(struct members *m, uint64_t id)
{
	uint32_t kept = 0;
	for (uint32_t i = 0; i < m->count; i++)
		if (m->table[i].id != id)
			m->table[kept++] = m->table[i];
	m->count = kept;
}

/* Drops the table entries whose ids are no longer in the Raft configuration. */
static void drop_stale_entries(struct members *m)
{
	for (uint32_t i = m->count; i-- > 0;)
		if (!raft_members_has(&m->raft, m->table[i].id))
			entry_drop(m, m->table[i].id);
}

bool members_has_address(const struct members *m, const char *address)
{
	for (uint32_t i = 0; i < m->count; i++)
		if (strcmp(m->table[i].who.address, address) == 0)
			return true;
	return false;
}

int members_add(const struct members *now, uint64_t id, const struct store_member *who,
		uint8_t flags, struct members *next)
{
	struct members m;
	int rc = begin_next_version(now, &m);
	if (rc < 0)
		return rc;
	drop_stale_entries(&m);
	if (entry_of(&m, id) || members_named(&m, who->name) ||
	    members_has_address(&m, who->address))
		return -EEXIST;
	if (m.count == STORE_MEMBERS_MAX)
		return -ENOSPC;
	m.table[m.count++] = (struct member){.id = id, .added = id, .flags = flags, .who = *who};
	ASSERT(m.raft.learners_count < RAFT_MEMBERS_MAX);
	m.raft.learners[m.raft.learners_count++] = id;
	*next = m;
	return 0;
}

int members_promote(const struct members *now, uint64_t id, struct members *next)
{
	struct members m;
	int rc = begin_next_version(now, &m);
	if (rc < 0)
		return rc;
	if (!members_find(&m, id))
		return -ENOENT;
	if (members_is_voter(&m, id))
		return -EEXIST;
	list_drop(m.raft.learners, &m.raft.learners_count, id);
	ASSERT(m.raft.voters_count < RAFT_MEMBERS_MAX);
	m.raft.voters[m.raft.voters_count++] = id;
	for (uint32_t i = 0; i < m.count; i++)
		if (m.table[i].id == id)
			m.table[i].flags |= MEMBER_VOTES;
	drop_stale_entries(&m);
	*next = m;
	return 0;
}

int members_remove(const struct members *now, uint64_t id, struct members *next)
{
	struct members m;
	int rc = begin_next_version(now, &m);
	if (rc < 0)
		return rc;
	if (!members_find(&m, id))
		return -ENOENT;
	list_drop(m.raft.voters, &m.raft.voters_count, id);
	list_drop(m.raft.learners, &m.raft.learners_count, id);
	if (m.raft.voters_count == 0)
		return -EINVAL;
	drop_stale_entries(&m);
	*next = m;
	return 0;
}

/* Makes `id` a learner, and the other one of the two members the only voter. */
void members_demote(const struct members *now, uint64_t id, struct members *next)
{
	ASSERT(now->count == 2);
	*next = *now;
	next->version++;
	next->raft = (struct raft_members){.voters = {now->table[now->table[0].id == id].id},
					   .voters_count = 1,
					   .learners = {id},
					   .learners_count = 1};
}

/* Replaces the member `old`, which lost its data, by a learner `id` with the same name. */
int members_replace(const struct members *now, uint64_t old, uint64_t id, const char *address,
		    struct members *next)
{
	struct members without, m;
	const struct member *gone = members_find(now, old);
	if (!gone)
		return -ENOENT;
	int rc = members_remove(now, old, &without);
	if (rc < 0)
		return rc;
	struct store_member who = gone->who;
	if (address[0])
		snprintf(who.address, sizeof(who.address), "%s", address);
	rc = members_add(&without, id, &who, gone->flags & MEMBER_VOTES, &m);
	if (rc < 0)
		return rc;
	/* Removal and addition count as one change. */
	m.version = now->version + 1;
	ASSERT(m.table[m.count - 1].id == id);
	m.table[m.count - 1].added = gone->added;
	*next = m;
	return 0;
}

/* Sets the address of a member that has none, because it started as a single node. */
int members_locate(const struct members *now, uint64_t id, const char *address,
		   struct members *next)
{
	struct members m;
	int rc = begin_next_version(now, &m);
	if (rc < 0)
		return rc;
	drop_stale_entries(&m);
	for (uint32_t i = 0; i < m.count; i++) {
		if (m.table[i].id != id)
			continue;
		if (m.table[i].who.address[0] || members_has_address(&m, address))
			return -EEXIST;
		snprintf(m.table[i].who.address, sizeof(m.table[i].who.address), "%s", address);
		*next = m;
		return 0;
	}
	return -ENOENT;
}

static bool has_shared_address(const struct members *m)
{
	for (uint32_t i = 0; i < m->count; i++)
		for (uint32_t k = 0; k < i; k++)
			if (strcmp(m->table[i].who.address, m->table[k].who.address) == 0)
				return true;
	return false;
}

int members_move(const struct members *now, const struct store_member *moves, uint32_t count,
		 struct members *next)
{
	struct members m;
	bool changed = false;
	int rc = begin_next_version(now, &m);
	if (rc < 0)
		return rc;
	drop_stale_entries(&m);
	for (uint32_t i = 0; i < count; i++) {
		const struct member *one = members_named(&m, moves[i].name);
		if (!one)
			return -ENOENT;
		changed |= strcmp(one->who.address, moves[i].address) != 0;
		m.table[one - m.table].who = moves[i];
	}
	if (has_shared_address(&m))
		return -EEXIST;
	if (!changed)
		return -EALREADY;
	*next = m;
	return 0;
}

const struct raft_progress *members_progress(const struct raft_status *s, uint64_t id)
{
	for (uint32_t i = 0; i < s->members_count; i++)
		if (s->members[i].id == id)
			return &s->members[i];
	return NULL;
}

/* Returns true if the voters that answer now would be a majority after `id` is removed. */
bool members_quorum_without(const struct members *m, uint64_t id, const struct raft_status *status)
{
	uint32_t voters = 0, answering = 0;
	for (uint32_t i = 0; i < m->raft.voters_count; i++) {
		const struct raft_progress *p = members_progress(status, m->raft.voters[i]);
		if (m->raft.voters[i] == id)
			continue;
		voters++;
		answering += p && p->recent;
	}
	return answering > voters / 2;
}

bool members_next_promotion(const struct members *m, const struct raft_status *status,
			    struct members *next)
{
	for (uint32_t i = 0; i < m->raft.learners_count; i++) {
		const struct member *one = members_find(m, m->raft.learners[i]);
		const struct raft_progress *p = members_progress(status, one->id);
		if (!(one->flags & MEMBER_VOTES) || !p || !p->recent || p->match == 0 ||
		    p->snapshot)
			continue;
		if (p->caught_up)
			return members_promote(m, one->id, next) == 0;
	}
	return false;
}

uint64_t members_successor(const struct raft_status *status)
{
	const struct raft_progress *best = NULL;
	for (uint32_t i = 0; i < status->members_count; i++) {
		const struct raft_progress *p = &status->members[i];
		if (p->voter && p->recent && p->id != status->id &&
		    (!best || p->match > best->match))
			best = p;
	}
	return best ? best->id : 0;
}

void members_sort(struct members *m)
{
	qsort(m->table, m->count, sizeof(m->table[0]), compare_member_names);
}
