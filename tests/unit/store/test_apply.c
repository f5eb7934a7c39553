/* Tests what apply guarantees for every command: it runs once, and has the same result on every
 * node and across restarts.
 *
 * A command's id is its node (origin), the boot of that node (epoch), and a sequence number.
 * `low_water` says that the node has finished all commands with lower numbers.
 *
 * A `struct world` is a new store (w->m) with the state machine that applies commands to it. APPLY
 * applies a command with these fields as the user w->uid, at first root, and returns its error.
 * last_outcome has the result of the last command. restart_store closes and reopens the store. */
#include "tests/lib/features.h"
#include "tests/unit/fixtures/apply_store.h"
#include "tests/lib/shorthand.h"

#include <stdint.h>

enum { NODE_A = 1, NODE_B = 2, NODE_C = 5 };
enum { FIRST_BOOT = 1, SECOND_BOOT = 2 };

/* Applies an append with this command id. Returns true unless it was dropped as a duplicate. */
static bool try_append(struct world *w, uint64_t origin, uint64_t epoch, uint64_t sequence,
		       uint64_t low_water)
{
	struct writer bytes = {0};
	const struct command_range range = {0, text("x")};
	struct command c = {.type = COMMAND_WRITE,
			    .key = text("log"),
			    .mode = 0644,
			    .write.truncate_to = COMMAND_NO_TRUNCATE};
	c.id = (struct command_id){origin, epoch, sequence, low_water};
	c.write.flags = WRITE_CREATE | WRITE_APPEND;
	c.write.ranges = &range;
	c.write.ranges_count = 1;
	command_encode(&bytes, &c);
	apply_bytes(w, (struct span){bytes.data, bytes.size});
	writer_free(&bytes);
	assert_int_equal(w->last_outcome.id.origin, origin);
	assert_int_equal(w->last_outcome.id.sequence, sequence);
	return w->last_outcome.fresh;
}

/* The duplicate still advances the applied index. The same number from another node is no
 * duplicate. */
static void duplicate_command_is_applied_once(void **state)
{
	struct world *w = *state;
	assert_true(try_append(w, NODE_A, FIRST_BOOT, /*sequence=*/1, /*low_water=*/1));
	assert_false(try_append(w, NODE_A, FIRST_BOOT, /*sequence=*/1, /*low_water=*/1));
	assert_int_equal(mvcc_applied(w->m), w->index);
	assert_true(try_append(w, NODE_B, FIRST_BOOT, /*sequence=*/1, /*low_water=*/1));
	assert_content(w, "log", "xx");
}

/* Only the odd numbers are used before the restart, so only the even ones are new after it. */
static void duplicates_are_detected_after_a_restart(void **state)
{
	struct world *w = *state;
	for (uint64_t sequence = 1; sequence <= 200; sequence += 2)
		assert_true(try_append(w, NODE_A, FIRST_BOOT, sequence, /*low_water=*/1));
	restart_store(w);
	for (uint64_t sequence = 1; sequence <= 200; sequence++)
		assert_int_equal(try_append(w, NODE_A, FIRST_BOOT, sequence, /*low_water=*/1),
				 sequence % 2 == 0);
	restart_store(w);
	assert_int_equal(mvcc_applied(w->m), w->index);
	assert_false(try_append(w, NODE_A, FIRST_BOOT, /*sequence=*/200, /*low_water=*/1));
	assert_int_equal(record_of(w, "log").size, 200);
}

static void a_command_of_an_older_boot_is_not_applied(void **state)
{
	struct world *w = *state;
	assert_true(try_append(w, NODE_A, FIRST_BOOT, /*sequence=*/1, /*low_water=*/1));
	assert_true(try_append(w, NODE_A, SECOND_BOOT, /*sequence=*/1, /*low_water=*/1));
	assert_false(try_append(w, NODE_A, FIRST_BOOT, /*sequence=*/2, /*low_water=*/1));
	restart_store(w);
	assert_false(try_append(w, NODE_A, FIRST_BOOT, /*sequence=*/3, /*low_water=*/1));
	assert_false(try_append(w, NODE_A, SECOND_BOOT, /*sequence=*/1, /*low_water=*/1));
	assert_content(w, "log", "xx");
}

