"""The parts about small machines: disk writes, slow disks, and what an idle node uses."""
import contextlib
import os
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import mean

from cluster import BASELINE, BUILD, Cluster, Node, Unmeasured, daemons, old_and_new, run, wait_for
from disks import Disk, slow_syncs
from etcd import ETCD, etcd_follower, post
from everyday import make_packages
from fleet import Fleet, Mirror
from network import PATIENT, read, save, wired
from pairs import AS_FAST, Pairs, expect_less, verdict
from runner import scaled
from scale import base64_of, seconds_of

BUILDS = {"old": BASELINE, "new": BUILD}
HISTORIES = {"young": "retain=7d", "full history": "retain=20"}
SLOW_MEMBER_SYNC_MS = 50
# A flush takes 10 ms. On ext4, most syncs of an install flush twice, because they change metadata.
SLOW_COPY_SYNC_MS = 20
# After this time, a node has finished its background work.
REST_SECONDS = 5


def start_counted_fleet(stack, build, retain, tree):
    """Starts members and a mirror. Returns a function that saves, and the disks of two nodes."""
    disks = {role: stack.enter_context(Disk()) for role in ("member", "mirror")}
    fleet = Fleet(PATIENT, retain, build=build)
    member = fleet.nodes[1]
    member.data = disks["member"].path / "data"
    stack.enter_context(fleet)
    fleet.publish(tree, "etc")
    mirror = Mirror(fleet, fleet.key("web", "etc"), [fleet.leader.client])
    mirror.data = disks["mirror"].path / "data"
    mirror.start()
    wait_for("the mirror", lambda: mirror.has_revision(fleet.revision()))

    def save_state(text):
        (member.mount / "etc/state").write_text(text)
        # Otherwise a mirror that has stopped following would seem to write little.
        wait_for("a save on the mirror", lambda: mirror.has_revision(fleet.revision()), 0.002)

    for i in range(30):
        save_state(f"{i:0200}")
    # A snapshot makes the member commit, so that the setup is not counted later.
    run(build / "tallyctl", "--endpoints", member.data, "snapshot", "save", fleet.dir / "snapshot")
    return save_state, disks


def start_counted_etcd(stack):
    """Like start_counted_fleet, for etcd."""
    disk = stack.enter_context(Disk())
    port = stack.enter_context(etcd_follower(first_data=disk.path / "data"))

    def put(text, key="state"):
        post(port, "kv/put", key=base64_of(key), value=base64_of(text))

    for i in range(300):
        put("x" * 500, f"key{i}")
    return put, {"member": disk}


def wear(work):
    """Saves 200 bytes twice per second on all clusters, for two intervals of LMDB's commits."""
    saves = scaled(126)
    make_packages(work / "etc", 300)
    with contextlib.ExitStack() as stack:
        sides = {(label, history): start_counted_fleet(stack, build, retain, work / "etc")
                 for history, retain in HISTORIES.items() for label, build in BUILDS.items()}
        if ETCD:
            sides["etcd", "young"] = start_counted_etcd(stack)
        disks = {(*side, role): disk for side, (_, by_role) in sides.items()
                 for role, disk in by_role.items()}
        time.sleep(REST_SECONDS)
        before, began = {key: disk.counts() for key, disk in disks.items()}, time.monotonic()
        for i in range(saves):
            for save_state, _ in sides.values():
                save_state(f"{i:0200}")
            time.sleep(max(0, began + (i + 1) / 2 - time.monotonic()))
        print(f"{saves} saves of 200 bytes in {time.monotonic() - began:.0f} s")
        counts = {key: disk.counts_since(before[key]) for key, disk in disks.items()}
    for history in HISTORIES:
        for role in "member", "mirror":
            old, new = (counts[label, history, role] for label in BUILDS)
            for name in "kib", "flushes":
                expect_less(f"{role}, {history}: {name} per save",
                            old[name] / saves, new[name] / saves, AS_FAST)
    if ETCD:
        etcd, new = (counts[label, "young", "member"]["kib"] / saves for label in ("etcd", "new"))
        expect_less("member, young: kib per save", etcd, new, ">= 2", ("etcd", "new"))
    else:
        print("    set BENCH_ETCD to compare with etcd")


class SlowNode(Node):
    """The second member has a slow disk."""

    def start(self):
        super().start(*slow_syncs(SLOW_MEMBER_SYNC_MS) if self is self.cluster.nodes[1] else ())


def saves_on_slow_member(cluster, _):
    return {"ms": 1000 * mean(save(cluster.nodes[1]) for _ in range(5))}


def opens_on_slow_member(cluster, _):
    """Reads one file, while the third member saves another every 10 ms."""
    saved, done = threading.Event(), threading.Event()

    def keep_saving():
        while not done.wait(0.01):
            (cluster.nodes[2].mount / "other").write_text("x")
            saved.set()

    with ThreadPoolExecutor() as pool:
        saver = pool.submit(keep_saving)
        try:
            wait_for("a save", saved.is_set)
            times, end = [], time.monotonic() + 0.5
            while time.monotonic() < end:
                times.append(read(cluster.nodes[1]))
        finally:
            done.set()
        saver.result()
    return {"ms": 1000 * mean(times)}


def slow_disk(_):
    """Works on the one member whose disk is slow. The other disks are as fast as memory."""
    with contextlib.ExitStack() as stack:
        sides = {}
        for label, build in BUILDS.items():
            cluster = Cluster(build, PATIENT, node_class=SlowNode)
            for node in cluster.nodes:
                node.data = stack.enter_context(Disk()).path / "data"
            sides[label] = stack.enter_context(cluster)
        for role, leader in ("follower", 0), ("leader", 1):
            for cluster in sides.values():
                cluster.leader = cluster.nodes[leader]
                cluster.restore_leader()
            for name, measure in ("save", saves_on_slow_member), ("open", opens_on_slow_member):
                Pairs(f"{name} on a slow {role}", sides, measure).expect_less("ms", AS_FAST)
            if any(cluster.leader.status()["role"] != "leader" for cluster in sides.values()):
                raise Unmeasured("the leader has changed")


