"""Saves snapshots of a node with etcdctl, restores them in etcd, and compares both servers.

    etcd_move_back.py TEST ETCD_PROGRAM TALLYCTL DIRECTORY DATA MOUNT PORT

The node has etcd_root=r. ETCD_REQUESTS=n makes a long run, and ETCD_SEED=n repeats one.
ETCD_PROGRAM in the environment names another etcd, whose etcdctl lies beside it.
"""
import base64
import contextlib
import hashlib
import http.client
import json
import os
import random
import shutil
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

import daemons
from etcd_differential import LEASES, WAIT_S, Requests, b64, require_equal, start_etcd

TEST, ETCD, TALLYCTL, DIRECTORY, DATA, MOUNT, PORT = sys.argv[1:]
ETCD = os.environ.get("ETCD_PROGRAM", ETCD)
ETCDCTL = shutil.which("etcdctl", path=f"{os.path.dirname(ETCD)}:{os.environ['PATH']}")
LONG = int(os.environ.get("ETCD_REQUESTS", 0))
ROOT = Path(MOUNT, "r")
ALL = {"key": b64(b"\0"), "range_end": b64(b"\0")}


class Server:
    def __init__(self, port, token=None):
        self.port, self.headers = int(port), {"Authorization": token} if token else {}

    def post(self, path, request):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=WAIT_S)
        connection.request("POST", "/v3/" + path, json.dumps(request), self.headers)
        return connection.getresponse()

    def ask(self, path, **request):
        """Returns the answer with only the revision as its header, or the text of its error."""
        answer = json.loads(self.post(path, request).readline())
        answer = answer.get("result", answer)
        if "header" not in answer:
            return answer.get("message") or answer["error"]["message"]
        return {**answer, "header": int(answer["header"].get("revision", 0))}

    def must(self, path, **request):
        answer = self.ask(path, **request)
        assert isinstance(answer, dict), f"{path} {request}: {answer}"
        return answer

    def revision(self):
        return self.must("kv/range", key=b64(b"a"))["header"]

    def pairs(self, revision):
        answer = self.ask("kv/range", revision=revision, **ALL)
        return answer if isinstance(answer, str) else answer.get("kvs", [])

    def events(self, first, last, **options):
        """The revision `last` must have an event."""
        events = []
        with self.post("watch", {"create_request": {**ALL, "start_revision": first,
                                                    **options}}) as stream:
            while not events or int(events[-1]["kv"]["mod_revision"]) < last:
                answer = json.loads(stream.readline())["result"]
                assert not answer.get("canceled"), answer
                events += answer.get("events", [])
        return events

    def lease(self, lease):
        answer = self.must("lease/timetolive", ID=lease, keys=True)
        return answer.get("grantedTTL"), sorted(answer.get("keys", []))

    def login(self, name, password):
        return Server(self.port, self.must("auth/authenticate", name=name,
                                           password=password)["token"])


ours = Server(PORT)


def run(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=10 * WAIT_S, env={"ETCDCTL_API": "3"})


def must_run(*command):
    result = run(*command)
    assert result.returncode == 0, f"{command}: {result.stdout}"
    return result.stdout


def tallyctl(*words):
    return must_run(TALLYCTL, "--timeout", "30s", "--endpoints", DATA, *words)


def save_command(*options):
    return (ETCDCTL, "--dial-timeout", "30s", "--endpoints", f"127.0.0.1:{PORT}", *options,
            "snapshot", "save", f"{DIRECTORY}/saved.db")


@contextlib.contextmanager
def restored():
    """Gives an etcd that has restored the saved file. `snapshot status` checks all its pages."""
    shutil.rmtree(f"{DIRECTORY}/etcd", ignore_errors=True)
    must_run(ETCDCTL, "snapshot", "status", f"{DIRECTORY}/saved.db")
    must_run(ETCDCTL, "snapshot", "restore", f"{DIRECTORY}/saved.db", "--data-dir",
             f"{DIRECTORY}/etcd")
    process, port = start_etcd(ETCD, DIRECTORY)
    try:
        yield Server(port)
    finally:
        daemons.kill(process)


def until(what, condition):
    deadline = time.monotonic() + WAIT_S
    while not condition():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.01)


