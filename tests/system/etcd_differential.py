"""Sends the same random requests to tallyfs and to etcd, and compares answers and events.

    etcd_differential.py ETCD_PROGRAM DIRECTORY REQUESTS PORT...

The ports are those of tallyfs nodes whose store has had no change yet. The script starts etcd
itself, with its data in DIRECTORY. ETCD_SEED=n repeats a run. Both servers are asked through their
JSON gateways. docs/etcd.md lists the differences that this script allows.
"""
import base64
import collections
import json
import os
import random
import socket
import sys
import threading
import time

import daemons
from ports import free_port

WAIT_S = 60
SEGMENTS = [b"a", b"a", b"b", b"b", b"", b"", b".", b"..", b"%", b"%a", b"%a=", b"a-", b"a0", b"!",
            b"a@3", b"@watch", b"\0", b"\xff", b"x y\n", b"n" * 84, b"n" * 85, b"\1" * 300]
LEASES = [1, 2, -3, 2**63 - 1]


def b64(data):
    return base64.b64encode(data).decode()


class Connection:
    """A minimal HTTP/1.1 client. http.client would take most of the test's time."""

    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), WAIT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")

    def send(self, path, body, token=None):
        head = f"POST /v3/{path} HTTP/1.1\r\nHost: test\r\nContent-Length: {len(body)}\r\n"
        head += f"Authorization: {token}\r\n" if token else ""
        self.socket.sendall(f"{head}\r\n{body}".encode())

    def fields(self):
        return dict(line.lower().partition(b":")[::2] for line in iter(self.line, b""))

    def line(self):
        line = self.input.readline()
        if not line:
            raise ConnectionError("the server has closed the connection")
        return line.strip()

    def chunks(self):
        length = self.fields().get(b"content-length")
        if length:
            yield self.input.read(int(length))
            return
        while size := int(self.line(), 16):
            yield self.input.read(size)
            self.line()
        self.fields()

    def receive(self):
        return json.loads(b"".join(self.chunks()))


