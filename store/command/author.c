/* author.c: encodes and decodes the author of a revision. */
#include "store/command/author.h"

#include "store/mvcc/mvcc.h"

#include <string.h>

/* Stored in place of the login name, for the automatic rollback of an unconfirmed publish. */
#define CODE_UNDOES_UNCONFIRMED "\1"

_Static_assert(5 * sizeof(uint32_t) + 1 + 2 * USERS_NAME_BYTES + AUTHOR_NODE_BYTES <=
		       MVCC_AUTHOR_MAX,
	       "an author fits into a record");

void author_encode(struct writer *w, const struct author *a)
{
	writer_u32(w, a->uid);
	writer_string(w, a->user);
	writer_string(w, a->node);
	if (!author_has_details(a))
		return;
	writer_u8(w, a->own_save);
	writer_u32(w, a->login_uid);
	writer_string(w, a->undoes_unconfirmed ? CODE_UNDOES_UNCONFIRMED : a->login);
}

void author_decode(struct reader *r, struct author *out)
{
	*out = (struct author){.known = true, .uid = reader_u32(r)};
	if (!reader_text(r, out->user, sizeof(out->user)) ||
	    !reader_text(r, out->node, sizeof(out->node)))
		*out = (struct author){.known = true, .uid = AUTHOR_NOBODY};
}

/* Decodes the optional tail, which is valid only if author_encode would have written it. */
void author_decode_details(struct reader *r, struct author *a)
{
	uint8_t own_save = reader_u8(r);

	a->own_save = own_save;
	a->login_uid = reader_u32(r);
	if (!reader_text(r, a->login, sizeof(a->login)) || own_save > 1 || !author_has_details(a))
		reader_fail(r);
	else if (a->login_uid == 0)
		a->undoes_unconfirmed = strcmp(a->login, CODE_UNDOES_UNCONFIRMED) == 0;
	if (a->undoes_unconfirmed)
		a->login[0] = '\0';
}

void author_decode_all(struct reader *r, struct author *out)
{
	author_decode(r, out);
	if (!r->failed && reader_left(r) > 0)
		author_decode_details(r, out);
	if (r->failed)
		*out = (struct author){.known = true, .uid = AUTHOR_NOBODY};
}
