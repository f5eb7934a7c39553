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

char *option_list_next(char **rest)
{
	char *first = *rest, *at = first;

	if (!first)
		return NULL;
	for (bool quoted = false; *at && (quoted || *at != ','); at++)
		quoted ^= *at == '"' && (quoted || strchr(at + 1, '"'));
	*rest = *at ? at + 1 : NULL;
	*at = '\0';
	return first;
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
	size_t name_size = strlen(name);
	bool found = false;

	for (const char *at = list; *at; at += strspn(at, ",")) {
		size_t size = strcspn(at, ",");
		if (strcspn(at, ",=") == name_size && strncmp(at, name, name_size) == 0) {
			size_t skip = name_size + (size > name_size);
			snprintf(value, PATH_MAX, "%.*s", (int)(size - skip), at + skip);
			found = true;
		}
		at += size;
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
	for (char *at = list; *at;) {
		char *next = at + strcspn(at, ",");
		if (strcspn(at, ",=") != strlen(name) || strncmp(at, name, strlen(name)) != 0)
			at = next + (*next != '\0');
		else if (*next)
			memmove(at, next + 1, strlen(next));
		else
			*(at -= at > list) = '\0'; /* The last option: cut at its comma. */
	}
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
	char name[64], opposite[sizeof(name) + 2], current[PATH_MAX];

	for (const char *at = given; *(at += strspn(at, ",")); at += strcspn(at, ",")) {
		const size_t size = strcspn(at, ","), name_size = strcspn(at, ",=");
		const size_t skip = name_size + (size > name_size);
		snprintf(name, sizeof(name), "%.*s", (int)name_size, at);
		if (strcmp(name, "ro") == 0 || strcmp(name, "rw") == 0)
			snprintf(opposite, sizeof(opposite), "%s", name[1] == 'o' ? "rw" : "ro");
		else if (strncmp(name, "no", 2) == 0)
			snprintf(opposite, sizeof(opposite), "%s", name + 2);
		else
			snprintf(opposite, sizeof(opposite), "no%s", name);
		option_list_remove(list, opposite);
		if (option_list_get(list, name, current) &&
		    span_equal(span_of_string(current), (struct span){at + skip, size - skip}))
			continue;
		option_list_remove(list, name);
		option_list_append(list, at, size);
	}
}

void option_list_merge(char *list, const char *given)
{
	char deduplicated[NODE_OPTIONS_BYTES] = "";

	/* An option that `given` itself overrides must not move anything in the list. */
	merge_in_order(deduplicated, given);
	merge_in_order(list, deduplicated);
}
