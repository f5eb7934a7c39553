/* Parses the command line of tallyctl. */
#include "cmd/lib/quantity.h"
#include "cmd/lib/suggest.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/revision_arg.h"
#include "store/machine/state/lease.h"

#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define TIMEOUT_DEFAULT_NS INT64_C(5000000000)
#define SETTLE_DEFAULT_NS INT64_C(1000000000)
#define TIMEOUT_MAX_NS (INT64_C(86400) * 1000000000)

/* getopt_long returns this number plus the index in `options` for an option without a letter. */
#define OPTION_CODE_FIRST 256

bool ctl_number_parse(const char *text, uint64_t *out)
{
	char *end;

	if (text[0] < '0' || text[0] > '9')
		return false;
	errno = 0;
	unsigned long long n = strtoull(text, &end, 10);
	if (errno || *end)
		return false;
	*out = n;
	return true;
}

static bool timeout_parse(const char *text, int64_t *out)
{
	return quantity_duration(text, out) == 0 && *out > 0 && *out <= TIMEOUT_MAX_NS;
}

/*
 * Parses an option value that must be one of the two words passed in `no` and `yes`. *out becomes
 * true for the word in `yes`.
 */
static bool choice_parse(const char *text, const char *no, const char *yes, bool *out)
{
	*out = strcmp(text, yes) == 0;
	return *out || strcmp(text, no) == 0;
}

static void option_error(struct ctl_options *o, const char *what, const char *text)
{
	if (!o->wrong[0])
		snprintf(o->wrong, sizeof(o->wrong), "%s: %.150s", text, what);
}

static void option_value_error(struct ctl_options *o, const char *name, const char *text)
{
	if (!o->wrong[0])
		snprintf(o->wrong, sizeof(o->wrong), "--%s: malformed value \"%s\"", name, text);
}

/*
 * Rejects an --exclude pattern with a slash, because patterns match file names and not paths. The
 * message suggests a corrected pattern only for trailing slashes, since one component of a longer
 * path would match too many files.
 */
static void option_refuse_slash(struct ctl_options *o, const char *text)
{
	size_t size = strcspn(text, "/");
	bool trailing = size > 0 && text[size + strspn(text + size, "/")] == '\0';
	const char *rule = "--exclude matches names at any depth, not paths";

	if (o->wrong[0])
		return;
	if (trailing)
		snprintf(o->wrong, sizeof(o->wrong), "%s: write --exclude '%.*s'", rule, (int)size,
			 text);
	else
		snprintf(o->wrong, sizeof(o->wrong),
			 "%s: write a name without a slash instead of \"%s\"", rule, text);
}

static bool set_name(struct ctl_options *o, const char *text)
{
	o->name = text;
	return *text != '\0';
}

static bool set_data(struct ctl_options *o, const char *text)
{
	o->data = text;
	return *text != '\0';
}

static bool set_config(struct ctl_options *o, const char *text)
{
	o->config = text;
	return *text != '\0';
}

static bool set_etcd_root(struct ctl_options *o, const char *text)
{
	o->etcd_root = text;
	return true;
}

static bool set_quota(struct ctl_options *o, const char *text)
{
	o->quota = text;
	return *text != '\0';
}

static bool set_from(struct ctl_options *o, const char *text)
{
	o->from = text;
	return *text != '\0';
}

static bool set_replace(struct ctl_options *o, const char *text)
{
	o->replace = text;
	return *text != '\0';
}

static bool set_mount_options(struct ctl_options *o, const char *text)
{
	size_t used = strlen(o->mount_options), left = sizeof(o->mount_options) - used;

	return (size_t)snprintf(o->mount_options + used, left, "%s%s", used ? "," : "", text) <
	       left;
}

static bool set_endpoints(struct ctl_options *o, const char *text)
{
	o->endpoints = text;
	return true;
}

static bool set_secret(struct ctl_options *o, const char *text)
{
	o->secret = text;
	return *text != '\0';
}

static bool set_balance(struct ctl_options *o, const char *text)
{
	return balance_policy_parse(text, &o->policy) == 0;
}

static bool set_timeout(struct ctl_options *o, const char *text)
{
	o->timeout_given = true;
	return timeout_parse(text, &o->timeout_ns);
}

