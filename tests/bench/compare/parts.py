"""The workloads and their aims. Each function in PARTS runs alone, with its own clusters."""
import contextlib
import fcntl
import functools
import os
import random
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median, quantiles
from subprocess import Popen

from cluster import BUILD, Cluster, Node, old_and_new, run, wait_for
from history import packing
from network import NETWORK_PARTS
from pairs import AS_FAST, PAIRS, Pairs, counted, expect_mean, ratio_of_rates, timed, verdict
from runner import scaled
from scale import SCALE_PARTS, ApiNode, in_txns, put_operation

MOUNT_LOAD = BUILD / "tests/bench/peers/mount_load"
LOAD_SECONDS = float(os.environ.get("BENCH_SECONDS", 0.15))
LOCK_SECONDS = float(os.environ.get("BENCH_LOCK_SECONDS", 10))
FILES_IN_DIR = 20
SHORT_TURNS = 8


def make_tree(top):
    """Makes 2,000 files of up to 4 KiB, and returns the number of files and directories."""
    chance = random.Random(1)
    for i in range(scaled(2000)):
        directory = top / f"dir{i // FILES_IN_DIR}"
        directory.mkdir(parents=True, exist_ok=True)
        (directory / f"file{i}.conf").write_text(chance.randbytes(chance.randint(32, 2048)).hex())
    return 1 + sum(1 for _ in top.rglob("*"))


def load_prepare(work, clusters):
    """Gives each cluster the files of the load generator, and reads them into the kernel."""
    if not (work / "dbench").exists():
        run(MOUNT_LOAD, work, "read", 64, 0)
    for cluster in clusters:
        cluster.publish(work / "dbench", "dbench")
        load_rate(cluster, "read", 64)


def load_rate(cluster, operation, clients):
    return float(run(MOUNT_LOAD, cluster.follower().mount, operation, clients, LOAD_SECONDS))


def trees(work):
    """Copies a tree of small files into the mount."""
    entries = make_tree(work / "tree")
    run("tar", "cf", "tree.tar", "-C", "tree", ".", cwd=work)
    cases = [("cp -a", f"cp -a {work}/tree $to", "<= 2.5"),
             ("tar x", f"mkdir $to; tar xf {work}/tree.tar -C $to", "<= 2.5"),
             ("rsync -a", f"rsync -a {work}/tree/ $to", None)]
    with old_and_new() as sides:
        for name, script, commits in cases:
            tool = name.split()[0]
            pairs = Pairs(f"{name} of {entries} entries", sides, lambda cluster, turn:
                          counted(cluster.follower(), f"to={tool}{turn}; {script}", entries))
            run("diff", "-r", work / "tree", sides["new"].leader.mount / f"{tool}0")
            pairs.expect_speedup(AS_FAST)
            if commits:
                pairs.expect("commits", commits)


def walks(work):
    """Walks a tree that the kernel has seen before."""
    entries = make_tree(work / "tree")
    timed("git init -q; git add .; git -c user.name=bench -c user.email=bench@localhost "
          "commit -qm tree; git gc -q", work / "tree")
    cases = [("ls -lR", "ls -lR tree"),
             ("find -mtime", "find tree -name .git -prune -o -mtime -1 -print"),
             ("git status", "git -C tree status")]
    with old_and_new() as sides:
        for cluster in sides.values():
            cluster.publish(work / "tree", "tree")
            # The first git status rewrites the index, because all inode numbers are new.
            timed("git -C tree status", cluster.follower().mount)
        for name, script in cases:
            Pairs(name, sides, lambda cluster, _:
                  counted(cluster.follower(), script, entries)).expect_speedup(AS_FAST)


