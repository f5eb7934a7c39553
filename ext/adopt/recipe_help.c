/* recipe_help.c: the recipes in `tallyctl help`, and in completion. */
#include "cmd/lib/completion.h"
#include "cmd/tallyctl/ext.h"
#include "ext/adopt/copy/recipe.h"

#include <stdio.h>
#include <string.h>

static void list_recipes(void)
{
	printf("usage: tallyctl help recipes/NAME\n\n"
	       "adopt takes its default options from a recipe, at or below these paths:\n");
	for (const struct recipe *r = recipe_list(); r->name; r++) {
		printf("  recipes/%-12s", r->name);
		for (const char *const *path = r->options->paths; *path; path++)
			printf(" %s", *path);
		putchar('\n');
	}
}

bool recipes_print_help(const char *topic)
{
	const struct recipe *r = strncmp(topic, "recipes/", 8) == 0 ? recipe_find(topic + 8) : NULL;

	if (r)
		fputs(r->text, stdout);
	else if (strcmp(topic, "recipes") == 0)
		list_recipes();
	else
		return false;
	return true;
}

void recipes_offer(const char *typed, const char *prefix, const char *other)
{
	completion_offer(typed, "%s", other);
	for (const struct recipe *r = recipe_list(); r->name; r++)
		completion_offer(typed, "%s%s", prefix, r->name);
}