/* The duplicate would succeed, because the directory exists by then. */
static void failed_command_is_not_retried_by_its_duplicate(void **state)
{
	struct world *w = *state;
	struct command c = {.type = COMMAND_RMDIR, .key = text("d"), .id = {9, 1, 1, 1}};
	struct writer bytes = {0};
	command_encode(&bytes, &c);
	apply_bytes(w, (struct span){bytes.data, bytes.size});
	assert_int_equal(w->last_outcome.result.error, -ENOENT);
	make_dir(w, "d");
	apply_bytes(w, (struct span){bytes.data, bytes.size});
	assert_false(w->last_outcome.fresh);
	assert_true(key_exists(w, "d"));
	writer_free(&bytes);
}

static void empty_or_malformed_entry_only_advances_the_applied_index(void **state)
{
	struct world *w = *state;
	put_file(w, "f", "x");
	uint64_t before = mvcc_revision(w->m);
	apply_bytes(w, (struct span){NULL, 0});
	assert_int_equal(w->last_outcome.type, 0);
	assert_int_equal(w->last_outcome.result.error, 0);
	assert_int_equal(mvcc_applied(w->m), w->index);
	apply_bytes(w, text("no command at all"));
	assert_int_equal(w->last_outcome.type, 0);
	assert_int_equal(w->last_outcome.result.error, -EBADMSG);
	assert_int_equal(mvcc_applied(w->m), w->index);
	assert_int_equal(mvcc_revision(w->m), before);
	assert_int_equal(w->last_outcome.result.revision, before);
}

/* Corrupts each page of the closed store's file that has a run of 64 `mark` bytes. Returns the
 * number of such pages. */
static int corrupt_pages_with(struct world *w, char mark)
{
	char path[512];
	char pattern[64];
	char page[4096];
	int spoiled = 0;
	memset(pattern, mark, sizeof(pattern));
	snprintf(path, sizeof(path), "%s/data.mdb", w->dir);
	FILE *f = fopen(path, "r+");
	assert_non_null(f);
	for (long at = 0; fread(page, sizeof(page), 1, f) == 1; at += (long)sizeof(page)) {
		char *found = memmem(page, sizeof(page), pattern, sizeof(pattern));
		if (found) {
			assert_int_equal(fseek(f, at + (found - page), SEEK_SET), 0);
			fputc('!', f);
			fseek(f, at + (long)sizeof(page), SEEK_SET);
			spoiled++;
		}
	}
	fclose(f);
	return spoiled;
}

/* The file is large enough to be stored in blocks. After the failed write, even a command that
 * reads no block is refused, because skipping an entry would make this node diverge. */
static void corrupt_block_stops_apply_at_the_command_that_reads_it(void **state)
{
	struct world *w = *state;
	char *big = malloc(40001);
	memset(big, 'Q', 40000);
	big[40000] = 0;
	put_file(w, "f", big);
	free(big);
	apply_close(w->a);
	mvcc_close(w->m);
	assert_true(corrupt_pages_with(w, 'Q') > 0);
	world_open(w);
	uint64_t applied = mvcc_applied(w->m);
	assert_true(try_append(w, NODE_C, FIRST_BOOT, /*sequence=*/2, /*low_water=*/2));
	assert_false(w->last_outcome.stopped);
	const struct command_range range = {5, text("x")};
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .key = text("f"), .write.ranges = &range,
			       .write.ranges_count = 1, .time_ns = 1),
			 -EIO);
	assert_true(w->last_outcome.stopped);
	assert_int_equal(mvcc_applied(w->m), applied + 1);
	assert_true(try_append(w, NODE_C, FIRST_BOOT, /*sequence=*/9, /*low_water=*/9));
	assert_true(w->last_outcome.stopped);
	assert_int_equal(w->last_outcome.result.error, -EIO);
	assert_int_equal(mvcc_applied(w->m), applied + 1);
}

/* --- random commands --- */

struct rng {
	uint32_t random;
	char value[9000];
};

static uint32_t random_below(struct rng *d, uint32_t sides)
{
	d->random = d->random * 1664525u + 1013904223u;
	return (d->random >> 8) % sides;
}

/* Returns a random path of one to three one-letter names, in `buffer`. */
static struct span some_key(struct rng *d, char *buffer)
{
	int size = 0;
	for (uint32_t depth = 1 + random_below(d, 3); depth > 0; depth--)
		size += snprintf(buffer + size, 3, "%s%c", size ? "/" : "",
				 (int)('a' + random_below(d, 4)));
	return (struct span){buffer, (size_t)size};
}

