"""Tests that one machine of a pair with `handover` works on through a reboot of the other, and
needs one command after a power cut.

Both machines have the package, systemd, and an adopted nginx. See tests/system/README.md.
"""
import contextlib
import fcntl
import itertools
import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from machines import Machine, isolate

WORK, TREE, CGROUP = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
OFF_S = 15, 0, 0, 0, 0  # the extra length of each reboot; the first outlasts lock_ttl= and timeout=
CALL_LIMIT_S, MEMBER_DOWN_LIMIT_S = 2, 5
PAUSE_S = 0.1  # between two calls of the same kind
NODE = "tallyfs@shared"
SITE = "/etc/nginx/conf.d/site.conf"
SAVED, LOCK = "/etc/shared/saved", "/etc/shared/job/lock"
UNITS = {
    # It is ordered like ifupdown and NetworkManager, which take the network down in a shutdown.
    "link": """[Unit]
        DefaultDependencies=no
        Wants=network.target
        Before=network.target shutdown.target
        Conflicts=shutdown.target
        [Service]
        RemainAfterExit=yes
        ExecStart=true
        ExecStop=ip link set eth0 down""",
    # Like a job of cron, its process outlives the unit, and keeps the mount busy.
    "busy": f"""[Unit]
        DefaultDependencies=no
        After={NODE}.service
        [Service]
        WorkingDirectory=/etc/shared
        ExecStart=sh -c 'exec sleep infinity <{SAVED}'"""}
versions = itertools.count(1)
pair = []
too_slow = []  # These fail the test at its end, so that one run gives all the times.


def timed(function, *arguments):
    began = time.monotonic()
    function(*arguments)
    return time.monotonic() - began


def report(what, took_s, limit_s):
    print(f"{what} took {took_s:.2f} s", flush=True)
    if took_s > limit_s:
        too_slow.append(what)


class User:
    """Works on one machine, and remembers what was acknowledged. `lock` is an open lock file."""

    def __init__(self, machine, lock):
        self.machine, self.lock = machine, lock
        self.saved = self.published = 0
        self.save()

    def read(self):
        oldest = self.saved
        assert int(self.machine.file(SAVED).read_text()) >= oldest

    def save(self):
        version = next(versions)
        new = self.machine.file(SAVED + ".new")
        new.write_text(str(version))
        new.rename(self.machine.file(SAVED))
        self.saved = version

    def use_lock(self):
        """This fails if the lock was lost, or if the mount was replaced."""
        os.pwrite(self.lock.fileno(), b"%d" % next(versions), 0)
        os.fsync(self.lock)

    def publish(self):
        version = next(versions)
        self.machine.run(f"""echo 'server {{ listen 8080; return 200 {version}; }}' >{SITE}
                             tallyctl publish /etc/nginx --no-wait""")
        self.published = version

    def await_reload(self, machine):
        """A copy is locked while it watches a reload, which takes 3 s. pull waits for that."""
        machine.until(f"curl -fsS http://127.0.0.1:8080 | grep -x {self.published}")
        machine.run("tallyctl pull /etc/nginx")

    def is_seen_by(self, other):
        other.prints(f"cat {SAVED}", str(self.saved))
        other.prints(f"flock -n -E 75 {LOCK} true || echo $?", "75")
        self.await_reload(other)


