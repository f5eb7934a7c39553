/* health.c: describes in one line why this node can't join, or why its cluster has no leader. */
#include "store/members/internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Writes why a member is not working normally, if so. Wiped voters have lost their data. */
static enum health_code member_health(const struct membership *m, char *out, size_t size)
{
	struct raft_status status;
	char names[100];
	raft_status(m->raft, &status);
	uint32_t voters = m->now.raft.voters_count;
	uint32_t wiped = membership_count_wiped(m, names, sizeof(names));
	if (m->removed) {
		snprintf(out, size,
			 "removed from the cluster (as of its configuration %" PRIu64
			 "); only serial reads still work; to rejoin, stop this node, and move "
			 "its data directory away",
			 m->gossiped.version > m->now.version ? m->gossiped.version
							      : m->now.version);
		return HEALTH_REMOVED;
	}
	if (m->now.count == 0 && status.leader == 0) {
		snprintf(out, size,
			 "let in to the cluster; waiting for the leader to send the missing data");
		return HEALTH_JOINING;
	}
	if (membership_pair_health(m, &status, out, size))
		return HEALTH_NO_LEADER;
	if (status.leader != 0) {
		membership_probe_health(m, out, size);
		return membership_is_split(m) ? HEALTH_TWO_CLUSTERS : HEALTH_OK;
	}
	if (membership_describe_lost_quorum(m, out, size))
		return HEALTH_QUORUM_LOST;
	/* `recover` on this node would give up the changes that the only voter has set aside. */
	if (wiped > 0 && voters == 1)
		snprintf(out, size,
			 "no leader: %s lost its data, and had the only vote; see \"Damaged data\" "
			 "in tallyctl help failures",
			 names);
	else if (wiped > 0 && voters - wiped < voters / 2 + 1)
		snprintf(out, size,
			 "no leader: a majority of the %u voters is needed, but %s lost %s data: "
			 "restore that data, or create a new cluster with tallyctl recover DATA",
			 voters, names, wiped > 1 ? "their" : "its");
	else if (wiped > 0)
		snprintf(out, size,
			 "no leader: a majority of the %u voters does not answer; %s lost %s data "
			 "and cannot count towards the quorum",
			 voters, names, wiped > 1 ? "their" : "its");
	else if (voters == 1)
		snprintf(out, size, "no leader: waiting for the only voter");
	else
		snprintf(out, size, "no leader: a majority of the %u members does not answer",
			 voters);
	return HEALTH_NO_LEADER;
}

enum health_code membership_health(const struct membership *m, char *out, size_t size)
{
	out[0] = '\0';
	if (m->persist_error < 0) {
		snprintf(out, size, "DATA/node cannot be written: %s", strerror(-m->persist_error));
		return HEALTH_DISK_FAILED;
	}
	if (m->identity->id != 0)
		return m->raft ? member_health(m, out, size) : HEALTH_OK;
	if (m->identity->lost && m->join.challenge == 0 &&
	    membership_describe_lost_quorum(m, out, size))
		return HEALTH_QUORUM_LOST;
	join_waits_for(&m->join, out, size);
	return m->join.last == JOIN_ALIVE || m->join.last == JOIN_DIFFERS ? HEALTH_REFUSED
									  : HEALTH_JOINING;
}
