/*
 * The state directory of a copy. Its name is the last name of LOCAL and a hash of the whole path.
 * It holds "state", "contents" (content.c), "replaced" (pass.c), and a journal (journal.c).
 * "rejected" has a u32 checksum of what has last failed its verification, and the message.
 *
 * In the file "state", a text is a byte string that includes its NUL, or is empty for NULL:
 *
 *	u32    the version of this format
 *	text   LOCAL, key, SHARED, endpoints, test, verify
 *	text   the patterns and NULL, then the words of the command and NULL
 *	u32    the owner and the group of --chown, or COPY_SAME_ID
 *	u8     rolling
 *	u64    settle_ns, max_time_ns, ttl_s, origin, installs
 *	list   good, base (files.c)
 *	u32    the CRC-32C of all bytes before it
 */
#include "cmd/tallyctl/copy/state.h"

#include "base/alloc.h"
#include "base/assertion.h"
#include "base/clock.h"
#include "base/crc32c.h"
#include "base/dir_sync.h"
#include "base/durable_file.h"
#include "base/path_trust.h"
#include "cmd/tallyctl/copy/content.h"
#include "cmd/tallyctl/locate/locate.h"
#include "cmd/tallyctl/locate/mount_table.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define STATE_VERSION 1
#define STATE_FILE "state"
#define REJECTED_FILE "rejected"
#define NEW_FILE "new"
#define LOCK_WAIT_NS INT64_C(600000000000)
#define LOCK_POLL_MS 20
#define LOCK_QUIET_POLLS 150

static const char *state_root(void)
{
	const char *given = getenv("TALLYCTL_STATE");

	return given && *given ? given : "/var/lib/tallyctl";
}

int copy_record_read(const struct copy *c, const char *name, struct writer *out)
{
	char path[PATH_MAX + NAME_MAX];

	snprintf(path, sizeof(path), "%s/%s", c->directory, name);
	int error = copy_read_file(AT_FDCWD, path, out);
	if (error || out->size < sizeof(uint32_t))
		return error ? error : -EBADMSG;
	out->size -= sizeof(uint32_t);
	struct reader sum = reader_over(out->data + out->size, sizeof(uint32_t));
	return reader_u32(&sum) == crc32c(0, out->data, out->size) ? 0 : -EBADMSG;
}

int copy_record_write(const struct copy *c, const char *name, struct writer *bytes)
{
	writer_u32(bytes, crc32c(0, bytes->data, bytes->size));
	int error = durable_file_replace(c->fd, NEW_FILE, name, 0600,
					 (struct span){bytes->data, bytes->size});
	bytes->size -= sizeof(uint32_t);
	return error;
}

static void text_encode(struct writer *w, const char *text)
{
	writer_bytes(w, text, text ? strlen(text) + 1 : 0);
}

static char *text_decode(struct reader *r)
{
	const struct span s = reader_bytes(r, reader_left(r));

	return s.size > 0 && memchr(s.data, '\0', s.size) ? (char *)s.data : NULL;
}

static void state_encode(struct writer *w, const struct copy *c)
{
	const struct copy_options *o = &c->options;
	const char *const texts[] = {c->local, o->key, o->shared, o->endpoints, o->test, o->verify};

	writer_u32(w, STATE_VERSION);
	for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++)
		text_encode(w, texts[i]);
	for (size_t i = 0; o->excludes[i]; i++)
		text_encode(w, o->excludes[i]);
	text_encode(w, NULL);
	for (size_t i = 0; o->command && o->command[i]; i++)
		text_encode(w, o->command[i]);
	text_encode(w, NULL);
	writer_u32(w, o->owner.has_uid ? o->owner.uid : COPY_SAME_ID);
	writer_u32(w, o->owner.has_gid ? o->owner.gid : COPY_SAME_ID);
	writer_u8(w, o->rolling);
	writer_u64(w, (uint64_t)o->settle_ns);
	writer_u64(w, (uint64_t)o->max_time_ns);
	writer_u64(w, o->ttl_s);
	writer_u64(w, c->origin);
	writer_u64(w, c->installs);
	copy_files_encode(w, &c->good);
	copy_files_encode(w, &c->base);
}

