/* history.c: implements the functions that history.h describes. */
#include "tests/cluster/model/history.h"
#include "base/assertion.h"
#include "tests/lib/run.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static struct {
	atomic_int count;
	struct call calls[HISTORY_CALLS_MAX];
} * history;

bool history_mounts_are_kept, history_is_harsh;

void history_reset(void)
{
	if (history)
		munmap(history, sizeof(*history));
	history = mmap(NULL, sizeof(*history), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS,
		       -1, 0);
	ASSERT(history != MAP_FAILED);
}

int history_count(void)
{
	return history->count;
}

struct call *history_call(int number)
{
	ASSERT(number >= 0 && number < HISTORY_CALLS_MAX);
	return &history->calls[number];
}

struct call *call_begin(enum op op, int machine)
{
	struct call *c = history_call(history->count++);
	*c = (struct call){.op = op, .machine = machine, .pid = getpid(), .open = c};
	c->begin = now_seconds();
	return c;
}

struct call *call_begin_through(enum op op, struct call *open)
{
	struct call *c = call_begin(op, open->machine);
	c->file = open->file;
	c->open = open;
	history_call(call_number(call_last(open)))->next = c;
	return c;
}

int call_number(const struct call *c)
{
	return (int)(c - history->calls);
}

const struct call *call_find(const struct call *c, enum op op)
{
	while (c && c->op != op)
		c = c->next;
	return c;
}

const struct call *call_last(const struct call *c)
{
	while (c->next)
		c = c->next;
	return c;
}

bool call_succeeded(const struct call *c)
{
	return c && c->result >= 0;
}

bool call_wrote_all(const struct call *open)
{
	for (const struct call *c = open; c; c = c->next)
		if (c->op == OP_WRITE && !call_succeeded(c))
			return false;
	return true;
}

bool call_opens_for_writing(const struct call *c)
{
	return c->op == OP_OPEN && (c->flags & O_ACCMODE) != O_RDONLY;
}

bool call_is_on_file(const struct call *c)
{
	return c->op <= OP_CLOSE;
}

bool call_is_fault(const struct call *c)
{
	return c->op >= OP_PAUSE;
}

static void print_arguments(const struct call *c)
{
	if (c->op == OP_OPEN)
		fprintf(stderr, " %s%s%s%s", call_opens_for_writing(c) ? "to write" : "to read",
			c->flags & O_TRUNC ? ", O_TRUNC" : "",
			c->flags & O_APPEND ? ", O_APPEND" : "",
			c->flags & O_EXCL ? ", O_EXCL" : "");
	if (c->op == OP_WRITE)
		fprintf(stderr, " of %d bytes", c->size);
	if (c->op == OP_REPLACE)
		fprintf(stderr, " the file of open #%d into place", call_number(c->source));
	if (c->op == OP_CLOSE && c->next)
		fputs(" of a duplicate", stderr);
	if (c->open != c)
		fprintf(stderr, " (open #%d%s)", call_number(c->open),
			c->pid != c->open->pid ? ", in a child" : "");
	if (c->signal)
		fprintf(stderr, " with SIG%s", sigabbrev_np(c->signal));
	if (c->at_exit)
		fputs(" at exit", stderr);
	if (c->op == OP_FIND)
		fprintf(stderr, " slot%d/sub%s", c->slot, c->flags & O_DIRECTORY ? "" : "/id");
	if (c->op == OP_IDENTIFY)
		fprintf(stderr, " held directory %d", c->file.directory);
	if (c->op == OP_RENAME)
		fprintf(stderr, " slot%d (directory %d) %s slot%d", c->slot, c->file.directory,
			c->flags ? "<->" : "->", c->new_slot);
}

static void print_piece(const struct piece *p)
{
	if (p->write == GARBAGE || p->write >= history_count())
		fprintf(stderr, " garbage(%d)", p->to - p->from);
	else if (p->to - p->from == history_call(p->write)->size)
		fprintf(stderr, " #%d", p->write);
	else
		fprintf(stderr, " #%d[%d..%d]", p->write, p->from, p->to);
}

static void print_result(const struct call *c)
{
	if (c->result == UNSEEN)
		fputs(" = ?", stderr);
	else if (c->result < 0)
		fprintf(stderr, " = %s", strerrorname_np(-c->result));
	else if (c->op == OP_FIND || c->op == OP_IDENTIFY)
		fprintf(stderr, " = directory %d", c->result);
	else if (c->op == OP_READ)
		fputs(c->piece_count ? " =" : " = empty", stderr);
	for (int i = 0; i < c->piece_count; i++)
		print_piece(&c->pieces[i]);
	fputs(c->cut ? " (daemon ends)\n" : "\n", stderr);
}

void call_print(const struct call *c)
{
	static const char *const names[] = {
		[OP_OPEN] = "open",
		[OP_LIST] = "list",
		[OP_REPLACE] = "rename",
		[OP_READ] = "read",
		[OP_WRITE] = "write",
		[OP_TRUNCATE] = "ftruncate",
		[OP_FSYNC] = "fsync",
		[OP_LOCK] = "lock",
		[OP_UNLOCK] = "unlock",
		[OP_CLOSE] = "close",
		[OP_FIND] = "open",
		[OP_IDENTIFY] = "identify",
		[OP_RENAME] = "rename",
		[OP_PAUSE] = "THE DAEMON IS PAUSED",
		[OP_ISOLATE] = "BOTH OTHER DAEMONS ARE PAUSED",
		[OP_OUTAGE] = "BOTH OTHER DAEMONS ARE PAUSED FOR LONG",
		[OP_FULL] = "THE STORE IS FULL",
		[OP_HAND_OVER] = "THE DAEMON HANDS OVER",
		[OP_STOP] = "THE DAEMON IS STOPPED",
		[OP_KILL] = "THE DAEMON IS KILLED",
	};
	const double start = history->calls[0].begin;

	fprintf(stderr, "#%-5d %8.2f to %8.2f ms  n%d  %s", call_number(c),
		(c->begin - start) * 1000, (c->end - start) * 1000, c->machine + 1, names[c->op]);
	print_arguments(c);
	print_result(c);
}

void file_name(struct file file, char name[FILE_NAME_SIZE])
{
	static const char *const kinds[KINDS] = {"saved",     "log",    "replaced",
						 "exclusive", "locked", "tmp"};
	const bool apart = file.kind == KIND_LOCKED && !history_mounts_are_kept;
	snprintf(name, FILE_NAME_SIZE, "%s%s%d", apart ? LOCKS_DIRECTORY "/" : "", kinds[file.kind],
		 file.number);
}

int file_compare(struct file a, struct file b)
{
	if (a.directory != b.directory)
		return a.directory - b.directory;
	return a.kind != b.kind ? (int)a.kind - (int)b.kind : a.number - b.number;
}
