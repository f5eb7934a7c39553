/* The defaults of a new node, and the checks that come before anything is changed. `s->given` has
 * the user's arguments, and `member` is the HOST:PORT of a member to join, or NULL. */
#include "base/error.h"
#include "base/host_port.h"
#include "base/listen_port.h"
#include "base/path_trust.h"
#include "base/shell_word.h"
#include "cmd/tallyctl/locate/outside.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/lib/cluster_option.h"
#include "cmd/tallyctl/locate/path_walk.h"
#include "ext/setup/ctl/data.h"
#include "ext/setup/ctl/own_address.h"
#include "ext/setup/ctl/setup.h"
#include "cmd/tallyctl/locate/outside.h"
#include "fs/fs.h"
#include "store/datadir.h"

#include <dirent.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* These addresses are reserved for documentation, so only a default route leads to them. */
#define FAR_IPV4 "203.0.113.1:9"
#define FAR_IPV6 "[2001:db8:ffff::1]:9"
/* A member that does not get the default client port takes a fallback port from this range. By
 * default, Linux uses none of these ports for outgoing connections. */
#define FALLBACK_PORT_FIRST 61000u
#define FALLBACK_PORTS 4500u
#define FALLBACK_TRIES 100u

/* Makes `path` absolute. Refuses one that another user can redirect, or that can't be saved. */
int setup_path(const struct setup *s, const char *path, char out[PATH_MAX])
{
	struct mount_table mounts;
	struct error why;

	if (outside_refuse_dash(path))
		return CTL_USAGE;
	mount_table_read(&mounts);
	int error = *path ? path_walk(&mounts, path, s->options.timeout_ns, LINKS_TRUSTED, out)
			  : -ENOENT;
	mount_table_free(&mounts);
	if (error == -EPERM)
		return ctl_refuse("%s goes through a symlink of another user: give the real path",
				  path);
	if (!error && path_trust_parents(out, &why) != 0)
		return ctl_refuse("%s", why.text);
	if (!error && !strpbrk(out, "',\n"))
		return CTL_DONE;
	return ctl_misuse("%s: %s", path,
			  error ? strerror(-error)
				: "choose a path without commas, quotes or newlines");
}

/* Finds the first address of a network interface, for a machine without a default route. */
static bool interface_address(int family, char out[HOST_PORT_NUMERIC_BYTES])
{
	struct ifaddrs *all = NULL;
	char host[HOST_PORT_NUMERIC_BYTES];
	bool found = false;

	if (getifaddrs(&all) != 0)
		return false;
	for (const struct ifaddrs *i = all; i && !found; i = i->ifa_next)
		found = i->ifa_addr && i->ifa_addr->sa_family == family &&
			(i->ifa_flags & (IFF_UP | IFF_LOOPBACK)) == IFF_UP &&
			getnameinfo(i->ifa_addr,
				    family == AF_INET ? sizeof(struct sockaddr_in)
						      : sizeof(struct sockaddr_in6),
				    host, sizeof(host), NULL, 0, NI_NUMERICHOST) == 0 &&
			!strchr(host, '%') &&
			host_port_format(host, HOST_PORT_MEMBER, out, HOST_PORT_NUMERIC_BYTES) == 0;
	freeifaddrs(all);
	return found;
}

/* Picks the source address of the default route, or else of the route to `member`, or else of any
 * interface. A joining machine prefers the address family of `member`. */
static bool default_address(const char *member, char out[HOST_PORT_NUMERIC_BYTES])
{
	char to[HOST_PORT_NUMERIC_BYTES];

	if (member && host_port_resolve(member, to) == 0 &&
	    (host_port_source(to[0] == '[' ? FAR_IPV6 : FAR_IPV4, HOST_PORT_MEMBER, out) ||
	     host_port_source(to, HOST_PORT_MEMBER, out)))
		return true;
	return host_port_source(FAR_IPV4, HOST_PORT_MEMBER, out) ||
	       host_port_source(FAR_IPV6, HOST_PORT_MEMBER, out) ||
	       interface_address(AF_INET, out) || interface_address(AF_INET6, out);
}

void setup_choose_listen(struct setup *s, const char *options)
{
	char listen[PATH_MAX];

	/* listen=:PORT takes its host from the node's address. */
	if (!option_list_get(options, "listen", listen) ||
	    (host_port_parse(listen, HOST_PORT_MEMBER, s->listen, sizeof(s->listen)) != 0 &&
	     host_port_join(s->who.address, listen, s->listen, sizeof(s->listen)) != 0))
		snprintf(s->listen, sizeof(s->listen), "%s", s->who.address);
}

