/* tallyctl get: prints a file, or the files whose keys have a prefix. */
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/ctl.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/table.h"
#include "cmd/tallyctl/tree/diff.h"

#include <inttypes.h>
#include <stdio.h>

/* The state of printing a result, which may arrive in several responses (pages). */
struct get_output {
	const struct ctl_options *options;
	uint64_t revision;
	uint64_t count;
	bool more;
	bool begun;
};

/* Returns a JSON object with the key and attributes of a file, and optionally its content. */
static json_t *kv_json(const struct kv *kv, bool with_value)
{
	json_t *object = json_object();

	ctl_json_set_bytes(object, "key", kv->key);
	json_object_set_new(object, "create_revision", ctl_json_u64(kv->create_revision));
	json_object_set_new(object, "mod_revision", ctl_json_u64(kv->mod_revision));
	json_object_set_new(object, "key_version", json_integer(kv->version));
	json_object_set_new(object, "size", ctl_json_u64(kv->size));
	diff_set_mode(object, kv->mode);
	json_object_set_new(object, "mtime", ctl_json_time(kv->mtime_ns));
	if (with_value)
		ctl_json_set_bytes(object, "value", kv->value);
	return object;
}

/* Prints a key on its own line. A pipe gets the exact bytes, and a terminal gets them escaped. */
static void key_print(struct span key, enum colour colour)
{
	struct table line = table_begin(NULL);

	if (line.aligned) {
		table_name(&line, colour, key);
		table_row(&line);
	} else {
		printf("%.*s\n", (int)key.size, (const char *)key.data);
	}
	table_end(&line);
}

static void kv_text(const struct ctl_options *o, const struct kv *kv)
{
	bool keys_only = o->key.keys_only;

	/* A get of a single key prints only the value, without a newline. */
	if (keys_only || o->key.prefix)
		key_print(kv->key, keys_only ? COLOUR_NONE : COLOUR_BOLD);
	if (keys_only)
		return;
	terminal_print_content(kv->value);
	if (o->key.prefix)
		putchar('\n');
}

static void page_print(struct get_output *out, const struct response *r)
{
	const struct ctl_options *o = out->options;

	for (uint32_t i = 0; i < r->kvs_count; i++) {
		if (o->json)
			ctl_json_list_item(kv_json(&r->kvs[i], !o->key.keys_only), !out->begun);
		else
			kv_text(o, &r->kvs[i]);
		out->begun = true;
	}
}

static void get_output_begin(struct get_output *out, uint64_t revision)
{
	out->revision = revision;
	if (out->options->json)
		ctl_json_list_begin(json_pack("{s:o}", "revision", ctl_json_u64(revision)), "kvs");
}

static void get_output_end(struct get_output *out)
{
	if (out->options->json)
		ctl_json_list_end(json_pack("{s:o, s:b}", "count", ctl_json_u64(out->count), "more",
					    out->more));
	else if (out->options->key.count_only)
		printf("%" PRIu64 "\n", out->count);
}

static uint8_t get_flags(const struct ctl_options *o)
{
	return (uint8_t)((o->key.prefix ? REQUEST_PREFIX : 0) | (o->serial ? REQUEST_SERIAL : 0) |
			 (o->key.keys_only ? REQUEST_KEYS_ONLY : 0) |
			 (o->key.count_only ? REQUEST_COUNT_ONLY : 0));
}

static int ctl_get(struct ctl *ctl)
{
	const struct ctl_options *o = ctl->options;
	struct get_output out = {.options = o};
	struct client_call call = {.endpoint = CLIENT_ANY};
	char from[PROTOCOL_KEY_MAX];
	struct rpc_request r = {.type = REQUEST_GET,
				.flags = get_flags(o),
				.limit = o->key.limit,
				.key = span_of_string(ctl->args[0])};
	int status = revision_arg_number(ctl, o->key.rev, &r.rev);

	if (ctl->location->revision)
		r.rev = ctl->location->revision;
	/* An explicit request gets a barrier even on a serial mirror, or for a stored revision. */
	r.needs_quorum = o->consistency_given && !o->serial;
	/* The JSON of one key has the node's current revision, so bring that node up to date. */
	if (status == CTL_DONE && r.rev && o->json && !o->key.prefix && !o->serial) {
		status = ctl_call(ctl, &call, &(struct rpc_request){.type = REQUEST_REVISION});
		client_call_done(&call);
	}
	if (status != CTL_DONE)
		return status;
	for (bool first = true;; first = false) {
		int rc = ctl_call(ctl, &call, &r);
		if (rc) {
			client_call_done(&call);
			return rc;
		}
		if (first)
			get_output_begin(&out, call.response.revision);
		page_print(&out, &call.response);
		out.count += call.response.count;
		out.more = call.response.flags & PROTOCOL_MORE;
		/* Read the next page at the revision of the first, from the same node, which
		 * certainly has that revision. */
		r.rev = out.revision;
		r.limit = o->key.limit ? o->key.limit - out.count : 0;
		r.from = (struct span){from, call.response.next.size};
		span_copy(from, call.response.next);
		client_call_done(&call);
		if (!out.more || (o->key.limit && out.count >= o->key.limit))
			break;
	}
	get_output_end(&out);
	return CTL_DONE;
}

static const struct ctl_option get_options[] = {
	{"prefix", NULL,
	 "match all keys that start with KEY; for a directory, add a trailing slash",
	 FIELD(key.prefix)},
	{"rev", "N", "read as of a revision (120), a time, or an age (10m)",
	 FIELD_AS(key.rev, revision_or_zero)},
	{"consistency", "serial|linearizable",
	 "serial works without a quorum, but may return stale data", FIELD_AS(serial, consistency)},
	{"limit", "N", "print at most N keys", FIELD(key.limit)},
	{"keys-only", NULL, "print only the keys, not their contents", FIELD(key.keys_only)},
	{"count-only", NULL, "print only the number of keys", FIELD(key.count_only)},
	{0},
};
const struct ctl_command get_command = {
	.name = "get",
	.arguments = "KEY",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = get_options,
	.run = ctl_get,
	.reads_keys = true,
	.path = MARK_KEY_FIRST,
	.heading = "Use files as keys, without a mount",
	.summary = "print or list files without using the mount",
	.help = "Prints the contents of the file KEY. A key is the file's path relative to the\n"
		"mount point, without a leading slash.\n",
	.example = "  tallyctl get conf/ --prefix --keys-only\n",
};
