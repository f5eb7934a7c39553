/* txn.h: a transaction on etcd's keys, as the payload of COMMAND_KV. txn.c has the wire format.
 *
 * A transaction is a flat list of steps. A KV_IF is followed by its comparisons, then by the steps
 * of its success branch, and then by those of its failure branch. A branch may have further KV_IFs.
 * All comparisons see the state before the transaction. */
#ifndef TALLY_EXT_ETCD_KEYS_TXN_H
#define TALLY_EXT_ETCD_KEYS_TXN_H

#include "ext/etcd/keys/space.h"

/* Errors of a transaction that no errno describes. */
#define KV_TOO_MUCH_WORK (-ETIME)
#define KV_NO_SUCH_KEY (-ENOKEY)

#define KV_STEPS_MAX 2048u
#define KV_DEPTH_MAX 64u /* The deepest nesting of KV_IFs. */
/* The comparisons of one transaction may examine this many keys, because apply waits for them. */
#define KV_COMPARED_KEYS_MAX 65536u

enum kv_step_type { KV_IF = 1, KV_COMPARE, KV_RANGE, KV_PUT, KV_DELETE };
/* The numbers of the next two enums are those of etcd's API. */
enum kv_target { KV_VERSION, KV_CREATE, KV_MOD, KV_VALUE, KV_LEASE };
enum kv_relation { KV_EQUAL, KV_GREATER, KV_LESS, KV_NOT_EQUAL };
/* A put with one of these flags needs an existing key. */
enum kv_put_flag { KV_KEEP_VALUE = 1, KV_KEEP_LEASE = 2 };

struct kv_step {
	uint8_t type;     /* enum kv_step_type */
	uint8_t target;   /* The enum kv_target of a comparison. */
	uint8_t relation; /* The enum kv_relation of a comparison. */
	uint8_t flags;    /* The enum kv_put_flag of a put. */
	/* True for a range, and for a write that returns previous values, if apply must check read
	 * permission for the keys. Needs format 6. */
	bool reads;
	/* For a KV_IF: the indexes at which its two branches begin, and the index after them. */
	uint16_t success;
	uint16_t failure;
	uint16_t end;
	struct kv_range range; /* The keys. A put has no range.end. */
	struct span value;
	/* The number to compare with, a put's lease, or a range's revision (0: the newest). */
	int64_t number;
	/* The fields below are the outcome. */
	bool runs;        /* True if the step is in a branch that was taken. */
	bool succeeded;   /* True if all comparisons of a KV_IF hold. */
	uint64_t deleted; /* The number of keys that a KV_DELETE has deleted. */
};

/* A zeroed transaction is empty. It borrows the bytes of its keys and values. */
struct kv_txn {
	struct kv_step *steps;
	uint32_t count;
	uint32_t capacity;
};
/* Appends a step, and returns its index. The caller keeps the count within KV_STEPS_MAX. */
uint32_t kv_txn_add(struct kv_txn *t, const struct kv_step *step);
void kv_txn_done(struct kv_txn *t);

void kv_txn_encode(struct writer *w, const struct kv_txn *t);
/* Returns the bytes of the keys and values that an encoded transaction puts, in all branches. */
size_t kv_txn_put_bytes(struct span bytes);
/* Decodes into the zeroed `out`, which needs kv_txn_done also after an error. Returns -EBADMSG if
 * the input is malformed, and -EINVAL if kv_txn_has_duplicate. */
int kv_txn_decode(struct span bytes, struct kv_txn *out);
/* Encodes which steps ran and their results, for the node that received the request. */
void kv_outcome_encode(struct writer *w, const struct kv_txn *t);
/* Reads such an outcome into the steps of `t`. Returns -EBADMSG if it does not match them. */
int kv_outcome_decode(struct span bytes, struct kv_txn *t);

/* Returns true if some choice of branches puts a key twice, or both puts and deletes it. */
bool kv_txn_has_duplicate(const struct kv_txn *t);
/* Returns true if a step of this type that runs before the step `index` covers the key. */
bool kv_txn_covers(const struct kv_txn *t, uint32_t index, enum kv_step_type type, struct span key);

/* Returns KV_TOO_MUCH_WORK if the steps of all branches together would take too much time or memory
 * in the store as it is now. Otherwise returns 0, or an error of mvcc.h. Apply must not call
 * this. */
int kv_txn_check_work(const struct kv_txn *t, const struct kv_space *s);

/* Evaluates the comparisons at a revision, and sets `runs` and `succeeded`. Returns -E2BIG beyond
 * KV_COMPARED_KEYS_MAX, or an error of mvcc.h. */
int kv_txn_choose(struct kv_txn *t, const struct kv_space *s, uint64_t revision);
/* Checks the revisions of the ranges that run. Returns -ERANGE for a revision after `revision`, and
 * -ENODATA for a revision below kv_oldest_revision. Can also return an error of mvcc.h. */
int kv_txn_check_revisions(const struct kv_txn *t, const struct kv_space *space, uint64_t revision);

#endif
