/* Converts a copy of version 0.6.0, which kept its options in the file "state" of a directory named
 * after a hash of its path. There, a text is a byte string with its NUL, or is empty for NULL:
 *
 *	u32    1
 *	text   the path, the key, the path in the mount, endpoints, test, verify
 *	text   the patterns and NULL, then the words of the command and NULL
 *	u32    the owner and the group of --chown, or COPY_UNKNOWN_ID
 *	u8     rolling
 *	u64    settle_ns, max_time_ns, ttl_s, origin, installs
 *	list   good, base, whose paths are relative to that of the copy
 *
 * The last step renames the directory, so after a crash the conversion is simply repeated. A
 * service of 0.6.0 that is still running then finds its copy gone, and exits. */
#include "cmd/tallyctl/copy/convert.h"

#include "base/alloc.h"
#include "base/dir_sync.h"
#include "cmd/tallyctl/copy/service.h"
#include "cmd/tallyctl/copy/state.h"
#include "cmd/tallyctl/mirror/outcome.h"
#include "cmd/tallyctl/service/service.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define OLD_VERSION 1
#define OLD_FILE "state"
#define HASH_DIGITS 16

/* The options point into this struct, and into their own `text`, which holds the old file. */
struct conversion {
	struct copy copy;
	struct writer command;
	char mountpoint[PATH_MAX];
	char max_time[32];
};

static const char *decode_text(struct reader *r)
{
	const struct span s = reader_bytes(r, reader_left(r));

	return s.size > 0 && memchr(s.data, '\0', s.size) ? s.data : NULL;
}

/* Reads the words of the command up to NULL, and joins them into one shell-quoted string. */
static void decode_command(struct reader *r, struct conversion *v)
{
	const char **words = NULL;
	size_t count = 0, capacity = 0;

	do
		ARRAY_RESERVE(words, capacity, count + 1);
	while ((words[count++] = decode_text(r)));
	copy_quote_words(words, &v->command);
	v->copy.options.command = words[0] ? (char *)v->command.data : NULL;
	free(words);
}

static void decode_files(struct reader *r, const char *top, struct copy_files *out)
{
	copy_files_decode(r, out);
	for (size_t i = 0; i < out->count; i++) {
		char *relative = out->items[i].path;
		alloc_check(asprintf(&out->items[i].path, "%s%s", top, relative) >= 0);
		free(relative);
	}
}

/* 0.6.0 did not track owners. With unknown ones, the next pass takes those of the local files. */
static void forget_owners(struct copy_files *l)
{
	for (size_t i = 0; i < l->count; i++)
		l->items[i].uid = l->items[i].gid = COPY_UNKNOWN_ID;
}

/* Reads the old state's numbers. It skips settle_ns and ttl_s, which no longer exist. */
static void decode_numbers(struct reader *r, struct conversion *v)
{
	struct copy_options *o = &v->copy.options;
	const uint32_t uid = reader_u32(r), gid = reader_u32(r);

	o->rolling = reader_u8(r);
	reader_u64(r);
	const uint64_t max_time_ns = reader_u64(r);
	reader_u64(r);
	snprintf(v->max_time, sizeof(v->max_time), "%" PRIu64 "ms",
		 (max_time_ns + 999999) / 1000000);
	o->max_time_text = max_time_ns ? v->max_time : NULL;
	if (uid != COPY_UNKNOWN_ID || gid != COPY_UNKNOWN_ID)
		o->warning =
			"--chown could not be converted; the files keep their owners, and a new "
			"file gets the owner that it was published with, or else its directory's";
	v->copy.origin = reader_u64(r);
	v->copy.installs = reader_u64(r);
}

/* Parses the old state file, in the format above, into v->copy. Returns false if it is damaged. */
static bool decode_state(struct conversion *v)
{
	struct copy_options *o = &v->copy.options;
	struct reader r = reader_over(o->text.data, o->text.size);
	const char *shared;
	const char **const texts[] = {&o->paths[0], &o->name, &shared,
				      &o->node,     &o->test, &o->verify};

	if (reader_u32(&r) != OLD_VERSION)
		return false;
	for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++)
		*texts[i] = decode_text(&r);
	if (!o->paths[0] || !o->name || !shared)
		return false;
	/* `shared` is MOUNTPOINT/KEY, so removing the key leaves the mount point. */
	if (shared[0] == '/' && strlen(shared) > strlen(o->name) + 1) {
		snprintf(v->mountpoint, sizeof(v->mountpoint), "%.*s",
			 (int)(strlen(shared) - strlen(o->name) - 1), shared);
		o->mountpoint = v->mountpoint;
	}
	for (size_t i = 0; (o->excludes[i] = decode_text(&r)); i++)
		if (i == CTL_EXCLUDES_MAX)
			return false;
	decode_command(&r, v);
	decode_numbers(&r, v);
	decode_files(&r, o->paths[0], &v->copy.good);
	decode_files(&r, o->paths[0], &v->copy.base);
	forget_owners(&v->copy.good);
	forget_owners(&v->copy.base);
	return reader_done(&r);
}

