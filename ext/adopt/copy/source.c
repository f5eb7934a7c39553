/* Reads the shared files of a copy from the node, not through the mount, and records a refusal if
 * they must not be installed, for example because a user other than root could have written them. A
 * PATH is an adopted path, NAME is the copy's key, and KEY##NODE is one node's variant of KEY. The
 * record of owners is a shared file with the USER:GROUP of files that store none. */
#include "ext/adopt/copy/source.h"

#include "base/crc32c.h"
#include "base/escape.h"
#include "ext/adopt/copy/local.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "cmd/tallyctl/tree/diff.h"
#include "cmd/tallyctl/tree/ids.h"
#include "cmd/tallyctl/tree/publish.h"
#include "store/command/command.h"
#include "store/command/paths.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PATHS_TEXT_BYTES (4 * MIRROR_PATHS_BYTES + 1)

/* Records why a pass must not install the shared files. Only the first reason is kept. */
static void source_refuse(const struct copy_options *o, struct copy_source *s, struct span key,
			  const char *why)
{
	char shown[COPY_KEY_BYTES];

	s->only_lacks_account = false;
	if (!s->refusal[0])
		snprintf(s->refusal, sizeof(s->refusal), "%.200s: %.300s",
			 copy_shown_key(o, key, shown), why);
}

/* Records a refusal that also forbids publishing. It takes precedence over an ordinary one. */
static void source_refuse_unsafe(const struct copy_options *o, struct copy_source *s,
				 struct span key, const char *why)
{
	if (!s->unsafe)
		s->refusal[0] = '\0';
	s->unsafe = true;
	source_refuse(o, s, key, why);
}

/* Gets the node's name and role, and a mirror's paths. It also computes the origin, which changes
 * with the cluster ID, the node's name or NAME. */
static int source_ask_node(struct ctl *ctl, const struct copy_options *o, struct copy_source *s,
			   char paths[PATHS_TEXT_BYTES])
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = ctl_call(ctl, &call, &(struct rpc_request){.type = REQUEST_STATUS});
	const struct span text = call.response.text;

	ctl_status_field(text, "name", s->node, sizeof(s->node));
	ctl_status_field(text, "paths", paths, PATHS_TEXT_BYTES);
	s->mirror = ctl_status_is_mirror(text);
	ctl_status_field(text, "unconfirmed", s->unconfirmed, sizeof(s->unconfirmed));
	s->origin = ctl_status_cluster_id(text) ^
		    (uint64_t)crc32c(0, s->node, strlen(s->node)) << 32 ^
		    crc32c(0, o->name, strlen(o->name));
	client_call_done(&call);
	return status;
}

/* Returns true if the `paths` of a mirror's status cover all of `key`. It changes `paths`. */
static bool mirror_has(char *paths, struct span key)
{
	struct writer escaped = {0};
	bool has = strcmp(paths, "/") == 0;

	escape_name(&escaped, key);
	for (const char *path; !has && (path = strsep(&paths, " "));)
		has = tree_has(span_of_string(path), span_of_writer(&escaped));
	writer_free(&escaped);
	return has;
}

/* Returns true if an untrusted user may be able to write the entry. With an ACL, the group's bits
 * are its mask, and a listing has only a digest of the xattrs, so any xattr counts as an ACL. */
static bool others_can_write(const struct tree_entry *e)
{
	const bool own_group = e->gid == 0 || e->gid == getegid();

	if (!owner_trusted(e->uid))
		return true;
	return !S_ISLNK(e->mode) &&
	       (e->mode & S_IWOTH || (e->mode & S_IWGRP && (!own_group || listing_has_xattrs(e))));
}

/* Refuses a directory above a PATH if other users can replace its entries, or if it alone keeps the
 * PATH private. `top` is that PATH's file, or NULL. */
static void source_check_above(const struct copy_options *o, struct copy_source *s,
			       const struct tree_entry *e, const struct copy_file *top)
{
	char why[PATH_MAX + 128];

	if (e->mode & S_ISVTX ? !owner_trusted(e->uid) : others_can_write(e))
		source_refuse_unsafe(o, s, e->key,
				     "users other than root can write to this parent of the shared "
				     "files: change its owner or mode");
	if (!top || !(top->mode & S_IRWXO) || e->mode & S_IXOTH)
		return;
	snprintf(why, sizeof(why),
		 "only this directory hides the shared files, so all users could read %s: run "
		 "chmod o= on its shared file",
		 top->path);
	source_refuse(o, s, e->key, why);
}

