"""Sends the same random requests of random users to tallyfs and to etcd, and compares the answers.

    etcd_rights.py TALLYFS_PROGRAM ETCD_PROGRAM REQUESTS

Users, roles, grants and passwords change meanwhile. Each request goes to any of three nodes, so a
node that judges by old rights is found. etcd must be 3.5.30 or newer. ETCD_SEED=n repeats a run.
tallyfs may refuse more than etcd only where `may_be_stricter` says so.

The nodes use fixed ports, so run the script in a network namespace of its own.
"""
import base64
import collections
import json
import os
import random
import subprocess
import sys
import tempfile
import time

import daemons
from etcd_differential import (LEASES, WAIT_S, Connection, Requests, b64, deletes_nested_put,
                               forget_ties, normalize, require_equal, start_etcd)

DENIED = "etcdserver: permission denied"
NO_USER, BAD_TOKEN = "etcdserver: user name is empty", "etcdserver: invalid auth token"
PORTS = [2371, 2372, 2373]
USERS = ["ann", "bob", "eve"]
ROLES = ["r1", "r2", "r3", "r4"]
# No key has a slash, so no lock has to wait. Some keys are neighbours, so that ranges join.
KEYS = [b"\0", b"a", b"a\0", b"aa", b"b", b"b\0", b"b0", b"c", b"d", b"\xff"]
# The answers of these calls describe the servers. Only their errors are compared.
SERVERS_OWN = ["cluster/member/list", "maintenance/alarm", "auth/authenticate"]


class UsersRequests(Requests):
    """Adds the calls of Auth, Watch, Lock and Election, and uses few keys."""

    def fresh_key(self):
        return self.random.choice(KEYS)

    def user(self):
        return self.random.choices(USERS + ["nobody"], [9, 9, 9, 1])[0]

    def role(self):
        return self.random.choices(ROLES + ["root", "none"], [9, 9, 9, 9, 1, 1])[0]

    def granted_span(self):
        first, end = sorted(self.random.sample(KEYS, 2))
        return self.random.choices([
            {"key": b64(first)}, {"key": b64(first), "range_end": b64(end)},
            {"key": b64(first), "range_end": b64(b"\0")}, self.span(0.5)], [2, 5, 2, 1])[0]

    def watched_span(self):
        first, end = sorted(self.random.sample(KEYS, 2))
        return self.random.choice([{"key": b64(first)},
                                   {"key": b64(first), "range_end": b64(end)}])

    def administration(self):
        user, role, span = self.user(), self.role(), self.granted_span()
        password = self.random.choice(["one", "two"])
        return self.weighted([
            (0.6, "auth/user/add", {"name": user, "password": password}),
            (0.1, "auth/user/delete", {"name": user}),
            (0.1, "auth/user/changepw", {"name": user, "password": password}),
            (4, "auth/user/grant", {"user": user, "role": role}),
            (3, "auth/user/revoke", {"name": user, "role": role}),
            (1, "auth/user/revoke", {"name": user, "role": "root"}),
            (4, "auth/role/add", {"name": self.random.choice(ROLES)}),
            (1.5, "auth/role/delete", {"role": role}),
            (12, "auth/role/grant",
             {"name": role, "perm": {"permType": self.random.choice([0, 1, 2, 2]), **span}}),
            (8, "auth/role/revoke", {"role": role, **span}),
            (2, "auth/user/get", {"name": user}), (2, "auth/role/get", {"role": role}),
            (1, "auth/user/list", {}), (1, "auth/role/list", {}),
            (0.02, "auth/disable", {}), (1, "auth/enable", {})])

    def service(self):
        name = self.random.choice([b"a", b"b", b"c"])
        candidate = {"name": b64(name), "lease": self.random.choice(LEASES[:2])}
        leader = {**candidate, "key": b64(self.key() or b"a"), "rev": self.some_revision()}
        return self.weighted([
            (10, "watch", {"create_request": self.watched_span()}),
            (2, "lock/lock", candidate), (1, "lock/unlock", {"key": leader["key"]}),
            (2, "election/campaign", candidate), (2, "election/leader", {"name": b64(name)}),
            (1, "election/proclaim", {"leader": leader}),
            (1, "election/resign", {"leader": leader}),
            (1, "cluster/member/list", {}), (1, "maintenance/alarm", {})])

    def weighted(self, rows):
        return self.random.choices(rows, [row[0] for row in rows])[0][1:]

    def any(self):
        """Returns a user, a path and a request. The user None sends no token."""
        user = self.random.choices(USERS + ["root", None], [10, 10, 10, 2, 1])[0]
        if self.chance(0.15):
            return "root" if self.chance(0.7) else user, *self.administration()
        if self.chance(0.05):
            return user, self.random.choice(
                ["lease/revoke", "lease/keepalive", "lease/timetolive"]), self.lease()
        return user, *(self.service() if self.chance(0.15) else self.next())


