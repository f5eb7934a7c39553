/* update.c: the steps of the thread `owners`. store/owners/README.md describes their order. */
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/fuse/connection.h"
#include "fs/owners/internal.h"
#include "fs/writeback/writeback.h"
#include "store/owners/convert.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>

#define POLL_MS 20
/* A member waits this long for open files before it commits them, and as long again. */
#define OPEN_FILES_NS NS_PER_S
/* The conversion waits this long for the other members to switch. */
#define MEMBERS_NS (10 * NS_PER_S)
#define PASSES_MAX 16

struct waited_op {
	struct store_op op;
	pthread_mutex_t lock;
	pthread_cond_t changed;
	bool done;
};

static void op_done(struct store_op *op)
{
	struct waited_op *w = (struct waited_op *)op;

	pthread_mutex_lock(&w->lock);
	w->done = true;
	pthread_cond_signal(&w->changed);
	pthread_mutex_unlock(&w->lock);
}

/* Reads must continue without a quorum, even if the accounts change again while this waits. */
static bool should_give_up(struct fs *fs)
{
	struct owners *o = fs->owners;

	return o->stopping || store_cut_off(fs->store) ||
	       (o->state == OWNERS_BINDING && account_files_changed(o));
}

/* Submits a command, and waits for its result. Returns -EINTR if the thread must start over. */
static int submit(void *ctx, struct command *c)
{
	struct fs *fs = ctx;
	struct waited_op w = {.op.done = op_done, .lock = PTHREAD_MUTEX_INITIALIZER};

	if (store_cut_off(fs->store))
		return -ETIMEDOUT;
	cond_init_monotonic(&w.changed);
	c->write.truncate_to = COMMAND_NO_TRUNCATE;
	store_submit(fs->store, c, &w.op);
	for (bool done = false; !done;) {
		pthread_mutex_lock(&w.lock);
		if (!w.done)
			cond_wait_until(&w.changed, &w.lock, clock_mono_ns() + NS_PER_S / 10);
		done = w.done;
		pthread_mutex_unlock(&w.lock);
		owners_end_interrupted(fs);
		if (!done && should_give_up(fs))
			store_interrupt(fs->store, &w.op, clock_mono_ns());
	}
	pthread_cond_destroy(&w.changed);
	record_done(&w.op.result.attr);
	writer_free(&w.op.result.reply);
	return w.op.result.error;
}

void owners_invalidate(struct fs *fs)
{
	struct inode **all;

	if (!fs->session) /* A witness has no inodes. */
		return;
	const size_t count = inodes_with_owners(&fs->inodes, &all);
	for (size_t i = 0; i < count; i++) {
		if (all[i]->kind == INODE_DIR || all[i]->kind == INODE_FILE) {
			permission_forget(fs, all[i]);
			all[i]->checked = 0;
			page_inval_attr(fs, all[i]);
		} else {
			connection_invalidate(fs, inode_id(&fs->inodes, all[i]), -1, 0);
		}
		inode_put(&fs->inodes, all[i]);
	}
	free(all);
}

static int load_table(struct fs *fs)
{
	struct owners *o = fs->owners;
	struct accounts *table;
	const int error = accounts_load(fs->mvcc, &table);

	if (error)
		return error;
	accounts_free(o->table);
	o->table = table;
	return 0;
}

static void follow_app_group(struct fs *fs)
{
	const char *name = fs->config.app_group;
	const struct account *group =
		name ? accounts_find(fs->owners->local, ACCOUNT_GROUP, span_of_string(name)) : NULL;

	if (group) /* Once it is deleted there, its old number may be another group's. */
		fs->config.app_gid = 0;
	fs->app_gid = group ? (uint32_t)group->number : fs->config.app_gid;
}

