/* Verifies a mirror's store, by comparing each file's checksum with the upstream's. */
#include "ext/mirror/follow/check.h"

#include "ext/mirror/feed/item.h"

#include <errno.h>

void check_begin(struct check *c, struct mvcc *m, uint64_t revision)
{
	struct mvcc_stats stats;

	mvcc_stats(m, &stats);
	/* mvcc_stats does not count the root directory, but the upstream sends it. */
	*c = (struct check){.revision = revision, .keys_left = stats.keys + 1};
}

/* Compares one file with the upstream's checksum. Returns FEED_DATA_MISMATCH if it differs or is
 * unreadable, or if the upstream lists more keys than exist here. -ENODATA means the revision was
 * compacted. */
static int check_file(struct check *c, struct mvcc *m, const struct mirror_paths *paths,
		      const struct item *i)
{
	struct writer scratch = {0};
	struct record own = {0};
	uint32_t digest = 0;
	int error = mvcc_get(m, i->record.key, c->revision, &own);

	if (!error) {
		const struct record view = item_view(paths, &own, &scratch);
		error = item_digest(m, &view, DIGEST_VERIFY_BLOCKS, &digest);
	}
	record_done(&own);
	writer_free(&scratch);
	if (error == -ENODATA)
		return error;
	return error || digest != i->digest || c->keys_left-- == 0 ? FEED_DATA_MISMATCH : 0;
}

/* Compares the files of one answer. After the last (`more` is false), no key may be left over. */
int check_add(struct check *c, struct mvcc *m, const struct mirror_paths *paths, struct span items,
	      bool more)
{
	struct reader in = reader_over(items.data, items.size);
	int error = 0;

	for (struct item i; !error && reader_left(&in) > 0;) {
		if (!item_decode(&in, paths, &i) || (i.type != ITEM_RECORD && i.type != ITEM_SAME))
			return -EPROTO;
		error = check_file(c, m, paths, &i);
	}
	if (!more) /* All blocks were read, so shrink the resident set. */
		mvcc_release_pages(m);
	return !error && !more && c->keys_left > 0 ? FEED_DATA_MISMATCH : error;
}
