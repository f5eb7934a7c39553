/* Tests dumping a store as a stream of chunks, and loading a store from the stream. Whatever
 * happens in between, the copy is either identical or refused.
 *
 * A dump is the content of a snapshot. Its "manifest" describes it, with the number of entries of
 * each LMDB database. A load goes into the directory f->dir + ".new", and resumes only if the
 * stream has the same name. `g` is the loaded store.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. begin_command and end_command
 * enclose a command of several changes. mvcc_flush commits the write buffer to LMDB. touch_dir
 * updates a directory's link count, as a new entry does. */
#include "base/error.h"
#include "tests/unit/fixtures/mvcc.h"

#include "base/crc32c.h"
#include "store/mvcc/dump.h"
#include "store/mvcc/dump_chunk.h"
#include "store/mvcc/internal.h"
#include "store/mvcc/state.h"
#include "tests/lib/shorthand.h"
#include "tests/lib/run.h"

#include <dirent.h>
#include <endian.h>
#include <sys/wait.h>

#define CHUNKS_MAX 64

/* A complete dump in memory. */
struct stream {
	struct writer manifest;
	struct writer chunks[CHUNKS_MAX];
	size_t count;
	uint32_t sum;
};

static const struct span stream_name = {"stream 1", 8};

static void block_put(struct fixture *f, uint64_t ino, uint32_t block, uint8_t byte)
{
	static uint8_t data[MVCC_BLOCK_BYTES];
	memset(data, byte, sizeof data);
	mvcc_put_block(f->m, ino, block, (struct span){data, sizeof data});
}

/* Writes about 2 MB: small files with history, directories, metadata and staged writes. It also
 * writes a large file, changes its middle and renames it. */
static void write_sample_data(struct fixture *f)
{
	put_dir(f, "d");
	for (int i = 0; i < 40; i++) {
		char key[32], text_of[64];
		snprintf(key, sizeof key, "d/file %02d", i % 20);
		snprintf(text_of, sizeof text_of, "content %d", i);
		put_file(f, key, text_of);
	}
	delete_key(f, "d/file 07");
	begin_command(f);
	uint64_t ino = mvcc_next_ino(f->m);
	struct record big = {.mode = S_IFREG | 0644,
			     .key = text("big"),
			     .ino = ino,
			     .nlink = 1,
			     .version = 1,
			     .size = 50 * MVCC_BLOCK_BYTES};
	big.modified.main = big.created.main = mvcc_next_revision(f->m);
	mvcc_put(f->m, &big);
	for (uint32_t b = 0; b < 50; b++)
		block_put(f, ino, b, (uint8_t)b);
	end_command(f);
	begin_command(f);
	big.modified.main = mvcc_next_revision(f->m);
	big.version = 2;
	mvcc_put(f->m, &big);
	block_put(f, ino, /*block=*/20, /*byte=*/0xaa);
	mvcc_put_block(f->m, ino, /*block=*/21, (struct span){NULL, 0});
	end_command(f);
	touch_dir(f, "d", /*nlink=*/5);
	static uint8_t chunk[300000];
	memset(chunk, 0x5a, sizeof chunk);
	begin_command(f);
	mvcc_put_meta(f->m, text("session/1"), text("one"));
	mvcc_put_meta(f->m, text("members"), text("all"));
	mvcc_stage_put(f->m, &(struct stage_id){1, 2, 3}, /*chunk=*/0,
		       (struct span){chunk, sizeof chunk});
	mvcc_stage_put(f->m, &(struct stage_id){1, 2, 3}, /*chunk=*/1, text("end"));
	end_command(f);
	assert_int_equal(mvcc_flush(f->m), 0);
}

