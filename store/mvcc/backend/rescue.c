/* Implements rescue.h with page_walk.h. LMDB's file holds its last two transactions. Both are
 * complete stores, because LMDB never overwrites a page that one of them uses. */
#include "store/mvcc/rescue.h"

#include "store/mvcc/backend/backend.h"
#include "store/mvcc/backend/directory.h"
#include "store/mvcc/backend/page_walk.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#define COMMIT_BYTES (4u << 20)
#define FOUND 1

static const char *const databases[] = {[BACKEND_RECORDS] = "records",
					[BACKEND_BLOCKS] = "blocks",
					[BACKEND_METAS] = "metas",
					[BACKEND_STAGES] = "stages"};

/* A store's file, with its transactions. The later one comes first. */
struct source {
	int fd;
	int count;
	struct lmdb_meta_page metas[META_PAGES];
	const struct mvcc_stand_in *stand_in; /* Only a copy needs it. */
};

/* The caller closes s->fd. */
static int source_open(struct source *s, const char *dir)
{
	char path[PATH_MAX];
	snprintf(path, sizeof path, "%s/data.mdb", dir);
	s->count = 0;
	s->fd = open(path, O_RDONLY | O_CLOEXEC);
	if (s->fd < 0)
		return -errno;
	s->count = page_walk_read_metas(s->fd, s->metas);
	return 0;
}

static int find_state(void *out, struct span key, struct span value)
{
	if (!span_equal(key, span_of_string(META_STATE)))
		return 0;
	return state_decode(value, out) == 0 && state_is_known(out) ? FOUND : -EBADMSG;
}

static bool read_state(const struct source *s, int which, struct state *out)
{
	return page_walk_entries(s->fd, &s->metas[which], databases[BACKEND_METAS], find_state,
				 out) == FOUND;
}

int mvcc_rescue_position(const char *dir, struct mvcc_position *out)
{
	struct source s;
	struct state at;
	const int error = source_open(&s, dir);
	if (error)
		return error;
	const bool found = s.count == META_PAGES && read_state(&s, 0, &at);
	close(s.fd);
	if (!found)
		return -EBADMSG;
	*out = (struct mvcc_position){at.cluster_id, at.applied, at.term, at.revision,
				      at.last_time_ns};
	return 0;
}

uint64_t mvcc_rescue_unwritten_pages(const char *dir)
{
	struct source s;
	struct stat st;
	uint64_t unwritten = 0;
	if (source_open(&s, dir) != 0)
		return 0;
	if (s.count == META_PAGES && fstat(s.fd, &st) == 0) {
		const uint64_t pages = (uint64_t)st.st_size / s.metas[0].free_pages.page_bytes;
		if (pages <= s.metas[0].last_page && page_walk_check(s.fd) == 0)
			unwritten = s.metas[0].last_page + 1 - pages;
	}
	close(s.fd);
	return unwritten;
}

bool mvcc_rescue_has_bad_pages(const char *dir)
{
	struct source s;
	if (source_open(&s, dir) != 0)
		return false;
	const bool bad = s.count > 0 && page_walk_check(s.fd) == -EBADMSG;
	close(s.fd);
	return bad;
}

/* --- choosing what to copy --- */

/* What one transaction of the file has to offer. */
struct candidate {
	int which; /* Its index in source.metas. */
	bool has_state;
	bool complete; /* It has its state, and no page of it is missing. */
	bool lacks_metas;
	bool lacks_files;
	uint64_t records;
	/* The stored state if there is one, or else what the records and blocks show of it. */
	struct state state;
};

static int survey_record(void *ctx, struct span key, struct span value)
{
	struct candidate *c = ctx;
	struct record_outline r;
	struct span bytes;
	if (key.size != RECORD_KEY_BYTES || backend_check_record(value, &bytes) != 0 ||
	    record_peek(bytes, &r) != 0)
		return 0;
	c->records++;
	c->state.revision = MAX(c->state.revision, backend_key_u64(key.data));
	c->state.next_ino = MAX(c->state.next_ino, r.ino + 1);
	c->state.last_time_ns = MAX(c->state.last_time_ns, r.time_ns);
	return 0;
}

static int survey_block(void *ctx, struct span key, struct span value)
{
	struct candidate *c = ctx;
	(void)value;
	if (key.size == BLOCK_KEY_BYTES)
		c->state.next_ino = MAX(c->state.next_ino, backend_key_u64(key.data) + 1);
	return 0;
}

static struct candidate survey(const struct source *s, int which)
{
	static page_walk_entry_fn *const visitors[] = {[BACKEND_RECORDS] = survey_record,
						       [BACKEND_BLOCKS] = survey_block,
						       [BACKEND_STAGES] = NULL};
	struct candidate c = {.which = which, .complete = true};
	struct state stored;
	for (int i = BACKEND_RECORDS; i <= BACKEND_DATABASES; i++) {
		if (page_walk_entries(s->fd, &s->metas[which], databases[i], visitors[i], &c) == 0)
			continue;
		c.complete = false;
		c.lacks_metas |= i == BACKEND_METAS;
		c.lacks_files |= i != BACKEND_METAS;
	}
	c.has_state = read_state(s, which, &stored);
	c.complete = c.complete && c.has_state && c.records > 0;
	if (c.has_state)
		c.state = stored;
	return c;
}

/* Returns true if the log has all entries after `applied`, up to `needed` at least. */
static bool log_continues(const struct mvcc_log_range *log, uint64_t applied, uint64_t needed)
{
	return log->first <= applied + 1 && log->last >= MAX(needed, MAX(applied, 1));
}

/* --- copying --- */

struct copy {
	struct backend to;
	MDB_dbi dbi;
	MDB_txn *txn;
	size_t uncommitted;
};

