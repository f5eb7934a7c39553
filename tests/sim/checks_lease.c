/* Checks that a read under a read lease would see all committed entries, at any moment. */
#include "tests/sim/checks_view.h"

/* The clients write so much that leases on demand are rare. So all machines but the third always
 * ask for one, as members of version 0.5 do. */
static void keep_asking(void)
{
	for (uint32_t i = 0; i < machines_count; i++) {
		struct store *s = machines[i].store;
		if (!s || machines[i].number == 3)
			continue;
		s->read_lease.drained_ns = 0;
		if (s->read_lease.wanted_ns == 0)
			s->read_lease.wanted_ns = 1;
	}
}

void checks_leases(void)
{
	keep_asking();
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
