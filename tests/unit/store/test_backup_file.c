/* Tests backup files. A file appears complete or not at all, and any changed byte is detected.
 *
 * A `struct fixture` is a new store (`m`) at revision 1, which the tests change directly. Helpers
 * such as put_file run one command each, and return the new revision. mvcc_flush commits the write
 * buffer to LMDB. */
#include "base/error.h"
#include "tests/unit/fixtures/mvcc.h"

#include "store/snapshot/backup_file.h"
#include "tests/lib/intern.h"

#include <fcntl.h>

enum { ALL_CHUNKS = 100 };

static struct error why; /* The message of the last failed call. */

static const char *file_path(const struct fixture *f)
{
	char path[300];
	snprintf(path, sizeof path, "%s.snap", f->dir);
	return intern(path);
}

static const char *temporary_path(const struct fixture *f)
{
	char path[310];
	snprintf(path, sizeof path, "%s.tmp", file_path(f));
	return intern(path);
}

static struct backup_file *create(struct fixture *f, struct span manifest)
{
	struct backup_file *file = NULL;
	if (backup_file_create(file_path(f), manifest, (struct span){0}, &file, &why))
		fail_msg("%s", why.text);
	return file;
}

/* Writes at most `chunks` chunks of the current store to the file. Returns the result of finishing
 * the file. */
static int save(struct fixture *f, int chunks)
{
	struct mvcc_dump *d;
	struct dump_position at = {0};
	struct writer w = {0};
	/* On a member, the first command has raised the format. */
	mvcc_begin(f->m, mvcc_applied(f->m) + 1, /*term=*/1);
	mvcc_raise_format(f->m, MVCC_FORMAT_LATEST);
	mvcc_end(f->m, mvcc_last_time(f->m));
	assert_int_equal(mvcc_flush(f->m), 0);
	assert_int_equal(mvcc_dump_open(f->m, &d), 0);
	struct backup_file *file = create(f, mvcc_dump_manifest(d));
	for (int more = 1; more && chunks > 0; chunks--) {
		writer_clear(&w);
		more = mvcc_dump_read(d, &at, &w);
		assert_int_equal(backup_file_add(file, (struct span){w.data, w.size}, &why), 0);
		assert_int_equal(access(file_path(f), F_OK), -1);
	}
	writer_free(&w);
	mvcc_dump_close(d);
	return backup_file_finish(file, &why);
}

/* Reads the whole file. Returns 0, or the first error, which must come with a one-line message.
 * `out` may be NULL. */
static int read_all(struct fixture *f, struct load_progress *out)
{
	struct backup_file *file;
	struct span chunk;
	why.text[0] = 0;
	int rc = backup_file_open(file_path(f), &file, &why);
	if (rc == 0) {
		do
			rc = backup_file_next(file, &chunk, &why);
		while (rc == 1);
		if (out)
			*out = *backup_file_progress(file);
		backup_file_close(file);
	}
	assert_true(rc == 0 || (why.text[0] && !strchr(why.text, '\n')));
	assert_null(strstr(why.text, "use the version")); /* This version wrote the file. */
	return rc;
}

static void put_200_files(struct fixture *f)
{
	static char large[3001];
	memset(large, 'x', sizeof large - 1);
	for (int i = 0; i < 200; i++) {
		char key[20];
		snprintf(key, sizeof key, "file %d", i);
		put_file(f, key, large);
	}
}

/* The 200 files and the root directory fill three chunks. */
static void backup_contains_every_record(void **state)
{
	struct fixture *f = *state;
	struct load_progress p;
	put_200_files(f);
	assert_int_equal(save(f, ALL_CHUNKS), 0);
	assert_int_equal(access(temporary_path(f), F_OK), -1);
	assert_int_equal(read_all(f, &p), 0);
	assert_int_equal(p.entries[0], 201);
	assert_int_equal(p.chunks, 3);
}

/* The files have 600 KB together, and all the same content. */
static void backup_file_is_compressed(void **state)
{
	struct fixture *f = *state;
	struct stat st;
	put_200_files(f);
	assert_int_equal(save(f, ALL_CHUNKS), 0);
	assert_int_equal(stat(file_path(f), &st), 0);
	assert_in_range(st.st_size, 1, 30000);
}

