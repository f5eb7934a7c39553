"""Copies a directory to a second machine with csync2 or lsyncd, in their fastest setup.

Neither encrypts here, and lsyncd talks to an rsync daemon without its usual delay of 15 seconds.
"""
import contextlib
import os
import time

from cluster import daemons, run, wait_for
from machines import Network, address

FILES = 50
os.environ["PATH"] += ":/usr/sbin"


class Route:
    """A directory to edit, its copy, and a command that stands for the reload of a service."""

    def __init__(self, top):
        self.top, self.source, self.copy = top, top / "source", top / "copy"
        self.command, self.loaded, self.edits = top / "load", top / "loaded", 0
        self.source.mkdir(0o700, parents=True)
        for i in range(FILES):
            (self.source / f"f{i}").write_text("option = on\n" * 200)
        self.loaded.touch()
        self.command.write_text(f"#!/bin/sh\nexec >>{self.loaded}\n"
                                f"echo $(grep -rh edit {self.copy}) $(date +%s.%N)\n")
        self.command.chmod(0o755)

    def edit(self):
        """Changes another file each time, since a copy installs a file only once per second."""
        self.edits += 1
        (self.source / f"f{self.edits % FILES}").write_text(f"edit{self.edits}\n")

    def loaded_at(self):
        """Returns the time at which the command first saw the last edit, or None."""
        loads = (line.split() for line in self.loaded.read_text().splitlines())
        return next((float(words[-1]) for words in loads if f"edit{self.edits}" in words), None)

    def change(self, send):
        """Returns the times from an edit until it is loaded, and until send() returns."""
        began = time.time()
        self.edit()
        send()
        returned = time.time()
        wait_for("the load of an edit", self.loaded_at)
        return {"loaded_ms": 1000 * (self.loaded_at() - began),
                "wait_ms": 1000 * (returned - began)}


def spawn(network, machine, *command):
    daemons.spawn([*network.enter(machine), *command], os.devnull)


@contextlib.contextmanager
def served(route, *server):
    """Yields two machines, 1 ms apart, once the second listens."""
    route.copy.mkdir()
    with contextlib.closing(Network(2)) as network:
        network.set_round_trip(1)
        spawn(network, 1, *server)
        wait_for("a server", lambda: run(*network.enter(1), "ss", "-Hltn"))
        yield network


@contextlib.contextmanager
def csync2(route):
    """Yields the function that sends an edit."""
    (route.top / "key").write_text(os.urandom(32).hex() + "\n")
    (route.top / "csync2.cfg").write_text(f"""nossl * *;
        group all {{
            host {address(0)} {address(1)}; key {route.top}/key; include %top%; auto first;
            action {{ pattern %top%; exec "{route.command}"; logfile "/dev/null"; }}
        }}
        prefix top {{ on {address(0)}: {route.source}; on {address(1)}: {route.copy}; }}\n""")
    program = "env", f"CSYNC2_SYSTEM_DIR={route.top}", "csync2", "-D", route.top, "-N"
    with served(route, *program, address(1), "-ii") as network:
        yield lambda: run(*network.enter(0), *program, address(0), "-x")


@contextlib.contextmanager
def lsyncd(route):
    """Like csync2, but lsyncd notices an edit by itself."""
    server, client = route.top / "rsyncd.conf", route.top / "lsyncd.lua"
    server.write_text(f"reverse lookup = no\n[copy]\npath = {route.copy}\nread only = no\n"
                      f"uid = 0\ngid = 0\npost-xfer exec = {route.command}\n")
    client.write_text(f'sync {{ default.rsync, source = "{route.source}", '
                      f'target = "{address(1)}::copy", delay = 0 }}\n')
    with served(route, "rsync", "--daemon", "--no-detach", f"--config={server}") as network:
        spawn(network, 0, "lsyncd", "-nodaemon", client)
        yield lambda: None
