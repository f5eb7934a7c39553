/* The check of doctor for members that are up, but are slow or lose packets. */
#include "ext/doctor/checks.h"

#include <inttypes.h>

/* A member is slow if it waits this long, and SLOW_FACTOR times as long as another member. So no
 * member is blamed for a load that all of them share. */
#define SLOW_MS 100
#define SLOW_FACTOR 4

static bool is_much_slower(uint32_t own_ms, uint32_t other_ms)
{
	return own_ms >= SLOW_MS && own_ms / SLOW_FACTOR >= other_ms;
}

static bool has_reported(const struct overview_member *m)
{
	return overview_is_up(m) && m->report.version[0];
}

/* Warns if the timers or the disk of `m` are much slower than those of another member. */
static void check_delays(struct findings *f, const struct overview *v,
			 const struct overview_member *m)
{
	bool timers = false, disk = false;

	for (const struct overview_member *o = v->members; o < v->members + v->count; o++) {
		if (!has_reported(o))
			continue;
		timers |= is_much_slower(m->report.timer_delay_ms, o->report.timer_delay_ms);
		disk |= is_much_slower(m->report.disk_delay_ms, o->report.disk_delay_ms);
	}
	if (timers) {
		findings_add(f, FINDING_WARNING, "speed",
			     "%s is slow: its daemon usually runs %" PRIu32 " ms late", m->who.name,
			     m->report.timer_delay_ms);
		findings_remedy(f, "check the load, swapping and CPU limits on that machine");
	} else if (disk) {
		findings_add(f, FINDING_WARNING, "speed",
			     "%s is slow: its disk usually takes over %" PRIu32 " ms per write",
			     m->who.name, m->report.disk_delay_ms);
		findings_remedy(f, "check that disk, and what else writes to it");
	}
}

/* Returns what is wrong between two members in either direction, or NULL. */
static const char *link_problem(const struct overview_member *a, const struct overview_member *b)
{
	const struct link_report out = member_report_link(&a->report, b->id),
				 back = member_report_link(&b->report, a->id);

	if (!has_reported(a) || !has_reported(b))
		return NULL;
	if (out.lossy || back.lossy)
		return "loses packets";
	return out.slow || back.slow ? "is slow" : NULL;
}

static unsigned count_bad_links(const struct overview *v, const struct overview_member *m)
{
	unsigned count = 0;

	for (const struct overview_member *o = v->members; o < v->members + v->count; o++)
		count += link_problem(m, o) != NULL;
	return count;
}

/* Reports the slow or lossy links of `m`. The end with more bad links is blamed. If both have
 * equally many, the link itself is reported, once per pair. */
static void check_link_quality(struct findings *f, const struct overview *v,
			       const struct overview_member *m)
{
	const unsigned own = count_bad_links(v, m);
	const char *own_problem = NULL;

	for (const struct overview_member *o = v->members; o < v->members + v->count; o++) {
		const char *problem = link_problem(m, o);
		const unsigned theirs = count_bad_links(v, o);
		if (problem && own > theirs) {
			own_problem = problem;
		} else if (problem && own == theirs && m < o) {
			findings_add(f, FINDING_WARNING, "speed",
				     "the network between %s and %s %s", m->who.name, o->who.name,
				     problem);
			findings_remedy(f,
					"check the route between them with ping(8), and its MTU");
		}
	}
	if (!own_problem)
		return;
	findings_add(f, FINDING_WARNING, "speed", "the network of %s %s", m->who.name, own_problem);
	findings_remedy(f, "check its cable, its switch port, its MTU and its other traffic");
}

void check_speed(struct findings *f, const struct overview *v)
{
	unsigned up = 0;

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		if (!has_reported(m))
			continue;
		up++;
		check_delays(f, v, m);
		check_link_quality(f, v, m);
	}
	if (up < 2)
		findings_skip(f, "speed", "no other member is up to compare with");
	findings_pass(f, "speed", "all running members are about equally fast");
}
