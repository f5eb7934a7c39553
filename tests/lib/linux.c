/* linux.c: probes the running kernel. */
#include "tests/lib/linux.h"

#include "tests/lib/cluster.h"
#include "tests/lib/files.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <stdio.h>
#include <sys/mount.h>
#include <unistd.h>

static const struct {
	const char *name;
	uint32_t protocol; /* The minor version of FUSE that has brought the feature. */
} features[] = {
	[LINUX_MOUNT_SETATTR] = {"mount_setattr(2) of Linux 5.12", 0},
	[LINUX_NO_FLUSH] = {"FOPEN_NOFLUSH of Linux 5.16", 35},
	[LINUX_EXPIRE_ONLY] = {"FUSE_EXPIRE_ONLY of Linux 6.2 and Debian's 6.1", 38},
	[LINUX_PRUNE] = {"FUSE_NOTIFY_PRUNE of Linux 6.18", 45},
};

/* Reads the INIT request of a file system that is mounted nowhere. */
static uint32_t fuse_protocol(void)
{
	struct {
		struct fuse_in_header header;
		struct fuse_init_in init;
		char room[FUSE_MIN_READ_BUFFER];
	} request;
	int device = open("/dev/fuse", O_RDWR | O_CLOEXEC);
	int context = fsopen("fuse", FSOPEN_CLOEXEC);

	assert_false(fsconfig(context, FSCONFIG_SET_STRING, "fd", formatted("%d", device), 0) ||
		     fsconfig(context, FSCONFIG_SET_STRING, "rootmode", "40000", 0) ||
		     fsconfig(context, FSCONFIG_SET_STRING, "user_id", "0", 0) ||
		     fsconfig(context, FSCONFIG_SET_STRING, "group_id", "0", 0) ||
		     fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0));
	assert_true(read(device, &request, sizeof(request)) > 0);
	close(device);
	close(context);
	assert_int_equal(request.header.opcode, FUSE_INIT);
	return request.init.minor;
}

bool linux_has(enum linux_feature feature)
{
	skip_unless_mounts_work();
	if (feature == LINUX_MOUNT_SETATTR)
		return mount_setattr(-1, "", 0, NULL, 0) == 0 || errno != ENOSYS;
	return fuse_protocol() >= features[feature].protocol;
}

void linux_require(enum linux_feature feature)
{
	if (linux_has(feature))
		return;
	printf("# skip: this kernel lacks %s\n", features[feature].name);
	skip();
}
