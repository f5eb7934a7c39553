/* timekeeping.c: the loop's hands for clock_skew.c: asks the others for their time, dates what this
 * node proposes as the leader, and watches its own clock. */
#include "base/clock.h"
#include "base/log.h"
#include "store/server/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOOK_NS INT64_C(1000000000)

static struct clocks_now timekeeping_now(void)
{
	return (struct clocks_now){clock_mono_ns(), clock_wall_ns()};
}

bool timekeeping_agree(struct store *s, int64_t *least_ns, int64_t *most_ns)
{
	return clocks_agree(&s->clocks, raft_members_now(s->raft), s->identity.id,
			    timekeeping_now(), least_ns, most_ns);
}

bool timekeeping_date(void *ctx, struct span command)
{
	struct store *s = ctx;
	struct command_id id;
	int64_t least_ns, most_ns;
	if (command_peek_id(command, &id) < 0)
		return false;
	if (!timekeeping_agree(s, &least_ns, &most_ns)) {
		s->clocks_due_ns = 0; /* a new voter, say: it is asked at once */
		return false;
	}
	/* Of two clocks that could be heard, one is far behind: time does not go back. */
	bool behind = least_ns < mvcc_last_time(s->mvcc) - CLOCKS_APART_NS;
	int64_t agreed_ns = behind ? most_ns : least_ns;
	command_stamp_time((void *)command.data, clocks_date(agreed_ns, clock_wall_ns()));
	return true;
}

/* --- the others --- */

static void timekeeping_ask(struct store *s, const struct raft_members *members)
{
	struct writer w = {0};
	clocks_encode(&w, &(struct clocks_note){.asked_ns = clock_mono_ns()});
	for (uint32_t i = 0; i < members->voters_count + members->learners_count; i++) {
		uint64_t id = i < members->voters_count
				      ? members->voters[i]
				      : members->learners[i - members->voters_count];
		if (s->net && id != s->identity.id)
			peer_net_send(s->net, id, PEER_CLOCK, (struct span){w.data, w.size});
	}
	writer_free(&w);
}

static void timekeeping_show(struct store *s)
{
	pthread_mutex_lock(&s->status_mutex);
	s->clocks_shown = s->clocks;
	pthread_mutex_unlock(&s->status_mutex);
}

void timekeeping_heard(struct store *s, uint64_t from, struct span payload)
{
	struct clocks_note note;
	struct writer w = {0};
	if (clocks_decode(payload, &note) < 0)
		return;
	if (note.wall_ns > 0) {
		clocks_hear(&s->clocks, from, &note, clock_mono_ns());
		timekeeping_show(s);
		return;
	}
	note.wall_ns = clock_wall_ns();
	clocks_encode(&w, &note);
	peer_net_send(s->net, from, PEER_CLOCK, (struct span){w.data, w.size});
	writer_free(&w);
}

/* --- this node's own clock --- */

static int64_t timekeeping_own_error(int64_t least_ns, int64_t most_ns)
{
	int64_t wall_ns = clock_wall_ns();
	if (wall_ns > most_ns + CLOCKS_APART_NS)
		return wall_ns - most_ns;
	return wall_ns < least_ns - CLOCKS_APART_NS ? wall_ns - least_ns : 0;
}

static void timekeeping_settle(struct store *s, int64_t error_ns)
{
	char text[STORE_HEALTH_BYTES];
	int64_t before_ns = atomic_exchange(&s->clock_error_ns, error_ns);
	if (error_ns != 0 && before_ns == 0 && timekeeping_health(s, text, sizeof(text)))
		log_error("%s", text);
	if (error_ns == 0 && before_ns != 0)
		log_info("this node's clock agrees with a majority of the members again; it takes "
			 "writes");
}

/* When a machine has slept, its clock seems to be wrong until the others have answered: so two
 * looks have to agree. */
void timekeeping_run(struct store *s, int64_t now_ns)
{
	int64_t least_ns, most_ns;
	if (now_ns < s->clocks_due_ns)
		return;
	const struct raft_members *members = raft_members_now(s->raft);
	clocks_keep(&s->clocks, members);
	bool known = timekeeping_agree(s, &least_ns, &most_ns);
	int64_t error_ns = known ? timekeeping_own_error(least_ns, most_ns) : 0;
	bool sure = known && (error_ns != 0) == s->clock_doubted;
	s->clock_doubted = error_ns != 0;
	if (sure)
		timekeeping_settle(s, error_ns);
	s->clocks_due_ns = now_ns + (sure ? LOOK_NS : s->config.heartbeat_ms * INT64_C(1000000));
	timekeeping_show(s);
	timekeeping_ask(s, members);
}

int store_writable(struct store *s)
{
	return atomic_load(&s->clock_error_ns) != 0 ? -EIO : 0;
}

bool timekeeping_health(struct store *s, char *out, size_t size)
{
	int64_t error_ns = atomic_load(&s->clock_error_ns);
	if (error_ns == 0)
		return false;
	snprintf(out, size,
		 "this node's clock is %lld s %s a majority of the members, so it refuses writes: "
		 "set the clock, and see that NTP runs",
		 (llabs(error_ns) + 500000000) / 1000000000, error_ns > 0 ? "ahead of" : "behind");
	return true;
}

/* --- for people --- */

static void timekeeping_line(struct writer *out, const char *name, int64_t offset_ns)
{
	char text[STORE_NAME_MAX + 32];
	int size = snprintf(text, sizeof(text), " %s=%+.3f", name, (double)offset_ns / 1e9);
	writer_raw(out, text, (size_t)size);
}

void timekeeping_text(struct store *s, struct writer *out)
{
	const struct clocks_now now = timekeeping_now();
	int64_t least_ns, most_ns, wall_ns;
	pthread_mutex_lock(&s->status_mutex);
	const struct clocks clocks = s->clocks_shown;
	const struct standing shown = s->shown;
	pthread_mutex_unlock(&s->status_mutex);
	const struct members *m = &shown.members;
	bool known = clocks_agree(&clocks, &m->raft, shown.id, now, &least_ns, &most_ns);
	const char *head = known ? "clock_offsets:" : "clock_offsets: unknown";
	writer_raw(out, head, strlen(head));
	for (uint32_t i = 0; known && i < m->count; i++) {
		uint64_t id = m->table[i].id;
		if (id == shown.id)
			timekeeping_line(out, m->table[i].who.name, now.wall_ns - least_ns);
		else if (raft_members_has(&m->raft, id) &&
			 clocks_of(&clocks, id, now.mono_ns, &wall_ns))
			timekeeping_line(out, m->table[i].who.name, wall_ns - least_ns);
	}
	writer_u8(out, '\n');
}
