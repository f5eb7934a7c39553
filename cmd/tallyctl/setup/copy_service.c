/* Each copy has the units tallyfs-copy@LOCAL and tallyfs-copy-repair@LOCAL. They have no
 * configuration file: both read the copy's state. */
#include "cmd/tallyctl/setup/copy_service.h"

#include "base/alloc.h"
#include "cmd/tallyctl/copy/pass.h"
#include "cmd/tallyctl/mirror/outcome.h"
#include "cmd/tallyctl/service/service.h"
#include "cmd/tallyctl/setup/setup.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define UNIT_BYTES (4 * PATH_MAX + 32)

struct command_line {
	char **words; /* The array ends with NULL. */
	size_t count;
};

static __attribute__((format(printf, 2, 3))) void line_add(struct command_line *l,
							   const char *format, ...)
{
	va_list args;

	l->words = xrealloc(l->words, (l->count + 2) * sizeof(*l->words));
	va_start(args, format);
	if (vasprintf(&l->words[l->count++], format, args) < 0)
		abort();
	va_end(args);
	l->words[l->count] = NULL;
}

static void line_add_option(struct command_line *l, const char *name, const char *value)
{
	if (!value)
		return;
	line_add(l, "--%s", name);
	line_add(l, "%s", value);
}

static void line_free(struct command_line *l)
{
	while (l->count > 0)
		free(l->words[--l->count]);
	free(l->words);
}

/* SHARED is given as a key. Its path would mean something else while nothing is mounted. */
static struct command_line line_of_copy(const struct copy *c)
{
	const struct copy_options *o = &c->options;
	struct command_line l = {0};

	line_add(&l, "tallyctl");
	line_add(&l, "on-change");
	line_add(&l, "%s/%s", o->key[0] ? "." : "", o->key);
	line_add_option(&l, "endpoints", o->endpoints);
	line_add_option(&l, "copy-to", c->local);
	line_add_option(&l, "test", o->test);
	line_add_option(&l, "verify", o->verify);
	for (const char *const *pattern = o->excludes; *pattern; pattern++)
		line_add_option(&l, "exclude", *pattern);
	if (o->owner.has_uid)
		line_add(&l, "--chown=%u", o->owner.uid);
	if (o->owner.has_gid)
		line_add(&l, "--chown=:%u", o->owner.gid);
	if (o->rolling)
		line_add(&l, "--rolling");
	if (o->max_time_ns)
		line_add(&l, "--max-time=%" PRId64 "ms", (o->max_time_ns + 999999) / 1000000);
	if (o->ttl_s)
		line_add(&l, "--ttl=%" PRIu64, o->ttl_s);
	if (o->settle_ns != CTL_SETTLE_DEFAULT_NS)
		line_add(&l, "--settle=%" PRId64 "ms", o->settle_ns / 1000000);
	if (o->command)
		line_add(&l, "--");
	for (char *const *word = o->command; word && *word; word++)
		line_add(&l, "%s", *word);
	return l;
}

static void print_shell_word(const char *word)
{
	const bool plain = *word && !strpbrk(word, " \t\n!\"#$&'()*;<>?[\\`{|~");

	printf(plain ? " " : " '");
	for (; *word; word++) {
		if (*word == '\'')
			printf("'\\'");
		putchar(iscntrl((unsigned char)*word) && !strchr("\t\n", *word) ? '?' : *word);
	}
	if (!plain)
		putchar('\'');
}

/* Escapes the path as `systemd-escape --path` does. */
static const char *unit_of_copy(const char *local, char out[UNIT_BYTES])
{
	char *end = stpcpy(out, "tallyfs-copy@");

	for (const char *at = local + 1; *at; at++) {
		if (isalnum((unsigned char)*at) || strchr(at == local + 1 ? ":_" : ":_./", *at))
			*end++ = *at == '/' ? '-' : *at;
		else
			end += snprintf(end, 5, "\\x%02x", (unsigned char)*at);
	}
	memcpy(end, ".service", sizeof(".service"));
	return out;
}

static bool units_see_state(void)
{
	return service_manager_runs() && geteuid() == 0 && !getenv("TALLYCTL_STATE");
}

static bool same_directory(const char *a, const char *b)
{
	char real_a[PATH_MAX], real_b[PATH_MAX];

	return realpath(a, real_a) && realpath(b, real_b) && strcmp(real_a, real_b) == 0;
}

static bool serves_endpoint(const struct service_conf *c, const void *endpoint)
{
	return same_directory(c->data, endpoint);
}