/* Makes the paths in the journal of an unfinished install absolute. A second link keeps the
 * original, so that a repeated conversion does not prefix them twice. */
static int convert_journal(const struct copy *c, const char *name)
{
	struct copy_files before = {0}, after = {0};
	struct writer old = {0}, new = {0};
	char original[32];

	snprintf(original, sizeof(original), "%s.old", name);
	if (linkat(c->fd, name, c->fd, original, 0) < 0 && errno != EEXIST)
		return errno == ENOENT ? 0 : -errno;
	int error = copy_record_read(c, original, &old);
	struct reader r = reader_over(old.data, old.size);
	writer_u64(&new, reader_u64(&r));
	decode_files(&r, c->options.paths[0], &before);
	decode_files(&r, c->options.paths[0], &after);
	copy_files_encode(&new, &before);
	copy_files_encode(&new, &after);
	const struct span extras = reader_raw(&r, reader_left(&r));
	writer_raw(&new, extras.data, extras.size);
	if (!error)
		error = copy_record_write(c, name, &new);
	copy_files_free(&before);
	copy_files_free(&after);
	writer_free(&old);
	writer_free(&new);
	return error;
}

/* Writes the state and options in the new format, and renames the directory. The journal is
 * converted last, because version 0.6.0 could no longer read it if a later step failed. */
static bool convert_files(struct copy *c)
{
	struct copy_options *o = &c->options;
	char directory[COPY_FILE_BYTES];

	if (copy_state_stamp(copy_id_of_path(o->paths[0], o->id)))
		return copy_options_fail(o, "its path has been adopted again");
	int error = copy_write_index(c);
	if (!error && !copy_options_write(o))
		return false;
	if (error || (error = convert_journal(c, COPY_JOURNAL)) ||
	    (error = convert_journal(c, COPY_JOURNAL_RAN)))
		return copy_options_fail(o, "%s", strerror(-error));
	error = rename(c->directory, copy_state_directory(o->id, directory)) < 0 ? -errno : 0;
	if (error || (error = dir_sync_parent(directory)))
		return copy_options_fail(o, "%s: %s", directory, strerror(-error));
	unlinkat(c->fd, OLD_FILE, 0);
	unlinkat(c->fd, COPY_JOURNAL ".old", 0);
	unlinkat(c->fd, COPY_JOURNAL_RAN ".old", 0);
	copy_forget_rejection(c);
	return true;
}

/* A service of 0.6.0 could take a minute to notice the conversion, so it is restarted. */
static void replace_service(const struct copy_options *o)
{
	char unit[COPY_UNIT_BYTES];
	const bool running = outcome_forget_old_copy(o->node, o->paths[0]);

	outcome_register_copy(o->node, o->id, o->name);
	if (running && copy_service_is_possible())
		service_control("try-restart", copy_service_unit(o->paths[0], unit));
}

static bool is_old_name(const char *name)
{
	const char *dash = strrchr(name, '-');

	return dash && strlen(dash + 1) == HASH_DIGITS &&
	       strspn(dash + 1, "0123456789abcdef") == HASH_DIGITS;
}

/* Fills `failed` with the reason why the conversion failed. It takes over only the PATH and the
 * buffer that holds it, because the other options point to memory that is about to be freed. */
static void describe_failure(struct copy *c, struct copy_options *failed)
{
	*failed = (struct copy_options){.paths = {c->options.paths[0]}, .text = c->options.text};
	c->options.text = (struct writer){0};
	copy_options_fail(failed,
			  "%s, a copy of version 0.6.0, can't be converted: %s; fix that, or "
			  "remove %s and adopt it again",
			  failed->paths[0] ? failed->paths[0] : "a path", c->options.problem,
			  c->directory);
}

bool copy_convert(const char *name, struct copy_options *failed)
{
	struct conversion v = {.copy.fd = -1};
	struct copy *c = &v.copy;
	char file[PATH_MAX + sizeof(OLD_FILE)];

	snprintf(c->directory, sizeof(c->directory), "%s/%s", copy_state_root(), name);
	snprintf(file, sizeof(file), "%s/" OLD_FILE, c->directory);
	if (!is_old_name(name) || access(file, F_OK) < 0)
		return true;
	int error = copy_lock_directory(c);
	/* While this process waited for the lock, another may have converted the copy. */
	if (!error)
		error = copy_record_read(c, OLD_FILE, &c->options.text);
	c->recorded = error != -ENOENT;
	if (!error && !decode_state(&v))
		error = -EBADMSG;
	if (error && c->recorded)
		copy_options_fail(&c->options, "%s",
				  error == -EBADMSG ? "its state is damaged" : strerror(-error));
	if (!error && copy_options_check(&c->options) && convert_files(c)) {
		close(c->fd);
		c->fd = -1;
		replace_service(&c->options);
	}
	const bool converted = !c->options.problem[0];
	if (!converted)
		describe_failure(c, failed);
	copy_close(c);
	writer_free(&v.command);
	return converted;
}
