/* Follows renames as `log` does. The node finds those of rename(2) by inode numbers, but a publish
 * only deletes one name and adds another. Both kinds are followed here, since either can precede
 * the other. */
#include "cmd/tallyctl/history/old_names.h"

#include "cmd/tallyctl/history/rename.h"

struct name_search {
	struct ctl *ctl;
	struct span path;
	struct writer all; /* Each name that was found, encoded like those in `published`. */
	struct writer *published;
	uint64_t checked; /* The last publish for which `deletes_outside` was determined. */
	bool deletes_outside;
};

static void add_name(struct writer *names, struct span key, uint64_t revision)
{
	writer_bytes(names, key.data, key.size);
	writer_u64(names, revision);
}

static bool is_covered(const struct name_search *s, struct span key, uint64_t revision)
{
	for (struct reader r = reader_over(s->all.data, s->all.size); reader_left(&r) > 0;) {
		const bool same = span_equal(reader_bytes(&r, MVCC_KEY_MAX), key);
		if (reader_u64(&r) >= revision && same)
			return true;
	}
	return tree_has(s->path, key);
}

/* Sets s->deletes_outside for a publish. Otherwise each file that it adds would cost a search. */
static int check_publish(struct name_search *s, uint64_t revision)
{
	struct changes page = {.query = {.question = ASK_LOG, .since = revision},
			       .revision = revision,
			       .more = true};
	int status = CTL_DONE;

	if (revision == s->checked)
		return CTL_DONE;
	s->checked = revision;
	s->deletes_outside = false;
	while (status == CTL_DONE && page.more && !s->deletes_outside) {
		status = changes_fetch(s->ctl, &page);
		for (uint32_t i = 0; status == CTL_DONE && i < page.count; i++)
			s->deletes_outside |= page.all[i].aspects & ASPECT_DELETED &&
					      !tree_has(s->path, page.all[i].key);
	}
	changes_done(&page);
	return status;
}

/* Notes the old name of the file that `c` has added, if it has one. */
static int trace_addition(struct name_search *s, struct name_change c)
{
	char name[MVCC_KEY_MAX];
	int status = c.author.own_save ? check_publish(s, c.revision[NEW]) : CTL_DONE;

	if (status != CTL_DONE || (c.author.own_save && !s->deletes_outside))
		return status;
	status = rename_trace(s->ctl, &c, name);
	const uint64_t revision = c.revision[OLD] + 1;
	if (status != CTL_DONE || !rename_found(&c) || is_covered(s, c.entry[OLD].key, revision))
		return status;
	add_name(&s->all, c.entry[OLD].key, revision);
	if (c.author.own_save)
		add_name(s->published, c.entry[OLD].key, revision);
	return CTL_DONE;
}

/* Traces each file that was added at or below `key` up to `revision`, where 0 means now. */
static int trace_name(struct name_search *s, struct span key, uint64_t revision)
{
	struct changes page = {.path = key, .revision = revision, .more = true};
	int status = CTL_DONE;

	while (status == CTL_DONE && page.more) {
		status = changes_fetch(s->ctl, &page);
		for (uint32_t i = 0; status == CTL_DONE && i < page.count; i++)
			if (page.all[i].aspects & ASPECT_ADDED)
				status = trace_addition(s, page.all[i]);
	}
	changes_done(&page);
	return status;
}

int old_names_find(struct ctl *ctl, struct span path, struct writer *out)
{
	struct name_search s = {.ctl = ctl, .path = path, .published = out};
	char name[MVCC_KEY_MAX];
	int status = trace_name(&s, path, 0);

	/* Each search can append to the list, and move it. */
	for (size_t at = 0; status == CTL_DONE && at < s.all.size;) {
		struct reader r = reader_over(s.all.data + at, s.all.size - at);
		const struct span key = reader_bytes(&r, MVCC_KEY_MAX);
		const uint64_t revision = reader_u64(&r);
		at = s.all.size - reader_left(&r);
		span_copy(name, key);
		status = trace_name(&s, (struct span){name, key.size}, revision - 1);
	}
	writer_free(&s.all);
	return status;
}