static bool set_output(struct ctl_options *o, const char *text)
{
	return choice_parse(text, "text", "json", &o->json);
}

static bool set_json(struct ctl_options *o, const char *text)
{
	(void)text;
	return o->json = true;
}

static bool set_rev(struct ctl_options *o, const char *text)
{
	o->rev = text;
	return strcmp(text, "0") == 0 || revision_arg_parse(text, &(struct revision_arg){0});
}

static bool set_consistency(struct ctl_options *o, const char *text)
{
	return choice_parse(text, "linearizable", "serial", &o->serial);
}

static bool set_limit(struct ctl_options *o, const char *text)
{
	return ctl_number_parse(text, &o->limit);
}

static bool set_before(struct ctl_options *o, const char *text)
{
	return ctl_number_parse(text, &o->before) && o->before > 0;
}

static bool set_settle(struct ctl_options *o, const char *text)
{
	return quantity_duration(text, &o->settle_ns) == 0 && o->settle_ns <= TIMEOUT_MAX_NS;
}

static bool set_test(struct ctl_options *o, const char *text)
{
	o->test = text;
	return *text != '\0';
}

static bool set_verify(struct ctl_options *o, const char *text)
{
	o->verify = text;
	return *text != '\0';
}

static bool set_rolling(struct ctl_options *o, const char *text)
{
	(void)text;
	return o->rolling = true;
}

static bool set_initial(struct ctl_options *o, const char *text)
{
	(void)text;
	return o->initial = true;
}

static bool set_max_time(struct ctl_options *o, const char *text)
{
	return timeout_parse(text, &o->max_time_ns);
}

static bool set_ttl(struct ctl_options *o, const char *text)
{
	int64_t ns = 0;

	if (!ctl_number_parse(text, &o->ttl_s) && quantity_duration(text, &ns) == 0)
		o->ttl_s = ns % 1000000000 ? 0 : (uint64_t)ns / 1000000000;
	return o->ttl_s > 0;
}

static bool set_since(struct ctl_options *o, const char *text)
{
	o->since = text;
	return revision_arg_parse(text, &(struct revision_arg){0});
}

static bool set_confirm(struct ctl_options *o, const char *text)
{
	int64_t ns;

	if (quantity_duration(text, &ns) != 0 || ns <= 0 ||
	    ns > LEASE_TTL_S_MAX * INT64_C(1000000000))
		return false;
	o->confirm_s = (uint32_t)((ns + 999999999) / 1000000000);
	return true;
}

static bool set_chown(struct ctl_options *o, const char *text)
{
	struct error why;

	if (override_add_owner(&o->override, text, &why) < 0)
		option_error(o, why.text, "--chown");
	return true;
}

static bool set_chmod(struct ctl_options *o, const char *text)
{
	const mode_t mask = umask(0);
	struct error why;

	umask(mask);
	if (override_add_modes(&o->override, text, mask, &why) < 0)
		option_error(o, why.text, "--chmod");
	return true;
}

static bool set_exclude(struct ctl_options *o, const char *text)
{
	if (strchr(text, '/'))
		option_refuse_slash(o, text);
	if (o->excludes_count == CTL_EXCLUDES_MAX)
		return false;
	o->excludes[o->excludes_count++] = text;
	return true;
}

static bool set_mirror(struct ctl_options *o, const char *text)
{
	o->mirror = text;
	return true;
}

static bool set_only(struct ctl_options *o, const char *text)
{
	if (o->only_count == CTL_ONLY_MAX)
		option_error(o, "too many paths: give directories further up", "--only");
	else
		o->only[o->only_count++] = text;
	return *text != '\0';
}

static bool set_address(struct ctl_options *o, const char *text)
{
	o->address = text;
	return *text != '\0';
}

static bool set_help(struct ctl_options *o, const char *text)
{
	(void)text;
	return o->help = true;
}

static bool set_version(struct ctl_options *o, const char *text)
{
	(void)text;
	return o->version = true;
}

