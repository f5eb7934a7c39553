/* The options file of a copy (local files that `tallyctl adopt` keeps in sync with the cluster).
 * Each line is "key = value", empty, or a "#" comment. A key of a list may be repeated. A value may
 * have quotes and a comment, but a shell command is taken literally, so that it needs no second
 * level of quoting. A line that begins with a tab continues the value of the line before it, after
 * a newline. OPTIONS_DEFINED masks the keys that the cluster stores too, in the copy's
 * "definition". */
#include "ext/adopt/copy/options.h"

#include "base/dir_sync.h"
#include "base/durable_file.h"
#include "base/duration.h"
#include "base/path_trust.h"
#include "base/read_whole.h"
#include "cmd/lib/setting.h"
#include "ext/adopt/copy/names.h"
#include "cmd/tallyctl/service/service_conf.h"
#include "store/command/command.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define OPTIONS_SHELL (OPTION_TEST | OPTION_COMMAND | OPTION_VERIFY)
#define OPTIONS_PATHS (OPTION_PATH | OPTION_NAME | OPTION_MACHINE)
#define HEADER                                                                                     \
	"# The options of a copy; see `tallyctl help copies`. Changes apply from the next pass.\n" \
	"# To change a path or the name, unadopt the copy and adopt it again.\n"

enum option_kind { KIND_TEXT, KIND_LIST, KIND_FLAG };

struct option_key {
	const char *name;
	unsigned bit; /* enum copy_option */
	size_t offset;
	enum option_kind kind;
	size_t count_max;
};

#define AT(field) offsetof(struct copy_options, field)
static const struct option_key file_keys[] = {
	{"path", OPTION_PATH, AT(paths), KIND_LIST, COPY_PATHS_MAX},
	{"name", OPTION_NAME, AT(name), KIND_TEXT, 1},
	{"test", OPTION_TEST, AT(test), KIND_TEXT, 1},
	{"command", OPTION_COMMAND, AT(command), KIND_TEXT, 1},
	{"reload", OPTION_RELOAD, AT(reloads), KIND_LIST, CTL_RELOADS_MAX},
	{"restart", OPTION_RESTART, AT(restarts), KIND_LIST, CTL_RELOADS_MAX},
	{"verify", OPTION_VERIFY, AT(verify), KIND_TEXT, 1},
	{"edits", OPTION_EDITS, AT(edits_text), KIND_TEXT, 1},
	{"exclude", OPTION_EXCLUDE, AT(excludes), KIND_LIST, CTL_EXCLUDES_MAX},
	{"private", OPTION_PRIVATE, AT(private), KIND_FLAG, 1},
	{"rolling", OPTION_ROLLING, AT(rolling), KIND_FLAG, 1},
	{"max-time", OPTION_MAX_TIME, AT(max_time_text), KIND_TEXT, 1},
	{"recipe", OPTION_RECIPE, AT(recipes), KIND_LIST, CTL_RECIPES_MAX},
	{"node", OPTION_MACHINE, AT(node), KIND_TEXT, 1},
	{"mountpoint", OPTION_MACHINE, AT(mountpoint), KIND_TEXT, 1},
	{"warning", OPTION_MACHINE, AT(warning), KIND_TEXT, 1},
	{0},
};

/* The keys of a recipe, which holds the built-in options for a common service. What is shared, and
 * what happens to edits, is for the user to decide. */
static const struct option_key recipe_keys[] = {
	{"path", OPTION_PATH, AT(paths), KIND_LIST, COPY_PATHS_MAX},
	{"needs", 0, AT(needs), KIND_LIST, COPY_NEEDS_MAX},
	{"test", OPTION_TEST, AT(test), KIND_TEXT, 1},
	{"command", OPTION_COMMAND, AT(command), KIND_TEXT, 1},
	{"reload", OPTION_RELOAD, AT(reloads), KIND_LIST, 1},
	{"verify", OPTION_VERIFY, AT(verify), KIND_TEXT, 1},
	{"exclude", OPTION_EXCLUDE, AT(excludes), KIND_LIST, CTL_EXCLUDES_MAX},
	{0},
};

static const char *state_root_or_default(const char *otherwise)
{
	const char *given = getenv("TALLYCTL_STATE");

	return given && *given ? given : otherwise;
}

const char *copy_state_root(void)
{
	return state_root_or_default("/var/lib/tallyctl");
}

const char *copy_options_directory(char out[COPY_FILE_BYTES])
{
	snprintf(out, COPY_FILE_BYTES, "%s/copies", state_root_or_default(SERVICE_CONF_DIR));
	return out;
}

