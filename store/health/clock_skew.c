/* clock_skew.c: exchanges the time with the other members, and checks this node's clock against a
 * majority. Commands get the majority's time, so one wrong clock cannot misdate files.
 *
 * The payload of a PEER_CLOCK frame is i64 asked_ns and i64 wall_ns, little-endian. Neither is
 * negative, and no bytes follow. */
#include "store/health/clock_skew.h"

#include "base/clock.h"
#include "base/log.h"
#include "store/command/command.h"
#include "store/config.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define ROUND_TRIP_MAX_NS NS_PER_S

void clocks_encode(struct writer *w, const struct clocks_note *note)
{
	writer_u64(w, (uint64_t)note->asked_ns);
	writer_u64(w, (uint64_t)note->wall_ns);
}

int clocks_decode(struct span frame, struct clocks_note *out)
{
	struct reader r = reader_over(frame.data, frame.size);
	struct clocks_note note = {.asked_ns = (int64_t)reader_u64(&r)};
	note.wall_ns = (int64_t)reader_u64(&r);
	if (!reader_done(&r) || note.asked_ns < 0 || note.wall_ns < 0)
		return -EBADMSG;
	*out = note;
	return 0;
}

/* Returns the slot of a member, or NULL. Id 0 finds a free slot. */
static const struct clocks_member *clocks_find(const struct clocks *c, uint64_t id)
{
	for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
		if (c->members[i].id == id)
			return &c->members[i];
	return NULL;
}

void clocks_record(struct clocks *c, uint64_t from, const struct clocks_note *answer,
		   int64_t mono_ns)
{
	int64_t round_trip_ns = mono_ns - answer->asked_ns;
	if (round_trip_ns < 0 || round_trip_ns > ROUND_TRIP_MAX_NS)
		return;
	const struct clocks_member *place = clocks_find(c, from);
	if (!place)
		place = clocks_find(c, 0);
	if (place)
		c->members[place - c->members] =
			(struct clocks_member){from, answer->wall_ns + round_trip_ns / 2 - mono_ns};
}

void clocks_retain(struct clocks *c, const struct raft_members *members)
{
	for (uint32_t i = 0; i < RAFT_MEMBERS_MAX; i++)
		if (!raft_members_has(members, c->members[i].id))
			c->members[i].id = 0;
}

bool clocks_of(const struct clocks *c, uint64_t id, int64_t mono_ns, int64_t *wall_ns)
{
	const struct clocks_member *m = clocks_find(c, id);
	if (m)
		*wall_ns = mono_ns + m->ahead_ns;
	return m != NULL;
}

static int compare_times(const void *a, const void *b)
{
	const int64_t *x = a, *y = b;
	return (*x > *y) - (*x < *y);
}

/* A majority of clocks shows *least_ns or later, and a majority *most_ns or earlier. Returns false
 * if too few voters have answered. */
bool clocks_agree(const struct clocks *c, const struct raft_members *members, uint64_t self,
		  struct clocks_now now, int64_t *least_ns, int64_t *most_ns)
{
	int64_t times[RAFT_MEMBERS_MAX + 1] = {now.wall_ns};
	uint32_t all = 1, heard = 1;
	for (uint32_t i = 0; i < members->voters_count; i++) {
		if (members->voters[i] == self)
			continue;
		all++;
		heard += clocks_of(c, members->voters[i], now.mono_ns, &times[heard]);
	}
	uint32_t majority = all / 2 + 1;
	if (heard < majority)
		return false;
	qsort(times, heard, sizeof(times[0]), compare_times);
	*least_ns = times[heard - majority];
	*most_ns = times[majority - 1];
	return true;
}

/* Prefers this node's own clock if it is within the error of measuring the others'. */
int64_t clocks_timestamp(int64_t agreed_ns, int64_t own_ns)
{
	return llabs(own_ns - agreed_ns) <= ROUND_TRIP_MAX_NS / 2 ? own_ns : agreed_ns;
}

/* --- the clock monitor --- */

#define LOOK_NS NS_PER_S

struct clocks_now clocks_read(void)
{
	return (struct clocks_now){clock_mono_ns(), clock_wall_ns()};
}

bool clock_monitor_agree(struct clock_monitor *m, int64_t *least_ns, int64_t *most_ns)
{
	return clocks_agree(&m->clocks, peers_members(m->peers), m->peers->self, clocks_read(),
			    least_ns, most_ns);
}

