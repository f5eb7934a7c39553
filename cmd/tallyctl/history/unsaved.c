/* tallyctl unsaved: lists, compares, restores and discards files that a node could not store. */
#include "cmd/tallyctl/history/unsaved.h"

#include "base/clock.h"
#include "base/read_whole.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/paste.h"
#include "cmd/tallyctl/question.h"
#include "cmd/tallyctl/service/node_config.h"
#include "cmd/tallyctl/table.h"
#include "cmd/tallyctl/tree/diff.h"
#include "cmd/tallyctl/tree/listing.h"
#include "store/protocol/address.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>

/* The node counts its entries every second. */
#define HEALTH_WAIT_NS (3 * NS_PER_S)
#define HEALTH_POLL_MS 50

static int load(struct ctl *ctl, struct unsaved_files *f)
{
	const char *node = ctl->options->endpoints;

	*f = (struct unsaved_files){
		.data = address_is_local(node) && datadir_has(node, "lock") ? node : NULL};
	const int count = f->data ? unsaved_list(f->data, &f->all) : 0;
	if (count < 0)
		return ctl_refuse("cannot read %s/" DATADIR_UNSAVED ": %s", node, strerror(-count));
	f->count = count;
	return CTL_DONE;
}

int unsaved_files_of_erasure(struct ctl *ctl, struct span path, uint64_t revision, struct span cuts,
			     struct unsaved_files *out)
{
	const int status = load(ctl, out), count = out->count;

	out->count = 0;
	for (int i = 0; i < count; i++)
		if ((tree_has(path, span_of_string(out->all[i].key)) &&
		     out->all[i].revision <= revision) ||
		    unsaved_is_erased_by(&out->all[i], cuts, 0))
			out->all[out->count++] = out->all[i];
	return status;
}

void unsaved_files_print(const struct unsaved_files *f, const char *verb)
{
	for (int i = 0; i < f->count; i++) {
		printf("%s the unsaved file %s of ", verb, f->all[i].id);
		terminal_print_name(span_of_string(f->all[i].key));
		putchar('\n');
	}
}

json_t *unsaved_files_json(const struct unsaved_files *f)
{
	json_t *list = json_array();

	for (int i = 0; i < f->count; i++) {
		const struct unsaved *u = &f->all[i];
		json_t *object =
			json_pack("{s:s, s:o, s:o, s:I, s:I, s:o, s:b}", "id", u->id, "time",
				  ctl_json_time(u->time_ns), "reason",
				  ctl_json_string(span_of_string(u->reason)), "uid",
				  (json_int_t)u->local_uid, "gid", (json_int_t)u->local_gid, "size",
				  ctl_json_u64(u->size), "partial", u->is_partial);
		diff_set_mode(object, S_IFREG | u->mode);
		ctl_json_set_bytes(object, "path", span_of_string(u->key));
		json_array_append_new(list, object);
	}
	return list;
}

static bool health_shows_entries(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const bool shows = client_call(ctl->client, &call,
				       &(struct rpc_request){.type = REQUEST_STATUS}) == 0 &&
			   ctl_status_health(call.response.text, "health") == HEALTH_UNSAVED;

	client_call_done(&call);
	return shows;
}

int unsaved_files_remove(struct ctl *ctl, const struct unsaved_files *f)
{
	for (int i = 0; i < f->count; i++) {
		const int error = unsaved_remove(f->data, &f->all[i]);
		if (error)
			return ctl_refuse("cannot remove %s/" DATADIR_UNSAVED "/%s: %s", f->data,
					  f->all[i].id, strerror(-error));
	}
	const int64_t until_ns = clock_mono_ns() + HEALTH_WAIT_NS;
	while (f->count > 0 && unsaved_count(f->data) == 0 && clock_mono_ns() < until_ns &&
	       datadir_has(f->data, "ctl") && health_shows_entries(ctl))
		ctl_pause(HEALTH_POLL_MS);
	return CTL_DONE;
}

