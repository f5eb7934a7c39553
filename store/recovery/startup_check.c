/* startup_check.c: compares the log with the store at startup, and explains a mismatch. */
#include "store/recovery/startup_check.h"

#include "base/log.h"
#include "store/datadir.h"
#include "store/mvcc/dump.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define RECOVER_LOST "if it is lost, see \"When a start is refused\" in tallyctl help failures"

static int note_term(void *ctx, const struct raft_entry *entry)
{
	*(uint64_t *)ctx = entry->term;
	return 0;
}

/* Finds the term of a log entry. Returns -ERANGE if the log does not cover the index. */
static int term_of(struct wal *w, uint64_t index, uint64_t *term)
{
	if (index + 1 < wal_first(w) || index > wal_last(w))
		return -ERANGE;
	if (index + 1 == wal_first(w)) {
		*term = wal_base_term(w);
		return 0;
	}
	return wal_read(w, index, index + 1, SIZE_MAX, note_term, term);
}

static int reset_log_to_snapshot(struct wal *w, uint64_t index, uint64_t term)
{
	log_info("the store is a snapshot as of entry %llu: the log starts after it",
		 (unsigned long long)index);
	return wal_reset(w, index, term);
}

/* Returns 0 if the log exists. Without one, returns -ENODATA if the store is empty too. */
int startup_check_data(const struct mvcc *m, const char *data, struct error *why)
{
	char dir[DATADIR_PATH_BYTES];
	snprintf(dir, sizeof(dir), "%s/wal", data);
	int rc = wal_exists(dir);
	if (rc < 0)
		error_set(why, "%s: %s", dir, strerror(-rc));
	if (rc != 0)
		return rc < 0 ? rc : 0;
	if (mvcc_applied(m) == 0)
		return -ENODATA;
	return error_fail(why, -EBADMSG,
			  "%s: the log is missing, but %s/store has data: mount or restore the "
			  "log; " RECOVER_LOST,
			  dir, data);
}

/* Reports the error that the store is empty although the start of the log has been trimmed. */
static int refuse_without_store(struct wal *w, const char *data, struct error *why)
{
	return error_fail(why, -EBADMSG,
			  "%s/store: has no data, but the log in wal/ begins at entry %llu: "
			  "restore the store; " RECOVER_LOST,
			  data, (unsigned long long)wal_first(w));
}

/* Checks that the log has the store's last applied entry, or resets it to follow a snapshot. */
int startup_check_log(struct wal *w, struct mvcc *m, const char *data, struct error *why)
{
	uint64_t applied = mvcc_applied(m);
	uint64_t index = 0, term = 0;
	int rc = term_of(w, applied, &term);
	if (rc == 0 && term == mvcc_applied_term(m))
		return 0;
	if (rc == -ERANGE && applied == 0)
		return refuse_without_store(w, data, why);
	if (rc == 0 || rc == -ERANGE) {
		/* If the store is a freshly installed snapshot, the log may be emptied and
		 * restarted after it. That is not allowed if the log begins with a gap after the
		 * snapshot, because this node has then acknowledged later entries, which it would
		 * forget. */
		bool beyond = wal_first(w) > applied + 1;
		if (!beyond && mvcc_origin(m, &index, &term) && index == applied)
			rc = reset_log_to_snapshot(w, index, term);
		else
			rc = -EBADMSG;
	}
	if (rc == -EBADMSG)
		error_set(why,
			  "%s: the store has applied entry %llu of term %llu, but the log in wal/ "
			  "holds %llu to %llu%s: one of them is out of date; restore the latest "
			  "version of both",
			  data, (unsigned long long)applied,
			  (unsigned long long)mvcc_applied_term(m),
			  (unsigned long long)wal_first(w), (unsigned long long)wal_last(w),
			  applied + 1 >= wal_first(w) && applied <= wal_last(w)
				  ? ", with another term there"
				  : "");
	else if (rc < 0)
		error_set(why, "%s/wal: %s", data, strerror(-rc));
	return rc;
}
