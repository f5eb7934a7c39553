/* Implements promotions.h, as a script that runs outside all simulated threads. Machine 1 writes,
 * and the last machine is the learner. */
#include "tests/sim/admin.h"
#include "tests/sim/checks.h"
#include "tests/sim/clients.h"
#include "tests/sim/network.h"
#include "tests/sim/promotions.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define PATIENCE_NS (20 * SECOND)
/* The link needs this long for the backlog. */
#define BACKLOG_S 6
#define BACKLOG_WRITE_BYTES (400 << 10)
/* This covers the syncs and timers on the path of one commit. */
#define COMMIT_SLACK_NS (200 * MS)

enum story {
	PARTNER_RETURNS, /* A pair with `handover`. */
	SECOND_JOINS,
	FOURTH_JOINS, /* One of the three voters is dead, so the quorum needs the new one. */
	STORIES
};

static struct {
	enum story story;
	bool by_request; /* The operator repeats `member promote`, as `join` does. */
	struct machine *learner;
	int64_t link_bytes_per_s;
	int64_t round_trip_ns;
	int64_t load_percent; /* The share of the link that the steady load takes. */
	int64_t write_bytes;  /* The size of each write of that load. */
	bool has_backlog;
} run;

static int64_t transfer_ns(int64_t bytes)
{
	return bytes * SECOND / run.link_bytes_per_s;
}

/* --- threads of machine 1 --- */

static void write_random(struct machine *m, int64_t bytes)
{
	uint64_t *words = malloc((size_t)bytes + sizeof(*words));
	const struct command put = {.type = COMMAND_PUT,
				    .key = {"load", 4},
				    .value = {words, (size_t)bytes},
				    .write.truncate_to = COMMAND_NO_TRUNCATE};
	struct command_result result;

	for (int64_t i = 0; i <= bytes / 8; i++)
		words[i] = draw();
	const int error = clients_submit(m, &put, &result, NULL);
	happened(error ? HAPPENED_write_unknown : HAPPENED_write_done, m->number, 0, 0);
	writer_free(&result.reply);
	free(words);
}

static void *write_main(void *m)
{
	for (int64_t left = BACKLOG_S * run.link_bytes_per_s; left > 0; left -= BACKLOG_WRITE_BYTES)
		write_random(m, BACKLOG_WRITE_BYTES);
	run.has_backlog = true;
	for (int64_t next_ns = world_now(); run.load_percent > 0;) {
		write_random(m, run.write_bytes);
		next_ns += transfer_ns(run.write_bytes) * 100 / run.load_percent;
		if (next_ns > world_now())
			fiber_sleep(next_ns - world_now());
	}
	return NULL;
}

static void *admit_main(void *m)
{
	struct member_request add = {.type = MEMBER_ADD,
				     .votes = !run.by_request,
				     .id = draw() | 1},
			      promote = {.type = MEMBER_PROMOTE};

	snprintf(add.who.name, sizeof(add.who.name), "n%u", run.learner->number);
	snprintf(add.who.address, sizeof(add.who.address), "m%u:7701", run.learner->number);
	snprintf(promote.target, sizeof(promote.target), "n%u", run.learner->number);
	if (admin_ask(m, &add) != 0)
		violated("machine %u is not added", run.learner->number);
	while (run.by_request && admin_ask(m, &promote) != 0)
		fiber_sleep(20 * MS);
	return NULL;
}

/* --- the script --- */

static const struct store *leader(void)
{
	for (uint32_t i = 0; i < machines_count; i++)
		if (machines[i].store && machines[i].store->raft && checks_leads(&machines[i]))
			return machines[i].store;
	return NULL;
}

static bool is_settled(void)
{
	return leader() && machines[0].store && membership_is_committed(leader()->membership);
}

static bool has_handed_over(void)
{
	return !run.learner->running && is_settled() && raft_is_only_voter(leader()->raft);
}

static bool has_backlog(void)
{
	return run.has_backlog;
}

static bool is_promoted(void)
{
	return leader() && raft_members_now(leader()->raft)->voters_count == machines_count;
}

