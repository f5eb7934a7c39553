/* load.c: implements the functions that load.h describes. */
#include "tests/cluster/model/load.h"
#include "tests/cluster/model/programs.h"
#include "tests/cluster/model/stage.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#define WORKERS (4 * MACHINES)
#define WAIT_MS 120000
/* The workers finish at this count. The rest of the history is for the last reads. */
#define CALLS_MAX (HISTORY_CALLS_MAX / 2)

static struct cluster *cluster;
static pid_t workers[WORKERS];

/* --- workers --- */

/* The model does not judge a lock or an O_EXCL that has timed out. */
static enum kind pick_kind(void)
{
	if (history_is_harsh)
		return pick(3) == 0 ? KIND_REPLACED : (enum kind)pick(KIND_EXCLUSIVE);
	return pick(4) == 0 ? KIND_SAVED : (enum kind)pick(KIND_TEMPORARY);
}

static void look_at(const struct place *p, struct file file)
{
	if (pick(8) == 0)
		program_list(p, file);
	else
		program_read(p, file);
}

/* Runs one program. After a writer has ended, a program often looks at its file at once. */
static void run_program(const struct place *here, const struct place *there)
{
	if (pick(2) == 0 || stage->fault_is_near[here->machine]) {
		const struct file file = program_write(here, pick_kind());
		if (pick(4) == 0)
			look_at(here, file);
		if (pick(2) == 0 && there)
			look_at(there, file);
	} else {
		struct file file = program_current_file(here->directory, pick_kind());
		file.number -= pick(2) && file.number > 0;
		look_at(here, file);
	}
}

/* Holds a directory on two machines, and runs some programs in it. */
static void visit(int machine, int slot)
{
	struct place here, there;
	if (!place_enter(&here, machine, slot))
		return;
	if (pick(2))
		place_make_current(&here);
	const int other = (machine + 1 + pick(2)) % MACHINES;
	const bool entered = !stage->away[other] && place_enter(&there, other, slot);
	const bool same = entered && there.directory == here.directory;
	for (int left = 1 + pick(12); left > 0 && place_is_served(&here); left--)
		run_program(&here, same && !stage->away[other] ? &there : NULL);
	if (entered)
		place_leave(&there);
	place_leave(&here);
}

static _Noreturn void work(int machine, unsigned seed)
{
	/* The cluster's handlers are for the test's own process. */
	static const int handled[] = {SIGINT, SIGTERM, SIGHUP, SIGABRT, SIGSEGV};
	for (size_t i = 0; i < sizeof(handled) / sizeof(handled[0]); i++)
		signal(handled[i], SIG_DFL);
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	pick_seed(seed);

	while (!stage->over && history_count() < CALLS_MAX) {
		if (stage->epoch[machine] % 2) {
			nap_ms(5);
			continue;
		}
		visit(machine, pick(3) == 0 ? 0 : pick(SLOTS));
		if (pick(3) == 0 && !history_is_harsh)
			slot_rename(machine);
		slot_look_up(machine, 1 + pick(SLOTS - 1));
	}
	_exit(0);
}

void load_begin(struct cluster *c, int round, unsigned seed)
{
	cluster = c;
	history_reset();
	stage_reset();
	pick_seed(seed);
	for (int i = 0; i < MACHINES; i++)
		snprintf(stage->top[i], sizeof(stage->top[i]), "%s/round%d", c->nodes[i].mount,
			 round);
	places_make();
	for (int i = 0; i < WORKERS; i++) {
		const unsigned own_seed = (unsigned)pick(INT_MAX);
		workers[i] = fork();
		assert_true(workers[i] >= 0);
		if (workers[i] == 0)
			work(i % MACHINES, own_seed);
	}
}

static bool has_reached(void *count)
{
	return history_count() >= *(int *)count || history_count() >= CALLS_MAX;
}

void load_run(int calls)
{
	int count = history_count() + calls;
	if (!wait_until(has_reached, &count, WAIT_MS))
		cluster_fail("the programs hang, although all daemons run");
}

/* --- faults --- */

static bool most_are_waiting(void *ctx)
{
	(void)ctx;
	return stage->waiting >= WORKERS / MACHINES - 1;
}

/* Lets the programs that have waited for the fault go on. */
static void fault_has_hit(int machine)
{
	stage->fault_is_near[machine] = false;
}

/* A long pause makes the others publish what the machine holds, and take its locks. */
static void pause_daemon(int machine)
{
	struct call *c = call_begin(OP_PAUSE, machine);
	node_pause(cluster, machine);
	fault_has_hit(machine);
	nap_ms(pick(4) == 0 ? 2000 : 20 + pick(200));
	node_resume(cluster, machine);
	c->end = now_seconds();
}

static bool has_timed_out(void *machine)
{
	return stage->timeouts[*(int *)machine] > 0;
}

