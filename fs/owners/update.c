/* update.c: the steps of the thread `owners`. store/owners/README.md describes their order. */
#include "base/clock.h"
#include "base/log.h"
#include "fs/cache/page_inval.h"
#include "fs/cache/permission.h"
#include "fs/fuse/connection.h"
#include "fs/owners/internal.h"
#include "fs/writeback/writeback.h"
#include "store/command/blocking_op.h"
#include "store/owners/convert.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#define CHECK_NS (NS_PER_S / 10)
#define ADMITTED_NS (NS_PER_S / 50)
/* A member waits this long for open files before it commits them. */
#define OPEN_FILES_NS NS_PER_S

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
	struct blocking_op w;

	if (store_cut_off(fs->store))
		return -ETIMEDOUT;
	c->write.truncate_to = COMMAND_NO_TRUNCATE;
	store_submit(fs->store, c, blocking_op_init(&w));
	while (!blocking_op_wait(&w, clock_mono_ns() + CHECK_NS)) {
		owners_end_waiting(fs, INT64_MAX);
		if (should_give_up(fs))
			store_interrupt(fs->store, &w.op, clock_mono_ns());
	}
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
	struct accounts *table;
	const int error = accounts_load(fs->mvcc, &table);

	follow_app_group(fs);
	if (error)
		return error;
	accounts_free(o->table);
	o->table = table;
	if (store_owners_are_mixed(fs->store, table)) { /* No map is right for all files. */
		o->state = OWNERS_CLOSED;
		o->mixed_ns = o->mixed_ns ? o->mixed_ns : clock_mono_ns();
	} else {
		o->mixed_ns = 0;
		if (ids_install(id_map_new(table, o->local, store_owners_mode(fs->store)))) {
			if (o->tid > 0) /* Otherwise the mount is not served yet. */
				owners_invalidate(fs);
			o->invalidate_ns = clock_mono_ns() + NS_PER_S;
		}
	}
	o->table_stamp = accounts_stamp_of(span_of_writer(&table->bytes));
	o->follows_table = store_mirror(fs->store) || !table->start ||
			   !accounts_all_members_have(table, ACCOUNT_CONVERTED);
	return 0;
}

/* Submits a list, which it frees, and follows the resulting table. With the name of this member, it
 * records the list as its accounts. */
static int submit_list(struct fs *fs, const char *member, struct writer *list)
{
	struct command c = {.type = COMMAND_ACCOUNTS,
			    .key2 = span_of_string(member),
			    .mode = store_owners_mode(fs->store),
			    .value = span_of_writer(list)};

	if (fs->owners->state != OWNERS_CLOSED)
		owners_enter(fs, OWNERS_BINDING, 0);
	const int error = submit(fs, &c);
	writer_free(list);
	return error ? error : owners_install(fs);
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
		if (!o->mixed_ns)
			o->state = OWNERS_BINDING;
		error = submit_list(fs, "", &missing);
	}
	if (error == -ENOSPC)
		log_warn("the cluster's table of accounts is full, so the files of this machine's "
			 "new accounts are not theirs on other machines");
	return error == -ENOSPC ? 0 : error;
}

/* --- The switch from numbers --- */

static bool has_step(struct fs *fs, enum account_kind step)
{
	return accounts_find(fs->owners->table, step, span_of_string(store_node_name(fs->store)));
}

static int submit_step(struct fs *fs, enum account_kind step)
{
	struct writer list = {0};

	accounts_add(&list, step, 0, span_of_string(store_node_name(fs->store)));
	return submit_list(fs, "", &list);
}

/* A witness must not overrule the mounts' owners=numbers. */
bool owners_may_start(struct fs *fs)
{
	return fs->session && !store_mirror(fs->store) &&
	       store_owners_mode(fs->store) == OWNERS_BY_NAME;
}

/* Until the start, each member keeps its record up to date, once any of them wants names. */
static bool must_record(struct fs *fs)
{
	const struct owners *o = fs->owners;

	if (o->table->start)
		return has_step(fs, ACCOUNT_MEMBER) && !has_step(fs, ACCOUNT_RECORDED);
	return !o->is_recorded && store_format(fs->store) >= FORMAT_OWNER_NAMES &&
	       (o->table->count > 0 || owners_may_start(fs));
}

/* A node that has not served yet must not begin to go by numbers only because the others need a
 * moment to follow. It would show their users' files to its own. */
static bool awaits_records(struct fs *fs)
{
	const struct owners *o = fs->owners;

	return o->state == OWNERS_CLOSED && clock_mono_ns() - o->recorded_ns < OWNERS_MEMBERS_NS &&
	       store_recorded_members(fs->store, o->table) == 0;
}

