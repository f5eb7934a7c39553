/* queue.h: a queue of bytes. Append to `buffer` as to any writer. A zeroed queue is empty. */
#ifndef TALLY_EXT_ETCD_HTTP_QUEUE_H
#define TALLY_EXT_ETCD_HTTP_QUEUE_H

#include "base/codec.h"

#include <string.h>

struct byte_queue {
	struct writer buffer;
	size_t taken; /* The bytes at the start of `buffer` that have left the queue. */
};

static inline size_t byte_queue_size(const struct byte_queue *q)
{
	return q->buffer.size - q->taken;
}

/* Returns the first byte of a queue that is not empty. */
static inline const uint8_t *byte_queue_front(const struct byte_queue *q)
{
	return q->buffer.data + q->taken;
}

/* Removes `size` bytes from the front. An empty queue keeps at most a page of memory. */
static inline void byte_queue_take(struct byte_queue *q, size_t size)
{
	q->taken += size;
	size_t left = byte_queue_size(q);
	if (left > q->taken)
		return;
	if (left > 0)
		memmove(q->buffer.data, byte_queue_front(q), left);
	q->buffer.size = left;
	q->taken = 0;
	if (left == 0 && q->buffer.capacity > 4096)
		writer_free(&q->buffer);
}

#endif