static void fill_write(struct rng *d, struct command *c, struct command_range *range)
{
	memset(d->value, (int)('a' + random_below(d, 26)), sizeof(d->value));
	*range = (struct command_range){
		random_below(d, 2) ? random_below(d, 70000) : random_below(d, 50),
		{d->value,
		 random_below(d, 2) ? random_below(d, 20) : random_below(d, sizeof(d->value))}};
	c->write.flags = random_below(d, 8); /* Any mix of create, exclusive and append. */
	c->write.truncate_to = random_below(d, 3) ? COMMAND_NO_TRUNCATE : random_below(d, 40000);
	c->write.extend_to = random_below(d, 5) ? 0 : random_below(d, 80000);
	c->write.ranges = range;
	c->write.ranges_count = random_below(d, 4) ? 1 : 0;
}

/* Encodes a random command. Some commands name their file by inode number. Most use a few keys, so
 * they collide. */
static void encode_random_command(struct rng *d, uint64_t sequence, struct writer *out)
{
	char keys[2][16];
	struct command_range range;
	struct command c = {.type = (uint8_t)(1 + random_below(d, COMMAND_DELETE + 3)),
			    .write.truncate_to = COMMAND_NO_TRUNCATE};
	if (c.type == COMMAND_DELETE + 1)
		c.type = COMMAND_KV;
	else if (c.type > COMMAND_DELETE)
		c.type = COMMAND_LINK;
	struct writer pairs = {0}, txn = {0};
	c.id = (struct command_id){1 + random_below(d, 3), 1, sequence,
				   sequence > 3 ? sequence - 3 : 1};
	c.time_ns = (int64_t)random_below(d, 1000) * SECOND;
	c.uid = random_below(d, 2) * 1000;
	c.mode = random_below(d, 07777);
	c.key = some_key(d, keys[0]);
	c.key2 = some_key(d, keys[1]);
	c.ino = random_below(d, 5) && c.type != COMMAND_LINK ? 0 : 1 + random_below(d, 60);
	c.set.mask = random_below(d, 256);
	c.set.size = random_below(d, 70000);
	c.rename.flags = random_below(d, 4) ? 0 : random_below(d, 3);
	c.delete.recursive = random_below(d, 4) == 0;
	fill_write(d, &c, &range);
	c.value = (struct span){d->value, random_below(d, 6000)};
	if (c.type == COMMAND_PUT)
		c.write.flags = 0;
	if (c.type == COMMAND_STAGE)
		c.stage.id = sequence + random_below(d, 2);
	if (c.type == COMMAND_KV) {
		writer_bytes(&pairs, c.key.data, c.key.size);
		writer_bytes(&pairs, d->value, 5);
		writer_bytes(&pairs, c.key2.data, c.key2.size);
		writer_bytes(&pairs, d->value, 5000);
		txn = txn_of_pairs(&pairs);
		c.key = (struct span){0};
		c.value = (struct span){txn.data, txn.size};
	}
	command_encode(out, &c);
	writer_free(&pairs);
	writer_free(&txn);
}

struct dump {
	struct world *w;
	struct writer text;
};

static int dump_record(void *ctx, const struct record *r)
{
	struct dump *d = ctx;
	uint8_t bytes[4096];
	ssize_t got = 0;
	writer_bytes(&d->text, r->key.data, r->key.size);
	const uint64_t numbers[] = {r->modified.main,
				    r->modified.sub,
				    r->created.main,
				    r->created.sub,
				    r->version,
				    r->flags,
				    r->ino,
				    r->mode,
				    r->uid,
				    r->gid,
				    r->nlink,
				    r->rdev,
				    r->rewritten,
				    r->size,
				    r->stored.main,
				    (uint64_t)r->atime_ns,
				    (uint64_t)r->mtime_ns,
				    (uint64_t)r->ctime_ns,
				    r->stored.sub};
	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
		writer_u64(&d->text, numbers[i]);
	writer_bytes(&d->text, r->xattrs.data, r->xattrs.size);
	if (!S_ISREG(r->mode)) {
		writer_bytes(&d->text, r->data.data, r->data.size);
		return 0;
	}
	for (uint64_t at = 0; (got = mvcc_read(d->w->m, r, at, bytes, sizeof(bytes))) > 0;
	     at += (uint64_t)got)
		writer_raw(&d->text, bytes, (size_t)got);
	assert_int_equal(got, 0);
	return 0;
}

