/* Chooses the node that a mirror fetches from (its upstream). After a failure it tries the next,
 * and once all have failed, it backs off and shows the most severe problem as the health text. The
 * route is the current choice, as published to the barrier and report threads. */
#include "ext/mirror/follow/source.h"

#include "base/assertion.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/random.h"

#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#define PAUSE_NS_MIN (100 * MS)
#define PAUSE_NS_MAX (3000 * MS)

#define RESET_ADVICE "after a restore, recovery, wipe or split brain, run `tallyctl mirror reset`"

_Static_assert(MIRROR_ADDRESSES_MAX <= 32, "source.second_secrets has a bit for each upstream");

enum severity { SEVERITY_UNREACHABLE = 1, SEVERITY_TRANSIENT, SEVERITY_PERMANENT };

/* Why an upstream has failed. In the health text, `text` follows the upstream's address. */
struct reason {
	enum severity severity;
	const char *text;
};

static const struct reason refusals[FEED_STATUSES] = {
	[FEED_OK] = {SEVERITY_TRANSIENT, "has lost touch with the cluster"},
	[FEED_UNAVAILABLE] = {SEVERITY_TRANSIENT, "is busy, or has no current data"},
	[FEED_OTHER_FORMAT] = {SEVERITY_PERMANENT,
			       "has another version of tallyfs; upgrade the older of the two"},
	[FEED_OLD_MEMBERS] = {SEVERITY_PERMANENT, "runs too old a version of tallyfs; upgrade it"},
	[FEED_REVOKED] =
		{SEVERITY_PERMANENT,
		 "says that this key is revoked; get a new one with `tallyctl mirror key LABEL`"},
	[FEED_OTHER_CLUSTER] = {SEVERITY_PERMANENT, "belongs to another cluster; " RESET_ADVICE},
	[FEED_OTHER_HISTORY] =
		{SEVERITY_PERMANENT,
		 "has another history, which conflicts with this mirror's; " RESET_ADVICE},
	[FEED_BEHIND] = {SEVERITY_TRANSIENT, "is behind this mirror; " RESET_ADVICE},
	[FEED_COMPACTED] = {SEVERITY_TRANSIENT,
			    "deletes history faster than this mirror copies; raise retain="},
};

/* Explains a failed request by `error`, or if that is 0, by the status in the answer. */
static struct reason reason_of(int error, uint8_t status)
{
	switch (-error) {
	case 0:
		ASSERT(status < FEED_STATUSES);
		return refusals[status];
	case EAGAIN:
		return (struct reason){SEVERITY_TRANSIENT, "did not confirm a read"};
	case EACCES:
		return (struct reason){SEVERITY_PERMANENT,
				       "refuses this key: it is wrong, of another cluster, or of a "
				       "label that this upstream can't feed"};
	case EPROTONOSUPPORT:
		return (struct reason){SEVERITY_PERMANENT,
				       "has a newer version of tallyfs; upgrade this machine"};
	case EBADMSG:
	case EPROTO:
		return (struct reason){
			SEVERITY_PERMANENT,
			"sends invalid answers; is that the client= of a node of this "
			"cluster?"};
	case ENOENT:
		return (struct reason){SEVERITY_UNREACHABLE, "does not resolve"};
	default:
		return (struct reason){SEVERITY_UNREACHABLE, NULL};
	}
}

static enum health_code code_of(int error, uint8_t status)
{
	if (error)
		return error == -EACCES ? HEALTH_KEY_REFUSED : HEALTH_NO_UPSTREAM;
	if (status == FEED_OTHER_CLUSTER || status == FEED_OTHER_HISTORY)
		return HEALTH_OTHER_HISTORY;
	if (status == FEED_REVOKED)
		return HEALTH_KEY_REFUSED;
	return status == FEED_BEHIND ? HEALTH_UPSTREAM_BEHIND : HEALTH_NO_UPSTREAM;
}

