/* Installs and starts a new node for `init` and `join`, and reverts that after a failure. DATA is
 * the node's data directory. With --foreground (containers), this process becomes the daemon, and a
 * child (is_child) finishes the set-up. s->given has the user's arguments. SETUP_UNFINISHED is a
 * mount option that marks an `init` until it has finished. */
#include "ext/setup/ctl/setup.h"

#include "base/clock.h"
#include "base/dir_sync.h"
#include "base/error.h"
#include "base/path_trust.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "ext/keep_mount/keeper.h"
#include "ext/mirror/ctl/mirror_poll.h"
#include "ext/adopt/copy_service.h"
#include "ext/setup/ctl/data.h"
#include "ext/setup/ctl/join_progress.h"
#include "cmd/tallyctl/progress.h"
#include "ext/setup/ctl/etckeeper.h"
#include "cmd/tallyctl/service/service.h"
#include "store/datadir.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define RETRY_MS 20
#define STALLED_RETRY_MS 1000
/* The set-up fails if the new node serves no reads, and has made no progress for this many times
 * --timeout. */
#define STALL_TIMEOUTS 4
#define KEPT_TRIES 1000

/* Runs a check, as of base/path_trust.h, on `path`, unless it is missing, and prints a refusal. */
static int check_trust(int (*check)(const char *path, struct error *why), const char *path)
{
	struct error why;
	int error = path[0] ? check(path, &why) : 0;

	if (!error || error == -ENOENT)
		return CTL_DONE;
	return ctl_refuse("%s", why.text);
}

/* Chooses the configuration directory: --config, or else DATA/config if it exists, or else
 * /etc/tallyfs. With --foreground, a node not yet configured in /etc/tallyfs gets DATA/config. */
static int choose_config_dir(struct setup *s)
{
	const char *given = s->given->config, *dir = given ? given : SERVICE_CONF_DIR;
	const char *data = s->given->data ? s->given->data : SETUP_DATA_DEFAULT;
	struct service_conf host = {.dir = SERVICE_CONF_DIR};
	char inside[DATADIR_PATH_BYTES], real[PATH_MAX];

	datadir_path(data, DATADIR_CONFIG, inside);
	if (given ? strcmp(given, inside) != 0
		  : !setup_in_foreground(s) && !datadir_has(data, DATADIR_CONFIG))
		return setup_path(s, dir, s->config.dir);
	int status = setup_path(s, data, real);
	if (status != CTL_DONE)
		return status;
	if (!given && !datadir_has(real, DATADIR_CONFIG) &&
	    service_conf_find(&host, service_conf_has_data, s->given->data ? real : NULL))
		return setup_path(s, dir, s->config.dir);
	/* Restrict DATA's mode: a volume may be open to all users, even again at each start. */
	if (data_is_used(real) == 0 || datadir_has(real, DATADIR_CONFIG))
		status = check_trust(datadir_protect, real);
	return status == CTL_DONE ? setup_path(s, inside, s->config.dir) : status;
}

int setup_begin(struct setup *s, const struct ctl *ctl)
{
	*s = (struct setup){.ctl = *ctl, .options = *ctl->options};
	s->ctl.options = &s->options;
	s->given = &setup_options;
	s->options.endpoints = s->config.data;
	ctl_catch_interrupts();
	signal(SIGPIPE, SIG_IGN);
	int status = setup_read_environment(s->given);
	setup_clear_environment();
	if (status == CTL_DONE)
		status = choose_config_dir(s);
	/* Otherwise the first symptom would be an existing node's unreadable key file. */
	if (status == CTL_DONE && !setup_in_foreground(s) && access(s->config.dir, W_OK) != 0 &&
	    errno == EACCES)
		status = ctl_refuse("%s needs root to write to %s", s->options.args[0],
				    s->config.dir);
	if (status == CTL_DONE)
		status = check_trust(path_trust_content, s->config.dir);
	return status == CTL_DONE ? check_trust(service_conf_check, s->config.dir) : status;
}

