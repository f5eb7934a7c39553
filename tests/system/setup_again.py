"""setup_again.py WORK --build BUILD: tests --foreground, and a repeated init or join.

A container is process 1 of namespaces inside a machine, with a new /etc and host name each time.
"""
import json
import sys
import time
from pathlib import Path

from machines import Machine, install, isolate

WORK, BUILD = Path(sys.argv[1]), Path(sys.argv[3])
PRELUDE = r"""
tallyctl() { command tallyctl --timeout 10s "$@"; }
start() {
    rm -f /run/status; : >/run/log; touch /run/hosts
    { unshare --pid --fork --mount-proc --uts --propagation unchanged sh -ec '
          mount --make-private /etc; mount -t tmpfs -o mode=755 tmpfs /etc
          ln -s /run/hosts /etc/hosts; echo "hosts: files" >/etc/nsswitch.conf
          hostname "box$(date +%N)"; exec env "$@"' - "$@" >/run/log 2>&1 &&
      echo 0 >/run/status || echo $? >/run/status; } >/dev/null 2>&1 &
}
first() { pgrep -P "$(pgrep -xo unshare)"; }
stop() { kill -"$1" "$(first)"; until [ -s /run/status ]; do sleep 0.02; done; cat /run/status; }
move() { ip address flush dev eth0; ip address add "$1/24" dev eth0; }
"""
MOUNT = "/run/box/m"
JOIN = f"tallyctl join {MOUNT} --foreground"
n = {}


def boot(number):
    n[number] = Machine(number, PRELUDE, WORK, None, None)


def logs(number, words):
    n[number].until(f"cat /run/log; grep -q '{words}' /run/log || [ -s /run/status ]")
    n[number].run(f"cat /run/log; grep -q '{words}' /run/log")


def ends(number, status, words):
    n[number].until("cat /run/log; [ -s /run/status ]")
    n[number].prints(f"grep -q '{words}' /run/log || cat /run/log; cat /run/status", status)


def members(number=1):
    return n[number].run("tallyctl member list | cut -d' ' -f2-4 | sort | xargs")


def answer(number, command):
    return json.loads(n[number].run(f"{command} --json 2>/run/said || cat /run/said"))


def volumes_serve_as_data_and_mount_point():
    for i in 1, 2, 3, 4:
        boot(i)
        n[i].run(f"""mkdir -p /var/lib/tallyfs /run/box; chmod 755 /run /var/lib
                     mount -t tmpfs -o mode=777 tmpfs /var/lib/tallyfs
                     mkdir /var/lib/tallyfs/lost+found
                     mount -t tmpfs -o mode=755 tmpfs /run/box; mount --make-shared /run/box
                     mkdir {MOUNT}; mount -t tmpfs tmpfs {MOUNT}""")
    n[1].run(f"start tallyctl init {MOUNT} --foreground -o nonsense")
    ends(1, "1", "unknown option")
    n[1].run(f"start TALLYCTL_NAME=other TALLYCTL_OPTIONS=retain=1d,election=1s "
             f"tallyctl init {MOUNT} --foreground --name n1 -o retain=2d")
    logs(1, "n1 is a new cluster")
    n[1].prints(f"echo one >{MOUNT}/f; cut -d' ' -f1 /var/lib/tallyfs/lock; tallyctl token list | "
                "sed 1d; grep -o 'retain=2d\\|election=1s' /var/lib/tallyfs/config/m.conf",
                "1\nelection=1s\nretain=2d")
    n[1].fails(f"tallyfs /run/other {MOUNT}", "is already a mount point")
    n[1].fails(f"tallyctl init {MOUNT} -o retain=3d", "runs in the foreground")


def containers_join_and_show_no_token():
    token = n[1].run("tallyctl token").split()[-1]
    n[2].run(f"start TALLYCTL_TOKEN={token} TALLYCTL_NAME=n2 {JOIN}")
    n[3].run(f"echo tallyctl join {token} >/run/token; start TALLYCTL_TOKEN_FILE=/run/token "
             "tallyctl join --foreground --witness --name n3")
    for i in 2, 3:
        logs(i, "has joined")
        n[i].until('! pgrep -x tallyctl')
    n[2].prints(f"cat {MOUNT}/f; cd /proc/$(first); grep -c {token} environ cmdline /run/log || :",
                "one\nenviron:0\ncmdline:0\n/run/log:0")
    assert members() == "n1 10.0.0.1:7701 voter n2 10.0.0.2:7701 voter n3 10.0.0.3:7701 voter"


