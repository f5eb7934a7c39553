"""Runs each block of commands in the manual as it is written, and checks the result.

See tests/system/README.md.
"""
import argparse
import os
import re
import shutil
import subprocess
import time
from pathlib import Path

from machines import HERE, LIMIT_S, Machine, install, isolate
from pages import DOCS, section, sections

parser = argparse.ArgumentParser()
parser.add_argument("work", type=Path, help="an empty directory")
parser.add_argument("--build", type=Path,
                    help="where the programs are, for machines without systemd")
parser.add_argument("--tree",
                    help="a Debian system with the package in its root, for machines with systemd")
parser.add_argument("--cgroup", help="an empty cgroup for these")
args = parser.parse_args()

# examples.py and etcd_move_patroni.py follow the other two pages, which need real services.
PAGES = {page.stem for page in DOCS.glob("*.md")} - {"adopt", "etcd"}
# The blocks below each heading. Each "# on" line begins one, also in the middle of a listing.
BLOCKS = {}
for page in PAGES:
    for _, name, text in sections(page):
        for listing in re.findall(r"^```sh\n(.*?)^```", text, re.M | re.S):
            assert listing.startswith("# on "), f"{name}: no machine is named for {listing}"
            BLOCKS.setdefault(name, []).extend(
                block.split("\n", 1) for block in re.split(r"^# on ", listing, flags=re.M)[1:])
MOUNTED = "grep -q ' /etc/shared fuse.tallyfs ' /proc/mounts"
KILL = "read pid rest </var/lib/tallyfs/lock; kill -9 $pid"
PATIENT = "" if args.tree else 'tallyctl() { command tallyctl --timeout 30s "$@"; }\n'
left_out = {(title, i) for title, blocks in BLOCKS.items() for i in range(len(blocks))}
POISON = "Poison entry: all members crash"
KEY = "/etc/tallyfs/shared.key"
n = {}  # the machines that run, by their numbers


def take(title, i):
    left_out.discard((title, i))
    return BLOCKS[title][i]


def follow(title, *which, token="", index=""):
    """Runs these blocks of a section, or all. Returns what the last one printed.

    TOKEN stands for the token that an earlier one of these blocks has printed, or else for `token`.
    """
    for i in which or range(len(BLOCKS[title])):
        where, commands = take(title, i)
        # The machines reach only each other. check-deb.sh has updated the lists of their tree.
        commands = commands.replace("apt-get update\n", "").replace("INDEX", index)
        # A member's report can say "catching up" for a moment after its join has returned.
        if commands == "tallyctl status\n":
            n[int(where[1:])].until(commands)
        for name in where.split(", "):
            machine = n[int(name[1:])]
            out = machine.run('scp() { echo scp "$@"; }\n' + commands.replace("TOKEN", token))
            for source, number, target in re.findall(r"^scp -p (\S+) n(\d):(\S+)$", out, re.M):
                shutil.copy(machine.file(source), n[int(number)].file(target))
        token = [token, *re.findall(r"^tallyctl join - <<< (\S+)$", out, re.M)][-1]
    return out


def boot(*numbers, install=True):
    for i in numbers:
        n[i] = Machine(i, PATIENT, args.work, args.tree, args.cgroup)
        n[i].run("mkdir -p /run/systemd/system")  # init and join then use the stand-in systemctl
        if install:
            n[i].run(take("Installation", 0)[1])


def power_off(*numbers):
    for i in numbers:
        log = n[i].run("journalctl -t tallyfs")
        assert not re.search("Sanitizer|runtime error|Assertion", log), log
        n.pop(i).power_off()


def voters(*numbers):
    names = " ".join(f"n{i} voter" for i in numbers)
    for i in numbers:
        n[i].until("""[ "$(tallyctl member list | cut -d' ' -f2,4 | sort | xargs)" """
                   f"= '{names}' ]")


def share(*numbers):
    """These machines have the first file of their cluster, and see a new one."""
    word = str(time.monotonic_ns())
    n[numbers[-1]].run(f"{MOUNTED}; echo {word} >/etc/shared/word")
    for i in numbers:
        n[i].prints(f"{MOUNTED}; echo $(cat /etc/shared/hello /etc/shared/word)",
                    "n1 n2 n3 " + word)


def status(number, field):
    return n[number].run(f"grep '^{field}:' /etc/shared/@status")


def tutorial():
    boot(1, 2, 3, install=False)
    table = follow("Your first cluster")
    assert table.count(" up ") == 3 and table.count(" leader ") == 1, table
    log = follow("Your first undo", 0, 1, 2)
    assert re.fullmatch(r"color=bleu\n\d+ \S+ n2 .*\n-color=green\n\+color=bleu", log, re.S), log
    assert follow("Your first undo", 3, 4) == "color=green\ncolor=bleu"
    n[1].run("echo n1 n2 n3 >/etc/shared/hello")
    voters(1, 2, 3)
    share(1, 2, 3)


def the_readme():
    """Types the commands of its transcripts, and compares what they print, except for numbers."""
    def shape(output):
        return re.sub(r"\d+", "0", output).split()

    text = (DOCS.parent / "README.md").read_text()
    boot(1, 2, 3)
    token, directory = "", {"n1": "", "n2": "", "n3": ""}
    steps = re.findall(r"^    (n\d)# (.*)\n((?:    (?!n\d# ).*\n)*)", text, re.M)
    assert len(steps) > 5
    for name, command, shown in steps:
        out = n[int(name[1])].run(directory[name] + command.replace("TOKEN", token))
        assert not shown or shape(out) == shape(shown), out
        token = token or out.split()[-1]
        directory[name] += "".join(re.findall(r"^cd \S+;", command))
    alone = "\n".join(re.findall(r"^    \$ (.*)", text, re.M))
    n[1].prints(f"mkdir /run/laptop; cd /run/laptop\n{alone}\n"
                "flock data/lock true; ls m; tallyfs data m; cat m/app", "hello")
    power_off(*n)


