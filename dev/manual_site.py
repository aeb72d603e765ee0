"""Hooks for mkdocs.yml. The pages stay plain files, whose links and anchors also work on GitHub."""
import os
import re
from pathlib import Path
from typing import Any

from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parent.parent
INDEX = "docs/README.md"
RELATIVE_LINK = re.compile(r"\[([^\]]*)\]\(([^\s:)#]+)(?:#[^)]*)?\)")


def from_root(page: str, target: str) -> str:
    return os.path.normpath(Path(page).parent / target)


def links(page: str, text: str) -> list[tuple[str, str]]:
    """The words and the target of each relative link in a page's text. A target is a path from the root."""
    return [(words, from_root(page, target)) for words, target in RELATIVE_LINK.findall(text)]


def parts() -> dict[str, list[tuple[str, str]]]:
    """The titles and pages of each part of the site: the two first pages, and the index's table of all pages."""
    table = (ROOT / INDEX).read_text().split("## All pages")[1]
    rows = re.findall(r"^\| (\w+) \| (\[.*) \|$", table, re.MULTILINE)
    return {"Home": [("Rowbell", "README.md"), ("The manual", INDEX)]} | {part: links(INDEX, cell) for part, cell in rows}


def github_anchor(heading: str, separator: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", separator)


def on_config(config: dict[str, Any]) -> None:
    config["nav"] = [{part: [{title: page} for title, page in pages]} for part, pages in parts().items()]
    config["mdx_configs"]["toc"]["slugify"] = github_anchor


def on_files(files: Files, config: dict[str, Any]) -> Files:
    """The site has the layout of the repository: the pages of its navigation, and the pictures and other files that they link."""
    pages = [page for part in parts().values() for _, page in part]
    linked = [target for page in pages for _, target in links(page, (ROOT / page).read_text()) if not target.endswith(".md")]
    paths = [path for path in dict.fromkeys(pages + linked) if (ROOT / path).is_file()]
    theme = [file for file in files if not Path(file.abs_src_path or "").is_relative_to(ROOT / "docs")]
    return Files(theme + [File(path, str(ROOT), config["site_dir"], config["use_directory_urls"]) for path in paths])


def on_page_markdown(markdown: str, page: Page, config: dict[str, Any], files: Files) -> str:
    """Replaces a link to a contributors' page with its path. A link to a missing file, or into docs/, stays and is checked."""
    def replaced(link: re.Match[str]) -> str:
        path = from_root(page.file.src_uri, link[2])
        is_for_contributors = (ROOT / path).is_file() and not path.startswith("docs/") and not files.get_file_from_path(path)
        return f"{link[1]} (`{path}` in the repository)" if is_for_contributors else link[0]

    return RELATIVE_LINK.sub(replaced, markdown)
