/* Shell completion for the daemon's flags and mount options. */
#include "cmd/tallyfs/complete.h"

#include "cmd/lib/completion.h"
#include "cmd/tallyfs/option_table.h"

#include <string.h>

/* Returns the length of the "-o" or "-fo" that begins a word, or 0. */
static size_t dash_o_size(const char *word)
{
	const size_t size = word[0] == '-' ? 1 + strspn(word + 1, "fd") : 0;

	return size > 0 && word[size] == 'o' ? size + 1 : 0;
}

/* Completes the last option name or value in a comma-separated -o list. */
static void complete_list(char *list)
{
	char *value = strrchr(list, ',') ? strrchr(list, ',') + 1 : list;
	const char *name = strsep(&value, "=");
	const struct option_rule *r = option_find(name);

	if (value) {
		completion_begin(value, r && r->value ? r->value : "");
		return;
	}
	completion_begin(name, "");
	for (r = option_table; r->name; r++)
		completion_offer(name, "%s%s", r->name, option_takes_value(r) ? "=" : "");
}

int complete_word(const char *previous, char *typed)
{
	static const char *const flags[] = {"-o", "-f",        "-d",     "-V",
					    "-h", "--version", "--help", NULL};

	if (dash_o_size(typed) || (*previous && !previous[dash_o_size(previous)])) {
		complete_list(typed + dash_o_size(typed)); /* In or after a -o. */
		return 0;
	}
	completion_begin(typed, typed[0] == '-' ? "" : "DIR");
	for (size_t i = 0; typed[0] == '-' && flags[i]; i++)
		completion_offer(typed, "%s", flags[i]);
	return 0;
}
