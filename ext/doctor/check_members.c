/* The checks of doctor that compare the members' status reports. In a pair (two members) with the
 * option `handover`, one gives up its vote before a reboot, and the other works alone. */
#include "base/clock.h"
#include "base/shell_word.h"
#include "cmd/lib/quantity.h"
#include "cmd/tallyctl/cluster/capacity.h"
#include "cmd/tallyctl/cluster/status.h"
#include "ext/doctor/checks.h"

#include <stdlib.h>
#include <string.h>

#define DAY_S INT64_C(86400)
#define CERTIFICATE_WARNING_DAYS 30
#define PARTNER_ADVICE "bring the other member back, or see tallyctl help two-machines"

/* Doctor reports members whose clocks differ by more than this. NTP keeps clocks within
 * milliseconds, but a loaded machine answers late. */
#define CLOCK_OFFSET_NS_MAX (2 * NS_PER_S)

/* Reports a member that has the only vote of a pair, for which counting the voters says nothing. */
static void check_alone(struct findings *f, const struct overview *v,
			const struct overview_member *m)
{
	if (v->leader == 0) {
		findings_add(f, FINDING_FAULT, "majority",
			     "%s has the only vote, but waits for its partner", m->who.name);
		findings_remedy(f, PARTNER_ADVICE);
	} else {
		findings_add(f, FINDING_WARNING, "majority",
			     "%s works alone, so changes are on one disk only", m->who.name);
		findings_remedy(f, PARTNER_ADVICE);
	}
	findings_skip(f, "voters", "one member has the only vote");
}

/* Checks that a majority of voters is up and has disk space, and warns of an even number. */
static void check_voters(struct findings *f, const struct overview *v)
{
	unsigned voters = 0, up = 0;

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		voters += m->voter;
		up += m->voter && overview_is_up(m);
	}
	if (voters == 0) {
		findings_skip(f, "majority voters", "the node knows no voters yet");
		return;
	}
	if (up <= voters / 2) {
		findings_add(f, FINDING_FAULT, "majority",
			     "no majority: %s is in contact with %u of %u voters, and needs %u",
			     v->node, up, voters, voters / 2 + 1);
		findings_remedy(f, "%s. " SERIAL_READ_ADVICE,
				v->count == 2
					? PARTNER_ADVICE
					: "bring the other members back; only if they are lost "
					  "for good, see tallyctl help lost-majority");
	} else if (overview_lacks_space(v)) {
		findings_add(f, FINDING_FAULT, "majority",
			     "no majority: too few voters are up and have free disk space");
		findings_remedy(f, "free space on the full disk, or bring the other members back");
	} else if (overview_self(v)->report.commits_stalled) {
		findings_add(
			f, FINDING_FAULT, "majority",
			"no majority: %u of %u voters are up, but too few of them store writes", up,
			voters);
		findings_remedy(f, "repair any disk that has stalled, start any member that is "
				   "down, or wait for one that is catching up");
	} else {
		findings_add(f, FINDING_OK, "majority", "%u of %u voters are up", up, voters);
	}
	if (voters % 2 == 0) {
		findings_add(f, FINDING_WARNING, "voters",
			     "an even number of voters: %u tolerate no more failures than %u",
			     voters, voters - 1);
		findings_remedy(f, "add a voter; a witness without a mount is enough");
	}
	findings_pass(f, "voters", "the number of voters is odd");
}

void check_keeper(struct findings *f, const char *name, enum health_code code, const char *health)
{
	if (code != HEALTH_KEEPER_DEAD)
		return;
	findings_add(f, FINDING_WARNING, "health", "%s: %s", name, health_warning_text(health));
	findings_remedy(
		f, "when convenient, restart that node, and then the programs that use its mount");
}