static bool state_decode(struct reader *r, struct copy *c)
{
	struct copy_options *o = &c->options;
	const char *local;
	const char **const texts[] = {&local,        &o->key,  &o->shared,
				      &o->endpoints, &o->test, &o->verify};
	size_t count = 0;

	if (reader_u32(r) != STATE_VERSION)
		return false;
	for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++)
		*texts[i] = text_decode(r);
	for (size_t i = 0; (o->excludes[i] = text_decode(r)); i++)
		if (i == CTL_EXCLUDES_MAX)
			return false;
	do
		c->words = xreallocarray(c->words, count + 1, sizeof(*c->words));
	while ((c->words[count++] = text_decode(r)));
	o->command = c->words[0] ? c->words : NULL;
	o->owner.has_uid = (o->owner.uid = reader_u32(r)) != COPY_SAME_ID;
	o->owner.has_gid = (o->owner.gid = reader_u32(r)) != COPY_SAME_ID;
	o->rolling = reader_u8(r);
	o->settle_ns = (int64_t)reader_u64(r);
	o->max_time_ns = (int64_t)reader_u64(r);
	o->ttl_s = reader_u64(r);
	c->origin = reader_u64(r);
	c->installs = reader_u64(r);
	copy_files_decode(r, &c->good);
	copy_files_decode(r, &c->base);
	if (!reader_done(r) || !local || !o->key || !o->shared)
		return false;
	snprintf(c->local, sizeof(c->local), "%s", local);
	return true;
}

static int state_load(struct copy *c)
{
	int error = copy_record_read(c, STATE_FILE, &c->loaded);
	struct reader r = reader_over(c->loaded.data, c->loaded.size);

	c->recorded = error != -ENOENT;
	return error || state_decode(&r, c) ? error : -EBADMSG;
}

static int state_refuse(const char *path, int error)
{
	if (error == -EBADMSG)
		ctl_message("%s is damaged, or from a newer tallyctl: remove it, and adopt again",
			    path);
	else
		ctl_message("%s: %s", path, strerror(-error));
	return CTL_REFUSED;
}

int copy_save(struct copy *c)
{
	const struct writer *last = c->saved.size ? &c->saved : &c->loaded;
	struct writer w = {0};
	int error = c->recorded ? 0 : dir_sync_parent(c->directory);

	state_encode(&w, c);
	if (!error && (w.size != last->size || memcmp(w.data, last->data, w.size) != 0))
		error = copy_record_write(c, STATE_FILE, &w);
	if (error) {
		writer_free(&w);
		return state_refuse(c->directory, error);
	}
	writer_free(&c->saved);
	c->saved = w;
	c->recorded = true;
	return CTL_DONE;
}

static uint32_t attempt_checksum(const struct copy *c, const struct copy_files *files)
{
	struct writer w = {0};

	state_encode(&w, c);
	copy_files_encode(&w, files);
	const uint32_t sum = crc32c(0, w.data, w.size);
	writer_free(&w);
	return sum;
}

void copy_reject(const struct copy *c, const struct copy_files *files, const char *message)
{
	struct writer w = {0};

	writer_u32(&w, attempt_checksum(c, files));
	writer_string(&w, message);
	copy_record_write(c, REJECTED_FILE, &w);
	writer_free(&w);
}

bool copy_is_rejected(const struct copy *c, const struct copy_files *files, char *message,
		      size_t size)
{
	struct writer w = {0};
	const int error = copy_record_read(c, REJECTED_FILE, &w);
	struct reader r = reader_over(w.data, w.size);
	const bool rejected = !error && reader_u32(&r) == attempt_checksum(c, files) &&
			      reader_text(&r, message, size);

	writer_free(&w);
	return rejected;
}

