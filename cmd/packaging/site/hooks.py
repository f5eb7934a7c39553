"""Adapts the manual, which is written to be read in the source tree, to MkDocs."""
import fnmatch
import os
import re
from pathlib import Path

# The menu, in reading order. Each word is a pattern for pages, relative to docs/ and without ".md".
# A page appears where it first matches, and the build fails if it matches nowhere.
MENU = {
    "Start here": "../README tutorial install cluster",
    "Work with files": "history publish adopt mirrors programs etcd",
    "Keep it running": "operate monitor troubleshooting upgrade performance",
    "Reference": "semantics security copies options limits tallyctl man/tally* man/*",
    "Project": "architecture CONTRIBUTING ../CHANGELOG ../SECURITY",
}


def on_config(config):
    """Forms anchors as GitHub does, because the links in the manual are written for those."""
    config.mdx_configs.setdefault("toc", {})["slugify"] = (
        lambda title, _: re.sub(r"[^\w -]", "", title).lower().replace(" ", "-"))


def on_page_markdown(markdown, page, config, files):
    """Redirects links to man pages."""
    return re.sub(r"\]\(((?:docs/)?man/[\w.]+)\)", r"](\1.md)", markdown)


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
