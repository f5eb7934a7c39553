/* The table of mount options. An option's "kind" is the set_* function that validates its `value`
 * (NULL without a "=") and stores it at r->offset in struct options. It returns 0 or -EINVAL. */
#include "cmd/tallyfs/option_table.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/duration.h"
#include "base/host_port.h"
#include "cmd/lib/cluster_option.h"
#include "cmd/lib/quantity.h"
#include "fs/inode/path.h"

#include <errno.h>
#include <grp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

int option_reject(struct error *why, const char *name, const char *what)
{
	return error_fail(why, -EINVAL, "option %s: %s", name, what);
}

static int require_value(const char *value, const char *name, struct error *why)
{
	return value && *value ? 0 : option_reject(why, name, "needs a value");
}

int option_copy_text(char *to, size_t to_size, const char *name, const char *value,
		     struct error *why)
{
	if (require_value(value, name, why))
		return -EINVAL;
	if ((size_t)snprintf(to, to_size, "%s", value) >= to_size)
		return option_reject(why, name, "too long");
	return 0;
}

static int parse_address(char *to, size_t to_size, uint16_t default_port, const char *name,
			 const char *value, struct error *why)
{
	if (require_value(value, name, why))
		return -EINVAL;
	if (strlen(value) >= to_size)
		return option_reject(why, name, "too long");
	if (host_port_parse(value, default_port, to, to_size))
		return error_fail(why, -EINVAL, "option %s: '%s' is not HOST:PORT", name, value);
	return 0;
}

static int parse_duration(int64_t *to, const char *name, const char *value, struct error *why)
{
	if (require_value(value, name, why))
		return -EINVAL;
	if (duration_parse(value, to) || *to <= 0)
		return error_fail(why, -EINVAL,
				  "option %s: '%s' is not a time (such as 50ms, 5s, 2m)%s", name,
				  value, duration_advice(value));
	return 0;
}

/* Returns the option's field, which must have this size. */
static void *field_of(struct options *o, const struct option_rule *r, size_t size)
{
	ASSERT(r->size == size);
	return (char *)o + r->offset;
}

/* --- Kinds that several options share --- */

static int set_true(struct options *o, const struct option_rule *r, const char *value,
		    struct error *why)
{
	if (value)
		return option_reject(why, r->name, "takes no value");
	*(bool *)field_of(o, r, sizeof(bool)) = true;
	return 0;
}

static int set_false(struct options *o, const struct option_rule *r, const char *value,
		     struct error *why)
{
	if (value)
		return option_reject(why, r->name, "takes no value");
	*(bool *)field_of(o, r, sizeof(bool)) = false;
	return 0;
}

/* Sets ro or rw. mount(8) always passes one of them, so this shows that it started the daemon. */
static int set_access(struct options *o, const struct option_rule *r, const char *value,
		      struct error *why)
{
	o->by_mount = true;
	return (strcmp(r->name, "ro") == 0 ? set_true : set_false)(o, r, value, why);
}

static int set_text(struct options *o, const struct option_rule *r, const char *value,
		    struct error *why)
{
	return option_copy_text((char *)o + r->offset, r->size, r->name, value, why);
}

static int set_client_certs(struct options *o, const struct option_rule *r, const char *value,
			    struct error *why)
{
	if (!value || (strcmp(value, "required") != 0 && strcmp(value, "optional") != 0))
		return error_fail(why, -EINVAL, "%s=%s: give required or optional", r->name,
				  value ? value : "");
	return set_text(o, r, value, why);
}

/* Stores a time above 0, in nanoseconds. */
static int set_duration(struct options *o, const struct option_rule *r, const char *value,
			struct error *why)
{
	return parse_duration(field_of(o, r, sizeof(int64_t)), r->name, value, why);
}

