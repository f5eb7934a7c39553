"""Machines in network namespaces, with round trips that can differ and change."""
import contextlib
import mmap
import os
import signal
import subprocess
import tempfile
from pathlib import Path

from cluster import BUILD, Cluster, Node, Unmeasured, run


def address(machine):
    return f"192.0.2.{machine + 1}"


class Network:
    """Connects machines, which count from 0, through wire.c. At first there is no delay."""

    def __init__(self, size):
        self.machines = range(size)
        with tempfile.NamedTemporaryFile() as file:
            file.truncate(4 * size * size)
            self.delays_us = memoryview(mmap.mmap(file.fileno(), 0)).cast("i")
            self.wire = subprocess.Popen([BUILD / "tests/bench/compare/wire", file.name, str(size)],
                                         stdout=subprocess.PIPE, text=True)
            self.namespaces = self.wire.stdout.read().split()
        if len(self.namespaces) != size:
            raise Unmeasured("the network needs root and /dev/net/tun")
        for i in self.machines:
            run(*self.enter(i), "ip", "-batch", "-", input="link set lo up\n"
                f"address add {address(i)}/24 dev wire\nlink set wire up mtu 9000\n")

    def enter(self, machine):
        """Returns the words that run a command on a machine."""
        return "nsenter", f"--net={self.namespaces[machine]}"

    def set_round_trip(self, ms, *machines):
        """Sets the round trip between these machines and all others, or else between all."""
        size = len(self.machines)
        for i in machines or self.machines:
            for j in self.machines:
                self.delays_us[i * size + j] = self.delays_us[j * size + i] = int(500 * ms)

    def cut_off(self, machine):
        self.set_round_trip(-1, machine)

    def close(self):
        """Kills each process on the machines. wire.c itself runs on the last one."""
        ours = {os.readlink(path) for path in self.namespaces}
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if os.readlink(process / "ns/net") in ours:
                    os.kill(int(process.name), signal.SIGKILL)
        self.wire.wait()


class WiredNode(Node):
    def options(self):
        return [*super().options(), f"secret={self.cluster.dir / 'secret'}", "allow_other"]

    def start(self):
        super().start(*self.cluster.network.enter(self.cluster.nodes.index(self)))


class WiredCluster(Cluster):
    """A cluster that has a machine for each node, followed by `spare` empty ones."""

    def __init__(self, build, *options, size=3, spare=0):
        super().__init__(build, *options, size=size, node_class=WiredNode)
        (self.dir / "secret").touch(0o600)
        (self.dir / "secret").write_text(os.urandom(32).hex())
        self.network = Network(size + spare)
        self.mounts = [node.mount for node in self.nodes]
        for i, node in enumerate(self.nodes):
            node.address = f"{address(i)}:{node.port}"

    def __exit__(self, *_):
        super().__exit__()
        self.network.close()
