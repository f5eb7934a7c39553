"""Builds snapshots of etcd, and runs the servers that the tests of moving in compare."""
import atexit
import base64
import hashlib
import http.client
import json
import os
import shutil
import struct
import subprocess
import tempfile
import time

import daemons
from ports import free_port

PAGE = 4096
WORK = tempfile.mkdtemp(prefix="tally-move-in.")
atexit.register(shutil.rmtree, WORK, True)


def b64(data):
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


ALL = {"key": b64("\0"), "range_end": b64("\0")}


def new_path():
    return tempfile.mkdtemp(dir=WORK) + "/it"


def varint(n):
    n &= 2**64 - 1
    return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)


def message(*fields):
    """Encodes the (number, value) pairs of a protobuf message."""
    return b"".join(varint(n << 3 | 2) + varint(len(v)) + v if isinstance(v, bytes)
                    else varint(n << 3) + varint(v) for n, v in fields if v)


def revision(main, sub=0):
    return struct.pack(">QcQ", main, b"_", sub)


def put(main, key, value=b"v", sub=0, created=0, version=1, lease=0):
    return revision(main, sub), message((1, key), (2, created or main), (3, main), (4, version),
                                        (5, value), (6, lease))


def delete(main, key, sub=0):
    return revision(main, sub) + b"t", message((1, key))


def lease(number, ttl=600):
    return struct.pack(">q", number), message((1, number), (2, ttl))


def meta_page(number, root, pages):
    meta = struct.pack("<4I5Q", 0xED0CDAED, 2, PAGE, 0, root, 0, 2**64 - 1, pages, number)
    fnv = 0xCBF29CE484222325
    for byte in meta:
        fnv = (fnv ^ byte) * 0x100000001B3 % 2**64
    header = struct.pack("<QHHI", number, 4, 0, 0)
    return (header + meta + struct.pack("<Q", fnv)).ljust(PAGE, b"\0")


def database(rows, compacted=0, leases=(), **more):
    """Returns a valid database. The rows come first, from page 2 on, in leaves of 64."""
    out = bytearray(2 * PAGE)

    def page(items, branch=False, flags=0):
        head = body = b""
        for i, (key, value) in enumerate(items):
            at = 16 * (len(items) - i) + len(body)
            head += (struct.pack("<IIQ", at, len(key), value) if branch
                     else struct.pack("<4I", flags, at, len(key), len(value)))
            body += key if branch else key + value
        number, more_pages = len(out) // PAGE, (15 + len(head + body)) // PAGE
        head = struct.pack("<QHHI", number, 1 if branch else 2, len(items), more_pages) + head
        out.extend((head + body).ljust((more_pages + 1) * PAGE, b"\0"))
        return items[0][0] if items else b"", number

    def tree(items, flags=0):
        level = [page(items[i:i + 64], flags=flags) for i in range(0, len(items) or 1, 64)]
        while len(level) > 1:
            level = [page(level[i:i + 64], True) for i in range(0, len(level), 64)]
        return level[0][1]

    meta = [(b"scheduledCompactRev", revision(compacted))] if compacted else []
    buckets = dict(key=rows, lease=leases, meta=meta, **more)
    root = tree(sorted((name.encode(), struct.pack("<QQ", tree(sorted(items)), 0))
                       for name, items in buckets.items()), 1)
    out[:2 * PAGE] = b"".join(meta_page(i, root, len(out) // PAGE) for i in (0, 1))
    return bytes(out)


def with_digest(data):
    return data + hashlib.sha256(data).digest()


def as_file(data):
    path = new_path()
    with open(path, "wb") as f:
        f.write(data)
    return path


def until(condition, seconds=60):
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, "the condition did not come true"
        time.sleep(0.02)


def run(*argv):
    done = subprocess.run(argv, capture_output=True, text=True, timeout=600, check=False,
                          env=dict(os.environ, ETCDCTL_API="3"))
    assert done.returncode == 0, (argv, done.stderr)
    return done.stdout


class Server:
    """A process that serves etcd's API in JSON. It ends with the script at the latest."""

    def __init__(self, argv, port):
        self.port, self.token, self.log = port, None, new_path()
        self.process = daemons.spawn(argv, self.log)
        atexit.register(self.stop)
        until(self.answers, 300)

    def answers(self):
        assert self.process.poll() is None, run("tail", self.log)
        try:
            return self("kv/range", key=b64("x")).get("code", 3) in (3, 7, 9)
        except (OSError, ValueError):
            return False

    def stop(self):
        daemons.stop(self.process)

    def post(self, path, body):
        c = http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        c.request("POST", "/v3/" + path, json.dumps(body),
                  {"Authorization": self.token} if self.token else {})
        return c.getresponse()

    def __call__(self, path, **body):
        answer = json.loads(self.post(path, body).readline())
        return answer.get("result", answer)

    def must(self, path, **body):
        answer = self(path, **body)
        assert "header" in answer, (path, answer)
        return answer

    def revision(self):
        return int(self.must("kv/range", key=b64("x"))["header"]["revision"])

    def pairs(self, at=0):
        return self.must("kv/range", revision=at, **ALL).get("kvs", [])

    def events(self, first, last):
        """Returns the events up to `last`, which must have one, by revision and key."""
        out = []
        for line in self.post("watch", {"create_request": dict(ALL, start_revision=first,
                                                               prev_kv=True)}):
            answer = json.loads(line)["result"]
            assert not answer.get("canceled"), answer
            out += answer.get("events", [])
            if out and int(out[-1]["kv"]["mod_revision"]) >= last:
                break
        return sorted(out, key=lambda e: (int(e["kv"]["mod_revision"]), e["kv"]["key"]))


def start_etcd(program, data, *flags):
    port = free_port()
    return Server([*daemons.etcd_command(program, data, port, free_port()), *flags], port)


def save(server, program, path, *flags):
    """Saves a snapshot with the etcdctl that lies beside `program`, or else with that in PATH."""
    beside = shutil.which("etcdctl", path=os.path.dirname(shutil.which(program)))
    run(beside or "etcdctl", "--endpoints", f"127.0.0.1:{server.port}", "--command-timeout=600s",
        *flags, "snapshot", "save", path)
    return path


def start_tallyfs(build, data, options=""):
    port, mount = free_port(), new_path()
    os.mkdir(mount)
    options = f"etcd=127.0.0.1:{port},etcd_tls=off,etcd_root=etcd{options}"
    server = Server(daemons.tallyfs_command(build + "/tallyfs", data, mount, options), port)
    server.data, server.mount = data, mount
    return server


def move_in(build, path, options=""):
    data = new_path()
    run(build + "/tallyctl", "snapshot", "restore", path, data, "--etcd-root", "etcd")
    return start_tallyfs(build, data, options)
