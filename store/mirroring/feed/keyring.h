/* keyring.h: the keys with which a node takes part in the feed, and the encryption of its messages.
 *
 * A member's keyring is the cluster's secret. A mirror's keyring is its key file, which holds two
 * keys while the cluster's key is changed.
 *
 * A mirror's key is derived from its parent's key and a ticket. The ticket holds the label, its
 * revocation stamp (store/machine/state/labels.h) and the paths, encrypted with the parent's key.
 * Each request carries the tickets of its key and of all ancestor keys. So the holder of any
 * ancestor key can derive the key, and no upstream stores it. Any number of threads may share a
 * keyring. */
#ifndef TALLY_STORE_MIRRORING_FEED_KEYRING_H
#define TALLY_STORE_MIRRORING_FEED_KEYRING_H

#include "base/error.h"
#include "base/secret.h"
#include "store/mirroring/feed/mirror_key.h"

struct keyring;

/* Makes a member's keyring. `secret` is borrowed until keyring_free, and may be reloaded. */
struct keyring *keyring_of_member(const struct secret *secret);
/* Loads a mirror's key file, which is checked like a secret file (base/secret.h). On failure,
 * returns a negative errno and writes one line to `why`. */
int keyring_load(const char *file, struct keyring **out, struct error *why);
/* Reads a mirror's key file again, and returns the number of keys. On failure, the old keys stay in
 * use. */
int keyring_reload(struct keyring *k, const char *file, struct error *why);
/* Returns how often the key file was read again. */
unsigned keyring_reloads(const struct keyring *k);
/* Wipes and frees a keyring, which may be NULL. */
void keyring_free(struct keyring *k);
/* Gets the label and the paths that the keyring's first key allows. */
void keyring_grant(struct keyring *k, struct grant *out);
/* Copies the keys of a keyring, and returns their number. A member's keys are the root keys, from
 * which those of all mirrors are derived. Wipe the copies with keyring_keys_wipe. */
unsigned keyring_keys(struct keyring *k, struct mirror_key out[SECRET_KEYS_MAX]);
void keyring_keys_wipe(struct mirror_key keys[SECRET_KEYS_MAX]);

/* This struct holds the key and the nonce that tie an answer to its request. The answer's tag
 * covers the request's nonce, so an answer can't be replayed for another request. */
struct exchange {
	uint8_t answer_key[32];
	uint8_t nonce[SECRET_NONCE_BYTES];
	/* True on the server if the request's key stems from the second key of the keyring. */
	bool second_key;
};

/* Returns true if the message begins like a request of a mirror. */
bool exchange_is_request(struct span message);
/* Replaces the content of `out` by the encrypted request `body`. With `second`, a mirror that has
 * two keys with the same paths uses the second one. */
void exchange_seal_request(struct keyring *k, bool second, struct span body, struct exchange *x,
			   struct writer *out);
/* Works like exchange_seal_request, for a key that is in no keyring. */
void exchange_seal_request_with(const struct mirror_key *key, struct span body, struct exchange *x,
				struct writer *out);
/* Decrypts a request in place, and tells what its key allows. Returns -EBADMSG if it is malformed.
 * Returns -EACCES unless its key is a key of this keyring, or was derived from one with paths that
 * each parent covers. Revocation is not checked here. */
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