/* Loads a copy without its lock. After true, call copy_close. */
static bool find_whole_copy(const char *local, struct copy *out)
{
	char name[PATH_MAX];

	if (!copy_find(local, out, name)) {
		ctl_message("%s is no copy: see tallyctl help adopt", local);
		return false;
	}
	if (name[0]) {
		ctl_message("%s is only a part of the copy %s", local, out->local);
		copy_close(out);
	}
	return !name[0];
}

static bool uses_unit(const struct ctl_options *o)
{
	struct service_conf node = {.dir = SERVICE_CONF_DIR};

	return !o->no_service && units_see_state() &&
	       service_conf_find(&node, serves_endpoint, o->endpoints);
}

int copy_service_stop(const struct ctl *ctl, const char *local)
{
	char unit[UNIT_BYTES];

	return uses_unit(ctl->options) && service_is_enabled(unit_of_copy(local, unit))
		       ? service_control("stop", unit)
		       : CTL_DONE;
}

int copy_service_start(const struct ctl *ctl, const char *local)
{
	char unit[UNIT_BYTES];
	struct copy c;

	if (uses_unit(ctl->options)) {
		if (service_control("enable", unit_of_copy(local, unit)) != CTL_DONE ||
		    service_control("restart", unit) != CTL_DONE)
			return CTL_REFUSED;
		setup_say(ctl, "%s keeps it in step.", unit);
		return CTL_DONE;
	}
	if (ctl->options->json)
		return CTL_DONE;
	if (!find_whole_copy(local, &c))
		return CTL_REFUSED;
	struct command_line l = line_of_copy(&c);
	printf("No service was started. To keep it in step, run this outside the mount:\n ");
	for (size_t i = 0; i < l.count; i++)
		print_shell_word(l.words[i]);
	putchar('\n');
	line_free(&l);
	copy_close(&c);
	return CTL_DONE;
}

static int follow_copy(const struct copy *c)
{
	struct command_line l = line_of_copy(c);
	char self[PATH_MAX];

	if (realpath("/proc/self/exe", self) && chdir("/") == 0)
		execv(self, l.words);
	ctl_message("cannot run on-change: %s", strerror(errno));
	line_free(&l);
	return CTL_REFUSED;
}

static int repair_copy(const char *local)
{
	struct copy c;
	const int status = copy_open(local, &c) == CTL_DONE ? copy_repair(&c) : CTL_REFUSED;

	copy_close(&c);
	return status;
}

static int end_copy(const struct ctl *ctl, const char *local)
{
	char unit[UNIT_BYTES];
	struct copy c;

	if (units_see_state() && service_is_enabled(unit_of_copy(local, unit)) &&
	    (service_control("stop", unit) != CTL_DONE ||
	     service_control("disable", unit) != CTL_DONE))
		return CTL_REFUSED;
	int status = copy_open(local, &c);
	if (status == CTL_DONE)
		status = copy_recover(ctl->options, &c);
	if (status == CTL_DONE && c.recorded)
		outcome_forget(c.options.endpoints, c.local);
	if (status == CTL_DONE)
		status = copy_end(&c);
	copy_close(&c);
	if (status == CTL_DONE)
		setup_say(ctl, "%s is no longer a copy. Its files stay.", local);
	return status;
}

void copy_service_end_all(const struct ctl *ctl, const char *data)
{
	struct copy *copies;
	const size_t count = copy_list(&copies);

	for (const struct copy *c = copies; c && c < copies + count; c++)
		if (same_directory(c->options.endpoints, data) &&
		    end_copy(ctl, c->local) != CTL_DONE)
			ctl_message("warning: %s is still a copy: run tallyctl adopt LOCAL --end",
				    c->local);
	copy_list_free(copies, count);
}

int copy_service_run(const struct ctl_options *o)
{
	struct copy c;

	if (o->own_count > 1 || o->args_count > 2 || o->command) {
		ctl_message("--end, --repair and --follow take only LOCAL");
		return CTL_USAGE;
	}
	if (!find_whole_copy(o->args[1], &c))
		return CTL_REFUSED;
	const int status = o->follow   ? follow_copy(&c)
			   : o->repair ? repair_copy(c.local)
				       : end_copy(&(struct ctl){.options = o}, c.local);
	if (status == CTL_DONE && o->json)
		ctl_json_print_line(json_pack("{s:o}", "local", ctl_json_string_or_null(c.local)));
	copy_close(&c);
	return status;
}
