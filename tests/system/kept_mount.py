"""Tests the mount that outlives its daemon, under the real systemd and dpkg.

Three members run nginx in a sandbox, which serves a file from the mount.
See tests/system/README.md.
"""
import contextlib
import http.client
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from machines import HERE, Machine, isolate, shell

WORK, TREE, CGROUP = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
NODE, KEEPER = "tallyfs@shared", "tallyfs-keeper@shared"
PAGE = b"0123456789abcde\n" * 4096
PAUSE_S = 0.02  # Each client waits so long between two requests.
AFTER_THE_NODE = f"[Unit]\nWants={NODE}.service\nAfter={NODE}.service\n"
FILES = {
    "/etc/systemd/system/nginx.service.d/sandbox.conf": AFTER_THE_NODE + """
        StartLimitIntervalSec=0
        [Service]
        ProtectSystem=strict
        ReadWritePaths=/run /var/log/nginx /var/lib/nginx
        PrivateTmp=yes
        ProtectHome=yes
        NoNewPrivileges=yes
        BindReadOnlyPaths=/etc/shared/www:/srv/bound\n""",
    "/etc/nginx/conf.d/site.conf": """server {
        listen 8080;
        location /www/ { root /etc/shared; }
        location /bound/ { root /srv; }\n}\n""",
    "/etc/systemd/system/full.service": AFTER_THE_NODE + """[Service]
        Type=exec
        ProtectSystem=full
        ExecStart=sleep infinity\n"""}
n = {}  # the machines that run, by their numbers


class Client(threading.Thread):
    """Requests one file from one nginx again and again, and never repeats a failed request."""

    def __init__(self, number, path):
        super().__init__(daemon=True)
        self.host, self.path = f"10.0.0.{number}", path
        self.enough, self.waits, self.failures = threading.Event(), [], []
        self.start()

    def run(self):
        while not self.enough.wait(PAUSE_S):
            began = time.monotonic()
            try:
                with contextlib.closing(http.client.HTTPConnection(self.host, 8080, 60)) as server:
                    server.request("GET", self.path)
                    answer = server.getresponse()
                    if (answer.status, answer.read()) != (200, PAGE):
                        self.failures.append(answer.status)
            except (OSError, http.client.HTTPException) as error:
                self.failures.append(error)
            self.waits.append(time.monotonic() - began)


@contextlib.contextmanager
def no_request_fails():
    """Also checks that nginx and the keepers are the same processes afterwards."""
    def processes():
        return [machine.run(f"systemctl show -P MainPID nginx {KEEPER}") for machine in n.values()]

    def each_client_gets_answers():
        goals, end = [len(client.waits) + 10 for client in clients], time.monotonic() + 90
        while any(len(client.waits) < goal for client, goal in zip(clients, goals)):
            assert time.monotonic() < end, "a client gets no answers"
            time.sleep(PAUSE_S)

    before = processes()
    clients = [Client(i, path) for i in n for path in ("/www/page", "/bound/page")]
    try:
        each_client_gets_answers()
        yield
        each_client_gets_answers()
    finally:
        for client in clients:
            client.enough.set()
            client.join()
    waits = [wait for client in clients for wait in client.waits]
    failures = [(client.host, client.path, why) for client in clients for why in client.failures]
    print(f"{len(waits)} requests, {len(failures)} failed, the longest took {max(waits):.2f} s")
    assert not failures, failures[:10]
    assert processes() == before


def pid(unit):
    return f"$(systemctl show -P MainPID {unit})"


def inside(unit):
    return f"nsenter -m -t {pid(unit)} "


def crash(machine):
    old = machine.run("echo " + pid(NODE))
    machine.run("kill -9 " + old)
    machine.until(f"[ {pid(NODE)} != {old} ]; systemctl is-active {NODE}")


def nothing_is_left(machine):
    machine.until("! grep -s ^tally /proc/[0-9]*/comm | grep .")
    machine.until("! grep fuse.tallyfs /proc/mounts")
    machine.prints("systemctl list-units --failed --no-legend 'tallyfs*'", "")


def all_is_well():
    """Each nginx serves a new file, and each keeper belongs to its unit."""
    word = str(time.monotonic_ns())
    next(iter(n.values())).run(f"echo {word} >/etc/shared/www/word")
    for machine in n.values():
        machine.prints("curl -fsS 127.0.0.1:8080/www/word 127.0.0.1:8080/bound/word",
                       f"{word}\n{word}")
        machine.prints("grep -c fuse.tallyfs /proc/mounts", "1")
        machine.prints("pgrep -x tally-keeper", machine.run("echo " + pid(KEEPER)))
        machine.until("tallyctl doctor")


