"""Replays the history of a directory of a git repository into a mount, and compares with git.

    git_history.py BUILD REPOSITORY DIRECTORY [TEXT...]

Each commit on the first-parent line of HEAD is published, with its ID as the message. Then real git
imports the output of `tallyctl export`, and each tree must equal the original's. Finally
`tallyctl log -S` must find the same changes as `git log -S`, for each TEXT and for SAMPLES=n (40)
words and lines that are drawn from the history. SEED=n repeats the draw.

DIRECTORY may be ".". It must have no submodules, and no attributes that convert files on checkout.
"""
import contextlib
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import daemons

BUILD, REPOSITORY = (Path(argument).resolve() for argument in sys.argv[1:3])
DIRECTORY, TEXTS = os.path.normpath(sys.argv[3]), sys.argv[4:]
PREFIX = "" if DIRECTORY == "." else DIRECTORY + "/"
SAMPLES = int(os.environ.get("SAMPLES", 40))
SEED = int(os.environ.get("SEED", random.randrange(10**9)))
EMPTY_TREE = "4b825dc642cb6eb9a060e54bf8d69288fbee4904"
WAIT_S = 600
os.environ.update(GIT_CONFIG_GLOBAL="/dev/null", GIT_CONFIG_NOSYSTEM="1")


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, timeout=WAIT_S, **options)
    if done.returncode != 0:
        sys.exit(f"{command} failed with {done.returncode}: {os.fsdecode(done.stderr)}")
    return done.stdout


def git(repository, *arguments, **options):
    return os.fsdecode(run("git", "-C", repository, *arguments, **options))


def original_log(*options):
    return git(REPOSITORY, "log", "--first-parent", *options, "--", DIRECTORY)


def timed(function, *arguments):
    start = time.monotonic()
    return function(*arguments), time.monotonic() - start


@contextlib.contextmanager
def mounted(work):
    """Runs a node with a mount, and yields a function that runs tallyctl for it."""
    data, mount = work / "data", work / "mount"
    data.mkdir()
    mount.mkdir()
    node = daemons.spawn(daemons.tallyfs_command(BUILD / "tallyfs", data, mount), work / "log")
    try:
        deadline = time.monotonic() + WAIT_S
        while not (mount / "@status").exists():
            if node.poll() is not None or time.monotonic() > deadline:
                sys.exit("tallyfs has not started: " + (work / "log").read_text())
            time.sleep(0.02)
        yield lambda *arguments: run(BUILD / "tallyctl", "--timeout", "30s", *arguments, cwd=mount)
    finally:
        daemons.stop(node)


def original_trees():
    """Returns each commit that changed the directory, with its tree, oldest first."""
    commits = original_log("--reverse", "--format=%H").split()
    names = "".join(f"{commit}:{PREFIX}\n" for commit in commits).encode()
    trees = git(REPOSITORY, "cat-file", "--batch-check=%(objectname)", input=names).splitlines()
    return [(c, EMPTY_TREE if t.endswith("missing") else t) for c, t in zip(commits, trees)]


def replay(tallyctl, work, trees):
    site = work / "site"
    site.mkdir()
    environment = dict(os.environ, GIT_INDEX_FILE=work / "index", GIT_WORK_TREE=site)
    for commit, tree in trees:
        git(REPOSITORY, "read-tree", "-u", "--reset", tree, env=environment)
        tallyctl("publish", site, "--to", "app", "-m", commit)
    run("diff", "-r", "--no-dereference", site, work / "mount/app")


def compare_trees(tallyctl, work, trees):
    stream, seconds = timed(tallyctl, "export", "app")
    git(work, "init", "-q", "imported")
    git(work / "imported", "fast-import", input=stream)
    git(work / "imported", "fsck", "--strict")
    log = git(work / "imported", "log", "--reverse", "--format=%s %T", "main")
    imported = [tuple(line.split()) for line in log.splitlines()]
    if imported != trees:
        first = next(pair for pair in zip(trees + [None], imported + [None]) if pair[0] != pair[1])
        sys.exit(f"the original has {first[0]}, but the import has {first[1]}")
    if tallyctl("export", "app") != stream:
        sys.exit("a second export differs")
    print(f"exported {len(stream) / 1e6:.1f} MB in {seconds:.1f} s: {len(trees)} trees are equal")


def sample_texts():
    """Returns words and whole lines that some commit has added."""
    added = {line[1:] for line in original_log("-p", "--format=").split("\n")
             if line.startswith("+") and line[1:].strip() and line.isprintable()}
    lines = random.Random(SEED).sample(sorted(added), min(SAMPLES, len(added)))
    return [line if i % 4 == 0 else max(line.split(), key=len) for i, line in enumerate(lines)]


def git_search(text):
    """Returns the changes that git finds, each as the set of its (commit, path). A rename has two
    paths."""
    fields = iter(original_log("-z", "--name-status", "--format=%H", "-S", text).split("\0")[:-1])
    changes = []
    for field in map(str.strip, fields):
        if len(field) == len(EMPTY_TREE):
            commit = field
        else:
            paths = [next(fields) for _ in range(2 if field[0] == "R" else 1)]
            changes.append({(commit, "app/" + path.removeprefix(PREFIX)) for path in paths})
    return changes


def compare_searches(tallyctl):
    """Each change of git's must be in the log, for a rename under either name, and nothing else."""
    times, git_times, total, wrong = [], [], 0, 0
    for text in TEXTS + sample_texts():
        expected, git_seconds = timed(git_search, text)
        output, seconds = timed(tallyctl, "log", "app", "--json", f"--search={text}")
        found = {(row["message"], row["key"]) for row in json.loads(output)}
        missing = [change for change in expected if not change & found]
        extra = found.difference(*expected)
        if missing or extra:
            print(f"{text!r}: missing {missing}, extra {extra}")
            wrong += 1
        total += len(expected)
        times.append(seconds)
        git_times.append(git_seconds)
    print(f"{len(times)} searches with {total} changes, of which {wrong} searches differ: "
          f"{sum(times) / len(times):.2f} s on average and {max(times):.2f} s at most, "
          f"against {sum(git_times) / len(times):.2f} s on average for git")
    return wrong


def main():
    print(f"SEED={SEED}", flush=True)
    trees = original_trees()
    with tempfile.TemporaryDirectory(prefix="tally-git.") as name, mounted(Path(name)) as tallyctl:
        _, seconds = timed(replay, tallyctl, Path(name), trees)
        print(f"published {len(trees)} commits in {seconds:.1f} s", flush=True)
        compare_trees(tallyctl, Path(name), trees)
        return 1 if compare_searches(tallyctl) else 0


sys.exit(main())