static struct stream dump_to_memory(struct fixture *f)
{
	struct stream s = {0};
	struct mvcc_dump *d;
	struct dump_position at = {0};
	struct dump_manifest m;
	struct load_progress p = {0};
	int more = 1;
	assert_int_equal(mvcc_dump_open(f->m, &d), 0);
	writer_raw(&s.manifest, mvcc_dump_manifest(d).data, mvcc_dump_manifest(d).size);
	assert_int_equal(dump_manifest_decode(mvcc_dump_manifest(d), &m), 0);
	while (more) {
		assert_true(s.count < CHUNKS_MAX);
		struct writer *w = &s.chunks[s.count++];
		more = mvcc_dump_read(d, &at, w);
		assert_in_range(more, 0, 1);
		assert_true(w->size <= DUMP_CHUNK_BYTES_MAX);
		assert_int_equal(dump_chunk_check(&m, (struct span){w->data, w->size}, &p), 0);
	}
	s.sum = p.sum;
	assert_int_equal(dump_end_check(&m, &p, p.sum), 0);
	mvcc_dump_close(d);
	return s;
}

static void free_stream(struct stream *s)
{
	writer_free(&s->manifest);
	for (size_t i = 0; i < s->count; i++)
		writer_free(&s->chunks[i]);
}

static struct span chunk_of(const struct stream *s, size_t i)
{
	return (struct span){s->chunks[i].data, s->chunks[i].size};
}

static struct span manifest_of(const struct stream *s)
{
	return (struct span){s->manifest.data, s->manifest.size};
}

static void target_dir(const struct fixture *f, char *dir, size_t size)
{
	snprintf(dir, size, "%.200s.new", f->dir);
}

static int try_load(struct fixture *f, const struct stream *s, struct span name, uint64_t cluster,
		    struct mvcc_load **out)
{
	char dir[256];
	struct error why = {0};
	target_dir(f, dir, sizeof dir);
	struct mvcc_load_config config = {
		.dir = dir, .cluster_id = cluster, .map_bytes = (uint64_t)1 << 30, .no_sync = true};
	int error = mvcc_load_open(&config, name, manifest_of(s), out, &why);
	if (error)
		assert_true(why.text[0] != 0 && !strchr(why.text, '\n'));
	return error;
}

static struct mvcc_load *open_load(struct fixture *f, const struct stream *s)
{
	struct mvcc_load *l = NULL;
	assert_int_equal(try_load(f, s, stream_name, CLUSTER, &l), 0);
	return l;
}

/* Loads the chunks that `l` still lacks, and finishes and closes the load. */
static void load_rest(struct mvcc_load *l, const struct stream *s)
{
	for (size_t i = mvcc_load_progress(l)->chunks; i < s->count; i++)
		assert_int_equal(mvcc_load_chunk(l, chunk_of(s, i)), 0);
	assert_int_equal(mvcc_load_finish(l, s->sum), 0);
	mvcc_load_close(l);
}

static void open_loaded(const struct fixture *f, uint64_t cluster, struct fixture *out)
{
	*out = (struct fixture){0};
	target_dir(f, out->dir, sizeof out->dir);
	struct error why = {0};
	if (store_try_open(out, cluster, &why))
		fail_msg("%s", why.text);
	out->index = mvcc_applied(out->m);
	out->now = mvcc_last_time(out->m);
}

static void close_loaded(struct fixture *g)
{
	mvcc_close(g->m);
	assert_int_equal(mvcc_load_remove(g->dir), 0);
}

static int same_record(void *ctx, const struct record *r)
{
	struct fixture *g = ctx;
	struct record other = {0};
	assert_int_equal(mvcc_get(g->m, r->key, r->stored.main, &other), 0);
	assert_int_equal(other.ino, r->ino);
	assert_int_equal(other.size, r->size);
	assert_int_equal(other.mode, r->mode);
	assert_int_equal(other.version, r->version);
	assert_int_equal(other.modified.main, r->modified.main);
	assert_int_equal(other.data.size, r->data.size);
	if (r->data.size > 0)
		assert_memory_equal(other.data.data, r->data.data, r->data.size);
	record_done(&other);
	return 0;
}

static void assert_big_files_equal(struct fixture *f, struct fixture *g, uint64_t rev)
{
	static uint8_t a[50 * MVCC_BLOCK_BYTES], b[50 * MVCC_BLOCK_BYTES];
	struct record x = {0}, y = {0};
	assert_int_equal(mvcc_get(f->m, text("big"), rev, &x), 0);
	assert_int_equal(mvcc_get(g->m, text("big"), rev, &y), 0);
	assert_int_equal(mvcc_read(f->m, &x, /*offset=*/0, a, sizeof a), sizeof a);
	assert_int_equal(mvcc_read(g->m, &y, /*offset=*/0, b, sizeof b), sizeof b);
	assert_memory_equal(a, b, sizeof a);
	record_done(&x);
	record_done(&y);
}

