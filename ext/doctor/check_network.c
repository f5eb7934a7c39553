/* The checks of doctor for keys and addresses: which member does not reach which, and why. */
#include "base/shell_word.h"
#include "ext/doctor/checks.h"
#include "ext/doctor/probe.h"

#include <errno.h>
#include <string.h>

/* Says how to fix the link of the member named `from` to the member `to`. */
static void link_remedy(struct findings *f, uint8_t state, const char *from,
			const struct store_member *to)
{
	if (state == LINK_WRONG_SECRET || state == LINK_SECRET_MISSING)
		findings_remedy(f,
				"give %s and %s the same key file in secret= as the other members, "
				"and restart the node that you changed",
				from, to->name);
	else if (state == LINK_OTHER_CLUSTER)
		findings_remedy(f,
				"compare cluster_id in @status on %s and %s; stop the node that is "
				"in the wrong cluster, move its DATA away, and let it join again",
				from, to->name);
	else if (state == LINK_UNRESOLVED)
		findings_remedy(f, "put the host name of %s into DNS, or into /etc/hosts on %s",
				to->address, from);
	else if (state == LINK_REFUSED)
		findings_remedy(f,
				"start the node on %s; if it runs, `tallyctl doctor` there shows "
				"more, and a firewall may reject %s",
				to->name, to->address);
	else
		findings_remedy(f,
				"check that %s is powered on and has the address %s, and that "
				"firewalls let %s connect to it by TCP; if it is gone for good, "
				"run `tallyctl join - <<< TOKEN --replace %s` on a new machine "
				"(this needs a quorum)",
				to->name, to->address, from, shell_word(to->name).text);
}

/* Says what to check if two members run, but the messages of `from` don't reach `to`. */
static void one_way_remedy(struct findings *f, const char *from, const struct store_member *to)
{
	findings_remedy(f,
			"check that firewalls let %s connect to %s by TCP, and that both machines "
			"and all switch ports between them have the same MTU",
			from, to->address);
}

/* Returns a running member that has recently received messages from the member `id`, or NULL. */
static const struct overview_member *find_listener(const struct overview *v, uint64_t id)
{
	for (const struct overview_member *m = v->members; m < v->members + v->count; m++)
		if (overview_is_up(m) && member_report_link(&m->report, id).heard)
			return m;
	return NULL;
}

/* Explains why `m` appears down. If another member still hears it, it is running, and the fault is
 * in its link to this node. */
static void check_down_member(struct findings *f, const struct overview *v,
			      const struct overview_member *m)
{
	const struct overview_member *self = overview_self(v), *listener = find_listener(v, m->id);
	uint8_t state = member_report_link(&self->report, m->id).state;
	bool keys = state == LINK_WRONG_SECRET || state == LINK_SECRET_MISSING;

	/* States below LINK_WRONG_SECRET mean that this node is not rejecting its messages. */
	if (listener && listener != self && state < LINK_WRONG_SECRET) {
		findings_add(f, FINDING_FAULT, "addresses",
			     "%s runs and reaches %s, but not %s at %s", m->who.name,
			     listener->who.name, v->node, self->who.address);
		one_way_remedy(f, m->who.name, &self->who);
		if (state == LINK_CONNECTED)
			return;
	}
	findings_add(f, FINDING_FAULT, keys ? "keys" : "addresses",
		     "%s at %s is down, as %s sees it: %s", m->who.name, m->who.address, v->node,
		     *link_state_text(state) ? link_state_text(state) : "no message arrives");
	if (state == LINK_CONNECTED)
		findings_remedy(f,
				"run `tallyctl doctor` on %s: its node may hang, belong to another "
				"cluster, or not reach %s; also compare the MTUs",
				m->who.name, self->who.address);
	else
		link_remedy(f, state, v->node, &m->who);
}