static int list(struct ctl *ctl, const struct unsaved_files *f)
{
	struct table t = table_begin("ID TIME OWNER MODE >BYTES REASON CONTENT PATH");
	char when[TIMESTAMP_BYTES];

	if (ctl->options->json) {
		ctl_json_print_line(json_pack("{s:o}", "unsaved", unsaved_files_json(f)));
		return CTL_DONE;
	}
	if (t.aligned && f->count == 0)
		puts("This node has no unsaved files.");
	for (int i = 0; i < f->count; i++) {
		const struct unsaved *u = &f->all[i];
		terminal_format_time(u->time_ns, when);
		table_cell(&t, COLOUR_BOLD, "%s", u->id);
		table_cell(&t, COLOUR_NONE, "%s", when);
		table_cell(&t, COLOUR_NONE, "%" PRIu32 ":%" PRIu32, u->local_uid, u->local_gid);
		table_cell(&t, COLOUR_NONE, "%04" PRIo32, u->mode);
		table_cell(&t, COLOUR_NONE, "%" PRIu64, u->size);
		table_cell(&t, COLOUR_NONE, "%s", u->reason);
		table_cell(&t, u->is_partial ? COLOUR_YELLOW : COLOUR_NONE,
			   u->is_partial ? "partial" : "whole");
		table_name(&t, COLOUR_NONE, span_of_string(u->key[0] ? u->key : "-"));
		table_row(&t);
	}
	table_end(&t);
	return CTL_DONE;
}

/* Returns whether `word` is the entry's id, its key, or its path in the mount. */
static bool is_named(const char *mountpoint, const struct unsaved *u, const char *word)
{
	char path[PATH_MAX + sizeof(u->key)];

	snprintf(path, sizeof(path), "%s/%s", mountpoint, u->key);
	return strcmp(word, u->id) == 0 ||
	       (u->key[0] && (strcmp(word, u->key) == 0 || strcmp(word, path) == 0));
}

/* Reduces `f` to the one entry that `word` names. */
static int choose(const struct ctl *ctl, struct unsaved_files *f, const char *word)
{
	const char *mountpoint = unsaved_mountpoint(ctl);
	const int count = f->count;

	f->count = 0;
	for (int i = 0; i < count; i++)
		if (is_named(mountpoint, &f->all[i], word))
			f->all[f->count++] = f->all[i];
	if (f->count == 1)
		return CTL_DONE;
	return ctl_refuse("%.300s names %s: give an ID from `tallyctl unsaved%s`", word,
			  f->count ? "several unsaved files" : "no unsaved file of this node",
			  paste_node());
}

/* Compares the cluster's file, which counts as empty if it is missing, with texts[NEW]. */
static int diff(struct ctl *ctl, const struct unsaved *u, const char *path,
		struct writer texts[SIDES])
{
	const struct span key = span_of_string(u->key);
	struct listing now = {0};
	int status = listing_fetch_now(ctl, key, &now);

	if (status == CTL_DONE && now.count > 0 && S_ISREG(now.items[0].entry.mode))
		status = diff_download(ctl, key, now.revision, &texts[OLD]);
	listing_free(&now);
	if (status != CTL_DONE ||
	    span_equal(span_of_writer(&texts[OLD]), span_of_writer(&texts[NEW])))
		return status;
	if (diff_is_text(&texts[OLD]) && diff_is_text(&texts[NEW]))
		diff_print_lines(key,
				 (const char *[]){"(shared)", u->is_partial ? "(unsaved, partial)"
									    : "(unsaved)"},
				 texts);
	else
		printf("The files differ, and are binary or too large. The unsaved one is %s\n",
		       path);
	return CTL_DONE;
}

static int restore(struct ctl *ctl, const struct unsaved_files *f, const char *path,
		   struct writer *content)
{
	uint64_t revision = 0;
	const int status = unsaved_restore(ctl, f->all, path, content, &revision);

