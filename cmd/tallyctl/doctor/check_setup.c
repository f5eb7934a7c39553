/* The checks of doctor for risks in a node's surroundings: missing backups, and etckeeper. */
#include "cmd/tallyctl/doctor/checks.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/service/etckeeper.h"
#include "cmd/tallyctl/service/service.h"

#include <stdio.h>
#include <unistd.h>

void check_backup_timer(struct findings *f, const struct node_config *c)
{
	char timer[sizeof(c->instance) + 32];

	if (!c->instance[0] || !service_manager_runs()) {
		findings_skip(f, "backup",
			      "the node is not a systemd service, so schedule backups yourself");
		return;
	}
	snprintf(timer, sizeof(timer), "tallyfs-snapshot@%s.timer", c->instance);
	if (!service_is_enabled(timer)) {
		findings_add(f, FINDING_WARNING, "backup",
			     "no backup timer is enabled on this machine");
		findings_remedy(f,
				"run `systemctl enable --now %s`, unless backups are made "
				"elsewhere; see tallyctl help tasks/backup",
				timer);
	}
	findings_pass(f, "backup", "the nightly backup timer is enabled");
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
	findings_remedy(
		f, "%s%s%srun `git -C /etc rm -rqf --cached --ignore-unmatch '%s'`, and commit",
		ignored ? "" : "add the line /", ignored ? "" : name,
		ignored ? "" : " to /etc/.gitignore, ", name);
}
