/* liveness.c: records when each member was last heard from, and writes the text of @members. */
#include "store/health/liveness.h"

#include <inttypes.h>
#include <stdio.h>

static int64_t last_ns(const struct liveness_table *h, uint64_t id, int64_t otherwise_ns)
{
	for (uint32_t i = 0; i < h->count; i++)
		if (h->of[i].id == id)
			return h->of[i].at_ns;
	return otherwise_ns;
}

void liveness_set_members(struct liveness_table *h, const struct members *m, uint64_t self,
			  int64_t now_ns)
{
	struct liveness_table next = {.count = 0};

	for (uint32_t i = 0; i < m->count; i++) {
		uint64_t id = m->table[i].id;
		if (id == self || !members_find(m, id))
			continue;
		next.of[next.count].id = id;
		next.of[next.count].ever = liveness_ever_heard(h, id);
		next.of[next.count++].at_ns = last_ns(h, id, now_ns);
	}
	*h = next;
}

void liveness_record(struct liveness_table *h, uint64_t id, int64_t now_ns)
{
	for (uint32_t i = 0; i < h->count; i++) {
		if (h->of[i].id != id)
			continue;
		h->of[i].at_ns = now_ns;
		h->of[i].ever = true;
	}
}

bool liveness_ever_heard(const struct liveness_table *h, uint64_t id)
{
	for (uint32_t i = 0; i < h->count; i++)
		if (h->of[i].id == id)
			return h->of[i].ever;
	return false;
}

int64_t liveness_ago_ns(const struct liveness_table *h, uint64_t id, int64_t now_ns)
{
	int64_t ago_ns = now_ns - last_ns(h, id, now_ns);
	return ago_ns > 0 ? ago_ns : 0;
}

void liveness_silent(const struct liveness_table *h, const struct members *m, int64_t now_ns,
		     char *out, size_t size)
{
	size_t at = 0;

	snprintf(out, size, "none");
	for (uint32_t i = 0; i < m->count && at < size; i++)
		if (liveness_ago_ns(h, m->table[i].id, now_ns) >= LIVENESS_SILENT_NS)
			at += (size_t)snprintf(out + at, size - at, "%s%s", at > 0 ? " " : "",
					       m->table[i].who.name);
}

void liveness_members_text(const struct members *m, const struct raft_status *status,
			   const struct liveness_table *heard, int64_t now_ns, struct writer *out)
{
	struct members sorted = *m;
	char text[300];

	members_sort(&sorted);
	for (uint32_t i = 0; i < sorted.count; i++) {
		const struct member *one = &sorted.table[i];
		const struct raft_progress *p = members_progress(status, one->id);
		if (!raft_members_has(&m->raft, one->id))
			continue;
		int size = snprintf(text, sizeof(text), "%016" PRIx64 " %s %s %s %" PRId64, one->id,
				    one->who.name, one->who.address[0] ? one->who.address : "-",
				    members_is_voter(m, one->id) ? "voter" : "learner",
				    liveness_ago_ns(heard, one->id, now_ns) / 1000000000);
		writer_raw(out, text, (size_t)size);
		if (p && status->role == RAFT_LEADER) {
			size = snprintf(text, sizeof(text), " %" PRIu64, p->match);
			writer_raw(out, text, (size_t)size);
		}
		writer_u8(out, '\n');
	}
}
