"""Compares locks, elections, probes and the shape of watch responses with those of etcd.

    etcd_services.py ETCD_PROGRAM DIRECTORY REQUESTS PORT...

The arguments are those of etcd_differential.py. Calls that wait have connections of their own.
After each request, exactly those calls must end whose keys have reached the head of their queue.
"""
import base64
import collections
import json
import os
import random
import select
import sys
import threading
import time
import urllib.request

import daemons
from etcd_differential import LEASES, WAIT_S, Connection, b64, require_equal, start_etcd

NAMES = [b"job", b"", b"%a/\xff"]


def ask(connection, path, request):
    connection.send(path, json.dumps(request))
    return answer(connection)


def answer(connection):
    """etcd gives the code UNKNOWN to all errors of these services, so only the text counts."""
    result = connection.receive()
    if "code" in result:
        return {"message": result["message"].rpartition("desc = ")[2]}
    return {**result, "header": result["header"].get("revision")}


def until(what, condition):
    deadline = time.monotonic() + WAIT_S
    while not condition():
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.002)


def has_answer(connection):
    return bool(select.select([connection.socket], [], [], 0)[0])


def close(connection):
    connection.input.close()
    connection.socket.close()


def messages(port, path, request):
    connection, rest = Connection(port), b""
    connection.socket.settimeout(None if path == "election/observe" else WAIT_S)
    connection.send(path, json.dumps(request))
    for chunk in connection.chunks():
        *lines, rest = (rest + chunk).split(b"\n")
        yield from (json.loads(line).get("result", {}) for line in lines)


class Observer(threading.Thread):
    def __init__(self, port, name):
        super().__init__(daemon=True)
        self.port, self.request, self.pairs = port, {"name": b64(name)}, []
        self.start()

    def run(self):
        try:
            for message in messages(self.port, "election/observe", self.request):
                self.pairs.append(message.get("kv"))
        except ConnectionError:
            pass  # The test has ended, or `settle` reports the missing pair.


Waiter = collections.namedtuple("Waiter", "path name created connections")


class Queues:
    """Runs random requests on the same few queues in both servers."""

    def __init__(self, ports, etcd_port, seed):
        self.random, self.ports, self.etcd_port = random.Random(seed), ports, etcd_port
        self.nodes, self.etcd = [Connection(port) for port in ports], Connection(etcd_port)
        self.waiters, self.outcomes = {}, collections.Counter()
        self.observers = {name: [Observer(port, name) for port in (ports[-1], etcd_port)]
                          for name in NAMES}

    def compare(self, what, ours, theirs):
        require_equal(what, ours, theirs)
        self.outcomes[theirs.get("message", "ok")] += 1
        return theirs

    def both(self, path, request):
        pair = self.random.choice(self.nodes), self.etcd
        return self.compare(f"{path} {request}", *(ask(c, path, request) for c in pair))

    def queue(self, name):
        request = {"key": b64(name + b"/"), "range_end": b64(name + b"0"), "sort_order": "ASCEND",
                   "sort_target": "CREATE"}
        pair = self.random.choice(self.nodes), self.etcd
        ours, theirs = (ask(c, "kv/range", request) for c in pair)
        require_equal(f"the queue {name}", ours, theirs)
        return theirs.get("kvs", [])

    def created(self, server, key):
        pairs = ask(server, "kv/range", {"key": key}).get("kvs")
        return int(pairs[0]["create_revision"]) if pairs else 0

    def join(self, name, lease, key, value):
        if key in self.waiters:
            return
        path = self.random.choice(["lock/lock", "election/campaign"])
        request = {"name": b64(name), "lease": lease}
        if path == "election/campaign":
            request["value"] = value
        connections = Connection(self.random.choice(self.ports)), Connection(self.etcd_port)
        at_head = any(pair["key"] == key for pair in self.queue(name)[:1])
        for connection, server in zip(connections, (self.nodes[0], self.etcd)):
            connection.send(path, json.dumps(request))
            until(f"{path} {request}",
                  lambda: has_answer(connection) or not at_head and self.created(server, key))
        self.waiters[key] = Waiter(path, name, self.created(self.etcd, key), connections)

    def give_up(self):
        waiting = [k for k, w in self.waiters.items() if self.created(self.etcd, k) == w.created]
        for key in waiting[:1]:
            for connection in self.waiters.pop(key).connections:
                close(connection)
            for server in self.nodes[0], self.etcd:
                until("the deletion of a key", lambda: not self.created(server, key))
            self.outcomes["given up"] += 1

    def step(self):
        name, lease = self.random.choice(NAMES), self.random.choice(LEASES)
        key, value = b64(b"%s/%x" % (name, lease)), b64(b"v" * self.random.randrange(3))
        revision = self.created(self.etcd, key) or 1
        leader = {"name": b64(name), "key": key, "lease": lease,
                  "rev": revision + (self.random.random() < 0.2)}
        self.random.choices([
            lambda: self.join(name, lease, key, value), self.give_up,
            lambda: self.both("lock/unlock", {"key": key}),
            lambda: self.both("election/resign", {"leader": leader}),
            lambda: self.both("election/proclaim", {"leader": leader, "value": value}),
            lambda: self.both("election/leader", {"name": b64(name)}),
            lambda: self.both("lease/grant", {"ID": lease, "TTL": 100000}),
            lambda: self.both("lease/revoke", {"ID": lease}),
            # This key is that of a client which runs the recipe itself.
            lambda: self.both("kv/put", {"key": b64(name + b"/own"), "lease": lease}),
        ], [30, 2, 10, 10, 10, 5, 10, 3, 2])[0]()

    def settle(self):
        queues = {name: self.queue(name) for name in NAMES}
        for key, waiter in list(self.waiters.items()):
            queue = queues[waiter.name]
            lost = waiter.created and all(pair["key"] != key for pair in queue)
            if queue and int(queue[0]["create_revision"]) < waiter.created:
                assert lost or not has_answer(waiter.connections[0]), f"two holders: {queue}"
                continue
            ours, theirs = (answer(connection) for connection in waiter.connections)
            if lost:
                # etcd lets a candidate win whose key is gone, and 3.4 gives it a lock too.
                theirs = {"message": "mutex: session is expired"}
            self.compare(f"{waiter.path} of {base64.b64decode(key)}", ours, theirs)
            for connection in self.waiters.pop(key).connections:
                close(connection)
        for name, observers in self.observers.items():
            for observer in observers if queues[name] else []:
                until(f"the head of {name}", lambda: observer.pairs[-1:] == queues[name][:1])
            require_equal(f"the heads of {name}", *(observer.pairs for observer in observers))