def set_up():
    shell("ip address add 10.0.0.254/24 dev switch")
    n.update({i: Machine(i, "", WORK, TREE, CGROUP) for i in (1, 2, 3)})
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda machine: machine.run(
            "apt-get install -y ./tallyfs_*.deb nginx procps"), n.values()))
    join = n[1].run("tallyctl init /etc/shared").splitlines()[-1]
    n[2].run(join)
    n[3].run(join)
    n[1].run("mkdir /etc/shared/www")
    n[1].file("/etc/shared/www/page").write_bytes(PAGE)
    for machine in n.values():
        for name, text in FILES.items():
            machine.file(name).parent.mkdir(exist_ok=True)
            machine.file(name).write_text(text)
        machine.run("systemctl daemon-reload; systemctl restart nginx full")


def upgrade_the_package_on_each_member():
    newer = n[1].run("dpkg-query -Wf '${Version}.1' tallyfs")
    for machine in n.values():
        machine.run(f"""dpkg-deb -R tallyfs_*.deb /run/newer
                        sed -i 's/^Version:.*/Version: {newer}/' /run/newer/DEBIAN/control
                        dpkg-deb -Znone -b /run/newer /run/newer.deb""")
    with no_request_fails():
        for machine in n.values():
            assert "1 upgraded" in machine.run("apt-get install -y /run/newer.deb")
            machine.prints(f"readlink /proc/{pid(NODE)}/exe", "/usr/bin/tallyfs (deleted)")
            machine.run(f"systemctl restart {NODE}; tallyctl status --health")
            machine.prints(f"readlink /proc/{pid(NODE)}/exe", "/usr/bin/tallyfs")
    for machine in n.values():
        machine.prints("dpkg-query -Wf '${Version}' tallyfs", newer)


def kill_each_daemon():
    with no_request_fails():
        for machine in n.values():
            crash(machine)


def ask_doctor_while_the_daemon_is_away():
    with no_request_fails():
        n[2].run(f"systemctl stop {NODE}")
        status, out = n[2].attempt("timeout 10 tallyctl doctor")
        assert status == 1 and f"`systemctl start {NODE}`" in out, out
        assert "programs that use /etc/shared wait" in out, out
        assert f"`systemctl stop {KEEPER}`" in out, out
        n[2].run(f"systemctl start {NODE}")


def sandboxes_stay_read_only():
    for machine in n.values():
        for unit in "nginx", "full":
            machine.run(inside(unit) + "cat /etc/shared/www/word")
            machine.fails(inside(unit) + "touch /etc/shared/www/word", "Read-only file system")


def vim_saves_after_a_restart_and_a_crash():
    """After the crash, vim may report an error for its swap file, which had unpublished bytes."""
    n[1].run("""apt-get install -y vim
                echo one >/etc/shared/notes; mkfifo /run/keys
                systemd-run -u vim -E TERM=dumb --working-directory /etc/shared sh -c \\
                    'exec vim --not-a-term -u NONE -N notes <>/run/keys >/run/screen'""")
    n[1].until("[ -s /etc/shared/.notes.swp ]")
    n[1].run(f"systemctl restart {NODE}; printf 'otwo\\033:w\\n' >/run/keys")
    n[2].until("grep two /etc/shared/notes")
    n[1].until("grep written /run/screen")
    n[1].fails("grep -ao 'E[0-9][0-9]*:.*' /run/screen", "")
    crash(n[1])
    n[1].run("printf 'othree\\033:wq\\n' >/run/keys")
    n[1].until("! systemctl is-active vim")
    n[2].prints("cat /etc/shared/notes; ls -A /etc/shared", "one\ntwo\nthree\nnotes\nwww")


def a_path_unit_does_not_block_systemd():
    """systemd itself looks at the path when the service has ended, and at each daemon-reload."""
    page = (HERE.parents[1] / "docs/publish.md").read_text()
    unit, = re.findall(r"^```ini\n([^`]*PathChanged=[^`]*)```", page, re.M)
    n[1].file("/etc/systemd/system/copy.path").write_text(unit)
    n[1].file("/etc/systemd/system/copy.service").write_text(
        "[Unit]\nStartLimitIntervalSec=0\n"
        "[Service]\nExecStart=cp /etc/shared/app.conf /run/copy\n")
    n[1].run("touch /etc/shared/app.conf; systemctl enable --now copy.path")
    for i, way in enumerate((f"systemctl stop {NODE}", f"kill -9 {pid(NODE)}")):
        with no_request_fails():
            n[1].run(way)
            n[1].until(f"! systemctl is-active {NODE}")
            n[1].run(f"timeout 20 systemctl daemon-reload; systemctl start {NODE}")
        n[1].until(f"echo {i} >/etc/shared/app.conf; grep -x {i} /run/copy")
    n[1].run("systemctl disable --now copy.path; rm /etc/shared/app.conf")


