/* Reads the shared files of a copy from the node. It never touches the mount. */
#include "cmd/tallyctl/copy/source.h"

#include "base/alloc.h"
#include "base/crc32c.h"
#include "base/escape.h"
#include "cmd/tallyctl/locate/mount_table.h"
#include "store/machine/command/command.h"
#include "store/mirroring/feed/paths.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#define PATHS_TEXT_BYTES (4 * MIRROR_PATHS_BYTES + 1)

static void source_refuse(const struct copy *c, struct copy_source *s, const char *name,
			  const char *why)
{
	if (!s->refusal[0])
		snprintf(s->refusal, sizeof(s->refusal), "%.150s%.200s: %s", c->options.shared,
			 name, why);
}

static int source_ask_node(struct ctl *ctl, const struct copy *c, struct copy_source *s,
			   char paths[PATHS_TEXT_BYTES])
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	int status = ctl_call(ctl, &call, &(struct rpc_request){.type = REQUEST_STATUS});
	const struct span text = call.response.text;

	ctl_status_field(text, "name", s->node, sizeof(s->node));
	ctl_status_field(text, "paths", paths, PATHS_TEXT_BYTES);
	s->mirror = ctl_status_is_mirror(text);
	s->origin = ctl_status_cluster_id(text) ^
		    (uint64_t)crc32c(0, s->node, strlen(s->node)) << 32 ^
		    crc32c(0, c->options.key, strlen(c->options.key));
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
		has = tree_has((struct span){path, strlen(path)},
			       (struct span){escaped.data, escaped.size});
	writer_free(&escaped);
	return has;
}

static bool has_xattrs(const struct tree_entry *e)
{
	uint8_t none[TREE_DIGEST_BYTES];

	crypto_generichash(none, sizeof(none), NULL, 0, NULL, 0);
	return memcmp((const uint8_t *)e->data.data + TREE_DIGEST_BYTES, none, sizeof(none)) != 0;
}

/* With an ACL, the group's bits are its mask. A listing does not tell an ACL from other xattrs. */
static bool others_can_write(const struct tree_entry *e, const struct override *owner)
{
	const bool own_group =
		e->gid == 0 || e->gid == getegid() || (owner->has_gid && e->gid == owner->gid);

	if (!owner_trusted(e->uid))
		return true;
	return !S_ISLNK(e->mode) &&
	       (e->mode & S_IWOTH || (e->mode & S_IWGRP && (!own_group || has_xattrs(e))));
}

/* Refuses if a user can replace names in the directory `key`, which lies above SHARED. */
static int source_check_parent(struct ctl *ctl, const struct copy *c, struct copy_source *s,
			       struct span key)
{
	const struct rpc_request r = {
		.type = REQUEST_TREE, .key = key, .rev = s->revision, .flags = REQUEST_KEYS_ONLY};
	struct client_call call = {.endpoint = CLIENT_ANY};
	const int status = ctl_call(ctl, &call, &r);
	struct reader page = reader_over(call.response.text.data, call.response.text.size);
	struct tree_entry e;

	if (status == CTL_DONE) {
		tree_entry_decode(&page, &e);
		if (page.failed || e.key.size != key.size || e.source != TREE_DIGESTS)
			source_refuse(c, s, "", "the node has not listed a directory above it");
		else if (e.mode & S_ISVTX ? !owner_trusted(e.uid)
					  : others_can_write(&e, &c->options.owner))
			snprintf(s->refusal, sizeof(s->refusal),
				 "%.150s: not only root can write the shared directory /%.*s above "
				 "it: change that, or allow it with --chown USER",
				 c->options.shared, (int)MIN(key.size, 200), c->options.key);
	}
	client_call_done(&call);
	return status;
}

/* Adds an entry to s->files, or to `variants` if it is this node's variant. */
static void source_add(const struct copy *c, struct copy_source *s, const struct tree_entry *e,
		       struct copy_files *variants)
{
	const struct copy_options *o = &c->options;
	const size_t skip = strlen(o->key);
	char name[MVCC_KEY_MAX + 2] = "/";

