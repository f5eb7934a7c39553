/* Tests reading a directory while entries are added and removed.
 *
 * Each test is a "rule" of posix.h. It runs as root in a new, empty working directory on a single
 * node, with umask 0, first on a linearizable mount and then on a serial one. The expect_ macros
 * record a failure and let the rule continue. posix_make() creates a file of a given type, and
 * posix_stat() is lstat(2). posix_as() switches to a user with a primary and a supplementary
 * group. */
#include "tests/lib/files.h"
#include "tests/lib/posix.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define MANY 500

/* Creates the empty files n0000, n0001 and so on. */
static void make_many(int count)
{
	for (int i = 0; i < count; i++)
		expect_ok(mknod(path("n%04d", i), S_IFREG | 0644, 0));
}

/* Reads `d` from its current position, and counts each of the names n0000 to n0999 in `seen`.
 * Returns the number of other names. */
static int count_names(DIR *d, int seen[1000])
{
	int others = 0;

	for (struct dirent *e = readdir(d); e; e = readdir(d)) {
		if (e->d_name[0] == 'n')
			seen[strtol(e->d_name + 1, NULL, 10) % 1000]++;
		else if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
			others++;
	}
	return others;
}

static void readdir_reports_types_and_inode_numbers(void)
{
	static const unsigned char types[POSIX_TYPES] = {
		[REGULAR] = DT_REG,      [DIRECTORY] = DT_DIR,   [FIFO] = DT_FIFO,
		[BLOCK_DEVICE] = DT_BLK, [CHAR_DEVICE] = DT_CHR, [SOCKET] = DT_SOCK,
		[SYMLINK] = DT_LNK,
	};
	int found = 0;

	expect_ok(mkdir("d", 0755));
	for (enum posix_type type = 0; type < POSIX_TYPES; type++)
		posix_make(type, path("d/%d", (int)type));
	DIR *d = opendir("d");
	for (struct dirent *e = readdir(d); e; e = readdir(d)) {
		posix_failure_context("%s", e->d_name);
		expect_equal(e->d_ino, posix_stat(path("d/%s", e->d_name)).st_ino);
		if (e->d_name[0] == '.') {
			expect_equal(e->d_type, DT_DIR);
			continue;
		}
		expect_equal(e->d_type, types[e->d_name[0] - '0']);
		found++;
	}
	expect_equal(found, POSIX_TYPES);
	expect_ok(closedir(d));
}

static void readdir_begins_with_dot_and_dotdot_also_after_a_move(void)
{
	static const char *const places[] = {".", "a", "a/b", "a/b/c"};

	expect_ok(mkdir("a", 0755));
	expect_ok(mkdir("a/b", 0755));
	expect_ok(mkdir("a/b/c", 0755));
	for (int moved = 0; moved < 2; moved++) {
		for (size_t i = 0; i < sizeof(places) / sizeof(*places); i++) {
			const char *place =
				moved && i > 1 ? path("moved%s", places[i] + 3) : places[i];
			posix_failure_context("%s", place);
			DIR *d = opendir(place);
			struct dirent *e = readdir(d);
			expect_true(e && strcmp(e->d_name, ".") == 0);
			expect_equal(e ? e->d_ino : 0, posix_stat(place).st_ino);
			e = readdir(d);
			expect_true(e && strcmp(e->d_name, "..") == 0);
			expect_equal(e ? e->d_ino : 0, posix_stat(path("%s/..", place)).st_ino);
			expect_ok(closedir(d));
		}
		if (!moved)
			expect_ok(rename("a/b", "moved"));
	}
	struct stat root, above;
	expect_ok(stat(posix_cluster()->nodes[0].mount, &root));
	expect_ok(stat("..", &above));
	expect_equal(root.st_ino, above.st_ino);
}

static void readdir_returns_every_name_once(void)
{
	int seen[1000] = {0};

	make_many(MANY);
	DIR *d = opendir(".");
	expect_equal(count_names(d, seen), 0);
	for (int i = 0; i < 1000; i++)
		expect_equal(seen[i], i < MANY);
	expect_ok(closedir(d));
}