static void pause_other_daemons(int machine, enum op how)
{
	for (int i = 1; i < MACHINES; i++)
		node_pause(cluster, (machine + i) % MACHINES);
	struct call *c = call_begin(how, machine);
	stage->timeouts[machine] = 0;
	fault_has_hit(machine);
	/* All programs of the machine may be in a call on a paused one. Then none times out. */
	if (how == OP_OUTAGE)
		wait_until(has_timed_out, &machine, 2000);
	nap_ms(50 + pick(100));
	c->end = now_seconds();
	for (int i = 1; i < MACHINES; i++)
		node_resume(cluster, (machine + i) % MACHINES);
}

/* Adds a file that is one hole, which counts towards the quota. Returns false after ENOSPC. */
static bool add_ballast(int number, off_t size)
{
	const int fd = open(path("%s/ballast%d", stage->top[PATIENT_MACHINE], number),
			    O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	const int error = fd < 0 || ftruncate(fd, size) < 0 || fsync(fd) < 0 ? errno : 0;
	if (fd >= 0)
		close(fd);
	if (error && error != ENOSPC)
		cluster_fail("a file that fills the store got %s", strerrorname_np(error));
	return !error;
}

static void make_room(const char *pattern)
{
	struct run_result r;
	run_shell(&r, "rm -rf %s", pattern);
	if (r.status != 0)
		cluster_fail("can't make room: %s", r.err);
	run_result_free(&r);
}

static void fill_store(int machine)
{
	struct call *c = call_begin(OP_FULL, machine);
	int count = 0;
	for (off_t size = 32 << 20; size >= 4096; size /= 4)
		while (add_ballast(count++, size))
			continue;
	fault_has_hit(machine);
	load_run(200);
	make_room(path("%s/ballast*", stage->top[PATIENT_MACHINE]));
	c->end = now_seconds();
}

/* If a kept mount's daemon is away for over a second, the others publish what it holds, and save on
 * top of that. */
static void restart_daemon(int machine, enum op how)
{
	stage->away[machine] = history_mounts_are_kept && how == OP_KILL && pick(4) == 0;
	stage->epoch[machine] += !history_mounts_are_kept;
	struct call *c = call_begin(how, machine);
	if (how == OP_KILL)
		node_kill(cluster, machine);
	else if (node_terminate(cluster, machine) != 0)
		cluster_fail("n%d did not end well after SIGTERM", machine + 1);
	c->end = now_seconds();
	fault_has_hit(machine);
	nap_ms(stage->away[machine] ? 1200 : 0);
	node_start(cluster, machine);
	stage->away[machine] = false;
	stage->epoch[machine] += !history_mounts_are_kept;
}

void load_fault(enum op fault)
{
	const int machine = fault == OP_OUTAGE
				    ? (PATIENT_MACHINE + 1 + pick(MACHINES - 1)) % MACHINES
				    : pick(MACHINES);

	/* The fault hits in any case, but it finds more if files are open. */
	stage->waiting = 0;
	/* A kept mount must also go on with calls that are in flight. */
	stage->fault_is_near[machine] =
		!history_mounts_are_kept || fault == OP_OUTAGE || fault == OP_FULL || pick(2);
	if (stage->fault_is_near[machine])
		wait_until(most_are_waiting, NULL, 200);

	if (fault == OP_PAUSE)
		pause_daemon(machine);
	else if (fault == OP_ISOLATE || fault == OP_OUTAGE)
		pause_other_daemons(machine, fault);
	else if (fault == OP_FULL)
		fill_store(machine);
	else
		restart_daemon(machine, fault);
}

/* --- the end --- */

static void read_all_files(int machine, int slot)
{
	struct place p;
	if (!place_enter(&p, machine, slot))
		return;
	for (enum kind kind = 0; kind < KIND_TEMPORARY; kind++)
		for (struct file f = program_current_file(p.directory, kind); f.number >= 0;
		     f.number--)
			program_read(&p, f);
	place_leave(&p);
}

void load_end(void)
{
	stage->over = true;
	for (int i = 0; i < WORKERS; i++) {
		int status;
		if (!await_child_exit(workers[i], WAIT_MS, &status))
			cluster_fail("a program on n%d hangs", i % MACHINES + 1);
		workers[i] = 0;
		assert_int_equal(status, 0);
	}
	for (int slot = 0; slot < SLOTS; slot++)
		read_all_files(history_is_harsh ? PATIENT_MACHINE : pick(MACHINES), slot);
	if (history_is_harsh)
		make_room(stage->top[PATIENT_MACHINE]);
}

int load_teardown(void **state)
{
	int status;
	for (int i = 0; stage && i < MACHINES; i++)
		fault_has_hit(i);
	for (int i = 0; i < WORKERS; i++)
		if (workers[i] > 0)
			kill(workers[i], SIGKILL);
	const int result = cluster_teardown(state);
	for (int i = 0; i < WORKERS; i++) {
		if (workers[i] > 0)
			await_child_exit(workers[i], CLUSTER_END_MS, &status);
		workers[i] = 0;
	}
	return result;
}
