/* reservation.h: a reservation claims a key for an open(2) with O_CREAT until the file is
 * written.
 *
 * Reservations are replicated state, so only commands change them. A reservation expires after
 * RESERVATION_NS of command time without a renewal, or when its node restarts. An expired one has
 * no effect, but occupies its slot until a command finds and removes it.
 *
 * A store can still hold a delegation, with which version 0.3.0 reserved all free names below a
 * directory for three seconds. For commands from format 5 on, it counts as expired.
 *
 * Only the apply thread uses these functions. Private to store/. */
#ifndef TALLY_STORE_TABLES_RESERVATION_H
#define TALLY_STORE_TABLES_RESERVATION_H

#include "store/tables/dedup.h"

#define RESERVATION_NS INT64_C(60000000000)
/* The maximum number of reservations. Each user gets a share of them (user_share.h). */
#define RESERVATIONS_MAX 4096u

struct reservation {
	/* `origin`, `epoch` and `sequence` identify the RESERVE command that made this
	 * reservation. */
	uint64_t origin;
	uint64_t epoch;
	uint64_t sequence;
	int64_t time_ns;
	uint64_t hash;   /* The hash_bytes of `key`, which speeds up searches. It is not stored. */
	uint32_t uid;    /* The user whose share of the table this reservation counts against. */
	bool delegation; /* True if version 0.3.0 has left this record of the directory `key`. */
	/* The file that will have the name. It is zeroed for commands of format 4. */
	struct permissions file;
	/* An owned copy of the reserved key. key.data is NULL if the slot is free. */
	struct span key;
};

struct reservations {
	uint32_t count;
	uint32_t end; /* One past the highest slot that holds a reservation. */
	struct reservation slots[RESERVATIONS_MAX];
};

/* Loads the reservations into the zeroed `r`. Returns 0, -EBADMSG, or an error of mvcc.h. Always
 * call reservations_done afterwards. */
int reservations_load(struct reservations *r, struct mvcc *m);
void reservations_done(struct reservations *r);

/* Returns the first slot at or after `from` that reserves `key`, or RESERVATIONS_MAX if there is
 * none. Delegations are ignored. */
uint32_t reservations_find(const struct reservations *r, struct span key, uint32_t from);
/* Returns true if the reserved file name belongs to this command: the same node made the
 * reservation, and c->reserve.id has its number. */
bool reservation_is_own(const struct reservation *r, const struct command *c);
bool reservation_is_live(const struct reservation *r, const struct dedup_table *dedup,
			 int64_t now_ns);

/* Call the functions below between mvcc_begin and mvcc_end. */
/* Adds the reservation of the RESERVE or DELEGATE `c`. The table needs a free slot. */
void reservations_add(struct reservations *r, struct mvcc *m, const struct command *c,
		      const struct permissions *file, int64_t time_ns);
/* These functions change a reservation's time or key, or remove the reservation. They ignore a free
 * slot. */
void reservations_renew(struct reservations *r, struct mvcc *m, uint32_t slot, int64_t time_ns,
			bool bequeaths);
void reservations_move(struct reservations *r, struct mvcc *m, uint32_t slot, struct span key);
void reservations_drop(struct reservations *r, struct mvcc *m, uint32_t slot);

#endif
