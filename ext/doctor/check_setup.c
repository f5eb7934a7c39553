/* The checks of doctor for risks in a node's surroundings: missing backups, and etckeeper. */
#include "base/shell_word.h"
#include "cmd/tallyctl/backup/nightly.h"
#include "ext/doctor/checks.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "ext/setup/ctl/etckeeper.h"
#include "cmd/tallyctl/service/service.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define DAY_S 86400
/* An older backup is a warning at first, because the timer may have been made weekly. */
#define WARNING_DAYS 2
#define FAULT_DAYS 8

/* The unit's result is cleared by a reboot, and stays "success" if the node was not running. So
 * this also asks the journal how the last job since the newest backup has ended. -n would not
 * do (tests/assumptions/journalctl-since-takes-first-lines.sh). */
static bool last_backup_has_failed(const struct nightly *n)
{
	static const char script[] =
		"journalctl -o export -S \"$1\" _PID=1 UNIT=\"$0.service\" JOB_TYPE=start | "
		"grep -a ^JOB_RESULT= | tail -n 1 | grep -Eq '=(failed|dependency)$'";
	char since[32];

	snprintf(since, sizeof(since), "@%lld", (long long)n->newest);
	return service_has(n->service, "Result", "!(success|)") ||
	       program_succeeds((const char *[]){"/bin/sh", "-c", script, n->service, since, NULL});
}

/* Reports a failed backup. A timer that never fires leaves no failure, hence `needs_files`. */
static void check_last_backup(struct findings *f, const struct nightly *n, bool needs_files)
{
	const long days = (time(NULL) - n->newest) / DAY_S;

	if (needs_files && n->error)
		findings_add(f, FINDING_FAULT, "backup", "cannot list the backups in %s: %s",
			     n->directory, strerror(-n->error));
	else if (last_backup_has_failed(n))
		findings_add(f, FINDING_FAULT, "backup", "the last backup has failed");
	else if (needs_files && !n->newest)
		findings_add(f, FINDING_WARNING, "backup", "no backup was found in %s",
			     n->directory);
	else if (needs_files && days >= WARNING_DAYS)
		findings_add(f, days >= FAULT_DAYS ? FINDING_FAULT : FINDING_WARNING, "backup",
			     "the newest backup in %s is %ld days old", n->directory, days);
	else
		return;
	findings_remedy(f,
			"`journalctl -u %s` shows any errors; `systemctl start %s` makes a backup",
			n->service, n->service);
}

void check_backups(struct findings *f, const struct node_config *c, const struct overview *v)
{
	const struct overview_member *last = overview_last_backup(v);
	const bool recent = last->report.backup_s + WARNING_DAYS * DAY_S > (uint64_t)time(NULL);
	struct nightly n = {0};

	if (c->instance[0] && service_manager_runs())
		nightly_read(c->instance, NULL, &n);
	/* This machine's timer need not run if another member makes the backups. */
	const bool uses_timer =
		n.timer[0] && (!recent || last == overview_self(v)) && service_is_enabled(n.timer);
	if (n.timer[0])
		check_last_backup(f, &n, uses_timer);
	if (uses_timer ? !service_has(n.timer, "ActiveState", "active") : !recent && v->count > 0) {
		findings_add(f, FINDING_WARNING, "backup", "%s",
			     uses_timer ? "no backup timer is running on this machine"
					: "no member reports a backup in the last two days");
		findings_remedy(f, "%s%s` on a member; see tallyctl help nightly-backups",
				n.timer[0] ? "run `systemctl enable --now "
					   : "schedule `tallyctl backup FILE",
				n.timer);
	}
	if (uses_timer || recent)
		findings_pass(f, "backup", "the newest backup is recent");
}

void check_etckeeper(struct findings *f, const struct node_config *c)
{
	const char *name = path_below(ETCKEEPER_DIR, c->mountpoint);

	if (!name || !*name || access(ETCKEEPER_DIR "/.git", F_OK) != 0)
		return;
	const bool ignored = etckeeper_ignores(ETCKEEPER_DIR, name);
	if (ignored && !etckeeper_tracks(ETCKEEPER_DIR, name)) {
		findings_pass(f, "etckeeper", "the git repository in /etc ignores the mount");
		return;
	}
	findings_add(f, FINDING_WARNING, "etckeeper",
		     "the git repository in /etc (etckeeper) includes %s, so a git checkout there "
		     "would revert the shared files on all machines",
		     c->mountpoint);
	findings_remedy(f,
			"%s%s%srun `git -C /etc --literal-pathspecs rm -rqf --cached "
			"--ignore-unmatch -- %s`, and commit",
			ignored ? "" : "add the line /", ignored ? "" : name,
			ignored ? "" : " to /etc/.gitignore, ", shell_word(name).text);
}
