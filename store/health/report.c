/* report.c: encodes, exchanges and interprets status reports. Each member regularly sends its
 * report to all others. An overview is one node's collection of the latest reports.
 *
 * A report (little-endian; text and bytes: a u32 length, then so many bytes):
 *
 *	text   version, role, health
 *	u8     complete
 *	u64    revision, commit_index, applied_index, snapshot_taken_bytes, snapshot_bytes
 *	u64    data_bytes, disk_free_bytes, disk_bytes
 *	u8     matches, then for each: u64 id, index
 *	text   options
 *	u8     links, then for each: u64 id, u8 heard, u8 state
 *	text   etcd_url, client
 *	u64    certificate_expires_s
 *	u32    timer_delay_ms, disk_delay_ms, then for each link: u8 lossy, u8 slow
 *	bytes  copies (ext/reports/copy_report.c)
 *	u32    majority_us, then for each link: u32 round_trip_us
 *	u8     commits_stalled, health_code, alone
 *	u64    backup_s
 *	text   consistency
 *
 * An overview:
 *
 *	text   node
 *	u64    cluster_id, leader
 *	u8     members, then for each:
 *	  u64    id
 *	  text   name, address
 *	  u8     voter
 *	  i64    heard_ns, clock_ahead_ns
 *	  bytes  its report
 *
 * Valid if texts and counts fit the structs. Bytes after the end are ignored, so a later version
 * can add fields. */
#include "store/health/report.h"

#include "base/clock.h"
#include "base/numbers.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A member counts as catching up above this lag in entries. A small lag is normal under load. */
#define LAG_USUAL_MAX 1000

void member_report_encode(struct writer *w, const struct member_report *r)
{
	writer_string(w, r->version);
	writer_string(w, r->role);
	writer_string(w, r->health);
	writer_u8(w, r->complete);
	writer_u64(w, r->revision);
	writer_u64(w, r->commit_index);
	writer_u64(w, r->applied_index);
	writer_u64(w, r->snapshot_taken_bytes);
	writer_u64(w, r->snapshot_bytes);
	writer_u64(w, r->data_bytes);
	writer_u64(w, r->disk_free_bytes);
	writer_u64(w, r->disk_bytes);
	writer_u8(w, r->matches_count);
	for (unsigned i = 0; i < r->matches_count; i++) {
		writer_u64(w, r->matches[i].id);
		writer_u64(w, r->matches[i].index);
	}
	writer_string(w, r->options);
	writer_u8(w, r->links_count);
	for (unsigned i = 0; i < r->links_count; i++) {
		writer_u64(w, r->links[i].id);
		writer_u8(w, r->links[i].heard);
		writer_u8(w, r->links[i].state);
	}
	writer_string(w, r->etcd_url);
	writer_string(w, r->client);
	writer_u64(w, r->certificate_expires_s);
	writer_u32(w, r->timer_delay_ms);
	writer_u32(w, r->disk_delay_ms);
	for (unsigned i = 0; i < r->links_count; i++) {
		writer_u8(w, r->links[i].lossy);
		writer_u8(w, r->links[i].slow);
	}
	writer_bytes(w, r->copies.bytes, r->copies.size);
	writer_u32(w, r->majority_us);
	for (unsigned i = 0; i < r->links_count; i++)
		writer_u32(w, r->links[i].round_trip_us);
	writer_u8(w, r->commits_stalled);
	writer_u8(w, (uint8_t)r->health_code);
	writer_u8(w, r->alone);
	writer_u64(w, r->backup_s);
	writer_string(w, r->consistency);
}

static void decode_round_trips(struct reader *in, struct member_report *r)
{
	r->majority_us = reader_u32(in);
	for (unsigned i = 0; i < r->links_count && !in->failed; i++)
		r->links[i].round_trip_us = reader_u32(in);
}

static void decode_copies(struct reader *in, struct copy_reports *out)
{
	const struct span bytes = reader_bytes(in, sizeof(out->bytes));

	out->size = (uint16_t)bytes.size;
	if (bytes.size > 0)
		memcpy(out->bytes, bytes.data, bytes.size);
}

static void decode_delays(struct reader *in, struct member_report *r)
{
	r->timer_delay_ms = reader_u32(in);
	r->disk_delay_ms = reader_u32(in);
	for (unsigned i = 0; i < r->links_count && !in->failed; i++) {
		r->links[i].lossy = reader_u8(in);
		r->links[i].slow = reader_u8(in);
	}
}

