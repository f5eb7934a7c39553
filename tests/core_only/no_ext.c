/* Stands in for ext/, to prove that the core builds and runs alone. It is never shipped. */
#include "store/ext.h"
#include "store/ext.h"
#include "store/ext.h"
#include "fs/ext.h"
#include "cmd/tallyfs/ext.h"

#include <errno.h>

#pragma GCC diagnostic ignored "-Wunused-parameter"

static void refuse_read(struct store *s, const struct rpc_request *r, struct answer *out)
{
	answer_refuse(out, -EOPNOTSUPP, "built without ext/");
}

static int refuse_write(struct store *s, const struct rpc_request *r, struct command *c,
			struct answer *out)
{
	refuse_read(s, r, out);
	return -EOPNOTSUPP;
}

const struct handler ext_handlers[REQUEST_TYPES] = {
	[0 ... REQUEST_TYPES - 1] = {refuse_read, refuse_write, NULL}};

struct ext_tables *ext_tables_new(void)
{
	return 0;
}

void ext_tables_free(struct ext_tables *t)
{
}

int ext_tables_load(struct ext_tables *t, struct mvcc *m)
{
	return 0;
}

int ext_check_command(struct plan *p, const struct command *c)
{
	return 0;
}

int ext_plan_command(struct plan *p, const struct command *c)
{
	p->broken = true; /* Stop, because skipping a command would diverge. */
	return -EIO;
}

void ext_plan_commit(struct plan *p)
{
}

void ext_plan_reset(struct plan *p)
{
}

size_t ext_content_bytes(const struct command *c)
{
	return 0;
}

const struct mvcc_stand_in *ext_stand_in(void)
{
	return 0;
}

int mirror_open(const struct store_config *config, const struct mirror_events *events,
		struct mirror **out, struct error *why)
{
	return error_fail(why, -EOPNOTSUPP, "built without ext/");
}

int mirror_start(struct mirror *m)
{
	return 0;
}

void mirror_stop(struct mirror *m)
{
}

void mirror_close(struct mirror *m)
{
}

struct mvcc *mirror_mvcc(struct mirror *m)
{
	return 0;
}

void mirror_observe(struct mirror *m, const struct mirror_observer *observer)
{
}

void mirror_run_barrier(struct mirror *m, uint64_t read_id, int wake_fd, int64_t until_ns)
{
}

bool mirror_complete(struct mirror *m)
{
	return 0;
}

bool mirror_describe(struct mirror *m, struct store_status *out, uint64_t *received)
{
	return 0;
}

void mirror_status_text(struct mirror *m, struct writer *out)
{
}

bool mirror_read_name(const char *data, char name[STORE_NAME_MAX])
{
	return 0;
}

int mirror_check_format(const char *data, struct error *why)
{
	return 0;
}

struct ext_node *ext_node_new(struct store *s)
{
	return 0;
}

void ext_node_free(struct ext_node *x)
{
}

void ext_node_frame(struct ext_node *x, uint64_t from, struct span payload)
{
}

int64_t ext_node_run(struct ext_node *x, int64_t now_ns)
{
	return INT64_MAX;
}

void ext_node_report(struct ext_node *x, struct member_report *r)
{
}

int ext_endpoint_start(struct store *s, const char *data_dir, struct listener *tcp,
		       struct ext_endpoint **out)
{
	*out = NULL;
	return 0;
}

void ext_endpoint_stop(struct ext_endpoint *x)
{
}

bool ext_endpoint_takes(struct ext_endpoint *x, const struct listener_route *route,
			struct span message)
{
	return 0;
}

bool ext_must_ask(struct store *s, const struct rpc_request *r)
{
	return 0;
}

void ext_ask(struct store *s, const struct rpc_request *r, struct store_op *op)
{
}

int keep_open(struct fs *fs, struct error *why)
{
	return 0;
}

bool keep_inherits(const struct fs *fs)
{
	return 0;
}

int keep_attach(struct fs *fs)
{
	return 0;
}

struct writer *keep_init_request(struct fs *fs)
{
	return 0;
}

int keep_start(struct fs *fs, struct error *why)
{
	return 0;
}

void keep_revalidate(struct fs *fs)
{
}

uint64_t keep_inotify_revision(const struct fs *fs)
{
	return 0;
}

void keep_resume_requests(struct fs *fs)
{
}

int keep_receive(struct fs *fs, struct fuse_buf *request)
{
	return 0;
}

void keep_process(struct fs *fs, const struct fuse_buf *request)
{
}

bool keep_hand_over(struct fs *fs, int64_t end_ns)
{
	return 0;
}

void keep_release(struct fs *fs)
{
}

void keep_free(struct fs *fs)
{
}

void ext_mirror_metrics(struct mirror *m, const struct store_metrics *f, struct writer *out)
{
}

void ext_metrics(struct store *s, struct writer *out)
{
}

int ext_check_options(struct options *o, struct error *why)
{
	return o->etcd.address[0] || o->metrics[0] || o->keep_mount_ns
		       ? error_fail(why, -EOPNOTSUPP, "built without ext/")
		       : 0;
}

int ext_resolve_paths(struct daemon *d)
{
	return 0;
}

int ext_configure(struct daemon *d, struct store_config *config)
{
	return 0;
}

void ext_store_opened(struct daemon *d)
{
}

int ext_serve(struct daemon *d)
{
	return 0;
}

void ext_stop(enum ext_stop step)
{
}

int ext_reload_keys(const char *file, struct error *why)
{
	return 0;
}

bool keep_mount_is_keeper(int argc, char **argv)
{
	return 0;
}

int keep_mount_run_keeper(char **argv)
{
	return 0;
}

bool keep_mount_is_held(const char *data, const char *mountpoint, bool keeps, char real[PATH_MAX])
{
	return 0;
}

bool keep_mount_await_successor(const char *data, pid_t dead)
{
	return 0;
}
