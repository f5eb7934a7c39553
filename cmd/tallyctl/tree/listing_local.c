/* Makes the listing of a local directory for `tallyctl publish`, and reads its files again. */
#include "cmd/tallyctl/tree/listing.h"

#include "base/assertion.h"
#include "cmd/lib/option_list.h"
#include "cmd/lib/quantity.h"
#include "cmd/tallyctl/tree/local_walk.h"
#include "store/health/report.h"

#include <errno.h>
#include <sodium.h>
#include <string.h>
#include <unistd.h>

/* Smaller files are hashed quickly, so the node's own check is early enough for them. */
#define CHECKED_BYTES_MIN (16u << 20)

_Static_assert(MVCC_KEY_MAX + 1 == PATH_MAX, "a walk refuses exactly the keys that are too long");

/* Converts a key into a path relative to the local directory. */
static void local_path(const struct local_tree *tree, struct span key, char out[PATH_MAX])
{
	size_t skip = tree->path.size + (tree->path.size > 0 && key.size > tree->path.size);

	*(char *)mempcpy(out, (const char *)key.data + skip, key.size - skip) = '\0';
}

static int local_refuse(const struct local_tree *tree, struct span key, const char *why)
{
	char path[PATH_MAX];

	local_path(tree, key, path);
	return ctl_refuse("%.200s/%.300s: %s; nothing was published", tree->name, path, why);
}

/* Prints a negative errno, and returns an exit status. Other results already are exit statuses. */
static int local_status(const struct local_tree *tree, struct span key, int result)
{
	if (result == -ESTALE)
		return local_refuse(tree, key, "it changed while it was being read");
	if (result == -ENAMETOOLONG)
		return local_refuse(tree, key, "a path in it would be longer than 4095 bytes");
	return result < 0 ? local_refuse(tree, key, strerror(-result)) : result;
}

int listing_read(const struct local_tree *tree, const struct tree_entry *e,
		 int (*fn)(void *ctx, struct span block), void *ctx)
{
	uint8_t digest[TREE_DIGEST_BYTES];
	char path[PATH_MAX];
	struct stat st;

	local_path(tree, e->key, path);
	const int fd = local_file_open_as(tree->fd, path, e->mode & S_IFMT, &st);
	if (fd < 0)
		return local_status(tree, e->key, fd);
	int result = local_file_digest(fd, e->mode, e->size, digest, fn, ctx);
	close(fd);
	if (result == 0 && memcmp(digest, e->data.data, TREE_DIGEST_BYTES) != 0)
		result = -ESTALE;
	return local_status(tree, e->key, result);
}

/* Returns an ID that all hard links to a file share, or 0 for a file with one link. It is unique
 * within one device; the multiplier (Fibonacci hashing) makes clashes between devices unlikely. */
static uint64_t local_file_number(const struct stat *st)
{
	return st->st_nlink > 1 && !S_ISDIR(st->st_mode)
		       ? st->st_ino ^ (st->st_dev + 1) * UINT64_C(0x9e3779b97f4a7c15)
		       : 0;
}

/* Refuses a file above the node's max_file=, unless the cluster already has one of this size
 * there. */
static int local_check_size(const struct local_tree *tree, const struct tree_entry *e)
{
	struct overview v;
	struct listing shared = {0};
	char text[PATH_MAX], why[128];
	uint64_t limit;

	if (!ctl_overview(tree->ctl, &v) ||
	    !option_list_get(overview_self(&v)->report.options, "max_file", text) ||
	    quantity_size(text, &limit) != 0 || e->size <= limit)
		return CTL_DONE;
	int status = listing_fetch_now(tree->ctl, e->key, &shared);
	snprintf(why, sizeof(why),
		 "larger than max_file=%.32s: use --exclude, or raise that option", text);
	if (status == CTL_DONE && (shared.count == 0 || shared.items[0].entry.size != e->size))
		status = local_refuse(tree, e->key, why);
	listing_free(&shared);
	return status;
}