def a_killed_container_comes_back_at_a_new_address():
    n[2].run(f"stop KILL; move 10.0.0.22; start {JOIN}")
    logs(2, "n2 is already a member")
    n[2].prints(f"echo two >{MOUNT}/f; grep -c ' {MOUNT} fuse' /proc/mounts", "1")
    assert "n2 10.0.0.22:7701 voter" in members(), members()


def nodes_restart_without_a_majority():
    for i in 1, 2, 3:
        n[i].prints("stop TERM", "0")
    n[3].run("move 10.0.0.33; start tallyctl --timeout 1s join --foreground")
    logs(3, "move from 10.0.0.3:7701 to 10.0.0.33:7701 yet")
    n[1].run(f"start TALLYCTL_TOKEN=expired {JOIN} -o consistency=serial")
    n[1].until(f"grep two {MOUNT}/f")
    n[2].run(f"start {JOIN}")
    logs(3, "n3 is already a member")
    assert "n3 10.0.0.33:7701 voter" in members(), members()


def a_container_waits_for_its_name():
    n[2].prints(f"stop TERM; start {JOIN} --address two.test", "0")
    logs(2, "resolves")
    n[2].prints(f"stop TERM; start {JOIN} --address two.test", "1")
    logs(2, "resolves")
    for i in 1, 3, 4, 2:
        n[i].run("echo 10.0.0.22 two.test >/run/hosts")
    logs(2, "n2 is already a member")
    assert "n2 two.test:7701 voter" in members(), members()
    n[2].run(f"stop TERM; : >/run/hosts; start {JOIN}")
    logs(2, "resolves")
    n[2].run("echo 10.0.0.22 two.test >/run/hosts")
    logs(2, "n2 is already a member")


def a_wiped_founder_only_joins():
    n[1].run(f"stop KILL; rm -r /var/lib/tallyfs/*; start {JOIN}")
    ends(1, "2", "give a token")
    token = n[2].run("tallyctl token").split()[-1]
    n[1].run(f"move 10.0.0.11; start TALLYCTL_TOKEN={token} {JOIN} --name n1 --replace n1")
    logs(1, "has joined")
    n[1].prints(f"cat {MOUNT}/f", "two")


def a_killed_set_up_is_completed_by_the_next_start():
    token = n[1].run("tallyctl token").split()[-1]
    start = f"start TALLYCTL_TOKEN={token} {JOIN} --name n4"
    for file in "config/m.conf", "node":
        n[4].run(f"{start}; until [ -e /var/lib/tallyfs/{file} ]; do :; done; stop KILL")
    n[4].run(start)
    n[4].until("cat /run/log; tallyctl member list | grep 'n4 .* voter'")
    n[4].until(f"grep two {MOUNT}/f")
    n[4].until("! pgrep -x tallyctl")
    n[4].prints("stop TERM; rm -r /var/lib/tallyfs/*", "0")
    n[1].run("tallyctl member remove n4")


def a_mirror_keeps_its_name_and_can_be_wiped():
    token = n[1].run("tallyctl token --mirror web").split()[-1]
    n[4].run(f"start TALLYCTL_TOKEN={token} {JOIN}")
    logs(4, "is a mirror with the label web")
    name = n[4].run("grep -o 'box[0-9]* is a mirror' /run/log").split()[0]
    n[4].run(f"stop KILL; start {JOIN}")
    logs(4, f"{name} is already a mirror")
    n[4].run(f"stop KILL; rm -r /var/lib/tallyfs/*; start TALLYCTL_TOKEN={token} {JOIN} "
             f"--name {name}")
    logs(4, f"{name} is a mirror with")
    n[4].prints(f"cat {MOUNT}/f", "two")
    n[1].run("tallyctl backup /run/tallyfs/saved")
    for i in 1, 2, 3:
        n[i].power_off()


