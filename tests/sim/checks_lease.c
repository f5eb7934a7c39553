/* Checks that a read under a read lease would see all committed entries, at any moment. */
#include "tests/sim/checks_view.h"

void checks_leases(void)
{
	/* Leases are unsafe with more drift. The clients' own checks must then find the stale
	 * reads. */
	if (machine_settings.drift_permille > MACHINE_DRIFT_ALLOWED)
		return;
	for (uint32_t i = 0; i < machines_count; i++) {
		const struct machine *m = &machines[i];
		const struct read_lease *l = m->store ? &m->store->read_lease : NULL;
		if (l && machine_mono_ns(m) < l->end_ns && l->index < checks.committed_last)
			violated("machine %u would read at entry %llu under its lease, but %llu is "
				 "committed",
				 m->number, (unsigned long long)l->index,
				 (unsigned long long)checks.committed_last);
	}
}