/* Fetches the attributes of a directory above NAME, and checks it. A missing one is no error. */
static int source_check_parent(struct ctl *ctl, const struct copy_options *o, struct copy_source *s,
			       struct span key)
{
	const struct rpc_request r = {
		.type = REQUEST_TREE, .key = key, .rev = s->revision, .flags = REQUEST_KEYS_ONLY};
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = ctl_call(ctl, &call, &r);
	struct reader page = reader_over(call.response.text.data, call.response.text.size);
	struct tree_entry e;

	if (status == CTL_DONE && (page.size > 0 || s->files.count > 0)) {
		tree_entry_decode(&page, &e);
		if (page.failed || e.key.size != key.size || e.source != TREE_DIGESTS)
			source_refuse_unsafe(o, s, key, "the node did not list this directory");
		else if ((status = ids_localize(ctl, &e)) == CTL_DONE)
			for (const char *const *top = o->paths; *top; top++)
				source_check_above(o, s, &e, copy_files_find(&s->files, *top));
	}
	client_call_done(&call);
	return status;
}

/* Checks each directory from the top of the mount down to the PATHs. */
static int source_check_parents(struct ctl *ctl, const struct copy_options *o,
				struct copy_source *s)
{
	char key[COPY_KEY_BYTES];
	int status = CTL_DONE;

	for (size_t i = 0; o->name[i] && status == CTL_DONE && !s->unsafe; i++)
		if (i == 0 || o->name[i] == '/')
			status = source_check_parent(ctl, o, s, (struct span){o->name, i});
	for (const char *const *top = o->paths; *top; top++) {
		copy_key(o, *top, NULL, key);
		for (size_t i = strlen(o->name); key[i]; i++) {
			const struct listing_item *above =
				key[i] == '/' ? listing_find(&s->listing, (struct span){key, i})
					      : NULL;
			if (above && !S_ISDIR(above->entry.mode))
				source_refuse_unsafe(
					o, s, above->entry.key,
					"a copy of several paths needs a directory here");
			else if (above)
				source_check_above(o, s, &above->entry,
						   copy_files_find(&s->files, *top));
		}
	}
	return status;
}

/* Reads the record of owners (owners.h) into s->owners, if the copy has one. */
static int source_read_owners(struct ctl *ctl, const struct copy_options *o, struct copy_source *s)
{
	char key[COPY_KEY_BYTES];
	struct writer text = {0};
	int status = CTL_DONE;

	snprintf(key, sizeof(key), "%s/" COPY_OWNERS, o->name);
	const struct listing_item *record = listing_find(&s->listing, span_of_string(key));
	if (!record)
		return CTL_DONE;
	if (!S_ISREG(record->entry.mode) || others_can_write(&record->entry))
		source_refuse_unsafe(
			o, s, span_of_string(key),
			"the record of owners must be a file that only root can write");
	else if ((status = diff_download(ctl, span_of_string(key), s->revision, &text)) ==
			 CTL_DONE &&
		 !copy_owners_decode(&s->owners, writer_span(&text, 0, text.size)))
		source_refuse_unsafe(o, s, span_of_string(key),
				     "each line must be /NAME USER:GROUP: correct the file, or "
				     "undo its last change");
	writer_free(&text);
	return status;
}

struct span copy_source_owner(const struct copy_source *s, struct span key)
{
	const struct listing_item *item = listing_find(&s->listing, key);

	if (!item && s->beside.count > 0)
		item = listing_find(&s->beside, key);
	if (!item || item->entry.owner.size == 0)
		return copy_owners_find(&s->owners, key);
	return tree_owner_is_name(item->entry.owner) ? item->entry.owner : (struct span){0};
}

/* Sets the owner of `f`, and refuses an unknown user or group. A variant has an owner of its own,
 * so that it can't affect the other machines. */
static void source_find_owner(const struct copy_options *o, struct copy_source *s, struct span key,
			      struct copy_file *f)
{
	const struct span owner = copy_source_owner(s, key);
	char why[256];

	if (copy_owners_resolve(&s->owners, owner, f))
		return;
	snprintf(why, sizeof(why),
		 "its owner is %.*s, but that user or group does not exist on this machine: "
		 "create it",
		 (int)owner.size, (const char *)owner.data);
	if (s->refusal[0])
		return;
	source_refuse(o, s, key, why);
	s->only_lacks_account = true;
}

/* Validates an entry, and adds it to s->files, or to `variants` if it is this node's variant.
 * Special files, excluded names and other nodes' variants are skipped. */
