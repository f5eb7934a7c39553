"""Reads the pages of the manual, for the tests that follow them."""
import re
from pathlib import Path

DOCS = Path(__file__).resolve().parents[2] / "docs"


def sections(page):
    """Yields the level, the heading and the text of each section, up to the next heading."""
    found = re.split(r"^(#+) (.*)\n|(^```(?s:.*?)^```)", (DOCS / f"{page}.md").read_text(),
                     flags=re.M)
    parts = []
    for marks, heading, listing, text in zip(*(found[i::4] for i in (1, 2, 3, 4))):
        if marks:
            parts.append([len(marks), heading, ""])
        parts[-1][2] += (listing or "") + text
    yield from parts


def section(page, heading):
    """Returns the text below a heading, with that of its subsections."""
    parts = list(sections(page))
    first, = (i for i, part in enumerate(parts) if part[1] == heading)
    level, _, text = parts[first]
    for below, _, more in parts[first + 1:]:
        if below <= level:
            break
        text += more
    return text
