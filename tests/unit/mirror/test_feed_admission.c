/* Tests which requests the feed answers: by their key, their paths and their position.
 *
 * The feed is the service from which mirrors fetch changes. Here it serves the store
 * t.pair->member. A request states the mirror's position: its cluster, that cluster's random
 * "birth" number, and the number and time of its last revision. A mirror's key has a label, by
 * which it can be revoked. */
#include "tests/unit/fixtures/mirror_store.h"

#include "store/mvcc/cut.h"
#include "ext/mirror/feed/feed.h"
#include "tests/lib/shorthand.h"
#include "tests/unit/fixtures/history.h"

#define BIRTH 77
#define UNANSWERED 255

static struct {
	struct pair *pair;
	struct secret *secret;
	struct keyring *keyring;
	struct feed *feed;
	struct feed_source source;
	struct labels labels;
	struct exchange exchange;
	int64_t now_ns;
	int status; /* The status of the answer to the last request. */
	uint64_t erasure_id;
} t;

static void describe(void *ctx, struct feed_source *out)
{
	(void)ctx;
	*out = t.source;
}

static void take_answer(void *ctx, struct span route, struct span message)
{
	static uint8_t copy[FEED_ANSWER_BYTES_MAX];
	struct feed_answer a;
	struct span body;

	(void)ctx, (void)route;
	memcpy(copy, message.data, message.size);
	assert_int_equal(exchange_open_answer(&t.exchange, copy, message.size, &body), 0);
	assert_int_equal(feed_answer_decode(body, &a), 0);
	assert_true(a.status == FEED_OK || a.items.size == 0);
	t.status = a.status;
	t.erasure_id = a.erasure_id;
}

static int64_t no_cpu_ns(void *ctx)
{
	(void)ctx;
	return 0;
}

static void store_labels(void)
{
	struct world *w = &t.pair->member;

	mvcc_begin(w->m, ++w->index, /*term=*/1);
	labels_store(w->m, &t.labels);
	mvcc_end(w->m, /*time_ns=*/0);
}

/* The feed runs as on a mirror, so it needs no read barriers. */
static int feed_setup(void **state)
{
	const struct feed_ports ports = {
		.describe = describe, .reply = take_answer, .cpu_ns = no_cpu_ns};

	assert_int_equal(pair_setup(state), 0);
	t.pair = *state;
	t.source = (struct feed_source){.is_mirror = true};
	t.labels = (struct labels){.birth = BIRTH, .version = 1};
	store_labels();
	assert_int_equal(secret_new(text("the key of the cluster"), &t.secret), 0);
	t.keyring = keyring_of_member(t.secret);
	t.feed = feed_new(t.pair->member.m, t.keyring, &ports);
	return 0;
}

static int feed_teardown(void **state)
{
	feed_free(t.feed);
	keyring_free(t.keyring);
	secret_free(t.secret);
	labels_done(&t.labels);
	return pair_teardown(state);
}

/* Returns a request for what follows the member's current revision. */
static struct feed_request request_from_current_revision(void)
{
	struct mvcc *m = t.pair->member.m;

	return (struct feed_request){
		.type = FEED_FOLLOW,
		.sender = {.id = 1, .name = "m", .version = "0"},
		.position = {mvcc_cluster_id(m), BIRTH, mvcc_revision(m), mvcc_last_time(m)},
		.labels_version = UINT64_MAX};
}

static int run_feed(void)
{
	feed_run(t.feed, t.now_ns += SECOND);
	return t.status;
}

/* Sends a request with a key for the label and path `web`, and returns the answer's status. */
static int status_of_request(struct feed_request r)
{
	const struct mirror_paths paths = paths_of("web");
	struct mirror_secret keys[SECRET_KEYS_MAX];
	struct writer body = {0}, sealed = {0};

	keyring_secrets(t.keyring, keys);
	assert_int_equal(mirror_secret_derive(&keys[0], "web", /*stamp=*/0, &paths), 0);
	feed_request_encode(&body, &r);
	exchange_seal_request_with(&keys[0], (struct span){body.data, body.size}, &t.exchange,
				   &sealed);
	t.status = UNANSWERED;
	assert_true(feed_receive(t.feed, text("route"), (struct span){sealed.data, sealed.size},
				 t.now_ns += SECOND));
	writer_free(&body);
	writer_free(&sealed);
	return run_feed();
}

/* The request waits for a change. That change must not reach it, and neither may a new request for
 * the whole state. */
