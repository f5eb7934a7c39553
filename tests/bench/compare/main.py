"""Compares this build with the last release. README.md describes the parts and the settings.

Usage: main.py [PART]...

A missed aim is a result, not a failure: the exit status is 0 if everything could be measured.
"""
import sys

from parts import PARTS
from runner import run_parts


def main(names):
    if not set(names) <= set(PARTS):
        sys.exit(f"bench: the parts of the comparison are: {' '.join(PARTS)}")
    return run_parts(PARTS, names)


sys.exit(main(sys.argv[1:] or list(PARTS)))
