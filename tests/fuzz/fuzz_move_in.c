/* Fuzzes the reading of etcd's snapshots. The input is a mode byte, and a file with pages of 512
 * bytes. The checksums of its meta pages are mended. With an odd mode, the file is also moved in,
 * and a member must be able to open and to send the resulting store. */
#include "tests/fuzz/fuzz.h"

#include "store/apply/apply.h"
#include "ext/etcd/bolt/format.h"
#include "store/mvcc/dump.h"
#include "ext/etcd/import/move_in.h"

#include <unistd.h>

#define PAGE_BYTES 512u
#define STEPS_MAX 600u

static unsigned steps;

/* A file may ask for a million revisions without rows, which is too slow for the fuzzer. */
static bool count_step(const char *step, uint64_t done_bytes, uint64_t total_bytes)
{
	(void)done_bytes, (void)total_bytes;
	steps += strcmp(step, "restoring") == 0 ? STEPS_MAX / 3 : 0;
	return steps < STEPS_MAX;
}

static void write_mended(const char *path, const uint8_t *data, size_t size)
{
	const size_t meta_end = BOLT_HEADER_BYTES + BOLT_META_BYTES;
	uint8_t *copy = memcpy(malloc(size + 1), data, size);
	for (size_t at = 0; at <= PAGE_BYTES && at + meta_end <= size; at += PAGE_BYTES) {
		const uint64_t sum = bolt_meta_checksum(copy + at + BOLT_HEADER_BYTES);
		memcpy(copy + at + meta_end - sizeof(sum), &sum, sizeof(sum));
	}
	fuzz_write(path, copy, size);
	free(copy);
}

static void check_store(const struct restored *got, const struct move_in_summary *summary)
{
	const struct mvcc_config config = {
		.dir = fuzz_path("data/store"), .cluster_id = got->cluster_id, .no_sync = true};
	struct dump_position at = {0};
	struct writer chunk = {0};
	struct mvcc_commit commit;
	struct mvcc_dump *dump;
	struct apply *a;
	struct mvcc *m;
	int more;

	FUZZ_CHECK(mvcc_open(&config, &m, NULL) == 0 && apply_open(m, &a) == 0);
	FUZZ_CHECK(mvcc_revision(m) == summary->revision);
	FUZZ_CHECK(mvcc_compact_revision(m) == summary->compact_revision);
	for (uint64_t r = summary->revision; r > 1 && r >= summary->compact_revision; r--)
		FUZZ_CHECK(mvcc_commit_of(m, r, &commit) == 0);
	FUZZ_CHECK(mvcc_dump_open(m, &dump) == 0);
	while ((more = mvcc_dump_read(dump, &at, &chunk)) == 1)
		writer_clear(&chunk);
	FUZZ_CHECK(more == 0);
	writer_free(&chunk);
	mvcc_dump_close(dump);
	apply_close(a);
	mvcc_close(m);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const struct move_in request = {
		.file = fuzz_path("etcd.db"), .root = {"e", 1}, .progress = count_step};
	struct move_in_summary summary;
	struct restored got;
	struct error why;

	if (size == 0)
		return 0;
	steps = 0;
	write_mended(request.file, data + 1, size - 1);
	int error = move_in_inspect(&request, &summary, &why);
	if (!error && data[0] & 1 && !(error = move_in(&request, fuzz_path("data"), &got, &why))) {
		check_store(&got, &summary);
		fuzz_remove(fuzz_path("data"));
	}
	FUZZ_CHECK(!error || (why.text[0] && !strchr(why.text, '\n')));
	FUZZ_CHECK(access(fuzz_path("data"), F_OK) && access(fuzz_path("data.restoring"), F_OK));
	return 0;
}