def large(work):
    """Writes a large file. Write amplification is that of the node that writes the most."""
    size = scaled(60 << 20)
    (work / "large").write_bytes(os.urandom(size))

    def measure(cluster, turn):
        before = cluster.settled_disk_bytes()
        figures = counted(cluster.follower(), f"cp {work}/large large{turn}", 1)
        written = max(b - a for a, b in zip(before, cluster.settled_disk_bytes()))
        return figures | {"write_amplification": written / size}

    with old_and_new() as sides:
        pairs = Pairs(f"a file of {size / (1 << 20):.0f} MiB", sides, measure)
        run("cmp", work / "large", sides["new"].leader.mount / "large0")
        pairs.expect_speedup(AS_FAST)
        pairs.expect("write_amplification", "<= 3")


def read_latencies_ms(path, is_done):
    """Reads a file every 5 ms until is_done() is true, and returns how long each read took."""
    latencies = []

    def read():
        began = time.monotonic()
        path.read_bytes()
        latencies.append(1000 * (time.monotonic() - began))
        return len(latencies) % 10 == 0 and is_done()

    wait_for("the end of the reads", read, step_s=0.005)
    return latencies


def join_once(cluster, turn):
    cluster.restore_leader()
    probe, usual_end = cluster.leader.mount / "probe", time.monotonic() + 0.5
    usual = read_latencies_ms(probe, lambda: time.monotonic() > usual_end)
    revision = int(cluster.leader.status()["revision"])
    node = Node(cluster, f"new{turn}")
    cluster.nodes.append(node)
    cluster.tallyctl("member", "add", node.name, node.address, "--learner")
    began = time.monotonic()
    node.start()
    during = read_latencies_ms(probe, lambda: node.has_revision(revision))
    seconds = time.monotonic() - began
    cluster.tallyctl("member", "remove", node.name)
    cluster.nodes.pop().kill()
    shutil.rmtree(node.data)
    return {"seconds": seconds, "usual_read_ms": median(usual), "read_ms": median(during),
            "read_p99_ms": quantiles(during, n=100, method="inclusive")[98],
            "read_slowdown": median(during) / median(usual)}


def join(work):
    """Adds a member that has to copy the store, and meanwhile reads a file on the leader."""
    count = scaled(50)
    (work / "part").mkdir()
    with old_and_new() as sides:
        for i in range(count):
            (work / "part/file").write_bytes(os.urandom(10_000_000))
            for cluster in sides.values():
                cluster.publish(work / "part", f"part{i}")
        for cluster in sides.values():
            cluster.tallyctl("put", "probe", "x")
            cluster.settled_disk_bytes()
        pairs = Pairs(f"a new member copies {10 * count} MB", sides, join_once)
        pairs.expect_speedup(AS_FAST)
        pairs.expect("read_slowdown", "< 2")


def lock(_):
    """Holds a file lock on both clusters at once, and counts what all their nodes write."""
    with old_and_new() as sides, contextlib.ExitStack() as files:
        for cluster in sides.values():
            path = cluster.follower().mount / "lock"
            path.write_text("x")
            fcntl.flock(files.enter_context(open(path)), fcntl.LOCK_EX)
        before = {label: sum(cluster.settled_disk_bytes()) for label, cluster in sides.items()}
        time.sleep(LOCK_SECONDS)
        written = {label: sum(sides[label].disk_bytes()) - before[label] for label in sides}
        # A lock that has expired writes nothing either, so another node must still be refused.
        run("sh", "-c", 'flock -n -E 9 "$0" true; [ $? = 9 ]', sides["new"].leader.mount / "lock")
    title = f"a lock held for {LOCK_SECONDS:g} s"
    print(title, *(f"    {label:<9} disk_bytes={written[label]}" for label in written), sep="\n")
    verdict(f"{title}: disk_bytes", written["new"], "<= 0")


