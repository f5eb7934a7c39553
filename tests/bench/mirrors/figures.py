"""The workloads for mirrors and their aims. Each function in PARTS has its own fleet."""
import itertools
import os
import random
import socket
import time
from statistics import median

from cluster import ports, run, wait_for
from deltas import deltas
from fleet import LOW_PRIORITY, Fleet, Followers, Mirror, Watches, cpu_ms
from missing import missing
from pairs import Pairs, timed, verdict
from runner import scaled

SAVE_SECONDS = float(os.environ.get("BENCH_SECONDS", 2))
# An idle mirror repeats its long poll after this time.
POLL_S = 3
ETC_FILES = 1260
serials = itertools.count()


def publish_etc(fleet, work, files):
    """Publishes the directory etc, with files of up to 4 KiB."""
    chance = random.Random(1)
    for i in range(files):
        directory = work / "etc" / f"dir{i // 20}"
        directory.mkdir(parents=True, exist_ok=True)
        (directory / f"file{i}.conf").write_text(chance.randbytes(chance.randint(32, 2048)).hex())
    fleet.publish(work / "etc", "etc")


def save(node, key):
    """Saves 200 new bytes, and returns the milliseconds that this took."""
    began = time.monotonic()
    (node.mount / key).write_text(f"{next(serials):200}")
    return 1000 * (time.monotonic() - began)


def save_often(node, key="etc/saved", pause_s=0):
    """Saves one file again and again, and returns the figures. The rate leaves out the pauses."""
    times, end = [], time.monotonic() + SAVE_SECONDS
    while len(times) < 20 or time.monotonic() < end:
        times.append(save(node, key))
        time.sleep(pause_s)
    return {"per_second": 1000 * len(times) / sum(times), "median_ms": median(times),
            "max_ms": max(times)}


def show(title, **figures):
    print(f"    {title:<24}", *(f"{name}={value:.3f}" for name, value in figures.items()))


def start_all(fleet, mirrors):
    revision = fleet.revision()
    for mirror in mirrors:
        mirror.start(*LOW_PRIORITY)
    for mirror in mirrors:
        wait_for(f"the copy of {mirror.name}", lambda: mirror.has_revision(revision))


def spread_seconds(fleet, watches):
    """Returns the time from the start of a save until the last mirror has reported it."""
    key, began = f"etc/new{next(serials)}.conf", time.monotonic()
    save(fleet.leader, key)
    watches.await_change(key)
    return time.monotonic() - began


def spread_without(fleet, watches, victim):
    """Kills a member, saves on another one at once, and starts the member again."""
    fleet.leader = next(node for node in fleet.nodes if node is not victim)
    victim.kill()
    seconds = spread_seconds(fleet, watches)
    victim.start()
    wait_for(f"the return of {victim.name}", victim.is_healthy)
    return seconds


def tree_of(node):
    top = node.mount / "etc"
    return {file.relative_to(top): file.is_dir() or file.read_bytes() for file in top.rglob("*")}


def tree(work):
    """Ten mirrors follow the members, and feed 190 others. Each of those knows two of the ten."""
    with Fleet() as fleet:
        publish_etc(fleet, work, 20)
        key, term, began = fleet.key("site", "etc"), fleet.term(), time.monotonic()
        members = [node.client for node in fleet.nodes]
        gates = [Mirror(fleet, key, members, feeds=True) for _ in range(10)]
        for i in range(scaled(190)):
            Mirror(fleet, key, [gates[i % 10].client, gates[(i + 1) % 10].client])
        title = f"{len(fleet.mirrors)} mirrors"
        start_all(fleet, fleet.mirrors)
        print(f"{title} in two levels have started in {time.monotonic() - began:.1f} s")
        # Each mirror checks its copy once in its first seconds.
        time.sleep(POLL_S)
        with Watches(fleet.mirrors) as watches:
            times = []
            for _ in range(20):
                times.append(spread_seconds(fleet, watches))
                time.sleep(0.3)
            show("seconds to reach all", median=median(times), max=max(times))
            verdict(f"{title}: seconds for the slowest of 20 saves", max(times), "<= 0.5")
            verdict(f"{title}: elections", fleet.term() - term, "<= 0")
            verdict(f"{title}: seconds while a follower is killed",
                    spread_without(fleet, watches, fleet.follower()), "<= 3")
            verdict(f"{title}: seconds while the leader is killed",
                    spread_without(fleet, watches, fleet.leader), "<= 3")
        for mirror in fleet.mirrors:
            wait_for("the last save", lambda: mirror.has_revision(fleet.revision()))
        expected = tree_of(fleet.leader)
        verdict(f"{title}: trees that differ",
                sum(tree_of(mirror) != expected for mirror in fleet.mirrors), "<= 0")


