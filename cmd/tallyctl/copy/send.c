/* tallyctl publish LOCAL: finds the edits of a copy, and sends them as one revision. */
#include "cmd/tallyctl/copy/send.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/random.h"
#include "cmd/tallyctl/copy/local.h"
#include "cmd/tallyctl/copy/pass.h"
#include "cmd/tallyctl/copy/source.h"
#include "cmd/tallyctl/tree/publish.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* A commit that another writer has overtaken is repeated after a random pause. */
#define ATTEMPTS_MAX 30
#define PAUSE_MS_MAX 100

struct sending {
	struct ctl *ctl;
	struct copy copy;
	bool closed;
	struct copy_files local;
	struct copy_files edits; /* An item with mode 0 is a deletion. */
	struct writer *contents; /* The content of each edit. */
	struct copy_source source;
};

static struct span span_of(const char *text)
{
	return (struct span){text, strlen(text)};
}

static bool is_directory(const struct copy_file *f)
{
	return f && S_ISDIR(f->mode);
}

/* Writes the name of struct copy_file for a key at or below SHARED. It keeps any ##NODE. */
static void send_name(const struct sending *s, struct span key, char out[PATH_MAX + 1])
{
	const size_t top = strlen(s->copy.options.key);

	snprintf(out, PATH_MAX + 1, "%s%.*s", top == 0 && key.size > 0 ? "/" : "",
		 (int)(key.size - top), key.size ? (const char *)key.data + top : "");
}

/* Refuses the publish if there are any `names`, and frees them. */
static int send_refuse(const char *top, struct copy_files *names, const char *what,
		       const char *advice)
{
	if (names->count == 0)
		return CTL_DONE;
	copy_files_tell(names, top, what);
	ctl_message("nothing was published: %s", advice);
	copy_files_free(names);
	return CTL_REFUSED;
}

/* Refuses the publish if `unfit` holds for any edit. */
static int send_check(const struct sending *s,
		      bool (*unfit)(const struct sending *s, const struct copy_file *edit),
		      const char *what, const char *advice)
{
	struct copy_files names = {0};

	for (size_t i = 0; i < s->edits.count; i++)
		if (unfit(s, &s->edits.items[i]))
			copy_files_add(&names, s->edits.items[i].name, NULL);
	return send_refuse(s->copy.local, &names, what, advice);
}

/* --- finding the edits --- */

/* Without a common past, each difference counts as an edit. But before its `first` install, a copy
 * has not deleted the files that it lacks. */
static void send_assume_base(struct sending *s, bool first)
{
	copy_files_free(&s->copy.base);
	for (size_t i = 0; i < s->source.files.count; i++) {
		const struct copy_file *f = &s->source.files.items[i];
		if (!first || copy_files_find(&s->local, f->name))
			copy_files_add(&s->copy.base, f->name, f);
	}
}

static int send_check_tops(struct sending *s)
{
	struct copy *c = &s->copy;
	const struct copy_file *here = copy_files_find(&s->local, "");
	const struct copy_file *there = copy_files_find(&s->source.files, "");
	const bool unrelated = !there || s->source.origin != c->origin;
	const bool first = there && c->origin == 0;

	if (s->source.mirror)
		ctl_message("a mirror cannot write: make this edit on a member");
	else if (!here || S_ISLNK(here->mode))
		ctl_message("%s is %s, so nothing was published", c->local,
			    here ? "a link" : "missing");
	else if (there && is_directory(here) != is_directory(there))
		ctl_message("%s and %s must be two files or two directories", c->local,
			    c->options.shared);
	else if (first && !s->ctl->options->force)
		ctl_message("%s has never been in step with %s: to let its files win, add --force",
			    c->local, c->options.shared);
	else if (unrelated && !s->ctl->options->force)
		ctl_message("%s %s: to replace it with this copy, add --force --all",
			    c->options.shared,
			    there ? "was restored, or this node has a new name" : "is missing");
	else {
		if (unrelated)
			send_assume_base(s, first);
		return CTL_DONE;
	}
	return CTL_REFUSED;
}