class Requests:
    """Makes random requests on a small, changing set of keys, so that they often meet."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.revision = 1
        self.keys = [self.fresh_key() for _ in range(40)]

    def chance(self, share):
        return self.random.random() < share

    def fresh_key(self):
        return b"/".join(self.random.choices(SEGMENTS, k=self.random.randint(1, 3))) or b"/"

    def key(self):
        if self.chance(0.005):
            self.keys[self.random.randrange(len(self.keys))] = self.fresh_key()
        return b"" if self.chance(0.002) else self.random.choice(self.keys)

    def value(self):
        size = 40000 if self.chance(0.002) else self.random.randint(0, 2)
        return b64(self.random.choice([b"v", b"\0", b"w"]) * size)

    def some_revision(self):
        return max(0, self.revision + 1 - int(self.random.expovariate(0.05)))

    def maybe(self, request, share, **fields):
        request.update({name: value for name, value in fields.items() if self.chance(share)})
        return request

    def span(self, share, open_ended=True):
        key = self.key()
        if not self.chance(share):
            return {"key": b64(key)}
        key = key[:self.random.randint(1, 4)] if self.chance(0.5) else key
        ends = [self.key(), key + b"\xff", key + b"0", key + b"\0"] + [b"\0"] * open_ended
        end = self.random.choice(ends)
        return {"key": b64(key), "range_end": b64(end if open_ended or end != b"\0" else b"\1")}

    def range(self):
        request = self.maybe(self.span(0.7), 0.3, limit=self.random.randint(1, 5),
                             sort_order=self.random.randrange(3))
        self.maybe(request, 0.1, keys_only=True, count_only=True, revision=self.some_revision())
        self.maybe(request, 0.04, **{f"{bound}_{field}_revision": self.some_revision()
                                     for bound in ("min", "max") for field in ("mod", "create")})
        return self.maybe(request, 0.2, sort_target=self.random.randrange(5))

    def put(self):
        request = {"key": b64(self.key())}
        self.maybe(request, 0.05, ignore_value=True, ignore_lease=True)
        self.maybe(request, 0.1 if "ignore_value" in request else 1, value=self.value())
        self.maybe(request, 0.15, lease=self.random.choice(LEASES))
        return self.maybe(request, 0.4, prev_kv=True)

    def delete(self, open_ended=True):
        return self.maybe(self.span(0.2, open_ended), 0.5, prev_kv=True)

    def compare(self):
        target = self.random.randrange(5)
        name, value = [("version", self.random.randrange(3)),
                       ("create_revision", self.random.choice([0, self.some_revision()])),
                       ("mod_revision", self.some_revision()), ("value", self.value()),
                       ("lease", self.random.choice([0] + LEASES))][target]
        return {**self.span(0.2), "target": target, "result": self.random.randrange(4), name: value}

    def operation(self, depth):
        kind = self.random.choices(["range", "put", "delete_range", "txn"], [3, 3, 1, depth < 2])[0]
        make = {"range": self.range, "put": self.put, "delete_range": lambda: self.delete(False),
                "txn": lambda: self.txn(depth + 1)}[kind]
        return {"request_" + kind: make()}

    def txn(self, depth=0):
        branches = {name: [self.operation(depth) for _ in range(self.random.randrange(4))]
                    for name in ("success", "failure")}
        return {"compare": [self.compare() for _ in range(self.random.randrange(3))], **branches}

    def lease(self):
        return {"ID": self.random.choice(LEASES)}

    def compaction(self):
        return {"revision": self.random.choices([self.some_revision(), 0, -1], [8, 1, 1])[0]}

    def next(self):
        path, make = self.random.choices([
            ("kv/range", self.range), ("kv/put", self.put), ("kv/deleterange", self.delete),
            ("kv/txn", self.txn), ("lease/grant", lambda: {**self.lease(), "TTL": 100000}),
            ("lease/revoke", self.lease), ("lease/keepalive", self.lease), ("lease/leases", dict),
            ("lease/timetolive", lambda: {**self.lease(), "keys": True}),
            ("kv/compaction", self.compaction),
        ], [25, 25, 6, 35, 4, 1, 1, 1, 2, 1.5])[0]
        return path, make()


def normalize(path, answer):
    """Removes the ids of the servers, the time that a lease has left, and unspecified orders."""
    answer = answer.get("result", answer)
    if "code" in answer:
        return {"code": answer["code"], "message": answer["message"]}
    answer["header"] = answer["header"].get("revision")
    if path == "lease/timetolive":
        answer["TTL"] = int(answer["TTL"]) > 0
        answer.get("keys", []).sort()
    answer.get("leases", []).sort(key=lambda lease: lease["ID"])
    return answer


def forget_ties(request, answer):
    """etcd's sort is not stable beyond 12 keys. Reduces such a result to its sorted field."""
    target = request.get("sort_target", 0)
    if target and int(answer.get("count", 0)) > 12:
        field = [None, "version", "create_revision", "mod_revision", "value"][target]
        answer["kvs"] = [pair.get(field) for pair in answer.get("kvs", [])]
    branch = request.get("success" if answer.get("succeeded") else "failure", [])
    for operation, response in zip(branch, answer.get("responses", [])):
        forget_ties(*operation.values(), *response.values())


def writes(operation):
    """Returns the puts and the deletions of an operation, in all its branches."""
    (kind, request), = operation.items()
    if kind == "request_txn":
        return [w for inner in request["success"] + request["failure"] for w in writes(inner)]
    return [] if kind == "request_range" else [(kind, request)]


