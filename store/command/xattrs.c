/* xattrs.c: reads and edits the extended attributes of a record.
 *
 * They are a sequence of (name, value) pairs, sorted bytewise by their unique names. Each string
 * has a u32 length prefix. */
#include "base/assertion.h"
#include "store/command/command.h"

#include <errno.h>
#include <sys/xattr.h>

int xattrs_each(struct span xattrs, int (*fn)(void *ctx, struct span name, struct span value),
		void *ctx)
{
	struct reader r = reader_over(xattrs.data, xattrs.size);
	while (reader_left(&r) > 0) {
		struct span name = reader_bytes(&r, UINT32_MAX);
		struct span value = reader_bytes(&r, UINT32_MAX);
		if (r.failed)
			return -EBADMSG;
		int stop = fn(ctx, name, value);
		if (stop)
			return stop;
	}
	return 0;
}

struct wanted {
	struct span name;
	struct span *value;
};

static int match(void *ctx, struct span name, struct span value)
{
	struct wanted *w = ctx;
	if (span_compare(name, w->name) != 0)
		return 0;
	*w->value = value;
	return 1;
}

int xattrs_find(struct span xattrs, struct span name, struct span *value)
{
	struct wanted w = {.name = name, .value = value};
	int found = xattrs_each(xattrs, match, &w);
	if (found < 0)
		return found;
	return found ? 0 : -ENODATA;
}

/* The state for copying xattrs while replacing the one called `name`. A NULL `value` removes it. */
struct rewrite {
	struct writer *out;
	struct span name;
	const struct span *value;
	bool placed;
};

void xattrs_add(struct writer *out, struct span name, struct span value)
{
	writer_bytes(out, name.data, name.size);
	writer_bytes(out, value.data, value.size);
}

static void xattr_insert_pending(struct rewrite *w)
{
	if (!w->placed && w->value)
		xattrs_add(w->out, w->name, *w->value);
	w->placed = true;
}

/* Copies one xattr, except the one being replaced. The new value goes in at its sorted position. */
static int copy(void *ctx, struct span name, struct span value)
{
	struct rewrite *w = ctx;
	int order = span_compare(name, w->name);
	if (order >= 0)
		xattr_insert_pending(w);
	if (order != 0)
		xattrs_add(w->out, name, value);
	return 0;
}

static int rewrite(struct span xattrs, struct span name, const struct span *value,
		   struct writer *out)
{
	struct rewrite w = {.out = out, .name = name, .value = value};
	int err = xattrs_each(xattrs, copy, &w);
	if (err < 0)
		return err;
	xattr_insert_pending(&w);
	return out->size > MVCC_XATTRS_MAX ? -ENOSPC : 0;
}

int xattrs_set(struct span xattrs, struct span name, struct span value, uint32_t flags,
	       struct writer *out)
{
	ASSERT(out->size == 0);
	struct span old;
	int err = xattrs_find(xattrs, name, &old);
	if (err == -EBADMSG)
		return err;
	if (err == 0 && (flags & XATTR_CREATE))
		return -EEXIST;
	if (err == -ENODATA && (flags & XATTR_REPLACE))
		return -ENODATA;
	if (value.size > MVCC_XATTRS_MAX)
		return -ENOSPC;
	return rewrite(xattrs, name, &value, out);
}

int xattrs_remove(struct span xattrs, struct span name, struct writer *out)
{
	ASSERT(out->size == 0);
	struct span old;
	int err = xattrs_find(xattrs, name, &old);
	if (err < 0)
		return err;
	return rewrite(xattrs, name, NULL, out);
}
