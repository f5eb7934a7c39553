#!/bin/sh
# While a process has a directory open on MooseFS, its stat(2) of an entry stays stale, however long
# ago the attribute cache has expired.
#
# Expected: mfsmount caches attributes for one second by default (mfsattrcacheto), so every process
# sees another machine's change after that time.
#
# Seen: a process that has read from the open directory gets the old mode for all five seconds of
# the test. Another process on the same mount sees the new one. Once the directory is closed, the
# first process sees it too.
#
# Why it matters: find, rsync and `ls -l` keep a directory open while they look at its files, which
# is why MooseFS lists so quickly. A benchmark that waits for the new value with the directory open
# waits for ever.
#
# Version: MooseFS 3.0.117-1 (Debian 12). The output is at the end of this file.
#
# Needs root, /dev/fuse, Debian 12, iproute2 and python3. Fails if the output differs.
set -eu
version=3.0.117-1
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get download -qq -o APT::Sandbox::User=root moosefs-master=$version moosefs-client=$version
for package in *.deb; do dpkg-deb --extract "$package" .; done

mkdir data here there
printf 'MFSM NEW' >data/metadata.mfs
echo '* / rw,alldirs,admin,maproot=0:0' >exports
printf '%s\n' WORKING_USER=root WORKING_GROUP=root "DATA_PATH=$tmp/data" \
	"EXPORTS_FILENAME=$tmp/exports" >cfg
cat >look.py <<'END'
import os, subprocess, time
def mode(): return f"{os.stat('here/d/f').st_mode & 0o777:o}"
os.mkdir("there/d")
os.mknod("there/d/f", 0o100600)
with os.scandir("here/d") as entries:
    next(entries)
    os.chmod("there/d/f", 0o644)
    time.sleep(5)
    print("with the directory open:", mode())
    time.sleep(1.5)
    print("another process:", subprocess.getoutput("stat -c %a here/d/f"))
time.sleep(1.5)
print("after closing it:", mode())
END
unshare --net --mount --pid --fork sh -ec 'ip link set lo up
	usr/sbin/mfsmaster -c "$PWD/cfg" >log 2>&1
	for mount in here there; do usr/bin/mfsmount -H 127.0.0.1 $mount >>log 2>&1; done
	python3 look.py' >seen
cat seen
diff - seen <<'END'
with the directory open: 600
another process: 644
after closing it: 644
END