static int copy_commit(struct copy *c)
{
	const int error = c->txn ? backend_fill_commit(c->txn) : 0;
	c->txn = NULL;
	c->uncommitted = 0;
	return error;
}

/* A damaged key may be out of order, so this does not append. LMDB can't store an empty key, or one
 * that is too long. */
static int copy_entry(void *ctx, struct span key, struct span value)
{
	struct copy *c = ctx;
	if (key.size == 0 || key.size > 1 + BACKEND_META_NAME_MAX)
		return 0;
	int error = c->txn ? 0 : backend_fill_begin(&c->to, &c->txn);
	if (!error)
		error = backend_fill_put(c->txn, c->dbi, key, value);
	c->uncommitted += key.size + value.size;
	return !error && c->uncommitted >= COMMIT_BYTES ? copy_commit(c) : error;
}

static int copy_stand_in(struct copy *c, const struct mvcc_stand_in *in)
{
	char key[1 + BACKEND_META_NAME_MAX] = "u";
	struct writer value = {0};
	span_copy(key + 1, in->name);
	in->encode((struct span){0}, &value);
	int error = c->txn ? 0 : backend_fill_begin(&c->to, &c->txn);
	if (!error)
		error = backend_errno(backend_put_checked(
			c->txn, c->to.metas, key, 1 + in->name.size, span_of_writer(&value)));
	writer_wipe(&value);
	return error;
}

static int copy_all(struct copy *c, const struct source *s, const struct candidate *from)
{
	const MDB_dbi targets[] = {0, c->to.records, c->to.blocks, c->to.metas, c->to.stages};
	struct writer state = {0};
	int error = 0;
	for (int i = BACKEND_RECORDS; i <= BACKEND_DATABASES && !error; i++) {
		c->dbi = targets[i];
		error = page_walk_entries(s->fd, &s->metas[from->which], databases[i], copy_entry,
					  c);
		error = error == -EBADMSG ? 0 : error;
	}
	state_encode(&from->state, &state);
	c->dbi = c->to.metas;
	if (!error)
		error = copy_entry(c, span_of_string(META_STATE), span_of_writer(&state));
	if (!error && from->lacks_metas)
		error = copy_stand_in(c, s->stand_in);
	writer_free(&state);
	return error ? error : copy_commit(c);
}

/* Builds the new store next to the old one, and then puts it in its place. */
static int replace_by_copy(const struct mvcc_config *config, const struct source *s,
			   const struct candidate *from)
{
	char dir[PATH_MAX];
	struct copy c = {.txn = NULL};
	snprintf(dir, sizeof dir, "%s.making", config->dir);
	backend_folder_clear(dir);
	const struct backend_config target = {
		.dir = dir, .map_bytes = config->map_bytes, .no_sync = config->no_sync};
	int error = backend_open_filling(&c.to, &target, NULL);
	if (!error)
		error = copy_all(&c, s, from);
	if (c.txn)
		backend_fill_abort(c.txn);
	if (!error)
		error = backend_sync(&c.to);
	backend_close(&c.to);
	return error ? error : backend_folder_rename(dir, config->dir, !config->no_sync);
}

/* Copies a transaction that has lost a part, and reports that. Without the state, nobody knows
 * which log entries it has applied, so it counts as having applied all of them. */
static int copy_incomplete(const struct mvcc_config *config, const struct source *s,
			   struct candidate *from, const struct mvcc_log_range *log,
			   const struct mvcc_salvage_events *events)
{
	/* The new cluster has one member, so no older version needs to read its store. */
	from->state.format = MVCC_FORMAT_LATEST;
	if (!from->has_state) {
		from->state.cluster_id = config->cluster_id;
		from->state.applied = MAX(log->last, 1);
		from->state.term = MAX(log->last_term, 1);
	}
	const int error = replace_by_copy(config, s, from);
	if (error)
		return error;
	if (from->has_state || from->lacks_files)
		events->lost(events->ctx, "some pages of the store: files can be missing or old");
	if (!from->has_state)
		events->lost(events->ctx,
			     "the store's state: changes of up to 30 s before a crash");
	if (from->lacks_metas)
		events->lost(events->ctx, s->stand_in->loss);
	return MVCC_LOST_CUTS;
}

static int rescue_from(const struct mvcc_config *config, const struct source *s,
		       const struct mvcc_log_range *log, const struct mvcc_salvage_events *events)
{
	struct candidate all[META_PAGES] = {0};
	for (int i = 0; i < s->count; i++)
		all[i] = survey(s, i);
	const uint64_t needed = all[0].state.applied;
	/* If one meta page is damaged, the other may be of the earlier transaction. */
	for (int i = 0; i < s->count; i++)
		if (all[i].complete && ((i == 0 && s->count == META_PAGES) ||
					log_continues(log, all[i].state.applied, needed)))
			return replace_by_copy(config, s, &all[i]);
	if (log_continues(log, 0, needed)) { /* The log builds the whole store again. */
		backend_folder_clear(config->dir);
		return 0;
	}
	struct candidate *best = &all[all[1].records > all[0].records];
	return best->records > 0 ? copy_incomplete(config, s, best, log, events) : -EBADMSG;
}

int mvcc_rescue(const struct mvcc_config *config, const struct mvcc_log_range *log,
		const struct mvcc_stand_in *stand_in, const struct mvcc_salvage_events *events,
		struct error *why)
{
	struct source s = {.stand_in = stand_in};
	int result = source_open(&s, config->dir);
	if (result == 0) {
		result = rescue_from(config, &s, log, events);
		close(s.fd);
	}
	if (result < 0)
		error_set(why, "%s/data.mdb: %s", config->dir,
			  result == -EBADMSG ? "no file in it can be read; recover another member, "
					       "or restore a backup"
					     : strerror(-result));
	return result;
}