def needrestart_spares_node_and_keeper():
    n[1].run("apt-get install -y needrestart")
    before = n[1].run(f"echo {pid(NODE)}")
    with no_request_fails():
        out = n[1].run("apt-get install -y --reinstall /run/newer.deb; needrestart -l -r a")
        assert KEEPER in out, out
    n[1].prints(f"echo {pid(NODE)}", before)


def stop_the_keeper():
    for before in ":", f"systemctl stop {NODE}":
        n[3].run(f"{before}; systemctl stop {KEEPER}")
        nothing_is_left(n[3])
        n[3].run(f"systemctl start {NODE}; systemctl restart nginx")


def unmount():
    n[3].run("systemctl stop nginx full; umount /etc/shared")
    nothing_is_left(n[3])
    n[3].run(f"systemctl start {NODE} nginx")


def kill_the_keeper():
    n[3].run(f"kill -9 {pid(KEEPER)}")
    n[3].until(f"! systemctl is-active {KEEPER}")
    n[3].run("curl -fsS 127.0.0.1:8080/bound/word")
    n[3].run(f"systemctl restart {NODE}; systemctl restart nginx")
    all_is_well()
    n[3].run(f"systemctl stop {NODE}; kill -9 {pid(KEEPER)}")
    n[3].until("! grep fuse.tallyfs /proc/mounts")
    n[3].run(f"systemctl start {NODE}; systemctl restart nginx")


def replace_the_data_directory():
    """The old keeper is paused, so that its unit is still active when the node starts."""
    old = n[3].run("echo " + pid(KEEPER))
    n[3].run(f"""systemctl stop {NODE}; kill -STOP {old}
                 cd /var/lib; mv tallyfs old; cp -a old tallyfs; rm tallyfs/keeper
                 systemctl start --no-block {NODE}""")
    n[3].until(f"systemctl is-active {NODE} | grep activating")
    n[3].run(f"kill -CONT {old}")
    n[3].until(f"systemctl is-active {NODE}")
    n[3].prints("pgrep -x tally-keeper", n[3].run("echo " + pid(KEEPER)))
    n[3].run("systemctl restart nginx")


def reboot():
    n[2].run("systemd-run --working-directory /etc/shared sleep infinity; "
             "systemctl --no-block reboot")
    n[2].process.wait(25)  # This is less than keep_mount=, so nothing has waited in the mount.
    n[2].power_on()
    n[2].prints("journalctl -q -o cat | grep -iE 'timed out|failed unmount|ordering cycle' || :",
                "")


def leave_and_join_again():
    n[3].run("tallyctl leave")
    nothing_is_left(n[3])
    n[3].run(n[1].run("tallyctl token").splitlines()[-1] + "; systemctl restart nginx")


def remove_and_purge_the_package():
    for before in ":", f"systemctl stop {NODE}":
        n[3].run(f"{before}; apt-get remove -y tallyfs")
        nothing_is_left(n[3])
        n[3].run(f"apt-get install -y /run/newer.deb; systemctl start {NODE}")
    n[3].run("apt-get purge -y tallyfs")
    nothing_is_left(n[3])
    n.pop(3).power_off()
    n[1].run("tallyctl member remove n3")


isolate(WORK)
try:
    for step in (set_up, upgrade_the_package_on_each_member, kill_each_daemon,
                 ask_doctor_while_the_daemon_is_away, sandboxes_stay_read_only,
                 vim_saves_after_a_restart_and_a_crash, a_path_unit_does_not_block_systemd,
                 needrestart_spares_node_and_keeper, stop_the_keeper, unmount, kill_the_keeper,
                 replace_the_data_directory, reboot, leave_and_join_again,
                 remove_and_purge_the_package):
        began = time.monotonic()
        step()
        all_is_well()
        print(f"passed in {time.monotonic() - began:4.1f} s: {step.__name__.replace('_', ' ')}",
              flush=True)
except BaseException:
    for machine in n.values():
        print(f"--- the log of {machine.name}", machine.attempt("journalctl | tail -n 20")[1],
              sep="\n")
    raise
