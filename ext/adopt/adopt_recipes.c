/* Chooses the recipes for `tallyctl adopt`. A new copy gets those that match its PATHs, and an
 * existing one only those that --recipe names, so that an upgrade changes no copy. A recipe has the
 * built-in test and reload for a service, and a PATH is an adopted file or directory. */
#include "ext/adopt/adopt_recipes.h"

#include "cmd/tallyctl/service/service.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static const char foreign_tables_script[] =
#include <foreign_tables.inc> /* The Makefile generates this string from foreign_tables.sh. */
	;

/* Returns true if this machine has the files and the unit that the recipe needs. */
static bool has_requirements(const struct recipe *r, struct error *why)
{
	const char *unit = r->options->reloads[0];

	for (const char *const *file = r->options->needs; *file; file++)
		if (access(*file, F_OK) < 0) {
			error_set(why, "this machine lacks %s", *file);
			return false;
		}
	if (!unit || service_has(unit, "LoadState", "!(not-found)"))
		return true;
	error_set(why, "this machine lacks the systemd unit %s", unit);
	return false;
}

/* Returns false if the reload could harm other programs. Debian's nftables.conf begins with `flush
 * ruleset`, which also hits Docker and fail2ban. */
static bool is_harmless(const struct recipe *r, struct error *why)
{
	const char *const argv[] = {"sh", "-c", foreign_tables_script, "sh", r->options->paths[0],
				    NULL};

	if (strcmp(r->name, "nftables") != 0 || program_succeeds(argv))
		return true;
	error_set(why, "a reload could flush the tables of other programs "
		       "(--recipe nftables accepts that)");
	return false;
}

bool adopt_would_use(const struct recipe *r, const struct copy_options *copy)
{
	return recipe_matches(r, copy) && has_requirements(r, NULL) && is_harmless(r, NULL);
}

/* Returns true if the copy gets the recipe without --recipe. If only the path matches, says so. */
static bool is_default(const struct recipe *r, const struct copy *c)
{
	struct error why;

	if (c->recorded || !recipe_matches(r, &c->options))
		return false;
	if (has_requirements(r, &why) && is_harmless(r, &why))
		return true;
	ctl_message("skipping the recipe %s, as with --recipe none, because %s", r->name, why.text);
	return false;
}

/* Returns true if the typed COMMAND or units replace the recipe's reload. Units are compared by
 * their Id, because ssh, sshd and ssh.service can all be the same. */
static bool replaces_loading(const struct recipe *r, const struct copy_options *typed)
{
	const char *own = r->options->reloads[0], *unit;
	char own_id[SERVICE_VALUE_BYTES], id[SERVICE_VALUE_BYTES];
	bool names_unit = !own;

	if (own && copy_options_unit(typed, 0) && service_property(own, "Id", own_id, NULL))
		for (size_t i = 0; !names_unit && (unit = copy_options_unit(typed, i)); i++)
			names_unit =
				service_property(unit, "Id", id, NULL) && strcmp(id, own_id) == 0;
	return recipe_replaces_loading(typed, names_unit);
}

/* Says that a recipe is used, and which of its parts the typed options replace. */
static void announce(const struct recipe_use *use, const struct ctl_adopt_options *typed)
{
	const struct copy_options *o = use->recipe->options;
	const char *name = use->recipe->name;

	ctl_note("using the recipe %s; see tallyctl help recipes/%s, or add --recipe none", name,
		 name);
	if (typed->test && o->test && strcmp(o->test, typed->test) != 0)
		ctl_note("your --test replaces that of the recipe %s", name);
	if (typed->verify && !use->only_tests && o->verify)
		ctl_note("your --verify replaces that of the recipe %s", name);
	if (use->only_tests && (o->command || o->reloads[0]))
		ctl_note("your %s replaces the reload and the verification of the recipe %s",
			 typed->command      ? "COMMAND"
			 : typed->reloads[0] ? "--reload"
					     : "--restart",
			 name);
}

void adopt_announce_recipes(const struct recipe_set *set, const struct ctl_adopt_options *typed)
{
	for (size_t i = 0; i < set->count; i++)
		announce(&set->uses[i], typed);
}

void adopt_add_recipe_excludes(const struct recipe_set *set, struct copy_options *o)
{
	for (size_t i = 0; i < set->count; i++)
		copy_options_add_excludes(o, set->uses[i].recipe->options->excludes);
}

/* Fills `out` with the options that the default recipes would give the paths of `copy`. */
void adopt_stock_options(const struct copy_options *copy, struct copy_options *out)
{
	struct copy_options o = {.node = ""};
	struct recipe_set set = {0};

	copy_options_take(&o, copy, OPTIONS_PLACE);
	for (const struct recipe *r = recipe_list(); r->name; r++)
		if (adopt_would_use(r, copy))
			set.uses[set.count++] = (struct recipe_use){.recipe = r};
	recipe_set_apply(&set, &o);
	adopt_add_recipe_excludes(&set, &o);
	copy_options_check(&o);
	copy_options_clone(&o, out);
	recipe_set_free(&set);
}

/* A recipe's `verify` looks for the effect of its own reload, so it can't judge another one. */
static void drop_stale_verify(struct copy_options *recorded, const struct copy_options *typed)
{
	for (const struct recipe *r = recipe_list(); r->name && !typed->verify; r++) {
		if (!recipe_mark_is_in(r, recorded->verify) ||
		    recipe_mark_is_in(r, typed->command) || !replaces_loading(r, typed))
			continue;
		ctl_message("dropping the verification, which needs the reload of the recipe %s",
			    r->name);
		recorded->verify = NULL;
	}
}

int adopt_recipes(const char *const *names, struct copy *c, struct copy_options *typed,
		  struct recipe_set *set)
{
	struct error why;

	for (const struct recipe *r = recipe_list(); r->name; r++) {
		if (names[0] ? !copy_options_lists(names, r->name) : !is_default(r, c))
			continue;
		if (names[0] && !has_requirements(r, &why))
			return ctl_refuse("--recipe %s: %s; install it, or use --recipe none",
					  r->name, why.text);
		set->uses[set->count++] = (struct recipe_use){r, replaces_loading(r, typed)};
	}
	if (copy_options_lists(names, "none") && c->options.test && !typed->test)
		ctl_message("this copy keeps its commands; to drop them, add --local or --all");
	/* A file of its own remembers --recipe none. */
	if (c->locked && copy_options_lists(names, "none"))
		(void)!mknodat(c->fd, COPY_NO_RECIPE, S_IFREG | 0600, 0);
	else if (c->locked && names[0])
		unlinkat(c->fd, COPY_NO_RECIPE, 0);
	recipe_set_apply(set, typed);
	drop_stale_verify(&c->options, typed);
	return CTL_DONE;
}
