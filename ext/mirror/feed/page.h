/* page.h: reads one answer's worth of items from the store, for a mirror with given paths.
 *
 * These functions alone decide what leaves a node through the feed. They check each key against the
 * paths as they add it, so even a forged cursor reveals nothing outside them. They keep no state,
 * and any thread may call them. They return 0, -ENODATA if the store lacks the history, or -EIO. */
#ifndef TALLY_EXT_MIRROR_FEED_PAGE_H
#define TALLY_EXT_MIRROR_FEED_PAGE_H

#include "ext/mirror/feed/deltas.h"
#include "ext/mirror/feed/message.h"
#include "store/command/paths.h"

/* The result of a call. A zeroed page is ready for use, and a page can be used again. */
struct page {
	/* The caller sets this before a call, to leave RECORD_DATABASE out of all records. */
	bool omits_database_flag;
	struct writer items;
	/* True if the page ends before what was asked for. */
	bool more;
	/* If `more` is set after page_history, this is the last revision that the page covers in
	 * full. */
	uint64_t revision;
	/* Where to resume, if the page ends within a revision or a jump. Otherwise zeroed. */
	struct feed_cursor cursor;
	struct writer key;     /* The memory of cursor.key. */
	struct writer scratch; /* The memory for item_view. */
};

void page_free(struct page *p);

/* Reads the revisions above `after`, up to `last`. A page holds either whole revisions, or a part
 * of one revision. `from` is zeroed, or the cursor of the page before. With `deltas`, which may
 * be NULL, blocks can go as deltas. */
int page_history(struct mvcc *m, const struct mirror_paths *paths, uint64_t after, uint64_t last,
		 const struct feed_cursor *from, struct delta_cache *deltas, struct page *out);
/* Reads the state at the revision from->rev.main. Of files that are unchanged since the revision
 * `base`, it gives only the checksum. */
int page_jump(struct mvcc *m, const struct mirror_paths *paths, uint64_t base,
	      const struct feed_cursor *from, struct page *out);
/* Finds the last revision above `after`, and up to `last`, that concerns the paths. *out is `after`
 * if there is none. Returns -ENODATA also if too many records would have to be read. */
int page_last_change(struct mvcc *m, const struct mirror_paths *paths, uint64_t after,
		     uint64_t last, uint64_t *out);

#endif