static const char *upstream_name(const struct source *s)
{
	ASSERT(s->index < s->addresses.count);
	return s->addresses.all[s->index];
}

/* Publishes the route. `birth` is the cluster's random id, or 0 if no upstream is usable. */
void source_offer_route(struct source *s, uint64_t birth)
{
	struct mirror *m = s->m;
	struct route route = {.serial = birth != 0 ? s->serial : 0,
			      .second_secret = s->upstream.second_secret,
			      .birth = birth};

	/* Barriers go only to an upstream that has answered on the present connection. */
	ASSERT(birth == 0 || (s->upstream.link.is_open && s->answers > 0));
	memcpy(route.address, s->address, sizeof(route.address));
	pthread_mutex_lock(&m->lock);
	const bool changed = m->route.serial != route.serial;
	m->route = route;
	snprintf(m->status.upstream, sizeof(m->status.upstream), "%s",
		 birth != 0 ? upstream_name(s) : "none");
	pthread_mutex_unlock(&m->lock);
	if (changed)
		m->events.wake(m->events.ctx);
}

void source_close(struct source *s)
{
	link_close(&s->upstream.link);
	s->answers = 0;
	source_offer_route(s, 0);
}

void source_choose_random(struct source *s)
{
	const unsigned configured = s->m->config->upstreams_count;

	source_close(s);
	/* The upstreams of mirror= have precedence as long as one of them serves. */
	s->index = (unsigned)(random_nonzero() %
			      (s->index < configured ? configured : s->addresses.count));
}

void source_open(struct source *s, struct mirror *m)
{
	*s = (struct source){.m = m};
	mirror_addresses_load(&s->addresses, m->config);
	source_choose_random(s);
}

/* Drains the eventfd that wakes the `follow` thread. Returns -EINTR if the mirror stops or is
 * reset, -EAGAIN if a read barrier has failed on this upstream, or else 0. */
static int check_wake_up(struct source *s)
{
	struct mirror *m = s->m;
	uint64_t count;

	(void)!read(m->wake_fd, &count, sizeof(count));
	pthread_mutex_lock(&m->lock);
	const bool resets = m->reset_ns != 0;
	const bool failed = m->route.serial != 0 && m->route.serial == m->failed_serial;
	pthread_mutex_unlock(&m->lock);
	return m->stopping || resets ? -EINTR : failed ? -EAGAIN : 0;
}

static int connect_upstream(struct source *s)
{
	int error = host_port_resolve_next(upstream_name(s), (unsigned)s->serial, s->address);

	s->serial++;
	s->upstream.second_secret = s->second_secrets >> s->index & 1;
	return error ? error : link_open(&s->upstream.link, s->address);
}

/* After the secret file is reloaded, each upstream is tried with the first secret again. */
static void notice_reload(struct source *s)
{
	const unsigned reloads = keyring_reloads(s->m->config->keyring);

	if (reloads != s->secret_reloads) {
		s->secret_reloads = reloads;
		s->second_secrets = 0;
		s->upstream.second_secret = false;
	}
}

/* Sends a request, and waits for the answer. Fails like check_wake_up or upstream_receive. */
int source_ask(struct source *s, const struct feed_request *r, int64_t patience_ns,
	       struct feed_answer *out)
{
	struct mirror *m = s->m;
	int error = check_wake_up(s);

	notice_reload(s);
	if (!error && !s->upstream.link.is_open)
		error = connect_upstream(s);
	if (error)
		return error;
	upstream_send(&s->upstream, m->config->keyring, r, patience_ns);
	while ((error = upstream_receive(&s->upstream, m->wake_fd, INT64_MAX, out)) == -EAGAIN)
		if ((error = check_wake_up(s)))
			return error;
	if (error)
		return error;
	s->answers++;
	s->answered_ns = clock_mono_ns();
	pthread_mutex_lock(&m->lock);
	m->status.received_bytes += out->items.size;
	pthread_mutex_unlock(&m->lock);
	return 0;
}

