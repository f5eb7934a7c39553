"""A pair that has adopted nginx with --edits publish lives through random ordinary events.

The events come in bursts, so that they meet the passes that earlier ones have caused. After each
burst, the pair must become healthy unattended, and both daemons must serve every edit and the
newest certificate. Edits only add lines, so a later one can't hide the loss of an earlier one.

Usage: ordinary_events.py WORK BUILD TREE CGROUP
SEED=n repeats the choices, but not the timing. EVENTS=n sets their number.
"""
import json
import os
import random
import re
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from machines import Machine, isolate
from recipes import PRELUDE, install

SEED = int(os.environ.get("SEED") or random.randrange(10**6))
EVENTS = int(os.environ.get("EVENTS") or 100)
BURST = 7
PAUSES_S = 0, 0, 0, 1, 2, 4  # An edit is published after 2 s, and its reload is watched for 3 s.
REST_S = 20  # If status says "Healthy" for this long, the pair counts as being at rest.
RECOVERY_S = 150  # A failed test is retried after a minute.
PORTS = range(8081, 8086)
LOCAL, SHARED = "/etc/nginx", "/etc/shared/nginx"
RENEW = "renew --force-renewal --no-random-sleep-on-renew"
SERIAL = "openssl x509 -noout -serial -in /etc/letsencrypt/live/www.example.com/cert.pem"


def start_pebble(machine):
    """Pebble is a CA for tests. It has its own machine, because a reboot erases its accounts."""
    machine.file("/run/pebble.json").write_text(json.dumps({"pebble": {
        "listenAddress": ":14000", "httpPort": 80,
        "certificate": "/run/pebble.crt", "privateKey": "/run/pebble.key"}}))
    machine.run("""echo 10.0.0.1 www.example.com >>/etc/hosts
        openssl req -x509 -noenc -subj /CN=pebble -keyout /run/pebble.key -out /run/pebble.crt
        systemd-run -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 -E PEBBLE_AUTHZREUSE=0 \\
            pebble -config /run/pebble.json""")
    machine.until("curl -fsSk https://127.0.0.1:14000/dir")


def site(top, port):
    return f"{top}/conf.d/{port}.conf"


def edits_in(text):
    return [int(number) for number in re.findall(r"X-Edit:? (\d+)", text)]


