/* txn.h: a transaction as in etcd: comparisons, and two branches of operations. It takes one log
 * entry, and makes at most one revision.
 *
 * txn.c describes the formats. Only members of 0.4.0 still issue this command. */
#ifndef TALLY_STORE_MACHINE_COMMAND_TXN_H
#define TALLY_STORE_MACHINE_COMMAND_TXN_H

#include "base/codec.h"

#include <stdbool.h>
#include <stdint.h>

/* The maximum number of comparisons, and of operations in each branch. */
#define TXN_OPS_MAX 4096u
/* The maximum size of an encoded transaction, which must fit into one log entry with its command
 * header. */
#define TXN_BYTES_MAX ((448u << 10) - 4096u)
/* The maximum total size of a transaction's results. A transaction that exceeds it fails, and
 * changes nothing. */
#define TXN_RESULTS_MAX (8u << 20)

enum txn_target { TXN_VERSION = 1, TXN_CREATE = 2, TXN_MOD = 3, TXN_VALUE = 4 };
enum txn_relation { TXN_EQUAL = 1, TXN_NOT_EQUAL = 2, TXN_LESS = 3, TXN_GREATER = 4 };

/* One comparison of a transaction. A missing key has version 0 and revisions 0, and fails every
 * value comparison. */
struct txn_compare {
	uint8_t target;   /* enum txn_target */
	uint8_t relation; /* enum txn_relation */
	struct span key;
	uint64_t number;
	struct span value; /* The operand of a TXN_VALUE comparison, which compares like memcmp. */
};

enum txn_op_type {
	/* Replaces a file's content, and creates missing parents. Fails with -EINVAL if the
	 * transaction also puts another hard link to the file. */
	TXN_PUT = 1,
	/* Deletes a file, symlink or empty directory, or with `recursive` a whole tree. A
	 * missing key is not an error. */
	TXN_DELETE = 2,
	/* Reads a file or symlink, including the changes of the transaction's earlier
	 * operations. */
	TXN_GET = 3
};

struct txn_op {
	uint8_t type; /* enum txn_op_type */
	bool recursive;
	/* Deletes every key that begins with `key`. A node of 0.4.0 still accepts this
	 * from an old client. */
	bool prefix;
	struct span key;
	struct span value;
	uint64_t lease; /* The lease to which a put attaches the key, or 0. */
};

enum txn_branch { TXN_ELSE = 0, TXN_THEN = 1 };

struct txn {
	struct txn_compare *compares;
	uint32_t compares_count;
	struct txn_op *ops[2]; /* The operations of the two branches, indexed by enum txn_branch. */
	uint32_t ops_count[2];
};

void txn_encode(struct writer *w, const struct txn *t);
/* Decodes a transaction, which borrows from `bytes`. Free it with txn_done. Returns -EBADMSG if
 * malformed, and -E2BIG above TXN_OPS_MAX. Returns -EINVAL for an invalid key, or if a branch
 * writes a key twice. A recursive delete counts as writing its whole tree. */
int txn_decode(struct span bytes, struct txn *out);
/* Frees the arrays of a decoded transaction. Accepts a zeroed struct. */
void txn_done(struct txn *t);

/* The result of one operation in a transaction. */
struct txn_result {
	uint8_t type;     /* The type of the operation (enum txn_op_type). */
	uint64_t deleted; /* The number of keys that a TXN_DELETE deleted. */
	bool found;       /* True if a TXN_GET found its key. Only then are the fields below set. */
	uint64_t create_revision;
	uint64_t mod_revision;
	uint32_t version;
	uint32_t mode;
	int64_t mtime_ns;
	struct span value;
};

/* Encodes a result, and returns where the caller must copy the value's value_size bytes. The
 * pointer is valid until the next call on `w`. */
void *txn_result_encode(struct writer *w, const struct txn_result *r, uint32_t value_size);
/* Decodes the next result of a transaction. Its value points into the reader's buffer. Malformed
 * input marks the reader as failed. */
void txn_result_decode(struct reader *in, struct txn_result *out);

#endif
