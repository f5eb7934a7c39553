"""Tests that one `join` turns a fresh machine into a finished one, also after a restore.

The machines are fresh Debian systems with systemd, nginx and sshd. Only the daemons are asked what
they serve, and the test never reloads them. See tests/system/README.md.
"""
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from machines import Machine, isolate

WORK, TREE, CGROUP = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
COPIES = "nginx", "ssh", "shop"
# The shop's command builds the page that nginx serves on port 8081.
SHOP_TEST = "grep -q ^[a-z] /srv/shop/page"
ADOPT_SHOP = (f"tallyctl adopt /srv/shop --name shop --exclude orders --test '{SHOP_TEST}' "
              "-- cp /srv/shop/page /var/www/html/shop")
SITE = "/etc/nginx/sites-available/default"  # A fresh machine has the package's version of it.
SERVERS = "server { listen 8080; return 200 first; } server { listen 8081; root /var/www/html; }"
GREETING = "curl -sS telnet://127.0.0.1:22 --max-time 1 2>/dev/null | head -n 1 | tr -d '\\r'"
n = {}  # the machines that run, by their numbers


def boot(*numbers):
    for i in numbers:
        n[i] = Machine(i, "", WORK, TREE, CGROUP)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda i: n[i].run("apt-get install -y ./tallyfs_*.deb nginx openssh-server"),
                      numbers))


def token():
    return n[1].run("tallyctl token")


def serves(machine, word):
    """Asks once, because `join` and `publish --wait` promise that the daemons have reloaded."""
    machine.prints("curl -fsS 127.0.0.1:8080", word)
    machine.prints("curl -fsS 127.0.0.1:8081/shop", word)
    machine.prints(f"echo quit | {GREETING} | cut -d' ' -f3-", word)


def change_everything(machine, word):
    machine.run(f"""sed -i 's/return 200 [a-z]*/return 200 {word}/' {SITE}
                    echo VersionAddendum {word} >/etc/ssh/sshd_config.d/greeting.conf
                    echo {word} >/srv/shop/page; echo secret >/srv/shop/orders
                    for path in /etc/nginx /etc/ssh /srv/shop; do
                        tallyctl publish $path --wait
                    done""")


def all_are_finished(newest, word):
    """The newest machine has the shop's test and pattern, and each one follows its changes."""
    newest.fails("echo 404 >/srv/shop/page; tallyctl publish /srv/shop", "test")
    change_everything(newest, word)
    newest.prints("ls /etc/shared/shop; find /etc/shared/ssh -name 'ssh_host*'", "page")
    for machine in n.values():
        serves(machine, word)
        machine.until("tallyctl doctor; tallyctl status | grep ^Healthy")


def is_unfinished(machine):
    """The machine has run no command of the cluster, and no member's status hides that."""
    machine.run("[ ! -e /var/www/html/shop ]; curl -fsS 127.0.0.1 | grep 'Welcome to nginx'")
    for member in n.values():
        status, out = member.attempt("tallyctl status")
        assert status != 0 and "Healthy" not in out, f"on {member.name}:\n{out}"
    for copy in COPIES:
        n[1].until(f"tallyctl status | tee /dev/stderr | grep -w {machine.name} | "
                   f"grep -w {copy} | grep -w missing")


def set_up():
    boot(1, 2, 3)
    join = n[1].run("tallyctl init /etc/shared").splitlines()[-1]
    n[1].run(f"""echo '{SERVERS}' >{SITE}; mkdir /srv/shop
                 echo first >/srv/shop/page
                 tallyctl adopt /etc/nginx; tallyctl adopt /etc/ssh; {ADOPT_SHOP}""")
    for i in 2, 3:
        n[i].run(join + " --like n1 --yes")
    all_are_finished(n[3], "green")


def one_join_replaces_a_machine():
    n.pop(3).power_off()
    boot(4)
    host_keys = n[4].run("cat /etc/ssh/ssh_host_*.pub")
    n[4].run(token() + " --replace n3 --yes")
    serves(n[4], "green")
    n[4].prints("cat /etc/ssh/ssh_host_*.pub", host_keys)
    n[4].run("grep -r 'listen 80 default_server' /var/lib/tallyctl/etc-nginx.state/replaced")
    all_are_finished(n[4], "blue")


def join_without_yes_leaves_the_cluster_degraded():
    n.pop(2).power_off()
    boot(2)
    status, out = n[2].attempt(token() + " --replace n2")
    assert status == 1 and SHOP_TEST in out and "tallyctl join --yes" in out, out
    is_unfinished(n[2])
    n[2].run("tallyctl join --yes")
    serves(n[2], "blue")
    all_are_finished(n[2], "saved")


def restore_after_the_loss_of_all_machines():
    n[1].run("systemctl start tallyfs-backup@shared")
    backup, = n[1].file("/var/backups/tallyfs/shared").iterdir()
    shutil.copy(backup, WORK / "backup")
    change_everything(n[1], "lost")
    while n:
        n.popitem()[1].power_off()

    boot(1)
    shutil.copy(WORK / "backup", n[1].file("/var/backups/tallyfs.snap"))
    join = n[1].run("tallyctl init /etc/shared --from /var/backups/tallyfs.snap").splitlines()[-1]
    is_unfinished(n[1])
    boot(2, 5)
    for i, command in (1, "tallyctl join"), (2, join), (5, join + " --like n4"):
        n[i].run(command + " --yes")
        serves(n[i], "saved")
    all_are_finished(n[5], "restored")


isolate(WORK)
try:
    for step in (set_up, one_join_replaces_a_machine, join_without_yes_leaves_the_cluster_degraded,
                 restore_after_the_loss_of_all_machines):
        began = time.monotonic()
        step()
        print(f"passed in {time.monotonic() - began:4.1f} s: {step.__name__.replace('_', ' ')}",
              flush=True)
except BaseException:
    for machine in n.values():
        print(f"--- the log of {machine.name}", machine.attempt("journalctl | tail -n 20")[1],
              sep="\n")
    raise