def cost_of(member, crowd, action):
    """Returns the member's processor time during an action, and the followers' traffic."""
    before, cpu_before = crowd.counts(), cpu_ms(member)
    action()
    cpu, after = cpu_ms(member) - cpu_before, crowd.counts()
    return {"cpu_ms": cpu, "answers": after.answers - before.answers,
            "answer_bytes": after.answer_bytes - before.answer_bytes,
            "request_bytes": after.request_bytes - before.request_bytes}


def per(divisor, cost):
    return {name: value / divisor for name, value in cost.items()}


def megabytes(node, field):
    return node.proc_field("status", field) * 1024 / 1e6


def await_records(member):
    """Waits until the log stands still. The cluster records each new mirror with one entry."""
    indexes = [None]

    def stands_still():
        indexes.append(member.status()["applied_index"])
        return indexes[-1] == indexes[-2]

    wait_for("the records of the new mirrors", stands_still, step_s=1.5)


def followers(work):
    """Measures what a save costs the member that has all followers."""
    count, saves = scaled(1000), 20

    def save_inside():
        for _ in range(saves):
            save(fleet.leader, "etc/saved")
            crowd.await_revision(fleet.revision())
            time.sleep(0.3)

    def save_elsewhere():
        began = time.monotonic()
        for i in range(1, 5 * saves + 1):
            save(fleet.leader, "elsewhere")
            time.sleep(max(0, began + 2 * POLL_S * i / (5 * saves) - time.monotonic()))

    with Fleet() as fleet:
        publish_etc(fleet, work, 20)
        member, title = fleet.follower(), f"{count} followers"
        with Followers(fleet, fleet.key("web", "etc"), count, member) as crowd:
            crowd.await_revision(fleet.revision())
            await_records(member)
            print(f"{title} on one member")
            inside = per(saves, cost_of(member, crowd, save_inside))
            idle = cost_of(member, crowd, lambda: time.sleep(2 * POLL_S))
            busy = cost_of(member, crowd, save_elsewhere)
        elsewhere = per(5 * saves, {name: busy[name] - idle[name] for name in idle})
        show("an idle second", **per(2 * POLL_S, idle))
        show("a save in their paths", **inside)
        show("a save elsewhere", **elsewhere)
        verdict(f"{title}: CPU ms for a save in their paths", inside["cpu_ms"], "<= 60")
        verdict(f"{title}: CPU ms for a save elsewhere", elsewhere["cpu_ms"], "<= 3")


def saves(work):
    """Saves on the leader, with and without followers on one member."""
    count = scaled(1000)

    def measure(member, _):
        fleet.restore_leader()
        if not member:
            return save_often(fleet.leader, *load)
        with Followers(fleet, key, count, member) as crowd:
            crowd.await_revision(fleet.revision())
            figures = save_often(fleet.leader, *load)
            if load[0] == "elsewhere":
                return figures
            ended = time.monotonic()
            crowd.await_revision(fleet.revision())
            return figures | {"seconds_to_catch_up": time.monotonic() - ended}

    with Fleet() as fleet:
        publish_etc(fleet, work, 20)
        key = fleet.key("web", "etc")
        cases = [("20 saves a second", fleet.follower(), "etc/saved", 0.05),
                 ("nonstop saves elsewhere", fleet.follower(), "elsewhere", 0),
                 ("nonstop saves", fleet.follower(), "etc/saved", 0),
                 ("nonstop saves, leader feeds", fleet.leader, "etc/saved", 0)]
        for title, member, *load in cases:
            pairs = Pairs(title, {"without": None, f"with {count}": member}, measure)
            pairs.expect_ratio("median_ms", "<= 1.1")
            pairs.expect_ratio("per_second", ">= 0.9")


def storm(work):
    """All followers fetch a first copy at once. Later all lose their member at once."""
    count = scaled(1000)

    def observe(title, member):
        revision, began, cpu_before = fleet.revision() + 1, time.monotonic(), cpu_ms(member)
        times = []
        while not times or crowd.counts().revision < revision:
            times.append(save(fleet.leader, "etc/saved"))
            time.sleep(0.1)
        show(title, seconds=time.monotonic() - began, cpu_ms=cpu_ms(member) - cpu_before,
             median_save_ms=median(times), max_save_ms=max(times))

    with Fleet() as fleet:
        publish_etc(fleet, work, ETC_FILES)
        key, member, term = fleet.key("web", "etc"), fleet.follower(), fleet.term()
        print(f"{count} followers start together, and copy {ETC_FILES} files")
        calm = save_often(fleet.leader, pause_s=0.1)
        show("before", median_save_ms=calm["median_ms"], max_save_ms=calm["max_ms"])
        with Followers(fleet, key, count, member) as crowd:
            observe("first copies", member)
            show("each follower", bytes=crowd.counts().answer_bytes / count,
                 failures=crowd.counts().failures / count)
            show("their member", peak_MB=megabytes(member, "VmHWM"))
        with Followers(fleet, fleet.key("small", "etc/saved"), count, member,
                       fleet.leader) as crowd:
            crowd.await_revision(fleet.revision())
            member.kill()
            observe("change of upstream", fleet.leader)
        verdict(f"{count} followers start together: elections", fleet.term() - term, "<= 0")


