/* too_old.c: refuses a data directory whose format is too old for this version. It only reads the
 * store and the log, so that an older version can still open them. */
#include "store/node/recovery/too_old.h"

#include "raft/wal/wal.h"
#include "store/datadir.h"
#include "store/machine/command/command.h"
#include "store/mirroring/mirror/identity.h"

#include <errno.h>
#include <sys/file.h>
#include <sys/param.h>
#include <unistd.h>

/* What the commands in a log show about the versions that have written it. */
struct log_summary {
	uint32_t format;       /* The newest format of a command, or 0. */
	uint64_t last_refused; /* The index of the last command that can't be applied, or 0. */
};

/* Returns the format of the entry's command, or 0 if all versions write such an entry. A command
 * that is too old to apply gives MVCC_FORMAT_CHECKS, which stands for any such format. */
static uint32_t format_of(const struct raft_entry *entry)
{
	struct command c;
	if (entry->type != RAFT_ENTRY_COMMAND)
		return 0;
	int rc = command_decode((struct span){entry->data, entry->size}, &c);
	if (rc < 0)
		return rc == -EPROTONOSUPPORT ? MVCC_FORMAT_CHECKS : 0;
	command_done(&c);
	return c.format;
}

bool too_old_to_send(const struct raft_entry *entry)
{
	uint32_t format = format_of(entry);
	return format != 0 && format < MVCC_FORMAT_6;
}

static int note_entry(void *ctx, const struct raft_entry *entry)
{
	struct log_summary *log = ctx;
	uint32_t format = format_of(entry);
	log->format = MAX(log->format, format);
	if (format == MVCC_FORMAT_CHECKS)
		log->last_refused = entry->index;
	return 0;
}

/* Returns the directory that will be the store once interrupted renames are completed. */
static const char *store_folder(const char *data)
{
	if (datadir_has(data, DATADIR_STORE) || !datadir_has(data, DATADIR_OLD))
		return DATADIR_STORE;
	return datadir_has(data, DATADIR_NEW) ? DATADIR_NEW : DATADIR_OLD;
}

/* Returns the oldest format that is accepted for the store in `dir`, and for its log.
 *
 * A new cluster of 0.6.0 writes format 6 until it has heard all members, and those records equal
 * the ones of 0.5.0. But all versions up to 0.5.0 leave LMDB's lock file next to the store, while
 * later ones keep it in /dev/shm if they can. So a store without that file is not from 0.5.0. */
static uint32_t oldest_format(const char *dir)
{
	bool is_recent = datadir_has(dir, "data.mdb") && !datadir_has(dir, "lock.mdb");
	return is_recent ? MVCC_FORMAT_6 : MVCC_FORMAT_OLDEST;
}

/* Returns true if a member's store or log is too old for this version. The store lags behind the
 * log, so after a crash only the log may show which version ran last. */
static bool member_is_too_old(const char *data)
{
	char dir[DATADIR_PATH_BYTES];
	struct mvcc_summary store = {0};
	struct log_summary log = {0};
	datadir_path(data, store_folder(data), dir);
	const uint32_t oldest = oldest_format(dir);
	int rc = mvcc_peek(dir, &store);
	if (store.format >= oldest || rc == -EPROTONOSUPPORT)
		return false;
	datadir_path(data, DATADIR_LOG, dir);
	wal_peek(dir, note_entry, &log);
	if (log.format < oldest)
		return mvcc_is_too_old(store.format, store.revision) || log.format != 0;
	/* Refuse if a too-old command is still unapplied. A damaged store can't show that. */
	return (rc == 0 || rc == -ENOENT) && log.last_refused > store.applied;
}

/* Checks a member or a mirror. Only a mirror of version 0.3.0 lacks `has_machine`. */
static int check_formats(const char *data, struct error *why)
{
	struct mirror_identity mirror;
	if (!mirror_identity_read(data, &mirror))
		return member_is_too_old(data)
			       ? error_fail(why, -EPROTONOSUPPORT, "%s: " MVCC_TOO_OLD_TEXT, data)
			       : 0;
	if (mirror.has_machine)
		return 0;
	return error_fail(why, -EPROTONOSUPPORT,
			  "%s: a mirror's copy in the format of tallyfs 0.3.0; upgrade through "
			  "0.6.0: start this mirror with 0.4.0 and then with 0.6.0, "
			  "or empty this directory",
			  data);
}

int too_old_check(const char *data, struct error *why)
{
	int lock_fd = -1;
	if (!datadir_has(data, "."))
		return 0;
	/* Without its lock file DATA is not in use, and that file must not be created here. */
	int rc = datadir_has(data, "lock") ? datadir_lock(data, &lock_fd, why)
					   : datadir_protect(data, why);
	if (rc == 0)
		rc = check_formats(data, why);
	if (lock_fd >= 0) {
		flock(lock_fd, LOCK_UN);
		close(lock_fd);
	}
	return rc;
}
