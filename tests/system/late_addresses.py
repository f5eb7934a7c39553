"""A member boots with its address late, missing or behind NAT, over IPv4 and IPv6.

n2 is one of two members, so each write proves that its member port works. It also has a public
address, on which its etcd and metrics ports must never listen. Each check prints where they listen.
"""
import json
import sys
from pathlib import Path

from machines import Machine, install, isolate

work, build = Path(sys.argv[1]), Path(sys.argv[3])
PRELUDE = "export TALLYCTL_ENDPOINTS=/run/data\n"
PORTS = {"member": 7701, "client": 7800, "etcd": 2379, "metrics": 7702}
CLOSED = "-"


class Family:
    def __init__(self, nft, prefix, public, suffix, wildcard, form):
        self.nft, self.suffix, self.wildcard = nft, suffix, wildcard
        self.ip1, self.ip2, self.public_ip = prefix + "1", prefix + "2", public + "2"
        self.neighbour_ip = public + "1"
        self.first, self.own, self.public = map(form.format, (self.ip1, self.ip2, self.public_ip))


IPV4 = Family("ip", "10.0.0.", "192.0.2.", "/24 dev eth0", "0.0.0.0", "{}")
IPV6 = Family("ip6", "fd00::", "2001:db8::", "/64 dev eth0 nodad", "*", "[{}]")


def start(machine, options=""):
    machine.run("tallyfs -f /run/data -o nomount,secret=/run/key,cluster=$(cat /run/cluster)"
                f"{options} >/run/log 2>&1 & echo $! >/run/pid")


def stop(machine):
    machine.run("[ -e /run/pid ] || exit 0; kill $(cat /run/pid); rm /run/pid; "
                "flock /run/data/lock true; ! grep -E 'Sanitizer|runtime error|Assertion' /run/log")


def set_addresses(machine, *ips):
    machine.run("ip address flush dev eth0 scope global; "
                + "; ".join(f"ip address add {ip}{f.suffix}" for ip in ips))


def form(host):
    """Makes a new cluster, in which `host` is the address of n2."""
    for machine, ips in (n1, (f.ip1, f.neighbour_ip)), (n2, (f.ip2, f.public_ip)):
        stop(machine)
        set_addresses(machine, *ips)
        machine.run(f"rm -rf /run/data; echo {f.ip2} two late >/etc/hosts")
    for machine in n1, n2:
        machine.run(f"echo 'n1={f.first}:7701/n2={host}:7701' >/run/cluster")
        start(machine)
    n2.until("tallyctl --timeout 1s put key value")


def boot(options, *ips, before=":"):
    """Restarts n2 with its public address and `ips`."""
    stop(n2)
    set_addresses(n2, f.public_ip, *ips)
    n2.run(before)
    start(n2, ",etcd_tls=off," + options)


def derived(host):
    return f"client=:7800,etcd=:2379,metrics={host}:7702"


def explicit(host):
    return f"listen={host}:7701,client={host}:7800,etcd={host}:2379,metrics={host}:7702"


def listens(situation, *hosts, warned=()):
    """Waits until the ports listen on exactly `hosts`, and doctor warns of exactly `warned`."""
    sockets = sorted(f"{h}:{port}" for h, port in zip(hosts, PORTS.values()) if h != CLOSED)
    n2.until("now=$(ss -Hltn | tr -s ' ' | cut -d' ' -f4 | sort | xargs); "
             f"""[ "$now" = '{" ".join(sockets)}' ] && [ -S /run/data/ctl ]""")
    n2.until("tallyctl doctor --json >/run/doctor || :; grep -q 'n2 answers' /run/doctor; "
             "now=$(grep -Po 'ports[^ ]*the \\K[a-z]+' /run/doctor | xargs); "
             f"""[ "$now" = '{" ".join(warned)}' ]""")
    print(f"{situation:28}", *(f"{host:14}" for host in hosts), flush=True)


def keyed_ports_work():
    n1.until(f"tallyctl --timeout 2s --secret /run/key --endpoints '{f.own}' put key value")


def all_ports_work(advertised):
    keyed_ports_work()
    n1.prints(f"curl -fsSg 'http://{f.own}:7702/livez'", "ok")
    reply = json.loads(n1.run(f"curl -fsSg -d '{{}}' 'http://{f.own}:2379/v3/cluster/member/list'"))
    urls = [m["clientURLs"] for m in reply["members"] if m["name"] == "n2"]
    assert urls == [[f"http://{advertised}:2379"]], reply


