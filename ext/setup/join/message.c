/* Encodes the messages of a join. `bytes` is a little-endian u32 length followed by the data.
 *
 *   request   bytes name, bytes address, bytes replaces
 *   reply     bytes refusal, bytes secret, bytes mountpoint, bytes options, bytes voters,
 *             u64 cluster_id
 *
 * A message is valid if each text fits its field and has no NUL. Later bytes are ignored. */
#include "ext/setup/join/message.h"

#include <errno.h>

void admit_request_encode(struct writer *w, const struct admit_request *q)
{
	writer_string(w, q->who.name);
	writer_string(w, q->who.address);
	writer_string(w, q->replaces);
}

int admit_request_decode(struct span bytes, struct admit_request *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct admit_request q = {0};

	reader_text(&r, q.who.name, sizeof(q.who.name));
	reader_text(&r, q.who.address, sizeof(q.who.address));
	reader_text(&r, q.replaces, sizeof(q.replaces));
	if (r.failed)
		return -EBADMSG;
	*out = q;
	return 0;
}

void admit_reply_encode(struct writer *w, const struct admit_reply *a)
{
	writer_string(w, a->refusal);
	writer_bytes(w, a->secret.data, a->secret.size);
	writer_string(w, a->mountpoint);
	writer_string(w, a->options);
	writer_string(w, a->voters);
	writer_u64(w, a->cluster_id);
}

int admit_reply_decode(struct span bytes, struct admit_reply *out)
{
	struct reader r = reader_over(bytes.data, bytes.size);
	struct admit_reply a = {0};

	reader_text(&r, a.refusal, sizeof(a.refusal));
	a.secret = reader_bytes(&r, SECRET_FILE_MAX + 1);
	reader_text(&r, a.mountpoint, sizeof(a.mountpoint));
	reader_text(&r, a.options, sizeof(a.options));
	reader_text(&r, a.voters, sizeof(a.voters));
	a.cluster_id = reader_u64(&r);
	if (r.failed)
		return -EBADMSG;
	*out = a;
	return 0;
}
