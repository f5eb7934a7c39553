"""setup.py WORK --build BUILD: tests tallyctl init, token, join and leave.

The machines are namespaces without systemd.
"""
import base64
import socket
import struct
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from machines import Machine, install, isolate, shell

WORK, BUILD = Path(sys.argv[1]), Path(sys.argv[3])
PATIENT = 'tallyctl() { command tallyctl --timeout 30s "$@"; }\n'
TRACES = ('ls -d /etc/tallyfs /etc/shared* /var/lib/tallyfs* 2>/dev/null || :; '
          'grep -h " /etc/shared.*tallyfs" /proc/mounts || :')
STOP = "read pid rest </var/lib/tallyfs/lock; kill $pid; flock /var/lib/tallyfs/lock true; "
ALL_PROTOCOLS = 3
LEASED = "valid_lft 3600 preferred_lft 3600"


def members(machine=1):
    return n[machine].run("tallyctl member list | cut -d' ' -f2,4 | sort | xargs")


def addresses():
    return n[1].run("tallyctl member list | cut -d' ' -f1-4 | sort")


def new_token(machine=1, options=""):
    out = n[machine].run("tallyctl token " + options)
    assert out.startswith("tallyctl join "), out
    return out.split()[-1]


def refused(machine, command, words):
    """The command fails with one line, and changes neither the machine nor the members."""
    before = n[machine].run(TRACES), addresses()
    status, out = n[machine].attempt(command)
    assert status != 0 and words in out and "\n" not in out, f"{command}\nstatus {status}: {out}"
    assert (n[machine].run(TRACES), addresses()) == before, (
        command, n[machine].run(TRACES), addresses())


class Recorder(threading.Thread):
    """Records the packets to and from one machine."""

    def __init__(self, machine):
        super().__init__(daemon=True)
        self.packets, self.wanted = [], True
        self.tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
        self.tap.bind((f"v{machine.pid}", ALL_PROTOCOLS))
        self.start()

    def run(self):
        while self.wanted:
            self.packets.append(self.tap.recv(1 << 17))

    def stop(self):
        self.wanted = False
        self.join()
        return self.packets


def a_failed_init_leaves_the_files_where_they_were():
    n[1].run("mkdir -p /etc/shared/conf; echo one >/etc/shared/conf/a; "
             "chmod 640 /etc/shared/conf/a")
    for options, words in (("-o nonsense", "unknown option 'nonsense'"),
                           ("--address 10.9.9.9", "10.9.9.9"),
                           ("--data /etc/shared/data", "would hide"),
                           ("--name a/b", "not a valid node name")):
        n[1].fails("tallyctl init /etc/shared " + options, words)
        n[1].prints(TRACES + "; cat /etc/shared/conf/a", "/etc/shared\none")
    n[1].fails("tallyctl init /etc", "would hide /etc/tallyfs")


def a_killed_init_is_finished_by_the_next():
    n[3].run("""mkdir /etc/shared; echo one >/etc/shared/a; env tallyctl init /etc/shared &
                until [ -e /var/lib/tallyfs/node ]; do :; done; kill -KILL $! || :""")
    n[3].attempt(STOP)
    n[3].prints("tallyctl init /etc/shared >/dev/null; cat /etc/shared/a; "
                "grep -c ,existing /etc/tallyfs/shared.conf", "one\n1")
    n[3].run(STOP + "chattr -i /etc/shared; rm -r /etc/shared* /etc/tallyfs /var/lib/tallyfs")