@contextlib.contextmanager
def user_of(machine):
    with machine.file(LOCK).open("wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield User(machine, lock)


@contextlib.contextmanager
def no_call_fails(user):
    """Repeats each kind of call in its own thread, and checks the slowest ones afterwards."""
    def repeat(call):
        times = []
        while not enough.wait(PAUSE_S):
            times.append(timed(call))
            if call == user.publish:
                user.await_reload(user.machine)
        return times

    enough = threading.Event()
    calls = user.read, user.save, user.use_lock, user.publish
    with ThreadPoolExecutor(len(calls)) as pool:
        results = pool.map(repeat, calls)
        try:
            yield
        finally:
            enough.set()
        results = list(results)
    for call, times in zip(calls, results):
        report(f"{user.machine.name}: the slowest of {len(times)} calls of {call.__name__}",
               max(times), CALL_LIMIT_S)


def both_vote():
    for machine in pair:
        machine.until(f"systemctl is-active {NODE}; "
                      "[ $(tallyctl member list | grep -c voter) = 2 ]")


def shut_down(machine):
    machine.attempt("systemctl reboot")  # The shutdown may kill systemctl.
    machine.await_power_off()


def cut_power(machine):
    """The link goes first, because a machine without power does not close its connections."""
    machine.run("ip link set eth0 down")
    machine.power_off()


def set_up():
    pair.extend(Machine(i, "", WORK, TREE, CGROUP) for i in (1, 2))
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda one: one.run("apt-get install -y ./tallyfs_*.deb nginx"), pair))
    n1, n2 = pair
    n2.run(n1.run("tallyctl init /etc/shared -o handover").splitlines()[-1])
    n1.run(f"mkdir /etc/shared/job; touch {SAVED}")
    for machine in pair:
        for name, text in UNITS.items():
            machine.file(f"/etc/systemd/system/{name}.service").write_text(
                text + "\n[Install]\nWantedBy=multi-user.target\n")
        machine.run(f"systemctl enable --now {' '.join(UNITS)}; tallyctl adopt /etc/nginx")


def reboot_each_machine():
    for stays, goes in itertools.permutations(pair):
        with user_of(stays) as user:
            with no_call_fails(user):
                for off_s, leader in zip(OFF_S, itertools.cycle((goes, stays))):
                    stays.run(f"tallyctl move-leader {leader.name}")
                    shut_down(goes)
                    stays.until(f"tallyctl status | grep '{stays.name} works alone'")
                    time.sleep(off_s)
                    goes.power_on()
                    both_vote()
            user.is_seen_by(goes)


def cut_the_power_of_the_leader_and_of_the_follower():
    for stays, goes in itertools.permutations(pair):
        stays.run("tallyctl move-leader n2")
        with user_of(stays) as user:
            cut_power(goes)
            took = timed(stays.run, f"tallyctl member down {goes.name} --force") + timed(user.save)
            report(f"{stays.name}: member down and the first save", took, MEMBER_DOWN_LIMIT_S)
            user.use_lock()
            user.publish()
            user.await_reload(stays)
            goes.power_on()
            both_vote()
            user.is_seen_by(goes)


def boot_while_the_partner_is_off():
    """The node waits for its partner, but the boot, logins, nginx and a shutdown must not."""
    n1, n2 = pair
    page = n1.run("curl -fsS http://127.0.0.1:8080")
    shut_down(n2)
    for _ in range(2):
        shut_down(n1)
        n1.power_on()
        n1.prints("[ ! -e /run/nologin ]; su -l -c 'curl -fsS http://127.0.0.1:8080'", page)
        n1.until("tallyctl status 2>&1 | grep 'tallyctl member down n2'")
        n1.fails(f"systemctl is-active {NODE}", "activating")
    n1.run(f"tallyctl member down n2 --force; echo 0 >{SAVED}")
    n2.power_on()
    both_vote()
    n2.prints(f"cat {SAVED}", "0")


def reboot_both_machines_together():
    with ThreadPoolExecutor() as pool:
        list(pool.map(shut_down, pair))
    for machine in pair:
        machine.power_on()


def all_is_well():
    both_vote()
    for machine in pair:
        machine.until("tallyctl status | tee /dev/stderr | grep ^Healthy")
        machine.prints("journalctl -qm -t systemd | grep -iE 'timed out|ordering cycle' || :", "")


isolate(WORK)
try:
    for step in (set_up, reboot_each_machine, cut_the_power_of_the_leader_and_of_the_follower,
                 boot_while_the_partner_is_off, reboot_both_machines_together):
        print(f"passed in {timed(step) + timed(all_is_well):4.1f} s:",
              step.__name__.replace("_", " "), flush=True)
except BaseException:
    for machine in pair:
        print(f"--- the log of {machine.name}",
              machine.attempt("journalctl -m -n 40 -t tallyfs -t tallyfs-copy")[1], sep="\n")
    raise
assert not too_slow, too_slow