/* Sets a duration for which 0 turns the feature off. */
static int set_duration_or_off(struct options *o, const struct option_rule *r, const char *value,
			       struct error *why)
{
	if (value && duration_parse(value, field_of(o, r, sizeof(int64_t))) == 0)
		return 0;
	return set_duration(o, r, value, why); /* Only for its error message. */
}

/* Parses a Raft timer, from 1ms to 1h, and stores it in milliseconds. */
static int set_timer(struct options *o, const struct option_rule *r, const char *value,
		     struct error *why)
{
	int64_t ns;

	if (parse_duration(&ns, r->name, value, why))
		return -EINVAL;
	if (ns < NS_PER_MS || ns > 3600000 * NS_PER_MS)
		return error_fail(why, -EINVAL, "option %s: '%s' is not between 1ms and 1h",
				  r->name, value);
	*(uint32_t *)field_of(o, r, sizeof(uint32_t)) = (uint32_t)(ns / NS_PER_MS);
	return 0;
}

/* Stores a size above 0, in bytes. */
static int set_size(struct options *o, const struct option_rule *r, const char *value,
		    struct error *why)
{
	uint64_t *to = field_of(o, r, sizeof(*to));

	if (require_value(value, r->name, why))
		return -EINVAL;
	if (quantity_size(value, to) || *to == 0)
		return error_fail(why, -EINVAL,
				  "option %s: '%s' is not a size (such as 64M or 8GiB)%s", r->name,
				  value, quantity_size_advice(value));
	return 0;
}

/* Stores an SELinux context without the double quotes that protect its commas. */
static int set_context(struct options *o, const struct option_rule *r, const char *value,
		       struct error *why)
{
	char *to = field_of(o, r, OPTIONS_CONTEXT_MAX);

	if (require_value(value, r->name, why))
		return -EINVAL;
	bool quoted = value[0] == '"';
	size_t size = strcspn(value + quoted, "\"\\");
	if (size == 0 || strcmp(value + quoted + size, quoted ? "\"" : "") != 0)
		return option_reject(
			why, r->name,
			"must be an SELinux context, in double quotes if it has commas");
	if (size >= OPTIONS_CONTEXT_MAX)
		return option_reject(why, r->name, "too long");
	memset(to, 0, OPTIONS_CONTEXT_MAX);
	memcpy(to, value + quoted, size);
	return 0;
}

/* --- Kinds of a single option --- */

static int set_consistency(struct options *o, const struct option_rule *r, const char *value,
			   struct error *why)
{
	if (!value || (strcmp(value, "linearizable") != 0 && strcmp(value, "leased") != 0 &&
		       strcmp(value, "serial") != 0))
		return option_reject(why, r->name, "must be linearizable, leased or serial");
	o->consistency_given = true;
	o->store.serial = strcmp(value, "serial") == 0;
	o->store.leased = strcmp(value, "leased") == 0;
	return 0;
}

static int set_degraded(struct options *o, const struct option_rule *r, const char *value,
			struct error *why)
{
	if (!value || (strcmp(value, "fail") != 0 && strcmp(value, "serial") != 0))
		return option_reject(why, r->name, "must be fail or serial");
	*(bool *)field_of(o, r, sizeof(bool)) = strcmp(value, "serial") == 0;
	return 0;
}

/* The daemon follows /etc/group itself. NSS can hang, so it is not asked for the default group. */
static int set_app_group(struct options *o, const struct option_rule *r, const char *value,
			 struct error *why)
{
	if (set_text(o, r, value, why))
		return -EINVAL;
	const bool is_number = value[strspn(value, "0123456789")] == '\0';
	const struct group *group =
		is_number || strcmp(value, r->preset) == 0 ? NULL : getgrnam(value);
	const uint64_t id = is_number ? strtoull(value, NULL, 10) : group ? group->gr_gid : 0;
	if (((is_number || group) && id == 0) || id >= UINT32_MAX || strpbrk(value, ": \t\n"))
		return option_reject(why, r->name,
				     "must be the name or ID of a group other than root");
	o->app_gid = (uint32_t)id;
	if (is_number)
		o->app_group[0] = '\0';
	return 0;
}

