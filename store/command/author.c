/* author.c: encodes and decodes the author of a revision. */
#include "store/command/author.h"

#include "store/mvcc/mvcc.h"

_Static_assert(3 * sizeof(uint32_t) + USERS_NAME_BYTES + AUTHOR_NODE_BYTES <= MVCC_AUTHOR_MAX,
	       "an author fits into a record");

void author_encode(struct writer *w, const struct author *a)
{
	writer_u32(w, a->uid);
	writer_string(w, a->user);
	writer_string(w, a->node);
}

void author_decode(struct reader *r, struct author *out)
{
	*out = (struct author){.known = true, .uid = reader_u32(r)};
	if (!reader_text(r, out->user, sizeof(out->user)) ||
	    !reader_text(r, out->node, sizeof(out->node)))
		*out = (struct author){.known = true, .uid = AUTHOR_NOBODY};
}
