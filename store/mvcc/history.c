/* Lists the retained versions of a key from the in-memory index. */
#include "store/mvcc/internal.h"

#include <errno.h>
#include <stdlib.h>

/* Converts a key's list of revisions to the versions that can still be read. The record that is
 * current at the compact revision is listed under that revision, even if it only updated a
 * directory's times (RECORD_TOUCH). So the result does not depend on how much compaction has
 * deleted on this node. */
static size_t visible_versions(const struct mark *marks, size_t count, uint64_t compact_rev,
			       struct mvcc_version *out)
{
	size_t kept = 0, first = 0;
	while (first + 1 < count && marks[first + 1].main <= compact_rev)
		first++;
	for (size_t i = first; i < count; i++) {
		struct mvcc_version v = {mark_rev(marks[i]), (marks[i].sub & MARK_TOMBSTONE) != 0};
		if (v.rev.main > compact_rev && marks[i].sub & MARK_TOUCH)
			continue;
		if (v.rev.main < compact_rev && v.tombstone)
			continue;
		if (v.rev.main < compact_rev)
			v.rev = (struct rev){compact_rev, 0};
		out[kept++] = v;
	}
	return kept;
}

int mvcc_history(struct mvcc *m, struct span key, struct mvcc_version **out, size_t *count)
{
	int error = -ENOENT;
	mvcc_lock_shared(m);
	const struct index_node *n = index_find(&m->index, key);
	if (n) {
		struct mark one;
		size_t marks_count;
		const struct mark *marks = index_marks(n, &one, &marks_count);
		struct mvcc_version *versions = malloc(marks_count * sizeof *versions);
		if (!versions)
			abort();
		size_t kept =
			visible_versions(marks, marks_count, m->state.compact_revision, versions);
		if (kept > 0) {
			*count = kept;
			*out = versions;
			error = 0;
		} else {
			free(versions);
		}
	}
	mvcc_unlock_shared(m);
	return error;
}