static int set_history(struct options *o, const struct option_rule *r, const char *value,
		       struct error *why)
{
	if (value && strcmp(value, "users") == 0)
		o->history = FS_HISTORY_USERS;
	else if (value && strcmp(value, "all") == 0)
		o->history = FS_HISTORY_ALL;
	else if (value && strcmp(value, "off") == 0)
		o->history = FS_HISTORY_OFF;
	else
		return option_reject(why, r->name, "must be users, all or off");
	return 0;
}

static int set_owners(struct options *o, const struct option_rule *r, const char *value,
		      struct error *why)
{
	o->store.owners_by_number = value && strcmp(value, "numbers") == 0;
	o->store.owners_now = value && strcmp(value, "names-now") == 0;
	if (!value ||
	    (strcmp(value, "names") != 0 && !o->store.owners_by_number && !o->store.owners_now))
		return option_reject(why, r->name, "must be names, names-now or numbers");
	return 0;
}

static int set_name(struct options *o, const struct option_rule *r, const char *value,
		    struct error *why)
{
	int error = set_text(o, r, value, why);

	if (!error && !cluster_option_name(o->name)) {
		error_set(why, "option name: '%s' is not a valid node name", o->name);
		error = -EINVAL;
	}
	return error;
}

static int set_cluster(struct options *o, const struct option_rule *r, const char *value,
		       struct error *why)
{
	return require_value(value, r->name, why) ? -EINVAL
						  : cluster_option_parse(value, &o->store, why);
}

/* Parses mirror=HOST:PORT/..., the upstream nodes from which a mirror replicates. */
static int set_mirror(struct options *o, const struct option_rule *r, const char *value,
		      struct error *why)
{
	char address[STORE_ADDRESS_MAX + 1];
	int error = require_value(value, r->name, why);

	o->store.upstreams_count = 0;
	for (const char *at = value; !error && at; at = at ? at + 1 : NULL) {
		if (o->store.upstreams_count == STORE_UPSTREAMS_MAX)
			return option_reject(why, r->name, "has more than 16 addresses");
		snprintf(address, sizeof(address), "%.*s", (int)strcspn(at, "/"), at);
		error = parse_address(o->store.upstreams[o->store.upstreams_count++],
				      STORE_ADDRESS_MAX, r->port, r->name, address, why);
		at = strchr(at, '/');
	}
	return error;
}

/* Stores HOST[:PORT], where r->port is the default port, or a bare :PORT. */
static int set_address(struct options *o, const struct option_rule *r, const char *value,
		       struct error *why)
{
	char whole[STORE_ADDRESS_MAX];

	/* Store :PORT without a host; the member address supplies it later (endpoint.h).
	 * Joining it to the dummy "*:1" only validates the port. */
	if (value && value[0] == ':' && value[1] != ':' &&
	    host_port_join("*:1", value, whole, sizeof(whole)) == 0) {
		snprintf((char *)o + r->offset, r->size, "%s", strrchr(whole, ':'));
		return 0;
	}
	return parse_address((char *)o + r->offset, r->size, r->port, r->name, value, why);
}

/* lock_ttl= must be whole seconds, because that is the unit of a lease's TTL. */
static int set_lock_ttl(struct options *o, const struct option_rule *r, const char *value,
			struct error *why)
{
	int64_t ns;

	if (parse_duration(&ns, r->name, value, why))
		return -EINVAL;
	if (ns % (1000 * NS_PER_MS) || ns > 3600 * 1000 * NS_PER_MS)
		return error_fail(
			why, -EINVAL,
			"option lock_ttl: '%s' is not a number of whole seconds, from 1s to 1h",
			value);
	*(uint32_t *)field_of(o, r, sizeof(uint32_t)) = (uint32_t)(ns / (1000 * NS_PER_MS));
	return 0;
}

