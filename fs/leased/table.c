/* table.c: the open leased files of a mount, and the thread `leased`. The thread renews each lease,
 * restores a file that is missing, and revokes the lease after the close. It has at most one
 * command in flight per file, so a revocation never overtakes a restore. */
#include "fs/leased/internal.h"

#include "base/alloc.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/locks/fence.h"
#include "fs/owners/owners.h"
#include "store/owners/id_map.h"
#include "store/tables/user_share.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define FILES_MAX 1024u
#define TICK_NS (NS_PER_S / 4)
/* A refused restore costs a log entry, so it is repeated less often. */
#define RETRY_NS (2 * NS_PER_S)
/* Users can cause any number of refusals, so the log gets one line in this time. */
#define LOG_INTERVAL_NS NS_PER_S

_Static_assert(LEASED_CONTENT_MAX <= MVCC_INLINE_MAX, "a record has the whole content");

typedef uint32_t id_translation(uint32_t id);

static void translate_ids(struct command *c, id_translation *user, id_translation *group)
{
	struct credentials *caller = &c->checks.rights.caller;

	c->uid = user(c->uid);
	c->gid = group(c->gid);
	c->author.login_uid = user(c->author.login_uid);
	caller->uid = user(caller->uid);
	for (unsigned i = 0; i < caller->groups_count; i++)
		caller->groups[i] = group(caller->groups[i]);
}

/* A file that a program here is creating is not in the store yet, but has the name already. */
static bool has_new_file(struct fs *fs, uint64_t dir_ino, const char *name)
{
	struct inode *dir = inode_find_dir(&fs->inodes, dir_ino);
	struct inode *n = dir ? inode_created_at(&fs->inodes, dir, name) : NULL;

	inode_put(&fs->inodes, n);
	inode_put(&fs->inodes, dir);
	return n != NULL;
}

int leased_file_command(const struct leased_file *f, struct span content, pid_t thread,
			char key[INODE_KEY_SIZE], struct command *out)
{
	const uint64_t dir = f->command.dir_ino;
	const int size = mvcc_key_in(f->fs->mvcc, dir, f->name, key, NULL);

	if (size < 0)
		return size == -ESTALE ? -ENOENT : size;
	if (has_new_file(f->fs, dir, f->name))
		return -EEXIST;
	*out = f->command;
	translate_ids(out, uid_to_cluster, gid_to_cluster);
	out->key = (struct span){key, (size_t)size};
	out->value = content;
	return fence_name_in(f->fs, dir, f->name, out->uid, thread, &out->checks.fence);
}

/* --- The thread. It holds the table's lock. --- */

static void command_finished(struct store_op *op)
{
	struct leased_file *f = (struct leased_file *)op;
	struct leased_files *t = f->fs->leased_files;
	const int error = op->result.error;

	pthread_mutex_lock(&t->lock);
	if (f->in_flight == COMMAND_LEASE_REVOKE && (!error || error == -ENOENT))
		f->may_have_lease = false;
	/* After ECANCELED, the file has changed since the check, and the next check sees how. */
	if (f->in_flight == COMMAND_LEASED_FILE && error != -ECANCELED)
		f->restore_error = error;
	f->in_flight = 0;
	if (f->give_up_ns)
		pthread_cond_broadcast(&t->changed);
	pthread_mutex_unlock(&t->lock);
}

static void submit(struct leased_file *f, const struct command *c)
{
	f->op = (struct store_op){.done = command_finished};
	f->in_flight = c->type;
	store_submit(f->fs->store, c, &f->op);
}

static void submit_for_lease(struct leased_file *f, enum command_type type)
{
	submit(f, &(struct command){.type = (uint8_t)type,
				    .uid = uid_to_cluster(f->command.uid),
				    .gid = gid_to_cluster(f->command.gid),
				    .author.login_uid = uid_to_cluster(f->command.author.login_uid),
				    .write.truncate_to = COMMAND_NO_TRUNCATE,
				    .lease.id = f->command.lease.id});
}

/* Sends the file again if this node's store lacks it, or has another content under its lease. The
 * command's condition keeps it from undoing a write(2) that overtakes it. Returns an error if the
 * file is missing and stays so, 1 after sending it, and otherwise 0. */
