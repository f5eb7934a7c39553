/* files.c: implements the functions that files.h describes. */
#include "tests/lib/files.h"
#include "tests/lib/intern.h"
#include "tests/lib/run.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

const char *formatted(const char *format, ...)
{
	const int saved = errno;
	char *text;
	va_list args;
	va_start(args, format);
	if (vasprintf(&text, format, args) < 0)
		abort();
	va_end(args);
	const char *kept = intern(text);
	free(text);
	errno = saved;
	return kept;
}

int file_put(const char *name, int flags, const void *data, size_t size)
{
	int error = 0;
	int fd = open(name, flags | O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
	if (fd < 0)
		return -errno;
	for (size_t at = 0; at < size && error == 0;) {
		ssize_t n = write(fd, (const char *)data + at, size - at);
		if (n < 0)
			error = -errno;
		else
			at += (size_t)n;
	}
	if (close(fd) < 0 && error == 0)
		error = -errno;
	return error;
}

static int file_empty(const char *name)
{
	const int fd = open(name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);

	if (fd < 0)
		return -errno;
	const int error = fsync(fd) < 0 ? -errno : 0;
	return close(fd) < 0 && !error ? -errno : error;
}

int file_write(const char *name, const char *text)
{
	return *text ? file_put(name, O_TRUNC, text, strlen(text)) : file_empty(name);
}

int file_append(const char *name, const char *text)
{
	return file_put(name, O_APPEND, text, strlen(text));
}

ssize_t file_read(const char *name, char *buffer, size_t size)
{
	size_t at = 0;
	int fd = open(name, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	while (at < size - 1) {
		ssize_t n = read(fd, buffer + at, size - 1 - at);
		if (n < 0) {
			int error = -errno;
			close(fd);
			return error;
		}
		if (n == 0)
			break;
		at += (size_t)n;
	}
	close(fd);
	buffer[at] = '\0';
	return (ssize_t)at;
}

char *file_load(const char *name, size_t *size)
{
	struct stat st;
	if (stat(name, &st) < 0)
		return NULL;
	/* A control file may report a size of 0. */
	size_t room = (size_t)st.st_size + (64u << 10);
	char *text = malloc(room);
	if (!text)
		abort();
	ssize_t got = file_read(name, text, room);
	if (got < 0) {
		free(text);
		errno = (int)-got;
		return NULL;
	}
	*size = (size_t)got;
	return text;
}

bool file_is(const char *name, const char *text)
{
	char buffer[65536];
	ssize_t got = file_read(name, buffer, sizeof(buffer));
	return got == (ssize_t)strlen(text) && memcmp(buffer, text, (size_t)got) == 0;
}

void dir_names(const char *name, char *out, size_t size)
{
	struct dirent **entries = NULL;
	size_t at = 0;
	int count = scandir(name, &entries, NULL, alphasort);
	out[0] = '\0';
	if (count < 0)
		snprintf(out, size, "!%d", errno);
	for (int i = 0; i < count; i++) {
		const char *entry = entries[i]->d_name;
		if (strcmp(entry, ".") != 0 && strcmp(entry, "..") != 0 && at < size)
			at += (size_t)snprintf(out + at, size - at, "%s ", entry);
		free(entries[i]);
	}
	free(entries);
}

int try_open(const char *name, int flags)
{
	int fd = open(name, flags | O_CLOEXEC, 0644);
	if (fd < 0)
		return -errno;
	return close(fd) < 0 ? -errno : 0;
}

int64_t xattr_number(const char *name, const char *xattr)
{
	char text[32];
	ssize_t got = getxattr(name, xattr, text, sizeof(text) - 1);
	if (got < 0)
		return -errno;
	text[got] = '\0';
	return (int64_t)strtoull(text, NULL, 10);
}

static void run_quietly(const char *const argv[])
{
	struct run_result r;
	run_command(&r, argv, NULL, 0, 60000);
	if (r.status != 0)
		fprintf(stderr, "%s: %s\n", argv[0], r.err);
	run_result_free(&r);
}

void dir_copy(const char *from, const char *to)
{
	const char *const argv[] = {"cp", "-a", "--sparse=always", "-T", from, to, NULL};
	run_quietly(argv);
}

void dir_remove(const char *name)
{
	const char *const argv[] = {"rm", "-rf", "--one-file-system", name, NULL};
	run_quietly(argv);
}

bool copy_mapped(const char *from, size_t size, char *to)
{
	int pipes[2];
	if (pipe2(pipes, O_CLOEXEC) != 0)
		return false;
	bool whole = true;
	for (size_t at = 0; at < size && whole; at += 4096) {
		size_t part = size - at < 4096 ? size - at : 4096;
		whole = write(pipes[1], from + at, part) == (ssize_t)part &&
			read(pipes[0], to + at, part) == (ssize_t)part;
	}
	close(pipes[0]);
	close(pipes[1]);
	return whole;
}

void noise_fill(void *data, size_t size, uint64_t seed)
{
	for (size_t at = 0; at < size; at += sizeof(uint64_t)) {
		uint64_t x = ((seed << 32) + at + 1) * UINT64_C(0x9e3779b97f4a7c15);
		x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
		x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
		x ^= x >> 31;
		memcpy((char *)data + at, &x, size - at < sizeof(x) ? size - at : sizeof(x));
	}
}

int file_identify(int fd, const char *name, struct file_handle *out)
{
	const int handle_fid = 0x200; /* AT_HANDLE_FID, since Linux 6.5. */
	int mount, result = name_to_handle_at(fd, name, out, &mount, AT_EMPTY_PATH | handle_fid);

	if (result != 0 && errno == EINVAL)
		result = name_to_handle_at(fd, name, out, &mount, AT_EMPTY_PATH);
	return result != 0 ? -errno : 0;
}

int file_lock_outside_job(const char *name, int flags)
{
	int *shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE,
			   MAP_SHARED | MAP_ANONYMOUS, -1, 0);

	if (shared == MAP_FAILED)
		return -errno;
	*shared = -ECHILD;
	/* This is fork(2) with shared descriptors. s390 swaps the first two arguments. */
#ifdef __s390__
	const pid_t child = (pid_t)syscall(SYS_clone, 0, CLONE_FILES | SIGCHLD, 0, 0, 0);
#else
	const pid_t child = (pid_t)syscall(SYS_clone, CLONE_FILES | SIGCHLD, 0, 0, 0, 0);
#endif
	if (child == 0) {
		const int fd = open(name, flags | O_CLOEXEC);
		*shared = fd < 0 || setpgid(0, 0) != 0 || flock(fd, LOCK_EX) != 0 ? -errno : fd;
		syscall(SYS_exit, 0);
	}
	const int result = child < 0 || waitpid(child, NULL, 0) < 0 ? -errno : *shared;
	munmap(shared, sizeof(*shared));
	return result;
}