static const struct option_rule {
	const char *name;
	int has_arg; /* no_argument or required_argument. */
	/* The option's bit in enum ctl_given, or 0 if all commands accept the option. */
	unsigned given;
	/* Stores the option, and returns false if its value is malformed. It is NULL if the bit in
	 * `given` says everything. */
	bool (*set)(struct ctl_options *o, const char *text);
	char letter; /* The short form of the option, or 0. */
} options[] = {
	{"endpoints", required_argument, 0, set_endpoints, 0},
	{"secret", required_argument, 0, set_secret, 0},
	{"balance", required_argument, 0, set_balance, 0},
	{"timeout", required_argument, 0, set_timeout, 0},
	{"output", required_argument, 0, set_output, 0},
	{"json", no_argument, 0, set_json, 0},
	{"help", no_argument, 0, set_help, 'h'},
	{"version", no_argument, 0, set_version, 'V'},
	{"name", required_argument, GIVEN_SETUP, set_name, 0},
	{"data", required_argument, GIVEN_SETUP, set_data, 0},
	{"config", required_argument, GIVEN_SETUP, set_config, 0},
	{"options", required_argument, GIVEN_SETUP, set_mount_options, 'o'},
	{"no-service", no_argument, GIVEN_NO_SERVICE, NULL, 0},
	{"foreground", no_argument, GIVEN_FOREGROUND, NULL, 0},
	{"from", required_argument, GIVEN_FROM, set_from, 0},
	{"etcd-root", required_argument, GIVEN_ETCD_ROOT, set_etcd_root, 0},
	{"quota", required_argument, GIVEN_ETCD_ROOT, set_quota, 0},
	{"replace", required_argument, GIVEN_REPLACE, set_replace, 0},
	{"witness", no_argument, GIVEN_WITNESS, NULL, 0},
	{"prefix", no_argument, GIVEN_PREFIX, NULL, 0},
	{"rev", required_argument, GIVEN_REV, set_rev, 0},
	{"consistency", required_argument, GIVEN_CONSISTENCY, set_consistency, 0},
	{"limit", required_argument, GIVEN_LIMIT, set_limit, 0},
	{"keys-only", no_argument, GIVEN_KEYS_ONLY, NULL, 0},
	{"count-only", no_argument, GIVEN_COUNT_ONLY, NULL, 0},
	{"learner", no_argument, GIVEN_LEARNER, NULL, 0},
	{"once", no_argument, GIVEN_ONCE, NULL, 0},
	{"ttl", required_argument, GIVEN_TTL, set_ttl, 0},
	{"recursive", no_argument, GIVEN_RECURSIVE, NULL, 0},
	{"since", required_argument, GIVEN_SINCE, set_since, 0},
	{"patch", no_argument, GIVEN_PATCH, NULL, 'p'},
	{"all", no_argument, GIVEN_ALL, NULL, 0},
	{"dry-run", no_argument, GIVEN_DRY_RUN, NULL, 0},
	{"force", no_argument, GIVEN_FORCE, NULL, 0},
	{"confirm", required_argument, GIVEN_PUBLISH, set_confirm, 0},
	{"chown", required_argument, GIVEN_PUBLISH, set_chown, 0},
	{"chmod", required_argument, GIVEN_PUBLISH, set_chmod, 0},
	{"exclude", required_argument, GIVEN_EXCLUDE, set_exclude, 0},
	{"wait", no_argument, GIVEN_WAIT, NULL, 0},
	{"watch", no_argument, GIVEN_WATCH, NULL, 0},
	{"settle", required_argument, GIVEN_TEST, set_settle, 0},
	{"initial", no_argument, GIVEN_TEST, set_initial, 0},
	{"test", required_argument, GIVEN_TEST, set_test, 0},
	{"verify", required_argument, GIVEN_TEST, set_verify, 0},
	{"rolling", no_argument, GIVEN_TEST, set_rolling, 0},
	{"max-time", required_argument, GIVEN_TEST, set_max_time, 0},
	{"address", required_argument, GIVEN_ADDRESS, set_address, 0},
	{"before", required_argument, GIVEN_BEFORE, set_before, 0},
	{"mirror", required_argument, GIVEN_MIRROR, set_mirror, 0},
	{"missing", no_argument, GIVEN_MISSING, NULL, 0},
	{"only", required_argument, GIVEN_ONLY, set_only, 0},
};
#define OPTIONS_COUNT (sizeof(options) / sizeof(*options))

/* The table `options` in the form that getopt_long takes. */
struct getopt_table {
	struct option names[OPTIONS_COUNT + 1];
	char letters[2 * OPTIONS_COUNT + 3];
};