/* Checks whether one running member's messages reach another, using the status reports of both. */
static void check_direction(struct findings *f, const struct overview_member *from,
			    const struct overview_member *to)
{
	uint8_t state = member_report_link(&from->report, to->id).state;
	struct link_report back = member_report_link(&to->report, from->id);

	if (state >= LINK_UNRESOLVED && state <= LINK_NO_ANSWER) {
		findings_add(f, FINDING_FAULT, "addresses",
			     "%s runs, but %s can't connect to it at %s: %s", to->who.name,
			     from->who.name, to->who.address, link_state_text(state));
		link_remedy(f, state == LINK_UNRESOLVED ? state : LINK_NO_ANSWER, from->who.name,
			    &to->who);
	} else if (back.state != LINK_UNKNOWN && !back.heard) {
		bool keys = back.state == LINK_WRONG_SECRET;
		findings_add(f, FINDING_FAULT, keys ? "keys" : "addresses",
			     "messages from %s do not reach %s at %s%s", from->who.name,
			     to->who.name, to->who.address, keys ? ": wrong key" : "");
		if (keys)
			link_remedy(f, LINK_WRONG_SECRET, from->who.name, &to->who);
		else
			one_way_remedy(f, from->who.name, &to->who);
	} else if (state == LINK_UNKNOWN) {
		findings_add(f, FINDING_SKIPPED, "addresses", "%s has not reported its link to %s",
			     from->who.name, to->who.name);
	}
}

void check_network(struct findings *f, const struct overview *v)
{
	const struct overview_member *end = v->members + v->count;
	bool all_up = true;

	if (overview_self(v)->report.health_code == HEALTH_SPLIT_BRAIN) {
		findings_skip(f, "keys addresses",
			      "in a split brain, the members ignore each other");
		return;
	}

	for (const struct overview_member *m = v->members; m < end; m++) {
		all_up &= overview_is_up(m);
		if (!overview_is_up(m)) {
			check_down_member(f, v, m);
			continue;
		}
		for (const struct overview_member *to = v->members; to < end; to++)
			if (to != m && overview_is_up(to))
				check_direction(f, m, to);
	}
	if (!all_up || v->count < 2)
		findings_skip(f, "keys addresses",
			      all_up ? "there is no other member" : "not all members are up");
	findings_pass(f, "keys", "the members accept each other's messages");
	findings_pass(f, "addresses", "each member reaches each other member");
}

static const char *probe_error_text(int error)
{
	return error == -ENOENT ? link_state_text(LINK_UNRESOLVED) : strerror(-error);
}

/* Checks that a stopped node could listen on its address. */
static void check_own_address(struct findings *f, const struct store_member *self)
{
	int error = probe_bind(self->address);

	if (!error)
		return;
	findings_add(f, FINDING_FAULT, "addresses", "%s can't listen on its address %s: %s",
		     self->name, self->address, probe_error_text(error));
	findings_remedy(f, error == -EADDRINUSE ? "`ss -ltnp` shows the process that has the port"
						: "give this machine that address again, or see "
						  "tallyctl help change-address");
}

void check_listener(struct findings *f, const struct overview *v)
{
	const struct store_member *self = &overview_self(v)->who;
	int error;

	if (!self->address[0])
		return;
	probe_connect(self, 1, &error);
	if (!error)
		return;
	findings_add(f, FINDING_FAULT, "addresses", "%s can't be reached at its own address %s: %s",
		     self->name, self->address, probe_error_text(error));
	findings_remedy(f, "make listen= match this address, or see tallyctl help change-address");
}

/* Probes the members' addresses from DATA/node. Unless the node `answers`, also binds its own. */
void check_known_addresses(struct findings *f, const struct node_config *c, bool answers)
{
	int errors[PROBES_MAX];

	probe_connect(c->members, c->members_count, errors);
	for (unsigned i = 0; i < c->members_count; i++) {
		const struct store_member *m = &c->members[i];
		int error = errors[i];
		if (strcmp(m->name, c->name) == 0) {
			if (!answers)
				check_own_address(f, m);
		} else if (!error) {
			findings_add(f, FINDING_OK, "addresses", "%s accepts connections at %s",
				     m->name, m->address);
		} else {
			findings_add(f, FINDING_FAULT, "addresses",
				     "this machine can't connect to %s, last known at %s: %s",
				     m->name, m->address, probe_error_text(error));
			link_remedy(f,
				    error == -ENOENT         ? LINK_UNRESOLVED
				    : error == -ECONNREFUSED ? LINK_REFUSED
							     : LINK_NO_ANSWER,
				    c->name, m);
		}
	}
}
