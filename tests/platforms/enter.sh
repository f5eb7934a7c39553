#!/bin/sh
# enter.sh TREE COMMAND...: runs a command with the system in TREE as its root. New namespaces end
# the command's processes and mounts with it. chroot(8) would not do, because the tests make
# namespaces of their own.
exec unshare --mount --pid --kill-child sh -ec '
	mount --bind "$1" "$1"
	cd "$1"
	shift
	mount --rbind /dev dev
	mount --rbind /sys sys
	mount -t proc proc proc
	old=$(mktemp -d old.XXXXXX)
	pivot_root . "$old"
	cd /
	umount -l "/$old"
	rmdir "/$old"
	# The shell stays as the first process, and reaps the daemons that go into the background.
	env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin HOME=/root LANG=C.UTF-8 "$@"
	exit $?' - "$@"
