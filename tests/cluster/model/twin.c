/* twin.c: implements the function that twin.h describes. */
#include "tests/cluster/model/twin.h"
#include "tests/cluster/model/stage.h"
#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define STEPS_MAX 50
#define WRITE_BYTES_MAX 70000
#define FILE_BYTES_MAX (STEPS_MAX * WRITE_BYTES_MAX)
#define PICK(array) (array)[pick(sizeof(array) / sizeof((array)[0]))]

/* The verbs before OPEN take a descriptor. */
/* clang-format off */
enum verb {
	WRITE, PWRITE, PREAD, DUP, CLOSE, FSYNC, FTRUNCATE, FALLOCATE, FLOCK, LOCKF, MAP,
	OPEN, CAT, STAT, TRUNCATE, RENAME, LINK, UNLINK, CHMOD, UTIME, LIST, MOVE_DIR, FORK, VERBS
};
static const char *const verb_names[VERBS] = {
	"write", "pwrite", "pread", "dup", "close", "fsync", "ftruncate", "fallocate", "flock",
	"lockf", "map", "open", "cat", "stat", "truncate", "rename", "link", "unlink", "chmod",
	"utime", "list", "move-dir", "fork",
};
/* clang-format on */

/* Each verb uses only some of these arguments. */
struct step {
	enum verb verb;
	int file; /* The number of the step that has opened the descriptor. */
	char name, new_name;
	int flags, size;
	int at; /* An offset or a length. For a lock, 0 means to unlock. */
	mode_t mode;
};

static struct side {
	const char *top;
	int fds[STEPS_MAX];
	long result; /* A count, or a negative errno. */
	char bytes[FILE_BYTES_MAX];
} sides[TWIN_SIDES];

static struct twin {
	int moves; /* The directory's name is the count of its moves. */
	int open[STEPS_MAX], open_count;
	const char *trace[2 * STEPS_MAX];
	int steps;
} twin;

/* --- One call --- */