int setup_end(struct setup *s, int status)
{
	if (status == CTL_DONE && s->given->config)
		data_note_config(&s->config);
	if (status != CTL_DONE && ctl_interrupted())
		ctl_message("interrupted");
	client_close(s->ctl.client);
	while (s->made_count > 0)
		free(s->made[--s->made_count]);
	return status;
}

/* Creates a directory and its parents, and records them for setup_undo. */
static int make_directory(struct setup *s, const char *path, mode_t mode)
{
	char part[PATH_MAX];

	for (size_t size = 1; size <= strlen(path); size++) {
		if (path[size] != '/' && path[size] != '\0')
			continue;
		snprintf(part, sizeof(part), "%.*s", (int)size, path);
		if (access(part, F_OK) == 0)
			continue;
		if (mkdir(part, path[size] ? 0755 : mode) != 0 && errno != EEXIST)
			return ctl_refuse("cannot create %s: %s%s", part, strerror(errno),
					  errno == EACCES ? "; run this command as root" : "");
		dir_sync_parent(part);
		if (s->made_count < SETUP_MADE_MAX && (s->made[s->made_count] = strdup(part)))
			s->made_count++;
	}
	/* In a sticky directory, another user may have created `path` or a parent first. */
	return check_trust(path_trust_parents, path);
}

/* Files that are already in the mount point move to MOUNTPOINT.local, or to MOUNTPOINT.local.N if
 * that name is taken. */
int setup_name_kept(const struct setup *s, char out[PATH_MAX + 32])
{
	const char *at = s->config.mountpoint;
	int found = setup_dir_has_files(at);

	out[0] = '\0';
	/* An empty mount point has no files to move aside. Nor has a dead FUSE mount (ENOTCONN),
	 * which the daemon detaches itself. */
	if (found == 0 || found == -ENOTCONN)
		return CTL_DONE;
	for (int i = 1; found > 0 && i <= KEPT_TRIES; i++) {
		snprintf(out, PATH_MAX + 32, i == 1 ? "%s.local" : "%s.local.%d", at, i);
		if (access(out, F_OK) != 0)
			return CTL_DONE;
	}
	return ctl_refuse("%s: %s", found < 0 ? at : out, strerror(found < 0 ? -found : EEXIST));
}

/* Renames a mount point that has files, which the mount would hide, and sets s->kept. */
static int move_local_files_aside(struct setup *s)
{
	char kept[sizeof(s->kept)];
	int status = setup_name_kept(s, kept);

	if (status != CTL_DONE || !kept[0] ||
	    (status = check_trust(path_trust_parents, s->config.mountpoint)) != CTL_DONE)
		return status;
	if (rename(s->config.mountpoint, kept) != 0)
		return ctl_refuse(
			"%s: cannot move its files aside: %s", s->config.mountpoint,
			errno == EBUSY ? "it is a volume; empty it, or mount on a directory in it"
				       : strerror(errno));
	memcpy(s->kept, kept, sizeof(kept));
	return CTL_DONE;
}

/* Builds the mount options from the node's `own`, the cluster's (`inherited`), and the user's. */
static void compose_options(struct setup *s, const char *own, const char *inherited)
{
	const char *given = s->given->mount_options;
	char *list = s->config.options, key_file[NODE_FILE_BYTES];

	snprintf(list, NODE_OPTIONS_BYTES, "name=%s,secret=%s", s->who.name,
		 service_conf_path(&s->config, "key", key_file));
	/* A mirror takes its host's name at each start, so that a clone gets a name of its own. A
	 * container keeps its first name. */
	if (!s->given->name && !setup_in_foreground(s) &&
	    (option_list_has(own, "mirror") || option_list_has(given, "mirror")))
		option_list_remove(list, "name");
	option_list_append(list, own, strlen(own));
	for (struct option_item o; option_list_take(&inherited, &o);) {
		/* The daemon refuses etcd_root= without etcd=. */
		bool applies = strcmp(o.name, "etcd_root") != 0 || option_list_has(given, "etcd");
		if (applies && !option_list_has(given, o.name))
			option_list_append(list, o.text.data, o.text.size);
	}
	option_list_append(list, given, strlen(given));
}

