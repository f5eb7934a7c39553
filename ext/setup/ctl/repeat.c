/* Handles `init` or `join` on a node that is already set up. It refuses arguments that can't
 * change, and applies new options by a restart, which is rolled back if they don't work. s->given
 * has the arguments, and s->moves is true if the member's address changes. */
#include "base/shell_word.h"
#include "cmd/lib/cluster_option.h"
#include "ext/mirror/ctl/mirror_poll.h"
#include "cmd/tallyctl/service/service.h"
#include "ext/setup/ctl/new_mount.h"
#include "ext/setup/ctl/setup.h"

#include <libmount.h>
#include <stdio.h>
#include <string.h>

/* Keeps the mount across a restart. The service gives it too (cmd/packaging/system). */
#define SERVICE_OPTIONS "keep_mount=30s"

static int refuse_change(const struct setup *s, const char *what, const char *current,
			 const char *given)
{
	return ctl_refuse("this node is set up with %s %s, which can't be changed to %s: run "
			  "`tallyctl leave --endpoints %s` first",
			  what, current, given, shell_word(s->config.data).text);
}

/* Refuses a path argument that differs from the configured path `current`. `given` may be NULL. */
static int check_same_path(const struct setup *s, const char *what, const char *current,
			   const char *given)
{
	char path[PATH_MAX];
	const int status = given ? setup_path(s, given, path) : CTL_DONE;

	if (status != CTL_DONE || !given || strcmp(path, current) == 0)
		return status;
	return refuse_change(s, what, current[0] ? current : "(none)", path);
}

/* Applies --name. A mirror can be renamed, but a member can't, because its name is its identity. A
 * mirror in a container (--foreground) saves its name, so as not to take each new host name. */
static int merge_name(struct setup *s)
{
	const char *given = s->given->name;
	char name[PATH_MAX] = "", option[STORE_NAME_MAX + 8];

	if (!option_list_get(s->config.options, "name", name))
		store_read_name(s->config.data, name);
	snprintf(s->who.name, sizeof(s->who.name), "%.*s", STORE_NAME_MAX - 1, name);
	if (!setup_is_mirror(s))
		return given && name[0] && strcmp(given, name) != 0
			       ? refuse_change(s, "the name", name, given)
			       : CTL_DONE;
	if (given && strcmp(given, name) != 0 && !cluster_option_new_name(given))
		return ctl_misuse(CLUSTER_NAME_RULE ": give another --name", given);
	snprintf(option, sizeof(option), "name=%s", given ? given : s->who.name);
	if (given || (setup_in_foreground(s) && name[0]))
		option_list_merge(s->config.options, option);
	return CTL_DONE;
}

/* Returns true if /etc/fstab mounts this path. Paths are compared as strings, because resolving one
 * could wait for the mount. */
static bool is_in_fstab(const char *mountpoint)
{
	struct libmnt_table *table = mnt_new_table_from_file(mnt_get_fstab_path());
	struct libmnt_iter *iter = mnt_new_iter(MNT_ITER_FORWARD);
	struct libmnt_fs *entry;
	bool found = false;

	while (table && iter && !found && mnt_table_next_fs(table, iter, &entry) == 0)
		found = mnt_fs_streq_target(entry, mountpoint) &&
			mnt_fs_match_fstype(entry, "tallyfs,fuse.tallyfs");
	mnt_free_iter(iter);
	mnt_unref_table(table);
	return found;
}

