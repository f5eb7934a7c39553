/* The built-in recipes, and the rules by which they become the options of a copy. A recipe has the
 * test, reload and verification for a common service, such as nginx. */
#include "ext/adopt/copy/recipe.h"

#include "cmd/tallyctl/locate/mount_table.h"

#include <stdio.h>
#include <string.h>

_Static_assert(CTL_RECIPES_MAX <= CTL_RELOADS_MAX, "each recipe may add a unit");

static struct recipe recipes[] = {
#include <recipes.inc> /* The Makefile generates these rows. */
	{0},
};
_Static_assert(sizeof(recipes) / sizeof(*recipes) <= CTL_RECIPES_MAX + 1, "a copy may match all");

const struct recipe *recipe_list(void)
{
	static struct copy_options parsed[sizeof(recipes) / sizeof(*recipes)];

	for (struct recipe *r = recipes; r->name && !r->options; r++) {
		r->options = &parsed[r - recipes];
		copy_options_parse_recipe(r->text, r->options);
	}
	return recipes;
}

const struct recipe *recipe_find(const char *name)
{
	for (const struct recipe *r = recipe_list(); r->name; r++)
		if (strcmp(r->name, name) == 0)
			return r;
	return NULL;
}

bool recipe_matches(const struct recipe *r, const struct copy_options *copy)
{
	for (const char *const *top = r->options->paths; *top; top++)
		for (const char *const *path = copy->paths; *path; path++)
			if (path_below(*top, *path))
				return true;
	return false;
}

/* Returns true if `script` contains `part`, as it is or within single quotes. */
static bool has_part(const char *script, const char *part)
{
	struct writer quoted = {0};

	if (!script || !part)
		return !part;
	copy_quote_words((const char *[]){part, NULL}, &quoted);
	const bool found = strstr(script, part) || (quoted.data[0] == '\'' &&
						    memmem(script, strlen(script), quoted.data + 1,
							   quoted.size - sizeof("''")));
	writer_free(&quoted);
	return found;
}

bool recipe_is_in(const struct recipe *r, const struct copy_options *copy)
{
	const struct copy_options *o = r->options;

	return has_part(copy->test, o->test) && has_part(copy->command, o->command) &&
	       has_part(copy->verify, o->verify) && (copy_options_unit(copy, 0) || !o->reloads[0]);
}

/* Returns true if `script` names the file in which the recipe leaves a note for `verify`. */
bool recipe_mark_is_in(const struct recipe *r, const char *script)
{
	char mark[PATH_MAX];

	snprintf(mark, sizeof(mark), "/run/tallyfs-%s.mark", r->name);
	return script && strstr(script, mark);
}

bool recipe_is_outdated_in(const struct recipe *r, const struct copy_options *copy)
{
	const struct copy_options *o = r->options;

	return (recipe_mark_is_in(r, copy->command) && !has_part(copy->command, o->command)) ||
	       (recipe_mark_is_in(r, copy->verify) && !has_part(copy->verify, o->verify));
}

bool recipe_replaces_loading(const struct copy_options *typed, bool names_unit)
{
	return typed->command || (copy_options_unit(typed, 0) && !names_unit);
}

/* Returns a script that runs all `scripts`, which end with NULL. Each gets a subshell, so that its
 * `exit 0` does not skip the next one. The newline ends a comment in its last line. */
static const char *join(const char *const *scripts, struct writer *out)
{
	if (!scripts[1])
		return scripts[0];
	for (const char *const *script = scripts; *script; script++) {
		const char *end = script[1] ? "\n) && " : "\n)";
		writer_u8(out, '(');
		writer_raw(out, *script, strlen(*script));
		writer_raw(out, end, strlen(end));
	}
	writer_u8(out, '\0');
	return (const char *)out->data;
}

/* A command is a list of words, so it takes a shell to run several. */
static const char *join_commands(const char *const *commands, struct writer *out)
{
	struct writer script = {0};

	if (!commands[1])
		return commands[0];
	copy_quote_words((const char *[]){"sh", "-c", join(commands, &script), NULL}, out);
	writer_free(&script);
	return (const char *)out->data;
}

/* Appends to a list that is padded with NULL. Appending NULL has no effect. */
static void append(const char **list, const char *text)
{
	while (*list)
		list++;
	*list = text;
}

/* Adds the scripts and units of the recipes to the options that were typed. Those take precedence,
 * except that commands are joined. */
void recipe_set_apply(struct recipe_set *set, struct copy_options *typed)
{
	const char *tests[CTL_RECIPES_MAX + 1] = {typed->test};
	const char *commands[CTL_RECIPES_MAX + 1] = {typed->command};
	const char *verifies[CTL_RECIPES_MAX + 1] = {typed->verify};
	const bool has_units = copy_options_unit(typed, 0);

	for (const struct recipe_use *use = set->uses; use < set->uses + set->count; use++) {
		const struct copy_options *o = use->recipe->options;
		if (!typed->test)
			append(tests, o->test);
		if (use->only_tests)
			continue;
		append(commands, o->command);
		if (!has_units)
			append(typed->reloads, o->reloads[0]);
		if (!typed->verify)
			append(verifies, o->verify);
	}
	typed->test = join(tests, &set->test);
	typed->command = join_commands(commands, &set->command);
	typed->verify = join(verifies, &set->verify);
}

void recipe_set_free(struct recipe_set *set)
{
	writer_free(&set->test);
	writer_free(&set->command);
	writer_free(&set->verify);
}
