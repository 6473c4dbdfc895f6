"""Derives the site's navigation from docs/README.md, which is the only list of the manual's pages.

Each "##" heading of that index is a section, each "###" heading is a group within its section, and
each link in a list is a page. A link outside a list adds no page to the site.
"""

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
    group: str = ""


def read_sections(root: Path) -> dict[str, list[Page]]:
    """Returns the pages of each section, in the order of the index."""
    seen = {INDEX}
    sections = {}
    for section in (root / INDEX).read_text(encoding="utf-8").split("\n## ")[1:]:
        title, _, body = section.partition("\n")
        ungrouped, *groups = body.split("\n### ")
        pages = _new_pages(ungrouped, "", seen)
        for group in groups:
            heading, _, lists = group.partition("\n")
            pages += _new_pages(lists, heading, seen)
        if pages:
            sections[title] = pages
    return sections


def reading_paths(root: Path) -> str:
    """Returns the index's section "Reading paths", with links that are relative to the index."""
    sections = (root / INDEX).read_text(encoding="utf-8").split("\n## ")
    [section] = [section for section in sections if section.startswith("Reading paths\n")]
    return "## " + section


def _new_pages(markdown: str, group: str, seen: set[str]) -> list[Page]:
    """Returns the pages that the lists in markdown link to, and adds their paths to seen."""
    pages = []
    for item in _LIST_ITEM.findall(markdown):
        for text, target, keywords in _PAGE_LINK.findall(" ".join(item.replace("`", "").split())):
            path = posixpath.normpath(posixpath.join("docs", target))
            if path not in seen:
                seen.add(path)
                pages.append(Page(text[0].upper() + text[1:], path, keywords, group))
    return pages