void source_learn(struct source *s, struct span members)
{
	char current[STORE_ADDRESS_MAX];
	struct mirror_addresses *a = &s->addresses;

	memcpy(current, upstream_name(s), sizeof(current));
	if (!mirror_addresses_learn(a, s->m->config, members))
		return;
	s->index = mirror_addresses_find(a, current);
	/* Keep an unlisted upstream until it fails: append it, or replace the last if full. */
	if (s->index == MIRROR_ADDRESSES_MAX)
		s->index--;
	else if (s->index == a->count)
		a->count++;
	memcpy(a->all[s->index], current, sizeof(current));
	s->second_secrets = (uint32_t)s->upstream.second_secret << s->index;
}

void source_sleep(struct source *s, int64_t until_ns, enum sleep_mode mode)
{
	for (int64_t left_ns; (left_ns = until_ns - clock_mono_ns()) > 0;) {
		if (check_wake_up(s) || (mode == SLEEP_UNTIL_BARRIER && barrier_waits(s->m)))
			return;
		poll(&(struct pollfd){.fd = s->m->wake_fd, .events = POLLIN}, 1,
		     (int)(left_ns / MS) + 1);
	}
}

void source_set_health(struct source *s, enum health_code code, const char *format, ...)
{
	const bool cut_off = code != HEALTH_OK && code != HEALTH_CATCHING_UP;
	struct mirror *m = s->m;
	char text[STORE_HEALTH_BYTES];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	pthread_mutex_lock(&m->lock);
	const bool is_new = strcmp(text, m->status.health) != 0, was_cut_off = m->status.cut_off;
	memcpy(m->status.health, text, sizeof(text));
	m->status.health_code = code;
	m->status.cut_off = cut_off;
	pthread_mutex_unlock(&m->lock);
	if (cut_off != was_cut_off)
		m->events.wake(m->events.ctx);
	if (is_new && cut_off)
		log_warn("%s", text);
	else if (was_cut_off && !cut_off)
		log_info("following %s", upstream_name(s));
}

void source_succeeded(struct source *s)
{
	s->failures = s->severity = 0;
	s->pause_ns = 0;
	source_set_health(s, HEALTH_OK, "ok");
}

/* Moves on to the next upstream. If `error` is 0, `status` is the refusal; FEED_OK means stale. */
void source_failed(struct source *s, int error, uint8_t status)
{
	const unsigned count = s->addresses.count;
	const struct reason reason = reason_of(error, status);

	if (reason.severity > s->severity) {
		snprintf(s->problem, sizeof(s->problem), "%s %s%s", upstream_name(s),
			 reason.text ? reason.text : "does not answer: ",
			 reason.text ? "" : strerror(-error));
		s->problem_code = code_of(error, status);
		s->severity = reason.severity;
	}
	/* During a rotation of the secret, an upstream may know only one of the two. */
	if (error == -EACCES)
		s->second_secrets ^= UINT32_C(1) << s->index;
	source_close(s);
	/* Try all upstreams from mirror= first, then the members learned from answers. */
	const unsigned configured = s->m->config->upstreams_count;
	const unsigned tried = s->failures % count + 1;
	if (s->index < configured && tried <= configured && configured < count)
		s->index = tried < configured ? (s->index + 1) % configured : configured;
	else
		s->index = (s->index + 1) % count;
	if (++s->failures % count != 0)
		return;
	/* All have failed: report being cut off, and back off exponentially, with jitter. */
	source_set_health(s, s->problem_code, "not following: %s", s->problem);
	s->severity = 0;
	s->pause_ns = MIN(MAX(2 * s->pause_ns, PAUSE_NS_MIN), PAUSE_NS_MAX);
	const int64_t half_ns = s->pause_ns / 2;
	source_sleep(s, clock_mono_ns() + half_ns + (int64_t)(random_nonzero() % (uint64_t)half_ns),
		     SLEEP_FULL_TIME);
}