/* Refuses arguments that can't change, and merges the others into s->config, without saving it. */
int setup_merge(struct setup *s, const char *mountpoint)
{
	const struct service_conf before = s->config;
	const bool unmounted =
		s->given->witness || option_list_has(s->given->mount_options, "nomount");
	int status = setup_check_options(s, setup_is_mirror(s) ? SETUP_MIRROR : SETUP_MEMBER);

	if (status == CTL_DONE)
		status = check_same_path(s, "the data directory", before.data, s->given->data);
	if (status == CTL_DONE)
		status = check_same_path(s, "the mount point", before.mountpoint, mountpoint);
	if (status == CTL_DONE && unmounted && before.mountpoint[0])
		status = refuse_change(s, "the mount point", before.mountpoint, "none");
	if (status == CTL_DONE)
		status = merge_name(s);
	if (status != CTL_DONE)
		return status;
	option_list_merge(s->config.options, s->given->mount_options);
	s->unsaved = strcmp(before.options, s->config.options) != 0;
	/* The next boot would undo the change, even of an option such as history=off. */
	if (s->unsaved && is_in_fstab(s->config.mountpoint))
		return ctl_refuse("%s is mounted from /etc/fstab: change its options there, and "
				  "then unmount it and mount it again",
				  s->config.mountpoint);
	return s->unsaved ? daemon_check_options(&s->config) : CTL_DONE;
}

/* Returns true if the node is in touch with its cluster. */
static bool node_works(struct setup *s)
{
	struct mirror_poll now = {0};

	if (setup_connect(s) != CTL_DONE)
		return false;
	if (!setup_is_mirror(s))
		return setup_member_serves(s);
	mirror_poll_once(&s->ctl, &now);
	return now.follows;
}

/* Returns true if this member of a pair is working without its partner. */
static bool node_is_alone(struct setup *s)
{
	struct overview v;

	return ctl_overview(&s->ctl, &v) && overview_self(&v)->report.alone;
}

/* Returns true if the command only sets options of a voter that runs, but has no quorum. */
static bool sets_options_in_outage(struct setup *s)
{
	const struct ctl_setup_options *o = s->given;
	struct overview v;

	if (!o->mount_options[0] || o->like || o->replace || s->moves || setup_is_mirror(s) ||
	    option_list_has(s->config.options, SETUP_UNFINISHED) || !daemon_runs(s->config.data) ||
	    node_works(s) || !ctl_overview(&s->ctl, &v))
		return false;
	const enum health_code health = overview_self(&v)->report.health_code;
	return overview_self(&v)->voter &&
	       (health == HEALTH_NO_LEADER || health == HEALTH_STALE_READS ||
		health == HEALTH_COMMITS_STALLED);
}

/* Waits until the restarted node serves reads and, if it is a mirror, follows the cluster. */
static int await_working(struct setup *s)
{
	struct mirror_poll now = {.health = "it does not answer"};
	const int status = setup_await_readable(s);

	if (status != CTL_DONE || !setup_is_mirror(s) ||
	    mirror_poll_until_following(&s->ctl, NULL, &now))
		return status;
	if (!ctl_interrupted())
		ctl_message("with the new options, the mirror does not follow the cluster: %s",
			    now.health);
	return CTL_REFUSED;
}

/* Returns `config` with all the options that its daemon gets. */
static struct service_conf effective_config(const struct service_conf *config, bool by_service)
{
	struct service_conf all = *config;

	snprintf(all.options, sizeof(all.options), "%s", by_service ? SERVICE_OPTIONS : "");
	option_list_append(all.options, config->options, strlen(config->options));
	return all;
}

/* Asks first if the restart of the running daemon will replace its mount. */
static int confirm_new_mount(struct setup *s, bool was_by_service, bool by_service)
{
	struct service_conf saved = s->config;

	if (!s->config.mountpoint[0] || service_conf_read(&saved) != 0)
		return CTL_DONE;
	return new_mount_confirm(&s->ctl, s->config.mountpoint,
				 effective_config(&saved, was_by_service).options,
				 effective_config(&s->config, by_service).options);
}

/* Starts the daemon with the new configuration, and saves that on success. If the node `worked`
 * before, it must work again. systemd is bypassed, as it would hide an error and retry forever. */