def is_reversed(request):
    """Returns true if a range at any depth of the request ends before its key."""
    if isinstance(request, list):
        return any(map(is_reversed, request))
    if not isinstance(request, dict):
        return False
    key, end = (base64.b64decode(request.get(name, "")) for name in ("key", "range_end"))
    return b"\0" < end < key or is_reversed(list(request.values()))


def may_be_stricter(path, request):
    """Returns the name of a documented difference in which tallyfs denies more, or None."""
    if path == "kv/txn" and '"key"' not in json.dumps(request):
        return "a Txn without keys"
    if not path.startswith("auth/") and is_reversed(request):
        return "a reversed range"
    return None


def outcome_of(answer):
    return answer.get("message") or answer.get("cancel_reason", "ok")


class Servers:
    """Sends each call to both servers, with the token that the user has from each."""

    def __init__(self, ports, etcd_port, choose):
        self.ports, self.etcd_port, self.choose = ports, etcd_port, choose
        self.connections = {port: Connection(port) for port in ports + [etcd_port]}
        self.tokens, self.passwords = {}, {}

    def ask(self, port, path, request, token):
        if path != "watch":
            self.connections[port].send(path, json.dumps(request), token)
            return self.connections[port].receive()
        connection, text = Connection(port), b""
        with connection.socket, connection.input:
            connection.send(path, json.dumps(request), token)
            for chunk in connection.chunks():
                if b"\n" in (text := text + chunk):
                    break
        return json.loads(text.split(b"\n")[0])

    def call(self, user, path, request):
        """Requires equal answers, and returns that of etcd."""
        our_token, their_token = self.tokens.get(user, (None, None))
        answers = [self.ask(self.choose(self.ports), path, request, our_token)]
        ours = comparable(path, request, answers[0])
        difference = may_be_stricter(path, request)
        if difference and outcome_of(ours).endswith((DENIED, NO_USER)):
            # etcd does not get the request, which could change its keys.
            return {"message": f"denied without a comparison: {difference}"}
        answers.append(self.ask(self.etcd_port, path, request, their_token))
        if path == "auth/authenticate" and all("token" in answer for answer in answers):
            self.tokens[request["name"]] = [answer["token"] for answer in answers]
        theirs = comparable(path, request, answers[1])
        require_equal(f"{user}: {path} {json.dumps(request)}", ours, theirs)
        if "password" in request and "code" not in theirs:
            self.passwords[request["name"]] = request["password"]
        return theirs

    def log_in(self, user, password=None):
        password = password or self.passwords.get(user, "unknown")
        self.call(None, "auth/authenticate", {"name": user, "password": password})


def comparable(path, request, answer):
    if isinstance(answer.get("error"), dict):
        error = answer["error"]
        return {"code": error.get("grpc_code", error.get("code")), "message": error["message"]}
    if path.startswith(("lock/", "election/")) and "code" in answer:
        return {"message": answer["message"]}  # etcd gives all these errors the code UNKNOWN.
    if path in SERVERS_OWN and "code" not in answer:
        return {}
    answer.get("result", answer).setdefault("header", {})
    answer = normalize(path, answer)
    forget_ties(request, answer)
    # etcd's order of the grants of one key is not stable.
    answer.get("perm", []).sort(key=lambda g: (base64.b64decode(g["key"]), g.get("range_end", "")))
    # A node answers these calls with its own revision, which may lag.
    if path in ("watch", "lease/keepalive") or path.startswith("auth/"):
        answer.pop("header", None)
    return answer


