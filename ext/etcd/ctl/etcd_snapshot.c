/* Inspects or imports a snapshot file of etcd. The conversion itself is in ext/etcd/import. */
#include "ext/etcd/ctl/etcd_snapshot.h"

#include "cmd/lib/etcd_root.h"
#include "cmd/lib/quantity.h"
#include "cmd/tallyctl/progress.h"
#include "cmd/tallyctl/service/service_conf.h"
#include "ext/etcd/bolt/read.h"
#include "ext/etcd/import/move_in.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

static bool show_step(const char *step, uint64_t done_bytes, uint64_t total_bytes)
{
	progress_show(step, done_bytes, total_bytes);
	return !ctl_interrupted();
}

int etcd_snapshot_status(const struct ctl *ctl, const char *path)
{
	struct move_in_summary s;
	struct error why;

	if (move_in_inspect(&(struct move_in){.file = path, .progress = show_step}, &s, &why))
		return ctl_refuse("%s", why.text);
	progress_finish();
	const char *checksum = s.has_digest ? "ok" : "none";
	if (ctl->options->json)
		ctl_json_print_line(json_pack(
			"{s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:b, s:o, s:s}", "format", "etcd",
			"revision", ctl_json_u64(s.revision), "compact_revision",
			ctl_json_u64(s.compact_revision), "changes", ctl_json_u64(s.changes),
			"lease_count", ctl_json_u64(s.leases), "users", ctl_json_u64(s.users),
			"roles", ctl_json_u64(s.roles), "auth", s.auth_enabled, "size",
			ctl_json_u64(s.size), "checksum", checksum));
	else
		printf("format: etcd\nrevision: %" PRIu64 "\ncompact_revision: %" PRIu64
		       "\nchanges: %" PRIu64 "\nleases: %" PRIu64 "\nusers: %" PRIu32
		       "\nroles: %" PRIu32 "\nauth: %s\nsize: %" PRIu64 "\nchecksum: %s\n",
		       s.revision, s.compact_revision, s.changes, s.leases, s.users, s.roles,
		       s.auth_enabled ? "on" : "off", s.size, checksum);
	return CTL_DONE;
}

/* Imports the snapshot into the new data directory `data`, with its keys below `root`. */
static int restore(struct move_in *request, const char *root, const char *quota, const char *data,
		   struct restored *out)
{
	struct error why;

	if (quantity_size(quota, &request->quota) != 0)
		return ctl_misuse("%s%s: give a size, such as 16G%s", request->quota_option, quota,
				  quantity_size_advice(quota));
	request->root = span_of_string(root);
	request->progress = show_step;
	/* A limit on the size of files must not kill the process before it has cleaned up. */
	const sighandler_t before = signal(SIGXFSZ, SIG_IGN);
	const int error = move_in(request, data, out, &why);
	signal(SIGXFSZ, before);
	if (!error)
		progress_finish();
	else if (!ctl_interrupted())
		ctl_message("%s", why.text);
	return error ? CTL_REFUSED : CTL_DONE;
}

int etcd_snapshot_restore(const struct ctl *ctl, const char *path, const char *data,
			  const struct etcd_restore_options *o)
{
	char root[PATH_MAX];
	struct restored got;

	if (!o->etcd_root)
		return ctl_misuse("%s is a snapshot of etcd: give --etcd-root DIR, the directory "
				  "for its keys",
				  path);
	if (!etcd_root_resolve(o->etcd_root, "", root))
		return ctl_misuse("--etcd-root %s: " ETCD_ROOT_ADVICE, o->etcd_root);
	ctl_catch_interrupts();
	const int status = restore(&(struct move_in){.file = path, .quota_option = "--quota "},
				   root, o->quota ? o->quota : STORE_QUOTA_DEFAULT, data, &got);
	if (status != CTL_DONE && ctl_interrupted())
		ctl_message("interrupted");
	if (status != CTL_DONE)
		return status;
	ctl_print_restored(ctl, &got);
	if (o->quota)
		ctl_message(
			"note: give each node quota=%s, or it may compact history to make space",
			o->quota);
	return CTL_DONE;
}

int etcd_snapshot_restore_for(const char *path, const char *data, const char *mount_options,
			      const char *mountpoint)
{
	char value[PATH_MAX], root[PATH_MAX];

	/* Require etcd_root=: its default is the top of the mount, where any user could read
	 * keys. */
	if (!option_list_get(mount_options, "etcd", value) ||
	    !option_list_get(mount_options, "etcd_root", value))
		return ctl_misuse("%s is a snapshot of etcd: give -o "
				  "etcd=HOST:PORT,etcd_tls=DIR,etcd_root=DIR",
				  path);
	if (!etcd_root_resolve(value, mountpoint, root))
		return ctl_misuse("etcd_root=%s: " ETCD_ROOT_ADVICE, value);
	const bool has_quota = option_list_get(mount_options, "quota", value);
	return restore(&(struct move_in){.file = path, .quota_option = "-o quota="}, root,
		       has_quota ? value : STORE_QUOTA_DEFAULT, data, &(struct restored){0});
}

bool etcd_snapshot_detect(const char *path)
{
	return bolt_detect(path);
}
