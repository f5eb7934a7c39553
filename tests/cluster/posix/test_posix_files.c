/* Tests file contents: open flags, sizes, holes, unlinked files and mappings.
 *
 * Each test is a "rule" of posix.h. It runs as root in a new, empty working directory on a single
 * node, with umask 0, first on a linearizable mount and then on a serial one. The expect_ macros
 * record a failure and let the rule continue. posix_make() creates a file of a given type, and
 * posix_stat() is lstat(2). posix_as() switches to a user with a primary and a supplementary
 * group. */
#include "tests/lib/files.h"
#include "tests/lib/posix.h"

#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define ALICE 65534
#define STAFF 65530
#define MIB (1024 * 1024)

static void open_honours_o_creat_o_excl_and_the_creation_mode(void)
{
	expect_errno(ENOENT, open("f", O_WRONLY));
	expect_errno(ENOENT, open("f", O_RDONLY | O_TRUNC));
	expect_ok(close((int)expect_ok(open("f", O_RDONLY | O_CREAT | O_EXCL, 0600))));
	expect_errno(EEXIST, open("f", O_RDWR | O_CREAT | O_EXCL, 0600));
	expect_ok(close((int)expect_ok(open("f", O_RDWR | O_CREAT, 0644))));
	expect_equal(posix_mode("f"), 0600);
	/* Older kernels accept this pair of flags, and then find that the file is no directory. */
	bool accepted = open("/dev/null", O_CREAT | O_DIRECTORY, 0) < 0 && errno == ENOTDIR;
	expect_errno(accepted ? ENOTDIR : EINVAL, open("f", O_CREAT | O_DIRECTORY | O_RDWR, 0644));
	expect_ok(symlink("target", "link"));
	expect_errno(EEXIST, open("link", O_WRONLY | O_CREAT | O_EXCL, 0644));
	expect_errno(ELOOP, open("link", O_WRONLY | O_CREAT | O_NOFOLLOW, 0644));
	expect_errno(ENOENT, open("target", O_RDONLY));
	/* The creator of a file can write to it even if its mode is 0. */
	int fd = (int)expect_ok(open("none", O_WRONLY | O_CREAT, 0));
	expect_equal(write(fd, "x", 1), 1);
	expect_ok(close(fd));
	expect_equal(posix_mode("none"), 0);
	expect_ok(chmod(".", 0777));
	posix_as(ALICE, STAFF, STAFF);
	fd = (int)expect_ok(open("hers", O_RDWR | O_CREAT, 0));
	expect_equal(write(fd, "x", 1), 1);
	expect_ok(ftruncate(fd, 5));
	expect_ok(close(fd));
	expect_errno(EACCES, open("hers", O_RDONLY));
	expect_equal(posix_stat("hers").st_size, 5);
}

static void directories_open_for_reading_only(void)
{
	expect_ok(mkdir("d", 0755));
	expect_errno(EISDIR, open("d", O_WRONLY));
	expect_errno(EISDIR, open("d", O_RDWR));
	expect_errno(EISDIR, open("d", O_RDONLY | O_TRUNC));
	expect_errno(EISDIR, open("d", O_WRONLY | O_CREAT, 0644));
	expect_errno(EISDIR, open("d", O_RDONLY | O_CREAT, 0644));
	int fd = (int)expect_ok(open("d", O_RDONLY | O_DIRECTORY));
	char byte;
	expect_errno(EISDIR, read(fd, &byte, 1));
	expect_errno(EBADF, write(fd, "x", 1));
	expect_errno(EINVAL, ftruncate(fd, 0));
	expect_ok(fsync(fd));
	expect_ok(close(fd));
	expect_errno(EISDIR, truncate("d", 0));
	posix_make(REGULAR, "f");
	expect_errno(ENOTDIR, open("f", O_RDONLY | O_DIRECTORY));
	fd = (int)expect_ok(open("f", O_PATH));
	expect_errno(EBADF, read(fd, &byte, 1));
	expect_ok(fstat(fd, &(struct stat){0}));
	expect_ok(close(fd));
}

static void descriptor_enforces_its_access_mode(void)
{
	char byte;

	posix_create_file("f", "text", 4);
	int fd = (int)expect_ok(open("f", O_RDONLY));
	expect_errno(EBADF, write(fd, "x", 1));
	expect_errno(EINVAL, ftruncate(fd, 0));
	expect_errno(EBADF, fallocate(fd, 0, 0, 10));
	expect_ok(fsync(fd));
	expect_ok(fchmod(fd, 0600));
	expect_ok(close(fd));
	fd = (int)expect_ok(open("f", O_WRONLY));
	expect_errno(EBADF, read(fd, &byte, 1));
	expect_equal(write(fd, "T", 1), 1);
	expect_ok(close(fd));
	expect_true(posix_file_is("f", "Text", 4));
	expect_errno(EBADF, close(fd));
}