static int add_size(void *ctx, struct span data)
{
	*(size_t *)ctx += data.size;
	return 0;
}

/* Compares `g` with a store `f` that write_sample_data has filled. That has used the inode numbers
 * up to 23. */
static void assert_stores_equal(struct fixture *f, struct fixture *g)
{
	void *meta;
	size_t size = 0, staged = 0;
	struct span none = {NULL, 0};
	assert_int_equal(mvcc_revision(g->m), mvcc_revision(f->m));
	assert_int_equal(mvcc_applied(g->m), mvcc_applied(f->m));
	assert_int_equal(mvcc_last_time(g->m), mvcc_last_time(f->m));
	for (uint64_t rev = 1; rev <= mvcc_revision(f->m); rev++) {
		uint64_t keys, other;
		assert_int_equal(mvcc_range(f->m, none, none, rev, /*limit=*/0, same_record, g), 0);
		assert_int_equal(mvcc_count(f->m, none, none, rev, &keys), 0);
		assert_int_equal(mvcc_count(g->m, none, none, rev, &other), 0);
		assert_int_equal(keys, other);
	}
	assert_big_files_equal(f, g, LATEST_REVISION);
	assert_big_files_equal(f, g, mvcc_revision(f->m) - 2);
	assert_int_equal(mvcc_get_meta(g->m, text("session/1"), &meta, &size), 0);
	assert_memory_equal(meta, "one", 3);
	free(meta);
	begin_command(g);
	assert_int_equal(mvcc_stage_read(g->m, &(struct stage_id){1, 2, 3}, add_size, &staged), 0);
	assert_int_equal(staged, 300003);
	assert_int_equal(mvcc_next_ino(g->m), 24);
	end_command(g);
}

/* mvcc_origin names the log entry of the snapshot from which a store was loaded, if there is
 * one. */
static void a_store_loaded_from_a_dump_is_the_same(void **state)
{
	struct fixture *f = *state, g;
	uint64_t index = 0, term = 0;
	write_sample_data(f);
	struct stream s = dump_to_memory(f);
	assert_in_range(s.count, 6, 20);
	load_rest(open_load(f, &s), &s);
	open_loaded(f, CLUSTER, &g);
	assert_stores_equal(f, &g);
	assert_true(mvcc_origin(g.m, &index, &term));
	assert_int_equal(index, f->index);
	assert_int_equal(term, 1);
	assert_false(mvcc_origin(f->m, &index, &term));
	put_file(&g, "d/file 01", "it goes on");
	close_loaded(&g);
	free_stream(&s);
}

static void a_dump_is_unaffected_by_later_writes(void **state)
{
	struct fixture *f = *state, g;
	struct mvcc_dump *d;
	struct dump_manifest m;
	write_sample_data(f);
	struct stream before = dump_to_memory(f);
	uint64_t revision = mvcc_revision(f->m);
	assert_int_equal(mvcc_dump_open(f->m, &d), 0);
	for (int i = 0; i < 20; i++) {
		put_file(f, "later", "x");
		assert_int_equal(mvcc_flush(f->m), 0);
	}
	assert_int_equal(dump_manifest_decode(mvcc_dump_manifest(d), &m), 0);
	assert_int_equal(m.revision, revision);
	struct dump_position at = {0};
	for (size_t i = 0; i < before.count; i++) {
		struct writer w = {0};
		assert_int_equal(mvcc_dump_read(d, &at, &w), i + 1 < before.count);
		assert_int_equal(w.size, before.chunks[i].size);
		assert_memory_equal(w.data, before.chunks[i].data, w.size);
		writer_free(&w);
	}
	mvcc_dump_close(d);
	load_rest(open_load(f, &before), &before);
	open_loaded(f, CLUSTER, &g);
	assert_int_equal(mvcc_revision(g.m), revision);
	close_loaded(&g);
	free_stream(&before);
}

