/* Starts and stops the service of a copy, and runs `tallyctl unadopt`. A copy is a local file or
 * directory that `tallyctl adopt` keeps in sync with a shared one. Its definition is the cluster's
 * record of its options, and lists the members that should follow it. */
#include "ext/adopt/copy_service.h"

#include "base/clock.h"
#include "base/escape.h"
#include "base/shell_word.h"
#include "cmd/tallyctl/command.h"
#include "ext/adopt/copy/copies.h"
#include "ext/adopt/copy/definitions.h"
#include "ext/adopt/copy/pass.h"
#include "ext/adopt/copy/service.h"
#include "ext/reports/ctl/outcome.h"
#include "cmd/tallyctl/locate/local_nodes.h"
#include "cmd/tallyctl/service/service.h"
#include "store/protocol/address.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define UNIT_NAME_MAX 255u
#define START_POLL_MS 20
#define START_POLLS_MAX 1500
/* A service reads its definition every two seconds, and its node reports within another. */
#define NOTICE_NS (4 * NS_PER_S)

static bool same_directory(const char *a, const char *b)
{
	char real_a[PATH_MAX], real_b[PATH_MAX];

	return realpath(a, real_a) && realpath(b, real_b) && strcmp(real_a, real_b) == 0;
}

static bool serves_endpoint(const struct service_conf *c, const void *endpoint)
{
	return same_directory(c->data, endpoint);
}

/* Returns true if systemd should run the copy. Its node must be configured in /etc/tallyfs. */
static bool uses_unit(const struct ctl *ctl, const struct copy_options *o)
{
	struct service_conf node = {.dir = SERVICE_CONF_DIR};

	return !ctl->options->no_service && copy_service_is_possible() &&
	       service_conf_find(&node, serves_endpoint, o->node);
}

static bool is_utf8(const char *text)
{
	for (size_t size; *text; text += size)
		if (!(size = escape_utf8_size((const unsigned char *)text, strlen(text))))
			return false;
	return true;
}

int copy_service_check(const struct ctl *ctl, const struct copy_options *o)
{
	char unit[COPY_UNIT_BYTES];
	const size_t size = strlen(copy_service_unit(o->paths[0], unit)) + strlen("-repair");

	if ((size <= UNIT_NAME_MAX && is_utf8(o->paths[0])) || !uses_unit(ctl, o) ||
	    service_is_enabled(unit))
		return CTL_DONE;
	if (size <= UNIT_NAME_MAX) /* Such a unit would make `systemctl list-units` fail. */
		return ctl_refuse("%s is not valid UTF-8, which systemd requires: rename it, or "
				  "adopt a directory above it",
				  o->paths[0]);
	return ctl_refuse("%s is too long for systemd: the name of its unit would have %zu bytes, "
			  "and the limit is %u; adopt a directory above it, or use --no-service",
			  o->paths[0], size, UNIT_NAME_MAX);
}

bool copy_service_is_reporting(const struct copy_options *o)
{
	struct copy_report report;

	return outcome_of_copy(o->node, o->id, &report) && report.outcome != COPY_REPORT_STOPPED;
}

/* Returns the state in which the node lists the copy, or COPY_REPORT_OK if it does not. The node
 * reads the reports only periodically. */
static enum copy_report_outcome listed_state(struct ctl *ctl, const char *name)
{
	struct overview v;
	struct copy_report w;

	if (!ctl_overview(ctl, &v))
		return COPY_REPORT_OK;
	const struct copy_reports *own = &overview_self(&v)->report.copies;
	for (struct reader r = reader_over(own->bytes, own->size); copy_report_next(&r, &w);)
		if (w.kind != COPY_KIND_ON_CHANGE && strcmp(w.path, name) == 0)
			return w.outcome;
	return COPY_REPORT_OK;
}

/* Returns true if the node still lists the copy as stopped, or with its options from before. */
static bool listing_is_outdated(struct ctl *ctl, const struct copy_options *o)
{
	const enum copy_report_outcome state = listed_state(ctl, o->name);

	return !copy_report_is_running(state) || state == COPY_REPORT_DIFFERS;
}

int copy_service_start(struct ctl *ctl, const struct copy_options *o)
{
	const int64_t began_ns = clock_mono_ns();
	char unit[COPY_UNIT_BYTES];
	struct writer line = {0};

	/* A service that runs is not restarted, because it reads the options before each sync. */
	if (uses_unit(ctl, o)) {
		if (service_control("enable", copy_service_unit(o->paths[0], unit)) != CTL_DONE ||
		    service_control("start", unit) != CTL_DONE)
			return CTL_REFUSED;
		/* Until its first report, `status` would call the service stopped. */
		for (int polls = 0; polls < START_POLLS_MAX && !copy_service_is_reporting(o);
		     polls++)
			ctl_pause_for(unit, began_ns, START_POLL_MS);
		if (!copy_service_is_reporting(o))
			return ctl_refuse("the copy is recorded, but its service does not report; "
					  "see: journalctl -u '%s'",
					  unit);
		ctl_print_step(ctl, "Its service is %s.", unit);
	} else if (!copy_service_is_reporting(o)) {
		copy_quote_words(
			(const char *[]){"tallyctl", "pull", o->paths[0], "--follow", NULL}, &line);
		ctl_print_step(ctl, "No service was started, so keep this running: %s",
			       (char *)line.data);
		writer_free(&line);
	}
	for (int polls = 0;
	     polls < START_POLLS_MAX && copy_service_is_reporting(o) && listing_is_outdated(ctl, o);
	     polls++)
		ctl_pause_for("the first sync", began_ns, START_POLL_MS);
	return CTL_DONE;
}