static void fifos_and_unix_sockets_carry_data(void)
{
	char byte = 0;
	struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = "socket"};

	expect_ok(mkfifo("p", 0600));
	expect_errno(ENXIO, open("p", O_WRONLY | O_NONBLOCK));
	int reader = (int)expect_ok(open("p", O_RDONLY | O_NONBLOCK));
	int writer = (int)expect_ok(open("p", O_WRONLY | O_NONBLOCK | O_TRUNC));
	expect_equal(write(writer, "x", 1), 1);
	expect_equal(read(reader, &byte, 1), 1);
	expect_equal(byte, 'x');
	expect_errno(ESPIPE, lseek(reader, 0, SEEK_SET));
	expect_ok(close(writer));
	expect_ok(close(reader));
	expect_equal(posix_stat("p").st_size, 0);
	expect_errno(EINVAL, truncate("p", 0));
	int listener = (int)expect_ok(socket(AF_UNIX, SOCK_STREAM, 0));
	int caller = (int)expect_ok(socket(AF_UNIX, SOCK_STREAM, 0));
	expect_ok(bind(listener, (struct sockaddr *)&address, sizeof(address)));
	expect_errno(EADDRINUSE, bind(caller, (struct sockaddr *)&address, sizeof(address)));
	expect_ok(listen(listener, 1));
	expect_ok(connect(caller, (struct sockaddr *)&address, sizeof(address)));
	int served = (int)expect_ok(accept(listener, NULL, NULL));
	expect_equal(write(caller, "y", 1), 1);
	expect_equal(read(served, &byte, 1), 1);
	expect_equal(byte, 'y');
	expect_errno(ENXIO, open("socket", O_RDONLY));
	expect_ok(close(served));
	expect_ok(close(caller));
	expect_ok(close(listener));
	caller = (int)expect_ok(socket(AF_UNIX, SOCK_STREAM, 0));
	expect_errno(ECONNREFUSED, connect(caller, (struct sockaddr *)&address, sizeof(address)));
	expect_ok(close(caller));
	expect_equal(posix_stat("socket").st_mode & S_IFMT, S_IFSOCK);
}

/* True if the file has `size` bytes: the first `count` from `data`, and then zeros. */
static bool is_padded(const char *name, const char *data, size_t count, size_t size)
{
	size_t got;
	char *content = file_load(name, &got);
	bool so = content && got == size && memcmp(content, data, count < size ? count : size) == 0;

	for (size_t i = count; so && i < size; i++)
		so = content[i] == 0;
	free(content);
	return so;
}

/* `kept` is how much of the original data all sizes so far have left. */
static void truncate_shrinks_a_file_or_extends_it_with_zeros(void)
{
	static const size_t sizes[] = {1,     10, 0,       4095, 4096, 4097,  100, 40000, 32752,
				       32753, 5,  1234567, 567,  567,  70000, 0,   3};
	static char data[100];
	enum { BY_PATH, THEN_CLOSE, THEN_SYNC, STILL_OPEN, WAYS };

	memset(data, 'd', sizeof(data));
	for (int way = 0; way < WAYS; way++) {
		posix_create_file("f", data, sizeof(data));
		size_t kept = sizeof(data);
		for (size_t i = 0; i < sizeof(sizes) / sizeof(*sizes); i++) {
			posix_failure_context("way %d, size %zu", way, sizes[i]);
			int fd = (int)expect_ok(open("f", O_RDWR));
			if (way == BY_PATH)
				expect_ok(truncate("f", (off_t)sizes[i]));
			else
				expect_ok(ftruncate(fd, (off_t)sizes[i]));
			if (way == THEN_SYNC)
				expect_ok(fsync(fd));
			if (way != STILL_OPEN)
				expect_ok(close(fd));
			kept = sizes[i] < kept ? sizes[i] : kept;
			expect_equal(posix_stat("f").st_size, sizes[i]);
			expect_true(is_padded("f", data, kept, sizes[i]));
			if (way == STILL_OPEN)
				expect_ok(close(fd));
		}
		expect_ok(unlink("f"));
	}
}

