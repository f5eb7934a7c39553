/* Keeps owners that `publish` would change, or warns of them. `shared` is the cluster's listing. */
#include "cmd/tallyctl/tree/owners.h"

#include "base/alloc.h"

#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#define ACCOUNT_BYTES 64

enum account_kind { ACCOUNT_OWNER, ACCOUNT_GROUP, ACCOUNT_KINDS };

static const char *const kind_names[ACCOUNT_KINDS] = {"owner", "group"};

static uint32_t account_id(const struct listing_item *item, enum account_kind kind)
{
	return kind == ACCOUNT_GROUP ? item->entry.gid : item->entry.uid;
}

/* Returns `out` with the owner or group of a file, as "NAME (ID)". */
static const char *account_text(const struct listing_item *item, enum account_kind kind,
				char out[ACCOUNT_BYTES])
{
	const uint32_t id = account_id(item, kind);
	const struct group *group = kind == ACCOUNT_GROUP ? getgrgid(id) : NULL;
	const struct passwd *user = kind == ACCOUNT_OWNER ? getpwuid(id) : NULL;

	snprintf(out, ACCOUNT_BYTES, "%.40s (%u)",
		 group  ? group->gr_name
		 : user ? user->pw_name
			: "no name",
		 id);
	return out;
}

/* Returns a malloc'd flag per item: is it a leased file? l->marked lists directories too. */
static bool *owners_find_leased(const struct listing *l)
{
	struct reader keys = reader_over(l->marked.data, l->marked.size);
	bool *leased = xcalloc(l->count + 1, sizeof(*leased));

	while (reader_left(&keys) > 0) {
		const struct listing_item *item =
			listing_find(l, reader_bytes(&keys, MVCC_KEY_MAX));
		if (item)
			leased[item - l->items] = !S_ISDIR(item->entry.mode);
	}
	return leased;
}

/* Warns if a publish changes the owner or the group (`kind`) of any file, and returns true if so.
 * Files with leases don't count, because a publish leaves them alone. */
static bool owners_warn_of(const struct listing *local, const struct listing *shared,
			   enum account_kind kind)
{
	char before[ACCOUNT_BYTES], after[ACCOUNT_BYTES], more[64] = "";
	const struct listing_item *first = NULL;
	bool *leased = owners_find_leased(shared);
	size_t count = 0;

	for (size_t n = 0; n < shared->count; n++) {
		const struct listing_item *there = &shared->items[n];
		const struct listing_item *here = listing_find(local, there->entry.key);

		if (!here || leased[n] || account_id(here, kind) == account_id(there, kind))
			continue;
		if (count++ == 0)
			first = there;
	}
	free(leased);
	if (!first)
		return false;
	const struct span key =
		first->entry.key.size > 0 ? first->entry.key : (struct span){"/", 1};
	if (count > 1)
		snprintf(more, sizeof(more), ", and likewise for %zu more", count - 1);
	ctl_message("warning: the %s of %.*s changes from %s to %s%s; to set it, use --chown "
		    "USER:GROUP",
		    kind_names[kind], (int)MIN(key.size, 256), (const char *)key.data,
		    account_text(first, kind, before),
		    account_text(listing_find(local, first->entry.key), kind, after), more);
	return true;
}

/* Returns an entry with the owner and group that all existing names of a local file have, or NULL.
 * `first` is the first of its hard links. */
static const struct tree_entry *owners_find_common(const struct listing_item *first,
						   const struct listing *shared)
{
	const struct tree_entry *common = NULL;

	for (const struct listing_item *name = first; name; name = name->next) {
		const struct listing_item *there = listing_find(shared, name->entry.key);
		if (there && common &&
		    (there->entry.uid != common->uid || there->entry.gid != common->gid))
			return NULL;
		common = there ? &there->entry : common;
	}
	return common;
}

void owners_keep_shared(struct listing *local, const struct listing *shared)
{
	const struct tree_entry caller = {.uid = geteuid(), .gid = getegid()};

	for (struct listing_item *item = local->items; item < local->items + local->count; item++) {
		const struct tree_entry *from = item == item->first
							? owners_find_common(item, shared)
							: &item->first->entry;
		item->entry.uid = (from ? from : &caller)->uid;
		item->entry.gid = (from ? from : &caller)->gid;
		item->entry.mode &= ~(uint32_t)(S_ISUID | S_ISGID);
	}
}

void owners_warn_changed(const struct listing *local, const struct listing *shared, bool groups)
{
	if (!owners_warn_of(local, shared, ACCOUNT_OWNER) && groups)
		owners_warn_of(local, shared, ACCOUNT_GROUP);
}
