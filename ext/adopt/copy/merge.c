/* Three-way merges for `tallyctl edit`. diff3(1) does the work, and the user reviews its result in
 * the editor, so nothing is ever merged unseen. */
#include "ext/adopt/copy/merge.h"

#include "base/alloc.h"
#include "base/path_trust.h"
#include "base/read_whole.h"
#include "base/shell_word.h"
#include "ext/adopt/copy/content.h"
#include "ext/adopt/copy/local.h"
#include "cmd/tallyctl/tree/diff.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <libgen.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#define FIRST_MARKER "<<<<<<< yours"
#define LAST_MARKER ">>>>>>> shared"
#define NAME_BYTES 32

enum { YOURS, BASE, SHARED, MERGED, FILES }; /* The inputs and the output of diff3. */

static bool is_edit_of_content(const struct copy_file *base, const struct copy_file *here)
{
	return base && here && S_ISREG(base->mode) && S_ISREG(here->mode) &&
	       copy_file_aspects(base, here) == ASPECT_CONTENT;
}

int merge_read_local(struct merge *m, const char *id, const char *path, struct span key)
{
	struct copy c;
	struct copy_files local = {0};
	struct error why;
	int status = copy_open_to_read(id, &c);

	if (status == CTL_DONE && copy_local_scan(&c.options, &c.base, &local, &why) < 0)
		status = ctl_refuse("%s", why.text);
	const struct copy_file *base = copy_files_find(&c.base, path);
	const struct copy_file *here = copy_files_find(&local, path);
	if (status == CTL_DONE && !is_edit_of_content(base, here))
		status = ctl_refuse("%s has no edit of only its content to merge; see tallyctl "
				    "diff %s",
				    path, shell_word(path).text);
	else if (status == CTL_DONE && base->variant &&
		 !memmem(key.data, key.size, COPY_VARIANT, strlen(COPY_VARIANT)))
		status = ctl_refuse("the edit of %s belongs to this machine's variant, so it can't "
				    "be merged into the common file",
				    path);
	if (status == CTL_DONE) {
		int error = copy_content_get(&c, base, &m->texts[OLD]);
		if (error || (error = copy_local_read(here, &m->texts[NEW])))
			status = ctl_refuse("%s: %s", path, ctl_read_error(error));
		m->local[OLD] = *base;
		m->local[NEW] = *here;
		m->local[OLD].path = m->local[NEW].path = NULL;
	}
	copy_files_free(&local);
	copy_close(&c);
	return status;
}

int merge_read_undo(struct merge *m, struct ctl *ctl, struct span key, uint64_t revision)
{
	struct changes plan = {.query.question = ASK_UNDO_REVISION, .revision = revision};
	const struct name_change *found = NULL;
	int status = changes_fetch(ctl, &plan);

	for (const struct name_change *c = plan.all; c && c < plan.all + plan.count; c++)
		if (span_equal(c->key, key) && changes_edits_content(c))
			found = c;
	if (status == CTL_DONE && !found)
		status = ctl_refuse("revision %" PRIu64 " did not edit the content of this file; "
				    "see tallyctl show %" PRIu64,
				    revision, revision);
	if (status == CTL_DONE)
		status = diff_download(ctl, key, found->revision[NEW], &m->texts[OLD]);
	if (status == CTL_DONE)
		status = diff_download(ctl, key, found->revision[OLD], &m->texts[NEW]);
	changes_done(&plan);
	return status;
}

/* Once a directory in /var/tmp is gone, any user can create one of that name. That user could then
 * choose the text, and with a symlink also the file that merge_remove_kept deletes. */
static int read_trusted(const char *file, struct writer *out)
{
	struct error why;

	if (path_trust_content(file, &why) < 0)
		return ctl_refuse("%s", why.text);
	const int error = read_at_most(AT_FDCWD, file, PROTOCOL_VALUE_MAX, out);
	return error ? ctl_refuse("%s: %s", file, ctl_read_error(error)) : CTL_DONE;
}

int merge_read_kept(struct merge *m, const char *file)
{
	char original[PATH_MAX];
	const int status = read_trusted(file, &m->texts[NEW]);

	snprintf(original, sizeof(original), "%s" MERGE_ORIGINAL, file);
	m->creates_file = access(original, F_OK) != 0 && errno == ENOENT;
	if (status != CTL_DONE || m->creates_file)
		return status;
	return read_trusted(original, &m->texts[OLD]);
}

void merge_remove_kept(const char *file)
{
	char path[PATH_MAX];

	if (fnmatch("*/tallyctl-edit.*/*", file, 0) != 0) /* The user's own files stay. */
		return;
	snprintf(path, sizeof(path), "%s" MERGE_ORIGINAL, file);
	unlink(file);
	unlink(path);
	rmdir(dirname(path));
}

/* Returns the wait status of diff3, or -1. With -E, a change that both sides made is no overlap. */
static int run_diff3(char names[FILES][NAME_BYTES])
{
	const char *argv[] = {"diff3",      "-mE",       "-Lyours",     "-Lbase", "-Lshared",
			      names[YOURS], names[BASE], names[SHARED], NULL};
	posix_spawn_file_actions_t actions;
	int status = -1;
	pid_t pid;

	signal(SIGCHLD, SIG_DFL); /* If it is ignored, the kernel discards the exit status. */
	posix_spawn_file_actions_init(&actions);
	if (posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, names[MERGED], O_WRONLY, 0) ==
		    0 &&
	    posix_spawnp(&pid, argv[0], &actions, NULL, (char **)argv, environ) == 0)
		waitpid(pid, &status, 0);
	posix_spawn_file_actions_destroy(&actions);
	return status;
}