def init_makes_the_files_the_first_revision():
    n[1].run("mkdir /etc/.git; printf '*.old' >/etc/.gitignore")
    out = n[1].run("tallyctl init /etc/shared "
                   "-o retain=3d,timeout=30s,metrics=10.0.0.1:7702,degraded=fail,snapshot_rate=64M,"
                   "etcd=:2379,etcd_tls=off,etcd_root=/etc/shared/keys")
    assert len(out.split("\ntallyctl join - <<< ")[1]) == 48 and "/etc/shared.local" in out, out
    n[1].prints("stat -c %a /etc/shared/conf/a /etc/tallyfs/shared.key; "
                "grep ^revision /etc/shared/@status", "640\n600\nrevision: 2")
    before = n[1].run("cat /etc/tallyfs/* /var/lib/tallyfs/lock")
    assert "tallyctl join " not in n[1].run("tallyctl init /etc/shared")
    n[1].prints("cat /etc/tallyfs/* /var/lib/tallyfs/lock", before)
    n[1].fails("setpriv --reuid 1000 tallyctl --endpoints /var/lib/tallyfs token", "needs root")
    n[1].fails("setpriv --reuid 1000 tallyctl init /etc/shared", "init needs root")
    n[1].fails("export TALLYCTL_STATE=$(mktemp -d); setpriv --reuid 1000 tallyctl adopt",
               "adopt needs root")
    status, out = n[1].attempt("setpriv --reuid 1000 tallyctl doctor")
    assert status == 1 and "needs root" in out and "key" not in out, out
    n[1].prints("grep -v '^#' /etc/.gitignore", "*.old\n/shared")
    n[1].run("tallyctl doctor | grep '^ok  *etckeeper'; rm /etc/.gitignore")
    out = n[1].run("mkdir -p /run/systemd/system; tallyctl doctor | grep ^warning; "
                   "rmdir /etc/.git /run/systemd/system")
    assert all(words in out for words in
               ("(etckeeper)", "no member reports a backup", "http://10.0.0.1:2379")), out


def each_failed_join_is_one_line_and_leaves_nothing():
    token = new_token()
    foreign = n[4].run("tallyctl init /run/m --data /run/d --config /run/c "
                       "--address 10.0.0.4:7000").split()[-1]
    n[4].run("read pid rest </run/d/lock; kill $pid; flock /run/d/lock true")
    refused(2, "tallyctl join " + foreign, "cannot reach 10.0.0.4:7000")
    n[4].run("rm -r /run/c /run/d; "
             "tallyctl init /run/m --data /run/d --config /run/c --address 10.0.0.4:7000")
    refused(2, "tallyctl --timeout 200ms join " + foreign, "another cluster")
    n[4].run("read pid rest </run/d/lock; kill $pid; flock /run/d/lock true")
    refused(2, "tallyctl join " + token[:-1], "mistyped")
    refused(2, f"tallyctl join {token} --name n1", "n1 is already a member")
    refused(2, f"tallyctl join {token} --address 10.0.0.9", "does not have that address")
    refused(2, f"tallyctl join {token} --replace n9", "no such member")
    refused(2, f"tallyctl join {token} -o nonsense", "unknown option 'nonsense'")


def an_interrupted_or_killed_join_leaves_no_member():
    """A stand-in for systemctl holds the join at its last step."""
    n[2].run("mkdir -p /run/systemd/system /run/slow; "
             "printf '#!/bin/sh\n[ $1 = disable ] || { touch /run/held; exec sleep 600; }\n' "
             """>/run/slow/systemctl
                chmod +x /run/slow/systemctl; mkdir /etc/shared; echo mine >/etc/shared/b""")
    held = ("rm -f /run/held; PATH=/run/slow:$PATH "
            f"env tallyctl --timeout 30s join {new_token()} -o etcd=10.0.0.2,etcd_tls=off & "
            "until [ -e /run/held ]; do sleep 0.05; done; ")
    refused(2, held + "kill -INT $!; wait $!", "interrupted")
    n[2].prints("cat /etc/shared/b", "mine")
    n[2].run(held + "cat /proc/$!/cmdline >/run/seen; kill -KILL $!")
    assert b"join\0" + b"x" * 48 in n[2].file("/run/seen").read_bytes()
    n[1].until("[ $(tallyctl member list | wc -l) = 1 ]")
    n[2].run("rmdir /run/systemd/system")
    assert "has joined" in n[2].run(f"echo tallyctl join {new_token()} | tallyctl join -")
    assert ",etcd_root=keys," in n[2].run("cat /etc/tallyfs/shared.conf")
    assert members() == "n1 voter n2 voter", members()
    n[2].run("tallyctl leave; rm -r /var/lib/tallyfs.old.*; "
             "rmdir /etc/shared; mv /etc/shared.local /etc/shared")


