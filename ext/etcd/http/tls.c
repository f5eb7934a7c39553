/* The server's side of TLS for the etcd= port, with GnuTLS. It works on memory buffers, and leaves
 * the socket to conn.c. Credentials are reference-counted, so they can outlive a reload. */
#include "ext/etcd/http/tls.h"

#include "base/alloc.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "base/path_trust.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define RECORD_BYTES 16384u
/* The limit on a client's handshake, which is mostly its certificates. */
#define HANDSHAKE_BYTES_MAX (32u << 10)
/* etcd ignores a certificate's keyUsage, and common recipes for it omit digitalSignature. The last
 * word lets such a server.crt sign the handshake. */
#define PRIORITIES "-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:%DEBUG_ALLOW_KEY_USAGE_VIOLATIONS"

static const char *const file_names[] = {"ca.crt", "server.crt", "server.key"};
#define FILES_COUNT (sizeof(file_names) / sizeof(*file_names))

struct tls_credentials {
	unsigned references;
	char dir[PATH_MAX];
	uint32_t files_hash; /* The result of files_hash before the last attempt to read. */
	bool outdated;       /* True if the last attempt to read the files has failed. */
	bool certs_optional; /* True if a client without a certificate is admitted. */
	bool has_ca;         /* False if ca.crt is missing, which `certs_optional` permits. */
	uint64_t expires_s;
	gnutls_certificate_credentials_t certificates;
	gnutls_priority_t priorities;
};

struct tls_session {
	gnutls_session_t session;
	struct tls_credentials *credentials;
	/* The input of the running tls_session_decrypt that GnuTLS has not read yet. */
	struct reader input;
	struct writer *wire; /* Receives the encrypted output. */
	bool established;
};

/* Loads the certificates and the secret key. Returns NULL on success, or a text that says what is
 * wrong with the files. */
static const char *credentials_read(struct tls_credentials *c, const char *ca, const char *crt,
				    const char *key)
{
	if (gnutls_certificate_allocate_credentials(&c->certificates) < 0 ||
	    gnutls_priority_init2(&c->priorities, PRIORITIES, NULL,
				  GNUTLS_PRIORITY_INIT_DEF_APPEND) < 0)
		return "GnuTLS cannot be set up for TLS 1.2 and 1.3";
	if (c->has_ca &&
	    gnutls_certificate_set_x509_trust_file(c->certificates, ca, GNUTLS_X509_FMT_PEM) <= 0)
		return "ca.crt holds no certificate in PEM format";
	int code = gnutls_certificate_set_x509_key_file(c->certificates, crt, key,
							GNUTLS_X509_FMT_PEM);
	if (code == GNUTLS_E_CERTIFICATE_KEY_MISMATCH)
		return "server.key is not the key of server.crt";
	return code < 0 ? "server.crt and server.key must be in PEM format, without a passphrase"
			: NULL;
}

/* Returns a number that changes when one of the files is written or replaced. */
static uint32_t files_hash(const char *dir)
{
	char path[PATH_MAX + 16];
	uint32_t hash = 0;

	for (size_t i = 0; i < FILES_COUNT; i++) {
		struct stat st = {0};
		snprintf(path, sizeof(path), "%s/%s", dir, file_names[i]);
		stat(path, &st); /* A missing file hashes as zeros. */
		const uint64_t facts[] = {st.st_ino, (uint64_t)st.st_size,
					  (uint64_t)st.st_ctim.tv_sec,
					  (uint64_t)st.st_ctim.tv_nsec};
		hash = crc32c(hash, facts, sizeof(facts));
	}
	return hash;
}

/* Lowers c->expires_s to the earliest expiry among the certificates in a file. */
static void credentials_note_expiry(struct tls_credentials *c, const char *path)
{
	gnutls_x509_crt_t *list = NULL;
	gnutls_datum_t pem = {0};
	unsigned count = 0;

	if (gnutls_load_file(path, &pem) == 0 &&
	    gnutls_x509_crt_list_import2(&list, &count, &pem, GNUTLS_X509_FMT_PEM, 0) >= 0) {
		for (unsigned i = 0; i < count; i++) {
			const time_t expires = gnutls_x509_crt_get_expiration_time(list[i]);
			if (expires > 0 && (c->expires_s == 0 || (uint64_t)expires < c->expires_s))
				c->expires_s = (uint64_t)expires;
			gnutls_x509_crt_deinit(list[i]);
		}
		gnutls_free(list);
	}
	gnutls_free(pem.data);
}

