/* place.c: implements the functions that place.h describes. */
#include "tests/cluster/model/place.h"
#include "tests/cluster/model/stage.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static const char *slot_path(int machine, int slot, const char *below)
{
	return path("%s/slot%d%s", stage->top[machine], slot, below);
}

void places_make(void)
{
	assert_int_equal(mkdir(stage->top[0], 0755), 0);
	for (int i = 0; i < DIRECTORIES; i++) {
		assert_int_equal(mkdir(slot_path(0, i, ""), 0755), 0);
		assert_int_equal(mkdir(slot_path(0, i, "/sub"), 0755), 0);
		assert_int_equal(mkdir(slot_path(0, i, "/sub/" LOCKS_DIRECTORY), 0755), 0);
		assert_int_equal(file_write(slot_path(0, i, "/sub/id"), formatted("%d", i)), 0);
		stage->slot_of[i] = i;
	}
}

static struct place place_on(int machine)
{
	return (struct place){.machine = machine, .epoch = stage->epoch[machine], .fd = -1};
}

bool place_is_served(const struct place *p)
{
	return p->epoch % 2 == 0 && p->epoch == stage->epoch[p->machine];
}

bool place_end_call(const struct place *p, struct call *c, long result)
{
	c->result = result < 0 ? -errno : (int)result;
	c->cut = !place_is_served(p);
	/* If a signal ends the process here, `end` tells whether the call is complete. */
	atomic_signal_fence(memory_order_release);
	c->end = now_seconds();
	stage->timeouts[p->machine] += c->result == -ETIMEDOUT;
	/* These errors come at once, and would fill the history. */
	if (c->result == -ETIMEDOUT || c->result == -ENOSPC)
		nap_ms(10);
	return result >= 0;
}

/* Returns the number in a file "id", or -1 with errno set. */
static int read_id(int directory_fd, const char *name)
{
	char digit = 0;
	int fd = openat(directory_fd, name, O_RDONLY);
	if (fd < 0)
		return -1;
	int error = read(fd, &digit, 1) < 0 ? errno : EBADMSG;
	close(fd);
	errno = error;
	return digit >= '0' && digit < '0' + DIRECTORIES ? digit - '0' : -1;
}

bool place_enter(struct place *p, int machine, int slot)
{
	*p = place_on(machine);
	struct call *c = call_begin(OP_FIND, machine);
	c->slot = slot;
	c->flags = O_RDONLY | O_DIRECTORY;
	p->fd = open(slot_path(machine, slot, "/sub"), c->flags);
	p->directory = p->fd < 0 ? -1 : read_id(p->fd, "id");
	if (place_end_call(p, c, p->directory))
		return true;
	if (p->fd >= 0)
		close(p->fd);
	return false;
}

void place_make_current(struct place *p)
{
	if (fchdir(p->fd) < 0)
		return;
	close(p->fd);
	p->fd = AT_FDCWD;
}

void place_leave(struct place *p)
{
	struct call *c = call_begin(OP_IDENTIFY, p->machine);
	c->file.directory = p->directory;
	place_end_call(p, c, read_id(p->fd, "id"));
	if ((p->fd == AT_FDCWD ? chdir("/") : close(p->fd)) < 0)
		perror("leaving a directory");
}

void slot_look_up(int machine, int slot)
{
	const struct place p = place_on(machine);
	struct call *c = call_begin(OP_FIND, machine);
	c->slot = slot;
	place_end_call(&p, c, read_id(AT_FDCWD, slot_path(machine, slot, "/sub/id")));
}

/* Returns the number of the directory in this slot, or -1. */
static int slot_directory(int slot)
{
	for (int i = 0; i < DIRECTORIES; i++)
		if (stage->slot_of[i] == slot)
			return i;
	return -1;
}

void slot_rename(int machine)
{
	const struct place p = place_on(machine);
	const int moved = 1 + pick(DIRECTORIES - 1), distance = 1 + pick(SLOTS - 2);
	if (!place_is_served(&p) || atomic_exchange(&stage->renaming, true))
		return;
	const int from = stage->slot_of[moved], to = 1 + (from - 1 + distance) % (SLOTS - 1);
	const int other = slot_directory(to);

	struct call *c = call_begin(OP_RENAME, machine);
	c->file.directory = moved;
	c->slot = from;
	c->new_slot = to;
	c->flags = other < 0 ? 0 : RENAME_EXCHANGE;
	if (!place_end_call(&p, c,
			    renameat2(AT_FDCWD, slot_path(machine, from, ""), AT_FDCWD,
				      slot_path(machine, to, ""), (unsigned)c->flags)))
		return;
	stage->slot_of[moved] = to;
	if (other >= 0)
		stage->slot_of[other] = from;
	stage->renaming = false;
}