/* Records this member's accounts, and starts the table when nothing is in the way any more. */
static int prepare(struct fs *fs)
{
	struct owners *o = fs->owners;
	char obstacle[OWNERS_OBSTACLE_BYTES];
	struct writer list = {0};

	if (must_record(fs)) {
		accounts_missing(NULL, o->local, &list);
		const int error = submit_list(fs, store_node_name(fs->store), &list);
		if (error)
			return error;
		o->is_recorded = true;
		o->recorded_ns = clock_mono_ns();
	}
	if (o->table->start || !o->is_recorded || !owners_may_start(fs))
		return 0;
	/* This comes first, because the last record may arrive between the two calls. */
	const bool awaits = awaits_records(fs);
	if (store_owners_must_wait(fs->store, o->table, obstacle))
		return awaits ? -EINPROGRESS : 0;
	store_list_members(fs->store, &list);
	return submit_list(fs, "", &list);
}

static bool map_changes(const struct id_map *map, uint32_t uid, uint32_t gid)
{
	return id_map_to_cluster(map, ACCOUNT_USER, uid) != uid ||
	       id_map_to_cluster(map, ACCOUNT_GROUP, gid) != gid;
}

/* Returns whether an open file has IDs that are not stored yet, and that may need a conversion.
 * Every OPEN_FILES_NS, it also commits such files. */
static bool has_unstored_ids(struct fs *fs)
{
	struct owners *o = fs->owners;
	struct id_map *map = id_map_new(o->table, o->local, store_owners_mode(fs->store));
	struct inode **changed;
	const size_t count = inodes_changed(&fs->inodes, &changed);
	const bool commits = clock_mono_ns() - MAX(o->mixed_ns, o->committed_ns) >= OPEN_FILES_NS;
	bool any = false;

	if (commits)
		o->committed_ns = clock_mono_ns();
	for (size_t i = 0; i < count; i++) {
		struct file *f = &changed[i]->file;
		struct stat st;
		pthread_mutex_lock(&f->lock);
		file_stat(f, &st);
		const bool has_new_ids = !f->version || f->attr.mask & (SET_UID | SET_GID);
		const bool matters = (has_new_ids && map_changes(map, st.st_uid, st.st_gid)) ||
				     (!f->version && f->inherited.size > 0);
		pthread_mutex_unlock(&f->lock);
		if (matters && commits)
			writeback_background(fs, changed[i]);
		any |= matters;
		inode_put(&fs->inodes, changed[i]);
	}
	free(changed);
	id_map_free(map);
	return any;
}

/* The local numbers of admitted requests and open files must reach the store before the switch,
 * or the conversion would miss them. A request that has just been admitted is not counted yet. */
static bool is_drained(struct fs *fs, int64_t waited_ns)
{
	const bool is_idle =
		waited_ns >= ADMITTED_NS && requests_in_flight(fs) <= requests_parked(fs);

	return (is_idle || waited_ns >= OWNERS_MEMBERS_NS) && !has_unstored_ids(fs);
}

/* Makes one pass over the files. The conversion is complete when a pass finds nothing. */
static int convert(struct fs *fs)
{
	struct convert_counts counts;
	const int error = convert_files(fs->mvcc, fs->owners->table, submit, fs, &counts);

	if (error || counts.files == 0)
		return error ? error : submit_step(fs, ACCOUNT_CONVERTED);
	log_info("the owners of %" PRIu64 " files now go by name; see `tallyctl log`",
		 counts.files);
	if (counts.undecided > 0)
		log_warn("the history does not tell whose some files are, so only root has access "
			 "until a chown; `tallyctl doctor` lists them");
	return -EINPROGRESS;
}

/* Takes this member's next steps in the conversion, or returns -EINPROGRESS if it must wait. */
static int take_part(struct fs *fs)
{
	struct owners *o = fs->owners;
	const int64_t waited_ns = clock_mono_ns() - o->mixed_ns;

	if (!has_step(fs, ACCOUNT_SWITCHED)) {
		if (o->table->has_disputes && fs->session && !is_drained(fs, waited_ns))
			return -EINPROGRESS;
		const int error = submit_step(fs, ACCOUNT_SWITCHED);
		if (error)
			return error;
	}
	/* A running member that has not switched would take converted IDs for its own numbers. */
	if (o->table->has_disputes && o->table->start > 1 && waited_ns < OWNERS_MEMBERS_NS &&
	    !accounts_all_members_have(o->table, ACCOUNT_SWITCHED))
		return -EINPROGRESS;
	return convert(fs);
}

int owners_update(struct fs *fs)
{
	struct owners *o = fs->owners;

	if (store_mirror(fs->store))
		return o->mixed_ns ? -EINPROGRESS : 0;
	int error = prepare(fs);
	if (!error && o->table->start)
		error = bind_names(fs);
	return error || !o->mixed_ns ? error : take_part(fs);
}
