/* Tests recovery of a damaged log. A tail that a crash can leave is truncated. Damage that no crash
 * can cause is refused.
 *
 * A crash can only leave sectors of the last frame unwritten, and those read as zeros. A frame
 * begins with "wFRM" at a multiple of 64 bytes, so one with an entry of 100 bytes takes 192.
 *
 * The fixture (fixtures/wal.h) is a log in its own directory, with segments of 16 KiB unless a test
 * sets segment_bytes. Test entries have data that follows from their index and term.
 * assert_log_entries checks those from `from` up to, but not including, `end`. */
#include "base/crc32c.h"
#include "tests/unit/fixtures/wal.h"
#include "tests/lib/shorthand.h"

/* Sizes in bytes. A segment starts with its header and a frame that holds the log's state. */
enum { SEGMENT_HEAD = 4096, STATE_FRAME = 128, FRAME_HEAD = 40, RECORD_HEAD = 24, SECTOR = 512 };
enum { LAST_SEGMENT = -1 };

/* A copy in memory of the last segment of a closed log, and the position of its last frame. */
struct tail {
	char path[400];
	uint8_t *data;
	size_t size;
	size_t offset; /* The offset of the last frame. */
	size_t end;    /* The offset after that frame's end mark. */
};

static uint8_t *read_file(const char *path, size_t *size)
{
	struct stat st;
	int fd = open(path, O_RDONLY);
	assert_true(fd >= 0);
	assert_int_equal(fstat(fd, &st), 0);
	uint8_t *data = malloc((size_t)st.st_size);
	assert_int_equal(read(fd, data, (size_t)st.st_size), st.st_size);
	close(fd);
	*size = (size_t)st.st_size;
	return data;
}

static void write_file(const char *path, const uint8_t *data, size_t size)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, data, size), size);
	close(fd);
}

static void segment_path(const struct fixture *f, int number, char *path, size_t path_size)
{
	char names[64][64];
	int n = list_wal_segments(f, names, 64);
	assert_true(n > 0 && number < n);
	snprintf(path, path_size, "%s/%s", f->dir, names[number < 0 ? n + number : number]);
}

/* Saves entries 1, 2, ... of the given sizes, one frame each, and closes the log. */
static struct tail log_with_entry_sizes(struct fixture *f, const uint32_t *sizes, int count)
{
	struct tail t = {.offset = 0};
	open_wal(f);
	for (int i = 0; i < count; i++)
		save_entry(f, (uint64_t)i + 1, /*term=*/1, sizes[i]);
	close_wal(f);
	segment_path(f, LAST_SEGMENT, t.path, sizeof(t.path));
	t.data = read_file(t.path, &t.size);
	for (t.end = t.size; t.data[t.end - 1] == 0; t.end--)
		;
	for (size_t at = SEGMENT_HEAD; at < t.end; at += 64)
		if (memcmp(t.data + at, "wFRM", 4) == 0)
			t.offset = at;
	return t;
}

static void assert_opens_with(struct fixture *f, uint64_t last)
{
	open_wal(f);
	assert_int_equal(wal_last(f->wal), last);
	if (last > 0)
		assert_log_entries(f, /*from=*/1, last + 1, /*term=*/1);
}

static void assert_open_fails(struct fixture *f, const char *said)
{
	int rc = try_open_wal(f, CLUSTER, NODE);
	if (rc == 0)
		fail_msg("opened with entries up to %" PRIu64, wal_last(f->wal));
	assert_int_equal(rc, -EBADMSG);
	if (!strstr(f->why.text, said))
		fail_msg("'%s' does not say '%s'", f->why.text, said);
	assert_non_null(strstr(f->why.text, f->dir));
	assert_null(strchr(f->why.text, '\n'));
}

