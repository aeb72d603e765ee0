"""Hooks for mkdocs.yml. The pages stay plain files, whose links and anchors also work on GitHub."""
import os
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, Files

ROOT = Path(__file__).resolve().parent.parent
INDEX = "docs/README.md"


def links(page: str, text: str) -> list[tuple[str, str]]:
    """The words and the target of each relative link in a page's text. A target is a path from the root."""
    found = re.findall(r"\[([^\]]*)\]\(([^\s:)#]+)[)#]", text)
    return [(words, os.path.normpath(Path(page).parent / target)) for words, target in found]


def github_anchor(heading: str, separator: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", separator)


def on_config(config: dict[str, Any]) -> None:
    """The navigation is the index's table of all pages."""
    table = (ROOT / INDEX).read_text().split("## All pages")[1]
    rows = re.findall(r"^\| (\w+) \| (\[.*) \|$", table, re.MULTILINE)
    parts = [{part: [{title: page} for title, page in links(INDEX, cell)]} for part, cell in rows]
    config["nav"] = [{"Home": ["README.md", INDEX]}, *parts]
    config["mdx_configs"]["toc"]["slugify"] = github_anchor


def on_files(files: Files, config: dict[str, Any]) -> Files:
    """The site has the layout of the repository, and every file that its README leads to, such as the changelog."""
    paths = ["README.md"]
    for path in paths:
        if path.endswith(".md"):
            targets = dict.fromkeys(target for _, target in links(path, (ROOT / path).read_text()))
            paths += [target for target in targets if target not in paths and (ROOT / target).is_file()]
    theme = [file for file in files if not Path(file.abs_src_path or "").is_relative_to(ROOT / "docs")]
    return Files(theme + [File(path, str(ROOT), config["site_dir"], config["use_directory_urls"]) for path in paths])
