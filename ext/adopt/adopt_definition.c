/* A command runs as root on this machine only if root has typed it here, or has seen it and agreed.
 * This file has that check, and `adopt` and `join` are its only callers. Others come from a
 * definition, the cluster's record of a copy's options. `stock` has the options of this machine's
 * built-in recipes, and a set of keys is a mask of options. */
#include "ext/adopt/adopt_definition.h"

#include "base/escape.h"
#include "ext/adopt/copy/names.h"
#include "cmd/tallyctl/question.h"
#include "store/command/definitions.h"

#include <stdio.h>
#include <string.h>

/* How well a definition fits a PATH without --name. The later values win. */
enum fit { FIT_NONE, FIT_HAS_PATH, FIT_DEFAULT_NAME, FIT_LISTS_MEMBER };

static enum fit fit_of(const struct definition *d, const char *path, const char *name)
{
	if (d->wanted.problem[0] || (name[0] && strcmp(name, d->wanted.name) != 0))
		return FIT_NONE;
	const bool has_path = copy_is_top(&d->wanted, path);
	if (has_path && d->listed)
		return FIT_LISTS_MEMBER;
	if (strcmp(d->wanted.name, copy_default_name(path)) == 0)
		return FIT_DEFAULT_NAME;
	return has_path ? FIT_HAS_PATH : FIT_NONE;
}

int adopt_find_definition(const struct definitions *all, const char *path, const char *name,
			  const struct definition **out)
{
	const struct definition *best = NULL, *rival = NULL;
	enum fit best_fit = FIT_NONE;

	for (const struct definition *d = all->items; d < all->items + all->count; d++) {
		const enum fit fit = fit_of(d, path, name);
		if (fit == FIT_NONE || fit < best_fit)
			continue;
		rival = fit == best_fit ? best : NULL;
		best = d;
		best_fit = fit;
	}
	if (rival)
		return ctl_refuse(
			"the copies %s and %s both have the path %s: choose one with --name",
			rival->wanted.name, best->wanted.name, path);
	*out = best && copy_is_top(&best->wanted, path) ? best : NULL;
	return CTL_DONE;
}

int adopt_refuse_definition(const struct definition *d)
{
	return ctl_refuse(DEFINITIONS_DIR "/%s: %s; if a newer version has written it, upgrade "
					  "this machine",
			  d->id, d->wanted.problem);
}

/* Nothing is cut, and control characters are escaped, because either could hide a command. */
void adopt_show_options(const char *mark, const struct copy_options *o, unsigned keys)
{
	struct writer text = {0}, escaped = {0};

	copy_options_encode(o, keys, &text);
	escape_content(&escaped, span_of_writer(&text));
	writer_u8(&escaped, '\0');
	fflush(stdout);
	for (char *rest = (char *)escaped.data, *line; (line = strsep(&rest, "\n")) && rest;)
		fprintf(stderr, "%s %s\n", mark, line);
	writer_free(&text);
	writer_free(&escaped);
}

/* Returns the keys of the commands that `o` has, as a mask of enum copy_option. */
static unsigned commands_of(const struct copy_options *o)
{
	return copy_options_differ(o, &(struct copy_options){0}) & OPTIONS_COMMANDS;
}

unsigned adopt_stock_commands(const struct copy_options *o, const struct copy_options *stock)
{
	return commands_of(o) & ~copy_options_differ(o, stock);
}

void adopt_warn_of_recipe(const struct copy_options *o, const struct copy_options *stock)
{
	if (stock->test && !o->test)
		ctl_message("warning: the definition of %s has no test, although a recipe on this "
			    "machine has one; tallyctl doctor shows how to add it",
			    o->name);
}

bool adopt_agrees(const struct ctl *ctl, const char *question)
{
	if (ctl->options->yes || ctl->options->dry_run)
		return true;
	return question_wanted(ctl) && question_is_answered_yes(question);
}

/* Shows what the definition changes in the options that were `asked` for, and may ask root. */
int adopt_confirm(const struct ctl *ctl, const struct adopt_change *c)
{
	/* A new copy loses no command that it had, so a missing one needs no agreement. */
	const unsigned absent = OPTIONS_COMMANDS & ~commands_of(c->result);
	const unsigned taken =
		(copy_options_differ(c->result, c->asked) | c->place) & ~(c->is_first ? absent : 0);
	/* A further pattern only keeps more files local. */
	const unsigned harmless = OPTION_EXCLUDE | adopt_stock_commands(c->result, c->stock);

	if (c->is_first && c->asked->test)
		adopt_warn_of_recipe(c->result, c->stock);
	if (!taken)
		return CTL_DONE;
	ctl_note("the cluster's definition of the copy %s %s:", c->result->name,
		 c->is_first ? "has these options" : "changes this machine's options");
	if (!c->is_first)
		adopt_show_options("-", c->asked, taken & ~OPTION_EXCLUDE);
	adopt_show_options("+", c->result, taken);
	if (taken & absent & OPTION_TEST)
		ctl_message("warning: this removes the test; adopt --all would give it to all "
			    "machines, and adopt --local would keep it here");
	if (!(taken & ~harmless) ||
	    adopt_agrees(ctl, "Use these options, and run their commands as root?"))
		return CTL_DONE;
	return ctl_refuse("nothing has changed; to accept these options, whose commands run as "
			  "root, add --yes; to use others here, give them with --local");
}