def a_backup_is_restored_into_a_volume_once():
    init = f"start tallyctl init {MOUNT} --foreground --from /run/tallyfs/saved"
    n[4].run(f"stop TERM; rm -r /var/lib/tallyfs/*; {init}")
    logs(4, "is a new cluster")
    n[4].prints(f"cat {MOUNT}/f; echo three >{MOUNT}/f; stop TERM; move 10.0.0.44; {init}",
                "two\n0")
    logs(4, "its node has been restarted")
    n[4].prints(f"cat {MOUNT}/f", "three")
    assert "10.0.0.44:7701" in members(4), members(4)
    n[4].prints("stop TERM; start tallyfs --keeper /var/lib/tallyfs -f", "0")
    n[4].until("[ -S /var/lib/tallyfs/keeper ]")
    n[4].prints("stop TERM", "0")
    n[4].power_off()


def no_process_id_crosses_a_namespace():
    """The daemon is process 2 of its container. A bystander has that number in the keeper's."""
    for i in 1, 2:
        boot(i)
        n[i].run("mkdir -p /run/box; chmod 755 /run; mount -t tmpfs -o mode=755 tmpfs /run/box; "
                 "mount --make-shared /run/box")
    n[1].run(f"tallyctl init {MOUNT}")
    token = n[1].run("tallyctl token --mirror web").split()[-1]
    box = "unshare --pid --fork --mount-proc --propagation unchanged"
    n[2].run(f"""mkdir -m 700 /run/d
                 {box} sh -c 'sleep 1000 & tallyfs --keeper /run/d -f; kill -0 $! && kill -9 $!
                              wait $!; echo $? >/run/sleeper' >/dev/null 2>&1 &""")
    n[2].until("[ -S /run/d/keeper ]")
    n[2].run(f"""{box} sh -c 'tallyctl join {token} {MOUNT} --foreground --data /run/d \\
                              -o keep_mount=30s & wait' >/run/log 2>&1 &""")
    logs(2, "is a mirror with")
    n[2].prints("cut -d' ' -f1 /run/d/lock; pkill -f '^tallyfs --keeper'", "2")
    n[2].until("[ -s /run/sleeper ]")
    n[2].prints(f"cat /run/sleeper; ls {MOUNT}/@status", f"137\n{MOUNT}/@status")
    n[2].fails(f"{box} tallyctl --endpoints /run/d leave", "another PID namespace")
    n[2].fails("tallyfs /run/d -o nomount", "process ID " + n[2].run("pgrep -xo tallyfs") + ";")
    n[2].run("tallyctl --endpoints /run/d leave; [ ! -e /run/d/node ]")
    for i in 1, 2:
        n[i].power_off()


def leave_distinguishes_container_and_host():
    """Both nodes know their DATA as /var/lib/tallyfs."""
    for i in 1, 2:
        boot(i)
    n[1].run("tallyctl init /etc/shared")
    token = n[1].run("tallyctl token --mirror web").split()[-1]
    start = f"start TALLYCTL_TOKEN={token} sh -e /run/enter {JOIN} -o keep_mount=30s"
    n[2].run(f"""tallyctl join {token}; mkdir -p /run/box /run/d; chmod 755 /run
                 mount -t tmpfs -o mode=755 tmpfs /run/box; mount --make-shared /run/box
                 echo 'mount --make-private "$(stat -c %m /var/lib/tallyfs)"
                       mount --bind /run/d /var/lib/tallyfs; exec "$@"' >/run/enter
                 {start}""")
    logs(2, "is a mirror with")
    n[2].fails(f"tallyctl --endpoints {MOUNT} leave", "hides the data directory")
    n[2].run("tallyctl --endpoints /run/d leave; [ ! -e /run/d/config/m.key ]")
    n[2].until("[ -s /run/status ]")
    n[2].run(f"rm -r /run/d/*; {start}")
    logs(2, "is a mirror with")
    # The keeper ends with the container, so the daemon must not leave the mount to it.
    n[2].prints(f"stop TERM; ls -A {MOUNT}; ls /etc/shared/@status", "0\n/etc/shared/@status")
    for i in 1, 2:
        n[i].power_off()


