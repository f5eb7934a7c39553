/* Steps 1 and 2 of adopt.c: decides the options of a copy from its options file, this machine's
 * recipes, the command line and the cluster's definition. A recipe has the built-in options for a
 * service, and `stock` is what the recipes give these paths. `base` is the options file, or `stock`
 * for a new copy, and `asked` is `base` with the command line. A key is the name of an option. */
#include "ext/adopt/adopt_internal.h"

#include "base/clock.h"
#include "ext/adopt/adopt_definition.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* --- the command line --- */

/* Returns true if the command line removes the test, command, reload and verification. */
static bool drops_commands(const struct adoption *a)
{
	const struct ctl_adopt_options *given = a->given;

	return copy_options_lists(given->recipes, "none") &&
	       (!a->copy.recorded || given->local || given->all);
}

/* Removes `units` from `list`. Both end with NULL. */
static void remove_units(const char **list, const char *const *units)
{
	const char **kept = list;

	for (; *list; list++)
		if (!copy_options_lists(units, *list))
			*kept++ = *list;
	while (kept < list)
		*kept++ = NULL;
}

/* Merges the options that a recipe can supply. Those of a recipe count as if they were typed. */
static int merge_commands(struct adoption *a)
{
	const struct ctl_adopt_options *given = a->given;
	struct copy_options *o = &a->copy.options;
	struct copy_options typed = {.test = given->test, .verify = given->verify};

	memcpy(typed.reloads, given->reloads, sizeof(typed.reloads));
	memcpy(typed.restarts, given->restarts, sizeof(typed.restarts));
	if (given->command) {
		copy_quote_words((const char *const *)given->command, &a->command);
		typed.command = (const char *)a->command.data;
	}
	if (drops_commands(a))
		copy_options_take(o, &(struct copy_options){0}, OPTIONS_COMMANDS);
	if (adopt_recipes(given->recipes, &a->copy, &typed, &a->recipes) != CTL_DONE)
		return CTL_REFUSED;
	o->test = typed.test ? typed.test : o->test;
	o->command = typed.command ? typed.command : o->command;
	o->verify = typed.verify ? typed.verify : o->verify;
	if (typed.reloads[0])
		memcpy(o->reloads, typed.reloads, sizeof(o->reloads));
	/* A unit is either reloaded or restarted, whichever was typed last. */
	remove_units(o->restarts, given->reloads);
	if (typed.restarts[0])
		memcpy(o->restarts, typed.restarts, sizeof(o->restarts));
	remove_units(o->reloads, o->restarts);
	adopt_add_recipe_excludes(&a->recipes, o);
	return CTL_DONE;
}

/* Merges the command line into the recorded options. Omitted ones keep their values. Exclude
 * patterns are never dropped, because that could publish a file that was meant to stay secret. */
static int merge_typed(struct adoption *a)
{
	const struct ctl_adopt_options *given = a->given;
	struct copy_options *o = &a->copy.options;
	const int64_t max_time_ms = (given->max_time_ns + NS_PER_MS - 1) / NS_PER_MS;
	const bool whole_seconds = max_time_ms % 1000 == 0;

	o->node = a->node;
	o->mountpoint = a->mountpoint[0] ? a->mountpoint : o->mountpoint;
	o->edits_text = given->edits ? given->edits : o->edits_text;
	o->private |= given->private;
	o->rolling |= given->rolling;
	if (merge_commands(a) != CTL_DONE)
		return CTL_REFUSED;
	snprintf(a->max_time, sizeof(a->max_time), "%" PRId64 "%s",
		 whole_seconds ? max_time_ms / 1000 : max_time_ms, whole_seconds ? "s" : "ms");
	o->max_time_text = max_time_ms ? a->max_time : o->max_time_text;
	copy_options_add_excludes(o, given->excludes);
	return copy_options_check(o) ? CTL_DONE : ctl_refuse("%s", o->problem);
}

int adopt_merge_command_line(struct adoption *a)
{
	struct copy *c = &a->copy;

	adopt_stock_options(&c->options, &a->stock);
	copy_options_clone(c->recorded ? &c->options : &a->stock, &a->base);
	const int status = merge_typed(a);
	copy_options_clone(&c->options, &a->asked);
	return status;
}

/* --- the definition --- */

