/* programs.c: implements the functions that programs.h describes. */
#include "tests/cluster/model/programs.h"
#include "base/assertion.h"
#include "tests/cluster/model/records.h"
#include "tests/cluster/model/stage.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define WRITES_MAX 3
#define APPENDERS 8
/* A process that dies can add one write. */
_Static_assert(APPENDERS * 2 * WRITES_MAX < PIECES_MAX, "a read has room for a whole log");

/* After so many writers, the next file takes over. So no later save hides what went wrong. */
static const int writers_per_file[KINDS] = {[KIND_SAVED] = 4,
					    [KIND_LOG] = APPENDERS,
					    [KIND_REPLACED] = 4,
					    [KIND_EXCLUSIVE] = 2,
					    [KIND_LOCKED] = 12};

/* How a process gets rid of its descriptor. */
enum ending { ENDS_BY_CLOSE, ENDS_BY_EXIT, ENDS_BY_SIGNAL };

struct open_file {
	const struct place *place;
	struct call *open;
	int fd;
	enum ending ending; /* Only a child process may have another one than ENDS_BY_CLOSE. */
};

/* Makes a system call through an open file, and records it. Yields true if it succeeded. */
#define RECORDED(f, op, system_call)                                                               \
	({                                                                                         \
		struct call *recorded = call_begin_through(op, (f)->open);                         \
		place_end_call((f)->place, recorded, system_call);                                 \
	})

/* --- single calls --- */

static struct open_file open_begin(const struct place *p, struct file file, int flags)
{
	struct open_file f = {.place = p, .open = call_begin(OP_OPEN, p->machine)};
	f.open->file = file;
	f.open->flags = flags;
	return f;
}

static bool open_finish(struct open_file *f)
{
	char name[FILE_NAME_SIZE];
	file_name(f->open->file, name);
	f->open->pid = getpid();
	f->fd = openat(f->place->fd, name, f->open->flags, 0644);
	return place_end_call(f->place, f->open, f->fd);
}

static bool open_file(struct open_file *f, const struct place *p, struct file file, int flags)
{
	*f = open_begin(p, file, flags);
	return open_finish(f);
}

static bool close_file(const struct open_file *f)
{
	return RECORDED(f, OP_CLOSE, close(f->fd));
}

/* Large records cost much time, so most of them go to processes that will die. */
static struct call *write_begin(const struct open_file *f)
{
	struct call *c = call_begin_through(OP_WRITE, f->open);
	c->size = c->file.kind == KIND_LOCKED
			  ? CELL_BYTES
			  : record_pick_size(f->ending == ENDS_BY_SIGNAL ? 25 : 400);
	return c;
}

/* After a short write, the next one tells the error. */
static int write_all(int fd, const char *bytes, ssize_t size)
{
	for (ssize_t done; size > 0; bytes += done, size -= done)
		if ((done = write(fd, bytes, (size_t)size)) < 0)
			return -1;
	return 0;
}

static void write_record(const struct open_file *f)
{
	struct call *c = write_begin(f);
	place_end_call(f->place, c, write_all(f->fd, record_of(c), c->size));
}

static void read_records(const struct open_file *f)
{
	struct call *c = call_begin_through(OP_READ, f->open);
	place_end_call(f->place, c, records_read(f->fd, c));
}

/* Sometimes waits with the file open: for a fault that is near, or for others to get ahead. */
static void linger(const struct open_file *f)
{
	atomic_bool *near = &stage->fault_is_near[f->place->machine];
	const int choice = pick(16), ms = 1 + pick(20);
	if (*near && choice % 2) {
		stage->waiting++;
		while (*near)
			nap_ms(2);
	} else if (choice == 0) {
		nap_ms(ms);
	}
}

/* --- processes and their ends --- */

struct child {
	pid_t pid; /* This is 0 in the child. */
	int first_call;
};