int setup_choose_address(struct setup *s, const char *member)
{
	const char *given = s->given->address;
	char *address = s->who.address;

	if (!given && !default_address(member, address))
		return ctl_refuse("this machine has no network address: give --address");
	if (!given && own_address_choose(address) != CTL_DONE)
		return CTL_REFUSED;
	if (given && (host_port_parse(given, HOST_PORT_MEMBER, address, sizeof(s->who.address)) ||
		      address[0] == '*' || !strncmp(address, "0.0.0.0:", 8) ||
		      !strncmp(address, "[::]:", 5)))
		return ctl_misuse("--address %s: give the HOST[:PORT] at which other members reach "
				  "this machine",
				  given);
	setup_choose_listen(s, s->given->mount_options);
	return CTL_DONE;
}

static int choose_name(struct setup *s)
{
	char host[HOST_NAME_MAX + 1] = "";

	gethostname(host, sizeof(host) - 1);
	const char *name = s->given->name ? s->given->name : host;
	/* A replacement may keep a name from before the rule. */
	const bool kept = s->given->replace && strcmp(name, s->given->replace) == 0;
	if (!(kept ? cluster_option_name : cluster_option_new_name)(name) || strchr(name, '\''))
		return ctl_misuse(CLUSTER_NAME_RULE ": give another --name", name);
	memcpy(s->who.name, name, strlen(name) + 1);
	return CTL_DONE;
}

/* Refuses the -o options that `init` and `join` set themselves, and what a configuration can't
 * hold. */
static int check_mount_options(const char *list)
{
	static const char *const reserved[][2] = {{"name", "give --name"},
						  {"cluster", "the token names the members"},
						  {"existing", "it is set automatically"},
						  {"secret", "the key is written to --config"},
						  {"nomount", "use join --witness instead"}};

	for (size_t i = 0; i < sizeof(reserved) / sizeof(*reserved); i++) {
		if (option_list_has(list, reserved[i][0]))
			return ctl_misuse("-o %s can't be used with this command: %s",
					  reserved[i][0], reserved[i][1]);
	}
	if (!strpbrk(list, "'\n"))
		return CTL_DONE;
	return ctl_misuse("-o: single quotes and newlines are not allowed");
}

int setup_dir_has_files(const char *path)
{
	DIR *dir = opendir(path);
	int found = 0;

	if (!dir)
		return errno == ENOENT ? 0 : -errno;
	for (struct dirent *e; !found && (e = readdir(dir));)
		found = strcmp(e->d_name, ".") && strcmp(e->d_name, "..") &&
			strcmp(e->d_name, "lost+found");
	closedir(dir);
	return found;
}

/* Sets config.data, and refuses a directory that is in use. */
static int choose_data(struct setup *s)
{
	char *data = s->config.data;
	int status = setup_path(s, s->given->data ? s->given->data : SETUP_DATA_DEFAULT, data);
	int used = status == CTL_DONE ? data_is_used(data) : 0;

	if (used < 0)
		ctl_message("%s: %s", data, strerror(-used));
	else if (used && mirror_owns_data(data))
		ctl_message(
			"%s holds the copy of a mirror with another label, cluster or mount "
			"point: run `tallyctl leave --endpoints %s` first, or give another --data",
			data, shell_word(data).text);
	else if (used && setup_in_foreground(s) && datadir_has(data, "node"))
		ctl_message("%s has a node, but its configuration is not in %s: give the --config "
			    "that it was set up with",
			    data, s->config.dir);
	else if (used)
		ctl_message("%s is not empty: run `tallyctl leave --endpoints %s` if a node of "
			    "another cluster uses it, or move it away, or give another --data",
			    data, shell_word(data).text);
	return used ? CTL_REFUSED : status;
}

int setup_choose_member(struct setup *s, const char *member)
{
	int status = choose_name(s);

	if (status == CTL_DONE)
		status = setup_choose_address(s, member);
	return status == CTL_DONE ? setup_await_name(s) : status;
}

/* Refuses an address to listen on that this machine lacks. The daemon would only log it and wait,
 * so a typo would look like success. An address from the `saved` options may merely be late. */
static bool has_port_addresses(const char *list, const char *saved)
{
	char before[PATH_MAX];
	char value[PATH_MAX], address[STORE_ADDRESS_MAX], numeric[HOST_PORT_NUMERIC_BYTES];

	for (enum port_kind kind = 0; kind < PORT_KINDS; kind++) {
		if (!option_list_get(list, port_kind_option(kind), value) ||
		    host_port_parse(value, HOST_PORT_MEMBER, address, sizeof(address)) != 0)
			continue;
		if (option_list_get(saved, port_kind_option(kind), before) &&
		    strcmp(before, value) == 0)
			continue;
		if (host_port_resolve_local(address, numeric) != 0 ||
		    host_port_can_bind(numeric) == -EADDRNOTAVAIL) {
			ctl_message("-o %s=%s: this machine does not have that address; give one "
				    "of its own",
				    port_kind_option(kind), value);
			return false;
		}
	}
	return true;
}

