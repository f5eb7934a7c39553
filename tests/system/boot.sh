#!/bin/sh
# boot.sh NAME WORK [TREE [DISK]]: the first process of a test machine, in its own namespaces.
# The directory DISK keeps what the machine writes. By default, it is a new one in WORK.
# The script prints a line when the machine is there. With TREE, it boots that Debian system.
# Without TREE, the machine shares this system, except the directories that the procedures write to.
set -eu
name=$1 work=$2 tree=${3:-}
own=${4:-$(mktemp -d "$work/$name.XXXXXX")}
hostname "$name"

if [ -z "$tree" ]; then
	# tallyctl must not find the nodes of this system. They stay mounted outside this namespace.
	umount --all --types fuse.tallyfs --lazy --no-canonicalize
	mkdir "$own/etc" "$own/sbin" "$own/system"
	cp -a /etc/passwd /etc/group /etc/ld.so.cache "$own/etc"
	mount --bind /sbin "$own/system"
	ln -s "$own"/system/* "$own/sbin"
	ln -sf /run/tallyfs/sbin/mount.tallyfs "$own/sbin"
	for directory in /run /var/lib /var/backups; do mount -t tmpfs tmpfs $directory; done
	ln -s "$work/run/tallyfs" /run/tallyfs
	# tests/scripts/run.sh keeps the files in TEST_LOGS if the test fails.
	ln -s "$(mktemp "${TEST_LOGS:-$own}/${work##*/}-$name-journal.XXXXXX")" /run/journal
	mount --bind "$own/sbin" /sbin
	mount --bind "$own/etc" /etc
	echo
	exec sleep infinity
fi

cd "$own"
mkdir -p upper work root
# Without redirect_dir, the directories of TREE could not be renamed.
mount -t overlay -o "lowerdir=$tree,upperdir=upper,workdir=work,redirect_dir=on" overlay root
cd root
echo "$name" >etc/hostname
# Read-only, so that systemd changes no setting of the kernel.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/fuse dev
pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /
echo
exec env -i container=other setpriv \
	--bounding-set -sys_module,-sys_time,-sys_rawio,-syslog,-audit_control,-audit_read \
	/lib/systemd/systemd >/dev/null
