/*
 * tallyctl blame: finds the revision that brought each line of a file. It compares each content
 * with the previous one, newest first, until all lines are accounted for.
 */
#include "base/alloc.h"
#include "cmd/tallyctl/tree/diff.h"
#include "cmd/tallyctl/history/changes.h"
#include "cmd/tallyctl/revision_arg.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

/* Blame compares at most this many past contents of a file, because each costs a run of diff(1).
 * Older lines are shown without an author. */
#define CONTENTS_MAX 1000u

struct blame_line {
	struct span text;
	/* The line's number, from 1, in the oldest version of the file that blame has compared so
	 * far. */
	int64_t number;
	/* The change that added this line to the file, or NULL while it is unknown. */
	const struct name_change *origin;
};

struct blame {
	struct ctl *ctl;
	struct changes contents;
	struct writer text;
	struct blame_line *lines;
	size_t count;
	/* The number of lines for which blame has not yet found the revision that added them. */
	size_t open;
	FILE *files[SIDES + 1];
};

static int blame_new_file(FILE **file)
{
	if (*file)
		fclose(*file);
	if ((*file = fdopen(memfd_create("blame", 0), "w+")))
		return CTL_DONE;
	ctl_message("no temporary file: %s", strerror(errno));
	return CTL_REFUSED;
}

/* Downloads one past version of the file into the temporary file files[OLD], and also into `copy`
 * unless that is NULL. */
static int blame_fetch(struct blame *b, const struct name_change *c, struct writer *copy)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const struct rpc_request r = {
		.type = REQUEST_GET, .key = b->contents.path, .rev = c->revision[NEW]};
	int status = blame_new_file(&b->files[OLD]);

	if (status == CTL_DONE && (status = ctl_call(b->ctl, &call, &r)) == CTL_DONE &&
	    call.response.kvs_count == 1 && call.response.kvs[0].value.size > 0) {
		const struct span value = call.response.kvs[0].value;
		if (copy)
			writer_raw(copy, value.data, value.size);
		fwrite(value.data, 1, value.size, b->files[OLD]);
		if (fflush(b->files[OLD]) == EOF) {
			ctl_message("temporary file: %s", strerror(errno));
			status = CTL_REFUSED;
		}
	}
	client_call_done(&call);
	return status;
}

static void blame_split(struct blame *b)
{
	const char *text = (const char *)b->text.data;
	size_t newlines = 0;

	for (size_t i = 0; i < b->text.size; i++)
		newlines += text[i] == '\n';
	b->lines = xcalloc(newlines + 1, sizeof(*b->lines));
	for (size_t at = 0; at < b->text.size; b->count++) {
		const char *end = memchr(text + at, '\n', b->text.size - at);
		size_t size = end ? (size_t)(end - text) - at : b->text.size - at;
		b->lines[b->count] =
			(struct blame_line){{text + at, size}, (int64_t)b->count + 1, NULL};
		at += size + 1;
	}
	b->open = b->count;
}

/* A hunk of `diff -U0`: `added` lines from `first` on take the place of `removed` lines. */
struct hunk {
	int64_t first;
	int64_t added;
	int64_t removed;
};

/* Reads the next header "@@ -A[,B] +C[,D] @@". Returns false at the end of the output. */
static bool blame_next_hunk(FILE *diff, struct hunk *out)
{
	char *line = NULL, *at;
	size_t capacity = 0;
	bool found = false;

	while (!found && getline(&line, &capacity, diff) > 0)
		found = strncmp(line, "@@ -", 4) == 0;
	if (found) {
		strtoll(line + 4, &at, 10);
		out->removed = *at == ',' ? strtoll(at + 1, &at, 10) : 1;
		out->first = strtoll(at, &at, 10);
		out->added = *at == ',' ? strtoll(at + 1, &at, 10) : 1;
		/* A hunk that only removes lines names the line before them. */
		out->first += out->added == 0;
	}
	free(line);
	return found;
}

/* Reads the diff between two versions of the file, and attributes the lines that it adds to the
 * change `newer`. The other lines get their line numbers in the older version. */
