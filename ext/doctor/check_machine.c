/* The checks of doctor that look at this machine's files, and work while its node is down. */
#include "base/cow.h"
#include "base/error.h"
#include "base/shell_word.h"
#include "cmd/lib/quantity.h"
#include "cmd/tallyctl/service/service_conf.h"
#include "ext/doctor/checks.h"
#include "store/datadir.h"
#include "ext/mirror/feed/keyring.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* A node needs space for a few segments of its log. */
#define DISK_FREE_BYTES_MIN (UINT64_C(64) << 20)
#define NAMES_SHOWN 3

void check_disk(struct findings *f, const char *where, uint64_t free_bytes, uint64_t disk_bytes)
{
	char left[QUANTITY_TEXT_BYTES], all[QUANTITY_TEXT_BYTES];
	bool full = free_bytes < DISK_FREE_BYTES_MIN;

	if (disk_bytes == 0) {
		findings_add(f, FINDING_SKIPPED, "disks", "the size of the disk of %s is unknown",
			     where);
		return;
	}
	if (!full && free_bytes >= disk_bytes / 10)
		return;
	findings_add(f, full ? FINDING_FAULT : FINDING_WARNING, "disks",
		     "the disk of %s has only %s of %s free", where,
		     quantity_size_text(free_bytes, left), quantity_size_text(disk_bytes, all));
	findings_remedy(f, "remove other files from this disk, enlarge it, or delete old history "
			   "with `tallyctl compact REV`");
}

/* Checks that the node's key file loads. A mirror (a read-only node) has a keyring instead. */
static void check_key_file(struct findings *f, const struct node_config *c)
{
	struct keyring *keyring = NULL;
	struct secret *secret = NULL;
	struct error why;

	if (!c->secret[0]) {
		findings_add(f, FINDING_SKIPPED, "keys",
			     "no key file to check: no secret= with an absolute path was found");
		return;
	}
	if ((c->mirror ? keyring_load(c->secret, &keyring, &why)
		       : secret_load(c->secret, &secret, &why)) != 0) {
		findings_add(f, FINDING_FAULT, "keys", "the node can't start with its key file: %s",
			     why.text);
		findings_remedy(f, "it must be %s, with owner root and mode 600",
				c->mirror ? "the output of `tallyctl mirror key LABEL`"
					  : "a copy of the other members' key");
	}
	findings_pass(f, "keys", "the key file is valid");
	keyring_free(keyring);
	secret_free(secret);
}

/* Opens the local directory that the mount covers, or returns NULL and sets errno. A clone of the
 * parent's mount lacks the mounts on top of it. Only root may make such a clone. */