static void source_add(const struct copy_options *o, struct copy_source *s,
		       const struct tree_entry *e, struct copy_files *variants)
{
	char path[COPY_KEY_BYTES];
	const char *node;

	if (!command_key_valid(e->key)) {
		source_refuse_unsafe(o, s, span_of_string(o->name),
				     "the node listed an invalid name");
		return;
	}
	if ((!S_ISDIR(e->mode) && !copy_has_content(e->mode)) ||
	    !copy_path_of_key(o, e->key, path, &node) || copy_excludes(o, path))
		return;
	if (others_can_write(e))
		source_refuse(o, s, e->key,
			      "users other than root can write to it: change its owner or mode");
	if (node && S_ISDIR(e->mode))
		source_refuse(o, s, e->key,
			      "a directory can't be a variant: make variants of its files");
	if (strlen(path) >= PATH_MAX)
		source_refuse(o, s, e->key, "its local path would be too long: rename it");
	/* Without its suffix, a variant such as "..##n1" would leave the copy. */
	if ((node && strcmp(node, s->node) != 0) || strlen(path) >= PATH_MAX ||
	    !command_key_valid(span_of_string(path + 1)))
		return;
	struct copy_file *f = copy_files_add(node ? variants : &s->files, path, NULL);
	f->mode = copy_mode(e->mode);
	f->uid = f->gid = COPY_UNKNOWN_ID;
	f->variant = node != NULL;
	f->size = e->size;
	if (!S_ISDIR(e->mode))
		memcpy(f->digest, e->data.data, sizeof(f->digest));
}

/* Fills s->files from the listing, with this node's variants in place of the common files. */
static void source_select(const struct copy_options *o, struct copy_source *s)
{
	struct copy_files variants = {0};
	char key[COPY_KEY_BYTES];

	for (size_t i = 0; i < s->listing.count; i++)
		source_add(o, s, &s->listing.items[i].entry, &variants);
	if (s->beside.count > 0)
		source_add(o, s, &s->beside.items[0].entry, &variants);
	copy_files_sort(&s->files);
	copy_files_sort(&variants);
	for (size_t i = 0; i < variants.count; i++) {
		const struct copy_file *f = copy_files_find(&s->files, variants.items[i].path);
		if (copy_file_is_directory(f))
			source_refuse(
				o, s, copy_source_key(o, s, f, key),
				"a directory can't have a variant: make variants of its files");
	}
	copy_files_update(&s->files, &variants);
	copy_files_free(&variants);
	for (size_t i = 0; i < s->files.count; i++)
		source_find_owner(o, s, copy_source_key(o, s, &s->files.items[i], key),
				  &s->files.items[i]);
}

struct span copy_source_key(const struct copy_options *o, const struct copy_source *s,
			    const struct copy_file *f, char out[COPY_KEY_BYTES])
{
	return span_of_string(copy_key(o, f->path, f->variant ? s->node : NULL, out));
}

bool copy_source_describe_change(struct ctl *ctl, const struct copy *c, const struct copy_source *s,
				 const char *path, char out[CHANGES_DESCRIPTION_BYTES])
{
	const struct copy_file *now = copy_files_find(&s->files, path);
	const struct copy_file *was = copy_files_find(&c->base, path);
	const bool variant = (now && now->variant) || (was && was->variant);
	char key[COPY_KEY_BYTES];

	copy_key(&c->options, path, variant ? s->node : NULL, key);
	return changes_describe_last(ctl, span_of_string(key), s->revision, out);
}

/* Returns the first PATH that the cluster lacks, or NULL. */
const char *copy_source_missing(const struct copy_options *o, const struct copy_source *s)
{
	const char *const *top = o->paths;

	while (*top && copy_files_find(&s->files, *top))
		top++;
	return *top;
}

int copy_source_fetch(struct ctl *ctl, const struct copy_options *o, uint64_t revision,
		      struct copy_source *out)
{
	char paths[PATHS_TEXT_BYTES], key[COPY_KEY_BYTES];
	const char *slash = strrchr(o->name, '/');
	const struct span whole = span_of_string(o->name),
			  parent = {o->name, slash ? (size_t)(slash - o->name) : 0};

