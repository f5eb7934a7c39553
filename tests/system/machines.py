"""Test machines, each of which is a set of namespaces on one shared bridge.

The machines and all their mounts end with this process.
"""
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
LIMIT_S = 90


def shell(script, *arguments):
    subprocess.run(["sh", "-ec", script, "-", *map(str, arguments)], check=True)


def isolate(work):
    """Runs this program again, as the first process in namespaces of its own."""
    if os.getpid() != 1:
        os.execvp("unshare", ["unshare", "--pid", "--net", "--mount-proc", "--kill-child",
                              sys.executable, "-B", *sys.argv])
    shell('mount -t tmpfs tmpfs "$1"; ip link add switch up type bridge', work)
    if subprocess.call(["sh", "-ec", 'chattr +i "$0"; chattr -i "$0"', work]) != 0:
        sys.exit("chattr +i fails on tmpfs here: "
                 "these tests need Linux 6.0 or newer, and CAP_LINUX_IMMUTABLE")
    for name in ("MAKEFLAGS", "TALLYCTL_ENDPOINTS", "TALLYCTL_SECRET",
                 "http_proxy", "all_proxy", "ALL_PROXY", "TMPDIR"):
        os.environ.pop(name, None)
    os.environ["LC_ALL"] = "C"


def install(work, build):
    """Runs `make install`, and adds stand-ins for systemctl, journalctl and apt-get.

    Machines without a Debian system of their own need these files.
    """
    shell('make -s -C "$1" -o all install BUILD="$2" DESTDIR="$3" PREFIX=/run/tallyfs',
          HERE.parents[1], build.resolve(), work)
    for name, text in {"systemctl": (f"#!{os.path.realpath(sys.executable)} -IS\n"
                                     + (HERE / "systemctl.py").read_text()),
                       "journalctl": "#!/bin/sh\ncat /run/journal\n",
                       "apt-get": "#!/bin/sh\n"}.items():
        file = work / "run/tallyfs/bin" / name
        file.write_text(text)
        file.chmod(0o755)
    os.environ["PATH"] = "/run/tallyfs/bin:" + os.environ["PATH"]


class Machine:
    def __init__(self, number, prelude, work, tree, cgroup):
        self.name, self.prelude, self.work = f"n{number}", prelude, work
        self.address, self.tree, self.cgroup = f"10.0.0.{number}", tree, cgroup
        self.disk = tempfile.mkdtemp(prefix=self.name + ".", dir=work)
        self.power_on()

    def power_on(self):
        """A machine with a Debian system of its own can boot again, from the same disk."""
        command = ["unshare", "--pid", "--net", "--uts", "--ipc", "--cgroup", "--mount-proc",
                   "--fork", HERE / "boot.sh", self.name, self.work, self.tree or "", self.disk]
        if self.tree:
            command = ["sh", "-ec", 'echo $$ >"$0/cgroup.procs"; exec "$@"',
                       tempfile.mkdtemp(dir=self.cgroup), *command]
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL,
                                        stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        assert self.process.stdout.readline(), self.process.stderr.read().decode()
        self.pid = int(subprocess.check_output(["pgrep", "-P", str(self.process.pid)]))
        shell("""ip link add "v$1" up master switch type veth peer name eth0 netns "$1"
                 printf 'link set lo up\nlink set eth0 up\naddress add %s dev eth0\n' "$2" | """
              'nsenter -t "$1" -n ip -batch -',
              self.pid, self.address + "/24")
        if self.tree:
            self.until("systemctl is-active multi-user.target")

    def file(self, name):
        return Path(f"/proc/{self.pid}/root{name}")

    def attempt(self, script):
        """Returns the exit status and the output."""
        interpreter = "bash" if "<<<" in script else "sh"  # The printed join command needs it.
        command = ["nsenter", "-t", str(self.pid), "-m", "-u", "-i", "-n", "-p",
                   interpreter, "-ec", self.prelude + script]
        with tempfile.TemporaryFile("a+", dir=self.work) as out:
            status = subprocess.call(command, stdin=subprocess.DEVNULL, stdout=out, stderr=out,
                                     timeout=LIMIT_S)
            out.seek(0)
            return status, out.read().strip()

    def run(self, script):
        status, out = self.attempt(script)
        assert status == 0, f"on {self.name}, status {status}:\n{script}\n{out}"
        return out

    def prints(self, script, expected):
        out = self.run(script)
        assert out == expected, f"on {self.name}: {script}\nprints: {out}\nand not: {expected}"

    def fails(self, script, words):
        status, out = self.attempt(script)
        assert status != 0 and words in out, f"on {self.name}, status {status}:\n{script}\n{out}"

    def until(self, condition):
        end = time.monotonic() + LIMIT_S
        while (result := self.attempt(condition))[0] != 0:
            assert time.monotonic() < end, f"on {self.name}, never true: {condition}\n{result[1]}"
            time.sleep(0.1)

    def power_off(self):
        os.kill(self.pid, 9)
        self.await_power_off()

    def await_power_off(self):
        self.process.wait(LIMIT_S)
        # The kernel removes the network namespace later, and refuses connections until then.
        subprocess.call(["ip", "link", "delete", f"v{self.pid}"], stderr=subprocess.DEVNULL)
