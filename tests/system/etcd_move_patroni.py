"""Moves a running Patroni from three members of etcd to three of tallyfs, and back.

    etcd_move_patroni.py WORK BUILD ETCD_DIRECTORY

The commands come out of docs/etcd.md. WORK is an empty directory, BUILD has the programs of
tallyfs, and ETCD_DIRECTORY has etcd. n1 and n2 run Debian's Patroni, which logs in with a password.
"""
import glob
import json
import os
import re
import shutil
import sys
import threading
import time
from pathlib import Path

import psycopg2

from machines import HERE, Machine, install, isolate, shell

WORK, BUILD, ETCD = (Path(word).resolve() for word in sys.argv[1:])
PAGE = (HERE.parents[1] / "docs/etcd.md").read_text()
TTL_S, RETRY_S = 20, 4
# These functions stand in for etcd's unit, and for the user who types the password of root.
PRELUDE = """cd /; exec 2>&1
systemctl() {
    case "$*" in
    *stop*etcd* | *disable*etcd*) pkill -x etcd; while pgrep -x -r R,S,D etcd; do sleep 0.1; done ;;
    *etcd) (set -a; . /etc/default/etcd; exec setpriv --reuid etcd --regid etcd --clear-groups \\
        etcd --data-dir /var/lib/etcd/default >>/run/etcd.log 2>&1) & ;;
    *) command systemctl "$@" ;;
    esac
}
etcdctl() {
    case "$*" in *"--user root "*) set -- --password secret "$@" ;; esac
    command etcdctl --dial-timeout 30s --command-timeout 30s "$@"
}
tallyctl() { command tallyctl --timeout 30s "$@"; }
"""
TLS = "/etc/tallyfs/tls"
ETCDCTL = f"etcdctl --endpoints https://10.0.0.1:2379 --cacert {TLS}/ca.crt "
AS_ROOT = ETCDCTL + "--user root "
n = {}  # the machines, by their names


def blocks(title):
    """Returns the machines and the text of each block of a section."""
    section = PAGE.split(f"\n## {title}\n")[1].split("\n## ")[0]
    return re.findall(r"^ *```sh\n *# on ([^\n]*)\n(.*?)^ *```", section, re.M | re.S)


def follow(block, token=""):
    names, text = block
    return [n[name].run(text.replace("TOKEN", token)) for name in names.split(", ")][-1]


def connect(name):
    connection = psycopg2.connect(host=f"10.0.0.{name[1]}", user="postgres", connect_timeout=10)
    connection.autocommit = True
    return connection.cursor()


def sql(session, statement):
    session.execute(statement)
    return session.fetchone() if session.description else None


class Writer(threading.Thread):
    """Adds rows in one session. A demotion or a restart of the primary would end that session."""
    rows = 0

    def run(self):
        session = connect("n1")
        while True:
            sql(session, "insert into t default values")
            self.rows += 1
            time.sleep(0.1)


def start_etcd():
    cluster = ",".join(f"n{i}=http://10.0.0.{i}:2380" for i in (1, 2, 3))
    shell('cd "$1"; sh "$2"', WORK, HERE.parent / "cluster/etcd/certificates.sh")
    for i in 1, 2, 3:
        n[f"n{i}"] = machine = Machine(i, PRELUDE, WORK, None, None)
        machine.run(f"""echo etcd:x:7379:7379::/:/bin/false >>/etc/passwd
            echo etcd:x:7379: >>/etc/group
            install -d /etc/default /etc/patroni
            install -d -o etcd -m 700 /var/lib/etcd
            install -D -m 644 -t {TLS} {WORK}/ca.crt {WORK}/server.crt
            install -m 600 -t {TLS} {WORK}/server.key
            install -o etcd -m 600 -t /var/lib/etcd {WORK}/server.crt {WORK}/server.key
            printf 'ETCD_%s\n' NAME=n{i} INITIAL_CLUSTER={cluster} >/etc/default/etcd \\
                LISTEN_PEER_URLS=http://10.0.0.{i}:2380 LISTEN_CLIENT_URLS=https://0.0.0.0:2379 \\
                INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.{i}:2380 \\
                ADVERTISE_CLIENT_URLS=https://10.0.0.{i}:2379 \\
                CERT_FILE=/var/lib/etcd/server.crt KEY_FILE=/var/lib/etcd/server.key
            systemctl start etcd""")
    n["n1"].until(ETCDCTL + "endpoint health")
    for command in ("user add root:secret", "user grant-role root root", "role add pg",
                    "role grant-permission pg --prefix readwrite /service/",
                    "user add patroni:word", "user grant-role patroni pg", "auth enable"):
        n["n1"].run(ETCDCTL + command)