/* Finishing a load that is already complete is allowed too. */
static void a_load_can_resume_after_any_chunk(void **state)
{
	struct fixture *f = *state, g;
	write_sample_data(f);
	struct stream s = dump_to_memory(f);
	for (size_t i = 0; i < s.count; i++) {
		struct mvcc_load *l = open_load(f, &s);
		assert_int_equal(mvcc_load_progress(l)->chunks, i);
		assert_int_equal(mvcc_load_chunk(l, chunk_of(&s, i)), 0);
		mvcc_load_close(l);
	}
	load_rest(open_load(f, &s), &s);
	load_rest(open_load(f, &s), &s);
	open_loaded(f, CLUSTER, &g);
	assert_stores_equal(f, &g);
	close_loaded(&g);
	free_stream(&s);
}

/* The loading process dies with chunks in memory. The dump has more chunks than one transaction
 * takes. */
static void a_crashed_load_resumes_from_its_last_commit(void **state)
{
	struct fixture *f = *state, g;
	write_sample_data(f);
	begin_command(f);
	put_key(f, "another", S_IFREG | 0644, "", 0);
	uint64_t ino = mvcc_next_ino(f->m);
	for (uint32_t b = 0; b < 300; b++)
		block_put(f, ino, b, (uint8_t)(b + 1));
	end_command(f);
	assert_int_equal(mvcc_flush(f->m), 0);
	struct stream s = dump_to_memory(f);
	for (size_t round = 1; round <= s.count; round += 5) {
		fflush(NULL);
		pid_t pid = fork();
		if (pid == 0) {
			struct mvcc_load *l = NULL;
			if (try_load(f, &s, stream_name, CLUSTER, &l))
				_exit(1);
			size_t from = mvcc_load_progress(l)->chunks;
			for (size_t i = from; i < s.count && i < from + round; i++)
				if (mvcc_load_chunk(l, chunk_of(&s, i)))
					_exit(1);
			_exit(0);
		}
		int status;
		assert_int_equal(waitpid(pid, &status, 0), pid);
		assert_int_equal(status, 0);
	}
	struct mvcc_load *l = open_load(f, &s);
	assert_true(mvcc_load_progress(l)->chunks > 0);
	load_rest(l, &s);
	open_loaded(f, CLUSTER, &g);
	assert_int_equal(mvcc_revision(g.m), mvcc_revision(f->m));
	close_loaded(&g);
	free_stream(&s);
}

/* A stream with another name starts from the beginning, and one of another cluster is refused. */
static void a_partial_load_cannot_be_opened_or_resumed_by_another_stream(void **state)
{
	struct fixture *f = *state, g = {0};
	struct error why = {0};
	struct mvcc_load *l;
	write_sample_data(f);
	struct stream s = dump_to_memory(f);
	l = open_load(f, &s);
	assert_int_equal(mvcc_load_chunk(l, chunk_of(&s, 0)), 0);
	assert_int_equal(mvcc_load_finish(l, s.sum), -EBADMSG);
	mvcc_load_close(l);
	target_dir(f, g.dir, sizeof g.dir);
	assert_int_equal(store_try_open(&g, CLUSTER, &why), -EBADMSG);
	assert_non_null(strstr(why.text, "not a tallyfs store"));
	assert_int_equal(try_load(f, &s, text("another"), CLUSTER, &l), 0);
	assert_int_equal(mvcc_load_progress(l)->chunks, 0);
	load_rest(l, &s);
	assert_int_equal(try_load(f, &s, stream_name, CLUSTER, &l), 0);
	assert_int_equal(mvcc_load_progress(l)->chunks, 0);
	load_rest(l, &s);
	assert_int_equal(try_load(f, &s, stream_name, CLUSTER + 1, &l), -EBADMSG);
	open_loaded(f, CLUSTER, &g);
	close_loaded(&g);
	free_stream(&s);
}

static bool keep_members(struct span meta)
{
	return meta.size == 7 && memcmp(meta.data, "members", 7) == 0;
}

