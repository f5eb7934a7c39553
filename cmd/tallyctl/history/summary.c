/* Turns the changes of a save (the revisions of one edit) into rows: one per path, or for a large
 * save a single row with the common directory. */
#include "cmd/tallyctl/history/summary.h"

#include "base/assertion.h"
#include "cmd/tallyctl/ctl.h"

static struct name_change listed_change(const struct summary *s, uint64_t index)
{
	struct name_change c;
	const int error =
		change_decode((struct span){s->listed[index].data, s->listed[index].size}, &c);

	ASSERT(error == 0);
	return c;
}

/* Shortens `directory` until it contains `key`. */
static struct span common_directory(struct span directory, struct span key)
{
	const char *text = directory.data;

	while (directory.size > 0 && !tree_has(directory, key))
		while (--directory.size > 0 && text[directory.size] != '/')
			continue;
	return directory;
}

int summary_add(struct summary *s, const struct name_change *c)
{
	/* All changes of a save are compared with the same older revision. */
	const int status = c->revision[OLD] == s->whole.revision[OLD] ? CTL_DONE : summary_flush(s);

	if (s->paths < SUMMARY_LISTED_MAX) {
		writer_clear(&s->listed[s->paths]);
		change_encode(&s->listed[s->paths], c);
	}
	if (s->paths++ == 0)
		s->whole = listed_change(s, 0);
	s->whole.aspects |= c->aspects;
	s->whole.key = common_directory(s->whole.key, c->key);
	return status;
}

int summary_flush(struct summary *s)
{
	const uint64_t paths = s->paths;
	int status = CTL_DONE;

	s->paths = 0;
	if (paths > SUMMARY_LISTED_MAX) {
		if (s->whole.key.size == 0)
			s->whole.key = (struct span){"/", 1};
		return s->row(s->ctx, &s->whole, paths);
	}
	for (uint64_t i = 0; i < paths && status == CTL_DONE; i++) {
		const struct name_change c = listed_change(s, i);
		status = s->row(s->ctx, &c, 1);
	}
	return status;
}

void summary_free(struct summary *s)
{
	for (size_t i = 0; i < SUMMARY_LISTED_MAX; i++)
		writer_free(&s->listed[i]);
}
