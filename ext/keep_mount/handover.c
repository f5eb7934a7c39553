/* handover.c: creates and maps the shared memory that passes from one daemon to the next, and reads
 * and answers raw FUSE requests without libfuse. */
#include "ext/keep_mount/handover.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

int handover_create(void)
{
	struct rlimit limit;

	/* ftruncate(2) would raise SIGXFSZ. */
	if (getrlimit(RLIMIT_FSIZE, &limit) == 0 && limit.rlim_cur < sizeof(struct handover))
		return -EFBIG;
	int fd = memfd_create("tallyfs-handover", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	if (fd < 0)
		return -errno;
	if (fchmod(fd, 0600) == 0 && ftruncate(fd, sizeof(struct handover)) == 0 &&
	    fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) == 0)
		return fd;
	int error = -errno;
	close(fd);
	return error;
}

struct handover *handover_map(int fd)
{
	struct stat st;

	if (fstat(fd, &st) != 0 || st.st_size != sizeof(struct handover))
		return NULL;
	void *memory =
		mmap(NULL, sizeof(struct handover), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (memory == MAP_FAILED)
		return NULL;
	madvise(memory, sizeof(struct handover), MADV_DONTDUMP);
	return memory;
}

void handover_unmap(struct handover *h)
{
	if (h)
		munmap(h, sizeof(*h));
}

bool handover_needs_reply(const struct fuse_in_header *in)
{
	return in->opcode != FUSE_FORGET && in->opcode != FUSE_BATCH_FORGET &&
	       in->opcode != FUSE_INTERRUPT && in->opcode != FUSE_NOTIFY_REPLY;
}

uint64_t handover_handle_of(const struct fuse_in_header *in)
{
	const struct fuse_setattr_in *set = (const void *)(in + 1);
	const struct fuse_getattr_in *get = (const void *)(in + 1);

	switch (in->opcode) {
	case FUSE_READ:
	case FUSE_WRITE:
	case FUSE_FALLOCATE:
	case FUSE_FLUSH:
	case FUSE_FSYNC:
	case FUSE_RELEASE:
	case FUSE_POLL:
	case FUSE_GETLK:
	case FUSE_SETLK:
	case FUSE_SETLKW:
	case FUSE_READDIR:
	case FUSE_READDIRPLUS:
	case FUSE_RELEASEDIR:
		/* The id is the first argument of each of these. */
		return *(const uint64_t *)(in + 1);
	case FUSE_SETATTR:
		return set->valid & FATTR_FH ? set->fh : 0;
	case FUSE_GETATTR:
		return get->getattr_flags & FUSE_GETATTR_FH ? get->fh : 0;
	default:
		return 0;
	}
}

/* Answers the request `unique` with `error`. Returns false if no caller waits for it. */
bool handover_reply(int device, uint64_t unique, int error)
{
	const struct fuse_out_header out = {.len = sizeof(out), .error = error, .unique = unique};

	return write(device, &out, sizeof(out)) >= 0 || errno != ENOENT;
}
