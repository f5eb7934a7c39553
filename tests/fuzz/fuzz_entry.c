/* Fuzzes the decoder of Raft configurations, and the parsers of user input:
 * cluster=, durations and sizes. */
#include "tests/fuzz/fuzz.h"

#include "base/duration.h"
#include "base/error.h"
#include "cmd/lib/cluster_option.h"
#include "cmd/lib/quantity.h"
#include "raft/raft.h"

static void configuration(struct span bytes)
{
	struct raft_members m;
	struct writer w = {0};

	if (raft_members_decode(bytes, &m) != 0)
		return;
	FUZZ_CHECK(m.voters_count + m.learners_count <= RAFT_MEMBERS_MAX &&
		   m.context_size <= RAFT_CONTEXT_BYTES_MAX);
	raft_members_encode(&w, &m);
	FUZZ_CHECK(w.size == bytes.size && memcmp(w.data, bytes.data, w.size) == 0);
	writer_free(&w);
}

static void typed(struct span bytes)
{
	static struct store_config c;
	char text[1024];
	struct error why = {0};
	int64_t ns;
	uint64_t size;

	snprintf(text, sizeof(text), "%.*s", (int)(bytes.size < 1000 ? bytes.size : 1000),
		 (const char *)bytes.data);
	FUZZ_CHECK(cluster_option_parse(text, &c, &why) == 0 || why.text[0]);
	FUZZ_CHECK(c.members_count <= STORE_MEMBERS_MAX);
	if (duration_parse(text, &ns) == 0)
		FUZZ_CHECK(ns >= 0);
	if (quantity_size(text, &size) == 0)
		FUZZ_CHECK(size <= INT64_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size < 2 || size > 1 << 16)
		return 0;
	struct span rest = {data + 1, size - 1};
	if (data[0] % 2)
		configuration(rest);
	else
		typed(rest);
	return 0;
}
