/* fusermount.c: captures standard error while libfuse mounts, to get fusermount3's message. */
#include "fs/fuse/fusermount.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define PROGRAM "fusermount3: "

/* Copies fusermount3's last message to `said`, and passes all other lines to standard error. */
static void filter_stderr(FILE *captured, char *said, size_t said_size)
{
	char line[1024];

	rewind(captured);
	while (fgets(line, sizeof(line), captured)) {
		if (strncmp(line, PROGRAM, strlen(PROGRAM)) != 0) {
			fputs(line, stderr);
			continue;
		}
		line[strcspn(line, "\n")] = '\0';
		snprintf(said, said_size, "%s", line);
	}
}

int fusermount(struct fuse_session *session, const char *mountpoint, char *said, size_t said_size)
{
	int real_stderr = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	int fd = memfd_create("stderr", MFD_CLOEXEC);
	FILE *captured = fd < 0 ? NULL : fdopen(fd, "r+e");

	if (real_stderr < 0 || !captured || dup2(fd, STDERR_FILENO) < 0) {
		if (captured)
			fclose(captured);
		else if (fd >= 0)
			close(fd);
		if (real_stderr >= 0)
			close(real_stderr);
		return fuse_session_mount(session, mountpoint); /* Mount without capturing. */
	}
	int result = fuse_session_mount(session, mountpoint);
	dup2(real_stderr, STDERR_FILENO);
	close(real_stderr);
	filter_stderr(captured, said, said_size);
	fclose(captured);
	return result;
}
