/* adopt_internal.h: what the files of `tallyctl adopt` share. adopt.c lists the steps. A function
 * that returns an int returns an enum ctl_exit, and has printed any error. */
#ifndef TALLY_EXT_ADOPT_ADOPT_INTERNAL_H
#define TALLY_EXT_ADOPT_ADOPT_INTERNAL_H

#include "ext/adopt/copy/definitions.h"
#include "ext/adopt/adopt_recipes.h"

/* The options of the copy point into this struct. */
struct adoption {
	struct ctl *ctl;
	const struct ctl_adopt_options *given;
	struct copy copy;
	char id[COPY_ID_BYTES];
	char paths[COPY_PATHS_MAX][PATH_MAX];
	size_t paths_count;
	char name[PATH_MAX]; /* The value of --name as a key, or an empty string. */
	unsigned place;      /* The keys of OPTIONS_PLACE that came from the definition instead. */
	char node[2 * PATH_MAX];
	char mountpoint[PATH_MAX]; /* It is empty without a local mount. */
	char max_time[32];
	struct writer command;
	struct recipe_set recipes;
	struct copy_options stock;  /* What this machine's recipes would give the copy. */
	struct copy_options base;   /* The options file, or `stock` for a new copy. */
	struct copy_options asked;  /* `base` with the command line: the result of step 1. */
	struct copy_options agreed; /* The options that root has last agreed to, if any. */
	struct definitions definitions;
	unsigned redefined;       /* The keys that change for other listed machines too. */
	bool missed_loads;        /* True if installs so far have lacked the right reload. */
	bool joins;               /* True if this is a part of `join`. */
	uint64_t import_revision; /* 0 unless files are imported. */
	bool changed;             /* True if an option or a file has changed. */
};

/* Step 1: merges the command line into the copy's options, and fills in a->stock to a->asked. */
int adopt_merge_command_line(struct adoption *a);
/* Returns the copy's definition. If it has none, or an existing copy is not listed in it, the
 * result is as if this machine had just recorded the options that it has without --local. */
struct definition *adopt_find_or_define(struct adoption *a, struct definitions *all);
/* Step 2: sets the copy's options from a->asked and `d`, and changes `d` as the command line asks.
 * Refuses unless root agrees to what it takes from `d`. `member` is as in struct definitions. */
int adopt_merge_definition(struct adoption *a, struct definition *d, const char *member);

/* Prints the options, with only the first line of each script. */
void adopt_print_options(struct copy_options o);
/* Runs `tallyctl adopt` without a PATH. */
int adopt_list_copies(const struct ctl *ctl);

#endif
