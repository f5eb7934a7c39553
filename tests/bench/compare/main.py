"""Compares this build with the last release. README.md describes the parts and the settings.

Usage: main.py [PART]...

A missed aim is a result, not a failure: the exit status is 0 if everything could be measured.
"""
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from cluster import Unmeasured, run
from pairs import verdicts
from parts import BASELINE, PARTS, SCALE


def run_isolated():
    """Runs this program again in new namespaces. All daemons, mounts and ports end with them."""
    with tempfile.TemporaryDirectory() as scratch:
        environment = {name: value for name, value in os.environ.items()
                       if not name.startswith(("TALLYCTL_", "GIT_"))}
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        return subprocess.call([*unshare, sys.executable, "-Bu", *sys.argv],
                               env=environment | {"TMPDIR": scratch, "LC_ALL": "C"})


def run_part(name):
    """Returns whether the part could be measured."""
    began = time.monotonic()
    try:
        with tempfile.TemporaryDirectory() as work:
            PARTS[name](Path(work))
    except (Unmeasured, OSError, subprocess.TimeoutExpired) as error:
        print(f"bench: {name} could not be measured: {error}", file=sys.stderr)
        return False
    print(f"({name} took {time.monotonic() - began:.0f} s)\n")
    return True


def main(names):
    if not set(names) <= set(PARTS):
        sys.exit(f"bench: the parts of the comparison are: {' '.join(PARTS)}")
    if not (BASELINE / "tallyfs").exists():
        sys.exit(f"bench: {BASELINE} lacks the last release: run make bench in a full clone")
    if os.getpid() != 1:
        return run_isolated()
    run("ip", "link", "set", "lo", "up")
    failed = [name for name in names if not run_part(name)]
    missed = [line for met, line in verdicts if not met]
    print(f"{len(verdicts) - len(missed)} of {len(verdicts)} aims are met", *missed, sep="\n    ")
    if SCALE != 1:
        print(f"The aims are meant for BENCH_SCALE=1, not {SCALE:g}.")
    if failed:
        print("not measured:", *failed)
    return 1 if failed else 0


sys.exit(main(sys.argv[1:] or list(PARTS)))
