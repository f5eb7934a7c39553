/* tls.h: the server's side of TLS 1.2 and 1.3, by GnuTLS.
 *
 * A session does no I/O. It converts between buffers, so a connection makes the same system calls
 * with and without TLS. */
#ifndef TALLY_EXT_ETCD_HTTP_TLS_H
#define TALLY_EXT_ETCD_HTTP_TLS_H

#include "base/codec.h"
#include "base/error.h"

/* A common name has at most 64 characters (RFC 5280), each of up to four bytes. */
#define TLS_NAME_BYTES 257u

struct tls_credentials;
struct tls_session;

/* Reads ca.crt, server.crt and server.key from `dir`. With `certs_optional`, clients need no
 * certificate, and ca.crt may be missing. On failure, returns -EINVAL and writes one line into
 * `why`. */
int tls_credentials_load(const char *dir, bool certs_optional, struct tls_credentials **out,
			 struct error *why);
enum tls_refresh { TLS_IF_CHANGED, TLS_RETRY_UNUSABLE };
/* Replaces *credentials if their files have changed. Files that can't be used are logged once, and
 * the old credentials stay. TLS_RETRY_UNUSABLE tries such files again although they are
 * unchanged. */
void tls_credentials_refresh(struct tls_credentials **credentials, enum tls_refresh when);
/* Returns the earliest expiry in ca.crt and server.crt, in seconds since 1970. */
uint64_t tls_credentials_expiry(const struct tls_credentials *credentials);
/* Releases credentials, which may be NULL. They live on until their last session is freed. */
void tls_credentials_free(struct tls_credentials *credentials);

/* Returns a new session, or NULL. The session appends all bytes for the client to `wire`. */
struct tls_session *tls_session_new(struct tls_credentials *credentials, struct writer *wire);
void tls_session_free(struct tls_session *t); /* Accepts NULL. */
/* Consumes all of `bytes`, and appends the data in them to `plain`. Data appears only after the
 * handshake has admitted the client. Returns false if the session is over. *problem is then a
 * static text that says why, or NULL if the client has closed the session normally. */
bool tls_session_decrypt(struct tls_session *t, struct span bytes, struct writer *plain,
			 const char **problem);
/* Encrypts data for the client. Returns false if the session has failed. */
bool tls_session_encrypt(struct tls_session *t, struct span plain);
/* Writes the exact common name of the client's verified certificate. Of several names, the last one
 * counts, as in etcd. `name` becomes empty without a certificate, or without a usable name. */
void tls_session_common_name(struct tls_session *t, char name[TLS_NAME_BYTES]);

#endif