/* Returns a number that rises while the node catches up. Also sets `health` and s->removed. */
static uint64_t node_progress(struct setup *s, char health[STORE_HEALTH_BYTES])
{
	struct overview v;

	for (unsigned i = 0, count = ctl_overview(&s->ctl, &v) ? v.count : 0; i < count; i++) {
		const struct member_report *r = &v.members[i].report;
		if (strcmp(v.members[i].who.name, v.node) != 0)
			continue;
		memcpy(health, r->health, STORE_HEALTH_BYTES);
		s->removed = (!s->launched || s->is_child) && r->health_code == HEALTH_REMOVED;
		return r->applied_index + r->snapshot_taken_bytes;
	}
	return 0;
}

bool setup_is_mirror(const struct setup *s)
{
	return option_list_has(s->config.options, "mirror");
}

/* Returns true if the node can be read. Otherwise copies its health, and sets *progress to a number
 * that rises while the node catches up. */
static bool node_serves(struct setup *s, uint64_t *progress, char health[STORE_HEALTH_BYTES])
{
	struct mirror_poll mirror = {0};

	if (!setup_is_mirror(s)) {
		const bool serves = setup_member_serves(s);
		*progress = serves || ctl_interrupted() ? 0 : node_progress(s, health);
		return serves;
	}
	mirror_poll_once(&s->ctl, &mirror);
	if (mirror.health[0])
		memcpy(health, mirror.health, STORE_HEALTH_BYTES);
	*progress = mirror.received_bytes;
	return mirror.has_copy && mirror.mount_id != PROTOCOL_UNMOUNTED;
}

/* Polls until the node can be read. Fails if it stops making progress, or has been removed. */
static int await_readable(struct setup *s, struct join_progress *bar)
{
	char health[STORE_HEALTH_BYTES] = "it does not answer";
	int64_t progressed_ns = clock_mono_ns();
	uint64_t progress = 0;

	s->removed = false;
	if (setup_connect(s) != CTL_DONE)
		return CTL_REFUSED;
	/* With --foreground there is no time limit: the child exits with the daemon. */
	for (bool stalled = false; !stalled || s->is_child;) {
		uint64_t new_progress;
		if (node_serves(s, &new_progress, health) || ctl_interrupted())
			return ctl_interrupted() ? CTL_REFUSED : CTL_DONE;
		if (s->removed)
			return CTL_REFUSED;
		progressed_ns = new_progress != progress ? clock_mono_ns() : progressed_ns;
		progress = new_progress;
		join_progress_poll(bar);
		ctl_pause(stalled ? STALLED_RETRY_MS : RETRY_MS);
		stalled = clock_mono_ns() - progressed_ns >= STALL_TIMEOUTS * s->options.timeout_ns;
	}
	return ctl_give_up("the node in %s cannot be read: %s", s->config.data, health);
}

/* Waits until the node can be read, and completes the progress bar, if there is one. */
static int await_and_finish(struct setup *s, struct join_progress *bar)
{
	const int status = await_readable(s, bar);

	if (status == CTL_DONE)
		progress_finish();
	progress_break();
	return status;
}

int setup_await_readable(struct setup *s)
{
	return await_and_finish(s,
				&(struct join_progress){&s->options, .mirror = setup_is_mirror(s)});
}

/* Writes the configuration with a new secret, or only replaces it if `secret` is NULL. */
static int write_config(struct setup *s, const struct span *secret)
{
	struct service_conf saved = s->config;

	/* `existing` keeps a node with an empty DATA from founding a new cluster. Only an
	 * unfinished `init` omits it; later, an empty DATA means a lost disk. */
	if (!option_list_has(saved.options, SETUP_UNFINISHED) && !setup_is_mirror(s))
		option_list_merge(saved.options, "existing");
	int error = secret ? service_conf_create(&saved, *secret) : service_conf_replace(&saved);
	s->configured |= secret && !error;
	s->changed |= !error;
	s->unsaved = error != 0;
	if (error)
		ctl_message("cannot write to %s: %s%s", s->config.dir, strerror(-error),
			    error == -EACCES ? "; run this command as root" : "");
	return error ? CTL_REFUSED : CTL_DONE;
}