static void send_consider(struct sending *s, const char *name, const struct copy_file *here)
{
	if (!copy_file_same(here, copy_files_find(&s->copy.base, name)) &&
	    !copy_file_same(here, copy_files_find(&s->source.files, name)) &&
	    !copy_excludes(s->copy.options.excludes, name) &&
	    !copy_excludes(s->ctl->options->excludes, name))
		copy_files_add(&s->edits, name, here);
}

/* Adds the directories that an edit needs, and that the cluster has deleted. */
static void send_add_parents(struct sending *s)
{
	bool *needed = xcalloc(s->local.count, sizeof(*needed));
	struct copy_files parents = {0};

	for (size_t i = 0; i < s->edits.count; i++) {
		char *name = xstrdup(s->edits.items[i].name);
		for (char *slash; s->edits.items[i].mode && (slash = strrchr(name, '/'));) {
			*slash = '\0';
			const struct copy_file *parent = copy_files_find(&s->local, name);
			if (parent && !is_directory(copy_files_find(&s->source.files, name)))
				needed[parent - s->local.items] = true;
		}
		free(name);
	}
	for (size_t i = 0; i < s->local.count; i++)
		if (needed[i] && !copy_files_find(&s->edits, s->local.items[i].name))
			copy_files_add(&parents, s->local.items[i].name, &s->local.items[i]);
	for (size_t i = 0; i < parents.count; i++)
		copy_files_add(&s->edits, parents.items[i].name, &parents.items[i]);
	copy_files_sort(&s->edits);
	copy_files_free(&parents);
	free(needed);
}

static bool edit_has_bad_name(const struct sending *s, const struct copy_file *edit)
{
	char *key = copy_source_key(&s->copy, &s->source, edit->name);
	const bool bad = strstr(edit->name, COPY_VARIANT) || strlen(key) > MVCC_KEY_MAX ||
			 ctl_key_reserved(span_of(key));

	free(key);
	return bad && edit->mode;
}

static bool edit_adds_or_deletes(const struct sending *s, const struct copy_file *edit)
{
	return !edit->mode || !copy_files_find(&s->copy.base, edit->name);
}

static bool edit_is_open_to_all(const struct sending *s, const struct copy_file *edit)
{
	const struct override *owner = &s->copy.options.owner;

	return !S_ISLNK(edit->mode) && edit->mode & S_IWOTH && !owner->has_uid;
}

/* An ACL does not travel. Its mask would become the permissions of each machine's local group. The
 * group of a new file is root's. */
static bool edit_needs_its_acl(const struct sending *s, const struct copy_file *edit)
{
	const struct copy_file *there = copy_files_find(&s->source.files, edit->name);

	return copy_local_denied(&s->copy, edit) & (there ? ~there->mode : S_IRWXO);
}

static int send_find_edits(struct sending *s)
{
	const struct copy_files *base = &s->copy.base;

	for (size_t i = 0; i < s->local.count; i++)
		send_consider(s, s->local.items[i].name, &s->local.items[i]);
	for (size_t i = 0; i < base->count; i++)
		if (!copy_files_find(&s->local, base->items[i].name))
			send_consider(s, base->items[i].name, NULL);
	copy_files_sort(&s->edits);
	send_add_parents(s);
	int status = send_check(s, edit_has_bad_name, "this name is reserved or too long",
				"rename these, or use --exclude");
	if (status == CTL_DONE && !s->ctl->options->all)
		status = send_check(s, edit_adds_or_deletes, "new or deleted",
				    "send these too with --all, or leave them out with --exclude");
	if (status == CTL_DONE)
		status = send_check(s, edit_is_open_to_all, "all users can write it",
				    "no copy without --chown would install that, so run chmod o-w");
	if (status == CTL_DONE)
		status = send_check(
			s, edit_needs_its_acl, "its mode would allow more than its ACL does",
			"ACLs are not shared, so use --exclude, or set the mode in the mount");
	return status;
}

