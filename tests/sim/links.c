/* Implements links.h: cuts single links, and checks the resulting leader changes. */
#include "tests/sim/checks.h"
#include "tests/sim/links.h"
#include "tests/sim/network.h"

#define FIRST_CUT_AT (8 * SECOND)
#define CUT_LASTS (16 * SECOND)
#define CUTS 2

static uint64_t leaders_before;

/* Cuts the link between `m` and another of the first `count` machines, in one or both
 * directions. */
static void cut_link(const struct machine *m, uint32_t count)
{
	uint32_t other = (m->number + (uint32_t)draw_below(count - 1)) % count + 1;
	uint64_t ways = 1 + draw_below(3);
	happened(HAPPENED_link_cut, m->number, other, ways);
	if (ways & 1)
		network_cut(m->number, other);
	if (ways & 2)
		network_cut(other, m->number);
	network_report_exit(m->number, other); /* As with a firewall that rejects. */
}

static void mend_links(void *arg, uint64_t tag)
{
	(void)arg, (void)tag;
	network_mend();
}

void links_cut_one(struct machine *m)
{
	if (machines_count < 2)
		return;
	cut_link(m, machines_count);
	at(world_now() + draw_between(100, 15000) * MS, mend_links, NULL, 0);
}

static const struct machine *find_leader(void)
{
	for (uint32_t i = 0; i < machines_count; i++)
		if (checks_leads(&machines[i]))
			return &machines[i];
	violated("nobody leads, although one link at most is cut");
	return NULL;
}

static void check_hand_over(const struct machine *leader)
{
	uint64_t hand_overs = world_count(HAPPENED_leader) - leaders_before;
	for (uint32_t other = 1; other <= machine_settings.first_members; other++)
		if (network_is_cut(leader->number, other) || network_is_cut(other, leader->number))
			violated("machine %u still leads, although its link with machine %u is cut",
				 leader->number, other);
	if (hand_overs > 1)
		violated("one cut link has changed the leader %llu times",
			 (unsigned long long)hand_overs);
}

/* Checks the outcome of the last cut, and restores the link. Then cuts a link of the new leader. */
static void next_cut(void *arg, uint64_t cuts_done)
{
	const struct machine *leader = find_leader();
	(void)arg;
	if (leader && cuts_done > 0)
		check_hand_over(leader);
	network_mend();
	if (!leader || cuts_done == CUTS)
		return;
	leaders_before = world_count(HAPPENED_leader);
	cut_link(leader, machine_settings.first_members);
	at(world_now() + CUT_LASTS, next_cut, NULL, cuts_done + 1);
}

bool links_begin_alone(void)
{
	if (machine_settings.first_members < 3 || !one_in(10))
		return false;
	at(FIRST_CUT_AT, next_cut, NULL, 0);
	return true;
}
