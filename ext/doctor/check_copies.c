/* Checks this machine's copies, the local files that `tallyctl adopt` keeps in sync with shared
 * ones. It needs no running node. */
#include "base/shell_word.h"
#include "ext/adopt/copy/copies.h"
#include "ext/adopt/copy/definitions.h"
#include "ext/doctor/checks.h"
#include "ext/reports/ctl/outcome.h"
#include "cmd/tallyctl/service/service.h"
#include "ext/adopt/adopt_recipes.h"

#include <stdio.h>
#include <unistd.h>

/* Reports two copies that sync with overlapping shared directories. adopt refuses that, but version
 * 0.6.0 gave the same name to any two directories called conf.d. */
static void check_names(struct findings *f, const struct copy_options *a,
			const struct copy_options *b)
{
	if (a->problem[0] || b->problem[0] || !copy_paths_overlap(a->name, b->name))
		return;
	findings_add(f, FINDING_FAULT, "copies", "%s and %s overlap in the shared directory %s",
		     a->paths[0], b->paths[0], a->name);
	findings_remedy(f,
			"run `tallyctl unadopt %s`, remove the other's files from it, "
			"and adopt it again",
			shell_word(b->paths[0]).text);
}

/* Suggests the built-in recipes (test and reload) to a copy that lacks one. It names all that
 * match, because --recipe replaces the scripts. A COMMAND, --verify or --recipe none is deliberate,
 * and deserves no warning. */
static void check_recipes(struct findings *f, const struct copy_options *o)
{
	char options[512] = "", state[COPY_FILE_BYTES], declined[COPY_FILE_BYTES + 16];
	size_t used = 0;
	bool lacks = false;

	for (const struct recipe *r = recipe_list(); r->name && used < sizeof(options); r++) {
		if (!adopt_would_use(r, o))
			continue;
		lacks |= !recipe_is_in(r, o);
		used += (size_t)snprintf(options + used, sizeof(options) - used, " --recipe %s",
					 r->name);
	}
	snprintf(declined, sizeof(declined), "%s/" COPY_NO_RECIPE,
		 copy_state_directory(o->id, state));
	if (lacks && (o->command || o->verify || access(declined, F_OK) == 0)) {
		findings_add(f, FINDING_OK, "copies",
			     "%s has its own commands, not those of adopt%s", o->paths[0], options);
	} else if (lacks) {
		findings_add(f, FINDING_WARNING, "copies",
			     "%s does not use its recipe, so a bad change may go unnoticed",
			     o->paths[0]);
		findings_remedy(f, "to replace its test and reload, run `tallyctl adopt %s%s`",
				shell_word(o->paths[0]).text, options);
	}
}

/* Reports a failed or stopped systemd unit. `status` shows that too, but needs the node. */
static void check_unit(struct findings *f, const char *path, const char *unit)
{
	const enum service_health health = service_health(unit);
	const bool failed = health == SERVICE_FAILED;

	if (health == SERVICE_FINE || health == SERVICE_STANDBY)
		return;
	findings_add(f, failed ? FINDING_FAULT : FINDING_WARNING, "copies",
		     "the unit %s, which uses %s, %s", unit, path,
		     failed ? "has failed" : "is enabled but not running");
	findings_remedy(f, "`journalctl -u %s` shows why; `systemctl start %s` starts it",
			shell_word(unit).text, shell_word(unit).text);
}

static void check_copy(struct findings *f, const struct copy_options *o)
{
	char file[COPY_FILE_BYTES];
	const char *unit;

	if (o->problem[0]) {
		findings_add(f, FINDING_FAULT, "copies", "%s", o->problem);
		findings_remedy(f, "this copy is not kept in sync until that is fixed");
		return;
	}
	if (o->warning) {
		findings_add(f, FINDING_WARNING, "copies", "%s: %s", o->paths[0], o->warning);
		findings_remedy(f, "check the copy, and then delete the line \"warning\" in %s",
				copy_options_file(o->id, file));
	}
	check_recipes(f, o);
	for (size_t i = 0; (unit = copy_options_unit(o, i)); i++)
		check_unit(f, o->paths[0], unit);
	/* If there is a report, check_copy_reports judges it. A restore removes the reports. */
	if (o->node[0] == '/' && !outcome_of_copy(o->node, o->id, &(struct copy_report){0})) {
		findings_add(f, FINDING_FAULT, "copies", "the service of %s is not running",
			     o->paths[0]);
		findings_remedy(f, "run `tallyctl adopt %s` to start it",
				shell_word(o->paths[0]).text);
	}
}

void check_copies(struct findings *f)
{
	struct copy_list all;

	copy_list_read(&all);
	for (size_t i = 0; i < all.count; i++) {
		check_copy(f, &all.items[i]);
		for (size_t k = 0; k < i; k++)
			check_names(f, &all.items[k], &all.items[i]);
	}
	if (all.count > 0)
		findings_pass(f, "copies", "the options of this machine's copies are valid");
	copy_list_free(&all);
}

/* Warns if the cluster's options for a copy come from another version of a built-in recipe.
 * --recipe replaces the commands, so the advice names all recipes of the copy. */
static void check_defined_recipes(struct findings *f, const struct definition *d)
{
	const char *changed = NULL;
	struct writer options = {0};

	for (const char *const *name = d->common.recipes; *name; name++) {
		const struct recipe *r = recipe_find(*name);
		changed = r && !recipe_is_in(r, &d->common) ? *name : changed;
		writer_raw(&options, " --recipe ", strlen(" --recipe "));
		writer_raw(&options, *name, strlen(*name));
	}
	if (changed) {
		findings_add(f, FINDING_WARNING, "copies",
			     "%s has the commands of another version of the recipe %s",
			     d->wanted.paths[0], changed);
		findings_remedy(f, "to use this version's, run `tallyctl adopt %s%.*s --all`",
				shell_word(d->wanted.paths[0]).text, (int)options.size,
				(const char *)options.data);
	}
	writer_free(&options);
}

void check_definitions(struct findings *f, const struct ctl *ctl)
{
	struct definitions all = {0};
	struct ctl serial = *ctl;

	serial.serial = true;
	definitions_fetch(&serial, NULL, &all);
	for (const struct definition *d = all.items; d < all.items + all.count; d++)
		if (d->listed && !d->wanted.problem[0] && !(d->own_keys & OPTIONS_COMMANDS))
			check_defined_recipes(f, d);
	definitions_free(&all);
}
