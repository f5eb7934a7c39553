"""etcd_move_in.py BUILD TEST: moves snapshots in that this script builds, and damaged ones."""
import contextlib
import json
import os
import resource
import signal
import struct
import subprocess
import sys
import time

from etcd_snapshots import (PAGE, Server, as_file, b64, database, delete, lease, message, meta_page,
                            move_in, new_path, put, revision, run, start_tallyfs, until,
                            with_digest)
from ports import free_port

BUILD = os.path.abspath(sys.argv[1])
CTL = BUILD + "/tallyctl"
# This is the hash of the password "word".
HASH = b"$2a$04$abcdefghijklmnopqrstuuB/GrfUOm5dtrEiT8lcouu5XB5ftbWLi"
USERS = {
    "auth": [(b"authEnabled", b"\1"), (b"authRevision", struct.pack(">Q", 9))],
    "authUsers": [(name, message((1, name), (2, HASH), (3, name))) for name in (b"root", b"ann")],
    "authRoles": [(b"ann", message((1, b"ann"), (2, message((2, b"a"), (3, b"b")))))]}
MANY = [put(2 + i, b"k/%d" % i) for i in range(200)]
HISTORY = database([
    put(50, b"a", b"old", created=3, version=7, lease=9),
    delete(100, b"gone"),
    put(101, b"a/b", lease=-5), put(101, b"d/e/f", sub=1),
    put(104, b"a", b"lost", created=3, version=8), delete(104, b"a", 1), put(104, b"a", b"new", 2),
    delete(105, b"d/e/f"),
    (revision(106), b"")], 100, [lease(-5), lease(8)])


def read(path):
    with open(path, "rb") as f:
        return f.read()


def refused(path, words, *options, **how):
    data = new_path()
    done = subprocess.run([CTL, "snapshot", "restore", path, data, "--etcd-root", "etcd", *options],
                          capture_output=True, text=True, timeout=60, check=False, **how)
    assert done.returncode == 1 and done.stderr.count("\n") == 1, (words, done)
    assert words in done.stderr and not done.stdout, (words, done)
    assert not os.listdir(os.path.dirname(data)), words


def numbers(server, at=0):
    return [(p["key"], int(p["create_revision"]), int(p["mod_revision"]), int(p["version"]))
            for p in server.pairs(at)]