def change_files(chance):
    """Makes one change through the mount. The random names often meet, and cross the root."""
    def name():
        return Path(chance.choice([ROOT, ROOT, ROOT, MOUNT]),
                    *chance.choices(["a", "b", "%", "%a"], k=chance.randint(1, 2)))

    def write(mode, size):
        with open(name(), mode) as file:
            file.write(chance.randbytes(size))

    with contextlib.suppress(FileNotFoundError, FileExistsError, NotADirectoryError,
                             IsADirectoryError):
        chance.choice([
            lambda: write("wb", chance.choice([0, 9, 4000, 4060, 4096, 4097, 70000])),
            lambda: write("wb", 40000), lambda: write("ab", 100), lambda: write("r+b", 10),
            lambda: run("mv", "-T", name(), name()), lambda: run("ln", "-T", name(), name()),
            lambda: name().mkdir(), lambda: name().chmod(0o700), lambda: name().unlink(),
            lambda: run("rm", "-r", name())])()


def compare(theirs, oldest, last):
    newest = ours.revision()
    require_equal("the revision", newest, theirs.revision())
    for revision in range(max(oldest - 1, 1), newest + 2):
        require_equal(f"the keys at {revision}", ours.pairs(revision), theirs.pairs(revision))
    for first, prev_kv in (oldest, False), (oldest + 1, True):
        events = (s.events(first, last, prev_kv=prev_kv) + [{}] for s in (ours, theirs))
        for pair in zip(*events):
            # A rename over a key creates it anew. etcd 3.5 gives such an event no prev_kv.
            if pair[1] and "prev_kv" not in pair[1] and pair[1]["kv"].get("version") == "1":
                pair[0].pop("prev_kv", None)
            require_equal("an event", *pair)
    for lease in LEASES:
        require_equal(f"the lease {lease}", ours.lease(lease), theirs.lease(lease))
    # etcd now rebalances the trees of the file, which shows whether their shape is valid.
    theirs.must("kv/compaction", revision=newest, physical=True)
    require_equal("the keys after a compaction", ours.pairs(0), theirs.pairs(0))