static bool is_ok_elsewhere(const struct overview *v, const char *name)
{
	struct copy_report w;

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		struct reader r = reader_over(m->report.copies.bytes, m->report.copies.size);
		while (m != overview_self(v) && overview_is_up(m) && copy_report_next(&r, &w))
			if (w.kind == COPY_KIND_ADOPTED && w.outcome == COPY_REPORT_OK &&
			    strcmp(w.path, name) == 0)
				return true;
	}
	return false;
}

void copy_service_await_others(struct ctl *ctl, const char *name)
{
	const int64_t began_ns = clock_mono_ns();
	struct overview v;

	while (clock_mono_ns() - began_ns < NOTICE_NS && !ctl_interrupted() &&
	       ctl_overview(ctl, &v) && is_ok_elsewhere(&v, name))
		ctl_pause_for("the other members", began_ns, START_POLL_MS);
}

void copy_service_register_all(const char *data)
{
	struct copy_list all;

	copy_list_read(&all);
	for (size_t i = 0; i < all.count; i++) {
		const struct copy_options *o = &all.items[i];
		if (o->node && o->name && same_directory(o->node, data))
			outcome_register_copy(o->node, o->id, o->name);
	}
	copy_list_free(&all);
}

/* Removes a copy's report from the node in `data`, or from all local nodes if that is NULL. */
static void copy_service_forget_report(const char *data, const char *id)
{
	struct local_node *nodes;
	const size_t count = local_nodes_list(&nodes);

	if (data)
		outcome_forget_copy(data, id);
	for (size_t i = 0; i < count && !data; i++)
		outcome_forget_copy(nodes[i].data, id);
	free(nodes);
}

/* Stops a copy's service and deletes its records, but leaves its files. This must work even if the
 * options or the state are damaged, because unadopting is the remedy for that. */
static int unadopt(const struct ctl *ctl, const char *id, const char *path)
{
	char unit[COPY_UNIT_BYTES];
	struct copy c;
	int status = CTL_DONE;

	if (copy_service_is_possible() && service_is_enabled(copy_service_unit(path, unit)) &&
	    (service_control("stop", unit) != CTL_DONE ||
	     service_control("disable", unit) != CTL_DONE))
		return CTL_REFUSED;
	const bool readable = copy_lock(id, &c);
	/* Roll back an unfinished install. copy_recover also fails if it can't save the state,
	 * which no longer matters, so fall back to copy_repair. */
	if (readable && (c.options.problem[0] || copy_recover(ctl->options, &c) != CTL_DONE))
		status = ctl_interrupted() ? CTL_REFUSED : copy_repair(&c);
	else if (!c.locked)
		status = copy_options_refuse(&c.options);
	if (status == CTL_DONE && (status = copy_remove(&c)) == CTL_DONE) {
		ctl_print_step(ctl, "%s is no longer a copy. Its files stay.", path);
		for (size_t i = 1; c.options.paths[i]; i++)
			ctl_print_step(ctl, "The same applies to %s.", c.options.paths[i]);
		copy_service_forget_report(c.options.node, id);
	}
	copy_close(&c);
	return status;
}

void copy_service_unadopt_all(const struct ctl *ctl, const char *data)
{
	struct copy_list all;

	copy_list_read(&all);
	for (size_t i = 0; i < all.count; i++) {
		const struct copy_options *o = &all.items[i];
		if (o->node && o->paths[0] && same_directory(o->node, data) &&
		    unadopt(ctl, o->id, o->paths[0]) != CTL_DONE)
			ctl_message("warning: a copy could not be removed: run tallyctl unadopt %s",
				    shell_word(o->paths[0]).text);
	}
	copy_list_free(&all);
}

/* The removal of this member from a definition. */
struct resignation {
	/* One of the copy's PATHs, as typed and as resolved. They count while `name` is empty. */
	const char *typed, *path;
	char name[PATH_MAX];
	struct overview members;
	bool done;
	bool was_last;
};

static bool lists_a_member(const struct definition *d, const struct overview *v)
{
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++)
		if (definition_lists(d, m->who.name))
			return true;
	return false;
}

/* An edit for definitions_update: unlists this member. The last one also deletes the definition, so
 * that its path is free for other options. */
