"""Tests the manual's upgrade from the previous release's package, which is /previous.deb in TREE.

A pair and then three members are upgraded, each with a mirror, copies and the backup timer. The
copies have files that root does not own, and a test. The timer is enabled under its old name.
See tests/system/README.md.
"""
import contextlib
import itertools
import os
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from machines import HERE, Machine, isolate

WORK, TREE, CGROUP = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
UPGRADE_MEMBER, UPGRADE_MIRROR = re.findall(
    r"^```sh\n([^`]*)```", (HERE.parents[1] / "docs/upgrade.md").read_text(), re.M)
OLD_TIMER, NEW_TIMER = "tallyfs-snapshot@shared.timer", "tallyfs-backup@shared.timer"
PAUSE_S = 0.05  # between two calls of the same kind
TEST = "test -s /etc/app/conf"
OPTIONS = "cd /etc/tallyfs/copies; stat -c '%n %i %y' *; cat *"  # A rewrite shows too.
versions = itertools.count(1)
owners = itertools.cycle(("daemon:daemon", "nobody:nogroup", "root:root"))
machines = []  # the members, and then the mirror


@contextlib.contextmanager
def no_call_fails():
    """Each kind of call has a thread on each machine. Only the mirror may read an old version."""
    def save(machine):
        version = next(versions)
        new = machine.file(f"/etc/shared/{machine.name}.new")
        new.write_text(str(version))
        new.rename(new.with_suffix(""))
        saved[machine] = version

    def read(machine):
        for writer, oldest in list(saved.items()):
            version = int(machine.file(f"/etc/shared/{writer.name}").read_text())
            assert version >= oldest or machine is mirror, (machine.name, version, oldest)

    def read_open_file(machine):
        assert os.pread(opened[machine].fileno(), 100, 0) == b"kept\n"

    def repeat(call, machine):
        times = []
        while not enough.wait(PAUSE_S):
            began = time.monotonic()
            call(machine)
            times.append(time.monotonic() - began)
        return times

    *members, mirror = machines
    saved, enough = {}, threading.Event()
    for member in members:
        save(member)
    members[0].run("echo kept >/etc/shared/open")
    mirror.until("grep kept /etc/shared/open")
    jobs = [*itertools.product([save], members),
            *itertools.product([read, read_open_file], machines)]
    with contextlib.ExitStack() as files, ThreadPoolExecutor(len(jobs)) as pool:
        opened = {one: files.enter_context(one.file("/etc/shared/open").open()) for one in machines}
        results = [pool.submit(repeat, *job) for job in jobs]
        try:
            yield
        finally:
            enough.set()
        times = [took for result in results for took in result.result()]
    print(f"{len(times)} calls, none failed, the longest took {max(times):.2f} s", flush=True)


def copies_sync():
    """Each member publishes, and each machine's service installs that and runs its command.

    Each change gives conf another owner. The owner of data was recorded by the previous release.
    """
    for member in machines[:-1]:
        version, owner = next(versions), next(owners)
        member.run(f"echo {version} >/etc/app/conf; chown {owner} /etc/app/conf; "
                   "tallyctl publish /etc/app")
        for machine in machines:
            machine.until(f"grep -x {version} /run/loaded")
            machine.prints("stat -c %U:%G /etc/app/conf /etc/app/data", f"{owner}\nwww-data:adm")


def options_are(expected):
    for machine, text in zip(machines, expected):
        machine.prints(OPTIONS, text)