def check_the_units():
    if args.tree:
        # Not on n1: this runs man(1), whose cache would outlive the purge there.
        n[2].prints("systemd-analyze verify tallyfs@shared.service "
                    "tallyfs-backup@shared.service tallyfs-backup@shared.timer", "")
        n[1].prints("systemctl is-enabled tallyfs@shared", "enabled")
        assert "tallyfs@" in n[1].run("systemctl show -P Wants multi-user.target")
        assert "tallyfs@" not in n[1].run("systemctl show -P After multi-user.target")
        n[1].prints("tallyfs -V", n[1].run("dpkg-query -Wf 'tallyfs ${Version}' tallyfs"))


def set_up_with_a_witness_and_leave():
    boot(1, 2, 3)
    follow("Set up a cluster")
    n[1].run("echo n1 n2 n3 >/etc/shared/hello")
    follow("Add a witness", token=follow("Tokens").split()[-1])
    voters(1, 2, 3)
    n[3].run("! grep ' /etc/shared ' /proc/mounts")
    share(1, 2)
    assert "With a third" in follow("Remove a machine")
    n[2].run(f"! {MOUNTED} && [ ! -e /etc/tallyfs/shared.conf ] && [ ! -e /var/lib/tallyfs ]")
    if args.tree:
        n[2].fails("systemctl is-enabled tallyfs@shared", "disabled")
    voters(1, 3)
    share(1)
    power_off(*n)


def two_machines():
    boot(1, 2)
    assert "-o handover" in follow("Set up a cluster")
    n[1].run("echo n1 n2 n3 >/etc/shared/hello")
    assert "With handover" in follow("Reboots in a pair")
    for stops, stays in (1, 2), (2, 1):
        voters(1, 2)
        n[stops].run("systemctl stop tallyfs@shared")
        share(stays)
        n[stops].run("systemctl start tallyfs@shared")
    voters(1, 2)
    n[2].run(KILL.replace("-9", "-STOP"))
    follow("Crashes in a pair")
    share(1)
    n[1].fails("tallyctl init /etc/shared -o inotify", "n1 works alone")
    n[2].run(KILL.replace("-9", "-CONT"))
    voters(1, 2)
    share(1, 2)
    power_off(*n)


def change_the_key_of_mirrors():
    """n1 is a cluster that `init` has made, and n4 is its mirror."""
    def step(command, count):
        n[1].run(f"{command} {KEY}; systemctl reload tallyfs@shared")
        n[1].until(f"[ $(journalctl -t tallyfs | grep -c 'reloaded') = {count} ]")
        n[1].run(f"echo {count} >/etc/shared/nginx/step")
        n[4].until(f"grep -qx {count} /etc/shared/nginx/step")

    boot(1, 4)
    n[1].run("tallyctl init /etc/shared; mkdir /etc/shared/nginx")
    follow("Give mirrors new keys", 0, 1)
    n[4].attempt("systemctl start tallyfs-backup@shared.service")
    n[4].until("journalctl | grep 'is a mirror, so its copy is not a full backup'")
    daemon = n[4].run("cat /var/lib/tallyfs/lock")
    step("head -c 32 /dev/urandom | base64 >>", 1)
    step("sed -i '1{h;d};2G'", 2)
    n[1].until(take("Give mirrors new keys", 2)[1].strip() + " | grep ' old$'")
    follow("Give mirrors new keys", 0, 1)
    n[1].until(take("Give mirrors new keys", 2)[1].strip() + " | grep ' ok$'")
    step("sed -i 2d", 3)
    n[4].prints("cat /var/lib/tallyfs/lock", daemon)
    power_off(*n)


def a_fleet():
    """n1 is a cluster that `init` has made. n4 is its mirror, and feeds n5 and n6."""
    def flows(word, *numbers):
        n[1].run(f"echo {word} >/etc/shared/nginx/conf")
        for i in numbers:
            n[i].until(f"grep -x {word} /etc/shared/nginx/conf")

    boot(1, 4, 5, 6)
    n[1].run("tallyctl init /etc/shared; cd /etc/shared; mkdir nginx tls db /run/nginx.new; "
             "echo one >/run/nginx.new/conf")
    follow("Let one mirror feed a site", token=follow("Add a mirror").split()[-1])
    for i, names in (4, "nginx tls"), (5, "nginx"), (6, "nginx"):
        n[i].prints("ls /etc/shared | xargs", names)
    n[1].until("{ " + take("See the fleet", 0)[1] + "} | grep '^3 mirrors: 3 current'")
    assert "3 mirrors are up to date" in follow("See the fleet", 1)
    n[6].prints("cat /etc/shared/nginx/conf", "one")
    assert "the mirror follows 10.0.0.4:7800" in follow("A stale mirror")
    follow("A stolen mirror")
    n[6].until("grep revoked /etc/shared/@status")
    flows("two", 4, 5)
    n[6].prints("cat /etc/shared/nginx/conf", "one")
    n[1].run("tallyctl snapshot save /run/snap")
    flows("lost", 4, 5)
    n[1].run("""systemctl stop tallyfs-keeper@shared; rm -r /var/lib/tallyfs
                tallyctl snapshot restore /run/snap /var/lib/tallyfs; """
             "systemctl start tallyfs@shared")
    n[1].until("tallyctl mirror list | grep '^n4 .* refused'")
    n[5].prints("cat /etc/shared/nginx/conf", "lost")
    follow("Reset the mirrors")
    n[5].prints("cat /etc/shared/nginx/conf", "two")
    follow("Upgrading", 1)
    flows("three", 4, 5)
    power_off(*n)