/* A restore founds a new cluster, and loads only the metadata that `keep` accepts. */
static void a_restore_keeps_files_but_drops_sessions_and_staged_writes(void **state)
{
	struct fixture *f = *state, g;
	char dir[256];
	struct error why;
	struct mvcc_load *l;
	void *meta;
	size_t size = 0, staged = 0;
	write_sample_data(f);
	struct stream s = dump_to_memory(f);
	target_dir(f, dir, sizeof dir);
	struct mvcc_load_config config = {.dir = dir,
					  .cluster_id = 77,
					  .keep = keep_members,
					  .map_bytes = (uint64_t)1 << 30,
					  .no_sync = true};
	assert_int_equal(mvcc_load_open(&config, stream_name, manifest_of(&s), &l, &why), 0);
	load_rest(l, &s);
	open_loaded(f, /*cluster=*/77, &g);
	assert_string_equal(content_or_error(&g, "d/file 03", LATEST_REVISION),
			    content_or_error(f, "d/file 03", LATEST_REVISION));
	assert_big_files_equal(f, &g, LATEST_REVISION);
	assert_int_equal(mvcc_get_meta(g.m, text("session/1"), &meta, &size), -ENOENT);
	assert_int_equal(mvcc_get_meta(g.m, text("members"), &meta, &size), 0);
	free(meta);
	begin_command(&g);
	assert_int_equal(mvcc_stage_read(g.m, &(struct stage_id){1, 2, 3}, add_size, &staged),
			 -ENOENT);
	end_command(&g);
	close_loaded(&g);
	free_stream(&s);
}

/* A missing chunk shows only at the end, in the counts of the manifest. */
static void chunks_out_of_order_twice_or_missing_are_refused(void **state)
{
	struct fixture *f = *state, g;
	write_sample_data(f);
	struct stream s = dump_to_memory(f);
	struct mvcc_load *l = open_load(f, &s);
	assert_int_equal(mvcc_load_chunk(l, chunk_of(&s, 0)), 0);
	assert_int_equal(mvcc_load_chunk(l, chunk_of(&s, 1)), 0);
	assert_int_equal(mvcc_load_chunk(l, chunk_of(&s, 0)), -EBADMSG);
	assert_int_equal(mvcc_load_chunk(l, chunk_of(&s, 1)), -EBADMSG);
	assert_int_equal(mvcc_load_progress(l)->chunks, 2);
	load_rest(l, &s);
	assert_int_equal(try_load(f, &s, text("with a gap"), CLUSTER, &l), 0);
	for (size_t i = 0; i < s.count; i++)
		if (i != 3)
			assert_int_equal(mvcc_load_chunk(l, chunk_of(&s, i)), 0);
	assert_int_equal(mvcc_load_finish(l, mvcc_load_progress(l)->sum), -EBADMSG);
	assert_int_equal(mvcc_load_finish(l, s.sum), -EBADMSG);
	mvcc_load_close(l);
	load_rest(open_load(f, &s), &s);
	open_loaded(f, CLUSTER, &g);
	close_loaded(&g);
	free_stream(&s);
}

/* Checks the stream with chunk `which` replaced. Returns true if any check refuses the stream. */
static bool is_refused(const struct stream *s, size_t which, struct span instead)
{
	struct dump_manifest m;
	struct load_progress p = {0};
	assert_int_equal(dump_manifest_decode(manifest_of(s), &m), 0);
	for (size_t i = 0; i < s->count; i++)
		if (dump_chunk_check(&m, i == which ? instead : chunk_of(s, i), &p))
			return true;
	return dump_end_check(&m, &p, s->sum) != 0;
}

