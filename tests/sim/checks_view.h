/* checks_view.h: the state and functions that the checks share. Private to tests/sim/checks*.c. */
#ifndef TALLY_TESTS_SIM_CHECKS_VIEW_H
#define TALLY_TESTS_SIM_CHECKS_VIEW_H

#include "tests/sim/checks.h"

#define VIEWS_MAX 256u
#define VOTES_MAX 64u
#define READS_KEPT 64u

/* An entry that was seen in any log, identified by index and term. */
struct known {
	uint64_t index;
	uint64_t term;
	uint64_t hash;
	uint64_t term_before; /* The previous entry's term, or UINT64_MAX if unknown. */
	int64_t logged_ns;    /* The time when the entry was first seen. */
	bool erased;          /* The only copy of the entry may have been erased. */
};

struct committed {
	uint64_t term;
	uint64_t hash;
	uint64_t seen_in_term; /* The entry was committed in this term or earlier. */
	uint64_t applied_hash; /* The hash of the entry's writes, or 0 until it is applied. */
	uint64_t locks_hash;   /* The hash of the leases and locks after the entry, or 0. */
	uint64_t past_hash;    /* The hash of some reads of the past after the entry, or 0. */
	int64_t logged_ns;
};

/* A vote that a member granted, or cast for itself. It becomes a promise when the preceding save is
 * durable. */
struct vote {
	uint64_t save;
	uint64_t term;
	uint64_t candidate;
};

/* A linearizable read, and the last entry that any machine had committed when it began. */
struct begun_read {
	uint64_t id;
	uint64_t committed;
};

/* The checks' record of one member: its durable log, and its latest Raft status. A machine that
 * loses its data becomes a different member. */
struct view {
	uint64_t id;
	uint64_t *terms; /* The terms of the durable entries, by index. */
	size_t terms_capacity;
	uint64_t base;
	uint64_t last;
	/* The save in flight replaces the durable entries from this index on. 0 means none. */
	uint64_t replacing;
	struct raft_hard_state hard;
	struct vote promised;
	struct vote votes[VOTES_MAX]; /* The votes that are not durable yet. */
	uint32_t votes_count;
	uint64_t saved; /* The last save that Raft requested. `stored` is the last durable save. */
	uint64_t stored;
	uint64_t install_save; /* The last save that installs a snapshot, or 0. */
	uint64_t listed;       /* The last entry that Raft returned as committed. */
	uint64_t commit;
	uint64_t first;
	uint64_t term;
	enum raft_role role;
	uint64_t put_hash;          /* The hash of the current command's writes. */
	struct raft_members before; /* The configuration at the last call of raft_ready. */
	/* The configuration at the member's last raft_ready as leader, in term led_term. The member
	 * may have died since. */
	struct raft_members led;
	uint64_t led_term;
	uint64_t audited;      /* The hash of the whole store, or 0 before the audit. */
	uint64_t read_id_base; /* The first read id of the latest boot. */
	struct begun_read reads[READS_KEPT];
};

struct checks {
	struct known *known;
	size_t known_count;
	size_t known_slots;
	struct committed *committed; /* Indexed by log index. */
	size_t committed_capacity;
	uint64_t committed_last;
	/* The values of committed_last when the audit began, and when its last reader ended. */
	uint64_t audit_began;
	uint64_t audit_ended;
	struct leadership {
		uint64_t term, id;
	} * leaders; /* One for each term that had a leader. Terms can be far apart. */
	size_t leaders_count, leaders_capacity;
	struct view *views[VIEWS_MAX];
	uint32_t views_count;
	struct view *of_machine[MACHINES_MAX];
	struct view nobody; /* The view of a machine that is not a member yet. */
	/* For each revision, the time when its entry first appeared in a log. 0 until it is
	 * applied. */
	int64_t *logged;
	size_t logged_capacity;
	uint64_t compact_rev; /* The highest compact revision of any store. */
};
extern struct checks checks;

/* Returns the view of the machine's current member, or a placeholder if it has no identity yet. */
struct view *checks_view(const struct machine *m);
struct view *checks_view_now(void);
/* Returns NULL if no member has this id. */
struct view *checks_view_of_id(uint64_t id);
void checks_become(const struct machine *m, uint64_t id);

uint64_t checks_hash(uint64_t h, const void *data, size_t size);
uint64_t checks_hash_number(uint64_t h, uint64_t number);
/* Grows an array so that index `place` is valid. New elements are zeroed. */
void *checks_reach(void *array, size_t *capacity, size_t place, size_t size);

/* Checks log matching for an entry in a machine's log. `term_before` is the previous entry's term,
 * or UINT64_MAX if unknown. */
void checks_note_entry(const struct machine *m, const struct raft_entry *e, uint64_t term_before);
/* Checks the times when a machine finishes applying a command with the timestamp `time_ns`. */
void checks_note_dates(const struct machine *machine, const struct mvcc *m, int64_t time_ns);
/* Checks the mtime of a file that was written after all clocks were corrected. */
void checks_note_late_file(const struct machine *m, const struct record *r);
/* Compares the read leases of all machines with the commit index. */
void checks_leases(void);
/* Checks the read index in `ready`, if it has one. */
void checks_read_index(const struct machine *m, const struct raft_ready *ready);
/* Notes the votes that are about to be sent. */
void checks_note_votes(const struct machine *m, const struct raft_ready *ready);

#endif