def connect(number, database):
    """Starts an sqlite3 that stays. Returns a function that gets its answer to a line."""
    name = f"/run/sqlite{time.monotonic_ns()}"
    n[number].run(f"mkfifo {name}; sqlite3 '{database}' 0<>{name} >>{name}.out 2>&1 &")

    def ask(line):
        n[number].run(f": >{name}.out; cat >{name} <<'END'\n{line}\n.print end\nEND")
        n[number].until(f"grep -qx end {name}.out")
        return n[number].run(f"sed '$d' {name}.out")
    return ask


def cost_of_commits(database, rows):
    """Returns the revisions and the kilobytes of history for each commit of so many rows."""
    def figures():
        return [int(status(1, field).split()[1]) for field in ("revision", "used_bytes")]

    before = figures()
    n[1].run(f"yes 'insert into visits select 1 from generate_series(1, {rows});' | head -n 50 | "
             f"sqlite3 -cmd 'pragma synchronous = full' {database}")
    revisions, size = ((new - old) / 50 for old, new in zip(before, figures()))
    print(f"{database}, {rows} rows a commit: {revisions} revisions, {size / 1000:.0f} KB")
    return round(revisions), size / 1000


def databases():
    """n1 and n2 are members, and n4 is a mirror. test_sqlite_failover has the faults."""
    def mirror_follows():
        n[1].run(f"echo {(word := time.monotonic_ns())} >/etc/shared/word")
        n[4].until(f"grep -x {word} /etc/shared/word")

    wal, plain, count = "/etc/shared/app/db", "/etc/shared/plain/db", "select count(*) from visits;"
    boot(1, 2, 4)
    n[1].run("tallyctl init /etc/shared")
    n[2].run(n[1].run("tallyctl token | grep '^tallyctl join'"))
    n[4].run(n[1].run("tallyctl token --mirror site | grep '^tallyctl join'"))
    follow("Databases", 0, 1)
    n[1].run(f"mkdir /etc/shared/plain; sqlite3 {plain} 'create table visits(host)'")
    mirror_follows()
    n[4].fails(f"sqlite3 {wal} '{count}'", "unable to open database file")

    service = connect(1, wal)
    assert service(count) == "2"
    n[2].fails(f"sqlite3 {wal} '{count}'", "disk I/O error")
    follow("Databases", 2)
    mirror_follows()
    assert follow("Databases", 3) == "n1\nn2"
    reader = connect(4, "file:/etc/shared/export/app.db?immutable=1")
    assert reader("select 1 from visits where 0;") == ""
    assert service("insert into visits values ('new');") == ""
    follow("Databases", 2)
    mirror_follows()
    assert reader(count) == "2"
    assert follow("Databases", 3) == "n1\nn2\nnew"

    writer, reader = connect(1, plain), connect(4, plain)
    assert writer(count) == reader(count) == "0"
    n[2].run(f"sqlite3 {plain} 'insert into visits values (2)'")
    mirror_follows()
    assert writer(count) == reader(count) == "1"
    # Pages that overflow the cache go to the file, as they do in a commit.
    assert not writer("pragma cache_size = 1; begin; insert into visits values (zeroblob(99999));")
    mirror_follows()
    n[4].fails(f"sqlite3 {plain} '{count}'", "attempt to write a readonly database")
    assert writer("rollback;") == ""

    for database, revisions in (plain, 4), (wal, 3):
        one, hundred = cost_of_commits(database, 1), cost_of_commits(database, 100)
        assert one[0] == revisions and 2 < one[1] < 25 and hundred[1] < 2 * one[1]
    power_off(*n)


def set_up_by_hand():
    boot(1, 2, 3)
    follow("By hand")
    voters(1, 2, 3)
    share(1, 2, 3)


def start_and_stop_and_logs():
    follow("Restart a node")
    share(1, 2, 3)
    follow("Stop and unmount")
    share(1, 2, 3)
    n[2].until("journalctl -t tallyfs | grep -E '(^<6>|]: )n2: signal 15: shutting down'")
    assert "n1: " in follow("Logs")


def unmount_by_hand():
    n[2].run("umount /etc/shared; flock /var/lib/tallyfs/lock true")
    n[2].run(f"! {MOUNTED} && systemctl restart tallyfs@shared")
    # The keeper holds the mount, and would let a plain umount wait for the next daemon.
    n[2].run(f"systemctl stop tallyfs@shared; {MOUNTED}; timeout 20 umount -c /etc/shared")
    n[2].run(f"! {MOUNTED} && systemctl start tallyfs@shared")
    share(1, 2, 3)


def find_a_fault():
    n[1].until(take("Find a fault", 0)[1])
    n[2].run("systemctl stop tallyfs-keeper@shared; chattr -i /etc/shared; "
             f"touch /etc/shared/stray; chmod 644 {KEY}")
    status, out = n[2].attempt("tallyctl doctor")
    for words in ("`systemctl start tallyfs@shared`", "its key file", "hidden below /etc/shared",
                  "n1 accepts connections"):
        assert status == 1 and words in out, out
    # Without systemd, doctor proposes a command line instead.
    if not args.tree:
        n[2].run("rmdir /run/systemd/system")
        n[2].fails("tallyctl doctor", "run `tallyfs /var/lib/tallyfs /etc/shared -o name=n2,")
        n[2].run("mkdir /run/systemd/system")
    n[2].run(f"rm /etc/shared/stray; chmod 600 {KEY}; systemctl start tallyfs@shared")


