/* Replaces a mirror's damaged store, by the rules that a member follows too. The store is moved
 * only when an upstream answers. If that upstream has the same history, the store is deleted once
 * the new copy is complete, or does not fit. Otherwise only the operator deletes it. */
#include "base/log.h"
#include "store/datadir.h"
#include "store/mvcc/rescue.h"
#include "ext/mirror/follow/subscriber.h"

/* Asks for a jump from the old store's position, which the upstream checks as it does for any
 * mirror. Sets *same if it would accept that jump. Returns false if it gives no verdict. */
static bool ask_about(struct subscriber *f, const struct mvcc_position *old, uint64_t birth,
		      bool *same)
{
	struct feed_request r = mirror_request(f->m, FEED_JUMP, birth);
	struct feed_answer a = {0};

	r.position = (struct feed_position){.cluster_id = old->cluster_id,
					    .birth = birth,
					    .revision = old->revision,
					    .time_ns = old->time_ns};
	r.everything = true;
	const int error = source_ask(&f->source, &r, BULK_PATIENCE_NS, &a);
	*same = !error && a.status == FEED_OK;
	if (*same || (!error && (a.status == FEED_OTHER_CLUSTER || a.status == FEED_OTHER_HISTORY ||
				 a.status == FEED_BEHIND)))
		return true;
	subscriber_upstream_failed(f, error, a.status);
	return false;
}

bool follow_judge_old_store(struct subscriber *f, const struct feed_position *head)
{
	const char *data = f->m->config->data;
	const bool in_place = datadir_has(data, DATADIR_EMPTY);
	char dir[DATADIR_PATH_BYTES];
	struct mvcc_position old;
	bool same = false;

	if (!in_place && (!datadir_has_aside(data) || datadir_has(data, DATADIR_NODE_ASIDE)))
		return false;
	datadir_path(data, in_place ? DATADIR_STORE : DATADIR_STORE_ASIDE, dir);
	if (mvcc_rescue_position(dir, &old) == 0 && !ask_about(f, &old, head->birth, &same))
		return true;
	int error = in_place ? datadir_set_aside(data) : 0;
	if (!error)
		error = same ? datadir_mark_replaceable(data) : datadir_keep_aside(data);
	if (error)
		subscriber_disk_failed(f, error);
	else if (!same)
		log_warn(
			"the damaged store may have changes that the cluster lacks, so it is kept; "
			"see tallyctl doctor");
	return true;
}

bool follow_drop_old_store(struct subscriber *f)
{
	const char *data = f->m->config->data;

	if (!datadir_has(data, DATADIR_NODE_ASIDE))
		return false;
	datadir_drop_aside(data);
	return true;
}
