/* Implements network.h, and the transport interface raft/transport/peer.h on top of it. */
#include "base/error.h"
#include "raft/transport/peer.h"
#include "tests/sim/faults.h"
#include "tests/sim/heap.h"
#include "tests/sim/network.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define DELAY_NS_MIN (MS / 20)
#define INBOX_MAX 4096u
#define KEPT 32u /* Each link keeps this many old frames for replays. */
#define KEEP_BYTES_MAX 4096u

struct packet {
	struct packet *next;
	uint32_t from, to; /* These are machine numbers. */
	uint32_t references;
	uint64_t cluster_id;
	uint64_t from_id, to_id;
	uint64_t epoch;
	uint8_t kind;
	uint8_t upgrades;
	size_t size;
	uint8_t data[];
};

struct peer_net {
	uint8_t upgrades;
	struct machine *machine;
	uint64_t cluster_id;
	uint64_t self;
	uint64_t epoch;
	uint64_t links[PEER_MEMBERS_MAX]; /* The peers' ids. `places` has their machine numbers. */
	uint32_t places[PEER_MEMBERS_MAX];
	uint32_t links_count;
	struct peer_stats stats;
	struct peer_config config; /* Only its callback is used. */
	char address[16];
	int fd;
};

struct link {
	bool cut;
	uint32_t lost_kinds;
	int64_t bytes_per_s; /* 0 means no limit. */
	int64_t latency_ns;
	int64_t busy_until_ns;
	struct packet *kept[KEPT];
	uint64_t kept_count;
};

struct inbox {
	struct packet *first, *last;
	uint32_t count;
	uint32_t watched; /* The machine that peer_net_exited watches, or 0. */
	bool exit_reported;
};

static struct network_weather weather;
static struct link links[MACHINES_MAX][MACHINES_MAX];
static struct inbox inboxes[MACHINES_MAX];

void network_begin(void)
{
	memset(links, 0, sizeof(links));
	memset(inboxes, 0, sizeof(inboxes));
	weather = (struct network_weather){.delay_ns_max = MS};
}

void network_set_weather(const struct network_weather *w)
{
	weather = *w;
}

void network_cut(uint32_t from, uint32_t to)
{
	links[from - 1][to - 1].cut = true;
}

void network_restore(uint32_t from, uint32_t to)
{
	links[from - 1][to - 1].cut = false;
}

bool network_is_cut(uint32_t from, uint32_t to)
{
	return links[from - 1][to - 1].cut;
}

void network_lose_kinds(uint32_t from, uint32_t to, uint32_t kinds)
{
	links[from - 1][to - 1].lost_kinds = kinds;
}

void network_limit(uint32_t from, uint32_t to, int64_t bytes_per_s, int64_t latency_ns)
{
	links[from - 1][to - 1].bytes_per_s = bytes_per_s;
	links[from - 1][to - 1].latency_ns = latency_ns;
}

void network_mend(void)
{
	for (uint32_t a = 0; a < MACHINES_MAX; a++)
		for (uint32_t b = 0; b < MACHINES_MAX; b++) {
			links[a][b].cut = false;
			links[a][b].lost_kinds = 0;
		}
}

bool network_is_clear(void)
{
	for (uint32_t a = 0; a < MACHINES_MAX; a++)
		for (uint32_t b = 0; b < MACHINES_MAX; b++)
			if (links[a][b].cut || links[a][b].lost_kinds)
				return false;
	return weather.loss_percent == 0 && weather.delay_ns_max <= MS;
}

bool network_has_frames(const struct machine *m)
{
	return inboxes[m->number - 1].first || inboxes[m->number - 1].exit_reported;
}

static void release(struct packet *p)
{
	if (--p->references == 0)
		heap_free(p);
}

static void deliver_exit(void *watcher, uint64_t exited)
{
	struct machine *m = watcher;
	if (inboxes[m->number - 1].watched != exited)
		return;
	inboxes[m->number - 1].exit_reported = true;
	wake_all(&m->polls);
}

void network_report_exit(uint32_t exited, uint32_t to)
{
	if (inboxes[to - 1].watched == exited)
		at(world_now() + network_delay(), deliver_exit, &machines[to - 1], exited);
}

void network_machine_died(struct machine *m)
{
	struct inbox *in = &inboxes[m->number - 1];
	while (in->first) {
		struct packet *p = in->first;
		in->first = p->next;
		release(p);
	}
	*in = (struct inbox){0};
	/* Every other end goes unnoticed, as a power cut does. */
	for (uint32_t to = 1; m->boots % 2 == 1 && to <= machines_count; to++)
		if (!network_is_cut(m->number, to))
			network_report_exit(m->number, to);
}

/* --- between the machines --- */

