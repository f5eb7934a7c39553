/* retain_longest.c: compares the members' retain= options. */
#include "store/retention/retain_longest.h"

#include "base/clock.h"
#include "base/numbers.h"
#include "store/mvcc/leap.h"

/* After a power cut, the other members get this long to start. */
#define REBOOT_NS (300 * NS_PER_S)

/* Returns the revision before which an option lets history go now, not counting gaps. */
static uint64_t oldest_kept(struct retain_option o, struct mvcc *m, int64_t agreed_ns)
{
	if (o.revisions > 0)
		return sub_or_zero(mvcc_without_gaps(m, mvcc_revision(m)), o.revisions);
	return mvcc_without_gaps(m, mvcc_revision_by(m, agreed_ns - o.ns));
}

/* Returns the retention that satisfies all members, or no limit while one may still be starting.
 * `agreed_ns` is the cluster's time. `extra` marks the default, which also keeps older history
 * within a budget of bytes. */
struct retain_option retain_longest(struct retain_option own, struct report_monitor *reports,
				    struct mvcc *m, int64_t agreed_ns, int64_t uptime_ns)
{
	const struct members *members = &reports->reported_to;
	/* The default deletes little, so it waits only for the members that are running. */
	const bool waits = uptime_ns < (own.extra ? OVERVIEW_DOWN_NS : REBOOT_NS);
	const struct retain_option unlimited = {0};
	struct retain_option longest = own;
	bool extra = own.extra;

	for (const struct member *e = members->table; e < members->table + members->count; e++) {
		if (e->id == reports->peers->self || !members_find(members, e->id))
			continue;
		const struct reporter *heard = report_monitor_find(reports, e->id);
		if (!heard && waits)
			return unlimited;
		if (!heard)
			continue;
		const struct retain_option theirs = member_report_retain(&heard->report);
		extra |= theirs.extra;
		/* An age and a number of revisions can only be compared at a given moment. */
		if (theirs.revisions == 0 && longest.revisions == 0
			    ? theirs.ns > longest.ns
			    : oldest_kept(theirs, m, agreed_ns) <
				      oldest_kept(longest, m, agreed_ns))
			longest = theirs;
	}
	/* The budget of the default then counts only what is older than all options. It needs an
	 * age to count from. */
	longest.extra = extra;
	return extra && longest.revisions > 0 ? unlimited : longest;
}