static void readdir_returns_unchanged_names_once_amid_changes(void)
{
	int seen[1000] = {0}, reads = 0;

	make_many(MANY);
	DIR *d = opendir(".");
	/* During the listing, every third name is removed, new names appear, and some are
	 * renamed. */
	for (struct dirent *e = readdir(d); e; e = readdir(d)) {
		int i = reads++;
		if (e->d_name[0] == 'n')
			seen[strtol(e->d_name + 1, NULL, 10) % 1000]++;
		if (i < MANY && i % 3 == 0)
			expect_ok(unlink(path("n%04d", i)));
		if (i < 100)
			expect_ok(mknod(path("later%d", i), S_IFREG | 0644, 0));
		if (i >= MANY / 2 && i < MANY / 2 + 20 && i % 3 == 1)
			expect_ok(rename(path("n%04d", i), path("other%d", i)));
	}
	for (int i = 0; i < MANY; i++) {
		posix_failure_context("n%04d", i);
		bool stayed = i % 3 == 2 || (i % 3 == 1 && (i < MANY / 2 || i >= MANY / 2 + 20));
		expect_true(stayed ? seen[i] == 1 : seen[i] <= 1);
	}
	/* After a rewind, the listing shows the current entries. */
	rewinddir(d);
	int again[1000] = {0};
	count_names(d, again);
	for (int i = 0; i < MANY; i++)
		expect_equal(again[i], access(path("n%04d", i), F_OK) == 0);
	expect_ok(closedir(d));
}

static void telldir_positions_survive_unlinks(void)
{
	long places[MANY + 2];
	char names[MANY + 2][16];
	int count = 0;

	make_many(MANY);
	DIR *d = opendir(".");
	for (;;) {
		long place = telldir(d);
		struct dirent *e = readdir(d);
		if (!e)
			break;
		places[count] = place;
		snprintf(names[count++], sizeof(names[0]), "%.15s", e->d_name);
	}
	expect_equal(count, MANY + 2);
	for (int i = 0; i < MANY; i += 2)
		expect_ok(unlink(path("n%04d", i)));
	/* A removed name may or may not appear. A remaining name must appear at its saved
	 * position. */
	for (int i = count - 1; i >= 0; i -= 7) {
		posix_failure_context("%s", names[i]);
		seekdir(d, places[i]);
		struct dirent *e = readdir(d);
		expect_true(e != NULL);
		if (e && access(names[i], F_OK) == 0)
			expect_true(strcmp(e->d_name, names[i]) == 0);
		expect_equal(telldir(d), i + 1 < count ? places[i + 1] : telldir(d));
	}
	expect_ok(closedir(d));
}

#define PLACES 80

struct places {
	long at[PLACES];
	char names[PLACES][16];
	int count;
};

static void record_positions(DIR *d, struct places *p)
{
	struct dirent *e;

	for (p->count = 0; p->count < PLACES && (p->at[p->count] = telldir(d), e = readdir(d));
	     p->count++)
		snprintf(p->names[p->count], sizeof(p->names[0]), "%.15s", e->d_name);
}

/* Each saved position must lead to its name. The first position is exempt, because a seek to the
 * start is a rewind. */
static void assert_seekdir_finds_each_name(DIR *d, const struct places *p)
{
	for (int i = 0; i < p->count; i++) {
		posix_failure_context("%s", p->names[i]);
		seekdir(d, p->at[i]);
		struct dirent *e = readdir(d);
		expect_true(e && (i == 0 || strcmp(e->d_name, p->names[i]) == 0));
	}
}

/* Four files are still open, so only the mount knows them when the positions are taken. Their names
 * sort before, among and after the 70 stored ones. */
static void telldir_positions_survive_the_writeback_of_new_files(void)
{
	static const char *const made[] = {"a", "n0030x", "n0063x", "z"};
	struct places p;
	int fds[4];

	make_many(70);
	for (int i = 0; i < 4; i++)
		expect_ok(fds[i] = open(made[i], O_WRONLY | O_CREAT, 0644));
	DIR *d = opendir(".");
	record_positions(d, &p);
	expect_equal(p.count, 2 + 70 + 4);
	for (int i = 0; i < 4; i++)
		expect_ok(fsync(fds[i]) < 0 ? -1 : close(fds[i]));
	assert_seekdir_finds_each_name(d, &p);
	expect_ok(closedir(d));
	/* An NFS server opens the directory again for each read. */
	d = opendir(".");
	assert_seekdir_finds_each_name(d, &p);
	expect_ok(closedir(d));
}

static void telldir_positions_survive_new_names_and_rewinds(void)
{
	struct places p;

	make_many(5);
	DIR *d = opendir(".");
	record_positions(d, &p);
	for (int i = 0; i < 3; i++) {
		int seen[1000] = {0};
		expect_ok(mknod(path("a%d", i), S_IFREG | 0644, 0));
		assert_seekdir_finds_each_name(d, &p);
		rewinddir(d);
		expect_equal(count_names(d, seen), i + 1);
	}
	expect_ok(closedir(d));
}

static void unlinking_during_readdir_skips_no_entry(void)
{
	int removed = 0;

	expect_ok(mkdir("d", 0755));
	expect_ok(chdir("d"));
	make_many(MANY);
	DIR *d = opendir(".");
	for (struct dirent *e = readdir(d); e; e = readdir(d)) {
		if (e->d_name[0] == '.')
			continue;
		expect_ok(unlink(e->d_name));
		removed++;
	}
	expect_equal(removed, MANY);
	rewinddir(d);
	int seen[1000] = {0};
	expect_equal(count_names(d, seen), 0);
	expect_ok(closedir(d));
	expect_ok(chdir(".."));
	expect_ok(rmdir("d"));
}

