/* followers.c: many mirrors without a store, in one process. They load a node like a fleet.
 *
 * Usage: followers KEY_FILE COUNT BELOW HOST:PORT...
 *
 * Each follower fetches a first copy and then follows, with the timing of
 * ext/mirror/follow/follow.c. It drops what it receives. All begin at the first address, and
 * turn to the next after a failure.
 *
 * Each follower pretends to feed BELOW mirrors, and reports all of them after each long poll. At
 * most 400 fit into a report.
 *
 * For each line on standard input, the program prints these numbers in one line: the lowest
 * revision of any follower, the answers, their bytes, the bytes of the requests, and the failures.
 * It ends with its input. */
#include "base/clock.h"
#include "base/error.h"
#include "base/fd_limit.h"
#include "ext/mirror/fleet/row.h"
#include "ext/mirror/follow/upstream.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <unistd.h>

#define MS INT64_C(1000000)
#define POLL_MS 3000u
#define PACE_NS (100 * MS)
#define PATIENCE_NS (10000 * MS)
#define PAUSE_NS_MIN (100 * MS)
#define PAUSE_NS_MAX (3000 * MS)
#define TIMEOUT_CHECK_NS (1000 * MS)
#define TICK_MS 10
#define EVENTS_MAX 256

struct follower {
	struct upstream upstream;
	struct feed_request request; /* The next request, or the one that is open. */
	char cursor_key[MVCC_KEY_MAX];
	unsigned failures; /* This count also selects the address. */
	int64_t pause_ns;
	bool asking;
	int64_t due_ns; /* The time of the next request, or of the next check for a timeout. */
};

static struct keyring *keyring;
static char **addresses;
static unsigned addresses_count;
static unsigned below_count;
static int epoll_fd;
static uint64_t answers, answer_bytes, request_bytes, failures;

static void back_off(struct follower *f)
{
	failures++;
	link_close(&f->upstream.link);
	f->asking = false;
	f->request.wait_ms = 0;
	f->due_ns = clock_mono_ns();
	if (++f->failures % addresses_count != 0)
		return;
	f->pause_ns = MIN(MAX(2 * f->pause_ns, PAUSE_NS_MIN), PAUSE_NS_MAX);
	f->due_ns += f->pause_ns / 2 + random() % (f->pause_ns / 2);
}

static void take_answer(struct follower *f, const struct feed_answer *a)
{
	struct feed_request *r = &f->request;

	f->asking = false;
	if (r->type == FEED_REPORT) {
		r->type = FEED_FOLLOW;
		f->due_ns = 0;
		return;
	}
	r->cursor = a->cursor;
	if (a->cursor.key.size > 0)
		r->cursor.key.data = memcpy(f->cursor_key, a->cursor.key.data, a->cursor.key.size);
	if (a->cursor.rev.main == 0) {
		r->type = below_count > 0 ? FEED_REPORT : FEED_FOLLOW;
		r->everything = false;
		r->position = a->position;
		r->sender.revision = a->position.revision;
	}
	r->labels_version = UINT64_MAX;
	r->wait_ms = a->more ? 0 : POLL_MS;
	f->pause_ns = 0;
	f->due_ns = a->more ? 0 : f->upstream.link.sent_ns + PACE_NS;
}

static void receive(struct follower *f)
{
	struct feed_answer a;
	const int error = upstream_receive(&f->upstream, -1, 0, &a);

	f->due_ns = clock_mono_ns() + TIMEOUT_CHECK_NS;
	if (error == -EAGAIN)
		return;
	if (error || a.status != FEED_OK) {
		back_off(f);
		return;
	}
	answers++;
	answer_bytes += f->upstream.link.in.size;
	take_answer(f, &a);
}

static struct span rows_below(const struct feed_sender *sender)
{
	static struct writer rows;
	struct fleet_row row = {.sender = *sender, .reached = sender->revision, .level = 1};
	struct grant grant;

	keyring_grant(keyring, &grant);
	row.label = grant.label;
	writer_clear(&rows);
	for (unsigned i = 0; i < below_count; i++) {
		row.sender.id += UINT64_C(1) << 32;
		snprintf(row.sender.name, sizeof(row.sender.name), "below%u-%u",
			 (unsigned)sender->id, i);
		fleet_row_encode(&rows, &row);
	}
	return (struct span){rows.data, rows.size};
}

static void ask(struct follower *f)
{
	struct link *l = &f->upstream.link;
	struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLET, .data.ptr = f};

	if (!l->is_open && (link_open(l, addresses[f->failures % addresses_count]) != 0 ||
			    epoll_ctl(epoll_fd, EPOLL_CTL_ADD, l->fd, &event) != 0)) {
		back_off(f);
		return;
	}
	f->request.sender.sequence++;
	f->request.report =
		f->request.type == FEED_REPORT ? rows_below(&f->request.sender) : (struct span){0};
	upstream_send(&f->upstream, keyring, &f->request, PATIENCE_NS);
	request_bytes += l->out.size;
	f->asking = true;
	receive(f);
}

static void follower_init(struct follower *f, unsigned number)
{
	f->request = (struct feed_request){.type = FEED_JUMP,
					   .everything = true,
					   .sender = {.id = number + 1,
						      .sequence = (uint64_t)clock_wall_ns(),
						      .version = "bench"}};
	snprintf(f->request.sender.name, sizeof(f->request.sender.name), "follower%u", number);
}

/* Answers one line of standard input. Returns false at the end of the input. */
static bool print_counts(const struct follower *all, unsigned count)
{
	uint64_t lowest = UINT64_MAX;
	char line[16];

	if (read(STDIN_FILENO, line, sizeof(line)) <= 0)
		return false;
	for (unsigned i = 0; i < count; i++)
		lowest = MIN(lowest, all[i].request.sender.revision);
	printf("%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", lowest, answers,
	       answer_bytes, request_bytes, failures);
	return fflush(stdout) == 0;
}

static void run(struct follower *all, unsigned count)
{
	struct epoll_event events[EVENTS_MAX];

	for (;;) {
		const int64_t now_ns = clock_mono_ns();
		for (struct follower *f = all; f < all + count; f++)
			if (now_ns >= f->due_ns)
				(f->asking ? receive : ask)(f);
		const int ready = epoll_wait(epoll_fd, events, EVENTS_MAX, TICK_MS);
		for (int i = 0; i < ready; i++) {
			struct follower *f = events[i].data.ptr;
			if (!f && !print_counts(all, count))
				return;
			if (f && f->asking)
				receive(f);
		}
	}
}

int main(int argc, char **argv)
{
	struct error why = {"usage: followers KEY_FILE COUNT BELOW HOST:PORT..."};

	if (argc < 5 || keyring_load(argv[1], &keyring, &why) != 0) {
		fprintf(stderr, "%s\n", why.text);
		return 2;
	}
	const unsigned count = (unsigned)strtoul(argv[2], NULL, 10);
	struct follower *all = calloc(count, sizeof(*all));
	below_count = (unsigned)strtoul(argv[3], NULL, 10);
	addresses = argv + 4;
	addresses_count = (unsigned)argc - 4;
	fd_limit_raise();
	epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (!all || epoll_ctl(epoll_fd, EPOLL_CTL_ADD, STDIN_FILENO,
			      &(struct epoll_event){.events = EPOLLIN}) != 0) {
		perror("followers");
		free(all);
		return 1;
	}
	for (unsigned i = 0; i < count; i++)
		follower_init(&all[i], i);
	run(all, count);
	free(all);
	return 0;
}