def deletes_nested_put(txn):
    """etcd overlooks a key that one nested Txn puts and a later one deletes. tallyfs refuses it."""
    for branch in txn["success"], txn["failure"]:
        put = []
        for operation in (o for o in branch if "request_txn" in o):
            for deletion in (r for kind, r in writes(operation) if kind != "request_put"):
                first, end = (base64.b64decode(deletion.get(n, "")) for n in ("key", "range_end"))
                if any(first <= key < (end or first + b"\0") for key in put):
                    return True
            put += [base64.b64decode(r["key"]) for kind, r in writes(operation)
                    if kind == "request_put"]
            if deletes_nested_put(operation["request_txn"]):
                return True
    return False


class Watcher(threading.Thread):
    """Collects the events of one watch, up to the last put of the test."""

    def __init__(self, port, request):
        super().__init__(daemon=True)
        self.connection, self.events = Connection(port), []
        self.grown = threading.Condition()
        self.connection.socket.settimeout(None)
        self.connection.send("watch", json.dumps({"create_request": request}))
        self.start()

    def run(self):
        rest = b""
        for chunk in self.connection.chunks():
            *lines, rest = (rest + chunk).split(b"\n")
            with self.grown:
                for line in lines:
                    self.events += json.loads(line)["result"].get("events", [])
                self.grown.notify()
            if self.events and self.events[-1]["kv"].get("value") == b64(b"the end"):
                return

    def reach(self, revision):
        with self.grown:
            assert self.grown.wait_for(
                lambda: self.events and int(self.events[-1]["kv"]["mod_revision"]) >= revision,
                WAIT_S), f"a watcher has not seen revision {revision}"

    def collected(self):
        self.join(WAIT_S)
        assert not self.is_alive(), "a watcher has not seen the last put"
        revisions = [int(event["kv"]["mod_revision"]) for event in self.events]
        assert revisions == sorted(revisions), "events are out of order"
        return sorted(self.events, key=lambda e: (int(e["kv"]["mod_revision"]), e["kv"]["key"]))


def watch_both(ports, request):
    """Each watch includes the key `a`, whose last put ends it."""
    return [Watcher(port, {"start_revision": 1, **request}) for port in ports]


def require_equal(what, ours, theirs):
    if ours != theirs:
        sys.exit(f"{what}\n"
                 f"tallyfs: {json.dumps(ours)}\n"
                 f"etcd:    {json.dumps(theirs)}")


def put_a(connections, value):
    """Makes an event for all watchers, and returns its revision."""
    for connection in connections:
        connection.send("kv/put", json.dumps({"key": b64(b"a"), "value": b64(value)}))
        revision = int(connection.receive()["header"]["revision"])
    return revision


def watch_outcome(port, start):
    """Returns how a watch on all keys begins, and the revision of its first event or None."""
    connection = Connection(port)
    connection.send("watch", json.dumps({"create_request": {
        "key": b64(b"\0"), "range_end": b64(b"\0"), "start_revision": start}}))
    with connection.socket, connection.input:
        text = b""
        for chunk in connection.chunks():
            text += chunk
            if text.count(b"\n") >= 2:
                break
    created, second = (json.loads(line)["result"] for line in text.split(b"\n")[:2])
    first = int(second["events"][0]["kv"]["mod_revision"]) if "events" in second else None
    return [created.get("created"), second.get("canceled"), second.get("compact_revision")], first


def compare_watches_at(floor, ports, node):
    """Starts watches just below and at the oldest revision. `node` is connected to the first port,
    and its read waits until that node has applied the compaction."""
    node.send("kv/range", json.dumps({"key": b64(b"a")}))
    node.receive()
    for start in floor - 1, floor:
        (ours, first), (theirs, _) = (watch_outcome(port, start) for port in ports)
        require_equal(f"a watch from {start}", ours, theirs)
        # Each revision has an event. etcd 3.4.23 loses the deletions of the oldest revision.
        assert first == (floor if start == floor else None), f"a watch from {start} has {first}"


def compare_pages(pair, limit):
    """Pages through all keys."""
    first = b"\0"
    while first:
        body = json.dumps({"key": b64(first), "range_end": b64(b"\0"), "limit": limit})
        for connection in pair:
            connection.send("kv/range", body)
        ours, theirs = (normalize("kv/range", connection.receive()) for connection in pair)
        require_equal(f"the page {body}", ours, theirs)
        first = theirs.get("more") and base64.b64decode(theirs["kvs"][-1]["key"]) + b"\0"