/* At some of the cuts, the test also checks that the log takes a new entry 3. */
static void a_last_frame_torn_at_any_byte_is_truncated(void **state)
{
	struct fixture *f = *state;
	struct tail t = log_with_entry_sizes(f, (const uint32_t[]){100, 700, 900}, 3);
	uint8_t *torn = malloc(t.size);
	size_t payload_end = t.offset + FRAME_HEAD + RECORD_HEAD + 900;
	for (size_t cut = t.offset; cut < t.end; cut++) {
		memcpy(torn, t.data, cut);
		memset(torn + cut, 0, t.size - cut);
		write_file(t.path, torn, t.size);
		/* If only the padding and the end mark are missing, the entry is complete and may
		 * be kept. */
		open_wal(f);
		assert_in_range(wal_last(f->wal), 2, cut < payload_end ? 2 : 3);
		assert_log_entries(f, /*from=*/1, /*end=*/3, /*term=*/1);
		if (cut % 64 == 0) {
			save_entry(f, /*index=*/3, /*term=*/2, /*size=*/5);
			reopen_wal(f);
			assert_log_entries(f, /*from=*/3, /*end=*/4, /*term=*/2);
		}
		close_wal(f);
	}
	free(torn);
	free(t.data);
}

/* The bits of `written` choose the sectors that have reached the disk, in every combination but
 * all. The second open checks the repair of the first. */
static void a_last_frame_with_any_sectors_missing_is_truncated(void **state)
{
	struct fixture *f = *state;
	struct tail t = log_with_entry_sizes(f, (const uint32_t[]){100, 2500}, 2);
	uint8_t *torn = malloc(t.size);
	size_t first = t.offset / SECTOR, sectors = (t.end - 1) / SECTOR - first + 1;
	assert_in_range(sectors, 5, 7);
	for (unsigned written = 0; written + 1 < 1u << sectors; written++) {
		memcpy(torn, t.data, t.size);
		for (size_t s = 0; s < sectors; s++) {
			size_t from =
				(first + s) * SECTOR < t.offset ? t.offset : (first + s) * SECTOR;
			if (!(written >> s & 1))
				memset(torn + from, 0, (first + s + 1) * SECTOR - from);
		}
		write_file(t.path, torn, t.size);
		assert_opens_with(f, /*last=*/1);
		close_wal(f);
		assert_opens_with(f, /*last=*/1);
		close_wal(f);
	}
	free(torn);
	free(t.data);
}

/* Even an entry of zeros must let the log tell a flipped bit from a sector that was never
 * written. */
static void an_all_zero_entry_is_truncated_if_torn_but_refused_if_corrupt(void **state)
{
	struct fixture *f = *state;
	void *zeros = calloc(1, 3000);
	struct raft_entry e = {
		.term = 1, .index = 2, .type = RAFT_ENTRY_COMMAND, .size = 3000, .data = zeros};
	open_wal(f);
	save_entry(f, /*index=*/1, /*term=*/1, /*size=*/100);
	assert_int_equal(wal_save(f->wal, /*hard=*/NULL, &e, 1), 0);
	close_wal(f);
	struct tail t = {.size = 0};
	segment_path(f, LAST_SEGMENT, t.path, sizeof(t.path));
	t.data = read_file(t.path, &t.size);
	for (t.end = t.size; t.data[t.end - 1] == 0; t.end--)
		;
	t.data[t.end - 1000] ^= 1;
	write_file(t.path, t.data, t.size);
	assert_open_fails(f, "damaged at offset");
	memset(t.data + (t.end - 1000) / SECTOR * SECTOR, 0, SECTOR);
	write_file(t.path, t.data, t.size);
	assert_opens_with(f, /*last=*/1);
	free(t.data);
	free(zeros);
}

/* Flips one bit in every `step` bytes of [from, to), one flip at a time. The log must refuse to
 * open each time. */
static void assert_bit_flips_refused(struct fixture *f, struct tail *t, size_t from, size_t to,
				     size_t step)
{
	for (size_t at = from; at < to; at += step) {
		t->data[at] ^= (uint8_t)(1u << at % 8);
		write_file(t->path, t->data, t->size);
		assert_open_fails(f, "damaged at offset");
		t->data[at] ^= (uint8_t)(1u << at % 8);
	}
	write_file(t->path, t->data, t->size);
}

