/* author.h: the node and the user that made a revision. Both are stored by name, so they outlive
 * the member and the account.
 *
 * u32 uid, bytes user, bytes node
 * from format 4 on, optionally the details: u8 own_save, u32 login_uid, bytes login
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
	/* True if the revision never joins its neighbours in a save (store/history/save.h). */
	bool own_save;
	/* The person who logged in and then became root, or 0. The name may be empty. */
	uint32_t login_uid;
	char login[USERS_NAME_BYTES];
};

static inline bool author_has_details(const struct author *a)
{
	return a->own_save || a->login_uid != 0;
}

/* Encodes an author, with the details if there are any. */
void author_encode(struct writer *w, const struct author *a);
/* Decodes an author without details. On malformed input, *out is AUTHOR_NOBODY without names. */
void author_decode(struct reader *r, struct author *out);
/* Decodes the details that follow an author. Invalid input marks the reader as failed. */
void author_decode_details(struct reader *r, struct author *a);
/* Decodes an author that ends the reader's input, with or without details. */
void author_decode_all(struct reader *r, struct author *out);

#endif
