/* owners.c: binds names to cluster IDs, converts the numbers that were stored before, and keeps a
 * rollback from bringing those back (store/owners/README.md). */
#include "store/apply/commands.h"
#include "store/apply/tree.h"
#include "store/owners/convert.h"
#include "store/owners/id_map.h"
#include "store/owners/legacy.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

static const struct span no_name = {"", 0};

/* The table while a command extends it. The new entries go into p->accounts. */
struct binding {
	struct plan *p;
	struct accounts *table;
	uint64_t revision;
};

static int bind_name(struct binding *b, const struct account *a)
{
	const uint64_t spare = MAX(accounts_revision(b->table, ACCOUNT_LOST), ID_SPARE);
	uint64_t id = a->number;

	if (!id_is_translated(id) || a->name.size == 0)
		return -EINVAL;
	/* The table only grows, and so never has the same size twice. */
	if (id_set_has(&b->table->numbers, a->kind, id))
		id = spare + b->p->accounts.size / 4;
	id_set_add(&b->table->numbers, a->kind, id);
	accounts_add(&b->p->accounts, a->kind, id, a->name);
	return 0;
}

static int bind_missing(struct binding *b, const struct accounts *wanted)
{
	const bool starts = b->table->count == 0;
	int err = 0;

	for (const struct account *a = wanted->all; a < wanted->all + wanted->count && !err; a++) {
		if (a->kind > ACCOUNT_CONVERTED || (starts && a->kind != ACCOUNT_MEMBER))
			err = -EINVAL;
		else if (accounts_find(b->table, a->kind, a->name))
			continue;
		else if (a->kind <= ACCOUNT_GROUP)
			err = bind_name(b, a);
		else if (starts || a->kind == ACCOUNT_CONVERTED)
			accounts_add(&b->p->accounts, a->kind, 0, a->name);
	}
	if (starts) {
		accounts_add(&b->p->accounts, ACCOUNT_START, b->revision, no_name);
		accounts_add(&b->p->accounts, ACCOUNT_SETTLED, b->revision, no_name);
	}
	/* Only new names are refused, so that a full table does not prevent the conversion. */
	const bool binds = wanted->count > 0 && wanted->all[0].kind <= ACCOUNT_GROUP;
	return !err && binds && b->p->accounts.size > ACCOUNTS_BYTES_MAX ? -ENOSPC : err;
}

static void dispute(struct binding *b, enum account_kind kind, uint64_t id)
{
	/* A repeated entry would let plan_settled shrink the table, and so reuse a spare ID. */
	if (id > ID_LAST || id_set_has(&b->table->disputed, kind, id) ||
	    accounts_find(b->table, ACCOUNT_DISPUTED_USER + kind, no_name))
		return;
	id_set_add(&b->table->disputed, kind, id);
	accounts_add(&b->p->accounts, ACCOUNT_DISPUTED_USER + kind, id, no_name);
}

/* Records that a member stores cluster IDs from now on, and which of its numbers change. */
static int switch_member(struct binding *b, const struct command *c, const struct accounts *local)
{
	if (!accounts_find(b->table, ACCOUNT_MEMBER, c->key2) || c->mode > OWNERS_BY_NUMBER ||
	    (local->count > 0 && local->all[local->count - 1].kind > ACCOUNT_GROUP))
		return -EINVAL;
	if (accounts_find(b->table, ACCOUNT_SWITCHED, c->key2))
		return 0;
	b->p->switched = c;
	accounts_add(&b->p->accounts, ACCOUNT_SWITCHED, b->revision, c->key2);
	if (c->mode == OWNERS_BY_NUMBER) {
		dispute(b, ACCOUNT_USER, 0);
		dispute(b, ACCOUNT_GROUP, 0);
		return 0;
	}
	for (const struct account *a = local->all; a < local->all + local->count; a++) {
		const struct account *bound = accounts_find(b->table, a->kind, a->name);
		if (bound && bound->number != a->number) {
			dispute(b, a->kind, a->number);
			dispute(b, a->kind, bound->number);
		}
	}
	return 0;
}

int apply_accounts(struct plan *p, const struct command *c)
{
	struct binding b = {.p = p, .revision = mvcc_revision(p->m)};
	struct accounts *list = accounts_decode(c->value);
	int err = list && (list->count > 0 || c->key2.size > 0) ? 0 : -EINVAL;

	if (err == 0 && (err = plan_check_read(p, accounts_load(p->m, &b.table))) == 0) {
		writer_raw(&p->accounts, b.table->bytes.data, b.table->bytes.size);
		err = c->key2.size > 0 ? switch_member(&b, c, list) : bind_missing(&b, list);
	}
	accounts_free(b.table);
	accounts_free(list);
	return err;
}

/* Plans a table whose ACCOUNT_SETTLED is the revision that this command makes. */
static int plan_settled(struct plan *p)
{
	struct accounts *table = NULL;
	const int err = plan_check_read(p, accounts_load(p->m, &table));

	for (size_t i = 0; err == 0 && i < table->count; i++) {
		const struct account *a = &table->all[i];
		accounts_add(&p->accounts, a->kind,
			     a->kind == ACCOUNT_SETTLED ? mvcc_revision(p->m) + 1 : a->number,
			     a->name);
	}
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
	struct writer name = {0}, value = {0};

	if (p->accounts.size > 0)
		accounts_store(p->m, span_of_writer(&p->accounts));
	if (!p->switched)
		return;
	writer_raw(&name, ACCOUNTS_OF_MEMBER, strlen(ACCOUNTS_OF_MEMBER));
	writer_raw(&name, p->switched->key2.data, p->switched->key2.size);
	writer_u8(&value, (uint8_t)p->switched->mode);
	writer_raw(&value, p->switched->value.data, p->switched->value.size);
	mvcc_put_meta(p->m, span_of_writer(&name), span_of_writer(&value));
	writer_free(&name);
	writer_free(&value);
}

/* A publish that began before the conversion has its IDs from that time too. */
static int check_wanted(struct swap *s, const struct wanted *w, const struct accounts *table)
{
	const uint64_t settled = accounts_revision(table, ACCOUNT_SETTLED);
	struct record r = {0};

	if (w->revision >= settled || swap_leaves(s, w))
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