/* Appends one name to the resolved path `out`. With `follows`, a trusted link is resolved. */
static int resolve_step(const struct mount_table *mounts, char out[PATH_MAX], const char *name,
			bool follows)
{
	char next[PATH_MAX], below[PATH_MAX + 2];
	struct stat st;

	if (strcmp(name, ".") == 0)
		return 0;
	if (strcmp(name, "..") == 0) {
		char *slash = strrchr(out, '/');
		slash[slash == out] = '\0';
		return 0;
	}
	if (snprintf(next, sizeof(next), "%s/%s", out[1] ? out : "", name) >= PATH_MAX)
		return -ENAMETOOLONG;
	/* A tallyfs mount may not answer, and no copy lies in it. */
	const struct mount_entry *m = mount_table_find(mounts, next);
	if (!follows || (m && m->tallyfs) || lstat(next, &st) < 0 || !S_ISLNK(st.st_mode)) {
		snprintf(out, PATH_MAX, "%s", next);
		return 0;
	}
	snprintf(below, sizeof(below), "%s/x", next);
	if (path_trust_parents(below, NULL) < 0)
		return -EPERM;
	return realpath(next, out) ? 0 : -errno;
}

int copy_resolve(const char *path, char out[PATH_MAX])
{
	char *names = xstrdup(path), *rest = NULL;
	struct mount_table mounts;
	int error = 0;

	mount_table_read(&mounts);
	snprintf(out, PATH_MAX, "/");
	if (path[0] != '/' && (!path[0] || !getcwd(out, PATH_MAX)))
		error = -ENOENT;
	for (char *name = strtok_r(names, "/", &rest), *next; name && !error; name = next) {
		next = strtok_r(NULL, "/", &rest);
		error = resolve_step(&mounts, out, name, next != NULL);
	}
	mount_table_free(&mounts);
	free(names);
	return error;
}

static bool overlaps(const struct copy *c, const char *what, const char *path, const char *remedy)
{
	if (!path_below(c->local, path) && !path_below(path, c->local))
		return false;
	ctl_message("%s overlaps %s %s: choose another local path%s", c->local, what, path, remedy);
	return true;
}

static int state_check_new(const struct copy *c, const char *root)
{
	struct mount_table mounts;
	struct copy *others;
	const size_t count = copy_list(&others);
	bool bad = overlaps(c, "the state directory", root, "");

	for (size_t i = 0; i < count && !bad; i++)
		bad = overlaps(c, "the copy", others[i].local,
			       ", or end that copy with adopt --end");
	copy_list_free(others, count);
	mount_table_read(&mounts);
	for (size_t i = 0; i < mounts.count && !bad; i++)
		bad = mounts.entries[i].tallyfs &&
		      overlaps(c, "the mount", mounts.entries[i].target, "");
	mount_table_free(&mounts);
	return bad ? CTL_REFUSED : CTL_DONE;
}

