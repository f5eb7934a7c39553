/* state.h: what a machine remembers of a copy, in a directory below copy_state_root().
 *
 * Unless it says otherwise, a function that returns an int returns an enum ctl_exit, and has
 * printed any error. */
#ifndef TALLY_EXT_ADOPT_COPY_STATE_H
#define TALLY_EXT_ADOPT_COPY_STATE_H

#include "ext/adopt/copy/files.h"
#include "ext/adopt/copy/names.h"

#define COPY_INDEX "index"
#define COPY_DIRECTORIES "directories" /* See hold.c. */
/* An empty file that exists while the services may not use the installed files (../README.md). */
#define COPY_RELOAD_DUE "reload-due"
#define COPY_NO_RECIPE "no-recipe" /* An empty file that exists after --recipe none. */
/* The files of rollback_journal.c in the state directory. */
#define COPY_JOURNAL "journal"
#define COPY_JOURNAL_RAN "journal-ran"
#define COPY_JOURNAL_UNITS "journal-units"

struct copy {
	struct copy_options options;
	char directory[PATH_MAX]; /* The state directory of this copy. */
	bool recorded;            /* False before the copy is adopted, and after it is unadopted. */
	/* Identifies the cluster, node name and key that `base` came from. It is 0 until the first
	 * good pass. */
	uint64_t origin;
	struct copy_files good; /* The shared files that have last passed all commands here. */
	/* `good`, with what this machine has published since. A file that differs from it is a
	 * local edit. A rollback resets it to `good`. */
	struct copy_files base;
	/* What this machine has published since its last good pass. Mode 0 is a deletion. */
	struct copy_files sent;
	/* The edits of a publish whose outcome is unknown, because it timed out or was killed, and
	 * the lease of its draft. copy_source_fetch_settled finds the outcome. */
	struct copy_files in_doubt;
	uint64_t in_doubt_lease;
	bool in_doubt_confirms; /* True if that publish had --confirm. */
	/* The remaining fields are private to this folder. */
	uint64_t installs; /* The number of finished installs. It tells if a journal is stale. */
	int fd;            /* The open state directory, or -1. */
	bool locked;
	unsigned contents_written;
	struct writer saved; /* The content of the index file. */
};

/* Returns `out` with the state directory of a copy, which need not exist. */
const char *copy_state_directory(const char *id, char out[COPY_FILE_BYTES]);
/* Returns a number that changes whenever the copy's state is saved, or 0 if it has none. */
uint64_t copy_state_stamp(const char *id);

/* Locks a copy, waiting up to ten minutes, and reads its options and its state. Prints no error.
 * Returns false if the state can't be used. Then, and if only the options are wrong, it sets
 * out->options.problem. Call copy_recover (pass.h) next, and always call copy_close. */
bool copy_lock(const char *id, struct copy *out);
/* Works like copy_lock, but takes no lock and creates nothing. The caller changes nothing. */
bool copy_read(const char *id, struct copy *out);
/* Calls copy_read, and prints any problem. */
int copy_open_to_read(const char *id, struct copy *out);
/* Makes the state durable. Writes nothing if it is unchanged. */
int copy_save(struct copy *c);
/* Forgets the publish in doubt, whose outcome is now known, and calls copy_save. */
int copy_clear_in_doubt(struct copy *c);
/* Removes the options and the state of a locked copy. The local files stay, and so do the edits
 * that a pass has replaced. */
int copy_remove(struct copy *c);
/* Unlocks and frees. A copy that is not recorded leaves nothing behind. */
void copy_close(struct copy *c);

/* Leaves word for the service that a person has run a command on this locked copy. */
void copy_note_manual_run(const struct copy *c);
/* Returns true once after each copy_note_manual_run. It needs no lock. */
bool copy_take_manual_run(const char *id);

enum copy_retry {
	RETRY_LATER, /* After a minute. */
	RETRY_SOON,  /* When the cluster answers. */
	RETRY_NEVER  /* Not until `pull` or the next change. */
};

/* Records that loading `files` has failed. If that is `final`, they count as rejected, and the
 * service does not disturb the machine with them again. Returns false if it can't be recorded. */
bool copy_note_failure(const struct copy *c, const struct copy_files *files, bool final,
		       const char *message);
/* Returns RETRY_NEVER and the message if these files were rejected with the present options,
 * RETRY_SOON if their failure was not final, and RETRY_LATER if none is recorded. */
enum copy_retry copy_read_failure(const struct copy *c, const struct copy_files *files,
				  struct error *why);
void copy_forget_rejection(const struct copy *c);

/* The following functions print no error, and return 0 or a negative errno. */

/* Durably writes the index, unless it equals c->saved, the version on disk. */
int copy_write_index(struct copy *c);
/* These two read and atomically replace a file of the state directory. The file has a checksum. */
int copy_record_read(const struct copy *c, const char *name, struct writer *out);
int copy_record_write(const struct copy *c, const char *name, struct writer *bytes);

#endif