/* Returns the keys that the command line sets, directly or through what it does to a recipe. */
static unsigned typed_keys(const struct adoption *a)
{
	const struct ctl_adopt_options *g = a->given;
	const bool names_recipe = g->recipes[0] && !copy_options_lists(g->recipes, "none");
	const unsigned direct =
		(g->test ? OPTION_TEST : 0) | (g->command ? OPTION_COMMAND : 0) |
		(g->reloads[0] ? OPTION_RELOAD : 0) | (g->verify ? OPTION_VERIFY : 0) |
		(g->edits ? OPTION_EDITS : 0) | (g->excludes[0] ? OPTION_EXCLUDE : 0) |
		(g->private ? OPTION_PRIVATE : 0) | (g->rolling ? OPTION_ROLLING : 0) |
		(g->max_time_ns ? OPTION_MAX_TIME : 0) | (g->restarts[0] ? OPTION_RESTART : 0);

	return direct | (names_recipe || drops_commands(a) ? OPTIONS_COMMANDS : 0) |
	       copy_options_differ(&a->base, &a->asked);
}

/* Returns the copy's definition, or a new one. An existing copy's member is listed in it. */
struct definition *adopt_find_or_define(struct adoption *a, struct definitions *all)
{
	const bool starts_from_base = a->copy.recorded || a->given->local;
	struct definition *d = definitions_find(all, a->asked.name);

	if (!d)
		d = definitions_add(all, starts_from_base ? &a->base : &a->asked);
	if (a->copy.recorded && !d->listed && !d->wanted.problem[0] && all->member[0])
		definition_enlist(d, &a->base);
	return d;
}

/* Merges a->asked and the definition into the copy's options, and into `d`. */
static int merge_definition(struct adoption *a, struct definition *d, const char *member)
{
	const struct ctl_adopt_options *given = a->given;
	struct copy_options *o = &a->copy.options;
	struct definition_request r = {.scope = given->all     ? SCOPE_ALL
						: given->local ? SCOPE_LOCAL
							       : SCOPE_DEFAULT,
				       .typed = typed_keys(a),
				       .patterns = given->excludes,
				       .is_first = !a->copy.recorded};

	/* A mirror can neither publish nor take turns, and its typed options are its own. */
	if (!member[0]) {
		r.kept = OPTION_EDITS | OPTION_ROLLING;
		r.scope = r.typed ? SCOPE_LOCAL : r.scope;
	}
	copy_options_take(o, &a->asked, OPTIONS_DEFINED);
	const unsigned contradicted = definition_merge(d, o, &r);
	if (!contradicted)
		return copy_options_check(o) ? copy_options_refuse(&d->wanted)
					     : copy_options_refuse(o);
	adopt_show_options("cluster:", &d->wanted, contradicted);
	return ctl_refuse("the cluster defines the copy %s with other options (%s): leave yours "
			  "out, or add --local to use them only here, or --all for all machines",
			  o->name, copy_options_names(contradicted).text);
}

/* Says where the options come from, and asks if necessary, unless root has seen them already. */
static int confirm_options(struct adoption *a)
{
	const struct copy_options *o = &a->copy.options;
	const struct adopt_change change = {.asked = &a->asked,
					    .stock = &a->stock,
					    .result = o,
					    .place = a->place,
					    .is_first = !a->copy.recorded};

	/* Announce no default recipe whose commands the definition has replaced. */
	if (copy_options_differ(o, &a->asked) & OPTIONS_COMMANDS && !a->given->recipes[0])
		a->recipes.count = 0;
	/* The PATHs are those that were shown, but resolved, and patterns need no agreement. */
	if (a->agreed.name &&
	    !(copy_options_differ(o, &a->agreed) & ~(OPTION_PATH | OPTION_EXCLUDE)))
		return CTL_DONE;
	adopt_announce_recipes(&a->recipes, a->given);
	copy_options_free(&a->agreed);
	copy_options_clone(o, &a->agreed);
	return adopt_confirm(a->ctl, &change);
}

int adopt_merge_definition(struct adoption *a, struct definition *d, const char *member)
{
	if (d->wanted.problem[0])
		return adopt_refuse_definition(d);
	const int status = merge_definition(a, d, member);
	return status == CTL_DONE ? confirm_options(a) : status;
}