/* To save time, only every 97th byte is tried within the large block. */
static void a_flipped_bit_or_truncation_in_a_dump_is_detected(void **state)
{
	struct fixture *f = *state;
	struct dump_manifest m;
	put_file(f, "a", "some content");
	put_file(f, "a", "some more");
	begin_command(f);
	put_key(f, "b", S_IFREG | 0644, "", 0);
	block_put(f, /*ino=*/9, /*block=*/0, /*byte=*/1);
	mvcc_put_meta(f->m, text("session/1"), text("one"));
	mvcc_stage_put(f->m, &(struct stage_id){1, 2, 3}, /*chunk=*/0, text("staged"));
	end_command(f);
	assert_int_equal(mvcc_flush(f->m), 0);
	struct stream s = dump_to_memory(f);
	assert_int_equal(s.count, 1);
	assert_false(is_refused(&s, /*chunk=*/0, chunk_of(&s, 0)));
	for (size_t i = 0; i < s.chunks[0].size; i += i < 1200 ? 1 : 97) {
		s.chunks[0].data[i] ^= 0x10;
		assert_true(is_refused(&s, /*chunk=*/0, chunk_of(&s, 0)));
		s.chunks[0].data[i] ^= 0x10;
	}
	for (size_t size = 0; size < s.chunks[0].size; size += size < 1200 ? 1 : 97)
		assert_true(is_refused(&s, /*chunk=*/0, (struct span){s.chunks[0].data, size}));
	for (size_t i = 0; i < s.manifest.size; i++) {
		s.manifest.data[i] ^= 0x10;
		/* The manifest's checksum covers neither the size estimate nor the counts. The
		 * counts are checked against the stream. */
		bool estimate = i >= s.manifest.size - 8;
		assert_true(estimate || dump_manifest_decode(manifest_of(&s), &m) ||
			    is_refused(&s, /*chunk=*/0, chunk_of(&s, 0)));
		s.manifest.data[i] ^= 0x10;
	}
	free_stream(&s);
}

/* Returns true if a hand-made entry is accepted in a stream whose manifest expects it. */
static bool accepts_entry(const struct stream *s, uint8_t database, const void *key,
			  size_t key_size, const void *value, size_t value_size)
{
	struct dump_manifest m;
	struct load_progress p = {0};
	struct writer w = {0};
	assert_int_equal(dump_manifest_decode(manifest_of(s), &m), 0);
	for (unsigned i = 0; i < DUMP_DATABASES; i++)
		m.entries[i] = 10;
	writer_u8(&w, database);
	writer_u16(&w, (uint16_t)key_size);
	writer_u32(&w, (uint32_t)value_size);
	writer_raw(&w, key, key_size);
	writer_raw(&w, value, value_size);
	int error = dump_chunk_check(&m, (struct span){w.data, w.size}, &p);
	assert_true(error == 0 || error == -EBADMSG);
	writer_free(&w);
	return error == 0;
}

/* Like accepts_entry, but appends the checksum that these entries carry. */
static bool accepts_with_crc(const struct stream *s, uint8_t database, const void *key,
			     size_t key_size, const void *value, size_t value_size)
{
	uint8_t bytes[16] = {0};
	assert_in_range(value_size, 0, sizeof bytes - 4);
	if (value_size > 0)
		memcpy(bytes, value, value_size);
	uint32_t crc = htobe32(crc32c(crc32c(0, key, key_size), value, value_size));
	memcpy(bytes + value_size, &crc, sizeof crc);
	bool taken = accepts_entry(s, database, key, key_size, bytes, value_size + 4);
	bytes[value_size] ^= 1;
	assert_false(accepts_entry(s, database, key, key_size, bytes, value_size + 4));
	return taken;
}

/* After the database come the key and the value, each with its size. The first three are valid. The
 * others have an unknown database, a metadata key that does not begin with "u" and a name, a wrong
 * size, or a bad checksum. */
