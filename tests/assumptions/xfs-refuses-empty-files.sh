#!/bin/sh
# A nearly full XFS still accepts data, but can't create a socket or an empty file.
#
# Expected: an empty file needs an inode and a directory entry, but no block. So a program that has
# just removed its old socket can create it again, as it can on ext4.
#
# Seen: with about 100 KiB available and free inodes, XFS removes the socket, and then refuses both
# with ENOSPC. An append of 64 KiB still succeeds afterwards.
#
# Why it matters: a daemon that replaces its socket at startup can't restart on such a disk, even
# if all its data files are allocated in advance. It must keep space that it can release first.
#
# Version: Linux 7.3, with file systems made by xfsprogs 6.1.0 and e2fsprogs 1.47.0 (Debian 12). The
# output is at the end of this file.
#
# Needs root, a loop device, Python and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'cd /; umount -q "$tmp/xfs" "$tmp/ext4" || :; rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download xfsprogs=6.1.0-1 libinih1 liburcu8 \
	e2fsprogs=1.47.0-2+b2 libext2fs2=1.47.0-2+b2
for package in *.deb; do dpkg -x "$package" progs; done
libraries=$(echo progs/lib/*-linux-*):$(echo progs/usr/lib/*-linux-*)
truncate -s 320M xfs.image ext4.image
LD_LIBRARY_PATH=$libraries progs/sbin/mkfs.xfs -q xfs.image
LD_LIBRARY_PATH=$libraries progs/sbin/mke2fs -q -t ext4 -b 4096 -m 0 ext4.image
for type in xfs ext4; do
	mkdir $type
	mount -o loop $type.image $type
done

python3 - >seen <<'END'
import errno
import os
import socket


def bind(path):
    with socket.socket(socket.AF_UNIX) as s:
        s.bind(path)


def append(path):
    with open(path, "ab") as f:
        f.write(bytes(64 << 10))
        f.flush()
        os.fsync(f.fileno())


def attempt(call, path):
    try:
        call(path)
        return "ok"
    except OSError as e:
        return errno.errorcode[e.errno]


def available(path):
    st = os.statvfs(path)
    return st.f_bavail * st.f_frsize


for fs in "ext4", "xfs":
    bind(f"{fs}/socket")
    os.mknod(f"{fs}/log")
    with open(f"{fs}/ballast", "wb") as f:
        size = 0
        while (excess := available(fs) - (112 << 10)) > 0:
            step = max(excess // 8192 * 4096, 4096)
            os.posix_fallocate(f.fileno(), size, step)
            size += step
    assert available(fs) >= 96 << 10 and os.statvfs(fs).f_favail > 10
    print(f"{fs}: unlink {attempt(os.unlink, f'{fs}/socket')},",
          f"bind {attempt(bind, f'{fs}/socket')},",
          f"empty file {attempt(os.mknod, f'{fs}/empty')},",
          f"append of 64 KiB {attempt(append, f'{fs}/log')}")
END
cat seen
diff - seen <<'END'
ext4: unlink ok, bind ok, empty file ok, append of 64 KiB ok
xfs: unlink ok, bind ENOSPC, empty file ENOSPC, append of 64 KiB ok
END
