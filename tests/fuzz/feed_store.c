/* Implements feed_store.h by applying commands, as a member does. */
#include "tests/fuzz/feed_store.h"

#include "base/error.h"
#include "store/apply/apply.h"
#include "ext/mirror/tables/labels.h"
#include "tests/fuzz/fuzz.h"

#define HIDDEN FEED_STORE_HIDDEN
#define BIRTH 9u
#define TWO_BLOCKS 40000u
#define TWO_PAGES (FEED_PAGE_BYTES + 2 * MVCC_BLOCK_BYTES)

struct change {
	uint8_t type;
	const char *key;
	const char *key2;
	const char *word; /* The value consists of this word, repeated up to `size`. */
	size_t size;
};

static const struct change changes[] = {
	{COMMAND_PUT, "web/small", "", "one", 3},
	{COMMAND_PUT, "web/sub/blocks", "", "two", TWO_BLOCKS},
	{COMMAND_PUT, "tls/web/crt", "", "crt", 3},
	{COMMAND_PUT, "tls/" HIDDEN, "", HIDDEN, 6},
	{COMMAND_PUT, "web." HIDDEN, "", HIDDEN, TWO_BLOCKS},
	{COMMAND_PUT, HIDDEN "/file", "", HIDDEN, TWO_BLOCKS},
	{COMMAND_SETXATTR, "tls", "user." HIDDEN, HIDDEN, 6},
	{COMMAND_SYMLINK, "web/link", "small", "", 0},
	{COMMAND_SETXATTR, "web/small", "user.a", "attribute", MVCC_XATTRS_INLINE_MAX + 1},
	{COMMAND_LINK, "web/sub/blocks", "web/twin", "", 0},
	{COMMAND_RENAME, "web/sub", "web/moved", "", 0},
	{COMMAND_SETATTR, "web/twin", "", "", MVCC_INLINE_MAX + 1},
	{COMMAND_SETATTR, "web/twin", "", "", (size_t)3 * TWO_BLOCKS},
	{COMMAND_PUT, HIDDEN "/file", "", "three", TWO_BLOCKS / 2},
	{COMMAND_RENAME, HIDDEN "/file", "web/file", "", 0},
	{COMMAND_RENAME, "web/file", "tls/web" HIDDEN, "", 0},
	{COMMAND_PUT, "tls/web" HIDDEN, "", HIDDEN, TWO_BLOCKS},
	{COMMAND_RENAME, "tls", HIDDEN "/tls", "", 0},
	{COMMAND_PUT, "tls", "", HIDDEN, TWO_BLOCKS},
	{COMMAND_UNLINK, "web/link", "", "", 0},
	{COMMAND_PUT, "web/pages", "", "four", TWO_PAGES},
	{COMMAND_PUT, "z" HIDDEN, "", HIDDEN, 6},
};

static struct span text(const char *s)
{
	return (struct span){s, strlen(s)};
}

static void apply_change(struct mvcc *m, struct apply *a, const struct change *change)
{
	static char value[TWO_PAGES];
	const uint64_t index = mvcc_applied(m) + 1;
	struct command c = {.type = change->type,
			    .id = {.origin = 1, .epoch = 1, .sequence = index, .low_water = 1},
			    .time_ns = (int64_t)index,
			    .key = text(change->key),
			    .key2 = text(change->key2),
			    .value = {value, change->word[0] ? change->size : 0},
			    .mode = 0644,
			    .set.mask = change->type == COMMAND_SETATTR ? SET_SIZE : 0,
			    .set.size = change->size,
			    .write.truncate_to = COMMAND_NO_TRUNCATE};
	struct apply_outcome outcome;
	struct writer w = {0};

	for (size_t i = 0; i < c.value.size; i++)
		value[i] = change->word[i % strlen(change->word)];
	if (c.type == COMMAND_LINK) {
		FUZZ_CHECK(mvcc_locate(m, c.key, &c.ino, &(struct rev){0}) == 0);
		c.key = c.key2;
	}
	command_encode(&w, &c);
	apply_entry(a, index, 1, (struct span){w.data, w.size}, &outcome);
	FUZZ_CHECK(outcome.result.error == 0 && outcome.result.changed);
	writer_free(&w);
}

struct mvcc *feed_store_open(void)
{
	const struct mvcc_config config = {.dir = fuzz_path("member"),
					   .cluster_id = 7,
					   .map_bytes = 64u << 20,
					   .no_sync = true};
	struct labels labels = {.birth = BIRTH};
	struct apply *a;
	struct mvcc *m;
	struct error why;

	fuzz_remove(config.dir);
	FUZZ_CHECK(mvcc_open(&config, &m, &why) == 0 && apply_open(m, &a) == 0);
	for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++)
		apply_change(m, a, &changes[i]);
	apply_close(a);
	labels_revoke(&labels, HIDDEN, 1);
	mvcc_begin(m, mvcc_applied(m) + 1, 1);
	labels_store(m, &labels);
	mvcc_compact(m, FEED_STORE_FIRST);
	mvcc_end(m, 0);
	FUZZ_CHECK(mvcc_flush(m) == 0);
	labels_done(&labels);
	return m;
}

struct mirror_paths feed_store_paths(void)
{
	struct mirror_paths paths = {0};

	FUZZ_CHECK(paths_add(&paths, text("web")) == 0 && paths_add(&paths, text("tls/web")) == 0);
	return paths;
}

struct feed_position feed_store_position(struct mvcc *m, uint64_t revision)
{
	struct mvcc_commit commit;

	FUZZ_CHECK(mvcc_commit_of(m, revision, &commit) == 0);
	return (struct feed_position){mvcc_cluster_id(m), BIRTH, revision, commit.time_ns};
}