static void a_flipped_bit_in_an_earlier_frame_is_refused(void **state)
{
	struct fixture *f = *state;
	struct tail t = log_with_entry_sizes(f, (const uint32_t[]){104, 700, 900}, 3);
	/* Entry 1 has a frame header of 40 bytes, a record header of 24, and 104 bytes of data. The
	 * frame before it holds the segment's state. */
	assert_bit_flips_refused(f, &t, SEGMENT_HEAD, SEGMENT_HEAD + FRAME_HEAD + 48, /*step=*/3);
	size_t entry1 = SEGMENT_HEAD + STATE_FRAME;
	assert_memory_equal(t.data + entry1, "wFRM", 4);
	assert_bit_flips_refused(f, &t, entry1, entry1 + FRAME_HEAD + RECORD_HEAD + 104,
				 /*step=*/5);
	assert_opens_with(f, /*last=*/3);
	free(t.data);
}

static void a_flipped_bit_in_a_complete_last_frame_is_refused(void **state)
{
	struct fixture *f = *state;
	struct tail t = log_with_entry_sizes(f, (const uint32_t[]){100, 1000}, 2);
	assert_bit_flips_refused(f, &t, t.offset, t.offset + FRAME_HEAD + RECORD_HEAD + 1000,
				 /*step=*/7);
	assert_opens_with(f, /*last=*/2);
	free(t.data);
}

/* The header's fields take 72 bytes, of which the first 12 are the magic number and the format. */
static void a_flipped_bit_in_a_segments_head_is_refused(void **state)
{
	struct fixture *f = *state;
	struct tail t = log_with_entry_sizes(f, (const uint32_t[]){100}, 1);
	assert_bit_flips_refused(f, &t, /*from=*/12, /*to=*/72, /*step=*/4);
	assert_bit_flips_refused(f, &t, /*from=*/0, /*to=*/12, /*step=*/1);
	free(t.data);
}

static void a_flipped_bit_in_padding_is_refused(void **state)
{
	struct fixture *f = *state;
	struct tail t = log_with_entry_sizes(f, (const uint32_t[]){104, 130, 900}, 3);
	size_t entry1 = SEGMENT_HEAD + STATE_FRAME, entry2 = entry1 + 192;
	assert_memory_equal(t.data + entry2, "wFRM", 4);
	assert_bit_flips_refused(f, &t, entry1 + FRAME_HEAD + RECORD_HEAD + 104, entry2,
				 /*step=*/1);
	assert_bit_flips_refused(f, &t, /*from=*/72, SEGMENT_HEAD, /*step=*/101);
	assert_opens_with(f, /*last=*/3);
	free(t.data);
}

/* A segment gets its full size when it is created, so no crash can change that. */
static void a_truncated_segment_is_refused(void **state)
{
	struct fixture *f = *state;
	struct tail t = log_with_entry_sizes(f, (const uint32_t[]){100, 1000}, 2);
	const size_t sizes[] = {0, 1, 1000, 4095, 4096, 5000, t.size - 1};
	for (size_t i = 0; i < sizeof(sizes) / sizeof(*sizes); i++) {
		write_file(t.path, t.data, sizes[i]);
		assert_open_fails(f, "bytes long");
	}
	write_file(t.path, t.data, t.size);
	int fd = open(t.path, O_WRONLY | O_APPEND);
	assert_int_equal(write(fd, "x", 1), 1);
	close(fd);
	assert_open_fails(f, "16385 bytes long, but 16384 were written");
	free(t.data);
}

static void write_60_entries(struct fixture *f)
{
	open_wal(f);
	for (uint64_t i = 1; i <= 60; i++)
		save_entry(f, i, /*term=*/1, /*size=*/1000);
	close_wal(f);
}