def doubles_grant(grants, request):
    """etcd may keep both grants of a range if another has the same key. tallyfs replaces it."""
    span = request["perm"]["key"], request["perm"].get("range_end", "")
    known = grants[request["name"]]
    return span in known and sum(key == span[0] for key, _ in known) > 1


def note_grants(grants, path, request):
    if path == "auth/role/grant":
        grants[request["name"]].add((request["perm"]["key"], request["perm"].get("range_end", "")))
    elif path == "auth/role/revoke":
        grants[request["role"]].discard((request["key"], request.get("range_end", "")))
    elif path == "auth/role/delete":
        grants[request["role"]].clear()


def compare(servers, requests, count):
    for user in USERS + ["root"]:
        servers.call(None, "auth/user/add", {"name": user, "password": "one"})
    servers.call(None, "auth/user/grant", {"user": "root", "role": "root"})
    servers.call(None, "auth/enable", {})
    outcomes, grants = collections.Counter(), collections.defaultdict(set)
    while outcomes.total() < count:
        user, path, request = requests.any()
        if path == "kv/txn" and deletes_nested_put(request):
            continue
        if path == "auth/role/grant" and doubles_grant(grants, request):
            continue
        answer = servers.call(user, path, request)
        requests.revision = int(answer.get("header") or requests.revision)
        outcome = outcome_of(answer)
        outcomes[outcome if user in USERS else "of root, or without a token"] += 1
        if outcome == "ok":
            note_grants(grants, path, request)
        if path in ("lock/lock", "election/campaign") and outcome == "ok":
            key = answer.get("key") or answer["leader"]["key"]
            while "code" in servers.call("root", "kv/deleterange", {"key": key}):
                servers.log_in("root")
        # A token that has ended is used a few more times. Each login costs a tenth of a second.
        lacks_token = outcome.endswith((NO_USER, BAD_TOKEN))
        if user and lacks_token and requests.chance(0.2 if user in servers.passwords else 0.01):
            servers.log_in(user, "wrong" if requests.chance(0.1) else None)
        if path == "auth/user/delete" and outcome == "ok":
            del servers.passwords[request["name"]]
    print(f"# {count} requests: {dict(outcomes)}")
    assert min(outcomes["ok"], outcomes[DENIED]) > count / 20, \
        "too few requests were allowed, or too few were denied"


def start_nodes(program, directory):
    members = "/".join(f"n{port}=127.0.0.1:{port + 10}" for port in PORTS)
    commands = (daemons.tallyfs_command(
        program, f"{directory}/{port}", None, f"name=n{port},cluster={members},timeout=50s",
        f"etcd=127.0.0.1:{port},etcd_tls=off,etcd_root=keys") for port in PORTS)
    return [daemons.spawn(command, f"{directory}/tallyfs.log") for command in commands]


def await_node(port):
    """Waits until the node takes a write, which changes nothing."""
    deadline = time.monotonic() + WAIT_S
    while time.monotonic() < deadline:
        try:
            connection = Connection(port)
            connection.send("kv/deleterange", json.dumps({"key": b64(b"a")}))
            if "header" in connection.receive():
                return
        except ConnectionError:
            pass
        time.sleep(0.05)
    sys.exit(f"the node at port {port} has not started")


def main():
    tallyfs, etcd, count = sys.argv[1:]
    seed = int(os.environ.get("ETCD_SEED", random.randrange(2**32)))
    version = subprocess.check_output([etcd, "--version"], text=True).splitlines()[0]
    print(f"# ETCD_SEED={seed}, {version}", flush=True)
    with tempfile.TemporaryDirectory() as directory:
        processes = start_nodes(tallyfs, directory)
        try:
            process, etcd_port = start_etcd(etcd, directory, "--bcrypt-cost=4")
            processes.append(process)
            for port in PORTS:
                await_node(port)
            requests = UsersRequests(seed)
            compare(Servers(PORTS, etcd_port, requests.random.choice), requests, int(count))
        finally:
            daemons.kill(*processes)


if __name__ == "__main__":
    main()