static void decode_options_and_links(struct reader *in, struct member_report *r)
{
	reader_text(in, r->options, sizeof(r->options));
	r->links_count = reader_u8(in);
	if (r->links_count > STORE_MEMBERS_MAX)
		reader_fail(in);
	for (unsigned i = 0; i < r->links_count && !in->failed; i++) {
		r->links[i].id = reader_u64(in);
		r->links[i].heard = reader_u8(in);
		r->links[i].state = reader_u8(in);
	}
}

int member_report_decode(struct span bytes, struct member_report *out)
{
	struct reader in = reader_over(bytes.data, bytes.size);
	struct member_report r = {0};
	reader_text(&in, r.version, sizeof(r.version));
	reader_text(&in, r.role, sizeof(r.role));
	reader_text(&in, r.health, sizeof(r.health));
	r.complete = reader_u8(&in);
	r.revision = reader_u64(&in);
	r.commit_index = reader_u64(&in);
	r.applied_index = reader_u64(&in);
	r.snapshot_taken_bytes = reader_u64(&in);
	r.snapshot_bytes = reader_u64(&in);
	r.data_bytes = reader_u64(&in);
	r.disk_free_bytes = reader_u64(&in);
	r.disk_bytes = reader_u64(&in);
	r.matches_count = reader_u8(&in);
	if (r.matches_count > STORE_MEMBERS_MAX)
		return -EBADMSG;
	for (unsigned i = 0; i < r.matches_count; i++) {
		r.matches[i].id = reader_u64(&in);
		r.matches[i].index = reader_u64(&in);
	}
	decode_options_and_links(&in, &r);
	reader_text(&in, r.etcd_url, sizeof(r.etcd_url));
	reader_text(&in, r.client, sizeof(r.client));
	r.certificate_expires_s = reader_u64(&in);
	decode_delays(&in, &r);
	decode_copies(&in, &r.copies);
	decode_round_trips(&in, &r);
	r.commits_stalled = reader_u8(&in);
	r.health_code = reader_u8(&in);
	r.alone = reader_u8(&in);
	r.backup_s = reader_u64(&in);
	reader_text(&in, r.consistency, sizeof(r.consistency));
	if (in.failed)
		return -EBADMSG;
	*out = r;
	return 0;
}

void overview_encode(struct writer *w, const struct overview *v)
{
	struct writer report = {0};
	writer_string(w, v->node);
	writer_u64(w, v->cluster_id);
	writer_u64(w, v->leader);
	writer_u8(w, v->count);
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		writer_u64(w, m->id);
		writer_string(w, m->who.name);
		writer_string(w, m->who.address);
		writer_u8(w, m->voter);
		writer_u64(w, (uint64_t)m->heard_ns);
		writer_u64(w, (uint64_t)m->clock_ahead_ns);
		writer_clear(&report);
		member_report_encode(&report, &m->report);
		writer_bytes(w, report.data, report.size);
	}
	writer_free(&report);
}

int overview_decode(struct span bytes, struct overview *out)
{
	struct reader in = reader_over(bytes.data, bytes.size);
	struct overview v = {0};
	reader_text(&in, v.node, sizeof(v.node));
	v.cluster_id = reader_u64(&in);
	v.leader = reader_u64(&in);
	v.count = reader_u8(&in);
	if (v.count > STORE_MEMBERS_MAX + 1)
		return -EBADMSG;
	for (struct overview_member *m = v.members; m < v.members + v.count; m++) {
		m->id = reader_u64(&in);
		reader_text(&in, m->who.name, sizeof(m->who.name));
		reader_text(&in, m->who.address, sizeof(m->who.address));
		m->voter = reader_u8(&in);
		m->heard_ns = (int64_t)reader_u64(&in);
		m->clock_ahead_ns = (int64_t)reader_u64(&in);
		if (member_report_decode(reader_bytes(&in, bytes.size), &m->report) < 0)
			reader_fail(&in);
	}
	if (in.failed)
		return -EBADMSG;
	*out = v;
	return 0;
}

struct link_report member_report_link(const struct member_report *r, uint64_t id)
{
	for (unsigned i = 0; i < r->links_count; i++)
		if (r->links[i].id == id)
			return r->links[i];
	return (struct link_report){0};
}

/* A unit of a mount option's value. Each table of units ends with the factor 1. */
struct unit {
	uint64_t factor;
	const char *name;
};

static const struct unit ms[] = {
	{86400000, "d"}, {3600000, "h"}, {60000, "m"}, {1000, "s"}, {1, "ms"}};