static void a_missing_middle_segment_is_refused(void **state)
{
	struct fixture *f = *state;
	char path[400];
	write_60_entries(f);
	segment_path(f, 2, path, sizeof(path));
	assert_int_equal(unlink(path), 0);
	assert_open_fails(f, "segment 00000003 is missing");
}

/* The rename changes the last digit of the first index in the name. */
static void a_renamed_segment_is_refused(void **state)
{
	struct fixture *f = *state;
	char from[400], to[400];
	write_60_entries(f);
	segment_path(f, LAST_SEGMENT, from, sizeof(from));
	snprintf(to, sizeof(to), "%s", from);
	to[strlen(to) - 5] ^= 1;
	assert_int_equal(rename(from, to), 0);
	assert_open_fails(f, "was renamed");
}

/* In the last segment, this would look like a crash. */
static void an_earlier_segment_without_its_last_frame_is_refused(void **state)
{
	struct fixture *f = *state;
	char path[400];
	size_t size;
	write_60_entries(f);
	segment_path(f, 1, path, sizeof(path));
	uint8_t *data = read_file(path, &size);
	size_t last = 0;
	for (size_t at = SEGMENT_HEAD; at < size; at += 64)
		if (memcmp(data + at, "wFRM", 4) == 0)
			last = at;
	memset(data + last, 0, size - last);
	write_file(path, data, size);
	assert_open_fails(f, "does not follow the segment before it");
	free(data);
}

static void damage_in_the_middle_of_an_earlier_segment_is_refused(void **state)
{
	struct fixture *f = *state;
	char path[400];
	size_t size;
	write_60_entries(f);
	segment_path(f, 1, path, sizeof(path));
	uint8_t *data = read_file(path, &size);
	memset(data + 8192, 0, SECTOR);
	write_file(path, data, size);
	assert_open_fails(f, "before the last segment");
	free(data);
}

static void garbage_after_the_last_frame_is_refused(void **state)
{
	struct fixture *f = *state;
	struct tail t = log_with_entry_sizes(f, (const uint32_t[]){100, 1000}, 2);
	size_t next = (t.end + 63) / 64 * 64;
	for (size_t i = 0; i < 300; i++)
		t.data[next + i] = (uint8_t)(i * 13 + 1);
	write_file(t.path, t.data, t.size);
	assert_open_fails(f, "damaged at offset");
	free(t.data);
}

/* A frame is written only after the one before it is synced. 4416 is the offset of the second. */
static void a_missing_frame_before_a_whole_one_is_refused(void **state)
{
	struct fixture *f = *state;
	struct tail t = log_with_entry_sizes(f, (const uint32_t[]){100, 1000, 1000}, 3);
	size_t second = SEGMENT_HEAD + STATE_FRAME + 192;
	assert_memory_equal(t.data + second, "wFRM", 4);
	memset(t.data + second, 0, t.offset - second);
	write_file(t.path, t.data, t.size);
	assert_open_fails(f, "damaged at offset 4416");
	free(t.data);
}

/* Two logs diverge after the first entry. A frame of one is copied into the other, where everything
 * but the checksum chain is valid. */
static void a_frame_of_another_history_in_the_middle_is_refused(void **state)
{
	struct fixture *f = *state;
	struct tail other = log_with_entry_sizes(f, (const uint32_t[]){100, 1000, 900}, 3);
	size_t second = SEGMENT_HEAD + STATE_FRAME + 192;
	fixture_teardown(state);
	assert_int_equal(fixture_setup(state), 0);
	f = *state;
	open_wal(f);
	save_entry(f, /*index=*/1, /*term=*/1, /*size=*/100);
	save_entry(f, /*index=*/2, /*term=*/2, /*size=*/1000);
	save_entry(f, /*index=*/3, /*term=*/2, /*size=*/900);
	close_wal(f);
	struct tail t = {.size = 0};
	segment_path(f, LAST_SEGMENT, t.path, sizeof(t.path));
	t.data = read_file(t.path, &t.size);
	assert_memory_equal(t.data + other.offset, "wFRM", 4);
	memcpy(t.data + second, other.data + second, other.offset - second);
	write_file(t.path, t.data, t.size);
	assert_open_fails(f, "does not follow the one before it");
	free(other.data);
	free(t.data);
}