def start_patroni():
    for name, role in ("n1", "leader"), ("n2", "replica"):
        address = f"10.0.0.{name[1]}"
        n[name].file("/etc/patroni/config.yml").write_text(json.dumps({
            "scope": "pg", "name": name,
            "etcd3": {"hosts": "10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379", "username": "patroni",
                      "password": "word", "protocol": "https", "cacert": f"{TLS}/ca.crt",
                      "use_proxies": True},
            "restapi": {"listen": f"{address}:8008", "connect_address": f"{address}:8008"},
            "bootstrap": {"initdb": ["no-sync"],
                          "dcs": {"ttl": TTL_S, "loop_wait": 2, "retry_timeout": RETRY_S}},
            "postgresql": {"listen": f"{address}:5432", "connect_address": f"{address}:5432",
                           "bin_dir": max(glob.glob("/usr/lib/postgresql/*/bin")),
                           "data_dir": "/var/lib/postgresql/data",
                           "pg_hba": ["host all,replication all 10.0.0.0/24 trust"],
                           "parameters": {"unix_socket_directories": "", "fsync": "off",
                                          "shared_buffers": "16MB", "autovacuum": "off",
                                          "dynamic_shared_memory_type": "mmap"},
                           "authentication": {user: {"username": "postgres"}
                                              for user in ("superuser", "replication")}}}))
        n[name].run("""install -d -o postgres /var/lib/postgresql
            HOME=/var/lib/postgresql setpriv --reuid postgres --regid postgres --clear-groups \\
                patroni /etc/patroni/config.yml >/run/patroni.log 2>&1 &""")
        n[name].until(f"curl -fsS {address}:8008/{role}")
    sql(connect("n1"), "create table t ()")


def identity():
    """Returns the start of each postmaster, and the timeline that it writes or receives."""
    start = "select pg_postmaster_start_time(), pg_is_in_recovery(), "
    return [sql(connect("n1"), start + "left(pg_walfile_name(pg_current_wal_lsn()), 8)"),
            sql(connect("n2"), start + "(select received_tli from pg_stat_wal_receiver)")]


def key(name):
    return json.loads(n["n1"].run(AS_ROOT + f"get -w json /service/pg/{name}"))["kvs"][0]


def move(steps, server):
    """Runs the steps during a pause of Patroni. `server` must own the port afterwards."""
    pause, resume = blocks("Moving Patroni")
    follow(pause)
    before = [key("initialize"), key("config")]
    steps()
    for machine in n.values():
        machine.until(f"ss -Hltnp sport = 2379 | grep '\"{server}\"'")
    n["n1"].until(AS_ROOT + "get /service/pg/config")
    assert [key("initialize"), key("config")] == before
    n["n1"].fails(ETCDCTL + "get /service/pg/config", "user name is empty")
    n["n1"].until("patronictl -c /etc/patroni/config.yml list -f tsv >/run/list; cat /run/list; "
                  "grep 'n1.*Leader' /run/list; grep 'n2.*Replica' /run/list")
    follow(resume)
    # Patroni must now keep its lock and its replica for longer than the TTL of their leases.
    replica, end = connect("n2"), time.monotonic() + TTL_S + RETRY_S
    while time.monotonic() < end:
        n["n3"].prints(AS_ROOT + "get --print-value-only /service/pg/leader", "n1")
        time.sleep(1)
    assert key("leader")["lease"] and key("members/n2")["lease"]
    assert writer.is_alive() and identity() == first_identity
    rows = writer.rows
    while sql(replica, "select count(*) from t")[0] < rows:
        assert time.monotonic() < end + TTL_S, "the replica lags"
        time.sleep(0.1)


def await_lost_store():
    """Makes the outage long enough that a Patroni without a pause would demote its primary."""
    n["n1"].until("grep -q 'DCS is not accessible' /run/patroni.log && : >/run/patroni.log")


def move_in():
    stop, *others = blocks("Moving from etcd")
    # n1 stops last, so it has the newest database.
    follow((", ".join(reversed(stop[0].split(", "))), stop[1]))
    await_lost_store()
    token = ""
    for block in others:
        token = (re.findall(r"tallyctl join - <<< (\S+)", follow(block, token)) or [token])[-1]


def move_back():
    close, save, restore = blocks("Moving back to etcd")
    follow(close)
    await_lost_store()
    follow(save)
    for name in "n2", "n3":
        shutil.copy(n["n1"].file("/var/backups/back.db"), n[name].file("/var/backups"))
    follow(restore)


isolate(WORK)
install(WORK, BUILD)
for program in ETCD.glob("etcd*"):
    shutil.copy(program, WORK / "run/tallyfs/bin")
os.environ.update(ETCDCTL_API="3", no_proxy="*", LC_ALL="C.UTF-8")
shell('chmod 755 "$1"; ip address add 10.0.0.9/24 dev switch', WORK)
try:
    start_etcd()
    start_patroni()
    writer = Writer(daemon=True)
    writer.start()
    n["n1"].until("psql -h 10.0.0.1 -U postgres -Atc 'table pg_stat_replication' | grep streaming")
    first_identity = identity()
    for steps, server in (move_in, "tallyfs"), (move_back, "etcd"):
        began = time.monotonic()
        move(steps, server)
        print(f"PASS {steps.__name__:24} {time.monotonic() - began:5.1f} s", flush=True)
    print(f"one session has written {writer.rows} rows, on one timeline and one postmaster")
except Exception:
    for machine in n.values():
        print(f"--- the logs of {machine.name}",
              machine.attempt("tail -n 30 /run/journal /run/*.log")[1], sep="\n")
    raise