int tls_credentials_load(const char *dir, bool certs_optional, struct tls_credentials **out,
			 struct error *why)
{
	const uint32_t hash = files_hash(dir);
	char paths[FILES_COUNT][PATH_MAX + 16];
	bool has_ca = true;

	for (size_t i = 0; i < FILES_COUNT; i++) {
		snprintf(paths[i], sizeof(paths[i]), "%s/%s", dir, file_names[i]);
		if (access(paths[i], R_OK) == 0)
			continue;
		if (i == 0 && errno == ENOENT && certs_optional) /* File 0 is ca.crt. */
			has_ca = false;
		else
			return error_fail(why, -EINVAL,
					  "etcd_tls=%s: cannot read %s: %s; tallyctl help etcd "
					  "shows how to create it",
					  dir, file_names[i], strerror(errno));
	}
	/* The CA in ca.crt decides which clients are admitted. So a ca.crt that another user can
	 * change is refused. */
	if (has_ca && path_trust_content(paths[0], why) != 0)
		return -EINVAL;
	struct tls_credentials *c = xcalloc(1, sizeof(*c));
	c->references = 1;
	c->files_hash = hash;
	c->certs_optional = certs_optional;
	c->has_ca = has_ca;
	snprintf(c->dir, sizeof(c->dir), "%s", dir);
	const char *problem = credentials_read(c, paths[0], paths[1], paths[2]);
	if (problem) {
		error_set(why, "etcd_tls=%s: %s", dir, problem);
		tls_credentials_free(c);
		return -EINVAL;
	}
	if (has_ca)
		credentials_note_expiry(c, paths[0]);
	credentials_note_expiry(c, paths[1]);
	*out = c;
	return 0;
}

/* Reloads changed files, or with TLS_RETRY_UNUSABLE also those that failed to load last time. */
void tls_credentials_refresh(struct tls_credentials **credentials, enum tls_refresh when)
{
	struct tls_credentials *old = *credentials;
	const uint32_t hash = files_hash(old->dir);
	const bool changed = hash != old->files_hash;
	struct error why;

	if (!changed && !(when == TLS_RETRY_UNUSABLE && old->outdated))
		return;
	old->files_hash = hash;
	if (tls_credentials_load(old->dir, old->certs_optional, credentials, &why) == 0) {
		log_info("etcd_tls=%s: reloaded", old->dir);
		tls_credentials_free(old);
		return;
	}
	old->outdated = true;
	if (changed)
		log_error("%s; the old certificates stay in use", why.text);
}

uint64_t tls_credentials_expiry(const struct tls_credentials *c)
{
	return c->expires_s;
}

void tls_credentials_free(struct tls_credentials *c)
{
	if (!c || --c->references > 0)
		return;
	if (c->certificates)
		gnutls_certificate_free_credentials(c->certificates);
	if (c->priorities)
		gnutls_priority_deinit(c->priorities);
	free(c);
}

/* GnuTLS's read callback: supplies the bytes that were passed to tls_session_decrypt. */
static ssize_t session_pull(gnutls_transport_ptr_t ctx, void *out, size_t room)
{
	struct tls_session *t = ctx;
	size_t size = reader_left(&t->input) < room ? reader_left(&t->input) : room;

	if (size == 0) {
		gnutls_transport_set_errno(t->session, EAGAIN);
		return -1;
	}
	memcpy(out, reader_raw(&t->input, size).data, size);
	return (ssize_t)size;
}

static int session_poll(gnutls_transport_ptr_t ctx, unsigned timeout_ms)
{
	(void)timeout_ms;
	return reader_left(&((struct tls_session *)ctx)->input) > 0;
}