static void blame_take_diff(struct blame *b, const struct name_change *newer)
{
	FILE *diff = b->files[SIDES];
	int64_t shift = 0;
	struct hunk h;

	rewind(diff);
	bool more = blame_next_hunk(diff, &h);
	for (size_t i = 0; i < b->count; i++) {
		struct blame_line *l = &b->lines[i];
		if (l->origin)
			continue;
		for (; more && l->number >= h.first + h.added; more = blame_next_hunk(diff, &h))
			shift += h.removed - h.added;
		if (more && l->number >= h.first) {
			l->origin = newer;
			b->open--;
		}
		l->number += shift;
	}
}

/* Goes one version back: downloads the file's content before the change `newer`, and attributes the
 * lines that this change added. */
static int blame_step(struct blame *b, const struct name_change *newer)
{
	FILE *spare = b->files[NEW];

	b->files[NEW] = b->files[OLD];
	b->files[OLD] = spare;
	int status = blame_fetch(b, newer + 1, NULL);
	if (status == CTL_DONE && (status = blame_new_file(&b->files[SIDES])) == CTL_DONE &&
	    (status = diff_run(b->files, "-U0")) == CTL_DONE)
		blame_take_diff(b, newer);
	return status;
}

static void blame_print(const struct blame *b, const struct name_change *oldest)
{
	struct table t = table_begin(">REV TIME NODE USER LINE");
	bool json = b->ctl->options->json;

	if (json)
		ctl_json_list_begin(NULL, NULL);
	for (size_t i = 0; i < b->count; i++) {
		const struct name_change *c = b->lines[i].origin ? b->lines[i].origin : oldest;
		if (json) {
			json_t *line = changes_json(c->revision[NEW], c->time_ns, &c->author);
			ctl_json_set_bytes(line, "line", b->lines[i].text);
			ctl_json_list_item(line, i == 0);
			continue;
		}
		changes_cells(&t, c->revision[NEW], c->time_ns, &c->author);
		table_content(&t, b->lines[i].text);
		table_row(&t);
	}
	table_end(&t);
	if (json)
		ctl_json_list_end(NULL);
}

static int blame_run(struct blame *b)
{
	struct name_change *c = b->contents.all, *end = c + b->contents.count;
	bool large = c->entry[NEW].size > DIFF_TEXT_BYTES_MAX;
	int status = large ? CTL_DONE : blame_fetch(b, c, &b->text);

	if (large || (b->text.size > 0 && memchr(b->text.data, 0, b->text.size))) {
		ctl_message("%s: binary, or larger than 1 MiB", b->ctl->args[0]);
		return CTL_REFUSED;
	}
	blame_split(b);
	for (; status == CTL_DONE && b->open > 0 && c + 1 < end &&
	       c[1].entry[NEW].size <= DIFF_TEXT_BYTES_MAX;
	     c++)
		status = blame_step(b, c);
	/* If the file has older versions than blame has compared, the remaining lines may come from
	 * those. They are then shown without an author. */
	struct name_change oldest = *c;
	if (c->revision[OLD] != 0)
		oldest = (struct name_change){.revision[NEW] = c->revision[NEW],
					      .author.uid = AUTHOR_NOBODY};
	if (status == CTL_DONE)
		blame_print(b, &oldest);
	return status;
}

int ctl_blame(struct ctl *ctl)
{
	struct blame b = {.ctl = ctl,
			  .contents = {.query.question = ASK_CONTENTS, .limit = CONTENTS_MAX}};
	int status = ctl_tree_path(ctl->args[0], &b.contents.path);

	if (status == CTL_DONE)
		status = changes_fetch(ctl, &b.contents);
	if (status == CTL_DONE && b.contents.count > 0)
		status = blame_run(&b);
	for (int i = 0; i <= SIDES; i++)
		if (b.files[i])
			fclose(b.files[i]);
	free(b.lines);
	writer_free(&b.text);
	changes_done(&b.contents);
	return status;
}
