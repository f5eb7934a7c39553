/* Owners are shared by name, because numeric IDs differ between machines. The record of owners
 * is a shared file below NAME, the copy's key. Each line has a file name, a space, and USER:GROUP:
 *
 *	/sites/my\040site www-data:www-data
 *
 * The name is escaped (base/escape.h), so a user's file name with a line break can't forge a line.
 * Names are only ever compared in their escaped form. */
#include "ext/adopt/copy/owners.h"

#include "base/alloc.h"
#include "base/escape.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Returns o->lines, which it creates if the record is empty. */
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

/* Returns the name that `key` has in the record: escaped, and relative to NAME. It is in `out`. */
static const char *line_name(const struct copy_owners *o, struct span key, struct writer *out)
{
	escape_name(out,
		    key.size > o->name_size ? span_suffix(key, o->name_size) : span_of_string("/"));
	writer_u8(out, '\0');
	return (const char *)out->data;
}

/* Sets the IDs of `f` from "USER:GROUP", if given. Returns false if this machine lacks a name. */
bool copy_owners_resolve(struct copy_owners *o, struct span text, struct copy_file *f)
{
	char owner[TREE_OWNER_BYTES];

	if (text.size == 0)
		return true;
	snprintf(owner, sizeof(owner), "%.*s", (int)text.size, (const char *)text.data);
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

struct span copy_owners_find(const struct copy_owners *o, struct span key)
{
	struct writer text = {0};
	const char *line = json_string_value(json_object_get(o->lines, line_name(o, key, &text)));

	writer_free(&text);
	return span_of_string(line ? line : "");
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

struct span copy_owners_text(const struct copy_file *f, char out[TREE_OWNER_BYTES])
{
	char user[TREE_OWNER_BYTES / 2], group[TREE_OWNER_BYTES / 2];

	const struct passwd *u = getpwuid(f->uid);
	account_text(u ? u->pw_name : NULL, f->uid, user, sizeof(user));
	const struct group *g = getgrgid(f->gid);
	account_text(g ? g->gr_name : NULL, f->gid, group, sizeof(group));
	snprintf(out, TREE_OWNER_BYTES, "%s:%s", user, group);
	return span_of_string(out);
}

void copy_owners_set(struct copy_owners *o, struct span key, struct span owner)
{
	struct writer text = {0};

	if (owner.size > 0)
		json_object_set_new_nocheck(lines_of(o), line_name(o, key, &text),
					    json_stringn_nocheck(owner.data, owner.size));
	writer_free(&text);
}

/* Gives the lines of the user `from` below `directory` to `to`. Returns false if there are none. */
bool copy_owners_transfer(struct copy_owners *o, struct span directory, uint32_t from,
			  const char *to)
{
	struct writer text = {0};
	const char *top = line_name(o, directory, &text);
	bool found = false;

	for (void *at = json_object_iter(o->lines); at; at = json_object_iter_next(o->lines, at)) {
		json_t *owner = json_object_iter_value(at);
		struct copy_file line;
		if (path_below(top, json_object_iter_key(at)) &&
		    copy_owners_resolve(o, span_of_string(json_string_value(owner)), &line) &&
		    line.uid == from)
			found |= json_string_set_nocheck(owner, to) == 0;
	}
	writer_free(&text);
	return found;
}