def token_and_recorded_traffic_do_not_reveal_the_key():
    recorder = Recorder(n[2])
    token = new_token()
    out = n[2].run("tallyctl join " + token)
    packets = recorder.stop()
    assert all(words in out for words in
               ("/etc/shared.local", "conf/a", "mine", "With a third", "--witness")), out
    n[2].prints("cat /etc/shared/conf/a /etc/shared.local/b", "one\nmine")
    options = n[2].run("cat /etc/tallyfs/shared.conf")
    assert all(option in options
               for option in ("retain=3d", "degraded=fail", "snapshot_rate=64M")), options
    assert "metrics" not in options and "etcd" not in options, options
    key = n[1].file("/etc/tallyfs/shared.key").read_bytes().strip()
    assert n[2].file("/etc/tallyfs/shared.key").read_bytes().strip() == key
    decoded = base64.urlsafe_b64decode(token + "==")
    assert sum(b"tlyJ" in packet for packet in packets) >= 2, "the recording lacks the handshake"
    for secret in key[:12], base64.b64decode(key)[:12]:
        assert secret not in b"".join(packets) + decoded + token.encode()
    n[1].run("tallyctl snapshot save - >/run/snapshot")  # A stream is not compressed.
    assert decoded[9:25] not in b"".join(packets) + n[1].file("/run/snapshot").read_bytes()
    # tallyctl knocks with an expired token too, so it is the member that refuses.
    brief = new_token(options="--ttl 1s")
    n[3].until("[ $(date +%s) -ge "
               f"{struct.unpack_from('<I', base64.urlsafe_b64decode(brief + '=='), 1)[0]} ]")
    refused(3, "tallyctl join " + brief, "expired at")


def a_second_join_does_no_harm():
    token = new_token()
    before = n[2].run("cat /etc/tallyfs/* /var/lib/tallyfs/node")
    n[2].run(STOP)
    assert "already a member" in n[2].run(f"tallyctl join {token}")
    n[2].prints("cat /etc/tallyfs/* /var/lib/tallyfs/node", before)
    n[2].prints("cat /etc/shared/conf/a", "one")


def two_machines_join_in_parallel():
    token = new_token(2)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda i, more: n[i].run(f"tallyctl join {token} {more}"),
                      (3, 4), ("--witness", "/run/elsewhere --config /run/own")))
    n[1].until("[ $(tallyctl member list | grep -c voter) = 4 ]")
    n[3].run("! grep ' /etc/shared.*tallyfs' /proc/mounts")
    n[4].prints("cat /run/elsewhere/conf/a; tallyctl leave >/dev/null; ls /run/own; "
                "grep ' /run/elsewhere ' /proc/mounts || :", "one")


def a_token_works_after_its_issuer_dies():
    """The witness answers, and the new machine takes the name and address of the dead one."""
    n[1].run("tallyctl move-leader n3")
    token = new_token(3)
    # The first join is killed while the member admits the new node.
    # In /proc/net/tcp, 1E15 is port 7701, and 01 is an established connection.
    killed = (f"env tallyctl join {token} & "
              "until grep -q '0400000A:1E15 .*:.... 01 ' /proc/net/tcp; do :; done; "
              "kill -KILL $!; ")
    assert "has joined" in n[4].run(
        killed + f"tallyctl join {token}; cat /etc/shared/conf/a; tallyctl leave")
    token = new_token(2)
    n.pop(2).power_off()
    boot(2)
    for name in "n2", "other":
        refused(2, f"tallyctl join {token} --replace n2 --name {name} -o nonsense",
                "unknown option")
    n[2].prints(f"tallyctl join {token} --replace n2 >/dev/null; cat /etc/shared/conf/a", "one")
    assert members(2) == "n1 voter n2 voter n3 voter", members(2)


def a_machine_that_lost_its_disk_founds_no_cluster():
    n[1].run(STOP + "rm -r /var/lib/tallyfs")
    status, out = n[1].attempt("tallyctl init /etc/shared")
    assert status != 0 and "has lost its data" in out, out
    n[1].prints(n[2].run(out.split("`")[1]) + " >/dev/null; cat /etc/shared/conf/a", "one")
    assert members() == "n1 voter n2 voter n3 voter", members()
    # From now on, the node finds the others without a token.
    n[1].prints(STOP + "rm -r /var/lib/tallyfs; tallyctl init /etc/shared >/dev/null; "
                "cat /etc/shared/conf/a", "one")
    n[1].until("[ $(tallyctl member list | grep -c voter) = 3 ]")
    for i in 1, 2, 3:
        n[i].run("tallyctl doctor")