def guard_the_mount_point():
    # init and join have guarded n1 and n3. The service has guarded n2 again, after find_a_fault.
    for i in 1, 2, 3:
        n[i].run("systemctl stop tallyfs-keeper@shared")
        n[i].fails("touch /etc/shared/below-the-guard", "Operation not permitted")
        n[i].run("systemctl start tallyfs@shared")
    share(1, 2, 3)


def kill_below_a_process_in_the_mount():
    holder = n[2].run("cd /etc/shared; exec 3<hello; sleep infinity & echo $!")
    n[2].run(KILL)
    if args.tree:
        n[2].until("[ $(systemctl show -P NRestarts tallyfs@shared) = 1 ]; "
                   "systemctl is-active tallyfs@shared")
    else:
        n[2].run("systemctl restart tallyfs@shared")
    n[2].prints(f"echo $(cat /proc/{holder}/cwd/hello /proc/{holder}/fd/3); kill {holder}",
                "n1 n2 n3 n1 n2 n3")
    n[2].prints("grep -c ' /etc/shared ' /proc/mounts", "1")
    share(1, 2, 3)


def edit_unit(machine, unit, text):
    """Adds a drop-in with `systemctl edit`, which insists on a terminal. Its editor is cp."""
    machine.file("/root/drop-in").write_text(text)
    machine.run(f"""ln -sf pts/ptmx /dev/ptmx
                    SYSTEMD_EDITOR='cp /root/drop-in' script -qec 'systemctl edit {unit}' /dev/null
                 """)


def a_vpn_stops_after_the_node():
    """A stand-in for the VPN records the node's state at the moment when it is stopped."""
    if not args.tree:
        return
    line, unit = re.search(r"`(After=.*?)` with `systemctl edit (.*?)`",
                           section("operate", "Reboot")).groups()
    vpn = line.removeprefix("After=")
    n[3].file("/etc/systemd/system/" + vpn).write_text(
        "[Service]\nType=oneshot\nRemainAfterExit=yes\n"
        f"ExecStop=sh -c 'systemctl show -P ActiveState {unit} >/run/seen'\n")
    edit_unit(n[3], unit, f"[Unit]\n{line}\n")
    # Both jobs are queued, as in a shutdown. Only the drop-in makes the second wait for the first.
    n[3].run(f"systemctl start {vpn}; systemctl stop {unit} {vpn}")
    n[3].prints("cat /run/seen", "inactive")
    n[3].run(f"rm /etc/systemd/system/{vpn}; systemctl revert {unit}; systemctl start {unit}")
    share(1, 2, 3)


def services_follow_the_mount():
    """Only real systemd can show this."""
    if not args.tree:
        return
    drop_in, path_unit = re.findall(r"^```ini\n(.*?)^```",
                                    section("publish", "Services and boot order"), re.M | re.S)
    sandboxed = ("[Service]\nType=exec\nBindReadOnlyPaths=/etc/shared:/mnt\n"
                 "ReadOnlyPaths=/etc/shared\nExecStart=sleep infinity\n")
    units = {"app.service": sandboxed, "copy.path": path_unit,
             "copy.service": "[Unit]\nStartLimitIntervalSec=0\n"
                             "[Service]\nType=oneshot\n"
                             "ExecStart=cp /etc/shared/app.conf /run/copy\n"}
    for name, text in units.items():
        n[3].file("/etc/systemd/system/" + name).write_text(text)
    edit_unit(n[3], "app.service", drop_in)
    n[3].prints("systemctl show -P DropInPaths app",
                "/etc/systemd/system/app.service.d/override.conf")
    n[3].run("touch /etc/shared/app.conf; systemctl reenable copy.path; "
             "systemctl start app copy.path")
    n[3].prints("systemd-analyze verify --man=no multi-user.target app.service copy.path", "")
    inside = "nsenter -m -t $(systemctl show -P MainPID {}) ".format
    app = n[3].run("systemctl show -P MainPID app")
    for i, way in enumerate(("systemctl restart tallyfs@shared",
                             "systemctl stop tallyfs@shared; systemctl start tallyfs@shared",
                             KILL)):
        # After each run of its service, systemd renews the watch. The page names that race.
        n[3].until("[ $(systemctl show -P SubState copy.path) = waiting ]")
        n[3].run(way)
        n[3].run(inside("app") + "cat /mnt/hello /etc/shared/hello")
        n[3].fails(inside("app") + "touch /etc/shared/hello", "Read-only file system")
        n[3].until(f"echo {i} >/etc/shared/app.conf; grep -x {i} /run/copy")
    n[3].prints("systemctl show -P MainPID app", app)
    n[3].run("systemctl disable --now copy.path; systemctl stop app; rm /etc/shared/app.conf")


def a_dead_mount_of_another_type_stays():
    service = ("/usr" if args.tree else "/run/tallyfs") + "/libexec/tallyfs/service"
    n[2].run("mkdir /run/other; mount -i -t fuse.other "
             "-o fd=3,rootmode=40000,user_id=0,group_id=0 other /run/other 3<>/dev/fuse")
    n[2].run(f"MOUNTPOINT=/run/other {service} stopped")
    n[2].fails("stat -f /run/other", "not connected")


def monitoring():
    n[1].until(take("Monitoring", 0)[1] + "grep -x 'health: ok' /etc/shared/@status")
    assert follow("Prometheus and Grafana") == "ok"
    for i in n:
        n[1].until(f"curl -fsS http://10.0.0.{i}:7702/readyz")
        assert f'tallyfs_info{{name="n{i}"' in n[1].run(f"curl -fsS http://10.0.0.{i}:7702/metrics")


