/* Runs the calls of etcd's KV service. Each is a transaction, whose operations are called steps. A
 * call that can write becomes one Raft command, whose comparisons are evaluated when it is applied.
 * A read-only call evaluates them here, usually after a read barrier. In both cases this node then
 * reads the results from the revisions before and after the transaction. An open MVCC view (in
 * kv->space) protects these revisions from compaction. */
#include "base/alloc.h"
#include "base/crc32c.h"
#include "base/escape.h"
#include "store/owners/id_map.h"
#include "store/tables/user_share.h"
#include "ext/etcd/api/methods.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

/* Returns a command with the call's user as its `client`, for permissions, and as its `author`. */
struct command etcd_command(const struct etcd_call *call, enum command_type type)
{
	struct command c = {.type = (uint8_t)type,
			    .write.truncate_to = COMMAND_NO_TRUNCATE,
			    .author = {.known = true, .uid = AUTHOR_NOBODY},
			    .client = guard_client(call)};
	const struct span user = c.client.name;
	/* Only an anonymous KV command omits the client; lease commands need it for their root. */
	c.client.known = user.size > 0 || type != COMMAND_KV;
	if (call->token_verified) {
		memcpy(c.author.user, user.data, MIN(user.size, sizeof(c.author.user) - 1));
		escape_message(c.author.user);
	} else {
		snprintf(c.author.user, sizeof(c.author.user), "%s", call->user);
	}
	return c;
}

/* Translates the errors of ext/etcd/apply/kv.c and of ext/etcd/keys. */
enum etcd_error kv_error(int error)
{
	switch (error) {
	case -ENOENT:
		return ETCD_LEASE_NOT_FOUND;
	case KV_NO_SUCH_KEY:
		return ETCD_KEY_NOT_FOUND;
	case -EINVAL:
		return ETCD_DUPLICATE_KEY;
	case -ERANGE:
		return ETCD_FUTURE_REVISION;
	case -ENODATA:
		return ETCD_COMPACTED;
	case -EMSGSIZE:
		return ETCD_RESPONSE_TOO_LARGE;
	case -E2BIG:
		return ETCD_TOO_MANY_KEYS;
	case KV_TOO_MUCH_WORK:
		return ETCD_TOO_MUCH_WORK;
	case -EEXIST:
		return ETCD_PATH_TAKEN;
	case -ENOTDIR:
		return ETCD_ROOT_TAKEN;
	case -EBUSY:
		return ETCD_NAME_RESERVED;
	default:
		return etcd_error_from_errno(error);
	}
}

/* Translates a Range's options. A read at an explicit revision ignores the transaction's writes. As
 * in etcd, without a sort order or filters only the first page is sorted (sorts_page). */
static void kv_describe_range(const Etcd__RangeRequest *r, struct kv_request *out)
{
	bool filters = r->min_mod_revision || r->max_mod_revision || r->min_create_revision ||
		       r->max_create_revision;
	out->limit = r->limit > 0 ? (uint64_t)r->limit : 0;
	out->sort = (enum kv_sort)r->sort_target;
	out->descending = r->sort_order == ETCD__RANGE_REQUEST__SORT_ORDER__DESCEND;
	out->sorts_page = r->sort_order == ETCD__RANGE_REQUEST__SORT_ORDER__NONE && !filters;
	out->keys_only = r->keys_only;
	out->count_only = r->count_only;
	out->min_mod = r->min_mod_revision;
	out->max_mod = r->max_mod_revision;
	out->min_create = r->min_create_revision;
	out->max_create = r->max_create_revision;
	if (r->revision > 0) {
		out->revision = (uint64_t)r->revision;
		out->txn = NULL;
	}
}

/* Returns true if an operation of the transaction returns key-value pairs. */
static bool kv_step_reads(const struct etcd_kv *kv, uint32_t index)
{
	const void *request = kv->steps[index].request;
	const uint8_t type = kv->txn.steps[index].type;
	return type == KV_RANGE ||
	       (type == KV_PUT && ((const Etcd__PutRequest *)request)->prev_kv) ||
	       (type == KV_DELETE && ((const Etcd__DeleteRangeRequest *)request)->prev_kv);
}

