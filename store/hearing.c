#include "store/hearing.h"

#include <stdio.h>

static int64_t last_ns(const struct hearing *h, uint64_t id, int64_t otherwise_ns)
{
	for (uint32_t i = 0; i < h->count; i++)
		if (h->of[i].id == id)
			return h->of[i].at_ns;
	return otherwise_ns;
}

void hearing_keep(struct hearing *h, const struct members *m, uint64_t self, int64_t now_ns)
{
	struct hearing next = {.count = 0};

	for (uint32_t i = 0; i < m->count; i++) {
		uint64_t id = m->table[i].id;
		if (id == self || !members_find(m, id))
			continue;
		next.of[next.count].id = id;
		next.of[next.count].ever = hearing_ever(h, id);
		next.of[next.count++].at_ns = last_ns(h, id, now_ns);
	}
	*h = next;
}

void hearing_note(struct hearing *h, uint64_t id, int64_t now_ns)
{
	for (uint32_t i = 0; i < h->count; i++) {
		if (h->of[i].id != id)
			continue;
		h->of[i].at_ns = now_ns;
		h->of[i].ever = true;
	}
}

bool hearing_ever(const struct hearing *h, uint64_t id)
{
	for (uint32_t i = 0; i < h->count; i++)
		if (h->of[i].id == id)
			return h->of[i].ever;
	return false;
}

int64_t hearing_ago_ns(const struct hearing *h, uint64_t id, int64_t now_ns)
{
	int64_t ago_ns = now_ns - last_ns(h, id, now_ns);
	return ago_ns > 0 ? ago_ns : 0;
}

void hearing_silent(const struct hearing *h, const struct members *m, int64_t now_ns, char *out, size_t size)
{
	size_t at = 0;

	snprintf(out, size, "none");
	for (uint32_t i = 0; i < m->count && at < size; i++)
		if (hearing_ago_ns(h, m->table[i].id, now_ns) >= HEARING_SILENT_NS)
			at += (size_t)snprintf(out + at, size - at, "%s%s", at > 0 ? " " : "", m->table[i].who.name);
}