/* The default of max_file= is 64 MiB. */
static void negative_sizes_and_sizes_over_max_file_are_refused(void)
{
	posix_create_file("f", "text", 4);
	int fd = (int)expect_ok(open("f", O_RDWR));
	expect_errno(EINVAL, truncate("f", -1));
	expect_errno(EINVAL, truncate("f", LONG_MIN));
	expect_errno(EINVAL, ftruncate(fd, -1));
	expect_errno(EFBIG, truncate("f", 999999999999999));
	expect_errno(EFBIG, ftruncate(fd, 999999999999999));
	expect_errno(EFBIG, truncate("f", 64 * MIB + 1));
	expect_errno(EFBIG, ftruncate(fd, 64 * MIB + 1));
	expect_errno(EFBIG, fallocate(fd, 0, 0, 64 * MIB + 1));
	expect_errno(EINVAL, pwrite(fd, "x", 1, -1));
	expect_equal(posix_stat("f").st_size, 4);
	expect_ok(ftruncate(fd, 64 * MIB));
	expect_ok(close(fd));
	expect_equal(posix_stat("f").st_size, 64 * MIB);
	expect_ok(truncate("f", 4));
	expect_true(posix_file_is("f", "text", 4));
}

/* After a refused write, close(2) fails too, and no part of the change is stored. The write at 64
 * MiB exceeds max_file=. */
static void after_a_refused_write_the_close_fails_and_nothing_changes(void)
{
	posix_create_file("f", "text", 4);
	int fd = (int)expect_ok(open("f", O_RDWR | O_TRUNC));
	expect_equal(pwrite(fd, "T", 1, 0), 1);
	expect_errno(EFBIG, pwrite(fd, "x", 1, 64 * MIB));
	expect_errno(EFBIG, close(fd));
	expect_true(posix_file_is("f", "text", 4));
	fd = (int)expect_ok(open("new", O_RDWR | O_CREAT, 0644));
	expect_equal(write(fd, "text", 4), 4);
	expect_errno(EFBIG, pwrite(fd, "x", 1, 64 * MIB));
	expect_errno(EFBIG, close(fd));
	expect_errno(ENOENT, lstat("new", &(struct stat){0}));
}

static void a_write_beyond_the_end_leaves_zeros(void)
{
	char buffer[8] = "";

	int fd = (int)expect_ok(open("f", O_RDWR | O_CREAT, 0644));
	expect_equal(write(fd, "start", 5), 5);
	expect_equal(pwrite(fd, "end", 3, 100000), 3);
	expect_equal(pread(fd, buffer, 4, 50000), 4);
	expect_equal(buffer[0] | buffer[1] | buffer[2] | buffer[3], 0);
	expect_ok(close(fd));
	expect_equal(posix_stat("f").st_size, 100003);
	fd = (int)expect_ok(open("f", O_RDONLY));
	expect_equal(pread(fd, buffer, 5, 3), 5);
	expect_true(memcmp(buffer, "rt\0\0\0", 5) == 0);
	expect_equal(pread(fd, buffer, 5, 99999), 4);
	expect_true(memcmp(buffer, "\0end", 4) == 0);
	expect_equal(pread(fd, buffer, 5, 100003), 0);
	expect_equal(pread(fd, buffer, 5, 1000000), 0);
	expect_ok(close(fd));
}

static void fallocate_extends_a_file_and_refuses_unsupported_modes(void)
{
	posix_create_file("f", "text", 4);
	int fd = (int)expect_ok(open("f", O_RDWR));
	expect_ok(fallocate(fd, 0, 0, 2));
	expect_ok(fallocate(fd, 0, 10, 20));
	expect_equal(lseek(fd, 0, SEEK_END), 30);
	expect_ok(fallocate(fd, 0, 5, 5));
	expect_errno(EINVAL, fallocate(fd, 0, -1, 10));
	expect_errno(EINVAL, fallocate(fd, 0, 0, 0));
	expect_errno(EOPNOTSUPP, fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, 100));
	expect_errno(EOPNOTSUPP, fallocate(fd, FALLOC_FL_ZERO_RANGE, 0, 10));
	expect_errno(EOPNOTSUPP, fallocate(fd, FALLOC_FL_COLLAPSE_RANGE, 0, 4096));
	expect_equal(posix_fallocate(fd, 20, 30), 0);
	expect_ok(close(fd));
	expect_true(is_padded("f", "text", 4, /*size=*/50));
}

static void a_punched_hole_reads_as_zeros_and_keeps_the_size(void)
{
	posix_create_file("f", "some text", 9);
	int fd = (int)expect_ok(open("f", O_RDWR));
	expect_ok(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 1, 3));
	expect_ok(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 7, 1000));
	expect_ok(fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 9, 5));
	expect_errno(EOPNOTSUPP, fallocate(fd, FALLOC_FL_PUNCH_HOLE, 0, 1));
	expect_true(posix_file_is("f", "s\0\0\0 te\0\0", 9));
	expect_ok(close(fd));
	expect_true(posix_file_is("f", "s\0\0\0 te\0\0", 9));
}

