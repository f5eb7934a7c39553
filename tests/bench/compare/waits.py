"""The parts about waiting: for a publish, for stored revisions, and for a new leader."""
import contextlib
import itertools
import random
import shutil
import subprocess
import sys
import time
from statistics import mean, median

from cluster import BUILD, WAIT_S, Node, Unmeasured, old_and_new, ports, run, wait_for
from etcd import ETCD, etcd_members, is_follower, post
from machines import WiredCluster, address
from network import PATIENT, wired
from pairs import AS_FAST, PAIRS, Pairs, expect_less, in_turns, verdict
from resources import BUILDS
from runner import scaled
from scale import base64_of, seconds_of
from syncers import Route, csync2, lsyncd

ETCD_ATTEMPT_SECONDS = 0.05


def tallyctl_on(node):
    """Returns the words that run tallyctl as on the node's own machine."""
    return ("env", f"TALLYCTL_STATE={node.data}.state", node.cluster.build / "tallyctl",
            "--endpoints", node.data, "--timeout", f"{WAIT_S}s")


def adopt(node, path, *more):
    run(*tallyctl_on(node), "adopt", path, "--name", "app", "--no-service", *more)


def spawn(stack, *command, **options):
    process = stack.enter_context(subprocess.Popen(command, **options))
    stack.callback(process.kill)


def follow(stack, node, path, *more):
    # The two ends of a route have different options.
    adopt(node, path, "--local", *more)
    log = path.with_suffix(".log")
    with open(log, "w") as file:
        spawn(stack, *tallyctl_on(node), "pull", path, "--follow", stdout=file, stderr=file)
    wait_for("a copy", lambda: "watching" in log.read_text())


class WiredMirror(Node):
    """A mirror of the leader, on the cluster's spare machine."""

    def __init__(self, cluster, port):
        super().__init__(cluster, "mirror")
        self.upstream, self.key = f"{address(0)}:{port}", cluster.dir / "mirror.key"
        self.key.touch(0o600)
        self.key.write_text(cluster.tallyctl("mirror", "key", "web"))

    def options(self):
        return [f"name={self.name}", f"mirror={self.upstream}", f"secret={self.key}"]

    def start(self):
        super().start(*self.cluster.network.enter(-1))
        wait_for("the mirror", self.is_healthy)


def start_route(stack, build, top, role):
    """Starts two members, and copies on the first and on `role`. Returns the route and its send."""
    route, port = Route(top), next(ports)
    cluster = stack.enter_context(WiredCluster(build, PATIENT, f"client=:{port}", size=2, spare=1))
    cluster.network.set_round_trip(1)
    follow(stack, cluster.leader, route.source, "--private")
    node = cluster.follower()
    if role == "mirror":
        node = WiredMirror(cluster, port)
        stack.callback(node.kill)
        node.start()
    follow(stack, node, route.copy, "--", route.command)
    return route, lambda: run(*tallyctl_on(cluster.leader), "publish", route.source, "--wait")


def change_after_rest(route, send):
    """The rest is random, so that a change meets each timer at any phase."""
    time.sleep(1.1 + random.random() / 2)
    return route.change(send)


def live(work):
    """Publishes one edit of 50 files to a machine that is 1 ms away."""
    for role in "member", "mirror":
        with contextlib.ExitStack() as stack:
            sides = {label: start_route(stack, build, work / role / label, role)
                     for label, build in BUILDS.items()}
            pairs = Pairs(f"a publish to a {role}", sides, lambda side, _: change_after_rest(*side))
        if any(one["wait_ms"] < one["loaded_ms"] for one in pairs.subject):
            raise Unmeasured("publish --wait returned early")
        for name in "loaded_ms", "wait_ms":
            pairs.expect_less(name, AS_FAST)
    print("the same edit with other programs")
    for name, start in ("csync2", csync2), ("lsyncd", lsyncd):
        if not shutil.which(name):
            print(f"    install {name} to compare with it")
            continue
        route = Route(work / name)
        with start(route) as send:
            route.change(send)
            ms = median(change_after_rest(route, send)["loaded_ms"] for _ in range(PAIRS))
        print(f"    {name:<9} loaded_ms={ms:.3f}")