def mail_from_a_timer():
    """Only real systemd can show this. A script stands in for mail(1)."""
    if not args.tree:
        return
    for name, text in re.findall(r"^# (/etc/\S+)\n(.*?\n)(?=\n|```)",
                                 section("monitor", "Mail from a timer"), re.M | re.S):
        n[2].file(name).write_text(text)
    n[2].file("/usr/local/bin/mail").write_text('#!/bin/sh\n{ echo "$@"; cat; } >>/run/mail\n')
    n[2].run("chmod +x /usr/local/bin/mail; systemctl enable --now tallyfs-check.timer")
    n[2].run("systemctl show -P NextElapseUSecRealtime tallyfs-check.timer | grep ':00:00'")
    n[2].run("systemctl disable --now tallyfs-check.timer")
    n[2].until("tallyctl status; tallyctl doctor")
    n[2].run(": >/run/mail; systemctl start tallyfs-check")
    n[2].prints("cat /run/mail", "")
    n[3].run("systemctl stop tallyfs@shared")
    n[2].until("! tallyctl status")
    mail = n[2].run("systemctl start tallyfs-check; cat /run/mail")
    for words in "-s n2: tallyctl status root\n", "-s n2: tallyctl doctor root\n", "n3":
        assert words in mail, mail
    n[3].run("systemctl start tallyfs@shared")
    share(1, 2, 3)


def the_longest_path_of_a_copy():
    """Only real systemd can show this."""
    if not args.tree:
        return
    longest = "/srv/" + "x" * 223
    n[2].prints(f"systemd-escape --path {longest} | wc -L", "227")
    n[2].run(f"echo one | tee {longest} >{longest}x; tallyctl adopt {longest} --name longest")
    n[2].fails(f"tallyctl adopt {longest}x --name longer", "too long for systemd")
    n[1].run("echo two >/etc/shared/longest")
    n[2].until(f"grep -x two {longest}")
    n[2].run(f"tallyctl unadopt {longest}; rm /etc/shared/longest")


def a_runaway_writer():
    """Only real systemd can show this."""
    if not args.tree:
        return
    n[2].run("systemd-run --unit runaway sh -c 'while :; do date +%N >/etc/shared/runaway; done'")
    n[1].until("tallyctl log --since 1m | grep 'n2 .*root .*runaway'")
    n[2].run("systemctl freeze runaway")
    n[2].prints("systemctl show -P FreezerState runaway", "frozen")
    share(1, 2, 3)
    n[2].run("systemctl thaw runaway; systemctl stop runaway; rm /etc/shared/runaway")


def change_the_key():
    old = n[1].run("cat " + KEY)
    follow("Change the key", 0)
    for step in 1, 2, 3:
        follow("Change the key", step)
        for i in n:
            n[i].until(f"[ $(journalctl -t tallyfs | grep -c 'reloaded') = {step} ]")
        share(1, 2, 3)
    for i in n:
        assert old not in n[i].run("cat " + KEY)
        assert status(i, "frames_forged") == "frames_forged: 0"


def grow():
    boot(4)
    follow("Add a member by hand")
    voters(*n)
    share(*n)


def upgrade():
    """n4 writes all the time."""
    daemons = {i: n[i].run("cat /var/lib/tallyfs/lock") for i in (1, 2, 3)}
    n[4].run("(i=0; while [ ! -e /run/enough ]; do "
             "i=$((i + 1)); echo $i >>/etc/shared/count || :; sleep 0.1; "
             "done; echo $i >/run/count) &")
    n[4].until("[ -s /etc/shared/count ]")
    follow("Upgrading", 0)
    n[4].until("touch /run/enough; [ -s /run/count ]")
    for i, old in daemons.items():
        assert n[i].run("cat /var/lib/tallyfs/lock") != old
        n[i].prints("cat /etc/shared/count", n[4].run("seq $(cat /run/count)"))


def back_up():
    there = "cd /var/backups/tallyfs/shared; "
    n[1].run("mkdir -p /var/backups/tallyfs/shared; " + there
             + "touch $(seq -f shared-2001-01-%gT030000Z.snap 10 25)")
    foreign = ["0-mine.snap", "shared-2-2001-01-01T030000Z.snap",
               "shared-2-2001-01-02T030000Z.snap.tmp"]
    n[1].run(there + "touch shared-2001-01-26T030000Z.snap.tmp " + " ".join(foreign))
    follow("Backup")
    follow("Test a backup")
    follow("Nightly backups")
    kept = n[1].run(there + "ls").split()
    assert kept[:-1] == foreign + [f"shared-2001-01-{day}T030000Z.snap"
                                   for day in range(13, 26)], kept
    n[1].prints(there + f"tallyctl snapshot status {kept[-1]} >/dev/null; stat -c %a {kept[-1]}",
                "600")
    if args.tree:
        n[1].run("systemctl show -P NextElapseUSecRealtime tallyfs-backup@shared.timer | "
                 "grep ' 03:'")
    # A snapshot that fails deletes nothing.
    n[1].run("printf 'KEEP=1\nDATA=/missing\n' >>/etc/tallyfs/shared.conf")
    n[1].fails("systemctl start tallyfs-backup@shared", "failed")
    n[1].run("sed -i '/^KEEP/,$d' /etc/tallyfs/shared.conf")
    if args.tree:
        n[1].run("{ tallyctl doctor || :; } | grep '^fault.*the last backup has failed'")
        # A reboot clears the unit's result too.
        n[1].run("systemctl reset-failed tallyfs-backup@shared")
        n[1].until("{ tallyctl doctor || :; } | grep '^fault.*the last backup has failed'")
        # A drop-in names a directory that can't be read, after another variable.
        n[1].run("""cd /etc/systemd/system; mkdir tallyfs-backup@.service.d
                    printf '%s\\n' [Service] Environment= \\
                        'Environment=KEEP=3 "SNAPSHOTS=/dev/null/a b"' \\
                        >tallyfs-backup@.service.d/elsewhere.conf
                    systemctl daemon-reload
                    { tallyctl doctor || :; } | grep '^fault.*cannot list .*/dev/null/a b:'
                    rm -r tallyfs-backup@.service.d; systemctl daemon-reload""")
    n[1].prints(there + "ls", "\n".join(kept))