static void seek_data_and_seek_hole_treat_the_whole_file_as_data(void)
{
	posix_create_file("f", "some text", 9);
	int fd = (int)expect_ok(open("f", O_RDWR));
	expect_equal(lseek(fd, 0, SEEK_DATA), 0);
	expect_equal(lseek(fd, 4, SEEK_DATA), 4);
	expect_equal(lseek(fd, 0, SEEK_HOLE), 9);
	expect_equal(lseek(fd, 8, SEEK_HOLE), 9);
	expect_errno(ENXIO, lseek(fd, 9, SEEK_DATA));
	expect_errno(ENXIO, lseek(fd, 9, SEEK_HOLE));
	expect_errno(ENXIO, lseek(fd, 100, SEEK_HOLE));
	expect_errno(EINVAL, lseek(fd, -1, SEEK_SET));
	expect_equal(lseek(fd, 2, SEEK_SET), 2);
	expect_equal(lseek(fd, 3, SEEK_CUR), 5);
	expect_equal(lseek(fd, 1000, SEEK_END), 1009);
	/* This descriptor's writes count even before their writeback. */
	expect_equal(pwrite(fd, "x", 1, 20), 1);
	expect_equal(lseek(fd, 10, SEEK_DATA), 10);
	expect_equal(lseek(fd, 0, SEEK_HOLE), 21);
	expect_ok(close(fd));
}

static void copy_file_range_copies(void)
{
	char *data = malloc(100000), *back = malloc(100000);

	for (size_t i = 0; i < 100000; i++)
		data[i] = (char)(i * 7 + i / 256);
	posix_create_file("from", data, 100000);
	int from = (int)expect_ok(open("from", O_RDONLY)),
	    to = (int)expect_ok(open("to", O_RDWR | O_CREAT, 0644));
	off_t in = 1000, out = 500;
	size_t left = 90000;
	while (left > 0) {
		ssize_t done = expect_ok(copy_file_range(from, &in, to, &out, left, 0));
		if (done <= 0)
			break;
		left -= (size_t)done;
	}
	expect_equal(left, 0);
	expect_equal(copy_file_range(from, NULL, to, NULL, 100, 0), 100);
	expect_ok(close(to));
	expect_ok(close(from));
	expect_equal(posix_stat("to").st_size, 90500);
	to = (int)expect_ok(open("to", O_RDONLY));
	expect_equal(pread(to, back, 90000, 500), 90000);
	expect_true(memcmp(back, data + 1000, 90000) == 0);
	expect_equal(pread(to, back, 100, 0), 100);
	expect_true(memcmp(back, data, 100) == 0);
	expect_ok(close(to));
	free(data);
	free(back);
}

static void o_append_writes_at_the_end_and_o_trunc_empties(void)
{
	char buffer[16] = "";

	posix_create_file("f", "one", 3);
	int fd = (int)expect_ok(open("f", O_WRONLY | O_APPEND));
	expect_equal(pwrite(fd, "two", 3, 0), 3);
	expect_equal(write(fd, "three", 5), 5);
	expect_ok(close(fd));
	expect_true(posix_file_is("f", "onetwothree", 11));
	fd = (int)expect_ok(open("f", O_RDWR | O_APPEND));
	expect_equal(read(fd, buffer, 3), 3);
	expect_equal(write(fd, "!", 1), 1);
	expect_equal(lseek(fd, 0, SEEK_CUR), 12);
	expect_ok(close(fd));
	expect_true(posix_file_is("f", "onetwothree!", 12));
	/* O_APPEND can also be changed after the open. */
	fd = (int)expect_ok(open("f", O_RDWR));
	expect_ok(fcntl(fd, F_SETFL, O_APPEND));
	expect_equal(write(fd, "A", 1), 1);
	expect_ok(close(fd));
	expect_true(posix_file_is("f", "onetwothree!A", 13));
	fd = (int)expect_ok(open("f", O_WRONLY | O_TRUNC | O_APPEND));
	expect_equal(write(fd, "new", 3), 3);
	expect_ok(close(fd));
	expect_true(posix_file_is("f", "new", 3));
	fd = (int)expect_ok(open("f", O_RDONLY | O_TRUNC));
	expect_ok(close(fd));
	expect_equal(posix_stat("f").st_size, 0);
}