def history():
    path = as_file(with_digest(HISTORY))
    status = json.loads(run(CTL, "snapshot", "status", path, "--json"))
    fields = "revision", "compact_revision", "changes", "lease_count", "checksum"
    assert [status[k] for k in fields] == [106, 100, 8, 2, "ok"], status
    s = move_in(BUILD, path)
    assert s.revision() == 106
    assert numbers(s, 100) == [(b64("a"), 3, 50, 7)] and s.pairs(100)[0]["lease"] == "9"
    assert numbers(s) == [(b64("a"), 104, 104, 1), (b64("a/b"), 101, 101, 1)]
    assert s("kv/range", key=b64("a"), revision=99)["code"] == 11
    events = [(e.get("type", "PUT"), e["kv"]["key"]) for e in s.events(100, 105)]
    assert events == [("DELETE", b64("gone")), ("PUT", b64("a/b")), ("PUT", b64("d/e/f")),
                      ("PUT", b64("a")), ("DELETE", b64("d/e/f"))], events
    keys = s.mount + "/etcd/"
    assert sorted(os.listdir(keys)) == ["%a", "a"] and read(keys + "a@103") == b"old"
    # The search by time passes the revisions without rows.
    for key, value in (("a/b", b"v"), ("a", b"new")):
        ns = os.stat(keys + key.replace("a/", "%a/")).st_mtime_ns
        moment = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(ns // 10**9))
        assert read(f"{keys}a@{moment}.{ns % 10**9:09}Z") == (b"old" if key == "a/b" else value)
    log = run(CTL, "--endpoints", s.data, "log")
    assert "104" in log and "etcd" in log, log
    assert s("lease/timetolive", ID=8)["grantedTTL"] == "600"
    s.must("lease/revoke", ID=-5)
    assert s.revision() == 107 and os.listdir(keys) == ["a"]


def empty():
    for rows, compacted, head in ([], 0, 1), ([], 7, 7), ([(revision(10**9), b"")], 10**9, 10**9):
        s = move_in(BUILD, as_file(database(rows, compacted)))
        assert s.revision() == head
        assert s.must("kv/put", key=b64("a"))["header"]["revision"] == str(head + 1)
        s.stop()


def users():
    s = move_in(BUILD, as_file(database([put(2, b"a"), put(3, b"b")], **USERS)))
    assert s("kv/range", key=b64("a")).get("code") == 3
    assert s("auth/authenticate", name="ann", password="other")["code"] == 3
    s.token = s.must("auth/authenticate", name="ann", password="word")["token"]
    assert s.must("kv/range", key=b64("a"))["count"] == "1"
    assert s("kv/range", key=b64("b"))["code"] == 7 and s("kv/put", key=b64("a"))["code"] == 7
    s.stop()
    # A node whose root contains the keys must not be an open door either.
    above = start_tallyfs(BUILD, s.data, ",etcd_root=/")
    assert "header" not in above("kv/range", key=b64("etcd/a"))


def init(mount, *arguments):
    port, state = free_port(), os.path.dirname(new_path())
    return [CTL, *arguments, mount, "--foreground", "--data", state + "/d", "--name", f"n{port}",
            "--address", f"127.0.0.1:{free_port()}"], port, state + "/d"


def cluster():
    mount = os.path.dirname(as_file(b"a local file"))
    argv, port, data = init(mount, "init", "--from", as_file(HISTORY))
    argv += ["-o", f"etcd=127.0.0.1:{port},etcd_tls=off,etcd_root={mount}/etcd"]
    first = Server(argv, port)
    until(lambda: b"leases and users" in read(first.log))
    assert first.revision() == 106 and os.listdir(mount) == ["etcd"]

    def token(*options):
        return json.loads(run(CTL, "--endpoints", data, "token", "--json", *options))["token"]

    argv, port, _ = init(new_path(), "join", token())
    second = Server(argv + ["-o", f"etcd=127.0.0.1:{port},etcd_tls=off"], port)
    assert [second.pairs(r) for r in range(100, 107)] == [first.pairs(r) for r in range(100, 107)]
    copy = new_path()
    with subprocess.Popen([CTL, "join", token("--mirror", "m"), copy, "--foreground", "--data",
                           new_path()], stderr=subprocess.DEVNULL) as mirror:
        try:
            until(lambda: os.path.exists(copy + "/etcd/%a/b"))
            second.must("kv/put", key=b64("a"), value=b64("later"))
            until(lambda: read(copy + "/etcd/a") == b"later")
        finally:
            mirror.terminate()


def other_root():
    s = move_in(BUILD, as_file(HISTORY))
    s.stop()
    assert b"imported" not in read(s.log)
    for root in "other", "/":
        wrong = start_tallyfs(BUILD, s.data, ",etcd_root=" + root)
        wrong.stop()
        assert b"imported with etcd_root=/etcd," in read(wrong.log), read(wrong.log)


def init_in(place, path, options):
    return subprocess.run([CTL, "init", place + "/m", "--from", path, "--data", place + "/d",
                           "--config", place + "/c", "--address", f"127.0.0.1:{free_port()}",
                           "--no-service", "-o",
                           f"etcd=127.0.0.1:{free_port()},etcd_tls=off,{options}"],
                          capture_output=True, text=True, timeout=60, check=False)


@contextlib.contextmanager
def node_place():
    """Gives a directory for init_in, and ends the daemon that runs there afterwards."""
    place = os.path.dirname(new_path())
    try:
        yield place
    finally:
        if os.path.ismount(place + "/m"):
            os.kill(int(read(place + "/d/lock").split()[0]), signal.SIGTERM)
            until(lambda: place.encode() not in read("/proc/self/mounts"))


def no_root():
    with node_place() as place:
        done = init_in(place, as_file(HISTORY), "quota=1G")
        assert done.returncode == 2 and "etcd_root=DIR" in done.stderr, done
        assert not os.listdir(place)


def local_files():
    with node_place() as place:
        os.mkdir(place + "/m")
        os.rename(as_file(b"a local file"), place + "/m/local")
        done = init_in(place, as_file(database(MANY)), "etcd_root=etcd")
        assert done.returncode == 0 and place + "/m.local" in done.stdout, done
        assert "etcd/k/" not in done.stdout, done


def patched(data, offset, form, *values):
    new = struct.pack(form, *values)
    return data[:offset] + new + data[offset + len(new):]


def damage():
    good = database(MANY)
    leaf, branch = 2 * PAGE, 6 * PAGE
    assert good[leaf + 8] == 2 and good[branch + 8] == 1
    huge = meta_page(0, 2, 40000) + meta_page(1, 2, 40000) + struct.pack("<QHHI", 2, 2, 0, 39000)
    for data, words in (
            (patched(with_digest(good), leaf + 2000, "B", 7), "SHA-256 does not match"),
            (with_digest(good)[:-1], "neither a whole page"),
            (good[:-PAGE], "truncated"), (good[:30], "truncated"), (b"", "not a regular file with"),
            (patched(good, PAGE + 64, "<Q", 9), "meta page 1"),
            (patched(good, branch + 24, "<Q", 6), "used twice"),
            (patched(good, branch + 40, "<Q", 2), "used twice"),
            (patched(good, leaf + 12, "<I", 1), "used twice"),
            (patched(good, branch + 24, "<Q", 2**40), "does not exist"),
            (patched(good, branch + 24, "<Q", 4), "out of order"),
            (patched(good, leaf + 12, "<I", 2**32 - 1), "invalid header"),
            (patched(good, leaf + 10, "<H", 65535), "no valid leaf"),
            (patched(good, leaf + 28, "<I", 2**32 - 1), "invalid element"),
            (patched(good, leaf + 36, "<I", 0), "invalid element"),
            (good.replace(b"lease", b"leash"), 'no bucket "lease"'),
            (database([(revision(2), b"\x0a\x7f")]), "revision 2 is invalid"),
            (database([put(2, b"a", created=3)]), "revision 2 is invalid"),
            (database([put(2**63, b"a")]), "invalid revision"),
            (database([put(2**60, b"a")]), "history are missing"),
            (database([], **USERS).replace(b"authEnabled", b"authEnabler"), '"auth" is invalid'),
            (database([], authUsers=USERS["authUsers"]), "is missing"),
            (database([put(2, b"long\n" + b"x" * 5000)]), '"long\\nxxx'),
            (database([put(2, b"%d" % i + b"/a" * 2000, sub=i) for i in range(20)]), "too much"),
            (database([put(2, b"a", lease=4)]), '"a" has a lease that does not exist'),
            (database([], leases=[lease(1, 366 * 86400)]), "over 365 days"),
            (database([], leases=[lease(i + 1) for i in range(61441)]), "61441 leases")):
        refused(as_file(data), words)
    path = as_file(huge)
    os.truncate(path, 40000 * PAGE)
    refused(path, "page 2 claims")


def limits():
    path = as_file(database([put(2 + i, b"a", os.urandom(100000), 0, 2, i + 1) for i in range(80)]))
    refused(path, "give --quota 1G", "--quota", "4M")
    data = new_path()
    run(CTL, "snapshot", "restore", path, data, "--etcd-root", "etcd", "--quota", "1G")
    assert start_tallyfs(BUILD, data, "quota=1G").revision() == 81
    refused(path, "cannot store", preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE,
                                                                        (2**20, 2**20)))
    for size, words in ("4m", "No space left"), ("11m", "too little of the disk"):
        disk = os.path.dirname(new_path())
        out = run("unshare", "--mount", "sh", "-c", f"mount -t tmpfs -o size={size},mode=700 t $1;"
                  "$0 snapshot restore $2 $1/d --etcd-root e 2>&1; ls -A $1", CTL, disk, path)
        assert words in out and out.count("\n") == 1, out
    for options, words in ("quota=4M", "give -o quota=1G"), ("etcd_root=..", "without '..'"):
        place = os.path.dirname(new_path())
        done = init_in(place, path, "etcd_root=etcd," + options)
        assert done.returncode and words in done.stderr and not os.listdir(place), done


def interrupt():
    # A million revisions without rows take seconds.
    path, data = as_file(database([put(10**6, b"a")])), new_path()
    with subprocess.Popen([CTL, "snapshot", "restore", path, data, "--etcd-root", "etcd"],
                          stderr=subprocess.PIPE, text=True) as p:
        until(lambda: os.path.exists(data + ".restoring/store/data.mdb"))
        p.send_signal(signal.SIGINT)
        assert p.stderr.read() == "tallyctl: interrupted\n" and p.wait() == 1
    assert not os.listdir(os.path.dirname(data))


globals()[sys.argv[2]]()