int owners_install(struct fs *fs)
{
	struct owners *o = fs->owners;
	const int error = load_table(fs);

	follow_app_group(fs);
	if (error)
		return error;
	struct accounts *none = accounts_decode((struct span){0});
	const bool translates = store_translates(fs->store, o->table);
	const bool changed = ids_install(
		id_map_new(translates ? o->table : none, o->local, store_owners_mode(fs->store)));
	accounts_free(none);
	if (changed && o->tid > 0) /* Otherwise the mount is not served yet. */
		owners_invalidate(fs);
	if (changed)
		o->invalidate_ns = clock_mono_ns() + NS_PER_S;
	if (!translates && o->table->count > 0) /* Others may convert files at any moment. */
		o->state = OWNERS_CLOSED;
	o->has_map = true;
	o->table_stamp = accounts_stamp_of(span_of_writer(&o->table->bytes));
	o->follows_table = store_mirror(fs->store) || o->table->count == 0 ||
			   !accounts_all_members_have(o->table, ACCOUNT_CONVERTED);
	return 0;
}

/* Submits a list, which it frees, and loads the resulting table. */
static int submit_list(struct fs *fs, const char *switching_member, struct writer *list)
{
	struct command c = {.type = COMMAND_ACCOUNTS,
			    .key2 = span_of_string(switching_member),
			    .mode = store_owners_mode(fs->store),
			    .value = span_of_writer(list)};
	const int error = submit(fs, &c);

	writer_free(list);
	return error ? error : load_table(fs);
}

static int bind_names(struct fs *fs)
{
	struct owners *o = fs->owners;
	int error = 0;

	while (!error && store_owners_mode(fs->store) == OWNERS_BY_NAME) {
		struct writer missing = {0};
		accounts_missing(o->table, o->local, &missing);
		if (missing.size == 0)
			break;
		if (o->state != OWNERS_CLOSED)
			owners_enter(fs, OWNERS_BINDING, 0);
		error = submit_list(fs, "", &missing);
	}
	if (error == -ENOSPC)
		log_warn("the cluster's table of accounts is full, so the files of this machine's "
			 "new accounts are not theirs on other machines");
	return error == -ENOSPC ? 0 : error;
}

static bool map_changes(const struct id_map *map, uint32_t uid, uint32_t gid)
{
	return id_map_to_cluster(map, ACCOUNT_USER, uid) != uid ||
	       id_map_to_cluster(map, ACCOUNT_GROUP, gid) != gid;
}

enum open_files { OPEN_FILES_WAIT, OPEN_FILES_COMMIT };

/* Returns whether an open file has IDs that are not stored yet, and that may need a conversion. */
static bool has_unstored_ids(struct fs *fs, const struct id_map *map, enum open_files action)
{
	struct inode **changed;
	const size_t count = inodes_changed(&fs->inodes, &changed);
	bool any = false;

	for (size_t i = 0; i < count; i++) {
		struct file *f = &changed[i]->file;
		struct stat st;
		pthread_mutex_lock(&f->lock);
		file_stat(f, &st);
		const bool has_new_ids = !f->version || f->attr.mask & (SET_UID | SET_GID);
		const bool matters = (has_new_ids && map_changes(map, st.st_uid, st.st_gid)) ||
				     (!f->version && f->inherited.size > 0);
		pthread_mutex_unlock(&f->lock);
		if (matters && action == OPEN_FILES_COMMIT)
			writeback_background(fs, changed[i]);
		any |= matters;
		inode_put(&fs->inodes, changed[i]);
	}
	free(changed);
	return any;
}

static bool await_idle(struct fs *fs, const struct id_map *map)
{
	const int64_t end_ns = clock_mono_ns() + OPEN_FILES_NS;

	do {
		poll(NULL, 0, POLL_MS);
		owners_end_interrupted(fs);
		if (requests_in_flight(fs) <= requests_parked(fs) &&
		    !has_unstored_ids(fs, map, OPEN_FILES_WAIT))
			return true;
	} while (clock_mono_ns() < end_ns && !fs->owners->stopping);
	return false;
}

/* The local numbers of admitted requests and open files must reach the store before the switch,
 * or the conversion would miss them. Returns -EAGAIN if some are left. */
