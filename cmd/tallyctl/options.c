/* Parses the command line of tallyctl. */
#include "cmd/lib/quantity.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/revision_arg.h"
#include "store/state/lease.h"

#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TIMEOUT_DEFAULT_NS INT64_C(5000000000)
#define TIMEOUT_MAX_NS (INT64_C(86400) * 1000000000)

enum option_code {
	OPTION_ENDPOINTS = 256,
	OPTION_SECRET,
	OPTION_BALANCE,
	OPTION_TIMEOUT,
	OPTION_OUTPUT,
	OPTION_PREFIX,
	OPTION_REV,
	OPTION_CONSISTENCY,
	OPTION_LIMIT,
	OPTION_SINCE,
	OPTION_DRY_RUN,
	OPTION_CONFIRM,
	OPTION_EXCLUDE,
	OPTION_KEYS_ONLY,
	OPTION_COUNT_ONLY,
	OPTION_LEARNER,
	OPTION_LEASE,
	OPTION_WATCH,
	OPTION_SETTLE,
	OPTION_TEST,
	OPTION_ONCE,
	OPTION_KEYS,
	OPTION_TTL,
	OPTION_RECURSIVE
};

static const struct option long_options[] = {
	{"endpoints", required_argument, NULL, OPTION_ENDPOINTS},
	{"secret", required_argument, NULL, OPTION_SECRET},
	{"balance", required_argument, NULL, OPTION_BALANCE},
	{"timeout", required_argument, NULL, OPTION_TIMEOUT},
	{"output", required_argument, NULL, OPTION_OUTPUT},
	{"prefix", no_argument, NULL, OPTION_PREFIX},
	{"rev", required_argument, NULL, OPTION_REV},
	{"consistency", required_argument, NULL, OPTION_CONSISTENCY},
	{"limit", required_argument, NULL, OPTION_LIMIT},
	{"since", required_argument, NULL, OPTION_SINCE},
	{"dry-run", no_argument, NULL, OPTION_DRY_RUN},
	{"confirm", required_argument, NULL, OPTION_CONFIRM},
	{"exclude", required_argument, NULL, OPTION_EXCLUDE},
	{"keys-only", no_argument, NULL, OPTION_KEYS_ONLY},
	{"count-only", no_argument, NULL, OPTION_COUNT_ONLY},
	{"learner", no_argument, NULL, OPTION_LEARNER},
	{"lease", required_argument, NULL, OPTION_LEASE},
	{"watch", no_argument, NULL, OPTION_WATCH},
	{"settle", required_argument, NULL, OPTION_SETTLE},
	{"test", required_argument, NULL, OPTION_TEST},
	{"once", no_argument, NULL, OPTION_ONCE},
	{"keys", no_argument, NULL, OPTION_KEYS},
	{"ttl", required_argument, NULL, OPTION_TTL},
	{"recursive", no_argument, NULL, OPTION_RECURSIVE},
	{"help", no_argument, NULL, 'h'},
	{"version", no_argument, NULL, 'V'},
	{NULL, 0, NULL, 0}};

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

/* Returns the bit in enum ctl_given for an option that takes no value. */
static unsigned option_flag(int code)
{
	switch (code) {
	case OPTION_PREFIX:
		return GIVEN_PREFIX;
	case OPTION_KEYS_ONLY:
		return GIVEN_KEYS_ONLY;
	case OPTION_COUNT_ONLY:
		return GIVEN_COUNT_ONLY;
	case OPTION_LEARNER:
		return GIVEN_LEARNER;
	case OPTION_WATCH:
		return GIVEN_WATCH;
	case OPTION_ONCE:
		return GIVEN_ONCE;
	case OPTION_KEYS:
		return GIVEN_KEYS;
	case OPTION_RECURSIVE:
		return GIVEN_RECURSIVE;
	default:
		abort();
	}
}