def live_busy(work):
    """Counts the early returns of publish --wait, while four processes compete for the CPU."""
    with contextlib.ExitStack() as stack:
        route, send = start_route(stack, BUILD, work, "member")
        for _ in range(4):
            spawn(stack, sys.executable, "-c", "while True: pass")
        runs = [route.change(send) for _ in range(scaled(200))]
    verdict(f"early returns of {len(runs)} publish --wait",
            sum(one["wait_ms"] < one["loaded_ms"] for one in runs), "<= 0")


def past(work):
    """Reads stored revisions on a follower at 10 ms. Round trips dominate, so one run is enough."""
    files, versions, blamed = scaled(500), scaled(300), []
    for i in range(files):
        (work / f"d{i // 50}").mkdir(exist_ok=True)
        (work / f"d{i // 50}/f{i}").write_text(f"option{i:05} = on\n" * 150)

    def first_adopt(cluster, _):
        seconds = seconds_of(lambda: adopt(cluster.nodes[1], cluster.dir / "app"))
        run("diff", "-r", work, cluster.dir / "app")
        return {"seconds": seconds}

    def blame(cluster, _):
        command = *tallyctl_on(cluster.nodes[1]), "blame", "h"
        return {"seconds": seconds_of(lambda: blamed.append(run(*command)))}

    with wired() as sides:
        for cluster in sides.values():
            cluster.publish(work, "app")
            lines = [f"line {i}\n" for i in range(versions)]
            for i in range(versions):
                lines[i] = f"change {i}\n"
                (cluster.leader.mount / "h").write_text("".join(lines))
            cluster.network.set_round_trip(10)
        for title, measure in ((f"adopt of {files} files", first_adopt),
                               (f"blame of {versions} versions", blame)):
            Pairs(f"{title} at 10 ms", sides, measure, count=1).expect_less("seconds", AS_FAST)
    for text in blamed:
        if len({row.split()[0] for row in text.splitlines() if "change" in row}) != versions:
            raise Unmeasured("blame did not give each line its own revision")


def pause_ms(leader, save):
    """Calls save(i) for a random time, kills the leader's process, and times the next save."""
    numbers, end = itertools.count(), time.monotonic() + 0.1 + random.random() / 5
    while time.monotonic() < end:
        save(next(numbers))
    began = time.monotonic()
    leader.kill()
    save(next(numbers))
    return 1000 * (time.monotonic() - began)


def crash_once(cluster, turn):
    time.sleep(0.6)  # The member that was killed last gets time to reconnect.
    leader = next(node for node in cluster.nodes if node.status().get("role") == "leader")
    saver, reader = random.sample([node for node in cluster.nodes if node is not leader], 2)
    names = []

    def save(i):
        names.append(f"f{turn}.{i}")
        (saver.mount / names[-1]).write_text("x")

    ms = pause_ms(leader.process, save)
    if any((reader.mount / name).read_text() != "x" for name in names):
        raise Unmeasured("a save was lost")
    leader.kill()
    leader.start()
    wait_for(f"the restart of {leader.name}", leader.is_healthy)
    return ms


def crash_etcd():
    """A put that went to the dead leader would wait for seconds, so the client soon tries again."""
    def put(port):
        with contextlib.suppress(OSError):
            return post(port, "kv/put", timeout=ETCD_ATTEMPT_SECONDS, key=base64_of("f"))

    with etcd_members() as members:
        leader, follower, _ = sorted(members, key=is_follower)
        return pause_ms(members[leader], lambda _: wait_for("a put", lambda: put(follower), 0))


def crash(_):
    """Measures the mean pause of saves after kill -9 of the leader, with default timers."""
    with old_and_new() as sides:
        pauses = in_turns(sides, crash_once, 3 * PAIRS)
    if ETCD:
        pauses["etcd"] = [crash_etcd() for _ in range(PAIRS)]
    print("the pause after kill -9 of the leader, in ms")
    for label, runs in pauses.items():
        print(f"    {label:<9} mean={mean(runs):.0f} of", *map(round, sorted(runs)))
    if not ETCD:
        print("    set BENCH_ETCD to compare with etcd")
    expect_less("mean pause: ms", mean(pauses["old"]), mean(pauses["new"]), AS_FAST)


WAIT_PARTS = live, live_busy, past, crash