class Pair:
    def __init__(self, machines):
        self.machines = machines
        self.random = random.Random(SEED)
        self.edits = {port: [] for port in PORTS}  # the numbers of the events that edited each site
        self.owners = {}  # the ports that each machine, or the mount, may edit in this burst
        self.serial = None  # of the newest certificate
        self.number = 0  # of the current event
        self.counts = Counter()

    def set_up(self):
        first, second = self.machines
        for machine in self.machines:
            machine.run("systemctl enable --now nginx")
        for port in PORTS:
            first.file(site(LOCAL, port)).write_text(f"server {{ listen {port}; return 200;\n}}\n")
        first.file(site(LOCAL, "www")).write_text("server { server_name www.example.com; }\n")
        self.certbot("run --nginx --agree-tos -m admin@example.com -d www.example.com")
        second.run(first.run("tallyctl init /etc/shared").splitlines()[-1])
        for machine in self.machines:
            machine.run("""tallyctl adopt /etc/letsencrypt --edits publish --private --reload nginx
                           tallyctl adopt /etc/nginx --edits publish""")

    def certbot(self, words):
        """The nginx plugin edits the configuration for the challenge, and then restores it."""
        first = self.machines[0]
        first.run(f"certbot {words} -n --server https://10.0.0.3:14000/dir --no-verify-ssl")
        self.serial = first.run(SERIAL)

    def add_line(self, machine, top, ports):
        port = self.random.choice(ports)
        machine.run(f"sed -i '$i add_header X-Edit {self.number};' {site(top, port)}")
        self.edits[port].append(self.number)

    def await_own_edits(self, machine, top):
        for port in self.owners[machine]:
            for number in self.edits[port][-1:]:
                machine.until(f"grep 'X-Edit {number};' {site(top, port)}")

    def pause(self):
        time.sleep(self.random.choice(PAUSES_S))

    # The events

    def edit(self, machine):
        self.add_line(machine, LOCAL, self.owners[machine])

    def edit_in_the_mount(self, machine):
        machine.until(f"ls {SHARED}")  # A reboot takes the quorum away.
        self.add_line(machine, SHARED, self.owners[SHARED])

    def restart(self, machine):
        machine.run("systemctl restart nginx")

    def reload(self, machine):
        machine.run("systemctl reload nginx")

    def edit_and_restart(self, machine):
        self.edit(machine)
        self.pause()
        self.restart(machine)

    def edit_and_reload(self, machine):
        self.edit(machine)
        self.pause()
        self.reload(machine)

    def renew(self, _):
        self.certbot(RENEW)

    def edit_during_a_renewal(self, machine):
        """A real CA takes a few seconds for the challenge."""
        machine.until(f"ls {SHARED}")
        with ThreadPoolExecutor() as pool:
            renewal = pool.submit(self.certbot, RENEW + " --nginx-sleep-seconds 5")
            self.machines[0].until(f"grep challenge {LOCAL}/nginx.conf")
            self.edit_in_the_mount(machine)
            renewal.result()

    def reboot(self, machine):
        """A shutdown rolls an unfinished pass back. Until the files return, an edit of one would
        be a real conflict."""
        machine.attempt("systemctl reboot")  # The shutdown may kill systemctl.
        machine.await_power_off()
        machine.power_on()
        self.await_own_edits(machine, LOCAL)
        self.machines[0].until(f"{SERIAL} | grep -x {self.serial}")

    def reinstall(self, machine):
        machine.run("dpkg -i /root/nginx*.deb")

    def purge_and_install(self, machine):
        """A purge deletes the local files, so the operator first lets their edits be published."""
        self.await_own_edits(machine, SHARED)
        machine.run("dpkg --purge --force-depends nginx nginx-common")
        self.pause()
        self.reinstall(machine)
        advice = f"tallyctl pull {LOCAL} --force"
        machine.until(f"tallyctl status | tee /dev/stderr | grep -F '{advice}'")
        machine.run(advice)

    WEIGHTS = {edit: 26, edit_in_the_mount: 8, edit_and_restart: 12, edit_and_reload: 12,
               restart: 10, reload: 8, renew: 5, edit_during_a_renewal: 3, reboot: 7,
               reinstall: 5, purge_and_install: 4}

    def burst(self, count):
        """Each site is edited in only one place, because a real conflict needs a person."""
        ports = self.random.sample(PORTS, len(PORTS))
        self.owners = {self.machines[0]: ports[:2], self.machines[1]: ports[2:4], SHARED: ports[4:]}
        for event in self.random.choices(list(self.WEIGHTS), self.WEIGHTS.values(), k=count):
            machine = self.random.choice(self.machines)
            self.number += 1
            self.counts[event.__name__] += 1
            self.pause()
            machine.run(f"echo {self.number}: {event.__name__} | systemd-cat -t event")
            event(self, machine)

    def skip_quiet_time(self):
        """Publishing slows down until there is a quiet time, or a manual command such as pull."""
        for machine in self.machines:
            out = machine.run(f"tallyctl pull {LOCAL}")
            assert not re.search(r"installed \d", out), f"{machine.name} was not in sync:\n{out}"

    # The checks

    def differences(self):
        """Yields each way in which a daemon or a file differs from what the events have made."""
        for machine in self.machines:
            for port, edits in self.edits.items():
                for ask in (f"curl -sSI 127.0.0.1:{port}", f"cat {site(LOCAL, port)}"):
                    status, out = machine.attempt(ask)
                    if status != 0 or edits_in(out) != edits:
                        yield f"on {machine.name}, `{ask}` should show the edits {edits}:\n{out}"
            for ask in (f"diff -r -x '*~' {LOCAL} {SHARED}",
                        "openssl s_client -connect 127.0.0.1:443 | openssl x509 -noout -serial | "
                        f"grep -x {self.serial}"):
                status, out = machine.attempt(ask)
                if status != 0:
                    yield f"on {machine.name}, `{ask}` fails:\n{out}"

    def check(self, lasting_s=0):
        """Waits until all is well, and status has said so for `lasting_s`."""
        began = healthy_since = time.monotonic()
        while True:
            statuses = [machine.attempt("tallyctl status")[1] for machine in self.machines]
            now = time.monotonic()
            if not all(status.startswith("Healthy") for status in statuses):
                healthy_since = now
            elif difference := next(self.differences(), None):
                assert now - healthy_since < REST_S, f"{statuses[0]}\nbut {difference}"
            elif now - healthy_since >= lasting_s:
                return
            assert now - began < RECOVERY_S, "\n".join([*statuses, *self.differences()])
            time.sleep(1)


def main():
    work, build, tree, cgroup = map(Path, sys.argv[1:])
    isolate(work)
    install(work / "tallyfs", build, tree)
    *machines, ca = (Machine(i, PRELUDE, work, f"{work}/tallyfs:{tree}", cgroup) for i in (1, 2, 3))
    pair, began = Pair(machines), time.monotonic()
    try:
        start_pebble(ca)
        pair.set_up()
        while pair.number < EVENTS:
            pair.check()
            pair.skip_quiet_time()
            pair.burst(min(BURST, EVENTS - pair.number))
        pair.check(lasting_s=REST_S)
    except Exception:
        for machine in machines:
            print(f"--- the log of {machine.name}", machine.attempt(
                "journalctl -m -n 80 --no-hostname SYSLOG_IDENTIFIER=event "
                "SYSLOG_IDENTIFIER=tallyfs-copy + UNIT=nginx.service")[1], sep="\n")
        print(f"FAIL  ordinary-events: SEED={SEED}, event {pair.number}", flush=True)
        raise
    print(f"ok    ordinary-events: SEED={SEED}, {time.monotonic() - began:.0f} s:",
          ", ".join(f"{count} {name}" for name, count in pair.counts.most_common()))


main()
