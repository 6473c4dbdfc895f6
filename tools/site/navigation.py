"""Derives the site's navigation from docs/README.md, which is the only list of the manual's pages.

Each "##" heading of that index is a section, and each link in a list below it is a page. A link
outside a list is not published, and leads to the repository.
"""

from __future__ import annotations

import posixpath
import re
from dataclasses import dataclass
from pathlib import Path

INDEX = "docs/README.md"

_LIST_ITEM = re.compile(r"^(?:-|\d+\.) (.*(?:\n +\S.*)*)", re.MULTILINE)
# A link to a whole file of the repository, and the keywords that follow it after a colon.
_PAGE_LINK = re.compile(r"\[([^\]]+)\]\(([^)#:]+)\)(?::\s([^\[]+)$)?")


@dataclass
class Page:
    """An entry in the navigation. The path is relative to the root of the repository."""

    title: str
    path: str
    keywords: str


def read_sections(root: Path) -> dict[str, list[Page]]:
    """Returns the pages of each section, in the order of the index."""
    seen = {INDEX}
    sections = {}
    for section in (root / INDEX).read_text(encoding="utf-8").split("\n## ")[1:]:
        title, _, body = section.partition("\n")
        if pages := _new_pages(body, seen):
            sections[title] = pages
    return sections


def _new_pages(markdown: str, seen: set[str]) -> list[Page]:
    """Returns the pages that the lists in markdown link to, and adds their paths to seen."""
    pages = []
    for item in _LIST_ITEM.findall(markdown):
        for text, target, keywords in _PAGE_LINK.findall(" ".join(item.replace("`", "").split())):
            path = posixpath.normpath(posixpath.join("docs", target))
            if path not in seen:
                seen.add(path)
                pages.append(Page(text[0].upper() + text[1:], path, keywords))
    return pages
