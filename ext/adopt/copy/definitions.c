/* Reads the files in DEFINITIONS_DIR, and replaces that directory with a conditional commit, which
 * is the only change of it that the store accepts. Each file is a definition: the options with
 * which members adopt one copy. A member that it lists should follow that copy. */
#include "ext/adopt/copy/definitions.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/random.h"
#include "cmd/tallyctl/tree/diff.h"
#include "cmd/tallyctl/tree/publish.h"
#include "store/command/definitions.h"
#include "store/protocol/address.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define KEY_BYTES (sizeof(DEFINITIONS_DIR) + COPY_ID_BYTES)
/* A commit that another machine has overtaken is repeated after a random pause. */
#define ATTEMPTS_MAX 30
#define PAUSE_MS_MAX 100

static struct span key_of(const char *id, char out[KEY_BYTES])
{
	snprintf(out, KEY_BYTES, DEFINITIONS_DIR "/%s", id);
	return span_of_string(out);
}

static struct definition *append(struct definitions *all)
{
	ARRAY_RESERVE(all->items, all->capacity, all->count + 1);
	all->items[all->count] = (struct definition){0};
	return &all->items[all->count++];
}

/* --- reading --- */

/* Copies the node's name, but only if it is a member that runs on this machine. */
static int fetch_member_name(struct ctl *ctl, char out[STORE_NAME_MAX])
{
	struct client_call call = {.endpoint = CLIENT_ANY};
	const int status = ctl_call(ctl, &call, &(struct rpc_request){.type = REQUEST_STATUS});

	if (address_is_local(ctl->options->endpoints) && !ctl_status_is_mirror(call.response.text))
		ctl_status_field(call.response.text, "name", out, STORE_NAME_MAX);
	client_call_done(&call);
	return status;
}

/* Returns true for a file that is no definition, because it has no stored owner. It dates from
 * before the directory was protected, so anybody may have made it. */
static bool is_foreign(const struct listing_item *item)
{
	return item->entry.owner.size == 0;
}

/* Downloads and parses the definition in `key`, and appends it to `all`. */
static int fetch_definition(struct ctl *ctl, struct span key, struct definitions *all)
{
	struct definition *d = append(all);
	const int status = diff_download(ctl, key, all->listing.revision, &d->text);

	snprintf(d->id, sizeof(d->id), "%.*s", (int)(key.size - sizeof(DEFINITIONS_DIR)),
		 (const char *)key.data + sizeof(DEFINITIONS_DIR));
	writer_u8(&d->text, '\0');
	definition_parse(d, all->member);
	return status;
}

int definitions_fetch(struct ctl *ctl, const char *name, struct definitions *all)
{
	char id[COPY_ID_BYTES], key[KEY_BYTES];
	const struct span path =
		name ? key_of(definition_id(name, id), key) : span_of_string(DEFINITIONS_DIR);

	definitions_free(all);
	int status = listing_fetch_now(ctl, path, &all->listing);
	if (status == CTL_DONE)
		status = fetch_member_name(ctl, all->member);
	all->writable = all->member[0] && all->listing.stores_owners;
	for (size_t i = 0; i < all->listing.count && status == CTL_DONE; i++) {
		const struct listing_item *item = &all->listing.items[i];
		if (S_ISREG(item->entry.mode) && !is_foreign(item))
			status = fetch_definition(ctl, item->entry.key, all);
	}
	return status;
}

void definitions_free(struct definitions *all)
{
	for (size_t i = 0; i < all->count; i++)
		definition_free(&all->items[i]);
	free(all->items);
	listing_free(&all->listing);
	*all = (struct definitions){0};
}

struct definition *definitions_find(const struct definitions *all, const char *name)
{
	char id[COPY_ID_BYTES];

	definition_id(name, id);
	for (size_t i = 0; i < all->count; i++)
		if (strcmp(all->items[i].id, id) == 0)
			return &all->items[i];
	return NULL;
}

/* Sets *out to the revision of a definition's last change, or 0. False means no answer. */
bool definitions_revision(struct ctl *ctl, const char *name, uint64_t *out)
{
	char id[COPY_ID_BYTES], key[KEY_BYTES];
	const struct rpc_request r = {.type = REQUEST_GET,
				      .flags = REQUEST_SERIAL | REQUEST_KEYS_ONLY,
				      .key = key_of(definition_id(name, id), key)};
	struct client_call call = {.endpoint = CLIENT_ANY};
	const bool answered = ctl_call_interruptible(ctl, &call, &r) == 0;

	*out = answered && call.response.kvs_count == 1 ? call.response.kvs[0].mod_revision : 0;
	client_call_done(&call);
	return answered;
}

/* --- writing --- */

struct definition *definitions_add(struct definitions *all, const struct copy_options *common)
{
	struct definition *d = append(all);

	definition_create(d, common);
	return d;
}

/* Supplies the text of a definition to publish_if_unchanged, without its NUL. */
static int read_content(void *ctx, struct span key, struct writer *out)
{
	const struct definitions *all = ctx;
	char other[KEY_BYTES];

	for (const struct definition *d = all->items; d < all->items + all->count; d++)
		if (span_equal(key, key_of(d->id, other)))
			writer_raw(out, d->text.data, d->text.size - 1);
	return CTL_DONE;
}

