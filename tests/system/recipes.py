"""Lists or runs the scenarios of `make check-recipes`, each on a machine of its own.

Every public subclass of Scenario in the files recipe_*.py is a scenario.
"""
import argparse
import importlib
import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from machines import HERE, Machine, isolate, shell
from recipe_steps import Scenario

PROJECT = HERE.parents[1]
PRELUDE = "export PATH=/usr/local/bin:/usr/sbin:/usr/bin HOME=/root\n"


def find_scenarios():
    """Returns the scenarios by name. The class SshSocket has the name ssh-socket."""
    return {re.sub(r"\B([A-Z])", r"-\1", name).lower(): value
            for file in HERE.glob("recipe_*.py")
            for name, value in vars(importlib.import_module(file.stem)).items()
            if isinstance(value, type) and issubclass(value, Scenario) and value.recipe
            and not name.startswith("_")}


def install(layer, build, tree):
    """Runs `make install`, and adds those libraries of this system that the tree lacks."""
    shell("""make -s -C "$1" -o all install BUILD="$2" DESTDIR="$3" SBINDIR=/usr/sbin
             for library in $(ldd "$2/tallyfs" "$2/tallyctl" | awk '/=>/ { print $3 }'); do
                 [ -e "$4$library" ] || install -D "$library" "$3/usr${library#/usr}"
             done""", PROJECT, build.resolve(), layer, tree)


def run(name, scenario, work, layers, cgroup):
    """Prints the result, and returns whether the scenario has passed."""
    start = time.monotonic()
    machine = Machine(1, PRELUDE, work, layers, cgroup)
    # All machines have the same address, so they must not hear each other.
    shell('ip link set "v$1" nomaster', machine.pid)
    steps = scenario(machine)
    try:
        steps.run()
        print(f"ok    {name}: {steps.version()}, {time.monotonic() - start:.0f} s", flush=True)
        return True
    except (AssertionError, subprocess.TimeoutExpired) as failure:
        journal = machine.attempt("journalctl -q -n 25 -o short-monotonic --no-hostname")[1]
        print(f"FAIL  {name}: {steps.step}\n{failure}\n{journal}\n", flush=True)
        return False
    finally:
        machine.power_off()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--run", nargs=4, type=Path, metavar=("WORK", "BUILD", "TREE", "CGROUP"))
    parser.add_argument("words", nargs="*")
    options = parser.parse_args()
    scenarios = find_scenarios()
    for recipe in os.listdir(PROJECT / "ext/adopt/recipes"):
        if not any(scenario.recipe == recipe for scenario in scenarios.values()):
            sys.exit(f"the recipe {recipe} has no scenario: add one to {HERE}/recipe_scenarios.py")
    for word in options.words:
        if not any(word in name for name in scenarios):
            sys.exit(f"no scenario matches {word}; choose from {' '.join(sorted(scenarios))}")
    names = sorted(name for name in scenarios if any(w in name for w in options.words or [""]))
    if not options.run:
        print(*names, sep="\n")
        return

    work, build, tree, cgroup = options.run
    isolate(work)
    install(work / "tallyfs", build, tree)
    with ThreadPoolExecutor(int(os.environ.get("MACHINES") or 6)) as pool:
        passed = sum(pool.map(
            lambda name: run(name, scenarios[name], work, f"{work}/tallyfs:{tree}", cgroup), names))
    print(f"{passed} of {len(names)} scenarios passed")
    sys.exit(passed != len(names))


if __name__ == "__main__":
    main()
