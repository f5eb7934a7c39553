/* tallyctl log: lists the changes below a path, with their time, node and user. */
#include "base/clock.h"
#include "cmd/tallyctl/revision_arg.h"
#include "cmd/tallyctl/table.h"
#include "store/command/author.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

struct log_line {
	const struct kv *kv;
	const char *what;
	struct span to;
	struct author author;
	/* The UTC time of the change, in whole seconds and without the trailing "Z". */
	char time[32];
};

struct log_output {
	const struct ctl_options *options;
	struct table table;
	uint64_t lines;
	struct author looked_up; /* Caches the last lookup of a user name by its uid. */
};

static void log_print_json(const struct log_line *l)
{
	json_t *change = json_object();
	int64_t fraction_ns = l->kv->mtime_ns % 1000000000;
	bool has_uid = l->author.uid != AUTHOR_NOBODY;

	json_object_set_new(change, "revision", ctl_json_u64(l->kv->mod_revision));
	json_object_set_new(change, "time",
			    json_sprintf("%s.%09" PRId64 "Z", l->time, fraction_ns));
	json_object_set_new(change, "node", ctl_json_string_or_null(l->author.node));
	json_object_set_new(change, "user", ctl_json_string_or_null(l->author.user));
	json_object_set_new(change, "uid", has_uid ? json_integer(l->author.uid) : json_null());
	json_object_set_new(change, "what", json_string(l->what));
	ctl_json_set_bytes(change, "key", l->kv->key);
	if (l->to.size > 0)
		ctl_json_set_bytes(change, "to", l->to);
	ctl_json_print(change);
}

static void log_name_cell(struct table *t, const char *name)
{
	table_name(t, COLOUR_NONE,
		   name[0] ? (struct span){name, strlen(name)} : (struct span){"-", 1});
}

static void log_print_row(struct table *t, const struct log_line *l)
{
	table_cell(t, COLOUR_YELLOW, "%" PRIu64, l->kv->mod_revision);
	table_cell(t, COLOUR_NONE, "%sZ", l->time);
	log_name_cell(t, l->author.node);
	if (l->author.user[0] || l->author.uid == AUTHOR_NOBODY)
		log_name_cell(t, l->author.user);
	else
		table_cell(t, COLOUR_NONE, "%" PRIu32, l->author.uid);
	table_cell(t, l->kv->flags & KV_DELETED ? COLOUR_RED : COLOUR_GREEN, "%s", l->what);
	table_name(t, COLOUR_NONE, l->kv->key);
	if (l->to.size > 0)
		table_name(t, COLOUR_NONE, l->to);
	table_row(t);
}

/*
 * Looks up the user name of a change's author on this machine, if the change has only a uid. A
 * daemon records only the uid if it has not cached the name yet.
 */
static void log_complete_user(struct log_output *out, struct author *a)
{
	if (a->user[0] || a->uid == AUTHOR_NOBODY)
		return;
	if (out->looked_up.uid != a->uid)
		users_look_up(out->looked_up.uid = a->uid, out->looked_up.user);
	memcpy(a->user, out->looked_up.user, sizeof(a->user));
}

static void log_print(struct log_output *out, const struct kv *kv)
{
	struct reader r = reader_over(kv->value.data, kv->value.size);
	struct log_line l = {.kv = kv, .to = reader_bytes(&r, PROTOCOL_KEY_MAX)};
	time_t seconds = kv->mtime_ns / 1000000000;
	struct tm tm;

	l.what = kv->flags & KV_RENAMED ? "rename" : kv->flags & KV_DELETED ? "delete" : "put";
	author_decode(&r, &l.author);
	log_complete_user(out, &l.author);
	if (gmtime_r(&seconds, &tm))
		strftime(l.time, sizeof(l.time), "%Y-%m-%dT%H:%M:%S", &tm);
	if (out->options->json) {
		putchar(out->lines > 0 ? ',' : '[');
		log_print_json(&l);
	} else {
		log_print_row(&out->table, &l);
	}
	out->lines++;
}

static int log_pages(struct ctl *ctl, struct span path, const struct revision_arg *since,
		     struct log_output *out)
{
	uint64_t limit = ctl->options->limit ? ctl->options->limit : UINT64_MAX;
	struct rpc_request r = {.type = REQUEST_LOG, .key = path};
	struct writer value = {0};
	int status = CTL_DONE;

	writer_u32(&value, 0);
	writer_u64(&value, (uint64_t)since->time_ns);
	writer_u64(&value, since->revision);
	r.value = (struct span){value.data, value.size};
	for (bool more = true; more && out->lines < limit && !ferror(stdout);) {
		struct client_call call = {.endpoint = CLIENT_ANY};
		r.limit = limit - out->lines;
		status = ctl_call(ctl, &call, &r);
		for (uint32_t i = 0; i < call.response.kvs_count && out->lines < limit; i++)
			log_print(out, &call.response.kvs[i]);
		more = status == CTL_DONE && (call.response.flags & PROTOCOL_MORE);
		r.rev = call.response.revision;
		writer_patch_u32(&value, 0, (uint32_t)call.response.count);
		client_call_done(&call);
	}
	writer_free(&value);
	return status;
}

int ctl_log(struct ctl *ctl)
{
	const struct ctl_options *o = ctl->options;
	struct revision_arg since = {0};
	struct span path;
	int status = ctl_tree_path(ctl->args_count > 0 ? ctl->args[0] : "/", &path);

	if (status != CTL_DONE)
		return status;
	if (o->since && revision_arg_parse(o->since, &since) && since.revision == 0 &&
	    since.time_ns == 0)
		since.time_ns = clock_wall_ns();
	struct log_output out = {.options = o,
				 .table = table_begin(">REV TIME NODE USER WHAT KEY"),
				 .looked_up.uid = AUTHOR_NOBODY};
	status = log_pages(ctl, path, &since, &out);
	table_end(&out.table);
	if (status == CTL_DONE && out.lines == 0 && path.size > 0 && !o->since) {
		ctl_message("%s: no change of it is in the history", ctl->args[0]);
		return CTL_REFUSED;
	}
	if (status == CTL_DONE && o->json)
		puts(out.lines > 0 ? "]" : "[]");
	return status;
}
