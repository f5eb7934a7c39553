/* Reads the TALLYCTL_* environment variables that can replace arguments of `init` and `join`. */
#include "base/alloc.h"
#include "base/error.h"
#include "cmd/lib/option_list.h"
#include "cmd/lib/setting.h"
#include "cmd/tallyctl/question.h"
#include "ext/setup/ctl/setup.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LINE_BYTES (TOKEN_TEXT_BYTES + 32)

/* An empty variable counts as missing, because templates often leave one behind. */
static char *raw_variable(const char *name)
{
	char *value = getenv(name);

	return value && *value ? value : NULL;
}

/* `docker run --env-file` passes quotes, comments and CRs on. A value with wrong quotes stays as it
 * is, so that its reader refuses it by name. */
static char *variable(const char *name)
{
	char *value = raw_variable(name), *copy = value ? xstrdup(value) : NULL;

	if (copy && !setting_unquote(copy))
		setting_unquote(value);
	free(copy);
	return raw_variable(name);
}

int setup_read_environment(struct ctl_setup_options *o)
{
	const char *options = variable("TALLYCTL_OPTIONS");
	char all[sizeof(o->mount_options)];

	if (!o->name)
		o->name = variable("TALLYCTL_NAME");
	if (!o->address)
		o->address = variable("TALLYCTL_ADDRESS");
	option_list_normalize(o->mount_options);
	if (!options)
		return CTL_DONE;
	/* The daemon uses an option's last value, so -o overrides TALLYCTL_OPTIONS. */
	if ((size_t)snprintf(all, sizeof(all), "%s%s%s", options, o->mount_options[0] ? "," : "",
			     o->mount_options) >= sizeof(all))
		return ctl_misuse("TALLYCTL_OPTIONS is too long");
	option_list_normalize(all);
	memcpy(o->mount_options, all, sizeof(all));
	return CTL_DONE;
}

/* Reads the token from the argument, TALLYCTL_TOKEN or TALLYCTL_TOKEN_FILE. "-" means stdin. */
static int read_token_line(const char *argument, char line[LINE_BYTES], struct error *why)
{
	const char *text = argument ? argument : raw_variable("TALLYCTL_TOKEN");
	const char *file = variable("TALLYCTL_TOKEN_FILE");

	if (text && strcmp(text, "-") != 0) {
		snprintf(line, LINE_BYTES, "%s", text);
		return 0;
	}
	if (!text && !file)
		return error_fail(why, -ENOENT, "give a token: run tallyctl token on a member");
	FILE *f = text ? stdin : fopen(file, "re");
	if (!f)
		return error_fail(why, -EIO, "TALLYCTL_TOKEN_FILE: cannot read the file: %s",
				  strerror(errno));
	/* Skip empty lines and comments. */
	for (line[0] = '\0'; fgets(line, LINE_BYTES, f); line[0] = '\0') {
		const char *start = setting_skip_mark(line);
		if (!strchr("#", start[strspn(start, SETTING_BLANKS)]))
			break;
	}
	if (text)
		question_use_terminal();
	else
		fclose(f);
	return 0;
}

/* Parses the token, and overwrites `argument`. If that is NULL, the environment has the token. */
int setup_take_token(char *argument, struct token *out, struct error *why)
{
	char line[LINE_BYTES], *rest = NULL;
	const char *word = "";
	int error = read_token_line(argument, line, why);

	/* Any user can see the arguments with ps(1). */
	if (argument)
		memset(argument, 'x', strlen(argument));
	if (error)
		return error;
	/* The text may be the whole line that `tallyctl token` prints. */
	for (char *at = setting_skip_mark(line);
	     (at = strtok_r(at, "'\"" SETTING_BLANKS, &rest)) && *at != '#'; at = NULL)
		word = at;
	error = token_parse(word, out);
	const bool is_utf16 = strspn(line, "\xfe\xff") > 1; /* That is its byte order mark. */
	explicit_bzero(line, sizeof(line));
	if (error && is_utf16)
		error_set(why, "the token is in UTF-16: save it as UTF-8");
	else if (error == -EBADMSG)
		error_set(why, "the token is mistyped or truncated: copy it again");
	else if (error)
		error_set(why,
			  "the token is from a newer version of tallyfs: upgrade this machine");
	return error;
}

void setup_clear_environment(void)
{
	static const char *const names[] = {"TALLYCTL_TOKEN", "TALLYCTL_TOKEN_FILE",
					    "TALLYCTL_NAME", "TALLYCTL_ADDRESS",
					    "TALLYCTL_OPTIONS"};
	char *token = raw_variable("TALLYCTL_TOKEN");

	/* /proc/PID/environ shows the original memory, whatever unsetenv(3) does. */
	if (token)
		memset(token, 'x', strlen(token));
	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
		unsetenv(names[i]);
}