def watch_shape(port, request, count):
    """Returns the revision, the number of events and the flag of each message of a watch."""
    shape = []
    for message in messages(port, "watch", {"create_request": request}):
        if "events" in message:
            shape.append([message["header"]["revision"], len(message["events"]),
                          message.get("fragment", False)])
        if sum(events for _, events, _ in shape) >= count:
            return shape


def compare_watches(queues, ports):
    first = int(queues.both("kv/put", {"key": b64(b"many")})["header"])
    for _ in range(1100):
        queues.both("kv/put", {"key": b64(b"many")})
    for size in 900, 900, 900, 1400, 10, 700:
        queues.both("kv/put", {"key": b64(b"large"), "value": b64(b"x" * 1000 * size)})
    ask(queues.nodes[-1], "kv/range", {"key": b64(b"large")})
    for key, count, fragment in (b"many", 1101, False), (b"large", 6, False), (b"large", 6, True):
        start = first + 1101 * (key == b"large")
        request = {"key": b64(key), "start_revision": start, "fragment": fragment}
        require_equal(f"the watch {request}", *(watch_shape(p, request, count) for p in ports))


def compare_the_rest(queues, ports):
    queues.both("auth/authenticate", {"name": "app", "password": "word"})
    for lease in LEASES:
        queues.both("lease/revoke", {"ID": lease})
    for lease, ttl in (7, 900), (5, 300), (9, 600), (6, 600):
        queues.both("lease/grant", {"ID": lease, "TTL": ttl})
    ours = ask(queues.nodes[0], "lease/leases", {})["leases"]
    require_equal("the leases", [lease["ID"] for lease in ours], ["5", "9", "6", "7"])
    key = ask(queues.nodes[0], "lock/lock", {"name": b64(b"no lease")})["key"]
    lease = int(base64.b64decode(key).rpartition(b"/")[2], 16)
    assert ask(queues.nodes[0], "lease/timetolive", {"ID": lease})["grantedTTL"] == "60"
    for page in "livez", "readyz", "metrics":
        assert urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            f"http://127.0.0.1:{ports[0]}/{page}").read().endswith(b"\n")


def main():
    program, directory, count, *ports = sys.argv[1:]
    seed = int(os.environ.get("ETCD_SEED", random.randrange(2**32)))
    print(f"# ETCD_SEED={seed}", flush=True)
    process, etcd_port = start_etcd(program, directory)
    try:
        queues = Queues([int(port) for port in ports], etcd_port, seed)
        for _ in range(int(count) // 5):
            queues.step()
            queues.settle()
        print(f"# equal answers of locks and elections: {dict(queues.outcomes)}")
        compare_watches(queues, (queues.ports[-1], etcd_port))
        compare_the_rest(queues, queues.ports)
    finally:
        daemons.kill(process)


main()
