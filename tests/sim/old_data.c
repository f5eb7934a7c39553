/* Replaces the functions that read a log or a store which a node has given up. The simulated LMDB
 * has no pages, and a log that is set aside loses its content. */
#include "raft/wal/wal.h"
#include "store/mvcc/backend/backend.h"
#include "store/mvcc/rescue.h"
#include "tests/sim/disk.h"

#include <errno.h>
#include <string.h>

int __real_wal_inspect(const char *dir, struct wal **out, bool *whole);
int __wrap_wal_inspect(const char *dir, struct wal **out, bool *whole);
int __wrap_mvcc_rescue_position(const char *dir, struct mvcc_position *out);
uint64_t __wrap_mvcc_rescue_unwritten_pages(const char *dir);
bool __wrap_mvcc_rescue_has_bad_pages(const char *dir);
int __wrap_page_walk_check_databases(int fd, const char *const *names);

int __wrap_wal_inspect(const char *dir, struct wal **out, bool *whole)
{
	return strstr(dir, ".damaged") ? -ENOENT : __real_wal_inspect(dir, out, whole);
}

int __wrap_mvcc_rescue_position(const char *dir, struct mvcc_position *out)
{
	struct state s;
	const int error =
		store_disk_is_begun(machine_now(), dir) ? backend_peek(dir, &s, NULL) : -ENOENT;
	if (!error)
		*out = (struct mvcc_position){s.cluster_id, s.applied, s.term, s.revision,
					      s.last_time_ns};
	return error;
}

uint64_t __wrap_mvcc_rescue_unwritten_pages(const char *dir)
{
	(void)dir;
	return 0;
}

bool __wrap_mvcc_rescue_has_bad_pages(const char *dir)
{
	(void)dir;
	return false;
}

int __wrap_page_walk_check_databases(int fd, const char *const *names)
{
	(void)fd, (void)names;
	return 0;
}
