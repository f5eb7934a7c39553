"""Adapts the manual, which is written to be read in the source tree, to MkDocs."""
import os
import re
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
# These folders of docs/ come first in the menu. The others follow in alphabetical order.
FIRST_FOLDERS = ["tasks", "examples", "reference", "man"]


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
    """Gives the theme its menu: a list of headings, each with the pages of one folder."""
    folders = {name: [] for name in ["docs", *FIRST_FOLDERS]}
    for file in files.documentation_pages():
        folders.setdefault(Path(file.src_path).parent.name or "project", []).append(file.page)
    env.globals["menu"] = [(name, pages) for name, pages in folders.items() if pages]


def on_post_build(config):
    """Turns the search index into a script, because a page from file:// can't fetch JSON."""
    search = Path(config.site_dir, "search")
    index = search / "search_index.json"
    (search / "index.js").write_bytes(b"const searchIndex = " + index.read_bytes())
    index.unlink()