/* Reports a member's own health message as a fault, or as a warning if it is only catching up. */
static void check_health(struct findings *f, const struct overview_member *m)
{
	const char *health = m->report.health;
	const enum health_code code = m->report.health_code;

	check_keeper(f, m->who.name, code, health);
	if (code == HEALTH_ERASING) {
		findings_add(f, FINDING_WARNING, "history", "%s: %s", m->who.name,
			     health_warning_text(health));
		findings_remedy(f, "restart the programs there that have the file open, or free "
				   "disk space; the node then finishes by itself");
	}
	if (code == HEALTH_KEPT_CHANGES) {
		findings_add(f, FINDING_WARNING, "health", "%s: %s", m->who.name,
			     health_warning_text(health));
		findings_remedy(f, "run `tallyctl doctor` on %s", m->who.name);
	}
	if (code == HEALTH_UNSAVED) {
		findings_add(f, FINDING_WARNING, "health", "%s: %s", m->who.name,
			     health_warning_text(health));
		findings_remedy(f, "restore or discard each of them there");
	}
	if (!health[0] || health_is_ok(code))
		return;
	bool is_temporary = code == HEALTH_CATCHING_UP;
	findings_add(f, is_temporary ? FINDING_WARNING : FINDING_FAULT, "health", "%s: %s",
		     m->who.name, health);
	if (is_temporary)
		findings_remedy(f, "wait; `tallyctl status --watch` shows the progress");
	else if (code == HEALTH_WRONG_SECRET)
		findings_remedy(f, "give all members the same key file in secret=, and restart the "
				   "nodes that you changed");
	else if (code == HEALTH_NO_LEADER)
		findings_remedy(f,
				"restore the quorum; the other faults in this list show the cause");
	else
		findings_remedy(f,
				"tallyctl help monitoring explains what to do about this message");
}

static void check_clock(struct findings *f, const struct overview_member *m)
{
	if (m->clock_ahead_ns == OVERVIEW_UNKNOWN) {
		findings_add(f, FINDING_SKIPPED, "clocks", "%s has not sent its time", m->who.name);
		return;
	}
	if (llabs(m->clock_ahead_ns) < CLOCK_OFFSET_NS_MAX)
		return;
	findings_add(f, FINDING_FAULT, "clocks", "the clock of %s is %.1f s %s", m->who.name,
		     (double)llabs(m->clock_ahead_ns) / 1e9,
		     m->clock_ahead_ns > 0 ? "ahead" : "behind");
	findings_remedy(f, "run NTP on all members, for example with `timedatectl set-ntp true`");
}

static void check_version(struct findings *f, const struct overview_member *self,
			  const struct overview_member *m)
{
	if (!m->report.version[0] || strcmp(m->report.version, self->report.version) == 0)
		return;
	findings_add(f, FINDING_FAULT, "versions", "%s runs version %s, but %s runs %s",
		     m->who.name, m->report.version, self->who.name, self->report.version);
	findings_remedy(f, "finish the upgrade: install the newer version on each member, and "
			   "restart one node at a time");
}

/* Returns an option of `m` as its user has written it. The default is reported as retain=7d with
 * retain_extra=1. */
static struct span option_as_given(struct span option, const struct overview_member *m)
{
	const bool is_default = span_equal(option, span_of_string("retain=7d")) &&
				strstr(m->report.options, "retain_extra=1");

	return is_default ? span_of_string("no retain=") : option;
}

/* Compares two members' mount options. Both lists name the same options in the same order. They
 * are compared up to `handover`, which may differ. */
static void check_options(struct findings *f, const struct overview_member *self,
			  const struct overview_member *m)
{
	const char *ours = self->report.options, *theirs = m->report.options;

	while (*ours && *theirs && strncmp(ours, "handover=", strlen("handover=")) != 0) {
		const size_t our_size = strcspn(ours, ","), their_size = strcspn(theirs, ",");
		const struct span our = option_as_given((struct span){ours, our_size}, self);
		const struct span their = option_as_given((struct span){theirs, their_size}, m);
		if (!span_equal(our, their)) {
			findings_add(f, FINDING_FAULT, "options", "%s has %.*s, but %s has %.*s",
				     m->who.name, (int)their.size, (const char *)their.data,
				     self->who.name, (int)our.size, (const char *)our.data);
			findings_remedy(f,
					"set the same value on all members, and restart one "
					"node at a time%s",
					strncmp(ours, "retain=", strlen("retain=")) == 0
						? "; until then, the longest applies"
						: "");
		}
		ours += our_size + (ours[our_size] == ',');
		theirs += their_size + (theirs[their_size] == ',');
	}
}

/* Warns if only the partner of `m` has `handover`. */
static void check_handover(struct findings *f, const struct overview *v,
			   const struct overview_member *m)
{
	if (v->count != 2 || !strstr(m->report.options, "handover=0") ||
	    !strstr(v->members[m == v->members].report.options, "handover=1"))
		return;
	findings_add(f, FINDING_WARNING, "options",
		     "%s lacks handover, so its reboot stops both members", m->who.name);
	findings_remedy(f, "repeat tallyctl init or join there with -o handover");
}

