/* Checks runs in which one machine's wall clock is wrong. Revisions must have correct times,
 * history must last as long as retain= says, and the other machines must stay writable. */
#include "store/mvcc/internal.h"
#include "tests/sim/checks_view.h"

/* Correct clocks differ by up to 4 s. A machine may also pause that long between timestamping a
 * command and logging it. */
#define EARLY_NS (10 * SECOND)
#define LATE_NS (5 * SECOND)

static void dates_note_revision(uint64_t revision, int64_t time_ns, int64_t logged_ns)
{
	int64_t off_ns = time_ns - machine_date(logged_ns);
	checks.logged = checks_reach(checks.logged, &checks.logged_capacity, revision,
				     sizeof(*checks.logged));
	if (checks.logged[revision] != 0)
		return;
	checks.logged[revision] = logged_ns;
	if (off_ns < -EARLY_NS || off_ns > LATE_NS)
		violated("revision %llu is dated %lld ms off", (unsigned long long)revision,
			 (long long)(off_ns / MS));
}

static void dates_note_compaction(uint64_t compact_rev)
{
	int64_t age_ns =
		compact_rev < checks.logged_capacity ? world_now() - checks.logged[compact_rev] : 0;
	/* Revision 1 is the empty tree, which exists from the start. */
	if (compact_rev <= checks.compact_rev || compact_rev == 1)
		return;
	checks.compact_rev = compact_rev;
	if (age_ns < machine_settings.retain_ns / 2)
		violated("history goes up to revision %llu, which is %lld ms old",
			 (unsigned long long)compact_rev, (long long)(age_ns / MS));
}

void checks_note_dates(const struct machine *machine, const struct mvcc *m, int64_t time_ns)
{
	if (m->writing.sub > 0)
		dates_note_revision(m->state.revision + 1, time_ns,
				    checks.committed[m->writing.index].logged_ns);
	dates_note_compaction(m->state.compact_revision);
	if (machine->store && machine->number != machine_settings.wrong_clock &&
	    store_check_clock(machine->store) < 0)
		violated("machine %u takes its clock for wrong, which is right", machine->number);
}

void checks_note_late_file(const struct machine *m, const struct record *r)
{
	if (r->mtime_ns > machine_date(world_now()) + LATE_NS)
		violated("machine %u has a file that was written by a clock that was right, and is "
			 "dated %lld ms ahead",
			 m->number, (long long)((r->mtime_ns - machine_date(world_now())) / MS));
}