static int restore(struct leased_file *f)
{
	const struct span content = span_of_writer(&f->content);
	char key[INODE_KEY_SIZE];
	struct record r = {0};
	struct command c;
	const bool exists = mvcc_get_in(f->fs->mvcc, f->command.dir_ino, f->name, &r) == 0;
	const bool is_own = r.lease == f->command.lease.id, is_same = span_equal(r.data, content);
	const uint64_t seen = r.modified.main;

	record_done(&r);
	if (exists && (!is_own || is_same))
		return is_own ? 0 : -EEXIST;
	if (owners_are_unsettled(f->fs))
		return 0;
	const int error = leased_file_command(f, content, f->process, key, &c);
	if (error)
		return error;
	c.checks.conditional = true;
	c.checks.since = seen;
	submit(f, &c);
	return 1;
}

static void log_absence(struct leased_files *t, struct leased_file *f, int64_t now_ns)
{
	char key[INODE_KEY_SIZE];
	const int error = f->restore_error;

	if (error == f->logged_error || now_ns - t->logged_ns < LOG_INTERVAL_NS)
		return;
	f->logged_error = error;
	if (!error || error == -ETIMEDOUT) /* The log reports a lost quorum anyway. */
		return;
	t->logged_ns = now_ns;
	const bool has_path = mvcc_key_in(f->fs->mvcc, f->command.dir_ino, f->name, key, NULL) > 0;
	log_warn("the entry %s of pid %d cannot return: %s", has_path ? key : f->name,
		 (int)f->process, strerror(-error));
}

static void tend_open(struct leased_files *t, struct leased_file *f, int64_t now_ns)
{
	log_absence(t, f, now_ns);
	if (now_ns >= f->renew_ns) {
		f->renew_ns = now_ns + f->command.lease.ttl_s * NS_PER_S / 4;
		submit_for_lease(f, COMMAND_LEASE_KEEPALIVE);
	} else if (now_ns >= f->check_ns && !f->writing.size) {
		const int result = restore(f);
		const bool retries =
			result > 0 && f->restore_error && f->restore_error != -ETIMEDOUT;
		f->check_ns = now_ns + (retries ? RETRY_NS : TICK_NS);
		if (result <= 0)
			f->restore_error = result;
	}
}

static void file_free(struct leased_file *f)
{
	LIST_REMOVE(f, link);
	writer_free(&f->content);
	writer_free(&f->writing);
	free(f);
}

static void tend_closed(struct leased_file *f, int64_t now_ns)
{
	if (now_ns >= f->give_up_ns)
		f->may_have_lease = false;
	if (f->may_have_lease && now_ns >= f->check_ns) {
		f->check_ns = now_ns + TICK_NS;
		submit_for_lease(f, COMMAND_LEASE_REVOKE);
	} else if (!f->may_have_lease && f->is_released) {
		file_free(f);
	}
}

static void *run(void *ctx)
{
	struct leased_files *t = ctx;

	pthread_mutex_lock(&t->lock);
	while (t->runs) {
		const int64_t now_ns = clock_mono_ns();
		for (struct leased_file *f = LIST_FIRST(&t->all), *next; f; f = next) {
			next = LIST_NEXT(f, link);
			if (!f->in_flight && f->give_up_ns)
				tend_closed(f, now_ns);
			else if (!f->in_flight && f->content.size)
				tend_open(t, f, now_ns);
		}
		if (LIST_EMPTY(&t->all))
			pthread_cond_wait(&t->changed, &t->lock);
		else
			cond_wait_until(&t->changed, &t->lock, now_ns + TICK_NS);
	}
	pthread_mutex_unlock(&t->lock);
	return NULL;
}

/* --- Opening and closing --- */

static bool user_has_space(const struct leased_files *t, uint32_t uid)
{
	uint32_t own = 0, all = 0;

	for (const struct leased_file *f = LIST_FIRST(&t->all); f; f = LIST_NEXT(f, link), all++)
		own += f->command.uid == uid;
	return user_share_allows(uid, own, all, FILES_MAX, 1);
}

/* The caller holds the table's lock. */
static void file_new(struct fs *fs, struct handle *h, const struct command *c)
{
	struct leased_files *t = fs->leased_files;
	struct leased_file *f = h->leased = xcalloc(1, sizeof(*f));

	f->fs = fs;
	f->command = *c;
	f->command.key = f->command.value = (struct span){0};
	span_copy_string(f->name, c->key);
	f->process = h->opener;
	writer_raw(&f->content, c->value.data, c->value.size);
	if (LIST_EMPTY(&t->all))
		pthread_cond_broadcast(&t->changed);
	LIST_INSERT_HEAD(&t->all, f, link);
}

