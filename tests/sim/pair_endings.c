/* Implements pairs_play_ending. Each ending is a script that runs outside all simulated threads.
 * After a violation no thread runs any more, so the rest of a script has no effect. */
#include "tests/sim/admin.h"
#include "tests/sim/checks.h"
#include "tests/sim/copies.h"
#include "tests/sim/disk.h"
#include "tests/sim/network.h"
#include "tests/sim/pairs.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define PATIENCE_NS (20 * SECOND)
/* This is long enough for an election, and for several hellos. */
#define SETTLE_NS (4 * SECOND)

/* The one command that a script is running. */
static struct {
	int (*run)(struct machine *m);
	bool done;
	int error;
} call;

/* --- steps --- */

static void expect(bool holds, const struct machine *m, const char *what)
{
	if (!holds)
		violated("machine %u should %s", m->number, what);
}

static void await(bool (*holds)(const struct machine *m), const struct machine *m, const char *what)
{
	const int64_t end_ns = world_now() + PATIENCE_NS;
	while (!holds(m) && world_now() < end_ns && world_run(world_now() + MS))
		continue;
	expect(holds(m), m, what);
}

static bool is_up(const struct machine *m)
{
	return m->store && atomic_load(&m->store->is_started);
}

static bool is_paired(const struct machine *m)
{
	return is_up(m) && pairs_both_vote();
}

static bool has_answered(const struct machine *m)
{
	return call.done || !m->running;
}

static bool is_closing(const struct machine *m)
{
	return !m->store;
}

static void *call_main(void *machine)
{
	call.error = call.run(machine);
	call.done = true;
	return NULL;
}

static int run_on(struct machine *m, int (*run)(struct machine *m))
{
	await(is_up, m, "start");
	call = (__typeof__(call)){.run = run, .error = -EINTR};
	fiber_detach(fiber_start(m, call_main, m));
	await(has_answered, m, "answer");
	return call.error;
}

static void on_done(struct store_op *op)
{
	op->done = NULL;
}

/* Unlike the clients, this never cancels the operation. */
static int error_of(struct store_op *op)
{
	while (op->done)
		fiber_sleep(MS);
	writer_free(&op->result.reply);
	return op->result.error;
}

static int write_and_read(struct machine *m)
{
	const struct command put = {.type = COMMAND_PUT,
				    .key = {"ending", 6},
				    .value = {&m->number, sizeof(m->number)},
				    .write.truncate_to = COMMAND_NO_TRUNCATE};
	struct store_op write = {.done = on_done}, read = {.done = on_done};

	store_submit(m->store, &put, &write);
	store_barrier(m->store, &read);
	const int write_error = error_of(&write), read_error = error_of(&read);
	return write_error ? write_error : read_error;
}

static void expect_work(struct machine *m, const char *what)
{
	expect(run_on(m, write_and_read) == 0, m, what);
}

/* The command first waits for the partner's silence, which can outlast a short timeout=. */
static int force_after_silence(struct machine *m)
{
	world_run(world_now() + SETTLE_NS);
	return run_on(m, pairs_force);
}

static void power_off(struct machine *m)
{
	happened(HAPPENED_power_cut, m->number, 0, 0);
	machine_die(m, DEATH_POWER);
}

static void restart(struct machine *m)
{
	power_off(m);
	m->idle = false;
	machine_start(m);
}

static void cut_link(void)
{
	network_cut(1, 2);
	network_cut(2, 1);
}

/* --- endings --- */

/* Leaves `m` as the only voter, and its partner off. */
static void stop_partner(struct machine *m)
{
	struct machine *other = pairs_partner(m);
	const int64_t end_ns = world_now() + PATIENCE_NS;

	other->idle = true;
	machine_stop(other);
	await(is_closing, other, "end its clients");
	if (!machine_settings.handover) {
		world_run(world_now() + SETTLE_NS);
		expect(run_on(m, write_and_read) != 0, m, "have no quorum");
		expect(run_on(m, pairs_force) == 0, m, "continue when it is forced");
	}
	while (other->running && world_now() < end_ns && !world_is_violated())
		expect_work(m, "work while its partner stops");
	expect(!other->running, other, "stop");
	expect_work(m, "work alone");
}

static void start_partner(struct machine *m)
{
	restart(pairs_partner(m));
	await(is_paired, pairs_partner(m), "get its vote back");
	expect_work(pairs_partner(m), "work after its return");
	expect_work(m, "work after its partner's return");
}

static int remove_partner(struct machine *m)
{
	struct member_request q = {.type = MEMBER_REMOVE};
	snprintf(q.target, sizeof(q.target), "n%u", pairs_partner(m)->number);
	return admin_ask(m, &q);
}

static void play_removal(struct machine *m)
{
	if (one_in(3))
		stop_partner(m);
	expect(run_on(m, remove_partner) == 0, m, "remove its partner");
	expect_work(m, "work after the removal");
	power_off(pairs_partner(m));
	restart(m);
	await(checks_leads, m, "start as a cluster of one");
	expect_work(m, "work as a cluster of one");
}

