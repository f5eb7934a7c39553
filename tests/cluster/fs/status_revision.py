"""Races the revision in @status against saves of another member.

Usage: status_revision.py linearizable|serial WRITING_MOUNT READING_MOUNT
"""
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

SAVES = 100
mode, writer, reader = sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3])


def revision(mount):
    return int((mount / "@status").read_text().split("\nrevision: ")[1].split()[0])


def a_save_is_always_included():
    for i in range(SAVES):
        (writer / "f").write_text(str(i))
        assert (reader / f"f@{revision(reader)}").read_text() == str(i)


def an_open_is_as_new_as_the_revision(name, link):
    """The file is replaced by a link, whose cached name the daemon can't check at an open."""
    def replace(i):
        (writer / f"{name}{i}").write_text(str(i))
        link(writer / "new", f"{name}{i}")
        (writer / "new").rename(writer / name)
        return revision(writer)

    revisions, seen = [replace(0)], []
    while revision(reader) < revisions[0]:
        pass
    with ThreadPoolExecutor() as pool:
        rest = pool.submit(lambda: [replace(i) for i in range(1, SAVES)])
        while not rest.done():
            seen.append((revision(reader), int((reader / name).read_text())))
    revisions += rest.result()
    stale = [(rev, i) for rev, i in seen if i + 1 < SAVES and revisions[i + 1] <= rev]
    assert not stale, f"{name}: {len(stale)} of {len(seen)} opens were older: {stale[:5]}"


if mode == "serial":
    an_open_is_as_new_as_the_revision("soft", Path.symlink_to)
    an_open_is_as_new_as_the_revision("hard", lambda new, old: os.link(writer / old, new))
else:
    a_save_is_always_included()
