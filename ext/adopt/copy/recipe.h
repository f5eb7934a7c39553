/* recipe.h: the default options that `adopt` has for common services, and how they combine with the
 * user's. The recipes are the files in ext/adopt/recipes/, which are built into the program.
 *
 * No function here looks at the machine or prints anything. adopt_recipes.h does that. */
#ifndef TALLY_EXT_ADOPT_COPY_RECIPE_H
#define TALLY_EXT_ADOPT_COPY_RECIPE_H

#include "ext/adopt/copy/options.h"

struct recipe {
	const char *name;
	const char *text; /* The whole file, with its comments. */
	struct copy_options *options;
};

/* Returns all recipes in the order of their names, and then a row without a name. */
const struct recipe *recipe_list(void);
/* Returns the recipe with this name, or NULL. */
const struct recipe *recipe_find(const char *name);
/* Returns true if one of the copy's PATHs is at or below a path of the recipe. */
bool recipe_matches(const struct recipe *r, const struct copy_options *copy);
/* Returns true if the copy has all scripts of the recipe, alone or joined with others. */
bool recipe_is_in(const struct recipe *r, const struct copy_options *copy);
/* Returns true if `script`, which may be NULL, names the file in which the recipe's `command`
 * leaves a note for its `verify`. */
bool recipe_mark_is_in(const struct recipe *r, const char *script);
/* Returns true if a script of the copy names that file, but is from another version of the recipe.
 * Nothing else shows where the scripts of a copy from 0.8.0 came from. */
bool recipe_is_outdated_in(const struct recipe *r, const struct copy_options *copy);

/* Returns true if the `typed` options replace a recipe's command, reload and verification together.
 * `names_unit` is true if one of their units is the recipe's, or if the recipe has none. */
bool recipe_replaces_loading(const struct copy_options *typed, bool names_unit);

struct recipe_use {
	const struct recipe *recipe;
	bool only_tests; /* The result of recipe_replaces_loading. */
};

/* The recipes for one `adopt`. Start with zeros, and fill in `uses`. */
struct recipe_set {
	struct recipe_use uses[CTL_RECIPES_MAX];
	size_t count;
	struct writer test, command, verify; /* The joined scripts. */
};

/* Adds the scripts and units of the recipes to the `typed` options, which then point into `set`.
 * The caller adds the excludes. */
void recipe_set_apply(struct recipe_set *set, struct copy_options *typed);
void recipe_set_free(struct recipe_set *set);

#endif
