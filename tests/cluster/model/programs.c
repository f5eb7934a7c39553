/* programs.c: implements the functions that programs.h describes. */
#include "tests/cluster/model/programs.h"
#include "base/assertion.h"
#include "tests/cluster/model/stage.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#define RECORD_BYTES 8
#define WRITES_MAX 3
#define APPENDERS 8
_Static_assert(APPENDERS *WRITES_MAX < RECORDS_MAX, "one read returns a whole log");

/* After so many writers, the next file takes over. So no later save hides what went wrong. */
static const int writers_per_file[KINDS] = {
	[KIND_SAVED] = 4, [KIND_LOG] = APPENDERS, [KIND_EXCLUSIVE] = 2, [KIND_LOCKED] = 12};

struct open_file {
	const struct place *place;
	struct call *open;
	int fd;
};

/* Makes a system call through an open file, and records it. Yields true if it succeeded. */
#define RECORDED(f, op, system_call)                                                               \
	({                                                                                         \
		struct call *recorded = call_begin_through(op, (f)->open);                         \
		place_end_call((f)->place, recorded, system_call);                                 \
	})

/* --- single calls --- */

static bool open_file(struct open_file *f, const struct place *p, struct file file, int flags)
{
	char name[FILE_NAME_SIZE];
	file_name(file, name);
	*f = (struct open_file){.place = p, .open = call_begin(OP_OPEN, p->machine)};
	f->open->file = file;
	f->open->flags = flags;
	f->fd = openat(p->fd, name, flags, 0644);
	return place_end_call(p, f->open, f->fd);
}

static void close_file(const struct open_file *f)
{
	RECORDED(f, OP_CLOSE, close(f->fd));
}

static void write_record(const struct open_file *f)
{
	char record[16];
	struct call *c = call_begin_through(OP_WRITE, f->open);
	snprintf(record, sizeof(record), "%0*d\n", RECORD_BYTES - 1, call_number(c));
	place_end_call(f->place, c, write(f->fd, record, RECORD_BYTES));
}

static void read_records(const struct open_file *f)
{
	char text[RECORDS_MAX * RECORD_BYTES + 1] = "";
	struct call *c = call_begin_through(OP_READ, f->open);
	place_end_call(f->place, c, pread(f->fd, text, sizeof(text) - 1, 0));
	for (int at = 0; at < c->result; at += RECORD_BYTES) {
		const char *record = text + at;
		bool valid = strspn(record, "0123456789") == RECORD_BYTES - 1 &&
			     record[RECORD_BYTES - 1] == '\n';
		c->records[c->record_count++] = valid ? (int)strtol(record, NULL, 10) : -1;
	}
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

static void await_child(pid_t child)
{
	int status = -1;
	ASSERT(child > 0);
	waitpid(child, &status, 0);
	ASSERT(status == 0);
}

/* Writes as a command does within `{ a; b; } > f`. */
static void write_in_child(const struct open_file *f)
{
	pid_t child = fork();
	if (child == 0) {
		write_record(f);
		close_file(f);
		_exit(0);
	}
	await_child(child);
}

static void write_and_close(const struct open_file *f, int writes);

/* Closes the file, and lets a child do the rest, as Popen(stdout=f) does in Python. */
static void hand_over(const struct open_file *f, int writes)
{
	int closed[2];
	char none;
	const int piped = pipe(closed);
	ASSERT(piped == 0);
	pid_t child = fork();
	close(closed[child == 0 ? 1 : 0]);
	if (child == 0) {
		const ssize_t got = read(closed[0], &none, 1);
		write_and_close(f, writes);
		_exit(got != 0);
	}
	close_file(f);
	close(closed[1]);
	await_child(child);
}

static bool a_write_failed(const struct open_file *f)
{
	for (const struct call *c = f->open; c; c = c->next)
		if (c->op == OP_WRITE && !call_succeeded(c))
			return true;
	return false;
}

static void write_and_close(const struct open_file *f, int writes)
{
	for (; writes > 0 && !a_write_failed(f); writes--) {
		maybe_close_duplicate(f);
		if (pick(12) == 0 && may_close_duplicate(f)) {
			hand_over(f, writes);
			return;
		}
		linger(f);
		if (pick(12) == 0)
			write_in_child(f);
		else
			write_record(f);
	}
	maybe_close_duplicate(f);
	linger(f);
	if (pick(6) == 0 && !a_write_failed(f))
		RECORDED(f, OP_FSYNC, fsync(f->fd));
	close_file(f);
}

/* --- programs --- */

static void save(const struct place *p, struct file file, int flags, int writes)
{
	struct open_file f;
	if (!open_file(&f, p, file, O_WRONLY | O_CREAT | flags))
		return;
	/* A shell closes a duplicate at once, when it has redirected the output. */
	if (pick(3) == 0)
		close_duplicate(&f);
	write_and_close(&f, writes);
}

/* Empties the file, and stays a while, so that another machine can save it meanwhile. */
static void truncate_only(const struct place *p, struct file file)
{
	struct open_file f;
	const bool at_open = pick(2);
	if (!open_file(&f, p, file, O_WRONLY | O_CREAT | (at_open ? O_TRUNC : 0)))
		return;
	if (!at_open)
		RECORDED(&f, OP_TRUNCATE, ftruncate(f.fd, 0));
	nap_ms(pick(30));
	write_and_close(&f, 0);
}

/* Takes or releases an exclusive lock, without waiting. Locks of the two families don't exclude
 * each other, so each file keeps to one. */
static int set_lock(const struct open_file *f, bool locked)
{
	struct flock whole = {.l_type = locked ? F_WRLCK : F_UNLCK};
	if (f->open->file.number % 2)
		return fcntl(f->fd, F_SETLK, &whole);
	return flock(f->fd, locked ? LOCK_EX | LOCK_NB : LOCK_UN);
}

static void update_under_lock(const struct place *p, struct file file)
{
	struct open_file f;
	if (!open_file(&f, p, file, O_RDWR | O_CREAT))
		return;
	linger(&f);
	if (RECORDED(&f, OP_LOCK, set_lock(&f, true))) {
		read_records(&f);
		linger(&f);
		write_record(&f);
		linger(&f);
		if (pick(2))
			RECORDED(&f, OP_UNLOCK, set_lock(&f, false));
	}
	close_file(&f);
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

	if (kind == KIND_LOCKED)
		update_under_lock(p, file);
	else if (kind == KIND_EXCLUSIVE)
		save(p, file, O_EXCL, pick(WRITES_MAX + 1));
	else if (kind == KIND_LOG)
		save(p, file, O_APPEND, 1 + pick(WRITES_MAX));
	else if (pick(5) == 0)
		truncate_only(p, file);
	else
		save(p, file, O_TRUNC, 1 + pick(WRITES_MAX));
	*writing = false;
	return file;
}

void program_read(const struct place *p, struct file file)
{
	struct open_file f;
	if (!open_file(&f, p, file, O_RDONLY))
		return;
	read_records(&f);
	close_file(&f);
}

/* Returns 0 if the directory lists the name, or -1 with errno set. */
static int find_in_listing(int directory_fd, const char *name)
{
	const int fd = openat(directory_fd, ".", O_RDONLY | O_DIRECTORY);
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
