/* owners_io.c: decides when a cluster may start to go by names (store/owners/node.h). */
#include "store/apply/apply.h"
#include "store/ext.h"
#include "store/owners/legacy.h"
#include "store/owners/node.h"
#include "store/replica/internal.h"
#include "store/tables/draft.h"

#include <stdio.h>

const char *store_node_name(const struct store *s)
{
	return s->author_node;
}

enum owners_mode store_owners_mode(const struct store *s)
{
	return s->config.owners_by_number ? OWNERS_BY_NUMBER : OWNERS_BY_NAME;
}

bool store_owners_are_mixed(struct store *s, const struct accounts *table)
{
	return accounts_are_mixed(table, span_of_string(s->mirror ? "" : s->author_node),
				  mvcc_revision(s->mvcc));
}

void store_list_members(struct store *s, struct writer *list)
{
	const struct members *members = &s->status.cluster.members;

	accounts_add(list, ACCOUNT_MEMBER, 0, span_of_string(s->author_node));
	pthread_mutex_lock(&s->status.mutex);
	for (uint32_t i = 0; i < members->count; i++)
		accounts_add(list, ACCOUNT_MEMBER, 0, span_of_string(members->table[i].who.name));
	pthread_mutex_unlock(&s->status.mutex);
}

unsigned store_recorded_members(struct store *s, const struct accounts *table)
{
	const struct members *members = &s->status.cluster.members;

	pthread_mutex_lock(&s->status.mutex);
	unsigned count = members->count;
	for (uint32_t i = 0; i < members->count; i++)
		if (!accounts_find(table, ACCOUNT_RECORDED,
				   span_of_string(members->table[i].who.name)))
			count = 0;
	pthread_mutex_unlock(&s->status.mutex);
	return count;
}

bool store_owners_must_wait(struct store *s, const struct accounts *table,
			    char obstacle[OWNERS_OBSTACLE_BYTES])
{
	const unsigned recorded = store_recorded_members(s, table);
	const unsigned expected = s->config.owners_now ? 0 : accounts_expected_members(s->mvcc);
	char mirror[STORE_NAME_MAX];

	obstacle[0] = '\0';
	if (store_format(s) < FORMAT_OWNER_NAMES)
		snprintf(obstacle, OWNERS_OBSTACLE_BYTES, "all members are upgraded");
	else if (ext_find_old_mirror(s, mirror))
		snprintf(obstacle, OWNERS_OBSTACLE_BYTES,
			 "the mirror %s is upgraded from 0.9.0, or forgotten", mirror);
	else if (draft_cache_oldest(apply_drafts(s->apply)) != UINT64_MAX)
		snprintf(obstacle, OWNERS_OBSTACLE_BYTES, "no publish is running or unconfirmed");
	else if (legacy_is_absent(s->mvcc)) /* There is nothing to convert. */
		return false;
	else if (recorded == 0)
		snprintf(obstacle, OWNERS_OBSTACLE_BYTES, "all members are up");
	else if (recorded < expected)
		snprintf(obstacle, OWNERS_OBSTACLE_BYTES,
			 "the cluster has %u members again, or one starts with owners=names-now",
			 expected);
	return obstacle[0] != '\0';
}

bool store_owners_start_soon(struct store *s, const struct accounts *table)
{
	char obstacle[OWNERS_OBSTACLE_BYTES];

	return !table->start && !s->mirror && !s->config.witness && !s->config.owners_by_number &&
	       legacy_is_absent(s->mvcc) && !store_owners_must_wait(s, table, obstacle);
}

void store_owners_status(struct store *s, struct writer *out)
{
	char obstacle[OWNERS_OBSTACLE_BYTES];
	struct accounts *table;

	if (accounts_load(s->mvcc, &table) != 0)
		return;
	if (s->config.owners_by_number)
		writer_line(out, "owners: numbers%s",
			    table->start ? ", but other members go by names" : "");
	else if (!table->start && !s->mirror && !s->config.witness &&
		 store_owners_must_wait(s, table, obstacle))
		writer_line(out, "owners: numbers, until %s", obstacle);
	else
		writer_line(out, "owners: %s", table->start ? "names" : "numbers");
	accounts_free(table);
}
