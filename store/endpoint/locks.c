/* Handles the request that lists file locks and their waiters. */
#include "store/endpoint/handler.h"

#include "store/tables/lease.h"
#include "store/tables/lock.h"
#include "store/health/report.h"
#include "store/owners/id_map.h"
#include "store/protocol/lock_row.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A full lock table fits, unless its paths are long. */
#define LIST_BYTES_MAX (16u << 20)

/* Returns the member whose name matches the checksum in a lock's lease id, or "" if not unique. */
static const char *member_of_lease(const struct overview *v, uint64_t lease)
{
	const char *name = "";
	unsigned matches = 0;

	for (const struct overview_member *m = v->members; m < v->members + v->count; m++) {
		if (locks_lease_id(lease, m->who.name) != lease)
			continue;
		name = m->who.name;
		matches++;
	}
	return matches == 1 ? name : "";
}

/* Copies the first path of the inode that is at or below `top`. Returns its size, or 0 for none. */
static size_t find_path(struct mvcc *m, uint64_t ino, struct span top, char key[MVCC_KEY_MAX])
{
	struct mvcc_list links;
	size_t size = 0;

	if (mvcc_names_of(m, ino, &links) != 0)
		return 0;
	for (size_t i = 0; i < links.count && size == 0; i++) {
		const struct mvcc_name *n = &links.names[i];
		if (top.size == 0 ||
		    (n->size >= top.size && memcmp(n->name, top.data, top.size) == 0 &&
		     (n->size == top.size || n->name[top.size] == '/'))) {
			size = n->size;
			memcpy(key, n->name, size);
		}
	}
	mvcc_list_done(&links);
	return size;
}

/* Lists the locks at or below r->key. PROTOCOL_MORE means that the list was truncated. */
void handler_locks(struct store *s, const struct rpc_request *r, struct answer *out)
{
	char key[MVCC_KEY_MAX];
	struct lock_row row = {.key = {key, 0}};
	struct listed_lock *all;

	if (r->key.size > 0 &&
	    mvcc_locate(store_mvcc(s), r->key, &(uint64_t){0}, &(struct rev){0}) != 0) {
		answer_refuse(out, -ENOENT, "%.*s: no such file or directory", (int)r->key.size,
			      (const char *)r->key.data);
		return;
	}
	struct overview *members = store_overview(s);
	size_t count = locks_list(store_locks(s), &all);
	for (size_t i = 0; i < count && out->text.size <= LIST_BYTES_MAX; i++) {
		if (all[i].lock.ino & MAPPING_CLAIM_BIT) /* An internal lock for shared mmap. */
			continue;
		if (all[i].lock.ino != row.lock.ino) /* Otherwise reuse the last path. */
			row.key.size = find_path(store_mvcc(s), all[i].lock.ino, r->key, key);
		row.lock = all[i].lock;
		if (r->key.size > 0 && row.key.size == 0)
			continue;
		row.waits = all[i].waits;
		row.expired = leases_expired(store_leases(s), row.lock.lease) != 0;
		snprintf(row.node, sizeof(row.node), "%s",
			 member_of_lease(members, row.lock.lease));
		users_name(uid_to_local(row.lock.uid), row.user);
		lock_row_encode(&out->text, &row);
	}
	free(all);
	free(members);
	if (out->text.size > LIST_BYTES_MAX)
		out->head.flags |= PROTOCOL_MORE;
}