static bool lacks_newline(const struct writer *text)
{
	return text->size > 0 && text->data[text->size - 1] != '\n';
}

/* As in git, that is CRLF only if no input's first line ends with a plain LF. */
static const char *choose_newline(const struct writer *const texts[])
{
	const char *newline = "\n";

	for (int i = YOURS; i <= SHARED; i++) {
		const uint8_t *end =
			texts[i]->size ? memchr(texts[i]->data, '\n', texts[i]->size) : NULL;
		if (end && (end == texts[i]->data || end[-1] != '\r'))
			return "\n";
		newline = end ? "\r\n" : newline;
	}
	return newline;
}

/* Reads the output of diff3 from `fd`, and gives its markers the line end `newline`. Returns true
 * if the last line is a marker. */
static bool read_merged(int fd, const char *newline, struct writer *out)
{
	FILE *stream = fdopen(dup(fd), "r");
	bool in_conflict = false, is_marker = false;
	char *line = NULL;

	alloc_check(stream);
	for (size_t capacity = 0; getline(&line, &capacity, stream) > 0;) {
		const bool is_first = strcmp(line, FIRST_MARKER "\n") == 0,
			   is_last = strcmp(line, LAST_MARKER "\n") == 0;
		is_marker = is_first || is_last || (in_conflict && strcmp(line, "=======\n") == 0);
		in_conflict = is_first || (in_conflict && !is_last);
		writer_raw(out, line, strlen(line) - is_marker);
		writer_raw(out, newline, is_marker ? strlen(newline) : 0);
	}
	free(line);
	fclose(stream);
	return is_marker;
}

/* diff3 would glue a marker to a last line without a newline. So each input gets one, and whether
 * the result has one is merged separately. */
int merge_write(const struct merge *m, const struct writer *shared, const char *file)
{
	const struct writer *texts[] = {&m->texts[NEW], &m->texts[OLD], shared};
	const char *newline = choose_newline(texts);
	const bool yours_decides = lacks_newline(texts[YOURS]) != lacks_newline(texts[BASE]);
	struct writer merged = {0};
	char names[FILES][NAME_BYTES];
	int fds[FILES];
	bool ready = true;

	for (int i = YOURS; i <= SHARED; i++)
		if (!diff_is_text(texts[i]))
			return ctl_refuse("a binary or very large file can't be merged");
	/* diff3 inherits its files in memory, so no further copies of a secret reach the disk. */
	for (int i = 0; i < FILES; i++) {
		ready &= (fds[i] = memfd_create("merge", 0)) >= 0;
		snprintf(names[i], sizeof(names[i]), "/proc/self/fd/%d", fds[i]);
	}
	for (int i = YOURS; i <= SHARED && ready; i++)
		ready = copy_write_all(fds[i], texts[i]) == 0 &&
			(!lacks_newline(texts[i]) || dprintf(fds[i], "%s", newline) > 0);
	const int status = ready ? run_diff3(names) : -1;
	const bool worked = WIFEXITED(status) && WEXITSTATUS(status) <= 1; /* 1 means markers. */
	if (worked && !read_merged(fds[MERGED], newline, &merged) && merged.size > 0 &&
	    lacks_newline(texts[yours_decides ? YOURS : SHARED]))
		merged.size -=
			1 + (newline[1] && merged.size > 1 && merged.data[merged.size - 2] == '\r');
	for (int i = 0; i < FILES; i++)
		close(fds[i]);
	const int error = worked ? copy_write_file(AT_FDCWD, file, &merged, COPY_NO_SYNC) : 0;
	writer_free(&merged);
	if (!worked)
		return ctl_refuse("diff3 failed: check that the package diffutils is installed");
	return error ? ctl_refuse("%s: %s", file, strerror(-error)) : CTL_DONE;
}

bool merge_has_markers(const struct writer *text)
{
	return text->size > 0 &&
	       (memmem(text->data, text->size, FIRST_MARKER, strlen(FIRST_MARKER)) ||
		memmem(text->data, text->size, LAST_MARKER, strlen(LAST_MARKER)));
}

/* As after a publish, the edit enters `base`, so the next pass replaces the local file with the
 * merged one. If someone has edited it again meanwhile, that is a new conflict, and is not lost. */
int merge_record(const struct merge *m, struct copy *c, const char *path)
{
	struct copy_file *base = copy_files_find(&c->base, path);

	if (!copy_file_same(base, &m->local[OLD]))
		return CTL_DONE;
	int error = copy_content_put(c, &m->local[NEW], &m->texts[NEW]);
	if (error || (error = copy_content_sync(c)))
		return ctl_refuse("%s: %s", c->directory, strerror(-error));
	memcpy(base->digest, m->local[NEW].digest, sizeof(base->digest));
	return copy_save(c);
}

void merge_advise(const struct copy *c, const struct copy_files *shared,
		  const struct copy_file *here)
{
	const struct copy_file *there = copy_files_find(shared, here->path);
	const struct copy_file *base = copy_files_find(&c->base, here->path);

	if (there && S_ISREG(there->mode) && is_edit_of_content(base, here) &&
	    (there->variant || !base->variant))
		ctl_message("to keep both changes: tallyctl edit %s --merge",
			    shell_word(here->path).text);
}
