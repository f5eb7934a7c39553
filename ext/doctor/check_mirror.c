/* The checks of `tallyctl doctor` on a mirror, a read-only node that follows an upstream node.
 * They replace the checks of the network and the members. */
#include "ext/doctor/checks.h"
#include "store/store.h"

static const char *health_remedy(enum health_code code)
{
	if (code == HEALTH_KEY_REFUSED)
		return "run `tallyctl token --mirror LABEL` on a member, then run the command that "
		       "it prints on this machine";
	if (code == HEALTH_OTHER_HISTORY || code == HEALTH_UPSTREAM_BEHIND)
		return "after a restore, recovery or split brain, save any newer files, and run "
		       "`tallyctl mirror reset`";
	if (code == HEALTH_DISK_FAILED)
		return "repair or replace the disk of the data directory, and restart the mirror";
	if (code == HEALTH_DISK_FULL)
		return "free some space on the disk of the data directory";
	return "check that the nodes in mirror= run with client=, and that no firewall blocks that "
	       "port; if they are gone, run `tallyctl token --mirror LABEL` on a member, then run "
	       "the command that it prints on this machine";
}

void check_mirror(struct findings *f, struct span status)
{
	char name[STORE_NAME_MAX], health[STORE_HEALTH_BYTES], upstream[STORE_ADDRESS_MAX];
	char label[STORE_ADDRESS_MAX];
	const enum health_code code = ctl_status_health(status, "health");

	ctl_status_field(status, "name", name, sizeof(name));
	ctl_status_field(status, "label", label, sizeof(label));
	ctl_status_field(status, "health", health, sizeof(health));
	ctl_status_field(status, "upstream", upstream, sizeof(upstream));
	findings_add(f, FINDING_OK, "node", "%s answers, as a mirror with the label %s", name,
		     label);
	check_keeper(f, name, code, health);
	if (health_is_ok(code)) {
		findings_add(f, FINDING_OK, "upstream", "the mirror follows %s", upstream);
	} else {
		findings_add(f, FINDING_FAULT, "upstream", "%s", health);
		findings_remedy(f, "%s", health_remedy(code));
	}
}