static long twin_map(int fd, const struct step *s, const char *data)
{
	struct stat st;

	if (fstat(fd, &st) < 0)
		return -1;
	if (st.st_size == 0)
		return 0;
	char *map = mmap(NULL, (size_t)st.st_size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (map == MAP_FAILED)
		return -1;
	const off_t at = s->at % st.st_size;
	memcpy(map + at, data, (size_t)MIN(s->size, st.st_size - at));
	return munmap(map, (size_t)st.st_size);
}

static long twin_call_on_descriptor(struct side *side, const struct step *s)
{
	const int fd = side->fds[s->file];

	memset(side->bytes, 'A' + twin.steps, (size_t)s->size);
	switch (s->verb) {
	case WRITE:
		return write(fd, side->bytes, (size_t)s->size);
	case PWRITE:
		return pwrite(fd, side->bytes, (size_t)s->size, s->at);
	case PREAD:
		return pread(fd, side->bytes, FILE_BYTES_MAX, 0);
	case DUP:
		return close(dup(fd));
	case CLOSE:
		return close(fd);
	case FSYNC:
		return fsync(fd);
	case FTRUNCATE:
		return ftruncate(fd, s->at);
	case FALLOCATE:
		return fallocate(fd, 0, s->at, 10);
	case FLOCK:
		return flock(fd, s->at ? LOCK_SH : LOCK_UN);
	case LOCKF:
		return fcntl(fd, F_SETLKW, &(struct flock){.l_type = s->at ? F_WRLCK : F_UNLCK});
	default:
		return twin_map(fd, s, side->bytes);
	}
}

static long twin_fork(void)
{
	const pid_t pid = fork();

	if (pid == 0)
		_exit(0);
	return pid < 0 || waitpid(pid, NULL, 0) < 0 ? -1 : 0;
}

static long twin_call_on_name(struct side *side, const struct step *s)
{
	const char *dir = path("%s/%d", side->top, twin.moves), *name = path("%s/%c", dir, s->name);
	struct stat st;
	long size;

	switch (s->verb) {
	case OPEN:
		side->fds[s->file] = open(name, s->flags | O_CLOEXEC, 0644);
		return MIN(side->fds[s->file], 0);
	case CAT:
		size = file_read(name, side->bytes, FILE_BYTES_MAX);
		errno = (int)-size;
		return size;
	case STAT:
		if (stat(name, &st) < 0)
			return -1;
		return snprintf(side->bytes, FILE_BYTES_MAX, "mode %o, %d links, %d bytes",
				st.st_mode, (int)st.st_nlink, (int)st.st_size);
	case TRUNCATE:
		return truncate(name, s->at);
	case RENAME:
		return rename(name, path("%s/%c", dir, s->new_name));
	case LINK:
		return link(name, path("%s/%c", dir, s->new_name));
	case UNLINK:
		return unlink(name);
	case CHMOD:
		return chmod(name, s->mode);
	case UTIME:
		return utimensat(AT_FDCWD, name, (struct timespec[]){{5, 0}, {5, 0}}, 0);
	case LIST:
		dir_names(dir, side->bytes, FILE_BYTES_MAX);
		return (long)strlen(side->bytes);
	case MOVE_DIR:
		return rename(dir, path("%s/%d", side->top, twin.moves + 1));
	default:
		return twin_fork();
	}
}

static void twin_call(struct side *side, const struct step *s)
{
	const long n =
		s->verb < OPEN ? twin_call_on_descriptor(side, s) : twin_call_on_name(side, s);
	side->result = n < 0 ? -errno : n;
}

/* Makes the call on `side` and in the local directory. Returns true if the results are equal. */
static bool twin_agrees(struct side *side, const struct step *s)
{
	struct side *local = &sides[TWIN_LOCAL];

	twin_call(side, s);
	twin_call(local, s);
	return side->result == local->result &&
	       memcmp(side->bytes, local->bytes, (size_t)MAX(local->result, 0)) == 0;
}

/* --- The report --- */

static const char *twin_describe(const struct step *s)
{
	const char *verb = verb_names[s->verb];

	switch (s->verb) {
	case OPEN:
		return formatted("#%d=open(%c,%s%s%s%s)", s->file, s->name,
				 s->flags & O_RDWR     ? "rw"
				 : s->flags & O_WRONLY ? "w"
						       : "r",
				 s->flags & O_TRUNC ? ",trunc" : "",
				 s->flags & O_APPEND ? ",append" : "",
				 s->flags & O_EXCL ? ",excl" : "");
	case WRITE:
		return formatted("write(#%d,%d)", s->file, s->size);
	case PWRITE:
	case MAP:
		return formatted("%s(#%d,%d,%d)", verb, s->file, s->size, s->at);
	case FTRUNCATE ... LOCKF:
		return formatted("%s(#%d,%d)", verb, s->file, s->at);
	case TRUNCATE:
		return formatted("truncate(%c,%d)", s->name, s->at);
	case RENAME:
	case LINK:
		return formatted("%s(%c,%c)", verb, s->name, s->new_name);
	case CHMOD:
		return formatted("chmod(%c,%o)", s->name, s->mode);
	case LIST ... FORK:
		return verb;
	default:
		return s->verb < OPEN ? path("%s(#%d)", verb, s->file)
				      : path("%s(%c)", verb, s->name);
	}
}

/* Shows content as runs of equal bytes, such as "B*7 0*43". */
static const char *twin_result(const struct side *side, const struct step *s)
{
	if (side->result < 0)
		return strerrorname_np((int)-side->result);
	if (s->verb == STAT || s->verb == LIST)
		return side->bytes;
	const char *text = formatted("%ld", side->result);
	for (long at = 0, end = 0; at < side->result; at = end) {
		while (end < side->result && side->bytes[end] == side->bytes[at])
			end++;
		text = formatted("%.400s %c*%ld", text, side->bytes[at] ? side->bytes[at] : '0',
				 end - at);
	}
	return text;
}

static int twin_report(const struct side *side, const struct step *s)
{
	const char *calls = "";

	for (int i = 0; i < twin.steps; i++)
		calls = formatted("%s %s", calls, twin.trace[i]);
	fprintf(stderr, "%s differs in %s\n  mount: %s\n  local: %s\n  after:%s\n",
		twin_describe(s), side->top, twin_result(side, s),
		twin_result(&sides[TWIN_LOCAL], s), calls);
	return -1;
}

/* --- A run --- */

static struct step twin_pick(void)
{
	static const enum verb common[] = {OPEN, WRITE, WRITE, WRITE, WRITE, DUP, DUP, CLOSE, CAT};
	static const int flags[] = {
		O_WRONLY | O_TRUNC,  O_WRONLY | O_TRUNC, O_RDWR | O_TRUNC, O_WRONLY | O_APPEND,
		O_WRONLY | O_APPEND, O_RDWR | O_EXCL,    O_RDWR,           O_RDONLY};
	static const int sizes[] = {3, 7, 7, 100, 5000, WRITE_BYTES_MAX};
	static const int offsets[] = {0, 2, 50, 4096, 9000};
	static const mode_t modes[] = {0600, 0644, 0755};
	const int name = pick(2) ? 0 : pick(3);
	struct step s = {.verb = OPEN, .name = "fgh"[name]};

	if (twin.open_count)
		s.verb = pick(3) ? (enum verb)pick(VERBS) : PICK(common);
	s.file = s.verb == OPEN ? twin.steps : twin.open[pick(twin.open_count)];
	s.new_name = "fgh"[(name + 1 + pick(2)) % 3];
	s.flags = PICK(flags);
	s.flags |= s.flags == O_RDONLY ? 0 : O_CREAT;
	s.size = PICK(sizes);
	s.at = PICK(offsets);
	s.mode = PICK(modes);
	return s;
}

static void twin_remember(const struct step *s)
{
	const bool failed = sides[TWIN_LOCAL].result < 0;

	twin.trace[twin.steps++] = failed ? "-" : twin_describe(s);
	twin.moves += s->verb == MOVE_DIR;
	if (s->verb == OPEN && !failed)
		twin.open[twin.open_count++] = s->file;
	for (int i = 0; s->verb == CLOSE && i < twin.open_count; i++)
		if (twin.open[i] == s->file)
			twin.open[i] = twin.open[--twin.open_count];
}

static bool twin_has_arrived(void *step)
{
	return twin_agrees(&sides[TWIN_OTHER_MOUNT], step);
}

int twin_run(const char *const tops[TWIN_SIDES], unsigned seed)
{
	static const int lengths[] = {10, 25, STEPS_MAX};

	pick_seed(seed);
	twin = (struct twin){0};
	for (int i = 0; i < TWIN_SIDES; i++) {
		sides[i].top = path("%s/seed%u", tops[i], seed);
		if (i != TWIN_OTHER_MOUNT && (mkdir(sides[i].top, 0755) < 0 ||
					      mkdir(path("%s/0", sides[i].top), 0755) < 0)) {
			perror(sides[i].top);
			return -1;
		}
	}
	for (const int length = PICK(lengths); twin.steps < length || twin.open_count;
	     nap_ms(pick(4))) {
		const struct step s = twin.steps < length
					      ? twin_pick()
					      : (struct step){CLOSE, .file = twin.open[0]};
		if (!twin_agrees(&sides[TWIN_MOUNT], &s))
			return twin_report(&sides[TWIN_MOUNT], &s);
		twin_remember(&s);
	}
	for (int i = 0; i < 6; i++) {
		struct step s = {i % 2 ? STAT : CAT, .name = "fgh"[i / 2]};
		/* close(2) does not wait for a truncation without a write. */
		if (!wait_until(twin_has_arrived, &s, CLUSTER_WAIT_MS))
			return twin_report(&sides[TWIN_OTHER_MOUNT], &s);
		if (!twin_agrees(&sides[TWIN_MOUNT], &s))
			return twin_report(&sides[TWIN_MOUNT], &s);
	}
	dir_remove(sides[TWIN_LOCAL].top);
	return twin.steps;
}
