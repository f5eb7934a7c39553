/* Fuzzes all that the join protocol reads: tokens, knocks, hellos, and messages. */
#include "tests/fuzz/fuzz.h"

#include "ext/setup/join/message.h"
#include "tests/lib/shorthand.h"
#include "ext/setup/join/connection.h"

#include <sodium.h>
#include <sys/socket.h>
#include <unistd.h>

static struct secret *key(void)
{
	static struct secret *s;
	if (!s)
		FUZZ_CHECK(secret_new((struct span){"a secret to be fuzzed", 21}, &s) == 0);
	return s;
}

/* A token that parses must be the same after it is formatted and parsed again. */
static void token(const uint8_t *data, size_t size)
{
	char text[2 * TOKEN_TEXT_BYTES] = "";
	struct token t, again;

	size = size < TOKEN_TEXT_BYTES ? size : TOKEN_TEXT_BYTES;
	memcpy(text, data, size);
	token_parse(text, &t);
	sodium_bin2base64(text, sizeof(text), data, size, sodium_base64_VARIANT_URLSAFE_NO_PADDING);
	fuzz_weak_crc = true;
	if (token_parse(text, &t) == 0) {
		token_format(&t, text);
		FUZZ_CHECK(token_parse(text, &again) == 0);
		FUZZ_CHECK(memcmp(t.psk, again.psk, sizeof(t.psk)) == 0);
		for (unsigned i = 0; i < t.addresses_count; i++)
			FUZZ_CHECK(strcmp(t.addresses[i], again.addresses[i]) == 0);
	}
	fuzz_weak_crc = false;
}

/* No input is a valid knock or hello by chance. A token's holder may name any address. */
static void handshake(const uint8_t *data, size_t size)
{
	uint8_t hello[HANDSHAKE_HELLO_BYTES] = {0};
	char address[TOKEN_ADDRESS_BYTES] = "";
	struct writer w = {0};
	struct handshake h;
	struct session s;
	struct token t;
	struct knock k;

	FUZZ_CHECK(handshake_check(key(), (struct span){data, size}, 0, &k) != 0);
	memcpy(address, data, size < sizeof(address) ? size : sizeof(address) - 1);
	memcpy(hello, data, size < sizeof(hello) ? size : sizeof(hello));
	token_issue(key(), 1, &t);
	handshake_knock(&h, &t, address, &w);
	FUZZ_CHECK(handshake_finish(&h, hello, &s) != 0);
	if (handshake_check(key(), (struct span){w.data, w.size}, 0, &k) == 0)
		FUZZ_CHECK(handshake_answer(&k, hello, &s) == 0 &&
			   handshake_finish(&h, hello, &s) == 0);
	writer_free(&w);
}

/* Bytes from a stranger are no message, and take no more memory than the limit allows. */
static void connection(const uint8_t *data, size_t size)
{
	struct span message;
	int ends[2];

	FUZZ_CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
	FUZZ_CHECK(send(ends[1], data, size, MSG_DONTWAIT) >= 0);
	close(ends[1]);
	struct join_conn s = {.fd = ends[0], .deadline_ns = INT64_MAX};
	FUZZ_CHECK(join_conn_receive(&s, 512, &message) != 0);
	FUZZ_CHECK(s.received.size <= 512 + HANDSHAKE_TAG_BYTES);
	join_conn_close(&s);
}

/* A message that decodes must encode to the same bytes. */
static void messages(struct span bytes)
{
	struct admit_request q;
	struct admit_reply a;
	struct writer w = {0};

	if (admit_request_decode(bytes, &q) == 0)
		admit_request_encode(&w, &q);
	else if (admit_reply_decode(bytes, &a) == 0)
		admit_reply_encode(&w, &a);
	FUZZ_CHECK(w.size == 0 ||
		   (w.size <= bytes.size && memcmp(w.data, bytes.data, w.size) == 0));
	writer_free(&w);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size < 1)
		return 0;
	uint8_t mode = data[0] % 4;
	data++, size--;
	if (mode == 0)
		token(data, size);
	else if (mode == 1)
		handshake(data, size);
	else if (mode == 2)
		connection(data, size);
	else
		messages((struct span){data, size});
	return 0;
}
