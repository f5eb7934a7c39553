"""Machines change their addresses and names, and use IPv6 alone."""
import sys
import time
from pathlib import Path

from machines import Machine, install, isolate, shell

work, build = Path(sys.argv[1]), Path(sys.argv[3])
PRELUDE = """export TALLYCTL_ENDPOINTS=/run/data
tallyctl() { command tallyctl --timeout 30s "$@"; }
"""
ALL = "cluster=n1=10.0.0.1/n2=10.0.0.2/n3=10.0.0.3"
n = {}  # the machines, by their numbers
running = set()


def start(i, options=ALL):
    """Starts a node without a mount, and does not wait. Its log is kept beside the journal."""
    n[i].run('ln -sf "$(mktemp "$(readlink /run/journal).XXXXXX")" /run/log; '
             f"tallyfs -f /run/data -o nomount,secret=/run/key,{options} >/run/log 2>&1 & "
             "echo $! >/run/pid")
    running.add(i)


def stop(*numbers):
    for i in numbers:
        n[i].run("kill $(cat /run/pid); flock /run/data/lock true; "
                 "! grep -E 'Sanitizer|runtime error|Assertion' /run/log")
        running.remove(i)


def set_address(i, *addresses):
    n[i].run("ip address flush dev eth0; "
             + "; ".join(f"ip address add {a} dev eth0 {'nodad' * (':' in a)}" for a in addresses))


def share(*numbers):
    """Each of these nodes writes, and still has the first key of its cluster."""
    for i in numbers:
        n[i].until(f"command tallyctl --timeout 1s put from-{i} x")
        assert "kept" in n[i].run("tallyctl get first")


def form(options=ALL, ipv6=False):
    """Makes a new cluster of three."""
    stop(*running)
    for i in n:
        n[i].run(f"rm -rf /run/data; hostname n{i}")
        set_address(i, f"fd00::{i}/64" if ipv6 else f"10.0.0.{i}/24")
    for i in 1, 2, 3:
        start(i, options)
    n[1].until("command tallyctl --timeout 1s put first kept")
    share(1, 2, 3)


def lists(i, *addresses):
    n[i].until("""[ "$(tallyctl member list | cut -d' ' -f2,3 | sort | cut -d' ' -f2 | xargs)" """
               f"""= '{" ".join(addresses)}' ]""")


def update(i, name, address):
    n[i].prints(f"tallyctl member update {name} {address}", f"updated {name}")


def ids():
    return n[1].run("tallyctl member list | cut -d' ' -f1 | sort")


def ipv6_alone():
    for i in n:
        n[i].run("echo 'fd00::2 only-aaaa\n192.0.2.3 both\nfd00::3 both' >/etc/hosts; "
                 "echo multi on >/etc/host.conf")
    form("cluster=n1=[fd00::1]/n2=only-aaaa/n3=both:7000,client=*,metrics=[::]:7702", ipv6=True)
    lists(1, "[fd00::1]:7701", "only-aaaa:7701", "both:7000")
    for endpoint in "[fd00::1]", "[fd00::1]:7800*2", "only-aaaa", "both":
        assert "kept" in n[4].run(f"tallyctl --secret /run/key --endpoints '{endpoint}' get first")
    n[4].prints("curl -fsSg http://[fd00::2]:7702/livez", "ok")
    n[1].run("tallyctl member add n4 [FD00:0::4]")
    start(4, "cluster=n1=[fd00::1]/n4=[fd00::4]")
    share(4)


def own_name_is_loopback():
    for i in n:
        n[i].run("printf '%s\n' "
                 + " ".join(f"'{'127.0.1.1' if k == i else f'10.0.0.{k}'} n{k}'" for k in n)
                 + " >/etc/hosts")
    form("cluster=n1=n1/n2=n2/n3=n3")
    n[1].run("grep 'n1:7701 resolves to the loopback address 127.0.1.1' /run/log")
    start(4, "listen=n4,client=n4")
    for address in "n4:7701", "client=n4:7800":
        n[4].until(f"grep '{address} resolves to the loopback address' /run/log")


def host_is_renamed():
    form()
    stop(3)
    n[3].run("hostname n3.example.com")
    start(3)
    share(3)


def refusals():
    n[1].fails("tallyctl member update n9 10.0.0.9", "no such member")
    n[1].fails("tallyctl member update n3 10.0.0.2", "address of another member")
    n[1].fails("tallyctl member update n3 10.0.0.3:0", "not HOST:PORT")
    start(4, "name=n3,listen=10.0.0.4")
    n[4].until("tallyctl status --health")
    n[1].fails("tallyctl member update n3 10.0.0.4", "another cluster")
    stop(4)
    update(1, "n3", "10.0.0.3")


