/* ino_alloc.c: hands out inode numbers from a batch that the cluster has reserved for this mount. A
 * new file needs its number at open(2), before the cluster knows the file. */
#include "fs/fuse/ino_alloc.h"

#include "fs/fuse/internal.h"

#include <errno.h>

/* Receives a new batch of inode numbers, and gives the first number to the request. */
static void ino_batch_received(struct request *rq, int error)
{
	struct ino_batch *batch = &rq->fs->fuse->ino_batch;

	pthread_mutex_lock(&batch->lock);
	batch->coming = false;
	if (!error) {
		rq->create.ino = rq->op.result.count; /* This field holds the first number. */
		batch->next = rq->create.ino + 1;
		batch->end = rq->create.ino + COMMAND_NUMBERS_COUNT;
	}
	pthread_mutex_unlock(&batch->lock);
	request_resume(rq, error);
}

/* Tries again after waiting for another request's batch. The no-op command yields -ENOENT. */
static void ino_batch_awaited(struct request *rq, int error)
{
	if (error && error != -ENOENT)
		request_resume(rq, error);
	else
		ino_alloc_take(rq, request_pop(rq));
}

/* Stores a unique inode number in rq->create.ino, and then calls `next`. */
void ino_alloc_take(struct request *rq, request_step *next)
{
	struct ino_batch *batch = &rq->fs->fuse->ino_batch;

	pthread_mutex_lock(&batch->lock);
	bool is_coming = batch->coming;
	rq->create.ino = batch->next < batch->end ? batch->next++ : 0;
	batch->coming |= !rq->create.ino;
	pthread_mutex_unlock(&batch->lock);
	request_push(rq, next);
	if (rq->create.ino) {
		request_resume(rq, 0);
	} else if (is_coming) {
		/* A batch is being fetched, and a second would displace one in use. Wait behind a
		 * no-op command, which signals and timeout= can interrupt as usual. */
		request_submit(rq, &COMMAND_NOTHING, ino_batch_awaited);
	} else {
		struct command c = request_command(rq, COMMAND_NUMBERS);
		c.numbers.count = COMMAND_NUMBERS_COUNT;
		request_submit(rq, &c, ino_batch_received);
	}
}
