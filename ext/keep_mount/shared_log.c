/* shared_log.c: append-only logs in shared memory, which survive a crash of the daemon. A log is a
 * linked list of blocks, and one atomic store commits what was appended. The next daemon adopts the
 * logs that it needs, and sweeps (frees) all other blocks.
 *
 * block: u64 commit, u32 number of the next block, u32 unused, the bytes
 * commit: in a log's first block, its length in the low half, and the CRC32C of its bytes above
 *
 * Numbers have the machine's byte order. */
#include "ext/keep_mount/shared_log.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/crc32c.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

/* From this size on, pwrite(2) fills new pages faster than page faults do. */
#define PWRITE_BYTES_MIN (16u << 10)

struct block {
	_Atomic uint64_t commit;
	uint32_t next, unused;
	char bytes[SHARED_BLOCK_BYTES - 16];
};
_Static_assert(sizeof(struct block) == SHARED_BLOCK_BYTES, "blocks fill whole pages");

#define ROOM sizeof(((struct block *)NULL)->bytes)

static struct block *block_at(const struct shared_blocks *b, uint32_t number)
{
	ASSERT(number >= 1 && number <= b->count_max);
	return (struct block *)b->memory + (number - 1);
}

/* Takes a block's number from the stack. Returns 0 if the stack is empty. */
static uint32_t stack_pop(struct writer *stack)
{
	uint32_t number = 0;

	if (stack->size) {
		stack->size -= sizeof(number);
		memcpy(&number, stack->data + stack->size, sizeof(number));
	}
	return number;
}

/* Returns the number of a free block, or 0. *is_resident is set if its pages are allocated. */
static uint32_t block_take(struct shared_blocks *b, bool *is_resident)
{
	pthread_mutex_lock(&b->lock);
	*is_resident = b->resident.size > 0;
	uint32_t number = stack_pop(*is_resident ? &b->resident : &b->free);
	if (!number && *b->count < b->count_max)
		number = ++*b->count;
	pthread_mutex_unlock(&b->lock);
	return number;
}

/* Releases the pages of the blocks `low` to `high`, and stacks them for reuse, lowest first. */
static void blocks_free(struct shared_blocks *b, uint32_t low, uint32_t high)
{
	madvise(block_at(b, low), (size_t)(high - low + 1) * SHARED_BLOCK_BYTES, MADV_REMOVE);
	pthread_mutex_lock(&b->lock);
	for (uint32_t number = high; number >= low; number--)
		writer_raw(&b->free, &number, sizeof(number));
	pthread_mutex_unlock(&b->lock);
}

/* Frees all blocks that belong to no adopted log, in runs of adjacent numbers. */
void shared_blocks_sweep(struct shared_blocks *b)
{
	*b->count = MIN(*b->count, b->count_max);
	for (uint32_t high = *b->count, low; high > 0; high = low - 1) {
		for (low = high; low > 1 && b->adopted && !b->adopted[low] && !b->adopted[low - 1];)
			low--;
		if (!b->adopted)
			low = 1;
		if (!b->adopted || !b->adopted[high])
			blocks_free(b, low, high);
	}
	free(b->adopted);
	b->adopted = NULL;
}

void shared_blocks_trim(struct shared_blocks *b)
{
	pthread_mutex_lock(&b->lock);
	struct writer resident = b->resident;
	b->resident = (struct writer){0};
	pthread_mutex_unlock(&b->lock);
	/* Merge adjacent blocks into runs, to need fewer madvise(2) calls. */
	for (uint32_t next = stack_pop(&resident); next;) {
		uint32_t low = next, high = next;
		while ((next = stack_pop(&resident)) && (next == low - 1 || next == high + 1)) {
			low = MIN(low, next);
			high = MAX(high, next);
		}
		blocks_free(b, low, high);
	}
	writer_free(&resident);
}

void shared_blocks_close(struct shared_blocks *b)
{
	writer_free(&b->resident);
	writer_free(&b->free);
	free(b->adopted);
	*b = (struct shared_blocks){0};
}

void shared_log_append(struct shared_blocks *b, struct shared_log *log, struct span bytes)
{
	const char *from = bytes.data;

	log->overflowed |= bytes.size > UINT32_MAX - log->size;
	for (size_t left = bytes.size, piece; left && !log->overflowed; left -= piece) {
		size_t used = log->size % ROOM;
		bool has_pages = false;
		uint32_t number = used ? log->last : block_take(b, &has_pages);
		log->overflowed = number == 0;
		if (log->overflowed)
			return;
		if (!used)
			*(log->first ? &block_at(b, log->last)->next : &log->first) = number;
		log->last = number;
		piece = MIN(left, ROOM - used);
		char *to = block_at(b, number)->bytes + used;
		/* For new pages, pwrite(2) is faster than page faults. memcpy is the fallback. */
		if (has_pages || piece < PWRITE_BYTES_MIN ||
		    pwrite(b->fd, from, piece, b->offset + (to - b->memory)) != (ssize_t)piece)
			memcpy(to, from, piece);
		log->crc = crc32c(log->crc, from, piece);
		log->size += (uint32_t)piece;
		from += piece;
	}
}

void shared_log_commit(struct shared_blocks *b, const struct shared_log *log)
{
	if (log->first && !log->overflowed)
		atomic_store_explicit(&block_at(b, log->first)->commit,
				      (uint64_t)log->crc << 32 | log->size, memory_order_release);
}

/* Appends the log's bytes to `out`. Returns false if its chain leaves the pool. */
static bool log_copy(const struct shared_blocks *b, const struct shared_log *log,
		     struct writer *out)
{
	uint32_t number = log->first;

	for (size_t left = log->size; left; left -= MIN(left, ROOM)) {
		if (number == 0 || number > MIN(*b->count, b->count_max))
			return false;
		writer_raw(out, block_at(b, number)->bytes, MIN(left, ROOM));
		number = block_at(b, number)->next;
	}
	return true;
}

void shared_log_read(const struct shared_blocks *b, const struct shared_log *log,
		     struct writer *out)
{
	bool whole = log_copy(b, log, out);

	ASSERT(whole);
}

/* Copies an earlier daemon's log to `out`, and spares it from the sweep. Fails if it is damaged. */
bool shared_log_adopt(struct shared_blocks *b, uint32_t first, struct shared_log *log,
		      struct writer *out)
{
	uint32_t count = MIN(*b->count, b->count_max);
	uint64_t commit = first >= 1 && first <= count ? block_at(b, first)->commit : 0;
	const struct shared_log found = {.first = first, .size = (uint32_t)commit};

	ASSERT(out->size == 0);
	if (found.size == 0 || found.size > (uint64_t)count * ROOM || !log_copy(b, &found, out) ||
	    crc32c(0, out->data, out->size) != commit >> 32)
		return false;
	if (!b->adopted)
		b->adopted = xcalloc((size_t)count + 1, sizeof(*b->adopted));
	for (size_t left = found.size; left; left -= MIN(left, ROOM)) {
		b->adopted[first] = true;
		first = block_at(b, first)->next;
	}
	*log = found;
	return true;
}

void shared_log_free(struct shared_blocks *b, struct shared_log *log)
{
	uint32_t number = log->first;

	pthread_mutex_lock(&b->lock);
	for (size_t left = log->size; left; left -= MIN(left, ROOM)) {
		writer_raw(&b->resident, &number, sizeof(number));
		number = block_at(b, number)->next;
	}
	pthread_mutex_unlock(&b->lock);
	*log = (struct shared_log){0};
}