	if (status != CTL_DONE)
		return status;
	if (ctl->options->json) {
		ctl_json_changed("{s:s, s:o}", "id", f->all->id, "revision",
				 ctl_json_u64(revision));
	} else {
		printf("restored ");
		terminal_print_name(span_of_string(f->all->key));
		printf(" as revision %" PRIu64 "\n", revision);
	}
	return unsaved_files_remove(ctl, f) == CTL_DONE ? CTL_DONE : CTL_INCOMPLETE;
}

/* Runs `diff` or `restore` on the only entry of `f`. */
static int use_content(struct ctl *ctl, const struct unsaved_files *f, const char *action)
{
	struct writer texts[SIDES] = {{0}};
	char path[DATADIR_PATH_BYTES];
	int status;

	unsaved_content_path(f->data, f->all, path);
	const int error = read_whole(AT_FDCWD, path, &texts[NEW]);
	if (error)
		status = ctl_refuse("cannot read %s: %s", path, strerror(-error));
	else if (!f->all->key[0] || texts[NEW].size != f->all->size)
		status = ctl_refuse(
			"the unsaved file %s is damaged: look at %s, and then discard it",
			f->all->id, path);
	else if (strcmp(action, "diff") == 0)
		status = diff(ctl, f->all, path, texts);
	else
		status = restore(ctl, f, path, &texts[NEW]);
	writer_free(&texts[OLD]);
	writer_free(&texts[NEW]);
	return status;
}

static int discard(struct ctl *ctl, const struct unsaved_files *f)
{
	int status =
		question_ask(ctl, "You can't undo this. Discard the unsaved file %s?", f->all->id);

	if (status == CTL_DONE)
		status = unsaved_files_remove(ctl, f);
	if (status == CTL_DONE && ctl->options->json)
		ctl_json_changed("{s:s}", "id", f->all->id);
	else if (status == CTL_DONE)
		unsaved_files_print(f, "discarded");
	return status;
}

static int ctl_unsaved(struct ctl *ctl)
{
	const char *action = ctl->args_count > 0 ? ctl->args[0] : "list";
	const bool lists = strcmp(action, "list") == 0, discards = strcmp(action, "discard") == 0;
	const bool diffs = strcmp(action, "diff") == 0;
	struct unsaved_files f;

	if (lists == (ctl->args_count == 2) ||
	    !(lists || discards || diffs || strcmp(action, "restore") == 0))
		return ctl_usage(ctl->options);
	if (diffs && ctl->options->json)
		return ctl_misuse("unsaved diff has no JSON output: leave out --json");
	const char *node = ctl->options->endpoints;
	if (address_is_local(node) && access_is_denied(node))
		return ctl_refuse("unsaved needs root, or the user who owns %s", node);
	int status = load(ctl, &f);
	if (status == CTL_DONE && !f.data)
		status = ctl_misuse(
			"unsaved files are on the node's own disk: run this on its machine, with "
			"at most one mount point or data directory in --endpoints");
	if (status == CTL_DONE)
		status = lists ? list(ctl, &f) : choose(ctl, &f, ctl->args[1]);
	if (status == CTL_DONE && !lists)
		status = discards ? discard(ctl, &f) : use_content(ctl, &f, action);
	free(f.all);
	return status;
}

const struct ctl_command unsaved_command = {
	.name = "unsaved",
	.arguments = "list | diff ID | restore ID | discard ID",
	.arguments_max = 2,
	.run = ctl_unsaved,
	.summary = "list, restore or discard files that could not be saved",
	.help = "If the cluster cannot store what a program has written, the node keeps that\n"
		"file on its own disk. This lists those files, with the columns ID TIME OWNER\n"
		"MODE BYTES REASON CONTENT PATH. CONTENT is partial if the writer may not have\n"
		"finished. \"diff\" compares one with the cluster's file. \"restore\" stores it,\n"
		"unless the file has changed since, and \"discard\" deletes it. A PATH that is\n"
		"listed only once can stand for its ID.\n",
	.example = "  tallyctl unsaved restore 5f0c91d2\n",
};
