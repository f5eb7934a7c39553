/* tallyctl compact REV PATH: deletes the history of one file or directory, such as a leaked
 * password, and says where old versions may survive. */
#include "cmd/tallyctl/ext.h"
#include "cmd/tallyctl/history/old_names.h"
#include "cmd/tallyctl/history/unsaved.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/question.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/table.h"
#include "store/command/definitions.h"
#include "store/health/report.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* Without --json, longer lists of names and machines are summarized. */
#define LISTED_MAX 20u

/* One name in the response to REQUEST_CUT_PLAN. */
struct planned_name {
	uint64_t versions;
	bool remains; /* True for another name of the file that keeps its current content. */
};

static struct planned_name planned_name_of(const struct kv *kv)
{
	struct reader r = reader_over(kv->value.data, kv->value.size);
	const uint64_t versions = reader_u64(&r);

	return (struct planned_name){versions, reader_u8(&r) != 0};
}

/* Prints how many versions each name loses. `verb` is "deleted" or "would delete". */
static void print_names(const struct response *plan, const char *verb)
{
	uint64_t listed = 0;

	for (uint32_t i = 0; i < plan->kvs_count && listed < LISTED_MAX; i++) {
		const uint64_t versions = planned_name_of(&plan->kvs[i]).versions;
		if (versions == 0)
			continue;
		printf("%s %" PRIu64 " version%s of ", verb, versions, versions == 1 ? "" : "s");
		terminal_print_name(plan->kvs[i].key);
		putchar('\n');
		listed++;
	}
	if (plan->count > listed)
		printf("%s versions of %" PRIu64 " more names\n", verb, plan->count - listed);
	if (plan->count == 0)
		puts("no version from before that revision is left to delete");
}

static json_t *names_json(const struct response *plan)
{
	json_t *files = json_array();

	for (uint32_t i = 0; i < plan->kvs_count; i++) {
		const struct planned_name n = planned_name_of(&plan->kvs[i]);
		json_t *file = json_pack("{s:o, s:b}", "deleted", ctl_json_u64(n.versions),
					 "current", n.remains);
		ctl_json_set_bytes(file, "key", plan->kvs[i].key);
		json_array_append_new(files, file);
	}
	return files;
}

/* Warns of other names that keep their current content, which may hold the secret too. */
static void warn_of_remaining_names(const struct response *plan)
{
	unsigned count = 0;

	for (const struct kv *kv = plan->kvs; kv < plan->kvs + plan->kvs_count; kv++)
		if (planned_name_of(kv).remains && count++ < LISTED_MAX)
			ctl_message("warning: %.*s is another name or an editor's copy, and keeps "
				    "its current content: if that has a secret, fix or delete it, "
				    "and run `compact now` again",
				    (int)kv->key.size, (const char *)kv->key.data);
	if (count > LISTED_MAX)
		ctl_message("warning: so do %u more names; --json lists them", count - LISTED_MAX);
}

/* Names a machine that will not erase the versions now, and adds it to `names`. */
static void warn_of_machine(json_t *names, const char *kind, const char *name, const char *why)
{
	json_array_append_new(names, ctl_json_string(span_of_string(name)));
	if (json_array_size(names) <= LISTED_MAX)
		ctl_message("warning: the %s %s %s", kind, name, why);
}

/* Warns of the members and mirrors that keep the versions for now. Returns their names. Without
 * `cuts`, no other member learns of the erasure. */
static json_t *warn_of_machines(struct ctl *ctl, struct span path, struct span cuts)
{
	json_t *names = json_array();
	struct overview v;

	const bool knows_members = ctl_overview(ctl, &v);
	for (unsigned i = 0; knows_members && i < v.count; i++)
		if (!overview_is_up(&v.members[i]))
			warn_of_machine(names, "member", v.members[i].who.name, LAGGARD_IS_OFF);
	for (unsigned i = 0; knows_members && cuts.size == 0 && i < v.count; i++)
		if (v.members[i].report.health_code == HEALTH_UNSAVED &&
		    &v.members[i] != overview_self(&v))
			ctl_message("note: the member %s has unsaved files, and may keep one of "
				    "this path: check `tallyctl unsaved` there afterwards",
				    v.members[i].who.name);
	followers_find_laggards(ctl, path,
				&(struct laggards){warn_of_machine, names, knows_members});
	if (json_array_size(names) > LISTED_MAX)
		ctl_message("warning: %zu more machines keep their data: see tallyctl mirror list",
			    json_array_size(names) - LISTED_MAX);
	return names;
}

/* Says what stays, and what else is lost. Returns the machines that keep the versions for now. */
static json_t *print_limits(struct ctl *ctl, const struct response *plan,
			    const struct rpc_request *r)
{
	fflush(stdout);
	ctl_message("note: the version at revision %" PRIu64 " and later ones stay, so remove a "
		    "secret from the file first",
		    r->rev);
	ctl_message("note: diff, rollback and ls of the directories above it will fail for every "
		    "earlier revision that had it, even before a leak, but other files can still "
		    "be named one by one; etcd's watchers and mirrors lose all earlier history");
	ctl_message("note: this does not reach older backups and exports, data that was set aside "
		    "(such as store.kept.N), replaced/ and reverted/ of an adopted copy, a copy "
		    "that is not in sync, or failed edits in /var/tmp/tallyctl-edit.*");
	if (plan->flags & PROTOCOL_KEEPS_MESSAGES)
		ctl_message("warning: messages of -m stay while a member runs 0.9.0: run this "
			    "command again after the upgrade");
	if (key_is_definition(r->key))
		ctl_message("note: other members and mirrors keep the old options in "
			    "/etc/tallyfs/copies until you run `tallyctl adopt PATH` there");
	warn_of_remaining_names(plan);
	return warn_of_machines(ctl, r->key, plan->text);
}