static ssize_t session_push(gnutls_transport_ptr_t ctx, const void *data, size_t size)
{
	writer_raw(((struct tls_session *)ctx)->wire, data, size);
	return (ssize_t)size;
}

/* Decides during the handshake whether the client is admitted. A certificate that the client
 * presents must be valid, even if certificates are optional. */
static int session_verify(gnutls_session_t session)
{
	const struct tls_session *t = gnutls_transport_get_ptr(session);
	gnutls_typed_vdata_st purpose = {.type = GNUTLS_DT_KEY_PURPOSE_OID,
					 .data = (unsigned char *)GNUTLS_KP_TLS_WWW_CLIENT};
	unsigned count = 0, status = 0;

	if (!gnutls_certificate_get_peers(session, &count) || count == 0)
		return t->credentials->certs_optional ? 0 : GNUTLS_E_CERTIFICATE_REQUIRED;
	if (gnutls_certificate_verify_peers(session, &purpose, 1, &status) < 0 || status != 0)
		return GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR;
	return 0;
}

/* Runs before the client's signature is checked, and allows a certificate without digitalSignature.
 * That mode would also turn off some extensions of TLS 1.2, but they are negotiated by now. */
static int session_ignore_key_usage(gnutls_session_t session, unsigned type, unsigned when,
				    unsigned incoming, const gnutls_datum_t *message)
{
	(void)type, (void)when, (void)message;
	if (incoming)
		gnutls_session_enable_compatibility_mode(session);
	return 0;
}

struct tls_session *tls_session_new(struct tls_credentials *credentials, struct writer *wire)
{
	/* In ALPN, a client that offers both HTTP/1.1 and h2 gets HTTP/1.1, for the JSON gateway. A
	 * gRPC client offers only h2. */
	static const gnutls_datum_t protocols[] = {{(unsigned char *)"http/1.1", 8},
						   {(unsigned char *)"h2", 2}};
	struct tls_session *t = calloc(1, sizeof(*t));

	if (!t ||
	    gnutls_init(&t->session, GNUTLS_SERVER | GNUTLS_NONBLOCK | GNUTLS_NO_TICKETS) < 0) {
		free(t);
		return NULL;
	}
	t->credentials = credentials;
	credentials->references++;
	if (gnutls_priority_set(t->session, credentials->priorities) < 0 ||
	    gnutls_credentials_set(t->session, GNUTLS_CRD_CERTIFICATE, credentials->certificates) <
		    0 ||
	    gnutls_alpn_set_protocols(t->session, protocols, 2, GNUTLS_ALPN_SERVER_PRECEDENCE) <
		    0) {
		tls_session_free(t);
		return NULL;
	}
	t->wire = wire;
	if (credentials->has_ca)
		gnutls_certificate_server_set_request(t->session, credentials->certs_optional
									  ? GNUTLS_CERT_REQUEST
									  : GNUTLS_CERT_REQUIRE);
	gnutls_session_set_verify_function(t->session, session_verify);
	gnutls_handshake_set_hook_function(t->session, GNUTLS_HANDSHAKE_CERTIFICATE_VERIFY,
					   GNUTLS_HOOK_PRE, session_ignore_key_usage);
	gnutls_handshake_set_max_packet_length(t->session, HANDSHAKE_BYTES_MAX);
	/* No timeout, because limits.c closes connections whose handshake takes too long. */
	gnutls_handshake_set_timeout(t->session, 0);
	gnutls_transport_set_ptr(t->session, t);
	gnutls_transport_set_pull_function(t->session, session_pull);
	gnutls_transport_set_pull_timeout_function(t->session, session_poll);
	gnutls_transport_set_push_function(t->session, session_push);
	return t;
}

void tls_session_free(struct tls_session *t)
{
	if (!t)
		return;
	gnutls_deinit(t->session);
	tls_credentials_free(t->credentials);
	free(t);
}

/* Queues a TLS alert for the client, and returns the reason for the log. */
static const char *session_fail(struct tls_session *t, int code)
{
	gnutls_alert_send_appropriate(t->session, code);
	if (code == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR)
		return "its certificate is not from ca.crt, not valid now, or not for a client";
	if (code == GNUTLS_E_CERTIFICATE_REQUIRED || code == GNUTLS_E_NO_CERTIFICATE_FOUND)
		return "it presented no certificate from the CA in ca.crt";
	return gnutls_strerror(code);
}