/* The lowest allowed rate limit for sending snapshots, in bytes per second. At a lower rate, the
 * receiver would time out between two chunks. */
#define SNAPSHOT_RATE_MIN (64u << 10)

static int set_snapshot_rate(struct options *o, const struct option_rule *r, const char *value,
			     struct error *why)
{
	uint64_t *rate = field_of(o, r, sizeof(*rate));

	if (require_value(value, r->name, why))
		return -EINVAL;
	if (quantity_size(value, rate) || (*rate != 0 && *rate < SNAPSHOT_RATE_MIN))
		return error_fail(why, -EINVAL,
				  "option %s: takes a size of at least 64K, or 0 for no limit%s",
				  r->name, quantity_size_advice(value));
	return 0;
}

/* retain= takes a duration with a unit, or a bare number of revisions. */
static int set_retain(struct options *o, const struct option_rule *r, const char *value,
		      struct error *why)
{
	uint64_t revisions = 0;
	int64_t ns = 0;

	if (require_value(value, r->name, why))
		return -EINVAL;
	int error = duration_has_unit(value) ? duration_parse(value, &ns)
					     : quantity_size(value, &revisions);
	if (error || (ns <= 0 && revisions == 0))
		return error_fail(why, -EINVAL,
				  "option retain: '%s' is neither a time (such as 7d, 12h) nor a "
				  "positive number of revisions%s",
				  value, duration_advice(value));
	o->store.retain_ns = ns;
	o->store.retain_revisions = revisions;
	o->store.retain_extra = false; /* Only the default keeps older history too. */
	return 0;
}

static int set_max_threads(struct options *o, const struct option_rule *r, const char *value,
			   struct error *why)
{
	uint64_t n;

	if (!value || quantity_size(value, &n) || n < 1 || n > 1000)
		return option_reject(why, r->name, "must be a number from 1 to 1000");
	*(uint32_t *)field_of(o, r, sizeof(uint32_t)) = (uint32_t)n;
	return 0;
}

static int set_max_read(struct options *o, const struct option_rule *r, const char *value,
			struct error *why)
{
	uint64_t n;

	if (!value || quantity_size(value, &n) || n < 4096 || n > UINT32_MAX)
		return option_reject(why, r->name, "must be a number of bytes, at least 4096");
	/* The kernel reads whole pages, so round up to one. Refusing would break a machine with
	 * larger pages that inherits this value when it joins. */
	*(uint32_t *)field_of(o, r, sizeof(uint32_t)) = (uint32_t)MAX(n, (uint64_t)getpagesize());
	return 0;
}

/* Sets the character that replaces the @ in names such as app@-1 and @status. */
static int set_rev_mark(struct options *o, const struct option_rule *r, const char *value,
			struct error *why)
{
	if (!value || !value[0] || value[1] || !path_mark_valid(value[0]))
		return option_reject(why, r->name,
				     "must be one punctuation character other than / - . :");
	*(char *)field_of(o, r, sizeof(char)) = value[0];
	return 0;
}

/* --- The table --- */

#define AT(field)                                                                                  \
	.offset = offsetof(struct options, field), .size = sizeof(((struct options *)0)->field)