/* Adds a file or directory that belongs to root to the listing that is to be committed. */
static void add_entry(struct listing *wanted, struct span key, uint32_t mode, struct span content)
{
	uint8_t digests[2 * TREE_DIGEST_BYTES] = {0};
	const struct tree_entry e = {.key = key,
				     .mode = mode,
				     .source = TREE_DIGESTS,
				     .size = content.size,
				     .mtime_ns = clock_wall_ns(),
				     .data = {digests, sizeof(digests)},
				     .owner = span_of_string("root:root")};

	crypto_generichash(digests, TREE_DIGEST_BYTES, content.data, content.size, NULL, 0);
	tree_entry_encode(&wanted->bytes, &e);
}

/* Lists the directory with all definitions. */
static int list_wanted(const struct definitions *all, struct listing *out)
{
	char key[KEY_BYTES];

	add_entry(out, span_of_string(DEFINITIONS_DIR), S_IFDIR | 0700, (struct span){0});
	for (const struct definition *d = all->items; d < all->items + all->count; d++)
		if (d->text.size > 0)
			add_entry(out, key_of(d->id, key), S_IFREG | 0600,
				  writer_span(&d->text, 0, d->text.size - 1));
	return listing_index(out);
}

static bool has_changes(const struct definitions *all, const struct listing *wanted)
{
	for (const struct definition *d = all->items; d < all->items + all->count; d++) {
		char key[KEY_BYTES];
		const struct listing_item *old = listing_find(&all->listing, key_of(d->id, key));
		const struct listing_item *new = listing_find(wanted, key_of(d->id, key));
		if (!old || !new || is_foreign(old) || !listing_same_content(old, new))
			return true;
	}
	return false;
}

/* Replaces the directory of definitions by `wanted`. Sets *stale if it has changed meanwhile. */
static int commit(struct ctl *ctl, struct definitions *all, const struct listing *wanted,
		  bool *stale)
{
	const struct publish_update update = {.path = span_of_string(DEFINITIONS_DIR),
					      .shared = &all->listing,
					      .wanted = wanted,
					      .lease = random_nonzero(),
					      .read = read_content,
					      .ctx = all};
	struct published result;
	const int status = publish_if_unchanged(ctl, &update, &result, stale);

	if (status != CTL_DONE || result.outcome.leased == 0)
		return status;
	return ctl_refuse("a key with a lease is in " DEFINITIONS_DIR ", which now holds the "
			  "definitions of copies: see tallyctl lease list, and revoke it");
}

/* Returns true if a user's older file or directory has the name, until the leader renames it. */
static bool awaits_rename(const struct definitions *all)
{
	const struct listing_item *top =
		listing_find(&all->listing, span_of_string(DEFINITIONS_DIR));

	return top && is_foreign(top);
}

/* Commits the edited definitions. */
static int save(struct ctl *ctl, struct definitions *all, bool *stale)
{
	struct listing wanted = {0};
	int status = list_wanted(all, &wanted);

	all->changed = status == CTL_DONE && has_changes(all, &wanted);
	if (all->changed && !ctl->options->dry_run) {
		*stale = awaits_rename(all);
		if (!*stale)
			status = commit(ctl, all, &wanted, stale);
	}
	listing_free(&wanted);
	return status;
}

/* Fetches all definitions, calls `edit`, and commits. Starts again if another commit came first. */
int definitions_update(struct ctl *ctl, const char *message, struct definitions *all,
		       int (*edit)(struct definitions *all, void *ctx), void *ctx)
{
	struct ctl_options options = *ctl->options;
	struct ctl with_message = *ctl;

	options.commit.message = span_of_string(message);
	with_message.options = &options;
	for (int i = 0; i < ATTEMPTS_MAX; i++) {
		bool stale = false;
		int status = definitions_fetch(ctl, NULL, all);
		if (status == CTL_DONE)
			status = edit(all, ctx);
		if (status == CTL_DONE && all->writable)
			status = save(&with_message, all, &stale);
		if (!stale)
			return status;
		ctl_pause((int64_t)(random_nonzero() % PAUSE_MS_MAX));
	}
	if (awaits_rename(all))
		return ctl_refuse(DEFINITIONS_DIR
				  " at the top of the mount holds older files, and is "
				  "renamed once all members run 0.10.0; repeat this command then");
	return ctl_refuse("the definitions of copies keep changing; `tallyctl log " DEFINITIONS_DIR
			  "` shows who writes them");
}

/* An `edit` for definitions_update: lists this member for the copy whose options are `ctx`. */
static int enlist(struct definitions *all, void *ctx)
{
	const struct copy_options *o = ctx;
	struct definition *d = definitions_find(all, o->name);

	if (!d)
		d = definitions_add(all, o);
	if (d->listed || d->wanted.problem[0])
		return CTL_DONE;
	definition_enlist(d, o);
	definition_encode(d, all->member);
	return CTL_DONE;
}

int definitions_enlist(struct ctl *ctl, const struct copy_options *o)
{
	struct definitions all = {0};
	const int status =
		definitions_update(ctl, "record an existing copy", &all, enlist, (void *)o);

	definitions_free(&all);
	return status;
}
