/* Implements trees.h: a client that publishes and rolls back a tree, and the checks of its
 * versions. */
#include "tests/sim/clients.h"
#include "tests/sim/heap.h"
#include "tests/sim/tree_versions.h"
#include "tests/sim/trees.h"

#include <errno.h>
#include <string.h>

#define SWAPS_MAX 1024u
/* The lease ids of drafts start here, above the ids that other clients use. */
#define FIRST_LEASE 1000000u
#define CONFIRM_S_MAX 3
/* Marks a revision that no machine has read. Compaction leaves such gaps. */
#define NOT_SEEN 0u

/* A publish or a rollback. */
struct swap {
	uint32_t version; /* The tree is to become this version. */
	uint32_t confirm_s;
	uint64_t base; /* The draft refers to this revision. A rollback goes back to it. */
	/* The revision of the acknowledged change, or 0 if there is none. */
	uint64_t revision;
	bool restores;
	bool uncertain; /* The commit was sent, but its outcome is unknown. */
	bool may_stay;  /* A confirmation was sent. */
	bool confirmed; /* The cluster has acknowledged the confirmation. */
};

static struct {
	struct swap swaps[SWAPS_MAX];
	uint32_t count;
	uint32_t published; /* This is the highest version so far. */
	uint32_t *versions; /* Each revision has its version here, or NOT_SEEN. */
	size_t capacity;
	uint64_t scanned;      /* All revisions up to this one were read, or are compacted. */
	uint64_t acknowledged; /* This is the highest revision that a commit has returned. */
	bool audited;          /* A member has read the last revision. */
} trees;

void trees_begin(void)
{
	memset(&trees, 0, sizeof(trees));
}

/* --- the versions by revision --- */

static uint32_t version_at(uint64_t revision)
{
	return revision < trees.capacity ? trees.versions[revision] : NOT_SEEN;
}

/* Records a revision's version. All reads and all acknowledgements must agree on it. */
static void note_version(const struct machine *m, uint64_t revision, uint32_t version)
{
	if (revision >= trees.capacity) {
		size_t capacity = 2 * (size_t)revision + 1024;
		trees.versions =
			heap_resize(HEAP_WORLD, trees.versions, capacity * sizeof(*trees.versions));
		memset(trees.versions + trees.capacity, 0,
		       (capacity - trees.capacity) * sizeof(*trees.versions));
		trees.capacity = capacity;
	}
	if (trees.versions[revision] != NOT_SEEN && trees.versions[revision] != version)
		violated("machine %u has version %d of the tree at revision %llu, which was read "
			 "or acknowledged as version %d",
			 m->number, (int)version, (unsigned long long)revision,
			 (int)trees.versions[revision]);
	trees.versions[revision] = version;
}

static int look(struct machine *m, uint64_t revision)
{
	uint32_t version;
	int error = tree_version_read(m, revision, &version);
	if (error == 0)
		note_version(m, revision, version);
	return error;
}

/* Reads the revisions that this machine has and that no machine has read yet. */
static void scan(struct machine *m)
{
	for (uint64_t revision;
	     (revision = trees.scanned + 1) <= mvcc_revision(store_mvcc(m->store));) {
		int error = look(m, revision);
		if (error != 0 && error != -ENODATA)
			return;
		if (trees.scanned < revision)
			trees.scanned = revision;
	}
}

static void read_linearizable(struct machine *m)
{
	uint64_t acknowledged = trees.acknowledged;
	if (clients_read(m) != 0)
		return;
	uint64_t revision = mvcc_revision(store_mvcc(m->store));
	if (revision < acknowledged)
		violated("machine %u reads the tree of revision %llu after revision %llu was "
			 "acknowledged",
			 m->number, (unsigned long long)revision, (unsigned long long)acknowledged);
	look(m, revision);
}

/* Returns the revision of an unconfirmed publish in this range; 0 if this machine has none. */
static uint64_t unconfirmed_between(struct machine *m, uint64_t first, uint64_t last)
{
	struct drafts drafts;
	drafts_load(store_mvcc(m->store), &drafts);
	const struct draft *undo = drafts_unconfirmed(&drafts, TREE_PATH);
	uint64_t revision = undo ? undo->revision + 1 : 0;
	drafts_done(&drafts);
	return revision >= first && revision <= last ? revision : 0;
}

/* --- the client --- */

struct answer {
	uint64_t revision;
	bool changed;
	struct draft_outcome outcome;
};

static bool is_refusal(int error)
{
	return error == -ESRCH || error == -EALREADY || error == -ENODATA || error == -ENOENT ||
	       error == -EMFILE || error == -EDQUOT;
}

static bool is_uncertain(int error)
{
	return error == -ETIMEDOUT || error == -EINTR || error == -ESHUTDOWN || error == -EIO ||
	       error == -ENOSPC;
}

static uint64_t lease_of(const struct swap *s)
{
	return FIRST_LEASE + (uint64_t)(s - trees.swaps);
}

