#include "cmd/catch_up.h"

#include "base/clock.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

#define LOOK_NS 20000000
#define FIRST_WORD_NS INT64_C(1000000000)
#define WORDS_APART_NS INT64_C(3000000000)

static bool is_to_end(const struct daemonize *background, const sigset_t *signals)
{
	const struct timespec pause = {.tv_nsec = LOOK_NS};

	return sigtimedwait(signals, NULL, &pause) > 0 || !daemonize_awaited(background);
}

/* How long it may stand still. New members that have heard of no cluster have nothing to wait for but each other. */
static int64_t patience_ns(struct store *s, const struct store_progress *p)
{
	const struct store_config *config = store_settings(s);

	return p->begins ? INT64_C(2000000) * config->election_ms : config->timeout_ns;
}

int catch_up(struct store *s, const struct daemonize *background, const sigset_t *signals,
	     char *why, size_t why_size)
{
	struct store_progress p;
	int64_t now = clock_mono_ns(), moved_ns = now, word_ns = now + FIRST_WORD_NS;
	uint64_t moved = 0;

	for (store_progress(s, &p); !p.complete && now - moved_ns < patience_ns(s, &p);
	     store_progress(s, &p)) {
		if (p.heard && now >= word_ns) {
			fprintf(stderr, "tallyfs: %s\n",
				p.elects ? "waiting for the members to elect a leader" : p.health);
			word_ns = now + WORDS_APART_NS;
		}
		if (is_to_end(background, signals)) {
			snprintf(why, why_size, "ended before it had anything to show: %s",
				 p.health);
			return -EINTR;
		}
		now = clock_mono_ns();
		if (p.moved != moved)
			moved_ns = now;
		moved = p.moved;
	}
	if (p.complete || p.heard || !p.joins)
		return 0;
	snprintf(why, why_size,
		 "nobody answers, and this node has no data yet: start another member, or name one "
		 "that runs in cluster=");
	return -ETIMEDOUT;
}

void catch_up_tell_mounted(struct store *s, const char *mountpoint)
{
	struct store_progress p;

	store_progress(s, &p);
	if (!p.complete)
		fprintf(stderr, "tallyfs: %s is mounted, and waits for the cluster (%s)\n",
			mountpoint, p.health);
}