def delete_history():
    n[1].run("""cd /etc/shared; echo password >oops; echo x >oops
                mkdir -p web; echo password >web/env; echo x >web/env""")
    follow("Erase a secret")
    n[2].prints("cat /etc/shared/web/env@/*", "x")
    n[2].prints("cat /etc/shared/oops@-1", "password")
    n[1].run("rm /etc/shared/web/env")
    follow("Delete all history")
    n[2].prints("cat /etc/shared/oops@/*", "x")
    share(1, 2, 3)


def restore():
    n[1].run("rm /etc/shared/hello")
    follow("Restore a backup")
    voters(1, 2, 3)
    share(1, 2, 3)


def restore_by_hand():
    follow("Backup")
    n[1].run("rm /etc/shared/hello")
    old_key = n[1].run(f"cat {KEY}")
    follow("Manual restore")
    assert n[1].run(f"cat {KEY}") != old_key
    voters(1, 2, 3)
    share(1, 2, 3)


def wipe(number):
    n[number].run("systemctl stop tallyfs-keeper@shared; rm -r /var/lib/tallyfs")


def lost_disk():
    old = status(2, "id")
    wipe(2)
    n[2].fails("touch /etc/shared/below-the-guard", "Operation not permitted")
    follow("A lost disk", 0)
    share(1, 2, 3)
    voters(1, 2, 3)
    assert status(2, "id") != old


def a_data_disk_that_was_not_mounted():
    """A bind mount stands in for n2's disk."""
    stop, data = "systemctl stop tallyfs-keeper@shared; ", "/var/lib/tallyfs"
    mount = f"mount --bind /var/lib/disk {data}; "
    # The stand-in for systemctl leaves this socket behind if the node was never ready.
    halt = stop + "rm -f /run/tallyfs@shared.notify; "
    old = status(2, "id")
    n[2].run(f"{stop} mv {data} /var/lib/disk; mkdir -m 700 {data}; chattr +i {data}")
    n[2].fails(f"tallyfs {data} -o nomount", "not permitted")
    n[2].run(f"chattr -i {data}")

    # While the others are down, nobody admits the empty node.
    for i in 1, 3:
        n[i].run("systemctl stop tallyfs@shared")
    n[2].run("systemctl start --no-block tallyfs@shared")
    n[2].until(f"[ -S {data}/ctl ]")
    n[2].run(halt + mount)
    for i in n:
        n[i].run("systemctl start --no-block tallyfs@shared")
    n[2].until(MOUNTED)
    voters(1, 2, 3)
    share(1, 2, 3)
    assert status(2, "id") == old

    # Once the leader has admitted it, the data on the disk is obsolete.
    n[2].run(f"{stop} umount {data}; rm -r {data}; systemctl start tallyfs@shared")
    voters(1, 2, 3)
    assert status(2, "id") != old
    n[2].run(f"{stop} {mount} systemctl start --no-block tallyfs@shared")
    # The node may learn of its removal first, or of its later start, which makes it rejoin.
    n[2].until("journalctl -t tallyfs | grep -E 'removed from the cluster|went back to older data'")
    n[2].run(f"{halt} umount {data}; rm -r {data}")
    follow("A lost disk", 0)
    voters(1, 2, 3)
    share(1, 2, 3)


def lost_disk_of_the_first_machine():
    wipe(1)
    follow("A lost disk", 1, 2)
    voters(1, 2, 3)
    share(1, 2, 3)


def lose_the_majority():
    wipe(2)
    wipe(3)
    n[1].until("grep 'health: no leader' /etc/shared/@status")
    follow("Move the data aside")
    token = follow("Lost majority: no quorum", 0).split()[-1]
    share(1)
    return token


def lost_majority():
    follow("Lost majority: no quorum", 1, token=lose_the_majority())
    voters(1, 2, 3)
    share(1, 2, 3)


def lost_majority_by_hand():
    lose_the_majority()
    follow("Manual restore", 2, 3)
    voters(1, 2, 3)
    share(1, 2, 3)


def addresses(*expected):
    for i in n:
        n[i].until("""[ "$(tallyctl member list | cut -d' ' -f3 | sort | xargs)" """
                   f"""= '{" ".join(expected)}' ]""")


def change_addresses():
    boot(1, 2, 3)
    follow("Your first cluster", 1, 2, 3)
    n[1].run("echo n1 n2 n3 >/etc/shared/hello")
    old = status(2, "id")
    follow("Change an address")
    addresses("10.0.0.12:7701", "10.0.0.1:7701", "10.0.0.3:7701")
    n[2].until("tallyctl status --health")
    share(1, 2, 3)
    follow("All addresses at once")
    for i in n:
        n[i].run("systemctl start tallyfs@shared")
    addresses("10.1.0.1:7701", "10.1.0.2:7701", "10.1.0.3:7701")
    share(1, 2, 3)
    assert status(2, "id") == old
    power_off(*n)


