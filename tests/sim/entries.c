/* Implements entries.h. A file's content is the id of its lease, or 0 for a plain file, and a
 * number that each write raises. */
#include "tests/sim/entries.h"

#include "tests/sim/clients.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The ids start here, apart from the leases of the other workloads. */
#define FIRST_ID UINT64_C(0x7d000000)
#define FILLER_BYTES 65536u

struct content {
	uint64_t lease, number;
};

static const char *const names[] = {"entry0", "entry1"};
static uint64_t ids, fillers;

void entries_begin(void)
{
	ids = fillers = 0;
}

static int submit(struct machine *m, struct command c, struct command_result *result)
{
	c.uid = ENTRIES_UID;
	c.mode = 0644;
	c.write.truncate_to = COMMAND_NO_TRUNCATE;
	return clients_submit(m, &c, result, NULL);
}

/* Reads a name at a revision. Returns -ENOENT, or another error if that is unknown by now. */
static int look(struct machine *m, const char *name, uint64_t revision, struct content *out)
{
	struct record r;
	const int error = mvcc_get(store_mvcc(m->store), span_of_string(name), revision, &r);

	if (error)
		return error;
	memcpy(out, r.data.data, sizeof(*out));
	if (r.lease != out->lease)
		violated("machine %u has %s under lease %llx, with the content of lease %llx",
			 m->number, name, (unsigned long long)r.lease,
			 (unsigned long long)out->lease);
	record_done(&r);
	return 0;
}

/* The lease's holder has made a revision, so the name was free or its own before. */
static void check_was_own(struct machine *m, const char *name, const struct command_result *result,
			  uint64_t lease)
{
	struct content before;

	if (result->changed && look(m, name, result->revision - 1, &before) == 0 &&
	    before.lease != lease)
		violated("revision %llu has replaced or deleted another's %s",
			 (unsigned long long)result->revision, name);
}

/* Writes the file. With `restores`, the name must be free, as for a mount's thread. */
static void write_entry(struct machine *m, const char *name, struct content content, bool restores)
{
	struct command_result result;
	struct content after = {0};
	const int error = submit(m,
				 (struct command){.type = COMMAND_LEASED_FILE,
						  .key = span_of_string(name),
						  .value = {&content, sizeof(content)},
						  .checks.conditional = restores,
						  .lease = {.id = content.lease, .ttl_s = 1}},
				 &result);

	if (error == -EEXIST)
		happened(HAPPENED_entry_taken, m->number, content.lease, 0);
	if (error == -ENOSPC)
		happened(HAPPENED_entry_no_space, m->number, content.lease, 0);
	if (error || m->stopping)
		return;
	happened(restores ? HAPPENED_entry_restored : HAPPENED_entry_written, m->number,
		 content.lease, result.revision);
	check_was_own(m, name, &result, content.lease);
	const int found = look(m, name, result.revision, &after);
	if ((found == 0 || found == -ENOENT) && memcmp(&after, &content, sizeof(after)) != 0)
		violated("revision %llu lacks the entry %s that machine %u has written",
			 (unsigned long long)result.revision, name, m->number);
}

/* Some pauses outlast the TTL. Half of the holders end without revoking, like a dead machine. */
static void hold(struct machine *m, const char *name)
{
	struct content content = {.lease = FIRST_ID + ++ids};
	struct command_result result;
	struct command c = {.type = COMMAND_LEASE_KEEPALIVE, .lease.id = content.lease};

	for (int steps = 0; steps < 2 && !m->stopping; steps++) {
		content.number++;
		write_entry(m, name, content, steps > 0 && one_in(2));
		fiber_sleep(draw_between(0, one_in(4) ? 1200 : 200) * MS);
		if (!m->stopping && one_in(2))
			submit(m, c, &result);
	}
	c.type = COMMAND_LEASE_REVOKE;
	if (m->stopping || one_in(2) || submit(m, c, &result) != 0 || m->stopping)
		return;
	check_was_own(m, name, &result, content.lease);
	struct content after;
	if (look(m, name, result.revision, &after) == 0 && after.lease == content.lease)
		violated("%s has outlived the revocation of its lease", name);
}

/* Adds smaller and smaller files, until the user's share has no space even for an empty one. */
static void fill(struct machine *m)
{
	struct command_result result;
	void *bytes = calloc(1, FILLER_BYTES);
	char name[32];
	int error = 0;

	for (size_t size = FILLER_BYTES;
	     size > 0 && !m->stopping && (!error || error == -ENOSPC);) {
		snprintf(name, sizeof(name), "filler%llu", (unsigned long long)fillers);
		error = submit(m,
			       (struct command){.type = COMMAND_PUT,
						.key = span_of_string(name),
						.value = {bytes, size}},
			       &result);
		fillers += error == 0;
		size /= error ? 16 : 1;
	}
	free(bytes);
}

void entries_act(struct machine *m)
{
	const char *name = names[draw_below(2)];
	const struct content plain = {0};
	struct command_result result;
	const uint64_t what = draw_below(10);

	if (what < 6)
		hold(m, name);
	else if (what < 7)
		submit(m,
		       (struct command){.type = COMMAND_PUT,
					.key = span_of_string(name),
					.value = {&plain, sizeof(plain)}},
		       &result);
	else if (what < 9 || !machine_settings.quota)
		submit(m, (struct command){.type = COMMAND_UNLINK, .key = span_of_string(name)},
		       &result);
	else
		fill(m);
}

void entries_check_gone(struct machine *m)
{
	struct content content;

	for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
		if (look(m, names[i], MVCC_NEWEST, &content) == 0 && content.lease)
			violated("machine %u still has %s, long after its TTL", m->number,
				 names[i]);
}
