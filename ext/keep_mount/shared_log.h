/* shared_log.h: append-only logs of bytes in shared memory, which stay consistent even if their
 * writer is killed at any point.
 *
 * A log is a chain of blocks. One word in its first block has the committed length and a checksum.
 * Freed blocks stay resident, ready for reuse, until shared_blocks_trim releases their pages.
 *
 * One thread at a time may use a log. No lock is taken under that of the pool (fs/LOCKING.md). */
#ifndef TALLY_EXT_KEEP_MOUNT_SHARED_LOG_H
#define TALLY_EXT_KEEP_MOUNT_SHARED_LOG_H

#include "base/codec.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/types.h>

#define SHARED_BLOCK_BYTES (64u << 10)

/* The pool of blocks. Blocks are numbered from 1. The owner sets the first five fields, and zeroes
 * the others. */
struct shared_blocks {
	char *memory;
	int fd;       /* The file that `memory` maps. */
	off_t offset; /* The offset of `memory` in that file. */
	uint32_t count_max;
	_Atomic uint32_t *count; /* This shared word says how many blocks were ever used. */
	pthread_mutex_t lock;    /* This lock guards the fields below. */
	struct writer resident;  /* A stack of the free blocks whose pages are still allocated. */
	struct writer free;      /* A stack of the numbers of the other free blocks. */
	bool *adopted;           /* For each block, whether shared_log_adopt has found it in use. */
};

/* A zeroed struct is an empty log. */
struct shared_log {
	uint32_t first, last; /* The first block is the log's name for shared_log_adopt. */
	uint32_t size, crc;   /* These include the bytes that are not committed yet. */
	bool overflowed;      /* True if the pool ran out of blocks. The log is then unusable. */
};

/* Frees all blocks that an earlier writer has used, except those of the adopted logs. Call it once,
 * before the first append. */
void shared_blocks_sweep(struct shared_blocks *b);
/* Gives the pages of the resident blocks back to the system. */
void shared_blocks_trim(struct shared_blocks *b);
/* Frees the pool's own memory, and leaves all logs as they are. */
void shared_blocks_close(struct shared_blocks *b);

/* Appends uncommitted bytes, taking new blocks as needed. Sets log->overflowed if none is left. */
void shared_log_append(struct shared_blocks *b, struct shared_log *log, struct span bytes);
/* Makes the appended bytes visible to the next process. */
void shared_log_commit(struct shared_blocks *b, const struct shared_log *log);
/* Appends all bytes of the log to `out`. */
void shared_log_read(const struct shared_blocks *b, const struct shared_log *log,
		     struct writer *out);
/* Opens the log of an earlier writer, and appends its committed bytes to `out`. Returns false if it
 * is damaged. The log may be read and freed, but takes no more bytes. */
bool shared_log_adopt(struct shared_blocks *b, uint32_t first, struct shared_log *log,
		      struct writer *out);
/* Frees the log's blocks, and leaves it empty. */
void shared_log_free(struct shared_blocks *b, struct shared_log *log);

#endif