def table(work):
    """Each follower reports 99 mirrors below it, so one member knows 100,000."""
    count = scaled(1000)
    with Fleet() as fleet:
        publish_etc(fleet, work, 20)
        member = fleet.follower()
        before = megabytes(member, "RssAnon")
        with Followers(fleet, fleet.key("web", "etc"), count, member, below=99) as crowd:
            crowd.await_revision(fleet.revision())
            time.sleep(POLL_S)
            print(f"{100 * count} mirrors in the table of one member")
            show("an idle second",
                 **per(2 * POLL_S, cost_of(member, crowd, lambda: time.sleep(2 * POLL_S))))
            show("memory", MB=megabytes(member, "RssAnon") - before)
            began = time.monotonic()
            rows = fleet.tallyctl("mirror", "list").count("web")
            show("mirror list", rows=rows, seconds=time.monotonic() - began)
            began = time.monotonic()
            (member.mount / "@metrics").read_text()
            show("@metrics", seconds=time.monotonic() - began)


def idle(work):
    """Watches a mirror that has an /etc, while nothing changes."""
    seconds = 5 * POLL_S

    def files():
        return {file: file.stat().st_mtime_ns for file in [mirror.log, *mirror.data.rglob("*")]}

    with Fleet() as fleet:
        publish_etc(fleet, work, ETC_FILES)
        mirror = Mirror(fleet, fleet.key("web", "etc"), [fleet.leader.client])
        start_all(fleet, [mirror])
        time.sleep(2 * POLL_S)
        before, cpu_before = files(), cpu_ms(mirror)
        time.sleep(seconds)
        percent = (cpu_ms(mirror) - cpu_before) / seconds / 10
        # The store is on a tmpfs, so its mapped pages count as shared memory.
        own, code, store = (megabytes(mirror, f"Rss{kind}") for kind in ("Anon", "File", "Shmem"))
        print(f"an idle mirror of {ETC_FILES} files")
        show("resident MB", heap=own, code=code, store_in_page_cache=store)
        verdict("idle mirror: resident MB, without the page cache", own + code, "<= 10")
        verdict("idle mirror: percent of a core", percent, "<= 0.1")
        verdict("idle mirror: files written", len(files().items() - before.items()), "<= 0")


def distance(work):
    """Compares a mirror that is 100 ms away with a serial member."""
    def save_with(running, _):
        if running:
            start_all(fleet, [mirror])
        figures = save_often(fleet.leader)
        mirror.kill()
        return figures

    with Fleet("consistency=serial") as fleet:
        publish_etc(fleet, work, ETC_FILES)
        mirror = Mirror(fleet, fleet.key("web", "etc"), [fleet.far_address(fleet.leader, 100)])
        revision = fleet.revision()
        mirror.start()
        wait_for("the first copy", lambda: mirror.has_revision(revision))
        Pairs("grep -r, mirror at 100 ms", {"member": fleet.follower(), "mirror": mirror},
              lambda node, _: timed("for i in 1 2 3; do grep -rc abc etc; done", node.mount)) \
            .expect_ratio("seconds", "<= 1.1")
        mirror.kill()
        Pairs("saves, mirror at 100 ms", {"without": False, "with": True}, save_with) \
            .expect_ratio("median_ms", "<= 1.1")


def alone(work):
    """Starts a mirror that has a copy, but can't reach its upstream."""
    with Fleet() as fleet, socket.create_server(("127.0.0.1", 0)) as frozen, \
            socket.socket(type=socket.SOCK_DGRAM) as name_server:
        publish_etc(fleet, work, ETC_FILES)
        mirror = Mirror(fleet, fleet.key("web", "etc"), [fleet.leader.client])
        start_all(fleet, [mirror])
        # The loopback device takes the packets for this network, and drops them.
        run("ip", "route", "replace", "192.0.2.0/24", "dev", "lo")
        name_server.bind(("127.0.0.1", 53))
        (work / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        run("mount", "--bind", work / "resolv.conf", "/etc/resolv.conf")
        fleet.helpers.callback(run, "umount", "/etc/resolv.conf")
        upstreams = {"closed port": f"127.0.0.1:{next(ports)}",
                     "frozen daemon": f"127.0.0.1:{frozen.getsockname()[1]}",
                     "black hole": "192.0.2.1:7800", "silent name server": "gate.invalid:7800"}
        print("a mirror starts alone")
        for case, address in upstreams.items():
            mirror.kill()
            mirror.upstreams, began = [address], time.monotonic()
            mirror.start()
            wait_for("the mount", (mirror.mount / "etc/dir0/file0.conf").exists, step_s=0.002)
            verdict(f"start with a {case}: seconds", time.monotonic() - began, "<= 0.5")


PARTS = {part.__name__: part
         for part in (tree, followers, saves, storm, table, idle, distance, alone, deltas, missing)}
