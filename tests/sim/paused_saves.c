/* Implements paused_saves.h. Each save gives its file a mode that nothing else uses, by which the
 * full history of revisions.h shows whether it was applied. */
#include "store/mvcc/cut.h"
#include "store/replica/save_io.h"
#include "tests/sim/clients.h"
#include "tests/sim/faults.h"
#include "tests/sim/paused_saves.h"
#include "tests/sim/revisions.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

/* A save's mode is the sticky bit and its number. */
#define SAVES_MAX 01000u
/* The numbers of these held saves are above those of clients.c. */
#define FIRST_HOLD (UINT64_C(1) << 40)

static uint32_t saves_count;

struct save {
	struct machine *machine;
	struct command command;
	struct command_range range;
	struct save_trace trace;
	uint64_t content;
};

void paused_saves_begin(void)
{
	saves_count = 0;
}

static bool was_applied(const struct save *s, uint64_t by_revision)
{
	for (const struct key_history *h = revisions_keys(); h; h = h->next)
		for (const struct key_version *v = h->newest; v; v = v->older)
			if (v->mode == (S_IFREG | s->command.mode) && v->revision <= by_revision)
				return true;
	return false;
}

/* Addresses an existing file by its inode number, and a new one by its name, as a mount does. */
static int choose_target(struct save *s, const char *key)
{
	struct mvcc *m = store_mvcc(s->machine->store);
	struct command *c = &s->command;
	const char *name = strrchr(key, '/') + 1;
	struct command_result numbers;
	struct rev stored;

	if (one_in(2) && mvcc_locate(m, span_of_string(key), &c->ino, &stored) == 0) {
		c->write.base = stored.main;
		c->write.base_size = INT64_MAX;
		return 0;
	}
	int error =
		mvcc_locate(m, (struct span){key, (size_t)(name - 1 - key)}, &c->dir_ino, &stored);
	if (error)
		return error;
	const struct command ask = {.type = COMMAND_NUMBERS,
				    .numbers.count = COMMAND_NUMBERS_COUNT};
	error = clients_submit(s->machine, &ask, &numbers, NULL);
	c->ino = numbers.count;
	c->key = span_of_string(key);
	c->write.flags = WRITE_CREATE | WRITE_NUMBERED;
	s->trace.dir = c->dir_ino;
	s->trace.name = name;
	return error;
}

/* Sends the save's command with more flags. It has the data unless it refers to stored parts. */
static int submit(struct save *s, uint32_t flags, uint32_t parts, struct command_result *result)
{
	struct command c = s->command;

	c.write.flags |= WRITE_NAMES_HOLD | flags;
	c.hold.parts = parts;
	c.write.ranges = &s->range;
	c.write.ranges_count = parts == 0;
	const int error = clients_submit(s->machine, &c, result, NULL);
	happened(HAPPENED_held, s->machine->number, flags, (uint64_t)(int64_t)error);
	return error;
}

/* Asks the production code, and compares its answer with the full history. */
static enum save_outcome checked_outcome(const struct save *s)
{
	static const enum happening events[] = {[SAVE_UNKNOWN] = HAPPENED_save_unknown,
						[SAVE_COMMITTED] = HAPPENED_save_found,
						[SAVE_NOT_COMMITTED] = HAPPENED_save_absent,
						[SAVE_STILL_HELD] = HAPPENED_save_still_held};
	struct machine *m = s->machine;
	struct mvcc *store = store_mvcc(m->store);
	const uint64_t before = mvcc_revision(store), whole = mvcc_whole_revision(store);
	struct record version = {0};
	const enum save_outcome outcome = store_save_outcome(m->store, &s->trace, &version);

	record_done(&version);
	happened(events[outcome], m->number, s->command.mode, 0);
	if (outcome == SAVE_COMMITTED && whole > s->trace.after)
		happened(HAPPENED_save_found_after_cut, m->number, s->command.mode, whole);
	if (outcome == SAVE_COMMITTED && !was_applied(s, mvcc_revision(store)))
		violated("machine %u takes its lost save %o for committed", m->number,
			 s->command.mode);
	if ((outcome == SAVE_NOT_COMMITTED || outcome == SAVE_STILL_HELD) && was_applied(s, before))
		violated("machine %u would send its save %o again, which was committed", m->number,
			 s->command.mode);
	return outcome;
}

/* Has the cluster check the held save, as the last close(2) does. -ERANGE says that it has ended.
 * Sending it again must then be its first application. */
static void close_file(struct save *s)
{
	struct command_result result;
	const int error = submit(s, WRITE_HOLD, /*parts=*/1, &result);

	if (error == 0) {
		submit(s, WRITE_AS_HELD, /*parts=*/2, &result);
		checked_outcome(s);
		return;
	}
	if (checked_outcome(s) != SAVE_NOT_COMMITTED || error != -ERANGE)
		return;
	if (submit(s, 0, /*parts=*/0, &result) == 0 && was_applied(s, result.revision - 1))
		violated("machine %u has applied its save %o twice", s->machine->number,
			 s->command.mode);
}

void paused_saves_run(struct machine *m, const char *key,
		      void (*disturb)(struct machine *m, const char *key))
{
	if (saves_count == SAVES_MAX)
		return;
	const uint32_t number = saves_count++;
	const int64_t now_ns = machine_wall_ns(m) + number;
	struct command_result result;
	struct save s = {.machine = m,
			 .content = draw(),
			 .range.data = {&s.content, sizeof(s.content)},
			 .command = {.type = COMMAND_WRITE,
				     .hold.id.number = FIRST_HOLD + number,
				     .write.changed_ns = now_ns,
				     .mode = S_ISVTX | number,
				     .set = {.mask = SET_MODE | SET_MTIME, .mtime_ns = now_ns}}};

	if (choose_target(&s, key) != 0 || m->stopping)
		return;
	s.trace.ino = s.command.ino;
	s.trace.ctime_ns = s.trace.mtime_ns = now_ns;
	s.trace.hold = s.command.hold.id.number;
	s.trace.after = mvcc_revision(store_mvcc(m->store));
	const int error = submit(&s, WRITE_HOLD, /*parts=*/0, &result);
	if (error == 0) {
		s.trace.after = result.revision;
		s.trace.is_published_if_file_exists = true;
	}
	/* The machine never reports this file as open, so a sleeping writer is silent too. */
	if (error == 0 && one_in(4))
		faults_pause(m, draw_between(1000, 4000) * MS);
	fiber_sleep(draw_between(0, 6000) * MS);
	if (!m->stopping && one_in(2))
		disturb(m, key);
	if (m->stopping)
		return;
	if (error == 0)
		close_file(&s);
	else
		checked_outcome(&s);
}