static int dump_meta(void *ctx, struct span name, struct span value)
{
	struct writer *sum = ctx;
	uint8_t *total = sum->data; /* A sum does not depend on the order. */
	for (size_t i = 0; i < value.size; i++)
		total[i % 64] =
			(uint8_t)(total[i % 64] +
				  ((const uint8_t *)value.data)[i] *
					  (((const uint8_t *)name.data)[name.size - 1] + 1));
	return 0;
}

/* Dumps all visible state: every key at the current revision and at some older ones, and the named
 * metadata. */
static struct writer dump_of(struct world *w)
{
	struct dump d = {.w = w};
	struct writer sum = {0};
	uint64_t last = mvcc_revision(w->m);
	for (uint64_t revision = last; revision >= 1 && revision <= last; revision -= 40) {
		struct record root = {0};
		assert_int_equal(mvcc_get(w->m, text(""), revision, &root), 0);
		dump_record(&d, &root);
		record_done(&root);
		assert_int_equal(mvcc_range(w->m, text(""), text(""), revision, /*limit=*/0,
					    dump_record, &d),
				 0);
	}
	memset(writer_reserve(&sum, 64), 0, 64);
	assert_int_equal(mvcc_each_meta(w->m, dump_meta, &sum), 0);
	writer_raw(&d.text, sum.data, sum.size);
	writer_free(&sum);
	return d.text;
}

static void assert_same_dump(struct world *a, struct world *b)
{
	struct writer x = dump_of(a);
	struct writer y = dump_of(b);
	assert_int_equal(mvcc_revision(a->m), mvcc_revision(b->m));
	assert_int_equal(mvcc_last_time(a->m), mvcc_last_time(b->m));
	assert_int_equal(x.size, y.size);
	assert_memory_equal(x.data, y.data, x.size);
	writer_free(&x);
	writer_free(&y);
}

/* Checks that all hard links of the file in `r` have the same record. Returns the number of
 * links. */
static uint32_t check_names(struct world *w, const struct record *r)
{
	struct mvcc_list names;
	char first[MVCC_KEY_MAX];
	bool listed = false;
	assert_int_equal(mvcc_names_of(w->m, r->ino, &names), 0);
	assert_int_equal(mvcc_key_of(w->m, r->ino, first), (int)strlen(names.names[0].name));
	for (size_t i = 0; i < names.count; i++) {
		struct record one;
		assert_int_equal(mvcc_get(w->m, text(names.names[i].name), LATEST_REVISION, &one),
				 0);
		assert_int_equal(one.ino, r->ino);
		assert_int_equal(one.modified.main, r->modified.main);
		assert_int_equal(one.mode, r->mode);
		assert_int_equal(one.size, r->size);
		assert_int_equal(one.ctime_ns, r->ctime_ns);
		assert_int_equal(one.nlink, r->nlink);
		assert_int_equal(one.data.size, r->data.size);
		assert_memory_equal(one.data.data, r->data.data, r->data.size);
		assert_int_equal(one.xattrs.size, r->xattrs.size);
		listed |= one.key.size == r->key.size &&
			  memcmp(one.key.data, r->key.data, r->key.size) == 0;
		record_done(&one);
	}
	assert_true(listed);
	uint32_t count = (uint32_t)names.count;
	mvcc_list_done(&names);
	return count;
}

/* Checks that a key has a live parent directory, and that a directory counts its subdirectories.
 * Also checks that the inode number maps back to its keys. */
