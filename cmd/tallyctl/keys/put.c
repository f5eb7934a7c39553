/* tallyctl put and del: these commands write and delete a key. */
#include "base/read_whole.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/question.h"
#include "cmd/tallyctl/revision_arg.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Prints the result of a put or del, and the command to undo it. `verb` is "put" or "deleted". */
static void written_print(const struct ctl *ctl, const char *verb, const struct response *r)
{
	if (ctl->options->json)
		ctl_json_result(r->count > 0, "{s:o, s:o}", "revision", ctl_json_u64(r->revision),
				verb, ctl_json_u64(r->count));
	else if (strcmp(verb, "deleted") == 0)
		printf("deleted %" PRIu64 " revision %" PRIu64 "\n", r->count, r->revision);
	else
		printf("revision %" PRIu64 "\n", r->revision);
	if (r->count > 0)
		print_undo_hint(ctl, "undo %" PRIu64, r->revision);
}

static int write_and_print(struct ctl *ctl, struct rpc_request *r, const char *verb)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const char *since = ctl->options->key.if_unchanged;
	int rc = since ? revision_arg_condition(ctl, since, &r->limit) : CTL_DONE;

	if (rc != CTL_DONE)
		return rc;
	r->flags |= since ? REQUEST_IF_UNCHANGED : 0;
	rc = ctl_call(ctl, &call, r);
	if (rc == CTL_DONE)
		written_print(ctl, verb, &call.response);
	client_call_done(&call);
	return rc;
}

static int ctl_put(struct ctl *ctl)
{
	struct writer from_stdin = {0};
	const char *value = ctl->args_count > 1 ? ctl->args[1] : "-";
	struct rpc_request r = {.type = REQUEST_PUT,
				.key = span_of_string(ctl->args[0]),
				.value = span_of_string(value)};

	if (ctl_key_reserved(r.key))
		return ctl_refuse("%s: this name is reserved for revision and control paths",
				  ctl->args[0]);
	if (strcmp(value, "-") == 0) {
		int rc = read_descriptor(dup(STDIN_FILENO), PROTOCOL_VALUE_MAX, &from_stdin);
		if (rc) {
			ctl_message("standard input: %s", ctl_read_error(rc));
			writer_free(&from_stdin);
			return CTL_REFUSED;
		}
		r.value = span_of_writer(&from_stdin);
	}
	int status = write_and_print(ctl, &r, "put");
	writer_free(&from_stdin);
	return status;
}

/* Asks before the deletion of a directory with files. */
static int del_confirm(struct ctl *ctl, struct span key)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct writer prefix = {0};

	writer_raw(&prefix, key.data, key.size);
	writer_u8(&prefix, '/');
	int status = ctl_call(ctl, &call,
			      &(struct rpc_request){.type = REQUEST_GET,
						    .flags = REQUEST_PREFIX | REQUEST_COUNT_ONLY,
						    .key = {prefix.data, prefix.size}});
	if (status == CTL_DONE &&
	    (call.response.count > 0 || call.response.flags & PROTOCOL_MORE)) {
		ctl_message("this deletes %.300s, and %s%" PRIu64 " file(s) below it", ctl->args[0],
			    call.response.flags & PROTOCOL_MORE ? "at least " : "",
			    call.response.count);
		status = question_ask(ctl, "Delete them on all machines?");
	}
	client_call_done(&call);
	writer_free(&prefix);
	return status;
}

static int ctl_del(struct ctl *ctl)
{
	bool recursive = ctl->options->key.recursive;
	struct rpc_request r = {.type = REQUEST_DELETE,
				.flags = recursive ? REQUEST_RECURSIVE : 0,
				.key = span_of_string(ctl->args[0])};

	if (ctl->options->key.prefix)
		return ctl_misuse("del: there is no --prefix: use --recursive to delete KEY and "
				  "everything below it");
	/* Accept the trailing slash that shell completion appends to a directory name. */
	if (recursive && r.key.size > 1 && ctl->args[0][r.key.size - 1] == '/')
		r.key.size--;
	int status = recursive && question_wanted(ctl) ? del_confirm(ctl, r.key) : CTL_DONE;
	return status == CTL_DONE ? write_and_print(ctl, &r, "deleted") : status;
}

static const struct ctl_option put_options[] = {
	{"if-unchanged", "REV", "refuse unless KEY exists, and is unchanged after REV",
	 FIELD_AS(key.if_unchanged, revision_or_zero)},
	{0},
};
const struct ctl_command put_command = {
	.name = "put",
	.arguments = "KEY [VALUE | -]",
	.arguments_min = 1,
	.arguments_max = 2,
	.options = put_options,
	.run = ctl_put,
	.path = MARK_KEY_FIRST,
	.summary = "write a file",
	.help = "Writes VALUE to the file KEY, creating missing directories. If VALUE is - or is\n"
		"omitted, put reads standard input. With --if-unchanged 0, KEY must not exist.\n",
	.example = "  tallyctl put conf/app colour=green\n",
};

static const struct ctl_option del_options[] = {
	{"recursive", NULL, "also delete everything below KEY", FIELD(key.recursive)},
	{"if-unchanged", "REV", "refuse unless KEY exists, and is unchanged after REV",
	 FIELD_AS(key.if_unchanged, revision_or_zero)},
	/* etcdctl has this option. `del` takes it only to advise --recursive. */
	{"prefix", NULL, NULL, FIELD(key.prefix)},
	{0},
};
const struct ctl_command del_command = {
	.name = "del",
	.arguments = "KEY",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = del_options,
	.run = ctl_del,
	.path = MARK_KEY_FIRST,
	.summary = "delete a file or a directory",
	.help = "Deletes KEY. Its earlier versions remain in the history.\n",
	.example = "  tallyctl del conf --recursive\n",
};
