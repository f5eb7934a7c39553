/* adopt_recipes.h: chooses the recipes (recipe.h) that suit this machine, and tells the user. */
#ifndef TALLY_EXT_ADOPT_ADOPT_RECIPES_H
#define TALLY_EXT_ADOPT_ADOPT_RECIPES_H

#include "ext/adopt/copy/state.h"
#include "ext/adopt/copy/recipe.h"

/* The options of `adopt`. Most become those of the copy (copy/options.h). */
struct ctl_adopt_options {
	const char *name; /* The name of the copy in the mount. */
	const char *recipes[CTL_RECIPES_MAX + 1];
	const char *test;
	char **command; /* The words after "--". */
	const char *reloads[CTL_RELOADS_MAX + 1];
	const char *restarts[CTL_RELOADS_MAX + 1];
	const char *verify;
	const char *edits;
	const char *excludes[CTL_EXCLUDES_MAX + 1]; /* Patterns of names that are not shared. */
	bool private;
	bool rolling;
	int64_t max_time_ns;
	bool local; /* The options are for this machine only. */
	bool all;   /* The options are for all machines. */
};

/* Returns true if a new copy with these PATHs would get the recipe. Prints nothing. */
bool adopt_would_use(const struct recipe *r, const struct copy_options *copy);
/* Chooses the recipes for `c` into `set`, and adds their scripts and units to `typed`. `names` has
 * the values of --recipe, and then NULL. Removes a `verify` from `c` that could no longer succeed.
 * Returns an enum ctl_exit, and has printed any error. */
int adopt_recipes(const char *const *names, struct copy *c, struct copy_options *typed,
		  struct recipe_set *set);
/* Says which recipes are used, and which parts of them the command line replaces. */
void adopt_announce_recipes(const struct recipe_set *set, const struct ctl_adopt_options *typed);
void adopt_add_recipe_excludes(const struct recipe_set *set, struct copy_options *o);
/* Computes the options that the PATHs and the name of `copy` would get on this machine, if none
 * were typed or defined. Prints nothing. Call copy_options_free. */
void adopt_stock_options(const struct copy_options *copy, struct copy_options *out);

#endif
