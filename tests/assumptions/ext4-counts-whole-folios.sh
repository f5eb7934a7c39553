#!/bin/sh
# ext4 charges a small write to its process as if it had written the whole folio.
#
# Expected: a log that overwrites 4 KiB and syncs adds 4 KiB to write_bytes in /proc/PID/io.
#
# Seen: it adds the size of the write that first filled this part of the file, here with zeros. That
# write has left one large folio in the page cache. The device gets only 4 KiB all the same.
#
# Why it matters: a write-ahead log that fills its segments in pieces of 64 KiB seems to write 16
# times its data, in iotop and pidstat too. Each write and sync also visits all blocks of the folio.
#
# Version: Linux 7.3, with a file system made by e2fsprogs 1.47.0 (Debian 12). Output:
#
#   filled in pieces of 4 KiB: a write counts 4 KiB, the device gets 4 KiB
#   filled in pieces of 16 KiB: a write counts 16 KiB, the device gets 4 KiB
#   filled in pieces of 64 KiB: a write counts 64 KiB, the device gets 4 KiB
#
# Needs root, a loop device, Python and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'cd /; umount -q "$tmp/mnt" || :; rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download e2fsprogs=1.47.0-2+b2 libext2fs2=1.47.0-2+b2
for package in *.deb; do dpkg -x "$package" e2; done
mkdir mnt
LD_LIBRARY_PATH=$(echo e2/lib/*-linux-*) e2/sbin/mke2fs -q -t ext4 -b 4096 image 64M >/dev/null
mount -o loop image mnt

python3 - >seen <<'END'
import os
from statistics import median_low

device = os.stat("mnt").st_dev


def counters():
    with open("/proc/self/io") as io:
        charged = next(int(line.split()[1]) for line in io if line.startswith("write_bytes"))
    with open(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat") as stat:
        return charged // 1024, int(stat.read().split()[6]) // 2


for piece in 4, 16, 64:
    fd = os.open(f"mnt/log{piece}", os.O_WRONLY | os.O_CREAT)
    for _ in range(4096 // piece):
        os.write(fd, bytes(piece * 1024))
    os.fsync(fd)
    growth = []
    for block in range(500):
        before = counters()
        os.pwrite(fd, b"x" * 4096, block * 4096)
        os.fdatasync(fd)
        growth.append([b - a for a, b in zip(before, counters())])
    os.close(fd)
    charged, written = map(median_low, zip(*growth))
    print(f"filled in pieces of {piece} KiB: a write counts {charged} KiB,",
          f"the device gets {written} KiB")
END
cat seen
diff - seen <<'END'
filled in pieces of 4 KiB: a write counts 4 KiB, the device gets 4 KiB
filled in pieces of 16 KiB: a write counts 16 KiB, the device gets 4 KiB
filled in pieces of 64 KiB: a write counts 64 KiB, the device gets 4 KiB
END