/* Starts reading the result of the transaction's next operation (kv->reading). Returns false if
 * that operation did not run, or returns no key-value pairs. */
static bool kv_begin_query(struct etcd_call *call, struct etcd_kv *kv)
{
	const struct kv_step *s = &kv->txn.steps[kv->reading];
	struct etcd_kv_step *step = &kv->steps[kv->reading];
	struct etcd_shared *shared = call->service->methods;
	struct kv_request request = {.range = s->range,
				     .revision = kv->before,
				     .txn = kv->after > kv->before ? &kv->txn : NULL,
				     .step = kv->reading,
				     .bookmarks = &shared->bookmarks};
	if (!s->runs || !kv_step_reads(kv, kv->reading))
		return false;
	if (s->type == KV_RANGE)
		kv_describe_range((const Etcd__RangeRequest *)step->request, &request);
	if (!kv->query)
		kv->query = xmalloc(sizeof(*kv->query));
	step->result.budget = &shared->result_bytes_left;
	kv_query_begin(kv->query, &kv->space, &request, &step->result);
	return true;
}

/* Frees a call's state. It also runs right after the answer, as a slow client can delay the end. */
void etcd_kv_release(struct etcd_call *call)
{
	struct etcd_kv *kv = call->state;
	if (kv->querying)
		kv_query_done(kv->query);
	for (uint32_t i = 0; i < kv->txn.count; i++)
		kv_result_done(&kv->steps[i].result);
	mvcc_view_close(&kv->space.view);
	kv_txn_done(&kv->txn);
	free(kv->steps);
	free(kv->query);
	*kv = (struct etcd_kv){0};
}

static void kv_fail(struct etcd_call *call, enum etcd_error error)
{
	etcd_call_finish(call, error);
	etcd_kv_release(call);
}

/* Reads each operation's results, then responds. A long read yields, and resumes here. */
static void kv_read_results(struct etcd_call *call)
{
	struct etcd_kv *kv = call->state;
	size_t work_left = KV_QUERY_STEPS;
	for (; kv->reading < kv->txn.count; kv->reading++) {
		if (!kv->querying && !(kv->querying = kv_begin_query(call, kv)))
			continue;
		int more = kv_query_run(kv->query, &work_left);
		if (more > 0)
			etcd_call_yield(call, kv_read_results);
		else if (more < 0)
			kv_fail(call, kv_error(more));
		if (more != 0)
			return;
		kv_query_done(kv->query);
		kv->querying = false;
	}
	etcd_kv_respond(call, kv);
	etcd_kv_release(call);
}

static void kv_open_space(struct etcd_call *call, struct etcd_kv *kv)
{
	kv->space.root = call->service->root;
	mvcc_view_open(store_mvcc(call->service->store), &kv->space.view);
}

/* Runs a read-only transaction on this node's current revision, without a Raft command. */
static void kv_read(struct etcd_call *call)
{
	struct etcd_kv *kv = call->state;
	struct auth_rights rights;
	kv_open_space(call, kv);
	kv->before = kv->after = mvcc_revision(kv->space.view.m);
	if (!guard_require_user(call, &rights) ||
	    !guard_require(
		    call, auth_allows_txn(&rights, &kv->txn, store_leases(call->service->store)))) {
		etcd_kv_release(call);
		return;
	}
	int error = kv_txn_check_work(&kv->txn, &kv->space);
	if (!error)
		error = kv_txn_choose(&kv->txn, &kv->space, kv->before); /* Picks the branches. */
	if (!error)
		error = kv_txn_check_revisions(&kv->txn, &kv->space, kv->before);
	if (error)
		kv_fail(call, kv_error(error));
	else
		kv_read_results(call);
}

/* Continues a write after apply: learns which branches ran, and reads their results. */
static void kv_written(struct etcd_call *call, const struct command_result *result)
{
	struct etcd_kv *kv = call->state;
	int error = result->error;
	if (!error)
		error = kv_outcome_decode(span_of_writer(&result->reply), &kv->txn);
	kv->after = result->revision;
	kv->before = result->revision - result->changed; /* `changed` is 1 for a new revision. */
	if (error)
		kv_fail(call, kv_error(error));
	else
		kv_read_results(call);
}

