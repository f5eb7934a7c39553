"""move_in.py BUILD ETCD FILE [KEYS]: compares moving a snapshot in with serving it from etcd.

If FILE is missing, ETCD first makes it, with KEYS (1,000,000) keys of 256 bytes each. The script
prints times and peak resident memory, and fails unless the move takes less memory than etcd."""
import os
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)) + "/../../system")
from etcd_snapshots import ALL, b64, new_path, run, save, start_etcd, start_tallyfs

BUILD, ETCD, FILE = os.path.abspath(sys.argv[1]), shutil.which(sys.argv[2]), sys.argv[3]
KEYS = int(sys.argv[4]) if len(sys.argv) > 4 else 10**6
ROOMY = "--quota-backend-bytes=8000000000"


def make_file():
    etcd = start_etcd(ETCD, new_path(), ROOMY)
    for first in range(0, KEYS, 128):
        etcd.must("kv/txn", success=[
            {"request_put": {"key": b64(f"/registry/pods/space-{i % 100}/pod-{i}"),
                             "value": b64(os.urandom(256))}}
            for i in range(first, min(first + 128, KEYS))])
    save(etcd, ETCD, FILE)
    etcd.stop()


def report(what, began, kib):
    print(f"{what:44}{time.monotonic() - began:7.1f} s{kib // 1024:7} MiB", flush=True)
    return kib


def measure(what, *argv):
    began = time.monotonic()
    child = subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                             env=dict(os.environ, ETCDCTL_API="3"))
    _, status, usage = os.wait4(child.pid, 0)
    assert status == 0, argv
    return report(what, began, usage.ru_maxrss)


def serve(what, start):
    """Measures a server up to its first answer, and returns its peak and its number of keys."""
    began = time.monotonic()
    server = start()
    peak = int(run("awk", "/VmHWM/ { print $2 }", f"/proc/{server.process.pid}/status"))
    report(what, began, peak)
    count = server.must("kv/range", count_only=True, **ALL)["count"]
    server.stop()
    return peak, count


if not os.path.exists(FILE):
    make_file()
theirs, ours = new_path(), new_path()
measure("etcdctl snapshot restore", os.path.dirname(ETCD) + "/etcdctl", "snapshot", "restore", FILE,
        "--data-dir", theirs)
etcd_kib, etcd_keys = serve("etcd, until it answers", lambda: start_etcd(ETCD, theirs, ROOMY))
move_kib = measure("tallyctl snapshot restore", BUILD + "/tallyctl", "snapshot", "restore", FILE,
                   ours, "--etcd-root", "etcd")
_, our_keys = serve("tallyfs, until it answers", lambda: start_tallyfs(BUILD, ours))
print(f"{our_keys} keys, in a file of {os.path.getsize(FILE) >> 20} MiB")
assert our_keys == etcd_keys and move_kib < etcd_kib
