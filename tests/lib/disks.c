/* disks.c: makes, enlarges and fills the disks of disks.h. */
#include "tests/lib/disks.h"

#include "tests/lib/cluster.h"
#include "tests/lib/files.h"
#include "tests/lib/run.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <unistd.h>

/* The nodes derive their limits from the size of the disk, so an image is only as much larger as
 * its file system needs. mkfs.xfs makes one below 300 MB only with --unsupported. btrfs adds and
 * removes 16 MiB for metadata at any time. So small files make it add that space, and half of them
 * keep it in use. The others are deleted, or it would soon add 16 MiB more. */
static const struct file_system {
	const char *type, *make, *prepare, *grow;
	int overhead_megabytes, megabytes_min;
} file_systems[] = {
	{"ext4", "mkfs.ext4 -q -m 0 -b 4096", ":", "resize2fs $loop", 7, 20},
	{"xfs", "mkfs.xfs -q --unsupported", ":", "xfs_growfs $d", 7, 20},
	{"btrfs", "mkfs.btrfs -q -m single",
	 "head -c 8M /dev/zero | split -b 2000; sync -f .; ls x* | head -n 2000 | xargs rm",
	 "btrfs filesystem resize max $d", 26, 48},
};

/* Returns NULL for tmpfs. */
static const struct file_system *chosen_file_system(void)
{
	const char *type = getenv("TEST_DISK_FS");

	for (size_t i = 0; type && i < sizeof(file_systems) / sizeof(*file_systems); i++)
		if (strcmp(type, file_systems[i].type) == 0)
			return &file_systems[i];
	if (type)
		cluster_fail("TEST_DISK_FS=%s is not ext4, xfs or btrfs", type);
	return NULL;
}

/* Sets the size of the image, and then runs `script`, in which $d is the data directory. */
static void change_image(const char *data, int megabytes, const char *script)
{
	const struct file_system *fs = chosen_file_system();
	struct run_result r;

	megabytes += megabytes / 12 + fs->overhead_megabytes;
	run_shell(&r, "set -e; PATH=$PATH:/usr/sbin; d=%s; truncate -s %dM $d.img; %s", data,
		  MAX(megabytes, fs->megabytes_min), script);
	if (strstr(r.err, "Permission denied to resize")) {
		run_result_free(&r);
		printf("# skip: enlarging a mounted ext4 needs CAP_SYS_RESOURCE\n");
		skip();
	}
	if (r.status != 0)
		cluster_fail("cannot set up the disk of %s: %s", data, r.err);
	run_result_free(&r);
}

void disk_mount(const char *data, int megabytes)
{
	const struct file_system *fs = chosen_file_system();

	if (!fs) {
		const char *options = formatted("size=%dm,mode=700", megabytes);
		assert_int_equal(mount("tmpfs", data, "tmpfs", 0, options), 0);
		return;
	}
	/* A file outside the data directory takes the space that exceeds `megabytes`. */
	change_image(
		data, megabytes,
		formatted("%s $d.img; mount -o loop $d.img $d; mkdir -m 700 $d/data\n"
			  "(cd $d; %s); sync -f $d\n"
			  "excess=$(($(df -k --output=avail $d | tail -1) - %d * 1024))\n"
			  "[ $excess -le 0 ] || fallocate -l ${excess}K $d/excess; sync -f $d\n"
			  "mkdir $d.top; mount --bind $d/data $d.top; umount $d\n"
			  "mount --bind $d.top $d; umount $d.top",
			  fs->make, fs->prepare, megabytes));
}

void disk_grow(const char *data, int megabytes)
{
	const struct file_system *fs = chosen_file_system();

	/* btrfs cannot be resized to less than 256 MiB. */
	if (fs)
		change_image(data, MAX(megabytes, 256),
			     formatted("loop=$(losetup -nO NAME -j $d.img); losetup -c $loop\n"
				       "d=$d.top; mount $loop $d; %s; umount $d",
				       fs->grow));
	else
		assert_int_equal(
			mount(NULL, data, NULL, MS_REMOUNT, formatted("size=%dm", megabytes)), 0);
}

void disk_fill(const char *data)
{
	static const char zeros[65536];
	int fd = open(path("%s/ballast", data), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);

	assert_true(fd >= 0);
	/* A sync frees what the file system had set aside for the writes. */
	for (int round = 0; round < 3; round++) {
		for (size_t piece = sizeof(zeros); piece > 0;)
			if (write(fd, zeros, piece) < 0)
				piece /= 2;
		assert_int_equal(syncfs(fd), 0);
	}
	close(fd);
}

bool disk_is(const char *type)
{
	const struct file_system *fs = chosen_file_system();

	return fs && strcmp(fs->type, type) == 0;
}

void disk_require(const char *type)
{
	if (disk_is(type))
		return;
	printf("# skip: needs TEST_DISK_FS=%s\n", type);
	skip();
}

void disks_allow_delays(struct cluster *c)
{
	cluster_preload(c, "cluster/slow_disk");
}

void disk_delay_syncs(const struct cluster *c, int node, int ms)
{
	assert_int_equal(file_write(path("%s.sync-ms", c->nodes[node].data), formatted("%d", ms)),
			 0);
}
