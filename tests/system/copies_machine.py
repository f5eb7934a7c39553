"""The machines and the trees of files that copies_random.py works with.

A tree is a dict from relative paths to Entry. Each text is unique and ends with a full stop.
"""
import collections
import contextlib
import fcntl
import functools
import os
import shutil
import signal
import stat
import subprocess
import tempfile
import time

LIMIT_S = 60
# The text of a link is its target, and that of a directory is None.
Entry = collections.namedtuple("Entry", "mode text")
Snapshot = collections.namedtuple("Snapshot", "tree installing displaced loaded")


def until(condition, what, limit_s=LIMIT_S):
    end = time.monotonic() + limit_s
    while not condition():
        assert time.monotonic() < end, f"timed out waiting until {what}"
        time.sleep(0.02)


def read_tree(top):
    """Skips the names that end with a tilde: temporary files and the record of owners."""
    tree = {}
    for path in top.rglob("*[!~]"):
        mode = path.lstat().st_mode
        text = (None if stat.S_ISDIR(mode) else
                os.readlink(path) if stat.S_ISLNK(mode) else path.read_text())
        tree[str(path.relative_to(top))] = Entry(mode, text)
    return tree


def texts(tree):
    return {entry.text for entry in tree.values()} - {None}


def differences(one, other):
    return {name for name in one.keys() | other.keys() if one.get(name) != other.get(name)}


def remove(path):
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    elif os.path.lexists(path):
        path.unlink(missing_ok=True)


class Process:
    """A tallyctl in a mount namespace, in which WORK/etc is the directory of its machine."""

    def __init__(self, machine, arguments):
        self.machine = machine
        self.output = tempfile.NamedTemporaryFile("a+", dir=machine.home)
        # The commands of a killed tallyctl keep running. This pipe closes when they have exited.
        self.descendants, inherited = os.pipe()
        self.popen = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount",
             "sh", "-ec", 'mount -n --bind "$0" "$1"; shift; exec "$@"', machine.etc,
             machine.work / "etc", machine.tallyctl, "--endpoints", machine.data,
             "--timeout", "30s", *map(str, arguments)],
            env=os.environ | {"TALLYCTL_STATE": str(machine.home / "state")}, pass_fds=[inherited],
            stdin=subprocess.DEVNULL, stdout=self.output, stderr=self.output)
        os.close(inherited)

    def said(self):
        with open(self.output.name) as file:
            return file.read()

    def wait(self):
        """Returns the exit status and the output."""
        status = self.popen.wait(2 * LIMIT_S)
        os.read(self.descendants, 1)
        os.close(self.descendants)
        said = self.said()
        self.output.close()
        assert "Sanitizer" not in said and "runtime error" not in said, said
        return status, said

    def kill(self, random, seconds):
        """Sends a signal within `seconds`, or soon after an install begins. Returns like wait."""
        end = time.monotonic() + random.uniform(0, seconds)
        delay = random.uniform(0, random.choice([0.01, 0.1, 0.5]))
        while time.monotonic() < end and self.popen.poll() is None:
            if self.machine.is_installing():
                time.sleep(delay)
                break
            time.sleep(0.002)
        self.popen.send_signal(random.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGTERM]))
        return self.wait()


class Machine:
    """One node's copy, and what the model knows of it."""

    def __init__(self, tallyctl, work, number):
        self.tallyctl, self.work, self.name = tallyctl, work, f"n{number}"
        self.data, self.mount = work / f"data{number}", work / f"mnt{number}"
        self.home = work / self.name
        self.etc, self.loaded = self.home / "etc", self.home / "loaded"
        self.etc.mkdir(parents=True)
        self.service = None
        self.authored = set()  # The texts that were written here, or whose mode was changed here.
        self.unsaved = set()  # The texts written here that may exist nowhere else.
        self.seen = set()  # The texts that the local files had around its edits.
        self.touched = set()  # The names that may have a local edit.
        self.forcing = False  # True while a `publish --force` may still commit.

    def commands(self):
        """Returns options of adopt whose test, COMMAND and verification each reject one word."""
        def rejects(word):
            return f"! grep -rqs {word} {self.work}/etc"
        load = f"rm -rf {self.loaded}; cp -a {self.work}/etc {self.loaded}; {rejects('badload')}"
        return ["--test", rejects("badtest"), "--verify", rejects("badverify"),
                "--", "flock", self.home, "sh", "-c", load]

    @functools.cached_property
    def state(self):
        return next(self.home.glob("state/*/index")).parent

    @contextlib.contextmanager
    def locked(self):
        """Takes the lock of the copy, so that the service is between two passes."""
        fd = os.open(self.state, os.O_RDONLY)

        def try_lock():
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return True
            return False
        try:
            until(try_lock, f"{self.name} unlocks its copy")
            yield
        finally:
            os.close(fd)

    def is_installing(self):
        """Returns true during an install, and from a kill during one until its rollback."""
        return any((self.state / name).exists() for name in ("journal", "journal-ran"))

    def snapshot(self):
        with self.locked():
            displaced = {file.read_text() for folder in ("replaced", "reverted")
                         for file in self.state.glob(f"{folder}/**/*")
                         if self.unsaved and file.is_file()}
            return Snapshot(read_tree(self.etc), self.is_installing(), displaced,
                            read_tree(self.loaded))

    def age_files(self):
        """Spares the next install its wait for a later second than the files' mtimes."""
        for name in read_tree(self.etc):
            os.utime(self.etc / name, (1, 1), follow_symlinks=False)

    def view(self, shared):
        """Returns the local tree that a shared tree calls for, with this machine's variants."""
        suffix = f"##{self.name}"
        plain = {name: entry for name, entry in shared.items() if "##" not in name}
        return plain | {name.removesuffix(suffix): entry for name, entry in shared.items()
                        if name.endswith(suffix)}