static void dump_chunk_check_refuses_malformed_entries(void **state)
{
	struct fixture *f = *state;
	uint8_t zeros[600] = {0};
	put_file(f, "a", "1");
	assert_int_equal(mvcc_flush(f->m), 0);
	struct stream s = dump_to_memory(f);
	assert_true(accepts_with_crc(&s, BACKEND_METAS, "uname", /*key_size=*/5, "v",
				     /*value_size=*/1));
	assert_true(
		accepts_with_crc(&s, BACKEND_STAGES, zeros, /*key_size=*/28, "", /*value_size=*/0));
	assert_true(
		accepts_entry(&s, BACKEND_BLOCKS, zeros, /*key_size=*/24, "", /*value_size=*/0));
	assert_false(accepts_with_crc(&s, /*database=*/0, "uname", /*key_size=*/5, "v",
				      /*value_size=*/1));
	assert_false(accepts_with_crc(&s, /*database=*/5, "uname", /*key_size=*/5, "v",
				      /*value_size=*/1));
	assert_false(accepts_with_crc(&s, BACKEND_METAS, "sstate", /*key_size=*/6, "v",
				      /*value_size=*/1));
	assert_false(accepts_with_crc(&s, BACKEND_METAS, "lload", /*key_size=*/5, "v",
				      /*value_size=*/1));
	assert_false(
		accepts_with_crc(&s, BACKEND_METAS, "u", /*key_size=*/1, "v", /*value_size=*/1));
	assert_false(
		accepts_entry(&s, BACKEND_METAS, "uname", /*key_size=*/5, "", /*value_size=*/0));
	assert_false(accepts_entry(&s, BACKEND_METAS, "", /*key_size=*/0, "v", /*value_size=*/1));
	memset(zeros, 'u', sizeof zeros);
	assert_false(
		accepts_entry(&s, BACKEND_METAS, zeros, /*key_size=*/512, "v", /*value_size=*/1));
	memset(zeros, 0, sizeof zeros);
	assert_false(
		accepts_with_crc(&s, BACKEND_STAGES, zeros, /*key_size=*/27, "", /*value_size=*/0));
	assert_false(accepts_entry(&s, BACKEND_RECORDS, zeros, /*key_size=*/12, zeros,
				   /*value_size=*/3));
	assert_false(accepts_entry(&s, BACKEND_RECORDS, zeros, /*key_size=*/12, zeros,
				   /*value_size=*/200));
	assert_false(
		accepts_entry(&s, BACKEND_BLOCKS, zeros, /*key_size=*/24, "x", /*value_size=*/1));
	assert_false(
		accepts_entry(&s, BACKEND_BLOCKS, zeros, /*key_size=*/23, "", /*value_size=*/0));
	free_stream(&s);
}

static int decode_manifest_of(struct state s)
{
	struct writer state = {0}, manifest = {0};
	struct dump_manifest m;
	s.format = MVCC_FORMAT;
	state_encode(&s, &state);
	dump_manifest_encode(&(struct dump_manifest){.state = {state.data, state.size}}, &manifest);
	int error = dump_manifest_decode((struct span){manifest.data, manifest.size}, &m);
	writer_free(&state);
	writer_free(&manifest);
	return error;
}

/* No counter may exceed 2^62, and the compact revision may not be in the future. */
static void a_manifest_with_impossible_counters_is_refused(void **state)
{
	const uint64_t most = UINT64_C(1) << 62;
	(void)state;
	assert_int_equal(decode_manifest_of((struct state){.applied = most,
							   .term = most,
							   .revision = most,
							   .compact_revision = most,
							   .next_ino = most}),
			 0);
	assert_int_equal(decode_manifest_of((struct state){.applied = most + 1}), -EBADMSG);
	assert_int_equal(decode_manifest_of((struct state){.term = most + 1}), -EBADMSG);
	assert_int_equal(decode_manifest_of((struct state){.revision = most + 1}), -EBADMSG);
	assert_int_equal(decode_manifest_of((struct state){.next_ino = most + 1}), -EBADMSG);
	assert_int_equal(decode_manifest_of((struct state){.revision = 5, .compact_revision = 6}),
			 -EBADMSG);
}

static int teardown(void **state)
{
	struct fixture *f = *state;
	char dir[256];
	target_dir(f, dir, sizeof dir);
	mvcc_load_remove(dir);
	return fixture_teardown(state);
}

static uint64_t dumped_entries(struct fixture *f, enum backend_database which)
{
	struct dump_manifest m;
	struct stream s = dump_to_memory(f);
	assert_int_equal(dump_manifest_decode(manifest_of(&s), &m), 0);
	free_stream(&s);
	return m.entries[which - 1];
}

