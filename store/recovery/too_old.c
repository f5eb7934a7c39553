/* too_old.c: refuses a data directory that this version can't use. It only reads the store and the
 * log, so that the version that wrote them can still open them. */
#include "store/recovery/too_old.h"

#include "raft/wal/wal.h"
#include "store/datadir.h"
#include "store/command/command.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/file.h>
#include <sys/param.h>
#include <unistd.h>

/* The releases that apply the removed kinds of command, by their format. */
static const char *const releases[] = {[FORMAT_AUTHORS] = "0.2.0",
				       [MVCC_FORMAT_CHECKS] = "0.3.0",
				       [MVCC_FORMAT_INODES] = "0.4.0",
				       [MVCC_FORMAT_6] = "0.5.0"};

struct log_survey {
	uint32_t format;       /* The newest format in the store and the log. */
	uint64_t last_removed; /* The index of the last command of a removed kind, or 0. */
};

bool too_old_to_send(const struct raft_entry *entry)
{
	struct command c;
	if (entry->type != RAFT_ENTRY_COMMAND)
		return false;
	int rc = command_decode((struct span){entry->data, entry->size}, &c);
	if (rc < 0)
		return rc == -EPROTONOSUPPORT;
	command_done(&c);
	/* Every version issues chunks and withdrawals without a format. */
	return c.format < MVCC_FORMAT_6 && c.type != COMMAND_STAGE &&
	       c.reserve.id != COMMAND_NOTHING.reserve.id;
}

/* Returns the directory that will be the store once interrupted renames are completed. */
static const char *store_folder(const char *data)
{
	if (datadir_has(data, DATADIR_STORE) || !datadir_has(data, DATADIR_OLD))
		return DATADIR_STORE;
	return datadir_has(data, DATADIR_NEW) ? DATADIR_NEW : DATADIR_OLD;
}

static int survey_entry(void *ctx, const struct raft_entry *entry)
{
	struct log_survey *s = ctx;
	const struct span bytes = {entry->data, entry->size};
	struct command c = {0};
	if (entry->type != RAFT_ENTRY_COMMAND)
		return 0;
	s->format = MAX(s->format, command_peek_format(bytes));
	if (command_decode(bytes, &c) == -EPROTONOSUPPORT)
		s->last_removed = entry->index;
	command_done(&c);
	return 0;
}

/* Refuses a log with a command of a removed kind after the index `applied`. Once this version has
 * written to the log, the release that can apply the command would misread it. */
static int check_log(const char *data, uint32_t store_format, uint64_t applied, struct error *why)
{
	char dir[DATADIR_PATH_BYTES];
	struct log_survey s = {.format = MAX(store_format, FORMAT_AUTHORS)};
	struct wal *log;
	bool whole;
	datadir_path(data, DATADIR_LOG, dir);
	if (wal_inspect(dir, &log, &whole) < 0)
		return 0;
	if (wal_first(log) <= wal_last(log))
		wal_read(log, wal_first(log), wal_last(log) + 1, SIZE_MAX, survey_entry, &s);
	wal_close(log);
	if (s.last_removed <= applied || s.format > MVCC_FORMAT_6)
		return 0;
	return error_fail(why, -EPROTONOSUPPORT,
			  "%s: log entry %" PRIu64 " is a txn or conditional chmod, which this "
			  "version cannot apply; nothing was changed: start tallyfs %s on all "
			  "members, list the mount, and stop them cleanly; if an upgraded member "
			  "already leads, move this directory away instead",
			  data, s.last_removed, releases[s.format]);
}

/* A missing store has applied nothing. A damaged one is left to the code that opens it. */
static int check_formats(const char *data, struct error *why)
{
	char dir[DATADIR_PATH_BYTES];
	struct mvcc_summary store = {0};
	struct error unreadable = {0};
	datadir_path(data, store_folder(data), dir);
	int rc = mvcc_peek(dir, &store, &unreadable);
	if (rc == -EPROTONOSUPPORT)
		return error_fail(why, rc, "%s", unreadable.text);
	if ((rc < 0 && rc != -ENOENT) || store.format > MVCC_FORMAT_6)
		return 0;
	return check_log(data, store.format, store.applied, why);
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