def histories():
    seed = int(os.environ.get("ETCD_SEED", random.randrange(2**32)))
    print(f"# ETCD_SEED={seed}", flush=True)
    requests, oldest, compared = Requests(seed), 1, 0
    chance = requests.random
    must_run(*save_command())
    with restored() as theirs:
        require_equal("an empty store", *(s.must("kv/range", **ALL) for s in (ours, theirs)))
    ROOT.mkdir()
    for turn in range(max(3, LONG // 5000)):
        for _ in range(300):
            path, request = requests.next()
            if path != "kv/compaction":
                ours.ask(path, **request)
            if requests.chance(0.4):
                change_files(chance)
        requests.revision = ours.revision()
        last = ours.must("kv/put", key=b64(b"last"))["header"]
        if requests.chance(0.5):
            Path(MOUNT, "outside").write_text("no key")
        if turn > 0:
            oldest = chance.randrange(max(oldest + 1, last - 200), last)
            if turn % 2:
                ours.must("kv/compaction", revision=oldest)
            else:
                tallyctl("compact", str(oldest))
        must_run(*save_command())
        with restored() as theirs:
            compare(theirs, oldest, last)
        compared += last - oldest
    print(f"# {compared} equal revisions")


def busy():
    """Each key that a snapshot has must come with its lease, however soon that lease ends."""
    stop = threading.Event()

    def churn(lease):
        while not stop.is_set():
            lease += 4
            ours.must("lease/grant", ID=lease, TTL=600)
            ours.must("kv/put", key=b64(b"%d" % lease), lease=lease)
            ours.must("lease/revoke", ID=lease - 4)

    for lease in range(1, 5):
        ours.must("lease/grant", ID=lease, TTL=600)
    threads = [threading.Thread(target=churn, args=[n], daemon=True) for n in range(1, 5)]
    for thread in threads:
        thread.start()
    for _ in range(max(2, LONG // 10000)):
        seen = ours.revision()
        must_run(*save_command())
        with restored() as theirs:
            assert theirs.revision() >= seen
            require_equal("the keys", ours.pairs(theirs.revision()), theirs.pairs(0))
            for pair in theirs.pairs(0):
                require_equal("a key's lease", ("600", [pair["key"]]), theirs.lease(pair["lease"]))
    assert all(thread.is_alive() for thread in threads)
    stop.set()
    for thread in threads:
        thread.join()


def users():
    def describe(server):
        names = {kind: server.must(f"auth/{kind}/list")[kind + "s"] for kind in ("user", "role")}
        return [names, [server.must("auth/user/get", name=n) for n in names["user"]],
                [server.must("auth/role/get", role=n) for n in names["role"] if n != "root"]]

    ours.must("kv/put", key=b64(b"app/a"))
    ours.must("auth/user/add", name="certified", options={"no_password": True})
    for name in "root", "app":
        ours.must("auth/user/add", name=name, password=name + "'s word")
        ours.must("auth/role/add", name=name)
        ours.must("auth/user/grant", user=name, role=name)
    for kind, key, end in (("READWRITE", b"app/", b"app0"), ("READ", b"r", b""),
                           ("WRITE", b"w", b"\0")):
        ours.must("auth/role/grant", name="app",
                  perm={"permType": kind, "key": b64(key), "range_end": b64(end)})
    for number in range(150):
        ours.must("auth/role/add", name=f"{number:0255}")
    must_run(*save_command())
    with restored() as theirs:
        require_equal("users and roles, while they are off", describe(ours), describe(theirs))
    ours.must("auth/enable")
    assert "user name is empty" in run(*save_command()).stdout
    assert "permission denied" in run(*save_command("--user", "app:app's word")).stdout
    assert ours.ask("maintenance/snapshot") == "etcdserver: user name is empty"
    must_run(*save_command("--user", "root:root's word"))
    with restored() as theirs:
        assert isinstance(theirs.pairs(0), str), "the restored etcd is open"
        require_equal("users and roles",
                      *(describe(s.login("root", "root's word")) for s in (ours, theirs)))
        for name in "app", "certified":
            assert "authentication failed" in theirs.ask("auth/authenticate", name=name,
                                                         password="wrong")
        apps = [s.login("app", "app's word") for s in (ours, theirs)]
        for key in b"app/a", b"r", b"r0", b"z":
            for path in "kv/range", "kv/put":
                require_equal(f"{path} {key}", *(app.ask(path, key=b64(key)) for app in apps))


def temporary_files():
    """Returns the status of each snapshot that the daemon has open."""
    found = []
    for link in Path("/proc", Path(DATA, "lock").read_text().split()[0], "fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            if "etcd-snapshot" in os.readlink(link):
                found.append(link.stat())
    return found


def stall():
    """Asks for a snapshot, and reads only its first byte."""
    client = socket.socket()
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    client.settimeout(WAIT_S)
    client.connect(("127.0.0.1", int(PORT)))
    client.sendall(b"POST /v3/maintenance/snapshot HTTP/1.1\r\nContent-Length: 0\r\n\r\n")
    assert client.recv(12) == b"HTTP/1.1 200"
    return client


def slow_clients():
    def compacted():
        status = Path(MOUNT, "@status").read_text()
        return int(status.split("used_bytes: ")[1].split()[0]) < 4 << 20

    ROOT.mkdir()
    content = os.urandom(12 << 20)
    (ROOT / "large").write_bytes(content)
    answers = [json.loads(line)["result"] for line in ours.post("maintenance/snapshot", {})]
    *parts, digest = (base64.b64decode(answer["blob"]) for answer in answers)
    database = b"".join(parts)
    assert hashlib.sha256(database).digest() == digest and content in database
    assert int(answers[0]["remaining_bytes"]) == len(database) - len(parts[0])
    until("the file is closed", lambda: not temporary_files())

    clients = [stall() for _ in range(4)]
    assert ours.ask("maintenance/snapshot") == "etcdserver: too many requests"
    assert [(s.st_nlink, s.st_mode & 0o777) for s in temporary_files()] == [(0, 0o600)] * 4
    assert not compacted()
    (ROOT / "large").unlink()
    tallyctl("compact", str(ours.must("kv/put", key=b64(b"a"))["header"]))
    until("compaction has freed the file", compacted)
    assert len(temporary_files()) == 4, "compaction has waited for the clients"
    for client in clients[:3] if LONG else clients:
        client.close()
    until("the files of vanished and stalled clients are closed", lambda: not temporary_files())
    must_run(*save_command())


def small_disk():
    """Each version of a file takes its full size in a snapshot, but not in the store."""
    ROOT.mkdir()
    for size in [2 << 20] + [1] * 40:
        with open(ROOT / "log", "ab") as file:
            file.write(os.urandom(size))
    assert "over half of this node's free disk" in run(*save_command()).stdout
    until("the file is closed", lambda: not temporary_files())
    ours.must("kv/compaction", revision=ours.must("kv/put", key=b64(b"a"))["header"])
    must_run(*save_command())


{f.__name__: f for f in (histories, busy, users, slow_clients, small_disk)}[TEST]()