static void incomplete_backup_leaves_no_file(void **state)
{
	struct fixture *f = *state;
	put_200_files(f);
	assert_int_equal(save(f, /*chunks=*/2), -EBADMSG);
	assert_non_null(strstr(why.text, "is incomplete"));
	assert_int_equal(access(file_path(f), F_OK), -1);
	assert_int_equal(access(temporary_path(f), F_OK), -1);
}

/* The second backup is abandoned after a bad chunk. */
static void failed_backup_keeps_the_previous_file(void **state)
{
	struct fixture *f = *state;
	struct mvcc_dump *d;
	put_file(f, "a", "1");
	assert_int_equal(save(f, ALL_CHUNKS), 0);
	put_file(f, "a", "2");
	assert_int_equal(mvcc_dump_open(f->m, &d), 0);
	struct backup_file *file = create(f, mvcc_dump_manifest(d));
	assert_int_equal(backup_file_add(file, (struct span){"rubbish", 7}, &why), -EBADMSG);
	backup_file_abandon(file);
	mvcc_dump_close(d);
	assert_int_equal(access(temporary_path(f), F_OK), -1);
	assert_int_equal(read_all(f, /*progress=*/NULL), 0);
	/* A temporary file left by a dead process is overwritten. */
	int fd = open(temporary_path(f), O_WRONLY | O_CREAT, 0600);
	assert_int_equal(write(fd, "rubbish", 7), 7);
	close(fd);
	unlink(file_path(f));
	assert_int_equal(save(f, ALL_CHUNKS), 0);
	assert_int_equal(read_all(f, /*progress=*/NULL), 0);
}

static void put_bytes(struct fixture *f, const uint8_t *bytes, size_t size)
{
	int fd = open(file_path(f), O_WRONLY | O_CREAT | O_TRUNC, 0600);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, bytes, size), size);
	close(fd);
}

static void any_changed_missing_or_extra_byte_is_detected(void **state)
{
	struct fixture *f = *state;
	struct stat st;
	put_file(f, "a", "1");
	put_file(f, "a", "2");
	assert_int_equal(save(f, ALL_CHUNKS), 0);
	int fd = open(file_path(f), O_RDONLY);
	assert_int_equal(fstat(fd, &st), 0);
	size_t size = (size_t)st.st_size;
	uint8_t *bytes = malloc(size + 1);
	assert_int_equal(read(fd, bytes, size), size);
	close(fd);
	/* These masks also turn one known format into the other, and clear CHUNK_COMPRESSED. */
	static const uint8_t masks[] = {0x03, 0x04, 0x80};
	for (size_t i = 0; i < size * sizeof masks; i++) {
		bytes[i % size] ^= masks[i / size];
		put_bytes(f, bytes, size);
		assert_int_equal(read_all(f, /*progress=*/NULL), -EBADMSG);
		bytes[i % size] ^= masks[i / size];
	}
	for (size_t i = 0; i < size; i++) {
		put_bytes(f, bytes, i);
		assert_int_equal(read_all(f, /*progress=*/NULL), -EBADMSG);
	}
	bytes[size] = 0;
	put_bytes(f, bytes, size + 1);
	assert_int_equal(read_all(f, /*progress=*/NULL), -EBADMSG);
	assert_non_null(strstr(why.text, "trailing data"));
	put_bytes(f, bytes, size);
	assert_int_equal(read_all(f, /*progress=*/NULL), 0);
	unlink(file_path(f));
	assert_int_equal(read_all(f, /*progress=*/NULL), -ENOENT);
	free(bytes);
}

static int teardown(void **state)
{
	struct fixture *f = *state;
	unlink(file_path(f));
	unlink(temporary_path(f));
	return fixture_teardown(state);
}

/* Reading a directory serves as the I/O error. */
static void read_error_is_not_reported_as_corruption(void **state)
{
	struct fixture *f = *state;
	struct backup_file *file;
	assert_int_equal(backup_file_open(f->dir, &file, &why), -EISDIR);
}

#define story(name) cmocka_unit_test_setup_teardown(name, fixture_setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		story(backup_contains_every_record),
		story(backup_file_is_compressed),
		story(incomplete_backup_leaves_no_file),
		story(failed_backup_keeps_the_previous_file),
		story(any_changed_missing_or_extra_byte_is_detected),
		story(read_error_is_not_reported_as_corruption),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