const struct option_rule option_table[] = {
	{"consistency", set_consistency, .flags = OPTION_INHERITED,
	 .value = "linearizable|leased|serial"},
	{"degraded", set_degraded, AT(store.degraded_serial), OPTION_INHERITED,
	 .value = "fail|serial"},
	{"name", set_name, AT(name)},
	{"cluster", set_cluster, .size = 0},
	{"mirror", set_mirror, .port = HOST_PORT_CLIENT},
	{"listen", set_address, AT(listen), .port = HOST_PORT_MEMBER},
	{"client", set_address, AT(client), .port = HOST_PORT_CLIENT},
	{"metrics", set_address, AT(metrics)},
	{"etcd", set_address, AT(etcd.address), .port = ETCD_PORT},
	{"etcd_root", set_text, AT(etcd.root)},
	{"etcd_tls", set_text, AT(etcd.tls), .value = "DIR|off"},
	{"etcd_client_certs", set_client_certs, AT(etcd.client_certs),
	 .value = "required|optional"},
	{"secret", set_text, AT(secret), .value = "FILE"},
	{"timeout", set_duration, AT(store.timeout_ns), OPTION_INHERITED, "5s"},
	{"heartbeat", set_timer, AT(store.heartbeat_ms), OPTION_INHERITED, "50ms"},
	{"election", set_timer, AT(store.election_ms), OPTION_INHERITED, "500ms"},
	{"lock_ttl", set_lock_ttl, AT(lock_ttl_s), OPTION_INHERITED, "10s"},
	{"writeback_idle", set_duration_or_off, AT(writeback_idle_ns), OPTION_INHERITED, "1s"},
	{"max_file", set_size, AT(store.max_file), OPTION_INHERITED, "64M"},
	{"snapshot_rate", set_snapshot_rate, AT(store.snapshot_rate), OPTION_INHERITED, "128M"},
	{"quota", set_size, AT(store.quota), OPTION_INHERITED, STORE_QUOTA_DEFAULT},
	{"retain", set_retain, .flags = OPTION_INHERITED, "7d"},
	{"existing", set_true, AT(store.existing)},
	{"handover", set_true, AT(store.handover), OPTION_INHERITED},
	{"nomount", set_true, AT(nomount)},
	{"inotify", set_true, AT(inotify), OPTION_INHERITED},
	{"ro", set_access, AT(read_only), OPTION_REMOUNTS},
	{"rw", set_access, AT(read_only), OPTION_REMOUNTS},
	{"remount", set_true, AT(remount), OPTION_REMOUNTS},
	{"keep_mount", set_duration_or_off, AT(keep_mount_ns)},
	{"auto_unmount", set_true, AT(auto_unmount)},
	{"allow_other", set_true, AT(allow_other), OPTION_INHERITED},
	{"noallow_other", set_false, AT(allow_other), OPTION_INHERITED},
	{"context", set_context, AT(contexts[0]), OPTION_CONTEXT},
	{"fscontext", set_context, AT(contexts[1]), OPTION_CONTEXT},
	{"defcontext", set_context, AT(contexts[2]), OPTION_CONTEXT},
	{"rootcontext", set_context, AT(contexts[3]), OPTION_CONTEXT},
	{"allow_suid", set_true, AT(allow_suid), OPTION_INHERITED},
	{"allow_dev", set_true, AT(allow_dev), OPTION_INHERITED},
	{"acl", set_true, AT(acl), OPTION_INHERITED},
	{"noacl", set_false, AT(acl), OPTION_INHERITED},
	{"fsname", set_text, AT(fsname)},
	{"max_threads", set_max_threads, AT(max_threads), OPTION_INHERITED, "4"},
	{"max_read", set_max_read, AT(max_read), OPTION_INHERITED},
	{"history", set_history, .preset = "users", .value = "users|all|off"},
	{"app_group", set_app_group, AT(app_group), .preset = "tallyfs-apps", .value = "GROUP"},
	{"owners", set_owners, .flags = OPTION_INHERITED, .preset = "names",
	 .value = "names|names-now|numbers"},
	{"rev_mark", set_rev_mark, AT(rev_mark), OPTION_INHERITED},
	{0},
};

const struct option_rule *option_find(const char *name)
{
	for (const struct option_rule *r = option_table; r->name; r++)
		if (strcmp(r->name, name) == 0)
			return r;
	return NULL;
}

bool option_takes_value(const struct option_rule *r)
{
	return r->set != set_true && r->set != set_false && r->set != set_access;
}
