"""Installs, upgrades and removes the archive and the RPM, under the real systemd and rpm.

The commands come from docs/install.md. run.sh starts this script.
"""
import os
import re
import shutil
import sys
import textwrap
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "system"))
from machines import HERE, Machine, isolate, shell

WORK, TREE, CGROUP = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
TOP = HERE.parents[1]
NODE, KEEPER = "tallyfs@shared", "tallyfs-keeper@shared"
FILES = "find /usr /sbin/ /etc/needrestart -path '*tally*' 2>/dev/null | sort"


def documented(title):
    section = (TOP / "docs/install.md").read_text().split(f"\n### {title}\n")[1]
    return textwrap.dedent(re.search(r"(^    .*\n)+", section, re.M)[0])


def pid(machine, unit):
    return machine.run(f"systemctl show -P MainPID {unit}")


def bring(machine, folder):
    """Replaces the files in /root by those of the folder."""
    machine.run("rm -rf /root/*")
    for file in (*folder.glob(f"*-{os.environ['ARCH']}.tar.gz"),
                 *folder.glob(f"*.{os.environ['CPU']}.rpm")):
        shutil.copy(file, machine.file("/root"))


def life(number, install, remove, prefix):
    machine = Machine(number, "cd /root; ", WORK, TREE, CGROUP)
    # Debian's rpm does not know that this system has a /bin/sh.
    machine.prelude += 'rpm() { command rpm --nodeps "$@"; }; '
    bring(machine, Path(os.environ["DIST"]))
    machine.run(install)
    machine.prints("systemctl list-units --no-legend 'tallyfs*'", "")
    machine.run("tallyctl init /etc/shared; echo one >/etc/shared/app")
    daemon, keeper = pid(machine, NODE), pid(machine, KEEPER)
    assert "0" not in (daemon, keeper)
    # This program writes after the upgrade, through a descriptor from before it.
    machine.run("mkfifo /run/go; systemd-run -u holder sh -ec "
                "'exec 3>>/etc/shared/app; touch /run/open; read go </run/go; echo two >&3'")
    machine.until("[ -e /run/open ]")

    bring(machine, WORK / "newer")
    if prefix == "/usr/local":
        machine.run(f"echo {prefix}/bin/tally-old >>{prefix}/libexec/tallyfs/installed-files; "
                    f"touch {prefix}/bin/tally-old")
    machine.run(install)
    machine.run(f"[ ! -e {prefix}/bin/tally-old ]")
    assert (pid(machine, NODE), pid(machine, KEEPER)) == (daemon, keeper)
    machine.run(f"readlink /proc/{daemon}/exe | grep -F '(deleted)'")
    machine.prints(f"systemctl show -P NeedDaemonReload {NODE}", "no")
    machine.run(f"systemctl restart {NODE}; tallyctl status --health; echo >/run/go")
    machine.prints(f"readlink /proc/{pid(machine, NODE)}/exe", f"{prefix}/bin/tallyfs")
    assert pid(machine, KEEPER) == keeper
    machine.until("! systemctl is-active holder")
    machine.prints("cat /etc/shared/app", "one\ntwo")

    machine.run(remove)
    machine.until("! grep -s ^tally /proc/[0-9]*/comm | grep .")
    machine.until("! grep fuse.tallyfs /proc/mounts")
    machine.prints(FILES, "")
    machine.run(f"{install}\nsystemctl start {NODE}")
    machine.prints("cat /etc/shared/app", "one\ntwo")
    return machine


isolate(WORK)
shell('cd "$1"; SOURCE_DATE_EPOCH=$(date +%s) cmd/packaging/dist/pack.sh '
      '"$STATIC" "$VERSION.1" "$ARCH" "$2"', TOP, WORK / "newer")
moved = life(1, documented("The archive"), "tallyfs-*/install.sh --uninstall", "/usr/local")
# The archive and a package share two files, which the archive's removal must leave to the package.
moved.run(documented("The RPM") + "tallyfs-*/install.sh --uninstall")
moved.run("ls /sbin/mount.tallyfs /etc/needrestart/conf.d/tallyfs.conf")
moved.run(f"systemctl start {NODE}")
moved.prints(f"readlink /proc/{pid(moved, NODE)}/exe", "/usr/bin/tallyfs")
moved.prints("cat /etc/shared/app", "one\ntwo")
packaged = life(2, documented("The RPM"), "rpm -e tallyfs", "/usr")
packaged.prints("command rpm -q --qf '%{VERSION}' tallyfs", os.environ["VERSION"] + ".1")
packaged.fails(documented("The archive"), "upgrade that package instead")
