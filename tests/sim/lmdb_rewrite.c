/* Replaces backend_rewrite, which finds its directory through /proc. The copy takes time, can fail
 * and can be cancelled, but its rename is atomic and durable. tests/power tests the real one. */
#include "store/mvcc/backend/backend.h"
#include "tests/sim/heap.h"
#include "tests/sim/lmdb_file.h"

#include <errno.h>

int __wrap_backend_rewrite(struct backend *from, struct backend *to, bool (*gives_up)(void *ctx),
			   void *ctx, int *sync_error);

int __wrap_backend_rewrite(struct backend *from, struct backend *to, bool (*gives_up)(void *ctx),
			   void *ctx, int *sync_error)
{
	struct machine *m = machine_now();
	int error = disk_mood(m)->full ? -ENOSPC : disk_sync_takes(m);

	if (error != 0 || gives_up(ctx))
		return error ? error : -EINTR;
	struct MDB_env *env = world_zalloc(sizeof(*env));
	*env = (struct MDB_env){.machine = m, .file = lmdb_copy(from->env->file)};
	env->file->open = true;
	lmdb_replace(m, from->env->file, env->file);
	*to = (struct backend){.env = env,
			       .records = from->records,
			       .blocks = from->blocks,
			       .metas = from->metas,
			       .stages = from->stages,
			       .fd = from->fd};
	happened(HAPPENED_store_copied, m->number, 0, 0);
	*sync_error = disk_sync_takes(m);
	return 0;
}