def join_warns_of_a_small_disk():
    out = n[4].run("mkdir /run/small; mount -t tmpfs -o size=40m,mode=755 small /run/small; "
                   f"tallyctl join {new_token()} --data /run/small/data")
    assert out.count("outgrow") == 1 and "outgrow the disk of n4" in out, out


def a_cluster_comes_up_over_ipv6_alone():
    for i in 5, 6:
        boot(i)
        shell('printf "address flush dev eth0\naddress add $2 dev eth0 nodad\n" | '
              'nsenter -t "$1" -n ip -batch -', n[i].pid, f"fd00::{i}/64")
    token = n[5].run("tallyctl init /etc/shared -o timeout=30s").split()[-1]
    assert "[fd00::6]:7701" in n[6].run(f"tallyctl join {token}; echo six >/etc/shared/f")
    n[5].prints("cat /etc/shared/f", "six")


def set_addresses(machine, *added):
    """Adds the addresses in this order. The gateways are 10.0.0.254 and fe80::1."""
    n[machine].run("ip address flush dev eth0")
    for address in added:
        n[machine].run(f"ip address add {address} dev eth0 {'nodad' * (':' in address)}")
    gateway = "fe80::1" if ":" in added[0] else "10.0.0.254"
    n[machine].run(f"ip route replace default via {gateway} dev eth0")


def init_and_join_ask_if_the_address_may_float():
    boot(7)
    for member, *added in ((1, "192.168.0.7/24", "10.0.0.100/24"),
                           (1, "10.0.0.100/24", f"10.0.0.7/24 {LEASED}"),
                           (5, "fd00::7/64", "fd00::100/64"),
                           (5, "fd00::7/64", "fd00::1000/64"),  # Its end looks like a port.
                           (5, "fd00::7/64", f"fd00::100/128 {LEASED}"),
                           (5, f"fd00::7/64 {LEASED}", "2001:db8::100/128")):
        set_addresses(7, *added)
        refused(7, "tallyctl init /etc/shared", "give --address")
        refused(7, f"tallyctl join {new_token(member)}", "give --address")


def init_takes_the_stable_address_of_an_ordinary_machine():
    for i, (expected, *added) in enumerate((
            ("10.0.0.8", "10.0.0.8/24", "10.0.0.101/24", "10.0.0.102/32"),
            ("[fd00::9]", "fd00::9/64", "fd00::101/64 preferred_lft 0"),
            ("[2001:db8::a]", f"2001:db8::a/64 mngtmpaddr {LEASED}", f"fd00::a/64 {LEASED}")), 8):
        boot(i)
        n[i].run("echo 2 >/proc/sys/net/ipv6/conf/eth0/use_tempaddr")
        set_addresses(i, *added)
        n[i].until("! ip address show tentative | grep inet6")
        out = n[i].run("tallyctl init /etc/shared")
        assert f"{expected}:7701" in out, out


def boot(number):
    n[number] = Machine(number, PATIENT, WORK, None, None)


isolate(WORK)
install(WORK, BUILD)
n = {}
for number in 1, 2, 3, 4:
    boot(number)
for step in (a_failed_init_leaves_the_files_where_they_were, a_killed_init_is_finished_by_the_next,
             init_makes_the_files_the_first_revision,
             each_failed_join_is_one_line_and_leaves_nothing,
             an_interrupted_or_killed_join_leaves_no_member,
             token_and_recorded_traffic_do_not_reveal_the_key, a_second_join_does_no_harm,
             two_machines_join_in_parallel, a_token_works_after_its_issuer_dies,
             a_machine_that_lost_its_disk_founds_no_cluster, join_warns_of_a_small_disk,
             a_cluster_comes_up_over_ipv6_alone, init_and_join_ask_if_the_address_may_float,
             init_takes_the_stable_address_of_an_ordinary_machine):
    began = time.monotonic()
    step()
    print(f"passed in {time.monotonic() - began:4.1f} s: {step.__name__.replace('_', ' ')}",
          flush=True)
