/* owners.c: binds names to cluster IDs, converts the numbers that were stored before, and keeps a
 * rollback from bringing those back (store/owners/README.md). */
#include "store/apply/commands.h"
#include "store/apply/tree.h"
#include "store/owners/convert.h"
#include "store/owners/legacy.h"

#include <errno.h>

/* The new entries of a command are in p->accounts. The old ones go behind them, so that a new entry
 * replaces one of the same name, and the table only grows. */
static void plan_table(struct plan *p, const struct accounts *table)
{
	if (p->accounts.size > 0)
		writer_raw(&p->accounts, table->bytes.data, table->bytes.size);
}

/* Returns the cluster ID of a name, or 0 if it has none because the table is full. */
static uint64_t bind_name(struct plan *p, struct accounts *table, const struct account *a)
{
	const struct account *bound = accounts_find(table, a->kind, a->name);
	const size_t size = table->bytes.size + p->accounts.size;
	uint64_t id = a->number;

	if (bound || size >= ACCOUNTS_BYTES_MAX)
		return bound ? bound->number : 0;
	if (id_set_has(&table->numbers, a->kind, id))
		id = table->spare + size / 4; /* The table never has the same size twice. */
	id_set_add(&table->numbers, a->kind, id);
	accounts_add(&p->accounts, a->kind, id, a->name);
	return id;
}

static void dispute(struct plan *p, const struct accounts *table, enum account_kind kind,
		    uint64_t id)
{
	const struct span name = {(uint8_t[]){(uint8_t)(id >> 8), (uint8_t)id}, 2};

	if (id_is_translated(id) && !accounts_find(table, ACCOUNT_DISPUTED_USER + kind, name))
		accounts_add(&p->accounts, ACCOUNT_DISPUTED_USER + kind, id, name);
}

static bool is_valid_name(const struct account *a)
{
	return a->kind <= ACCOUNT_GROUP && id_is_translated(a->number) && a->name.size > 0;
}

/* Records what a member's numbers mean, and which of them change. That is final from the start on,
 * because any member may then convert files by it. */
static int record_member(struct plan *p, struct accounts *table, const struct command *c,
			 const struct accounts *local)
{
	const struct account *recorded = accounts_find(table, ACCOUNT_RECORDED, c->key2);

	if (c->mode > OWNERS_BY_NUMBER || c->key2.size > ACCOUNT_NAME_MAX ||
	    (table->start && !accounts_find(table, ACCOUNT_MEMBER, c->key2)))
		return -EINVAL;
	if (table->start && recorded)
		return 0;
	for (const struct account *a = local->all; a < local->all + local->count; a++) {
		if (!is_valid_name(a))
			return -EINVAL;
		const uint64_t id = c->mode == OWNERS_BY_NAME ? bind_name(p, table, a) : a->number;
		if (id != a->number) {
			dispute(p, table, a->kind, a->number);
			dispute(p, table, a->kind, id);
		}
	}
	if (!recorded || recorded->number != c->mode)
		accounts_add(&p->accounts, ACCOUNT_RECORDED, c->mode, c->key2);
	p->recording = c;
	return 0;
}

/* A draft from before the start can have numbers, which its commit would store as cluster IDs. */
static int check_no_drafts(struct plan *p)
{
	struct drafts drafts;
	const int err = plan_check_read(p, drafts_load(p->m, &drafts));
	const bool any = drafts.count > 0;

	drafts_done(&drafts);
	return err == 0 && any ? -EINPROGRESS : err;
}

/* Adds a name, or a step of a member. The first list of members starts the table. */
static int add_entry(struct plan *p, struct accounts *table, const struct account *a)
{
	const bool starts = a->kind == ACCOUNT_MEMBER;

	if (table->start && is_valid_name(a))
		return bind_name(p, table, a) ? 0 : -ENOSPC;
	if (a->kind < ACCOUNT_MEMBER || a->kind > ACCOUNT_CONVERTED || (!table->start && !starts))
		return -EINVAL;
	const int err = table->start ? 0 : check_no_drafts(p);
	if (err)
		return err;
	if (starts ? !table->start : !accounts_find(table, a->kind, a->name))
		accounts_add(&p->accounts, a->kind, mvcc_revision(p->m), a->name);
	return 0;
}

