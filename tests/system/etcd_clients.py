"""Runs Debian's Patroni with PostgreSQL, and two Python libraries, on three tallyfs nodes.

    etcd_clients.py TALLYFS_PROGRAM

`make check-etcd` starts this script in new network, mount and PID namespaces. So the ports are
fixed, and no server or mount outlives the script. The certificates come out of docs/etcd.md, and
so does Patroni's section `etcd3`.
"""
import contextlib
import glob
import os
import queue
import re
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path

import etcd3
import etcd3gw
import psutil
import psycopg2
import yaml

import daemons

TOP = Path(__file__).resolve().parents[2]
TALLYFS = os.path.abspath(sys.argv[1])
WAIT_S = 120
NODES = (1, 2, 3)
MEMBERS = {"a": 1, "b": 2}
processes = {}


def run(*command):
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                            timeout=WAIT_S)
    assert result.returncode == 0, f"{command}: {result.stdout}"
    return result.stdout


def start(name, *command, **options):
    processes[name] = daemons.spawn(command, f"{name}.log", **options)


def until(what, condition):
    """Waits until the condition gives a true value, and returns that value."""
    deadline, error = time.monotonic() + WAIT_S, None
    while time.monotonic() < deadline:
        try:
            if value := condition():
                return value
        except (OSError, psycopg2.Error) as e:
            error = e
        time.sleep(0.2)
    raise AssertionError(f"waited in vain until {what}; the last error: {error}")


def status(node):
    return daemons.status(f"mnt{node}")


def leader():
    return next((n for n in NODES if f"n{n}" in processes and status(n)["role"] == "leader"), None)


def key_file(key):
    """Returns the file of a key, on the mount of a node that runs."""
    node = next(n for n in NODES if f"n{n}" in processes)
    return Path(f"mnt{node}/etcd/{'%' if key.startswith('/') else ''}{key}")


def start_nodes(*nodes):
    cluster = "/".join(f"n{n}=127.0.0.1:770{n}" for n in NODES)
    for n in nodes:
        os.makedirs(f"mnt{n}", exist_ok=True)
        start(f"n{n}", *daemons.tallyfs_command(
            TALLYFS, f"data{n}", f"mnt{n}", f"name=n{n},cluster={cluster},retain=5s",
            f"etcd=10.0.0.{n}:2379,etcd_tls={os.getcwd()},etcd_root=etcd"))
    for n in nodes:
        until(f"n{n} serves", lambda: status(n) and os.listdir(f"mnt{n}") is not None)


def kill_node(node):
    daemons.kill(processes.pop(f"n{node}"))
    run("umount", "-l", f"mnt{node}")


def start_member(name):
    page = (TOP / "docs/etcd.md").read_text()
    section = re.search(r"^etcd3:\n( .+\n)+", page, re.M)[0]
    api, database = (f"127.0.0.1:{port + MEMBERS[name]}" for port in (8008, 5432))
    Path(f"{name}.yml").write_text(section.replace("/etc/patroni", os.getcwd()) + yaml.dump({
        "scope": "pg", "name": name,
        "restapi": {"listen": api, "connect_address": api},
        "bootstrap": {"initdb": ["no-sync", "data-checksums", {"auth": "trust"}],
                      "dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 9,
                              "postgresql": {"use_pg_rewind": True}}},
        "postgresql": {"listen": database, "connect_address": database,
                       "bin_dir": max(glob.glob("/usr/lib/postgresql/*/bin")),
                       "data_dir": os.path.abspath(f"pg/{name}"),
                       "pgpass": os.path.abspath(f"pg/{name}.pgpass"),
                       "parameters": {"unix_socket_directories": "", "fsync": "off",
                                      "shared_buffers": "16MB", "autovacuum": "off",
                                      "dynamic_shared_memory_type": "mmap"},
                       "authentication": {role: {"username": "postgres"}
                                          for role in ("superuser", "replication")}}}))
    start(name, "/usr/bin/patroni", f"{name}.yml", user="postgres", group="postgres")


