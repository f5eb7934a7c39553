/* The node's side of store/monitor/report.h: sends its own report, and keeps those of the others.
 *
 * A report travels as a PEER_ROOM frame, and is always longer than the payload of disk_space.h.
 * Versions without reports ignore such a frame, whereas they would count a new kind of frame as
 * malformed. */
#include "base/clock.h"
#include "store/server/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REPORT_NS INT64_C(500000000)

static void reporting_own(struct store *s, struct survey_report *r)
{
	struct store_status status;
	store_status(s, &status);
	*r = (struct survey_report){.version = TALLYFS_VERSION,
				    .complete = store_complete(s),
				    .revision = status.revision,
				    .commit_index = status.commit_index > status.applied_index
							    ? status.commit_index
							    : status.applied_index,
				    .applied_index = status.applied_index,
				    .data_bytes = status.db_bytes + status.wal_bytes,
				    .disk_free_bytes = atomic_load(&s->own_disk_free_bytes),
				    .disk_bytes = atomic_load(&s->own_disk_bytes)};
	snprintf(r->role, sizeof(r->role), "%s", status.role);
	snprintf(r->health, sizeof(r->health), "%s", status.health);
	if (atomic_load(&s->takes_part))
		snapshots_taken(s->snapshots, &r->snapshot_taken_bytes, &r->snapshot_bytes);
	pthread_mutex_lock(&s->status_mutex);
	r->matches_count = s->status.role == RAFT_LEADER ? (uint8_t)s->status.members_count : 0;
	for (unsigned i = 0; i < r->matches_count; i++) {
		r->matches[i].id = s->status.members[i].id;
		r->matches[i].index = s->status.members[i].match;
	}
	pthread_mutex_unlock(&s->status_mutex);
}

static struct reporter *reporting_find(struct store *s, uint64_t id)
{
	for (struct reporter *r = s->reporters; r < s->reporters + STORE_MEMBERS_MAX; r++)
		if (r->id == id)
			return r;
	return NULL;
}

void reporting_run(struct store *s, int64_t now_ns)
{
	const struct members *members = membership_newest(s->membership);
	uint64_t leader = store_complete(s) ? s->status.leader : 0;
	struct survey_report own;
	struct writer w = {0};
	if (!s->net || (now_ns < s->report_due_ns && leader == s->reported_leader))
		return;
	s->report_due_ns = now_ns + REPORT_NS;
	s->reported_leader = leader;
	pthread_mutex_lock(&s->status_mutex);
	s->reported_to = *members;
	pthread_mutex_unlock(&s->status_mutex);
	reporting_own(s, &own);
	survey_report_encode(&w, &own);
	for (const struct member *m = members->table; m < members->table + members->count; m++)
		if (m->id != s->identity.id && members_find(members, m->id))
			peer_net_send(s->net, m->id, PEER_ROOM, (struct span){w.data, w.size});
	writer_free(&w);
}

/* A free place, or that of the oldest report. */
static struct reporter *reporting_oldest(struct store *s)
{
	struct reporter *oldest = s->reporters;
	for (struct reporter *r = s->reporters; r < s->reporters + STORE_MEMBERS_MAX; r++)
		if (r->at_ns < oldest->at_ns)
			oldest = r;
	return oldest;
}

void reporting_heard(struct store *s, uint64_t from, struct span payload, int64_t now_ns)
{
	struct reporter heard = {.id = from, .at_ns = now_ns};
	if (survey_report_decode(payload, &heard.report) < 0)
		return;
	struct reporter *place = reporting_find(s, from);
	if (!place)
		place = reporting_oldest(s);
	/* A member that has just started should not have to wait for this node's report. */
	if (now_ns - place->at_ns > 2 * REPORT_NS)
		s->report_due_ns = 0;
	pthread_mutex_lock(&s->status_mutex);
	*place = heard;
	pthread_mutex_unlock(&s->status_mutex);
}

/* --- the survey; all but store_survey need status_mutex --- */

static const struct members *reporting_members(const struct store *s)
{
	return members_find(&s->shown.members, s->shown.id) ? &s->shown.members : &s->reported_to;
}

static int64_t reporting_clock_ahead(const struct store *s, uint64_t id, struct clocks_now now)
{
	int64_t agreed_ns = now.wall_ns, most_ns, wall_ns = now.wall_ns;
	clocks_agree(&s->clocks_shown, &s->shown.members.raft, s->shown.id, now, &agreed_ns,
		     &most_ns);
	return id == s->shown.id || clocks_of(&s->clocks_shown, id, now.mono_ns, &wall_ns)
		       ? wall_ns - agreed_ns
		       : SURVEY_UNKNOWN;
}

static void reporting_describe(struct store *s, const struct member *m, struct clocks_now now,
			       struct survey_member *out)
{
	const struct reporter *r = reporting_find(s, m->id);
	*out = (struct survey_member){.id = m->id,
				      .who = m->who,
				      .voter = members_is_voter(reporting_members(s), m->id),
				      .heard_ns = SURVEY_UNKNOWN,
				      .clock_ahead_ns = reporting_clock_ahead(s, m->id, now)};
	if (hearing_ever(&s->shown.heard, m->id))
		out->heard_ns = hearing_ago_ns(&s->shown.heard, m->id, now.mono_ns);
	else if (r)
		out->heard_ns = now.mono_ns - r->at_ns;
	/* A member that speaks and has stopped reporting runs an older version now. */
	if (r && now.mono_ns - r->at_ns - out->heard_ns < SURVEY_DOWN_NS)
		out->report = r->report;
}

static int reporting_by_name(const void *a, const void *b)
{
	const struct survey_member *x = a, *y = b;
	return strcmp(x->who.name, y->who.name);
}

void store_survey(struct store *s, struct survey *out)
{
	pthread_mutex_lock(&s->status_mutex);
	const struct members *members = reporting_members(s);
	const struct clocks_now now = {clock_mono_ns(), clock_wall_ns()};
	const struct member *self = members_find(members, s->shown.id);
	struct member stranger = {.id = s->shown.id};
	*out = (struct survey){
		.cluster_id = s->shown.cluster_id, .leader = s->status.leader, .count = 1};
	memcpy(out->node, s->shown.name, sizeof(out->node));
	memcpy(stranger.who.name, s->shown.name, sizeof(stranger.who.name));
	reporting_describe(s, self ? self : &stranger, now, &out->members[0]);
	for (const struct member *m = members->table; m < members->table + members->count; m++)
		if (strcmp(m->who.name, out->node) != 0 && members_find(members, m->id))
			reporting_describe(s, m, now, &out->members[out->count++]);
	pthread_mutex_unlock(&s->status_mutex);
	out->members[0].heard_ns = 0;
	reporting_own(s, &out->members[0].report);
	qsort(out->members, out->count, sizeof(out->members[0]), reporting_by_name);
}
