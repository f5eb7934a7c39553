"""Starts members that feed mirrors, mounted mirrors, and followers without a store."""
import contextlib
import ctypes
import os
import select
import subprocess
import sys
import tempfile
import time
from collections import namedtuple
from pathlib import Path

import cluster
from cluster import BUILD, WAIT_S, Cluster, Node, Unmeasured, ports, run, wait_for

# Mirrors stand for other machines, so they get only the processor time that the members leave.
LOW_PRIORITY = ("nice", "-n", "19")
libc = ctypes.CDLL(None)


def process_cpu_ms(process):
    """Returns the processor time that all threads of a process have used."""
    clock = ctypes.c_int()
    if libc.clock_getcpuclockid(process.pid, ctypes.byref(clock)) != 0:
        raise Unmeasured(f"{process.args[0]} has ended")
    return 1000 * time.clock_gettime(clock.value)


def cpu_ms(node):
    return process_cpu_ms(node.process)


class Member(Node):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.client = f"127.0.0.1:{next(ports)}"

    def options(self):
        return [*super().options(), f"client={self.client}", f"secret={self.cluster.secret}"]


class Mirror(Node):
    """A mounted mirror. Its data is in memory, because all mirrors would share one disk."""

    def __init__(self, fleet, key, upstreams, feeds=False):
        super().__init__(fleet, f"m{len(fleet.mirrors)}")
        self.data = fleet.memory / self.name
        self.key, self.upstreams, self.client = key, upstreams, self.address if feeds else None
        fleet.mirrors.append(self)

    def options(self):
        options = [f"name={self.name}", f"mirror={'/'.join(self.upstreams)}", f"secret={self.key}"]
        return options + [f"client={self.client}"] * bool(self.client)


class Fleet(Cluster):
    """Three members and their mirrors. All of them end with the `with` block."""

    def __init__(self, *options, build=BUILD, size=3):
        super().__init__(build, *options, size=size, node_class=Member)
        self.mirrors, self.helpers = [], contextlib.ExitStack()
        self.secret = self.private_file("secret", os.urandom(32).hex())
        self.memory = Path(tempfile.mkdtemp())
        run("mount", "-t", "tmpfs", "mirrors", self.memory)

    def __exit__(self, *_):
        self.helpers.close()
        for mirror in self.mirrors:
            mirror.kill()
        run("umount", "--lazy", self.memory)
        super().__exit__()

    def private_file(self, name, text):
        file = self.dir / name
        file.touch(0o600)
        file.write_text(text)
        return file

    def key(self, label, only):
        return self.private_file(f"{label}.key",
                                 self.tallyctl("mirror", "key", label, "--only", only))

    def spawn(self, *command, **options):
        process = subprocess.Popen([str(word) for word in command], **options)
        self.helpers.callback(process.wait)
        self.helpers.callback(process.kill)
        return process

    def far_address(self, node, round_trip_ms):
        """Returns an address at which the node's port for clients is this far away."""
        port = next(ports)
        self.spawn(sys.executable, Path(cluster.__file__).with_name("relay.py"),
                   round_trip_ms / 2, f"{port}:{node.client.split(':')[1]}")
        return f"127.0.0.1:{port}"

    def revision(self):
        return int(self.leader.status()["revision"])

    def term(self):
        return int(self.leader.status()["term"])


Counts = namedtuple("Counts", "revision answers answer_bytes request_bytes failures")


class Followers:
    """Runs followers.c for the time of a `with` block."""

    def __init__(self, fleet, key, count, *upstreams, below=0):
        self.process = fleet.spawn(*LOW_PRIORITY, BUILD / "tests/bench/mirrors/followers", key,
                                   count, below, *(node.client for node in upstreams),
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def counts(self):
        self.process.stdin.write(b"\n")
        return Counts(*map(int, self.process.stdout.readline().split()))

    def await_revision(self, revision):
        wait_for("the followers", lambda: self.counts().revision >= revision)


class Watches:
    """Has @watch of each mirror open for the time of a `with` block."""

    def __init__(self, mirrors):
        self.fds = [os.open(m.mount / "@watch", os.O_RDONLY | os.O_NONBLOCK) for m in mirrors]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for fd in self.fds:
            os.close(fd)

    def await_change(self, name):
        """Returns when each mirror has reported a change of the file with this name."""
        deadline, waiting = time.monotonic() + WAIT_S, len(self.fds)
        with select.epoll() as poller:
            for fd in self.fds:
                poller.register(fd, select.EPOLLIN)
            while waiting > 0:
                if time.monotonic() > deadline:
                    raise Unmeasured(f"{name} did not reach {waiting} mirrors")
                for fd, _ in poller.poll(1):
                    if name.encode() in os.read(fd, 1 << 16):
                        poller.unregister(fd)
                        waiting -= 1
