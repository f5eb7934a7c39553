"""Compares everyday work on files with GlusterFS and MooseFS, and prints a table in Markdown.

Each system has three machines, ROUND_TRIP_MS=1 apart. The work runs on the second one. The first
one is tallyfs's leader, and drops off the network at the end. BENCH_SCALE scales the trees.
A run at full scale also writes its figures to speed.tsv, from which chart.sh draws docs/speed.svg.
"""
import contextlib
import itertools
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from statistics import median

from cluster import BUILD, run, wait_for
from everyday import prepare_changes, prepare_walks
from machines import WiredCluster
from pairs import in_turns, timed, verdict
from runner import SCALE, run_parts, scaled
from systems import Gluster, Moose, use_packages

ROUND_TRIP_MS = float(os.environ.get("ROUND_TRIP_MS", 1))
# The peers cache names and attributes for one second.
CACHE_SECONDS = 1.1
WALKS, SAVES = 3, 8
OLD_TEXT, NEW_TEXT = "old\n", "new and longer\n"
OUTAGE_SECONDS_MIN, OUTAGE_SECONDS_MAX = 15, 100


def row(title, cells):
    print(f"| {title:<38} |", *(f"{cell:>12} |" for cell in cells))


def at_once(systems, function):
    with ThreadPoolExecutor(len(systems)) as pool:
        return list(pool.map(function, systems.values()))


def restore_leaders(systems):
    for label in "tallyfs", "leased":
        systems[label].restore_leader()


def compare(systems, name, script, count):
    """Prints and returns a script's median time in ms. Each run begins with expired caches."""
    ended = dict.fromkeys(systems.values(), time.monotonic())

    def measure(system, _):
        time.sleep(max(0, ended[system] + CACHE_SECONDS - time.monotonic()))
        seconds = timed(script, system.mounts[1])["seconds"]
        ended[system] = time.monotonic()
        return seconds

    restore_leaders(systems)
    medians = {label: 1000 * median(runs)
               for label, runs in in_turns(systems, measure, count).items()}
    row(f"`{name}`, ms", (f"{ms:,.0f}" for ms in medians.values()))
    return medians


def content(path):
    with contextlib.suppress(OSError):
        return path.read_text()


def size(path):
    with contextlib.suppress(OSError):
        return path.stat().st_size


def overwrite(file):
    file.write_text(NEW_TEXT)


def replace_file(file):
    file.with_suffix(".new").write_text(NEW_TEXT)
    file.with_suffix(".new").rename(file)


def replace_directory(file):
    staged = file.parent.with_suffix(".new")
    staged.mkdir()
    (staged / file.name).write_text(NEW_TEXT)
    file.parent.rename(file.parent.with_suffix(".old"))
    staged.rename(file.parent)


@contextlib.contextmanager
def after_read(file):
    content(file)
    yield


@contextlib.contextmanager
def during_listing(file):
    """Keeps the directory open after reading an entry, as `ls -l`, find and rsync do."""
    with os.scandir(file.parent) as entries:
        next(entries)
        yield


def reads_new(file):
    return content(file) == NEW_TEXT


def stats_new(file):
    return size(file) == len(NEW_TEXT)


# The four kinds of stale read: what one machine does first, how another then changes the file, and
# how the first one looks again.
STALE_READS = {"read, save, read": (after_read, overwrite, reads_new),
               "list, save, stat": (during_listing, overwrite, stats_new),
               "list, new file, read": (during_listing, replace_file, reads_new),
               "read, new folder, read": (after_read, replace_directory, reads_new)}


def is_stale(system, kind, attempt):
    """Returns whether a machine gets the old file just after another machine has changed it."""
    before, change, is_fresh = STALE_READS[kind]
    name = f"stale{list(STALE_READS).index(kind)}-{attempt}/f"
    here, there = (mount / name for mount in system.mounts[1:])
    there.parent.mkdir()
    there.write_text(OLD_TEXT)
    wait_for("the old text", lambda: content(here) == OLD_TEXT)
    with before(here):
        change(there)
        was_fresh = is_fresh(here)
    wait_for(f"the new text in {here}", lambda: is_fresh(here))
    return not was_fresh


