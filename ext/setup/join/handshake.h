/* handshake.h: the key exchange between a new machine and a member, and the encryption after it.
 *
 * Each side generates an X25519 key pair for one handshake, and wipes its secret key afterwards.
 * The session keys depend on both pairs and on the token's PSK. So the token authenticates both
 * sides, but a token that leaks later can't decrypt a recorded session (forward secrecy). The
 * functions do no I/O. */
#ifndef TALLY_EXT_SETUP_JOIN_HANDSHAKE_H
#define TALLY_EXT_SETUP_JOIN_HANDSHAKE_H

#include "ext/setup/join/token.h"

#define HANDSHAKE_KEY_BYTES 32u
#define HANDSHAKE_MAGIC "tlyJ"
#define HANDSHAKE_MAGIC_BYTES 4u
#define HANDSHAKE_HELLO_BYTES 52u
#define HANDSHAKE_TAG_BYTES 16u

/* The first message, in which a new machine asks a member to connect back. */
struct knock {
	struct token_terms terms;
	char address[TOKEN_ADDRESS_BYTES]; /* The numeric HOST:PORT of the new machine. */
	uint8_t public_key[HANDSHAKE_KEY_BYTES];
	/* The token's pre-shared key. It is never sent: the member derives it from the terms. */
	uint8_t psk[TOKEN_PSK_BYTES];
};

/* The key exchange state of a joining machine that has sent its first message (the knock), and
 * awaits a member's answer (the hello). */
struct handshake {
	struct knock knock;
	uint8_t secret_key[HANDSHAKE_KEY_BYTES];
};

/* The secret keys and message counters of one connection. */
struct session {
	uint8_t receive_key[HANDSHAKE_KEY_BYTES];
	uint8_t send_key[HANDSHAKE_KEY_BYTES];
	uint64_t received;
	uint64_t sent;
};

/* Begins the key exchange on a joining machine. It appends to `out` the first message (the knock),
 * which asks a member to connect back. */
void handshake_knock(struct handshake *h, const struct token *t, const char *address,
		     struct writer *out);
/* Checks, on a member, the first message of a joining machine (the knock). Returns -EBADMSG for any
 * other message, -EACCES if its token was not made with this cluster's secret, and -EKEYEXPIRED if
 * the token has expired at `wall_ns`. */
int handshake_check(const struct secret *secret, struct span message, int64_t wall_ns,
		    struct knock *out);
/* Works like handshake_check, but accepts only a mirror's token, which handshake_check refuses. The
 * caller must check the expiry. */
int handshake_check_mirror(const struct secret *secret, struct span message, struct knock *out);
/* Derives a member's session keys from a joining machine's first message, and builds the answer
 * (the hello). Returns -EACCES for an unusable public key. */
int handshake_answer(const struct knock *k, uint8_t hello[HANDSHAKE_HELLO_BYTES],
		     struct session *out);
/* Derives the joining machine's session keys from a member's answer (the hello), and wipes *h.
 * Returns -EACCES if the answer belongs to another handshake. *h then stays usable for another
 * answer. */
int handshake_finish(struct handshake *h, const uint8_t hello[HANDSHAKE_HELLO_BYTES],
		     struct session *out);

/* Appends the encrypted message to `out`. It is HANDSHAKE_TAG_BYTES longer than `plain`. */
void session_seal(struct session *s, struct span plain, struct writer *out);
/* Decrypts the next message in place. Returns -EACCES if it is forged, repeated or out of order. */
int session_open(struct session *s, uint8_t *message, size_t size, struct span *plain);

#endif