static void o_direct_and_the_sync_flags_are_accepted(void)
{
	const int flags[] = {O_DIRECT,          O_SYNC,      O_DSYNC,  O_NOATIME, O_NONBLOCK,
			     O_DIRECT | O_SYNC, O_LARGEFILE, O_CLOEXEC};
	void *block;

	assert_int_equal(posix_memalign(&block, 4096, 8192), 0);
	for (size_t i = 0; i < sizeof(flags) / sizeof(*flags); i++) {
		posix_failure_context("flags 0%o", flags[i]);
		memset(block, 'a' + (int)i, 8192);
		int fd = (int)expect_ok(open("f", O_RDWR | O_CREAT | flags[i], 0644));
		expect_equal(pwrite(fd, block, 8192, 0), 8192);
		expect_ok(fdatasync(fd));
		memset(block, 0, 8192);
		expect_equal(pread(fd, block, 4096, 4096), 4096);
		expect_equal(((char *)block)[4095], 'a' + (int)i);
		expect_ok(close(fd));
	}
	free(block);
}

static void unlinked_file_stays_usable_through_its_descriptors(void)
{
	struct stat st;
	char buffer[16] = "";

	posix_create_file("f", "Hello", 5);
	int fd = (int)expect_ok(open("f", O_RDWR)), reader = (int)expect_ok(open("f", O_RDONLY));
	expect_ok(unlink("f"));
	expect_errno(ENOENT, open("f", O_RDONLY));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_nlink, 0);
	expect_equal(st.st_size, 5);
	expect_equal(pread(fd, buffer, sizeof(buffer), 0), 5);
	expect_true(memcmp(buffer, "Hello", 5) == 0);
	expect_equal(pwrite(fd, " World", 6, 5), 6);
	expect_equal(pread(fd, buffer, sizeof(buffer), 0), 11);
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_size, 11);
	expect_ok(ftruncate(fd, 3));
	expect_equal(pread(fd, buffer, sizeof(buffer), 0), 3);
	expect_ok(fchmod(fd, 0600));
	expect_ok(fchown(fd, 5, 6));
	expect_ok(futimens(fd, (struct timespec[]){{5, 6}, {7, 8}}));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_mode, S_IFREG | 0600);
	expect_equal(st.st_uid, 5);
	expect_equal(st.st_mtim.tv_sec, 7);
	expect_equal(st.st_nlink, 0);
	expect_ok(fsync(fd));
	expect_equal(pread(reader, buffer, sizeof(buffer), 0), 3);
	expect_ok(fstat(reader, &st));
	expect_equal(st.st_size, 3);
	expect_equal(st.st_nlink, 0);
	/* A new file of that name is a different file. */
	posix_create_file("f", "new", 3);
	expect_equal(pread(fd, buffer, sizeof(buffer), 0), 3);
	expect_true(memcmp(buffer, "Hel", 3) == 0);
	expect_ok(close(fd));
	expect_ok(close(reader));
	expect_true(posix_file_is("f", "new", 3));
}

static void file_replaced_by_rename_stays_readable_through_its_descriptor(void)
{
	struct stat st;
	char buffer[16] = "";

	posix_create_file("f", "old", 3);
	posix_create_file("g", "new!", 4);
	int fd = (int)expect_ok(open("f", O_RDONLY));
	ino_t number = posix_stat("f").st_ino;
	expect_ok(rename("g", "f"));
	expect_equal(pread(fd, buffer, sizeof(buffer), 0), 3);
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_nlink, 0);
	expect_equal(st.st_ino, number);
	expect_ok(close(fd));
	expect_true(posix_file_is("f", "new!", 4));
}

static void new_file_unlinked_before_its_close_stays_usable(void)
{
	struct stat st;
	char buffer[16] = "";

	int fd = (int)expect_ok(open("f", O_RDWR | O_CREAT | O_EXCL, 0600));
	expect_equal(write(fd, "secret", 6), 6);
	expect_ok(unlink("f"));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_nlink, 0);
	expect_equal(st.st_size, 6);
	expect_equal(pread(fd, buffer, sizeof(buffer), 0), 6);
	expect_ok(ftruncate(fd, 2));
	expect_ok(fchmod(fd, 0640));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_mode & 07777, 0640);
	expect_equal(st.st_size, 2);
	expect_ok(close(fd));
	expect_errno(ENOENT, lstat("f", &st));
	expect_errno(EOPNOTSUPP, open(".", O_TMPFILE | O_RDWR, 0600));
}

/* The file is unlinked in ways 0 and 1, and replaced by a rename in ways 2 and 3. The odd ways have
 * it open for writing. */
