/* marks.c: carries marks over a restart of the daemon. A mark makes rename(2) and link(2) fail for
 * a file whose save was dropped, so that a script can't install an incomplete file (losses.h). */
#include "ext/keep_mount/internal.h"

#include "fs/cache/permission.h"

#include <errno.h>

static void mark_fields(struct fields *c, struct loss_mark *mark)
{
	FIELD(c, mark->ino);
	FIELD(c, mark->uid);
	FIELD(c, mark->error);
	FIELD(c, mark->bars);
	FIELD(c, mark->made_ns);
	FIELD(c, mark->name);
	/* A record of release 0.9.0 ends here. */
	if (c->decodes ? reader_left(&c->in) > 0 : mark->is_partial)
		FIELD(c, mark->is_partial);
	fields_check(c, mark->ino != 0 && mark->bars <= BARS_BOTH && mark->error < 0 &&
				mark->error > -KEPT_ERRNO_END);
}

void kept_mark_changed(struct fs *fs, uint32_t slot, const struct loss_mark *mark)
{
	struct loss_mark copy = *mark;
	struct fields c;

	fields_encode(&c);
	if (mark->ino)
		mark_fields(&c, &copy);
	kept_put(fs, KEPT_MARK, slot, &c);
}

int kept_marks_restore(struct fs *fs)
{
	struct fields c;

	for (uint32_t slot = 0; slot < LOSSES_MARKS_MAX; slot++) {
		/* The last daemon has reviewed its marks for the events that it has followed. */
		struct loss_mark mark = {.revision = permission_followed(fs)};
		if (!kept_get(fs, KEPT_MARK, slot, &c))
			continue;
		mark_fields(&c, &mark);
		if (!reader_done(&c.in))
			return -EBADMSG;
		losses_restore(fs, slot, mark);
	}
	return 0;
}

void kept_marks_record(struct fs *fs)
{
	losses_each(fs, kept_mark_changed);
}