/* Continues the handshake, or decrypts one record. Returns a positive number after progress, 0 if
 * the client has closed the session, or an error of GnuTLS. */
static int session_step(struct tls_session *t, struct writer *plain)
{
	if (!t->established) {
		int code = gnutls_handshake(t->session);
		t->established = code == GNUTLS_E_SUCCESS;
		return t->established ? 1 : code;
	}
	ssize_t size =
		gnutls_record_recv(t->session, writer_reserve(plain, RECORD_BYTES), RECORD_BYTES);
	plain->size -= RECORD_BYTES - (size > 0 ? (size_t)size : 0); /* Drop the unused space. */
	return (int)size;
}

/* Appends the plaintext of `bytes` to `plain`. Returns false if the session is over; *problem is
 * then the reason, or NULL after a normal close. */
bool tls_session_decrypt(struct tls_session *t, struct span bytes, struct writer *plain,
			 const char **problem)
{
	size_t left;
	int code;

	t->input = reader_over(bytes.data, bytes.size);
	/* GnuTLS also returns GNUTLS_E_AGAIN after a record without data, such as a key update. */
	do {
		left = reader_left(&t->input);
		code = session_step(t, plain);
	} while (code > 0 || (code == GNUTLS_E_AGAIN && reader_left(&t->input) < left));
	bool consumed = reader_left(&t->input) == 0;
	t->input = reader_over(NULL, 0);
	if (code == GNUTLS_E_AGAIN && consumed)
		return true;
	*problem = code == 0 ? NULL : session_fail(t, code);
	return false;
}

bool tls_session_encrypt(struct tls_session *t, struct span plain)
{
	for (size_t done = 0; done < plain.size;) {
		ssize_t size = gnutls_record_send(t->session, (const char *)plain.data + done,
						  plain.size - done);
		if (size <= 0)
			return false;
		done += (size_t)size;
	}
	return true;
}

/* Copies the text of a DER string. `name` becomes empty if the string is in another encoding than
 * UTF-8 or ASCII, has a zero byte, or does not fit. */
static void name_from_der(const uint8_t *der, size_t size, char name[TLS_NAME_BYTES])
{
	enum { UTF8_STRING = 12, PRINTABLE_STRING = 19, T61_STRING = 20, IA5_STRING = 22 };
	/* The header is a tag and a length byte. Above 0x80, that counts further length bytes. */
	const size_t head = size >= 2 && der[1] > 0x80 ? 2u + (der[1] & 0x7fu) : 2u;

	name[0] = '\0';
	if (size <= head || size - head >= TLS_NAME_BYTES || memchr(der + head, 0, size - head))
		return;
	if (der[0] == UTF8_STRING || der[0] == PRINTABLE_STRING || der[0] == T61_STRING ||
	    der[0] == IA5_STRING)
		*(char *)mempcpy(name, der + head, size - head) = '\0';
}

void tls_session_common_name(struct tls_session *t, char name[TLS_NAME_BYTES])
{
	unsigned count = 0;
	const gnutls_datum_t *chain = gnutls_certificate_get_peers(t->session, &count);
	gnutls_x509_crt_t certificate;

	name[0] = '\0';
	if (!chain || count == 0 || gnutls_x509_crt_init(&certificate) < 0)
		return;
	int code = gnutls_x509_crt_import(certificate, &chain[0], GNUTLS_X509_FMT_DER);
	/* The last name counts, as in etcd. Read raw DER (the 1): the text form escapes commas. */
	for (unsigned i = 0; code == 0; i++) {
		uint8_t der[TLS_NAME_BYTES + 8];
		size_t size = sizeof(der);
		code = gnutls_x509_crt_get_dn_by_oid(certificate, GNUTLS_OID_X520_COMMON_NAME, i, 1,
						     der, &size);
		if (code != GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE)
			name_from_der(der, code == 0 ? size : 0, name);
	}
	gnutls_x509_crt_deinit(certificate);
}