static void attributes_of_an_unlinked_file_can_be_changed(void)
{
	const struct timespec times[2] = {{1, 2}, {3, 4}};
	struct stat st;

	for (int way = 0; way < 4; way++) {
		posix_failure_context("way %d", way);
		posix_create_file("f", "old", 3);
		int fd = (int)expect_ok(open("f", way % 2 ? O_RDWR : O_RDONLY));
		expect_ok(way < 2 ? unlink("f")
				  : (posix_create_file("g", "new!", 4), rename("g", "f")));
		expect_ok(fstat(fd, &st));
		struct timespec modified = st.st_mtim;
		expect_ok(fchmod(fd, 0640));
		expect_ok(fchown(fd, 5, 6));
		expect_ok(fstat(fd, &st));
		expect_equal(st.st_mode & 07777, 0640);
		expect_equal(st.st_uid, 5);
		expect_equal(st.st_gid, 6);
		expect_equal(st.st_nlink, 0);
		expect_equal(st.st_mtim.tv_nsec, modified.tv_nsec);
		expect_ok(futimens(fd, times));
		expect_ok(fstat(fd, &st));
		expect_equal(st.st_atim.tv_sec, 1);
		expect_equal(st.st_mtim.tv_sec, 3);
		expect_ok(close(fd));
	}
	expect_true(posix_file_is("f", "new!", 4));
	expect_ok(mkfifo("fifo", 0600));
	int fd = (int)expect_ok(open("fifo", O_RDWR));
	expect_ok(unlink("fifo"));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_nlink, 0);
	expect_true(S_ISFIFO(st.st_mode));
	expect_ok(close(fd));
}

static void fchmod_of_an_unlinked_file_keeps_its_written_size(void)
{
	struct stat st;

	posix_create_file("f", "old", 3);
	int a = (int)expect_ok(open("f", O_RDWR)), b = (int)expect_ok(open("f", O_RDWR));
	expect_ok(unlink("f"));
	expect_equal(write(a, "0123456789", 10), 10);
	expect_ok(fchmod(a, 0600));
	expect_ok(fstat(a, &st));
	expect_equal(st.st_size, 10);
	expect_equal(lseek(a, 0, SEEK_END), 10);
	expect_ok(close(b));
	expect_ok(close(a));
}

static void o_rdonly_with_o_trunc_empties_the_file(void)
{
	struct stat st;
	char buffer[8];

	posix_create_file("f", "text", 4);
	int fd = (int)expect_ok(open("f", O_RDONLY | O_TRUNC));
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_size, 0);
	expect_equal(read(fd, buffer, sizeof(buffer)), 0);
	expect_ok(close(fd));
	expect_equal(posix_stat("f").st_size, 0);
}

static void removed_working_directory_accepts_no_new_names(void)
{
	expect_ok(mkdir("d", 0755));
	int fd = (int)expect_ok(open("d", O_RDONLY | O_DIRECTORY));
	expect_ok(chdir("d"));
	expect_ok(rmdir("../d"));
	expect_errno(ENOENT, open("f", O_WRONLY | O_CREAT, 0644));
	expect_errno(ENOENT, mkdir("e", 0755));
	expect_errno(ENOENT, lstat("f", &(struct stat){0}));
	struct stat st;
	expect_ok(fstat(fd, &st));
	expect_equal(st.st_nlink, 0);
	expect_ok(close(fd));
	expect_ok(chdir(posix_cluster()->nodes[0].mount));
}

static void private_mappings_see_the_file_and_keep_their_changes(void)
{
	posix_create_file("f", "mapped text", 11);
	int fd = (int)expect_ok(open("f", O_RDWR));
	char *map = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE, fd, 0);
	expect_true(map != MAP_FAILED);
	if (map == MAP_FAILED)
		return;
	expect_true(memcmp(map, "mapped text", 12) == 0);
	memcpy(map, "MAPPED", 6);
	expect_true(posix_file_is("f", "mapped text", 11));
	expect_ok(munmap(map, 4096));
	expect_ok(close(fd));
	expect_true(posix_file_is("f", "mapped text", 11));
}

static void shared_mappings_are_coherent_with_read_and_write(void)
{
	char buffer[16];

	posix_create_file("f", "mapped text", 11);
	int fd = (int)expect_ok(open("f", O_RDWR)), reader = (int)expect_ok(open("f", O_RDONLY));
	char *map = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	char *seen = mmap(NULL, 4096, PROT_READ, MAP_SHARED, reader, 0);
	expect_true(map != MAP_FAILED && seen != MAP_FAILED);
	if (map == MAP_FAILED || seen == MAP_FAILED)
		return;
	expect_true(memcmp(map, "mapped text", 12) == 0);
	memcpy(map, "MAPPED", 6);
	expect_true(memcmp(seen, "MAPPED text", 12) == 0);
	expect_equal(pread(reader, buffer, sizeof(buffer), 0), 11);
	expect_true(memcmp(buffer, "MAPPED text", 11) == 0);
	expect_equal(pwrite(fd, "TEXT", 4, 7), 4);
	expect_true(memcmp(map, "MAPPED TEXT", 12) == 0);
	expect_ok(msync(map, 4096, MS_SYNC));
	memcpy(map, "m", 1);
	expect_ok(munmap(map, 4096));
	expect_ok(munmap(seen, 4096));
	expect_ok(close(fd));
	expect_ok(close(reader));
	expect_true(posix_file_is("f", "mAPPED TEXT", 11));
}