static int resign(struct definitions *all, void *ctx)
{
	struct resignation *r = ctx;

	for (const struct definition *d = all->items; d < all->items + all->count; d++)
		if (!r->name[0] && d->listed && !d->wanted.problem[0] &&
		    (copy_is_top(&d->wanted, r->typed) || copy_is_top(&d->wanted, r->path)))
			snprintf(r->name, sizeof(r->name), "%s", d->wanted.name);
	struct definition *d = r->name[0] ? definitions_find(all, r->name) : NULL;
	r->done = d && d->listed;
	if (r->done)
		definition_unlist(d, all->member);
	r->was_last = r->done && !lists_a_member(d, &r->members);
	if (r->was_last)
		writer_clear(&d->text);
	return CTL_DONE;
}

/* Tells the node in `data` that this machine no longer follows a copy. Then waits up to a second
 * until `status` there no longer counts the copy as a problem. */
static int tell_node(const struct ctl *ctl, const char *data, struct resignation *r)
{
	struct ctl_options options = *ctl->options;
	struct ctl node = {.options = &options};
	struct definitions all = {0};
	int status = CTL_DONE;

	options.endpoints = data;
	if (!address_is_local(data))
		return CTL_DONE;
	if (!daemon_runs(data) || ctl_connect(&node, &node.client, NULL))
		return mirror_owns_data(data) ? CTL_DONE : CTL_NO_ANSWER;
	if (!mirror_owns_data(data))
		status = ctl_overview(&node, &r->members)
				 ? definitions_update(&node, "unadopt", &all, resign, r)
				 : CTL_NO_ANSWER;
	if (status == CTL_DONE && r->was_last)
		ctl_print_step(
			ctl, "No member follows it any more, so its definition is deleted. To see "
			     "it, run: tallyctl log -p " DEFINITIONS_DIR);
	for (int ms = 0; ms < 1000 && status == CTL_DONE && r->name[0] &&
			 listed_state(&node, r->name) >= COPY_REPORT_DRIFT;
	     ms += START_POLL_MS)
		ctl_pause(START_POLL_MS);
	definitions_free(&all);
	client_close(node.client);
	return status;
}

/* Handles a PATH that has no copy here. Returns true if this member was meant to follow it. */
static bool unadopt_missing(const struct ctl *ctl, const char *path)
{
	const char *given = ctl->options->endpoints;
	struct resignation r = {.typed = ctl->args[0], .path = path};
	struct local_node *nodes;
	const size_t count = local_nodes_list(&nodes);
	const char *data = given ? given : count == 1 ? nodes[0].data : NULL;
	const bool done = data && tell_node(ctl, data, &r) == CTL_DONE && r.done;

	if (done)
		ctl_print_step(ctl, "This member is no longer meant to follow %s.", path);
	free(nodes);
	return done;
}

/* Removes the local copy, and then tells the cluster. The first part must work without a quorum. */
static int unadopt_argument(const struct ctl *ctl)
{
	char id[COPY_ID_BYTES];
	struct copy_argument argument;
	struct resignation r = {.typed = ctl->args[0], .path = argument.path};
	struct copy_options o;
	int status = CTL_REFUSED;

	if (copy_find_argument(ctl->args[0], &argument) != CTL_DONE)
		return CTL_REFUSED;
	copy_options_read(argument.id, &o);
	snprintf(r.name, sizeof(r.name), "%s", o.name ? o.name : "");
	/* The unit is named after the first PATH, unless an editor has changed that. */
	const bool intact = o.paths[0] && strcmp(copy_id_of_path(o.paths[0], id), o.id) == 0;
	if (argument.is_part)
		ctl_message("%s is only a part of the copy %s: unadopt that, or exclude a name "
			    "with adopt --exclude",
			    argument.path, copy_top(&o, argument.path));
	else
		status = unadopt(ctl, o.id, intact ? o.paths[0] : argument.path);
	if (status == CTL_DONE && !o.node)
		unadopt_missing(ctl, argument.path);
	else if (status == CTL_DONE && tell_node(ctl, o.node, &r) != CTL_DONE)
		ctl_message("warning: the cluster may still expect this member to follow %s: run "
			    "this command again when the node has a quorum",
			    argument.path);
	copy_options_free(&o);
	return status;
}

static int ctl_unadopt(struct ctl *ctl)
{
	char path[PATH_MAX];
	struct copy_options o = {0};

	if (copy_resolve_argument(ctl->args[0], path) != CTL_DONE)
		return CTL_REFUSED;
	const bool was_missing = !copy_find(ctl->args[0], &o, path) && unadopt_missing(ctl, path);
	const int status = was_missing ? CTL_DONE : unadopt_argument(ctl);
	if (status == CTL_DONE && ctl->options->json)
		ctl_json_changed("{s:o}", "local", ctl_json_string_or_null(path));
	copy_options_free(&o);
	return status;
}

const struct ctl_command unadopt_command = {
	.name = "unadopt",
	.arguments = "PATH",
	.arguments_min = 1,
	.arguments_max = 1,
	.begin = ctl_unadopt,
	.path = MARK_COPY,
	.summary = "stop syncing an adopted copy, but keep its files",
	.help = "Stops and disables the copy's service, and deletes its settings. Neither the\n"
		"local nor the shared files change, and other machines continue to sync.\n"
		"This also works for a copy that status reports as missing on this member.\n",
	.example = "  tallyctl unadopt /etc/nginx\n",
};
