/* The check of doctor for dropped saves: writes to a file that the mount had to discard instead of
 * committing. Such a file can be "marked", which blocks renaming and linking it. */
#include "ext/doctor/checks.h"

#include <inttypes.h>

/* No node can tell whether a dropped save was made again. So the warning lasts for this long. */
#define WARNING_SECONDS 86400u

static void check_dropped(struct findings *f, struct span status, const char *log)
{
	uint64_t count = ctl_status_number(status, "dropped_saves");
	uint64_t age_s = ctl_status_number(status, "dropped_seconds_ago");
	bool recent = age_s < WARNING_SECONDS;
	char reasons[512];

	if (count == 0)
		return;
	ctl_status_field(status, "dropped_reasons", reasons, sizeof(reasons));
	findings_add(f, recent ? FINDING_WARNING : FINDING_OK, "saves",
		     "this node has dropped %" PRIu64
		     " save%s since it started (%s), most recently %" PRIu64 " %s ago",
		     count, count == 1 ? "" : "s", reasons, age_s / (age_s < 3600 ? 60 : 3600),
		     age_s < 3600 ? "min" : "h");
	if (recent)
		findings_remedy(f,
				"search %s on its machine for \"is dropped\", and do what those "
				"lines say; this warning clears after a day",
				log);
}

static void check_marked(struct findings *f, struct span status)
{
	uint64_t count = ctl_status_number(status, "marked_files");
	char paths[512];

	if (count == 0)
		return;
	ctl_status_field(status, "marked_paths", paths, sizeof(paths));
	findings_add(f, FINDING_WARNING, "saves",
		     "%" PRIu64 " %s lost a save, and can't be renamed or linked on this node: %s",
		     count, count == 1 ? "file has" : "files have", paths);
	findings_remedy(
		f, "write each file again on that machine, for example with `>`, or remove it");
}

void check_saves(struct findings *f, struct span status, const char *log)
{
	char count[24];

	ctl_status_field(status, "dropped_saves", count, sizeof(count));
	if (!count[0])
		findings_skip(f, "saves", "the node has no mount yet");
	check_dropped(f, status, log);
	check_marked(f, status);
	findings_pass(f, "saves", "this node has dropped no save since it started");
}
