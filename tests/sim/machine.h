/* machine.h: one simulated machine, with its clocks, its power and the daemon's store. See disk.h
 * and network.h for its disk and network. */
#ifndef TALLY_TESTS_SIM_MACHINE_H
#define TALLY_TESTS_SIM_MACHINE_H

#include "store/replica/internal.h"
#include "tests/sim/fiber.h"

/* The machines for members, their copies and clones come first, and then the mirrors. */
#define MEMBER_MACHINES 8u
#define MIRROR_MACHINES 2u
#define MACHINES_MAX (MEMBER_MACHINES + MIRROR_MACHINES)
#define MACHINE_FDS 32u
/* In runs with read leases, a clock may run fast or slow by this many permille. */
#define MACHINE_DRIFT_ALLOWED 100

enum death { DEATH_NONE, DEATH_KILL, DEATH_POWER };

struct machine_fd {
	bool used;
	bool is_network;
	uint64_t count; /* The counter of an eventfd. */
	bool is_file;   /* The descriptor is a temporary file, which ends with the daemon. */
	struct writer content;
};

struct machine {
	uint32_t number;      /* Counts from 1. It also selects the heap and the node's name. */
	bool is_mirror;       /* The daemon runs as a mirror (mirrors.h). */
	bool running;         /* A daemon is running or starting. */
	bool stopping;        /* The daemon was asked to stop cleanly. */
	bool lost;            /* The disk is too damaged to start from. */
	bool rejoins;         /* The machine lost its data, and is not a voter again yet. */
	bool idle;            /* The machine belongs to no cluster now. */
	bool damaged;         /* A bit was flipped on the disk. */
	bool log_aside;       /* The daemon found damage, and set its log aside as wal.damaged. */
	struct store *opened; /* The last value of `store`, which is still valid while it closes. */
	bool aside_is_replaceable; /* The file node.damaged exists. */
	bool disk_faulty;          /* A sync failed or the disk was full during this boot. */
	bool disk_failed;          /* A sync failed during this boot. */
	/* For a machine that joins a running cluster, a bitmask of the machines in its cluster=
	 * option. 0 means the initial members. */
	uint32_t joins_by;
	uint32_t clone_of;   /* The machine whose disk this clone has copied, or 0. */
	struct store *store; /* NULL until the store is open. */
	uint64_t boots;
	struct wait_list stop_wanted;

	/* The monotonic clock is mono_base_ns + (world time - since_ns) * rate_permille / 1000. */
	int64_t since_ns;
	int64_t mono_base_ns;
	int64_t rate_permille;

	/* These fields describe the error of the wall clock. */
	int64_t wall_ahead_ns;
	int64_t wall_gains_permille; /* The drift since wall_set_ns. */
	int64_t wall_set_ns;

	int64_t paused_until_ns;
	/* A running sweep makes no progress until then, as in a much larger store. */
	int64_t sweeps_until_ns;
	enum death dying;        /* The machine dies this way when its running thread yields. */
	uint64_t effects;        /* The number of crash points (machine_effect) in this boot. */
	uint64_t dies_at_effect; /* The crash point to die at, or 0 for none. */
	enum death dies_by;      /* With DEATH_NONE, the machine only pauses there. */
	bool dies_in_sync;       /* Cut the power during the next log sync of several sectors. */

	struct machine_fd fds[MACHINE_FDS];
	struct wait_list polls;
};

extern struct machine machines[MACHINES_MAX];
extern uint32_t machines_count; /* The number of machines for members in this run. */

/* The configuration of the daemons in this run. */
struct machine_settings {
	uint32_t first_members; /* Machines 1 to this number are the initial members. */
	uint32_t heartbeat_ms;
	uint32_t election_ms;
	int64_t timeout_ns;
	uint32_t segment_bytes;
	uint64_t cache_bytes;
	uint64_t quota;            /* 0 means no limit. */
	uint64_t keep_entries;     /* The number of log entries retained for absent members. */
	uint64_t retain_revisions; /* 0 retains all revisions. */
	int64_t retain_ns;         /* 0 means no time limit. */
	uint32_t wrong_clock;      /* The machine whose wall clock may be wrong, or 0. */
	uint32_t leased;           /* A bitmask of the machines that use read leases. */
	uint32_t drift_permille;   /* The maximum clock drift in runs with read leases. */
	bool commits_often;        /* True if small changes do not wait for a lazy commit. */
	bool mirrors;              /* True if this run has mirrors. */
	bool accounts;             /* True if clients bind account names (accounts.h). */
	bool entries;      /* True if clients use leased files and conditions (entries.h). */
	bool cuts;         /* True if clients cut the history of some paths (cuts.h). */
	bool paused_saves; /* True if writers of held saves pause (paused_saves.h). */
	bool pair;         /* True if either of two members may continue alone (pairs.h). */
	bool handover;     /* The option of that name. */
};
extern struct machine_settings machine_settings;

void machines_begin(uint32_t count);
void machine_start(struct machine *m);
/* Starts the machine after a random delay, unless it has been started by then. */
void machine_start_later(struct machine *m);
/* Stops the daemon cleanly: it hands over leadership, syncs and closes the store. */
void machine_stop(struct machine *m);
/* Kills the machine or cuts its power. Outside all simulated threads, this takes effect at once. On
 * the machine's own thread, it takes effect when that thread yields. */
void machine_die(struct machine *m, enum death how);
/* Marks a crash point before a side effect. The machine may die or pause here. */
void machine_effect(struct machine *m);
/* Marks a crash point before this many sectors of the log are synced. */
void machine_log_sync(struct machine *m, size_t sectors);
/* The scheduler calls this after a thread of the machine has yielded. */
void machine_after_step(struct machine *m);
bool machine_is_paused(const struct machine *m);
void machine_pause(struct machine *m, int64_t ns);

int64_t machine_mono_ns(const struct machine *m);
/* Returns the world time at which the machine's monotonic clock will reach `mono_ns`. */
int64_t machine_when(const struct machine *m, int64_t mono_ns);
void machine_set_rate(struct machine *m, int64_t permille);
void machine_jump(struct machine *m, int64_t ns);
/* machine_date returns the correct date at a world time. machine_wall_ns returns the current date
 * on the machine's own clock. */
int64_t machine_date(int64_t world_ns);
int64_t machine_wall_ns(const struct machine *m);
void machine_set_wall(struct machine *m, int64_t ahead_ns, int64_t gains_permille);

#endif
