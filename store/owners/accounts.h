/* accounts.h: lists of accounts, and the replicated table that binds their names to cluster IDs.
 *
 * Records, commands and ACLs hold "cluster IDs" instead of a machine's user and group IDs. The
 * table gives each name one for good. It also records the conversion of the numbers that were
 * stored before the cluster started to go by names (README.md).
 *
 * A list is a sequence of: u8 kind, varint number, varint length, the name. */
#ifndef TALLY_STORE_OWNERS_ACCOUNTS_H
#define TALLY_STORE_OWNERS_ACCOUNTS_H

#include "store/command/acl.h"
#include "store/mvcc/mvcc.h"

#define ACCOUNTS_BYTES_MAX (1u << 20)
#define ACCOUNTS_COMMAND_BYTES_MAX (384u << 10) /* A list of this size fits into a log entry. */
#define ACCOUNT_NAME_MAX 255u

/* Only the IDs from 1 to this one are translated: not root, nobody, or subordinate IDs. */
#define ID_LAST 65533u
/* The cluster IDs of names whose number was taken begin here. */
#define ID_SPARE 2100000000u
/* Added to a local ID without a name, if its number is the cluster ID of a local account. */
#define ID_NAMELESS 2101000000u
/* Added to a cluster ID without a local account, if its number is another account's here. */
#define ID_STAND_IN 2102000000u
/* Added to the IDs of a node with owners=numbers, if other members go by names. */
#define ID_NUMBERED 2103000000u
/* Added to an old number whose owner the conversion could not determine. */
#define ID_UNDECIDED 2104000000u
/* After the loss of the table, new cluster IDs begin at a random place in this range. */
#define ID_AFTER_LOSS 2105000000u
#define ID_AFTER_LOSS_COUNT 40000000u

enum owners_mode { OWNERS_BY_NAME, OWNERS_BY_NUMBER };

enum account_kind {
	ACCOUNT_USER,
	ACCOUNT_GROUP,
	/* The steps of the member `name`. Apply sets `number` to the current revision. */
	ACCOUNT_MEMBER,    /* It was a member when the cluster started to go by names. */
	ACCOUNT_SWITCHED,  /* It stores no more local IDs. */
	ACCOUNT_CONVERTED, /* It has completed its search for numbers to convert. */
	/* Only apply adds the remaining kinds. */
	ACCOUNT_RECORDED, /* The accounts of the member `name` are known. `number` is its mode. */
	ACCOUNT_SETTLED,  /* The last conversion so far has made the revision `number`. */
	/* An earlier table is lost, so any ID may be taken. Spare IDs begin at `number`. */
	ACCOUNT_LOST,
	/* The members meant different accounts by the user or group ID `number`. The name is
	 * that number too, in two bytes. */
	ACCOUNT_DISPUTED_USER,
	ACCOUNT_DISPUTED_GROUP,
	ACCOUNT_KINDS
};

struct account {
	enum account_kind kind;
	uint64_t number;
	struct span name;
};

/* A set of user and group IDs up to ID_LAST. */
struct id_set {
	uint8_t bits[2][ID_LAST / 8 + 1];
};

static inline bool id_is_translated(uint64_t id)
{
	return id >= 1 && id <= ID_LAST;
}

static inline bool id_set_has(const struct id_set *s, enum account_kind kind, uint64_t id)
{
	return id_is_translated(id) && s->bits[kind][id / 8] & 1 << id % 8;
}

void id_set_add(struct id_set *s, enum account_kind kind, uint64_t id);

/* A decoded list. */
struct accounts {
	struct writer bytes;
	struct account *all; /* Sorted by kind and name. The names point into `bytes`. */
	size_t count;
	struct id_set numbers; /* The numbers of the users and groups. */
	/* The rest summarizes a table. */
	struct id_set disputed;
	bool has_disputes;
	bool is_converted; /* True once a member has completed a conversion. */
	uint64_t start;    /* The revision at which the cluster started to go by names, or 0. */
	uint64_t settled;  /* From this revision on, all files have cluster IDs. */
	uint64_t spare;    /* The spare IDs begin here. */
};

void accounts_add(struct writer *list, enum account_kind kind, uint64_t number, struct span name);
/* Decodes a copy of a list. The first entry for a name counts. Returns NULL if it is malformed. */
struct accounts *accounts_decode(struct span list);
void accounts_free(struct accounts *a); /* `a` may be NULL. */
/* Returns the entry for a name, or NULL. */
struct account *accounts_find(const struct accounts *a, enum account_kind kind, struct span name);
/* Returns whether each ACCOUNT_MEMBER also has an entry of this kind. */
bool accounts_all_members_have(const struct accounts *table, enum account_kind kind);
/* Returns whether the files of a node at `revision` may still mix old numbers and cluster IDs. The
 * node must then use neither. */
bool accounts_are_mixed(const struct accounts *table, struct span node, uint64_t revision);
/* Appends as many entries of `wanted` as fit into one command, except those that `table` has.
 * `table` may be NULL. */
void accounts_missing(const struct accounts *table, const struct accounts *wanted,
		      struct writer *out);

/* Reads the table of a store. Returns 0, -EBADMSG, or an error of mvcc.h. */
int accounts_load(struct mvcc *m, struct accounts **out);
/* Stores an encoded table. Call it between mvcc_begin and mvcc_end. */
void accounts_store(struct mvcc *m, struct span table);
/* Returns a value that changes with the table, and is 0 for an empty one. */
uint64_t accounts_stamp_of(struct span table);
/* Gets the stamp of a store's table, without reading the table. Returns an error of mvcc.h. */
int accounts_stamp(struct mvcc *m, uint64_t *out);

/* These read and store the accounts of a member with ACCOUNT_RECORDED, like the table. */
int accounts_load_member(struct mvcc *m, struct span member, struct accounts **out);
void accounts_store_member(struct mvcc *m, struct span member, struct span list);

/* Notes that a restore or recovery has left only one of `count` members. The others' numbers mean
 * nothing without their accounts, so the conversion waits until there are that many again. */
void accounts_expect_members(struct mvcc *m, uint8_t count);
/* Returns the highest such count, or 0. */
uint8_t accounts_expected_members(struct mvcc *m);

#endif
