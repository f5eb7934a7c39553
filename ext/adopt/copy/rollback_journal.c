/* The journal lets an unfinished install of a copy's files be rolled back. Once written, it is only
 * renamed and removed, which works on a full disk. It holds:
 *
 *	u64   the number of finished installs (`installs`), which shows if the journal is obsolete
 *	list  the files before the install, and after it (files.c)
 *	bytes for each file before the install, its set-ID bits and xattrs (copy_local_extras)
 *
 * The rename records that the commands have begun. The units that they load are written to a file
 * of their own before it, because a bad reload can leave a unit inactive. */
#include "ext/adopt/copy/rollback_journal.h"

#include "ext/adopt/copy/install.h"
#include "ext/adopt/copy/local.h"

#include <errno.h>
#include <unistd.h>

int copy_journal_write(const struct copy *c, const struct copy_files *before,
		       const struct copy_files *after)
{
	struct writer w = {0}, extras = {0};
	int error = 0;

	writer_u64(&w, c->installs);
	copy_files_encode(&w, before);
	copy_files_encode(&w, after);
	for (size_t i = 0; i < before->count && !error; i++) {
		error = copy_local_extras(&before->items[i], &extras);
		writer_bytes(&w, extras.data, extras.size);
		writer_clear(&extras);
	}
	if (!error)
		error = copy_record_write(c, COPY_JOURNAL, &w);
	writer_free(&extras);
	writer_free(&w);
	return error;
}

int copy_journal_note_commands(const struct copy *c, struct writer *units)
{
	unlinkat(c->fd, COPY_JOURNAL_UNITS, 0);
	const int error = units->size > 0 ? copy_record_write(c, COPY_JOURNAL_UNITS, units) : 0;

	if (error)
		return error;
	return renameat(c->fd, COPY_JOURNAL, c->fd, COPY_JOURNAL_RAN) < 0 || fsync(c->fd) < 0
		       ? -errno
		       : 0;
}

void copy_journal_note_reloaded(const struct copy *c)
{
	renameat(c->fd, COPY_JOURNAL_RAN, c->fd, COPY_JOURNAL);
}

void copy_journal_remove(const struct copy *c)
{
	if (unlinkat(c->fd, COPY_JOURNAL_RAN, 0) == 0 || unlinkat(c->fd, COPY_JOURNAL, 0) == 0)
		fsync(c->fd);
	unlinkat(c->fd, COPY_JOURNAL_UNITS, 0);
}

/* Lists in `out` the files to roll back: those that are missing, half-written, or still have the
 * installed content, even with another mode or owner. Others were edited since, and stay. `now`
 * gets the local files. Temporary files are removed, unless they mark a half-written file. */
static int journal_select(const struct copy_files *before, const struct copy_files *after,
			  struct copy_files *now, struct copy_files *out, struct error *why)
{
	int error = 0;

	for (size_t i = 0; i < before->count && !error; i++)
		error = copy_local_look(copy_files_add(now, before->items[i].path, NULL), why);
	for (size_t i = 0; i < now->count && !error; i++) {
		const struct copy_file *f = &now->items[i];
		if (!copy_file_same(f, &before->items[i]) &&
		    (!f->mode || copy_file_same_content(f, &after->items[i]) ||
		     copy_install_is_torn(f->path)))
			copy_files_add(out, f->path, &before->items[i]);
	}
	for (size_t i = 0; i < now->count && !error; i++)
		if (!copy_files_find(out, now->items[i].path) ||
		    !copy_install_is_torn(now->items[i].path))
			copy_install_clean(now->items[i].path);
	return error;
}

/* Restores the old files. On a full disk, restoring one file can free space for another, so it
 * retries as long as each round leaves fewer files to restore. */
static int journal_restore(const struct copy *c, const struct copy_files *before,
			   const struct copy_files *after, bool *restored)
{
	struct error why;
	size_t left = SIZE_MAX, earlier;
	int error;

	do {
		struct copy_files now = {0}, changes = {0};
		error = journal_select(before, after, &now, &changes, &why);
		copy_install_await(&changes);
		if (!error)
			error = copy_restore(c, &changes, &now, &why);
		earlier = left;
		left = changes.count;
		copy_files_free(&now);
		copy_files_free(&changes);
	} while (error && left < earlier);
	*restored = !error;
	/* Sync all paths, because an earlier rollback may have been killed before its sync. */
	if (!error)
		error = copy_restore_sync(before, &why);
	if (error)
		ctl_message("the rollback is incomplete, and will be retried: %s", why.text);
	else
		ctl_message("the previous files are back in %s",
			    c->options.paths[0] ? c->options.paths[0] : "the copy");
	return error;
}

/* Restores the old files, and sets *restored. Sets *ran if the reload had begun, and `units` gets
 * its units. Returns -ENOENT if no install is unfinished. */
int copy_journal_undo(const struct copy *c, bool *ran, bool *restored, struct writer *units)
{
	struct copy_files before = {0}, after = {0};
	struct writer bytes = {0};

	*restored = false;
	*ran = faccessat(c->fd, COPY_JOURNAL_RAN, F_OK, 0) == 0;
	int error = copy_record_read(c, *ran ? COPY_JOURNAL_RAN : COPY_JOURNAL, &bytes);
	if (error == -ENOENT)
		return error;
	if (*ran && copy_record_read(c, COPY_JOURNAL_UNITS, units) < 0)
		writer_clear(units);
	struct reader r = reader_over(bytes.data, bytes.size);
	/* A completed install has incremented `installs`. An unadopted copy needs no rollback. */
	const bool finished = reader_u64(&r) != c->installs || !c->recorded;
	copy_files_decode(&r, &before);
	copy_files_decode(&r, &after);
	for (size_t i = 0; i < before.count; i++)
		before.items[i].extras = reader_bytes(&r, reader_left(&r));
	if (error || !reader_done(&r) || before.count != after.count) {
		ctl_message(
			"the journal in %s can't be read: check the copy, and remove the journal",
			c->directory);
		error = -EBADMSG;
	} else if (finished) {
		copy_journal_remove(c);
		error = -ENOENT;
	} else {
		error = journal_restore(c, &before, &after, restored);
	}
	copy_files_free(&before);
	copy_files_free(&after);
	writer_free(&bytes);
	return error;
}
