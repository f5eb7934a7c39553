/* tallyctl etcd-auth disable: turns off the authentication of the clients of etcd. */
#include "base/escape.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ctl.h"

#include <stdio.h>
#include <string.h>

/* Returns a directory as etcd_root= would name it, without a slash at either end. */
static struct span root_of(const char *text)
{
	struct span root = {text + strspn(text, "/"), 0};

	root.size = strlen(root.data);
	while (root.size > 0 && ((const char *)root.data)[root.size - 1] == '/')
		root.size--;
	return root;
}

static void write_root(struct writer *out, struct span root)
{
	writer_raw(out, " /", 2);
	escape_name(out, root);
}

/* Turns authentication off for the etcd_root= directory `root`, and prints the result. */
static int auth_disable(struct ctl *ctl, struct span root)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	struct writer name = {0};
	int status = ctl_call(
		ctl, &call, &(struct rpc_request){.type = REQUEST_ETCD_AUTH_DISABLE, .key = root});

	write_root(&name, root);
	if (status == CTL_DONE && ctl->options->json)
		ctl_json_changed("{}");
	else if (status == CTL_DONE)
		printf("authentication is off for%.*s: any client can now read and write all keys\n"
		       "set a password with `etcdctl user passwd root`, and run `etcdctl auth "
		       "enable`\n",
		       (int)name.size, name.data);
	writer_free(&name);
	client_call_done(&call);
	return status;
}

/* Disables authentication for the etcd_root= directory that the user named, or for the only one.
 * `list` has the directories for which it is on. */
static int auth_disable_one(struct ctl *ctl, const struct response *list)
{
	const bool named = ctl->args_count == 2;
	struct writer names = {0};
	int status = CTL_DONE;

	for (struct reader r = reader_over(list->text.data, list->text.size);
	     reader_left(&r) > 0 && !r.failed; reader_u8(&r)) { /* Skips a flag after each path. */
		const struct span root = reader_bytes(&r, PROTOCOL_KEY_MAX);
		if (named ? span_equal(root, root_of(ctl->args[1])) : list->count == 1) {
			writer_free(&names);
			return auth_disable(ctl, root);
		}
		write_root(&names, root);
	}
	if (names.size > 0) {
		status = ctl_misuse(
			"etcd-auth: name one of the directories with authentication on:%.*s",
			(int)names.size, names.data);
	} else if (ctl->options->json) {
		ctl_json_print_line(json_pack("{s:o}", "changed", json_false()));
	} else {
		printf("authentication is already off\n");
	}
	writer_free(&names);
	return status;
}

static int ctl_etcd_auth(struct ctl *ctl)
{
	struct client_call call = {.endpoint = CLIENT_ANY};

	if (strcmp(ctl->args[0], "disable") != 0)
		return ctl_misuse("etcd-auth: expected disable");
	int status = ctl_call(ctl, &call, &(struct rpc_request){.type = REQUEST_ETCD_AUTH});
	if (status == CTL_DONE)
		status = auth_disable_one(ctl, &call.response);
	client_call_done(&call);
	return status;
}

const struct ctl_command etcd_auth_command = {
	.name = "etcd-auth",
	.arguments = "disable [DIR]",
	.arguments_min = 1,
	.arguments_max = 2,
	.run = ctl_etcd_auth,
	.summary = "turn off password authentication for etcd clients",
	.help = "Turns off etcd's authentication, for example when the password of etcd's root\n"
		"user is lost. Users and roles are kept. If authentication is on for several\n"
		"etcd_root= directories, give the one you mean as DIR.\n",
	.example = "  tallyctl etcd-auth disable\n",
};
