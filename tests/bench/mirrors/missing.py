"""Compares a mirror of this build with one of the last release, for names that are missing."""
import os
import time
from types import SimpleNamespace

from cluster import BASELINE, Unmeasured, wait_for
from fleet import Fleet, Mirror, cpu_ms, libc
from pairs import AS_FAST, Pairs, verdict
from runner import scaled

RUN_SECONDS = 0.5


def repeat(mirror, call):
    """Returns the processor time of the caller and the daemon for each call."""
    def spent_us():
        return 1e6 * time.process_time() + 1000 * cpu_ms(mirror)

    count, end, before = 0, time.monotonic() + RUN_SECONDS, spent_us()
    while time.monotonic() < end:
        for _ in range(100):
            call()
        count += 100
    return {"cpu_us": (spent_us() - before) / count}


def open_missing(mirror, _):
    name = bytes(mirror.mount / "etc/none")
    return repeat(mirror, lambda: libc.open(name, os.O_RDONLY))


def read_existing(mirror, _):
    name = bytes(mirror.mount / "etc/file")

    def read():
        fd = os.open(name, os.O_RDONLY)
        os.read(fd, 8192)
        os.close(fd)

    return repeat(mirror, read)


def publish_missed(fleet, tree, mirror, turn):
    """Publishes files whose names the mirror was just asked for. This is the worst case for lag."""
    key = f"etc/{mirror.name}-{turn}"
    (fleet.leader.mount / key).mkdir()
    wait_for("a directory", (mirror.mount / key).exists)
    names = [mirror.mount / key / name for name in os.listdir(tree)]
    # After an expiry, a mirror caches no names for a moment.
    time.sleep(1)
    if any(name.exists() for name in names):
        raise Unmeasured(f"{key} is not empty")
    began = time.monotonic()
    fleet.tallyctl("publish", tree, "--to", key)
    revision = fleet.revision()
    wait_for("the publish", lambda: mirror.has_revision(revision), step_s=0.002)
    seconds = time.monotonic() - began
    if not all(name.exists() for name in names):
        raise Unmeasured(f"{mirror.name} misses files of a revision that it has reported")
    return {"seconds": seconds}


def missing(work):
    if not (BASELINE / "tallyfs").exists():
        raise Unmeasured(f"{BASELINE} lacks the last release")
    count = scaled(2000)
    for i in range(count):
        (work / f"file{i}").write_text("x")
    with Fleet() as fleet:
        (fleet.leader.mount / "etc").mkdir()
        (fleet.leader.mount / "etc/file").write_bytes(bytes(4096))
        key = fleet.key("web", "etc")
        sides = {label: Mirror(fleet, key, [fleet.leader.client]) for label in ("old", "new")}
        sides["old"].cluster = SimpleNamespace(build=BASELINE)
        for mirror in sides.values():
            mirror.start()
            wait_for(f"the copy of {mirror.name}", (mirror.mount / "etc/file").exists)
        for title, measure, aim in (("open of a missing name", open_missing, AS_FAST),
                                    ("open, read and close", read_existing, ">= 0.97")):
            ratio = Pairs(title, sides, measure).ratio("cpu_us")
            verdict(f"{title}: times less processor time", 1 / ratio, aim)
        lag = Pairs(f"publish of {count} missed names", sides,
                    lambda mirror, turn: publish_missed(fleet, work, mirror, turn))
        lag.expect_speedup(AS_FAST)