static int send_step(struct machine *m, const struct swap *s, struct draft_step step,
		     struct answer *out)
{
	struct command_result result;
	struct writer value = {0};
	step.path = TREE_PATH;
	draft_step_encode(&value, &step);
	const struct command c = {.type = COMMAND_DRAFT,
				  .write.truncate_to = COMMAND_NO_TRUNCATE,
				  .lease.id = lease_of(s),
				  .value = {value.data, value.size}};
	int error = clients_submit(m, &c, &result, NULL);
	struct reader reply = reader_over(result.reply.data, result.reply.size);
	*out = (struct answer){.revision = result.revision, .changed = result.changed};
	draft_outcome_decode(&reply, &out->outcome);
	writer_free(&result.reply);
	writer_free(&value);
	/* A step that is applied twice fails with EEXIST or EINVAL. */
	if (error != 0 && !is_refusal(error) && !is_uncertain(error))
		violated("machine %u answers step %u of a draft with error %d", m->number,
			 step.verb, error);
	return error;
}

static void revoke(struct machine *m, uint64_t lease)
{
	struct command_result result;
	clients_submit(m,
		       &(struct command){.type = COMMAND_LEASE_REVOKE,
					 .write.truncate_to = COMMAND_NO_TRUNCATE,
					 .lease.id = lease},
		       &result, NULL);
	writer_free(&result.reply);
}

static int commit(struct machine *m, struct swap *s)
{
	struct answer a;
	int error;
	s->uncertain = true;
	do
		error = send_step(
			m, s, (struct draft_step){.verb = DRAFT_COMMIT, .confirm_s = s->confirm_s},
			&a);
	while (error == 0 && a.outcome.left_bytes > 0);
	s->uncertain = is_uncertain(error);
	if (error != 0)
		return error;
	s->revision = a.changed ? a.revision : 0;
	if (trees.acknowledged < a.revision)
		trees.acknowledged = a.revision;
	happened(s->restores ? HAPPENED_tree_rolled_back : HAPPENED_tree_published, m->number,
		 s->version, a.revision);
	note_version(m, a.revision, s->version);
	look(m, a.revision);
	uint64_t armed = s->restores ? unconfirmed_between(m, s->base + 1, a.revision) : 0;
	if (armed != 0)
		violated("machine %u is going to undo revision %llu, which a rollback has taken "
			 "back",
			 m->number, (unsigned long long)armed);
	return 0;
}

static int upload(struct machine *m, const struct swap *s)
{
	struct writer entries = {0}, blocks = {0};
	struct answer a;
	uint32_t count = tree_version_encode(s->version, &entries, &blocks);
	int error = send_step(
		m, s,
		(struct draft_step){.verb = DRAFT_PUBLISH, .revision = s->base, .count = count},
		&a);
	if (error == 0)
		error = send_step(m, s,
				  (struct draft_step){.verb = DRAFT_ENTRIES,
						      .data = {entries.data, entries.size}},
				  &a);
	if (error == 0 && blocks.size > 0)
		error = send_step(m, s,
				  (struct draft_step){.verb = DRAFT_BLOCKS,
						      .data = {blocks.data, blocks.size}},
				  &a);
	writer_free(&entries);
	writer_free(&blocks);
	return error;
}

/* The confirmation races with the undo. */
static void confirm(struct machine *m, struct swap *s)
{
	struct answer a;
	fiber_sleep(draw_between(0, 1200 * (int64_t)s->confirm_s) * MS);
	if (m->stopping)
		return;
	s->may_stay = true;
	s->confirmed =
		send_step(m, s, (struct draft_step){.verb = DRAFT_CONFIRM, .revision = s->revision},
			  &a) == 0;
	if (s->confirmed)
		happened(HAPPENED_tree_confirmed, m->number, s->revision, 0);
}

/* Returns NULL if the table is full. */
static struct swap *swap_new(struct swap s)
{
	if (trees.count == SWAPS_MAX)
		return NULL;
	trees.swaps[trees.count] = s;
	return &trees.swaps[trees.count++];
}

static void roll_back(struct machine *m, uint64_t revision)
{
	struct answer a;
	if (look(m, revision) != 0)
		return;
	struct swap *s = swap_new(
		(struct swap){.version = version_at(revision), .base = revision, .restores = true});
	if (s && send_step(m, s, (struct draft_step){.verb = DRAFT_ROLLBACK, .revision = revision},
			   &a) == 0)
		commit(m, s);
}

static uint64_t recent_revision(struct machine *m)
{
	uint64_t now = mvcc_revision(store_mvcc(m->store));
	return now - draw_below(now < 60 ? now : 60);
}

/* Some publishes repeat the version of a recent revision. A rollback to that revision then has
 * nothing to change, but must still cancel the undo. */