static void a_frame_embedded_in_a_torn_entry_is_not_mistaken_for_damage(void **state)
{
	struct fixture *f = *state;
	/* The data of the torn entry holds a copy of a whole frame of another segment, as a copied
	 * log would. */
	struct tail other = log_with_entry_sizes(f, (const uint32_t[]){10, 10, 10, 10, 10, 10}, 6);
	size_t payload_at = FRAME_HEAD + RECORD_HEAD;
	uint8_t *data = calloc(1, 2048);
	memcpy(data + (64 - payload_at % 64) % 64, other.data + other.offset,
	       other.end - other.offset);
	for (size_t i = 1024; i < 2048; i++)
		data[i] = 1;
	fixture_teardown(state);
	assert_int_equal(fixture_setup(state), 0);
	f = *state;
	struct raft_entry e = {
		.term = 1, .index = 1, .type = RAFT_ENTRY_COMMAND, .size = 2048, .data = data};
	open_wal(f);
	for (uint64_t term = 1; term < 4; term++)
		assert_int_equal(wal_save(f->wal, &(struct raft_hard_state){.term = term},
					  /*entries=*/NULL, 0),
				 0);
	uint64_t last = wal_last(f->wal);
	assert_int_equal(wal_save(f->wal, /*hard=*/NULL, &e, 1), 0);
	close_wal(f);
	struct tail t = {.size = 0};
	segment_path(f, LAST_SEGMENT, t.path, sizeof(t.path));
	t.data = read_file(t.path, &t.size);
	for (t.end = t.size; t.data[t.end - 1] == 0; t.end--)
		;
	memset(t.data + t.end - 600, 0, 600);
	write_file(t.path, t.data, t.size);
	open_wal(f);
	assert_int_equal(wal_last(f->wal), last);
	assert_int_equal(wal_hard_state(f->wal).term, 3);
	free(other.data);
	free(t.data);
	free(data);
}

static void an_unfinished_segment_is_removed(void **state)
{
	struct fixture *f = *state;
	char path[400];
	write_60_entries(f);
	snprintf(path, sizeof(path), "%s/next.tmp", f->dir);
	write_file(path, (const uint8_t *)"half", 4);
	assert_opens_with(f, /*last=*/60);
	assert_int_equal(access(path, F_OK), -1);
}

/* Byte 8 of the header is the format, and its checksum is at 68. */
static void an_unknown_log_format_is_refused_and_named(void **state)
{
	struct fixture *f = *state;
	struct tail t = log_with_entry_sizes(f, (const uint32_t[]){100}, 1);
	t.data[8] = 9;
	uint32_t crc = crc32c(/*crc=*/0, t.data, 68);
	memcpy(t.data + 68, &crc, sizeof(crc));
	write_file(t.path, t.data, t.size);
	assert_int_equal(try_open_wal(f, CLUSTER, NODE), -EPROTONOSUPPORT);
	assert_non_null(strstr(f->why.text, "log format 9"));
	free(t.data);
}

/* The flipped bit is in the second of three entries. */
static void a_refused_log_is_left_as_it_was(void **state)
{
	struct fixture *f = *state;
	size_t size;
	struct tail t = log_with_entry_sizes(f, (const uint32_t[]){100, 1000, 1000}, 3);
	t.data[t.offset - 500] ^= 4;
	write_file(t.path, t.data, t.size);
	assert_open_fails(f, "damaged at offset");
	uint8_t *after = read_file(t.path, &size);
	assert_int_equal(size, t.size);
	assert_memory_equal(after, t.data, size);
	free(after);
	free(t.data);
}