/* Reads the edits, and fails if one has changed since the scan. */
static int send_read_edits(struct sending *s)
{
	s->contents = xcalloc(s->edits.count + 1, sizeof(*s->contents));
	for (size_t i = 0; i < s->edits.count; i++) {
		const struct copy_file *edit = &s->edits.items[i];
		int error = copy_has_content(edit->mode)
				    ? copy_local_read(&s->copy, edit, &s->contents[i])
				    : 0;
		if (error) {
			ctl_message("%s%s: %s; nothing was published", s->copy.local, edit->name,
				    error == -ESTALE ? "it changed while it was read"
						     : strerror(-error));
			return CTL_REFUSED;
		}
	}
	return CTL_DONE;
}

static bool edit_is_outdated(const struct sending *s, const struct copy_file *edit)
{
	return !copy_file_same(edit, copy_files_find(&s->local, edit->name));
}

static int send_test(struct sending *s)
{
	ctl_catch_interrupts();
	if (!copy_test(s->ctl->options, &s->copy)) {
		ctl_message("the test of %s has failed, so nothing was published", s->copy.local);
		return CTL_REFUSED;
	}
	copy_files_free(&s->local);
	const int status = copy_local_scan(&s->copy, &s->local);
	return status != CTL_DONE
		       ? status
		       : send_check(s, edit_is_outdated, "edited during the test", "try again");
}

/* --- merging the edits into the shared tree --- */

static bool edit_conflicts(const struct sending *s, const struct copy_file *edit)
{
	const struct copy_file *there = copy_files_find(&s->source.files, edit->name);

	return !copy_file_same(there, copy_files_find(&s->copy.base, edit->name)) &&
	       !copy_file_same(there, edit);
}

static bool edit_lacks_parent(const struct sending *s, const struct copy_file *edit)
{
	if (!edit->mode || !edit->name[0])
		return false;
	char *name = xstrdup(edit->name);
	*strrchr(name, '/') = '\0';
	const bool found = is_directory(copy_files_find(&s->edits, name)) ||
			   is_directory(copy_files_find(&s->source.files, name));
	free(name);
	return !found;
}

/* Returns the edit of the file that `key` holds, for this node or another, or NULL. */
static const struct copy_file *send_edit_of(const struct sending *s, struct span key)
{
	char name[PATH_MAX + 1];

	send_name(s, key, name);
	char *variant = strstr(name, COPY_VARIANT);
	if (variant)
		*variant = '\0';
	return copy_files_find(&s->edits, name);
}

static bool send_replaces(const struct sending *s, const struct copy_file *edit, struct span key)
{
	char *target = copy_source_key(&s->copy, &s->source, edit->name);
	const bool same = span_equal(key, span_of(target));

	free(target);
	return same;
}

/* Returns true if an edit removes a directory above `key`. */
static bool send_removes_parent(const struct sending *s, struct span key)
{
	char name[PATH_MAX + 1];

	send_name(s, key, name);
	for (char *slash; (slash = strrchr(name, '/'));) {
		*slash = '\0';
		const struct copy_file *edit = copy_files_find(&s->edits, name);
		if (edit && !is_directory(edit))
			return true;
	}
	return false;
}

/* Adds the shared keys that stay as they are to `wanted`. */
static int send_keep_others(const struct sending *s, struct listing *wanted)
{
	const struct ctl_options *o = s->ctl->options;
	struct copy_files in_the_way = {0};
	char name[PATH_MAX + 1];

	for (size_t i = 0; i < s->source.listing.count; i++) {
		const struct tree_entry *e = &s->source.listing.items[i].entry;
		const struct copy_file *edit = send_edit_of(s, e->key);
		send_name(s, e->key, name);
		if (is_directory(edit) && strstr(name, COPY_VARIANT))
			copy_files_add(&in_the_way, name, NULL);
		if (edit && send_replaces(s, edit, e->key))
			continue;
		if (!send_removes_parent(s, e->key))
			tree_entry_encode(&wanted->bytes, e);
		else if (!o->force || !copy_files_find(&s->source.files, name) ||
			 copy_excludes(o->excludes, name))
			copy_files_add(&in_the_way, name, NULL);
	}
	return send_refuse(s->copy.options.shared, &in_the_way,
			   "conflict: your edits leave no place for it",
			   "delete these in the mount first");
}