/* Appends NAME=VALUE in the largest unit that is exact, so that equal values give equal texts. */
static void append_option(struct member_report *r, const char *name, uint64_t value,
			  const struct unit *unit)
{
	size_t used = strlen(r->options);

	while (value % unit->factor != 0)
		unit++;
	snprintf(r->options + used, sizeof(r->options) - used, "%s%s=%" PRIu64 "%s",
		 used ? "," : "", name, value / unit->factor, unit->name);
}

void member_report_set_options(struct member_report *r, const struct store_config *config)
{
	static const struct unit bytes[] = {
		{1u << 30, "G"}, {1u << 20, "M"}, {1u << 10, "K"}, {1, ""}};

	r->options[0] = '\0';
	append_option(r, "max_file", config->max_file, bytes);
	append_option(r, "quota", config->quota, bytes);
	if (config->retain_revisions)
		append_option(r, "retain", config->retain_revisions, &(struct unit){1, ""});
	else
		append_option(r, "retain", (uint64_t)config->retain_ns / 1000000, ms);
	append_option(r, "heartbeat", config->heartbeat_ms, ms);
	append_option(r, "election", config->election_ms, ms);
	append_option(r, "handover", config->handover, &(struct unit){1, ""});
	append_option(r, "retain_extra", config->retain_extra, &(struct unit){1, ""});
}

struct retain_option member_report_retain(const struct member_report *r)
{
	const char *option = strstr(r->options, "retain=");
	const bool extra = strstr(r->options, "retain_extra=1");
	char *name;

	if (!option)
		return (struct retain_option){0};
	const uint64_t number = strtoull(option + strlen("retain="), &name, 10);
	const struct span unit = {name, strcspn(name, ",")};
	for (size_t i = 0; i < sizeof(ms) / sizeof(*ms); i++)
		if (span_equal(unit, span_of_string(ms[i].name)))
			return (struct retain_option){
				.ns = (int64_t)(number * ms[i].factor * NS_PER_MS), .extra = extra};
	return (struct retain_option){.revisions = number};
}

const struct overview_member *overview_self(const struct overview *v)
{
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++)
		if (strcmp(m->who.name, v->node) == 0)
			return m;
	return v->members;
}

const struct overview_member *overview_alone(const struct overview *v)
{
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++)
		if (m->voter && m->report.alone && overview_is_up(m))
			return m;
	return NULL;
}

const struct overview_member *overview_last_backup(const struct overview *v)
{
	const struct overview_member *newest = v->members;

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++)
		if (m->report.backup_s > newest->report.backup_s)
			newest = m;
	return newest;
}

const char *overview_down_reason(const struct overview *v, const struct overview_member *m)
{
	return overview_is_up(m)
		       ? ""
		       : link_state_text(
				 member_report_link(&overview_self(v)->report, m->id).state);
}

bool overview_is_up(const struct overview_member *m)
{
	return m->heard_ns != OVERVIEW_UNKNOWN && m->heard_ns < OVERVIEW_DOWN_NS;
}

bool overview_lacks_space(const struct overview *v)
{
	return overview_self(v)->report.health_code == HEALTH_QUORUM_FULL;
}

/* This node's view of the leader wins, as a former leader's last report still says "leader". */
const char *overview_role(const struct overview *v, const struct overview_member *m)
{
	if (!m->voter)
		return "learner";
	if (!overview_is_up(m))
		return "voter";
	if (v->leader != 0 && m->id == v->leader)
		return "leader";
	return strcmp(m->report.role, "candidate") == 0 ? "candidate" : "follower";
}

/* Returns the report to measure lag against: the leader's, or else the most advanced one. */
static const struct member_report *overview_lag_reference(const struct overview *v)
{
	const struct member_report *front = &v->members[0].report;
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		if (m->id == v->leader && m->report.matches_count > 0)
			return &m->report;
		if (m->report.commit_index > front->commit_index)
			front = &m->report;
	}
	return front;
}

/* Returns how many committed entries a member has not applied. Status reports differ in age, so the
 * lag is added up from two parts. The leader's report gives the entries that the member has not
 * stored, and the member's own report gives those that it has not applied. */
int64_t overview_lag(const struct overview *v, const struct overview_member *m)
{
	const struct member_report *front = overview_lag_reference(v);
	uint64_t stored = m->report.commit_index;
	for (unsigned i = 0; i < front->matches_count; i++)
		if (front->matches[i].id == m->id && front->matches[i].index > stored)
			stored = front->matches[i].index;
	if (front->commit_index == 0 || (stored == 0 && !m->report.version[0]))
		return OVERVIEW_UNKNOWN;
	return (int64_t)(sub_or_zero(front->commit_index, stored) +
			 sub_or_zero(m->report.commit_index, m->report.applied_index));
}