int leased_file_add(struct fs *fs, struct handle *h, const struct command *c)
{
	struct command local = *c;

	translate_ids(&local, uid_to_local, gid_to_local);
	pthread_mutex_lock(&fs->leased_files->lock);
	const bool fits = user_has_space(fs->leased_files, local.uid);
	if (fits)
		file_new(fs, h, &local);
	pthread_mutex_unlock(&fs->leased_files->lock);
	return fits ? 0 : -ENFILE;
}

/* The state is the u32 login uid, which a command encodes only with its author, and the command. */
void leased_file_encode(struct fs *fs, const struct handle *h, struct writer *out)
{
	struct command c = h->leased->command;

	pthread_mutex_lock(&fs->leased_files->lock);
	c.key = span_of_string(h->leased->name);
	c.value = span_of_writer(&h->leased->content);
	writer_u32(out, c.author.login_uid);
	command_encode(out, &c);
	pthread_mutex_unlock(&fs->leased_files->lock);
}

int leased_file_adopt(struct fs *fs, struct handle *h, struct span state)
{
	struct reader in = reader_over(state.data, state.size);
	const uint32_t login_uid = reader_u32(&in);
	const struct span bytes = reader_raw(&in, reader_left(&in));
	struct command c;

	if (command_peek_type(bytes) != COMMAND_LEASED_FILE || command_decode(bytes, &c) < 0 ||
	    c.key.size > NAME_MAX)
		return -EBADMSG;
	c.author = (struct author){.login_uid = login_uid};
	pthread_mutex_lock(&fs->leased_files->lock);
	file_new(fs, h, &c);
	h->leased->may_have_lease = true; /* Even a write(2) that is not recorded may have one. */
	pthread_mutex_unlock(&fs->leased_files->lock);
	return 0;
}

/* The caller holds the table's lock. */
static void file_close(struct leased_files *t, struct leased_file *f)
{
	f->check_ns = 0;
	f->give_up_ns = clock_mono_ns() + f->command.lease.ttl_s * NS_PER_S;
	pthread_cond_broadcast(&t->changed);
}

void leased_file_release(struct fs *fs, struct handle *h)
{
	pthread_mutex_lock(&fs->leased_files->lock);
	file_close(fs->leased_files, h->leased);
	h->leased->is_released = true;
	h->leased = NULL;
	pthread_mutex_unlock(&fs->leased_files->lock);
}

/* --- Starting and stopping --- */

void leased_files_init(struct fs *fs)
{
	struct leased_files *t = fs->leased_files = xcalloc(1, sizeof(*t));

	pthread_mutex_init(&t->lock, NULL);
	cond_init_monotonic(&t->changed);
}

int leased_files_start(struct fs *fs)
{
	struct leased_files *t = fs->leased_files;

	t->runs = true;
	return thread_start(&t->thread, "leased", run, t);
}

static bool is_revoking(const struct leased_files *t)
{
	const struct leased_file *f = LIST_FIRST(&t->all);

	while (f && !(f->give_up_ns && f->may_have_lease))
		f = LIST_NEXT(f, link);
	return f != NULL;
}

void leased_files_stop(struct fs *fs, enum leased_ending ending, int64_t end_ns)
{
	struct leased_files *t = fs->leased_files;

	pthread_mutex_lock(&t->lock);
	for (struct leased_file *f = LIST_FIRST(&t->all); f; f = LIST_NEXT(f, link))
		if (ending == LEASED_UNMOUNT)
			file_close(t, f);
	while (is_revoking(t) && !store_cut_off(fs->store) && clock_mono_ns() < end_ns)
		cond_wait_until(&t->changed, &t->lock, clock_mono_ns() + TICK_NS);
	t->runs = false;
	pthread_cond_broadcast(&t->changed);
	pthread_mutex_unlock(&t->lock);
	pthread_join(t->thread, NULL);
}

void leased_files_free(struct fs *fs)
{
	struct leased_files *t = fs->leased_files;

	for (struct leased_file *f = LIST_FIRST(&t->all), *next; f; f = next) {
		next = LIST_NEXT(f, link);
		file_free(f);
	}
	pthread_cond_destroy(&t->changed);
	pthread_mutex_destroy(&t->lock);
	free(t);
}
