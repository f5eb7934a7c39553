/* too_old.c: reads the store and the log without changing them, and judges their formats. */
#include "store/node/recovery/too_old.h"

#include "raft/wal/wal.h"
#include "store/datadir.h"
#include "store/machine/command/command.h"
#include "store/mirroring/mirror/identity.h"

#include <errno.h>
#include <sys/file.h>
#include <unistd.h>

enum age {
	AGE_UNKNOWN, /* All versions write such an entry. */
	AGE_REFUSED, /* This version can't apply the entry. */
	AGE_FORMAT5, /* Versions 0.4.0 and 0.5.0 write such an entry. */
	AGE_PRESENT,
	AGES
};

/* The index of the last log entry of each age, or 0. */
struct ages {
	uint64_t last[AGES];
};

static enum age age_of(const struct raft_entry *entry)
{
	struct command c;
	if (entry->type != RAFT_ENTRY_COMMAND)
		return AGE_UNKNOWN;
	int rc = command_decode((struct span){entry->data, entry->size}, &c);
	if (rc < 0)
		return rc == -EPROTONOSUPPORT ? AGE_REFUSED : AGE_UNKNOWN;
	command_done(&c);
	if (c.bare)
		return AGE_UNKNOWN;
	return c.format6 ? AGE_PRESENT : AGE_FORMAT5;
}

bool too_old_to_send(const struct raft_entry *entry)
{
	enum age age = age_of(entry);
	return age == AGE_REFUSED || age == AGE_FORMAT5;
}

static int note_age(void *ctx, const struct raft_entry *entry)
{
	struct ages *ages = ctx;
	ages->last[age_of(entry)] = entry->index;
	return 0;
}

/* Returns the directory that datadir_settle will make the store. */
static const char *store_folder(const char *data)
{
	if (datadir_has(data, DATADIR_STORE) || !datadir_has(data, DATADIR_OLD))
		return DATADIR_STORE;
	return datadir_has(data, DATADIR_NEW) ? DATADIR_NEW : DATADIR_OLD;
}

/* The store lags behind the log. So after a crash, only the log may show which version ran last. */
static bool member_is_too_old(const char *data)
{
	char dir[DATADIR_PATH_BYTES];
	struct mvcc_summary store = {0};
	struct ages log = {0};
	datadir_path(data, store_folder(data), dir);
	int rc = mvcc_peek(dir, &store);
	if (store.format >= MVCC_FORMAT_OLDEST || rc == -EPROTONOSUPPORT)
		return false;
	datadir_path(data, DATADIR_LOG, dir);
	wal_peek(dir, note_age, &log);
	if (log.last[AGE_PRESENT] == 0)
		return mvcc_is_too_old(store.format, store.revision) || log.last[AGE_REFUSED] > 0 ||
		       log.last[AGE_FORMAT5] > 0;
	/* A damaged store is replaced or salvaged, and tells nothing about what it has applied. */
	return (rc == 0 || rc == -ENOENT) && log.last[AGE_REFUSED] > store.applied;
}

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
			  "0.5.0: start this mirror with 0.4.0 and then with 0.5.0, "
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
