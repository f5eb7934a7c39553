/* Finds files of this machine's copies that are in sync, but probably not what their author meant.
 * It needs no quorum, and never touches the mount. */
#include "ext/adopt/copy/copies.h"
#include "ext/adopt/copy/source.h"
#include "ext/doctor/checks.h"
#include "cmd/tallyctl/locate/path_walk.h"
#include "ext/mirror/inventory/inventory.h"

#include <string.h>
#include <sys/stat.h>

/* Warns of a local link that leads into the mount, as `ln -s` with full paths there makes. */
static void check_link(struct findings *f, const struct mount_table *mounts, const char *path)
{
	char target[PATH_MAX];

	if (path_walk(mounts, path, 0, LINKS_LOCAL, target) < 0)
		return;
	const struct mount_entry *m = mount_table_find(mounts, target);
	if (!m || !m->tallyfs)
		return;
	findings_add(f, FINDING_WARNING, "copies",
		     "%s is a link into the mount, so it can't be read without a quorum", path);
	findings_remedy(f, "link to a local file instead of %s", target);
}

/* The members and mirrors. They are fetched only if there is a variant. */
struct machines {
	struct ctl *ctl;
	bool asked, known;
	struct inventory all;
};

/* Warns of a variant that no machine installs, such as conf##web1 for web1.example.org. */
static void check_variant_name(struct findings *f, struct machines *m, const struct copy_options *o,
			       struct span key)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	char path[COPY_KEY_BYTES], shown[COPY_KEY_BYTES];
	const char *node;

	if (!copy_path_of_key(o, key, path, &node) || !node || copy_excludes(o, path))
		return;
	if (!m->asked) /* A mirror does not know the other machines. */
		m->known = inventory_fetch(m->ctl, &call, &m->all) && !m->all.of_mirror;
	m->asked = true;
	client_call_done(&call);
	bool found = !m->known;
	for (unsigned i = 0; !found && i < m->all.overview.count; i++)
		found = strcmp(m->all.overview.members[i].who.name, node) == 0;
	for (size_t i = 0; !found && i < m->all.count; i++)
		found = strcmp(m->all.rows[i].sender.name, node) == 0;
	if (found)
		return;
	findings_add(f, FINDING_WARNING, "copies", "the variant %s matches no machine",
		     copy_shown_key(o, key, shown));
	findings_remedy(f, "delete it, or give it a node's whole name; this one's is %s",
			m->all.overview.node);
}

/* The variants of a single file are next to it, so its listing lacks them. */
static void check_variant_names(struct findings *f, struct machines *m,
				const struct copy_options *o, const struct listing *l)
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	char prefix[COPY_KEY_BYTES];
	const struct rpc_request beside = {
		.type = REQUEST_GET,
		.flags = REQUEST_PREFIX | REQUEST_KEYS_ONLY | REQUEST_SERIAL,
		.key = span_of_string(copy_key(o, o->paths[0], "", prefix))};

	for (size_t i = 0; i < l->count; i++)
		check_variant_name(f, m, o, l->items[i].entry.key);
	if (!o->paths[1] && ctl_call_quietly(m->ctl, &call, &beside) == 0)
		for (uint32_t i = 0; i < call.response.kvs_count; i++)
			check_variant_name(f, m, o, call.response.kvs[i].key);
	client_call_done(&call);
}

/* Warns of each variant (KEY##NODE, one node's own version) in `l` that is older than KEY. */
static void check_variants(struct findings *f, const struct copy_options *o,
			   const struct copy_source *s, const struct listing *l)
{
	char path[COPY_KEY_BYTES], key[COPY_KEY_BYTES];
	const char *node;

	for (size_t i = 0; i < l->count; i++) {
		const struct tree_entry *e = &l->items[i].entry;
		if (!copy_path_of_key(o, e->key, path, &node) || !node || copy_excludes(o, path))
			continue;
		const struct listing_item *common =
			listing_find(&s->listing, span_of_string(copy_key(o, path, NULL, key)));
		if (!common || common->entry.mtime_ns <= e->mtime_ns)
			continue;
		findings_add(f, FINDING_WARNING, "copies",
			     "the variant %s is older than its common file",
			     copy_shown_key(o, e->key, key));
		findings_remedy(f, "add the changes that %s needs to it, or `touch` it", node);
	}
}

static void check_source(struct findings *f, struct machines *m, const struct copy_options *o)
{
	struct mount_table mounts;
	struct copy_source s;

	mount_table_read(&mounts);
	if (copy_source_fetch(m->ctl, o, 0, &s) == CTL_DONE) {
		for (size_t i = 0; i < s.files.count; i++)
			if (S_ISLNK(s.files.items[i].mode))
				check_link(f, &mounts, s.files.items[i].path);
		check_variants(f, o, &s, &s.listing);
		check_variants(f, o, &s, &s.beside);
		check_variant_names(f, m, o, &s.listing);
	}
	copy_source_free(&s);
	mount_table_free(&mounts);
}

void check_copy_files(struct findings *f, const struct ctl *ctl, const struct node_config *config)
{
	struct ctl local = *ctl;
	struct machines machines = {.ctl = &local};
	struct copy_list all;

	local.serial = true;
	copy_list_read(&all);
	for (size_t i = 0; i < all.count; i++)
		if (!all.items[i].problem[0] && strcmp(all.items[i].node, config->data) == 0)
			check_source(f, &machines, &all.items[i]);
	copy_list_free(&all);
	inventory_done(&machines.all);
}
