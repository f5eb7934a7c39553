/* The record of owners is a shared file that gives the owner of each file of a copy by name,
 * because numeric IDs differ between machines. Each line has a file name, a space, and USER:GROUP:
 *
 *	/sites/my\040site www-data:www-data
 *
 * The name is escaped (base/escape.h), so a user's file name with a line break can't forge a line.
 * Names are only ever compared in their escaped form. */
#include "cmd/tallyctl/copy/owners.h"

#include "base/alloc.h"
#include "base/escape.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static json_t *lines_of(struct copy_owners *o)
{
	if (!o->lines)
		o->lines = json_object();
	return o->lines;
}

/* Returns the end of the escaped name that `line` begins with. */
static char *end_of_name(char *line)
{
	while (*line && *line != ' ')
		line += line[0] == '\\' && line[1] ? 2 : 1; /* Skip an escaped character. */
	return line;
}

bool copy_owners_decode(struct copy_owners *o, struct span text)
{
	char *all = xstrndup(text.size ? text.data : "", text.size), *rest = NULL;
	bool valid = strlen(all) == text.size;

	for (char *line = all; valid && (line = strtok_r(line, "\n", &rest)); line = NULL) {
		char *blank = end_of_name(line);
		valid = line[0] == '/' && *blank && strchr(blank, ':');
		*blank = '\0';
		if (valid)
			json_object_set_new_nocheck(lines_of(o), line,
						    json_string_nocheck(blank + 1));
	}
	free(all);
	return valid;
}

void copy_owners_encode(const struct copy_owners *o, struct writer *out)
{
	for (void *at = json_object_iter(o->lines); at; at = json_object_iter_next(o->lines, at)) {
		const char *name = json_object_iter_key(at);
		const json_t *owner = json_object_iter_value(at);
		writer_raw(out, name, strlen(name));
		writer_line(out, " %s", json_string_value(owner));
	}
}

void copy_owners_free(struct copy_owners *o)
{
	json_decref(o->lines);
	*o = (struct copy_owners){0};
}

static const char *escaped(struct span name, struct writer *out)
{
	escape_name(out, name.size ? name : (struct span){"/", 1});
	writer_u8(out, '\0');
	return (const char *)out->data;
}

/* Sets the IDs of `f` from "USER:GROUP". Returns false if this machine lacks one of the names. */
static bool resolve_owner(struct copy_owners *o, const char *owner, struct copy_file *f)
{
	if (strcmp(owner, o->last) != 0) {
		struct override ids = {0};
		if (override_add_owner(&ids, owner, NULL) < 0 || !ids.has_uid || !ids.has_gid)
			return false;
		snprintf(o->last, sizeof(o->last), "%s", owner);
		o->uid = ids.uid;
		o->gid = ids.gid;
	}
	f->uid = o->uid;
	f->gid = o->gid;
	return true;
}

const char *copy_owners_apply(struct copy_owners *o, struct span name, struct copy_file *f)
{
	struct writer text = {0};
	const char *owner = json_string_value(json_object_get(o->lines, escaped(name, &text)));

	writer_free(&text);
	return !owner || resolve_owner(o, owner, f) ? NULL : owner;
}

/* Writes an account's name, or its number if it has none that would be read back correctly. */
static void account_text(const char *name, uint32_t id, char *out, size_t size)
{
	if (name && *name && strlen(name) < size && !strpbrk(name, ":\n") &&
	    !ctl_number_parse(name, &(uint64_t){0}))
		snprintf(out, size, "%s", name);
	else
		snprintf(out, size, "%u", id);
}

/* Returns "USER:GROUP" as a JSON string. */
static json_t *owner_text(uint32_t uid, uint32_t gid)
{
	char user[200], group[200], owner[sizeof(user) + sizeof(group)];

	const struct passwd *u = getpwuid(uid);
	account_text(u ? u->pw_name : NULL, uid, user, sizeof(user));
	const struct group *g = getgrgid(gid);
	account_text(g ? g->gr_name : NULL, gid, group, sizeof(group));
	snprintf(owner, sizeof(owner), "%s:%s", user, group);
	return json_string_nocheck(owner);
}

void copy_owners_set(struct copy_owners *o, struct span name, const struct copy_file *f)
{
	struct writer text = {0};

	json_object_set_new_nocheck(lines_of(o), escaped(name, &text), owner_text(f->uid, f->gid));
	writer_free(&text);
}

void copy_owners_transfer(struct copy_owners *o, struct span directory, uint32_t from,
			  const struct copy_file *f)
{
	struct writer text = {0};
	const char *top = escaped(directory, &text);

	for (void *at = json_object_iter(o->lines); at; at = json_object_iter_next(o->lines, at)) {
		struct copy_file line;
		if (path_below(top, json_object_iter_key(at)) &&
		    resolve_owner(o, json_string_value(json_object_iter_value(at)), &line) &&
		    line.uid == from)
			json_object_iter_set_new(o->lines, at, owner_text(f->uid, f->gid));
	}
	writer_free(&text);
}