int apply_accounts(struct plan *p, const struct command *c)
{
	struct accounts *table = NULL, *list = accounts_decode(c->value);
	int err = list ? plan_check_read(p, accounts_load(p->m, &table)) : -EINVAL;

	if (err == 0 && c->key2.size > 0)
		err = record_member(p, table, c, list);
	else
		for (size_t i = 0; err == 0 && i < list->count; i++)
			err = add_entry(p, table, &list->all[i]);
	if (err == 0)
		plan_table(p, table);
	accounts_free(table);
	accounts_free(list);
	return err;
}

/* Plans a table whose ACCOUNT_SETTLED is the revision that this command makes. */
static int plan_settled(struct plan *p)
{
	struct accounts *table = NULL;
	const int err = plan_check_read(p, accounts_load(p->m, &table));

	accounts_add(&p->accounts, ACCOUNT_SETTLED, mvcc_revision(p->m) + 1, span_of_string(""));
	if (err == 0)
		plan_table(p, table);
	accounts_free(table);
	return err;
}

/* Unlike a chown, this keeps the set-ID bits. A file that is gone or has changed is skipped. */
static int convert_file(struct plan *p, struct reader *r)
{
	const uint64_t ino = reader_u64(r);
	const uint32_t checksum = reader_u32(r), uid = reader_u32(r), gid = reader_u32(r);
	const struct span xattrs = reader_bytes(r, MVCC_XATTRS_MAX);
	const int size =
		r->failed ? -EINVAL : plan_check_read(p, mvcc_key_of(p->m, ino, p->ino_key));
	struct writer copy = {0};
	struct change *at;

	if (size < 0)
		return size == -ENOENT ? 0 : size;
	const int err = plan_at_copy(p, (struct span){p->ino_key, (size_t)size}, &at);
	if (err < 0 || !at->live || convert_checksum(&at->record) != checksum ||
	    xattrs.size != at->record.xattrs.size)
		return err;
	plan_update(p, at);
	at->attributes = true;
	at->record.uid = uid;
	at->record.gid = gid;
	writer_raw(&copy, xattrs.data, xattrs.size);
	plan_set_xattrs(at, &copy);
	return 0;
}

int apply_convert_owners(struct plan *p, const struct command *c)
{
	int err = 0;

	for (struct reader r = reader_over(c->value.data, c->value.size); !err && reader_left(&r);)
		err = convert_file(p, &r);
	return err < 0 || plan_is_empty(p) ? err : plan_settled(p);
}

void plan_commit_owners(struct plan *p)
{
	if (p->accounts.size > 0)
		accounts_store(p->m, span_of_writer(&p->accounts));
	if (p->recording)
		accounts_store_member(p->m, p->recording->key2, p->recording->value);
}

/* A publish that began before a conversion has its IDs from that time too. If no file has been
 * converted, its listing still holds, and tallyctl has checked its own map (ids_confirm). */
static int check_wanted(struct swap *s, const struct wanted *w, const struct accounts *table)
{
	const uint64_t settled = table->settled;
	struct record r = {0};

	if (w->revision >= settled || swap_leaves(s, w) ||
	    (!s->draft->restores && settled == table->start))
		return 0;
	int err = swap_record(s, w, &r);
	if (err == 0 && legacy_has_any(&r, &table->disputed))
		err = s->draft->restores
			      ? plan_check_read(s->p, legacy_is_ambiguous(s->p->m, &r, settled))
			      : 1;
	record_done(&r);
	return err > 0 ? DRAFT_HAS_OLD_NUMBERS : err;
}

int swap_check_owners(struct swap *s)
{
	struct accounts *table = NULL;
	int err = plan_check_read(s->p, accounts_load(s->p->m, &table));

	for (uint32_t i = 0; i < s->count && err == 0; i++)
		err = check_wanted(s, &s->wanted[i], table);
	accounts_free(table);
	return err;
}
