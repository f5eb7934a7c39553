/* test_raft_net.h: members of a cluster in memory: a network that loses what a test cuts, and disks that forget what was not stored.
 *
 * Messages go through the wire format. Nothing happens by itself: a test ticks, stores and delivers, or settles everything at once. What every
 * run must keep (one leader a term, logs that agree where they are committed, nothing committed lost) is asserted at each step. */
#ifndef TALLY_TESTS_UNIT_TEST_RAFT_NET_H
#define TALLY_TESTS_UNIT_TEST_RAFT_NET_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "raft/raft.h"
#include "tests/unit/test_raft_net_view.h"

#define NET_MEMBERS_MAX 8
#define NET_TERMS_MAX 4096
#define NET_INDEX_MAX 8192

struct net_entry {
	uint64_t term;
	uint8_t type;
	uint32_t size;
	char *data;
};

struct net_save {
	uint64_t number;
	bool install;
	uint64_t install_index, install_term;
	uint64_t applied_before; /* what the node's store has applied if this is lost */
	bool hard_changed;
	struct raft_hard_state hard;
	uint64_t first;
	uint32_t count;
	struct net_entry *entries;
	struct net_save *next;
};

struct net_frame {
	uint64_t from;
	uint64_t to;
	uint64_t save; /* held until this save is stored; 0 once it is on the wire */
	struct writer bytes;
	struct net_frame *next;
};

struct net_queue {
	struct net_frame *head;
	uint32_t count;
};

/* A snapshot on its way: of the state at an index; its content is the commands up to there, which the net knows. */
struct net_snapshot {
	uint64_t from;
	uint64_t to;
	uint64_t index;
	uint64_t term;
	struct net_snapshot *next;
};

struct net_config {
	uint64_t index;
	struct writer bytes;
};

struct net_node {
	uint64_t id;
	bool founder; /* started with the first configuration; else with none */
	uint64_t noted_commit;
	struct view view;
	struct raft *raft; /* NULL while it is down */
	uint64_t boot;
	struct raft_hard_state hard; /* the disk */
	struct net_entry log[NET_INDEX_MAX];
	uint64_t log_first, log_last, base_term;
	uint64_t applied;
	struct net_save *saves;
	uint64_t saved;  /* number of the last save listed */
	uint64_t stored; /* and stored */
	struct net_queue held;
	uint64_t read_ticket, read_index; /* the last that raft_ready released */
};

struct net {
	uint32_t count;
	uint64_t now_ms;
	uint64_t seed;
	struct net_node nodes[NET_MEMBERS_MAX];
	struct net_queue wire;
	struct net_snapshot *snapshots;
	struct raft_members founders;
	struct net_config configs[NET_INDEX_MAX]; /* that are committed, by rising index */
	uint32_t configs_count;
	bool cut[NET_MEMBERS_MAX + 1][NET_MEMBERS_MAX + 1]; /* from, to */
	bool slow_fetch;                                    /* fetches are answered by nothing */
	uint64_t cache_bytes_max;
	uint32_t inflight_max;
	uint32_t pace_ms;
	uint32_t election_ms; /* Members start with this election timeout; 0 means 500. */
	/* History, for the rules that always hold. */
	uint64_t leader_of[NET_TERMS_MAX]; /* from this term on: */
	uint64_t terms_from;
	uint64_t committed_term[NET_INDEX_MAX]; /* term of each committed entry; 0 while it is not */
	uint64_t committed;
	uint64_t appends; /* sent so far, with how many entries */
	uint64_t append_entries;
	FILE *trace;
	void (*on_read)(struct net *n, struct net_node *node, uint64_t ticket, uint64_t index);
};

/* --- frames --- */

void net_push(struct net_queue *q, struct net_frame *f);
struct net_frame *net_take(struct net_queue *q, uint32_t at);
void net_frame_free(struct net_frame *f);
struct net_frame *net_frame(const struct raft_message *m, uint64_t save);

/* --- the disk --- */

/* The oldest save becomes durable. */
void net_store_one(struct net *n, struct net_node *node);

/* --- effects --- */

/* What every store keeps with its applied index. */
void net_keep_config(struct net *n, const struct raft_entry *e);
void net_pump(struct net *n, struct net_node *node);

/* --- life --- */

struct net_node *net_at(struct net *n, uint64_t id);
struct raft *net_raft(struct net *n, uint64_t id);
void net_start(struct net *n, uint64_t id);

/* Loses all that was not stored. What it has applied is what its store kept: any prefix will do, so all of it. */
void net_crash(struct net *n, uint64_t id);
struct net *net_new(uint32_t count, uint64_t seed);

/* A member that has no configuration yet; returns its id. */
uint64_t net_join(struct net *n);
void net_free(struct net *n);

/* --- events --- */

void net_store(struct net *n, uint64_t id);

/* Delivers the frame at this place of the wire; those to a member that is down are lost. */
void net_deliver(struct net *n, uint32_t at);

/* Its sender, if there is one and it still runs, learns that the attempt is over. */
void net_lose_snapshot(struct net *n, struct net_snapshot *s);

/* The snapshot arrives, unless the link is cut or its receiver is down; its sender learns that it is over. Returns raft_install's answer,
 * or 1 if it did not arrive. */
int net_deliver_snapshot(struct net *n, struct net_snapshot *s);

/* Stores and delivers until nothing moves any more. */
void net_settle(struct net *n);
void net_tick_one(struct net *n, uint64_t id);

/* Time passes in steps of 10 ms; all that is sent arrives within each. */
void net_run(struct net *n, uint64_t ms);

/* Entries up to `to` leave the log, as far as they are applied and stored; returns false if there is nothing to trim. */
bool net_trim(struct net *n, uint64_t id, uint64_t to);

/* --- questions --- */

struct raft_status net_status(struct net *n, uint64_t id);

/* The leader with the highest term; 0: none. */
uint64_t net_leader(struct net *n);

/* Runs until `id` leads: whoever is elected hands over to it. */
void net_elect(struct net *n, uint64_t id);
int net_propose(struct net *n, uint64_t id, const char *command);
uint64_t net_read(struct net *n, uint64_t id);
void net_isolate(struct net *n, uint64_t id, bool cut);

/* --- by hand: one member at a time, its peers played by the test --- */

/* The disk of a member that is about to start again: an entry for each digit, of that term. */
void net_give_log(struct net *n, uint64_t id, const char *terms, uint64_t term);
void net_step(struct net *n, struct raft_message m);

/* The last message of this type to `to` that is on the wire; its type is 0 if there is none. */
struct raft_message net_sent(struct net *n, uint64_t to, uint8_t type);
void net_clear(struct net *n);

/* Makes member 1 the leader of a cluster whose other members are played by the test; returns its term. Its no-op is stored. */
uint64_t net_lead_alone(struct net *n);
void net_acknowledge(struct net *n, uint64_t from, uint64_t term, uint64_t index);

/* Every member of the leader's configuration that is up has the same log, all of it committed and applied. */
void net_assert_agreed(struct net *n, uint64_t last);

#endif
