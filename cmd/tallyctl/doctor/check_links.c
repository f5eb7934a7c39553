/* Names the symlinks into the mount that `tallyctl adopt` made until version 0.5.0. */
#include "base/path_trust.h"
#include "cmd/tallyctl/doctor/checks.h"
#include "cmd/tallyctl/setup/links.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ORIGINAL_SUFFIX ".before-tallyfs"

struct link_check {
	struct findings *findings;
	const char *data;
};

/* `rest` is the file whose removal ends the warning. */
static void report_link(struct findings *f, const char *link, const char *target, const char *rest)
{
	char words[2 * PATH_MAX + 8];
	struct stat st;

	if (lstat(link, &st) == 0 && S_ISLNK(st.st_mode))
		findings_add(f, FINDING_WARNING, "links",
			     "%s is a link of an older adopt: AppArmor or an outage can hide its "
			     "files, and a package can change them on all machines",
			     link);
	else
		findings_add(f, FINDING_WARNING, "links",
			     "%s is no longer shared: its link to %s is gone", link, target);
	if (strchr(link, '\'') || strchr(target, '\'')) {
		findings_remedy(f, "adopt it again; to leave it as it is, remove %s", rest);
		return;
	}
	snprintf(words, sizeof(words), "'%s' '%s'", link, target);
	findings_remedy(f,
			"run `tallyctl adopt %s`, which makes it a local copy; to leave it as it "
			"is, remove %s",
			words, rest);
}

static void check_recorded_link(void *ctx, const char *link, const char *target)
{
	const struct link_check *c = ctx;
	char record[LINKS_RECORD_BYTES];

	report_link(c->findings, link, target, links_record(c->data, link, record));
}

/* A new DATA has no records. The original tells a link of adopt from one that was made by hand. */
static void check_found_link(void *ctx, const char *link, const char *target)
{
	const struct link_check *c = ctx;
	char record[LINKS_RECORD_BYTES], original[PATH_MAX + sizeof(ORIGINAL_SUFFIX)];
	struct stat st;

	snprintf(original, sizeof(original), "%s" ORIGINAL_SUFFIX, link);
	if (access(links_record(c->data, link, record), F_OK) != 0 && lstat(original, &st) == 0 &&
	    S_ISDIR(st.st_mode) && path_trust_parents(original, NULL) == 0)
		report_link(c->findings, link, target, original);
}

void check_links(struct findings *f, const struct node_config *c)
{
	struct link_check check = {f, c->data};

	if (!c->mountpoint[0]) {
		findings_skip(f, "links", "no mount point on this machine is known");
		return;
	}
	links_each_recorded(c->data, check_recorded_link, &check);
	links_each(c->mountpoint, check_found_link, &check);
	findings_pass(f, "links", "no link of an older adopt is left");
}
