"""The part about history: what a changed line costs in the store, and what packing it costs."""
import base64
import json
import os
import random
import time
import urllib.request
from pathlib import Path

from cluster import BASELINE, BUILD, Cluster, old_and_new, run
from etcd import ETCD, etcd_follower
from pairs import Pairs, expect_less
from runner import scaled

# etcd refuses a larger value, unless it gets --max-request-bytes.
ETCD_VALUE_MAX = 1_500_000
WAYS = ("in place", "by rename", "as vim", "by publish")


def versions(size, count):
    """Yields a hosts file, and then `count` versions that add, change or delete one line each."""
    chance = random.Random(1)
    lines = [b"10.%d.%d.%d h%011x.example.org\n" % (i >> 16, i >> 8 & 255, i & 255,
                                                    chance.getrandbits(44))
             for i in range(size // 37)]
    yield b"".join(lines)
    for i in range(count):
        at = chance.randrange(len(lines))
        lines[at:at + 1] = [[b"# note %d\n" % i, lines[at]], [lines[at][:-1] + b" alias\n"],
                            []][i % 3]
        yield b"".join(lines)


def save(cluster, work, way, content):
    file = cluster.leader.mount / "d/hosts"
    if way == "by publish":
        (work / "hosts").write_bytes(content)
        cluster.tallyctl("publish", work, "--to", "d")
    elif way == "by rename":
        file.with_name("new").write_bytes(content)
        file.with_name("new").rename(file)
    elif way == "as vim":
        backup = file.rename(file.with_name("hosts~"))
        file.write_bytes(content)
        backup.unlink()
    else:
        file.write_bytes(content)


def stored_kib(build, work, way, size, count):
    """Returns the growth of a store for each save. A restart makes the node commit and count."""
    def used_bytes():
        cluster.leader.restart()
        return int(cluster.leader.status()["used_bytes"])

    with Cluster(build, size=1) as cluster:
        contents = versions(size, count)
        (cluster.leader.mount / "d").mkdir()
        save(cluster, work, "in place", next(contents))
        before = used_bytes()
        for content in contents:
            save(cluster, work, way, content)
        return (used_bytes() - before) / count / 1024


def etcd_kib(size, count):
    def call(method, **fields):
        request = urllib.request.Request(f"http://127.0.0.1:{port}/v3/{method}",
                                         json.dumps(fields).encode())
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as answer:
            return json.load(answer)

    def used_bytes():
        call("maintenance/defragment")
        return int(call("maintenance/status")["dbSizeInUse"])

    with etcd_follower() as port:
        for i, content in enumerate(versions(size, count)):
            call("kv/put", key="aG9zdHM=", value=base64.b64encode(content).decode())
            if i == 0:
                before = used_bytes()
        return (used_bytes() - before) / count / 1024


def git_kib(top, size, count):
    def packed_bytes():
        run(*git, "gc", "-q")
        return sum(file.stat().st_size for file in top.glob(".git/objects/pack/*"))

    git = ["git", "-C", top, "-c", "user.name=a", "-c", "user.email=a@example.org"]
    run("git", "init", "-q", top)
    for i, content in enumerate(versions(size, count)):
        (top / "hosts").write_bytes(content)
        run(*git, "add", "hosts")
        run(*git, "commit", "-qm", "edit")
        if i == 0:
            before = packed_bytes()
    return (packed_bytes() - before) / count / 1024


def processor_ms(cluster, contents):
    """Returns the daemon's time for each save. The pause lets it commit and pack the last one."""
    def spent_ns():
        tasks = Path(f"/proc/{cluster.leader.process.pid}/task")
        return sum(int(file.read_text().split()[0]) for file in tasks.glob("*/schedstat"))

    before = spent_ns()
    for content in contents:
        (cluster.leader.mount / "f").write_bytes(content)
    time.sleep(0.5)
    return {"ms": (spent_ns() - before) / len(contents) / 1e6}


def packing(work):
    """Changes one line of a file again and again."""
    (work / "tree").mkdir()
    for size, count in (100_000, scaled(500)), (5_000_000, scaled(70)):
        print(f"KiB that a changed line in {size:,} bytes adds, over {count} saves")
        for way in WAYS:
            old, new = (stored_kib(build, work / "tree", way, size, count)
                        for build in (BASELINE, BUILD))
            expect_less(f"{size:,} {way}", old, new, ">= 0.95")
        print(f"    git, packed: {git_kib(work / str(size), size, count):.1f}")
        if size > ETCD_VALUE_MAX:
            print("    etcd: refuses a value of this size")
        else:
            print("    etcd:", f"{etcd_kib(size, count):.1f}" if ETCD else "set BENCH_ETCD")
    loads = (("saves of 100 KB", list(versions(100_000, 200)), "<= 1.05"),
             ("saves of 20 MiB of noise", [os.urandom(20 << 20) for _ in range(2)], "<= 1.05"),
             ("saves of 1 KB", list(versions(1000, 500)), "<= 1.03"))
    with old_and_new(size=1) as sides:
        for title, contents, aim in loads:
            Pairs(f"processor time for {title}", sides,
                  lambda cluster, _: processor_ms(cluster, contents)).expect_ratio("ms", aim)
