/* nightly.h: finds the backups that a node's systemd timer makes. `instance` is the NAME of
 * /etc/tallyfs/NAME.conf. */
#ifndef TALLY_CMD_TALLYCTL_BACKUP_NIGHTLY_H
#define TALLY_CMD_TALLYCTL_BACKUP_NIGHTLY_H

#include "cmd/tallyctl/ctl.h"

#include <limits.h>
#include <time.h>

struct nightly {
	char service[96];
	char timer[104];
	char directory[PATH_MAX];
	time_t newest; /* The time of the newest backup, or 0 if there is none. */
	int error;     /* A negative errno if the directory exists, but can't be read. */
};

/* Fills *out. Appends an object per backup to `list`, oldest first, unless that is NULL. */
void nightly_read(const char *instance, json_t *list, struct nightly *out);
/* Runs `backup list`, and refuses other words that look like subcommands. For a FILE, returns
 * CTL_CONTINUE. */
int ctl_backup_begin(struct ctl *ctl);

#endif