/* The disk goes back to a time when `m` was alone. The partner restarts too, and so forgets what
 * `m` has acknowledged. Only its log can show the rollback. */
static void play_rollback(struct machine *m)
{
	struct machine *other = pairs_partner(m);

	stop_partner(m);
	copies_take(m);
	start_partner(m);
	power_off(other);
	copies_restore();
	pairs_note_usurper(m);
	machine_start(m);
	world_run(world_now() + SETTLE_NS);
	machine_start(other);
	await(is_closing, m, "notice its rollback");
	expect(force_after_silence(other) == 0, other, "continue without an outdated partner");
	await(is_paired, m, "be admitted again");
	expect_work(m, "work with its partner's data");
	expect(store_disk_has(m,
			      m->number == 1 ? "m1/store.kept.1/store" : "m2/store.kept.1/store"),
	       m, "keep the data that it had as the only voter");
}

static bool reports_split(const struct machine *m)
{
	return m->store && strstr(m->store->status.cluster.health, "split brain");
}

/* Both are forced. The usual checks assume one history, so they must be off. */
static void play_split(struct machine *m)
{
	struct machine *other = pairs_partner(m);
	const bool restarts = one_in(2);

	cut_link();
	expect(force_after_silence(m) == 0, m, "continue when it is cut off and forced");
	expect_work(m, "work alone");
	world_ignore_violations();
	const bool diverged = run_on(other, pairs_force) == 0 && run_on(other, write_and_read) == 0;
	if (restarts)
		restart(m);
	network_mend();
	world_run(world_now() + SETTLE_NS);
	world_report_violations();
	expect(diverged, other, "continue too");
	expect(world_count(HAPPENED_found_older) == 0, m, "keep its data, as should its partner");
	expect(reports_split(m), m, "report the split brain");
	expect(reports_split(other), other, "report the split brain");
	expect(checks_leads(other), other, "ignore its partner");
	expect(checks_leads(m) != restarts, m, restarts ? "still wait" : "ignore its partner");
}

/* Takes an image of the disk of `m`, and then lets the pair commit what that image lacks. */
static void outdate_an_image(struct machine *m)
{
	const bool is_alone = one_in(2);

	if (is_alone)
		stop_partner(m);
	copies_take(m);
	if (is_alone)
		start_partner(m);
	if (one_in(3)) {
		stop_partner(m);
		start_partner(m);
	}
	if (one_in(3))
		stop_partner(pairs_partner(m));
	expect_work(pairs_partner(m), "work after the image was taken");
	world_run(world_now() + SETTLE_NS); /* Its log now records that commit. */
}

/* Forces `m`, which then writes so much that its log may be trimmed. Returns true if that works. */
static bool is_forced_to_work(struct machine *m)
{
	bool works = force_after_silence(m) == 0;
	for (uint64_t left = 1 + draw_below(60); works && left > 0; left--)
		works = run_on(m, write_and_read) == 0;
	return works;
}

/* The disk of `m` goes back, and `m` is forced while its partner is off or cut off. Each then has
 * changes that the other lacks, so the usual checks must be off. */
static void play_force_after_rollback(struct machine *m)
{
	struct machine *other = pairs_partner(m);
	const bool restarts = one_in(2);
	/* Without handover the lost history has forces too, and a second one may hide the fork. */
	const bool waits = restarts && (!machine_settings.handover || one_in(2));

	outdate_an_image(m);
	cut_link();
	if (!one_in(4))
		power_off(other);
	world_ignore_violations();
	copies_restore();
	restart(m);
	bool works = is_forced_to_work(m);
	if (restarts)
		restart(m);
	if (restarts && !waits)
		works &= is_forced_to_work(m);
	network_mend();
	if (!other->running)
		restart(other);
	world_run(world_now() + SETTLE_NS);
	const bool both_report = reports_split(m) && reports_split(other);
	works &= (!waits || run_on(m, pairs_force) == 0) && run_on(m, write_and_read) == 0;
	world_report_violations();
	happened(HAPPENED_forced_old_disk, m->number, 0, 0);
	expect(world_count(HAPPENED_found_older) == 0, m, "keep its data, as should its partner");
	expect(both_report, m, "report a split brain, as should its partner");
	expect(works, m, "work once it is forced, also after its partner's return");
}

void pairs_play_ending(void)
{
	static void (*const endings[])(struct machine *) = {play_removal, play_rollback, play_split,
							    play_force_after_rollback};
	struct machine *m = &machines[draw_below(2)];

	expect(is_paired(m), m, "vote with its partner, now that all has been healed");
	stop_partner(m);
	start_partner(m);
	endings[draw_below(sizeof(endings) / sizeof(endings[0]))](&machines[draw_below(2)]);
}
