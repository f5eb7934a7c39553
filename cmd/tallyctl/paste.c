/* Adds --endpoints to the commands that messages suggest. */
#include "cmd/tallyctl/paste.h"

#include "base/shell_word.h"

#include <fnmatch.h>
#include <limits.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Matches a suggested command that has no path, but only options, numbers or placeholders (group
 * 1), and then its end. A path would identify the node by itself. */
#define COMMAND                                                                                    \
	"(tallyctl (status|log|show|undo|compact|backup|locks|get --consistency serial|"           \
	"confirm|(token|mirror) list|mirror reset|doctor|"                                         \
	"(lease revoke|member (down|promote|remove)|mirror forget) [[:alnum:]._-]+)"               \
	"( [-0-9A-Z][-[:alnum:]]*)*)([`;,]|$)"

static const char *node_endpoints, *node_secret;
static bool (*node_is_only)(const char *data);

void paste_set_node(const char *endpoints, const char *secret, bool (*is_only)(const char *data))
{
	node_endpoints = endpoints;
	node_secret = secret;
	node_is_only = is_only;
}

/* Returns " --endpoints ..." for this command's node, or "" if the machine has no other node. */
const char *paste_node(void)
{
	static char options[2 * sizeof(struct shell_word) + 32];
	char data[PATH_MAX], key[PATH_MAX];

	if (!node_endpoints)
		return "";
	const char *node = realpath(node_endpoints, data) ? data : node_endpoints;
	const bool has_key = node_secret && realpath(node_secret, key);
	snprintf(options, sizeof(options), " --endpoints %s%s%s", shell_word(node).text,
		 has_key ? " --secret " : "", has_key ? shell_word(key).text : "");
	return node_is_only(node) ? "" : options;
}

char *paste_add_node(char *text, size_t size)
{
	regex_t command;
	regmatch_t found[2];

	if (!strstr(text, "tallyctl ") || regcomp(&command, COMMAND, REG_EXTENDED) != 0)
		return text;
	for (char *at = text; regexec(&command, at, 2, found, 0) == 0;) {
		at += found[1].rm_eo;
		/* A command followed by "on" or "there" is meant for another machine. */
		const bool elsewhere = fnmatch("` @(on|there)*", at, FNM_EXTMATCH) == 0;
		const char *options = elsewhere ? "" : paste_node();
		if (strlen(text) + strlen(options) >= size)
			break;
		memmove(at + strlen(options), at, strlen(at) + 1);
		at = mempcpy(at, options, strlen(options));
	}
	regfree(&command);
	return text;
}