static off_t size_of(int fd)
{
	struct stat st = {0};

	expect_ok(fstat(fd, &st));
	return st.st_size;
}

static void all_descriptors_of_a_file_see_the_same_size_and_content(void)
{
	char buffer[100];

	posix_create_file("f", "0123456789", 10);
	int a = (int)expect_ok(open("f", O_RDWR)), b = (int)expect_ok(open("f", O_RDWR));
	expect_ok(ftruncate(b, 5));
	expect_equal(size_of(a), 5);
	expect_ok(close(b));
	expect_equal(pread(a, buffer, sizeof(buffer), 0), 5);
	b = (int)expect_ok(open("f", O_WRONLY | O_TRUNC));
	expect_equal(size_of(a), 0);
	expect_equal(pwrite(a, "later", 5, 3), 5);
	expect_equal(size_of(b), 8);
	expect_ok(close(b));
	expect_equal(pread(a, buffer, sizeof(buffer), 0), 8);
	expect_true(memcmp(buffer, "\0\0\0later", 8) == 0);
	expect_ok(close(a));
	expect_true(posix_file_is("f", "\0\0\0later", 8));
}

static void appends_through_several_descriptors_keep_their_order(void)
{
	int fds[3];

	posix_create_file("f", "0", 1);
	for (int i = 0; i < 3; i++)
		fds[i] = (int)expect_ok(open("f", O_WRONLY | O_APPEND));
	for (int i = 0; i < 9; i++)
		expect_equal(write(fds[i % 3], formatted("%d", i + 1), 1), 1);
	expect_true(posix_file_is("f", "0123456789", 10));
	for (int i = 0; i < 3; i++)
		expect_ok(close(fds[i]));
	expect_true(posix_file_is("f", "0123456789", 10));
}

static void assert_reads_half_then_append(void)
{
	expect_true(posix_file_is("new", "half", 4));
	expect_equal(posix_stat("new").st_size, 4);
	int fd = (int)expect_ok(open("new", O_WRONLY | O_APPEND));
	expect_equal(write(fd, "+", 1), 1);
	expect_ok(close(fd));
}

/* A child process reads "half" and appends "+". The parent's next write is at its own offset, 4,
 * and so overwrites the "+". */
static void others_see_a_new_file_before_it_is_closed(void)
{
	int fd = (int)expect_ok(open("new", O_RDWR | O_CREAT | O_EXCL, 0644));

	expect_true(posix_file_is("new", "", 0));
	expect_equal(write(fd, "half", 4), 4);
	posix_in_child(assert_reads_half_then_append);
	expect_equal(size_of(fd), 5);
	expect_equal(write(fd, "HALF", 4), 4);
	expect_ok(close(fd));
	expect_true(posix_file_is("new", "halfHALF", 8));
}

static void copy_program(const char *from, const char *to)
{
	size_t size;
	char *program = file_load(from, &size);

	expect_true(program != NULL);
	posix_create_file(to, program, program ? size : 0);
	expect_ok(chmod(to, 0755));
	free(program);
}

static void a_program_that_runs_is_etxtbsy(void)
{
	int status, ready[2];
	char byte;

	copy_program("/bin/cat", "cat");
	expect_ok(pipe(ready));
	int hold[2];
	expect_ok(pipe(hold));
	pid_t child = fork();
	if (child == 0) {
		dup2(hold[0], 0);
		dup2(ready[1], 1);
		close(hold[1]);
		close(ready[0]);
		execl("./cat", "cat", (char *)NULL);
		_exit(127);
	}
	/* The echoed byte shows that the program runs. If the program dies, the read returns 0. */
	close(ready[1]);
	expect_equal(write(hold[1], "x", 1), 1);
	expect_equal(read(ready[0], &byte, 1), 1);
	expect_errno(ETXTBSY, open("cat", O_WRONLY));
	expect_errno(ETXTBSY, open("cat", O_RDWR));
	expect_errno(ETXTBSY, truncate("cat", 0));
	expect_ok(close((int)expect_ok(open("cat", O_RDONLY))));
	expect_ok(chmod("cat", 0700));
	expect_errno(ETXTBSY, open("cat", O_RDONLY | O_TRUNC));
	expect_equal(write(hold[1], "y", 1), 1);
	expect_equal(read(ready[0], &byte, 1), 1);
	kill(child, SIGKILL);
	expect_ok(waitpid(child, &status, 0));
	close(hold[0]);
	close(hold[1]);
	close(ready[0]);
	size_t size;
	char *program = file_load("/bin/cat", &size);
	expect_ok(close((int)expect_ok(open("cat", O_WRONLY))));
	expect_true(posix_file_is("cat", program, size));
	free(program);
}