def compare(ports, etcd_port, count, seed):
    requests, nodes, etcd = Requests(seed), [Connection(p) for p in ports], Connection(etcd_port)
    both = (ports[-1], etcd_port)
    watchers = [watch_both(both, request) for request in (
        {"key": b64(b"\0"), "range_end": b64(b"\0"), "prev_kv": True}, {"key": b64(b"a")},
        {"key": b64(b"/a"), "range_end": b64(b"a/b"), "filters": ["NODELETE"]})]
    outcomes, floor = collections.Counter(), 0
    while outcomes.total() < count:
        path, request = requests.next()
        if path == "kv/txn" and deletes_nested_put(request):
            continue
        if path == "kv/compaction":
            # etcd cancels a watcher that lags behind a compaction, or leaves out prev_kv.
            revision = put_a((nodes[0], etcd), b"before a compaction")
            for watcher in sum(watchers, []):
                watcher.reach(revision)
        body, pair = json.dumps(request), (requests.random.choice(nodes), etcd)
        for connection in pair:
            connection.send(path, body)
        ours, theirs = (normalize(path, connection.receive()) for connection in pair)
        for answer in ours, theirs:
            forget_ties(request, answer)
            # A node answers a keepalive from its own state, which may lag.
            if path == "lease/keepalive":
                del answer["header"]
        require_equal(f"request {outcomes.total()}: {path} {body}", ours, theirs)
        requests.revision = int(theirs.get("header", requests.revision))
        outcomes[theirs.get("message", "ok")] += 1
        if requests.chance(0.01):
            compare_pages(pair, requests.random.randint(1, 5))
        if path == "kv/compaction" and "header" in theirs and (floor := request["revision"]) > 1:
            compare_watches_at(floor, both, nodes[-1])
    put_a((nodes[0], etcd), b"the end")
    watchers.append(watch_both(both, {"key": b64(b"."), "range_end": b64(b"b"), "prev_kv": True,
                                      "start_revision": floor + 1}))
    for ours, theirs in ([watcher.collected() for watcher in pair] for pair in watchers):
        for event, expected in zip(ours + [None], theirs + [None]):
            require_equal("an event", event, expected)
        print(f"# {len(ours)} equal events")
    print(f"# {count} equal answers: {dict(outcomes)}")


def start_etcd(program, directory, *flags):
    """Returns the process and its client port, once etcd answers."""
    port = free_port()
    command = daemons.etcd_command(program, f"{directory}/etcd", port, free_port())
    environment = {k: v for k, v in os.environ.items()
                   if not k.startswith("ETCD_") and not k.lower().endswith("_proxy")}
    process = daemons.spawn(["setpriv", "--pdeathsig", "KILL", *command, "--unsafe-no-fsync",
                             *flags], f"{directory}/etcd.log", env=environment)
    deadline = time.monotonic() + WAIT_S
    while process.poll() is None and time.monotonic() < deadline:
        try:
            connection = Connection(port)
            connection.send("kv/range", json.dumps({"key": b64(b"a")}))
            answer = connection.receive()
            if "header" in answer or "user name is empty" in answer["message"]:
                return process, port
        except ConnectionError:
            time.sleep(0.05)
    sys.exit("etcd has not started:\n" + open(f"{directory}/etcd.log").read())


def main():
    program, directory, count, *ports = sys.argv[1:]
    seed = int(os.environ.get("ETCD_SEED", random.randrange(2**32)))
    print(f"# ETCD_SEED={seed}", flush=True)
    process, port = start_etcd(program, directory)
    try:
        compare([int(p) for p in ports], port, int(count), seed)
    finally:
        daemons.kill(process)


if __name__ == "__main__":
    main()
