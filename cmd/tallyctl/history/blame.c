/* tallyctl blame: finds the revision that added each line of a file. It compares each version with
 * the previous one, newest first, until all lines are accounted for. It follows renames. */
#include "base/alloc.h"
#include "cmd/lib/line_diff.h"
#include "cmd/tallyctl/command.h"
#include "cmd/tallyctl/history/reading.h"
#include "cmd/tallyctl/tree/diff.h"
#include "cmd/tallyctl/tree/cuts.h"
#include "cmd/tallyctl/history/rename.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/revision_arg.h"

#include <stdlib.h>
#include <string.h>

/* Each version costs a comparison, so lines older than this many are shown without an author. */
#define CONTENTS_MAX 1000u

struct blame_line {
	struct span text;
	/* The line's number, from 0, in the oldest version compared so far. */
	int number;
	/* The change that added this line to the file, or NULL while it is unknown. */
	const struct name_change *origin;
};

struct blame {
	struct ctl *ctl;
	/* The contents of the file, newest first. Each has the name that the file had then, and
	 * owns that key. */
	struct name_change *contents;
	size_t contents_count;
	struct writer text;
	struct blame_line *lines;
	size_t count;
	/* The number of lines for which blame has not yet found the revision that added them. */
	size_t unattributed;
	struct writer oldest; /* The oldest content that blame has compared so far. */
	struct prefetch prefetch;
};

/* Splits b->text into b->lines, none of which has an origin yet. */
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
		b->lines[b->count] = (struct blame_line){{text + at, size}, (int)b->count, NULL};
		at += size + 1;
	}
	b->unattributed = b->count;
}

/* Attributes the lines that `d` adds to the change `newer`. The other lines get their line numbers
 * in the older version. */
static void blame_take_diff(struct blame *b, const struct line_diff *d,
			    const struct name_change *newer)
{
	int from = 0, to = 0;

	for (struct blame_line *l = b->lines; l < b->lines + b->count; l++) {
		if (l->origin)
			continue;
		if (d->to.changed[l->number]) {
			l->origin = newer;
			b->unattributed--;
			continue;
		}
		/* Advance both sides to this line, skipping deleted and added lines. */
		while (d->from.changed[from] || to < l->number) {
			if (d->from.changed[from])
				from++;
			else
				from += !d->to.changed[to++];
		}
		l->number = from;
	}
}

/* Downloads a content into `to`, and returns true if its lines can be compared. */
static bool blame_download(struct blame *b, const struct name_change *c, struct writer *to,
			   int *status)
{
	writer_clear(to);
	return c->entry[NEW].size <= DIFF_TEXT_BYTES_MAX &&
	       (*status = diff_download_with(b->ctl, &b->prefetch, c->key, c->revision[NEW], to)) ==
		       CTL_DONE &&
	       diff_can_compare(to);
}

/* Attributes the lines that the change `newer` has added to the content `older`. That content then
 * changes places with b->oldest. */
static void blame_step(struct blame *b, const struct name_change *newer, struct writer *older)
{
	const struct writer compared = b->oldest;
	struct line_diff d = line_diff_compare(span_of_writer(older), span_of_writer(&compared));

	blame_take_diff(b, &d, newer);
	line_diff_free(&d);
	b->oldest = *older;
	*older = compared;
}

/* Prints each line with the change that added it, or with `oldest` if none was found. */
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

/* Downloads the newest version, steps back through the older text versions, and prints. */
static int blame_run(struct blame *b)
{
	struct name_change *version = b->contents, *end = version + b->contents_count;
	struct writer older = {0};
	int status = CTL_DONE;

	for (const struct name_change *c = version; c < end; c++)
		prefetch_add(&b->prefetch, c->key, c->revision[NEW]);
	if (!blame_download(b, version, &b->text, &status) || !diff_is_text(&b->text))
		return status != CTL_DONE
			       ? status
			       : ctl_refuse("%s: binary, or larger than %u MiB or %u lines",
					    b->ctl->args[0], DIFF_TEXT_BYTES_MAX >> 20,
					    DIFF_TEXT_LINES_MAX);
	blame_split(b);
	writer_raw(&b->oldest, b->text.data, b->text.size);
	for (; b->unattributed > 0 && version + 1 < end &&
	       blame_download(b, version + 1, &older, &status);
	     version++)
		blame_step(b, version, &older);
	writer_free(&older);
	/* If the file has older versions than blame has compared, the remaining lines may come from
	 * those. They are then shown without an author. */
	struct name_change oldest = *version;
	if (version->revision[OLD] != 0)
		oldest = (struct name_change){.revision[NEW] = version->revision[NEW],
					      .author.uid = AUTHOR_NOBODY};
	if (status == CTL_DONE)
		blame_print(b, &oldest);
	if (status == CTL_DONE && b->unattributed > 0 && !b->ctl->options->json) {
		if (version->time_ns == 0)
			changes_note_start(b->ctl);
		cuts_note(b->ctl, version->key);
	}
	return status;
}

