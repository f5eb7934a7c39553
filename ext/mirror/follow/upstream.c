/* Encodes and encrypts a mirror's requests, and decrypts and decodes the answers. */
#include "ext/mirror/follow/upstream.h"

void upstream_send(struct upstream *u, struct keyring *keyring, const struct feed_request *r,
		   int64_t patience_ns)
{
	struct writer body = {0}, sealed = {0};

	feed_request_encode(&body, r);
	exchange_seal_request(keyring, u->second_secret, span_of_writer(&body), &u->exchange,
			      &sealed);
	link_send(&u->link, span_of_writer(&sealed), patience_ns);
	writer_free(&body);
	writer_free(&sealed);
}

int upstream_receive(struct upstream *u, int wake_fd, int64_t until_ns, struct feed_answer *out)
{
	uint8_t *message = NULL;
	struct span body;
	size_t size = 0;
	int error = link_receive(&u->link, wake_fd, until_ns, &message, &size);

	if (!error)
		error = exchange_open_answer(&u->exchange, message, size, &body);
	return error ? error : feed_answer_decode(body, out);
}