int setup_save(struct setup *s)
{
	return write_config(s, NULL);
}

int setup_finish(struct setup *s)
{
	option_list_remove(s->config.options, SETUP_UNFINISHED);
	return write_config(s, NULL);
}

/* Changes DATA's owner to root if the caller of sudo(8) has created it. A service runs without
 * sudo, so its daemon would refuse that DATA. */
static int claim_data(const char *data)
{
	struct stat st;

	if (geteuid() != 0 || !getenv("SUDO_UID") || stat(data, &st) != 0 || st.st_uid == 0 ||
	    chown(data, 0, (gid_t)-1) == 0)
		return CTL_DONE;
	return ctl_refuse("cannot chown %s to root (%s): give another --data", data,
			  strerror(errno));
}

/* Becomes the daemon. The child then applies the changes that had to wait for its start. */
static int start_in_foreground(struct setup *s)
{
	int status = setup_become_daemon(s);

	if (status == CTL_DONE && s->unsaved)
		status = setup_save(s);
	return status == CTL_DONE && s->moves ? setup_move_late(s) : status;
}

int setup_start(struct setup *s)
{
	const struct service_conf *c = &s->config;
	int status = make_directory(s, c->data, 0700);

	if (status == CTL_DONE)
		status = check_trust(datadir_protect, c->data);
	if (status == CTL_DONE)
		status = claim_data(c->data);
	if (status == CTL_DONE && s->given->from) {
		status = data_restore(s->given->from, c);
		s->launched = status == CTL_DONE;
	}
	if (status == CTL_DONE && c->mountpoint[0])
		status = move_local_files_aside(s);
	if (status == CTL_DONE)
		status = make_directory(s, c->mountpoint, 0755);
	if (status != CTL_DONE)
		return status;
	setup_guard_mountpoint(s);
	/* The first start is never left to systemd, which would hide an error and retry forever. */
	s->launched = s->changed = true;
	struct join_progress bar = {&s->options, .mirror = setup_is_mirror(s)};
	status = setup_in_foreground(s) ? start_in_foreground(s)
					: daemon_launch_polling(c, join_progress_poll, &bar);
	return status == CTL_DONE ? await_and_finish(s, &bar) : status;
}

int setup_install(struct setup *s, struct span secret, const char *own, const char *inherited)
{
	compose_options(s, own, inherited);
	/* Check the options now, because nothing is undone once this process is the daemon. */
	int status = setup_in_foreground(s) ? daemon_check_options(&s->config) : CTL_DONE;

	if (status == CTL_DONE && path_below(s->config.data, s->config.dir))
		status = make_directory(s, s->config.data, 0700);
	if (status == CTL_DONE)
		status = make_directory(s, s->config.dir, 0755);
	return status == CTL_DONE ? write_config(s, &secret) : status;
}

/* Empties the node's data directory by moving it aside. A directory that holds only the lock file
 * of a failed start is simply cleared. */
static int clear_data(struct setup *s)
{
	const char *data = s->config.data;
	char path[DATA_ASIDE_BYTES];

	snprintf(path, sizeof(path), "%s/lock", data);
	unlink(path);
	if (data_is_used(data) == 0)
		return CTL_DONE;
	int error = data_set_aside(data, path);
	if (error)
		ctl_message("cannot move %s aside (%s): empty it, and run this command again", data,
			    strerror(-error));
	else
		ctl_print_step(&s->ctl, "This node's earlier data is now in %s.", path);
	return error ? CTL_REFUSED : CTL_DONE;
}

/* Sets any old data aside, and rewrites the configuration with the new option `cluster`. */
int setup_reinstall(struct setup *s, const char *cluster)
{
	int status = clear_data(s);

	option_list_remove(s->config.options, "cluster");
	option_list_remove(s->config.options, "existing");
	option_list_remove(s->config.options, SETUP_UNFINISHED);
	option_list_append(s->config.options, cluster, strlen(cluster));
	return status == CTL_DONE ? write_config(s, NULL) : status;
}