def pass_a_night(machine, backups):
    """Makes both timers due, without starting either. `backups` is the expected total."""
    due = time.strftime("%F %T UTC", time.gmtime(time.time() + 3))
    for timer in OLD_TIMER, NEW_TIMER:
        file = machine.file(f"/etc/systemd/system/{timer}.d/night.conf")
        file.parent.mkdir(exist_ok=True)
        file.write_text(f"[Timer]\nOnCalendar=\nOnCalendar={due}\nOnCalendar=2199-01-01\n"
                        "RandomizedDelaySec=0\nAccuracySec=1ms\n")
    machine.run("systemctl daemon-reload")
    count = "journalctl -t systemd | grep -cE '{} tallyfs-(snapshot|backup)@'".format
    machine.until(f"[ $({count('Finished')}) -ge {backups} ]")
    machine.prints(count("Starting"), str(backups))
    names = machine.run("ls /var/backups/tallyfs/shared").split()
    assert len(names) == backups, names
    return names


def set_up(size):
    machines.extend(Machine(i + 1, "", WORK, TREE, CGROUP) for i in range(size + 1))
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda machine: machine.run("apt-get install -y /previous.deb"), machines))
    first, *others, mirror = machines
    join = first.run("tallyctl init /etc/shared").splitlines()[-1]
    for member in others:
        member.run(join)
    mirror.run(first.run("tallyctl token --mirror site").splitlines()[-1])
    first.run("mkdir /etc/app; install -m 644 -o www-data -g adm /etc/hostname /etc/app/data")
    for machine in machines:
        options = f"--test '{TEST}' -- cp /etc/app/conf /run/loaded" if machine is first else ""
        machine.run(f"""mkdir -p /etc/app; echo 0 >/etc/app/conf
                        tallyctl adopt /etc/app --yes {options}""")
        mirror.until("[ -e /etc/shared/app/conf ]")
    drop_in = first.file("/etc/systemd/system/tallyfs-snapshot@shared.service.d/keep.conf")
    drop_in.parent.mkdir()
    drop_in.write_text("[Service]\nEnvironment=KEEP=100\n")
    first.run(f"systemctl enable --now {OLD_TIMER}")
    pass_a_night(first, 1)


def upgrade(machine):
    keeper = "systemctl show -P MainPID tallyfs-keeper@shared"
    before = machine.run(keeper)
    out = machine.run(UPGRADE_MIRROR if machine is machines[-1] else UPGRADE_MEMBER)
    assert "1 upgraded" in out, out
    machine.prints(keeper, before)
    # An old program would be shown as "(deleted)".
    for unit, program in ("tallyfs@shared", "tallyfs"), ("'tallyfs-copy@*'", "tallyctl"):
        machine.until(f"readlink /proc/$(systemctl show -P MainPID {unit})/exe | "
                      f"grep -x /usr/bin/{program}")


def backups_go_on(machine):
    """The package has replaced the old timer. Enabling the new one again changes nothing."""
    machine.prints(f"systemctl is-enabled {NEW_TIMER}", "enabled")
    machine.run("systemctl show -P Environment tallyfs-backup@shared | grep -w KEEP=100")
    for backups, command in (2, ":"), (3, f"systemctl enable --now {NEW_TIMER}"):
        machine.run(command)
        names = pass_a_night(machine, backups)
        listed = machine.run("tallyctl backup list")
        assert all(name in listed for name in names), listed
        machine.run(f"tallyctl snapshot status /var/backups/tallyfs/shared/{names[-1]}")
        machine.run("tallyctl doctor | tee /dev/stderr | grep '^ok  *backup '")


isolate(WORK)
try:
    for size in 2, 3:
        began = time.monotonic()
        set_up(size)
        options = [machine.run(OPTIONS) for machine in machines]
        with no_call_fails():
            copies_sync()
            for machine in machines:
                upgrade(machine)
                copies_sync()
                options_are(options)
        backups_go_on(machines[0])
        for machine in machines:
            machine.run("tallyctl doctor")
        while machines:
            machines.pop().power_off()
        print(f"passed in {time.monotonic() - began:4.1f} s: upgrade {size} members and a mirror",
              flush=True)
except BaseException:
    for machine in machines:
        print(f"--- the log of {machine.name}", machine.attempt("journalctl | tail -n 20")[1],
              sep="\n")
    raise
