/* ino_alloc.c: hands out inode numbers from a batch that the cluster has reserved for this
 * mount. */
#include "fs/fuse/ino_alloc.h"

static uint64_t ino_take_reserved(struct fs *fs)
{
	uint64_t number = 0;

	pthread_mutex_lock(&fs->numbers_lock);
	if (fs->numbers_next < fs->numbers_end)
		number = fs->numbers_next++;
	pthread_mutex_unlock(&fs->numbers_lock);
	return number;
}

/* Receives a new batch of inode numbers, and gives the first number to the request. If two requests
 * fetched batches at once, the mount retains the later batch. The cluster accepts numbers from
 * both. */
static void ino_batch_received(struct request *rq, int error)
{
	struct fs *fs = rq->fs;

	if (!error) {
		rq->number = rq->op.result.count;
		pthread_mutex_lock(&fs->numbers_lock);
		if (fs->numbers_end < rq->number) {
			fs->numbers_next = rq->number + 1;
			fs->numbers_end = rq->number + COMMAND_NUMBERS_COUNT;
		}
		pthread_mutex_unlock(&fs->numbers_lock);
	}
	rq->number_taken(rq, error);
}

void ino_alloc_take(struct request *rq, request_step *next)
{
	rq->number = ino_take_reserved(rq->fs);
	rq->number_taken = next;
	if (rq->number) {
		next(rq, 0);
		return;
	}
	struct command c = request_command(rq, COMMAND_NUMBERS);
	c.numbers.count = COMMAND_NUMBERS_COUNT;
	request_submit(rq, &c, ino_batch_received);
}