/* Adds an edit to `wanted`. The file becomes root's, and has no other hard link. */
static void send_add_edit(const struct sending *s, size_t index, struct listing *wanted)
{
	const struct copy_file *edit = &s->edits.items[index];
	char *key = copy_source_key(&s->copy, &s->source, edit->name);
	uint8_t digests[2 * TREE_DIGEST_BYTES] = {0};
	struct tree_entry e = {.key = span_of(key),
			       .mode = edit->mode,
			       .source = TREE_DIGESTS,
			       .size = s->contents[index].size,
			       .mtime_ns = clock_wall_ns(),
			       .data = {digests, sizeof(digests)}};
	const struct listing_item *there = listing_find(&s->source.listing, e.key);

	memcpy(digests, edit->digest, TREE_DIGEST_BYTES);
	if (there && S_ISDIR(there->entry.mode) && S_ISDIR(e.mode))
		e.data = there->entry.data;
	tree_entry_encode(&wanted->bytes, &e);
	free(key);
}

static int send_merge(const struct sending *s, struct listing *wanted)
{
	int status = send_check(s, edit_lacks_parent, "the cluster has just deleted its directory",
				"try again");

	if (status == CTL_DONE && !s->ctl->options->force)
		status = send_check(
			s, edit_conflicts, "conflict: changed here and in the cluster",
			"with --force your edits win, and with `adopt --force` the cluster wins");
	if (status == CTL_DONE)
		status = send_keep_others(s, wanted);
	for (size_t i = 0; i < s->edits.count; i++)
		if (s->edits.items[i].mode)
			send_add_edit(s, i, wanted);
	return status == CTL_DONE ? listing_index(wanted) : status;
}

/* --- sending --- */

/* Reads SHARED anew. For a single file, the listing becomes that of this node's variant, if any. */
static int send_fetch(struct sending *s)
{
	struct copy_source *source = &s->source;

	copy_source_free(source);
	int status = copy_source_fetch(s->ctl, &s->copy, 0, source);
	const struct copy_file *top = copy_files_find(&source->files, "");
	if (status != CTL_DONE || !top || !top->variant)
		return status;
	char *key = copy_source_key(&s->copy, source, "");
	listing_free(&source->listing);
	source->listing = (struct listing){0};
	status = listing_fetch(s->ctl, span_of(key), source->revision, 0, &source->listing);
	free(key);
	return status;
}

static void send_warn_if_missed(const struct sending *s, struct span key)
{
	const struct copy_file *edit = send_edit_of(s, key);
	const struct copy_file *there = edit ? copy_files_find(&s->source.files, edit->name) : NULL;
	char name[PATH_MAX + 1];

	send_name(s, key, name);
	if (edit && !(there && there->variant) && strstr(name, COPY_VARIANT))
		ctl_message("warning: your edit does not reach the variant %s%s",
			    s->copy.options.shared, name);
}

static int send_warn_of_variants(const struct sending *s)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	char prefix[PATH_MAX + sizeof(COPY_VARIANT)];

	for (size_t i = 0; i < s->source.listing.count; i++)
		send_warn_if_missed(s, s->source.listing.items[i].entry.key);
	if (is_directory(copy_files_find(&s->local, "")))
		return CTL_DONE;
	snprintf(prefix, sizeof(prefix), "%s" COPY_VARIANT, s->copy.options.key);
	const int status =
		ctl_call(s->ctl, &call,
			 &(struct rpc_request){.type = REQUEST_GET,
					       .flags = REQUEST_PREFIX | REQUEST_KEYS_ONLY,
					       .key = span_of(prefix)});
	for (uint32_t i = 0; i < call.response.kvs_count; i++)
		send_warn_if_missed(s, call.response.kvs[i].key);
	client_call_done(&call);
	return status;
}

