/* The check of doctor for lost file locks. Changes by a process that has lost its lock fail with
 * EIO, because another machine may hold the lock now. */
#include "ext/doctor/checks.h"

#include <stdio.h>
#include <stdlib.h>

void check_locks(struct findings *f, struct span status)
{
	char name[32], text[512];
	unsigned long shown = 0;

	ctl_status_field(status, "lost_locks", text, sizeof(text));
	if (!text[0])
		findings_skip(f, "locks", "the node has no majority or no mount");
	unsigned long count = strtoul(text, NULL, 10);
	for (; shown < count; shown++) {
		snprintf(name, sizeof(name), "lost_lock_%lu", shown);
		ctl_status_field(status, name, text, sizeof(text));
		if (!text[0])
			break;
		findings_add(f, FINDING_WARNING, "locks",
			     "%s; that user's changes in its directory fail with EIO, as do all of "
			     "the job's if the lock was exclusive",
			     text);
		findings_remedy(f, "on its machine, stop that process, its children, and any "
				   "others that have the file open; ls -l /proc/*/fd shows them");
	}
	if (shown < count)
		findings_add(f, FINDING_WARNING, "locks", "%lu more locks are lost", count - shown);
	findings_pass(f, "locks", "no process on this node has lost a lock");
}