const char *copy_options_file(const char *id, char out[COPY_FILE_BYTES])
{
	snprintf(out, COPY_FILE_BYTES, "%s/copies/%s" COPY_OPTIONS_SUFFIX,
		 state_root_or_default(SERVICE_CONF_DIR), id);
	return out;
}

bool copy_options_fail(struct copy_options *o, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	if (!o->problem[0])
		vsnprintf(o->problem, sizeof(o->problem), format, args);
	va_end(args);
	return false;
}

int copy_options_refuse(const struct copy_options *o)
{
	return o->problem[0] ? ctl_refuse("%s", o->problem) : CTL_DONE;
}

/* --- checking --- */

static bool is_valid_key(const char *text)
{
	const struct span key = span_of_string(text);

	return command_key_valid(key) && !ctl_key_reserved(key) && !strstr(text, COPY_VARIANT);
}

/* Checks that each path can be a key, and that no two overlap, locally or as keys. */
static bool check_paths(struct copy_options *o)
{
	for (const char *const *path = o->paths; *path; path++) {
		if (**path != '/' || !is_valid_key(*path + 1))
			return copy_options_fail(o, "%s is not a path that can be shared", *path);
		for (const char *const *other = o->paths; other < path; other++)
			if (copy_paths_overlap(*path, *other) ||
			    copy_paths_overlap(copy_default_name(*path), copy_default_name(*other)))
				return copy_options_fail(o, "%s overlaps %s: give only one of them",
							 *path, *other);
	}
	return true;
}

static const char *const edits_words[] = {
	[EDITS_KEEP] = "keep", [EDITS_PUBLISH] = "publish", [EDITS_REVERT] = "revert"};

bool copy_edits_parse(const char *text, enum copy_edits *out)
{
	for (*out = EDITS_KEEP; *out <= EDITS_REVERT; ++*out)
		if (strcasecmp(text, edits_words[*out]) == 0)
			return true;
	return false;
}

/* Refuses a command that the shell would read differently from its author. */
static bool check_command(struct copy_options *o, const char *command)
{
	char word[PATH_MAX];

	if (!command)
		return true;
	if (fnmatch("*\nexclude =*", command, FNM_CASEFOLD) == 0)
		return copy_options_fail(o,
					 "a tab makes \"exclude =\" part of the command above it: "
					 "remove the tab");
	snprintf(word, sizeof(word), "%s", command);
	if (strchr("'\"", *word) && !setting_unquote(word) && strchr(word, ' ') &&
	    !strchr(word, '$') && access(word, F_OK) != 0)
		return copy_options_fail(
			o, "the quotes make %s the name of one program: leave them out", command);
	return true;
}

bool copy_options_complete(struct copy_options *o)
{
	if (!o->edits_text)
		o->edits_text = "keep";
	if (!o->max_time_text)
		o->max_time_text = "5m";
	if (!o->paths[0] || !o->name || !o->node)
		return copy_options_fail(o, "a path, the name and the node are required");
	if (!is_valid_key(o->name) || key_is_definition(span_of_string(o->name)))
		return copy_options_fail(o, "\"%s\" is not a valid name below the mount point",
					 o->name);
	if (duration_parse(o->max_time_text, &o->max_time_ns) < 0 || o->max_time_ns <= 0 ||
	    o->max_time_ns > INT64_MAX / 2)
		return copy_options_fail(o, "max-time must be a duration such as 30s, not \"%s\"%s",
					 o->max_time_text, duration_advice(o->max_time_text));
	if (!copy_edits_parse(o->edits_text, &o->edits))
		return copy_options_fail(o, "edits must be keep, publish or revert, not \"%s\"",
					 o->edits_text);
	o->edits_text = edits_words[o->edits];
	return check_paths(o) && !o->problem[0];
}

bool copy_options_check(struct copy_options *o)
{
	const char *wrong, *unit;

	if (!copy_options_complete(o))
		return false;
	for (const char *const *pattern = o->excludes; *pattern; pattern++)
		if ((wrong = setting_check_pattern(*pattern)))
			return copy_options_fail(o, "exclude = %s: %s", *pattern, wrong);
	for (size_t i = 0; (unit = copy_options_unit(o, i)); i++)
		if (strpbrk(unit, "," SETTING_BLANKS))
			return copy_options_fail(o, "\"%s\" is not one unit: give each separately",
						 unit);
	return check_command(o, o->test) && check_command(o, o->command) &&
	       check_command(o, o->verify);
}

/* --- reading --- */

