"""The parts about a long history: what it costs to list, mirror, back up and browse.

Times are the processor time of the node and of tallyctl together, in milliseconds.
"""
import json
import os
import random
import resource
import shutil
import string
import subprocess
from statistics import median

from cluster import BASELINE, BUILD, Unmeasured, old_and_new, run, wait_for
from etcd import post
from fleet import Fleet, Mirror, cpu_ms
from history import versions
from pairs import Pairs, expect_less
from runner import scaled
from scale import ApiNode, base64_of

LIVE_NAMES = {f"{letter}{i}.conf" for letter in "0amsz" for i in range(4)}
PATRONI_STATUS = {"conn_url": "postgres://10.0.0.1:5432/postgres",
                  "api_url": "http://10.0.0.1:8008/", "state": "running", "role": "primary",
                  "version": "4.0.4", "timeline": 7}


def node_ms(cluster, call, times=31):
    """Returns the median of the node's processor time for one call."""
    def once():
        before = cpu_ms(cluster.leader)
        call()
        return cpu_ms(cluster.leader) - before

    return median(once() for _ in range(times))


def children_ms():
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return 1000 * (used.ru_utime + used.ru_stime)


def git_ms(top, *words):
    before = children_ms()
    run("git", "-C", top, *words)
    return children_ms() - before


def compare_command(title, sides, words_of, aim):
    """Judges the cost of a tallyctl command. words_of(cluster) returns its arguments."""
    def measure(cluster, _):
        before = children_ms() + cpu_ms(cluster.leader)
        output = cluster.tallyctl(*words_of(cluster))
        return {"ms": children_ms() + cpu_ms(cluster.leader) - before,
                "lines": output.count("\n")}

    pairs = Pairs(title, sides, measure)
    if pairs.ratio("lines") != 1:
        raise Unmeasured(f"the two builds print different results for {title}")
    pairs.expect_less("ms", aim)


def publish_names(sides, top, names_by_directory):
    shutil.rmtree(top, ignore_errors=True)
    for directory, names in names_by_directory.items():
        (top / directory).mkdir(parents=True)
        for name in names:
            os.mknod(top / directory / name, 0o100644)
    for cluster in sides.values():
        cluster.tallyctl("publish", top, "--to", "t", "--yes")


def deleted(work):
    """Lists 20 files, and takes a lock, where the history has 100,000 deleted names."""
    def listing(cluster, directory):
        return lambda: os.listdir(cluster.leader.mount / "t" / directory)

    def lock(cluster, directory):
        port, name = cluster.leader.api_port, base64_of(f"t/{directory}-locks")
        lease = post(port, "lease/grant", TTL=3600)["ID"]
        return lambda: post(port, "lock/unlock",
                            key=post(port, "lock/lock", name=name, lease=lease)["key"])

    chance = random.Random(1)
    with old_and_new(size=1, node_class=ApiNode) as sides:
        for count in [scaled(5000)] * 20 + [0]:
            names = {"".join(chance.choices(string.ascii_letters, k=6)) for _ in range(count)}
            publish_names(sides, work / "tree", {
                "aged": LIVE_NAMES | {f"sed{name}" for name in names}, "aged-locks": names,
                "young": LIVE_NAMES, "young-locks": ()})
        for cluster in sides.values():
            cluster.leader.restart()  # It then has nothing left to commit.
        for title, call in ("a listing", listing), ("an etcd lock", lock):
            pairs = Pairs(title, sides, lambda cluster, _: {
                "ms": node_ms(cluster, call(cluster, "aged")),
                "young": node_ms(cluster, call(cluster, "young"))})
            pairs.expect_less("ms", ">= 10")
            ratio = median(one["ms"] / one["young"] for one in pairs.subject)
            print(f"    the new build takes {ratio:.1f} times as long as in a new directory")


def mirror_kib(build, size, count):
    """Returns the growth of a mirror's store for each save. A restart makes it commit and count."""
    def save(content):
        (fleet.leader.mount / "d/hosts").write_bytes(content)
        revision = fleet.revision()
        wait_for("the mirror", lambda: mirror.has_revision(revision))

    def used_bytes():
        mirror.restart()
        return int(mirror.status()["used_bytes"])

    with Fleet(build=build, size=1) as fleet:
        (fleet.leader.mount / "d").mkdir()
        mirror = Mirror(fleet, fleet.key("web", "d"), [fleet.leader.client])
        mirror.start()
        contents = versions(size, count)
        save(next(contents))
        before = used_bytes()
        for content in contents:
            save(content)
        return (used_bytes() - before) / count / 1024


