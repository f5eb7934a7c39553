/* tallyctl locks: lists the cluster's file locks and their waiters. */
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/table.h"
#include "cmd/tallyctl/tree/ids.h"
#include "store/protocol/lock_row.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

static const char *state_name(const struct lock_row *row)
{
	return row->waits ? "waiting" : row->expired ? "expired" : "held";
}

static const char *kind_name(const struct lock *l)
{
	return l->kind == LOCK_KIND_FLOCK ? "flock" : "fcntl";
}

static const char *mode_name(const struct lock *l)
{
	return l->exclusive ? "write" : "read";
}

static json_t *row_json(const struct lock_row *row)
{
	const struct lock *l = &row->lock;
	json_t *object = json_pack("{s:s, s:s, s:s}", "state", state_name(row), "kind",
				   kind_name(l), "mode", mode_name(l));

	if (row->key.size > 0)
		ctl_json_set_bytes(object, "path", row->key);
	else
		json_object_set_new(object, "path", json_null());
	json_object_set_new(object, "node", ctl_json_string_or_null(row->node));
	json_object_set_new(object, "user", ctl_json_string_or_null(row->user));
	json_object_set_new(object, "uid", ctl_json_u64(l->uid));
	json_object_set_new(object, "pid", l->pid ? ctl_json_u64(l->pid) : json_null());
	json_object_set_new(object, "start", ctl_json_u64(l->start));
	json_object_set_new(object, "end",
			    l->end == UINT64_MAX ? json_null() : ctl_json_u64(l->end));
	json_object_set_new(object, "inode", ctl_json_u64(l->ino));
	json_object_set_new(object, "lease", ctl_json_hex(l->lease));
	return object;
}

static void row_print(struct table *t, const struct lock_row *row)
{
	const struct lock *l = &row->lock;

	table_cell(t, row->waits || row->expired ? COLOUR_YELLOW : COLOUR_GREEN, "%s",
		   state_name(row));
	table_cell(t, COLOUR_NONE, "%s", row->node[0] ? row->node : "-");
	if (row->user[0])
		table_cell(t, COLOUR_NONE, "%s", row->user);
	else
		table_cell(t, COLOUR_NONE, "%" PRIu32, l->uid);
	if (l->pid)
		table_cell(t, COLOUR_NONE, "%" PRIu32, l->pid);
	else
		table_cell(t, COLOUR_DIM, "-");
	table_cell(t, COLOUR_NONE, "%s", kind_name(l));
	table_cell(t, COLOUR_NONE, "%s", mode_name(l));
	if (l->end != UINT64_MAX)
		table_cell(t, COLOUR_NONE, "%" PRIu64 "-%" PRIu64, l->start, l->end);
	else
		table_cell(t, COLOUR_NONE, "%" PRIu64 "-end", l->start);
	if (row->key.size > 0)
		table_name(t, COLOUR_NONE, row->key);
	else
		table_cell(t, COLOUR_DIM, "(deleted)");
	table_row(t);
}

/* Prints the locks. `current` is false if they were read without a quorum, and may be stale. */
static int print_rows(const struct response *response, bool current, bool json)
{
	struct reader rows = reader_over(response->text.data, response->text.size);
	struct table t = table_begin("STATE NODE USER >PID KIND MODE BYTES PATH");
	struct lock_row row;

	if (json)
		ctl_json_list_begin(json_pack("{s:b}", "current", current), "locks");
	else if (t.aligned && reader_left(&rows) == 0)
		puts("No lock is held.");
	for (bool first = true; reader_left(&rows) > 0 && lock_row_decode(&rows, &row);
	     first = false) {
		row.lock.uid = uid_to_local(row.lock.uid);
		if (json)
			ctl_json_list_item(row_json(&row), first);
		else
			row_print(&t, &row);
	}
	if (json)
		ctl_json_list_end(json_object());
	table_end(&t);
	if (!rows.failed && !(response->flags & PROTOCOL_MORE))
		return CTL_DONE;
	return ctl_refuse(
		"locks: %s",
		rows.failed ? "the node's answer is malformed"
			    : "the list is too long and was truncated: give a path to narrow it");
}

static int ctl_locks(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct rpc_request r = {.type = REQUEST_LOCKS};
	int status = ctl_tree_path(ctl->args_count > 0 ? ctl->args[0] : "/", &r.key);

	if (status != CTL_DONE)
		return status;
	int error = client_call(ctl->client, &call, &r);
	if (error == -ETIMEDOUT || (!error && call.response.error == -ETIMEDOUT)) {
		client_call_done(&call);
		r.flags = REQUEST_SERIAL; /* Perhaps no quorum: settle for one node's local view. */
		error = client_call(ctl->client, &call, &r);
	}
	if (error || call.response.error) {
		status = ctl_report_failure(ctl, &call);
	} else if ((status = ids_fetch(ctl)) == CTL_DONE) {
		if (r.flags & REQUEST_SERIAL)
			ctl_message("warning: no quorum, so this list may be out of date: see "
				    "tallyctl status");
		status =
			print_rows(&call.response, !(r.flags & REQUEST_SERIAL), ctl->options->json);
	}
	client_call_done(&call);
	return status;
}

const struct ctl_command locks_command = {
	.name = "locks",
	.arguments = "[PATH]",
	.arguments_max = 1,
	.run = ctl_locks,
	.path = MARK_PATH_FIRST,
	.summary = "show who holds or waits for file locks",
	.help = "Lists the locks at or below PATH, and the processes that wait for them. The\n"
		"columns are STATE NODE USER PID KIND MODE BYTES PATH.\n"
		"STATE is held, waiting, or expired if the holder's machine has stopped\n"
		"responding. Unknown values are shown as a dash.\n",
	.example = "  tallyctl locks /etc/shared/backup\n",
};
