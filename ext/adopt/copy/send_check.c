/* The checks by which `publish` refuses the local edits of a copy. Most of them keep a private file
 * from becoming readable on other machines. `there` is the cluster's version of a file. An edit
 * with mode 0 is a deletion, and an unattended publish is one by the copy's service. A variant
 * (KEY##NODE) replaces KEY on one node. */
#include "ext/adopt/copy/send_internal.h"

#include "base/path_trust.h"
#include "base/shell_word.h"
#include "ext/adopt/copy/definitions.h"
#include "ext/adopt/copy/local.h"
#include "ext/adopt/copy/merge.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/question.h"
#include "cmd/tallyctl/tree/changes.h"
#include "cmd/tallyctl/tree/import.h"
#include "ext/reports/copy_report.h"
#include "store/protocol/address.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define NAMED_CHANGES_MAX 10u

int send_refuse(const struct sending *s, const char *format, ...)
{
	char text[ERROR_BYTES];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	copy_report_fit_message(s->request->message, sizeof(s->request->message), text);
	fflush(stdout);
	return ctl_refuse("nothing was published: %s", text);
}

int send_refuse_files(const struct sending *s, struct copy_files *files, const char *what,
		      const char *advice)
{
	if (files->count == 0)
		return CTL_DONE;
	if (files->count > 1)
		copy_files_report(files, what);
	send_refuse(s, "%.200s: %s; %s", files->items[0].path, what, advice);
	copy_files_free(files);
	return CTL_REFUSED;
}

int send_check(const struct sending *s,
	       bool (*unfit)(const struct sending *s, const struct copy_file *edit),
	       const char *what, const char *advice)
{
	struct copy_files files = {0};

	for (size_t i = 0; i < s->edits.count; i++)
		if (unfit(s, &s->edits.items[i]))
			copy_files_add(&files, s->edits.items[i].path, NULL);
	return send_refuse_files(s, &files, what, advice);
}

bool send_is_single_file(const struct sending *s)
{
	return !s->options->paths[1] &&
	       !copy_file_is_directory(copy_files_find(&s->local, s->options->paths[0]));
}

/* Returns true if the edit adds a name that can't be a key, or that looks like a variant. */
static bool has_bad_name(const struct sending *s, const struct copy_file *edit)
{
	char text[COPY_KEY_BYTES];
	const struct span key = copy_source_key(s->options, &s->source, edit, text);

	return edit->mode && (strstr(edit->path, COPY_VARIANT) || key.size > MVCC_KEY_MAX ||
			      ctl_key_reserved(key));
}

static bool is_open_to_all(const struct sending *s, const struct copy_file *edit)
{
	(void)s;
	return !S_ISLNK(edit->mode) && edit->mode & S_IWOTH;
}

/* Returns true if the edit would grant access that only its local ACL denies. ACLs are not shared,
 * so on other machines the ACL's mask would become the group's permissions. */
static bool needs_its_acl(const struct sending *s, const struct copy_file *edit)
{
	const struct copy_file *there = copy_files_find(&s->source.files, edit->path);

	return copy_local_denied(edit) & (there ? ~there->mode : ACCESSPERMS);
}

static bool denies_other_users(const struct copy_file *f)
{
	return !(f->mode & (S_ISDIR(f->mode) ? S_IXOTH : S_IROTH));
}

/* Returns true for a new file that other users can't read, such as a private key. Sharing one
 * requires adopt --private, unless the file itself was adopted. */
static bool is_new_secret(const struct sending *s, const struct copy_file *edit)
{
	const struct copy_file *there = copy_files_find(&s->source.files, edit->path);

	if (s->options->private || !copy_has_content(edit->mode) ||
	    copy_is_top(s->options, edit->path) ||
	    (there && (there->mode & S_IFMT) == (edit->mode & S_IFMT)))
		return false;
	while (edit && !denies_other_users(edit))
		edit = copy_files_parent(&s->local, edit->path);
	return edit;
}

/* Returns true if a private directory hides the file here, but none would in the cluster. That
 * happens if only part of the copy is sent, or if the shared directory's mode was widened. */
static bool would_be_exposed(const struct sending *s, const struct copy_file *edit)
{
	bool hidden_here = false;

	if (!edit->mode || denies_other_users(edit))
		return false;
	while ((edit = copy_files_parent(&s->local, edit->path))) {
		const struct copy_file *there = copy_files_find(&s->edits, edit->path);
		if (!there)
			there = copy_files_find(&s->source.files, edit->path);
		if (there && denies_other_users(there))
			return false;
		hidden_here |= denies_other_users(edit);
	}
	return hidden_here;
}

