/* Checks the links below /etc that lead into the mount, for the harm that adopt refuses. */
#include "cmd/tallyctl/doctor/checks.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/setup/adopted.h"
#include "cmd/tallyctl/setup/links.h"
#include "cmd/tallyctl/tree/owners.h"
#include "cmd/tallyctl/setup/packages.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

struct link_check {
	struct findings *findings;
	struct ctl *ctl; /* This field is NULL if the node can't list files now. */
	const char *mountpoint;
	const char *data;
	struct packages packages;
	bool packages_read;
};

static void check_link_packages(struct link_check *c, const char *link, const char *target)
{
	const char *failed = c->packages_read ? NULL : packages_read(LINKS_TOP, &c->packages);
	const char *package = packages_owner_below(&c->packages, link);
	char record[ADOPTED_FILE_BYTES];
	const bool recorded = adopted_file(c->data, link, record);

	c->packages_read = true;
	if (failed)
		findings_add(c->findings, FINDING_SKIPPED, "links", "%s fails", failed);
	if (!package)
		return;
	findings_add(c->findings, FINDING_FAULT, "links",
		     "%s is shared, but the package %s owns files in it: its update or purge would "
		     "change "
		     "all machines",
		     link, package);
	if (strchr(link, '\'') || strchr(target, '\'') || strchr(record, '\''))
		findings_remedy(c->findings, "replace the link with a copy of the directory");
	else
		findings_remedy(c->findings,
				"run `cp -aT '%s' '%s.copy' && rm '%s' && mv '%s.copy' "
				"'%s'%s%s%s`, and see "
				"tallyctl help local-copies",
				target, link, link, link, link,
				recorded ? " && truncate -s 0 '" : "", recorded ? record : "",
				recorded ? "'" : "");
}

/* Only the original that adopt has kept tells which owners this machine expects. */
static void check_link_owners(struct link_check *c, const char *link, const char *target)
{
	const char *key = path_below(c->mountpoint, target);
	char original[PATH_MAX + sizeof(LINKS_ORIGINAL_SUFFIX)], text[OWNERS_TEXT_BYTES];
	struct import i = {.tree.fd = -1};
	struct stat st;

	snprintf(original, sizeof(original), "%s" LINKS_ORIGINAL_SUFFIX, link);
	if (lstat(original, &st) != 0 || !S_ISDIR(st.st_mode))
		return;
	if (!c->ctl ||
	    import_open(c->ctl, original, (struct span){key, strlen(key)}, &i) != CTL_DONE) {
		findings_add(c->findings, FINDING_SKIPPED, "links",
			     "the owners in %s can't be compared with those in the mount now",
			     original);
	} else if (owners_differ(&i, text)) {
		findings_add(c->findings, FINDING_FAULT, "links", "%s: %s", link, text);
		findings_remedy(
			c->findings,
			"give the account one number on all machines; if the mount is right, "
			"move %s away",
			original);
	}
	import_close(&i);
}

static void check_link(void *ctx, const char *link, const char *target)
{
	check_link_packages(ctx, link, target);
	check_link_owners(ctx, link, target);
}

void check_links(struct findings *f, const struct node_config *c, struct ctl *ctl)
{
	struct link_check check = {
		.findings = f, .ctl = ctl, .mountpoint = c->mountpoint, .data = c->data};

	if (!c->mountpoint[0]) {
		findings_skip(f, "links", "no mount point on this machine is known");
		return;
	}
	check_adopted(f, c, ctl);
	links_each(c->mountpoint, check_link, &check);
	packages_free(&check.packages);
	findings_pass(f, "links",
		      "no adopted link is gone, and none from " LINKS_TOP
		      " shares a package's files, or changes owners");
}