/* Stores one option. Returns false if its value is malformed. */
static bool option_set(struct ctl_options *o, int code, const char *text)
{
	switch (code) {
	case OPTION_ENDPOINTS:
		o->endpoints = text;
		return true;
	case OPTION_SECRET:
		o->secret = text;
		return *text != '\0';
	case OPTION_BALANCE:
		return balance_policy_parse(text, &o->policy) == 0;
	case OPTION_TIMEOUT:
		return timeout_parse(text, &o->timeout_ns);
	case OPTION_OUTPUT:
		return choice_parse(text, "text", "json", &o->json);
	case OPTION_REV:
		o->given |= GIVEN_REV;
		return ctl_number_parse(text, &o->rev);
	case OPTION_CONSISTENCY:
		o->given |= GIVEN_CONSISTENCY;
		return choice_parse(text, "linearizable", "serial", &o->serial);
	case OPTION_LIMIT:
		o->given |= GIVEN_LIMIT;
		return ctl_number_parse(text, &o->limit);
	case OPTION_LEASE:
		o->given |= GIVEN_LEASE;
		return ctl_lease_parse(text, &o->lease);
	case OPTION_SETTLE:
		o->given |= GIVEN_SETTLE;
		return quantity_duration(text, &o->settle_ns) == 0 &&
		       o->settle_ns <= TIMEOUT_MAX_NS;
	case OPTION_TEST:
		o->given |= GIVEN_TEST;
		o->test = text;
		return *text != '\0';
	case OPTION_TTL:
		o->given |= GIVEN_TTL;
		return ctl_number_parse(text, &o->ttl_s) && o->ttl_s > 0;
	case 'h':
		o->help = true;
		return true;
	case 'V':
		o->version = true;
		return true;
	default:
		o->given |= option_flag(code);
		return true;
	}
}

/* Stores an option of the commands log, rollback or publish. All other options go to option_set. */
static bool option_set_any(struct ctl_options *o, int code, const char *text)
{
	int64_t ns;

	switch (code) {
	case OPTION_SINCE:
		o->given |= GIVEN_SINCE;
		o->since = text;
		return revision_arg_parse(text, &(struct revision_arg){0});
	case OPTION_DRY_RUN:
		o->given |= GIVEN_DRY_RUN;
		return true;
	case OPTION_CONFIRM:
		o->given |= GIVEN_CONFIRM;
		if (quantity_duration(text, &ns) != 0 || ns <= 0 ||
		    ns > LEASE_TTL_S_MAX * INT64_C(1000000000))
			return false;
		o->confirm_s = (uint32_t)((ns + 999999999) / 1000000000);
		return true;
	case OPTION_EXCLUDE:
		o->given |= GIVEN_EXCLUDE;
		if (o->excludes_count == CTL_EXCLUDES_MAX)
			return false;
		o->excludes[o->excludes_count++] = text;
		return true;
	default:
		return option_set(o, code, text);
	}
}

static void option_error(struct ctl_options *o, const char *what, const char *text)
{
	if (!o->wrong[0])
		snprintf(o->wrong, sizeof(o->wrong), "%s: %s", text, what);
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

/* Returns true if the next argument starts the child command of `lock` or `on-change`. */
static bool command_begins(char **args, int count)
{
	return count >= 2 && (strcmp(args[0], "lock") == 0 || strcmp(args[0], "on-change") == 0);
}

/*
 * Parses the options, and moves the other arguments to the front of argv. getopt_long is not
 * allowed to reorder argv, because it would take the options of a child command.
 */
static void parse_arguments(int argc, char **argv, struct ctl_options *o)
{
	int index = 0;

	opterr = 0;
	o->args = argv + 1;
	while (optind < argc) {
		int before = optind;
		int code = getopt_long(argc, argv, "+:hV", long_options, &index);
		bool ended = code == -1 && optind > before && strcmp(argv[optind - 1], "--") == 0;
		if (code == ':')
			option_error(o, "needs a value", argv[optind - 1]);
		else if (code == '?')
			option_error(o, "unknown option", argv[optind - 1]);
		else if (code == OPTION_EXCLUDE && strchr(optarg, '/'))
			option_refuse_slash(o, optarg);
		else if (code != -1 && !option_set_any(o, code, optarg))
			option_value_error(o, long_options[index].name, optarg);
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
				.timeout_ns = TIMEOUT_DEFAULT_NS};

	parse_arguments(argc, argv, &o);
	if (o.wrong[0] == '\0' && o.endpoints && !*o.endpoints)
		option_error(&o, "is empty", "--endpoints");
	*out = o;
}
