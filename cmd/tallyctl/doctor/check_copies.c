/* Checks this machine's copies, the local files that `tallyctl adopt` keeps in sync with shared
 * ones. It reads only local files, so it needs no running node. */
#include "cmd/tallyctl/copy/copies.h"
#include "cmd/tallyctl/doctor/checks.h"
#include "cmd/tallyctl/mirror/outcome.h"

/* Reports two copies that sync with overlapping shared directories. adopt refuses that, but version
 * 0.6.0 gave the same name to any two directories called conf.d. */
static void check_names(struct findings *f, const struct copy_options *a,
			const struct copy_options *b)
{
	if (a->problem[0] || b->problem[0] || !copy_paths_overlap(a->name, b->name))
		return;
	findings_add(f, FINDING_FAULT, "copies", "%s and %s overlap in the shared directory %s",
		     a->paths[0], b->paths[0], a->name);
	findings_remedy(f, "run `tallyctl unadopt PATH` on one, remove the other's files from it, "
			   "and adopt it again");
}

static void check_copy(struct findings *f, const struct copy_options *o)
{
	char file[COPY_FILE_BYTES];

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
	/* If there is a report, check_watchers judges it. A restore removes the reports. */
	if (o->node[0] == '/' && !outcome_of_copy(o->node, o->id, &(struct watcher){0})) {
		findings_add(f, FINDING_FAULT, "copies", "the service of %s is not running",
			     o->paths[0]);
		findings_remedy(f, "run `tallyctl adopt %s` to start it", o->paths[0]);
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