/* Adds one file to the listing. Its ACL is not copied, so its mode may be narrowed. */
static int local_add(void *ctx, const char *key, int fd, const struct stat *st)
{
	struct listing *out = ctx;
	uint8_t digests[2 * TREE_DIGEST_BYTES] = {0};
	const struct tree_entry e = {
		.key = span_of_string(key),
		.mode = local_file_mode_without_acl(fd, st->st_mode),
		.uid = st->st_uid,
		.gid = st->st_gid,
		.source = TREE_DIGESTS,
		.file = local_file_number(st),
		.rdev = S_ISCHR(st->st_mode) || S_ISBLK(st->st_mode) ? st->st_rdev : 0,
		.size = S_ISREG(st->st_mode) || S_ISLNK(st->st_mode) ? (uint64_t)st->st_size : 0,
		.mtime_ns = (int64_t)((uint64_t)st->st_mtim.tv_sec * 1000000000 +
				      (uint64_t)st->st_mtim.tv_nsec),
		.data = {digests, sizeof(digests)}};

	if (ctl_key_reserved(e.key))
		return local_refuse(out->tree, e.key,
				    "a name reserved for revision and control paths: rename it, or "
				    "use --exclude");
	const int status = out->tree->ctl && e.size > CHECKED_BYTES_MIN
				   ? local_check_size(out->tree, &e)
				   : CTL_DONE;
	if (status != CTL_DONE)
		return status;
	const int error = local_file_digest(fd, e.mode, e.size, digests, NULL, NULL);
	tree_entry_encode(&out->bytes, &e);
	return error;
}

static bool local_is_excluded(void *ctx, const char *name)
{
	const struct listing *out = ctx;

	return ctl_name_matches(out->tree->excludes, name);
}

int listing_scan(const struct local_tree *tree, struct listing *out)
{
	struct local_walk walk = {.skips = local_is_excluded, .visit = local_add, .ctx = out};

	if (sodium_init() < 0)
		abort_because("cannot initialize libsodium");
	out->tree = tree;
	span_copy(walk.path, tree->path);
	const int result = local_walk(&walk, tree->fd, ".");
	if (result != 0)
		return local_status(tree, span_of_string(walk.path), result);
	return listing_index(out);
}

/* Sets `left` (leave alone) for the excluded names, for all below them, and for the directories
 * above them that `local` lacks. COPY_OWNERS alone keeps no directory: adopted copies ignore a
 * missing directory, but would follow an empty one. The first item is the published path, which is
 * never excluded. */
static void mark_excluded(struct listing *local, struct listing *shared)
{
	char path[PATH_MAX];

	for (size_t i = 1; i < shared->count; i++) {
		struct listing_item *item = &shared->items[i], *up = listing_parent(shared, item);
		local_path(local->tree, item->entry.key, path);
		item->left = (up && up->left) || (local_is_excluded(local, basename(path)) &&
						  strcmp(basename(path), COPY_OWNERS) != 0);
	}
	for (size_t i = shared->count; i-- > 1;) {
		struct listing_item *item = &shared->items[i], *up = listing_parent(shared, item);
		if (up && item->left && !listing_parent(local, item))
			up->left = true;
	}
}

/* Adds the excluded keys of `shared` to `local`, so that a publish does not delete them. */
int listing_keep_excluded(struct listing *local, struct listing *shared)
{
	struct listing all = {.tree = local->tree};
	char path[PATH_MAX];
	int status = CTL_DONE;

	mark_excluded(local, shared);
	for (size_t i = 1; i < shared->count && status == CTL_DONE; i++) {
		struct listing_item *item = &shared->items[i], *up = listing_parent(shared, item);
		const struct listing_item *here = listing_parent(local, item);
		local_path(local->tree, item->entry.key, path);
		item->left |=
			strcmp(basename(path), COPY_OWNERS) == 0 && (here || (up && up->left));
		if (item->left && here && !S_ISDIR(here->entry.mode))
			status = local_refuse(
				local->tree, here->entry.key,
				"the shared directory of this name has excluded files: "
				"delete them first");
		else if (item->left)
			tree_entry_encode(&all.bytes, &item->entry);
	}
	for (size_t i = 0; i < local->count; i++)
		tree_entry_encode(&all.bytes, &local->items[i].entry);
	listing_free(local);
	*local = all;
	return status == CTL_DONE ? listing_index(local) : status;
}