static void await(bool (*holds)(void), int64_t limit_ns, const char *what)
{
	const int64_t end_ns = world_now() + limit_ns;

	while (!holds() && world_now() < end_ns && world_run(world_now() + MS))
		continue;
	if (!world_is_violated() && !holds())
		violated("%s takes more than %lld ms", what, limit_ns / MS);
}

static void choose(void)
{
	static const uint32_t founders[STORIES] = {2, 1, 3}, all[STORIES] = {2, 2, 4};
	const uint32_t election_ms = (uint32_t)draw_between(500, 1000);

	run = (__typeof__(run)){.story = (enum story)(world_seed() % STORIES)};
	run.by_request = one_in(2);
	run.link_bytes_per_s = draw_between(300, 1200) << 10;
	run.round_trip_ns = draw_between(2, one_in(3) ? 20 : 450) * MS;
	run.load_percent = one_in(4) ? 0 : draw_between(30, 70);
	run.write_bytes = run.link_bytes_per_s * draw_between(2, one_in(2) ? 10 : 40) / 100;
	machine_settings = (struct machine_settings){
		.first_members = founders[run.story],
		.election_ms = election_ms,
		.heartbeat_ms = election_ms / 10,
		.timeout_ns = 5 * SECOND,
		.segment_bytes = 1u << 18,
		.cache_bytes = 1u << 18,
		.keep_entries = one_in(3) ? 1 : 10000, /* With 1, it gets a snapshot first. */
		.commits_often = true,
		.handover = run.story == PARTNER_RETURNS,
	};
	machines_begin(all[run.story]);
	run.learner = &machines[machines_count - 1];
}

/* Leaves a working cluster that would need the learner's vote, and the learner off. */
static void prepare(void)
{
	for (uint32_t i = 0; i < machine_settings.first_members; i++)
		machine_start(&machines[i]);
	world_run(5 * SECOND);
	run.learner->idle = true;
	if (run.story == PARTNER_RETURNS) {
		machine_stop(run.learner);
		await(has_handed_over, PATIENCE_NS, "the hand-over");
	} else if (run.story == FOURTH_JOINS) {
		machine_die(&machines[2], DEATH_POWER);
	}
	await(is_settled, PATIENCE_NS, "the election");
}

static void start_learner(void)
{
	for (uint32_t other = 1; other < run.learner->number; other++) {
		network_limit(other, run.learner->number, run.link_bytes_per_s,
			      run.round_trip_ns / 2);
		network_limit(run.learner->number, other, run.link_bytes_per_s,
			      run.round_trip_ns / 2);
	}
	machine_start(run.learner);
	if (run.story != PARTNER_RETURNS)
		fiber_detach(fiber_start(&machines[0], admit_main, &machines[0]));
}

bool promotions_run(void)
{
	choose();
	clients_begin(&(struct client_habits){0});
	prepare();
	if (world_is_violated())
		return false;
	fiber_detach(fiber_start(&machines[0], write_main, &machines[0]));
	await(has_backlog, PATIENCE_NS, "writing the backlog");
	world_run(world_now() + SECOND); /* The log may be trimmed meanwhile. */
	start_learner();

	/* The backlog shrinks only by the share of the link that the load leaves. */
	const int64_t needed_ns = BACKLOG_S * SECOND * 100 / (100 - run.load_percent);
	await(is_promoted, 2 * needed_ns + PATIENCE_NS, "the promotion under a steady load");
	const int64_t promoted_ns = world_now();
	await(is_settled,
	      machine_settings.election_ms * MS + run.round_trip_ns + transfer_ns(run.write_bytes) +
		      COMMIT_SLACK_NS,
	      "the commit of the promotion");
	if (!world_is_violated() && !is_promoted())
		violated("the promotion of machine %u is lost", run.learner->number);
	happened(HAPPENED_promoted, run.learner->number,
		 (uint64_t)((world_now() - promoted_ns) / MS), 0);
	return !world_is_violated();
}
