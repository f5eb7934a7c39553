"""soak.py WORK --build BUILD: runs a mixed load for SOAK_MINUTES (120), with one fault per minute.

Three members and a mirror each have an ext4 disk, an adopted directory and the programs of
soak_load.py. The run fails on a stale read, a lost write, members that differ, an erased secret
that stays on a disk, or a cluster that does not recover from a fault. It also fails if memory or
descriptors grow in its second half, or if deleted files still take disk space at its end. A restart
would hide a leak of memory, so meanwhile only n2 and n3 are killed, and they are not measured. Two
more minutes before the run, and two after it, kill and stop all members at once.

With SOAK_PAIR=1, there are two members with `handover`, and n1 often works alone.
"""
import collections
import contextlib
import json
import os
import random
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path

from machines import HERE, Machine, install, isolate, shell

WORK, BUILD = Path(sys.argv[1]), Path(sys.argv[3])
MINUTES = int(os.environ.get("SOAK_MINUTES", 120))
PAIR = os.environ.get("SOAK_PAIR") == "1"
MEMBERS = (1, 2) if PAIR else (1, 2, 3)
MACHINES = *MEMBERS, 4
RESULTS = WORK / "results"
OPTIONS = "retain=1m,etcd=127.0.0.1:2379,etcd_tls=off,etcd_root=etcd"
if PAIR:
    OPTIONS += ",handover"
DAEMON = "read daemon rest </var/lib/tallyfs/lock; "
# How much a figure may grow from the third quarter of the run to the fourth.
GROWTH_MAX = {"KiB": 0.03, "fds": 0.1}
# The limit on disk use under load, which writes over 10 MiB per minute to the log and the database.
DISK_KIB_MAX = 160 << 10
# The limit on the database's contents, and on the small files, once the load's files are gone.
LEFT_KIB_MAX = 512


def set_up():
    RESULTS.mkdir()
    (RESULTS / "erased").touch()
    for machine in n.values():
        machine.run(f"truncate -s 1G {machine.disk}/image; mkfs.ext4 -q {machine.disk}/image; "
                    f"mount -o loop {machine.disk}/image /var/lib; mkdir /etc/app")
    join = n[1].run(f"tallyctl init /etc/shared -o {OPTIONS}").splitlines()[-1]
    for i in MEMBERS[1:]:
        n[i].run(f"{join} -o {OPTIONS}")
        # Without systemd, join starts the daemon itself, but the faults need the service.
        n[i].run(DAEMON + "kill $daemon; flock /var/lib/tallyfs/lock true; "
                 "systemctl start tallyfs@shared")
    n[4].run(n[1].run("tallyctl token --mirror site").splitlines()[0] + " -o retain=1m")
    n[1].run("cd /etc/shared; mkdir -p n1 n2 n3 etcd; echo 0 >counter; echo 0 >/etc/app/first")
    for machine in n.values():
        if machine is n[4]:
            # A mirror can adopt only a path that it has received, and it lags behind the members.
            machine.until("[ -e /etc/shared/app/first ]")
        machine.run("tallyctl adopt /etc/app --no-service --test true -- true; "
                    "tallyctl pull --follow /etc/app >>/run/journal 2>&1 & echo $! >/run/copy")


def start_load(machine, role):
    return subprocess.Popen(["nsenter", "-t", str(machine.pid), "-m", "-u", "-n", "-p",
                             sys.executable, "-B", HERE / "soak_load.py", RESULTS, role,
                             *(n[i].name for i in MEMBERS)],
                            stdout=subprocess.PIPE)


@contextlib.contextmanager
def between(machine, begin, end):
    machine.run(DAEMON + begin)
    yield
    machine.run(DAEMON + end)


@contextlib.contextmanager
def cut_off(machine):
    shell('ip link set "v$1" nomaster', machine.pid)
    yield
    shell('ip link set "v$1" master switch', machine.pid)


def frozen(machine):
    return between(machine, "kill -STOP $daemon", "kill -CONT $daemon")


def full(machine):
    return between(machine, "fallocate -l $(df -B1 --output=avail /var/lib | tail -1) /var/lib/x",
                   "rm /var/lib/x")


def killed(machine):
    return between(machine, "kill -KILL $daemon", "systemctl start tallyfs@shared")


def restarted(machine):
    return between(machine, "systemctl restart tallyfs@shared", "")


@contextlib.contextmanager
def handed_over(machine):
    with between(machine, "systemctl stop tallyfs@shared", "systemctl start tallyfs@shared"):
        n[1].run("touch /etc/shared/alone")
        yield


@contextlib.contextmanager
def forced_down(machine):
    with killed(machine):
        n[1].run(f"tallyctl member down {machine.name} --force && touch /etc/shared/alone")
        yield


def made_leader(machine):
    return between(machine, f"tallyctl move-leader {machine.name}", "")


@contextlib.contextmanager
def all_down(end):
    for i in MEMBERS:
        n[i].run(DAEMON + end)
    yield
    for i in MEMBERS:  # A start may wait for a quorum.
        n[i].run("systemctl start --no-block tallyfs@shared")


def all_killed(_):
    return all_down("kill -KILL $daemon")


def all_stopped(_):
    return all_down("systemctl stop tallyfs@shared")


FAULTS = [(fault, i) for fault, victims in {
    cut_off: MACHINES, frozen: MACHINES, full: MACHINES, killed: MEMBERS[1:],
    restarted: MEMBERS[1:], made_leader: MEMBERS}.items() for i in victims]
if PAIR:
    FAULTS += [(handed_over, 2), (forced_down, 2)] * 3


