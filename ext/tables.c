/* tables.c: passes the state machine's calls (store/ext.h) to etcd's API and to mirrors. */
#include "ext/tables.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "ext/etcd/apply/commands.h"
#include "ext/etcd/keys/txn.h"
#include "ext/mirror/tables/label.h"
#include "store/ext.h"

#include <stdlib.h>

static int (*const commands[])(struct plan *p, const struct command *c) = {
	[COMMAND_KV] = apply_kv,
	[COMMAND_KV_COMPACT] = apply_kv_compact,
	[COMMAND_AUTH] = apply_auth,
	[COMMAND_LABEL] = apply_label,
};

struct ext_tables *ext_tables_new(void)
{
	struct ext_tables *t = xcalloc(1, sizeof(*t));

	t->etcd = xcalloc(1, sizeof(*t->etcd));
	t->label = xcalloc(1, sizeof(*t->label));
	auth_table_init(&t->etcd->table);
	return t;
}

void ext_tables_free(struct ext_tables *t)
{
	auth_table_done(&t->etcd->table);
	free(t->etcd);
	free(t->label);
	free(t);
}

int ext_tables_load(struct ext_tables *t, struct mvcc *m)
{
	return auth_table_load(&t->etcd->table, m);
}

int ext_check_command(struct plan *p, const struct command *c)
{
	return plan_check_client(p, c);
}

int ext_plan_command(struct plan *p, const struct command *c)
{
	ASSERT(c->type < sizeof(commands) / sizeof(commands[0]) && commands[c->type]);
	return commands[c->type](p, c);
}

void ext_plan_commit(struct plan *p)
{
	plan_commit_label(p);
	plan_commit_etcd(p);
}

void ext_plan_reset(struct plan *p)
{
	plan_reset_label(p);
	plan_reset_etcd(p);
}

size_t ext_content_bytes(const struct command *c)
{
	return kv_txn_put_bytes(c->value);
}

const struct mvcc_stand_in *ext_stand_in(void)
{
	static char name[AUTH_META_NAME_BYTES];
	static struct mvcc_stand_in closed;

	closed = auth_stand_in(name);
	return &closed;
}
