/* model_directories.c: judges which directory a path or a held directory has led to. Renames never
 * overlap each other, and only the last one can have failed. */
#include "tests/cluster/model/model.h"

#include <errno.h>
#include <math.h>
#include <stddef.h>

/* Returns the time by which a rename has taken effect. */
static double rename_certain(const struct call *rename)
{
	return call_succeeded(rename) ? rename->end : INFINITY;
}

const struct call *model_rename_during(double begin, double end)
{
	for (int i = 0; i < history_count(); i++) {
		const struct call *c = history_call(i);
		if (c->op == OP_RENAME && c->begin < end && rename_certain(c) > begin)
			return c;
	}
	return NULL;
}

/* Replays the renames. The slot must have had the result at some time during the call. */
static void check_path(const struct call *find, const struct call *const *renames, int count)
{
	const struct call *missed = NULL;
	int slots[SLOTS];
	for (int i = 0; i < SLOTS; i++)
		slots[i] = i < DIRECTORIES ? i : -ENOENT;

	for (int i = 0; i < count && renames[i]->begin < find->end; i++) {
		const struct call *r = renames[i];
		if (slots[find->slot] == find->result && rename_certain(r) >= find->begin)
			return;
		const int moved = slots[r->slot];
		slots[r->slot] = slots[r->new_slot];
		slots[r->new_slot] = moved;
		if (rename_certain(r) < find->begin &&
		    (r->slot == find->slot || r->new_slot == find->slot))
			missed = r;
	}
	if (slots[find->slot] != find->result)
		verdict_broken(PATH_UP_TO_DATE, find, missed, NULL);
}

void model_check_directories(void)
{
	static const struct call *renames[HISTORY_CALLS_MAX];
	int count = 0;

	for (int i = 0; i < history_count(); i++)
		if (history_call(i)->op == OP_RENAME)
			renames[count++] = history_call(i);
	for (int i = 0; i < history_count(); i++) {
		const struct call *c = history_call(i);
		if (c->op == OP_FIND && !c->cut && (call_succeeded(c) || c->result == -ENOENT))
			check_path(c, renames, count);
		if (c->op == OP_IDENTIFY && call_succeeded(c) && c->result != c->file.directory)
			verdict_broken(DIRECTORY_STAYS, c, NULL, NULL);
	}
}