static int drain(struct fs *fs)
{
	struct owners *o = fs->owners;
	struct id_map *map = id_map_new(o->table, o->local, store_owners_mode(fs->store));
	const bool is_left = !await_idle(fs, map) && has_unstored_ids(fs, map, OPEN_FILES_COMMIT) &&
			     !await_idle(fs, map) && has_unstored_ids(fs, map, OPEN_FILES_WAIT);

	id_map_free(map);
	return is_left ? -EAGAIN : 0;
}

/* Starts the table if need be, and records that this member stores cluster IDs from now on. */
static int switch_to_names(struct fs *fs)
{
	struct owners *o = fs->owners;
	struct writer list = {0};
	int error = 0;

	o->state = OWNERS_CLOSED;
	if (o->table->count == 0) {
		store_list_members(fs->store, &list);
		error = submit_list(fs, "", &list);
	}
	if (error || (error = bind_names(fs)) || store_translates(fs->store, o->table) ||
	    (fs->session && (error = drain(fs))))
		return error;
	struct accounts *none = accounts_decode((struct span){0});
	accounts_missing(none, o->local, &list);
	accounts_free(none);
	return submit_list(fs, store_node_name(fs->store), &list);
}

/* A member that has not switched would take the converted IDs for its own numbers. */
static int await_members(struct fs *fs)
{
	struct owners *o = fs->owners;
	const int64_t end_ns = clock_mono_ns() + MEMBERS_NS;
	int error = 0;

	while (!error && accounts_revision(o->table, ACCOUNT_START) > 1 &&
	       !accounts_all_members_have(o->table, ACCOUNT_SWITCHED) && clock_mono_ns() < end_ns) {
		poll(NULL, 0, POLL_MS);
		owners_end_interrupted(fs);
		error = should_give_up(fs) ? -EINTR : load_table(fs);
	}
	return error;
}

static int convert(struct fs *fs)
{
	struct owners *o = fs->owners;
	struct convert_counts counts = {.files = 1};
	struct writer done = {0};
	int error = await_members(fs);

	for (int pass = 0; !error && counts.files > 0; pass++) {
		error = pass < PASSES_MAX ? convert_files(fs->mvcc, o->table, submit, fs, &counts)
					  : -EAGAIN;
		if (!error && counts.files > 0)
			log_info("the owners of %" PRIu64
				 " files now go by name; see `tallyctl log`",
				 counts.files);
		if (!error && counts.undecided > 0)
			log_warn("the history does not tell whose some files are, so only root has "
				 "access until a chown; `tallyctl doctor` lists them");
	}
	if (error)
		return error;
	accounts_add(&done, ACCOUNT_CONVERTED, 0, span_of_string(store_node_name(fs->store)));
	return submit_list(fs, "", &done);
}

static bool must_switch(struct fs *fs)
{
	const struct accounts *table = fs->owners->table;
	char obstacle[OWNERS_OBSTACLE_BYTES];

	if (table->count > 0)
		return !store_translates(fs->store, table);
	return store_owners_mode(fs->store) == OWNERS_BY_NAME &&
	       !store_owners_must_wait(fs->store, obstacle);
}

static bool must_convert(struct fs *fs)
{
	const struct span self = span_of_string(store_node_name(fs->store));

	return accounts_find(fs->owners->table, ACCOUNT_SWITCHED, self) &&
	       !accounts_find(fs->owners->table, ACCOUNT_CONVERTED, self);
}

int owners_update(struct fs *fs)
{
	struct owners *o = fs->owners;
	int error = 0;

	if (store_mirror(fs->store))
		return 0;
	if (must_switch(fs)) {
		error = switch_to_names(fs);
	} else if (o->table->count > 0) {
		if (o->state == OWNERS_CLOSED && !must_convert(fs))
			o->state = OWNERS_READING;
		error = bind_names(fs);
	}
	if (!error && must_convert(fs) && (error = owners_install(fs)) == 0) {
		o->state = OWNERS_CLOSED;
		error = convert(fs);
	}
	if (!error && o->table_stamp != accounts_stamp_of(span_of_writer(&o->table->bytes)))
		error = owners_install(fs);
	return error;
}
