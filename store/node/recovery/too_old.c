/* too_old.c: refuses a data directory whose format this version can't read. It only reads the
 * store, so that the version that wrote it can still open it. */
#include "store/node/recovery/too_old.h"

#include "store/datadir.h"
#include "store/machine/command/command.h"
#include "store/mirroring/mirror/identity.h"

#include <errno.h>
#include <sys/file.h>
#include <unistd.h>

/* Returns true if the entry holds a command from before format 6. */
bool too_old_to_send(const struct raft_entry *entry)
{
	struct command c;
	if (entry->type != RAFT_ENTRY_COMMAND)
		return false;
	int rc = command_decode((struct span){entry->data, entry->size}, &c);
	if (rc < 0)
		return rc == -EPROTONOSUPPORT;
	command_done(&c);
	return !c.bare && c.format < MVCC_FORMAT_6;
}

/* Returns the directory that will be the store once interrupted renames are completed. */
static const char *store_folder(const char *data)
{
	if (datadir_has(data, DATADIR_STORE) || !datadir_has(data, DATADIR_OLD))
		return DATADIR_STORE;
	return datadir_has(data, DATADIR_NEW) ? DATADIR_NEW : DATADIR_OLD;
}

/* A cluster that began with 0.6.0 can still have format 6 under 0.7.0, like a store of 0.5.0. But
 * only versions up to 0.5.0 always leave LMDB's lock file next to the store. */
static bool member_is_too_old(const char *dir, const struct mvcc_summary *store)
{
	return mvcc_is_too_old(store->format, store->revision) &&
	       (store->format < MVCC_FORMAT_6 || datadir_has(dir, "lock.mdb"));
}

/* Checks a member or a mirror. Only a mirror of version 0.3.0 lacks `has_machine`. */
static int check_formats(const char *data, struct error *why)
{
	char dir[DATADIR_PATH_BYTES];
	struct mvcc_summary store;
	struct mirror_identity mirror;
	struct error unreadable = {0};
	datadir_path(data, store_folder(data), dir);
	int rc = mvcc_peek(dir, &store, &unreadable);
	if (rc == -EPROTONOSUPPORT)
		return error_fail(why, rc, "%s", unreadable.text);
	if (!mirror_identity_read(data, &mirror))
		return rc == 0 && member_is_too_old(dir, &store)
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