static int64_t overview_percent(uint64_t done, uint64_t all)
{
	return done < all ? (int64_t)(done * 100 / all) : 99;
}

/* Returns 0 to 99 while a member receives a snapshot or lags, and otherwise OVERVIEW_UNKNOWN. */
int64_t overview_catch_up_percent(const struct overview *v, const struct overview_member *m)
{
	const struct member_report *r = &m->report;
	if (!overview_is_up(m) || !r->version[0])
		return OVERVIEW_UNKNOWN;
	if (r->snapshot_bytes > 0)
		return overview_percent(r->snapshot_taken_bytes, r->snapshot_bytes);
	if (overview_lag(v, m) > (r->complete ? LAG_USUAL_MAX : 0))
		return overview_percent(r->applied_index, overview_lag_reference(v)->commit_index);
	return OVERVIEW_UNKNOWN;
}

/* --- the report monitor --- */

#define REPORT_NS INT64_C(500000000)

struct reporter *report_monitor_find(struct report_monitor *monitor, uint64_t id)
{
	for (struct reporter *r = monitor->reporters; r < monitor->reporters + STORE_MEMBERS_MAX;
	     r++)
		if (r->id == id)
			return r;
	return NULL;
}

/* Returns a free slot, or else the slot of the oldest report. */
static struct reporter *oldest_report_slot(struct report_monitor *monitor)
{
	struct reporter *oldest = monitor->reporters;
	for (struct reporter *r = monitor->reporters; r < monitor->reporters + STORE_MEMBERS_MAX;
	     r++)
		if (r->at_ns < oldest->at_ns)
			oldest = r;
	return oldest;
}

void report_monitor_receive(struct report_monitor *monitor, uint64_t from, struct span payload,
			    int64_t now_ns)
{
	struct reporter heard = {.id = from, .at_ns = now_ns};
	if (member_report_decode(payload, &heard.report) < 0)
		return;
	struct reporter *place = report_monitor_find(monitor, from);
	if (!place)
		place = oldest_report_slot(monitor);
	/* The sender has no recent report, so it may have just started. Send this node's status
	 * report immediately, so that the sender need not wait. */
	if (now_ns - place->at_ns > 2 * REPORT_NS)
		monitor->due_ns = 0;
	pthread_mutex_lock(monitor->status_mutex);
	*place = heard;
	pthread_mutex_unlock(monitor->status_mutex);
}

bool report_monitor_begin(struct report_monitor *monitor, const struct members *members,
			  uint64_t leader, int64_t now_ns)
{
	if (!monitor->peers->net ||
	    (now_ns < monitor->due_ns && leader == monitor->reported_leader))
		return false;
	monitor->due_ns = now_ns + REPORT_NS;
	monitor->reported_leader = leader;
	pthread_mutex_lock(monitor->status_mutex);
	monitor->reported_to = *members;
	pthread_mutex_unlock(monitor->status_mutex);
	return true;
}

void report_monitor_sample_links(struct report_monitor *monitor, struct contacts *contacts,
				 int64_t now_ns)
{
	const struct members *members = &monitor->reported_to;
	const struct liveness_table *heard = contacts->heard;
	struct link_report links[STORE_MEMBERS_MAX];
	uint8_t count = 0;

	for (uint32_t i = 0; i < members->count; i++) {
		uint64_t id = members->table[i].id;
		if (id == monitor->peers->self || !members_find(members, id))
			continue;
		const struct reporter *r = report_monitor_find(monitor, id);
		bool hears = (r && now_ns - r->at_ns < OVERVIEW_DOWN_NS) ||
			     (liveness_ever_heard(heard, id) &&
			      liveness_ago_ns(heard, id, now_ns) < OVERVIEW_DOWN_NS);
		links[count] = link_monitor_sample(&monitor->link_monitor, monitor->peers->net, i,
						   id, hears, now_ns);
		links[count++].round_trip_us = contacts_round_trip_us(contacts, id, now_ns);
	}
	pthread_mutex_lock(monitor->status_mutex);
	memcpy(monitor->links, links, count * sizeof(*links));
	monitor->links_count = count;
	pthread_mutex_unlock(monitor->status_mutex);
}

void report_monitor_send(struct report_monitor *monitor, const struct member_report *own)
{
	const struct members *members = &monitor->reported_to;
	struct writer w = {0};
	member_report_encode(&w, own);
	for (const struct member *m = members->table; m < members->table + members->count; m++)
		if (m->id != monitor->peers->self && members_find(members, m->id))
			peers_send(monitor->peers, m->id, PEER_REPORT, span_of_writer(&w));
	writer_free(&w);
}
