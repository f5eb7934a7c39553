/* Parses and applies the values of --chown and --chmod. The syntax is that of rsync(1). */
#include "cmd/tallyctl/override.h"

#include "cmd/tallyctl/ctl.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define EXECUTE_BITS 0111u
#define WORD_BYTES 256

enum id_kind { ID_USER, ID_GROUP };

static int resolve_id(const char *name, enum id_kind id_kind, uint32_t *out, struct error *why)
{
	const bool is_group = id_kind == ID_GROUP;
	const char *kind = is_group ? "group" : "user";
	uint64_t id;

	if (!ctl_number_parse(name, &id)) {
		const struct group *group = is_group ? getgrnam(name) : NULL;
		const struct passwd *user = is_group ? NULL : getpwnam(name);
		if (!group && !user)
			return error_fail(why, -EINVAL,
					  "found no %s \"%.60s\": give a local name or a number",
					  kind, name);
		id = group ? group->gr_gid : user->pw_uid;
	}
	if (id >= UINT32_MAX)
		return error_fail(why, -EINVAL, "%.60s is too large for a %s ID", name, kind);
	*out = (uint32_t)id;
	return 0;
}

int override_add_owner(struct override *o, const char *text, struct error *why)
{
	const size_t size = strcspn(text, ":");
	const char *group = text + size + (text[size] == ':');
	struct override next = *o;
	char user[WORD_BYTES];

	if (size >= sizeof(user) || strchr(group, ':') || (size == 0 && !*group))
		return error_fail(why, -EINVAL,
				  "malformed value \"%.60s\": write USER, USER:GROUP or :GROUP",
				  text);
	snprintf(user, sizeof(user), "%.*s", (int)size, text);
	if ((*user && resolve_id(user, ID_USER, &next.uid, why) < 0) ||
	    (*group && resolve_id(group, ID_GROUP, &next.gid, why) < 0))
		return -EINVAL;
	next.has_uid |= *user != '\0';
	next.has_gid |= *group != '\0';
	*o = next;
	return 0;
}

/* Returns the permission bits and the special bit of a class: user, group, others or all. */
static uint32_t override_class_bits(char class)
{
	return class == 'u' ? 04700 : class == 'g' ? 02070 : class == 'o' ? 01007 : 07777;
}

/* Parses the "rwxXst", or the class to copy, after +, - or =. `classes` masks the named classes. */
static bool override_parse_permissions(const char *text, uint32_t classes, struct mode_clause *c)
{
	const uint32_t set_id = classes & (S_ISUID | S_ISGID);

	if (text[0] && !text[1] && strchr("ugo", text[0])) {
		c->source = text[0];
		c->bits = ACCESSPERMS;
		return true;
	}
	c->conditional = strchr(text, 'X');
	c->bits = (strchr(text, 'r') ? 0444 : 0) | (strchr(text, 'w') ? 0222 : 0) |
		  (strpbrk(text, "xX") ? EXECUTE_BITS : 0) | (strchr(text, 't') ? S_ISVTX : 0);
	if (strchr(text, 's'))
		c->bits |= set_id ? set_id : S_ISUID;
	return text[strspn(text, "rwxXst")] == '\0';
}

/* Parses one item of --chmod, such as "D755" or "Fgo-w". D and F select directories or files. */
static bool override_parse_clause(const char *text, uint32_t umask_bits, struct mode_clause *c)
{
	uint32_t classes = 0;

	*c = (struct mode_clause){0};
	if (*text == 'D' || *text == 'F')
		c->only = *text++;
	if (*text && text[strspn(text, "01234567")] == '\0') {
		const unsigned long mode = strtoul(text, NULL, 8);
		c->cleared = ALLPERMS;
		c->bits = (uint32_t)mode;
		return mode <= ALLPERMS;
	}
	for (; *text && strchr("ugoa", *text); text++)
		classes |= override_class_bits(*text);
	if (!*text || !strchr("+-=", *text) || !override_parse_permissions(text + 1, classes, c))
		return false;
	c->bits &= ~ACCESSPERMS | (classes ? classes : ~umask_bits); /* No class: use umask. */
	c->removes = *text == '-';
	/* Unlike chmod(1), rsync lets "=" keep the special bits, unless the clause copies. */
	if (*text == '=')
		c->cleared = (classes ? classes : ALLPERMS) & (c->source ? ALLPERMS : ACCESSPERMS);
	/* If "=" sets a special bit, it also replaces the set-ID bits of the named classes. */
	if (*text == '=' && c->bits & ~ACCESSPERMS)
		c->cleared |= classes & (S_ISUID | S_ISGID);
	return true;
}

int override_add_modes(struct override *o, const char *text, uint32_t umask_bits, struct error *why)
{
	unsigned count = o->clauses_count;
	char clause[WORD_BYTES];

	do {
		const size_t size = strcspn(text, ",");
		if (count == OVERRIDE_CLAUSES_MAX)
			return error_fail(why, -EINVAL, "give at most %d modes",
					  OVERRIDE_CLAUSES_MAX);
		snprintf(clause, sizeof(clause), "%.*s", (int)size, text);
		if (size >= sizeof(clause) ||
		    !override_parse_clause(clause, umask_bits, &o->clauses[count++]))
			return error_fail(
				why, -EINVAL,
				"malformed mode \"%.60s\": write modes like D755,F644 or go-w",
				clause);
		text += size;
	} while (*text++ == ',');
	o->clauses_count = count;
	return 0;
}

/* Applies one clause to `mode`. `executable` is true if the original mode had an x bit. */
static uint32_t override_mode(const struct mode_clause *c, uint32_t mode, bool executable)
{
	uint32_t bits = c->bits;

	if (c->only && (c->only == 'D') != S_ISDIR(mode))
		return mode;
	if (c->source) /* As in "g=u": replicate the rwx bits of the source class to all three. */
		bits &= (mode >> (c->source == 'u' ? 6 : c->source == 'g' ? 3 : 0) & 7) * 0111;
	if (c->removes)
		return mode & ~bits;
	if (c->conditional && !executable && !S_ISDIR(mode))
		bits &= ~EXECUTE_BITS;
	return (mode & ~c->cleared) | bits;
}

void override_apply(const struct override *o, struct tree_entry *e)
{
	const bool executable = e->mode & EXECUTE_BITS;

	if (o->has_uid)
		e->uid = o->uid;
	if (o->has_gid)
		e->gid = o->gid;
	for (unsigned i = 0; i < o->clauses_count && !S_ISLNK(e->mode); i++)
		e->mode = override_mode(&o->clauses[i], e->mode, executable);
}
