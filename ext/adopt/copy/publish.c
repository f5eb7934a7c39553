/* tallyctl publish without --to: sends the edits of one or more copies. Each copy becomes a
 * revision of its own, but all are tested before the first is committed. */
#include "base/alloc.h"
#include "base/shell_word.h"
#include "ext/adopt/copy/arguments.h"
#include "ext/adopt/copy/diff.h"
#include "ext/adopt/copy/send.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* --- checking the arguments --- */

/* Runs `publish` without arguments. It sends nothing, because the edits may be a colleague's. */
static int suggest_paths(const struct ctl_options *options)
{
	struct copy_list all;
	const char **words;
	size_t found = 0, count;
	struct writer paths = {0};

	copy_list_read(&all);
	words = xcalloc(all.count + 1, sizeof(*words));
	for (const struct copy_options *o = all.items; o < all.items + all.count; o++) {
		if (copy_count_edits(o->id, "/", &count) != CTL_DONE || count == 0)
			continue;
		if (!options->json)
			printf("%s has %zu unpublished %s.\n", o->paths[0], count,
			       count == 1 ? "edit" : "edits");
		words[found++] = o->paths[0];
	}
	copy_quote_words(words, &paths);
	fflush(stdout);
	if (found > 0)
		ctl_message("publish needs a path; to send these edits, run: tallyctl publish %s",
			    (const char *)paths.data);
	else
		ctl_message("publish needs a path, and no copy on this machine has edits");
	writer_free(&paths);
	free(words);
	copy_list_free(&all);
	return CTL_USAGE;
}

int copy_publish_begin(struct ctl *ctl)
{
	const struct ctl_publish_options *o = &ctl->options->publish;
	int status = CTL_CONTINUE;

	if (ctl->args_count == 0)
		return suggest_paths(ctl->options);
	if (o->excludes[0])
		return ctl_misuse(
			"--exclude needs --to; for a copy, publish only the paths that you "
			"want, or run: tallyctl adopt %s --exclude %s",
			shell_word(ctl->args[0]).text, shell_word(o->excludes[0]).text);
	if (o->override.has_uid || o->override.has_gid || o->override.clauses_count > 0)
		return ctl_misuse(
			"--chown and --chmod need --to; for a copy, run chown or chmod on "
			"the local files, and publish them");
	for (int i = 0; i < ctl->args_count && status == CTL_CONTINUE; i++)
		status = copy_recover_first(ctl, ctl->args[i]);
	return status;
}

/* --- copies --- */

/* The arguments that lie in one copy. */
struct part {
	char id[COPY_ID_BYTES];
	bool is_whole; /* True if one of them is an adopted path itself, not a path below one. */
	bool is_open;
	struct copy copy;
	struct copy_send request;
	char shown[COPY_KEY_BYTES];
};

static int by_id(const void *a, const void *b)
{
	return strcmp(((const struct part *)a)->id, ((const struct part *)b)->id);
}

/* Makes one part for each copy that the arguments name. The parts are sorted, so that two commands
 * take the locks of the copies in the same order. */
static int group_arguments(const struct ctl *ctl, struct part *parts, size_t *count)
{
	struct copy_argument a;

	for (int i = 0; i < ctl->args_count; i++) {
		if (copy_find_argument(ctl->args[i], &a) != CTL_DONE)
			return CTL_REFUSED;
		struct part *p = parts;
		while (p < parts + *count && strcmp(p->id, a.id) != 0)
			p++;
		if (p == parts + *count)
			++*count;
		memcpy(p->id, a.id, sizeof(p->id));
		p->is_whole |= !a.is_part;
		copy_files_add(&p->request.below, a.path, NULL);
		if (p->is_whole)
			copy_files_free(&p->request.below);
	}
	qsort(parts, *count, sizeof(*parts), by_id);
	return CTL_DONE;
}