/* Warns if a learner keeps two voters with `handover` from being a pair. */
static void check_third_member(struct findings *f, const struct overview *v)
{
	const struct overview_member *third = NULL;
	unsigned voters = 0;
	bool handover = false;

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		voters += m->voter;
		handover |= m->voter && strstr(m->report.options, "handover=1");
		third = m->voter ? third : m;
	}
	if (voters != 2 || !third || !handover)
		return;
	findings_add(f, FINDING_WARNING, "options",
		     "handover is off, because %s is a third member without a vote",
		     third->who.name);
	findings_remedy(f, "start and promote it, or run `tallyctl member remove %s`",
			shell_word(third->who.name).text);
}

static void check_small_disk(struct findings *f, const struct overview *v,
			     const struct overview_member *m)
{
	char size[QUANTITY_TEXT_BYTES];

	if (!store_can_outgrow(v, m))
		return;
	findings_add(f, FINDING_WARNING, "disks",
		     "the store can outgrow the disk of %s, which has only %s", m->who.name,
		     quantity_size_text(m->report.disk_bytes, size));
	findings_remedy(f, "enlarge the disk, or set quota= to a third of its size on all members");
}

/* Reports an etcd TLS certificate that has expired or soon will. An expiry of 0 means none. */
static void check_certificate(struct findings *f, const struct overview_member *m)
{
	const int64_t left_s =
		(int64_t)m->report.certificate_expires_s - clock_wall_ns() / NS_PER_S;

	if (m->report.certificate_expires_s == 0 || left_s > CERTIFICATE_WARNING_DAYS * DAY_S)
		return;
	if (left_s <= 0)
		findings_add(f, FINDING_FAULT, "tls",
			     "a certificate in etcd_tls= of %s has expired", m->who.name);
	else
		findings_add(f, FINDING_WARNING, "tls",
			     "a certificate in etcd_tls= of %s expires within %d days", m->who.name,
			     (int)((left_s + DAY_S - 1) / DAY_S));
	findings_remedy(f,
			"renew server.crt or ca.crt there, as tallyctl help etcd shows; the node "
			"needs no restart");
}

/* Marks checks as skipped for a member that has just started, and has sent no report yet. */
static void skip_report(struct findings *f, const struct overview_member *m)
{
	static const char *const checks[] = {"health", "disks", "versions", "options"};

	for (size_t i = 0; i < sizeof(checks) / sizeof(checks[0]); i++)
		findings_add(f, FINDING_SKIPPED, checks[i], "%s has sent no report", m->who.name);
}

void check_members(struct findings *f, const struct overview *v)
{
	const struct overview_member *self = overview_self(v);
	unsigned up = 0;

	if (self->report.health_code == HEALTH_SPLIT_BRAIN) {
		findings_add(f, FINDING_FAULT, "majority",
			     "split brain: each member has continued without the other");
		findings_remedy(f, "stop changing files, and see tallyctl help two-machines");
	} else if (overview_alone(v) && !self->report.commits_stalled) {
		check_alone(f, v, overview_alone(v));
	} else {
		check_voters(f, v);
	}
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		if (!overview_is_up(m)) {
			findings_add(f, FINDING_SKIPPED, "members",
				     "%s is down, so its health, clock, disk, version and options "
				     "are unknown",
				     m->who.name);
			continue;
		}
		up++;
		check_clock(f, m);
		if (!m->report.version[0]) { /* Every report has a version. */
			skip_report(f, m);
			continue;
		}
		check_health(f, m);
		check_disk(f, m->who.name, m->report.disk_free_bytes, m->report.disk_bytes);
		check_small_disk(f, v, m);
		check_certificate(f, m);
		check_version(f, self, m);
		check_options(f, self, m);
		check_handover(f, v, m);
	}
	check_third_member(f, v);
	findings_pass(f, "health", "the members that are up are healthy");
	findings_pass(f, "tls",
		      "no certificate in etcd_tls= expires soon on the members that are up");
	findings_pass(f, "disks", "the members that are up have enough free space");
	if (up < 2)
		findings_skip(f, "clocks versions options",
			      "no other member is up to compare with");
	findings_pass(f, "clocks", "the members that are up agree on the time");
	findings_pass(f, "versions", "the members that are up run the same version");
	findings_pass(f, "options", "the members that are up agree on limits and timers");
}
