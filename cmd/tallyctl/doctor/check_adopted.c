/* Finds the links of adopt that something has replaced or removed, or whose target is gone. */
#include "base/path_trust.h"
#include "cmd/tallyctl/doctor/checks.h"
#include "cmd/tallyctl/tree/listing.h"
#include "cmd/tallyctl/setup/adopted.h"
#include "cmd/tallyctl/setup/links.h"

#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define ASIDE_SUFFIX ".replaced"
#define ASIDE_MAX 100

struct adopted_check {
	struct findings *findings;
	const struct node_config *config;
	struct ctl *ctl; /* This field is NULL if the node can't list files now. */
	struct mount_table mounts;
};

/* Appends `words`, and then `path` as one word of the shell. The text ends in a NUL that its size
 * does not count. */
static void append(struct writer *w, const char *words, const char *path)
{
	writer_raw(w, words, strlen(words));
	writer_u8(w, '\'');
	for (; *path; path++)
		writer_raw(w, *path == '\'' ? "'\\''" : path, *path == '\'' ? 4 : 1);
	writer_raw(w, "'", 2);
	w->size--;
}

static void find_free_name(const char *link, char aside[PATH_MAX + 32])
{
	struct stat st;

	snprintf(aside, PATH_MAX + 32, "%s" ASIDE_SUFFIX, link);
	for (int n = 2; n <= ASIDE_MAX && lstat(aside, &st) == 0; n++)
		snprintf(aside, PATH_MAX + 32, "%s" ASIDE_SUFFIX "-%d", link, n);
}

static const char *fate_of(mode_t mode)
{
	if (S_ISDIR(mode))
		return "a local directory has replaced the link";
	return S_ISLNK(mode) ? "another link has replaced the link"
			     : "a local file has replaced the link";
}

static void report_broken(struct findings *f, const struct adopted_link *l)
{
	struct writer mend = {0}, end = {0};
	char aside[PATH_MAX + 32], parent[PATH_MAX];
	struct error why;
	struct stat st;
	const bool replaced = lstat(l->link, &st) == 0;

	if (!replaced && errno != ENOENT && errno != ENOTDIR) {
		findings_add(f, FINDING_SKIPPED, "links", "%s: %s", l->link, strerror(errno));
		return;
	}
	snprintf(parent, sizeof(parent), "%s", l->link);
	find_free_name(l->link, aside);
	if (replaced) {
		append(&mend, "mv -nT ", l->link);
		append(&mend, " ", aside);
	} else {
		append(&mend, "mkdir -p ", dirname(parent));
	}
	append(&mend, " && ln -sT ", l->target);
	append(&mend, " ", l->link);
	append(&end, "truncate -s 0 ", l->file);
	findings_add(f, FINDING_FAULT, "links", "%s is no longer shared: %s to %s", l->link,
		     replaced ? fate_of(st.st_mode) : "something has removed the link", l->target);
	/* The owner of a parent could direct the commands at any other directory. */
	if (path_trust_parents(aside, &why) < 0)
		findings_remedy(
			f,
			"make the path safe, and run doctor again: %s; if you have ended the "
			"sharing on purpose, use `%s`",
			why.text, (const char *)end.data);
	else
		findings_remedy(f, "run `%s`%s; if you have ended the sharing on purpose, use `%s`",
				(const char *)mend.data,
				replaced ? ", and copy what you need from the local version" : "",
				(const char *)end.data);
	writer_free(&mend);
	writer_free(&end);
}

/* Returns true if `key` is certainly missing. A symlink above it may lead to the file all the
 * same, so the nearest parent that exists must be a directory. */
static bool is_missing(struct ctl *ctl, const char *key)
{
	const size_t whole = strlen(key);

	for (struct span part = {key, whole}; part.size > 0;) {
		struct listing shared = {0};
		const bool decides =
			listing_fetch(ctl, part, 0, 0, &shared) != CTL_DONE || shared.exists;
		const bool is_directory = shared.count > 0 && S_ISDIR(shared.items[0].entry.mode);
		listing_free(&shared);
		if (decides)
			return part.size < whole && is_directory;
		const char *slash = memrchr(key, '/', part.size);
		part.size = slash ? (size_t)(slash - key) : 0;
	}
	return whole > 0;
}

static void check_recorded(void *ctx, const struct adopted_link *l)
{
	struct adopted_check *c = ctx;
	const char *key = path_below(c->config->mountpoint, l->target);

	if (!l->in_place) {
		report_broken(c->findings, l);
		return;
	}
	/* A name with an @ can be an old version or a control file, which has no key. */
	if (!c->ctl || !key || strchr(key, '@') || !is_missing(c->ctl, key))
		return;
	struct writer look = {0};
	append(&look, "tallyctl log ", l->target);
	findings_add(c->findings, FINDING_FAULT, "links",
		     "%s leads nowhere: %s was deleted or moved", l->link, l->target);
	findings_remedy(
		c->findings,
		"`%s` shows who did that, and tallyctl help tasks/undo tells how to take it back",
		(const char *)look.data);
	writer_free(&look);
}

/* Version 0.4.0 recorded no link, and a new DATA has no records. But the original that adopt has
 * kept shows where a link was. */
static void check_original(void *ctx, const char *link, const char *original)
{
	struct adopted_check *c = ctx;
	char file[ADOPTED_FILE_BYTES], target[PATH_MAX];
	struct writer mend = {0};

	if (adopted_file(c->config->data, link, file) || errno != ENOENT)
		return;
	/* adopt refuses a directory that a user controls, so that user has made this name. */
	if (path_trust_parents(original, NULL) < 0)
		return;
	if (adopted_resolve(&c->mounts, link, target)) {
		const struct mount_entry *m = mount_table_find(&c->mounts, target);
		if ((m && m->tallyfs) || path_below(c->config->mountpoint, target))
			return;
	}
	findings_add(c->findings, FINDING_WARNING, "links",
		     "%s was adopted, as %s shows, but is no link into %s now", link, original,
		     c->config->mountpoint);
	append(&mend, "", link);
	findings_remedy(
		c->findings,
		"run `tallyctl adopt %s PATH` with its path in the mount, which keeps the "
		"local version; if you have ended the sharing on purpose, rename or delete %s",
		(const char *)mend.data, original);
	writer_free(&mend);
}

void check_adopted(struct findings *f, const struct node_config *c, struct ctl *ctl)
{
	struct adopted_check check = {.findings = f, .config = c, .ctl = ctl};
	int error = adopted_each(c->data, check_recorded, &check);

	if (error)
		findings_add(f, FINDING_SKIPPED, "links", "%s/" DATADIR_ADOPTED ": %s", c->data,
			     strerror(-error));
	mount_table_read(&check.mounts);
	links_each_original(check_original, &check);
	mount_table_free(&check.mounts);
}