def address_arrives():
    n2.run(f"ip address add {f.ip2}{f.suffix}")
    listens("  after it arrives", *[f.own] * 4)
    all_ports_work(f.own)


def late_address_widens_only_the_keyed_ports_until_it_arrives():
    boot(derived(f.own))
    listens("missing", "*", f.wildcard, f.own, f.own, warned=PORTS)
    for port in PORTS.values():
        n2.run(f"grep 'does not have' /run/log | grep -F '{f.own}:{port}'")
    address_arrives()


def explicit_addresses_never_widen():
    for situation, options in (("missing, all explicit", explicit(f.own)),
                               ("missing, listen=ADDRESS", f"listen={f.own},{derived(f.own)}")):
        boot(options)
        listens(situation, CLOSED, CLOSED, f.own, f.own, warned=PORTS)
        address_arrives()


def etcd_does_not_inherit_a_wildcard_from_listen():
    boot(f"listen=*,{derived(f.own)}", f.ip2)
    listens("listen=*", "*", "*", f.own, f.own)
    all_ports_work(f.own)


def ports_work_behind_nat():
    n1.run(f"nft 'table {f.nft} nat {{ chain out {{ type nat hook output priority -100; "
           f"{f.nft} daddr {f.ip2} dnat to {f.public_ip}; }}; }}'")
    route = f"ip route replace {f.ip1} dev eth0"
    boot(derived(f.own), before=route)
    listens("NAT", "*", f.wildcard, f.own, f.own, warned=PORTS)
    keyed_ports_work()
    boot(explicit("*"), before=route)
    listens("NAT, all set to *", *["*"] * 4)
    all_ports_work(f.own)
    n1.run(f"nft delete table {f.nft} nat")


def tentative_address_is_a_late_address():
    boot(derived(f.own), before="echo 1000 >/proc/sys/net/ipv6/conf/eth0/dad_transmits; "
                                f"ip address add {f.ip2}/64 dev eth0")
    listens("tentative", "*", "*", f.own, f.own, warned=PORTS)
    n2.run(f"ip address delete {f.ip2}/64 dev eth0")
    address_arrives()


def ports_open_when_their_name_resolves():
    boot("client=late:7800,etcd=late:2379,metrics=late:7702", f.ip2, before=": >/etc/hosts")
    listens("unknown name", f.own, *[CLOSED] * 3, warned=list(PORTS)[1:])
    n2.run(f"grep 'etcd=late:2379: the name has no' /run/log; echo {f.ip2} late >/etc/hosts")
    listens("  after it resolves", *[f.own] * 4)
    all_ports_work("late")


def name_on_loopback_widens_only_the_keyed_ports():
    boot(derived("two"), f.ip2, before="echo 127.0.1.1 two >/etc/hosts")
    listens("name is 127.0.1.1", "*", "0.0.0.0", "127.0.1.1", "127.0.1.1", warned=PORTS)
    keyed_ports_work()


def member_starts_although_its_own_name_is_unknown():
    boot(derived("two"), f.ip2, before=": >/etc/hosts")
    listens("own name unknown", *[CLOSED] * 4, warned=PORTS)
    n2.run(f"echo {f.ip2} two >/etc/hosts")
    listens("  after it resolves", *[f.own] * 4)
    all_ports_work("two")


isolate(work)
install(work, build)
n1, n2 = (Machine(i, PRELUDE, work, None, None) for i in (1, 2))
try:
    for each in n1, n2:
        each.run("umask 077; echo what all machines of this test know >/run/key")
    print(" " * 28, *(f"{name:14}" for name in PORTS))
    for f in IPV6, IPV4:
        form(f.own)
        late_address_widens_only_the_keyed_ports_until_it_arrives()
        explicit_addresses_never_widen()
        etcd_does_not_inherit_a_wildcard_from_listen()
        ports_open_when_their_name_resolves()
        if f is IPV6:
            tentative_address_is_a_late_address()
        ports_work_behind_nat()
    form("two")
    name_on_loopback_widens_only_the_keyed_ports()
    member_starts_although_its_own_name_is_unknown()
    stop(n2)
except AssertionError:
    print("--- n2", n2.attempt("tail -n 20 /run/log; ss -ltn; cat /run/doctor")[1], sep="\n")
    raise
