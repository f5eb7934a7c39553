/* Parses the members in the option cluster=NAME=HOST:PORT/NAME=HOST:PORT/... */
#include "cmd/lib/cluster_option.h"

#include "base/host_port.h"

#include <errno.h>
#include <fnmatch.h>
#include <string.h>

bool cluster_option_name(const char *name)
{
	size_t size = strlen(name);

	if (size == 0 || size >= STORE_NAME_MAX)
		return false;
	for (; *name; name++) {
		if (*name <= ' ' || *name > '~' || strchr("=/,:@", *name))
			return false;
	}
	return true;
}

bool cluster_option_new_name(const char *name)
{
	return cluster_option_name(name) &&
	       fnmatch("[[:alnum:]._]*([[:alnum:]._-])", name, FNM_EXTMATCH) == 0;
}

const struct store_member *cluster_option_find(const struct store_config *c, const char *name)
{
	for (uint32_t i = 0; i < c->members_count; i++) {
		if (strcmp(c->members[i].name, name) == 0)
			return &c->members[i];
	}
	return NULL;
}

static bool address_used(const struct store_config *c, const char *address)
{
	for (uint32_t i = 0; i < c->members_count; i++) {
		if (strcmp(c->members[i].address, address) == 0)
			return true;
	}
	return false;
}

/* Parses one member, NAME=HOST:PORT, from the first `size` bytes of `text`. */
static int parse_member(const char *text, size_t size, struct store_member *m, struct error *why)
{
	char typed[sizeof(m->address)];
	const char *equals = memchr(text, '=', size);
	size_t name_size = equals ? (size_t)(equals - text) : 0;
	size_t address_size = equals ? size - name_size - 1 : 0;

	if (!equals || name_size >= sizeof(m->name) || address_size >= sizeof(m->address))
		return error_fail(why, -EINVAL, "cluster=: '%.*s' is not NAME=HOST:PORT", (int)size,
				  text);
	memcpy(m->name, text, name_size);
	m->name[name_size] = '\0';
	memcpy(typed, equals + 1, address_size);
	typed[address_size] = '\0';
	if (!cluster_option_name(m->name))
		return error_fail(why, -EINVAL, "cluster=: '%s' is not a valid node name", m->name);
	if (host_port_parse(typed, HOST_PORT_MEMBER, m->address, sizeof(m->address)))
		return error_fail(why, -EINVAL, "cluster=: '%s' of %s is not HOST:PORT", typed,
				  m->name);
	return 0;
}

int cluster_option_parse(const char *text, struct store_config *c, struct error *why)
{
	c->members_count = 0;
	for (;;) {
		struct store_member m = {0};
		size_t size = strcspn(text, "/");
		int error = parse_member(text, size, &m, why);
		if (error)
			return error;
		if (cluster_option_find(c, m.name) || address_used(c, m.address)) {
			bool same_name = cluster_option_find(c, m.name);
			return error_fail(why, -EINVAL, "cluster=: %s is listed twice",
					  same_name ? m.name : m.address);
		}
		if (c->members_count == STORE_MEMBERS_MAX)
			return error_fail(why, -EINVAL, "cluster=: more than %d members",
					  STORE_MEMBERS_MAX);
		c->members[c->members_count++] = m;
		if (!text[size])
			return 0;
		text += size + 1;
	}
}
