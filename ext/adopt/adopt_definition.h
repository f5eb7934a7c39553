/* adopt_definition.h: finds the definition that `adopt` means, and asks root before its commands
 * reach this machine. A function that returns an int returns an enum ctl_exit. */
#ifndef TALLY_EXT_ADOPT_ADOPT_DEFINITION_H
#define TALLY_EXT_ADOPT_ADOPT_DEFINITION_H

#include "ext/adopt/copy/definitions.h"

/* Sets *out to the definition that has `path` as one of its PATHs, or to NULL. `name` is the value
 * of --name, or an empty string. Refuses if several fit equally well. */
int adopt_find_definition(const struct definitions *all, const char *path, const char *name,
			  const struct definition **out);

/* Says that this version can't read the definition, and returns CTL_REFUSED. */
int adopt_refuse_definition(const struct definition *d);

/* Prints the whole values of some keys on standard error, with `mark` before each line. */
void adopt_show_options(const char *mark, const struct copy_options *o, unsigned keys);
/* Returns the keys of those commands of `o` that equal this machine's recipes (`stock`). */
unsigned adopt_stock_commands(const struct copy_options *o, const struct copy_options *stock);
/* Warns if a new copy `o` would lack the test that `stock` has. */
void adopt_warn_of_recipe(const struct copy_options *o, const struct copy_options *stock);
/* Returns true if root agrees to the question, or has given --yes or --dry-run. Unlike other
 * questions, it counts as declined without a terminal. A script that repeats `adopt` every night
 * would otherwise let another machine choose what root runs here. */
bool adopt_agrees(const struct ctl *ctl, const char *question);

/* The options of one `adopt`, before and after the definition was merged into them. */
struct adopt_change {
	const struct copy_options
		*asked; /* The options file, or the recipes, with what was typed. */
	const struct copy_options *stock; /* What this machine's recipes give these PATHs. */
	const struct copy_options *result;
	unsigned place; /* The keys of OPTIONS_PLACE that `asked` has from the definition. */
	bool is_first;  /* True if the machine does not have the copy yet. */
};

/* Shows what the definition changes, and refuses unless root agrees or need not be asked. */
int adopt_confirm(const struct ctl *ctl, const struct adopt_change *c);

#endif