static int option_code(size_t index)
{
	return options[index].letter ? options[index].letter : OPTION_CODE_FIRST + (int)index;
}

static void getopt_table_fill(struct getopt_table *t)
{
	*t = (struct getopt_table){.letters = "+:"};
	char *end = t->letters + strlen(t->letters);

	for (size_t i = 0; i < OPTIONS_COUNT; i++) {
		const struct option_rule *rule = &options[i];
		t->names[i] = (struct option){rule->name, rule->has_arg, NULL, option_code(i)};
		if (rule->letter)
			*end++ = rule->letter;
		if (rule->letter && rule->has_arg)
			*end++ = ':';
	}
}

/* Stores the option for which getopt_long has returned `code`. */
static void option_take(struct ctl_options *o, int code, const char *text)
{
	size_t i = 0;

	while (option_code(i) != code)
		i++;
	o->given |= options[i].given;
	if (options[i].set && !options[i].set(o, text))
		option_value_error(o, options[i].name, text);
}

static void option_unknown(struct ctl_options *o, const char *text)
{
	const char *start = text + strspn(text, "-");
	char name[64], what[96] = "unknown option";
	struct suggestion s = {.typed = name};

	snprintf(name, sizeof(name), "%.*s", (int)strcspn(start, "="), start);
	for (size_t i = 0; i < OPTIONS_COUNT; i++)
		suggestion_consider(&s, options[i].name);
	if (s.best)
		snprintf(what, sizeof(what), "unknown option: did you mean --%s?", s.best);
	else if (ctl_number_parse(text + 1, &(uint64_t){0}))
		snprintf(what, sizeof(what),
			 "only paths count versions back: use NAME@%.9s, or tallyctl undo", text);
	option_error(o, what, text);
}

/* Treats the leading words "help" and "version" as the options of the same names. */
static void take_option_words(struct ctl_options *o)
{
	for (; o->args_count > 0; o->args++, o->args_count--) {
		if (strcmp(o->args[0], "help") == 0)
			o->help = true;
		else if (strcmp(o->args[0], "version") == 0)
			o->version = true;
		else
			return;
	}
}

/* Returns true if the next argument starts the child command of `on-change`. */
static bool command_begins(char **args, int count)
{
	return count >= 2 && strcmp(args[0], "on-change") == 0;
}

/*
 * Parses the options, and moves the other arguments to the front of argv. getopt_long is not
 * allowed to reorder argv, because it would take the options of a child command.
 */
static void parse_arguments(int argc, char **argv, struct ctl_options *o)
{
	struct getopt_table table;
	int unknown = 0; /* The index of the last unknown option in argv. */

	getopt_table_fill(&table);
	opterr = 0;
	o->args = argv + 1;
	while (optind < argc) {
		int before = optind;
		int code = getopt_long(argc, argv, table.letters, table.names, NULL);
		bool ended = code == -1 && optind > before && strcmp(argv[optind - 1], "--") == 0;
		if (code == ':')
			option_error(o, "needs a value", argv[optind - 1]);
		else if (code == '?')
			option_unknown(o, argv[unknown = before]);
		/* After an unknown option such as -since=1h, getopt_long goes on through its
		 * letters. They must not count as options such as -h. */
		else if (code != -1 && before != unknown)
			option_take(o, code, optarg);
		if (code != -1)
			continue;
		bool rest = ended || command_begins(o->args, o->args_count);
		int take = rest ? argc - optind : optind < argc;
		while (take-- > 0)
			o->args[o->args_count++] = argv[optind++];
	}
	o->args[o->args_count] = NULL;
}

void ctl_options_parse(int argc, char **argv, struct ctl_options *out)
{
	const char *endpoints = getenv("TALLYCTL_ENDPOINTS"), *secret = getenv("TALLYCTL_SECRET");
	struct ctl_options o = {.endpoints = endpoints && *endpoints ? endpoints : NULL,
				.secret = secret && *secret ? secret : NULL,
				.rev = "0",
				.settle_ns = SETTLE_DEFAULT_NS,
				.timeout_ns = TIMEOUT_DEFAULT_NS};

	parse_arguments(argc, argv, &o);
	take_option_words(&o);
	if (o.wrong[0] == '\0' && o.endpoints && !*o.endpoints)
		option_error(&o, "is empty", "--endpoints");
	*out = o;
}
