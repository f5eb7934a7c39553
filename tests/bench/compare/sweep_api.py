"""The sweep's workloads for etcd's API. One Python client drives a follower of three members.

Each gets its side, a name of its own, its size and the turn. It prepares, yields, does the measured
work, yields, and cleans up. Its docstring is the title of its row."""
import contextlib
import os
from types import SimpleNamespace

from cluster import BUILD, Cluster, Unmeasured
from etcd import ETCD, etcd_members, is_follower
from grpc_client import Client, field, fields
from scale import ApiNode, batches

VALUE = b"x" * 100
WORKLOADS = {}


def sizes(*numbers):
    def register(workload):
        if ETCD:
            WORKLOADS[workload] = numbers
        return workload
    return register


@contextlib.contextmanager
def sides(_):
    def side(port, servers):
        return SimpleNamespace(port=port, client=Client(port), servers=servers, counts_client=False)

    with etcd_members() as etcd, Cluster(BUILD, node_class=ApiNode) as ours:
        both = {"etcd": side(next(filter(is_follower, etcd)), list(etcd.values())),
                "tallyfs": side(ours.follower().api_port, [node.process for node in ours.nodes])}
        yield lambda _: both


def key(text):
    return field(1, text.encode())


def prefix(text):
    return key(text + "/") + field(2, f"{text}0".encode())


def fill(side, keys, more=b""):
    """Puts the keys, 100 at a time, and returns the last revision."""
    puts = [field(2, field(2, key(text) + field(2, VALUE) + more)) for text in keys]
    answers = side.client.call_many("KV/Txn", map(b"".join, batches(puts, 100)))
    return fields(fields(answers[-1])[1])[3]


def expect(got, wanted):
    if got != wanted:
        raise Unmeasured(f"an answer has {got} in place of {wanted}")


@sizes(100, 100_000)
def put(side, name, size, _):
    """50 puts of {} bytes"""
    requests = [key(name) + field(2, os.urandom(size)) for _ in range(50)]
    yield
    side.client.call_many("KV/Put", requests)
    yield


@sizes(100, 1_000_000)
def get(side, name, size, _):
    """50 gets of {} bytes"""
    side.client.call("KV/Put", key(name) + field(2, os.urandom(size)))
    yield
    side.client.call_many("KV/Range", [key(name)] * 50)
    yield


@sizes(100, 5000)
def txn(side, name, size, turn):
    """txns that create {} keys"""
    yield
    fill(side, (f"/{name}/{turn}/{i}" for i in range(size)))
    yield


@sizes(10, 10_000)
def listing(side, name, size, turn):
    """10 gets of a prefix, {} keys"""
    if turn == 0:
        fill(side, (f"/{name}/{i}" for i in range(size)))
    yield
    answers = side.client.call_many("KV/Range", [prefix(f"/{name}")] * 10)
    yield
    expect(fields(answers[0])[4], size)


@sizes(100, 5000)
def escaped(side, name, size, turn):
    """100 gets below one of {} keys"""
    if turn == 0:
        fill(side, (f"/{name}/{i}{below}" for below in ("", "/a") for i in range(size)))
    yield
    answers = side.client.call_many("KV/Range", [prefix(f"/{name}/{i}") for i in range(100)])
    yield
    expect(fields(answers[0])[4], 1)


def delete(side, name, size, below):
    fill(side, (f"/{name}/{i}{below}" for i in range(size)))
    yield
    answer = side.client.call("KV/DeleteRange", prefix(f"/{name}"))
    yield
    expect(answer[2], size)


@sizes(10, 5000)
def delete_flat(side, name, size, turn):
    """delete a prefix of {} keys"""
    return delete(side, f"{name}-{turn}", size, "")


@sizes(10, 2000)
def delete_deep(side, name, size, turn):
    """delete {} keys, 5 levels deep"""
    return delete(side, f"{name}-{turn}", size, "/a/b/c/d")


@contextlib.contextmanager
def watchers(side, ranges):
    """Creates a watcher for each range on a new connection. Yields a function that receives."""
    requests = [field(1, one) for one in ranges]
    with contextlib.closing(Client(side.port)) as client:
        stream = client.open("Watch/Watch", requests[0], last=False)
        client.send(stream, requests[1:])
        yield lambda count: [fields(client.receive(stream)) for _ in range(count)]


@sizes(100, 10_000)
def watch_create(side, name, size, _):
    """create {} watchers"""
    yield
    with watchers(side, (key(f"/{name}/{i}") for i in range(size))) as receive:
        expect(sum(3 in answer and 4 not in answer for answer in receive(size)), size)
        yield


@sizes(10, 5000)
def watch_one(side, name, size, _):
    """100 puts, for one of {} watchers"""
    with watchers(side, (key(f"/{name}/{i}") for i in range(size))) as receive:
        receive(size)
        yield
        for i in range(100):
            side.client.call("KV/Put", key(f"/{name}/{i % size}"))
            receive(1)
        yield


@sizes(10, 1000)
def watch_all(side, name, size, _):
    """10 puts, for all of {} watchers"""
    with watchers(side, [prefix(f"/{name}")] * size) as receive:
        receive(size)
        yield
        for i in range(10):
            side.client.call("KV/Put", key(f"/{name}/{i}"))
            receive(size)
        yield


@sizes(500, 10_000)
def watch_again(side, name, size, turn):
    """100 watchers resume, {} revisions"""
    if turn == 0:
        side.starts = []
        for i in range(100):
            side.starts.append(fill(side, [f"/{name}/{i}"]))
            side.client.call_many("KV/Put", [key(f"/{name}-busy/{j}") + field(2, VALUE)
                                             for j in range(size // 100 - 1)], 64)
    yield
    with watchers(side, (key(f"/{name}/{i}") + field(3, start)
                         for i, start in enumerate(side.starts))) as receive:
        expect(sum(11 in answer for answer in receive(200)), 100)
        yield


def grant(side, count):
    answers = side.client.call_many("Lease/LeaseGrant", [field(1, 3600)] * count, 64)
    return [fields(answer)[2] for answer in answers]


@sizes(100, 2000)
def lease_grant(side, _, size, __):
    """grant {} leases"""
    yield
    grant(side, size)
    yield


@sizes(100, 2000)
def lease_renew(side, _, size, turn):
    """renew {} leases on one stream"""
    if turn == 0:
        side.renewals = [field(1, lease) for lease in grant(side, size)]
    with contextlib.closing(Client(side.port)) as client:
        yield
        stream = client.open("Lease/LeaseKeepAlive", side.renewals[0], last=False)
        client.send(stream, side.renewals[1:])
        answers = [client.receive(stream) for _ in range(size)]
        yield
    expect({fields(answer).get(3) for answer in answers}, {3600})


@sizes(10, 5000)
def lease_revoke(side, name, size, turn):
    """revoke a lease with {} keys"""
    lease, = grant(side, 1)
    fill(side, (f"/{name}/{turn}/{i}" for i in range(size)), field(3, lease))
    yield
    side.client.call("Lease/LeaseRevoke", field(1, lease))
    yield