static void a_key_that_is_revoked_during_a_long_poll_gets_nothing(void **state)
{
	struct feed_request r = request_from_current_revision();

	(void)state;
	r.wait_ms = 5000;
	assert_int_equal(status_of_request(r), UNANSWERED);
	labels_revoke(&t.labels, "web", /*time_ns=*/1);
	store_labels();
	assert_int_equal(put_file(&t.pair->member, "web/f", "two"), 0);
	assert_int_equal(run_feed(), FEED_REVOKED);
	assert_int_equal(
		status_of_request((struct feed_request){.type = FEED_JUMP, .sender = r.sender}),
		FEED_REVOKED);
}

/* A node that lacks some of the request's paths must refuse. Its answer would tell the mirror that
 * the missing files were deleted. */
static void feed_refuses_paths_that_its_store_lacks(void **state)
{
	(void)state;
	t.source.paths = paths_of("web tls");
	assert_int_equal(status_of_request(request_from_current_revision()), FEED_OK);
	t.source.paths = paths_of("web/sub tls");
	assert_int_equal(status_of_request(request_from_current_revision()), FEED_UNAVAILABLE);
}

/* After the compaction, the time of the mirror's revision can no longer tell the two clusters
 * apart. The cluster id and the birth number still can. */
static void a_position_in_a_wiped_cluster_is_refused(void **state)
{
	struct feed_request r = request_from_current_revision();
	struct world *w = &t.pair->member;

	(void)state;
	assert_int_equal(put_file(w, "web/f", "two"), 0);
	member_compact(w, mvcc_revision(w->m));
	assert_int_equal(status_of_request(r), FEED_COMPACTED);
	r.type = FEED_JUMP;
	assert_int_equal(status_of_request(r), FEED_OK);
	r.position.birth++;
	assert_int_equal(status_of_request(r), FEED_OTHER_CLUSTER);
	r.position.birth--;
	r.position.cluster_id++;
	assert_int_equal(status_of_request(r), FEED_OTHER_CLUSTER);
}

/* A mirror with the same revision number but another time has followed another history. That is
 * checked for the current revision, and then for an older one. */
static void feed_refuses_a_position_whose_timestamp_differs(void **state)
{
	const struct feed_request r = request_from_current_revision();
	struct feed_request earlier = r, later = r, ahead = r;

	(void)state;
	earlier.position.time_ns--;
	later.position.time_ns++;
	ahead.position.revision++;
	assert_int_equal(status_of_request(ahead), FEED_BEHIND);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(status_of_request(r), FEED_OK);
		assert_int_equal(status_of_request(earlier), FEED_OTHER_HISTORY);
		assert_int_equal(status_of_request(later), FEED_OTHER_HISTORY);
		assert_int_equal(put_file(&t.pair->member, "web/f", "two"), 0);
	}
}

/* The cut deletes the mirror's revision, so the member no longer knows the time of that one. */
static void feed_accepts_a_position_at_a_compact_revision_that_was_cut(void **state)
{
	struct world *w = &t.pair->member;
	struct writer cuts = {0};

	(void)state;
	assert_int_equal(put_file(w, "web/f", "one"), 0);
	assert_int_equal(put_file(w, "web/f", "two"), 0);
	const struct feed_request r = request_from_current_revision();
	assert_int_equal(put_file(w, "web/f", "three"), 0);
	assert_int_equal(put_file(w, "web/f", "four"), 0);
	assert_int_equal(cuts_for_path(w->m,
				       &(struct cut_target){.path = text("web/f"),
							    .revision = mvcc_revision(w->m)},
				       &cuts, NULL, NULL),
			 0);
	assert_int_equal(apply_command(w, (struct command){.type = COMMAND_CUT,
							   .format = MVCC_FORMAT_LATEST,
							   .value = span_of_writer(&cuts)}),
			 0);
	writer_free(&cuts);
	await_reclaimed(w->m);
	member_compact(w, r.position.revision);
	assert_int_equal(status_of_request(r), FEED_COMPACTED);
}

/* An erasure tells mirrors to remove deleted history from their files too. */
static void an_erasure_is_reported_to_a_mirror_that_follows(void **state)
{
	struct world *w = &t.pair->member;
	struct feed_request r = request_from_current_revision();

	(void)state;
	mvcc_begin(w->m, ++w->index, /*term=*/1);
	mvcc_erase(w->m, w->index);
	mvcc_end(w->m, /*time_ns=*/0);
	assert_int_equal(status_of_request(r), FEED_OK);
	assert_int_equal(t.erasure_id, w->index);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, feed_setup, feed_teardown)
		TEST(a_key_that_is_revoked_during_a_long_poll_gets_nothing),
		TEST(feed_refuses_paths_that_its_store_lacks),
		TEST(a_position_in_a_wiped_cluster_is_refused),
		TEST(feed_refuses_a_position_whose_timestamp_differs),
		TEST(feed_accepts_a_position_at_a_compact_revision_that_was_cut),
		TEST(an_erasure_is_reported_to_a_mirror_that_follows),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