bool clock_monitor_stamp(struct clock_monitor *m, struct span command)
{
	struct command_id id;
	int64_t least_ns, most_ns;
	if (command_peek_id(command, &id) < 0)
		return false;
	if (!clock_monitor_agree(m, &least_ns, &most_ns)) {
		/* A new voter may not have been asked for its time yet, so ask immediately. */
		m->due_ns = 0;
		return false;
	}
	/* A command normally gets the latest time that a majority of the clocks has reached. If
	 * that is far behind the previous revision's time, a slow clock is among them. Then use the
	 * earliest time that a majority has not passed. */
	bool behind = least_ns < mvcc_last_time(m->mvcc) - CLOCKS_APART_NS;
	int64_t agreed_ns = behind ? most_ns : least_ns;
	command_stamp_time((void *)command.data, clocks_timestamp(agreed_ns, clock_wall_ns()));
	return true;
}

/* --- the other members' clocks --- */

static void request_times(struct clock_monitor *m)
{
	struct writer w = {0};
	clocks_encode(&w, &(struct clocks_note){.asked_ns = clock_mono_ns()});
	peers_broadcast(m->peers, PEER_CLOCK, span_of_writer(&w));
	writer_free(&w);
}

static void publish_clocks(struct clock_monitor *m)
{
	pthread_mutex_lock(m->status_mutex);
	m->published = m->clocks;
	pthread_mutex_unlock(m->status_mutex);
}

/* Answers a request and returns -1, or records an answer and returns its round trip in ns. */
int64_t clock_monitor_receive(struct clock_monitor *m, uint64_t from, struct span payload)
{
	struct clocks_note note;
	struct writer w = {0};
	if (clocks_decode(payload, &note) < 0)
		return -1;
	if (note.wall_ns > 0) {
		int64_t now_ns = clock_mono_ns();
		clocks_record(&m->clocks, from, &note, now_ns);
		publish_clocks(m);
		return now_ns - note.asked_ns;
	}
	note.wall_ns = clock_wall_ns();
	clocks_encode(&w, &note);
	peers_send(m->peers, from, PEER_CLOCK, span_of_writer(&w));
	writer_free(&w);
	return -1;
}

/* --- this node's own clock --- */

static int64_t own_clock_error(int64_t least_ns, int64_t most_ns)
{
	int64_t wall_ns = clock_wall_ns();
	if (wall_ns > most_ns + CLOCKS_APART_NS)
		return wall_ns - most_ns;
	return wall_ns < least_ns - CLOCKS_APART_NS ? wall_ns - least_ns : 0;
}

/* Stores how far this node's clock is off (0 if it is right), and logs a changed verdict. */
static void set_clock_error(struct clock_monitor *m, int64_t error_ns)
{
	char text[STORE_HEALTH_BYTES];
	int64_t before_ns = atomic_exchange(&m->error_ns, error_ns);
	if (error_ns != 0 && before_ns == 0 && clock_monitor_health(m, text, sizeof(text)))
		log_error("%s", text);
	if (error_ns == 0 && before_ns != 0)
		log_info("this node's clock agrees with a majority of the members again; it "
			 "accepts writes");
}

/* After a suspend, this node's clock seems wrong until the other members have sent their time
 * again. So the verdict on the clock changes only if two checks in a row agree. */
void clock_monitor_tick(struct clock_monitor *m, int64_t now_ns)
{
	int64_t least_ns, most_ns;
	if (now_ns < m->due_ns)
		return;
	const struct raft_members *members = peers_members(m->peers);
	clocks_retain(&m->clocks, members);
	bool known = clock_monitor_agree(m, &least_ns, &most_ns);
	int64_t error_ns = known ? own_clock_error(least_ns, most_ns) : 0;
	bool sure = known && (error_ns != 0) == m->doubted;
	m->doubted = error_ns != 0;
	if (sure)
		set_clock_error(m, error_ns);
	m->due_ns = now_ns + (sure ? LOOK_NS : m->heartbeat_ms * NS_PER_MS);
	publish_clocks(m);
	request_times(m);
}

bool clock_monitor_health(struct clock_monitor *m, char *out, size_t size)
{
	int64_t error_ns = atomic_load(&m->error_ns);
	if (error_ns == 0)
		return false;
	snprintf(out, size,
		 "this node's clock is %lld s %s a majority of the members, so it refuses writes: "
		 "set the clock, and check that NTP is running",
		 (llabs(error_ns) + 500000000) / NS_PER_S, error_ns > 0 ? "ahead of" : "behind");
	return true;
}
