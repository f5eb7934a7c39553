/* keyring.h: a node's secret keys for the feed, and the encryption of feed messages.
 *
 * A member's keyring is the cluster's secret. A mirror's keyring is its secret file, which holds
 * two secrets while the cluster's secret is being rotated.
 *
 * A mirror's secret is derived from its parent's secret and a ticket. The ticket holds the label,
 * its revocation stamp (ext/mirror/tables/labels.h) and the paths, encrypted with the parent's
 * secret. Each request carries the whole chain of tickets, so any node that holds an ancestor's
 * secret can derive the mirror's, and no upstream has to store it. Any number of threads may share
 * a keyring. */
#ifndef TALLY_EXT_MIRROR_FEED_KEYRING_H
#define TALLY_EXT_MIRROR_FEED_KEYRING_H

#include "base/error.h"
#include "base/secret.h"
#include "ext/mirror/feed/mirror_secret.h"

struct keyring;

/* Makes a member's keyring. `secret` is borrowed until keyring_free, and may be reloaded. */
struct keyring *keyring_of_member(const struct secret *secret);
/* Loads a mirror's secret file, with the same checks as for the cluster's (base/secret.h). On
 * failure, returns a negative errno and writes one line to `why`. */
int keyring_load(const char *file, struct keyring **out, struct error *why);
/* Reloads the file, and returns the number of secrets. On failure, the old ones stay in use. */
int keyring_reload(struct keyring *k, const char *file, struct error *why);
/* Returns the number of reloads so far. */
unsigned keyring_reloads(const struct keyring *k);
/* Wipes and frees a keyring, which may be NULL. */
void keyring_free(struct keyring *k);
/* Gets the label and the paths that the keyring's first secret grants. */
void keyring_grant(struct keyring *k, struct grant *out);
/* Copies the keyring's secrets to `out`, and returns their number. A member has the root secrets,
 * from which those of all mirrors are derived. Wipe `out` with keyring_secrets_wipe. */
unsigned keyring_secrets(struct keyring *k, struct mirror_secret out[SECRET_KEYS_MAX]);
void keyring_secrets_wipe(struct mirror_secret keys[SECRET_KEYS_MAX]);

/* The secret key and the nonce that tie an answer to its request. The answer's tag covers the
 * request's nonce, so an answer can't be replayed for another request. */
struct exchange {
	uint8_t answer_key[32];
	uint8_t nonce[SECRET_NONCE_BYTES];
	/* True on the server if the request's secret derives from the keyring's second secret. */
	bool second_secret;
};

/* Returns true if the message begins like a request of a mirror. */
bool exchange_is_request(struct span message);
/* Replaces the content of `out` by the encrypted request `body`. With `second`, a mirror that has
 * two secrets with the same paths uses the second one. */
void exchange_seal_request(struct keyring *k, bool second, struct span body, struct exchange *x,
			   struct writer *out);
/* Replaces the content of `out` by `body` encrypted under `key`. *x can then open the answer. */
void exchange_seal_request_with(const struct mirror_secret *key, struct span body,
				struct exchange *x, struct writer *out);
/* Decrypts a request in place, and stores in *grant what its secret allows. Returns -EBADMSG if it
 * is malformed. Returns -EACCES unless its secret is in this keyring, or was derived from one with
 * paths that each parent covers. Revocation is not checked here. */
int exchange_open_request(struct keyring *k, uint8_t *message, size_t size, struct exchange *x,
			  struct grant *grant, struct span *body);
/* Replaces the content of `out` by the encrypted answer, which is `head` followed by `rest`. */
void exchange_seal_answer(const struct exchange *x, struct span head, struct span rest,
			  struct writer *out);
/* Replaces the content of `out` by the unencrypted denial, which answers a request that could not
 * be decrypted. */
void exchange_deny(struct writer *out);
/* Decrypts an answer in place. Returns -EACCES for the answer of exchange_deny. Returns -EBADMSG
 * for any other message that is not the authentic answer to this request. */
int exchange_open_answer(const struct exchange *x, uint8_t *message, size_t size,
			 struct span *body);

#endif
