/* Lists of mount options, as the daemon and tallyctl both read them. */
#include "cmd/lib/option_list.h"

#include "base/duration.h"
#include "cmd/lib/setting.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

/* The options whose values are keywords. */
#define KEYWORDS "@(consistency|degraded|history|etcd_client_certs|owners)=*"

bool option_list_take(const char **at, struct option_item *out)
{
	const char *first = *at + strspn(*at, ","), *end = first;
	const char *equals = first + strcspn(first, ",=");

	for (bool quoted = false; *end && (quoted || *end != ','); end++)
		quoted ^= *end == '"' && (quoted || strchr(end + 1, '"'));
	snprintf(out->name, sizeof(out->name), "%.*s", (int)(equals - first), first);
	equals += *equals == '=';
	out->text = (struct span){first, (size_t)(end - first)};
	out->value = (struct span){equals, (size_t)(end - equals)};
	*at = end + (*end != '\0');
	return end > first;
}

char *option_list_next(char **rest)
{
	struct option_item o;

	if (!option_list_take((const char **)rest, &o))
		return NULL;
	((char *)o.text.data)[o.text.size] = '\0';
	return (char *)o.text.data;
}

/* Moves a text to `to` without the blanks around it, and returns its new end. */
static char *move_trimmed(char *to, const char *text)
{
	const struct span trimmed = setting_trim(text, strlen(text));

	memmove(to, trimmed.data, trimmed.size);
	to[trimmed.size] = '\0';
	return to + trimmed.size;
}

void option_list_normalize(char *list)
{
	char *end = list, *rest = list;

	for (char *value; (value = option_list_next(&rest));) {
		if (!value[strspn(value, SETTING_BLANKS)])
			continue;
		if (end > list)
			*end++ = ',';
		char *option = end;
		end = move_trimmed(end, strsep(&value, "="));
		if (value) {
			*end++ = '=';
			end = move_trimmed(end, value);
		}
		const bool keyword = fnmatch(KEYWORDS, option, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
		for (; *option && (keyword || *option != '='); option++)
			*option = (char)tolower((unsigned char)*option);
	}
	*end = '\0';
}

const char *option_list_find_bare_time(const char *list, const char *known, char value[PATH_MAX])
{
	static const char *const times[] = {"election", "heartbeat",      "timeout",
					    "lock_ttl", "writeback_idle", "keep_mount"};
	char before[PATH_MAX];
	int64_t ns;

	for (size_t i = 0; i < sizeof(times) / sizeof(*times); i++)
		if (option_list_get(list, times[i], value) && !duration_has_unit(value) &&
		    duration_parse(value, &ns) == 0 && ns > 0 &&
		    !(option_list_get(known, times[i], before) && strcmp(before, value) == 0))
			return times[i];
	return NULL;
}

bool option_list_explain_retain(const char *list, char note[OPTION_NOTE_BYTES])
{
	char value[PATH_MAX];

	if (!option_list_get(list, "retain", value) || duration_has_unit(value))
		return false;
	snprintf(note, OPTION_NOTE_BYTES,
		 "retain=%.20s keeps only the last %.20s revisions, and deletes older history; "
		 "for a time, add a unit, as in retain=30d",
		 value, value);
	return true;
}

bool option_list_get(const char *list, const char *name, char value[PATH_MAX])
{
	bool found = false;

	for (struct option_item o; option_list_take(&list, &o);)
		if (strcmp(o.name, name) == 0) {
			snprintf(value, PATH_MAX, "%.*s", (int)o.value.size, (char *)o.value.data);
			found = true;
		}
	return found;
}

bool option_list_has(const char *list, const char *name)
{
	char value[PATH_MAX];

	return option_list_get(list, name, value);
}

void option_list_remove(char *list, const char *name)
{
	const char *at = list;
	char *end = list;

	for (struct option_item o; option_list_take(&at, &o);) {
		if (strcmp(o.name, name) == 0)
			continue;
		if (end > list)
			*end++ = ',';
		end = (char *)memmove(end, o.text.data, o.text.size) + o.text.size;
	}
	*end = '\0';
}

void option_list_append(char *list, const char *options, size_t size)
{
	size_t used = strlen(list);

	if (size > 0)
		snprintf(list + used, NODE_OPTIONS_BYTES - used, "%s%.*s", used ? "," : "",
			 (int)size, options);
}

/* Adds each option of `given` to `list`, replacing another value or its opposite (ro and rw, X and
 * noX). An option that already has the same value keeps its position. */
static void merge_in_order(char *list, const char *given)
{
	char opposite[80], current[PATH_MAX];

	for (struct option_item o; option_list_take(&given, &o);) {
		if (strcmp(o.name, "ro") == 0 || strcmp(o.name, "rw") == 0)
			snprintf(opposite, sizeof(opposite), "%s", o.name[1] == 'o' ? "rw" : "ro");
		else if (strncmp(o.name, "no", 2) == 0)
			snprintf(opposite, sizeof(opposite), "%s", o.name + 2);
		else
			snprintf(opposite, sizeof(opposite), "no%s", o.name);
		option_list_remove(list, opposite);
		if (option_list_get(list, o.name, current) &&
		    span_equal(span_of_string(current), o.value))
			continue;
		option_list_remove(list, o.name);
		option_list_append(list, o.text.data, o.text.size);
	}
}

void option_list_merge(char *list, const char *given)
{
	char deduplicated[NODE_OPTIONS_BYTES] = "";

	/* An option that `given` itself overrides must not move anything in the list. */
	merge_in_order(deduplicated, given);
	merge_in_order(list, deduplicated);
}