static int check_record(void *ctx, const struct record *r)
{
	struct world *w = ctx;
	const char *key = r->key.data;
	const char *slash = r->key.size ? memrchr(key, '/', r->key.size) : NULL;
	struct record parent = {0};
	struct mvcc_list list;
	uint32_t names = check_names(w, r);
	assert_int_equal(mvcc_get(w->m, (struct span){key, slash ? (size_t)(slash - key) : 0},
				  LATEST_REVISION, &parent),
			 0);
	assert_true(S_ISDIR(parent.mode));
	record_done(&parent);
	if (!S_ISDIR(r->mode)) {
		assert_int_equal(r->nlink, names);
		return 0;
	}
	assert_int_equal(names, 1);
	uint32_t links = 2;
	assert_int_equal(mvcc_list(w->m, r->key, LATEST_REVISION, &list), 0);
	for (size_t i = 0; i < list.count; i++)
		links += S_ISDIR(list.names[i].mode) ? 1 : 0;
	mvcc_list_done(&list);
	assert_int_equal(r->nlink, links);
	return 0;
}

static void assert_tree_consistent(struct world *w)
{
	struct record root = {0};
	assert_int_equal(mvcc_get(w->m, text(""), LATEST_REVISION, &root), 0);
	check_record(w, &root);
	record_done(&root);
	assert_int_equal(
		mvcc_range(w->m, text(""), text(""), LATEST_REVISION, /*limit=*/0, check_record, w),
		0);
}

/* Two stores get the same commands, and one of them is restarted now and then. At least an eighth
 * of the commands must succeed, or the comparison would prove little. */
static void random_commands_are_deterministic_across_restarts(void **state)
{
	enum { COMMANDS = 1500 };
	struct world *steady = *state;
	struct world restarted;
	struct rng rng = {.random = 11};
	struct writer bytes = {0};
	uint64_t done = 0;
	world_make(&restarted);
	for (uint64_t i = 1; i <= COMMANDS; i++) {
		writer_clear(&bytes);
		encode_random_command(&rng, i, &bytes);
		apply_bytes(steady, (struct span){bytes.data, bytes.size});
		apply_bytes(&restarted, (struct span){bytes.data, bytes.size});
		assert_int_equal(steady->last_outcome.result.error,
				 restarted.last_outcome.result.error);
		assert_int_equal(steady->last_outcome.fresh, restarted.last_outcome.fresh);
		assert_int_equal(steady->last_outcome.result.revision,
				 restarted.last_outcome.result.revision);
		assert_int_equal(steady->last_outcome.result.attr.ino,
				 restarted.last_outcome.result.attr.ino);
		done += steady->last_outcome.fresh && steady->last_outcome.type != 0 &&
			steady->last_outcome.result.error == 0;
		if (i % 211 == 0)
			restart_store(&restarted);
		if (i % 50 == 0)
			assert_tree_consistent(&restarted);
	}
	assert_in_range(done, COMMANDS / 8, COMMANDS);
	assert_same_dump(steady, &restarted);
	restart_store(steady);
	assert_same_dump(steady, &restarted);
	world_end(&restarted);
	writer_free(&bytes);
}

/* --- time --- */

/* Puts a key with a command that is dated `time_ns`. Returns the time that the revision gets. */
static int64_t put_at(struct world *w, int64_t time_ns)
{
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text("k"), .value = text("v"),
			       .time_ns = time_ns),
			 0);
	return mvcc_last_time(w->m);
}

static void revision_times_increase_even_if_clocks_go_back(void **state)
{
	struct world *w = *state;
	uint64_t first = mvcc_revision(w->m) + 1, rev;
	assert_int_equal(put_at(w, /*time_ns=*/1000 * SECOND), 1000 * SECOND);
	/* A new leader's clock is behind, and then a clock briefly jumps ahead. A failed command
	 * does not advance the time. */
	assert_int_equal(put_at(w, /*time_ns=*/10 * SECOND), 1000 * SECOND + 1);
	assert_int_equal(put_at(w, /*time_ns=*/1000 * SECOND), 1000 * SECOND + 2);
	assert_int_equal(put_at(w, /*time_ns=*/5000 * SECOND), 5000 * SECOND);
	assert_int_equal(
		APPLY(w, .type = COMMAND_RMDIR, .key = text("k"), .time_ns = 9000 * SECOND),
		-ENOTDIR);
	assert_int_equal(put_at(w, /*time_ns=*/1001 * SECOND), 5000 * SECOND + 1);
	restart_store(w);
	assert_int_equal(put_at(w, /*time_ns=*/1002 * SECOND), 5000 * SECOND + 2);
	/* Each revision is found by its own timestamp. */
	const int64_t times[] = {1000 * SECOND, 1000 * SECOND + 1, 1000 * SECOND + 2,
				 5000 * SECOND, 5000 * SECOND + 1, 5000 * SECOND + 2};
	for (uint64_t i = 0; i < sizeof(times) / sizeof(*times); i++) {
		assert_int_equal(mvcc_revision_at(w->m, times[i], &rev), 0);
		assert_int_equal(rev, first + i);
	}
	assert_int_equal(mvcc_revision_at(w->m, 4999 * SECOND, &rev), 0);
	assert_int_equal(rev, first + 2);
}

