/* Periodically compares a mirror's checksums with its upstream's (a check), one page between two
 * requests for changes. A difference starts a repair, which fetches all files again. */
#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "ext/mirror/feed/item.h"
#include "ext/mirror/follow/subscriber.h"

#include <errno.h>

#define CHECK_AGAIN_NS (60000 * MS)
/* After a repair, the mirror runs no check for this long. Otherwise two upstreams that disagree
 * would cause endless repairs. */
#define AFTER_REPAIR_NS (600000 * MS)

/* Returns true if a check should start. The upstream must have answered on this connection, and the
 * mirror must have caught up, and not just have been repaired. Known damage in the store starts one
 * early, but never before a failed check's retry, which jitter keeps below 2 * CHECK_AGAIN_NS. */
bool follow_check_is_due(struct subscriber *f)
{
	const int64_t since_repair_ns = clock_wall_ns() - f->m->note.repaired_ns;
	char key[MVCC_DAMAGED_BYTES]; /* Receives the damaged key, which is not needed. */

	return f->source.answers > 0 && !f->behind &&
	       (since_repair_ns < 0 || since_repair_ns > AFTER_REPAIR_NS) &&
	       (clock_mono_ns() >= f->check_ns ||
		(f->check_ns > clock_mono_ns() + 2 * CHECK_AGAIN_NS &&
		 mvcc_damaged(f->m->mvcc, key)));
}

/* Starts a check. It asks for a jump to its own revision, which yields only checksums. */
void follow_check_begin(struct subscriber *f)
{
	f->check_position = mirror_request(f->m, FEED_JUMP, f->m->labels.birth).position;
	check_begin(&f->check, f->m->mvcc, f->check_position.revision);
	f->check_place.cursor = (struct feed_cursor){.rev.main = f->check_position.revision};
	f->checks = true;
	f->check_ns = subscriber_jittered_time(CHECK_AGAIN_NS); /* The retry, if it fails. */
}

void follow_check_repair(struct subscriber *f)
{
	struct mirror *m = f->m;

	log_error("this mirror's copy differs from that of its upstream, so it fetches a new one");
	pthread_mutex_lock(&m->lock);
	m->status.may_feed = false;
	m->status.repairs++;
	pthread_mutex_unlock(&m->lock);
	subscriber_want_jump(f, JUMP_REPAIR);
}

/* Fetches and compares one page. A check that fails without a difference is retried later. */
void follow_check_turn(struct subscriber *f)
{
	struct mirror *m = f->m;
	struct feed_request r = mirror_request(m, FEED_JUMP, m->labels.birth);
	struct feed_answer a = {0};

	/* Finishing a check switches upstreams, which a partly received revision can't survive. */
	ASSERT(f->revision.cursor.rev.main == 0);
	ASSERT(f->check.revision == f->check_position.revision);
	r.position = f->check_position;
	r.cursor = f->check_place.cursor;
	int error = subscriber_ask(f, &r, &a);
	if (!error)
		error = a.status != FEED_OK
				? -ENODATA
				: check_add(&f->check, m->mvcc, &m->note.paths, a.items, a.more);
	f->checks = !error && a.more;
	if (f->checks) {
		subscriber_set_place(&f->check_place, &a.cursor);
	} else if (error == FEED_DATA_MISMATCH) {
		follow_check_repair(f);
	} else if (error && error != -ENODATA) {
		subscriber_upstream_failed(f, error, 0);
	} else if (!error) {
		pthread_mutex_lock(&m->lock);
		m->status.checks++;
		pthread_mutex_unlock(&m->lock);
		f->check_ns = subscriber_jittered_time(CHECK_NS);
		/* Failovers move mirrors to the upstreams that have never failed. A new random
		 * choice after each check spreads the load again. */
		source_choose_random(&f->source);
	}
}
