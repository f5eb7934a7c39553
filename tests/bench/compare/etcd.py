"""Starts three members of etcd on loopback, and drives any gRPC port with etcd_load."""
import base64
import contextlib
import json
import os
import tempfile
import urllib.request

from cluster import BUILD, daemons, ports, run, start_relay, wait_for

ETCD = os.environ.get("BENCH_ETCD")
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def grpc(port, operation, clients, amount, token=""):
    """Returns what etcd_load prints, which is a rate unless `amount` is a number of keys."""
    return run(BUILD / "tests/bench/peers/etcd_load", port, operation, clients, amount,
               env={**os.environ, "ETCD_TOKEN": token})


def post(port, path, timeout=None, **body):
    request = urllib.request.Request(f"http://127.0.0.1:{port}/v3/{path}",
                                     json.dumps(body).encode())
    with opener.open(request, timeout=timeout) as answer:
        return json.load(answer)


def enable_auth(port):
    """Turns authentication on. Returns the token of a user with rights on etcd_load's keys only."""
    for name in "root", "app":
        post(port, "auth/user/add", name=name, password="word")
        post(port, "auth/role/add", name=name)
        post(port, "auth/user/grant", user=name, role=name)
    first, end = (base64.b64encode(key).decode() for key in (b"dbench/", b"dbench0"))
    post(port, "auth/role/grant", name="app",
         perm={"permType": "READWRITE", "key": first, "range_end": end})
    post(port, "auth/enable")
    return post(port, "auth/authenticate", name="app", password="word")["token"]


def is_follower(port):
    try:
        status = post(port, "maintenance/status")
    except OSError:
        return False
    return status.get("leader") not in (None, status["header"]["member_id"])


@contextlib.contextmanager
def etcd_members(round_trip_ms=0, first_data=None):
    """Yields the processes by client port. `first_data` is the first member's data directory."""
    clients, listens = [next(ports) for _ in range(3)], [next(ports) for _ in range(3)]
    peers = [next(ports) for _ in range(3)] if round_trip_ms else listens
    members = {f"n{i}": port for i, port in enumerate(peers)}
    with tempfile.TemporaryDirectory() as data:
        processes = [start_relay(round_trip_ms, zip(peers, listens))] if round_trip_ms else []
        try:
            for i in range(3):
                folder = first_data if i == 0 and first_data else f"{data}/{i}"
                command = daemons.etcd_command(ETCD, folder, clients[i], peers[i], name=f"n{i}",
                                               members=members, listen_port=listens[i])
                processes.append(daemons.spawn(command, os.devnull))
            wait_for("etcd", lambda: sum(map(is_follower, clients)) == 2)
            yield dict(zip(clients, processes[-3:]))
        finally:
            daemons.kill(*processes)


@contextlib.contextmanager
def etcd_follower(round_trip_ms=0, first_data=None):
    """Yields the client port of a follower."""
    with etcd_members(round_trip_ms, first_data) as members:
        yield next(filter(is_follower, members))
