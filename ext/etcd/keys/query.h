/* query.h: answers a range request of etcd's API: counts, filters, sorts and limits its keys.
 *
 * A query runs in steps of about a millisecond. It counts keys in the index alone, and reads only
 * the records that it returns, unless it filters or sorts by their fields. */
#ifndef TALLY_EXT_ETCD_KEYS_QUERY_H
#define TALLY_EXT_ETCD_KEYS_QUERY_H

#include "ext/etcd/keys/bookmark.h"
#include "ext/etcd/keys/txn.h"

/* The numbers are those of etcd's API. */
enum kv_sort { KV_BY_KEY, KV_BY_VERSION, KV_BY_CREATE, KV_BY_MOD, KV_BY_VALUE };

struct kv_request {
	struct kv_range range;
	uint64_t revision;
	uint64_t limit; /* The most pairs to return, or 0 for all. */
	enum kv_sort sort;
	bool descending; /* Pairs that sort equal are always in ascending order of their keys. */
	/* Only the first limit + 1 keys are sorted, as etcd does if no sort order is given. */
	bool sorts_page;
	bool keys_only;
	bool count_only;
	/* Inclusive bounds for the revisions of the returned pairs. 0 means no bound. */
	int64_t min_mod, max_mod, min_create, max_create;
	/* If `txn` is set, the request also sees the writes of its steps before the index `step`.
	 * The transaction has made the revision after `revision`. */
	const struct kv_txn *txn;
	uint32_t step;
	struct kv_bookmarks *bookmarks; /* The table that speeds paging up, or NULL. */
};

struct kv_item {
	struct kv_pair pair; /* Only the key is set until `loaded` is true. */
	struct rev stored;
	bool loaded;
};

struct kv_result {
	struct kv_item *items;
	size_t items_count;
	uint64_t count; /* The number of keys in the range, whatever the limit and the filters. */
	bool more;      /* True if the limit has left pairs out. */
	/* The caller points this to the number of bytes that all its results may still take. */
	size_t *budget;
};
/* Frees the items, and returns their bytes to the budget. The result may be zeroed. */
void kv_result_done(struct kv_result *r);

struct kv_query {
	struct kv_request request;
	struct kv_result *result;
	struct kv_scan scan;
	size_t capacity;
	uint64_t matches; /* The number of keys that have passed the filters. */
	bool trimmed;     /* True if no key that sorts after the last kept item can be returned. */
	bool scanned;
	size_t loaded; /* The number of items that are complete. */
	/* A first page fills this bookmark in, and a later page takes it over. During the scan of a
	 * first page, `last` is the previous key. */
	struct kv_bookmark bookmark;
	uint64_t known_count;    /* The number of keys in the range, by the bookmark, or 0. */
	struct reader runs_left; /* The bookmark's runs that a later page has not passed yet. */
};
/* Begins to fill `result`, which is zeroed except for its budget. The query borrows the space. */
void kv_query_begin(struct kv_query *q, const struct kv_space *s, const struct kv_request *request,
		    struct kv_result *result);
/* Works until *steps, which it counts down, is 0. Returns 1 if the query needs more steps, and 0 if
 * the result is complete. Returns -EMSGSIZE beyond the budget, or an error of mvcc.h. */
int kv_query_run(struct kv_query *q, size_t *steps);
#define KV_QUERY_STEPS 16384u
/* Frees the query, but not its result. The query may be zeroed, or be done already. */
void kv_query_done(struct kv_query *q);

#endif