/* Locks the copy of `p`, and finds and tests its edits. `count` is the number of all parts. */
static int test_part(struct ctl *ctl, struct part *p, size_t count)
{
	const struct copy_options *o = &p->copy.options;

	p->is_open = true;
	p->request.list = ctl->options->json ? json_array() : NULL;
	if (copy_open_recovered(ctl->options, p->id, &p->copy) != CTL_DONE)
		return CTL_REFUSED;
	if (count > 1 && !copy_uses_node(o, ctl))
		return ctl_refuse("%s uses another node: publish it separately", o->paths[0]);
	return copy_send_test(ctl, &p->copy, &p->request);
}

/* Commits the tested edits of one copy, and sets p->shown for its result. */
static int commit_part(const struct ctl_options *o, struct part *p)
{
	const int status = copy_send_commit(&p->request);

	copy_shown_key(&p->copy.options, p->request.result.path, p->shown);
	if (status == CTL_DONE && o->publish.confirm_s && p->request.count == 0 && !o->dry_run &&
	    p->copy.options.edits == EDITS_PUBLISH)
		return ctl_refuse("no timer was set, because the service has already published "
				  "all edits; --confirm needs a copy with --edits keep");
	return status;
}

static void close_part(const struct ctl_options *o, struct part *p)
{
	copy_send_end(&p->request);
	if (p->is_open && !o->dry_run)
		copy_note_manual_run(&p->copy);
	if (p->is_open)
		copy_close(&p->copy);
}

/* Prints the results of the committed parts, and waits for them. `status` is that of the
 * commits. */
static int report_parts(struct ctl *ctl, struct part *parts, size_t count, int status)
{
	for (const struct part *p = parts; p < parts + count; p++) {
		if (status == CTL_REFUSED && p->request.count > 0 && !ctl->options->dry_run)
			ctl_message("that does not concern %s, which was published before",
				    p->shown);
		publish_print_deadline(ctl, &p->request.result);
	}
	for (struct part *p = parts; p < parts + count; p++) {
		const int result =
			publish_report(ctl, &p->request.result, p->shown, p->request.list);
		/* Status 1 would say that nothing has changed. */
		if (status == CTL_REFUSED && p->request.count > 0)
			status = CTL_INCOMPLETE;
		status = status == CTL_DONE ? result : status;
	}
	return status;
}

/* Runs `publish` without --to: tests all copies, commits each, and then waits for all. */
int copy_publish(struct ctl *ctl)
{
	struct part *parts = xcalloc((size_t)ctl->args_count, sizeof(*parts));
	size_t count = 0, committed = 0;
	int status = group_arguments(ctl, parts, &count);

	for (size_t i = 0; i < count && status == CTL_DONE; i++)
		status = test_part(ctl, &parts[i], count);
	while (committed < count && status == CTL_DONE) {
		status = commit_part(ctl->options, &parts[committed]);
		committed += status == CTL_DONE || status == CTL_INCOMPLETE;
	}
	/* Unlock first, because the wait includes this machine's services, which need the locks. */
	for (size_t i = 0; i < count; i++)
		close_part(ctl->options, &parts[i]);
	status = report_parts(ctl, parts, committed, status);
	for (size_t i = 0; i < count; i++) {
		json_decref(parts[i].request.list);
		copy_files_free(&parts[i].request.below);
	}
	free(parts);
	return status;
}

/* --- a directory --- */

/* Refuses `publish DIR --to PATH` if DIR belongs to a copy, and PATH overlaps that copy's
 * source. */
int copy_refuse_whole_publish(const char *directory, struct span path)
{
	char real[PATH_MAX];
	struct copy_options o;

	if (!copy_find(directory, &o, real))
		return CTL_DONE;
	const struct span key = {o.name, o.name ? strlen(o.name) : 0};
	const bool overlaps = o.name && (tree_has(key, path) || tree_has(path, key));
	if (overlaps)
		ctl_message("publishing the whole directory would delete the variants and newer "
			    "files of %s; to send the edits of this copy, run: tallyctl publish %s",
			    o.name, shell_word(real).text);
	copy_options_free(&o);
	return overlaps ? CTL_REFUSED : CTL_DONE;
}
