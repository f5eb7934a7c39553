/* Finds members whose disk is too small, for `join` and `doctor`. */
#include "cmd/tallyctl/cluster/capacity.h"

#include "cmd/lib/option_list.h"
#include "cmd/lib/quantity.h"

/* Returns true if most voters' disks are over 1/7 larger, and quota= exceeds a third of this one or
 * is 0 (no limit). Catching up needs space for a second copy of the store. */
bool store_can_outgrow(const struct overview *v, const struct overview_member *m)
{
	char text[PATH_MAX];
	uint64_t quota, disk = m->report.disk_bytes;
	unsigned voters = 0, larger = 0;

	for (const struct overview_member *o = v->members; o < v->members + v->count; o++) {
		voters += o->voter;
		larger += o->voter && o->report.disk_bytes / 8 * 7 > disk;
	}
	return disk > 0 && larger > voters / 2 &&
	       option_list_get(m->report.options, "quota", text) &&
	       quantity_size(text, &quota) == 0 && (quota == 0 || quota > disk / 3);
}