static struct child child_start(void)
{
	const unsigned seed = (unsigned)pick(INT_MAX);
	struct child child = {.first_call = history_count()};
	child.pid = fork();
	ASSERT(child.pid >= 0);
	if (child.pid == 0)
		pick_seed(seed);
	return child;
}

/* Waits for the child, and ends the calls whose results it has not seen. */
static void child_await(const struct place *p, struct child child)
{
	int status = -1;
	waitpid(child.pid, &status, 0);
	ASSERT(status == 0 || status == SIGKILL || status == SIGTERM);
	for (int i = child.first_call; i < history_count(); i++) {
		struct call *c = history_call(i);
		if (c->pid != child.pid || c->end != 0)
			continue;
		errno = -UNSEEN;
		place_end_call(p, c, -1);
	}
}

static enum ending pick_ending(void)
{
	return pick(2) ? ENDS_BY_SIGNAL : pick(2) ? ENDS_BY_EXIT : ENDS_BY_CLOSE;
}

/* Adds the close that the kernel makes when this process ends. */
static struct call *close_at_exit(const struct open_file *f)
{
	struct call *c = call_begin_through(OP_CLOSE, f->open);
	c->at_exit = true;
	return c;
}

/* Makes the kernel send a signal to this process, after a microsecond to some milliseconds. */
static void arm_signal(int number)
{
	struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = number};
	const struct itimerspec when = {.it_value.tv_nsec = 1000L << pick(13)};
	timer_t timer;
	const bool armed = timer_create(CLOCK_MONOTONIC, &event, &timer) == 0 &&
			   timer_settime(timer, 0, &when, NULL) == 0;
	ASSERT(armed);
}

/* Dies of a signal that comes before, in or after one more call. `op` is that call, or OP_OPEN for
 * none. All calls are in the history before the signal can come. */
static _Noreturn void die_in(const struct open_file *f, enum op op)
{
	struct call *c = op == OP_WRITE   ? write_begin(f)
			 : op == OP_FSYNC ? call_begin_through(op, f->open)
					  : NULL;
	const char *record = op == OP_WRITE ? record_of(c) : NULL;
	const int number = pick(2) ? SIGKILL : SIGTERM;

	close_at_exit(f)->signal = number;
	arm_signal(number);
	if (op == OP_CLOSE)
		close(f->fd);
	else if (c)
		place_end_call(f->place, c,
			       record ? write_all(f->fd, record, c->size) : fsync(f->fd));
	for (;;)
		pause();
}

enum writers { OTHERS_STILL_WRITE, LAST_WRITER };

/* Closes the descriptor in the way of this process. */
static void finish(const struct open_file *f, enum writers writers)
{
	const bool may_write = f->open->file.kind != KIND_LOCKED && call_find(f->open, OP_WRITE) &&
			       call_wrote_all(f->open) && !call_find(f->open, OP_FSYNC);
	const int choice = pick(4);

	if (f->ending == ENDS_BY_SIGNAL)
		die_in(f, choice == 0 && may_write                ? OP_WRITE
			  : choice == 1 && writers == LAST_WRITER ? OP_FSYNC
			  : choice == 2                           ? OP_CLOSE
								  : OP_OPEN);
	if (f->ending == ENDS_BY_CLOSE) {
		close_file(f);
		return;
	}
	close_at_exit(f);
	_exit(0);
}

/* --- duplicates and children --- */

/* If the first close is the opener's and follows a write, it publishes a part of the file. */
static bool may_close_duplicate(const struct open_file *f)
{
	return !call_find(f->open, OP_WRITE) || call_find(f->open, OP_CLOSE);
}

static void close_duplicate(const struct open_file *f)
{
	RECORDED(f, OP_CLOSE, close(dup(f->fd)));
}

static void maybe_close_duplicate(const struct open_file *f)
{
	if (pick(4) == 0 && may_close_duplicate(f))
		close_duplicate(f);
}