def idle_memory(work):
    """Measures the anonymous memory of the largest member, after a rest."""
    count = scaled(20_000)
    for i in range(count):
        (work / f"d{i // 100}").mkdir(exist_ok=True)
        (work / f"d{i // 100}/file{i}.conf").write_text(f"option{i:07} = on\n" * 12)

    def write_large(cluster):
        for mib in 60, 1, 5, 20:
            (cluster.follower().mount / f"f{mib}").write_bytes(os.urandom(scaled(mib << 20)))

    with old_and_new(PATIENT) as sides:
        for title, load in (("large files", write_large),
                            (f"{count} more files", lambda cluster: cluster.publish(work, "many"))):
            for cluster in sides.values():
                load(cluster)
            time.sleep(REST_SECONDS)
            old, new = (max(node.proc_field("status", "RssAnon") for node in cluster.nodes) / 1024
                        for cluster in sides.values())
            expect_less(f"idle after {title}: MiB", old, new, AS_FAST)


class Copy:
    """Keeps a copy of the shared directory `etc` on a disk of its own, during a `with` block."""

    def __init__(self, cluster, disk, *wrapper):
        self.cluster, self.disk, self.wrapper = cluster, disk, wrapper
        self.path, self.ran = disk.path / "etc", cluster.dir / "ran"

    def __enter__(self):
        node, command = self.cluster.follower(), ("--", "touch", self.ran)
        tallyctl = ("env", f"TALLYCTL_STATE={self.disk.path}/state",
                    self.cluster.build / "tallyctl", "--endpoints", node.data)
        run(*tallyctl, "adopt", self.path, "--name", "etc", "--no-service", *command)
        follow = "pull", self.path, "--follow"
        self.log = self.cluster.dir / "copy.log"
        self.log.write_text("")
        self.process = daemons.spawn([*self.wrapper, *tallyctl, *follow], self.log)
        return self

    def __exit__(self, *_):
        daemons.kill(self.process)

    def has_run(self):
        if self.process.poll() is not None:
            raise Unmeasured(f"the copy has ended: {self.log.read_text()[-500:].strip()}")
        return self.ran.exists()

    def await_install(self):
        """Returns the seconds until the command runs. Then the copy gets time to clean up."""
        seconds = seconds_of(lambda: wait_for("an install", self.has_run, step_s=0.005))
        self.ran.unlink()
        time.sleep(1)
        return seconds

    def wakeups(self):
        threads = Path(f"/proc/{self.process.pid}/task").glob("*/status")
        return sum(int(re.search(r"^voluntary_ctxt_switches:\s+(\d+)", file.read_text(), re.M)[1])
                   for file in threads)


def start_copies(stack, clusters, tree, *wrapper):
    copies = {}
    for label, cluster in clusters.items():
        cluster.publish(tree, "etc")
        copies[label] = stack.enter_context(Copy(cluster, stack.enter_context(Disk()), *wrapper))
    for copy in copies.values():
        copy.await_install()
    return copies


def install(work):
    """Measures the time from a publish to the copy's command."""
    names = [f"s{i}.conf" for i in range(scaled(100))]

    def change(changed, version):
        for name in changed:
            (work / name).write_text(f"{name} {version}\n" * 40)

    def measure(copy, changed, turn):
        change(changed, f"{len(changed)} {turn}")
        before = copy.disk.counts()
        copy.cluster.tallyctl("publish", work, "--to", "etc")
        figures = {"seconds": copy.await_install()} | copy.disk.counts_since(before)
        run("diff", "-r", work, copy.path)
        times = [(copy.path / name).stat().st_ctime for name in changed]
        return figures | {"mixed_seconds": max(times) - min(times)}

    change(names, "first")
    with old_and_new(PATIENT) as clusters, contextlib.ExitStack() as stack:
        copies = start_copies(stack, clusters, work, *slow_syncs(SLOW_COPY_SYNC_MS))
        for changed in names, names[:1]:
            Pairs(f"install of {len(changed)} of {len(names)} files", copies,
                  lambda copy, turn: measure(copy, changed, turn),
                  count=3).expect_less("seconds", AS_FAST)


def wire_bytes(cluster):
    """Returns the bytes that the leader's machine has received and sent, with IP headers."""
    text = Path(f"/proc/{cluster.leader.process.pid}/net/dev").read_text()
    fields = re.search(r"wire:(.*)", text)[1].split()
    return int(fields[0]) + int(fields[8])


def idle_rates(sides, counter):
    """Returns how much counter(side) grows per second on each side, after a rest."""
    time.sleep(REST_SECONDS)
    before, began = [counter(side) for side in sides.values()], time.monotonic()
    time.sleep(scaled(10))
    seconds = time.monotonic() - began
    return [(counter(side) - first) / seconds for side, first in zip(sides.values(), before)]


def idle(work):
    """Measures the traffic of an idle leader, and then the wakeups of an idle copy."""
    (work / "file").write_text("x")
    with wired() as clusters, contextlib.ExitStack() as stack:
        old, new = idle_rates(clusters, wire_bytes)
        expect_less("idle leader: KB per second", old / 1000, new / 1000, AS_FAST)
        old, new = idle_rates(start_copies(stack, clusters, work), Copy.wakeups)
        verdict(f"idle copy: wakeups per second, {old:.1f} old; new", new, "< 5")


RESOURCE_PARTS = wear, slow_disk, idle_memory, install, idle