/* Puts a key. The issuer's clock shows `clock_s`, and the revision is dated `time_s`. */
static struct record put_dated(struct world *w, const char *key, int64_t clock_s, int64_t time_s)
{
	assert_int_equal(APPLY(w, .type = COMMAND_PUT, .key = text(key), .value = text("v"),
			       .clock_ns = clock_s * SECOND, .time_ns = time_s * SECOND),
			 0);
	return record_of(w, key);
}

static void fast_clock_affects_only_the_times_of_files_it_writes(void **state)
{
	struct world *w = *state;
	assert_int_equal(put_dated(w, "by-wrong", /*clock_s=*/9000, /*time_s=*/1000).mtime_ns,
			 9000 * SECOND);
	assert_int_equal(mvcc_last_time(w->m), 1000 * SECOND);
	/* Files get the issuer's time even if a majority's clocks were once ahead. Revision times
	 * must continue from that high value. */
	assert_int_equal(put_dated(w, "by-all", /*clock_s=*/9000, /*time_s=*/9000).mtime_ns,
			 9000 * SECOND);
	assert_int_equal(put_dated(w, "later", /*clock_s=*/1001, /*time_s=*/1001).mtime_ns,
			 1001 * SECOND);
	assert_int_equal(mvcc_last_time(w->m), 9000 * SECOND + 1);
	/* The next change gives the file and its directory correct times again. */
	assert_int_equal(put_dated(w, "by-wrong", /*clock_s=*/1002, /*time_s=*/1002).ctime_ns,
			 1002 * SECOND);
	assert_int_equal(
		APPLY(w, .type = COMMAND_UNLINK, .key = text("later"), .clock_ns = 1003 * SECOND),
		0);
	assert_int_equal(record_of(w, "").mtime_ns, 1003 * SECOND);
	assert_int_equal(APPLY(w, .type = COMMAND_RENAME, .key = text("by-all"), .key2 = text("b"),
			       .clock_ns = 1004 * SECOND),
			 0);
	assert_int_equal(record_of(w, "b").ctime_ns, 1004 * SECOND);
	assert_int_equal(APPLY(w, .type = COMMAND_SETATTR, .key = text("b"),
			       .set.mask = SET_MTIME_NOW, .clock_ns = 1005 * SECOND),
			 0);
	assert_int_equal(record_of(w, "b").mtime_ns, 1005 * SECOND);
}

/* If the mtime stood still, tools that compare times would miss the change. So it advances by one
 * nanosecond. */
static void write_advances_mtime_even_if_the_clock_is_slightly_behind(void **state)
{
	struct world *w = *state;
	int64_t before = put_dated(w, "f", /*clock_s=*/1000, /*time_s=*/1000).mtime_ns;
	const struct command_range range = {.data = text("x")};
	assert_int_equal(APPLY(w, .type = COMMAND_WRITE, .key = text("f"),
			       .clock_ns = before - SECOND / 2, .write.ranges = &range,
			       .write.ranges_count = 1),
			 0);
	assert_int_equal(record_of(w, "f").mtime_ns, before + 1);
	assert_int_equal(record_of(w, "f").ctime_ns, before + 1);
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(revision_times_increase_even_if_clocks_go_back,
						setup, teardown),
		STORY(fast_clock_affects_only_the_times_of_files_it_writes),
		STORY(write_advances_mtime_even_if_the_clock_is_slightly_behind),
		STORY(duplicate_command_is_applied_once),
		STORY(duplicates_are_detected_after_a_restart),
		STORY(a_command_of_an_older_boot_is_not_applied),
		STORY(failed_command_is_not_retried_by_its_duplicate),
		STORY(empty_or_malformed_entry_only_advances_the_applied_index),
		STORY(corrupt_block_stops_apply_at_the_command_that_reads_it),
		STORY(random_commands_are_deterministic_across_restarts),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
