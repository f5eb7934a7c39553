/* Stand-ins for store/ext.h, with which `make check-core` links. Those that abort can be reached
 * only with a feature. */
#include "store/ext.h"

#include "store/apply/plan.h"
#include "store/endpoint/handler.h"

#include <errno.h>
#include <stdlib.h>

#pragma GCC diagnostic ignored "-Wunused-parameter"

static void refuse_read(struct store *s, const struct rpc_request *r, struct answer *out)
{
	answer_refuse(out, -EOPNOTSUPP, "this node was built without features");
}

static int refuse_write(struct store *s, const struct rpc_request *r, struct command *c,
			struct answer *out)
{
	refuse_read(s, r, out);
	return -EOPNOTSUPP;
}

struct ext_tables *ext_tables_new(void)
{
	return NULL;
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
	return plan_check_read(p, -EPROTONOSUPPORT); /* This stops the state machine. */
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
	abort(); /* A salvage could leave etcd's keys without their authentication. */
}

struct ext_node *ext_node_new(struct store *s)
{
	return NULL;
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

bool ext_find_old_mirror(struct store *s, char name[STORE_NAME_MAX])
{
	return false;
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
	return false;
}

const struct handler *ext_handler(const struct rpc_request *r)
{
	static const struct handler refusing = {.read = refuse_read, .command = refuse_write};

	return &refusing;
}

bool ext_must_ask(struct store *s, const struct rpc_request *r)
{
	return false;
}

void ext_ask(struct store *s, const struct rpc_request *r, struct store_op *op)
{
	abort();
}

int mirror_open(const struct store_config *config, const struct mirror_events *events,
		struct mirror **out, struct error *why)
{
	abort();
}

int mirror_start(struct mirror *m)
{
	abort();
}

void mirror_stop(struct mirror *m)
{
}

void mirror_close(struct mirror *m)
{
}

struct mvcc *mirror_mvcc(struct mirror *m)
{
	abort();
}

void mirror_observe(struct mirror *m, const struct mirror_observer *observer)
{
	abort();
}

void mirror_run_barrier(struct mirror *m, uint64_t read_id, int wake_fd, int64_t until_ns)
{
	abort();
}

bool mirror_complete(struct mirror *m)
{
	abort();
}

bool mirror_describe(struct mirror *m, struct store_status *out, uint64_t *received)
{
	abort();
}

void mirror_status_text(struct mirror *m, struct writer *out)
{
	abort();
}

bool mirror_read_name(const char *data, char name[STORE_NAME_MAX])
{
	return false;
}
