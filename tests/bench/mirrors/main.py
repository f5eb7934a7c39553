"""Measures fleets of mirrors. ../README.md describes the parts.

Usage: main.py [PART]...

A missed aim is a result, not a failure: the exit status is 0 if everything could be measured.
"""
import sys

from figures import PARTS
from runner import run_parts

if not set(sys.argv[1:]) <= set(PARTS):
    sys.exit(f"bench: the parts for mirrors are: {' '.join(PARTS)}")
sys.exit(run_parts(PARTS, sys.argv[1:] or list(PARTS)))
