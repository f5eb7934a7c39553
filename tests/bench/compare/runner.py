"""Runs the parts of a benchmark in namespaces of their own, and sums up the aims."""
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from cluster import Unmeasured, run
from pairs import verdicts

SCALE = float(os.environ.get("BENCH_SCALE", 1))


def scaled(count):
    return max(1, round(count * SCALE))


def run_isolated():
    """Runs this program again in new namespaces. All daemons, mounts and ports end with them."""
    with tempfile.TemporaryDirectory() as scratch:
        environment = {name: value for name, value in os.environ.items()
                       if not name.startswith(("TALLYCTL_", "GIT_"))}
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        return subprocess.call([*unshare, sys.executable, "-Bu", *sys.argv],
                               env=environment | {"TMPDIR": scratch, "LC_ALL": "C"})


def run_part(name, part):
    """Returns whether the part could be measured."""
    began = time.monotonic()
    try:
        with tempfile.TemporaryDirectory() as work:
            part(Path(work))
    except (Unmeasured, OSError, subprocess.TimeoutExpired) as error:
        print(f"bench: {name} could not be measured: {error}", file=sys.stderr)
        return False
    print(f"({name} took {time.monotonic() - began:.0f} s)\n")
    return True


def run_parts(parts, names):
    """Runs the functions of `parts` that have these names, and returns the exit status."""
    if os.getpid() != 1:
        return run_isolated()
    run("ip", "link", "set", "lo", "up")
    failed = [name for name in names if not run_part(name, parts[name])]
    missed = [line for met, line in verdicts if not met]
    print(f"{len(verdicts) - len(missed)} of {len(verdicts)} aims are met", *missed, sep="\n    ")
    if SCALE != 1:
        print(f"The aims are meant for BENCH_SCALE=1, not {SCALE:g}.")
    if failed:
        print("not measured:", *failed)
    return 1 if failed else 0
