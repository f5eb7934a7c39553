#!/bin/sh
# fuse_session_destroy() does not free a retrieve notification that is still unanswered.
#
# Expected: libfuse keeps a record of each fuse_lowlevel_notify_retrieve() in its session, so
# destroying the session frees the records that are left.
#
# Seen: a record is freed only when the kernel's FUSE_NOTIFY_REPLY is processed. The caller gets no
# pointer to it, and no function cancels it. If the daemon stops reading requests first, the record
# is lost, and LeakSanitizer changes the daemon's exit status.
#
# Why it matters: the loss is harmless in a process that is about to exit. But it depends on timing,
# so a test that stops a busy daemon under the sanitizer fails only now and then.
#
# Versions: libfuse 3.14.0 (Debian 12), on amd64. Output, for a daemon that processes the reply and
# for one that stops before it:
#
#   answered: no leak
#   unanswered: 40 bytes from fuse_lowlevel_notify_retrieve
#
# Needs root, gcc with its sanitizers and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'umount -l "$tmp/mnt" 2>/dev/null || :; rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
mkdir mnt
apt-get -qq -o APT::Sandbox::User=root download libfuse3-dev=3.14.0-4 libfuse3-3=3.14.0-4
for package in *.deb; do dpkg -x "$package" fuse; done

cat >fs.c <<'END'
#define FUSE_USE_VERSION 35
#include <assert.h>
#include <fuse_lowlevel.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { FILE_INO = 2 };

static void on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	(void)parent;
	(void)name;
	fuse_reply_entry(req, &(struct fuse_entry_param){.ino = FILE_INO, .entry_timeout = 3600,
							 .attr.st_mode = S_IFREG | 0644});
}

static void serve_one_request(struct fuse_session *session)
{
	struct fuse_buf request = {0};
	assert(fuse_session_receive_buf(session, &request) > 0);
	fuse_session_process_buf(session, &request);
	free(request.mem);
}

int main(int argc, char **argv)
{
	const struct fuse_lowlevel_ops ops = {.lookup = on_lookup};
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);
	struct fuse_session *session = fuse_session_new(&args, &ops, sizeof ops, NULL);
	assert(argc == 2 && session && fuse_session_mount(session, "mnt") == 0);
	serve_one_request(session); /* FUSE_INIT */
	if (fork() == 0)
		_exit(chdir("mnt/file") == 0); /* This only makes the kernel look the file up. */
	serve_one_request(session);
	wait(NULL);
	assert(fuse_lowlevel_notify_retrieve(session, FILE_INO, 0, 0, NULL) == 0);
	if (strcmp(argv[1], "answered") == 0)
		serve_one_request(session);
	fuse_session_unmount(session);
	fuse_session_destroy(session);
	fuse_opt_free_args(&args);
	return 0;
}
END
library=$(echo "$tmp"/fuse/lib/*/libfuse3.so.3)
gcc -Wall -Wextra -fsanitize=address -Ifuse/usr/include/fuse3 fs.c "$library" \
	-Wl,-rpath,"${library%/*}" -o fs

for reply in answered unanswered; do
	printf '%s: ' $reply
	# A stale pointer on the stack could hide the leak.
	if LSAN_OPTIONS=use_stacks=0:use_registers=0 timeout 30 ./fs $reply 2>report; then
		echo "no leak"
	else
		awk '/^Direct leak/ { n = $4 } $1 == "#1" { print n, "bytes from", $4 }' report
	fi
done | tee seen
printf 'answered: no leak\nunanswered: 40 bytes from fuse_lowlevel_notify_retrieve\n' | diff - seen
