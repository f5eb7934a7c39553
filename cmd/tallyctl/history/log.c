/* tallyctl log and show: list what changed below a path, with the time, node and user. */
#include "base/clock.h"
#include "cmd/tallyctl/tree/diff.h"
#include "cmd/tallyctl/history/changes.h"
#include "cmd/tallyctl/revision_arg.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define HEADING ">REV TIME NODE USER WHAT KEY"
/* Without --since and --limit, `tallyctl log` of one file stops after this many responses from the
 * node. */
#define FILE_PAGES_MAX 3u

struct log_output {
	struct ctl *ctl;
	bool patch; /* True if the changed lines follow each row. */
	struct table table;
	uint64_t lines;
};

static struct log_output log_begin(struct ctl *ctl, bool patch)
{
	patch &= !ctl->options->json;
	return (struct log_output){ctl, patch, table_begin(patch ? NULL : HEADING), 0};
}

static int log_end(struct log_output *out, int status)
{
	table_end(&out->table);
	if (status == CTL_DONE && out->ctl->options->json)
		puts(out->lines > 0 ? "]" : "[]");
	return status;
}

/* Prints the row of a change. `to` is the new key of a rename, or empty. */
static void log_print_row(struct log_output *out, const struct name_change *c, const char *what,
			  struct span to)
{
	struct table *t = &out->table;

	if (out->ctl->options->json) {
		json_t *change = changes_json(c->revision[NEW], c->time_ns, &c->author);
		json_object_set_new(change, "what", json_string(what));
		ctl_json_set_bytes(change, "key", c->key);
		if (to.size > 0)
			ctl_json_set_bytes(change, "to", to);
		putchar(out->lines++ > 0 ? ',' : '[');
		ctl_json_print(change);
		return;
	}
	changes_cells(t, c->revision[NEW], c->time_ns, &c->author);
	table_cell(t, c->aspects & ASPECT_DELETED ? COLOUR_RED : COLOUR_GREEN, "%s", what);
	table_name(t, COLOUR_NONE, c->key);
	if (to.size > 0)
		table_name(t, COLOUR_NONE, to);
	table_row(t);
	out->lines++;
}

static int log_print_change(struct log_output *out, const struct name_change *c)
{
	char what[80] = "times";
	int size = 0;

	for (unsigned bit = 0; bit < ASPECTS_COUNT; bit++)
		if (c->aspects >> bit & 1)
			size += snprintf(what + size, sizeof(what) - (size_t)size, "%s%s",
					 size ? "," : "", aspect_name(bit));
	log_print_row(out, c, what, (struct span){0});
	if (out->patch && c->aspects & (ASPECT_MODE | ASPECT_OWNER))
		diff_print_change(c, c->key);
	return out->patch && c->aspects ? diff_print_change_lines(out->ctl, c) : CTL_DONE;
}

static int log_saves(struct log_output *out, struct changes *page)
{
	const struct ctl_options *o = out->ctl->options;
	bool bounded = page->query.question == ASK_LOG && !o->since && !o->limit;
	int status;

	for (unsigned pages = 1;; pages++) {
		page->limit = o->limit ? o->limit - out->lines : 0;
		status = changes_fetch(out->ctl, page);
		for (uint32_t i = 0; i < page->count && status == CTL_DONE; i++) {
			bounded &= span_equal(page->all[i].key, page->path);
			status = log_print_change(out, &page->all[i]);
		}
		if (status != CTL_DONE || !page->more || ferror(stdout) ||
		    (o->limit && out->lines >= o->limit))
			break;
		if (bounded && out->lines > 0 && pages >= FILE_PAGES_MAX) {
			table_end(&out->table);
			out->table = table_begin(NULL);
			fflush(stdout);
			ctl_message("the history goes on from revision %" PRIu64
				    " back: --since 1 lists all of it",
				    page->revision);
			break;
		}
	}
	changes_done(page);
	return status;
}

/* --- log --all --- */

/* Prints the changed lines of one key in one revision. */
static int log_print_revision_lines(struct log_output *out, const struct name_change *c)
{
	struct changes page = {.path = c->key,
			       .revision = c->revision[NEW],
			       .query = {.question = ASK_LOG, .since = c->revision[NEW]}};
	int status = changes_fetch(out->ctl, &page);

	for (uint32_t i = 0; i < page.count && status == CTL_DONE; i++)
		if (page.all[i].aspects && span_equal(page.all[i].key, c->key))
			status = diff_print_change_lines(out->ctl, &page.all[i]);
	changes_done(&page);
	return status;
}

static int log_print_revision(struct log_output *out, const struct kv *kv)
{
	struct reader r = reader_over(kv->value.data, kv->value.size);
	const struct span to = reader_bytes(&r, PROTOCOL_KEY_MAX);
	struct name_change c = {.key = kv->key,
				.aspects = kv->flags & KV_DELETED ? ASPECT_DELETED : 0,
				.revision[NEW] = kv->mod_revision,
				.time_ns = kv->mtime_ns};

	author_decode_all(&r, &c.author);
	log_print_row(out, &c, to.size > 0 ? "rename" : c.aspects ? "delete" : "put", to);
	c.key = to.size > 0 ? to : c.key;
	return out->patch ? log_print_revision_lines(out, &c) : CTL_DONE;
}

static int log_revisions(struct log_output *out, struct span path, const struct revision_arg *since)
{
	uint64_t limit = out->ctl->options->limit ? out->ctl->options->limit : UINT64_MAX;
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
		status = ctl_call(out->ctl, &call, &r);
		for (uint32_t i = 0;
		     i < call.response.kvs_count && out->lines < limit && status == CTL_DONE; i++)
			status = log_print_revision(out, &call.response.kvs[i]);
		more = status == CTL_DONE && (call.response.flags & PROTOCOL_MORE);
		r.rev = call.response.revision;
		writer_patch_u32(&value, 0, (uint32_t)call.response.next_sub);
		client_call_done(&call);
	}
	writer_free(&value);
	return status;
}

/* --- the commands --- */

int ctl_log(struct ctl *ctl)
{
	const struct ctl_options *o = ctl->options;
	bool all = o->all;
	struct revision_arg since = {0};
	struct changes page = {0};
	int status = ctl_tree_path(ctl->args_count > 0 ? ctl->args[0] : "/", &page.path);

	if (status != CTL_DONE)
		return status;
	if (o->since && revision_arg_parse(o->since, &since) && since.revision == 0 &&
	    since.time_ns == 0)
		since.time_ns = clock_wall_ns();
	page.query = (struct change_query){ASK_LOG, 0, since.revision, since.time_ns};
	struct log_output out = log_begin(ctl, o->patch);
	status = all ? log_revisions(&out, page.path, &since) : log_saves(&out, &page);
	if (status == CTL_DONE && out.lines == 0 && page.path.size > 0 && !o->since) {
		ctl_message("%s: no change of it is in the history%s", ctl->args[0],
			    all ? "" : "; --all also lists files that lived for only a moment");
		status = CTL_REFUSED;
	}
	return log_end(&out, status);
}

int ctl_show(struct ctl *ctl)
{
	struct changes page = {.query.question = ASK_REVISION};
	int status = revision_arg_resolve(ctl, ctl->args[0], &page.revision);

	if (status != CTL_DONE)
		return status;
	struct log_output out = log_begin(ctl, true);
	return log_end(&out, log_saves(&out, &page));
}
