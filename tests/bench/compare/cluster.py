"""Starts clusters of one build on loopback, and reads their counters."""
import contextlib
import itertools
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "system"))
import daemons

BUILD = Path(os.environ.get("BUILD", "build")).resolve()
BASELINE = Path(os.environ.get("BENCH_BASELINE", BUILD / "baseline")).resolve()
WAIT_S = 120
ports = itertools.count(7000)


class Unmeasured(Exception):
    """A part can't be measured. The other parts still run."""


def run(*command, **options):
    """Runs a command to its end, and returns its output."""
    words = [str(word) for word in command]
    done = subprocess.run(words, capture_output=True, text=True, timeout=5 * WAIT_S, **options)
    if done.returncode != 0:
        raise Unmeasured(f"{' '.join(words)}: status {done.returncode}: {done.stderr[-500:]}")
    return done.stdout


def wait_for(what, condition, step_s=0.02):
    deadline = time.monotonic() + WAIT_S
    while not condition():
        if time.monotonic() > deadline:
            raise Unmeasured(f"waited {WAIT_S} s in vain for {what}")
        time.sleep(step_s)


def start_relay(round_trip_ms, routes):
    """Starts a process that passes each first port of `routes` on to the second, with a delay."""
    return subprocess.Popen([sys.executable, Path(__file__).with_name("relay.py"),
                             str(round_trip_ms / 2), *(f"{near}:{far}" for near, far in routes)])


class Node:
    def __init__(self, cluster, name, relayed=False):
        self.cluster, self.name, self.process = cluster, name, None
        self.data, self.mount = cluster.dir / f"{name}.data", cluster.dir / name
        self.log = cluster.dir / f"{name}.log"
        self.port = next(ports)
        self.listen_port = next(ports) if relayed else self.port
        self.address = f"127.0.0.1:{self.port}"
        self.mount.mkdir()

    def options(self):
        members = "/".join(f"{node.name}={node.address}" for node in self.cluster.nodes)
        options = [f"name={self.name}", f"cluster={members}", *self.cluster.options]
        if self.listen_port != self.port:
            options.append(f"listen=127.0.0.1:{self.listen_port}")
        return options

    def start(self, *wrapper):
        """Starts the daemon. `wrapper` is a command such as nice(1) that runs it."""
        command = daemons.tallyfs_command(self.cluster.build / "tallyfs", self.data, self.mount,
                                          *self.options())
        self.process = daemons.spawn([*wrapper, *command], self.log)

    def kill(self):
        if self.process:
            daemons.kill(self.process)
            subprocess.run(["umount", "--lazy", self.mount], stderr=subprocess.DEVNULL)

    def restart(self):
        """Leaves the node with a new process, and with empty caches in the kernel."""
        daemons.stop(self.process, WAIT_S)
        self.start()
        wait_for(f"the restart of {self.name}", self.is_healthy)

    def status(self):
        """Returns the fields of @status, or no fields while the node is not mounted."""
        if self.process.poll() is not None:
            raise Unmeasured(f"{self.name} has ended: {self.log.read_text()[-500:].strip()}")
        try:
            return daemons.status(self.mount)
        except OSError:
            return {}

    def is_healthy(self):
        return self.status().get("health") == "ok"

    def has_revision(self, revision):
        return int(self.status().get("revision", -1)) >= revision

    def counters(self):
        """Returns the FUSE requests, the read index rounds and the log entries so far."""
        text = (self.mount / "@metrics").read_text()
        names = {"requests": "fuse_requests_total",
                 "rounds": "raft_read_index_requests_total",
                 "commits": "raft_commit_index"}
        found = {key: re.findall(rf"^tallyfs_{name}(?:{{.*}})? (\d+)$", text, re.M)
                 for key, name in names.items()}
        if not all(found.values()):
            raise Unmeasured(f"@metrics lacks one of {', '.join(names.values())}")
        return {key: sum(map(int, values)) for key, values in found.items()}

    def proc_field(self, file, field):
        text = Path(f"/proc/{self.process.pid}/{file}").read_text()
        return int(re.search(rf"^{field}:\s+(\d+)", text, re.M)[1])


class Cluster:
    """Runs for the time of a `with` block. The first node leads, and the second takes the load."""

    def __init__(self, build, *options, size=3, round_trip_ms=0, node_class=Node):
        if build == BASELINE and not (build / "tallyfs").exists():
            raise Unmeasured(f"{build} lacks the last release: "
                             "run make bench in a full clone on Debian 12")
        self.build, self.options, self.round_trip_ms = build, options, round_trip_ms
        self.dir, self.relay = Path(tempfile.mkdtemp()), None
        self.nodes = [node_class(self, f"n{i}", round_trip_ms > 0) for i in range(size)]
        self.leader = self.nodes[0]

    def __enter__(self):
        try:
            if self.round_trip_ms:
                routes = [(node.port, node.listen_port) for node in self.nodes]
                self.relay = start_relay(self.round_trip_ms, routes)
            for node in self.nodes:
                node.start()
            wait_for("a new cluster", lambda: all(node.is_healthy() for node in self.nodes))
            self.restore_leader()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            node.kill()
        if self.relay:
            daemons.kill(self.relay)
        shutil.rmtree(self.dir)

    def tallyctl(self, *words, **options):
        if "publish" in words and "--wait" not in words:
            words += ("--no-wait",)
        return run(self.build / "tallyctl", "--endpoints", self.leader.data,
                   "--timeout", f"{WAIT_S}s", *words, **options)

    def restore_leader(self):
        def leads():
            return self.leader.status().get("role") == "leader"

        if len(self.nodes) > 1 and not leads():
            self.tallyctl("move-leader", self.leader.name)
        wait_for("the first node to lead", leads)

    def follower(self):
        """Returns the node for the load, after making sure that an election has not promoted it."""
        self.restore_leader()
        return self.nodes[1]

    def publish(self, source, key):
        self.tallyctl("publish", source, "--to", key)
        revision = int(self.leader.status()["revision"])
        wait_for("a publish", lambda: all(node.has_revision(revision) for node in self.nodes))

    def disk_bytes(self):
        """Returns the bytes that each daemon has written to its disk so far."""
        return [node.proc_field("io", "write_bytes") for node in self.nodes]

    def settled_disk_bytes(self):
        """Like disk_bytes, but first waits for half a second in which no daemon writes."""
        samples = [None]

        def is_settled():
            samples.append(self.disk_bytes())
            return samples[-1] == samples[-2]

        wait_for("idle disks", is_settled, step_s=0.5)
        if not all(samples[-1]):
            raise Unmeasured("the kernel counts no disk writes here: set TMPDIR to a real disk")
        return samples[-1]


@contextlib.contextmanager
def old_and_new(*options, **named):
    with Cluster(BASELINE, *options, **named) as old, Cluster(BUILD, *options, **named) as new:
        yield {"old": old, "new": new}