def mount_from_fstab():
    follow("Mount from fstab")
    share(1, 2, 3)
    n[3].run("mount -a; mount -o remount,ro /etc/shared")
    n[3].fails("touch /etc/shared/f", "Read-only file system")
    n[3].fails("mount -t tallyfs -o nonsense /run/data /run", "unknown option 'nonsense'")
    n[3].run("mkdir /run/fake; mount --fake -t tallyfs /run/data /run/fake; [ ! -e /run/data ]")


def replace_a_machine():
    power_off(3)
    boot(4)
    follow("Replace a machine")
    voters(1, 2, 4)
    share(1, 2, 4)


def replace_a_machine_by_hand():
    power_off(4)
    n[1].run("tallyctl member remove n4")
    grow()
    power_off(*n)


def purge_spares_shared_files():
    packaging = HERE.parents[1] / "cmd/packaging"
    hooks = (packaging / "system/hooks.sh").read_text()
    purge = "set -- purge\n" + (packaging / "debian/postrm").read_text().replace("#HOOKS#", hooks)
    n[4].run(f"touch /etc/shared/app.conf; rm {KEY}; " + purge + "[ ! -e /etc/tallyfs ]")
    for way in "ln -s", "rm /etc/tallyfs; mkdir /etc/tallyfs; mount --bind":
        n[4].run(f"{way} /etc/shared /etc/tallyfs; {purge}[ -e /etc/shared/app.conf ]")


def uninstall():
    if not args.tree:
        # The stand-in for apt-get does nothing.
        hooks = (HERE.parents[1] / "cmd/packaging/system/hooks.sh").read_text()
        n[1].run(hooks + "systemctl stop tallyfs-keeper@shared; release_mount_points")
    follow("Uninstall")
    if args.tree:
        n[1].run("! grep ^tally /proc/[0-9]*/comm 2>/dev/null | grep .")
        found = ("find / -xdev \\( -name '*tallyfs*' -o -name '*tallyctl*' \\) -prune "
                 "! -name '*.deb' ! -name 'tallyfs.old.*' -print | sort | xargs")
        n[1].prints(found, "/var/backups/tallyfs /var/backups/tallyfs.snap /var/lib/tallyfs")
    n[1].run("[ -s /var/lib/tallyfs/node ]; [ ! -e /etc/shared ]")
    power_off(*n)


def a_witness_by_hand():
    boot(1, 2, 3)
    follow("By hand", 0, 1)
    n[3].run("sed -i '/^MOUNTPOINT=/d; s/^OPTIONS=/&nomount,/' /etc/tallyfs/shared.conf")
    follow("By hand", 2)
    voters(1, 2, 3)
    n[1].run("systemctl start tallyfs@shared")
    n[2].run("systemctl start tallyfs@shared; echo n1 n2 n3 >/etc/shared/hello")
    n[3].run("! grep ' /etc/shared ' /proc/mounts")
    power_off(2)
    n[1].until("tallyctl status --health")
    share(1)


def not_ready_without_a_majority():
    n[3].run("systemctl stop tallyfs@shared")
    n[1].run("systemctl stop tallyfs-keeper@shared; systemctl start --no-block tallyfs@shared")
    n[1].until(f"{MOUNTED}; grep 'no leader' /etc/shared/@status; "
               "systemctl status tallyfs@shared | grep -i 'status.*no leader'")
    n[1].run("systemctl status tallyfs@shared | grep activating")
    n[3].run("systemctl start tallyfs@shared")
    n[1].run("systemctl start tallyfs@shared")
    share(1)
    power_off(*n)


def a_node_alone_with_damaged_data():
    boot(1)
    n[1].run("""mkdir /etc/tallyfs /etc/shared
                printf 'DATA=/var/lib/tallyfs\nMOUNTPOINT=/etc/shared\nOPTIONS=\n' """
             """>/etc/tallyfs/shared.conf
                systemctl start tallyfs@shared; systemctl reload tallyfs@shared
                echo to-be-damaged >/etc/shared/victim; echo n1 n2 n3 >/etc/shared/hello; """
             "systemctl stop tallyfs-keeper@shared")
    store = n[1].file("/var/lib/tallyfs/store/data.mdb")
    store.write_bytes(store.read_bytes().replace(b"to-be-damaged", b"it-is-damaged"))
    n[1].fails("tallyfs /var/lib/tallyfs /etc/shared", "recover")
    follow("Damaged data")
    share(1)


def from_one_node_to_a_cluster():
    follow("From one node to a cluster")
    grow()
    power_off(*n)


def plant_a_bug_in_apply(library):
    """The bug stays in the daemons and in tallyctl. Each machine crashes in another way."""
    for i, how in enumerate(("abort", "stack", "trap"), 1):
        shutil.copy(library, n[i].file("/run/poison.so"))
        unhandled = "handle_abort=0:handle_segv=0:handle_sigill=0"
        settings = ("LD_PRELOAD=/run/poison.so", f"POISON={how}",
                    f"TSAN_OPTIONS={os.getenv('TSAN_OPTIONS', '')}:{unhandled}",
                    f"ASAN_OPTIONS={os.getenv('ASAN_OPTIONS', '')}:{unhandled}"
                    ":verify_asan_link_order=0")
        n[i].prelude += f"ulimit -c 0; export {' '.join(settings)}\n"
        n[i].run("systemctl restart tallyfs@shared")


