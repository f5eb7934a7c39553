/* author.h: the node and the user that made a revision. Both are stored by name, so they outlive
 * the member and the account.
 *
 * u32 uid, bytes user, bytes node
 * optionally the details: u8 own_save, u32 login_uid, bytes login
 *
 * The names must fit their fields, and must not contain a NUL. undoes_unconfirmed travels as
 * a login_uid of 0 with the byte 1 as the login. Only the codec sees that code. */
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
	/* True if `tallyctl log` and `undo` must treat the revision on its own, and never group it
	 * with the same user's adjacent revisions (store/history/save.h). */
	bool own_save;
	/* True if the revision is the rollback of a `publish --confirm`. Only the proposing node
	 * sets it, never a client. It requires own_save, and a login_uid of 0. */
	bool undoes_unconfirmed;
	/* If the author is root, the login uid: the user who ran sudo or su. Otherwise 0. That
	 * user's name may be empty. */
	uint32_t login_uid;
	char login[USERS_NAME_BYTES];
};

static inline bool author_has_details(const struct author *a)
{
	return a->own_save || a->login_uid != 0;
}

/* Only a client of etcd's API has a name, but no uid. */
static inline bool author_is_etcd_client(const struct author *a)
{
	return a->uid == AUTHOR_NOBODY && a->user[0];
}

/* Encodes an author. The optional fields own_save, login_uid and login follow only if they are
 * set. */
void author_encode(struct writer *w, const struct author *a);
/* Decodes an author's uid, user name and node name. On malformed input, *out is AUTHOR_NOBODY
 * without names. */
void author_decode(struct reader *r, struct author *out);
/* Decodes an author's optional fields: own_save, login_uid and login. Invalid input marks the
 * reader as failed. */
void author_decode_details(struct reader *r, struct author *a);
/* Decodes an author at the end of the reader's input, including the optional fields if they are
 * present. */
void author_decode_all(struct reader *r, struct author *out);

#endif
