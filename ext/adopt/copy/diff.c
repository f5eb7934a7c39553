/* tallyctl diff PATH: compares a copy's local files with those last installed or published
 * (`base`), or with the cluster's if the copy has had no good update, or "pass" (`origin` is 0). */
#include "ext/adopt/copy/diff.h"

#include "base/shell_word.h"
#include "ext/adopt/copy/content.h"
#include "ext/adopt/copy/copies.h"
#include "ext/adopt/copy/local.h"
#include "ext/adopt/copy/source.h"
#include "ext/reports/ctl/outcome.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/pager.h"
#include "cmd/tallyctl/tree/diff.h"

#include <string.h>
#include <sys/stat.h>

struct comparison {
	struct ctl *ctl;
	struct copy copy;
	struct copy_source source; /* Before the first good pass, the files to compare with. */
	struct copy_files local;
};

static struct tree_entry entry_of(const struct copy_file *f)
{
	if (!f)
		return (struct tree_entry){0};
	return (struct tree_entry){.mode = f->mode, .uid = f->uid, .gid = f->gid, .size = f->size};
}

void copy_diff_name(const struct copy_file *from, const struct copy_file *to, json_t *list)
{
	const struct name_change change = {.key = span_of_string(to->path),
					   .aspects = (uint8_t)copy_file_aspects(from, to),
					   .entry = {entry_of(from), entry_of(to)}};

	if (list)
		json_array_append_new(list, diff_change_json(&change));
	else
		diff_print_change(&change, change.key);
}

/* Reads the old side of a diff, from the state directory or else from the cluster. */
static bool read_old(const struct comparison *d, const struct copy_file *f, struct writer *out)
{
	char key[COPY_KEY_BYTES];

	if (!f || !copy_has_content(f->mode))
		return true;
	if (d->copy.origin)
		return copy_content_get(&d->copy, f, out) == 0;
	return diff_download(d->ctl, copy_source_key(&d->copy.options, &d->source, f, key),
			     d->source.revision, out) == CTL_DONE;
}

/* Prints the line diff of one file. A symlink's target is shown as one line of text. */
static void print_lines(const struct comparison *d, const struct copy_file *old,
			const struct copy_file *new)
{
	const char *synced = d->copy.origin ? "(last synced)" : "(shared)";
	struct writer texts[SIDES] = {0};
	const bool read = read_old(d, old, &texts[OLD]) &&
			  (!copy_has_content(new->mode) || copy_local_read(new, &texts[NEW]) == 0);

	if (!read)
		puts("\\ the content can't be read, or has just changed");
	else if (!diff_is_text(&texts[OLD]) || !diff_is_text(&texts[NEW]))
		printf("\\ binary or large: %zu -> %zu bytes\n", texts[OLD].size, texts[NEW].size);
	else
		diff_print_patch(span_of_string(new->path), (const char *[]){synced, "(local)"},
				 (uint32_t[]){old ? old->mode : 0, new->mode}, texts);
	writer_free(&texts[OLD]);
	writer_free(&texts[NEW]);
}

/* Lists the local files at or below `below` that differ from `old`. Mode 0 is a deletion. */
static void find_edits(const struct comparison *d, const struct copy_files *old, const char *below,
		       struct copy_files *out)
{
	struct copy_files all = {0};

	/* Before the first pass, a file that this machine lacks is not one that it has deleted. */
	for (size_t i = 0; i < old->count && d->copy.origin; i++)
		copy_files_add(&all, old->items[i].path, NULL);
	copy_files_merge(&all, &d->local);
	for (const struct copy_file *f = all.items; f < all.items + all.count; f++)
		if (path_below(below, f->path) &&
		    !copy_file_same(copy_files_find(old, f->path), f) &&
		    !copy_excludes(&d->copy.options, f->path))
			copy_files_add(out, f->path, f);
	copy_files_free(&all);
}

/* Prints the edits that find_edits lists, or appends them to `list` unless that is NULL. */
static void print_edits(const struct comparison *d, const struct copy_files *old, const char *below,
			json_t *list)
{
	struct copy_files edits = {0};

	find_edits(d, old, below, &edits);
	for (const struct copy_file *new = edits.items; new < edits.items + edits.count; new ++) {
		const struct copy_file *was = copy_files_find(old, new->path);
		copy_diff_name(was, new, list);
		if (!list && !d->ctl->options->diff.keys_only && !copy_file_same_content(was, new))
			print_lines(d, was, new);
	}
	copy_files_free(&edits);
}