/* Returns -EAGAIN if another process has the lock, or has just removed the directory. */
static int state_try_lock(struct copy *c)
{
	struct stat st;

	if (mkdir(c->directory, 0700) < 0 && errno != EEXIST)
		return -errno;
	int fd = open(c->directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	if (fd < 0)
		return errno == ENOENT ? -EAGAIN : -errno;
	if (flock(fd, LOCK_EX | LOCK_NB) < 0 || fstat(fd, &st) < 0 || st.st_nlink == 0) {
		close(fd);
		return -EAGAIN;
	}
	c->fd = fd;
	return 0;
}

static int state_lock(struct copy *c)
{
	const int64_t end_ns = clock_mono_ns() + LOCK_WAIT_NS;
	int error;

	for (unsigned polls = 0; (error = state_try_lock(c)) == -EAGAIN; polls++) {
		if (ctl_interrupted() || clock_mono_ns() > end_ns)
			return -EBUSY;
		if (polls == LOCK_QUIET_POLLS)
			ctl_message("waiting for another process that works on %s", c->local);
		ctl_pause(LOCK_POLL_MS);
	}
	return error;
}

int copy_open(const char *local, struct copy *out)
{
	char root[PATH_MAX], hex[17];
	uint8_t hash[crypto_generichash_BYTES_MIN];
	struct error why;

	*out = (struct copy){.fd = -1};
	if (sodium_init() < 0)
		abort_because("libsodium cannot start");
	int error = copy_resolve(local, out->local);
	if (error == -EPERM) {
		ctl_message("%s: another user can redirect a link in it: give the real path",
			    local);
		return CTL_REFUSED;
	}
	if (error)
		return state_refuse(local, error);
	error = mkdir(state_root(), 0700) < 0 ? -errno : dir_sync_parent(state_root());
	if ((error && error != -EEXIST) || (error = realpath(state_root(), root) ? 0 : -errno))
		return state_refuse(state_root(), error);
	if (path_trust_content(state_root(), &why) < 0) {
		ctl_message("%s", why.text);
		return CTL_REFUSED;
	}
	crypto_generichash(hash, sizeof(hash), (uint8_t *)out->local, strlen(out->local), NULL, 0);
	if (snprintf(out->directory, PATH_MAX, "%s/%.64s-%s", root, strrchr(out->local, '/') + 1,
		     sodium_bin2hex(hex, sizeof(hex), hash, sizeof(hex) / 2)) >= PATH_MAX)
		return state_refuse(root, -ENAMETOOLONG);
	if ((error = state_lock(out)) == 0 && (error = state_load(out)) == -ENOENT)
		return state_check_new(out, root);
	return error ? state_refuse(out->directory, error) : CTL_DONE;
}

void copy_close(struct copy *c)
{
	if (c->fd >= 0 && c->directory[0]) {
		if (!c->recorded) {
			copy_content_prune(c, &(struct copy_files){0});
			unlinkat(c->fd, NEW_FILE, 0);
			unlinkat(c->fd, REJECTED_FILE, 0);
			rmdir(c->directory);
		}
		close(c->fd);
	}
	copy_files_free(&c->good);
	copy_files_free(&c->base);
	writer_free(&c->loaded);
	writer_free(&c->saved);
	free(c->words);
	*c = (struct copy){.fd = -1};
}

int copy_end(struct copy *c)
{
	if ((unlinkat(c->fd, STATE_FILE, 0) < 0 && errno != ENOENT) || fsync(c->fd) < 0)
		return state_refuse(c->directory, -errno);
	c->recorded = false;
	return CTL_DONE;
}

size_t copy_list(struct copy **out)
{
	struct dirent **names = NULL;
	const bool trusted = path_trust_content(state_root(), NULL) == 0;
	const int found = trusted ? scandir(state_root(), &names, NULL, alphasort) : 0;
	size_t count = 0;

	*out = xcalloc(found > 0 ? (size_t)found : 1, sizeof(**out));
	for (int i = 0; i < found; i++) {
		struct copy *c = &(*out)[count];
		c->fd = -1;
		snprintf(c->directory, PATH_MAX, "%s/%s", state_root(), names[i]->d_name);
		if (strchr(names[i]->d_name, '-') && state_load(c) == 0)
			count++;
		else
			copy_close(c);
		free(names[i]);
	}
	free(names);
	return count;
}

void copy_list_free(struct copy *copies, size_t count)
{
	for (size_t i = 0; i < count; i++)
		copy_close(&copies[i]);
	free(copies);
}

bool copy_find(const char *path, struct copy *out, char name[PATH_MAX])
{
	char real[PATH_MAX];
	struct copy *copies;
	const size_t count = copy_list(&copies);
	size_t i = count > 0 && copy_resolve(path, real) == 0 ? 0 : count;

	while (i < count && !path_below(copies[i].local, real))
		i++;
	if (i < count) {
		*out = copies[i];
		copies[i] = (struct copy){.fd = -1};
		snprintf(name, PATH_MAX, "%s", real + strlen(out->local));
	}
	copy_list_free(copies, count);
	return i < count;
}

struct copy_options copy_options_given(const struct ctl *ctl, const char *key, char *const *command)
{
	const struct ctl_options *o = ctl->options;
	struct copy_options given = {.key = key,
				     .shared = ctl->location->whole_path,
				     .endpoints = o->endpoints,
				     .test = o->test,
				     .verify = o->verify,
				     .command = command && command[0] ? command : NULL,
				     .owner = o->override,
				     .rolling = o->rolling,
				     .settle_ns = o->settle_ns,
				     .max_time_ns = o->max_time_ns,
				     .ttl_s = o->ttl_s};

	memcpy(given.excludes, o->excludes, sizeof(given.excludes));
	return given;
}
