/* Builds and commits the tree that `publish` sends for a copy: the cluster's keys (`shared`) with
 * the local edits applied (`wanted`), and the record of owners (owners.h), which has one line per
 * file. NAME is the copy's key, and a PATH is an adopted local path. KEY##NODE is a variant, which
 * replaces KEY on that node only. An edit with mode 0 is a deletion. */
#include "cmd/tallyctl/copy/send_internal.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "cmd/tallyctl/copy/content.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

/* Returns the edit of the file that `key` holds, for this node or another, or NULL. */
static const struct copy_file *edit_of(const struct sending *s, struct span key)
{
	char path[COPY_KEY_BYTES];

	if (!copy_path_of_key(s->options, key, path, &(const char *){NULL}))
		return NULL;
	return copy_files_find(&s->edits, path);
}

static bool edit_replaces(const struct sending *s, const struct copy_file *edit, struct span key)
{
	char target[COPY_KEY_BYTES];

	return edit && span_equal(key, copy_source_key(s->options, &s->source, edit, target));
}

/* Returns true if an edit removes a directory above the local path. It changes `path`. */
static bool edit_removes_parent(const struct sending *s, char *path)
{
	for (char *slash; (slash = strrchr(path, '/'));) {
		*slash = '\0';
		const struct copy_file *edit = copy_files_find(&s->edits, path);
		if (edit && !copy_file_is_directory(edit))
			return true;
	}
	return false;
}

/* Adds the keys that no edit replaces to `wanted`. Refuses if an edit removes the directory of such
 * a key, or turns a file that has variants into a directory. */
static int keep_unedited_keys(const struct sending *s, const struct listing *shared,
			      struct listing *wanted)
{
	struct copy_files in_the_way = {0};
	char path[COPY_KEY_BYTES];
	const char *node = NULL;

	for (size_t i = 0; i < shared->count; i++) {
		const struct tree_entry *e = &shared->items[i].entry;
		const bool inside = copy_path_of_key(s->options, e->key, path, &node);
		const struct copy_file *edit = inside ? copy_files_find(&s->edits, path) : NULL;
		/* --force may remove only files that this machine would have installed. */
		const bool may_remove = inside && !node && s->ctl->options->force &&
					copy_files_find(&s->source.files, path);
		const bool orphan = inside && edit_removes_parent(s, path);
		if (copy_is_owners_key(s->options, e->key) || edit_replaces(s, edit, e->key))
			continue;
		if ((orphan && !may_remove) || (copy_file_is_directory(edit) && node))
			copy_files_add(&in_the_way, copy_shown_key(s->options, e->key, path), NULL);
		else if (!orphan)
			tree_entry_encode(&wanted->bytes, e);
	}
	return send_refuse_files(s, &in_the_way,
				 "conflict: your edits delete its directory or change its type",
				 "delete it in the mount first");
}

/* Adds a file to `wanted`, owned by root and without other hard links. Its data is the digest of
 * its content followed by that of its xattrs. An existing directory keeps both. */
static void add_entry(const struct listing *shared, struct span key, const struct copy_file *f,
		      struct listing *wanted)
{
	uint8_t digests[2 * TREE_DIGEST_BYTES] = {0};
	struct tree_entry e = {.key = key,
			       .mode = f->mode,
			       .source = TREE_DIGESTS,
			       .size = f->size,
			       .mtime_ns = clock_wall_ns(),
			       .data = {digests, sizeof(digests)}};
	const struct listing_item *there = listing_find(shared, key);

	memcpy(digests, f->digest, TREE_DIGEST_BYTES);
	if (there && S_ISDIR(there->entry.mode) && S_ISDIR(e.mode))
		e.data = there->entry.data;
	tree_entry_encode(&wanted->bytes, &e);
}

/* Adds the missing directories from NAME down to the PATHs that are sent. */
static void add_directories(const struct sending *s, const struct listing *shared,
			    struct listing *wanted)
{
	const struct copy_file directory = {.mode = S_IFDIR | 0755};
	json_t *added = json_object();
	char key[COPY_KEY_BYTES];

	for (const char *const *top = s->options->paths; *top; top++) {
		copy_key(s->options, *top, NULL, key);
		for (size_t i = strlen(s->options->name);
		     key[i] && copy_files_find(&s->edits, *top); i++) {
			const struct span above = {key, i};
			if (key[i] != '/' || listing_find(shared, above) ||
			    json_object_getn(added, key, i))
				continue;
			json_object_setn_new_nocheck(added, key, i, json_true());
			add_entry(shared, above, &directory, wanted);
		}
	}
	json_decref(added);
}

/* When a directory changes its owner, reassigns the old owner's lines for deleted files in it. That
 * user would otherwise own a file that root later creates under one of those names. */
static void transfer_stale_lines(struct sending *s, const struct copy_file *edit)
{
	const struct copy_file *there = copy_files_find(&s->source.files, edit->path);
	struct copy_file was = {.uid = there ? there->uid : 0};
	char key[COPY_KEY_BYTES];

	/* The directory itself may have been deleted, and only have its line left. */
	copy_owners_apply(&s->source.owners, send_line_name(s, edit, key), &was);
	if (!S_ISDIR(edit->mode) || was.uid == edit->uid || was.uid == 0)
		return;
	copy_owners_transfer(&s->source.owners, send_line_name(s, edit, key), was.uid, edit);
	for (size_t i = 0; i < s->source.files.count; i++) {
		const struct copy_file *f = &s->source.files.items[i];
		if (f->uid == was.uid && path_below(edit->path, f->path) &&
		    !copy_files_find(&s->edits, f->path))
			copy_owners_set(&s->source.owners, send_line_name(s, f, key), f);
	}
}