/* Gives `f` the last owner that the deleted `key` had, from the history or the record of owners.
 * Returns false if the node does not answer. */
static bool find_former_owner(const struct sending *s, struct span key, struct copy_file *f)
{
	struct changes log = {.path = key, .query.question = ASK_LOG};
	struct span owner = copy_source_owner(&s->source, key);
	const bool answered = changes_fetch(s->ctl, &log) == CTL_DONE;

	for (uint32_t i = log.count; i-- > 0;) { /* The newest change comes first. */
		const struct span old = span_of_string(log.all[i].owner[OLD]);
		if (span_equal(log.all[i].key, key) && tree_owner_is_name(old))
			owner = old;
	}
	copy_owners_resolve(&(struct copy_owners){0}, owner, f);
	changes_done(&log);
	return answered;
}

/* Returns true if an automatic publish would give a private file a new reader, in a directory that
 * an untrusted user can write. That user could have replaced the file, to get its next version on
 * every machine. For a deleted file, its last owner counts, because root may write it again. */
static bool takes_over_secret(const struct sending *s, const struct copy_file *edit)
{
	const struct copy_file *there = copy_files_find(&s->source.files, edit->path);
	struct copy_file was = there ? *there : *edit;
	char key[COPY_KEY_BYTES];

	if (!s->request->unattended || !edit->mode || (there && !denies_other_users(there)) ||
	    path_trust_parents(edit->path, NULL) >= 0)
		return false;
	if (!there &&
	    !find_former_owner(s, copy_source_key(s->options, &s->source, edit, key), &was))
		return true;
	const bool opened = there && edit->mode & ~there->mode & (S_IRWXG | S_IRWXO);
	/* Users may do as they like with their own files. */
	return owner_trusted(edit->uid) ? opened || edit->gid != was.gid : edit->uid != was.uid;
}

static bool has_edits_below(const struct sending *s, const char *top)
{
	for (size_t i = 0; i < s->edits.count; i++)
		if (path_below(top, s->edits.items[i].path))
			return true;
	return false;
}

/* Refuses an adopted path that only a directory above it keeps private. That directory is not
 * shared, so it protects nothing in the mount. */
static int check_hidden_tops(const struct sending *s)
{
	char parent[PATH_MAX];

	for (const char *const *top = s->options->paths; *top; top++) {
		const struct copy_file *f = copy_files_find(&s->local, *top);
		if (f && f->mode & S_IRWXO && has_edits_below(s, *top) &&
		    import_closed_parent(*top, parent))
			return send_refuse(s,
					   "only %s keeps other users out of %s, and it is not "
					   "shared; %srun: chmod o= %s",
					   parent, *top,
					   S_ISDIR(f->mode) && !s->options->private
						   ? "use adopt --private, and first "
						   : "",
					   shell_word(*top).text);
	}
	return CTL_DONE;
}

/* Refuses edits that an exclude pattern in the cluster's options for this copy (its definition)
 * matches, even if this machine has not taken that pattern yet. */
static int check_defined_patterns(const struct sending *s)
{
	struct copy_options o = *s->options;
	struct definitions all = {0};
	struct copy_files files = {0};
	struct ctl serial = *s->ctl;

	/* Fetching the shared files has just made the local node catch up. */
	serial.serial = address_is_local(o.node);
	const int status = definitions_fetch(&serial, o.name, &all);
	const struct definition *d = definitions_find(&all, o.name);
	if (d)
		copy_options_take(&o, &d->wanted, OPTION_EXCLUDE);
	for (size_t i = 0; i < s->edits.count && status == CTL_DONE; i++)
		if (copy_excludes(&o, s->edits.items[i].path))
			copy_files_add(&files, s->edits.items[i].path, NULL);
	definitions_free(&all);
	return status != CTL_DONE
		       ? status
		       : send_refuse_files(s, &files, "the copy's definition excludes it",
					   "run adopt again to take that pattern");
}