/* Warns if the copy's service has reported a conflict. The diff shows only the local edits, so the
 * user might otherwise erase the cluster's change with `publish --force`. */
static void warn_of_conflict(const struct copy_options *o, const char *path)
{
	char key[COPY_KEY_BYTES], shared[COPY_KEY_BYTES];
	struct copy_report report;

	if (!outcome_of_copy(o->node, o->id, &report) || report.outcome != COPY_REPORT_CONFLICT)
		return;
	copy_key(o, path, NULL, key);
	ctl_message("warning: these edits are in conflict with newer shared files; to compare the "
		    "two, run: diff -ru %s %s",
		    copy_shown_key(o, span_of_string(key), shared), path);
	ctl_message("to see how to keep both changes, run: tallyctl pull %s",
		    shell_word(path).text);
}

/* Lists the local files of a copy, and for one that has had no good pass also the shared ones.
 * Returns CTL_CONTINUE if that needs a node. It takes no lock, because the pager could otherwise
 * keep the service waiting. Always call comparison_free. */
static int compare(struct comparison *d, const char *id)
{
	const struct copy *c = &d->copy;
	struct error why;
	int status = copy_open_to_read(id, &d->copy);

	if (status == CTL_DONE && !c->origin)
		status = d->ctl && d->ctl->client
				 ? copy_source_fetch(d->ctl, &c->options, 0, &d->source)
				 : CTL_CONTINUE;
	if (status == CTL_DONE &&
	    (c->origin ? copy_local_scan(&c->options, &c->base, &d->local, &why)
		       : copy_source_compare(c, &d->source, &d->local, &why)) < 0)
		status = ctl_refuse("%s", why.text);
	return status;
}

static void comparison_free(struct comparison *d)
{
	copy_files_free(&d->local);
	copy_source_free(&d->source);
	copy_close(&d->copy);
}

int copy_diff(struct ctl *ctl, const char *path)
{
	struct comparison d = {.ctl = ctl};
	const struct copy *c = &d.copy;
	struct copy_argument argument;

	if (copy_find_argument(path, &argument) != CTL_DONE)
		return CTL_REFUSED;
	const int status = compare(&d, argument.id);
	if (status == CTL_DONE && c->origin)
		warn_of_conflict(&c->options, argument.path);
	if (status == CTL_DONE && !ctl->client)
		pager_start(ctl->options);
	json_t *list = status == CTL_DONE && ctl->options->json ? json_array() : NULL;
	if (status == CTL_DONE)
		print_edits(&d, c->origin ? &c->base : &d.source.files,
			    argument.is_part ? argument.path : "/", list);
	if (list)
		ctl_json_print_line(list);
	comparison_free(&d);
	return status;
}

int copy_diff_all(struct ctl *ctl, const struct copy_list *all)
{
	json_t *list = ctl->options->json ? json_array() : NULL;
	int status = CTL_DONE;

	pager_start(ctl->options);
	for (const struct copy_options *o = all->items; o < all->items + all->count; o++) {
		struct comparison d = {.ctl = ctl};
		const int compared = compare(&d, o->id);
		if (compared == CTL_DONE) {
			warn_of_conflict(o, o->paths[0]);
			print_edits(&d, &d.copy.base, "/", list);
		} else if (compared == CTL_CONTINUE) {
			ctl_message("a copy has never been in sync; to compare it, run: tallyctl "
				    "diff %s",
				    shell_word(o->paths[0]).text);
		} else {
			status = compared;
		}
		comparison_free(&d);
	}
	if (list)
		ctl_json_print_line(list);
	return status;
}

static int count_edits(const char *id, const char *below, size_t *out)
{
	struct comparison d = {0};
	struct copy_files edits = {0};
	const int status = compare(&d, id);

	if (status == CTL_DONE)
		find_edits(&d, &d.copy.base, below, &edits);
	*out = edits.count;
	copy_files_free(&edits);
	comparison_free(&d);
	return status == CTL_CONTINUE ? CTL_DONE : status;
}

int copy_count_edits(const char *id, const char *below, size_t *out)
{
	struct copy locked;
	int status = count_edits(id, below, out);

	if (status != CTL_DONE || *out == 0)
		return status;
	/* Files that a running pass has installed look like edits until it has recorded them. */
	copy_lock(id, &locked);
	status = count_edits(id, below, out);
	copy_close(&locked);
	return status;
}
