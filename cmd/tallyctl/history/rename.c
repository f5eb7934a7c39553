/* Finds where a renamed file came from. The history records each rename(2), also for the files in a
 * renamed directory. A publish only deletes one name and adds another, so there the contents are
 * compared, as git does. A save is the run of revisions of one edit, and own_save marks a publish.
 * A change's "aspects" say what differs. */
#include "cmd/tallyctl/history/rename.h"

#include "base/alloc.h"
#include "cmd/tallyctl/tree/cuts.h"
#include "cmd/tallyctl/tree/diff.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

/* Contents are compared in chunks that end at a newline or at this size. */
#define CHUNK_BYTES_MAX 64u
#define CHUNK_BUCKETS 107927u /* A prime, as in git. */
#define FNV_PRIME 16777619u
/* Much larger files would fill all buckets evenly, and so would all seem similar. */
#define COMPARED_BYTES_MAX (1u << 20)
/* The search for a deleted file reads this many pages of a publish, of about 7,000 changes each. */
#define PUBLISH_PAGES_MAX 4u

/* Adds the size of each chunk of `text` to the bucket of its hash. */
static void rename_count_chunks(const struct writer *text, uint32_t *buckets)
{
	uint32_t hash = 0, size = 0;

	for (size_t i = 0; i < text->size; i++) {
		hash = hash * FNV_PRIME + text->data[i];
		if (++size < CHUNK_BYTES_MAX && text->data[i] != '\n' && i + 1 < text->size)
			continue;
		buckets[hash % CHUNK_BUCKETS] += size;
		hash = size = 0;
	}
}

/* Estimates how many bytes two texts have in common, in any order. */
static uint64_t rename_shared_bytes(const struct writer texts[SIDES])
{
	uint32_t *buckets = xcalloc(SIDES * CHUNK_BUCKETS, sizeof(*buckets));
	uint64_t shared = 0;

	rename_count_chunks(&texts[OLD], buckets);
	rename_count_chunks(&texts[NEW], buckets + CHUNK_BUCKETS);
	for (size_t i = 0; i < CHUNK_BUCKETS; i++)
		shared += MIN(buckets[i], buckets[CHUNK_BUCKETS + i]);
	free(buckets);
	return shared;
}

int rename_compare(struct ctl *ctl, const struct name_change *gone, const struct name_change *added,
		   enum likeness *out)
{
	const struct tree_entry *a = &gone->entry[OLD], *b = &added->entry[NEW];
	const uint64_t larger = MAX(a->size, b->size);
	struct writer texts[SIDES] = {0};

	*out = LIKENESS_NONE;
	if ((a->mode ^ b->mode) & S_IFMT || larger == 0 || larger > COMPARED_BYTES_MAX ||
	    2 * MIN(a->size, b->size) < larger)
		return CTL_DONE;
	int status = diff_download(ctl, gone->key, gone->revision[OLD], &texts[OLD]);
	if (status == CTL_DONE)
		status = diff_download(ctl, added->key, added->revision[NEW], &texts[NEW]);
	if (span_equal(span_of_writer(&texts[OLD]), span_of_writer(&texts[NEW])))
		*out = LIKENESS_SAME;
	else if (2 * rename_shared_bytes(texts) >= larger)
		*out = LIKENESS_SIMILAR;
	writer_free(&texts[OLD]);
	writer_free(&texts[NEW]);
	return status;
}

/* Copies a key into `name`, so that it outlives its response. */
static struct span rename_keep(struct span key, char name[MVCC_KEY_MAX])
{
	const size_t size = MIN(key.size, MVCC_KEY_MAX);

	return (struct span){memcpy(name, key.data, size), size};
}

/* Sets *from, which points into `name`, if the save `c` began with a rename to its key. */
static int rename_recorded(struct ctl *ctl, const struct name_change *c, char name[MVCC_KEY_MAX],
			   struct span *from)
{
	const uint64_t first = c->revision[OLD] + 1;
	struct rpc_request r = {
		.type = REQUEST_LOG, .key = c->key, .rev = first, .query.since = first};
	int status = CTL_DONE;

