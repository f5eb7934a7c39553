"""For working_dir.sh: renames directories with submounts while inotify replays lag behind."""
import ctypes
import os
import struct
import subprocess
import sys
import time

IN_MOVED_FROM, IN_MOVED_TO, IN_CREATE, IN_DELETE = 0x40, 0x80, 0x100, 0x200
m1, m2, ctl, d1 = sys.argv[1:]


def sh(text):
    subprocess.run(text, shell=True, check=True)


def events(last):
    """Makes the directory `last`, and yields all events before its own."""
    sh(f"mkdir {m1}/{last}")
    while True:
        _, mask, _, size = struct.unpack("iIII", watcher.read(16))
        name = watcher.read(size).rstrip(b"\0").decode()
        if name == last:
            return
        yield {IN_MOVED_FROM: "-", IN_MOVED_TO: "+"}.get(mask & 0xFFF, "!") + name


libc = ctypes.CDLL(None)
watcher = open(libc.inotify_init(), "rb")
libc.inotify_add_watch(
    watcher.fileno(), m2.encode(), IN_MOVED_FROM | IN_MOVED_TO | IN_CREATE | IN_DELETE
)
sh(f"cd {m1}; mkdir -p many gone a/sub b/sub site/sub next/sub")
list(events("first"))
held = os.open(f"{m2}/many", os.O_PATH)
sh(f"for d in a b site next; do mount -t tmpfs was-$d {m2}/$d/sub; done")
# This is DENTRY_RENEWAL_NS: a name that was renewed since is dropped on any mount.
time.sleep(1.1)
sh(f"{ctl} --timeout 30s --endpoints {d1} publish tree --to many >/dev/null")
os.rename(f"{m1}/a", f"{m1}/a2")
os.rmdir(f"{m1}/gone")
for old, new in ("b", "gone"), ("site", "old"), ("next", "site"):
    os.rename(f"{m1}/{old}", f"{m1}/{new}")
os.stat(f"{m2}/a2")
print(*events("last"))
print(*(line.split()[0] for line in open("/proc/mounts") if line.startswith("was-")))