static bool is_one_of(const char *word, const char *pattern)
{
	return fnmatch(pattern, word, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

/* Returns true if a value has neither quotes nor a comment. A path may be "/srv/disk #1". */
static bool is_literal(const struct option_key *k, const char *value)
{
	return k->bit & OPTIONS_SHELL ||
	       (k->bit & OPTIONS_PATHS && is_one_of(value, "[!'\"]* #[! ]*"));
}

/* Removes what does not belong to a value, in place. Returns what is wrong with it, or NULL. */
static const char *clean_value(const struct option_key *k, char *value)
{
	const char *wrong = is_literal(k, value) ? NULL : setting_unquote(value);
	const char *ignored = k->bit & OPTIONS_PATHS ? "/" : "";

	if (k->bit & OPTIONS_SHELL)
		ignored = SETTING_BLANKS;
	for (size_t end = strlen(value);
	     end-- > 0 && strchr(ignored, value[end]) && (end == 0 || value[end - 1] != '\\');)
		value[end] = '\0';
	return wrong;
}

/* Stores one value. Returns what is wrong with it, or NULL. */
static const char *store_value(struct copy_options *o, const struct option_key *k, char *value)
{
	const char *wrong = clean_value(k, value);
	void *field = (char *)o + k->offset;
	size_t count = 0;

	if (wrong)
		return wrong;
	if (k->kind == KIND_FLAG) {
		*(bool *)field = is_one_of(value, "@(yes|true|on|1)");
		return *(bool *)field || is_one_of(value, "@(no|false|off|0)")
			       ? NULL
			       : "expected yes or no";
	}
	const char **texts = field;
	while (count < k->count_max && texts[count])
		count++;
	if (count == k->count_max)
		return "this key appears too many times";
	texts[count] = *value ? value : NULL;
	return NULL;
}

/* Returns the key of a "key = value" line, or NULL. */
static const struct option_key *find_key(const struct option_key *allowed, const char *line)
{
	const size_t end = strcspn(line, "=\n");
	const struct span name = setting_trim(line, end);

	for (const struct option_key *k = allowed; k->name && line[end] == '='; k++)
		if (strlen(k->name) == name.size && strncasecmp(k->name, name.data, name.size) == 0)
			return k;
	return NULL;
}

/* Returns true if the line `next` continues the value of `k`. After any other key than a command,
 * a setting, a comment or an empty line is merely indented. */
static bool continues(const struct option_key *k, const char *next)
{
	return k && *next == '\t' &&
	       (k->bit & OPTIONS_SHELL || (next[strcspn(next, "=#\n")] != '=' &&
					   !strchr("#;\n", next[strspn(next, " \t\r")])));
}

/* Terminates the line of the key `k` at `at`, after joining its continuation lines in place without
 * their leading tabs and CRs, and counting them in *number. Returns the next line. */
static char *split_line(char *at, const struct option_key *k, unsigned *number)
{
	const bool indented = *at == '\t'; /* Then a continuation needs a second tab. */
	char *end = at;

	for (; *at && (*at != '\n' || (continues(k, at + 1) && (!indented || at[2] == '\t')));
	     at++) {
		if (*at != '\r' || at[1] != '\n')
			*end++ = *at;
		*number += *at == '\n';
		at += *at == '\n' ? 1 + indented : 0;
	}
	char *next = at + (*at == '\n');
	*end = '\0';
	return next;
}

/* Parses all lines, even after an error, so that the copy can still be found by its paths.
 * Returns the keys that the text has. */
static unsigned parse_text(struct copy_options *o, const struct option_key *allowed, char *text)
{
	unsigned seen = 0;

	text = setting_skip_mark(text);
	for (unsigned line_number = 1; *text; line_number++) {
		const unsigned first = line_number;
		const struct option_key *k = find_key(allowed, text);
		char *next = split_line(text, k, &line_number), *equals = strchr(text, '=');
		const char *wrong = NULL;
		if (k)
			wrong = store_value(o, k, equals + 1 + strspn(equals + 1, " \t"));
		else if (!strchr("#;", text[strspn(text, SETTING_BLANKS)]))
			wrong = equals ? "unknown key" : "expected KEY = VALUE";
		if (wrong)
			copy_options_fail(o, "line %u: %s", first, wrong);
		seen |= k ? k->bit : 0;
		text = next;
	}
	return seen;
}

/* Returns false only if the file is missing. Any error, including that, goes to out->problem. */
bool copy_options_read(const char *id, struct copy_options *out)
{
	char file[COPY_FILE_BYTES], wrong[sizeof(out->problem)];
	struct error why;

	*out = (struct copy_options){0};
	snprintf(out->id, sizeof(out->id), "%s", id);
	const int error = read_settings(copy_options_file(id, file), &out->text);
	if (error) {
		writer_free(&out->text); /* Callers free nothing for a missing file. */
		copy_options_fail(out, "%s", strerror(-error));
	} else {
		const char *text = (char *)out->text.data;
		if (strlen(text) + 1 != out->text.size)
			copy_options_fail(out, "it is not a text file in UTF-8");
		if (strchr(text, '\r') && !strchr(text, '\n'))
			copy_options_fail(out, "its line ends are carriage returns");
		parse_text(out, file_keys, (char *)out->text.data);
		if (path_trust_content(file, &why) < 0)
			copy_options_fail(out, "%s", why.text);
	}
	if (!copy_options_check(out)) {
		memcpy(wrong, out->problem, sizeof(wrong));
		out->problem[0] = '\0';
		copy_options_fail(out, "%s: %s; correct the file, or unadopt the copy", file,
				  wrong);
	}
	return error != -ENOENT;
}

void copy_options_parse_recipe(const char *text, struct copy_options *out)
{
	*out = (struct copy_options){0};
	writer_raw(&out->text, text, strlen(text) + 1);
	parse_text(out, recipe_keys, (char *)out->text.data);
}

unsigned copy_options_parse(struct span lines, struct copy_options *out)
{
	*out = (struct copy_options){0};
	writer_raw(&out->text, lines.data, lines.size);
	writer_u8(&out->text, '\0');
	return parse_text(out, file_keys, (char *)out->text.data) & OPTIONS_DEFINED;
}

void copy_options_clone(const struct copy_options *o, struct copy_options *out)
{
	struct writer text = {0};

	copy_options_encode(o, OPTIONS_DEFINED, &text);
	copy_options_parse(span_of_writer(&text), out);
	writer_free(&text);
}

void copy_options_free(struct copy_options *o)
{
	writer_free(&o->text);
}

/* --- comparing and merging --- */

/* Returns the value number `index` of a key, or NULL. */
static const char *value_of(const struct copy_options *o, const struct option_key *k, size_t index)
{
	const void *field = (const char *)o + k->offset;

	if (index >= k->count_max)
		return NULL;
	if (k->kind == KIND_FLAG)
		return *(const bool *)field ? "yes" : "no";
	return ((const char *const *)field)[index];
}

bool copy_options_lists(const char *const *list, const char *value)
{
	while (*list && strcmp(*list, value) != 0)
		list++;
	return *list;
}

/* Indexes the units to reload, followed by those to restart. Returns NULL after the last. */
const char *copy_options_unit(const struct copy_options *o, size_t index)
{
	size_t reloads = 0;

	while (o->reloads[reloads])
		reloads++;
	return index < reloads ? o->reloads[index] : o->restarts[index - reloads];
}

static bool lists_all(const char *const *list, const char *const *values)
{
	while (*values && copy_options_lists(list, *values))
		values++;
	return !*values;
}

static int64_t max_time_ns(const struct copy_options *o)
{
	int64_t ns = 0;

	return o->max_time_text && duration_parse(o->max_time_text, &ns) == 0 ? ns : 0;
}

/* Compares one key of two copies. The order of patterns and the unit of a time do not matter. */
static bool same_value(const struct copy_options *a, const struct copy_options *b,
		       const struct option_key *k)
{
	if (k->bit == OPTION_EXCLUDE)
		return lists_all(a->excludes, b->excludes) && lists_all(b->excludes, a->excludes);
	if (k->bit == OPTION_MAX_TIME)
		return max_time_ns(a) == max_time_ns(b);
	for (size_t i = 0;; i++) {
		const char *x = value_of(a, k, i), *y = value_of(b, k, i);
		if (!x || !y || !span_equal(setting_trim(x, strlen(x)), setting_trim(y, strlen(y))))
			return x == y;
	}
}

unsigned copy_options_differ(const struct copy_options *a, const struct copy_options *b)
{
	unsigned keys = 0;

	for (const struct option_key *k = file_keys; k->name; k++)
		if (k->bit & OPTIONS_DEFINED && !same_value(a, b, k))
			keys |= k->bit;
	return keys;
}

void copy_options_take(struct copy_options *to, const struct copy_options *from, unsigned keys)
{
	for (const struct option_key *k = file_keys; k->name; k++)
		if (k->bit & keys & OPTIONS_DEFINED)
			memcpy((char *)to + k->offset, (const char *)from + k->offset,
			       k->kind == KIND_FLAG ? sizeof(bool) : k->count_max * sizeof(char *));
}

void copy_options_add_excludes(struct copy_options *o, const char *const *patterns)
{
	size_t count = 0;

	while (o->excludes[count])
		count++;
	for (; *patterns; patterns++) {
		if (!**patterns || copy_options_lists(o->excludes, *patterns))
			continue;
		if (count == CTL_EXCLUDES_MAX)
			copy_options_fail(o, "the copy would have too many patterns: edit its "
					     "options file");
		else
			o->excludes[count++] = *patterns;
	}
}

struct copy_option_names copy_options_names(unsigned keys)
{
	struct copy_option_names names = {""};
	size_t size = 0;

	for (const struct option_key *k = file_keys; k->name; k++)
		if (k->bit & keys & OPTIONS_DEFINED)
			size += (size_t)snprintf(names.text + size, sizeof(names.text) - size,
						 "%s%s", size > 0 ? ", " : "", k->name);
	return names;
}

/* --- writing --- */

static void append(struct writer *out, const char *text)
{
	writer_raw(out, text, strlen(text));
}

static void encode_line(const struct option_key *k, const char *value, struct writer *out)
{
	struct writer text = {0};

	if (is_literal(k, value))
		append(&text, value + strspn(value, " \t"));
	else
		setting_quote(&text, value);
	append(out, k->name);
	append(out, " = ");
	for (size_t i = 0; i < text.size; i++)
		append(out, text.data[i] == '\n' ? "\n\t" : (char[]){(char)text.data[i], '\0'});
	append(out, "\n");
	writer_free(&text);
}

void copy_options_encode(const struct copy_options *o, unsigned keys, struct writer *out)
{
	const char *value;

	for (const struct option_key *k = file_keys; k->name; k++)
		for (size_t i = 0; k->bit & keys && (value = value_of(o, k, i)); i++)
			encode_line(k, value, out);
}

/* Also writes "key =" for a key without a value, so that it overrides the common one. */
void copy_options_encode_overrides(const struct copy_options *o, unsigned keys, struct writer *out)
{
	copy_options_encode(o, keys, out);
	for (const struct option_key *k = file_keys; k->name; k++)
		if (k->bit & keys && !value_of(o, k, 0))
			writer_line(out, "%s =", k->name);
}

static json_t *value_json(const struct copy_options *o, const struct option_key *k)
{
	const char *value = value_of(o, k, 0);

	if (k->kind == KIND_FLAG)
		return json_boolean(value && strcmp(value, "yes") == 0);
	if (k->kind == KIND_TEXT)
		return ctl_json_string_or_null(value ? value : "");
	json_t *list = json_array();
	for (size_t i = 0; (value = value_of(o, k, i)); i++)
		json_array_append_new(list, ctl_json_string_or_null(value));
	return list;
}

json_t *copy_options_json(const struct copy_options *o)
{
	json_t *object = json_object();

	for (const struct option_key *k = file_keys; k->name; k++) {
		/* In the output of adopt, "path" has always been the shared path. */
		const char *name = k->offset == AT(paths)           ? "paths"
				   : k->offset == AT(max_time_text) ? "max_time"
								    : k->name;
		if (k->bit & OPTIONS_FILE)
			json_object_set_new(object, name, value_json(o, k));
	}
	return object;
}

static int make_directory(const char *path, mode_t mode)
{
	if (mkdir(path, mode) == 0)
		return dir_sync_parent(path);
	return errno == EEXIST ? 0 : -errno;
}

bool copy_options_write(struct copy_options *o)
{
	char directory[COPY_FILE_BYTES], file[COPY_FILE_BYTES], temporary[COPY_FILE_BYTES + 4];
	struct writer text = {0};

	append(&text, HEADER);
	copy_options_encode(o, OPTIONS_FILE, &text);
	snprintf(temporary, sizeof(temporary), "%s.new", copy_options_file(o->id, file));
	int error = make_directory(state_root_or_default(SERVICE_CONF_DIR), 0755);
	if (!error)
		error = make_directory(copy_options_directory(directory), 0700);
	if (!error)
		error = durable_file_replace(AT_FDCWD, temporary, file, 0600,
					     writer_span(&text, 0, text.size));
	writer_free(&text);
	return !error || copy_options_fail(o, "cannot write %s: %s", file, strerror(-error));
}

void copy_quote_words(const char *const *words, struct writer *out)
{
	for (const char *const *word = words; *word; word++) {
		const bool plain = **word && !strpbrk(*word, " \t\n!\"#$&'()*;<>?[\\`{|}~");
		append(out, word == words ? "" : " ");
		append(out, plain ? "" : "'");
		for (const char *at = *word; *at; at++)
			append(out, *at == '\'' ? "'\\''" : (char[]){*at, '\0'});
		append(out, plain ? "" : "'");
	}
	writer_u8(out, '\0');
}