static uint64_t stored_entries(struct fixture *f, enum backend_database which)
{
	MDB_txn *txn;
	uint64_t entries, bytes;
	assert_int_equal(backend_begin(f->m->backend, &txn), 0);
	assert_int_equal(backend_size(f->m->backend, txn, which, &entries, &bytes), 0);
	backend_end(f->m->backend, txn);
	return entries;
}

struct awaited {
	struct fixture *f;
	enum backend_database which;
	uint64_t count;
};

static bool has_awaited_entries(void *ctx)
{
	const struct awaited *a = ctx;
	return stored_entries(a->f, a->which) == a->count;
}

static void await_stored_entries(struct fixture *f, enum backend_database which, uint64_t count)
{
	struct awaited a = {f, which, count};
	assert_true(wait_until(has_awaited_entries, &a, /*limit_ms=*/60000));
}

/* Compacts all history, without waiting for the deletions. */
static void erase_history(struct fixture *f)
{
	uint64_t revision = mvcc_revision(f->m);
	begin_command(f);
	mvcc_compact(f->m, revision);
	end_command(f);
	assert_int_equal(mvcc_flush(f->m), 0);
}

static void put_orphan(struct fixture *f)
{
	begin_command(f);
	mvcc_put_orphan_block(f->m, mvcc_next_ino(f->m), /*block=*/0, text("orphan"));
	end_command(f);
}

/* The file "big" has 50 blocks. An orphan is a block without a record. The view and the open file
 * keep the data in LMDB. The dump must not pass it on. */
static void a_dump_omits_compacted_data_that_is_still_on_disk(void **state)
{
	struct fixture *f = *state;
	struct record open_file = {0};
	struct mvcc_view view;
	write_sample_data(f);
	assert_int_equal(mvcc_get(f->m, text("big"), LATEST_REVISION, &open_file), 0);
	mvcc_view_open(f->m, &view); /* The view delays the pass. */
	erase_history(f);
	assert_int_equal(dumped_entries(f, BACKEND_BLOCKS), 50);
	delete_key(f, "big");
	put_orphan(f);
	erase_history(f);
	assert_int_equal(dumped_entries(f, BACKEND_BLOCKS), 1);
	uint64_t records = dumped_entries(f, BACKEND_RECORDS);
	assert_true(records < stored_entries(f, BACKEND_RECORDS));
	mvcc_view_close(&view);
	await_stored_entries(f, BACKEND_RECORDS, records);
	assert_true(stored_entries(f, BACKEND_BLOCKS) >= 50);
	assert_int_equal(dumped_entries(f, BACKEND_BLOCKS), 1);
	record_done(&open_file);
}

/* The first orphan is from before the compact revision, so its record can no longer come. */
static void a_loaded_store_frees_erased_blocks_without_a_record(void **state)
{
	struct fixture *f = *state;
	put_orphan(f);
	put_file(f, "later", "x");
	put_orphan(f); /* This block may still get its record. */
	erase_history(f);
	assert_int_equal(stored_entries(f, BACKEND_BLOCKS), 2);
	mvcc_close(f->m);
	assert_int_equal(mvcc_mark_loaded(f->dir), 0);
	store_start(f);
	await_stored_entries(f, BACKEND_BLOCKS, /*count=*/1);
	assert_int_equal(dumped_entries(f, BACKEND_BLOCKS), 1);
}

#define story(name) cmocka_unit_test_setup_teardown(name, fixture_setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		story(a_store_loaded_from_a_dump_is_the_same),
		story(a_dump_is_unaffected_by_later_writes),
		story(a_load_can_resume_after_any_chunk),
		story(a_crashed_load_resumes_from_its_last_commit),
		story(a_partial_load_cannot_be_opened_or_resumed_by_another_stream),
		story(a_restore_keeps_files_but_drops_sessions_and_staged_writes),
		story(chunks_out_of_order_twice_or_missing_are_refused),
		story(a_dump_omits_compacted_data_that_is_still_on_disk),
		story(a_loaded_store_frees_erased_blocks_without_a_record),
		story(a_flipped_bit_or_truncation_in_a_dump_is_detected),
		story(dump_chunk_check_refuses_malformed_entries),
		cmocka_unit_test(a_manifest_with_impossible_counters_is_refused),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