/* Writes as a command does within `{ a; b; } > f`. */
static void write_in_child(struct open_file f)
{
	const struct child child = child_start();
	if (child.pid == 0) {
		f.ending = pick_ending();
		write_record(&f);
		finish(&f, OTHERS_STILL_WRITE);
		_exit(0);
	}
	child_await(f.place, child);
}

static void write_and_close(const struct open_file *f, int writes);

/* Closes the file, and lets a child do the rest, as Popen(stdout=f) does in Python. */
static void hand_over(struct open_file f, int writes)
{
	int closed[2];
	char none;
	const int piped = pipe(closed);
	ASSERT(piped == 0);
	const struct child child = child_start();
	close(closed[child.pid == 0 ? 1 : 0]);
	if (child.pid == 0) {
		const ssize_t got = read(closed[0], &none, 1);
		f.ending = pick_ending();
		write_and_close(&f, writes);
		_exit(got != 0);
	}
	close_file(&f);
	close(closed[1]);
	child_await(f.place, child);
}

static void write_and_close(const struct open_file *f, int writes)
{
	for (; writes > 0 && call_wrote_all(f->open); writes--) {
		maybe_close_duplicate(f);
		if (pick(12) == 0 && may_close_duplicate(f)) {
			hand_over(*f, writes);
			return;
		}
		linger(f);
		if (pick(12) == 0)
			write_in_child(*f);
		else
			write_record(f);
	}
	maybe_close_duplicate(f);
	linger(f);
	if (pick(6) == 0 && call_wrote_all(f->open))
		RECORDED(f, OP_FSYNC, fsync(f->fd));
	finish(f, LAST_WRITER);
}

/* --- programs --- */

typedef void program(const struct open_file *f);

/* Opens the file, and runs the program on it. Returns the open. */
static const struct call *run(struct open_file f, program *body, enum ending ending)
{
	const struct child child = ending == ENDS_BY_CLOSE ? (struct child){0} : child_start();

	f.ending = ending;
	if (child.pid)
		child_await(f.place, child);
	else if (open_finish(&f))
		body(&f);
	if (ending != ENDS_BY_CLOSE && child.pid == 0)
		_exit(0);
	return f.open;
}

static void save(const struct open_file *f)
{
	/* A shell closes a duplicate at once, when it has redirected the output. */
	if (pick(3) == 0)
		close_duplicate(f);
	write_and_close(f, f->open->flags & O_EXCL ? pick(WRITES_MAX + 1) : 1 + pick(WRITES_MAX));
}

/* Empties the file, and stays a while, so that another machine can save it meanwhile. */
static void truncate_only(const struct open_file *f)
{
	if (!(f->open->flags & O_TRUNC))
		RECORDED(f, OP_TRUNCATE, ftruncate(f->fd, 0));
	nap_ms(pick(30));
	write_and_close(f, 0);
}

static void rename_into_place(const struct place *p, const struct call *source, struct file file)
{
	char from[FILE_NAME_SIZE], to[FILE_NAME_SIZE];
	file_name(source->file, from);
	file_name(file, to);
	struct call *c = call_begin(OP_REPLACE, p->machine);
	c->file = file;
	c->source = source;
	place_end_call(p, c, renameat(p->fd, from, p->fd, to));
}

/* Does `t=$(mktemp); ./generate > "$t" && mv "$t" file`. The generator checks each write, but
 * nobody looks at a close. Sometimes a reader has the temporary file open meanwhile. */
static void replace(const struct place *p, struct file file)
{
	const struct file temporary = {p->directory, KIND_TEMPORARY,
				       stage->writers[p->directory][KIND_TEMPORARY]++};
	struct open_file f;

	if (!open_file(&f, p, temporary, O_RDWR | O_CREAT | O_EXCL) || !close_file(&f))
		return;
	const bool reads = pick(3) == 0 && open_file(&f, p, temporary, O_RDONLY);
	const struct call *source =
		run(open_begin(p, temporary, O_WRONLY | O_CREAT | O_TRUNC), save, pick_ending());
	if (reads) {
		read_records(&f);
		close_file(&f);
	}
	if (call_succeeded(source) && call_wrote_all(source))
		rename_into_place(p, source, file);
}

