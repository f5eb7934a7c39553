/* owners_io.c: decides when a cluster may start to go by names (store/owners/node.h). */
#include "store/apply/apply.h"
#include "store/ext.h"
#include "store/health/report.h"
#include "store/owners/node.h"
#include "store/replica/internal.h"
#include "store/tables/draft.h"

#include <stdio.h>
#include <stdlib.h>

const char *store_node_name(const struct store *s)
{
	return s->author_node;
}

enum owners_mode store_owners_mode(const struct store *s)
{
	return s->config.owners_by_number ? OWNERS_BY_NUMBER : OWNERS_BY_NAME;
}

bool store_translates(struct store *s, const struct accounts *table)
{
	return s->mirror ? table->count > 0 : accounts_translate_on(table, s->author_node);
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

/* A member that this node has not heard since its start does not count as up. */
static bool all_members_are_up(struct store *s)
{
	struct overview *v = store_overview(s);
	bool up = true;

	for (unsigned i = 0; i < v->count; i++)
		up &= overview_is_up(&v->members[i]);
	free(v);
	return up;
}

bool store_owners_must_wait(struct store *s, char obstacle[OWNERS_OBSTACLE_BYTES])
{
	char mirror[STORE_NAME_MAX];

	obstacle[0] = '\0';
	if (store_format(s) < FORMAT_OWNER_NAMES)
		snprintf(obstacle, OWNERS_OBSTACLE_BYTES, "all members are upgraded");
	else if (s->config.witness) /* It must not overrule the mounts' owners=numbers. */
		snprintf(obstacle, OWNERS_OBSTACLE_BYTES, "a member with a mount goes by names");
	else if (mvcc_revision(s->mvcc) <= 1) /* A new cluster has nothing to convert. */
		return false;
	else if (ext_find_old_mirror(s, mirror))
		snprintf(obstacle, OWNERS_OBSTACLE_BYTES,
			 "the mirror %s is upgraded from 0.9.0, or forgotten", mirror);
	else if (!all_members_are_up(s))
		snprintf(obstacle, OWNERS_OBSTACLE_BYTES, "all members are up");
	else if (draft_cache_oldest(apply_drafts(s->apply)) != UINT64_MAX)
		snprintf(obstacle, OWNERS_OBSTACLE_BYTES, "no publish is running or unconfirmed");
	return obstacle[0] != '\0';
}

void store_owners_status(struct store *s, struct writer *out)
{
	char obstacle[OWNERS_OBSTACLE_BYTES];
	uint64_t stamp = 0;

	accounts_stamp(s->mvcc, &stamp);
	if (s->config.owners_by_number)
		writer_line(out, "owners: numbers%s",
			    stamp ? ", but other members go by names" : "");
	else if (stamp == 0 && !s->mirror && !s->config.witness &&
		 store_owners_must_wait(s, obstacle))
		writer_line(out, "owners: numbers, until %s", obstacle);
	else
		writer_line(out, "owners: %s", stamp ? "names" : "numbers");
}