def a_clone_gets_in_by_no_command():
    stop(3)
    n[3].run("cp -a /run/data /run/copy")
    start(3)
    share(3)
    n[4].run("rm -rf /run/data")
    shell('cp -a "$1" "$2"', n[3].file("/run/copy"), n[4].file("/run/data"))
    n[4].run("tallyctl renumber /run/data n3=10.0.0.4")
    start(4)
    n[4].until("grep 'is a clone of n3' /run/log")
    n[1].fails("tallyctl member update n3 10.0.0.4", "is a clone")
    stop(4)
    lists(1, "10.0.0.1:7701", "10.0.0.2:7701", "10.0.0.3:7701")


def a_member_has_moved_and_is_down():
    before = ids()
    stop(3)
    set_address(3, "10.0.0.14/24")
    start(3)
    n[3].until("grep 'if it has moved' /run/log")
    remedy = n[3].run("sed -n 's/.*if it has moved, run //p' /run/log")
    n[1].run(remedy.replace("NAME HOST:PORT", "n3 10.0.0.14:7701"))
    share(3)
    stop(3)
    set_address(3, "10.0.0.13/24")
    update(1, "n3", "10.0.0.13:7000")
    start(3)
    share(3)
    assert ids() == before
    n[3].run("! grep clone /run/log")


def a_machine_moves_below_its_running_node():
    set_address(2, "10.0.0.12/24")
    update(1, "n2", "10.0.0.12:7000")
    share(2)
    update(1, "n2", "10.0.0.2")
    set_address(2, "10.0.0.2/24")
    share(2)


def the_leader_moves_while_it_runs_and_another_member_is_down():
    n[1].run("tallyctl move-leader n1; ip address add 10.0.0.11/24 dev eth0")
    stop(2)
    update(3, "n1", "10.0.0.11")
    n[1].until("grep 'is now 10.0.0.11:7701' /run/log")
    share(1, 3)
    # n2 knows only the old address of n1, and n3 cannot tell it the new one.
    stop(1, 3)
    start(1)
    start(2)
    share(1, 2)
    start(3)
    share(3)


def a_moved_member_loses_its_store():
    stop(3)
    n[3].run("rm -r /run/data/store /run/data/wal")
    start(3)
    share(3)
    n[1].until("[ $(tallyctl member list | grep -c voter) = 3 ]")
    lists(1, "10.0.0.11:7701", "10.0.0.2:7701", "10.0.0.13:7000")


def all_move_and_two_swap():
    before = ids()
    stop(1, 2, 3)
    n[1].fails("tallyctl renumber /run/data n9=10.0.0.9", "no member named n9")
    n[1].fails("tallyctl renumber /run/data n1=10.0.0.2", "same address")
    for i, address in (1, "10.0.0.2"), (2, "10.0.0.11"), (3, "10.0.0.23"):
        set_address(i, address + "/24")
        n[i].run("tallyctl renumber /run/data n1=10.0.0.2/n2=10.0.0.11/n3=10.0.0.23")
    start(1)
    start(2)
    share(1, 2)
    start(3)
    share(3)
    for i in 1, 2, 3:
        lists(i, "10.0.0.2:7701", "10.0.0.11:7701", "10.0.0.23:7701")
        n[i].until("! grep renumbered /run/data/node")
    assert ids() == before


def recover_elsewhere():
    stop(1, 2, 3)
    set_address(1, "10.0.0.31/24")
    n[1].fails("tallyctl recover /run/data --address a:b", "not HOST:PORT")
    n[1].run("tallyctl recover /run/data --address 10.0.0.31")
    start(1)
    share(1)
    n[1].run("tallyctl member add n4 10.0.0.4")
    n[4].run("rm -r /run/data")
    start(4, "cluster=n1=10.0.0.31/n4=10.0.0.4")
    share(4)
    stop(1, 4)


isolate(work)
install(work, build)
try:
    for i in 1, 2, 3, 4:
        n[i] = Machine(i, PRELUDE, work, None, None)
        n[i].run("umask 077; echo what all machines of this test know >/run/key")
    for step in (ipv6_alone, own_name_is_loopback, host_is_renamed, refusals,
                 a_clone_gets_in_by_no_command,
                 a_member_has_moved_and_is_down, a_machine_moves_below_its_running_node,
                 the_leader_moves_while_it_runs_and_another_member_is_down,
                 a_moved_member_loses_its_store, all_move_and_two_swap, recover_elsewhere):
        began = time.monotonic()
        step()
        print(f"passed in {time.monotonic() - began:4.1f} s: {step.__name__.replace('_', ' ')}",
              flush=True)
finally:
    for i in running:
        print(f"--- the log of n{i}", n[i].attempt("tail -n 20 /run/log")[1], sep="\n")
