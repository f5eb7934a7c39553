/* send_internal.h: what the three files of `publish` share. A function that returns an int returns
 * an enum ctl_exit, and has printed any error. */
#ifndef TALLY_EXT_ADOPT_COPY_SEND_INTERNAL_H
#define TALLY_EXT_ADOPT_COPY_SEND_INTERNAL_H

#include "ext/adopt/copy/send.h"
#include "ext/adopt/copy/source.h"

struct sending {
	struct ctl *ctl;
	struct copy *copy;
	const struct copy_options *options;
	struct copy_send *request;
	struct copy_source source;
	struct copy_files local;
	struct copy_files base;  /* What counts as unedited. Usually it is the copy's `base`. */
	struct copy_files edits; /* An item with mode 0 is a deletion. */
	struct writer owners;    /* The text of the new record of owners, if there is one. */
	char record_key[COPY_KEY_BYTES]; /* Its key, or an empty string. */
	struct error hold;               /* Why an edit is left to a person (hold.h), or empty. */
	bool is_ready;                   /* True if the edits are tested, and may be committed. */
};

/* --- send_check.c --- */

/* Prints the reason for a refusal, stores it in the request, and returns CTL_REFUSED. */
int send_refuse(const struct sending *s, const char *format, ...)
	__attribute__((format(printf, 2, 3)));
/* Refuses the publish if there are any `files`, and frees them. */
int send_refuse_files(const struct sending *s, struct copy_files *files, const char *what,
		      const char *advice);
/* Refuses the publish if `unfit` holds for any edit. */
int send_check(const struct sending *s,
	       bool (*unfit)(const struct sending *s, const struct copy_file *edit),
	       const char *what, const char *advice);
/* Refuses edits that no machine would install, or that would let more users read a file. */
int send_check_edits(const struct sending *s);
/* Refuses edits whose directory is gone, or without --force, that the cluster also changed. */
int send_check_conflicts(const struct sending *s);
/* Prints `what` and the other change for the first few edits that conflict with one. */
void send_name_conflicts(const struct sending *s, const char *what);
/* Asks or refuses if fewer than half of a PATH's files would be left. */
int send_check_deletions(const struct sending *s);
/* Returns true for a copy of one file, which has no record of owners. */
bool send_is_single_file(const struct sending *s);

/* --- send_commit.c --- */

/* Merges the edits into s->source, and commits the result. If the shared files have changed since
 * they were fetched, it only sets *stale. The contents must be in the state (content.h).
 * `lease` is the ID for the draft (publish_update). */
int send_commit(struct sending *s, uint64_t lease, bool *stale);
/* Warns of each variant of an edited file, because its node will not see the edit. */
int send_warn_of_variants(const struct sending *s);

#endif