def kill_member(name):
    """Kills Patroni and its PostgreSQL, as the death of their machine would."""
    postmaster = psutil.Process(int(Path(f"pg/{name}/postmaster.pid").read_text().split()[0]))
    daemons.kill(processes.pop(name))
    postmaster.suspend()
    for process in postmaster.children() + [postmaster]:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.kill()


@contextlib.contextmanager
def session(name):
    """Gives a function that runs a statement, and returns the first value of the result."""
    connection = psycopg2.connect(host="127.0.0.1", port=5432 + MEMBERS[name], user="postgres",
                                  connect_timeout=10)
    connection.autocommit = True
    cursor = connection.cursor()

    def query(statement):
        cursor.execute(statement)
        return cursor.fetchone()[0] if cursor.description else None

    with contextlib.closing(connection):
        yield query


def sql(name, statement):
    with session(name) as query:
        return query(statement)


IS_PRIMARY = "select not pg_is_in_recovery()"


class PrimaryCheck(threading.Thread):
    """Counts how often both members answered, and how often both were primaries."""
    samples = violations = 0

    def run(self):
        while True:
            with contextlib.suppress(psycopg2.Error), session("a") as a, session("b") as b:
                while True:
                    # A demotion ends all sessions. So `a` was a primary while `b` answered.
                    self.violations += all([a(IS_PRIMARY), b(IS_PRIMARY), a(IS_PRIMARY)])
                    self.samples += 1
                    time.sleep(0.05)
            time.sleep(0.2)


def await_primary(name):
    until(f"{name} is the primary",
          lambda: key_file("/service/pg/leader").read_text() == name and sql(name, IS_PRIMARY))


def await_pair(primary, replica, rows):
    """Adds a row, and waits until the replica has that many, and Patroni knows it as running."""
    await_primary(primary)
    sql(primary, "create table if not exists t (); insert into t default values")
    until(f"{replica} has {rows} rows", lambda: sql(replica, "select count(*) from t") == rows)
    member = key_file(f"/service/pg/members/{replica}")
    until(f"{replica} is a running replica",
          lambda: all(word in member.read_text() for word in ('"running"', '"replica"')))


def switch_over(old, new):
    run("/usr/bin/patronictl", "-c", "a.yml", "switchover", "--force", "--master", old,
        "--candidate", new)


def bootstrap():
    start_member("a")
    await_primary("a")
    start_member("b")
    await_pair("a", "b", 1)


def switchover():
    switch_over("a", "b")
    await_pair("b", "a", 2)


def killed_primary():
    kill_member("b")
    await_primary("a")
    start_member("b")
    await_pair("a", "b", 3)


def killed_tallyfs_leader():
    """The primary must keep its session for longer than the TTL of its lease."""
    node = until("a node leads", leader)
    with session("a") as query:
        kill_node(node)
        for _ in range(25):
            assert query(IS_PRIMARY + " from pg_sleep(1)")
    await_pair("a", "b", 4)
    switch_over("a", "b")
    await_pair("b", "a", 5)
    start_nodes(node)


def each_node_killed():
    """Each member uses one node at a time, so each must change to another node here."""
    for node in NODES:
        kill_node(node)
        until("a node leads", leader)
        files = [key_file(f"/service/pg/members/{name}") for name in MEMBERS]
        before = [file.read_text() for file in files]
        await_pair("b", "a", 5 + node)
        until("both members have reported their new WAL position",
              lambda: all(file.read_text() != old for file, old in zip(files, before)))
        start_nodes(node)


def restart_after_idle_time():
    """Patroni watches from the revision of its read, which is now also the compact revision.

    Without that watch, a member would see no change. The members stop for the idle time, because
    a primary of Patroni 3.0.2 puts the key `status` in each round.
    """
    for name in "a", "b":
        processes[name].terminate()
        processes.pop(name).wait(WAIT_S)
    until("the leases have expired", lambda: not key_file("/service/pg/members").exists())
    until("all history is compacted",
          lambda: all(s["compact_revision"] == s["revision"] for s in map(status, NODES)))
    for node in NODES:
        kill_node(node)
    start_nodes(*NODES)
    start_member("b")
    await_primary("b")
    start_member("a")
    await_pair("b", "a", 9)
    switch_over("b", "a")
    await_pair("a", "b", 10)