static void deliver(void *arg, uint64_t tag)
{
	struct packet *p = arg;
	struct machine *m = &machines[p->to - 1];
	struct inbox *in = &inboxes[p->to - 1];
	(void)tag;
	/* A frame that was in flight when the link was cut may still arrive. */
	bool cut = links[p->from - 1][p->to - 1].cut && one_in(2);
	if (!m->running || in->count >= INBOX_MAX || cut) {
		release(p);
		return;
	}
	/* A packet may arrive twice, but can be linked into the inbox only once. So copy it. */
	struct packet *copy = world_alloc(sizeof(*copy) + p->size);
	memcpy(copy, p, sizeof(*p) + p->size);
	copy->references = 1;
	copy->next = NULL;
	release(p);
	if (in->last)
		in->last->next = copy;
	else
		in->first = copy;
	in->last = copy;
	in->count++;
	wake_all(&m->polls);
}

bool network_loses(void)
{
	return draw_below(100) < weather.loss_percent;
}

int64_t network_delay(void)
{
	int64_t ns = DELAY_NS_MIN + (int64_t)draw_below((uint64_t)weather.delay_ns_max);
	return one_in(200) ? ns * 8 : ns;
}

static void dispatch(struct packet *p)
{
	struct link *l = &links[p->from - 1][p->to - 1];
	p->references++;
	if (l->bytes_per_s == 0) {
		at(world_now() + network_delay(), deliver, p, 0);
		return;
	}
	l->busy_until_ns =
		MAX(l->busy_until_ns, world_now()) + (int64_t)p->size * SECOND / l->bytes_per_s;
	at(l->busy_until_ns + l->latency_ns, deliver, p, 0);
}

static void keep(struct link *l, struct packet *p)
{
	struct packet **place = &l->kept[l->kept_count % KEPT];
	if (p->size > KEEP_BYTES_MAX || !one_in(16))
		return;
	if (*place)
		release(*place);
	*place = p;
	p->references++;
	l->kept_count++;
}

static void replay(struct link *l, const struct packet *now)
{
	uint64_t kept = l->kept_count < KEPT ? l->kept_count : KEPT;
	if (kept == 0)
		return;
	struct packet *old = l->kept[draw_below(kept)];
	happened(HAPPENED_replayed, now->from, now->to, old->epoch);
	dispatch(old);
}

static void transmit(struct packet *p)
{
	struct link *l = &links[p->from - 1][p->to - 1];
	keep(l, p);
	if (l->lost_kinds >> p->kind & 1 || network_loses()) {
		happened(HAPPENED_lost, p->from, p->to, 0);
		return;
	}
	dispatch(p);
	if (draw_below(100) < weather.repeat_percent) {
		happened(HAPPENED_repeated, p->from, p->to, 0);
		dispatch(p);
	}
	if (draw_below(1000) < weather.replay_permille)
		replay(l, p);
}

/* --- peer.h --- */

/* Returns the machine number in an address such as m3:7701, or 0 if it is invalid. */
static uint32_t machine_at(const char *address)
{
	uint32_t number = (uint32_t)strtoul(address + 1, NULL, 10);
	return number >= 1 && number <= MACHINES_MAX ? number : 0;
}

int peer_net_set_members(struct peer_net *n, const struct peer_member *members,
			 uint32_t members_count)
{
	n->links_count = 0;
	for (uint32_t i = 0; i < members_count; i++) {
		if (members[i].id == n->self || machine_at(members[i].address) == 0)
			continue;
		n->links[n->links_count] = members[i].id;
		n->places[n->links_count++] = machine_at(members[i].address);
	}
	return 0;
}

int peer_net_open(const struct peer_config *config, struct peer_net **out, struct error *why)
{
	(void)why;
	struct peer_net *n = calloc(1, sizeof(*n));
	n->machine = machine_now();
	n->cluster_id = config->cluster_id;
	n->self = config->self;
	n->epoch = config->epoch;
	n->config = *config;
	snprintf(n->address, sizeof(n->address), "%s", config->listen);
	n->fd = system_network_fd(n->machine);
	peer_net_set_members(n, config->members, config->members_count);
	*out = n;
	return 0;
}

int peer_net_listen(struct peer_net *n, const char *address, struct error *why)
{
	(void)why;
	if (machine_at(address) != n->machine->number)
		return -EADDRNOTAVAIL;
	snprintf(n->address, sizeof(n->address), "%s", address);
	return 0;
}

void peer_net_close(struct peer_net *n)
{
	network_machine_died(n->machine);
	free(n);
}

int peer_net_fd(const struct peer_net *n)
{
	return n->fd;
}

void peer_net_upgrade(struct peer_net *n, uint8_t upgrades)
{
	n->upgrades = upgrades;
}

