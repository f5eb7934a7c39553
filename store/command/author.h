/* author.h: the node and the user that made a revision. Both are kept by name, so they outlive the
 * member and the account.
 *
 *	u32 uid, bytes user, bytes node
 *
 * Valid are names without a NUL that fit their fields. */
#ifndef TALLY_STORE_COMMAND_AUTHOR_H
#define TALLY_STORE_COMMAND_AUTHOR_H

#include "base/codec.h"
#include "store/command/users.h"

#define AUTHOR_NODE_BYTES 64
/* As uid: the cluster made the change itself, or the client did not name its user. */
#define AUTHOR_NOBODY UINT32_MAX

struct author {
	bool known; /* false: the rest means nothing */
	uint32_t uid;
	char user[USERS_NAME_BYTES]; /* empty: only the number is known */
	char node[AUTHOR_NODE_BYTES];
};

void author_encode(struct writer *w, const struct author *a);
/* If the reader fails, *out is AUTHOR_NOBODY without names. */
void author_decode(struct reader *r, struct author *out);

#endif
