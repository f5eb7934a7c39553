/* tallyctl unsaved restore: commits an unsaved file, if nobody has changed its path since.
 *
 * Any user can cause an entry, and root restores it later. So the commit goes by key, which follows
 * no symbolic link, and does only what the entry's writer could do now. */
#include "cmd/tallyctl/history/unsaved.h"

#include "base/clock.h"
#include "base/random.h"
#include "cmd/tallyctl/paste.h"
#include "cmd/tallyctl/question.h"
#include "cmd/tallyctl/service/node_config.h"
#include "cmd/tallyctl/tree/ids.h"
#include "cmd/tallyctl/tree/publish.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <sodium.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define GROUPS_MAX 1024
#define GID_NOBODY 65534u

const char *unsaved_mountpoint(const struct ctl *ctl)
{
	static struct node_config node;

	node_config_read(ctl->options->endpoints, &node);
	return node.mounted ? node.mountpoint : "";
}

/* Asks the kernel whether `uid` has the `rights` to a path in the mount, so that ACLs and all the
 * directories above it count. */
static bool user_may(const struct ctl *ctl, uint32_t uid, const char *key, int rights)
{
	const struct passwd *user = getpwuid(uid);
	const gid_t gid = user ? user->pw_gid : GID_NOBODY;
	gid_t groups[GROUPS_MAX];
	int count = GROUPS_MAX, status;

	if (!user || getgrouplist(user->pw_name, gid, groups, &count) < 0)
		count = 0;
	const char *mountpoint = unsaved_mountpoint(ctl);
	const pid_t child = fork();
	if (child == 0)
		_exit(chdir(mountpoint) || setgroups((size_t)count, groups) || setgid(gid) ||
		      setuid(uid) || access(key, rights));
	return child > 0 && waitpid(child, &status, 0) == child && status == 0;
}

/* Reads a key's attributes into *out, whose `mode` is 0 if the key is missing. */
static int get_key(struct ctl *ctl, const char *key, uint64_t revision, struct kv *out)
{
	const struct rpc_request r = {.type = REQUEST_GET,
				      .flags = REQUEST_KEYS_ONLY,
				      .key = span_of_string(key),
				      .rev = revision};
	struct client_call call = {.endpoint = CLIENT_ANY};
	const bool fails = ctl_call_quietly(ctl, &call, &r) != 0 ||
			   (call.response.error && call.response.error != -ENOENT &&
			    call.response.error != -EISDIR);
	const int status = fails ? ctl_report_failure(ctl, &call) : CTL_DONE;

	*out = !fails && call.response.kvs_count == 1 ? call.response.kvs[0] : (struct kv){0};
	if (call.response.error == -EISDIR)
		out->mode = S_IFDIR;
	client_call_done(&call);
	return status;
}

/* An entry from before the cluster went by names has numbers that may now be other accounts'. */
static bool ids_mean_the_same(const struct unsaved *u)
{
	return uid_to_local(u->writer) == u->local_writer && uid_to_local(u->uid) == u->local_uid &&
	       gid_to_local(u->gid) == u->local_gid;
}

/* Sets *obstacle to the reason why the entry can't replace what the listing `now` shows, if any. */
static int find_obstacle(struct ctl *ctl, const struct unsaved *u, const struct listing *now,
			 const char **obstacle)
{
	const char *slash = strrchr(u->key, '/');
	struct kv file, directory = {.mode = S_IFDIR};
	char parent[sizeof(u->key)] = ".";

	if (slash)
		snprintf(parent, sizeof(parent), "%.*s", (int)(slash - u->key), u->key);
	int status = get_key(ctl, u->key, now->revision, &file);
	if (status == CTL_DONE && slash)
		status = get_key(ctl, parent, now->revision, &directory);
	if (status != CTL_DONE)
		return status;
	const struct tree_entry *old = now->count > 0 ? &now->items[0].entry : NULL;
	/* The owner of a file may be writing it through a descriptor from before a chmod. */
	const int rights = !old ? W_OK | X_OK : old->uid == u->local_writer ? F_OK : W_OK;
	/* The conversion of owners also makes a new version, so it is named first. */
	if (!ids_mean_the_same(u))
		*obstacle = "the IDs of its owner, group or writer have changed since";
	else if (file.mod_revision != u->version || (old && !S_ISREG(old->mode)))
		*obstacle = "it has changed since";
	else if (!S_ISDIR(directory.mode))
		*obstacle = "its directory is gone: create that, and try again";
	else if (old && old->file != 0)
		*obstacle = "it has hard links";
	else if (u->local_writer != 0 && u->local_writer != geteuid() &&
		 !user_may(ctl, u->local_writer, old ? u->key : parent, rights))
		*obstacle = getpwuid(u->local_writer)
				    ? "the user who wrote it may not write there now"
				    : "the user who wrote it has no account here, and may not "
				      "write there without its groups";
	return CTL_DONE;
}

/* Commits the file. *obstacle is set if it has changed since the listing. */
static int commit(struct ctl *ctl, const struct unsaved *u, const struct listing *now,
		  struct writer *content, struct published *result, const char **obstacle)
{
	uint8_t digests[2 * TREE_DIGEST_BYTES] = {0};
	struct listing wanted = {0};
	const bool keeps_set_id = u->local_writer == 0 && !u->is_partial;
	const struct tree_entry entry = {.key = span_of_string(u->key),
					 .mode = S_IFREG |
						 (u->mode & (keeps_set_id ? 07777u : 01777u)),
					 .uid = u->local_uid,
					 .gid = u->local_gid,
					 .source = TREE_DIGESTS,
					 .size = content->size,
					 .mtime_ns = clock_wall_ns(),
					 .data = {digests, sizeof(digests)}};
	const struct publish_update update = {.path = entry.key,
					      .shared = now,
					      .wanted = &wanted,
					      .lease = random_nonzero(),
					      .read = publish_read_writer,
					      .ctx = content};
	bool stale = false;

	crypto_generichash(digests, TREE_DIGEST_BYTES, content->data, content->size, NULL, 0);
	tree_entry_encode(&wanted.bytes, &entry);
	int status = listing_index(&wanted);
	if (status == CTL_DONE)
		status = publish_if_unchanged(ctl, &update, result, &stale);
	listing_free(&wanted);
	if (stale)
		*obstacle = "it has changed since";
	/* The commit skips a key with a lease, and has said so. */
	return status == CTL_DONE && result->outcome.leased > 0 ? CTL_REFUSED : status;
}

int unsaved_restore(struct ctl *ctl, const struct unsaved *u, const char *path,
		    struct writer *content, uint64_t *revision)
{
	struct published result = {0};
	struct listing now = {0};
	const char *obstacle = NULL;
	int status = ids_fetch(ctl);

	if (status == CTL_DONE && u->is_partial) {
		ctl_message("warning: %.300s may be partial, because its writer had not finished",
			    u->key);
		status = question_ask(ctl, "Restore it anyway?");
	}
	if (status == CTL_DONE)
		status = listing_fetch_now(ctl, span_of_string(u->key), &now);
	if (status == CTL_DONE)
		status = find_obstacle(ctl, u, &now, &obstacle);
	if (status == CTL_DONE && !obstacle)
		status = commit(ctl, u, &now, content, &result, &obstacle);
	listing_free(&now);
	if (obstacle)
		return ctl_refuse("%.300s is not restored, because %s; see `tallyctl unsaved diff "
				  "%s%s`, or take what you need from %s",
				  u->key, obstacle, u->id, paste_node(), path);
	if (status == CTL_DONE)
		*revision = result.revision;
	return status;
}
