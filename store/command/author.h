/* author.h: the node and the user that made a revision. Both are stored by name, so they outlive
 * the member and the account.
 *
 * u32 uid, bytes user, bytes node
 *
 * The names must fit their fields, and must not contain a NUL. */
#ifndef TALLY_STORE_COMMAND_AUTHOR_H
#define TALLY_STORE_COMMAND_AUTHOR_H

#include "base/codec.h"
#include "store/command/users.h"

#define AUTHOR_NODE_BYTES 64
/* The author's uid if the cluster itself made the change, or if the client named no user. */
#define AUTHOR_NOBODY UINT32_MAX

struct author {
	bool known; /* False if no author was recorded. The other fields are then meaningless. */
	uint32_t uid;
	/* The user's name, or an empty string if only the uid is known. */
	char user[USERS_NAME_BYTES];
	char node[AUTHOR_NODE_BYTES];
};

void author_encode(struct writer *w, const struct author *a);
/* Decodes an author. On malformed input, *out is AUTHOR_NOBODY without names. */
void author_decode(struct reader *r, struct author *out);

#endif
