/* Aims faults at the sweep, in runs with cuts. A sweep of so small a store takes a few
 * milliseconds, so random faults and snapshots would seldom meet one. */
#include "store/mvcc/dump.h"
#include "store/mvcc/internal.h"
#include "tests/sim/disk.h"
#include "tests/sim/faults.h"

#include <errno.h>

int __real_sweep_step(struct mvcc *store);
int __wrap_sweep_step(struct mvcc *store);
int __real_pack_unpack(struct backend *b, const struct stored_block *blocks, size_t count);
int __wrap_pack_unpack(struct backend *b, const struct stored_block *blocks, size_t count);
int __real_mvcc_dump_open(struct mvcc *store, struct mvcc_dump **out);
int __wrap_mvcc_dump_open(struct mvcc *store, struct mvcc_dump **out);

int __wrap_sweep_step(struct mvcc *store)
{
	struct machine *m = machine_now();
	const struct sweep_pass *p = &store->committer.sweep.pass;

	/* The backend thread pauses after a slow step, and commits or installs meanwhile. */
	if (p->phase != SWEEP_IDLE && world_now() < m->sweeps_until_ns) {
		fiber_sleep(20 * MS);
		return 0;
	}
	if (machine_settings.cuts && one_in(40))
		faults_strike_sweep(m);
	const int error = __real_sweep_step(store);
	if (error == -EAGAIN)
		happened(HAPPENED_sweep_full, m->number, 0, 0);
	if (p->phase == SWEEP_DONE)
		happened(HAPPENED_sweep_done, m->number, p->table.serial, p->unread_count);
	return error;
}

int __wrap_pack_unpack(struct backend *b, const struct stored_block *blocks, size_t count)
{
	const int error = __real_pack_unpack(b, blocks, count);
	if (error == 0 && count > 0)
		happened(HAPPENED_sweep_unpacked, machine_now()->number, count, 0);
	return error;
}

int __wrap_mvcc_dump_open(struct mvcc *store, struct mvcc_dump **out)
{
	const int error = __real_mvcc_dump_open(store, out);
	if (error == 0 && store->committer.sweep.pass.phase != SWEEP_IDLE)
		happened(HAPPENED_sweep_dumped, machine_now()->number, 0, 0);
	return error;
}