static int try_config(struct setup *s, bool by_service, bool worked)
{
	const struct service_conf trial = effective_config(&s->config, by_service);
	int status = daemon_launch(&trial);

	if (status == CTL_DONE && worked)
		status = await_working(s);
	return status == CTL_DONE ? setup_save(s) : status;
}

/* Stops the daemon that try_config started, and starts one from the saved configuration. */
static int start_saved(struct setup *s, bool by_service)
{
	const int status = daemon_stop_for_restart(s->config.data);

	if (status != CTL_DONE || service_conf_read(&s->config) != 0)
		return CTL_REFUSED;
	return by_service ? service_enable(&s->config) : daemon_launch(&s->config);
}

/* Restarts the node with its new options or address. If that fails, a node that was running is
 * started again with its saved configuration. */
static int restart(struct setup *s)
{
	const char *data = s->config.data;
	const bool was_running = daemon_runs(data),
		   in_foreground = was_running && !daemon_is_detached(data);
	const bool by_service =
		in_foreground ? service_possible(&s->config) : setup_wants_service(s);

	if (in_foreground && !by_service)
		return ctl_refuse("the daemon of %s runs in the foreground, so this command can't "
				  "restart it: start that daemon with the new arguments",
				  data);
	const bool worked = was_running && !s->in_outage && node_works(s);
	if (ctl_interrupted())
		return CTL_REFUSED;
	/* A new address is allowed, because the partner may need it to return. */
	if (worked && !s->moves && node_is_alone(s))
		return ctl_refuse("%s works alone, and would wait for its partner after a restart: "
				  "change its options when both vote",
				  s->who.name);
	if (was_running && confirm_new_mount(s, in_foreground, by_service) != CTL_DONE)
		return CTL_REFUSED;
	/* Change the address while the node still runs, because the quorum may need its vote. */
	s->announced = s->moves && worked && setup_move_running(s);
	/* A signal must not leave the node stopped. Each remaining step has a time limit. */
	ctl_defer_interrupts();
	if (by_service)
		service_stop(&s->config);
	int status = daemon_stop_for_restart(data);
	if (status == CTL_DONE && s->moves)
		status = setup_move_stopped(s);
	if (status == CTL_DONE)
		status = try_config(s, by_service, worked);
	if (status == CTL_DONE && by_service)
		status = start_saved(s, by_service);
	else if (status != CTL_DONE && !was_running)
		daemon_stop_for_restart(data);
	else if (status != CTL_DONE && start_saved(s, by_service) == CTL_DONE)
		ctl_message("the node was restarted with its earlier options");
	ctl_resume_interrupts();
	return status;
}

/* Applies new options or a new address by a restart. With --foreground, the start comes later. */
int setup_repeat(struct setup *s, const char *mountpoint)
{
	int status = setup_merge(s, mountpoint);

	if (status == CTL_DONE && !setup_is_mirror(s))
		status = setup_choose_move(s);
	if (status == CTL_DONE && setup_in_foreground(s)) {
		status = setup_take_over(s);
		return status == CTL_DONE && s->moves ? setup_move_stopped(s) : status;
	}
	s->in_outage = status == CTL_DONE && sets_options_in_outage(s);
	if (s->in_outage && !s->unsaved)
		ctl_print_step(&s->ctl, "The node already uses these options, and has no quorum.");
	if (status != CTL_DONE || (!s->unsaved && !s->moves))
		return status;
	/* A node that has no data yet starts later, with the checks of a first start. */
	char name[STORE_NAME_MAX];
	const bool was_running = daemon_runs(s->config.data);
	status = was_running || store_read_name(s->config.data, name) ? restart(s) : setup_save(s);
	if (status == CTL_DONE && !was_running)
		s->in_outage = sets_options_in_outage(s);
	if (status == CTL_DONE)
		ctl_print_step(&s->ctl, "The node now uses the new configuration.%s",
			       s->in_outage ? " It had no quorum before; see tallyctl status."
					    : "");
	return status;
}