static struct span send_content(void *ctx, struct span key)
{
	const struct sending *s = ctx;
	const struct writer *content = &s->contents[send_edit_of(s, key) - s->edits.items];

	return (struct span){content->data, content->size};
}

/* Records the edits and unlocks the copy, because --wait waits for this machine's pass too. */
static int send_committed(void *ctx)
{
	struct sending *s = ctx;
	const int status = copy_note_sent(&s->copy, &s->edits, s->source.origin);

	if (status != CTL_DONE)
		ctl_message("the edits were published, but this machine could not record that");
	copy_close(&s->copy);
	s->closed = true;
	return status;
}

static int send_attempt(struct sending *s, bool *stale)
{
	char *top = copy_source_key(&s->copy, &s->source, "");
	struct listing wanted = {.tree = &(struct local_tree){.name = s->copy.local, .fd = -1}};
	const struct publish_update update = {.path = span_of(top),
					      .shared = &s->source.listing,
					      .wanted = &wanted,
					      .same = s->edits.count == 0,
					      .content = send_content,
					      .committed = send_committed,
					      .ctx = s};
	int status = send_merge(s, &wanted);

	if (status == CTL_DONE && s->ctl->options->dry_run)
		status = listing_print_changes(s->ctl, update.shared, &wanted, false);
	else if (status == CTL_DONE)
		status = publish_if_unchanged(s->ctl, &update, stale);
	listing_free(&wanted);
	free(top);
	return status;
}

static int send_until_committed(struct sending *s)
{
	const uint64_t origin = s->source.origin;

	for (int i = 0; i < ATTEMPTS_MAX && s->source.origin == origin; i++) {
		bool stale = false;
		int status = send_attempt(s, &stale);
		if (!stale)
			return status;
		ctl_pause((int64_t)(random_nonzero() % PAUSE_MS_MAX));
		if ((status = send_fetch(s)) != CTL_DONE)
			return status;
	}
	ctl_message("%s keeps changing, so nothing was published: `tallyctl log` shows the writer",
		    s->copy.options.shared);
	return CTL_REFUSED;
}

static int send_run(struct sending *s)
{
	const struct ctl_options *o = s->ctl->options;
	int status = o->dry_run ? CTL_DONE : copy_recover(o, &s->copy);

	if (status != CTL_DONE || (status = send_fetch(s)) != CTL_DONE ||
	    (status = copy_local_scan(&s->copy, &s->local)) != CTL_DONE ||
	    (status = send_check_tops(s)) != CTL_DONE ||
	    (status = send_find_edits(s)) != CTL_DONE ||
	    (status = send_read_edits(s)) != CTL_DONE ||
	    (status = send_warn_of_variants(s)) != CTL_DONE)
		return status;
	if (s->edits.count > 0 && s->copy.options.test && !o->dry_run)
		status = send_test(s);
	return status == CTL_DONE ? send_until_committed(s) : status;
}

int copy_send(struct ctl *ctl, const char *local)
{
	struct sending s = {.ctl = ctl};
	int status = copy_open(local, &s.copy);

	if (status == CTL_DONE && !s.copy.recorded) {
		ctl_message("%s is no longer a copy", local);
		status = CTL_REFUSED;
	}
	if (status == CTL_DONE)
		status = send_run(&s);
	for (size_t i = 0; s.contents && i < s.edits.count; i++)
		writer_free(&s.contents[i]);
	free(s.contents);
	copy_source_free(&s.source);
	copy_files_free(&s.local);
	copy_files_free(&s.edits);
	if (!s.closed)
		copy_close(&s.copy);
	return status;
}