/* Takes or releases an exclusive lock, without waiting. Locks of the two families don't exclude
 * each other, so each file keeps to one. */
static int set_lock(const struct open_file *f, short type)
{
	struct flock whole = {.l_type = type};
	if (f->open->file.number % 2)
		return fcntl(f->fd, F_SETLK, &whole);
	return flock(f->fd, type == F_WRLCK ? LOCK_EX | LOCK_NB : LOCK_UN);
}

static void update_under_lock(const struct open_file *f)
{
	linger(f);
	if (RECORDED(f, OP_LOCK, set_lock(f, F_WRLCK))) {
		read_records(f);
		linger(f);
		write_record(f);
		linger(f);
		if (pick(2))
			RECORDED(f, OP_UNLOCK, set_lock(f, F_UNLCK));
	}
	finish(f, LAST_WRITER);
}

struct file program_current_file(int directory, enum kind kind)
{
	return (struct file){directory, kind,
			     stage->writers[directory][kind] / writers_per_file[kind]};
}

struct file program_write(const struct place *p, enum kind kind)
{
	atomic_bool *writing = &stage->writing[p->machine][p->directory][kind];
	if (atomic_exchange(writing, true))
		return program_current_file(p->directory, kind);
	const struct file file = {p->directory, kind,
				  stage->writers[p->directory][kind]++ / writers_per_file[kind]};
	const enum ending ending = pick(4) == 0 ? pick_ending() : ENDS_BY_CLOSE;
	const int flags = O_WRONLY | O_CREAT;

	if (kind == KIND_REPLACED)
		replace(p, file);
	else if (kind == KIND_LOCKED)
		run(open_begin(p, file, O_RDWR | O_CREAT), update_under_lock, ending);
	else if (kind == KIND_EXCLUSIVE)
		run(open_begin(p, file, flags | O_EXCL), save, ending);
	else if (kind == KIND_LOG)
		run(open_begin(p, file, flags | O_APPEND), save, ending);
	else if (pick(5) == 0)
		run(open_begin(p, file, flags | (pick(2) ? O_TRUNC : 0)), truncate_only, ending);
	else
		run(open_begin(p, file, flags | O_TRUNC), save, ending);
	*writing = false;
	return file;
}

void program_read(const struct place *p, struct file file)
{
	struct open_file f;
	if (!open_file(&f, p, file, O_RDONLY))
		return;
	if (stage->fault_is_near[p->machine])
		linger(&f);
	read_records(&f);
	close_file(&f);
}

/* Returns 0 if the file's directory lists it, or -1 with errno set. */
static int find_in_listing(int directory_fd, const char *file_path)
{
	const char *slash = strchr(file_path, '/'), *name = slash ? slash + 1 : file_path;
	const int fd = openat(directory_fd, slash ? LOCKS_DIRECTORY : ".", O_RDONLY | O_DIRECTORY);
	DIR *listing = fd < 0 ? NULL : fdopendir(fd);
	const struct dirent *entry = NULL;
	if (listing) {
		errno = ENOENT; /* At the end, readdir(3) leaves errno as it is. */
		while ((entry = readdir(listing)) != NULL && strcmp(entry->d_name, name) != 0)
			continue;
	}
	const int result = entry ? 0 : -1, error = errno;
	if (listing)
		closedir(listing);
	else if (fd >= 0)
		close(fd);
	errno = error;
	return result;
}

void program_list(const struct place *p, struct file file)
{
	char name[FILE_NAME_SIZE];
	file_name(file, name);
	struct call *c = call_begin(OP_LIST, p->machine);
	c->file = file;
	place_end_call(p, c, find_in_listing(p->fd, name));
}
