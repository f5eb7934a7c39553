/* verdict.c: implements the functions that verdict.h describes. */
#include "tests/cluster/model/verdict.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#define MARKED 3

static const char *const sentences[GUARANTEES] = {
	[DURABLE] = "When close(2) or fsync(2) succeeds, a majority has the data.",
	[UP_TO_DATE] = "Opens and listings see every earlier save.",
	[WHOLE] = "Other machines get all changes to a file in one step, when it is closed.",
	[STOP_PUBLISHES_NOTHING] = "Stopping a daemon publishes no file that is still open.",
	[RENAME_IS_WHOLE] = "A file that is renamed into place has all that was written to it.",
	[READS_ALL] = "No read gives less than its own machine has written, without an error.",
	[SENT_ONCE] = "Bytes that a later save has replaced never come back.",
	[EXIT_KEEPS_BYTES] = "A program that exits or is killed loses nothing that it has written.",
	[KILL_IS_A_STOP] = "With keep_mount=, no call fails because a daemon is killed.",
	[TRUNCATION_YIELDS] = "A truncation without a write never erases a save that began later.",
	[APPENDS_IN_ORDER] = "Each append lands once, behind the appends that came before it.",
	[ONE_CREATOR] = "Of the programs that create a file with O_EXCL, exactly one succeeds.",
	[ONE_LOCK_HOLDER] = "One program at a time has a lock, so no update under it is lost.",
	[AVAILABLE] = "Reading and writing go on while a majority of the members runs.",
	[DIRECTORY_STAYS] = "A directory stays the same directory when any machine renames it.",
	[NEW_FILE_FOLLOWS] = "A new file follows its directory when any machine renames that.",
	[PATH_UP_TO_DATE] = "An open by path finds what has that path now.",
};
static int counts[GUARANTEES];

/* The calls that a report is about, and the time that their open files span. */
struct excerpt {
	const struct call *marked[MARKED]; /* The witness comes first. */
	double begin, end;
};

static bool is_marked(const struct excerpt *e, const struct call *c)
{
	for (int i = 0; i < MARKED; i++)
		if (e->marked[i] && e->marked[i]->open == c->open)
			return true;
	return false;
}

/* Faults, renames and other writers of the file matter if they happen in the excerpt's time. */
static bool matters(const struct excerpt *e, const struct call *c)
{
	const struct call *witness = e->marked[0];
	/* A move can make a name stale for more than a second. */
	const double begin = e->begin - (witness->result == -ESTALE ? 1.5 : 0);
	if (call_last(c)->end < begin || c->open->begin > e->end)
		return false;
	if (call_is_fault(c))
		return true;
	if (c->op == OP_RENAME)
		return !call_is_on_file(witness) || witness->file.directory != 0;
	return call_is_on_file(witness) &&
	       (call_opens_for_writing(c->open) || c->op == OP_REPLACE) &&
	       file_compare(c->file, witness->file) == 0;
}

static void print_excerpt(struct excerpt *e)
{
	for (int i = 0; i < MARKED; i++) {
		if (!e->marked[i])
			continue;
		e->begin = fmin(e->begin, e->marked[i]->open->begin);
		e->end = fmax(e->end, e->marked[i]->end);
	}
	for (int i = 0; i < history_count(); i++) {
		const struct call *c = history_call(i);
		if (!is_marked(e, c) && !matters(e, c))
			continue;
		fputs(c == e->marked[0] ? "  => " : is_marked(e, c) ? "   * " : "     ", stderr);
		call_print(c);
	}
}

void verdict_broken(enum guarantee g, const struct call *witness, const struct call *cause,
		    const struct call *other_cause)
{
	char name[FILE_NAME_SIZE];
	if (counts[g]++ > 0)
		return;
	fprintf(stderr, "BROKEN: %s\n", sentences[g]);
	file_name(witness->file, name);
	if (call_is_on_file(witness))
		fprintf(stderr, "  The calls on %s in directory %d:\n", name,
			witness->file.directory);
	print_excerpt(&(struct excerpt){{witness, cause, other_cause}, .begin = INFINITY});
}

void verdict_reset(void)
{
	memset(counts, 0, sizeof(counts));
}

int verdict_count(void)
{
	int sum = 0;
	for (int g = 0; g < GUARANTEES; g++)
		sum += counts[g];
	return sum;
}

void verdict_print_counts(void)
{
	for (int g = 0; g < GUARANTEES; g++)
		if (counts[g] > 0)
			fprintf(stderr, "broken %5d times: %s\n", counts[g], sentences[g]);
}