static DIR *open_below_mount(const struct node_config *c)
{
	char parent[PATH_MAX];

	if (!c->mounted)
		return opendir(c->mountpoint);
	memcpy(parent, c->mountpoint, sizeof(parent));
	int clone = open_tree(AT_FDCWD, dirname(parent), OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
	if (clone < 0)
		return NULL;
	int fd = openat(clone, strrchr(c->mountpoint, '/') + 1,
			O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	int error = errno;
	close(clone);
	errno = error;
	return fd < 0 ? NULL : fdopendir(fd);
}

/* Reports local files underneath the mount, which are hidden and not replicated. */
static void check_hidden_files(struct findings *f, const struct node_config *c)
{
	char names[NAMES_SHOWN * (NAME_MAX + 2) + 1] = "";
	unsigned count = 0;
	DIR *below = open_below_mount(c);

	if (!below && !c->mounted && errno == ENOENT) {
		findings_add(f, FINDING_FAULT, "mount", "the mount point %s is missing",
			     c->mountpoint);
		findings_remedy(f, "run `mkdir -p %s`", shell_word(c->mountpoint).text);
		return;
	}
	if (!below) {
		findings_add(f, FINDING_SKIPPED, "mount",
			     "cannot check for files hidden under %s: %s", c->mountpoint,
			     strerror(errno));
		return;
	}
	for (struct dirent *e; (e = readdir(below));)
		if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
		    count++ < NAMES_SHOWN)
			snprintf(names + strlen(names), sizeof(names) - strlen(names), "%s%s",
				 count > 1 ? ", " : "", e->d_name);
	closedir(below);
	if (count == 0) {
		findings_pass(f, "mount", "the mount point hides no local files");
		return;
	}
	findings_add(f, FINDING_FAULT, "mount",
		     "local files %s hidden below %s, and are not replicated: %s%s",
		     c->mounted ? "are" : "will be", c->mountpoint, names,
		     count > NAMES_SHOWN ? ", ..." : "");
	findings_remedy(f,
			"move them away while nothing is mounted there (`%s` unmounts it); `chattr "
			"+i %s` then keeps new files out",
			c->unmount, shell_word(c->mountpoint).text);
}

/* Checks the data directory of a node that can't report on its disk itself. */
static void check_data_directory(struct findings *f, const struct node_config *c)
{
	struct statvfs disk;

	if (statvfs(c->data, &disk) != 0) {
		findings_add(f, FINDING_FAULT, "disks", "the data directory %s: %s", c->data,
			     strerror(errno));
		findings_remedy(f, "check the path, and mount its disk; if the data is gone, see "
				   "tallyctl help replace");
	} else if (disk.f_flag & ST_RDONLY) {
		findings_add(f, FINDING_FAULT, "disks", "the disk of %s is read-only", c->data);
		findings_remedy(f, "look for disk errors in `dmesg`, and remount it read-write");
	} else {
		check_disk(f, c->data, (uint64_t)disk.f_bavail * disk.f_frsize,
			   (uint64_t)disk.f_blocks * disk.f_frsize);
		findings_pass(f, "disks", "the disk of the data directory has enough free space");
	}
}

/* Warns if the database is copy-on-write, because even overwriting it then needs free space. */
static void check_copy_on_write(struct findings *f, const struct node_config *c)
{
	const char *data = c->data;
	char path[DATADIR_PATH_BYTES];

	datadir_path(data, DATADIR_STORE "/data.mdb", path);
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	const enum cow_reason reason = cow_reason_of(fd);
	close(fd);
	if (reason == COW_NONE)
		return;
	findings_add(f, FINDING_WARNING, "disks",
		     "%s %s, so if its disk fills up, this node can't vote, delete files or start",
		     data,
		     reason == COW_SHARED ? "shares blocks with a snapshot or a reflink copy"
					  : "is copy-on-write");
	if (reason == COW_FLAG)
		findings_remedy(f, "make space on this disk for a copy of the store and 512 MiB; "
				   "the running node then converts it");
	else if (reason == COW_SHARED)
		findings_remedy(f, "delete those snapshots or copies, and exclude this directory "
				   "from new ones; use `tallyctl backup FILE`");
	else
		findings_remedy(f, "keep free space on this disk, or move the directory to ext4, "
				   "XFS or btrfs");
}

/* Names the data that the node has set aside, because it may hold the only copy of some changes. */
static void check_set_aside(struct findings *f, const struct node_config *c)
{
	char path[DATADIR_PATH_BYTES];
	DIR *data = opendir(c->data);

	for (struct dirent *e; data && (e = readdir(data));) {
		datadir_path(c->data, e->d_name, path);
		if (strcmp(e->d_name, DATADIR_STORE_ASIDE) == 0) {
			findings_add(f, FINDING_WARNING, "disks",
				     "this node has set damaged or outdated data aside in %s",
				     path);
			findings_remedy(
				f, "keep it until the node has rejoined; if the others have "
				   "no leader, see \"Damaged data\" in tallyctl help failures");
		} else if (strncmp(e->d_name, DATADIR_KEPT_PREFIX, strlen(DATADIR_KEPT_PREFIX)) ==
			   0) {
			findings_add(f, FINDING_WARNING, "disks",
				     "this node has set data aside in %s, which may have changes "
				     "that the cluster lacks",
				     path);
			findings_remedy(
				f,
				"copy out what you need (see \"Kept data\" in tallyctl help "
				"failures), and then run `rm -r %s`",
				shell_word(path).text);
		}
	}
	if (data)
		closedir(data);
}

static void check_node_file(struct findings *f)
{
	struct error why;

	if (service_conf_check(SERVICE_CONF_DIR, &why) == 0)
		return;
	findings_add(f, FINDING_WARNING, "options", "%.400s", why.text);
	findings_remedy(f, "correct the file before the node restarts");
}

/* `answers` is true if the node runs. A running member reports its own disk, but a mirror can't. */
void check_machine(struct findings *f, const struct node_config *c, bool answers)
{
	check_node_file(f);
	check_key_file(f, c);
	check_copy_on_write(f, c);
	check_set_aside(f, c);
	check_etckeeper(f, c);
	if (!answers || c->mirror)
		check_data_directory(f, c);
	if (answers && c->mountpoint[0] && !c->mounted) {
		findings_add(f, FINDING_FAULT, "mount", "the node runs, but %s is not mounted",
			     c->mountpoint);
		findings_remedy(f, "a node that is catching up mounts when it is done; otherwise "
				   "restart the node");
	} else if (c->mountpoint[0]) {
		check_hidden_files(f, c);
	} else {
		findings_add(
			f, FINDING_SKIPPED, "mount",
			"no mount point of %s is in the mount table, /etc/tallyfs or /etc/fstab",
			c->data);
	}
}
