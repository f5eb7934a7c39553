/* Tests the thread that passes the store's events to callbacks.
 *
 * Each test gets a new store, `struct world` (apply_store.h). put_file() and APPLY() apply commands
 * to it directly, as if another machine had sent them, and text() makes a span of a string.
 * watch_hub_applied() ends a batch of commands, and wakes the thread. The callbacks write a line
 * for each event, with its revision, kind and key. The first change is revision 2. */
#include "tests/unit/fixtures/apply_store.h"

#include "base/clock.h"
#include "fs/cache/event_thread.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <time.h>

struct followed {
	struct world w; /* This field must be first, for the world's setup and teardown. */
	struct watch_hub *h;
	struct event_thread *f;
	pthread_mutex_t lock;
	struct writer lines;
	sem_t seen; /* Posted once for each event. */
	sem_t lost;
	sem_t idle;
	atomic_bool held; /* If set, the next event callback blocks until `go` is posted. */
	sem_t go;
	atomic_int again_ms; /* The result of the next idle callback. Later calls return -1. */
	uint64_t lost_up_to;
};

static void record_event(void *ctx, const struct mvcc_event *e)
{
	struct followed *x = ctx;
	pthread_mutex_lock(&x->lock);
	if (e->created)
		writer_raw(&x->lines, "new ", 4);
	if (e->attributes)
		writer_raw(&x->lines, "attributes ", 11);
	watch_format_line(&x->lines, e);
	pthread_mutex_unlock(&x->lock);
	sem_post(&x->seen);
	if (atomic_exchange(&x->held, false))
		sem_wait(&x->go);
}

static int note_idle(void *ctx)
{
	struct followed *x = ctx;
	int again_ms = atomic_exchange(&x->again_ms, -1);
	sem_post(&x->idle);
	return again_ms;
}

static void note_lost(void *ctx, uint64_t revision)
{
	struct followed *x = ctx;
	x->lost_up_to = revision;
	sem_post(&x->lost);
}

static void wait_for(sem_t *sem, int count)
{
	struct timespec until;
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_sec += 20;
	while (count-- > 0)
		assert_int_equal(sem_timedwait(sem, &until), 0);
}

static int follow_setup(void **state)
{
	struct followed *x = calloc(1, sizeof(*x));
	assert_non_null(x);
	world_make(&x->w);
	x->h = watch_hub_new(x->w.m);
	pthread_mutex_init(&x->lock, NULL);
	sem_init(&x->seen, 0, 0);
	sem_init(&x->lost, 0, 0);
	sem_init(&x->idle, 0, 0);
	sem_init(&x->go, 0, 0);
	x->again_ms = -1;
	const struct event_callbacks events = {
		.ctx = x, .event = record_event, .idle = note_idle, .lost = note_lost};
	assert_int_equal(event_thread_start(x->h, "follow", &events, &x->f), 0);
	/* The thread has checked for events once, and checks again only when it is woken. */
	wait_for(&x->idle, 1);
	*state = x;
	return 0;
}

static int follow_teardown(void **state)
{
	struct followed *x = *state;
	event_thread_end(x->f);
	writer_free(&x->lines);
	watch_hub_free(x->h);
	return teardown(state);
}

static const char *recorded_lines(struct followed *x)
{
	pthread_mutex_lock(&x->lock);
	writer_u8(&x->lines, 0);
	pthread_mutex_unlock(&x->lock);
	return (const char *)x->lines.data;
}

/* The first put also creates the directory, so five commands make six events. */
static void each_change_is_delivered_once_with_its_kind(void **state)
{
	struct followed *x = *state;
	struct world *w = &x->w;
	put_file(w, "d/k", "1");
	put_file(w, "d/k", "2");
	APPLY(w, .type = COMMAND_SETATTR, .key = text("d/k"), .set.mask = SET_MODE, .mode = 0600);
	rename_with_flags(w, "d/k", "d/l", 0);
	APPLY(w, .type = COMMAND_UNLINK, .key = text("d/l"));
	watch_hub_applied(x->h);
	wait_for(&x->seen, /*count=*/6);
	assert_string_equal(recorded_lines(x),
			    "new 2\tput\td\nnew 2\tput\td/k\n3\tput\td/k\nattributes "
			    "4\tput\td/k\n5\trename\td/k\td/l\n6\tdelete\td/l\n");
}

static void no_event_is_delivered_before_its_batch_is_announced(void **state)
{
	struct followed *x = *state;
	struct timespec until;
	x->held = true;
	put_file(&x->w, "a", "1");
	watch_hub_applied(x->h);
	wait_for(&x->seen, /*count=*/1);
	/* This put is applied, but its batch has not ended. The event thread finds the put when it
	 * looks for more events after the first. */
	put_file(&x->w, "b", "1");
	sem_post(&x->go);
	clock_gettime(CLOCK_REALTIME, &until);
	until.tv_nsec += 50000000;
	if (until.tv_nsec >= 1000000000) {
		until.tv_nsec -= 1000000000;
		until.tv_sec++;
	}
	assert_int_equal(sem_timedwait(&x->seen, &until), -1);
	watch_hub_applied(x->h);
	wait_for(&x->seen, /*count=*/1);
	assert_string_equal(recorded_lines(x), "new 2\tput\ta\nnew 3\tput\tb\n");
}

static void the_idle_callback_runs_again_after_the_delay_it_returns(void **state)
{
	struct followed *x = *state;
	x->again_ms = 20;
	int64_t begin = clock_mono_ns();
	event_thread_wake(x->f);
	wait_for(&x->idle, /*count=*/2);
	assert_true(clock_mono_ns() - begin >= 20000000);
}

/* The ten puts make the revisions 2 to 11. */
static void compacted_events_are_reported_lost_and_delivery_resumes(void **state)
{
	struct followed *x = *state;
	struct world *w = &x->w;
	for (int i = 0; i < 10; i++)
		put_file(w, "a", i % 2 ? "1" : "2");
	APPLY(w, .type = COMMAND_COMPACT, .compact.revision = 9);
	watch_hub_applied(x->h);
	wait_for(&x->lost, /*count=*/1);
	assert_int_equal(x->lost_up_to, 11);
	put_file(w, "b", "1");
	watch_hub_applied(x->h);
	wait_for(&x->seen, /*count=*/1);
	assert_string_equal(recorded_lines(x), "new 12\tput\tb\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(each_change_is_delivered_once_with_its_kind,
						follow_setup, follow_teardown),
		cmocka_unit_test_setup_teardown(no_event_is_delivered_before_its_batch_is_announced,
						follow_setup, follow_teardown),
		cmocka_unit_test_setup_teardown(
			the_idle_callback_runs_again_after_the_delay_it_returns, follow_setup,
			follow_teardown),
		cmocka_unit_test_setup_teardown(
			compacted_events_are_reported_lost_and_delivery_resumes, follow_setup,
			follow_teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
