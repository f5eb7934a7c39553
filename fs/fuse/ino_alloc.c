/* ino_alloc.c: hands out inode numbers from a batch that the cluster has reserved for this
 * mount. */
#include "fs/fuse/ino_alloc.h"

#include <errno.h>

/* Receives a new batch of inode numbers, and gives the first number to the request. */
static void ino_batch_received(struct request *rq, int error)
{
	struct fs *fs = rq->fs;

	pthread_mutex_lock(&fs->numbers_lock);
	fs->numbers_coming = false;
	if (!error) {
		rq->number = rq->op.result.count;
		fs->numbers_next = rq->number + 1;
		fs->numbers_end = rq->number + COMMAND_NUMBERS_COUNT;
	}
	pthread_mutex_unlock(&fs->numbers_lock);
	request_resume(rq, error);
}

static void ino_batch_awaited(struct request *rq, int error)
{
	if (error && error != -ENOENT)
		request_resume(rq, error);
	else
		ino_alloc_take(rq, request_pop(rq));
}

void ino_alloc_take(struct request *rq, request_step *next)
{
	struct fs *fs = rq->fs;

	pthread_mutex_lock(&fs->numbers_lock);
	bool is_coming = fs->numbers_coming;
	rq->number = fs->numbers_next < fs->numbers_end ? fs->numbers_next++ : 0;
	fs->numbers_coming |= !rq->number;
	pthread_mutex_unlock(&fs->numbers_lock);
	request_push(rq, next);
	if (rq->number) {
		request_resume(rq, 0);
	} else if (is_coming) {
		/* A second batch would displace one that is in use. So this request waits behind a
		 * command without effect, which signals and timeout= can end as usual. */
		request_submit(rq, &COMMAND_NOTHING, ino_batch_awaited);
	} else {
		struct command c = request_command(rq, COMMAND_NUMBERS);
		c.numbers.count = COMMAND_NUMBERS_COUNT;
		request_submit(rq, &c, ino_batch_received);
	}
}