bool setup_wants_service(const struct setup *s)
{
	return !s->options.no_service && !s->options.foreground && service_possible(&s->config);
}

/* Stops the daemon that this command launched, and has systemd run it instead, if wanted. */
static int hand_to_service(struct setup *s)
{
	if (!setup_wants_service(s))
		return ctl_interrupted() ? CTL_REFUSED : CTL_DONE;
	int status = daemon_terminate(s->config.data);
	s->enabled = status == CTL_DONE;
	if (status == CTL_DONE)
		status = service_enable(&s->config);
	return status == CTL_DONE ? setup_await_readable(s) : status;
}

/* Keeps etckeeper from committing the mount. A failure is only a warning: the node works. */
static void hide_from_etckeeper(const struct setup *s)
{
	const char *name = path_below(ETCKEEPER_DIR, s->config.mountpoint);

	if (!name || !*name)
		return;
	if (!etckeeper_ignores(ETCKEEPER_DIR, name)) {
		const int error = etckeeper_ignore(ETCKEEPER_DIR, name);
		if (!error)
			ctl_print_step(&s->ctl,
				       "Added /%s to /etc/.gitignore, so that etckeeper leaves the "
				       "mount alone.",
				       name);
		else if (error != -ENOENT)
			ctl_message("warning: cannot add /%s to /etc/.gitignore (%s); add that "
				    "line yourself",
				    name, strerror(-error));
	}
	if (etckeeper_tracks(ETCKEEPER_DIR, name))
		ctl_message("warning: git in /etc already tracks files in %s; run `tallyctl "
			    "doctor` for the fix",
			    s->config.mountpoint);
}

/* Lists existing copies with the node, hands it over to systemd, and hides it from etckeeper. */
int setup_enable(struct setup *s)
{
	copy_service_register_all(s->config.data);
	const int status = hand_to_service(s);

	if (status == CTL_DONE)
		hide_from_etckeeper(s);
	return status;
}

int setup_ensure_running(struct setup *s)
{
	int status = CTL_DONE;

	if (setup_in_foreground(s) && !s->is_child) {
		/* A new container may lack the mount point. An existing mount would block. */
		if (!setup_is_in_tallyfs(s->config.mountpoint))
			status = make_directory(s, s->config.mountpoint, 0755);
		if (status != CTL_DONE)
			return status;
		setup_guard_mountpoint(s);
		return start_in_foreground(s);
	}
	const bool starts = !daemon_runs(s->config.data);
	s->changed |= starts;
	s->restarted |= starts;
	setup_guard_mountpoint(s);
	if (starts)
		status = setup_wants_service(s) ? service_enable(&s->config)
						: daemon_launch(&s->config);
	return status == CTL_DONE ? setup_connect(s) : status;
}

int setup_resume(struct setup *s)
{
	int status = setup_ensure_running(s);

	return status == CTL_DONE ? setup_await_readable(s) : status;
}

void setup_undo(struct setup *s)
{
	if (s->is_child)
		return;
	if (s->enabled)
		service_disable(&s->config);
	if (s->launched && daemon_terminate(s->config.data) != CTL_DONE)
		return;
	/* DATA was empty before, so it holds only what the new node has written. */
	if (s->launched)
		data_delete(s->config.data);
	if (s->configured)
		service_conf_delete(&s->config);
	if (s->guarded)
		setup_release_mountpoint(s->config.mountpoint);
	for (unsigned i = s->made_count; i-- > 0;)
		rmdir(s->made[i]);
	if (s->kept[0] && rename(s->kept, s->config.mountpoint) != 0)
		ctl_message("the files of %s are now in %s", s->config.mountpoint, s->kept);
}

/* Stops the daemon, and first its keeper, so that the mount is not held open. */
int daemon_terminate(const char *data)
{
	if (daemon_check_reachable(data) != CTL_DONE)
		return CTL_REFUSED;
	keeper_end(data);
	return daemon_stop_for_restart(data);
}