struct linux_dirent64 {
	uint64_t ino;
	int64_t offset;
	unsigned short size;
	unsigned char type;
	char name[];
};

/* With the smallest buffer, each call returns one entry. Each call continues at the offset that the
 * previous call returned. */
static void getdents_with_a_tiny_buffer_returns_every_name_once(void)
{
	_Alignas(8) char buffer[64];
	int seen[1000] = {0};
	off_t next = 0;

	make_many(100);
	int fd = (int)expect_ok(open(".", O_RDONLY | O_DIRECTORY));
	for (;;) {
		expect_equal(lseek(fd, next, SEEK_SET), next);
		long got = syscall(SYS_getdents64, fd, buffer, sizeof(buffer));
		expect_true(got >= 0);
		if (got <= 0)
			break;
		const struct linux_dirent64 *e = (void *)buffer;
		if (e->name[0] == 'n')
			seen[strtol(e->name + 1, NULL, 10) % 1000]++;
		next = e->offset;
	}
	for (int i = 0; i < 100; i++)
		expect_equal(seen[i], 1);
	/* A buffer of 8 bytes is too small for any entry. */
	expect_errno(EINVAL, syscall(SYS_getdents64, (lseek(fd, 0, SEEK_SET), fd), buffer, 8));
	expect_ok(close(fd));
}

static void two_directory_streams_are_independent(void)
{
	int one[1000] = {0}, two[1000] = {0};

	make_many(MANY);
	DIR *a = opendir("."), *b = opendir(".");
	for (int i = 0; i < 10; i++)
		readdir(a);
	count_names(b, two);
	rewinddir(a);
	count_names(a, one);
	for (int i = 0; i < MANY; i++) {
		expect_equal(one[i], 1);
		expect_equal(two[i], 1);
	}
	expect_ok(closedir(a));
	expect_ok(closedir(b));
}

static void a_file_that_was_just_written_is_listed_and_one_that_was_removed_is_not(void)
{
	char names[256];

	expect_ok(mkdir("d", 0755));
	for (int i = 0; i < 20; i++) {
		expect_ok(file_write(path("d/f%d", i), "x"));
		dir_names("d", names, sizeof(names));
		assert_string_equal(names, formatted("f%d ", i));
		expect_ok(unlink(path("d/f%d", i)));
		dir_names("d", names, sizeof(names));
		assert_string_equal(names, "");
	}
}

static void listing_needs_a_directory_that_may_be_read(void)
{
	posix_make(REGULAR, "f");
	expect_ok(mkdir("d", 0711));
	errno = 0;
	expect_true(opendir("f") == NULL && errno == ENOTDIR);
	expect_true(opendir("none") == NULL && errno == ENOENT);
	posix_as(/*uid=*/65534, /*gid=*/65534, 65534);
	expect_true(opendir("d") == NULL && errno == EACCES);
}

static void a_removed_directory_keeps_its_mode_and_owner_while_it_is_open(void)
{
	struct statx st;

	expect_ok(mkdir("d", 0710));
	expect_ok(chown("d", 5, 6));
	int fd = open("d", O_PATH | O_CLOEXEC);
	expect_ok(rmdir("d"));
	expect_ok(statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &st));
	close(fd);
	expect_equal(st.stx_mode, S_IFDIR | 0710);
	expect_equal(st.stx_uid, 5);
	expect_equal(st.stx_gid, 6);
	expect_equal(st.stx_nlink, 0);
}

static const struct posix_rule rules[] = {
	POSIX_RULE(a_removed_directory_keeps_its_mode_and_owner_while_it_is_open),
	POSIX_RULE(readdir_reports_types_and_inode_numbers),
	POSIX_RULE(readdir_begins_with_dot_and_dotdot_also_after_a_move),
	POSIX_RULE(readdir_returns_every_name_once),
	POSIX_RULE(readdir_returns_unchanged_names_once_amid_changes),
	POSIX_RULE(telldir_positions_survive_unlinks),
	POSIX_RULE(telldir_positions_survive_the_writeback_of_new_files),
	POSIX_RULE(telldir_positions_survive_new_names_and_rewinds),
	POSIX_RULE(unlinking_during_readdir_skips_no_entry),
	POSIX_RULE(getdents_with_a_tiny_buffer_returns_every_name_once),
	POSIX_RULE(two_directory_streams_are_independent),
	POSIX_RULE(a_file_that_was_just_written_is_listed_and_one_that_was_removed_is_not),
	POSIX_RULE(listing_needs_a_directory_that_may_be_read),
};

int main(void)
{
	return posix_run(rules, sizeof(rules) / sizeof(*rules));
}
