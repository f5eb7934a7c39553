/* network.h: the simulated network between the machines.
 *
 * It loses, repeats, reorders and delays frames, and replays old frames. A link can be cut in one
 * or both directions. network.c implements raft/transport/peer.h on this network. */
#ifndef TALLY_TESTS_SIM_NETWORK_H
#define TALLY_TESTS_SIM_NETWORK_H

#include "tests/sim/machine.h"

struct network_weather {
	uint32_t loss_percent;
	uint32_t repeat_percent;
	uint32_t replay_permille;
	int64_t delay_ns_max;
};

/* Returns a descriptor that is readable while the machine has frames. It is defined in system.c. */
int system_network_fd(struct machine *m);

void network_begin(void);
void network_set_weather(const struct network_weather *w);
/* These cut and restore the link from `from` to `to`, in that direction only. */
void network_cut(uint32_t from, uint32_t to);
void network_restore(uint32_t from, uint32_t to);
/* Loses the frames from machine `from` to machine `to`, if their kind (enum peer_kind) has its
 * bit in `kinds`. The sender does not notice. */
void network_lose_kinds(uint32_t from, uint32_t to, uint32_t kinds);
/* Makes the link from `from` to `to` a slow one, whose frames queue up and arrive in order. */
void network_limit(uint32_t from, uint32_t to, int64_t bytes_per_s, int64_t latency_ns);
/* Restores all links, and ends the loss of kinds of frames. */
void network_mend(void);
bool network_is_cut(uint32_t from, uint32_t to);
/* Returns true if no link is cut, and the network adds no loss or extra delay. */
bool network_is_clear(void);
/* These two functions decide at random whether a packet is lost, and how long it takes, under the
 * current network faults. */
bool network_loses(void);
int64_t network_delay(void);
bool network_has_frames(const struct machine *m);
/* Tells machine `to`, truly or not, that machine `exited` has exited, if that is its leader. */
void network_report_exit(uint32_t exited, uint32_t to);
/* Drops the frames in the machine's inbox. */
void network_machine_died(struct machine *m);

#endif