static void exec_without_execute_permission_is_eacces(void)
{
	copy_program("/bin/true", "true");
	expect_ok(chmod("true", 0644));
	expect_errno(EACCES, execl("./true", "true", (char *)NULL));
	expect_ok(chmod("true", 0744));
	expect_ok(mkdir("d", 0755));
	expect_errno(EACCES, execl("./d", "d", (char *)NULL));
	posix_as(ALICE, STAFF, STAFF);
	expect_errno(EACCES, execl("./true", "true", (char *)NULL));
}

/* The default of quota= is 8 GiB. A file counts with its whole size, even if it is a hole. */
static void statfs_reports_the_quota_and_its_use(void)
{
	struct statvfs st, then;

	expect_ok(statvfs(".", &st));
	expect_true(st.f_blocks > 0 && st.f_bfree <= st.f_blocks && st.f_bavail <= st.f_bfree);
	expect_true(st.f_files > 0 && st.f_ffree < st.f_files && st.f_favail <= st.f_ffree);
	expect_equal(st.f_namemax, 255);
	expect_equal(st.f_bsize, 4096);
	expect_equal(st.f_frsize * st.f_blocks, INT64_C(8) << 30);
	int fd = (int)expect_ok(open("f", O_WRONLY | O_CREAT, 0644));
	expect_ok(ftruncate(fd, 32 * MIB));
	expect_ok(close(fd));
	expect_ok(statvfs(".", &then));
	expect_equal((st.f_bfree - then.f_bfree) * st.f_frsize / MIB, 32);
	expect_equal(then.f_files - then.f_ffree, st.f_files - st.f_ffree + 1);
	expect_ok(unlink("f"));
	expect_ok(statvfs(".", &then));
	expect_equal(then.f_files - then.f_ffree, st.f_files - st.f_ffree);
	expect_equal(then.f_bfree, st.f_bfree);
	struct stat f;
	posix_create_file("g", "0123456789", 10);
	f = posix_stat("g");
	expect_equal(f.st_blksize, 4096);
	expect_equal(f.st_blocks, 1);
}

static const struct posix_rule rules[] = {
	POSIX_RULE(open_honours_o_creat_o_excl_and_the_creation_mode),
	POSIX_RULE(directories_open_for_reading_only),
	POSIX_RULE(descriptor_enforces_its_access_mode),
	POSIX_RULE(fifos_and_unix_sockets_carry_data),
	POSIX_RULE(truncate_shrinks_a_file_or_extends_it_with_zeros),
	POSIX_RULE(negative_sizes_and_sizes_over_max_file_are_refused),
	POSIX_RULE(after_a_refused_write_the_close_fails_and_nothing_changes),
	POSIX_RULE(a_write_beyond_the_end_leaves_zeros),
	POSIX_RULE(fallocate_extends_a_file_and_refuses_unsupported_modes),
	POSIX_RULE(a_punched_hole_reads_as_zeros_and_keeps_the_size),
	POSIX_RULE(seek_data_and_seek_hole_treat_the_whole_file_as_data),
	POSIX_RULE(copy_file_range_copies),
	POSIX_RULE(o_append_writes_at_the_end_and_o_trunc_empties),
	POSIX_RULE(o_direct_and_the_sync_flags_are_accepted),
	POSIX_RULE(unlinked_file_stays_usable_through_its_descriptors),
	POSIX_RULE(file_replaced_by_rename_stays_readable_through_its_descriptor),
	POSIX_RULE(new_file_unlinked_before_its_close_stays_usable),
	POSIX_RULE(attributes_of_an_unlinked_file_can_be_changed),
	POSIX_RULE(fchmod_of_an_unlinked_file_keeps_its_written_size),
	POSIX_RULE(o_rdonly_with_o_trunc_empties_the_file),
	POSIX_RULE(removed_working_directory_accepts_no_new_names),
	POSIX_RULE(private_mappings_see_the_file_and_keep_their_changes),
	POSIX_RULE(shared_mappings_are_coherent_with_read_and_write),
	POSIX_RULE(all_descriptors_of_a_file_see_the_same_size_and_content),
	POSIX_RULE(appends_through_several_descriptors_keep_their_order),
	POSIX_RULE(others_see_a_new_file_before_it_is_closed),
	POSIX_RULE(a_program_that_runs_is_etxtbsy),
	POSIX_RULE(exec_without_execute_permission_is_eacces),
	POSIX_RULE(statfs_reports_the_quota_and_its_use),
};

int main(void)
{
	return posix_run(rules, sizeof(rules) / sizeof(*rules));
}
