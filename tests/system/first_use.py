"""Tests what README.md promises to a new user.

The machines are fresh Debian systems with systemd and a real nginx. See tests/system/README.md.
"""
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from machines import Machine, isolate, shell

WORK, TREE, CGROUP = Path(sys.argv[1]), sys.argv[2], sys.argv[3]
DROP_IN = "/etc/nginx/conf.d"
SITE = DROP_IN + "/site"  # nginx reads it through the link site.conf.
SHARED_SITE = "/etc/shared/nginx/conf.d/site"
n = {}  # the machines that run, by their numbers


def boot(numbers, packages=""):
    for i in numbers:
        n[i] = Machine(i, "", WORK, TREE, CGROUP)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda i: n[i].run("apt-get install -y ./tallyfs_*.deb " + packages),
                      numbers))


def members(*expected):
    """Each machine lists these voters, finds no fault, and reads what each other one writes."""
    listed = " ".join(f"{member}:7701 voter" for member in expected)
    for machine in n.values():
        machine.until("""[ "$(tallyctl member list | cut -d' ' -f2-4 | sort | xargs)" """
                      f"= '{listed}' ]; tallyctl doctor")
    for writer in n.values():
        word = str(time.monotonic_ns())
        writer.run(f"systemctl is-active tallyfs@shared; echo {word} >/etc/shared/word")
        for reader in n.values():
            reader.prints("cat /etc/shared/word", word)


def three_commands():
    join = n[1].run("tallyctl init /etc/shared").splitlines()[-1]
    n[2].run(join)
    n[3].run(join)


def serves(text, *numbers):
    for i in numbers:
        n[i].run("systemctl reload nginx")
        n[i].until(f"[ $(curl -fsS http://127.0.0.1:8080) = {text} ]")


def three_machines_in_three_commands():
    boot((1, 2, 3), "nginx")
    n[1].fails("tallyctl status", "tallyctl init")
    n[1].fails("tallyfs init /mnt", "tallyctl init")
    three_commands()
    members("n1 10.0.0.1", "n2 10.0.0.2", "n3 10.0.0.3")


def adopt_nginx():
    n[1].run(f"printf 'server {{\nlisten 8080;\nreturn 200 green;\n}}\n' >{SITE}; "
             f"ln -s site {SITE}.conf")
    assert "tallyctl publish /etc/nginx" in n[1].run("tallyctl adopt /etc/nginx")
    n[2].run("tallyctl adopt /etc/nginx")  # The machine's own recipe needs no --yes.
    n[3].run("tallyctl join --like n1 --yes")
    for machine in n.values():
        machine.run("[ ! -L /etc/nginx ]; systemctl is-active tallyfs-copy@etc-nginx")
        machine.run("diff -r --no-dereference /etc/nginx /etc/shared/nginx")
    serves("green", 1, 2, 3)


def break_nginx_and_undo():
    good = n[1].run("cat " + SITE)
    n[2].run(f"sed -i 's/return 200 green/retrun 200 blue/' {SHARED_SITE}")
    for machine in n.values():
        machine.until("journalctl -t tallyfs-copy | grep 'unknown directive .retrun'")
        machine.prints("cat " + SITE, good)
    log = n[3].run("tallyctl log -p --limit 1 " + DROP_IN)
    assert " n2 " in log and "+retrun 200" in log, log
    n[3].fails(f"tallyctl undo {SHARED_SITE}.conf", "nginx/conf.d/site")
    n[3].run("tallyctl undo /etc/shared/nginx/conf.d")
    n[1].prints("cat " + SHARED_SITE, good)
    for machine in n.values():
        machine.prints(f"nginx -tq; ls -A {DROP_IN}/; cat {SITE}", "site\nsite.conf\n" + good)
    serves("green", 1, 2, 3)


def run_a_command_on_each_change():
    n[2].run("""mkdir /etc/tallyfs/on-change
        printf '%s\\n' WATCH=/etc/shared/word "TEST='grep good /etc/shared/word'" \\
            "COMMAND='cp /etc/shared/word /run'" >/etc/tallyfs/on-change/word.conf
        systemctl enable --now tallyfs-on-change@word""")
    for word in "good", "very good":
        n[1].run(f"echo {word} >/etc/shared/word")
        n[2].until(f"grep -x '{word}' /run/word")
    n[2].run("systemctl disable --now tallyfs-on-change@word")


def replace_a_machine():
    n.pop(3).power_off()
    boot((4,), "nginx")
    n[1].until("out=$(tallyctl doctor) || echo \"$out\"; echo $out | grep -qe '--replace n3'")
    n[4].run(n[1].run("tallyctl token") + " --replace n3 --yes")
    members("n1 10.0.0.1", "n2 10.0.0.2", "n4 10.0.0.4")
    serves("green", 4)


def change_an_address():
    n[1].run("tallyctl member update n2 10.0.0.12")
    n[2].run("ip address del 10.0.0.2/24 dev eth0; ip address add 10.0.0.12/24 dev eth0")
    members("n1 10.0.0.1", "n2 10.0.0.12", "n4 10.0.0.4")
    n[2].run("systemctl restart tallyfs@shared")
    members("n1 10.0.0.1", "n2 10.0.0.12", "n4 10.0.0.4")


def leave():
    out = n[4].run("tallyctl leave")
    assert "/etc/nginx is no longer" in out, out
    n[4].fails("systemctl is-enabled tallyfs-copy@etc-nginx", "disabled")
    n[4].fails("systemctl is-enabled tallyfs@shared", "disabled")
    n[4].fails("grep -c ' /etc/shared fuse.tallyfs' /proc/mounts", "0")
    serves("green", 4)
    n.pop(4).power_off()
    members("n1 10.0.0.1", "n2 10.0.0.12")
    serves("green", 1, 2)
    for i in 1, 2:
        n.pop(i).power_off()


def three_commands_over_ipv6_alone():
    boot((1, 2, 3))
    for i, machine in n.items():
        shell('printf "address flush dev eth0\naddress add $2 dev eth0 nodad\n" | '
              'nsenter -t "$1" -n ip -batch -', machine.pid, f"fd00::{i}/64")
    three_commands()
    members("n1 [fd00::1]", "n2 [fd00::2]", "n3 [fd00::3]")
    for i in 1, 2, 3:
        n.pop(i).power_off()


isolate(WORK)
try:
    for step in (three_machines_in_three_commands, adopt_nginx, break_nginx_and_undo,
                 run_a_command_on_each_change, replace_a_machine, change_an_address, leave,
                 three_commands_over_ipv6_alone):
        began = time.monotonic()
        step()
        print(f"passed in {time.monotonic() - began:4.1f} s: {step.__name__.replace('_', ' ')}",
              flush=True)
finally:
    for machine in n.values():
        print(f"--- the log of {machine.name}", machine.attempt("journalctl | tail -n 20")[1],
              sep="\n")
