/* At any moment, a reader under a lease would see all that is committed. */
#include "tests/sim/checks_view.h"

void checks_leases(void)
{
	/* With worse clocks this can't hold. The clients have to find that out by themselves. */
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
