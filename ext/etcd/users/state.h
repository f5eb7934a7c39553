/* state.h: the users and roles of etcd's clients for one root, and how they are stored.
 *
 * The state of a root is one metadata value, so it never reaches files, history or mirrors. It
 * holds password hashes and the secret that signs tokens. Never print it. state.c has the format.
 *
 * A state copies all bytes that it is given. Any number of threads may read a state that no thread
 * changes. */
#ifndef TALLY_EXT_ETCD_USERS_STATE_H
#define TALLY_EXT_ETCD_USERS_STATE_H

#include "store/mvcc/mvcc.h"

/* The limit on an encoded state, which must fit into one chunk of a snapshot. It also bounds the
 * number of users, roles and grants. */
#define AUTH_STATE_BYTES_MAX (448u << 10)
#define AUTH_NAME_MAX 255u /* The longest name of a user or a role, in bytes. */
#define AUTH_HASH_MAX 127u
#define AUTH_SECRET_BYTES 16u
#define AUTH_META_PREFIX "auth/"
#define AUTH_META_NAME_BYTES 24u
/* The name of the administrator, and of the role that has all rights. */
#define AUTH_ROOT ((struct span){"root", 4})

/* The numbers are those of etcd's API. */
enum auth_access { AUTH_READ, AUTH_WRITE, AUTH_READ_WRITE };

struct auth_grant {
	uint8_t access; /* enum auth_access */
	/* The grant covers the keys from `key` up to `end`, without `end` itself. With an empty
	 * `end`, it covers only `key`. With the end "\0", it covers all keys from `key` on. */
	struct span key;
	struct span end;
};

struct auth_role {
	struct span name;
	struct auth_grant *grants; /* The grants are sorted by key. */
	uint32_t grants_count;
};

struct auth_user {
	struct span name;
	struct span hash; /* The bcrypt hash, such as "$2a$10$...". It may be empty. */
	bool no_password; /* True if the user can only be named by a certificate. */
	/* Tokens that were issued before this auth revision are void. */
	uint64_t generation;
	/* Tokens from before this auth revision belong to an earlier user of the same name. */
	uint64_t added;
	struct span *roles; /* The names are sorted. A role need not exist. */
	uint32_t roles_count;
};

struct auth_state {
	struct span root; /* The directory of the keys (etcd_root=), without a slash at an end. */
	bool enabled;
	uint64_t revision; /* The auth revision, which counts changes. It is 1 in a new state. */
	/* These random bytes sign tokens. Code that sets `enabled` must regenerate them. */
	uint8_t secret[AUTH_SECRET_BYTES];
	struct auth_user *users; /* The users are sorted by name. */
	uint32_t users_count;
	struct auth_role *roles; /* The roles are sorted by name. */
	uint32_t roles_count;
	struct auth_memory *memory;
};

/* Makes the state of a root without users, in which authentication is off. */
void auth_state_init(struct auth_state *s, struct span root);
/* Frees a state, which may be zeroed. */
void auth_state_done(struct auth_state *s);

/* These functions return NULL for an unknown name. Adding a user or a role moves the others. */
struct auth_user *auth_find_user(const struct auth_state *s, struct span name);
struct auth_role *auth_find_role(const struct auth_state *s, struct span name);
bool auth_user_has_role(const struct auth_user *u, struct span role);

enum auth_login { AUTH_LOGIN_PASSWORD, AUTH_LOGIN_NO_PASSWORD };

/* The next four functions build a state, in any order of names. They leave `revision` alone. They
 * return -EINVAL for an invalid name, hash or access, -EEXIST for a name that is there, -ENOENT for
 * an unknown `user` or `role` to add to, and -ENOSPC once the state is too large to encode. */
int auth_add_user(struct auth_state *s, struct span name, struct span hash, enum auth_login login);
int auth_add_user_role(struct auth_state *s, struct span user, struct span name);
int auth_add_role(struct auth_state *s, struct span name);
/* Adds a key range permission to a role. It is sorted by key, and goes after all others with the
 * same key, even if one of them has the same range. */
int auth_add_grant(struct auth_state *s, struct span role, const struct auth_grant *grant);
/* Returns a copy of `bytes` that the state owns, and counts it towards the state's size limit. */
struct span auth_state_keep(struct auth_state *s, struct span bytes);

/* Appends the metadata value of a state to `w`. Returns -ENOSPC above AUTH_STATE_BYTES_MAX. Free
 * `w` with writer_wipe. A store that holds such a value needs MVCC_FORMAT_AUTH. */
int auth_state_encode(const struct auth_state *s, struct writer *w);
/* Decodes a metadata value. Returns -EBADMSG if it is malformed. */
int auth_state_decode(struct span bytes, struct auth_state *out);
/* Returns the name of the metadata value of a root. The span points into `name`. */
struct span auth_meta_name(struct span root, char name[AUTH_META_NAME_BYTES]);
/* Reads the state of a root, on any thread. A root without a stored state gets a new one. Errors
 * are those of mvcc.h. */
int auth_state_load(struct mvcc *m, struct span root, struct auth_state *out);
/* Describes the replacement that mvcc_salvage stores if it deletes corrupt users and roles. It
 * enables authentication for the top directory, locking clients out. It points into `name`. */
struct mvcc_stand_in auth_stand_in(char name[AUTH_META_NAME_BYTES]);

#endif