	if (e->key.size < skip || (e->key.size > 0 && !command_key_valid(e->key))) {
		source_refuse(c, s, "", "the node has listed an invalid name");
		return;
	}
	snprintf(name + (skip == 0 && e->key.size > 0), MVCC_KEY_MAX + 1, "%.*s",
		 (int)(e->key.size - skip),
		 e->key.size > 0 ? (const char *)e->key.data + skip : "");
	if ((!S_ISDIR(e->mode) && !copy_has_content(e->mode)) ||
	    (name[0] == '/' && copy_excludes(o->excludes, name)))
		return;
	if (!o->owner.has_uid && others_can_write(e, &o->owner))
		source_refuse(
			c, s, name,
			"not only root can write it: change that, or allow it with --chown USER");
	char *mark = strstr(name, COPY_VARIANT);
	if (mark && S_ISDIR(e->mode))
		source_refuse(c, s, name,
			      "a directory can't be a variant: make variants of its files");
	if (mark && strcmp(mark + strlen(COPY_VARIANT), s->node) != 0)
		return;
	if (mark)
		*mark = '\0';
	/* Without its suffix, a variant such as "..##n1" would leave the copy. */
	if (name[0] &&
	    (name[0] != '/' || !command_key_valid((struct span){name + 1, strlen(name + 1)})))
		return;
	struct copy_file *f = copy_files_add(mark ? variants : &s->files, name, NULL);
	f->mode = copy_mode(e->mode);
	f->uid = f->gid = COPY_SAME_ID;
	f->variant = mark != NULL;
	if (!S_ISDIR(e->mode))
		memcpy(f->digest, e->data.data, sizeof(f->digest));
}

static void source_select(const struct copy *c, struct copy_source *s, const struct listing *beside)
{
	struct copy_files variants = {0};

	for (size_t i = 0; i < s->listing.count; i++)
		source_add(c, s, &s->listing.items[i].entry, &variants);
	if (beside->count > 0)
		source_add(c, s, &beside->items[0].entry, &variants);
	copy_files_sort(&variants);
	for (size_t i = 0; i < variants.count; i++) {
		const struct copy_file *f = copy_files_find(&s->files, variants.items[i].name);
		if (f && S_ISDIR(f->mode))
			source_refuse(
				c, s, f->name,
				"a directory can have no variant: make variants of its files");
	}
	if (variants.count > 0)
		copy_files_update(&s->files, &variants);
	copy_files_free(&variants);
}

static char *source_key(const struct copy *c, const char *name, const char *node)
{
	char *key;

	alloc_check(asprintf(&key, "%s%s%s%s", c->options.key,
			     name + (name[0] && !c->options.key[0]), node ? COPY_VARIANT : "",
			     node ? node : "") >= 0);
	return key;
}

char *copy_source_key(const struct copy *c, const struct copy_source *s, const char *name)
{
	const struct copy_file *f = copy_files_find(&s->files, name);

	return source_key(c, name, f && f->variant ? s->node : NULL);
}

int copy_source_fetch(struct ctl *ctl, const struct copy *c, uint64_t revision,
		      struct copy_source *out)
{
	char paths[PATHS_TEXT_BYTES];
	const char *key = c->options.key, *slash = strrchr(key, '/');
	const struct span whole = {key, strlen(key)},
			  parent = {key, slash ? (size_t)(slash - key) : 0};
	struct listing beside = {0};

	*out = (struct copy_source){0};
	int status = listing_fetch(ctl, whole, revision, 0, &out->listing);
	/* The status comes second, so that restored files never get the old cluster's ID. */
	if (status != CTL_DONE || (status = source_ask_node(ctl, c, out, paths)) != CTL_DONE)
		return status;
	out->revision = out->listing.revision;
	const bool directory = out->listing.count > 0 && S_ISDIR(out->listing.items[0].entry.mode);
	if (out->mirror && !mirror_has(paths, directory ? whole : parent)) {
		source_refuse(c, out, "",
			      directory ? "this mirror has only a part of it: see its --only"
					: "it is missing, or this mirror lacks its directory, "
					  "where variants lie: see its --only");
	} else if (!directory) {
		char *variant = source_key(c, "", out->node);
		const struct span own = {variant, strlen(variant)};
		if (command_key_valid(own))
			status = listing_fetch(ctl, own, out->revision, 0, &beside);
		free(variant);
	}
	if (status == CTL_DONE)
		source_select(c, out, &beside);
	listing_free(&beside);
	if (c->options.owner.has_uid || out->files.count == 0)
		return status;
	for (size_t i = 0; key[i] && status == CTL_DONE && !out->refusal[0]; i++)
		if (i == 0 || key[i] == '/')
			status = source_check_parent(ctl, c, out, (struct span){key, i});
	return status;
}

void copy_source_free(struct copy_source *s)
{
	copy_files_free(&s->files);
	listing_free(&s->listing);
	*s = (struct copy_source){0};
}