/* Shows the plan, asks, and commits it. `r` is the request that gave the plan. */
static int run_plan(struct ctl *ctl, const struct client_call *planned, struct rpc_request r,
		    const struct unsaved_files *unsaved)
{
	const struct ctl_options *o = ctl->options;
	const struct response *plan = &planned->response;
	struct client_call call = {.endpoint = planned->endpoint};
	const bool previews = o->dry_run || question_wanted(ctl);

	if (previews && !o->json) {
		print_names(plan, "would delete");
		unsaved_files_print(unsaved, "would delete");
	}
	json_t *laggards = previews ? print_limits(ctl, plan, &r) : NULL;
	int status = o->dry_run ? CTL_DONE
				: question_ask(ctl, "You can't undo this. Erase them everywhere?");
	r.type = REQUEST_CUT;
	r.cuts = plan->text;
	if (status == CTL_DONE && !o->dry_run && r.cuts.size > 0)
		status = ctl_call(ctl, &call, &r);
	if (status == CTL_DONE && !o->dry_run && unsaved_files_remove(ctl, unsaved) != CTL_DONE)
		status = r.cuts.size > 0 ? CTL_INCOMPLETE : CTL_REFUSED;
	if (status == CTL_DONE && !o->dry_run && !o->json) {
		if (!previews) {
			print_names(plan, "deleted");
			unsaved_files_print(unsaved, "deleted");
		}
		printf("compacted revision %" PRIu64 " of ", r.rev);
		terminal_print_name(r.key);
		putchar('\n');
	}
	if (status == CTL_DONE && !previews)
		laggards = print_limits(ctl, plan, &r);
	if (status == CTL_DONE && o->json)
		ctl_json_result(plan->count > 0 || unsaved->count > 0,
				"{s:o, s:o, s:o, s:o, s:O, s:o}", "revision",
				o->dry_run ? json_null() : ctl_json_u64(call.response.revision),
				"compact_revision", ctl_json_u64(r.rev), "path",
				ctl_json_string(span_of_string(ctl->location->whole_path)), "files",
				names_json(plan), "silent", laggards, "unsaved",
				unsaved_files_json(unsaved));
	json_decref(laggards);
	client_call_done(&call);
	return status;
}

static bool is_symlink(struct ctl *ctl, struct span key)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const struct rpc_request r = {.type = REQUEST_GET, .flags = REQUEST_KEYS_ONLY, .key = key};
	const bool link = ctl_call_quietly(ctl, &call, &r) == 0 && call.response.kvs_count == 1 &&
			  S_ISLNK(call.response.kvs[0].mode);

	client_call_done(&call);
	return link;
}

/* Finds out whether the user has named the present. A time does not, even if it has the cluster's
 * current revision, because saves may have been dropped since. */
static int check_present(struct ctl *ctl, uint64_t revision, bool *is_present)
{
	struct revision_arg arg;
	uint64_t now = 0;

	*is_present = revision_arg_parse(ctl->args[0], &arg) && !arg.time_ns;
	if (!*is_present || !arg.revision)
		return CTL_DONE;
	const int status = revision_arg_resolve(ctl, "now", &now);
	*is_present = arg.revision == revision && revision == now;
	return status;
}

int ctl_compact_path(struct ctl *ctl, uint64_t revision)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct rpc_request r = {.type = REQUEST_CUT_PLAN, .rev = revision};
	struct writer renamed = {0};
	int status = ctl_tree_path(ctl->args[1], &r.key);

	if (status != CTL_DONE)
		return status;
	if (r.key.size == 0)
		return ctl_refuse("to erase a secret, name its file; to free space by deleting the "
				  "history of all paths, give no path: `tallyctl compact %" PRIu64
				  "`",
				  revision);
	if (revision == 0)
		return ctl_refuse("compact: there is no revision 0");
	if (is_symlink(ctl, r.key))
		return ctl_refuse(
			"%.300s is a symbolic link: give the path of its target, or delete "
			"the link first to erase its own history",
			ctl->args[1]);
	bool takes_all;
	if ((status = check_present(ctl, revision, &takes_all)) != CTL_DONE)
		return status;
	if ((status = old_names_find(ctl, r.key, &renamed)) != CTL_DONE) {
		writer_free(&renamed);
		return status;
	}
	r.renamed = span_of_writer(&renamed);
	const int error = ctl_call_quietly(ctl, &call, &r);
	r.renamed = (struct span){0};
	writer_free(&renamed);
	const bool is_planned = !error && !call.response.error;
	struct writer cuts = {0};
	if (is_planned && takes_all) {
		cuts_name_all_revisions(call.response.text, &cuts);
		call.response.text = span_of_writer(&cuts);
	}
	struct unsaved_files unsaved;
	status = unsaved_files_of_erasure(ctl, r.key, takes_all ? UINT64_MAX : revision,
					  is_planned ? call.response.text : (struct span){0},
					  &unsaved);
	/* A new file that was never stored has no history, but may be among the unsaved files. */
	const bool is_only_unsaved = !error && call.response.error == -ENOENT && unsaved.count > 0;
	if (is_only_unsaved)
		call.response.text.size = 0; /* It has the refusal, and no cuts. */
	if (status == CTL_DONE)
		status = is_planned || is_only_unsaved ? run_plan(ctl, &call, r, &unsaved)
						       : ctl_report_failure(ctl, &call);
	free(unsaved.all);
	writer_free(&cuts);
	client_call_done(&call);
	return status;
}