/* Returns true if this machine lacks the file's recorded account, and the edit is no chown. The
 * line must then stay, because the local number may be another user's on the other machines. */
static bool keeps_unknown_owner(struct sending *s, const struct copy_file *edit)
{
	const struct copy_file *was = copy_files_find(&s->copy->base, edit->path);
	char key[COPY_KEY_BYTES];

	return was && was->uid == edit->uid && was->gid == edit->gid &&
	       copy_owners_apply(&s->source.owners, send_line_name(s, edit, key),
				 &(struct copy_file){0});
}

/* Adds the updated record of owners to `wanted`. Lines are never deleted, so a file that `undo`
 * brings back has its owner again. The record has mode 0600, because it lists private names. */
static void add_owners(struct sending *s, const struct listing *shared, struct listing *wanted)
{
	struct copy_file record = {.mode = S_IFREG | 0600};
	char key[COPY_KEY_BYTES];

	for (size_t i = 0; i < s->edits.count; i++)
		transfer_stale_lines(s, &s->edits.items[i]);
	for (size_t i = 0; i < s->edits.count; i++) {
		const struct copy_file *edit = &s->edits.items[i];
		if (edit->mode && !keeps_unknown_owner(s, edit))
			copy_owners_set(&s->source.owners, send_line_name(s, edit, key), edit);
	}
	writer_clear(&s->owners);
	copy_owners_encode(&s->source.owners, &s->owners);
	record.size = s->owners.size;
	crypto_generichash(record.digest, sizeof(record.digest), s->owners.data, record.size, NULL,
			   0);
	snprintf(key, sizeof(key), "%s/" COPY_OWNERS, s->options->name);
	if (record.size > 0)
		add_entry(shared, span_of_string(key), &record, wanted);
}

static int read_content(void *ctx, struct span key, struct writer *out)
{
	const struct sending *s = ctx;
	const struct copy_file *edit = edit_of(s, key);

	if (copy_is_owners_key(s->options, key)) {
		writer_raw(out, s->owners.data, s->owners.size);
		return CTL_DONE;
	}
	ASSERT(edit);
	const int error = copy_content_get(s->copy, edit, out);
	return error ? send_refuse(s, "%s: %s", s->copy->directory, strerror(-error)) : CTL_DONE;
}

/* Recounts the changes for the user. The cluster's counts include the record of owners, and miss a
 * file of which only the owner has changed. */
static void count_edits(const struct sending *s, struct draft_outcome *o)
{
	if (o->added + o->changed + o->deleted == 0)
		return;
	o->added = o->changed = o->deleted = 0;
	for (size_t i = 0; i < s->edits.count; i++) {
		const struct copy_file *edit = &s->edits.items[i];
		const bool shared = copy_files_find(&s->source.files, edit->path);
		o->deleted += !edit->mode;
		o->changed += edit->mode && shared;
		o->added += edit->mode && !shared;
	}
}

int send_commit(struct sending *s, uint64_t lease, bool *stale)
{
	const bool single = send_is_single_file(s);
	struct copy_send *r = s->request;
	struct listing variant = {0}, wanted = {0};
	struct publish_update update = {.path = r->result.path,
					.shared = &s->source.listing,
					.wanted = &wanted,
					.lease = lease,
					.read = read_content,
					.ctx = s};
	char key[COPY_KEY_BYTES];
	int status = CTL_DONE;

	/* The variant of a single file is next to NAME, and so is a tree of its own. */
	if (single && s->edits.items[0].variant) {
		update.path = copy_source_key(s->options, &s->source, &s->edits.items[0], r->key);
		update.shared = &variant;
		status = listing_fetch(s->ctl, update.path, s->source.revision, 0, &variant);
	}
	if (status == CTL_DONE)
		status = keep_unedited_keys(s, update.shared, &wanted);
	for (size_t i = 0; i < s->edits.count; i++) {
		const struct copy_file *edit = &s->edits.items[i];
		if (edit->mode)
			add_entry(update.shared, copy_source_key(s->options, &s->source, edit, key),
				  edit, &wanted);
	}
	add_directories(s, update.shared, &wanted);
	if (!single)
		add_owners(s, update.shared, &wanted);
	if (status == CTL_DONE && (status = listing_index(&wanted)) == CTL_DONE)
		status = publish_if_unchanged(s->ctl, &update, &r->result, stale);
	if (status == CTL_DONE)
		count_edits(s, &r->result.outcome);
	listing_free(&wanted);
	listing_free(&variant);
	return status;
}

static void warn_if_missed(const struct sending *s, struct span key)
{
	const struct copy_file *edit = edit_of(s, key);
	char shown[COPY_KEY_BYTES];

	if (edit && !edit->variant && !edit_replaces(s, edit, key))
		ctl_message("warning: your edit does not change the variant %s",
			    copy_shown_key(s->options, key, shown));
}

int send_warn_of_variants(const struct sending *s)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	char prefix[COPY_KEY_BYTES];

	for (size_t i = 0; i < s->source.listing.count; i++)
		warn_if_missed(s, s->source.listing.items[i].entry.key);
	if (!send_is_single_file(s))
		return CTL_DONE;
	/* A single file's variants are outside the listing, so fetch the keys NAME##*. */
	copy_key(s->options, s->options->paths[0], "", prefix);
	const int status =
		ctl_call(s->ctl, &call,
			 &(struct rpc_request){.type = REQUEST_GET,
					       .flags = REQUEST_PREFIX | REQUEST_KEYS_ONLY,
					       .key = span_of_string(prefix)});
	for (uint32_t i = 0; i < call.response.kvs_count; i++)
		warn_if_missed(s, call.response.kvs[i].key);
	client_call_done(&call);
	return status;
}
