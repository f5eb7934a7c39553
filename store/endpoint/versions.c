/* Handles VERSIONS requests, which read or search many old versions of files in one round trip. */
#include "store/endpoint/handler.h"

#include "store/history/content.h"
#include "store/history/occurrences.h"
#include "store/mvcc/leap.h"

#include <errno.h>
#include <sys/stat.h>

/* A search starts no further version once it has read about 128 MiB. */
#define SEARCH_WORK_MAX (HISTORY_WORK_MAX / 8)

/* Appends the content of `r`, or its count if there is a text. Returns false if it has not. */
static bool versions_add(struct occurrences *search, const struct record *r, struct writer *kvs)
{
	struct kv kv = {.mode = r->mode,
			.size = S_ISLNK(r->mode) ? r->data.size : r->size,
			.mtime_ns = r->mtime_ns};
	const struct rpc_request whole = {0};

	if (search->text.size == 0)
		return r->size <= PROTOCOL_PAGE_BYTES &&
		       handler_encode_value(search->m, r, &kv, &whole, kvs) == 0;
	const int64_t count =
		r->size <= HISTORY_COMPARE_BYTES_MAX ? occurrences_count(search, r) : -EFBIG;
	if (count < 0)
		return false;
	kv.occurrences = (uint64_t)count;
	kv_encode(kvs, &kv, 0);
	return true;
}

/* Appends exactly one kv. The client learns the reason for any failure from its own GET. */
static void versions_answer(struct occurrences *search, struct span key, uint64_t revision,
			    struct writer *kvs)
{
	struct mvcc *m = search->m;
	struct record r = {0};
	const size_t before = kvs->size;
	const bool is_valid = revision > 0 && revision <= mvcc_revision(m) &&
			      !mvcc_is_lost(m, revision) && command_key_valid(key);
	const int error = is_valid ? mvcc_get(m, key, revision, &r) : -EINVAL;
	const bool is_absent = error == -ENOENT || S_ISDIR(r.mode);

	if (error || is_absent || !versions_add(search, &r, kvs)) {
		kvs->size = before;
		kv_encode(kvs, &(struct kv){.flags = is_absent ? KV_DELETED : 0}, 0);
	}
	record_done(&r);
}

void handler_versions(struct store *s, const struct rpc_request *r, struct answer *out)
{
	struct occurrences search = {.m = store_mvcc(s), .text = r->key};
	struct reader list = reader_over(r->versions.data, r->versions.size);

	for (; reader_left(&list) > 0 && out->head.kvs_count < PROTOCOL_PAGE_KEYS &&
	       out->kvs.size < PROTOCOL_PAGE_BYTES && search.work < SEARCH_WORK_MAX;
	     out->head.kvs_count++) {
		const struct span key = reader_bytes(&list, MVCC_KEY_MAX);
		const uint64_t revision = reader_u64(&list);
		if (list.failed)
			break;
		versions_answer(&search, key, revision, &out->kvs);
	}
	if (list.failed)
		answer_refuse(out, -EBADMSG, "the list of versions is malformed");
	occurrences_done(&search);
}