void peer_net_become(struct peer_net *n, uint64_t cluster_id, uint64_t self, uint64_t epoch)
{
	n->cluster_id = cluster_id;
	n->self = self;
	n->epoch = epoch;
	faults_note_start(n->machine);
}

void peer_net_count_foreign(struct peer_net *n)
{
	n->stats.foreign++;
}

static uint32_t place_of(const struct peer_net *n, uint64_t id)
{
	for (uint32_t i = 0; i < n->links_count; i++)
		if (n->links[i] == id)
			return n->places[i];
	return 0;
}

static int send_to(struct peer_net *n, uint32_t place, uint64_t to, enum peer_kind kind,
		   struct span payload)
{
	machine_effect(n->machine);
	if (payload.size > PEER_PAYLOAD_MAX)
		violated("machine %u sends a frame of %zu bytes", n->machine->number, payload.size);
	n->stats.sent++;
	happened(HAPPENED_send, n->machine->number, (uint64_t)kind << 32 | payload.size, place);
	if (links[n->machine->number - 1][place - 1].cut) {
		happened(HAPPENED_cut_off, n->machine->number, place, 0);
		return -EAGAIN;
	}
	struct packet *p = world_alloc(sizeof(*p) + payload.size);
	*p = (struct packet){.from = n->machine->number,
			     .to = place,
			     .references = 1,
			     .cluster_id = n->cluster_id,
			     .from_id = n->self,
			     .to_id = to,
			     .epoch = n->epoch,
			     .kind = (uint8_t)kind,
			     .upgrades = n->upgrades,
			     .size = payload.size};
	memcpy(p->data, payload.data, payload.size);
	transmit(p);
	release(p);
	return 0;
}

int peer_net_send(struct peer_net *n, uint64_t to, enum peer_kind kind, struct span payload)
{
	uint32_t place = place_of(n, to);
	return place == 0 ? -ENOENT : send_to(n, place, to, kind, payload);
}

int peer_net_send_to(struct peer_net *n, const char *address, uint64_t to, enum peer_kind kind,
		     struct span payload)
{
	uint32_t place = machine_at(address);
	return place == 0 ? -EINVAL : send_to(n, place, to, kind, payload);
}

/* Filters frames as raft/transport/peer.c does, but has no replay window. So duplicates are
 * delivered too. */
static bool is_for_us(const struct peer_net *n, const struct packet *p)
{
	bool ours = p->cluster_id == n->cluster_id && p->to_id == n->self;
	bool known = place_of(n, p->from_id) != 0;
	if (p->kind == PEER_JOIN || (ours && !known && p->kind == PEER_MEMBERS))
		return true;
	return ours && known && n->config.accepts(n->config.ctx, p->from_id, p->epoch);
}

int peer_net_receive(struct peer_net *n, struct peer_frame *out)
{
	struct inbox *in = &inboxes[n->machine->number - 1];
	struct packet *p;
	while ((p = in->first)) {
		in->first = p->next;
		if (!in->first)
			in->last = NULL;
		in->count--;
		if (is_for_us(n, p))
			break;
		happened(HAPPENED_foreign, n->machine->number, p->from, p->kind);
		n->stats.foreign++;
		release(p);
	}
	if (!p)
		return 0;
	n->stats.received++;
	happened(HAPPENED_deliver, n->machine->number, (uint64_t)p->kind << 32 | p->size, p->from);
	*out = (struct peer_frame){.from = p->from_id,
				   .epoch = p->epoch,
				   .kind = p->kind,
				   .upgrades = p->upgrades,
				   .known = p->kind != PEER_JOIN && place_of(n, p->from_id) != 0,
				   .payload = {p->data, p->size},
				   .memory = p};
	return 1;
}

void peer_frame_done(struct peer_frame *f)
{
	release(f->memory);
}

const char *peer_net_unresolved(const struct peer_net *n)
{
	(void)n;
	return NULL;
}

bool peer_net_link(struct peer_net *n, uint64_t id, struct peer_link *out)
{
	(void)n;
	(void)id;
	*out = (struct peer_link){.connected = true};
	return true;
}

bool peer_net_exited(struct peer_net *n, uint64_t id)
{
	struct inbox *in = &inboxes[n->machine->number - 1];
	const uint32_t place = place_of(n, id);
	const bool exited = in->exit_reported && in->watched == place;

	in->watched = place;
	in->exit_reported = false;
	if (exited)
		happened(machines[place - 1].running ? HAPPENED_false_exit : HAPPENED_exit_noticed,
			 n->machine->number, place, 0);
	return exited;
}

const char *peer_net_address(const struct peer_net *n)
{
	return n->address;
}

void peer_net_stats(const struct peer_net *n, struct peer_stats *out)
{
	*out = n->stats;
}

bool peer_net_busy_since(const struct peer_net *n, int64_t since_ns)
{
	(void)n;
	(void)since_ns;
	return false;
}
