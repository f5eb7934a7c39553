/* Makes the data directory of a new cluster, and reports the result. */
#include "cmd/tallyctl/backup/backup.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/progress.h"
#include "store/snapshot/backup_file.h"

#include <inttypes.h>
#include <stdio.h>

void ctl_print_restored(const struct ctl *ctl, const struct restored *r)
{
	if (ctl->options->json)
		ctl_json_changed("{s:o, s:o, s:o}", "cluster_id", ctl_json_hex(r->cluster_id),
				 "revision", ctl_json_u64(r->revision), "keys",
				 ctl_json_u64(r->keys));
	else
		printf("cluster_id: %016" PRIx64 "\nrevision: %" PRIu64 "\nkeys: %" PRIu64 "\n",
		       r->cluster_id, r->revision, r->keys);
}

static void show_restoring(uint64_t done_bytes, uint64_t total_bytes)
{
	progress_show("restoring", done_bytes, total_bytes);
}

int ctl_restore(const char *path, const char *data, struct restored *out)
{
	struct backup_file *file;
	struct error why;
	const int status = backup_open(path, &file);

	if (status != CTL_DONE)
		return status;
	const int error = store_restore(file, data, show_restoring, out, &why);
	backup_file_close(file);
	if (error < 0)
		return ctl_refuse("%s", why.text);
	progress_finish();
	return CTL_DONE;
}