/* Appends the contents that the file had as `path` up to `revision`. If it got that name by a
 * rename, stops there, and sets *rename to that change. `name` stores its old key. */
static int blame_list_name(struct blame *b, struct span path, uint64_t revision,
			   struct name_change *rename, char name[MVCC_KEY_MAX])
{
	struct changes page = {.path = path,
			       .query.question = ASK_CONTENTS,
			       .revision = revision,
			       .limit = CONTENTS_MAX - b->contents_count};
	int status = changes_fetch(b->ctl, &page);

	if (status == CTL_DONE && page.count > 0) {
		const struct changes log = {.path = path,
					    .query.since = page.all[page.count - 1].revision[NEW],
					    .revision = revision};
		status = rename_find_last(b->ctl, log, rename, name);
	}
	for (uint32_t i = 0; i < page.count && b->contents_count < CONTENTS_MAX; i++) {
		struct name_change *c = &b->contents[b->contents_count++];
		*c = page.all[i];
		c->key = (struct span){memcpy(xmalloc(path.size + 1), path.data, path.size),
				       path.size};
		if (rename->revision[OLD] == 0 || c->revision[NEW] > rename->revision[OLD] + 1)
			continue;
		/* What is older belongs to another file that once had this name. */
		c->revision[OLD] = rename->revision[OLD];
		c->revision[NEW] = rename->revision[OLD] + 1;
		c->time_ns = rename->time_ns - rename->save_duration_ns;
		c->author = rename->author;
		break;
	}
	changes_done(&page);
	return status;
}

/* Lists the contents of the file under all of its names. */
static int blame_list(struct blame *b, struct span path, uint64_t revision)
{
	char names[2][MVCC_KEY_MAX]; /* The name that is being listed, and the one before it. */
	int status = CTL_DONE;

	for (unsigned i = 0; status == CTL_DONE && b->contents_count < CONTENTS_MAX; i++) {
		struct name_change rename = {0};
		status = blame_list_name(b, path, revision, &rename, names[i % 2]);
		if (rename.revision[OLD] == 0)
			break;
		path = rename.entry[OLD].key;
		revision = rename.revision[OLD];
	}
	return status;
}

static int ctl_blame(struct ctl *ctl)
{
	struct blame b = {.ctl = ctl, .contents = xcalloc(CONTENTS_MAX, sizeof(*b.contents))};
	struct span path;
	int status = ctl_tree_path(ctl->args[0], &path);

	if (status == CTL_DONE)
		status = blame_list(&b, path, ctl->location->revision);
	if (status == CTL_DONE && b.contents_count > 0)
		status = blame_run(&b);
	prefetch_clear(&b.prefetch);
	writer_free(&b.oldest);
	free(b.lines);
	writer_free(&b.text);
	for (size_t i = 0; i < b.contents_count; i++)
		free((void *)b.contents[i].key.data);
	free(b.contents);
	return status;
}

const struct ctl_command blame_command = {
	.name = "blame",
	.arguments = "FILE",
	.arguments_min = 1,
	.arguments_max = 1,
	.options = (const struct ctl_option[]){HISTORY_CONSISTENCY, {0}},
	.run = ctl_blame,
	.reads_history = true,
	.path = MARK_PATH_FIRST,
	.summary = "show who last changed each line of a file",
	.help = "Prints each line of FILE with the change that introduced it. The columns are\n"
		"REV TIME NODE USER LINE.\n",
	.example = "  tallyctl blame nginx/site.conf\n",
};