	*from = (struct span){0};
	for (bool more = true; more && from->size == 0;) {
		struct client_call call = {.endpoint = CLIENT_ANY};
		const struct response *page = &call.response;
		status = ctl_call(ctl, &call, &r);
		for (uint32_t i = 0; status == CTL_DONE && i < page->kvs_count; i++)
			if (page->kvs[i].flags & KV_RENAMED && !tree_has(c->key, page->kvs[i].key))
				*from = rename_keep(page->kvs[i].key, name);
		more = status == CTL_DONE && log_request_advance(&r, page) && r.rev == first;
		client_call_done(&call);
	}
	return status;
}

/* Fetches the last save of `key` from the revision `since` to `until`. *out stays zeroed if there
 * is none. */
static int rename_last_change(struct ctl *ctl, struct span key, uint64_t since, uint64_t until,
			      struct name_change *out)
{
	struct changes page = {.path = key, .query.since = since, .revision = until, .limit = 1};
	const int status = changes_fetch(ctl, &page);

	*out = (struct name_change){0};
	if (status == CTL_DONE && page.count > 0 && span_equal(page.all[0].key, key)) {
		*out = page.all[0];
		out->key = out->entry[OLD].key = out->entry[NEW].key = key;
		out->message = (struct span){0};
	}
	changes_done(&page);
	return status;
}

static const char *rename_base_name(struct span key, char text[MVCC_KEY_MAX + 1])
{
	snprintf(text, MVCC_KEY_MAX + 1, "%.*s", (int)key.size, (const char *)key.data);
	return strrchr(text, '/') ? strrchr(text, '/') + 1 : text;
}

/* Sets *temporary if `from` was written only to create the file of `c`: it has a name such as
 * f.new, .f.a1B2c3 or tmp.a1B2c3, and was created by the same user just before the rename. */
static int rename_is_temporary(struct ctl *ctl, const struct name_change *c, struct span from,
			       bool *temporary)
{
	char texts[SIDES][MVCC_KEY_MAX + 1];
	const char *old = rename_base_name(from, texts[OLD]);
	const char *new = rename_base_name(c->key, texts[NEW]);
	struct name_change born;
	struct span earlier = {0};

	*temporary = false;
	if (strcmp(old, new) == 0 || !(old[0] == '.' || strstr(old, "tmp") || strstr(old, new)))
		return CTL_DONE;
	int status = rename_last_change(ctl, from, 0, c->revision[OLD], &born);
	if (!(born.aspects & ASPECT_ADDED) || born.author.own_save ||
	    born.author.uid != c->author.uid || strcmp(born.author.node, c->author.node) != 0 ||
	    c->time_ns - c->save_duration_ns - born.time_ns >= SAVE_PAUSE_NS)
		return status;
	status = rename_recorded(ctl, &born, texts[OLD], &earlier);
	*temporary = earlier.size == 0;
	return status;
}

/* Makes the file that `gone` deleted the old side of `c`. Adds mode and owner to `aspects`. */
static void rename_join(struct name_change *c, const struct name_change *gone, unsigned aspects)
{
	const struct tree_entry *a = &gone->entry[OLD], *b = &c->entry[NEW];

	c->aspects = (uint8_t)(aspects | ((a->mode ^ b->mode) & ALLPERMS ? ASPECT_MODE : 0) |
			       (a->uid == b->uid && a->gid == b->gid ? 0 : ASPECT_OWNER));
	c->entry[OLD] = *a;
}

/* Looks for the file of `c` among those that the same publish has deleted. An identical file is
 * preferred to a similar one, and then one with the same base name. */
