"""Adapts the manual, which is written to be read in the source tree, to MkDocs."""
import fnmatch
import os
import re
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
# The menu, in reading order. Each word is a pattern for pages, relative to docs/ and without ".md".
# A page appears where it first matches, and the build fails if it matches nowhere.
MENU = {
    "Start here": "../README tutorial README semantics security",
    "Set up": """tasks/install tasks/set-up tasks/two-machines tasks/adopt tasks/mirrors
        tasks/services tasks/containers etcd etcd-auth""",
    "Work with files": """tasks/undo tasks/history tasks/publish tasks/reload programs
        tasks/speed""",
    "Keep it running": """tasks/monitor tasks/backup tasks/restart tasks/upgrade
        tasks/change-address tasks/keys tasks/disk-space tasks/uninstall""",
    "When it breaks": """tasks/find-a-fault tasks/replace tasks/lost-majority tasks/restore
        tasks/poison-entry""",
    "Examples": "examples/nginx examples/recipes examples/*",
    "Reference": """reference/tallyctl reference/options reference/paths reference/copies
        reference/services reference/mirrors reference/monitoring reference/consistency
        reference/saves reference/open-files reference/old-versions reference/* security-details""",
    "Man pages": "man/tally* man/*",
    "Design": "tour architecture design/*",
    "Project": "../CHANGELOG stability ../SECURITY CONTRIBUTING",
}


def on_config(config):
    """Forms anchors as GitHub does, because the links in the manual are written for those."""
    config.mdx_configs.setdefault("toc", {})["slugify"] = (
        lambda title, _: re.sub(r"[^\w -]", "", title).lower().replace(" ", "-"))


def on_page_markdown(markdown, page, config, files):
    """Redirects links to man pages, and replaces each link into the source code by its path."""
    def adapt(link):
        text, target = link[1], link[2].partition("#")[0]
        path = os.path.normpath(os.path.join(os.path.dirname(page.file.src_path), target))
        if files.get_file_from_path(path + ".md"):
            return f"[{text}]({target}.md)"
        # A target that does not exist at all stays a link, so that MkDocs reports it.
        if not target or files.get_file_from_path(path) or not (TOP / path).exists():
            return link[0]
        if text.strip("`/") == path.removesuffix("/README.md"):
            return f"`{path}`"
        return f"{text} (`{path}` in the source)"

    return re.sub(r"\[([^][]+)\]\(([^)\s]+)\)", adapt, markdown)


def on_env(env, config, files):
    """Gives the theme its menu: a list of headings, each with its pages."""
    left = {os.path.relpath(file.src_path, "docs"): file.page
            for file in files.documentation_pages()}
    env.globals["menu"] = [
        (heading, [left.pop(path) for pattern in patterns.split()
                   for path in fnmatch.filter(sorted(left), pattern + ".md")])
        for heading, patterns in MENU.items()]
    if left:
        raise SystemExit(f"add these pages to MENU in {__file__}: {' '.join(left)}")


def on_post_build(config):
    """Turns the search index into a script, because a page from file:// can't fetch JSON."""
    search = Path(config.site_dir, "search")
    index = search / "search_index.json"
    (search / "index.js").write_bytes(b"const searchIndex = " + index.read_bytes())
    index.unlink()
