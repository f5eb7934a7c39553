/* two_changes.c: the first change can make the kernel repeat an open. The second change must not
 * fail that repetition. */
#include "tests/kernel/two_changes.h"

#include "tests/kernel/order.h"

#include <fcntl.h>
#include <stdio.h>

/* No real process has such an id. */
#define FIRST_PID 5000000
#define PATH_BYTES 32

static char dir[PATH_BYTES], file[PATH_BYTES], spare_dir[PATH_BYTES], spare_file[PATH_BYTES];

static void save(void)
{
	remote_save(file, "saved");
}

static void replace(void)
{
	remote_save(spare_file, "replaced");
	remote_rename(spare_file, file, 0);
}

static void save_and_replace(void)
{
	save();
	task_sleep(10 * MS);
	replace();
}

static void exchange_directory(void)
{
	remote_save(spare_file, "exchanged");
	remote_rename(spare_dir, dir, RENAME_EXCHANGE);
}

static const struct race {
	int flags;
	void (*changes[2])(void);
} races[] = {
	{O_WRONLY | O_CREAT, {save, replace}},
	{O_WRONLY | O_CREAT, {save, exchange_directory}},
	{O_RDONLY, {save_and_replace, exchange_directory}},
};

static struct plan {
	const struct race *race;
	unsigned at[2]; /* The occasion of each change. */
	unsigned occasions;
} plan;

static void change_if_due(void)
{
	for (size_t i = 0; i < COUNT(plan.at); i++)
		if (plan.at[i] == plan.occasions)
			plan.race->changes[i]();
	plan.occasions++;
}

/* Returns whether the open has lasted until the second change. */
static bool play(const struct race *race, unsigned first, unsigned second, unsigned *count)
{
	const unsigned number = ++*count;
	const struct caller racer = {'a', FIRST_PID + number, OWNER, change_if_due, NULL};
	const struct caller closer = {'a', racer.pid, OWNER, NULL, NULL};
	struct open_file f;

	trace_clear();
	plan = (struct plan){.race = race, .at = {first, second}};
	snprintf(dir, sizeof(dir), "d%u", number);
	snprintf(file, sizeof(file), "d%u/f", number);
	snprintf(spare_dir, sizeof(spare_dir), "s%u", number);
	snprintf(spare_file, sizeof(spare_file), "s%u/f", number);
	remote_mkdir(dir);
	remote_mkdir(spare_dir);
	if (!(race->flags & O_CREAT))
		remote_save(file, "first");
	MUST(sys_open(&racer, file, race->flags, &f));
	MUST(sys_close(&closer, &f));
	wire_drain();
	cache_drop();
	wire_drain();
	return plan.occasions > second;
}

void two_changes_play(void *count)
{
	for (const struct race *race = races; race < races + COUNT(races); race++)
		for (unsigned first = 0; play(race, first, first, count); first++)
			for (unsigned second = first + 1; play(race, first, second, count);)
				second++;
}