int setup_check_options(const struct setup *s, enum setup_role role)
{
	char options[NODE_OPTIONS_BYTES], value[PATH_MAX], note[OPTION_NOTE_BYTES];

	snprintf(options, sizeof(options), "%s", s->given->mount_options);
	/* A container or a playbook repeats the options that the node has already. */
	const char *bare = option_list_find_bare_time(options, s->config.options, value);
	if (bare)
		return ctl_misuse("-o %s=%s needs a unit: write %ss or %sms", bare, value, value,
				  value);
	if (option_list_explain_retain(options, note))
		ctl_message("%s", note);
	/* With --foreground, this command runs at each boot, when an address may be late. */
	if (!setup_in_foreground(s) && !has_port_addresses(options, s->config.options))
		return CTL_REFUSED;
	/* A mirror that only feeds others needs no mount. */
	if (role == SETUP_MIRROR)
		option_list_remove(options, "nomount");
	const int status = check_mount_options(options);
	if (status != CTL_DONE || role == SETUP_MIRROR || !option_list_has(options, "mirror"))
		return status;
	return ctl_misuse(
		"-o mirror needs a mirror's token: run tallyctl token --mirror LABEL on a member");
}

int setup_choose_mirror(struct setup *s)
{
	int status = setup_check_options(s, SETUP_MIRROR);

	if (status == CTL_DONE)
		status = choose_name(s);
	return status == CTL_DONE ? choose_data(s) : status;
}

/* Returns true if this port can be bound on the host that the node listens on. */
static bool port_is_free(const struct setup *s, unsigned port)
{
	char suffix[16], address[STORE_ADDRESS_MAX], numeric[HOST_PORT_NUMERIC_BYTES];

	snprintf(suffix, sizeof(suffix), ":%u", port);
	return host_port_join(s->listen, suffix, address, sizeof(address)) == 0 &&
	       host_port_resolve_local(address, numeric) == 0 && host_port_can_bind(numeric) == 0;
}

/* Writes ",client=:PORT" with a free port for mirrors and tallyctl, or else "". */
void setup_choose_client(const struct setup *s, char out[SETUP_CLIENT_BYTES])
{
	char host[HOST_BYTES];
	uint16_t raft_port = 0;

	out[0] = '\0';
	if (option_list_has(s->given->mount_options, "client") ||
	    !host_port_split(s->listen, host, &raft_port))
		return;
	/* Only a node on the default Raft port tries the default client port (i = 0). Fallbacks
	 * derive from the Raft port, so several nodes on one machine get different ports. */
	for (unsigned i = raft_port != HOST_PORT_MEMBER; i < FALLBACK_TRIES && !out[0]; i++) {
		unsigned port = i == 0 ? HOST_PORT_CLIENT
				       : FALLBACK_PORT_FIRST + (raft_port + i) % FALLBACK_PORTS;
		if (port != raft_port && port_is_free(s, port))
			snprintf(out, SETUP_CLIENT_BYTES, ",client=:%u", port);
	}
}

int setup_choose(struct setup *s, const char *member)
{
	int status = setup_check_options(s, SETUP_MEMBER);

	if (status == CTL_DONE)
		status = setup_choose_member(s, member);
	return status == CTL_DONE ? choose_data(s) : status;
}

bool setup_is_in_tallyfs(const char *path)
{
	struct mount_table mounts;

	mount_table_read(&mounts);
	const struct mount_entry *m = path[0] ? mount_table_find(&mounts, path) : NULL;
	bool inside = m && m->tallyfs;
	mount_table_free(&mounts);
	return inside;
}

/* Refuses unless the mount point, the data directory and the configuration suit a new node. */
int setup_check_place(const struct setup *s)
{
	const struct service_conf *c = &s->config;
	const char *mountpoint = c->mountpoint;
	const char *config_in_data = path_below(c->data, c->dir);
	char file[NODE_FILE_BYTES];

	/* A killed container leaves its mount behind, even if its volume is gone. */
	if (setup_is_in_tallyfs(mountpoint))
		mountpoint_detach_dead(mountpoint);
	if (access(service_conf_path(c, "conf", file), F_OK) == 0 ||
	    access(service_conf_path(c, "key", file), F_OK) == 0)
		ctl_message("%s belongs to another node: run `tallyctl leave --endpoints DATA` for "
			    "that node first, or give another mount point",
			    file);
	else if (mountpoint[0] &&
		 (path_below(mountpoint, c->dir) || path_below(mountpoint, c->data)))
		ctl_message("a mount at %s would hide %s: give another mount point", mountpoint,
			    path_below(mountpoint, c->dir) ? c->dir : c->data);
	else if ((config_in_data && strcmp(config_in_data, DATADIR_CONFIG) != 0) ||
		 (mountpoint[0] && path_below(c->data, mountpoint)))
		ctl_message("%s must hold only the node's data: give another --data", c->data);
	else if (mountpoint[0] && setup_is_in_tallyfs(mountpoint))
		ctl_message("%s is in a tallyfs mount already: give another mount point",
			    mountpoint);
	else if (outside_require(&s->options, c->data, "the node's data") == CTL_DONE)
		return outside_require(&s->options, c->dir, "the key");
	return CTL_REFUSED;
}