def a_repeated_command_applies_or_refuses_its_arguments():
    for i in 1, 2, 3:
        boot(i)
    n[1].run("mkdir -p /run/systemd/system")
    init = "tallyctl init /etc/shared"
    first = answer(1, init)
    assert first["changed"] and first["created"], first
    assert answer(1, init) == dict(token=None, expires=None, id=None, changed=False, created=False)
    mount = "grep ' /etc/shared ' /proc/self/mountinfo | cut -d' ' -f1,3"
    n[1].run("echo one >/etc/shared/f; cd /etc/shared; sleep 1000 >/dev/null 2>&1 & "
             "echo $! >/run/user")
    before = n[1].run(mount)
    assert [answer(1, init + " -o retain=2d")["changed"] for _ in range(2)] == [True, False]
    conf = n[1].run("cat /etc/tallyfs/shared.conf")
    for arguments, words in (("-o nonsense", "unknown option"), ("--name x", "the name n1"),
                             ("-o metrics=10.0.0.1:7701", "earlier options"),
                             ("-o metrics=10.9.9.9:1", "does not have"),
                             ("-o listen=10.9.9.9", "does not have"),
                             ("--data /run/d", "the data directory"),
                             ("--address 10.9.9.9", "does not have")):
        n[1].fails(f"{init} {arguments}", words)
        n[1].prints("cat /etc/tallyfs/shared.conf /proc/$(cat /run/user)/cwd/f", conf + "\none")
    n[1].prints(mount, before)
    n[1].run("grep -a 'keep_mount=30s,.*retain=2d' "
             "/proc/$(cut -d' ' -f1 /var/lib/tallyfs/lock)/cmdline")

    join = f"tallyctl join {first['token']}"
    assert [answer(2, join)["changed"] for _ in range(2)] == [True, False]
    n[2].fails(join + " --witness", "the mount point /etc/shared")
    n[2].fails(join + " /run/elsewhere", "the mount point /etc/shared")
    # The majority of two needs the member that moves.
    assert answer(2, join + " --address 10.0.0.2:7000 -o consistency=serial")["changed"]
    n[2].run("grep 'consistency: serial' /etc/shared/@status; echo two >/etc/shared/f")
    assert "n2 10.0.0.2:7000 voter" in members(), members()
    # The move stays although the option fails, so the next run must correct cluster=.
    n[2].fails(join + " --address 10.0.0.2:7001 -o metrics=10.0.0.2:7800", "earlier options")
    n[2].run(join + " --address 10.0.0.2:7001; grep n2=10.0.0.2:7001 /etc/tallyfs/shared.conf")

    join = n[1].run("tallyctl token --mirror web")
    runs = "", "", " -o timeout=9s", " -o timeout=9s"
    assert [answer(3, join + options)["changed"] for options in runs] == [True, False, True, False]
    n[3].fails(join + " --timeout 1s -o mirror=10.0.0.1:1", "earlier options")
    n[1].run("echo three >/etc/shared/f")
    n[3].until("grep three /etc/shared/f")
    # An address that is already configured may be late when the command is repeated at boot.
    for change in "add", "delete":
        n[3].run(f"ip address {change} 10.9.9.9/32 dev eth0; {join} -o metrics=10.9.9.9:7702")


isolate(WORK)
install(WORK, BUILD)
for step in (volumes_serve_as_data_and_mount_point, containers_join_and_show_no_token,
             a_killed_container_comes_back_at_a_new_address, nodes_restart_without_a_majority,
             a_container_waits_for_its_name, a_wiped_founder_only_joins,
             a_killed_set_up_is_completed_by_the_next_start,
             a_mirror_keeps_its_name_and_can_be_wiped, a_backup_is_restored_into_a_volume_once,
             no_process_id_crosses_a_namespace, leave_distinguishes_container_and_host,
             a_repeated_command_applies_or_refuses_its_arguments):
    began = time.monotonic()
    step()
    print(f"passed in {time.monotonic() - began:4.1f} s: {step.__name__.replace('_', ' ')}",
          flush=True)