static void publish(struct machine *m)
{
	uint64_t recent = recent_revision(m), now = mvcc_revision(store_mvcc(m->store));
	bool repeats =
		one_in(3) && version_at(recent) != NOT_SEEN && version_at(recent) != TREE_ABSENT;
	struct swap *s = swap_new((struct swap){
		.version = repeats ? version_at(recent) : ++trees.published, .base = now});
	if (!s)
		return;
	s->confirm_s = one_in(2) ? (uint32_t)draw_between(1, CONFIRM_S_MAX) : 0;
	if (upload(m, s) != 0 || commit(m, s) != 0 || s->confirm_s == 0 || s->revision == 0)
		return;
	if (repeats && one_in(2))
		roll_back(m, recent);
	else if (one_in(2))
		confirm(m, s);
}

void trees_act(struct machine *m)
{
	uint64_t what = draw_below(10);
	scan(m);
	if (what < 4)
		publish(m);
	else if (what < 6)
		roll_back(m, recent_revision(m));
	else if (what < 8)
		read_linearizable(m);
	else
		look(m, recent_revision(m));
}

void trees_finish(struct machine *m)
{
	struct drafts drafts;
	scan(m);
	drafts_load(store_mvcc(m->store), &drafts);
	for (uint32_t i = 0; i < drafts.count; i++)
		if (drafts.all[i].undo_ns == 0)
			revoke(m, drafts.all[i].lease);
	drafts_done(&drafts);
}

void trees_audit(struct machine *m)
{
	scan(m);
	trees.audited = true;
	uint64_t armed = unconfirmed_between(m, 1, UINT64_MAX);
	if (armed != 0)
		violated("machine %u has still not undone revision %llu", m->number,
			 (unsigned long long)armed);
}

/* --- the causes of changes --- */

/* No publish can follow an unconfirmed publish, so the undo is the next change of the tree. */
struct undo {
	bool allowed;
	uint32_t version; /* The undo brings this version back. NOT_SEEN stands for any. */
};

static const struct swap *acknowledged_at(uint64_t revision)
{
	for (const struct swap *s = trees.swaps; s < trees.swaps + trees.count; s++)
		if (s->revision == revision)
			return s;
	return NULL;
}

/* Consumes an unanswered commit that could have made this version. Returns false if none is
 * left. */
static bool take_uncertain(uint32_t version, bool taken[SWAPS_MAX])
{
	for (uint32_t i = 0; i < trees.count; i++)
		if (trees.swaps[i].uncertain && trees.swaps[i].version == version && !taken[i])
			return taken[i] = true;
	return false;
}

static bool has_uncertain_undo(uint32_t version)
{
	for (const struct swap *s = trees.swaps; s < trees.swaps + trees.count; s++)
		if (s->uncertain && s->version == version && s->confirm_s > 0)
			return true;
	return false;
}

static void check_causes(void)
{
	bool taken[SWAPS_MAX] = {0};
	struct undo undo = {0};
	for (uint64_t revision = 2; revision <= trees.scanned; revision++) {
		uint32_t before = version_at(revision - 1), after = version_at(revision);
		const struct swap *s =
			before == after && after != NOT_SEEN ? NULL : acknowledged_at(revision);
		if (s) {
			undo = (struct undo){.allowed = s->confirm_s > 0 && !s->confirmed,
					     .version = before};
		} else if (before == NOT_SEEN || after == NOT_SEEN) {
			undo = (struct undo){.allowed = true, .version = NOT_SEEN};
		} else if (before != after) {
			if (undo.allowed && (undo.version == NOT_SEEN || undo.version == after))
				happened(HAPPENED_tree_undone, 0, revision, 0);
			else if (!take_uncertain(after, taken))
				violated("revision %llu changes the tree from version %d to %d "
					 "without a cause",
					 (unsigned long long)revision, (int)before, (int)after);
			undo = (struct undo){has_uncertain_undo(after), before};
		}
	}
}

/* Returns true if a confirmation, or a rollback without changes, may have cancelled the undo. */
static bool may_stay(const struct swap *published)
{
	for (const struct swap *s = trees.swaps; s < trees.swaps + trees.count; s++)
		if (s->restores && s->version == published->version &&
		    s->base < published->revision)
			return true;
	return published->may_stay;
}

/* The change that follows an unconfirmed publish must be its undo, or a rollback. */
static void check_undone(const struct swap *s)
{
	uint32_t before = version_at(s->revision - 1);
	uint64_t next = s->revision;
	/* An undo does not show if the publish has only stored the same version again. */
	if (before == NOT_SEEN || before == s->version)
		return;
	while (next <= trees.scanned && version_at(next) == s->version)
		next++;
	const struct swap *follower = acknowledged_at(next);
	bool stayed = (next > trees.scanned && trees.audited) || (follower && !follower->restores);
	if (stayed)
		violated("revision %llu was never confirmed, and never undone",
			 (unsigned long long)s->revision);
}

void trees_check(void)
{
	check_causes();
	for (const struct swap *s = trees.swaps; s < trees.swaps + trees.count; s++)
		if (s->revision != 0 && s->confirm_s > 0 && !may_stay(s))
			check_undone(s);
}
