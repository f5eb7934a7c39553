/* Builds and commits the tree that `publish` sends for a copy: the cluster's keys (`shared`) with
 * the local edits applied (`wanted`), and their owners. An owner is stored in an attribute of the
 * file. Files without it may have a line in the "record", a shared file (owners.h). NAME is
 * the copy's key, and a PATH is an adopted local path. KEY##NODE is a variant, which replaces KEY
 * on that node only. An edit with mode 0 is a deletion. */
#include "ext/adopt/copy/send_internal.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/random.h"
#include "ext/adopt/copy/content.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

/* Returns the edit of the file that `key` holds, for this node or another, or NULL. */
static const struct copy_file *edit_of(const struct sending *s, struct span key)
{
	char path[COPY_KEY_BYTES];

	if (!copy_path_of_key(s->options, key, path, NULL))
		return NULL;
	return copy_files_find(&s->edits, path);
}

/* Returns true if `edit`, which may be NULL, goes to `key`, and not to another variant of it. */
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
		const bool may_remove = inside && !node && s->ctl->options->publish.force &&
					copy_files_find(&s->source.files, path);
		const bool orphan = inside && edit_removes_parent(s, path);
		if (span_is(e->key, s->record_key) || edit_replaces(s, edit, e->key))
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
		      struct span owner, struct listing *wanted)
{
	uint8_t digests[2 * TREE_DIGEST_BYTES] = {0};
	struct tree_entry e = {.key = key,
			       .mode = f->mode,
			       .source = TREE_DIGESTS,
			       .size = f->size,
			       .owner = owner,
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
			add_entry(shared, above, &directory, span_of_string("root:root"), wanted);
		}
	}
	json_decref(added);
}

/* Returns the owner to store with an edit. The old one stays if this machine lacks its account, and
 * the edit is no chown, because the local number may be another user's on the other machines. */
static struct span owner_of(struct sending *s, const struct copy_file *edit, struct span key,
			    char out[TREE_OWNER_BYTES])
{
	const struct copy_file *was = copy_files_find(&s->copy->base, edit->path);
	const struct span old = copy_source_owner(&s->source, key);

	if (was && was->uid == edit->uid && was->gid == edit->gid &&
	    !copy_owners_resolve(&s->source.owners, old, &(struct copy_file){0}))
		return old;
	return copy_owners_text(edit, out);
}

/* Returns true if the edit takes a private (not world-readable) file from the non-root user in its
 * line of the record. That line must not stay, because it would count again for a later file of
 * that name without an attribute. */
static bool takes_private_file(struct sending *s, const struct copy_file *edit)
{
	char text[COPY_KEY_BYTES];
	const struct span key = copy_source_key(s->options, &s->source, edit, text);
	struct copy_file line = {0}; /* Its uid stays 0 without a line, or for an unknown user. */

	copy_owners_resolve(&s->source.owners, copy_owners_find(&s->source.owners, key), &line);
	return edit->mode && !(edit->mode & S_IROTH) && line.uid != 0 && line.uid != edit->uid;
}

/* When a directory changes its owner, reassigns the old owner's lines in it. That user would
 * otherwise own what root later creates under a deleted file's name. Returns true if it had any. */
static bool transfer_stale_lines(struct sending *s, const struct copy_file *edit,
				 struct copy_owners *record)
{
	const struct copy_file *there = copy_files_find(&s->source.files, edit->path);
	struct copy_file was = {.uid = there ? there->uid : 0};
	char text[COPY_KEY_BYTES], owner[TREE_OWNER_BYTES];
	const struct span key = copy_source_key(s->options, &s->source, edit, text);

	/* The directory itself may have been deleted, and only have its line left. */
	copy_owners_resolve(record, copy_owners_find(record, key), &was);
	return S_ISDIR(edit->mode) && was.uid != edit->uid && was.uid != 0 &&
	       copy_owners_transfer(record, key, was.uid, copy_owners_text(edit, owner).data);
}

/* Adds s->owners to `wanted`. The record has mode 0600, because it lists private names. */
static void add_record(struct sending *s, struct listing *wanted)
{
	struct copy_file f = {.mode = S_IFREG | 0600, .size = s->owners.size};

	crypto_generichash(f.digest, sizeof(f.digest), s->owners.data, f.size, NULL, 0);
	snprintf(s->record_key, sizeof(s->record_key), "%s/" COPY_OWNERS, s->options->name);
	add_entry(&s->source.listing, span_of_string(s->record_key), &f, (struct span){0}, wanted);
}

/* Adds the edits to `wanted`, and also the record of owners if it has stale lines.
 * Lines are never deleted, so a file that `undo` brings back has its owner again. */
