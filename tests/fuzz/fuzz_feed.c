/* Fuzzes the feed with the requests of a mirror that has a valid key, and forges all else.
 *
 * The first byte chooses whether the feed runs on a member or on a mirror. Steps follow, each with
 * an enum feed_step and length-prefixed bytes. Each request must get exactly one valid answer, and
 * no answer may hold anything from outside the key's paths. */
#include "tests/fuzz/fuzz.h"

#include "ext/mirror/feed/feed.h"
#include "ext/mirror/feed/item.h"
#include "ext/mirror/fleet/fleet.h"
#include "tests/fuzz/feed_store.h"
#include "tests/lib/shorthand.h"

#include <errno.h>

#define STEPS_MAX 16u
#define WAIT_NS INT64_C(100000000)
#define FLEET_ROWS 4u

static struct mvcc *store;
static struct keyring *keyring;
static struct mirror_secret key;

struct session {
	struct feed *feed;
	struct fleet *fleet;
	bool is_mirror;
	bool barrier_runs;
	int64_t now_ns;
	/* These arrays have an element for each step. A request's route is its index. */
	struct exchange exchanges[STEPS_MAX];
	bool has_key[STEPS_MAX];
	bool open[STEPS_MAX];
};

static void setup(void)
{
	const struct mirror_paths paths = feed_store_paths();
	struct mirror_secret roots[SECRET_KEYS_MAX];
	struct secret *secret;

	store = feed_store_open();
	FUZZ_CHECK(secret_new((struct span){"the secret of the cluster", 25}, &secret) == 0);
	keyring = keyring_of_member(secret);
	keyring_secrets(keyring, roots);
	key = roots[0];
	FUZZ_CHECK(mirror_secret_derive(&key, "web", 0, &paths) == 0);
}

static int find_inside(void *ino, const struct record *r)
{
	if (r->ino == *(uint64_t *)ino && paths_place(&key.grant.paths, r->key) == PATH_INSIDE)
		*(uint64_t *)ino = 0;
	return 0;
}

/* The base of a delta must lie inside the paths in the revision before. */
static void check_base(uint64_t ino, uint64_t revision)
{
	const struct span none = {NULL, 0};

	FUZZ_CHECK(mvcc_range(store, none, none, revision - 1, 0, find_inside, &ino) == 0);
	FUZZ_CHECK(ino == 0);
}

static void check_answer(struct span body)
{
	const struct mirror_paths *paths = &key.grant.paths;
	struct feed_answer a;
	struct item item;
	uint64_t revision = 0;

	FUZZ_CHECK(!memmem(body.data, body.size, FEED_STORE_HIDDEN, strlen(FEED_STORE_HIDDEN)));
	FUZZ_CHECK(feed_answer_decode(body, &a) == 0);
	FUZZ_CHECK(a.status == FEED_OK || a.items.size == 0);
	FUZZ_CHECK(paths_place(paths, a.cursor.key) != PATH_OUTSIDE);
	for (struct reader in = reader_over(a.items.data, a.items.size); reader_left(&in) > 0;) {
		FUZZ_CHECK(item_decode(&in, paths, &item));
		FUZZ_CHECK(paths_place(paths, item.record.key) != PATH_OUTSIDE);
		if (item.type == ITEM_REVISION)
			revision = item.revision;
		if (item.type == ITEM_DELTA && revision != 0)
			check_base(item.base_ino, revision);
	}
}

/* --- the ports --- */

static void on_reply(void *ctx, struct span route, struct span message)
{
	struct session *s = ctx;
	const uint8_t step = *(const uint8_t *)route.data;
	struct writer copy = {0};
	struct span body;

	FUZZ_CHECK(s->open[step] && message.size <= FEED_ANSWER_BYTES_MAX);
	s->open[step] = false;
	writer_raw(&copy, message.data, message.size);
	const int error = exchange_open_answer(&s->exchanges[step], copy.data, copy.size, &body);
	FUZZ_CHECK(error == (s->has_key[step] ? 0 : -EACCES));
	if (!error)
		check_answer(body);
	writer_free(&copy);
}

static void on_describe(void *ctx, struct feed_source *out)
{
	const struct session *s = ctx;

	*out = (struct feed_source){.is_mirror = s->is_mirror, .current_ns = s->now_ns};
}

static void on_barrier(void *ctx, bool birth)
{
	struct session *s = ctx;

	FUZZ_CHECK(!s->barrier_runs && !birth);
	s->barrier_runs = true;
}

static void on_heard(void *ctx, const struct feed_request *r, const struct grant *g,
		     const struct exchange *x, enum feed_verdict verdict, int64_t now_ns)
{
	const bool refused = verdict == FEED_REFUSED_HISTORY;
	struct session *s = ctx;

	fleet_heard(s->fleet, &(struct fleet_contact){r, g, x->second_secret, refused, now_ns});
}

static int64_t on_cpu_ns(void *ctx)
{
	(void)ctx;
	return 0;
}

/* --- the steps --- */

static void send_request(struct session *s, uint8_t step, struct span bytes, bool has_key)
{
	struct writer sealed = {0};

	if (has_key) {
		exchange_seal_request_with(&key, bytes, &s->exchanges[step], &sealed);
		bytes = (struct span){sealed.data, sealed.size};
	}
	s->has_key[step] = has_key;
	s->open[step] = true;
	FUZZ_CHECK(feed_receive(s->feed, (struct span){&step, 1}, bytes, s->now_ns) == has_key);
	writer_free(&sealed);
}

static void end_barrier(struct session *s, int error)
{
	if (s->barrier_runs)
		feed_barrier_done(s->feed, error);
	s->barrier_runs = false;
}

static void run_steps(struct session *s, struct reader *in)
{
	for (uint8_t step = 0; step < STEPS_MAX; step++) {
		const uint8_t kind = reader_u8(in) % FEED_STEPS;
		const struct span bytes = reader_bytes(in, FEED_REPORT_BYTES_MAX);
		if (in->failed)
			return;
		if (kind == FEED_STEP_BARRIER)
			end_barrier(s, bytes.size > 0 ? -ETIMEDOUT : 0);
		else if (kind == FEED_STEP_WAIT)
			s->now_ns += (int64_t)bytes.size * WAIT_NS;
		else
			send_request(s, step, bytes, kind == FEED_STEP_REQUEST);
		feed_run(s->feed, s->now_ns);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct reader in = reader_over(data, size);
	struct session s = {
		.fleet = fleet_new(FLEET_ROWS), .is_mirror = reader_u8(&in) & 1, .now_ns = WAIT_NS};

	if (!store)
		setup();
	s.feed = feed_new(store, keyring,
			  &(struct feed_ports){.ctx = &s,
					       .describe = on_describe,
					       .reply = on_reply,
					       .barrier = on_barrier,
					       .heard = on_heard,
					       .cpu_ns = on_cpu_ns});
	run_steps(&s, &in);
	/* A request waits for at most two barriers, and then for its time to run out. */
	for (int turn = 0; turn < 4; turn++) {
		end_barrier(&s, 0);
		feed_run(s.feed, s.now_ns);
		s.now_ns += FEED_WAIT_NS_MAX / 2;
	}
	FUZZ_CHECK(!memchr(s.open, true, sizeof(s.open)));
	feed_free(s.feed);
	fleet_free(s.fleet);
	return 0;
}