/* The read must deliver the entries before the damaged byte, and then fail. */
static void wal_read_detects_damage_that_occurs_after_open(void **state)
{
	struct fixture *f = *state;
	char path[400];
	struct expected x = {.next = 1};
	write_60_entries(f);
	open_wal(f);
	segment_path(f, 0, path, sizeof(path));
	int fd = open(path, O_WRONLY);
	assert_int_equal(pwrite(fd, "!", 1, 9000), 1);
	close(fd);
	assert_int_equal(wal_read(f->wal, /*lo=*/1, /*hi=*/61, SIZE_MAX, fixture_check_entry, &x),
			 -EBADMSG);
	assert_in_range(x.count, 1, 10);
}

/* Wherever a byte is corrupt, the entries before it are recovered, and the log accepts new entries
 * after them. */
static void salvage_keeps_the_entries_before_the_damage(void **state)
{
	struct fixture *f = *state;
	static const size_t places[] = {20, SEGMENT_HEAD + 50, SEGMENT_HEAD + 1500, 9000};
	uint32_t sizes[40];
	for (int i = 0; i < 40; i++)
		sizes[i] = 1000;
	for (int segment = 0; segment < 3; segment++)
		for (size_t p = 0; p < sizeof(places) / sizeof(places[0]); p++) {
			char path[400];
			size_t size;
			free(log_with_entry_sizes(f, sizes, 40).data);
			segment_path(f, segment, path, sizeof(path));
			uint8_t *data = read_file(path, &size);
			data[places[p]] ^= 0x55;
			write_file(path, data, size);
			free(data);
			assert_int_equal(try_open_wal(f, CLUSTER, NODE), -EBADMSG);
			struct wal_config config = {.dir = f->dir,
						    .cluster_id = CLUSTER,
						    .node_id = NODE,
						    .segment_bytes = f->segment_bytes,
						    .salvage = true};
			assert_int_equal(wal_open(&config, &f->wal, &f->why), 0);
			uint64_t last = wal_last(f->wal);
			assert_in_range(last, segment * 8, 39);
			if (last > 0)
				assert_log_entries(f, /*from=*/1, last + 1, /*term=*/1);
			save_entry(f, last + 1, /*term=*/2, /*size=*/100);
			reopen_wal(f);
			assert_int_equal(wal_last(f->wal), last + 1);
			close_wal(f);
			char names[64][64];
			for (int n = list_wal_segments(f, names, /*names_max=*/64); n-- > 0;) {
				snprintf(path, sizeof(path), "%s/%s", f->dir, names[n]);
				unlink(path);
			}
		}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_last_frame_torn_at_any_byte_is_truncated),
		TEST(a_last_frame_with_any_sectors_missing_is_truncated),
		TEST(an_all_zero_entry_is_truncated_if_torn_but_refused_if_corrupt),
		TEST(a_flipped_bit_in_an_earlier_frame_is_refused),
		TEST(a_flipped_bit_in_padding_is_refused),
		TEST(a_flipped_bit_in_a_complete_last_frame_is_refused),
		TEST(a_flipped_bit_in_a_segments_head_is_refused),
		TEST(a_truncated_segment_is_refused),
		TEST(a_missing_middle_segment_is_refused),
		TEST(a_renamed_segment_is_refused),
		TEST(an_earlier_segment_without_its_last_frame_is_refused),
		TEST(damage_in_the_middle_of_an_earlier_segment_is_refused),
		TEST(garbage_after_the_last_frame_is_refused),
		TEST(a_missing_frame_before_a_whole_one_is_refused),
		TEST(a_frame_of_another_history_in_the_middle_is_refused),
		TEST(a_frame_embedded_in_a_torn_entry_is_not_mistaken_for_damage),
		TEST(an_unfinished_segment_is_removed),
		TEST(an_unknown_log_format_is_refused_and_named),
		TEST(a_refused_log_is_left_as_it_was),
		TEST(wal_read_detects_damage_that_occurs_after_open),
		TEST(salvage_keeps_the_entries_before_the_damage),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
