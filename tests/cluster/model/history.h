/* history.h: the calls and faults of one round, in memory that all processes of the load share.
 *
 * The content of a file names the calls that made it (records.h). */
#ifndef TALLY_TESTS_CLUSTER_MODEL_HISTORY_H
#define TALLY_TESTS_CLUSTER_MODEL_HISTORY_H

#include <errno.h>
#include <stdbool.h>

#define MACHINES 3
#define HISTORY_CALLS_MAX 100000
#define PIECES_MAX 64
/* The result of a call that a signal has ended, or of a close at the end of a process. */
#define UNSEEN (-EINPROGRESS)
/* The machine that never has a short timeout=. The test's own calls use it. */
#define PATIENT_MACHINE 0

/* A round has directories that are known by their numbers. Each is "SLOT/sub" for one of the slots.
 * Directory n begins in slot n, and the last slot begins free. Slot 0 is never renamed. */
#define DIRECTORIES 3
#define SLOTS (DIRECTORIES + 1)

/* The kind of a file tells how programs write to it. */
enum kind {
	KIND_SAVED,     /* They replace its content, or only truncate it. */
	KIND_LOG,       /* They append to it. */
	KIND_REPLACED,  /* They rename a temporary file to it. */
	KIND_EXCLUSIVE, /* They create it with O_EXCL. */
	KIND_LOCKED,    /* They lock it, read its only record, and overwrite that. */
	KIND_TEMPORARY, /* One program creates it, fills it, and renames it. */
	KINDS
};

struct file {
	int directory;
	enum kind kind;
	int number;
};

enum op {
	/* Calls on a file. All but the first three go through an open file. */
	OP_OPEN,
	OP_LIST,    /* Lists the file's directory. The result is -ENOENT if the name is missing. */
	OP_REPLACE, /* Renames the temporary file of `source` to the file. */
	OP_READ,
	OP_WRITE,
	OP_TRUNCATE,
	OP_FSYNC,
	OP_LOCK,
	OP_UNLOCK,
	OP_CLOSE,
	/* Calls on a directory. The result of the first two is the number of the directory. */
	OP_FIND,     /* Opens a slot by its path. */
	OP_IDENTIFY, /* Asks a held directory for its number. */
	OP_RENAME,
	/* Faults. A stop and a kill end when the daemon has exited. */
	OP_PAUSE,
	OP_ISOLATE,   /* Both other daemons are paused, from before `begin` until after `end`. */
	OP_OUTAGE,    /* The same, but until a call has timed out. */
	OP_FULL,      /* The store is filled after `begin`, and has room again before `end`. */
	OP_HAND_OVER, /* A daemon with keep_mount= is stopped, which no program may notice. */
	OP_STOP,
	OP_KILL,
};

/* A part of a file that has the bytes [from, to) of the record of one write. */
struct piece {
	int write; /* The number of the call, or GARBAGE. */
	int from, to;
};
#define GARBAGE (-1)

struct call {
	enum op op;
	int machine;
	int pid;
	double begin, end; /* Seconds of the monotonic clock. */
	int result;        /* A negative errno if the call failed. */
	/* True if the daemon was told to end before the call returned. It may then fail with any
	 * error, and may have taken effect all the same. With keep_mount=, it is never true. */
	bool cut;
	bool at_exit; /* True for a close whose process has ended without a look at the result. */
	int signal;   /* The signal that has ended the process in this call or after it, or 0. */

	struct file file;
	int flags; /* The flags of open(2) or renameat2(2). */
	/* The calls through one open file never overlap. Their list begins with the open,
	 * and ends with the last close. */
	struct call *open, *next;
	const struct call *source; /* The open through which a renamed file was filled. */
	int size;                  /* The size of a write's record. */
	int piece_count;
	struct piece pieces[PIECES_MAX]; /* What a read returned. */
	int slot, new_slot;
};

/* Set these before the first round. The first is true if the mounts have keep_mount=. The second is
 * true if the store is small, and all machines but PATIENT_MACHINE have a short timeout=. */
extern bool history_mounts_are_kept, history_is_harsh;

/* Forgets all calls. The processes that share the new history must be forked after this. */
void history_reset(void);
int history_count(void);
struct call *history_call(int number);

/* Adds a call that begins now. */
struct call *call_begin(enum op op, int machine);
/* Adds a call that begins now, and goes through the file of `open`. */
struct call *call_begin_through(enum op op, struct call *open);
int call_number(const struct call *c);
/* Returns the first call of this type from `c` on in the list of its open file, or NULL. */
const struct call *call_find(const struct call *c, enum op op);
/* Returns the last call through the same open file. */
const struct call *call_last(const struct call *c);
bool call_succeeded(const struct call *c); /* Returns false for NULL. */
/* Returns true if no write through this open file has failed, or was ended by a signal. */
bool call_wrote_all(const struct call *open);
bool call_opens_for_writing(const struct call *c);
bool call_is_on_file(const struct call *c);
bool call_is_fault(const struct call *c);
/* Prints one line to standard error. */
void call_print(const struct call *c);

/* A lost lock drops the unpublished writes in its directory. So on mounts that can lose locks, the
 * locked files are in this subdirectory, as the manual advises. */
#define LOCKS_DIRECTORY "locks"
#define FILE_NAME_SIZE 24
/* Writes the path of the file, relative to its numbered directory. */
void file_name(struct file file, char name[FILE_NAME_SIZE]);
/* Orders files as strcmp(3) orders strings. */
int file_compare(struct file a, struct file b);

#endif