int send_check_edits(const struct sending *s)
{
	int status = send_check(s, has_bad_name, "this name is reserved or too long",
				"rename or exclude it; a variant must be saved in the mount");

	if (status == CTL_DONE && s->edits.count > 0 && !s->request->import)
		status = check_defined_patterns(s);
	if (status == CTL_DONE)
		status = send_check(s, is_open_to_all, "all users can write it",
				    "no machine would install that, so run chmod o-w");
	if (status == CTL_DONE)
		status = send_check(
			s, needs_its_acl, "its mode would allow more than its ACL does",
			"ACLs are not shared, so restrict the mode, or use adopt --exclude");
	if (status == CTL_DONE)
		status =
			send_check(s, is_new_secret, "a new private file",
				   "share such files with adopt --private, or use adopt --exclude");
	if (status == CTL_DONE)
		status = send_check(s, would_be_exposed,
				    "its directory is private here, but not in the cluster",
				    "publish the directory too, or run chmod o= on the file");
	if (status == CTL_DONE)
		status = send_check(s, takes_over_secret,
				    "its new owner or mode could expose a secret to another user",
				    "check it with `diff`, and run `publish` yourself");
	return status == CTL_DONE ? check_hidden_tops(s) : status;
}

/* Returns true if the cluster has also changed the file. After a rollback, the local file lacks
 * what this machine has sent. Only a person may publish over that, because it erases the change. */
static bool conflicts(const struct sending *s, const struct copy_file *edit)
{
	const struct copy_file *there = copy_files_find(&s->source.files, edit->path);
	const struct copy_file *sent = copy_files_find(&s->copy->sent, edit->path);

	return !copy_file_same(there, copy_files_find(&s->base, edit->path)) &&
	       !copy_file_same(there, edit) &&
	       (s->request->unattended || !sent || !copy_file_same(there, sent));
}

/* Returns true if the directory of an edit is neither in the cluster nor among the edits. */
static bool lacks_parent(const struct sending *s, const struct copy_file *edit)
{
	return edit->mode && !copy_is_top(s->options, edit->path) &&
	       !copy_file_is_directory(copy_files_parent(&s->edits, edit->path)) &&
	       !copy_file_is_directory(copy_files_parent(&s->source.files, edit->path));
}

/* For the first few edits that conflict, prints `what` and who has made the other change. */
void send_name_conflicts(const struct sending *s, const char *what)
{
	const bool related = s->copy->origin == s->source.origin;
	char other[CHANGES_DESCRIPTION_BYTES];
	size_t left = s->request->import ? 0 : NAMED_CHANGES_MAX;

	fflush(stdout);
	for (struct copy_file *f = s->edits.items; f < s->edits.items + s->edits.count && left; f++)
		if (related ? conflicts(s, f) : !!copy_files_find(&s->source.files, f->path)) {
			copy_source_describe_change(s->ctl, s->copy, &s->source, f->path, other);
			ctl_message("%s: %s %s", f->path, what, other);
			if (!s->ctl->options->publish.force)
				merge_advise(s->copy, &s->source.files, f);
			left--;
		}
}

int send_check_conflicts(const struct sending *s)
{
	const int status = send_check(s, lacks_parent, "the cluster has just deleted its directory",
				      "try again");

	if (status != CTL_DONE || s->ctl->options->publish.force)
		return status;
	send_name_conflicts(s, "conflict with");
	return send_check(s, conflicts, "conflict: changed here and in the cluster",
			  "use `publish --force` to send your version, or `pull --force` to take "
			  "the cluster's");
}

static size_t count_files(const struct copy_files *l, const char *top)
{
	size_t count = 0;

	for (size_t i = 0; i < l->count; i++)
		count += copy_has_content(l->items[i].mode) && path_below(top, l->items[i].path);
	return count;
}

/* Asks before deleting most files, which is more often a package purge than intended. */
int send_check_deletions(const struct sending *s)
{
	struct copy_files result = {0};
	int status = CTL_DONE;

	if (s->ctl->options->yes && !s->request->unattended)
		return CTL_DONE;
	copy_files_assign(&result, &s->source.files);
	copy_files_update(&result, &s->edits);
	for (const char *const *top = s->options->paths; *top && status == CTL_DONE; top++) {
		const size_t before = count_files(&s->source.files, *top);
		const size_t after = count_files(&result, *top);
		if (2 * after >= before)
			continue;
		if (question_wanted(s->ctl) && !s->request->unattended)
			status = question_ask(
				s->ctl, "Leave only %zu of the %zu shared files on all machines?",
				after, before);
		else
			status = send_refuse(s,
					     "only %zu of the %zu files of %s would be left; to "
					     "delete the others on all machines, add --yes",
					     after, before, *top);
	}
	copy_files_free(&result);
	return status;
}
