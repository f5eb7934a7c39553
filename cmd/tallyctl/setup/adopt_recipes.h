/* adopt_recipes.h: chooses the recipes (recipe.h) that suit this machine, and tells the user. */
#ifndef TALLY_CMD_TALLYCTL_SETUP_ADOPT_RECIPES_H
#define TALLY_CMD_TALLYCTL_SETUP_ADOPT_RECIPES_H

#include "cmd/tallyctl/copy/state.h"
#include "cmd/tallyctl/setup/recipe.h"

/* Returns true if a new copy with these PATHs would get the recipe. Prints nothing. */
bool adopt_would_use(const struct recipe *r, const struct copy_options *copy);
/* Chooses the recipes for `c` into `set`, and adds their scripts and units to `typed`. `names` has
 * the values of --recipe, and then NULL. Removes a `verify` from `c` that could no longer succeed.
 * Returns an enum ctl_exit, and has printed any error. */
int adopt_recipes(const char *const *names, struct copy *c, struct copy_options *typed,
		  struct recipe_set *set);

#endif