def measure():
    """Returns the figures of the long-lived processes, by process and unit."""
    figures = {}
    for machine in n[1], n[4]:
        for process, pid in ("daemon", "$daemon"), ("copy", "$(cat /run/copy)"):
            for unit, command in (("KiB", f"grep RssAnon /proc/{pid}/status | tr -dc 0-9"),
                                  ("fds", f"ls /proc/{pid}/fd | wc -l")):
                figures[f"{machine.name} {process}", unit] = int(machine.run(DAEMON + command))
        # du fails if a file vanishes meanwhile, and df does not.
        figures[machine.name, "disk KiB"] = int(machine.run("df --output=used /var/lib | tail -1"))
    return figures


def measure_until(end):
    """Returns the lowest value of each figure until the time `end`. A leak raises that too, while a
    large file that is just passing through a daemon does not."""
    lowest = measure()
    while time.monotonic() < end:
        time.sleep(1)
        lowest = {key: min(value, lowest[key]) for key, value in measure().items()}
    return lowest


def check_erasures():
    """Waits until no disk has any of the secrets that the load has erased so far."""
    secrets = shutil.copy(RESULTS / "erased", RESULTS / "erased-so-far")
    for machine in n.values():
        machine.until(f"grep -rlFf {secrets} /var/lib/tallyfs && exit 1; [ $? = 1 ]")


def run_minute(minute, fault, victim):
    end = time.monotonic() + 60
    with fault(victim):
        time.sleep(random.uniform(2, 20))
    for machine in n.values():
        machine.until("tallyctl status --health")
    check_erasures()
    figures = measure_until(end)
    assert all(load.poll() is None for load in loads), "a program of the load has failed"
    print(f"{minute:3} {victim.name} {fault.__name__:11}",
          *(f"{value:7}" for value in figures.values()), flush=True)
    return figures


def restart_all():
    for fault in all_killed, all_stopped:
        run_minute("-", fault, n[1])


def check_data():
    (RESULTS / "stop").touch()
    counts = collections.Counter()
    for load in loads:
        counts.update(json.loads(load.communicate(timeout=120)[0]))
    print(*(f"{count} {name}" for name, count in sorted(counts.items())), sep="\n")
    # Faults last a third of the time at most, so a program that mostly fails has tested nothing.
    failing = [name for name, count in counts.items()
               if name.endswith(" failed") and count >= counts[name.removesuffix(" failed")]]
    assert not failing, f"more often than not: {failing}"
    # An increment that failed may still have taken effect.
    surplus = int(n[1].run("cat /etc/shared/counter")) - counts["count_under_lock"]
    assert 0 <= surplus <= counts["count_under_lock failed"], f"the counter is off by {surplus}"
    reference = "diff -r -x '.*' -x etcd /etc/shared " + str(RESULTS / "n1-files")
    n[1].run(f"cp -a /etc/shared {RESULTS}/n1-files")
    for machine in n.values():
        machine.until(f"{reference}; diff -r -x '.*' /etc/shared/app /etc/app")
    n[1].until("tallyctl status | grep ^Healthy")
    # A mirror that finds itself wrong fetches a new copy, which the diff above would accept.
    n[4].prints("grep ^tallyfs_mirror_repairs_total /etc/shared/@metrics",
                "tallyfs_mirror_repairs_total 0")


def check_disks(samples):
    """Looks for leaks in an emptied store. Under load, disk use depends on how many large files are
    in the history, and varies by more than a slow leak would add."""
    most = max(kib for sample in samples for (_, unit), kib in sample.items() if unit == "disk KiB")
    assert most <= DISK_KIB_MAX, f"a disk has had {most} KiB in use"
    database = "echo $(($(sed -n 's/^used_bytes: //p' /etc/shared/@status) / 1024))"
    small_files = "du -sk --exclude=data.mdb --exclude=wal --exclude=reserve /var/lib | cut -f1"
    n[1].run("rm -r /etc/shared/n?")
    for machine in n.values():
        for name, command in ("database", database), ("small files", small_files):
            machine.until(f"kib=$({command}); echo $kib KiB; [ $kib -le {LEFT_KIB_MAX} ]")
            print(machine.name, f"{name}: {machine.run(command)} KiB left")


def check_growth(samples):
    quarter, grown = len(samples) // 4, []
    for key in (key for key in samples[0] if key[1] in GROWTH_MAX):
        third, fourth = (statistics.mean(sample[key] for sample in part)
                         for part in (samples[-2 * quarter:-quarter], samples[-quarter:]))
        print(*key, f"mean: {third:.0f} in the third quarter, {fourth:.0f} in the last")
        if fourth > third * (1 + GROWTH_MAX[key[1]]):
            grown.append(key)
    assert not grown, f"still growing: {grown}"


assert MINUTES >= 4, "SOAK_MINUTES must be at least 4"
# The daemons inherit this. glibc's per-thread cache fills so slowly that it looks like a leak.
os.environ["GLIBC_TUNABLES"] = "glibc.malloc.tcache_count=0"
isolate(WORK)
install(WORK, BUILD)
n = {i: Machine(i, "", WORK, None, None) for i in MACHINES}
try:
    set_up()
    loads = [start_load(n[i], "mirror" if i == 4 else "member") for i in n]
    print("minute, fault,", ", ".join(" ".join(key) for key in measure()), flush=True)
    random.shuffle(FAULTS)
    restart_all()
    samples = []
    for minute in range(MINUTES):
        fault, i = FAULTS[minute % len(FAULTS)]
        samples.append(run_minute(minute + 1, fault, n[i]))
    restart_all()
    check_data()
    check_disks(samples)
    check_growth(samples)
except BaseException:
    for machine in n.values():
        print(f"--- {machine.name}", machine.run("tail -n 20 /run/journal"), sep="\n")
    raise
