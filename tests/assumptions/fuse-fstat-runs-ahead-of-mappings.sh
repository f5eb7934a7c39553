#!/bin/sh
# While a write(2) extends a FUSE file, fstat(2) reports bytes that cannot be read or mapped yet.
#
# Expected: fstat(2) reports the size that the kernel goes by, as on a local disk. A file that only
# grows can then be read and mapped up to that size.
#
# Seen: the kernel ignores the size in an answer to GETATTR while an extending WRITE is in flight,
# but it passes this size on to the caller of fstat(2). The file system has taken the bytes, and
# cannot know when the writer runs again to update the kernel's size. Until then, read(2) ends at
# the old size, and the pages after it do not exist for a mapping.
#
# Why it matters: a program that maps a growing log by its size meets a page that is not there. The
# window is short on an idle machine, and as long as the writer waits for a processor on a busy one.
# This script holds the window open by answering the WRITE late.
#
# Versions: Linux 7.3.0, libfuse 3.14.0 (Debian 12). Output:
#
#   during the write: fstat 8192, read 100
#   after the write: fstat 8192, read 8192
#
# Needs root, a C compiler and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'umount -l "$tmp/mnt" 2>/dev/null || :; rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
touch mnt
apt-get -qq -o APT::Sandbox::User=root download libfuse3-dev=3.14.0-4 libfuse3-3=3.14.0-4
for package in *.deb; do dpkg -x "$package" fuse; done

cat >fs.c <<'END'
#define FUSE_USE_VERSION 35
#include <fuse_lowlevel.h>
#include <unistd.h>

/* The root is one file of zeros. The answer to a WRITE waits for the next STATFS. */
static size_t size = 100, written;
static fuse_req_t waiting;

static void on_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	(void)file;
	struct stat st = {.st_ino = ino, .st_mode = S_IFREG | 0644, .st_size = size};
	fuse_reply_attr(req, &st, 0);
}

static void on_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *file)
{
	(void)ino;
	file->keep_cache = 1;
	fuse_reply_open(req, file);
}

static void on_read(fuse_req_t req, fuse_ino_t ino, size_t count, off_t at,
		    struct fuse_file_info *file)
{
	static const char zeros[1 << 14];
	(void)ino, (void)file;
	fuse_reply_buf(req, zeros, at + count > size ? size - at : count);
}

static void on_write(fuse_req_t req, fuse_ino_t ino, const char *data, size_t count, off_t at,
		     struct fuse_file_info *file)
{
	(void)ino, (void)data, (void)file;
	size = at + count;
	written = count;
	waiting = req;
}

static void on_statfs(fuse_req_t req, fuse_ino_t ino)
{
	(void)ino;
	if (waiting)
		fuse_reply_write(waiting, written);
	waiting = NULL;
	fuse_reply_statfs(req, &(struct statvfs){0});
}

/* Without this, a new size would drop the pages, and that waits for the WRITE. */
static void on_init(void *data, struct fuse_conn_info *connection)
{
	(void)data;
	connection->want &= ~FUSE_CAP_AUTO_INVAL_DATA;
}

int main(int argc, char **argv)
{
	const struct fuse_lowlevel_ops ops = {
		.init = on_init, .getattr = on_getattr, .open = on_open,
		.read = on_read, .write = on_write, .statfs = on_statfs};
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);
	struct fuse_session *session = fuse_session_new(&args, &ops, sizeof ops, NULL);
	if (argc != 2 || !session || fuse_session_mount(session, argv[1]) || fuse_daemonize(0))
		return 1;
	return fuse_session_loop(session) != 0;
}
END
cat >try.c <<'END'
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/wait.h>
#include <unistd.h>

static char bytes[1 << 14];

static void show(const char *when, int fd)
{
	struct stat st;
	fstat(fd, &st);
	printf("%s the write: fstat %ld, read %ld\n", when, st.st_size,
	       pread(fd, bytes, sizeof bytes, 0));
}

int main(void)
{
	struct stat st;
	int reader = open("mnt", O_RDONLY), writer = open("mnt", O_WRONLY);
	if (fstat(reader, &st) || read(reader, bytes, sizeof bytes) != 100)
		return 1;
	if (fork() == 0)
		_exit(pwrite(writer, memset(bytes, 0, sizeof bytes), 4096, 4096) < 0);
	while (fstat(reader, &st) == 0 && st.st_size == 100)
		;
	show("during", reader);
	fstatfs(reader, &(struct statfs){0});
	while (waitpid(-1, NULL, WNOHANG) == 0)
		fstatfs(reader, &(struct statfs){0});
	show("after", reader);
}
END
library=$(echo "$tmp"/fuse/lib/*/libfuse3.so.3)
cc -Wall -Wextra -Ifuse/usr/include/fuse3 fs.c "$library" -Wl,-rpath,"${library%/*}" -o fs
cc -Wall -Wextra try.c -o try
./fs "$tmp/mnt"
timeout 10 ./try | tee seen
diff - seen <<'END'
during the write: fstat 8192, read 100
after the write: fstat 8192, read 8192
END