def count_stale_reads(systems, kind):
    """Prints and returns the number of stale answers of each system."""
    counts = at_once(systems, lambda system: sum(is_stale(system, kind, i) for i in range(SAVES)))
    row(f"stale of {SAVES}: {kind}", counts)
    return dict(zip(systems, counts))


def longest_pause(call, mount, cut):
    """Returns the longest time between two calls that succeed, around the time `cut`."""
    last, longest = time.monotonic(), 0
    for i in itertools.count():
        with contextlib.suppress(OSError):
            call(mount, i)
            longest, last = max(longest, time.monotonic() - last), time.monotonic()
        if time.monotonic() > cut + OUTAGE_SECONDS_MAX:
            return f"over {OUTAGE_SECONDS_MAX - OUTAGE_SECONDS_MIN}"
        if last > cut + OUTAGE_SECONDS_MIN:
            return f"{longest:.1f}"
        time.sleep(0.02)


def outage(systems):
    """Cuts off the first machine of all systems at once, since they mostly wait."""
    calls = {"reads": lambda mount, i: (mount / f"etc/conf.d/s{i % scaled(500)}.conf").read_text(),
             "saves": lambda mount, _: (mount / "beat").write_text("x")}
    restore_leaders(systems)
    with ThreadPoolExecutor(len(calls) * len(systems)) as pool:
        cut = time.monotonic() + 1
        pauses = {name: [pool.submit(longest_pause, call, system.mounts[1], cut)
                         for system in systems.values()] for name, call in calls.items()}
        time.sleep(1)
        for system in systems.values():
            system.network.cut_off(0)
        wait(sum(pauses.values(), []), OUTAGE_SECONDS_MAX)
        for system in systems.values():
            system.network.set_round_trip(ROUND_TRIP_MS)
    for name, futures in pauses.items():
        row(f"a machine drops off: {name} pause, s", (future.result() for future in futures))


def nginx_script(work):
    paths = "".join(f"{name}_temp_path {work}/nginx; "
                    for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    return (f'echo "pid {work}/pid; events {{}} http {{ access_log off; {paths}'
            f'server {{ include $PWD/etc/conf.d/*.conf; }} }}" >{work}/nginx.conf; '
            f"nginx -t -e stderr -c {work}/nginx.conf")


def save_for_chart(systems, groups):
    version = run(f"{BUILD}/tallyfs", "-V").split()[1]
    lines = [f"Measured with tallyfs {version}: three machines per system, "
             f"{ROUND_TRIP_MS:g} ms apart", "\t".join(["command", "group", *systems])]
    for group, rows in groups.items():
        for name, figures in rows.items():
            lines.append("\t".join([name, group, *(f"{figures[s]:.0f}" for s in systems)]))
    Path(__file__).with_name("speed.tsv").write_text("\n".join(lines) + "\n")


def files(work):
    use_packages()
    walks = prepare_walks(work) | {"nginx -t": nginx_script(work)}
    print(run("glusterfs", "--version").splitlines()[0],
          "MooseFS " + run("mfsmaster", "-v").splitlines()[0],
          f"a round trip of {ROUND_TRIP_MS:g} ms", sep="; ")
    with Gluster(work / "gluster") as gluster, Moose(work / "moose") as moose, \
            WiredCluster(BUILD) as default, WiredCluster(BUILD, "consistency=leased") as leased:
        systems = {"tallyfs": default, "leased": leased, "GlusterFS": gluster, "MooseFS": moose}
        at_once(systems, lambda system: run("cp", "-a", work / "etc", system.mounts[2]))
        for system in systems.values():
            system.network.set_round_trip(ROUND_TRIP_MS)
        row("", systems)
        row("---", ["---"] * len(systems))
        times = {name: compare(systems, name, script, WALKS) for name, script in walks.items()}
        changes = {name: compare(systems, name, script, 1)
                   for name, script in prepare_changes(work).items()}
        stale = {kind: count_stale_reads(systems, kind) for kind in STALE_READS}
        outage(systems)
    if SCALE == 1:
        save_for_chart(systems, {"read": times, "write": changes, "stale": stale})
    for name, ms in times.items():
        verdict(f"{name}, leased: times as fast as the better peer",
                min(ms["GlusterFS"], ms["MooseFS"]) / ms["leased"], ">= 1")


sys.exit(run_parts({"files": files}, ["files"]))