static int rename_trace_content(struct ctl *ctl, struct name_change *c, char name[MVCC_KEY_MAX])
{
	struct changes page = {.query = {.question = ASK_LOG, .since = c->revision[NEW]},
			       .revision = c->revision[NEW],
			       .more = true};
	char texts[SIDES][MVCC_KEY_MAX + 1];
	const char *base = rename_base_name(c->key, texts[NEW]);
	unsigned compared = 0, best = 0;
	int status = CTL_DONE;

	for (unsigned pages = 0; status == CTL_DONE && page.more && pages < PUBLISH_PAGES_MAX;
	     pages++) {
		status = changes_fetch(ctl, &page);
		for (uint32_t i = 0; status == CTL_DONE && i < page.count; i++) {
			const struct name_change *gone = &page.all[i];
			const bool namesake =
				!strcmp(rename_base_name(gone->key, texts[OLD]), base);
			enum likeness likeness;
			if (!(gone->aspects & ASPECT_DELETED) ||
			    (!namesake && compared++ >= RENAME_CANDIDATES_MAX))
				continue;
			status = rename_compare(ctl, gone, c, &likeness);
			const unsigned score = 2 * likeness + namesake;
			if (likeness == LIKENESS_NONE || score <= best)
				continue;
			best = score;
			rename_join(c, gone, likeness == LIKENESS_SAME ? 0 : ASPECT_CONTENT);
			c->entry[OLD].key = rename_keep(gone->key, name);
		}
	}
	changes_done(&page);
	return status;
}

/* If `c` added a file by renaming another, makes that its old side. `name` stores the old key. */
int rename_trace(struct ctl *ctl, struct name_change *c, char name[MVCC_KEY_MAX])
{
	const uint64_t first = c->revision[OLD] + 1;
	struct name_change gone = {0}, edit = {0};
	struct span from;
	bool temporary = false;

	if (!(c->aspects & ASPECT_ADDED) || S_ISDIR(c->entry[NEW].mode))
		return CTL_DONE;
	int status = rename_recorded(ctl, c, name, &from);
	if (status == CTL_DONE && from.size == 0)
		return c->author.own_save ? rename_trace_content(ctl, c, name) : CTL_DONE;
	if (status == CTL_DONE)
		status = rename_is_temporary(ctl, c, from, &temporary);
	if (status == CTL_DONE && !temporary)
		status = rename_last_change(ctl, from, first, first, &gone);
	if (status == CTL_DONE && !temporary && gone.entry[OLD].mode == 0 &&
	    cuts_end_below(ctl, from) >= first)
		ctl_message("%.*s was renamed from %.*s in revision %" PRIu64
			    ", but the history of that name has been deleted",
			    (int)c->key.size, (const char *)c->key.data, (int)from.size,
			    (const char *)from.data, first);
	if (status != CTL_DONE || gone.entry[OLD].mode == 0 || S_ISDIR(gone.entry[OLD].mode))
		return status;
	/* The save may have continued after the rename. */
	if (first < c->revision[NEW])
		status = rename_last_change(ctl, c->key, first + 1, c->revision[NEW], &edit);
	rename_join(c, &gone, edit.aspects & (ASPECT_CONTENT | ASPECT_TYPE | ASPECT_XATTRS));
	return status;
}

int rename_find_last(struct ctl *ctl, struct changes log, struct name_change *out,
		     char name[MVCC_KEY_MAX])
{
	int status = CTL_DONE;

	for (log.more = true; status == CTL_DONE && log.more;) {
		status = changes_fetch(ctl, &log);
		for (uint32_t i = 0; status == CTL_DONE && i < log.count; i++) {
			struct name_change *c = &log.all[i];
			const bool below = !span_equal(c->key, log.path); /* It is a directory. */
			if (!below)
				status = rename_trace(ctl, c, name);
			if (rename_found(c))
				*out = *c;
			if (below || rename_found(c)) {
				log.more = false;
				break;
			}
		}
	}
	changes_done(&log);
	return status;
}

/* Replaces *path, a name at revision `from` (0 for now), by the earlier one at revision `to`. */
int rename_rewind(struct ctl *ctl, struct span *path, uint64_t from, uint64_t to,
		  char name[MVCC_KEY_MAX])
{
	char older[MVCC_KEY_MAX];

	while (from == 0 || from > to) {
		const struct changes log = {.path = *path, .query.since = to + 1, .revision = from};
		struct name_change rename = {0};
		const int status = rename_find_last(ctl, log, &rename, older);
		if (status != CTL_DONE || rename.revision[OLD] == 0)
			return status;
		*path = rename_keep(rename.entry[OLD].key, name);
		from = rename.revision[OLD];
	}
	return CTL_DONE;
}
