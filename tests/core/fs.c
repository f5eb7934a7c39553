/* Stand-ins for fs/ext.h, with which `make check-core` links. Those that abort can be reached
 * only with a feature. */
#include "fs/ext.h"

#include <stdlib.h>

#pragma GCC diagnostic ignored "-Wunused-parameter"

int keep_open(struct fs *fs, struct error *why)
{
	return 0;
}

bool keep_inherits(const struct fs *fs)
{
	return false;
}

int keep_attach(struct fs *fs)
{
	abort();
}

struct writer *keep_init_request(struct fs *fs)
{
	abort();
}

int keep_start(struct fs *fs, struct error *why)
{
	abort();
}

void keep_revalidate(struct fs *fs)
{
	abort();
}

uint64_t keep_inotify_revision(const struct fs *fs)
{
	abort();
}

void keep_resume_requests(struct fs *fs)
{
	abort();
}

int keep_receive(struct fs *fs, struct fuse_buf *request)
{
	abort();
}

void keep_process(struct fs *fs, const struct fuse_buf *request)
{
	abort();
}

bool keep_hand_over(struct fs *fs, int64_t end_ns)
{
	abort();
}

void keep_release(struct fs *fs)
{
}

void keep_free(struct fs *fs)
{
}

void ext_mirror_metrics(struct mirror *m, const struct store_metrics *f, struct writer *out)
{
	abort();
}

void ext_metrics(struct store *s, struct writer *out)
{
}
