/* tallyctl diff PATH: compares a copy's local files with those last installed or published
 * (`base`), or with the cluster's if the copy has never been in sync (`origin` is 0). */
#include "cmd/tallyctl/copy/diff.h"

#include "cmd/tallyctl/copy/content.h"
#include "cmd/tallyctl/copy/copies.h"
#include "cmd/tallyctl/copy/local.h"
#include "cmd/tallyctl/copy/source.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/mirror/outcome.h"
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

static bool is_text(const struct writer *w)
{
	return w->size == 0 || (w->size <= DIFF_TEXT_BYTES_MAX && !memchr(w->data, 0, w->size));
}

/* Prints the line diff of one file. A symlink's target is shown as one line of text. */
static void print_lines(const struct comparison *d, const struct copy_file *old,
			const struct copy_file *new)
{
	struct writer texts[SIDES] = {0};
	const bool read = read_old(d, old, &texts[OLD]) &&
			  (!copy_has_content(new->mode) || copy_local_read(new, &texts[NEW]) == 0);

	if (old && S_ISLNK(old->mode))
		writer_u8(&texts[OLD], '\n');
	if (S_ISLNK(new->mode))
		writer_u8(&texts[NEW], '\n');
	if (!read)
		puts("\\ the content can't be read, or has just changed");
	else if (!is_text(&texts[OLD]) || !is_text(&texts[NEW]))
		printf("\\ binary or large: %zu -> %zu bytes\n", texts[OLD].size, texts[NEW].size);
	else
		diff_print_lines(span_of_string(new->path),
				 (const char *[]){d->copy.origin ? "\t(last synced)" : "\t(shared)",
						  "\t(local)"},
				 texts);
	writer_free(&texts[OLD]);
	writer_free(&texts[NEW]);
}

/* Prints each local file at or below `below` that differs from `old`, including deletions. */
static void print_edits(const struct comparison *d, const struct copy_files *old, const char *below)
{
	const struct ctl_options *o = d->ctl->options;
	json_t *list = o->json ? json_array() : NULL;
	struct copy_files all = {0};

	/* Before the first pass, a file that this machine lacks is not one that it has deleted. */
	for (size_t i = 0; i < old->count && d->copy.origin; i++)
		copy_files_add(&all, old->items[i].path, NULL);
	copy_files_merge(&all, &d->local);
	for (size_t i = 0; i < all.count; i++) {
		const struct copy_file *new = &all.items[i], *was = copy_files_find(old, new->path);
		if (!path_below(below, new->path) || copy_file_same(was, new) ||
		    copy_excludes(&d->copy.options, new->path))
			continue;
		copy_diff_name(was, new, list);
		if (!list && !o->keys_only && !copy_file_same_content(was, new))
			print_lines(d, was, new);
	}
	if (list)
		ctl_json_print_line(list);
	copy_files_free(&all);
}

/* Warns if the copy's service has reported a conflict. The diff shows only the local edits, so the
 * user might otherwise erase the cluster's change with `publish --force`. */
static void warn_of_conflict(const struct copy_options *o, const char *path)
{
	char key[COPY_KEY_BYTES], shared[COPY_KEY_BYTES];
	struct watcher report;

	if (!outcome_of_copy(o->node, o->id, &report) || report.outcome != WATCHER_CONFLICT)
		return;
	copy_key(o, path, NULL, key);
	ctl_message("warning: these edits are in conflict with newer shared files; to compare the "
		    "two, run: diff -ru %s %s",
		    copy_shown_key(o, span_of_string(key), shared), path);
}

/* Takes no lock, because the pager could otherwise keep the service waiting. */
int copy_diff(struct ctl *ctl, const char *path)
{
	struct comparison d = {.ctl = ctl};
	const struct copy *c = &d.copy;
	struct copy_argument argument;
	struct error why;

	if (copy_find_argument(path, &argument) != CTL_DONE)
		return CTL_REFUSED;
	int status = copy_open_to_read(argument.id, &d.copy);
	if (status == CTL_DONE && !c->origin)
		status = ctl->client ? copy_source_fetch(ctl, &c->options, 0, &d.source)
				     : CTL_CONTINUE;
	if (status == CTL_DONE &&
	    (c->origin ? copy_local_scan(&c->options, &c->base, &d.local, &why)
		       : copy_source_compare(c, &d.source, &d.local, &why)) < 0)
		status = ctl_refuse("%s", why.text);
	if (status == CTL_DONE && c->origin)
		warn_of_conflict(&c->options, argument.path);
	if (status == CTL_DONE && !ctl->client)
		pager_start(ctl->options);
	if (status == CTL_DONE)
		print_edits(&d, c->origin ? &c->base : &d.source.files,
			    argument.is_part ? argument.path : "/");
	copy_files_free(&d.local);
	copy_source_free(&d.source);
	copy_close(&d.copy);
	return status;
}
