/* secret.h: the cluster's shared secret, and authenticated encryption with libsodium's
 * XChaCha20-Poly1305.
 *
 * During key rotation the secret file holds two keys. The first key encrypts, and both keys are
 * tried for decryption.
 *
 * A separate key is derived for each enum secret_use, by BLAKE2b keyed with a label. So a message
 * that was encrypted for one use never decrypts in another. Nonces are 24 random bytes, so even
 * 2^80 nonces are unlikely to collide.
 *
 * Keys are stored in locked memory with guard pages, and are wiped when freed. Secret bytes are
 * compared in constant time. Any number of threads may share a struct secret. */
#ifndef TALLY_BASE_SECRET_H
#define TALLY_BASE_SECRET_H

#include "base/codec.h"
#include "base/error.h"

#define SECRET_BYTES_MIN 16u
#define SECRET_FILE_MAX 65536u
#define SECRET_KEYS_MAX 2u
#define SECRET_KEY_BYTES 32u
#define SECRET_NONCE_BYTES 24u
#define SECRET_TAG_BYTES 16u
/* The prefix of each key file of a mirror. A file with this prefix is refused as a cluster's
 * secret. */
#define SECRET_MIRROR_PREFIX "tallyfs-mirror:"

enum secret_use {
	SECRET_PEER,    /* The key for frames between cluster members. */
	SECRET_REQUEST, /* The key for requests from a client to a node. */
	SECRET_ANSWER,  /* The key for a node's replies to a client. */
	SECRET_TOKEN,   /* The key from which join tokens are derived. */
	SECRET_MIRROR,  /* The key from which the keys of mirrors are derived. */
	SECRET_USES
};

struct secret;

/* Loads the secret from a file. On failure, returns a negative errno and writes a message that
 * names the file to `why`.
 *
 * The file must be a regular file of mode 0600 or stricter, owned by this user or by root. It must
 * hold at least SECRET_BYTES_MIN bytes, not counting a final newline. Two lines of printable ASCII,
 * each of that length, are two keys. Any other content is one key. These rules apply to what
 * secret_file_read returns. */
int secret_load(const char *file, struct secret **out, struct error *why);
/* Returns a likely reason for others to refuse this secret, such as quotes in its file, or NULL. */
const char *secret_advice(const struct secret *s);
/* Reads the secret file again and replaces the keys of `s`, which other threads may be using.
 * Returns the number of keys. Only one thread may reload at a time.
 *
 * Fails like secret_load, and then the old keys stay. Also returns -EINVAL if the file holds none
 * of the current keys, since the other nodes would then reject this node. */
int secret_reload(struct secret *s, const char *file, struct error *why);
/* Wipes the keys and frees the secret. `s` may be NULL. */
void secret_free(struct secret *s);

/* Encrypts the `size` bytes at `text` in place, and appends a tag of SECRET_TAG_BYTES. The tag also
 * authenticates the associated data `ad`. */
void secret_seal(const struct secret *s, enum secret_use use, const uint8_t *nonce, struct span ad,
		 uint8_t *text, size_t size);
/* Verifies and decrypts the output of secret_seal in place. Returns false if the message was
 * altered, or was encrypted for another secret or use. `text` is then undefined. */
bool secret_open(const struct secret *s, enum secret_use use, const uint8_t *nonce, struct span ad,
		 uint8_t *text, size_t size);

/* Derives `size` bytes, from 16 to 64, from the first key and `input`. The result reveals nothing
 * about the key, or about the result for another input. */
void secret_derive(const struct secret *s, enum secret_use use, struct span input, uint8_t *out,
		   size_t size);

/* Copies the key for `use` of each key in the secret file, and returns their number. */
unsigned secret_keys(const struct secret *s, enum secret_use use,
		     uint8_t out[SECRET_KEYS_MAX][SECRET_KEY_BYTES]);

/* Reads the bytes of a secret file into locked memory, to hand them to a new member. Checks the
 * file's type, owner and mode like secret_load. secret_file_free wipes and frees the bytes, and
 * accepts a zeroed span.
 *
 * A text file, which is UTF-8 without control characters, loses its blank lines, comment lines (#),
 * byte order mark, CRs, and the blanks around each line. Any other file is returned unchanged. */
int secret_file_read(const char *file, struct span *out, struct error *why);
void secret_file_free(struct span content);

/* Fills `out` with cryptographically secure random bytes. */
void secret_random(void *out, size_t size);
/* Appends the content of a new secret file: a random key as one line of base64. */
void secret_generate(struct writer *out);
/* Compares two byte strings in constant time. */
bool secret_equal(const void *a, const void *b, size_t size);

#endif
