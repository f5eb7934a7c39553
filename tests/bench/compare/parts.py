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
from statistics import mean, median, quantiles
from subprocess import Popen

from cluster import BUILD, Cluster, Node, old_and_new, run, wait_for
from cost import COST_PARTS
from fleet import cpu_ms
from history import packing
from network import NETWORK_PARTS, save
from one_client import one_client
from pairs import (AS_FAST, PAIRS, Pairs, counted, expect_less, expect_mean, in_turns, timed,
                   verdict)
from programs import programs
from resources import RESOURCE_PARTS
from runner import scaled
from scale import SCALE_PARTS, ApiNode, in_txns, put_operation, seconds_of
from sweep import sweep
from sweep_history import sweep_history
from waits import WAIT_PARTS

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


def load_rate(cluster, operation, clients, seconds=LOAD_SECONDS):
    """Returns the operations per second, and their number. The warm-up adds a tenth to it."""
    rate = float(run(MOUNT_LOAD, cluster.follower().mount, operation, clients, seconds))
    return rate, 1.1 * seconds * rate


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


def parallel(work):
    """Copies many files at once, which the limit on content in flight must not slow down."""
    with old_and_new() as sides:
        for count, kib in (32, 4096), (128, 256), (512, 16):
            source = work / f"{kib}k"
            source.mkdir()
            for i in range(scaled(count)):
                (source / str(i)).write_bytes(os.urandom(kib << 10))

            def measure(cluster, turn):
                target = cluster.follower().mount / f"{kib}k{turn}"
                target.mkdir()
                return timed(f"ls | xargs -P32 -I@ cp @ {target}", source)

            title = f"{scaled(count)} files of {kib} KiB, 32 at a time"
            Pairs(title, sides, measure).expect_speedup(AS_FAST)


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


def short_turns(sides, rate):
    """Returns the rates of each side's turns, and its daemons' microseconds per operation.

    The processor time covers all turns, so it includes work that the daemons put off.
    """
    def spent_us(label):
        return 1000 * sum(map(cpu_ms, sides[label].nodes))

    before = {label: spent_us(label) for label in sides}
    runs = in_turns(sides, lambda cluster, _: rate(cluster), SHORT_TURNS)
    return {label: ([per_s for per_s, _ in turns],
                    (spent_us(label) - before[label]) / sum(count for _, count in turns))
            for label, turns in runs.items()}


def report_rates(title, rounds):
    """Judges the results of several calls of short_turns."""
    labels = list(rounds[0])
    rates = [[one[label][0] for one in rounds] for label in labels]
    ratios = [median(b / a for a, b in zip(*turns)) for turns in zip(*rates)]
    both = (f"{mean(map(median, side)):.0f}/s {label}" for side, label in zip(rates, labels))
    expect_mean(", ".join((title, *both)), ratios, AS_FAST)
    expect_less(f"{title}: CPU us", *(median(one[label][1] for one in rounds) for label in labels),
                AS_FAST, labels)


def compare_rates(work, start_sides, rates):
    """Compares each of `rates` on the two clusters that start_sides() gives.

    Two clusters of the same build can differ by several percent for as long as they run. So each
    of PAIRS rounds has new clusters, which take many short turns.
    """
    rounds = {title: [] for title in rates}
    for _ in range(PAIRS):
        with start_sides() as sides:
            load_prepare(work, sides.values())
            for title, rate in rates.items():
                rounds[title].append(short_turns(sides, rate))
    for title in rates:
        report_rates(title, rounds[title])


def single_operations(work, start_sides):
    saves = scaled(100)
    echo = f"for i in $(seq {saves}); do echo $i > echo; done"
    rates = load_rates("read", "stat", "readdir", "overwrite", "create")
    rates["echo x > f"] = lambda cluster: (saves / timed(echo, cluster.follower().mount)["seconds"],
                                           saves)
    compare_rates(work, start_sides, rates)


def loopback(work):
    """Reads and saves without any delay."""
    compare_rates(work, old_and_new, load_rates("read", "overwrite"))


def loopback_five(work):
    compare_rates(work, functools.partial(old_and_new, size=5),
                  {f"5 members, {title}": rate
                   for title, rate in load_rates("read", "overwrite").items()})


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


def start_again(node):
    node.start()
    wait_for(f"the restart of {node.name}", node.is_healthy, step_s=0.005)


def busy_crash(work):
    """Kills a follower that has saved for 30 seconds, and measures the time until it can read."""
    def load_and_kill(cluster):
        load_rate(cluster, "overwrite", 4, scaled(30))
        save(cluster.nodes[1])
        cluster.nodes[1].kill()

    def recover(node):
        start_again(node)
        (node.mount / "f").read_bytes()

    with old_and_new() as sides, ThreadPoolExecutor() as pool:
        load_prepare(work, sides.values())
        list(pool.map(load_and_kill, sides.values()))
        old, new = (seconds_of(lambda: recover(cluster.nodes[1])) for cluster in sides.values())
    verdict(f"restart after kill -9: seconds, {old:.2f} old, {new:.2f} new; more", new - old,
            "<= 1")


def kept(work):
    single_operations(work, plain_and_kept)


PARTS = {part.__name__.replace("_", "-"): part for part in
         (trees, walks, large, parallel, join, lock, memory, defaults, restart, kept, packing,
          loopback, loopback_five, busy_crash, programs, sweep, sweep_history, one_client,
          *RESOURCE_PARTS, *NETWORK_PARTS, *SCALE_PARTS, *WAIT_PARTS, *COST_PARTS)}