static void add_edits(struct sending *s, const struct listing *shared, struct listing *wanted)
{
	struct copy_owners record = s->source.owners;
	char text[COPY_KEY_BYTES], name[TREE_OWNER_BYTES];
	bool writes_record = false;

	record.lines = json_deep_copy(record.lines);
	for (size_t i = 0; i < s->edits.count; i++)
		writes_record |= transfer_stale_lines(s, &s->edits.items[i], &record) ||
				 takes_private_file(s, &s->edits.items[i]);
	for (const struct listing_item *e = shared->items;
	     writes_record && e < shared->items + shared->count; e++)
		copy_owners_set(&record, e->entry.key, copy_source_owner(&s->source, e->entry.key));
	for (const struct copy_file *f = s->edits.items; f < s->edits.items + s->edits.count; f++) {
		if (!f->mode)
			continue;
		const struct span key = copy_source_key(s->options, &s->source, f, text);
		const struct span owner = owner_of(s, f, key, name);
		add_entry(shared, key, f, owner, wanted);
		copy_owners_set(&record, key, owner);
	}
	add_directories(s, shared, wanted);
	writer_clear(&s->owners);
	s->record_key[0] = '\0';
	if (writes_record && !send_is_single_file(s))
		copy_owners_encode(&record, &s->owners);
	if (s->owners.size > 0)
		add_record(s, wanted);
	copy_owners_free(&record);
}

/* Supplies the content of an edit, or the record of owners, to publish_if_unchanged. */
static int read_content(void *ctx, struct span key, struct writer *out)
{
	const struct sending *s = ctx;
	const struct copy_file *edit = edit_of(s, key);

	if (tree_is_owners_record(key)) {
		writer_raw(out, s->owners.data, s->owners.size);
		return CTL_DONE;
	}
	ASSERT(edit);
	const int error = copy_content_get(s->copy, edit, out);
	return error ? send_refuse(s, "%s: %s", s->copy->directory, strerror(-error)) : CTL_DONE;
}

/* Returns true if `edit` gives a shared file another owner. */
static bool is_chown(const struct sending *s, const struct copy_file *edit)
{
	return copy_file_aspects(copy_files_find(&s->source.files, edit->path), edit) &
	       ASPECT_OWNER;
}

/* Returns the owner that an edit takes from `e`, if the history would not have it. An owner that
 * only this machine knows must be root, or that user would gain the file on the other machines. */
static struct span unstored_owner(const struct sending *s, const struct tree_entry *e)
{
	const struct copy_file *edit = edit_of(s, e->key);
	const struct span none = {0};

	if (e->owner.size > 0 || e->file != 0 || !edit_replaces(s, edit, e->key) ||
	    !is_chown(s, edit))
		return none;
	const struct span line = copy_owners_find(&s->source.owners, e->key);
	const struct copy_file *was = copy_files_find(&s->source.files, edit->path);
	if (line.size > 0)
		return none; /* The line stays. */
	return was->uid == 0 && was->gid == 0 ? span_of_string("root:root") : none;
}

/* Before a file's first chown, stores its old owner in a commit of its own. Otherwise `undo` and
 * the rollback of --confirm would restore a version without an owner, which leaves the new one in
 * place. Sets *stale after a commit, so that the caller fetches the files again. */
static int store_old_owners(struct sending *s, struct publish_update update, bool *stale)
{
	struct ctl_options options = *s->ctl->options;
	struct ctl ctl = *s->ctl;
	struct listing wanted = {0};
	struct published result = {0};
	bool found = false;
	int status = CTL_DONE;

	for (size_t i = 0; i < update.shared->count; i++) {
		struct tree_entry e = update.shared->items[i].entry;
		const struct span owner = unstored_owner(s, &e);
		found |= owner.size > 0;
		e.owner = owner.size > 0 ? owner : e.owner;
		tree_entry_encode(&wanted.bytes, &e);
	}
	options.publish.confirm_s = 0;
	options.commit.message = span_of_string("record the owner before a chown");
	ctl.options = &options;
	update.wanted = &wanted;
	update.lease = random_nonzero();
	if (found && (status = listing_index(&wanted)) == CTL_DONE)
		status = publish_if_unchanged(&ctl, &update, &result, stale);
	listing_free(&wanted);
	*stale |= status == CTL_DONE && result.outcome.changed > 0;
	return *stale ? CTL_REFUSED : status;
}

/* Commits the edits through the draft with ID `lease`. Sets *stale if another commit won. */
int send_commit(struct sending *s, uint64_t lease, bool *stale)
{
	struct copy_send *r = s->request;
	struct listing variant = {0}, wanted = {0};
	struct publish_update update = {.path = r->result.path,
					.shared = &s->source.listing,
					.wanted = &wanted,
					.lease = lease,
					.read = read_content,
					.ctx = s};
	int status = CTL_DONE;

	/* The variant of a single file is next to NAME, and so is a tree of its own. */
	if (send_is_single_file(s) && s->edits.items[0].variant) {
		update.path = copy_source_key(s->options, &s->source, &s->edits.items[0], r->key);
		update.shared = &variant;
		status = listing_fetch(s->ctl, update.path, s->source.revision, 0, &variant);
	}
	if (status == CTL_DONE)
		status = store_old_owners(s, update, stale);
	if (status == CTL_DONE) {
		add_edits(s, update.shared, &wanted);
		status = keep_unedited_keys(s, update.shared, &wanted);
	}
	if (status == CTL_DONE && (status = listing_index(&wanted)) == CTL_DONE)
		status = publish_if_unchanged(s->ctl, &update, &r->result, stale);
	listing_free(&wanted);
	listing_free(&variant);
	return status;
}

/* Warns if `key` is a variant of an edited file, because that variant's node misses the edit. */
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
