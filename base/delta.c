/* delta.c: compresses data against a similar `base`, such as another version, with libzstd. */
#include "base/delta.h"

#include "base/alloc.h"
#include "base/assertion.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <zstd.h>

#define LEVEL 1

/* A new context would cost more than the delta of a block, so each thread keeps its own. */
struct contexts {
	ZSTD_CCtx *make;
	ZSTD_DCtx *apply;
};

static pthread_key_t contexts_key;

static void contexts_free(void *ctx)
{
	struct contexts *c = ctx;

	ZSTD_freeCCtx(c->make);
	ZSTD_freeDCtx(c->apply);
	free(c);
}

static void contexts_init(void)
{
	int error = pthread_key_create(&contexts_key, contexts_free);

	ASSERT(error == 0);
}

static struct contexts *thread_contexts(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, contexts_init);
	struct contexts *c = pthread_getspecific(contexts_key);
	if (c)
		return c;
	c = xmalloc(sizeof(*c));
	*c = (struct contexts){ZSTD_createCCtx(), ZSTD_createDCtx()};
	if (!c->make || !c->apply || pthread_setspecific(contexts_key, c) != 0)
		abort_because("out of memory for zstd");
	ZSTD_CCtx_setParameter(c->make, ZSTD_c_compressionLevel, LEVEL);
	return c;
}

size_t delta_make(struct span data, struct span base, void *out, size_t room)
{
	ZSTD_CCtx *c = thread_contexts()->make;

	/* A call that ran out of space has left its frame unfinished. */
	ZSTD_CCtx_reset(c, ZSTD_reset_session_only);
	ZSTD_CCtx_refPrefix(c, base.data, base.size);
	size_t size = ZSTD_compress2(c, out, room, data.data, data.size);
	return ZSTD_isError(size) ? 0 : size;
}

/* Returns whether `delta` is exactly one frame of zstd's current format. This keeps untrusted input
 * away from the decoders for legacy formats, which Debian's libzstd includes. */
static bool is_one_frame(struct span delta)
{
	struct reader r = reader_over(delta.data, delta.size);

	return reader_u32(&r) == ZSTD_MAGICNUMBER &&
	       ZSTD_findFrameCompressedSize(delta.data, delta.size) == delta.size;
}

ssize_t delta_apply(struct span delta, struct span base, void *out, size_t room)
{
	ZSTD_DCtx *c = thread_contexts()->apply;

	if (!is_one_frame(delta))
		return -EBADMSG;
	ZSTD_DCtx_reset(c, ZSTD_reset_session_only);
	ZSTD_DCtx_refPrefix(c, base.data, base.size);
	size_t size = ZSTD_decompressDCtx(c, out, room, delta.data, delta.size);
	return ZSTD_isError(size) ? -EBADMSG : (ssize_t)size;
}