def library_etcd3():
    client = etcd3.client("10.0.0.1", 2379, "ca.crt", "client.key", "client.crt", timeout=WAIT_S)
    client.put("grpc/a", "1")
    assert key_file("grpc/a").read_text() == "1"
    events = queue.Queue()
    client.add_watch_prefix_callback("grpc/", events.put)
    key_file("grpc/a").write_text("2")
    assert events.get(timeout=WAIT_S).events[0].value == b"2"
    assert not client.replace("grpc/a", "1", "3") and client.replace("grpc/a", "2", "3")
    lease = client.lease(WAIT_S)
    client.put("grpc/b", "4", lease)
    assert lease.refresh()[0].TTL == WAIT_S and lease.keys == [b"grpc/b"]
    lease.revoke()
    assert [value for value, _ in client.get_prefix("grpc/")] == [b"3"]
    with client.lock("job") as lock:
        assert lock.is_acquired() and key_file("/locks/job").exists()
    assert client.delete("grpc/a") and client.get("grpc/a") == (None, None)
    assert len(list(client.members)) == 3 and client.status().leader


def library_etcd3gw():
    client = etcd3gw.client("10.0.0.2", 2379, ca_cert="ca.crt", cert_key="client.key",
                            cert_cert="client.crt", protocol="https", timeout=WAIT_S)
    assert client.create("json/a", "1") and not client.create("json/a", "2")
    assert key_file("json/a").read_text() == "1"
    revision = int(client.get("json/a", metadata=True)[0][1]["mod_revision"])
    events, cancel = client.watch("json/a", start_revision=revision + 1)
    key_file("json/a").write_text("2")
    assert next(events)["kv"]["value"] == b"2"
    cancel()
    assert not client.replace("json/a", "1", "3") and client.replace("json/a", "2", "3")
    lease = client.lease(WAIT_S)
    client.put("json/b", "4", lease)
    assert lease.refresh() == WAIT_S and lease.keys() == [b"json/b"]
    lease.revoke()
    assert [value for value, _ in client.get_prefix("json/")] == [b"3"]
    with client.lock("job") as lock:
        assert lock.is_acquired() and not client.lock("job").acquire()
    assert client.delete("json/a") and client.get("json/a") == []
    assert len(client.members()) == 3 and client.status()["leader"]


def prepare():
    run("ip", "link", "set", "lo", "up")
    for node in NODES:
        run("ip", "address", "add", f"10.0.0.{node}/32", "dev", "lo")
    run("sh", TOP / "tests/cluster/etcd/certificates.sh")
    os.mkdir("pg")
    for name in "pg", "client.key":
        shutil.chown(name, "postgres")
    start_nodes(*NODES)
    os.mkdir("mnt1/etcd", 0o700)


def main():
    assert os.getpid() == 2, "run `make check-etcd`"
    # The clients would obey variables such as https_proxy and REQUESTS_CA_BUNDLE.
    os.environ.clear()
    os.environ.update(PATH="/usr/sbin:/usr/bin:/sbin:/bin", LC_ALL="C.UTF-8")
    # This file system disappears with the mount namespace.
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/var/tmp")
    os.chdir("/var/tmp")
    check = PrimaryCheck(daemon=True)
    check.start()
    for step in (prepare, bootstrap, switchover, killed_primary, killed_tallyfs_leader,
                 each_node_killed, restart_after_idle_time, library_etcd3, library_etcd3gw):
        begin = time.monotonic()
        try:
            step()
            assert check.is_alive() and not check.violations, "there were two primaries"
        except Exception:
            print(run("sh", "-c", "tail -n 30 *.log"), f"FAIL {step.__name__}", sep="\n")
            raise
        print(f"PASS {step.__name__:24} {time.monotonic() - begin:5.1f} s", flush=True)
    assert check.samples > 0
    print(f"never two primaries in {check.samples} samples")


main()
