/* Names the paths that lose history, and the files that keep it shorter than retain=. */
#include "cmd/lib/quantity.h"
#include "ext/doctor/checks.h"
#include "cmd/tallyctl/tree/cuts.h"
#include "store/mvcc/cut.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A path is omitted if the largest one uses over this many times as much space. */
#define NEGLIGIBLE 50u
#define LIST_BYTES 900u

/* Formats the status fields space_KIND_0, space_KIND_1, ... as "PATH (SIZE), ...", as far as they
 * fit. These name the biggest users of space. *largest tracks the maximum across calls. */
static void list_largest_users(struct span status, const char *kind, uint64_t *largest,
			       char list[LIST_BYTES])
{
	char name[32], line[512], size[QUANTITY_TEXT_BYTES], *path;

	list[0] = '\0';
	for (unsigned i = 0;; i++) {
		const size_t used = strlen(list);
		snprintf(name, sizeof(name), "space_%s_%u", kind, i);
		ctl_status_field(status, name, line, sizeof(line));
		uint64_t bytes = strtoull(line, &path, 10);
		*largest = bytes > *largest ? bytes : *largest;
		if (bytes == 0 || bytes < *largest / NEGLIGIBLE)
			return;
		path += *path == ' ';
		if ((size_t)snprintf(list + used, LIST_BYTES - used, "%s%s (%s)", i ? ", " : "",
				     *path ? path : "deleted files",
				     quantity_size_text(bytes, size)) >= LIST_BYTES - used) {
			list[used] = '\0';
			return;
		}
	}
}

/* Warns that the history is too short, because of the quota or else a full disk. */
static void report_shortage(struct findings *f, struct span status, bool by_quota)
{
	char files[LIST_BYTES], directories[LIST_BYTES];
	uint64_t largest = 0;

	list_largest_users(status, "file", &largest, files);
	list_largest_users(status, "directory", &largest, directories);
	const uint64_t age_s = ctl_status_number(status, "history_seconds");
	const uint64_t unit_s = age_s < 120 ? 1 : age_s < 7200 ? 60 : 3600;
	findings_add(f, FINDING_WARNING, "history",
		     "the history is shorter than retain= because %s was full: for all paths, it "
		     "covers %" PRIu64
		     " %s; these files use the most space, including old versions: %s%s%s",
		     by_quota ? "the quota" : "a member's disk", age_s / unit_s,
		     unit_s == 1    ? "s"
		     : unit_s == 60 ? "min"
				    : "h",
		     files[0] ? files : "unknown", directories[0] ? "; by directory: " : "",
		     directories);
	findings_remedy(f,
			"move busy or large files out of the mount, %s, or lower retain=; after a "
			"move, the warning can stay for a day or more; see "
			"tallyctl help history",
			by_quota ? "raise quota= on all members" : "free some disk space");
}

/* Names the automatic cuts that deserve `level`. Only a recent lack of space is a warning. */
static void report_cuts(struct findings *f, const struct response *status, enum finding_level level)
{
	const uint64_t horizon = ctl_status_number(status->text, "warning_horizon");
	const struct span cuts = cuts_of_status(status);
	struct reader r = reader_over(cuts.data, cuts.size);
	char names[CUT_TEXT_BYTES], previous[CUT_TEXT_BYTES] = "";
	struct writer list = {0};
	unsigned omitted = 0;

	for (struct cut c; cut_next(&r, &c);) {
		const bool warns = c.reason == CUT_SPACE && c.until > horizon;
		cut_describe(&c, names);
		if (c.reason == CUT_ERASE || warns != (level == FINDING_WARNING) ||
		    strcmp(names, previous) == 0)
			continue;
		memcpy(previous, names, sizeof(previous));
		if (list.size > LIST_BYTES) {
			omitted++;
			continue;
		}
		writer_raw(&list, ", ", list.size > 0 ? 2 : 0);
		writer_raw(&list, names, strlen(names));
	}
	if (list.size == 0)
		return;
	snprintf(names, sizeof(names), " and %u more", omitted);
	findings_add(f, level, "history", "these paths have lost old versions, because %s: %.*s%s",
		     level == FINDING_WARNING ? "the store was nearly full"
					      : "their history took the most space",
		     (int)list.size, (const char *)list.data, omitted ? names : "");
	findings_remedy(f, "%sthe log of each path says where its history begins",
			level == FINDING_WARNING
				? "move them out of the mount, or raise quota= on all members; "
				: "");
	writer_free(&list);
}

/* Checks the "history" field of a status. findings_pass does nothing after another result. */
static void check_answer(struct findings *f, const struct response *response)
{
	const struct span status = response->text;
	const uint64_t early = ctl_status_number(status, "early_revision");
	const enum health_code code = ctl_status_health(status, "history");

	if (code == HEALTH_UNKNOWN)
		findings_skip(f, "history", "the node runs another version");
	else if (code != HEALTH_OK)
		report_shortage(f, status, code == HEALTH_HISTORY_QUOTA);
	if (code == HEALTH_OK && early > 0) {
		findings_add(f, FINDING_OK, "history",
			     "all paths have lost their history before revision %" PRIu64
			     ", because the quota or the disks were once full",
			     early);
		findings_remedy(f, "tallyctl help history explains how to prevent that");
	}
	report_cuts(f, response, FINDING_WARNING);
	report_cuts(f, response, FINDING_OK);
	findings_pass(f, "history", "the history is not limited by a lack of space");
}

void check_history(struct findings *f, struct ctl *ctl)
{
	const struct rpc_request r = {.type = REQUEST_STATUS, .detail = STATUS_DISK_USAGE};
	struct client_call call = {.endpoint = 0, .no_failover = true};

	if (client_call(ctl->client, &call, &r) == 0 && !call.response.error)
		check_answer(f, &call.response);
	client_call_done(&call);
}