def mirror_disk(_):
    print("KiB that a changed line adds to a mirror's store")
    for size in 300_000, 2_000_000:
        old, new = (mirror_kib(build, size, scaled(48)) for build in (BASELINE, BUILD))
        expect_less(f"a file of {size:,} bytes", old, new, ">= 10")


def backup(work):
    """Backs up the history of a file that a program rewrites 3,000 times."""
    def by_rename(cluster):
        for content in versions(3000, scaled(3000)):
            (cluster.leader.mount / "new").write_bytes(content)
            (cluster.leader.mount / "new").rename(cluster.leader.mount / "f")

    def by_etcd(cluster):
        chance = random.Random(1)
        for i in range(scaled(3000)):
            slots = {f"db{k}": (i << 16) + chance.getrandbits(16) for k in range(7)}
            value = json.dumps(PATRONI_STATUS | {"slots": slots})
            post(cluster.leader.api_port, "kv/put", key=base64_of("f"), value=base64_of(value))

    def backup_mb(cluster, load):
        load(cluster)
        cluster.tallyctl("snapshot", "save", work / "backup")
        return (work / "backup").stat().st_size / 1e6

    print("MB of a backup")
    for title, load in [("3 KB saved by rename", by_rename),
                        ("a status of 300 bytes put by etcd", by_etcd)]:
        with old_and_new(size=1, node_class=ApiNode) as sides:
            old, new = (backup_mb(cluster, load) for cluster in sides.values())
        expect_less(title, old, new, ">= 5")


def git_import(top, commits):
    """Makes a packed repository. Each commit maps the names of the changed files to contents."""
    stream = []
    for i, files in enumerate(commits):
        stream.append(b"commit refs/heads/main\ncommitter a <a@example.org> %d +0000\ndata 0\n" % i)
        stream += (b"M 644 inline %s\ndata %d\n%s\n" % (name.encode(), len(content), content)
                   for name, content in files.items())
    run("git", "init", "-q", "--bare", "-b", "main", top)
    subprocess.run(["git", "-C", top, "fast-import", "--quiet"], input=b"".join(stream), check=True)


def publish_commits(sides, top, commits):
    """Publishes the same changes as git_import commits."""
    for files in commits:
        for name, content in files.items():
            (top / name).parent.mkdir(parents=True, exist_ok=True)
            (top / name).write_bytes(content)
        for cluster in sides.values():
            cluster.tallyctl("publish", top, "--to", top.name)
    for cluster in sides.values():
        cluster.leader.restart()  # It packs the last versions first.


def browse(work):
    """Reads 400 versions of a zone, and one revision of a tree of 20,000 files."""
    def last_revision(cluster):
        revision = int(cluster.leader.status()["revision"])
        return "diff", revision - 1, revision, "tree"

    zones = [{"zone": b"@ SOA ns hostmaster %d 1H 1H 1W 1H\n" % serial + records}
             for serial, records in enumerate(versions(110_000, scaled(400)))]
    trees = [{f"d{i // 100}/{i}.conf": b"port %d\n" % i for i in range(scaled(20_000))},
             {"d0/0.conf": b"port 80\n"}]
    git_import(work / "zones.git", zones)
    git_import(work / "tree.git", trees)
    with old_and_new(size=1) as sides:
        publish_commits(sides, work / "zones", zones)
        compare_command("blame", sides, lambda _: ("blame", "zones/zone"), ">= 4")
        print(f"    git: {git_ms(work / 'zones.git', 'blame', 'main', '--', 'zone'):.0f} ms")
        compare_command("log -p", sides, lambda _: ("log", "-p", "--since", 1, "zones/zone"),
                        ">= 4")
        print(f"    git: {git_ms(work / 'zones.git', 'log', '-p', 'main'):.0f} ms")
        publish_commits(sides, work / "tree", trees)
        compare_command("diff of one revision", sides, last_revision, ">= 5")
        print(f"    git: {git_ms(work / 'tree.git', 'diff', 'main~', 'main'):.1f} ms")


COST_PARTS = deleted, mirror_disk, backup, browse