def crash_a_majority_twice():
    """Returns the index that they name. The loop restarts the daemons, as systemd would. Once two
    members know that the entry is committed, they crash before they can tell the third."""
    n[1].run(f"{MOUNTED}; tallyctl move-leader n1")
    n[1].run("mkdir /etc/shared/poison >/dev/null 2>&1 &")
    line = r"log entry at index (\d+); .* tallyctl help poison-entry"
    end = time.monotonic() + LIMIT_S
    while True:
        named = [re.findall(line, machine.run("journalctl")) for machine in n.values()]
        if named[0] and sum(len(indexes) >= 2 for indexes in named) >= 2:
            break
        assert time.monotonic() < end, named
        for machine in n.values():
            machine.run("[ -L /run/tallyfs@shared.pid ] || { rm -f /run/tallyfs@shared.notify; "
                        "systemctl start --no-block tallyfs@shared; }")
        time.sleep(0.1)
    index, = {*sum(named, [])}
    return index


def a_failed_recovery_changes_nothing(index):
    fresh = "cd /run; rm -rf d; cp -a /var/lib/tallyfs d; "
    same = "diff -r -x 'recover*' -x ctl /var/lib/tallyfs /run/d"
    for option, words in (("", f"at index {index}; "), ("--before 1", "has already applied"),
                          ("--before 99999", " d: --before 99999: the log ends")):
        n[1].fails(f"{fresh} tallyctl recover d {option}", words)
        n[1].run(same)
    n[1].fails("cd /run; mkdir small; mount -t tmpfs -o size=$(($(du -sk d | cut -f1) + 999))k "
               "tmpfs small; cp -a d small; tallyctl recover small/d", "free space")
    n[1].run("diff -r -x ctl /run/d /run/small/d; umount /run/small")
    # After a kill at any rename, the data is either the old one, or starts as the new cluster.
    outcomes = []
    while status := n[1].attempt(f"{fresh} GOOD_RENAMES={len(outcomes)} "
                                 f"tallyctl recover d --before {index}")[0]:
        assert status == 137, status
        outcomes.append(n[1].attempt(same)[0] == 0)
        if outcomes[-1]:
            n[1].run(f"tallyctl recover /run/d --before {index}")
        n[1].run(f"""tallyfs /run/d -o nomount,secret={KEY}
                    [ ! -e /run/d/recovery -a ! -e /run/d/recovered ]
                    tallyctl --endpoints /run/d get save30 | grep -x 30
                    read pid rest </run/d/lock; kill $pid; flock /run/d/lock true""")
    assert outcomes[0] and not outcomes[-1], outcomes


def a_poison_entry():
    if args.tree or b"libc.so.6" not in subprocess.run(["ldd", args.build / "tallyfs"],
                                                       capture_output=True).stdout:
        print("skipped: no bug can be planted in packaged or static programs")
        left_out.difference_update((POISON, i) for i in range(len(BLOCKS[POISON])))
        return
    boot(1, 2, 3)
    follow("Your first cluster", 1, 2, 3)
    n[1].run("echo n1 n2 n3 >/etc/shared/hello")
    plant_a_bug_in_apply(args.build / "tests/cluster/poison.so")
    for i in n:
        n[i].run(f"{MOUNTED}; for i in $(seq {i} 3 30); do echo $i >/etc/shared/save$i; done")
    index = crash_a_majority_twice()
    assert f"at index {index}; " in follow(POISON, 0)
    follow("Move the data aside")
    n[1].run("systemctl stop tallyfs-keeper@shared")
    for machine in n.values():
        machine.run("rm -f /run/tallyfs@shared.notify")
    a_failed_recovery_changes_nothing(index)
    out = follow(POISON, 1, index=index)
    assert out.startswith(f"tallyctl: dropping entry {index}, by uid 0 on n1: poison\n"), out
    follow(POISON, 2, 3)
    voters(1, 2, 3)
    share(1, 2, 3)
    for machine in n.values():
        machine.prints("cd /etc/shared; [ ! -e poison ]; cat $(seq -f save%g 30)",
                       "\n".join(map(str, range(1, 31))))
    power_off(*n)


isolate(args.work)
if not args.tree:
    install(args.work, args.build)
try:
    for step in (the_readme, tutorial, check_the_units, start_and_stop_and_logs, unmount_by_hand,
                 find_a_fault, guard_the_mount_point, kill_below_a_process_in_the_mount,
                 a_vpn_stops_after_the_node, services_follow_the_mount,
                 a_dead_mount_of_another_type_stays, mail_from_a_timer,
                 the_longest_path_of_a_copy, a_runaway_writer, monitoring, change_the_key,
                 lost_disk, a_data_disk_that_was_not_mounted, lost_disk_of_the_first_machine,
                 delete_history, back_up, restore, lost_majority, replace_a_machine,
                 purge_spares_shared_files, uninstall,
                 set_up_with_a_witness_and_leave, a_fleet, change_the_key_of_mirrors, databases,
                 change_addresses, set_up_by_hand, restore_by_hand, lost_majority_by_hand, grow,
                 upgrade, mount_from_fstab, replace_a_machine_by_hand, a_witness_by_hand,
                 not_ready_without_a_majority, a_node_alone_with_damaged_data,
                 from_one_node_to_a_cluster, two_machines, a_poison_entry):
        began = time.monotonic()
        step()
        print(f"passed in {time.monotonic() - began:4.1f} s: {step.__name__.replace('_', ' ')}",
              flush=True)
finally:
    for machine in n.values():
        print(f"--- the log of {machine.name}", machine.attempt("journalctl | tail -n 20")[1],
              sep="\n")
assert not left_out, f"no test runs these blocks: {left_out}"
print(f"all {sum(map(len, BLOCKS.values()))} blocks of the manual have run")