/* Returns the uid whose quota a write counts against: the owner of etcd_root=. Root and the
 * daemon's user have no limits, so then a client without the role root gets a uid from its name. */
uint32_t kv_payer(const struct etcd_call *call)
{
	const struct command_client client = {.name = guard_client(call).name};
	struct auth_rights rights;
	struct record root = {0};
	/* Root (0) pays for the first put, which creates the directory and gives it that owner. */
	if (mvcc_get(store_mvcc(call->service->store), call->service->root, MVCC_NEWEST, &root) !=
	    0)
		return 0;
	const uint32_t owner = root.uid;
	record_done(&root);
	if ((owner != 0 && owner != uid_to_cluster(geteuid())) ||
	    (auth_rights_of(guard_view(call->service), &client, &rights) == 0 && rights.all))
		return owner;
	return ETCD_UID_FIRST + crc32c(0, client.name.data, client.name.size) % ETCD_UID_COUNT;
}

/* Submits a transaction that may write as one Raft command. */
static void kv_write(struct etcd_call *call)
{
	struct etcd_kv *kv = call->state;
	struct command c = etcd_command(call, COMMAND_KV);
	struct writer bytes = {0};
	kv_open_space(call, kv);
	int error = kv_txn_check_work(&kv->txn, &kv->space);
	if (error) {
		kv_fail(call, kv_error(error));
		return;
	}
	for (uint32_t i = 0; c.client.known && i < kv->txn.count; i++)
		kv->txn.steps[i].reads = kv_step_reads(kv, i); /* Apply checks read permission. */
	kv_txn_encode(&bytes, &kv->txn);
	c.uid = kv_payer(call);
	c.key = call->service->root;
	c.value = span_of_writer(&bytes);
	etcd_call_submit(call, &c, kv_written);
	writer_free(&bytes);
}

/* Returns true if this node would refuse a read, perhaps only because its permissions are stale. */
static bool kv_seems_denied(struct etcd_call *call, const struct etcd_kv *kv)
{
	struct auth_rights rights;
	return guard_wants_barrier(call) &&
	       (guard_identify(call, &rights) != ETCD_OK ||
		!auth_allows_txn(&rights, &kv->txn, store_leases(call->service->store)));
}

void etcd_kv_request(struct etcd_call *call)
{
	struct etcd_kv *kv = call->state;
	struct store *store = call->service->store;
	enum etcd_error error = etcd_kv_translate(call->request, kv);
	for (uint32_t i = 0; i < kv->txn.count && !error; i++)
		if (kv->txn.steps[i].type == KV_PUT &&
		    kv->txn.steps[i].value.size > store_settings(store)->max_file)
			error = ETCD_REQUEST_TOO_LARGE;
	if (!error && store_readable(store) < 0)
		error = ETCD_CORRUPT;
	if (error)
		kv_fail(call, error);
	else if (kv->writes)
		guard_admit(call, kv_write);
	else if (kv->linearizable || !store_complete(store) || kv_seems_denied(call, kv))
		etcd_call_barrier(call, kv_read);
	else
		kv_read(call);
}

static void compact_answer(struct etcd_call *call, const struct command_result *result)
{
	Etcd__ResponseHeader header = etcd_header(call->service, result->revision);
	Etcd__CompactionResponse response = ETCD__COMPACTION_RESPONSE__INIT;
	response.header = &header;
	if (result->error)
		etcd_call_finish(call, kv_error(result->error));
	else
		etcd_call_send(call, &response.base);
}

void etcd_compact(struct etcd_call *call)
{
	const int64_t revision = ((const Etcd__CompactionRequest *)call->request)->revision;
	struct command c = etcd_command(call, COMMAND_KV_COMPACT);
	c.key = call->service->root;
	c.compact.revision = (uint64_t)revision;
	if (revision < 0)
		etcd_call_finish(call, ETCD_COMPACTED);
	else
		etcd_call_submit(call, &c, compact_answer);
}