	*out = (struct copy_source){.owners.name_size = whole.size};
	int status = listing_fetch(ctl, whole, revision, 0, &out->listing);
	/* List first, so that files restored from a backup never get the old cluster's ID. */
	if (status != CTL_DONE || (status = source_ask_node(ctl, o, out, paths)) != CTL_DONE)
		return status;
	out->revision = out->listing.revision;
	const bool directory = o->paths[1] || (out->listing.count > 0 &&
					       S_ISDIR(out->listing.items[0].entry.mode));
	const struct span variant = span_of_string(copy_key(o, o->paths[0], out->node, key));
	/* A mirror (a read-only node) may replicate only some paths. */
	if (out->mirror && !mirror_has(paths, directory ? whole : parent))
		source_refuse_unsafe(
			o, out, whole,
			directory ? "this mirror has only a part of it: check the mirror's --only "
				    "paths"
				  : "it is missing, or this mirror lacks its directory, which "
				    "holds the variants: check the mirror's --only paths");
	else if (!directory && command_key_valid(variant))
		status = listing_fetch(ctl, variant, out->revision, 0, &out->beside);
	if (status == CTL_DONE && (status = source_read_owners(ctl, o, out)) == CTL_DONE)
		source_select(o, out);
	return status == CTL_DONE ? source_check_parents(ctl, o, out) : status;
}

/* Like copy_source_fetch, but first settles a publish with an unknown outcome (`in_doubt`): cancels
 * it, and records the edits that have arrived as this machine's own (`base`, `sent`). */
int copy_source_fetch_settled(struct ctl *ctl, struct copy *c, uint64_t revision,
			      struct copy_source *out)
{
	struct copy_files arrived = {0};

	if (c->in_doubt.count == 0 || !c->locked)
		return copy_source_fetch(ctl, &c->options, revision, out);
	*out = (struct copy_source){0};
	int status = publish_cancel(ctl, c->in_doubt_lease, c->in_doubt_confirms);
	if (status != CTL_DONE ||
	    (status = copy_source_fetch(ctl, &c->options, 0, out)) != CTL_DONE)
		return status;
	for (size_t i = 0; i < c->in_doubt.count && c->origin == out->origin; i++) {
		const struct copy_file *edit = &c->in_doubt.items[i];
		const struct copy_file *there = copy_files_find(&out->files, edit->path);
		/* An unrecorded owner matches any other, so a chown needs the second comparison. */
		if (copy_file_same(there, edit) &&
		    !copy_file_same(there, copy_files_find(&c->base, edit->path)))
			copy_files_add(&arrived, edit->path, edit);
	}
	copy_files_update(&c->base, &arrived);
	copy_files_merge(&c->sent, &arrived);
	copy_files_free(&arrived);
	/* If the state can't be saved, the next fetch settles the publish again. */
	copy_clear_in_doubt(c);
	return CTL_DONE;
}

/* Returns true if `f` can take its owner from `from`, which may be NULL. */
static bool has_owner_for(const struct copy_file *f, const struct copy_file *from)
{
	return from && from->uid != COPY_UNKNOWN_ID && (from->mode & S_IFMT) == (f->mode & S_IFMT);
}

/* Gives `f` the owner of its local parent directory, if that exists. */
static void take_local_parents_owner(struct copy_file *f)
{
	const int dir = copy_local_parent(f->path, NULL);
	struct stat st;

	if (dir < 0)
		return;
	if (fstat(dir, &st) == 0) {
		f->uid = st.st_uid;
		f->gid = st.st_gid;
	}
	close(dir);
}

/* Lists the local files in `local`, and chooses an owner for each shared file that has none: the
 * one at the last sync (`base`), or else the local file's, or else its directory's. */
int copy_source_compare(const struct copy *c, struct copy_source *s, struct copy_files *local,
			struct error *why)
{
	const int error = copy_local_scan(&c->options, &s->files, local, why);

	for (size_t i = 0; i < s->files.count && !error; i++) {
		struct copy_file *f = &s->files.items[i];
		const struct copy_file *base = copy_files_find(&c->base, f->path);
		const struct copy_file *here = copy_files_find(local, f->path), *from = base;
		if (f->uid != COPY_UNKNOWN_ID)
			continue;
		/* A user must not come to own a new shared file by creating its name first. */
		if (!has_owner_for(f, from))
			from = base || !c->origin || copy_file_same_content(f, here) ? here : NULL;
		if (!has_owner_for(f, from))
			from = copy_files_parent(&s->files, f->path);
		if (from) {
			f->uid = from->uid;
			f->gid = from->gid;
		} else {
			take_local_parents_owner(f);
		}
	}
	return error;
}

void copy_source_free(struct copy_source *s)
{
	copy_files_free(&s->files);
	listing_free(&s->listing);
	listing_free(&s->beside);
	copy_owners_free(&s->owners);
	*s = (struct copy_source){0};
}