def memory(_):
    """Measures the anonymous memory of a single node after a restart."""
    count, batch = scaled(1_000_000), 4000

    def measure(cluster, _):
        cluster.leader.restart()
        cluster.tallyctl("get", f"load/0000/key-{0:018}")
        return {"anonymous_mb": cluster.leader.proc_field("status", "RssAnon") * 1024 / 1e6}

    with old_and_new(size=1, node_class=ApiNode) as sides:
        for first in range(0, count, batch):
            puts = [put_operation(f"load/{i // 1000:04}/key-{i:018}", str(i))
                    for i in range(first, min(first + batch, count))]
            for cluster in sides.values():
                in_txns(cluster, puts)
        Pairs(f"memory with {count} keys", sides, measure).expect_ratio("anonymous_mb", "<= 1.05")


def load_rates(*operations):
    return {f"{operation}, clients={clients}":
            functools.partial(load_rate, operation=operation, clients=clients)
            for operation in operations for clients in (1, 64)}


def compare_rates(work, start_sides, rates):
    """Compares each of `rates` on the two clusters that start_sides() gives.

    Two clusters of the same build can differ by several percent for as long as they run. So each
    of PAIRS rounds has new clusters, which take many short turns.
    """
    ratios = {title: [] for title in rates}
    for _ in range(PAIRS):
        with start_sides() as sides:
            load_prepare(work, sides.values())
            for title, rate in rates.items():
                ratios[title].append(ratio_of_rates(sides, rate, SHORT_TURNS))
    for title in rates:
        expect_mean(title, ratios[title], AS_FAST)


def single_operations(work, start_sides):
    saves = scaled(100)
    echo = f"for i in $(seq {saves}); do echo $i > echo; done"
    rates = load_rates("read", "stat", "readdir", "overwrite", "create")
    rates["echo x > f"] = lambda cluster: saves / timed(echo, cluster.follower().mount)["seconds"]
    compare_rates(work, start_sides, rates)


def loopback(work):
    """Reads and saves without any delay, on three and on five members."""
    rates = load_rates("read", "overwrite")
    for size in 3, 5:
        compare_rates(work, functools.partial(old_and_new, size=size),
                      {f"{size} members, {title}": rate for title, rate in rates.items()})


def defaults(work):
    single_operations(work, old_and_new)


@contextlib.contextmanager
def plain_and_kept():
    with Cluster(BUILD) as plain, Cluster(BUILD, "keep_mount=30s") as kept:
        yield {"plain": plain, "kept": kept}


def longest_wait(node, end):
    """Restarts a node after end(process), and returns the longest time that a read has taken."""
    waits, done = [], threading.Event()

    def read():
        while not done.wait(0.001):
            began = time.monotonic()
            (node.mount / "known/0").read_text()
            waits.append(time.monotonic() - began)

    with ThreadPoolExecutor() as pool:
        reader = pool.submit(read)
        try:
            wait_for("a read", lambda: waits)
            end(node.process)
            node.process.wait()
            node.start()
            wait_for(f"the restart of {node.name}", node.is_healthy)
        finally:
            done.set()
        reader.result()
    return max(waits)


def restart(work):
    """Measures how long a restart with keep_mount= delays a call."""
    count = scaled(20_000)
    (work / "known").mkdir()
    for i in range(count):
        (work / "known" / str(i)).write_text("x")
    with Cluster(BUILD, "keep_mount=30s") as cluster:
        cluster.publish(work / "known", "known")
        for role, node in ("follower", cluster.follower()), ("leader", cluster.leader):
            run("ls", "-l", node.mount / "known")
            for name, end in ("stop", Popen.terminate), ("kill", Popen.kill):
                waits = []
                for _ in range(PAIRS):
                    cluster.restore_leader()
                    waits.append(longest_wait(node, end))
                # A leader that dies costs an election, with or without the option.
                aim = "< 2" if (role, name) == ("leader", "kill") else "< 1"
                verdict(f"{name} of a {role}, {count} files: longest wait in s", max(waits), aim)


def kept(work):
    single_operations(work, plain_and_kept)


PARTS = {part.__name__: part for part in
         (trees, walks, large, join, lock, memory, defaults, restart, kept, packing,
          loopback, *NETWORK_PARTS, *SCALE_PARTS)}
